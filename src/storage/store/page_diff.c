/* page_diff.c: sums and differences of pages; see pages.h. */
#include "store/pages.h"

#include "base/hash.h"
#include "base/util.h"

#include <string.h>

#define WORD_BYTES 8u
#define SKIP_BYTES 160u /* equal ranges are skipped in steps of this size */

static const uint8_t zeros[HF_PAGE_BYTES];

static void add_page(struct hf_pages_sum *sum, uint32_t number, const uint8_t *bytes, uint64_t sign)
{
    uint8_t both[20];
    struct hf_hash128 h;

    if (!bytes || memcmp(bytes, zeros, HF_PAGE_BYTES) == 0)
        return;
    h = hf_hash128(bytes, HF_PAGE_BYTES);
    hf_store_u64(both, h.low64);
    hf_store_u64(both + 8, h.high64);
    hf_store_u32(both + 16, number);
    h = hf_hash128(both, sizeof both);
    sum->half[0] += sign * h.low64;
    sum->half[1] += sign * h.high64;
}

void hf_pages_sum_change(struct hf_pages_sum *sum, uint32_t number, const uint8_t *before, const uint8_t *after)
{
    add_page(sum, number, before, UINT64_MAX);
    add_page(sum, number, after, 1);
}

static bool is_word_equal(const uint8_t *a, const uint8_t *b, size_t at)
{
    return memcmp(a + at, b + at, WORD_BYTES) == 0;
}

/* The offset of the first word from `at` on that differs, or HF_PAGE_BYTES. */
static size_t skip_equal(const uint8_t *a, const uint8_t *b, size_t at)
{
    while (at + SKIP_BYTES <= HF_PAGE_BYTES && memcmp(a + at, b + at, SKIP_BYTES) == 0)
        at += SKIP_BYTES;
    while (at < HF_PAGE_BYTES && is_word_equal(a, b, at))
        at += WORD_BYTES;
    return at;
}

/* A run is a sequence of words that differ, without the equal bytes at its ends. */
void hf_pages_diff(struct hf_buf *out, struct hf_pages_sum *sum, uint32_t number, const uint8_t *before,
                   const uint8_t *after)
{
    const uint8_t *old = before ? before : zeros;
    size_t at = skip_equal(old, after, 0), count_at = out->len + 4;
    uint16_t n_runs = 0;

    if (at == HF_PAGE_BYTES)
        return;
    hf_pages_sum_change(sum, number, before, after);
    hf_buf_put_u32(out, number);
    hf_buf_put_u16(out, 0);
    for (; at < HF_PAGE_BYTES; at = skip_equal(old, after, at), n_runs++) {
        size_t first = at, end;

        while (at < HF_PAGE_BYTES && !is_word_equal(old, after, at))
            at += WORD_BYTES;
        while (old[first] == after[first])
            first++;
        for (end = at; old[end - 1] == after[end - 1];)
            end--;
        hf_buf_put_u16(out, (uint16_t)first);
        hf_buf_put_u16(out, (uint16_t)(end - first));
        hf_buf_put(out, after + first, end - first);
    }
    hf_store_u16(out->data + count_at, n_runs);
}

bool hf_pages_diff_next(struct hf_reader *in, uint32_t *number, struct hf_slice *runs)
{
    struct hf_reader first_run;
    unsigned n_runs;

    if (in->failed || hf_reader_left(in) == 0)
        return false;
    *number = hf_read_u32(in);
    n_runs = hf_read_u16(in);
    first_run = *in;
    for (; n_runs != 0 && !in->failed; n_runs--) {
        size_t offset = hf_read_u16(in), len = hf_read_u16(in);

        (void)hf_read_bytes(in, len);
        in->failed = in->failed || offset + len > HF_PAGE_BYTES;
    }
    in->failed = in->failed || *number == 0;
    if (!in->failed)
        *runs = hf_read_bytes(&first_run, hf_reader_left(&first_run) - hf_reader_left(in));
    return !in->failed;
}
