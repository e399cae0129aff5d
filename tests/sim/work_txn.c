/* work_txn.c: the transaction workloads. Dispatch receives EXEC as `_exec` and WATCH as `_versions` (command/hidden.h),
 * as from the Redis front.
 *
 * - Bank: transfers between accounts with a constant total. A transfer is unconditional, watches both accounts, or
 *   compares versions with HF.TXN. A read of all accounts must see the total at every read level.
 * - Lists: appends to values, some in one transaction. The model gives the reply at each index, so any read reveals a
 *   wrong order or a partial transaction. */
#include "base/util.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define ACCOUNTS 6u
#define BALANCE  100
#define APPENDS  40u /* of one list */

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static void on_nothing(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

/* An integer as the bulk string that comes next. */
static int64_t read_number(struct hf_reader *in)
{
    struct hf_slice v = hf_read_slice(in);
    int64_t n = 0;

    (void)hf_parse_int64(v, &n);
    return n;
}

/* ---- bank --------------------------------------------------------------------------------------------- */

static void on_opened(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)r;
    (void)reply;
    s->is_bank_open |= answer == ANSWER_GIVEN;
}

static void open_bank(struct sim *s, struct client *c)
{
    char text[256];
    size_t used;

    used = (size_t)snprintf(text, sizeof text, "HF.TXN IF 1 ABSENT b0 THEN 1 %u MSET", 1 + 2 * ACCOUNTS);
    for (unsigned i = 0; i < ACCOUNTS; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, " b%u %d", i, BALANCE);
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_opened);
}

/* `in` stands before the values of all accounts. */
static void check_sum(struct sim *s, struct hf_reader *in)
{
    int64_t sum = 0;
    unsigned n_absent = 0;

    hf_read_u8(in);
    hf_read_u32(in);
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        if (hf_read_u8(in) == HF_REPLY_NULL) {
            n_absent++;
            continue;
        }
        sum += read_number(in);
    }
    if (n_absent == 0 ? sum != (int64_t)ACCOUNTS * BALANCE : n_absent != ACCOUNTS)
        hf_sim_complain(s, "the accounts hold %" PRId64 " together and %u of them are absent", sum, n_absent);
}

static void on_all(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer != ANSWER_GIVEN)
        return;
    if (r->args[0]) /* inside EXEC */
        hf_read_bytes(&in, 5);
    check_sum(s, &in);
}

static void read_all(struct sim *s, struct client *c)
{
    bool is_write = below(s, 4) == 0;
    enum hf_read_level level;
    uint64_t bound_ms;
    struct request *r;
    char text[128];
    size_t used = 0;

    used = (size_t)snprintf(text, sizeof text, is_write ? "_exec 0 %u MGET" : "MGET", 1 + ACCOUNTS);
    for (unsigned i = 0; i < ACCOUNTS; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, " b%u", i);
    level = hf_sim_choose_level(s, &bound_ms);
    r = hf_sim_send(s, c, text, level, bound_ms, on_all);
    r->args[0] = is_write;
}

static void on_version(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_bank *bank = &r->client->bank;
    struct hf_reader in = hf_reader(reply);
    uint64_t which = r->args[0];

    (void)s;
    if (answer != ANSWER_GIVEN || hf_read_u8(&in) != HF_REPLY_ARRAY)
        return;
    hf_read_u32(&in);
    if (hf_read_u8(&in) != HF_REPLY_BULK)
        return;
    bank->values[which] = read_number(&in);
    hf_read_u8(&in);
    bank->versions[which] = hf_read_u64(&in);
    bank->n_known++;
}

/* The first half of a watched transfer. At any level: what was read too early fails for its version. */
static void watch(struct sim *s, struct client *c)
{
    c->bank.n_known = 0;
    c->bank.of[0] = below(s, ACCOUNTS);
    c->bank.of[1] = (c->bank.of[0] + 1 + below(s, ACCOUNTS - 1)) % ACCOUNTS;
    for (unsigned i = 0; i < 2; i++) {
        enum hf_read_level level;
        uint64_t bound_ms;
        struct request *r;
        char text[32];

        snprintf(text, sizeof text, "HF.GETV b%u", c->bank.of[i]);
        level = hf_sim_choose_level(s, &bound_ms);
        r = hf_sim_send(s, c, text, level, bound_ms, on_version);
        r->args[0] = i;
    }
}

static void transfer_watched(struct sim *s, struct client *c)
{
    const struct client_bank *b = &c->bank;
    int64_t amount = 1 + below(s, 20);
    char text[256], what[96], all[64] = "";
    size_t used = 0;

    snprintf(what, sizeof what, "3 SET b%u %" PRId64 " 3 SET b%u %" PRId64, b->of[0], b->values[0] - amount, b->of[1],
             b->values[1] + amount);
    for (unsigned i = 0; i < ACCOUNTS; i++)
        used += (size_t)snprintf(all + used, sizeof all - used, " b%u", i);
    if (below(s, 2) == 0)
        snprintf(text, sizeof text, "_exec 2 b%u %" PRIu64 " b%u %" PRIu64 " %s", b->of[0], b->versions[0], b->of[1],
                 b->versions[1], what);
    else
        snprintf(text, sizeof text,
                 "HF.TXN IF 2 VERSION b%u = %" PRIu64 " VERSION b%u = %" PRIu64 " THEN 2 %s ELSE 1 %u MGET%s", b->of[0],
                 b->versions[0], b->of[1], b->versions[1], what, 1 + ACCOUNTS, all);
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
    c->bank.n_known = 0;
}

static void transfer_blindly(struct sim *s, struct client *c)
{
    unsigned from = below(s, ACCOUNTS), to = below(s, ACCOUNTS), amount = 1 + below(s, 20);
    char text[128];

    snprintf(text, sizeof text, "_exec 0 3 DECRBY b%u %u 3 INCRBY b%u %u", from, amount, to, amount);
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
}

/* Notices only afterwards that there was too little: then all of it is undone. Words have no spaces. */
static void transfer_by_script(struct sim *s, struct client *c)
{
    unsigned from = below(s, ACCOUNTS), to = below(s, ACCOUNTS), amount = 1 + below(s, 2 * BALANCE);
    char text[TEXT_MAX];

    snprintf(text, sizeof text,
             "EVAL redis.call('DECRBY',KEYS[1],ARGV[1]);redis.call('INCRBY',KEYS[2],ARGV[1]);"
             "if(tonumber(redis.call('GET',KEYS[1]))<0)then(error)({err='POOR'})end;"
             "return(tonumber(redis.call('GET',KEYS[1]))) 2 b%u b%u %u",
             from, to, amount);
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
}

void hf_sim_work_bank(struct sim *s, struct client *c)
{
    if (!s->is_bank_open) {
        open_bank(s, c);
        return;
    }
    for (unsigned n = 1 + below(s, 2); n > 0; n--)
        switch (below(s, 5)) {
        case 0:
            read_all(s, c);
            break;
        case 2:
            transfer_by_script(s, c);
            break;
        case 1:
            transfer_blindly(s, c);
            break;
        default:
            if (c->bank.n_known == 2)
                transfer_watched(s, c);
            else if (c->n_busy == 0)
                watch(s, c);
            break;
        }
}

/* ---- lists -------------------------------------------------------------------------------------------- */

static void on_list_version(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client *c = r->client;
    struct hf_reader in = hf_reader(reply);
    uint64_t version;
    char text[128];

    if (answer != ANSWER_GIVEN || c->n_busy > 0 || !c->lane || s->is_ending)
        return;
    hf_read_bytes(&in, 1 + 4 + 1);
    version = hf_read_u64(&in);
    if (version >> 62 != 0) /* absent; the model cannot predict the needless failures of that form */
        version = 0;
    /* At once: what else this connection sends comes behind it. */
    snprintf(text, sizeof text, "_exec 1 l%u %" PRIu64 " 3 APPEND l%u w%" PRIu64 ", 2 GET l%u", (unsigned)r->args[0],
             version, (unsigned)r->args[0], ++s->next_value, (unsigned)r->args[0]);
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
}

void hf_sim_work_list(struct sim *s, struct client *c)
{
    unsigned a = s->list_base + below(s, 4), b = s->list_base + below(s, 4);
    enum hf_read_level level;
    uint64_t bound_ms;
    struct request *r;
    char text[128];

    if (below(s, APPENDS * 2) == 0)
        s->list_base++;
    for (unsigned n = 1 + below(s, 3); n > 0; n--) {
        level = hf_sim_choose_level(s, &bound_ms);
        switch (below(s, 6)) {
        case 5: /* whichever branch runs is seen */
            snprintf(text, sizeof text,
                     "HF.TXN IF 1 %s l%u THEN 1 3 APPEND l%u t%" PRIu64 ", ELSE 1 3 APPEND l%u e%" PRIu64 ",",
                     below(s, 2) ? "EXISTS" : "ABSENT", a, a, s->next_value + 1, b, s->next_value + 2);
            s->next_value += 2;
            break;
        case 0:
            snprintf(text, sizeof text, "APPEND l%u a%" PRIu64 ",", a, ++s->next_value);
            break;
        case 1:
            snprintf(text, sizeof text, "_exec 0 3 APPEND l%u x%" PRIu64 ", 3 APPEND l%u x%" PRIu64 ", 2 GET l%u", a,
                     s->next_value + 1, b, s->next_value + 2, s->list_base + below(s, 4));
            s->next_value += 2;
            break;
        case 2:
            snprintf(text, sizeof text, "MGET l%u l%u", a, b);
            break;
        case 3:
            snprintf(text, sizeof text, "GET l%u", a);
            break;
        default:
            if (n > 1 || c->n_busy > 0)
                continue;
            snprintf(text, sizeof text, "_versions l%u", a);
            r = hf_sim_send(s, c, text, level, bound_ms, on_list_version);
            r->args[0] = a;
            continue;
        }
        hf_sim_send(s, c, text, level, bound_ms, on_nothing);
    }
}
