/* gather.h: decides when the leader keeps an entry open for more commands. An entry costs every node a write, a sync
 * and several messages, which is many times the cost of a command. Under light load nothing waits. */
#ifndef HF_PROPOSE_GATHER_H
#define HF_PROPOSE_GATHER_H

#include <stddef.h>
#include <stdint.h>

/* Initially zero. Times are readings of the boot clock. */
struct hf_gather {
    uint32_t n_under_way;  /* commands in submitted, undecided entries */
    uint32_t n_before;     /* commands in the entry that was decided last */
    uint64_t submitted_ns; /* when the last entry was submitted */
    uint32_t n_expected;   /* the next entry waits for so many commands ... */
    uint64_t expected_ns;  /* ... until then */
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
/* Follows hf_gather_decided for a committed entry. n_open commands have arrived meanwhile. */
void hf_gather_committed(struct hf_gather *g, uint32_t n_open, uint64_t took_ns, uint64_t now_ns);
/* Returns the milliseconds after which to ask again, or 0 if the entry should be submitted now. */
uint32_t hf_gather_wait_ms(const struct hf_gather *g, const struct hf_gathered *open, uint64_t now_ns);

#endif
