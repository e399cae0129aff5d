/* crashpoint.h: named points at which a test can kill the process, in the middle of operations that must survive a
 * crash. Only a build with the option crash_points has them. Thread-safe.
 *
 * HOLDFAST_CRASH_AT=NAME in the environment kills the process the first time it reaches hf_crash_point("NAME"), and
 * NAME:N the N-th time. The effect is that of kill -9: nothing is flushed. HOLDFAST_PAUSE_AT stops the process instead,
 * like kill -STOP, so that a test can act at that point. With HOLDFAST_HOLD_DIR=DIR, a thread that reaches a point
 * appends the pid_t of its process to the file DIR/NAME if that exists, and waits until the file is deleted. */
#ifndef HF_BASE_CRASHPOINT_H
#define HF_BASE_CRASHPOINT_H

#include "base/build_options.h"

/* Called by the macro. Returns unless the process is to be killed here; a pause ends with SIGCONT. */
void hf_crash_point_reached(const char *name);

#if HF_CRASH_POINTS
#define hf_crash_point(name) hf_crash_point_reached(name)
#else
#define hf_crash_point(name) ((void)0)
#endif

#endif
