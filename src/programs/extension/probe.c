/* probe.c: see probe.h. */
#include "extension/probe.h"

#include "dialect/missing.h"
#include "pipeline/probe_format.h"

#include <pthread.h>
#include <stdlib.h>

#define BUCKETS 512u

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
    enum probe_result result;
    int rc;

    for (uint32_t k = 0; k < c->n_parameters; k++)
        if (bind_value(c->api, stmt, (int)k + 1, values) != SQLITE_OK)
            return PROBE_FAILED;
    if (expected == 0)
        return PROBE_AGREES;
    rc = c->api->step(stmt) & 0xff;
    if (rc == SQLITE_ROW)
        result = digest_of(c->api, stmt) == expected ? PROBE_AGREES : PROBE_DIFFERS;
    else
        result = rc == SQLITE_ERROR || rc == SQLITE_TOOBIG ? PROBE_AGREES : PROBE_FAILED;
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
    result = c->api->stmt_readonly(stmt) ? PROBE_AGREES : PROBE_FAILED;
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
        if (result == PROBE_DIFFERS || result == PROBE_FAILED)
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
