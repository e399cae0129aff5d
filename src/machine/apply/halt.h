/* halt.h: a learner that is to fork applies no entry after the one with which its state receives the split (R240). The
 * state thread decides that from the state alone, so it also holds after a restart and for a copy. Loop thread only. */
#ifndef HF_APPLY_HALT_H
#define HF_APPLY_HALT_H

#include "apply/apply.h"

struct hf_halt {
    uint64_t index, term;
    uint64_t split_index; /* lower than `index` if the state is a later copy */
    struct hf_buf configuration;
    struct hf_map *map;
};

/* Call before the first entry. The state halts when its map has a pending split of `shard` whose child has this store
 * id, and can_fork, which runs on the state thread, agrees. Entries and reads then complete with is_failed. on_halt is
 * called before those do, but not for a state that has already halted at this call. */
void hf_state_halt_for(struct hf_state *st, uint64_t store_id, uint32_t shard,
                       bool (*can_fork)(const struct hf_map *map, struct hf_slice configuration),
                       void (*on_halt)(void *data), void *data);
/* Returns NULL unless the current database has halted. Valid until the next event. */
const struct hf_halt *hf_state_halt(const struct hf_state *st);

#endif
