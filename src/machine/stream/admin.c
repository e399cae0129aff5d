/* admin.c: XGROUP: creates, changes and deletes consumer groups and their consumers. */
#include "stream/stream.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "stream/rows.h"
#include "types/collection.h"

#include "base/mem.h"

/* ---- XGROUP -------------------------------------------------------------------------------------- */

#define ERR_NO_STREAM                                                                                                  \
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM "      \
    "option to create an empty stream automatically."

static void reply_no_such_group(struct hf_reply *out, struct hf_slice key, struct hf_slice group)
{
    hf_reply_errorf(out, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                    (int)(group.len < 1024 ? group.len : 1024), (const char *)group.ptr,
                    (int)(key.len < 1024 ? key.len : 1024), (const char *)key.ptr);
}

static int plan_group_id(struct hf_plan *plan, const struct hf_args *args, bool is_create)
{
    struct stream_id id = {0, 0};
    uint8_t flags = 0;
    int64_t read = -1;

    for (uint32_t i = 5; i < args->n; i++) {
        if (is_create && hf_arg_is(args, i, "MKSTREAM")) {
            flags |= HF_XGROUP_MKSTREAM;
        } else if (hf_arg_is(args, i, "ENTRIESREAD") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &read))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (read < -1)
                return hf_plan_refuse(plan, "ERR value for ENTRIESREAD must be positive or -1");
        } else {
            return hf_plan_refuse(plan, is_create ? "ERR unknown subcommand or wrong number of arguments for 'create'. "
                                                    "Try XGROUP HELP."
                                                  : "ERR unknown subcommand or wrong number of arguments for 'setid'. "
                                                    "Try XGROUP HELP.");
        }
    }
    if (hf_arg_is(args, 4, "$"))
        flags |= HF_XGROUP_LAST;
    else if (!stream_parse_id(args->at[4], 0, &id) && !hf_arg_is(args, 4, "-"))
        return hf_plan_refuse(plan, STREAM_ERR_ID);
    hf_buf_put_u8(&plan->payload, flags);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_bytes(plan, args->at[3]);
    stream_put_id(&plan->payload, id);
    hf_plan_put_int64(plan, read);
    return 0;
}

static int plan_create(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_group_id(plan, args, true);
}

static int plan_setid(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_group_id(plan, args, false);
}

static void set_group(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool is_create)
{
    uint8_t flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in), id = hf_read_bytes(in, STREAM_ID_BYTES);
    int64_t read = hf_payload_int64(in);
    struct stream_group group = {0};
    struct stream st;
    bool is_there;

    if (!hf_reader_done(in) || !stream_open_groups(cx, key, out, &st))
        return;
    if (!st.is_there && !(flags & HF_XGROUP_MKSTREAM)) {
        hf_reply_error(out, ERR_NO_STREAM);
        return;
    }
    is_there = stream_find_group(&st, name, &group);
    if (is_there && is_create) {
        hf_reply_error(out, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    if (!is_there && !is_create) {
        reply_no_such_group(out, key, name);
        return;
    }
    if (is_create) {
        group.number = st.facts.next_group++;
        stream_save(&st);
    }
    group.last = flags & HF_XGROUP_LAST ? st.facts.last : stream_load_id(id.ptr);
    group.read = read < 0 ? STREAM_READ_IS_UNKNOWN : (uint64_t)read;
    stream_save_group(&st, name, &group);
    hf_reply_ok(out);
}

static void apply_create(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    set_group(cx, in, out, true);
}

static void apply_setid(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    set_group(cx, in, out, false);
}

/* Of XGROUP, from the key on. */
static int plan_names(struct hf_plan *plan, const struct hf_args *args)
{
    for (uint32_t i = 2; i < args->n; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

/* For XGROUP DESTROY and the like: false with the reply in out. */
static bool open_group(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice name, struct hf_reply *out,
                       struct stream *st, struct stream_group *group, bool must_be_there)
{
    if (!stream_open_groups(cx, key, out, st))
        return false;
    if (!st->is_there) {
        hf_reply_error(out, ERR_NO_STREAM);
        return false;
    }
    if (stream_find_group(st, name, group))
        return true;
    if (must_be_there)
        reply_no_such_group(out, key, name);
    else
        hf_reply_int(out, 0);
    return false;
}

static void apply_destroy(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in);
    struct stream_group group;
    struct stream st;

    if (!hf_reader_done(in) || !open_group(cx, key, name, out, &st, &group, false))
        return;
    stream_drop_group(&st, name, &group);
    hf_reply_int(out, 1);
}

static void apply_createconsumer(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in), who = hf_read_slice(in);
    struct stream_consumer consumer;
    struct stream_group group;
    struct stream st;
    bool is_new;

    if (!hf_reader_done(in) || !open_group(cx, key, name, out, &st, &group, true))
        return;
    is_new = !stream_find_consumer(&st, &group, who, &consumer);
    if (is_new) {
        consumer = (struct stream_consumer){.seen_ms = cx->now_ms, .active_ms = -1};
        stream_save_consumer(&st, &group, who, &consumer);
    }
    hf_reply_int(out, is_new);
}

static void apply_delconsumer(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in), who = hf_read_slice(in);
    struct stream_consumer consumer;
    struct stream_pendings owned = {0};
    struct stream_group group;
    struct stream st;

    if (!hf_reader_done(in) || !open_group(cx, key, name, out, &st, &group, true))
        return;
    if (!stream_find_consumer(&st, &group, who, &consumer)) {
        hf_reply_int(out, 0);
        return;
    }
    stream_find_owned(&st, &group, who, consumer.n_pending, (struct stream_id){0, 0}, UINT64_MAX, &owned);
    stream_drop_owned(&st, group, who, &owned);
    stream_drop_consumer(&st, &group, who);
    hf_reply_int(out, (int64_t)owned.n);
    hf_free(owned.at);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_WRITE | (flags_),  \
    .plan = (plan_), .apply = (apply_)
#define DOC(...) HF_DOC(HF_GROUP_STREAM, __VA_ARGS__)

static const struct hf_command xgroup_subcommands[] = {
    {WRITE("xgroup|create", HF_OP_XGROUP_CREATE, -5, HF_CMD_DENYOOM, plan_create, apply_create), .keys = HF_KEY_AT_2,
     HF_EVENT(STREAM, "xgroup-create"),
     DOC("5.0.0", "O(log N)", "key:key group:string (id:string | $) [MKSTREAM] [ENTRIESREAD entriesread:integer]",
         "Creates a consumer group that starts after the given id.")},
    {WRITE("xgroup|setid", HF_OP_XGROUP_SETID, -5, 0, plan_setid, apply_setid), .keys = HF_KEY_AT_2,
     HF_EVENT(STREAM, "xgroup-setid"),
     DOC("5.0.0", "O(log N)", "key:key group:string (id:string | $) [ENTRIESREAD entriesread:integer]",
         "Sets the last delivered id of a consumer group.")},
    {WRITE("xgroup|destroy", HF_OP_XGROUP_DESTROY, 4, 0, plan_names, apply_destroy), .keys = HF_KEY_AT_2,
     HF_EVENT(STREAM, "xgroup-destroy"),
     DOC("5.0.0", "O(log N)", "key:key group:string", "Deletes a consumer group. Returns 1 if it existed.")},
    {WRITE("xgroup|createconsumer", HF_OP_XGROUP_CREATECONSUMER, 5, HF_CMD_DENYOOM, plan_names, apply_createconsumer),
     .keys = HF_KEY_AT_2, HF_EVENT(STREAM, "xgroup-createconsumer"),
     DOC("6.2.0", "O(log N)", "key:key group:string consumer:string",
         "Creates a consumer. Returns 1 if it did not exist.")},
    {WRITE("xgroup|delconsumer", HF_OP_XGROUP_DELCONSUMER, 5, 0, plan_names, apply_delconsumer), .keys = HF_KEY_AT_2,
     HF_EVENT(STREAM, "xgroup-delconsumer"),
     DOC("5.0.0", "O(M log N) with M its pending entries", "key:key group:string consumer:string",
         "Deletes a consumer and its pending entries. Returns the number of those entries.")},
    HF_ROW_HELP("xgroup", HF_GROUP_STREAM),
    {.name = NULL},
};

const struct hf_command hf_commands_stream_admin[] = {
    {.name = "xgroup",
     .arity = -2,
     .subcommands = xgroup_subcommands,
     DOC("5.0.0", "Depends on the subcommand", "", "Manages consumer groups.")},
    {.name = NULL},
};
