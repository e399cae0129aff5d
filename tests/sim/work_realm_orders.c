/* work_realm_orders.c: see work_realm.h. An order appends its number to a key, a table and a topic, in a transaction of
 * keys or in one of SQL. All reads of the three return prefixes of one sequence, which has only orders of that realm,
 * each once, and none that was refused. A read includes what was acknowledged or read before it began. */
#include "sim/kafka.h"
#include "sim/work_realm.h"

#include <inttypes.h>

#define TOPIC  "o SET placement.tag default"
#define CREATE "HF.TOPIC CREATE " TOPIC " SET segment.bytes 4096"
#define TIERED " SET remote.storage.enable true SET local.retention.bytes 0"

enum order_fate { ORDER_ABSENT = 0, ORDER_SENT, ORDER_READ };
enum view { VIEW_KEY, VIEW_TABLE, VIEW_TOPIC, VIEWS };

static struct request *send_text(struct sim *s, struct client *c, const char *text, hf_sim_done_cb *done)
{
    return hf_sim_send_to(s, c, hf_hash_slot(hf_slice_str(REALM_ORDERS)), text, HF_READ_LINEARIZABLE, 0, done);
}

static struct request *send_sql(struct sim *s, struct client *c, const char *text, hf_sim_done_cb *done)
{
    c->sql.database = NULL;
    return hf_sim_send_sql(s, c, NULL, text, HF_READ_LINEARIZABLE, 0, done);
}

static void on_table(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step;

    if (hf_sim_realm_answer(s, r, answer) == ANSWER_GIVEN && hf_sim_sql_last_step(s, r, reply, &step))
        hf_sim_realm_of(s, r)->has_table = true;
}

static void on_topic(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (hf_sim_realm_answer(s, r, answer) == ANSWER_GIVEN || hf_sim_is_error(reply, "TOPICEXISTS"))
        hf_sim_realm_of(s, r)->has_topic = true;
}

/* ---- orders --------------------------------------------------------------------------------------------- */

static void on_order(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_realm *realm = hf_sim_realm_of(s, r);
    uint8_t *fate = hf_sim_element(&realm->fates, r->args[0]);
    struct hf_step_result step;

    answer = hf_sim_realm_answer(s, r, answer);
    if (answer == ANSWER_GIVEN &&
        (hf_reply_first_tag(reply) == HF_REPLY_ARRAY || hf_sim_sql_last_step(s, r, reply, &step))) {
        hf_buf_put_u64(&realm->done, r->args[0]);
        s->tally[TALLY_ORDER]++;
    } else if (answer != ANSWER_UNKNOWN) {
        if (*fate == ORDER_READ)
            hf_sim_complain(s, "order %" PRIu64 " is refused after it was read", r->args[0]);
        *fate = ORDER_ABSENT;
    }
}

/* The long key of the record fills blocks. */
static void send_order(struct sim *s, struct client *c, struct sim_realm *realm)
{
    uint64_t order = ++s->next_value;
    struct hf_sim_text t = {0};

    *hf_sim_element(&realm->fates, order) = ORDER_SENT;
    if (realm_below(s, 2) == 0) {
        hf_sim_add(&t, "_exec 0 3 RPUSH " REALM_ORDERS " %" PRIu64 " 6 HF.PRODUCE o KEY %0300d", order, 0);
        hf_sim_add(&t, " VALUE %" PRIu64 " 2 SQL.EXEC INSERT\tINTO\to\tVALUES(%" PRIu64 ")", order, order);
        send_text(s, c, t.s, on_order)->args[0] = order;
        return;
    }
    hf_sim_add(&t, "BEGIN|INSERT INTO o VALUES (%" PRIu64 ")|INSERT INTO hf_commands(words) VALUES ", order);
    hf_sim_add(&t, "(json_array('RPUSH', '" REALM_ORDERS "', %" PRIu64 ")), ", order);
    hf_sim_add(&t, "(json_array('HF.PRODUCE', 'o', 'VALUE', %" PRIu64 "))|COMMIT", order);
    send_sql(s, c, t.s, on_order)->args[0] = order;
}

/* ---- reads ---------------------------------------------------------------------------------------------- */

static void put_order(struct hf_buf *orders, struct hf_slice text)
{
    int64_t order = 0;

    (void)hf_parse_int64(text, &order);
    hf_buf_put_u64(orders, (uint64_t)order);
}

static void put_record(void *data, const struct hf_record *record)
{
    put_order(data, record->value);
}

/* Returns false if the read has failed. */
static bool parse_view(struct sim *s, const struct request *r, enum view view, struct hf_slice reply,
                       struct hf_buf *orders)
{
    struct hf_reader in = hf_reader(reply);
    struct hf_step_result step = {0};
    struct hf_sim_fetched f;

    if (view == VIEW_TOPIC) {
        if (!hf_sim_parse_fetched(reply, &f) || f.error != 0)
            return false;
        (void)hf_sim_visit_fetched(&f, 0, put_record, orders);
        return true;
    }
    if (view == VIEW_KEY) {
        for (uint32_t n = hf_sim_read_array(&in); n > 0; n--)
            put_order(orders, hf_sim_read_bulk(&in));
        return true;
    }
    if (!hf_sim_sql_last_step(s, r, reply, &step))
        return false;
    for (uint64_t i = 0; i < step.row_count; i++)
        hf_buf_put_u64(orders, (uint64_t)hf_sql_value_read(&step.rows).integer);
    return true;
}

static void check_prefix(struct sim *s, const struct request *r, struct sim_realm *realm, const struct hf_buf *orders)
{
    for (size_t at = 0; at < orders->len; at += 8) {
        uint64_t order = hf_load_u64(orders->data + at);

        if (at == realm->sequence.len && order <= s->next_value &&
            *hf_sim_element(&realm->fates, order) == ORDER_SENT) {
            *hf_sim_element(&realm->fates, order) = ORDER_READ;
            hf_buf_put_u64(&realm->sequence, order);
        } else if (at >= realm->sequence.len || hf_load_u64(realm->sequence.data + at) != order) {
            hf_sim_complain(s, "%s in realm %" PRIu64 ": order %" PRIu64 " is foreign, refused, repeated or misplaced",
                            r->bytes, realm->id, order);
        }
    }
}

static bool has_order(const struct hf_buf *orders, const uint8_t *order)
{
    for (size_t at = 0; at < orders->len; at += 8)
        if (memcmp(orders->data + at, order, 8) == 0)
            return true;
    return false;
}

/* args: the view, and the lengths of `sequence` and `done` when it was sent. */
static void on_view(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_realm *realm = hf_sim_realm_of(s, r);
    enum view view = (enum view)r->args[0];
    struct hf_buf orders = {0};
    bool is_whole, is_current;

    if (hf_sim_realm_answer(s, r, answer) != ANSWER_GIVEN || (view == VIEW_KEY && realm->n_flushes != 0))
        return;
    is_whole = parse_view(s, r, view, reply, &orders) && !(view == VIEW_TOPIC && hf_sim_may_lack_blocks(s, r));
    check_prefix(s, r, realm, &orders);
    is_current = orders.len >= r->args[1];
    for (size_t at = 0; at < r->args[2]; at += 8)
        is_current &= has_order(&orders, realm->done.data + at);
    if (!is_current && (is_whole || r->client == &s->visitor))
        hf_sim_complain(s, "%s in realm %" PRIu64 " lacks an order that was acknowledged or read", r->bytes, realm->id);
    hf_buf_free(&orders);
}

static void read_view(struct sim *s, struct client *c, const struct sim_realm *realm, enum view view)
{
    static const char *const texts[VIEWS] = {("LRANGE " REALM_ORDERS " 0 -1"), "SELECT n FROM o ORDER BY rowid",
                                             "_fetch 0 0 0 1000000 o 0 0 1000000"};
    struct request *r = (view == VIEW_TABLE ? send_sql : send_text)(s, c, texts[view], on_view);

    r->args[0] = view;
    r->args[1] = realm->sequence.len;
    r->args[2] = realm->done.len;
}

void hf_sim_realm_use_orders(struct sim *s, struct client *c, struct sim_realm *realm)
{
    enum view view = (enum view)realm_below(s, 2 * VIEWS);

    if (!realm->has_topic && realm->id == 0)
        realm->has_topic = hf_sim_has_topic(s, c, TOPIC_TENANT + TENANTS, TOPIC);
    else if (!realm->has_topic)
        send_text(s, c, s->tier.disk ? CREATE TIERED : CREATE, on_topic);
    else if (!realm->has_table)
        send_sql(s, c, "CREATE TABLE IF NOT EXISTS o(n)", on_table);
    else if (view >= VIEWS)
        send_order(s, c, realm);
    else if (view != VIEW_TOPIC || realm->id != 0)
        read_view(s, c, realm, view);
}

/* In the root, _fetch is not routed. */
void hf_sim_realm_read_orders(struct sim *s, struct client *c, struct sim_realm *realm)
{
    if (realm->id == 0 && !hf_sim_serves(s->nodes[c->at].shard, hf_hash_slot(hf_slice_str(REALM_ORDERS)), UINT64_MAX))
        return;
    for (unsigned view = 0; view < VIEWS && realm->has_table; view++) {
        read_view(s, c, realm, (enum view)view);
        hf_sim_await(s, c);
    }
}
