/* redo_format.h: the format of a redo file (redo.h). Private to this folder and its tests. Integers are little-endian;
 * "bytes" means a u32 length followed by that many bytes.
 *
 *   piece    u32 length of the body, u64 checksum of the body, body
 *   body     u8 flags, u64 link, bytes removed, u32 number of rows, the rows, and in a point: the rest
 *   removed  for each changed row that left the cache without a tombstone: u64 hash, u8 1 = tree node, bytes key
 *   row      u8 flags, u64 hash, i64 rowid, i64 due_at, i64 indexed_at, u32 length of the value,
 *            canonical encoding (disk/row.h)
 *   rest     the facts (redo_put_facts), u64 next tree node, u64 the same of the broker, u64 next row of `dropped`,
 *            u64 tree nodes created, u64 memory held, u64 redo_tables_sum, bytes steps for `dropped`, bytes the same of
 *            the broker, bytes steps for the other small tables, u32 number of SQL pages, and
 *            for each u64 id, u64 version and its content
 *
 * The checksum is XXH3-64, seeded with the checksum of the previous piece. The first piece is seeded with a hash of the
 * format and of the facts at the base. A file is thus valid for only one state, and only as far as its pieces were
 * written by the same run.
 *
 * Tree node ids and rowids are local, and replaying the same entries may produce different ones. A file is therefore
 * valid only on the exact state that it was written on (R48): either `link` is the checksum of the point that the state
 * was restored to, or a piece has REDO_BASE_IS_COMMITTED. */
#ifndef HF_STORE_REDO_FORMAT_H
#define HF_STORE_REDO_FORMAT_H

#include "store/internal.h"

#define REDO_FORMAT       6u /* files of another format are ignored */
#define REDO_HEADER_BYTES 12u

enum { REDO_IS_POINT = 1, REDO_BASE_IS_COMMITTED = 2 };
enum { REDO_ROW_PRESENT = 1, REDO_ROW_NEEDS_TABLE = 2, REDO_ROW_NODE = 4, REDO_ROW_BARE = 8 };

uint64_t redo_checksum(uint64_t seed, struct hf_slice body);
/* Returns the small tables' part of the digest. If restoring gives a different sum, the start uses the journal. */
uint64_t redo_tables_sum(const struct hf_store *s);
/* Returns the seed of a file that begins at the current state. */
uint64_t redo_seed(const struct hf_store *s);
/* Appends u64 index, u64 term, i64 log time, u64 index of the configuration, bytes configuration, digest, history, u64
 * keys, u64 expiring keys, u64 seed of the key hash. */
void redo_put_facts(struct hf_buf *out, const struct hf_store *s);
/* Replaces *out, which must be zeroed or previously filled. */
void redo_read_facts(struct hf_reader *in, struct facts *out);

#endif
