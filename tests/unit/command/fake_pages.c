/* fake_pages.c: store/pages.h for the model in fake_store.c. It has no SQL tables, so no change matches. */
#include "store/pages.h"

struct hf_pages_state hf_store_pages_state(const struct hf_store *s)
{
    (void)s;
    return (struct hf_pages_state){0};
}

bool hf_store_pages_match(const struct hf_store *s, const struct hf_pages_change *change)
{
    (void)s, (void)change;
    return false;
}

bool hf_store_pages_patch(struct hf_store *s, const struct hf_pages_change *change)
{
    return hf_store_pages_match(s, change);
}

bool hf_store_pages_put_ahead(struct hf_store *s, const struct hf_pages_ahead *part)
{
    (void)s, (void)part;
    return false;
}

bool hf_store_pages_switch(struct hf_store *s, uint64_t id, struct hf_pages_state expected)
{
    (void)expected;
    return hf_store_pages_is_switched(s, id);
}

uint32_t hf_store_pages_received(const struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
    return 0;
}

bool hf_store_pages_is_switched(const struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
    return false;
}

bool hf_store_page_get(struct hf_store *s, uint32_t number, uint8_t *out) // NOLINT(readability-non-const-parameter)
{
    (void)s, (void)number, (void)out;
    return false;
}
