/* apply.c: the synchronous state machine: applies one committed log entry to the store and produces its replies. Every
 * node runs this code on the same entries in the same order, so it may depend only on the store and the entry.
 *
 * An entry is decoded completely before any of it is applied. After a later failure (a payload that its handler cannot
 * read, or a store error) the store refuses to commit, and the node stops and replays the journal.
 *
 * Begin with hf_apply_commands, at the end of this file. */
#include "apply/apply.h"

#include "apply/internal.h"
#include "apply/wrong.h"
#include "base/assert.h"
#include "base/invariant.h"
#include "base/mem.h"
#include "command/budget.h"
#include "command/floors.h"
#include "command/nest.h"
#include "common/common.h"
#include "placement/fork.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdio.h>

void hf_apply_result_free(struct hf_apply_result *r)
{
    hf_reply_free(&r->replies);
    for (size_t at = 0; at < r->claims.len; at += sizeof(struct hf_claim))
        hf_claim_release((void *)(r->claims.data + at));
    hf_buf_free(&r->claims);
    hf_free(r->end);
    r->end = NULL;
    r->n = r->cap = 0;
}

struct hf_slice hf_apply_result_at(const struct hf_apply_result *r, uint32_t position)
{
    uint32_t start;

    HF_ASSERT(position < r->n);
    start = position ? r->end[position - 1] : 0;
    return hf_slice(r->replies.buf.data + start, r->end[position] - start);
}

static void result_reset(struct hf_apply_result *r, uint32_t n)
{
    r->replies.buf.len = 0;
    r->n = 0;
    if (r->cap < n) {
        r->end = hf_realloc(r->end, n * sizeof r->end[0]);
        r->cap = n;
    }
}

/* All commands must be known, and of a feature level that this release has (R26): a node that is older than the entry
 * stops before it applies half of it. */
static int check_ops(struct hf_entry_reader reader, const struct hf_log_entry *e, char *why, size_t why_size)
{
    struct hf_slice payload;
    uint16_t op;

    while (hf_entry_next(&reader, &op, &payload)) {
        const struct hf_command *command = hf_command_by_op(op);
        uint32_t level = hf_command_raised_level(op, payload);

        if (level > HF_LEVEL_MAX) {
            snprintf(why, why_size,
                     "entry %" PRIu64 " raises the cluster to feature level %" PRIu32
                     ", and this release supports levels up to %u: start a newer release on this data directory; the "
                     "entry was not applied, so nothing is lost",
                     e->index, level, HF_LEVEL_MAX);
            return HF_E_VERSION;
        }
        if (command && command->apply)
            continue;
        snprintf(why, why_size,
                 "entry %" PRIu64 " has command number %u, which this release does not know: start a newer release",
                 e->index, op);
        return HF_E_VERSION;
    }
    return 0;
}

/* Frees the spare room that a reply without a claim has left, so that no later command is charged for it. */
static void trim(struct hf_reply *out)
{
    size_t cap = out->buf.len + out->buf.len / 64;

    if (out->buf.cap <= HF_BUF_LARGE_BYTES || out->buf.cap <= out->claimed_bytes || out->buf.cap <= cap)
        return;
    out->buf.cap = cap;
    out->buf.data = hf_realloc(out->buf.data, cap);
}

/* Ends the claim of the last reply so far, and starts that of the next. A short error stays, because it may say that
 * nothing was executed. Positions have 32 bits, and the later commands need room for their replies. */
static void end_reply(struct hf_apply_result *result, struct hf_claim *claim)
{
    struct hf_reply *out = &result->replies;
    bool is_short = out->buf.len - claim->start <= HF_CLAIM_FREE_BYTES;

    trim(out);
    if (is_short ? claim->wanted_bytes != 0 && out->buf.data[claim->start] != HF_REPLY_ERROR
                 : hf_reply_is_refused(out) || out->buf.len > UINT32_MAX / 2) {
        out->buf.len = claim->start;
        out->claim = NULL;
        hf_claim_put_error(claim, true, out);
        out->claim = claim;
        trim(out);
    }
    if ((claim->held_bytes | claim->wanted_bytes) != 0) {
        hf_buf_put(&result->claims, claim, sizeof *claim);
        *claim = (struct hf_claim){.pool = result->pool, .cannot_wait = true, .is_spare = result->is_spare};
    }
    HF_ASSERT(out->buf.len <= UINT32_MAX);
    result->end[result->n++] = (uint32_t)(claim->start = out->buf.len);
}

static void reach_position(struct hf_apply_notes *notes, uint32_t position)
{
    if (notes->feed && notes->feed_at)
        notes->feed_at[position] = notes->feed->records.len;
    if (notes->times_ns)
        notes->times_ns[position] = notes->env->boot_ns(notes->env) - notes->reads_ns;
    if (notes->reads == NULL || notes->reads->next == NULL || notes->reads->next->position != position)
        return;
    inline_run(notes->reads, position);
    if (notes->times_ns)
        notes->reads_ns = notes->env->boot_ns(notes->env) - notes->times_ns[position];
}

/* Runs the apply function of each command (apply_set for SET), which changes the store and writes the reply. A command
 * that fails, as with WRONGTYPE, does so on every node, and does not affect the others. Its time and its random numbers
 * come from the entry. Its position in the log is the version of the keys that it writes, so no two commands share a
 * version (R1). */
static int apply_commands(struct hf_store *s, struct hf_entry_reader *reader, const struct hf_log_entry *e,
                          uint32_t n_commands, bool is_sharded, struct hf_apply_notes *notes, char *why,
                          size_t why_size)
{
    struct hf_apply_result *result = notes->result;
    struct hf_feed *feed = notes->feed;
    struct hf_reply nobody = {.discard = true};
    struct hf_reply *all = result ? &result->replies : &nobody, *out = all;
    struct hf_apply_ctx cx = {.store = s, .now_ms = hf_store_log_time_ms(s), .feed = feed, .records = notes->changes};
    const uint64_t *accounts = result && (result->pool || result->is_spare) ? result->accounts : NULL;
    struct hf_slice payload;
    uint16_t op;
    uint32_t position = 0, first = reader->header.count <= HF_FLOORS_COMMANDS_MAX ? hf_floors_first_position(s) : 0;
    struct hf_claim claim = {.pool = result ? result->pool : NULL, .cannot_wait = true};

    out->claim = &claim;
    cx.budget = hf_budget_of(s);
    claim.is_spare = result && result->is_spare;
    cx.budget.is_unheard = result && result->is_spare; /* the leader alone logs their messages (R986) */
    for (; position < n_commands && hf_entry_next(reader, &op, &payload); position++) {
        const struct hf_command *command = hf_command_by_op(op);
        struct hf_reader in = hf_reader(hf_wrong_payload(payload));

        current_set_command(notes->current, e, position + 1);
        hf_wrong_reach(payload);
        reach_position(notes, position);
        if (accounts) {
            claim.account = accounts[position];
            out = claim.account == HF_APPLY_UNWANTED && result->is_spare ? &nobody : all;
        }
        cx.revision = e->index << 16 | (first + position);
        hf_prng_seed(&cx.prng, reader->header.seed + position * UINT64_C(0x9e3779b97f4a7c15));
        if (is_sharded && hf_common_refuses_command(&cx, command, payload, out))
            (void)hf_read_bytes(&in, hf_reader_left(&in));
        else
            hf_apply_request(&cx, command, &in, out);
        if (cx.given_revision == cx.revision)
            hf_floors_count_token(s);
        hf_feed_changes(feed, s, op, payload);
        if (!hf_reader_done(&in)) {
            snprintf(why, why_size, "entry %" PRIu64 ": command %u (%s) has a malformed payload", e->index, position,
                     command->name);
            hf_budget_end(&cx.budget);
            hf_claim_release(&claim);
            all->claim = NULL;
            return HF_E_CORRUPT;
        }
        if (result)
            end_reply(result, &claim);
    }
    hf_budget_end(&cx.budget);
    all->claim = NULL;
    reach_position(notes, position);
    current_set_command(notes->current, e, 0);
    hf_topic_end_entry(&cx);
    if (cx.are_settings_changed) {
        hf_fork_end_entry(s, e->index);
        notes->are_settings_changed = true;
    }
    return 0;
}

/* Every entry deletes a bounded number, so that a million keys that expire together do not stall the node. */
static void expire_first(struct hf_store *s, bool is_paced, struct hf_feed *feed)
{
    if (is_paced)
        hf_store_expire_each(s, HF_APPLY_EXPIRE_BASE);
    else
        hf_store_expire(s, HF_APPLY_EXPIRE_MAX);
    hf_feed_changes(feed, s, 0, hf_slice(NULL, 0));
}

/* An entry deletes more than its commands have added, as long as anything has expired. So a backlog shrinks at any
 * write rate, and the time that this takes is in proportion to the entry's own work. */
static void keep_pace(struct hf_store *s, struct hf_feed *feed)
{
    hf_store_expire_each(s, HF_APPLY_EXPIRE_PER_EXPIRY * hf_store_expiries_set(s));
    hf_feed_changes(feed, s, 0, hf_slice(NULL, 0));
}

int hf_apply_entry(struct hf_store *s, const struct hf_log_entry *e, struct hf_apply_result *result, char *why,
                   size_t why_size)
{
    return hf_apply_commands(s, e, HF_ENTRY_COMMANDS_MAX, &(struct hf_apply_notes){.result = result}, why, why_size);
}

/* Applies one entry, up to n_commands of its commands. An entry that the state already has is skipped, so that a replay
 * cannot apply it twice. The whole entry is checked before the first change.
 *
 * The order of the following steps is part of the replicated behaviour, and must be the same in every release: advance
 * log time, delete some expired keys, run the commands, delete further expired keys, and record the index and the
 * digest. */
int hf_apply_commands(struct hf_store *s, const struct hf_log_entry *e, uint32_t n_commands,
                      struct hf_apply_notes *notes, char *why, size_t why_size)
{
    struct hf_apply_result *result = notes->result;
    struct hf_feed *feed = notes->feed;
    const struct hf_store_meta *meta = hf_store_meta(s);
    struct hf_slice bytes = hf_slice(e->data, e->len);
    struct hf_entry_reader reader = {.header.stamp_ms = INT64_MIN}; /* only commands move log time */
    const char *text;
    int err = hf_store_error(s, &text);

    if (result)
        result_reset(result, 0);
    if (err == 0 && e->index <= meta->applied_index)
        return 0;
    if (err == 0 && e->index != meta->applied_index + 1) {
        snprintf(why, why_size, "entry %" PRIu64 " does not follow the applied index %" PRIu64, e->index,
                 meta->applied_index);
        return HF_E_CORRUPT;
    }
    if (err == 0 && e->type == HF_ENTRY_COMMAND) {
        err = hf_entry_decode(&reader, bytes);
        if (err != 0) {
            snprintf(why, why_size, "entry %" PRIu64 " (%u bytes): %s", e->index, e->len,
                     err == HF_E_VERSION ? "written by a newer release: start that release" : "damaged or malformed");
            return err;
        }
        err = check_ops(reader, e, why, why_size);
        if (err != 0)
            return err;
        if (result)
            result_reset(result, reader.header.count);
    }
    if (err == 0) {
        bool is_paced = hf_store_level(s) >= HF_LEVEL_EXPIRY_PACE;
        struct hf_common_capture common;

        hf_common_begin_entry(&common, s);
        hf_store_begin(s, e->index, e->term, reader.header.stamp_ms);
        if (reader.header.has_offset) {
            hf_store_set_wall_offset(s, reader.header.offset_ms);
            notes->are_settings_changed = true;
        }
        if (feed)
            feed->index = e->index;
        expire_first(s, is_paced, feed);
        if (e->type == HF_ENTRY_COMMAND)
            err = apply_commands(s, &reader, e, n_commands, common.is_sharded, notes, why, why_size);
        else if (e->type == HF_ENTRY_CONFIGURATION)
            hf_store_set_configuration(s, e->index, bytes);
        hf_common_end_entry(&common, s, notes->are_settings_changed, feed);
        if (err != 0) {
            hf_store_fail(s, err, why);
            return err;
        }
        if (is_paced)
            keep_pace(s, feed);
        hf_store_end(s, bytes);
        err = hf_store_error(s, &text);
        HF_INVARIANT(err != 0 ||
                     (hf_store_meta(s)->applied_index == e->index && hf_store_meta(s)->applied_term == e->term));
    }
    if (err != 0)
        snprintf(why, why_size, "%s", text);
    return err;
}
