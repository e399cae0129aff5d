/* object.h: a store of objects, in a directory or in a bucket of an S3-compatible service.
 *
 * All functions block, and any number of threads may call them at once. A request to a service is repeated for a few
 * seconds after a transient error, and fails with HF_E_TIMEOUT if the service stops responding. The caller must check
 * the bytes that it reads. */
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

/* A source of these bytes. The slice itself must stay valid too. */
struct hf_object_source hf_object_source_of(struct hf_slice *bytes);

/* An object or a folder in a listing. */
struct hf_object_item {
    const char *name; /* the whole name; that of a folder ends with "/". Other programs may have chosen any bytes */
    uint64_t size;
    bool is_folder;
};

/* Returns 0 to continue. Any other value ends the listing and becomes its result. It may use the store. */
typedef int hf_object_visit(void *data, const struct hf_object_item *item);

/* A name has parts of letters, digits and "-._", separated by "/". No part begins with ".". Folders need not be
 * created or removed. */
struct hf_object_store {
    /* Creates or replaces an object atomically and durably. After an error, the object may still appear. */
    HF_MUST_CHECK int (*put)(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                             struct hf_object_call *call);
    /* Like put, but returns HF_E_EXISTS if the object exists: of concurrent calls on any machines, at most one
     * succeeds. The existing object may be the caller's own, even that of this call, if a reply was lost. HF_E_AGAIN
     * means that concurrent requests interfered. Some services ignore the condition, which only a test reveals. */
    HF_MUST_CHECK int (*create)(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                                struct hf_object_call *call);
    /* Appends the bytes from `offset` on to `out`: n_max of them (at least 1; SIZE_MAX for all), or fewer at the end of
     * the object. Stores the size of the whole object in *size, unless that is NULL. Returns HF_E_NOENT without the
     * object. Appends nothing after an error. */
    HF_MUST_CHECK int (*read)(struct hf_object_store *store, const char *name, uint64_t offset, size_t n_max,
                              struct hf_buf *out, uint64_t *size, struct hf_object_call *call);
    /* Visits the objects and folders whose names begin with `prefix` and have no further "/" (except that which ends a
     * folder's name), in byte order, with bounded memory. `prefix` is "", "a/b/" or "a/b/c-". If `after` is not NULL,
     * only greater names are visited. A folder that does not exist is empty, but a missing directory or bucket is an
     * error (HF_E_IO). Names that begin with "." are omitted. In a directory, a folder may be listed although it is
     * empty. */
    HF_MUST_CHECK int (*list)(struct hf_object_store *store, const char *prefix, const char *after,
                              hf_object_visit *visit, void *data, struct hf_object_call *call);
    /* Reads exactly n bytes, at least one. Returns HF_E_NOENT without the object, and HF_E_CORRUPT if it is shorter. */
    HF_MUST_CHECK int (*get)(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
                             struct hf_object_call *call);
    /* Succeeds if the object does not exist. */
    HF_MUST_CHECK int (*remove)(struct hf_object_store *store, const char *name, struct hf_object_call *call);
    /* Deletes what the store itself keeps in a top-level folder that has no objects left, and the folder. Ignores
     * errors. NULL if nothing remains of such a folder. */
    void (*remove_folder)(struct hf_object_store *store, const char *name, struct hf_object_call *call);
    void (*close)(struct hf_object_store *store);
};

/* NULL and "" are equivalent. */
struct hf_object_config {
    /* An absolute path, file://PATH, s3://BUCKET[/PREFIX], or http[s]://HOST[:PORT][/BUCKET][/PREFIX]. The last form
     * can be listed only if it has the bucket in its path, or an Amazon host. A directory must exist
     * when it is used; it is never created, because it may be a file system that is not mounted. */
    const char *url;
    const char *region;                  /* "" = us-east-1 */
    const char *access_key, *secret_key; /* "" = see `credentials` */
    const char *ca_file;                 /* "" = the system's certificates */
    const char *endpoint;                /* for s3://: [http[s]://]HOST[:PORT]; "" = Amazon S3 in the region */
    const char *session_token;           /* of temporary credentials */
    /* The source of the keys, without an access key: "instance", "container", "web-identity", the absolute path of a
     * file, or "none" for requests that are not signed. "" = the source that the AWS_* variables select, or none. */
    const char *credentials;
    bool is_for_group; /* the owner's group may read the files of a directory */
};

/* Checks the configuration. Accesses neither the directory nor the network. */
HF_MUST_CHECK int hf_object_store_open(struct hf_fs *fs, const struct hf_object_config *config,
                                       struct hf_object_store **out, char *why, size_t why_size);
/* Whether the configuration or the environment selects any credentials. */
bool hf_object_has_credentials(const struct hf_object_config *config);
/* Returns the service that an s3:// URL is sent to, in a form that does not depend on its spelling, or "" for Amazon S3
 * and for all other URLs. The caller frees it. */
char *hf_object_endpoint(const struct hf_object_config *config);

#endif
