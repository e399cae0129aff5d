/* log_outcome.c: what a replay reveals about the parts of a command. The leader writes the summary of a call before the
 * entry is applied, so only applying shows whether the call missed, was undone, or depended on a false condition. */
#include "replay/log.h"

#include "base/util.h"
#include "replay/replay.h"
#include "sql/ops.h"
#include "sql/sql.h"
#include "topic/ops.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define NO_REASON "a condition was false, or the request was a repetition"

struct part {
    uintptr_t address;
    size_t end; /* of its record in the feed */
};

static int compare_parts(const void *a, const void *b)
{
    uintptr_t x = ((const struct part *)a)->address, y = ((const struct part *)b)->address;

    return (x > y) - (x < y);
}

void log_outcome_load(struct log_outcome *o, const struct hf_replay_step *step, uint32_t position, uint16_t op)
{
    size_t from = step->feed_at[position], len = step->feed_at[position + 1] - from;
    struct hf_feed_record r;
    uint64_t index = 0;

    o->is_known = true;
    o->reply = hf_apply_result_at(step->result, position);
    o->has_missed = (op == HF_OP_SQL || op == HF_OP_SQL_AROUND) && hf_sql_fate_of(o->reply, &o->reply) == HF_SQL_MISSED;
    o->feed = hf_slice(len != 0 ? step->feed.ptr + from : NULL, len);
    o->parts.len = 0;
    for (struct hf_reader in = hf_reader(o->feed); hf_feed_next_except_keys(&in, &index, &r);)
        if (r.kind == HF_FEED_PART && r.part.address != 0)
            hf_buf_put(&o->parts, &(struct part){r.part.address, len - hf_reader_left(&in)}, sizeof(struct part));
    if (o->parts.len != 0)
        qsort(o->parts.data, o->parts.len / sizeof(struct part), sizeof(struct part), compare_parts);
}

static const struct part *find_part(const struct log_outcome *o, const void *address)
{
    static const struct part whole;
    struct part key = {.address = (uintptr_t)address};

    if (address == NULL)
        return &whole;
    return o->parts.len != 0 ? bsearch(&key, o->parts.data, o->parts.len / sizeof key, sizeof key, compare_parts)
                             : NULL;
}

bool log_was_applied(const void *outcome, const void *part)
{
    return find_part(outcome, part) != NULL;
}

/* The records of a script follow its own part, and precede the next one. */
void log_render_appended(const struct log_outcome *o, const void *script, struct hf_renderer *r, hf_render_cb cb,
                         void *data)
{
    const struct part *part = find_part(o, script);
    struct hf_reader in = hf_reader(o->feed);
    struct hf_feed_record record;
    uint64_t index = 0;

    if (part == NULL)
        return;
    (void)hf_read_bytes(&in, part->end);
    while (hf_feed_next_except_keys(&in, &index, &record) && (record.kind != HF_FEED_PART || record.part.address == 0))
        if (record.kind == HF_FEED_PART)
            hf_render(r, OP_PRODUCE, record.part.payload, cb, data);
}

/* ---- calls --------------------------------------------------------------------------------------- */

/* Takes the text up to the first `end` that is not in a literal, and skips that byte. */
static struct hf_slice take_until(struct hf_slice *text, uint8_t end)
{
    struct hf_slice taken = hf_slice(text->ptr, 0);

    for (bool is_quoted = false; taken.len < text->len && (is_quoted || text->ptr[taken.len] != end); taken.len++)
        is_quoted ^= text->ptr[taken.len] == '\'';
    if (text->len != 0)
        *text =
            hf_slice(text->ptr + taken.len + (taken.len < text->len), text->len - taken.len - (taken.len < text->len));
    return taken;
}

static struct log_call parse_call(struct hf_slice text)
{
    struct log_call call = {0};

    (void)take_until(&text, ' ');
    call.function = take_until(&text, '(');
    call.arguments = take_until(&text, ')');
    (void)take_until(&text, ' ');
    if (hf_has_prefix_str(text, "v")) {
        call.version = take_until(&text, ' ');
        call.version = hf_slice(call.version.ptr + 1, call.version.len - 1);
    }
    for (size_t i = 0; i < call.version.len; i++)
        call.version.len = isdigit(call.version.ptr[i]) ? call.version.len : i;
    (void)take_until(&text, ' '); /* the arrow */
    call.result = text;
    call.outcome = take_until(&text, ' ');
    call.message = text;
    return call;
}

static struct log_call with_outcome(struct log_call call, const char *outcome, struct hf_slice message)
{
    call.outcome = hf_slice_str(outcome);
    call.message = message;
    return call;
}

struct log_call log_call_of(const struct log_outcome *o, const struct hf_rendered *c, struct hf_slice summary)
{
    struct log_call call = parse_call(summary);
    struct hf_reader reply = hf_reader(o->reply);
    bool is_ok = hf_slice_eq(call.outcome, hf_slice_str("OK"));

    if (o->is_known && o->has_missed)
        return with_outcome(call, "MISSED", hf_slice_str(""));
    if (hf_slice_eq(call.result, hf_slice_str("ROLLED_BACK")))
        return call;
    if (!o->is_known)
        return with_outcome(call, "UNVERIFIED", call.result);
    if (log_was_applied(o, c->part))
        return call;
    /* A call that has failed may itself be the reason why its transaction was undone. The reply then has its error. */
    if (!is_ok && o->reply.len != 0 && memmem(o->reply.ptr, o->reply.len, call.outcome.ptr, call.outcome.len) != NULL)
        return call;
    return with_outcome(call, "NOT_APPLIED",
                        hf_read_u8(&reply) == HF_REPLY_ERROR ? hf_read_slice(&reply) : hf_slice_str(NO_REASON));
}
