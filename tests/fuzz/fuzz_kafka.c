/* fuzz_kafka.c: requests of Kafka's protocol, for all APIs and versions. The input is a frame without its length. The
 * body is also read as a response, to cover those tables. What has been decoded must survive encoding. */
#include "fuzz.h"

#include "base/assert.h"
#include "kafka/api.h"
#include "kafka/codec.h"

static void try_message(const struct hf_kafka_schema *schema, struct hf_kafka_format format, struct hf_reader in)
{
    struct hf_kafka_arena arena = {0};
    struct hf_buf first = {0}, second = {0};
    const void *value = hf_kafka_decode(schema, format, &in, &arena);

    if (value != NULL) {
        hf_kafka_encode(schema, format, value, &first);
        in = hf_reader(hf_buf_slice(&first));
        value = hf_kafka_decode(schema, format, &in, &arena);
        HF_ASSERT(value != NULL && hf_reader_left(&in) == 0);
        hf_kafka_encode(schema, format, value, &second);
        HF_ASSERT(hf_slice_eq(hf_buf_slice(&first), hf_buf_slice(&second)));
    }
    hf_buf_free(&first);
    hf_buf_free(&second);
    hf_kafka_arena_free(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_kafka_header header;
    const struct hf_kafka_api *api = hf_kafka_decode_header(&in, &header) ? hf_kafka_api_find(header.key) : NULL;
    struct hf_kafka_format format;

    if (api == NULL || header.version < api->version_min || header.version > api->version_max)
        return 0;
    format = (struct hf_kafka_format){header.version, header.version >= api->first_flexible};
    if (format.is_flexible)
        hf_kafka_skip_tags(&in);
    try_message(api->request, format, in);
    try_message(api->response, format, in);
    return 0;
}
