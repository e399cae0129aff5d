/* outline.h: names the commands and the user at a position of the log, without keys or values. Any thread. */
#ifndef HF_APPLY_OUTLINE_H
#define HF_APPLY_OUTLINE_H

#include "entry/entry.h"

struct hf_outline {
    uint32_t n_commands; /* in the entry */
    char commands[160];  /* distinct names, including those in a transaction: "MULTI,SET,INCRBY" */
    char user[160];      /* percent-encoded; "-" if the entry does not record one */
    uint64_t realm;      /* 0 unless all the commands run in the same one */
};

/* `command` counts from 1. With 0, it describes all commands, and a user only if that one has sent them all. */
void hf_outline_entry(const struct hf_log_entry *e, uint32_t command, struct hf_outline *out);

#endif
