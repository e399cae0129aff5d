/* check_indexes.c: see check_indexes.h. All members have the same pages, so one comparison suffices. It consists of
 * ordinary queries, which reach the leader if it has to verify a database first. */
#include "tool/check_indexes.h"

#include "dialect/complaints.h"
#include "tool/sql_database.h"
#include "tool/targets.h"

#include <stdio.h>
#include <string.h>

#define REPLY_SECONDS 86400u
#define ATTEMPTS      3u

struct index_check {
    struct hf_tool *tool;
    struct hf_buf *faults;
    json_t *json;
    struct hf_tool_progress clock;
    size_t n_databases, n_tables; /* that are done */
    const char *indexes;          /* the names of those of the current table */
    bool only_warns;              /* the check of all tables can fail because of one without an index */
    bool lacks_permission;
};

static void put_part(struct hf_buf *out, const char *prefix, const char *text)
{
    hf_buf_printf(out, "%s", *text ? prefix : "");
    hf_tool_put_printable(out, W(text));
}

/* These errors result from load or limits, not from the data. The members have just verified their disks, so an I/O
 * error means that the snapshot has expired. */
static bool is_limit(const char *error)
{
    static const char *const words[] = {"SQLITE_INTERRUPT", "SQLITE_NOMEM", "SQLITE_IOERR", "NOSPACE"};

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (strncmp(error, words[i], strlen(words[i])) == 0)
            return strstr(error, "damaged") == NULL;
    return strstr(error, ": OVERLOADED ") != NULL; /* after the client's own attempts */
}

/* SQLite checks all indexes of a table or none. Its check gives this code for a missing function or collation, and for
 * an expression that fails for a value such as JSONB. A node also uses it for an index that it has barred. */
static bool needs_program(const struct index_check *c, const char *error)
{
    return c->indexes != NULL && hf_has_prefix_str(hf_slice_str(error), "SQLITE_ERROR ") &&
           !hf_has_prefix_str(hf_slice_str(error), "SQLITE_ERROR the index");
}

/* Newer versions of SQLite end the check at a generated value of another type in a STRICT table. */
static bool is_about_a_type(const char *error)
{
    return hf_has_prefix_str(hf_slice_str(error), "SQLITE_CONSTRAINT cannot store ");
}

static void report(struct index_check *c, const char *database, const char *table, const char *result,
                   const char *detail)
{
    bool is_warning = c->only_warns || is_limit(detail) || needs_program(c, detail) || is_about_a_type(detail);
    struct hf_buf warning = {0}, *out = is_warning ? &warning : c->faults;

    if (strncmp(detail, "NOPERM", 6) == 0 || strncmp(detail, "SQLITE_AUTH", 11) == 0) {
        c->lacks_permission = true;
    } else {
        if (c->json && !is_warning)
            json_array_append_new(c->json, HF_JSON_OBJECT(JSON_IF(c->tool->tenant, "tenant", c->tool->tenant),
                                                          JSON("database", database), JSON("table", table),
                                                          JSON("result", result), JSON("detail", detail)));
        hf_buf_printf(out, "indexes");
        if (c->tool->tenant)
            put_part(out, " of the tenant ", c->tool->tenant);
        else
            put_part(out, " of the database ", database);
        put_part(out, ", table ", table);
        put_part(out, ": ", out == c->faults ? result : "not checked");
        put_part(out, ": ", detail);
        if (needs_program(c, detail))
            put_part(out, "; run PRAGMA integrity_check in the program to check ", c->indexes);
        hf_buf_put_u8(out, '\n');
    }
    if (warning.len != 0)
        hf_tool_error("%.*s", (int)warning.len - 1, (const char *)warning.data);
    hf_buf_free(&warning);
}

/* The object was dropped meanwhile. */
static bool is_absent(const char *error)
{
    return strncmp(error, "NODATABASE", 10) == 0 || strstr(error, "no such table") != NULL;
}

/* Returns the rows, which belong to the request, or NULL. */
static const redisReply *query(struct index_check *c, struct hf_tool_request *r, const char *database,
                               const char *table, struct hf_slice sql)
{
    unsigned n = 0;
    bool is_answered;

    if (hf_target_is_progress_due(&c->clock))
        fprintf(stderr, "checking indexes: %zu databases and %zu tables done%s", c->n_databases, c->n_tables,
                c->clock.is_terminal ? "\033[K\r" : "\n");
    do {
        hf_tool_add_sql(r, database, WORDS(W("SQL.QUERY"), sql));
        is_answered = hf_tool_send(c->tool, r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED;
    } while (is_answered && hf_tool_is_error(r->replies[0], NULL) && is_limit(r->replies[0]->str) && ++n < ATTEMPTS);
    if (!is_answered)
        report(c, database, table, "failed", c->tool->client.why);
    else if (!hf_tool_is_error(r->replies[0], NULL))
        return hf_tool_at(r->replies[0], 3);
    else if (!is_absent(r->replies[0]->str))
        report(c, database, table, "failed", r->replies[0]->str);
    return NULL;
}

static const char *text_at(const redisReply *rows, size_t row, size_t column)
{
    const char *text = hf_tool_at(hf_tool_at(rows, row), column)->str;

    return text != NULL ? text : "";
}

static bool concerns(const char *complaint, const char *table, const redisReply *indexes)
{
    for (size_t i = 0; i < indexes->elements; i++)
        if (hf_complaint_is_about_index(complaint, text_at(indexes, i, 1)) &&
            strcmp(text_at(indexes, i, 0), table) == 0)
            return true;
    return hf_complaint_is_about_rows(complaint, table);
}

/* Harmless complaints have ended the checks of these tables, whose names are each followed by a zero byte. Only the
 * check of the whole database accepts a higher limit. */
static void finish_tables(struct index_check *c, const char *database, struct hf_slice tables)
{
    static const char list[] = "SELECT tbl_name, name FROM sqlite_master WHERE type = 'index'";
    struct hf_tool_request listing = {0}, r = {0};
    const char *table = (const char *)tables.ptr, *end = table + tables.len;
    const redisReply *indexes = query(c, &listing, database, "", W(list)), *rows = NULL;

    c->only_warns = true;
    if (indexes != NULL)
        rows = query(c, &r, database, "", W("PRAGMA integrity_check(" HF_COMPLAINTS_ALL ")"));
    if (hf_tool_count(rows) != 0 && hf_complaint_is_about_trees(text_at(rows, 0, 0))) {
        report(c, database, "", "failed", text_at(rows, 0, 0));
        rows = NULL;
    }
    c->only_warns = rows == NULL;
    for (; table < end; table += strlen(table) + 1) {
        size_t row = 0;

        while (row < hf_tool_count(rows) && !concerns(text_at(rows, row, 0), table, indexes))
            row++;
        if (rows == NULL)
            report(c, database, table, "failed", "too many complaints about types or CHECK constraints");
        else if (row < rows->elements)
            report(c, database, table, "damaged", text_at(rows, row, 0));
    }
    c->only_warns = false;
    hf_tool_request_free(&r);
    hf_tool_request_free(&listing);
}

static void check_database(void *data, const struct hf_tool_sql_database *database)
{
    static const char list[] =
        "SELECT tbl_name, 'PRAGMA integrity_check(' || quote(tbl_name) || ')', "
        "group_concat(name, ', ') FROM sqlite_master WHERE type = 'index' GROUP BY 1 ORDER BY min(rowid)";
    struct hf_tool_request listing = {0}, r = {0};
    struct hf_buf unfinished = {0};
    struct index_check *c = data;
    const redisReply *tables = database->bytes != 0 ? query(c, &listing, database->name, "", W(list)) : NULL;

    for (size_t i = 0; tables != NULL && i < tables->elements; i++) {
        const char *table = text_at(tables, i, 0);
        const redisReply *rows;
        size_t row = 0;

        c->indexes = text_at(tables, i, 2);
        rows = query(c, &r, database->name, table, W(text_at(tables, i, 1)));
        c->indexes = NULL;
        while (row < hf_tool_count(rows) && !hf_complaint_is_damage(text_at(rows, row, 0)))
            row++;
        if (row < hf_tool_count(rows))
            report(c, database->name, table, "damaged", text_at(rows, row, 0));
        else if (row >= hf_complaints_max(table) && strcmp(text_at(rows, 0, 0), "ok") != 0)
            hf_buf_put(&unfinished, table, strlen(table) + 1);
        c->n_tables++;
    }
    if (unfinished.len != 0)
        finish_tables(c, database->name, hf_buf_slice(&unfinished));
    hf_buf_free(&unfinished);
    c->n_databases++;
    hf_tool_request_free(&r);
    hf_tool_request_free(&listing);
}

/* A user who may not list tenants must not cause an error. */
static void check_tenants(struct index_check *c)
{
    struct hf_tool_request r = {0};

    hf_tool_add(&r, WORDS(W("HF.TENANT"), W("LIST"), W("COUNT"), W("1"), W("BRIEF")));
    if (hf_tool_send(c->tool, &r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED ||
        (hf_tool_count(r.replies[0]) != 0 &&
         hf_tool_list_tenant_databases(c->tool, "*", check_database, c) != HF_TOOL_OK))
        report(c, "", "", "failed", c->tool->client.why);
    else if (hf_tool_is_error(r.replies[0], NULL))
        report(c, "", "", "failed", r.replies[0]->str);
    hf_tool_request_free(&r);
}

void hf_tool_check_indexes(struct hf_tool *tool, bool is_quiet, struct hf_buf *faults, json_t *json)
{
    struct index_check c = {.tool = tool, .faults = faults, .json = json};

    hf_tool_progress_begin(&c.clock, "", 0, false, is_quiet);
    hf_tool_allow_long_replies(tool, REPLY_SECONDS);
    if (hf_tool_list_sql_databases(tool, "*", check_database, &c) != HF_TOOL_OK)
        report(&c, "", "", "failed", tool->client.why);
    else if (!tool->tenant)
        check_tenants(&c);
    if (!is_quiet && c.clock.is_terminal)
        fprintf(stderr, "\033[K");
    if (c.lacks_permission)
        hf_tool_error("the indexes of SQL tables that this user may not list or query were not checked");
}
