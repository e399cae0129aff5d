/* work_calls.c: a bank whose payments are calls of a function. A payment goes to the next account: at once, or into an
 * escrow from which a timer settles it, unless a client recalls it first. Each of these steps appends an entry to a
 * journal in a table and to a list. Some payments end with a command that fails, and some clients deploy the program
 * again. */
#include "jepsen/sql.h"

#include <inttypes.h>
#include <stdlib.h>

#define DELAY_MS 400u

static_assert(HJ_ACCOUNTS == 12 && HJ_ENTRY_PAID == 1 && HJ_ENTRY_SETTLED == 2 && HJ_ENTRY_RECALLED == 3 &&
                  HJ_ENTRY_KINDS == 4,
              "the program has these numbers");

/* `settle` has no guard, so the journal shows each firing. The last account is the escrow. A reply is the length of
 * the journal before the call. */
static const char program[] =
    "local app = {}\n"
    "local function length() return sql.row('SELECT ifnull(max(n), 0) AS n FROM calls_journal').n end\n"
    "local function post(entry, from, to, amount)\n"
    "  sql.exec('INSERT INTO calls_journal(entry) VALUES (?)', entry)\n"
    "  sql.command('RPUSH', LIST, entry)\n"
    "  sql.exec('UPDATE calls_accounts SET balance = balance + ? WHERE id = ?', amount, to)\n"
    "  return sql.row('UPDATE calls_accounts SET balance = balance - ? WHERE id = ? RETURNING *', amount, from)\n"
    "end\n"
    "function app.pay(number, from, amount, delay, fails)\n"
    "  local n, to = length(), (from + 1) % 11\n"
    "  if delay ~= 0 then\n"
    "    sql.exec('INSERT INTO calls_escrow VALUES (?, ?, ?)', number, from, amount)\n"
    "    sql.timer(TIMER .. number, delay > 0 and sql.now() + delay or 1, 'settle', number, to, amount)\n"
    "  end\n"
    "  if post(4 * number + 1, from, delay ~= 0 and 11 or to, amount).balance < 0 then sql.fail(tostring(n)) end\n"
    "  if fails == 1 then sql.command('LSET', LIST .. '.none', 0, 0) end\n"
    "  return n\n"
    "end\n"
    "function app.settle(number, to, amount)\n"
    "  sql.exec('DELETE FROM calls_escrow WHERE number = ?', number)\n"
    "  post(4 * number + 2, 11, to, amount)\n"
    "end\n"
    "function app.recall(number)\n"
    "  local n, held = length(), sql.row('DELETE FROM calls_escrow WHERE number = ? RETURNING *', number)\n"
    "  if not held then sql.fail(tostring(n)) end\n"
    "  sql.timer(TIMER .. number, nil)\n"
    "  post(4 * number + 3, 11, held.source, held.amount)\n"
    "  return n\n"
    "end\n"
    "function app.balances()\n"
    "  local text = length() .. ' '\n"
    "  for _, row in ipairs(sql.query('SELECT balance FROM calls_accounts ORDER BY id')) do\n"
    "    text = text .. row.balance .. ','\n"
    "  end\n"
    "  return text\n"
    "end\n"
    "return app\n";

static const char *tag_of(const struct hj_client *c)
{
    return c->cluster->o->shards ? "{" HJ_SHARD_TAG "}" : "{default}";
}

/* Each release has another source, so that the nodes must compile it. */
static bool deploy(struct hj_client *c, int64_t release)
{
    struct hf_buf source = {0};
    char command[96];
    enum hj_fate fate;

    hf_buf_printf(&source, "-- %" PRId64 "\nlocal LIST, TIMER = '%scalls', '%scalls:'\n%s", release, tag_of(c),
                  c->cluster->o->shards ? "" : tag_of(c), program);
    snprintf(command, sizeof command, "SQL.EXEC%s CALL\thf_deploy('r%" PRId64 "',?)", hj_sql_database(c), release);
    fate = hj_ask_bytes(c, command, hf_buf_slice(&source));
    hf_buf_free(&source);
    return fate == HJ_FATE_REPLY;
}

static bool create_bank(struct hj_client *c)
{
    struct hj_sql t = {.is_tagged = true};

    hj_sql_add(&t, "CREATE TABLE IF NOT EXISTS calls_accounts (id INTEGER PRIMARY KEY, balance)");
    hj_sql_add(&t, "CREATE TABLE IF NOT EXISTS calls_journal (n INTEGER PRIMARY KEY, entry)");
    hj_sql_add(&t, "CREATE TABLE IF NOT EXISTS calls_escrow (number INTEGER PRIMARY KEY, source, amount)");
    hj_sql_add(&t,
               "WITH RECURSIVE n(id) AS (SELECT 0 UNION SELECT id + 1 FROM n LIMIT %u) "
               "INSERT OR IGNORE INTO calls_accounts SELECT id, %u * (id = 0) FROM n",
               HJ_ACCOUNTS, HJ_TOTAL);
    return hj_sql_create_database(c) && hj_sql_run(c, &t, 0, t.n, 0) == HJ_FATE_REPLY && deploy(c, 0);
}

bool hj_prepare_calls(struct hj_client *c)
{
    return hj_sql_prepare(c, create_bank);
}

/* ---- requests ---- */

/* Returns the only value in the last reply, which is that of a statement or of a transaction with one, or NULL. */
static const redisReply *value_of(const struct hj_client *c)
{
    const redisReply *r = c->reply->elements == 1 ? c->reply->element[0] : c->reply;

    if (r->elements != 8 || r->element[3]->elements != 1 || r->element[3]->element[0]->elements != 1)
        return NULL;
    return r->element[3]->element[0]->element[0];
}

/* A refusal is a result. In MULTI it may be an element of the reply, or the reason for discarding it. */
static void call(struct hj_client *c, uint32_t op, const char *statement)
{
    bool is_multi = hf_prng_below(&c->rng, 4) == 0;
    enum hj_fate fate = hj_ask(c, "%sSQL.EXEC%s CALL\t%s%s", is_multi ? "MULTI\n" : "", hj_sql_database(c), statement,
                               is_multi ? "\nEXEC" : "");
    const redisReply *r = fate == HJ_FATE_REPLY && c->reply->elements == 1 ? c->reply->element[0] : c->reply;
    const char *refusal = NULL;

    if (c->conn != NULL && r != NULL && r->type == REDIS_REPLY_ERROR) {
        snprintf(c->why, sizeof c->why, "%.100s", r->str);
        refusal = strstr(r->str, "REFUSED ");
        fate = strncmp(r->str, "UNKNOWN", 7) == 0 ? HJ_FATE_UNKNOWN : HJ_FATE_FAILED;
    }
    if (refusal != NULL)
        hj_end(c, op, HJ_FATE_REPLY, 0, strtoll(refusal + strlen("REFUSED "), NULL, 10));
    else if (fate == HJ_FATE_REPLY && value_of(c) != NULL)
        hj_end(c, op, fate, 1, hj_number_of(value_of(c)));
    else
        hj_end(c, op, fate == HJ_FATE_REPLY ? hj_wrong_kind(c) : fate, HJ_NIL, HJ_NIL);
}

/* sql.now() follows the wall clocks, so while they jump, timers are due at once. */
static void pay(struct hj_shared *s, struct hj_client *c)
{
    int64_t number = hj_new_value(s), amount = 1 + (int64_t)hf_prng_below(&c->rng, HJ_TOTAL / HJ_ACCOUNTS);
    unsigned from = (unsigned)hf_prng_below(&c->rng, HJ_ACCOUNTS - 1);
    bool is_delayed = hf_prng_below(&c->rng, 2) == 0, fails = hf_prng_below(&c->rng, 16) == 0;
    int delay_ms = s->o->faults >> HJ_F_CLOCK & 1 ? -1 : 1 + (int)hf_prng_below(&c->rng, DELAY_MS);
    char statement[96];

    snprintf(statement, sizeof statement, "pay(%" PRId64 ",%u,%" PRId64 ",%d,%d)", number, from, amount,
             is_delayed ? delay_ms : 0, fails);
    call(c, hj_begin(c, HJ_PAY, is_delayed ? "later" : "now", number, from, amount), statement);
    if (is_delayed)
        hj_set_recent(s, (unsigned)hf_prng_below(&c->rng, HJ_SLOTS), number);
}

static void recall(struct hj_shared *s, struct hj_client *c)
{
    int64_t number = hj_recent(s, (unsigned)hf_prng_below(&c->rng, HJ_SLOTS));
    char statement[64];

    if (number == HJ_NIL)
        return;
    snprintf(statement, sizeof statement, "recall(%" PRId64 ")", number);
    call(c, hj_begin(c, HJ_RECALL, "later", number, 0, 0), statement);
}

static uint32_t begin_read(struct hj_client *c, enum hj_fn fn, const char *first, const char *second)
{
    struct hj_micro m[2] = {0};

    snprintf(m[0].key, sizeof m[0].key, "%s", first);
    snprintf(m[1].key, sizeof m[1].key, "%s", second != NULL ? second : "");
    return hj_begin_txn(c, fn, NULL, m, second != NULL ? 2 : 1);
}

/* Returns true if the escrow is empty. */
static bool read_balances(struct hj_client *c)
{
    uint32_t op = begin_read(c, HJ_STATEMENT, "accounts", NULL);
    char level[64], *balances = NULL;
    enum hj_fate fate = hj_ask(c, "%s SQL.QUERY%s CALL\tbalances()",
                               hj_level_words(c->cluster->o, NULL, level, sizeof level), hj_sql_database(c));
    int64_t length = HJ_NIL;

    if (fate == HJ_FATE_REPLY && (value_of(c) == NULL || value_of(c)->str == NULL))
        fate = hj_wrong_kind(c);
    if (fate == HJ_FATE_REPLY) {
        length = strtoll(value_of(c)->str, &balances, 10);
        hj_answer_list(c, op, 0, ++balances);
    }
    hj_end(c, op, fate, length, HJ_NIL);
    return fate == HJ_FATE_REPLY && strlen(balances) > 3 && strcmp(balances + strlen(balances) - 3, ",0,") == 0;
}

void hj_step_calls(struct hj_shared *s, struct hj_client *c)
{
    uint64_t dice = hf_prng_below(&c->rng, 200);

    if (dice == 0)
        (void)deploy(c, hj_new_value(s));
    else if (dice < 40)
        (void)read_balances(c);
    else if (dice < 70)
        recall(s, c);
    else
        pay(s, c);
}

/* ---- the end ---- */

/* The numbers are the elements of `list`, or the first values of its rows. */
static void answer_entries(struct hj_client *c, uint32_t op, uint32_t i, const redisReply *list)
{
    struct hf_buf entries = {0};

    for (size_t k = 0; k < list->elements; k++) {
        int64_t entry = hj_number_of(list->element[k]->elements != 0 ? list->element[k]->element[0] : list->element[k]);

        hf_buf_put(&entries, &entry, sizeof entry);
    }
    pthread_mutex_lock(&c->recorder->lock);
    hj_answer_mop(&c->recorder->h, op, i, (const int64_t *)(const void *)entries.data, (uint32_t)list->elements);
    pthread_mutex_unlock(&c->recorder->lock);
    hf_buf_free(&entries);
}

/* The timers have the time for recovery. The checker reports those that remain. */
bool hj_last_journal(struct hj_shared *s, struct hj_client *c)
{
    int64_t until = hj_now() + (int64_t)(s->o->recover_s * 1e9);
    enum hj_fate fate;
    uint32_t op;

    while (!read_balances(c) && hj_now() < until && hj_sleep_until(hj_now() + 100000000))
        hj_move(c);
    op = begin_read(c, HJ_JOURNAL, "table", "list");
    fate = hj_ask(c, "MULTI\nSQL.QUERY%s SELECT\tentry\tFROM\tcalls_journal\tORDER\tBY\tn\nLRANGE %scalls 0 -1\nEXEC",
                  hj_sql_database(c), tag_of(c));
    if (fate == HJ_FATE_REPLY && (c->reply->elements != 2 || c->reply->element[0]->elements != 8))
        fate = hj_wrong_kind(c);
    if (fate == HJ_FATE_REPLY) {
        answer_entries(c, op, 0, c->reply->element[0]->element[3]);
        answer_entries(c, op, 1, c->reply->element[1]);
    }
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    return fate == HJ_FATE_REPLY;
}
