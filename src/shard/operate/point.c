/* point.c: HF.BACKUP POINT. A backup of several shards prepares one member of each, has any node make the restore point
 * (command/point.h), and then starts a backup on these members. A node is prepared for one point at a time. */
#include "operate/internal.h"

#include "apply/point.h"
#include "apply/rewrite.h"
#include "command/point.h"
#include "distributor/holder.h"
#include "map/map.h"

#include <inttypes.h>

#define LOOK_MS     10u
#define PURGE_MS    10000u /* for the deletion of expired and flushed keys */
#define PREPARED_MS 60000u /* from PREPARE to its reply, from there to the point, and from there to the copy */

static uint64_t now_ms(const struct hf_operator *o)
{
    return o->env->boot_ms(o->env);
}

/* ---- the member that is copied ------------------------------------------------------------------- */

static void forget(struct hf_operator *o)
{
    struct hf_operation *op = o->point.op;

    o->env->timer_stop(o->env, &o->point.timer);
    o->point.id = 0;
    o->point.op = NULL;
    if (op)
        hf_operation_fail(op, "TRYAGAIN this node could not prepare for the restore point");
}

static void release(struct hf_operator *o)
{
    hf_state_release_point(o->state);
    forget(o);
}

static void advance(struct hf_operator *o, enum hf_point_step step)
{
    struct hf_operation *op = o->point.op;

    o->point.step = step;
    o->point.since_ms = now_ms(o);
    if (op == NULL || step == HF_POINT_WANTED)
        return;
    o->point.op = NULL;
    hf_reply_ok(&op->reply);
    hf_operation_done(op);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;
    uint64_t index, spent_ms = now_ms(o) - o->point.since_ms;
    enum hf_point_step step = hf_state_point(o->state, &index);

    o->env->timer_start(o->env, timer, LOOK_MS);
    if (o->point.step == HF_POINT_NONE) {
        if (spent_ms < PURGE_MS && hf_state_has_dead_rows(o->state, o->point.purge_ms))
            return;
        hf_state_await_point(o->state, o->point.id);
        o->point.step = HF_POINT_WANTED;
    } else if (step == HF_POINT_NONE || spent_ms >= PREPARED_MS ||
               (step == HF_POINT_KEPT && hf_snapshots_has_held(o->snapshots, index))) {
        o->point.held_id = step == HF_POINT_KEPT && spent_ms < PREPARED_MS ? o->point.id : 0;
        o->point.held_index = index;
        release(o);
    } else if (step != o->point.step) {
        advance(o, step);
    }
}

static void prepare(struct hf_operator *o, struct hf_operation *op, uint64_t id, bool is_partial)
{
    if (o->point.id != 0) {
        hf_operation_fail(op, "TRYAGAIN this node is prepared for the restore point of another backup");
        return;
    }
    o->point.id = id;
    if (is_partial)
        o->point.partial_id = id;
    o->point.op = op;
    o->point.step = HF_POINT_NONE;
    o->point.since_ms = now_ms(o);
    o->point.purge_ms = hf_state_time_ms(o->state);
    o->point.timer = (struct hf_timer){.data = o, .cb = on_timer};
    o->env->timer_start(o->env, &o->point.timer, 0);
}

int hf_operate_point_index(const struct hf_operator *o, uint64_t id, uint64_t *index)
{
    *index = o->point.held_index;
    if (o->point.id != id)
        return o->point.held_id == id ? 0 : HF_E_NOENT;
    return hf_state_point(o->state, index) == HF_POINT_KEPT ? 0 : HF_E_AGAIN;
}

/* ---- making the point ---------------------------------------------------------------------------- */

static void finish(void *data, struct hf_slice error)
{
    struct hf_operator *o = data;
    struct hf_operation *op = o->making.op;

    o->making.op = NULL;
    if (op == NULL)
        return;
    if (error.len != 0)
        hf_reply_errorf(&op->reply, "TRYAGAIN there is no restore point: %.*s", (int)error.len,
                        (const char *)error.ptr);
    else
        hf_reply_ok(&op->reply);
    hf_operation_done(op);
}

static void on_resumed(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;

    (void)req;
    if (error.len != 0 && o->making.op != NULL)
        hf_write_holder_cancel(o->making.holder);
    finish(o, error);
}

static void on_held(void *data, struct hf_slice error)
{
    struct hf_operator *o = data;
    char id[24], n_shards[24];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_POINT_RESUME),
                               hf_slice(id, hf_format_int64(id, (int64_t)o->making.id)),
                               hf_slice(n_shards, hf_format_int64(n_shards, o->making.n_shards))};

    if (error.len != 0 || o->making.op == NULL)
        finish(o, error);
    else
        hf_operate_submit(o, words, 3, on_resumed, o);
}

static void make(struct hf_operator *o, struct hf_operation *op, uint64_t id, uint32_t n_shards, uint64_t without)
{
    struct hf_hold hold = {id, n_shards, without, without != 0 ? finish : on_held, o};

    if (o->making.op != NULL || o->lane == NULL) {
        hf_operation_fail(op, "TRYAGAIN this node is starting, or is making another restore point");
        return;
    }
    for (uint32_t shard = 0; shard < n_shards; shard++) {
        if (!(without >> shard & 1) && shard != hf_consensus_shard(o->consensus) &&
            !hf_mesh_reaches_leader(o->mesh, shard)) {
            hf_reply_errorf(&op->reply, "TRYAGAIN shard %" PRIu32 " is unreachable", shard);
            hf_operation_done(op);
            return;
        }
    }
    o->making.op = op;
    o->making.id = id;
    o->making.n_shards = n_shards;
    if (o->making.holder == NULL)
        o->making.holder = hf_write_holder_open(o->env, o->state, o->mesh);
    hf_write_holder_begin(o->making.holder, &hold);
}

void hf_operate_backup_point(void *data, struct hf_operation *op, enum hf_backup_point_op what, uint64_t id,
                             enum hf_backup_records records, uint64_t without)
{
    struct hf_operator *o = data;
    const struct hf_map *map = hf_state_map(o->state);

    if (map == NULL || map->n_shards < 2) {
        hf_operation_fail(op, "ERR a cluster with one shard needs no restore point; use HF.BACKUP START");
    } else if (without >= UINT64_MAX >> (64 - map->n_shards)) {
        hf_operation_fail(op, "ERR WITHOUT takes existing shards, and not all of them");
    } else if (what == HF_BACKUP_POINT_PREPARE) {
        prepare(o, op, id, without != 0);
    } else if (what == HF_BACKUP_POINT_MAKE) {
        make(o, op, id, map->n_shards, without);
    } else if (what == HF_BACKUP_POINT_START) {
        hf_operate_backup_start_at(o, op, id, records);
    } else {
        if (o->point.id == id)
            release(o);
        hf_reply_ok(&op->reply);
        hf_operation_done(op);
    }
}

void hf_operate_point_close(struct hf_operator *o)
{
    hf_write_holder_close(o->making.holder);
    finish(o, hf_slice_str("this node is shutting down"));
    if (o->point.id != 0) /* the state is closed already */
        forget(o);
}
