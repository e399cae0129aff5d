/* preempt.h: ends a statement within one instruction of SQLite, or within its compilation.
 *
 * SQLite checks for an interruption only at the end of a loop of its program. LIKE, json_patch or snippet can run for
 * hours in one instruction, and a program without a loop can have millions of instructions. Replacing the functions
 * would not suffice, and SQLite uses an index only for its own LIKE.
 *
 * A timer therefore signals the thread as it uses processor time. If a statement is overdue for several ticks, the
 * thread jumps out of SQLite. The connection is then in an unknown state, and must never be called again, not even to
 * close it. It shares nothing with other connections, so the engine only frees its memory and its files.
 *
 * The jump starts only where the thread holds none of SQLite's global mutexes, and is
 *   - in the code of the SQLite library,
 *   - in a function such as memcmp that SQLite has called directly, or
 *   - at preempt_point.
 * Code within preempt_run must therefore have consistent data whenever it calls SQLite, and keep temporary data in
 * SQLite's memory, or else use preempt_suspend. */
#ifndef HF_ENGINE_PREEMPT_H
#define HF_ENGINE_PREEMPT_H

struct preemption;

/* Returns false if `call` was abandoned. `is_overdue` is called at the ticks, also from the signal handler. */
bool preempt_run(void (*call)(void *data), void *data, bool (*is_overdue)(void *owner), void *owner);
void preempt_point(void);
/* No jump starts between these. */
struct preemption *preempt_suspend(void);
void preempt_resume(struct preemption *suspended);

#endif
