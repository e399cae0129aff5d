/* state.c: walks over the state of a backup or of a moment: its keys, then its topics, tables and timers, then the
 * rest. See internal.h. */
#include "import/topic.h"

#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/util.h"
#include "command/args.h"
#include "command/stored_map.h"
#include "dump/dump.h"
#include "resp/resp.h"
#include "store/items.h"
#include "store/long.h"
#include "store/scatter.h"

#include <inttypes.h>

redisReply *import_decode(struct hf_slice flat)
{
    redisReader *reader = redisReaderCreate();
    struct hf_buf encoded = {0};
    void *reply = NULL;

    HF_ASSERT(reader);
    hf_resp_encode(&encoded, flat, 2);
    if (redisReaderFeed(reader, (const char *)encoded.data, encoded.len) == REDIS_OK)
        (void)redisReaderGetReply(reader, &reply);
    HF_ASSERT(reply);
    redisReaderFree(reader);
    hf_buf_free(&encoded);
    return reply;
}

void import_read_flat(struct hf_store *store, struct hf_slice *words, size_t n, struct hf_reply *out)
{
    struct hf_args args = {.at = words, .n = (uint32_t)n};
    const struct hf_command *command = hf_command_resolve(&args, out);

    HF_ASSERT(command && command->read);
    command->read(&(struct hf_read_ctx){.store = store}, &args, out);
}

redisReply *import_read(struct hf_store *store, struct hf_slice *words, size_t n)
{
    struct hf_reply flat = {0};
    redisReply *reply;

    import_read_flat(store, words, n, &flat);
    reply = import_decode(hf_buf_slice(&flat.buf));
    hf_reply_free(&flat);
    return reply;
}

/* A store that has failed finds nothing, which must not look like success. */
static bool is_sound(struct import *im, struct hf_store *store)
{
    const char *why = "";

    if (hf_store_error(store, &why) != 0 && im->exit == HF_TOOL_OK) {
        hf_tool_error("%s", why);
        im->exit = HF_TOOL_FAILED;
    }
    return im->exit == HF_TOOL_OK;
}

/* ---- keys ------------------------------------------------------------------------------------------------ */

#define HEX_4  "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define HEX_16 HEX_4 HEX_4 HEX_4 HEX_4

struct page {
    const struct import_plan *plan;
    const struct hf_slots *slots;
    enum hf_untagged untagged;
    struct hf_buf keys;
    uint64_t n_visited;
};

/* Reports whether the name has a form that resume.c or large.c uses, or that an earlier release has left. */
static bool is_of_an_import(struct hf_slice key)
{
    static const char *const forms[] = {IMPORT_OWN_PREFIX "at:" HEX_16, IMPORT_OWN_PREFIX "ends:*",
                                        IMPORT_OWN_PREFIX HEX_16, IMPORT_OWN_PREFIX "{" HEX_16 "}"};

    for (size_t i = 0; i < sizeof forms / sizeof forms[0] && hf_has_prefix_str(key, IMPORT_OWN_PREFIX); i++)
        if (hf_glob_match(W(forms[i]), key, false))
            return true;
    return false;
}

/* The import of a staged realm keeps no position in keys, so it can take all of them. */
static bool collect_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct page *page = data;

    (void)row;
    page->n_visited++;
    if ((page->plan->is_staged || !is_of_an_import(key)) && import_matches(&page->plan->key_patterns, key) &&
        hf_slots_have(page->slots, hf_key_slot(key, page->untagged)))
        hf_buf_put_slice(&page->keys, key);
    return page->keys.len < IMPORT_SEND_BYTES;
}

static bool has_expired(void *data, const struct hf_rdb_item *field)
{
    return field->expires_at_ms != 0 && field->expires_at_ms <= *(const int64_t *)data;
}

static bool take_key(struct import *im, struct hf_store *store, struct hf_slice name)
{
    struct import_key key = {.record = {.key = name, .database = hf_store_selected(store)}, .store = store};
    int64_t now_ms = import_now_ms();
    struct hf_row row;

    /* Unlike a peek, this leaves the row in the cache for the reads that follow. */
    if (!hf_store_find_string(store, name, &row, &(struct hf_string){0}))
        return true;
    /* Their tokens and leases belong to the past, and their owners may have been told that they are lost. */
    if (row.type == HF_TYPE_LOCK || row.lease != 0) {
        uint64_t database = im->database;

        im->database = key.record.database; /* for the message */
        if (im->plan->allows_loss)
            import_leave_out(im, IMPORT_KEYS, name,
                             row.type == HF_TYPE_LOCK ? "it is a lock" : "it belongs to a lease");
        else
            import_fail(im, IMPORT_KEYS, name,
                        row.type == HF_TYPE_LOCK ? "it is a lock; " IMPORT_ALLOW_LOSS
                                                 : "it belongs to a lease; " IMPORT_ALLOW_LOSS);
        im->database = database;
        return im->exit == HF_TOOL_OK;
    }
    key.record.kind = hf_dump_kind(row.type);
    if (row.expires_at_ms != 0)
        key.record.expires_at_ms = hf_expiry_to_wall(store, row.expires_at_ms);
    if (row.type == HF_TYPE_HASH && hf_dump_items(store, name, has_expired, &now_ms))
        key.record.expires_at_ms = now_ms;
    return is_sound(im, store) && import_key(im, &key) && is_sound(im, store);
}

static uint64_t count_keys(const struct import *im, const struct import_source *s, uint64_t stage)
{
    const struct import_plan *plan = im->plan;
    uint64_t database = stage % HF_DATABASES_MAX;

    return plan->has_keys && (plan->database == UINT64_MAX || plan->database == database)
               ? hf_store_count_in(s->shards[stage / HF_DATABASES_MAX].store, (unsigned)database, NULL)
               : 0;
}

static bool take_page(struct import *im, const struct import_shard *shard, uint64_t *n_visited)
{
    struct hf_store *store = shard->store;
    struct import_position *at = &im->position;
    struct page page = {.plan = im->plan, .slots = &shard->slots, .untagged = hf_stored_untagged(store)};
    bool is_ok = true;
    uint64_t next;

    hf_store_select(store, (unsigned)(at->stage % HF_DATABASES_MAX));
    /* It may visit a few more keys. */
    next = hf_store_scan_scattered(store, at->cursor, IMPORT_BATCH_KEYS - 10, collect_key, &page);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&page.keys)); is_ok && hf_reader_left(&in) != 0;)
        is_ok = take_key(im, store, hf_read_slice(&in));
    hf_buf_free(&page.keys);
    hf_store_rest(store);
    if (!is_ok || !is_sound(im, store) || !import_flush_keys(im))
        return false;
    if (im->pass == IMPORT_WRITING)
        hf_crash_point("import-keys");
    *n_visited += page.n_visited;
    at->stage += next == 0;
    at->cursor = next;
    return next == 0 || import_save_position(im, false);
}

static bool take_keys(struct import *im, const struct import_source *s)
{
    struct hf_tool_progress progress;
    uint64_t total = 0, done = 0, end = (uint64_t)s->n_shards * HF_DATABASES_MAX;
    bool is_ok = true;

    for (uint64_t stage = im->position.stage; stage < end; stage++)
        total += count_keys(im, s, stage);
    hf_tool_progress_begin(&progress, im->pass == IMPORT_WRITING ? "importing" : "checking", total, false,
                           im->plan->is_quiet || im->pass == IMPORT_LISTING || total == 0);
    while (is_ok && im->position.stage < end) {
        if (count_keys(im, s, im->position.stage) == 0)
            im->position.stage++;
        else
            is_ok = take_page(im, &s->shards[im->position.stage / HF_DATABASES_MAX], &done);
        hf_tool_progress_step(&progress, im->position.stage < end ? done : total);
    }
    hf_tool_progress_end(&progress);
    im->database = 0;
    return is_ok;
}

static bool are_sound(struct import *im, const struct import_source *s)
{
    for (uint32_t i = 0; i < s->n_shards; i++)
        (void)is_sound(im, s->shards[i].store);
    return im->exit == HF_TOOL_OK;
}

bool import_state(struct import *im, const struct import_source *s)
{
    return import_check_replacements(im, s) && take_keys(im, s) && import_topics(im, s) && import_offsets(im, s) &&
           import_single_tables(im, s) && import_timers(im, s) && are_sound(im, s) && import_catalog(im, s->store) &&
           is_sound(im, s->store) && import_drop_position(im);
}
