/* keys.c: imports keys in batches, with HF.MRESTORE or RESTORE. These test for the key when they are applied, so they
 * notice one that a client has written meanwhile. See internal.h. */
#include "import/internal.h"

#include "base/util.h"
#include "resp/resp.h"
#include "store/items.h"
#include "store/long.h"
#include "value/read.h"

#include <inttypes.h>

#define WHOLE_SIZE_MIN 4096u /* shorter RDB values are not measured: they expand at most 88 times */

/* A command delays other clients while it is applied, but each round trip costs a sync. */
#define COMMAND_BYTES (32u << 10)
#define ROUND_KEYS    4096u

bool import_matches(const struct hf_buf *patterns, struct hf_slice name)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(patterns)); hf_reader_left(&in) != 0;)
        if (hf_glob_match(hf_read_slice(&in), name, false))
            return true;
    return patterns->len == 0;
}

/* ---- batches --------------------------------------------------------------------------------------------- */

/* An element of im->keys: the name as by hf_buf_put_slice, the expiry as u64, and the dump like the name. */
struct pending_key {
    struct hf_slice name;
    uint64_t expires_at_ms;
    struct hf_slice dump;
};

static struct pending_key read_key(struct hf_reader *in)
{
    struct pending_key key = {.name = hf_read_slice(in)};

    key.expires_at_ms = hf_read_u64(in);
    key.dump = hf_read_slice(in);
    return key;
}

struct batch {
    struct import *im;
    struct hf_slice commands[ROUND_KEYS]; /* the part of im->keys that each has */
    struct hf_buf refused;                /* the keys of those that have failed as a whole */
    bool was_repeated;                    /* one of them may have been executed before */
};

static void count_restored(const struct batch *b, struct hf_slice name, const redisReply *reply)
{
    struct import *im = b->im;

    /* The interrupted attempt has most likely created it. */
    if (!hf_tool_is_error(reply, NULL) || (hf_tool_is_error(reply, "BUSYKEY") && (im->is_repeated || b->was_repeated) &&
                                           im->plan->existing == IMPORT_FAIL))
        im->counts[IMPORT_KEYS]++;
    else if (hf_tool_is_error(reply, "BUSYKEY"))
        (void)import_decide(im, IMPORT_KEYS, name, true);
    else
        import_fail(im, IMPORT_KEYS, name, reply->str);
}

static bool take_several(void *data, size_t i, redisReply *reply)
{
    struct batch *b = data;
    struct hf_reader in = hf_reader(b->commands[i]);

    if (reply->type != REDIS_REPLY_ARRAY) {
        hf_buf_put(&b->refused, b->commands[i].ptr, b->commands[i].len);
        b->was_repeated |= b->im->is_repeated;
        return false;
    }
    for (size_t k = 0, at = 0; hf_reader_left(&in) != 0; k++) {
        bool has_failed = at + 1 < reply->elements && reply->element[at]->integer == (long long)k;

        count_restored(b, read_key(&in).name, has_failed ? reply->element[at + 1] : NULL);
        at += has_failed ? 2 : 0;
    }
    return false;
}

static bool take_single(void *data, size_t i, redisReply *reply)
{
    const struct batch *b = data;
    struct hf_reader in = hf_reader(b->commands[i]);
    struct hf_slice name = read_key(&in).name;

    if (b->im->pass == IMPORT_WRITING)
        count_restored(b, name, reply);
    else if (hf_tool_is_error(reply, NULL))
        import_fail(b->im, IMPORT_KEYS, name, reply->str);
    else if (b->im->plan->existing == IMPORT_REPLACE && hf_slice_is(hf_tool_bytes(reply), "hf-lock"))
        import_fail(b->im, IMPORT_KEYS, name, "a lock has this name");
    else
        (void)import_decide(b->im, IMPORT_KEYS, name, !hf_slice_is(hf_tool_bytes(reply), "none"));
    return false;
}

static bool send_singly(struct batch *b, struct hf_slice keys)
{
    struct import *im = b->im;
    bool is_ok = im->exit == HF_TOOL_OK;

    for (struct hf_reader in = hf_reader(keys); is_ok && hf_reader_left(&in) != 0;) {
        const uint8_t *start = in.p;
        struct pending_key key = read_key(&in);

        b->commands[hf_tool_pending(&im->request)] = hf_slice(start, (size_t)(in.p - start));
        if (im->pass != IMPORT_WRITING)
            hf_tool_add(&im->request, WORDS(W("TYPE"), key.name));
        else
            hf_tool_add(&im->request,
                        (struct hf_slice[]){W("RESTORE"), key.name, NUMBER(key.expires_at_ms), key.dump, W("ABSTTL"),
                                            W("REPLACE")},
                        im->plan->existing == IMPORT_REPLACE ? 6 : 5);
        if (hf_tool_pending(&im->request) == IMPORT_BATCH_KEYS)
            is_ok = import_run(im, take_single, b);
    }
    return is_ok && import_run(im, take_single, b);
}

/* Adds a command for the next keys, and returns them. */
static struct hf_slice put_several(struct import *im, struct hf_reader *in)
{
    struct hf_reader first = *in;
    uint32_t n = 0;

    for (; hf_reader_left(in) != 0 && (size_t)(in->p - first.p) < COMMAND_BYTES; n++)
        (void)read_key(in);
    import_put_command(im, 2 + 3 * n, "HF.MRESTORE");
    hf_tool_put_word(&im->request.bytes, W(im->plan->existing == IMPORT_REPLACE ? "REPLACE" : "KEEP"));
    for (struct hf_reader again = first; n != 0; n--) {
        struct pending_key key = read_key(&again);

        hf_tool_put_word(&im->request.bytes, key.name);
        hf_tool_put_word(&im->request.bytes, NUMBER(key.expires_at_ms));
        hf_tool_put_word(&im->request.bytes, key.dump);
    }
    return hf_slice(first.p, (size_t)(in->p - first.p));
}

/* Whatever makes the cluster refuse several keys at once (its feature level, shards, a limit, or one of the keys) is
 * likely to recur. The remaining keys then go singly, and each gets its own error. */
static bool send_together(struct batch *b, struct hf_slice keys)
{
    struct import *im = b->im;
    struct hf_reader in = hf_reader(keys);

    for (size_t i = 0; hf_reader_left(&in) != 0; i++)
        b->commands[i] = put_several(im, &in);
    if (!import_run(im, take_several, b))
        return false;
    im->sends_singly = b->refused.len != 0;
    return !im->sends_singly || send_singly(b, hf_buf_slice(&b->refused));
}

bool import_flush_keys(struct import *im)
{
    struct batch b = {.im = im};
    bool is_ok =
        (im->pass == IMPORT_WRITING && !im->sends_singly ? send_together : send_singly)(&b, hf_buf_slice(&im->keys));

    hf_buf_free(&b.refused);
    im->keys.len = im->n_keys = 0;
    return is_ok;
}

/* Returns false if all fields of the hash have expired. */
static bool put_dump(struct hf_buf *out, const struct import_key *key)
{
    struct hf_reply flat = {0};
    size_t start = out->len;

    if (!key->store) {
        hf_rdb_put_record(out, &key->record);
        hf_rdb_seal(out, start);
        return true;
    }
    import_read_flat(key->store, WORDS(W("DUMP"), key->record.key), &flat);
    if (hf_reply_first_tag(hf_buf_slice(&flat.buf)) == HF_REPLY_BULK) {
        struct hf_reader in = hf_reader(hf_buf_slice(&flat.buf));
        struct hf_slice dump = hf_take_bulk(&in);

        hf_buf_put(out, dump.ptr, dump.len);
    }
    hf_reply_free(&flat);
    return out->len != start;
}

static bool add_to_batch(struct import *im, const struct import_key *key)
{
    size_t start = im->keys.len, dump_at;

    hf_buf_put_slice(&im->keys, key->record.key);
    hf_buf_put_u64(&im->keys, (uint64_t)key->record.expires_at_ms);
    hf_buf_put_u32(&im->keys, 0);
    dump_at = im->keys.len;
    if (im->pass == IMPORT_WRITING && !put_dump(&im->keys, key)) {
        im->keys.len = start;
        im->counts[IMPORT_EXPIRED]++;
        return true;
    }
    hf_store_u32(im->keys.data + dump_at - sizeof(uint32_t), (uint32_t)(im->keys.len - dump_at));
    return (++im->n_keys < ROUND_KEYS && im->keys.len < IMPORT_SEND_BYTES) || import_flush_keys(im);
}

/* ---- single keys ----------------------------------------------------------------------------------------- */

static bool is_large(const struct import_key *key)
{
    static const struct hf_rdb_limits whole = {.items_max = IMPORT_WHOLE_ITEMS_MAX,
                                               .bytes_max = IMPORT_WHOLE_BYTES_MAX};
    const struct hf_rdb_record *record = &key->record;
    struct hf_rdb_content content;
    struct hf_items_info info;
    struct hf_string string;
    struct hf_row row;

    if (key->store && record->kind == HF_RDB_STRING)
        return hf_store_find_string(key->store, record->key, &row, &string) && string.len > whole.bytes_max;
    if (key->store)
        return hf_store_items_info(key->store, record->key, &info) &&
               (info.count > whole.items_max || info.bytes > whole.bytes_max);
    return record->rest.len > whole.bytes_max ||
           (record->rest.len >= WHOLE_SIZE_MIN &&
            hf_rdb_read_record(record, &whole, NULL, NULL, &content) == HF_RDB_TOO_LARGE);
}

/* Finds out whether the cluster has the database. */
static bool try_database(struct import *im, uint64_t database)
{
    redisReply *reply = import_call(im, WORDS(W("SELECT"), NUMBER(database)));

    if (!reply)
        return false;
    if (hf_tool_is_error(reply, NULL)) {
        if (im->pass != IMPORT_CHECKING)
            hf_tool_error("the keys of database %" PRIu64 " are left out: %s", database, reply->str);
        im->refused = database;
    } else {
        im->accepted = im->tool->client.selected = database;
    }
    freeReplyObject(reply);
    return true;
}

static bool enter_database(struct import *im, uint64_t database)
{
    if (database == im->database || database == im->refused)
        return true;
    if (!import_flush_keys(im) || (database != im->accepted && !try_database(im, database)))
        return false;
    if (database != im->refused)
        im->database = database;
    return true;
}

/* Whether the current database had no keys when the check came to it, so that none needs a lookup. */
static bool is_empty(struct import *im)
{
    if (im->measured != im->database + 1) {
        redisReply *size = import_call(im, WORDS(W("DBSIZE")));

        im->measured = im->database + 1;
        im->is_empty = !size || (size->type == REDIS_REPLY_INTEGER && size->integer == 0);
        freeReplyObject(size);
    }
    return im->is_empty;
}

static bool is_supported(struct import *im, const struct hf_rdb_record *record)
{
    char why[128];

    if (record->kind <= HF_RDB_STREAM)
        return true;
    snprintf(why, sizeof why, "it is %s", hf_rdb_kind_name(record->kind));
    import_fail(im, IMPORT_KEYS, record->key, why);
    return false;
}

bool import_key(struct import *im, const struct import_key *key)
{
    const struct hf_rdb_record *record = &key->record;

    if (record->expires_at_ms != 0 && record->expires_at_ms <= import_now_ms()) {
        im->counts[IMPORT_EXPIRED]++;
        return true;
    }
    if (!enter_database(im, record->database))
        return false;
    if (record->database == im->refused) {
        im->counts[IMPORT_ELSEWHERE]++;
        return true;
    }
    if (!is_supported(im, record))
        return true;
    if (im->pass == IMPORT_CHECKING && is_empty(im))
        return im->exit == HF_TOOL_OK;
    if (im->pass == IMPORT_WRITING && is_large(key))
        return import_flush_keys(im) && import_large(im, key);
    return add_to_batch(im, key);
}

/* ---- keys of a snapshot that a stream of commands continues ---------------------------------------------- */

struct string {
    struct follow_applier *applier;
    const struct hf_rdb_record *record;
};

/* SET costs both sides less than RESTORE. */
static bool apply_string(void *data, const struct hf_rdb_item *item)
{
    const struct string *s = data;
    const struct hf_rdb_record *record = s->record;

    return follow_load(
        s->applier, (uint32_t)record->database,
        (struct hf_slice[]){W("SET"), record->key, item->value, W("PXAT"), NUMBER(record->expires_at_ms)},
        record->expires_at_ms != 0 ? 5 : 3);
}

static bool apply_whole(struct import *im, const struct hf_rdb_record *record)
{
    static const struct hf_rdb_limits none = {.items_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct hf_rdb_content content;
    struct hf_buf value = {0};
    bool is_ok;

    if (record->kind == HF_RDB_STRING) {
        enum hf_rdb_result result =
            hf_rdb_read_record(record, &none, apply_string, &(struct string){im->applier, record}, &content);

        if (result != HF_RDB_OK && result != HF_RDB_STOPPED)
            import_fail(im, IMPORT_KEYS, record->key, "its value is damaged");
        return result == HF_RDB_OK;
    }
    hf_rdb_put_record(&value, record);
    hf_rdb_seal(&value, 0);
    is_ok = follow_load(im->applier, (uint32_t)record->database,
                        WORDS(W("RESTORE"), record->key, NUMBER(record->expires_at_ms), hf_buf_slice(&value),
                              W("ABSTTL"), W("REPLACE")));
    hf_buf_free(&value);
    return is_ok;
}

bool import_apply_record(struct follow_applier *applier, const struct hf_rdb_record *record)
{
    struct import im = {.applier = applier, .database = record->database, .word_max = HF_RESP_BULK_BYTES_LIMIT};
    struct import_key key = {.record = *record};
    bool is_ok =
        is_supported(&im, record) && (is_large(&key) ? import_apply_large(&im, &key) : apply_whole(&im, record));

    hf_tool_request_free(&im.request);
    return is_ok;
}
