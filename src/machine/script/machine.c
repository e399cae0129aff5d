/* machine.c: runs scripts. See machine.h.
 *
 * A machine is a heap that contains a Lua state. Before each run, the heap is reset to the pristine image of the
 * compiled script; then the keys and arguments are added and the script is called. A run ends when the script returns,
 * fails, or exhausts its steps or memory. A script cannot recover from exhaustion by catching the error, because every
 * further instruction raises it again.
 *
 * Lua cannot unwind every error. A run that raises such an error is abandoned, together with the contents of the heap.
 */
#include "script/program.h"
#include "script/script.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/payer.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#define LOAD_STEPS        50000000u /* of compiling, and of a library's top level: half a second, as in Redis */
#define LOAD_MEMORY       (128u << 20)
#define ERROR_MEMORY      (1u << 20) /* added to the limit for reading an error */
#define KEPT_BUFFER_BYTES (1u << 20)
#define IDLE_MACHINES_MAX 8u
#define ERROR_TEXT_MAX    4096u /* of what a script says about its end */

#define REGISTERING "Error registering functions: "

/* Applying has a machine of its own, at the address that all nodes use. The others are for reads and for the
 * functions of SQL databases, as many as there are at the same time. */
static struct {
    pthread_mutex_t applying; /* held while for_apply runs */
    pthread_mutex_t list;
    struct machine *for_apply, *free;
    unsigned n_free;
} machines = {.applying = PTHREAD_MUTEX_INITIALIZER, .list = PTHREAD_MUTEX_INITIALIZER};

struct machine *machine_of(lua_State *L)
{
    void *m;

    (void)lua_getallocf(L, &m);
    return m;
}

/* ---- the budget ------------------------------------------------------------------------------------ */

static void on_count(lua_State *L, lua_Debug *ar)
{
    (void)ar;
    spend(L, HOOK_STEPS);
}

/* Raises an error without a value: there may be no memory for one. */
static void end_run(lua_State *L)
{
    if (machine_of(L)->sandbox->is_program)
        program_trace(L);
    lua_sethook(L, on_count, LUA_MASKCOUNT, 1);
    lua_pushnil(L);
    lua_error(L);
}

void spend(lua_State *L, uint64_t steps)
{
    struct machine *m = machine_of(L);

    m->heap->work += steps;
    if (m->heap->work >= m->poll_at && m->over == OVER_NOT) {
        m->poll_at = m->heap->work + HOOK_STEPS;
        if (m->call)
            m->call->steps = m->heap->work - m->began;
        if (m->call && m->call->may_go_on && !m->call->may_go_on(m->call))
            m->over = OVER_CANCELED;
    }
    if (m->heap->work > m->steps_end && m->over == OVER_NOT)
        m->over = OVER_STEPS;
    if (m->over != OVER_NOT)
        end_run(L);
}

void count_overrun(lua_State *L)
{
    struct machine *m = machine_of(L);

    if (++m->n_overrun > HOOK_STEPS)
        longjmp(*m->escape, 1);
}

static void *change_memory(void *data, void *ptr, size_t old_size, size_t new_size)
{
    struct machine *m = data;
    bool is_program = m->sandbox->is_program && m->call, is_spent;
    void *changed;

    if (m->written && m->counts_chains && old_size == 0)
        chains_note_allocation(m, new_size);
    is_spent = new_size > old_size && m->heap->work > m->steps_end;
    if (is_spent || (is_program && new_size > old_size && !program_may_allocate(m, new_size)))
        changed = NULL;
    else
        changed = script_heap_change(m->heap, ptr, old_size, new_size);
    if (changed || new_size == 0)
        return changed;
    m->written = NULL;
    if (m->over == OVER_NOT)
        m->over = is_spent ? OVER_STEPS : OVER_MEMORY;
    if (is_program) /* Lua calls no handler for this error */
        program_trace(m->sandbox->lua);
    abandon_json();
    return NULL;
}

/* ---- machines -------------------------------------------------------------------------------------- */

/* Lua calls this for an error in a thread that has no protected call. A script can cause one: with a metamethod of its
 * error object, or when the stack of a suspended coroutine cannot grow. */
static int on_panic(lua_State *L)
{
    const struct machine *m = machine_of(L);

    if (m->escape)
        longjmp(*m->escape, 1);
    hf_fatal("an error outside of a script: %s", lua_isstring(L, -1) ? lua_tostring(L, -1) : "no memory");
}

enum ending { ENDED_WELL, ENDED_WITH_ERROR, ABANDONED };

/* `work` returns false if it has appended an error to m->out. */
static enum ending guard(struct machine *m, bool (*work)(struct machine *m, const struct script_code *code),
                         const struct script_code *code)
{
    jmp_buf escape;
    enum ending ending;

    m->escape = &escape;
    if (setjmp(escape) != 0) {
        m->escape = NULL;
        return ABANDONED;
    }
    ending = work(m, code) ? ENDED_WELL : ENDED_WITH_ERROR;
    m->escape = NULL;
    return ending;
}

/* The names of all code, which the parser does not hold on to; and where a library's functions are. */
static int prepare(lua_State *L)
{
    if (!machine_of(L)->sandbox->is_legacy)
        check_core(L);
    open_sandbox(L);
    lua_pushliteral(L, "@user_script");
    lua_setfield(L, LUA_REGISTRYINDEX, "script");
    lua_pushliteral(L, "@user_function");
    lua_setfield(L, LUA_REGISTRYINDEX, "function");
    lua_newtable(L);
    lua_setfield(L, LUA_REGISTRYINDEX, "functions");
    return 0;
}

static int run_protected(lua_State *L);

/* Builds it in the heap, whose contents are lost. */
static void build_sandbox(struct machine *m, struct sandbox *sandbox)
{
    lua_State *L;

    script_heap_clear(m->heap);
    script_heap_limit(m->heap, LOAD_MEMORY);
    m->sandbox = sandbox;
    m->steps_end = UINT64_MAX;
    m->over = OVER_NOT;
    m->is_unlocked = true;
    m->counts_collector = m->counts_chains = false;
    chains_resume(NULL);
    L = sandbox->lua = lua_newstate(change_memory, m);
    HF_ASSERT(L);
    (void)lua_atpanic(L, on_panic);
    lua_sethook(L, on_count, LUA_MASKCOUNT, HOOK_STEPS);
    if (lua_cpcall(L, prepare, NULL) != 0)
        (void)on_panic(L);
    (void)lua_gc(L, LUA_GCCOLLECT, 0);
    lua_pushcfunction(L, run_protected); /* the code that it runs comes on top of it */
    script_image_save(m->heap, &sandbox->image);
    sandbox->work = m->heap->work;
}

/* NULL: the system does not give the addresses. */
static struct machine *new_machine(bool is_fixed)
{
    struct script_heap *heap = script_heap_new(is_fixed);
    struct machine *m;

    if (!heap)
        return NULL;
    m = hf_calloc(1, sizeof *m);
    m->heap = heap;
    m->sandboxes[0].is_legacy = m->sandboxes[2].has_json_arrays = true;
    m->sandboxes[3].has_json_arrays = m->sandboxes[3].is_program = true;
    build_sandbox(m, &m->sandboxes[2]);
    return m;
}

/* NULL: the system refuses the addresses for one more read. */
static struct machine *take_machine(bool is_apply)
{
    struct machine *m;

    if (is_apply) {
        pthread_mutex_lock(&machines.applying);
        if (!machines.for_apply)
            machines.for_apply = new_machine(true);
        if (!machines.for_apply)
            hf_fatal("cannot map the fixed address range that scripts need on all nodes");
        return machines.for_apply;
    }
    pthread_mutex_lock(&machines.list);
    m = machines.free;
    if (m) {
        machines.free = m->next;
        machines.n_free--;
    }
    pthread_mutex_unlock(&machines.list);
    return m ? m : new_machine(false);
}

static void forget(struct machine *m, struct compiled *c)
{
    m->compiled_bytes -= c->image.len + c->text.len;
    hf_buf_free(&c->text);
    script_image_free(&c->image);
    c->is_there = false;
}

static void free_machine(struct machine *m)
{
    for (size_t i = 0; i < SCRIPT_IMAGES_MAX; i++)
        forget(m, &m->compiled[i]);
    for (size_t i = 0; i < sizeof m->sandboxes / sizeof m->sandboxes[0]; i++)
        script_image_free(&m->sandboxes[i].image);
    script_heap_free(m->heap);
    hf_reply_free(&m->reply);
    hf_buf_free(&m->text);
    hf_free(m->words);
    hf_free(m);
}

static void give_back(struct machine *m, bool is_apply)
{
    bool is_kept;

    count_for(NULL);
    chains_resume(NULL);
    m->call = NULL;
    script_heap_clear(m->heap);
    if (m->reply.buf.cap > KEPT_BUFFER_BYTES || m->reply.claimed_bytes != 0)
        hf_reply_free(&m->reply);
    m->reply.claim = NULL;
    if (m->text.cap > KEPT_BUFFER_BYTES)
        hf_buf_free(&m->text);
    if (is_apply) {
        pthread_mutex_unlock(&machines.applying);
        return;
    }
    pthread_mutex_lock(&machines.list);
    is_kept = machines.n_free < IDLE_MACHINES_MAX;
    if (is_kept) {
        m->next = machines.free;
        machines.free = m;
        machines.n_free++;
    }
    pthread_mutex_unlock(&machines.list);
    if (!is_kept)
        free_machine(m);
}

bool hf_script_reserve(void)
{
    bool is_there;

    pthread_mutex_lock(&machines.applying);
    if (!machines.for_apply)
        machines.for_apply = new_machine(true);
    is_there = machines.for_apply != NULL;
    pthread_mutex_unlock(&machines.applying);
    return is_there;
}

/* image: one that was made from m->sandbox. */
static void begin(struct machine *m, const struct script_code *code, const struct script_image *image, uint64_t steps,
                  uint64_t memory)
{
    count_for(m->heap);
    script_heap_clear(m->heap);
    script_heap_limit(m->heap, memory);
    script_image_put_back(m->heap, image);
    m->steps_end = m->heap->work + steps;
    m->poll_at = m->collected_at = 0;
    m->counts_collector = code->counts_collector;
    m->counts_chains = code->counts_chains;
    m->longest_chain =
        image == &m->sandbox->image ? 0 : HF_CONTAINER_OF(image, const struct compiled, image)->longest_chain;
    m->written = NULL;
    chains_resume(m);
    m->memory_max = memory;
    m->value_bytes_max = m->sandbox->is_legacy ? SCRIPT_LEGACY_VALUE_BYTES : memory;
    m->is_unlocked = false;
    m->over = OVER_NOT;
    m->n_overrun = 0;
    m->protocol = 2;
    m->random = 0; /* what a library draws while it is loaded stays in its image */
}

/* The run has failed, and its error is to be read. That gets a budget of its own, since it may call metamethods. */
static void relax(struct machine *m, uint64_t steps)
{
    uint64_t memory = m->memory_max + ERROR_MEMORY;

    m->steps_end = m->heap->work + steps;
    m->heap->may_exceed = true;
    script_heap_limit(m->heap, memory < SCRIPT_MEMORY_MAX ? memory : SCRIPT_MEMORY_MAX);
}

/* ---- compiling ------------------------------------------------------------------------------------- */

static struct sandbox *sandbox_of(struct machine *m, const struct script_code *code)
{
    return &m->sandboxes[!code->is_legacy + code->has_json_arrays + code->is_program];
}

static unsigned load_steps(const struct machine *m)
{
    return m->sandbox->is_legacy ? SCRIPT_LEGACY_STEPS : LOAD_STEPS;
}

/* Reports the limit that has ended loading, or else the text. */
static void put_load_error(struct machine *m, const char *before, const char *code, const char *text)
{
    if (m->over == OVER_STEPS)
        hf_reply_errorf(m->out, "ERR %sit takes more than %u steps", before, load_steps(m));
    else if (m->over == OVER_MEMORY)
        hf_reply_errorf(m->out, "ERR %sit takes more than %u bytes of memory", before, LOAD_MEMORY);
    else
        hf_reply_errorf(m->out, "ERR %s%s%s", before, code, text ? text : "unknown error");
}

/* Reports the error on top of the stack. `code` precedes a message that is not in a table. */
static void put_error(struct machine *m, const char *before, const char *code)
{
    lua_State *L = m->sandbox->lua;

    relax(m, load_steps(m));
    if (lua_istable(L, -1)) {
        lua_getfield(L, -1, "err");
        code = "";
    }
    put_load_error(m, before, code, lua_tostring(L, -1));
}

/* Runs the library on top of the stack. */
static bool register_functions(struct machine *m, const struct script_code *code)
{
    bool is_right;

    m->loading = code;
    m->n_functions = 0;
    is_right = lua_pcall(m->sandbox->lua, 0, 0, 0) == 0;
    m->loading = NULL;
    if (!is_right)
        put_error(m, REGISTERING, "ERR ");
    return is_right;
}

/* Leaves the machine with the compiled code: on the stack of Lua the function that runs, and for a library those that
 * it has registered. False with the error in out. */
static bool compile(struct machine *m, const struct script_code *code, struct hf_reply *out)
{
    const char *name = code->is_library ? "@user_function" : "@user_script";
    enum ending ending;

    m->out = out;
    m->sandbox = sandbox_of(m, code);
    if (!m->sandbox->lua)
        build_sandbox(m, m->sandbox);
    if (code->is_program) {
        begin(m, code, &m->sandbox->image, m->call->steps_max, PROGRAM_LOAD_MEMORY);
        m->loading = code;
        ending = guard(m, program_load, code);
        m->loading = NULL;
        return ending == ENDED_WELL;
    }
    begin(m, code, &m->sandbox->image, load_steps(m), LOAD_MEMORY);
    if (code->text.len > SCRIPT_CODE_BYTES_MAX) {
        hf_reply_errorf(out, "ERR the code is longer than %u bytes", SCRIPT_CODE_BYTES_MAX);
        return false;
    }
    if (code->text.len != 0 && code->text.ptr[0] == (uint8_t)LUA_SIGNATURE[0]) {
        hf_reply_error(out, "ERR Error compiling script (new function): bytecode can not be loaded");
        return false;
    }
    if (luaL_loadbuffer(m->sandbox->lua, (const char *)code->text.ptr, code->text.len, name) != 0) {
        put_error(m, code->is_library ? "Error compiling function: " : "Error compiling script (new function): ", "");
        return false;
    }
    if (!code->is_library)
        return true;
    ending = guard(m, register_functions, code);
    m->loading = NULL;
    if (ending == ABANDONED)
        put_load_error(m, REGISTERING, "", NULL);
    return ending == ENDED_WELL;
}

/* Tenants share compiled code, because many run the same libraries. They do not trust each other, and SHA-1 has
 * collisions, so the text is compared too. For a library, that is much faster than computing its SHA-1 for each call.
 */
static bool is_compiled(const struct compiled *c, const struct script_code *code)
{
    if (!c->is_there || memcmp(c->id, code->id.ptr, sizeof c->id) != 0 ||
        c->counts_collector != code->counts_collector || c->counts_chains != code->counts_chains ||
        c->is_of_tenants != (code->realm != 0) || c->is_library != code->is_library)
        return false;
    return !(c->is_of_tenants || c->is_library) || hf_slice_eq(hf_buf_slice(&c->text), code->text);
}

/* The place of this code, which may be there already, or one that was free or unused for longest. */
static struct compiled *find_compiled(struct machine *m, const struct script_code *code)
{
    struct compiled *unused = &m->compiled[0];

    for (struct compiled *c = m->compiled; c < m->compiled + SCRIPT_IMAGES_MAX; c++) {
        if (c->sandbox == sandbox_of(m, code) && is_compiled(c, code))
            return c;
        if (unused->is_there && (!c->is_there || c->used < unused->used))
            unused = c;
    }
    if (unused->is_there)
        forget(m, unused);
    return unused;
}

static void keep_compiled(struct machine *m, struct compiled *c, const struct script_code *code)
{
    script_image_save(m->heap, &c->image);
    memcpy(c->id, code->id.ptr, sizeof c->id);
    c->is_library = code->is_library;
    c->is_of_tenants = code->realm != 0;
    if (c->is_of_tenants || c->is_library)
        hf_buf_put(&c->text, code->text.ptr, code->text.len);
    c->is_there = true;
    c->sandbox = m->sandbox;
    c->counts_collector = m->counts_collector;
    c->counts_chains = m->counts_chains;
    c->longest_chain = m->longest_chain;
    c->used = ++m->n_runs;
    m->compiled_bytes += c->image.len + c->text.len;
    while (m->compiled_bytes > SCRIPT_IMAGES_BYTES_MAX) {
        struct compiled *oldest = c;

        for (struct compiled *other = m->compiled; other < m->compiled + SCRIPT_IMAGES_MAX; other++)
            if (other->is_there && other->used < oldest->used)
                oldest = other;
        if (oldest == c)
            break;
        forget(m, oldest);
    }
}

/* After compile. The last term stands for the instructions after the last hook. */
static uint64_t count_loading(const struct machine *m, const struct script_code *code)
{
    return m->heap->work - m->sandbox->work + code->text.len + HOOK_STEPS;
}

/* The image of this code, from the cache if possible. NULL with the error in out. */
static const struct script_image *get_compiled(struct machine *m, const struct script_code *code, uint64_t *steps,
                                               struct hf_reply *out)
{
    struct compiled *c;

    HF_ASSERT(code->id.len == sizeof c->id);
    c = find_compiled(m, code);
    if (!c->is_there) {
        bool is_right = compile(m, code, out);

        *steps = c->steps = count_loading(m, code);
        if (!is_right)
            return NULL;
        keep_compiled(m, c, code);
    }
    *steps = c->steps;
    c->used = ++m->n_runs;
    m->sandbox = sandbox_of(m, code);
    return &c->image;
}

bool script_compile(const struct script_code *code, uint64_t *steps, struct hf_reply *out)
{
    struct machine *m = take_machine(true);
    bool is_right = get_compiled(m, code, steps, out) != NULL;

    give_back(m, true);
    return is_right;
}

bool script_load(const struct script_code *code, void (*cb)(void *data, const struct script_function *f), void *data,
                 uint64_t *steps, struct hf_reply *out)
{
    struct machine *m = take_machine(true);
    bool is_right;

    m->on_function = cb;
    m->function_data = data;
    is_right = compile(m, code, out);
    *steps = count_loading(m, code);
    m->on_function = NULL;
    give_back(m, true);
    return is_right;
}

/* ---- running --------------------------------------------------------------------------------------- */

/* What went wrong, and where, as {err =, source =, line =}. The function that raised the error is level 1, unless it is
 * one of ours: then its caller is meant. */
static int on_error(lua_State *L)
{
    lua_Debug at;

    if (machine_of(L)->over != OVER_NOT)
        return 1;
    if (!lua_istable(L, 1)) {
        if (lua_isstring(L, 1))
            lua_pushfstring(L, "ERR %s", lua_tostring(L, 1));
        else
            lua_pushfstring(L, "ERR (error object is a %s value)", luaL_typename(L, 1));
        lua_createtable(L, 0, 3);
        lua_insert(L, -2);
        lua_setfield(L, -2, "err");
        lua_replace(L, 1);
    }
    lua_settop(L, 1);
    for (int level = 1; level <= 2 && lua_getstack(L, level, &at) && lua_getinfo(L, "Sl", &at); level++) {
        if (at.what[0] == 'C')
            continue;
        lua_pushstring(L, at.source);
        lua_setfield(L, 1, "source");
        lua_pushinteger(L, at.currentline);
        lua_setfield(L, 1, "line");
        break;
    }
    return 1;
}

static void push_texts(lua_State *L, const struct hf_slice *at, uint32_t n)
{
    lua_createtable(L, (int)n, 0);
    for (uint32_t i = 0; i < n; i++) {
        lua_pushlstring(L, (const char *)at[i].ptr, at[i].len);
        lua_rawseti(L, -2, (int)i + 1);
    }
}

static void set_global(lua_State *L, const char *name)
{
    lua_pushstring(L, name);
    lua_insert(L, -2);
    machine_of(L)->is_unlocked = true;
    lua_rawset(L, LUA_GLOBALSINDEX);
    machine_of(L)->is_unlocked = false;
}

/* Argument 1 is the code of a script. */
static int run_protected(lua_State *L)
{
    struct machine *m = machine_of(L);
    const struct script_call *call = m->call;
    int n_args = 0;

    lua_pushcfunction(L, on_error);
    lua_insert(L, 1);
    if (call->function) {
        lua_settop(L, 1);
        lua_getfield(L, LUA_REGISTRYINDEX, "functions");
        lua_getfield(L, -1, call->function);
        lua_remove(L, -2);
        n_args = 2;
    }
    push_texts(L, call->keys, call->n_keys);
    if (!call->function)
        set_global(L, "KEYS");
    push_texts(L, call->args, call->n_args);
    if (!call->function)
        set_global(L, "ARGV");
    if (lua_pcall(L, n_args, 1, 1) != 0)
        return lua_error(L);
    put_value(L, m->out);
    return 0;
}

static const char *text_of(lua_State *L, const char *field)
{
    lua_getfield(L, -1, field);
    return lua_tostring(L, -1); /* stays on the stack */
}

static const char *undo_remark(const struct script_call *call)
{
    return call->has_written ? " (what it had written was undone)" : "";
}

/* Reports a run that has ended without a readable error. */
static void put_abort(const struct machine *m, struct hf_reply *out)
{
    const struct script_call *call = m->call;
    const char *undone = undo_remark(call);
    bool is_tenant = call->code->realm != 0;
    const char *steps_limit = call->has_tenants_steps ? "a tenant may use" : "the setting script-steps allows";
    const char *memory_limit = is_tenant && call->memory_max == SCRIPT_TENANT_MEMORY
                                   ? ", the limit for a tenant"
                                   : ", the limit of the setting script-memory";

    switch (m->over) {
    case OVER_STEPS:
        hf_reply_errorf(out, "ERR the script was ended: it takes more than the %llu steps that %s%s script: %s",
                        (unsigned long long)call->steps_max, steps_limit, undone, call->name);
        return;
    case OVER_MEMORY:
    case OVER_WRITES:
        hf_reply_errorf(out, "ERR the script was ended: %s more than %llu bytes of memory%s%s script: %s",
                        m->over == OVER_WRITES ? "its writes take" : "it takes", (unsigned long long)call->memory_max,
                        m->sandbox->is_legacy ? "" : memory_limit, undone, call->name);
        return;
    case OVER_CANCELED:
        hf_reply_error(out, "ERR the script was ended");
        return;
    case OVER_NOT:
        hf_reply_errorf(out, "ERR unknown error%s", undone);
        return;
    }
}

/* Reports the error on top of the stack in one line: "CODE what happened script: name, on source:line.". */
static void put_failure(struct machine *m, struct hf_reply *out)
{
    const struct script_call *call = m->call;
    const char *undone = undo_remark(call);
    const char *err, *source, *line;
    lua_State *L = m->sandbox->lua;

    relax(m, call->steps_max);
    if (!lua_istable(L, -1)) { /* raised by what is not the script's own */
        const char *text = lua_isstring(L, -1) ? lua_tostring(L, -1) : "execution failure";

        hf_reply_errorf(out, "ERR Error running script %s, %.*s%s", call->name, (int)ERROR_TEXT_MAX, text, undone);
        return;
    }
    luaL_checkstack(L, 4, "error");
    err = text_of(L, "err");
    lua_pushvalue(L, -2);
    source = text_of(L, "source");
    lua_pushvalue(L, -2);
    line = text_of(L, "line");
    if (!err)
        err = "ERR unknown error";
    if (source && line)
        hf_reply_errorf(out, "%.*s%s script: %s, on %s:%s.", (int)ERROR_TEXT_MAX, err, undone, call->name, source,
                        line);
    else
        hf_reply_errorf(out, "%.*s%s", (int)ERROR_TEXT_MAX, err, undone);
}

static bool call_script(struct machine *m, const struct script_code *code)
{
    lua_State *L = m->sandbox->lua;
    struct hf_buf *reply = &m->out->buf;

    (void)code;
    m->call->has_returned = lua_pcall(L, lua_gettop(L) - 1, 0, 0) == 0 && m->over == OVER_NOT;
    if (m->call->has_returned)
        return hf_reply_first_tag(hf_slice(reply->data + m->out_start, reply->len - m->out_start)) != HF_REPLY_ERROR;
    reply->len = m->out_start;
    if (m->over == OVER_NOT)
        put_failure(m, m->out);
    else
        put_abort(m, m->out);
    return false;
}

bool script_run(struct script_call *call, bool is_apply, struct hf_reply *out)
{
    struct machine *m = take_machine(is_apply);
    const struct script_image *image;
    enum ending ending = ENDED_WITH_ERROR;

    HF_ASSERT(!out->discard);
    if (!m) {
        hf_reply_error(out, "OOM this node has no address space for another script; raise its limit of virtual memory");
        return false;
    }
    image = get_compiled(m, call->code, &call->loading_steps, out);
    if (image) {
        begin(m, call->code, image, call->steps_max, call->memory_max);
        m->began = m->heap->work;
        m->call = call;
        m->out = out;
        m->out_start = out->buf.len;
        m->reply.claim = out->claim;
        m->random = call->seed & 0xffffffffffff;
        call->is_code_right = true;
        ending = guard(m, call_script, call->code);
        if (ending == ABANDONED) {
            out->buf.len = m->out_start;
            put_abort(m, out);
        }
        call->steps = m->heap->work - m->began;
        if (m->over != OVER_NOT && m->over != OVER_CANCELED)
            call->exceeded = m->over == OVER_STEPS ? "script-steps" : "script-memory";
    }
    give_back(m, is_apply);
    return ending == ENDED_WELL;
}

/* The machine and its cache outlive the request, so they are charged to the node. */
bool script_run_program(struct script_call *call, struct hf_buf *error)
{
    uint32_t payer = hf_payer_use(HF_PAYER_NODE);
    struct machine *m = take_machine(false);
    const struct script_image *image = NULL;
    bool is_done;

    if (m && !sandbox_of(m, call->code)->lua) /* nothing may interrupt this */
        build_sandbox(m, sandbox_of(m, call->code));
    if (m) {
        m->call = call;
        image = get_compiled(m, call->code, &call->loading_steps, NULL);
    }
    (void)hf_payer_use(payer);
    if (!m) {
        hf_buf_printf(error, "this node has no address space for another function; raise its limit of virtual memory");
        return false;
    }
    is_done = image != NULL;
    if (is_done && call->function) {
        begin(m, call->code, image, call->steps_max, call->memory_max);
        m->random = call->seed & 0xffffffffffff;
        is_done = guard(m, program_call, call->code) == ENDED_WELL;
    }
    if (!is_done)
        program_explain(m);
    give_back(m, false);
    return is_done;
}
