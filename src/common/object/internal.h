/* internal.h: declarations private to this folder. */
#ifndef HF_OBJECT_INTERNAL_H
#define HF_OBJECT_INTERNAL_H

#include "object/object.h"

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

/* directory.c */
struct hf_object_store *object_open_directory(struct hf_fs *fs, const char *path, bool is_for_group);

/* s3.c. Returns NULL, or the reason for a failure. */
const char *object_open_s3(const struct hf_object_config *config, const struct object_location *location,
                           struct hf_object_store **out);

#endif
