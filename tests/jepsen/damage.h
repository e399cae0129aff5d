/* damage.h: one damaged place in the files of a node, running or stopped. */
#ifndef HF_JEPSEN_DAMAGE_H
#define HF_JEPSEN_DAMAGE_H

#include "base/buf.h"
#include "base/util.h"

enum hj_harm {
    HJ_HARM_FLIP = 0,
    HJ_HARM_ZERO,
    HJ_HARM_MISDIRECT, /* a block is overwritten with another block of the file */
    HJ_HARM_LOSE,      /* a block gets back the content that it had when the target was chosen */
    HJ_HARM_CUT,       /* the end of the file is lost */
    HJ_HARMS,
};
extern const char *const hj_harm_names[HJ_HARMS];

struct hj_target {
    char path[512];
    const char *name;      /* relative to the data directory */
    struct hf_buf earlier; /* the content when it was chosen */
    size_t used;           /* of that, without the zeroes at its end */
};

/* Chooses a file of the data directory. *t is zeroed before, and freed whatever the result. False: all are empty. */
bool hj_target_choose(struct hj_target *t, const char *dir, struct hf_prng *rng);
/* False if the file is gone or no byte would change. */
bool hj_target_harm(const struct hj_target *t, enum hj_harm harm, struct hf_prng *rng, size_t *offset);
void hj_target_free(struct hj_target *t);

#endif
