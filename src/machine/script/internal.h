/* internal.h: declarations shared by the files that use Lua. Private to the folder.
 *
 *   memory.c      the heap of a run
 *   machine.c     compiles, caches and runs scripts
 *   sandbox.c     the globals of a script
 *   costs.c       step costs of Lua's library functions
 *   libc.c        replacements for C library functions; exact.c has the math
 *   core.c        changes to the core of Lua: hashing, read-only tables
 *   interpreter.c the loop that executes bytecode
 *   numbers.c     conversions and functions that would depend on the processor
 *   probe.c       scripts that verify that two nodes compute the same results
 *   api.c         redis.*
 *   value.c       conversion between replies and Lua values
 *   search.c      string.find, match, gmatch and gsub; pattern.c matches
 *   format.c      string.format
 *   json.c        cjson; msgpack.c: cmsgpack; pack.c: struct
 *   program.h     the functions of SQL databases
 *   commands.c    EVAL and SCRIPT; functions.c: FUNCTION and FCALL; readers.c: which of them are read-only
 *
 * A Lua API call that fails does not return. A C function called from Lua must therefore not hold any resource that
 * needs freeing across such a call. */
#ifndef HF_SCRIPT_INTERNAL_H
#define HF_SCRIPT_INTERNAL_H

#include "script/machine.h"
#include "script/memory.h"
#include "script/numbers.h"

#include "base/util.h"

#include <lauxlib.h>
#include <lua.h>
#include <lualib.h>
#include <setjmp.h>

/* Functions of Lua and of the C library that the linker redirects (meson.build). */
#define WRAP(name) __wrap_##name
#define REAL(name) __real_##name

#define ERR_READ_ONLY_TABLE "Attempt to modify a readonly table"

#define HOOK_STEPS              1000 /* instructions between two checks of the budget */
#define COLLECTED_BYTES         64u  /* of the heap, that are traversed in one step */
#define SANDBOX_TABLES_MAX      32u
#define SCRIPT_IMAGES_MAX       128u        /* compiled scripts that a machine caches */
#define SCRIPT_IMAGES_BYTES_MAX (32u << 20) /* their total size, unless there is only one */

struct compiled {
    uint8_t id[20];
    const struct sandbox *sandbox;
    bool is_there, counts_collector, counts_chains, is_library, is_of_tenants;
    struct hf_buf text; /* only with is_library or is_of_tenants */
    uint64_t used;      /* greater = more recently used */
    uint64_t steps;     /* of loading it */
    uint32_t longest_chain;
    struct script_image image;
};

/* A Lua state with the globals, before any code is compiled. */
struct sandbox {
    bool is_legacy, has_json_arrays, is_program; /* as in struct script_code */
    uint64_t work;                               /* of the heap in its image */
    lua_State *lua;                              /* in the heap, and therefore part of each image */
    struct script_image image;
    uintptr_t read_only[SANDBOX_TABLES_MAX], read_only_last; /* addresses of tables, and the highest of them */
    unsigned n_read_only;
};

enum over { OVER_NOT = 0, OVER_STEPS, OVER_MEMORY, OVER_WRITES, OVER_CANCELED };

/* Functions of Lua's libraries that their replacements call. An upvalue cannot refer to them, because that would change
 * the addresses in the heap. */
enum builtin {
    BUILTIN_PCALL,
    BUILTIN_RAWSET,
    BUILTIN_SETMETATABLE,
    BUILTIN_UNPACK,
    BUILTIN_CONCAT,
    BUILTIN_INSERT,
    BUILTIN_REMOVE,
    BUILTIN_GMATCH,
    BUILTIN_REP,
    N_BUILTINS
};

struct machine {
    struct machine *next; /* in the list of idle machines */
    struct script_heap *heap;
    struct sandbox sandboxes[4]; /* oldest first; built on first use. Each new global changes the addresses */
    lua_CFunction builtins[N_BUILTINS];
    struct compiled compiled[SCRIPT_IMAGES_MAX];
    size_t compiled_bytes;
    uint64_t n_runs;

    /* The current run. */
    struct sandbox *sandbox;
    struct script_call *call;
    struct hf_reply *out;
    size_t out_start;
    uint64_t began, steps_end, poll_at; /* values of heap->work */
    uint64_t collected_at;              /* likewise, at the collector's last cycle */
    bool counts_collector;              /* as in struct script_code */
    bool counts_chains;                 /* likewise */
    uint32_t longest_chain;             /* in any table so far; 0 = all are short (chains.c) */
    const void *written;                /* the table in which Lua is making room for a key, or NULL */
    uint64_t memory_max;
    uint64_t value_bytes_max; /* limits the reply and the result of cjson.encode */
    bool is_unlocked;         /* read-only tables accept writes */
    enum over over;
    unsigned n_overrun; /* see count_overrun */
    jmp_buf *escape;    /* abandons the run */
    int protocol;       /* RESP version of the replies that the script receives and returns */
    uint64_t random;    /* state of math.random */
    const struct script_code *loading;
    void (*on_function)(void *data, const struct script_function *f);
    void *function_data;
    uint32_t n_functions;

    /* Scratch buffers, reused between runs. */
    struct hf_reply reply;
    struct hf_slice *words;
    uint32_t words_cap;
    struct hf_buf text;
};

struct machine *machine_of(lua_State *L);
/* Charges steps for work other than instructions. Does not return if the budget is exceeded. */
void spend(lua_State *L, uint64_t steps);
/* Counts an instruction that runs without hooks: one of an error handler for the error that ends the run. Does not
 * return if there are too many. */
void count_overrun(lua_State *L);
/* Continues as this function, with the arguments on the stack, and returns the number of its results. */
int call_builtin(lua_State *L, enum builtin which);
/* Raises a Lua error with this text. */
int raise(lua_State *L, const char *text);
void push_error(lua_State *L, const char *text, size_t len);

/* libc.c: charges Lua's C library calls on this thread to this heap from now on; NULL stops that. */
void count_for(struct script_heap *heap);

/* chains.c */
/* Call when this thread begins a run, after setting m->longest_chain, and with NULL after the run. */
void chains_resume(struct machine *m);
/* Call before a new block is allocated while m->written is set. */
void chains_note_allocation(struct machine *m, size_t bytes);

/* core.c: makes the table at this stack index read-only. */
void make_read_only(lua_State *L, int at);
/* core.c: replaces the code of the C closure on top of the stack. */
void set_c_function(lua_State *L, lua_CFunction function);
/* core.c: stops the process if Lua was not built as that file expects. */
void check_core(lua_State *L);

/* numbers.c: converts the number at this stack index as C does on amd64. */
int int_at(lua_State *L, int at);
/* format.c */
int format_string(lua_State *L);

/* json.c: frees the memory that cjson holds outside the heap, before a failing allocation unwinds the stack. */
void abandon_json(void);

/* Creates the globals of a new machine. */
void open_sandbox(lua_State *L);
/* Each adds its functions to the table on top of the stack, or replaces Lua's own functions in it. */
void open_redis(lua_State *L);
void open_patterns(lua_State *L);
void open_numbers(lua_State *L); /* math */
void open_json(lua_State *L);
void open_msgpack(lua_State *L);
void open_pack(lua_State *L);
void open_costs(lua_State *L); /* globals */
/* Adds the functions to a table under their names. */
void set_functions(lua_State *L, const luaL_Reg *functions);

/* Pushes the next value of a trusted flat reply. */
void push_reply(lua_State *L, struct hf_reader *in, int protocol);
/* Pops the value on top of the stack and appends it to the reply. */
void put_value(lua_State *L, struct hf_reply *out);

int redis_call(lua_State *L);
int register_function(lua_State *L);

#endif
