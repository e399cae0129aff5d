/* render_ops.c: the layout of each op (render_layout.h), and the functions for payloads that a layout cannot describe.
 * Payload formats never change, so the numbers of their private enums are repeated here. */
#include "replay/render_layout.h"

#include "base/mem.h"
#include "base/util.h"
#include "batch/batch.h"
#include "command/carrier.h"
#include "command/configure.h"
#include "command/follow.h"
#include "command/pause.h"
#include "command/tenant_events.h"
#include "command/timer_ops.h"
#include "common/common.h"
#include "config/conceal.h"
#include "coord/edit.h"
#include "coord/once.h"
#include "group/ops.h"
#include "pipeline/ddl.h"
#include "pipeline/schema_events.h"
#include "pipeline/summary.h"
#include "placement/fork.h"
#include "placement/step.h"
#include "rdb/rdb.h"
#include "script/cache.h"
#include "sql/ops.h"
#include "sql/sql.h"
#include "tenant/tenant.h"
#include "topic/ops.h"
#include "topic/realm.h"
#include "topic/tier_ops.h"
#include "topic/topic.h"
#include "transaction/ops.h"
#include "types/geohash.h"

#include <inttypes.h>

#define SCRIPT_ID_BYTES 20

static void literal(struct hf_renderer *r, const char *word)
{
    render_word(r, hf_slice_str(word), HF_RENDER_PLAIN);
}

static int64_t read_int(struct hf_renderer *r)
{
    return (int64_t)hf_read_u64(&r->in);
}

static bool has_more(const struct hf_renderer *r)
{
    return hf_reader_left(&r->in) != 0 && !r->in.failed;
}

/* Counts *n down for a loop over a list. */
static bool has_next(const struct hf_renderer *r, uint32_t *n)
{
    return !r->in.failed && (*n)-- > 0;
}

/* Reads a u8 and returns the element that it selects. */
static const char *choose(struct hf_renderer *r, const char *const *texts, unsigned n)
{
    unsigned i = hf_read_u8(&r->in);

    r->in.failed = r->in.failed || i >= n;
    return i < n ? texts[i] : "";
}

/* ---- strings and keys ---------------------------------------------------------------------------- */

static bool comparison(struct hf_renderer *r)
{
    unsigned flags = hf_load_u16(r->head);
    const char *layout = flags & HF_SET_IFEQ    ? "IFEQ b"
                         : flags & HF_SET_IFNE  ? "IFNE b"
                         : flags & HF_SET_IFDEQ ? "IFDEQ b"
                         : flags & HF_SET_IFDNE ? "IFDNE b"
                                                : "";

    render_layout(r, layout);
    return *layout != '\0';
}

static void set_options(struct hf_renderer *r)
{
    if (r->head[0] & (HF_SET_RELATIVE | HF_SET_ABSOLUTE))
        render_expiry(r, r->head[0] & HF_SET_RELATIVE ? HF_EXPIRY_RELATIVE : HF_EXPIRY_ABSOLUTE, read_int(r),
                      HF_EXPIRY_PERSIST);
    (void)comparison(r);
}

static void delex_option(struct hf_renderer *r)
{
    if (!comparison(r))
        render_layout(r, "_b");
}

static void msetex_expiry(struct hf_renderer *r)
{
    render_expiry(r, r->head[1], (int64_t)hf_load_u64(r->head + 2), HF_EXPIRY_PERSIST);
}

static void increx_options(struct hf_renderer *r)
{
    if (r->head[0] & HF_INCREX_FLOAT) {
        render_layout(r, "BYFLOAT n LBOUND n UBOUND n");
    } else {
        render_layout(r, "BYINT i");
        for (int is_upper = 0; is_upper <= 1; is_upper++) {
            int64_t bound = read_int(r);

            if (bound == (is_upper ? INT64_MAX : INT64_MIN))
                continue;
            literal(r, is_upper ? "UBOUND" : "LBOUND");
            render_int(r, bound);
        }
    }
    render_expiry(r, r->head[1], (int64_t)hf_load_u64(r->head + 2), HF_EXPIRY_UNCHANGED);
}

static void cas_condition(struct hf_renderer *r)
{
    render_layout(r, r->head[0] == HF_CAS_VERSION ? "VERSION i" : "VALUE b");
}

/* The log has the value without the trailer of DUMP. */
static void dump_payload(struct hf_renderer *r)
{
    struct hf_slice value = hf_read_slice(&r->in);
    size_t start = r->text.len;

    hf_buf_put(&r->text, value.ptr, value.len);
    hf_rdb_seal(&r->text, start);
    render_text(r, start, HF_RENDER_VALUE);
}

/* The head has the flags, of which 1 is REPLACE and 4 is for several keys. */
static void restored_keys(struct hf_renderer *r)
{
    bool is_several = r->head[0] & 4;

    render_layout(r, !is_several ? "$" : r->head[0] & 1 ? "HF.MRESTORE REPLACE" : "HF.MRESTORE KEEP");
    do {
        int64_t expiry = read_int(r);

        render_layout(r, "k");
        render_int(r, expiry);
        dump_payload(r);
    } while (is_several && has_more(r));
    if (!is_several)
        render_layout(r, "@0&REPLACE|ABSTTL");
}

static void bitfield_steps(struct hf_renderer *r)
{
    static const char *const kinds[] = {"GET", "SET", "INCRBY"};
    static const char *const overflows[] = {"OVERFLOW WRAP", "OVERFLOW SAT", "OVERFLOW FAIL"};
    const char *current = overflows[0];

    while (has_more(r)) {
        const char *kind = choose(r, kinds, 3), *overflow = choose(r, overflows, 3);
        size_t start = r->text.len;

        if (overflow != current)
            render_layout(r, overflow);
        current = overflow;
        literal(r, kind);
        hf_buf_put_u8(&r->text, hf_read_u8(&r->in) ? 'i' : 'u');
        hf_buf_printf(&r->text, "%u", hf_read_u8(&r->in));
        render_text(r, start, HF_RENDER_PLAIN);
        render_layout(r, kind == kinds[0] ? "u _i" : "u i");
    }
}

static void limit(struct hf_renderer *r, int64_t offset, int64_t count)
{
    if (offset == 0 && count == -1)
        return;
    literal(r, "LIMIT");
    render_int(r, offset);
    render_int(r, count);
}

static void sort_options(struct hf_renderer *r)
{
    enum { DESC = 1, ALPHA = 2, UNSORTED = 4 };
    unsigned flags = hf_read_u8(&r->in);
    int64_t offset = read_int(r), count = read_int(r);
    struct hf_slice by = hf_read_slice(&r->in);

    if ((flags & UNSORTED) && by.len != 0 && memchr(by.ptr, '*', by.len))
        render_layout(r, "BY NOSORT");
    if ((flags & UNSORTED) || by.len != 0) {
        literal(r, "BY");
        render_word(r, by, HF_RENDER_VALUE);
    }
    limit(r, offset, count);
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);)
        render_layout(r, "GET b");
    render_layout(r, flags & DESC ? "DESC" : "");
    render_layout(r, flags & ALPHA ? "ALPHA" : "");
}

/* ---- sorted sets --------------------------------------------------------------------------------- */

enum { BY_RANK, BY_SCORE, BY_LEX };

static void range_end(struct hf_renderer *r, unsigned by, bool is_excluded)
{
    static const char *const ends[] = {"[", "-", "+"};
    size_t start = r->text.len;

    if (by == BY_SCORE) {
        double score = render_read_double(r);

        if (is_excluded)
            hf_buf_put_u8(&r->text, '(');
        render_put_double(r, score);
    } else {
        const char *end = choose(r, ends, 3);
        struct hf_slice name = hf_read_slice(&r->in);

        hf_buf_printf(&r->text, "%s", is_excluded ? "(" : end);
        hf_buf_put(&r->text, name.ptr, name.len);
    }
    render_text(r, start, HF_RENDER_VALUE);
}

static void range(struct hf_renderer *r)
{
    enum { WITHOUT_MIN = 1, WITHOUT_MAX = 2, REVERSED = 4 };
    unsigned by = hf_read_u8(&r->in), flags = hf_read_u8(&r->in);
    int64_t offset = read_int(r), count = read_int(r);

    if (by == BY_RANK) {
        render_layout(r, "ii");
    } else {
        render_layout(r, flags & REVERSED ? "[" : "");
        range_end(r, by, flags & WITHOUT_MIN);
        render_layout(r, "]");
        range_end(r, by, flags & WITHOUT_MAX);
    }
    if (r->command.op != HF_OP_ZRANGESTORE)
        return;
    render_layout(r, by == BY_RANK ? "[" : by == BY_SCORE ? "[ BYSCORE" : "[ BYLEX");
    render_layout(r, flags & REVERSED ? "REV" : "");
    limit(r, offset, count);
}

static void weighted_keys(struct hf_renderer *r)
{
    struct hf_reader start = r->in;
    bool has_weights = false;
    uint32_t n;

    for (n = hf_read_u32(&r->in); !has_weights && has_next(r, &n);) {
        (void)hf_read_slice(&r->in);
        has_weights = render_read_double(r) != 1;
    }
    r->in = start;
    n = hf_read_u32(&r->in);
    render_int(r, n);
    render_layout(r, has_weights ? "[ WEIGHTS ]" : "");
    while (has_next(r, &n))
        render_layout(r, has_weights ? "k [ d ]" : "k _d");
    render_layout(r, r->head[0] != 0 ? "[ AGGREGATE @0=SUM|MIN|MAX" : "");
}

/* The log has the score, so the position is the center of its cell, as GEOPOS returns it. */
static void places(struct hf_renderer *r)
{
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);) {
        struct hf_place place = hf_place_of(render_read_double(r));

        render_double(r, place.longitude);
        render_double(r, place.latitude);
        render_layout(r, "b");
    }
}

static void geo_search(struct hf_renderer *r)
{
    enum { HAS_MEMBER = 1, IS_BOX = 2, IS_ANY = 4, STORES_DISTANCE = 8 };
    static const char *const orders[] = {"", "ASC", "DESC"};
    bool is_search = r->command.op == HF_OP_GEOSEARCHSTORE;
    struct hf_slice to = hf_read_slice(&r->in), key = hf_read_slice(&r->in);
    unsigned flags = hf_read_u8(&r->in);
    const char *order = choose(r, orders, 3);
    int64_t count = read_int(r);
    double width, height, unit;

    if (is_search)
        render_word(r, to, HF_RENDER_KEY);
    render_word(r, key, HF_RENDER_KEY);
    if (is_search)
        literal(r, flags & HAS_MEMBER ? "FROMMEMBER" : "FROMLONLAT");
    render_layout(r, flags & HAS_MEMBER ? "b _dd" : "_b dd");
    width = render_read_double(r);
    height = render_read_double(r);
    unit = render_read_double(r);
    if (!(unit > 0)) {
        r->in.failed = true;
        return;
    }
    if (is_search)
        literal(r, flags & IS_BOX ? "BYBOX" : "BYRADIUS");
    render_double(r, width / unit);
    if (flags & IS_BOX)
        render_double(r, height / unit);
    literal(r, unit < 1 ? "FT" : unit < 1000 ? "M" : unit > 1000 ? "MI" : "KM");
    render_layout(r, order);
    if (count != 0) {
        literal(r, "COUNT");
        render_int(r, count);
    }
    render_layout(r, flags & IS_ANY ? "ANY" : "");
    render_layout(r, flags & STORES_DISTANCE ? "STOREDIST" : is_search ? "" : "STORE");
    if (!is_search)
        render_word(r, to, HF_RENDER_KEY);
}

/* ---- streams ------------------------------------------------------------------------------------- */

static void trim(struct hf_renderer *r)
{
    static const char *const kinds[] = {"", "MAXLEN", "MINID"}, *const refs[] = {"", "DELREF", "ACKED"};
    const char *kind = choose(r, kinds, 3), *option = choose(r, refs, 3);
    struct hf_reader ahead = r->in;

    if (*kind != '\0') {
        literal(r, kind);
        (void)hf_reader_take(&ahead, 3 * sizeof(uint64_t));
        render_layout(r, hf_read_u64(&ahead) != 0 ? "~" : "");
        render_layout(r, kind == kinds[1] ? "u _x LIMIT?u" : "_u x LIMIT?u");
    }
    render_layout(r, option);
}

static uint64_t read_varint(struct hf_reader *in)
{
    uint64_t n = 0;
    uint8_t byte = 128;

    for (unsigned shift = 0; byte > 127 && shift < 63; shift += 7) {
        byte = hf_read_u8(in);
        n |= (uint64_t)(byte & 127) << shift;
    }
    return n;
}

static void xadd(struct hf_renderer *r)
{
    uint64_t ms = __builtin_bswap64(hf_read_u64(&r->in)), seq = __builtin_bswap64(hf_read_u64(&r->in));
    struct hf_reader fields;
    size_t start;

    if ((r->head[0] & HF_XADD_IDMP) && !(r->head[0] & HF_XADD_AUTO_ID))
        literal(r, HF_FOLLOW_XADD_OPTION);
    render_layout(r, r->head[0] & HF_XADD_IDMP ? "@0&||NOMKSTREAM IDMP bb" : "@0&||NOMKSTREAM _bb");
    trim(r);
    start = r->text.len;
    if (r->head[0] & HF_XADD_AUTO_ID)
        hf_buf_printf(&r->text, "*");
    else if (r->head[0] & HF_XADD_AUTO_SEQ)
        hf_buf_printf(&r->text, "%" PRIu64 "-*", ms);
    else
        hf_buf_printf(&r->text, "%" PRIu64 "-%" PRIu64, ms, seq);
    render_text(r, start, HF_RENDER_PLAIN);
    fields = hf_reader(hf_read_slice(&r->in));
    for (uint64_t n = read_varint(&fields); n > 0 && !fields.failed; n--)
        render_word(r, hf_read_bytes(&fields, read_varint(&fields)), HF_RENDER_VALUE);
    r->in.failed = r->in.failed || !hf_reader_done(&fields);
}

static void group_id(struct hf_renderer *r)
{
    if (r->head[0] & HF_XGROUP_LAST)
        literal(r, "$");
    render_layout(r, r->head[0] & HF_XGROUP_LAST ? "_x" : "x");
}

static void streams(struct hf_renderer *r)
{
    struct hf_reader ahead = r->in;

    r->in = hf_reader(hf_slice(r->head + 1, 2 * sizeof(int64_t)));
    render_layout(r, "COUNT?i CLAIM?i @0&NOACK STREAMS");
    r->in = ahead;
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);)
        render_layout(r, hf_read_u8(&r->in) ? "k _x [ > ]" : "k [ x ]");
}

static void claim_time(struct hf_renderer *r)
{
    render_layout(r, r->head[0] & HF_XCLAIM_IDLE ? "IDLE i" : r->head[0] & HF_XCLAIM_TIME ? "TIME i" : "_i");
}

/* ---- commands inside commands -------------------------------------------------------------------- */

static void inside(struct hf_renderer *r)
{
    render_enter(r);
    render_nested(r);
}

/* The carrier of HF.ONCE does not count towards the depth. */
static void carried(struct hf_renderer *r)
{
    struct hf_carrier carrier = hf_carrier_read(&r->in);
    struct hf_reader ahead = r->in;
    bool is_once = r->depth == 1 && hf_read_u16(&ahead) == HF_OP_ONCE;

    r->command.database = carrier.database;
    if (carrier.realm != 0)
        r->command.realm = carrier.realm;
    r->depth -= is_once;
    render_nested(r);
    r->depth += is_once;
}

static void branch(struct hf_renderer *r, const char *name)
{
    struct hf_reader ahead = r->in;

    render_layout(r, name);
    if (hf_read_u32(&ahead) != 0 && hf_read_u16(&ahead) == HF_OP_ATOMIC)
        literal(r, "ATOMIC");
    render_enter(r);
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);)
        render_nested(r);
    r->command.n_via--;
}

/* Returns false unless the list of commands is the firing of a timer, whose name then contains them. */
static bool firing(struct hf_renderer *r)
{
    struct hf_reader ahead = r->in, take;
    uint32_t n = hf_read_u32(&ahead);

    hf_skip_nested(&ahead);
    if (n < 2 || hf_read_u16(&ahead) != HF_OP_TIMER_TAKE)
        return false;
    take = hf_reader(hf_read_slice(&ahead));
    literal(r, "HF.TIMER");
    render_word(r, hf_read_slice(&take), HF_RENDER_PLAIN);
    render_enter(r);
    for (n = hf_read_u32(&r->in); has_next(r, &n);)
        render_nested(r);
    return true;
}

static void timer_schedule(struct hf_renderer *r)
{
    render_layout(r, hf_read_u8(&r->in) != 0 ? "AT i EVERY?u *b" : "IN i EVERY?u *b");
}

static void transaction(struct hf_renderer *r)
{
    uint32_t n = hf_read_u32(&r->in);

    if (n == 0 && firing(r))
        return;
    r->command.flags |= HF_RENDER_INTERNAL;
    literal(r, n != 0 ? "WATCH" : "MULTI");
    while (has_next(r, &n))
        render_layout(r, "k _u");
    render_emit(r);
    branch(r, "MULTI");
}

static void followed(struct hf_renderer *r)
{
    render_enter(r);
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);) {
        r->command.database = hf_read_u8(&r->in);
        (void)hf_read_u8(&r->in);
        render_nested(r);
    }
}

static void txn(struct hf_renderer *r)
{
    static const char *const kinds[] = {"", "VERSION k", "VALUE k", "EXISTS k", "ABSENT k", "LOCK k i"};
    uint32_t n = hf_read_u32(&r->in);

    render_int(r, n);
    while (has_next(r, &n)) {
        const char *kind = choose(r, kinds, 6);
        bool has_sign = kind == kinds[1] || kind == kinds[2];
        uint8_t sign = has_sign ? hf_read_u8(&r->in) : 0;

        render_layout(r, kind);
        if (!has_sign)
            continue;
        literal(r, sign == '=' ? "=" : sign == '<' ? "<" : sign == '>' ? ">" : "!=");
        render_layout(r, kind == kinds[1] ? "i" : "b");
    }
    render_emit(r);
    branch(r, "HF.TXN THEN");
    branch(r, "HF.TXN ELSE");
}

/* ---- scripts, users and settings ----------------------------------------------------------------- */

static void script_id(struct hf_renderer *r)
{
    size_t start = r->text.len;

    hf_format_hex((char *)hf_buf_reserve(&r->text, 2 * SCRIPT_ID_BYTES + 1), r->head, SCRIPT_ID_BYTES);
    r->text.len += (size_t)2 * SCRIPT_ID_BYTES;
    render_text(r, start, HF_RENDER_PLAIN);
}

/* In the log a password is "#hash", and its removal is "!hash". */
static void rules(struct hf_renderer *r)
{
    struct hf_reader in = hf_reader(hf_read_slice(&r->in));

    while (hf_reader_left(&in) != 0 && !in.failed) {
        struct hf_slice rule = hf_read_slice(&in), value;
        enum hf_scram_hash hash;

        if (hf_acl_is_credential_rule(rule, &hash, &value) && value.len != 0)
            literal(r, hash == HF_SCRAM_SHA_256 ? "scram-sha-256=" HF_REDACTED : "scram-sha-512=" HF_REDACTED);
        else if (rule.len != 0 && (rule.ptr[0] == '#' || rule.ptr[0] == '!'))
            literal(r, rule.ptr[0] == '#' ? ">" HF_REDACTED : "<" HF_REDACTED);
        else
            render_word(r, rule, HF_RENDER_PLAIN);
    }
    r->in.failed = r->in.failed || in.failed;
}

static void user_names(struct hf_renderer *r)
{
    while (has_more(r))
        render_layout(r, "n _b");
}

/* The hashes of passwords are omitted, as in the rules. */
static void configured_names(struct hf_renderer *r)
{
    render_layout(r, "_c _b _c _b");
    while (has_more(r))
        render_layout(r, "n _b _b");
}

static void victims(struct hf_renderer *r)
{
    while (has_more(r)) {
        r->command.database = hf_read_u8(&r->in);
        render_layout(r, "$ _u k");
        render_emit(r);
    }
}

static void tenant_limits(struct hf_renderer *r)
{
    while (has_more(r)) {
        struct hf_tenant_limit limit = hf_tenant_limit_read(&r->in);

        render_word(r, hf_slice_str(limit.name), HF_RENDER_PLAIN);
        if (limit.word != NULL)
            render_word(r, hf_slice_str(limit.word), HF_RENDER_PLAIN);
        else
            render_int(r, (int64_t)limit.value);
    }
}

static void tenant_stage(struct hf_renderer *r)
{
    if (has_more(r) && hf_read_u8(&r->in) != 0)
        render_layout(r, "OVERSIZE");
    tenant_limits(r);
}

static void foreign_data(struct hf_renderer *r)
{
    while (has_more(r)) {
        unsigned kind = hf_read_u8(&r->in);

        r->command.database = kind < HF_DATABASES_MAX ? kind : 0;
        render_layout(r, kind < HF_DATABASES_MAX ? "$ k" : kind == HF_DROP_REALM ? "$ REALM _w u" : "$ n");
        render_emit(r);
    }
}

/* A value is shown only if this release knows that it is not secret. */
static void setting(struct hf_renderer *r)
{
    static const char prefix[] = "config.";
    struct hf_slice name = hf_read_slice(&r->in);
    bool is_config = name.len >= sizeof prefix && memcmp(name.ptr, prefix, sizeof prefix - 1) == 0;

    if (is_config)
        name = hf_slice(name.ptr + sizeof prefix - 1, name.len - (sizeof prefix - 1));
    else
        r->command.flags |= HF_RENDER_INTERNAL;
    render_layout(r, is_config ? "CONFIG SET" : "$");
    render_word(r, name, HF_RENDER_PLAIN);
    if (is_config && hf_slice_is(name, "archive")) { /* further lines describe the node that has set it */
        struct hf_slice value = hf_read_slice(&r->in);
        const uint8_t *end = value.len != 0 ? memchr(value.ptr, '\n', value.len) : NULL;

        render_word(r, hf_slice(value.ptr, end ? (size_t)(end - value.ptr) : value.len), HF_RENDER_PLAIN);
    } else {
        struct hf_reader ahead = r->in;

        render_layout(r, is_config && hf_config_secrecy(name, hf_read_slice(&ahead)) == HF_SECRET_NONE ? "n" : "s");
    }
}

/* ---- topics and groups --------------------------------------------------------------------------- */

static void produce(struct hf_renderer *r)
{
    unsigned flags = hf_read_u8(&r->in);

    render_layout(r, flags & PRODUCE_HAS_KEY ? "KEY b" : "_b");
    render_layout(r, flags & PRODUCE_HAS_VALUE ? "[ VALUE b ]" : "[ TOMBSTONE _b ]");
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);)
        render_layout(r, "HEADER bb");
}

static void setting_changes(struct hf_renderer *r)
{
    static const char *const operations[] = {[HF_SETTING_SET] = "SET nb",
                                             [HF_SETTING_DELETE] = "RESET n _b",
                                             [HF_SETTING_APPEND] = "APPEND nb",
                                             [HF_SETTING_SUBTRACT] = "SUBTRACT nb"};

    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n);)
        render_layout(r, choose(r, operations, 4));
}

static void topic_change(struct hf_renderer *r)
{
    render_layout(r, "t PARTITIONS?i");
    setting_changes(r);
}

static void restored_gap(struct hf_renderer *r)
{
    if (hf_reader_left(&r->in) != 0)
        render_layout(r, "GAP _c");
}

static void trim_offset(struct hf_renderer *r)
{
    int64_t offset = read_int(r);

    if (offset == -1)
        literal(r, "END");
    else
        render_int(r, offset);
}

/* A request of a Kafka client is shown as the commands with which a Redis client would do the same. */
static void enter_kafka(struct hf_renderer *r)
{
    literal(r, "Kafka");
    render_enter(r);
}

static void kafka_topics(struct hf_renderer *r)
{
    uint16_t op = r->command.op;

    enter_kafka(r);
    if (op != OP_DELETE_MANY && op != OP_TRIM_MANY && r->head[0] != 0)
        r->command.flags |= HF_RENDER_INTERNAL;
    for (; has_more(r); render_emit(r)) {
        if (op == OP_DELETE_MANY) {
            render_layout(r, "HF.TOPIC DELETE t");
        } else if (op == OP_TRIM_MANY) {
            render_layout(r, "HF.TOPIC TRIM ti");
            trim_offset(r);
        } else if (op == OP_ALTER_BROKER) {
            render_layout(r, "CONFIG _bi");
            setting_changes(r);
            render_layout(r, "@0&VALIDATE-ONLY");
        } else {
            render_layout(r, op == OP_CREATE_MANY ? "HF.TOPIC CREATE" : "HF.TOPIC ALTER");
            topic_change(r);
            render_layout(r, "@0&VALIDATE-ONLY");
        }
    }
}

static void record(struct hf_renderer *r, struct hf_slice topic, int64_t partition, const struct hf_record *record)
{
    struct hf_slice headers = record->headers;
    struct hf_record_header header;

    literal(r, "HF.PRODUCE");
    render_word(r, topic, HF_RENDER_TOPIC);
    literal(r, "PARTITION");
    render_int(r, partition);
    literal(r, "TIMESTAMP");
    render_int(r, record->timestamp);
    if (record->key.ptr) {
        literal(r, "KEY");
        render_word(r, record->key, HF_RENDER_VALUE);
    }
    while (hf_record_next_header(&headers, &header)) {
        literal(r, "HEADER");
        render_word(r, header.key, HF_RENDER_VALUE);
        render_word(r, header.value, HF_RENDER_VALUE);
    }
    literal(r, record->value.ptr ? "VALUE" : "TOMBSTONE");
    if (record->value.ptr)
        render_word(r, record->value, HF_RENDER_VALUE);
    render_emit(r);
}

static void kafka_records(struct hf_renderer *r)
{
    enter_kafka(r);
    while (has_more(r)) {
        struct hf_slice topic = hf_read_slice(&r->in);
        int64_t partition = read_int(r);
        struct hf_batch_reader reader;
        struct hf_record next;
        struct hf_batch batch;

        (void)hf_read_u8(&r->in);
        if (hf_batch_parse(hf_read_slice(&r->in), &batch) != HF_BATCH_OK ||
            hf_batch_open(&reader, &batch, &r->scratch) != HF_BATCH_OK) {
            r->in.failed = true;
            return;
        }
        while (hf_batch_read(&reader, &next))
            record(r, topic, partition, &next);
        r->in.failed = r->in.failed || reader.failed;
    }
}

static void kafka_offsets(struct hf_renderer *r)
{
    struct hf_slice group = hf_read_slice(&r->in);

    enter_kafka(r);
    render_layout(r, "_bbii");
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n); render_emit(r)) {
        render_layout(r, "HF.GROUP COMMIT");
        render_word(r, group, HF_RENDER_VALUE);
        render_layout(r, "tii _i METADATA?b");
    }
}

static void kafka_groups(struct hf_renderer *r)
{
    enter_kafka(r);
    for (uint32_t n = hf_read_u32(&r->in); has_next(r, &n); render_emit(r))
        render_layout(r, "HF.GROUP DELETE b");
}

static void commit_options(struct hf_renderer *r)
{
    render_layout(r, read_int(r) != 0 ? "IFEQ i" : "_i");
    render_layout(r, "METADATA?b");
    if (has_more(r))
        render_layout(r, "MEMBER b GENERATION?i");
}

static void reset_target(struct hf_renderer *r)
{
    static const char *const targets[] = {"FIRST _i", "END _i", "OFFSET i", "SHIFT i"};
    uint64_t target = hf_read_u64(&r->in);

    render_layout(r, target <= HF_GROUP_RESET_SHIFT ? targets[target] : "");
}

/* ---- SQL ----------------------------------------------------------------------------------------- */

struct hf_slice render_sql_database(const struct hf_renderer *r)
{
    uint16_t op = r->command.op;
    struct hf_slice name;

    if (op < HF_OP_SQL || op >= HF_OP_FIRST_COMMON || op == HF_OP_SQL_REFUSAL)
        return hf_slice(NULL, 0);
    name = op == HF_OP_SQL_RESULTS || op == HF_OP_SQL_QUERY_RESULTS
               ? r->around
               : hf_sql_planned_database(op, r->command.payload).name;
    return name.len != 0 ? name : hf_slice_str(HF_PAGES_DEFAULT);
}

/* Marks the keys and the topic, so that filters find them. */
static void sql_command(struct hf_renderer *r)
{
    struct hf_reply none = {.discard = true};
    struct hf_args words = {.n = hf_read_u32(&r->in)};
    const struct hf_command *row;
    uint32_t key = 0;
    bool has_key;

    r->in.failed = r->in.failed || words.n == 0 || words.n > hf_reader_left(&r->in) / 4;
    if (r->in.failed)
        return;
    words.at = hf_malloc(words.n * sizeof *words.at);
    for (uint32_t i = 0; i < words.n; i++)
        words.at[i] = hf_read_slice(&r->in);
    row = hf_command_resolve(&words, &none);
    has_key = row != NULL && hf_command_next_key(row, &words, &key);
    r->command.part = words.at[0].ptr;
    r->command.flags = row != NULL && row->doc.group == HF_GROUP_SCRIPTING ? HF_RENDER_SCRIPT : 0;
    render_word(r, words.at[0], HF_RENDER_PLAIN);
    for (uint32_t i = 1; i < words.n; i++) {
        bool is_key = has_key && i == key, is_topic = i == 1 && row != NULL && row->op == OP_PRODUCE;

        render_word(r, words.at[i], is_topic ? HF_RENDER_TOPIC : is_key ? HF_RENDER_KEY : HF_RENDER_VALUE);
        if (is_key)
            has_key = hf_command_next_key(row, &words, &key);
    }
    hf_free(words.at);
}

/* DDL is not shortened like a value. A call is shown even if it has changed nothing. Only the items of a list, which
 * have a count, are written by the engine; the text of a failed statement may imitate a call. */
static void sql_statement(struct hf_renderer *r, struct hf_summary_item item, uint32_t n_pages)
{
    bool is_call = item.count != 0 && hf_has_prefix_str(item.text, HF_SUMMARY_CALL);
    unsigned flags = r->command.flags;
    size_t start = r->text.len;
    struct hf_ddl ddl;

    literal(r, "SQL");
    if (!hf_pages_is_default(r->command.sql_database)) {
        literal(r, "DATABASE");
        render_word(r, r->command.sql_database, HF_RENDER_PLAIN);
    }
    if (item.text.len == 0 && item.count != 0) {
        hf_buf_printf(&r->text, "-- statements omitted: %" PRIu64, item.count);
        render_text(r, start, HF_RENDER_VALUE);
    } else if (r->command.op == HF_OP_SQL_ONCE && hf_has_prefix_str(item.text, HF_SUMMARY_PAGES)) {
        size_t n = strlen(HF_SUMMARY_PAGES);

        hf_buf_printf(&r->text, "-- pages%s", item.text.len != n ? " of" : "");
        hf_buf_put(&r->text, item.text.ptr + n, item.text.len - n);
        render_text(r, start, HF_RENDER_PLAIN);
    } else if (is_call) {
        r->command.flags = 0;
        render_word(r, item.text, HF_RENDER_CALL);
    } else {
        render_word(r, item.text, hf_ddl_parse(item.text, &ddl) ? HF_RENDER_PLAIN : HF_RENDER_VALUE);
    }
    literal(r, "PAGES");
    render_int(r, n_pages);
    if (item.text.len != 0 && item.count > 1) {
        literal(r, "TIMES");
        render_int(r, (int64_t)item.count);
    }
    render_emit(r);
    r->command.flags = flags;
}

/* The log has pages, so the statements are only a hint. The rows of hf_commands follow them. */
static void sql_change(struct hf_renderer *r, struct hf_slice summary, const struct hf_pages_change *change,
                       struct hf_slice commands)
{
    struct hf_reader outer = r->in, diffs = hf_reader(change->diffs), rows = hf_reader(commands), items;
    struct hf_summary_item item = {.text = summary};
    struct hf_slice runs;
    uint32_t number, n_pages = 0;

    while (hf_pages_diff_next(&diffs, &number, &runs))
        n_pages++;
    (void)hf_schema_events_take(&rows);
    /* A change without a summary fills free pages for a large transaction. */
    if ((summary.len == 0 || hf_pages_sum_eq(change->before, change->after.sum)) && hf_reader_left(&rows) == 0)
        r->command.flags |= HF_RENDER_INTERNAL;
    r->in.failed = r->in.failed || diffs.failed;
    if (r->in.failed)
        return;
    r->command.part = change->diffs.ptr != NULL ? change->diffs.ptr : summary.ptr; /* it may have no result */
    if (!hf_summary_open(summary, &items))
        sql_statement(r, item, n_pages);
    else
        while (hf_summary_next(&items, &item))
            sql_statement(r, item, n_pages);
    literal(r, "hf_commands");
    render_enter(r);
    r->command.database = 0;
    for (r->in = rows; has_more(r); render_emit(r))
        sql_command(r);
    outer.failed = r->in.failed;
    r->in = outer;
}

static void sql_commit(struct hf_renderer *r)
{
    struct hf_slice summary = hf_read_slice(&r->in);
    struct hf_pages_change change;

    render_layout(r, "_bc");
    change = hf_sql_read_change(&r->in);
    sql_change(r, summary, &change, hf_read_slice(&r->in));
    (void)hf_sql_read_database(&r->in);
}

/* The last alternative assumes that all conditions are true. */
static void sql_results(struct hf_renderer *r)
{
    struct hf_slice summary = hf_read_slice(&r->in), commands = {0};
    struct hf_reader summaries = hf_reader(summary);
    struct hf_pages_change change = {0};
    bool has_several = hf_read_u8(&summaries) == HF_SQL_SUMMARIES, is_chosen = false;

    while (has_more(r) && !is_chosen) {
        change = hf_sql_read_change(&r->in);
        commands = hf_read_slice(&r->in);
        (void)hf_read_slice(&r->in);
        summary = has_several ? hf_read_slice(&summaries) : summary;
        is_chosen = r->was_applied != NULL && r->was_applied(r->applied, change.diffs.ptr);
    }
    (void)hf_read_bytes(&r->in, hf_reader_left(&r->in));
    sql_change(r, summary, &change, commands);
}

/* It is never nested, and does not count towards the depth. */
static void sql_around(struct hf_renderer *r)
{
    struct hf_reader ahead = r->in;

    r->in.failed = r->in.failed || r->depth != 1 || hf_read_u16(&ahead) == HF_OP_SQL_AROUND;
    r->around = r->command.sql_database;
    r->depth--;
    render_nested(r);
    r->depth++;
    r->around = hf_slice(NULL, 0);
    (void)hf_sql_read_database(&r->in);
}

static void sql_database(struct hf_renderer *r)
{
    if (has_more(r))
        render_layout(r, "DATABASE n _w");
}

static void sql_switches(struct hf_renderer *r)
{
    unsigned on, given;

    if (!has_more(r))
        return;
    on = hf_read_u8(&r->in);
    given = on | hf_read_u8(&r->in);
    if (on & HF_PAGES_REFUSES_COMMANDS)
        render_layout(r, "COMMANDS REFUSE");
    else if (given & HF_PAGES_DISCARDS_COMMANDS)
        render_layout(r, (on & HF_PAGES_DISCARDS_COMMANDS) ? "COMMANDS DISCARD" : "COMMANDS RUN");
    if (given & HF_PAGES_RECURSIVE_TRIGGERS)
        render_layout(r, (on & HF_PAGES_RECURSIVE_TRIGGERS) ? "RECURSIVETRIGGERS ON" : "RECURSIVETRIGGERS OFF");
}

static void sql_imported(struct hf_renderer *r)
{
    if (has_more(r))
        render_layout(r, "DATABASE n");
}

/* ---- the table ----------------------------------------------------------------------------------- */

#define INTERNAL    HF_RENDER_INTERNAL
#define BOOKKEEPING (HF_RENDER_INTERNAL | HF_RENDER_BY_NODE)
#define CONDITIONS  "@0&NX|XX|GT|LT"
#define SIDES       "@0=LEFT|RIGHT @1=LEFT|RIGHT"
#define REFS        "@0=|DELREF|ACKED"
#define ROW(...)    {.layout = __VA_ARGS__}

const struct render_row render_rows[HF_OP_LIMIT] = {
    [HF_OP_SET] = ROW("$ kb @0&NX|XX|GET|KEEPTTL %", 2, set_options),
    [HF_OP_SETNX] = ROW("$ kb", 2),
    [HF_OP_SETEX] = ROW("$ k [ b ] m", 2),
    [HF_OP_PSETEX] = ROW("$ k [ b ] i", 2),
    [HF_OP_GETSET] = ROW("$ kb", 2),
    [HF_OP_GETDEL] = ROW("$ k"),
    [HF_OP_GETEX] = ROW("$ k @0e", 1),
    [HF_OP_MSET] = ROW("$ *kb"),
    [HF_OP_MSETNX] = ROW("$ *kb"),
    [HF_OP_APPEND] = ROW("$ kb"),
    [HF_OP_SETRANGE] = ROW("$ kib"),
    [HF_OP_INCR] = ROW("$ k _i"),
    [HF_OP_DECR] = ROW("$ k _i"),
    [HF_OP_INCRBY] = ROW("$ ki"),
    [HF_OP_DECRBY] = ROW("$ kg"),
    [HF_OP_INCRBYFLOAT] = ROW("$ kb"),
    [HF_OP_DEL] = ROW("$ *k"),
    [HF_OP_UNLINK] = ROW("$ *k"),
    [HF_OP_EXPIRE] = ROW("$ km " CONDITIONS, 1),
    [HF_OP_PEXPIRE] = ROW("$ ki " CONDITIONS, 1),
    [HF_OP_EXPIREAT] = ROW("$ km " CONDITIONS, 1),
    [HF_OP_PEXPIREAT] = ROW("$ ki " CONDITIONS, 1),
    [HF_OP_PERSIST] = ROW("$ k"),
    [HF_OP_RENAME] = ROW("$ kk"),
    [HF_OP_RENAMENX] = ROW("$ kk"),
    [HF_OP_COPY] = ROW("$ kk DB?c @0&REPLACE", 1),
    [HF_OP_FLUSHDB] = ROW("$", .flags = HF_RENDER_ALL_KEYS),
    [HF_OP_FLUSHALL] = ROW("$", .flags = HF_RENDER_ALL_KEYS),
    [HF_OP_HF_CAS] = ROW("$ k % b", 1, cas_condition),
    [HF_OP_SETTING] = ROW("%", 0, setting, HF_RENDER_BY_NODE),
    [HF_OP_LEVEL] = ROW("$ w", .flags = BOOKKEEPING),
    [HF_OP_READ] = ROW("*b", .flags = INTERNAL),
    [HF_OP_REFUSED] = ROW("(refused) _b", .flags = INTERNAL), /* the error may quote a password */
    [HF_OP_EXEC] = ROW("%", 0, transaction),
    [HF_OP_ATOMIC] = ROW("$", 1, .flags = INTERNAL),
    [HF_OP_TXN] = ROW("$ IF %", 0, txn),
    [HF_OP_SESSION_OPEN] = ROW("$ i"),
    [HF_OP_SESSIONS_USED] = ROW("$ +un", .flags = BOOKKEEPING),
    [HF_OP_SESSION_KEEPALIVE] = ROW("$ u", .flags = INTERNAL),
    [HF_OP_SESSION_CLOSE] = ROW("$ u"),
    [HF_OP_ONCE] = ROW("$ uu ACK?u _uu %", 0, inside),
    [HF_OP_FOLLOW_CLAIM] = ROW("$ n uu"),
    [HF_OP_FOLLOW_APPLY] = ROW("$ n _uub u _uuu %", 0, followed),
    [HF_OP_FOLLOW_END] = ROW("$ *nu"),
    [HF_OP_XIDMPRECORD] = ROW("$ kbbx"),
    [HF_OP_LEASE_GRANT] = ROW("$ i"),
    [HF_OP_LEASE_KEEPALIVE] = ROW("$ u", .flags = INTERNAL),
    [HF_OP_LEASE_REVOKE] = ROW("$ u"),
    [HF_OP_LEASE_ATTACH] = ROW("$ u *k"),
    [HF_OP_LOCK] = ROW("$ k [ OWNER?b ] ?u LEASE?u"),
    [HF_OP_UNLOCK] = ROW("$ ku"),
    [HF_OP_FENCED] = ROW("$ ku %", 0, inside),
    [HF_OP_TIMER_SET] = ROW("$ k %", 0, timer_schedule),
    [HF_OP_TIMER_RESTORE] = ROW("$ knc %", 0, timer_schedule),
    [HF_OP_TIMER_CANCEL] = ROW("$ k"),
    [HF_OP_TIMER_RESUME] = ROW("$ k @0&SKIP", 1),
    [HF_OP_TIMER_TAKE] = ROW("$ ku", .flags = INTERNAL),
    [HF_OP_TIMER_FAILED] = ROW("$ k _u b", .flags = HF_RENDER_BY_NODE),
    [HF_OP_DELIFEQ] = ROW("$ kb"),
    [HF_OP_HSET] = ROW("$ k *bb"),
    [HF_OP_HMSET] = ROW("$ k *bb"),
    [HF_OP_HSETNX] = ROW("$ kbb"),
    [HF_OP_HDEL] = ROW("$ k *b"),
    [HF_OP_HINCRBY] = ROW("$ kbi"),
    [HF_OP_HINCRBYFLOAT] = ROW("$ kbb"),
    [HF_OP_HEXPIRE] = ROW("$ km " CONDITIONS " FIELDS #b", 1),
    [HF_OP_HPEXPIRE] = ROW("$ ki " CONDITIONS " FIELDS #b", 1),
    [HF_OP_HEXPIREAT] = ROW("$ km " CONDITIONS " FIELDS #b", 1),
    [HF_OP_HPEXPIREAT] = ROW("$ ki " CONDITIONS " FIELDS #b", 1),
    [HF_OP_HPERSIST] = ROW("$ k FIELDS #b"),
    [HF_OP_HGETEX] = ROW("$ k @0e FIELDS #b", 1),
    [HF_OP_HGETDEL] = ROW("$ k FIELDS #b"),
    [HF_OP_HSETEX] = ROW("$ k @0&FNX|FXX @1E FIELDS #bb", 2),
    [HF_OP_LPUSH] = ROW("$ k *b"),
    [HF_OP_RPUSH] = ROW("$ k *b"),
    [HF_OP_LPUSHX] = ROW("$ k *b"),
    [HF_OP_RPUSHX] = ROW("$ k *b"),
    [HF_OP_LPOP] = ROW("$ k ?i"),
    [HF_OP_RPOP] = ROW("$ k ?i"),
    [HF_OP_LREM] = ROW("$ kib"),
    [HF_OP_LTRIM] = ROW("$ kii"),
    [HF_OP_LSET] = ROW("$ kib"),
    [HF_OP_LINSERT] = ROW("$ k @0=BEFORE|AFTER bb", 1),
    [HF_OP_LMOVE] = ROW("$ kk " SIDES, 2),
    [HF_OP_RPOPLPUSH] = ROW("$ kk", 2),
    [HF_OP_LMPOP] = ROW("$ #k @0=LEFT|RIGHT COUNT @1i", 9),
    [HF_OP_SADD] = ROW("$ k *b"),
    [HF_OP_SREM] = ROW("$ k *b"),
    [HF_OP_SPOP] = ROW("$ k ?i"),
    [HF_OP_SMOVE] = ROW("$ kkb"),
    [HF_OP_SINTERSTORE] = ROW("$ k *k"),
    [HF_OP_SUNIONSTORE] = ROW("$ k *k"),
    [HF_OP_SDIFFSTORE] = ROW("$ k *k"),
    [HF_OP_ZADD] = ROW("$ k " CONDITIONS "|CH|INCR *db", 2),
    [HF_OP_ZINCRBY] = ROW("$ k *db", 2),
    [HF_OP_ZREM] = ROW("$ k *b"),
    [HF_OP_ZREMRANGEBYRANK] = ROW("$ k %", 0, range),
    [HF_OP_ZREMRANGEBYSCORE] = ROW("$ k %", 0, range),
    [HF_OP_ZREMRANGEBYLEX] = ROW("$ k %", 0, range),
    [HF_OP_ZPOPMIN] = ROW("$ k ?i"),
    [HF_OP_ZPOPMAX] = ROW("$ k ?i"),
    [HF_OP_ZMPOP] = ROW("$ #k @0=MIN|MAX COUNT @1i", 9),
    [HF_OP_ZRANGESTORE] = ROW("$ kk %", 0, range),
    [HF_OP_ZUNIONSTORE] = ROW("$ k %", 1, weighted_keys),
    [HF_OP_ZINTERSTORE] = ROW("$ k %", 1, weighted_keys),
    [HF_OP_ZDIFFSTORE] = ROW("$ k %", 1, weighted_keys),
    [HF_OP_SETBIT] = ROW("$ k @0i @8c", 9),
    [HF_OP_BITOP] = ROW("$ @0=AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE +k", 1),
    [HF_OP_BITFIELD] = ROW("$ k %", 0, bitfield_steps),
    [HF_OP_PFADD] = ROW("$ k *b"),
    [HF_OP_PFMERGE] = ROW("$ k *k"),
    [HF_OP_GEOSEARCHSTORE] = ROW("$ %", 0, geo_search),
    [HF_OP_GEORADIUS] = ROW("$ %", 0, geo_search),
    [HF_OP_GEORADIUSBYMEMBER] = ROW("$ %", 0, geo_search),
    [HF_OP_GEOADD] = ROW("$ k " CONDITIONS "|CH %", 2, places),
    [HF_OP_SORT] = ROW("$ [ STORE k ] k %", 0, sort_options),
    [HF_OP_DELEX] = ROW("$ k %", 2, delex_option),
    [HF_OP_MSETEX] = ROW("$ #kb @0&NX|XX %", 10, msetex_expiry),
    [HF_OP_INCREX] = ROW("$ k % @0&|SATURATE|ENX", 10, increx_options),
    [HF_OP_LMOVEM] = ROW("$ kk " SIDES " @2=COUNT|EXACTLY|COUNT|EXACTLY @3i @2=OBO|OBO|BULK|BULK", 11),
    [HF_OP_HREPLACE] = ROW("$ k *bb"),
    [HF_OP_RESTORE] = ROW("%", 1, restored_keys),
    [HF_OP_IN] = ROW("%", 0, carried),
    [HF_OP_MOVE] = ROW("$ k @0c", 1),
    [HF_OP_SWAPDB] = ROW("$ cc", .flags = HF_RENDER_ALL_KEYS),
    [HF_OP_XADD] = ROW("$ k %", 1, xadd),
    [HF_OP_XTRIM] = ROW("$ k %", 0, trim),
    [HF_OP_XDEL] = ROW("$ k _b *x", 1),
    [HF_OP_XDELEX] = ROW("$ k _b " REFS " IDS #x", 1),
    [HF_OP_XACK] = ROW("$ kb *x", 1),
    [HF_OP_XACKDEL] = ROW("$ kb " REFS " IDS #x", 1),
    [HF_OP_XSETID] = ROW("$ kx ENTRIESADDED?i MAXDELETEDID?x"),
    [HF_OP_XCFGSET] = ROW("$ k IDMP-DURATION?w IDMP-MAXSIZE?w"),
    [HF_OP_XGROUP_CREATE] = ROW("$ kb % @0&MKSTREAM ENTRIESREAD?i", 1, group_id),
    [HF_OP_XGROUP_SETID] = ROW("$ kb % ENTRIESREAD?i", 1, group_id),
    [HF_OP_XGROUP_DESTROY] = ROW("$ kb"),
    [HF_OP_XGROUP_CREATECONSUMER] = ROW("$ kbb"),
    [HF_OP_XGROUP_DELCONSUMER] = ROW("$ kbb"),
    [HF_OP_XREADGROUP] = ROW("$ GROUP bb %", 17, streams),
    [HF_OP_XCLAIM] = ROW("$ kbbi [ % RETRYCOUNT?i LASTID?x ] *x @0&FORCE|JUSTID", 1, claim_time),
    [HF_OP_XAUTOCLAIM] = ROW("$ kbbix COUNT i @0&JUSTID", 1),
    [HF_OP_XNACK] = ROW("$ kb @0=SILENT|FAIL|FATAL [ RETRYCOUNT?i ] IDS #x @1&FORCE", 2),
    [HF_OP_BLPOP] = ROW("$ *k 0"),
    [HF_OP_BRPOP] = ROW("$ *k 0"),
    [HF_OP_BLMOVE] = ROW("$ kk " SIDES " 0", 2),
    [HF_OP_BRPOPLPUSH] = ROW("$ kk 0", 2),
    [HF_OP_BLMPOP] = ROW("$ 0 #k @0=LEFT|RIGHT COUNT @1i", 9),
    [HF_OP_BZPOPMIN] = ROW("$ *k 0"),
    [HF_OP_BZPOPMAX] = ROW("$ *k 0"),
    [HF_OP_BZMPOP] = ROW("$ 0 #k @0=MIN|MAX COUNT @1i", 9),
    [HF_OP_TAKE] = ROW("_b %", 16, render_nested),
    [HF_OP_GIVE_BACK] = ROW("$ %", 16, inside),
    [HF_OP_PUBLISH] = ROW("$ bb"),
    [HF_OP_SPUBLISH] = ROW("$ bb"),
    [HF_OP_EVAL] = ROW("$ b #k *b", SCRIPT_ID_BYTES, .flags = HF_RENDER_SCRIPT),
    [HF_OP_EVALSHA] = ROW("$ % #k *b", SCRIPT_ID_BYTES, script_id, HF_RENDER_SCRIPT),
    [HF_OP_SCRIPT_LOAD] = ROW("$ b"),
    [HF_OP_SCRIPT_CACHE] = ROW("$ b", .flags = BOOKKEEPING),
    [HF_OP_SCRIPT_FLUSH] = ROW("$"),
    [HF_OP_FCALL] = ROW("$ b #k *b", .flags = HF_RENDER_SCRIPT),
    [HF_OP_FUNCTION_LOAD] = ROW("$ @0&REPLACE b", 1),
    [HF_OP_FUNCTION_DELETE] = ROW("$ b"),
    [HF_OP_FUNCTION_FLUSH] = ROW("$"),
    [HF_OP_FUNCTION_RESTORE] = ROW("$ *b @0=APPEND|REPLACE|FLUSH", 1), /* the code in place of the dump */
    [HF_OP_ACL_SETUSER] = ROW("$ n %", 0, rules),
    [HF_OP_ACL_DELUSER] = ROW("$ *n"),
    [HF_OP_USERS] = ROW("ACL LOAD %", 1, user_names, HF_RENDER_BY_NODE),
    [HF_OP_CONFIGURE] = ROW("$ %", 0, configured_names, HF_RENDER_BY_NODE),
    [HF_OP_SUBSCRIBERS] = ROW("$ uuu +cwb", .flags = BOOKKEEPING),
    [HF_OP_CLIENT_PAUSE] = ROW("$ i @0=WRITE|ALL", 1),
    [HF_OP_CLIENT_UNPAUSE] = ROW("$"),
    [HF_OP_NODE_PASSWORD] = ROW("$ usu", .flags = BOOKKEEPING),
    [HF_OP_VERIFIERS_ADD] = ROW("$ ns", .flags = BOOKKEEPING),
    [HF_OP_USERS_EDIT] = ROW("$ n +ns"),
    [HF_OP_EVICT] = ROW("%", 9, victims, HF_RENDER_BY_NODE),

    [OP_APPEND] = ROW("%", 0, kafka_records),
    [OP_PRODUCE] = ROW("$ t PARTITION?i TIMESTAMP?i %", 0, produce),
    [OP_PRODUCER_INIT] = ROW("$", .flags = INTERNAL),
    [OP_CREATE_MANY] = ROW("%", 1, kafka_topics),
    [OP_CREATE] = ROW("$ %", 0, topic_change),
    [OP_ENSURE] = ROW("$ +t", .flags = INTERNAL),
    [OP_GROW_MANY] = ROW("%", 1, kafka_topics),
    [OP_ALTER_MANY] = ROW("%", 1, kafka_topics),
    [OP_ALTER] = ROW("$ %", 0, topic_change),
    [OP_DELETE_MANY] = ROW("%", 0, kafka_topics),
    [OP_DELETE] = ROW("$ t"),
    [OP_TRIM_MANY] = ROW("%", 0, kafka_topics),
    [OP_TRIM] = ROW("$ ti %", 0, trim_offset),
    [OP_RETAIN] = ROW("$ +iiiii", .flags = BOOKKEEPING),
    [OP_PRODUCER_EXPIRE] = ROW("$ +ii", .flags = BOOKKEEPING),
    [OP_COMPACT_STEP] = ROW("$ iiiibb", .flags = BOOKKEEPING),
    [OP_COMPACT_END] = ROW("$ iiiiic", .flags = BOOKKEEPING),
    [OP_RESTORE] = ROW("$ tii ?b %", 0, restored_gap),
    [OP_REPLACE] = ROW("$ t @0=APPLY|CHECK b PARTITIONS?i %", 1, setting_changes),
    [OP_HOLD] = ROW("$ %", 0, topic_change, .flags = BOOKKEEPING),
    [OP_RETAG] = ROW("$ _b %", 0, topic_change),
    [OP_RELEASE] = ROW("$ b", .flags = BOOKKEEPING),
    [OP_ALTER_BROKER] = ROW("%", 1, kafka_topics),

    [OP_TIER_ANNOUNCE] = ROW("$ +bc", .flags = BOOKKEEPING),
    [OP_TIER_NAME] = ROW("$ +in", .flags = BOOKKEEPING),
    [OP_TIER_UPLOADED] = ROW("$ +ini", .flags = BOOKKEEPING),
    [OP_TIER_RELEASE] = ROW("$ +inii", .flags = BOOKKEEPING),
    [OP_TIER_FORGET] = ROW("$ +in", .flags = BOOKKEEPING),
    [OP_TIER_ADOPT] = ROW("$"),

    [HF_OP_GROUP_JOIN] = ROW("$ _i bbbbbbiii *bb", .flags = INTERNAL),
    [HF_OP_GROUP_SYNC] = ROW("$ bbbibb *bb", .flags = INTERNAL),
    [HF_OP_GROUP_LEAVE] = ROW("$ b *bb", .flags = INTERNAL),
    [HF_OP_GROUP_COMMIT] = ROW("%", 0, kafka_offsets),
    [HF_OP_GROUP_DELETE] = ROW("%", 0, kafka_groups),
    [HF_OP_GROUP_TICK] = ROW("$ i *b", .flags = BOOKKEEPING),
    [HF_OP_GROUP_EXPEL] = ROW("$ bi *bi", .flags = BOOKKEEPING),
    [HF_OP_GROUP_BEAT] = ROW("$ bbbiiibbbbbbi *bi", .flags = INTERNAL),
    [HF_OP_HF_GROUP_COMMIT] = ROW("$ btii %", 0, commit_options),
    [HF_OP_HF_GROUP_RESET] = ROW("$ bt PARTITION?i %", 0, reset_target),
    [HF_OP_GROUP_RESET_WITHIN] = ROW("HF.GROUP RESET bt PARTITION?i % _b", 0, reset_target),
    [HF_OP_HF_GROUP_DELETE] = ROW("$ b ?t"),
    [HF_OP_GROUP_DELETE_OFFSETS] = ROW("$ b *ti"),
    [HF_OP_GROUP_ALTER] = ROW("$ i *bii"),

    [HF_OP_TRANSACTION_INIT] = ROW("$ biii", .flags = INTERNAL),
    [HF_OP_TRANSACTION_ADD] = ROW("$ bii +ti", .flags = INTERNAL),
    [HF_OP_TRANSACTION_ADD_GROUP] = ROW("$ biib", .flags = INTERNAL),
    [HF_OP_TRANSACTION_OFFSETS] = ROW("$ biiibbbi +tiiib", .flags = INTERNAL),
    [HF_OP_TRANSACTION_END] = ROW("$ biiii", .flags = INTERNAL),
    [HF_OP_TRANSACTION_EXPIRE] = ROW("$ b", .flags = BOOKKEEPING),
    [HF_OP_RESTORED] = ROW("$ i", .flags = BOOKKEEPING),
    [HF_OP_RESTORED_GAP] = ROW("$ i", .flags = BOOKKEEPING),
    [HF_OP_OTHER_HISTORY] = ROW("$ iiii", .flags = BOOKKEEPING),
    [HF_OP_REALM_RESTORED] = ROW("$", .flags = BOOKKEEPING),
    [HF_OP_FORK] = ROW("$ w", .flags = BOOKKEEPING),

    [HF_OP_COMMON] = ROW("$ SHARD w AFTER u _u +s", .flags = INTERNAL),
    [HF_OP_COMMON_RIGHTS] = ROW("$ SHARD w AFTER u _u +s", .flags = INTERNAL),
    [HF_OP_COMMON_CONFIRM] = ROW("$ u", .flags = INTERNAL),
    [HF_OP_COMMON_SKIP] = ROW("$ u SHARDS u", .flags = INTERNAL),
    [HF_OP_COMMON_ABSENT] = ROW("$ SHARDS u", .flags = INTERNAL),
    [HF_OP_COMMON_REPLACE] = ROW("$ SHARD w AT u _uwbb", .flags = INTERNAL),
    [HF_OP_POINT_PAUSE] = ROW("$ u u", .flags = INTERNAL),
    [HF_OP_POINT_RESUME] = ROW("$ u u", .flags = INTERNAL),
    [HF_OP_POINT_HOLD] = ROW("$ u u u", .flags = INTERNAL),
    [HF_OP_POINT_RELEASE] = ROW("$ u u u", .flags = INTERNAL),

    [HF_OP_SQL] = ROW("%", 0, sql_commit),
    [HF_OP_SQL_ONCE] = ROW("_uuccuc %", 0, sql_commit),
    [HF_OP_SQL_REFUSAL] = ROW("$ uu _ccubub", .flags = INTERNAL),
    [HF_OP_SQL_AROUND] = ROW("_bcuuuu %", 0, sql_around),
    [HF_OP_SQL_RESULTS] = ROW("%", 0, sql_results),
    [HF_OP_SQL_QUERY_RESULTS] = ROW("%", 0, sql_results),
    [HF_OP_SQL_STATEMENT] = ROW("$ _b", .flags = INTERNAL),
    [HF_OP_SQL_AHEAD] = ROW("$ _uuu FIRST w _b %", 0, sql_database, INTERNAL),
    [HF_OP_SQL_CREATE] = ROW("$ n FROM?n MAXBYTES?u %", 0, sql_switches),
    [HF_OP_SQL_COPY] = ROW("$ n FROM n _uuw", .flags = INTERNAL),
    [HF_OP_SQL_REALM] = ROW("$ u", .flags = INTERNAL),
    [HF_OP_SQL_MIGRATIONS] = ROW("$ u _b", .flags = INTERNAL),
    [HF_OP_SQL_DROP] = ROW("$ n"),
    [HF_OP_SQL_ALTER] = ROW("$ n MAXBYTES?i %", 0, sql_switches),
    [HF_OP_SQL_DISMISS] = ROW("$ n +n"),
    [HF_OP_SQL_IMPORT_PAGES] = ROW("$ uw _b %", 1, sql_imported, INTERNAL),
    [HF_OP_SQL_IMPORT_FINISH] = ROW("$ uwb @0&REPLACE %", 1, sql_imported),

    [HF_OP_SHARD_ASSIGN] = ROW("$ w _ubb", .flags = INTERNAL),
    [HF_OP_SHARD_UNASSIGN] = ROW("$ _wu n _b", .flags = INTERNAL),
    [HF_OP_SHARD_SPLIT] = ROW("$ w _u n _b", .flags = INTERNAL),
    [HF_OP_SHARD_FINISH] = ROW("$ _wubb", .flags = INTERNAL),
    [HF_OP_SHARD_CANCEL] = ROW("$ _wubb", .flags = INTERNAL),
    [HF_OP_SHARD_REPORT] = ROW("$ w _ubb", .flags = INTERNAL),
    [HF_OP_SHARD_RECOVER] = ROW("$ w u _bb", .flags = INTERNAL),
    [HF_OP_SHARD_PREFER] = ROW("$ w _u n _b", .flags = INTERNAL),
    [HF_OP_SHARD_PIN] = ROW("$ w _u n _b", .flags = INTERNAL),
    [HF_OP_SHARD_UNTAGGED] = ROW("$ _wu n _b", .flags = INTERNAL),
    [HF_OP_SHARD_STAGE] = ROW("$ wun _b", .flags = INTERNAL),
    [HF_OP_SHARD_SPARE] = ROW("$ _w un _b", .flags = INTERNAL),
    [HF_OP_SHARD_RECRUIT] = ROW("$ w _ubb", .flags = INTERNAL),
    [HF_OP_SHARD_LOCK] = ROW("$ _w un _b", .flags = INTERNAL),
    [HF_OP_SHARD_UNLOCK] = ROW("$ _wu n _b", .flags = INTERNAL),
    [HF_OP_SHARD_DROP] = ROW("%", 0, foreign_data, HF_RENDER_BY_NODE | INTERNAL),

    [HF_OP_TENANT_CREATE] = ROW("$ ns %", 0, tenant_limits, HF_RENDER_ON_TENANT),
    [HF_OP_TENANT_LIMIT] = ROW("$ n %", 0, tenant_limits, HF_RENDER_ON_TENANT),
    [HF_OP_TENANT_DROP] = ROW("$ n REALM?u", .flags = HF_RENDER_ON_TENANT),
    [HF_OP_TENANT_STAGE] = ROW("$ n %", 0, tenant_stage, HF_RENDER_ON_TENANT),
    [HF_OP_TENANT_COMPLETE] = ROW("$"),
    [HF_OP_TENANT_SWITCH] = ROW("$ nuu _s", .flags = HF_RENDER_ON_TENANT),
    [HF_OP_TENANT_EVENTS] = ROW("$ nun", .flags = HF_RENDER_ON_TENANT),
    [HF_OP_REALMS_DELETE] = ROW("$ _u", .flags = BOOKKEEPING),
};
