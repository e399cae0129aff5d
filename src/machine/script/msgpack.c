/* msgpack.c: cmsgpack, which converts values to and from MessagePack. The functions and their error messages are the
 * design of Salvatore Sanfilippo's library, which Redis includes, and so is the choice of encodings: the shortest form
 * for each value, a float if it represents a double exactly, and nil for unsupported values. */
#include "script/internal.h"

#include <limits.h>
#include <math.h>
#include <string.h>

#define DEPTH_MAX    16 /* deeper tables are packed as nil */
#define VALUE_STEPS  2u
#define BYTES_A_STEP 16u

/* ---- tokens ---------------------------------------------------------------------------------------- */

enum family { UNSUPPORTED = 0, NIL, BOOLEAN, FLOAT, UNSIGNED, SIGNED, STRING, ARRAY, MAP, N_FAMILIES };

/* A token is a tag and a number: a value, or the length of what follows. A small number is added to the tag. Any other
 * follows the tag, which specifies its width; the tags of a family are consecutive, and each doubles the width. */
static const struct encoding {
    uint8_t small_tag, n_small;
    uint8_t wide_tag, n_wide, least_width;
} encodings[N_FAMILIES] = {[UNSIGNED] = {0x00, 128, 0xcc, 4, 1}, [STRING] = {0xa0, 32, 0xd9, 3, 1},
                           [ARRAY] = {0x90, 16, 0xdc, 2, 2},     [MAP] = {0x80, 16, 0xde, 2, 2},
                           [SIGNED] = {0xe0, 32, 0xd0, 4, 1},    [FLOAT] = {0, 0, 0xca, 2, 4},
                           [BOOLEAN] = {0xc2, 2, 0, 0, 0},       [NIL] = {0xc0, 1, 0, 0, 0}};

struct token {
    enum family family;
    unsigned width; /* in bytes; 0: the number is small */
    uint64_t number;
};

static void put_token(struct hf_buf *to, struct token t)
{
    const struct encoding *e = &encodings[t.family];
    uint8_t bytes[1 + sizeof t.number];

    if (t.width == 0)
        bytes[0] = (uint8_t)(e->small_tag + (t.number & (e->n_small - 1u)));
    else
        bytes[0] = (uint8_t)(e->wide_tag + __builtin_ctz(t.width) - __builtin_ctz(e->least_width));
    for (unsigned i = t.width; i != 0; i--, t.number >>= 8)
        bytes[i] = (uint8_t)t.number;
    hf_buf_put(to, bytes, 1 + t.width);
}

/* The number of a SIGNED token is negative. */
static struct token shortest_token(enum family family, uint64_t number)
{
    struct token t = {.family = family, .number = number};
    uint64_t magnitude = family == SIGNED ? ~number : number;

    if (magnitude < encodings[family].n_small)
        return t;
    t.width = encodings[family].least_width;
    while (t.width < 8 && magnitude >> (8 * t.width - (family == SIGNED)) != 0)
        t.width *= 2;
    return t;
}

/* If the input ends within the token, its number is 0. */
static struct token read_token(struct hf_reader *in, uint8_t tag)
{
    static const enum family by_frequency[] = {UNSIGNED, STRING, MAP, ARRAY, SIGNED, FLOAT, BOOLEAN, NIL};

    for (size_t i = 0; i < sizeof by_frequency / sizeof by_frequency[0]; i++) {
        const struct encoding *e = &encodings[by_frequency[i]];
        struct token t = {.family = by_frequency[i]};
        struct hf_slice bytes;

        if ((uint8_t)(tag - e->small_tag) < e->n_small) {
            t.number = t.family == SIGNED ? tag : (uint8_t)(tag - e->small_tag);
            return t;
        }
        if ((uint8_t)(tag - e->wide_tag) >= e->n_wide)
            continue;
        t.width = (unsigned)e->least_width << (tag - e->wide_tag);
        bytes = hf_read_bytes(in, t.width);
        for (size_t at = 0; at < bytes.len; at++)
            t.number = t.number << 8 | bytes.ptr[at];
        return t;
    }
    return (struct token){.family = UNSUPPORTED};
}

static struct token token_of_number(lua_Number v)
{
    if (v >= INTEGER_MIN && v < INTEGER_END && (lua_Number)(int64_t)v == v)
        return shortest_token(v < 0 ? SIGNED : UNSIGNED, (uint64_t)(int64_t)v);
    if (isnan(v)) /* processors differ in its sign */
        return (struct token){FLOAT, sizeof(double), UINT64_C(0x7ff8) << 48};
    if ((lua_Number)(float)v == v)
        return (struct token){FLOAT, sizeof(float), float_to_bits(v, sizeof(float))};
    return (struct token){FLOAT, sizeof(double), float_to_bits(v, sizeof(double))};
}

static lua_Number number_of_token(struct token t)
{
    if (t.family == FLOAT)
        return float_from_bits(t.number, t.width);
    return t.family == SIGNED ? (lua_Number)sign_extend(t.number, t.width != 0 ? t.width : 1) : (lua_Number)t.number;
}

/* ---- packing --------------------------------------------------------------------------------------- */

/* The table on top of the stack is an array if it has n keys, and a value for each of 1 to n. */
static struct token token_of_table(lua_State *L)
{
    enum family family = ARRAY;
    int n = 0;

    for (lua_pushnil(L); lua_next(L, -2) != 0; lua_pop(L, 1))
        n++;
    for (int i = n; i > 0 && family == ARRAY; i--) {
        lua_rawgeti(L, -1, i);
        family = lua_isnil(L, -1) ? MAP : ARRAY;
        lua_pop(L, 1);
    }
    return shortest_token(family, (uint64_t)n);
}

/* Of the value on top of the stack. */
static struct token token_of_value(lua_State *L, int depth)
{
    int type = lua_type(L, -1);

    if (type == LUA_TNUMBER)
        return token_of_number(lua_tonumber(L, -1));
    if (type == LUA_TSTRING)
        return shortest_token(STRING, lua_objlen(L, -1));
    if (type == LUA_TBOOLEAN)
        return shortest_token(BOOLEAN, (uint64_t)lua_toboolean(L, -1));
    return type == LUA_TTABLE && depth < DEPTH_MAX ? token_of_table(L) : shortest_token(NIL, 0);
}

static void check_length(lua_State *L, const struct machine *m, size_t more)
{
    if (m->text.len + more > m->memory_max)
        luaL_error(L, "the packed values are too long");
}

/* Pops a value, and appends it to m->text. */
static void pack_value(lua_State *L, struct machine *m, int depth)
{
    uint64_t steps = VALUE_STEPS;
    struct token t;

    luaL_checkstack(L, 4, "in cmsgpack.pack");
    if (!m->sandbox->is_legacy) /* tables that are shared can make even numbers exceed the limit */
        check_length(L, m, 0);
    t = token_of_value(L, depth);
    if (t.family == STRING)
        check_length(L, m, t.number);
    put_token(&m->text, t);
    if (t.family == STRING) {
        hf_buf_put(&m->text, lua_tostring(L, -1), t.number);
        steps += t.number / BYTES_A_STEP;
    } else if (t.family == ARRAY) {
        for (int i = 1; i <= (int)t.number; i++) {
            lua_rawgeti(L, -1, i);
            pack_value(L, m, depth + 1);
        }
    } else if (t.family == MAP) {
        for (lua_pushnil(L); lua_next(L, -2) != 0; pack_value(L, m, depth + 1)) {
            lua_pushvalue(L, -2); /* the key precedes the value, and lua_next needs it again */
            pack_value(L, m, depth + 1);
        }
    }
    spend(L, steps);
    lua_pop(L, 1);
}

static int msgpack_pack(lua_State *L)
{
    struct machine *m = machine_of(L);

    luaL_argcheck(L, lua_gettop(L) != 0, 0, "MessagePack pack needs input.");
    luaL_checkstack(L, 1, "in cmsgpack.pack");
    m->text.len = 0;
    for (int arg = 1; arg <= lua_gettop(L); arg++) {
        lua_pushvalue(L, arg);
        pack_value(L, m, 0);
    }
    lua_pushlstring(L, (const char *)m->text.data, m->text.len);
    return 1;
}

/* ---- unpacking ------------------------------------------------------------------------------------- */

/* An array or map whose table is on the stack, and not complete. Keys and values are counted separately. */
struct container {
    uint64_t n_read, n_items;
    bool is_map;
};

/* After a failure, the containers are closed with what they have. The steps and allocations of that are replicated. */
struct unpacker {
    lua_State *lua;
    struct hf_reader in;
    bool has_bad_tag;
    struct container inner;
    struct hf_buf *outer; /* the containers around the inner one; the stack of Lua limits their number */
};

static bool has_failed(const struct unpacker *u)
{
    return u->in.failed || u->has_bad_tag;
}

/* Pushes the value of the next token. Returns false if that is the empty table of a new inner container. */
static bool push_token(struct unpacker *u)
{
    lua_State *L = u->lua;
    struct token t = read_token(&u->in, hf_read_u8(&u->in));

    spend(L, VALUE_STEPS);
    luaL_checkstack(L, 4, "too many return values at once; use unpack_one or unpack_limit instead.");
    if (t.family >= ARRAY) {
        lua_newtable(L);
        hf_buf_put(u->outer, &u->inner, sizeof u->inner);
        u->inner = (struct container){.n_items = t.number << (t.family == MAP), .is_map = t.family == MAP};
    } else if (t.family == STRING) {
        struct hf_slice text = hf_read_bytes(&u->in, t.number);

        spend(L, text.len / BYTES_A_STEP);
        lua_pushlstring(L, (const char *)text.ptr, text.len);
    } else if (t.family >= FLOAT) {
        lua_pushnumber(L, number_of_token(t));
    } else if (t.family == BOOLEAN) {
        lua_pushboolean(L, (int)t.number);
    } else {
        u->has_bad_tag = u->has_bad_tag || t.family == UNSUPPORTED;
        lua_pushnil(L);
    }
    return t.family < ARRAY;
}

static bool awaits_value(const struct container *c)
{
    return c->is_map && c->n_read % 2 != 0;
}

/* The value on top of the stack is the next item of the inner container. */
static void store_item(struct unpacker *u)
{
    u->inner.n_read++;
    if (!u->inner.is_map)
        lua_rawseti(u->lua, -2, (int)u->inner.n_read);
    else if (awaits_value(&u->inner))
        return;
    else if (has_failed(u))
        lua_pop(u->lua, 2);
    else
        lua_settable(u->lua, -3); /* raises an error if the key is nil */
}

/* Returns false if the inner container needs more items. */
static bool close_container(struct unpacker *u)
{
    if (awaits_value(&u->inner) || (u->inner.n_read < u->inner.n_items && !has_failed(u)))
        return false;
    u->outer->len -= sizeof u->inner;
    memcpy(&u->inner, u->outer->data + u->outer->len, sizeof u->inner);
    return true;
}

/* Pushes up to `limit` values of argument 1, which is alone on the stack. Returns the offset of the rest, or -1 if
 * there is none. */
static lua_Integer unpack_values(lua_State *L, lua_Integer offset, lua_Integer limit)
{
    struct unpacker u = {.lua = L, .outer = &machine_of(L)->text};
    size_t len;
    const char *bytes = luaL_checklstring(L, 1, &len);

    if (offset < 0 || limit < 0)
        luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset, (int)limit);
    u.in = hf_reader(hf_slice(bytes, len));
    if (!hf_reader_take(&u.in, (size_t)offset))
        luaL_error(L, "Start offset %d greater than input length %d.", (int)offset, (int)len);
    u.outer->len = 0;
    while (u.outer->len != 0 || (!has_failed(&u) && hf_reader_left(&u.in) != 0 && limit-- > 0)) {
        bool is_complete = push_token(&u) || close_container(&u);

        for (; is_complete && u.outer->len != 0; is_complete = close_container(&u))
            store_item(&u);
    }
    if (has_failed(&u))
        luaL_error(L, u.has_bad_tag ? "Bad data format in input." : "Missing bytes in input.");
    return hf_reader_left(&u.in) != 0 ? (lua_Integer)(len - hf_reader_left(&u.in)) : -1;
}

static int msgpack_unpack(lua_State *L)
{
    lua_settop(L, 1);
    (void)unpack_values(L, 0, INT_MAX);
    return lua_gettop(L) - 1;
}

/* Returns the offset of the rest, followed by the values. */
static int unpack_part(lua_State *L, lua_Integer limit, int offset_arg)
{
    lua_Integer offset = luaL_optinteger(L, offset_arg, 0);

    lua_settop(L, 1);
    offset = unpack_values(L, offset, limit);
    luaL_checkstack(L, 1, "in cmsgpack.unpack_limit");
    lua_pushinteger(L, offset);
    lua_insert(L, 2);
    return lua_gettop(L) - 1;
}

static int msgpack_unpack_one(lua_State *L)
{
    return unpack_part(L, 1, 2);
}

static int msgpack_unpack_limit(lua_State *L)
{
    return unpack_part(L, luaL_checkinteger(L, 2), 3);
}

void open_msgpack(lua_State *L)
{
    static const luaL_Reg functions[] = {{"pack", msgpack_pack},
                                         {"unpack", msgpack_unpack},
                                         {"unpack_one", msgpack_unpack_one},
                                         {"unpack_limit", msgpack_unpack_limit},
                                         {NULL, NULL}};

    lua_newtable(L);
    set_functions(L, functions);
    lua_pushliteral(L, "cmsgpack");
    lua_setfield(L, -2, "_NAME");
    lua_setfield(L, -2, "cmsgpack");
}
