/* warm.h: reads a database into the kernel's page cache in large pieces. Rows are spread over the file by hash, so
 * SQLite reads single pages at random and the kernel does no read-ahead. After a reboot, or after the kernel has
 * evicted idle pages, every lookup would otherwise wait for the disk. Any thread. */
#ifndef HF_DISK_WARM_H
#define HF_DISK_WARM_H

#include <stdint.h>
#include <sys/types.h>

#define WARM_PIECE_BYTES (512u << 10)

enum warm_read {
    WARM_READ,     /* from the page cache */
    WARM_NOT_READ, /* the caller reads in the usual way */
    WARM_REFUSED,  /* see warm_never_wait */
};
/* Called by the VFS (vfs.h) before each read of a real file. It does nothing until hf_store_set_warm_bytes is called.
 */
enum warm_read warm_read(int fd, void *bytes, size_t n, off_t at);
/* Returns how many reads of this thread have missed the page cache. */
uint64_t warm_count_misses(void);
/* Between these two calls, a read of this thread that would wait for the disk fails instead, and its page is requested
 * in the background. warm_wait_again returns whether that happened; SQLite has then ended the connection's
 * transaction. */
void warm_never_wait(void);
bool warm_wait_again(void);

#endif
