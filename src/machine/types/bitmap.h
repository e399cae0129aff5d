/* bitmap.h: what the commands on bits of strings share. Private to the folder. Bit 0 is the highest one of the first
 * byte. Behind the end of a string, and where no key is, all bits are 0. */
#ifndef HF_TYPES_BITMAP_H
#define HF_TYPES_BITMAP_H

#include "command/args.h"
#include "store/long.h"

#define HF_STRING_BITS_MAX (HF_STRING_BYTES_MAX * 8)
#define HF_ERR_BIT_OFFSET  "ERR bit offset is not an integer or out of range"

/* The number of a bit. unit: "#7" stands for 7 times as many bits; 0 = it is not allowed. False: the longest string has
 * no such bit. */
bool hf_parse_bit_offset(struct hf_slice text, unsigned unit, uint64_t *offset);

/* The string at this key, without a length if there is none. False with the error in out: the key holds something else.
 */
bool hf_bits_may_apply(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_string *string, struct hf_reply *out);
bool hf_bits_may_read(struct hf_read_ctx *cx, struct hf_slice key, struct hf_string *string, bool *is_there,
                      struct hf_reply *out);

#endif
