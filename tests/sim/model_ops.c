/* model_ops.c: the effect and reply of each logged command in the model, except commands on keys of any type
 * (model_key.c), hashes (model_hash.c) and other collections (model_items.c). The payloads are defined in
 * src/machine/command/ops.h. See model.h. */
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "coord/once.h"
#include "sim/model_private.h"
#include "store/store.h"

#include <string.h>

/* ---- strings ------------------------------------------------------------------------------------------ */

bool hf_model_is_other_type(const struct model_row *r, int type, struct hf_reply *out)
{
    if (!r || r->type == type)
        return false;
    hf_reply_error(out, "WRONGTYPE");
    return true;
}

static bool is_no_string(const struct model_row *r, struct hf_reply *out)
{
    return hf_model_is_other_type(r, HF_TYPE_STRING, out);
}

void hf_model_put_string(struct hf_model *m, struct hf_slice key, struct hf_slice value, bool keeps,
                         int64_t expires_at_ms)
{
    const struct model_row *old = hf_model_row(m, key);
    struct model_row row = {.type = HF_TYPE_STRING, .version = m->revision, .expires_at_ms = expires_at_ms};

    if (keeps && old) {
        row.expires_at_ms = old->expires_at_ms;
        row.lease = old->lease;
    }
    hf_model_put(m, key, &row, value);
}

static void run_set(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u16(in);
    struct hf_slice key = hf_read_slice(in), value = hf_read_slice(in);
    int64_t expiry = flags & (HF_SET_RELATIVE | HF_SET_ABSOLUTE) ? (int64_t)hf_read_u64(in) : 0;
    const struct model_row *old = hf_model_row(m, key);
    bool may = true;

    if (flags & (HF_SET_GET | HF_SET_IFEQ | HF_SET_COUNT))
        m->problem = "a SET of a kind that no client sends";
    if (!(flags & HF_SET_NX) && old && old->type == HF_TYPE_LOCK) {
        hf_reply_error(out, "WRONGTYPE");
        return;
    }
    if (flags & HF_SET_NX)
        may = !old;
    else if (flags & HF_SET_XX)
        may = old != NULL;
    if (!may) {
        hf_reply_null(out);
        return;
    }
    hf_reply_ok(out);
    if (flags & HF_SET_RELATIVE)
        expiry += m->now_ms;
    else if (flags & HF_SET_ABSOLUTE)
        expiry = expiry > m->offset_ms ? expiry - m->offset_ms : 1; /* long ago */
    hf_model_put_string(m, key, value, (flags & HF_SET_KEEPTTL) != 0, expiry);
}

static void run_incr(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t delta = (int64_t)hf_read_u64(in), v = 0;
    const struct model_row *old = hf_model_row(m, key);
    char text[24];

    if (is_no_string(old, out))
        return;
    if (old && !hf_parse_int64(hf_slice(old->value, old->len), &v)) {
        hf_reply_error(out, "ERR");
        return;
    }
    v += delta;
    hf_reply_int(out, v);
    hf_model_put_string(m, key, hf_slice(text, hf_format_int64(text, v)), true, 0);
}

static void run_append(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), value = hf_read_slice(in);
    const struct model_row *old = hf_model_row(m, key);
    struct hf_buf all = {0};

    if (is_no_string(old, out))
        return;
    if (old)
        hf_buf_put(&all, old->value, old->len);
    hf_buf_put(&all, value.ptr, value.len);
    hf_reply_int(out, (int64_t)all.len);
    hf_model_put_string(m, key, hf_buf_slice(&all), true, 0);
    hf_buf_free(&all);
}

static void run_setrange(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint64_t at = hf_read_u64(in);
    struct hf_slice value = hf_read_slice(in);
    const struct model_row *old = hf_model_row(m, key);
    struct hf_buf all = {0};

    if (is_no_string(old, out))
        return;
    if (old)
        hf_buf_put(&all, old->value, old->len);
    while (all.len < at + value.len)
        hf_buf_put_u8(&all, 0);
    memcpy(all.data + at, value.ptr, value.len);
    hf_reply_int(out, (int64_t)all.len);
    hf_model_put_string(m, key, hf_buf_slice(&all), true, 0);
    hf_buf_free(&all);
}

static void run_mset(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in);
    struct hf_reader pairs = *in;
    bool is_lock = false;

    for (uint32_t i = 0; i < n; i++) {
        const struct model_row *old = hf_model_row(m, hf_read_slice(in));

        (void)hf_read_slice(in);
        is_lock |= old && old->type == HF_TYPE_LOCK;
    }
    if (is_lock) {
        hf_reply_error(out, "WRONGTYPE");
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice key = hf_read_slice(&pairs);

        hf_model_put_string(m, key, hf_read_slice(&pairs), false, 0);
    }
    hf_reply_ok(out);
}

static void run_cas(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t kind = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    uint64_t version = kind == HF_CAS_VERSION ? hf_read_u64(in) : 0;
    struct hf_slice expected = kind == HF_CAS_VALUE ? hf_read_slice(in) : hf_slice(NULL, 0), value = hf_read_slice(in);
    const struct model_row *old = hf_model_row(m, key);
    bool may;

    if (is_no_string(old, out))
        return;
    if (kind == HF_CAS_VERSION)
        may = version == (old ? old->version : 0);
    else
        may = old && hf_slice_eq(hf_slice(old->value, old->len), expected);
    if (!may) {
        hf_reply_null(out);
        return;
    }
    hf_model_put_string(m, key, value, true, 0);
    hf_reply_int(out, (int64_t)m->revision);
}

/* ---- commands inside commands ------------------------------------------------------------------------- */

static void run_read(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice words[64];
    struct hf_args args = {.at = words, .n = hf_read_u32(in)};

    if (args.n > 64) {
        m->problem = "a read of more words than any client sends";
        return;
    }
    for (uint32_t i = 0; i < args.n; i++)
        words[i] = hf_read_slice(in);
    (void)hf_prng_next(&m->prng); /* the seed of reads that choose at random */
    if (!hf_model_read(m, m->revision >> 16, &args, out))
        m->problem = "a read that no client sends";
}

static void run_nested(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint16_t op = hf_read_u16(in);

    hf_model_run(m, op, hf_read_slice(in), out);
}

static void skip_nested(struct hf_reader *in)
{
    (void)hf_read_u16(in);
    (void)hf_read_slice(in);
}

/* The model undoes nothing, so only the first command of an atomic list may fail. */
static void run_all(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in);
    struct hf_reader ahead = *in;
    bool is_atomic = n != 0 && hf_read_u16(&ahead) == HF_OP_ATOMIC;
    size_t start = out->buf.len;

    if (is_atomic)
        skip_nested(in);
    hf_reply_array(out, n - is_atomic);
    for (uint32_t i = 0; i < n - is_atomic; i++) {
        size_t at = out->buf.len;

        run_nested(m, in, out);
        if (!is_atomic || out->buf.len == at || out->buf.data[at] != HF_REPLY_ERROR)
            continue;
        if (i != 0)
            m->problem = "an atomic transaction that fails after its first command";
        out->buf.len = start;
        hf_reply_error(out, "EXECABORT");
        return;
    }
}

static void run_exec(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    bool is_unchanged = true;

    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        const struct model_row *r = hf_model_row(m, hf_read_slice(in));

        is_unchanged &= hf_read_u64(in) == (r ? r->version : 0);
    }
    if (is_unchanged)
        run_all(m, in, out);
    else
        hf_reply_null_array(out);
}

static bool is_met(struct hf_model *m, struct hf_reader *in)
{
    uint8_t kind = hf_read_u8(in), sign = kind <= 2 ? hf_read_u8(in) : '=';
    const struct model_row *r = hf_model_row(m, hf_read_slice(in));
    struct hf_slice value;
    uint64_t number;
    int order = 0;

    switch (kind) {
    case 1: /* version */
        number = hf_read_u64(in);
        order = (r ? r->version : 0) < number ? -1 : (r ? r->version : 0) > number;
        break;
    case 2: /* value */
        value = hf_read_slice(in);
        if (!r || r->type != HF_TYPE_STRING)
            return false;
        order = hf_slice_cmp(hf_slice(r->value, r->len), value);
        break;
    case 3:
        return r != NULL;
    case 4:
        return r == NULL;
    case 5:
        number = hf_read_u64(in);
        return r && r->type == HF_TYPE_LOCK && r->version == number;
    default:
        m->problem = "a condition that does not exist";
        return false;
    }
    return sign == '=' ? order == 0 : sign == '!' ? order != 0 : sign == '<' ? order < 0 : order > 0;
}

static void run_txn(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    bool are_met = true;

    for (uint32_t n = hf_read_u32(in); n > 0; n--)
        are_met &= is_met(m, in);
    hf_reply_array(out, 3);
    hf_reply_int(out, are_met);
    if (!are_met)
        for (uint32_t n = hf_read_u32(in); n > 0; n--)
            skip_nested(in);
    run_all(m, in, out);
    hf_reply_int(out, (int64_t)m->revision);
}

/* ---- sessions ----------------------------------------------------------------------------------------- */

static struct model_thing *live(struct hf_model *m, struct model_thing *first, uint64_t id)
{
    struct model_thing *t = hf_model_thing(first, id);

    return t && hf_model_span_at(m, t, m->revision >> 16) ? t : NULL;
}

static void run_session_open(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct model_span *span = hf_model_change(m, hf_model_add(m, &m->sessions, &m->last_session));

    span->ttl_ms = (int64_t)hf_read_u64(in);
    span->expires_at_ms = m->now_ms + span->ttl_ms;
    span->lowest_seq = 1;
    hf_reply_int(out, (int64_t)m->revision);
}

static void run_keepalive(struct hf_model *m, struct model_thing *first, const char *error, struct hf_reader *in,
                          struct hf_reply *out)
{
    struct model_thing *t = live(m, first, hf_read_u64(in));
    struct model_span *span;

    if (!t) {
        hf_reply_error(out, error);
        return;
    }
    span = hf_model_change(m, t);
    span->expires_at_ms = m->now_ms + span->ttl_ms;
    hf_reply_int(out, span->ttl_ms);
}

static void run_sessions_used(struct hf_model *m, struct hf_reader *in)
{
    while (hf_reader_left(in) != 0 && !in->failed) {
        run_keepalive(m, m->sessions, "SESSIONEXPIRED", in, &(struct hf_reply){.discard = true});
        (void)hf_read_slice(in);
    }
}

static void run_end(struct hf_model *m, struct model_thing *first, struct hf_reader *in, struct hf_reply *out)
{
    struct model_thing *t = live(m, first, hf_read_u64(in));

    if (t)
        hf_model_change(m, t)->is_ended = true;
    hf_reply_int(out, t != NULL);
}

static void renew_session(struct hf_model *m, struct model_thing *t, uint64_t lowest)
{
    struct model_span *span = hf_model_change(m, t);

    if (!m->is_sharded && span->expires_at_ms - m->now_ms < span->ttl_ms - span->ttl_ms / 8)
        span->expires_at_ms = m->now_ms + span->ttl_ms;
    if (lowest <= span->lowest_seq)
        return;
    span->lowest_seq = lowest;
    span->n_results = 0;
    for (const struct model_result *r = t->results; r; r = r->next)
        span->n_results += r->seq >= lowest;
}

static void run_once(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in);
    struct model_thing *t = live(m, m->sessions, id);
    uint64_t seq = hf_read_u64(in), lowest = hf_read_u64(in), hash[2];
    struct model_result *r;
    size_t start = out->buf.len;

    hash[0] = hf_read_u64(in);
    hash[1] = hf_read_u64(in);
    if (!t) {
        hf_reply_error(out, hf_model_awaits(m, id) ? "TRYAGAIN" : "SESSIONEXPIRED");
        return;
    }
    renew_session(m, t, lowest);
    if (seq < hf_model_change(m, t)->lowest_seq) {
        hf_reply_error(out, "ONCEGONE");
        return;
    }
    for (r = t->results; r && r->seq != seq; r = r->next)
        ;
    if (r) {
        if (r->hash[0] != hash[0] || r->hash[1] != hash[1])
            hf_reply_error(out, "ONCEMISMATCH");
        else
            hf_buf_put(&out->buf, r->reply.data, r->reply.len);
        return;
    }
    run_nested(m, in, out);
    r = hf_calloc(1, sizeof *r);
    r->seq = seq;
    r->hash[0] = hash[0];
    r->hash[1] = hash[1];
    hf_buf_put(&r->reply, out->buf.data + start, out->buf.len - start);
    r->next = t->results;
    t->results = r;
    hf_model_change(m, t)->n_results++;
}

/* ---- leases and locks --------------------------------------------------------------------------------- */

/* A transaction has one revision, and so one lease or lock to give. */
static bool may_give(struct hf_model *m, struct hf_reply *out)
{
    if (m->given_revision == m->revision) {
        hf_reply_error(out, "ERR");
        return false;
    }
    m->given_revision = m->revision;
    return true;
}

static void run_lease_grant(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    int64_t ttl_ms = (int64_t)hf_read_u64(in);
    struct model_span *span;

    if (!may_give(m, out))
        return;
    span = hf_model_change(m, hf_model_add(m, &m->leases, &m->last_lease));
    span->ttl_ms = ttl_ms;
    span->expires_at_ms = m->now_ms + ttl_ms;
    hf_reply_int(out, (int64_t)m->revision);
}

static void run_lease_attach(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in);
    uint32_t n = hf_read_u32(in);
    struct hf_reader keys = *in;
    bool is_lock = false;
    int64_t n_attached = 0;

    for (uint32_t i = 0; i < n; i++) {
        const struct model_row *r = hf_model_row(m, hf_read_slice(in));

        is_lock |= r && r->type == HF_TYPE_LOCK;
    }
    if (!live(m, m->leases, id) || hf_model_awaits(m, id)) {
        hf_reply_error(out, hf_model_awaits(m, id) ? "TRYAGAIN" : "LEASEEXPIRED");
        return;
    }
    if (is_lock) {
        hf_reply_error(out, "WRONGTYPE");
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice key = hf_read_slice(&keys);
        const struct model_row *r = hf_model_row(m, key);

        n_attached += r != NULL;
        if (r && r->lease != id) {
            struct model_row row = {.type = r->type, .version = m->revision, .lease = id, .hash = r->hash};

            hf_model_put(m, key, &row, hf_slice(r->value, r->len));
        }
    }
    hf_reply_int(out, n_attached);
}

static void run_lock(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), owner = hf_read_slice(in);
    int64_t ttl_ms = (int64_t)hf_read_u64(in);
    uint64_t lease = hf_read_u64(in);
    const struct model_row *old = hf_model_row(m, key);
    struct model_row row = {
        .type = HF_TYPE_LOCK, .version = m->revision, .lease = lease, .expires_at_ms = lease ? 0 : m->now_ms + ttl_ms};

    if (lease != 0 && (!live(m, m->leases, lease) || hf_model_awaits(m, lease))) {
        hf_reply_error(out, hf_model_awaits(m, lease) ? "TRYAGAIN" : "LEASEEXPIRED");
        return;
    }
    if (hf_model_is_other_type(old, HF_TYPE_LOCK, out))
        return;
    if (old && (owner.len == 0 || !hf_slice_eq(hf_slice(old->value, old->len), owner))) {
        hf_reply_null(out);
        return;
    }
    if (old)
        row.version = old->version;
    else if (!may_give(m, out))
        return;
    hf_model_put(m, key, &row, owner);
    hf_reply_int(out, (int64_t)row.version);
}

static void run_unlock(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint64_t token = hf_read_u64(in);
    const struct model_row *r = hf_model_row(m, key);

    if (r && r->type != HF_TYPE_LOCK)
        hf_reply_error(out, "WRONGTYPE");
    else
        hf_reply_int(out, r && r->version == token ? hf_model_remove(m, key) : 0);
}

static void run_fenced(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    const struct model_row *r = hf_model_row(m, hf_read_slice(in));

    if (r && r->type == HF_TYPE_LOCK && r->version == hf_read_u64(in))
        run_nested(m, in, out);
    else
        hf_reply_error(out, "FENCED");
}

/* ---- one command -------------------------------------------------------------------------------------- */

void hf_model_run(struct hf_model *m, uint16_t op, struct hf_slice payload, struct hf_reply *out)
{
    struct hf_reader in = hf_reader(payload);
    struct hf_slice flat;

    switch (op) {
    case HF_OP_SET:
        run_set(m, &in, out);
        break;
    case HF_OP_APPEND:
        run_append(m, &in, out);
        break;
    case HF_OP_SETRANGE:
        run_setrange(m, &in, out);
        break;
    case HF_OP_INCR:
    case HF_OP_DECR:
    case HF_OP_INCRBY:
    case HF_OP_DECRBY:
        run_incr(m, &in, out);
        break;
    case HF_OP_MSET:
        run_mset(m, &in, out);
        break;
    case HF_OP_HF_CAS:
        run_cas(m, &in, out);
        break;
    case HF_OP_READ:
        run_read(m, &in, out);
        break;
    case HF_OP_REFUSED:
        flat = hf_read_slice(&in);
        hf_buf_put(&out->buf, flat.ptr, flat.len);
        break;
    case HF_OP_EXEC:
        run_exec(m, &in, out);
        break;
    case HF_OP_TXN:
        run_txn(m, &in, out);
        break;
    case HF_OP_SESSION_OPEN:
        run_session_open(m, &in, out);
        break;
    case HF_OP_SESSION_KEEPALIVE:
        run_keepalive(m, m->sessions, "SESSIONEXPIRED", &in, out);
        break;
    case HF_OP_SESSIONS_USED:
        run_sessions_used(m, &in);
        break;
    case HF_OP_SESSION_CLOSE:
        run_end(m, m->sessions, &in, out);
        break;
    case HF_OP_ONCE:
        run_once(m, &in, out);
        break;
    case HF_OP_LEASE_GRANT:
        run_lease_grant(m, &in, out);
        break;
    case HF_OP_LEASE_KEEPALIVE:
        run_keepalive(m, m->leases, "LEASEEXPIRED", &in, out);
        break;
    case HF_OP_LEASE_REVOKE:
        run_end(m, m->leases, &in, out);
        break;
    case HF_OP_LEASE_ATTACH:
        run_lease_attach(m, &in, out);
        break;
    case HF_OP_LOCK:
        run_lock(m, &in, out);
        break;
    case HF_OP_UNLOCK:
        run_unlock(m, &in, out);
        break;
    case HF_OP_FENCED:
        run_fenced(m, &in, out);
        break;
    case HF_OP_ACL_SETUSER: /* whoever sends it checks the effect */
    case HF_OP_SETTING:     /* the cluster's own; not shown to clients */
        hf_reply_ok(out);
        break;
    case HF_OP_IN: /* only commands with topics have a carrier */
        break;
    case HF_OP_LEVEL: {
        uint32_t level = hf_read_u32(&in);

        if (level >= HF_LEVEL_REDIS_8 && m->redis_8_index == 0)
            m->redis_8_index = m->revision >> 16;
        m->level = level > m->level ? level : m->level;
        hf_reply_int(out, m->level);
        break;
    }
    default:
        if (!hf_model_run_common(m, op, &in) && op < HF_OP_FIRST_TOPIC && !hf_model_run_key(m, op, &in, out) &&
            !hf_model_run_hash(m, op, &in, out) && !hf_model_run_items(m, op, &in, out) &&
            !hf_model_run_stream(m, op, &in, out) && !hf_model_run_wait(m, op, &in, out) &&
            !hf_model_run_script(m, op, &in, out))
            m->problem = "a command that no client sends";
        break;
    }
}
