/* dump_db.h: builds a temporary SQLite database from the statements of a dump. The statements are untrusted: they can
 * use no other file, and only the modules of the cluster. One thread. */
#ifndef HF_INSPECT_DUMP_DB_H
#define HF_INSPECT_DUMP_DB_H

struct hf_dump_db;

/* Creates the file. Never fails; the first statement reports a problem. `is_stopped` ends a long statement. */
struct hf_dump_db *hf_dump_db_open(const char *path, bool (*is_stopped)(void));
void hf_dump_db_close(struct hf_dump_db *db);

/* These return NULL, or a message that is valid until the next call. */
const char *hf_dump_db_run(struct hf_dump_db *db, const char *statement);
/* Fails if the dump has left a transaction open, or has created nothing. */
const char *hf_dump_db_finish(struct hf_dump_db *db);
/* Returns the name of a table with a row that violates a foreign key, or NULL. */
const char *hf_dump_db_find_orphan(struct hf_dump_db *db);

#endif
