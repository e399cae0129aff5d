/* model.c: see model.h. */
#include "model.h"
#include "fixture.h"

#include "base/assert.h"
#include "base/mem.h"
#include "store/internal.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void model_init(struct model *m, uint64_t seed)
{
    memset(m, 0, sizeof *m);
    m->seed = seed;
}

struct hf_slice model_key_bytes(unsigned i, struct hf_buf *buf)
{
    static uint8_t long_key[20000];

    buf->len = 0;
    if (long_key[1] == 0) /* made once: it is asked for all the time */
        for (unsigned j = 0; j < sizeof long_key; j++)
            long_key[j] = (uint8_t)j;
    if (i == 1)
        hf_buf_put(buf, long_key, sizeof long_key);
    else if (i == 2)
        hf_buf_put(buf, "a\0b", 3);
    else if (i != 0)
        hf_buf_printf(buf, "key:%u", i);
    return hf_buf_slice(buf);
}

/* The value that belongs to a version. */
static void put_value(struct hf_buf *out, uint64_t version, uint32_t len)
{
    out->len = 0;
    put_pattern(out, version, len);
}

static uint64_t lease_id(unsigned lease)
{
    return lease == 0 ? 0 : (uint64_t)lease << 20;
}

static uint64_t session_id(unsigned i)
{
    return (i + 1) * 77u;
}

static int64_t model_expiry(const struct model *m, const struct model_key *k)
{
    return k->lease ? m->leases[k->lease - 1].expires_at_ms : k->expires_at_ms;
}

bool model_live(const struct model *m, const struct model_key *k)
{
    if (!k->present)
        return false;
    return k->lease ? model_expiry(m, k) > m->log_time_ms : k->expires_at_ms == 0 || k->expires_at_ms > m->log_time_ms;
}

static uint32_t random_len(struct hf_prng *p)
{
    uint64_t kind = hf_prng_below(p, 100);

    if (kind < 80)
        return (uint32_t)hf_prng_below(p, 200);
    if (kind < 95)
        return (uint32_t)hf_prng_below(p, 2000);
    if (kind < 99)
        return (uint32_t)hf_prng_below(p, 20000);
    return (uint32_t)hf_prng_below(p, 150000);
}

static int64_t random_expiry(struct hf_prng *p, int64_t now)
{
    uint64_t kind = hf_prng_below(p, 10);

    if (kind < 5)
        return 0;
    if (kind == 5)
        return now > 5 ? now - (int64_t)hf_prng_below(p, 5) : 1; /* already dead */
    if (kind == 6)
        return (now / 64 + 2) * 64; /* many keys due at once */
    return now + 1 + (int64_t)hf_prng_below(p, 400);
}

struct due_key {
    int64_t at;
    unsigned i;
};

static int compare_due(const void *a, const void *b)
{
    const struct due_key *x = a, *y = b;
    struct hf_buf kx = {0}, ky = {0};
    int c = x->at < y->at ? -1 : x->at > y->at;

    if (c == 0)
        c = hf_slice_cmp(model_key_bytes(x->i, &kx), model_key_bytes(y->i, &ky));
    hf_buf_free(&kx);
    hf_buf_free(&ky);
    return c;
}

static unsigned delete_first(struct model *m, struct due_key *due, unsigned n, unsigned n_max)
{
    qsort(due, n, sizeof due[0], compare_due);
    for (unsigned i = 0; i < n && i < n_max; i++)
        m->keys[due[i].i].present = false;
    return n < n_max ? n : n_max;
}

static unsigned model_expire(struct model *m, unsigned n_max)
{
    struct due_key due[MODEL_KEYS];
    unsigned n = 0, n_gone;

    for (unsigned i = 0; i < MODEL_KEYS; i++)
        if (m->keys[i].present && m->keys[i].lease == 0 && !model_live(m, &m->keys[i]))
            due[n++] = (struct due_key){m->keys[i].expires_at_ms, i};
    n_gone = delete_first(m, due, n, n_max);
    for (unsigned l = 0; l < MODEL_LEASES && n_gone < n_max; l++) {
        unsigned n_deleted;

        if (!m->leases[l].present || m->leases[l].expires_at_ms > m->log_time_ms)
            continue;
        n = 0;
        for (unsigned i = 0; i < MODEL_KEYS; i++)
            if (m->keys[i].present && m->keys[i].lease == l + 1)
                due[n++] = (struct due_key){0, i};
        n_deleted = delete_first(m, due, n, n_max - n_gone);
        n_gone += n == 0 ? 1 : n_deleted;
        if (n_deleted == n)
            m->leases[l].present = false;
    }
    for (unsigned i = 0; i < MODEL_SESSIONS && n_gone < n_max; i++)
        if (m->sessions[i].present && m->sessions[i].expires_at_ms <= m->log_time_ms) {
            m->sessions[i].present = false;
            n_gone++;
        }
    return n_gone;
}

/* Both sides of one read. `m` is NULL when the entry is being replayed. */
static void check_row(const struct model *m, struct hf_store *s, unsigned i, bool with_value, uint64_t *sum)
{
    struct hf_buf key = {0};
    struct hf_slice k = model_key_bytes(i, &key);
    struct hf_row row;
    bool found = with_value ? hf_store_get(s, k, &row) : hf_store_peek(s, k, &row);

    *sum = *sum * 0x100000001b3ull + found;
    if (found)
        *sum = *sum * 0x100000001b3ull + row.version + (uint64_t)row.expires_at_ms + (with_value ? row.value.len : 0);
    if (m) {
        ck_assert_int_eq(found, model_live(m, &m->keys[i]));
        if (found) {
            ck_assert_uint_eq(row.version, m->keys[i].version);
            ck_assert_int_eq(row.expires_at_ms, model_expiry(m, &m->keys[i]));
            ck_assert_uint_eq(row.lease, lease_id(m->keys[i].lease));
            ck_assert_int_eq(row.type, HF_TYPE_STRING);
        }
    }
    if (m && found && with_value)
        ck_assert_uint_eq(row.value.len, m->keys[i].value_len);
    hf_buf_free(&key);
}

/* Values are made from the version of the put that wrote them, stored in their first 8 bytes where they fit. */
static void fill_value(struct hf_buf *out, uint64_t version, uint32_t len)
{
    put_value(out, version, len);
    if (len >= 8)
        hf_store_u64(out->data, version);
}

static void check_value(struct hf_store *s, unsigned i)
{
    struct hf_buf key = {0}, value = {0};
    struct hf_row row;

    if (hf_store_get(s, model_key_bytes(i, &key), &row) && row.value.len >= 8) {
        fill_value(&value, hf_load_u64(row.value.ptr), (uint32_t)row.value.len);
        ck_assert(hf_slice_eq(row.value, hf_buf_slice(&value)));
    }
    hf_buf_free(&key);
    hf_buf_free(&value);
}

static struct hf_slice setting_name(unsigned i, char out[8])
{
    snprintf(out, 8, "s%u", i);
    return hf_slice_str(out);
}

static void set_setting(struct model *m, bool is_new, struct hf_store *s, unsigned i, uint64_t version)
{
    uint64_t value = version % 3 ? version : 0;
    char name[8];

    hf_store_setting_put(s, setting_name(i, name), hf_slice(&value, value ? sizeof value : 0));
    if (is_new)
        m->settings[i] = value;
}

static void check_settings(const struct model *m, struct hf_store *s)
{
    char name[8];

    for (unsigned i = 0; i < MODEL_SETTINGS; i++) {
        struct hf_slice v = {0};
        bool found = hf_store_setting_get(s, setting_name(i, name), &v);
        ck_assert_int_eq(found, m->settings[i] != 0);
        if (found)
            ck_assert(hf_slice_eq(v, hf_slice(&m->settings[i], sizeof m->settings[i])));
    }
}

/* ---- leases and sessions ------------------------------------------------------------------------- */

/* Grant, keep alive or end. What happens follows from the store, so that it is the same when it is done again. */
static void apply_lease_op(struct model *m, bool is_new, struct hf_store *s, struct hf_prng *p, uint64_t *sum)
{
    unsigned i = (unsigned)hf_prng_below(p, MODEL_LEASES);
    uint64_t ttl = hf_prng_below(p, 300), kind = hf_prng_below(p, 3);
    struct hf_lease lease = {
        .id = lease_id(i + 1), .ttl_ms = (int64_t)ttl, .expires_at_ms = hf_store_log_time_ms(s) + (int64_t)ttl};
    struct model_lease *ml = &m->leases[i];
    struct hf_lease old;
    bool is_live = hf_store_lease_get(s, lease.id, &old);

    *sum = *sum * 31 + is_live;
    if (is_new)
        ck_assert_int_eq(is_live, ml->present && ml->expires_at_ms > m->log_time_ms);
    if (kind == 0) {
        ck_assert_int_eq(hf_store_lease_end(s, lease.id), is_live);
        ck_assert(!hf_store_lease_get(s, lease.id, &old));
        if (is_new && is_live) {
            ml->expires_at_ms = m->log_time_ms;
            ml->present = false;
            for (unsigned k = 0; k < MODEL_KEYS; k++)
                if (m->keys[k].present && m->keys[k].lease == i + 1)
                    ml->present = true;
        }
    } else if (is_live || !grants_find(&s->leases.t, lease.id)) {
        ck_assert(hf_store_lease_put(s, &lease));
        if (is_new)
            *ml = (struct model_lease){true, lease.ttl_ms, lease.expires_at_ms};
    }
}

static void model_drop(struct model_session *ms)
{
    unsigned n = 0;

    for (unsigned i = 0; i < ms->n; i++)
        if (ms->kept[i].seq >= ms->lowest_seq)
            ms->kept[n++] = ms->kept[i];
    ms->n = n;
}

static void apply_session_op(struct model *m, bool is_new, struct hf_store *s, struct hf_prng *p, uint64_t *sum)
{
    unsigned i = (unsigned)hf_prng_below(p, MODEL_SESSIONS);
    uint64_t ttl = hf_prng_below(p, 300), kind = hf_prng_below(p, 6), step = hf_prng_below(p, 5);
    struct hf_session session, old = {0};
    struct model_session *ms = &m->sessions[i];
    bool is_live = hf_store_session_get(s, session_id(i), &old);

    *sum = *sum * 31 + is_live + old.lowest_seq + old.n_results;
    if (is_new)
        ck_assert_int_eq(is_live, ms->present && ms->expires_at_ms > m->log_time_ms);
    session = (struct hf_session){.id = session_id(i),
                                  .ttl_ms = (int64_t)ttl,
                                  .expires_at_ms = hf_store_log_time_ms(s) + (int64_t)ttl,
                                  .lowest_seq = old.lowest_seq + (kind == 1 ? step << 62 : step)};
    if (session.lowest_seq < old.lowest_seq)
        session.lowest_seq = UINT64_MAX;
    if (kind == 0) {
        ck_assert_int_eq(hf_store_session_close(s, session.id), is_live);
        if (is_new && is_live)
            ms->present = false;
    } else if (is_live || !grants_find(&s->sessions.t, session.id)) {
        ck_assert(hf_store_session_put(s, &session));
        if (is_new) {
            if (!ms->present)
                ms->n = 0;
            ms->present = true;
            ms->ttl_ms = session.ttl_ms;
            ms->expires_at_ms = session.expires_at_ms;
            ms->lowest_seq = session.lowest_seq;
            model_drop(ms);
        }
    }
}

static void check_kept(const struct hf_session_result *result, uint32_t len)
{
    struct hf_buf reply = {0};

    fill_value(&reply, result->hash[0], len <= HF_SESSION_RESULT_BYTES_MAX ? len : 0);
    ck_assert_int_eq(result->is_dropped, len > HF_SESSION_RESULT_BYTES_MAX);
    ck_assert_uint_eq(result->hash[1], ~result->hash[0]);
    ck_assert(hf_slice_eq(result->reply, hf_buf_slice(&reply)));
    hf_buf_free(&reply);
}

/* A write of a session: its first result, or it is kept. */
static void apply_once(struct model *m, bool is_new, struct hf_store *s, struct hf_prng *p, uint64_t version,
                       uint64_t *sum)
{
    unsigned i = (unsigned)hf_prng_below(p, MODEL_SESSIONS);
    uint64_t id = session_id(i), step = hf_prng_below(p, 10);
    uint32_t len = random_len(p) / 8;
    struct model_session *ms = &m->sessions[i];
    struct hf_session session;
    struct hf_session_result result;
    struct hf_buf reply = {0};
    uint64_t seq;

    if (!hf_store_session_get(s, id, &session)) {
        ck_assert(!hf_store_session_result(s, id, step, &result));
        ck_assert(!hf_store_session_has_room(s, id));
        return;
    }
    seq = session.lowest_seq + (step == 9 ? UINT64_MAX / 2 : step);
    if (seq < session.lowest_seq)
        seq = UINT64_MAX;
    if (hf_store_session_result(s, id, seq, &result)) {
        *sum = *sum * 31 + result.hash[0];
    } else if (session.n_results < MODEL_KEPT) {
        fill_value(&reply, version, len);
        ck_assert(hf_store_session_has_room(s, id));
        result = (struct hf_session_result){.seq = seq, .hash = {version, ~version}, .reply = hf_buf_slice(&reply)};
        hf_store_session_keep(s, id, &result);
        hf_buf_free(&reply);
        if (is_new)
            ms->kept[ms->n++] = (struct model_result){seq, version, len};
    }
}

struct listed {
    struct hf_buf at[MODEL_KEYS];
    unsigned n;
};

static void list_key(void *data, struct hf_slice key)
{
    struct listed *list = data;

    ck_assert_uint_lt(list->n, MODEL_KEYS);
    hf_buf_put(&list->at[list->n++], key.ptr, key.len);
}

static void check_lease_keys(const struct model *m, struct hf_store *s, unsigned lease)
{
    struct listed list = {.n = 0};
    unsigned n = 0;

    hf_store_lease_keys(s, lease_id(lease), UINT32_MAX, list_key, &list);
    for (unsigned i = 0; i < MODEL_KEYS; i++) {
        struct hf_buf key = {0};
        unsigned times = 0;

        model_key_bytes(i, &key);
        for (unsigned j = 0; j < list.n; j++)
            times += hf_slice_eq(hf_buf_slice(&list.at[j]), hf_buf_slice(&key));
        ck_assert_uint_eq(times, m->keys[i].lease == lease && model_live(m, &m->keys[i]));
        n += times;
        hf_buf_free(&key);
    }
    ck_assert_uint_eq(n, list.n);
    for (unsigned i = 0; i < list.n; i++) {
        if (i != 0)
            ck_assert_int_lt(hf_slice_cmp(hf_buf_slice(&list.at[i - 1]), hf_buf_slice(&list.at[i])), 0);
    }
    for (unsigned i = 0; i < list.n; i++)
        hf_buf_free(&list.at[i]);
}

static bool count_lease(void *data, const struct hf_lease *lease)
{
    uint64_t *last = data;

    ck_assert_uint_gt(lease->id, last[0]);
    last[0] = lease->id;
    last[1]++;
    return true;
}

static bool count_session(void *data, const struct hf_session *session)
{
    struct hf_lease lease = {.id = session->id};

    return count_lease(data, &lease);
}

/* Returns the earliest expiry of what is there, 0 = none. */
static int64_t check_grants(const struct model *m, struct hf_store *s)
{
    uint64_t n_leases = 0, n_sessions = 0, seen_leases[2] = {0}, seen_sessions[2] = {0};
    int64_t due = 0;

    for (unsigned i = 0; i < MODEL_LEASES; i++) {
        const struct model_lease *ml = &m->leases[i];
        struct hf_lease lease;
        bool is_live = ml->present && ml->expires_at_ms > m->log_time_ms;

        ck_assert_int_eq(hf_store_lease_get(s, lease_id(i + 1), &lease), is_live);
        if (is_live) {
            ck_assert_int_eq(lease.ttl_ms, ml->ttl_ms);
            ck_assert_int_eq(lease.expires_at_ms, ml->expires_at_ms);
        }
        ck_assert_int_eq(grants_find(&s->leases.t, lease_id(i + 1)) != NULL, ml->present);
        check_lease_keys(m, s, i + 1);
        n_leases += is_live;
        if (ml->present && (due == 0 || ml->expires_at_ms < due))
            due = ml->expires_at_ms;
    }
    for (unsigned i = 0; i < MODEL_SESSIONS; i++) {
        const struct model_session *ms = &m->sessions[i];
        struct hf_session session;
        bool is_live = ms->present && ms->expires_at_ms > m->log_time_ms;

        ck_assert_int_eq(hf_store_session_get(s, session_id(i), &session), is_live);
        if (is_live) {
            ck_assert_int_eq(session.ttl_ms, ms->ttl_ms);
            ck_assert_int_eq(session.expires_at_ms, ms->expires_at_ms);
            ck_assert_uint_eq(session.lowest_seq, ms->lowest_seq);
            ck_assert_uint_eq(session.n_results, ms->n);
        }
        for (unsigned k = 0; k < ms->n && is_live; k++) {
            struct hf_session_result result;

            ck_assert(hf_store_session_result(s, session_id(i), ms->kept[k].seq, &result));
            ck_assert_uint_eq(result.hash[0], ms->kept[k].version);
            check_kept(&result, ms->kept[k].len);
        }
        n_sessions += is_live;
        if (ms->present && (due == 0 || ms->expires_at_ms < due))
            due = ms->expires_at_ms;
    }
    hf_store_lease_visit(s, 0, count_lease, seen_leases);
    hf_store_session_visit(s, 0, count_session, seen_sessions);
    ck_assert_uint_eq(seen_leases[1], n_leases);
    ck_assert_uint_eq(seen_sessions[1], n_sessions);
    ck_assert_uint_eq(hf_store_lease_count(s), n_leases);
    ck_assert_uint_eq(hf_store_session_count(s), n_sessions);
    return due;
}

/* ---- entries ------------------------------------------------------------------------------------- */

static void apply_op(struct model *m, bool is_new, struct hf_store *s, struct hf_prng *p, uint64_t version,
                     uint64_t *sum)
{
    unsigned i = (unsigned)hf_prng_below(p, MODEL_KEYS);
    uint64_t kind = hf_prng_below(p, 1300);
    struct model_key *mk = &m->keys[i];
    struct hf_buf key = {0}, value = {0};
    struct hf_slice k = model_key_bytes(i, &key);
    struct hf_row row;

    if (kind < 450) {
        uint32_t len = random_len(p);
        unsigned l = (unsigned)hf_prng_below(p, 2 * MODEL_LEASES); /* 0-based; half of the keys have none */
        struct hf_lease lease;
        bool has_lease = l < MODEL_LEASES && hf_store_lease_get(s, lease_id(l + 1), &lease);
        fill_value(&value, version, len);
        row = (struct hf_row){.type = HF_TYPE_STRING,
                              .version = version,
                              .expires_at_ms = random_expiry(p, hf_store_log_time_ms(s)),
                              .lease = has_lease ? lease_id(l + 1) : 0,
                              .value = hf_buf_slice(&value)};
        hf_store_put(s, k, &row);
        if (is_new)
            *mk = (struct model_key){true, version, row.expires_at_ms, has_lease ? l + 1 : 0, len};
    } else if (kind < 600) {
        int64_t expiry = random_expiry(p, hf_store_log_time_ms(s));
        bool live = hf_store_peek(s, k, &row);
        if (live)
            hf_store_touch(s, k, version, expiry);
        if (is_new) {
            ck_assert_int_eq(live, model_live(m, mk));
            if (live) {
                mk->version = version;
                mk->expires_at_ms = expiry;
                mk->lease = 0;
            }
        }
    } else if (kind < 750) {
        bool was = hf_store_del(s, k);
        *sum = *sum * 31 + was;
        if (is_new) {
            ck_assert_int_eq(was, model_live(m, mk));
            mk->present = false;
        }
    } else if (kind < 752) {
        hf_store_clear(s);
        if (is_new)
            for (unsigned j = 0; j < MODEL_KEYS; j++)
                m->keys[j].present = false;
    } else if (kind < 780) {
        set_setting(m, is_new, s, i % MODEL_SETTINGS, version);
    } else if (kind < 900) {
        check_row(is_new ? m : NULL, s, i, true, sum);
        check_value(s, i);
    } else if (kind < 1000) {
        check_row(is_new ? m : NULL, s, i, false, sum);
    } else if (kind < 1100) {
        apply_lease_op(m, is_new, s, p, sum);
    } else if (kind < 1170) {
        apply_session_op(m, is_new, s, p, sum);
    } else {
        apply_once(m, is_new, s, p, version, sum);
    }
    hf_buf_free(&key);
    hf_buf_free(&value);
}

void model_apply(struct model *m, struct hf_store *s)
{
    uint64_t index = hf_store_meta(s)->applied_index + 1, sum = index;
    bool is_new = index > m->index;
    struct hf_prng p;
    int64_t stamp;
    unsigned n_ops, n_expired;
    uint8_t bytes[16];

    HF_ASSERT(index <= MODEL_ENTRIES);
    hf_prng_seed(&p, m->seed * 1000003 + index);
    stamp = (int64_t)(index * 4 + hf_prng_below(&p, 20)) - 10; /* goes back now and then */
    if (is_new) {
        m->index = index;
        m->log_time_ms = stamp > m->log_time_ms ? stamp : m->log_time_ms;
    }
    hf_store_begin(s, index, 1 + index / 100, stamp);
    n_expired = hf_store_expire(s, 5);
    if (is_new) {
        ck_assert_int_eq(hf_store_log_time_ms(s), m->log_time_ms);
        ck_assert_uint_eq(n_expired, model_expire(m, 5));
    }
    sum = sum * 31 + n_expired;
    n_ops = (unsigned)hf_prng_below(&p, 8);
    for (unsigned i = 0; i < n_ops; i++)
        apply_op(m, is_new, s, &p, index << 16 | i, &sum);
    if (index % 97 == 0) {
        hf_store_u64(bytes, index);
        hf_store_set_configuration(s, index, hf_slice(bytes, 8));
    }
    hf_store_u64(bytes, index);
    hf_store_u64(bytes + 8, m->seed);
    hf_store_end(s, hf_slice(bytes, sizeof bytes));
    ck_assert_int_eq(hf_store_error(s, NULL), 0);
    sum |= 1;
    if (is_new)
        m->results[index] = sum;
    ck_assert_uint_eq(m->results[index], sum);
}

struct seen {
    const struct model *m;
    unsigned times[MODEL_KEYS];
};

static bool see(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct seen *seen = data;
    struct hf_buf buf = {0};
    unsigned i;

    for (i = 0; i < 3; i++)
        if (hf_slice_eq(model_key_bytes(i, &buf), key))
            break;
    if (i == 3) {
        int64_t n = -1;
        ck_assert(key.len > 4 && hf_parse_int64(hf_slice(key.ptr + 4, key.len - 4), &n));
        ck_assert(n >= 0 && n < MODEL_KEYS);
        i = (unsigned)n;
        ck_assert(hf_slice_eq(model_key_bytes(i, &buf), key));
    }
    hf_buf_free(&buf);
    ck_assert_uint_lt(i, MODEL_KEYS);
    seen->times[i]++;
    ck_assert(model_live(seen->m, &seen->m->keys[i]));
    ck_assert_uint_eq(row->version, seen->m->keys[i].version);
    ck_assert_int_eq(row->expires_at_ms, model_expiry(seen->m, &seen->m->keys[i]));
    ck_assert_uint_eq(row->lease, lease_id(seen->m->keys[i].lease));
    return true;
}

void model_compare(const struct model *m, struct hf_store *s)
{
    struct seen seen = {.m = m};
    uint64_t cursor = 0, sum = 0, n_present = 0, n_expiring = 0, n_live = 0;
    int64_t due = 0, due_grant, told = hf_store_next_due_ms(s);
    struct hf_slice key;

    ck_assert_uint_eq(hf_store_meta(s)->applied_index, m->index);
    for (unsigned i = 0; i < MODEL_KEYS; i++) {
        const struct model_key *k = &m->keys[i];
        check_row(m, s, i, i % 2 == 0, &sum);
        n_present += k->present;
        n_live += model_live(m, k);
        n_expiring += k->present && (k->lease != 0 || k->expires_at_ms != 0);
        if (k->present && k->lease == 0 && k->expires_at_ms != 0 && (due == 0 || k->expires_at_ms < due))
            due = k->expires_at_ms;
    }
    check_settings(m, s);
    due_grant = check_grants(m, s);
    if (due == 0 || (due_grant != 0 && due_grant < due))
        due = due_grant > m->log_time_ms || due_grant == 0 ? due_grant : m->log_time_ms; /* what has ended is due now */
    ck_assert_uint_eq(hf_store_count(s), n_present);
    ck_assert_uint_eq(hf_store_count_expiring(s), n_expiring);
    if (due != 0) {
        ck_assert_int_ne(told, 0);
        ck_assert_int_le(told, due);
    }
    do {
        cursor = hf_store_scan(s, cursor, 7, see, &seen);
    } while (cursor != 0);
    for (unsigned i = 0; i < MODEL_KEYS; i++)
        ck_assert_uint_eq(seen.times[i], model_live(m, &m->keys[i]));
    ck_assert_int_eq(hf_store_random(s, m->seed * 0x9e3779b97f4a7c15ull, &key), n_live != 0);
}
