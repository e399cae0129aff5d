/* machine.h: runs Lua. Nothing here knows what a command means: what a script may do to the world is in its struct
 * script_call. Private to the folder. */
#ifndef HF_SCRIPT_MACHINE_H
#define HF_SCRIPT_MACHINE_H

#include "base/buf.h"
#include "resp/resp.h"
#include "value/reply.h"

#include <stdbool.h>
#include <stdint.h>

/* The defaults of script-steps and script-memory. An instruction of Lua is one step, and whatever takes longer counts
 * as more. The budget is not a time, so that a script ends at the same place on every node. All limits are part of the
 * replicated semantics. */
#define SCRIPT_STEPS_DEFAULT  500000000u
#define SCRIPT_MEMORY_DEFAULT (512u << 20)
/* Below HF_LEVEL_LONG_SCRIPTS. */
#define SCRIPT_LEGACY_STEPS       2500000u
#define SCRIPT_LEGACY_MEMORY      (128u << 20)
#define SCRIPT_LEGACY_VALUE_BYTES (64u << 20) /* of a reply, or of the result of cjson.encode */

#define SCRIPT_CODE_BYTES_MAX (1u << 20)
#define SCRIPT_FUNCTIONS_MAX  1024u /* of one library */
#define SCRIPT_NAME_MAX       256u  /* of a function or library */

/* What is compiled: the text of a script, or of a library of functions. */
struct script_code {
    struct hf_slice id;   /* nothing else has this one: the SHA-1 of the text */
    struct hf_slice text; /* without the words behind #!, but with the end of that line */
    bool is_library;
    bool is_legacy; /* the cluster is below level 5: Lua and its libraries behave as in release 0.2.0 */
};

enum script_level { SCRIPT_DEBUG = 0, SCRIPT_VERBOSE, SCRIPT_NOTICE, SCRIPT_WARNING };

struct hf_command;

struct script_call {
    const struct script_code *code;
    const char *function; /* of the library; NULL for a script */
    const char *name;     /* for errors */
    const struct hf_slice *keys, *args;
    uint32_t n_keys, n_args;
    uint64_t steps_max;
    uint64_t memory_max; /* of Lua; unless the code is legacy, also of the reply and of written_bytes, each */
    int64_t now_ms;
    uint64_t seed;
    void *data;
    /* Runs a command, and appends its answer: one flat value. Returns the steps that it took. */
    uint64_t (*run)(struct script_call *call, const struct hf_args *words, struct hf_reply *out);
    /* Report whether the script's user may run this command. */
    bool (*may_run)(struct script_call *call, const struct hf_command *row, const struct hf_args *words);
    /* Asked now and then, NULL = never. False: nobody wants the answer any more. */
    bool (*may_go_on)(struct script_call *call);
    void (*log)(struct script_call *call, enum script_level level, struct hf_slice text);
    bool has_written;       /* kept by run: errors tell that it was undone */
    uint64_t written_bytes; /* kept by run: an estimate of the memory that its writes occupy */
    bool is_code_right;     /* out: it could be compiled */
    uint64_t steps;         /* out */
    const char *exceeded;   /* out: the name of the limit that ended it, or NULL */
};

/* Appends the script's answer, one flat value. False: it is an error. is_apply: on all nodes alike; at most one thread
 * of a process does that. */
bool script_run(struct script_call *call, bool is_apply, struct hf_reply *out);
/* Compiles. False with the error in out. */
bool script_compile(const struct script_code *code, struct hf_reply *out);

struct script_function {
    const char *name, *description; /* the latter may be NULL */
    unsigned flags;
};
/* Runs a library for its functions, which are visited in the order in which it has registered them; everything else it
 * could do is refused. False with the error in out. */
bool script_load(const struct script_code *code, void (*cb)(void *data, const struct script_function *f), void *data,
                 struct hf_reply *out);

enum script_flags {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT = 1 << 4,
};
/* 0 = no such flag. */
unsigned script_flag(struct hf_slice word);
/* The name of the lowest flag of these, which is taken out. */
const char *script_flag_name(unsigned *flags);

/* As hf_command_resolve. A legacy script does not see commands that were added after release 0.2.0, since it could
 * store a result that nodes of that release do not compute; `problem` then stays empty. */
const struct hf_command *script_resolve(const struct hf_args *words, bool is_legacy, struct hf_reply *problem);

#endif
