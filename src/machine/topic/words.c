/* words.c: what the handlers share: names, the words of internal commands, and errors. */
#include "topic/handlers.h"

#include <stdarg.h>
#include <stdio.h>

bool hf_topic_name_is_valid(struct hf_slice name)
{
    if (name.len == 0 || name.len > HF_TOPIC_NAME_MAX || hf_slice_is(name, ".") || hf_slice_is(name, ".."))
        return false;
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];

        if (!((c | 0x20) >= 'a' && (c | 0x20) <= 'z') && !(c >= '0' && c <= '9') && c != '.' && c != '_' && c != '-')
            return false;
    }
    return true;
}

bool hf_topic_name_is_internal(struct hf_slice name)
{
    static const char *const names[] = {"__consumer_offsets", "__transaction_state", "__cluster_metadata",
                                        "__share_group_state"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (hf_slice_eq(name, hf_slice_str(names[i])))
            return true;
    return false;
}

/* A name that does not fit is reported as a prefix, which needs the right to all names that begin with it. */
bool hf_broker_visit(const struct hf_inside *inside, const char *prefix, struct hf_slice name, unsigned access)
{
    static thread_local uint8_t key[16 + HF_BROKER_NAME_MAX];
    size_t before = strnlen(prefix, 16), n = name.len < HF_BROKER_NAME_MAX ? name.len : HF_BROKER_NAME_MAX;

    if (inside->on_key == NULL)
        return true;
    memcpy(key, prefix, before);
    if (n != 0)
        memcpy(key + before, name.ptr, n);
    return inside->on_key(inside->data, hf_slice(key, before + n), n < name.len, access);
}

void hf_partition_feed_name(struct hf_buf *to, struct hf_slice topic, uint32_t partition)
{
    hf_buf_put_u8(to, 'p');
    hf_buf_put_u32(to, partition);
    hf_buf_put(to, topic.ptr, topic.len);
}

bool hf_partition_of_feed_name(struct hf_slice name, struct hf_slice *topic, uint32_t *partition)
{
    if (name.len <= 5 || name.ptr[0] != 'p')
        return false;
    *partition = hf_load_u32(name.ptr + 1);
    *topic = hf_slice(name.ptr + 5, name.len - 5);
    return true;
}

bool words_match(const struct hf_args *args, uint32_t at, const char *format)
{
    size_t n = strlen(format);

    if (at > args->n || (args->n - at) % n != 0)
        return false;
    for (uint32_t i = at; i < args->n; i++) {
        char kind = format[(i - at) % n];
        int64_t value;

        if (kind != 'b' && (!hf_arg_int64(args, i, &value) || (kind == 'f' && value != 0 && value != 1)))
            return false;
    }
    return true;
}

int64_t word_int(const struct hf_args *args, uint32_t at)
{
    int64_t value;

    return hf_arg_int64(args, at, &value) ? value : 0;
}

int plan_words(struct hf_plan *plan, const struct hf_args *args, uint32_t at, const char *format)
{
    size_t n = strlen(format);

    if (!words_match(args, at, format))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    for (uint32_t i = at; i < args->n; i++) {
        char kind = format[(i - at) % n];

        if (kind == 'b')
            hf_plan_put_bytes(plan, args->at[i]);
        else if (kind == 'i')
            hf_plan_put_int64(plan, word_int(args, i));
        else
            hf_buf_put_u8(&plan->payload, (uint8_t)word_int(args, i));
    }
    return 0;
}

bool topic_fail(struct problem *p, enum hf_kafka_error error, const char *format, ...)
{
    va_list ap;

    p->error = error;
    va_start(ap, format);
    vsnprintf(p->text, sizeof p->text, format, ap);
    va_end(ap);
    /* Kafka's clients decode the message as UTF-8, and it may quote any bytes. */
    for (char *c = p->text; *c != '\0'; c++)
        if ((uint8_t)*c < ' ' || (uint8_t)*c > '~')
            *c = '?';
    return false;
}

void topic_reply_problem(struct hf_reply *out, const struct problem *p)
{
    const char *prefix = p->error == HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION ? "NOTOPIC"
                         : p->error == HF_KAFKA_TOPIC_ALREADY_EXISTS     ? "TOPICEXISTS"
                         : p->error == HF_KAFKA_OFFSET_OUT_OF_RANGE      ? "OUTOFRANGE"
                         : p->error == HF_KAFKA_NOT_LEADER_OR_FOLLOWER   ? "TRYAGAIN"
                         : p->error == HF_KAFKA_STORAGE_ERROR            ? "NOSPACE"
                                                                         : "ERR";

    hf_reply_errorf(out, "%s %s", prefix, p->text);
}
