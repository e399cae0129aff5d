/* commands.h: the virtual table hf_commands. Each inserted row is a command on keys, streams or topics that is applied
 * together with the transaction. The rows follow savepoints and failed statements like those of any table. */
#ifndef HF_ENGINE_COMMANDS_H
#define HF_ENGINE_COMMANDS_H

#include "engine/commands_table.h"
#include "engine/engine.h"

#define COMMANDS_EVENT_BYTES_MAX (8u << 20) /* of one change */

struct commands;

/* The caller's `command` checks and encodes rows. The caller must remain valid while statements run. */
struct commands *commands_new(const struct hf_engine_caller *caller);
/* Call it after the connection is closed. */
void commands_free(struct commands *c);
/* Adds the table to a new connection. The rows that former ones have committed remain. Returns SQLite's result code. */
int commands_attach(struct commands *c, struct sqlite3 *db);
/* Adds the schema events (pipeline/schema_events.h) of a statement that has succeeded. They are committed, dropped and
 * taken with the rows. Returns SQLite's result code; it can fail only in a transaction. */
int commands_add_events(struct commands *c, struct hf_slice events, bool is_in_transaction);
/* Checks and adds a row, after a statement of the open transaction has written to the table. Returns SQLite's code. */
int commands_add(struct commands *c, const struct hf_slice *words, size_t n, struct hf_buf *error);
/* Outside a transaction: checks and commits a client's rows, (u32 n, n slices)*. Returns SQLite's result code. */
int commands_add_rows(struct commands *c, struct hf_slice rows, struct hf_buf *error);
size_t commands_event_bytes(const struct commands *c);
/* Drops the committed rows. */
void commands_drop(struct commands *c);
/* Reports whether there are committed rows that were not taken. */
bool commands_pending(const struct commands *c);
/* Moves the committed rows to the end of `out`. */
void commands_take(struct commands *c, struct hf_buf *out);

#endif
