/* open.h: opening files while descriptors are short. Others may hold the last one for a moment: clients that of this
 * process (EMFILE), other programs that of the machine (ENFILE). That says nothing about the disk, so no node may stop
 * for it: a thread that may wait tries again until it has a descriptor. Every file that a running node opens, SQLite's
 * too, is opened here. */
#ifndef HF_BASE_OPEN_H
#define HF_BASE_OPEN_H

#include <stdbool.h>

/* open(2), and with the same result, but that a signal never ends it. flags should have O_CLOEXEC. Any thread. */
int hf_open(const char *path, int flags, int mode);
/* Whether this thread waits for a descriptor in hf_open. At first it does not: the loop thread must go on, since it is
 * what closes connections. */
void hf_open_may_wait(bool may_wait);

#endif
