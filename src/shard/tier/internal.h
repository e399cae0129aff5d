/* internal.h: declarations private to this folder. */
#ifndef HF_TIER_INTERNAL_H
#define HF_TIER_INTERNAL_H

#include "base/backoff.h"
#include "base/list.h"
#include "base/table.h"
#include "base/worker.h"
#include "records/tiered.h"
#include "tier/tier.h"
#include "topic/tier.h"

#define POOL_THREADS 4u
#define RUN_BYTES    (4u << 20) /* consecutive blocks are read with one request, up to about this size */
#define RUN_BLOCKS   256u

/* A request to run a function on this node's state. */
struct look {
    struct hf_state_read read;
    struct hf_slice word;
    void *data;
    void (*run)(void *data, struct hf_store *s); /* on another thread; may be abandoned and repeated */
    void (*done)(void *data, bool is_valid);     /* at the latest while the state is closed */
};

struct pool {
    const char *name;
    struct hf_worker workers[POOL_THREADS];
    uint32_t n_jobs[POOL_THREADS];
};

/* A job for a pool. */
struct transfer {
    struct hf_job job;
    struct hf_object_call call;
    int err;
    uint32_t *n_jobs;
};

/* A backoff and the end of its current pause. Zero it after a success. */
struct backoff {
    struct hf_backoff base;
    uint64_t until_ms;
};

enum operation { OPERATION_UPLOAD, OPERATION_READ, OPERATION_DELETE, OPERATIONS };

struct hf_tier {
    struct hf_broker *broker;
    struct hf_broker_parts parts;
    struct hf_records *records;
    struct hf_tier_config config;
    atomic_bool is_stopped;
    struct uploader *uploader;
    struct reader *reader;
    struct sweeper *sweeper;
    struct hf_counter *errors[OPERATIONS];
    struct hf_command_hook keys_hook;
    /* For HF.TIER STATUS. */
    struct hf_command_hook status_hook;
    struct pool probes;
    struct failure {
        char why[sizeof(struct hf_object_call)];
        uint64_t until_ms;
    } failures[OPERATIONS];
};

/* tier.c */
void tier_look(struct hf_tier *t, struct look *look);
void tier_owner(const struct hf_tier *t, char owner[HF_TIER_OWNER_BYTES]);
/* The job's `done` must call tier_finish first, or tier_finish_local if it has made no request. */
void tier_submit(struct hf_tier *t, struct pool *pool, struct transfer *transfer);
/* Reports the result of the transfer, and returns whether it has succeeded. */
bool tier_finish(struct hf_tier *t, struct transfer *transfer, enum operation operation);
void tier_report_failure(struct hf_tier *t, enum operation operation, const char *why);
void tier_finish_local(struct transfer *transfer);
void tier_close_pool(struct pool *pool);
/* Reads consecutive blocks of an object into `into` and checks them. Any thread. */
int tier_get(struct hf_tier *t, const char *object, const struct hf_block *blocks, uint32_t n, uint8_t *into,
             struct hf_object_call *call);
/* Returns the pause after one more failure. */
uint64_t tier_back_off(const struct hf_tier *t, struct backoff *b);
/* Returns the rest of the pause. */
uint64_t tier_pause_left(const struct hf_tier *t, const struct backoff *b);

/* False in a drill, which keeps its new segments on its disks. */
bool tier_is_writable(const struct hf_tier *t);

/* The words of a command are collected with hf_buf_put_slice. */
void tier_put_text(struct hf_buf *words, const char *text);
void tier_put_number(struct hf_buf *words, uint64_t number);
/* Like hf_duty_call, and frees the words. */
void tier_call(struct hf_duty *duty, uint64_t realm, struct hf_buf *words, hf_duty_cb *cb, void *data);
static inline bool tier_is_ok(enum hf_outcome outcome, struct hf_slice reply)
{
    return outcome == HF_OUTCOME_REPLIED && hf_reply_first_tag(reply) == HF_REPLY_STATUS;
}

/* keys.c */
/* The key with which this node encrypts new objects, or "". */
const char *tier_key_id(const struct hf_tier *t);
/* Whether this node lacks a key that it needs to read or to upload. `keys` is from hf_tier_reply_keys. */
bool tier_lacks_key(const struct hf_tier *t, struct hf_slice keys, char *why, size_t why_size);
bool tier_on_keys(struct hf_command_hook *hook, struct hf_dispatch_req *req);

/* cache.c */
struct cached {
    struct hf_table_link link;
    struct hf_block block;
    bool is_loading;
    uint8_t *bytes; /* afterwards: constant, or NULL with `err` */
    int err;
    /* private */
    uint32_t refs;
    bool is_ahead;   /* no reader has asked for it yet */
    bool was_missed; /* a reader has released it while it was loading */
    bool is_dropped; /* from the cache; its last reader frees it */
    uint64_t reserved_until_ms;
    uint64_t streak; /* the bytes before it that were read in sequence */
    struct hf_list_node in_order;
};

/* on_loaded is called whenever entries have finished loading. */
struct cache *tier_cache_open(struct hf_tier *t, struct pool *pool, void (*on_loaded)(void *data), void *data);
/* Returns references to at most RUN_BLOCKS consecutive blocks of an object, and begins to load those that it lacks. */
void tier_cache_get(struct cache *c, uint64_t account, const char *object, const struct hf_block *blocks, uint32_t n,
                    struct cached **out);
/* May load some of the blocks that follow `last`, of which `next` has at most RUN_BLOCKS. */
void tier_cache_read_ahead(struct cache *c, uint64_t account, const char *object, const struct cached *last,
                           const struct hf_block *next, uint32_t n);
/* Releases the references that are not NULL. */
void tier_cache_release(struct cache *c, struct cached *const *entries, uint32_t n);
/* While entries are loading: the time of the boot clock since which the tier has delivered nothing. */
uint64_t tier_cache_progress_ms(const struct cache *c);
/* The pool must be closed, and all references released. */
void tier_cache_close(struct cache *c);

/* hf_free releases each of these after its stop and the state's close. */
struct uploader *tier_uploader_open(struct hf_tier *t);
void tier_uploader_stop(struct uploader *u);
struct reader *tier_reader_open(struct hf_tier *t);
void tier_reader_stop(struct reader *r);
struct sweeper *tier_sweeper_open(struct hf_tier *t);
void tier_sweeper_wake(struct sweeper *w);
void tier_sweeper_stop(struct sweeper *w);

#endif
