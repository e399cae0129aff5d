/* undo.h: the records in which undo_shim.c saves, for disk.c, a file's content before each unsynced write. */
#ifndef HF_JEPSEN_UNDO_H
#define HF_JEPSEN_UNDO_H

#include <stdint.h>

enum {
    HJ_UNDO_WRITE = 1,
    HJ_UNDO_CUT,    /* the file was truncated; the old bytes are its tail */
    HJ_UNDO_SYNCED, /* the records of this path up to this number are durable */
};

/* Followed by the path and the old bytes. */
struct hj_undo {
    uint32_t kind, path_len;
    uint64_t number;
    uint64_t offset, len; /* the range written or truncated */
    uint64_t size;        /* the file's previous size */
    uint64_t old_len;     /* number of old bytes; less than len at the end of the file */
};

#endif
