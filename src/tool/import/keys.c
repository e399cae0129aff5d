/* keys.c: imports keys as batches of RESTORE commands. These test for the key when they are applied, so they notice
 * one that a client has written meanwhile. See internal.h. */
#include "import/internal.h"

#include "base/util.h"
#include "resp/resp.h"
#include "store/items.h"
#include "store/long.h"

#include <inttypes.h>

#define WHOLE_SIZE_MIN 4096u /* shorter RDB values are not measured: they expand at most 88 times */

bool import_matches(const struct hf_buf *patterns, struct hf_slice name)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(patterns)); hf_reader_left(&in) != 0;)
        if (hf_glob_match(hf_read_slice(&in), name, false))
            return true;
    return patterns->len == 0;
}

/* ---- batches --------------------------------------------------------------------------------------------- */

struct batch {
    struct import *im;
    struct hf_slice keys[IMPORT_BATCH_KEYS];
};

static bool take_restored(void *data, size_t i, redisReply *reply)
{
    const struct batch *b = data;

    /* The interrupted attempt has most likely created it. */
    if (!hf_tool_is_error(reply, NULL) ||
        (hf_tool_is_error(reply, "BUSYKEY") && b->im->is_repeated && b->im->plan->existing == IMPORT_FAIL))
        b->im->counts[IMPORT_KEYS]++;
    else if (hf_tool_is_error(reply, "BUSYKEY"))
        (void)import_decide(b->im, IMPORT_KEYS, b->keys[i], true);
    else
        import_fail(b->im, IMPORT_KEYS, b->keys[i], reply->str);
    return false;
}

static bool take_type(void *data, size_t i, redisReply *reply)
{
    const struct batch *b = data;

    if (hf_tool_is_error(reply, NULL))
        import_fail(b->im, IMPORT_KEYS, b->keys[i], reply->str);
    else if (b->im->plan->existing == IMPORT_REPLACE && hf_slice_is(hf_tool_bytes(reply), "hf-lock"))
        import_fail(b->im, IMPORT_KEYS, b->keys[i], "a lock has this name");
    else
        (void)import_decide(b->im, IMPORT_KEYS, b->keys[i], !hf_slice_is(hf_tool_bytes(reply), "none"));
    return false;
}

bool import_flush_keys(struct import *im)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&im->keys));
    struct batch b = {.im = im};

    for (size_t i = 0; hf_reader_left(&in) != 0; i++)
        b.keys[i] = hf_read_slice(&in);
    im->keys.len = 0;
    return import_run(im, im->pass == IMPORT_WRITING ? take_restored : take_type, &b);
}

/* Returns false if all fields of the hash have expired. */
static bool put_restore(struct import *im, const struct import_key *key)
{
    const struct hf_rdb_record *record = &key->record;
    redisReply *dump = key->store ? import_read(key->store, WORDS(W("DUMP"), record->key)) : NULL;
    bool replaces = im->plan->existing == IMPORT_REPLACE, has_value = !dump || dump->type == REDIS_REPLY_STRING;
    struct hf_buf value = {0};

    if (!dump) {
        hf_rdb_put_record(&value, record);
        hf_rdb_seal(&value, 0);
    }
    if (has_value)
        hf_tool_add(&im->request,
                    (struct hf_slice[]){W("RESTORE"), record->key, NUMBER(record->expires_at_ms),
                                        dump ? hf_tool_bytes(dump) : hf_buf_slice(&value), W("ABSTTL"), W("REPLACE")},
                    replaces ? 6 : 5);
    hf_buf_free(&value);
    freeReplyObject(dump);
    return has_value;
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
    if (im->pass != IMPORT_WRITING) {
        hf_tool_add(&im->request, WORDS(W("TYPE"), record->key));
    } else if (is_large(key)) {
        return import_flush_keys(im) && import_large(im, key);
    } else if (!put_restore(im, key)) {
        im->counts[IMPORT_EXPIRED]++;
        return true;
    }
    hf_buf_put_slice(&im->keys, record->key);
    return (hf_tool_pending(&im->request) < IMPORT_BATCH_KEYS && im->request.bytes.len < IMPORT_SEND_BYTES) ||
           import_flush_keys(im);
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
