/* attempt.h: how far a node has come in applying the entries that its journal had at the start. The record is in a
 * shared mapping of a file, so it survives any end of the process. If the kernel kills every node at one entry, the
 * next start can thus report which. */
#ifndef HF_ENTRY_ATTEMPT_H
#define HF_ENTRY_ATTEMPT_H

#include <stdint.h>

#define HF_ATTEMPT_FILE_NAME "replaying"

/* A position is index << 16 | command. Commands count from 1, and 0 is the rest of the entry's work. */
struct hf_attempt {
    uint64_t position;       /* that is being applied; 0 = none */
    uint64_t fatal_position; /* at which an earlier start has ended, until that entry is applied; 0 = none */
    uint64_t n_ends;         /* starts that have ended at that entry */
};

#endif
