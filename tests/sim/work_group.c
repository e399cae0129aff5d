/* work_group.c: the group workload. Consumers of both protocols join one group, change their subscriptions, stall,
 * lose replies, leave and crash, while topics are created and enlarged. Each has a connection of its own.
 *
 * The checks use only what the consumers are told:
 *
 * - One owner. A consumer owns a partition from the reply that assigns it until it has released it. If two own the same
 *   one, the earlier owner must have been removed from the group. Its next request is a commit that tests this.
 * - Fenced commits. No commit succeeds after the partition was assigned to another consumer. Consumers also repeat an
 *   old commit, as if the network had delayed it.
 * - Convergence. After the faults, each subscribed partition gets one owner, a subscriber, and every member can commit.
 */
#include "sim/work_group.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define HEARTBEAT_MS 250u /* on average */

unsigned work_below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static struct sim_consumer *consumer_of(struct sim *s, const struct client *c)
{
    return &s->group->consumers[c - s->consumers];
}

/* ---- requests and replies ------------------------------------------------------------------------------ */

unsigned work_topic_of(struct hf_reader *in, struct hf_slice name)
{
    in->failed |= name.len != 2 || name.ptr[0] != 'g' || (unsigned)(name.ptr[1] - '0') >= WORK_TOPICS;
    return in->failed ? 0 : (unsigned)(name.ptr[1] - '0');
}

void work_set_member(struct sim_consumer *k, struct hf_slice member)
{
    if (hf_slice_eq(member, hf_slice_str(k->id.member)))
        return;
    snprintf(k->id.member, sizeof k->id.member, "%.*s", (int)member.len, (const char *)member.ptr);
    k->id.may_be_overtaken = false;
}

void work_add(struct sim_consumer *k, const char *fmt, ...)
{
    struct hf_slice words[WORDS_MAX];
    char text[TEXT_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    for (uint32_t i = 0, n = hf_sim_split(text, words); i < n; i++)
        hf_buf_put_slice(&k->next, hf_slice_is(words[i], "''") ? hf_slice_str("") : words[i]);
}

void work_begin(struct sim_consumer *k, const char *command, const struct identity *id, hf_sim_done_cb *done)
{
    work_add(k, "%s %s", command, k->client->sim->group->name);
    hf_buf_put_slice(&k->next, hf_slice_str(id->member));
    hf_buf_put_slice(&k->next, hf_slice_str(id->instance));
    k->on_next = done;
}

static void send_next(struct sim *s, struct sim_consumer *k)
{
    struct hf_slice words[WORDS_MAX];
    struct hf_args args = {words, 0};

    for (struct hf_reader in = hf_reader(hf_buf_slice(&k->next)); hf_reader_left(&in) != 0;)
        words[args.n++] = hf_read_slice(&in);
    k->next.len = 0;
    hf_sim_send_words(s, k->client, &args, HF_READ_LINEARIZABLE, 0, k->on_next);
}

struct sim_consumer *work_receive(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = consumer_of(s, r->client);

    hf_sim_draw_as(s, DRAW_CONSUMER_REPLY + (unsigned)(k - s->group->consumers));
    k->client->next_ms = hf_sim_now_ms(s) + work_below(s, 2 * HEARTBEAT_MS);
    k->id.may_be_overtaken |= answer == ANSWER_UNKNOWN && (r->req.command->flags & HF_CMD_WRITE);
    if (answer == ANSWER_GIVEN && hf_reply_first_tag(reply) != HF_REPLY_ERROR &&
        (s->is_healing || work_below(s, 16) != 0))
        return k;
    k->is_known = false;
    return NULL;
}

void work_complain(struct sim *s, const struct request *r, int64_t error)
{
    hf_sim_complain(s, "%s of client %u has an unexpected reply, with error %" PRId64, r->bytes, r->client->number,
                    error);
}

/* ---- ownership ----------------------------------------------------------------------------------------- */

static void suspect(struct sim_consumer *k, unsigned bit, const struct sim_consumer *rival)
{
    if (k->suspicion.is_due || k->id.may_be_overtaken)
        return;
    k->suspicion.is_due = true;
    k->suspicion.is_classic = k->is_classic;
    k->suspicion.id = k->id;
    k->suspicion.id.epoch = k->assigned_epoch;
    k->suspicion.bit = bit;
    k->suspicion.rival = rival->client->number;
}

static void set_owned(struct sim *s, struct sim_consumer *k, uint32_t owned)
{
    if (owned != k->owned) {
        s->group->changed_ms = hf_sim_now_ms(s);
        hf_sim_trace(s, "client %u as %s in epoch %" PRId64 " owns %08" PRIx32, k->client->number, k->id.member,
                     k->id.epoch, owned);
    }
    k->owned = owned;
}

void work_assign_to(struct sim *s, struct sim_consumer *k, uint32_t assigned, uint64_t index)
{
    struct hf_sim_group *g = s->group;

    s->tally[TALLY_ASSIGNED] += (assigned & ~k->owned) != 0;
    k->assigned = assigned;
    k->assigned_epoch = k->id.epoch;
    set_owned(s, k, k->owned | assigned);
    for (unsigned bit = 0; bit < WORK_BITS; bit++) {
        if (!(assigned >> bit & 1))
            continue;
        k->since[bit] = index;
        if (g->granted[bit] < index)
            g->granted[bit] = index;
        for (struct sim_consumer *other = g->consumers; other < g->consumers + GROUP_CLIENTS; other++) {
            if (other != k && other->commit.bit == bit && other->commit.since < index && other->commit.lost == 0)
                other->commit.lost = index;
            if (other == k || !(other->owned >> bit & 1))
                continue;
            if (other->since[bit] <= index)
                suspect(other, bit, k);
            if (other->since[bit] >= index)
                suspect(k, bit, other);
        }
    }
}

void work_keep(struct sim *s, struct sim_consumer *k, uint32_t kept)
{
    k->assigned &= kept;
    set_owned(s, k, k->owned & kept);
}

/* ---- commits ------------------------------------------------------------------------------------------- */

static void commit(struct sim_consumer *k, const struct identity *id, unsigned bit, hf_sim_done_cb *done)
{
    work_begin(k, "_group-commit", id, done);
    work_add(k, "%" PRId64 " -1 g%u %u 0 -1 ''", id->epoch, bit / WORK_PARTITIONS, bit % WORK_PARTITIONS);
}

/* Returns HF_GROUP_WAIT if the consumer receives no reply. A late commit changes no ownership. */
static int64_t receive_commit(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (!work_receive(s, r, answer == ANSWER_UNKNOWN ? ANSWER_NONE : answer, reply))
        return HF_GROUP_WAIT;
    r->client->next_ms = 0;
    hf_sim_read_array(&in);
    return hf_sim_read_int(&in);
}

static void on_tested(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = consumer_of(s, r->client);
    int64_t error = receive_commit(s, r, answer, reply);
    /* A static member that misses a classic rebalance loses its partitions, but remains in the group. */
    bool may_remain = k->suspicion.is_classic && k->suspicion.id.instance[0] != '\0';

    if (error == HF_GROUP_WAIT)
        return;
    if (error != HF_KAFKA_UNKNOWN_MEMBER_ID && error != HF_KAFKA_FENCED_INSTANCE_ID &&
        !(may_remain && error == HF_KAFKA_ILLEGAL_GENERATION))
        hf_sim_complain(s,
                        "partition %u of g%u has two owners: client %u, and client %u, whose commit returns %" PRId64,
                        k->suspicion.bit % WORK_PARTITIONS, k->suspicion.bit / WORK_PARTITIONS, k->suspicion.rival,
                        k->client->number, error);
    k->suspicion.is_due = false;
    s->tally[TALLY_FENCED]++;
}

static void on_committed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = consumer_of(s, r->client);

    if (receive_commit(s, r, answer, reply) != HF_KAFKA_NONE)
        return;
    k->committed_ms = r->started_ms;
    if (k->commit.lost != 0 && k->commit.lost < r->req.index)
        hf_sim_complain(s, "client %u has committed partition %u of g%u after another consumer received it",
                        k->client->number, k->commit.bit % WORK_PARTITIONS, k->commit.bit / WORK_PARTITIONS);
}

static void commit_any(struct sim *s, struct sim_consumer *k)
{
    unsigned bit = work_below(s, WORK_BITS);

    while (!(k->owned >> bit & 1))
        bit = (bit + 1) % WORK_BITS;
    k->commit.id = k->id;
    k->commit.bit = bit;
    k->commit.since = k->since[bit];
    k->commit.lost = s->group->granted[bit] > k->since[bit] ? s->group->granted[bit] : 0;
    commit(k, &k->id, bit, on_committed);
}

/* ---- settings and topics ------------------------------------------------------------------------------- */

static void on_altered(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    int64_t error;

    if (answer != ANSWER_GIVEN || hf_reply_first_tag(reply) == HF_REPLY_ERROR)
        return;
    hf_sim_read_array(&in);
    hf_sim_read_array(&in);
    error = hf_sim_read_int(&in);
    if (in.failed || error != HF_KAFKA_NONE)
        work_complain(s, r, error);
    s->group->has_short_sessions = true;
}

/* The default session is longer than the faults last. */
static void shorten_sessions(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "_group-alter 0 %s %d %u", s->group->name, WORK_SESSION_MS, HEARTBEAT_MS);
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_altered);
}

static void on_grown(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_sim_group *g = s->group;
    struct hf_reader in = hf_reader(reply);
    unsigned last = g->growing - 1;
    int64_t error;

    if (answer != ANSWER_GIVEN)
        return;
    hf_sim_read_array(&in);
    hf_sim_read_array(&in);
    error = hf_sim_read_int(&in);
    if (in.failed ||
        (error != HF_KAFKA_NONE && error != HF_KAFKA_TOPIC_ALREADY_EXISTS && error != HF_KAFKA_INVALID_PARTITIONS))
        work_complain(s, r, error);
    g->partitions |= work_bits_of(last / WORK_PARTITIONS) & UINT32_MAX >> (WORK_BITS - 1 - last);
    g->growing = 0;
    g->changed_ms = hf_sim_now_ms(s);
}

/* The first consumer's connection also changes the topics. It repeats each change until it succeeds.
 * Returns whether it has sent one. */
static bool change_topics(struct sim *s, struct client *c)
{
    struct hf_sim_group *g = s->group;
    struct hf_sim_text t = {0};
    unsigned bit = work_below(s, WORK_BITS);

    if (g->growing == 0 && !(g->partitions >> bit & 1) &&
        (g->partitions == 0 || (!s->is_healing && work_below(s, 4) == 0)))
        g->growing = bit + 1;
    if (g->growing == 0)
        return false;
    unsigned topic = (g->growing - 1) / WORK_PARTITIONS, n = (g->growing - 1) % WORK_PARTITIONS + 1;

    hf_sim_add(&t, g->partitions & work_bits_of(topic) ? "_topic-grow 0 g%u %u" : "_topic-create 0 g%u %u 0", topic, n);
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_grown);
    return true;
}

/* ---- the life of a consumer ---------------------------------------------------------------------------- */

static void subscribe(struct sim *s, struct sim_consumer *k)
{
    unsigned all = (1u << WORK_TOPICS) - 1;

    k->pattern = !k->is_classic && work_below(s, 2) ? work_below(s, WORK_PATTERNS) : 0;
    k->topics = k->pattern != 0 && work_below(s, 2) ? 0 : work_below(s, 2) ? all : 1 + work_below(s, all);
    k->is_known = false;
    k->known_partitions = UINT32_MAX - 1; /* no possible value */
    k->confirmed_ms = 0;
}

static void start(struct sim *s, struct sim_consumer *k, bool is_classic)
{
    static const char *const assignors[] = {"''", "uniform", "range"};
    unsigned number = (unsigned)(k - s->group->consumers);

    k->is_started = true;
    k->is_member = false;
    k->is_classic = is_classic;
    k->is_cooperative = work_below(s, 2);
    k->assignor = assignors[work_below(s, 3)];
    k->id = (struct identity){0};
    if (number % 2 == 1)
        snprintf(k->id.instance, sizeof k->id.instance, "i%u", number % 10);
    subscribe(s, k);
}

static void on_left(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    work_receive(s, r, answer, reply);
    r->client->next_ms += (work_below(s, 2) ? work_below(s, WORK_SESSION_MS) : 0);
}

static void stop(struct sim *s, struct sim_consumer *k, bool is_crash)
{
    work_keep(s, k, 0);
    k->is_started = false;
    if (is_crash || k->id.member[0] == '\0')
        return;
    if (k->is_classic)
        work_begin(k, "_group-leave", &k->id, on_left);
    else
        work_modern_leave(s, k, on_left);
}

/* A change of the protocol is most difficult while a member has partitions but waits for its assignment. */
static bool is_classic_rebalance(const struct hf_sim_group *g)
{
    bool is_rebalancing = false;

    for (const struct sim_consumer *k = g->consumers; k < g->consumers + GROUP_CLIENTS; k++) {
        if (k->is_started && !k->is_classic)
            return false;
        is_rebalancing |= k->owned != 0 && k->id.epoch != k->assigned_epoch;
    }
    return is_rebalancing;
}

static void choose_next(struct sim *s, struct sim_consumer *k)
{
    unsigned dice = s->is_healing ? UINT32_MAX : work_below(s, 100);
    bool upgrades = dice < 50 && is_classic_rebalance(s->group);

    if (upgrades)
        stop(s, k, true);
    if (!k->is_started)
        start(s, k, !upgrades && work_below(s, 100) < s->group->classic_percent);
    if (dice < 4)
        stop(s, k, dice == 0);
    else if (dice < 5)
        k->client->next_ms = hf_sim_now_ms(s) + work_below(s, 2 * WORK_SESSION_MS);
    else if (dice < 9)
        subscribe(s, k);
    else if (dice < 30 && k->commit.since != 0 && k->commit.lost != 0)
        commit(k, &k->commit.id, k->commit.bit, on_committed);
    else if (k->is_member && k->owned != 0 && work_below(s, 4) == 0)
        commit_any(s, k);
    else if (k->is_classic)
        work_classic_turn(s, k);
    else
        work_modern_turn(s, k);
}

void hf_sim_work_group(struct sim *s, struct client *c)
{
    struct hf_sim_group *g = s->group;
    struct sim_consumer *k = consumer_of(s, c);
    uint32_t level = hf_state_level(hf_replica_state(s->nodes[c->at].node));

    if (k->suspicion.is_due && k->next.len == 0)
        commit(k, &k->suspicion.id, k->suspicion.bit, on_tested);
    if (k->next.len == 0) {
        if (k == g->consumers && change_topics(s, c))
            return;
        if (g->partitions == 0 || level < HF_LEVEL_FLOOR)
            return;
        if (g->has_short_sessions)
            choose_next(s, k);
        else if (k == g->consumers)
            shorten_sessions(s, c);
    }
    /* The checks order replies by their indexes, which a node that still waits for its state does not report. */
    if (k->next.len != 0 && level >= HF_LEVEL_FLOOR)
        send_next(s, k);
}

/* ---- the beginning and the end ------------------------------------------------------------------------- */

void hf_sim_group_begin(struct sim *s, unsigned mixture)
{
    static const unsigned percents[GROUP_MIXTURES] = {0, 30, 70, 100};

    s->group = hf_calloc(1, sizeof *s->group);
    s->group->classic_percent = percents[mixture];
    s->group->name = s->may_split && work_below(s, 3) != 0 ? "{g}" : "g";
    for (unsigned i = 0; i < GROUP_CLIENTS; i++)
        s->group->consumers[i].client = &s->consumers[i];
}

/* Returns NULL if the group has converged, or else the reason. */
static const char *find_unsettled(const struct sim *s)
{
    const struct hf_sim_group *g = s->group;
    uint64_t calm_ms = g->changed_ms > s->heal_ms ? g->changed_ms : s->heal_ms;
    uint32_t wanted = 0, owned = 0;

    if (g->growing != 0)
        return "a change of a topic has not succeeded";
    for (const struct sim_consumer *k = g->consumers; k < g->consumers + GROUP_CLIENTS; k++) {
        uint32_t subscribed = 0;

        for (unsigned t = 0; t < WORK_TOPICS; t++)
            subscribed |= (k->topics | work_topics_of_pattern(k->pattern)) >> t & 1 ? work_bits_of(t) : 0;
        if (!k->is_started || !k->is_member || k->suspicion.is_due || k->confirmed_ms <= calm_ms)
            return "a consumer is not a stable member";
        if (k->owned != 0 && k->committed_ms <= calm_ms)
            return "a consumer cannot commit";
        if (k->owned & (owned | ~subscribed))
            return "a partition has a wrong owner";
        owned |= k->owned;
        wanted |= subscribed & g->partitions;
    }
    return owned == wanted ? NULL : "a partition has no owner";
}

void hf_sim_group_settle(struct sim *s)
{
    uint64_t deadline_ms = hf_sim_now_ms(s) + CONVERGE_MS;
    const char *why;

    while ((why = find_unsettled(s)) != NULL && !hf_sim_is_over(s) && hf_sim_now_ms(s) < deadline_ms)
        hf_sim_run_with_faults(s, 100);
    if (why != NULL && !hf_sim_is_over(s))
        hf_sim_complain(s, "the group has not converged within %u ms: %s", CONVERGE_MS, why);
    for (unsigned i = 0; i < GROUP_CLIENTS; i++)
        hf_sim_abandon(&s->consumers[i]);
    hf_sim_group_free(s);
}

void hf_sim_group_free(struct sim *s)
{
    for (unsigned i = 0; s->group != NULL && i < GROUP_CLIENTS; i++)
        hf_buf_free(&s->group->consumers[i].next);
    hf_free(s->group);
    s->group = NULL;
}
