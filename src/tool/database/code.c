/* code.c: see code.h. */
#include "database/code.h"

#include "base/util.h"
#include "tool/json.h"
#include "tool/sql_database.h"
#include "tool/table.h"
#include "tool/times.h"

#include <inttypes.h>

#define SELECT "SELECT version + 0, label || '', deployed_ms + 0, user || '', length(CAST(source AS BLOB))"
enum { VERSION, LABEL, DEPLOYED_MS, USER, BYTES, SOURCE };

static int64_t integer_at(const redisReply *row, size_t i)
{
    return hf_tool_at(row, i)->integer;
}

static struct hf_slice text_at(const redisReply *row, size_t i)
{
    return hf_tool_bytes(hf_tool_at(row, i));
}

/* *rows belongs to the request. It is NULL if the database has never had code. */
static int query(struct hf_tool *tool, struct hf_tool_request *r, const char *database, const char *sql,
                 const redisReply **rows)
{
    int code;

    *rows = NULL;
    hf_tool_add_sql(r, database, WORDS(W("SQL.QUERY"), W("SELECT 1 FROM sqlite_schema WHERE name = 'hf_code'")));
    code = hf_tool_ask(tool, r, HF_TOOL_ALWAYS);
    if (code != HF_TOOL_OK || hf_tool_count(hf_tool_field(r->replies[0], "rows")) == 0)
        return code;
    hf_tool_add_sql(r, database, WORDS(W("SQL.QUERY"), W(sql)));
    code = hf_tool_ask(tool, r, HF_TOOL_ALWAYS);
    *rows = code == HF_TOOL_OK ? hf_tool_field(r->replies[0], "rows") : NULL;
    return code;
}

/* Version 0 is the current one. */
static int find_version(struct hf_tool *tool, struct hf_tool_request *r, const char *database, uint64_t version,
                        const redisReply **row)
{
    const redisReply *rows;
    char sql[256];
    int code;

    snprintf(sql, sizeof sql,
             SELECT ", source || '' FROM hf_code WHERE %" PRIu64 " IN (0, version) ORDER BY version DESC LIMIT 1",
             version);
    code = query(tool, r, database, sql, &rows);
    *row = hf_tool_at(rows, 0);
    if (code != HF_TOOL_OK || hf_tool_count(rows) != 0)
        return code;
    return version == 0 ? hf_tool_fail(HF_TOOL_FAILED, "the database %s has no code", database)
                        : hf_tool_fail(HF_TOOL_FAILED, "the database %s has no version %" PRIu64, database, version);
}

static json_t *version_json(const redisReply *row)
{
    return HF_JSON_OBJECT(JSON("version", integer_at(row, VERSION)), JSON("label", text_at(row, LABEL)),
                          JSON("deployed_ms", integer_at(row, DEPLOYED_MS)), JSON("user", text_at(row, USER)),
                          JSON("bytes", integer_at(row, BYTES)));
}

static void print_versions(const redisReply *rows)
{
    struct hf_buf table = {0};
    char time[HF_TIME_SIZE];

    hf_buf_printf(&table, ">VERSION\tDEPLOYED\tUSER\t>BYTES\tLABEL\n");
    for (size_t i = 0; i < hf_tool_count(rows); i++) {
        const redisReply *row = hf_tool_at(rows, i);

        hf_buf_printf(&table, "%" PRId64 "\t%s\t", integer_at(row, VERSION),
                      hf_time_format(integer_at(row, DEPLOYED_MS), time));
        hf_tool_put_printable(&table, text_at(row, USER));
        hf_buf_printf(&table, "\t%" PRId64 "\t", integer_at(row, BYTES));
        hf_tool_put_printable(&table, text_at(row, LABEL));
        hf_buf_put_u8(&table, '\n');
    }
    hf_table_print(&table);
}

int database_list_code(struct hf_tool *tool, const char *database)
{
    struct hf_tool_request r = {0};
    const redisReply *rows;
    int code = query(tool, &r, database, SELECT " FROM hf_code ORDER BY version", &rows);

    if (code == HF_TOOL_OK && tool->style == HF_TOOL_JSON) {
        json_t *list = json_array();

        for (size_t i = 0; i < hf_tool_count(rows); i++)
            json_array_append_new(list, version_json(hf_tool_at(rows, i)));
        hf_json_print(list);
    } else if (code == HF_TOOL_OK) {
        print_versions(rows);
    }
    hf_tool_request_free(&r);
    return code;
}

int database_show_code(struct hf_tool *tool, const char *database, const char *version)
{
    struct hf_tool_request r = {0};
    const redisReply *row;
    int64_t number = 0;
    int code;

    if (strcmp(version, "current") != 0 && (!hf_parse_int64(W(version), &number) || number < 1))
        return hf_tool_fail(HF_TOOL_USAGE, "--show takes the number of a version, or current");
    code = find_version(tool, &r, database, (uint64_t)number, &row);
    if (code == HF_TOOL_OK && tool->style == HF_TOOL_JSON)
        hf_json_print(HF_JSON_ADD(version_json(row), JSON("source", text_at(row, SOURCE))));
    else if (code == HF_TOOL_OK)
        fwrite(text_at(row, SOURCE).ptr, 1, text_at(row, SOURCE).len, stdout);
    hf_tool_request_free(&r);
    return code;
}

/* The call may be repeated, because the label and source of the current version add no version. */
int database_deploy_again(struct hf_tool *tool, const char *database, uint64_t version)
{
    struct hf_tool_request r = {0};
    const redisReply *row;
    int code = find_version(tool, &r, database, version, &row);

    if (code == HF_TOOL_OK) {
        hf_tool_add_sql(&r, database,
                        WORDS(W("SQL.EXEC"), W("TYPES"), W("tt"), W("CALL hf_deploy(?, ?)"), text_at(row, LABEL),
                              text_at(row, SOURCE)));
        code = hf_tool_ask(tool, &r, HF_TOOL_ALWAYS);
    }
    if (code == HF_TOOL_OK) {
        int64_t current = integer_at(hf_tool_at(hf_tool_field(r.replies[0], "rows"), 0), VERSION);

        if (tool->style == HF_TOOL_JSON)
            hf_json_print(HF_JSON_OBJECT(JSON("version", current)));
        else
            printf("the current version is %" PRId64 ", with the source of version %" PRIu64 "\n", current, version);
    }
    hf_tool_request_free(&r);
    return code;
}
