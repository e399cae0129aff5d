/* archive_status.h: prints the section `archive` of INFO. */
#ifndef HF_TOOL_ARCHIVE_STATUS_H
#define HF_TOOL_ARCHIVE_STATUS_H

#include "tool/json.h"
#include "tool/tools.h"

/* Prints the restorable range and any warning for `holdfast status`; nothing if the cluster has no archive. */
void hf_archive_print_summary(const redisReply *info);
/* An object with the fields of the section, or null if the cluster has no archive. */
json_t *hf_archive_json(const redisReply *info);

/* The line of one shard. Times are 0 if there is none. */
struct hf_archive_shard_status {
    char history[33], state[16];
    int64_t archived_ms, base_ms;
    uint64_t pending_bytes, replay_bytes;
};
/* Returns false if the section lacks this shard. */
bool hf_archive_read_shard(const redisReply *info, uint64_t id, struct hf_archive_shard_status *out);

/* `holdfast archive status`. */
int hf_archive_status_command(struct hf_tool *tool, int argc, char **argv);

#endif
