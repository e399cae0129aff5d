/* model_common.c: the model of a shard that follows the common log. It copies the leases, the sessions and the function
 * that the model of shard 0 had after the entry that made a change. Of the effects, it decodes only the steps of
 * restore points, because a point ends a batch (R251). */
#include "common/common.h"
#include "sim/model_private.h"

static void hold(struct hf_model *m, struct model_thing *first)
{
    for (struct model_thing *t = first; t; t = t->next)
        if (hf_model_span_at(m, t, m->index))
            hf_model_change(m, t)->is_held = true;
}

void hf_model_become_child(struct hf_model *m, struct hf_model *origin, uint32_t shard, uint64_t position)
{
    m->shard = shard;
    if (m->origin)
        return;
    m->origin = origin;
    m->position = position;
    m->followed = m->index;
    hold(m, m->leases);
    hold(m, m->sessions);
}

void hf_model_set_sharded(struct hf_model *m, bool is_sharded)
{
    m->is_sharded = is_sharded;
}

/* The shard was marked as absent before this id was issued, and has not received the end of the mark (R472). */
static bool is_deferred(const struct hf_model *m, uint64_t id)
{
    uint64_t since = UINT64_MAX;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&m->origin->absences)); hf_reader_left(&in) != 0;) {
        uint64_t revision = hf_read_u64(&in), shards = hf_read_u64(&in);

        if (revision >> 16 > m->followed)
            break;
        if (!(shards >> m->shard & 1))
            since = UINT64_MAX;
        else if (since == UINT64_MAX)
            since = revision;
    }
    return since < id;
}

bool hf_model_awaits(const struct hf_model *m, uint64_t id)
{
    return m->origin && (id >> 16 > m->followed || is_deferred(m, id));
}

static void follow_things(struct hf_model *m, const struct model_thing *theirs, struct model_thing **first,
                          struct model_thing **last, uint64_t index)
{
    struct model_thing *own = *first;

    for (const struct model_thing *t = theirs; t && t->id >> 16 <= index; t = t->next) {
        const struct model_span *span = hf_model_span_at(m->origin, t, index);
        struct model_thing *copy = hf_model_thing(own, t->id);
        struct model_span *changed;

        own = copy ? copy : own;
        if (!span && copy && hf_model_span_at(m, copy, m->index))
            hf_model_change(m, copy)->is_ended = true;
        if (!span || (copy && span->index != index))
            continue;
        if (!copy) {
            copy = hf_model_add(m, first, last);
            copy->id = t->id;
            hf_model_change(m, copy)->lowest_seq = 1;
        }
        changed = hf_model_change(m, copy);
        changed->is_held = true;
        changed->ttl_ms = span->ttl_ms;
        changed->expires_at_ms = m->now_ms + span->expires_at_ms - hf_model_log_time_at(m->origin, index);
    }
}

/* R250 */
static bool is_point_unbroken(const struct hf_model *m)
{
    return m->point.term == m->term && (uint64_t)m->now_ms < m->point.until_ms;
}

static void begin_point(struct hf_model *m, uint64_t id, uint64_t ms)
{
    m->point = (struct hf_point){.id = id, .term = m->term, .until_ms = (uint64_t)m->now_ms + ms};
}

static void run_hold(struct hf_model *m, struct hf_reader *in)
{
    uint64_t id = hf_read_u64(in), ms;

    (void)hf_read_u64(in);
    ms = hf_read_u64(in);
    if (m->point.id == id ? m->point.until_ms != 0 : !is_point_unbroken(m) && m->point.index != m->index)
        begin_point(m, id, ms < HF_POINT_HOLD_MS_MAX ? ms : HF_POINT_HOLD_MS_MAX);
}

static void follow_point(struct hf_model *m, struct hf_reader *effects)
{
    while (hf_reader_left(effects) != 0) {
        struct hf_slice name, step;
        int64_t id;

        (void)hf_read_u8(effects);
        name = hf_read_slice(effects);
        step = hf_read_slice(effects);
        if (!hf_slice_is(name, HF_SETTING_POINT) || step.len == 0 ||
            !hf_parse_int64(hf_slice(step.ptr + 1, step.len - 1), &id))
            continue;
        if (step.ptr[0] == 'p') {
            begin_point(m, (uint64_t)id, HF_POINT_PAUSE_MS);
        } else {
            bool is_kept = m->point.id == (uint64_t)id && is_point_unbroken(m);

            m->point = (struct hf_point){.id = (uint64_t)id, .index = is_kept ? m->index : 0};
        }
    }
}

static void run_batch(struct hf_model *m, struct hf_reader *in)
{
    uint64_t position;

    (void)hf_read_u32(in);
    position = hf_read_u64(in);
    (void)hf_read_u64(in);
    for (; m->origin && hf_reader_left(in) != 0 && m->point.index != m->index; position++) {
        struct hf_reader change = hf_reader(hf_read_slice(in));
        uint64_t index = hf_read_u64(&change);

        if (position != m->position)
            continue;
        (void)hf_read_u8(&change);
        follow_point(m, &change);
        follow_things(m, m->origin->leases, &m->leases, &m->last_lease, index);
        follow_things(m, m->origin->sessions, &m->sessions, &m->last_session, index);
        hf_model_follow_function(m, index);
        m->followed = index;
        m->position++;
    }
}

bool hf_model_run_common(struct hf_model *m, uint16_t op, struct hf_reader *in)
{
    if (op == HF_OP_COMMON_ABSENT) {
        hf_buf_put_u64(&m->absences, m->revision);
        hf_buf_put_u64(&m->absences, hf_read_u64(in));
        return true;
    }
    if (op == HF_OP_POINT_HOLD) {
        run_hold(m, in);
        return true;
    }
    if (op == HF_OP_POINT_RELEASE) {
        if (hf_read_u64(in) == m->point.id)
            m->point.until_ms = 0;
        return true;
    }
    if (op != HF_OP_COMMON && op != HF_OP_COMMON_RIGHTS)
        return false;
    run_batch(m, in);
    return true;
}
