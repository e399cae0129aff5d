/* group.h: the members of one cluster in the simulated world, and helpers for consensus tests. Every test also checks
 * that no two members deliver different entries at an index. */
#ifndef HF_TEST_CONSENSUS_GROUP_H
#define HF_TEST_CONSENSUS_GROUP_H

#include "member.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define GROUP_MAX  11
#define HASHES_MAX 8192
#define LISTED     3    /* members that members_open lists */
#define COMMITS    100u /* ms between commits of the states */

struct gate {
    struct hf_gate gate;
    int rc;
    bool is_open, is_done;
    unsigned order; /* counts the gates that passed or failed */
};

/* The test's additional data for a member. */
struct place {
    const char *peer_address, *listen; /* NULL: the default */
    bool is_learner;                   /* joins as a learner */
    int64_t log_clock_ms;
    uint64_t behind, at_least; /* as leader: the member that needs a copy (0: none), and its minimum index */
    uint64_t last_value;       /* the first bytes of the last command that it delivered */
    struct gate reader;
};

struct group {
    struct hf_sim_world *w;
    unsigned n, starts, n_gates;
    struct member m[GROUP_MAX];
    struct place places[GROUP_MAX];
    /* May be changed between group_new and a start. */
    struct hf_consensus_config config; /* shared by all members */
    const char *listed;                /* the members that form the cluster; NULL: n of them */
    bool may_fail;                     /* a failed member stops at once, like a server; otherwise the test fails */
    bool holds_copies;                 /* lagging members receive no copies */
    bool holds_commits;                /* states do not become durable periodically */
    bool saves_at_stop;                /* a state becomes durable when its member stops */
    bool is_new;                       /* members have feature level 0, as before the first upgrade */
    uint64_t committed_ms;
    uint64_t hashes[HASHES_MAX], delivered; /* the state's hash at each index; the highest delivered index */
};

struct asked {
    struct hf_member_request req;
    int rc;
    bool is_done;
    char text[512];
};

/* ---- a cluster ---------------------------------------------------------------------------------------- */

/* Creates n voters without starting them. Their states are not saved, so they replay their logs from the beginning. */
void group_new(struct group *g, unsigned n, uint64_t seed);
void group_start(struct group *g); /* starts all n */
/* Starts n voters at the current feature level and returns the elected leader. */
struct member *group_open(struct group *g, unsigned n, uint32_t lease_ms, uint32_t election_timeout_ms, uint64_t seed);
/* Makes journals trim early; up to 1 MB more is retained for members that need it. */
void use_small_journals(struct group *g);
/* Starts three voters with small journals. Their states become durable, and are copied to members that lag beyond the
 * journals. */
void members_open(struct group *g, uint64_t seed);
void group_close(struct group *g);

/* ---- a member ----------------------------------------------------------------------------------------- */

/* join: the addresses to join through, or NULL for a listed member. replaces: the member to replace, or "". */
int open_member(struct group *g, unsigned i, const char *join, const char *replaces);
void start(struct group *g, unsigned i, const char *join);
void stop(struct group *g, unsigned i, bool is_crash);
void end_process(struct group *g, unsigned i); /* abrupt exit; written data survives */
/* Stops the member and discards its disk. */
void wipe(struct group *g, unsigned i);
/* Power loss, followed by an immediate restart. */
void crash(struct group *g, unsigned i);
struct place *place_of(const struct member *m);
uint64_t id_of(const struct member *m); /* for a stopped member, its listed id */
uint64_t count_of(struct member *m, const char *counter);

/* ---- events ---------------------------------------------------------------------------------------------- */

void run(struct group *g, uint64_t ms);
/* Returns the leader of the highest term; fails the test if there is none in time. */
struct member *leader(struct group *g, uint64_t within_ms);
/* Returns a leader other than `but` (may be NULL) that has delivered an entry of its own term. */
struct member *ready_leader(struct group *g, const struct member *but, uint64_t within_ms);
/* Transfers leadership until member i leads. */
void make_leader(struct group *g, unsigned i);
/* Submits a command of `len` bytes with the value `fill`. Returns its index, or 0 if it is refused. */
uint64_t submit(struct member *m, uint8_t fill, uint32_t len);
/* Submits a small command, asserts that it is accepted, and returns its index. */
uint64_t must_submit(struct member *m);
/* Submits n commands to the current leader. */
void write_some(struct group *g, unsigned n);
/* Blocks all traffic between two members. */
void cut(struct group *g, unsigned a, unsigned b);
/* Blocks all traffic between `who` and the other members except `but` (GROUP_MAX: no exception). */
void cut_off(struct group *g, unsigned who, unsigned but);
void hand_in(struct member *to, uint64_t from, const struct raft_message *m);
void open_gate(struct member *m, struct gate *w);
/* Runs for ms and checks the leases every millisecond, while m (may be NULL) reads continuously. */
void read_for(struct group *g, struct member *m, uint64_t ms);

/* ---- membership changes ---------------------------------------------------------------------------------- */

/* Appends an uncommitted configuration with these voters and learners (strings of digits) on the leader. */
void configure(struct member *leader, const char *voters, const char *learners);
/* Requests a change from this member without waiting. */
void begin_change(struct member *by, int op, const char *node, const char *other, struct asked *a);
int ask(struct group *g, unsigned by, int op, const char *node, const char *other, struct asked *a);
const struct hf_consensus_member *status_of(struct member *m, uint64_t id, struct hf_consensus_status *st);
const char *role_of(struct member *m, uint64_t id); /* as known to m, or "none" */
bool has_role(struct group *g, uint64_t id, const char *role);
/* Runs until the member has this role, for at most within_ms. */
bool wait_role(struct group *g, uint64_t id, const char *role, uint64_t within_ms);

/* ---- invariants ------------------------------------------------------------------------------------------ */

/* Checks that all members soon reach the same state. */
void check_equal(struct group *g);
/* Checks that while a member holds a lease, no later leader exists and a majority of the voters that it knows is bound
 * by the lease. May be called at any time. */
void check_leases(struct group *g);

#endif
