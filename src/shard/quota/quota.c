/* quota.c: connects the parts of this folder, and on the leader keeps HF_SETTING_SHORTAGE current. */
#include "base/mem.h"
#include "command/hidden.h"
#include "command/shortage.h"
#include "quota/internal.h"

#include <inttypes.h>
#include <stdlib.h>

#define TICK_MS   100u
#define REVIEW_MS 1000u
/* Of the setting, without the flags and limits. Further topics at their limit are refused only before the log. */
#define NAMES_BYTES_MAX (HF_SETTING_VALUE_MAX - 48)

/* ---- the leader's decision ----------------------------------------------------------------------- */

struct full_topics {
    const struct hf_quota *q;
    struct hf_buf names; /* of struct hf_slice */
};

static bool add_if_full(void *data, const struct sized_topic *t)
{
    struct full_topics *full = data;

    if (t->bytes < full->q->limits.topic_bytes)
        return false;
    hf_buf_put(&full->names, &t->name, sizeof t->name);
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)b, *(const struct hf_slice *)a);
}

/* The names are sorted, so that the setting changes only with their set. Most of the root's precede the tenants'. */
static void put_full_topics(const struct hf_quota *q, struct hf_buf *to)
{
    struct full_topics full = {.q = q};
    struct hf_slice *names;
    size_t n;

    topic_sizes_walk(&q->topics, false, add_if_full, &full);
    topic_sizes_walk(&q->topics, true, add_if_full, &full);
    for (const struct sized_topic *t = q->topics.shared; t != NULL; t = t->next_shared)
        if (t->bytes < q->limits.topic_bytes && quota_is_topic_full(q, t))
            hf_buf_put(&full.names, &t->name, sizeof t->name);
    names = (void *)full.names.data;
    n = full.names.len / sizeof *names;
    if (n > 1)
        qsort(names, n, sizeof *names, compare_names);
    for (size_t i = 0; i < n && to->len + 1 + names[i].len <= NAMES_BYTES_MAX; i++)
        hf_buf_printf(to, " %.*s", (int)names[i].len, (const char *)names[i].ptr);
    hf_buf_free(&full.names);
}

static void put_holder_limits(const struct hf_quota *q, struct hf_buf *to)
{
    const struct holders *all = &q->holders;
    uint64_t topics_max_bytes = q->disks.topics != 0 ? all->reserve_max_bytes : all->max_bytes;

    hf_buf_printf(to, "/%" PRIu64 "/%" PRIu64, all->max_bytes, quota_are_topics_full(q) ? 0 : topics_max_bytes);
}

static void put_shortage(const struct hf_quota *q, struct hf_buf *to)
{
    struct hf_quota_disks root = holders_disks_for(q, holders_root_bytes(q));
    struct hf_buf names = {0};
    unsigned flags = 0;

    if (q->limits.topic_bytes != 0)
        put_full_topics(q, &names);
    if (q->holders.is_divided)
        flags |= HF_SHORTAGE_DIVIDED;
    if (root.low != 0)
        flags |= HF_SHORTAGE_LOW;
    if (q->disks.critical != 0)
        flags |= HF_SHORTAGE_CRITICAL;
    if (root.low != 0 || root.topics != 0 || quota_are_topics_full(q))
        flags |= HF_SHORTAGE_TOPICS;
    if (names.len != 0)
        flags |= HF_SHORTAGE_NAMED;
    if (flags != 0)
        hf_buf_printf(to, "%u", flags);
    if (q->holders.is_divided)
        put_holder_limits(q, to);
    hf_buf_put(to, names.data, names.len);
    hf_buf_free(&names);
}

/* The next review repeats a write that has failed. */
static void on_recorded(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    (void)fate;
    (void)reply;
    ((struct hf_quota *)req->data)->n_proposed--;
    hf_free(req);
}

static void propose(struct hf_quota *q, struct hf_slice value)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), hf_slice_str(HF_SETTING_SHORTAGE), value};
    struct hf_propose_req *req = hf_malloc(sizeof *req);

    *req = (struct hf_propose_req){.data = q, .cb = on_recorded};
    if (hf_command_plan(hf_command_internal(words[0]), &q->plan, &(struct hf_args){words, 3}) != 0 ||
        hf_propose(q->parts.proposer, req, &q->plan) != 0) {
        hf_free(req);
        return;
    }
    q->n_proposed++;
    q->proposed.len = 0;
    hf_buf_put(&q->proposed, value.ptr, value.len);
}

static void record_shortage(struct hf_quota *q)
{
    struct hf_buf value = {0};

    if (q->term == 0 || q->topics.current_ns == 0)
        return;
    put_shortage(q, &value);
    if (!hf_slice_eq(hf_buf_slice(&value), hf_buf_slice(q->n_proposed != 0 ? &q->proposed : &q->applied)))
        propose(q, hf_buf_slice(&value));
    hf_buf_free(&value);
}

void quota_review(struct hf_quota *q)
{
    if (!q->is_active || q->is_stopped)
        return;
    q->reviewed_ms = q->parts.env->boot_ms(q->parts.env);
    holders_update_limits(q);
    record_shortage(q);
    quota_update_reports(q);
    quota_update_sql_room(q);
}

/* ---- events -------------------------------------------------------------------------------------- */

static void on_timer(struct hf_timer *timer)
{
    struct hf_quota *q = timer->data;

    topic_sizes_refresh(q);
    table_sizes_refresh(q);
    database_sizes_refresh(q);
    shard_sizes_refresh(q);
    holders_refresh(q);
    if (q->parts.env->boot_ms(q->parts.env) >= q->reviewed_ms + REVIEW_MS)
        quota_review(q);
    q->parts.env->timer_start(q->parts.env, timer, TICK_MS);
}

void hf_quota_on_role(void *data, uint64_t led_term)
{
    struct hf_quota *q = data;

    q->term = 0;
    shard_sizes_forget(q);
    q->term = led_term;
    q->reviewed_ms = 0;
}

void hf_quota_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_quota *q = data;

    if (q->is_active && hf_slice_is(name, HF_SETTING_OWN_SHARD))
        topic_sizes_doubt(q);
    if (!hf_slice_is(name, HF_SETTING_SHORTAGE))
        return;
    q->applied.len = 0;
    hf_buf_put(&q->applied, value.ptr, value.len);
    q->reviewed_ms = 0;
}

void hf_quota_set_disks(struct hf_quota *q, struct hf_quota_disks disks)
{
    if (memcmp(&disks, &q->disks, sizeof disks) == 0)
        return;
    q->disks = disks;
    quota_review(q);
    hf_dispatcher_wake_growing(q->parts.dispatcher);
}

void hf_quota_set_tenants(struct hf_quota *q, const struct hf_quota_tenants *tenants)
{
    q->tenants = *tenants;
}

static void activate(struct hf_quota *q)
{
    q->is_active = true;
    space_command_start(q);
    hf_dispatcher_set_space_guard(q->parts.dispatcher, &(struct hf_space_guard){q, quota_check, quota_refuse_for_disk,
                                                                                quota_find_lack, &q->sql_room});
    topic_sizes_start(q);
    shard_sizes_start(q);
    q->parts.env->timer_start(q->parts.env, &q->timer, 0);
}

void hf_quota_set_limits(struct hf_quota *q, struct hf_quota_limits limits)
{
    if (q->is_stopped)
        return;
    if (!q->is_active)
        activate(q);
    q->limits = limits;
    q->shards.index = 0;
    quota_review(q);
    hf_dispatcher_wake_growing(q->parts.dispatcher);
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_quota *hf_quota_open(const struct hf_quota_parts *parts)
{
    struct hf_quota *q = hf_calloc(1, sizeof *q);

    q->parts = *parts;
    q->timer = (struct hf_timer){.data = q, .cb = on_timer, .is_lax = true};
    q->tables.worker.name = "hf-sizes";
    return q;
}

void hf_quota_stop(struct hf_quota *q)
{
    if (q == NULL)
        return;
    q->is_stopped = true;
    q->parts.env->timer_stop(q->parts.env, &q->timer);
    shard_sizes_forget(q);
    space_command_stop(q);
    if (q->is_active)
        hf_dispatcher_remove_listener(q->parts.dispatcher, &q->topics.listener);
    hf_dispatcher_set_space_guard(q->parts.dispatcher, &(struct hf_space_guard){0});
    atomic_store(&q->tables.is_canceled, true);
    hf_worker_close(&q->tables.worker);
}

void hf_quota_close(struct hf_quota *q)
{
    if (q == NULL)
        return;
    topic_sizes_free(&q->topics);
    hf_btree_sizes_free(&q->tables.known);
    database_sizes_free(&q->databases);
    holders_free(&q->holders);
    hf_buf_free(&q->applied);
    hf_buf_free(&q->proposed);
    hf_plan_free(&q->plan);
    hf_free(q);
}
