/* test_nest.c: nested commands: which are allowed, the depth limit, and payloads that no node would write. */
#include "local/local.h"
#include "suites.h"

#include "base/mem.h"
#include "command/nest.h"
#include "command/ops.h"
#include "harness.h"

#include <stdio.h>

/* ---- what may stand inside ----------------------------------------------------------------------- */

/* Their replies can be kept in the state (HF.ONCE), and all nodes must know them by their names (HF_OP_READ). So a new
 * one in this list needs a new feature level, and one may not leave it. */
START_TEST(test_reads_that_may_stand_inside_are_those_of_the_level)
{
    static const char *const names[] = {
        "exists",
        "touch",
        "type",
        "ttl",
        "pttl",
        "expiretime",
        "pexpiretime",
        "keys",
        "scan",
        "randomkey",
        "dbsize",
        "object|encoding",
        "object|freq",
        "object|idletime",
        "object|refcount",
        "get",
        "mget",
        "strlen",
        "getrange",
        "substr",
        "memory|usage",
        "hf.getv",
        "hf.session|info",
        "hf.session|list",
        "hf.lease|info",
        "hf.lease|list",
        "hget", /* level 4 */
        "hmget",
        "hgetall",
        "hkeys",
        "hvals",
        "hexists",
        "hlen",
        "hstrlen",
        "hrandfield",
        "hscan",
        "httl",
        "hpttl",
        "hexpiretime",
        "hpexpiretime",
        "llen",
        "lindex",
        "lrange",
        "lpos",
        "scard",
        "sismember",
        "smismember",
        "smembers",
        "srandmember",
        "sscan",
        "sinter",
        "sunion",
        "sdiff",
        "sintercard",
        "zcard",
        "zscore",
        "zmscore",
        "zrank",
        "zrevrank",
        "zrandmember",
        "zscan",
        "zrange",
        "zrevrange",
        "zrangebyscore",
        "zrevrangebyscore",
        "zrangebylex",
        "zrevrangebylex",
        "zcount",
        "zlexcount",
        "zunion",
        "zinter",
        "zdiff",
        "zintercard",
        "digest",
        "geopos",
        "geohash",
        "geodist",
        "geosearch",
        "georadius",
        "georadius_ro",
        "georadiusbymember",
        "georadiusbymember_ro",
        "dump",
        "getbit",
        "bitcount",
        "bitpos",
        "bitfield",
        "bitfield_ro",
        "sort",
        "sort_ro",
        "pfcount",
        "lcs",
        "xlen",
        "xrange",
        "xrevrange",
        "xread",
        "xpending",
        "xinfo|stream",
        "xinfo|groups",
        "xinfo|consumers",
        "eval_ro",
        "evalsha_ro",
        "script|exists",
        "fcall_ro",
        "function|dump",
        "function|list",
        "function|stats",
        /* level 5 */
        "pubsub|channels",
        "pubsub|numsub",
        "pubsub|numpat",
        "pubsub|shardchannels",
        "pubsub|shardnumsub",
        "hf.topic|list",
        "hf.topic|describe",
        "hf.topic|offsets",
        "hf.tier|status",
        "hf.tier|segments",
        "hf.group|offset",
        "hf.group|offsets",
        "hf.group|list",
        "hf.group|describe",
        "hf.timer|get",
        "hf.timer|list",
    };
    const size_t n_names = sizeof(names) / sizeof(names[0]);
    size_t n = 0;

    hf_commands_init();
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);
        const char *bar = strchr(row->name, '|');
        struct hf_slice at[12];
        struct hf_args args = {at, (uint32_t)(row->arity < 0 ? -row->arity : row->arity)};
        const struct hf_command *found;
        struct hf_reply err = {0};
        size_t i = 0;

        /* Apply runs no SQL, and a command that only may read is a write. */
        if (row->read == NULL || row->seems_to_read != NULL || (row->flags & (HF_CMD_SQL | HF_CMD_MAY_READ)))
            continue;
        for (uint32_t k = 0; k < args.n; k++)
            at[k] = hf_slice_str("1");
        if (row->only_reads != NULL && !row->only_reads(&args))
            continue;
        at[0] = hf_slice(row->name, bar != NULL ? (size_t)(bar - row->name) : strlen(row->name));
        if (bar != NULL)
            at[1] = hf_slice_str(bar + 1);
        while (i < n_names && strcmp(names[i], row->name) != 0)
            i++;
        n += i < n_names;
        found = hf_nested_resolve(&args, HF_NEST_READS, "exec", &err);
        ck_assert_msg((found != NULL && found->id == row->id) == (i < n_names), "%s", row->name);
        ck_assert((err.buf.len == 0) == (i < n_names));
        err.buf.len = 0;
        ck_assert_ptr_null(hf_nested_resolve(&args, HF_NEST_WRAPPERS, "hf.once", &err));
        hf_reply_free(&err);
    }
    ck_assert_uint_eq(n, n_names);
}
END_TEST

/* ---- how deep ------------------------------------------------------------------------------------ */

/* n transactions inside each other, and a command in the innermost. */
static void deep_words(struct harness_words *w, uint32_t n)
{
    char text[16];

    for (uint32_t left = n; left > 0; left--) {
        harness_push(w, hf_slice_str("HF.TXN"));
        harness_push(w, hf_slice_str("THEN"));
        harness_push(w, hf_slice_str("1"));
        harness_push(w, hf_slice(text, (size_t)snprintf(text, sizeof(text), "%u", (left - 1) * 4 + 2)));
    }
    harness_push(w, hf_slice_str("INCR"));
    harness_push(w, hf_slice_str("n"));
}

/* As deep as a client can write it: refused, and no stack overflows, whoever looks at it first. */
START_TEST(test_depth_is_bounded_before_anything_is_proposed)
{
    const struct hf_command *txn;
    struct harness h;

    harness_open(&h);
    txn = hf_command_find(hf_slice_str("hf.txn"));
    for (uint32_t n = 1; n <= 200000; n = n < 8 ? n + 1 : n * 5) {
        struct harness_words w = {0};
        struct hf_args args;

        deep_words(&w, n);
        args = (struct hf_args){w.at, w.n};
        ck_assert(hf_command_may_grow(txn, &args) == (n <= HF_NEST_DEPTH_MAX));
        ck_assert_int_eq(hf_command_plan(txn, &h.plan, &args) == 0, n <= HF_NEST_DEPTH_MAX);
        if (n <= HF_NEST_DEPTH_MAX) /* and then apply takes it */
            (void)harness_run(&h, &args);
        harness_clear(&w);
    }
    expect(&h, "GET n", "\"4\"");
    harness_close(&h);
}
END_TEST

/* A node of an older release stops at an operation that it does not know, wherever it stands: so whatever is inside
 * counts. The level of a row is raised here to one that no command has. */
START_TEST(test_highest_level_inside_decides)
{
    static const struct {
        const char *line;
        uint32_t set, get; /* levels of the whole when SET needs 9, and when GET does */
    } cases[] = {
        {"SET k v", 9, 0},
        {"SET k v IFEQ a", 9, 0},
        {"SET k v IFDEQ 0000000000000000", 9, 4},
        {"_exec 0 5 SET k v IFDNE 0000000000000000", 9, 4},
        {"DEL k", 0, 0},
        {"_exec 0 2 DEL k 3 SET k v 2 GET k", 9, 9},
        {"_exec 0 2 DEL k", 3, 3},
        {"HF.TXN IF 0 THEN 1 2 DEL k ELSE 1 3 SET k v", 9, 3},
        {"HF.TXN IF 0 THEN 1 2 GET k ELSE 1 2 DEL k", 3, 9},
        {"HF.FENCED l 131072 SET k v", 9, 3},
        {"HF.ONCE 1 1 HF.FENCED l 131072 HF.TXN IF 0 THEN 1 3 SET k v ELSE 1 2 GET k", 9, 9},
    };
    struct hf_command *set, *get;
    struct harness h;

    harness_open(&h);
    set = (struct hf_command *)(uintptr_t)hf_command_find(hf_slice_str("set"));
    get = (struct hf_command *)(uintptr_t)hf_command_find(hf_slice_str("get"));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct harness_words w = {0};
        const struct hf_command *cmd;

        harness_split(&w, cases[i].line);
        cmd = w.at[0].ptr[0] == '_' ? hf_command_internal(w.at[0]) : hf_command_find(w.at[0]);
        set->level = 9;
        ck_assert_msg(hf_command_plan(cmd, &h.plan, &(struct hf_args){w.at, w.n}) == 0, "%s", cases[i].line);
        ck_assert_msg(h.plan.level == cases[i].set, "%s: %u", cases[i].line, h.plan.level);
        set->level = 0;
        get->level = 9;
        ck_assert_msg(hf_command_plan(cmd, &h.plan, &(struct hf_args){w.at, w.n}) == 0, "%s", cases[i].line);
        ck_assert_msg(h.plan.level == cases[i].get, "%s: %u", cases[i].line, h.plan.level);
        get->level = 0;
        harness_clear(&w);
    }
    harness_close(&h);
}
END_TEST

/* A script plans on every node, so below level 5 it must fail as it does on an older member. */
START_TEST(test_only_new_encodings_of_valkey_need_level_5)
{
    static const uint8_t string[] = {0, 1, 118, 80, 0, 94, 34, 7, 35, 135, 106, 237, 58};
    static const uint8_t hash[] = {22,  1,   1,  102, 1, 118, 255, 255, 255, 255, 255, 255,
                                   255, 255, 80, 0,   2, 57,  114, 161, 68,  17,  210, 177};
    struct hf_slice words[] = {hf_slice_str("RESTORE"), hf_slice_str("k"), hf_slice_str("0"),
                               _i == 0 ? hf_slice(string, sizeof string) : hf_slice(hash, sizeof hash)};
    struct hf_args args = {words, 4};
    struct harness h;

    harness_open(&h);
    ck_assert_int_eq(hf_command_plan(hf_command_find(words[0]), &h.plan, &args), 0);
    ck_assert_uint_eq(h.plan.level, _i == 0 ? 4 : 5);
    h.plan.level_max = 4;
    ck_assert_int_ne(hf_command_plan(hf_command_find(words[0]), &h.plan, &args), 0);
    ck_assert_ptr_nonnull(memmem(h.plan.refusal.buf.data, h.plan.refusal.buf.len, "version or checksum", 19));
    harness_close(&h);
}
END_TEST

/* ---- payloads that no leader writes -------------------------------------------------------------- */

static void put_command(struct hf_buf *b, uint16_t op, const struct hf_buf *payload)
{
    hf_buf_put_u16(b, op);
    hf_buf_put_slice(b, hf_buf_slice(payload));
}

/* Runs it as the payload of an op in an entry of its own; true: understood to the end. */
static bool apply(struct harness *h, uint16_t op, struct hf_slice payload)
{
    uint64_t index = hf_store_meta(h->store)->applied_index + 1;
    struct hf_apply_ctx cx = {.store = h->store, .revision = index << 16};
    uint8_t *copy = hf_memdup(payload.ptr, payload.len); /* of its own length: the sanitizer sees a read past its end */
    struct hf_reader in = hf_reader(hf_slice(copy, payload.len));
    struct hf_reply out = {0};
    bool is_understood;

    hf_store_begin(h->store, index, 1, h->clock_ms);
    cx.now_ms = hf_store_log_time_ms(h->store);
    hf_command_by_op(op)->apply(&cx, &in, &out);
    hf_store_end(h->store, hf_slice("x", 1));
    is_understood = hf_reader_done(&in);
    if (is_understood) {
        ck_assert(hf_reply_is_valid(hf_buf_slice(&out.buf)));
        ck_assert_uint_eq(cx.depth, 0);
    }
    hf_reply_free(&out);
    hf_free(copy);
    return is_understood;
}

/* An EXEC with one command of this op and payload. */
static bool apply_one(struct harness *h, uint16_t op, const struct hf_buf *inner)
{
    struct hf_buf b = {0};
    bool is_understood;

    hf_buf_put_u32(&b, 0);
    hf_buf_put_u32(&b, 1);
    put_command(&b, op, inner);
    is_understood = apply(h, HF_OP_EXEC, hf_buf_slice(&b));
    hf_buf_free(&b);
    return is_understood;
}

static void put_words(struct hf_buf *b, const char *const *words, uint32_t n)
{
    b->len = 0;
    hf_buf_put_u32(b, n);
    for (uint32_t i = 0; i < n; i++)
        hf_buf_put_slice(b, hf_slice_str(words[i]));
}

START_TEST(test_commands_that_no_leader_nests_are_malformed)
{
    static const char *const get[] = {"GET", "k"};
    static const char *const set[] = {"SET", "k", "v"};
    static const char *const others[] = {"INFO", "PING", "NOSUCH", "MULTI", "DBSIZE"};
    struct harness h;
    struct hf_buf b = {0};
    struct hf_reply error = {0};

    harness_open(&h);
    put_words(&b, get, 2);
    ck_assert(apply_one(&h, HF_OP_READ, &b));
    hf_buf_put_u8(&b, 0);
    ck_assert(!apply_one(&h, HF_OP_READ, &b)); /* something follows */
    put_words(&b, get, 1);
    ck_assert(!apply_one(&h, HF_OP_READ, &b)); /* wrong number of arguments */
    put_words(&b, set, 3);
    ck_assert(!apply_one(&h, HF_OP_READ, &b)); /* not a read */
    for (size_t i = 0; i < 5; i++) {
        put_words(&b, &others[i], 1);
        ck_assert_msg(apply_one(&h, HF_OP_READ, &b) == (i == 4), "%s", others[i]);
    }
    put_words(&b, get, 0);
    ck_assert(!apply_one(&h, HF_OP_READ, &b));
    b.len = 0;
    hf_buf_put_u32(&b, UINT32_MAX); /* more words than there are bytes: no memory is asked for them */
    ck_assert(!apply_one(&h, HF_OP_READ, &b));

    hf_reply_error(&error, "ERR refused");
    b.len = 0;
    hf_buf_put_slice(&b, hf_buf_slice(&error.buf));
    ck_assert(apply_one(&h, HF_OP_REFUSED, &b));
    b.data[4] = 0xee; /* no such tag */
    ck_assert(!apply_one(&h, HF_OP_REFUSED, &b));
    b.len = 0;
    hf_buf_put_u32(&b, 0);
    ck_assert(!apply_one(&h, HF_OP_REFUSED, &b));

    /* What changes the cluster itself would pass by the check of levels, and sessions stand around others only. */
    b.len = 0;
    hf_buf_put_u32(&b, 99);
    ck_assert(!apply_one(&h, HF_OP_LEVEL, &b));
    b.len = 0;
    hf_buf_put_slice(&b, hf_slice_str("config.x"));
    hf_buf_put_slice(&b, hf_slice_str("1"));
    ck_assert(!apply_one(&h, HF_OP_SETTING, &b));
    b.len = 0;
    hf_buf_put_u64(&b, 3600000);
    ck_assert(!apply_one(&h, HF_OP_SESSION_OPEN, &b));
    b.len = 0;
    ck_assert(!apply_one(&h, 0, &b));
    ck_assert(!apply_one(&h, HF_OP_LIMIT, &b));
    ck_assert(!apply_one(&h, UINT16_MAX, &b));
    hf_buf_free(&b);
    hf_reply_free(&error);
    harness_close(&h);
}
END_TEST

/* Deeper than any leader plans it. */
START_TEST(test_depth_is_bounded_in_the_log_too)
{
    struct harness h;
    struct hf_buf outer = {0}, inner = {0};

    harness_open(&h);
    for (uint32_t depth = 1; depth <= 12; depth++) {
        hf_buf_put_u32(&outer, 0);
        hf_buf_put_u32(&outer, depth > 1);
        if (depth > 1)
            put_command(&outer, HF_OP_EXEC, &inner);
        ck_assert(apply(&h, HF_OP_EXEC, hf_buf_slice(&outer)) == (depth <= HF_NEST_DEPTH_MAX + 1));
        inner.len = 0;
        hf_buf_put(&inner, outer.data, outer.len);
        outer.len = 0;
    }
    hf_buf_free(&outer);
    hf_buf_free(&inner);
    harness_close(&h);
}
END_TEST

/* ---- random payloads ----------------------------------------------------------------------------- */

/* Whether a command of the first release stands somewhere inside: those stop the process at a malformed payload, which
 * a test cannot watch. Follows the formats in ops.h as far as they go. */
static bool holds_first_ops(uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    uint32_t n_lists = 1;

    if (op <= HF_OP_LEVEL)
        return true;
    switch (op) {
    case HF_OP_EXEC:
        for (uint32_t n = hf_read_u32(&in); n > 0 && !in.failed; n--) {
            (void)hf_read_slice(&in);
            (void)hf_read_u64(&in);
        }
        break;
    case HF_OP_TXN:
        for (uint32_t n = hf_read_u32(&in); n > 0 && !in.failed; n--) {
            uint8_t kind = hf_read_u8(&in);

            if (kind <= 2)
                (void)hf_read_u8(&in);
            (void)hf_read_slice(&in);
            if (kind == 2)
                (void)hf_read_slice(&in);
            else if (kind == 1 || kind == 5)
                (void)hf_read_u64(&in);
        }
        n_lists = 2;
        break;
    case HF_OP_FENCED:
        (void)hf_read_slice(&in);
        (void)hf_read_u64(&in);
        op = hf_read_u16(&in);
        payload = hf_read_slice(&in);
        return !in.failed && holds_first_ops(op, payload);
    default:
        return false;
    }
    for (; n_lists > 0; n_lists--) {
        for (uint32_t n = hf_read_u32(&in); n > 0 && !in.failed; n--) {
            op = hf_read_u16(&in);
            payload = hf_read_slice(&in);
            if (!in.failed && holds_first_ops(op, payload))
                return true;
        }
    }
    return false;
}

/* Changes a few bytes, mostly small numbers, or cuts the end off. */
static void damage(struct hf_prng *p, struct hf_buf *b)
{
    for (uint64_t n = hf_prng_below(p, 4); n > 0 && b->len > 0; n--) {
        uint8_t *at = &b->data[hf_prng_below(p, b->len)];

        *at = (uint8_t)(hf_prng_below(p, 3) == 0 ? hf_prng_next(p) : hf_prng_below(p, 8) + (*at & 0xf8u));
    }
    if (hf_prng_below(p, 4) == 0)
        b->len = (size_t)hf_prng_below(p, b->len + 1);
    else if (hf_prng_below(p, 8) == 0)
        hf_buf_put_u8(b, (uint8_t)hf_prng_next(p));
}

static const char *const bases[] = {
    "_exec 2 k 0 none 0 2 GET k 3 HF.LOCK l 5000 7 HF.TXN IF 1 ABSENT none THEN 0",
    "_exec 0 4 GETRANGE k 0 2 2 GET k 4 MGET k none k 1 DBSIZE 2 KEYS *",
    "_exec 0 3 HF.LOCK l 5000 5 HF.FENCED l 7 GET k 3 HF.UNLOCK l 5 3 HF.LEASE GRANT 5000",
    ("HF.TXN IF 5 VERSION k != 7 VALUE k < x EXISTS k ABSENT none LOCK l 9 THEN 1 3 HF.UNLOCK l 8 ELSE 2 2 GET k 2 "
     "PTTL "
     "k"),
    "HF.TXN THEN 1 9 HF.FENCED l 4 HF.TXN THEN 1 2 GET k ELSE 1 3 HF.TXN THEN 0",
    "HF.FENCED l 131072 HF.TXN IF 1 VALUE k = v THEN 2 2 GET k 2 GET none ELSE 1 2 PTTL k",
};

/* Damaged anywhere: understood to the end or marked as failed, and nothing is read that is not there. */
START_TEST(test_damaged_payloads_fail_and_do_no_harm)
{
    struct harness h;
    struct hf_prng p;
    struct hf_buf b = {0};
    uint32_t n_understood = 0, n_failed = 0;

    hf_prng_seed(&p, (uint64_t)_i + 1000);
    harness_open(&h);
    expect(&h, "HF.LOCK l 1000000", "(integer) 131072");
    expect(&h, "SET k v", "OK");
    for (int i = 0; i < 4000; i++) {
        const char *line = bases[hf_prng_below(&p, sizeof(bases) / sizeof(bases[0]))];
        struct harness_words w = {0};
        const struct hf_command *cmd;

        harness_split(&w, line);
        cmd = w.at[0].ptr[0] == '_' ? hf_command_internal(w.at[0]) : hf_command_find(w.at[0]);
        ck_assert_msg(hf_command_plan(cmd, &h.plan, &(struct hf_args){w.at, w.n}) == 0, "%s", line);
        harness_clear(&w);
        b.len = 0;
        hf_buf_put(&b, h.plan.payload.data, h.plan.payload.len);
        damage(&p, &b);
        if (holds_first_ops(cmd->op, hf_buf_slice(&b)))
            continue;
        *(apply(&h, cmd->op, hf_buf_slice(&b)) ? &n_understood : &n_failed) += 1;
    }
    /* Both are common, or this test tests nothing. */
    ck_assert_uint_gt(n_understood, 300);
    ck_assert_uint_gt(n_failed, 300);
    hf_buf_free(&b);
    harness_close(&h);
}
END_TEST

/* Nothing but noise. */
START_TEST(test_random_payloads_fail)
{
    static const uint16_t ops[] = {HF_OP_EXEC, HF_OP_TXN, HF_OP_FENCED, HF_OP_ONCE};
    struct harness h;
    struct hf_prng p;
    struct hf_buf b = {0};

    hf_prng_seed(&p, (uint64_t)_i + 2000);
    harness_open(&h);
    for (int i = 0; i < 8000; i++) {
        uint16_t op = ops[hf_prng_below(&p, 4)];
        uint64_t n = hf_prng_below(&p, 60), top = hf_prng_below(&p, 2) == 0 ? 256 : 3;

        b.len = 0;
        hf_buf_reserve(&b, 1);
        while (b.len < n)
            hf_buf_put_u8(&b, (uint8_t)hf_prng_below(&p, top));
        if (!holds_first_ops(op, hf_buf_slice(&b)))
            (void)apply(&h, op, hf_buf_slice(&b));
    }
    hf_buf_free(&b);
    harness_close(&h);
}
END_TEST

Suite *suite_nest(void)
{
    Suite *s = suite_create("nest");
    TCase *tc = tcase_create("nest");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_reads_that_may_stand_inside_are_those_of_the_level);
    tcase_add_test(tc, test_depth_is_bounded_before_anything_is_proposed);
    tcase_add_test(tc, test_highest_level_inside_decides);
    tcase_add_loop_test(tc, test_only_new_encodings_of_valkey_need_level_5, 0, 2);
    tcase_add_test(tc, test_commands_that_no_leader_nests_are_malformed);
    tcase_add_test(tc, test_depth_is_bounded_in_the_log_too);
    tcase_add_loop_test(tc, test_damaged_payloads_fail_and_do_no_harm, 0, 4);
    tcase_add_loop_test(tc, test_random_payloads_fail, 0, 4);
    suite_add_tcase(s, tc);
    return s;
}
