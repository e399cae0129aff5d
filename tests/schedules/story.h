/* story.h: what the scripted cases are told with. A story is a simulated cluster of whole nodes (sim/sim.h) without
 * random faults and random clients: the case says what goes wrong, and when. What the simulator checks all the time is
 * checked here too: each answer against the log, digests, leases, and at the end, after everything healed, that all
 * members have one state in which nothing is missing that a client was promised. */
#ifndef HF_SCHEDULES_STORY_H
#define HF_SCHEDULES_STORY_H

#include "consensus/internal.h"
#include "members/internal.h"
#include "sim/sim.h"

#include <check.h>

/* ---- a cluster ---------------------------------------------------------------------------------------- */

/* A world without nodes. Set in it what must be set before story_begin. */
struct sim *story_new(uint64_t seed);
/* n nodes form a cluster; n_all - n more may join. Returns when one leads and all know it, at the newest level. */
void story_begin(struct sim *s, unsigned n, unsigned n_all);
/* story_new and story_begin of n nodes. */
struct sim *story_of(unsigned n, uint64_t seed);
/* Everything heals, who is down starts; all must agree, and nothing that was promised may be missing. Frees. */
void story_end(struct sim *s);
/* Frees only: of a story in which a node stopped for good, or was meant to. */
void story_drop(struct sim *s);

/* Runs; nothing may have gone wrong. */
void story_run(struct sim *s, uint64_t ms);
/* Runs until is_so; the case fails when that takes longer. */
void story_wait(struct sim *s, bool (*is_so)(struct sim *s, void *data), void *data, uint64_t within_ms,
                const char *what);
/* The next event only (a step of one node); false when there is none in the next second. */
bool story_step(struct sim *s);
/* The nodes that run, in the latest term that one of them leads in; NULL = nobody leads. */
struct node *story_leader_now(struct sim *s);
/* Waits for a leader other than `but` (may be NULL). */
struct node *story_leader(struct sim *s, const struct node *but, uint64_t within_ms);
struct hf_consensus *story_member(const struct node *n);
struct node *story_other(struct sim *s, const struct node *a, const struct node *b); /* a node that is neither */
/* Asks the leader to hand over to this node, and waits until it leads. */
void story_hand_over(struct sim *s, struct node *to);
/* Runs until all nodes have applied the same entries and told their digest there, which must be the same. Returns it,
 * good until the story ends. */
const char *story_compare_digests(struct sim *s);
/* The simulator does not ask this node for its digest until it starts again: it is about to end, or the case counts the
 * jobs of its state. */
void story_stop_probes(struct sim *s, struct node *n);
/* Takes and forgets what the simulator complained of; the case says what it must contain. */
void story_expect_complaint(struct sim *s, const char *part);

/* ---- faults ------------------------------------------------------------------------------------------- */

void story_cut(struct sim *s, const struct node *a, const struct node *b); /* in both directions */
void story_isolate(struct sim *s, const struct node *n);
void story_heal_links(struct sim *s);
void story_crash(struct sim *s, struct node *n); /* stays down until story_start, or the end */
void story_start(struct sim *s, struct node *n);
void story_pause(struct sim *s, struct node *n);
void story_resume(struct node *n);
/* Nothing that this executor does ends in the next ms ("hf-journal", "hf-state", "hf-meta"); 0 = it goes on. */
void story_hang(struct sim *s, struct node *n, const char *executor, uint64_t ms);
/* From now on each sync of this node's disk takes so long; 0 = as long as on any other. Counts until it is started
 * again. */
void story_slow(struct node *n, uint64_t sync_ms);

/* ---- messages ----------------------------------------------------------------------------------------- */

/* What becomes of a message of the RAFT channel on its way. */
enum story_fate { STORY_PASS, STORY_DROP, STORY_HOLD };
struct story_message {
    uint64_t from, to; /* raft ids: number + 1 of the initial members */
    uint8_t type;      /* enum hf_raft_message_type */
    struct hf_slice payload;
};
/* From now on this decides; NULL = all pass. */
void story_judge(enum story_fate (*judge)(void *data, const struct story_message *m), void *data);
/* A judge: no node hears which feature level another one has, so the cluster does not raise its own. */
enum story_fate story_drop_levels(void *data, const struct story_message *m);
/* A judge: no node hears that the leader hands over to it. */
enum story_fate story_drop_handovers(void *data, const struct story_message *m);
/* Messages that were held; they are let go in their order, and are not judged again. */
unsigned story_held(void);
void story_release(struct sim *s);
/* From now on this may change what travels of copies of the state, as a node does whose memory fails; NULL = nobody. */
void story_garble(void (*garble)(void *data, uint8_t type, struct hf_buf *payload), void *data);
/* Hands a message in as if this member had sent it. */
void story_hand_in(struct node *to, uint64_t from, const struct raft_message *m);

/* ---- clients ------------------------------------------------------------------------------------------ */

struct story_answer {
    bool is_done;
    enum answer answer;
    char text[160]; /* "OK", "12", "(nil)", the value, the error; elements of an array apart by blanks */
};
/* Client `number` (0 to CLIENTS - 1) has a new connection to this node. */
void story_connect(struct sim *s, unsigned number, struct node *n);
/* Without waiting. */
void story_send(struct sim *s, unsigned number, const char *text, struct story_answer *a);
void story_send_at(struct sim *s, unsigned number, const char *text, enum hf_read_level level, uint64_t bound_ms,
                   struct story_answer *a);
/* Until it is answered. */
void story_await(struct sim *s, struct story_answer *a, uint64_t within_ms);
/* Asks and waits; the text of the answer, good until the next call. */
const char *story_ask(struct sim *s, unsigned number, const char *text);
__attribute__((format(printf, 3, 4))) const char *story_askf(struct sim *s, unsigned number, const char *format, ...);
/* The same by a new connection to this node. */
const char *story_ask_at(struct sim *s, struct node *n, const char *text);
/* Client 0 writes n long values, under this name with a number each, so long after each other. */
void story_fill(struct sim *s, const char *name, unsigned n, uint64_t pause_ms);

/* A request about members, asked of this node; the answer is in text, good until the next call. */
int story_operate(struct sim *s, struct node *by, int op, const char *node, const char *other, const char **text);

#endif
