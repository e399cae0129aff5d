/* hot.c: estimates the keys that clients of this node use most (HF.HOTKEYS) with the Space-Saving algorithm
 * (Metwally, Agrawal, El Abbadi 2005): a new key replaces the key with the lowest count.
 *
 * About SAMPLES commands per second are sampled, each weighted by the length of its sampling interval. The result
 * combines two tables: the current one and the completed one before it. */
#include "redis/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"

#include <stdio.h>
#include <stdlib.h>

#define SAMPLES        256u /* a second */
#define KEYS           256u /* of a table */
#define KEY_BYTES_MAX  512u /* longer ones are not counted */
#define KEYS_A_COMMAND 16u
#define TABLE_MS       30000u

struct hot_key {
    uint64_t hash; /* 0 = free */
    uint64_t reads, writes;
    uint8_t database;
    uint16_t len;
    uint8_t bytes[KEY_BYTES_MAX];
};

struct table {
    uint64_t began_ms, n_commands;
    /* Of keys[i], side by side for the search. The count includes what the key took over. */
    uint64_t hash[KEYS], count[KEYS];
    struct hot_key keys[KEYS];
};

struct hf_net_hot {
    struct hf_prng prng;
    uint32_t interval; /* one in so many commands is looked at */
    uint32_t skipped;  /* by the one that comes next */
    uint32_t n_looked; /* since the interval has changed */
    struct table tables[2];
    int now;
};

/* ---- counting ------------------------------------------------------------------------------------ */

/* By chance, lest a client whose commands repeat is always looked at in the same place. */
static void skip_some(struct hf_net *net)
{
    struct hf_net_hot *hot = net->hot;

    hot->skipped = 1 + (uint32_t)hf_prng_below(&hot->prng, 2 * (uint64_t)hot->interval - 1);
    net->hot_skip = hot->skipped;
}

static uint32_t place_of(struct table *t, unsigned database, struct hf_slice key)
{
    uint64_t hash = hf_hash64(key.ptr, key.len, database) | 1;
    struct hot_key *k;
    uint32_t least = 0;

    for (uint32_t i = 0; i < KEYS; i++) {
        if (t->hash[i] == hash)
            return i;
        if (t->count[i] < t->count[least])
            least = i;
    }
    k = &t->keys[least];
    k->hash = t->hash[least] = hash;
    k->reads = k->writes = 0;
    k->database = (uint8_t)database;
    k->len = (uint16_t)key.len;
    memcpy(k->bytes, key.ptr, key.len);
    return least;
}

/* Traffic that has grown since the last second makes the samples rarer at once. */
static void space_out(struct hf_net_hot *hot)
{
    if (++hot->n_looked < SAMPLES)
        return;
    hot->n_looked = 0;
    hot->interval *= 2;
}

void hf_net_hot_count(struct hf_net *net, unsigned database, const struct hf_command *command,
                      const struct hf_args *args)
{
    struct hf_net_hot *hot = net->hot;
    struct table *t = &hot->tables[hot->now];
    uint32_t at = 0, weight = hot->skipped;

    space_out(hot);
    skip_some(net);
    t->n_commands++;
    for (uint32_t n = 0; n < KEYS_A_COMMAND && hf_command_next_key(command, args, &at); n++) {
        uint32_t i;

        if (args->at[at].len == 0 || args->at[at].len > KEY_BYTES_MAX)
            continue;
        i = place_of(t, database, args->at[at]);
        t->count[i] += weight;
        if (hf_command_access(command, args, n) & HF_ACCESS_WRITE)
            t->keys[i].writes += weight;
        else
            t->keys[i].reads += weight;
    }
}

void hf_net_hot_tick(struct hf_net *net, uint64_t n_commands, uint64_t now_ms)
{
    struct hf_net_hot *hot = net->hot;

    hot->interval = 1 + (uint32_t)(n_commands / SAMPLES);
    hot->n_looked = 0;
    if (net->hot_skip > 2 * hot->interval)
        skip_some(net);
    if (now_ms - hot->tables[hot->now].began_ms < TABLE_MS)
        return;
    hot->now = !hot->now;
    memset(&hot->tables[hot->now], 0, sizeof hot->tables[hot->now]);
    hot->tables[hot->now].began_ms = now_ms;
}

/* ---- telling ------------------------------------------------------------------------------------- */

static int compare(const void *a, const void *b)
{
    const struct hot_key *x = *(struct hot_key *const *)a, *y = *(struct hot_key *const *)b;
    uint64_t nx = x->reads + x->writes, ny = y->reads + y->writes;

    return nx != ny ? (nx < ny ? 1 : -1) : (x->hash > y->hash) - (x->hash < y->hash);
}

static void tell_rate(struct hf_reply *out, const char *name, uint64_t n, uint64_t ms)
{
    char text[32];

    snprintf(text, sizeof text, "%.1f", (double)n * 1000 / (double)ms);
    hf_reply_bulk_str(out, name);
    hf_reply_double_text(out, hf_slice_str(text));
}

static void tell_key(struct hf_reply *out, const struct hot_key *k, uint64_t ms)
{
    hf_reply_map(out, 4);
    hf_reply_bulk_str(out, "key");
    hf_reply_bulk(out, hf_slice(k->bytes, k->len));
    hf_reply_bulk_str(out, "database");
    hf_reply_int(out, k->database);
    tell_rate(out, "reads", k->reads, ms);
    tell_rate(out, "writes", k->writes, ms);
}

/* Both tables as one: `sum` is a copy of the newer one with room for all of the other. */
static uint32_t join(const struct hf_net_hot *hot, struct hot_key *sum)
{
    const struct table *tables[2] = {&hot->tables[hot->now], &hot->tables[!hot->now]};
    uint32_t n = 0;

    for (int t = 0; t < 2; t++) {
        for (uint32_t i = 0; i < KEYS; i++) {
            const struct hot_key *k = &tables[t]->keys[i];
            uint32_t at = 0;

            if (k->hash == 0)
                continue;
            while (at < n && sum[at].hash != k->hash)
                at++;
            if (at == n) {
                sum[n++] = *k;
                continue;
            }
            sum[at].reads += k->reads;
            sum[at].writes += k->writes;
        }
    }
    return n;
}

void hf_net_hot_tell(struct hf_net *net, uint32_t n_max, struct hf_reply *out)
{
    const struct hf_net_hot *hot = net->hot;
    const struct table *now = &hot->tables[hot->now], *before = &hot->tables[!hot->now];
    uint64_t began_ms = before->began_ms != 0 ? before->began_ms : now->began_ms;
    uint64_t ms = net->env->boot_ms(net->env) - began_ms + 1;
    struct hot_key *sum = hf_malloc(2 * (size_t)KEYS * sizeof *sum), *order[2 * KEYS] = {NULL};
    uint32_t n = join(hot, sum);

    for (uint32_t i = 0; i < n; i++)
        order[i] = &sum[i];
    qsort(order, n, sizeof order[0], compare);
    if (n > n_max)
        n = n_max;
    hf_reply_map(out, 3);
    hf_reply_bulk_str(out, "seconds");
    hf_reply_int(out, (int64_t)(ms / 1000));
    hf_reply_bulk_str(out, "commands");
    hf_reply_int(out, (int64_t)(now->n_commands + before->n_commands));
    hf_reply_bulk_str(out, "keys");
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++)
        tell_key(out, order[i], ms);
    hf_free(sum);
}

void hf_net_hot_open(struct hf_net *net, uint64_t seed)
{
    net->hot = hf_calloc(1, sizeof *net->hot);
    hf_prng_seed(&net->hot->prng, seed);
    net->hot->interval = 1;
    net->hot->tables[0].began_ms = net->env->boot_ms(net->env);
    skip_some(net);
}
