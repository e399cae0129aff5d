/* internal.h: declarations private to this folder. */
#ifndef HF_OBJECT_INTERNAL_H
#define HF_OBJECT_INTERNAL_H

#include "object/object.h"

/* object.c */
/* Sets call->why and returns err. */
int object_fail(struct hf_object_call *call, int err, const char *format, ...) __attribute__((format(printf, 3, 4)));
bool object_is_canceled(const struct hf_object_call *call);
/* Returns 0, or fails the call. */
int object_check_name(const char *name, struct hf_object_call *call);
/* Reads the next piece of a source, at most to its end. Fails the call if it was canceled or the source fails. */
int object_read_source(const struct hf_object_source *source, uint64_t offset, struct hf_slice *out,
                       struct hf_object_call *call);

/* directory.c */
struct hf_object_store *object_open_directory(struct hf_fs *fs, const char *path);

/* s3.c. No string of `config` is NULL. Returns NULL, or the reason for a failure. */
const char *object_open_s3(const struct hf_object_config *config, struct hf_object_store **out);

#endif
