/* fuzz_scram.c: the two messages of a SCRAM client, separated by a line feed. No proof is valid for keys of zeros. */
#include "fuzz.h"

#include "base/assert.h"
#include "kafka/scram.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t stored[HF_VERIFIER_SALT_BYTES + sizeof(struct hf_verifier)];
    const uint8_t *end = size != 0 ? memchr(data, '\n', size) : NULL;
    struct hf_slice first = hf_slice(data, end != NULL ? (size_t)(end - data) : size);
    struct hf_buf user = {0}, challenge = {0}, out = {0};

    if (hf_scram_read_first(first, &user)) {
        HF_ASSERT(user.len != 0 && user.len < first.len);
        hf_scram_challenge(first, "server", hf_slice(stored, HF_VERIFIER_SALT_BYTES), HF_SCRAM_ITERATIONS, &challenge);
        for (enum hf_scram_hash hash = HF_SCRAM_SHA_256; end != NULL && hash <= HF_SCRAM_SHA_512; hash++) {
            struct hf_scram_exchange e = {hash, first, hf_buf_slice(&challenge), hf_slice(stored, sizeof stored)};

            HF_ASSERT(hf_scram_verify(&e, hf_slice(end + 1, size - first.len - 1), &out) == NULL && out.len == 0);
        }
    }
    hf_buf_free(&user);
    hf_buf_free(&challenge);
    return 0;
}
