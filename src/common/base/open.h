/* open.h: opens files when descriptors are scarce. Clients can briefly exhaust the descriptors of the process (EMFILE),
 * and other programs those of the machine (ENFILE). That is not a disk failure and must not stop the node, so a thread
 * that may block retries until it gets a descriptor. A running node opens all files through this function, including
 * SQLite's. */
#ifndef HF_BASE_OPEN_H
#define HF_BASE_OPEN_H

/* Like open(2), but retries after a signal. The flags should include O_CLOEXEC. Thread-safe. */
int hf_open(const char *path, int flags, int mode);
/* Sets whether hf_open waits for a descriptor on this thread. The default is false: the loop thread must keep running,
 * because it is the one that closes connections. */
void hf_open_may_wait(bool may_wait);

#endif
