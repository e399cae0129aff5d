/* story.h: helpers for the scripted cases. A story is a simulated cluster of complete nodes (sim/sim.h) without random
 * faults or random clients; the case decides what fails and when. The simulator's checks still apply: replies against
 * the log, digests, leases, and, after the final healing, that all members have the same state with every acknowledged
 * write. */
#ifndef HF_SCHEDULES_STORY_H
#define HF_SCHEDULES_STORY_H

#include "consensus/internal.h"
#include "members/internal.h"
#include "sim/sim.h"

#include <check.h>

/* ---- a cluster ---------------------------------------------------------------------------------------- */

/* Creates a world without nodes. Configure it before story_begin. */
struct sim *story_new(uint64_t seed);
/* Forms a cluster of n nodes; n_all - n more may join. Returns once all know the leader and are at the newest level. */
void story_begin(struct sim *s, unsigned n, unsigned n_all);
/* Calls story_new and story_begin for n nodes. */
struct sim *story_of(unsigned n, uint64_t seed);
/* Ends all faults, starts stopped nodes, checks that all agree and no acknowledged write is lost, and frees the
 * story. */
void story_end(struct sim *s);
/* Frees the story without the final checks, for cases in which a node stops permanently. */
void story_drop(struct sim *s);

#define STORY_UNTIL_MS 120000u
/* Runs in steps of step_ms until the condition holds, which may send commands. */
#define story_until(s, step_ms, condition)                                                                             \
    for (uint64_t until_ms_ = hf_sim_now_ms(s) + STORY_UNTIL_MS; !(condition); story_run(s, step_ms))                  \
    ck_assert_msg(hf_sim_now_ms(s) < until_ms_, "never happened: %s", #condition)

/* Runs for ms and asserts that no check has failed. */
void story_run(struct sim *s, uint64_t ms);
/* Runs until is_so returns true; fails the case on timeout. */
void story_wait(struct sim *s, bool (*is_so)(struct sim *s, void *data), void *data, uint64_t within_ms,
                const char *what);
/* Runs one event (a step of one node). Returns false if none is due within a second. */
bool story_step(struct sim *s);
/* Returns the running leader with the highest term, or NULL. */
struct node *story_leader_now(struct sim *s);
/* Waits for a leader other than `but` (may be NULL). */
struct node *story_leader(struct sim *s, const struct node *but, uint64_t within_ms);
struct hf_consensus *story_member(const struct node *n);
struct node *story_other(struct sim *s, const struct node *a, const struct node *b); /* a node other than a and b */
/* Transfers leadership to this node and waits until it leads. */
void story_hand_over(struct sim *s, struct node *to);
/* Runs until all nodes have applied the same entries and reported their digests, and asserts that these are equal.
 * Returns the digest, which is valid until the story ends. */
const char *story_compare_digests(struct sim *s);
/* Stops the simulator's digest requests to this node until it restarts. Use it when the node is about to stop, or when
 * the case counts the jobs of its state. */
void story_stop_probes(struct sim *s, struct node *n);
/* Asserts that the simulator's complaint contains `part`, and clears it. */
void story_expect_complaint(struct sim *s, const char *part);

/* ---- faults ------------------------------------------------------------------------------------------- */

void story_cut(struct sim *s, const struct node *a, const struct node *b); /* in both directions */
void story_isolate(struct sim *s, const struct node *n);
void story_heal_links(struct sim *s);
void story_crash(struct sim *s, struct node *n); /* stays down until story_start, or the end */
void story_start(struct sim *s, struct node *n);
void story_pause(struct sim *s, struct node *n);
void story_resume(struct node *n);
/* Stalls an executor ("hf-journal", "hf-state", "hf-meta") for ms; 0 resumes it. */
void story_hang(struct sim *s, struct node *n, const char *executor, uint64_t ms);
/* Keeps a node from applying further entries for ms: its journal stalls, and an entry that waits for the disk is
 * committed. It uses the client of story_ask_at. */
void story_lag(struct sim *s, struct node *n, uint64_t ms);
/* Makes each sync of the node's disk take sync_ms, until the node restarts; 0 = normal speed. */
void story_slow(struct node *n, uint64_t sync_ms);

/* ---- messages ----------------------------------------------------------------------------------------- */

/* What happens to a message on the RAFT channel. */
enum story_fate { STORY_PASS, STORY_DROP, STORY_HOLD };
struct story_message {
    uint64_t from, to; /* Raft ids; an initial member's is its number + 1 */
    uint8_t type;      /* enum hf_raft_message_type */
    struct hf_slice payload;
};
/* Installs a filter that decides the fate of each message; NULL lets all pass. */
void story_judge(enum story_fate (*judge)(void *data, const struct story_message *m), void *data);
/* A filter that drops the leader's handover messages. */
enum story_fate story_drop_handovers(void *data, const struct story_message *m);
/* Held messages. They are released in order and are not filtered again. */
unsigned story_held(void);
void story_release(struct sim *s);
/* Installs a callback that may corrupt state copies in transit, as faulty memory would; NULL removes it. */
void story_garble(void (*garble)(void *data, uint8_t type, struct hf_buf *payload), void *data);
/* Drops the messages of the PROXY channel from one node to another (Raft ids), as a stalled stream does. A case must
 * close the stream before it ends this, unless nothing was dropped. */
void story_mute(uint64_t from, uint64_t to, bool is_muted);
/* Returns the number of messages that story_mute has dropped. */
unsigned story_muted(void);
/* Injects a message as if this member had sent it. */
void story_hand_in(struct node *to, uint64_t from, const struct raft_message *m);

/* ---- clients ------------------------------------------------------------------------------------------ */

struct story_answer {
    bool is_done;
    enum answer answer;
    char text[160]; /* "OK", "12", "(nil)", the value or the error; array elements are space-separated */
};
/* Gives client `number` (0 to CLIENTS - 1) a new connection to this node. */
void story_connect(struct sim *s, unsigned number, struct node *n);
/* Sends a command without waiting. */
void story_send(struct sim *s, unsigned number, const char *text, struct story_answer *a);
void story_send_at(struct sim *s, unsigned number, const char *text, enum hf_read_level level, uint64_t bound_ms,
                   struct story_answer *a);
/* Runs until the command is answered. */
void story_await(struct sim *s, struct story_answer *a, uint64_t within_ms);
/* Sends a command and returns the text of its reply, which is valid until the next call. */
const char *story_ask(struct sim *s, unsigned number, const char *text);
__attribute__((format(printf, 3, 4))) const char *story_askf(struct sim *s, unsigned number, const char *format, ...);
/* The same, on a new connection to this node. */
const char *story_ask_at(struct sim *s, struct node *n, const char *text);
/* Makes client 0 write n long values, pause_ms apart, to keys made of `name` and a number. */
void story_fill(struct sim *s, const char *name, unsigned n, uint64_t pause_ms);

/* Sends a membership request to this node. The reply's text is valid until the next call. */
int story_operate(struct sim *s, struct node *by, int op, const char *node, const char *other, const char **text);

#endif
