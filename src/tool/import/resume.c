/* resume.c: the position of an interrupted import. It is a key in the cluster and not a file, so it cannot be applied
 * to another cluster, and a FLUSHALL deletes it together with the keys that it accounts for. See internal.h. */
#include "import/internal.h"

#include <inttypes.h>

/* The last byte of the value. Release 0.4.0 would misread the cursor, and ignores a value of this length. Its own
 * values lack the byte, and their cursors are those of a scattered scan with one part. */
#define POSITION_FORMAT 2
#define SAVE_EVERY_MS   1000u
#define LIVES_S         "86400"

/* The import of such files starts again, and its key only shows that the existing keys may be its own. */
static bool is_of_redis(const struct import_source *s)
{
    return !s->store || s->is_scratch;
}

static void choose_name(struct import *im, const struct import_source *s)
{
    uint64_t id = is_of_redis(s) ? s->checksum : hf_store_meta(s->store)->applied_index;
    const struct import_plan *p = im->plan;
    struct hf_buf all = {0};

    hf_buf_printf(&all, "%d %" PRIu64 " %" PRIu64 " %d %d %d %d %d %s ", IMPORT_COUNTS, id, p->database,
                  (int)p->existing, p->has_keys, p->has_functions, p->has_users, p->has_settings, p->topic_prefix);
    for (uint32_t i = 0; !is_of_redis(s) && i < s->n_shards; i++)
        hf_buf_put(&all, hf_store_meta(s->shards[i].store)->digest, sizeof hf_store_meta(s->store)->digest);
    hf_buf_put_slice(&all, hf_buf_slice(&p->key_patterns));
    hf_buf_put_slice(&all, hf_buf_slice(&p->topic_patterns));
    hf_buf_put_slice(&all, hf_buf_slice(&p->table_patterns));
    hf_buf_put_slice(&all, hf_slice_str(p->table_prefix));
    hf_buf_put_slice(&all, hf_buf_slice(&p->group_patterns));
    hf_buf_put_slice(&all, hf_buf_slice(&p->timer_patterns));
    if (im->tool->sql_database)
        hf_buf_put_slice(&all, W(im->tool->sql_database));
    hf_buf_put_slice(&all, hf_buf_slice(&p->group_topic_patterns));
    snprintf(im->marker, sizeof im->marker, IMPORT_OWN_PREFIX "at:%016" PRIx64, hf_rdb_crc64(0, all.data, all.len));
    hf_buf_free(&all);
}

/* The key is in database 0. A user who may not access it imports without a position. */
static redisReply *call(struct import *im, const struct hf_slice *words, size_t n)
{
    uint64_t database = im->database;
    redisReply *reply;

    im->database = 0;
    reply = import_call(im, words, n);
    im->database = database;
    if (hf_tool_is_error(reply, NULL))
        im->marker[0] = 0;
    return reply;
}

bool import_load_position(struct import *im, const struct import_source *s)
{
    const size_t len = sizeof im->position + sizeof im->counts;
    struct hf_reader in;
    redisReply *reply;

    choose_name(im, s);
    reply = call(im, WORDS(W("GET"), W(im->marker)));
    if (!reply)
        return false;
    in = hf_reader(hf_tool_bytes(reply));
    if (reply->type == REDIS_REPLY_STRING &&
        (reply->len == len || (reply->len == len + 1 && reply->str[len] == POSITION_FORMAT))) {
        im->saved_ms = hf_tool_now_ms() - SAVE_EVERY_MS;
        im->is_resumed = !im->plan->restarts && !im->plan->is_dry;
    }
    if (im->is_resumed && is_of_redis(s)) {
        hf_tool_error("resuming an interrupted import");
    } else if (im->is_resumed) {
        im->position.stage = hf_read_u64(&in);
        im->position.cursor = hf_read_u64(&in);
        for (int i = 0; i < IMPORT_COUNTS; i++)
            im->counts[i] = hf_read_u64(&in);
        hf_tool_error("resuming an interrupted import after %" PRIu64 " keys; --restart starts over",
                      im->counts[IMPORT_KEYS] + im->counts[IMPORT_KEPT]);
    }
    freeReplyObject(reply);
    return true;
}

bool import_save_position(struct import *im, bool is_urgent)
{
    struct hf_buf value = {0};

    if (im->pass != IMPORT_WRITING || !*im->marker ||
        (!is_urgent && im->saved_ms != 0 && hf_tool_now_ms() - im->saved_ms < SAVE_EVERY_MS))
        return true;
    hf_buf_put_u64(&value, im->position.stage);
    hf_buf_put_u64(&value, im->position.cursor);
    for (int i = 0; i < IMPORT_COUNTS; i++)
        hf_buf_put_u64(&value, im->counts[i]);
    hf_buf_put_u8(&value, POSITION_FORMAT);
    freeReplyObject(call(im, WORDS(W("SET"), W(im->marker), hf_buf_slice(&value), W("EX"), W(LIVES_S))));
    hf_buf_free(&value);
    im->saved_ms = hf_tool_now_ms();
    return im->exit == HF_TOOL_OK;
}

bool import_drop_position(struct import *im)
{
    if (im->pass == IMPORT_WRITING && *im->marker && im->saved_ms != 0)
        freeReplyObject(call(im, WORDS(W("DEL"), W(im->marker))));
    return im->exit == HF_TOOL_OK;
}
