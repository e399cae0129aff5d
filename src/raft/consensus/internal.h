/* internal.h: the consensus member's state, shared by the files of this folder and by nobody else.
 *
 *   driver.c    events into the core, updates out of it: term and vote, entries, commit and delivery, the timer
 *   elect.c     how long elections take on these disks
 *   send.c      messages to the others: AppendEntries filled from the journal, split, bounded
 *   thrift.c    which members a busy leader sends several entries at a time
 *   receive.c   streams and messages from the others; forming a new cluster
 *   gate.c      the read gate: confirmation rounds
 *   lease.c     leases, by which a gate needs no round; the promises of voters
 *   clock.c     what the members tell each other about time
 *   readindex.c read indexes for nodes that do not lead
 *   compact.c   marker snapshots and cutting the journal
 *   install.c   a copy of the state in the place of what a member has
 *   change.c   changes of the members, one at a time
 *   join.c      a node that is no member yet, and one that is none any more
 *   claim.c     a node that has lost its log takes its place again
 *   damage.c    a running member whose journal is damaged
 *   self.c      who this node is: on disk first, then in effect
 *   suspend.c   a member whose state is unusable
 *   pressure.c    members that cannot keep up with writing their state
 *   handover.c    leadership transfer, status
 *   life.c      open, start, close
 *
 * The order in which an update of the core is carried out (R13): term and vote become durable first; until then
 * nothing is sent and no event is fed ("held"). Then entries go to the journal, then messages go out, then what is
 * committed and stored is delivered. */
#ifndef HF_CONSENSUS_INTERNAL_H
#define HF_CONSENSUS_INTERNAL_H

#include "base/assert.h"
#include "base/buf.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "consensus/codec.h"
#include "consensus/consensus.h"
#include "datadir/damaged.h"
#include "datadir/identity.h"
#include "journal/journal.h"

#include <raft.h>

/* AppendEntries are cut so that one message carries about this much; a larger entry travels alone. */
#define HF_APPEND_BYTES_MAX (1u << 20)
/* Entries submitted and unacknowledged per follower (libraft's window). */
#define HF_INFLIGHT_ENTRIES_MAX 512u
/* A leader whose disk hangs goes silent (R23, hf_consensus_hung_ms), and gives up after this long. */
#define HF_DISK_HUNG_EXIT_MS 30000u
/* A disk that needs as long for a vote is slow: operators hear of it. */
#define HF_VOTE_SLOW_MS 200u
/* Events that wait while term and vote are being written; beyond it messages are dropped (raft resends). */
#define HF_DEFERRED_MESSAGES_MAX 256u
#define HF_DEFERRED_BYTES_MAX    (16u << 20)
/* A learner may be promoted when what it lacks of the log is at most this much. */
#define HF_PROMOTE_LAG_BYTES (4u << 20)
/* A follower whose disk does not keep up takes no further entries while this much waits to be written. */
#define HF_UNWRITTEN_BYTES_MAX (64u << 20)
/* A member that was silent for this long gets no copy of the state until it is back. */
#define HF_AWAY_MS 5000u
/* The same refusal of a member is logged once in this time. */
#define HF_REFUSAL_NEWS_MS 60000u
/* Requests about members that wait here, of operators and of other nodes. */
#define HF_REQUESTS_MAX 64u
/* How often members tell each other their wall clock and what log they still need. */
#define HF_STATUS_INTERVAL_MS 1000u
#define HF_VOTE_WAIT_MS       50u /* a learner that may have caught up just now asks again so soon, then later */

struct hf_deferred { /* a message that arrived while an update was held */
    struct hf_deferred *next;
    uint64_t from;
    uint8_t type;
    size_t len;
    uint8_t bytes[];
};

/* What we know and hold for each other member. */
struct hf_other {
    uint64_t id;
    struct hf_consensus *owner;
    struct hf_member member;
    char client_address[256], cluster_address[256], sentinel_address[256];
    bool has_hello; /* said who it is, at least once since our start */
    bool hello_is_formed;
    uint8_t hello_incarnation[16];
    uint64_t acked_sequence; /* highest ping it confirmed in our present term */
    uint64_t promise_end_ms; /* until when it is bound to us, by our clock; 0 = not */
    int64_t wall_ms;         /* its wall clock at wall_heard_ms */
    uint64_t clock_news_ms;  /* when it was last reported to be wrong, 0 = it is not */
    uint32_t wall_steps;     /* how often it was set, as it said then */
    bool is_space_low;       /* as it told then */
    uint64_t wall_heard_ms;  /* boot clock of that, 0 = never */
    uint64_t needs_from;     /* lowest index the cluster still needs according to it as leader, 0 = unknown */
    uint64_t needs_term;     /* the term it led when it said so */
    bool needs_copy;         /* as leader: it asked for entries that were cut; told so until it has caught up */
    uint32_t level;          /* feature level it announced, 0 = not heard */
    uint32_t vote_ms;        /* what it needs to store a vote: it said so (has_pace), or was found out */
    bool has_pace;
    uint32_t pressure;           /* how far changes are ahead of its writer; see pressure.c */
    uint32_t told_pressure;      /* what it knows of ours */
    uint64_t suspended_until_ms; /* see hf_consensus_note_suspended */
    uint64_t voted_term;         /* last of ours in which it answered our request for a vote */
    bool is_added;               /* to the peers */
    bool is_leaving;             /* no member any more: gone once its read is back */
    char refused[200];           /* why it refused us last, and when that was logged */
    uint64_t refused_ms;
    char hello_address[256]; /* how it says it is reached; "" = not heard */
    /* Outgoing entries: n_entries are still to be sent after prev_log_index, up to where the core is with it. They are
     * read from disk, or may not leave yet. */
    struct raft_append_entries waiting;
    uint64_t large_index;    /* the last large entry that it was sent, unless it has said that it lacks it; 0 = none */
    uint64_t append_sent_ms; /* the last AppendEntries */
    uint64_t asked_ms;       /* its last question for a read index, 0 = none */
    bool is_put_off;         /* what waits stays for a moment; see thrift.c */
    bool is_reading;
    struct hf_journal_read read;
};

enum hf_install_phase {
    HF_INSTALL_IDLE = 0,
    HF_INSTALL_FILES,   /* renaming, CURRENT with install pending */
    HF_INSTALL_JOURNAL, /* reset */
    HF_INSTALL_CURRENT, /* CURRENT without it */
    HF_INSTALL_SWAP,    /* the owner swaps the state */
    HF_INSTALL_TELL     /* the core is to hear of it */
};

struct hf_install {
    bool is_active;
    enum hf_install_phase phase;
    char *from, *path;                      /* the verified copy; the database it becomes */
    bool is_copy;                           /* of another member's state, and not a rewrite of this node's */
    struct raft_snapshot_metadata metadata; /* goes back to the core */
    struct hf_marker marker;                /* what CURRENT will say */
    struct hf_job job, cleanup_job;
    uint64_t cleanup_keep;
    bool is_cleaning;
    bool is_finishing;      /* at start: what an earlier run did not come to */
    struct hf_job drop_job; /* deletes a copy that nobody needed */
    char *dropping;
    int rc;
};

/* The identity on its way to the disk. */
struct hf_saving {
    struct hf_job job;
    struct hf_identity identity;
    bool is_running, is_stale; /* stale: there is a newer one to write already */
    int rc;
};

/* See claim.c. */
struct hf_claim {
    bool is_lost; /* the directory is damaged, and the identity in memory is not that of the file */
    bool is_active, has_answer, is_granted, is_abandoned;
    uint64_t old_id;      /* 0 = unknown */
    uint64_t alive_ms;    /* from then on, a connected member of this name ends the claim; 0 = none was reported */
    uint64_t without_log; /* bit k: the k-th address to join by has no log either */
    uint64_t hopeless_ms; /* when the node stops if that stays so for all; 0 = it is not so */
    struct hf_identity identity; /* these two are being written */
    struct hf_repairs repairs;
};

/* See damage.c. */
struct hf_damage {
    bool is_found, is_asking, is_restarting;
    char cause[HF_DAMAGED_WHY_BYTES];
    struct hf_timer timer;
    struct hf_member_request request;
    uint64_t unreadable_index; /* a member that lacks this entry cannot catch up from this leader */
    uint64_t handover_ms, pause_ms;
    struct hf_job job;
    int rc;
};

/* A change of the members that this node carries out as leader; one at a time. */
struct hf_operation_state {
    bool is_active;
    int op; /* enum hf_member_op, or HF_MEMBER_MOVE */
    uint64_t target, other;
    uint64_t index, term;           /* of the configuration entry that is to commit, 0 = none under way */
    uint64_t done_index, done_term; /* of the last one that did, 0 = none */
    int step;
    bool awaits_member; /* goes on when the learner has the newest configuration */
    bool is_forwarded;  /* asked for by another member: `from` and `request` */
    uint64_t from, request;
    struct hf_member_request *own; /* else: asked for here; NULL = by the leader itself */
    uint64_t deadline_ms;
    char text[320];
};

/* When pings were sent is remembered for so many; answers come long before the next as many are out. */
#define HF_PINGS_REMEMBERED 64u

/* Leases of reads: see lease.c. */
struct hf_read_lease {
    struct {
        uint64_t sequence, sent_ms;
        uint32_t lease_ms;                     /* asked for, 0 = none */
    } pings[HF_PINGS_REMEMBERED];              /* by sequence */
    uint64_t pinged_ms;                        /* the last */
    uint64_t barred_term;                      /* no lease in this one: leadership was about to be handed over */
    uint64_t promised_until_ms, promised_term; /* as a follower: to the leader of that term */
    struct hf_counter *by_lease, *by_round, *promises;
};

struct hf_read_list {
    struct hf_read_index *first, *last;
};

/* Read indexes: see readindex.c. */
struct hf_read_indexes {
    struct hf_read_list fresh, asked, ended; /* not asked for yet; by sequence; to be told that the leader is gone */
    uint64_t sequence, settled;              /* of the last question; up to this one none is in flight */
    uint64_t sent_ms, due_ms;                /* of the last question; when the timer looks again */
    struct hf_question *questions_open;      /* of other nodes, as leader */
    struct hf_task task;
    struct hf_timer timer;
    struct hf_counter *questions, *answers;
};

/* See elect.c. */
struct hf_pace {
    uint64_t held_since_ms;                      /* term and vote are being stored */
    uint64_t stored_ms;                          /* they were, last */
    uint64_t timer_start_ms, held_ms, others_ms; /* what does not count of the timer that began then */
    struct raft_request_vote wooer;              /* who last asked whether this node would vote for it, and when */
    uint64_t wooed_ms;
    uint64_t yields_timer_ms, yields_ms; /* what this node waits longer than that one for others to campaign */
    uint64_t asked_ms, asked_term;       /* the last request for votes */
    uint64_t told_ms, probed_ms;         /* what the log said last, 0 = nothing; when the disk was looked at */
};

/* See thrift.c. */
struct hf_thrift {
    struct hf_timer timer; /* runs while entries are put off */
    uint64_t begun_ms;     /* when it was started */
    uint64_t bytes;        /* of the entries since then; 0: none is put off */
    uint64_t submitted_ms; /* the last entry */
    bool is_quiet;         /* no entry followed the last commit */
};

/* More at a time are left out of their traces. */
#define HF_TRACED_MAX 16u

struct hf_consensus {
    struct hf_env *env;
    struct hf_consensus_config config;
    struct hf_consensus_events events;
    struct hf_stats *stats;
    char *dir, *listen_address, *client_address, *cluster_address, *sentinel_address, *cluster_word, *name, *join,
        *peer_address, *replaces;
    struct hf_prng prng;

    struct hf_file *lock;
    struct hf_identity identity;      /* what the file says, and so what this node is */
    struct hf_identity identity_next; /* what it is to become: see hf_consensus_save_identity */
    struct hf_saving saving;
    struct hf_member listed[HF_MEMBERS_MAX]; /* by the setting, or this node alone */
    uint32_t n_listed;
    struct hf_claim claim;
    struct hf_damage damage;
    struct hf_marker marker;
    struct hf_journal *journal;
    struct hf_journal_state recovered;
    struct hf_journal_events journal_events;
    struct hf_peers *peers;
    struct hf_peers_events peers_events;

    struct raft raft;
    bool is_raft_open, is_started, is_closing, has_failed;
    bool is_finishing_install; /* start waits for the journal's reset */
    uint64_t locked_ms;        /* the directory: no earlier process of this node has run since */
    uint64_t quiet_until_ms;   /* R10 */
    struct hf_timer timer;
    struct hf_pace pace;
    bool has_skipped_turn; /* a late timer was put off once so that waiting messages are read first */
    uint64_t stepped_ms;   /* the core's last event */
    uint64_t excused_ms;   /* the end of the last stall that it was excused for as leader */
    uint64_t progress_ms;  /* last bytes of a large message from the present leader */

    /* the update being carried out */
    struct raft_update update;
    struct hf_log_entry **step_entries; /* payloads of the event's entries, by position in step_array */
    struct raft_entry *step_array;
    uint32_t n_step_entries;
    struct hf_buf message; /* see hf_consensus_message */
    bool is_leader_stale;  /* the event is the word of a leader of an older term */
    bool is_held;          /* term/vote in flight; `update` waits */
    bool is_stepping;      /* inside raft_step + carry-out: no re-entry */
    struct hf_deferred *deferred_head, *deferred_tail;
    uint32_t n_deferred;
    size_t deferred_bytes;
    uint64_t durable_pending; /* on_durable that came while held */

    struct {
        uint64_t trace, index, start_ns;
    } traced[HF_TRACED_MAX]; /* entries on their way to the disk whose commands are sampled */
    uint32_t n_traced;

    uint64_t durable_index;
    uint64_t commit_index; /* our own maximum: the core's may go down (R22) */
    uint64_t delivered_index;
    uint64_t applied_at_start;
    bool is_delivery_paused, is_delivering, is_delivery_reading;
    struct hf_journal_read delivery_read;
    struct hf_task delivery_task;
    struct hf_task tell_task; /* tells the others of a commit */
    unsigned tell_rounds;     /* that it still waits */
    struct hf_thrift thrift;

    enum hf_role role; /* as last told to the owner */
    uint64_t told_term, told_leader;
    uint64_t append_heard_ms;                /* when such a message came last */
    uint64_t leader_id, leader_term;         /* AppendEntries of leader_id came in leader_term (R30) */
    uint64_t own_term_index;                 /* first entry of our own term as leader, 0 = none yet */
    uint64_t timeout_now_term;               /* term of the last accepted TimeoutNow (R8) */
    struct raft_request_vote pre_vote_asked; /* our last request for one */

    struct hf_other others[HF_MEMBERS_MAX * 3]; /* of old and new configurations; id 0: a free place */
    uint32_t n_others;

    /* read gate */
    uint64_t ping_sequence, confirmed_sequence;
    struct hf_gate *gates_new, **gates_new_tail;             /* no ping sent since they came */
    struct hf_gate *gates_pinged, **gates_pinged_tail;       /* waiting for confirmation, by sequence */
    struct hf_gate *gates_confirmed, **gates_confirmed_tail; /* waiting for delivery, by sequence */
    struct hf_task gate_task;
    struct hf_timer gate_timer;
    struct hf_read_indexes reads;
    struct hf_read_lease lease;

    /* marker snapshots */
    struct hf_executor *meta_executor;
    struct hf_job marker_job;
    bool is_marker_running;
    struct hf_marker marker_next;    /* being written */
    struct hf_marker marker_durable; /* what the state last said of itself, for the one after it */
    int marker_rc;
    uint64_t state_durable_index;

    struct hf_install install;
    struct { /* see hf_consensus_switch_begin; uses the job, the paths and the marker of `install` */
        bool is_active;
        uint64_t index;
        void (*on_placed)(void *data, const char *path);
        void *data;
    } switching;
    struct {
        bool is_active;
        struct hf_marker mark; /* the next marker, once all members have its entry; index 0 = none */
    } suspension;
    uint64_t redelivered_index; /* entries up to here were delivered before a switch */
    uint64_t delivered_term;    /* of the entry at delivered_index, 0 = not known */
    uint64_t marker_limit, cut_index;
    uint64_t pin_index;
    bool was_pinned;        /* there was a pin, and the journal is still longer than it may be without */
    uint64_t offered_bytes; /* space for the entries that were refused last: a marker is taken to make it */
    uint64_t throttled_until_ms, throttle_owed_us;
    bool is_throttling;
    uint32_t level;      /* the cluster's, from the state, once the identity says so too */
    uint32_t level_next; /* the same before */

    /* requests about members */
    struct hf_operation_state operation;
    struct hf_member_request *requests; /* asked for here and not answered yet */
    uint32_t n_requests;
    uint64_t next_request;
    struct hf_task request_task;
    struct hf_member_request self_request; /* this node asks to be promoted */
    bool is_self_asking, is_removed_told;
    uint64_t removed_index;     /* of the configuration without this node */
    struct hf_timer vote_timer; /* until it asks again */
    uint32_t vote_wait_ms;
    bool is_shut_out; /* a formed member refused this node, which is none itself */
    /* joining */
    struct hf_timer join_timer;
    uint32_t join_at; /* which of the addresses is tried */
    uint64_t join_since_ms;
    struct hf_join *joins; /* nodes that ask to join by way of this one */

    /* leadership transfer */
    bool is_transferring, has_sent_transfer;
    uint64_t transfer_target, transfer_start_ms, transfer_deadline_ms;
    uint64_t transfer_waited_ms; /* for the state, which does not count towards the deadline */
    void (*transfer_cb)(void *data, int rc);
    void *transfer_data;

    struct hf_timer status_timer;
    bool is_space_low; /* of our own disk, told by the owner */
    bool is_disk_hung; /* the journal's oldest write is older than hf_consensus_hung_ms */
    char problem[256];
    bool is_behind; /* problem says so; over when entries arrive again */

    struct hf_counter *elections, *leader_changes, *appends_dropped, *pings, *gates, *snapshots, *installs;
    struct hf_gauge *term_gauge, *commit_gauge, *role_gauge, *delivered_gauge, *clock_gauge;
    uint64_t clock_news_ms; /* as hf_other's, of our own */
    struct hf_timer clock_timer;
    int64_t wall_distance_ms; /* our wall clock less the boot clock, when it was last set */
    uint32_t wall_steps;
};

/* driver.c */
void hf_consensus_fail(struct hf_consensus *c, int err, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Feed one event; carries out the update (or holds it). Non-zero only for refusable events (submit, transfer). */
int hf_consensus_step(struct hf_consensus *c, struct raft_event *event);
bool hf_consensus_can_step(const struct hf_consensus *c);
bool hf_consensus_knows(const struct hf_consensus *c, uint64_t id);
/* Submit one entry of any type; see hf_consensus_submit. Takes the reference on 0. */
int hf_consensus_submit_entry(struct hf_consensus *c, struct hf_log_entry *e, uint64_t *index, uint64_t *term);
void hf_consensus_arm(struct hf_consensus *c);
void hf_consensus_deliver(struct hf_consensus *c);
int hf_consensus_begin_raft(struct hf_consensus *c, char *why, size_t why_size);
struct hf_other *hf_consensus_other(struct hf_consensus *c, uint64_t id);
bool hf_consensus_is_leader(const struct hf_consensus *c);
const struct raft_server *hf_consensus_server(const struct hf_consensus *c, uint64_t id);
void hf_consensus_after_step(struct hf_consensus *c);
uint64_t hf_consensus_now(const struct hf_consensus *c);
uint32_t hf_consensus_voters(const struct hf_consensus *c);

/* life.c */
void hf_consensus_go_on_starting(struct hf_consensus *c);
struct hf_hello hf_consensus_hello(const struct hf_consensus *c);
/* Where clients reach a node: as it was told, but a node that listens at all addresses cannot say which one they use.
 * Then it is the one that its peers use; "" when that is not known either. */
void hf_consensus_client_address(const char *peer_address, const char *told, char *out, size_t size);

/* self.c. After a change of `identity_next`: writes it; `identity` follows when it is durable. */
void hf_consensus_save_identity(struct hf_consensus *c);

/* driver.c, for life.c */
void hf_consensus_carry_out_start(struct hf_consensus *c);
void hf_consensus_drop_step(struct hf_consensus *c);
void hf_consensus_init_callbacks(struct hf_consensus *c);

/* install.c */
void hf_consensus_note_behind(struct hf_consensus *c, struct hf_other *o);
void hf_consensus_check_behind(struct hf_consensus *c);
bool hf_consensus_admit_install(struct hf_consensus *c, const struct raft_install_snapshot *m);
void hf_consensus_drop_unused_copy(struct hf_consensus *c);
void hf_consensus_begin_install(struct hf_consensus *c);
void hf_consensus_install_journal_done(struct hf_consensus *c);
void hf_consensus_install_progress(struct hf_consensus *c);
/* Goes on starting when that is durable. */
void hf_consensus_finish_install_at_start(struct hf_consensus *c);
void hf_consensus_delete_old(struct hf_consensus *c);
void hf_consensus_install_free(struct hf_consensus *c);

/* suspend.c */
bool hf_consensus_is_member_suspended(struct hf_consensus *c, uint64_t member);

/* change.c */
#define HF_MEMBER_MOVE 100 /* the leader itself: a member says that it is reached at another address */
void hf_consensus_operate_init(struct hf_consensus *c);
void hf_consensus_operate_close(struct hf_consensus *c);
/* After each step and each second: goes on with what waits for a commit, a leader, a deadline. */
void hf_consensus_operate_progress(struct hf_consensus *c);
void hf_consensus_operate_removed(struct hf_consensus *c);
void hf_consensus_operate_leaving(struct hf_consensus *c, uint64_t id);
void hf_consensus_level_saved(struct hf_consensus *c);
void hf_consensus_on_operate(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
/* A u32 length and so many printable characters. */
bool hf_consensus_take_text(struct hf_reader *r, char *out, size_t size);
void hf_consensus_on_operated(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
const char *hf_consensus_member_name(const struct raft_server *s, char buf[HF_MEMBER_NAME_BYTES + 1]);
bool hf_consensus_is_tombstone(const struct raft_server *s);
uint64_t hf_consensus_id_max(const struct hf_consensus *c);
/* A formed node with this id was let in after our configuration was written. */
bool hf_consensus_may_be_newer(const struct hf_consensus *c, uint64_t id);

/* claim.c */
#define HF_CLAIM_MARK '=' /* in no name, so older leaders refuse a claim */
/* How the leader's answers begin. */
#define HF_CLAIM_GRANTED "OK replaces " /* then "voter" or "learner", and the id */
#define HF_CLAIM_UNKNOWN "ERR this node is not a former member"
#define HF_NAME_TAKEN    "ERR there is a member called "
/* The directory is damaged as `why` says. 0: the node starts as lost. HF_E_CORRUPT: it cannot. */
HF_MUST_CHECK int hf_consensus_lose(struct hf_consensus *c, char *why, size_t why_size);
void hf_consensus_claim_start(struct hf_consensus *c);
/* The directory is new, and the cluster may know this node. */
void hf_consensus_claim_empty(struct hf_consensus *c);
bool hf_consensus_is_claiming(const struct hf_consensus *c);
/* Appends the name and the member to replace to a JOIN request. False: none is to be sent now. */
bool hf_consensus_put_claim(struct hf_consensus *c, struct hf_buf *out);
/* The address that was dialed has answered, or has refused the link. */
void hf_consensus_claim_heard(struct hf_consensus *c, bool has_log);
void hf_consensus_claim_refused(struct hf_consensus *c, const char *why);
void hf_consensus_claim_tick(struct hf_consensus *c, uint32_t n_addresses);
void hf_consensus_claim_granted(struct hf_consensus *c, const struct hf_identity *admitted, const char *text);
void hf_consensus_claim_denied(struct hf_consensus *c, const char *text);

/* damage.c */
bool hf_consensus_is_repair_enabled(const struct hf_consensus *c);
bool hf_consensus_may_repair(const struct hf_consensus *c, char *why, size_t why_size);
void hf_consensus_set_cause(struct hf_consensus *c, const char *why);
void hf_consensus_show_damage(struct hf_consensus *c, const char *action);
/* `write` runs on a thread and sets damage.rc. */
void hf_consensus_write_and_restart(struct hf_consensus *c, void (*write)(struct hf_job *job));
/* As hf_consensus_fail, but with HF_E_CORRUPT the node restarts and joins again if it may. */
void hf_consensus_fail_damaged(struct hf_consensus *c, int err, const char *why);
void hf_consensus_send_match(struct hf_consensus *c, uint64_t to);
void hf_consensus_on_match(struct hf_consensus *c, struct hf_slice payload);

/* join.c */
void hf_consensus_join_begin(struct hf_consensus *c);
void hf_consensus_join_close(struct hf_consensus *c);
/* A learner asks to be promoted; _soon: it may have caught up just now, so it asks again and again for a while. */
void hf_consensus_ask_for_vote(struct hf_consensus *c);
void hf_consensus_ask_for_vote_soon(struct hf_consensus *c);
void hf_consensus_on_join_link(struct hf_consensus *c, struct hf_link *link, bool is_up);
void hf_consensus_on_join_message(struct hf_consensus *c, struct hf_link *link, uint8_t type, struct hf_slice payload);
void hf_consensus_on_removed(struct hf_consensus *c, uint64_t index, const char *by);
/* The identity says it: this node has an id; it is no member any more. */
void hf_consensus_joined(struct hf_consensus *c);
void hf_consensus_removal_saved(struct hf_consensus *c);
/* The committed configuration changed: are we in it for the first time, or no more? */
void hf_consensus_check_self(struct hf_consensus *c);

/* elect.c */
uint64_t hf_consensus_election_due_ms(const struct hf_consensus *c);
void hf_consensus_count_opening(struct hf_consensus *c);
bool hf_consensus_yields(struct hf_consensus *c);
bool hf_consensus_awaits_winner(const struct hf_consensus *c, const struct raft_request_vote *m);
void hf_consensus_vote_begins(struct hf_consensus *c);
void hf_consensus_vote_stored(struct hf_consensus *c);
void hf_consensus_campaign_again(struct hf_consensus *c);
void hf_consensus_note_vote(struct hf_consensus *c, uint64_t from, const struct raft_request_vote_result *m);
void hf_consensus_send_pace(struct hf_consensus *c, uint64_t to);
/* pressure.c */
uint32_t hf_consensus_own_pressure(const struct hf_consensus *c);
/* Tell the leader, unless what it knows is still about right. */
void hf_consensus_tell_pressure(struct hf_consensus *c, uint64_t leader);
void hf_consensus_on_pace(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
uint64_t hf_consensus_hung_ms(const struct hf_consensus *c);
/* "votes take N ms to store", or "" where that is no news. */
void hf_consensus_describe_pace(const struct hf_consensus *c, char *out, size_t size);
void hf_consensus_tell_pace(struct hf_consensus *c);

/* send.c */
void hf_consensus_send(struct hf_consensus *c, const struct raft_message *m);
/* An empty buffer to put a small message together in: sending copies it. Good until the next call. */
struct hf_buf *hf_consensus_message(struct hf_consensus *c);
void hf_consensus_send_simple(struct hf_consensus *c, uint64_t to, uint8_t type, struct hf_slice bytes);
void hf_consensus_drop_sends(struct hf_other *o);
/* This member lacks our entry at `index`; 0 says nothing. */
void hf_consensus_note_refusal(struct hf_consensus *c, uint64_t from, uint64_t index);
/* More of the log is stored here, or committed: what waited for that leaves. */
void hf_consensus_send_held(struct hf_consensus *c);
/* To the others, when nothing else will soon. */
void hf_consensus_tell_commit(struct hf_consensus *c);
bool hf_consensus_is_mute(const struct hf_consensus *c);

/* thrift.c */
void hf_consensus_thrift_init(struct hf_consensus *c);
/* Before the core gets this entry: decides for whom it is put off. */
void hf_consensus_thrift_submit(struct hf_consensus *c, const struct hf_log_entry *e);
/* What was put off leaves now. */
void hf_consensus_thrift_end(struct hf_consensus *c);

/* receive.c */
int hf_consensus_listen(struct hf_consensus *c, char *why, size_t why_size);
void hf_consensus_dispatch(struct hf_consensus *c, uint64_t from, uint8_t type, struct hf_slice payload);
void hf_consensus_try_form(struct hf_consensus *c);
/* Each second: whom a node waits for that has yet to form its cluster. */
void hf_consensus_look_for_members(struct hf_consensus *c);
void hf_consensus_formed(struct hf_consensus *c);
void hf_consensus_send_status(struct hf_consensus *c);

/* clock.c */
void hf_consensus_send_clock(struct hf_consensus *c, uint64_t to);
void hf_consensus_hear_wall(struct hf_consensus *c, struct hf_other *o, int64_t wall_ms, bool is_set);
void hf_consensus_start_clock(struct hf_consensus *c);
void hf_consensus_on_clock(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_watch_clocks(struct hf_consensus *c);
void hf_consensus_members_changed(struct hf_consensus *c);

/* gate.c */
void hf_consensus_gate_init(struct hf_consensus *c);
void hf_consensus_gate_reset(struct hf_consensus *c, int rc);
void hf_consensus_on_ping(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_on_pong(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_gate_delivered(struct hf_consensus *c);

/* lease.c */
void hf_consensus_lease_init(struct hf_consensus *c);
void hf_consensus_lease_reset(struct hf_consensus *c);
/* This leader is about to hand over. */
void hf_consensus_lease_give_up(struct hf_consensus *c);
/* A ping is about to be sent: the length to ask for. A voter's promise came with the answer to it. */
uint32_t hf_consensus_lease_ping(struct hf_consensus *c, uint64_t sequence);
void hf_consensus_lease_pong(struct hf_consensus *c, struct hf_other *o, uint64_t sequence);
bool hf_consensus_lease_wants_ping(const struct hf_consensus *c);
/* As a voter. */
bool hf_consensus_promise(struct hf_consensus *c, uint64_t from, uint64_t term, uint32_t lease_ms);
uint64_t hf_consensus_bound_until_ms(const struct hf_consensus *c);
bool hf_consensus_may_vote(struct hf_consensus *c, const struct raft_request_vote *m);
void hf_consensus_void_promise(struct hf_consensus *c);

/* readindex.c */
void hf_consensus_reads_init(struct hf_consensus *c);
void hf_consensus_reads_reset(struct hf_consensus *c);
void hf_consensus_reads_close(struct hf_consensus *c);
void hf_consensus_on_read_index(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_on_read_indexed(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
bool hf_consensus_is_configured(const struct hf_consensus *c, uint64_t id);

/* compact.c */
void hf_consensus_compact(struct hf_consensus *c);
uint64_t hf_consensus_needed_from(const struct hf_consensus *c);
uint64_t hf_consensus_journal_bytes_max(const struct hf_consensus *c);
/* The journal has grown to its limit because the state is not durable yet: nothing is appended meanwhile. */
bool hf_consensus_is_journal_full(const struct hf_consensus *c);
/* Report whether a follower's journal takes the entries of this message now. */
bool hf_consensus_takes_message(struct hf_consensus *c, const struct raft_append_entries *m,
                                struct hf_log_entry *const *entries);
/* Report whether a leader's journal takes this entry now. */
bool hf_consensus_takes_command(struct hf_consensus *c, const struct hf_log_entry *e);
/* R17: writes slow down when the journal behind a copy on its way nears its limit. */
bool hf_consensus_is_throttled(const struct hf_consensus *c);
void hf_consensus_throttle(struct hf_consensus *c, uint64_t bytes);

/* trace.c */
void hf_consensus_trace(struct hf_consensus *c, struct hf_log_entry *const *entries, uint32_t n);
void hf_consensus_trace_durable(struct hf_consensus *c, uint64_t index);

/* handover.c */
void hf_consensus_transfer_progress(struct hf_consensus *c);

#endif
