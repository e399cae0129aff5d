/* internal.h: limits and functions that the files of consensus share. The state is in core.h, and
 * docs/internals/consensus.md lists the files. */
#ifndef HF_CONSENSUS_INTERNAL_H
#define HF_CONSENSUS_INTERNAL_H

#include "consensus/core.h"
#include "datadir/sidefiles.h"

/* The approximate size limit of an AppendEntries message. A larger entry is sent alone. */
#define HF_APPEND_BYTES_MAX (1u << 20)
/* Unacknowledged entries per follower (libraft's window). A member that is 300 ms away can follow 13,000 a second. */
#define HF_WINDOW_ENTRIES 4096u
/* Entries that are fetched for a follower at a time. */
#define HF_INFLIGHT_ENTRIES_MAX 512u
/* A node stops after its disk has hung for this long. A leader falls silent earlier (R23, hf_consensus_hung_ms). */
#define HF_DISK_HUNG_EXIT_MS 30000u
/* A disk that takes this long to store a vote is reported as slow. */
#define HF_VOTE_SLOW_MS 200u
/* Messages that wait while term and vote are being written. Further ones are dropped, and Raft resends them. */
#define HF_DEFERRED_MESSAGES_MAX 256u
#define HF_DEFERRED_BYTES_MAX    (16u << 20)
/* A follower accepts no further entries while this much is waiting to be written. */
#define HF_UNWRITTEN_BYTES_MAX (64u << 20)
/* With more unwritten entries than this, delivery waits for the local disk, and so do the leader's clients. Otherwise a
 * leader with a slow disk would collect entries in memory without limit (R1015). */
#define HF_LEAD_BYTES_MAX (16u << 20)
/* The size of an encoded struct hf_position, and that of the payload of a leader's first entry. */
#define HF_POSITION_BYTES sizeof(struct hf_stored_position)
#define HF_BARRIER_BYTES  8u

/* driver.c */
void hf_consensus_init_callbacks(struct hf_consensus *c);
/* Passes one event to the core, and carries out or holds the update. Returns the core's result. An error is fatal
 * unless the event is one that the core may refuse, such as a submit or a transfer. */
int hf_consensus_step(struct hf_consensus *c, struct raft_event *event);
void hf_consensus_carry_out_start(struct hf_consensus *c);
void hf_consensus_after_step(struct hf_consensus *c);
/* Takes over the allocated array and its references for the next step, and returns the core's view of the entries. */
struct raft_entry *hf_consensus_stage(struct hf_consensus *c, struct hf_log_entry **entries, uint32_t n);
/* Releases what was staged. */
void hf_consensus_drop_step(struct hf_consensus *c);
void hf_consensus_arm(struct hf_consensus *c);
void hf_consensus_deliver(struct hf_consensus *c);
void hf_consensus_report_stored(struct hf_consensus *c);
/* Copies bytes into memory from the core's allocator. */
struct raft_buffer hf_consensus_core_copy(struct hf_slice bytes);
/* Returns 0 or the core's error. */
int hf_consensus_decode_configuration(struct hf_slice bytes, struct raft_configuration *out);

/* invariants.c */
/* Returns the text of the first invariant that does not hold, or NULL. The core must have started. */
const char *hf_consensus_broken_invariant(const struct hf_consensus *c);

/* life.c */
void hf_consensus_go_on_starting(struct hf_consensus *c);

/* install.c */
void hf_consensus_note_behind(struct hf_consensus *c, struct hf_other *o);
void hf_consensus_check_behind(struct hf_consensus *c);
bool hf_consensus_admit_install(struct hf_consensus *c, const struct raft_install_snapshot *m);
void hf_consensus_drop_unused_copy(struct hf_consensus *c);
void hf_consensus_begin_install(struct hf_consensus *c);
void hf_consensus_install_journal_done(struct hf_consensus *c);
void hf_consensus_install_progress(struct hf_consensus *c);
/* Clears install_pending in CURRENT, and continues the start when that is durable. */
void hf_consensus_finish_install_at_start(struct hf_consensus *c);
void hf_consensus_install_free(struct hf_consensus *c);

/* sidefile.c */
/* Replaces the file in the background, before any later marker is written. Empty content deletes it. */
void hf_consensus_save_side(struct hf_consensus *c, const char *name, struct hf_slice content);
/* Appends the content to `out`. HF_E_FOREIGN: the file belongs to another identity. Blocks, so it is for the start. */
int hf_consensus_load_side(const struct hf_consensus *c, const char *name, struct hf_buf *out);

/* lineage.c */
enum hf_verdict { HF_ENTRY_UNKNOWN, HF_ENTRY_PRESENT, HF_ENTRY_LACKING };
void hf_position_put(struct hf_buf *out, struct hf_position p);
struct hf_position hf_position_read(struct hf_reader *in);
void hf_position_store(struct hf_stored_position *out, struct hf_position p);
struct hf_position hf_position_load(const struct hf_stored_position *p);
/* Returns term 0 for an index before the lineage. The last term has no end. */
struct hf_position hf_lineage_find(const struct hf_buf *lineage, uint64_t index);
enum hf_verdict hf_lineage_check(const struct hf_buf *lineage, struct hf_position p);
/* Returns the first entry in `own` of a term that had another leader in `other`; term 0 = there is none. */
struct hf_position hf_lineage_find_reuse(const struct hf_buf *own, const struct hf_buf *other);
void hf_consensus_fill_barrier(const struct hf_consensus *c, struct hf_log_entry *e);
/* Records that the log now ends with this entry. */
void hf_consensus_note_entry(struct hf_consensus *c, const struct hf_log_entry *e);
void hf_consensus_load_lineage(struct hf_consensus *c);
/* Call before this marker is written; the second function is for the marker of a copy. */
void hf_consensus_save_lineage(struct hf_consensus *c, const struct hf_marker *m);
void hf_consensus_adopt_lineage(struct hf_consensus *c, const struct hf_marker *m);
void hf_consensus_send_lineage(struct hf_consensus *c, struct hf_other *o);
void hf_consensus_on_lineage(struct hf_consensus *c, uint64_t from, struct hf_slice payload);

/* conflict.c */
/* Whether to ignore the leader of `term`, which may begin or end a conflict. m is its message, or NULL. */
bool hf_consensus_refuses_leader(struct hf_consensus *c, struct hf_other *o, uint64_t term,
                                 const struct raft_message *m, struct hf_log_entry *const *entries);
bool hf_consensus_refuses_candidate(const struct hf_consensus *c, const struct hf_other *o,
                                    const struct raft_request_vote *m);
/* Whether that member may have another log, so that its indexes and digests mean nothing here. */
bool hf_consensus_is_estranged(struct hf_consensus *c, uint64_t id);
/* Without is_forced, only if the term of the last committed entry has changed. */
void hf_consensus_send_committed(struct hf_consensus *c, uint64_t to, bool is_forced);
void hf_consensus_on_committed(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_end_conflict(struct hf_consensus *c);
void hf_consensus_send_conflict(struct hf_consensus *c, uint64_t to);
void hf_consensus_describe_conflict(const struct hf_consensus *c, char *out, size_t size);
/* Without the identity, any such file counts, so that a damaged identity causes no automatic repair. */
void hf_consensus_load_conflict(struct hf_consensus *c, bool has_identity);

/* stop.c */
void hf_consensus_load_stops(struct hf_consensus *c);
void hf_consensus_send_stops(struct hf_consensus *c, uint64_t to);
void hf_consensus_on_stops(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_on_conflict(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_show_stop(struct hf_consensus *c);
/* Writes "" to both unless this node is a leader that has stopped writes. */
void hf_consensus_describe_stop(const struct hf_consensus *c, char name[HF_NODE_NAME_BYTES], char *out, size_t size);

/* silence.c */
void hf_consensus_silence_init(struct hf_consensus *c);
/* Computes the deadline again, as is necessary after a change of the election timeout. */
void hf_consensus_check_silence(struct hf_consensus *c);
/* Records an AppendEntries of the current or a later term. */
void hf_consensus_hear_leader(struct hf_consensus *c, uint64_t id, uint64_t term);
bool hf_consensus_is_leader_silent(const struct hf_consensus *c);
/* Returns the time before which the core's timeout would compete with the election by ranks; 0 = there is none. */
uint64_t hf_consensus_fallback_ms(const struct hf_consensus *c);

/* failover.c */
void hf_consensus_examine_leader(struct hf_consensus *c);
void hf_consensus_suspect(struct hf_consensus *c, uint64_t id);
void hf_consensus_count_grant(struct hf_consensus *c, uint64_t from, const struct raft_request_vote_result *m);
bool hf_consensus_disowns_leader(struct hf_consensus *c, const struct raft_request_vote *m);
void hf_consensus_back(struct hf_consensus *c, const struct hf_other *candidate);
void hf_consensus_send_resigned(struct hf_consensus *c, uint64_t to);
void hf_consensus_on_resigned(struct hf_consensus *c, uint64_t from, struct hf_slice payload);

/* elect.c */
/* Whether this member is a voter, and connected. */
bool hf_consensus_is_other_voter(const struct hf_consensus *c, const struct hf_other *o);
uint64_t hf_consensus_modesty_ms(const struct hf_consensus *c);
uint64_t hf_consensus_election_due_ms(const struct hf_consensus *c);
void hf_consensus_count_opening(struct hf_consensus *c);
bool hf_consensus_yields(struct hf_consensus *c);
bool hf_consensus_awaits_winner(const struct hf_consensus *c, const struct raft_request_vote *m);
void hf_consensus_vote_begins(struct hf_consensus *c);
void hf_consensus_vote_stored(struct hf_consensus *c);
void hf_consensus_campaign_again(struct hf_consensus *c);
void hf_consensus_note_vote(struct hf_consensus *c, uint64_t from, const struct raft_request_vote_result *m);
void hf_consensus_send_pace(struct hf_consensus *c, uint64_t to);
void hf_consensus_on_pace(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
uint64_t hf_consensus_hung_ms(const struct hf_consensus *c);
/* Writes "votes take N ms to store", or "" if the disk is not slow. */
void hf_consensus_describe_pace(const struct hf_consensus *c, char *out, size_t size);
void hf_consensus_tell_pace(struct hf_consensus *c);

/* pressure.c */
uint32_t hf_consensus_own_pressure(const struct hf_consensus *c);
/* Sends our pressure to the leader if it has changed significantly. */
void hf_consensus_tell_pressure(struct hf_consensus *c, uint64_t leader);

/* send.c */
void hf_consensus_send(struct hf_consensus *c, const struct raft_message *m);
/* Returns an empty scratch buffer for a small message, valid until the next call. Sending copies it. */
struct hf_buf *hf_consensus_message(struct hf_consensus *c);
void hf_consensus_drop_sends(struct hf_other *o);
/* Records that the member lacks our entry at `index`; 0 is ignored. */
void hf_consensus_note_refusal(struct hf_consensus *c, uint64_t from, uint64_t index);
/* Sends the entries that were waiting to be stored locally or committed. */
void hf_consensus_send_held(struct hf_consensus *c);
/* Sends the leader's n new entries, starting at `index`, to the members that the core has omitted. */
void hf_consensus_send_new(struct hf_consensus *c, uint64_t index, uint32_t n);
/* Sends the commit index to the other members, unless an entry will carry it soon. */
void hf_consensus_tell_commit(struct hf_consensus *c);

/* receive.c */
void hf_consensus_dispatch(struct hf_consensus *c, uint64_t from, uint8_t type, struct hf_slice payload);

/* report.c */
/* Sends the reports that a new link needs: clock, name, level, pace and match index. */
void hf_consensus_send_reports(struct hf_consensus *c, uint64_t to);
void hf_consensus_on_name(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
/* Sends the status and those reports to all members. */
void hf_consensus_send_status(struct hf_consensus *c);
void hf_consensus_on_status(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_on_level(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_on_match(struct hf_consensus *c, struct hf_slice payload);

/* room.c */
void hf_consensus_send_room(struct hf_consensus *c, uint64_t to);
void hf_consensus_on_room(struct hf_consensus *c, uint64_t from, struct hf_slice payload);

/* clock.c */
void hf_consensus_send_clock(struct hf_consensus *c, uint64_t to);
void hf_consensus_start_clock(struct hf_consensus *c);
void hf_consensus_on_clock(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_watch_clocks(struct hf_consensus *c);

/* gate.c */
void hf_consensus_gate_init(struct hf_consensus *c);
/* On the leader: opens the gate for a question that `from` sent in `term` (0 = unknown). May call cb immediately. */
void hf_consensus_gate_for_question(struct hf_consensus *c, struct hf_gate *gate, uint64_t from, uint64_t term);
void hf_consensus_gate_reset(struct hf_consensus *c, int rc);
void hf_consensus_on_ping(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_on_pong(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_consensus_gate_delivered(struct hf_consensus *c);

/* lease.c, on the leader */
void hf_consensus_lease_init(struct hf_consensus *c);
void hf_consensus_lease_reset(struct hf_consensus *c);
/* Gives up the lease for the rest of the term, before a leadership transfer. */
void hf_consensus_lease_give_up(struct hf_consensus *c);
/* Records that a ping is about to be sent, and returns the lease length to request. */
uint32_t hf_consensus_lease_ping(struct hf_consensus *c, uint64_t sequence);
/* Records the promise that came with a voter's reply to that ping. */
void hf_consensus_lease_pong(struct hf_consensus *c, struct hf_other *o, uint64_t sequence);
bool hf_consensus_lease_wants_ping(const struct hf_consensus *c);
/* lease.c, on a voter */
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
/* Whether the journal has reached its limit because the state is not durable yet. Nothing is appended while it has. */
bool hf_consensus_is_journal_full(const struct hf_consensus *c);
/* Whether a follower's journal accepts the entries of this message now. */
bool hf_consensus_takes_message(struct hf_consensus *c, const struct raft_append_entries *m,
                                struct hf_log_entry *const *entries);
/* Whether a leader's journal accepts this entry now. */
bool hf_consensus_takes_command(struct hf_consensus *c, const struct hf_log_entry *e);
/* Writes are throttled when the journal that is kept for a copy in transit nears its limit (R17). */
bool hf_consensus_is_throttled(const struct hf_consensus *c);
void hf_consensus_throttle(struct hf_consensus *c, uint64_t bytes);

/* zones.c */
/* Copies the name of a zone. If it is invalid, writes "" and returns false. */
bool hf_zone_copy(char out[HF_ZONE_BYTES], struct hf_slice name);
/* Removes the first item and its separator from the list, and returns the item. */
struct hf_slice hf_zone_take_item(struct hf_slice *list, char separator);

/* prefer.c */
/* The part of HF_MSG_LEVEL after the level. */
void hf_consensus_put_placement(const struct hf_consensus *c, uint64_t to, struct hf_buf *out);
void hf_consensus_read_placement(struct hf_consensus *c, struct hf_other *o, struct hf_reader *in);
/* Called when a transfer has begun. */
void hf_consensus_note_transfer(struct hf_consensus *c);
/* Orders the possible targets of a transfer by leader-zones. Lower is better. */
uint32_t hf_consensus_successor_rank(const struct hf_consensus *c, const struct hf_other *o);
/* Called at least every HF_STATUS_INTERVAL_MS. */
void hf_consensus_prefer(struct hf_consensus *c);

/* lag.c */
void hf_consensus_note_append(struct hf_consensus *c, uint64_t index);
uint64_t hf_consensus_lag_ms(const struct hf_consensus *c, uint64_t id);
uint64_t hf_consensus_lag_entries(const struct hf_consensus *c, const struct hf_consensus_member *m);

/* trace.c */
void hf_consensus_trace(struct hf_consensus *c, struct hf_log_entry *const *entries, uint32_t n);
void hf_consensus_trace_durable(struct hf_consensus *c, uint64_t index);

/* handover.c */
void hf_consensus_transfer_progress(struct hf_consensus *c);

#endif
