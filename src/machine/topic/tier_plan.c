/* tier_plan.c: finds the segments to upload, and those whose local retention is over.
 *
 * Both happen in the order of a partition, so its segments are REMOTE, then UPLOADED, then the rest, and the boundaries
 * are found by binary search. A change of cleanup.policy can disturb that order. A segment may then stay on
 * the local disks for longer, but never leaves them too early. */
#include "topic/tier.h"

#include "topic/state.h"
#include "topic/visit.h"

struct planner {
    struct hf_store *store;
    struct hf_visit *visit;
    struct hf_tier_plan *plan;
    struct topic topic;
    struct partition partition;
};

/* An object of another owner does not count as an upload, even after adoption: that owner may have deleted it. */
static enum hf_segment_place place_of(const struct planner *p, const struct hf_segment *file)
{
    bool is_foreign =
        file->place == HF_SEGMENT_UPLOADED && !hf_tier_has_written(&p->plan->state, p->plan->owner, file->object);

    return is_foreign ? HF_SEGMENT_LOCAL : file->place;
}

static bool get_closed(const struct planner *p, uint64_t rank, struct segment *g, struct hf_segment *file)
{
    return segment_at(p->store, &p->partition, rank, g) && g->is_closed && hf_segment_get(p->store, g->id, file);
}

/* Returns the rank of the first segment in [low, high) that has not reached this place, or else high. */
static uint64_t find_first_before(const struct planner *p, uint64_t low, uint64_t high, enum hf_segment_place place)
{
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        struct hf_segment file;
        struct segment g;

        if (get_closed(p, middle, &g, &file) && place_of(p, &file) >= place)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct hf_tier_segment describe(const struct planner *p, const struct hf_segment *file)
{
    return (struct hf_tier_segment){.realm = p->visit->subject.realm,
                                    .topic = p->topic.id,
                                    .revision = p->topic.revision,
                                    .partition = p->partition.index,
                                    .segment = *file};
}

static int64_t local_limit(const struct planner *p, enum topic_setting local, enum topic_setting total)
{
    return p->topic.settings[p->topic.settings[local] == -2 ? total : local];
}

struct retained {
    int64_t missing_bytes;
    uint64_t first; /* rank */
};

static bool retain_segment(void *data, const struct hf_item *item)
{
    struct retained *r = data;

    r->missing_bytes -= segment_decode(item).bytes;
    r->first--;
    return r->missing_bytes > 0;
}

/* Returns the rank of the first segment in [low, n) that local.retention.bytes keeps. */
static uint64_t find_first_retained(const struct planner *p, uint64_t low, uint64_t n)
{
    int64_t bytes = local_limit(p, TOPIC_LOCAL_RETENTION_BYTES, TOPIC_RETENTION_BYTES);
    struct retained r = {.missing_bytes = bytes - p->partition.tail_bytes, .first = n};

    if (bytes < 0 || bytes >= p->partition.bytes)
        return low;
    if (r.missing_bytes > 0)
        hf_store_items_walk(p->store, PART(&p->partition, PART_SEGMENTS), n - 1, n - low, true, retain_segment, &r);
    return r.first;
}

/* Returns the rank of the first segment that stays, and whether that one is in the tier. */
static bool plan_releases(struct planner *p, uint64_t *rank, uint64_t n)
{
    int64_t ms = local_limit(p, TOPIC_LOCAL_RETENTION_MS, TOPIC_RETENTION_MS);
    uint64_t retained = find_first_retained(p, *rank, n);
    struct hf_segment file;
    struct segment g;

    for (; get_closed(p, *rank, &g, &file) && place_of(p, &file) >= HF_SEGMENT_UPLOADED; ++*rank) {
        int64_t due_ms = *rank < retained ? p->visit->now_ms : ms < 0 ? INT64_MAX : hf_expiry_from_now(g.last_ms, ms);

        hf_visit_again(p->visit, due_ms > p->visit->now_ms ? due_ms : p->visit->now_ms);
        if (due_ms > p->visit->now_ms || p->plan->n_releases == HF_TIER_RELEASES_MAX)
            return true;
        p->plan->releases[p->plan->n_releases++] = describe(p, &file);
    }
    return false;
}

static void plan_partition(struct planner *p)
{
    uint64_t n = hf_store_items(p->store, PART(&p->partition, PART_SEGMENTS));
    uint64_t rank = find_first_before(p, 0, n, HF_SEGMENT_REMOTE);
    struct hf_segment file;
    struct segment g;

    if (rank == n)
        return;
    if (plan_releases(p, &rank, n))
        rank = find_first_before(p, rank, n, HF_SEGMENT_UPLOADED);
    for (; p->plan->n_uploads < p->plan->uploads_max && get_closed(p, rank, &g, &file) &&
           place_of(p, &file) < HF_SEGMENT_UPLOADED;
         rank++) {
        p->plan->uploads[p->plan->n_uploads++] = describe(p, &file);
        hf_visit_again(p->visit, p->visit->now_ms);
    }
}

static bool is_tiered(const struct topic *t)
{
    return t->settings[TOPIC_IS_TIERED] != 0;
}

/* A partition with more work is due again now, which is after those that are waiting, so a backlog starves no other. */
void hf_tier_visit(struct hf_visit *v, struct hf_tier_plan *plan)
{
    struct planner p = {.store = v->store, .visit = v, .plan = plan};

    if (!visit_partition(v, is_tiered, &p.topic, &p.partition) || p.partition.bytes == p.partition.tail_bytes)
        return;
    for (const struct hf_tier_segment *g = plan->uploads; g < plan->uploads + plan->n_uploads; g++)
        if (g->realm == v->subject.realm && g->topic == p.topic.id && g->partition == p.partition.index)
            return; /* a step can visit a subject twice */
    plan_partition(&p);
    if (plan->n_uploads == plan->uploads_max || plan->n_releases == HF_TIER_RELEASES_MAX)
        v->work += HF_VISIT_STEP_WORK;
}
