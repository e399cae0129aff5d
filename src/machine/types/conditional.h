/* conditional.h: the conditions that SET and DELEX can place on the current string: IFEQ and IFNE compare its value,
 * IFDEQ and IFDNE its digest. Private to the folder. */
#ifndef HF_TYPES_CONDITIONAL_H
#define HF_TYPES_CONDITIONAL_H

#include "command/command.h"
#include "command/ops.h"
#include "store/long.h"

#define HF_SET_BY_VALUE  ((unsigned)(HF_SET_IFEQ | HF_SET_IFNE))
#define HF_SET_BY_DIGEST ((unsigned)(HF_SET_IFDEQ | HF_SET_IFDNE))
#define HF_SET_COMPARES  (HF_SET_BY_VALUE | HF_SET_BY_DIGEST)

/* Returns the flag that argument i names, or 0. */
unsigned hf_arg_comparison(const struct hf_args *args, uint32_t i);
/* Validates the operand of a comparison, and refuses the plan if it is invalid. The payload holds a digest as 16
 * hexadecimal digits. */
bool hf_plan_may_compare(struct hf_plan *plan, unsigned comparison, struct hf_slice with);
/* Evaluates the condition. `string` is NULL for an absent key, which differs from every value and digest. */
bool hf_apply_compare(struct hf_apply_ctx *cx, unsigned comparison, const struct hf_string *string,
                      struct hf_slice with);

#endif
