/* model.h: a minimal reference model of the replicated state. It was written from the documentation (command/ops.h,
 * docs/) and shares no code with the commands in src/machine or with src/storage/store. It implements the commands that
 * the simulator's clients use. It keeps all past states, so a read can be compared with the state at the index that it
 * reflects. */
#ifndef HF_SIM_MODEL_H
#define HF_SIM_MODEL_H

#include "entry/entry.h"
#include "resp/resp.h"
#include "value/reply.h"

#include <stdint.h>

/* The model has no timers or functions, and skips each command that contains such a name after a hash tag. */
#define HF_MODEL_APP_NAME "app:"
#define HF_MODEL_APP      "}:" HF_MODEL_APP_NAME

struct hf_model;

/* A command in the log and its reply. Only the first word of an error text is significant. */
struct hf_model_command {
    uint64_t index;
    uint32_t position;
    uint16_t op;
    uint64_t sum[2]; /* of op and payload */
    struct hf_reply reply;
    int32_t app_slot;              /* of its name with HF_MODEL_APP; -1 = it has none */
    bool is_claimed;               /* matched to a reply that a client received */
    bool is_loose;                 /* that reply had no index, so it may belong to another command */
    struct hf_model_command *next; /* with the same sum, newest first */
};

struct hf_model *hf_model_new(void);
void hf_model_free(struct hf_model *m);
/* Returns the index of the newest entry, or 0. */
uint64_t hf_model_index(const struct hf_model *m);
/* Applies an entry, which must follow the newest one; the first may have any index. Returns false and sets *why if the
 * entry contains something that the model does not implement. */
bool hf_model_apply(struct hf_model *m, const struct hf_log_entry *e, const char **why);
/* cb is called while an entry is applied, before each command and after the last. It may read at the entry's index. */
void hf_model_on_position(struct hf_model *m, void (*cb)(void *data, struct hf_model *m, uint32_t position),
                          void *data);
/* Makes it the model of a shard other than 0, which follows the common log of `origin` from this position. */
void hf_model_become_child(struct hf_model *m, struct hf_model *origin, uint32_t shard, uint64_t position);
/* The model does not implement the map, so it is given this for the next entry. */
void hf_model_set_sharded(struct hf_model *m, bool is_sharded);
/* Returns true if e equals the model's entry at e->index. */
bool hf_model_is_same(const struct hf_model *m, const struct hf_log_entry *e);
/* Computes the checksum of a planned command. */
void hf_model_sum(uint16_t op, struct hf_slice payload, uint64_t sum[2]);
/* Returns the commands with this checksum, newest first. */
struct hf_model_command *hf_model_commands(struct hf_model *m, const uint64_t sum[2]);
/* Visits the commands of the entries after this index. */
void hf_model_visit(struct hf_model *m, uint64_t after, void (*cb)(void *data, const struct hf_model_command *c),
                    void *data);

/* Computes the reply of a READ command on the state at `index`. Returns false if the model does not implement it.
 * A write that would change that state gets the error WRITES. */
bool hf_model_read(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);
/* Compares replies, ignoring error texts after their first word and remaining times to live. */
bool hf_model_equal(struct hf_slice flat, struct hf_slice expected);
/* Returns the key's type in the newest state (enum hf_type). */
int hf_model_type(struct hf_model *m, struct hf_slice key);
/* Visits all keys that ever existed, in an arbitrary but deterministic order; cb returns false to stop. */
void hf_model_keys(struct hf_model *m, bool (*cb)(void *data, struct hf_slice key), void *data);

#endif
