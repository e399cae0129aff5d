/* request.c: builds commands whose number of words is not known in advance, and reports their errors. */
#include "topics/internal.h"

#include "batch/batch.h"

void topics_word(struct topics_words *w, struct hf_slice word)
{
    hf_tool_put_word(&w->bytes, word);
    w->n++;
    w->last_len = word.len;
}

struct topics_key topics_last_key(const struct topics_words *w)
{
    struct hf_slice key = hf_slice(w->bytes.data + w->bytes.len - strlen("\r\n") - w->last_len, w->last_len);

    return (struct topics_key){true, hf_murmur2(key) & INT32_MAX};
}

void topics_add(struct topics_words *w, const char *letters, ...)
{
    va_list args;

    va_start(args, letters);
    for (; *letters; letters++) {
        if (*letters == 's')
            topics_word(w, hf_slice_str(va_arg(args, const char *)));
        else
            topics_word(w, NUMBER(va_arg(args, int64_t)));
    }
    va_end(args);
}

void topics_nest(struct topics_words *w, struct topics_words *command)
{
    topics_add(w, "i", (int64_t)command->n);
    hf_buf_put(&w->bytes, command->bytes.data, command->bytes.len);
    w->n += command->n;
    command->bytes.len = command->n = 0;
}

void topics_end_command(struct topics_request *r)
{
    if (r->words.n == 0)
        return;
    hf_tool_begin(&r->request, r->words.n);
    hf_buf_put(&r->request.bytes, r->words.bytes.data, r->words.bytes.len);
    r->words.bytes.len = r->words.n = 0;
}

/* ---- sending ------------------------------------------------------------------------------------- */

int topics_send(struct topics_request *r, unsigned flags)
{
    const char *why = r->tool->client.why;
    enum hf_tool_outcome outcome;
    int code = HF_TOOL_OK;

    topics_end_command(r);
    outcome = hf_tool_send(r->tool, &r->request, flags & TOPICS_REPEATABLE ? HF_TOOL_ALWAYS : HF_TOOL_NEVER);
    r->replies = r->request.replies;
    if (outcome != HF_TOOL_ANSWERED && *why)
        hf_tool_error("%s%s", why,
                      outcome == HF_TOOL_MAYBE_EXECUTED && !(flags & TOPICS_REPEATABLE)
                          ? "; the command may have been executed"
                          : "");
    if (outcome != HF_TOOL_ANSWERED)
        return r->request.exit;
    for (size_t i = 0; i < r->request.n_replies && code == HF_TOOL_OK && !(flags & TOPICS_KEEPS_ERRORS); i++)
        code = topics_check(r->replies[i]);
    return code;
}

int topics_finish(struct topics_request *r, int code)
{
    hf_tool_request_free(&r->request);
    hf_buf_free(&r->words.bytes);
    return code;
}

/* ---- replies ------------------------------------------------------------------------------------- */

int64_t topics_int(const redisReply *reply)
{
    return reply && reply->type == REDIS_REPLY_INTEGER ? reply->integer : 0;
}

struct hf_slice topics_bytes(const redisReply *reply)
{
    return reply && reply->type == REDIS_REPLY_STRING ? hf_slice(reply->str, reply->len) : hf_slice(NULL, 0);
}

void topics_gaps(const redisReply *partition, struct hf_buf *out)
{
    const redisReply *gaps = partition ? hf_tool_field(partition, "gaps") : NULL;

    out->len = 0;
    for (size_t i = 0; i < 2 * hf_tool_count(gaps); i++)
        hf_buf_put_u64(out, (uint64_t)topics_int(hf_tool_at(hf_tool_at(gaps, i / 2), i % 2)));
}

int topics_check(const redisReply *reply)
{
    return hf_tool_is_error(reply, NULL) ? hf_tool_fail(HF_TOOL_FAILED, "%s", hf_tool_cause(reply)) : HF_TOOL_OK;
}
