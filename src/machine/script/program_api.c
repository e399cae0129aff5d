/* program_api.c: the table `sql`, through which a function has all its effects. See program.h. */
#include "script/program.h"

#include "base/mem.h"
#include "types/collection.h"

#include <math.h>

#define STATEMENT_STEPS 20u /* its time is limited separately */
#define BYTES_A_STEP    32u
#define DIGITS_STEPS    100u

/* A program is loaded once for many calls, so its top level must depend on none of them. */
static struct hf_call *call_of(lua_State *L)
{
    const struct machine *m = machine_of(L);

    if (m->loading != NULL)
        luaL_error(L, "this can be used only inside a function, not at the top level");
    spend(L, STATEMENT_STEPS);
    return program_run_of(m)->call;
}

static struct hf_slice check_text(lua_State *L, int at)
{
    size_t len;
    const char *text = luaL_checklstring(L, at, &len);

    return hf_slice(text, len);
}

static void check_step(lua_State *L, enum hf_call_step step, const struct hf_step_result *result)
{
    if (step == HF_CALL_STEP_FATAL)
        program_end(L);
    if (step != HF_CALL_STEP_FAILED)
        return;
    luaL_where(L, 1);
    lua_pushlstring(L, (const char *)result->code.ptr, result->code.len);
    lua_pushliteral(L, ": ");
    lua_pushlstring(L, (const char *)result->message.ptr, result->message.len);
    lua_concat(L, 4);
    lua_error(L);
}

/* One string can be passed many times, so the copies need a limit of their own. */
static void count_copy(lua_State *L, const struct hf_sql_value *value)
{
    struct machine *m = machine_of(L);

    spend(L, value->bytes.len / BYTES_A_STEP);
    if (m->text.len + value->bytes.len > PROGRAM_MEMORY)
        luaL_error(L, "the arguments are longer than %d bytes", (int)PROGRAM_MEMORY);
    if (!program_may_allocate(m, m->text.len + value->bytes.len))
        program_end(L);
}

/* ---- statements ------------------------------------------------------------------------------------ */

static struct hf_step_result run_statement(lua_State *L, uint64_t rows_max)
{
    struct hf_call *call = call_of(L);
    struct hf_buf *args = &machine_of(L)->text;
    struct hf_slice sql = check_text(L, 1);
    struct hf_step_result result;

    args->len = 0;
    for (int i = 2, n = lua_gettop(L); i <= n; i++) {
        struct hf_sql_value value = sql_value_at(L, i);

        count_copy(L, &value);
        hf_sql_arg_put(args, hf_slice(NULL, 0), &value);
    }
    check_step(L, call->run(call, sql, hf_buf_slice(args), rows_max, &result), &result);
    return result;
}

static int sql_query(lua_State *L)
{
    struct hf_step_result result = run_statement(L, UINT64_MAX);

    push_rows(L, &result, true);
    return 1;
}

static int sql_row(lua_State *L)
{
    struct hf_step_result result = run_statement(L, 1);

    push_rows(L, &result, false);
    return 1;
}

static int sql_exec(lua_State *L)
{
    lua_pushnumber(L, (lua_Number)run_statement(L, 0).changes);
    return 1;
}

/* ---- commands -------------------------------------------------------------------------------------- */

/* Replaces a number or a boolean with its digits, which Lua itself would round to 14. */
static struct hf_slice word_at(lua_State *L, int at)
{
    struct hf_sql_value value = sql_value_at(L, at);
    char text[HF_SCORE_TEXT_MAX];
    size_t len;

    if (value.type == HF_SQL_NULL)
        luaL_argerror(L, at, "a word cannot be nil");
    if (value.type == HF_SQL_TEXT || value.type == HF_SQL_BLOB)
        return value.bytes;
    spend(L, value.type == HF_SQL_FLOAT ? DIGITS_STEPS : 0);
    len = value.type == HF_SQL_INTEGER ? hf_format_int64(text, value.integer)
                                       : hf_format_double(text, value.real, HF_LEVEL_FUNCTIONS);
    lua_pushlstring(L, text, len);
    lua_replace(L, at);
    return check_text(L, at);
}

/* The words are on the stack from this index on. */
static int queue(lua_State *L, struct hf_call *call, int first)
{
    struct machine *m = machine_of(L);
    uint32_t n = (uint32_t)(lua_gettop(L) - first + 1);
    struct hf_step_result result;
    uint64_t bytes = 0;

    if (n > m->words_cap) {
        m->words_cap = n;
        m->words = hf_realloc(m->words, n * sizeof *m->words);
    }
    for (uint32_t i = 0; i < n; i++) {
        m->words[i] = word_at(L, first + (int)i);
        bytes += m->words[i].len;
    }
    if (bytes > PROGRAM_MEMORY)
        return luaL_error(L, "the command is longer than %d bytes", (int)PROGRAM_MEMORY);
    spend(L, bytes / BYTES_A_STEP);
    check_step(L, call->queue(call, m->words, n, &result), &result);
    return 0;
}

static int sql_command(lua_State *L)
{
    (void)check_text(L, 1);
    return queue(L, call_of(L), 1);
}

static void push_slice(lua_State *L, struct hf_slice text)
{
    lua_pushlstring(L, (const char *)text.ptr, text.len);
}

/* Pushes the command that calls the function at index 3 with the n values after it. */
static void push_call(lua_State *L, const struct hf_call *call, int n)
{
    struct hf_buf *text = &machine_of(L)->text;
    char name[HF_CALL_NAME_MAX + 1];

    luaL_argcheck(L, hf_call_fold_name(check_text(L, 3), name), 3, "no such function");
    program_find(L, name);
    luaL_argcheck(L, !lua_isnil(L, -1), 3, "no such function");
    lua_pop(L, 1);
    lua_pushliteral(L, "SQL.EXEC");
    if (call->database.len != 0) {
        lua_pushliteral(L, "DATABASE");
        push_slice(L, call->database);
    }
    text->len = 0;
    for (int i = 0; i < n; i++)
        hf_buf_put_u8(text, (uint8_t)"niftb"[sql_value_at(L, 4 + i).type]);
    if (n != 0) {
        lua_pushliteral(L, "TYPES");
        push_slice(L, hf_buf_slice(text));
    }
    text->len = 0;
    hf_buf_printf(text, "CALL %s(", lua_tostring(L, 3));
    for (int i = 0; i < n; i++)
        hf_buf_put(text, "?,", i + 1 < n ? 2 : 1);
    hf_buf_put_u8(text, ')');
    push_slice(L, hf_buf_slice(text));
    for (int i = 0; i < n; i++) {
        if (sql_value_at(L, 4 + i).type == HF_SQL_NULL)
            lua_pushliteral(L, "");
        else
            lua_pushvalue(L, 4 + i);
    }
}

/* In a named database, the timer has its hash tag. It thereby has its slot, and the same program can run in many. */
static int sql_timer(lua_State *L)
{
    struct hf_call *call = call_of(L);
    int top = lua_gettop(L);

    luaL_checkany(L, 2);
    luaL_checkstack(L, top + LUA_MINSTACK, "too many arguments");
    lua_pushliteral(L, "HF.TIMER");
    lua_pushstring(L, lua_isnil(L, 2) ? "CANCEL" : "SET");
    lua_pushstring(L, call->database.len != 0 ? "{" : "");
    push_slice(L, call->database);
    lua_pushstring(L, call->database.len != 0 ? "}:" : "");
    push_slice(L, word_at(L, 1));
    lua_concat(L, 4);
    if (!lua_isnil(L, 2)) {
        luaL_checktype(L, 2, LUA_TNUMBER);
        luaL_argcheck(L, top >= 3, 3, "the name of a function is expected");
        lua_pushliteral(L, "AT");
        lua_pushnumber(L, ceil(lua_tonumber(L, 2)));
        push_call(L, call, top - 3);
    }
    return queue(L, call, top + 1);
}

/* ---- the rest -------------------------------------------------------------------------------------- */

static int sql_fail(lua_State *L)
{
    struct hf_call *call = call_of(L);
    struct hf_slice message = check_text(L, 1);

    hf_buf_put(&call->error, message.ptr, hf_min_u64(message.len, HF_CALL_MESSAGE_BYTES_MAX));
    program_run_of(machine_of(L))->is_refused = true;
    return program_end(L);
}

static int sql_now(lua_State *L)
{
    lua_pushnumber(L, (lua_Number)call_of(L)->now_ms);
    return 1;
}

static int sql_user(lua_State *L)
{
    push_slice(L, call_of(L)->user);
    return 1;
}

static int sql_blob(lua_State *L)
{
    lua_settop(L, 1);
    if (!lua_isuserdata(L, 1)) {
        luaL_checktype(L, 1, LUA_TSTRING);
        make_blob(L);
    }
    return 1;
}

static int refuse_keys(lua_State *L)
{
    return luaL_error(L, "a function cannot read keys: keep such state in rows, and write keys with sql.command");
}

void open_sql(lua_State *L)
{
    static const luaL_Reg sql[] = {
        {"query", sql_query},     {"row", sql_row},   {"exec", sql_exec},   {"fail", sql_fail}, {"now", sql_now},
        {"command", sql_command}, {"user", sql_user}, {"timer", sql_timer}, {"blob", sql_blob}, {NULL, NULL}};
    static const luaL_Reg redis[] = {{"call", refuse_keys}, {"pcall", refuse_keys}, {NULL, NULL}};

    open_blobs(L);
    lua_newtable(L);
    set_functions(L, sql);
    lua_setfield(L, -2, "sql");
    lua_newtable(L);
    set_functions(L, redis);
    lua_getfield(L, -2, "redis");
    lua_getfield(L, -1, "sha1hex");
    lua_setfield(L, -3, "sha1hex");
    lua_pop(L, 1);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "server");
    lua_setfield(L, -2, "redis");
}
