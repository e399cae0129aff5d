/* internal.h: the broker's state, private to this folder.
 *
 *   broker.c     opening and closing, and the thread "hf-batches"
 *   agenda.c     the subjects that need a visit
 *   duty.c       rounds of the leader's duties, and their commands
 *   due.c        the duties whose visits return commands
 *   heartbeat.c  the sessions of the members of groups
 *   metrics.c    counters
 *   lags.c       the lag of groups
 *   recent.c     the topics that have changed in other shards
 *   names.c      the names of topics and groups, in order
 *   stale.c      writes that their client may have abandoned
 *   fill.c       reads the blocks that a reply refers to
 *   replies.c    makes the final replies of fetches and searches from their batches */
#ifndef HF_BROKER_INTERNAL_H
#define HF_BROKER_INTERNAL_H

#include "base/worker.h"
#include "batch/batch.h"
#include "broker/agenda.h"
#include "broker/broker.h"
#include "broker/names.h"
#include "topic/topic.h"

#define HF_DUES    3u
#define HF_FILLERS 4u

struct hf_due {
    struct hf_duty duty;
    uint32_t n_parts; /* of this round that have not ended: the step and its commands */
    bool has_failed;
};

struct hf_filler {
    struct hf_command_hook hook;
    struct hf_broker *broker;
    const struct hf_reply_form *form;
};

struct hf_broker_metrics {
    struct hf_counter *appended_records, *appended_bytes, *fetched_records, *fetched_bytes;
    struct hf_feed_listener listener;
};

struct hf_broker {
    struct hf_broker_parts parts;
    bool is_stopped;
    struct hf_worker worker;
    struct hf_heartbeats *heartbeats;
    struct hf_lags *lags;
    struct hf_names *names[HF_NAMES_KINDS]; /* NULL before their first use */
    struct hf_stale *stale;                 /* NULL before hf_stale_watch */
    /* duty.c */
    uint64_t term; /* that this node leads; 0 = none */
    struct hf_duty_state *duties;
    struct hf_feed_listener listener;
    /* due.c */
    struct hf_due dues[HF_DUES];
    /* fill.c */
    struct hf_filler fillers[HF_FILLERS];
    struct hf_broker_metrics metrics;
};

void hf_duties_open(struct hf_broker *b);
void hf_duties_stop(struct hf_broker *b);
void hf_duties_close(struct hf_broker *b);
void hf_dues_open(struct hf_broker *b);
struct hf_lags *hf_lags_open(struct hf_broker *b);
void hf_lags_close(struct hf_lags *l);
void hf_fillers_open(struct hf_broker *b);
void hf_broker_metrics_open(struct hf_broker *b);
void hf_names_stop(struct hf_names *names);
void hf_names_close(struct hf_names *names);
void hf_stale_on_role(struct hf_broker *b);
void hf_stale_stop(struct hf_broker *b);

/* ---- between fill.c and replies.c; any thread ---------------------------------------------------- */

/* The construction of one final reply. */
struct hf_filling {
    const struct hf_args *args;
    struct hf_reply out;
    bool has_failed; /* `out` is an error for the whole command */
    /* The current partition. */
    uint32_t position; /* in the command, from 0 */
    struct hf_fetched fetched;
    int err; /* of the block at which hf_filling_next has stopped */
    /* For replies.c. */
    struct hf_buf scratch;
    struct hf_reply failure; /* of a partition; it replaces `out` unless others have records */
    uint64_t bytes, records; /* returned so far */
    uint64_t count;          /* the limit on the records of a partition */
    uint32_t n_partitions;   /* of HF.FETCH */
    uint64_t plain_bytes;    /* decompressed so far */
    /* For fill.c. */
    struct hf_reader pieces;
    struct hf_slice batches; /* the rest of the current piece */
    const uint8_t *block;    /* the bytes of the next block */
    const int *block_err;
};

/* Gets the next batch of the current partition that counts. Returns false at the end, and if `err` is set. */
bool hf_filling_next(struct hf_filling *f, struct hf_batch *batch);

struct hf_reply_form {
    const char *command;
    bool decodes; /* it reads records, and not only the headers of batches */
    void (*add_partition)(struct hf_filling *f);
    bool is_poll; /* a partition may be empty instead of late; word 2 is the time that the client will wait */
};
extern const struct hf_reply_form hf_reply_forms[HF_FILLERS];

#endif
