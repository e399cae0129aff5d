/* loopwork.c: see loopwork.h. */
#include "base/loopwork.h"

#include "base/assert.h"
#include "base/log.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/auxv.h>

/* This leaves 64 items for each argument of the largest request that max-args admits by default, or thousands for each
 * connection, but less than one for each pair of 10,000 connections and 10,000 keys. */
#define CALLBACK_ITEMS_MAX (UINT64_C(64) << 20)

static atomic_bool is_on;
static _Atomic uint64_t logged_items;

void hf_loopwork_watch(bool is_watching)
{
    const char *text = HF_CRASH_POINTS ? getenv("HOLDFAST_LOG_LOOP_WORK") : NULL;

    logged_items = text != NULL ? strtoull(text, NULL, 10) : UINT64_MAX;
    is_on = is_watching;
}

#if HF_CRASH_POINTS
#define WORK "items=%" PRIu64 " callback=%#" PRIxPTR

static thread_local struct {
    uintptr_t callback, largest; /* the running one; that with the most items in this turn */
    uint64_t largest_items, turn_items, turn_record;
} here;

/* The address in the program's file, for addr2line. The program headers are in its first page. */
static uintptr_t in_file(uintptr_t callback)
{
    return callback - (getauxval(AT_PHDR) & ~(getauxval(AT_PAGESZ) - 1));
}

void hf_loopwork_reached(uintptr_t callback)
{
    uint64_t items = here.callback != 0 && is_on ? hf_loopwork_items : 0;

    if (items > CALLBACK_ITEMS_MAX)
        hf_fatal("a callback on the loop does unbounded work: " WORK, items, in_file(here.callback));
    if (items > logged_items)
        HF_LOG_INFO("loop", "long callback", WORK, items, in_file(here.callback));
    here.turn_items += items;
    if (items > here.largest_items) {
        here.largest_items = items;
        here.largest = here.callback;
    }
    if (callback == 0) {
        if (here.turn_items > logged_items + here.turn_record) {
            HF_LOG_INFO("loop", "longest turn so far", WORK, here.turn_items, in_file(here.largest));
            here.turn_record = here.turn_items;
        }
        here.turn_items = here.largest_items = 0;
    }
    here.callback = callback;
    hf_loopwork_items = 0;
}
#endif
