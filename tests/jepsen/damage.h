/* damage.h: damages one place in the files of a running or stopped node. */
#ifndef HF_JEPSEN_DAMAGE_H
#define HF_JEPSEN_DAMAGE_H

#include "base/buf.h"
#include "base/util.h"

enum hj_harm {
    HJ_HARM_FLIP = 0,
    HJ_HARM_ZERO,
    HJ_HARM_MISDIRECT, /* a block is overwritten with another block of the file */
    HJ_HARM_LOSE,      /* a block reverts to the content that it had when the target was chosen */
    HJ_HARM_CUT,       /* the end of the file is lost */
    HJ_HARMS,
};
extern const char *const hj_harm_names[HJ_HARMS];

struct hj_target {
    char path[512];
    const char *name;      /* relative to the data directory */
    struct hf_buf earlier; /* the content when it was chosen */
    size_t used;           /* its length without trailing zeroes */
};

/* Chooses a file of the data directory; returns false if all are empty. The caller zeroes *t first, and frees it
 * whatever the result. */
bool hj_target_choose(struct hj_target *t, const char *dir, struct hf_prng *rng);
/* Returns false if the file is gone or no byte would change. */
bool hj_target_harm(const struct hj_target *t, enum hj_harm harm, struct hf_prng *rng, size_t *offset);
void hj_target_free(struct hj_target *t);

#endif
