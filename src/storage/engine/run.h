/* run.h: the state of one run, which run.c shares with the statement CALL (call.c, code.c). */
#ifndef HF_ENGINE_RUN_H
#define HF_ENGINE_RUN_H

#include "engine/alter.h"
#include "engine/connection.h"

struct run {
    struct hf_engine *e;
    unsigned flags;
    struct hf_buf *out;
    size_t results_start, step_start;
    bool is_aborted; /* the server has rolled back the stream's transaction */
    bool needs_writer;
    bool is_whole_stream; /* the stream ends after one step, and has not set recursive_triggers */
    const char *conflict; /* the message, if its reads were the reason */
    bool is_conflict_new; /* no statement has failed for it, so the transaction can still end as one that only read */
    /* The error of the current step; code is NULL if there is none. */
    const char *code;
    uint32_t extended_code;
    struct hf_buf message;
    /* Within a CALL. */
    struct statement *call;
    const char *read_only_function; /* its name, if the user may not write through it */
    bool may_change_code;
};

struct statement {
    const struct hf_step *step;
    struct hf_slice sql;  /* in a sequence: the rest of its text, followed by a zero byte */
    struct hf_slice text; /* the same, before the statement was compiled */
    enum statement_kind kind;
    sqlite3_stmt *stmt;
    bool is_cached, has_started, removes;
    bool is_unshown;   /* it is counted, and e->shown does not have it yet */
    uint64_t start_ns; /* if it is counted */
    unsigned flags;    /* of the result */
    uint64_t n_rows;
    uint64_t rows_max; /* further rows are omitted; 0 = no limit */
    int64_t changes;
    bool alters_column;
    struct alter alter;
    char *analysis;              /* the plan of PRAGMA optimize */
    struct hf_buf checked_table; /* the argument of PRAGMA integrity_check, with a zero byte */
};

/* Records a statement that the next feature level would treat differently (base/notices.h). */
void run_notice(const struct hf_engine_caller *caller, const char *advice, struct hf_slice sql);

/* These set the error of the step, and return a code other than SQLITE_OK. */
int run_refuse(struct run *r, const char *code, const char *message);
int run_fail(struct run *r, int rc, const char *message);
int run_fail_for_memory(struct run *r);
void run_fail_interrupted(struct run *r);

/* These return SQLITE_OK, or set the error. The first one checks that the results may grow by `more` bytes. */
int run_check_room(struct run *r, size_t more);
int run_check_write(struct run *r);

/* Runs one statement as a part of r->call, within the time of that, and adds its changes to it. Returns false if it has
 * set the error. *result is behind the end of r->out, so it is valid until that grows. */
bool run_inner(struct run *r, const struct hf_step *step, uint64_t rows_max, struct hf_step_result *result);

/* call.c. Runs or describes a CALL, and advances s->sql past it. The writer's engine then has its line for the history
 * in e->call_summary, if it has started. */
void call_run(struct run *r, struct statement *s);

/* code.c. Both need a transaction, and return false if they have set the error. After the first, e->code is current. */
bool code_load(struct run *r);
/* Makes the program the current version, unless it is that already. */
bool code_deploy(struct run *r, struct hf_slice label, struct hf_slice source);

#endif
