/* model.h: what the committed entries mean, once more and as simply as possible: a model of the replicated state that
 * was written from the documents (ops.h, docs/) and shares no code with src/machine/command and src/storage/store. It
 * knows the commands that the simulator's clients use. All states that ever were are kept, so that a read that was
 * answered from the state at some index can be compared with what stood there. */
#ifndef HF_SIM_MODEL_H
#define HF_SIM_MODEL_H

#include "entry/entry.h"
#include "resp/resp.h"
#include "value/reply.h"

#include <stdbool.h>
#include <stdint.h>

struct hf_model;

/* A command of the log and what it answers. Of an error's text only the first word counts. */
struct hf_model_command {
    uint64_t index;
    uint32_t position;
    uint16_t op;
    uint64_t sum[2]; /* of op and payload */
    struct hf_reply reply;
    bool is_claimed;               /* it is the answer that some client got */
    bool is_loose;                 /* and that client was told no index: another one may be its */
    struct hf_model_command *next; /* of the same sum, newest first */
};

struct hf_model *hf_model_new(void);
void hf_model_free(struct hf_model *m);
/* The newest entry it has, 0 = none. */
uint64_t hf_model_index(const struct hf_model *m);
/* The entry must follow the newest one (any index is good as the first). False: it holds what the model does not know;
 * *why says what. */
bool hf_model_apply(struct hf_model *m, const struct hf_log_entry *e, const char **why);
/* Is this the entry that the model has at e->index? */
bool hf_model_is_same(const struct hf_model *m, const struct hf_log_entry *e);
/* The sum of a planned command. */
void hf_model_sum(uint16_t op, struct hf_slice payload, uint64_t sum[2]);
/* The commands of this sum, newest first. */
struct hf_model_command *hf_model_commands(struct hf_model *m, const uint64_t sum[2]);
/* Visits all commands. */
void hf_model_visit(struct hf_model *m, void (*cb)(void *data, const struct hf_model_command *c), void *data);

/* What a READ command answers on the state at `index`. False: the model does not know it. */
bool hf_model_read(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);
/* Equal, but for the texts of errors behind their first word and for what is left of a time to live. */
bool hf_model_equal(struct hf_slice flat, struct hf_slice expected);
/* What the key holds in the newest state (enum hf_type). */
int hf_model_type(struct hf_model *m, struct hf_slice key);
/* Names of all keys that ever were, in no order but always the same; cb returns false to stop. */
void hf_model_keys(struct hf_model *m, bool (*cb)(void *data, struct hf_slice key), void *data);

#endif
