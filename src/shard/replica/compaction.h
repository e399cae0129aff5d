/* compaction.h: reclaims this node's disk space and erases deleted data from it. It connects the rewrite of the
 * database (apply/rewrite.h) to the rest of the node, and runs the compactions that an operator requests. Loop thread
 * only. */
#ifndef HF_REPLICA_COMPACTION_H
#define HF_REPLICA_COMPACTION_H

#include "apply/rewrite.h"
#include "archiver/archiver.h"
#include "base/examples.h"
#include "command/operation.h"
#include "dispatch/dispatch.h"
#include "integrity/scrub.h"
#include "replica/space.h"
#include "snapshot/snapshot.h"

struct hf_compaction;

/* All borrowed. */
struct hf_compaction_parts {
    const char *dir;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_dispatcher *dispatcher;
    struct hf_snapshots *snapshots;
    struct hf_integrity *integrity;
    struct hf_scrub *scrub;
    struct hf_archiver *archiver;
    struct hf_space *space;
    struct hf_examples *examples;
};

/* Enables the rewrite, and adds HF.COMPACT to ops. */
struct hf_compaction *hf_compaction_open(struct hf_env *env, const struct hf_compaction_parts *parts,
                                         struct hf_operator_ops *ops);
/* Ends a requested compaction. Call before the parts are closed. Accepts NULL. */
void hf_compaction_stop(struct hf_compaction *c);
/* Call after the state is closed. Accepts NULL. */
void hf_compaction_close(struct hf_compaction *c);

/* Requests a compaction and returns its number, counted from 1. Once it has succeeded, no file in the data directory
 * contains data that was deleted or had expired before this call (R63). A running compaction starts over. */
uint64_t hf_compaction_start(struct hf_compaction *c);
bool hf_compaction_is_running(const struct hf_compaction *c);

#endif
