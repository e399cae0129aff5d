/* computed.h: an index is *computed* if it is partial, or has an expression or a generated column as a key. Its entries
 * then depend on the library. A database records which library its computed indexes agree with. Thread-safe.
 *
 * The record is in the reserved bytes of the file's header, so it changes and moves with the pages. SQLite and exported
 * files get zeros there. Its encoding is permanent:
 *
 *   u64 library, u32 flags, u32 0, and a copy of the header's change counter
 *
 * A program that does not know the record changes only the original of the counter, which voids the record. */
#ifndef HF_DIALECT_COMPUTED_H
#define HF_DIALECT_COMPUTED_H

#include "base/buf.h"

/* The condition that the row `m` of sqlite_master is a computed index. With the prefix temp, no table of a user can
 * hide a pragma function. */
#define HF_COMPUTED_INDEX_SQL                                                                                          \
    "m.type = 'index' AND (m.name IN (SELECT l.name FROM sqlite_master t, temp.pragma_index_list(t.name) l "           \
    "WHERE t.type = 'table' AND l.partial) OR EXISTS (SELECT 1 FROM temp.pragma_index_xinfo(m.name) k "                \
    "WHERE k.\"key\" AND (k.cid = -2 OR k.cid || ' ' || lower(m.tbl_name) IN (SELECT c.cid || ' ' || lower(t.name) "   \
    "FROM sqlite_master t CROSS JOIN temp.pragma_table_xinfo(t.name) c "                                               \
    "WHERE t.type = 'table' AND t.rootpage > 0 AND c.hidden))))"

enum {
    HF_COMPUTED_DUPLICATES = 1, /* a unique index has equal keys */
    HF_COMPUTED_OUTDATED = 2,   /* a stored generated value is not what the library would compute */
};

/* Zeroed: there is none. */
struct hf_computed_record {
    uint64_t library;
    uint32_t flags;
};

/* Identifies everything that determines the results of expressions in this process. It is never 0. The first call opens
 * a connection. */
uint64_t hf_computed_library(void);

/* `header` is the first 100 bytes of a database. */
struct hf_computed_record hf_computed_load(const uint8_t *header);
void hf_computed_store(uint8_t *header, struct hf_computed_record record);
void hf_computed_erase(uint8_t *header);

#endif
