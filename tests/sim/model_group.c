/* model_group.c: the model of consumer groups: deliveries and pending entries. See model_stream.h. */
#include "sim/model_stream.h"

#include "base/util.h"
#include "command/ops.h"
#include "store/store.h"

static void add_consumer(struct model_group *g, struct hf_slice name)
{
    uint32_t i = 0;

    while (i < g->n_consumers && hf_slice_cmp(g->consumers[i], name) < 0)
        i++;
    if (i == g->n_consumers || !hf_slice_eq(g->consumers[i], name))
        INSERT(g->consumers, g->n_consumers, i, name);
}

static void give(struct hf_model *m, struct model_group *g, struct model_id id, struct hf_slice who, uint64_t count)
{
    uint32_t place;

    if (!model_stream_find_pending(g, id, &place))
        INSERT(g->pending, g->n_pending, place, (struct model_pending){.id = id});
    g->pending[place].who = who;
    g->pending[place].delivered_ms = m->now_ms;
    g->pending[place].count = count;
}

static void reply_no_group(struct hf_reply *out)
{
    hf_reply_error(out, "NOGROUP");
}

static void run_xgroup_create(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in);
    struct model_id id = model_stream_read_id(in);
    struct model_stream st;

    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_STREAM, out))
        return;
    st = model_stream_load(hf_model_row(m, key));
    if (model_stream_find_group(&st, name)) {
        hf_reply_error(out, "BUSYGROUP");
    } else {
        INSERT(st.groups, st.n_groups, st.n_groups,
               (struct model_group){.name = name, .last = flags & HF_XGROUP_LAST ? st.last : id});
        model_stream_keep(m, key, &st, true);
        hf_reply_ok(out);
    }
    model_stream_free(&st);
}

static void read_new(struct hf_model *m, struct model_stream *st, struct model_group *g, struct hf_slice who,
                     bool is_not_pending, uint64_t count, struct hf_reply *out)
{
    uint32_t from = 0, n;

    while (from < st->n_entries && model_stream_compare(st->entries[from].id, g->last) <= 0)
        from++;
    n = st->n_entries - from;
    n = count < n ? (uint32_t)count : n;
    if (n == 0) {
        hf_reply_null_array(out);
        return;
    }
    hf_reply_array(out, n);
    for (uint32_t i = from; i < from + n; i++) {
        model_stream_reply_entry(out, &st->entries[i]);
        g->last = st->entries[i].id;
        if (!is_not_pending)
            give(m, g, g->last, who, 1);
    }
}

/* What this consumer was given before, behind an id. One that was deleted since has no fields. */
static void read_again(struct hf_model *m, const struct model_stream *st, struct model_group *g, struct hf_slice who,
                       struct model_id after, uint64_t count, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (uint32_t i = 0; i < g->n_pending && n < count; i++) {
        struct model_pending *p = &g->pending[i];
        const struct model_stream_entry *e = model_stream_find_entry(st, p->id);

        if (model_stream_compare(p->id, after) <= 0 || !hf_slice_eq(p->who, who))
            continue;
        n++;
        if (e) {
            model_stream_reply_entry(out, e);
            give(m, g, p->id, who, p->count + 1);
        } else {
            hf_reply_array(out, 2);
            model_stream_reply_id(out, p->id);
            hf_reply_null_array(out);
        }
    }
    hf_reply_end(out, mark, n);
}

/* Clients name one stream. */
static void run_xreadgroup(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    bool is_not_pending = hf_read_u8(in) != 0, is_new;
    uint64_t count = hf_read_u64(in); /* all ones = all */
    int64_t claim_ms = (int64_t)hf_read_u64(in);
    struct hf_slice name = hf_read_slice(in), who = hf_read_slice(in), key;
    struct hf_reply entries = {0};
    struct model_group *g;
    struct model_stream st;

    if (hf_read_u32(in) != 1 || claim_ms != -1)
        m->problem = "an XREADGROUP that no client sends";
    is_new = hf_read_u8(in) != 0;
    key = hf_read_slice(in);
    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_STREAM, out))
        return;
    st = model_stream_load(hf_model_row(m, key));
    g = model_stream_find_group(&st, name);
    if (!g) {
        reply_no_group(out);
        model_stream_free(&st);
        return;
    }
    add_consumer(g, who);
    if (is_new)
        read_new(m, &st, g, who, is_not_pending, count, &entries);
    else
        read_again(m, &st, g, who, model_stream_read_id(in), count, &entries);
    if (hf_reply_first_tag(hf_buf_slice(&entries.buf)) == HF_REPLY_NULL_ARRAY) {
        hf_reply_null_array(out);
    } else {
        size_t mark = hf_reply_begin(out, HF_REPLY_TABLE);

        hf_reply_row(out);
        hf_reply_bulk(out, key);
        hf_buf_put(&out->buf, entries.buf.data, entries.buf.len);
        hf_reply_end(out, mark, 1);
    }
    model_stream_keep(m, key, &st, true);
    hf_reply_free(&entries);
    model_stream_free(&st);
}

static void run_xclaim(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in), who = hf_read_slice(in);
    int64_t idle_ms = (int64_t)hf_read_u64(in);
    uint32_t n_claimed = 0;
    struct model_group *g;
    struct model_stream st;
    size_t mark;

    (void)hf_read_bytes(in, 32); /* a time, a count and an id */
    if (flags & ~(unsigned)(HF_XCLAIM_FORCE | HF_XCLAIM_JUSTID))
        m->problem = "an XCLAIM that no client sends";
    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_STREAM, out))
        return;
    st = model_stream_load(hf_model_row(m, key));
    g = model_stream_find_group(&st, name);
    if (!g) {
        reply_no_group(out);
        model_stream_free(&st);
        return;
    }
    add_consumer(g, who);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t n = hf_read_u32(in), place; n > 0; n--) {
        struct model_id id = model_stream_read_id(in);
        bool is_pending = model_stream_find_pending(g, id, &place);
        const struct model_stream_entry *e = model_stream_find_entry(&st, id);

        if (!e && is_pending)
            REMOVE(g->pending, g->n_pending, place, 1);
        if (!e || (is_pending ? m->now_ms - g->pending[place].delivered_ms < idle_ms : !(flags & HF_XCLAIM_FORCE)))
            continue;
        /* One that was not pending is as if it had been delivered. */
        give(m, g, id, who, (is_pending ? g->pending[place].count : 1) + !(flags & HF_XCLAIM_JUSTID));
        if (flags & HF_XCLAIM_JUSTID)
            model_stream_reply_id(out, id);
        else
            model_stream_reply_entry(out, e);
        n_claimed++;
    }
    hf_reply_end(out, mark, n_claimed);
    model_stream_keep(m, key, &st, true);
    model_stream_free(&st);
}

bool model_stream_run_group(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    switch (op) {
    case HF_OP_XGROUP_CREATE:
        run_xgroup_create(m, in, out);
        return true;
    case HF_OP_XREADGROUP:
        run_xreadgroup(m, in, out);
        return true;
    case HF_OP_XCLAIM:
        run_xclaim(m, in, out);
        return true;
    default:
        return false;
    }
}

/* ---- XPENDING ----------------------------------------------------------------------------------------- */

static void read_summary(const struct model_group *g, struct hf_reply *out)
{
    uint32_t n = 0;
    size_t mark;

    hf_reply_array(out, 4);
    hf_reply_int(out, g->n_pending);
    if (g->n_pending == 0) {
        hf_reply_null(out);
        hf_reply_null(out);
        hf_reply_null_array(out);
        return;
    }
    model_stream_reply_id(out, g->pending[0].id);
    model_stream_reply_id(out, g->pending[g->n_pending - 1].id);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < g->n_consumers; i++) {
        char text[24];
        int64_t n_owned = 0;

        for (uint32_t k = 0; k < g->n_pending; k++)
            n_owned += hf_slice_eq(g->pending[k].who, g->consumers[i]);
        if (n_owned == 0)
            continue;
        n++;
        hf_reply_array(out, 2);
        hf_reply_bulk(out, g->consumers[i]);
        hf_reply_bulk(out, hf_slice(text, hf_format_int64(text, n_owned)));
    }
    hf_reply_end(out, mark, n);
}

/* XPENDING key group [- + count]. */
void model_stream_read_pending(const struct model_stream *st, const struct hf_args *args, struct hf_reply *out)
{
    const struct model_group *g = model_stream_find_group(st, args->at[2]);
    int64_t count = 0;
    uint32_t n;

    if (!g) {
        reply_no_group(out);
        return;
    }
    if (args->n == 3) {
        read_summary(g, out);
        return;
    }
    (void)hf_parse_int64(args->at[5], &count);
    n = g->n_pending < count ? g->n_pending : (uint32_t)count;
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        hf_reply_array(out, 4);
        model_stream_reply_id(out, g->pending[i].id);
        hf_reply_bulk(out, g->pending[i].who);
        hf_reply_int(out, MODEL_SOME_TIME);
        hf_reply_int(out, (int64_t)g->pending[i].count);
    }
}
