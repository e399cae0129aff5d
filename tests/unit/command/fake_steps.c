/* fake_steps.c: store/steps.h for the model of a store, which deletes everything at once. */
#include "store/steps.h"

bool hf_store_spend(struct hf_store *s, uint64_t bytes, uint64_t bytes_max)
{
    (void)s;
    return bytes <= bytes_max;
}

bool hf_store_is_emptying(const struct hf_store *s)
{
    (void)s;
    return false;
}

bool hf_store_reserve(struct hf_store *s, unsigned database, uint64_t bytes_max)
{
    (void)s;
    (void)database;
    (void)bytes_max;
    return true;
}
