/* probe.c: see probe.h. */
#include "extension/probe.h"

#include "dialect/missing.h"
#include "pipeline/probe_format.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdlib.h>
#include <strings.h>

#define BUCKETS 512u

/* ---- exceptions -------------------------------------------------------------------------------------- */

struct step {
    const sqlite3_api_routines *api;
    sqlite3_stmt *stmt;
    int rc;
};

static void *call_step(void *data)
{
    struct step *s = data;

    s->rc = s->api->step(s->stmt) & 0xff;
    return NULL;
}

/* Returns false after an exception. The drivers of JavaScript and PHP report it as an empty error, and throw it when
 * the program's statement returns. That of Ruby jumps out of SQLite, which within a page read would leave the page
 * referenced, and the connection in its snapshot forever (R741). */
static bool try_step(struct step *s)
{
    int (*is_in_ruby)(void) = (int (*)(void))dlsym(RTLD_DEFAULT, "ruby_thread_has_gvl_p");
    void *(*protect)(void *(*)(void *), void *, int *) = (typeof(protect))dlsym(RTLD_DEFAULT, "rb_protect");
    void (*set_exception)(void *) = (void (*)(void *))dlsym(RTLD_DEFAULT, "rb_set_errinfo");
    sqlite3 *db = s->api->db_handle(s->stmt);
    int jump = 0;
    void *nil;

    if (is_in_ruby == NULL || protect == NULL || set_exception == NULL || !is_in_ruby()) {
        (void)call_step(s);
        return s->rc != SQLITE_ERROR || s->api->errmsg(db)[0] != '\0';
    }
    nil = protect(call_step, s, &jump);
    if (jump == 0)
        return true;
    set_exception(nil);
    if (s->api->db_mutex(db) != NULL)
        s->api->mutex_leave(s->api->db_mutex(db));
    return false;
}

/* ---- untrusted queries ------------------------------------------------------------------------------- */

static const char *text_at(const sqlite3_api_routines *api, sqlite3_stmt *stmt, int column)
{
    const char *text = (const char *)api->column_text(stmt, column);

    return text != NULL ? text : "";
}

/* `call` is "name(arguments)". An authorizer may refuse the list, and then decides about the functions itself. */
static bool is_direct_only(const sqlite3_api_routines *api, sqlite3 *db, const char *call)
{
    enum { NAME = 0, FLAGS = 5 };
    size_t len = strcspn(call, "(");
    sqlite3_stmt *list = NULL;
    bool is_found = false;

    (void)api->prepare_v2(db, "PRAGMA function_list", -1, &list, NULL);
    while (list != NULL && !is_found && api->step(list) == SQLITE_ROW)
        is_found = (api->column_int(list, FLAGS) & SQLITE_DIRECTONLY) != 0 && strlen(text_at(api, list, NAME)) == len &&
                   strncasecmp(text_at(api, list, NAME), call, len) == 0;
    (void)api->finalize(list);
    return is_found;
}

/* The server may do no more than a schema can: a query must use no table, and no function such as load_extension. */
static bool is_harmless(const sqlite3_api_routines *api, sqlite3 *db, sqlite3_stmt *query)
{
    enum { OPCODE = 1, P4 = 5 };
    char *sql = api->mprintf("EXPLAIN %s", api->sql(query));
    sqlite3_stmt *program = NULL;
    int rc = sql != NULL ? api->prepare_v2(db, sql, -1, &program, NULL) : SQLITE_NOMEM;

    while (program != NULL && (rc = api->step(program)) == SQLITE_ROW) {
        const char *opcode = text_at(api, program, OPCODE);

        if (strcmp(opcode, "Transaction") == 0 || strcmp(opcode, "VOpen") == 0 || strncmp(opcode, "Agg", 3) == 0 ||
            (strstr(opcode, "Func") != NULL && is_direct_only(api, db, text_at(api, program, P4))))
            break;
    }
    (void)api->finalize(program);
    api->free(sql);
    return rc == SQLITE_DONE && api->stmt_readonly(query);
}

/* ---- running ----------------------------------------------------------------------------------------- */

struct cases {
    const sqlite3_api_routines *api;
    uint32_t n_parameters, n;
    struct hf_slice values;
};

static int bind_value(const sqlite3_api_routines *api, sqlite3_stmt *stmt, int position, struct hf_reader *values)
{
    int type = hf_read_u8(values);
    struct hf_slice bytes = hf_read_slice(values);
    const char *text = bytes.len != 0 ? (const char *)bytes.ptr : "";
    uint64_t number = bytes.len == 8 ? hf_load_u64(bytes.ptr) : 0;
    double real;

    memcpy(&real, &number, sizeof real);
    switch (values->failed ? 0 : type) {
    case SQLITE_INTEGER:
        return api->bind_int64(stmt, position, (sqlite3_int64)number);
    case SQLITE_FLOAT:
        return api->bind_double(stmt, position, real);
    case SQLITE_TEXT:
        return api->bind_text(stmt, position, text, (int)bytes.len, SQLITE_STATIC);
    case SQLITE_BLOB:
        return api->bind_blob(stmt, position, text, (int)bytes.len, SQLITE_STATIC);
    case SQLITE_NULL:
        return api->bind_null(stmt, position);
    default:
        return SQLITE_ERROR;
    }
}

static uint64_t digest_of(const sqlite3_api_routines *api, sqlite3_stmt *stmt)
{
    int type = api->column_type(stmt, 0);
    const void *bytes;
    uint8_t number[8];

    if (type == SQLITE_INTEGER || type == SQLITE_FLOAT) {
        hf_store_u64(number, type == SQLITE_INTEGER ? (uint64_t)api->column_int64(stmt, 0)
                                                    : hf_probe_real_bits(api->column_double(stmt, 0)));
        return hf_probe_digest(type, hf_slice(number, sizeof number));
    }
    bytes = api->column_blob(stmt, 0);
    return hf_probe_digest(type, hf_slice(bytes, bytes != NULL ? (size_t)api->column_bytes(stmt, 0) : 0));
}

static enum probe_result run_case(const struct cases *c, sqlite3_stmt *stmt, struct hf_reader *values,
                                  uint64_t expected)
{
    struct step step = {.api = c->api, .stmt = stmt};
    enum probe_result result;

    for (uint32_t k = 0; k < c->n_parameters; k++)
        if (bind_value(c->api, stmt, (int)k + 1, values) != SQLITE_OK)
            return PROBE_FAILED;
    if (expected == 0)
        return PROBE_AGREES;
    if (!try_step(&step))
        result = PROBE_THROWN;
    else if (step.rc == SQLITE_ROW)
        result = digest_of(c->api, stmt) == expected ? PROBE_AGREES : PROBE_DIFFERS;
    else
        result = step.rc == SQLITE_ERROR || step.rc == SQLITE_TOOBIG ? PROBE_AGREES : PROBE_FAILED;
    (void)c->api->reset(stmt);
    return result;
}

/* A pragma would act when it is compiled. */
static enum probe_result run_query(const struct cases *c, sqlite3 *db, struct hf_slice query, struct hf_slice digests)
{
    struct hf_reader values = hf_reader(c->values);
    enum probe_result result;
    sqlite3_stmt *stmt = NULL;

    if (query.len < 5 || memcmp(query.ptr, "WITH ", 5) != 0)
        return PROBE_FAILED;
    if (c->api->prepare_v2(db, (const char *)query.ptr, (int)query.len, &stmt, NULL) != SQLITE_OK)
        return hf_dialect_is_missing(c->api->errmsg(db)) ? PROBE_INCOMPLETE : PROBE_FAILED;
    result = is_harmless(c->api, db, stmt) ? PROBE_AGREES : PROBE_FAILED;
    for (size_t at = 0; at < digests.len && result == PROBE_AGREES; at += 8)
        result = run_case(c, stmt, &values, hf_load_u64(digests.ptr + at));
    (void)c->api->finalize(stmt);
    return result;
}

enum probe_result probe_run(const struct host *host, sqlite3 *db, struct hf_slice probes, struct hf_slice *expression)
{
    struct hf_reader in = hf_reader(probes);
    struct cases c = {.api = host->api, .n_parameters = hf_read_u32(&in)};
    bool is_complete = true;

    c.n = hf_read_u32(&in);
    c.values = hf_read_slice(&in);
    do {
        struct hf_slice query, digests;
        enum probe_result result;

        *expression = hf_read_slice(&in);
        query = hf_read_slice(&in);
        digests = hf_read_bytes(&in, (size_t)c.n * 8);
        result = in.failed || db == NULL ? PROBE_FAILED : run_query(&c, db, query, digests);
        if (result != PROBE_AGREES && result != PROBE_INCOMPLETE)
            return result;
        is_complete &= result == PROBE_AGREES;
    } while (hf_reader_left(&in) != 0);
    return is_complete ? PROBE_AGREES : PROBE_INCOMPLETE;
}

/* ---- the cache --------------------------------------------------------------------------------------- */

struct entry {
    struct entry *next;
    size_t key_len, probes_len;
    uint8_t bytes[];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct entry *buckets[BUCKETS];
static size_t cached_bytes, next_victim;

static void lock(void)
{
    pthread_mutex_lock(&mutex);
}

static void unlock(void)
{
    pthread_mutex_unlock(&mutex);
}

static void watch_forks(void)
{
    (void)pthread_atfork(lock, unlock, unlock);
}

static struct entry **lock_and_find(struct hf_slice key)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct entry **at = &buckets[hf_probe_digest(0, key) % BUCKETS];

    pthread_once(&once, watch_forks);
    lock();
    while (*at != NULL && !hf_slice_eq(key, hf_slice((*at)->bytes, (*at)->key_len)))
        at = &(*at)->next;
    return at;
}

static void forget(struct entry **at)
{
    struct entry *e = *at;

    if (e == NULL)
        return;
    *at = e->next;
    cached_bytes -= sizeof *e + e->key_len + e->probes_len;
    free(e);
}

bool probe_recall(struct hf_slice key, struct bytes *probes)
{
    const struct entry *e = *lock_and_find(key);

    if (e != NULL && e->probes_len != 0)
        bytes_put(probes, e->bytes + e->key_len, e->probes_len);
    unlock();
    return e != NULL;
}

void probe_remember(struct hf_slice key, struct hf_slice probes)
{
    size_t size = sizeof(struct entry) + key.len + probes.len;
    struct entry *e = size < PROBE_CACHE_BYTES ? malloc(size) : NULL, **at;

    if (e == NULL)
        return;
    e->key_len = key.len;
    e->probes_len = probes.len;
    memcpy(e->bytes, key.ptr, key.len);
    if (probes.len != 0)
        memcpy(e->bytes + key.len, probes.ptr, probes.len);
    at = lock_and_find(key);
    forget(at);
    e->next = *at;
    *at = e;
    for (cached_bytes += size; cached_bytes > PROBE_CACHE_BYTES; next_victim++)
        forget(&buckets[next_victim % BUCKETS]);
    unlock();
}
