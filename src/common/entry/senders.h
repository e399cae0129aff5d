/* senders.h: the users who sent the commands of an entry, for `holdfast log` . Applying ignores them.
 *
 * They are stored as runs: u16 position of the first command, u8 length, and the user's name. A run lasts until the
 * next one. An empty name, like the commands before the first run, stands for the user `default` or a node, provided
 * that bit 2 of the entry's flags is set. Without that bit, some senders were not recorded. */
#ifndef HF_ENTRY_SENDERS_H
#define HF_ENTRY_SENDERS_H

#include "entry/entry.h"

/* Zero it before the first use. */
struct hf_senders {
    struct hf_buf runs;
    size_t name_len; /* of the last run */
    bool is_complete;
};

/* Records the sender of the command at this position, from 0. Call it for every command, in order. A NULL
 * pointer in `user` means that the sender is unknown. */
void hf_senders_add(struct hf_senders *s, uint32_t position, struct hf_slice user);
/* Appends the runs, if there are any, after the last command of the entry, and frees them. */
void hf_senders_finish(struct hf_senders *s, struct hf_entry_writer *w);

struct hf_senders_reader {
    struct hf_reader in;
    struct hf_slice user;
    bool is_complete;
};

/* `payload` must have passed hf_entry_decode. */
struct hf_senders_reader hf_senders_reader(struct hf_slice payload);
/* Returns the sender of a command, with a NULL pointer if it is unknown. The positions must not decrease from call to
 * call. */
struct hf_slice hf_senders_at(struct hf_senders_reader *r, uint32_t position);

#endif
