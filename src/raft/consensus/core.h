/* core.h: the state of a member of the Raft group, and the functions that the members folder builds on. Only consensus
 * and members include it. Consensus reaches members through struct hf_membership_hooks alone.
 *
 * An update from libraft's core is carried out in this order (R13). Term and vote become durable first; until then the
 * update is "held": nothing is sent, and the core receives no event. Then entries go to the journal, then messages are
 * sent, and finally entries that are committed and stored are delivered. */
#ifndef HF_CONSENSUS_CORE_H
#define HF_CONSENSUS_CORE_H

#include "base/assert.h"
#include "base/buf.h"
#include "base/cadence.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "consensus/codec.h"
#include "consensus/consensus.h"
#include "consensus/voters.h"
#include "datadir/damaged.h"
#include "datadir/identity.h"
#include "journal/journal.h"

#include <raft.h>

/* A member that has been silent for this long gets no copy of the state until it is back. */
#define HF_AWAY_MS 5000u
/* A repeated refusal by a member is logged once in this period. */
#define HF_REFUSAL_NEWS_MS 60000u
/* The interval of the periodic reports (report.c). */
#define HF_STATUS_INTERVAL_MS 1000u
/* The number of pings whose send time is kept. Replies normally arrive long before it is exceeded. */
#define HF_PINGS_REMEMBERED 64u
/* Traced entries that wait for the disk at one time; further ones get no journal span. */
#define HF_TRACED_MAX 16u

struct hf_deferred { /* a message that arrived while an update was held */
    struct hf_deferred *next;
    uint64_t from;
    uint8_t type;
    size_t len;
    uint8_t bytes[];
};

/* See prefer.c. */
struct hf_placement {
    char zone[HF_ZONE_BYTES]; /* as last reported, like the next two */
    bool is_fit;              /* it is willing and able to lead */
    uint8_t n_heard;          /* the other voters that it hears */
    bool stays_learner;       /* as last reported: it does not ask for a vote */
    bool offers_reads;        /* as last reported */
    uint64_t reported_ms;
    uint64_t fit_since_ms; /* on the leader; 0 = it is not fit */
    uint32_t n_transfers;  /* transfers to it for its zone since it last led for long */
};

/* See zones.c and prefer.c. */
struct hf_zones {
    struct {
        uint64_t id;
        char zone[HF_ZONE_BYTES];
    } recorded[HF_MEMBERS_MAX];
    uint32_t n_recorded;
    char preferred[HF_LEADER_ZONES_MAX * HF_ZONE_BYTES]; /* leader-zones */
    char preferred_node[HF_NODE_NAME_BYTES];             /* of the map */
    uint64_t term, term_since_ms;
    uint64_t checked_index, checked_ms; /* the commit index at the last check of the state */
    bool has_applied;                   /* the result of that check */
    uint64_t chosen_until_ms;           /* an operator has chosen this node as the leader */
    uint64_t declined_until_ms;         /* this node has given leadership away */
    uint32_t n_declines;
    bool offers_reads; /* hf_consensus_offer_reads */
};

/* See lag.c. */
#define HF_LAG_SAMPLES 64u
struct hf_lag_samples {
    struct {
        uint64_t index, ms;
    } items[HF_LAG_SAMPLES];
    uint32_t n;
    uint64_t term;
};

/* See room.c. */
struct hf_member_room {
    uint64_t data_bytes;     /* as reported while its disk is low */
    uint64_t excused_ms;     /* since when it is excused; 0 = it is not */
    uint64_t catch_up_index; /* it receives the entries up to here even so */
    bool is_withheld;        /* it receives no entries and no copy */
};

struct hf_room {
    uint64_t data_bytes, slack_bytes; /* see hf_consensus_set_disk */
    uint64_t low_ms;                  /* when its disk became low */
    uint64_t excused_until_ms;        /* the leader has excused this node */
    uint64_t users_index;             /* this node's users and passwords have not changed since */
    uint64_t needed_index;            /* that of the leader, when it last excused this node */
    uint64_t told_term, told_index;   /* see hf_consensus_told_index */
    uint64_t handover_ms;             /* no leadership transfer for lack of space begins earlier */
};

/* Identifies an entry; see lineage.c. */
struct hf_position {
    uint64_t index, term;
    uint64_t hash; /* of the first entry of that term; 0 = unknown */
};

/* See conflict.c. */
struct hf_conflict {
    bool is_active;
    uint64_t applied_index;
    struct hf_position entry; /* that the leader lacks */
    struct hf_gauge *gauge;
};

/* See stop.c. */
struct hf_stop {
    uint64_t member;
    struct hf_position entry;
    bool is_lifted;
    bool needs_fence; /* not if 0.6.0 has lifted it, whose cluster has repeated the numbers long ago */
};

enum hf_transfer_cause { HF_TRANSFER_NEED, HF_TRANSFER_OPERATOR, HF_TRANSFER_PREFERENCE };

/* The state kept for each other member. */
struct hf_other {
    uint64_t id;
    struct hf_consensus *owner;
    struct hf_member member;
    struct hf_endpoints endpoints;
    struct hf_placement placement;
    struct hf_member_room room;
    bool has_hello; /* it has sent a hello since this node started */
    bool hello_is_formed;
    uint8_t hello_incarnation[16];
    char hello_address[256];                       /* the peer address that it announced; "" = unknown */
    char announced_name[HF_MEMBER_NAME_BYTES + 1]; /* by HF_MSG_NAME; "" = none */
    uint64_t acked_sequence;                       /* the highest ping that it confirmed in our current term */
    uint64_t promise_end_ms;                       /* end of its lease promise, by our clock; 0 = none */
    int64_t wall_ms;                               /* its wall clock at wall_heard_ms */
    uint64_t wall_heard_ms;                        /* our boot clock; 0 = never */
    uint32_t wall_steps;                           /* how often its wall clock was set, as last reported */
    uint64_t clock_news_ms;                        /* when its clock was last logged as wrong; 0 = it is right */
    uint8_t disk;                                  /* enum hf_disk_flags, as last reported */
    uint64_t needs_from;  /* the lowest index that the cluster needs, as it reported when leader; 0 = unknown */
    uint64_t needs_term;  /* the term of that report */
    bool needs_copy;      /* on the leader: it needs entries that were cut, and has not caught up yet */
    uint64_t apply_bytes; /* as announced; 0 = unknown */
    uint32_t level;       /* announced feature level; 0 = unknown */
    uint32_t vote_ms;     /* the time that it needs to store a vote: reported (has_pace) or observed */
    bool has_pace;
    uint32_t pressure;                  /* how far changes are ahead of its writer (pressure.c) */
    uint32_t sent_pressure;             /* our pressure, as last sent to it */
    uint64_t suspended_until_ms;        /* see hf_consensus_note_suspended */
    uint64_t voted_term;                /* the last term in which it answered our request for a vote */
    uint64_t resigned_term;             /* it has reported that it does not lead this term (failover.c) */
    uint64_t grant_until_ms;            /* its pre-vote counts until then (failover.c) */
    bool is_added;                      /* to `peers` */
    bool is_leaving;                    /* no longer a member; the struct is free once its journal read completes */
    char refused[200];                  /* its last reason for refusing us */
    uint64_t refused_ms;                /* when that was logged */
    struct hf_buf lineage;              /* as last received */
    uint64_t lineage_term;              /* that it led when it sent this; 0 = none */
    uint64_t agreed_term, refused_term; /* as the leader of this term, it has our committed entries; it lacks one */
    uint64_t told_term;                 /* on the leader: the term in which the current link has carried our lineage */
    struct hf_position committed;       /* its last committed entry, as reported */
    struct hf_position refused_entry;   /* that it lacked when it was first refused in that term */
    uint64_t refused_since_ms;
    uint64_t told_committed_term; /* of ours, as last sent to it */
    /* Outgoing entries: the n_entries after prev_log_index, which the core considers sent. They are being read from
     * disk, or may not be sent yet. */
    struct raft_append_entries waiting;
    uint64_t large_index;    /* the last large entry sent to it, unless it has reported that missing; 0 = none */
    uint64_t append_sent_ms; /* when the last AppendEntries was sent */
    bool is_reading;
    struct hf_journal_read read;
};

enum hf_install_phase {
    HF_INSTALL_IDLE = 0,
    HF_INSTALL_FILES,   /* renaming the copy, and writing CURRENT with install_pending */
    HF_INSTALL_JOURNAL, /* resetting the journal */
    HF_INSTALL_CURRENT, /* writing CURRENT without install_pending */
    HF_INSTALL_SWAP,    /* the owner is swapping the state */
    HF_INSTALL_TELL     /* waiting to notify the core */
};

struct hf_install {
    bool is_active;
    enum hf_install_phase phase;
    char *from, *path;                      /* the verified copy, and the database that it becomes */
    bool is_copy;                           /* of another member's state, as opposed to a rewrite of our own */
    struct raft_snapshot_metadata metadata; /* returned to the core at the end */
    struct hf_marker marker;                /* the next content of CURRENT */
    struct hf_job job, cleanup_job;
    uint64_t cleanup_keep;
    bool is_cleaning;
    bool is_finishing;      /* at a start: completing an interrupted install */
    struct hf_job drop_job; /* deletes a copy that was not needed */
    char *dropping;
    int rc;
};

/* See lease.c. */
struct hf_read_lease {
    struct {
        uint64_t sequence, sent_ms;
        uint32_t lease_ms;                     /* requested length; 0 = none */
    } pings[HF_PINGS_REMEMBERED];              /* indexed by sequence */
    uint64_t pinged_ms;                        /* when the last ping was sent */
    uint64_t barred_term;                      /* no lease in this term, because a leadership transfer began in it */
    uint64_t promised_until_ms, promised_term; /* on a follower: its promise to the leader of that term */
    struct hf_counter *by_lease, *by_round, *promises;
};

struct hf_read_list {
    struct hf_read_index *first, *last;
};

/* See readindex.c. */
struct hf_read_indexes {
    struct hf_read_list fresh, asked, ended; /* not sent yet; sent, by sequence; about to fail: the leader is gone */
    uint64_t sequence, settled;              /* of the last question; none up to `settled` is in flight */
    uint64_t sent_ms, due_ms;                /* when the last question was sent; when the timer fires */
    struct hf_question *questions_open;      /* on the leader: from other nodes */
    struct hf_cadence cadence;
    struct hf_task task;
    struct hf_timer timer;
    struct hf_counter *questions, *answers, *by_question;
};

/* See elect.c. */
struct hf_pace {
    uint64_t held_since_ms;                      /* when storing term and vote began */
    uint64_t stored_ms;                          /* when it last finished */
    uint64_t timer_start_ms, held_ms, others_ms; /* extensions of the election timer that began at timer_start_ms */
    struct raft_request_vote pre_vote_request;   /* the last pre-vote request received, and when */
    uint64_t pre_vote_ms;
    uint64_t yields_timer_ms, yields_ms; /* a further extension, which lets other members campaign first */
    uint64_t asked_ms, asked_term;       /* our last request for votes */
    uint64_t logged_vote_ms, probed_ms;  /* the vote time last logged (0 = none); when the disk was last probed */
};

/* See failover.c. */
struct hf_failover {
    struct hf_timer timer;
    uint64_t term, until_ms;             /* the leader of this term is suspected until then */
    uint64_t gone_ms;                    /* since when there is evidence that it is gone; 0 = there is none */
    uint64_t backed_id, backed_until_ms; /* the last candidate that was granted a pre-vote */
    struct hf_counter *elections;
};

/* See silence.c. */
struct hf_silence {
    struct hf_timer timer;
    uint64_t check_ms;          /* when the timer should fire; 0 = it has never been started */
    uint64_t stalled_ms;        /* when it first fired late after a contact with the leader */
    uint64_t found_ms;          /* when a leader was last found silent */
    uint64_t unsteady_until_ms; /* a silence that begins earlier has the longer limit */
};

/* See first.c. */
struct hf_first_election {
    struct hf_timer timer;
    uint64_t term, due_ms, until_ms;
};

/* Calls from consensus to members. None is NULL. */
struct hf_membership_hooks {
    /* HF_MSG_OPERATE, HF_MSG_OPERATED or HF_MSG_REMOVED arrived. */
    void (*on_message)(struct hf_consensus *c, uint64_t from, uint8_t type, struct hf_slice payload);
    void (*on_step)(struct hf_consensus *c);          /* an update of the core was carried out */
    void (*on_tick)(struct hf_consensus *c);          /* at least every HF_STATUS_INTERVAL_MS */
    void (*on_stored)(struct hf_consensus *c);        /* a vote or an entry became durable before the core started */
    void (*on_configuration)(struct hf_consensus *c); /* the committed configuration may have changed */
    void (*on_installed)(struct hf_consensus *c);     /* a copy of the state was installed */
    /* A former member's links are about to be closed. */
    void (*on_leaving)(struct hf_consensus *c, uint64_t id);
    /* The journal lacks entries that this node must have. The node has failed when this returns. */
    void (*on_fatal_damage)(struct hf_consensus *c, int err, const char *why);
    /* An entry that another member needs cannot be read. */
    void (*on_unreadable)(struct hf_consensus *c, uint64_t index, int err, const char *why);
};

struct hf_consensus {
    struct hf_env *env;
    struct hf_consensus_config config;
    struct hf_consensus_events events;
    const struct hf_membership_hooks *hooks;
    struct hf_membership *membership; /* opaque to consensus */
    struct hf_stats *stats;
    char *dir, *listen_address, *cluster_word, *name, *join, *peer_address, *replaces;
    struct hf_prng prng;

    struct hf_file *lock;
    struct hf_identity identity; /* as stored on disk; only members changes it */
    uint32_t level;              /* the cluster's feature level, once the identity records it */
    struct hf_marker marker;
    struct hf_journal *journal;
    struct hf_journal_state recovered;
    struct hf_journal_events journal_events;
    struct hf_peers *peers;

    struct raft raft;
    bool is_raft_open, is_started, is_closing, has_failed;
    bool is_finishing_install; /* the start is waiting for the journal's reset */
    uint64_t locked_ms;        /* when the directory was locked; no earlier process of this node has run since */
    uint64_t quiet_until_ms;   /* no vote or campaign until then: a lease may outlast a restart (R10) */
    struct hf_timer timer;
    struct hf_pace pace;
    struct hf_failover failover;
    struct hf_silence silence;
    struct hf_first_election first_election;
    bool has_skipped_turn; /* a late timer was postponed once, so that waiting messages are read first */
    uint64_t stepped_ms;   /* the time of the core's last event */
    uint64_t excused_ms;   /* on the leader: the end of the last stall that restarted its timer */
    uint64_t progress_ms;  /* when bytes of a large message last arrived from the current leader */

    /* the update being carried out */
    struct raft_update update;
    struct hf_log_entry **step_entries; /* payloads of the event's entries, parallel to step_array */
    struct raft_entry *step_array;
    uint32_t n_step_entries;
    struct hf_buf message; /* see hf_consensus_message */
    bool is_leader_stale;  /* the event is a message from the leader of an older term */
    bool is_held;          /* `update` waits until term and vote are durable */
    bool is_stepping;      /* inside raft_step or carrying out its update, which is not reentrant */
    struct hf_deferred *deferred_head, *deferred_tail;
    uint32_t n_deferred;
    size_t deferred_bytes;
    uint64_t durable_pending; /* an index that became durable while an update was held */

    struct {
        uint64_t trace, index, start_ns;
    } traced[HF_TRACED_MAX]; /* entries with sampled commands that are being written */
    uint32_t n_traced;

    uint64_t durable_index;
    uint64_t commit_index; /* the maximum seen; the core's value can decrease */
    uint64_t stored_index; /* as reported to the owner */
    uint64_t delivered_index;
    uint64_t applied_at_start;
    bool is_delivery_paused, is_delivering, is_delivery_reading;
    struct hf_journal_read delivery_read;
    struct hf_task delivery_task;
    struct hf_task tell_task;   /* sends the commit index to the other members */
    unsigned tell_rounds;       /* how often that task still reposts itself first */
    struct hf_timer tell_timer; /* sends it if no entry has carried it, and entries that wait for a link */

    enum hf_role role; /* as last reported to the owner, like the next two */
    uint64_t reported_term, reported_leader;
    uint64_t leader_id, leader_term;         /* leader_id sent AppendEntries in leader_term (R30) */
    uint64_t append_heard_ms;                /* when it last did */
    uint64_t own_term_index;                 /* on the leader: the first entry of its term; 0 = none yet */
    uint64_t timeout_now_term;               /* the term of the last accepted TimeoutNow (R8) */
    struct raft_request_vote pre_vote_asked; /* our last pre-vote request */

    struct hf_other others[HF_MEMBERS_MAX * 3]; /* members of old and new configurations; id 0 = unused */
    uint32_t n_others;

    /* read gates */
    uint64_t ping_sequence, confirmed_sequence;
    struct hf_gate *gates_new, **gates_new_tail;             /* no ping was sent since they were opened */
    struct hf_gate *gates_pinged, **gates_pinged_tail;       /* waiting for confirmation, by sequence */
    struct hf_gate *gates_confirmed, **gates_confirmed_tail; /* waiting for delivery, by sequence */
    struct hf_task gate_task;
    struct hf_timer gate_timer;
    struct hf_cadence ping_cadence;
    struct hf_read_indexes reads;
    struct hf_read_lease lease;

    /* markers */
    struct hf_executor *meta_executor;
    struct hf_job marker_job;
    bool is_marker_running;
    struct hf_marker marker_next;    /* being written */
    struct hf_marker marker_durable; /* the state's last report, from which the following marker is made */
    int marker_rc;
    uint64_t state_durable_index;

    struct hf_install install;
    bool is_state_final; /* the node is about to fork from this database, so no other may replace it */
    struct {             /* see hf_consensus_switch_begin; uses the job, the paths and the marker of `install` */
        bool is_active;
        uint64_t index;
        void (*on_placed)(void *data, const char *path);
        void *data;
    } switching;
    struct {
        bool is_active;
        struct hf_marker mark; /* becomes the next marker once all members have its entry; index 0 = none */
    } suspension;
    uint64_t redelivered_index; /* entries up to here were delivered before a switch */
    uint64_t delivered_term;    /* of the entry at delivered_index; 0 = unknown */
    uint64_t marker_limit, cut_index;
    uint64_t pin_index;
    uint64_t archive_index; /* the first entry that the archive needs; 0 = none */
    bool was_pinned;        /* the pin is gone, but the journal still exceeds its normal limit */
    uint64_t offered_bytes; /* the space needed by the entries last refused; a marker is written to free it */
    uint64_t throttled_until_ms, throttle_owed_us;
    bool is_throttling;

    struct hf_buf lineage;
    uint64_t lineage_saved_term;
    struct hf_conflict conflict;
    struct {
        struct hf_stop items[HF_MEMBERS_MAX];
        uint32_t n;
        struct hf_gauge *gauge;
    } stops;

    struct hf_zones zones;
    struct hf_lag_samples appended;

    /* leadership transfer */
    enum hf_transfer_cause transfer_cause;
    bool is_transferring, has_sent_transfer;
    uint64_t transfer_target, transfer_start_ms, transfer_deadline_ms;
    uint64_t transfer_waited_ms; /* time spent waiting for the state, which extends the deadline */
    void (*transfer_cb)(void *data, int rc);
    void *transfer_data;

    struct hf_timer status_timer;
    uint8_t disk; /* enum hf_disk_flags of this node, as reported by the owner */
    struct hf_room room;

    bool is_disk_hung;  /* a write has been running for longer than hf_consensus_hung_ms */
    uint64_t mute_term; /* in which this leader has given up, because it cannot commit (R797) */
    char problem[256];

    struct hf_counter *elections, *leader_changes, *appends_dropped, *pings, *gates, *snapshots, *installs;
    struct hf_gauge *term_gauge, *commit_gauge, *role_gauge, *delivered_gauge, *clock_gauge;
    uint64_t clock_news_ms; /* as in struct hf_other, for this node */
    struct hf_timer clock_timer;
    int64_t wall_distance_ms; /* wall clock minus boot clock, when the wall clock was last set */
    uint32_t wall_steps;
};

/* ---- life.c: the steps of opening and starting, in order. `why` receives a message for the operator. ---- */

/* The caller sets `hooks` next. */
struct hf_consensus *hf_consensus_new(struct hf_env *env, const struct hf_consensus_config *config,
                                      const struct hf_consensus_events *events, struct hf_stats *stats);
/* Creates the data directory if necessary, and locks it. */
HF_MUST_CHECK int hf_consensus_lock(struct hf_consensus *c, char *why, size_t why_size);
/* Reads the marker and recovers the journal. `identity` must be set. */
HF_MUST_CHECK int hf_consensus_open_log(struct hf_consensus *c, char *why, size_t why_size);
/* HF_E_CORRUPT if journal, marker and state do not fit together. */
HF_MUST_CHECK int hf_consensus_check_parts(const struct hf_consensus *c, uint64_t applied_index, char *why,
                                           size_t why_size);
/* Records the state's position, and starts the thread that writes the small files. */
HF_MUST_CHECK int hf_consensus_prepare(struct hf_consensus *c, uint64_t durable_index, uint64_t applied_index,
                                       char *why, size_t why_size);
/* Starts the timers, and the core if this node is already a member. `peers` must be open. */
HF_MUST_CHECK int hf_consensus_run(struct hf_consensus *c, char *why, size_t why_size);
/* Starts the core from the journal and the marker. Called once, as soon as this node is a member. */
int hf_consensus_begin_raft(struct hf_consensus *c, char *why, size_t why_size);
void hf_consensus_free(struct hf_consensus *c);

/* ---- driver.c ---- */

void hf_consensus_fail(struct hf_consensus *c, int err, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
bool hf_consensus_can_step(const struct hf_consensus *c);
bool hf_consensus_is_leader(const struct hf_consensus *c);
uint64_t hf_consensus_now(const struct hf_consensus *c);
/* Like hf_consensus_submit, for an entry of any type and without throttling. */
int hf_consensus_submit_entry(struct hf_consensus *c, struct hf_log_entry *e, uint64_t *index, uint64_t *term);

/* ---- others.c: queries use the newest configuration, committed or not ---- */

struct hf_other *hf_consensus_other(struct hf_consensus *c, uint64_t id);
struct hf_other *hf_consensus_new_other(struct hf_consensus *c, uint64_t id);
/* Updates `others` and the dialed links after the configuration or the identity has changed. */
void hf_consensus_members_changed(struct hf_consensus *c);
const struct raft_server *hf_consensus_server(const struct hf_consensus *c, uint64_t id);
uint64_t hf_consensus_id_max(const struct hf_consensus *c);
/* Whether messages from this node are accepted as those of a member. */
bool hf_consensus_knows(const struct hf_consensus *c, uint64_t id);
/* Whether a formed node with this id can have been admitted after our configuration was written. */
bool hf_consensus_may_be_newer(const struct hf_consensus *c, uint64_t id);
/* Whether the server only reserves the id of a removed member (members/change.c). */
bool hf_consensus_is_tombstone(const struct raft_server *s);
const char *hf_consensus_member_name(const struct raft_server *s, char buf[HF_MEMBER_NAME_BYTES + 1]);

/* ---- stop.c ---- */

#define HF_SUPERSEDED_TEXT                                                                                             \
    "this cluster was recovered elsewhere, so this copy refuses reads and writes. Back it up and run holdfast repair " \
    "on its nodes, or stop the recovered cluster and run holdfast member accept-loss --all "                           \
    "(docs/operate/second-site.md)"

/* On the leader: lets writes resume. Returns false if they were not stopped. `reply` is for the operator. */
bool hf_consensus_lift_stop(struct hf_consensus *c, char *reply, size_t size);

/* ---- suspend.c ---- */

bool hf_consensus_is_member_suspended(struct hf_consensus *c, uint64_t member);

/* ---- first.c, handover.c, prefer.c ---- */

/* Call after hf_consensus_run, and only in the process that has completed the fork (R10). */
void hf_consensus_hurry_first_election(struct hf_consensus *c);
/* hf_consensus_transfer is the same with HF_TRANSFER_NEED. */
void hf_consensus_transfer_for(struct hf_consensus *c, enum hf_transfer_cause cause, uint64_t target,
                               uint64_t timeout_ms, void (*cb)(void *data, int rc), void *data);
/* An operator has chosen this node as the leader, which suspends leader-zones for a while. */
void hf_consensus_keep_leadership(struct hf_consensus *c);
/* Returns a suffix for the reply to that operator if leader-zones will undo the choice, or "". */
const char *hf_consensus_choice_note(const struct hf_consensus *c, uint64_t leader);

/* ---- receive.c: events of all channels except JOIN ---- */

void hf_consensus_link_up(struct hf_consensus *c, struct hf_link *link);
void hf_consensus_link_down(struct hf_consensus *c, struct hf_link *link);
void hf_consensus_link_progress(struct hf_consensus *c, struct hf_link *link);
void hf_consensus_receive(struct hf_consensus *c, struct hf_link *link, uint8_t type, struct hf_slice payload);

/* ---- send.c, status.c, install.c ---- */

/* Sends a small message on the RAFT channel, or drops it if that is impossible. */
void hf_consensus_send_simple(struct hf_consensus *c, uint64_t to, uint8_t type, struct hf_slice bytes);
/* Whether this node is a leader that sends nothing, so that the others elect another (R23, R797). */
bool hf_consensus_is_mute(const struct hf_consensus *c);
struct hf_hello hf_consensus_hello(const struct hf_consensus *c);
/* The term of the last entry. Raft must be open. */
uint64_t hf_consensus_last_term(const struct hf_consensus *c);
/* Deletes every database except the current one. Blocks, so it is for the start only. */
void hf_consensus_delete_old(struct hf_consensus *c);

/* Replaces a small file in the background; empty content deletes it. Then the node fails with `why`, unless that is
 * NULL. */
void hf_consensus_save_file(struct hf_consensus *c, const char *name, struct hf_slice content, const char *why);

#endif
