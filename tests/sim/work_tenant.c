/* work_tenant.c: the workload of tenants, whose keys, rows and records have one tag. An order increments a counter,
 * inserts a row and appends a record, in a transaction of keys or in one of SQL.
 *
 * The counter is therefore always the end of the topic, which the reply of each transaction of keys shows. In the end,
 * every node of the tenant's shard has the same orders in the table as in the topic. These include each acknowledged
 * order once, and none that was reported as not executed. */
#include "sim/kafka.h"
#include "sim/sim.h"

#include <inttypes.h>

enum order_fate { ORDER_OPEN = 0, ORDER_DONE, ORDER_REFUSED };

static const char *const names[TENANTS] = {"Ta", "Tb"};

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static void on_database(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (answer == ANSWER_GIVEN && (hf_reply_first_tag(reply) != HF_REPLY_ERROR || hf_sim_is_error(reply, "EXISTS")))
        s->tenants[r->args[0]].has_database = true;
}

static void on_table(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step;

    if (answer == ANSWER_GIVEN && hf_sim_sql_last_step(s, r, reply, &step))
        s->tenants[r->args[0]].has_table = true;
}

/* Otherwise it may have sent a request. */
static bool is_set_up(struct sim *s, struct client *c, unsigned tenant)
{
    struct hf_sim_text t = {0};

    if (!s->tenants[tenant].has_database) {
        hf_sim_add(&t, "SQL.DATABASE CREATE %s", names[tenant]);
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_database)->args[0] = tenant;
        return false;
    }
    if (!s->tenants[tenant].has_table) {
        hf_sim_send_sql(s, c, NULL, "CREATE TABLE IF NOT EXISTS o(n)", HF_READ_LINEARIZABLE, 0, on_table)->args[0] =
            tenant;
        return false;
    }
    hf_sim_add(&t, "%s SET placement.tag %s", names[tenant], names[tenant]);
    return hf_sim_has_topic(s, c, TOPIC_TENANT + tenant, t.s);
}

/* ---- orders -------------------------------------------------------------------------------------------- */

/* args: the tenant and the order. */
static void note_order(struct sim *s, const struct request *r, enum answer answer, bool is_done)
{
    if (answer != ANSWER_UNKNOWN)
        s->tenants[r->args[0]].fates.data[r->args[1]] = is_done ? ORDER_DONE : ORDER_REFUSED;
    s->tally[TALLY_ORDER] += is_done;
}

static void on_sql(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step;

    note_order(s, r, answer, answer == ANSWER_GIVEN && hf_sim_sql_last_step(s, r, reply, &step));
}

static void on_exec(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    bool is_done = answer == ANSWER_GIVEN && hf_sim_read_array(&in) == 3 && !in.failed;
    int64_t count = hf_sim_read_int(&in);

    note_order(s, r, answer, is_done);
    if (is_done && (hf_sim_read_array(&in) != 2 || hf_sim_read_int(&in) != 0 || hf_sim_read_int(&in) != count - 1))
        hf_sim_complain(s, "the counter of %s is not the end of its topic", names[r->args[0]]);
}

void hf_sim_work_tenant(struct sim *s, struct client *c)
{
    unsigned tenant = below(s, TENANTS);
    const char *name = names[tenant];
    size_t order = s->tenants[tenant].fates.len;
    struct hf_sim_text t = {0};
    struct request *r;

    c->sql.database = name;
    if (!is_set_up(s, c, tenant))
        return;
    hf_buf_put_u8(&s->tenants[tenant].fates, ORDER_OPEN);
    if (below(s, 2) == 0) {
        hf_sim_add(&t, "_exec 0 2 INCR {%s}n 4 HF.PRODUCE %s VALUE %zu", name, name, order);
        hf_sim_add(&t, " 4 SQL.EXEC DATABASE %s INSERT\tINTO\to\tVALUES(%zu)", name, order);
        r = hf_sim_send_to(s, c, hf_hash_slot(hf_slice_str(name)), t.s, HF_READ_LINEARIZABLE, 0, on_exec);
    } else {
        hf_sim_add(&t, "BEGIN|INSERT INTO o VALUES (%zu)|INSERT INTO hf_commands(words) VALUES ", order);
        hf_sim_add(&t, "(json_array('INCR', '{%s}n')), (json_array('HF.PRODUCE', '%s', 'VALUE', %zu))|COMMIT", name,
                   name, order);
        r = hf_sim_send_sql(s, c, NULL, t.s, HF_READ_LINEARIZABLE, 0, on_sql);
    }
    r->args[0] = tenant;
    r->args[1] = order;
}

/* ---- the end ------------------------------------------------------------------------------------------- */

static void note_read(void *data, const struct hf_record *record)
{
    int64_t order = -1;

    (void)hf_parse_int64(record->value, &order);
    hf_buf_put_u64(data, (uint64_t)order);
}

/* args[0] of these is a buffer, to which they append numbers. */
static void on_records(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_sim_fetched f;

    if (answer != ANSWER_GIVEN || !hf_sim_parse_fetched(reply, &f) || f.error != 0)
        hf_sim_complain(s, "node %u does not answer a fetch of its tenant", r->client->at + 1);
    else
        (void)hf_sim_visit_fetched(&f, 0, note_read, (void *)(uintptr_t)r->args[0]);
}

static void on_rows(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step = {0};

    if (answer != ANSWER_GIVEN || !hf_sim_sql_last_step(s, r, reply, &step))
        hf_sim_complain(s, "node %u does not answer a query of its tenant", r->client->at + 1);
    for (uint64_t i = 0; i < step.row_count; i++)
        hf_buf_put_u64((void *)(uintptr_t)r->args[0], (uint64_t)hf_sql_value_read(&step.rows).integer);
}

static void on_counter(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    int64_t count = 0;

    if (answer == ANSWER_UNKNOWN && hf_sim_is_by_suspect(s, r)) /* the right state is lost (R69) */
        return;
    (void)hf_parse_int64(hf_sim_read_bulk(&in), &count);
    if (answer != ANSWER_GIVEN || count != (int64_t)r->args[0])
        hf_sim_complain(s, "node %u counts %" PRId64 " of %" PRIu64 " orders", r->client->at + 1, count, r->args[0]);
}

static void check_fates(struct sim *s, const struct hf_buf *fates, const struct hf_buf *orders)
{
    for (uint64_t order = 0; order < fates->len; order++) {
        unsigned n = 0;

        for (size_t at = 0; at < orders->len; at += 8)
            n += hf_load_u64(orders->data + at) == order;
        if (n > 1 || fates->data[order] == (n == 0 ? ORDER_DONE : ORDER_REFUSED))
            hf_sim_complain(s, "order %" PRIu64 " with the fate %u exists %u times", order, fates->data[order], n);
    }
}

static void check_tenant(struct sim *s, struct client *c, unsigned tenant)
{
    struct hf_buf records = {0}, rows = {0};
    struct hf_sim_text fetch = {0}, get = {0};

    c->sql.database = names[tenant];
    hf_sim_add(&fetch, "_fetch 0 0 0 1000000 %s 0 0 1000000", names[tenant]);
    hf_sim_add(&get, "GET {%s}n", names[tenant]);
    hf_sim_send(s, c, fetch.s, HF_READ_EVENTUAL, 0, on_records)->args[0] = (uintptr_t)&records;
    hf_sim_await(s, c);
    hf_sim_send_sql(s, c, NULL, "SELECT n FROM o ORDER BY rowid", HF_READ_EVENTUAL, 0, on_rows)->args[0] =
        (uintptr_t)&rows;
    hf_sim_await(s, c);
    hf_sim_send_to(s, c, hf_hash_slot(hf_slice_str(names[tenant])), get.s, HF_READ_EVENTUAL, 0, on_counter)->args[0] =
        rows.len / 8;
    hf_sim_await(s, c);
    hf_sim_abandon(c);
    if (!hf_slice_eq(hf_buf_slice(&records), hf_buf_slice(&rows)))
        hf_sim_complain(s, "node %u has other orders in the table of %s than in its topic", c->at + 1, names[tenant]);
    check_fates(s, &s->tenants[tenant].fates, &rows);
    hf_buf_free(&records);
    hf_buf_free(&rows);
}

void hf_sim_check_tenants(struct sim *s, struct node *n)
{
    for (unsigned i = 0; i < TENANTS; i++)
        if (s->topic.created >> (TOPIC_TENANT + i) & 1 &&
            hf_sim_serves(n->shard, hf_hash_slot(hf_slice_str(names[i])), UINT64_MAX) && hf_sim_connect(&s->visitor, n))
            check_tenant(s, &s->visitor, i);
}
