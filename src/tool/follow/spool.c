/* spool.c: a queue of bytes in a file. See spool.h. */
#include "follow/spool.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define RELEASE_BYTES (16u << 20) /* disk space is released in pieces of this size */

bool follow_spool_open(struct follow_spool *s, const char *folder)
{
    char *path = hf_asprintf("%s/holdfast-follow-XXXXXX", folder);

    *s = (struct follow_spool){.fd = mkostemp(path, O_CLOEXEC)};
    if (s->fd >= 0)
        (void)unlink(path);
    hf_free(path);
    return s->fd >= 0;
}

void follow_spool_close(struct follow_spool *s)
{
    if (s->fd >= 0)
        close(s->fd);
    *s = (struct follow_spool){.fd = -1};
}

bool follow_spool_put(struct follow_spool *s, struct hf_slice bytes)
{
    for (size_t done = 0; done < bytes.len;) {
        ssize_t n = pwrite(s->fd, bytes.ptr + done, bytes.len - done, (off_t)s->end);

        if (n < 0 && errno != EINTR)
            return false;
        done += n > 0 ? (size_t)n : 0;
        s->end += n > 0 ? (size_t)n : 0;
    }
    return true;
}

ssize_t follow_spool_take(struct follow_spool *s, struct hf_buf *out, size_t bytes_max)
{
    size_t wanted = s->end - s->at < bytes_max ? (size_t)(s->end - s->at) : bytes_max;
    ssize_t n = wanted != 0 ? pread(s->fd, hf_buf_reserve(out, wanted), wanted, (off_t)s->at) : 0;

    if (n <= 0)
        return n;
    out->len += (size_t)n;
    s->at += (size_t)n;
    if (s->at == s->end) {
        follow_spool_clear(s);
    } else if (s->at - s->freed >= RELEASE_BYTES) {
        /* On a file system without holes, the space is released when the queue is next empty. */
        (void)fallocate(s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)s->freed, (off_t)(s->at - s->freed));
        s->freed = s->at;
    }
    return n;
}

void follow_spool_clear(struct follow_spool *s)
{
    if (s->end >= RELEASE_BYTES && ftruncate(s->fd, 0) != 0)
        errno = 0; /* the space is reused */
    s->at = s->end = s->freed = 0;
}
