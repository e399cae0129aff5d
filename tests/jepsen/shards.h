/* shards.h: declarations private to the files of --shards and --restore. */
#ifndef HF_JEPSEN_SHARDS_H
#define HF_JEPSEN_SHARDS_H

#include "jepsen/faults.h"

/* What the harness uses of HF.SHARD LIST. Sets of nodes have a bit for each index. */
struct hj_listing {
    unsigned n_shards;
    bool is_splitting;
    bool is_settled; /* all shards serve, have the common state, and have only connected voters */
    unsigned voters[HJ_NODES_MAX], others, idle;
    char owner[128]; /* of the lock of rebalance, or "" */
};

/* Asks the leader of shard 0. Returns false if there is none, or if it does not reply. */
bool hj_list_shards(struct hj_cluster *c, struct hj_listing *out);
/* Returns the number in the map of this node, on any thread; or 0 if it does not reply, or during a split. */
unsigned hj_count_shards(const struct hj_cluster *c, const struct hj_node *node);

/* Makes every node wait when it reaches the crash point, until hj_release. See base/crashpoint.h. */
void hj_hold(const struct hj_cluster *c, const char *point);
void hj_release(const struct hj_cluster *c, const char *point);
/* Returns the running nodes that wait at the point. */
unsigned hj_held(const struct hj_cluster *c, const char *point);

#define HJ_REBALANCE_LOG "rebalance.log"

/* One process of `holdfast rebalance` at a time. */
struct hj_tool {
    pid_t pid; /* 0: not running */
    unsigned runs, failures;
};
/* The tool tries the nodes of the set `first` before the others. */
void hj_tool_start(struct hj_cluster *c, struct hj_tool *t, unsigned first, const char *option, const char *value);
/* Detects its exit, and returns true once if that was successful. A crash is recorded as a trouble. */
bool hj_tool_has_succeeded(struct hj_cluster *c, struct hj_tool *t);
bool hj_tool_has_lock(const struct hj_tool *t, const struct hj_listing *l);
/* Returns true if it has succeeded. It is killed at that time, or once the flag is set. */
bool hj_tool_await(struct hj_tool *t, int64_t until, const atomic_bool *is_over);
void hj_tool_kill(struct hj_tool *t);
/* Starts a program, and appends its arguments and its output to this log of the run. Returns its id, or 0. */
pid_t hj_tool_spawn(const struct hj_cluster *c, const char *log, const char *const *argv);
/* Appends the end of that log to the troubles. */
void hj_tool_quote(struct hj_cluster *c, const char *log);

#endif
