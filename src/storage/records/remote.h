/* remote.h: the part of the segment table and of a node's files that concerns the tier. */
#ifndef HF_RECORDS_REMOTE_H
#define HF_RECORDS_REMOTE_H

#include "records/records.h"

/* ---- the state; as the functions of the segment table -------------------------------------------- */

/* Gives a LOCAL or UPLOADING segment this object and makes it UPLOADING. Its previous object is abandoned. */
void hf_segment_name_object(struct hf_store *s, uint64_t version, uint64_t segment, const char *object);
/* Advances a segment that has an object to UPLOADED or REMOTE. */
void hf_segment_advance(struct hf_store *s, uint64_t version, uint64_t segment, enum hf_segment_place place);

/* An object that no segment uses any more, and that remains to be deleted. */
struct hf_abandoned_object {
    int64_t since_ms; /* log time */
    char name[HF_SEGMENT_OBJECT_BYTES];
};
/* Gets the first abandoned object after `after` in the order of (since_ms, name), or the oldest if that is NULL. The
 * two may be the same. Returns false if there is none. */
bool hf_abandoned_next(struct hf_store *s, const struct hf_abandoned_object *after, struct hf_abandoned_object *out);
/* Does nothing if the object is not listed. */
void hf_abandoned_remove(struct hf_store *s, uint64_t version, const struct hf_abandoned_object *object);

/* ---- a running node ------------------------------------------------------------------------------ */

/* A block that the local files did not provide. */
struct hf_remote_read {
    const struct hf_block *block;
    uint8_t *into; /* has room for the block */
    /* Results. */
    enum hf_segment_place place; /* LOCAL also if there is no such segment */
    int err;                     /* for UPLOADED and REMOTE: 0 if `into` has the block and its hash is right */
    void *impl;                  /* private */
};
/* Returns the request to its owner. Must not be called from within `read`. */
void hf_remote_read_done(struct hf_remote_read *read);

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
/* Deletes the file of such a segment after its last reader. */
void hf_records_delete_spare(struct hf_records *r, uint64_t segment);

#endif
