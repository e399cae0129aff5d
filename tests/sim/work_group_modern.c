/* work_group_modern.c: a consumer of Kafka's consumer group protocol, together with the part of the Kafka front that
 * turns its heartbeat into _group-examine and _group-beat. */
#include "sim/work_group.h"

#include "group/beat.h"

#include <inttypes.h>
#include <stdio.h>

enum { WORD_FLAGS = 5, WORD_PATTERN = 12 };

static const struct {
    const char *text;
    unsigned topics;
} patterns[WORK_PATTERNS] = {{"''", 0}, {"g.*", 0xf}, {"(^g[01])|(^g3)", 0xb}, {"[a-z]2", 0x4}};

unsigned work_topics_of_pattern(unsigned pattern)
{
    return patterns[pattern].topics;
}

static uint32_t read_assignment(struct sim *s, struct hf_reader *in)
{
    uint32_t set = 0;

    for (uint32_t n_topics = hf_sim_read_array(in); n_topics > 0 && hf_sim_read_array(in) == 3; n_topics--) {
        struct hf_slice uuid = hf_sim_read_bulk(in);
        unsigned t = work_topic_of(in, hf_sim_read_bulk(in));

        in->failed |= uuid.len != 16;
        if (in->failed)
            break;
        s->group->topic_ids[t] = hf_load_u64(uuid.ptr + 8);
        for (uint32_t n = hf_sim_read_array(in); n > 0 && !in->failed; n--)
            set |= 1u << (t * WORK_PARTITIONS + (uint64_t)hf_sim_read_int(in) % WORK_PARTITIONS);
    }
    return set;
}

static void on_heartbeat(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply);

/* Repeats the words of _group-examine as _group-beat, with the subscription of its reply if that has changed. */
static void add_beat(struct sim_consumer *k, const struct request *r, struct hf_reader *in, bool has_subscription)
{
    int64_t flags = 0;

    work_add(k, "_group-beat");
    hf_parse_int64(r->words[WORD_FLAGS], &flags);
    for (uint32_t i = 1; i < (has_subscription ? WORD_PATTERN : r->req.args.n); i++) {
        if (i == WORD_FLAGS && has_subscription)
            work_add(k, "%" PRId64, flags | HF_BEAT_HAS_TOPICS | HF_BEAT_HAS_PATTERN);
        else
            hf_buf_put_slice(&k->next, r->words[i]);
    }
    if (has_subscription) {
        hf_buf_put_slice(&k->next, hf_sim_read_bulk(in));
        work_add(k, "%" PRId64, hf_sim_read_int(in));
        for (uint32_t n = hf_sim_read_array(in); n > 0 && hf_sim_read_array(in) == 2; n--) {
            hf_buf_put_slice(&k->next, hf_sim_read_bulk(in));
            work_add(k, "%" PRId64, hf_sim_read_int(in));
        }
    }
    k->on_next = on_heartbeat;
    k->client->next_ms = 0;
}

static void handle_error(struct sim *s, struct sim_consumer *k, const struct request *r, int64_t error)
{
    if (error != HF_KAFKA_UNKNOWN_MEMBER_ID && error != HF_KAFKA_FENCED_MEMBER_EPOCH &&
        error != HF_KAFKA_FENCED_INSTANCE_ID && error != HF_KAFKA_UNRELEASED_INSTANCE_ID)
        work_complain(s, r, error);
    work_keep(s, k, 0);
    k->is_member = k->is_known = false;
    k->id.epoch = 0;
    if (error == HF_KAFKA_FENCED_INSTANCE_ID || work_below(s, 2))
        work_set_member(k, hf_slice_str(""));
}

static void on_heartbeat(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = work_receive(s, r, answer, reply);
    struct hf_reader in = hf_reader(reply);
    int64_t error = (hf_sim_read_array(&in), hf_sim_read_int(&in));

    if (k == NULL)
        return;
    if (error != HF_KAFKA_NONE) {
        handle_error(s, k, r, error);
        return;
    }
    hf_sim_read_bulk(&in);
    struct hf_slice member = hf_sim_read_bulk(&in);
    int64_t epoch = hf_sim_read_int(&in);
    uint32_t assigned = (hf_sim_read_int(&in), read_assignment(s, &in));
    int64_t needs = r->req.command->flags & HF_CMD_WRITE ? 0 : hf_sim_read_int(&in);

    if (needs != 0) {
        add_beat(k, r, &in, needs & HF_BEAT_NEEDS_TOPICS);
    } else {
        if (epoch < k->id.epoch || epoch < 1)
            hf_sim_complain(s, "the epoch of client %u goes from %" PRId64 " to %" PRId64, k->client->number,
                            k->id.epoch, epoch);
        work_set_member(k, member);
        k->id.epoch = epoch;
        k->is_member = k->is_known = true;
        if (assigned == k->owned)
            k->confirmed_ms = r->started_ms;
        work_assign_to(s, k, assigned, r->req.index);
    }
    if (in.failed)
        work_complain(s, r, error);
}

void work_modern_turn(struct sim *s, struct sim_consumer *k)
{
    bool is_full = !k->is_known;
    struct hf_buf owned = {0};

    if (work_below(s, 3) != 0)
        work_keep(s, k, k->assigned);
    bool has_owned = is_full || k->reported != k->owned;

    /* Newer clients choose their ids. */
    if (k->id.member[0] == '\0' && work_below(s, 8) != 0) {
        snprintf(k->id.member, sizeof k->id.member, "m%u", ++s->group->n_ids);
        k->id.may_be_overtaken = false;
    }
    for (unsigned bit = 0; has_owned && bit < WORK_BITS; bit++) {
        if (k->owned >> bit & 1)
            hf_buf_put_u64(&owned, s->group->topic_ids[bit / WORK_PARTITIONS] << 16 | bit % WORK_PARTITIONS);
    }
    k->reported = k->owned;
    work_begin(k, "_group-examine", &k->id, on_heartbeat);
    work_add(k, "%" PRId64 " %d %d c h '' %s", k->id.epoch,
             (is_full ? HF_BEAT_HAS_TOPICS | HF_BEAT_HAS_PATTERN : 0) | (has_owned ? HF_BEAT_HAS_OWNED : 0),
             is_full ? WORK_REBALANCE_MS : -1, is_full ? k->assignor : "''");
    hf_buf_put_slice(&k->next, hf_buf_slice(&owned));
    work_add(k, "%s 0", patterns[is_full ? k->pattern : 0].text);
    for (unsigned t = 0; is_full && t < WORK_TOPICS; t++) {
        if (k->topics >> t & 1)
            work_add(k, "g%u %d", t, HF_BEAT_NAMED);
    }
    hf_buf_free(&owned);
}

void work_modern_leave(struct sim *s, struct sim_consumer *k, hf_sim_done_cb *done)
{
    work_begin(k, "_group-beat", &k->id, done);
    work_add(k, "%d 0 -1 c h '' '' '' '' 0",
             k->id.instance[0] != '\0' && work_below(s, 4) != 0 ? HF_BEAT_PAUSE : HF_BEAT_LEAVE);
}
