/* fuzz_psync.c: what a primary sends after PSYNC must give the same result however it is split, and the unconsumed
 * input must stay short. The first byte is the size of the parts. */
#include "fuzz.h"

#include "base/assert.h"
#include "follow/psync.h"

#define REST_MAX 1024u

static void parse(struct hf_slice all, size_t step, struct hf_buf *trace)
{
    enum follow_psync_event event = FOLLOW_PSYNC_MORE;
    struct follow_psync psync = {0};
    struct hf_buf input = {0};

    for (size_t at = 0; at < all.len && event == FOLLOW_PSYNC_MORE; at += step) {
        struct hf_reader in;
        struct hf_slice bytes;

        HF_ASSERT(input.len < REST_MAX);
        hf_buf_put(&input, all.ptr + at, all.len - at < step ? all.len - at : step);
        in = hf_reader(hf_buf_slice(&input));
        do {
            event = follow_psync_next(&psync, &in, &bytes);
            if (event == FOLLOW_PSYNC_SNAPSHOT || event == FOLLOW_PSYNC_STREAM)
                hf_buf_put(trace, bytes.ptr, bytes.len);
            else if (event != FOLLOW_PSYNC_MORE)
                hf_buf_printf(trace, "<%d %s %llu>", (int)event, psync.id, (unsigned long long)psync.offset);
        } while (event != FOLLOW_PSYNC_MORE && event != FOLLOW_PSYNC_REFUSED && event != FOLLOW_PSYNC_INVALID);
        hf_buf_consume(&input, input.len - hf_reader_left(&in));
    }
    hf_buf_free(&input);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_buf whole = {0}, split = {0};

    if (size == 0)
        return 0;
    parse(hf_slice(data + 1, size - 1), size, &whole);
    parse(hf_slice(data + 1, size - 1), data[0] + 1u, &split);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&whole), hf_buf_slice(&split)));
    hf_buf_free(&whole);
    hf_buf_free(&split);
    return 0;
}
