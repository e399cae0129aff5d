/* fingerprints.c: see fingerprints.h. */
#include "tables/fingerprints.h"

#include "base/mem.h"

#include <openssl/rand.h>
#include <openssl/sha.h>

struct state {
    struct hf_table_link link;
    struct hf_pages_sum sum;
    struct fingerprint fingerprint;
};

struct taking {
    const uint8_t *key;
    struct fingerprint *path;
    bool has_failed;
};

static void toggle_page(void *data, uint32_t number, const uint8_t *page)
{
    struct taking *t = data;
    uint8_t message[FINGERPRINT_BYTES + sizeof number + HF_PAGE_BYTES], hash[SHA256_DIGEST_LENGTH] = {0};

    memcpy(message, t->key, FINGERPRINT_BYTES);
    hf_store_u32(message + FINGERPRINT_BYTES, number);
    memcpy(message + FINGERPRINT_BYTES + sizeof number, page, HF_PAGE_BYTES);
    t->has_failed |= SHA256(message, sizeof message, hash) == NULL;
    for (size_t i = 0; i < FINGERPRINT_BYTES; i++)
        t->path->bytes[i] ^= hash[i];
}

static int add_state(struct fingerprints *all, struct hf_pages_sum sum, const struct fingerprint *path)
{
    struct state *s;

    for (s = hf_table_find(&all->by_sum, sum.half[0]); s != NULL; s = hf_table_find_next(&s->link))
        if (hf_pages_sum_eq(s->sum, sum))
            return memcmp(s->fingerprint.bytes, path->bytes, FINGERPRINT_BYTES) == 0 ? 0 : HF_E_INVALID;
    s = hf_malloc(sizeof *s);
    *s = (struct state){.sum = sum, .fingerprint = *path};
    hf_table_add(&all->by_sum, &s->link, sum.half[0]);
    return 0;
}

int fingerprints_take(struct fingerprints *all, struct hf_engine *engine, struct fingerprint *path,
                      struct hf_engine_change *out)
{
    struct taking t = {.key = all->key, .path = path};
    int err;

    if (all->by_sum.n == 0 && RAND_bytes(all->key, sizeof all->key) != 1)
        return HF_E_NOMEM;
    err = hf_engine_take_observed(engine, &(struct hf_engine_observer){toggle_page, &t}, out);
    if (err != 0)
        return err;
    return t.has_failed ? HF_E_NOMEM : add_state(all, out->pages.after.sum, path);
}

void fingerprints_free(struct fingerprints *all)
{
    for (struct state *s = hf_table_first(&all->by_sum), *next; s != NULL; s = next) {
        next = hf_table_next(&all->by_sum, &s->link);
        hf_table_remove(&all->by_sum, &s->link);
        hf_free(s);
    }
    hf_table_free(&all->by_sum);
}
