/* shards.c: with several shards, makes the limits on keys, topics and tables apply to the whole cluster. While a limit
 * is set, each leader sends its sizes to the other leaders after its election and whenever they have changed. The reply
 * has the sizes of the receiver. An idle cluster therefore sends nothing, and a shard that is down counts as it last
 * did.
 *
 * report = u32 shard, u64 term, u64 version, u64 bytes of all topics, u64 SQL pages, (bytes topic, u64 its bytes)...
 *
 * The keys are listed under a name that no topic can have:
 * '/', u8 is_fixed, u8 policy, u8 n_shards. */
#include "apply/limit.h"
#include "command/usage.h"
#include "evictor/evictor.h"
#include "quota/internal.h"
#include "value/read.h"

#define SIZES_AT (4u + 8u + 8u)
/* Topics are omitted below this fraction of topic-max-bytes, divided by the number of shards. */
#define FLOOR_DIVISOR 100u
/* These bound the work of a leader, however many shards and topics there are. */
#define MS_PER_REPORT 10u
#define BYTES_PER_MS  1000u

struct exchange {
    struct hf_quota *q;
    uint32_t shard;
    uint64_t version;
};

static uint32_t own_shard(const struct hf_quota *q)
{
    return hf_mesh_shard(q->parts.mesh);
}

/* Returns NULL unless this node exchanges reports. */
static const struct hf_map *map_to_report_to(const struct hf_quota *q)
{
    const struct hf_map *map = hf_state_map(q->parts.state);
    bool has_limit = (q->limits.topic_bytes | q->limits.topics_bytes | q->limits.sql_bytes) != 0 ||
                     hf_state_limit(q->parts.state)->bytes != 0;

    return has_limit && q->term != 0 && !q->is_stopped && map != NULL && map->n_shards > 1 &&
                   own_shard(q) < map->n_shards
               ? map
               : NULL;
}

/* ---- this shard's report ------------------------------------------------------------------------- */

struct listing {
    uint64_t floor;
    struct hf_buf *to;
};

static bool put_topic(void *data, const struct sized_topic *t)
{
    const struct listing *l = data;

    if (t->bytes <= l->floor)
        return false;
    hf_buf_put_slice(l->to, t->name);
    hf_buf_put_u64(l->to, t->bytes);
    return true;
}

static void put_sizes(const struct hf_quota *q, const struct hf_map *map, struct hf_buf *to)
{
    struct hf_pages_totals totals = table_sizes_totals(q);
    struct hf_shard_keys keys = hf_evictor_own_keys(q->parts.evictor);
    uint64_t floor = q->limits.topic_bytes / FLOOR_DIVISOR / map->n_shards;
    /* Until its cleanup has ended, the pages include those of the other side of a split. */
    bool counts_pages = q->limits.sql_bytes != 0 && !map->shards[own_shard(q)].is_cleaning;

    hf_buf_put_u64(to, q->limits.topics_bytes != 0 ? q->topics.bytes : 0);
    hf_buf_put_u64(to, counts_pages ? totals.default_pages + totals.named_pages : 0);
    hf_buf_put_slice(to, hf_slice((uint8_t[]){'/', keys.is_fixed, keys.policy, keys.n_shards}, 4));
    hf_buf_put_u64(to, keys.bytes);
    if (q->limits.topic_bytes != 0)
        topic_sizes_walk(&q->topics, false, put_topic, &(struct listing){floor, to});
}

static struct hf_slice sizes_of(const struct hf_buf *report)
{
    return report->len != 0 ? hf_slice(report->data + SIZES_AT, report->len - SIZES_AT) : hf_slice_str("");
}

static void update_report(struct hf_quota *q, const struct hf_map *map)
{
    struct shard_sizes *s = &q->shards;
    uint64_t index = hf_state_applied_index(q->parts.state);
    bool has_fixed_keys = hf_evictor_own_keys(q->parts.evictor).is_fixed;
    struct hf_buf report = {0};

    if (index == s->index && q->topics.current_ns == s->measured_ns && has_fixed_keys == s->has_fixed_keys)
        return;
    s->index = index;
    s->has_fixed_keys = has_fixed_keys;
    s->measured_ns = q->topics.current_ns;
    hf_buf_put_u32(&report, own_shard(q));
    hf_buf_put_u64(&report, q->term);
    hf_buf_put_u64(&report, s->version + 1);
    put_sizes(q, map, &report);
    if (hf_slice_eq(sizes_of(&report), sizes_of(&s->report))) {
        hf_buf_free(&report);
        return;
    }
    hf_buf_free(&s->report);
    s->report = report;
    s->version++;
}

/* ---- the reports of the others ------------------------------------------------------------------- */

/* A request and a reply of the same leader can overtake each other. */
static void take_report(struct hf_quota *q, struct hf_slice report)
{
    struct hf_reader in = hf_reader(report);
    uint32_t shard = hf_read_u32(&in);
    uint64_t term = hf_read_u64(&in), version = hf_read_u64(&in);
    struct other_shard *other = &q->shards.others[shard % HF_SHARDS_MAX];

    if (in.failed || shard >= HF_SHARDS_MAX || shard == own_shard(q) ||
        (term == other->term && version <= other->version))
        return;
    other->term = term;
    other->version = version;
    other->report.len = 0;
    hf_buf_put(&other->report, report.ptr, report.len);
    q->shards.has_news = true;
}

static void add_elsewhere(struct topic_sizes *sizes, struct sized_topic *t, uint64_t bytes)
{
    if (t->elsewhere_bytes == 0 && bytes != 0) {
        t->next_shared = sizes->shared;
        sizes->shared = t;
    }
    t->elsewhere_bytes += hf_min_u64(bytes, INT64_MAX - t->elsewhere_bytes);
}

static void add_up(struct hf_quota *q)
{
    struct shard_sizes *s = &q->shards;

    s->has_news = false;
    s->topics_bytes = s->n_pages = 0;
    for (; q->topics.shared != NULL; q->topics.shared = q->topics.shared->next_shared)
        q->topics.shared->elsewhere_bytes = 0;
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++) {
        struct hf_reader in = hf_reader(sizes_of(&s->others[k].report));
        struct hf_shard_keys keys = {0};

        s->topics_bytes += hf_read_u64(&in);
        s->n_pages += hf_read_u64(&in);
        while (!in.failed && hf_reader_left(&in) != 0) {
            struct hf_slice name = hf_read_slice(&in);
            struct sized_topic *t = topic_sizes_find(&q->topics, 0, name);
            uint64_t bytes = hf_read_u64(&in);

            if (t != NULL)
                add_elsewhere(&q->topics, t, bytes);
            else if (name.len == 4 && name.ptr[0] == '/')
                keys = (struct hf_shard_keys){bytes, name.ptr[1] != 0, name.ptr[2], name.ptr[3]};
        }
        hf_evictor_set_keys(q->parts.evictor, k, keys);
    }
    quota_review(q);
}

/* ---- exchanging ---------------------------------------------------------------------------------- */

static bool on_report(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_quota *q = hook->data;

    if (map_to_report_to(q) == NULL) /* it begins its own exchange later */
        return false;
    take_report(q, req->args.at[1]);
    req->reply.buf.len = 0;
    hf_reply_bulk(&req->reply, hf_buf_slice(&q->shards.report));
    return false;
}

static void on_exchanged(void *data, struct hf_dispatch_req *req)
{
    const struct exchange *x = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice report = hf_take_bulk(&in);

    if (in.failed)
        return;
    take_report(x->q, report);
    x->q->shards.others[x->shard].received = x->version;
}

static void send_report(struct hf_quota *q, uint32_t shard)
{
    struct shard_sizes *s = &q->shards;
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SIZES), hf_buf_slice(&s->report)};
    struct exchange x = {q, shard, s->version};

    hf_lane_call(hf_lane_open(hf_mesh_dispatcher(q->parts.mesh, shard)), &s->others[shard].call,
                 &(struct hf_call_spec){.words = {words, 2}, .cb = on_exchanged, .data = &x, .data_size = sizeof x});
}

void shard_sizes_refresh(struct hf_quota *q)
{
    struct shard_sizes *s = &q->shards;
    const struct hf_map *map = map_to_report_to(q);
    uint64_t now_ms = q->parts.env->boot_ms(q->parts.env);

    if (map == NULL) {
        shard_sizes_forget(q);
        return;
    }
    s->is_in_use = true;
    /* A round may have found a topic that the reports have already. */
    if (s->has_news || q->topics.n_added != s->n_added)
        add_up(q);
    s->n_added = q->topics.n_added;
    if (now_ms < s->due_ms || q->topics.current_ns == 0)
        return;
    update_report(q, map);
    s->due_ms = now_ms + (map->n_shards - 1) * (MS_PER_REPORT + s->report.len / BYTES_PER_MS);
    for (uint32_t k = 0; k < map->n_shards; k++)
        if (k != own_shard(q) && s->others[k].call == NULL && s->others[k].received != s->version)
            send_report(q, k);
}

void shard_sizes_forget(struct hf_quota *q)
{
    struct shard_sizes *s = &q->shards;

    if (!s->is_in_use && !s->has_news)
        return;
    for (struct other_shard *other = s->others; other < s->others + HF_SHARDS_MAX; other++) {
        hf_call_cancel(&other->call);
        hf_buf_free(&other->report);
    }
    hf_buf_free(&s->report);
    *s = (struct shard_sizes){.hook = s->hook, .version = s->version};
    add_up(q);
}

void shard_sizes_start(struct hf_quota *q)
{
    q->shards.hook = (struct hf_command_hook){.data = q,
                                              .command = hf_command_internal(hf_slice_str(HF_COMMAND_SIZES)),
                                              .is_for_leader = true,
                                              .on_reply = on_report};
    hf_dispatcher_add_hook(q->parts.dispatcher, &q->shards.hook);
}
