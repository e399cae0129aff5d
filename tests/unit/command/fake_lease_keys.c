/* fake_lease_keys.c: store/lease_keys.h for the model of the store. */
#include "store/lease_keys.h"

struct search {
    hf_key_test *test;
    void *data;
    enum hf_lease_keys result;
};

static void visit(void *data, struct hf_slice key)
{
    struct search *s = data;
    size_t unused;

    if (s->result != HF_LEASE_FAILS)
        s->result = s->test(s->data, key, &unused) ? HF_LEASE_PASSES : HF_LEASE_FAILS;
}

enum hf_lease_keys hf_store_lease_test(struct hf_store *s, uint64_t id, hf_key_test *test, void *data)
{
    struct search search = {test, data, HF_LEASE_EMPTY};

    hf_store_lease_keys(s, id, UINT32_MAX, visit, &search);
    return search.result;
}
