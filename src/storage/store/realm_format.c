/* realm_format.c: encodes the store's own rows of a realm, and verifies them against its keys. */
#include "store/realm_format.h"

#include "base/hash.h"
#include "store/internal.h"

#include <string.h>

/* ---- heads --------------------------------------------------------------------------------------- */

void realm_head_init(struct realm_head *h, uint64_t id)
{
    memset(h, 0, offsetof(struct realm_head, record));
    h->id = id;
    h->next_keyspace = REALM_DATABASES;
    for (unsigned i = 0; i < REALM_DATABASES; i++)
        h->keyspaces[i] = i;
}

bool realm_head_read(struct realm_head *h, uint64_t id, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);
    uint8_t state = hf_read_u8(&in);
    struct hf_slice record;

    realm_head_init(h, id);
    h->slot = hf_read_u16(&in);
    h->next_keyspace = hf_read_u32(&in);
    for (unsigned i = 0; i < HF_CHARGES; i++)
        h->charged[i] = hf_read_u64(&in);
    record = hf_read_slice(&in);
    if (in.failed || state < HF_REALM_HIDDEN || state > HF_REALM_DEAD || record.len > HF_REALM_RECORD_MAX)
        return false;
    h->state = (enum hf_realm_state)state;
    h->record_len = (uint16_t)record.len;
    if (record.len != 0)
        memcpy(h->record, record.ptr, record.len);
    while (!in.failed && hf_reader_left(&in) != 0) {
        unsigned i = hf_read_u8(&in);

        if (i > REALM_DATABASES)
            return false;
        *(i < REALM_DATABASES ? &h->keyspaces[i] : &h->n_flushed) = hf_read_u32(&in);
        h->sums[i].keys = hf_read_u64(&in);
        h->sums[i].expiring = hf_read_u64(&in);
        h->sums[i].bytes = hf_read_u64(&in);
    }
    return !in.failed;
}

static void write_sums(const struct realm_head *h, unsigned i, uint32_t number, struct hf_buf *to)
{
    hf_buf_put_u8(to, (uint8_t)i);
    hf_buf_put_u32(to, number);
    hf_buf_put_u64(to, h->sums[i].keys);
    hf_buf_put_u64(to, h->sums[i].expiring);
    hf_buf_put_u64(to, h->sums[i].bytes);
}

void realm_head_write(const struct realm_head *h, struct hf_buf *to)
{
    hf_buf_put_u8(to, (uint8_t)h->state);
    hf_buf_put_u16(to, h->slot);
    hf_buf_put_u32(to, h->next_keyspace);
    for (unsigned i = 0; i < HF_CHARGES; i++)
        hf_buf_put_u64(to, h->charged[i]);
    hf_buf_put_slice(to, hf_slice(h->record, h->record_len));
    for (unsigned i = 0; i < REALM_DATABASES; i++)
        if (h->keyspaces[i] != i || h->sums[i].keys != 0)
            write_sums(h, i, h->keyspaces[i], to);
    if (h->n_flushed != 0)
        write_sums(h, REALM_DATABASES, h->n_flushed, to);
}

unsigned realm_head_lists(const struct realm_head *h)
{
    return (unsigned)(h->state != HF_REALM_ABSENT) << HF_REALMS_ALL |
           (unsigned)(h->state == HF_REALM_HIDDEN) << HF_REALMS_HIDDEN |
           (unsigned)(h->state == HF_REALM_DEAD || h->n_flushed != 0) << HF_REALMS_GARBAGE |
           (unsigned)(h->sums[HF_DATABASE_BROKER].keys != 0) << HF_REALMS_BROKER;
}

unsigned realm_head_database(const struct realm_head *h, uint32_t keyspace)
{
    unsigned i = 0;

    while (i < REALM_DATABASES && h->keyspaces[i] != keyspace)
        i++;
    return i;
}

uint64_t realm_head_keys(const struct realm_head *h, uint32_t keyspace)
{
    unsigned database = realm_head_database(h, keyspace);

    return database < REALM_DATABASES ? h->sums[database].keys : 0;
}

/* ---- directories --------------------------------------------------------------------------------- */

bool bucket_read(struct tag_bucket *b, uint32_t first, struct hf_slice value)
{
    if (value.len % TAG_BYTES != 1 || value.ptr[0] > TAG_BITS || (first & (bucket_width(value.ptr[0]) - 1)) != 0)
        return false;
    *b = (struct tag_bucket){first, (uint32_t)(value.len / TAG_BYTES), value.ptr[0], value.ptr + 1};
    return true;
}

/* ---- verification -------------------------------------------------------------------------------- */

/* Each quantity is added where it arises and subtracted where it is recorded. Each has its own odd factor, so that two
 * errors do not cancel out. */
static uint64_t factor(uint64_t realm, enum own_row letter, uint32_t number)
{
    uint8_t bytes[REALM_PREFIX_BYTES];

    realm_prefix(bytes, realm, number);
    return hf_hash64(bytes, sizeof bytes, letter) | 1;
}

static uint64_t term_of_sums(uint64_t realm, struct keyspace_sums sums)
{
    return sums.keys * factor(realm, OWN_HEAD, 0) + sums.expiring * factor(realm, OWN_HEAD, 1) +
           sums.bytes * factor(realm, OWN_HEAD, 2);
}

/* The lower half of the realm's part in the hash of a list. Its item has no expiry and no name. */
static uint64_t term_of_member(uint64_t realm)
{
    uint8_t canon[CANON_ITEM + SCORE_BYTES] = {0};
    uint64_t hash[2];

    hf_store_u64(canon + CANON_ITEM, realm);
    item_hash_canon(hf_slice(canon, sizeof canon), hash);
    return hash[0];
}

static uint64_t term_of_tag(uint64_t seed, uint32_t tag)
{
    return hf_hash64(&tag, sizeof tag, seed);
}

static bool check_bucket(uint64_t *sum, uint64_t realm, struct hf_slice name, struct hf_slice value)
{
    uint64_t seed = factor(realm, OWN_DIRECTORY, hf_load_u32(name.ptr + 1));
    uint32_t least = hf_load_u32(name.ptr + OWN_NAME_BYTES);
    struct tag_bucket b;

    if (!bucket_read(&b, least, value))
        return false;
    /* Each bucket ends where another begins, and the last one wraps to 0. */
    *sum += term_of_tag(~seed, b.first) - term_of_tag(~seed, (uint32_t)bucket_end(&b));
    for (uint32_t i = 0; i < b.n; i++) {
        if (bucket_tag(&b, i) < least)
            return false;
        least = bucket_tag(&b, i);
        *sum -= term_of_tag(seed, least);
    }
    return least < bucket_end(&b);
}

static bool check_head(uint64_t *sum, uint64_t realm, struct hf_slice value)
{
    struct realm_head h;

    if (!realm_head_read(&h, realm, value))
        return false;
    for (unsigned i = 0; i <= REALM_DATABASES; i++)
        *sum -= term_of_sums(realm, h.sums[i]);
    *sum += h.n_flushed * factor(realm, OWN_FLUSHED, 0);
    for (unsigned list = 0; list < REALM_LISTS; list++)
        if (realm_head_lists(&h) >> list & 1)
            *sum += term_of_member(realm) * factor(0, OWN_LIST, list);
    return true;
}

static bool check_own(uint64_t *sum, uint64_t realm, enum hf_type type, struct hf_slice name, struct hf_slice value)
{
    struct item_sum items;
    enum own_row letter;

    if (name.len == BUCKET_NAME_BYTES && name.ptr[0] == OWN_DIRECTORY)
        return type == HF_TYPE_STRING && check_bucket(sum, realm, name, value);
    if (name.len != OWN_NAME_BYTES)
        return false;
    letter = (enum own_row)name.ptr[0];
    if (letter == OWN_HEAD)
        return type == HF_TYPE_STRING && check_head(sum, realm, value);
    if (type != (letter == OWN_LIST ? HF_TYPE_STREAM : HF_TYPE_ZSET) || value.len < SUM_BYTES)
        return false;
    sum_read(value.ptr, &items);
    *sum -= (letter == OWN_FLUSHED ? items.count : items.hash[0]) * factor(realm, letter, hf_load_u32(name.ptr + 1));
    return true;
}

bool realm_check_row(uint64_t *sum, uint64_t hash, enum hf_type type, bool expires, struct hf_slice key,
                     struct hf_slice value)
{
    uint64_t realm = realm_of_key(key);
    struct hf_slice name = name_of_key(key);

    if (keyspace_of_key(key) == KEYSPACE_OWN)
        return check_own(sum, realm, type, name, value);
    *sum += term_of_sums(realm, (struct keyspace_sums){1, expires, size_of(type, name.len, value)});
    *sum += term_of_tag(factor(realm, OWN_DIRECTORY, keyspace_of_key(key)), tag_of_hash(hash));
    return true;
}
