/* timer.h: timers, which are stored commands that the leader runs when they are due (docs/internals/timers.md).
 *
 * The functions that take a store are for the thread that has it. They use the entered realm, and select
 * HF_DATABASE_BROKER themselves. All times are log times. */
#ifndef HF_TIMER_TIMER_H
#define HF_TIMER_TIMER_H

#include "command/command.h"
#include "map/slots.h"

#define HF_TIMER_NAME_MAX          1024u
#define HF_TIMER_COMMAND_BYTES_MAX (64u << 10) /* of its words, and 4 bytes for each */
#define HF_TIMER_ERROR_MAX         1024u       /* a longer one is cut */

enum hf_timer_state { HF_TIMER_PENDING, HF_TIMER_FAILING, HF_TIMER_HELD };
#define HF_TIMER_STATES 3u
extern const char *const hf_timer_state_names[HF_TIMER_STATES];

struct hf_stored_timer {
    struct hf_slice name;
    struct hf_slice user;    /* its creator; never empty */
    struct hf_slice command; /* (bytes word)* */
    struct hf_slice error;   /* of the last attempt, if that has failed */
    enum hf_timer_state state;
    int64_t due_ms, every_ms; /* 0 = once */
    int64_t attempt_ms;       /* when the leader fires it: after a failure, later than due_ms */
    uint64_t revision;        /* of its last change */
    uint32_t failures;        /* since it last fired */
    uint8_t database;         /* in which the command runs */
};

/* Returns the words of a command after n_before empty ones. The caller frees `at`; the words are borrowed. */
struct hf_args hf_timer_words(struct hf_slice command, uint32_t n_before);

/* Returns false if there is no such timer. *out borrows from `memory`, whose contents are replaced. */
bool hf_timer_get(struct hf_store *s, struct hf_slice name, struct hf_buf *memory, struct hf_stored_timer *out);
/* Inserts or replaces a timer, which must not point into the store's memory, and gives it this revision. */
void hf_timer_put(struct hf_store *s, uint64_t revision, const struct hf_stored_timer *t);
/* Returns false if there is no such timer. */
bool hf_timer_delete(struct hf_store *s, uint64_t revision, struct hf_slice name);

/* Visits `count` timers from a cursor on, or a few more, with the guarantees of SCAN. The first and the last cursor are
 * 0, and all have at most 44 bits. cb returns false to reduce the count, and must not call the store. */
typedef bool hf_timer_scan_cb(void *data, const struct hf_stored_timer *t);
uint64_t hf_timers_scan(struct hf_store *s, uint64_t cursor, uint64_t count, hf_timer_scan_cb *cb, void *data);
/* Reports whether this key of HF_DATABASE_BROKER contains timers. */
bool hf_timers_is_row(struct hf_slice key);
/* In the root, after a split: deletes the timers of other slots. Returns false if there were none. */
bool hf_timers_drop_foreign(struct hf_apply_ctx *cx, const struct hf_slots *own, enum hf_untagged untagged);

/* ---- queues -------------------------------------------------------------------------------------- */

/* A queue has timers in the order of their next attempts. A tenant has only queue 0. The root has two for each hash
 * slot, because the slot of a name without a tag is undecided until the first split. */
#define HF_TIMER_QUEUES (2 * HF_KEY_SLOTS)

uint32_t hf_timer_queue_of(const struct hf_store *s, struct hf_slice name);
uint32_t hf_timer_queue_slot(uint32_t queue, enum hf_untagged untagged);
/* Returns the first queue from this one on that has a timer, or HF_TIMER_QUEUES. */
uint32_t hf_timer_queue_next(struct hf_store *s, uint32_t from);

/* Where the timers of each state are in a queue. */
struct hf_timer_ranges {
    uint64_t first[HF_TIMER_STATES], n[HF_TIMER_STATES];
};
struct hf_timer_ranges hf_timer_queue_ranges(struct hf_store *s, uint32_t queue);
/* Visits the timers of one state in order. cb returns false to stop, and must not call the store. `kind` is a hash of
 * the timer's user and its SQL database, if it has one. */
typedef bool hf_timer_queue_cb(void *data, struct hf_slice name, int64_t attempt_ms, uint32_t kind);
void hf_timer_queue_walk(struct hf_store *s, const struct hf_timer_ranges *ranges, enum hf_timer_state state,
                         hf_timer_queue_cb *cb, void *data);

/* ---- metrics; any thread ------------------------------------------------------------------------- */

/* shard/scheduler maintains them, and INFO reads them. */
struct hf_timer_metrics {
    struct hf_gauge *timers[2][HF_TIMER_STATES]; /* of the root, and of tenants */
    struct hf_counter *firings, *failures;
    struct hf_histogram *lateness_us;
};
struct hf_timer_metrics hf_timer_metrics(struct hf_stats *stats);

/* ---- commands ------------------------------------------------------------------------------------ */

/* `_timer-failed name revision error` records a failure and delays the next attempt. Returns 1, or 0 if the revision is
 * not current. */
#define HF_COMMAND_TIMER_FAILED "_timer-failed"

extern const struct hf_command hf_commands_timer[];
extern const struct hf_command hf_commands_timer_internal[];

#endif
