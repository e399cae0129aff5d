/* work_accounts.c: the workload bank with --extension. The accounts are rows, in which a filler of changing size
 * precedes the balance. The balances are therefore on different pages, which are freed and reused (R745). */
#include "jepsen/application.h"
#include "jepsen/sql.h"

#include <inttypes.h>

#define FILLER_MIN   2100u /* more than half a page */
#define FILLER_RANGE 8000u
#define LARGE_FILLER 1200000u /* the extension sends such a commit in parts */
#define READS        3u       /* statements that read all accounts */
#define PER_READ     (HJ_ACCOUNTS / READS)

static bool create_accounts(struct hj_client *c)
{
    const char *tag = c->cluster->o->tag;
    struct hj_sql t = {.is_tagged = true};

    hj_sql_add(&t,
               "CREATE TABLE IF NOT EXISTS \"bank%s\" (id INTEGER PRIMARY KEY, filler, balance CHECK (balance >= 0))",
               tag);
    hj_sql_add(&t,
               "WITH RECURSIVE n(id) AS (SELECT 0 UNION SELECT id + 1 FROM n LIMIT %u) "
               "INSERT OR IGNORE INTO \"bank%s\" SELECT id, zeroblob(%u), %u FROM n",
               HJ_ACCOUNTS, tag, FILLER_MIN, HJ_TOTAL / HJ_ACCOUNTS);
    return hj_sql_create_database(c) && hj_sql_run(c, &t, 0, t.n, 0) == HJ_FATE_REPLY;
}

bool hj_prepare_accounts(struct hj_client *c)
{
    return hj_sql_prepare(c, create_accounts);
}

static void answer_balances(struct hj_client *c, uint32_t op, uint32_t first, char *list)
{
    for (uint32_t i = 0; i < PER_READ; i++)
        hj_answer_list(c, op, first + i, strsep(&list, ","));
}

void hj_read_accounts(struct hj_client *c)
{
    struct hj_micro m[HJ_ACCOUNTS] = {0};
    struct hj_sql t = {.is_tagged = true};
    enum hj_fate fate;
    uint32_t op;

    for (unsigned i = 0; i < HJ_ACCOUNTS; i++)
        snprintf(m[i].key, sizeof m[i].key, "bank:%u", i);
    hj_sql_add(&t, "BEGIN%s", hj_sql_choose_extension(c, &t) ? "" : " TRANSACTION READONLY");
    for (unsigned i = 0; i < HJ_ACCOUNTS; i += PER_READ)
        hj_sql_add(&t, "SELECT group_concat(balance) FROM \"bank%s\" WHERE id >= %u AND id < %u", c->cluster->o->tag, i,
                   i + PER_READ);
    hj_sql_add(&t, "COMMIT");
    op = hj_begin_txn(c, HJ_BALANCES, NULL, m, HJ_ACCOUNTS);
    fate = hj_sql_commit(c, &t, 0, false);
    for (uint32_t i = 0; i < READS && fate == HJ_FATE_REPLY; i++)
        answer_balances(c, op, i * PER_READ, t.values[1 + i]);
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    hj_sql_free(&t);
}

static void add_update(struct hj_client *c, struct hj_sql *t, unsigned account, const char *balance, int64_t amount)
{
    bool is_large = t->uses_extension && hf_prng_below(&c->rng, 200) == 0;

    hj_sql_add(t, "UPDATE \"bank%s\" SET filler = %s(%u), balance = %s + %" PRId64 " WHERE id = %u", c->cluster->o->tag,
               is_large ? "randomblob" : "zeroblob",
               is_large ? LARGE_FILLER : FILLER_MIN + (unsigned)hf_prng_below(&c->rng, FILLER_RANGE), balance, amount,
               account);
}

/* The debit uses a balance that was read earlier. If it violates the constraint, the credit must be undone. */
static void transfer(struct hj_client *c)
{
    unsigned from = (unsigned)hf_prng_below(&c->rng, HJ_ACCOUNTS);
    unsigned to = (from + 1 + (unsigned)hf_prng_below(&c->rng, HJ_ACCOUNTS - 1)) % HJ_ACCOUNTS;
    int64_t amount = 1 + (int64_t)hf_prng_below(&c->rng, 20);
    uint32_t op = hj_begin(c, HJ_TRANSFER, "-", from, to, amount);
    struct hj_sql t = {.is_tagged = true};
    enum hj_fate fate = HJ_FATE_FAILED;

    (void)hj_sql_choose_extension(c, &t);
    hj_sql_add_begin(c, &t);
    hj_sql_add(&t, "SELECT sum(balance) FROM \"bank%s\" WHERE id = %u", c->cluster->o->tag, from);
    if (hj_sql_run_open(c, &t, 0, 2)) {
        add_update(c, &t, to, "balance", amount);
        add_update(c, &t, from, t.values[1], -amount);
        hj_sql_add(&t, "COMMIT");
        fate = hj_sql_commit(c, &t, 2, false);
    }
    hj_end(c, op, fate, 1, HJ_NIL);
    hj_sql_free(&t);
}

/* integrity_check reports a failed read as a finding, and then also the pages that it could not reach. */
static bool shows_damage(const char *findings)
{
    return strcmp(findings, "ok") != 0 && !strstr(findings, "unable to get the page") &&
           !strstr(findings, "failed to get page");
}

/* These statements process the whole database, which can be large in an existing cluster. */
static void maintain(struct hj_client *c)
{
    struct hj_sql t = {.is_tagged = true};
    bool is_check = hj_sql_choose_extension(c, &t) && hf_prng_below(&c->rng, 2);

    hj_sql_add(&t, "%s", is_check ? "PRAGMA integrity_check" : "VACUUM");
    if (hj_sql_run(c, &t, 0, 1, 0) == HJ_FATE_REPLY && is_check && shows_damage(t.values[0]))
        hj_application_blame(c, t.statements[0], t.values[0]);
    hj_sql_free(&t);
}

void hj_step_accounts(struct hj_client *c)
{
    if (!c->cluster->o->cluster && hf_prng_below(&c->rng, 50) == 0)
        maintain(c);
    else if (hf_prng_below(&c->rng, 2))
        hj_read_accounts(c);
    else
        transfer(c);
}
