/* gaps.c: see gaps.h. */
#include "batch/gaps.h"

/* Reads the next gap, and limits it to [low, high). Gaps may come from another node, so their order is not assumed. */
static bool next_gap(struct hf_reader *in, int64_t low, int64_t high, int64_t *from, int64_t *until)
{
    while (hf_reader_left(in) >= HF_GAP_BYTES) {
        *from = (int64_t)hf_read_u64(in);
        *until = (int64_t)hf_read_u64(in);
        *from = *from > low ? *from : low;
        *until = *until < high ? *until : high;
        if (*from < *until)
            return true;
    }
    return false;
}

int64_t hf_gaps_distance(struct hf_slice gaps, int64_t from, int64_t until)
{
    int64_t n = from < until ? until - from : 0, begin, end = from;

    for (struct hf_reader in = hf_reader(gaps); next_gap(&in, end, until, &begin, &end);)
        n -= end - begin;
    return n;
}

int64_t hf_gaps_shift(struct hf_slice gaps, int64_t end, int64_t offset, int64_t n)
{
    int64_t rank = hf_gaps_distance(gaps, 0, offset < end ? offset : end), from, until = 0;

    if (n >= hf_gaps_distance(gaps, 0, end) - rank)
        return end;
    if (n == 0)
        return offset;
    offset = rank + n > 0 ? rank + n : 0;
    for (struct hf_reader in = hf_reader(gaps); next_gap(&in, until, end, &from, &until) && from <= offset;)
        offset += until - from;
    return offset;
}
