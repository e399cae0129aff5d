/* core.c: changes to the core of Lua 5.1 that its API cannot express. The linker redirects five internal functions of
 * the static library to this file (--wrap, see meson.build). A legacy machine gets the library's own behaviour.
 *
 * - Strings are hashed over all bytes. Lua samples at most 32, so that documents of one length that differ only in an
 *   id collide, and loading n of them takes n * n comparisons. Redis hashes all bytes too.
 * - Hashing, and the empty table positions that `next` skips, count as steps.
 * - From HF_LEVEL_COLLECTOR, so do the cycles of the collector and the resizing of tables.
 * - The tables of the sandbox are read-only. A metatable cannot protect existing fields.
 *
 * The hash formula and the table of interned strings are the design of Lua 5.1, by Lua.org, PUC-Rio. */
#include "script/core.h"

#include "base/assert.h"

#include <math.h>
#include <string.h>

#define HASHED_BYTES_A_STEP 8u
#define SLOTS_A_STEP        8u
#define SMALL_TABLE_SLOTS   128u /* skipping these costs no more than the call of `next` */

struct core_string *WRAP(luaS_newlstr)(lua_State *L, const char *bytes, size_t len);
struct core_string *REAL(luaS_newlstr)(lua_State *L, const char *bytes, size_t len);
int WRAP(luaH_next)(lua_State *L, struct core_table *t, struct core_value *key);
int REAL(luaH_next)(lua_State *L, struct core_table *t, struct core_value *key);
struct core_value *WRAP(luaH_set)(lua_State *L, struct core_table *t, const struct core_value *key);
struct core_value *REAL(luaH_set)(lua_State *L, struct core_table *t, const struct core_value *key);
struct core_value *WRAP(luaH_setnum)(lua_State *L, struct core_table *t, int key);
struct core_value *REAL(luaH_setnum)(lua_State *L, struct core_table *t, int key);
void WRAP(luaC_step)(lua_State *L);
void REAL(luaC_step)(lua_State *L);

static struct core_global *global_of(lua_State *L)
{
    return state_of(L)->global;
}

/* ---- strings --------------------------------------------------------------------------------------- */

/* The hash determines the order of traversal of a table, and is therefore replicated. */
static unsigned hash_text(struct hf_slice text)
{
    unsigned hash = (unsigned)text.len;

    for (size_t i = text.len; i-- != 0;)
        hash ^= 32 * hash + hash / 4 + text.ptr[i];
    return hash;
}

static struct core_string **chain_of(const struct core_global *g, unsigned hash)
{
    return g->buckets + (hash & (unsigned)(g->n_buckets - 1));
}

/* Each string that is examined costs a step. */
static struct core_string *find_interned(const struct core_global *g, struct hf_slice text, unsigned hash)
{
    struct core_string *s = *chain_of(g, hash);
    uint64_t n_passed = 0;

    for (; s && !(s->hash == hash && hf_slice_eq(hf_slice(s + 1, s->len), text)); s = s->next)
        n_passed++;
    g->machine->heap->work += text.len / HASHED_BYTES_A_STEP + n_passed + (s != NULL);
    return s;
}

/* Returns a string that has no colour and is in no chain. */
static struct core_string *copy_text(lua_State *L, struct hf_slice text, unsigned hash)
{
    struct core_string *s = luaM_realloc_(L, NULL, 0, sizeof *s + text.len + 1);
    char *bytes = (char *)(s + 1);

    *s = (struct core_string){.type = LUA_TSTRING, .hash = hash, .len = text.len};
    bytes[text.len] = 0;
    if (text.len != 0)
        memcpy(bytes, text.ptr, text.len);
    return s;
}

/* The library's function cannot do any part of this, since it takes no hash. */
struct core_string *WRAP(luaS_newlstr)(lua_State *L, const char *bytes, size_t len)
{
    struct core_global *g = global_of(L);
    struct hf_slice text = hf_slice(bytes, len);
    struct core_string *s;
    unsigned hash;
    bool is_new;

    if (g->machine->sandbox->is_legacy)
        return REAL(luaS_newlstr)(L, bytes, len);
    hash = hash_text(text);
    s = find_interned(g, text, hash);
    is_new = !s;
    if (is_new) {
        s = copy_text(L, text, hash);
        s->next = *chain_of(g, hash);
        *chain_of(g, hash) = s;
        g->n_strings++;
    }
    /* The current white protects a string from a sweep in progress. */
    if (is_new || (s->marked & WHITE_BITS))
        s->marked = (uint8_t)((s->marked & ~WHITE_BITS) | (g->white & WHITE_BITS));
    if (is_new && g->n_strings > (uint32_t)g->n_buckets)
        luaS_resize(L, 2 * g->n_buckets);
    return s;
}

/* ---- traversal ------------------------------------------------------------------------------------- */

static size_t count_slots(const struct core_table *t)
{
    return (size_t)t->n_array + ((size_t)1 << t->log_n_nodes);
}

/* The position of a key in the order of `next`. SIZE_MAX: the key was deleted and collected. */
static size_t find_slot(struct core_table *t, const struct core_value *key)
{
    uintptr_t value = (uintptr_t)luaH_get(t, key);
    size_t in_array = (value - (uintptr_t)t->array) / sizeof *t->array;
    size_t in_nodes = (value - (uintptr_t)t->nodes) / sizeof *t->nodes;

    if (in_array < (size_t)t->n_array)
        return in_array;
    return in_nodes < (size_t)1 << t->log_n_nodes ? (size_t)t->n_array + in_nodes : SIZE_MAX;
}

int WRAP(luaH_next)(lua_State *L, struct core_table *t, struct core_value *key)
{
    const struct machine *m = global_of(L)->machine;
    size_t from, to;
    int is_found;

    if (m->sandbox->is_legacy || count_slots(t) <= SMALL_TABLE_SLOTS)
        return REAL(luaH_next)(L, t, key);
    from = key->type == LUA_TNIL ? 0 : find_slot(t, key);
    is_found = REAL(luaH_next)(L, t, key);
    to = is_found ? find_slot(t, key) : count_slots(t);
    if (from < to && to != SIZE_MAX)
        m->heap->work += (to - from) / SLOTS_A_STEP;
    return is_found;
}

/* ---- managing memory ------------------------------------------------------------------------------- */

/* A cycle traverses the whole heap, and changes the current white once. At the default pace, the allocations since the
 * last cycle have already paid for that, so only a script that changes the pace is charged here. */
void WRAP(luaC_step)(lua_State *L)
{
    struct core_global *g = global_of(L);
    struct machine *m = g->machine;
    uint64_t due = m->collected_at + g->bytes / COLLECTED_BYTES;
    uint8_t white = g->white;

    if (m->counts_collector && m->heap->work > m->steps_end) {
        g->collect_at = SIZE_MAX; /* the next check of the budget can be a thousand cycles away */
        return;
    }
    REAL(luaC_step)(L);
    if (m->counts_collector && g->white != white) {
        if (m->heap->work < due)
            m->heap->work = due;
        m->collected_at = m->heap->work;
    }
}

/* Lua counts the items of the array whenever it replaces the nodes, which a script can cause with every new key. */
static void charge_resize(const struct machine *m, const struct core_table *t, const struct core_node *old_nodes)
{
    if (t->nodes != old_nodes && m->counts_collector && (size_t)t->n_array > SMALL_TABLE_SLOTS)
        m->heap->work += (size_t)t->n_array / SLOTS_A_STEP;
}

/* ---- read-only tables ------------------------------------------------------------------------------ */

void make_read_only(lua_State *L, int at)
{
    struct sandbox *sandbox = machine_of(L)->sandbox;
    uintptr_t address = (uintptr_t)lua_topointer(L, at);

    HF_ASSERT(sandbox->n_read_only < SANDBOX_TABLES_MAX);
    sandbox->read_only[sandbox->n_read_only++] = address;
    if (address > sandbox->read_only_last)
        sandbox->read_only_last = address;
}

/* `key` may be NULL. */
static void check_writable(lua_State *L, const struct core_table *t, const struct core_value *key)
{
    const struct machine *m = global_of(L)->machine;

    if ((uintptr_t)t > m->sandbox->read_only_last || m->is_unlocked)
        return;
    if (m->sandbox->is_program && key && key->type == LUA_TSTRING && t == state_of(L)->globals.as.object)
        luaG_runerror(L, "cannot assign the global '%s': declare it local, or make it a field of the returned table",
                      (const char *)((const struct core_string *)key->as.object + 1));
    for (unsigned i = 0; i < m->sandbox->n_read_only; i++)
        if (m->sandbox->read_only[i] == (uintptr_t)t)
            luaG_runerror(L, ERR_READ_ONLY_TABLE);
}

static void end_write(struct machine *m, const struct core_table *t, const struct core_node *old_nodes,
                      const struct core_value *key, const struct core_value *value)
{
    m->written = NULL;
    charge_resize(m, t, old_nodes);
    if (m->counts_chains && t->log_n_nodes != 0)
        chains_note_write(m, t, key, value);
}

struct core_value *WRAP(luaH_set)(lua_State *L, struct core_table *t, const struct core_value *key)
{
    struct machine *m = global_of(L)->machine;
    const struct core_node *nodes = t->nodes;
    bool is_refused = key->type == LUA_TNIL || (key->type == LUA_TNUMBER && isnan(key->as.number));
    struct core_value *value;

    check_writable(L, t, key);
    m->written = is_refused ? NULL : t; /* an error would leave it set */
    value = REAL(luaH_set)(L, t, key);
    end_write(m, t, nodes, key, value);
    return value;
}

struct core_value *WRAP(luaH_setnum)(lua_State *L, struct core_table *t, int key)
{
    struct machine *m = global_of(L)->machine;
    const struct core_node *nodes = t->nodes;
    struct core_value *value;

    check_writable(L, t, NULL);
    m->written = t;
    value = REAL(luaH_setnum)(L, t, key);
    end_write(m, t, nodes, &(struct core_value){.as.number = key, .type = LUA_TNUMBER}, value);
    return value;
}

/* ---- functions ------------------------------------------------------------------------------------- */

void set_c_function(lua_State *L, lua_CFunction function)
{
    struct core_c_closure *closure = state_of(L)->top[-1].as.object;

    HF_ASSERT(closure->function == lua_tocfunction(L, -1));
    closure->function = function;
}

/* ---- verification ---------------------------------------------------------------------------------- */

void check_core(lua_State *L)
{
    static const char text[] = "a text that is long enough for Lua to sample only a part of its bytes";
    const struct core_string *s;
    const struct core_table *t;

    HF_ASSERT(global_of(L)->machine == machine_of(L));
    HF_ASSERT(global_of(L)->bytes / 1024 == (size_t)lua_gc(L, LUA_GCCOUNT, 0));
    HF_ASSERT(state_of(L)->hook == lua_gethook(L) && state_of(L)->hook_period == lua_gethookcount(L));
    lua_pushstring(L, text);
    s = (const struct core_string *)(const void *)lua_tostring(L, -1) - 1;
    HF_ASSERT(s->len == sizeof text - 1 && s->hash == hash_text(hf_slice_str(text)));
    lua_createtable(L, 3, 16);
    t = lua_topointer(L, -1);
    HF_ASSERT(t->n_array == 3 && count_slots(t) == 3 + 16 && t->last_free == t->nodes + 16);
    lua_pop(L, 2);
}
