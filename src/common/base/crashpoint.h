/* crashpoint.h: named points at which a test can kill the process, in the middle of operations that must survive a
 * crash.
 *
 * In a build with the option crash_points, HOLDFAST_CRASH_AT=NAME in the environment kills the process the first time
 * it reaches hf_crash_point("NAME"), and NAME:N the N-th time. The effect is that of kill -9: nothing is flushed.
 * HOLDFAST_PAUSE_AT stops the process instead, like kill -STOP, so that a test can act at that point. Other builds
 * contain no crash points. Thread-safe. */
#ifndef HF_BASE_CRASHPOINT_H
#define HF_BASE_CRASHPOINT_H

/* Called by the macro. Returns unless the process is to be killed here; a pause ends with SIGCONT. */
void hf_crash_point_reached(const char *name);

#ifdef HF_CRASH_POINTS
#define hf_crash_point(name) hf_crash_point_reached(name)
#else
#define hf_crash_point(name) ((void)0)
#endif

#endif
