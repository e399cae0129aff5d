/* row.c: hashes and sorts rows, and applies the patch of a leaf. */
#include "disk/row.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

uint64_t key_hash(uint64_t key_seed, unsigned database, struct hf_slice key)
{
    uint64_t hash = hf_hash64(key.ptr, key.len, key_seed + database);

    return (hash & ~(uint64_t)HASH_PLACE_MASK) | database;
}

void row_free(struct row *r)
{
    hf_free(r);
}

/* ---- order --------------------------------------------------------------------------------------- */

static int compare_refs(const void *a, const void *b)
{
    uint64_t x = ((const struct row_ref *)a)->hash, y = ((const struct row_ref *)b)->hash;

    return x < y ? -1 : x > y;
}

/* The upper 32 bits of the hash determine the position in the database file. The time of a radix sort does not depend
 * on the keys that clients choose. It makes two passes of 16 bits, or four of 8 if 65,536 counters would cost more than
 * the rows. Short lists use qsort. */
void sort_refs(struct row_ref *at, uint32_t n)
{
    unsigned bits = n < 20000 ? 8 : 16;
    uint32_t digits = 1u << bits;
    struct row_ref *tmp, *from = at, *to;
    uint32_t *count;

    if (n < 50) {
        if (n > 1)
            qsort(at, n, sizeof at[0], compare_refs);
        return;
    }
    to = tmp = hf_malloc(n * sizeof at[0]);
    count = hf_malloc(digits * sizeof count[0]);
    for (unsigned shift = 32; shift < 64; shift += bits) {
        uint32_t sum = 0;
        struct row_ref *sorted = to;

        memset(count, 0, digits * sizeof count[0]);
        for (uint32_t i = 0; i < n; i++)
            count[from[i].hash >> shift & (digits - 1)]++;
        for (uint32_t i = 0; i < digits; i++) {
            uint32_t k = count[i];
            count[i] = sum;
            sum += k;
        }
        for (uint32_t i = 0; i < n; i++)
            to[count[from[i].hash >> shift & (digits - 1)]++] = from[i];
        to = from;
        from = sorted;
    }
    HF_ASSERT(from == at); /* an even number of passes */
    hf_free(tmp);
    hf_free(count);
}

/* ---- patches ------------------------------------------------------------------------------------- */

/* The seed is secret, so clients cannot construct two versions of a leaf with the same hash. */
uint64_t patch_hash_leaf(struct hf_slice leaf, uint64_t key_seed)
{
    return hf_hash64(leaf.ptr, leaf.len, key_seed);
}

static bool apply_splice(struct hf_buf *leaf, size_t at, size_t n_old, struct hf_slice bytes)
{
    if (at + n_old > leaf->len)
        return false;
    hf_buf_reserve(leaf, bytes.len);
    memmove(leaf->data + at + bytes.len, leaf->data + at + n_old, leaf->len - at - n_old);
    if (bytes.len != 0)
        memcpy(leaf->data + at, bytes.ptr, bytes.len);
    leaf->len = leaf->len - n_old + bytes.len;
    return true;
}

bool patch_apply(const struct row *patch, struct hf_slice stored, uint64_t key_seed, struct hf_buf *out)
{
    struct hf_reader in = hf_reader(row_value(patch));
    uint64_t stored_hash = patch_hash_leaf(stored, key_seed), hash = hf_read_u64(&in);
    bool is_lacking = hash == stored_hash; /* the stored leaf lacks the changes from here on */

    if (stored.len == 0)
        return false;
    out->len = 0;
    hf_buf_put(out, stored.ptr, stored.len);
    while (hf_reader_left(&in) != 0) {
        size_t at = hf_read_u16(&in), n_old = hf_read_u16(&in);
        struct hf_slice bytes = hf_read_bytes(&in, hf_read_u16(&in));

        hash = hf_read_u64(&in);
        if (in.failed || (is_lacking && !apply_splice(out, at, n_old, bytes)))
            return false;
        is_lacking = is_lacking || hash == stored_hash;
    }
    return !in.failed && hash == patch_hash_leaf(hf_buf_slice(out), key_seed);
}
