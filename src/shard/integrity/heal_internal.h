/* heal_internal.h: the parts of the healer.
 *
 *   heal.c        the repair of this node, step by step
 *   heal_source.c the messages, and copies for other members
 *   heal_rights.c users and settings for a node without a state
 *   heal_files.c  the verdict, the files that are kept aside, and opening the state */
#ifndef HF_INTEGRITY_HEAL_INTERNAL_H
#define HF_INTEGRITY_HEAL_INTERNAL_H

#include "base/worker.h"
#include "datadir/identity.h"
#include "integrity/heal.h"

#define HF_HEAL_TICK_MS 100u
/* A message is valid for this long. */
#define HF_HEAL_WORD_MS 3000u

/* The condition that a member reports for its state. The numbers are on the wire. */
enum hf_heal_condition {
    HF_HEAL_SOUND = 1,
    HF_HEAL_RECOVERING = 2, /* it has a copy, but is not serving yet */
    HF_HEAL_UNUSABLE = 3
};

/* The status of the transfer that the message's receiver requested. The numbers are on the wire. */
enum hf_heal_transfer { HF_HEAL_NO_TRANSFER = 0, HF_HEAL_SENDING = 1, HF_HEAL_SEND_FAILED = 2 };

#define HF_HEAL_WHY_BYTES 256

struct hf_heal_message {
    bool is_answer;
    enum hf_heal_condition condition;
    uint64_t attempt;               /* the requester's number for this request */
    uint64_t at_least;              /* request: minimum index of the wanted copy; 0 = none */
    enum hf_heal_transfer transfer; /* answer */
    char why[HF_HEAL_WHY_BYTES];    /* answer, with HF_HEAL_SEND_FAILED */
};

struct hf_heal_member {
    uint64_t id, heard_ms;
    enum hf_heal_condition condition;
    uint64_t tried_ms; /* when it was last asked for a copy */
    /* Its request; at_least 0 = none. */
    uint64_t attempt, at_least;
    uint64_t next_commit_ms; /* no further commit is requested for it before this time */
    bool is_sending, has_failed;
    char why[HF_HEAL_WHY_BYTES];
};

/* DIR/state-N.db-verdict: this database must not be used again. */
struct hf_verdict {
    struct hf_fault fault;
    bool is_counted; /* its repair is in the record of repairs */
};

/* What the healer's thread does in one job, in this order. */
struct hf_heal_work {
    struct hf_job job;
    struct hf_fs *fs;
    const char *dir;
    uint64_t file_number, last_file_number; /* file numbers; they differ while a rewritten database is put in place */
    bool saves_verdict, saves_repairs, sets_aside, makes_room;
    struct hf_verdict verdict;
    struct hf_repairs repairs;
    uint64_t room_bytes; /* the database is kept aside if this much space is free */
    int rc;
};

enum hf_heal_phase {
    HF_HEAL_IDLE = 0,
    HF_HEAL_WAITING, /* for permission, or for a source */
    HF_HEAL_FETCHING,
    HF_HEAL_PLACING,
    HF_HEAL_CATCHING_UP
};

struct hf_healer {
    struct hf_env *env;
    struct hf_healer_parts parts;
    struct hf_healer_events events;
    struct hf_timer timer;
    bool is_closed;
    struct hf_heal_member members[HF_MEMBERS_MAX];
    uint64_t durable_index;

    enum hf_heal_phase phase;
    uint64_t gap_ms;      /* time of the last on_gap */
    uint64_t hopeless_ms; /* since when no member has had a usable state; 0 = one may have */
    uint64_t caught_up_index;
    unsigned n_rounds;
    bool is_late; /* the state has needed more than a tick for caught_up_index */

    struct {
        uint64_t source, attempt, at_least;
        uint64_t alive_ms;             /* the last sign of progress */
        uint64_t not_before_ms;        /* the next attempt */
        uint64_t index, term;          /* of the copy that was accepted */
        unsigned n_failures, n_wasted; /* wasted: failures after a copy had begun to arrive */
        bool has_arrived;
        bool is_tainted; /* the received bytes are from a member that is no longer sound */
        char why[HF_HEAL_WHY_BYTES];
    } fetch;

    struct {
        uint64_t lender, version; /* of the users that this node has borrowed; 0 = none */
        uint64_t due_ms;          /* deadline of the awaited reply; 0 = none */
        bool is_ending, is_ended;
    } loan;
    uint64_t epoch; /* differs between the processes of a node */

    struct hf_worker worker;
    struct hf_heal_work work;
    bool is_working;
    struct hf_verdict verdict;
    uint64_t verdict_file_number; /* file number for which the verdict is stored; 0 = none */
    uint64_t save_not_before_ms;
    bool wants_verdict, wants_record, wants_aside, wants_room, is_aside;
    uint64_t copy_bytes;

    struct hf_heal_work keeping; /* for hf_heal_run_keeping */
    unsigned n_postponed;        /* requests to install a copy, since the last swap */
};

static inline uint64_t hf_heal_now(const struct hf_healer *h)
{
    return h->env->boot_ms(h->env);
}

/* heal.c */
void hf_heal_on_answer(struct hf_healer *h, uint64_t member, const struct hf_heal_message *m);
enum hf_heal_condition hf_heal_condition(const struct hf_healer *h);

/* heal_source.c */
void hf_heal_put(struct hf_buf *out, const struct hf_heal_message *m);
bool hf_heal_decode(struct hf_slice payload, struct hf_heal_message *out);
void hf_heal_send(struct hf_healer *h, uint64_t member, const struct hf_heal_message *m);
/* Returns NULL if the member has sent nothing recently. */
struct hf_heal_member *hf_heal_member(struct hf_healer *h, uint64_t id);
/* Ends the transfers that are no longer wanted or allowed. Returns whether others remain. */
bool hf_heal_tend_transfers(struct hf_healer *h);

/* heal_rights.c */
struct hf_heal_rights {
    bool is_answer, has_users;
    uint64_t version, index;
    uint32_t level;
    struct hf_slice settings, users; /* in the payload */
};
bool hf_heal_decode_rights(struct hf_slice payload, struct hf_heal_rights *out);
void hf_heal_on_rights(struct hf_healer *h, uint64_t member, struct hf_slice payload);
/* Does nothing while this node is serving or awaits a reply. */
void hf_heal_ask_for_rights(struct hf_healer *h);
/* For hf_rights_set_supplier. */
bool hf_heal_are_rights_outdated(void *data, uint64_t index);
/* Call repeatedly once the state has caught up. Returns true when users and settings come from the state again. */
bool hf_heal_end_loan(struct hf_healer *h);

/* heal_files.c */
void hf_heal_run_work(struct hf_job *job);
/* Sets the replaced database `file_number` aside, and may be repeated after a crash. rc is HF_E_NOENT if it is gone. */
void hf_heal_run_keeping(struct hf_job *job);
/* Returns false if there is no verdict. */
bool hf_verdict_load(struct hf_fs *fs, const char *dir, uint64_t file_number, struct hf_verdict *out);

#endif
