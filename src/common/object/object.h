/* object.h: a store of immutable objects, in a directory or in a bucket of an S3-compatible service.
 *
 * All functions block, and any number of threads may call them at once. None of them retries or lists objects. The
 * caller must check the bytes that it reads. */
#ifndef HF_OBJECT_OBJECT_H
#define HF_OBJECT_OBJECT_H

#include "base/buf.h"
#include "base/fs.h"

#include <stdatomic.h>

#define HF_OBJECT_BYTES_MAX (UINT64_C(5) << 30) /* the limit of S3 for one request */

/* The context of one operation. */
struct hf_object_call {
    const atomic_bool *is_canceled; /* once it is true, the operation soon returns HF_E_CANCELED; may be NULL */
    char why[384];                  /* out: the reason for an error, without credentials */
};

/* The content of a new object. It may be read more than once, each time in order from offset 0. */
struct hf_object_source {
    uint64_t length;
    /* Returns at least one of the bytes from this offset on, which must stay valid until the next call. */
    int (*read)(void *data, uint64_t offset, struct hf_slice *out);
    void *data;
};

/* A name consists of letters, digits and "-._", optionally with one "/" after a folder. No part begins with ".". */
struct hf_object_store {
    /* Creates or replaces an object atomically and durably. After an error, the object may still appear. Concurrent
     * calls for one name are not allowed. */
    HF_MUST_CHECK int (*put)(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                             struct hf_object_call *call);
    /* Reads exactly n bytes, at least one. Returns HF_E_NOENT without the object, and HF_E_CORRUPT if it is shorter. */
    HF_MUST_CHECK int (*get)(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
                             struct hf_object_call *call);
    /* Succeeds if the object does not exist. */
    HF_MUST_CHECK int (*remove)(struct hf_object_store *store, const char *name, struct hf_object_call *call);
    void (*close)(struct hf_object_store *store);
};

/* NULL and "" are equivalent. */
struct hf_object_config {
    /* An absolute path, file://PATH, or http[s]://HOST[:PORT][/BUCKET][/PREFIX]. A directory must exist when it is
     * used; it is never created, because it may be a file system that is not mounted. */
    const char *url;
    const char *region;                  /* "" = us-east-1 */
    const char *access_key, *secret_key; /* the only source of credentials; "" = requests are not signed */
    const char *ca_file;                 /* "" = the system's certificates */
};

/* Checks the configuration, and loads libcurl if it is needed. Accesses neither the directory nor the network. */
HF_MUST_CHECK int hf_object_store_open(struct hf_fs *fs, const struct hf_object_config *config,
                                       struct hf_object_store **out, char *why, size_t why_size);

#endif
