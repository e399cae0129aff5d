/* work_realm.c: see work_realm.h. The clients take turns as the operator, who creates, restores and drops tenants. A
 * restore stages a realm, which the clients fill like any other. They also keep using realms that have ended.
 *
 * - A realm ends only by DROP or SWITCH. Once that is acknowledged, it executes no command.
 * - No reply calls a realm dead that its tenant still has.
 * - In the end, a node has exactly the realms of its shard's tenants, and after their drop no row or page of any. */
#include "sim/work_realm.h"

#include "apply/internal.h"
#include "base/mem.h"
#include "command/realm.h"
#include "sim/kafka.h"
#include "store/internal.h"
#include "store/realm_pages.h"

#include <inttypes.h>

#define LIFE_MAX_MS 4000u /* between two changes of a tenant */
#define FILL_MAX_MS 1000u
#define DELETE_MS   5000u

static struct sim_realm *find(struct sim *s, uint64_t id)
{
    for (unsigned i = 0; i < s->realms->n; i++)
        if (s->realms->all[i].id == id)
            return &s->realms->all[i];
    return NULL;
}

struct sim_realm *hf_sim_realm_of(struct sim *s, const struct request *r)
{
    return find(s, r->realm);
}

enum answer hf_sim_realm_answer(struct sim *s, const struct request *r, enum answer answer)
{
    struct hf_slice reply = hf_buf_slice(&r->req.reply.buf);
    struct sim_realm *realm = hf_sim_realm_of(s, r);

    s->clock++;
    if (answer == ANSWER_UNKNOWN || hf_sim_is_by_suspect(s, r))
        return ANSWER_UNKNOWN;
    if (hf_reply_first_tag(reply) != HF_REPLY_ERROR) {
        if (realm->ended_at != 0 && realm->ended_at <= r->invoked)
            hf_sim_complain(s, "%s runs in realm %" PRIu64 " after its end was acknowledged", r->bytes, realm->id);
        return ANSWER_GIVEN;
    }
    if (hf_sim_is_error(reply, HF_ERR_REALM_DEAD) && realm->refused_at == 0)
        realm->refused_at = s->clock;
    if (r->client == &s->visitor || hf_sim_is_error(reply, HF_ERR_REALM_INCOMPLETE))
        hf_sim_complain_of_reply(s, r, reply);
    return ANSWER_NONE;
}

/* ---- the operator --------------------------------------------------------------------------------------- */

static struct sim_tenant *end_step(struct sim *s, const struct request *r)
{
    struct sim_tenant *t = &s->realms->tenants[r->args[0]];

    t->is_busy = false;
    return t;
}

/* Reads a field of HF.TENANT INFO. */
static struct sim_realm *read_realm(struct sim *s, const struct request *r, struct sim_tenant *t, struct hf_reader *in)
{
    uint64_t id = (hf_sim_read_bulk(in), (uint64_t)hf_sim_read_int(in));
    struct sim_realm *realm = find(s, id);

    if (id == 0)
        return NULL;
    if (realm == NULL) {
        HF_ASSERT(s->realms->n < REALMS_MAX);
        realm = &s->realms->all[s->realms->n++];
        *realm = (struct sim_realm){.id = id, .tenant = t, .n_drops = t->n_drops};
    }
    if (realm->tenant != t || realm->ended_at != 0 || (realm->refused_at != 0 && realm->refused_at <= r->invoked))
        hf_sim_complain(s, "%s has realm %" PRIu64 ", which was dead or another tenant's", t->name, id);
    return realm;
}

static void on_info(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_tenant *t = end_step(s, r);
    struct sim_realm *live = t->live, *staged = t->staged;
    struct hf_reader in = hf_reader(reply);

    if (answer != ANSWER_GIVEN || hf_read_u8(&in) == HF_REPLY_ERROR)
        return;
    (void)hf_read_u32(&in);
    (void)hf_sim_read_bulk(&in); /* the name */
    (void)hf_sim_read_bulk(&in);
    t->live = read_realm(s, r, t, &in);
    t->staged = read_realm(s, r, t, &in);
    t->is_known = true;
    if (t->staged != NULL && t->staged != staged)
        t->next_ms = hf_sim_now_ms(s) + realm_below(s, FILL_MAX_MS);
    if (t->live == live)
        return;
    s->tally[t->live == NULL ? TALLY_DROPPED : t->live == staged ? TALLY_RESTORED : TALLY_CREATED]++;
    t->next_ms = hf_sim_now_ms(s) + (t->live != NULL ? realm_below(s, LIFE_MAX_MS) : 0);
    t->former = live != NULL ? live : t->former;
    if (live != NULL && !live->may_be_replaced && live->n_drops == t->n_drops && !t->has_lost_drop)
        hf_sim_complain(s, "%s has lost realm %" PRIu64 " without DROP or SWITCH", t->name, live->id);
}

static void on_changed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    bool is_drop = hf_slice_is(r->words[1], "DROP") && r->req.args.n == 3;
    bool is_switch = hf_slice_is(r->words[1], "SWITCH");
    struct sim_tenant *t = end_step(s, r);

    t->is_known = false;
    if (answer == ANSWER_NONE || (answer == ANSWER_GIVEN && hf_reply_first_tag(reply) == HF_REPLY_ERROR))
        return;
    t->n_drops += is_drop;
    t->has_lost_drop |= is_drop && answer == ANSWER_UNKNOWN;
    if (t->live == NULL)
        return;
    t->live->may_be_replaced |= is_switch;
    if ((is_drop || is_switch) && answer == ANSWER_GIVEN)
        t->live->ended_at = ++s->clock;
}

static void on_complete(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    end_step(s, r)->is_known = false;
    if (hf_sim_realm_answer(s, r, answer) == ANSWER_GIVEN)
        hf_sim_realm_of(s, r)->receipt = hf_sim_read_int(&in);
}

static void send_step(struct sim *s, struct client *c, struct sim_tenant *t, const char *text, hf_sim_done_cb *done)
{
    t->is_busy = true;
    hf_sim_send_to(s, c, 0, text, HF_READ_LINEARIZABLE, 0, done)->args[0] = (uint64_t)(t - s->realms->tenants);
}

static void ask_info(struct sim *s, struct client *c, struct sim_tenant *t)
{
    struct hf_sim_text text = {0};

    t->is_known = false;
    hf_sim_add(&text, "HF.TENANT INFO %s BRIEF", t->name);
    send_step(s, c, t, text.s, on_info);
}

static void change(struct sim *s, struct client *c, struct sim_tenant *t)
{
    struct hf_sim_text text = {0};
    unsigned what = realm_below(s, t->staged != NULL ? 24 : 3);

    if (what < 3 && t->live == NULL && (what != 2 || t->staged != NULL)) {
        hf_sim_add(&text, "HF.TENANT CREATE %s password", t->name);
    } else if (what < 3 || t->staged == NULL) {
        hf_sim_add(&text, "HF.TENANT %s %s", what == 0 ? "DROP" : "STAGE", t->name);
    } else if (what == 3) {
        hf_sim_add(&text, "HF.TENANT DROP %s REALM %" PRIu64, t->name, t->staged->id);
    } else if (t->staged->receipt == 0) {
        c->realm = t->staged->id;
        hf_sim_add(&text, "HF.TENANT COMPLETE");
    } else {
        hf_sim_add(&text, "HF.TENANT SWITCH %s %" PRIu64 " %" PRIu64 " %" PRId64 " %s", t->name,
                   t->live != NULL ? t->live->id : 0, t->staged->id, t->staged->receipt,
                   t->live != NULL ? "" : "password");
    }
    send_step(s, c, t, text.s, c->realm != 0 ? on_complete : on_changed);
}

/* Splits are short, so the operator pauses less during one. No realm that has seen the faults ends after them. */
static bool is_due(struct sim *s, const struct sim_tenant *t)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);

    if ((s->is_healing && t->live != NULL) || s->realms->n > REALMS_MAX / 2)
        return false;
    return hf_sim_now_ms(s) >= t->next_ms || (map != NULL && map->split.is_pending && realm_below(s, 4) == 0);
}

/* ---- clients -------------------------------------------------------------------------------------------- */

static void use(struct sim *s, struct client *c, const struct sim_tenant *t)
{
    struct sim_realm *const choices[] = {s->realms->all, t->former, t->staged, t->staged, t->staged, NULL, NULL, NULL};
    struct sim_realm *realm = choices[realm_below(s, sizeof choices / sizeof choices[0])];

    if (realm == NULL)
        realm = t->live != NULL ? t->live : s->realms->all;
    c->realm = realm->id;
    if (realm == t->live && realm_below(s, 4) != 0 &&
        hf_rights_find(hf_replica_rights(s->nodes[c->at].node), hf_slice_str(t->name)) != NULL)
        c->user = t->name;
    if (realm_below(s, 2) == 0)
        hf_sim_realm_use_keys(s, c, realm);
    else
        hf_sim_realm_use_orders(s, c, realm);
}

static void begin(struct sim *s)
{
    static const char *const names[REALM_TENANTS] = {"a", "b", "d"}; /* their slots are far apart */

    s->realms = hf_calloc(1, sizeof *s->realms);
    s->realms->n = 1;
    for (unsigned i = 0; i < REALM_TENANTS; i++)
        s->realms->tenants[i].name = names[i];
}

void hf_sim_work_realm(struct sim *s, struct client *c)
{
    struct sim_tenant *t;

    if (s->realms == NULL)
        begin(s);
    t = &s->realms->tenants[realm_below(s, REALM_TENANTS)];
    if (!t->is_busy && (!t->is_known || realm_below(s, 32) == 0))
        ask_info(s, c, t);
    else if (!t->is_busy && is_due(s, t))
        change(s, c, t);
    else
        use(s, c, t);
    c->realm = 0;
    c->user = NULL;
}

/* ---- the end -------------------------------------------------------------------------------------------- */

static bool belongs(struct node *n, uint64_t id)
{
    const struct sim_realm *realm = find(n->sim, id);

    return realm != NULL && (realm == realm->tenant->live || realm == realm->tenant->staged) &&
           hf_sim_serves(n->shard, hf_hash_slot(hf_slice_str(realm->tenant->name)), UINT64_MAX);
}

static bool check_database(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    uint64_t id = hf_realm_of_database(name);
    struct node *n = data;

    (void)info;
    if (id != 0 && !belongs(n, id))
        hf_sim_complain(n->sim, "node %u still has the SQL database of realm %" PRIu64, n->number + 1, id);
    return true;
}

static void check_node(struct sim *s, struct node *n)
{
    struct hf_store *store = hf_replica_state(n->node)->store;
    uint64_t n_stored = hf_store_realm_count(store, HF_REALMS_ALL), n_wanted = 0;

    for (unsigned i = 1; i < s->realms->n; i++)
        n_wanted += belongs(n, s->realms->all[i].id);
    if (n_stored != n_wanted)
        hf_sim_complain(s, "node %u has %" PRIu64 " realms instead of %" PRIu64, n->number + 1, n_stored, n_wanted);
    if (hf_store_realm_count(store, HF_REALMS_GARBAGE) != 0 || (n_wanted == 0 && store_has_realms(store)))
        hf_sim_complain(s, "node %u still has flushed keys, or rows of deleted realms", n->number + 1);
    if (hf_pages_visit_with_realms(hf_store_pages(store), hf_slice_str(""), check_database, n) != 0)
        hf_sim_complain(s, "node %u cannot list its SQL databases", n->number + 1);
    hf_sim_check_segments(s, n);
}

/* A node that the cluster has not admitted has no state. */
static bool has_state(const struct node *n)
{
    return n->node != NULL && hf_state_level(hf_replica_state(n->node)) >= HF_LEVEL_FLOOR;
}

static void check_nodes(struct sim *s, struct client *c)
{
    for (struct sim_tenant *t = s->realms->tenants; t < s->realms->tenants + REALM_TENANTS; t++) {
        ask_info(s, c, t);
        hf_sim_await(s, c);
        if (!t->is_known)
            hf_sim_complain(s, "a quiet cluster does not describe the tenant %s", t->name);
    }
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        if (has_state(&s->nodes[i]))
            check_node(s, &s->nodes[i]);
}

static void read_all(struct sim *s, struct client *c, struct sim_realm *realm)
{
    c->realm = realm->id;
    hf_sim_realm_read_keys(s, c, realm);
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        if (has_state(&s->nodes[i]) && hf_sim_connect(c, &s->nodes[i]))
            hf_sim_realm_read_orders(s, c, realm);
    c->realm = 0;
}

void hf_sim_check_realms(struct sim *s)
{
    struct node *leader = hf_sim_leader_or(s, NULL);
    struct client *c = &s->visitor;

    if (s->realms == NULL || s->is_broken)
        return;
    if (leader == NULL || !hf_sim_connect(c, leader)) {
        hf_sim_complain(s, "shard 0 of a quiet cluster has no leader");
        return;
    }
    check_nodes(s, c);
    for (struct sim_realm *realm = s->realms->all; realm < s->realms->all + s->realms->n && !s->is_broken; realm++) {
        if (realm->tenant == NULL || realm == realm->tenant->live || realm == realm->tenant->staged)
            read_all(s, c, realm);
        hf_sim_realm_check_keys(s, realm);
    }
    for (struct sim_tenant *t = s->realms->tenants; t < s->realms->tenants + REALM_TENANTS && !s->is_broken; t++) {
        struct hf_sim_text text = {0};

        hf_sim_add(&text, "HF.TENANT DROP %s", t->name);
        send_step(s, c, t, text.s, on_changed);
        hf_sim_await(s, c);
    }
    hf_sim_run_for(s, DELETE_MS);
    if (!s->is_broken)
        check_nodes(s, c);
    hf_sim_abandon(c);
    hf_sim_check_tier(s);
}

void hf_sim_realms_free(struct sim *s)
{
    for (unsigned i = 0; s->realms != NULL && i < s->realms->n; i++) {
        struct sim_realm *realm = &s->realms->all[i];

        hf_buf_free(&realm->key_ops);
        hf_buf_free(&realm->fates);
        hf_buf_free(&realm->sequence);
        hf_buf_free(&realm->done);
    }
    hf_free(s->realms);
}
