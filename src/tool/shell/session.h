/* session.h: the connection of the SQL shell. It sends pipelines with SQL.RUN, and moves to another member of the
 * cluster when its node fails. A pipeline that may have taken effect is never sent again. */
#ifndef HF_SHELL_SESSION_H
#define HF_SHELL_SESSION_H

#include "pipeline/pipeline.h"
#include "tool/sql_database.h"

#include <signal.h>

struct session {
    struct hf_tool *tool;
    const char *level; /* of reads; NULL = the server's default */
    struct hf_sql_stream stream;
    char database[HF_TOOL_SQL_DATABASE_SIZE]; /* tool->sql_database points here after .use */
    /* private */
    struct hf_tool_request request;
};

enum session_outcome {
    SESSION_ANSWERED,
    SESSION_REFUSED,     /* no step has run */
    SESSION_UNREACHABLE, /* nothing was sent */
    SESSION_UNKNOWN,     /* any of the steps may have run, and an open transaction is lost */
};

/* Set by Ctrl-C while session_run waits, and at any time after session_catch_interrupts. The caller clears it. */
extern volatile sig_atomic_t session_is_interrupted;
void session_catch_interrupts(struct sigaction *before);

/* Connects. Prints any error and returns the exit code. */
int session_open(struct session *s);
/* Rolls back an open transaction. */
void session_close(struct session *s);
/* Runs steps that hf_step_put has encoded. With `only_reads`, they are repeated after a broken connection. `results`
 * is valid until the next call. The other outcomes have their cause in `why`. */
enum session_outcome session_run(struct session *s, struct hf_slice steps, bool only_reads, struct hf_results *results,
                                 char *why, size_t why_size);

#endif
