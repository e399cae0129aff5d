/* codec.h: the primitive values of Kafka's protocol, and the headers of requests and responses. */
#ifndef HF_KAFKA_CODEC_H
#define HF_KAFKA_CODEC_H

#include "kafka/message.h"

/* The layout of every HF_KAFKA_ARRAY_OF. It is copied to and from them with memcpy. */
struct hf_kafka_array {
    uint8_t *at;
    uint32_t n;
};

static inline bool hf_kafka_is_in(uint32_t versions, struct hf_kafka_format format)
{
    return (versions >> format.version & 1) != 0;
}

static inline bool hf_kafka_is_number(enum hf_kafka_type type)
{
    return type <= HF_KAFKA_TYPE_I64;
}

/* The size of a value in memory. For numbers and UUIDs it is also the size on the wire. */
static inline size_t hf_kafka_size_of(const struct hf_kafka_field *f)
{
    static const uint8_t sizes[] = {1, 1, 2, 4, 8, 16, sizeof(struct hf_slice), sizeof(struct hf_slice)};

    return f->type == HF_KAFKA_TYPE_STRUCT ? f->schema->size : sizes[f->type];
}

static inline void hf_kafka_set_number(enum hf_kafka_type type, void *at, int64_t value)
{
    if (type == HF_KAFKA_TYPE_BOOL)
        *(bool *)at = value != 0;
    else if (type == HF_KAFKA_TYPE_I8)
        *(int8_t *)at = (int8_t)value;
    else if (type == HF_KAFKA_TYPE_I16)
        *(int16_t *)at = (int16_t)value;
    else if (type == HF_KAFKA_TYPE_I32)
        *(int32_t *)at = (int32_t)value;
    else
        *(int64_t *)at = value;
}

/* Reads a signed big-endian number of 1 to 8 bytes. */
int64_t hf_kafka_decode_number(struct hf_reader *in, size_t bytes);
void hf_kafka_encode_number(struct hf_buf *out, int64_t value, size_t bytes);

struct hf_kafka_header {
    int16_t key, version;
    int32_t correlation_id;
    struct hf_slice client_id;
};
/* Reads the part of a request's header that all versions have. */
bool hf_kafka_decode_header(struct hf_reader *in, struct hf_kafka_header *out);
/* Skips the tagged fields that end the header of a flexible version. */
void hf_kafka_skip_tags(struct hf_reader *in);

#endif
