/* examples.h: counts events by name and kind, and keeps an example for each of the first few users. Unlike metrics, the
 * examples may contain users' data. Thread-safe. */
#ifndef HF_BASE_EXAMPLES_H
#define HF_BASE_EXAMPLES_H

#include "base/buf.h"

#define HF_EXAMPLE_ROWS_MAX   1024u /* further names and kinds are ignored */
#define HF_EXAMPLE_USERS_MAX  4u
#define HF_EXAMPLE_NAME_BYTES 64u /* longer names, users and texts are cut */
#define HF_EXAMPLE_TEXT_BYTES 192u

struct hf_examples;
struct hf_stats;

struct hf_example_row {
    char name[HF_EXAMPLE_NAME_BYTES];
    uint32_t kind, n_users;
    uint64_t count;
    uint64_t last_s; /* the time of hf_examples_tick at the last event */
    struct {
        char user[HF_EXAMPLE_NAME_BYTES], text[HF_EXAMPLE_TEXT_BYTES];
    } of[HF_EXAMPLE_USERS_MAX];
};

struct hf_examples *hf_examples_new(void);
void hf_examples_free(struct hf_examples *e);
void hf_examples_clear(struct hf_examples *e);
/* Returns those of a node's registry. hf_stats_mark clears them. */
struct hf_examples *hf_stats_examples(struct hf_stats *st);

/* Counts an event, and keeps the text if it is the user's first. */
void hf_examples_note(struct hf_examples *e, const char *name, uint32_t kind, struct hf_slice user,
                      struct hf_slice text);
/* For texts that are expensive: counts an event and returns true, unless hf_examples_note would keep its text. */
bool hf_examples_count(struct hf_examples *e, const char *name, uint32_t kind, struct hf_slice user);
/* Returns a copy of the rows, which the caller frees. */
struct hf_example_row *hf_examples_list(struct hf_examples *e, uint32_t *n);

enum hf_examples_change { HF_EXAMPLES_SAME, HF_EXAMPLES_COUNTED, HF_EXAMPLES_CHANGED };
/* Sets the time, and reports what has happened since the last call. */
enum hf_examples_change hf_examples_tick(struct hf_examples *e, uint64_t now_s);
/* The encoding of a row is at most twice as large as the row. Decoding adds the rows up to the first malformed one. */
void hf_examples_encode(struct hf_examples *e, struct hf_buf *out);
void hf_examples_decode(struct hf_examples *e, struct hf_slice bytes);
/* Reports the result of writing the last encoding. */
void hf_examples_on_saved(struct hf_examples *e, int err);

/* Deletes the users and texts, and keeps the counts. */
void hf_examples_erase(struct hf_examples *e);
/* Returns HF_E_AGAIN until that has been saved, and then 0 or the error. Without ticks, nothing is saved. */
int hf_examples_erasure(struct hf_examples *e);

#endif
