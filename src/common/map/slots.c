/* slots.c: see slots.h. */
#include "map/slots.h"

#include "base/util.h"
#include "map/fields.h"

/* CRC-16 with the polynomial 0x1021, from 0, highest bit first, half a byte at a time. */
static uint16_t crc16(struct hf_slice s)
{
    static const uint16_t table[16] = {0x0000, 0x1021, 0x2042, 0x3063, 0x4084, 0x50a5, 0x60c6, 0x70e7,
                                       0x8108, 0x9129, 0xa14a, 0xb16b, 0xc18c, 0xd1ad, 0xe1ce, 0xf1ef};
    uint16_t crc = 0;

    for (size_t i = 0; i < s.len; i++) {
        crc = (uint16_t)(crc << 4) ^ table[(crc >> 12) ^ (s.ptr[i] >> 4)];
        crc = (uint16_t)(crc << 4) ^ table[(crc >> 12) ^ (s.ptr[i] & 15)];
    }
    return crc;
}

/* Replaces the name with its hash tag, if it has one. */
static inline bool take_tag(struct hf_slice *name)
{
    const uint8_t *open = name->len != 0 ? memchr(name->ptr, '{', name->len) : NULL;
    const uint8_t *close = open ? memchr(open, '}', name->len - (size_t)(open - name->ptr)) : NULL;

    if (close == NULL || close == open + 1)
        return false;
    *name = hf_slice(open + 1, (size_t)(close - open - 1));
    return true;
}

bool hf_has_hash_tag(struct hf_slice name)
{
    return take_tag(&name);
}

uint32_t hf_key_slot(struct hf_slice key, enum hf_untagged untagged)
{
    if (!take_tag(&key) && untagged == HF_UNTAGGED_TOGETHER)
        return 0;
    return (uint32_t)hf_effective_slot((int32_t)(crc16(key) % HF_KEY_SLOTS), untagged);
}

uint32_t hf_hash_slot(struct hf_slice name)
{
    return hf_key_slot(name, HF_UNTAGGED_SPREAD);
}

const char *hf_untagged_name(enum hf_untagged untagged)
{
    return untagged == HF_UNTAGGED_TOGETHER ? "together" : "spread";
}

bool hf_untagged_parse(struct hf_slice text, enum hf_untagged *out)
{
    for (unsigned i = 0; i < HF_UNTAGGED_CHOICES; i++) {
        if (hf_slice_is(text, hf_untagged_name((enum hf_untagged)i))) {
            *out = (enum hf_untagged)i;
            return true;
        }
    }
    return false;
}

uint32_t hf_slots_count(const struct hf_slots *s)
{
    uint32_t n = 0;

    for (size_t i = 0; i < sizeof s->bits; i++)
        n += (uint32_t)__builtin_popcount(s->bits[i]);
    return n;
}

bool hf_slots_next_range(const struct hf_slots *s, uint32_t from, uint32_t *first, uint32_t *last)
{
    while (from < HF_KEY_SLOTS && !hf_slots_have(s, from))
        from++;
    if (from >= HF_KEY_SLOTS)
        return false;
    *first = from;
    while (from + 1 < HF_KEY_SLOTS && hf_slots_have(s, from + 1))
        from++;
    *last = from;
    return true;
}

void hf_slots_format(const struct hf_slots *s, struct hf_buf *out)
{
    uint32_t first, last;

    for (uint32_t from = 0; hf_slots_next_range(s, from, &first, &last); from = last + 1) {
        hf_buf_printf(out, "%s%u", from == 0 ? "" : ",", first);
        if (last != first)
            hf_buf_printf(out, "-%u", last);
    }
}

bool hf_slots_parse(struct hf_slice text, struct hf_slots *out)
{
    *out = (struct hf_slots){0};
    if (text.len == 0 || text.ptr[text.len - 1] == ',')
        return false;
    while (text.len != 0) {
        struct hf_slice range = map_next_field(&text, ','), end = range, start = map_next_field(&end, '-');
        int64_t first, last;

        if (!hf_parse_int64(start, &first) || !hf_parse_int64(start.len == range.len ? start : end, &last) ||
            last < first || last >= HF_KEY_SLOTS)
            return false;
        for (; first <= last && first % 8 != 0; first++)
            hf_slots_add(out, (uint32_t)first);
        for (; first + 7 <= last; first += 8)
            out->bits[first / 8] = UINT8_MAX;
        for (; first <= last; first++)
            hf_slots_add(out, (uint32_t)first);
    }
    return true;
}
