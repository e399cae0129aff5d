/* workload.h: declarations private to the workload files.
 *
 *     workload.c   shared helpers and workload selection
 *     work_read.c  registers, expiring values, sessions, bounded reads
 *     work_txn.c   list-append, bank
 *     work_lock.c  exactly-once increments, locks and leases
 *     work_log.c   logs in strings and in streams
 *     work_queue.c work queues, which are logs too
 *     work_pop.c   lists, sorted sets and consumer groups as queues; blocking clients
 *     work_set.c   sets, counters, unique numbers
 *     work_news.c  pub/sub
 *     work_cache.c client-side caching
 *     work_broker.c topics, through Kafka's protocol
 *     work_copy.c  exactly-once copying between topics
 *     work_sql.c   list-append and transfers with SQL tables
 *     work_accounts.c the bank in a SQL table
 *     work_tenants.c tenants that are restored, dropped and created again
 *     work_calls.c a bank of calls and timers
 *
 * Values are unique within a workload, so a reply identifies the write that it reflects. Keys are retired after a
 * number of operations, so that the history of each key stays short. */
#ifndef HF_JEPSEN_WORKLOAD_H
#define HF_JEPSEN_WORKLOAD_H

#include "jepsen/run.h"

#include <hiredis/hiredis.h>

#define HJ_SLOTS     8u /* at least the number of keys that any workload uses at a time */
#define HJ_LIST_MAX  65536u
#define HJ_KEY_BYTES 64u
/* The first process of pipelined operations on registers. It is above that of the final reads. */
#define HJ_FIRST_PIPELINED 2000000u

struct hj_shared {
    const struct hj_options *o;
    struct hj_recorder *recorder;
    pthread_mutex_t lock;
    int64_t next_value;
    unsigned used[HJ_SLOTS], generation[HJ_SLOTS];
    /* The last observed state of each slot's key, or HJ_NIL: a register's value, a topic's length, the position before
     * which a queue is empty, or (for locks) the lease whose attached key should exist. */
    int64_t recent[HJ_SLOTS];
    int64_t final_offset; /* broker: the progress of the final read of a topic */
    bool is_first_read;   /* the final reads run on a restored cluster, before its clients */
};

/* Chooses the key of one of n slots, favouring the first, and returns the slot. ops: how often a key is used. */
unsigned hj_choose_key(struct hj_shared *s, struct hj_client *c, const char *prefix, unsigned n, unsigned ops,
                       char *out, size_t size);
int64_t hj_new_value(struct hj_shared *s);
int64_t hj_recent(struct hj_shared *s, unsigned slot);
void hj_set_recent(struct hj_shared *s, unsigned slot, int64_t value);

/* Record an operation in the history. hj_end records a read of unknown outcome as failed. A process whose operation
 * stays open is not reused, unless it represents a session. */
uint32_t hj_begin(struct hj_client *c, enum hj_fn fn, const char *key, int64_t a, int64_t b, int64_t d);
void hj_end(struct hj_client *c, uint32_t op, enum hj_fate fate, int64_t a, int64_t b);

/* Reports a reply of the wrong type as a server failure. */
enum hj_fate hj_wrong_kind(struct hj_client *c);
/* Reports that the transaction was not executed because another client changed its keys. */
enum hj_fate hj_too_late(struct hj_client *c);
/* Returns HJ_NIL if the reply is not a number. */
int64_t hj_number_of(const struct redisReply *r);
/* Returns "HF.READ LEVEL" for the option's level, else for `otherwise`, or "" if that is NULL too. */
const char *hj_level_words(const struct hj_options *o, const char *otherwise, char *out, size_t size);
/* Extracts the results of HF.GETV from the last reply, which had this fate. */
enum hj_fate hj_parse_version(struct hj_client *c, enum hj_fate fate, int64_t *value, int64_t *version);
/* Sends HF.GETV, prefixed by a read level ("" for the connection's level). */
enum hj_fate hj_get_version(struct hj_client *c, const char *level, const char *key, int64_t *value, int64_t *version);
/* Reads a key as a register and records the operation. */
void hj_read_register(struct hj_shared *s, struct hj_client *c, unsigned slot, const char *key);

/* Reads and appends in one transaction, or one read alone. */
struct hj_micro {
    bool is_append;
    char key[HJ_KEY_BYTES];
    int64_t value;
};
enum hj_way {
    HJ_WAY_PLAIN = 0, /* MULTI and EXEC, or one command */
    HJ_WAY_TXN,       /* HF.TXN */
    HJ_WAY_WATCHED,   /* the first operation, a read, runs before MULTI with its key watched */
    HJ_WAY_MGET,      /* reads only */
};
/* Records the invocation of a transaction. */
uint32_t hj_begin_txn(struct hj_client *c, enum hj_fn fn, const char *of, const struct hj_micro *m, uint32_t n);
/* Records the result of the i-th micro-operation: numbers that each end with a comma, or NULL. */
void hj_answer_list(struct hj_client *c, uint32_t op, uint32_t i, const char *text);
void hj_run_txn(struct hj_client *c, enum hj_fn fn, enum hj_way way, const char *of, const struct hj_micro *m,
                uint32_t n);

/* Opens a session for HF.ONCE if the worker has none. */
bool hj_open_session(struct hj_client *c, struct hj_worker *worker);
/* Makes one attempt to append the text to a log, recorded as fn. Also returns its position, or HJ_NIL if unknown. */
enum hj_fate hj_put_next(struct hj_client *c, struct hj_worker *worker, enum hj_fn fn, const char *key, int64_t value,
                         const char *text, int64_t *place);

void hj_step_register(struct hj_shared *s, struct hj_client *c);
void hj_step_ttl(struct hj_shared *s, struct hj_client *c);
void hj_step_session(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
void hj_step_bounded(struct hj_shared *s, struct hj_client *c);
void hj_step_append(struct hj_shared *s, struct hj_client *c);
bool hj_prepare_bank(struct hj_client *c);
void hj_step_bank(struct hj_shared *s, struct hj_client *c);
void hj_read_bank(struct hj_client *c);
bool hj_prepare_accounts(struct hj_client *c);
void hj_step_accounts(struct hj_client *c);
void hj_read_accounts(struct hj_client *c);
void hj_step_once(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
void hj_step_lock(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
/* w: HJ_W_STREAM or HJ_W_TOPIC */
void hj_step_stream(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
void hj_step_queue(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
/* w: HJ_W_LIST, HJ_W_ZSET, HJ_W_WAIT or HJ_W_GROUP */
void hj_step_pop(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
void hj_step_set(struct hj_shared *s, struct hj_client *c);
void hj_step_cache(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
void hj_step_counter(struct hj_shared *s, struct hj_client *c);
void hj_step_unique(struct hj_shared *s, struct hj_client *c);
void hj_step_news(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
bool hj_prepare_broker(struct hj_client *c);
void hj_step_broker(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
bool hj_prepare_sql(struct hj_client *c);
void hj_step_sql(struct hj_shared *s, struct hj_client *c);
void hj_run_sql(struct hj_client *c, const struct hj_micro *m, uint32_t n);
bool hj_prepare_ledger(struct hj_client *c);
void hj_step_ledger(struct hj_shared *s, struct hj_client *c);
void hj_read_ledger(struct hj_shared *s, struct hj_client *c);
bool hj_prepare_copy(struct hj_client *c);
void hj_step_copy(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
bool hj_prepare_tenants(struct hj_shared *s, struct hj_client *c);
void hj_step_tenants(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
bool hj_prepare_calls(struct hj_client *c);
void hj_step_calls(struct hj_shared *s, struct hj_client *c);
/* The final reads of a key. They return false if they must be retried. */
bool hj_last_poll(struct hj_shared *s, struct hj_client *c, const char *key);
bool hj_drain(struct hj_shared *s, struct hj_client *c, const char *key);
bool hj_last_items(struct hj_client *c, const char *key);
bool hj_last_elements(struct hj_shared *s, struct hj_client *c, const char *key);
bool hj_last_broker(struct hj_shared *s, struct hj_client *c, const char *key);
bool hj_last_orders(struct hj_shared *s, struct hj_client *c, const char *key);
bool hj_last_copy(struct hj_shared *s, struct hj_client *c, const char *key);
bool hj_last_journal(struct hj_shared *s, struct hj_client *c);

#endif
