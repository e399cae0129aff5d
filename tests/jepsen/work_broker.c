/* work_broker.c: the workload of topics. Each client has an idempotent and a transactional producer, and reads with
 * read_committed, all through Kafka's protocol. Sometimes it takes over its neighbour's transactional id. One more
 * topic is written through the Redis protocol, together with a key. Every topic has one partition; the first split
 * moves two of them. Some clients only commit offsets without a transaction. */
#include "jepsen/kafka_ops.h"

#include <inttypes.h>

#define TOPICS        3u /* and one more for `emit`, which has this number */
#define OFFSET_COMMIT 8
static_assert(TOPICS <= HJ_PRODUCER_TOPICS && TOPICS < HJ_SLOTS, "each topic has a sequence and a slot");

struct name {
    char text[HJ_KEY_BYTES];
};

/* kind: t for a topic, x for a transactional id, g for its group */
static struct name name_of(char kind, unsigned number)
{
    struct name name;

    snprintf(name.text, sizeof name.text, "m%c%u", kind, number);
    return name;
}

static struct hj_partition partition_of(unsigned topic)
{
    struct hj_partition p = {.sequence = topic};

    snprintf(p.topic, sizeof p.topic, "mt%u", topic);
    snprintf(p.key, sizeof p.key, "%s", p.topic);
    return p;
}

/* ---- producers ---- */

/* id is NULL outside transactions. */
static void send_record(struct hj_shared *s, struct hj_client *c, struct hj_producer *p, const char *id, unsigned topic)
{
    struct hj_partition to = partition_of(topic);
    int64_t value = hj_new_value(s);

    hj_send_records(c, p, id, &to, &value, 1);
}

/* The group's offset is the transaction's number, so it identifies the transaction, and increases. */
static void step_transaction(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    struct name id = name_of('x', worker->rank), group = name_of('g', worker->rank);
    struct hj_producer *p = &worker->transactional;
    unsigned target = (unsigned)hf_prng_below(&c->rng, TOPICS + 1); /* a topic, or the group */
    bool is_topic = target < TOPICS;
    struct hj_partition to = partition_of(is_topic ? target : 0);

    if (p->instance == 0) {
        hj_init_producer(s, c, p, id.text);
        return;
    }
    if (p->txn != 0 && hf_prng_below(&c->rng, 3) == 0) {
        hj_end_transaction(c, p, id.text, hf_prng_below(&c->rng, 4) != 0);
        return;
    }
    if (p->txn == 0)
        p->txn = hj_new_value(s);
    if (!(p->joined >> target & 1) &&
        !(is_topic ? hj_join_partition(c, p, id.text, &to) : hj_join_group(c, p, id.text, group.text)))
        return;
    p->joined |= 1u << target;
    if (is_topic)
        send_record(s, c, p, id.text, target);
    else
        hj_send_offset(c, p, id.text, group.text, &to);
}

/* ---- consumers ---- */

/* Advances *offset past what was read. Returns the partition's end, or HJ_NIL if the request has failed. */
static int64_t fetch(struct hj_client *c, unsigned topic, int64_t *offset, bool is_final)
{
    struct hj_history *h = &c->recorder->h;
    struct hj_partition from = partition_of(topic);
    struct hj_records r = {.next = *offset};
    int64_t in[3] = {*offset, is_final};
    enum hj_fate fate;
    uint32_t op, n;

    hj_kafka_route(c, from.topic, from.index);
    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, hj_target_of(c), HJ_FETCH, hj_key(h, from.key), in);
    hj_invoke_mop(h, op, false, hj_key(h, from.key), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    fate = hj_fetch_records(c, &from, is_final ? 64 << 10 : 1 + (int)hf_prng_below(&c->rng, 4096), &r);
    n = (uint32_t)(r.values.len / sizeof(int64_t));
    /* Every batch has one record, and nothing is ever removed. */
    if (fate == HJ_FATE_REPLY && r.next != *offset + n) {
        snprintf(c->why, sizeof c->why, HJ_UNEXPECTED " gap between the offsets of the response");
        fate = HJ_FATE_UNKNOWN;
    }
    if (fate == HJ_FATE_REPLY) {
        pthread_mutex_lock(&c->recorder->lock);
        hj_answer_mop(h, op, 0, (const int64_t *)(void *)r.values.data, n);
        pthread_mutex_unlock(&c->recorder->lock);
        *offset += n;
    }
    hj_end(c, op, fate, r.end, HJ_NIL);
    hj_records_free(&r);
    return fate == HJ_FATE_REPLY ? r.end : HJ_NIL;
}

/* Reads from the last end that any client has seen, which a node that lags lacks; or near it; or anywhere before. */
static void step_fetch(struct hj_shared *s, struct hj_client *c)
{
    static const int64_t distances[] = {0, 30, 30, INT64_MAX};
    unsigned topic = (unsigned)hf_prng_below(&c->rng, TOPICS + 1);
    int64_t offset = hj_recent(s, topic), distance = distances[hf_prng_below(&c->rng, 4)], end;

    if (offset == HJ_NIL)
        offset = 0;
    offset -= (int64_t)hf_prng_below(&c->rng, (uint64_t)(distance < offset ? distance : offset) + 1);
    end = fetch(c, topic, &offset, false);
    if (end >= 0)
        hj_set_recent(s, topic, end);
}

static bool read_offset(struct hj_client *c, const char *group)
{
    struct hj_partition of = partition_of(0);
    enum hj_fate fate;
    int64_t offset;
    uint32_t op;

    hj_kafka_route_coordinator(c, group, false);
    op = hj_begin(c, HJ_OFFSET, group, 0, 0, 0);
    fate = hj_fetch_offset(c, group, &of, &offset);
    hj_end(c, op, fate, offset, HJ_NIL);
    return fate == HJ_FATE_REPLY;
}

/* ---- commits without a transaction ---- */

/* With shards, these groups have the hash tag, so that they move in a split. */
static struct name group_of(const struct hj_client *c, int64_t number)
{
    struct name name;

    snprintf(name.text, sizeof name.text, "mc%" PRId64 "%s", number, c->cluster->o->tag);
    return name;
}

/* After a commit without a response, the client commits a higher offset at the next leader and then leaves the group,
 * so that the final read shows whether the abandoned commit has taken effect later (R160). If the leader is still the
 * same, Kafka does not order the two either. */
static void commit_offset(struct hj_shared *s, struct hj_client *c, struct hj_committer *k)
{
    int64_t offset = hj_new_value(s);
    struct hf_reader in;
    struct name group;
    enum hj_fate fate;
    uint32_t op;

    if (k->group == 0 || k->given_up == k->leader)
        *k = (struct hj_committer){.group = offset, .leader = k->leader};
    group = group_of(c, k->group);
    op = hj_begin(c, HJ_WRITE, group.text, offset, 0, 0);
    fate = hj_kafka_ask(c, &in, OFFSET_COMMIT, 2, "sisq1s1iqs", group.text, -1, "", INT64_C(-1), name_of('t', 0).text,
                        0, offset, "");
    fate = hj_judge_after(c, fate, &in, "1s1i");
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    if (k->given_up != 0 && fate != HJ_FATE_FAILED)
        k->group = 0;
    if (fate == HJ_FATE_UNKNOWN)
        k->given_up = k->leader;
}

/* The commit comes first, so that it is the request that meets a fault which began between two steps. */
static void step_committer(struct hj_shared *s, struct hj_client *c, struct hj_committer *k)
{
    unsigned leader = 0;

    c->is_impatient = true;
    if (k->leader == c->node + 1 && c->kafka != NULL)
        commit_offset(s, c, k);
    if (k->leader == 0 || c->kafka != NULL)
        leader = hj_kafka_coordinator(c, group_of(c, 0).text);
    k->leader = leader == c->node + 1 ? leader : 0;
    if (k->leader == 0)
        hj_move(c);
    if (k->leader == 0 && leader != 0 && c->cluster->o->shards)
        c->node = leader - 1;
}

/* ---- keys and records ---- */

static void emit(struct hj_shared *s, struct hj_client *c)
{
    struct name name = name_of('t', TOPICS);
    int64_t value = hj_new_value(s), offset = HJ_NIL, count = HJ_NIL;
    uint32_t op = hj_begin(c, HJ_EMIT, name.text, value, 0, 0);
    enum hj_fate fate = hj_ask(c, "MULTI\nHF.PRODUCE %s VALUE %" PRId64 "\nINCR %s\nEXEC", name.text, value, name.text);
    const redisReply *r = c->reply;

    if (fate == HJ_FATE_REPLY && r->type == REDIS_REPLY_ARRAY && r->elements == 2 && r->element[0]->elements == 2) {
        offset = hj_number_of(r->element[0]->element[1]);
        count = hj_number_of(r->element[1]);
    } else if (fate == HJ_FATE_REPLY) {
        fate = hj_wrong_kind(c);
    }
    hj_end(c, op, fate, offset, count);
}

/* ---- the workload ---- */

bool hj_prepare_broker(struct hj_client *c)
{
    for (unsigned i = 0; i <= TOPICS; i++)
        if (!hj_create_topic(c, name_of('t', i).text, 1))
            return false;
    return true;
}

void hj_step_broker(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    unsigned choice = (unsigned)hf_prng_below(&c->rng, 100);
    struct hj_producer usurper;

    if (worker->rank % 6 == 5)
        step_committer(s, c, &worker->committer);
    else if (choice < 45)
        step_transaction(s, c, worker);
    else if (choice < 60 && worker->idempotent.instance == 0)
        hj_init_producer(s, c, &worker->idempotent, NULL);
    else if (choice < 60)
        send_record(s, c, &worker->idempotent, NULL, (unsigned)hf_prng_below(&c->rng, TOPICS));
    else if (choice < 68)
        emit(s, c);
    else if (choice < 92)
        step_fetch(s, c);
    else if (choice < 98)
        read_offset(c, name_of('g', worker->rank).text);
    else
        hj_init_producer(s, c, &usurper, name_of('x', worker->rank ^ 1).text);
}

/* Reads a topic to its end, which needs the timeout of the transactions that were left open. */
bool hj_last_broker(struct hj_shared *s, struct hj_client *c, const char *key)
{
    int64_t before, end;

    if (key[1] != 't')
        return (key[1] != 'g' && key[1] != 'c') || read_offset(c, key);
    do {
        before = s->final_offset;
        end = fetch(c, (unsigned)(key[2] - '0'), &s->final_offset, true);
    } while (s->final_offset > before && s->final_offset < end);
    if (end == HJ_NIL || s->final_offset < end)
        return false;
    s->final_offset = 0;
    return true;
}
