/* diskwait.h: detects disk I/O on the loop thread. A leader whose loop blocks for longer than an election timeout loses
 * its leadership, so a serving node hands all blocking calls to other threads. The server and the simulator mark the
 * loop thread. In test builds (option crash_points), the file layer checks every call and aborts at the first
 * violation. */
#ifndef HF_BASE_DISKWAIT_H
#define HF_BASE_DISKWAIT_H

#include "base/build_options.h"

/* Forbids or allows disk I/O on the calling thread. */
void hf_diskwait_forbid(bool is_forbidden);
/* Disk I/O is allowed between these two calls, for the given reason. Calls may nest. */
void hf_diskwait_begin(const char *why);
void hf_diskwait_end(void);

/* Called by the macro. Aborts if disk I/O is forbidden on this thread. */
void hf_diskwait_reached(const char *call);

#if HF_CRASH_POINTS
#define hf_diskwait_check(call) hf_diskwait_reached(call)
#else
#define hf_diskwait_check(call) ((void)0)
#endif

#endif
