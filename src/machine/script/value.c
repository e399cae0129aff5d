/* value.c: converts command replies to Lua values, and a script's result to a reply, by the rules of Redis. */
#include "script/internal.h"

#include "types/collection.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#define DEPTH_MAX    24 /* of tables in an answer: with what stands around it, a reply may have 32 */
#define BYTES_A_STEP 32u
#define VALUE_STEPS  5u

/* ---- from replies ---------------------------------------------------------------------------------- */

static void push_field(lua_State *L, const char *name, struct hf_slice text)
{
    lua_createtable(L, 0, 1);
    lua_pushlstring(L, (const char *)text.ptr, text.len);
    lua_setfield(L, -2, name);
}

static void push_double(lua_State *L, struct hf_slice text, int protocol)
{
    double v = 0;

    if (protocol == 2) {
        lua_pushlstring(L, (const char *)text.ptr, text.len);
        return;
    }
    (void)hf_parse_score(text, &v);
    lua_createtable(L, 0, 1);
    lua_pushnumber(L, v);
    lua_setfield(L, -2, "double");
}

static void push_array(lua_State *L, struct hf_reader *in, uint32_t n, int protocol)
{
    lua_createtable(L, n < INT_MAX ? (int)n : INT_MAX, 0);
    for (uint32_t i = 1; i <= n; i++) {
        push_reply(L, in, protocol);
        lua_rawseti(L, -2, (int)i);
    }
}

/* n pairs or, for a set, n members. */
static void push_keyed(lua_State *L, struct hf_reader *in, uint32_t n, const char *name, bool has_values)
{
    lua_createtable(L, 0, 1);
    lua_createtable(L, 0, (int)n);
    for (uint32_t i = 0; i < n; i++) {
        push_reply(L, in, 3);
        if (has_values)
            push_reply(L, in, 3);
        else
            lua_pushboolean(L, 1);
        if (lua_isnil(L, -2)) /* no key of a table */
            lua_pop(L, 2);
        else
            lua_rawset(L, -3);
    }
    lua_setfield(L, -2, name);
}

/* Arrays of two in RESP3; in RESP2 either a flat array, or arrays of two likewise. */
static void push_pairs(lua_State *L, struct hf_reader *in, uint32_t n, bool is_flat, int protocol)
{
    if (is_flat) {
        push_array(L, in, 2 * n, protocol);
        return;
    }
    lua_createtable(L, (int)n, 0);
    for (uint32_t i = 1; i <= n; i++) {
        push_array(L, in, 2, protocol);
        lua_rawseti(L, -2, (int)i);
    }
}

static void push_table(lua_State *L, struct hf_reader *in, uint32_t n, int protocol)
{
    lua_createtable(L, 0, 1);
    lua_createtable(L, protocol == 2 ? (int)n : 0, protocol == 2 ? 0 : (int)n);
    for (uint32_t i = 1; i <= n; i++) {
        (void)hf_read_u8(in);
        if (protocol == 2) {
            push_array(L, in, 2, protocol);
            lua_rawseti(L, -2, (int)i);
        } else {
            push_reply(L, in, protocol);
            push_reply(L, in, protocol);
            lua_rawset(L, -3);
        }
    }
    if (protocol == 2)
        lua_remove(L, -2);
    else
        lua_setfield(L, -2, "map");
}

static void push_null(lua_State *L, int protocol)
{
    if (protocol == 2)
        lua_pushboolean(L, 0);
    else
        lua_pushnil(L);
}

void push_reply(lua_State *L, struct hf_reader *in, int protocol)
{
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(in);
    struct hf_slice text;
    uint32_t n;

    luaL_checkstack(L, 6, "reply");
    spend(L, VALUE_STEPS);
    switch (tag) {
    case HF_REPLY_STATUS:
        push_field(L, "ok", hf_read_slice(in));
        return;
    case HF_REPLY_ERROR:
        push_field(L, "err", hf_read_slice(in));
        return;
    case HF_REPLY_VERBATIM:
        text = hf_read_slice(in);
        if (protocol == 2) {
            lua_pushlstring(L, (const char *)text.ptr, text.len);
            return;
        }
        lua_createtable(L, 0, 1);
        push_field(L, "string", text);
        lua_pushliteral(L, "txt");
        lua_setfield(L, -2, "format");
        lua_setfield(L, -2, "verbatim_string");
        return;
    case HF_REPLY_BULK:
        text = hf_read_slice(in);
        lua_pushlstring(L, (const char *)text.ptr, text.len);
        return;
    case HF_REPLY_INT:
        lua_pushnumber(L, (lua_Number)(int64_t)hf_read_u64(in));
        return;
    case HF_REPLY_DOUBLE:
        push_double(L, hf_read_slice(in), protocol);
        return;
    case HF_REPLY_BIGNUM:
        text = hf_read_slice(in);
        if (protocol == 2)
            lua_pushlstring(L, (const char *)text.ptr, text.len);
        else
            push_field(L, "big_number", text);
        return;
    case HF_REPLY_BOOL:
        n = hf_read_u8(in);
        if (protocol == 2)
            lua_pushnumber(L, n);
        else
            lua_pushboolean(L, (int)n);
        return;
    case HF_REPLY_NULL:
    case HF_REPLY_NULL_ARRAY:
        push_null(L, protocol);
        return;
    case HF_REPLY_ARRAY:
    case HF_REPLY_PUSH:
        push_array(L, in, hf_read_u32(in), protocol);
        return;
    case HF_REPLY_SET:
        n = hf_read_u32(in);
        if (protocol == 2)
            push_array(L, in, n, protocol);
        else
            push_keyed(L, in, n, "set", false);
        return;
    case HF_REPLY_MAP:
        n = hf_read_u32(in);
        if (protocol == 2)
            push_array(L, in, 2 * n, protocol);
        else
            push_keyed(L, in, n, "map", true);
        return;
    case HF_REPLY_PAIRS:
        push_pairs(L, in, hf_read_u32(in), protocol == 2, protocol);
        return;
    case HF_REPLY_TABLE:
        push_table(L, in, hf_read_u32(in), protocol);
        return;
    case HF_REPLY_ROW:
        push_array(L, in, 2, protocol);
        return;
    case HF_REPLY_ATTRIBUTE:
        hf_reply_skip(in, 2 * (uint64_t)hf_read_u32(in));
        push_reply(L, in, protocol);
        return;
    }
    lua_pushnil(L);
}

/* ---- to replies ------------------------------------------------------------------------------------ */

/* The value of a field by which tables stand for other types; it stays on the stack if it has the type. */
static bool has_field(lua_State *L, const char *name, int type)
{
    lua_pushstring(L, name);
    lua_rawget(L, -2);
    if (lua_type(L, -1) == type)
        return true;
    lua_pop(L, 1);
    return false;
}

static struct hf_slice text_at(lua_State *L, int at)
{
    size_t len;
    const char *text = lua_tolstring(L, at, &len);

    return hf_slice(text, len);
}

/* One line on the wire. */
static void put_big_number(struct hf_reply *out, struct hf_slice text)
{
    uint8_t *line;

    hf_buf_put_u8(&out->buf, HF_REPLY_BIGNUM);
    hf_buf_put_slice(&out->buf, text);
    line = out->buf.data + out->buf.len - text.len;
    for (size_t i = 0; i < text.len; i++)
        if (line[i] == '\r' || line[i] == '\n')
            line[i] = ' ';
}

static void put(lua_State *L, struct hf_reply *out, int depth);

/* The members of the table on top: pairs, or the keys alone. */
static void put_keyed(lua_State *L, struct hf_reply *out, enum hf_reply_tag tag, int depth)
{
    size_t mark = hf_reply_begin(out, tag);
    uint32_t n = 0;

    lua_pushnil(L);
    for (; lua_next(L, -2) != 0; n++) {
        lua_pushvalue(L, -2);
        put(L, out, depth + 1);
        if (tag == HF_REPLY_MAP)
            put(L, out, depth + 1);
        else
            lua_pop(L, 1);
    }
    hf_reply_end(out, mark, n);
}

static void put_array(lua_State *L, struct hf_reply *out, int depth)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (lua_rawgeti(L, -1, 1); !lua_isnil(L, -1); lua_rawgeti(L, -1, (int)n + 1)) {
        put(L, out, depth + 1);
        n++;
    }
    lua_pop(L, 1);
    hf_reply_end(out, mark, n);
}

/* What Redis' own protocol has and Lua has not: a table with one field. False: it is none. */
static bool put_marked(lua_State *L, struct hf_reply *out, int depth)
{
    struct hf_slice text;

    if (has_field(L, "err", LUA_TSTRING)) {
        hf_reply_errorf(out, "%s", lua_tostring(L, -1));
    } else if (has_field(L, "ok", LUA_TSTRING)) {
        hf_reply_status(out, lua_tostring(L, -1));
    } else if (has_field(L, "double", LUA_TNUMBER)) {
        double v = lua_tonumber(L, -1);

        if (isnan(v)) /* its sign differs between machines */
            hf_reply_double_text(out, hf_slice_str("nan"));
        else
            hf_reply_double(out, v, machine_of(L)->sandbox->is_legacy ? HF_LEVEL_SCRIPTS : HF_LEVEL_CORRECTIONS);
    } else if (has_field(L, "big_number", LUA_TSTRING)) {
        put_big_number(out, text_at(L, -1));
    } else if (has_field(L, "verbatim_string", LUA_TTABLE)) {
        if (!has_field(L, "string", LUA_TSTRING)) {
            lua_pop(L, 1);
            return false;
        }
        text = text_at(L, -1);
        hf_reply_verbatim(out, text);
        lua_pop(L, 1);
    } else if (has_field(L, "map", LUA_TTABLE)) {
        put_keyed(L, out, HF_REPLY_MAP, depth);
    } else if (has_field(L, "set", LUA_TTABLE)) {
        put_keyed(L, out, HF_REPLY_SET, depth);
    } else {
        return false;
    }
    lua_pop(L, 1);
    return true;
}

static void put(lua_State *L, struct hf_reply *out, int depth)
{
    struct machine *m = machine_of(L);

    luaL_checkstack(L, 6, "reply");
    if (depth > DEPTH_MAX)
        raise(L, "ERR the script's answer has tables in tables in tables, more than 24 deep");
    static_assert(DEPTH_MAX == 24, "the text above names the limit");
    if (out->buf.len - m->out_start > m->value_bytes_max) { /* one value always fits */
        char text[80];

        snprintf(text, sizeof text, "ERR the script's answer is longer than %" PRIu64 " bytes", m->value_bytes_max);
        raise(L, text);
    }
    spend(L, 1);
    switch (lua_type(L, -1)) {
    case LUA_TSTRING:
        spend(L, text_at(L, -1).len / BYTES_A_STEP);
        hf_reply_bulk(out, text_at(L, -1));
        break;
    case LUA_TBOOLEAN:
        if (m->protocol == 3)
            hf_reply_bool(out, lua_toboolean(L, -1));
        else if (lua_toboolean(L, -1))
            hf_reply_int(out, 1);
        else
            hf_reply_null(out);
        break;
    case LUA_TNUMBER:
        hf_reply_int(out, to_int64(lua_tonumber(L, -1)));
        break;
    case LUA_TTABLE:
        if (!put_marked(L, out, depth))
            put_array(L, out, depth);
        break;
    default:
        hf_reply_null(out);
        break;
    }
    lua_pop(L, 1);
}

void put_value(lua_State *L, struct hf_reply *out)
{
    put(L, out, 0);
}
