/* placed.h: the slot of a command with HF_SLOT_TOPICS. Any thread.
 *
 * Its sender computes that slot from cached definitions, and puts a *claim* into its carrier: the slot, and a digest of
 * those definitions. The dispatcher checks that the shard owns the claimed slot. The state computes the digest again
 * when it runs the command, and refuses it without any effect if the two differ (R335). */
#ifndef HF_COMMAND_PLACED_H
#define HF_COMMAND_PLACED_H

#include "command/carrier.h"
#include "command/slot.h"

#define HF_CLAIM_MARK      (UINT64_C(1) << 55) /* the highest bit of every claim */
#define HF_ERR_STALE_CLAIM "MISROUTED the definition of a topic has changed; the command was not executed"

/* The part of a topic's definition that determines slots. */
struct hf_definition {
    uint64_t id; /* 0 = there is no such topic */
    uint32_t slot, n_partitions;
    bool is_tagged;
};

/* Selects the partition for a record that may go to any. */
struct hf_choice {
    int32_t slot;  /* of the rest of the command. With HF_SLOT_NONE, the seed decides */
    uint64_t seed; /* 0 = no decision yet */
};

struct hf_placing {
    uint32_t name_at; /* the argument that names the topic */
    /* Returns the slot of the partitions that the command uses, HF_SLOT_SEVERAL, or HF_SLOT_ALL if it collects its
     * reply from all shards. Returns HF_SLOT_NONE if the command will fail, or the choice is undecided. */
    int32_t (*slot)(const struct hf_args *args, const struct hf_definition *topic, struct hf_choice choice);
    struct hf_definition (*find)(struct hf_store *s, struct hf_slice name);
};

struct hf_definitions {
    void *data;
    struct hf_definition (*get)(void *data, struct hf_slice name);
};

struct hf_placed {
    int32_t slot;   /* never HF_SLOT_TOPICS */
    uint64_t claim; /* valid unless the slot is below HF_SLOT_NONE */
};

/* Like hf_command_slot. choice.slot is that of an enclosing script or trigger. */
struct hf_placed hf_command_place(const struct hf_command *cmd, const struct hf_args *args,
                                  const struct hf_definitions *definitions, struct hf_choice choice,
                                  enum hf_untagged untagged);
/* Appends, for people, the first key or other part of the command that has a slot, and the first with another one.
 * `definitions` may be NULL. */
void hf_command_explain_slot(const struct hf_command *cmd, const struct hf_args *args,
                             const struct hf_definitions *definitions, enum hf_untagged untagged, struct hf_buf *out);
/* Reports whether a script or a trigger, whose own slot may be HF_SLOT_NONE, leaves that slot with this command. */
bool hf_command_leaves_slot(const struct hf_command *cmd, const struct hf_args *args,
                            const struct hf_definitions *definitions, int32_t slot, enum hf_untagged untagged);
/* Appends the names of the topics whose definitions it needs, with hf_buf_put_slice. They may repeat. */
void hf_command_list_topics(const struct hf_command *cmd, const struct hf_args *args, struct hf_buf *names);
/* Reports whether any part of the command has a slot for another reason than a topic or a group. */
bool hf_command_has_key_slot(const struct hf_command *cmd, const struct hf_args *args);

/* For the thread that has the store. */
struct hf_definitions hf_stored_definitions(struct hf_store *s);

/* Returns a slot or HF_SLOT_NONE. */
int32_t hf_claim_slot(uint64_t claim);
/* For the thread that has the store: reports whether the definitions of these topics contradict a claim. */
bool hf_claim_is_stale(struct hf_store *s, uint64_t claim, struct hf_slice names);

#endif
