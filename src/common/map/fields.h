/* fields.h: splits the texts of this folder. */
#ifndef HF_MAP_FIELDS_H
#define HF_MAP_FIELDS_H

#include "base/buf.h"

/* Removes the first field and its separator from *rest, and returns the field. */
static inline struct hf_slice map_next_field(struct hf_slice *rest, char separator)
{
    const uint8_t *end = rest->len != 0 ? memchr(rest->ptr, separator, rest->len) : NULL;
    struct hf_slice field = hf_slice(rest->ptr, end ? (size_t)(end - rest->ptr) : rest->len);

    *rest = end ? hf_slice(end + 1, rest->len - field.len - 1) : hf_slice("", 0);
    return field;
}

#endif
