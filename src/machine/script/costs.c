/* costs.c: wraps the Lua library functions that do much work in one instruction or are unsafe, and charges steps for
 * their work. The string pattern functions are in search.c. */
#include "script/internal.h"

#include <limits.h>
#include <math.h>
#include <string.h>

#define UNPACKED_MAX    8000  /* values that a function can return */
#define COROUTINE_STEPS 1000u /* each counts its own instructions, and tells only every so many */
#define SORT_STEPS      4u    /* of a comparison */
#define FORMAT_STEPS    50u   /* of a value */
#define DIGITS_STEPS    1000u /* of a number with hundreds of digits */

/* ---- arguments ------------------------------------------------------------------------------------- */

/* Reads an integer argument ahead of the library's function. Converting a string costs steps, which are added to
 * *repeated, because that function converts it again. */
static int64_t preview_int(lua_State *L, int arg, uint64_t *repeated)
{
    const struct script_heap *heap = machine_of(L)->heap;
    uint64_t work = heap->work;
    int value = luaL_checkint(L, arg);

    *repeated += heap->work - work;
    return value;
}

static int call_previewed(lua_State *L, enum builtin which, uint64_t repeated)
{
    struct machine *m = machine_of(L);

    m->heap->work -= repeated;
    return m->builtins[which](L);
}

/* ---- tables ---------------------------------------------------------------------------------------- */

static int64_t table_length(lua_State *L)
{
    return (int)lua_objlen(L, 1);
}

/* The number of items of table 1 from the index in argument `arg` to that in the next. Not positive if there is none.
 */
static int64_t preview_range(lua_State *L, int arg, uint64_t *repeated)
{
    int64_t first;

    luaL_checktype(L, 1, LUA_TTABLE);
    first = lua_isnoneornil(L, arg) ? 1 : preview_int(L, arg, repeated);
    return (lua_isnoneornil(L, arg + 1) ? table_length(L) : preview_int(L, arg + 1, repeated)) - first + 1;
}

/* The library's own check overflows for the largest ranges. */
static int table_unpack(lua_State *L)
{
    uint64_t repeated = 0;
    int64_t n = preview_range(L, 2, &repeated);

    if (n <= 0)
        return 0;
    if (n > UNPACKED_MAX || !lua_checkstack(L, (int)n))
        return luaL_error(L, "too many results to unpack");
    spend(L, (uint64_t)n);
    return call_previewed(L, BUILTIN_UNPACK, repeated);
}

static int table_concat(lua_State *L)
{
    uint64_t repeated = 0;
    int64_t n;

    (void)luaL_optstring(L, 2, NULL); /* its error takes precedence */
    n = preview_range(L, 3, &repeated);
    if (n > 0)
        spend(L, (uint64_t)n);
    return call_previewed(L, BUILTIN_CONCAT, repeated);
}

static int table_insert(lua_State *L)
{
    uint64_t repeated = 0;
    int64_t position, n_moved;

    if (lua_gettop(L) != 3 || !lua_istable(L, 1))
        return call_builtin(L, BUILTIN_INSERT);
    position = preview_int(L, 2, &repeated);
    n_moved = table_length(L) + 1 - position;
    if (n_moved > 0)
        spend(L, n_moved <= INT_MAX ? (uint64_t)n_moved : 0);
    if (n_moved <= INT_MAX)
        return call_previewed(L, BUILTIN_INSERT, repeated);
    lua_rawseti(L, 1, (int)position); /* a position near INT_MIN moves nothing */
    return 0;
}

static int table_remove(lua_State *L)
{
    uint64_t repeated = 0;
    int64_t len, position;

    luaL_checktype(L, 1, LUA_TTABLE);
    len = table_length(L);
    position = lua_isnoneornil(L, 2) ? len : preview_int(L, 2, &repeated);
    if (position < 1 || position > len)
        return 0;
    spend(L, (uint64_t)(len - position));
    return call_previewed(L, BUILTIN_REMOVE, repeated);
}

/* Goes on as the function that this one stands for: with its arguments, and named as it is in errors. */
static int call_original(lua_State *L)
{
    return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

static int table_sort(lua_State *L)
{
    uint64_t n, steps;

    luaL_checktype(L, 1, LUA_TTABLE);
    steps = n = lua_objlen(L, 1);
    for (; n > 1; n /= 2)
        steps += SORT_STEPS * lua_objlen(L, 1);
    spend(L, steps);
    return call_original(L);
}

static int table_maxn(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    spend(L, machine_of(L)->heap->live / COLLECTED_BYTES);
    return call_original(L);
}

/* ---- strings --------------------------------------------------------------------------------------- */

static int string_rep(lua_State *L)
{
    uint64_t repeated = 0;
    size_t len;
    int64_t n;

    (void)luaL_checklstring(L, 1, &len);
    n = preview_int(L, 2, &repeated);
    if (n <= 0 || len == 0) {
        lua_pushliteral(L, "");
        return 1;
    }
    if (len > machine_of(L)->memory_max / (uint64_t)n)
        return luaL_error(L, "resulting string too large");
    spend(L, (uint64_t)n);
    return call_previewed(L, BUILTIN_REP, repeated);
}

static int string_byte(lua_State *L)
{
    int n = call_original(L);

    spend(L, (uint64_t)n);
    return n;
}

static int string_format(lua_State *L)
{
    int n = lua_gettop(L);
    uint64_t steps = FORMAT_STEPS;

    for (int i = 2; i <= n; i++) {
        double v = lua_type(L, i) == LUA_TNUMBER ? fabs(lua_tonumber(L, i)) : 0;

        steps += v != 0 && (v > 1e20 || v < 1e-20) ? DIGITS_STEPS : FORMAT_STEPS;
    }
    spend(L, steps);
    return machine_of(L)->sandbox->is_legacy ? call_original(L) : format_string(L);
}

/* ---- the rest -------------------------------------------------------------------------------------- */

static int base_collectgarbage(lua_State *L)
{
    if (strcmp(luaL_optstring(L, 1, "collect"), "count") != 0)
        spend(L, machine_of(L)->heap->live / COLLECTED_BYTES);
    return call_original(L);
}

static int coroutine_new(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TFUNCTION);
    spend(L, COROUTINE_STEPS);
    return call_original(L);
}

/* Of a text on the stack. The parser does not hold on to the name of what it reads, which the collector may free
 * meanwhile: here it stays on the stack. Bytecode could do anything. */
static int load_text(lua_State *L, int at, const char *name)
{
    size_t len;
    const char *text = lua_tolstring(L, at, &len);

    spend(L, len);
    name = (lua_pushstring(L, name), lua_tostring(L, -1));
    if (len > SCRIPT_CODE_BYTES_MAX || (len != 0 && text[0] == LUA_SIGNATURE[0])) {
        lua_pushnil(L);
        lua_pushstring(L, len > SCRIPT_CODE_BYTES_MAX ? "the code is too long" : "bytecode can not be loaded");
        return 2;
    }
    if (luaL_loadbuffer(L, text, len, name) == 0)
        return 1;
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int base_loadstring(lua_State *L)
{
    const char *text = luaL_checkstring(L, 1);

    return load_text(L, 1, luaL_optstring(L, 2, text));
}

static int base_load(lua_State *L)
{
    const char *name = luaL_optstring(L, 2, "=(load)");
    luaL_Buffer b;

    luaL_checktype(L, 1, LUA_TFUNCTION);
    lua_settop(L, 2);
    luaL_buffinit(L, &b);
    for (;;) {
        size_t len;

        lua_pushvalue(L, 1);
        lua_call(L, 0, 1);
        if (lua_isnil(L, -1))
            break;
        if (!lua_isstring(L, -1))
            return luaL_error(L, "reader function must return a string");
        (void)lua_tolstring(L, -1, &len);
        if (len == 0)
            break;
        luaL_addvalue(&b);
    }
    lua_pop(L, 1);
    luaL_pushresult(&b);
    return load_text(L, lua_gettop(L), name);
}

/* Puts function in the place of the one of this name in the table on top, which it can call. */
static void replace(lua_State *L, const char *name, lua_CFunction function)
{
    lua_getfield(L, -1, name);
    lua_pushcclosure(L, function, 1);
    lua_setfield(L, -2, name);
}

void open_costs(lua_State *L)
{
    static const luaL_Reg base[] = {
        {"unpack", table_unpack}, {"loadstring", base_loadstring}, {"load", base_load}, {NULL, NULL}};
    static const luaL_Reg table[] = {
        {"insert", table_insert}, {"remove", table_remove}, {"concat", table_concat}, {NULL, NULL}};

    set_functions(L, base);
    replace(L, "collectgarbage", base_collectgarbage);
    lua_getfield(L, -1, "table");
    set_functions(L, table);
    replace(L, "sort", table_sort);
    replace(L, "maxn", table_maxn);
    lua_pop(L, 1);
    lua_getfield(L, -1, "string");
    lua_pushcfunction(L, string_rep);
    lua_setfield(L, -2, "rep");
    replace(L, "format", string_format);
    if (!machine_of(L)->sandbox->is_legacy)
        replace(L, "byte", string_byte);
    lua_pop(L, 1);
    lua_getfield(L, -1, "coroutine");
    replace(L, "create", coroutine_new);
    replace(L, "wrap", coroutine_new);
    lua_pop(L, 1);
}
