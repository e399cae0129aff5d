/* costs.c: wraps the Lua library functions that do much work in one instruction or are unsafe, and charges steps for
 * their work. The string pattern functions are in pattern.c. */
#include "script/internal.h"

#include <math.h>
#include <string.h>

#define UNPACKED_MAX    8000  /* values that a function can return */
#define COROUTINE_STEPS 1000u /* each counts its own instructions, and tells only every so many */
#define SORT_STEPS      4u    /* of a comparison */
#define FORMAT_STEPS    50u   /* of a value */
#define DIGITS_STEPS    1000u /* of a number with hundreds of digits */
#define COLLECTED_BYTES 64u   /* that are looked at in a step */

/* ---- tables ---------------------------------------------------------------------------------------- */

/* The library's own overflows for the largest ranges. */
static int table_unpack(lua_State *L)
{
    lua_Number first, last;
    int n;

    luaL_checktype(L, 1, LUA_TTABLE);
    first = luaL_opt(L, luaL_checkint, 2, 1);
    last = luaL_opt(L, luaL_checkint, 3, (int)lua_objlen(L, 1));
    if (first > last)
        return 0;
    if (last - first >= UNPACKED_MAX || !lua_checkstack(L, (int)(last - first) + 1))
        return luaL_error(L, "too many results to unpack");
    n = (int)(last - first) + 1;
    spend(L, (uint64_t)n);
    for (int i = 0; i < n; i++)
        lua_rawgeti(L, 1, (int)first + i);
    return n;
}

static void move_items(lua_State *L, int from, int to, int n)
{
    bool is_up = to > from;

    spend(L, n > 0 ? (uint64_t)n : 0);
    for (int i = 0; i < n; i++) {
        int at = is_up ? n - 1 - i : i;

        lua_rawgeti(L, 1, from + at);
        lua_rawseti(L, 1, to + at);
    }
}

static int table_insert(lua_State *L)
{
    int end, at;

    luaL_checktype(L, 1, LUA_TTABLE);
    end = (int)lua_objlen(L, 1) + 1;
    at = end;
    switch (lua_gettop(L)) {
    case 2:
        break;
    case 3:
        at = luaL_checkint(L, 2);
        if (at < end)
            move_items(L, at, at + 1, end - at);
        break;
    default:
        return luaL_error(L, "wrong number of arguments to 'insert'");
    }
    lua_rawseti(L, 1, at);
    return 0;
}

static int table_remove(lua_State *L)
{
    int end, at;

    luaL_checktype(L, 1, LUA_TTABLE);
    end = (int)lua_objlen(L, 1);
    at = luaL_optint(L, 2, end);
    if (at < 1 || at > end)
        return 0;
    lua_rawgeti(L, 1, at);
    move_items(L, at + 1, at, end - at);
    lua_pushnil(L);
    lua_rawseti(L, 1, end);
    return 1;
}

static int table_concat(lua_State *L)
{
    size_t between_len;
    const char *between = luaL_optlstring(L, 2, "", &between_len);
    luaL_Buffer b;
    int from, to;

    luaL_checktype(L, 1, LUA_TTABLE);
    from = luaL_optint(L, 3, 1);
    to = luaL_opt(L, luaL_checkint, 4, (int)lua_objlen(L, 1));
    if (to >= from)
        spend(L, (uint64_t)((int64_t)to - from) + 1);
    luaL_buffinit(L, &b);
    for (int64_t i = from; i <= to; i++) {
        lua_rawgeti(L, 1, (int)i);
        if (!lua_isstring(L, -1))
            return luaL_error(L, "invalid value (%s) at index %d in table for 'concat'", luaL_typename(L, -1), (int)i);
        luaL_addvalue(&b);
        if (i != to)
            luaL_addlstring(&b, between, between_len);
    }
    luaL_pushresult(&b);
    return 1;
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
    size_t len;
    const char *s = luaL_checklstring(L, 1, &len);
    int n = luaL_checkint(L, 2);
    luaL_Buffer b;

    if (n <= 0 || len == 0) {
        lua_pushliteral(L, "");
        return 1;
    }
    if (len > machine_of(L)->memory_max / (unsigned)n)
        return luaL_error(L, "resulting string too large");
    spend(L, (uint64_t)n);
    luaL_buffinit(L, &b);
    while (n-- > 0)
        luaL_addlstring(&b, s, len);
    luaL_pushresult(&b);
    return 1;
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
