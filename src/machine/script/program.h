/* program.h: the functions of an SQL database. Private to the folder.
 *
 *   program.c         loads a program, calls a function, and explains its errors
 *   program_api.c     the table `sql`
 *   program_value.c   conversion between SQL's values and Lua's
 *
 * Only one node runs a call, so none of this is replicated. */
#ifndef HF_SCRIPT_PROGRAM_H
#define HF_SCRIPT_PROGRAM_H

#include "base/list.h"
#include "pipeline/call.h"
#include "script/internal.h"

#define PROGRAM_MEMORY      (64u << 20) /* of Lua's heap in a call */
#define PROGRAM_LOAD_MEMORY (32u << 20) /* likewise while it is loaded; machines cache that heap */

struct program_run {
    struct script_call script;
    struct hf_call *call;
    uint64_t granted_bytes; /* of the heap, by the engine */
    bool is_refused;
};

static inline struct program_run *program_run_of(const struct machine *m)
{
    return HF_CONTAINER_OF(m->call, struct program_run, script);
}

/* For machine.c. The first two run under its guard, and return false after an error. */
bool program_load(struct machine *m, const struct script_code *code);
bool program_call(struct machine *m, const struct script_code *code);
/* Call it before the heap grows by this size. */
bool program_may_allocate(struct machine *m, size_t bytes);
/* Records the stack of this thread, unless the run has one. It allocates nothing in Lua's heap. */
void program_trace(lua_State *L);
/* Describes the limit that has ended the run, if any. */
void program_explain(const struct machine *m);

/* Ends the run in a way that the function cannot catch. */
int program_end(lua_State *L);
/* Pushes the function with this folded name, or nil. */
void program_find(lua_State *L, const char *name);

/* program_api.c: adds `sql` to the globals on top of the stack, and reduces `redis`. */
void open_sql(lua_State *L);

/* program_value.c. These raise an error for a value that the other side cannot represent. */
void open_blobs(lua_State *L);
/* Replaces the string on top of the stack with a blob. */
void make_blob(lua_State *L);
void push_sql_value(lua_State *L, const struct hf_sql_value *value);
/* The bytes are valid while Lua's value is. */
struct hf_sql_value sql_value_at(lua_State *L, int at);
/* Pushes the list of rows, or else the first one or nil. */
void push_rows(lua_State *L, struct hf_step_result *result, bool is_list);
/* Makes the value on top of the stack the result of the call. */
void put_result(lua_State *L, struct hf_call *call);

#endif
