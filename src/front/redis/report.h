/* report.h: this node's subscriber counts on their way into the replicated state. Private to the folder. */
#ifndef HF_REDIS_REPORT_H
#define HF_REDIS_REPORT_H

#include "base/buf.h"
#include "base/env.h"
#include "base/util.h"
#include "command/command.h"

struct hf_net;
struct hf_net_conn;
struct hf_net_topic;

/* Part of a topic. */
struct hf_net_reported {
    struct hf_net_topic *next, *previous; /* in the queue */
    uint64_t change;                      /* the one that queued it; 0 = not queued */
    bool is_in_state;                     /* the last report had a count other than 0 */
};

/* Part of a connection. */
struct hf_net_awaited {
    uint64_t change;                  /* replies from now on wait until this change is confirmed */
    struct hf_net_conn *next, **link; /* among the waiting connections; link is NULL otherwise */
};

/* A session in the state. */
struct hf_net_reporter {
    uint64_t node, session, number;
    uint32_t n_absent; /* consecutive ticks at which this node led and did not hear from that one */
};

struct hf_net_reports {
    bool is_on; /* the cluster has HF_LEVEL_SUBSCRIBERS */
    struct hf_prng prng;
    struct hf_lane *lane;
    struct hf_task task;
    struct hf_timer timer;
    bool has_news;             /* subscriptions have changed in this turn of the loop */
    bool is_busy;              /* a request is in flight */
    uint64_t waiting_since_ms; /* start of the first request since the last successful one; 0 = none */

    uint64_t session, number;          /* of this node's last report; number 0 = no session */
    struct hf_buf report;              /* that report, until it is known to be applied */
    uint64_t report_change;            /* it covers all changes up to this one */
    struct hf_net_topic *first, *last; /* queue of topics whose counts have yet to be reported */
    uint64_t change, confirmed;        /* changes of subscriptions are numbered; replies up to `confirmed` may leave */
    struct hf_net_conn *waiting;

    struct hf_net_reporter *reporters;
    uint32_t n_reporters;
    bool are_reporters_known;
};

void hf_net_reports_open(struct hf_net *net);
void hf_net_reports_free(struct hf_net *net);
/* The number of this node's subscribers to the topic has changed, because of this connection. */
void hf_net_reports_note(struct hf_net_conn *c, struct hf_net_topic *t);
/* The connection is closing. */
void hf_net_reports_leave(struct hf_net_conn *c);
/* The sessions in the state may have changed. */
void hf_net_reports_refresh(struct hf_net *net);
/* A client's command is about to be submitted: a report that is ready goes first. */
void hf_net_reports_flush(struct hf_net *net);
/* Once a second. */
void hf_net_reports_tick(struct hf_net *net);
/* Reports whether the state has the subscriber counts. */
bool hf_net_reports_are_on(struct hf_net *net);
/* The row that runs for this client: `command`, or the LOCAL variant of PUBSUB where the state cannot answer it. */
const struct hf_command *hf_net_subscribers_row(struct hf_net_conn *c, const struct hf_command *command);

#endif
