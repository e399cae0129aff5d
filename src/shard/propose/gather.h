/* gather.h: decides when the leader keeps an entry open for more commands. An entry costs every node a write, a sync
 * and several messages, which is many times the cost of a command. Under light load nothing waits.
 *
 * If commits are fast, a busy leader collects commands until the previous entry is committed. If the round trip and the
 * sync make them slow, that would nearly double the latency, so entries follow each other at a fraction of the commit
 * time instead (base/cadence.h). */
#ifndef HF_PROPOSE_GATHER_H
#define HF_PROPOSE_GATHER_H

#include "base/cadence.h"

#include <stddef.h>
#include <stdint.h>

/* Initially zero, except for window. Times are readings of the boot clock. */
struct hf_gather {
    uint32_t window; /* the configured maximum of entries in flight; 0 = automatic */
    struct hf_cadence cadence;
    uint32_t n_under_way;   /* commands in submitted, undecided entries */
    uint32_t n_before;      /* commands in the entry that was decided last */
    uint32_t n_expected;    /* the next entry waits for so many commands ... */
    uint64_t expected_ns;   /* ... until then */
    uint32_t n_misses;      /* recent entries that had fewer */
    uint64_t unexpected_ns; /* until then, an entry waits for them only if no other is in flight */
};

/* The open entry. */
struct hf_gathered {
    uint32_t n_commands;
    size_t bytes;
    uint32_t n_entries_before; /* entries in flight */
};

void hf_gather_submitted(struct hf_gather *g, uint32_t n_commands, uint64_t now_ns);
/* An entry is no longer in flight, whatever its fate. */
void hf_gather_decided(struct hf_gather *g, uint32_t n_commands);
/* Follows hf_gather_decided for a committed entry of this size. n_open commands have arrived meanwhile. */
void hf_gather_committed(struct hf_gather *g, size_t bytes, uint32_t n_open, uint64_t took_ns, uint64_t now_ns);
/* Returns the maximum number of entries in flight. */
uint32_t hf_gather_window(const struct hf_gather *g);
/* Returns the milliseconds after which to ask again, or 0 if the entry should be submitted now. */
uint32_t hf_gather_wait_ms(const struct hf_gather *g, const struct hf_gathered *open, uint64_t now_ns);

#endif
