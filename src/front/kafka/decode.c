/* decode.c: reads a message according to its schema. Every error sets the reader's `failed`. */
#include "kafka/codec.h"

struct decoder {
    struct hf_kafka_format format;
    struct hf_kafka_arena *arena;
    uint32_t elements_left; /* tagged fields count too, because skipping them takes time */
};

int64_t hf_kafka_decode_number(struct hf_reader *in, size_t bytes)
{
    const uint8_t *p = hf_reader_take(in, bytes);
    uint64_t value;

    if (p == NULL)
        return 0;
    value = p[0] & 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < bytes; i++)
        value = value << 8 | p[i];
    return (int64_t)value;
}

static uint32_t read_varint(struct hf_reader *in)
{
    uint64_t value = 0;

    for (unsigned shift = 0; shift < 35; shift += 7) {
        uint8_t byte = hf_read_u8(in);

        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80 && value <= UINT32_MAX)
            return (uint32_t)value;
    }
    in->failed = true;
    return 0;
}

/* Returns -1 for null and after an error. No element has less than one byte. */
static int64_t read_length(const struct decoder *d, struct hf_reader *in, size_t fixed_bytes, bool is_nullable)
{
    int64_t n = d->format.is_flexible ? (int64_t)read_varint(in) - 1 : hf_kafka_decode_number(in, fixed_bytes);

    if (n < 0 ? !is_nullable : (uint64_t)n > hf_reader_left(in))
        in->failed = true;
    return in->failed || n < 0 ? -1 : n;
}

static bool take_elements(struct decoder *d, struct hf_reader *in, uint64_t n)
{
    if (n > d->elements_left)
        in->failed = true;
    else
        d->elements_left -= (uint32_t)n;
    return !in->failed;
}

static void read_struct(struct decoder *d, struct hf_reader *in, const struct hf_kafka_schema *schema, uint8_t *at);

static void read_value(struct decoder *d, struct hf_reader *in, const struct hf_kafka_field *f, void *at)
{
    if (hf_kafka_is_number(f->type)) {
        hf_kafka_set_number(f->type, at, hf_kafka_decode_number(in, hf_kafka_size_of(f)));
    } else if (f->type == HF_KAFKA_TYPE_STRUCT) {
        read_struct(d, in, f->schema, at);
    } else if (f->type == HF_KAFKA_TYPE_UUID) {
        const uint8_t *p = hf_reader_take(in, sizeof(struct hf_kafka_uuid));

        if (p != NULL)
            memcpy(at, p, sizeof(struct hf_kafka_uuid));
    } else {
        bool is_string = f->type == HF_KAFKA_TYPE_STRING;
        int64_t n = read_length(d, in, is_string ? 2 : 4, !f->is_array && hf_kafka_is_in(f->nullable, d->format));

        if (is_string && n > HF_KAFKA_STRING_BYTES_MAX)
            in->failed = true;
        *(struct hf_slice *)at = n < 0 ? hf_slice(NULL, 0) : hf_read_bytes(in, (size_t)n);
    }
}

static void read_array(struct decoder *d, struct hf_reader *in, const struct hf_kafka_field *f, void *at)
{
    int64_t n = read_length(d, in, 4, hf_kafka_is_in(f->nullable, d->format));
    size_t size = hf_kafka_size_of(f);
    struct hf_kafka_array array = {0};

    if (n >= 0 && take_elements(d, in, (uint64_t)n)) {
        array.n = (uint32_t)n;
        array.at = f->type == HF_KAFKA_TYPE_STRUCT ? hf_kafka_arena_structs(d->arena, array.n, f->schema)
                                                   : hf_kafka_arena_alloc(d->arena, array.n, size);
    }
    for (uint32_t i = 0; i < array.n && !in->failed; i++)
        read_value(d, in, f, array.at + i * size);
    memcpy(at, &array, sizeof array);
}

static void read_field(struct decoder *d, struct hf_reader *in, const struct hf_kafka_field *f, uint8_t *owner)
{
    if (f->is_array)
        read_array(d, in, f, owner + f->offset);
    else
        read_value(d, in, f, owner + f->offset);
}

static void read_tags(struct decoder *d, struct hf_reader *in, const struct hf_kafka_schema *schema, uint8_t *at)
{
    for (uint32_t n = read_varint(in); n > 0 && take_elements(d, in, 1); n--) {
        uint64_t tag = HF_KAFKA_TAG((uint64_t)read_varint(in));
        struct hf_reader value = hf_reader(hf_read_bytes(in, read_varint(in)));

        for (size_t i = 0; i < schema->n_fields; i++)
            if (schema->fields[i].tag == tag && hf_kafka_is_in(schema->fields[i].versions, d->format))
                read_field(d, &value, &schema->fields[i], at);
        in->failed = in->failed || value.failed;
    }
}

static void read_struct(struct decoder *d, struct hf_reader *in, const struct hf_kafka_schema *schema, uint8_t *at)
{
    for (size_t i = 0; i < schema->n_fields; i++)
        if (schema->fields[i].tag == 0 && hf_kafka_is_in(schema->fields[i].versions, d->format))
            read_field(d, in, &schema->fields[i], at);
    if (d->format.is_flexible)
        read_tags(d, in, schema, at);
}

void *hf_kafka_decode(const struct hf_kafka_schema *schema, struct hf_kafka_format format, struct hf_reader *in,
                      struct hf_kafka_arena *arena)
{
    struct decoder d = {format, arena, HF_KAFKA_ELEMENTS_MAX};
    uint8_t *value = hf_kafka_arena_structs(arena, 1, schema);

    read_struct(&d, in, schema, value);
    return in->failed ? NULL : value;
}

bool hf_kafka_decode_header(struct hf_reader *in, struct hf_kafka_header *out)
{
    int64_t n;

    out->key = (int16_t)hf_kafka_decode_number(in, 2);
    out->version = (int16_t)hf_kafka_decode_number(in, 2);
    out->correlation_id = (int32_t)hf_kafka_decode_number(in, 4);
    n = hf_kafka_decode_number(in, 2);
    out->client_id = hf_read_bytes(in, n < 0 ? 0 : (size_t)n);
    return !in->failed;
}

void hf_kafka_skip_tags(struct hf_reader *in)
{
    static const struct hf_kafka_schema none = {0};
    struct decoder d = {.elements_left = HF_KAFKA_ELEMENTS_MAX};

    read_tags(&d, in, &none, NULL);
}
