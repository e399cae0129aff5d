/* chains.c: counts the collisions in Lua's tables as steps, from HF_LEVEL_WORK on.
 *
 * The keys with one position form a chain, which every lookup follows. A script can choose keys that all have the same
 * position, so that one instruction takes as long as the table is large. Lookups are not slowed down for that: only
 * insertions and resizes measure their chains, and lookups are counted once a run has made a long one.
 *
 * The positions of keys are the design of Lua 5.1, by Lua.org, PUC-Rio. */
#include "script/core.h"

#include "base/assert.h"
#include "base/mem.h"

#include <string.h>

#define SHORT_CHAIN   32u /* random keys make no longer one */
#define NODES_A_STEP  3u
#define BORDER_PROBES 64u /* of the search for a table's length */

const struct core_value *WRAP(luaH_get)(struct core_table *t, const struct core_value *key);
const struct core_value *REAL(luaH_get)(struct core_table *t, const struct core_value *key);
const struct core_value *WRAP(luaH_getnum)(struct core_table *t, int key);
const struct core_value *REAL(luaH_getnum)(struct core_table *t, int key);
const struct core_value *WRAP(luaH_getstr)(struct core_table *t, struct core_string *key);
const struct core_value *REAL(luaH_getstr)(struct core_table *t, struct core_string *key);
int WRAP(luaH_getn)(struct core_table *t);
int REAL(luaH_getn)(struct core_table *t);

/* The machine of this thread, while it has a long chain. The functions for lookups receive no state. */
static thread_local struct machine *crowded;

void chains_resume(struct machine *m)
{
    crowded = m != NULL && m->longest_chain != 0 ? m : NULL;
}

static size_t count_nodes(const struct core_table *t)
{
    return (size_t)1 << t->log_n_nodes;
}

static size_t position_of(const struct core_value *key, size_t n_nodes)
{
    uint32_t odd = (uint32_t)(n_nodes - 1) | 1;
    uint64_t bits;

    if (key->type == LUA_TSTRING)
        return ((const struct core_string *)key->as.object)->hash & (n_nodes - 1);
    if (key->type == LUA_TBOOLEAN)
        return (unsigned)key->as.boolean & (n_nodes - 1);
    if (key->type != LUA_TNUMBER)
        return (uint32_t)(uintptr_t)key->as.object % odd;
    memcpy(&bits, &key->as.number, sizeof bits);
    return key->as.number != 0 ? (uint32_t)(bits + (bits >> 32)) % odd : 0;
}

static bool is_in_array(const struct core_table *t, const struct core_value *key)
{
    return key->type == LUA_TNUMBER && key->as.number >= 1 && key->as.number <= t->n_array &&
           (int)key->as.number == key->as.number;
}

static bool may_have_long_chain(const struct core_table *t, const struct core_value *key)
{
    return count_nodes(t) > SHORT_CHAIN && key->type != LUA_TNIL && !is_in_array(t, key);
}

static void note_length(struct machine *m, uint32_t length)
{
    if (length <= SHORT_CHAIN || length <= m->longest_chain)
        return;
    m->longest_chain = length;
    chains_resume(m);
}

/* Counts the chain of this key. Returns true if it has this value. */
static bool follow(struct machine *m, const struct core_table *t, const struct core_value *key,
                   const struct core_value *value)
{
    uint32_t length = 0;
    bool is_found = false;

    for (const struct core_node *n = t->nodes + position_of(key, count_nodes(t)); n != NULL; n = n->next) {
        is_found = is_found || &n->value == value;
        length++;
    }
    note_length(m, length);
    if (length > SHORT_CHAIN)
        m->heap->work += 2 * length / NODES_A_STEP; /* Lua follows it too */
    return is_found;
}

static __attribute__((noinline)) void count_lookup(const struct core_table *t, struct core_value key)
{
    if (may_have_long_chain(t, &key))
        (void)follow(crowded, t, &key, NULL);
}

void chains_note_write(struct machine *m, const struct core_table *t, const struct core_value *key,
                       const struct core_value *value)
{
    bool is_found;

    if ((value->type != LUA_TNIL && m->longest_chain == 0) || !may_have_long_chain(t, key))
        return;
    is_found = follow(m, t, key, value);
    HF_ASSERT(is_found); /* otherwise this library computes other positions */
}

/* Keys that had different positions can have the same one among the new nodes. Lua then inserts them all in one
 * instruction, each after a lookup, so their steps are counted beforehand. */
void chains_note_allocation(struct machine *m, size_t bytes)
{
    const struct core_table *t = m->written;
    size_t n_nodes = bytes / sizeof(struct core_node);
    uint32_t *lengths;

    if (bytes % sizeof(struct core_node) != 0 || n_nodes <= SHORT_CHAIN || (n_nodes & (n_nodes - 1)) != 0)
        return; /* the array, whose size is a power of two */
    lengths = hf_calloc(n_nodes, sizeof *lengths);
    for (const struct core_node *n = t->nodes; n < t->nodes + count_nodes(t); n++) {
        uint32_t length =
            n->value.type != LUA_TNIL && !is_in_array(t, &n->key) ? ++lengths[position_of(&n->key, n_nodes)] : 0;

        note_length(m, length);
        if (length > SHORT_CHAIN)
            m->heap->work += length / NODES_A_STEP;
    }
    hf_free(lengths);
}

const struct core_value *WRAP(luaH_get)(struct core_table *t, const struct core_value *key)
{
    if (crowded)
        count_lookup(t, *key);
    return REAL(luaH_get)(t, key);
}

const struct core_value *WRAP(luaH_getnum)(struct core_table *t, int key)
{
    if (crowded)
        count_lookup(t, (struct core_value){.as.number = key, .type = LUA_TNUMBER});
    return REAL(luaH_getnum)(t, key);
}

const struct core_value *WRAP(luaH_getstr)(struct core_table *t, struct core_string *key)
{
    if (crowded)
        count_lookup(t, (struct core_value){.as.object = key, .type = LUA_TSTRING});
    return REAL(luaH_getstr)(t, key);
}

int WRAP(luaH_getn)(struct core_table *t)
{
    if (crowded && count_nodes(t) > SHORT_CHAIN)
        crowded->heap->work += BORDER_PROBES + hf_min_u64(crowded->longest_chain, count_nodes(t)) / NODES_A_STEP;
    return REAL(luaH_getn)(t);
}
