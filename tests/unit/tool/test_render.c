/* test_render.c: the renderer of `holdfast log`. Every write in tests/golden/command is planned, rendered and planned
 * again; the examples here cover the commands that only nodes submit. Together they must use every op. */
#include "replay/render.h"

#include "base/words.h"
#include "batch/batch.h"
#include "command/configure.h"
#include "command/ops.h"
#include "command/tenant_events.h"
#include "common/common.h"
#include "coord/edit.h"
#include "coord/once.h"
#include "local/local.h"
#include "placement/fork.h"
#include "placement/step.h"
#include "script/cache.h"
#include "sql/once.h"
#include "sql/ops.h"
#include "sql/sql.h"
#include "tenant/tenant.h"
#include "topic/ops.h"
#include "topic/realm.h"

#include <check.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

#define WORDS_MAX 4096
#define HASH      "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b" /* of "secret" */
#define ZEROS     "\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00"
#define WAITING   "\"" ZEROS ZEROS ZEROS ZEROS "\\x00\""

static struct hf_renderer *renderer;
static bool is_used[HF_OP_LIMIT];

static void setup(void)
{
    hf_commands_init();
    renderer = hf_renderer_new();
}

static void teardown(void)
{
    hf_renderer_free(renderer);
}

static const struct hf_command *plan_words(const struct hf_args *words, struct hf_plan *plan)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = hf_command_resolve_internal(words);

    if (row == NULL)
        row = hf_command_resolve(words, &none);
    return row && (row->flags & HF_CMD_WRITE) && hf_command_plan(row, plan, words) == 0 ? row : NULL;
}

static bool plan_line(const char *line, struct hf_plan *plan)
{
    static struct hf_slice at[WORDS_MAX];
    struct hf_slice rest = hf_slice_str(line);
    struct hf_args words = {at, 0};
    struct hf_buf bytes = {0};
    bool is_planned;

    (void)hf_buf_reserve(&bytes, rest.len);
    for (size_t start = 0; words.n < WORDS_MAX && hf_words_next(&rest, &bytes) == HF_WORD_FOUND; start = bytes.len)
        at[words.n++] = hf_slice(bytes.data + start, bytes.len - start);
    is_planned = words.n > 0 && plan_words(&words, plan) != NULL;
    hf_buf_free(&bytes);
    return is_planned;
}

/* "[MULTI] db3 SET a 1", with a "!" before an internal command and "; " between commands. */
static void put_command(void *data, const struct hf_rendered *c)
{
    struct hf_buf *out = data;

    hf_buf_printf(out, "%s%s", out->len != 0 ? "; " : "", c->flags & HF_RENDER_INTERNAL ? "!" : "");
    for (unsigned i = 0; i < c->n_via; i++)
        hf_buf_printf(out, "[%.*s] ", (int)c->via[i].len, (const char *)c->via[i].data);
    if (c->database != 0)
        hf_buf_printf(out, "db%u ", c->database);
    for (uint32_t i = 0; i < c->words.n; i++) {
        hf_buf_put(out, " ", i != 0);
        hf_render_quote(out, c->words.at[i], SIZE_MAX);
    }
    if (c->op < HF_OP_LIMIT)
        is_used[c->op] = true;
}

static void expect(uint16_t op, struct hf_slice payload, const char *wanted)
{
    struct hf_buf text = {0};

    hf_render(renderer, op, payload, put_command, &text);
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((char *)text.data, wanted);
    if (op < HF_OP_LIMIT)
        is_used[op] = true;
    hf_buf_free(&text);
}

/* ---- the golden commands ------------------------------------------------------------------------- */

static void check_keys(const struct hf_command *row, const struct hf_rendered *c, const char *line)
{
    if (row->channels != HF_CHANNELS_NONE)
        return;
    for (uint32_t i = 0; hf_command_next_key(row, &c->words, &i);)
        ck_assert_msg(c->kinds[i] == HF_RENDER_KEY, "%s: word %u is a key", line, i);
}

static void plan_again(void *data, const struct hf_rendered *c)
{
    struct hf_plan plan = {.database = (uint8_t)c->database};
    const struct hf_command *row;
    const char *line = data;
    struct hf_buf text = {0};

    ck_assert_msg(!(c->flags & HF_RENDER_UNREADABLE), "%s", line);
    put_command(&text, c);
    hf_buf_put_u8(&text, 0);
    /* These are not shown as complete commands. */
    if (!(c->flags & (HF_RENDER_INTERNAL | HF_RENDER_BY_NODE)) && c->op != HF_OP_TXN &&
        c->op != HF_OP_FUNCTION_RESTORE && !strstr((char *)text.data, HF_REDACTED)) {
        row = plan_words(&c->words, &plan);
        ck_assert_msg(row && plan.op == c->op && hf_slice_eq(hf_buf_slice(&plan.payload), c->payload), "%s: %s", line,
                      (char *)text.data);
        check_keys(row, c, line);
    }
    hf_buf_free(&text);
    hf_plan_free(&plan);
}

static void round_trip_golden(void)
{
    struct hf_plan plan = {0};
    size_t size = 0, n = 0;
    char *line = NULL;
    glob_t files;

    ck_assert_int_eq(glob(HF_GOLDEN_DIR "/*.txt", 0, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        FILE *f = fopen(files.gl_pathv[i], "rb");

        ck_assert_ptr_nonnull(f);
        while (getline(&line, &size, f) > 0) {
            if (line[0] != '>' || !plan_line(line + 1, &plan))
                continue;
            hf_render(renderer, plan.op, hf_buf_slice(&plan.payload), plan_again, line);
            is_used[plan.op] = true;
            n++;
        }
        fclose(f);
    }
    ck_assert_uint_gt(n, 1000);
    globfree(&files);
    free(line);
    hf_plan_free(&plan);
}

/* ---- examples ------------------------------------------------------------------------------------ */

static const char *const examples[][2] = {
    {"set a 1 px 60000 nx", "SET a 1 NX EX 60"},
    {"set \"a b\" \"\\x1b[2J\\xff\\n\" pxat 1700000000001", "SET \"a b\" \"\\x1b[2J\\xff\\n\" PXAT 1700000000001"},
    {"mset '' '#' gr\xc3\xbcn \"\xe2\x80\xae\"", "MSET \"\" \"#\" gr\xc3\xbcn \"\\xe2\\x80\\xae\""},
    {"zrangestore d s (5 1 byscore rev limit 1 2", "ZRANGESTORE d s (5 1 BYSCORE REV LIMIT 1 2"},
    {"xadd s maxlen ~ 5 limit 2 * f v", "XADD s MAXLEN ~ 5 LIMIT 2 * f v"},
    {"_in 3/7/ann del a b", "db3 DEL a b"},
    {"_exec 1 w 5 3 set a 1 2 get a 4 _in 2 del b 2 incr c",
     "!WATCH w; [MULTI] SET a 1; ![MULTI] get a; [MULTI] db2 DEL b; [MULTI] INCR c"},
    {"_exec 0 3 incrby a x", "!MULTI; ![MULTI] (refused)"},
    {"hf.txn if 2 version a != 3 absent b then 1 2 del a else 1 2 del b",
     "HF.TXN IF 2 VERSION a != 3 ABSENT b; [HF.TXN THEN] DEL a; [HF.TXN ELSE] DEL b"},
    {"_exec 0 1 hf.atomic 2 del a", "!MULTI; ![MULTI ATOMIC] HF.ATOMIC; [MULTI ATOMIC] DEL a"},
    {"_in 3 hf.once 5 6 del a", "[HF.ONCE 5 6] db3 DEL a"},
    {"hf.once 5 6 ack 2 hf.fenced \"a\\nlock\" 7 del a", "[HF.ONCE 5 6 ACK 2] [HF.FENCED \"a\\nlock\" 7] DEL a"},
    {"_wait " WAITING " blpop a b 5", "BLPOP a b 0"},
    {"_give-back " WAITING " brpop a 5", "[_GIVE-BACK] BRPOP a 0"},
    {"_level 5", "!_LEVEL 5"},
    {"_subscribers \"" ZEROS ZEROS ZEROS "\"", "!_SUBSCRIBERS 0 0 0"},

    /* Secrets. */
    {"acl setuser ann on >secret #" HASH " <secret ~a* +get",
     "ACL SETUSER ann on >(redacted) >(redacted) <(redacted) ~a* +get"},
    {"_setting config.heartbeat 50", "CONFIG SET heartbeat 50"},
    {"_setting config.cluster-requirepass " HASH, "CONFIG SET cluster-requirepass (redacted)"},
    {"_setting config.cluster-requirepass ''", "CONFIG SET cluster-requirepass \"\""},
    {"_setting config.of-a-later-release x", "CONFIG SET of-a-later-release (redacted)"},
    {"_setting other x", "!_SETTING other (redacted)"},
    {"_node-password 2 " HASH " 9", "!_NODE-PASSWORD 2 (redacted) 9"},

    /* Following a Redis server. */
    {"hf.follow claim s 7 0", "HF.FOLLOW CLAIM s 7 0"},
    {"hf.follow apply s 7 1 id 90 0 0 99 2 incr a", "[HF.FOLLOW APPLY s 90] INCR a"},
    {"hf.follow end s 7", "HF.FOLLOW END s 7"},
    {"xidmprecord k p i 1-1", "XIDMPRECORD k p i 1-1"},

    /* Kafka clients, and the leader's duties for topics. */
    {"_producer-init", "!_PRODUCER-INIT"},
    {"_producer-expire 1 2", "!_PRODUCER-EXPIRE 1 2"},
    {"_topic-create 0 a 3 1 retention.ms 5 b -1 0",
     "[Kafka] HF.TOPIC CREATE a PARTITIONS 3 SET retention.ms 5; [Kafka] HF.TOPIC CREATE b"},
    {"_topic-grow 1 a 4", "![Kafka] HF.TOPIC ALTER a PARTITIONS 4 VALIDATE-ONLY"},
    {"_broker-alter 0 1 2 0 log.retention.ms 5 1 x ''", "[Kafka] CONFIG SET log.retention.ms 5 RESET x"},
    {"_topic-alter 0 a 2 1 x '' 2 y z", "[Kafka] HF.TOPIC ALTER a RESET x APPEND y z"},
    {"_topic-delete a b", "[Kafka] HF.TOPIC DELETE a; [Kafka] HF.TOPIC DELETE b"},
    {"_topic-trim a 0 -1 a 1 5", "[Kafka] HF.TOPIC TRIM a 0 END; [Kafka] HF.TOPIC TRIM a 1 5"},
    {"_topic-ensure a", "!_TOPIC-ENSURE a"},
    {"_topic-retain 1 2 3 4 5", "!_TOPIC-RETAIN 1 2 3 4 5"},
    {"_compact-step 1 2 3 4 a b", "!_COMPACT-STEP 1 2 3 4 a b"},
    {"_compact-end 1 2 3 4 5 1", "!_COMPACT-END 1 2 3 4 5 1"},
    {"_tier-announce o 1", "!_TIER-ANNOUNCE o 1"},
    {"_tier-name 1 o", "!_TIER-NAME 1 o"},
    {"_tier-uploaded 1 o 2", "!_TIER-UPLOADED 1 o 2"},
    {"_tier-release 1 o 2 3", "!_TIER-RELEASE 1 o 2 3"},
    {"_tier-forget 1 o", "!_TIER-FORGET 1 o"},
    {"hf.tier adopt", "HF.TIER ADOPT"},
    {"_group-join g m i c h t 0 9000 9000 p x", "!_GROUP-JOIN g m i c h t 0 9000 9000 p x"},
    {"_group-sync g m i 1 t p m x", "!_GROUP-SYNC g m i 1 t p m x"},
    {"_group-leave g m i", "!_GROUP-LEAVE g m i"},
    {"_group-commit g m i 1 -1 a 0 5 -1 '' a 1 6 -1 x",
     "[Kafka] HF.GROUP COMMIT g a 0 5; [Kafka] HF.GROUP COMMIT g a 1 6 METADATA x"},
    {"_group-delete g h", "[Kafka] HF.GROUP DELETE g; [Kafka] HF.GROUP DELETE h"},
    {"_group-alter 0 g 6000 -1", "_GROUP-ALTER 0 g 6000 -1"},
    {"_group-delete-offsets g a 1", "_GROUP-DELETE-OFFSETS g a 1"},
    {"_group-beat g m i 1 5 -1 c h r range o p 7 a 1", "!_GROUP-BEAT g m i 1 5 -1 c h r range o p 7 a 1"},
    {"_group-tick 5 g", "!_GROUP-TICK 5 g"},
    {"_group-expel g 1 m 5", "!_GROUP-EXPEL g 1 m 5"},
    {"hf.group commit g a 0 5 ifeq -1 metadata x", "HF.GROUP COMMIT g a 0 5 IFEQ -1 METADATA x"},
    {"hf.group commit g a 0 5 member m", "HF.GROUP COMMIT g a 0 5 MEMBER m"},
    {"hf.group commit g a 0 5 generation 0 member m", "HF.GROUP COMMIT g a 0 5 MEMBER m GENERATION 0"},
    {"hf.group reset g a partition 1 shift -2", "HF.GROUP RESET g a PARTITION 1 SHIFT -2"},
    {"_group-reset bounds g a end", "HF.GROUP RESET g a END"},
    {"hf.group delete g", "HF.GROUP DELETE g"},
    {"_txn-init t 1 2 3", "!_TXN-INIT t 1 2 3"},
    {"_txn-add t 1 2 a 0", "!_TXN-ADD t 1 2 a 0"},
    {"_txn-add-group t 1 2 g", "!_TXN-ADD-GROUP t 1 2 g"},
    {"_txn-offsets t 1 2 3 g m i 4 a 0 5 -1 x", "!_TXN-OFFSETS t 1 2 3 g m i 4 a 0 5 -1 x"},
    {"_txn-end t 1 2 3 1", "!_TXN-END t 1 2 3 1"},
    {"_txn-expire t", "!_TXN-EXPIRE t"},
    {"_restored 1", "!_RESTORED 1"},
    {"_other-history 1 2 3 1", "!_OTHER-HISTORY 1 2 3 1"},
    {"_restored-gap 9", "!_RESTORED-GAP 9"},
    {"_timer-fire t 7 incr n", "![HF.TIMER t] HF.ATOMIC; ![HF.TIMER t] _TIMER-TAKE t 7; [HF.TIMER t] INCR n"},
    {"_timer-failed t 7 why", "_TIMER-FAILED t why"},
    {"_realm-restored", "!_REALM-RESTORED"},

    /* Shards. */
    {"_topic-release h", "!_TOPIC-RELEASE h"},
    {"_common-absent 2", "!_COMMON-ABSENT SHARDS 2"},
    {"_common-skip 9 2", "!_COMMON-SKIP 9 SHARDS 2"},
    {"_common-confirm 9", "!_COMMON-CONFIRM 9"},
    {"_point-pause 7 2", "!_POINT-PAUSE 7 2"},
    {"_point-resume 7 2", "!_POINT-RESUME 7 2"},
    {"_point-hold 7 2 1000", "!_POINT-HOLD 7 2 1000"},
    {"_point-release 7 2 1", "!_POINT-RELEASE 7 2 1"},
};

static void render_examples(void)
{
    struct hf_plan plan = {0};

    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++) {
        ck_assert_msg(plan_line(examples[i][0], &plan), "%s", examples[i][0]);
        expect(plan.op, hf_buf_slice(&plan.payload), examples[i][1]);
    }
    hf_plan_free(&plan);
}

static void render_binary_payloads(void)
{
    const struct hf_record_header header = {hf_slice_str("h"), hf_slice_str("1")};
    struct hf_buf payload = {0}, batch = {0};
    struct hf_batch_writer writer;

    hf_batch_begin(&writer, &batch);
    hf_batch_add(&writer, 5, hf_slice_str("k"), hf_slice_str("v"), &header, 1);
    hf_batch_add(&writer, 6, hf_slice(NULL, 0), hf_slice(NULL, 0), NULL, 0);
    hf_batch_finish(&writer);
    hf_buf_put_slice(&payload, hf_slice_str("a"));
    hf_buf_put_u64(&payload, 2);
    hf_buf_put_u8(&payload, 0);
    hf_buf_put_slice(&payload, hf_buf_slice(&batch));
    expect(OP_APPEND, hf_buf_slice(&payload),
           "[Kafka] HF.PRODUCE a PARTITION 2 TIMESTAMP 5 KEY k HEADER h 1 VALUE v; "
           "[Kafka] HF.PRODUCE a PARTITION 2 TIMESTAMP 6 TOMBSTONE");

    payload.len = 0;
    hf_buf_put_u8(&payload, 0);
    hf_buf_put_slice(&payload, hf_slice_str("ann"));
    hf_buf_put_slice(&payload, hf_slice_str("on #" HASH));
    expect(HF_OP_USERS, hf_buf_slice(&payload), "ACL LOAD ann");
    expect(HF_OP_VERIFIERS_ADD, hf_slice(payload.data + 1, payload.len - 1), "!_VERIFIERS-ADD ann (redacted)");

    payload.len = 0;
    hf_buf_put_slice(&payload, hf_slice_str("rules"));
    hf_buf_put_slice(&payload, hf_slice_str("ann"));
    hf_buf_put_slice(&payload, hf_slice_str(HASH));
    expect(HF_OP_USERS_EDIT, hf_buf_slice(&payload), "_USERS-EDIT rules ann (redacted)");

    payload.len = 0;
    hf_buf_put_u64(&payload, 1000);
    hf_buf_put_u8(&payload, 1);
    for (uint64_t version = 1; version <= 2; version++) {
        hf_buf_put_u8(&payload, 0);
        hf_buf_put_u64(&payload, version);
        hf_buf_put_slice(&payload, hf_slice_str(version == 1 ? "a" : "b"));
    }
    expect(HF_OP_EVICT, hf_buf_slice(&payload), "_EVICT a; _EVICT b");
    hf_buf_free(&payload);
    hf_buf_free(&batch);
}

static void render_sql(void)
{
    static const uint8_t page[HF_PAGE_BYTES] = {1};
    const struct hf_slice words[] = {hf_slice_str("set"), hf_slice_str("k"), hf_slice_str("v")};
    struct hf_sql_commit commit = {.summary = hf_slice_str("DROP TABLE t")};
    struct hf_buf diffs = {0}, commands = {0}, results = {0}, command = {0};
    struct hf_sql_database acme = {hf_slice_str("acme"), 7};
    struct hf_plan plan = {0};

    hf_sql_plan_commit(&plan, &commit);
    expect(plan.op, hf_buf_slice(&plan.payload), "!SQL \"DROP TABLE t\" PAGES 0");
    hf_pages_diff(&diffs, &commit.change.after.sum, 1, NULL, page);
    ck_assert(hf_sql_put_command(HF_LEVEL_MAX, words, 3, &commands, &results));
    commit.change.diffs = hf_buf_slice(&diffs);
    commit.commands = hf_buf_slice(&commands);
    hf_sql_plan_commit(&plan, &commit);
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL \"DROP TABLE t\" PAGES 1; [hf_commands] set k v");
    hf_sql_plan_once(&plan, &(struct hf_sql_ticket){.session = 7, .seq = 2}, true);
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL \"DROP TABLE t\" PAGES 1; [hf_commands] set k v");
    hf_sql_plan_refusal(&plan, &(struct hf_sql_ticket){.session = 7, .seq = 2}, hf_slice_str(""), 0,
                        hf_slice_str("OOM"));
    expect(plan.op, hf_buf_slice(&plan.payload), "!_SQL-REFUSAL 7 2");

    hf_buf_put_slice(&results, commit.summary);
    hf_sql_put_result(&results, &commit.change, commit.commands, hf_slice_str("reply"));
    hf_buf_put_u16(&command, HF_OP_FENCED);
    hf_buf_put_u32(&command, (uint32_t)results.len + 19);
    hf_buf_put_slice(&command, hf_slice_str("l"));
    hf_buf_put_u64(&command, 7);
    hf_buf_put_u16(&command, HF_OP_SQL_RESULTS);
    hf_buf_put_slice(&command, hf_buf_slice(&results));
    hf_sql_plan_around(&plan, &commit.sender, commit.change.before, commit.change.after.sum, hf_buf_slice(&command));
    expect(plan.op, hf_buf_slice(&plan.payload),
           "[HF.FENCED l 7] SQL \"DROP TABLE t\" PAGES 1; [HF.FENCED l 7] [hf_commands] set k v");
    is_used[HF_OP_SQL_AROUND] = true;
    expect(HF_OP_SQL_QUERY_RESULTS, hf_buf_slice(&results), "SQL \"DROP TABLE t\" PAGES 1; [hf_commands] set k v");

    hf_sql_plan_ahead(&plan, NULL, commit.change.before,
                      &(struct hf_pages_ahead){1, false, 9, hf_slice(page, sizeof page)});
    expect(plan.op, hf_buf_slice(&plan.payload), "!_SQL-AHEAD FIRST 9");
    hf_sql_plan_ahead(&plan, &acme, commit.change.before,
                      &(struct hf_pages_ahead){1, false, 9, hf_slice(page, sizeof page)});
    expect(plan.op, hf_buf_slice(&plan.payload), "!_SQL-AHEAD FIRST 9 DATABASE acme");
    ck_assert(plan_line("sql.database create b from a maxbytes 1kb", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL.DATABASE CREATE b FROM a MAXBYTES 1024");
    hf_buf_put_u64(&plan.payload, 7);
    hf_buf_put_u32(&plan.payload, 256);
    expect(HF_OP_SQL_COPY, hf_buf_slice(&plan.payload), "!_SQL-COPY b FROM a");
    ck_assert(plan_line("sql.database alter b maxbytes 0", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL.DATABASE ALTER b MAXBYTES 0");
    ck_assert(plan_line("sql.database create b commands discard", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL.DATABASE CREATE b COMMANDS DISCARD");
    ck_assert(plan_line("sql.database alter b commands run recursivetriggers on", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL.DATABASE ALTER b COMMANDS RUN RECURSIVETRIGGERS ON");
    ck_assert(plan_line("sql.database dismiss b capture", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL.DATABASE DISMISS b capture");
    ck_assert(plan_line("sql.database drop b", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "SQL.DATABASE DROP b");
    ck_assert(plan_line("sql.exec x", &plan));
    expect(plan.op, hf_buf_slice(&plan.payload), "!SQL.EXEC");
    hf_plan_free(&plan);
    hf_buf_free(&diffs);
    hf_buf_free(&commands);
    hf_buf_free(&results);
    hf_buf_free(&command);
}

static void render_shards(void)
{
    static const struct {
        uint16_t op;
        const char *text;
    } steps[] = {
        {HF_OP_SHARD_ASSIGN, "!_SHARD-ASSIGN 2"},   {HF_OP_SHARD_UNASSIGN, "!_SHARD-UNASSIGN a"},
        {HF_OP_SHARD_SPLIT, "!_SHARD-SPLIT 2 a"},   {HF_OP_SHARD_FINISH, "!_SHARD-FINISH"},
        {HF_OP_SHARD_CANCEL, "!_SHARD-CANCEL"},     {HF_OP_SHARD_REPORT, "!_SHARD-REPORT 2"},
        {HF_OP_SHARD_PREFER, "!_SHARD-PREFER 2 a"}, {HF_OP_SHARD_PIN, "!_SHARD-PIN 2 a"},
        {HF_OP_SHARD_STAGE, "!_SHARD-STAGE 2 3 a"}, {HF_OP_SHARD_LOCK, "!_SHARD-LOCK 3 a"},
        {HF_OP_SHARD_UNLOCK, "!_SHARD-UNLOCK a"},   {HF_OP_SHARD_RECOVER, "!_SHARD-RECOVER 2 3"},
        {HF_OP_SHARD_SPARE, "!_SHARD-SPARE 3 a"},   {HF_OP_SHARD_RECRUIT, "!_SHARD-RECRUIT 2"},
    };
    struct hf_buf payload = {0};

    hf_map_step_put(&payload, &(struct hf_map_step){.shard = 2, .number = 3, .text = hf_slice_str("a")});
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++)
        expect(steps[i].op, hf_buf_slice(&payload), steps[i].text);
    expect(HF_OP_SHARD_UNTAGGED, hf_buf_slice(&payload), "!_SHARD-UNTAGGED a");

    payload.len = 0;
    hf_buf_put_u8(&payload, 3);
    hf_buf_put_slice(&payload, hf_slice_str("a"));
    hf_buf_put_u8(&payload, HF_DROP_SQL);
    hf_buf_put_slice(&payload, hf_slice_str("acme"));
    expect(HF_OP_SHARD_DROP, hf_buf_slice(&payload), "!db3 _SHARD-DROP a; !_SHARD-DROP acme");

    payload.len = 0;
    hf_buf_put_slice(&payload, hf_slice_str("return"));
    expect(HF_OP_SCRIPT_CACHE, hf_buf_slice(&payload), "!_SCRIPT-CACHE return");
    payload.len = 0;
    hf_buf_put_u64(&payload, 7);
    hf_buf_put_slice(&payload, hf_slice_str("ada"));
    expect(HF_OP_SESSIONS_USED, hf_buf_slice(&payload), "!_SESSIONS-USED 7 ada");

    payload.len = 0;
    hf_buf_put_slice(&payload, hf_slice_str("")); /* the hold */
    hf_buf_put_slice(&payload, hf_slice_str("a"));
    hf_buf_put_u64(&payload, 2);
    hf_buf_put_u32(&payload, 0);
    expect(OP_HOLD, hf_slice(payload.data + 4, payload.len - 4), "!_TOPIC-HOLD a PARTITIONS 2");
    expect(OP_RETAG, hf_buf_slice(&payload), "_TOPIC-RETAG a PARTITIONS 2");

    payload.len = 0;
    hf_buf_put_u32(&payload, 2);
    expect(HF_OP_FORK, hf_buf_slice(&payload), "!_FORK 2");
    hf_buf_put_u64(&payload, 40);
    hf_buf_put_u64(&payload, 12345);
    hf_buf_put_slice(&payload, hf_slice_str(HASH)); /* a change may contain a user */
    expect(HF_OP_COMMON, hf_buf_slice(&payload), "!_COMMON SHARD 2 AFTER 40 (redacted)");
    expect(HF_OP_COMMON_RIGHTS, hf_buf_slice(&payload), "!_COMMON-RIGHTS SHARD 2 AFTER 40 (redacted)");
    payload.len = sizeof(uint32_t) + 2 * sizeof(uint64_t);
    hf_buf_put_u32(&payload, 1);
    hf_buf_put_slice(&payload, hf_slice_str(HASH));
    hf_buf_put_slice(&payload, hf_slice_str("history"));
    expect(HF_OP_COMMON_REPLACE, hf_buf_slice(&payload), "!_COMMON-REPLACE SHARD 2 AT 40");
    hf_buf_free(&payload);
}

static void render_realms(void)
{
    struct hf_buf payload = {0};

    expect(HF_OP_TENANT_COMPLETE, hf_slice_str(""), "HF.TENANT COMPLETE");
    expect(HF_OP_REALM_RESTORED, hf_slice_str(""), "!_REALM-RESTORED");
    hf_buf_put_u64(&payload, 7);
    expect(HF_OP_SQL_REALM, hf_buf_slice(&payload), "!_SQL-REALM 7");
    expect(HF_OP_REALMS_DELETE, hf_buf_slice(&payload), "!_REALMS-DELETE");
    hf_buf_put_slice(&payload, hf_slice_str("1 2 1\n"));
    expect(HF_OP_SQL_MIGRATIONS, hf_buf_slice(&payload), "!_SQL-MIGRATIONS 7");

    payload.len = 0;
    hf_buf_put_slice(&payload, hf_slice_str("acme"));
    hf_buf_put_u64(&payload, 7);
    hf_buf_put_slice(&payload, hf_slice_str("KEA"));
    expect(HF_OP_TENANT_EVENTS, hf_buf_slice(&payload), "_TENANT-EVENTS acme 7 KEA");

    payload.len = 0;
    hf_buf_put_slice(&payload, hf_slice_str("acme"));
    hf_buf_put_u64(&payload, 0);
    hf_buf_put_u64(&payload, 7);
    hf_buf_put_slice(&payload, hf_slice_str(HASH));
    expect(HF_OP_TENANT_SWITCH, hf_buf_slice(&payload), "HF.TENANT SWITCH acme 0 7");

    payload.len = 0;
    hf_buf_put_u8(&payload, HF_CONFIGURE_IF_NEW);
    hf_buf_put_slice(&payload, hf_slice_str(HASH));
    hf_buf_put_u8(&payload, 0);
    hf_buf_put_slice(&payload, hf_slice_str("version"));
    hf_buf_put_slice(&payload, hf_slice_str("ann"));
    hf_buf_put_slice(&payload, hf_slice_str(""));
    hf_buf_put_slice(&payload, hf_slice_str("on #" HASH));
    expect(HF_OP_CONFIGURE, hf_buf_slice(&payload), "_CONFIGURE ann");
    hf_buf_free(&payload);
}

START_TEST(every_op_is_rendered)
{
    round_trip_golden();
    render_examples();
    render_binary_payloads();
    render_sql();
    render_shards();
    render_realms();
    for (unsigned i = 1; i < HF_OP_LIMIT; i++) {
        uint16_t op = (uint16_t)i;
        const struct hf_command *row = hf_command_by_op(op);

        ck_assert_msg(!row || hf_render_knows(op), "%s has no row in render_ops.c", row ? row->name : "");
        ck_assert_msg(!hf_render_knows(op) || is_used[op], "op %u has no golden command and no example", op);
    }
}
END_TEST

START_TEST(nothing_of_an_unreadable_payload_is_shown)
{
    struct hf_plan plan = {0};

    /* The words of a nested read are shown as they are, so one with a password must not exist. */
    ck_assert(!plan_line("_exec 0 5 acl dryrun ann auth secret", &plan));
    expect(HF_OP_LIMIT, hf_slice_str("secret"), "(unknown) OP 320");
    ck_assert(plan_line("acl setuser ann >secret", &plan));
    for (size_t n = 0; n < plan.payload.len; n++)
        expect(plan.op, hf_slice(plan.payload.data, n), "(malformed) OP 152");
    hf_buf_put_u8(&plan.payload, 0);
    expect(plan.op, hf_buf_slice(&plan.payload), "(malformed) OP 152");
    hf_plan_free(&plan);
}
END_TEST

START_TEST(a_word_is_cut_between_characters)
{
    struct hf_buf text = {0};

    hf_render_quote(&text, hf_slice_str("ab\xe2\x82\xac"), 4);
    hf_render_quote(&text, hf_slice_str("ab\xe2\x82\xac"), 5);
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((char *)text.data, "\"ab\"...(5 bytes)ab\xe2\x82\xac");
    hf_buf_free(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("render");
    TCase *t = tcase_create("render");
    SRunner *runner;
    int n_failed;

    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, every_op_is_rendered);
    tcase_add_test(t, nothing_of_an_unreadable_payload_is_shown);
    tcase_add_test(t, a_word_is_cut_between_characters);
    suite_add_tcase(suite, t);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
