/* msgpack.c: cmsgpack, which converts values to and from MessagePack. The encoding matches the library in Redis: the
 * shortest form for each value, a float if it represents a double exactly, and nil for unsupported values. */
#include "script/internal.h"

#include <limits.h>
#include <math.h>
#include <string.h>

#define DEPTH_MAX    16 /* tables that stand deeper are packed as nil */
#define BYTES_A_STEP 16u

/* ---- packing --------------------------------------------------------------------------------------- */

static void put_number(struct hf_buf *to, uint8_t tag, uint64_t v, unsigned n_bytes)
{
    hf_buf_put_u8(to, tag);
    while (n_bytes-- > 0)
        hf_buf_put_u8(to, (uint8_t)(v >> 8 * n_bytes));
}

/* A length in the shortest of its forms: within the tag, or behind tags for 8, 16 and 32 bits. tag8 0: no such form. */
static void put_length(struct hf_buf *to, size_t n, uint8_t small, unsigned small_max, uint8_t tag8, uint8_t tag16)
{
    if (n <= small_max)
        hf_buf_put_u8(to, (uint8_t)(small | n));
    else if (tag8 != 0 && n <= UINT8_MAX)
        put_number(to, tag8, n, 1);
    else if (n <= UINT16_MAX)
        put_number(to, tag16, n, 2);
    else
        put_number(to, (uint8_t)(tag16 + 1), n, 4);
}

static void put_integer(struct hf_buf *to, int64_t v)
{
    if (v >= -32 && v <= 127)
        hf_buf_put_u8(to, (uint8_t)v);
    else if (v >= 0)
        put_number(to,
                   v <= UINT8_MAX    ? 0xcc
                   : v <= UINT16_MAX ? 0xcd
                   : v <= UINT32_MAX ? 0xce
                                     : 0xcf,
                   (uint64_t)v,
                   v <= UINT8_MAX    ? 1
                   : v <= UINT16_MAX ? 2
                   : v <= UINT32_MAX ? 4
                                     : 8);
    else
        put_number(to,
                   v >= INT8_MIN    ? 0xd0
                   : v >= INT16_MIN ? 0xd1
                   : v >= INT32_MIN ? 0xd2
                                    : 0xd3,
                   (uint64_t)v,
                   v >= INT8_MIN    ? 1
                   : v >= INT16_MIN ? 2
                   : v >= INT32_MIN ? 4
                                    : 8);
}

static void put_double(struct hf_buf *to, double v)
{
    float f = (float)v;
    uint64_t bits;
    uint32_t bits32;

    if ((double)f == v) {
        memcpy(&bits32, &f, sizeof bits32);
        put_number(to, 0xca, bits32, 4);
        return;
    }
    memcpy(&bits, &v, sizeof bits);
    if (isnan(v)) /* the machines differ in its sign */
        bits = 0x7ff8000000000000;
    put_number(to, 0xcb, bits, 8);
}

/* Whether the keys of the table on top are 1 to n; *n_keys: how many there are. */
static bool is_array(lua_State *L, size_t *n_keys)
{
    lua_Number max = 0;
    bool is_one = true;

    *n_keys = 0;
    lua_pushnil(L);
    while (lua_next(L, -2) != 0) {
        lua_Number key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;

        lua_pop(L, 1);
        is_one = is_one && key >= 1 && key <= INT_MAX && key == (int)key;
        max = key > max ? key : max;
        ++*n_keys;
    }
    return is_one && max == (lua_Number)*n_keys;
}

static void put_packed(lua_State *L, struct hf_buf *to, int depth);

static void put_table(lua_State *L, struct hf_buf *to, int depth)
{
    size_t n;

    if (is_array(L, &n)) {
        put_length(to, n, 0x90, 15, 0, 0xdc);
        for (size_t i = 1; i <= n; i++) {
            lua_rawgeti(L, -1, (int)i);
            put_packed(L, to, depth + 1);
        }
        return;
    }
    put_length(to, n, 0x80, 15, 0, 0xde);
    lua_pushnil(L);
    while (lua_next(L, -2) != 0) {
        lua_pushvalue(L, -2);
        put_packed(L, to, depth + 1);
        put_packed(L, to, depth + 1);
    }
}

/* Takes the value from the stack. */
static void put_packed(lua_State *L, struct hf_buf *to, int depth)
{
    size_t len = 0;
    const char *text;
    lua_Number v;

    luaL_checkstack(L, 4, "in cmsgpack.pack");
    if (to->len > machine_of(L)->memory_max && !machine_of(L)->sandbox->is_legacy) /* numbers, in shared tables */
        luaL_error(L, "the packed values are too long");
    switch (lua_type(L, -1)) {
    case LUA_TSTRING:
        text = lua_tolstring(L, -1, &len);
        if (to->len + len > machine_of(L)->memory_max)
            luaL_error(L, "the packed values are too long");
        put_length(to, len, 0xa0, 31, 0xd9, 0xda);
        hf_buf_put(to, text, len);
        break;
    case LUA_TBOOLEAN:
        hf_buf_put_u8(to, lua_toboolean(L, -1) ? 0xc3 : 0xc2);
        break;
    case LUA_TNUMBER:
        v = lua_tonumber(L, -1);
        if (v >= INTEGER_MIN && v < INTEGER_END && (lua_Number)(int64_t)v == v)
            put_integer(to, (int64_t)v);
        else
            put_double(to, v);
        break;
    case LUA_TTABLE:
        if (depth < DEPTH_MAX)
            put_table(L, to, depth);
        else
            hf_buf_put_u8(to, 0xc0);
        break;
    default:
        hf_buf_put_u8(to, 0xc0);
        break;
    }
    spend(L, 2 + len / BYTES_A_STEP);
    lua_pop(L, 1);
}

static int pack(lua_State *L)
{
    struct hf_buf *to = &machine_of(L)->text;
    int n = lua_gettop(L);

    if (n == 0)
        return luaL_argerror(L, 0, "MessagePack pack needs input.");
    to->len = 0;
    for (int i = 1; i <= n; i++) {
        luaL_checkstack(L, 1, "in cmsgpack.pack");
        lua_pushvalue(L, i);
        put_packed(L, to, 0);
    }
    lua_pushlstring(L, (const char *)to->data, to->len);
    return 1;
}

/* ---- unpacking ------------------------------------------------------------------------------------- */

struct unpacking {
    struct hf_reader in;
    bool is_bad; /* a tag that means nothing */
};

static uint64_t read_number(struct unpacking *u, unsigned n_bytes)
{
    const uint8_t *p = hf_reader_take(&u->in, n_bytes);
    uint64_t v = 0;

    for (unsigned i = 0; p && i < n_bytes; i++)
        v = v << 8 | p[i];
    return v;
}

static void push_text(lua_State *L, struct unpacking *u, size_t len)
{
    struct hf_slice text = hf_read_bytes(&u->in, len);

    spend(L, text.len / BYTES_A_STEP);
    lua_pushlstring(L, (const char *)text.ptr, text.len);
}

static void push_double(lua_State *L, struct unpacking *u, bool is_long)
{
    uint64_t bits = read_number(u, is_long ? 8 : 4);
    uint32_t bits32 = (uint32_t)bits;
    double v;
    float f;

    memcpy(&v, &bits, sizeof v);
    memcpy(&f, &bits32, sizeof f);
    lua_pushnumber(L, is_long ? v : (double)f);
}

static void push_unpacked(lua_State *L, struct unpacking *u);

static bool has_failed(const struct unpacking *u)
{
    return u->in.failed || u->is_bad;
}

static void push_array(lua_State *L, struct unpacking *u, uint64_t n)
{
    lua_newtable(L);
    for (uint64_t i = 1; i <= n && !has_failed(u); i++) {
        push_unpacked(L, u);
        lua_rawseti(L, -2, (int)i);
    }
}

static void push_map(lua_State *L, struct unpacking *u, uint64_t n)
{
    lua_newtable(L);
    for (uint64_t i = 0; i < n && !has_failed(u); i++) {
        push_unpacked(L, u);
        push_unpacked(L, u);
        if (!has_failed(u))
            lua_settable(L, -3); /* raises when the key is nil */
        else
            lua_pop(L, 2);
    }
}

static void push_tagged(lua_State *L, struct unpacking *u, uint8_t tag)
{
    switch (tag) {
    case 0xc0:
        lua_pushnil(L);
        break;
    case 0xc2:
    case 0xc3:
        lua_pushboolean(L, tag == 0xc3);
        break;
    case 0xca:
    case 0xcb:
        push_double(L, u, tag == 0xcb);
        break;
    case 0xcc:
    case 0xcd:
    case 0xce:
    case 0xcf:
        lua_pushnumber(L, (lua_Number)read_number(u, 1u << (tag - 0xcc)));
        break;
    case 0xd0:
        lua_pushnumber(L, (int8_t)read_number(u, 1));
        break;
    case 0xd1:
        lua_pushnumber(L, (int16_t)read_number(u, 2));
        break;
    case 0xd2:
        lua_pushnumber(L, (int32_t)read_number(u, 4));
        break;
    case 0xd3:
        lua_pushnumber(L, (lua_Number)(int64_t)read_number(u, 8));
        break;
    case 0xd9:
    case 0xda:
    case 0xdb:
        push_text(L, u, read_number(u, 1u << (tag - 0xd9)));
        break;
    case 0xdc:
    case 0xdd:
        push_array(L, u, read_number(u, 2u << (tag - 0xdc)));
        break;
    case 0xde:
    case 0xdf:
        push_map(L, u, read_number(u, 2u << (tag - 0xde)));
        break;
    default:
        u->is_bad = true;
        lua_pushnil(L);
        break;
    }
}

/* One value; nil when the input has failed. */
static void push_unpacked(lua_State *L, struct unpacking *u)
{
    uint8_t tag = hf_read_u8(&u->in);

    spend(L, 2);
    luaL_checkstack(L, 4, "too many return values at once; use unpack_one or unpack_limit instead.");
    if (tag < 0x80 || tag >= 0xe0)
        lua_pushnumber(L, (int8_t)tag);
    else if (tag < 0x90)
        push_map(L, u, tag & 0x0f);
    else if (tag < 0xa0)
        push_array(L, u, tag & 0x0f);
    else if (tag < 0xc0)
        push_text(L, u, tag & 0x1f);
    else
        push_tagged(L, u, tag);
}

/* At most limit values from offset on, behind the arguments. Returns how many. */
static int push_all(lua_State *L, struct unpacking *u, lua_Integer limit, lua_Integer offset)
{
    size_t len;
    const char *s = luaL_checklstring(L, 1, &len);
    int n = 0;

    if (offset < 0 || limit < 0)
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset, (int)limit);
    if ((size_t)offset > len)
        return luaL_error(L, "Start offset %d greater than input length %d.", (int)offset, (int)len);
    *u = (struct unpacking){.in = hf_reader(hf_slice(s + offset, len - (size_t)offset))};
    for (; hf_reader_left(&u->in) != 0 && n < limit; n++) {
        push_unpacked(L, u);
        if (has_failed(u))
            return luaL_error(L, u->is_bad ? "Bad data format in input." : "Missing bytes in input.");
    }
    return n;
}

static int unpack_all(lua_State *L)
{
    struct unpacking u;

    lua_settop(L, 1);
    return push_all(L, &u, INT_MAX, 0);
}

/* Before the values stands where to go on, -1 at the end. */
static int unpack_some(lua_State *L, lua_Integer limit, lua_Integer offset)
{
    struct unpacking u;
    size_t len;
    int n;

    lua_settop(L, 1);
    n = push_all(L, &u, limit, offset);
    (void)lua_tolstring(L, 1, &len);
    luaL_checkstack(L, 1, "in cmsgpack.unpack_limit");
    lua_pushnumber(L, hf_reader_left(&u.in) == 0 ? -1 : (lua_Number)(len - hf_reader_left(&u.in)));
    lua_insert(L, 2);
    return n + 1;
}

static int unpack_one(lua_State *L)
{
    return unpack_some(L, 1, luaL_optinteger(L, 2, 0));
}

static int unpack_limit(lua_State *L)
{
    lua_Integer limit = luaL_checkinteger(L, 2);

    return unpack_some(L, limit, luaL_optinteger(L, 3, 0));
}

void open_msgpack(lua_State *L)
{
    static const luaL_Reg functions[] = {{"pack", pack},
                                         {"unpack", unpack_all},
                                         {"unpack_one", unpack_one},
                                         {"unpack_limit", unpack_limit},
                                         {NULL, NULL}};

    lua_newtable(L);
    set_functions(L, functions);
    lua_pushliteral(L, "cmsgpack");
    lua_setfield(L, -2, "_NAME");
    lua_setfield(L, -2, "cmsgpack");
}
