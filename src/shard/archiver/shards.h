/* shards.h: declarations for the archive of several shards.
 *
 *   shard.c   every node: the place of its history, the summary, and HF.ARCHIVE. On a leader: the replies to shard 0
 *   points.c  the leader of shard 0: polls the shards, and makes and stores restore points
 *   report.c  their messages */
#ifndef HF_ARCHIVER_SHARDS_H
#define HF_ARCHIVER_SHARDS_H

#include "archiver/internal.h"
#include "archiver/report.h"
#include "value/read.h"

/* ---- shard.c --------------------------------------------------------------------------------------- */

uint32_t archiver_setting_hash(const struct hf_archiver *a);
void archiver_history_of(const struct hf_map_shard *shard, char out[HF_ARCHIVE_HISTORY_SIZE]);

/* ---- points.c -------------------------------------------------------------------------------------- */

struct points *archiver_points_open(struct hf_archiver *a);
/* The role, the settings or the links may have changed. */
void archiver_points_review(struct points *p);
/* The archive was replaced. */
void archiver_points_forget(struct points *p);
/* Keeps a request of kind CALL_SYNC_ALL or CALL_BASE_ALL, or replies with an error and returns false. */
bool archiver_points_take(struct points *p, struct hf_dispatch_req *req, enum call_kind kind);
void archiver_points_tick(struct points *p);
void archiver_points_stop(struct points *p);

#endif
