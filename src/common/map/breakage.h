/* breakage.h: the kinds of the examples (base/examples.h) by which a node with one shard records the commands that
 * would fail with several. The bits are stored in a file. */
#ifndef HF_MAP_BREAKAGE_H
#define HF_MAP_BREAKAGE_H

#include "base/examples.h"
#include "map/slots.h"

enum hf_breaks {
    HF_BREAKS_SPREAD = 1 << HF_UNTAGGED_SPREAD,
    HF_BREAKS_TOGETHER = 1 << HF_UNTAGGED_TOGETHER,
    HF_BREAKS_ALWAYS = HF_BREAKS_SPREAD | HF_BREAKS_TOGETHER,
    HF_BREAKS_UNLESS_DIVIDED = 1 << 2, /* it works with `cross-slot parts` */
    HF_BREAKS_PERHAPS = 1 << 3,        /* it is only worth a warning */
};

/* The choice under which an example of this kind is explained. */
static inline enum hf_untagged hf_breaks_choice(unsigned kind)
{
    return kind & HF_BREAKS_TOGETHER ? HF_UNTAGGED_TOGETHER : HF_UNTAGGED_SPREAD;
}

#endif
