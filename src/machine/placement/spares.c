/* spares.c: see spares.h. */
#include "placement/spares.h"

#include "base/util.h"

#include <inttypes.h>

static struct hf_slice next_field(struct hf_slice *text, char separator)
{
    const uint8_t *end = text->len != 0 ? memchr(text->ptr, separator, text->len) : NULL;
    struct hf_slice field = hf_slice(text->ptr, end ? (size_t)(end - text->ptr) : text->len);

    *text = end ? hf_slice(end + 1, text->len - field.len - 1) : hf_slice("", 0);
    return field;
}

static uint64_t next_number(struct hf_slice *line)
{
    int64_t n;

    return hf_parse_int64(next_field(line, ' '), &n) ? (uint64_t)n : 0;
}

struct hf_recruit hf_recruit_find(struct hf_slice recruits, uint32_t shard)
{
    struct hf_recruit found = {0};

    while (recruits.len != 0) {
        struct hf_slice line = next_field(&recruits, '\n');

        if (next_number(&line) == shard) {
            found.store_id = next_number(&line);
            found.voter_id = next_number(&line);
            found.bytes = next_number(&line);
        }
    }
    return found;
}

void hf_recruit_put(struct hf_buf *out, uint32_t shard, const struct hf_recruit *recruit)
{
    if (recruit->store_id != 0)
        hf_buf_printf(out, "%" PRIu32 " %" PRId64 " %" PRId64 " %" PRId64 "\n", shard, (int64_t)recruit->store_id,
                      (int64_t)recruit->voter_id, (int64_t)recruit->bytes);
}

bool hf_placement_lists(struct hf_slice list, const char *name)
{
    while (list.len != 0)
        if (hf_slice_eq(next_field(&list, ','), hf_slice_str(name)))
            return true;
    return false;
}

static void put_name(struct hf_buf *out, size_t start, struct hf_slice name)
{
    if (out->len != start)
        hf_buf_put_u8(out, ',');
    hf_buf_put(out, name.ptr, name.len);
}

void hf_placement_edit_list(struct hf_slice list, struct hf_slice name, bool is_listed, struct hf_buf *out)
{
    size_t start = out->len;

    while (list.len != 0) {
        struct hf_slice other = next_field(&list, ',');

        if (!hf_slice_eq(other, name))
            put_name(out, start, other);
    }
    if (is_listed)
        put_name(out, start, name);
}
