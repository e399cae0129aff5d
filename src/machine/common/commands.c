/* commands.c: the commands that read, apply and confirm batches of the common log, and the refusals of other commands
 * that depend on it. A batch is idempotent, so any node may send it, and may repeat it. */
#include "common/internal.h"

#include "command/args.h"
#include "command/carrier.h"
#include "command/pause.h"
#include "command/stored_map.h"
#include "command/tenant_ops.h"
#include "common/absent.h"
#include "topic/ops.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- applying a batch ---------------------------------------------------------------------------- */

struct batch {
    uint32_t shard;
    uint64_t position, hash; /* before the next change */
    struct hf_reader changes;
};

static bool read_batch(struct hf_slice bytes, struct batch *out)
{
    struct hf_reader in = hf_reader(bytes);

    out->shard = hf_read_u32(&in);
    out->position = hf_read_u64(&in);
    out->hash = hf_read_u64(&in);
    out->changes = in;
    while (!in.failed && hf_reader_left(&in) != 0)
        if (!common_is_valid(hf_read_slice(&in)))
            return false;
    return !in.failed;
}

static int plan_batch(struct hf_plan *plan, const struct hf_args *args)
{
    struct batch batch;

    if (!read_batch(args->at[1], &batch))
        return hf_plan_refuse(plan, "ERR the changes of the common log are malformed");
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

/* The child of a canceled split is not, and must not follow a later child that has its id (R205). */
static bool is_listed(struct hf_store *s, uint32_t shard)
{
    char name[HF_SETTING_NAME_MAX];
    struct hf_slice value;

    snprintf(name, sizeof name, HF_SETTING_SHARD_PREFIX "%" PRIu32, shard);
    return hf_store_setting_get(s, hf_slice_str(name), &value);
}

/* Skips the changes that the shard has. Returns false if they differ from its own: a shard 0 that was recovered from an
 * older state reuses numbers. */
static bool skip_known(struct hf_store *s, const struct hf_common_head *head, struct batch *b)
{
    struct common_stored own;

    for (; b->position < head->position && hf_reader_left(&b->changes) != 0; b->position++)
        b->hash = common_next_hash(b->hash, hf_read_slice(&b->changes));
    return !common_find(s, head, b->position, &own) || own.hash == b->hash;
}

static void apply_batch(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_common_head head = hf_common_head(cx->store);
    uint64_t before = head.position;
    struct batch b;

    if (!read_batch(hf_read_bytes(in, hf_reader_left(in)), &b)) {
        in->failed = true;
        return;
    }
    if (b.shard == 0 || b.shard != hf_stored_shard(cx->store)) {
        hf_reply_errorf(out, "ERR these changes of the common log are for shard %" PRIu32, b.shard);
        return;
    }
    if (!skip_known(cx->store, &head, &b)) {
        hf_reply_errorf(out,
                        "ERR shard %" PRIu32
                        " and shard 0 have different histories of the common log at change %" PRIu64
                        ": one of them was recovered from an older state",
                        b.shard, b.position);
        return;
    }
    /* Only the next change applies, or a repeated or overtaken batch could restore a deleted user. */
    for (; b.position == head.position && hf_reader_left(&b.changes) != 0 && is_listed(cx->store, b.shard);
         b.position++) {
        struct hf_slice change = hf_read_slice(&b.changes);

        /* No change follows `resume` in its entry, so that all shards have the same position at the restore point
         * (R251). */
        if (hf_common_point(cx->store).index == cx->revision >> 16)
            break;
        if (hf_load_u64(change.ptr) <= head.index || !common_apply(cx, change, head.index))
            break;
        common_append(cx->store, &head, change);
    }
    if (head.position != before) {
        common_finish(cx->store, &head, head.position, cx->feed);
        common_check_recovery(cx);
    }
    hf_reply_int(out, (int64_t)head.position);
}

/* ---- reading ------------------------------------------------------------------------------------- */

static bool read_number(const struct hf_args *args, uint32_t i, uint64_t *out)
{
    int64_t number;

    if (!hf_arg_int64(args, i, &number) || number < 0)
        return false;
    *out = (uint64_t)number;
    return true;
}

static void read_changes(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_common_head head = hf_common_head(cx->store);
    struct hf_buf batch = {0};
    struct common_stored stored;
    uint64_t shard, position;
    bool needs_barrier = false;

    if (!read_number(args, 1, &shard) || shard >= HF_SHARDS_MAX || !read_number(args, 2, &position)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (!common_find(cx->store, &head, position, &stored)) {
        hf_reply_errorf(out,
                        "ERR shard %" PRIu64 " has the common log up to change %" PRIu64 ", but shard %" PRIu32
                        " can continue it only from %" PRIu64 " to %" PRIu64
                        ": one of them was recovered from an older state",
                        shard, position, hf_stored_shard(cx->store), head.trimmed, head.position);
        return;
    }
    hf_buf_put_u32(&batch, (uint32_t)shard);
    hf_buf_put_u64(&batch, position);
    hf_buf_put_u64(&batch, stored.hash);
    for (uint64_t first = position; common_find(cx->store, &head, position + 1, &stored); position++) {
        if (position != first && batch.len + stored.change.len > HF_COMMON_BATCH_BYTES)
            break;
        needs_barrier = needs_barrier || stored.change.ptr[COMMON_CHANGE_HEAD_BYTES - 1] != 0;
        hf_buf_put_slice(&batch, stored.change);
    }
    hf_reply_array(out, 3);
    hf_reply_bulk_str(out, needs_barrier ? HF_COMMAND_COMMON_RIGHTS : HF_COMMAND_COMMON);
    hf_reply_bulk(out, hf_buf_slice(&batch));
    hf_reply_int(out, (int64_t)position);
    hf_buf_free(&batch);
}

static void read_image(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint64_t shard;

    if (read_number(args, 1, &shard) && shard < HF_SHARDS_MAX)
        common_reply_image(cx->store, (uint32_t)shard, out);
    else
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
}

static void read_head(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_common_head head = hf_common_head(cx->store);
    struct hf_buf bytes = {0};

    (void)args;
    hf_common_head_encode(&head, &bytes);
    hf_reply_bulk(out, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

/* ---- confirming ---------------------------------------------------------------------------------- */

/* position [shards] */
static int plan_confirm(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t position;
    int64_t shards = 0;

    if (!read_number(args, 1, &position) || (args->n == 3 && !hf_arg_int64(args, 2, &shards)))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_buf_put_u64(&plan->payload, position);
    if (args->n == 3)
        hf_plan_put_int64(plan, shards);
    return 0;
}

static void confirm(struct hf_apply_ctx *cx, uint64_t position, uint64_t skipped, struct hf_reply *out)
{
    struct hf_common_head head = hf_common_head(cx->store);
    struct common_stored stored;
    uint64_t reached;

    if (position < head.confirmed || position > head.position ||
        (position == head.confirmed && skipped == head.skipped)) {
        hf_reply_ok(out);
        return;
    }
    common_set_skipped(cx->store, &head, skipped);
    reached = skipped != 0 ? common_keep_skipped(cx->store, &head, position) : position;
    if (reached == head.confirmed && reached != position)
        hf_reply_error(out, "ERR a shard lacks the outcomes of too many transactions");
    else
        hf_reply_ok(out);
    if (common_find(cx->store, &head, reached, &stored)) {
        head.confirmed = reached;
        head.confirmed_bytes = stored.bytes;
        common_finish(cx->store, &head, reached, cx->feed);
    }
}

static void apply_confirm(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t position = hf_read_u64(in);

    if (hf_reader_done(in))
        confirm(cx, position, 0, out);
}

static void apply_skip(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t position = hf_read_u64(in), skipped = hf_read_u64(in);

    if (hf_reader_done(in))
        confirm(cx, position, hf_stored_is_sharded(cx->store) ? skipped : 0, out);
}

#define WRITES(op_) .op = (op_), .level = HF_LEVEL_SHARDS, .arity = 2
#define FLAGS       (HF_CMD_WRITE | HF_CMD_NO_MULTI)
#define POINT(op_)                                                                                                     \
    .op = (op_), .level = HF_LEVEL_SHARDS, .arity = 3, .flags = FLAGS | HF_CMD_COMMON | HF_CMD_RIGHTS,                 \
    .plan = common_plan_point
#define OWN_POINT(op_)                                                                                                 \
    .op = (op_), .level = HF_LEVEL_ISOLATION, .arity = 4, .flags = FLAGS | HF_CMD_RIGHTS, .plan = common_plan_point

const struct hf_command hf_commands_common_internal[] = {
    {.name = HF_COMMAND_COMMON, WRITES(HF_OP_COMMON), .flags = FLAGS, .plan = plan_batch, .apply = apply_batch},
    {.name = HF_COMMAND_COMMON_RIGHTS,
     WRITES(HF_OP_COMMON_RIGHTS),
     .flags = FLAGS | HF_CMD_RIGHTS,
     .plan = plan_batch,
     .apply = apply_batch},
    {.name = HF_COMMAND_COMMON_CONFIRM,
     WRITES(HF_OP_COMMON_CONFIRM),
     .flags = FLAGS,
     .plan = plan_confirm,
     .apply = apply_confirm},
    {.name = HF_COMMAND_COMMON_SKIP,
     .op = HF_OP_COMMON_SKIP,
     .level = HF_LEVEL_ISOLATION,
     .arity = 3,
     .flags = FLAGS,
     .plan = plan_confirm,
     .apply = apply_skip},
    {.name = HF_COMMAND_COMMON_ABSENT,
     .op = HF_OP_COMMON_ABSENT,
     .level = HF_LEVEL_ISOLATION,
     .arity = 2,
     .flags = FLAGS,
     .plan = common_plan_absent,
     .apply = common_apply_absent},
    {.name = HF_COMMAND_COMMON_REPLACE,
     WRITES(HF_OP_COMMON_REPLACE),
     .flags = FLAGS | HF_CMD_RIGHTS,
     .plan = common_plan_replace,
     .apply = common_apply_replace},
    {.name = HF_COMMAND_POINT_PAUSE, POINT(HF_OP_POINT_PAUSE), .apply = common_apply_pause},
    {.name = HF_COMMAND_POINT_RESUME, POINT(HF_OP_POINT_RESUME), .apply = common_apply_resume},
    {.name = HF_COMMAND_POINT_HOLD, OWN_POINT(HF_OP_POINT_HOLD), .apply = common_apply_hold},
    {.name = HF_COMMAND_POINT_RELEASE, OWN_POINT(HF_OP_POINT_RELEASE), .apply = common_apply_release},
    /* A hook of the dispatcher can delay the reply only of a command of this group. */
    {.name = HF_COMMAND_ARCHIVE_CALL,
     .arity = 2,
     .flags = HF_CMD_READ | HF_CMD_NO_MULTI,
     .read = common_read_point,
     .doc.group = HF_GROUP_TOPIC},
    {.name = HF_COMMAND_COMMON_READ, .arity = 3, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = read_changes},
    {.name = HF_COMMAND_COMMON_HEAD, .arity = 1, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = read_head},
    {.name = HF_COMMAND_COMMON_IMAGE, .arity = 2, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = read_image},
    {.name = HF_COMMAND_COMMON_PROGRESS,
     .arity = 2,
     .flags = HF_CMD_READ | HF_CMD_NO_MULTI,
     .read = common_read_progress},
    {.name = NULL},
};

/* ---- refusals ------------------------------------------------------------------------------------ */

static bool op_adds(uint16_t op)
{
    switch (op) {
    case HF_OP_ACL_DELUSER:
    case HF_OP_CLIENT_UNPAUSE:
    case HF_OP_FUNCTION_DELETE:
    case HF_OP_FUNCTION_FLUSH:
    case HF_OP_LEASE_KEEPALIVE:
    case HF_OP_LEASE_REVOKE:
    case HF_OP_POINT_RESUME:
    case HF_OP_SCRIPT_FLUSH:
    case HF_OP_SESSION_CLOSE:
    case HF_OP_SESSION_KEEPALIVE:
    case HF_OP_TENANT_DROP:
    case OP_DELETE:
    case OP_DELETE_MANY:
    case OP_RELEASE:
        return false;
    default:
        return op < HF_OP_FIRST_PLACEMENT || op >= HF_OP_FIRST_TENANT; /* the map may always change */
    }
}

bool hf_common_refuses_command(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_slice payload,
                               struct hf_reply *out)
{
    struct hf_reader in = hf_reader(payload);

    if (row->op == HF_OP_SETTING ? !hf_common_is_setting(hf_read_slice(&in)) : !(row->flags & HF_CMD_COMMON))
        return false;
    return hf_common_refuses(cx, op_adds(row->op), out);
}

/* An id is the revision of the entry of shard 0 that created it. */
bool hf_common_awaits(struct hf_apply_ctx *cx, uint64_t id, struct hf_reply *out)
{
    if (hf_stored_shard(cx->store) == 0 || id >= HF_SESSION_OF_NODES ||
        (id >> 16 <= hf_common_head(cx->store).index && !hf_absent_defers(cx->store, id)))
        return false;
    hf_reply_error(out, "TRYAGAIN nothing was executed: this shard has not received the lease or session yet");
    cx->is_refused = true;
    return true;
}
