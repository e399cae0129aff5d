/* remote.h: the part of the segment table and of a node's files that concerns the tier. */
#ifndef HF_RECORDS_REMOTE_H
#define HF_RECORDS_REMOTE_H

#include "records/records.h"

/* ---- the state; as the functions of the segment table -------------------------------------------- */

/* Gives a segment this object and makes it UPLOADING, unless it is REMOTE or has the object already. Its previous
 * object is abandoned. */
void hf_segment_name_object(struct hf_store *s, uint64_t version, uint64_t segment, const char *object);
/* Advances a segment that has an object to UPLOADED or REMOTE. changes may be NULL. */
void hf_segment_advance(struct hf_store *s, struct hf_records_changes *changes, uint64_t version, uint64_t segment,
                        enum hf_segment_place place);

/* Returns false if there is no such segment, or it is empty. */
bool hf_segment_last_block(struct hf_store *s, uint64_t segment, struct hf_block *out);

/* Makes a segment LOCAL, without abandoning its object. For a restore that has the files of all segments, and before
 * a shard drops the segment of another. */
void hf_segment_make_local(struct hf_store *s, uint64_t version, uint64_t segment);

/* Leaves a segment that no partition has any more to hf_segments_reap. Returns true if no other one is waiting. */
bool hf_segment_condemn(struct hf_store *s, uint64_t version, uint64_t segment);
/* Drops at most n_max of those segments. Returns how many were waiting before. */
uint64_t hf_segments_reap(struct hf_store *s, struct hf_records_changes *changes, uint64_t version, uint64_t n_max);

/* An object that no segment uses any more, and that remains to be deleted. */
struct hf_abandoned_object {
    int64_t since_ms; /* log time */
    char name[HF_SEGMENT_OBJECT_BYTES];
};
/* Gets the first abandoned object after `after` in the order of (since_ms, name), or the oldest if that is NULL. The
 * two may be the same. Returns false if there is none. */
bool hf_abandoned_next(struct hf_store *s, const struct hf_abandoned_object *after, struct hf_abandoned_object *out);
uint64_t hf_abandoned_count(struct hf_store *s);
void hf_abandoned_clear(struct hf_store *s, uint64_t version);
/* Does nothing if the object is not listed. */
void hf_abandoned_remove(struct hf_store *s, uint64_t version, const struct hf_abandoned_object *object);

/* ---- a running node ------------------------------------------------------------------------------ */

/* How long a read waits for the tier. A block that is late has the error HF_E_AGAIN; the tier continues to load it. */
struct hf_remote_wait {
    uint32_t ms;   /* 0 = until the tier answers or fails */
    bool is_fixed; /* otherwise `ms` includes the time for which the tier has already been unresponsive */
};
/* Like hf_records_read, for a client that can repeat the read, and may continue with the next blocks. */
void hf_records_read_within(struct hf_records *r, struct hf_records_read *read, struct hf_remote_wait wait);

/* A block that the local files did not provide. */
struct hf_remote_read {
    const struct hf_block *block;
    uint8_t *into;                  /* has room for the block */
    const struct hf_segment *known; /* see hf_records_read_remote; or NULL */
    struct hf_remote_wait wait;
    uint64_t account; /* as in struct hf_job */
    /* Results. */
    enum hf_segment_place place; /* REMOTE also if there is no such segment */
    int err;                     /* for UPLOADED and REMOTE: 0 if `into` has the block and its hash is right */
    void *impl;                  /* private */
};
/* Returns the request to its owner. Must not be called from within `read`. */
void hf_remote_read_done(struct hf_remote_read *read);

/* Like hf_records_read, for blocks of one segment that is REMOTE in a copy of the state. They are read from its object
 * even if the segment has been dropped since, which works until tier-grace is over. `known` must stay valid until cb.
 */
void hf_records_read_remote(struct hf_records *r, struct hf_records_read *read, const struct hf_segment *known);

struct hf_remote {
    void (*read)(void *data, struct hf_remote_read *read);
    /* hf_records_next_spare has a new result. */
    void (*on_spare)(void *data);
    void *data;
};
/* NULL detaches the tier, which must still complete its reads before the state is closed. */
void hf_records_set_remote(struct hf_records *r, const struct hf_remote *remote);

/* Removes and returns a segment that the committed state has as REMOTE and whose file may exist, or returns 0. */
uint64_t hf_records_next_spare(struct hf_records *r);
enum hf_spare_fate {
    HF_SPARE_DELETE, /* after its last reader */
    HF_SPARE_LATER,  /* the segment goes to the end of the queue */
    HF_SPARE_KEEP,   /* until the segment is dropped or the node starts again */
};
/* Decides about the file of the segment that was returned last. Does nothing if the store was replaced meanwhile. */
void hf_records_end_spare(struct hf_records *r, enum hf_spare_fate fate);

#endif
