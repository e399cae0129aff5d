/* format.h: the parts of SQLite's file format that the library uses. Its numbers are big-endian. */
#ifndef HF_EXTENSION_FORMAT_H
#define HF_EXTENSION_FORMAT_H

#include "extension/wire.h"

#define PAGE_STRIDE 4096u              /* SQLite's page size */
#define PAGE_BYTES  HF_WIRE_PAGE_BYTES /* without the reserved bytes */

/* Offsets in page 1. */
enum {
    HEADER_PAGE_SIZE = 16,
    HEADER_FORMATS = 18, /* two bytes, which are 2 in WAL mode */
    HEADER_RESERVE = 20,
    HEADER_COUNTER = 24,
    HEADER_PAGES = 28,
    HEADER_COOKIE = 40,
    HEADER_SCHEMA_FORMAT = 44,
    HEADER_AUTO_VACUUM = 52,
    HEADER_ENCODING = 56,
    HEADER_RECORD = 72, /* the server's, up to HEADER_VALID_FOR */
    HEADER_RECORD_FLAGS = 80,
    HEADER_RECORD_COUNTER = 88,
    HEADER_VALID_FOR = 92, /* HEADER_PAGES is valid only if this equals the counter */
    HEADER_BYTES = 100,
};

/* Offsets in a page of a B-tree, and the values of its first byte. */
enum { TREE_CELLS = 3, TREE_CONTENT = 5, TREE_LAST_CHILD = 8, TREE_INTERIOR_BYTES = 12 };
enum { TREE_INDEX_INTERIOR = 2, TREE_TABLE_INTERIOR = 5, TREE_TABLE_LEAF = 13 };

static inline uint32_t format_u16(const uint8_t *p)
{
    return (uint32_t)p[0] << 8 | p[1];
}

static inline uint32_t format_u32(const uint8_t *p)
{
    return format_u16(p) << 16 | format_u16(p + 2);
}

static inline void format_store_u32(uint8_t *p, uint32_t v)
{
    hf_store_u32(p, __builtin_bswap32(v));
}

#endif
