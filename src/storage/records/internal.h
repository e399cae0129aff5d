/* internal.h: declarations private to this folder. */
#ifndef HF_RECORDS_INTERNAL_H
#define HF_RECORDS_INTERNAL_H

#include "base/sync_steps.h"
#include "base/table.h"
#include "base/worker.h"
#include "records/owner.h"
#include "records/remote.h"

#define OPEN_FILES_MAX 32u
#define STEP_WRITES    64u

/* Bytes that are not in their file yet. Other threads use only segment, position and bytes. */
struct unwritten {
    struct hf_table_link link;
    struct unwritten *next;
    uint64_t segment, position;
    struct hf_buf bytes;
    uint32_t n_users; /* the queue and reads */
};

/* A file is open only while it has unsynced data. */
struct open_file {
    uint64_t segment;
    struct hf_file *file;
    struct hf_sync_steps steps;
};

/* One job of the thread "hf-records". */
struct step {
    struct hf_job job;
    struct unwritten *writes[STEP_WRITES];
    uint32_t n_writes;
    bool wants_sync;  /* after all the writes */
    uint64_t deleted; /* a segment, or 0 */
    /* Results. */
    uint32_t n_written;
    bool has_shrunk; /* the deletion needs another step */
    int err, delete_err;
    char why[512];
};

/* A FIFO queue of segments, each with a number that never decreases along the queue. */
struct segment_queue {
    struct hf_buf pairs; /* u64 segment, u64 number */
    size_t first;        /* offset */
};

struct hf_records {
    struct hf_env *env;
    char *dir;
    struct hf_records_events events;
    bool is_failed, is_closing;

    /* write.c */
    struct hf_worker writer;
    struct unwritten *first, **last;
    struct hf_table unwritten;
    uint64_t unwritten_bytes;
    uint64_t n_queued, n_written, n_synced; /* count the writes */
    struct hf_records_sync *syncs;
    struct step step;
    bool is_stepping, is_full;
    uint64_t stepped_ms;
    struct hf_timer retry_timer;
    /* Owned by the thread. */
    struct open_file files[OPEN_FILES_MAX]; /* the least recently opened first */
    uint32_t n_files;
    bool has_dir;

    /* read.c */
    struct hf_worker reader;
    struct reading *late; /* requested after the thread began to end */
    struct hf_remote remote;
    void (*on_damage)(void *data, const struct hf_block *block, int err);
    void *damage_data;

    /* remove.c */
    struct hf_buf fetched;                     /* u64 ids of segments with blocks from other members, to be judged */
    struct segment_queue dropped, remote_only; /* numbered by the index that must be durable */
    struct segment_queue spare;
    uint64_t examined;        /* the spare segment that the tier has taken, or 0 */
    struct segment_queue due; /* numbered by n_due */
    uint64_t n_due;
    uint64_t deleting;    /* the segment whose deletion has begun, or 0 */
    struct hf_list holds; /* oldest first */

    struct {
        struct hf_counter *written, *read, *damaged, *deleted;
        struct hf_gauge *unwritten;
        struct hf_histogram *sync_us;
    } stats;
};

/* file.c */
void records_hash(struct hf_slice bytes, uint8_t hash[16]);
/* Like hf_block_load, into memory of the block's length. */
int records_load(struct hf_fs *fs, const char *dir, const struct hf_block *block, uint8_t *into);

/* write.c */
/* Starts the next step if there is work and none is in progress. */
void records_go_on(struct hf_records *r);
/* Returns NULL if the block is not in memory. Otherwise the caller must call records_unref. */
struct unwritten *records_find_unwritten(struct hf_records *r, const struct hf_block *block);
void records_unref(struct unwritten *u);

/* read.c */
void records_finish_reads(struct hf_records *r);

/* remove.c */
void records_note_fetched(struct hf_records *r, uint64_t segment);
void records_note_unneeded(struct hf_records *r, const struct hf_records_changes *changes);
/* Returns a segment whose file may be deleted now, or 0. It is the same one until `deleting` is cleared. */
uint64_t records_next_deletion(struct hf_records *r);

#endif
