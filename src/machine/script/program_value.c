/* program_value.c: conversion between SQL's values and rows and those of Lua. See program.h.
 *
 * A blob is a userdata, so that it remains a blob when it is written back. Equal blobs are one object, so they can be
 * compared and used as keys. The metatable of a query's list and rows has the names of its columns, in their order. */
#include "script/program.h"

#include "base/json.h"
#include "base/utf8.h"
#include "types/collection.h"

#include <math.h>
#include <stdio.h>

#define EXACT_MAX      (INT64_C(1) << 53)
#define ERR_INEXACT    "the integer %s is beyond 2^53, where Lua's numbers are inexact; pass it as a text"
#define COLUMNS_MAX    2000 /* as in SQLite */
#define JSON_DEPTH_MAX 100
#define VALUE_STEPS    4u
#define DIGITS_STEPS   100u
#define BYTES_A_STEP   8u
#define BLOBS          "blobs" /* in the registry: the blobs by their bytes, and also their metatable */

/* ---- values ---------------------------------------------------------------------------------------- */

static int blob_text(lua_State *L)
{
    lua_pushlstring(L, lua_touserdata(L, 1), lua_objlen(L, 1));
    return 1;
}

static int blob_length(lua_State *L)
{
    lua_pushnumber(L, (lua_Number)lua_objlen(L, 1));
    return 1;
}

void open_blobs(lua_State *L)
{
    static const luaL_Reg methods[] = {{"__tostring", blob_text}, {"__len", blob_length}, {NULL, NULL}};

    lua_newtable(L);
    lua_newtable(L);
    set_functions(L, methods);
    lua_pushliteral(L, "v");
    lua_setfield(L, -2, "__mode");
    lua_pushliteral(L, "blob");
    lua_setfield(L, -2, "__metatable");
    lua_setmetatable(L, -2);
    lua_setfield(L, LUA_REGISTRYINDEX, BLOBS);
}

void make_blob(lua_State *L)
{
    int text = lua_gettop(L);

    lua_getfield(L, LUA_REGISTRYINDEX, BLOBS);
    lua_pushvalue(L, text);
    lua_rawget(L, text + 1);
    if (lua_isnil(L, -1)) {
        memcpy(lua_newuserdata(L, lua_objlen(L, text)), lua_tostring(L, text), lua_objlen(L, text));
        (void)lua_getmetatable(L, text + 1);
        lua_setmetatable(L, -2);
        lua_pushvalue(L, text);
        lua_pushvalue(L, -2);
        lua_rawset(L, text + 1);
    }
    lua_replace(L, text);
    lua_settop(L, text);
}

static void refuse_inexact(lua_State *L, int64_t integer)
{
    char text[24] = "";

    (void)hf_format_int64(text, integer);
    luaL_error(L, ERR_INEXACT, text);
}

void push_sql_value(lua_State *L, const struct hf_sql_value *value)
{
    switch (value->type) {
    case HF_SQL_NULL:
        lua_pushnil(L);
        break;
    case HF_SQL_INTEGER:
        if (value->integer > EXACT_MAX || value->integer < -EXACT_MAX)
            refuse_inexact(L, value->integer);
        lua_pushnumber(L, (lua_Number)value->integer);
        break;
    case HF_SQL_FLOAT:
        lua_pushnumber(L, value->real);
        break;
    case HF_SQL_TEXT:
    case HF_SQL_BLOB:
        lua_pushlstring(L, (const char *)value->bytes.ptr, value->bytes.len);
        if (value->type == HF_SQL_BLOB)
            make_blob(L);
        break;
    }
}

/* A number beyond the range of integers can only be meant as a float. */
static struct hf_sql_value number_of(lua_State *L, lua_Number n)
{
    if (isnan(n))
        luaL_error(L, "SQL has no value for NaN");
    if (fabs(n) >= 0x1p63 || n != (lua_Number)(int64_t)n)
        return (struct hf_sql_value){.type = HF_SQL_FLOAT, .real = n};
    if (fabs(n) > (lua_Number)EXACT_MAX)
        refuse_inexact(L, (int64_t)n);
    return (struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = (int64_t)n};
}

static struct hf_slice string_at(lua_State *L, int at)
{
    size_t len;
    const char *text = lua_tolstring(L, at, &len);

    return hf_slice(text, len);
}

struct hf_sql_value sql_value_at(lua_State *L, int at)
{
    switch (lua_type(L, at)) {
    case LUA_TNUMBER:
        return number_of(L, lua_tonumber(L, at));
    case LUA_TSTRING:
        return (struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = string_at(L, at)};
    case LUA_TBOOLEAN:
        return (struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = lua_toboolean(L, at)};
    case LUA_TUSERDATA:
        return (struct hf_sql_value){.type = HF_SQL_BLOB, .bytes = hf_slice(lua_touserdata(L, at), lua_objlen(L, at))};
    case LUA_TNIL:
    case LUA_TLIGHTUSERDATA: /* cjson.null */
        break;
    default:
        luaL_error(L, "a %s is not a value of SQL", luaL_typename(L, at));
    }
    return (struct hf_sql_value){.type = HF_SQL_NULL};
}

/* ---- rows of a query ------------------------------------------------------------------------------- */

/* One field would silently hide the other. */
static void check_distinct(lua_State *L, int names, int n)
{
    spend(L, (uint64_t)n * (uint64_t)n / 16);
    for (int i = 1; i < n; i++)
        for (int k = 0; k < i; k++)
            if (lua_rawequal(L, names + i, names + k))
                luaL_error(L, "two columns have the name '%s'; rename one with AS", lua_tostring(L, names + i));
}

void push_rows(lua_State *L, struct hf_step_result *result, bool is_list)
{
    int n = (int)result->column_count, columns = lua_gettop(L) + 1, names = columns + 1;

    if (!is_list && result->row_count == 0) {
        lua_pushnil(L);
        return;
    }
    luaL_checkstack(L, n + LUA_MINSTACK, "too many columns");
    lua_createtable(L, n, 0);
    for (int i = 1; i <= n; i++) {
        struct hf_slice name = hf_read_slice(&result->columns);

        (void)hf_read_slice(&result->columns);
        lua_pushlstring(L, (const char *)name.ptr, name.len);
        lua_pushvalue(L, -1);
        lua_rawseti(L, columns, i);
    }
    check_distinct(L, names, n);
    if (is_list) {
        lua_newtable(L);
        lua_pushvalue(L, columns);
        lua_setmetatable(L, -2);
    }
    for (uint64_t row = 1; row <= result->row_count; row++) {
        spend(L, VALUE_STEPS * (uint64_t)n);
        lua_createtable(L, 0, n);
        for (int i = 0; i < n; i++) {
            struct hf_sql_value value = hf_sql_value_read(&result->rows);

            lua_pushvalue(L, names + i);
            push_sql_value(L, &value);
            lua_rawset(L, -3);
        }
        lua_pushvalue(L, columns);
        lua_setmetatable(L, -2);
        if (is_list)
            lua_rawseti(L, -2, (int)row);
    }
}

/* ---- the result ------------------------------------------------------------------------------------ */

static void make_room(lua_State *L, size_t bytes)
{
    struct hf_call *call = program_run_of(machine_of(L))->call;

    spend(L, VALUE_STEPS);
    if (!call->may_return(call, bytes))
        program_end(L);
}

/* Reports whether the keys of the table on top of the stack are 1 to n. */
static bool is_list(lua_State *L, int *n)
{
    lua_Number last = 0;

    *n = 0;
    for (lua_pushnil(L); lua_next(L, -2) != 0; lua_pop(L, 1), ++*n) {
        lua_Number key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;

        if (key < 1 || key != floor(key)) {
            lua_pop(L, 2);
            return false;
        }
        last = key > last ? key : last;
    }
    spend(L, (uint64_t)*n);
    return last == *n;
}

static void put_json_scalar(lua_State *L, int at, bool is_key, struct hf_buf *out)
{
    struct hf_sql_value value = sql_value_at(L, at);
    char text[HF_SCORE_TEXT_MAX] = "null";

    make_room(L, out->len + value.bytes.len);
    if (value.type == HF_SQL_BLOB || hf_utf8_valid_len(value.bytes) != value.bytes.len || isinf(value.real))
        luaL_error(L, "JSON cannot hold a blob, a text that is not UTF-8, or an infinite number");
    spend(L, value.type == HF_SQL_FLOAT ? DIGITS_STEPS : value.bytes.len / BYTES_A_STEP);
    if (value.type == HF_SQL_TEXT) {
        hf_json_string(out, value.bytes, HF_JSON_SERVER);
        return;
    }
    if (lua_isboolean(L, at))
        snprintf(text, sizeof text, "%s", value.integer != 0 ? "true" : "false");
    else if (value.type != HF_SQL_NULL)
        text[hf_format_double(text, lua_tonumber(L, at), HF_LEVEL_FUNCTIONS)] = '\0';
    hf_buf_printf(out, is_key ? "\"%s\"" : "%s", text);
}

/* Pops a value. cjson would round its numbers to 14 digits. An empty table is an object, unless it has a metatable, as
 * the list of a query has. */
static void put_json(lua_State *L, int depth, struct hf_buf *out)
{
    int top = lua_gettop(L), n;

    if (depth > JSON_DEPTH_MAX)
        luaL_error(L, "the result has more than %d levels of tables", JSON_DEPTH_MAX);
    luaL_checkstack(L, 4, "in the result");
    if (!lua_istable(L, top)) {
        put_json_scalar(L, top, false, out);
    } else if (is_list(L, &n) && (n != 0 || lua_getmetatable(L, top))) {
        hf_buf_put_u8(out, '[');
        for (int i = 1; i <= n; i++) {
            hf_buf_put(out, ",", i != 1);
            lua_rawgeti(L, top, i);
            put_json(L, depth + 1, out);
        }
        hf_buf_put_u8(out, ']');
    } else {
        hf_buf_put_u8(out, '{');
        lua_pushnil(L);
        for (bool is_first = true; lua_next(L, top) != 0; is_first = false) {
            hf_buf_put(out, ",", !is_first);
            put_json_scalar(L, -2, true, out);
            hf_buf_put_u8(out, ':');
            put_json(L, depth + 1, out);
        }
        hf_buf_put_u8(out, '}');
    }
    make_room(L, out->len);
    lua_settop(L, top - 1);
}

/* Pops a value. */
static void put_cell(lua_State *L, struct hf_call *call)
{
    struct hf_buf *json = &machine_of(L)->text;
    struct hf_sql_value value = {.type = HF_SQL_TEXT};

    if (lua_istable(L, -1)) {
        json->len = 0;
        lua_pushvalue(L, -1);
        put_json(L, 1, json);
        value.bytes = hf_buf_slice(json);
    } else {
        value = sql_value_at(L, -1);
    }
    make_room(L, value.bytes.len);
    hf_sql_value_put(call->out, &value);
    lua_pop(L, 1);
}

/* The names of the result's columns are on the stack, above the set of them. */
struct columns {
    int set, n;
};

/* Adds the string on top of the stack unless it is known, and otherwise pops it. */
static void add_column(lua_State *L, struct columns *c)
{
    spend(L, VALUE_STEPS);
    lua_pushvalue(L, -1);
    lua_rawget(L, c->set);
    if (lua_type(L, -2) != LUA_TSTRING || !lua_isnil(L, -1)) {
        lua_pop(L, 2);
        return;
    }
    if (++c->n > COLUMNS_MAX)
        luaL_error(L, "the result has more than %d columns", COLUMNS_MAX);
    luaL_checkstack(L, LUA_MINSTACK, "in the result");
    lua_pop(L, 1);
    lua_pushvalue(L, -1);
    lua_pushboolean(L, true);
    lua_rawset(L, c->set);
    lua_insert(L, c->set + c->n);
}

/* Adds the columns of the query that has returned the table on top of the stack, if any. */
static void add_queried_columns(lua_State *L, struct columns *c)
{
    if (!lua_getmetatable(L, -1))
        return;
    for (int i = 1, n = (int)lua_objlen(L, -1); i <= n; i++) {
        lua_rawgeti(L, -1, i);
        add_column(L, c);
    }
    lua_pop(L, 1);
}

/* Returns false unless the value on top of the stack is a row. Pops it. */
static bool add_fields(lua_State *L, struct columns *c)
{
    if (!lua_istable(L, -1))
        return false;
    for (lua_pushnil(L); lua_next(L, -2) != 0;) {
        lua_pop(L, 1);
        if (lua_type(L, -1) != LUA_TSTRING)
            return false;
        lua_pushvalue(L, -1);
        add_column(L, c);
    }
    lua_pop(L, 1);
    return true;
}

/* The columns of a query keep their order, and further fields follow by name. Returns false if it is no list of rows.
 */
static bool find_columns(lua_State *L, int list, int n_rows, struct columns *c)
{
    int n_queried;

    lua_newtable(L);
    *c = (struct columns){.set = lua_gettop(L)};
    if (n_rows != 0)
        lua_rawgeti(L, list, 1);
    else
        lua_pushvalue(L, list);
    if (lua_istable(L, -1))
        add_queried_columns(L, c);
    lua_pop(L, 1);
    n_queried = c->n;
    for (int i = 1; i <= n_rows; i++) {
        lua_rawgeti(L, list, i);
        if (!add_fields(L, c))
            return false;
    }
    for (int first = c->set + 1 + n_queried, at = first + 1; at <= c->set + c->n; at++) {
        int place = at;

        while (place > first && hf_slice_cmp(string_at(L, at), string_at(L, place - 1)) < 0)
            place--;
        spend(L, (uint64_t)(at - place));
        lua_pushvalue(L, at);
        lua_remove(L, at);
        lua_insert(L, place);
    }
    return c->n != 0 || n_rows == 0;
}

void put_result(lua_State *L, struct hf_call *call)
{
    int value = lua_gettop(L), n_rows;
    struct columns c;

    if (lua_isnil(L, value))
        return;
    if (!lua_istable(L, value) || !is_list(L, &n_rows) || !find_columns(L, value, n_rows, &c)) {
        lua_settop(L, value);
        hf_result_column(call->out, call->start, hf_slice_str("result"), hf_slice_str(""));
        put_cell(L, call);
        call->n_rows = 1;
        return;
    }
    for (int i = 1; i <= c.n; i++) {
        make_room(L, lua_objlen(L, c.set + i));
        hf_result_column(call->out, call->start, string_at(L, c.set + i), hf_slice_str(""));
    }
    for (int row = 1; row <= n_rows; row++) {
        lua_rawgeti(L, value, row);
        for (int i = 1; i <= c.n; i++) {
            lua_pushvalue(L, c.set + i);
            lua_rawget(L, -2);
            put_cell(L, call);
        }
        lua_pop(L, 1);
    }
    call->n_rows = (uint64_t)n_rows;
}
