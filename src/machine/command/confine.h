/* confine.h: keeps a script, or the rows of hf_commands, within one slot (R234). With one shard it records instead what
 * would fail with several, for both choices of enum hf_untagged. For the thread that has the store. */
#ifndef HF_COMMAND_CONFINE_H
#define HF_COMMAND_CONFINE_H

#include "command/monitor.h"
#include "command/slot.h"

struct hf_confinement {
    /* set by the caller, who zeroes the rest */
    struct hf_store *store;
    struct hf_slice user; /* "" = `default` */
    bool is_heard;        /* its client waits on this node, which therefore records it */
    /* results */
    int32_t slot;
    bool has_failed; /* a command has left the slot, and the rules of several shards apply */
    /* private */
    enum hf_crossing what;
    struct hf_slice origin; /* its first key, or its database */
    enum hf_untagged untagged;
    bool is_enforced, is_sharded;
    unsigned watched; /* the choices, as bits, under which no command has left yet */
    int32_t slots[HF_UNTAGGED_CHOICES];
};

/* The keys and the name are borrowed. */
void hf_confine_script(struct hf_confinement *c, const struct hf_slice *keys, uint32_t n_keys);
void hf_confine_rows(struct hf_confinement *c, struct hf_slice database);
/* Call it before each command. It may set has_failed. */
void hf_confinement_check(struct hf_confinement *c, const struct hf_command *cmd, const struct hf_args *args);

#endif
