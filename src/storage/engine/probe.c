/* probe.c: evaluates the expressions of an index for sample rows. They are the caller's text, so they run in an empty
 * database, within the limits of the calling statement. See probe.h. */
#include "engine/probe.h"

#include "dialect/missing.h"
#include "engine/connection.h"
#include "engine/guard.h"
#include "pipeline/probe_format.h"

#define VALUE_BYTES_MAX       65536 /* a sample can be the argument of zeroblob */
#define PROGRESS_INSTRUCTIONS 1000
#define ROUNDS                3u /* in which several columns get different combinations of their samples */

struct probe {
    struct hf_engine *e;
    sqlite3 *db; /* opened for the first expression */
    sqlite3_str *out;
    int rc;
    char message[200];
    struct probe_index index;
    struct probe_samples samples;
    unsigned types[PROBE_COLUMNS_MAX]; /* of each parameter */
    uint32_t n_parameters, n_cases, n_queries;
    struct hf_slice last; /* the previous expression */
};

/* ---- encoding ---------------------------------------------------------------------------------------- */

static void put_number(sqlite3_str *out, uint64_t number, int n_bytes)
{
    uint8_t bytes[8];

    hf_store_u64(bytes, number);
    sqlite3_str_append(out, (const char *)bytes, n_bytes);
}

static void put_slice(sqlite3_str *out, struct hf_slice bytes)
{
    put_number(out, bytes.len, 4);
    if (bytes.len != 0)
        sqlite3_str_append(out, (const char *)bytes.ptr, (int)bytes.len);
}

static struct hf_slice slice_of(sqlite3_str *text)
{
    return hf_slice(sqlite3_str_value(text), (size_t)sqlite3_str_length(text));
}

static struct hf_slice bytes_of(sqlite3_value *value, uint8_t number[8])
{
    int type = sqlite3_value_type(value);
    const void *bytes;

    if (type == SQLITE_INTEGER || type == SQLITE_FLOAT) {
        hf_store_u64(number, type == SQLITE_INTEGER ? (uint64_t)sqlite3_value_int64(value)
                                                    : hf_probe_real_bits(sqlite3_value_double(value)));
        return hf_slice(number, 8);
    }
    bytes = type == SQLITE_TEXT ? sqlite3_value_text(value) : sqlite3_value_blob(value);
    return bytes != NULL ? hf_slice(bytes, (size_t)sqlite3_value_bytes(value)) : hf_slice_str("");
}

/* ---- cases ------------------------------------------------------------------------------------------- */

static sqlite3_value *argument(const struct probe *p, uint32_t i, uint32_t parameter)
{
    return probe_sample(&p->samples, p->types[parameter], i + i / p->samples.n * parameter);
}

static int put_cases(struct probe *p)
{
    sqlite3_str *values = sqlite3_str_new(p->e->db);
    uint8_t number[8];
    int rc;

    for (uint32_t i = 0; i < p->index.n_used; i++)
        if (p->index.used[i]->expression.len == 0)
            p->types[p->n_parameters++] = probe_column_types(p->index.used[i]);
    p->n_cases = p->samples.n * (p->n_parameters > 1 ? ROUNDS : 1);
    for (uint32_t i = 0; i < p->n_cases; i++) {
        for (uint32_t k = 0; k < p->n_parameters; k++) {
            sqlite3_value *value = argument(p, i, k);

            put_number(values, (uint64_t)sqlite3_value_type(value), 1);
            put_slice(values, bytes_of(value, number));
        }
    }
    put_number(p->out, p->e->library, 8);
    put_number(p->out, p->n_parameters, 4);
    put_number(p->out, p->n_cases, 4);
    put_slice(p->out, slice_of(values));
    rc = sqlite3_str_errcode(values);
    sqlite3_free(sqlite3_str_finish(values));
    return rc;
}

static int on_progress(void *data)
{
    return connection_must_stop(data);
}

static int begin(struct probe *p)
{
    int rc = sqlite3_open_v2(":memory:", &p->db, SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX, NULL);

    if (rc == SQLITE_OK) /* the files of the default VFS have no limit, and would stay open after a preemption */
        rc = sqlite3_exec(p->db, "PRAGMA temp_store = MEMORY", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = hf_guard_extend(p->e->guard, p->db);
    if (rc != SQLITE_OK)
        return rc;
    sqlite3_progress_handler(p->db, PROGRESS_INSTRUCTIONS, on_progress, p->e);
    sqlite3_limit(p->db, SQLITE_LIMIT_LENGTH, VALUE_BYTES_MAX);
    rc = probe_samples_collect(&p->samples, p->db, &p->index);
    return rc == SQLITE_OK ? put_cases(p) : rc;
}

/* This library writes no row for which an expression fails, so it has no result to compare. Whether a part is NULL or 0
 * need not matter for the whole. */
static uint64_t run_case(struct probe *p, sqlite3_stmt *stmt, uint32_t i, enum probe_role role)
{
    uint64_t digest = 0;
    uint8_t number[8];
    int rc = SQLITE_OK;

    for (uint32_t k = 0; k < p->n_parameters && rc == SQLITE_OK; k++) {
        sqlite3_value *value = argument(p, i, k);

        if (role == PROBE_PART && sqlite3_value_type(value) == SQLITE_NULL)
            return 0;
        rc = sqlite3_bind_value(stmt, (int)k + 1, value);
    }
    if (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        int type = sqlite3_column_type(stmt, 0);

        digest = hf_probe_digest(type, bytes_of(sqlite3_column_value(stmt, 0), number));
    }
    if (sqlite3_reset(stmt) == SQLITE_NOMEM)
        p->rc = SQLITE_NOMEM;
    else if (rc != SQLITE_ROW && rc != SQLITE_ERROR && rc != SQLITE_TOOBIG)
        p->rc = rc == SQLITE_DONE ? SQLITE_ERROR : rc;
    return digest;
}

/* An expression with a function of the program is omitted, since the server never computes it. */
static void run_query(struct probe *p, struct hf_slice text, enum probe_role role, struct hf_slice query)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(p->db, (const char *)query.ptr, -1, &stmt, NULL);

    if (rc == SQLITE_ERROR && (role == PROBE_PART || hf_dialect_is_missing(sqlite3_errmsg(p->db))))
        return;
    if (rc != SQLITE_OK) {
        sqlite3_snprintf(sizeof p->message, p->message, "the index cannot be probed: %s", sqlite3_errmsg(p->db));
        p->rc = rc;
        return;
    }
    p->n_queries++;
    put_slice(p->out, text);
    put_slice(p->out, query);
    for (uint32_t i = 0; i < p->n_cases && p->rc == SQLITE_OK; i++)
        put_number(p->out, run_case(p, stmt, i, role), 8);
    sqlite3_finalize(stmt);
}

static void on_expression(void *data, struct hf_slice text, enum probe_role role)
{
    struct probe *p = data;
    sqlite3_str *query;

    if (p->rc == SQLITE_OK && p->db == NULL)
        p->rc = begin(p);
    if (p->rc == SQLITE_OK && connection_must_stop(p->e))
        p->rc = SQLITE_INTERRUPT;
    if (p->rc != SQLITE_OK || (role == PROBE_PART && hf_slice_eq(text, p->last)))
        return;
    if (role != PROBE_CONDITION)
        p->last = text;
    query = sqlite3_str_new(p->e->db);
    probe_index_query(&p->index, text, role, query);
    p->rc = sqlite3_str_errcode(query);
    if (p->rc == SQLITE_OK)
        run_query(p, text, role, slice_of(query));
    sqlite3_free(sqlite3_str_finish(query));
}

/* ---- the function ------------------------------------------------------------------------------------ */

static void set_result(sqlite3_context *context, const struct probe *p)
{
    int rc = p->rc != SQLITE_OK ? p->rc : sqlite3_str_errcode(p->out);

    if (rc == SQLITE_OK) {
        sqlite3_result_blob(context, sqlite3_str_value(p->out), p->n_queries != 0 ? sqlite3_str_length(p->out) : 8,
                            SQLITE_TRANSIENT);
        return;
    }
    sqlite3_result_error(context, p->message[0] != '\0' ? p->message : sqlite3_errstr(rc), -1);
    sqlite3_result_error_code(context, rc);
}

/* The probes are useful only if the indexes agree with their library. With `verifies`, the request therefore counts as
 * a use of the index. A client that holds the writer must not wait for it, and only reaches the leader (R737). */
static void choose_node(struct probe *p, uint64_t library, bool verifies)
{
    struct hf_engine *e = p->e;

    if (p->db == NULL || p->rc != SQLITE_OK)
        return;
    if (e->config.is_writer && verifies && e->indexes.has_failed) {
        sqlite3_snprintf(sizeof p->message, p->message, "%s", e->indexes.report.fault);
        p->rc = SQLITE_ERROR;
    } else if (!e->config.is_writer && verifies && !e->indexes.is_verified) {
        e->vfs.has_hit_bar = true;
        p->rc = SQLITE_ERROR;
    } else {
        e->indexes.prefers_leader = library != e->library;
    }
}

static void function_probe(sqlite3_context *context, int n, sqlite3_value **args)
{
    const char *table = (const char *)sqlite3_value_text(args[0]), *index = (const char *)sqlite3_value_text(args[1]);
    struct probe *p;

    (void)n;
    if (table == NULL || index == NULL)
        return;
    p = sqlite3_malloc64(sizeof *p);
    if (p == NULL) {
        sqlite3_result_error_nomem(context);
        return;
    }
    memset(p, 0, sizeof *p);
    p->e = sqlite3_user_data(context);
    p->out = sqlite3_str_new(p->e->db);
    probe_index_parse(&p->index, hf_slice_str(table), hf_slice_str(index));
    probe_index_visit(&p->index, on_expression, p);
    if (p->db == NULL)
        put_number(p->out, 0, 8);
    choose_node(p, (uint64_t)sqlite3_value_int64(args[2]), sqlite3_value_int(args[3]) != 0);
    set_result(context, p);
    sqlite3_free(sqlite3_str_finish(p->out));
    probe_samples_free(&p->samples);
    sqlite3_close(p->db);
    sqlite3_free(p);
}

int probe_add_function(struct hf_engine *e)
{
    return sqlite3_create_function(e->db, "hf_probe", 4, SQLITE_UTF8 | SQLITE_DIRECTONLY, e, function_probe, NULL,
                                   NULL);
}

bool hf_engine_take_leader_preference(struct hf_engine *e)
{
    bool prefers_leader = e->indexes.prefers_leader;

    e->indexes.prefers_leader = false;
    return prefers_leader;
}
