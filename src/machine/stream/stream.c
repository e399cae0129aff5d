/* stream.c: the commands on stream entries. stream.h describes their storage; admin.c, read.c and pending.c have the
 * consumer group commands. */
#include "stream/stream.h"

#include "base/hash.h"
#include "command/args.h"
#include "command/follow.h"
#include "command/ops.h"
#include "command/rows.h"
#include "stream/rows.h"
#include "types/collection.h"

#define ERR_TOO_SMALL "ERR The ID specified in XADD is equal or smaller than the target stream top item"
#define ERR_EXHAUSTED "ERR The stream has exhausted the last possible ID, unable to add more items"

/* ---- XADD ---------------------------------------------------------------------------------------- */

struct xadd {
    uint8_t flags; /* hf_xadd_flags */
    struct stream_id id;
    struct hf_slice producer, iid;
    bool is_hashed; /* IDMPAUTO: the fields are their own id */
    bool is_added;  /* HF_FOLLOW_XADD_OPTION */
    struct stream_trim trim;
};

/* IDMP producer id, or IDMPAUTO producer, at *i. */
static int plan_idmp(struct hf_plan *plan, const struct hf_args *args, uint32_t *i, struct xadd *x)
{
    if (x->flags & HF_XADD_IDMP)
        return hf_plan_refuse(plan, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
    x->is_hashed = hf_arg_is(args, *i, "IDMPAUTO");
    if (*i + (x->is_hashed ? 1 : 2) >= args->n)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    x->producer = args->at[*i + 1];
    if (!x->is_hashed)
        x->iid = args->at[*i + 2];
    if (x->producer.len == 0)
        return hf_plan_refuse(plan, x->is_hashed ? "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
                                                 : "ERR syntax error, IDMP requires a non-empty producer ID");
    if (!x->is_hashed && x->iid.len == 0)
        return hf_plan_refuse(plan, "ERR syntax error, IDMP requires a non-empty idempotent ID");
    x->flags |= HF_XADD_IDMP;
    *i += x->is_hashed ? 2 : 3;
    return 0;
}

/* "*", "ms-*" or an id. */
static int plan_id(struct hf_plan *plan, struct hf_slice text, struct xadd *x)
{
    if (text.len == 1 && text.ptr[0] == '*') {
        x->flags |= HF_XADD_AUTO_ID;
        return 0;
    }
    if ((x->flags & HF_XADD_IDMP) && !x->is_added)
        return hf_plan_refuse(plan, "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
    if (text.len > 2 && text.ptr[text.len - 2] == '-' && text.ptr[text.len - 1] == '*') {
        x->flags |= HF_XADD_AUTO_SEQ;
        text.len -= 2;
    }
    if (!stream_parse_id(text, 0, &x->id))
        return hf_plan_refuse(plan, STREAM_ERR_ID);
    if (!(x->flags & HF_XADD_AUTO_SEQ) && x->id.ms == 0 && x->id.seq == 0)
        return hf_plan_refuse(plan, "ERR The ID specified in XADD must be greater than 0-0");
    return 0;
}

static int plan_fields(struct hf_plan *plan, const struct hf_args *args, uint32_t from, struct xadd *x)
{
    struct hf_buf fields = {0};
    uint8_t hash[16];
    uint64_t bytes = 0;

    if (from >= args->n || (args->n - from) % 2 != 0)
        return hf_plan_refuse_arity(plan);
    for (uint32_t i = from; i < args->n; i++)
        bytes += args->at[i].len + 10;
    if (bytes > HF_ITEM_BYTES_MAX - 64)
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    stream_put_words(&fields, args->at + from, args->n - from);
    if (x->is_hashed) {
        struct hf_hash128 h = hf_hash128(fields.data, fields.len);

        hf_store_u64(hash, h.low64);
        hf_store_u64(hash + 8, h.high64);
        x->iid = hf_slice(hash, sizeof hash);
    }
    hf_buf_put_u8(&plan->payload, x->flags);
    hf_plan_put_bytes(plan, args->at[1]);
    stream_put_id(&plan->payload, x->id);
    hf_plan_put_bytes(plan, x->producer);
    hf_plan_put_bytes(plan, x->iid);
    stream_put_trim(&plan->payload, &x->trim);
    hf_plan_put_bytes(plan, hf_buf_slice(&fields));
    hf_buf_free(&fields);
    return 0;
}

static int plan_xadd(struct hf_plan *plan, const struct hf_args *args)
{
    struct xadd x = {0};
    uint32_t i = 2;
    int rc = 0;

    if (hf_arg_is(args, i, HF_FOLLOW_XADD_OPTION) && hf_plan_is_at(plan, HF_LEVEL_MOVING)) {
        hf_plan_needs(plan, HF_LEVEL_MOVING);
        x.is_added = true;
        i++;
    }
    for (bool is_option = true; is_option && rc == 0;) {
        uint32_t before = i;

        if (hf_arg_is(args, i, "NOMKSTREAM")) {
            x.flags |= HF_XADD_NOMKSTREAM;
            i++;
        } else if (hf_arg_is(args, i, "IDMP") || hf_arg_is(args, i, "IDMPAUTO")) {
            rc = plan_idmp(plan, args, &i, &x);
        } else if (x.trim.kind == STREAM_TRIM_NOT && x.trim.refs == STREAM_KEEP_REFS) {
            rc = stream_plan_trim(plan, args, &i, &x.trim);
        }
        is_option = i != before;
    }
    if (rc != 0)
        return rc;
    if (i >= args->n)
        return hf_plan_refuse_arity(plan);
    rc = plan_id(plan, args->at[i], &x);
    return rc != 0 ? rc : plan_fields(plan, args, i + 1, &x);
}

/* NULL, or why there is no id for the new entry. */
static const char *choose_id(const struct stream *st, struct hf_store *store, uint8_t flags, struct stream_id *id)
{
    struct stream_id last = st->facts.last;

    if (stream_id_cmp(last, STREAM_ID_LAST) == 0)
        return ERR_EXHAUSTED;
    if (flags & HF_XADD_AUTO_ID) {
        int64_t wall_ms = hf_expiry_to_wall(store, st->now_ms);

        *id = (struct stream_id){wall_ms > 0 ? (uint64_t)wall_ms : 0, 0};
        if (stream_id_cmp(*id, last) <= 0) {
            *id = last;
            (void)stream_id_next(id);
        }
        return NULL;
    }
    if ((flags & HF_XADD_AUTO_SEQ) && id->ms == last.ms)
        id->seq = last.seq + 1; /* 0: there is none */
    return stream_id_cmp(*id, last) <= 0 ? ERR_TOO_SMALL : NULL;
}

static void apply_xadd(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), id_bytes = hf_read_bytes(in, STREAM_ID_BYTES);
    struct hf_slice producer = hf_read_slice(in), iid = hf_read_slice(in);
    struct stream_trim trim = stream_read_trim(in);
    struct hf_slice fields = hf_read_slice(in);
    struct stream_id id;
    struct stream st;
    const char *error;

    if (!hf_reader_done(in) || !stream_open_to_write(cx, key, out, &st))
        return;
    if (!st.is_there && (flags & HF_XADD_NOMKSTREAM)) {
        hf_reply_null(out);
        return;
    }
    id = stream_load_id(id_bytes.ptr);
    if ((flags & HF_XADD_IDMP) && (flags & HF_XADD_AUTO_ID) && stream_is_seen(&st, producer, iid, &id)) {
        st.facts.n_repeated++;
        stream_save(&st);
        stream_report(cx, HF_OP_XACK);
        stream_reply_id(out, id);
        return;
    }
    error = choose_id(&st, cx->store, flags, &id);
    if (error) {
        hf_reply_error(out, error);
        return;
    }
    st.facts.last = id;
    st.facts.added++;
    if (!st.is_there)
        stream_save(&st);
    if ((flags & HF_XADD_IDMP) && !(flags & HF_XADD_AUTO_ID))
        stream_forget_id(&st, producer, iid);
    if (flags & HF_XADD_IDMP)
        stream_remember(&st, producer, iid, id);
    stream_add(&st, id, fields);
    stream_save(&st);
    if (trim.kind != STREAM_TRIM_NOT) {
        stream_report(cx, HF_OP_XADD);
        (void)stream_apply_trim(&st, &trim);
        stream_report(cx, HF_OP_XTRIM);
    } else if (stream_repeats_lookups(&st)) {
        (void)stream_length(&st);
    }
    stream_reply_id(out, id);
}

/* ---- XTRIM, XDEL, XDELEX ------------------------------------------------------------------------- */

static int plan_xtrim(struct hf_plan *plan, const struct hf_args *args)
{
    struct stream_trim trim;
    uint32_t i = 2;
    int rc = stream_plan_trim(plan, args, &i, &trim);

    if (rc != 0)
        return rc;
    if (i != args->n || trim.kind == STREAM_TRIM_NOT)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_plan_put_bytes(plan, args->at[1]);
    stream_put_trim(&plan->payload, &trim);
    return 0;
}

static void apply_xtrim(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct stream_trim trim = stream_read_trim(in);
    struct stream st;

    if (hf_reader_done(in) && stream_open_to_write(cx, key, out, &st))
        hf_reply_int(out, (int64_t)stream_apply_trim(&st, &trim));
}

static int plan_xdel(struct hf_plan *plan, const struct hf_args *args)
{
    return stream_plan_ids(plan, args, hf_slice(NULL, 0), STREAM_KEEP_REFS, 2, args->n - 2);
}

static int plan_xdelex(struct hf_plan *plan, const struct hf_args *args)
{
    enum stream_refs refs;
    uint32_t from, n;
    int rc = stream_plan_counted_ids(plan, args, 2, &refs, &from, &n);

    return rc != 0 ? rc : stream_plan_ids(plan, args, hf_slice(NULL, 0), refs, from, n);
}

static void delete_ids(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool shows_each)
{
    struct stream_ids ids = stream_read_ids(in);
    int64_t n_deleted = 0;
    struct stream st;

    if (!hf_reader_done(in) || !stream_open_groups(cx, ids.key, out, &st))
        return;
    if (shows_each)
        hf_reply_array(out, ids.n);
    for (uint32_t i = 0; i < ids.n; i++) {
        enum stream_deleted is = stream_delete(&st, stream_load_id(ids.at + (size_t)i * STREAM_ID_BYTES), ids.refs);

        n_deleted += is == STREAM_DELETED;
        if (shows_each)
            hf_reply_int(out, is);
    }
    stream_end_deleting(cx, &st, n_deleted != 0);
    if (!shows_each)
        hf_reply_int(out, n_deleted);
}

static void apply_xdel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    delete_ids(cx, in, out, false);
}

static void apply_xdelex(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    delete_ids(cx, in, out, true);
}

/* ---- XSETID, XCFGSET ----------------------------------------------------------------------------- */

static int plan_xsetid(struct hf_plan *plan, const struct hf_args *args)
{
    struct stream_id last, deleted = {0, 0};
    int64_t added = -1;

    if (!stream_parse_id(args->at[2], 0, &last))
        return hf_plan_refuse(plan, STREAM_ERR_ID);
    for (uint32_t i = 3; i < args->n; i += 2) {
        if (hf_arg_is(args, i, "ENTRIESADDED") && i + 1 < args->n) {
            if (!hf_arg_int64(args, i + 1, &added))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (added < 0)
                return hf_plan_refuse(plan, "ERR entries_added must be positive");
        } else if (hf_arg_is(args, i, "MAXDELETEDID") && i + 1 < args->n) {
            if (!stream_parse_id(args->at[i + 1], 0, &deleted))
                return hf_plan_refuse(plan, STREAM_ERR_ID);
            if (stream_id_cmp(last, deleted) < 0)
                return hf_plan_refuse(plan, "ERR The ID specified in XSETID is smaller than the provided "
                                            "max_deleted_entry_id");
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    hf_plan_put_bytes(plan, args->at[1]);
    stream_put_id(&plan->payload, last);
    hf_plan_put_int64(plan, added);
    stream_put_id(&plan->payload, deleted);
    return 0;
}

static void apply_xsetid(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), last_bytes = hf_read_bytes(in, STREAM_ID_BYTES);
    int64_t added = hf_payload_int64(in);
    struct hf_slice deleted_bytes = hf_read_bytes(in, STREAM_ID_BYTES);
    struct stream_id last, deleted;
    struct stream_entry top;
    struct stream st;
    uint64_t length;

    if (!hf_reader_done(in) || !stream_open_groups(cx, key, out, &st))
        return;
    if (!st.is_there) {
        hf_reply_error(out, HF_ERR_NO_SUCH_KEY);
        return;
    }
    last = stream_load_id(last_bytes.ptr);
    deleted = stream_load_id(deleted_bytes.ptr);
    length = stream_length(&st);
    if (length != 0 && stream_entry_at(&st, length - 1, &top) && stream_id_cmp(last, top.id) < 0) {
        hf_reply_error(out, "ERR The ID specified in XSETID is smaller than the target stream top item");
        return;
    }
    if (stream_id_cmp(last, st.facts.deleted) < 0) {
        hf_reply_error(out, "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
        return;
    }
    if (added >= 0 && (uint64_t)added < length) {
        hf_reply_error(out, "ERR The entries_added specified in XSETID is smaller than the target stream length");
        return;
    }
    st.facts.last = last;
    if (added >= 0)
        st.facts.added = (uint64_t)added;
    if (deleted.ms != 0 || deleted.seq != 0)
        st.facts.deleted = deleted;
    stream_save(&st);
    hf_reply_ok(out);
}

static int plan_xcfgset(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t seconds = 0, ids = 0;

    if (args->n == 2)
        return hf_plan_refuse(plan, "ERR At least one parameter must be specified");
    for (uint32_t i = 2; i < args->n; i += 2) {
        bool is_duration = hf_arg_is(args, i, "IDMP-DURATION");
        int64_t *v = is_duration ? &seconds : &ids;

        if ((!is_duration && !hf_arg_is(args, i, "IDMP-MAXSIZE")) || i + 1 >= args->n)
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        if (!hf_arg_int64(args, i + 1, v))
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
        if (is_duration && (*v < 1 || *v > STREAM_IDMP_SECONDS_MAX))
            return hf_plan_refuse(plan, "ERR IDMP-DURATION must be between 1 and 86400 seconds");
        if (!is_duration && (*v < 1 || *v > STREAM_IDMP_IDS_MAX))
            return hf_plan_refuse(plan, "ERR IDMP-MAXSIZE must be between 1 and 10000 entries");
    }
    hf_plan_put_bytes(plan, args->at[1]);
    hf_buf_put_u32(&plan->payload, (uint32_t)seconds);
    hf_buf_put_u32(&plan->payload, (uint32_t)ids);
    return 0;
}

static void apply_xcfgset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t seconds = hf_read_u32(in), ids = hf_read_u32(in);
    struct stream st;
    struct hf_row row;

    if (!hf_reader_done(in))
        return;
    if (!hf_store_peek(cx->store, key, &row) || row.type != HF_TYPE_STREAM) {
        hf_reply_error(out, HF_ERR_NO_SUCH_KEY);
        return;
    }
    if (!stream_open_to_write(cx, key, out, &st))
        return;
    stream_forget_all(&st);
    if (seconds != 0)
        st.facts.idmp_seconds = seconds;
    if (ids != 0)
        st.facts.idmp_ids = ids;
    stream_save(&st);
    hf_reply_ok(out);
}

static int plan_xidmprecord(struct hf_plan *plan, const struct hf_args *args)
{
    struct stream_id id;

    if (!stream_parse_id(args->at[4], 0, &id))
        return hf_plan_refuse(plan, STREAM_ERR_ID);
    if (args->at[2].len == 0 || args->at[3].len == 0)
        return hf_plan_refuse(plan, args->at[2].len == 0 ? "ERR producer ID must be non-empty"
                                                         : "ERR idempotent ID must be non-empty");
    for (uint32_t i = 1; i <= 3; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    stream_put_id(&plan->payload, id);
    return 0;
}

static void apply_xidmprecord(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), producer = hf_read_slice(in), iid = hf_read_slice(in);
    struct hf_slice id_bytes = hf_read_bytes(in, STREAM_ID_BYTES);
    struct stream_id id, seen;
    struct stream st;

    if (!hf_reader_done(in) || !stream_open_to_write(cx, key, out, &st))
        return;
    seen = id = stream_load_id(id_bytes.ptr);
    if (!st.is_there || !stream_has(&st, id)) {
        hf_reply_error(out, st.is_there ? "ERR No such message in stream" : HF_ERR_NO_SUCH_KEY);
        return;
    }
    if (!stream_is_seen(&st, producer, iid, &seen))
        stream_remember(&st, producer, iid, id);
    stream_save(&st);
    if (stream_id_cmp(seen, id) == 0)
        hf_reply_ok(out);
    else
        hf_reply_error(out, "ERR IID already exists for this producer with a different stream ID");
}

/* ---- reads --------------------------------------------------------------------------------------- */

static void read_xlen(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct stream st;

    if (stream_open_to_read(cx, args->at[1], out, &st))
        hf_reply_int(out, (int64_t)stream_length(&st));
}

static void list_entries(struct stream_listing *l, const struct stream *st, uint64_t rank, uint64_t n, bool is_back)
{
    size_t mark = hf_reply_begin(l->out, HF_REPLY_ARRAY);

    l->n = 0;
    stream_walk(st, rank, n, is_back, stream_list_entry, l);
    hf_reply_end(l->out, mark, l->n);
}

static void read_range(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, bool is_back)
{
    struct stream_listing l = {.cx = cx, .out = out, .start = out->buf.len};
    struct stream_id first, last;
    const char *error;
    int64_t count = INT64_MAX;
    uint64_t from, end;
    struct stream st;

    if (!stream_parse_end(args->at[is_back ? 3 : 2], true, &first, &error) ||
        !stream_parse_end(args->at[is_back ? 2 : 3], false, &last, &error)) {
        hf_reply_error(out, error);
        return;
    }
    for (uint32_t i = 4; i < args->n; i += 2) {
        if (!hf_arg_is(args, i, "COUNT") || i + 1 >= args->n) {
            hf_reply_error(out, HF_ERR_SYNTAX);
            return;
        }
        if (!hf_arg_int64(args, i + 1, &count)) {
            hf_reply_error(out, HF_ERR_NOT_INTEGER);
            return;
        }
    }
    if (!stream_open_to_read(cx, args->at[1], out, &st))
        return;
    if (st.is_there && count <= 0) {
        hf_reply_null_array(out);
        return;
    }
    from = stream_rank(&st, first);
    end = stream_id_next(&last) ? stream_rank(&st, last) : stream_length(&st);
    end = end < from ? from : end;
    if (end - from > (uint64_t)count) {
        if (is_back)
            from = end - (uint64_t)count;
        else
            end = from + (uint64_t)count;
    }
    list_entries(&l, &st, is_back && end != 0 ? end - 1 : from, end - from, is_back);
}

static void read_xrange(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_range(cx, args, out, false);
}

static void read_xrevrange(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_range(cx, args, out, true);
}

/* ---- XREAD --------------------------------------------------------------------------------------- */

/* Where the entries begin that follow this id; "$": there are none, "+": the last one. False with the error in out. */
static bool find_start(const struct stream *st, struct hf_slice text, struct hf_reply *out, uint64_t *rank)
{
    uint64_t length = stream_length(st);
    struct stream_id id;

    *rank = length;
    if (text.len == 1 && text.ptr[0] == '$')
        return true;
    if (text.len == 1 && text.ptr[0] == '+') {
        *rank = length != 0 ? length - 1 : 0;
        return true;
    }
    if (text.len == 1 && text.ptr[0] == '>') {
        hf_reply_error(out, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
                            "<consumer> option.");
        return false;
    }
    if (!stream_parse_id(text, 0, &id)) {
        hf_reply_error(out, STREAM_ERR_ID);
        return false;
    }
    if (stream_id_next(&id))
        *rank = stream_rank(st, id);
    return true;
}

/* Where the reading goes on once there is more. */
static void reply_ids(struct hf_read_ctx *cx, const struct hf_args *args, const struct stream_options *o,
                      struct hf_reply *out)
{
    hf_reply_push(out, o->n);
    for (uint32_t i = 0; i < o->n; i++) {
        struct hf_slice text = args->at[o->first + o->n + i];
        struct hf_reply none = {.discard = true};
        struct stream st = {0};

        if (text.len == 1 && (text.ptr[0] == '$' || text.ptr[0] == '+')) {
            (void)stream_open_to_read(cx, args->at[o->first + i], &none, &st);
            stream_reply_id(out, st.facts.last);
        } else {
            hf_reply_bulk(out, text);
        }
    }
}

static void read_xread(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_reply found = {.discard = out->discard, .claim = out->claim};
    struct stream_listing l = {.cx = cx, .out = &found};
    struct stream_options o;
    uint32_t n_found = 0;
    size_t mark;

    if (!stream_read_options(args, false, &o, out))
        return;
    mark = hf_reply_begin(&found, HF_REPLY_TABLE);
    for (uint32_t i = 0; i < o.n; i++) {
        uint64_t from, length;
        struct stream st;

        if (!stream_open_to_read(cx, args->at[o.first + i], out, &st) ||
            !find_start(&st, args->at[o.first + o.n + i], out, &from))
            goto free_found;
        length = stream_length(&st);
        if (from >= length)
            continue;
        hf_reply_row(&found);
        hf_reply_bulk(&found, args->at[o.first + i]);
        list_entries(&l, &st, from, length - from < o.count ? length - from : o.count, false);
        n_found++;
    }
    hf_reply_end(&found, mark, n_found);
    if (n_found == 0 && cx->may_wait)
        reply_ids(cx, args, &o, out);
    else if (n_found == 0)
        hf_reply_null_array(out);
    else
        hf_reply_move(out, &found);
free_found:
    hf_reply_free(&found);
}

static bool waits_to_read(const struct hf_args *args, struct hf_waits *out)
{
    return stream_read_waits(args, false, out);
}

static uint32_t find_ready(struct hf_read_ctx *cx, const struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    bool has_wrong_type = false;
    struct stream_options o;
    uint32_t ready = 0;

    if (!stream_read_options(args, false, &o, &none))
        return HF_READY_ANYWAY;
    for (uint32_t i = 0; i < o.n; i++) {
        struct stream st;
        uint64_t from;

        if (!stream_open_to_read(cx, args->at[o.first + i], &none, &st))
            has_wrong_type = true;
        else if (ready == 0 && find_start(&st, args->at[o.first + o.n + i], &none, &from) && from < stream_length(&st))
            ready = i + 1;
    }
    if (!has_wrong_type)
        return ready;
    return ready != 0 ? ready | HF_READY_FAILS : HF_READY_WRONG_TYPE;
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_WRITE | (flags_),  \
    .keys = HF_ONE_KEY, .plan = (plan_), .apply = (apply_)
#define READ(name_, arity_, flags_, read_)                                                                             \
    .name = (name_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_READ | (flags_), .read = (read_)
#define DOC(...) HF_DOC(HF_GROUP_STREAM, __VA_ARGS__)

const struct hf_command hf_commands_stream[] = {
    {WRITE("xadd", HF_OP_XADD, -5, HF_CMD_FAST | HF_CMD_DENYOOM, plan_xadd, apply_xadd), HF_PLANNED(KEY, 1),
     HF_EVENT(STREAM, "xadd"),
     DOC("5.0.0", "O(log N), and as XTRIM",
         "key:key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO pid:string | IDMP pid:string iid:string] [(MAXLEN "
         "| "
         "MINID) [= | ~] threshold:string [LIMIT count:integer]] (* | id:string) (field:string value:string)...",
         "Adds an entry to a stream, and returns its id. With IDMP an entry that the producer has sent before is not "
         "added again.")},
    {WRITE("xtrim", HF_OP_XTRIM, -4, 0, plan_xtrim, apply_xtrim), HF_PLANNED(KEY, 0), HF_EVENT(STREAM, "xtrim"),
     DOC("5.0.0",
         "O(log N); with DELREF or ACKED O(G M log N) for G groups and M entries deleted or skipped as pending",
         "key:key (MAXLEN | MINID) [= | ~] threshold:string [LIMIT count:integer] [KEEPREF | DELREF | ACKED]",
         "Deletes entries from the start of a stream.")},
    {WRITE("xdel", HF_OP_XDEL, -3, HF_CMD_FAST, plan_xdel, apply_xdel), HF_PLANNED(KEY, 1), HF_EVENT(STREAM, "xdel"),
     DOC("5.0.0", "O(M log N) for M ids", "key:key id:string...", "Deletes entries and returns the number deleted.")},
    {WRITE("xdelex", HF_OP_XDELEX, -5, HF_CMD_FAST, plan_xdelex, apply_xdelex), HF_PLANNED(KEY, 1),
     HF_EVENT(STREAM, "xdel"),
     DOC("8.2.0", "O(M log N) for M ids; with DELREF or ACKED, for each group",
         "key:key [KEEPREF | DELREF | ACKED] IDS numids:integer id:string...",
         "Deletes entries. Optionally removes them from pending lists too, or deletes only those that all groups have "
         "acknowledged.")},
    {WRITE("xsetid", HF_OP_XSETID, -3, HF_CMD_FAST | HF_CMD_DENYOOM, plan_xsetid, apply_xsetid),
     HF_EVENT(STREAM, "xsetid"),
     DOC("5.0.0", "O(log N)",
         "key:key last-id:string [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id:string]",
         "Sets the last id of a stream.")},
    {WRITE("xcfgset", HF_OP_XCFGSET, -2, HF_CMD_FAST, plan_xcfgset, apply_xcfgset),
     DOC("8.6.0", "O(log N)", "key:key [IDMP-DURATION idmp-duration:integer] [IDMP-MAXSIZE idmp-maxsize:integer]",
         "Sets how long producer ids are remembered, and how many per producer (XADD IDMP).")},
    {.name = "xidmprecord",
     .op = HF_OP_XIDMPRECORD,
     .level = HF_LEVEL_MOVING,
     .arity = 5,
     .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_DENYOOM,
     .keys = HF_ONE_KEY,
     .plan = plan_xidmprecord,
     .apply = apply_xidmprecord,
     DOC("8.6.2", "O(log N)", "key:key pid:string iid:string id:string",
         "Records the producer's id of an existing entry. Redis writes this command to append-only files.")},
    {READ("xlen", 2, HF_CMD_FAST, read_xlen), .keys = HF_ONE_KEY,
     DOC("5.0.0", "O(log N)", "key:key", "Returns the number of entries of a stream.")},
    {READ("xrange", -4, 0, read_xrange), .keys = HF_ONE_KEY,
     DOC("5.0.0", "O(log N + M) for M entries returned", "key:key start:string end:string [COUNT count:integer]",
         "Returns the entries between two ids.")},
    {READ("xrevrange", -4, 0, read_xrevrange), .keys = HF_ONE_KEY,
     DOC("5.0.0", "O(log N + M) for M entries returned", "key:key end:string start:string [COUNT count:integer]",
         "Returns the entries between two ids, in reverse order.")},
    {READ("xread", -4, 0, read_xread), .waits = waits_to_read, .find_ready = find_ready,
     .keys = HF_KEYS_BEHIND_STREAMS(1),
     DOC("5.0.0", "O(log N + M) for M entries returned",
         "[COUNT count:integer] [BLOCK milliseconds:integer] STREAMS key:key... id:string...",
         "Returns the entries of several streams that follow the given ids.")},
    {.name = NULL},
};
