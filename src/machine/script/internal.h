/* internal.h: what the files that talk to Lua share. Private to the folder.
 *
 *   memory.c    where everything of a run lives
 *   machine.c   compiles, runs, and keeps what is compiled
 *   sandbox.c   the globals that a script finds
 *   costs.c     functions of Lua's libraries whose price no instruction counts
 *   libc.c      functions of the C library, as Lua gets them; exact.c calculates
 *   core.c      changes to the core of Lua: hashing, read-only tables
 *   interpreter.c  the loop that executes bytecode
 *   numbers.c   conversions and functions that would depend on the processor
 *   probe.c     the scripts by which nodes find out whether they compute alike
 *   api.c       redis.*
 *   value.c     replies as Lua's values, and back
 *   pattern.c   string.find, match, gmatch and gsub
 *   json.c      cjson; msgpack.c, cmsgpack; pack.c, struct
 *   commands.c  EVAL and its kin; functions.c, FUNCTION and FCALL; readers.c, which of them only read
 *
 * C functions that Lua calls may not hold anything that needs to be freed when they call a function of Lua that can
 * fail: that one does not return. */
#ifndef HF_SCRIPT_INTERNAL_H
#define HF_SCRIPT_INTERNAL_H

#include "script/machine.h"
#include "script/memory.h"
#include "script/numbers.h"

#include "base/util.h"

#include <lauxlib.h>
#include <lua.h>
#include <lualib.h>

/* Functions of Lua and of the C library that the linker redirects (meson.build). */
#define WRAP(name) __wrap_##name
#define REAL(name) __real_##name

#define ERR_READ_ONLY_TABLE "Attempt to modify a readonly table"

#define SANDBOX_TABLES_MAX      32u
#define SCRIPT_IMAGES_MAX       128u        /* compiled scripts that a machine keeps ... */
#define SCRIPT_IMAGES_BYTES_MAX (32u << 20) /* ... and their bytes, unless there is one only */

struct compiled {
    uint8_t id[20];
    bool is_there, is_legacy;
    uint64_t used; /* greater = later */
    struct script_image image;
};

/* A state of Lua with the globals, before any code is compiled. */
struct sandbox {
    bool is_legacy; /* as in struct script_code */
    lua_State *lua; /* in the heap, and so part of each image */
    struct script_image image;
    uintptr_t read_only[SANDBOX_TABLES_MAX], read_only_last; /* addresses of tables, and the highest of them */
    unsigned n_read_only;
};

enum over { OVER_NOT = 0, OVER_STEPS, OVER_MEMORY, OVER_WRITES, OVER_CANCELED };

struct machine {
    struct machine *next; /* of those that wait for a run */
    struct script_heap *heap;
    struct sandbox sandboxes[2]; /* by is_legacy; built on first use */
    struct compiled compiled[SCRIPT_IMAGES_MAX];
    size_t compiled_bytes;
    uint64_t n_runs;

    /* of the run */
    struct sandbox *sandbox;
    struct script_call *call;
    struct hf_reply *out;
    size_t out_start;
    uint64_t steps_end, poll_at; /* values of heap->work */
    uint64_t memory_max;
    uint64_t value_bytes_max; /* of the reply, and of the result of cjson.encode */
    bool is_unlocked;         /* read-only tables accept writes */
    enum over over;
    int protocol;    /* of the answers that the script gets, and of its own */
    uint64_t random; /* state of math.random */
    const struct script_code *loading;
    void (*on_function)(void *data, const struct script_function *f);
    void *function_data;
    uint32_t n_functions;

    /* kept from run to run, with nothing in it that matters */
    struct hf_reply reply;
    struct hf_slice *words;
    uint32_t words_cap;
    struct hf_buf text;
};

struct machine *machine_of(lua_State *L);
/* Counts steps that are no instructions. Does not return when there were too many. */
void spend(lua_State *L, uint64_t steps);
/* Raises {err = "ERR ..."}; without_code: text begins with a code of its own. */
int raise(lua_State *L, const char *text);
void push_error(lua_State *L, const char *text, size_t len);

/* libc.c: from now on Lua's calls of the C library on this thread are counted here; NULL = no more. */
void count_for(struct script_heap *heap);

/* core.c: protect the table at this index of the stack. */
void make_read_only(lua_State *L, int at);
/* core.c: stop the process if Lua was not built as that file expects. */
void check_core(lua_State *L);

/* numbers.c: the number at this index of the stack, converted as C does on amd64; and string.format. */
int int_at(lua_State *L, int at);
int format_string(lua_State *L);

/* json.c: an allocation is about to fail and unwind the stack; free what cjson holds outside the heap. */
void abandon_json(void);

/* Globals of a machine that has run nothing yet. */
void open_sandbox(lua_State *L);
/* Each adds its functions to the table on top of the stack, or replaces those of Lua's own libraries there. */
void open_redis(lua_State *L);
void open_patterns(lua_State *L);
void open_numbers(lua_State *L); /* math */
void open_json(lua_State *L);
void open_msgpack(lua_State *L);
void open_pack(lua_State *L);
void open_costs(lua_State *L); /* globals */
/* Names in a table, its functions behind them. */
void set_functions(lua_State *L, const luaL_Reg *functions);

/* Pushes the next value of trusted bytes. */
void push_reply(lua_State *L, struct hf_reader *in, int protocol);
/* Appends the value on top of the stack, and takes it off. */
void put_value(lua_State *L, struct hf_reply *out);

int redis_call(lua_State *L);
int register_function(lua_State *L);

#endif
