/* test_table.c: invariants of every command row, and command lookup. */
#include "local/local.h"
#include "suites.h"

#include "command/budget.h"
#include "command/carrier.h"
#include "command/doc.h"
#include "command/hidden.h"
#include "command/ops.h"
#include "command/secret.h"
#include "harness.h"
#include "payload.h"

#include <ctype.h>
#include <stdio.h>

static void check_name(const char *name)
{
    for (const char *p = name; *p != '\0'; p++)
        ck_assert_msg(!isupper((unsigned char)*p) && !isspace((unsigned char)*p), "%s", name);
}

static bool is_carried_out_by_net(const struct hf_command *row)
{
    switch (row->special) {
    case HF_SPECIAL_NONE:
    case HF_SPECIAL_PUBLISH:
    case HF_SPECIAL_LISTEN:
    case HF_SPECIAL_WAIT:
    case HF_SPECIAL_NODE:
    case HF_SPECIAL_SELECT:
    case HF_SPECIAL_QUIT:
    case HF_SPECIAL_RESET:
        return false;
    case HF_SPECIAL_MULTI:
    case HF_SPECIAL_EXEC:
    case HF_SPECIAL_DISCARD:
    case HF_SPECIAL_WATCH:
    case HF_SPECIAL_UNWATCH:
    case HF_SPECIAL_READ:
    case HF_SPECIAL_IMPORT:
        return true;
    }
    ck_abort();
}

/* Exactly one of the four kinds, with the handlers of that kind and no others. */
static void check_handlers(const struct hf_command *row)
{
    bool is_write = row->flags & HF_CMD_WRITE, is_read = row->flags & HF_CMD_READ, is_local = row->flags & HF_CMD_LOCAL;
    bool is_operate = row->flags & HF_CMD_OPERATE;

    if (row->subcommands != NULL && row->local == NULL) {
        ck_assert_msg(!is_write && !is_read && !is_local && !is_operate, "%s only holds others", row->name);
        ck_assert_ptr_null(row->plan);
        ck_assert_ptr_null(row->read);
        return;
    }
    if (is_carried_out_by_net(row)) {
        ck_assert_msg(row->op == 0 && row->plan == NULL && row->apply == NULL && row->read == NULL &&
                          row->local == NULL && row->operate == NULL && !is_write && !is_local && !is_operate,
                      "%s", row->name);
        return;
    }
    ck_assert_msg(is_write + is_read + is_local + is_operate == 1, "%s", row->name);
    if (row->flags & HF_CMD_SQL) { /* shard/tables runs them; each has a plan for its level and for nesting */
        uint32_t level = strstr(row->name, "sql.pages|") != NULL ? HF_LEVEL_PAGES : HF_LEVEL_SQL;

        ck_assert_msg((is_write || is_read) && row->plan != NULL && row->level == level, "%s", row->name);
        return;
    }
    ck_assert_msg((row->op != 0) == is_write, "%s", row->name);
    ck_assert_msg((row->plan != NULL) == is_write, "%s", row->name);
    ck_assert_msg((row->apply != NULL) == is_write, "%s", row->name);
    ck_assert_msg(!(row->flags & HF_CMD_WRAPS) || row->visit != NULL, "%s", row->name);
    ck_assert_msg(row->may_grow == NULL || (row->flags & HF_CMD_DENYOOM), "%s", row->name);
    ck_assert_msg(!(row->flags & HF_CMD_WRAPS) || (is_write && !(row->flags & HF_CMD_DENYOOM)), "%s", row->name);
    ck_assert_msg((row->only_reads == NULL && row->seems_to_read == NULL) || is_write, "%s", row->name);
    ck_assert_msg((row->read != NULL) == (is_read || row->flags & HF_CMD_MAY_READ || row->only_reads != NULL ||
                                          row->seems_to_read != NULL),
                  "%s", row->name);
    ck_assert_msg((row->local != NULL) == (is_local || (is_read && row->doc.group == HF_GROUP_PUBSUB)), "%s",
                  row->name);
    ck_assert_msg((row->operate != NULL) == is_operate, "%s", row->name);
    ck_assert_msg(!(row->flags & HF_CMD_NOGATE) || is_read, "%s", row->name);
    ck_assert_msg(!(row->flags & HF_CMD_DENYOOM) || is_write, "%s", row->name);
}

static void check_keys(const struct hf_command *row)
{
    int words = row->arity < 0 ? -row->arity : row->arity;

    if (row->doc.group == HF_GROUP_PUBSUB) /* channels of shards, which Redis finds like keys */
        return;
    ck_assert_int_ne(row->arity, 0);
    if (row->keys.first == 0) {
        ck_assert_int_eq(row->keys.last, 0);
        ck_assert_msg(row->keys.step == 0 || row->keys.count_at != 0, "%s", row->name);
        return;
    }
    ck_assert_int_gt(row->keys.step, 0);
    ck_assert_msg(row->keys.first < words, "%s", row->name);
    ck_assert_msg(row->keys.last < words, "%s", row->name);
    ck_assert_msg(row->keys.last < 0 || row->keys.last >= row->keys.first, "%s", row->name);
    ck_assert_msg(row->keys.last >= 0 || row->arity < 0, "%s", row->name);
    ck_assert_msg((row->flags & (HF_CMD_LOCAL | HF_CMD_OPERATE)) == 0, "%s has keys and does not see them", row->name);
}

static void check_doc(const struct hf_command *row)
{
    struct hf_doc doc;

    ck_assert_msg(row->doc.summary != NULL && strlen(row->doc.summary) > 5, "%s", row->name);
    ck_assert_msg(row->doc.since != NULL && isdigit((unsigned char)row->doc.since[0]), "%s", row->name);
    ck_assert_msg(row->doc.complexity != NULL && row->doc.complexity[0] != '\0', "%s", row->name);
    ck_assert_ptr_nonnull(row->doc.args);
    ck_assert_msg(hf_doc_parse(&doc, row->doc.args), "%s: %s", row->name, row->doc.args);
    /* A command with a key documents one. */
    if (row->keys.first != 0 && row->doc.group != HF_GROUP_PUBSUB)
        ck_assert_msg(strstr(row->doc.args, ":key") != NULL, "%s", row->name);
}

START_TEST(test_rows_are_complete_and_consistent)
{
    hf_commands_init();
    hf_commands_init(); /* twice does no harm */
    ck_assert_uint_gt(hf_command_count(), 100);
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);

        ck_assert_uint_eq(row->id, id);
        check_name(row->name);
        check_handlers(row);
        check_keys(row);
        check_doc(row);
        for (uint16_t other = 0; other < id; other++) {
            ck_assert_str_ne(row->name, hf_command_at(other)->name);
            ck_assert_msg(row->op == 0 || row->op != hf_command_at(other)->op ||
                              (row->stands_for && strcmp(row->stands_for, hf_command_at(other)->name) == 0),
                          "%s", row->name);
        }
        if (row->op != 0 && strcmp(row->name, "hf.mrestore") != 0) /* which has the op of RESTORE */
            ck_assert_ptr_eq(hf_command_by_op(row->op), row);
    }
}
END_TEST

/* The numbers are in logs on disk: this list may only grow. */
START_TEST(test_op_numbers_never_change)
{
    static const char *const names[HF_OP_MAX + 1] = {
        NULL,      "set",      "setnx",    "setex",    "psetex",    "getset",  "getdel", "getex",       "mset",
        "msetnx",  "append",   "setrange", "incr",     "decr",      "incrby",  "decrby", "incrbyfloat", "del",
        "unlink",  "expire",   "pexpire",  "expireat", "pexpireat", "persist", "rename", "renamenx",    "copy",
        "flushdb", "flushall", "hf.cas",   "_setting", "_level",    NULL,      NULL,     "_exec",       "hf.txn",
    };
    static const char *const later[] = {
        "hf.session|open",
        "hf.session|keepalive",
        "hf.session|close",
        "hf.once",
        "hf.lease|grant",
        "hf.lease|keepalive",
        "hf.lease|revoke",
        "hf.lease|attach",
        "hf.lock",
        "hf.unlock",
        "hf.fenced",
        "delifeq",
        "hset",
        "hmset",
        "hsetnx",
        "hdel",
        "hincrby",
        "hincrbyfloat",
        "hexpire",
        "hpexpire",
        "hexpireat",
        "hpexpireat",
        "hpersist",
        "hgetex",
        "hgetdel",
        "hsetex",
        "lpush",
        "rpush",
        "lpushx",
        "rpushx",
        "lpop",
        "rpop",
        "lrem",
        "ltrim",
        "lset",
        "linsert",
        "lmove",
        "rpoplpush",
        "lmpop",
        "sadd",
        "srem",
        "spop",
        "smove",
        "sinterstore",
        "sunionstore",
        "sdiffstore",
        "zadd",
        "zincrby",
        "zrem",
        "zremrangebyrank",
        "zremrangebyscore",
        "zremrangebylex",
        "zpopmin",
        "zpopmax",
        "zmpop",
        "zrangestore",
        "zunionstore",
        "zinterstore",
        "zdiffstore",
        "setbit",
        "bitop",
        "bitfield",
        "pfadd",
        "pfmerge",
        "geosearchstore",
        "georadius",
        "georadiusbymember",
        "geoadd",
        "sort",
        "delex",
        "msetex",
        "increx",
        "lmovem",
        "hf.hreplace",
        "restore",
        "_in",
        "move",
        "swapdb",
        "xadd",
        "xtrim",
        "xdel",
        "xdelex",
        "xack",
        "xackdel",
        "xsetid",
        "xcfgset",
        "xgroup|create",
        "xgroup|setid",
        "xgroup|destroy",
        "xgroup|createconsumer",
        "xgroup|delconsumer",
        "xreadgroup",
        "xclaim",
        "xautoclaim",
        "xnack",
        "blpop",
        "brpop",
        "blmove",
        "brpoplpush",
        "blmpop",
        "bzpopmin",
        "bzpopmax",
        "bzmpop",
        "_wait",
        "_give-back",
        "publish",
        "spublish",
        "eval",
        "evalsha",
        "script|load",
        "script|flush",
        "fcall",
        "function|load",
        "function|delete",
        "function|flush",
        "function|restore",
        "acl|setuser",
        "acl|deluser",
        "_users",
        "_subscribers",
        "_node-password",
        "_verifiers-add",
        "_evict",
        "hf.atomic",
    };

    hf_commands_init();
    ck_assert_uint_eq(HF_OP_SESSION_OPEN + sizeof(later) / sizeof(later[0]), HF_OP_MAX + 1);
    for (uint16_t op = 1; op <= HF_OP_MAX; op++) {
        const struct hf_command *row = hf_command_by_op(op);
        const char *name = op < HF_OP_SESSION_OPEN ? names[op] : later[op - HF_OP_SESSION_OPEN];

        /* What stands only inside others has no row. */
        ck_assert_msg((row == NULL) == (op == HF_OP_READ || op == HF_OP_REFUSED), "%u", op);
        ck_assert_msg(row == NULL || strcmp(row->name, name) == 0, "%u", op);
    }
    ck_assert_ptr_null(hf_command_by_op(0));
    ck_assert_ptr_null(hf_command_by_op(HF_OP_LIMIT));
    ck_assert_ptr_null(hf_command_by_op(UINT16_MAX));
}
END_TEST

/* What only nodes submit has an op, and nothing by which a client could name or see it. */
START_TEST(test_internal_rows_are_hidden)
{
    static const char *const names[] = {HF_COMMAND_SETTING, HF_COMMAND_LEVEL};

    hf_commands_init();
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const struct hf_command *row = hf_command_internal(hf_slice_str(names[i]));
        struct hf_slice words[] = {hf_slice_str(names[i]), hf_slice_str("a"), hf_slice_str("b")};
        struct hf_args args = {words, row != NULL ? (uint32_t)row->arity : 1};
        struct hf_reply err = {0};

        ck_assert_ptr_nonnull(row);
        ck_assert_ptr_eq(hf_command_by_op(row->op), row);
        ck_assert_ptr_nonnull(row->plan);
        ck_assert_ptr_nonnull(row->apply);
        ck_assert_uint_eq(row->flags, HF_CMD_WRITE); /* DENYOOM: never refused for want of space */
        ck_assert_uint_ge(row->id, hf_command_count());
        ck_assert_ptr_null(hf_command_find(words[0]));
        ck_assert_ptr_null(hf_command_resolve(&args, &err));
        hf_reply_free(&err);
        for (size_t k = 0; hf_command_all()[k] != NULL; k++)
            ck_assert_str_ne(hf_command_all()[k]->name, names[i]);
    }
    for (size_t i = 0; i < 2; i++) {
        static const char *const others[] = {HF_COMMAND_EXEC, HF_COMMAND_VERSIONS};
        const struct hf_command *row = hf_command_internal(hf_slice_str(others[i]));

        ck_assert_ptr_nonnull(row);
        ck_assert_uint_ge(row->id, hf_command_count());
        ck_assert_ptr_null(hf_command_find(hf_slice_str(others[i])));
    }
    ck_assert_ptr_null(hf_command_internal(hf_slice_str("get")));
    ck_assert_ptr_null(hf_command_internal(hf_slice_str("")));
}
END_TEST

START_TEST(test_level_that_a_command_needs)
{
    uint8_t five[4] = {5, 0, 0, 0};

    hf_commands_init();
    ck_assert_uint_eq(hf_command_raised_level(HF_OP_LEVEL, hf_slice(five, 4)), 5);
    ck_assert_uint_eq(hf_command_raised_level(HF_OP_SET, hf_slice(five, 4)), 0);
    /* What 0462b04 has in its log, by the numbers of its operations. */
    for (uint16_t op = 1; op <= HF_OP_MAX; op++) {
        const struct hf_command *row = hf_command_by_op(op);

        if (op == HF_OP_READ || op == HF_OP_REFUSED)
            continue; /* no commands of their own */
        ck_assert_msg(row->level == (op >= 159             ? 6
                                     : op >= 155           ? 5
                                     : op >= 48            ? 4
                                     : op >= 34            ? 3
                                     : op == HF_OP_SETTING ? 2
                                                           : 0),
                      "%s", row->name);
    }
}
END_TEST

START_TEST(test_find_takes_any_case_and_no_other_name)
{
    char name[40];

    hf_commands_init();
    for (size_t i = 0; hf_command_all()[i] != NULL; i++) {
        const struct hf_command *row = hf_command_all()[i];
        size_t n = strlen(row->name);

        ck_assert_ptr_eq(hf_command_find(hf_slice_str(row->name)), row);
        for (size_t c = 0; c < n; c++)
            name[c] = (char)toupper((unsigned char)row->name[c]);
        ck_assert_ptr_eq(hf_command_find(hf_slice(name, n)), row);
        name[n] = '?';
        ck_assert_ptr_null(hf_command_find(hf_slice(name, n + 1)));
    }
    ck_assert_ptr_null(hf_command_find(hf_slice("", 0)));
    ck_assert_ptr_null(hf_command_find(hf_slice("get\0", 4)));
    ck_assert_ptr_null(hf_command_find(hf_slice_str("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")));
}
END_TEST

/* SORT without STORE takes no place in the log. */
START_TEST(test_arguments_make_a_write_row_a_read_row)
{
    struct hf_slice words[] = {hf_slice_str("sort"), hf_slice_str("key"), hf_slice_str("store"), hf_slice_str("to")};
    const struct hf_command *row, *reader;
    struct hf_reply err = {0};

    hf_commands_init();
    row = hf_command_resolve(&(struct hf_args){words, 4}, &err);
    ck_assert_ptr_eq(row, hf_command_find(words[0]));
    reader = hf_command_resolve(&(struct hf_args){words, 2}, &err);
    ck_assert_ptr_ne(reader, row);
    ck_assert_uint_eq(reader->flags, HF_CMD_READ | HF_CMD_TENANT);
    ck_assert_uint_eq(reader->id, row->id);
    ck_assert_str_eq(reader->name, row->name);
    ck_assert_ptr_null(reader->plan);
    ck_assert_ptr_eq(reader->read, row->read);
}
END_TEST

START_TEST(test_doc_notation_is_parsed)
{
    struct hf_doc doc;
    const struct hf_doc_node *n;
    struct hf_buf usage = {0};

    ck_assert(hf_doc_parse(&doc, "key:key... [EX seconds:integer | KEEPTTL] (A x:string y:string)"));
    n = &doc.node[doc.node[0].first_child];
    ck_assert_int_eq(n->kind, HF_DOC_ARGUMENT);
    ck_assert(n->is_multiple);
    ck_assert(!n->is_optional);
    n = &doc.node[n->next];
    ck_assert_int_eq(n->kind, HF_DOC_ONEOF);
    ck_assert(n->is_optional);
    ck_assert(hf_slice_is(doc.node[n->first_child].token, "EX"));
    ck_assert(hf_slice_is(doc.node[n->first_child].name, "seconds"));
    ck_assert_int_eq(doc.node[doc.node[n->first_child].next].kind, HF_DOC_TOKEN);
    n = &doc.node[n->next];
    ck_assert_int_eq(n->kind, HF_DOC_BLOCK);
    ck_assert_uint_eq(n->next, 0);

    hf_doc_usage(&usage, "key:key... [EX seconds:unix-time | KEEPTTL]");
    hf_buf_put_u8(&usage, 0);
    ck_assert_str_eq((char *)usage.data, "key ... [EX seconds | KEEPTTL]");
    hf_buf_free(&usage);

    ck_assert(!hf_doc_parse(&doc, "[key:key"));
    ck_assert(!hf_doc_parse(&doc, "key:key]"));
    ck_assert(!hf_doc_parse(&doc, "key:"));
    ck_assert(!hf_doc_parse(&doc, "[ | A]"));
    ck_assert(!hf_doc_parse(&doc, "()"));
}
END_TEST

/* A payload cut short anywhere is seen before any of it takes effect: the reader fails on it. (The handler then stops
 * the process, which a test cannot watch from inside.) */
static void list_key(void *data, unsigned database, struct hf_slice key)
{
    hf_buf_printf(data, "%u/%.*s ", database, (int)key.len, (const char *)key.ptr);
}

/* What is read ahead for a command are its keys, or the first of them. */
START_TEST(test_keys_of_planned_commands)
{
    static const char *const lines[][2] = {
        {"SET key value", "0/key "},
        {"SET key value NX PX 100", "0/key "},
        {"SETNX key value", "0/key "},
        {"SETEX key 10 value", "0/key "},
        {"PSETEX key 10 value", "0/key "},
        {"GETSET key value", "0/key "},
        {"GETDEL key", "0/key "},
        {"GETEX key PERSIST", "0/key "},
        {"MSET a 1 b 2 c 3", "0/a 0/b 0/c "},
        {"MSETNX a 1 b 2", "0/a 0/b "},
        {"APPEND key value", "0/key "},
        {"SETRANGE key 3 value", "0/key "},
        {"INCR key", "0/key "},
        {"DECR key", "0/key "},
        {"INCRBY key 3", "0/key "},
        {"DECRBY key 3", "0/key "},
        {"INCRBYFLOAT key 1.5", "0/key "},
        {"DEL a b c", "0/a 0/b 0/c "},
        {"UNLINK a", "0/a "},
        {"EXPIRE key 10", "0/key "},
        {"PEXPIRE key 10 GT", "0/key "},
        {"EXPIREAT key 10", "0/key "},
        {"PEXPIREAT key 10", "0/key "},
        {"PERSIST key", "0/key "},
        {"DELIFEQ key value", "0/key "},
        {"HSET key f v", "0/key "},
        {"HMSET key f v", "0/key "},
        {"HSETNX key f v", "0/key "},
        {"HDEL key f", "0/key "},
        {"HINCRBY key f 1", "0/key "},
        {"HINCRBYFLOAT key f 1", "0/key "},
        {"LPUSH key a b", "0/key "},
        {"RPUSH key a b", "0/key "},
        {"LPOP key", "0/key "},
        {"RPOP key 2", "0/key "},
        {"SADD key a b", "0/key "},
        {"SREM key a b", "0/key "},
        {"ZADD key 1 a", "0/key "},
        {"ZINCRBY key 1 a", "0/key "},
        {"ZREM key a", "0/key "},
        {"PFADD key a", "0/key "},
        {"FLUSHALL", ""},
        {"_in 3 SET key value", "3/key "},
        {"_in 15 DEL a b", "15/a 15/b "},
    };
    struct hf_plan plan = {0};

    hf_commands_init();
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct harness_words words = {0};
        struct hf_buf keys = {0};
        struct hf_args args;
        struct hf_reply err = {0};
        const struct hf_command *row;

        harness_split(&words, lines[i][0]);
        args = (struct hf_args){words.at, words.n};
        row = hf_command_resolve_internal(&args);
        if (!row)
            row = hf_command_resolve(&args, &err);
        ck_assert_msg(row != NULL && hf_command_plan(row, &plan, &args) == 0, "%s", lines[i][0]);
        hf_planned_keys(plan.op, hf_buf_slice(&plan.payload), list_key, &keys);
        ck_assert_msg(hf_slice_is(hf_buf_slice(&keys), lines[i][1]), "%s: %.*s", lines[i][0], (int)keys.len, keys.data);
        for (size_t end = 0; end < plan.payload.len; end++) /* cut off: nothing is read behind the end */
            hf_planned_keys(plan.op, hf_slice(plan.payload.data, end), list_key, &keys);
        hf_buf_free(&keys);
        hf_reply_free(&err);
        harness_clear(&words);
    }
    hf_plan_free(&plan);
}
END_TEST

START_TEST(test_payload_reader_notices_short_payloads)
{
    struct hf_reader r = hf_reader(hf_slice("\5\0\0\0abc", 7));

    (void)hf_read_slice(&r);
    ck_assert(!hf_reader_done(&r));
}
END_TEST

START_TEST(test_payload_of_sort)
{
    struct harness h;

    harness_open(&h);
    expect_payload(&h, "rpush l 2 1", HF_OP_RPUSH, "01000000 6c 02000000 01000000 32 01000000 31");
    expect_payload(&h, "sort l store t", HF_OP_SORT,
                   "01000000 74 01000000 6c 00 0000000000000000 ffffffffffffffff 00000000 00000000");
    expect_payload(&h, "sort l by w* desc alpha limit 1 2 get # get * store t", HF_OP_SORT,
                   "01000000 74 01000000 6c 03 0100000000000000 0200000000000000 02000000 772a"
                   "02000000 01000000 23 01000000 2a");
    check_damaged_payloads(&h, true);
    harness_close(&h);
}
END_TEST

/* The limit of the store is met before a key can enter the log. Only its length is looked at, so none is made. */
START_TEST(test_plan_refuses_keys_that_the_store_cannot_hold)
{
    struct hf_slice words[] = {hf_slice_str("MSET"), hf_slice_str("a"), hf_slice_str("1"),
                               hf_slice("k", HF_KEY_BYTES_MAX + 1), hf_slice_str("2")};
    struct hf_args args = {words, 5};
    struct hf_plan plan = {0};
    const struct hf_command *cmd;

    hf_commands_init();
    cmd = hf_command_find(words[0]);
    ck_assert_int_ne(hf_command_plan(cmd, &plan, &args), 0);
    ck_assert_int_eq(hf_reply_first_tag(hf_buf_slice(&plan.refusal.buf)), HF_REPLY_ERROR);
    words[3].len = 1;
    ck_assert_int_eq(hf_command_plan(cmd, &plan, &args), 0);
    hf_plan_free(&plan);
}
END_TEST

/* A new command cannot be forgotten: the names of its arguments show that it needs the member `secret`. */
START_TEST(test_rows_with_passwords_or_commands_mark_their_secrets)
{
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);
        const char *args = row->doc.args != NULL ? row->doc.args : "";
        size_t n = strcspn(row->name, "|");
        struct hf_slice words[] = {hf_slice(row->name, n), hf_slice_str(row->name + n + (row->name[n] != 0)),
                                   hf_slice_str("auth"), hf_slice_str("password")};

        if (strstr(args, "pass") || strstr(args, "secret") || strstr(args, "credential") || strstr(args, "url:"))
            ck_assert_msg(row->secret.from != 0 || row->secret.has_commands, "%s", row->name);
        if (strstr(args, "command:"))
            ck_assert_msg(hf_command_first_secret(&(struct hf_args){words, 4}) == 3, "%s", row->name);
    }
}
END_TEST

static bool is_listed(const char *list, const char *name)
{
    char word[48];

    snprintf(word, sizeof word, " %s ", name);
    return strstr(list, word) != NULL;
}

/* Add a row here only if no client chooses its size. Otherwise give it `stands_for`, or a guard in weight.c. */
START_TEST(test_only_the_clusters_own_work_is_exempt_from_the_budget)
{
    static const char exempt[] =
        " sql.exec " /* the log has its results instead */
        "_give-back _setting _level _users _subscribers _node-password _verifiers-add _evict _configure "
        "_topic-retain _producer-expire _compact-step _compact-end _topic-hold _topic-retag _topic-release "
        "_tier-announce _tier-name _tier-uploaded _tier-release _tier-forget _group-tick _group-expel _txn-expire "
        "_restored _restored-gap _other-history _sql-ahead _sql-copy _sql-refusal _sql-realm _sql-migrations "
        "_common _common-rights _common-confirm _common-replace _common-skip _common-absent "
        "_point-pause _point-resume _point-hold _point-release _shard-assign _shard-unassign _shard-split "
        "_shard-finish _shard-cancel _shard-report _shard-prefer _shard-pin _shard-stage _shard-lock _shard-unlock "
        "_shard-drop _shard-recover _shard-spare _shard-recruit _shard-untagged _sessions-used _fork _script-cache "
        "_realms-delete _tenant-events _realm-restored _timer-take _timer-failed ";
    static const char carriers[] = " _in _wait hf.once hf.follow|apply "; /* see the next test */

    for (unsigned op = 1; op < HF_OP_LIMIT; op++) {
        const struct hf_command *row = hf_command_by_op((uint16_t)op);
        enum hf_guard guard = row ? hf_guard_of(row) : HF_GUARD_UNDO;

        if (guard == HF_GUARD_UNDO || guard == HF_GUARD_SCRIPT)
            continue;
        if (guard == HF_GUARD_CARRIER)
            ck_assert_msg(is_listed(carriers, row->name), "%s is an unknown carrier", row->name);
        else
            ck_assert_msg(row->has_demand != is_listed(exempt, row->name), "%s must either have a demand or be listed",
                          row->name);
        if (row->has_demand && row->arity < 0)
            ck_assert_msg(hf_demand_of(row, 1000, 0).n_parts > 1, "%s", row->name);
    }
}
END_TEST

static struct hf_demand demand_of_line(const char *line)
{
    struct hf_slice words[24];
    struct hf_args args = {words, 0};
    struct hf_reply error = {0};
    struct hf_plan plan = {0};
    struct hf_buf header = {0};
    const struct hf_command *row;
    struct hf_demand demand;

    hf_wait_header_put(&header, &(struct hf_wait_header){.session = 1, .seq = 1, .known = hf_slice_str("")});
    for (size_t n; (n = strcspn(line, " ")) != 0; line += n + (line[n] != 0))
        words[args.n++] = line[0] == '@' ? hf_buf_slice(&header) : hf_slice(line, n);
    row = words[0].ptr[0] == '_' ? hf_command_resolve_internal(&args) : hf_command_resolve(&args, &error);
    ck_assert_ptr_nonnull(row);
    ck_assert_int_eq(hf_command_plan(row, &plan, &args), 0);
    demand = plan.demand;
    hf_plan_free(&plan);
    hf_buf_free(&header);
    return demand;
}

START_TEST(test_a_wrapper_has_the_demand_of_its_commands)
{
    uint64_t bytes = demand_of_line("del a b").bytes;

    ck_assert_uint_gt(bytes, demand_of_line("del a").bytes);
    ck_assert_uint_eq(demand_of_line("del a").n_parts, 1);
    ck_assert_uint_eq(demand_of_line("_in 1 del a b").bytes, bytes);
    ck_assert_uint_eq(demand_of_line("hf.once 1 1 del a b").bytes, bytes);
    ck_assert_uint_eq(demand_of_line("hf.fenced lock 1 del a b").bytes, bytes);
    ck_assert_uint_eq(demand_of_line("hf.txn then 2 3 del a b 3 del a b").bytes, 2 * bytes);
    ck_assert_uint_eq(demand_of_line("hf.follow apply s 1 1 id 0 0 0 0 3 del a b 3 del a b").bytes, 2 * bytes);
    ck_assert_uint_eq(demand_of_line("hf.follow apply s 1 1 id 0 0 0 0 2 del a 2 del b").n_parts, 2);
    ck_assert_uint_gt(demand_of_line("_wait @ blpop a b 0").bytes, bytes);
    ck_assert_uint_eq(demand_of_line("_give-back @ blpop a b 0").bytes, 0);
}
END_TEST

Suite *suite_table(void)
{
    Suite *s = suite_create("table");
    TCase *tc = tcase_create("rows");

    tcase_add_test(tc, test_rows_are_complete_and_consistent);
    tcase_add_test(tc, test_rows_with_passwords_or_commands_mark_their_secrets);
    tcase_add_test(tc, test_only_the_clusters_own_work_is_exempt_from_the_budget);
    tcase_add_test(tc, test_a_wrapper_has_the_demand_of_its_commands);
    tcase_add_test(tc, test_op_numbers_never_change);
    tcase_add_test(tc, test_internal_rows_are_hidden);
    tcase_add_test(tc, test_level_that_a_command_needs);
    tcase_add_test(tc, test_find_takes_any_case_and_no_other_name);
    tcase_add_test(tc, test_arguments_make_a_write_row_a_read_row);
    tcase_add_test(tc, test_doc_notation_is_parsed);
    tcase_add_test(tc, test_keys_of_planned_commands);
    tcase_add_test(tc, test_payload_reader_notices_short_payloads);
    tcase_add_test(tc, test_payload_of_sort);
    tcase_add_test(tc, test_plan_refuses_keys_that_the_store_cannot_hold);
    suite_add_tcase(s, tc);
    return s;
}
