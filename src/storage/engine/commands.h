/* commands.h: the virtual table hf_commands. Each inserted row is a command on keys, streams or topics that is applied
 * together with the transaction. The rows follow savepoints and failed statements like those of any table.
 *
 * The column `words` is a JSON array. The hidden columns arg1 to arg16 are further words, and may be blobs. */
#ifndef HF_ENGINE_COMMANDS_H
#define HF_ENGINE_COMMANDS_H

#include "engine/engine.h"

#define COMMANDS_TABLE "hf_commands"
/* Of one change. The state thread of every node runs them without a pause. */
#define COMMANDS_MAX       100000u
#define COMMANDS_BYTES_MAX (128u << 20)

struct sqlite3;
struct commands;

/* Returns NULL if SQLite is out of memory. */
struct commands *commands_open(struct sqlite3 *db);
/* Call it after the connection is closed. c may be NULL. */
void commands_free(struct commands *c);
/* Sets the caller whose `command` checks and encodes rows. It must remain valid while statements run. */
void commands_use(struct commands *c, const struct hf_engine_caller *caller);
/* Reports whether there are committed rows that were not taken. */
bool commands_pending(const struct commands *c);
/* Moves the committed rows to the end of `out`. */
void commands_take(struct commands *c, struct hf_buf *out);

#endif
