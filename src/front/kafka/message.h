/* message.h: the messages of Kafka's protocol as tables. A structure of a message is a C struct and a schema, which has
 * one row for each field, in the order of the wire. One decoder and one encoder serve all messages and versions.
 *
 *     struct topic { struct hf_slice name; HF_KAFKA_ARRAY_OF(int32_t) partitions; };
 *     HF_KAFKA_SCHEMA(topic_schema, struct topic,
 *                     HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
 *                     HF_KAFKA_LIST(struct topic, partitions, HF_V_ALL));
 *
 *     struct request { int32_t epoch; HF_KAFKA_ARRAY_OF(struct topic) topics; };
 *     HF_KAFKA_SCHEMA(request_schema, struct request,
 *                     HF_KAFKA_FIELD(struct request, epoch, HF_V(2, 4), .preset = -1),
 *                     HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, topic_schema, .nullable = HF_V_FROM(2)));
 *
 * The type of a field follows from its member: bool, int8_t, int16_t, int32_t, int64_t, struct hf_kafka_uuid, or struct
 * hf_slice for a string. A string, bytes or an array is null if its pointer is NULL; in a version that does not allow
 * null, it is written as empty. Unknown tagged fields are skipped. No state, any thread. */
#ifndef HF_KAFKA_MESSAGE_H
#define HF_KAFKA_MESSAGE_H

#include "base/buf.h"

#include <stddef.h>
#include <stdint.h>

/* The elements of all arrays of one request together. */
#define HF_KAFKA_ELEMENTS_MAX 250000u
/* In all versions. The encoder truncates a longer string. */
#define HF_KAFKA_STRING_BYTES_MAX 32767u

struct hf_kafka_uuid {
    uint8_t bytes[16];
};

#define HF_KAFKA_ARRAY_OF(type)                                                                                        \
    struct {                                                                                                           \
        type *at;                                                                                                      \
        uint32_t n;                                                                                                    \
    }

/* ---- schemas -------------------------------------------------------------------------------------- */

/* Sets of versions. */
#define HF_V_ALL           UINT32_MAX
#define HF_V_FROM(first)   (UINT32_MAX << (first))
#define HF_V(first, last)  (HF_V_FROM(first) & ~HF_V_FROM((last) + 1))
#define HF_KAFKA_TAG(wire) ((wire) + 1)

enum hf_kafka_type {
    HF_KAFKA_TYPE_BOOL,
    HF_KAFKA_TYPE_I8,
    HF_KAFKA_TYPE_I16,
    HF_KAFKA_TYPE_I32,
    HF_KAFKA_TYPE_I64,
    HF_KAFKA_TYPE_UUID,
    HF_KAFKA_TYPE_STRING,
    HF_KAFKA_TYPE_BYTES,
    HF_KAFKA_TYPE_STRUCT,
};

struct hf_kafka_field {
    const char *name;
    const struct hf_kafka_schema *schema; /* of HF_KAFKA_TYPE_STRUCT */
    size_t offset;
    enum hf_kafka_type type; /* of the elements, if is_array */
    uint32_t versions;
    bool is_array;
    /* optional */
    uint8_t tag;       /* HF_KAFKA_TAG: a tagged field, written unless it is preset or empty. Last rows, rising tags */
    uint32_t nullable; /* the versions that allow null */
    int64_t preset;    /* the value of a number or bool that the version lacks, or that a handler does not set */
};

struct hf_kafka_schema {
    const struct hf_kafka_field *fields;
    size_t n_fields;
    size_t size; /* of the C struct, which may have members without a row */
};

#define HF_KAFKA_TYPE_OF(value)                                                                                        \
    _Generic((value),                                                                                                  \
        bool: HF_KAFKA_TYPE_BOOL,                                                                                      \
        int8_t: HF_KAFKA_TYPE_I8,                                                                                      \
        int16_t: HF_KAFKA_TYPE_I16,                                                                                    \
        int32_t: HF_KAFKA_TYPE_I32,                                                                                    \
        int64_t: HF_KAFKA_TYPE_I64,                                                                                    \
        struct hf_kafka_uuid: HF_KAFKA_TYPE_UUID,                                                                      \
        struct hf_slice: HF_KAFKA_TYPE_STRING)
#define HF_KAFKA_ROW(S, member, ...) {.name = #member, .offset = offsetof(S, member), __VA_ARGS__}

/* The rows. After the member come its versions, and then any of .tag, .nullable and .preset. */
#define HF_KAFKA_FIELD(S, member, ...)                                                                                 \
    HF_KAFKA_ROW(S, member, .type = HF_KAFKA_TYPE_OF(((S *)0)->member), .versions = __VA_ARGS__)
/* Bytes or records, in a struct hf_slice. */
#define HF_KAFKA_BYTES(S, member, ...) HF_KAFKA_ROW(S, member, .type = HF_KAFKA_TYPE_BYTES, .versions = __VA_ARGS__)
/* An array of numbers or strings. */
#define HF_KAFKA_LIST(S, member, ...)                                                                                  \
    HF_KAFKA_ROW(S, member, .is_array = true, .type = HF_KAFKA_TYPE_OF(*((S *)0)->member.at), .versions = __VA_ARGS__)
/* An array of structures. Their schema follows the versions. */
#define HF_KAFKA_ARRAY(S, member, in_versions, ...)                                                                    \
    HF_KAFKA_ROW(S, member, .is_array = true, .type = HF_KAFKA_TYPE_STRUCT, .versions = (in_versions),                 \
                 .schema = &__VA_ARGS__)

/* Defines a static schema. */
#define HF_KAFKA_SCHEMA(name, S, ...)                                                                                  \
    static const struct hf_kafka_field name##_fields[] = {__VA_ARGS__};                                                \
    static const struct hf_kafka_schema name = {name##_fields, sizeof name##_fields / sizeof *name##_fields, sizeof(S)}

/* ---- memory --------------------------------------------------------------------------------------- */

/* Memory that is freed all at once. A zeroed arena is empty. */
struct hf_kafka_arena {
    struct hf_kafka_chunk *chunks;
    size_t bytes; /* allocated from the heap */
};

/* Returns zeroed memory for n objects; not NULL even if n is 0. */
void *hf_kafka_arena_alloc(struct hf_kafka_arena *arena, size_t n, size_t size);
/* Returns n structures with their preset values. */
void *hf_kafka_arena_structs(struct hf_kafka_arena *arena, size_t n, const struct hf_kafka_schema *schema);
void hf_kafka_arena_free(struct hf_kafka_arena *arena);

/* ---- the codec ------------------------------------------------------------------------------------ */

struct hf_kafka_format {
    int16_t version;
    bool is_flexible;
};

/* Reads one structure, or returns NULL if the input is malformed or exceeds HF_KAFKA_ELEMENTS_MAX. Strings and bytes
 * point into the input. Bytes after the structure remain in the reader. */
void *hf_kafka_decode(const struct hf_kafka_schema *schema, struct hf_kafka_format format, struct hf_reader *in,
                      struct hf_kafka_arena *arena);
void hf_kafka_encode(const struct hf_kafka_schema *schema, struct hf_kafka_format format, const void *value,
                     struct hf_buf *out);

#endif
