/* call.h: the statement CALL, and the interface between the engine, which implements it, and the interpreter, which
 * runs the function. Thread-safe; no hidden state. */
#ifndef HF_PIPELINE_CALL_H
#define HF_PIPELINE_CALL_H

#include "base/hash.h"
#include "pipeline/pipeline.h"

#define HF_CALL_DEPLOY "hf_deploy"    /* the built-in function that appends a version to HF_CALL_TABLE */
#define HF_CALL_LIST   "hf_functions" /* the built-in function that lists those which the user may call */
#define HF_CALL_TABLE  "hf_code"

#define HF_CALL_NAME_MAX          64u
#define HF_CALL_LABEL_BYTES_MAX   256u
#define HF_CALL_SOURCE_BYTES_MAX  (1u << 20)
#define HF_CALL_MESSAGE_BYTES_MAX 2048u /* of an error, without its stack */
#define HF_CALL_FRAMES_MAX        10u

/* The codes of errors. */
#define HF_SQL_REFUSED        "REFUSED"
#define HF_SQL_FUNCTION_ERROR "FUNCTION_ERROR"

enum hf_call_outcome { HF_CALL_OK, HF_CALL_REFUSED, HF_CALL_FAILED };

/* The parts of `CALL name(arguments) rest`. */
struct hf_call_text {
    struct hf_slice name, arguments, rest;
    uint32_t n_marks;    /* of `?` among the arguments */
    bool has_only_marks; /* each argument is one of these, if there are any */
};

/* Reports whether the first word of the text is CALL. */
bool hf_is_call(struct hf_slice sql);
/* Parses such a text. Returns NULL, or a constant text that describes the fault. The arguments cannot refer to a table,
 * but their syntax is not checked otherwise. */
HF_MUST_CHECK const char *hf_call_parse(struct hf_slice sql, struct hf_call_text *out);
/* The case of a function's name does not matter, as in all of SQL. Stores it in lower case, or returns false unless it
 * is an identifier of at most HF_CALL_NAME_MAX bytes. */
bool hf_call_fold_name(struct hf_slice name, char out[HF_CALL_NAME_MAX + 1]);

enum hf_call_step {
    HF_CALL_STEP_DONE,
    HF_CALL_STEP_FAILED, /* the function may catch the error */
    HF_CALL_STEP_FATAL,  /* it must end without another callback; the engine knows the error */
};

/* One run of a function. The callbacks are the engine's, and never call the interpreter. */
struct hf_call {
    struct hf_slice source;
    struct hf_hash128 source_hash;
    const char *function;           /* folded; NULL only loads the program */
    struct hf_slice args;           /* for hf_sql_arg_next, without names */
    struct hf_slice user, database; /* the latter is empty for `default` */
    uint64_t now_ms, seed, steps_max;

    /* Runs a statement, and returns up to rows_max of its rows. *result is valid until the next callback. */
    enum hf_call_step (*run)(struct hf_call *call, struct hf_slice sql, struct hf_slice args, uint64_t rows_max,
                             struct hf_step_result *result);
    /* Queues a row of hf_commands. *result is set after a failure. */
    enum hf_call_step (*queue)(struct hf_call *call, const struct hf_slice *words, size_t n,
                               struct hf_step_result *result);
    bool (*may_call)(struct hf_call *call, const char *function); /* for HF_CALL_LIST */
    /* The other three return false like HF_CALL_STEP_FATAL. This one must be polled about every 20 microseconds. */
    bool (*may_go_on)(struct hf_call *call);
    bool (*may_use_memory)(struct hf_call *call, uint64_t heap_bytes);
    bool (*may_return)(struct hf_call *call, size_t more_bytes); /* before `out` grows */

    /* After its last statement, the interpreter appends the columns and the rows of the step that begins at `start`.
     * `out` is NULL if they are not needed. */
    struct hf_buf *out;
    size_t start;
    uint64_t n_rows;

    /* Further results. The engine frees the buffers. */
    bool has_function;
    int line;            /* of the error; 0 = unknown */
    struct hf_buf error; /* empty after a fatal callback */
    struct hf_buf stack; /* such as "pay:12, bid:20" */
};

#endif
