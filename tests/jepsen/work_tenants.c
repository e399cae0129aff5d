/* work_tenants.c: clients log in as one of three tenants, which use the same names. An order appends its number to a
 * key, a table and a topic. The first client is the operator, who restores tenants with the tool, or drops them and
 * creates them again.
 *
 * A tenant's password is the number of its life, which a restore continues. Clients identify a realm by the version of
 * a key that is written once, and again by each restore.
 *
 * The operator acts about once a second. It restores by export and import, and with --restore archive half of the
 * time by `holdfast tenant restore --at`. */
#include "jepsen/application.h"
#include "jepsen/shards.h"
#include "jepsen/sql.h"

#include "base/mem.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define TENANTS      3u
#define PAUSE_MAX_MS 1500u /* of the operator */
#define TOOL_MS      60000 /* for hangs */
#define SKEW_MS      100   /* between the time of the log and that of the machine */

enum hj_view { HJ_VIEW_KEY, HJ_VIEW_TABLE, HJ_VIEW_TOPIC, HJ_VIEWS };

static const char *const names[TENANTS] = {HJ_SHARD_TAG, "b", "d"};

static bool is_reply(enum hj_fate fate)
{
    return fate == HJ_FATE_REPLY;
}

/* Returns the element, or a nil reply. */
static const redisReply *element_of(const redisReply *array, size_t i)
{
    static const redisReply none = {.type = REDIS_REPLY_NIL};

    return i < array->elements ? array->element[i] : &none;
}

/* ---- logins ---- */

static bool set_up(struct hj_client *c)
{
    return (is_reply(hj_ask(c, "HF.TOPIC CREATE orders PARTITIONS 1")) || strstr(c->why, "TOPICEXISTS")) &&
           is_reply(hj_ask(c, "SQL.EXEC CREATE\tTABLE\tIF\tNOT\tEXISTS\torders(n)")) &&
           is_reply(hj_ask(c, "SET realm 1 NX"));
}

static bool log_in(struct hj_shared *s, struct hj_client *c, unsigned tenant, struct hj_login *l)
{
    int64_t value;

    *l = (struct hj_login){.tenant = tenant, .life = hj_recent(s, tenant)};
    if (l->life == HJ_NIL || !is_reply(hj_ask(c, "AUTH %s %" PRId64, names[tenant], l->life)) ||
        !is_reply(hj_get_version(c, "", "realm", &value, &l->realm)))
        return false;
    if (value == HJ_NIL && !(set_up(c) && is_reply(hj_get_version(c, "", "realm", &value, &l->realm))))
        return false;
    l->connections = c->connections;
    return true;
}

/* ---- the extension ---- */

static bool choose_extension(struct hj_client *c, const struct hj_login *l)
{
    char password[24];

    snprintf(password, sizeof password, "%" PRId64, l->life);
    return hj_application_choose(c, "default", names[l->tenant], password);
}

/* After a restore, the extension logs in to the new realm by itself. Its snapshot belongs to the realm of the client's
 * own connection if that still exists afterwards. */
static bool confirm_realm(struct hj_client *c)
{
    if (is_reply(hj_ask(c, "LLEN orders")))
        return true;
    if (c->sqlite.stage != HJ_STAGE_IDLE)
        hj_application_leave(c);
    return false;
}

static void insert_order(struct hj_shared *s, struct hj_client *c, const struct hj_login *l)
{
    int64_t value = hj_new_value(s);
    uint32_t op = hj_begin(c, HJ_ORDER, names[l->tenant], l->life, l->realm, value);
    struct hj_sql t = {.uses_extension = true};
    enum hj_fate fate = HJ_FATE_FAILED;

    hj_sql_add_begin(c, &t);
    hj_sql_add(&t, "INSERT INTO orders VALUES (%" PRId64 ") RETURNING rowid", value);
    hj_sql_add(&t,
               "INSERT INTO hf_commands(words) VALUES (json_array('RPUSH', 'orders', %" PRId64 ")), "
               "(json_array('HF.PRODUCE', 'orders', 'VALUE', %" PRId64 "))",
               value, value);
    if (is_reply(hj_sql_run(c, &t, 0, t.n, 0)) && confirm_realm(c))
        fate = hj_application_run(c, "COMMIT", NULL);
    hj_end(c, op, fate, is_reply(fate) ? strtoll(t.values[1], NULL, 10) : HJ_NIL, HJ_NIL);
    hj_sql_free(&t);
}

static enum hj_fate select_orders(struct hj_client *c, struct hf_buf *list)
{
    char *text = NULL;
    bool ok = is_reply(hj_application_run(c, "SELECT n || ',' FROM orders ORDER BY rowid", &text)) && confirm_realm(c);

    if (ok)
        hf_buf_printf(list, "%s", text);
    hf_free(text);
    return ok ? HJ_FATE_REPLY : HJ_FATE_FAILED;
}

/* ---- orders ---- */

static void send_order(struct hj_shared *s, struct hj_client *c, const struct hj_login *l)
{
    int64_t value = hj_new_value(s);
    uint32_t op = hj_begin(c, HJ_ORDER, names[l->tenant], l->life, l->realm, value);
    enum hj_fate fate = hj_ask(c,
                               "MULTI\nHF.ATOMIC\nRPUSH orders %" PRId64 "\nHF.PRODUCE orders VALUE %" PRId64
                               "\nSQL.EXEC INSERT\tINTO\torders\tVALUES(%" PRId64 ")\nEXEC",
                               value, value, value);
    int64_t length = is_reply(fate) ? hj_number_of(element_of(c->reply, 1)) : HJ_NIL;

    hj_end(c, op, is_reply(fate) && length == HJ_NIL ? hj_wrong_kind(c) : fate, length, HJ_NIL);
}

/* The elements are numbers, or arrays that have them in this column. */
static void put_numbers(struct hf_buf *list, const redisReply *array, size_t column)
{
    for (size_t i = 0; i < array->elements; i++) {
        const redisReply *e = array->element[i];

        hf_buf_printf(list, "%" PRId64 ",", hj_number_of(e->type == REDIS_REPLY_ARRAY ? element_of(e, column) : e));
    }
}

/* A restore leaves a gap in the offsets. */
static enum hj_fate fetch_all(struct hj_client *c, struct hf_buf *list)
{
    for (int64_t offset = -1, next = 0; next > offset;) {
        offset = next;
        if (!is_reply(hj_ask(c, "HF.FETCH orders 0 %" PRId64 " COUNT 10000", offset)))
            return HJ_FATE_FAILED;
        next = hj_number_of(element_of(element_of(c->reply, 0), 1));
        put_numbers(list, element_of(element_of(c->reply, 0), 2), 3);
    }
    return HJ_FATE_REPLY;
}

static bool read_orders(struct hj_client *c, const struct hj_login *l, enum hj_view view)
{
    static const char *const views[HJ_VIEWS] = {"key", "table", "topic"};
    struct hj_history *h = &c->recorder->h;
    const int64_t in[3] = {l->life, l->realm};
    bool uses_extension = view == HJ_VIEW_TABLE && choose_extension(c, l);
    struct hf_buf list = {0};
    enum hj_fate fate;
    uint32_t op;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, hj_target_of(c), HJ_ORDERS, hj_key(h, names[l->tenant]), in);
    hj_invoke_mop(h, op, false, hj_key(h, views[view]), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    fate = uses_extension          ? select_orders(c, &list)
           : view == HJ_VIEW_TOPIC ? fetch_all(c, &list)
           : view == HJ_VIEW_KEY   ? hj_ask(c, "LRANGE orders 0 -1")
                                   : hj_ask(c, "SQL.QUERY SELECT\tn\tFROM\torders\tORDER\tBY\trowid");
    if (is_reply(fate) && view != HJ_VIEW_TOPIC && !uses_extension)
        put_numbers(&list, view == HJ_VIEW_KEY ? c->reply : element_of(c->reply, 3), 0);
    if (strstr(c->why, "NOTOPIC") || strstr(c->why, "no such table")) /* it has lost all orders */
        fate = HJ_FATE_REPLY;
    hf_buf_put_u8(&list, 0);
    if (is_reply(fate))
        hj_answer_list(c, op, 0, (const char *)list.data);
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    hf_buf_free(&list);
    return is_reply(fate);
}

static bool read_all(struct hj_client *c, const struct hj_login *l)
{
    return read_orders(c, l, HJ_VIEW_KEY) && read_orders(c, l, HJ_VIEW_TABLE) && read_orders(c, l, HJ_VIEW_TOPIC);
}

/* ---- the operator ---- */

static void recreate(struct hj_shared *s, struct hj_client *c, unsigned tenant)
{
    int64_t life = hj_new_value(s);

    hj_disconnect(c); /* returns to the root */
    if (hj_ask(c, "HF.TENANT DROP %s", names[tenant]) == HJ_FATE_FAILED)
        return;
    hj_set_recent(s, tenant, HJ_NIL);
    if (is_reply(hj_ask(c, "HF.TENANT CREATE %s %" PRId64, names[tenant], life)))
        hj_set_recent(s, tenant, life);
}

static bool run_tool(struct hj_worker *worker, const char *action, const char *option, const char *argument)
{
    const struct hj_cluster *cluster = worker->client.cluster;
    const struct hj_node *node = &cluster->nodes[worker->client.node];
    char *server = hf_asprintf("%s:%d", node->host, node->port);
    const char *argv[] = {cluster->o->tool, "tenant", action,     names[worker->login.tenant],
                          option,           argument, "--server", server,
                          "--quiet",        NULL};
    struct hj_tool tool = {.pid = hj_tool_spawn(cluster, "tenants.log", argv)};

    hf_free(server);
    return hj_tool_await(&tool, hj_now() + TOOL_MS * HJ_MS, &hj_interrupted);
}

/* Saves the tenant in the archive, or else in the file, and formats the argument that selects this state. */
static bool save(struct hj_worker *worker, bool uses_archive, char source[PATH_MAX])
{
    const struct hj_cluster *cluster = worker->client.cluster;
    struct timespec now;
    char *answer;
    bool ok;

    if (!uses_archive) {
        snprintf(source, PATH_MAX, "%s/tenant.export", cluster->dir);
        unlink(source);
        return run_tool(worker, "export", "--out", source);
    }
    clock_gettime(CLOCK_REALTIME, &now);
    snprintf(source, PATH_MAX, "--at=%" PRId64, (int64_t)now.tv_sec * 1000 + now.tv_nsec / HJ_MS + SKEW_MS);
    (void)hj_sleep_until(hj_now() + 2 * HJ_MS * SKEW_MS);
    answer = hj_ask_node(&cluster->nodes[worker->client.node], cluster->o->password, (int)cluster->o->timeout_ms,
                         "HF.ARCHIVE SYNC");
    ok = answer != NULL;
    hf_free(answer);
    return ok;
}

/* The second LLEN proves that no delayed change has replaced the realm before it was saved. */
static void restore(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    bool uses_archive = s->o->restore == HJ_RESTORE_ARCHIVE && hf_prng_below(&c->rng, 2) == 0, ok;
    int64_t length = is_reply(hj_ask(c, "LLEN orders")) ? hj_number_of(c->reply) : HJ_NIL;
    struct hj_login *l = &worker->login;
    char source[PATH_MAX];
    uint32_t op;

    if (length == HJ_NIL || !save(worker, uses_archive, source) || !is_reply(hj_ask(c, "LLEN orders")))
        return;
    op = hj_begin(c, HJ_REPLACE, names[l->tenant], l->life, l->realm, length);
    ok = run_tool(worker, uses_archive ? "restore" : "import", "--yes", source);
    snprintf(c->why, sizeof c->why, "the tool has failed");
    hj_disconnect(c);
    ok = ok && log_in(s, c, l->tenant, l);
    hj_end(c, op, ok ? HJ_FATE_REPLY : HJ_FATE_UNKNOWN, l->realm, HJ_NIL);
    if (ok)
        (void)read_all(c, l);
}

/* Two of three changes are restores. */
static void operate(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    unsigned tenant = (unsigned)hf_prng_below(&c->rng, TENANTS);

    if (hj_recent(s, tenant) == HJ_NIL) {
        recreate(s, c, tenant);
    } else if (hj_now() >= worker->held_until) {
        bool is_dropped = worker->seq++ % 3 == 1;

        if (!is_dropped && log_in(s, c, tenant, &worker->login))
            restore(s, c, worker);
        else if (is_dropped || strstr(c->why, "WRONGPASS")) /* after a delayed DROP */
            recreate(s, c, tenant);
        worker->held_until = hj_now() + (int64_t)hf_prng_below(&c->rng, PAUSE_MAX_MS) * HJ_MS;
    }
}

void hj_step_tenants(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    unsigned what = (unsigned)hf_prng_below(&c->rng, 3 * (uint64_t)HJ_VIEWS);
    struct hj_login *l = &worker->login;

    if (worker->rank == 0)
        operate(s, c, worker);
    else if (l->connections != c->connections || hf_prng_below(&c->rng, 20) == 0)
        (void)log_in(s, c, (unsigned)hf_prng_below(&c->rng, TENANTS), l);
    else if (what < HJ_VIEWS)
        (void)read_orders(c, l, (enum hj_view)what);
    else if (choose_extension(c, l))
        insert_order(s, c, l);
    else
        send_order(s, c, l);
}

bool hj_prepare_tenants(struct hj_shared *s, struct hj_client *c)
{
    int64_t until = hj_now() + (int64_t)(s->o->recover_s * 1e9);

    for (unsigned tenant = 0; tenant < TENANTS;) {
        recreate(s, c, tenant);
        if (hj_recent(s, tenant) != HJ_NIL) {
            tenant++;
        } else if (hj_now() < until && hj_sleep_until(hj_now() + 50 * HJ_MS)) {
            hj_move(c);
        } else {
            fprintf(stderr, "holdfast-jepsen: cannot create the tenants: %s\n", c->why);
            return false;
        }
    }
    return true;
}

bool hj_last_orders(struct hj_shared *s, struct hj_client *c, const char *key)
{
    struct hj_login l;

    for (unsigned i = 0; i < TENANTS; i++)
        if (strcmp(key, names[i]) == 0 && hj_recent(s, i) != HJ_NIL)
            return log_in(s, c, i, &l) && read_all(c, &l);
    return true;
}
