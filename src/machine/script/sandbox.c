/* sandbox.c: the globals of a script: those that Redis provides, except any that could reach outside the script. They
 * are reset for each run, so no other run sees a change to them. */
#include "script/internal.h"

#define PCALL_STEPS 50u          /* with an error that it catches */
#define READ_ONLY   "__readonly" /* in metatables of what a script may not add to */

void set_functions(lua_State *L, const luaL_Reg *functions)
{
    for (; functions->name; functions++) {
        lua_pushcfunction(L, functions->func);
        lua_setfield(L, -2, functions->name);
    }
}

static void open_library(lua_State *L, const char *name, lua_CFunction open)
{
    lua_pushcfunction(L, open);
    lua_pushstring(L, name);
    lua_call(L, 1, 0);
}

/* ---- what may not be changed ----------------------------------------------------------------------- */

static int refuse_new(lua_State *L)
{
    return luaL_error(L, ERR_READ_ONLY_TABLE);
}

static int refuse_absent(lua_State *L)
{
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'",
                      lua_isstring(L, 2) ? lua_tostring(L, 2) : luaL_typename(L, 2));
}

/* Of the table on top of the stack. In a legacy sandbox, only the metatable protects it: fields that exist can change.
 */
static void protect(lua_State *L, bool is_globals)
{
    lua_createtable(L, 0, 4);
    lua_pushcfunction(L, refuse_new);
    lua_setfield(L, -2, "__newindex");
    if (is_globals) {
        lua_pushcfunction(L, refuse_absent);
        lua_setfield(L, -2, "__index");
    }
    lua_pushboolean(L, 1);
    lua_setfield(L, -2, READ_ONLY);
    if (!machine_of(L)->sandbox->is_legacy) {
        make_read_only(L, -1);
        make_read_only(L, -2);
    }
    lua_setmetatable(L, -2);
}

/* Raises when argument 1 is such a table. */
static void check_change(lua_State *L)
{
    if (!luaL_getmetafield(L, 1, READ_ONLY))
        return;
    lua_pushliteral(L, ERR_READ_ONLY_TABLE);
    lua_error(L);
}

static int guarded_rawset(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checkany(L, 2);
    luaL_checkany(L, 3);
    lua_settop(L, 3);
    check_change(L);
    lua_rawset(L, 1);
    return 1;
}

static int guarded_setmetatable(lua_State *L)
{
    int type = lua_type(L, 2);

    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_argcheck(L, type == LUA_TNIL || type == LUA_TTABLE, 2, "nil or table expected");
    check_change(L);
    if (luaL_getmetafield(L, 1, "__metatable"))
        luaL_error(L, "cannot change a protected metatable");
    lua_settop(L, 2);
    lua_setmetatable(L, 1);
    return 1;
}

/* ---- errors ---------------------------------------------------------------------------------------- */

/* Errors of commands are tables; pcall has always given their text. */
static int plain_pcall(lua_State *L)
{
    int status;

    luaL_checkany(L, 1);
    spend(L, PCALL_STEPS);
    status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
    if (status != 0 && lua_istable(L, -1)) {
        lua_getfield(L, -1, "err");
        if (lua_isstring(L, -1))
            lua_replace(L, -2);
        else
            lua_pop(L, 1);
    }
    lua_pushboolean(L, status == 0);
    lua_insert(L, 1);
    return lua_gettop(L);
}

/* ---- os and math ----------------------------------------------------------------------------------- */

/* Time does not pass while a script runs. */
static int os_clock(lua_State *L)
{
    struct machine *m = machine_of(L);

    lua_pushnumber(L, m->call ? (lua_Number)m->call->now_ms / 1000 : 0);
    return 1;
}

/* The generator that POSIX describes for lrand48: a script that sets the seed gets the numbers that Redis gives. */
#define RANDOM_MAX 0x7fffffff

static uint64_t next_random(struct machine *m)
{
    m->random = (m->random * 0x5deece66d + 0xb) & 0xffffffffffff;
    return m->random >> 17;
}

static int math_randomseed(lua_State *L)
{
    machine_of(L)->random = (uint64_t)(uint32_t)luaL_checkint(L, 1) << 16 | 0x330e;
    return 0;
}

static int math_random(lua_State *L)
{
    lua_Number r = (lua_Number)(next_random(machine_of(L)) % RANDOM_MAX) / RANDOM_MAX;
    int n = lua_gettop(L), from = 1, to;

    if (n == 0) {
        lua_pushnumber(L, r);
        return 1;
    }
    if (n > 2)
        return luaL_error(L, "wrong number of arguments");
    if (n == 2)
        from = luaL_checkint(L, 1);
    to = luaL_checkint(L, n);
    luaL_argcheck(L, from <= to, n, "interval is empty");
    r *= (lua_Number)to - from + 1;
    lua_pushnumber(L, (lua_Number)(int64_t)r + from);
    return 1;
}

/* ---- all of it ------------------------------------------------------------------------------------- */

static const luaL_Reg base_functions[] = {
    {"pcall", plain_pcall}, {"rawset", guarded_rawset}, {"setmetatable", guarded_setmetatable}, {NULL, NULL}};
static const luaL_Reg math_functions[] = {{"random", math_random}, {"randomseed", math_randomseed}, {NULL, NULL}};
static const luaL_Reg os_functions[] = {{"clock", os_clock}, {NULL, NULL}};

void open_sandbox(lua_State *L)
{
    static const char *const absent[] = {"dofile", "loadfile", "print", "newproxy"};
    static const char *const tables[] = {"string",   "table",  "math", "os",    "cjson",
                                         "cmsgpack", "struct", "bit",  "redis", "coroutine"};

    open_library(L, "", luaopen_base);
    open_library(L, LUA_TABLIBNAME, luaopen_table);
    open_library(L, LUA_STRLIBNAME, luaopen_string);
    open_library(L, LUA_MATHLIBNAME, luaopen_math);
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    for (size_t i = 0; i < sizeof(absent) / sizeof(absent[0]); i++) {
        lua_pushnil(L);
        lua_setfield(L, -2, absent[i]);
    }
    set_functions(L, base_functions);
    lua_getfield(L, -1, "math");
    set_functions(L, math_functions);
    if (!machine_of(L)->sandbox->is_legacy)
        open_numbers(L);
    lua_pop(L, 1);
    lua_newtable(L);
    set_functions(L, os_functions);
    lua_setfield(L, -2, "os");
    lua_getfield(L, -1, "string");
    lua_pushnil(L); /* bytecode, which nothing here would take back */
    lua_setfield(L, -2, "dump");
    open_patterns(L);
    lua_pop(L, 1);
    open_json(L);
    open_msgpack(L);
    open_pack(L);
    open_redis(L);
    open_costs(L);
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        lua_getfield(L, -1, tables[i]);
        protect(L, false);
        lua_pop(L, 1);
    }
    protect(L, true);
    lua_pop(L, 1);
}
