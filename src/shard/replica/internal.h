/* internal.h: the replica's structure, which replica.c, site.c and status.c share. */
#ifndef HF_REPLICA_INTERNAL_H
#define HF_REPLICA_INTERNAL_H

#include "archiver/metrics.h"
#include "command/operation.h"
#include "compactor/compactor.h"
#include "distributor/distributor.h"
#include "evictor/evictor.h"
#include "integrity/compare.h"
#include "integrity/heal.h"
#include "reaper/reaper.h"
#include "replica/compaction.h"
#include "replica/progress.h"
#include "replica/replica.h"
#include "replica/role.h"
#include "replica/space.h"
#include "scheduler/scheduler.h"
#include "split/split.h"

#define HF_REPLICA_LISTENERS_MAX 12u

/* The events that a part receives. Each function may be NULL. */
struct hf_replica_listener {
    void *part;
    void (*on_role)(void *part, uint64_t led_term); /* 0 unless this node leads and may propose */
    void (*on_setting)(void *part, struct hf_slice name, struct hf_slice value);
    void (*on_durable)(void *part, uint64_t index); /* the database has stored the state up to this index */
};

struct hf_replica {
    struct hf_env *env;
    struct hf_replica_config config;
    struct hf_stats *stats;
    char *dir;
    struct hf_shard_role role;
    struct hf_integrity *integrity;
    struct hf_compare *compare;
    struct hf_healer *healer;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_proxy *proxy;
    struct hf_dispatcher *dispatcher;
    struct hf_mesh *mesh;
    struct hf_distributor *distributor;
    struct hf_router *router;
    struct hf_splitter *splitter;
    struct hf_broker *broker;
    struct hf_compactor *compactor;
    struct hf_evictor *evictor;
    struct hf_quota *quota;
    struct hf_reaper *reaper;
    struct hf_scheduler *scheduler;
    struct hf_tier *tier;
    struct hf_tables *tables;
    struct hf_archiver *archiver;
    struct hf_archiver_metrics archive_metrics;
    struct hf_file *records_lock; /* of topics-dir; may be NULL */
    struct hf_rights *rights;
    struct hf_space *space;
    struct hf_progress *progress;
    struct hf_snapshots *snapshots;
    struct hf_scrub *scrub;
    struct hf_operator *operator;
    struct hf_operator_ops operator_ops;
    struct hf_compaction *compaction;
    struct hf_replica_listener listeners[HF_REPLICA_LISTENERS_MAX];
    uint32_t n_listeners;
    struct hf_repairs repairs;
    struct hf_state_swap swap;
    char *swap_path; /* a copy, because a swap that is in progress at the end outlives consensus */
    bool has_failed, is_closing;
    void (*retired)(void *data);
    void *retired_data;
    struct hf_timer retire_timer;
    uint64_t retire_deadline_ms;
    struct hf_gauge *applied_gauge, *durable_gauge;
    int64_t last_commit_ms;
    uint64_t durable_index, last_leader_id;
    uint64_t led_term;    /* 0 unless this node leads and may propose */
    bool is_level_served; /* when the listeners last heard of the role */
};

/* Sets the gauges of the second site, which INFO also reads. */
void hf_replica_measure_site(struct hf_replica *node, const struct hf_consensus_status *c);

#endif
