/* commit.c: checks a transaction in SQLite's first phase, and sends it in the second, when its size is final. Only
 * SQLITE_FULL and SQLITE_IOERR make SQLite discard the pages of a failed second phase (R723). */
#include "extension/file_state.h"

#include <unistd.h>

#define PART_BYTES       (1u << 20)
#define WORD_BYTES       8u
#define CACHED_PAGES_MAX 1024u /* of one commit */

#define LOST_COMMANDS "sqlite3_close has discarded its rows of hf_commands; finish all statements first"
#define TWO_FILES     "a transaction cannot write to a Holdfast database and to another attached file"

/* ---- checks -------------------------------------------------------------------------------------------- */

static int refuse(struct file *f, const char *why)
{
    return file_fail(f, SQLITE_IOERR_WRITE, "the transaction had no effect: %s", why);
}

/* SQLite opens a rollback journal at the first change. A WAL is always open. */
static sqlite3_file *journal_of(const struct file *f, const char *schema)
{
    sqlite3_file *journal = NULL;

    f->host->api->file_control(*f->db, schema, SQLITE_FCNTL_JOURNAL_POINTER, &journal);
    return journal != NULL && journal->pMethods != NULL ? journal : NULL;
}

/* In the modes PERSIST and TRUNCATE, a cursor keeps the journal of an earlier transaction open, without its header. */
static bool has_changed_pages(const struct file *f)
{
    sqlite3_file *journal = journal_of(f, file_schema(f));
    uint8_t first = 0;

    return journal != NULL && journal->pMethods->xRead(journal, &first, 1, 0) == SQLITE_OK && first != 0;
}

/* BEGIN IMMEDIATE locks all attached files, so a lock does not imply a change. Temporary databases do not count. */
bool commit_writes_another_file(const struct file *f, bool counts_locks)
{
    const sqlite3_api_routines *api = f->host->api;
    const char *schema;

    for (int i = 0; (schema = api->db_name(*f->db, i)) != NULL; i++) {
        const char *path = api->db_filename(*f->db, schema);

        if (path != NULL && *path != '\0' && api->txn_state(*f->db, schema) == SQLITE_TXN_WRITE &&
            file_of(f->host, *f->db, schema) != f && (counts_locks || journal_of(f, schema) != NULL))
            return true;
    }
    return false;
}

static const char *find_fault(const struct file *f, const uint8_t *header)
{
    if (format_u16(header + HEADER_PAGE_SIZE) != PAGE_STRIDE || header[HEADER_RESERVE] != PAGE_STRIDE - PAGE_BYTES)
        return "pages must have 4096 bytes, of which 96 are reserved; `holdfast import` converts other files";
    if (header[HEADER_FORMATS] != 1 || header[HEADER_FORMATS + 1] != 1)
        return "the database cannot be in WAL mode";
    if (format_u32(header + HEADER_AUTO_VACUUM) != 0)
        return "the database cannot use auto_vacuum";
    if (format_u32(header + HEADER_ENCODING) > SQLITE_UTF8)
        return "the encoding must be UTF-8";
    if (journal_of(f, file_schema(f)) == NULL)
        return "journal_mode=OFF was inherited from a local database; use PRAGMA main.journal_mode";
    return commit_writes_another_file(f, false) ? TWO_FILES : NULL;
}

void file_lose_commands(struct file *f)
{
    f->commands.failed = f->stage == WRITE_OPEN;
}

int file_set_commands(struct file *f, struct hf_slice commands)
{
    if (f->commands.failed)
        return refuse(f, LOST_COMMANDS);
    bytes_free(&f->commands);
    if (commands.len == 0)
        return SQLITE_OK;
    if (f->stage != WRITE_OPEN)
        return refuse(f, "hf_commands was used outside a write transaction of this database");
    /* Without a changed page there is no first phase, and with other files SQLite can ignore errors in the second. */
    if (commit_writes_another_file(f, !has_changed_pages(f)))
        return refuse(f, TWO_FILES);
    pragmas_reset_inherited(f); /* SQLite could otherwise omit the second phase too */
    bytes_put(&f->commands, commands.ptr, commands.len);
    return f->commands.failed ? SQLITE_IOERR_NOMEM : SQLITE_OK;
}

/* ---- differences --------------------------------------------------------------------------------------- */

static size_t skip_words(const uint8_t *before, const uint8_t *after, size_t at, bool equal)
{
    while (at < PAGE_BYTES && (hf_load_u64(before + at) == hf_load_u64(after + at)) == equal)
        at += WORD_BYTES;
    return at;
}

/* Appends the whole page if `before` is NULL. The leader computes the exact differences for the log. */
static void put_difference(struct bytes *out, uint32_t number, const uint8_t *before, const uint8_t *after)
{
    size_t at = before != NULL ? skip_words(before, after, 0, true) : 0, count_at = out->len + 4;
    uint16_t n_runs = 0;

    if (at == PAGE_BYTES)
        return;
    bytes_put_u32(out, number);
    bytes_put_u16(out, 0);
    for (; at < PAGE_BYTES; n_runs++) {
        size_t end = before != NULL ? skip_words(before, after, at, false) : PAGE_BYTES;

        bytes_put_u16(out, (uint16_t)at);
        bytes_put_u16(out, (uint16_t)(end - at));
        bytes_put(out, after + at, end - at);
        at = before != NULL ? skip_words(before, after, end, true) : end;
    }
    if (!out->failed)
        hf_store_u16(out->data + count_at, n_runs);
}

struct commit {
    struct bytes differences;
    bool has_parts;
    uint32_t counter, cookie;       /* as SQLite has written them */
    uint8_t first_page[PAGE_BYTES]; /* to be stored */
};

/* Replaces the connection's own counters. A direct change of sqlite_schema does not increment the cookie, but the
 * other clients must notice it. */
static int translate_first_page(struct file *f, struct commit *c)
{
    uint8_t *page = c->first_page;
    uint32_t increment;
    int rc = file_check_draft(f, draft_read(&f->draft, 1, page));

    if (rc != SQLITE_OK)
        return rc;
    c->counter = format_u32(page + HEADER_COUNTER);
    c->cookie = format_u32(page + HEADER_COOKIE);
    increment = c->cookie != f->cookie ? c->cookie - f->cookie : f->was_schema_writable;
    format_store_u32(page + HEADER_COOKIE, format_u32(f->first_page + HEADER_COOKIE) + increment);
    memcpy(page + HEADER_RECORD, f->first_page + HEADER_RECORD, HEADER_BYTES - HEADER_RECORD);
    if (format_u32(page + HEADER_RECORD_FLAGS) != 0) /* as the leader does (R738) */
        memset(page + HEADER_RECORD, 0, HEADER_VALID_FOR - HEADER_RECORD);
    memcpy(page + HEADER_COUNTER, f->first_page + HEADER_COUNTER, 4);
    memcpy(page + HEADER_VALID_FOR, f->first_page + HEADER_COUNTER, 4);
    return SQLITE_OK;
}

static int put_page(struct file *f, struct commit *c, uint32_t number)
{
    static const uint8_t zeros[PAGE_BYTES];
    uint8_t cached[PAGE_BYTES], written[PAGE_BYTES];
    const uint8_t *before = f->first_page;
    int rc = number == 1 ? translate_first_page(f, c) : file_check_draft(f, draft_read(&f->draft, number, written));

    if (rc != SQLITE_OK)
        return rc;
    if (number > hf_wire_version_pages(&f->view.version))
        before = number == 1 ? NULL : zeros;
    else if (number != 1)
        before = cache_get(&f->view, number, cached) ? cached : NULL;
    put_difference(&c->differences, number, before, number == 1 ? c->first_page : written);
    return c->differences.failed ? file_fail(f, SQLITE_IOERR_NOMEM, "the transaction had no effect: out of memory")
                                 : SQLITE_OK;
}

static int send_part(struct file *f, struct commit *c)
{
    enum hf_wire_result result = hf_wire_write(f->wire, bytes_slice(&c->differences));

    f->stats.bytes_sent += c->differences.len;
    c->has_parts = true;
    bytes_truncate(&c->differences, 0);
    return result == HF_WIRE_OK ? SQLITE_OK : file_fail_request(f, result, SQLITE_IOERR_WRITE);
}

static int put_pages(struct file *f, struct commit *c)
{
    int rc = SQLITE_OK;

    for (size_t i = 0; i < f->draft.n && rc == SQLITE_OK; i++) {
        if (c->differences.len >= PART_BYTES)
            rc = send_part(f, c);
        if (rc == SQLITE_OK && f->draft.numbers[i] <= f->n_pages)
            rc = put_page(f, c, f->draft.numbers[i]);
    }
    return rc;
}

/* ---- the commit ---------------------------------------------------------------------------------------- */

/* An open cursor continues at exactly this version. */
static void advance(struct file *f, const struct commit *c, const struct hf_wire_version *version)
{
    struct hf_wire_snapshot after = {*version, .knows_changes = true, .changed = f->draft.numbers,
                                     .n_changed = f->draft.n};
    uint8_t page[PAGE_BYTES];

    f->view = cache_commit(f->cache, &f->view, &after);
    memcpy(f->first_page, c->first_page, PAGE_BYTES);
    for (size_t i = 0; i < f->draft.n; i++) {
        uint32_t number = f->draft.numbers[i];

        if (number == 1)
            cache_put(f->cache, &f->view, 1, c->first_page);
        else if (i < CACHED_PAGES_MAX && number <= f->n_pages && draft_read(&f->draft, number, page) == SQLITE_OK)
            cache_put(f->cache, &f->view, number, page);
    }
}

static int send_commit(struct file *f, const struct commit *c)
{
    uint32_t n_before = hf_wire_version_pages(&f->view.version);
    struct hf_wire_commit request = {
        .before = f->view.version,
        .n_pages = f->draft.n != 0 ? f->n_pages : n_before,
        .differences = bytes_slice(&c->differences),
        .commands = bytes_slice(&f->commands),
    };
    struct hf_wire_committed reply;
    enum hf_wire_result result;

    if (!c->has_parts && request.differences.len == 0 && request.commands.len == 0 && request.n_pages == n_before)
        return SQLITE_OK;
    f->stats.commits++;
    f->stats.bytes_sent += request.differences.len;
    result = hf_wire_commit(f->wire, &request, &reply);
    f->has_writer = false;
    if (result == HF_WIRE_OK && reply.is_exact && hf_wire_version_pages(&reply.version) == request.n_pages) {
        advance(f, c, &reply.version);
    } else if (result == HF_WIRE_OK || result == HF_WIRE_UNKNOWN) {
        cache_count_commit(f->cache);
        f->is_outdated = f->is_schema_outdated = true;
    }
    return result == HF_WIRE_OK ? SQLITE_OK : file_fail_request(f, result, SQLITE_IOERR_WRITE);
}

static int commit(struct file *f)
{
    struct commit c = {.counter = f->counter, .cookie = f->cookie};
    int rc;

    memcpy(c.first_page, f->first_page, PAGE_BYTES);
    if (f->writer_pid != getpid())
        rc = file_fail(f, FILE_ABORTED, "the transaction had no effect in this process: it began before fork()");
    else if (f->has_failed_read)
        rc = file_fail(f, FILE_ABORTED, "the transaction had no effect: one of its statements could not read a page");
    else if (f->commands.failed)
        rc = refuse(f, LOST_COMMANDS);
    else if ((rc = drivers_check_commit(f)) == SQLITE_OK && (rc = put_pages(f, &c)) == SQLITE_OK)
        rc = send_commit(f, &c);
    bytes_free(&c.differences);
    if (rc == SQLITE_OK) {
        f->counter = c.counter;
    } else {
        f->is_outdated = true;
        f->is_schema_outdated |= c.cookie != f->cookie || f->was_schema_writable;
    }
    f->cookie = c.cookie;
    return rc;
}

bool commit_is_drafted(struct file *f)
{
    uint8_t page[PAGE_BYTES];

    return draft_has(&f->draft, 1) &&
           (draft_read(&f->draft, 1, page) != SQLITE_OK || format_u32(page + HEADER_COUNTER) != f->counter);
}

/* SQLite also sends SQLITE_FCNTL_SYNC after a rollback. With a super-journal it ignores the errors of the second
 * phase, so the commit happens here. The other files are unchanged (R724). */
int commit_phase_one(struct file *f, bool has_super_journal)
{
    uint8_t page[PAGE_BYTES];
    const char *fault;
    int rc;

    if (f->stage != WRITE_OPEN || !commit_is_drafted(f))
        return SQLITE_OK;
    rc = file_check_draft(f, draft_read(&f->draft, 1, page));
    if (rc == SQLITE_OK && (fault = find_fault(f, page)) != NULL)
        rc = refuse(f, fault);
    if (rc == SQLITE_OK)
        rc = indexes_check_commit(f, format_u32(page + HEADER_COOKIE) != f->cookie || f->was_schema_writable);
    if (rc == SQLITE_OK && has_super_journal) {
        /* ROLLBACK TO can leave pages after the end, which SQLite cuts off in the second phase. */
        if (f->n_pages > format_u32(page + HEADER_PAGES))
            f->n_pages = format_u32(page + HEADER_PAGES) > snapshot_pages(f) ? format_u32(page + HEADER_PAGES)
                                                                             : snapshot_pages(f);
        rc = commit(f);
        f->stage = WRITE_COMMITTED;
    }
    if (rc != SQLITE_OK)
        f->stage = WRITE_REFUSED;
    return rc;
}

int commit_phase_two(struct file *f)
{
    int rc = f->stage == WRITE_REFUSED ? SQLITE_IOERR_WRITE : SQLITE_OK;

    if (f->stage == WRITE_OPEN)
        rc = commit(f);
    locks_end_write(f);
    pragmas_reset_inherited(f);
    return rc;
}
