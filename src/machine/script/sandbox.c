/* sandbox.c: the globals of a script: those that Redis provides, except any that could reach outside the script. They
 * are reset for each run, so no other run sees a change to them. */
#include "script/program.h"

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

static void find_builtins(lua_State *L)
{
    static const char *const names[N_BUILTINS][2] = {[BUILTIN_PCALL] = {"_G", "pcall"},
                                                     [BUILTIN_RAWSET] = {"_G", "rawset"},
                                                     [BUILTIN_SETMETATABLE] = {"_G", "setmetatable"},
                                                     [BUILTIN_UNPACK] = {"_G", "unpack"},
                                                     [BUILTIN_CONCAT] = {"table", "concat"},
                                                     [BUILTIN_INSERT] = {"table", "insert"},
                                                     [BUILTIN_REMOVE] = {"table", "remove"},
                                                     [BUILTIN_GMATCH] = {"string", "gmatch"},
                                                     [BUILTIN_REP] = {"string", "rep"}};

    for (int i = 0; i < N_BUILTINS; i++) {
        lua_getglobal(L, names[i][0]);
        lua_getfield(L, -1, names[i][1]);
        machine_of(L)->builtins[i] = lua_tocfunction(L, -1);
        lua_pop(L, 2);
    }
}

int call_builtin(lua_State *L, enum builtin which)
{
    return machine_of(L)->builtins[which](L);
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

/* An invalid argument takes precedence, and the library reports it. */
static int guarded_rawset(lua_State *L)
{
    if (lua_istable(L, 1) && lua_gettop(L) >= 3) {
        lua_settop(L, 3);
        check_change(L);
    }
    return call_builtin(L, BUILTIN_RAWSET);
}

static int guarded_setmetatable(lua_State *L)
{
    if (lua_istable(L, 1) && (lua_istable(L, 2) || lua_isnil(L, 2)))
        check_change(L);
    return call_builtin(L, BUILTIN_SETMETATABLE);
}

/* ---- errors ---------------------------------------------------------------------------------------- */

/* The error of a command is a table, but pcall returns its text. */
static int plain_pcall(lua_State *L)
{
    int n;

    if (lua_gettop(L) != 0)
        spend(L, PCALL_STEPS);
    n = call_builtin(L, BUILTIN_PCALL);
    if (lua_toboolean(L, 1) || !lua_istable(L, 2))
        return n;
    lua_remove(L, 1); /* the height of the stack during a metamethod determines when the stack grows */
    lua_getfield(L, 1, "err");
    if (lua_isstring(L, 2))
        lua_replace(L, 1);
    lua_settop(L, 1);
    lua_pushboolean(L, false);
    lua_insert(L, 1);
    return n;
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
    find_builtins(L);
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
    if (machine_of(L)->sandbox->is_program) {
        open_sql(L);
        lua_getfield(L, -1, "sql");
        protect(L, false);
        lua_pop(L, 1);
    }
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        lua_getfield(L, -1, tables[i]);
        protect(L, false);
        lua_pop(L, 1);
    }
    protect(L, true);
    lua_pop(L, 1);
}
