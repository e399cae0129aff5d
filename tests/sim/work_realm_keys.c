/* work_realm_keys.c: see work_realm.h. Each key of each realm is linearizable, and FLUSHALL counts as a write to all
 * keys of its own realm. A value of another realm has no write that explains it. */
#include "sim/kafka.h"
#include "sim/work_realm.h"

#include <inttypes.h>

#define OPS_PER_KEY 20u /* with their expiries and all flushes, they fit into a history */
#define AT_A_TIME   4u  /* keys in use */
#define FLUSHES_MAX 16u
#define TTL_MAX_MS  1500u
#define ALL_KEYS    REALM_KEYS
#define BATCHES     8u
#define BATCH_KEYS  35u /* two batches split a bucket of the directory */

struct key_op {
    unsigned key;
    bool expires, is_refused;
    struct hf_history_op op;
};

static struct key_op *ops_of(const struct sim_realm *realm)
{
    return (struct key_op *)(void *)realm->key_ops.data;
}

static size_t count_ops(const struct sim_realm *realm)
{
    return realm->key_ops.len / sizeof(struct key_op);
}

static void on_done(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    const struct sim_realm *realm = hf_sim_realm_of(s, r);
    struct key_op *k = &ops_of(realm)[r->args[0]];
    struct hf_reader in = hf_reader(reply);
    int64_t value = 0;

    answer = hf_sim_realm_answer(s, r, answer);
    k->is_refused = answer == ANSWER_NONE;
    if (answer != ANSWER_GIVEN)
        return;
    k->op.completed = s->clock;
    if (k->op.kind != HF_HISTORY_READ)
        return;
    (void)hf_parse_int64(hf_sim_read_bulk(&in), &value);
    k->op.value = (uint64_t)value;
    for (size_t i = 0; r->client == &s->visitor && i < count_ops(realm); i++)
        if (ops_of(realm)[i].expires && ops_of(realm)[i].op.value == k->op.value)
            hf_sim_complain(s, "key %u of realm %" PRIu64 " has not expired", k->key, realm->id);
}

static void send_op(struct sim *s, struct client *c, struct sim_realm *realm, struct key_op k)
{
    struct hf_sim_text t = {0};

    if (k.key == ALL_KEYS)
        hf_sim_add(&t, "FLUSHALL");
    else if (k.op.kind == HF_HISTORY_READ)
        hf_sim_add(&t, "GET {%u}r", k.key);
    else
        hf_sim_add(&t, "SET {%u}r %" PRIu64, k.key, k.op.value);
    if (k.expires)
        hf_sim_add(&t, " PX %u", 1 + realm_below(s, TTL_MAX_MS));
    k.op.invoked = ++s->clock;
    k.op.completed = UINT64_MAX;
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_done)->args[0] = count_ops(realm);
    hf_buf_put(&realm->key_ops, &k, sizeof k);
}

static void on_batch(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)reply;
    (void)hf_sim_realm_answer(s, r, answer);
}

static void on_listed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (hf_sim_realm_answer(s, r, answer) == ANSWER_GIVEN && hf_sim_read_array(&in) % BATCH_KEYS != 0)
        hf_sim_complain(s, "KEYS returns a part of a batch in realm %" PRIu64, hf_sim_realm_of(s, r)->id);
}

/* The keys of a batch are created and deleted together. */
static void use_batch(struct sim *s, struct client *c)
{
    unsigned kind = realm_below(s, 5), batch = realm_below(s, BATCHES);
    struct hf_sim_text t = {0};

    if (kind == 0) {
        (void)hf_sim_send(s, c, "KEYS {0}b*", HF_READ_LINEARIZABLE, 0, on_listed);
        return;
    }
    hf_sim_add(&t, "%s", kind == 1 ? "DEL" : "MSET");
    for (unsigned i = 0; i < BATCH_KEYS; i++)
        hf_sim_add(&t, " {0}b%u%s", batch * BATCH_KEYS + i, kind == 1 ? "" : " 1");
    (void)hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_batch);
}

/* Every second realm keeps its keys, and so does the root if it has those of other workloads. */
static bool may_flush(const struct sim *s, const struct sim_realm *realm)
{
    return realm->n_flushes < FLUSHES_MAX && !s->is_healing && (realm - s->realms->all) % 2 == 0 &&
           (realm->id != 0 || s->works == 1u << WORK_REALM);
}

void hf_sim_realm_use_keys(struct sim *s, struct client *c, struct sim_realm *realm)
{
    struct key_op k = {.key = realm->n_key_ops / (AT_A_TIME * OPS_PER_KEY) * AT_A_TIME + realm->n_key_ops % AT_A_TIME};

    if (may_flush(s, realm) && realm_below(s, 12) == 0) {
        realm->n_flushes++;
        send_op(s, c, realm, (struct key_op){.key = ALL_KEYS, .op.kind = HF_HISTORY_WRITE});
        return;
    }
    if (realm->id != 0 && realm_below(s, 4) == 0) {
        use_batch(s, c);
        return;
    }
    if (k.key >= REALM_KEYS)
        return;
    realm->n_key_ops++;
    if (realm_below(s, 2) == 0) {
        k.op = (struct hf_history_op){.kind = HF_HISTORY_WRITE, .value = ++s->next_value};
        k.expires = realm_below(s, 2) == 0;
    }
    send_op(s, c, realm, k);
}

void hf_sim_realm_read_keys(struct sim *s, struct client *c, struct sim_realm *realm)
{
    for (unsigned key = 0; key < REALM_KEYS; key++) {
        send_op(s, c, realm, (struct key_op){.key = key, .op.kind = HF_HISTORY_READ});
        hf_sim_await(s, c);
    }
}

static bool is_linearizable(const struct sim_realm *realm, unsigned key)
{
    struct hf_history h = {.n = 0};

    for (size_t i = 0; i < count_ops(realm); i++) {
        const struct key_op *k = &ops_of(realm)[i];

        if ((k->key != key && k->key != ALL_KEYS) || k->is_refused ||
            (k->op.kind == HF_HISTORY_READ && k->op.completed == UINT64_MAX))
            continue;
        h.ops[h.n++] = k->op;
        if (k->expires)
            h.ops[h.n++] = (struct hf_history_op){
                .kind = HF_HISTORY_EXPIRE, .expected = k->op.value, .invoked = k->op.invoked, .completed = UINT64_MAX};
    }
    return h.n == 0 || hf_history_is_linearizable(&h);
}

void hf_sim_realm_check_keys(struct sim *s, const struct sim_realm *realm)
{
    for (unsigned key = 0; key < REALM_KEYS; key++)
        if (!is_linearizable(realm, key))
            hf_sim_complain(s, "the history of {%u}r in realm %" PRIu64 " is not linearizable", key, realm->id);
}
