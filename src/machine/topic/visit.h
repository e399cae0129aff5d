/* visit.h: a visit examines one subject in the state, such as a partition, for an agenda (broker/agenda.h). It only
 * reads, and its result is not replicated, so it may differ between releases. */
#ifndef HF_TOPIC_VISIT_H
#define HF_TOPIC_VISIT_H

#include "command/command.h"

#define HF_VISIT_NEVER      INT64_MAX
#define HF_SUBJECT_NAME_MAX 1024u

enum hf_subject_kind {
    HF_SUBJECT_REALM,      /* its producers, transactions and sessions */
    HF_SUBJECT_EVERYTHING, /* in the realm; the agenda replaces it by the other subjects */
    HF_SUBJECT_TOPIC,
    HF_SUBJECT_PARTITION,
    HF_SUBJECT_GROUP,
    HF_SUBJECT_TIMERS, /* a queue of timers, whose number is `partition` */
};

struct hf_subject {
    uint64_t realm;
    enum hf_subject_kind kind;
    uint32_t partition;
    struct hf_slice name; /* of the topic or group */
};

/* Reports in the feed that a realm becomes live or dead. */
void hf_visit_report_realm(struct hf_apply_ctx *cx, uint64_t realm);
/* Likewise, that a queue of timers has changed. */
void hf_visit_report_timers(struct hf_apply_ctx *cx, uint32_t queue);

/* Returns the subject of an HF_FEED_BROKER record, which borrows from its name. Any thread.
 *
 *   t:TOPIC   its definition      gGROUP   its state or deadline      t     the first producer
 *   sTOPIC    its size on disk    mGROUP   its members, a deletion    x...  a transaction
 *   p...      a partition         cGROUP   a commit                   t*, * everything
 *   w...      a queue of timers */
struct hf_subject hf_subject_of_feed(uint64_t realm, struct hf_slice name);

static inline void hf_subject_widen_to_topic(struct hf_subject *subject)
{
    if (subject->kind == HF_SUBJECT_PARTITION)
        subject->kind = HF_SUBJECT_TOPIC;
    subject->partition = 0;
}

/* The subject's realm is entered, and HF_DATABASE_BROKER is selected. The subject need not exist. */
struct hf_visit {
    struct hf_store *store;
    struct hf_subject subject;
    int64_t now_ms;
    uint64_t number; /* the value that the agenda has for the subject; 0 during a scan */
    void *data;      /* of the agenda */
    /* Results. */
    int64_t due_ms; /* of the next visit, unless the subject changes earlier; initially HF_VISIT_NEVER */
    uint32_t work;  /* in rows; a step ends when its visits reach HF_VISIT_STEP_WORK */
    struct hf_reply *out;
    /* Requests a visit of another subject in this realm. It copies the name, and does not call the store. */
    void (*add)(struct hf_visit *v, struct hf_subject subject, int64_t due_ms);
};
#define HF_VISIT_STEP_WORK 1024u
#define HF_VISIT_LISTED    256u

typedef void hf_visit_cb(struct hf_visit *v);
/* Adds about HF_VISIT_LISTED subjects from a cursor on. Returns the next cursor; the first and the last are 0. */
typedef uint64_t hf_visit_list_cb(struct hf_visit *v, uint64_t cursor);

/* Reports whether this duration has passed, and otherwise requests a visit at its end. Neither may be negative. */
bool hf_visit_is_due(struct hf_visit *v, int64_t since_ms, int64_t duration_ms);
/* Requests another visit at this time or earlier. */
void hf_visit_again(struct hf_visit *v, int64_t due_ms);

hf_visit_list_cb hf_topic_list;
/* For retention, segment.ms and idle producers. Returns WRITE commands, each an ARRAY of BULK or INT. */
hf_visit_cb hf_topic_visit_retention;
/* Returns a BULK with a struct hf_compact_plan if a partition needs a pass, and then ends the step. */
hf_visit_cb hf_topic_visit_compaction;
/* Returns an INT if a topic exists: the bytes that it has on the disk of each node. */
hf_visit_cb hf_topic_visit_size;

#endif
