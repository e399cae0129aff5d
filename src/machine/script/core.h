/* core.h: the internal structures and functions of Lua 5.1 that core.c, chains.c and interpreter.c use. Private to the
 * folder.
 *
 * Lua does not install its internal headers, so the leading fields of its structures are declared here, each with Lua's
 * name for it. Lua 5.1 is frozen, and check_core verifies the declarations before a script runs. The
 * structures are the design of Lua.org, PUC-Rio. */
#ifndef HF_SCRIPT_CORE_H
#define HF_SCRIPT_CORE_H

#include "script/internal.h"

/* The colours of the collector, in `marked`. */
#define WHITE_BITS 3u
#define BLACK_BIT  4u

struct core_object { /* GCObject */
    void *next;
    uint8_t type, marked;
};

struct core_string { /* TString; the bytes and a zero follow */
    struct core_string *next;
    uint8_t type, marked, reserved;
    unsigned hash;
    size_t len;
};

struct core_value { /* TValue */
    union {
        lua_Number number;
        int boolean;
        void *object;
    } as;
    int type;
};

struct core_node { /* Node */
    struct core_value value, key;
    struct core_node *next;
};

struct core_table { /* Table */
    void *next;
    uint8_t type, marked, flags, log_n_nodes;
    struct core_table *metatable;
    struct core_value *array;
    struct core_node *nodes, *last_free;
    void *gray;
    int n_array;
};

struct core_code { /* Proto */
    struct core_object header;
    const struct core_value *constants;
};

struct core_upvalue { /* UpVal */
    struct core_object header;
    struct core_value *value;
};

struct core_closure { /* LClosure */
    struct core_object header;
    void *gray;
    struct core_table *globals;
    struct core_code *code;
    struct core_upvalue *upvalues[];
};

struct core_c_closure { /* CClosure */
    struct core_object header;
    void *gray, *globals;
    lua_CFunction function;
};

struct core_frame { /* CallInfo */
    struct core_value *base, *function, *top;
};

struct core_global { /* global_State */
    struct core_string **buckets;
    uint32_t n_strings;
    int n_buckets; /* a power of two */
    lua_Alloc allocate;
    struct machine *machine;
    uint8_t white;
    void *lists_and_buffer[9];
    size_t collect_at, bytes;
};

struct core_state { /* lua_State */
    void *next;
    uint8_t type, marked, status;
    struct core_value *top, *base;
    struct core_global *global;
    struct core_frame *frame;
    const uint32_t *pc;
    struct core_value *stack_last, *stack;
    struct core_frame *frames_end, *frames;
    int stack_size, n_frames;
    uint16_t c_calls[2];
    uint8_t hook_mask, may_hook;
    int hook_period, hook_count;
    lua_Hook hook;
    struct core_value globals, environment;
    void *open_upvalues;
};

static inline struct core_state *state_of(lua_State *L)
{
    return (struct core_state *)L;
}

/* chains.c: call after Lua has returned the place of this key's value, and before that is assigned. */
void chains_note_write(struct machine *m, const struct core_table *t, const struct core_value *key,
                       const struct core_value *value);

/* The results of luaD_precall. */
enum core_call { CALL_ENTERED_LUA = 0, CALL_RAN_C, CALL_YIELDED };

int luaD_poscall(lua_State *L, struct core_value *results);
int luaD_precall(lua_State *L, struct core_value *function, int n_results);
void luaF_close(lua_State *L, struct core_value *from);
[[noreturn]] void luaG_runerror(lua_State *L, const char *format, ...);
const struct core_value *luaH_get(struct core_table *t, const struct core_value *key);
int luaH_getn(struct core_table *t);
const struct core_value *luaH_getstr(struct core_table *t, struct core_string *key);
void *luaM_realloc_(lua_State *L, void *block, size_t old_size, size_t size);
void luaS_resize(lua_State *L, int n_buckets);
int luaV_equalval(lua_State *L, const struct core_value *a, const struct core_value *b);
void luaV_gettable(lua_State *L, const struct core_value *t, const struct core_value *key, struct core_value *to);
int luaV_lessthan(lua_State *L, const struct core_value *a, const struct core_value *b);
void luaV_settable(lua_State *L, const struct core_value *t, const struct core_value *key, const struct core_value *v);
const struct core_value *luaV_tonumber(const struct core_value *v, struct core_value *converted);

#endif
