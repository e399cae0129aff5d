/* pages.h: the requests of SQL.PAGES, with which a client's own SQLite reads and writes the pages of a database.
 * docs/reference/sql-pages.md has the protocol. The rows have HF_CMD_SQL, so dispatch passes them to shard/tables. Any
 * thread. */
#ifndef HF_SQL_PAGES_H
#define HF_SQL_PAGES_H

#include "command/command.h"
#include "store/page_history.h"

#define HF_SQL_VERSION_BYTES      24u
#define HF_SQL_PAGES_READ_MAX     256u /* pages in one READ */
#define HF_SQL_PAGES_ATTACHED_MAX 8u   /* pages in the reply of BEGIN or LOCK */
#define HF_SQL_PAGES_KEEP_MS      100u /* the default of LOCK */

extern const struct hf_command hf_commands_sql_pages[];

/* For the arguments of a row with HF_CMD_SQL. */
static inline bool hf_sql_is_pages(const struct hf_args *args)
{
    return (args->at[0].ptr[sizeof "sql." - 1] | 0x20) == 'p';
}

enum hf_sql_pages_kind {
    HF_SQL_PAGES_BEGIN,
    HF_SQL_PAGES_READ,
    HF_SQL_PAGES_END,
    HF_SQL_PAGES_LOCK,
    HF_SQL_PAGES_UNLOCK,
    HF_SQL_PAGES_WRITE,
    HF_SQL_PAGES_COMMIT,
    HF_SQL_PAGES_OTHER,
};
enum hf_sql_pages_kind hf_sql_pages_kind_of(const struct hf_args *args);

/* It borrows from the arguments. The fields that a subcommand lacks are zero. */
struct hf_sql_pages_request {
    enum hf_sql_pages_kind kind;
    struct hf_slice database; /* not validated */
    bool has_version;
    struct hf_pages_version version;
    uint32_t n_pages; /* READ: in all ranges. COMMIT: the size afterwards */
    uint32_t n_ranges;
    uint64_t wait_ms, keep_ms;
    struct hf_slice diffs, commands; /* not validated */
    uint32_t n_parts;
    uint64_t session, seq, ack;
};
/* Parses arguments whose arity was checked. Returns NULL, or the error for the client. */
const char *hf_sql_pages_parse(const struct hf_args *args, struct hf_sql_pages_request *out);

struct hf_sql_pages_range {
    uint32_t first, count;
};
/* Returns range i of a valid READ. */
struct hf_sql_pages_range hf_sql_pages_range_at(const struct hf_args *args, uint32_t i);

/* Appends a version as one string. */
void hf_sql_pages_put_version(struct hf_pages_version version, struct hf_reply *out);
/* Appends the three elements `version`, `changed` and `pages`, and watches the database. `since` may be NULL. It does
 * not wait for the disk. Returns false if `changed` is nil. */
bool hf_sql_pages_reply_version(struct hf_pages_snapshot *snapshot, const struct hf_pages_version *since,
                                struct hf_reply *out);

struct hf_local_ctx;
/* Sets the handler of NODES, which needs what only a front knows. Call it before any command runs. */
void hf_sql_pages_on_nodes(void (*cb)(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out));

#endif
