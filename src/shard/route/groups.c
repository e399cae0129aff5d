/* groups.c: the subcommands of HF.GROUP that need the offsets of partitions in other shards. The command stays first in
 * its route, and a copy runs in an inner route.
 *
 * OFFSETS, DESCRIBE and LIST run first, and their replies have -1 for each lag that the group's shard cannot compute
 * (group/lags.c). These are then filled in, except where a shard is unreachable. RESET runs last, as `_group-reset`
 * with the collected offsets. */
#include <stdckdint.h>

#include "acl/caller.h"
#include "base/mem.h"
#include "group/group.h"
#include "group/ops.h"
#include "route/internal.h"
#include "value/read.h"

/* A lag that is missing from the reply. */
struct hole {
    struct hf_slice map; /* in the reply */
    size_t commits_at;   /* 1 + the position of its group's list in job.commits; 0 = none */
};

struct group_job {
    struct hf_route *route, *inner;
    struct hf_collection *collection;
    struct hf_ranges_query *query;
    struct hf_buf holes; /* struct hole */
    struct hf_buf commits;
    struct hf_lane_result result;
    bool is_done;
};

static struct hole *holes_of(const struct group_job *job, size_t *n)
{
    *n = job->holes.len / sizeof(struct hole);
    return (struct hole *)(void *)job->holes.data;
}

static void finish(struct group_job *job)
{
    job->is_done = true;
    route_resume(job->route);
}

static void submit(struct group_job *job, const struct hf_command *command, const struct hf_args *words,
                   void (*cb)(struct hf_dispatch_req *req))
{
    const struct hf_dispatch_req *whole = job->route->first;
    struct hf_dispatch_req *req = hf_dispatch_new_request(command, words, 0);

    req->data = job;
    req->cb = cb;
    req->counts_as = job->route->router->uncounted;
    req->level = whole->level;
    req->bound_ms = whole->bound_ms;
    req->user = whole->user;
    req->rights_era = whole->rights_era;
    job->inner = hf_route_open(job->route->router);
    job->inner->is_inner = true;
    hf_route_submit(job->inner, req);
}

static void take_result(struct group_job *job, struct hf_dispatch_req *req)
{
    hf_dispatch_format_error(req);
    job->result.reply = req->reply;
    job->result.outcome = req->outcome;
    hf_free(req);
}

/* ---- lags ---------------------------------------------------------------------------------------- */

/* _group-commits does not know the user (group_partitions_visit). */
static bool is_hidden(const struct group_job *job, struct hf_slice topic, int64_t offset)
{
    const struct hf_rights_user *user = job->route->first->user;

    return offset < 0 && user != NULL && (user->acl == NULL || !hf_acl_may_read_topic(user->acl, topic));
}

/* Calls cb for each offset of a hole. Returns false if they are unknown, or cb has returned false. */
static bool visit_offsets(const struct group_job *job, const struct hole *h,
                          bool (*cb)(void *data, struct hf_slice topic, int64_t partition, int64_t offset), void *data)
{
    struct hf_slice topic = hf_value_bulk(hf_value_field(h->map, "topic"));
    struct hf_reader in = hf_reader(hf_buf_slice(&job->commits));

    if (topic.len != 0)
        return cb(data, topic, hf_value_int(hf_value_field(h->map, "partition")),
                  hf_value_int(hf_value_field(h->map, "offset")));
    if (h->commits_at == 0)
        return false;
    (void)hf_read_bytes(&in, h->commits_at - 1);
    for (uint32_t n = hf_take_array(&in); n != 0; n--) {
        int64_t partition, offset;

        hf_take_tuple(&in, 3);
        topic = hf_take_bulk(&in);
        partition = hf_take_int(&in);
        offset = hf_take_int(&in);
        if (in.failed || (!is_hidden(job, topic, offset) && !cb(data, topic, partition, offset)))
            return false;
    }
    return !in.failed;
}

struct sum {
    const struct hf_ranges *ranges;
    int64_t lag, end;
};

static bool add_lag(void *data, struct hf_slice topic, int64_t partition, int64_t offset)
{
    struct sum *sum = data;
    const struct hf_range *range = hf_ranges_find(sum->ranges, topic, partition);

    if (range == NULL)
        return false;
    sum->end = range->end;
    return !ckd_add(&sum->lag, sum->lag, hf_range_lag(range, offset));
}

static void fill_holes(void *data, const struct hf_ranges *ranges)
{
    struct group_job *job = data;
    size_t n;
    const struct hole *holes = holes_of(job, &n);

    job->query = NULL;
    for (size_t i = 0; i < n; i++) {
        struct sum sum = {.ranges = ranges};

        if (!visit_offsets(job, &holes[i], add_lag, &sum))
            continue;
        hf_reply_set_int(&job->result.reply, hf_value_field(holes[i].map, "lag"), sum.lag);
        hf_reply_set_int(&job->result.reply, hf_value_field(holes[i].map, "end"), sum.end);
    }
    finish(job);
}

static bool add_topic(void *data, struct hf_slice topic, int64_t partition, int64_t offset)
{
    struct hf_buf *topics = data;
    size_t n = topics->len / sizeof topic;

    (void)partition;
    (void)offset;
    if (n == 0 || !hf_slice_eq(((const struct hf_slice *)(void *)topics->data)[n - 1], topic))
        hf_buf_put(topics, &topic, sizeof topic);
    return true;
}

static void collect_ends(struct group_job *job)
{
    struct hf_router *r = job->route->router;
    struct hf_buf topics = {0};
    size_t n;
    const struct hole *holes = holes_of(job, &n);

    for (size_t i = 0; i < n; i++)
        (void)visit_offsets(job, &holes[i], add_topic, &topics);
    if (topics.len == 0) {
        fill_holes(job, &(struct hf_ranges){0});
        return;
    }
    job->query =
        hf_collect_ranges(r, (void *)topics.data, topics.len / sizeof(struct hf_slice), r->timeout_ms, fill_holes, job);
    hf_buf_free(&topics);
}

static void on_commits(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct group_job *job = data;
    size_t n;
    struct hole *holes = holes_of(job, &n);

    job->collection = NULL;
    for (uint32_t shard = 0; shard < n_shards; shard++) {
        struct hf_reader in = hf_reader(replies[shard]);

        (void)hf_take_array(&in);
        for (size_t i = 0; i < n && !in.failed; i++) {
            struct hf_slice list = hf_take_value(&in);

            if (hf_reply_first_tag(list) != HF_REPLY_ARRAY)
                continue;
            holes[i].commits_at = job->commits.len + 1;
            hf_buf_put(&job->commits, list.ptr, list.len);
        }
    }
    collect_ends(job);
}

static void collect_commits(struct group_job *job)
{
    struct hf_router *r = job->route->router;
    const struct hf_map *map = hf_mesh_map(r->parts.mesh);
    size_t n;
    const struct hole *holes = holes_of(job, &n);
    struct hf_args words = {hf_calloc(n + 1, sizeof *words.at), (uint32_t)n + 1};
    uint64_t shards = 0;

    words.at[0] = hf_slice_str("_group-commits");
    for (size_t i = 0; i < n; i++) {
        words.at[i + 1] = hf_value_bulk(hf_value_field(holes[i].map, "name"));
        shards |= UINT64_C(1) << (map ? map->owners[hf_group_slot(words.at[i + 1])] : 0);
    }
    job->collection = hf_collect(r, &words, shards, HF_READ_LINEARIZABLE, on_commits, job);
    hf_free(words.at);
}

static void on_read(struct hf_dispatch_req *req)
{
    struct group_job *job = req->data;
    bool has_offsets = req->command == job->route->router->offsets;
    struct hf_reader in;
    uint32_t n = 1;

    take_result(job, req);
    in = hf_reader(hf_buf_slice(&job->result.reply.buf));
    if (hf_reply_first_tag(hf_buf_slice(&job->result.reply.buf)) == HF_REPLY_ARRAY)
        n = hf_take_array(&in);
    for (; n != 0 && !in.failed; n--) {
        struct hole h = {.map = hf_take_value(&in)};
        struct hf_slice lag = hf_value_field(h.map, "lag");

        if (lag.len != 0 && hf_value_int(lag) < 0)
            hf_buf_put(&job->holes, &h, sizeof h);
    }
    if (has_offsets || job->holes.len == 0)
        collect_ends(job);
    else
        collect_commits(job);
}

/* ---- RESET --------------------------------------------------------------------------------------- */

static void on_reset(struct hf_dispatch_req *req)
{
    struct group_job *job = req->data;

    take_result(job, req);
    finish(job);
}

static void reset(void *data, const struct hf_ranges *ranges)
{
    struct group_job *job = data;
    const struct hf_args *args = &job->route->first->args;
    struct hf_args words = {memcpy(hf_calloc(args->n, sizeof *args->at), args->at, args->n * sizeof *args->at),
                            args->n};
    struct hf_buf bounds = {0};

    job->query = NULL;
    hf_buf_put_u64(&bounds, ranges->n != 0 ? ranges->at[0].topic_id : 0);
    for (uint32_t i = 0; ranges->n != 0 && i < ranges->at[0].n_partitions; i++) {
        const struct hf_range *range = hf_ranges_find(ranges, args->at[3], i);

        hf_buf_put_u64(&bounds, range ? (uint64_t)range->first : UINT64_MAX);
        hf_buf_put_u64(&bounds, range ? (uint64_t)range->end : UINT64_MAX);
    }
    for (size_t i = 0; i < ranges->n; i++) {
        for (struct hf_reader in = hf_reader(ranges->at[i].gaps); hf_reader_left(&in) >= sizeof(int64_t);) {
            hf_buf_put_u64(&bounds, (uint64_t)HF_GROUP_GAP_TAG(ranges->at[i].partition));
            hf_buf_put_u64(&bounds, hf_read_u64(&in));
        }
    }
    words.at[0] = hf_slice_str("_group-reset");
    words.at[1] = hf_buf_slice(&bounds);
    submit(job, hf_command_internal(words.at[0]), &words, on_reset);
    hf_buf_free(&bounds);
    hf_free(words.at);
}

/* ---- the route ----------------------------------------------------------------------------------- */

bool groups_have_lags(const struct hf_route *route)
{
    const struct hf_router *r = route->router;
    const struct hf_command *command = route->first->command;

    return (command == r->offsets || command == r->describe || command == r->groups) && !route->is_inner;
}

bool groups_start(struct hf_route *route)
{
    struct hf_router *r = route->router;
    const struct hf_dispatch_req *req = route->first;
    struct group_job *job = route->job;

    if (job && job->is_done) {
        struct hf_lane_result result = job->result;

        job->result = (struct hf_lane_result){0};
        route_deliver(route, &result);
        return true;
    }
    if (job || !route_is_idle(route))
        return false;
    job = route->job = hf_calloc(1, sizeof *job);
    job->route = route;
    job->result.started_ns = r->parts.env->boot_ns(r->parts.env);
    if (req->command == r->reset)
        job->query = hf_collect_ranges(r, &req->args.at[3], 1, r->timeout_ms, reset, job);
    else
        submit(job, req->command, &req->args, on_read);
    return false;
}

void groups_free(struct hf_route *route)
{
    struct group_job *job = route->job;

    if (job == NULL)
        return;
    if (job->inner)
        hf_route_close(job->inner, NULL);
    hf_collect_cancel(job->collection);
    hf_collect_ranges_cancel(job->query);
    hf_buf_free(&job->holes);
    hf_buf_free(&job->commits);
    hf_reply_free(&job->result.reply);
    hf_free(job);
    route->job = NULL;
}
