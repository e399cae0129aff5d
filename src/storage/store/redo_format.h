/* redo_format.h: the bytes of a redo file (redo.h). Only src/storage/store and its tests include it. Integers are
 * little-endian; "bytes" are u32 length and that many.
 *
 *   piece    u32 length of the body, u64 checksum of the body, body
 *   body     u8 flags, u64 link, bytes removed, u32 number of rows, the rows, and in a point: the rest
 *   removed  for each row that left the memory without a trace: u64 hash, u8 1 = it is a node, bytes key
 *   row      u8 flags, u64 hash, i64 rowid, i64 due_at, u32 length of the value, the canonical encoding (cache.h)
 *   rest     the facts (redo_put_facts), u64 next node, u64 next row of `dropped`, u64 nodes made, u64 memory held,
 *            u64 redo_tables_sum, bytes steps for table `dropped`, bytes steps for the other small tables
 *
 * The checksum is XXH3-64. Its seed is the checksum of the piece before, or for the first one a hash of the format and
 * of the facts at the base. So a file counts for one state only, and as far as all its pieces are from one writing.
 *
 * Ids of nodes and rowids are local: the same entries may lead to others when they are applied again. A file therefore
 * counts only on top of the very state that it was written on (R48). Either `link` is the checksum of the point that
 * the state was restored to, or a piece has REDO_BASE_IS_COMMITTED. */
#ifndef HF_STORE_REDO_FORMAT_H
#define HF_STORE_REDO_FORMAT_H

#include "store/internal.h"

#define REDO_FORMAT       2u /* files of another one are ignored */
#define REDO_HEADER_BYTES 12u

enum { REDO_IS_POINT = 1, REDO_BASE_IS_COMMITTED = 2 };
enum { REDO_ROW_PRESENT = 1, REDO_ROW_INDEXED = 2, REDO_ROW_NODE = 4 };

uint64_t redo_checksum(uint64_t seed, struct hf_slice body);
/* Return what the small tables add to the digest. Restoring goes by the journal unless it arrives at the same. */
uint64_t redo_tables_sum(const struct hf_store *s);
/* Return the seed of a file that begins at the present state. */
uint64_t redo_seed(const struct hf_store *s);
/* u64 index, u64 term, i64 log time, u64 index of the configuration, bytes configuration, digest, history, u64 keys,
 * u64 those that expire, u64 seed of their hash */
void redo_put_facts(struct hf_buf *out, const struct hf_store *s);
/* Replace *out, which is zeroed or was filled before. */
void redo_read_facts(struct hf_reader *in, struct facts *out);

#endif
