/* bitmap.h: helpers for the commands on the bits of strings. Private to the folder. Bit 0 is the highest bit of the
 * first byte. Bits beyond the end of a string, and all bits of an absent key, are 0. */
#ifndef HF_TYPES_BITMAP_H
#define HF_TYPES_BITMAP_H

#include "command/args.h"
#include "store/long.h"

#define HF_STRING_BITS_MAX (HF_STRING_BYTES_MAX * 8)
#define HF_ERR_BIT_OFFSET  "ERR bit offset is not an integer or out of range"

/* Parses a bit offset. "#7" means 7 * unit; unit 0 disallows that form. Returns false if the offset is invalid or
 * beyond the maximum string length. */
bool hf_parse_bit_offset(struct hf_slice text, unsigned unit, uint64_t *offset);

/* Look up the string at this key; an absent key has length 0. Return false with an error in out if the key has another
 * type. */
bool hf_bits_may_apply(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_string *string, struct hf_reply *out);
bool hf_bits_may_read(struct hf_read_ctx *cx, struct hf_slice key, struct hf_string *string, bool *is_there,
                      struct hf_reply *out);

#endif
