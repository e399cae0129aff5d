/* work_sql.c: SQL workloads. `sql` appends to lists in rows and keys, and `ledger` transfers between rows, keys and a
 * topic. A transaction is one statement, one pipeline, a sequence of requests, MULTI or HF.TXN. SQL changes keys and
 * topics through hf_commands. */
#include "jepsen/sql.h"

#include <inttypes.h>
#include <stdio.h>

#define LISTS        5u /* the last one is a key, and the others are rows */
#define LIST_OPS     48u
#define ROW_ACCOUNTS 8u /* the others are keys, except for the last */
/* Its balance is the number of records in the topic plus a row, which counts what was withdrawn. */
#define TOPIC_ACCOUNT (HJ_ACCOUNTS - 1)

/* ---- requests ---- */

/* With shards, the hash tag of the ledger's keys is the name of its database and the placement.tag of its topic. */
static const char *topic_suffix(const struct hj_client *c)
{
    return c->cluster->o->shards ? "" : c->cluster->o->tag;
}

/* hj_ask_all splits words at spaces, so the statement has tabs instead. */
static void put_statement(struct hf_buf *text, const char *command, const char *sql)
{
    hf_buf_printf(text, "%s ", command);
    for (; *sql != '\0'; sql++)
        hf_buf_put_u8(text, *sql == ' ' ? '\t' : (uint8_t)*sql);
    hf_buf_put_u8(text, '\n');
}

static enum hj_fate ask_text(struct hj_client *c, struct hf_buf *text)
{
    enum hj_fate fate;

    hf_buf_put_u8(text, 0);
    fate = hj_ask_all(c, (char *)text->data);
    hf_buf_free(text);
    return fate;
}

/* Returns the rows in a reply of SQL.EXEC or SQL.QUERY, or NULL if it is something else. */
static const redisReply *rows_of(const redisReply *r)
{
    return r->type == REDIS_REPLY_ARRAY && r->elements == 8 ? r->element[3] : NULL;
}

/* Checks that the reply is an array of n replies without an error. */
static enum hj_fate check_exec(struct hj_client *c, enum hj_fate fate, size_t n)
{
    if (fate != HJ_FATE_REPLY)
        return fate;
    if (c->reply->type == REDIS_REPLY_NIL)
        return hj_too_late(c);
    if (c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements != n)
        return hj_wrong_kind(c);
    for (size_t i = 0; i < n; i++) {
        if (c->reply->element[i]->type == REDIS_REPLY_ERROR) {
            snprintf(c->why, sizeof c->why, "command %zu of the transaction: %.70s", i + 1, c->reply->element[i]->str);
            return HJ_FATE_UNKNOWN;
        }
    }
    return fate;
}

/* ---- lists ---- */

static bool create_lists(struct hj_client *c)
{
    struct hj_sql t = {0};

    hj_sql_add(&t, "CREATE TABLE IF NOT EXISTS jepsen_lists (name TEXT PRIMARY KEY, list TEXT)");
    return hj_sql_run(c, &t, 0, t.n, 0) == HJ_FATE_REPLY;
}

bool hj_prepare_sql(struct hj_client *c)
{
    return hj_sql_prepare(c, create_lists);
}

static bool is_key(const struct hj_micro *m)
{
    return m->key[1] == '0' + LISTS - 1;
}

static void add_micro(struct hj_sql *t, const struct hj_micro *m)
{
    if (is_key(m))
        hj_sql_add(t, "INSERT INTO hf_commands(words) VALUES (json_array('APPEND', '%s', '%" PRId64 ",'))", m->key,
                   m->value);
    else if (m->is_append)
        hj_sql_add(t,
                   "INSERT INTO jepsen_lists VALUES ('%s', '%" PRId64 ",') ON CONFLICT DO UPDATE SET list = list || %s",
                   m->key, m->value, "excluded.list");
    else
        hj_sql_add(t, "SELECT list FROM jepsen_lists WHERE name = '%s'", m->key);
}

static enum hj_fate lists_by_statements(struct hj_client *c, uint32_t op, const struct hj_micro *m, uint32_t n)
{
    struct hj_sql t = {0};
    bool is_implicit = hj_sql_choose_extension(c, &t) && n == 1, is_read_only = true;
    enum hj_fate fate;

    for (uint32_t i = 0; i < n; i++)
        is_read_only &= !m[i].is_append;
    if (is_read_only && hf_prng_below(&c->rng, 4))
        hj_sql_add(&t, "BEGIN%s", t.uses_extension ? "" : " TRANSACTION READONLY");
    else
        hj_sql_add_begin(c, &t);
    for (uint32_t i = 0; i < n; i++)
        add_micro(&t, &m[i]);
    hj_sql_add(&t, "COMMIT");
    fate = is_implicit ? hj_sql_run(c, &t, 1, 1, 0) : hj_sql_commit(c, &t, 0, hf_prng_below(&c->rng, 2));
    for (uint32_t i = 0; i < n && fate == HJ_FATE_REPLY; i++)
        if (!m[i].is_append)
            hj_answer_list(c, op, i, t.values[1 + i]);
    hj_sql_free(&t);
    return fate;
}

static enum hj_fate answer_read(struct hj_client *c, uint32_t op, uint32_t i, const struct hj_micro *m,
                                const redisReply *r)
{
    const redisReply *rows = rows_of(r);

    if (is_key(m))
        hj_answer_list(c, op, i, r->type == REDIS_REPLY_STRING ? r->str : NULL);
    else if (rows != NULL)
        hj_answer_list(c, op, i, rows->elements != 0 ? rows->element[0]->element[0]->str : NULL);
    else
        return hj_wrong_kind(c);
    return HJ_FATE_REPLY;
}

static enum hj_fate lists_by_commands(struct hj_client *c, uint32_t op, const struct hj_micro *m, uint32_t n)
{
    struct hj_sql t = {0};
    struct hf_buf text = {0};
    enum hj_fate fate;
    char level[64];

    if (n > 1)
        hf_buf_printf(&text, "MULTI\n");
    else if (!m->is_append && !c->cluster->o->uses_extension)
        hf_buf_printf(&text, "%s ", hj_level_words(c->cluster->o, NULL, level, sizeof level));
    for (uint32_t i = 0; i < n; i++) {
        if (is_key(&m[i]) && m[i].is_append) {
            hf_buf_printf(&text, "APPEND %s %" PRId64 ",\n", m[i].key, m[i].value);
        } else if (is_key(&m[i])) {
            hf_buf_printf(&text, "GET %s\n", m[i].key);
        } else {
            add_micro(&t, &m[i]);
            put_statement(&text, m[i].is_append ? "SQL.EXEC" : "SQL.QUERY", t.statements[t.n - 1]);
        }
    }
    hf_buf_printf(&text, "%s", n > 1 ? "EXEC" : "");
    fate = ask_text(c, &text);
    if (n > 1)
        fate = check_exec(c, fate, n);
    for (uint32_t i = 0; i < n && fate == HJ_FATE_REPLY; i++)
        if (!m[i].is_append)
            fate = answer_read(c, op, i, &m[i], n > 1 ? c->reply->element[i] : c->reply);
    return fate;
}

void hj_run_sql(struct hj_client *c, const struct hj_micro *m, uint32_t n)
{
    uint32_t op = hj_begin_txn(c, HJ_TXN, NULL, m, n);
    bool uses_commands = hf_prng_below(&c->rng, n == 1 ? 2 : 4) == 0;

    for (uint32_t i = 0; i < n; i++) /* SQL cannot read a key */
        uses_commands |= is_key(&m[i]) && !m[i].is_append;
    hj_end(c, op, uses_commands ? lists_by_commands(c, op, m, n) : lists_by_statements(c, op, m, n), HJ_NIL, HJ_NIL);
}

/* A new schema makes every connection recompile its statements. */
static void change_schema(struct hj_client *c)
{
    struct hj_sql t = {0};

    hj_sql_add(&t, "%s",
               hf_prng_below(&c->rng, 2) ? "CREATE INDEX IF NOT EXISTS jepsen_index ON jepsen_lists (name, list)"
                                         : "DROP INDEX IF EXISTS jepsen_index");
    (void)hj_sql_choose_extension(c, &t);
    (void)hj_sql_run(c, &t, 0, t.n, 0);
    hj_sql_free(&t);
}

/* The setting also applies to the ledger. It fails while a member runs an earlier release. */
static void change_mode(struct hj_client *c)
{
    if (c->cluster->o->cluster == NULL)
        (void)hj_ask(c, "CONFIG SET sql-begin %s", hf_prng_below(&c->rng, 2) ? "deferred" : "immediate");
}

static void read_row(struct hj_shared *s, struct hj_client *c)
{
    struct hj_micro m = {.is_append = false};
    uint32_t op;

    hj_choose_key(s, c, "h", LISTS - 1, 0, m.key, sizeof m.key);
    op = hj_begin_txn(c, HJ_TXN, NULL, &m, 1);
    hj_end(c, op, lists_by_statements(c, op, &m, 1), HJ_NIL, HJ_NIL);
}

void hj_step_sql(struct hj_shared *s, struct hj_client *c)
{
    uint32_t n = 1 + (uint32_t)hf_prng_below(&c->rng, HJ_STATEMENTS_MAX - 2);
    struct hj_micro m[HJ_STATEMENTS_MAX - 2];

    if (c->sqlite.is_reader) {
        read_row(s, c);
        return;
    }
    if (hf_prng_below(&c->rng, 50) == 0)
        change_schema(c);
    if (hf_prng_below(&c->rng, 100) == 0)
        change_mode(c);
    for (uint32_t i = 0; i < n; i++) {
        m[i].is_append = hf_prng_below(&c->rng, 2);
        m[i].value = m[i].is_append ? hj_new_value(s) : 0;
        hj_choose_key(s, c, "h", LISTS, LIST_OPS, m[i].key, sizeof m[i].key);
    }
    hj_run_sql(c, m, n);
}

/* ---- ledger ---- */

static bool create_ledger(struct hj_client *c)
{
    const char *tag = c->cluster->o->tag;
    const char *placement = c->cluster->o->shards ? " SET placement.tag " HJ_SHARD_TAG : "";
    struct hj_sql t = {.is_tagged = true};

    if (hj_ask(c, "HF.TOPIC CREATE ledger%s PARTITIONS 1%s", topic_suffix(c), placement) != HJ_FATE_REPLY &&
        !strstr(c->why, "TOPICEXISTS"))
        return false;
    hj_sql_add(
        &t, "CREATE TABLE IF NOT EXISTS \"ledger%s\" (id INTEGER PRIMARY KEY, balance CHECK (balance >= 0 OR id = %u))",
        tag, TOPIC_ACCOUNT);
    hj_sql_add(&t,
               "WITH RECURSIVE n(id) AS (SELECT 0 UNION SELECT id + 1 FROM n LIMIT %u) "
               "INSERT OR IGNORE INTO \"ledger%s\" SELECT id, %u FROM n UNION SELECT %u, 0",
               ROW_ACCOUNTS, tag, HJ_TOTAL / ROW_ACCOUNTS, TOPIC_ACCOUNT);
    return hj_sql_create_database(c) && hj_sql_run(c, &t, 0, t.n, 0) == HJ_FATE_REPLY;
}

bool hj_prepare_ledger(struct hj_client *c)
{
    return hj_sql_prepare(c, create_ledger);
}

static bool is_key_account(unsigned account)
{
    return account >= ROW_ACCOUNTS && account != TOPIC_ACCOUNT;
}

/* A restore leaves a gap in the offsets, which is the last field of a partition. */
static int64_t count_records(const redisReply *partition)
{
    const redisReply *gaps = partition->element[partition->elements - 1];
    int64_t n = hj_number_of(partition->element[7]);

    for (size_t i = 0; gaps->type == REDIS_REPLY_ARRAY && i < gaps->elements; i++)
        n -= hj_number_of(gaps->element[i]->element[1]) - hj_number_of(gaps->element[i]->element[0]);
    return n;
}

static enum hj_fate answer_balances(struct hj_client *c, uint32_t op)
{
    const redisReply *rows = rows_of(c->reply->element[0]), *keys = c->reply->element[1];
    const redisReply *partitions = c->reply->element[2];

    if (rows == NULL || rows->elements != ROW_ACCOUNTS + 1 || keys->elements != TOPIC_ACCOUNT - ROW_ACCOUNTS ||
        partitions->elements != 1 || partitions->element[0]->elements < 8)
        return hj_wrong_kind(c);
    pthread_mutex_lock(&c->recorder->lock);
    for (uint32_t i = 0; i < HJ_ACCOUNTS; i++) {
        int64_t balance = hj_number_of(is_key_account(i)  ? keys->element[i - ROW_ACCOUNTS]
                                       : i < ROW_ACCOUNTS ? rows->element[i]->element[0]
                                                          : rows->element[ROW_ACCOUNTS]->element[0]);

        if (is_key_account(i) && balance == HJ_NIL)
            balance = 0;
        if (i == TOPIC_ACCOUNT)
            balance += count_records(partitions->element[0]);
        hj_answer_mop(&c->recorder->h, op, i, &balance, 1);
    }
    pthread_mutex_unlock(&c->recorder->lock);
    return HJ_FATE_REPLY;
}

void hj_read_ledger(struct hj_shared *s, struct hj_client *c)
{
    const char *tag = c->cluster->o->tag;
    struct hj_micro m[HJ_ACCOUNTS] = {0};
    struct hj_sql t = {0};
    struct hf_buf text = {0};
    enum hj_fate fate;
    uint32_t op;

    (void)s;
    hj_sql_add(&t, "SELECT balance FROM \"ledger%s\" ORDER BY id", tag);
    hf_buf_printf(&text, "MULTI\nSQL.QUERY");
    put_statement(&text, hj_sql_database(c), t.statements[0]);
    hf_buf_printf(&text, "MGET");
    for (unsigned i = 0; i < HJ_ACCOUNTS; i++) {
        snprintf(m[i].key, sizeof m[i].key, "ledger:%u%s", i, tag);
        if (is_key_account(i))
            hf_buf_printf(&text, " %s", m[i].key);
    }
    hf_buf_printf(&text, "\nHF.TOPIC OFFSETS ledger%s\nEXEC", topic_suffix(c));
    op = hj_begin_txn(c, HJ_BALANCES, NULL, m, HJ_ACCOUNTS);
    fate = check_exec(c, ask_text(c, &text), 3);
    hj_end(c, op, fate == HJ_FATE_REPLY ? answer_balances(c, op) : fate, HJ_NIL, HJ_NIL);
}

static void add_posting(struct hj_sql *t, const struct hj_client *c, unsigned account, int64_t amount)
{
    const char *tag = c->cluster->o->tag;

    if (is_key_account(account))
        hj_sql_add(t, "INSERT INTO hf_commands(words) VALUES (json_array('INCRBY', 'ledger:%u%s', %" PRId64 "))",
                   account, tag, amount);
    else if (account == TOPIC_ACCOUNT && amount > 0)
        hj_sql_add(t,
                   "WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT %" PRId64 ") "
                   "INSERT INTO hf_commands(words) SELECT json_array('HF.PRODUCE', 'ledger%s', 'VALUE', i) FROM n",
                   amount, topic_suffix(c));
    else
        hj_sql_add(t, "UPDATE \"ledger%s\" SET balance = balance + %" PRId64 " WHERE id = %u", tag, amount, account);
}

/* The credit comes first, so that a debit which violates the constraint must take it back. An interactive transaction
 * writes the balance that it has computed itself. Some transactions end with a command that fails when it is
 * applied. */
static enum hj_fate transfer_by_statements(struct hj_client *c, unsigned from, unsigned to, int64_t amount)
{
    const char *tag = c->cluster->o->tag;
    bool is_interactive = hf_prng_below(&c->rng, 2);
    struct hj_sql t = {.is_tagged = true};
    enum hj_fate fate = HJ_FATE_FAILED;
    uint32_t n_done = 0;

    (void)hj_sql_choose_extension(c, &t);
    hj_sql_add_begin(c, &t);
    add_posting(&t, c, to, amount);
    if (is_interactive && from < ROW_ACCOUNTS) {
        hj_sql_add(&t, "SELECT balance FROM \"ledger%s\" WHERE id = %u", tag, from);
        n_done = t.n;
    }
    if (hj_sql_run_open(c, &t, 0, n_done)) {
        if (n_done != 0)
            hj_sql_add(&t, "UPDATE \"ledger%s\" SET balance = %s - %" PRId64 " WHERE id = %u", tag, t.values[2], amount,
                       from);
        else
            add_posting(&t, c, from, -amount);
        if (hf_prng_below(&c->rng, 16) == 0)
            hj_sql_add(&t, "INSERT INTO hf_commands(words) VALUES (json_array('LSET', 'ledger:none%s', 0, 0))", tag);
        hj_sql_add(&t, "COMMIT");
        fate = hj_sql_commit(c, &t, n_done, is_interactive);
    }
    hj_sql_free(&t);
    return fate;
}

/* `from` is a key. The credit must not happen if the key has changed since it was read. */
static enum hj_fate transfer_by_commands(struct hj_client *c, unsigned from, unsigned to, int64_t amount)
{
    const char *tag = c->cluster->o->tag;
    struct hj_sql t = {0};
    struct hf_buf text = {0};
    int64_t balance;

    if (hj_ask(c, "WATCH ledger:%u%s", from, tag) != HJ_FATE_REPLY ||
        hj_ask(c, "GET ledger:%u%s", from, tag) != HJ_FATE_REPLY) {
        hj_disconnect(c);
        return HJ_FATE_FAILED;
    }
    balance = c->reply->type == REDIS_REPLY_NIL ? 0 : hj_number_of(c->reply);
    add_posting(&t, c, to, amount);
    hf_buf_printf(&text, "MULTI\nSQL.EXEC");
    put_statement(&text, hj_sql_database(c), t.statements[0]);
    hf_buf_printf(&text, "SET ledger:%u%s %" PRId64 "\nEXEC", from, tag, balance - amount);
    return check_exec(c, ask_text(c, &text), 2);
}

/* An atomic transfer has a command for each record. */
#define ATOMIC_RECORDS_MAX 3

/* The commands of an atomic transaction, in the notation of MULTI or of HF.TXN. */
struct atomic {
    bool is_multi;
    struct hf_buf text;
    uint32_t n;
};

/* The statement, unless it is NULL, is one further word. */
static void put_command(struct atomic *a, const char *words, const char *statement)
{
    unsigned n_words = 1 + (statement != NULL);

    for (const char *p = words; *p != '\0'; p++)
        n_words += *p == ' ';
    if (!a->is_multi)
        hf_buf_printf(&a->text, "%u ", n_words);
    if (statement != NULL)
        put_statement(&a->text, words, statement);
    else
        hf_buf_printf(&a->text, "%s\n", words);
    if (!a->is_multi)
        a->text.data[a->text.len - 1] = ' ';
    a->n++;
}

static void put_sql(const struct hj_client *c, struct atomic *a, const char *options, const char *statement)
{
    char words[64];

    snprintf(words, sizeof words, "SQL.EXEC%s%s", hj_sql_database(c), options);
    put_command(a, words, statement);
}

/* The debit of a row fails if its balance is too low: by the constraint, or by the demand for a changed row. */
static void put_posting(struct hj_client *c, struct atomic *a, unsigned account, int64_t amount)
{
    const char *tag = c->cluster->o->tag;
    struct hj_sql t = {0};

    if (is_key_account(account)) {
        hj_sql_add(&t, "INCRBY ledger:%u%s %" PRId64, account, tag, amount);
        put_command(a, t.statements[0], NULL);
    } else if (account == TOPIC_ACCOUNT && amount > 0) {
        hj_sql_add(&t, "HF.PRODUCE ledger%s VALUE 0", topic_suffix(c));
        for (int64_t i = 0; i < amount; i++)
            put_command(a, t.statements[0], NULL);
    } else if (account < ROW_ACCOUNTS && amount < 0 && hf_prng_below(&c->rng, 2)) {
        hj_sql_add(&t, "UPDATE \"ledger%s\" SET balance = balance - %" PRId64 " WHERE id = %u AND balance >= %" PRId64,
                   tag, -amount, account, -amount);
        put_sql(c, a, " CHANGES 1", t.statements[0]);
    } else {
        add_posting(&t, c, account, amount);
        put_sql(c, a, "", t.statements[0]);
    }
}

/* Statements fail on the leader before the entry is proposed, and commands on every node when it is applied. */
static void put_failure(struct hj_client *c, struct atomic *a)
{
    const char *tag = c->cluster->o->tag;
    struct hj_sql t = {0};

    switch (c->cluster->o->omits_atomic ? 3 : hf_prng_below(&c->rng, 4)) {
    case 0:
        hj_sql_add(&t, "INSERT INTO \"ledger%s\" VALUES (0, 0)", tag);
        put_sql(c, a, "", t.statements[0]);
        break;
    case 1:
        hj_sql_add(&t, "UPDATE \"ledger%s\" SET balance = balance + 1", tag);
        put_sql(c, a, " CHANGES 1", t.statements[0]);
        break;
    case 2:
        hj_sql_add(&t, "INSERT INTO hf_commands(words) VALUES (json_array('LSET', 'ledger:none%s', 0, 0))", tag);
        put_sql(c, a, "", t.statements[0]);
        break;
    default:
        hj_sql_add(&t, "LSET ledger:none%s 0 0", tag);
        put_command(a, t.statements[0], NULL);
    }
}

/* A third of these have a failing command in place of the debit, so any effect of theirs changes the total. */
static enum hj_fate transfer_atomically(struct hj_client *c, unsigned from, unsigned to, int64_t amount)
{
    /* A row or a record makes the transaction atomic by itself. */
    bool has_mode = !c->cluster->o->omits_atomic && (is_key_account(to) || hf_prng_below(&c->rng, 4) == 0);
    bool is_credit_first = hf_prng_below(&c->rng, 4) != 0;
    struct atomic a = {.is_multi = hf_prng_below(&c->rng, 2)};
    struct hf_buf text = {0};
    enum hj_fate fate;

    if (is_credit_first)
        put_posting(c, &a, to, amount);
    if (hf_prng_below(&c->rng, 3) == 0)
        put_failure(c, &a);
    else
        put_posting(c, &a, from, -amount);
    if (!is_credit_first)
        put_posting(c, &a, to, amount);
    if (a.is_multi)
        hf_buf_printf(&text, "MULTI\n%s", has_mode ? "HF.ATOMIC\n" : "");
    else
        hf_buf_printf(&text, "HF.TXN %sTHEN %u ", has_mode ? "ATOMIC " : "", a.n);
    hf_buf_printf(&text, "%.*s%s", (int)a.text.len, (const char *)a.text.data, a.is_multi ? "EXEC" : "");
    hf_buf_free(&a.text);
    fate = ask_text(c, &text);
    return check_exec(c, fate, a.is_multi ? a.n + has_mode : 3);
}

void hj_step_ledger(struct hj_shared *s, struct hj_client *c)
{
    unsigned from = (unsigned)hf_prng_below(&c->rng, HJ_ACCOUNTS);
    unsigned to = (from + 1 + (unsigned)hf_prng_below(&c->rng, HJ_ACCOUNTS - 1)) % HJ_ACCOUNTS;
    int64_t amount = 1 + (int64_t)hf_prng_below(&c->rng, 40);
    enum hj_fate fate;
    uint32_t op;

    if (hf_prng_below(&c->rng, 3) == 0) {
        hj_read_ledger(s, c);
        return;
    }
    if (hf_prng_below(&c->rng, s->o->uses_extension ? 5 : 2) == 1) {
        if (s->o->omits_atomic) /* only a transaction of keys can be partial */
            to = ROW_ACCOUNTS + (from == ROW_ACCOUNTS);
        amount = to == TOPIC_ACCOUNT ? 1 + amount % ATOMIC_RECORDS_MAX : amount;
        op = hj_begin(c, HJ_TRANSFER, "atomic", from, to, amount);
        hj_end(c, op, transfer_atomically(c, from, to, amount), 1, HJ_NIL);
        return;
    }
    op = hj_begin(c, HJ_TRANSFER, "-", from, to, amount);
    fate = is_key_account(from) && hf_prng_below(&c->rng, 4) ? transfer_by_commands(c, from, to, amount)
                                                             : transfer_by_statements(c, from, to, amount);
    hj_end(c, op, fate, 1, HJ_NIL);
}
