/* words.c: the words of a call's command, the values of its reply, and texts in the call's memory. */
#include "kafka/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "topic/topic.h"

#include <stdarg.h>
#include <stdio.h>

struct hf_slice hf_kafka_copy(struct hf_kafka_call *call, struct hf_slice bytes)
{
    uint8_t *copy = hf_kafka_alloc(call, bytes.len, 1);

    if (bytes.len != 0)
        memcpy(copy, bytes.ptr, bytes.len);
    return hf_slice(copy, bytes.len);
}

struct hf_slice hf_kafka_printf(struct hf_kafka_call *call, const char *fmt, ...)
{
    va_list args;
    size_t len;
    char *text;

    va_start(args, fmt);
    len = (size_t)vsnprintf(NULL, 0, fmt, args);
    va_end(args);
    text = hf_kafka_alloc(call, len + 1, 1);
    va_start(args, fmt);
    vsnprintf(text, len + 1, fmt, args);
    va_end(args);
    return hf_slice(text, len);
}

void hf_kafka_label(char **field, struct hf_slice text)
{
    size_t len = text.len < HF_CLIENT_NAME_MAX ? text.len : HF_CLIENT_NAME_MAX;

    hf_free(*field);
    *field = len != 0 ? hf_calloc(len + 1, 1) : NULL;
    for (size_t i = 0; i < len; i++)
        (*field)[i] = (char)(text.ptr[i] > ' ' && text.ptr[i] <= '~' ? text.ptr[i] : '_');
}

struct named {
    struct hf_table_link link;
    struct hf_slice name;
    int32_t partition;
};

bool hf_kafka_is_repeated(struct hf_kafka_call *call, struct hf_slice name, int32_t partition)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);
    struct named *named;
    uint64_t hash;

    if (name.len > HF_BROKER_NAME_MAX) /* it names nothing, and hashing it for each partition would take long */
        return false;
    hash = hf_hash64(name.ptr, name.len, f->conn->kafka->config.seed + (uint32_t)partition);
    for (named = hf_table_find(&f->named, hash); named != NULL; named = hf_table_find_next(&named->link))
        if (named->partition == partition && hf_slice_eq(named->name, name))
            return true;
    named = hf_kafka_alloc(call, 1, sizeof *named);
    *named = (struct named){.name = name, .partition = partition};
    hf_table_add(&f->named, &named->link, hash);
    return false;
}

/* ---- words ---------------------------------------------------------------------------------------- */

void hf_kafka_word(struct hf_kafka_call *call, struct hf_slice word)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);
    struct hf_args *args = &call->req.args;

    if (args->n == f->words_cap) {
        struct hf_slice *before = args->at;

        f->words_cap = args->n == 0 ? 12 : 2 * args->n;
        args->at = hf_kafka_alloc(call, f->words_cap, sizeof *args->at);
        if (args->n != 0)
            memcpy(args->at, before, args->n * sizeof *args->at);
    }
    args->at[args->n++] = word.ptr != NULL ? word : hf_slice_str("");
}

void hf_kafka_word_str(struct hf_kafka_call *call, const char *word)
{
    hf_kafka_word(call, hf_slice_str(word));
}

void hf_kafka_word_int(struct hf_kafka_call *call, int64_t value)
{
    char text[24];

    hf_kafka_word(call, hf_kafka_copy(call, hf_slice(text, hf_format_int64(text, value))));
}

/* ---- the reply ------------------------------------------------------------------------------------ */

int64_t hf_kafka_read_int(struct hf_kafka_call *call)
{
    uint8_t tag = hf_read_u8(&call->reply);

    if (tag == HF_REPLY_BOOL)
        return hf_read_u8(&call->reply);
    if (tag != HF_REPLY_INT)
        call->reply.failed = true;
    return (int64_t)hf_read_u64(&call->reply);
}

struct hf_slice hf_kafka_read_bytes(struct hf_kafka_call *call)
{
    uint8_t tag = hf_read_u8(&call->reply);

    if (tag == HF_REPLY_NULL)
        return hf_slice(NULL, 0);
    if (tag != HF_REPLY_BULK && tag != HF_REPLY_STATUS)
        call->reply.failed = true;
    return hf_read_slice(&call->reply);
}

uint32_t hf_kafka_read_array(struct hf_kafka_call *call)
{
    uint8_t tag = hf_read_u8(&call->reply);

    if (tag == HF_REPLY_NULL || tag == HF_REPLY_NULL_ARRAY)
        return 0;
    if (tag != HF_REPLY_ARRAY && tag != HF_REPLY_MAP && tag != HF_REPLY_SET)
        call->reply.failed = true;
    return hf_read_u32(&call->reply);
}
