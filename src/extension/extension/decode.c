/* decode.c: see decode.h. */
#include "extension/decode.h"

#define NUMBERED_PAGE_BYTES (4 + HF_WIRE_PAGE_BYTES)

static bool decode_version(const struct hf_answer *value, struct hf_wire_version *out)
{
    if (value->kind != HF_ANSWER_STRING || value->bytes.len != sizeof out->bytes)
        return false;
    memcpy(out->bytes, value->bytes.ptr, sizeof out->bytes);
    return true;
}

static bool is_list(const struct hf_answer *value, size_t item_bytes)
{
    return value->kind == HF_ANSWER_NIL || (value->kind == HF_ANSWER_STRING && value->bytes.len % item_bytes == 0);
}

bool decode_snapshot(const struct hf_answer *reply, size_t first, struct bytes *room, struct hf_wire_snapshot *out)
{
    const struct hf_answer *changed = hf_answer_at(reply, first + 1), *sent = hf_answer_at(reply, first + 2);
    struct hf_wire_page *pages;
    uint32_t *numbers;

    bytes_truncate(room, 0);
    if (!decode_version(hf_answer_at(reply, first), &out->version) || !is_list(changed, 4) ||
        !is_list(sent, NUMBERED_PAGE_BYTES))
        return false;
    out->knows_changes = changed->kind == HF_ANSWER_STRING;
    out->n_changed = changed->bytes.len / 4;
    out->n_pages = sent->bytes.len / NUMBERED_PAGE_BYTES;
    out->pages = pages = (void *)bytes_append(room, out->n_pages * sizeof *pages + changed->bytes.len);
    if (!pages)
        return false;
    out->changed = numbers = (void *)(pages + out->n_pages);
    for (size_t i = 0; i < out->n_changed; i++)
        numbers[i] = hf_load_u32(changed->bytes.ptr + 4 * i);
    for (size_t i = 0; i < out->n_pages; i++) {
        const uint8_t *at = sent->bytes.ptr + i * NUMBERED_PAGE_BYTES;

        pages[i] = (struct hf_wire_page){hf_load_u32(at), at + 4};
        if (pages[i].number == 0 || pages[i].number > hf_wire_version_pages(&out->version))
            return false;
    }
    return true;
}

bool decode_pages(const struct hf_answer *reply, const struct hf_wire_range *ranges, size_t n_ranges,
                  struct bytes *room, const struct hf_wire_page **out)
{
    const uint8_t *at = reply->bytes.ptr;
    struct hf_wire_page *page;
    uint64_t n = 0;

    bytes_truncate(room, 0);
    for (size_t i = 0; i < n_ranges; i++)
        n += ranges[i].count;
    if (reply->kind != HF_ANSWER_STRING || reply->bytes.len != n * HF_WIRE_PAGE_BYTES)
        return false;
    *out = page = (void *)bytes_append(room, n * sizeof *page);
    for (size_t i = 0; page && i < n_ranges; i++)
        for (uint32_t k = 0; k < ranges[i].count; k++, at += HF_WIRE_PAGE_BYTES)
            *page++ = (struct hf_wire_page){ranges[i].first + k, at};
    return page != NULL;
}

bool decode_committed(const struct hf_answer *reply, struct hf_wire_committed *out)
{
    const struct hf_answer *is_exact = hf_answer_at(reply, 1);

    out->is_exact = is_exact->kind == HF_ANSWER_INTEGER && is_exact->number == 1;
    return decode_version(hf_answer_at(reply, 0), &out->version);
}
