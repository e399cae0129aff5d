/* topic_ends.c: the offsets at which the partitions of a replaced topic continue. See topic.h. */
#include "import/topic.h"

#include "topic/fence.h"

/* Below HF_LEVEL_GAPS, only a fetch reveals a gap that no record follows: the offsets up to its end are in range. */
static uint64_t pass_unused_gap(const struct import_topic *t, size_t partition, uint64_t next)
{
    for (bool is_in_range = true; is_in_range;) {
        uint64_t step = (next / HF_OFFSET_STEP + 1) * HF_OFFSET_STEP;
        redisReply *reply = import_call(t->im, WORDS(W("HF.FETCH"), t->to, NUMBER(partition), NUMBER(step)));

        if (partition == 0 && hf_tool_is_error(reply, "NOPERM"))
            hf_tool_error("warning: below feature level 7, an unused gap of an earlier restore is lost: %s",
                          reply->str);
        is_in_range = reply != NULL && !hf_tool_is_error(reply, NULL);
        next = is_in_range ? step : next;
        freeReplyObject(reply);
    }
    return next;
}

/* R454: each open transaction can still append a marker, and has a record after the stable offset. */
void import_raise_ends(const struct import_topic *t, const redisReply *offsets, bool may_be_old, struct hf_buf *ends)
{
    for (size_t i = 0; i < hf_tool_count(offsets); i++) {
        const redisReply *row = hf_tool_at(offsets, i);
        uint64_t end = hf_tool_uint(row, "end"), next = end;

        if (hf_tool_field(row, "next") != NULL)
            next = hf_tool_uint(row, "next");
        else if (may_be_old)
            next = pass_unused_gap(t, i, end);
        next += end - hf_tool_uint(row, "stable");
        if (ends->len == i * sizeof next)
            hf_buf_put_u64(ends, next);
        else if (hf_load_u64(ends->data + i * sizeof next) < next)
            hf_store_u64(ends->data + i * sizeof next, next);
    }
}

/* The key is in database 0. Its name depends only on the topic, so that an import with other options finds it too. */
static redisReply *call(struct import *im, const char *command, struct hf_slice topic, struct hf_slice value)
{
    uint64_t database = im->database;
    struct hf_buf key = {0};
    redisReply *reply;

    hf_buf_printf(&key, IMPORT_OWN_PREFIX "ends:%.*s", (int)topic.len, (const char *)topic.ptr);
    im->database = 0;
    reply = import_call(im, (struct hf_slice[]){W(command), hf_buf_slice(&key), value}, value.len != 0 ? 3 : 2);
    im->database = database;
    hf_buf_free(&key);
    if (hf_tool_is_error(reply, NULL) && !hf_tool_is_error(reply, "NOPERM"))
        hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "%s", reply->str);
    return reply;
}

bool import_load_ends(struct import *im, struct hf_slice topic, struct hf_buf *ends)
{
    /* In a staged realm, such a key is imported data. */
    redisReply *reply = im->plan->is_staged ? NULL : call(im, "GET", topic, W(""));

    ends->len = 0;
    if (reply != NULL && reply->type == REDIS_REPLY_STRING && reply->len % sizeof(uint64_t) == 0)
        hf_buf_put(ends, reply->str, reply->len);
    freeReplyObject(reply);
    return im->exit == HF_TOOL_OK;
}

bool import_save_ends(struct import *im, struct hf_slice topic, struct hf_slice ends)
{
    redisReply *reply = call(im, ends.len != 0 ? "SET" : "DEL", topic, ends);

    if (ends.len != 0 && hf_tool_is_error(reply, "NOPERM"))
        hf_tool_error("warning: if this import is interrupted, topic %.*s reuses offsets, and its consumers must be "
                      "restarted: %s",
                      (int)topic.len, (const char *)topic.ptr, reply->str);
    freeReplyObject(reply);
    return im->exit == HF_TOOL_OK;
}
