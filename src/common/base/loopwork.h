/* loopwork.h: detects unbounded work on a loop thread, for which all other clients would wait. In test builds (option
 * crash_points), lists, tables, heaps, buffers, the allocator and sockets count their operations as items, so work is
 * counted without a call of its own. The server ends if one callback has too many. Other builds count nothing. */
#ifndef HF_BASE_LOOPWORK_H
#define HF_BASE_LOOPWORK_H

#include "base/build_options.h"

#include <stdint.h>

#define HF_LOOPWORK_ITEM_BYTES    128u /* copying this much is one item */
#define HF_LOOPWORK_SYSCALL_ITEMS 32u

/* Starts or ends the check on all loop threads. With HOLDFAST_LOG_LOOP_WORK=N in the environment, a thread also logs
 * each callback that has more than N items, and each turn that exceeds the last one logged by as many. */
void hf_loopwork_watch(bool is_watching);
/* Called by the macros. */
void hf_loopwork_reached(uintptr_t callback);

#if HF_CRASH_POINTS
/* Weak, because some programs use these headers without the library. */
__attribute__((weak, visibility("hidden"), tls_model("initial-exec"))) thread_local uint64_t hf_loopwork_items;
#define hf_loopwork_count(items) ((void)(hf_loopwork_items += (items)))
/* Checks the previous callback. The items from here on belong to this one. */
#define hf_loopwork_enter(callback) hf_loopwork_reached((uintptr_t)(callback))
#else
#define hf_loopwork_count(items)    ((void)0)
#define hf_loopwork_enter(callback) ((void)0)
#endif

/* The same before the loop polls its sockets. */
#define hf_loopwork_end_turn()         hf_loopwork_enter(0)
#define hf_loopwork_count_bytes(bytes) hf_loopwork_count(1 + (bytes) / HF_LOOPWORK_ITEM_BYTES)

#endif
