/* extract.h: builds a new database from a part of a held one. Both are accessed as stores, so the work depends on the
 * size of the part, and no other byte can reach the new file (R645). The functions block; any thread. */
#ifndef HF_INSPECT_EXTRACT_H
#define HF_INSPECT_EXTRACT_H

#include "inspect/scrub.h"

struct hf_extraction {
    struct hf_store *from; /* for reading */
    struct hf_store *to;   /* within an entry, with the log time, clock offset and feature level of `from` */
    char *why;
    size_t why_size;
    /* private */
    const struct hf_throttle *throttle;
    const atomic_bool *is_canceled;
    uint64_t bytes; /* committed so far */
    int err;
};

/* Call it after each change of `to`, to keep the memory bounded. It may begin a new entry, and does not call `from`.
 * Returns false after an error of either store, a cancellation, or if the disk is too full. */
bool hf_extraction_step(struct hf_extraction *x);

struct hf_extract_spec {
    /* Returns 0, also after hf_extraction_step has failed, or an hf_err with a reason in x->why. */
    int (*fill)(struct hf_extraction *x, const char *name);
    char name[HF_USER_NAME_MAX + 1];
};

/* Like hf_store_hold_prepare for a clean copy: afterwards h reads the new file, which the caller deletes in any case.
 * It has the index and the term of the held state, and no configuration. */
HF_MUST_CHECK int hf_store_hold_extract(struct hf_store_hold *h, const char *path, const struct hf_extract_spec *part,
                                        struct hf_throttle *t, char *why, size_t why_size);
/* The same for a tool that has opened a closed file. The new file is closed, and the caller deletes it in any case. */
HF_MUST_CHECK int hf_store_extract(struct hf_store *from, const char *path, const struct hf_extract_spec *part,
                                   const atomic_bool *is_canceled, char *why, size_t why_size);

#endif
