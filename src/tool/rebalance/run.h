/* run.h: plans against a running cluster, and carries the plan out. */
#ifndef HF_REBALANCE_RUN_H
#define HF_REBALANCE_RUN_H

#include "rebalance/plan.h"
#include "tool/options.h"

#define REBALANCE_PATIENCE_S 60

struct rebalance_options {
    struct rebalance_goal goal; /* the cluster's settings are filled in by rebalance_run */
    bool is_dry_run, is_forced, is_quiet;
    bool has_untagged;   /* goal.untagged was given. Otherwise the choice in the map applies */
    uint64_t patience_s; /* how long a step may be blocked */
};

/* Returns the exit code. */
int rebalance_run(struct hf_tool *tool, const struct rebalance_options *options);

/* --lost: chooses the survivors, and prints a command for each machine. Returns the exit code. */
int rebalance_lost(struct hf_tool *tool, const char *lost, bool is_dry_run, bool is_quiet);

/* Returns the listing, or prints an error, sets *code and returns NULL. It connects if necessary, and waits for a
 * failover. The nodes of all shards become servers of the tool. */
struct hf_listing *rebalance_list(struct hf_tool *tool, int *code);

/* Whether a cluster with one shard may be split. If not, it prints the reasons. See first.c. */
bool rebalance_may_split(struct hf_tool *tool, const struct hf_listing *l, enum hf_untagged untagged, bool is_forced);
/* Stores the choice in the map, or prints an error. */
bool rebalance_choose_untagged(struct hf_tool *tool, enum hf_untagged untagged);

/* Warns of each shard that cannot be measured. Free the result with hf_free. */
struct rebalance_use *rebalance_measure(struct hf_tool *tool, const struct hf_listing *l, enum hf_untagged untagged);

/* Whether the learner can use the archive and the tier of its shard. Otherwise it fills `why`. */
bool rebalance_can_use_stores(struct hf_tool *tool, const struct hf_listing *l, const struct hf_listed_node *learner,
                              char *why, size_t why_size);

/* Waits until every shard has a base in the archive, if there is one. After a change, it then requests a restore point.
 * Prints the reason and returns false if the archive fails for longer than the patience. */
bool rebalance_await_bases(struct hf_tool *tool, uint32_t n_shards, bool has_changed, uint64_t patience_s);

#endif
