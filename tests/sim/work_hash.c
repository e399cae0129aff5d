/* work_hash.c: the hash workload. Keys of small hashes occasionally hold strings. Large hashes grow to trees of several
 * levels and shrink again, and more of their fields expire at once than one entry removes. audit.c checks the replies.
 * HF.ONCE on hashes is in work_once.c. */
#include "sim/sim.h"

#include <inttypes.h>

#define SMALL         4u /* hashes, and 8 fields of each */
#define SMALL_FIELDS  8u
#define LARGE         2u
#define LARGE_FIELDS  390u
#define RUN           30u /* fields of a large one in a command */
#define MORTAL_FIELDS 90u /* of a large one: the model needs fewer than 256 due in all (model_key.c) */
#define PHASE_MS      2500u
#define LONG_VALUE    300u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

/* Fields from this one on, with new values or without. */
static void add_fields(struct sim *s, struct hf_sim_text *t, unsigned from, unsigned n, bool has_values)
{
    for (unsigned i = 0; i < n; i++) {
        hf_sim_add(t, " f%u", from + i);
        if (has_values)
            hf_sim_add(t, " %" PRIu64, ++s->next_value);
    }
}

static void add_small_fields(struct sim *s, struct hf_sim_text *t, bool has_values)
{
    unsigned n = 1 + below(s, 3);

    add_fields(s, t, below(s, SMALL_FIELDS - n + 1), n, has_values);
}

/* With their number. */
static void add_counted_fields(struct sim *s, struct hf_sim_text *t, bool has_values)
{
    unsigned n = 1 + below(s, 3);

    hf_sim_add(t, " FIELDS %u", n);
    add_fields(s, t, below(s, SMALL_FIELDS - n + 1), n, has_values);
}

/* ---- small hashes ------------------------------------------------------------------------------------- */

static void write_fields(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    static const char *const conditions[] = {"", "", "", " NX", " XX", " GT", " LT"};

    switch (below(s, 12)) {
    case 0:
    case 1:
        hf_sim_add(t, "HSET h%u", key);
        add_small_fields(s, t, true);
        break;
    case 2: /* too long for a place among the others */
        hf_sim_add(t, "HSET h%u f%u ", key, below(s, SMALL_FIELDS));
        for (unsigned n = 1 + below(s, LONG_VALUE); n > 0; n--)
            hf_sim_add(t, "x");
        break;
    case 3:
        hf_sim_add(t, "HDEL h%u", key);
        add_small_fields(s, t, false);
        break;
    case 4:
    case 5:
        hf_sim_add(t, "HINCRBY h%u f%u %u", key, below(s, SMALL_FIELDS), 1 + below(s, 9));
        break;
    case 6:
        hf_sim_add(t, "HSETNX h%u f%u %" PRIu64, key, below(s, SMALL_FIELDS), ++s->next_value);
        break;
    case 7:
        hf_sim_add(t, "HPEXPIRE h%u %u%s", key, below(s, 8) ? 20 + below(s, 800) : 0, conditions[below(s, 7)]);
        add_counted_fields(s, t, false);
        break;
    case 8:
        hf_sim_add(t, "HSETEX h%u%s", key, below(s, 3) ? "" : below(s, 2) ? " FNX" : " FXX");
        if (below(s, 4) == 0)
            hf_sim_add(t, " KEEPTTL");
        else
            hf_sim_add(t, " PX %u", 20 + below(s, 800));
        add_counted_fields(s, t, true);
        break;
    case 9:
        hf_sim_add(t, "HGETEX h%u", key);
        if (below(s, 3) == 0)
            hf_sim_add(t, " PERSIST");
        else if (below(s, 3) != 0)
            hf_sim_add(t, " PX %u", 20 + below(s, 800));
        add_counted_fields(s, t, false);
        break;
    case 10:
        hf_sim_add(t, "HPERSIST h%u", key);
        add_counted_fields(s, t, false);
        break;
    default:
        hf_sim_add(t, "HGETDEL h%u", key);
        add_counted_fields(s, t, false);
        break;
    }
}

/* Whatever its type is. */
static void write_key(struct sim *s, const struct client *c, struct hf_sim_text *t, unsigned key)
{
    unsigned other = (key + 1 + below(s, SMALL - 1)) % SMALL;

    switch (below(s, 11)) {
    case 0:
        hf_sim_add(t, "DEL h%u", key);
        break;
    case 1:
    case 2:
        hf_sim_add(t, "RENAME h%u h%u", key, other);
        break;
    case 3:
    case 4:
        hf_sim_add(t, "COPY h%u h%u%s", key, other, below(s, 2) ? " REPLACE" : "");
        break;
    case 5:
        hf_sim_add(t, "PEXPIRE h%u %u%s", key, 20 + below(s, 1000), below(s, 3) ? "" : " LT");
        break;
    case 6:
        hf_sim_add(t, "PERSIST h%u", key);
        break;
    case 7:
        hf_sim_add(t, "SET h%u %" PRIu64 "%s", key, ++s->next_value, below(s, 3) ? " NX" : " PX 200");
        break;
    case 8:
        hf_sim_add(t, "INCR h%u", key);
        break;
    case 9:
        if (c->lock.lease != 0) {
            hf_sim_add(t, "HF.LEASE ATTACH %" PRIu64 " h%u", c->lock.lease, key);
            break;
        }
        [[fallthrough]];
    default:
        hf_sim_add(t, "APPEND h%u 1", key);
        break;
    }
}

static void write_together(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    unsigned other = (key + 1 + below(s, SMALL - 1)) % SMALL, field = below(s, SMALL_FIELDS);

    switch (below(s, 4)) {
    case 0:
        hf_sim_add(t, "_exec 0 4 HINCRBY h%u f%u 1 3 RENAME h%u h%u 4 HINCRBY h%u f%u 1 2 HGETALL h%u", key, field, key,
                   other, other, field, other);
        break;
    case 1:
        hf_sim_add(t, "_exec 0 3 HDEL h%u f%u 2 HLEN h%u 4 COPY h%u h%u REPLACE 2 HGETALL h%u", key, field, key, key,
                   other, other);
        break;
    case 2:
        hf_sim_add(t, "HF.TXN IF 1 %s h%u THEN 2 4 HSET h%u f%u %" PRIu64 " 2 HLEN h%u ELSE 1 4 HSETNX h%u f%u 1",
                   below(s, 2) ? "EXISTS" : "ABSENT", key, key, field, ++s->next_value, key, other, field);
        break;
    default: /* a key that is another one before its end */
        hf_sim_add(t, "_exec 0 2 DEL h%u 4 HSET h%u f%u 7 6 HPEXPIRE h%u %u FIELDS 1 f%u 2 HGETALL h%u", key, key,
                   field, key, 20 + below(s, 300), field, key);
        break;
    }
}

static void read_small(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    static const char *const of_key[] = {"HGETALL", "HGETALL", "HLEN", "TYPE", "PTTL", "EXISTS", "HF.GETV", "GET"};
    static const char *const of_fields[] = {"HTTL", "HPTTL", "HPEXPIRETIME"};

    switch (below(s, 4)) {
    case 0:
        hf_sim_add(t, "HMGET h%u", key);
        add_fields(s, t, 0, SMALL_FIELDS, false);
        break;
    case 1:
        hf_sim_add(t, "%s h%u FIELDS %u", of_fields[below(s, 3)], key, SMALL_FIELDS);
        add_fields(s, t, 0, SMALL_FIELDS, false);
        break;
    default:
        hf_sim_add(t, "%s h%u", of_key[below(s, 8)], key);
        break;
    }
}

static void use_small(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {.len = 0};
    unsigned key = below(s, SMALL), what = below(s, 16);

    if (what < 6)
        read_small(s, &t, key);
    else if (what < 12)
        write_fields(s, &t, key);
    else if (what < 14)
        write_key(s, c, &t, key);
    else
        write_together(s, &t, key);
    hf_sim_send_text(s, c, &t);
}

/* ---- large hashes ------------------------------------------------------------------------------------- */

/* What changes it as a whole takes no longer than for a small one. */
static void replace_large(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    switch (below(s, 4)) {
    case 0:
        hf_sim_add(t, "DEL H%u", key);
        break;
    case 1:
        hf_sim_add(t, "SET H%u 1 PX 50", key);
        break;
    case 2:
        hf_sim_add(t, "COPY H%u H%u REPLACE", key, (key + 1) % LARGE);
        break;
    default:
        hf_sim_add(t, "RENAME H%u H%u", key, (key + 1) % LARGE);
        break;
    }
}

static void use_large(struct sim *s, struct client *c)
{
    unsigned key = below(s, LARGE), from = below(s, LARGE_FIELDS / RUN) * RUN, what = below(s, 40);
    bool is_growing = (hf_sim_now_ms(s) / PHASE_MS + key) % 3 != 0, is_exception = what == 15;
    struct hf_sim_text t = {.len = 0};

    if (what == 0) {
        replace_large(s, &t, key);
    } else if (what < 4) {
        hf_sim_add(&t, "HGETALL H%u", key);
    } else if (what < 8) {
        hf_sim_add(&t, "HLEN H%u", key);
    } else if (what < 12) {
        hf_sim_add(&t, "HMGET H%u", key);
        add_fields(s, &t, from, RUN, false);
    } else if (what < 15) { /* all at once */
        hf_sim_add(&t, "HPEXPIRE H%u %u FIELDS %u", key, 20 + below(s, 500), RUN);
        add_fields(s, &t, from % MORTAL_FIELDS, RUN, false);
    } else if (is_growing != is_exception) {
        hf_sim_add(&t, "HSET H%u", key);
        add_fields(s, &t, from, RUN, true);
    } else {
        hf_sim_add(&t, "HDEL H%u", key);
        add_fields(s, &t, from, RUN, false);
    }
    hf_sim_send_text(s, c, &t);
}

void hf_sim_work_hash(struct sim *s, struct client *c)
{
    if (hf_state_level(hf_replica_state(s->nodes[c->at].node)) < HF_LEVEL_FLOOR)
        return;
    for (unsigned n = below(s, 3) == 0 ? 2 + below(s, PIPELINE_MAX - 1) : 1; n > 0; n--)
        if (below(s, 3) == 0)
            use_large(s, c);
        else
            use_small(s, c);
}
