/* lineage.c: see lineage.h. */
#include "replay/lineage.h"

#include "base/mem.h"

struct hf_history *hf_lineage_find(const struct hf_lineage *l, const char *name)
{
    for (size_t i = 0; i < l->n; i++)
        if (strcmp(l->at[i].name, name) == 0)
            return &l->at[i];
    return NULL;
}

bool hf_lineage_is_replaced(const struct hf_lineage *l, const struct hf_history *h)
{
    for (const struct hf_history *other = l->at; other < l->at + l->n; other++)
        if (other->cluster == h->cluster && other->place.shard == h->place.shard &&
            other->place.generation > h->place.generation)
            return true;
    return false;
}

static void unite(struct hf_lineage *l, const struct hf_history *a, const struct hf_history *b)
{
    size_t from = b ? b->cluster : a->cluster, to = a->cluster;

    for (size_t i = 0; i < l->n; i++)
        if (l->at[i].cluster == from)
            l->at[i].cluster = to;
}

/* After a recovery of shard 0, the other shards name its new history. The points of the former one still name them. */
static int unite_by_last_point(struct hf_lineage *l, struct hf_archive a, const struct hf_history *first,
                               struct hf_object_call *call)
{
    struct hf_archive_points points;
    struct hf_archive_point point;
    int rc;

    memcpy(a.history, first->name, sizeof a.history);
    rc = hf_archive_points_list(&a, &points, call);
    if (rc == 0 && points.n != 0 && (rc = hf_archive_point_get(&a, &points.at[points.n - 1], &point, call)) == 0)
        for (uint64_t i = 0; i < point.n_shards; i++)
            unite(l, first, hf_lineage_find(l, point.shards[i].history));
    hf_archive_points_free(&points);
    return hf_archive_is_permanent(rc) ? 0 : rc;
}

int hf_lineage_load(const struct hf_archive *a, struct hf_slice names, struct hf_lineage *out,
                    struct hf_object_call *call)
{
    struct hf_archive one = *a;
    bool has_recovery = false;
    int rc = 0;

    out->n = names.len / HF_ARCHIVE_HISTORY_SIZE;
    out->at = hf_calloc(out->n + 1, sizeof *out->at);
    for (size_t i = 0; i < out->n; i++) {
        struct hf_history *h = &out->at[i];

        memcpy(one.history, names.ptr + i * sizeof one.history, sizeof one.history);
        memcpy(h->name, one.history, sizeof h->name);
        h->cluster = i;
        rc = hf_archive_shard_get(&one, &h->place, call);
        if (rc != 0 && rc != HF_E_PERM && !hf_archive_is_permanent(rc)) /* it may be another cluster's folder */
            return rc;
        h->is_sharded = rc == 0;
        h->place_rc = rc == HF_E_NOENT ? 0 : rc;
        has_recovery = has_recovery || (h->place.shard == 0 && h->place.generation != 0);
    }
    for (const struct hf_history *h = out->at; h < out->at + out->n; h++) {
        unite(out, h, hf_lineage_find(out, h->place.cluster));
        for (const struct hf_history *other = out->at; h->is_sharded && other < h; other++)
            if (strcmp(other->place.cluster, h->place.cluster) == 0) /* also if that history is gone */
                unite(out, h, other);
    }
    rc = 0;
    for (const struct hf_history *h = out->at; has_recovery && rc == 0 && h < out->at + out->n; h++)
        if (h->is_sharded && h->place.shard == 0)
            rc = unite_by_last_point(out, *a, h, call);
    return rc;
}
