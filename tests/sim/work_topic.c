/* work_topic.c: the topic workload: plain and idempotent appends, fetches and trims, on a topic with small blocks and
 * segments. Every record has a value of its own.
 *
 * Checked here, from the replies and without the model: an offset has one value and a value one offset, a refused
 * append is never seen, a fetch has no gaps, and a linearizable one has every acknowledged record. In the end each node
 * has all records, and exactly the files that its state names. */
#include "apply/internal.h"
#include "base/mem.h"
#include "batch/batch.h"
#include "command/hidden.h"
#include "sim/kafka.h"
#include "sim/sim.h"
#include "topic/errors.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define VALUE_BYTES_MAX 400u
#define KEPT_RECORDS    60u /* of a partition, at least */
#define REFUSED         UINT64_MAX

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

/* ---- what clients know --------------------------------------------------------------------------------- */

uint8_t *hf_sim_element(struct hf_buf *array, uint64_t i)
{
    while (array->len <= 8 * i)
        hf_buf_put_u64(array, 0);
    return array->data + 8 * i;
}

static struct hf_slice make_value(char out[VALUE_BYTES_MAX], uint64_t value)
{
    size_t len = 24 + value * 2654435761u % (VALUE_BYTES_MAX - 24);

    memset(out, 'a' + (int)(value % 26), len);
    out[snprintf(out, 24, "%" PRIu64, value)] = '-';
    return hf_slice(out, len);
}

static void note_record(struct sim *s, unsigned partition, uint64_t offset, uint64_t value)
{
    struct sim_partition *p = &s->topic.partitions[partition];
    uint64_t place = 1 + offset * TOPIC_PARTITIONS + partition;
    uint64_t other = hf_load_u64(hf_sim_element(&p->values, offset)),
             before = hf_load_u64(hf_sim_element(&s->topic.places, value));

    if (other != 0 && other != value)
        hf_sim_complain(s, "offset %" PRIu64 " of partition %u has the records %" PRIu64 " and %" PRIu64, offset,
                        partition, other, value);
    if (before == REFUSED)
        hf_sim_complain(s, "record %" PRIu64 " was refused, and is in partition %u", value, partition);
    if (before != 0 && before != place)
        hf_sim_complain(s, "record %" PRIu64 " is in the topic twice", value);
    hf_store_u64(hf_sim_element(&p->values, offset), value);
    hf_store_u64(hf_sim_element(&s->topic.places, value), place);
}

static uint64_t known_end(const struct sim *s, unsigned partition)
{
    return s->topic.partitions[partition].values.len / 8;
}

static uint32_t read_array(struct hf_reader *in)
{
    in->failed |= hf_read_u8(in) != HF_REPLY_ARRAY;
    return hf_read_u32(in);
}

static uint64_t read_int(struct hf_reader *in)
{
    in->failed |= hf_read_u8(in) != HF_REPLY_INT;
    return hf_read_u64(in);
}

/* ---- setting up ---------------------------------------------------------------------------------------- */

static void on_set(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)r, (void)reply;
    s->topic.has_small_blocks |= answer == ANSWER_GIVEN;
}

/* The leader may not have announced the tier yet. */
static void on_created(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (answer != ANSWER_GIVEN)
        return;
    if (hf_reply_first_tag(reply) != HF_REPLY_ERROR || hf_sim_is_error(reply, "TOPICEXISTS"))
        s->topic.created |= 1u << r->args[0];
    else if (!s->tier.disk || !memmem(reply.ptr, reply.len, "tier", 4))
        hf_sim_complain_of_reply(s, r, reply);
}

bool hf_sim_has_topic(struct sim *s, struct client *c, unsigned topic, const char *words)
{
    const struct node *n = &s->nodes[c->at];
    struct hf_sim_text t = {0};

    if (s->topic.created >> topic & 1)
        return true;
    if (!s->topic.has_small_blocks) {
        c->is_disappointed = n->shard->id != 0; /* the internal command is not routed */
        if (!c->is_disappointed)
            hf_sim_send(s, c, HF_COMMAND_SETTING " config.topic-block-bytes 1024", HF_READ_LINEARIZABLE, 0, on_set);
    } else if (topic == TOPIC_T || hf_state_level(hf_replica_state(n->node)) >= HF_LEVEL_FLOOR) {
        hf_sim_add(&t, "HF.TOPIC CREATE %s SET segment.bytes 4096", words);
        if (s->tier.disk && topic != TOPIC_C)
            hf_sim_add(&t, " SET remote.storage.enable true SET local.retention.bytes %u", 4096 * below(s, 2));
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_created)->args[0] = topic;
    }
    return false;
}

bool hf_sim_may_lack_blocks(struct sim *s, const struct request *r)
{
    return s->tier.has_failed || (hf_sim_mishaps(s, r) & (MISHAP_DAMAGE | MISHAP_EIO)) != 0;
}

/* The creation of a topic does not wait for a shard that is unreachable. */
static bool is_unknown(const struct sim *s, struct hf_slice reply)
{
    return s->was_sharded && hf_sim_is_error(reply, "NOTOPIC");
}

static struct request *send_to(struct sim *s, struct client *c, unsigned partition, const struct hf_sim_text *t,
                               hf_sim_done_cb *done)
{
    return hf_sim_send_to(s, c, hf_sim_partition_slot("t", partition), t->s, HF_READ_LINEARIZABLE, 0, done);
}

/* ---- appending ----------------------------------------------------------------------------------------- */

static void on_produced(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    uint8_t *place = hf_sim_element(&s->topic.places, r->args[1]);

    if (is_unknown(s, reply))
        answer = ANSWER_NONE;
    if (answer == ANSWER_NONE && hf_load_u64(place) != 0)
        hf_sim_complain(s, "record %" PRIu64 " is in the topic, and was refused", r->args[1]);
    if (answer == ANSWER_NONE)
        hf_store_u64(place, REFUSED);
    if (answer != ANSWER_GIVEN)
        return;
    if (read_array(&in) != 2 || read_int(&in) != r->args[0] || in.failed)
        hf_sim_complain_of_reply(s, r, reply);
    else
        note_record(s, (unsigned)r->args[0], read_int(&in), r->args[1]);
}

static void produce(struct sim *s, struct client *c, unsigned partition)
{
    char bytes[VALUE_BYTES_MAX];
    struct hf_slice value = make_value(bytes, ++s->topic.last_value);
    struct hf_sim_text t = {0};
    struct request *r;

    hf_sim_add(&t, "HF.PRODUCE t PARTITION %u VALUE %.*s", partition, (int)value.len, bytes);
    r = send_to(s, c, partition, &t, on_produced);
    r->args[0] = partition;
    r->args[1] = s->topic.last_value;
}

static void on_producer(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer != ANSWER_GIVEN)
        return;
    r->client->producer.id = (int64_t)read_int(&in);
    if (in.failed)
        hf_sim_complain_of_reply(s, r, reply);
}

static void on_batch(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_producer *p = &r->client->producer;
    struct hf_reader in = hf_reader(reply);
    uint64_t error, offset;

    if (answer != ANSWER_GIVEN)
        return;
    in.failed |= read_array(&in) != 1 || read_array(&in) != 4;
    error = read_int(&in);
    if (s->was_sharded && (error == HF_KAFKA_NOT_LEADER_OR_FOLLOWER || error == HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION)) {
        r->client->is_disappointed = true;
        return;
    }
    if (error != HF_KAFKA_NONE || in.failed) {
        hf_sim_complain_of_reply(s, r, reply);
        return;
    }
    offset = read_int(&in);
    for (unsigned i = 0; i < p->n; i++)
        note_record(s, r->client->number % TOPIC_PARTITIONS, offset + i, p->first_value + i);
    p->sequence += (int32_t)p->n;
    p->n = 0;
}

/* A batch is repeated until it is acknowledged. */
static void produce_once(struct sim *s, struct client *c)
{
    struct client_producer *p = &c->producer;
    char bytes[VALUE_BYTES_MAX], partition = (char)('0' + c->number % TOPIC_PARTITIONS);
    struct hf_slice words[] = {
        hf_slice_str("_produce"), hf_slice_str("t"), hf_slice(&partition, 1), hf_slice_str("0"), {0}};
    struct hf_batch_writer writer;
    struct hf_buf batch = {0};

    if (p->id == 0) {
        hf_sim_send(s, c, "_producer-init", HF_READ_LINEARIZABLE, 0, on_producer);
        return;
    }
    if (p->n == 0) {
        p->n = 1 + below(s, 4);
        p->first_value = s->topic.last_value + 1;
        s->topic.last_value += p->n;
    }
    hf_batch_begin(&writer, &batch);
    for (unsigned i = 0; i < p->n; i++)
        hf_batch_add(&writer, 1000, hf_slice(NULL, 0), make_value(bytes, p->first_value + i), NULL, 0);
    writer.header.producer_id = p->id;
    writer.header.producer_epoch = 0;
    writer.header.base_sequence = p->sequence;
    words[4] = hf_batch_finish(&writer);
    hf_sim_send_words(s, c, &(struct hf_args){words, 5}, HF_READ_LINEARIZABLE, 0, on_batch);
    hf_buf_free(&batch);
}

/* ---- fetching and trimming ----------------------------------------------------------------------------- */

/* Returns the offset after the records, which must begin at `from` unless that is UINT64_MAX. */
static uint64_t note_fetched(struct sim *s, const struct request *r, struct hf_slice reply, uint64_t from)
{
    struct hf_reader in = hf_reader(reply);
    char expected[VALUE_BYTES_MAX], digits[24];
    uint64_t next;

    in.failed |= read_array(&in) != 1 || read_array(&in) != 3 || read_int(&in) != r->args[0];
    next = read_int(&in);
    for (uint32_t n = read_array(&in); n > 0 && !in.failed; n--, from++) {
        uint64_t offset = (read_array(&in), read_int(&in)), value;
        struct hf_slice bytes;

        read_int(&in);
        in.failed |= hf_read_u8(&in) != HF_REPLY_NULL;
        in.failed |= hf_read_u8(&in) != HF_REPLY_BULK;
        bytes = hf_read_slice(&in);
        in.failed |= read_array(&in) != 0;
        if (in.failed)
            break;
        snprintf(digits, sizeof digits, "%.*s", (int)bytes.len, (const char *)bytes.ptr);
        value = strtoull(digits, NULL, 10);
        from = from == UINT64_MAX ? offset : from;
        if (offset != from || value > s->topic.last_value || !hf_slice_eq(bytes, make_value(expected, value)))
            hf_sim_complain(s, "a fetch has a wrong record in place of offset %" PRIu64, from);
        else
            note_record(s, (unsigned)r->args[0], offset, value);
    }
    if (in.failed || (from != UINT64_MAX && next != from))
        hf_sim_complain_of_reply(s, r, reply);
    return next;
}

/* args: the partition, the offset, and the offset before which no record may be missing. */
static void on_fetched(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    bool is_linearizable = r->req.level == HF_READ_LINEARIZABLE;
    bool is_trimmed = r->args[1] < s->topic.partitions[r->args[0]].trimmed;
    bool may_be_damaged = hf_sim_may_lack_blocks(s, r);
    uint64_t next;

    if (answer != ANSWER_GIVEN || (hf_sim_is_error(reply, "OUTOFRANGE") && (is_trimmed || !is_linearizable)) ||
        (hf_sim_is_error(reply, "NOTOPIC") && !is_linearizable) || is_unknown(s, reply) ||
        (hf_sim_is_error(reply, "TRYAGAIN") && may_be_damaged))
        return;
    next = note_fetched(s, r, reply, r->args[1]);
    /* A fetch returns the records before a damaged block. The next one gets the error. */
    if (next < r->args[2] && is_linearizable && !(may_be_damaged && next > r->args[1]))
        hf_sim_complain(s, "a fetch of partition %" PRIu64 " lacks acknowledged records before offset %" PRIu64,
                        r->args[0], r->args[2]);
}

static void fetch(struct sim *s, struct client *c, unsigned partition)
{
    uint64_t end = known_end(s, partition), back = below(s, 3) == 0 ? below(s, 3) : below(s, 2 * KEPT_RECORDS);
    uint64_t offset = end > back ? end - back : 0, count = 1 + below(s, 20), bound_ms;
    enum hf_read_level level = hf_sim_choose_level(s, &bound_ms);
    struct hf_sim_text t = {0};
    struct request *r;

    hf_sim_add(&t, "HF.FETCH t %u %" PRIu64 " COUNT %" PRIu64, partition, offset, count);
    if (below(s, 4) == 0)
        hf_sim_add(&t, " BLOCK %u", 1 + below(s, 200));
    r = hf_sim_send_to(s, c, hf_sim_partition_slot("t", partition), t.s, level, bound_ms, on_fetched);
    r->args[0] = partition;
    r->args[1] = offset;
    r->args[2] = offset + count < end ? offset + count : end;
}

static void on_trimmed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer == ANSWER_GIVEN && !is_unknown(s, reply) && (read_int(&in) < r->args[0] || in.failed))
        hf_sim_complain_of_reply(s, r, reply);
}

static void trim(struct sim *s, struct client *c, unsigned partition)
{
    struct sim_partition *p = &s->topic.partitions[partition];
    uint64_t end = known_end(s, partition), kept = KEPT_RECORDS + below(s, KEPT_RECORDS);
    uint64_t offset = end > kept ? end - kept : 0;
    struct hf_sim_text t = {0};

    p->trimmed = offset > p->trimmed ? offset : p->trimmed;
    hf_sim_add(&t, "HF.TOPIC TRIM t %u %" PRIu64, partition, offset);
    send_to(s, c, partition, &t, on_trimmed)->args[0] = offset;
}

void hf_sim_work_topic(struct sim *s, struct client *c)
{
    unsigned dice = below(s, 20), partition = below(s, TOPIC_PARTITIONS);

    if (!hf_sim_has_topic(s, c, TOPIC_T, "t PARTITIONS 2"))
        return;
    if (dice < 6) {
        for (unsigned n = 1 + below(s, 3); n > 0; n--)
            produce(s, c, partition);
    } else if (dice < 10) {
        produce_once(s, c);
    } else if (dice < 19) {
        fetch(s, c, partition);
    } else {
        trim(s, c, partition);
    }
}

/* ---- the end ------------------------------------------------------------------------------------------- */

static void on_fetched_all(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    const struct sim_partition *p = &s->topic.partitions[r->args[0]];
    struct hf_reader in = hf_reader(reply);
    uint64_t end = known_end(s, (unsigned)r->args[0]), next;

    if (answer != ANSWER_GIVEN) {
        hf_sim_complain(s, "node %u does not answer a fetch of its own records", r->client->at + 1);
        return;
    }
    next = note_fetched(s, r, reply, UINT64_MAX);
    (void)(read_array(&in), read_array(&in), read_int(&in), read_int(&in));
    if (next < end || next - read_array(&in) > p->trimmed)
        hf_sim_complain(s, "node %u lacks records of partition %" PRIu64, r->client->at + 1, r->args[0]);
}

struct file_check {
    struct sim *s;
    const struct node *n;
    struct hf_store *store;
};

static void check_file(void *data, const char *name)
{
    const struct file_check *f = data;
    struct hf_segment segment;

    if (hf_segment_parse_name(name, &segment.id) && !hf_segment_get(f->store, segment.id, &segment))
        hf_sim_complain(f->s, "node %u has kept the file of a dropped segment: %s", f->n->number + 1, name);
}

void hf_sim_check_segments(struct sim *s, struct node *n)
{
    struct hf_state *state = hf_replica_state(n->node);
    struct file_check f = {.s = s, .n = n, .store = state->store};
    const char *dir = hf_records_dir(hf_state_records(state));
    struct hf_fs *fs = hf_sim_node_env(n->fake)->fs;
    struct hf_segment segment = {0};
    struct hf_buf bytes = {0};

    while (hf_segment_next(f.store, segment.id + 1, &segment)) {
        struct hf_block b = {0};

        while (segment.place != HF_SEGMENT_REMOTE &&
               hf_segment_blocks(f.store, segment.id, b.position + b.length, &b, 1) == 1) {
            bytes.len = 0;
            if (hf_block_load(fs, dir, &b, &bytes) != 0)
                hf_sim_complain(s, "node %u lacks the block at %" PRIu64 " of segment %" PRIu64, n->number + 1,
                                b.position, b.segment);
        }
    }
    hf_buf_free(&bytes);
    (void)!fs->list(fs, dir, check_file, &f);
    hf_store_rest(f.store);
}

void hf_sim_check_topic(struct sim *s, struct node *n)
{
    struct client *c = &s->visitor;

    if (!(s->topic.created >> TOPIC_T & 1) || !hf_sim_connect(c, n))
        return;
    for (unsigned partition = 0; partition < TOPIC_PARTITIONS; partition++) {
        struct hf_sim_text t = {0};

        hf_sim_add(&t, "HF.FETCH t %u FIRST COUNT 10000", partition);
        hf_sim_send(s, c, t.s, HF_READ_EVENTUAL, 0, on_fetched_all)->args[0] = partition;
        hf_sim_await(s, c);
    }
    hf_sim_abandon(c);
}

void hf_sim_topic_free(struct sim *s)
{
    for (unsigned i = 0; i < TOPIC_PARTITIONS; i++)
        hf_buf_free(&s->topic.partitions[i].values);
    hf_buf_free(&s->topic.places);
    for (unsigned i = 0; i < 2 * RETENTION_PARTITIONS; i++)
        hf_buf_free(&s->retention.values[i % 2][i / 2]);
    for (unsigned i = 0; i < TENANTS; i++)
        hf_buf_free(&s->tenants[i].fates);
}
