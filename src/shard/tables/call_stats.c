/* call_stats.c: see call_stats.h. */
#include "tables/call_stats.h"

#include "acl/tenants.h"
#include "base/mem.h"
#include "base/series.h"
#include "sql/stats.h"
#include "tables/probe.h"

#include <inttypes.h>
#include <stdlib.h>

/* An eviction chooses among this many functions. */
#define CANDIDATES 8u

enum figure { CALLS, REFUSALS, ERRORS, TIME_US, FIGURES };

static const struct {
    const char *field, *metric, *help;
} figures[FIGURES] = {
    {"calls", "function_calls_total",
     "Calls that this node has run, for the 1,000 functions with the most; a tenant's functions count as one"},
    {"refusals", "function_refusals_total", "The calls in function_calls_total that sql.fail has ended"},
    {"errors", "function_errors_total", "The calls in function_calls_total that have failed otherwise"},
    {"time-us", "function_seconds_total", "Run time of the calls in function_calls_total"},
};

/* It exists while it has a function. */
struct database {
    struct hf_table_link link;
    struct hf_list functions;
    uint32_t n_functions;
    uint64_t sums[FIGURES]; /* including evicted functions */
    struct hf_call_database id;
    char name[];
};

struct function {
    struct hf_table_link link;
    struct hf_list_node in_all, in_database;
    struct database *database;
    uint64_t heat; /* its calls, halved at each eviction that it survives */
    uint64_t sums[FIGURES], marks[FIGURES];
    char name[];
};

struct hf_call_stats {
    struct hf_tables_parts parts;
    struct hf_command_hook hook;
    struct hf_table databases, by_name;
    struct hf_list functions;
    uint64_t marked_ms;
};

/* ---- counting ---------------------------------------------------------------------------------------- */

void hf_call_stats_note(struct hf_buf *notes, struct hf_slice function, enum hf_call_outcome outcome,
                        uint64_t elapsed_us)
{
    hf_buf_put_u64(notes, elapsed_us << 8 | outcome);
    hf_buf_put_slice(notes, function);
}

static void remove_function(struct hf_call_stats *s, struct function *f)
{
    struct database *d = f->database;

    hf_table_remove(&s->by_name, &f->link);
    hf_list_remove(&s->functions, &f->in_all);
    hf_list_remove(&d->functions, &f->in_database);
    hf_free(f);
    if (--d->n_functions == 0) {
        hf_table_remove(&s->databases, &d->link);
        hf_free(d);
    }
}

/* Removes the coldest of the first functions in a list, and moves the others to its end. */
static void evict(struct hf_call_stats *s, struct hf_list *list, size_t node_offset)
{
    struct function *coldest = hf_list_item(list->first, node_offset);

    for (uint32_t i = 0; i < CANDIDATES; i++) {
        struct hf_list_node *node = hf_list_pop(list);
        struct function *f = hf_list_item(node, node_offset);

        hf_list_append(list, node);
        f->heat /= 2;
        coldest = f->heat < coldest->heat ? f : coldest;
    }
    remove_function(s, coldest);
}

static uint64_t hash_of(const struct hf_call_stats *s, struct hf_call_database id)
{
    return hf_hash64(id.name.ptr, id.name.len, s->parts.seed ^ id.realm);
}

static struct database *find_database(const struct hf_call_stats *s, struct hf_call_database id)
{
    struct database *d = hf_table_find(&s->databases, hash_of(s, id));

    while (d != NULL && (d->id.realm != id.realm || !hf_slice_eq(d->id.name, id.name)))
        d = hf_table_find_next(&d->link);
    return d;
}

static struct database *add_database(struct hf_call_stats *s, struct hf_call_database id)
{
    struct database *d = hf_calloc(1, sizeof *d + id.name.len + 1);

    d->id = id;
    d->id.name = hf_slice(memcpy(d->name, id.name.ptr, id.name.len), id.name.len);
    hf_table_add(&s->databases, &d->link, hash_of(s, id));
    return d;
}

static struct function *find_function(const struct hf_call_stats *s, const struct database *d, struct hf_slice name)
{
    struct function *f = hf_table_find(&s->by_name, hf_hash64(name.ptr, name.len, d->link.hash));

    while (f != NULL && (f->database != d || !hf_slice_eq(hf_slice_str(f->name), name)))
        f = hf_table_find_next(&f->link);
    return f;
}

static struct function *add_function(struct hf_call_stats *s, struct hf_call_database id, struct hf_slice name)
{
    uint32_t former = hf_payer_use(HF_PAYER_NODE);
    struct function *f = hf_calloc(1, sizeof *f + name.len + 1);
    struct database *d = find_database(s, id);

    if (d != NULL && d->n_functions == HF_CALL_STATS_DATABASE_MAX)
        evict(s, &d->functions, offsetof(struct function, in_database));
    else if (s->by_name.n == HF_CALL_STATS_MAX)
        evict(s, &s->functions, offsetof(struct function, in_all));
    d = find_database(s, id); /* the eviction may have freed it */
    d = f->database = d != NULL ? d : add_database(s, id);
    memcpy(f->name, name.ptr, name.len);
    hf_table_add(&s->by_name, &f->link, hf_hash64(name.ptr, name.len, d->link.hash));
    hf_list_append(&s->functions, &f->in_all);
    hf_list_append(&d->functions, &f->in_database);
    d->n_functions++;
    (void)hf_payer_use(former);
    return f;
}

void hf_call_stats_count(struct hf_call_stats *s, struct hf_call_database database, struct hf_slice notes,
                         bool has_failed)
{
    struct database *d = notes.len != 0 ? find_database(s, database) : NULL;

    if (d != NULL && d->id.file != database.file && !hf_pages_is_default(database.name)) {
        if (database.file < d->id.file)
            return;
        for (uint32_t n = d->n_functions; n > 0; n--)
            remove_function(s, HF_LIST_FIRST(struct function, &d->functions, in_database));
        d = NULL;
    }
    for (struct hf_reader in = hf_reader(notes); hf_reader_left(&in) != 0;) {
        uint64_t note = hf_read_u64(&in);
        struct hf_slice name = hf_read_slice(&in);
        bool is_refused = (uint8_t)note == HF_CALL_REFUSED;
        const uint64_t more[FIGURES] = {1, is_refused, !is_refused && (has_failed || (uint8_t)note == HF_CALL_FAILED),
                                        note >> 8};
        struct function *f = d != NULL ? find_function(s, d, name) : NULL;

        f = f != NULL ? f : add_function(s, database, name);
        d = f->database;
        f->heat++;
        for (int i = 0; i < FIGURES; i++) {
            f->sums[i] += more[i];
            d->sums[i] += more[i];
        }
    }
}

void hf_call_stats_mark(struct hf_call_stats *s)
{
    s->marked_ms = s->parts.env->boot_ms(s->parts.env);
    HF_LIST_EACH (struct function, f, &s->functions, in_all)
        memcpy(f->marks, f->sums, sizeof f->marks);
}

/* ---- reports ----------------------------------------------------------------------------------------- */

/* A function, or all functions of a tenant. */
struct row {
    const struct function *function;
    const struct hf_rights_tenant *tenant;
    const uint64_t *sums;
};

static int compare_names(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    return strcmp(a->function->name, b->function->name);
}

static int compare_calls(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    return (a->sums[CALLS] < b->sums[CALLS]) - (a->sums[CALLS] > b->sums[CALLS]);
}

static void reply_functions(const struct database *d, const struct hf_rights_user *user, struct hf_reply *out)
{
    struct hf_sql_rights rights = hf_rights_hold_sql(user, d->id.name);
    struct row *rows = hf_malloc(d->n_functions * sizeof *rows);
    uint32_t n = 0;

    HF_LIST_EACH (struct function, f, &d->functions, in_database)
        if (f->sums[CALLS] != f->marks[CALLS] &&
            (rights.allows == NULL || rights.allows(&rights, f->name, HF_SQL_ACCESS_READING_CALL) ||
             rights.allows(&rights, f->name, HF_SQL_ACCESS_WRITING_CALL)))
            rows[n++].function = f;
    qsort(rows, n, sizeof *rows, compare_names);
    hf_reply_array(out, n);
    for (const struct row *r = rows; r < rows + n; r++) {
        hf_reply_map(out, 1 + FIGURES);
        hf_reply_bulk_str(out, "name");
        hf_reply_bulk_str(out, r->function->name);
        for (int i = 0; i < FIGURES; i++) {
            hf_reply_bulk_str(out, figures[i].field);
            hf_reply_int(out, (int64_t)(r->function->sums[i] - r->function->marks[i]));
        }
    }
    hf_free(rows);
    hf_rights_release_sql(&rights);
}

static bool on_stats(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_call_stats *s = hook->data;
    struct hf_call_database id = {hf_tables_realm_of(req), hf_sql_stats_database(&req->args), 0};
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_reply *out = &req->reply;
    struct hf_consensus_status status;
    const struct database *d;

    if (hf_read_u8(&in) != HF_REPLY_INT)
        return false;
    id.file = (uint32_t)hf_read_u64(&in);
    d = find_database(s, id);
    hf_consensus_status(s->parts.consensus, &status);
    hf_reply_free(out);
    *out = (struct hf_reply){0};
    hf_reply_map(out, 4);
    hf_reply_bulk_str(out, "node");
    hf_reply_bulk_str(out, status.name);
    hf_reply_bulk_str(out, "leader");
    hf_reply_int(out, status.role == HF_ROLE_LEADER);
    hf_reply_bulk_str(out, "seconds");
    hf_reply_int(out, (int64_t)((s->parts.env->boot_ms(s->parts.env) - s->marked_ms) / 1000));
    hf_reply_bulk_str(out, "functions");
    if (d != NULL && (d->id.file == id.file || hf_pages_is_default(id.name)))
        reply_functions(d, req->user, out);
    else
        hf_reply_array(out, 0);
    return false;
}

/* A monitoring system must not receive the names that a tenant has chosen (R671). */
static size_t list_busiest(const struct hf_call_stats *s, struct row *rows)
{
    size_t n = 0;

    HF_LIST_EACH (struct function, f, &s->functions, in_all) {
        const struct database *d = f->database;

        if (d->id.realm == 0) {
            rows[n++] = (struct row){.function = f, .sums = f->sums};
        } else if (d->functions.first == &f->in_database && s->parts.rights != NULL) {
            rows[n] = (struct row){.tenant = hf_tenants_of_realm(s->parts.rights, d->id.realm), .sums = d->sums};
            n += rows[n].tenant != NULL;
        }
    }
    if (n <= HF_CALL_STATS_SERIES_MAX)
        return n;
    qsort(rows, n, sizeof *rows, compare_calls);
    return HF_CALL_STATS_SERIES_MAX;
}

/* None of these names can contain a character that a label must escape. */
static void put_series(const struct row *r, enum figure figure, struct hf_buf *out)
{
    uint64_t value = r->sums[figure];

    if (r->tenant != NULL)
        hf_buf_printf(out, "holdfast_%s{tenant=\"%.*s\"} ", figures[figure].metric, r->tenant->name_len,
                      (const char *)r->tenant->name);
    else
        hf_buf_printf(out, "holdfast_%s{database=\"%s\",function=\"%s\"} ", figures[figure].metric,
                      r->function->database->name, r->function->name);
    if (figure == TIME_US)
        hf_buf_printf(out, "%" PRIu64 ".%06" PRIu64 "\n", value / 1000000, value % 1000000);
    else
        hf_buf_printf(out, "%" PRIu64 "\n", value);
}

void hf_call_stats_measure(const struct hf_call_stats *s)
{
    struct row *rows = hf_malloc((s->by_name.n + 1) * sizeof *rows);
    size_t n = list_busiest(s, rows);

    for (enum figure figure = 0; figure < FIGURES; figure++) {
        struct hf_buf lines = {0};

        for (size_t i = 0; i < n; i++)
            put_series(&rows[i], figure, &lines);
        hf_stats_set_counters(s->parts.stats, figures[figure].metric, figures[figure].help, &lines);
    }
    hf_free(rows);
}

/* ---- life -------------------------------------------------------------------------------------------- */

struct hf_call_stats *hf_call_stats_open(const struct hf_tables_parts *parts)
{
    struct hf_call_stats *s = hf_calloc(1, sizeof *s);

    s->parts = *parts;
    s->hook = (struct hf_command_hook){
        .data = s, .command = hf_command_find(hf_slice_str(HF_COMMAND_SQL_STATS)), .on_reply = on_stats};
    hf_dispatcher_add_hook(parts->dispatcher, &s->hook);
    hf_call_stats_mark(s);
    return s;
}

void hf_call_stats_close(struct hf_call_stats *s)
{
    HF_LIST_EACH_SAFE (struct function, f, &s->functions, in_all)
        remove_function(s, f);
    hf_table_free(&s->databases);
    hf_table_free(&s->by_name);
    hf_free(s);
}
