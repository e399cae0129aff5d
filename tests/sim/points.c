/* points.c: the checks of the restore points in the archive of a cluster with several shards. Each is one instant:
 *
 * - Each slot has one owner, and all shards have the same position in the common log.
 * - If it lacks a write, it lacks every write that was sent after that one had been acknowledged.
 *
 * The last point that all histories can restore has every acknowledged write. */
#include "archive/point.h"
#include "sim/kafka.h"
#include "sim/sim.h"
#include "topic/errors.h"

#include <inttypes.h>

struct write {
    const struct shard *shard;
    uint64_t index, sent_ms, acknowledged_ms;
};

/* Such a reply may come from the child of a canceled split, which no point includes. */
static bool is_refused_batch(const struct request *r)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&r->req.reply.buf));

    return hf_slice_is(r->words[0], "_produce") && hf_sim_read_array(&in) == 1 && hf_sim_read_array(&in) == 4 &&
           hf_sim_read_int(&in) != HF_KAFKA_NONE;
}

void hf_sim_note_write(struct sim *s, const struct request *r)
{
    struct write w = {r->shard, r->req.index, r->started_ms, hf_sim_now_ms(s)};

    if (s->archive.disk && s->may_split && !is_refused_batch(r))
        hf_buf_put(&s->archive.writes, &w, sizeof w);
}

static bool includes(const struct hf_archive_point *p, const struct write *w)
{
    return w->shard->id < p->n_shards && w->index <= p->shards[w->shard->id].index;
}

/* Returns the time at which the first write that the point lacks was acknowledged, or UINT64_MAX. */
static uint64_t check_order(struct sim *s, const struct hf_archive_point *p)
{
    const struct write *all = (const struct write *)(const void *)s->archive.writes.data;
    uint64_t lacks_ms = UINT64_MAX, has_ms = 0;

    for (size_t i = 0; i < s->archive.writes.len / sizeof *all; i++) {
        if (includes(p, &all[i]) && all[i].sent_ms > has_ms)
            has_ms = all[i].sent_ms;
        else if (!includes(p, &all[i]) && all[i].acknowledged_ms < lacks_ms)
            lacks_ms = all[i].acknowledged_ms;
    }
    if (lacks_ms < has_ms)
        hf_sim_complain(s,
                        "the restore point at index %" PRIu64 " lacks a write that ended at %" PRIu64
                        " ms, and has one that began at %" PRIu64,
                        p->shards[0].index, lacks_ms, has_ms);
    return lacks_ms;
}

static void check_shards(struct sim *s, const struct hf_archive_point *p)
{
    const struct shard_map *first = hf_sim_map_at(s->shards[0], p->shards[0].index);

    if (!first || first->map->n_shards != p->n_shards || first->map->split.is_pending) {
        hf_sim_complain(s, "the restore point at index %" PRIu64 " does not have the shards of its map",
                        p->shards[0].index);
        return;
    }
    for (uint32_t id = 1; id < p->n_shards; id++) {
        const struct shard *sh = hf_sim_shard(s, id);
        const struct shard_map *m = hf_sim_map_at(sh, p->shards[id].index);
        char history[HF_ARCHIVE_HISTORY_SIZE];

        hf_format_hex(history, sh->incarnation, sizeof sh->incarnation);
        if (strcmp(history, p->shards[id].history) != 0 || p->shards[id].index <= sh->fork_index ||
            p->shards[id].index > sh->applied || m->map->version != first->map->version ||
            hf_sim_position_at(sh, p->shards[id].index) != hf_sim_position_at(s->shards[0], p->shards[0].index))
            hf_sim_complain(s, "shard %u has another common state than shard 0 in the restore point at index %" PRIu64,
                            id, p->shards[0].index);
    }
}

static void check_last(struct sim *s, const struct hf_archive *archive)
{
    struct hf_archive_catalogs all = {.archive = *archive};
    struct hf_object_call call = {0};
    struct hf_archive_choice last;
    int rc = hf_archive_point_find(&all, archive->history, INT64_MAX, NULL, &last, &call);

    if (rc != 0)
        hf_sim_complain(s, "no point of the archive can be restored: %s %s", call.why, last.skipped);
    else if (check_order(s, &last.point) != UINT64_MAX)
        hf_sim_complain(s, "the last restore point lacks an acknowledged write: %s", last.skipped);
    for (uint64_t i = 0; rc == 0 && i < last.point.n_shards; i++) {
        const struct hf_archive_catalog *c;

        if (hf_archive_catalogs_get(&all, last.point.shards[i].history, &c, &call) != 0 ||
            !hf_archive_base_for(c, last.point.shards[i].index))
            hf_sim_complain(s, "shard %" PRIu64 " cannot restore the point that was chosen", i);
    }
    hf_archive_catalogs_free(&all);
}

void hf_sim_check_points(struct sim *s)
{
    const struct node *leader = hf_sim_leader_of(s, s->shards[0]);
    const struct hf_map *map = hf_sim_map(s->shards[0]);
    struct hf_archiver_status status;
    struct hf_archive_points points;
    struct hf_object_call call = {0};
    struct hf_archive_point point;
    struct hf_archive archive;
    int rc;

    if (!s->archive.disk || !leader || !map || map->n_shards < 2)
        return;
    hf_archiver_status(hf_replica_archiver(leader->node), &status);
    if (!*status.url)
        return;
    archive = hf_sim_archive_open(s, leader);
    rc = hf_archive_points_list(&archive, &points, &call);
    for (size_t i = 0; rc == 0 && i < points.n; i++) {
        rc = hf_archive_point_get(&archive, &points.at[i], &point, &call);
        if (rc != 0)
            break;
        s->tally[TALLY_POINT]++;
        check_shards(s, &point);
        (void)check_order(s, &point);
    }
    if (rc != 0)
        hf_sim_complain(s, "the restore points cannot be read: %s", call.why);
    check_last(s, &archive);
    hf_archive_points_free(&points);
    archive.store->close(archive.store);
}
