/* conditional.h: what SET and DELEX can ask of the string that a key holds before they do anything: IFEQ and IFNE
 * compare its value, IFDEQ and IFDNE its digest. Private to the folder. */
#ifndef HF_TYPES_CONDITIONAL_H
#define HF_TYPES_CONDITIONAL_H

#include "command/command.h"
#include "command/ops.h"
#include "store/long.h"

#define HF_SET_BY_VALUE  ((unsigned)(HF_SET_IFEQ | HF_SET_IFNE))
#define HF_SET_BY_DIGEST ((unsigned)(HF_SET_IFDEQ | HF_SET_IFDNE))
#define HF_SET_COMPARES  (HF_SET_BY_VALUE | HF_SET_BY_DIGEST)

/* The one of these flags that argument i names, 0 when it names none. */
unsigned hf_arg_comparison(const struct hf_args *args, uint32_t i);
/* Whether this can be compared with. Of a digest the payload has the 16 digits. If not, the plan was refused. */
bool hf_plan_may_compare(struct hf_plan *plan, unsigned comparison, struct hf_slice with);
/* string: NULL when there is none, which differs from every value and digest. */
bool hf_apply_compare(struct hf_apply_ctx *cx, unsigned comparison, const struct hf_string *string,
                      struct hf_slice with);

#endif
