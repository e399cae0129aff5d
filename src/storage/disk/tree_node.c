/* tree_node.c: see tree_node.h. Every length is checked when it is read, because the file may be damaged. */
#include "disk/tree_node.h"

#include "base/assert.h"
#include "base/hash.h"

#include <string.h>

#define FLAG_EXPIRES  1u
#define FLAG_OUTSIDE  2u
#define FLAG_NUMBERED 4u
#define ITEM_HEADER   7u

static uint64_t load_u48(const uint8_t *p)
{
    return hf_load_u32(p) | (uint64_t)hf_load_u16(p + 4) << 32;
}

/* ---- sums ---------------------------------------------------------------------------------------- */

void sum_read(const uint8_t *p, struct item_sum *out)
{
    out->count = hf_load_u64(p);
    out->hash[0] = hf_load_u64(p + 8);
    out->hash[1] = hf_load_u64(p + 16);
    out->due = (int64_t)hf_load_u64(p + 24);
    out->bytes = hf_load_u64(p + 32);
    out->longest = hf_load_u32(p + 40);
}

void sum_write(uint8_t *p, const struct item_sum *sum)
{
    hf_store_u64(p, sum->count);
    hf_store_u64(p + 8, sum->hash[0]);
    hf_store_u64(p + 16, sum->hash[1]);
    hf_store_u64(p + 24, (uint64_t)sum->due);
    hf_store_u64(p + 32, sum->bytes);
    hf_store_u32(p + 40, sum->longest);
}

static void add_due(struct item_sum *to, int64_t due)
{
    if (due != 0 && (to->due == 0 || due < to->due))
        to->due = due;
}

/* The bases of the polynomials. They are odd, so each has an inverse modulo 2^64, and are 3 or 5 modulo 8, so their
 * powers have the longest possible period. */
static const uint64_t factors[2] = {0x9e3779b97f4a7c15ull, 0xd6e8feb86659fd93ull};

static uint64_t power(uint64_t base, uint64_t n)
{
    uint64_t product = 1;

    for (; n != 0; n >>= 1, base *= base)
        product *= 1 + (n & 1) * (base - 1); /* a branch would be mispredicted half of the time */
    return product;
}

/* Newton's method: each iteration doubles the number of correct bits. */
static uint64_t inverse(uint64_t odd)
{
    uint64_t x = odd;

    for (unsigned i = 0; i < 5; i++)
        x *= 2 - odd * x;
    return x;
}

bool sum_change_hash(enum tree_order order, struct item_sum *leaf, uint64_t rank, const uint64_t *old,
                     const uint64_t *new)
{
    bool is_last = rank + (old != NULL) == leaf->count;

    if (order == ORDER_PLACES && rank != 0 && !is_last && (!old || !new))
        return false;
    for (unsigned i = 0; i < 2; i++) {
        uint64_t *sum = &leaf->hash[i], added = (new ? new[i] : 0) - (old ? old[i] : 0);

        if (order != ORDER_PLACES)
            *sum += added;
        else if (old && (new || !is_last))
            *sum += added * power(factors[i], leaf->count - 1 - rank);
        else if (old)
            *sum = (*sum + added) * inverse(factors[i]);
        else if (is_last)
            *sum = *sum * factors[i] + added;
        else
            *sum += added * power(factors[i], leaf->count);
    }
    return true;
}

static void add_hash(enum tree_order order, struct item_sum *to, const struct item_sum *more)
{
    for (unsigned i = 0; i < 2; i++)
        to->hash[i] = to->hash[i] * (order == ORDER_PLACES ? power(factors[i], more->count) : 1) + more->hash[i];
}

static void add_rest(struct item_sum *to, const struct item_sum *more)
{
    to->count += more->count;
    to->bytes += more->bytes;
    add_due(to, more->due);
    if (more->longest > to->longest)
        to->longest = more->longest;
}

void sum_add(enum tree_order order, struct item_sum *to, const struct item_sum *more)
{
    add_hash(order, to, more);
    add_rest(to, more);
}

void child_read(const uint8_t *p, struct child *out)
{
    out->id = hf_load_u64(p);
    out->first = hf_load_u64(p + 8);
    out->last = hf_load_u64(p + 16);
    sum_read(p + 24, &out->sum);
}

void child_write(uint8_t *p, const struct child *child)
{
    hf_store_u64(p, child->id);
    hf_store_u64(p + 8, child->first);
    hf_store_u64(p + 16, child->last);
    sum_write(p + 24, &child->sum);
}

/* ---- items --------------------------------------------------------------------------------------- */

uint64_t position_of_number(struct hf_slice name)
{
    if (name.len == 0)
        return POSITION_LAST;
    return name.len == 4 ? __builtin_bswap32(hf_load_u32(name.ptr)) + 1ull : 0;
}

uint64_t position_of_name(struct hf_slice name, uint64_t key_seed, uint64_t mask)
{
    uint64_t position = hf_hash64(name.ptr, name.len, key_seed) >> (64u - POSITION_BITS) & mask;

    return position ? position : 1;
}

uint8_t node_of_item(const struct item *item)
{
    switch (item->order) {
    case ORDER_NAMES:
        return item->is_numbered ? NODE_NUMBERED : NODE_ITEM;
    case ORDER_PLACES:
        return NODE_ELEMENT;
    case ORDER_SCORES:
        return NODE_SCORED;
    }
    HF_UNREACHABLE();
}

static bool read_named(const uint8_t *p, size_t left, struct item *out)
{
    size_t need;
    uint8_t flags;

    if (left < ITEM_HEADER + 4)
        return false;
    out->position = load_u48(p);
    flags = p[6];
    out->is_numbered = (flags & FLAG_NUMBERED) != 0;
    if (flags & FLAG_OUTSIDE) {
        need = ITEM_HEADER + 8 + (flags & FLAG_EXPIRES ? 8 : 0) + 24;
        if (left < need)
            return false;
        out->name_len = hf_load_u32(p + 7);
        out->value_len = hf_load_u32(p + 11);
        p += 15;
    } else {
        out->name_len = hf_load_u16(p + 7);
        out->value_len = hf_load_u16(p + 9);
        need = ITEM_HEADER + 4 + (flags & FLAG_EXPIRES ? 8 : 0) + out->name_len + out->value_len;
        if (left < need)
            return false;
        p += 11;
    }
    out->size = (uint32_t)need;
    if (flags & FLAG_EXPIRES) {
        out->expires_at_ms = (int64_t)hf_load_u64(p);
        p += 8;
    }
    if (flags & FLAG_OUTSIDE) {
        out->outside = hf_load_u64(p);
        out->hash[0] = hf_load_u64(p + 8);
        out->hash[1] = hf_load_u64(p + 16);
        return out->outside != 0;
    }
    out->name = p;
    out->value = p + out->name_len;
    return true;
}

#define OUTSIDE_BYTES 29u /* a large item in ORDER_PLACES or ORDER_SCORES, without its score */

/* Reads the part that ORDER_PLACES and ORDER_SCORES share: flags, length, and the bytes or a reference to them. */
static bool read_bytes(const uint8_t *p, size_t left, struct item *out, uint32_t *len, const uint8_t **bytes)
{
    *len = 0;
    if (left < 3)
        return false;
    if (p[0] & FLAG_OUTSIDE) {
        if (left < OUTSIDE_BYTES)
            return false;
        *len = hf_load_u32(p + 1);
        out->outside = hf_load_u64(p + 5);
        out->hash[0] = hf_load_u64(p + 13);
        out->hash[1] = hf_load_u64(p + 21);
        out->size = OUTSIDE_BYTES;
        return out->outside != 0;
    }
    *len = hf_load_u16(p + 1);
    *bytes = p + 3;
    out->size = 3 + *len;
    return left >= out->size;
}

static bool read_element(const uint8_t *p, size_t left, struct item *out)
{
    out->position = 0;
    out->name = p;
    out->name_len = 0;
    return read_bytes(p, left, out, &out->value_len, &out->value);
}

static bool read_scored(const uint8_t *p, size_t left, struct item *out)
{
    if (left < SCORE_BYTES || !read_bytes(p + SCORE_BYTES, left - SCORE_BYTES, out, &out->name_len, &out->name))
        return false;
    out->position = hf_load_u64(p);
    out->value = p;
    out->value_len = SCORE_BYTES;
    out->size += SCORE_BYTES;
    return true;
}

bool item_read(struct hf_slice leaf, uint32_t at, struct item *out)
{
    size_t left = leaf.len - at;
    bool is_right = false;

    if (at >= leaf.len)
        return false;
    out->at = at;
    out->order = node_order(leaf);
    out->expires_at_ms = 0;
    out->outside = 0;
    out->is_numbered = false;
    switch (out->order) {
    case ORDER_NAMES:
        is_right = read_named(leaf.ptr + at, left, out);
        break;
    case ORDER_PLACES:
        is_right = read_element(leaf.ptr + at, left, out);
        break;
    case ORDER_SCORES:
        is_right = read_scored(leaf.ptr + at, left, out);
        break;
    }
    if (out->outside != 0)
        out->name = out->value = NULL;
    return is_right && (out->outside != 0 || out->name_len + out->value_len <= INLINE_MAX);
}

/* The three functions below skip items. The offset of the next item depends on the bytes of the current one, which
 * stalls the processor. Adjacent items usually have the same lengths, which allows speculative execution. Returns
 * whether a whole item of this size is at `at`, with the same flags and lengths (n bytes at `offset`) as `like`. */
static inline bool is_alike(struct hf_slice leaf, uint32_t at, uint32_t size, const uint8_t *like, size_t offset,
                            size_t n)
{
    return size <= leaf.len - at && memcmp(leaf.ptr + at + offset, like + offset, n) == 0;
}

/* The size of a list element, or of the part of an item after its score. */
static uint32_t size_of_bytes(const uint8_t *p)
{
    return p[0] & FLAG_OUTSIDE ? OUTSIDE_BYTES : 3u + hf_load_u16(p + 1);
}

uint32_t item_skip(struct hf_slice leaf, uint64_t *n)
{
    uint32_t before = node_order(leaf) == ORDER_SCORES ? SCORE_BYTES : 0, at = 1;
    uint64_t left = *n;
    struct item item;

    if (node_order(leaf) == ORDER_NAMES) {
        for (; *n != 0 && item_read(leaf, at, &item); at += item.size)
            --*n;
        return at;
    }
    while (left != 0 && leaf.len - at >= before + 3u) {
        const uint8_t *p = leaf.ptr + at;
        uint32_t size = before + size_of_bytes(p + before);

        if (size > leaf.len - at)
            break;
        do
            at += size;
        while (--left != 0 && is_alike(leaf, at, size, p, before, 3));
    }
    *n = left;
    return at;
}

uint32_t element_skip(struct hf_slice leaf, const struct item_sum *sum, uint64_t *n)
{
    uint64_t size = 3ull + sum->longest, at = 1 + *n * size;

    /* No element, even a large one, exceeds `size`. If the total matches, all elements have exactly that size. */
    if (sum->count >= leaf.len || sum->count * size != leaf.len - 1 || *n > sum->count)
        return item_skip(leaf, n);
    *n = 0;
    return (uint32_t)at;
}

static uint32_t seek_score(struct hf_slice leaf, uint64_t score, uint64_t *n)
{
    uint32_t at = 1, passed = 0;

    while (leaf.len - at >= SCORE_BYTES + 3 && hf_load_u64(leaf.ptr + at) < score) {
        const uint8_t *p = leaf.ptr + at;
        uint32_t size = SCORE_BYTES + size_of_bytes(p + SCORE_BYTES);

        if (size > leaf.len - at)
            break;
        do {
            at += size;
            passed++;
        } while (is_alike(leaf, at, size, p, SCORE_BYTES, 3) && hf_load_u64(leaf.ptr + at) < score);
    }
    *n += passed;
    return at;
}

static uint32_t seek_name(struct hf_slice leaf, uint64_t position, uint64_t *n)
{
    uint32_t at = 1, passed = 0;

    while (leaf.len - at >= ITEM_HEADER + 4 && load_u48(leaf.ptr + at) < position) {
        const uint8_t *p = leaf.ptr + at;
        uint32_t size = ITEM_HEADER + (p[6] & FLAG_EXPIRES ? 8 : 0);

        size += p[6] & FLAG_OUTSIDE ? 32u : 4u + hf_load_u16(p + 7) + hf_load_u16(p + 9);
        if (size > leaf.len - at)
            break;
        do {
            at += size;
            passed++;
        } while (is_alike(leaf, at, size, p, 6, 5) && load_u48(leaf.ptr + at) < position);
    }
    *n += passed;
    return at;
}

uint32_t item_seek(struct hf_slice leaf, uint64_t position, uint64_t *n)
{
    if (node_order(leaf) == ORDER_PLACES)
        return 1;
    return node_order(leaf) == ORDER_SCORES ? seek_score(leaf, position, n) : seek_name(leaf, position, n);
}

uint32_t member_seek(struct hf_slice leaf, const struct item_sum *sum, bool has_scores, uint64_t position, uint64_t *n)
{
    bool is_by_score = node_order(leaf) == ORDER_SCORES;
    uint64_t size =
        (uint64_t)sum->longest + (is_by_score ? SCORE_BYTES + 3 : ITEM_HEADER + 4 + has_scores * SCORE_BYTES);
    uint64_t mask = is_by_score ? UINT64_MAX : POSITION_LAST, low = 0;

    /* Without an expiry, no item exceeds `size`, even a large one. If the total matches, all have exactly that size. */
    if (sum->count - 1 >= leaf.len || sum->due != 0 || sum->count * size != leaf.len - 1)
        return item_seek(leaf, position, n);
    for (uint64_t left = sum->count; left > 1; left -= left / 2)
        low += (hf_load_u64(leaf.ptr + 1 + (low + left / 2 - 1) * size) & mask) < position ? left / 2 : 0;
    low += (hf_load_u64(leaf.ptr + 1 + low * size) & mask) < position;
    *n += low;
    return (uint32_t)(1 + low * size);
}

uint32_t item_list_ties(struct hf_slice leaf, uint32_t at, uint64_t score, uint32_t *offsets, uint32_t n_max)
{
    uint32_t n = 0;

    while (n < n_max && leaf.len - at >= SCORE_BYTES + 3u && hf_load_u64(leaf.ptr + at) == score) {
        uint32_t size = SCORE_BYTES + size_of_bytes(leaf.ptr + at + SCORE_BYTES);

        if (size > leaf.len - at)
            break;
        offsets[n++] = at;
        at += size;
    }
    offsets[n] = at;
    return n;
}

static void write_outside(struct hf_buf *to, const struct item *item)
{
    hf_buf_put_u64(to, item->outside);
    hf_buf_put_u64(to, item->hash[0]);
    hf_buf_put_u64(to, item->hash[1]);
}

static void write_named(struct hf_buf *to, const struct item *item)
{
    uint8_t flags = (item->expires_at_ms != 0 ? FLAG_EXPIRES : 0) | (item->outside != 0 ? FLAG_OUTSIDE : 0) |
                    (item->is_numbered ? FLAG_NUMBERED : 0);

    hf_buf_put_u32(to, (uint32_t)item->position);
    hf_buf_put_u16(to, (uint16_t)(item->position >> 32));
    hf_buf_put_u8(to, flags);
    if (item->outside != 0) {
        hf_buf_put_u32(to, item->name_len);
        hf_buf_put_u32(to, item->value_len);
    } else {
        hf_buf_put_u16(to, (uint16_t)item->name_len);
        hf_buf_put_u16(to, (uint16_t)item->value_len);
    }
    if (item->expires_at_ms != 0)
        hf_buf_put_u64(to, (uint64_t)item->expires_at_ms);
    if (item->outside != 0) {
        write_outside(to, item);
    } else {
        hf_buf_put(to, item->name, item->name_len);
        hf_buf_put(to, item->value, item->value_len);
    }
}

static void write_bytes(struct hf_buf *to, const struct item *item, const uint8_t *bytes, uint32_t len)
{
    hf_buf_put_u8(to, item->outside != 0 ? FLAG_OUTSIDE : 0);
    if (item->outside != 0) {
        hf_buf_put_u32(to, len);
        write_outside(to, item);
    } else {
        hf_buf_put_u16(to, (uint16_t)len);
        hf_buf_put(to, bytes, len);
    }
}

void item_write(struct hf_buf *to, const struct item *item)
{
    switch (item->order) {
    case ORDER_NAMES:
        write_named(to, item);
        break;
    case ORDER_PLACES:
        write_bytes(to, item, item->value, item->value_len);
        break;
    case ORDER_SCORES:
        hf_buf_put_u64(to, item->position);
        write_bytes(to, item, item->name, item->name_len);
        break;
    }
}

bool item_open(struct hf_slice node, int64_t *expires_at_ms, struct hf_slice *name, struct hf_slice *value)
{
    size_t name_len;

    if (node.len < 1 + CANON_ITEM || !node_is_item(node))
        return false;
    *expires_at_ms = (int64_t)hf_load_u64(node.ptr + 1);
    name_len = hf_load_u32(node.ptr + 9);
    if (node.len - 1 - CANON_ITEM < name_len)
        return false;
    *name = hf_slice(node.ptr + 1 + CANON_ITEM, name_len);
    *value = hf_slice(name->ptr + name_len, node.len - 1 - CANON_ITEM - name_len);
    return true;
}

void item_hash_canon(struct hf_slice canon, uint64_t hash[2])
{
    struct hf_hash128 h = hf_hash128(canon.ptr, canon.len);

    hash[0] = h.low64;
    hash[1] = h.high64;
}

void item_hash(const struct item *item, uint64_t hash[2])
{
    uint8_t canon[CANON_ITEM + INLINE_MAX];

    if (item->outside != 0) {
        hash[0] = item->hash[0];
        hash[1] = item->hash[1];
        return;
    }
    HF_ASSERT(item->name_len + item->value_len <= INLINE_MAX);
    hf_store_u64(canon, (uint64_t)item->expires_at_ms);
    hf_store_u32(canon + 8, item->name_len);
    if (item->name_len != 0)
        memcpy(canon + CANON_ITEM, item->name, item->name_len);
    if (item->value_len != 0)
        memcpy(canon + CANON_ITEM + item->name_len, item->value, item->value_len);
    item_hash_canon(hf_slice(canon, CANON_ITEM + item->name_len + item->value_len), hash);
}

/* ---- nodes --------------------------------------------------------------------------------------- */

bool node_roots(struct hf_slice value, bool is_sorted, struct hf_slice *items, struct hf_slice *scores)
{
    size_t n = 0;

    *scores = hf_slice(NULL, 0);
    if (value.len <= SUM_BYTES)
        return false;
    *items = hf_slice(value.ptr + SUM_BYTES, value.len - SUM_BYTES);
    if (!is_sorted)
        return true;
    if (items->len > SCORES_TAIL)
        n = hf_load_u16(value.ptr + value.len - SCORES_TAIL);
    if (n == 0 || n + SCORES_TAIL >= items->len)
        return false;
    items->len -= n + SCORES_TAIL;
    *scores = hf_slice(items->ptr + items->len, n);
    return true;
}

static uint32_t longest_of(const struct item *item)
{
    return item->name_len > item->value_len ? item->name_len : item->value_len;
}

static bool has_length(struct hf_slice leaf, uint32_t len)
{
    struct item item;

    for (uint32_t at = 1; item_read(leaf, at, &item); at += item.size)
        if (longest_of(&item) == len)
            return true;
    return false;
}

bool leaf_change(struct hf_slice after, const struct item *gone, const struct item *put, struct child *leaf)
{
    struct item_sum *sum = &leaf->sum;
    uint32_t was = gone ? longest_of(gone) : 0, is = put ? longest_of(put) : 0;
    int64_t due = put ? put->expires_at_ms : 0;
    struct item first;

    if (sum->count == 0 || !item_read(after, 1, &first))
        return false;
    if (gone && gone->expires_at_ms != 0 && gone->expires_at_ms == sum->due && (due == 0 || due > sum->due))
        return false;
    if (gone && !put && first.order != ORDER_PLACES && gone->position == leaf->last)
        return false;
    if (was == sum->longest && is < was && !has_length(after, was))
        return false;
    if (is > sum->longest)
        sum->longest = is;
    add_due(sum, due);
    if (gone) {
        sum->count--;
        sum->bytes -= (uint64_t)gone->name_len + gone->value_len;
    }
    if (put) {
        sum->count++;
        sum->bytes += (uint64_t)put->name_len + put->value_len;
        if (put->position > leaf->last)
            leaf->last = put->position;
    }
    leaf->first = first.position;
    return true;
}

bool sum_change_part(struct item_sum *sum, const struct item_sum *was, const struct item_sum *is)
{
    if (was->due != 0 && was->due == sum->due && (is->due == 0 || is->due > was->due))
        return false;
    if (was->longest == sum->longest && is->longest < was->longest)
        return false;
    sum->count -= was->count;
    sum->bytes -= was->bytes;
    add_rest(sum, is);
    return true;
}

static bool leaf_sum(struct hf_slice body, bool hash_is_known, struct child *out)
{
    struct item_sum *sum = &out->sum;
    struct item item;
    uint32_t at = 1;

    for (; item_read(body, at, &item); at += item.size) {
        if (at == 1)
            out->first = item.position;
        else if (item.position < out->last)
            return false;
        out->last = item.position;
        sum->count++;
        sum->bytes += (uint64_t)item.name_len + item.value_len;
        add_due(sum, item.expires_at_ms);
        if (item.name_len > sum->longest)
            sum->longest = item.name_len;
        if (item.value_len > sum->longest)
            sum->longest = item.value_len;
        if (!hash_is_known) {
            struct item_sum one = {.count = 1};
            item_hash(&item, one.hash);
            add_hash(item.order, sum, &one);
        }
    }
    return at == body.len;
}

bool node_sum(struct hf_slice body, bool hash_is_known, struct child *out)
{
    enum tree_order order;
    uint32_t n;

    out->first = out->last = 0;
    out->sum.count = out->sum.bytes = 0;
    out->sum.due = 0;
    out->sum.longest = 0;
    if (body.len == 0 || !node_has_height(body.ptr[0]))
        return false;
    if (!hash_is_known)
        out->sum.hash[0] = out->sum.hash[1] = 0;
    if (node_height(body) == 0)
        return leaf_sum(body, hash_is_known, out);
    order = node_order(body);
    n = node_children(body);
    for (uint32_t i = 0; i < n; i++) {
        struct child child;

        child_read(node_child_at(body, i), &child);
        if (i == 0)
            out->first = child.first;
        else if (order == ORDER_NAMES ? child.first <= out->last : child.first < out->last)
            return false;
        out->last = child.last;
        if (!hash_is_known)
            add_hash(order, &out->sum, &child.sum);
        add_rest(&out->sum, &child.sum);
    }
    return body.len == 1 + (size_t)n * CHILD_BYTES;
}

/* ---- references ---------------------------------------------------------------------------------- */

struct ref ref_of_child(const struct child *child, uint8_t height)
{
    uint8_t bytes[CHILD_BYTES + 1];

    child_write(bytes, child);
    bytes[CHILD_BYTES] = height;
    return (struct ref){height, child->id, hf_hash64(bytes, sizeof bytes, 0)};
}

struct ref ref_of_item(uint64_t id, uint64_t position, const uint64_t hash[2])
{
    uint8_t bytes[32];

    hf_store_u64(bytes, id);
    hf_store_u64(bytes + 8, position);
    hf_store_u64(bytes + 16, hash[0]);
    hf_store_u64(bytes + 24, hash[1]);
    return (struct ref){NODE_ITEM, id, hf_hash64(bytes, sizeof bytes, 0)};
}

void ref_put(struct hf_buf *to, const struct ref *ref)
{
    hf_buf_put_u8(to, ref->height);
    hf_buf_put_u64(to, ref->id);
    hf_buf_put_u64(to, ref->check);
}

struct ref ref_read(const uint8_t *p)
{
    return (struct ref){p[0], hf_load_u64(p + 1), hf_load_u64(p + 9)};
}

void node_refs(struct hf_slice body, struct hf_buf *to)
{
    struct ref ref;

    if (body.len == 0 || !node_has_height(body.ptr[0]))
        return;
    if (node_height(body) == 0) {
        struct item item;

        for (uint32_t at = 1; item_read(body, at, &item); at += item.size)
            if (item.outside != 0) {
                ref = ref_of_item(item.outside, item.position, item.hash);
                ref_put(to, &ref);
            }
        return;
    }
    for (uint32_t i = 0, n = node_children(body); i < n; i++) {
        struct child child;

        child_read(node_child_at(body, i), &child);
        ref = ref_of_child(&child, body.ptr[0] - 1);
        ref_put(to, &ref);
    }
}
