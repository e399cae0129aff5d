/* model_stream.h: the model's representation of a stream, shared by model_stream.c and model_group.c. */
#ifndef HF_SIM_MODEL_STREAM_H
#define HF_SIM_MODEL_STREAM_H

#include "base/mem.h"
#include "sim/model_private.h"

struct model_id {
    uint64_t ms, seq;
};

struct model_stream_entry {
    struct model_id id;
    struct hf_slice fields; /* as encoded in the log */
};

struct model_pending {
    struct model_id id;
    struct hf_slice who;
    int64_t delivered_ms;
    uint64_t count;
};

struct model_group {
    struct hf_slice name;
    struct model_id last;
    struct hf_slice *consumers;    /* sorted by name */
    struct model_pending *pending; /* sorted by id */
    uint32_t n_consumers, n_pending;
};

struct model_seen {
    struct hf_slice producer, name;
    struct model_id id;
    int64_t until_ms;
};

/* The slices point into the key's value and are valid until it is rewritten. */
struct model_stream {
    struct model_id last;
    struct model_stream_entry *entries;
    struct model_group *groups;
    struct model_seen *seen; /* oldest first */
    uint32_t n_entries, n_groups, n_seen;
};

#define INSERT(array, n, place, ...)                                                                                   \
    do {                                                                                                               \
        uint32_t gap = (place);                                                                                        \
        (array) = model_open_gap((array), &(n), gap, sizeof *(array));                                                 \
        (array)[gap] = __VA_ARGS__;                                                                                    \
    } while (0)
#define REMOVE(array, n, place, count) model_close_gap((array), &(n), (place), (count), sizeof *(array))

void *model_open_gap(void *array, uint32_t *n, uint32_t place, size_t size);
void model_close_gap(void *array, uint32_t *n, uint32_t place, uint32_t count, size_t size);

int model_stream_compare(struct model_id a, struct model_id b);
struct model_id model_stream_read_id(struct hf_reader *in); /* as encoded in the log */
/* Decodes the row's stream; r may be NULL. */
struct model_stream model_stream_load(const struct model_row *r);
void model_stream_free(struct model_stream *st);
/* Stores the stream in the key as of the current entry, even if it is empty. */
void model_stream_keep(struct hf_model *m, struct hf_slice key, const struct model_stream *st, bool is_of_groups);
/* Returns NULL if there is no such entry. */
const struct model_stream_entry *model_stream_find_entry(const struct model_stream *st, struct model_id id);
struct model_group *model_stream_find_group(const struct model_stream *st, struct hf_slice name);
/* Finds the id's position in the pending list, or its insertion point. */
bool model_stream_find_pending(const struct model_group *g, struct model_id id, uint32_t *place);
void model_stream_reply_id(struct hf_reply *out, struct model_id id);
void model_stream_reply_entry(struct hf_reply *out, const struct model_stream_entry *e);

/* model_group.c */
bool model_stream_run_group(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
void model_stream_read_pending(const struct model_stream *st, const struct hf_args *args, struct hf_reply *out);

#endif
