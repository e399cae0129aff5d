/* broker.h: what topics need on a node besides the state machine. Loop thread only.
 *
 * A front runs the commands of topics, groups and transactions like any others, with hf_lane_submit. The dispatcher and
 * this folder add the following, on the node that runs the command:
 *
 * Waiting. A READ row of HF_GROUP_TOPIC may have `waits`, which returns its timeout, or false if these arguments never
 * wait. While cx->may_wait is set, its handler may reply with a PUSH instead of a result. Each BULK in the PUSH is a
 * name, and the read is repeated when hf_feed_broker reports one of them. An INT i and the BULK after it replace
 * argument i from then on, for example to fix the meaning of "the end". When the timeout expires, the client leaves or
 * CLIENT UNBLOCK is used, the read runs once more without may_wait. The front receives only the final reply. Such a
 * read is alone in its lane. A WRITE never waits: the front submits a READ after it.
 *
 * The gate. The first read of a request is linearizable, and the repetitions see later states. So a node that lags
 * never reports an offset as out of range, and a deposed leader reports "nothing new" only once.
 *
 * Blocks. The references to blocks in the replies of fetches and of searches by time are resolved on worker threads. A
 * front never sees one. The final replies are arrays with one element for each partition:
 *
 *     _fetch          [error, first, stable, end, aborted, batches]       aborted: as in struct hf_fetched
 *     _offsets        [error, offset, timestamp]                          -1 = none
 *     HF.FETCH        [partition, next offset, [[offset, timestamp, key, value, [name, value, ...]]...]]
 *     HF.TOPIC SEEK   offset
 *
 * Appends. WRITE rows of HF_GROUP_TOPIC with HF_CMD_DENYOOM wait in their lanes while a few MiB of them are in flight,
 * so that other writes do not queue after seconds of records. */
#ifndef HF_BROKER_BROKER_H
#define HF_BROKER_BROKER_H

#include "dispatch/dispatch.h"

struct hf_broker;
struct hf_router;
struct hf_subject;

/* All are borrowed. */
struct hf_broker_parts {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_stats *stats;
    struct hf_router *router;
    struct hf_rights *rights;
};

struct hf_broker *hf_broker_open(const struct hf_broker_parts *parts);
/* Ends the duties and finishes the jobs. Call it after hf_dispatcher_stop, and before the parts are closed. */
void hf_broker_stop(struct hf_broker *b);
/* Call it after hf_state_close and hf_dispatcher_close. Both accept NULL. */
void hf_broker_close(struct hf_broker *b);
const struct hf_broker_parts *hf_broker_parts(const struct hf_broker *b);
/* Reports the term that this node leads with a usable state, or 0. */
void hf_broker_on_role(void *data, uint64_t led_term);
void hf_broker_on_setting(void *data, struct hf_slice name, struct hf_slice value);

/* Runs a job that only computes, such as the check of a compressed batch, on the thread "hf-batches". Accounts take
 * turns (base/worker.h). Jobs finish at the latest in hf_broker_stop; none may be submitted after that. */
void hf_broker_work(struct hf_broker *b, struct hf_job *job);
HF_MUST_CHECK bool hf_broker_cancel(struct hf_broker *b, struct hf_job *job); /* as hf_worker_cancel */

/* ---- the leader's duties ------------------------------------------------------------------------- */

#define HF_DUTY_IDLE UINT64_MAX

/* Recurring work of the leader, in rounds that never overlap. A round begins after each election, at the time that the
 * previous round has requested, and within settle_ms of a change of one of its kinds. The owner embeds and zeroes the
 * duty, which must remain valid until hf_broker_stop. */
struct hf_duty {
    void *data;
    const char *kinds;  /* first bytes of the names (hf_feed_broker) that concern it, such as "tp" */
    uint64_t settle_ms; /* limits the rate of the rounds that changes cause */
    /* Unless NULL, the duty has an agenda (agenda.h) on the log clock, which is cleared before on_lead. The changes of
     * its kinds are noted there. It scans after an election, and after a change of the map or of a default retention.
     */
    const struct hf_agenda_type *type;
    void (*widen)(struct hf_subject *changed); /* replaces it by the subject to visit; may be NULL */
    /* Begins a round, which the owner ends with hf_duty_done, possibly from inside this call. */
    void (*run)(struct hf_duty *duty);
    /* Reports that this node now leads this term; or with 0 that it has ceased to, or is stopping. A round in progress
     * continues, but its commands fail. May be NULL. */
    void (*on_lead)(struct hf_duty *duty, uint64_t term);
    struct hf_agenda *agenda; /* out; valid until hf_broker_close */
    /* private */
    struct hf_duty_state *state;
};

void hf_broker_add_duty(struct hf_broker *b, struct hf_duty *duty);
/* Ends the round. The next one begins after again_ms, or with HF_DUTY_IDLE only after a change. */
void hf_duty_done(struct hf_duty *duty, uint64_t again_ms);
/* Requests a round within this time. Has no effect unless this node leads. */
void hf_duty_wake(struct hf_duty *duty, uint64_t within_ms);
/* Returns the leader's log clock. */
int64_t hf_duty_now_ms(const struct hf_duty *duty);
/* Begins a step of the agenda, as part of the current round. */
void hf_duty_step(struct hf_duty *duty);
/* Returns the time until the agenda needs another step, for hf_duty_done. */
uint64_t hf_duty_next_step_ms(const struct hf_duty *duty);

/* Unless the outcome is REPLIED, the reply is an error. It is valid during the call. */
typedef void hf_duty_cb(void *data, enum hf_outcome outcome, struct hf_slice reply);
/* Runs a copy of an internal command in a realm, as part of the current round. The commands of a duty run in order.
 * A WRITE is proposed only in the term in which the round began, and is never forwarded. A READ sees this node's state
 * without the gate. cb, which may be NULL, is called once, after this function has returned and at the latest in
 * hf_broker_stop. Once that has begun, this function and hf_duty_done do nothing. */
void hf_duty_call(struct hf_duty *duty, uint64_t realm, const struct hf_args *words, hf_duty_cb *cb, void *data);

#endif
