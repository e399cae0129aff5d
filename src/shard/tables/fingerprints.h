/* fingerprints.h: detects that two paths of a command reach different pages with the same sum (R696).
 *
 * A fingerprint is the XOR of the hashes of all pages that a path has changed, before and after each change. It depends
 * only on the resulting pages. The hash has a secret key, which has no effect on any result. */
#ifndef HF_TABLES_FINGERPRINTS_H
#define HF_TABLES_FINGERPRINTS_H

#include "base/table.h"
#include "engine/engine.h"

#define FINGERPRINT_BYTES 16u

/* Zeroed at the start of the command. */
struct fingerprint {
    uint8_t bytes[FINGERPRINT_BYTES];
};

/* Those of one command. A zeroed one is empty. */
struct fingerprints {
    struct hf_table by_sum;
    uint8_t key[FINGERPRINT_BYTES];
};

/* Like hf_engine_take, and updates the fingerprint of the path. Returns HF_E_INVALID if an earlier call has reached
 * other pages with the same sum. */
HF_MUST_CHECK int fingerprints_take(struct fingerprints *all, struct hf_engine *engine, struct fingerprint *path,
                                    struct hf_engine_change *out);
void fingerprints_free(struct fingerprints *all);

#endif
