/* backup_fetch.h: a copy of one node's state, on its way into a backup file. */
#ifndef HF_DATA_BACKUP_FETCH_H
#define HF_DATA_BACKUP_FETCH_H

#include "data/backup_file.h"

#define HF_BACKUP_IN_FLIGHT_MAX 4u

/* The caller sets the first three and leaves the others 0. */
struct hf_backup_source {
    struct hf_tool *tool;
    const char *node; /* HOST:PORT */
    bool is_stale;    /* what the node has, without asking a leader how far that must reach */
    /* Set by hf_backup_start: the node has verified the copy, and it contains live data only. */
    bool is_clean;
    /* private */
    redisContext *link;
    uint64_t id, bytes, asked, done;
    uint64_t chunk, chunk_began_ms;
    uint64_t lengths[HF_BACKUP_IN_FLIGHT_MAX]; /* of the chunks under way, the oldest first */
    uint32_t n_lengths;
};

/* Has the node make a copy and describes it in *info. False: why says. */
bool hf_backup_start(struct hf_backup_source *b, struct hf_backup_info *info, char *why, size_t why_size);
/* Where the bytes go, in order. write returns 0, or -1 with a reason. */
struct hf_backup_sink {
    void *data;
    int (*write)(void *data, const void *bytes, size_t n, char *why, size_t why_size);
};
/* Reads all of it. False: why says. */
bool hf_backup_fetch(struct hf_backup_source *b, const struct hf_backup_sink *sink, struct hf_tool_progress *progress,
                     char *why, size_t why_size);
/* Lets go of the copy and the connection; also after an error. */
void hf_backup_end(struct hf_backup_source *b);

/* How far the state of a node is, 0 when it does not tell. */
uint64_t hf_backup_applied_index(const struct hf_tool *tool, const char *node);

#endif
