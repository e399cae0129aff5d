/* args.c: arguments and payloads that several stream commands share. */
#include "stream/stream.h"

#include "command/args.h"
#include "types/collection.h"

/* ---- XREAD, XREADGROUP --------------------------------------------------------------------------- */

static const char only_group[] = "ERR The %s option is only supported by XREADGROUP. You called XREAD instead.";

/* An option with a number behind it. False: it is none, with the error in out. */
static bool read_number(const struct hf_args *args, uint32_t i, const char *error, int64_t *v, struct hf_reply *out)
{
    if (hf_arg_int64(args, i, v))
        return true;
    hf_reply_error(out, error);
    return false;
}

static bool read_block(const struct hf_args *args, uint32_t i, struct stream_options *o, struct hf_reply *out)
{
    if (!read_number(args, i, "ERR timeout is not an integer or out of range", &o->block_ms, out))
        return false;
    if (o->block_ms >= 0)
        return true;
    hf_reply_error(out, "ERR timeout is negative");
    return false;
}

/* One option at *i. False with the error in out. */
static bool read_option(const struct hf_args *args, bool is_group, uint32_t *i, struct stream_options *o,
                        struct hf_reply *out)
{
    uint32_t left = args->n - *i - 1, at = *i;
    int64_t count;

    *i += 2;
    if (hf_arg_is(args, at, "BLOCK") && left >= 1)
        return read_block(args, at + 1, o, out);
    if (hf_arg_is(args, at, "COUNT") && left >= 1) {
        if (!read_number(args, at + 1, HF_ERR_NOT_INTEGER, &count, out))
            return false;
        o->count = count > 0 ? (uint64_t)count : UINT64_MAX;
        return true;
    }
    if (hf_arg_is(args, at, "GROUP") && left >= 2) {
        o->group = at + 1;
        *i = at + 3;
        if (!is_group)
            hf_reply_errorf(out, only_group, "GROUP");
        return is_group;
    }
    if (hf_arg_is(args, at, "NOACK")) {
        o->is_not_pending = true;
        *i = at + 1;
        if (!is_group)
            hf_reply_errorf(out, only_group, "NOACK");
        return is_group;
    }
    if (hf_arg_is(args, at, "CLAIM") && left >= 1 && is_group) {
        if (!read_number(args, at + 1, "ERR min-idle-time is not an integer", &o->claim_ms, out))
            return false;
        if (o->claim_ms < 0)
            hf_reply_error(out, "ERR min-idle-time must be a positive integer");
        return o->claim_ms >= 0;
    }
    hf_reply_error(out, HF_ERR_SYNTAX);
    return false;
}

bool stream_read_options(const struct hf_args *args, bool is_group, struct stream_options *o, struct hf_reply *out)
{
    uint32_t i = 1;

    *o = (struct stream_options){.count = UINT64_MAX, .block_ms = -1, .claim_ms = -1};
    while (i < args->n && !hf_arg_is(args, i, "STREAMS"))
        if (!read_option(args, is_group, &i, o, out))
            return false;
    if (i + 1 >= args->n) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return false;
    }
    if ((args->n - i - 1) % 2 != 0) {
        hf_reply_errorf(out, "ERR Unbalanced '%s' list of streams: for each stream key an ID%s must be specified.",
                        is_group ? "xreadgroup" : "xread", is_group ? " or '>'" : ", '+', or '$'");
        return false;
    }
    if (is_group && o->group == 0) {
        hf_reply_error(out, "ERR Missing GROUP option for XREADGROUP");
        return false;
    }
    o->first = i + 1;
    o->n = (args->n - i - 1) / 2;
    return true;
}

bool stream_read_waits(const struct hf_args *args, bool is_group, struct hf_waits *out)
{
    struct hf_reply none = {.discard = true};
    struct stream_options o;

    *out = (struct hf_waits){.is_shared = true};
    if (!stream_read_options(args, is_group, &o, &none) || o.block_ms < 0)
        return false;
    out->timeout_ms = o.block_ms;
    out->is_timed = is_group && o.claim_ms >= 0;
    out->group = o.group;
    out->idle_ms = o.claim_ms;
    return true;
}

/* ---- lists of ids -------------------------------------------------------------------------------- */

int stream_plan_counted_ids(struct hf_plan *plan, const struct hf_args *args, uint32_t at, enum stream_refs *refs,
                            uint32_t *from, uint32_t *n)
{
    bool has_refs = false, has_ids = false;
    int64_t count;

    *refs = STREAM_KEEP_REFS;
    for (uint32_t i = at; i < args->n;) {
        if (!has_refs && stream_arg_refs(args, i, refs)) {
            has_refs = true;
            i++;
            continue;
        }
        if (has_ids || !hf_arg_is(args, i, "IDS") || i + 1 >= args->n)
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        if (!hf_arg_int64(args, i + 1, &count) || count <= 0)
            return hf_plan_refuse(plan, "ERR Number of IDs must be a positive integer");
        if (count > args->n - i - 2)
            return hf_plan_refuse(plan, "ERR The `numids` parameter must match the number of arguments");
        has_ids = true;
        *from = i + 2;
        *n = (uint32_t)count;
        i += 2 + *n;
    }
    return has_ids ? 0 : hf_plan_refuse(plan, HF_ERR_SYNTAX);
}

int stream_plan_put_ids(struct hf_plan *plan, const struct hf_args *args, uint32_t from, uint32_t n)
{
    struct stream_id id;

    if (n > HF_ITEMS_MAX) {
        plan->refusal.buf.len = 0;
        hf_reply_errorf(&plan->refusal, "ERR one command can name %u elements at most", HF_ITEMS_MAX);
        return HF_E_INVALID;
    }
    hf_buf_put_u32(&plan->payload, n);
    for (uint32_t i = from; i < from + n; i++) {
        if (!stream_parse_id(args->at[i], 0, &id))
            return hf_plan_refuse(plan, STREAM_ERR_ID);
        stream_put_id(&plan->payload, id);
    }
    return 0;
}

int stream_plan_ids(struct hf_plan *plan, const struct hf_args *args, struct hf_slice group, enum stream_refs refs,
                    uint32_t from, uint32_t n)
{
    hf_buf_put_u8(&plan->payload, (uint8_t)refs);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, group);
    return stream_plan_put_ids(plan, args, from, n);
}

void stream_read_id_list(struct hf_reader *in, struct stream_ids *out)
{
    out->n = hf_read_u32(in);
    out->at = hf_read_bytes(in, (size_t)out->n * STREAM_ID_BYTES).ptr;
}

struct stream_ids stream_read_ids(struct hf_reader *in)
{
    struct stream_ids ids = {.refs = (enum stream_refs)hf_read_u8(in)};

    ids.key = hf_read_slice(in);
    ids.group = hf_read_slice(in);
    stream_read_id_list(in, &ids);
    return ids;
}

/* ---- errors -------------------------------------------------------------------------------------- */

#define NAME_SHOWN_MAX 1024u

void stream_reply_no_group(struct hf_reply *out, struct hf_slice key, struct hf_slice group, const char *more)
{
    hf_reply_errorf(out, "NOGROUP No such key '%.*s' or consumer group '%.*s'%s",
                    (int)(key.len < NAME_SHOWN_MAX ? key.len : NAME_SHOWN_MAX), (const char *)key.ptr,
                    (int)(group.len < NAME_SHOWN_MAX ? group.len : NAME_SHOWN_MAX), (const char *)group.ptr, more);
}
