/* gather.h: when a leader lets the open entry collect more commands. Each entry costs every node a write, a sync and
 * some messages, many times what a command costs. With few commands nobody waits. */
#ifndef HF_PROPOSE_GATHER_H
#define HF_PROPOSE_GATHER_H

#include <stddef.h>
#include <stdint.h>

/* All zero at first. Times are of the boot clock. */
struct hf_gather {
    uint32_t n_under_way;  /* commands of the entries that are submitted and not decided */
    uint32_t n_before;     /* of the entry that was decided last */
    uint64_t submitted_ns; /* the last entry */
    uint32_t n_expected;   /* the next entry waits for so many commands ... */
    uint64_t expected_ns;  /* ... until then */
};

/* The entry that is open. */
struct hf_gathered {
    uint32_t n_commands;
    size_t bytes;
    uint32_t n_entries_before; /* under way */
};

void hf_gather_submitted(struct hf_gather *g, uint32_t n_commands, uint64_t now_ns);
/* An entry is not under way any more, whatever became of it. */
void hf_gather_decided(struct hf_gather *g, uint32_t n_commands);
/* After that, if it is committed: n_open commands have come meanwhile. */
void hf_gather_committed(struct hf_gather *g, uint32_t n_open, uint64_t took_ns, uint64_t now_ns);
/* Return in how many milliseconds to ask again if nothing happens before; 0: the entry should go now. */
uint32_t hf_gather_wait_ms(const struct hf_gather *g, const struct hf_gathered *open, uint64_t now_ns);

#endif
