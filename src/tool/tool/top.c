/* top.c: `holdfast top`: adds up HF.TOP of all nodes. It connects to each one, so it needs no leader. */
#include "tool/top.h"

#include "base/mem.h"
#include "tool/json.h"
#include "tool/table.h"
#include "tool/targets.h"

#include <inttypes.h>
#include <stdlib.h>

#define COUNT_DEFAULT 10u
#define COUNT_MAX     100u
#define REQUEST       "HF.TOP 100" /* a name can be among the first of the cluster without being so on any node */

enum { TENANTS, USERS, DATABASES, TOPICS, KEYS, KINDS };
enum { REQUESTS, BYTES, BUSY, QUANTITIES };

static const char *const fields[KINDS] = {"tenants", "users", "databases", "topics", "keys"};
static const char *const titles[KINDS] = {"TENANT", "USER", "SQL DATABASE", "TOPIC", "DB  KEY"};
static const char *const quantities[QUANTITIES] = {"requests", "bytes", "busy"};

struct row {
    struct hf_slice name, tenant; /* in a reply */
    uint64_t database;
    double of[QUANTITIES], writes, rank;
};

struct top {
    struct hf_targets nodes;
    redisReply **replies; /* of each node; NULL = none */
    uint64_t count, seconds;
    int order; /* QUANTITIES = by the greatest share of any */
};

static void print_help(void)
{
    printf("usage: holdfast top [--sort requests|bytes|busy] [--count N] [options]\n\n"
           "Shows the busiest tenants, users, SQL databases, topics and keys of all nodes and shards in the last\n"
           "30 to 60 seconds. The rates are estimates. BUSY is the run time of the requests; 100%% is one thread.\n"
           "It also shows the SQL statements that have taken the most time since the nodes' start or CONFIG\n"
           "RESETSTAT, the running statements, and the holders of the writers.\n\n"
           "      --sort QUANTITY         the default is a row's greatest share of requests, bytes or run time\n"
           "      --count N               rows of each table, up to %u (default %u)\n"
           "%s\n"
           "Exit status: 0 all nodes are included; 1 some are not; 2 invalid usage; 3 no server reached.\n",
           COUNT_MAX, COUNT_DEFAULT, hf_tool_options_help);
}

static bool take_order(const struct hf_option *option, char *value)
{
    int *order = option->data;

    for (*order = 0; *order < QUANTITIES; ++*order)
        if (strcmp(value, quantities[*order]) == 0)
            return true;
    return hf_tool_fail(false, "--sort must be requests, bytes or busy");
}

/* ---- asking -------------------------------------------------------------------------------------- */

/* During a split, both shards can list a node. */
static void add_node(struct hf_targets *nodes, const char *name, const char *address)
{
    struct hf_target *t = &nodes->at[nodes->n];

    for (size_t i = 0; i < nodes->n; i++)
        if (strcmp(nodes->at[i].name, name) == 0)
            return;
    snprintf(t->name, sizeof t->name, "%s", name);
    snprintf(t->address, sizeof t->address, "%s", address);
    nodes->n++;
}

/* Returns the exit code. */
static int list_nodes(struct hf_tool *tool, struct hf_targets *nodes, const char *error_prefix)
{
    struct hf_target first = {0};
    redisReply *list;

    first.link = tool->link;
    list = hf_target_ask(&first, "HF.TOP NODES", REDIS_REPLY_ARRAY);
    tool->link = first.link;
    if (list == NULL)
        return hf_tool_fail(HF_TOOL_FAILED, "%s%s: %s", error_prefix, tool->link_server, first.detail);
    nodes->at = hf_calloc(list->elements + 1, sizeof *nodes->at);
    for (size_t i = 0; i < list->elements; i++)
        add_node(nodes, hf_tool_text(list->element[i], "name"),
                 i == 0 ? tool->link_server : hf_tool_text(list->element[i], "address"));
    freeReplyObject(list);
    return HF_TOOL_OK;
}

static void ask_nodes(struct hf_tool *tool, struct top *top)
{
    uint64_t timeout_ms = tool->timeout_ms;

    if (!tool->is_timeout_given)
        tool->timeout_ms = hf_tool_probe_ms(tool);
    top->replies = hf_calloc(top->nodes.n + 1, sizeof *top->replies);
    for (size_t i = 0; i < top->nodes.n; i++) {
        struct hf_target *t = &top->nodes.at[i];

        if (hf_target_connect(tool, t))
            top->replies[i] = hf_target_ask(t, REQUEST, REDIS_REPLY_ARRAY);
        if (top->replies[i] == NULL)
            continue;
        hf_target_finish(t, "ok", "");
        if (hf_tool_uint(top->replies[i], "seconds") > top->seconds)
            top->seconds = hf_tool_uint(top->replies[i], "seconds");
    }
    tool->timeout_ms = timeout_ms;
}

static void free_top(struct top *top)
{
    for (size_t i = 0; i < top->nodes.n; i++)
        freeReplyObject(top->replies[i]);
    hf_free(top->replies);
    hf_free(top->nodes.at);
}

/* ---- adding up ----------------------------------------------------------------------------------- */

static double rate_of(const redisReply *map, const char *name)
{
    double rate = strtod(hf_tool_text(map, name), NULL);

    return rate > 0 && rate < 1e15 ? rate : 0;
}

static int by_name(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    if (!hf_slice_eq(a->tenant, b->tenant))
        return hf_slice_cmp(a->tenant, b->tenant);
    return a->database != b->database ? (a->database < b->database ? -1 : 1) : hf_slice_cmp(a->name, b->name);
}

static int by_rank(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    return a->rank < b->rank ? 1 : a->rank > b->rank ? -1 : by_name(a, b);
}

/* Returns the rows of all nodes, which the caller frees. */
static struct row *read_rows(const struct top *top, int kind, size_t *n)
{
    struct row *rows = hf_malloc(sizeof *rows);

    *n = 0;
    for (size_t i = 0; i < top->nodes.n; i++) {
        const redisReply *list = top->replies[i] ? hf_tool_field(top->replies[i], fields[kind]) : NULL;

        rows = hf_realloc(rows, (*n + hf_tool_count(list) + 1) * sizeof *rows);
        for (size_t k = 0; k < hf_tool_count(list); k++) {
            const redisReply *r = hf_tool_at(list, k);
            double writes = rate_of(r, "writes");

            rows[(*n)++] = (struct row){.name = hf_tool_bytes(hf_tool_field(r, "name")),
                                        .tenant = hf_slice_str(hf_tool_text(r, "tenant")),
                                        .database = hf_tool_uint(r, "database"),
                                        .of = {rate_of(r, "reads") + writes, rate_of(r, "bytes"), rate_of(r, "busy")},
                                        .writes = writes};
        }
    }
    return rows;
}

/* Merges the rows of each name and sorts them. Returns the number to print. */
static size_t rank_rows(const struct top *top, struct row *rows, size_t n_all)
{
    double totals[QUANTITIES] = {0};
    size_t n = 0;

    qsort(rows, n_all, sizeof *rows, by_name);
    for (size_t i = 0; i < n_all; i++) {
        struct row row = rows[i];

        if (n == 0 || by_name(&rows[n - 1], &row) != 0)
            rows[n++] = (struct row){.name = row.name, .tenant = row.tenant, .database = row.database};
        rows[n - 1].writes += row.writes;
        for (int q = 0; q < QUANTITIES; q++) {
            rows[n - 1].of[q] += row.of[q];
            totals[q] += row.of[q];
        }
    }
    for (struct row *row = rows; row < rows + n; row++)
        for (int q = 0; q < QUANTITIES; q++)
            if ((top->order == q || top->order == QUANTITIES) && row->of[q] > row->rank * totals[q])
                row->rank = row->of[q] / totals[q];
    qsort(rows, n, sizeof *rows, by_rank);
    return n < top->count ? n : top->count;
}

/* ---- printing ------------------------------------------------------------------------------------ */

static json_t *rows_json(int kind, const struct row *rows, size_t n)
{
    json_t *list = json_array();

    for (const struct row *r = rows; r < rows + n; r++)
        json_array_append_new(list,
                              HF_JSON_OBJECT(JSON("name", r->name), JSON_IF(r->tenant.len != 0, "tenant", r->tenant),
                                             JSON_IF(kind == KEYS, "database", r->database),
                                             JSON("reads", hf_json_fixed(r->of[REQUESTS] - r->writes, 3)),
                                             JSON("writes", hf_json_fixed(r->writes, 3)),
                                             JSON("bytes", hf_json_fixed(r->of[BYTES], 1)),
                                             JSON("busy", hf_json_fixed(r->of[BUSY], 6))));
    return list;
}

static void put_table(struct hf_buf *out, int kind, const struct row *rows, size_t n)
{
    struct hf_buf table = {0};
    bool has_tenants = false;

    if (n == 0)
        return;
    for (const struct row *r = rows; r < rows + n; r++)
        has_tenants |= r->tenant.len != 0;
    hf_buf_printf(&table, ">   READS/S\t> WRITES/S\t>  BYTES/S\t>  BUSY\t%s%s\n", has_tenants ? "TENANT\t" : "",
                  titles[kind]);
    for (const struct row *r = rows; r < rows + n; r++) {
        char bytes[32];

        hf_tool_format_bytes(bytes, sizeof bytes, (uint64_t)r->of[BYTES]);
        hf_buf_printf(&table, "%.2f\t%.2f\t%s\t%.1f%%\t", r->of[REQUESTS] - r->writes, r->writes, bytes,
                      100 * r->of[BUSY]);
        hf_tool_put_printable(&table, r->tenant);
        hf_buf_printf(&table, "%s", r->tenant.len != 0 ? "\t" : has_tenants ? "-\t" : "");
        if (kind == KEYS)
            hf_buf_printf(&table, "%2" PRIu64 "  ", r->database);
        hf_tool_put_printable(&table, r->name);
        hf_buf_put_u8(&table, '\n');
    }
    hf_buf_put_u8(out, '\n');
    hf_table_put(out, &table);
}

static json_t *nodes_json(const struct top *top)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < top->nodes.n; i++)
        json_array_append_new(nodes, hf_target_json(&top->nodes.at[i]));
    return HF_JSON_OBJECT(JSON_FLAG("ok", hf_targets_are_ok(&top->nodes)), JSON("seconds", top->seconds),
                          JSON("nodes", nodes));
}

static void put_nodes(struct hf_buf *out, const struct top *top)
{
    size_t n = 0;

    for (size_t i = 0; i < top->nodes.n; i++) {
        n += top->replies[i] != NULL;
        if (top->replies[i] != NULL)
            continue;
        hf_buf_printf(out, "node %s is not included: ", top->nodes.at[i].name);
        hf_tool_put_printable(out, hf_slice_str(top->nodes.at[i].detail));
        hf_buf_put_u8(out, '\n');
    }
    if (n != 0)
        hf_buf_printf(out, "load of %zu of %zu nodes in the last %" PRIu64 " s\n", n, top->nodes.n, top->seconds);
}

/* ---- SQL statements ------------------------------------------------------------------------------ */

#define NAMES 4u

/* A row has its numbers, its texts, and the names that identify a statement. */
static const struct sql_list {
    const char *field, *titles;
    const char *numbers[6], *texts[5];
} sql_lists[] = {
    {"statements", ">RUN MS\t>WAIT MS\t>CALLS\t>ROWS\t>ERRORS", {"time-us", "wait-us", "calls", "rows", "errors"}, {}},
    {"running", ">RUNNING MS\t>CLIENT\tNODE", {"time-us", "client"}, {"node"}},
    {"writers", ">WRITER HELD MS\t>WAITING\t>CLIENT\tNODE\tSTATE", {"time-us", "waiting", "client"}, {"node", "state"}},
};
static const char *const names[NAMES] = {"tenant", "database", "user", "statement"};

struct sql_row {
    const redisReply *reply;
    const char *node;
    uint64_t numbers[5];
};

static struct hf_slice text_of(const struct sql_row *row, const char *field)
{
    return strcmp(field, "node") == 0 ? hf_slice_str(row->node) : hf_tool_bytes(hf_tool_field(row->reply, field));
}

static int by_statement(const void *left, const void *right)
{
    int order = 0;

    for (unsigned i = 0; i < NAMES && order == 0; i++)
        order = hf_slice_cmp(text_of(left, names[i]), text_of(right, names[i]));
    return order;
}

static int by_time(const void *left, const void *right)
{
    const struct sql_row *a = left, *b = right;

    return a->numbers[0] < b->numbers[0] ? 1 : a->numbers[0] > b->numbers[0] ? -1 : by_statement(a, b);
}

/* Returns the rows to print, which the caller frees. The figures of a statement are summed over the nodes. */
static struct sql_row *rank_sql(const struct top *top, const struct sql_list *list, size_t *n)
{
    struct sql_row *rows = hf_malloc(sizeof *rows);
    size_t n_all = 0;

    for (size_t i = 0; i < top->nodes.n; i++) {
        const redisReply *sql = top->replies[i] != NULL ? hf_tool_field(top->replies[i], "sql") : NULL;
        const redisReply *found = sql != NULL ? hf_tool_field(sql, list->field) : NULL;

        rows = hf_realloc(rows, (n_all + hf_tool_count(found) + 1) * sizeof *rows);
        for (size_t k = 0; k < hf_tool_count(found); k++, n_all++) {
            rows[n_all] = (struct sql_row){.reply = hf_tool_at(found, k), .node = top->nodes.at[i].name};
            for (size_t q = 0; list->numbers[q] != NULL; q++)
                rows[n_all].numbers[q] = hf_tool_uint(rows[n_all].reply, list->numbers[q]);
        }
    }
    qsort(rows, n_all, sizeof *rows, by_statement);
    *n = 0;
    for (const struct sql_row *row = rows; row < rows + n_all; row++) {
        if (list != sql_lists || *n == 0 || by_statement(&rows[*n - 1], row) != 0)
            rows[(*n)++] = *row;
        else
            for (size_t q = 0; list->numbers[q] != NULL; q++)
                rows[*n - 1].numbers[q] += row->numbers[q];
    }
    qsort(rows, *n, sizeof *rows, by_time);
    *n = *n < top->count ? *n : top->count;
    return rows;
}

static json_t *sql_json(const struct sql_list *list, const struct sql_row *rows, size_t n)
{
    json_t *all = json_array();

    for (const struct sql_row *r = rows; r < rows + n; r++) {
        json_t *row = json_object();

        for (unsigned i = 0; i < NAMES; i++)
            HF_JSON_ADD(row, JSON_IF(text_of(r, names[i]).len != 0, names[i], text_of(r, names[i])));
        for (size_t q = 0; list->numbers[q] != NULL; q++)
            HF_JSON_ADD(row, JSON(list->numbers[q], r->numbers[q]));
        for (size_t q = 0; list->texts[q] != NULL; q++)
            HF_JSON_ADD(row, JSON(list->texts[q], text_of(r, list->texts[q])));
        json_array_append_new(all, row);
    }
    return all;
}

static void put_cell(struct hf_buf *table, struct hf_slice text, char end)
{
    hf_tool_put_printable(table, text.len != 0 ? text : hf_slice_str("-"));
    hf_buf_put_u8(table, (uint8_t)end);
}

static void put_sql(struct hf_buf *out, const struct sql_list *list, const struct sql_row *rows, size_t n)
{
    struct hf_buf table = {0};
    bool has_tenants = false;

    if (n == 0)
        return;
    for (const struct sql_row *r = rows; r < rows + n; r++)
        has_tenants |= text_of(r, "tenant").len != 0;
    hf_buf_printf(&table, "%s\t%sDATABASE\tUSER\tSTATEMENT\n", list->titles, has_tenants ? "TENANT\t" : "");
    for (const struct sql_row *r = rows; r < rows + n; r++) {
        for (size_t q = 0; list->numbers[q] != NULL; q++) {
            if (strstr(list->numbers[q], "-us") != NULL)
                hf_buf_printf(&table, "%.1f\t", (double)r->numbers[q] / 1000);
            else
                hf_buf_printf(&table, "%" PRIu64 "\t", r->numbers[q]);
        }
        for (size_t q = 0; list->texts[q] != NULL; q++)
            put_cell(&table, text_of(r, list->texts[q]), '\t');
        for (unsigned i = !has_tenants; i < NAMES; i++)
            put_cell(&table, text_of(r, names[i]), i + 1 < NAMES ? '\t' : '\n');
    }
    hf_buf_put_u8(out, '\n');
    hf_table_put(out, &table);
}

/* ---- the subcommand ------------------------------------------------------------------------------ */

static void print_top(const struct top *top, bool is_json)
{
    struct hf_buf out = {0};
    json_t *json = is_json ? nodes_json(top) : NULL;

    if (!json)
        put_nodes(&out, top);
    for (int kind = 0; kind < KINDS; kind++) {
        size_t n;
        struct row *rows = read_rows(top, kind, &n);

        n = rank_rows(top, rows, n);
        if (json)
            HF_JSON_ADD(json, JSON(fields[kind], rows_json(kind, rows, n)));
        else
            put_table(&out, kind, rows, n);
        hf_free(rows);
    }
    for (const struct sql_list *list = sql_lists; list < sql_lists + sizeof sql_lists / sizeof *sql_lists; list++) {
        size_t n;
        struct sql_row *rows = rank_sql(top, list, &n);

        if (json)
            HF_JSON_ADD(json, JSON(list->field, sql_json(list, rows, n)));
        else
            put_sql(&out, list, rows, n);
        hf_free(rows);
    }
    if (json)
        hf_json_print(json);
    else
        fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

int hf_tool_top(struct hf_tool *tool, int argc, char **argv)
{
    struct top top = {.count = COUNT_DEFAULT, .order = QUANTITIES};
    const struct hf_option options[] = {{"--sort", .needs = "a quantity", .take = take_order, .data = &top.order},
                                        {"--count", .number = &top.count, .low = 1, .high = COUNT_MAX},
                                        {0}};
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, NULL, 0, &code))
        return code;
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    code = hf_tool_connect_any(tool) ? list_nodes(tool, &top.nodes, "") : HF_TOOL_NO_SERVER;
    if (code != HF_TOOL_OK)
        return code;
    ask_nodes(tool, &top);
    print_top(&top, tool->style == HF_TOOL_JSON);
    code = hf_targets_are_ok(&top.nodes) ? HF_TOOL_OK : HF_TOOL_FAILED;
    free_top(&top);
    return code;
}

/* ---- for `holdfast tenant list` ------------------------------------------------------------------ */

struct hf_tenant_loads {
    struct top top;
    struct row *rows; /* by name */
    size_t n;
};

struct hf_tenant_loads *hf_tenant_loads_ask(struct hf_tool *tool)
{
    struct top top = {.count = UINT64_MAX, .order = QUANTITIES};
    struct hf_tenant_loads *loads;
    bool has_reply = false;

    if (tool->link == NULL || list_nodes(tool, &top.nodes, "warning: the load is omitted: ") != HF_TOOL_OK)
        return NULL;
    ask_nodes(tool, &top);
    for (size_t i = 0; i < top.nodes.n; i++) {
        has_reply |= top.replies[i] != NULL;
        if (top.replies[i] == NULL)
            hf_tool_error("warning: the load of node %s is omitted: %s", top.nodes.at[i].name, top.nodes.at[i].detail);
    }
    if (!has_reply) {
        free_top(&top);
        return NULL;
    }
    loads = hf_malloc(sizeof *loads);
    loads->top = top;
    loads->rows = read_rows(&top, TENANTS, &loads->n);
    loads->n = rank_rows(&top, loads->rows, loads->n);
    qsort(loads->rows, loads->n, sizeof *loads->rows, by_name);
    return loads;
}

struct hf_tenant_load hf_tenant_loads_find(const struct hf_tenant_loads *loads, const char *name)
{
    struct row key = {.name = hf_slice_str(name), .tenant = hf_slice_str("")};
    const struct row *r = loads != NULL ? bsearch(&key, loads->rows, loads->n, sizeof key, by_name) : NULL;

    if (r == NULL)
        return (struct hf_tenant_load){0};
    return (struct hf_tenant_load){r->of[REQUESTS], r->of[BYTES], 1e6 * r->of[BUSY], r->rank};
}

void hf_tenant_loads_free(struct hf_tenant_loads *loads)
{
    if (loads == NULL)
        return;
    free_top(&loads->top);
    hf_free(loads->rows);
    hf_free(loads);
}
