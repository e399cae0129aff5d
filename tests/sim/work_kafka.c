/* work_kafka.c: the workload of Kafka's transactions. Transactional and idempotent producers write to a topic whose
 * partitions spread over the shards, and to one with a tag. Like Kafka's clients, each sends a request to a node of the
 * shard that it last knew as the owner. The network loses replies, and delivers some requests long after their retries.
 *
 * The checks use only replies. Whatever a client learns about a transaction decides its fate, and must not contradict
 * what any client has learned before:
 *
 * - A record that a committed read returns, or an offset that the group has, belongs to a committed transaction. One
 *   that such a read skips belongs to an aborted one. In the end every node is read, so a transaction is visible in all
 *   of its partitions, with its offset, or in none.
 * - An acknowledged commit is visible at once: no later read finds it open. No other transaction is ever visible unless
 *   its commit was requested.
 * - An offset has one record and a record one offset, and the records of a producer are in order.
 * - After the faults, every producer succeeds again, and no transaction stays open. */
#include "sim/work_kafka.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PAUSE_MS    40u /* between two requests of a client, at most */
#define DELAY_MS    1500u
#define VALUE_BYTES 200u
#define FETCH_BYTES 4096u
#define LONG_EVERY  37u /* such a value takes the paths without copies */
#define REREAD      60u /* offsets */
#define TAG         "{y}"

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

const char *kafka_topic(unsigned partition)
{
    return partition < KAFKA_SPREAD ? "x" : "y";
}

unsigned kafka_index(unsigned partition)
{
    return partition % KAFKA_SPREAD;
}

static uint32_t slot_of(unsigned target)
{
    if (target == KAFKA_COORDINATOR)
        return 0;
    return hf_sim_partition_slot(target < KAFKA_SPREAD ? "x" : TAG, kafka_index(target));
}

/* ---- what clients know --------------------------------------------------------------------------------- */

static uint32_t count_txns(const struct sim *s)
{
    return (uint32_t)(s->kafka->txns.len / sizeof(struct kafka_txn));
}

struct kafka_txn *kafka_txn(const struct sim *s, uint32_t number)
{
    return (struct kafka_txn *)(void *)s->kafka->txns.data + number - 1;
}

uint32_t kafka_add_txn(struct sim *s, unsigned id)
{
    hf_buf_put(&s->kafka->txns, &(struct kafka_txn){.id = id}, sizeof(struct kafka_txn));
    return count_txns(s);
}

static uint32_t count_records(const struct sim *s)
{
    return (uint32_t)(s->kafka->records.len / sizeof(struct kafka_record));
}

static struct kafka_record *record_of(const struct sim *s, uint32_t value)
{
    return (struct kafka_record *)(void *)s->kafka->records.data + value - 1;
}

uint32_t kafka_add_record(struct sim *s, const struct kafka_producer *p)
{
    hf_buf_put(&s->kafka->records, &(struct kafka_record){p->txn, p->stream, p->partition, -1},
               sizeof(struct kafka_record));
    return count_records(s);
}

void kafka_put_value(struct hf_buf *out, uint32_t value)
{
    uint32_t long_bytes = value % LONG_EVERY == 0 ? HF_ENTRY_SHARED_BYTES : 0;

    hf_buf_put_u32(out, value);
    for (uint32_t n = long_bytes + value * 2654435761u % VALUE_BYTES; n > 0; n--)
        hf_buf_put_u8(out, (uint8_t)(value + n));
}

static int64_t known_end(const struct sim *s, unsigned partition)
{
    return (int64_t)(s->kafka->partitions[partition].values.len / 4);
}

static uint32_t value_at(const struct sim *s, unsigned partition, int64_t offset)
{
    return offset < known_end(s, partition) ? hf_load_u32(s->kafka->partitions[partition].values.data + 4 * offset) : 0;
}

static void note_place(struct sim *s, unsigned partition, int64_t offset, uint32_t value)
{
    struct hf_buf *values = &s->kafka->partitions[partition].values;
    struct kafka_record *record = record_of(s, value);
    uint32_t other = value_at(s, partition, offset);

    if (other != 0 && other != value)
        hf_sim_complain(s, "offset %" PRId64 " of %s %u has the records %u and %u", offset, kafka_topic(partition),
                        kafka_index(partition), other, value);
    if (record->partition != partition || (record->offset >= 0 && record->offset != offset))
        hf_sim_complain(s, "record %u is repeated at offset %" PRId64 " of %s %u", value, offset,
                        kafka_topic(partition), kafka_index(partition));
    while (known_end(s, partition) <= offset)
        hf_buf_put_u32(values, 0);
    hf_store_u32(values->data + 4 * offset, value);
    record->offset = offset;
}

void kafka_decide(struct sim *s, uint32_t txn, enum fate fate, const char *how)
{
    struct kafka_txn *t = kafka_txn(s, txn);

    if (t->fate == fate)
        return;
    hf_sim_trace(s, "transaction %u has %s: %s", txn, fate == FATE_COMMITTED ? "committed" : "aborted", how);
    if (t->fate == FATE_OPEN && fate == FATE_COMMITTED)
        hf_sim_complain(s, "nobody has committed transaction %u, but %s", txn, how);
    else if (t->fate == FATE_ABORTED || t->fate == FATE_COMMITTED)
        hf_sim_complain(s, "transaction %u has %s, but %s", txn, t->fate == FATE_ABORTED ? "aborted" : "committed",
                        how);
    t->fate = fate;
    s->tally[fate == FATE_COMMITTED ? TALLY_COMMITTED : TALLY_ABORTED]++;
}

/* ---- requests and replies ------------------------------------------------------------------------------ */

static unsigned *leader_of(struct sim *s, const struct client *c, unsigned target)
{
    return &s->kafka->leaders[c == &s->visitor ? KAFKA_READER : c - s->producers][target];
}

/* While its slot waits for a split, a partition has no owner, and any node may be asked. */
bool kafka_connect(struct sim *s, struct client *c, unsigned target)
{
    unsigned *leader = leader_of(s, c, target);

    if (*leader == 0) {
        const struct shard *owner = hf_sim_owner(s, slot_of(target));
        unsigned first = below(s, s->n_all);

        for (unsigned i = 0; i < s->n_all && *leader == 0; i++) {
            const struct node *n = &s->nodes[(first + i) % s->n_all];

            *leader = n->node && (!owner || n->shard == owner) ? n->number + 1 : 0;
        }
    }
    if (*leader != 0 && ((c->lane && c->at == *leader - 1) || hf_sim_connect(c, &s->nodes[*leader - 1])))
        return true;
    *leader = 0;
    c->next_ms = hf_sim_now_ms(s) + PAUSE_MS;
    return false;
}

static struct request *submit(struct sim *s, struct client *c, const struct hf_args *words, const uint64_t args[3],
                              hf_sim_done_cb *done)
{
    struct request *r =
        hf_sim_send_words(s, c, words, c == &s->visitor ? HF_READ_EVENTUAL : HF_READ_LINEARIZABLE, 0, done);

    memcpy(r->args, args, sizeof r->args);
    return r;
}

struct request *kafka_send(struct sim *s, struct client *c, const char *text, struct hf_slice batch,
                           const uint64_t args[3], bool may_delay, hf_sim_done_cb *done)
{
    struct kafka_delayed *d = &s->kafka->delayed[below(s, KAFKA_DELAYED)];
    struct hf_slice at[WORDS_MAX];
    struct hf_args words = {at, hf_sim_split(text, at)};

    for (uint32_t i = 0; i < words.n; i++)
        at[i] = hf_slice_is(at[i], "@") ? batch : hf_slice_is(at[i], "''") ? hf_slice_str("") : at[i];
    if (!may_delay || s->is_healing || d->due_ms != 0 || below(s, 12) != 0) {
        hf_sim_trace(s, "client %u sends %s (%" PRIu64 " %" PRIu64 ")", c->number, text, args[1], args[2]);
        return submit(s, c, &words, args, done);
    }
    d->due_ms = hf_sim_now_ms(s) + 1 + below(s, DELAY_MS >> 2 * below(s, 3));
    d->at = c->at;
    d->words.len = 0;
    for (uint32_t i = 0; i < words.n; i++)
        hf_buf_put_slice(&d->words, at[i]);
    memcpy(d->args, args, sizeof d->args);
    hf_sim_trace(s, "client %u sends %s, which is delayed until %" PRIu64, c->number, text, d->due_ms);
    return NULL;
}

void kafka_complain(struct sim *s, const struct request *r, int64_t error)
{
    hf_sim_complain(s, "%s of client %u has an unexpected reply, with error %" PRId64, r->bytes, r->client->number,
                    error);
}

int64_t kafka_receive(struct sim *s, const struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client *c = r->client;

    hf_sim_draw_as(s, DRAW_KAFKA_REPLY + c->number);
    c->next_ms = hf_sim_now_ms(s) + below(s, PAUSE_MS);
    if (answer == ANSWER_GIVEN && hf_reply_first_tag(reply) != HF_REPLY_ERROR)
        return s->is_healing || below(s, 24) != 0 ? HF_KAFKA_NONE : KAFKA_UNKNOWN;
    if (answer == ANSWER_GIVEN && !hf_sim_is_error(reply, "TRYAGAIN"))
        hf_sim_complain_of_reply(s, r, reply);
    *leader_of(s, c, (unsigned)r->args[0]) = 0;
    return answer == ANSWER_UNKNOWN ? KAFKA_UNKNOWN : KAFKA_REFUSED;
}

/* A reply for one partition comes from its owner, or else is this error. */
static int64_t check_owner(struct sim *s, const struct request *r, int64_t error)
{
    unsigned partition = (unsigned)r->args[0];

    hf_sim_trace(s, "client %u receives error %" PRId64, r->client->number, error);
    if (error == HF_KAFKA_NOT_LEADER_OR_FOLLOWER && s->was_sharded) {
        *leader_of(s, r->client, partition) = 0;
        return KAFKA_REFUSED;
    }
    /* The creation of a topic does not wait for a shard that is unreachable. */
    if (error == HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION && s->was_sharded)
        return KAFKA_REFUSED;
    hf_sim_check_served(s, r, slot_of(partition));
    return error;
}

int64_t kafka_receive_batch(struct sim *s, const struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    int64_t error = kafka_receive(s, r, answer, reply), offset;

    if (error != HF_KAFKA_NONE)
        return error;
    in.failed |= hf_sim_read_array(&in) != 1 || hf_sim_read_array(&in) != 4;
    error = check_owner(s, r, hf_sim_read_int(&in));
    offset = hf_sim_read_int(&in);
    if (in.failed)
        kafka_complain(s, r, error);
    for (uint32_t i = 0; i < r->args[2] && error == HF_KAFKA_NONE && !in.failed; i++)
        note_place(s, (unsigned)r->args[0], offset + i, (uint32_t)r->args[1] + i);
    return error;
}

static void on_delayed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (r->args[0] != KAFKA_COORDINATOR)
        (void)kafka_receive_batch(s, r, answer, reply);
}

/* A delayed request arrives at the node to which it was sent, even if that has restarted since. */
static void deliver_delayed(struct sim *s, struct client *c)
{
    struct hf_slice at[WORDS_MAX];
    struct hf_args words = {at, 0};

    for (struct kafka_delayed *d = s->kafka->delayed; d < s->kafka->delayed + KAFKA_DELAYED; d++) {
        if (d->due_ms == 0 || d->due_ms > hf_sim_now_ms(s))
            continue;
        d->due_ms = 0;
        if (!hf_sim_connect(c, &s->nodes[d->at]))
            return;
        for (struct hf_reader in = hf_reader(hf_buf_slice(&d->words)); hf_reader_left(&in) != 0;)
            at[words.n++] = hf_read_slice(&in);
        s->tally[TALLY_DELAYED]++;
        submit(s, c, &words, d->args, on_delayed);
        return;
    }
}

/* ---- reading records ----------------------------------------------------------------------------------- */

struct reading {
    struct sim *s;
    unsigned partition;
    bool is_committed;
    int64_t next;
};

static void note_skipped(struct reading *g, int64_t until)
{
    for (; g->next < until; g->next++) {
        uint32_t value = value_at(g->s, g->partition, g->next);

        if (value != 0 && g->is_committed && record_of(g->s, value)->txn != 0)
            kafka_decide(g->s, record_of(g->s, value)->txn, FATE_ABORTED, "a committed read skips its record");
        else if (value != 0)
            hf_sim_complain(g->s, "record %u at offset %" PRId64 " of %s %u is lost", value, g->next,
                            kafka_topic(g->partition), kafka_index(g->partition));
    }
}

static void note_read(void *data, const struct hf_record *record)
{
    struct reading *g = data;
    uint32_t value = record->value.len >= 4 ? hf_load_u32(record->value.ptr) : 0;
    struct hf_buf expected = {0};

    kafka_put_value(&expected, value);
    if (value == 0 || value > count_records(g->s) || record->offset < g->next ||
        !hf_slice_eq(record->value, hf_buf_slice(&expected))) {
        hf_sim_complain(g->s, "a fetch has a wrong record at offset %" PRId64, record->offset);
    } else {
        note_skipped(g, record->offset);
        note_place(g->s, g->partition, g->next++, value);
        if (g->is_committed && record_of(g->s, value)->txn != 0)
            kafka_decide(g->s, record_of(g->s, value)->txn, FATE_COMMITTED, "a committed read returns its record");
    }
    hf_buf_free(&expected);
}

/* args: the partition, the time, and the known end at that time. */
static void check_bounds(struct sim *s, const struct request *r, const struct hf_sim_fetched *f)
{
    unsigned partition = (unsigned)r->args[0];
    uint32_t value = f->stable < f->end ? value_at(s, partition, f->stable) : 0;
    uint32_t open = value != 0 ? record_of(s, value)->txn : 0;

    if (f->first != 0 || f->end < (int64_t)r->args[2])
        hf_sim_complain(s, "%s %u lacks acknowledged records", kafka_topic(partition), kafka_index(partition));
    if (open != 0 && kafka_txn(s, open)->ended_at != 0 && kafka_txn(s, open)->ended_at < r->args[1])
        hf_sim_complain(s, "the end of transaction %u was acknowledged, and it is open in %s %u", open,
                        kafka_topic(partition), kafka_index(partition));
    if (r->client == &s->visitor && f->stable != f->end)
        hf_sim_complain(s, "%s %u hangs at offset %" PRId64, kafka_topic(partition), kafka_index(partition), f->stable);
}

static void on_fetched(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct reading g = {s, (unsigned)r->args[0], hf_slice_is(r->words[1], "1"), 0};
    int64_t *position = &s->kafka->partitions[g.partition].position, from = 0, error;
    struct hf_sim_fetched f;

    if (kafka_receive(s, r, answer, reply) != HF_KAFKA_NONE)
        return;
    error = hf_sim_parse_fetched(reply, &f) ? check_owner(s, r, f.error) : HF_KAFKA_UNKNOWN_SERVER_ERROR;
    if (error != HF_KAFKA_NONE) {
        if (error != KAFKA_REFUSED && !(error == HF_KAFKA_STORAGE_ERROR && hf_sim_may_lack_blocks(s, r)))
            kafka_complain(s, r, error);
        return;
    }
    check_bounds(s, r, &f);
    (void)hf_parse_int64(r->words[7], &from);
    g.next = from;
    note_skipped(&g, hf_sim_visit_fetched(&f, from, note_read, &g));
    if (g.is_committed && from == *position)
        *position = g.next;
}

static void fetch(struct sim *s, struct client *c, unsigned partition, int64_t from, bool is_committed,
                  unsigned wait_ms)
{
    unsigned bytes = c == &s->visitor ? 256 * FETCH_BYTES : 1 + below(s, FETCH_BYTES);
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "_fetch %d %u 1 %u %s %u %" PRId64 " %u", is_committed, wait_ms, bytes, kafka_topic(partition),
               kafka_index(partition), from, bytes);
    kafka_send(s, c, t.s, hf_slice(NULL, 0), (uint64_t[]){partition, ++s->clock, (uint64_t)known_end(s, partition)},
               false, on_fetched);
}

/* ---- reading offsets ----------------------------------------------------------------------------------- */

/* No offset is pending, so each transaction whose offset was acknowledged before the read has ended. */
static void note_offset(struct sim *s, unsigned id, int64_t offset, uint64_t sent_at)
{
    if (offset != -1 && (offset < 1 || offset > count_txns(s) || kafka_txn(s, (uint32_t)offset)->id != id)) {
        hf_sim_complain(s, "the group has the offset %" PRId64 ", which nobody has sent", offset);
        return;
    }
    if (offset != -1)
        kafka_decide(s, (uint32_t)offset, FATE_COMMITTED, "the group has its offset");
    for (uint32_t txn = count_txns(s); txn > 0 && txn > offset; txn--) {
        const struct kafka_txn *t = kafka_txn(s, txn);

        if (t->id == id && t->offset_at != 0 && t->offset_at < sent_at)
            kafka_decide(s, txn, FATE_ABORTED, "the group lacks its offset");
    }
}

/* args: the coordinator, the time, and the transactional id. */
static void on_offset(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    int64_t error, offset;

    if (kafka_receive(s, r, answer, reply) != HF_KAFKA_NONE)
        return;
    in.failed |= hf_sim_read_array(&in) != 1 || hf_sim_read_array(&in) != 6;
    (void)hf_sim_read_bulk(&in);
    (void)hf_sim_read_int(&in);
    error = hf_sim_read_int(&in);
    offset = hf_sim_read_int(&in);
    if (error == HF_KAFKA_NONE && !in.failed)
        note_offset(s, (unsigned)r->args[2], offset, r->args[1]);
    else if (error != HF_KAFKA_UNSTABLE_OFFSET_COMMIT || r->client == &s->visitor)
        kafka_complain(s, r, error);
}

static void read_offset(struct sim *s, struct client *c, unsigned id)
{
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "_group-offsets gx 1 0 x %u", id);
    kafka_send(s, c, t.s, hf_slice(NULL, 0), (uint64_t[]){KAFKA_COORDINATOR, ++s->clock, id}, false, on_offset);
}

/* ---- turns --------------------------------------------------------------------------------------------- */

static void create_topics(struct sim *s, struct client *c)
{
    *leader_of(s, c, KAFKA_COORDINATOR) = 0;
    s->kafka->has_topics = kafka_connect(s, c, KAFKA_COORDINATOR) &&
                           hf_sim_has_topic(s, c, TOPIC_X, "x PARTITIONS 4") &&
                           hf_sim_has_topic(s, c, TOPIC_Y, "y PARTITIONS 2 SET placement.tag y");
}

static void reader_turn(struct sim *s, struct client *c)
{
    unsigned target = below(s, KAFKA_PARTITIONS + 1), back = below(s, 4) == 0 ? 1 + below(s, REREAD) : 0;
    int64_t from = target < KAFKA_PARTITIONS ? s->kafka->partitions[target].position - back : 0;

    if (!kafka_connect(s, c, target))
        return;
    if (target == KAFKA_COORDINATOR)
        read_offset(s, c, below(s, KAFKA_IDS));
    else
        fetch(s, c, target, from > 0 ? from : 0, back == 0 || below(s, 2) == 0, below(s, 8) == 0 ? below(s, 200) : 0);
}

void hf_sim_kafka_turn(struct sim *s)
{
    for (unsigned i = 0; i < KAFKA_CLIENTS && s->kafka && !s->is_ending; i++) {
        struct client *c = &s->producers[i];

        if (!hf_sim_is_ready(s, c))
            continue;
        hf_sim_draw_as(s, DRAW_KAFKA + i);
        if (!s->kafka->has_topics && i == KAFKA_READER)
            create_topics(s, c);
        else if (i == KAFKA_READER)
            reader_turn(s, c);
        else if (i == KAFKA_NETWORK)
            deliver_delayed(s, c);
        else if (s->kafka->has_topics)
            kafka_producer_turn(s, c);
    }
}

/* ---- the beginning and the end ------------------------------------------------------------------------- */

void hf_sim_kafka_begin(struct sim *s)
{
    s->kafka = hf_calloc(1, sizeof *s->kafka);
    for (unsigned i = 0; i <= KAFKA_IDEMPOTENT; i++)
        kafka_producer_start(&s->kafka->producers[i], i);
}

static const struct client *find_stuck(const struct sim *s)
{
    for (unsigned i = 0; i <= KAFKA_IDEMPOTENT; i++)
        if (s->kafka->producers[i].succeeded_ms <= s->heal_ms)
            return &s->producers[i];
    return NULL;
}

/* The producers then stop at any step, and leave their transactions to the timeout. */
void hf_sim_kafka_settle(struct sim *s)
{
    uint64_t deadline_ms = hf_sim_now_ms(s) + CONVERGE_MS;

    while (find_stuck(s) && !hf_sim_is_over(s) && hf_sim_now_ms(s) < deadline_ms)
        hf_sim_run_with_faults(s, 100);
    if (find_stuck(s) && !hf_sim_is_over(s))
        hf_sim_complain(s, "the producer of client %u has not succeeded within %u ms", find_stuck(s)->number,
                        CONVERGE_MS);
    for (unsigned i = 0; i < KAFKA_CLIENTS; i++)
        hf_sim_abandon(&s->producers[i]);
}

static void check_partition(struct sim *s, struct client *c, unsigned partition)
{
    int64_t *position = &s->kafka->partitions[partition].position, before = -1;
    uint32_t *last = hf_calloc(s->kafka->n_streams + 1, sizeof *last);

    for (*position = 0; *position != before && !s->is_broken;) {
        before = *position;
        fetch(s, c, partition, *position, true, 0);
        hf_sim_await(s, c);
    }
    if (*position < known_end(s, partition))
        hf_sim_complain(s, "node %u lacks records of %s %u", c->at + 1, kafka_topic(partition), kafka_index(partition));
    for (int64_t offset = 0; offset < known_end(s, partition); offset++) {
        uint32_t value = value_at(s, partition, offset);

        if (value == 0)
            continue;
        if (value < last[record_of(s, value)->stream])
            hf_sim_complain(s, "record %u follows a later one of its producer", value);
        last[record_of(s, value)->stream] = value;
    }
    hf_free(last);
}

void hf_sim_check_kafka(struct sim *s, struct node *n)
{
    struct client *c = &s->visitor;

    if (!hf_sim_connect(c, n))
        return;
    for (unsigned partition = 0; partition < KAFKA_PARTITIONS; partition++)
        if (hf_sim_serves(n->shard, slot_of(partition), UINT64_MAX))
            check_partition(s, c, partition);
    for (unsigned id = 0; id < KAFKA_IDS && n->shard->id == 0; id++) {
        read_offset(s, c, id);
        hf_sim_await(s, c);
    }
    hf_sim_abandon(c);
}

void hf_sim_kafka_free(struct sim *s)
{
    if (!s->kafka)
        return;
    for (unsigned i = 0; i < KAFKA_DELAYED; i++)
        hf_buf_free(&s->kafka->delayed[i].words);
    for (unsigned i = 0; i < KAFKA_PARTITIONS; i++)
        hf_buf_free(&s->kafka->partitions[i].values);
    hf_buf_free(&s->kafka->txns);
    hf_buf_free(&s->kafka->records);
    hf_free(s->kafka);
}
