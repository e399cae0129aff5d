/* export.c: writes the file: its head, the function libraries, the keys of each database, and the list of losses. */
#include "export/internal.h"

#include "command/args.h"
#include "dump/dump.h"
#include "script/script.h"
#include "store/items.h"
#include "store/long.h"
#include "store/pages.h"
#include "store/realms.h"
#include "timer/timer.h"

#define WRITE_BYTES     (256u << 10)
#define WRITE_STEPS_MAX 65536u /* between two calls of `write`, through which the caller cancels */
#define PAGE_KEYS       1024u
#define PAGE_BYTES      (1u << 20)

/* ---- output ---------------------------------------------------------------------------------------------- */

static void flush(struct export_run *run)
{
    if (run->rc == 0)
        run->rc = hf_store_error(run->store, NULL);
    if (run->rc == 0) {
        run->e->crc = hf_rdb_crc64(run->e->crc, run->out.data, run->out.len);
        run->e->bytes += run->out.len;
        run->rc = run->e->write(run->e->data, hf_buf_slice(&run->out));
    }
    run->out.len = run->n_steps = 0;
}

bool export_step(struct export_run *run)
{
    if (run->out.len >= WRITE_BYTES || ++run->n_steps == WRITE_STEPS_MAX)
        flush(run);
    return run->rc == 0;
}

void export_check_count(struct export_run *run, uint64_t announced, uint64_t written)
{
    if (run->rc == 0 && announced != written)
        hf_store_fail(run->store, HF_E_CORRUPT, "the state is damaged: a collection does not match its counters");
}

/* ---- values ---------------------------------------------------------------------------------------------- */

struct value {
    struct export_run *run;
    enum hf_rdb_kind kind;
    int64_t earliest_ms;
    uint64_t n;
};

static bool put_piece(void *data, const struct hf_rdb_item *item)
{
    struct value *v = data;

    hf_buf_put(&v->run->out, item->value.ptr, item->value.len);
    v->n += item->value.len;
    return export_step(v->run);
}

static bool put_item(void *data, const struct hf_rdb_item *item)
{
    struct value *v = data;

    hf_rdb_put_file_item(&v->run->out, v->run->e->target.format, v->kind, item, v->earliest_ms);
    v->n++;
    return export_step(v->run);
}

static bool count_field(void *data, const struct hf_rdb_item *item)
{
    struct value *v = data;

    if (item->expires_at_ms != 0 && (v->earliest_ms == 0 || item->expires_at_ms < v->earliest_ms))
        v->earliest_ms = item->expires_at_ms;
    v->n++;
    return export_step(v->run);
}

/* Returns false if all items have expired. */
static bool put_collection(struct export_run *run, const struct hf_rdb_record *record)
{
    struct value v = {.run = run, .kind = record->kind};
    struct hf_items_info info = {0};

    (void)hf_store_items_info(run->store, record->key, &info);
    if (info.due_ms != 0) { /* the count includes fields that have expired */
        (void)hf_dump_items(run->store, record->key, count_field, &v);
        info.count = v.n;
        v.n = 0;
    }
    if (info.count == 0)
        return false;
    if (v.earliest_ms != 0 && run->e->target.format < HF_RDB_VALKEY_9) {
        export_note_loss(run->e, HF_LOSS_FIELD_EXPIRY, (unsigned)record->database, record->key);
        v.earliest_ms = 0;
    }
    hf_rdb_put_key(&run->out, run->e->target.format, record, v.earliest_ms);
    hf_rdb_put_length(&run->out, info.count);
    (void)hf_dump_items(run->store, record->key, put_item, &v);
    export_check_count(run, info.count, v.n);
    return true;
}

static void put_string(struct export_run *run, struct hf_slice key, const struct hf_string *string)
{
    struct value v = {.run = run};
    uint64_t len = string->len;

    if (len < HF_LONG_BYTES_MIN) {
        hf_rdb_put_text(&run->out, hf_store_read_string(run->store, string, 0, len));
        return;
    }
    hf_rdb_put_length(&run->out, len);
    (void)hf_dump_items(run->store, key, put_piece, &v);
    export_check_count(run, len, v.n);
}

static void put_key(struct export_run *run, struct hf_slice key)
{
    unsigned database = hf_store_selected(run->store);
    struct hf_rdb_record record = {.key = key, .database = database};
    struct hf_string string;
    struct hf_row row;

    if (!hf_store_find_string(run->store, key, &row, &string))
        return;
    if (row.type == HF_TYPE_LOCK) {
        export_note_loss(run->e, HF_LOSS_LOCKS, database, key);
        return;
    }
    record.kind = hf_dump_kind(row.type);
    if (row.expires_at_ms != 0)
        record.expires_at_ms = hf_expiry_to_wall(run->store, row.expires_at_ms);
    if (record.kind == HF_RDB_STRING) {
        hf_rdb_put_key(&run->out, run->e->target.format, &record, 0);
        put_string(run, key, &string);
    } else if (record.kind == HF_RDB_STREAM) {
        hf_rdb_put_key(&run->out, run->e->target.format, &record, 0);
        export_stream(run, key);
    } else if (!put_collection(run, &record)) {
        return;
    }
    if (row.lease != 0)
        export_note_loss(run->e, HF_LOSS_LEASED_KEYS, database, key);
    run->e->keys++;
}

/* ---- databases ------------------------------------------------------------------------------------------- */

static bool collect_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct hf_buf *page = data;

    (void)row;
    hf_buf_put_slice(page, key);
    return page->len < PAGE_BYTES;
}

static void put_database(struct export_run *run, unsigned database)
{
    uint64_t cursor = 0, expiring, keys = hf_store_count_in(run->store, database, &expiring);
    struct hf_buf page = {0};

    if (keys == 0)
        return;
    hf_rdb_put_database(&run->out, database, keys, expiring);
    hf_store_select(run->store, database);
    do {
        page.len = 0;
        cursor = hf_store_scan(run->store, cursor, PAGE_KEYS, collect_key, &page);
        for (struct hf_reader in = hf_reader(hf_buf_slice(&page)); hf_reader_left(&in) != 0 && export_step(run);)
            put_key(run, hf_read_slice(&in));
    } while (cursor != 0 && export_step(run));
    hf_buf_free(&page);
}

/* ---- objects outside the keyspace ------------------------------------------------------------------------ */

/* Runs a subcommand that only reads, and returns its reply after the tag. */
static struct hf_reader read_command(struct hf_store *store, const char *name, const char *subcommand,
                                     struct hf_reply *reply)
{
    struct hf_slice words[] = {hf_slice_str(name), hf_slice_str(subcommand)};
    struct hf_args args = {.at = words, .n = 2};
    struct hf_reader in;

    hf_command_resolve(&args, reply)->read(&(struct hf_read_ctx){.store = store}, &args, reply);
    in = hf_reader(hf_buf_slice(&reply->buf));
    (void)hf_read_u8(&in);
    return in;
}

/* A file has the same records as the payload of FUNCTION DUMP. */
static void put_libraries(struct export_run *run)
{
    struct hf_reply reply = {0};
    struct hf_reader in = read_command(run->store, "function", "dump", &reply);
    struct hf_slice records = {0}, code;
    struct hf_buf room = {0};

    (void)hf_rdb_unseal(hf_read_slice(&in), &records);
    hf_buf_put(&run->out, records.ptr, records.len);
    for (in = hf_reader(records); hf_rdb_take_library(&in, UINT64_MAX, &room, &code) == HF_RDB_OK;)
        run->e->libraries++;
    hf_buf_free(&room);
    hf_reply_free(&reply);
}

static void note_topics(struct export_run *run)
{
    struct hf_reply reply = {0};
    struct hf_reader in = read_command(run->store, "hf.topic", "list", &reply);

    for (uint32_t n = hf_read_u32(&in); n != 0 && hf_read_u8(&in) == HF_REPLY_BULK; n--)
        export_note_loss(run->e, HF_LOSS_TOPICS, 0, hf_read_slice(&in));
    hf_reply_free(&reply);
}

static void note_user(void *data, struct hf_slice name, struct hf_slice rules)
{
    (void)rules;
    export_note_loss(data, HF_LOSS_USERS, 0, name);
}

static bool note_script(void *data, struct hf_slice sha, struct hf_slice source)
{
    (void)source;
    export_note_loss(data, HF_LOSS_SCRIPTS, 0, sha);
    return true;
}

static bool note_timer(void *data, const struct hf_stored_timer *t)
{
    export_note_loss(data, HF_LOSS_TIMERS, 0, t->name);
    return true;
}

static uint64_t count_tenants(struct hf_store *s)
{
    struct hf_realm realm;
    uint64_t n = 0;

    for (uint64_t id = 0; (id = hf_store_realm_next(s, HF_REALMS_ALL, id)) != 0;)
        n += hf_store_realm_get(s, id, &realm) && realm.state == HF_REALM_LIVE;
    return n;
}

static void note_losses(struct export_run *run)
{
    struct hf_export *e = run->e;
    uint64_t cursor = 0;

    do
        cursor = hf_timers_scan(run->store, cursor, PAGE_KEYS, note_timer, e);
    while (cursor != 0 && export_step(run));
    e->losses[HF_LOSS_TABLES].n +=
        (hf_store_pages_state(run->store).n_pages != 0) + hf_pages_totals(hf_store_pages(run->store)).n_named;
    e->losses[HF_LOSS_TENANTS].n += count_tenants(run->store);
    if (e->follows_shard) /* the others are common to all shards */
        return;
    e->losses[HF_LOSS_LEASES].n = hf_store_lease_count(run->store);
    e->losses[HF_LOSS_SESSIONS].n = hf_store_session_count(run->store);
    note_topics(run);
    hf_store_user_visit(run->store, note_user, e);
    hf_script_visit_loaded(run->store, note_script, e);
}

/* The loading server logs these lines, which are all that a user of redis-cli --rdb sees of the losses. */
static void put_losses(struct export_run *run)
{
    const struct hf_export *e = run->e;
    struct hf_buf line = {0};

    for (enum hf_export_loss loss = 0; loss < HF_LOSSES; loss++) {
        if (e->losses[loss].n == 0)
            continue;
        line.len = 0;
        hf_export_describe_loss(e, loss, &line);
        hf_rdb_put_aux(&run->out, "%holdfast-loss", hf_buf_slice(&line));
    }
    hf_buf_free(&line);
}

int hf_export_rdb(struct hf_export *e, struct hf_store *store)
{
    struct export_run run = {.e = e, .store = store};

    if (!e->follows_shard) {
        hf_rdb_put_file_head(&run.out, e->target.format);
        put_libraries(&run);
    }
    if (!e->only_functions) {
        for (unsigned database = 0; database < HF_DATABASES_MAX && run.rc == 0; database++)
            put_database(&run, database);
        note_losses(&run);
    }
    if (!e->precedes_shard) {
        put_losses(&run);
        hf_rdb_put_file_end(&run.out, e->crc);
    }
    flush(&run);
    hf_buf_free(&run.out);
    return run.rc;
}
