/* timeouts.c: the commands with which the leader ends rebalances, sessions and unused groups. */
#include "group/handlers.h"

#include "group/rebalance.h"
#include "group/visit.h"
#include "topic/topic.h"

#define TICKS_A_STEP        64u
#define SESSIONS_BYTES_SOFT (1u << 20) /* of one reply */

/* ---- deadlines and expiry ------------------------------------------------------------------------ */

static int64_t retention_ms(struct hf_store *s)
{
    return hf_topic_cluster_number(s, HF_DEFAULT_OFFSETS_RETENTION);
}

/* Returns the time from which `sweep` would delete something, unless the group or a topic changes. A group is not swept
 * before that, so a quiet one causes no entries. */
static int64_t useful_sweep_ms(struct hf_visit *v, const struct group *g)
{
    uint64_t n_offsets = group_offsets_count(g);
    int64_t retention = retention_ms(g->store);
    struct group_text key;

    v->work += (uint32_t)n_offsets;
    if (!group_offsets_are_current(g))
        return 0;
    if (hf_store_items(g->store, group_key(g, "mm", &key)) != 0 || (n_offsets != 0 && retention == 0))
        return HF_VISIT_NEVER;
    if (n_offsets == 0)
        return g->active_ms + (retention != 0 && retention < GROUP_SWEEP_MS ? retention : GROUP_SWEEP_MS);
    return hf_expiry_from_now(g->active_ms, retention > g->retention_ms ? retention : g->retention_ms);
}

static void check_group(struct hf_visit *v, struct group *g)
{
    if (g->sweep_ms <= v->now_ms)
        g->sweep_ms = useful_sweep_ms(v, g);
    if (!hf_visit_is_due(v, group_next_tick_ms(g), 0))
        return;
    hf_reply_array(v->out, 3);
    hf_reply_bulk_str(v->out, "_group-tick");
    hf_reply_int(v->out, retention_ms(v->store));
    hf_reply_bulk(v->out, g->name);
    hf_visit_again(v, v->now_ms);
    v->work += HF_VISIT_STEP_WORK / TICKS_A_STEP;
}

void hf_group_visit_timeouts(struct hf_visit *v)
{
    struct group g;

    /* Any group may have offsets in a topic that was deleted or replaced. */
    if (v->subject.kind == HF_SUBJECT_TOPIC && hf_store_items(v->store, GROUP_KEY_TICKS) != 0)
        v->add(v, (struct hf_subject){.kind = HF_SUBJECT_EVERYTHING}, v->now_ms + GROUP_SWEEP_MS);
    /* The end of a split begins a scan (R308). */
    if (v->subject.kind != HF_SUBJECT_GROUP || group_ownership(v->store, v->subject.name) != HF_OWNED)
        return;
    group_open_to_read(&g, v->store, v->subject.name);
    if (g.exists)
        check_group(v, &g);
    group_close(&g);
}

/* A retention of 0 keeps offsets for ever. A group stays while a member is about to join it. */
static void sweep(struct group *g, int64_t retention)
{
    struct group_text key;
    int64_t idle_ms = g->cx->now_ms - g->active_ms;
    bool has_expired = retention != 0 && idle_ms >= retention && idle_ms >= g->retention_ms, is_done;

    (void)group_offsets_prune(g, hf_slice(NULL, 0), &is_done);
    if (hf_store_items(g->store, group_key(g, "mm", &key)) == 0 && (has_expired || group_offsets_count(g) == 0))
        (void)group_delete(g);
    g->sweep_ms = g->cx->now_ms + (is_done ? GROUP_SWEEP_MS : 0);
    g->is_changed = true;
}

void group_apply_tick(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    int64_t retention;
    struct group g;

    if (!group_payload_is(in, GROUP_SHAPE_TICK))
        return;
    retention = hf_payload_int64(in);
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice name = hf_read_slice(in);

        if (group_ownership(cx->store, name) != HF_OWNED)
            continue;
        group_open(&g, cx, name);
        group_check_deadline(&g);
        if (g.exists && cx->now_ms >= g.sweep_ms)
            sweep(&g, retention);
        group_close(&g);
    }
    hf_reply_ok(out);
}

/* ---- sessions ------------------------------------------------------------------------------------ */

/* A session starts anew with each request of the member, and when the group answers those that were waiting. */
static uint64_t stamp_of(const struct group *g, const struct group_member *m)
{
    return m->stamp > g->released || m->is_invited ? m->stamp : g->released;
}

static void reply_sessions(const struct group *g, struct hf_reply *out)
{
    uint32_t n = 0;
    size_t mark;

    hf_reply_array(out, 3);
    hf_reply_bulk(out, g->name);
    hf_reply_int(out, g->generation);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (struct group_members it = {.wants_invited = true}; group_members_next(g, &it);) {
        if (group_member_is_waiting(g, &it.m))
            continue;
        hf_reply_array(out, 3);
        hf_reply_bulk(out, group_text(&it.m.id));
        hf_reply_int(out, (int64_t)stamp_of(g, &it.m));
        hf_reply_int(out, it.m.session_ms);
        n++;
    }
    hf_reply_end(out, mark, n);
}

/* A reply ends only between two log entries, so that `since` skips no group. */
void group_read_sessions(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t since = group_word_int(args, 1);
    struct hf_bound bound = {.place = hf_score_order((double)since), .is_after = true};
    unsigned outer = hf_broker_enter(cx->store);
    uint64_t rank = hf_store_items_before(cx->store, GROUP_KEY_CHANGES, &bound);
    struct hf_reply groups = {0};
    struct group_text name;
    struct hf_item item;
    struct group g;
    uint32_t n = 0;
    bool has_more;

    while ((has_more = hf_store_item_at(cx->store, GROUP_KEY_CHANGES, rank++, &item))) {
        int64_t index = (int64_t)hf_item_score(&item);

        if (index != since && groups.buf.len >= SESSIONS_BYTES_SOFT)
            break;
        since = index;
        group_text_set(&name, item.name);
        if (group_ownership(cx->store, group_text(&name)) == HF_FOREIGN)
            continue;
        group_open_to_read(&g, cx->store, group_text(&name));
        reply_sessions(&g, &groups);
        group_close(&g);
        n++;
    }
    hf_store_select(cx->store, outer);
    hf_reply_array(out, 3);
    hf_reply_int(out, since);
    hf_reply_int(out, has_more);
    hf_reply_array(out, n);
    hf_buf_put(&out->buf, groups.buf.data, groups.buf.len);
    hf_reply_free(&groups);
}

/* The first removal may release the members that wait, so stamps are compared with the group as it was. */
void group_apply_expel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct group g, before;
    struct group_member m;
    int64_t n_removed = 0;
    bool is_current;

    if (!group_payload_is(in, GROUP_SHAPE_EXPEL))
        return;
    group_open(&g, cx, hf_read_slice(in));
    before = g;
    is_current =
        (hf_payload_int64(in) == g.generation || g.is_consumer) && group_ownership(cx->store, g.name) != HF_FOREIGN;
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice id = hf_read_slice(in);
        uint64_t stamp = hf_read_u64(in);

        if (is_current && group_member_get(&g, id, &m) && stamp_of(&before, &m) == stamp) {
            group_remove(&g, &m);
            n_removed++;
        }
    }
    group_try_complete(&g);
    group_close(&g);
    hf_reply_int(out, n_removed);
}
