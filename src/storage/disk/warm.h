/* warm.h: brings a database into the kernel's page cache in large pieces. Rows are spread over the file by their
 * hashes, so SQLite reads single pages here and there, and the kernel sees no reason to read more. After a reboot, or
 * when the kernel has dropped pages that were not used for a while, each lookup would then wait for the disk. Any
 * thread. */
#ifndef HF_DISK_WARM_H
#define HF_DISK_WARM_H

#include <stdbool.h>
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
/* Return how many of this thread's reads have not found their page in the page cache. */
uint64_t warm_count_misses(void);
/* Between these two, a read of this thread that would wait for the disk fails instead, and its page is on the way.
 * warm_wait_again reports whether one has. SQLite then ends the connection's transaction. */
void warm_never_wait(void);
bool warm_wait_again(void);

#endif
