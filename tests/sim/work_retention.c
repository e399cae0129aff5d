/* work_retention.c: the workload for the duties of leaders. The topic c is compacted, r has a limit on its size, and d
 * is deleted and created again. A record has its number as the value, and the remainder of that as its key.
 *
 * Checked from the replies: an offset keeps its record. In the end, every node of a partition's shard has the last
 * record of each key in c and the last records in r, and has removed most of the others. */
#include "sim/kafka.h"
#include "sim/sim.h"

#include <inttypes.h>

#define KEYS_OF_C    8u
#define KEPT_RECORDS 10u  /* of r, at least */
#define RECORDS_MAX  100u /* that the duties may leave in a partition */
#define FILLER       150

enum { COMPACTED, RETAINED, DELETED };
static const char *const names[] = {"c", "r", "d"};
static const char *const settings[] = {
    "SET cleanup.policy compact SET min.cleanable.dirty.ratio 0.01",
    "SET retention.bytes 4096",
    "",
};

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static struct hf_buf *values_of(struct sim *s, const struct request *r)
{
    return &s->retention.values[r->args[0]][r->args[1]];
}

static void note_record(struct sim *s, const struct request *r, int64_t offset, uint64_t value)
{
    uint8_t *known = hf_sim_element(values_of(s, r), (uint64_t)offset);

    if (hf_load_u64(known) != 0 && hf_load_u64(known) != value)
        hf_sim_complain(s, "offset %" PRId64 " of %s %" PRIu64 " has two records", offset, names[r->args[0]],
                        r->args[1]);
    hf_store_u64(known, value);
}

/* args: the topic, the partition and the value. */
static void on_produced(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer != ANSWER_GIVEN || hf_sim_is_error(reply, "NOTOPIC") || r->args[0] == DELETED)
        return;
    if (hf_sim_read_array(&in) != 2 || hf_sim_read_int(&in) != (int64_t)r->args[1] || in.failed)
        hf_sim_complain_of_reply(s, r, reply);
    else
        note_record(s, r, hf_sim_read_int(&in), r->args[2]);
}

static void produce(struct sim *s, struct client *c, unsigned topic, unsigned partition)
{
    uint64_t value = ++s->next_value;
    struct hf_sim_text t = {0};
    struct request *r;

    hf_sim_add(&t, "HF.PRODUCE %s PARTITION %u KEY %" PRIu64 " VALUE %0*" PRIu64, names[topic], partition,
               value % KEYS_OF_C, FILLER, value);
    r = hf_sim_send_to(s, c, hf_sim_partition_slot(names[topic], partition), t.s, HF_READ_LINEARIZABLE, 0, on_produced);
    r->args[0] = topic;
    r->args[1] = partition;
    r->args[2] = value;
}

static void on_deleted(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)r, (void)reply;
    if (answer != ANSWER_NONE)
        s->topic.created &= ~(1u << (TOPIC_C + DELETED));
}

void hf_sim_work_retention(struct sim *s, struct client *c)
{
    unsigned topic = below(s, 3), partition = below(s, RETENTION_PARTITIONS);
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "%s PARTITIONS %u %s", names[topic], RETENTION_PARTITIONS, settings[topic]);
    if (!hf_sim_has_topic(s, c, TOPIC_C + topic, t.s))
        return;
    if (topic == DELETED && below(s, 30) == 0) {
        hf_sim_send(s, c, "HF.TOPIC DELETE d", HF_READ_LINEARIZABLE, 0, on_deleted);
        return;
    }
    for (unsigned n = 1 + below(s, 3); n > 0; n--)
        produce(s, c, topic, partition);
}

/* ---- the end ------------------------------------------------------------------------------------------- */

struct reading {
    struct sim *s;
    const struct request *r;
    int64_t first, last[KEYS_OF_C]; /* offsets; -1 = none */
    unsigned n;
};

static void note_read(void *data, const struct hf_record *record)
{
    struct reading *g = data;
    uint64_t value = 0;

    for (size_t i = 0; i < record->value.len; i++)
        value = 10 * value + (uint64_t)(record->value.ptr[i] - '0');
    note_record(g->s, g->r, record->offset, value);
    g->first = g->n++ == 0 ? record->offset : g->first;
    g->last[value % KEYS_OF_C] = record->offset;
}

static void on_fetched(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct reading g = {.s = s, .r = r};
    struct hf_sim_fetched f = {0};
    bool is_missing;

    if (answer != ANSWER_GIVEN || !hf_sim_parse_fetched(reply, &f) || f.end < 0) {
        hf_sim_complain(s, "node %u does not answer a fetch of %s", r->client->at + 1, names[r->args[0]]);
        return;
    }
    s->retention.first = f.first;
    if (f.first > (int64_t)r->args[2])
        return;
    memset(g.last, -1, sizeof g.last);
    is_missing = hf_sim_visit_fetched(&f, f.first, note_read, &g) != f.end;
    for (int64_t offset = 0; offset < (int64_t)values_of(s, r)->len / 8; offset++) {
        uint64_t value = hf_load_u64(hf_sim_element(values_of(s, r), (uint64_t)offset));

        is_missing |= offset >= f.end || (r->args[0] == COMPACTED && value != 0 && g.last[value % KEYS_OF_C] < offset);
    }
    if (is_missing || (r->args[0] == RETAINED && (g.n != f.end - f.first || (f.first != 0 && g.n < KEPT_RECORDS))))
        hf_sim_complain(s, "node %u lacks records of %s %" PRIu64, r->client->at + 1, names[r->args[0]], r->args[1]);
    if (g.n > RECORDS_MAX)
        hf_sim_complain(s, "node %u has kept %u records of %s %" PRIu64, r->client->at + 1, g.n, names[r->args[0]],
                        r->args[1]);
}

/* The first fetch may only find the first offset. */
static void check_partition(struct sim *s, struct client *c, unsigned topic, unsigned partition)
{
    s->retention.first = 0;
    for (int64_t from = -1; from != s->retention.first && !s->is_broken;) {
        struct hf_sim_text t = {0};
        struct request *r;

        from = s->retention.first;
        hf_sim_add(&t, "_fetch 0 0 0 1000000 %s %u %" PRId64 " 1000000", names[topic], partition, from);
        r = hf_sim_send(s, c, t.s, HF_READ_EVENTUAL, 0, on_fetched);
        r->args[0] = topic;
        r->args[1] = partition;
        r->args[2] = (uint64_t)from;
        hf_sim_await(s, c);
    }
}

void hf_sim_check_retention(struct sim *s, struct node *n)
{
    if (!hf_sim_connect(&s->visitor, n))
        return;
    for (unsigned topic = COMPACTED; topic <= RETAINED; topic++)
        for (unsigned partition = 0; partition < RETENTION_PARTITIONS; partition++)
            if (s->topic.created >> (TOPIC_C + topic) & 1 &&
                hf_sim_serves(n->shard, hf_sim_partition_slot(names[topic], partition), UINT64_MAX))
                check_partition(s, &s->visitor, topic, partition);
    hf_sim_abandon(&s->visitor);
}
