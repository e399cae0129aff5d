/* limit.h: the size of keys and values and its limit, as of the last entry whose effects were reported. Loop thread. */
#ifndef HF_APPLY_LIMIT_H
#define HF_APPLY_LIMIT_H

#include "apply/apply.h"
#include "command/limit.h"
#include "store/size.h"

/* Both take O(1). They change before the callbacks of the entries that changed them. */
struct hf_size hf_state_size(const struct hf_state *st);
const struct hf_limit *hf_state_limit(const struct hf_state *st);

#endif
