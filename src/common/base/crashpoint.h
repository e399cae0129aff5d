/* crashpoint.h: named places where a test can have the process die, in the middle of steps that must survive it. In a
 * build with the option crash_points, HOLDFAST_CRASH_AT=NAME in the environment kills the process (as kill -9 does: no
 * destructor, no flush) the first time that it reaches hf_crash_point("NAME"); NAME:N the N-th time. HOLDFAST_PAUSE_AT
 * stops it there instead (as kill -STOP does), so that a test can do something meanwhile. Other builds have nothing of
 * it. Any thread. */
#ifndef HF_BASE_CRASHPOINT_H
#define HF_BASE_CRASHPOINT_H

/* What the macro calls; returns unless this is the point where the process is to die; a pause ends with SIGCONT. */
void hf_crash_point_reached(const char *name);

#ifdef HF_CRASH_POINTS
#define hf_crash_point(name) hf_crash_point_reached(name)
#else
#define hf_crash_point(name) ((void)0)
#endif

#endif
