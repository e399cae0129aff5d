/* work_items.c: the list, set and sorted set workloads. Keys of small collections occasionally hold another type. One
 * large collection of each type grows to a tree of several levels and shrinks again. List elements are unique, so a
 * lost, duplicated or reordered one is visible. audit.c checks the replies. */
#include "sim/sim.h"

#include <inttypes.h>

#define SMALL    3u /* keys of a type */
#define LARGE    9u /* number of the large one */
#define MEMBERS  12u
#define SCORES   6u /* few: members of equal scores have an order as well */
#define RUN      8u /* elements of the large one in a command; so long that they fill several nodes */
#define RUNS     30u
#define LONG     50 /* digits */
#define PHASE_MS 4000u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static const char *side(struct sim *s)
{
    return below(s, 2) ? "LEFT" : "RIGHT";
}

static bool is_growing(const struct sim *s)
{
    return hf_sim_now_ms(s) / PHASE_MS % 3 != 2;
}

/* What is done to keys of any type. `type`: the letter that their names begin with. */
static void use_key(struct sim *s, struct hf_sim_text *t, char type, unsigned key)
{
    unsigned other = (key + 1 + below(s, SMALL - 1)) % SMALL;

    switch (below(s, 9)) {
    case 0:
        hf_sim_add(t, "DEL %c%u", type, key);
        break;
    case 1:
        hf_sim_add(t, "RENAME %c%u %c%u", type, key, type, other);
        break;
    case 2:
        hf_sim_add(t, "COPY %c%u %c%u%s", type, key, type, other, below(s, 2) ? " REPLACE" : "");
        break;
    case 3:
        hf_sim_add(t, "PEXPIRE %c%u %u", type, key, 20 + below(s, 1000));
        break;
    case 4:
        hf_sim_add(t, "PERSIST %c%u", type, key);
        break;
    case 5:
        hf_sim_add(t, "SET %c%u 1 PX 100", type, key);
        break;
    case 6:
        hf_sim_add(t, "TYPE %c%u", type, key);
        break;
    case 7:
        hf_sim_add(t, "_versions %c%u %c%u", type, key, type, other);
        break;
    default:
        hf_sim_add(t, "HF.GETV %c%u", type, key);
        break;
    }
}

/* One command, or several without waiting for their answers. */
static void work(struct sim *s, struct client *c, char type,
                 void (*use_small)(struct sim *s, struct hf_sim_text *t, unsigned key),
                 void (*use_large)(struct sim *s, struct hf_sim_text *t))
{
    if (hf_state_level(hf_replica_state(s->nodes[c->at].node)) < HF_LEVEL_FLOOR)
        return;
    for (unsigned n = below(s, 3) == 0 ? 2 + below(s, PIPELINE_MAX - 1) : 1; n > 0; n--) {
        struct hf_sim_text t = {.len = 0};
        unsigned what = below(s, 20);

        if (what < 4)
            use_large(s, &t);
        else if (what == 4)
            use_key(s, &t, type, below(s, SMALL));
        else
            use_small(s, &t, below(s, SMALL));
        hf_sim_send_text(s, c, &t);
    }
}

/* ---- lists -------------------------------------------------------------------------------------------- */

static void push(struct sim *s, struct hf_sim_text *t, unsigned key, unsigned n)
{
    hf_sim_add(t, "%s Q%u", below(s, 3) ? "LPUSH" : "RPUSH", key);
    for (; n > 0; n--)
        hf_sim_add(t, " %0*" PRIu64, key == LARGE ? LONG : 1, ++s->next_value);
}

/* In the middle: one that was pushed a short time ago. */
static void change_list(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    uint64_t recent = s->next_value - below(s, 40);

    switch (below(s, 4)) {
    case 0:
        hf_sim_add(t, "LREM Q%u %d %" PRIu64, key, (int)below(s, 3) - 1, recent);
        break;
    case 1:
        hf_sim_add(t, "LSET Q%u %d %" PRIu64, key, (int)below(s, 8) - 4, ++s->next_value);
        break;
    case 2:
        hf_sim_add(t, "LINSERT Q%u %s %" PRIu64 " %" PRIu64, key, below(s, 2) ? "BEFORE" : "AFTER", recent,
                   s->next_value + 1);
        s->next_value++;
        break;
    default:
        hf_sim_add(t, "LTRIM Q%u %d %d", key, (int)below(s, 6) - 3, (int)below(s, 16) - 4);
        break;
    }
}

static void use_list(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    unsigned other = below(s, SMALL);

    switch (below(s, 14)) {
    case 0:
    case 1:
    case 2:
        push(s, t, key, 1 + below(s, 4));
        break;
    case 3:
    case 4:
        hf_sim_add(t, "%s Q%u", below(s, 3) ? "RPOP" : "LPOP", key);
        break;
    case 5:
        hf_sim_add(t, "%s Q%u %u", below(s, 2) ? "RPOP" : "LPOP", key, below(s, 5));
        break;
    case 6:
    case 7:
        hf_sim_add(t, "LMOVE Q%u Q%u %s %s", key, other, side(s), side(s));
        break;
    case 8:
        hf_sim_add(t, "RPOPLPUSH Q%u Q%u", key, other);
        break;
    case 9:
        change_list(s, t, key);
        break;
    case 10:
        hf_sim_add(t, "_exec 0 5 LMOVE Q%u Q%u RIGHT LEFT 2 LPOP Q%u 4 LRANGE Q%u 0 -1", key, other, key, other);
        break;
    case 11:
        hf_sim_add(t, "%s Q%u", below(s, 2) ? "LLEN" : "GET", key);
        break;
    case 12:
        hf_sim_add(t, "LINDEX Q%u %d", key, (int)below(s, 8) - 4);
        break;
    default:
        hf_sim_add(t, "LRANGE Q%u 0 -1", key);
        break;
    }
}

static void use_long_list(struct sim *s, struct hf_sim_text *t)
{
    unsigned what = below(s, 16);

    if (what == 0)
        hf_sim_add(t, "LRANGE Q%u 0 -1", LARGE);
    else if (what < 3)
        hf_sim_add(t, "LINDEX Q%u %u", LARGE, below(s, RUN * RUNS));
    else if (what == 3)
        hf_sim_add(t, "LMOVE Q%u Q%u %s %s", LARGE, LARGE, side(s), side(s));
    else if (what == 4)
        hf_sim_add(t, "LTRIM Q%u %u %u", LARGE, below(s, RUN), RUN * RUNS);
    else if (is_growing(s))
        push(s, t, LARGE, RUN);
    else
        hf_sim_add(t, "%s Q%u %u", below(s, 2) ? "RPOP" : "LPOP", LARGE, 2 * RUN);
}

void hf_sim_work_queue(struct sim *s, struct client *c)
{
    work(s, c, 'Q', use_list, use_long_list);
}

/* ---- sets --------------------------------------------------------------------------------------------- */

static void add_members(struct hf_sim_text *t, unsigned from, unsigned n, int digits)
{
    for (unsigned i = 0; i < n; i++)
        hf_sim_add(t, " m%0*u", digits, from + i);
}

static void use_set(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    unsigned member = below(s, MEMBERS), other = below(s, SMALL);

    switch (below(s, 12)) {
    case 0:
    case 1:
    case 2:
        hf_sim_add(t, "SADD A%u", key);
        add_members(t, member, 1 + below(s, 4), 1);
        break;
    case 3:
        hf_sim_add(t, "SREM A%u", key);
        add_members(t, member, 1 + below(s, 3), 1);
        break;
    case 4:
    case 5:
        hf_sim_add(t, "SPOP A%u", key);
        break;
    case 6:
        hf_sim_add(t, "SPOP A%u %u", key, below(s, 5));
        break;
    case 7:
    case 8:
        hf_sim_add(t, "SMOVE A%u A%u m%u", key, other, member);
        break;
    case 9: /* reads draw as well, and each command of a transaction after the one before it */
        hf_sim_add(t, "_exec 0 2 SPOP A%u 2 SCARD A%u 3 SPOP A%u 2 2 SMEMBERS A%u", key, key, other, key);
        break;
    case 10:
        hf_sim_add(t, "SISMEMBER A%u m%u", key, member);
        break;
    default:
        hf_sim_add(t, "%s A%u", below(s, 3) ? "SMEMBERS" : "SCARD", key);
        break;
    }
}

static void use_large_set(struct sim *s, struct hf_sim_text *t)
{
    unsigned what = below(s, 8);

    if (what == 0) {
        hf_sim_add(t, "SMEMBERS A%u", LARGE);
    } else if (what < 3) {
        hf_sim_add(t, "SPOP A%u", LARGE);
    } else if (is_growing(s)) {
        hf_sim_add(t, "SADD A%u", LARGE);
        add_members(t, RUN * below(s, RUNS), RUN, LONG);
    } else {
        hf_sim_add(t, "SPOP A%u %u", LARGE, 2 * RUN);
    }
}

void hf_sim_work_set(struct sim *s, struct client *c)
{
    work(s, c, 'A', use_set, use_large_set);
}

/* ---- sorted sets -------------------------------------------------------------------------------------- */

static void add_scores(struct sim *s, struct hf_sim_text *t, unsigned from, unsigned n, int digits)
{
    for (unsigned i = 0; i < n; i++)
        hf_sim_add(t, " %d m%0*u", (int)below(s, SCORES) - 1, digits, from + i);
}

static void use_zset(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    static const char *const options[] = {"", "", "", " NX", " XX", " GT", " LT CH", " CH"};
    unsigned member = below(s, MEMBERS);

    switch (below(s, 14)) {
    case 0:
    case 1:
    case 2:
        hf_sim_add(t, "ZADD Z%u%s", key, options[below(s, 8)]);
        add_scores(s, t, member, 1 + below(s, 4), 1);
        break;
    case 3:
    case 4:
        hf_sim_add(t, "ZINCRBY Z%u %d m%u", key, (int)below(s, 5) - 2, member);
        break;
    case 5:
        hf_sim_add(t, "ZADD Z%u INCR%s %d m%u", key, options[3 + below(s, 3)], (int)below(s, 5) - 2, member);
        break;
    case 6:
    case 7:
        hf_sim_add(t, "%s Z%u", below(s, 3) ? "ZPOPMIN" : "ZPOPMAX", key);
        break;
    case 8:
        hf_sim_add(t, "%s Z%u %u", below(s, 2) ? "ZPOPMIN" : "ZPOPMAX", key, below(s, 4));
        break;
    case 9:
        hf_sim_add(t, "ZREM Z%u", key);
        add_members(t, member, 1 + below(s, 3), 1);
        break;
    case 10:
        hf_sim_add(t, "_exec 0 2 ZPOPMIN Z%u 4 ZADD Z%u 9 m%u 4 ZRANGE Z%u 0 -1", key, key, member, key);
        break;
    case 11:
        hf_sim_add(t, "%s Z%u m%u", below(s, 2) ? "ZRANK" : "ZSCORE", key, member);
        break;
    case 12:
        hf_sim_add(t, "ZCARD Z%u", key);
        break;
    default:
        hf_sim_add(t, "ZRANGE Z%u %d %d%s", key, (int)below(s, 6) - 3, (int)below(s, 16) - 4,
                   below(s, 3) ? " WITHSCORES" : "");
        break;
    }
}

static void use_large_zset(struct sim *s, struct hf_sim_text *t)
{
    unsigned what = below(s, 14), from = below(s, RUN * RUNS);

    if (what == 0) {
        hf_sim_add(t, "ZRANGE Z%u 0 -1 WITHSCORES", LARGE);
    } else if (what == 1) {
        hf_sim_add(t, "ZRANGE Z%u %u %u", LARGE, from, from + 10);
    } else if (what == 2) {
        hf_sim_add(t, "ZRANK Z%u m%0*u", LARGE, LONG, from);
    } else if (what < 5) {
        hf_sim_add(t, "ZINCRBY Z%u 1 m%0*u", LARGE, LONG, from);
    } else if (is_growing(s)) {
        hf_sim_add(t, "ZADD Z%u", LARGE);
        add_scores(s, t, from, RUN, LONG);
    } else {
        hf_sim_add(t, "%s Z%u %u", below(s, 2) ? "ZPOPMIN" : "ZPOPMAX", LARGE, 2 * RUN);
    }
}

void hf_sim_work_zset(struct sim *s, struct client *c)
{
    work(s, c, 'Z', use_zset, use_large_zset);
}
