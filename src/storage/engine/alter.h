/* alter.h: runs libSQL's ALTER TABLE ... ALTER COLUMN, which SQLite does not have.
 *
 *     rc = alter_compile(e, &a, &stmt);     as a statement of the user, within the guard
 *     rc = alter_run(e, &a);                in place of stepping stmt
 *     alter_end(e, &a);                     outside of the guard, also after a failure or a preemption
 */
#ifndef HF_ENGINE_ALTER_H
#define HF_ENGINE_ALTER_H

#include "engine/column.h"
#include "engine/connection.h"

/* The caller sets `change`, and zeroes the rest. */
struct alter {
    struct column_change change;
    struct hf_buf message; /* of a failure, with a zero byte; empty if the connection has the message */
    /* private; the texts end with a zero byte */
    struct hf_buf table, column, create;
    bool has_started, has_savepoint, was_open;
};

/* Both return SQLite's result code. The statement is a stand-in with the same permissions and properties. */
int alter_compile(struct hf_engine *e, struct alter *a, sqlite3_stmt **stmt);
int alter_run(struct hf_engine *e, struct alter *a);
/* Undoes an unfinished change, restores the settings of the connection, and frees the memory. */
void alter_end(struct hf_engine *e, struct alter *a);

#endif
