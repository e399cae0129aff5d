/* indexes.c: see indexes.h. The probes run at the first use of an index, in the program's own connection, because the
 * program may have replaced a function or set case_sensitive_like by then. The process remembers an agreement. */
#include "extension/answer.h"
#include "extension/catalog.h"
#include "extension/file_state.h"
#include "extension/probe.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define NAME_BYTES       128
#define EXPRESSION_BYTES 200

struct watched_index {
    struct watched_index *next;
    uint32_t root, table_root;
    char name[NAME_BYTES];
    struct bytes key;     /* in the cache of the process; begins with the library */
    struct bytes probes;  /* empty once the index agrees */
    struct bytes refusal; /* why it cannot be probed */
    bool is_suspect;      /* SQLite has received either root in this snapshot, without an agreement */
    bool is_dropped;      /* so its root may be reused */
};

static void free_index(struct watched_index *w)
{
    bytes_free(&w->key);
    bytes_free(&w->probes);
    bytes_free(&w->refusal);
    free(w);
}

void indexes_free(struct indexes *x)
{
    for (struct watched_index *w = x->watched, *next; w != NULL; w = next) {
        next = w->next;
        free_index(w);
    }
    *x = (struct indexes){0};
}

/* See dialect/computed.h. */
static uint64_t recorded_library(const struct file *f)
{
    const uint8_t *header = f->first_page;

    return memcmp(header + HEADER_RECORD_COUNTER, header + HEADER_COUNTER, 4) == 0 ? hf_load_u64(header + HEADER_RECORD)
                                                                                   : 0;
}

/* ---- obtaining the probes ---------------------------------------------------------------------------- */

static struct watched_index *new_index(const struct file *f, const struct catalog_index *index)
{
    struct watched_index *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->root = index->root;
    w->table_root = index->table_root;
    memcpy(w->name, index->name.ptr, index->name.len < NAME_BYTES ? index->name.len : NAME_BYTES - 1);
    bytes_put_u64(&w->key, recorded_library(f));
    bytes_put_u64(&w->key, hf_wire_login(f->wire));
    bytes_put_u64(&w->key, (uintptr_t)f->host);
    bytes_put_slice(&w->key, index->table_sql);
    bytes_put_slice(&w->key, index->sql);
    if (!w->key.failed)
        return w;
    free_index(w);
    return NULL;
}

/* The key then has the library that has answered, unless the index depends on none. */
static int request_probes(struct file *f, const struct catalog_index *index, bool verifies, struct watched_index *w)
{
    char query[80];
    int len = snprintf(query, sizeof query, "SELECT hf_probe(?, ?, 0x%" PRIx64 ", %d)", recorded_library(f), verifies);
    const struct hf_slice arguments[] = {hf_slice(query, (size_t)len), index->table_sql, index->sql};
    const struct hf_answer *reply;
    enum hf_wire_result result = hf_wire_query(f->wire, arguments, 3, &reply);
    struct hf_slice value;

    f->stats.probes++;
    if (result == HF_WIRE_REFUSED) {
        bytes_printf(&w->refusal, "%s", hf_wire_why(f->wire));
        return w->refusal.failed ? SQLITE_IOERR_NOMEM : SQLITE_OK;
    }
    if (result != HF_WIRE_OK)
        return file_fail_request(f, result, SQLITE_IOERR_READ);
    value = hf_answer_at(hf_answer_at(hf_answer_field(reply, "rows"), 0), 0)->bytes;
    if (value.len < 8)
        return file_fail(f, SQLITE_IOERR_READ, "the probes of the index %s are malformed", w->name);
    if (hf_load_u64(value.ptr) != 0)
        memcpy(w->key.data, value.ptr, 8);
    bytes_truncate(&w->probes, 0);
    if (!probe_recall(bytes_slice(&w->key), &w->probes)) {
        value = hf_slice(value.ptr + 8, value.len - 8);
        probe_remember(bytes_slice(&w->key), value);
        bytes_put(&w->probes, value.ptr, value.len);
    }
    return SQLITE_OK;
}

static int find_probes(struct file *f, const struct catalog_index *index, struct watched_index *w)
{
    int rc = probe_recall(bytes_slice(&w->key), &w->probes) ? SQLITE_OK : request_probes(f, index, false, w);

    return w->probes.failed ? SQLITE_IOERR_NOMEM : rc;
}

/* The probes are those of another library than the record's. The cached page 1 may come from a commit of this
 * process, and then lacks what the leader has recorded in it. */
static int update_record(struct file *f, const struct catalog_index *index, bool may_retry, struct watched_index *w)
{
    int rc;

    if (!may_retry) {
        bytes_printf(&w->refusal, "this snapshot precedes its verification by the leader; retry the transaction");
        return w->refusal.failed ? SQLITE_IOERR_NOMEM : SQLITE_OK;
    }
    locks_end_write(f);
    rc = snapshot_refresh_record(f);
    if (rc == SQLITE_OK && recorded_library(f) != hf_load_u64(w->key.data))
        rc = request_probes(f, index, true, w);
    cache_count_commit(f->cache); /* the next snapshot includes the verification, at any read level */
    return rc == SQLITE_OK && w->refusal.len == 0 ? INDEXES_RETRY : rc;
}

static int watch(struct file *f, const struct catalog_index *index, bool may_retry)
{
    struct watched_index *w = new_index(f, index);
    int rc;

    if (w == NULL)
        return SQLITE_IOERR_NOMEM;
    rc = find_probes(f, index, w);
    if (rc == SQLITE_OK && hf_load_u64(w->key.data) != recorded_library(f))
        rc = update_record(f, index, may_retry, w);
    if (w->probes.len == 0 && w->refusal.len == 0) {
        free_index(w);
        return rc;
    }
    f->indexes.is_listed &= w->refusal.len == 0;
    w->next = f->indexes.watched;
    f->indexes.watched = w;
    return rc;
}

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    struct file *f = data;

    if (draft_has(&f->draft, number))
        return file_check_draft(f, draft_read(&f->draft, number, out));
    return snapshot_read_stored(f, number, out);
}

/* SQLite and the leader report a malformed schema themselves, and the program must be able to replace it. */
static int list_indexes(struct file *f, struct bytes *out)
{
    int rc = catalog_list(&(struct catalog_source){read_page, f, f->n_pages}, out);

    return rc == SQLITE_CORRUPT ? SQLITE_OK : rc == SQLITE_NOMEM ? SQLITE_IOERR_NOMEM : rc;
}

/* The connections of a process share the list. Its key is shorter than that of any index. */
static int watch_all(struct file *f, bool may_retry)
{
    const uint64_t key[] = {f->view.epoch, format_u32(f->first_page + HEADER_COOKIE)};
    struct catalog_index index;
    struct bytes list = {0};
    int rc;

    if (probe_recall(hf_slice(key, sizeof key), &list))
        rc = list.failed ? SQLITE_IOERR_NOMEM : SQLITE_OK;
    else if ((rc = list_indexes(f, &list)) == SQLITE_OK)
        probe_remember(hf_slice(key, sizeof key), bytes_slice(&list));
    for (struct hf_reader in = hf_reader(bytes_slice(&list)); rc == SQLITE_OK && catalog_next(&in, &index);)
        rc = watch(f, &index, may_retry);
    bytes_free(&list);
    return rc;
}

int indexes_begin(struct file *f, bool may_retry)
{
    struct indexes *x = &f->indexes;
    int rc;

    if (x->is_listed && x->cookie == f->cookie && x->library == recorded_library(f))
        return SQLITE_OK;
    indexes_free(x);
    *x = (struct indexes){.is_listed = true, .cookie = f->cookie, .library = recorded_library(f)};
    rc = watch_all(f, may_retry);
    x->is_listed &= rc == SQLITE_OK;
    if (x->watched != NULL)
        f->counter += 2; /* SQLite may have cached a root */
    return rc;
}

/* ---- comparing --------------------------------------------------------------------------------------- */

static bool agrees(const struct watched_index *w)
{
    return w->probes.len == 0 && w->refusal.len == 0;
}

static enum probe_result run_probes(struct file *f, struct watched_index *w, struct hf_slice *expression)
{
    enum probe_result result;

    f->indexes.is_probing = true;
    result = probe_run(f->host, *f->db, bytes_slice(&w->probes), expression);
    f->indexes.is_probing = false;
    if (result == PROBE_AGREES) {
        bytes_free(&w->probes);
        probe_remember(bytes_slice(&w->key), bytes_slice(&w->probes));
    }
    return result;
}

static int fail_thrown(struct file *f, const struct watched_index *w, int code)
{
    return file_fail(f, code,
                     "the index %s cannot be used, because a function of this program throws an exception for a sample "
                     "value, such as NULL; let it return NULL instead",
                     w->name);
}

static int compare(struct file *f, struct watched_index *w, int code)
{
    const char *outcome = code == SQLITE_IOERR_WRITE ? "the transaction had no effect: " : "";
    enum probe_result result;
    struct hf_slice text;
    int len;

    if (w->refusal.len != 0)
        return file_fail(f, code, "%sthe index %s cannot be used: %s", outcome, w->name, (const char *)w->refusal.data);
    if (w->probes.len == 0)
        return SQLITE_OK;
    result = run_probes(f, w, &text);
    len = text.len < EXPRESSION_BYTES ? (int)text.len : EXPRESSION_BYTES;
    if (result == PROBE_DIFFERS)
        return file_fail(f, code,
                         "%sthe index %s cannot be used, because this program (SQLite %s) computes %.*s differently "
                         "from the server; %s, or use the same SQLite and functions on both",
                         outcome, w->name, f->host->api->libversion(), len, (const char *)text.ptr,
                         code == SQLITE_IOERR_WRITE ? "change the index" : "run DROP INDEX");
    if (result == PROBE_THROWN)
        return fail_thrown(f, w, code);
    if (result == PROBE_FAILED)
        return file_fail(f, code,
                         "%sthe index %s cannot be used: its probes were interrupted or refused in this connection",
                         outcome, w->name);
    return SQLITE_OK;
}

static bool is_dropping(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;

    for (sqlite3_stmt *s = NULL; (s = api->next_stmt(*f->db, s)) != NULL;)
        if (api->stmt_busy(s) && file_has_verb(f, s, "DROP"))
            return true;
    return false;
}

static int check_root(struct file *f, struct watched_index *w, bool is_of_index)
{
    if (is_dropping(f)) {
        w->is_dropped = is_of_index;
        return SQLITE_OK;
    }
    if (is_of_index)
        return compare(f, w, SQLITE_IOERR_READ);
    if (w->refusal.len == 0 && run_probes(f, w, &(struct hf_slice){0}) == PROBE_THROWN)
        return fail_thrown(f, w, SQLITE_IOERR_READ);
    return SQLITE_OK;
}

/* A write can break an index without reading it: it omits a row from a partial index, or computes a stored column
 * again. A transaction may therefore read the table, but cannot commit then. */
int indexes_check_read(struct file *f, uint32_t number)
{
    int rc = SQLITE_OK;

    for (struct watched_index *w = f->indexes.watched; w != NULL && rc == SQLITE_OK; w = w->next) {
        if ((number != w->root && number != w->table_root) || agrees(w) || w->is_dropped)
            continue;
        if (!f->indexes.is_probing)
            rc = check_root(f, w, number == w->root);
        if (rc == SQLITE_OK && !agrees(w))
            w->is_suspect = f->indexes.has_suspects = true;
    }
    return rc;
}

static int check_drafted(struct file *f, const struct catalog_index *index)
{
    struct watched_index *w = new_index(f, index), *former = f->indexes.watched;
    int rc = SQLITE_OK;

    if (w == NULL)
        return SQLITE_IOERR_NOMEM;
    while (former != NULL && (former->root != w->root || strcmp(former->name, w->name) != 0))
        former = former->next;
    /* Otherwise neither the index nor its table has changed. */
    if (former == NULL || former->is_suspect || draft_has(&f->draft, w->root)) {
        rc = find_probes(f, index, w);
        if (rc == SQLITE_OK)
            rc = compare(f, w, SQLITE_IOERR_WRITE);
    }
    free_index(w);
    return rc;
}

/* During COMMIT, SQLite commits again at the end of a callback's query. Both attempts must then fail. */
static int check_not_nested(struct file *f)
{
    if (!f->indexes.is_probing && f->stage == WRITE_OPEN)
        return SQLITE_OK;
    return file_fail(f, SQLITE_IOERR_WRITE,
                     "the transaction had no effect: a callback used the connection while an index was probed");
}

int indexes_check_commit(struct file *f, bool changes_schema)
{
    struct catalog_index index;
    struct bytes list = {0};
    int rc = check_not_nested(f);

    if (rc == SQLITE_OK && (changes_schema || f->indexes.has_suspects))
        rc = list_indexes(f, &list);
    f->indexes.is_listed &= !changes_schema;
    for (struct hf_reader in = hf_reader(bytes_slice(&list)); rc == SQLITE_OK && catalog_next(&in, &index);)
        rc = check_drafted(f, &index);
    bytes_free(&list);
    return rc == SQLITE_OK ? check_not_nested(f) : rc;
}

void indexes_end(struct file *f)
{
    if (f->indexes.has_suspects)
        indexes_free(&f->indexes);
}
