/* recovery.c: what the leader of a recovered shard does in place of its other duties (map/recovery.h). It asks shard 0
 * to put the new incarnation into the map. Shard 0 itself first asks every shard how far it has followed the common
 * log, and reads the image of the most advanced one (R261). */
#include "base/log.h"
#include "base/mem.h"
#include "split/internal.h"

#include <inttypes.h>

#define RETRY_MS     50u
#define RETRY_MAX_MS 1000u

static struct hf_recovery mark_of(const struct hf_splitter *s)
{
    return hf_recovery_find(hf_state_settings(s->parts.state));
}

static uint32_t larger(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* Each obstacle is logged once. */
static void retry(struct hf_splitter *s, uint32_t shard, const char *what, struct hf_slice reason)
{
    struct recovery *r = &s->recovery;

    if (what != r->logged || shard != r->logged_shard)
        HF_LOG_WARN("shards", what, "shard=%" PRIu32 " reason=\"%.*s\"", shard, (int)reason.len,
                    (const char *)reason.ptr);
    r->logged = what;
    r->logged_shard = shard;
    s->env->timer_start(s->env, &s->duty.timer, hf_backoff_next(&s->duty.backoff, RETRY_MS, RETRY_MAX_MS));
}

static void wait_for(struct hf_splitter *s, uint32_t shard, const struct hf_dispatch_req *req)
{
    const struct recovery *r = &s->recovery;

    if (shard < larger(r->n_shards, 1))
        retry(s, shard, "this recovered shard serves nothing until another shard responds: start or recover that one",
              hf_value_error(hf_dispatch_reply(req)));
    else
        retry(s, shard,
              "this recovered shard waits for the child of a split. If no node belongs to that shard, repeat holdfast "
              "recover with the shard's id as --shards",
              hf_value_error(hf_dispatch_reply(req)));
}

/* ---- the new incarnation ------------------------------------------------------------------------- */

/* After a success, the change of the map deletes the mark, unless a recovery of shard 0 loses that change. */
static void on_registered(void *data, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = data;

    if (hf_value_int(hf_dispatch_reply(req)) > 0)
        s->env->timer_start(s->env, &s->duty.timer, recovery_is_active(s) ? RETRY_MAX_MS : 0);
    else if (req->outcome == HF_OUTCOME_REPLIED)
        retry(s, 0, "shard 0 has not accepted the recovery of this shard", hf_value_error(hf_dispatch_reply(req)));
    else
        wait_for(s, 0, req);
}

static void on_surveyed(void *data, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = data;
    struct recovery *r = &s->recovery;
    struct hf_map_step step = {
        .shard = hf_consensus_shard(s->parts.consensus), .number = r->generation, .text = hf_buf_slice(&r->image)};
    struct survey v;

    if (!survey_decode(hf_dispatch_reply(req), &v)) {
        retry(s, step.shard, "cannot survey the recovered shard", hf_value_error(hf_dispatch_reply(req)));
        return;
    }
    survey_to_entry(&v, NULL, &(struct hf_cleanup){0}, step.shard, &step.entry);
    split_call_step(s, HF_OP_SHARD_RECOVER, &step, &s->duty.call, on_registered, s);
}

/* ---- shard 0 ------------------------------------------------------------------------------------- */

static void ask(struct hf_splitter *s, uint32_t shard, const char *command, hf_call_cb *cb)
{
    split_call(hf_lane_open(hf_mesh_dispatcher(s->parts.mesh, shard)), hf_command_internal(hf_slice_str(command)),
               hf_slice_str("0"), &s->duty.call, cb, s);
}

static void on_progress(void *data, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = data;
    struct recovery *r = &s->recovery;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice progress = hf_take_bulk(&in);
    struct hf_common_progress p;

    if (in.failed || !hf_common_progress_decode(progress, &p)) {
        wait_for(s, r->n_asked, req);
        return;
    }
    if (r->n_asked == 0) {
        r->own = p;
    } else if (r->donor == 0 || hf_common_is_ahead(&p, &r->best)) {
        r->donor = r->n_asked;
        r->best = p;
    }
    r->n_shards = larger(r->n_shards, p.n_shards);
    r->n_asked++;
    recovery_continue(s);
}

static void on_image(void *data, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice image;

    hf_take_tuple(&in, 3);
    (void)hf_take_bulk(&in); /* the command that applies the image */
    image = hf_take_bulk(&in);
    if (image.len == 0) {
        wait_for(s, s->recovery.donor, req);
        return;
    }
    hf_buf_put(&s->recovery.image, image.ptr, image.len);
    recovery_continue(s);
}

/* A pending child may be the only shard that has received `finish`. It may also never have formed, which only the
 * operator can know. */
static uint32_t n_to_ask(const struct recovery *r, bool is_stated)
{
    uint32_t n_listed = hf_common_is_ahead(&r->own, &r->best) ? r->own.n_listed : 0;

    return larger(r->n_shards, is_stated ? 0 : larger(n_listed, r->best.n_listed));
}

/* ---- rounds -------------------------------------------------------------------------------------- */

bool recovery_is_active(const struct hf_splitter *s)
{
    return mark_of(s).generation != 0;
}

void recovery_continue(struct hf_splitter *s)
{
    struct recovery *r = &s->recovery;
    struct hf_recovery mark = mark_of(s);

    if (s->duty.call != NULL || mark.generation == 0)
        return;
    r->generation = mark.generation;
    r->n_shards = larger(r->n_shards, larger(mark.n_shards, 1));
    if (hf_consensus_shard(s->parts.consensus) == 0 && r->n_asked < n_to_ask(r, mark.n_shards != 0))
        ask(s, r->n_asked, HF_COMMAND_COMMON_PROGRESS, on_progress);
    else if (r->donor != 0 && r->image.len == 0)
        ask(s, r->donor, HF_COMMAND_COMMON_IMAGE, on_image);
    else
        survey_call(hf_lane_open_as_leader(s->parts.dispatcher, s->term), 0, NULL, &s->duty.call, on_surveyed, s);
}

void recovery_reset(struct hf_splitter *s)
{
    hf_buf_free(&s->recovery.image);
    s->recovery = (struct recovery){0};
}

/* ---- HF.SHARD MAP -------------------------------------------------------------------------------- */

/* The leader of a recovered shard is not in the map until shard 0 serves. */
static void add_leader(struct hf_map_shard *shard, const struct hf_view *view)
{
    for (const struct hf_view_member *m = view->members; m < view->members + view->n_members; m++) {
        uint32_t i = 0;

        while (i < shard->n_nodes && shard->nodes[i].id != m->id)
            i++;
        if (m->id != view->leader || i == HF_SHARD_NODES_MAX)
            continue;
        if (i == shard->n_nodes)
            shard->nodes[shard->n_nodes++] = (struct hf_map_node){.id = m->id, .is_voter = true};
        memcpy(shard->nodes[i].address, m->address, sizeof m->address);
    }
}

void recovery_reply_map(const struct hf_splitter *s, struct hf_reply *out)
{
    struct hf_mesh *mesh = s->parts.mesh;
    struct hf_map *map = hf_mesh_map(mesh) ? hf_map_copy(hf_mesh_map(mesh)) : NULL;
    struct hf_buf bytes = {0};

    for (uint32_t k = 0; map != NULL && k < map->n_shards; k++)
        if (k != hf_mesh_shard(mesh))
            add_leader(&map->shards[k], hf_mesh_view(mesh, k));
    if (map != NULL && hf_map_encode(map, &bytes))
        hf_reply_bulk(out, hf_buf_slice(&bytes));
    else
        hf_reply_null(out);
    hf_buf_free(&bytes);
    hf_free(map);
}
