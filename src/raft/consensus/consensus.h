/* consensus.h: one member of the Raft group. It drives libraft's core, which does no I/O, with our journal, peer links
 * and timer. This header exposes nothing of libraft. Loop thread only.
 *
 * members/members.h opens, starts and closes a struct hf_consensus. */
#ifndef HF_CONSENSUS_CONSENSUS_H
#define HF_CONSENSUS_CONSENSUS_H

#include "base/env.h"
#include "base/stats.h"
#include "datadir/repairs.h"
#include "entry/entry.h"
#include "journal/journal.h"
#include "map/map.h"
#include "peer/peer.h"

#include <stdint.h>

struct hf_consensus;

/* The longest possible lease. After a start a voter neither grants votes nor campaigns for this long, because it has
 * forgotten any promises that it made to a leaseholder (R10). */
#define HF_LEASE_MAX_MS     500u
#define HF_NODE_NAME_BYTES  65
#define HF_ZONE_BYTES       65
#define HF_LEADER_ZONES_MAX 16u
#define HF_STOP_TEXT_BYTES  448

enum hf_role { HF_ROLE_UNAVAILABLE = 0, HF_ROLE_FOLLOWER, HF_ROLE_CANDIDATE, HF_ROLE_LEADER };

struct hf_consensus_config {
    const char *dir; /* data directory, created if missing */
    uint64_t node_id;
    const char *listen_address;       /* for peers */
    struct hf_endpoints endpoints;    /* where this node serves clients; announced to the other members */
    const char *members;              /* "1=host:port,..."; "" = this node alone, at listen_address */
    const char *cluster_id;           /* a word, or "" */
    const char *name;                 /* of this node; "" = the id in digits */
    uint64_t apply_bytes;             /* the memory that this node has for applying a request; 0 = unknown */
    char zone[HF_ZONE_BYTES];         /* of this node; "" = none */
    char machine[HF_NODE_NAME_BYTES]; /* of this node; "" = not set, so a new node joins a single shard at once */
    const char *join;                 /* "host:port,...": peer addresses of members to join through; "" = do not join */
    const char *peer_address;       /* how other nodes reach this one; "" = as in the member list, or listen_address */
    const char *no_forming;         /* why this node must not form a new cluster, or NULL; borrowed until close */
    bool join_as_learner;           /* remain a learner after joining */
    const char *replaces;           /* name or id of the member that this node replaces when it joins; "" = none */
    struct hf_peer_secrets secrets; /* borrowed until the start has returned, like encryption */
    struct hf_peers_encryption encryption;
    struct hf_peer_probes probes;
    uint64_t seed; /* randomizes elections; must differ at each start */
    uint32_t election_timeout_ms, heartbeat_ms;
    uint64_t message_bytes_max; /* the longest entry plus overhead */
    uint64_t journal_segment_bytes, journal_tail_bytes;
    uint64_t journal_retain_bytes;   /* kept before the marker, for members that lag slightly */
    uint64_t journal_max_bytes;      /* the most that is kept for a voter that lags further */
    uint64_t journal_pin_bytes;      /* the most that is kept in addition while a copy is in transit (R17) */
    uint64_t snapshot_journal_bytes; /* journal growth after which a new marker is written */
    uint32_t lease_ms;               /* read lease (lease.c), at most HF_LEASE_MAX_MS; 0 = none */
    /* Borrowed until close. If the policy is enabled, a node whose log is damaged or lost rejoins. NULL disables it. */
    const struct hf_repair_policy *repair;
    struct hf_repairs *repairs;
};

struct hf_consensus_events {
    void *data;
    /* Delivers the next committed entry. Every entry after the applied index given at the start is delivered once, in
     * order. The entry is borrowed; take a reference to keep it. Return false to pause delivery after this entry until
     * hf_consensus_resume. */
    bool (*on_commit)(void *data, struct hf_log_entry *e);
    /* Returns whether a committed command may be delivered before the local journal has stored it. NULL = never. */
    bool (*may_precede_disk)(const struct hf_log_entry *e);
    /* hf_consensus_stored_index has risen. The owner must not store the effects of later entries where a start trusts
     * them (R22). The last call comes from the close. May be NULL if may_precede_disk is. */
    void (*on_stored)(void *data, uint64_t index);
    /* The role, the term or the known leader changed. The role is the core's view; hf_consensus_submit and
     * hf_consensus_gate verify leadership themselves. */
    void (*on_role)(void *data, enum hf_role role, uint64_t term, uint64_t leader_id);
    /* Links and messages of the PROXY and STATE channels. */
    void (*on_link_up)(void *data, struct hf_link *link);
    void (*on_link_down)(void *data, struct hf_link *link);
    void (*on_message)(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload);
    /* A message on the RAFT channel whose type consensus does not know. May be NULL. */
    void (*on_note)(void *data, uint64_t member, uint8_t type, struct hf_slice payload);
    /* On the leader: a member needs a copy of the state at an index >= at_least, because the entries that it lacks have
     * been cut. Repeated while the condition lasts. */
    void (*on_behind)(void *data, uint64_t member, uint64_t at_least);
    /* The member no longer needs a copy. Member 0 means that this node is no longer the leader. */
    void (*on_caught_up)(void *data, uint64_t member);
    /* The leader asks this node to install the copy with this index and term. Return true and the path of the verified,
     * synced database file, which is then renamed; return false if there is none. */
    bool (*take_copy)(void *data, uint64_t index, uint64_t term, const char **path);
    /* The database at `path` is now the current state: its files are durable, and the journal starts after it. Replace
     * the old state with it, then call hf_consensus_installed. Nothing is delivered in between. */
    void (*on_install)(void *data, const char *path, uint64_t index);
    /* On the leader: returns the current log time, for replies to read index requests. May be NULL, meaning 0. */
    int64_t (*log_clock_ms)(void *data);
    /* Returns this node's reading of the cluster clock in ms (0 = unknown) and the term of the leader that it came
     * from. Both are sent to the other members. May be NULL. */
    int64_t (*cluster_clock)(void *data, uint64_t *term);
    /* Another member reported its reading of the cluster clock. May be NULL. */
    void (*on_cluster_clock)(void *data, int64_t clock_ms, uint64_t term, bool is_leader);
    /* Returns how long the current commit of the state has been running (R23). May be NULL. */
    uint64_t (*state_stall_ms)(void *data);
    /* Returns how far changes are ahead of the state's writer, from 0 to 1000 (pressure.c). May be NULL. */
    uint32_t (*state_pressure)(void *data);
    /* On the leader: returns whether another entry will be submitted as soon as the last one is delivered. That entry
     * carries the commit index, so no separate message is needed. May be NULL. */
    bool (*has_next_entry)(void *data);
    /* On the leader: returns whether a submitted entry is not yet applied. A transfer waits for it. May be NULL. */
    bool (*is_applying)(void *data);
    /* Returns the last index that the state has applied. May be NULL. */
    uint64_t (*applied_index)(void *data);
    /* Returns the newest map that this node knows, or NULL. May be NULL. */
    const struct hf_map *(*map)(void *data);
    /* The journal is damaged; `action` describes what this node is doing about it. Repeated. May be NULL. */
    void (*on_damage)(void *data, const char *why, const char *action);
    /* The owner must close this node and reopen it. With has_failed the node can no longer reply, so a clean stop is
     * impossible. Called at most once, and only if config.repair is enabled. */
    void (*on_restart)(void *data, bool has_failed);
    /* This node was removed from the cluster; the owner must stop it cleanly. */
    void (*on_removed)(void *data, const char *why);
    /* The node cannot continue; the owner must stop it. Called at most once. */
    void (*on_failed)(void *data, int err, const char *why);
};

/* The file number of the current database: the N of state-N.db. */
uint64_t hf_consensus_file_number(const struct hf_consensus *c);
/* Replaces the TLS context for links that are established from now on. */
void hf_consensus_set_certificate(struct hf_consensus *c, struct hf_tls_context *context);

/* ---- leader ------------------------------------------------------------------------------------------- */

/* Appends one COMMAND entry. On success it takes the reference and sets *index and *term. HF_E_NOT_LEADER and
 * HF_E_AGAIN (the leader is transferring leadership, or is throttled) both mean that nothing happened. */
HF_MUST_CHECK int hf_consensus_submit(struct hf_consensus *c, struct hf_log_entry *e, uint64_t *index, uint64_t *term);

/* Whether a recovery has replaced this incarnation. The owner must then refuse the reads and writes of clients. */
bool hf_consensus_is_superseded(const struct hf_consensus *c);
/* Begins the refusal of a node of a replaced incarnation. It has the first 8 bytes of the new one. Release 0.6.0
 * sends only the first word, and exits when it receives it. */
#define HF_REFUSAL_SUPERSEDED "superseded: by %016" PRIx64 ": "
/* Takes an authenticated refusal, and returns whether it reports a recovery. */
bool hf_consensus_hears_of_recovery(struct hf_consensus *c, uint64_t from, const char *why);

/* The member that has applied entries which this log lacks, or 0. While there is one, the owner must refuse the writes
 * of clients. */
uint64_t hf_consensus_stopped_by(const struct hf_consensus *c);
/* A number that stands for the losses that the operator has accepted, or 0. */
uint64_t hf_consensus_accepted_loss(const struct hf_consensus *c);

/* The read gate (docs/internals/consensus.md). cb is called with 0 when the state can answer reads linearizably: a
 * majority of the voters has confirmed, after this call, that no later leader exists, and on_commit has delivered an
 * entry of this leader's term and every entry that was committed at the time of the call. It is called with
 * HF_E_NOT_LEADER if this node cannot establish that; retry elsewhere. cb is never called from inside this call, and
 * the struct must remain valid until then. */
struct hf_gate {
    void *data;
    void (*cb)(struct hf_gate *gate, int rc);
    /* private */
    struct hf_gate *next;
    uint64_t read_index, sequence;
};
void hf_consensus_gate(struct hf_consensus *c, struct hf_gate *gate);

/* Obtains a read index on any node. When cb is called with 0, a read that arrived before this call is linearizable once
 * the state has applied `index`. The leader uses the gate. Other nodes ask the leader, with one message for all
 * requests of a loop turn.
 *
 * Errors mean that nothing happened: HF_E_TIMEOUT (no reply within timeout_ms) or HF_E_NOT_LEADER (the leader is gone).
 * cb is called exactly once, never from inside this call, and in the order of the calls, since a reply also covers all
 * earlier requests. The struct must remain valid until then. */
struct hf_read_index {
    void *data;
    void (*cb)(struct hf_read_index *req, int rc);
    uint64_t index;    /* out */
    uint64_t asked_ms; /* out: boot clock when the request was sent; the reply is at least that recent (R25) */
    int64_t clock_ms;  /* out: the leader's log time when it replied */
    /* private */
    struct hf_gate gate;
    struct hf_consensus *owner;
    struct hf_read_index *next;
    uint64_t sequence, deadline_ms;
};
void hf_consensus_read_index(struct hf_consensus *c, struct hf_read_index *req, uint64_t timeout_ms);
/* A live setting; 0 disables leases. */
void hf_consensus_set_lease(struct hf_consensus *c, uint32_t lease_ms);
/* Whether this node is the leader and holds a valid lease. For status only. */
bool hf_consensus_has_lease(const struct hf_consensus *c);

/* Transfers leadership to `target` (0 = the most up-to-date voter, by leader-zones first). cb receives 0 once this node
 * is not the leader, HF_E_TIMEOUT, or HF_E_NOENT if there is no other voter. Submits return HF_E_AGAIN during a
 * transfer. A second call ends the first with HF_E_AGAIN. */
void hf_consensus_transfer(struct hf_consensus *c, uint64_t target, uint64_t timeout_ms, void (*cb)(void *data, int rc),
                           void *data);
/* The last term in which this node has begun a transfer; 0 = none. */
uint64_t hf_consensus_transfer_term(const struct hf_consensus *c);

/* ---- the owner's part of compaction ------------------------------------------------------------------- */

/* Reports that the state is durable up to this index (I4, R14). May write a marker and cut the journal. `configuration`
 * has the bytes as they were delivered, and is copied. */
void hf_consensus_state_durable(struct hf_consensus *c, uint64_t index, uint64_t term, uint64_t configuration_index,
                                struct hf_slice configuration);
/* Resumes delivery after on_commit returned false. */
void hf_consensus_resume(struct hf_consensus *c);
/* Entries up to this index are committed and in the local journal, so this node has them after a power cut. */
uint64_t hf_consensus_stored_index(const struct hf_consensus *c);
/* Entries up to this index are committed. They are delivered, or their delivery depends only on the owner. */
uint64_t hf_consensus_deliverable_index(const struct hf_consensus *c);

/* ---- state copies ------------------------------------------------------------------------------------- */

/* On the leader: asks the member to install its verified copy with this index and term. May be repeated. */
void hf_consensus_send_install(struct hf_consensus *c, uint64_t member, uint64_t index, uint64_t term,
                               uint64_t configuration_index, struct hf_slice configuration);
/* Keeps the journal from this index on for a copy in transit, up to journal_pin_bytes (R17); 0 removes the pin. */
void hf_consensus_pin(struct hf_consensus *c, uint64_t index);
/* Whether this node may receive a copy with this index and term now: it needs one, and is not installing another. */
bool hf_consensus_may_receive(const struct hf_consensus *c, uint64_t member, uint64_t index, uint64_t term, char *why,
                              size_t why_size);
/* Completes on_install. */
void hf_consensus_installed(struct hf_consensus *c);
/* The dialed STATE link to a member; NULL if it is not connected. */
struct hf_link *hf_consensus_state_link(struct hf_consensus *c, uint64_t node_id);

/* ---- another database for the same log ---------------------------------------------------------------- */

/* Makes `from`, a synced and closed database at this delivered index, the current one, and then calls cb with its new
 * path. Journal, term and vote are unchanged, and delivery continues. HF_E_AGAIN: try later; HF_E_INVALID: the marker
 * is beyond the index. hf_consensus_may_switch returns the same result without doing anything. is_copy: the database
 * comes from another member (R69). */
HF_MUST_CHECK int hf_consensus_switch_begin(struct hf_consensus *c, const char *from, uint64_t index, bool is_copy,
                                            void (*cb)(void *data, const char *path), void *data);
int hf_consensus_may_switch(const struct hf_consensus *c, uint64_t index);
/* The owner now uses the new database. With `redeliver`, delivery restarts after its index and the old database is
 * deleted. */
void hf_consensus_switch_end(struct hf_consensus *c, bool redeliver);
/* The file number that CURRENT will contain after any switch in progress has ended. */
uint64_t hf_consensus_switched_file_number(const struct hf_consensus *c);
/* Prevents markers beyond this index, so that the journal keeps the entries after it; 0 removes the limit. */
void hf_consensus_hold_marker(struct hf_consensus *c, uint64_t index);
/* Keeps the entries from this index on as for a voter that lags, without ever delaying writes; 0 = none. */
void hf_consensus_keep_for_archive(struct hf_consensus *c, uint64_t index);
/* Cuts the journal up to this index, regardless of retention, at the next marker that is not below it. */
void hf_consensus_cut_journal(struct hf_consensus *c, uint64_t index);
/* For hf_journal_erase. */
struct hf_journal *hf_consensus_journal(struct hf_consensus *c);

/* ---- a member without a usable state ------------------------------------------------------------------ */

/* A suspended node lets the other voters campaign first, passes no read gate and offers no copy. */
void hf_consensus_suspend(struct hf_consensus *c, bool is_suspended);
/* Records that another member is suspended, so that leadership is not transferred to it. The record expires unless the
 * call is repeated every second. */
void hf_consensus_note_suspended(struct hf_consensus *c, uint64_t member, bool is_suspended);
/* Begins a leadership transfer if this node is the leader and none is in progress. */
void hf_consensus_step_down(struct hf_consensus *c);
/* Call repeatedly while no state will ever need the delivered entries. Releases those that all members have. */
void hf_consensus_cut_without_state(struct hf_consensus *c);
/* Whether a cluster has admitted this node. May be called before the start. */
bool hf_consensus_was_member(const struct hf_consensus *c);
/* The index that the state must have reached. May be called before the start. */
uint64_t hf_consensus_marker_index(const struct hf_consensus *c);

/* ---- feature levels and live settings ----------------------------------------------------------------- */

/* The lowest feature level that the members of the configuration have announced; 0 if one of them has announced none.
 */
uint32_t hf_consensus_members_level(const struct hf_consensus *c);
/* The lowest apply_bytes that a member has announced, or 0. *is_complete tells whether all have announced one. */
uint64_t hf_consensus_members_apply_bytes(struct hf_consensus *c, bool *is_complete);
/* The cluster's level when this node last ran, from its identity file. */
uint32_t hf_consensus_level_before(const struct hf_consensus *c);
void hf_consensus_set_timeouts(struct hf_consensus *c, uint32_t election_timeout_ms, uint32_t heartbeat_ms);
void hf_consensus_set_journal(struct hf_consensus *c, uint64_t retain_bytes, uint64_t max_bytes,
                              uint64_t snapshot_bytes);

/* ---- scrub -------------------------------------------------------------------------------------------- */

/* Runs one step of the journal's scrub (hf_journal_check). The last step also reads CURRENT and identity. */
void hf_consensus_check_log(struct hf_consensus *c, struct hf_log_check *check);

/* ---- status ------------------------------------------------------------------------------------------- */

struct hf_consensus_member {
    uint64_t id;
    char address[256];             /* for peers */
    struct hf_endpoints endpoints; /* for clients; empty until the member has sent a hello */
    const char *role;              /* voter, standby, spare */
    bool is_spare;                 /* a learner that may replace a dead voter */
    bool is_connected;
    uint64_t match_index; /* known on the leader only, otherwise 0 */
    uint64_t lag_entries; /* likewise. It counts from the election if the member has been absent since */
    uint64_t lag_ms;      /* likewise: the age of the oldest entry that it has not acknowledged */
    uint64_t silence_ms;  /* UINT64_MAX = never heard from */
    char name[HF_NODE_NAME_BYTES];
    char zone[HF_ZONE_BYTES];
    uint32_t level; /* announced feature level; 0 = unknown */
};
struct hf_consensus_status {
    enum hf_role role;
    uint64_t node_id, term;
    uint64_t leader_id; /* 0 = none known in this term (R30) */
    uint64_t first_index, last_index, commit_index, delivered_index, durable_index, snapshot_index;
    uint64_t journal_bytes, journal_tail_bytes;
    uint32_t n_members;
    struct hf_consensus_member members[16]; /* including this node */
    char cluster_id[33], incarnation[33];   /* hex */
    char voters[128];                       /* "1,2,3" */
    bool is_formed;
    char name[HF_NODE_NAME_BYTES];
    uint64_t journal_bytes_max; /* limit on the size of the journal's files */
    bool is_installing;
    bool awaits_vote;  /* it has joined in order to vote, and its promotion is not committed yet */
    char problem[256]; /* why this node cannot serve, for operators; or "" */
    char pace[64];     /* "votes take N ms to store" on a slow disk, which is only a warning; or "" */
    bool has_lease;
    uint64_t conflict_index; /* this node's applied index while its leader lacks some of these entries; otherwise 0 */
    char stopped_by[HF_NODE_NAME_BYTES]; /* on the leader: the name of hf_consensus_stopped_by; or "" */
    char stop[HF_STOP_TEXT_BYTES];       /* the same with the remedy, for operators */
};
void hf_consensus_status(const struct hf_consensus *c, struct hf_consensus_status *out);
enum hf_role hf_consensus_role(const struct hf_consensus *c);
/* The shard of this node. Its state may name an ancestor of that shard until it has caught up. */
uint32_t hf_consensus_shard(const struct hf_consensus *c);
uint64_t hf_consensus_term(const struct hf_consensus *c);
uint64_t hf_consensus_leader(const struct hf_consensus *c); /* 0 = none known in the current term */
/* Whether this node leads, or has recently heard from its leader. A learner never forgets a leader that is gone. */
bool hf_consensus_hears_leader(const struct hf_consensus *c);
/* On the leader: the index of the first entry of its term; 0 if there is none yet. */
uint64_t hf_consensus_own_term_index(const struct hf_consensus *c);
/* The index of the last entry of this node's log, committed or not. */
uint64_t hf_consensus_last_index(const struct hf_consensus *c);
/* How long the leader should wait between two entries so that the members' writers can keep up. */
uint32_t hf_consensus_entry_pause_us(const struct hf_consensus *c);

/* ---- messages, disk space and clocks ------------------------------------------------------------------ */

/* Sends a small message to a member's on_note. It is dropped if the member is not connected. */
void hf_consensus_send_note(struct hf_consensus *c, uint64_t member, uint8_t type, struct hf_slice payload);
/* The dialed PROXY link to a member; NULL if it is not connected. */
struct hf_link *hf_consensus_proxy_link(struct hf_consensus *c, uint64_t node_id);
/* For the links to other shards (peer/shards.h). NULL before the start. */
struct hf_peers *hf_consensus_peers(struct hf_consensus *c);
/* The shortages of a member's disk (R15). */
enum hf_disk_flags {
    HF_DISK_LOW = 1 << 0,
    HF_DISK_CRITICAL = 1 << 1,
    HF_DISK_STOPS_TOPICS = 1 << 2,
    HF_DISK_STOPS_TABLES = 1 << 3,
    HF_DISK_STEP = 1 << 4, /* the remaining bits are a number that rises as the disk fills */
};
/* Reports those of this node to the other members. data_bytes is the size of its data, which must be comparable between
 * nodes. Amounts up to slack_bytes are negligible for a disk. */
void hf_consensus_set_disk(struct hf_consensus *c, uint8_t flags, uint64_t data_bytes, uint64_t slack_bytes);
/* Decides which members are excused from following because their disks are low, and hands over leadership if this
 * node's is. Call several times a second. */
void hf_consensus_review_disks(struct hf_consensus *c);
/* Lets the excused members receive what is committed now. */
void hf_consensus_let_catch_up(struct hf_consensus *c);
/* Whether the leader has excused this node, so that its state falls behind indefinitely. */
bool hf_consensus_is_excused(const struct hf_consensus *c);
/* An excused node does not see commits. It keeps the highest committed index of which the current term's leader has
 * told it; 0 = none. */
void hf_consensus_note_told(struct hf_consensus *c, uint64_t term, uint64_t index);
uint64_t hf_consensus_told_index(const struct hf_consensus *c);
/* Whether the disk of another running member is low. */
bool hf_consensus_has_low_member(const struct hf_consensus *c);
/* Users or passwords have changed at this committed index, or before it. A leader tells the excused members at once. */
void hf_consensus_announce_users(struct hf_consensus *c, uint64_t index);
/* Whether a leader has announced a change that a state with this index may lack. */
bool hf_consensus_lacks_users(const struct hf_consensus *c, uint64_t applied_index);
/* For how long another member has been excused; 0 = it is not. */
uint64_t hf_consensus_excused_ms(const struct hf_consensus *c, uint64_t id);
/* A member that has this shortage and that the cluster needs, preferably this node; 0 = none. */
uint64_t hf_consensus_find_disk(const struct hf_consensus *c, enum hf_disk_flags flag);
/* The highest number of HF_DISK_STEP among the members that the cluster needs, and a member that has it. */
unsigned hf_consensus_disk_step(const struct hf_consensus *c, uint64_t *node_id);
/* The median of (voter's wall clock - ours) over the voters recently heard from, including this node. */
int64_t hf_consensus_clock_offset_ms(const struct hf_consensus *c);
/* The least amount by which the wall clocks of a majority of the voters are all ahead of (> 0) or all behind (< 0) the
 * given time; 0 if there is no such majority. */
int64_t hf_consensus_wall_ahead_ms(const struct hf_consensus *c, int64_t than_ms);
/* Sends the cluster clock to the other members now, so that it arrives before any entry that is submitted later. */
void hf_consensus_tell_clock(struct hf_consensus *c);

#endif
