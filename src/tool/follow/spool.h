/* spool.h: a queue of bytes in a file without a name, which disappears with the process. Not thread-safe. Functions
 * that fail set errno. */
#ifndef HF_FOLLOW_SPOOL_H
#define HF_FOLLOW_SPOOL_H

#include "base/buf.h"

#include <sys/types.h>

struct follow_spool {
    int fd;         /* -1 = closed */
    uint64_t at;    /* the next byte to read */
    uint64_t end;   /* the next byte to write */
    uint64_t freed; /* the disk space before this byte has been released */
};

bool follow_spool_open(struct follow_spool *s, const char *folder);
void follow_spool_close(struct follow_spool *s);
bool follow_spool_put(struct follow_spool *s, struct hf_slice bytes);
/* Moves up to bytes_max to the end of `out`. Returns their number, or -1. */
ssize_t follow_spool_take(struct follow_spool *s, struct hf_buf *out, size_t bytes_max);
void follow_spool_clear(struct follow_spool *s);

#endif
