/* encode.c: writes a message according to its schema. */
#include "kafka/codec.h"

void hf_kafka_encode_number(struct hf_buf *out, int64_t value, size_t bytes)
{
    uint8_t *p = hf_buf_reserve(out, bytes);

    for (size_t i = 0; i < bytes; i++)
        p[i] = (uint8_t)((uint64_t)value >> 8 * (bytes - 1 - i));
    out->len += bytes;
}

static void put_varint(struct hf_buf *out, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        hf_buf_put_u8(out, (uint8_t)(value | 0x80));
    hf_buf_put_u8(out, (uint8_t)value);
}

/* -1 is null. */
static void put_length(struct hf_buf *out, struct hf_kafka_format format, int64_t n, size_t fixed_bytes)
{
    if (format.is_flexible)
        put_varint(out, (uint64_t)(n + 1));
    else
        hf_kafka_encode_number(out, n, fixed_bytes);
}

static int64_t number_at(enum hf_kafka_type type, const void *at)
{
    return type == HF_KAFKA_TYPE_BOOL  ? *(const bool *)at
           : type == HF_KAFKA_TYPE_I8  ? *(const int8_t *)at
           : type == HF_KAFKA_TYPE_I16 ? *(const int16_t *)at
           : type == HF_KAFKA_TYPE_I32 ? *(const int32_t *)at
                                       : *(const int64_t *)at;
}

static struct hf_kafka_array array_at(const void *at)
{
    struct hf_kafka_array array;

    memcpy(&array, at, sizeof array);
    return array;
}

static void put_value(struct hf_buf *out, struct hf_kafka_format format, const struct hf_kafka_field *f, const void *at)
{
    if (hf_kafka_is_number(f->type)) {
        hf_kafka_encode_number(out, number_at(f->type, at), hf_kafka_size_of(f));
    } else if (f->type == HF_KAFKA_TYPE_STRUCT) {
        hf_kafka_encode(f->schema, format, at, out);
    } else if (f->type == HF_KAFKA_TYPE_UUID) {
        hf_buf_put(out, at, sizeof(struct hf_kafka_uuid));
    } else {
        struct hf_slice s = *(const struct hf_slice *)at;
        bool is_null = s.ptr == NULL && !f->is_array && hf_kafka_is_in(f->nullable, format);

        if (f->type == HF_KAFKA_TYPE_STRING && s.len > HF_KAFKA_STRING_BYTES_MAX)
            s.len = HF_KAFKA_STRING_BYTES_MAX;
        put_length(out, format, is_null ? -1 : (int64_t)s.len, f->type == HF_KAFKA_TYPE_STRING ? 2 : 4);
        if (s.ptr != NULL)
            hf_buf_put(out, s.ptr, s.len);
    }
}

static void put_field(struct hf_buf *out, struct hf_kafka_format format, const struct hf_kafka_field *f,
                      const uint8_t *owner)
{
    struct hf_kafka_array array;

    if (!f->is_array) {
        put_value(out, format, f, owner + f->offset);
        return;
    }
    array = array_at(owner + f->offset);
    put_length(out, format, array.at == NULL && hf_kafka_is_in(f->nullable, format) ? -1 : (int64_t)array.n, 4);
    for (uint32_t i = 0; i < array.n; i++)
        put_value(out, format, f, array.at + i * hf_kafka_size_of(f));
}

static bool has_tagged_value(struct hf_kafka_format format, const struct hf_kafka_field *f, const uint8_t *owner)
{
    static const struct hf_kafka_uuid zero;
    const void *at = owner + f->offset;

    if (f->tag == 0 || !hf_kafka_is_in(f->versions, format))
        return false;
    if (f->is_array)
        return array_at(at).n != 0;
    if (hf_kafka_is_number(f->type))
        return number_at(f->type, at) != f->preset;
    return f->type == HF_KAFKA_TYPE_UUID ? memcmp(at, &zero, sizeof zero) != 0
                                         : ((const struct hf_slice *)at)->len != 0;
}

static void put_tags(struct hf_buf *out, struct hf_kafka_format format, const struct hf_kafka_schema *schema,
                     const uint8_t *owner)
{
    size_t count_at = out->len;

    hf_buf_put_u8(out, 0); /* a schema has fewer than 128 tags */
    for (size_t i = 0; i < schema->n_fields; i++) {
        struct hf_buf value = {0};

        if (!has_tagged_value(format, &schema->fields[i], owner))
            continue;
        put_field(&value, format, &schema->fields[i], owner);
        put_varint(out, schema->fields[i].tag - 1u);
        put_varint(out, value.len);
        hf_buf_put(out, value.data, value.len);
        hf_buf_free(&value);
        out->data[count_at]++;
    }
}

void hf_kafka_encode(const struct hf_kafka_schema *schema, struct hf_kafka_format format, const void *value,
                     struct hf_buf *out)
{
    for (size_t i = 0; i < schema->n_fields; i++)
        if (schema->fields[i].tag == 0 && hf_kafka_is_in(schema->fields[i].versions, format))
            put_field(out, format, &schema->fields[i], value);
    if (format.is_flexible)
        put_tags(out, format, schema, value);
}
