/* machine.h: runs Lua. This module does not interpret commands; a script has effects only through the callbacks of its
 * struct script_call. Private to the folder. */
#ifndef HF_SCRIPT_MACHINE_H
#define HF_SCRIPT_MACHINE_H

#include "base/buf.h"
#include "base/sql_limits.h"
#include "resp/resp.h"
#include "value/reply.h"

#include <stdint.h>

/* The defaults of script-steps and script-memory. A Lua instruction is one step, and more expensive operations count as
 * several. The budget is not a duration, so a script ends at the same point on every node. All limits are part of the
 * replicated semantics. */
#define SCRIPT_STEPS_DEFAULT  HF_SCRIPT_STEPS_DEFAULT
#define SCRIPT_MEMORY_DEFAULT (512u << 20)
/* In a realm, these limit the settings. The scripts of one request share the steps. */
#define SCRIPT_TENANT_STEPS  50000000u
#define SCRIPT_TENANT_MEMORY (64u << 20)
/* The limits below HF_LEVEL_LONG_SCRIPTS. */
#define SCRIPT_LEGACY_STEPS       2500000u
#define SCRIPT_LEGACY_MEMORY      (128u << 20)
#define SCRIPT_LEGACY_VALUE_BYTES (64u << 20) /* of a reply, or of the result of cjson.encode */

#define SCRIPT_CODE_BYTES_MAX (1u << 20)
#define SCRIPT_FUNCTIONS_MAX  1024u /* per library */
#define SCRIPT_NAME_MAX       256u  /* bytes in the name of a function or library */

/* The source of a script or of a function library. */
struct script_code {
    struct hf_slice id;   /* the SHA-1 of a script, or any hash of as many bytes for a library */
    struct hf_slice text; /* without the #! line, but with its line break */
    uint64_t realm;       /* in which it runs */
    bool is_library;
    bool is_program;       /* the library of an SQL database (program.h) */
    bool is_legacy;        /* the cluster is below level 5: Lua and its libraries behave as in release 0.2.0 */
    bool has_json_arrays;  /* the cluster has HF_LEVEL_REDIS_8 */
    bool counts_collector; /* the cluster has HF_LEVEL_COLLECTOR */
    bool counts_chains;    /* collisions in tables count as steps */
};

enum script_level { SCRIPT_DEBUG = 0, SCRIPT_VERBOSE, SCRIPT_NOTICE, SCRIPT_WARNING };

struct hf_command;

struct script_call {
    const struct script_code *code;
    const char *function; /* the function to call in the library; NULL for a script */
    const char *name;     /* for error messages */
    const struct hf_slice *keys, *args;
    uint32_t n_keys, n_args;
    uint64_t steps_max;
    bool has_tenants_steps; /* steps_max is the limit of its tenant, not script-steps */
    uint64_t memory_max;    /* limits Lua's heap; unless legacy, also the reply and written_bytes, separately */
    int64_t now_ms;
    uint64_t seed;
    uint32_t level; /* the cluster's feature level */
    void *data;
    /* Runs a command and appends its reply, one flat value. Returns the number of steps used. */
    uint64_t (*run)(struct script_call *call, const struct hf_args *words, struct hf_reply *out);
    /* Reports whether the script's user may run this command. */
    bool (*may_run)(struct script_call *call, const struct hf_command *row, const struct hf_args *words);
    /* Polled periodically; may be NULL. Returns false if the reply is no longer needed. */
    bool (*may_go_on)(struct script_call *call);
    void (*log)(struct script_call *call, enum script_level level, struct hf_slice text);
    bool has_written;       /* set by `run`; error messages then mention the undo */
    uint64_t written_bytes; /* maintained by `run`: an estimate of the memory that the writes occupy */
    bool is_code_right;     /* out: the code compiled */
    bool has_long_number;   /* out: a command has received more digits than it would at HF_LEVEL_REDIS_8 */
    bool has_returned;      /* out: the reply is the script's return value, which may be an error */
    uint64_t steps;         /* out; during the run, as of the last periodic poll */
    uint64_t loading_steps; /* out: not in `steps`: the work of loading the code, even if it was cached */
    const char *exceeded;   /* out: the name of the limit that ended the run, or NULL */
};

/* Runs the script and appends its reply, one flat value. Returns false if the reply is an error. is_apply: the run must
 * be identical on all nodes; only one thread of a process makes such a run at a time. */
bool script_run(struct script_call *call, bool is_apply, struct hf_reply *out);
/* Loads a program, and calls its function unless that is NULL. `call` is part of a struct program_run, which receives
 * the result. If it returns false, it may have appended to `error`. */
bool script_run_program(struct script_call *call, struct hf_buf *error);
/* Compiles the code. On failure, returns false with the error in out. *steps is as script_call.loading_steps. */
bool script_compile(const struct script_code *code, uint64_t *steps, struct hf_reply *out);

struct script_function {
    const char *name, *description; /* description may be NULL */
    unsigned flags;
};
/* Runs a library and visits its functions in order of registration. The library is not allowed to do anything else. On
 * failure, returns false with the error in out. */
bool script_load(const struct script_code *code, void (*cb)(void *data, const struct script_function *f), void *data,
                 uint64_t *steps, struct hf_reply *out);

enum script_flags {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT = 1 << 4,
};
/* Returns the flag of this name, or 0 if there is none. */
unsigned script_flag(struct hf_slice word);
/* Removes the lowest flag from *flags and returns its name. */
const char *script_flag_name(unsigned *flags);

/* Like hf_command_resolve. A script does not see commands that were added after the release of this level, because it
 * could store a result that nodes of that release do not compute; `problem` then stays empty. */
const struct hf_command *script_resolve(const struct hf_args *words, uint32_t level, struct hf_reply *problem);

#endif
