/* internal.h: declarations private to this folder. */
#ifndef HF_OBJECT_INTERNAL_H
#define HF_OBJECT_INTERNAL_H

#include "object/object.h"

#include <curl/curl.h>

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define NAME_CHARS   ALPHANUMERIC "-._"

/* object.c */
/* Sets call->why and returns err. */
int object_fail(struct hf_object_call *call, int err, const char *format, ...) __attribute__((format(printf, 3, 4)));
bool object_is_canceled(const struct hf_object_call *call);
/* Whether the text is a name, or with is_prefix the beginning of one. */
bool object_is_name(const char *text, bool is_prefix);
/* Returns 0, or fails the call. */
int object_check_name(const char *name, bool is_prefix, struct hf_object_call *call);
/* Reads the next piece of a source, at most to its end. Fails the call if it was canceled or the source fails. */
int object_read_source(const struct hf_object_source *source, uint64_t offset, struct hf_slice *out,
                       struct hf_object_call *call);

/* listing.c: one page of a listing */
struct object_page {
    struct hf_object_item *items; /* the page owns the names */
    size_t n, cap;
    char *token; /* requests the next page from S3; NULL on the last one */
};

void object_page_add(struct object_page *page, char *name, uint64_t size);
/* Sorts the items, and drops all but the first n_max. */
void object_page_sort(struct object_page *page, size_t n_max);
void object_page_free(struct object_page *page);
/* Parses a response to ListObjectsV2 into an empty page. Returns false if it is malformed. */
bool object_page_parse(struct object_page *page, struct hf_slice xml);
/* Returns the decoded text of the first element of that name, which the caller frees, or NULL. */
char *object_xml_text(struct hf_slice xml, const char *name);

/* url.c: the place of a store in S3 */
struct object_location {
    char *bucket_url; /* without a final "/" */
    char *prefix;     /* "", or ends with "/" */
};

/* No string of `config` is NULL. Returns NULL, or what is wrong; the caller frees the strings in both cases. */
const char *object_locate(const struct hf_object_config *config, struct object_location *out);
/* Returns SCHEME://HOST[:PORT] of an http or https URL in lower case and without a default port, which the caller
 * frees. Returns NULL for any other text. */
char *object_origin(const char *url);
const char *object_amazon_domain(const char *region);

/* keys.c */
struct object_keys {
    char *access, *secret; /* NULL = requests are not signed */
    char *token;           /* NULL = none */
    int64_t expires_ms;    /* of the wall clock; 0 = unknown */
};

/* Copies the strings. NULL and "" are equivalent. */
struct object_keys object_keys_of(const char *access, const char *secret, const char *token);
void object_keys_free(struct object_keys *keys);
/* These return NULL, or what is wrong. The caller frees `out` in both cases. */
const char *object_keys_check(const struct object_keys *keys);
const char *object_keys_from_json(struct hf_slice text, struct object_keys *out);
const char *object_keys_from_xml(struct hf_slice xml, struct object_keys *out);
/* The format of ~/.aws/credentials, or JSON. `text` comes from hf_text_read, and is changed. */
const char *object_keys_from_file(char *text, const char *profile, struct object_keys *out);

/* issuer.c: a source of keys. Strings that do not apply are NULL. */
struct object_issuer {
    enum { ISSUER_FIXED, ISSUER_FILE, ISSUER_CONTAINER, ISSUER_WEB_IDENTITY, ISSUER_INSTANCE } kind;
    struct object_keys keys; /* FIXED */
    char *url, *ca_file;
    char *path;  /* of the file with the keys, or with the token for the service */
    char *token; /* for the service, unless there is a path */
    char *role;
    char *name; /* of the profile, or of the role's session */
};

/* No string of `config` is NULL. Returns NULL, or what is wrong; the caller frees `out` in both cases. */
const char *object_issuer_choose(const struct hf_object_config *config, struct object_issuer *out);
void object_issuer_free(struct object_issuer *issuer);

/* sign.c */
struct object_header {
    const char *name;  /* NULL ends a list */
    const char *value; /* NULL = the request lacks this header */
};

struct object_signing {
    const char *method, *region;
    const char *target;                  /* the path and the query, in the canonical order and encoding */
    const struct object_header *headers; /* sorted without regard to case */
    const char *time, *sha256;           /* as in x-amz-date and x-amz-content-sha256 */
};

/* Returns the value of the header Authorization, which the caller frees, or NULL if OpenSSL fails. */
char *object_sign(const struct object_signing *request, const struct object_keys *keys);

/* http.c */
int64_t object_wall_ms(void);
int64_t object_boot_ms(void);
/* Returns 0 after this time, or fails the call when it is canceled. */
int object_pause(int64_t ms, struct hf_object_call *call);
/* Appends the text in the canonical percent-encoding of AWS. A path keeps its slashes. */
void object_put_encoded(struct hf_buf *out, const char *text, bool is_path);
/* These two return whether the same request may succeed later. */
bool object_is_transient_status(long status);
bool object_is_transient_failure(CURLcode rc);
/* Sets the options that all requests have. `ca_file` may be NULL. */
void object_prepare_request(CURL *easy, const char *url, const char *ca_file, struct hf_object_call *call);

/* credentials.c: the current keys of an issuer. Thread-safe. */
struct object_credentials;

/* Takes over the content of `issuer`. */
struct object_credentials *object_credentials_new(struct object_issuer *issuer);
void object_credentials_free(struct object_credentials *c);
/* Copies the keys to `out`, after renewing them if that is due or the store has rejected them. HF_E_CONN and
 * HF_E_TIMEOUT are transient errors. */
int object_credentials_get(struct object_credentials *c, bool is_rejected, struct object_keys *out,
                           struct hf_object_call *call);
bool object_credentials_are_renewable(const struct object_credentials *c);

/* directory.c */
struct hf_object_store *object_open_directory(struct hf_fs *fs, const char *path, bool is_for_group);

/* s3.c. Takes over the content of `issuer`. */
struct hf_object_store *object_open_s3(const struct hf_object_config *config, const struct object_location *location,
                                       struct object_issuer *issuer);

#endif
