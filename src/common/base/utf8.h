/* utf8.h: validation and decoding of UTF-8 (RFC 3629). */
#ifndef HF_BASE_UTF8_H
#define HF_BASE_UTF8_H

#include "base/buf.h"

/* Returns the length of the first character of a non-empty text and stores its code point. If the text does not begin
 * with a valid character, returns 0 and stores the first byte. */
size_t hf_utf8_decode(struct hf_slice text, uint32_t *code);
/* The length of the longest prefix that is valid UTF-8. */
size_t hf_utf8_valid_len(struct hf_slice text);
/* Whether a character can forge or reorder lines on a display: the C0 and C1 controls, DEL, the line and paragraph
 * separators, and the characters with the Unicode property Bidi_Control. */
bool hf_utf8_is_control(uint32_t code);

#endif
