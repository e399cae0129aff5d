/* large.c: imports values that would stall the cluster, or be rejected, as a single command. Such a value is built
 * under a temporary name, which expires if the import is interrupted, and is renamed when it is complete. Each attempt
 * uses a new name, so late commands of an earlier attempt are harmless. See internal.h. */
#include "import/internal.h"

#include "base/assert.h"
#include "base/util.h"
#include "dump/dump.h"
#include "map/slots.h"

#include <inttypes.h>
#include <sys/random.h>

#define WORDS_MAX      1000u /* of one command */
#define WORDS_BYTES    (256u << 10)
#define PIECE_BYTES    (512u << 10) /* of a string */
#define NAME_LIVES_MS  "3600000"    /* after the last command on it */
#define WORD_BYTES_MAX (64u << 20)  /* unless the server reports another limit */
#define ATTEMPTS_MAX   100u
#define NAME_BITS      48u /* in 16 octal digits */

static const struct {
    const char *add, *measure;
} commands[] = {
    [HF_RDB_STRING] = {"APPEND", "STRLEN"}, [HF_RDB_LIST] = {"RPUSH", "LLEN"}, [HF_RDB_SET] = {"SADD", "SCARD"},
    [HF_RDB_HASH] = {"HSET", "HLEN"},       [HF_RDB_ZSET] = {"ZADD", "ZCARD"}, [HF_RDB_STREAM] = {NULL, "XLEN"},
};

struct large {
    struct import *im;
    enum hf_rdb_kind kind;
    struct hf_slice name; /* under which the value is built */
    char temporary[48];
    struct hf_buf words; /* of the next command */
    uint32_t n_words;
    uint64_t length;     /* that the value has at least; fields with an expiry do not count */
    bool is_interrupted; /* a command may have been lost */
    bool is_taken;       /* RENAMENX has found the key */
    char why[256];       /* the error for this key; "" = none */
};

/* ---- sending --------------------------------------------------------------------------------------------- */

static bool take_reply(void *data, size_t i, redisReply *reply)
{
    struct large *l = data;

    for (size_t k = 0; reply->type == REDIS_REPLY_ARRAY && k < reply->elements; k++)
        (void)take_reply(l, i, reply->element[k]);
    if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2) /* of EXEC */
        l->is_taken = reply->element[1]->type == REDIS_REPLY_INTEGER && reply->element[1]->integer == 0;
    if (hf_tool_is_error(reply, NULL) && !*l->why)
        snprintf(l->why, sizeof l->why, "%s", reply->str);
    return false;
}

static bool send_all(struct large *l)
{
    l->is_interrupted = !import_try(l->im, take_reply, l);
    return !l->is_interrupted && !*l->why;
}

static bool flush(void *data)
{
    struct large *l = data;

    if (!l->im->applier)
        hf_tool_add(&l->im->request, WORDS(W("PEXPIRE"), l->name, W(NAME_LIVES_MS)));
    return send_all(l);
}

static void end_command(struct large *l)
{
    if (l->n_words == 0)
        return;
    import_put_command(l->im, l->n_words + 2, commands[l->kind].add);
    hf_tool_put_word(&l->im->request.bytes, l->name);
    hf_buf_put(&l->im->request.bytes, l->words.data, l->words.len);
    l->n_words = 0;
    l->words.len = 0;
}

/* ---- items ----------------------------------------------------------------------------------------------- */

static void put_word(struct large *l, struct hf_slice word)
{
    hf_tool_put_word(&l->words, word);
    l->n_words++;
}

static bool put_string(struct large *l, struct hf_slice value)
{
    l->length += value.len;
    for (size_t at = 0; at < value.len; at += PIECE_BYTES) {
        put_word(l, hf_slice(value.ptr + at, value.len - at < PIECE_BYTES ? value.len - at : PIECE_BYTES));
        end_command(l);
        if (l->im->request.bytes.len >= IMPORT_SEND_BYTES && !flush(l))
            return false;
    }
    return true;
}

/* The hexadecimal form is exact, and costs both sides much less than 17 decimal digits. */
static void put_scored(struct large *l, const struct hf_rdb_item *item)
{
    char score[40];

    snprintf(score, sizeof score, "%a", item->score);
    put_word(l, W(score));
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
    l->length += item->expires_at_ms == 0;
    if (item->expires_at_ms != 0) { /* a command for each, since their times differ */
        if (l->im->applier || item->expires_at_ms > import_now_ms())
            hf_tool_add(&l->im->request, WORDS(W("HSETEX"), l->name, W("PXAT"), NUMBER(item->expires_at_ms),
                                               W("FIELDS"), W("1"), item->name, item->value));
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
    return l->im->request.bytes.len < IMPORT_SEND_BYTES || flush(l);
}

/* ---- the whole value ------------------------------------------------------------------------------------- */

/* A longer word would end the connection. */
static bool ask_word_max(struct import *im)
{
    redisReply *reply = import_call(im, WORDS(W("CONFIG"), W("GET"), W("proto-max-bulk-len")));
    int64_t n = 0;

    if (!reply)
        return false;
    (void)hf_parse_int64(W(hf_tool_text(reply, "proto-max-bulk-len")), &n);
    freeReplyObject(reply);
    im->word_max = n > 0 ? (uint64_t)n : WORD_BYTES_MAX;
    return true;
}

static void flip(char *digits, unsigned bit)
{
    digits[bit / 3] = (char)(digits[bit / 3] ^ 1 << bit % 3);
}

/* With several shards, RENAME requires both names to have the same slot, wherever the untagged keys are. The slot is a
 * CRC, so flipping a bit of the name always flips the same bits of it. The search visits their combinations in the
 * order of a Gray code. */
static void choose_name(struct large *l, struct hf_slice key)
{
    bool is_tagged = hf_has_hash_tag(key);
    char *digits = l->temporary + strlen(IMPORT_OWN_PREFIX) + is_tagged;
    uint32_t flips[NAME_BITS], slot, wanted = hf_hash_slot(key);
    uint64_t id;

    if (getrandom(&id, sizeof id, 0) != (ssize_t)sizeof id)
        id = hf_tool_now_ms();
    snprintf(l->temporary, sizeof l->temporary,
             is_tagged ? IMPORT_OWN_PREFIX "{%016" PRIo64 "}" : IMPORT_OWN_PREFIX "%016" PRIo64,
             id % (UINT64_C(1) << NAME_BITS));
    l->name = W(l->temporary);
    slot = hf_hash_slot(l->name);
    for (unsigned bit = 0; bit < NAME_BITS; bit++) {
        flip(digits, bit);
        flips[bit] = hf_hash_slot(l->name) ^ slot;
        flip(digits, bit);
    }
    for (uint64_t i = 1; slot != wanted; i++) {
        flip(digits, (unsigned)__builtin_ctzll(i));
        slot ^= flips[__builtin_ctzll(i)];
    }
    HF_ASSERT(hf_hash_slot(l->name) == wanted);
}

static bool build(struct large *l, const struct import_key *key)
{
    static const struct hf_rdb_limits none = {.items_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct hf_rdb_content content;
    enum hf_rdb_result result;

    if (l->kind == HF_RDB_STREAM)
        result = import_put_stream(l->im, l->name, key, flush, l, &l->length);
    else if (key->store)
        result = hf_dump_items(key->store, key->record.key, put_item, l) ? HF_RDB_OK : HF_RDB_STOPPED;
    else
        result = hf_rdb_read_record(&key->record, &none, put_item, l, &content);
    if (key->store && hf_store_error(key->store, NULL) != 0)
        result = HF_RDB_DAMAGED;
    if (result == HF_RDB_OK)
        end_command(l);
    else if (result != HF_RDB_STOPPED)
        snprintf(l->why, sizeof l->why,
                 result == HF_RDB_TOO_LARGE ? "its groups are too large" : "its value is damaged");
    hf_buf_free(&l->words);
    return result == HF_RDB_OK && flush(l);
}

/* A FLUSHALL during the build would leave only the later part. */
static bool is_complete(struct large *l)
{
    redisReply *reply = import_call(l->im, WORDS(W(commands[l->kind].measure), l->name));

    l->is_interrupted = !reply;
    if (reply && reply->type == REDIS_REPLY_INTEGER && (uint64_t)reply->integer < l->length)
        snprintf(l->why, sizeof l->why, "another client has deleted a part of it");
    freeReplyObject(reply);
    return !l->is_interrupted && !*l->why;
}

/* The value gets its expiry and its name atomically. */
static bool give_name(struct large *l, const struct hf_rdb_record *record)
{
    struct import *im = l->im;

    hf_tool_add(&im->request, WORDS(W("MULTI")));
    if (record->expires_at_ms != 0)
        hf_tool_add(&im->request, WORDS(W("PEXPIREAT"), l->name, NUMBER(record->expires_at_ms)));
    else
        hf_tool_add(&im->request, WORDS(W("PERSIST"), l->name));
    hf_tool_add(&im->request,
                WORDS(W(im->plan->existing == IMPORT_REPLACE ? "RENAME" : "RENAMENX"), l->name, record->key));
    hf_tool_add(&im->request, WORDS(W("EXEC")));
    return send_all(l) && !l->is_taken;
}

/* Spares building a value that cannot get its name. */
static bool is_taken(struct import *im, struct hf_slice key)
{
    redisReply *reply = im->plan->existing == IMPORT_REPLACE ? NULL : import_call(im, WORDS(W("EXISTS"), key));
    bool exists = reply && reply->type == REDIS_REPLY_INTEGER && reply->integer != 0;

    freeReplyObject(reply);
    return exists;
}

bool import_large(struct import *im, const struct import_key *key)
{
    const struct hf_rdb_record *record = &key->record;
    struct large l = {.is_interrupted = true};
    bool may_have_named = false;

    if (im->word_max == 0 && !ask_word_max(im))
        return false;
    for (unsigned i = 0; i < ATTEMPTS_MAX && l.is_interrupted && im->exit == HF_TOOL_OK; i++) {
        l = (struct large){.im = im, .kind = record->kind, .is_taken = is_taken(im, record->key)};
        choose_name(&l, record->key);
        if (l.is_taken) {
            l.is_taken = !may_have_named; /* otherwise the previous attempt has most likely succeeded */
            break;
        }
        if (build(&l, key) && is_complete(&l)) {
            if (give_name(&l, record))
                break;
            may_have_named = l.is_interrupted;
        }
        hf_tool_discard(&im->request);
        freeReplyObject(import_call(im, WORDS(W("UNLINK"), l.name)));
    }
    if (l.is_interrupted && im->exit != HF_TOOL_OK)
        return false;
    if (l.is_interrupted)
        import_fail(im, IMPORT_KEYS, record->key, "every attempt was interrupted");
    else if (l.is_taken)
        (void)import_decide(im, IMPORT_KEYS, record->key, true);
    else if (strcmp(l.why, "ERR no such key") == 0) /* the key, or all of its fields */
        im->counts[IMPORT_EXPIRED]++;
    else if (*l.why)
        import_fail(im, IMPORT_KEYS, record->key, l.why);
    else
        im->counts[IMPORT_KEYS]++;
    return im->exit == HF_TOOL_OK;
}

bool import_apply_large(struct import *im, const struct import_key *key)
{
    const struct hf_rdb_record *record = &key->record;
    struct large l = {.im = im, .kind = record->kind, .name = record->key};

    hf_tool_add(&im->request, WORDS(W("UNLINK"), l.name));
    if (!build(&l, key)) {
        if (*l.why)
            import_fail(im, IMPORT_KEYS, l.name, l.why);
        return false;
    }
    if (record->expires_at_ms != 0)
        hf_tool_add(&im->request, WORDS(W("PEXPIREAT"), l.name, NUMBER(record->expires_at_ms)));
    return send_all(&l);
}
