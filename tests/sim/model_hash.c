/* model_hash.c: the model of hashes: fields and commands. See model.h. */
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "sim/model_private.h"
#include "store/store.h"

#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* ---- fields ------------------------------------------------------------------------------------------- */

void hf_model_free_hashes(struct hf_model *m)
{
    for (struct model_hash *h = m->hashes, *next; h; h = next) {
        next = h->next;
        for (uint32_t i = 0; i < h->n; i++) {
            for (uint32_t v = 0; v < h->fields[i].n; v++)
                hf_free(h->fields[i].values[v].bytes);
            hf_free(h->fields[i].values);
            hf_free(h->fields[i].name);
        }
        hf_free(h->fields);
        hf_free(h);
    }
}

static struct model_hash *new_hash(struct hf_model *m)
{
    struct model_hash *h = hf_calloc(1, sizeof *h);

    h->due_ms = INT64_MAX;
    h->next = m->hashes;
    m->hashes = h;
    return h;
}

static struct hf_slice name_of(const struct model_field *f)
{
    return hf_slice(f->name, f->len);
}

/* Fields are walked by a hash of their names. */
uint64_t hf_model_position(const struct hf_model *m, struct hf_slice name)
{
    return XXH3_64bits_withSeed(name.ptr, name.len, m->key_seed) >> 16;
}

/* False: it is not there, and would have this place. */
static bool find_field(const struct hf_model *m, const struct model_hash *h, struct hf_slice name, uint64_t *position,
                       uint32_t *place)
{
    uint32_t low = 0, high = h->n;

    *position = hf_model_position(m, name);
    while (low < high) {
        uint32_t mid = (low + high) / 2;
        const struct model_field *f = &h->fields[mid];

        if (f->position < *position || (f->position == *position && hf_slice_cmp(name_of(f), name) < 0))
            low = mid + 1;
        else
            high = mid;
    }
    *place = low;
    return low < h->n && hf_slice_eq(name_of(&h->fields[low]), name);
}

static struct model_field *add_field(const struct hf_model *m, struct model_hash *h, struct hf_slice name)
{
    uint64_t position;
    uint32_t i;

    if (find_field(m, h, name, &position, &i))
        return &h->fields[i];
    if (h->n == h->cap) {
        h->cap = h->cap ? 2 * h->cap : 8;
        h->fields = hf_realloc(h->fields, h->cap * sizeof *h->fields);
    }
    memmove(&h->fields[i + 1], &h->fields[i], (h->n++ - i) * sizeof *h->fields);
    h->fields[i] = (struct model_field){.position = position, .name = hf_malloc(name.len + 1), .len = name.len};
    memcpy(h->fields[i].name, name.ptr, name.len);
    return &h->fields[i];
}

/* The field's state from the present entry on. */
static void change_field(struct hf_model *m, struct model_hash *h, struct model_field *f, const struct model_value *to)
{
    uint64_t index = m->revision >> 16;
    bool was_there = f->n > 0 && f->values[f->n - 1].is_there;
    char *bytes = hf_malloc(to->len + 1);

    if (to->len > 0)
        memcpy(bytes, to->bytes, to->len);
    if (f->n > 0 && f->values[f->n - 1].index == index) {
        hf_free(f->values[--f->n].bytes);
    } else if (f->n == f->cap) {
        f->cap = f->cap ? 2 * f->cap : 4;
        f->values = hf_realloc(f->values, f->cap * sizeof *f->values);
    }
    f->values[f->n] = *to;
    f->values[f->n].index = index;
    f->values[f->n++].bytes = bytes;
    h->n_there += (uint32_t)to->is_there - (uint32_t)was_there;
    if (to->is_there && to->expires_at_ms != 0 && to->expires_at_ms < h->due_ms)
        h->due_ms = to->expires_at_ms;
}

/* What stands there, dead or alive; NULL: nothing. */
static const struct model_value *value_at(const struct model_field *f, uint64_t index)
{
    for (uint32_t i = f->n; i > 0; i--)
        if (f->values[i - 1].index <= index)
            return f->values[i - 1].is_there ? &f->values[i - 1] : NULL;
    return NULL;
}

static const struct model_value *live_at(const struct hf_model *m, const struct model_field *f, uint64_t index)
{
    const struct model_value *v = value_at(f, index);

    return v && (v->expires_at_ms == 0 || hf_model_log_time_at(m, index) < v->expires_at_ms) ? v : NULL;
}

static const struct model_value *find_live(const struct hf_model *m, const struct model_row *r, struct hf_slice name,
                                           uint64_t index)
{
    uint64_t position;
    uint32_t i;

    return r && find_field(m, r->hash, name, &position, &i) ? live_at(m, &r->hash->fields[i], index) : NULL;
}

int64_t hf_model_first_due(struct model_hash *h, uint32_t *field)
{
    h->due_ms = INT64_MAX;
    for (uint32_t i = 0; i < h->n; i++) {
        const struct model_value *v = &h->fields[i].values[h->fields[i].n - 1];

        if (v->is_there && v->expires_at_ms != 0 && v->expires_at_ms < h->due_ms) {
            h->due_ms = v->expires_at_ms;
            *field = i;
        }
    }
    return h->due_ms;
}

void hf_model_remove_field(struct hf_model *m, struct model_hash *h, uint32_t field)
{
    struct model_value none = {0};

    change_field(m, h, &h->fields[field], &none);
    if (h->n_there == 0)
        hf_model_remove(m, hf_slice(h->key->name, h->key->len));
}

struct model_hash *hf_model_copy_fields(struct hf_model *m, const struct model_hash *from)
{
    struct model_hash *to = NULL;

    for (uint32_t i = 0; i < from->n; i++) {
        const struct model_value *v = live_at(m, &from->fields[i], m->revision >> 16);

        if (v && !to)
            to = new_hash(m);
        if (v)
            change_field(m, to, add_field(m, to, name_of(&from->fields[i])), v);
    }
    return to;
}

/* ---- changes ------------------------------------------------------------------------------------------ */

/* The key has changed, and stands for what else was so before. */
static void touch(struct hf_model *m, struct hf_slice key, struct model_hash *h)
{
    const struct model_row *old = hf_model_row(m, key);
    struct model_row row = {.type = HF_TYPE_HASH, .version = m->revision, .hash = h};

    if (old) {
        row.expires_at_ms = old->expires_at_ms;
        row.lease = old->lease;
    }
    hf_model_put(m, key, &row, hf_slice(NULL, 0));
}

/* True: it is new. */
static bool put_field(struct hf_model *m, struct hf_slice key, struct hf_slice name, struct hf_slice value,
                      int64_t expires_at_ms)
{
    const struct model_row *r = hf_model_row(m, key);
    struct model_hash *h = r ? r->hash : new_hash(m);
    struct model_field *f = add_field(m, h, name);
    struct model_value to = {
        .is_there = true, .expires_at_ms = expires_at_ms, .bytes = (char *)(uintptr_t)value.ptr, .len = value.len};
    bool is_new = !live_at(m, f, m->revision >> 16);

    change_field(m, h, f, &to);
    touch(m, key, h);
    return is_new;
}

static bool delete_field(struct hf_model *m, struct hf_slice key, struct hf_slice name)
{
    const struct model_row *r = hf_model_row(m, key);
    uint64_t position;
    uint32_t i;

    if (!find_live(m, r, name, m->revision >> 16) || !find_field(m, r->hash, name, &position, &i))
        return false;
    touch(m, key, r->hash);
    hf_model_remove_field(m, hf_model_row(m, key)->hash, i);
    return true;
}

/* Another end of life, 0 = none; one that is over deletes the field. What it says is HPEXPIRE's answer. */
static int64_t expire_field(struct hf_model *m, struct hf_slice key, struct hf_slice name, int64_t expires_at_ms)
{
    const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);
    struct hf_buf value = {0};

    if (expires_at_ms != 0 && expires_at_ms <= m->now_ms) {
        delete_field(m, key, name);
        return 2;
    }
    hf_buf_put(&value, old->bytes, old->len);
    put_field(m, key, name, hf_buf_slice(&value), expires_at_ms);
    hf_buf_free(&value);
    return 1;
}

/* ---- commands of the log ------------------------------------------------------------------------------ */

static void run_hset(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    int64_t n_new = 0;

    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice name = hf_read_slice(in);

        n_new += put_field(m, key, name, hf_read_slice(in), 0);
    }
    hf_reply_int(out, n_new);
}

static void run_hsetnx(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);
    bool may = !find_live(m, hf_model_row(m, key), name, m->revision >> 16);

    if (may)
        put_field(m, key, name, hf_read_slice(in), 0);
    hf_reply_int(out, may);
}

static void run_hdel(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    int64_t n_deleted = 0;

    for (uint32_t n = hf_read_u32(in); n > 0; n--)
        n_deleted += delete_field(m, key, hf_read_slice(in));
    hf_reply_int(out, n_deleted);
}

static void run_hincrby(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);
    int64_t v = 0, delta = (int64_t)hf_read_u64(in);
    const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);
    char text[24];

    if (old && !hf_parse_int64(hf_slice(old->bytes, old->len), &v)) {
        hf_reply_error(out, "ERR");
        return;
    }
    v += delta;
    put_field(m, key, name, hf_slice(text, hf_format_int64(text, v)), old ? old->expires_at_ms : 0);
    hf_reply_int(out, v);
}

static void run_hpexpire(struct hf_model *m, unsigned flags, struct hf_slice key, struct hf_reader *in,
                         struct hf_reply *out)
{
    int64_t end = (int64_t)hf_read_u64(in) + m->now_ms;
    uint32_t n = hf_read_u32(in);

    if (flags & HF_EXPIRE_ABSOLUTE)
        m->problem = "an expiry of a kind that no client sends";
    hf_reply_array(out, n);
    while (n-- > 0) {
        struct hf_slice name = hf_read_slice(in);
        const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);

        if (!old)
            hf_reply_int(out, -2);
        else if (!hf_model_may_expire(flags, old->expires_at_ms, end))
            hf_reply_int(out, 0);
        else
            hf_reply_int(out, expire_field(m, key, name, end));
    }
}

static void run_hpersist(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in);

    hf_reply_array(out, n);
    while (n-- > 0) {
        struct hf_slice name = hf_read_slice(in);
        const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);

        if (!old || old->expires_at_ms == 0)
            hf_reply_int(out, old ? -1 : -2);
        else
            hf_reply_int(out, expire_field(m, key, name, 0));
    }
}

static void run_hgetex(struct hf_model *m, uint8_t kind, struct hf_slice key, struct hf_reader *in,
                       struct hf_reply *out)
{
    int64_t end = (int64_t)hf_read_u64(in) + m->now_ms;
    uint32_t n = hf_read_u32(in);

    if (kind == HF_EXPIRY_ABSOLUTE)
        m->problem = "an expiry of a kind that no client sends";
    hf_reply_array(out, n);
    while (n-- > 0) {
        struct hf_slice name = hf_read_slice(in);
        const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);

        if (!old) {
            hf_reply_null(out);
            continue;
        }
        hf_reply_bulk(out, hf_slice(old->bytes, old->len));
        if (kind == HF_EXPIRY_RELATIVE)
            expire_field(m, key, name, end);
        else if (kind == HF_EXPIRY_PERSIST && old->expires_at_ms != 0)
            expire_field(m, key, name, 0);
    }
}

static void run_hgetdel(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in);

    hf_reply_array(out, n);
    while (n-- > 0) {
        struct hf_slice name = hf_read_slice(in);
        const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);

        if (old)
            hf_reply_bulk(out, hf_slice(old->bytes, old->len));
        else
            hf_reply_null(out);
        delete_field(m, key, name);
    }
}

static void run_hsetex(struct hf_model *m, unsigned condition, uint8_t kind, struct hf_slice key, struct hf_reader *in,
                       struct hf_reply *out)
{
    int64_t end = (int64_t)hf_read_u64(in) + (kind == HF_EXPIRY_ABSOLUTE ? -m->offset_ms : m->now_ms);
    uint32_t n = hf_read_u32(in);
    struct hf_reader fields = *in;
    bool may = true;

    if (kind == HF_EXPIRY_ABSOLUTE && end <= m->now_ms)
        m->problem = "an expiry of a kind that no client sends";
    for (uint32_t i = 0; i < n; i++) {
        bool is_there = find_live(m, hf_model_row(m, key), hf_read_slice(in), m->revision >> 16) != NULL;

        (void)hf_read_slice(in);
        may &= condition == 0 || is_there == (condition == HF_SET_XX);
    }
    for (uint32_t i = 0; i < n && may; i++) {
        struct hf_slice name = hf_read_slice(&fields), value = hf_read_slice(&fields);
        const struct model_value *old = find_live(m, hf_model_row(m, key), name, m->revision >> 16);

        if (kind == HF_EXPIRY_UNCHANGED)
            put_field(m, key, name, value, old ? old->expires_at_ms : 0);
        else if (kind == HF_EXPIRY_RELATIVE && end <= m->now_ms)
            delete_field(m, key, name);
        else
            put_field(m, key, name, value, kind == HF_EXPIRY_RELATIVE || kind == HF_EXPIRY_ABSOLUTE ? end : 0);
    }
    hf_reply_int(out, may);
}

bool hf_model_run_hash(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = op == HF_OP_HPEXPIRE || op == HF_OP_HSETEX ? hf_read_u8(in) : 0;
    uint8_t kind = op == HF_OP_HGETEX || op == HF_OP_HSETEX ? hf_read_u8(in) : 0;
    struct hf_slice key;

    if (op < HF_OP_HSET || op > HF_OP_HSETEX)
        return false;
    key = hf_read_slice(in);
    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_HASH, out))
        return true;
    switch (op) {
    case HF_OP_HSET:
        run_hset(m, key, in, out);
        return true;
    case HF_OP_HSETNX:
        run_hsetnx(m, key, in, out);
        return true;
    case HF_OP_HDEL:
        run_hdel(m, key, in, out);
        return true;
    case HF_OP_HINCRBY:
        run_hincrby(m, key, in, out);
        return true;
    case HF_OP_HPEXPIRE:
        run_hpexpire(m, flags, key, in, out);
        return true;
    case HF_OP_HPERSIST:
        run_hpersist(m, key, in, out);
        return true;
    case HF_OP_HGETEX:
        run_hgetex(m, kind, key, in, out);
        return true;
    case HF_OP_HGETDEL:
        run_hgetdel(m, key, in, out);
        return true;
    case HF_OP_HSETEX:
        run_hsetex(m, flags, kind, key, in, out);
        return true;
    default:
        return false;
    }
}

/* ---- reads -------------------------------------------------------------------------------------------- */

static void put_bytes(struct hf_reply *out, const struct model_value *v)
{
    if (v)
        hf_reply_bulk(out, hf_slice(v->bytes, v->len));
    else
        hf_reply_null(out);
}

static void read_hgetall(struct hf_model *m, const struct model_row *r, uint64_t index, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_MAP);
    uint32_t n = 0;

    for (uint32_t i = 0; r && i < r->hash->n; i++) {
        const struct model_value *v = live_at(m, &r->hash->fields[i], index);

        if (!v)
            continue;
        hf_reply_bulk(out, name_of(&r->hash->fields[i]));
        put_bytes(out, v);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static int64_t count_at(const struct model_row *r, uint64_t index)
{
    int64_t n = 0;

    for (uint32_t i = 0; r && i < r->hash->n; i++)
        n += value_at(&r->hash->fields[i], index) != NULL;
    return n;
}

static void read_ends(struct hf_model *m, const struct model_row *r, uint64_t index, const struct hf_args *args,
                      bool is_left, struct hf_reply *out)
{
    hf_reply_array(out, args->n - 4);
    for (uint32_t i = 4; i < args->n; i++) {
        const struct model_value *v = find_live(m, r, args->at[i], index);

        if (!v || v->expires_at_ms == 0)
            hf_reply_int(out, v ? -1 : -2);
        else if (is_left)
            hf_reply_int(out, MODEL_SOME_TIME);
        else
            hf_reply_int(out, v->expires_at_ms + m->entries[index - m->first].offset_ms);
    }
}

bool hf_model_read_encoding(const struct model_row *r, uint64_t index, struct hf_reply *out)
{
    enum { SHORT_FIELDS_MAX = 512, SHORT_BYTES_MAX = 64 }; /* the defaults of Redis */
    bool is_short, has_expiry = false;

    if (!r || r->type != HF_TYPE_HASH)
        return false;
    is_short = count_at(r, index) <= SHORT_FIELDS_MAX;
    for (uint32_t i = 0; i < r->hash->n; i++) {
        const struct model_value *v = value_at(&r->hash->fields[i], index);

        is_short = is_short && (!v || (v->len <= SHORT_BYTES_MAX && r->hash->fields[i].len <= SHORT_BYTES_MAX));
        has_expiry = has_expiry || (v && v->expires_at_ms != 0);
    }
    hf_reply_bulk_str(out, !is_short ? "hashtable" : has_expiry ? "listpackex" : "listpack");
    return true;
}

bool hf_model_read_hash(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out)
{
    const struct model_row *r = args->n > 1 ? hf_model_row_at(m, args->at[1], index) : NULL;
    struct hf_slice command = args->at[0];

    if (command.len == 0 || command.ptr[0] != 'H')
        return false;
    if (hf_model_is_other_type(r, HF_TYPE_HASH, out))
        return true;
    if (hf_slice_is(command, "HGETALL")) {
        read_hgetall(m, r, index, out);
    } else if (hf_slice_is(command, "HLEN")) {
        hf_reply_int(out, count_at(r, index));
    } else if (hf_slice_is(command, "HGET")) {
        put_bytes(out, find_live(m, r, args->at[2], index));
    } else if (hf_slice_is(command, "HMGET")) {
        hf_reply_array(out, args->n - 2);
        for (uint32_t i = 2; i < args->n; i++)
            put_bytes(out, find_live(m, r, args->at[i], index));
    } else if (hf_slice_is(command, "HTTL") || hf_slice_is(command, "HPTTL")) {
        read_ends(m, r, index, args, true, out);
    } else if (hf_slice_is(command, "HPEXPIRETIME")) {
        read_ends(m, r, index, args, false, out);
    } else {
        return false;
    }
    return true;
}
