/* page_set.h: a set of page numbers, with one bit for each. A zeroed hf_buf is an empty set. */
#ifndef HF_STORE_PAGE_SET_H
#define HF_STORE_PAGE_SET_H

#include "base/buf.h"

static inline bool page_set_has(const struct hf_buf *set, uint64_t number)
{
    return number / 8 < set->len && (set->data[number / 8] >> number % 8 & 1) != 0;
}

static inline void page_set_add(struct hf_buf *set, uint32_t number)
{
    size_t len = number / 8 + 1;

    if (len > set->len) {
        memset(hf_buf_reserve(set, len - set->len), 0, len - set->len);
        set->len = len;
    }
    set->data[number / 8] |= (uint8_t)(1u << number % 8);
}

static inline void page_set_remove(struct hf_buf *set, uint64_t number)
{
    if (number / 8 < set->len)
        set->data[number / 8] &= (uint8_t)~(1u << number % 8);
}

/* Returns the lowest member above `number`, or 0. */
static inline uint32_t page_set_next(const struct hf_buf *set, uint32_t number)
{
    for (uint64_t n = (uint64_t)number + 1; n / 8 < set->len; n = set->data[n / 8] != 0 ? n + 1 : n / 8 * 8 + 8)
        if (page_set_has(set, n))
            return (uint32_t)n;
    return 0;
}

#endif
