/* client.c: see client.h. */
#include "client.h"

#include "pipeline/summary.h"

#define PART_BYTES 100000

struct client client;

void client_tear_down(void)
{
    hf_buf_free(&client.file);
    hf_buf_free(&client.summary);
    hf_buf_free(&client.taken_commands);
    client = (struct client){0};
    fixture_tear_down();
}

uint8_t *client_page(uint32_t number)
{
    return client.file.data + (size_t)(number - 1) * HF_PAGE_SIZE;
}

uint32_t client_size(void)
{
    return (uint32_t)(client.file.len / HF_PAGE_SIZE);
}

void client_resize(uint32_t n_pages)
{
    static const uint8_t zeros[HF_PAGE_SIZE];

    while (client_size() < n_pages)
        hf_buf_put(&client.file, zeros, sizeof zeros);
    client.file.len = (size_t)n_pages * HF_PAGE_SIZE;
}

static const uint8_t *applied_page(uint32_t number)
{
    return number <= fx.state.n_pages ? fx.pages.data + (size_t)(number - 1) * HF_PAGE_BYTES : NULL;
}

static void own_function(sqlite3_context *context, int n, sqlite3_value **args)
{
    sqlite3_result_value(context, args[n - 1]);
}

static int own_collation(void *data, int a_len, const void *a, int b_len, const void *b)
{
    (void)data;
    return hf_slice_cmp(hf_slice(b, (size_t)b_len), hf_slice(a, (size_t)a_len));
}

static void run_on_file(const char *sql)
{
    sqlite3_int64 size = (sqlite3_int64)client.file.len;
    uint8_t *bytes = sqlite3_malloc64(client.file.len + 1);
    int reserve = HF_PAGE_RESERVE;
    sqlite3 *db;

    if (size != 0)
        memcpy(bytes, client.file.data, client.file.len);
    ck_assert_int_eq(sqlite3_open(":memory:", &db), SQLITE_OK);
    sqlite3_deserialize(db, "main", bytes, size, size, SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE);
    sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserve);
    sqlite3_create_function(db, "own", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, own_function, NULL, NULL);
    sqlite3_create_collation(db, "own", SQLITE_UTF8, NULL, own_collation);
    if (sqlite3_exec(db, sql, NULL, NULL, NULL) != SQLITE_OK)
        ck_abort_msg("%s: %s", sql, sqlite3_errmsg(db));
    bytes = sqlite3_serialize(db, "main", &size, SQLITE_SERIALIZE_NOCOPY);
    client.file.len = 0;
    hf_buf_put(&client.file, bytes, (size_t)size);
    sqlite3_close(db);
}

void client_run(const char *sql)
{
    client_resize(fx.state.n_pages);
    for (uint32_t i = 0; i < fx.state.n_pages; i++)
        memcpy(client_page(i + 1), fx.pages.data + (size_t)i * HF_PAGE_BYTES, HF_PAGE_BYTES);
    if (*sql != '\0')
        run_on_file(sql);
}

static void keep(const struct hf_engine_change *change)
{
    struct hf_summary_item item;
    struct hf_reader items;

    client.summary.len = client.taken_commands.len = 0;
    if (!hf_summary_open(change->summary, &items))
        hf_buf_put(&client.summary, change->summary.ptr, change->summary.len);
    else
        while (hf_summary_next(&items, &item))
            hf_buf_printf(&client.summary, "%.*s;", (int)item.text.len, (const char *)item.text.ptr);
    hf_buf_put_u8(&client.summary, 0);
    hf_buf_put(&client.taken_commands, change->commands.ptr, change->commands.len);
    client.diff_bytes = change->pages.diffs.len;
}

static const char *note_refusal(void)
{
    const struct hf_engine_change *change = propose();

    ck_assert(change->pages.diffs.len == 0 && change->commands.len == 0 && change->summary.len == 0);
    ck_assert(change->pages.after.n_pages == fx.state.n_pages && !hf_engine_in_transaction(fx.writer));
    apply(1);
    fx.message.len = 0;
    hf_buf_put(&fx.message, client.result.error, sizeof client.result.error);
    client.result.error[strcspn(client.result.error, " ")] = '\0';
    return client.result.error;
}

const char *client_send(void)
{
    struct hf_patch_commit last = {.base = fx.state, .n_pages = client_size(), .commands = client.commands};
    struct hf_pages_sum unused = {0};
    struct hf_buf diffs = {0};
    bool is_ok = true;

    for (uint32_t number = client_size(); number != 0 && is_ok; number--) {
        hf_pages_diff(&diffs, &unused, number, applied_page(number), client_page(number));
        if (diffs.len < PART_BYTES)
            continue;
        is_ok = hf_engine_patch(fx.writer, &fx.caller, fx.state, hf_buf_slice(&diffs), &client.result);
        ck_assert_uint_le(hf_engine_overlay_bytes(fx.writer), 5u << 20);
        last.n_parts++;
        diffs.len = 0;
    }
    last.diffs = hf_buf_slice(&diffs);
    is_ok = is_ok && hf_engine_commit_patch(fx.writer, &fx.caller, &last, &client.result);
    hf_buf_free(&diffs);
    if (!is_ok)
        return note_refusal();
    keep(propose());
    apply(1);
    ck_assert(!client.result.is_exact || fx.state.n_pages == client_size());
    for (uint32_t i = 1; client.result.is_exact && i < client_size(); i++)
        if (memcmp(client_page(i + 1), fx.pages.data + (size_t)i * HF_PAGE_BYTES, HF_PAGE_BYTES) != 0)
            ck_abort_msg("page %u is not the client's", i + 1);
    return "";
}

const char *client_commit(const char *sql)
{
    client_run(sql);
    return client_send();
}

void client_import(void)
{
    fx.pages.len = 0;
    fx.state = (struct hf_pages_state){.n_pages = client_size()};
    for (uint32_t number = 1; number <= client_size(); number++) {
        hf_buf_put(&fx.pages, client_page(number), HF_PAGE_BYTES);
        hf_pages_sum_change(&fx.state.sum, number, NULL, client_page(number));
    }
    fx.epoch++;
    lose();
}
