/* json.c: cjson, from the library of this name. Its working buffer comes from malloc and not from the script's memory,
 * and it ends the process when it gets none. So the length of the result is estimated before it encodes.
 *
 * The library frees that buffer before it raises an error, but not when an allocation of Lua fails under it. The linker
 * therefore redirects its buffer functions to this file (meson.build), which remembers the buffer. */
#include "script/internal.h"

#include <lua-bitop.h>
#include <lua-cjson.h>

#define LEGACY_DECODED_BYTES_MAX (8u << 20)
#define DEPTH_MAX                1000 /* the library refuses what is deeper, unless it is told otherwise */
#define SPARSE_RATIO_MAX         10   /* places of an array for each that is used; the library writes null for them */
#define SPARSE_SAFE_MAX          100  /* places of any array */
#define NUMBER_BYTES             25u
#define NULL_BYTES               5u
#define ESCAPED_BYTES            6u /* of one character at most */
#define BYTES_A_STEP             8u

struct strbuf;

struct strbuf *WRAP(strbuf_new)(int len);
struct strbuf *REAL(strbuf_new)(int len);
void WRAP(strbuf_init)(struct strbuf *s, int len);
void REAL(strbuf_init)(struct strbuf *s, int len);
void WRAP(strbuf_free)(struct strbuf *s);
void REAL(strbuf_free)(struct strbuf *s);
void WRAP(strbuf_resize)(struct strbuf *s, int len);
void REAL(strbuf_resize)(struct strbuf *s, int len);

/* The buffer of the call in progress. The library calls no code of the script, so calls do not nest. */
static thread_local struct strbuf *held;
static thread_local lua_State *caller;

struct strbuf *WRAP(strbuf_new)(int len)
{
    held = REAL(strbuf_new)(len);
    return held;
}

void WRAP(strbuf_init)(struct strbuf *s, int len)
{
    REAL(strbuf_init)(s, len);
    held = s;
}

void WRAP(strbuf_free)(struct strbuf *s)
{
    held = NULL;
    REAL(strbuf_free)(s);
}

/* The library finds the length of an array by converting its largest key to an int. Beyond INT_MAX, amd64 then encodes
 * an object, and arm64 fails. So the first of the two traversals of such a table gets a key that no array has. */
static thread_local enum { KEYS_FIT = 0, KEYS_TO_CHECK, KEYS_CHECKED } keys;

/* With decode_array_with_array_mt, arrays get a metatable, so that an empty one is encoded as [] again. The library
 * lacks that option. It creates one table for each opening bracket of the text, in order. */
#define ARRAY_OPTION "decode_array_with_array_mt" /* also in the registry: the metatable while the option is on */
#define ARRAY_FIELD  "__is_cjson_array"
static thread_local const char *unread; /* the text after the last bracket; NULL unless it is decoded with the option */

/* To the encoder, an empty table with that metatable appears to have one key twice, which no other table can. */
#define EMPTY_ARRAY "{\"\":true,\"\":true}"
static thread_local enum { ARRAYS_UNKNOWN = 0, ARRAYS_KNOWN, ARRAY_GAVE_ONE, ARRAY_GAVE_TWO } arrays;

static void end_call(void)
{
    keys = KEYS_FIT;
    unread = NULL;
    arrays = ARRAYS_UNKNOWN;
}

void abandon_json(void)
{
    end_call();
    if (held)
        WRAP(strbuf_free)(held);
}

/* The estimate does not hold after encode_sparse_array with a NaN, which the library takes for "no limit". */
void WRAP(strbuf_resize)(struct strbuf *s, int len)
{
    struct machine *m = machine_of(caller);

    if ((unsigned)len > m->memory_max) {
        abandon_json();
        m->over = OVER_MEMORY;
        spend(caller, 0);
    }
    REAL(strbuf_resize)(s, len);
}

int WRAP(lua_next)(lua_State *L, int at);
int REAL(lua_next)(lua_State *L, int at);

/* The key is on top of the stack. */
static bool is_large_key(lua_State *L)
{
    return lua_type(L, -1) == LUA_TNUMBER && lua_tonumber(L, -1) > INT_MAX;
}

static int next_key(lua_State *L, int at)
{
    if (keys == KEYS_FIT || !lua_isnil(L, -1))
        return REAL(lua_next)(L, at);
    if (keys == KEYS_CHECKED) {
        keys = KEYS_TO_CHECK;
        return REAL(lua_next)(L, at);
    }
    while (REAL(lua_next)(L, at) != 0) {
        lua_pop(L, 1);
        if (is_large_key(L)) {
            keys = KEYS_CHECKED;
            lua_pop(L, 1);
            lua_pushboolean(L, 0);
            lua_pushboolean(L, 0);
            return 1;
        }
    }
    lua_pushnil(L);
    return REAL(lua_next)(L, at);
}

static bool is_array(lua_State *L, int at)
{
    bool is_marked;

    if (!luaL_getmetafield(L, at, ARRAY_FIELD))
        return false;
    is_marked = lua_toboolean(L, -1);
    lua_pop(L, 1);
    return is_marked;
}

int WRAP(lua_next)(lua_State *L, int at)
{
    if (arrays == ARRAYS_UNKNOWN)
        return next_key(L, at);
    if (lua_isnil(L, -1)) {
        arrays = ARRAYS_KNOWN;
        if (next_key(L, at))
            return 1;
        if (!is_array(L, at + 1)) /* the library counts from the top, and the key is gone */
            return 0;
    } else if (arrays == ARRAYS_KNOWN) {
        return next_key(L, at);
    } else {
        lua_pop(L, 1);
    }
    arrays = arrays == ARRAY_GAVE_TWO ? ARRAYS_KNOWN : arrays + 1;
    if (arrays == ARRAYS_KNOWN)
        return 0;
    lua_pushliteral(L, "");
    lua_pushboolean(L, 1);
    return 1;
}

void WRAP(lua_createtable)(lua_State *L, int n_array, int n_other);
void REAL(lua_createtable)(lua_State *L, int n_array, int n_other);

/* The library has accepted the text up to the next bracket. */
void WRAP(lua_createtable)(lua_State *L, int n_array, int n_other)
{
    REAL(lua_createtable)(L, n_array, n_other);
    if (!unread)
        return;
    for (bool is_quoted = false; *unread && (is_quoted || (*unread != '[' && *unread != '{')); unread++) {
        is_quoted ^= *unread == '"';
        unread += *unread == '\\' && unread[1];
    }
    if (*unread && *unread++ == '[') {
        lua_getfield(L, LUA_REGISTRYINDEX, ARRAY_OPTION);
        lua_setmetatable(L, -2);
    }
}

/* Calls the library's function, with the arguments that this one got. */
static int call_library(lua_State *L)
{
    struct machine *m = machine_of(L);
    int status;

    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    caller = L;
    m->heap->may_exceed = m->sandbox->is_legacy;
    status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
    m->heap->may_exceed = false;
    end_call();
    if (status != 0) {
        luaL_where(L, 1);
        lua_insert(L, -2);
        lua_concat(L, 2);
        return lua_error(L);
    }
    if (m->heap->live > m->memory_max) {
        m->over = OVER_MEMORY;
        spend(L, 0);
    }
    return lua_gettop(L);
}

static void check_encoded(lua_State *L, uint64_t bytes)
{
    uint64_t max = machine_of(L)->value_bytes_max;

    if (bytes > max)
        luaL_error(L, "Cannot serialise, the result may be longer than %d bytes", (int)max);
}

/* Of the value on top, at most. */
static uint64_t encoded_bytes(lua_State *L, int depth, bool *has_large_key, bool *has_array)
{
    lua_Number last = 0;
    uint64_t sum = 2;
    size_t len;

    switch (lua_type(L, -1)) {
    case LUA_TSTRING:
        (void)lua_tolstring(L, -1, &len);
        return ESCAPED_BYTES * len + 2;
    case LUA_TTABLE:
        if (depth > DEPTH_MAX)
            return 0;
        luaL_checkstack(L, 3, "in cjson.encode");
        lua_pushnil(L);
        while (lua_next(L, -2) != 0 && sum <= machine_of(L)->value_bytes_max) {
            /* lua_next needs the key as it is: a number would become a string */
            sum += encoded_bytes(L, depth + 1, has_large_key, has_array) + 2 + NULL_BYTES * SPARSE_RATIO_MAX;
            lua_pop(L, 1);
            if (lua_type(L, -1) == LUA_TNUMBER)
                last = lua_tonumber(L, -1) > last ? lua_tonumber(L, -1) : last;
            sum += lua_type(L, -1) == LUA_TSTRING ? ESCAPED_BYTES * lua_objlen(L, -1) + 2 : NUMBER_BYTES + 2;
            spend(L, 2);
        }
        *has_array = *has_array || (sum == 2 && machine_of(L)->sandbox->has_json_arrays && is_array(L, -1));
        *has_large_key = *has_large_key || last > INT_MAX;
        sum += NULL_BYTES * (uint64_t)(last < SPARSE_SAFE_MAX ? last : SPARSE_SAFE_MAX);
        check_encoded(L, sum);
        return sum;
    default:
        return NUMBER_BYTES;
    }
}

static int encode(lua_State *L)
{
    bool has_large_key = false, has_array = false;
    uint64_t bytes;

    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    bytes = encoded_bytes(L, 0, &has_large_key, &has_array);
    check_encoded(L, bytes);
    spend(L, 10 + bytes / BYTES_A_STEP);
    if (has_large_key && !machine_of(L)->sandbox->is_legacy)
        keys = KEYS_TO_CHECK;
    if (!has_array)
        return call_library(L);
    arrays = ARRAYS_KNOWN;
    (void)call_library(L);
    (void)luaL_gsub(L, lua_tostring(L, -1), EMPTY_ARRAY, "[]");
    return 1;
}

static bool decodes_arrays(lua_State *L)
{
    bool is_on;

    lua_getfield(L, LUA_REGISTRYINDEX, ARRAY_OPTION);
    is_on = !lua_isnil(L, -1);
    lua_pop(L, 1);
    return is_on;
}

static int decode(lua_State *L)
{
    size_t len;

    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    (void)luaL_checklstring(L, 1, &len);
    if (len > LEGACY_DECODED_BYTES_MAX && machine_of(L)->sandbox->is_legacy)
        return luaL_error(L, "the text is longer than %d bytes", (int)LEGACY_DECODED_BYTES_MAX);
    spend(L, 10 + len);
    if (machine_of(L)->sandbox->has_json_arrays && decodes_arrays(L))
        unread = lua_tostring(L, 1);
    return call_library(L);
}

/* Like the library's own options. The upvalue is the metatable. */
static int set_arrays(lua_State *L)
{
    static const char *const words[] = {"off", "on", NULL};

    if (!lua_isnoneornil(L, 1)) {
        if (lua_isboolean(L, 1) ? lua_toboolean(L, 1) : luaL_checkoption(L, 1, NULL, words))
            lua_pushvalue(L, lua_upvalueindex(1));
        else
            lua_pushnil(L);
        lua_setfield(L, LUA_REGISTRYINDEX, ARRAY_OPTION);
    }
    lua_pushboolean(L, decodes_arrays(L));
    return 1;
}

/* A buffer that is kept would outlive the memory of the script. */
static int encode_keep_buffer(lua_State *L)
{
    lua_pushboolean(L, 1);
    return 1;
}

/* Whatever else the library can be told holds within these limits. */
static int limit_option(lua_State *L, int arg, int min, int max)
{
    lua_Number v = luaL_optnumber(L, arg, min);

    if (v < min || v > max)
        return luaL_error(L, "bad argument #%d (expected integer between %d and %d)", arg, min, max);
    return 0;
}

static int set_depth(lua_State *L)
{
    limit_option(L, 1, 1, DEPTH_MAX);
    return call_library(L);
}

static int set_sparse(lua_State *L)
{
    limit_option(L, 2, 1, SPARSE_RATIO_MAX);
    limit_option(L, 3, 0, SPARSE_SAFE_MAX);
    return call_library(L);
}

static void guard(lua_State *L, const char *name, lua_CFunction function)
{
    lua_getfield(L, -1, name);
    lua_pushcclosure(L, function, 1);
    lua_setfield(L, -2, name);
}

/* The library of bits hands a width to a loop that the smallest integer breaks. */
static int bit_tohex(lua_State *L)
{
    lua_Number width = luaL_optnumber(L, 2, 8);

    if (isnan(width)) /* the library reads the low bits of its payload */
        width = (lua_Number)sign_extend(float_to_bits(width, sizeof width), sizeof(int32_t));
    lua_settop(L, 1);
    lua_pushnumber(L, width < -8 ? -8 : width > 8 ? 8 : width);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, 2, 1);
    return 1;
}

void open_json(lua_State *L)
{
    lua_pushcfunction(L, luaopen_cjson);
    lua_call(L, 0, 1);
    lua_getfield(L, -1, "encode_keep_buffer");
    lua_pushboolean(L, 0);
    lua_call(L, 1, 0);
    lua_pushcfunction(L, encode_keep_buffer);
    lua_setfield(L, -2, "encode_keep_buffer");
    lua_pushnil(L); /* a library of its own, with such a buffer */
    lua_setfield(L, -2, "new");
    guard(L, "encode", encode);
    guard(L, "decode", decode);
    guard(L, "encode_max_depth", set_depth);
    guard(L, "decode_max_depth", set_depth);
    guard(L, "encode_sparse_array", set_sparse);
    if (machine_of(L)->sandbox->has_json_arrays) {
        lua_newtable(L);
        lua_pushboolean(L, 1);
        lua_setfield(L, -2, ARRAY_FIELD);
        make_read_only(L, -1);
        lua_pushcclosure(L, set_arrays, 1);
        lua_setfield(L, -2, ARRAY_OPTION);
    }
    lua_setfield(L, -2, "cjson");
    lua_pushcfunction(L, luaopen_bit);
    lua_call(L, 0, 1);
    guard(L, "tohex", bit_tohex);
    lua_setfield(L, -2, "bit");
}
