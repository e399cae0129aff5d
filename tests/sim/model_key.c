/* model_key.c: the model of expiry and of commands on keys of any type. See model.h.
 *
 * Expired data is invisible at once, but the time of its removal still matters: a hash exists, and HLEN counts its
 * fields, until the last field is removed. Each entry removes a limited number of items: first keys, by (time, key);
 * then keys of ended leases, by (lease, key); then fields, by (time, key, position in the hash).
 *
 * From level 5 an entry removes more after commands that set expiries. That is visible only if more than EXPIRE_EACH of
 * one kind were due, which no workload causes while it writes; tests/cluster/test_expiry.py covers it. */
#include "command/ops.h"
#include "sim/model_private.h"
#include "store/store.h"

#include <string.h>

#define EXPIRE_MAX  20u  /* of one entry, below level 5 */
#define EXPIRE_EACH 256u /* of each kind, from then on */

static const struct model_row *last_row(const struct model_key *k)
{
    return &k->rows[k->n - 1];
}

static struct hf_slice name_of(const struct model_key *k)
{
    return hf_slice(k->name, k->len);
}

/* ---- commands ----------------------------------------------------------------------------------------- */

bool hf_model_remove(struct hf_model *m, struct hf_slice key)
{
    struct model_row none = {0};

    if (!hf_model_row(m, key)) {
        /* A dead one leaves its place all the same. */
        for (size_t i = 0; i < m->n_mortals; i++)
            if (hf_slice_eq(name_of(m->mortals[i]), key))
                hf_model_bury(m->mortals[i]);
        return false;
    }
    hf_model_put(m, key, &none, hf_slice(NULL, 0));
    return true;
}

static void run_del(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    int64_t n = 0;

    for (uint32_t i = hf_read_u32(in); i > 0; i--)
        n += hf_model_remove(m, hf_read_slice(in));
    hf_reply_int(out, n);
}

static void run_flushall(struct hf_model *m, struct hf_reply *out)
{
    for (const struct model_key *k = m->newest_key; k; k = k->newer)
        hf_model_remove(m, name_of(k));
    hf_reply_ok(out);
}

bool hf_model_may_expire(unsigned flags, int64_t old, int64_t expires_at_ms)
{
    /* Without an expiry a key lives for ever. */
    return !((flags & HF_EXPIRE_NX) && old != 0) && !((flags & HF_EXPIRE_XX) && old == 0) &&
           !((flags & HF_EXPIRE_GT) && (old == 0 || expires_at_ms <= old)) &&
           !((flags & HF_EXPIRE_LT) && old != 0 && expires_at_ms >= old);
}

/* The same value under a new version. */
static void change_end(struct hf_model *m, struct hf_slice key, const struct model_row *old, int64_t expires_at_ms)
{
    struct model_row row = {
        .type = old->type, .version = m->revision, .expires_at_ms = expires_at_ms, .hash = old->hash};

    hf_model_put(m, key, &row, hf_slice(old->value, old->len));
}

static void run_expire(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    int64_t end = (int64_t)hf_read_u64(in) + (flags & HF_EXPIRE_ABSOLUTE ? -m->offset_ms : m->now_ms);
    const struct model_row *r = hf_model_row(m, key);

    if (r && r->type == HF_TYPE_LOCK) {
        hf_reply_error(out, "WRONGTYPE");
        return;
    }
    if (!r || !hf_model_may_expire(flags, hf_model_end_of(m, r, m->revision >> 16), end)) {
        hf_reply_int(out, 0);
        return;
    }
    if (end <= m->now_ms)
        hf_model_remove(m, key);
    else
        change_end(m, key, r, end);
    hf_reply_int(out, 1);
}

static void run_persist(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    const struct model_row *r = hf_model_row(m, key);
    bool has_end = r && (r->expires_at_ms != 0 || r->lease != 0);

    if (r && r->type == HF_TYPE_LOCK) {
        hf_reply_error(out, "WRONGTYPE");
        return;
    }
    if (has_end)
        change_end(m, key, r, 0);
    hf_reply_int(out, has_end);
}

static bool is_lock(const struct model_row *r)
{
    return r && r->type == HF_TYPE_LOCK;
}

static void run_rename(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice from = hf_read_slice(in), to = hf_read_slice(in);
    const struct model_row *r = hf_model_row(m, from);
    struct model_row row;

    if (!r || is_lock(r) || is_lock(hf_model_row(m, to))) {
        hf_reply_error(out, r ? "WRONGTYPE" : "ERR");
        return;
    }
    hf_reply_ok(out);
    if (hf_slice_eq(from, to))
        return;
    row = *r;
    row.version = m->revision;
    hf_model_put(m, to, &row, hf_slice(r->value, r->len));
    hf_model_remove(m, from);
}

static void run_copy(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    bool replaces = hf_read_u8(in) != 0;
    struct hf_slice from = hf_read_slice(in), to = hf_read_slice(in);
    const struct model_row *r = hf_model_row(m, from), *old = hf_model_row(m, to);
    struct model_row row;

    if (is_lock(r) || (r && replaces && is_lock(old))) {
        hf_reply_error(out, "WRONGTYPE");
        return;
    }
    if (!r || (old && !replaces)) {
        hf_reply_int(out, 0);
        return;
    }
    row = *r;
    row.version = m->revision;
    if (r->hash)
        row.hash = hf_model_copy_fields(m, r->hash);
    if (!r->hash || row.hash)
        hf_model_put(m, to, &row, hf_slice(r->value, r->len));
    hf_reply_int(out, !r->hash || row.hash);
}

bool hf_model_run_key(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    switch (op) {
    case HF_OP_DEL:
        run_del(m, in, out);
        return true;
    case HF_OP_FLUSHALL:
        run_flushall(m, out);
        return true;
    case HF_OP_PEXPIRE:
        run_expire(m, in, out);
        return true;
    case HF_OP_PERSIST:
        run_persist(m, in, out);
        return true;
    case HF_OP_RENAME:
        run_rename(m, in, out);
        return true;
    case HF_OP_COPY:
        run_copy(m, in, out);
        return true;
    default:
        return false;
    }
}

/* ---- what expires ------------------------------------------------------------------------------------- */

static bool is_mortal(const struct model_key *k)
{
    const struct model_row *r = last_row(k);

    return k->is_there && (r->expires_at_ms != 0 || r->lease != 0 || r->hash);
}

static void forget_immortals(struct hf_model *m)
{
    size_t n = 0;

    for (size_t i = 0; i < m->n_mortals; i++) {
        m->mortals[i]->is_mortal = is_mortal(m->mortals[i]);
        if (m->mortals[i]->is_mortal)
            m->mortals[n++] = m->mortals[i];
    }
    m->n_mortals = n;
}

/* The first dead key of this lease, or of those with an expiry of their own (0). */
static struct model_key *first_dead(const struct hf_model *m, uint64_t lease)
{
    struct model_key *first = NULL;

    for (size_t i = 0; i < m->n_mortals; i++) {
        struct model_key *k = m->mortals[i];
        const struct model_row *r = last_row(k);
        int64_t order;

        if (!k->is_there || r->lease != lease ||
            (lease == 0 && (r->expires_at_ms == 0 || r->expires_at_ms > m->now_ms)))
            continue;
        order = first ? r->expires_at_ms - last_row(first)->expires_at_ms : -1;
        if (order < 0 || (order == 0 && hf_slice_cmp(name_of(k), name_of(first)) < 0))
            first = k;
    }
    return first;
}

static unsigned expire_keys(struct hf_model *m, uint64_t lease, unsigned n_max)
{
    struct model_key *k;
    unsigned n = 0;

    while (n < n_max && (k = first_dead(m, lease)) != NULL) {
        hf_model_bury(k);
        n++;
    }
    return n;
}

static unsigned expire_leases(struct hf_model *m, unsigned n_max)
{
    unsigned n = 0;

    for (struct model_thing *t = m->leases; t && n < n_max; t = t->next) {
        unsigned n_keys;

        if (t->is_removed || hf_model_span_at(m, t, m->revision >> 16))
            continue;
        n_keys = expire_keys(m, t->id, n_max - n);
        t->is_removed = first_dead(m, t->id) == NULL;
        n += n_keys > 0 ? n_keys : 1;
    }
    return n;
}

static bool expire_field(struct hf_model *m)
{
    struct model_hash *first = NULL;
    int64_t first_ms = 0;
    uint32_t first_field = 0;

    for (size_t i = 0; i < m->n_mortals; i++) {
        struct model_hash *h = m->mortals[i]->is_there ? last_row(m->mortals[i])->hash : NULL;
        uint32_t field;
        int64_t ms;

        if (!h || h->due_ms > m->now_ms || (ms = hf_model_first_due(h, &field)) > m->now_ms)
            continue;
        if (!first || ms < first_ms || (ms == first_ms && hf_slice_cmp(name_of(h->key), name_of(first->key)) < 0)) {
            first = h;
            first_ms = ms;
            first_field = field;
        }
    }
    if (!first)
        return false;
    if (m->level >= HF_LEVEL_REDIS_8) {
        struct model_row row = *last_row(first->key);

        row.version = m->revision | 0xffff;
        hf_model_put(m, name_of(first->key), &row, hf_slice(NULL, 0));
    }
    hf_model_remove_field(m, first, first_field);
    return true;
}

void hf_model_expire(struct hf_model *m)
{
    unsigned n;

    forget_immortals(m);
    if (m->level >= HF_LEVEL_EXPIRY_PACE) {
        bool are_keys_left = expire_keys(m, 0, EXPIRE_EACH) == EXPIRE_EACH;

        if (expire_leases(m, EXPIRE_EACH) == EXPIRE_EACH || are_keys_left)
            return;
        for (n = 0; n < EXPIRE_EACH && expire_field(m); n++)
            ;
        return;
    }
    n = expire_keys(m, 0, EXPIRE_MAX);
    n += expire_leases(m, EXPIRE_MAX - n);
    while (n < EXPIRE_MAX && expire_field(m))
        n++;
}
