/* diskwait.h: finds where the loop thread waits for a disk. A node whose loop does that for longer than an election
 * timeout loses the leadership, so once a node serves, its loop thread calls nothing that may wait: it gives a job to
 * another thread. main (and the simulator) mark the thread; the file layer checks each call in builds with the option
 * crash_points, the test builds, and ends the process at the first one that is not allowed. */
#ifndef HF_BASE_DISKWAIT_H
#define HF_BASE_DISKWAIT_H

#include <stdbool.h>

/* From now on the calling thread may not wait for a disk (or may again). */
void hf_diskwait_forbid(bool is_forbidden);
/* Between these two it may, for the reason given. They nest. */
void hf_diskwait_begin(const char *why);
void hf_diskwait_end(void);

/* What the macro calls: ends the process when this thread must not be here. */
void hf_diskwait_reached(const char *call);

#ifdef HF_CRASH_POINTS
#define hf_diskwait_check(call) hf_diskwait_reached(call)
#else
#define hf_diskwait_check(call) ((void)0)
#endif

#endif
