/* fixture.h: a real store, on which each command is an entry of its own. Blocks stay in memory.
 *
 * A command is a line of words with single spaces. The word '' is empty, and @ is the last result of `batch`. A reply
 * as text has [a b] for aggregates, '' for an empty string, and \xNN for unprintable bytes. */
#ifndef HF_TESTS_TOPIC_FIXTURE_H
#define HF_TESTS_TOPIC_FIXTURE_H

#include "batch/batch.h"
#include "command/feed.h"
#include "topic/topic.h"

#include <check.h>

#define EPOCH_MS 1700000000000ll

extern struct fixture {
    struct hf_store *store;
    int64_t now_ms;
    uint64_t realm; /* in which commands run */
    bool may_wait;
    struct hf_apply_ctx cx;
    struct hf_feed feed; /* of the last entry */
    struct hf_records_changes files;
    struct hf_reply reply; /* the last one */
} fx;

/* Adds a test case that opens and closes the fixture for each test. */
TCase *fixture_case(Suite *s, const char *name);
int fixture_run_suite(Suite *s);

/* Between these, fx.cx is valid and the broker's database is selected. */
void entry_begin(void);
void entry_end(void);
void set_cluster(const char *name, const char *value);

/* Results are valid until the next call of the same function. */
struct hf_slice run_words(const struct hf_args *words);
__attribute__((format(printf, 1, 2))) const char *run(const char *format, ...);
#define expect(wanted, ...) ck_assert_str_eq(run(__VA_ARGS__), wanted)
#define expect_part(wanted, ...)                                                                                       \
    do {                                                                                                               \
        const char *text_ = run(__VA_ARGS__);                                                                          \
        ck_assert_msg(strstr(text_, wanted) != NULL, "%.2000s lacks %s", text_, wanted);                               \
    } while (0)

struct by {
    int64_t producer; /* 0 = none */
    int16_t epoch;
    int32_t sequence;
    uint16_t attributes;
};
/* Builds a batch from records such as "value key=value key= value@17": key= is a tombstone, and @ precedes a
 * timestamp. */
__attribute__((format(printf, 2, 3))) struct hf_slice batch(struct by by, const char *format, ...);
/* Appends such a batch without a producer to partition 0 of the topic "t". */
#define append(...)                                                                                                    \
    do {                                                                                                               \
        batch((struct by){0}, __VA_ARGS__);                                                                            \
        expect_part("[[0 ", "_produce t 0 1 @");                                                                       \
    } while (0)
int64_t new_producer(void);
/* For partition 0 of the topic "t". */
void enlist(int64_t producer, int16_t epoch);
void end_transaction(int64_t producer, int16_t epoch, bool is_commit);

/* Appends a block, which the segment table must have. */
void load_block(const struct hf_block *block, struct hf_buf *to);
/* Decodes partition i of the last reply of _fetch or _offsets, and collects the batches that count. */
struct hf_fetched fetched(uint32_t i, struct hf_buf *batches);
/* Fetches partition 0 of "t" from an offset to its end, and returns "offset:key=value ...". A committed fetch skips
 * aborted records as Java's client does. Otherwise markers appear as "offset:commit" and "offset:abort". */
const char *records(int64_t offset, bool is_committed);
unsigned count_segments(void);
/* Runs the visits for retention and their commands until none is left. Returns the time to the next round. */
int64_t run_duty(void);

#endif
