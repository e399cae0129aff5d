/* point.c: the commands of a restore point (command/point.h). */
#include "common/internal.h"

#include "base/mem.h"
#include "command/args.h"
#include "command/stored_map.h"

#include <inttypes.h>

struct hf_point hf_common_point(struct hf_store *s)
{
    struct hf_slice value;

    return hf_store_setting_get(s, hf_slice_str(HF_SETTING_OWN_POINT), &value) ? hf_point_parse(value)
                                                                               : (struct hf_point){0};
}

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)value;
    *(uint32_t *)data += !hf_slice_is(name, HF_SETTING_POINT) && !hf_slice_is(name, HF_SETTING_OWN_POINT);
}

/* For both settings. */
static bool has_room(struct hf_store *s)
{
    uint32_t n = 0;

    hf_store_setting_visit(s, count_setting, &n);
    return n + 2 <= HF_SETTINGS_MAX;
}

static void put_point(struct hf_apply_ctx *cx, const struct hf_point *p)
{
    struct hf_buf text = {0};

    hf_buf_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " ", p->id, p->term, p->until_ms, p->index);
    if (p->archive_id != 0)
        hf_buf_printf(&text, "%" PRIu64 " %" PRIu64 " ", p->archive_id, p->archive_index);
    hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_OWN_POINT), hf_buf_slice(&text));
    cx->are_settings_changed = true;
    hf_buf_free(&text);
}

/* R250: a leader that saw the pause end has stamped its entries with a later time, and a new one has another term. */
static bool is_unbroken(const struct hf_apply_ctx *cx, const struct hf_point *p)
{
    return p->term == hf_store_meta(cx->store)->applied_term && (uint64_t)cx->now_ms < p->until_ms;
}

void common_follow_point(struct hf_apply_ctx *cx, struct hf_slice value)
{
    struct hf_point old = hf_common_point(cx->store), p = {.term = hf_store_meta(cx->store)->applied_term};
    int64_t id;

    if (value.len == 0 || !hf_parse_int64(hf_slice(value.ptr + 1, value.len - 1), &id) || !has_room(cx->store))
        return;
    p.id = (uint64_t)id;
    if (value.ptr[0] == 'p')
        p.until_ms = (uint64_t)cx->now_ms + HF_POINT_PAUSE_MS;
    else if (old.id == p.id && is_unbroken(cx, &old))
        p.index = cx->revision >> 16;
    p.archive_id = id < 0 ? p.id : old.archive_id;
    p.archive_index = id < 0 ? p.index : old.archive_index;
    put_point(cx, &p);
}

void common_void_point(struct hf_apply_ctx *cx)
{
    struct hf_point p = hf_common_point(cx->store);

    if (p.index != cx->revision >> 16 || hf_store_level(cx->store) < HF_LEVEL_ISOLATION)
        return;
    p.index = 0;
    if (p.archive_id == p.id)
        p.archive_index = 0;
    put_point(cx, &p);
}

/* During a cleanup, two shards still have the data of one slot. `settled` has the bits of those that must not. */
static uint32_t count_shards(struct hf_store *s, uint64_t settled)
{
    struct hf_map *m = hf_stored_map(s);
    uint32_t n = m && !m->split.is_pending ? m->n_shards : 0;

    for (uint32_t id = 0; id < n; id++)
        if (m->shards[id].is_cleaning && (settled >> id & 1))
            n = 0;
    hf_free(m);
    return n;
}

uint32_t hf_common_settled_shards(struct hf_store *s)
{
    return count_shards(s, UINT64_MAX);
}

uint32_t hf_common_shards_if_clean(struct hf_store *s)
{
    return count_shards(s, UINT64_C(1) << (hf_stored_shard(s) % HF_SHARDS_MAX));
}

/* A backup can wait for the end of a cleanup. The archive cannot, because that may take hours. */
static bool has_shards(struct hf_store *s, uint64_t id, uint64_t n_shards)
{
    return n_shards >= 2 && count_shards(s, (int64_t)id < 0 ? 0 : UINT64_MAX) == n_shards;
}

void common_read_point(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_point p = hf_common_point(cx->store);
    struct hf_buf bytes = {0};

    (void)args;
    hf_buf_put_u64(&bytes, hf_store_meta(cx->store)->applied_index);
    hf_buf_put_u64(&bytes, p.archive_id);
    hf_buf_put_u64(&bytes, p.archive_index);
    hf_reply_bulk(out, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

int common_plan_point(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t id, n_shards, argument = 0;

    if (!hf_arg_int64(args, 1, &id) || id == 0 || !hf_arg_int64(args, 2, &n_shards) || n_shards < 2 ||
        (args->n == 4 && !hf_arg_int64(args, 3, &argument)))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_buf_put_u64(&plan->payload, (uint64_t)id);
    hf_buf_put_u64(&plan->payload, (uint64_t)n_shards);
    if (args->n == 4)
        hf_buf_put_u64(&plan->payload, (uint64_t)argument);
    return 0;
}

static void log_step(struct hf_apply_ctx *cx, char step, uint64_t id, struct hf_reply *out)
{
    struct hf_buf value = {0};

    hf_buf_printf(&value, "%c%" PRId64, step, (int64_t)id);
    hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_POINT), hf_buf_slice(&value));
    common_follow_point(cx, hf_buf_slice(&value));
    hf_buf_free(&value);
    hf_reply_ok(out);
}

void common_apply_pause(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in), n_shards = hf_read_u64(in);
    struct hf_point old = hf_common_point(cx->store);

    if (!hf_reader_done(in))
        return;
    if (!has_shards(cx->store, id, n_shards))
        hf_reply_error(out, "TRYAGAIN a split or its cleanup is in progress");
    else if (!has_room(cx->store))
        hf_reply_error(out, "ERR the state has too many settings");
    else if (old.id == id || (uint64_t)cx->now_ms < old.until_ms)
        hf_reply_error(out, "TRYAGAIN another restore point is in progress, or has had this id");
    else
        log_step(cx, 'p', id, out);
}

void common_apply_resume(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in), n_shards = hf_read_u64(in);
    struct hf_point old = hf_common_point(cx->store);

    if (!hf_reader_done(in))
        return;
    if (old.id != id || old.until_ms == 0 || !has_shards(cx->store, id, n_shards))
        hf_reply_error(out, "TRYAGAIN the restore point is void, because a split or another point has begun");
    else
        log_step(cx, 'r', id, out);
}

/* A repetition extends the hold. */
void common_apply_hold(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in), n_shards = hf_read_u64(in), ms = hf_read_u64(in);
    struct hf_point p = hf_common_point(cx->store);

    if (!hf_reader_done(in))
        return;
    if (n_shards < 2 || count_shards(cx->store, 0) != n_shards) {
        hf_reply_error(out, "TRYAGAIN a split is in progress");
    } else if (!has_room(cx->store)) {
        hf_reply_error(out, "ERR the state has too many settings");
    } else if (p.id == id && p.until_ms == 0) {
        hf_reply_error(out, "TRYAGAIN another restore point has had this id");
    } else if (p.id != id && (is_unbroken(cx, &p) || p.index == cx->revision >> 16)) {
        hf_reply_int(out, 0);
    } else {
        p.id = id;
        p.term = hf_store_meta(cx->store)->applied_term;
        p.until_ms = (uint64_t)cx->now_ms + (ms < HF_POINT_HOLD_MS_MAX ? ms : HF_POINT_HOLD_MS_MAX);
        p.index = 0;
        put_point(cx, &p);
        hf_reply_int(out, 1);
    }
}

/* A point that is not kept leaves no id, so a member that is prepared for it continues to wait. */
void common_apply_release(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in), n_shards = hf_read_u64(in), keeps = hf_read_u64(in);
    struct hf_point p = hf_common_point(cx->store);

    if (!hf_reader_done(in))
        return;
    if (p.id == id && p.until_ms != 0) {
        if (!keeps)
            p.id = 0;
        else if (is_unbroken(cx, &p) && hf_common_shards_if_clean(cx->store) == n_shards)
            p.index = cx->revision >> 16;
        p.until_ms = 0;
        put_point(cx, &p);
    }
    if (keeps && (p.id != id || p.index == 0))
        hf_reply_error(out, "TRYAGAIN the restore point is void, because of a delay, an election or a split");
    else
        hf_reply_ok(out);
}
