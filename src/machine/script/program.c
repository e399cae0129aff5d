/* program.c: runs a function of an SQL database. See program.h. */
#include "script/program.h"
#include "script/script.h"

#include <inttypes.h>
#include <stdlib.h>

#define CHUNK       "line" /* Lua begins a message with this name and the line */
#define GRANT_BYTES (256u << 10)

/* ---- errors ---------------------------------------------------------------------------------------- */

void program_trace(lua_State *L)
{
    struct hf_call *call = program_run_of(machine_of(L))->call;
    unsigned n_frames = 0;
    lua_Debug at, outer;

    if (call->stack.len != 0)
        return;
    /* Each level takes time in proportion to its depth, and tail calls can make millions of them. */
    for (int level = 0; level < 100 && lua_getstack(L, level, &at) && lua_getinfo(L, "Sln", &at); level++) {
        bool is_called =
            L == machine_of(L)->sandbox->lua && call->function != NULL && !lua_getstack(L, level + 2, &outer);

        if (at.what[0] == 'C' || at.what[0] == 't' || strcmp(at.source, "=" CHUNK) != 0)
            continue;
        if (n_frames++ == HF_CALL_FRAMES_MAX) {
            hf_buf_printf(&call->stack, ", ...");
            return;
        }
        if (at.currentline < 0)
            at.currentline = at.linedefined;
        if (n_frames == 1)
            call->line = at.currentline;
        hf_buf_printf(&call->stack, "%s%.64s:%d", n_frames != 1 ? ", " : "",
                      at.name != NULL     ? at.name
                      : at.what[0] == 'm' ? "top level"
                      : is_called         ? call->function
                                          : "?",
                      at.currentline);
    }
}

static int on_error(lua_State *L)
{
    program_trace(L);
    return 1;
}

/* Reports the error on top of the stack. It must not allocate, because nothing protects it. */
static void put_error(lua_State *L, struct hf_call *call)
{
    const char *text, *end;
    char *after;
    size_t len;

    if (lua_type(L, -1) != LUA_TSTRING) {
        hf_buf_printf(&call->error, "the error is a %s value", luaL_typename(L, -1));
        return;
    }
    text = lua_tolstring(L, -1, &len);
    end = text + len;
    /* coroutine.wrap and a repeated error add further places. The last one is where it arose. */
    while (strncmp(text, CHUNK ":", sizeof CHUNK) == 0) {
        long line = strtol(text + sizeof CHUNK, &after, 10);

        if (strncmp(after, ": ", 2) != 0)
            break;
        call->line = (int)line;
        text = after + 2;
    }
    hf_buf_put(&call->error, text, hf_min_u64((size_t)(end - text), HF_CALL_MESSAGE_BYTES_MAX));
}

void program_explain(const struct machine *m)
{
    struct hf_call *call = program_run_of(m)->call;

    if (m->over == OVER_STEPS)
        hf_buf_printf(&call->error,
                      "it takes more than %" PRIu64 " steps (script-steps, apply-steps, or a tenant's max-steps)",
                      call->steps_max);
    else if (m->over == OVER_MEMORY)
        hf_buf_printf(&call->error, "it takes more than %" PRIu64 " bytes of Lua's memory", m->memory_max);
    else if (m->over == OVER_NOT && call->error.len == 0)
        hf_buf_printf(&call->error, "unknown error");
}

int program_end(lua_State *L)
{
    struct machine *m = machine_of(L);

    if (m->over == OVER_NOT)
        m->over = OVER_CANCELED;
    spend(L, 0);
    return 0;
}

/* ---- loading and calling --------------------------------------------------------------------------- */

static bool run_protected(struct machine *m, lua_CFunction work, const struct script_code *code)
{
    lua_State *L = m->sandbox->lua;
    int status;

    lua_settop(L, 0);
    lua_pushcfunction(L, on_error);
    lua_pushcfunction(L, work);
    lua_pushlightuserdata(L, (void *)(uintptr_t)code);
    status = lua_pcall(L, 1, 0, 1);
    if (status != 0 && m->over == OVER_NOT)
        put_error(L, program_run_of(m)->call);
    return status == 0 && m->over == OVER_NOT;
}

void program_find(lua_State *L, const char *name)
{
    lua_getfield(L, LUA_REGISTRYINDEX, "functions");
    lua_getfield(L, -1, name);
    lua_remove(L, -2);
}

/* The key and the value are on top of the stack. Removes the value. */
static void add_function(lua_State *L)
{
    const char *key = lua_type(L, -2) == LUA_TSTRING ? lua_tostring(L, -2) : "";
    char name[HF_CALL_NAME_MAX + 1];

    if (!hf_call_fold_name(hf_slice(key, *key != '\0' ? lua_objlen(L, -2) : 0), name))
        luaL_error(L, "the name of a function consists of up to %d letters, digits and underscores: '%s'",
                   (int)HF_CALL_NAME_MAX, key);
    if (strncmp(name, "hf_", 3) == 0)
        luaL_error(L, "names that begin with hf_ are reserved: '%s'", key);
    program_find(L, name);
    if (!lua_isnil(L, -1))
        luaL_error(L, "the names of two functions differ only in case: '%s'", key);
    lua_getfield(L, LUA_REGISTRYINDEX, "functions");
    lua_pushvalue(L, -3);
    lua_setfield(L, -2, name);
    lua_pop(L, 3);
}

static int load(lua_State *L)
{
    struct hf_slice text = ((const struct script_code *)lua_touserdata(L, 1))->text;

    if (hf_has_prefix_str(text, "\xef\xbb\xbf"))
        text = hf_slice(text.ptr + 3, text.len - 3);
    if (text.len != 0 && text.ptr[0] == (uint8_t)LUA_SIGNATURE[0])
        return luaL_error(L, "bytecode cannot be loaded");
    lua_pushliteral(L, "=" CHUNK); /* the parser does not hold on to it */
    if (luaL_loadbuffer(L, (const char *)text.ptr, text.len, "=" CHUNK) != 0)
        return lua_error(L);
    lua_call(L, 0, 1);
    if (!lua_istable(L, -1))
        return luaL_error(L, "the program must return a table of its functions");
    for (lua_pushnil(L); lua_next(L, -2) != 0;) {
        if (lua_isfunction(L, -1))
            add_function(L);
        else
            lua_pop(L, 1);
    }
    /* Each call begins with this heap, so it would otherwise repeat the same work of the collector. */
    (void)lua_gc(L, LUA_GCCOLLECT, 0);
    return 0;
}

bool program_load(struct machine *m, const struct script_code *code)
{
    return run_protected(m, load, code);
}

/* Returns the rows of HF_CALL_LIST, in the order of the source. The metatable orders the columns. */
static int list_functions(lua_State *L)
{
    static const char order[] = "local rows = ... table.sort(rows, function(a, b) return a.line < b.line end) "
                                "setmetatable(rows[1] or rows, {'name', 'line'})";
    struct hf_call *call = program_run_of(machine_of(L))->call;
    int n = 0;
    lua_Debug at;

    lua_settop(L, 0);
    lua_newtable(L);
    lua_getfield(L, LUA_REGISTRYINDEX, "functions");
    for (lua_pushnil(L); lua_next(L, 2) != 0 && lua_getinfo(L, ">S", &at);) {
        if (!call->may_call(call, lua_tostring(L, 3)))
            continue;
        lua_newtable(L);
        lua_pushvalue(L, 3);
        lua_setfield(L, -2, "name");
        lua_pushinteger(L, at.linedefined);
        lua_setfield(L, -2, "line");
        lua_rawseti(L, 1, ++n);
    }
    lua_pushliteral(L, "=list"); /* the parser does not hold on to it */
    if (luaL_loadbuffer(L, order, sizeof order - 1, "=list") != 0)
        return lua_error(L);
    lua_pushvalue(L, 1);
    lua_call(L, 1, 0);
    lua_settop(L, 1);
    return 1;
}

static int call_function(lua_State *L)
{
    struct hf_call *call = program_run_of(machine_of(L))->call;
    struct hf_reader in = hf_reader(call->args);
    struct hf_sql_value value;
    struct hf_slice name;

    program_find(L, call->function);
    call->has_function = !lua_isnil(L, -1);
    if (!call->has_function && strcmp(call->function, HF_CALL_LIST) != 0)
        return luaL_error(L, "no such function");
    if (!call->has_function) {
        lua_pop(L, 1);
        lua_pushcfunction(L, list_functions);
    }
    while (hf_sql_arg_next(&in, &name, &value)) {
        luaL_checkstack(L, LUA_MINSTACK, "too many arguments");
        push_sql_value(L, &value);
    }
    lua_call(L, lua_gettop(L) - 2, 1);
    if (call->out != NULL)
        put_result(L, call);
    return 0;
}

bool program_call(struct machine *m, const struct script_code *code)
{
    return run_protected(m, call_function, code);
}

bool program_may_allocate(struct machine *m, size_t bytes)
{
    struct program_run *run = program_run_of(m);
    uint64_t needed = m->heap->top + bytes + bytes / 4; /* sizes are rounded up */

    if (needed <= run->granted_bytes || bytes > m->memory_max)
        return true;
    if (m->over != OVER_NOT || !run->call->may_use_memory(run->call, needed + GRANT_BYTES)) {
        m->over = m->over != OVER_NOT ? m->over : OVER_CANCELED;
        return false;
    }
    run->granted_bytes = needed + GRANT_BYTES;
    return true;
}

static bool may_go_on(struct script_call *script)
{
    struct hf_call *call = HF_CONTAINER_OF(script, struct program_run, script)->call;

    return call->may_go_on(call);
}

enum hf_call_outcome hf_script_interpret(struct hf_call *call)
{
    uint8_t id[20] = {0};
    const struct script_code code = {.id = hf_slice(id, sizeof id),
                                     .text = call->source,
                                     .is_library = true,
                                     .is_program = true,
                                     .has_json_arrays = true,
                                     .counts_collector = true,
                                     .counts_chains = true};
    struct program_run run = {.script = {.code = &code,
                                         .function = call->function,
                                         .steps_max = call->steps_max,
                                         .memory_max = PROGRAM_MEMORY,
                                         .now_ms = (int64_t)call->now_ms,
                                         .seed = call->seed,
                                         .may_go_on = may_go_on},
                              .call = call,
                              .granted_bytes = GRANT_BYTES};

    memcpy(id, &call->source_hash, sizeof call->source_hash);
    if (script_run_program(&run.script, &call->error))
        return HF_CALL_OK;
    return run.is_refused ? HF_CALL_REFUSED : HF_CALL_FAILED;
}
