/* base64.h: base64 with the standard alphabet of RFC 4648. */
#ifndef HF_BASE_BASE64_H
#define HF_BASE_BASE64_H

#include "base/buf.h"

/* Appends the text for less than 1 GiB of bytes. */
void hf_base64_encode(struct hf_buf *out, struct hf_slice bytes, bool is_padded);
/* Appends the bytes, or returns false. Padding is optional, and white space is an error. */
bool hf_base64_decode(struct hf_buf *out, struct hf_slice text);

#endif
