/* sql.h: the commands and ops of SQL tables. The leader runs statements on a thread of its own (shard/tables) and
 * proposes the changes of their pages. Nothing here runs SQL. Any thread. */
#ifndef HF_SQL_SQL_H
#define HF_SQL_SQL_H

#include "command/command.h"
#include "store/pages.h"

extern const struct hf_command hf_commands_sql[];
extern const struct hf_command hf_commands_sql_internal[];
extern const struct hf_command hf_commands_sql_database[];
extern const struct hf_command hf_commands_sql_export[];
extern const struct hf_command hf_commands_sql_import[];
#define HF_SQL_IMPORT_PAGES_MAX 256u /* in one command */

/* ---- requests ------------------------------------------------------------------------------------ */

/* The rows with HF_CMD_SQL are SQL.EXEC (WRITE), SQL.QUERY (READ) and SQL.RUN (WRITE, with seems_to_read). Dispatch
 * passes them to shard/tables instead of calling their handlers. */
#define HF_COMMAND_SQL_RUN "sql.run"

#define HF_SQL_DEFAULT_DATABASE HF_PAGES_DEFAULT

/* Reports whether such a command has the option DATABASE, which needs HF_LEVEL_DATABASES. */
bool hf_sql_names_database(const struct hf_args *args);
/* Returns the name of its database, which is not validated. */
struct hf_slice hf_sql_database_name(const struct hf_args *args);
/* The same for a command that may contain others. Returns false if its statements use several databases. */
bool hf_sql_find_database(const struct hf_command *row, const struct hf_args *args, struct hf_slice *name);
/* Returns the argument of SQL.RUN that is its pipeline. */
struct hf_slice hf_sql_run_pipeline(const struct hf_args *args);

/* Returns the pipeline (pipeline/pipeline.h) of such a command in *out. For SQL.RUN it points into args and is not
 * validated; otherwise it replaces the content of `scratch`. Returns false with the error in err. */
bool hf_sql_request(const struct hf_args *args, struct hf_buf *scratch, struct hf_slice *out, struct hf_reply *err);
/* The number of rows that a statement must change: CHANGES or MINCHANGES of SQL.EXEC. */
struct hf_sql_demand {
    enum hf_sql_demand_kind { HF_SQL_ANY_CHANGES = 0, HF_SQL_EXACT_CHANGES, HF_SQL_MIN_CHANGES } kind;
    int64_t rows;
};
/* Reads what follows the pipeline in HF_OP_SQL_STATEMENT. */
struct hf_sql_demand hf_sql_read_demand(struct hf_reader *in);
/* Reports whether the statement with these results meets the demand. If not, appends an error, and the caller must undo
 * the statement. One that has failed meets only HF_SQL_ANY_CHANGES, because OR FAIL may have changed rows. */
bool hf_sql_meets(struct hf_sql_demand demand, struct hf_slice results, struct hf_reply *out);

/* Appends the command's reply for the results of that pipeline. Rows take up to six times as many bytes there, so the
 * reply to a statement that only reads is an error if it would exceed bytes_max, unless that is 0. */
void hf_sql_reply(const struct hf_command *row, struct hf_slice results, uint64_t bytes_max, struct hf_reply *out);
/* The same for SQL.EXEC and SQL.QUERY, without a limit. */
void hf_sql_reply_statement(struct hf_slice results, struct hf_reply *out);
/* The same, but a blob is an array of one string. */
void hf_sql_reply_marking_blobs(struct hf_slice results, struct hf_reply *out);

/* Like seems_to_read of SQL.RUN, where BEGIN does not count as a write. */
bool hf_sql_seems_to_defer(const struct hf_args *args);
/* Reports whether a statement of the pipeline may run after the end of the transaction that is open at its start. */
bool hf_sql_may_leave_transaction(struct hf_slice pipeline);
/* Returns the first statement of a pipeline that seems to write, or an empty slice. */
struct hf_slice hf_sql_first_write(struct hf_slice pipeline);

/* ---- databases ----------------------------------------------------------------------------------- */

/* The database on whose pages an op was built. Zeroed means `default`. */
struct hf_sql_database {
    struct hf_slice name;
    uint32_t file; /* of its snapshot. The op misses if the database has another one, or does not exist */
};
/* Reads a `database` of ops.h. */
struct hf_sql_database hf_sql_read_database(struct hf_reader *in);
/* Returns the database that an op of ops.h changes; the name is empty for `default` and for other ops. The file is 0
 * unless the op names it. HF_OP_SQL_RESULTS change the database of the enclosing HF_OP_SQL_AROUND. */
struct hf_sql_database hf_sql_planned_database(uint16_t op, struct hf_slice payload);
void hf_sql_reply_no_database(struct hf_reply *out, struct hf_slice name);
/* Returns the name in SQL.IMPORT; it is empty without the option DATABASE. */
struct hf_slice hf_sql_imported_database(const struct hf_args *args);

/* Returns the slot of the database with this name, which may be empty for `default`. */
int32_t hf_sql_database_slot(struct hf_slice name);
/* Returns the COUNT of SQL.DATABASE LIST, or its default. */
uint64_t hf_sql_list_count(const struct hf_args *args);

/* Returns the source of SQL.DATABASE CREATE ... FROM, and an empty slice for all other commands. */
struct hf_slice hf_sql_copied_database(const struct hf_command *row, const struct hf_args *args);
/* For the reply of that command or of a later step: returns the id of the copy if it needs another step, or else 0. */
uint64_t hf_sql_incomplete_copy(struct hf_slice reply);
/* Plans the next step of that command. */
void hf_sql_plan_copy(struct hf_plan *plan, const struct hf_args *args, uint64_t id, bool abandons);

/* ---- transactions -------------------------------------------------------------------------------- */

/* Determines what the rows of hf_commands may do, which run in database 0, and which SQL database changes. */
struct hf_sql_sender {
    struct hf_slice user; /* "" = `default` */
    bool is_full;         /* above maxmemory: hf_carrier */
    struct hf_sql_database database;
};

/* A transaction as the leader has run it. A change without differences only confirms the sum. */
struct hf_sql_commit {
    struct hf_sql_sender sender;
    struct hf_slice summary;
    struct hf_pages_change change;
    struct hf_slice commands; /* from hf_sql_put_command */
};
/* Each of these resets the plan. */
void hf_sql_plan_commit(struct hf_plan *plan, const struct hf_sql_commit *commit);
/* A part of a large transaction that is built on the pages with this sum. `database` may be NULL. */
void hf_sql_plan_ahead(struct hf_plan *plan, const struct hf_sql_database *database, struct hf_pages_sum before,
                       const struct hf_pages_ahead *part);
/* `command` is as in nest.h; `expected` is the sum that the leader assumes afterwards. */
void hf_sql_plan_around(struct hf_plan *plan, const struct hf_sql_sender *sender, struct hf_pages_sum before,
                        struct hf_pages_sum expected, struct hf_slice command);
/* Appends one alternative of HF_OP_SQL_RESULTS. */
void hf_sql_put_result(struct hf_buf *out, const struct hf_pages_change *change, struct hf_slice commands,
                       struct hf_slice reply);
/* Reads a `change` of ops.h. */
struct hf_pages_change hf_sql_read_change(struct hf_reader *in);
/* Returns the differences of HF_OP_SQL, for reading ahead; for another op, an empty slice. */
struct hf_slice hf_sql_planned_diffs(uint16_t op, struct hf_slice payload);

enum hf_sql_fate {
    HF_SQL_MISSED = 0, /* built on other pages; nothing happened, and it may run again */
    HF_SQL_APPLIED,
    HF_SQL_DIVERTED, /* it has its result, but the pages may not be as the leader assumed */
};
/* Parses the reply of one of the three plans above. *inner receives the flat reply for the client, or an empty slice.
 * HF_OP_SQL has one if it is DIVERTED: a row of hf_commands failed, and the whole transaction did not happen.
 * HF_OP_SQL_AROUND has one unless it MISSED. */
enum hf_sql_fate hf_sql_fate_of(struct hf_slice reply, struct hf_slice *inner);

/* ---- hf_commands --------------------------------------------------------------------------------- */

/* For `command` of hf_engine_caller, at this feature level. It checks a row as far as possible without the state.
 * Apply checks it again, and also the user's rights and maxmemory. */
bool hf_sql_put_command(uint32_t level, const struct hf_slice *words, size_t n, struct hf_buf *out,
                        struct hf_buf *error);
/* Reads one row into *words, whose array it reallocates. Returns false at the end. */
bool hf_sql_next_command(struct hf_reader *in, struct hf_args *words);
/* Plans a command that is stored inside `outer` and runs later: SQL.EXEC, or one that hf_commands accepts. Returns its
 * row, or NULL with the error in plan->refusal. */
const struct hf_command *hf_sql_plan_deferred(struct hf_plan *plan, const struct hf_args *words, const char *outer);
/* Reports whether one of these commands may grow the state, and must be refused when a disk is full. */
bool hf_sql_commands_may_grow(struct hf_slice commands);
/* Reports whether one of them may have to wait for other shards (command/debts.h). */
bool hf_sql_commands_may_have_debts(struct hf_slice commands);
/* Adds the scripts among these commands, and others whose time depends on the data, to a hash by which the leader
 * estimates their time. It stays 0 without any. */
uint32_t hf_sql_hash_scripts(uint32_t hash, struct hf_slice commands);

#endif
