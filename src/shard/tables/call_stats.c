/* call_stats.c: see call_stats.h. */
#include "tables/call_stats.h"

#include "acl/tenants.h"
#include "base/mem.h"
#include "base/series.h"
#include "base/util.h"
#include "command/client.h"
#include "dispatch/describe.h"
#include "sql/stats.h"
#include "tables/probe.h"

#include <inttypes.h>
#include <stdlib.h>

/* An eviction chooses among this many entries. */
#define CANDIDATES 8u
/* The notes of most requests fit in a spare buffer, so they need no allocation. */
#define SPARE_BYTES 512u
#define SPARES_MAX  256u
/* A request can have millions of statements. Those after this size of its notes count as one. */
#define NOTES_BYTES_MAX (256u << 10)
#define FURTHER         "(further statements of a large request)"

enum kind { FUNCTIONS, STATEMENTS, KINDS };
enum figure { CALLS, REFUSALS, ERRORS, TIME_NS, ROWS, WAIT_NS, FIGURES, FUNCTION_FIGURES = ROWS };

static const struct {
    const char *field, *metric, *help;
} figures[FIGURES] = {
    {"calls", "function_calls_total",
     "Calls that this node has run, for the 1,000 functions with the most; a tenant's functions count as one"},
    {"refusals", "function_refusals_total", "The calls in function_calls_total that sql.fail has ended"},
    {"errors", "function_errors_total", "The calls in function_calls_total that have failed otherwise"},
    {"time-us", "function_seconds_total", "Run time of the calls in function_calls_total"},
    {.field = "rows"},
    {.field = "wait-us"},
};

/* It follows its name in the buffer, so the last one is easy to extend. */
struct [[gnu::packed, gnu::may_alias]] note {
    uint64_t hash, time_ns, rows;
    uint32_t calls, refusals, errors;
    uint16_t len, kind;
};

/* It exists while it has an entry. */
struct database {
    struct hf_table_link link;
    struct hf_list entries;
    uint32_t n_entries;
    uint64_t sums[FIGURES]; /* of its functions, including evicted ones */
    struct hf_call_database id;
    char name[];
};

/* Who has sent a statement. Functions have no user. */
struct sender {
    struct hf_slice name;
    bool is_of_root;
};

struct entry {
    struct hf_table_link link;
    struct hf_list_node in_all, in_database;
    struct database *database;
    uint64_t heat; /* the calls of a function or the time of a statement, halved at each eviction that it survives */
    uint64_t sums[FIGURES], marks[FIGURES];
    struct sender sender;
    size_t len;
    char name[]; /* with a zero byte, and then the sender's */
};

struct entries {
    struct hf_table databases, by_name;
    struct hf_list all;
    struct database *last; /* that was counted, or NULL */
    uint32_t n_max, database_max;
};

struct hf_call_stats {
    struct hf_tables_parts parts;
    struct hf_command_hook hook;
    struct entries of[KINDS];
    void (*list)(void *data, struct hf_buf *out);
    void *data;
    uint64_t marked_ms, n_databases; /* the latter only grows, and gives id.found of each */
    uint32_t n_spares;
    uint8_t *spares[SPARES_MAX];
};

/* ---- notes ------------------------------------------------------------------------------------------- */

struct hf_buf hf_call_stats_lend(struct hf_call_stats *s)
{
    if (s->n_spares == 0) {
        uint32_t former = hf_payer_use(HF_PAYER_NODE);

        s->spares[s->n_spares++] = hf_malloc(SPARE_BYTES);
        (void)hf_payer_use(former);
    }
    return (struct hf_buf){.data = s->spares[--s->n_spares], .cap = SPARE_BYTES};
}

void hf_call_stats_return(struct hf_call_stats *s, struct hf_buf *notes)
{
    if (notes->cap == SPARE_BYTES && s->n_spares < SPARES_MAX)
        s->spares[s->n_spares++] = notes->data;
    else
        hf_free(notes->data);
    *notes = (struct hf_buf){0};
}

static inline struct note *add_note(struct hf_buf *notes, enum kind kind, struct hf_slice name, uint64_t hash)
{
    uint8_t *at = hf_buf_append(notes, name.len + sizeof(struct note));
    struct note *note = (struct note *)(at + name.len);

    memcpy(at, name.ptr, name.len);
    *note = (struct note){.hash = hash, .len = (uint16_t)name.len, .kind = kind};
    return note;
}

void hf_call_stats_note(struct hf_buf *notes, struct hf_slice function, enum hf_call_outcome outcome,
                        uint64_t elapsed_us)
{
    struct note *note = add_note(notes, FUNCTIONS, function, hf_hash64(function.ptr, function.len, 0));

    note->calls = 1;
    note->refusals = outcome == HF_CALL_REFUSED;
    note->errors = outcome == HF_CALL_FAILED;
    note->time_ns = elapsed_us * 1000;
}

void hf_call_stats_note_statement(struct hf_buf *notes, const struct hf_engine_statement *statement,
                                  uint64_t elapsed_ns, uint64_t rows, bool has_failed)
{
    struct note *note = notes->len != 0 ? (struct note *)(notes->data + notes->len) - 1 : NULL;

    if (note == NULL || note->kind != STATEMENTS || (note->hash != statement->hash && note->hash != 0))
        note = notes->len < NOTES_BYTES_MAX
                   ? add_note(notes, STATEMENTS, hf_slice(statement->text, statement->len), statement->hash)
                   : add_note(notes, STATEMENTS, hf_slice_str(FURTHER), 0);
    note->calls++;
    note->errors += has_failed;
    note->time_ns += elapsed_ns;
    note->rows += rows;
}

/* ---- counting ---------------------------------------------------------------------------------------- */

static void remove_entry(struct entries *all, struct entry *f)
{
    struct database *d = f->database;

    hf_table_remove(&all->by_name, &f->link);
    hf_list_remove(&all->all, &f->in_all);
    hf_list_remove(&d->entries, &f->in_database);
    hf_free(f);
    if (--d->n_entries == 0) {
        hf_table_remove(&all->databases, &d->link);
        hf_free(d);
        all->last = NULL;
    }
}

/* Removes the coldest of the first entries in a list, and moves the others to its end. */
static void evict(struct entries *all, struct hf_list *list, size_t node_offset)
{
    struct entry *coldest = hf_list_item(list->first, node_offset);

    for (uint32_t i = 0; i < CANDIDATES; i++) {
        struct hf_list_node *node = hf_list_pop(list);
        struct entry *f = hf_list_item(node, node_offset);

        hf_list_append(list, node);
        f->heat /= 2;
        coldest = f->heat < coldest->heat ? f : coldest;
    }
    remove_entry(all, coldest);
}

static uint64_t hash_of(const struct hf_call_stats *s, const struct hf_call_database *id)
{
    return hf_hash64(id->name.ptr, id->name.len, s->parts.seed ^ id->realm);
}

static inline bool is_database(const struct database *d, const struct hf_call_database *id)
{
    return d->id.realm == id->realm && hf_slice_eq(d->id.name, id->name);
}

static struct database *find_database(const struct hf_call_stats *s, enum kind kind, const struct hf_call_database *id)
{
    struct database *d = hf_table_find(&s->of[kind].databases, hash_of(s, id));

    while (d != NULL && !is_database(d, id))
        d = hf_table_find_next(&d->link);
    return d;
}

static struct database *add_database(struct hf_call_stats *s, enum kind kind, const struct hf_call_database *id)
{
    struct database *d = hf_calloc(1, sizeof *d + id->name.len + 1);

    d->id = *id;
    d->id.found = ++s->n_databases;
    d->id.name = hf_slice(memcpy(d->name, id->name.ptr, id->name.len), id->name.len);
    hf_table_add(&s->of[kind].databases, &d->link, hash_of(s, id));
    return d;
}

static inline struct sender sender_of(const struct hf_rights_user *user)
{
    if (user == NULL)
        return (struct sender){.name = hf_slice_str("default")};
    return (struct sender){hf_slice(user->name, user->name_len), user->tenant == NULL};
}

/* The hash of a note stands for its name. A collision would merge only two entries of one user and database. */
static inline struct entry *find_entry(const struct entries *all, const struct database *d, uint64_t hash,
                                       const struct sender *sender)
{
    struct entry *f = hf_table_find(&all->by_name, hash ^ d->link.hash);

    while (f != NULL && (f->database != d || f->sender.is_of_root != sender->is_of_root ||
                         !hf_slice_eq(f->sender.name, sender->name)))
        f = hf_table_find_next(&f->link);
    return f;
}

static struct entry *add_entry(struct hf_call_stats *s, const struct hf_call_database *id, const struct note *note,
                               const struct sender *sender)
{
    uint32_t former = hf_payer_use(HF_PAYER_NODE);
    struct entries *all = &s->of[note->kind];
    struct entry *f = hf_calloc(1, sizeof *f + note->len + 1 + sender->name.len);
    struct database *d = find_database(s, note->kind, id);

    if (d != NULL && d->n_entries == all->database_max)
        evict(all, &d->entries, offsetof(struct entry, in_database));
    else if (all->by_name.n == all->n_max)
        evict(all, &all->all, offsetof(struct entry, in_all));
    d = find_database(s, note->kind, id); /* the eviction may have freed it */
    d = f->database = d != NULL ? d : add_database(s, note->kind, id);
    memcpy(f->name, (const uint8_t *)note - note->len, f->len = note->len);
    f->sender = *sender;
    f->sender.name.ptr = memcpy(f->name + f->len + 1, sender->name.ptr, sender->name.len);
    hf_table_add(&all->by_name, &f->link, note->hash ^ d->link.hash);
    hf_list_append(&all->all, &f->in_all);
    hf_list_append(&d->entries, &f->in_database);
    d->n_entries++;
    (void)hf_payer_use(former);
    return f;
}

/* Returns NULL if the database has been replaced since. */
static inline struct entry *entry_of(struct hf_call_stats *s, struct hf_call_database *id, const struct note *note,
                                     const struct sender *sender)
{
    struct entries *all = &s->of[note->kind];
    struct database *d = all->last;
    struct entry *f;

    if (d == NULL || d->id.found != id->found) {
        d = d != NULL && is_database(d, id) ? d : find_database(s, note->kind, id);
        if (d != NULL && d->id.file != id->file && !hf_pages_is_default(id->name)) {
            if (id->file < d->id.file)
                return NULL;
            for (uint32_t n = d->n_entries; n > 0; n--)
                remove_entry(all, HF_LIST_FIRST(struct entry, &d->entries, in_database));
            d = NULL;
        }
    }
    f = d != NULL ? find_entry(all, d, note->hash, sender) : NULL;
    f = f != NULL ? f : add_entry(s, id, note, sender);
    all->last = f->database;
    id->found = f->database->id.found;
    return f;
}

void hf_call_stats_count(struct hf_call_stats *s, struct hf_call_database *database, const struct hf_dispatch_req *req,
                         struct hf_slice notes, uint64_t now_ns, bool has_failed)
{
    const struct sender sender = sender_of(req->user), nobody = {.name = hf_slice_str("")};
    uint64_t wait_ns = now_ns - req->started_ns;
    struct entry *first = NULL;

    while (notes.len != 0) {
        const struct note *note = (const struct note *)(notes.ptr + notes.len) - 1;
        struct entry *f = entry_of(s, database, note, note->kind == STATEMENTS ? &sender : &nobody);
        uint32_t errors = has_failed ? note->calls - note->refusals : note->errors;

        if (f == NULL)
            return;
        notes.len -= sizeof *note + note->len;
        f->sums[CALLS] += note->calls;
        f->sums[ERRORS] += errors;
        f->sums[TIME_NS] += note->time_ns;
        if (note->kind == STATEMENTS) {
            f->heat += note->time_ns + 1;
            f->sums[ROWS] += has_failed ? 0 : note->rows;
            wait_ns -= hf_min_u64(wait_ns, note->time_ns);
            first = f;
        } else {
            f->heat++;
            f->sums[REFUSALS] += note->refusals;
            f->database->sums[CALLS]++;
            f->database->sums[REFUSALS] += note->refusals;
            f->database->sums[ERRORS] += errors;
            f->database->sums[TIME_NS] += note->time_ns;
        }
    }
    if (first != NULL)
        first->sums[WAIT_NS] += wait_ns;
}

void hf_call_stats_mark(struct hf_call_stats *s)
{
    s->marked_ms = s->parts.env->boot_ms(s->parts.env);
    for (enum kind kind = 0; kind < KINDS; kind++)
        HF_LIST_EACH (struct entry, f, &s->of[kind].all, in_all)
            memcpy(f->marks, f->sums, sizeof f->marks);
}

/* ---- reports ----------------------------------------------------------------------------------------- */

/* A function, a statement, or all functions of a tenant. */
struct row {
    const struct entry *entry;
    const struct hf_rights_tenant *tenant;
    const uint64_t *sums;
};

static int compare_names(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    return strcmp(a->entry->name, b->entry->name);
}

static int compare_calls(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    return (a->sums[CALLS] < b->sums[CALLS]) - (a->sums[CALLS] > b->sums[CALLS]);
}

static uint64_t figure_of(const struct entry *f, enum figure figure)
{
    return (f->sums[figure] - f->marks[figure]) / (figure == TIME_NS || figure == WAIT_NS ? 1000 : 1);
}

static int compare_times(const void *left, const void *right)
{
    const struct entry *a = ((const struct row *)left)->entry, *b = ((const struct row *)right)->entry;
    int order = (figure_of(a, TIME_NS) < figure_of(b, TIME_NS)) - (figure_of(a, TIME_NS) > figure_of(b, TIME_NS));

    return order != 0 ? order : strcmp(a->name, b->name);
}

static void reply_text(struct hf_reply *out, const char *field, struct hf_slice text)
{
    hf_reply_bulk_str(out, field);
    hf_reply_bulk(out, text);
}

static void reply_number(struct hf_reply *out, const char *field, uint64_t number)
{
    hf_reply_bulk_str(out, field);
    hf_reply_int(out, (int64_t)number);
}

static void reply_functions(const struct database *d, const struct hf_rights_user *user, struct hf_reply *out)
{
    struct hf_sql_rights rights = hf_rights_hold_sql(user, d->id.name);
    struct row *rows = hf_malloc(d->n_entries * sizeof *rows);
    uint32_t n = 0;

    HF_LIST_EACH (struct entry, f, &d->entries, in_database)
        if (f->sums[CALLS] != f->marks[CALLS] &&
            (rights.allows == NULL || rights.allows(&rights, f->name, HF_SQL_ACCESS_READING_CALL) ||
             rights.allows(&rights, f->name, HF_SQL_ACCESS_WRITING_CALL)))
            rows[n++].entry = f;
    qsort(rows, n, sizeof *rows, compare_names);
    hf_reply_array(out, n);
    for (const struct row *r = rows; r < rows + n; r++) {
        hf_reply_map(out, 1 + FUNCTION_FIGURES);
        reply_text(out, "name", hf_slice_str(r->entry->name));
        for (enum figure i = 0; i < FUNCTION_FIGURES; i++)
            reply_number(out, figures[i].field, figure_of(r->entry, i));
    }
    hf_free(rows);
    hf_rights_release_sql(&rights);
}

/* What a report contains: all databases for HF.TOP, or what a user may see of one. */
struct view {
    const struct hf_call_stats *s;
    const struct hf_call_database *database; /* NULL = all */
    const struct hf_rights_user *user;       /* NULL = all */
    uint32_t n_max;
};

static const struct hf_rights_tenant *tenant_of(const struct hf_call_stats *s, uint64_t realm)
{
    return realm != 0 && s->parts.rights != NULL ? hf_tenants_of_realm(s->parts.rights, realm) : NULL;
}

/* A tenant does not see the operators who have entered its realm (R888). */
static bool shows(const struct view *v, uint64_t realm, struct hf_slice database, struct sender sender)
{
    if (v->database == NULL)
        return realm == 0 || tenant_of(v->s, realm) != NULL;
    if (realm != v->database->realm || !hf_slice_eq(database, v->database->name))
        return false;
    return v->user == NULL || (!(sender.is_of_root && v->user->tenant != NULL) &&
                               (v->user->may_all || hf_slice_eq(sender.name, hf_rights_name(v->user))));
}

/* The caller appends n_more fields. */
static void begin_row(const struct view *v, uint64_t realm, struct hf_slice database, struct sender sender,
                      struct hf_slice text, uint32_t n_more, struct hf_reply *out)
{
    const struct hf_rights_tenant *tenant = v->database == NULL ? tenant_of(v->s, realm) : NULL;

    hf_reply_map(out, 2 + (v->database == NULL) + (tenant != NULL) + n_more);
    reply_text(out, "statement", text);
    reply_text(out, "user", sender.name);
    if (v->database == NULL)
        reply_text(out, "database", database);
    if (tenant != NULL)
        reply_text(out, "tenant", hf_slice(tenant->name, tenant->name_len));
}

static void reply_statements(const struct view *v, const struct database *only, struct hf_reply *out)
{
    static const enum figure shown[] = {CALLS, TIME_NS, WAIT_NS, ROWS, ERRORS};
    const struct entries *all = &v->s->of[STATEMENTS];
    struct row *rows = hf_malloc((all->by_name.n + 1) * sizeof *rows);
    uint32_t n = 0;

    HF_LIST_EACH (struct entry, f, &all->all, in_all)
        if ((v->database == NULL || f->database == only) && figure_of(f, CALLS) != 0 &&
            shows(v, f->database->id.realm, f->database->id.name, f->sender))
            rows[n++].entry = f;
    qsort(rows, n, sizeof *rows, compare_times);
    n = n < v->n_max ? n : v->n_max;
    hf_reply_bulk_str(out, "statements");
    hf_reply_array(out, n);
    for (const struct row *r = rows; r < rows + n; r++) {
        const struct entry *f = r->entry;

        begin_row(v, f->database->id.realm, f->database->id.name, f->sender, hf_slice(f->name, f->len),
                  sizeof shown / sizeof *shown, out);
        for (size_t i = 0; i < sizeof shown / sizeof *shown; i++)
            reply_number(out, figures[shown[i]].field, figure_of(f, shown[i]));
    }
    hf_free(rows);
}

static int compare_ages(const void *left, const void *right)
{
    const struct hf_activity *a = left, *b = right;

    return (a->held_ns > b->held_ns) - (a->held_ns < b->held_ns);
}

/* A statement of a writer is in both lists. */
static void reply_activities(const struct view *v, const struct hf_buf *list, bool are_writers, struct hf_reply *out)
{
    const struct hf_activity *all = (const void *)list->data;
    uint64_t now_ns = v->s->parts.env->boot_ns(v->s->parts.env);
    uint32_t n = 0;
    size_t mark;

    hf_reply_bulk_str(out, are_writers ? "writers" : "running");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (size_t i = 0; i < list->len / sizeof *all && n < v->n_max; i++) {
        const struct hf_activity *a = &all[i];
        const struct hf_client *client = hf_lane_client(a->lane, a->user);

        if (!(are_writers ? a->state != NULL : a->is_running) || !shows(v, a->realm, a->database, sender_of(a->user)))
            continue;
        begin_row(v, a->realm, a->database, sender_of(a->user), hf_slice(a->statement.text, a->statement.len),
                  are_writers ? 5 : 3, out);
        reply_number(out, "client", client != NULL ? client->id : 0);
        reply_text(out, "address", hf_slice_str(client != NULL ? client->addr : ""));
        reply_number(out, "time-us", (now_ns - (are_writers ? a->held_ns : a->statement.start_ns)) / 1000);
        if (are_writers) {
            reply_text(out, "state", hf_slice_str(a->state));
            reply_number(out, "waiting", a->n_waiting);
        }
        n++;
    }
    hf_reply_end(out, mark, n);
}

#define VIEW_FIELDS 4u

static void reply_view(const struct view *v, const struct database *only, struct hf_reply *out)
{
    struct hf_buf list = {0};

    reply_number(out, "seconds", (v->s->parts.env->boot_ms(v->s->parts.env) - v->s->marked_ms) / 1000);
    reply_statements(v, only, out);
    v->s->list(v->s->data, &list);
    if (list.len != 0)
        qsort(list.data, list.len / sizeof(struct hf_activity), sizeof(struct hf_activity), compare_ages);
    reply_activities(v, &list, false, out);
    reply_activities(v, &list, true, out);
    hf_buf_free(&list);
}

void hf_call_stats_reply_top(const struct hf_call_stats *s, uint32_t n_max, struct hf_reply *out)
{
    hf_reply_map(out, VIEW_FIELDS);
    reply_view(&(struct view){.s = s, .n_max = n_max}, NULL, out);
}

/* Returns NULL if the entries are those of an earlier database with this name. */
static const struct database *find_current(const struct hf_call_stats *s, enum kind kind,
                                           const struct hf_call_database *id)
{
    const struct database *d = find_database(s, kind, id);

    return d != NULL && (d->id.file == id->file || hf_pages_is_default(id->name)) ? d : NULL;
}

static bool on_stats(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_call_stats *s = hook->data;
    struct hf_call_database id = {hf_tables_realm_of(req), hf_sql_stats_database(&req->args), 0, 0};
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_reply *out = &req->reply;
    struct hf_consensus_status status;
    const struct database *d;

    if (hf_read_u8(&in) != HF_REPLY_INT)
        return false;
    id.file = (uint32_t)hf_read_u64(&in);
    d = find_current(s, FUNCTIONS, &id);
    hf_consensus_status(s->parts.consensus, &status);
    hf_reply_free(out);
    *out = (struct hf_reply){0};
    hf_reply_map(out, 3 + VIEW_FIELDS);
    reply_text(out, "node", hf_slice_str(status.name));
    reply_number(out, "leader", status.role == HF_ROLE_LEADER);
    reply_view(&(struct view){s, &id, req->user, UINT32_MAX}, find_current(s, STATEMENTS, &id), out);
    hf_reply_bulk_str(out, "functions");
    if (d != NULL)
        reply_functions(d, req->user, out);
    else
        hf_reply_array(out, 0);
    return false;
}

/* A monitoring system must not receive the names that a tenant has chosen (R671). */
static size_t list_busiest(const struct hf_call_stats *s, struct row *rows)
{
    size_t n = 0;

    HF_LIST_EACH (struct entry, f, &s->of[FUNCTIONS].all, in_all) {
        const struct database *d = f->database;

        if (d->id.realm == 0) {
            rows[n++] = (struct row){.entry = f, .sums = f->sums};
        } else if (d->entries.first == &f->in_database && s->parts.rights != NULL) {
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
                      r->entry->database->name, r->entry->name);
    if (figure == TIME_NS)
        hf_buf_printf(out, "%" PRIu64 ".%06" PRIu64 "\n", value / 1000000000, value / 1000 % 1000000);
    else
        hf_buf_printf(out, "%" PRIu64 "\n", value);
}

void hf_call_stats_measure(const struct hf_call_stats *s)
{
    struct row *rows = hf_malloc((s->of[FUNCTIONS].by_name.n + 1) * sizeof *rows);
    size_t n = list_busiest(s, rows);

    for (enum figure figure = 0; figure < FUNCTION_FIGURES; figure++) {
        struct hf_buf lines = {0};

        for (size_t i = 0; i < n; i++)
            put_series(&rows[i], figure, &lines);
        hf_stats_set_counters(s->parts.stats, figures[figure].metric, figures[figure].help, &lines);
    }
    hf_free(rows);
}

/* ---- life -------------------------------------------------------------------------------------------- */

struct hf_call_stats *hf_call_stats_open(const struct hf_tables_parts *parts,
                                         void (*list)(void *data, struct hf_buf *out), void *data)
{
    struct hf_call_stats *s = hf_calloc(1, sizeof *s);

    s->parts = *parts;
    s->list = list;
    s->data = data;
    s->of[FUNCTIONS] = (struct entries){.n_max = HF_CALL_STATS_MAX, .database_max = HF_CALL_STATS_DATABASE_MAX};
    s->of[STATEMENTS] =
        (struct entries){.n_max = HF_STATEMENT_STATS_MAX, .database_max = HF_STATEMENT_STATS_DATABASE_MAX};
    s->hook = (struct hf_command_hook){
        .data = s, .command = hf_command_find(hf_slice_str(HF_COMMAND_SQL_STATS)), .on_reply = on_stats};
    hf_dispatcher_add_hook(parts->dispatcher, &s->hook);
    hf_call_stats_mark(s);
    return s;
}

void hf_call_stats_close(struct hf_call_stats *s)
{
    for (struct entries *all = s->of; all < s->of + KINDS; all++) {
        HF_LIST_EACH_SAFE (struct entry, f, &all->all, in_all)
            remove_entry(all, f);
        hf_table_free(&all->databases);
        hf_table_free(&all->by_name);
    }
    while (s->n_spares > 0)
        hf_free(s->spares[--s->n_spares]);
    hf_free(s);
}
