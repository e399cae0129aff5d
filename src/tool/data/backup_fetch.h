/* backup_fetch.h: fetches a copy of one node's state for a backup. */
#ifndef HF_DATA_BACKUP_FETCH_H
#define HF_DATA_BACKUP_FETCH_H

#include "data/backup_file.h"

#define HF_BACKUP_IN_FLIGHT_MAX 4u

/* The caller sets the first eight members and zeroes the others. */
struct hf_backup_source {
    struct hf_tool *tool;
    const char *node; /* HOST:PORT */
    bool is_stale;    /* accept the node's current state without confirmation from a leader */
    enum hf_backup_records records;
    uint64_t point;     /* the restore point for which the node is prepared; 0 = none */
    const char *tenant; /* copy only its data; NULL = all */
    bool is_whole;      /* copy the tenant's whole shard; hf_backup_save extracts the tenant */
    bool is_quiet;      /* do not report the wait for that copy */
    /* Set by hf_backup_start: the node has verified the copy, and it contains live data only. */
    bool is_clean;
    bool is_transient; /* after it has failed for a tenant: another attempt may succeed */
    bool lacks_space;  /* likewise: the node has no room for its copy */
    /* private */
    struct hf_tool node_tool; /* a client of that node only */
    uint64_t id, bytes, asked, done;
    uint64_t chunk, chunk_began_ms;
    uint64_t lengths[HF_BACKUP_IN_FLIGHT_MAX]; /* of the chunks in flight, oldest first */
    uint32_t n_lengths;
};

/* Asks the node to make a copy and describes it in *info. On failure, returns false and fills `why`. */
bool hf_backup_start(struct hf_backup_source *b, struct hf_backup_info *info, char *why, size_t why_size);
/* Reads the next n bytes: the database, or after that the blocks. On failure, returns false and fills `why`. */
bool hf_backup_fetch(struct hf_backup_source *b, uint64_t n, const struct hf_backup_sink *sink,
                     struct hf_tool_progress *progress, char *why, size_t why_size);
/* Makes the next fetch begin at this offset. */
void hf_backup_seek(struct hf_backup_source *b, uint64_t offset);
/* Call it often between two fetches, so that the node does not close the copy as idle. */
void hf_backup_keep_open(struct hf_backup_source *b);
/* Releases the copy and the connection. Call it after an error too. */
void hf_backup_end(struct hf_backup_source *b);

/* Returns the applied index of a node, or 0 if the node does not report it. */
uint64_t hf_backup_applied_index(const struct hf_tool *tool, const char *node);

/* Writes the database of a member to the new file `path`, which is deleted after an error. The member is chosen as for
 * a backup unless `node` is set. Returns the exit code, and has printed any error. Defined in backup.c. */
int hf_backup_fetch_database(struct hf_tool *tool, const char *node, bool is_stale, const char *path, bool is_quiet);

#endif
