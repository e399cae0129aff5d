/* import_large.c: imports values that would stall the cluster, or be rejected, as a single command. Such a value is
 * built under a temporary name, which expires if the import is interrupted, and is renamed when it is complete. Each
 * attempt uses a new name, so late commands of an earlier attempt are harmless. See import.h. */
#include "data/import.h"

#include "base/util.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

/* What one RESTORE gets. A few milliseconds of work for the cluster. */
#define WHOLE_ITEMS_MAX 8192u
#define WHOLE_BYTES_MAX (1u << 20)
#define WHOLE_SIZE_MIN  4096u /* shorter values are not looked at: they hold no more than 88 times as much */

#define WORDS_MAX      1000u /* of one command */
#define WORDS_BYTES    (256u << 10)
#define PIECE_BYTES    (512u << 10)         /* of a string */
#define SEND_BYTES     HF_IMPORT_SEND_BYTES /* before answers are waited for */
#define NAME_LIVES_MS  "3600000"            /* after the last command on it */
#define WORD_BYTES_MAX (64u << 20)          /* unless the server says another limit */

bool hf_import_is_large(const struct hf_rdb_record *record)
{
    static const struct hf_rdb_limits whole = {.items_max = WHOLE_ITEMS_MAX, .bytes_max = WHOLE_BYTES_MAX};
    struct hf_rdb_content content;

    if (record->rest.len > WHOLE_BYTES_MAX)
        return true;
    return record->rest.len >= WHOLE_SIZE_MIN &&
           hf_rdb_read_record(record, &whole, NULL, NULL, &content) == HF_RDB_TOO_LARGE;
}

struct large {
    struct hf_import *im;
    enum hf_rdb_kind kind;
    char name[48];
    struct hf_buf words; /* of the next command */
    uint32_t n_words;
    enum hf_import_next next;
    char why[256]; /* what is wrong with this key; "" = nothing */
};

static struct hf_slice name_of(const struct large *l)
{
    return hf_slice_str(l->name);
}

/* ---- sending --------------------------------------------------------------------------------------------- */

/* Reads an answer. Errors decide how it goes on, or are noted in `why`. */
static void take_answer(struct large *l, const redisReply *reply)
{
    enum hf_import_next next;

    if (!reply) {
        l->next = HF_IMPORT_REPEAT;
        return;
    }
    for (size_t i = 0; reply->type == REDIS_REPLY_ARRAY && i < reply->elements; i++)
        take_answer(l, reply->element[i]);
    if (reply->type != REDIS_REPLY_ERROR || l->next == HF_IMPORT_STOP)
        return;
    next = hf_import_judge(reply->str);
    l->next = next > l->next ? next : l->next;
    if (next == HF_IMPORT_GO_ON && !*l->why)
        snprintf(l->why, sizeof l->why, "%s", reply->str);
}

/* False: that was all of it. */
static bool send_all(struct large *l)
{
    struct hf_import *im = l->im;
    bool is_open = hf_import_send(im);

    for (; im->n_out > 0 && is_open; im->n_out--) {
        redisReply *reply = hf_import_receive(im);

        is_open = reply != NULL;
        take_answer(l, reply);
        if (reply)
            freeReplyObject(reply);
    }
    if (!is_open)
        l->next = HF_IMPORT_REPEAT;
    return l->next == HF_IMPORT_GO_ON && !*l->why && !hf_tool_is_stopped();
}

static void end_command(struct large *l)
{
    static const char *const names[] = {[HF_RDB_STRING] = "APPEND",
                                        [HF_RDB_LIST] = "RPUSH",
                                        [HF_RDB_SET] = "SADD",
                                        [HF_RDB_HASH] = "HSET",
                                        [HF_RDB_ZSET] = "ZADD"};

    if (l->n_words == 0)
        return;
    hf_import_put_command(l->im, l->n_words + 2, names[l->kind]);
    hf_import_put_word(&l->im->out, name_of(l));
    hf_buf_put(&l->im->out, l->words.data, l->words.len);
    l->n_words = 0;
    l->words.len = 0;
}

static void put_expiry(struct large *l)
{
    hf_import_put_command(l->im, 3, "PEXPIRE");
    hf_import_put_word(&l->im->out, name_of(l));
    hf_import_put_word(&l->im->out, hf_slice_str(NAME_LIVES_MS));
}

/* ---- items ----------------------------------------------------------------------------------------------- */

static void put_word(struct large *l, struct hf_slice word)
{
    hf_import_put_word(&l->words, word);
    l->n_words++;
}

static bool put_string(struct large *l, struct hf_slice value)
{
    for (size_t at = 0; at < value.len; at += PIECE_BYTES) {
        put_word(l, hf_slice(value.ptr + at, value.len - at < PIECE_BYTES ? value.len - at : PIECE_BYTES));
        end_command(l);
        put_expiry(l);
        if (l->im->out.len >= SEND_BYTES && !send_all(l))
            return false;
    }
    return true;
}

/* A command of its own, since each field may have another time. */
static void put_expiring_field(struct large *l, const struct hf_rdb_item *item)
{
    struct hf_buf *out = &l->im->out;
    char time[24];

    hf_import_put_command(l->im, 8, "HSETEX");
    hf_import_put_word(out, name_of(l));
    hf_import_put_word(out, hf_slice_str("PXAT"));
    hf_import_put_word(out, hf_slice(time, hf_format_int64(time, item->expires_at_ms)));
    hf_import_put_word(out, hf_slice_str("FIELDS"));
    hf_import_put_word(out, hf_slice_str("1"));
    hf_import_put_word(out, item->name);
    hf_import_put_word(out, item->value);
}

static void put_scored(struct large *l, const struct hf_rdb_item *item)
{
    char score[40];

    snprintf(score, sizeof score, "%.17g", item->score);
    put_word(l, hf_slice_str(score));
    put_word(l, item->name);
}

static bool put_item(void *data, const struct hf_rdb_item *item)
{
    struct large *l = data;

    if (l->kind == HF_RDB_STRING)
        return put_string(l, item->value);
    if (item->name.len > l->im->word_max || item->value.len > l->im->word_max) {
        snprintf(l->why, sizeof l->why, "an element is longer than %" PRIu64 " bytes (proto-max-bulk-len)",
                 l->im->word_max);
        return false;
    }
    if (item->expires_at_ms != 0) {
        if (item->expires_at_ms > hf_import_now_ms())
            put_expiring_field(l, item);
    } else if (l->kind == HF_RDB_ZSET) {
        put_scored(l, item);
    } else {
        if (l->kind != HF_RDB_LIST)
            put_word(l, item->name);
        if (l->kind != HF_RDB_SET)
            put_word(l, item->value);
    }
    if (l->n_words >= WORDS_MAX || l->words.len >= WORDS_BYTES)
        end_command(l);
    if (l->im->out.len < SEND_BYTES)
        return true;
    put_expiry(l);
    return send_all(l);
}

static bool flush(void *data)
{
    struct large *l = data;

    put_expiry(l);
    return send_all(l);
}

/* ---- the whole ------------------------------------------------------------------------------------------- */

/* A longer word would end the connection. */
static void ask_word_max(struct hf_import *im)
{
    redisReply *reply = redisCommand(im->tool->link, "CONFIG GET proto-max-bulk-len");
    int64_t n = 0;

    if (reply && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 && reply->element[1]->str)
        (void)hf_parse_int64(hf_slice_str(reply->element[1]->str), &n);
    if (reply)
        freeReplyObject(reply);
    im->word_max = n > 0 ? (uint64_t)n : WORD_BYTES_MAX;
}

/* All or nothing: the value gets its expiry and its name together. True: it has it. */
static bool give_name(struct large *l, const struct hf_rdb_record *record)
{
    struct hf_import *im = l->im;
    char time[24];
    bool is_taken = false;

    hf_import_put_command(im, 1, "MULTI");
    hf_import_put_command(im, record->expires_at_ms ? 3 : 2, record->expires_at_ms ? "PEXPIREAT" : "PERSIST");
    hf_import_put_word(&im->out, name_of(l));
    if (record->expires_at_ms)
        hf_import_put_word(&im->out, hf_slice(time, hf_format_int64(time, record->expires_at_ms)));
    hf_import_put_command(im, 3, im->keeps ? "RENAMENX" : "RENAME");
    hf_import_put_word(&im->out, name_of(l));
    hf_import_put_word(&im->out, record->key);
    hf_import_put_command(im, 1, "EXEC");
    if (!hf_import_send(im)) {
        l->next = HF_IMPORT_REPEAT;
        return false;
    }
    for (; im->n_out > 0 && l->next != HF_IMPORT_REPEAT; im->n_out--) {
        redisReply *reply = hf_import_receive(im);

        take_answer(l, reply);
        if (reply && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2)
            is_taken = reply->element[1]->type == REDIS_REPLY_INTEGER && reply->element[1]->integer == 0;
        if (reply)
            freeReplyObject(reply);
    }
    im->counts.kept += is_taken;
    return l->next == HF_IMPORT_GO_ON && !*l->why && !is_taken;
}

static void choose_name(struct large *l)
{
    uint8_t id[8];
    char hex[2 * sizeof id + 1];

    if (getrandom(id, sizeof id, 0) != (ssize_t)sizeof id)
        hf_store_u64(id, hf_tool_now_ms());
    hf_format_hex(hex, id, sizeof id);
    snprintf(l->name, sizeof l->name, "holdfast:import:%s", hex);
}

enum hf_import_next hf_import_large(struct hf_import *im, const struct hf_rdb_record *record)
{
    static const struct hf_rdb_limits none = {.items_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct large l = {.im = im, .kind = record->kind};
    struct hf_rdb_content content;
    enum hf_rdb_result result;
    bool is_named = false;

    im->n_out = 0;
    if (im->word_max == 0)
        ask_word_max(im);
    choose_name(&l);
    result = record->kind == HF_RDB_STREAM ? hf_import_put_stream(im, name_of(&l), record, flush, &l)
                                           : hf_rdb_read_record(record, &none, put_item, &l, &content);
    if (result == HF_RDB_OK) {
        end_command(&l);
        put_expiry(&l);
        is_named = send_all(&l) && give_name(&l, record);
    } else if (result != HF_RDB_STOPPED) {
        snprintf(l.why, sizeof l.why, result == HF_RDB_TOO_LARGE ? "its groups are too large" : "its value is damaged");
    }
    hf_buf_free(&l.words);
    if (l.next != HF_IMPORT_GO_ON)
        return l.next;
    im->counts.written += is_named;
    if (strcmp(l.why, "ERR no such key") == 0) /* all fields of a hash had */
        im->counts.expired++;
    else if (*l.why)
        hf_import_fail(im, record->key, record->database, l.why);
    if (!is_named) { /* what there is of it goes, and if that fails, soon by itself */
        im->out.len = 0;
        im->n_out = 0;
        hf_import_put_command(im, 2, "UNLINK");
        hf_import_put_word(&im->out, name_of(&l));
        (void)send_all(&l);
    }
    return HF_IMPORT_GO_ON;
}
