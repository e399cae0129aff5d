/* fake_strings.c: the model's parts of strings, in terms of whole values. */
#include "store/long.h"
#include "store/store.h"

#include "base/assert.h"

bool hf_store_find_string(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out)
{
    bool is_found = hf_store_get(s, key, row);

    *out = (struct hf_string){.len = is_found && row->type == HF_TYPE_STRING ? row->value.len : 0};
    row->value = hf_slice(NULL, 0);
    return is_found;
}

bool hf_store_get_unless_long(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out)
{
    out->len = 0;
    return hf_store_get(s, key, row);
}

void hf_store_read_string_to(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n, uint8_t *to)
{
    if (to != NULL && n != 0)
        memcpy(to, hf_store_read_string(s, string, from, n).ptr, n);
}

bool hf_store_visit_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n,
                           hf_piece_cb cb, void *data)
{
    if (n != 0)
        cb(data, from, hf_store_read_string(s, string, from, n));
    return true;
}

void hf_store_remember(struct hf_store *s, const struct hf_string *string, int64_t number)
{
    (void)s, (void)string, (void)number;
}

bool hf_store_recall(const struct hf_store *s, const struct hf_string *string, int64_t *number)
{
    (void)s, (void)string, (void)number;
    return false;
}

void hf_store_write_string(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t at,
                           struct hf_slice bytes)
{
    struct hf_row row = {.type = HF_TYPE_STRING};
    struct hf_buf value = {0};

    if (hf_store_get(s, key, &row))
        hf_buf_put(&value, row.value.ptr, row.value.len);
    HF_ASSERT(row.type == HF_TYPE_STRING);
    while (value.len < at + bytes.len)
        hf_buf_put_u8(&value, 0);
    if (bytes.len != 0) {
        HF_ASSERT(value.data != NULL);
        memcpy(value.data + at, bytes.ptr, bytes.len);
    }
    row.version = version;
    row.value = hf_buf_slice(&value);
    hf_store_put(s, key, &row);
    hf_buf_free(&value);
}

void hf_store_copy_string(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version)
{
    struct hf_buf value = {0};
    struct hf_row row;
    bool is_found = hf_store_get(s, from, &row);

    HF_ASSERT(is_found);
    hf_buf_put(&value, row.value.ptr, row.value.len);
    row.version = version;
    row.value = hf_buf_slice(&value);
    hf_store_put(s, to, &row);
    hf_buf_free(&value);
}
