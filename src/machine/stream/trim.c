/* trim.c: deletes stream entries, individually or from the start, and updates the groups in which they are pending. */
#include "stream/stream.h"

#include "base/util.h"
#include "command/args.h"
#include "command/ops.h"
#include "types/collection.h"

#include <string.h>

/* ---- one entry ----------------------------------------------------------------------------------- */

/* Whether all groups have had it and none has it pending. */
static bool is_acknowledged(const struct stream *st, const struct stream_names *groups, struct stream_id id)
{
    struct stream_pending pending;
    struct stream_group group;
    struct hf_buf owner = {0};
    bool is_done = true;

    for (uint32_t i = 0; i < groups->n && is_done; i++)
        is_done = stream_listed_group(st, groups, i, &group) && stream_id_cmp(group.last, id) >= 0 &&
                  !stream_find_pending(st, &group, id, &pending, &owner);
    hf_buf_free(&owner);
    return is_done;
}

static void forget_pending(struct stream *st, const struct stream_names *groups, struct stream_id id)
{
    struct stream_group group;

    for (uint32_t i = 0; i < groups->n; i++)
        if (stream_find_group(st, groups->at[i], &group))
            (void)stream_acknowledge(st, groups->at[i], &group, id);
}

static enum stream_deleted delete_entry(struct stream *st, const struct stream_names *groups, struct stream_id id,
                                        enum stream_refs refs)
{
    if (refs == STREAM_ACKED_ONLY && !is_acknowledged(st, groups, id))
        return STREAM_STILL_PENDING;
    if (refs == STREAM_DELETE_REFS)
        forget_pending(st, groups, id);
    stream_cut(st, stream_rank(st, id), 1);
    return STREAM_DELETED;
}

enum stream_deleted stream_delete(struct stream *st, struct stream_id id, enum stream_refs refs)
{
    struct stream_names groups = {0};
    enum stream_deleted is = STREAM_ABSENT;

    if (refs != STREAM_KEEP_REFS && st->is_there)
        stream_list_groups(st, &groups);
    if (stream_has(st, id))
        is = delete_entry(st, &groups, id, refs);
    else if (refs == STREAM_DELETE_REFS) /* one that was deleted before may still be pending */
        forget_pending(st, &groups, id);
    if (is == STREAM_DELETED && stream_id_cmp(id, st->facts.deleted) > 0)
        st->facts.deleted = id;
    stream_free_names(&groups);
    return is;
}

void stream_end_deleting(struct hf_apply_ctx *cx, struct stream *st, bool has_deleted)
{
    if (!has_deleted) {
        stream_report(cx, HF_OP_XACK);
        return;
    }
    st->version = cx->revision;
    stream_save(st);
}

/* ---- arguments ----------------------------------------------------------------------------------- */

bool stream_arg_refs(const struct hf_args *args, uint32_t i, enum stream_refs *out)
{
    if (hf_arg_is(args, i, "KEEPREF"))
        *out = STREAM_KEEP_REFS;
    else if (hf_arg_is(args, i, "DELREF"))
        *out = STREAM_DELETE_REFS;
    else if (hf_arg_is(args, i, "ACKED"))
        *out = STREAM_ACKED_ONLY;
    else
        return false;
    return true;
}

#define ERR_BOTH      "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
#define ERR_LIMIT     "ERR The LIMIT argument must be >= 0."
#define ERR_NO_APPROX "ERR syntax error, LIMIT cannot be used without the special ~ option"
#define ERR_NO_TRIM   "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"

/* MAXLEN or MINID at *i, up to the threshold. */
static int plan_threshold(struct hf_plan *plan, const struct hf_args *args, uint32_t *i, struct stream_trim *out,
                          bool *is_rough)
{
    bool is_length = hf_arg_is(args, *i, "MAXLEN");
    int64_t length;

    if (out->kind != STREAM_TRIM_NOT)
        return hf_plan_refuse(plan, out->kind == (is_length ? STREAM_TRIM_LENGTH : STREAM_TRIM_ID) ? HF_ERR_SYNTAX
                                                                                                   : ERR_BOTH);
    ++*i;
    *is_rough = hf_arg_is(args, *i, "~");
    *i += *is_rough || (hf_arg_is(args, *i, "=") && *i + 1 < args->n);
    if (*i >= args->n)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (is_length) {
        if (!hf_arg_int64(args, *i, &length))
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
        if (length < 0)
            return hf_plan_refuse(plan, "ERR The MAXLEN argument must be >= 0.");
        out->length = (uint64_t)length;
    } else if (!stream_parse_id(args->at[*i], 0, &out->id)) {
        return hf_plan_refuse(plan, STREAM_ERR_ID);
    }
    out->kind = is_length ? STREAM_TRIM_LENGTH : STREAM_TRIM_ID;
    ++*i;
    return 0;
}

int stream_plan_trim(struct hf_plan *plan, const struct hf_args *args, uint32_t *i, struct stream_trim *out)
{
    bool is_rough = false, has_limit = false, has_refs = false;
    int64_t limit;
    int rc;

    *out = (struct stream_trim){0};
    for (;;) {
        if (hf_arg_is(args, *i, "MAXLEN") || hf_arg_is(args, *i, "MINID")) {
            rc = plan_threshold(plan, args, i, out, &is_rough);
            if (rc != 0)
                return rc;
        } else if (hf_arg_is(args, *i, "LIMIT") && *i + 1 < args->n) {
            if (!hf_arg_int64(args, *i + 1, &limit))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (limit < 0)
                return hf_plan_refuse(plan, ERR_LIMIT);
            out->limit = (uint64_t)limit;
            has_limit = true;
            *i += 2;
        } else if (!has_refs && stream_arg_refs(args, *i, &out->refs)) {
            has_refs = true;
            ++*i;
        } else {
            break;
        }
    }
    if (has_limit && !is_rough)
        return hf_plan_refuse(plan, out->kind == STREAM_TRIM_NOT ? ERR_NO_TRIM : ERR_NO_APPROX);
    return 0;
}

/* ---- the payload --------------------------------------------------------------------------------- */

void stream_put_trim(struct hf_buf *to, const struct stream_trim *trim)
{
    hf_buf_put_u8(to, (uint8_t)trim->kind);
    hf_buf_put_u8(to, (uint8_t)trim->refs);
    if (trim->kind == STREAM_TRIM_NOT)
        return;
    hf_buf_put_u64(to, trim->length);
    stream_put_id(to, trim->id);
    hf_buf_put_u64(to, trim->limit);
}

struct stream_trim stream_read_trim(struct hf_reader *in)
{
    struct stream_trim trim = {.kind = hf_read_u8(in)};
    struct hf_slice id;

    trim.refs = (enum stream_refs)hf_read_u8(in);
    if (trim.kind > STREAM_TRIM_ID || trim.refs > STREAM_ACKED_ONLY)
        in->failed = true;
    if (trim.kind == STREAM_TRIM_NOT)
        return trim;
    trim.length = hf_read_u64(in);
    id = hf_read_bytes(in, STREAM_ID_BYTES);
    if (id.len != 0)
        trim.id = stream_load_id(id.ptr);
    trim.limit = hf_read_u64(in);
    return trim;
}

/* ---- trimming ------------------------------------------------------------------------------------ */

static bool note_id(void *data, const struct stream_entry *entry)
{
    stream_put_id(data, entry->id);
    return true;
}

/* Below HF_LEVEL_PENDING: entry by entry. Those that are still pending stay. */
static uint64_t trim_each(struct stream *st, uint64_t n, uint64_t n_looked_at, enum stream_refs refs)
{
    struct stream_names groups;
    struct hf_buf ids = {0};
    uint64_t n_deleted = 0;

    stream_list_groups(st, &groups);
    stream_walk(st, 0, n_looked_at, false, note_id, &ids);
    for (size_t at = 0; at < ids.len && n_deleted < n; at += STREAM_ID_BYTES)
        n_deleted += delete_entry(st, &groups, stream_load_id(ids.data + at), refs) == STREAM_DELETED;
    hf_buf_free(&ids);
    stream_free_names(&groups);
    return n_deleted;
}

/* Consecutive entries of the stream. */
#define RUN_MAX 256u
struct run {
    struct stream_id ids[RUN_MAX];
    bool is_pending[RUN_MAX];
    uint32_t n, at; /* the latter is the first that has not been compared with the pending entries yet */
};

static bool note_in_run(void *data, const struct stream_entry *entry)
{
    struct run *r = data;

    r->is_pending[r->n] = false;
    r->ids[r->n++] = entry->id;
    return true;
}

static bool mark_pending(void *data, const struct stream_pending *p, struct hf_slice owner)
{
    struct run *r = data;

    (void)owner;
    for (int order; r->at < r->n && (order = stream_id_cmp(r->ids[r->at], p->id)) <= 0; r->at++)
        r->is_pending[r->at] |= order == 0;
    return r->at < r->n;
}

/* Marks the entries that are pending in the group. A new search skips the pending entries of deleted ids. */
static void mark_run(const struct stream *st, const struct stream_group *group, struct run *r)
{
    r->at = 0;
    for (uint32_t from = UINT32_MAX; r->at < r->n && r->at != from;) {
        from = r->at;
        stream_walk_pending_from(st, group, r->ids[from], r->n - from, mark_pending, r);
    }
}

/* Deletes at most n entries of the run, which begins at this rank. Returns their number. */
static uint64_t trim_run(struct stream *st, const struct stream_names *groups, struct run *r, uint64_t rank, uint64_t n,
                         enum stream_refs refs)
{
    struct stream_group group;
    uint64_t n_deleted = 0;

    for (uint32_t g = 0; g < groups->n; g++) {
        if (refs == STREAM_ACKED_ONLY ? stream_listed_group(st, groups, g, &group)
                                      : stream_find_group(st, groups->at[g], &group))
            mark_run(st, &group, r);
        for (uint32_t i = 0; i < r->n && refs == STREAM_DELETE_REFS; i++) {
            if (r->is_pending[i])
                (void)stream_acknowledge(st, groups->at[g], &group, r->ids[i]);
            r->is_pending[i] = false;
        }
    }
    for (uint32_t i = 0; i < r->n && n_deleted < n; i++) {
        uint32_t from = i;

        while (i < r->n && !r->is_pending[i] && n_deleted + (i - from) < n)
            i++;
        stream_cut(st, rank + from - n_deleted, i - from);
        n_deleted += i - from;
    }
    return n_deleted;
}

/* Deletes at most n of the first n_looked_at entries. It reads no further than it must, and with ACKED not beyond the
 * slowest group. */
static uint64_t trim_runs(struct stream *st, uint64_t n, uint64_t n_looked_at, enum stream_refs refs)
{
    struct stream_id last = STREAM_ID_LAST;
    uint64_t n_deleted = 0, n_read = 0;
    struct stream_names groups;
    struct stream_group group;
    struct run r;

    stream_list_groups(st, &groups);
    for (uint32_t g = 0; g < groups.n && refs == STREAM_ACKED_ONLY; g++)
        if (stream_listed_group(st, &groups, g, &group) && stream_id_cmp(group.last, last) < 0)
            last = group.last;
    if (stream_id_next(&last))
        n_looked_at = hf_min_u64(n_looked_at, stream_rank(st, last));
    for (r.n = 1; r.n != 0 && n_read < n_looked_at && n_deleted < n; n_read += r.n) {
        uint64_t n_kept = n_read - n_deleted;

        r.n = 0;
        stream_walk(st, n_kept, hf_min_u64(hf_min_u64(n - n_deleted + n_kept, RUN_MAX), n_looked_at - n_read), false,
                    note_in_run, &r);
        n_deleted += trim_run(st, &groups, &r, n_kept, n - n_deleted, refs);
    }
    stream_free_names(&groups);
    return n_deleted;
}

/* As many entries go as the threshold says: with "~" Redis may keep some more, but need not. */
uint64_t stream_apply_trim(struct stream *st, const struct stream_trim *trim)
{
    uint64_t length = stream_length(st), n = 0;

    if (trim->kind == STREAM_TRIM_LENGTH && length > trim->length)
        n = length - trim->length;
    else if (trim->kind == STREAM_TRIM_ID)
        n = stream_rank(st, trim->id);
    if (trim->limit != 0 && n > trim->limit)
        n = trim->limit;
    if (n == 0)
        return 0;
    if (trim->refs != STREAM_KEEP_REFS) {
        uint64_t n_looked_at = trim->kind == STREAM_TRIM_ID || trim->refs == STREAM_DELETE_REFS ? n : length;

        return (stream_repeats_lookups(st) ? trim_each : trim_runs)(st, n, hf_min_u64(n_looked_at, HF_ITEMS_WORK_MAX),
                                                                    trim->refs);
    }
    stream_cut(st, 0, n);
    return n;
}
