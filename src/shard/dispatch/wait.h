/* wait.h: blocking commands (BLPOP and similar ones, XREAD and XREADGROUP with BLOCK). Private to the wait*.c files.
 *
 * Commands that take something wait on the leader, wherever their clients are. Each key has a line, in the order in
 * which the commands reached the cluster. A waiter first looks for data, which needs no log entry, and then waits until
 * the feed reports that its key has grown. The leader then *calls* the first waiter of the line and proposes its
 * command. If that finds nothing after all, the waiter keeps its place.
 *
 * A waiter that is called while it is busy tries again. A waiter that ends passes on each call that it has not used: it
 * may have failed, or have taken from another of its keys. A new waiter joins the end of the line and leaves what it
 * finds to the earlier ones, until its timeout expires. It then proposes its command too, as there may be enough.
 *
 * XREADGROUP waits in a line of its group, and with CLAIM in a second one, where the shortest idle time comes first.
 * The feed does not say how much a group has left, so the first waiter of such a line looks again after each change,
 * and when it becomes the first. Only it keeps a timer for claims. So that a burst needs no commit for each consumer,
 * each XADD also calls one waiter of each group.
 *
 * When the leader changes, all waiters return to their nodes and queue at the next leader in the order of their
 * tickets. They keep their sequence numbers, under which they find what was taken for them (types/take.c), so the
 * outcome is not unknown. To give them time to arrive, a new leader serves nobody for LINE_OPENS_MS.
 *
 * Whatever happens to an idle waiter is a chore (chore.h). All waiters of a realm have one account, so that they take
 * in the order of their calls. */
#ifndef HF_DISPATCH_WAIT_H
#define HF_DISPATCH_WAIT_H

#include "dispatch/internal.h"

enum waiter_state {
    AWAY = 0, /* not started here, or it is a READ that is running */
    LOOKING,  /* the state thread is looking for data */
    WAITING,  /* there was none */
    DEFERRED, /* likewise, but its chore is in the backlog */
    TAKING,   /* the command is proposed */
    CHECKING, /* the timeout has expired: the leader is being confirmed for a last look */
};

/* A place in one line. */
struct spot {
    struct hf_waiter *waiter;
    struct line *line;
    struct hf_list_node in_line;
    bool is_called; /* the others in this line rely on this waiter to take what the key has */
};

struct hf_waiter {
    struct hf_dispatcher *d;
    struct hf_dispatch_req *req;
    struct hf_list_node in_waiters;
    struct hf_waits waits;
    enum waiter_state state;
    bool is_in_line;
    bool is_called;    /* a key grew while it was busy */
    bool must_look;    /* its last look or attempt may be outdated */
    bool is_over;      /* the timeout has expired or the client has left: it waits for no further call */
    bool is_uncertain; /* a former leader may have taken something for it ... */
    bool is_alone;     /* ... and no other leader has reported the result */
    bool has_waited;   /* it has found nothing before, on this leader */
    bool is_confirmed; /* the gate or the log has shown since its start that this leader's state is current */
    bool has_looked_twice;
    bool is_swept;        /* any of its keys may have changed: it is called for the lines in which it is first */
    bool is_sent_to_wait; /* by another node, with a header */
    bool has_stood;       /* it has been in line on some leader; from then on its ticket decides */
    enum hf_unblock unblocked;
    uint64_t ticket, deadline_ms; /* the latter is 0 without a timeout */
    uint64_t missing_segment;     /* for which hf_hook_repeat has last run it again; 0 = none */
    struct hf_wait_header header; /* session and seq are fixed; the rest is updated before each use */
    struct hf_buf known, encoded; /* the bytes of header.known; the encoded header */
    struct hf_buf ids;            /* XREAD: the ids that its arguments point to now */
    struct hf_buf sent_ids;       /* the slices that they have replaced */
    struct spot *spots;
    uint32_t n_spots;
    struct hf_timer timer, ready_timer; /* the latter for waits.is_timed and for polling */
    struct hf_chore chore;
    union {
        struct hf_propose_req take;
        struct hf_gate gate;
    } op;
};

/* The account of the chores of a realm's waiters and lines. It differs from that of the realm's lanes. */
static inline uint64_t hf_waiters_account(uint64_t realm)
{
    return realm + 1;
}

/* wait.c */
/* There may be data for this waiter. */
void hf_waiter_call(struct hf_waiter *w);
/* Makes it look again, or with is_call calls it. It does so in a chore, so no waiter or line ends meanwhile. */
void hf_waiter_rouse(struct hf_waiter *w, bool is_call);
/* Checks whether it may still wait here, and whether it is swept. */
void hf_waiter_review(struct hf_waiter *w);
void hf_waiter_call_later(struct hf_waiter *w);
void hf_waiter_read_again(struct hf_waiter *w);
void hf_waiter_start_timer(struct hf_waiter *w);
/* Returns the command to its lane, to be started again. */
void hf_waiter_go_back(struct hf_waiter *w);
/* Returns true if the reply is WRONGTYPE and the command has waited. The reply then remains until a look decides. */
bool hf_waiter_look_at_wrong_type(struct hf_waiter *w);
/* The arguments of _wait or _give-back for this waiter. */
struct hf_args hf_waiter_wrap(struct hf_waiter *w, const struct hf_command *wrapper);

/* owner.c */
/* Returns true if this shard does not serve the slot any more. The waiter has then left. */
bool hf_waiter_leave_if_foreign(struct hf_waiter *w);

/* wait_lines.c */
void hf_waiter_join_lines(struct hf_waiter *w);
/* Joins the lines of these names of HF_FEED_BROKER records instead of those of its keys. */
void hf_waiter_join_topic_lines(struct hf_waiter *w, const struct hf_slice *names, uint32_t n);
/* Also stops its timers. */
void hf_waiter_leave_lines(struct hf_waiter *w);
/* Clears is_swept, and returns true if the waiter is called. */
bool hf_waiter_sweep(struct hf_waiter *w);
/* Wakes the next waiter in each line for which w was called and from which it has not taken. */
void hf_waiter_pass_on(struct hf_waiter *w, void (*wake)(struct hf_waiter *next));
/* The first idle waiter before w in the line of its key number `key` (from 1), or NULL. If there is one, the present
 * data is promised to those being served, and the next element is not for w. */
struct spot *hf_waiter_find_earlier(const struct hf_waiter *w, uint64_t key);
/* Reports whether w is the first in one of its lines for claims. */
bool hf_waiter_claims_first(const struct hf_waiter *w);

/* wait_taken.c */
/* The command of a local client has ended: gives back what it took, or sets req->taken, or releases its number. */
void hf_waiter_settle(struct hf_dispatcher *d, struct hf_waiter *w, bool has_something);

/* wait_topic.c */
/* Reports whether the read cannot wait on this node any longer, and must return to its lane. */
bool hf_waiter_is_misplaced(const struct hf_waiter *w);
/* Another shard has replied. Returns true if the read has found nothing, and is sent again to wait there. */
bool hf_waiter_send_to_wait(struct hf_waiter *w);

/* wait_read.c */
/* Makes the arguments those of the client again, because the front uses them after the waiter is freed. */
void hf_waiter_restore_ids(struct hf_waiter *w);

#endif
