/* pipeline.h: the form of an SQL request and of its results, as bytes. Every protocol converts to it, SQL.RUN carries
 * it, and the engine runs it.
 *
 * A request is the state of a stream and a list of steps. Its results are the new state and one result for each step,
 * in order. All steps run, also after an error, unless their condition is false. The client keeps the state between
 * requests, so the server must not trust it. Both forms begin with a version.
 *
 * The parse functions validate everything, so the iterators cannot fail afterwards. Slices point into the input.
 * Thread-safe; no hidden state. */
#ifndef HF_PIPELINE_PIPELINE_H
#define HF_PIPELINE_PIPELINE_H

#include "base/buf.h"
#include "base/err.h"

#define HF_PIPELINE_VERSION    1
#define HF_PIPELINE_STEPS_MAX  1000000u
#define HF_CONDITION_DEPTH_MAX 64

/* ---- values ------------------------------------------------------------------------------------------ */

enum hf_sql_type { HF_SQL_NULL, HF_SQL_INTEGER, HF_SQL_FLOAT, HF_SQL_TEXT, HF_SQL_BLOB };

struct hf_sql_value {
    enum hf_sql_type type;
    int64_t integer;
    double real;
    struct hf_slice bytes; /* of a text or a blob; ptr is never NULL after hf_sql_value_read */
};

void hf_sql_value_put(struct hf_buf *out, const struct hf_sql_value *value);
struct hf_sql_value hf_sql_value_read(struct hf_reader *r);
/* Reports whether a word without a type looks like a number, which is whether a numeric column would convert it. */
bool hf_sql_looks_like_number(struct hf_slice word);

/* ---- streams ----------------------------------------------------------------------------------------- */

enum hf_sql_transaction {
    HF_SQL_AUTOCOMMIT,
    HF_SQL_OPEN_WRITE, /* on the leader; it holds the writer, unless it has been deferred */
    HF_SQL_OPEN_READ,  /* BEGIN TRANSACTION READONLY, or a deferred transaction: holds a snapshot */
    HF_SQL_ABORTED,    /* rolled back by the server: statements fail until ROLLBACK, and COMMIT fails */
};

/* PRAGMA recursive_triggers. */
enum hf_sql_recursion { HF_SQL_RECURSION_DEFAULT, HF_SQL_RECURSION_OFF, HF_SQL_RECURSION_ON };

/* A zeroed one is a new stream. */
struct hf_sql_stream {
    enum hf_sql_transaction transaction;
    /* Of an open transaction, chosen by the node that holds it. The server must check that it is the user's own. */
    uint64_t node, id;
    uint64_t turn; /* requests that the open transaction has run; lets its holder refuse an outdated state */
    bool foreign_keys_off;
    int64_t last_rowid, changes, total_changes;
    enum hf_sql_recursion recursion;
    bool has_legacy_alter; /* PRAGMA legacy_alter_table. Nodes set it only from HF_LEVEL_REBUILDS on */
};

/* A bit of `turn` in HF_SQL_OPEN_READ: the next request chooses the snapshot, because the transaction has not read. */
#define HF_SQL_TURN_UNREAD (UINT64_C(1) << 63)
/* The `turn` in HF_SQL_ABORTED after a conflict, whose error the following statements repeat. */
#define HF_SQL_TURN_CONFLICT UINT64_MAX

#define HF_SQL_STREAM_BYTES 50
void hf_sql_stream_put(struct hf_buf *out, const struct hf_sql_stream *stream);
struct hf_sql_stream hf_sql_stream_read(struct hf_reader *r);

/* ---- requests ---------------------------------------------------------------------------------------- */

enum hf_step_kind {
    HF_STEP_EXECUTE,    /* one statement */
    HF_STEP_SEQUENCE,   /* statements up to the first error; no arguments; the result has no columns */
    HF_STEP_DESCRIBE,   /* prepares one statement and does not run it */
    HF_STEP_AUTOCOMMIT, /* no text; the result has only its flags */
};

struct hf_step {
    enum hf_step_kind kind;
    bool omits_rows;           /* the statement runs to its end, and the result has columns but no rows */
    struct hf_slice condition; /* empty: always */
    struct hf_slice sql;
    struct hf_slice args; /* appended by hf_sql_arg_put; read with hf_reader and hf_sql_arg_next */
};

/* An empty name means the next position. A name may lack its ':', '@' or '$', and overrides a position. */
void hf_sql_arg_put(struct hf_buf *args, struct hf_slice name, const struct hf_sql_value *value);
bool hf_sql_arg_next(struct hf_reader *args, struct hf_slice *name, struct hf_sql_value *value);

/* A condition is written in prefix order: an operator, then its operands. */
enum hf_condition {
    HF_IF_OK,    /* number: an earlier step of the pipeline, from 0 */
    HF_IF_ERROR, /* the same */
    HF_IF_NOT,   /* one operand */
    HF_IF_AND,   /* number: of operands */
    HF_IF_OR,    /* the same */
    HF_IF_AUTOCOMMIT,
};
void hf_condition_put(struct hf_buf *condition, enum hf_condition op, uint32_t number);
/* `statuses` has one enum hf_step_status for each earlier step. True for an empty condition. */
bool hf_condition_holds(struct hf_slice condition, const uint8_t *statuses, bool is_autocommit);

enum {
    HF_PIPELINE_CLOSE = 1,     /* the stream ends after the steps: an open transaction is rolled back */
    HF_PIPELINE_READ_ONLY = 2, /* a statement that would write fails with SQLITE_READONLY */
    HF_PIPELINE_RESUMES = 4,   /* it has `reads` and `file`. Only nodes set this */
    HF_PIPELINE_UNTYPED = 8,   /* its texts are words, which may be meant as numbers. It never leaves a node */
};

struct hf_pipeline {
    unsigned flags;
    struct hf_sql_stream stream;
    struct hf_slice reads; /* of a deferred transaction that continues on another engine; not validated */
    uint32_t file;         /* of the database that it has read (store/pages.h) */
    uint32_t count;
    struct hf_reader steps; /* for hf_step_next; copy it to read the steps again */
};

/* Appends the head of a request. A NULL stream is a new one. */
void hf_pipeline_begin(struct hf_buf *out, unsigned flags, const struct hf_sql_stream *stream);
/* Replaces the flags in the head that begins at `pipeline`. */
void hf_pipeline_set_flags(uint8_t *pipeline, unsigned flags);
void hf_step_put(struct hf_buf *out, const struct hf_step *step);
/* Returns NULL, or a constant text that describes the fault. */
HF_MUST_CHECK const char *hf_pipeline_parse(struct hf_slice bytes, struct hf_pipeline *pipeline);
bool hf_step_next(struct hf_reader *steps, struct hf_step *step);
/* Like hf_pipeline_parse, for one step that has this index. */
HF_MUST_CHECK const char *hf_step_fault(const struct hf_step *step, uint32_t index);
/* Appends a copy of a request, with these reads. */
void hf_pipeline_put_resumed(struct hf_buf *out, const struct hf_pipeline *pipeline, struct hf_slice reads,
                             uint32_t file);

/* ---- results ----------------------------------------------------------------------------------------- */

enum hf_step_status { HF_STEP_OK, HF_STEP_FAILED, HF_STEP_SKIPPED };

enum {
    HF_RESULT_AUTOCOMMIT = 1, /* no transaction is open after the step */
    HF_RESULT_READONLY = 2,   /* the statement does not change the database */
    HF_RESULT_EXPLAIN = 4,
};

/* The codes of errors are texts: SQLite's primary ones, such as SQLITE_CONSTRAINT, the first word of an error of the
 * server, such as NOPERM, or one of these. Only HF_SQL_UNKNOWN means that the step may have taken effect. */
#define HF_SQL_UNKNOWN             "UNKNOWN"
#define HF_SQL_MANY_STATEMENTS     "SQL_MANY_STATEMENTS"
#define HF_SQL_NO_STATEMENT        "SQL_NO_STATEMENT"
#define HF_SQL_ARGS_INVALID        "ARGS_INVALID"
#define HF_SQL_TRANSACTION_TIMEOUT "TRANSACTION_TIMEOUT"
#define HF_SQL_TRANSACTION_ABORTED "TRANSACTION_ABORTED"
#define HF_SQL_RESPONSE_TOO_LARGE  "RESPONSE_TOO_LARGE"

struct hf_step_result {
    enum hf_step_status status;
    /* HF_STEP_OK */
    unsigned flags;
    int64_t changes, last_rowid;
    uint32_t column_count, parameter_count;
    uint64_t row_count;
    struct hf_reader columns;    /* two of hf_read_slice each: the name, and the declared type (empty: none) */
    struct hf_reader parameters; /* HF_STEP_DESCRIBE: one of hf_read_slice each: the name (empty: none) */
    struct hf_reader rows;       /* column_count of hf_sql_value_read each */
    /* HF_STEP_FAILED */
    struct hf_slice code, message;
    uint32_t extended_code; /* SQLite's, or 0 */
};

struct hf_results {
    struct hf_sql_stream stream;
    uint32_t count;
    struct hf_reader steps; /* for hf_result_next */
};

/* Appends the head of the results, with a new stream. */
void hf_results_begin(struct hf_buf *out);
/* Replaces the stream in the head that begins at `results`. */
void hf_results_set_stream(uint8_t *results, const struct hf_sql_stream *stream);
/* Reads only the stream. Returns false if the head is malformed. */
bool hf_results_stream(struct hf_slice results, struct hf_sql_stream *stream);

/* A successful step: hf_result_begin, its columns, its parameters, its values with hf_sql_value_put, and hf_result_end.
 * `start` is the result of hf_result_begin; setting out->len to it discards the step. A step has less than 4 GiB. */
size_t hf_result_begin(struct hf_buf *out);
void hf_result_column(struct hf_buf *out, size_t start, struct hf_slice name, struct hf_slice declared_type);
void hf_result_parameter(struct hf_buf *out, size_t start, struct hf_slice name);
void hf_result_end(struct hf_buf *out, size_t start, uint64_t row_count, int64_t changes, int64_t last_rowid,
                   unsigned flags);
void hf_result_fail(struct hf_buf *out, struct hf_slice code, uint32_t extended_code, struct hf_slice message);
void hf_result_skip(struct hf_buf *out);

/* Returns NULL, or a constant text that describes the fault. */
HF_MUST_CHECK const char *hf_results_parse(struct hf_slice bytes, struct hf_results *results);
bool hf_result_next(struct hf_reader *steps, struct hf_step_result *result);

#endif
