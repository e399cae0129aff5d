/* draft.c: the pages that a transaction has written. See draft.h. */
#include "extension/draft.h"

#include <stdlib.h>

#define SLOTS_MIN 32

static uint32_t *slot_of(const struct draft *d, uint32_t number)
{
    size_t mask = d->n_slots - 1, i = (size_t)(number * UINT64_C(0x9e3779b97f4a7c15) >> 32) & mask;

    while (d->slots[i] != 0 && d->numbers[d->slots[i] - 1] != number)
        i = (i + 1) & mask;
    return &d->slots[i];
}

static bool grow(struct draft *d)
{
    size_t n_slots = d->n_slots != 0 ? 2 * d->n_slots : SLOTS_MIN;
    uint32_t *numbers = realloc(d->numbers, n_slots / 2 * sizeof *numbers), *slots;

    if (numbers == NULL)
        return false;
    d->numbers = numbers;
    slots = calloc(n_slots, sizeof *slots);
    if (slots == NULL)
        return false;
    free(d->slots);
    d->slots = slots;
    d->n_slots = n_slots;
    for (uint32_t i = 0; i < d->n; i++)
        *slot_of(d, numbers[i]) = i + 1;
    return true;
}

bool draft_has(const struct draft *d, uint32_t number)
{
    return d->n != 0 && *slot_of(d, number) != 0;
}

int draft_read(struct draft *d, uint32_t number, uint8_t *out)
{
    return spill_read(&d->spill, (uint64_t)(*slot_of(d, number) - 1) * PAGE_BYTES, out, PAGE_BYTES);
}

int draft_write(struct draft *d, uint32_t number, const uint8_t *page)
{
    uint32_t *slot;
    int rc;

    if (d->n == d->n_slots / 2 && !grow(d))
        return SQLITE_IOERR_NOMEM;
    slot = slot_of(d, number);
    rc = spill_write(&d->spill, (uint64_t)(*slot != 0 ? *slot - 1 : d->n) * PAGE_BYTES, page, PAGE_BYTES);
    if (rc == SQLITE_OK && *slot == 0) {
        d->numbers[d->n++] = number;
        *slot = (uint32_t)d->n;
    }
    return rc;
}

void draft_clear(struct draft *d)
{
    spill_clear(&d->spill);
    free(d->numbers);
    free(d->slots);
    *d = (struct draft){.spill = d->spill};
}
