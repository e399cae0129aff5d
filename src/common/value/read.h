/* read.h: reads a flat reply (reply.h) whose shape is not trusted. The hf_take functions consume values, and mark the
 * reader as failed at a mismatch. The hf_value functions examine one value. Results point into the input. */
#ifndef HF_VALUE_READ_H
#define HF_VALUE_READ_H

#include "value/reply.h"

static inline struct hf_slice hf_take_value(struct hf_reader *in)
{
    const uint8_t *start = in->p;

    if (in->failed)
        return hf_slice(NULL, 0);
    hf_reply_skip(in, 1);
    return hf_slice(start, (size_t)(in->p - start));
}

static inline void hf_take_tag(struct hf_reader *in, enum hf_reply_tag tag)
{
    if (hf_read_u8(in) != tag)
        in->failed = true;
}

static inline int64_t hf_take_int(struct hf_reader *in)
{
    hf_take_tag(in, HF_REPLY_INT);
    return (int64_t)hf_read_u64(in);
}

/* For an integer from 0 to max. */
static inline int64_t hf_take_count(struct hf_reader *in, int64_t max)
{
    int64_t n = hf_take_int(in);

    in->failed |= n < 0 || n > max;
    return in->failed ? 0 : n;
}

static inline struct hf_slice hf_take_bulk(struct hf_reader *in)
{
    hf_take_tag(in, HF_REPLY_BULK);
    return hf_read_slice(in);
}

static inline uint32_t hf_take_container(struct hf_reader *in, enum hf_reply_tag tag)
{
    uint32_t n;

    hf_take_tag(in, tag);
    n = hf_read_u32(in);
    return in->failed ? 0 : n;
}

static inline uint32_t hf_take_array(struct hf_reader *in)
{
    return hf_take_container(in, HF_REPLY_ARRAY);
}

/* Reads the header of an array of n values. */
static inline void hf_take_tuple(struct hf_reader *in, uint32_t n)
{
    if (hf_take_array(in) != n)
        in->failed = true;
}

/* Returns the value of a field of a map, or an empty slice. */
static inline struct hf_slice hf_value_field(struct hf_slice map, const char *name)
{
    struct hf_reader in = hf_reader(map);

    for (uint32_t n = hf_take_container(&in, HF_REPLY_MAP); n != 0 && !in.failed; n--) {
        bool is_it = hf_slice_is(hf_take_bulk(&in), name);
        struct hf_slice value = hf_take_value(&in);

        if (is_it)
            return value;
    }
    return hf_slice(NULL, 0);
}

/* Returns -1 unless the value is an integer. */
static inline int64_t hf_value_int(struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);
    int64_t n = hf_take_int(&in);

    return in.failed ? -1 : n;
}

/* Returns an empty slice unless the value is a string. */
static inline struct hf_slice hf_value_bulk(struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);

    return hf_take_bulk(&in);
}

/* Returns a reader of a string's bytes, which has failed unless the value is a string. */
static inline struct hf_reader hf_value_reader(struct hf_slice value)
{
    struct hf_reader in = hf_reader(value), bytes = hf_reader(hf_take_bulk(&in));

    bytes.failed = in.failed;
    return bytes;
}

/* Returns the message of an error, and otherwise an empty slice. */
static inline struct hf_slice hf_value_error(struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);

    return hf_read_u8(&in) == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice_str("");
}

/* Replaces a value in this reply if it is an integer. */
static inline void hf_reply_set_int(struct hf_reply *reply, struct hf_slice value, int64_t n)
{
    if (hf_reply_first_tag(value) == HF_REPLY_INT)
        hf_store_u64(reply->buf.data + (value.ptr - reply->buf.data) + 1, (uint64_t)n);
}

#endif
