/* space_status.c: see space_status.h. */
#include "tool/space_status.h"

#include "base/json.h"

#include <inttypes.h>

#define FREE_BYTES_SHOWN 10000000u /* less is not worth a remedy */

static const char *const kinds[] = {"keys", "topics", "tables", "journal"};

static uint64_t number_of(const redisReply *reply)
{
    return reply != NULL && reply->type == REDIS_REPLY_INTEGER ? (uint64_t)reply->integer : 0;
}

static void print_bytes(const redisReply *number)
{
    char text[32];

    hf_tool_format_bytes(text, sizeof text, number_of(number));
    fputs(text, stdout);
}

static void print_largest(const char *kind, const redisReply *list)
{
    for (size_t i = 0, n = hf_tool_count(list); i < n; i++) {
        struct hf_buf name = {0};

        hf_tool_put_printable(&name, hf_tool_bytes(hf_tool_at(hf_tool_at(list, i), 0)));
        if (i == 0)
            printf("largest %s: ", kind);
        printf("%.*s ", (int)name.len, (const char *)name.data);
        print_bytes(hf_tool_at(hf_tool_at(list, i), 1));
        fputs(i + 1 < n ? ", " : "\n", stdout);
        hf_buf_free(&name);
    }
}

static void print_free(const redisReply *number, const char *text)
{
    if (number_of(number) < FREE_BYTES_SHOWN)
        return;
    printf("note: ");
    print_bytes(number);
    printf(" %s\n", text);
}

void hf_space_print_summary(const redisReply *space)
{
    const redisReply *refusals = space != NULL ? hf_tool_field(space, "refusals") : NULL;
    uint64_t n_databases = refusals != NULL ? number_of(hf_tool_field(space, "sql-databases")) : 0;

    if (refusals == NULL || (hf_tool_count(refusals) == 0 && number_of(hf_tool_field(space, "topics")) == 0 &&
                             number_of(hf_tool_field(space, "tables")) == 0 && n_databases <= 1))
        return;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        printf("%s%s ", i == 0 ? "space used: " : ", ", kinds[i]);
        print_bytes(hf_tool_field(space, kinds[i]));
    }
    putchar('\n');
    print_largest("topics", hf_tool_field(space, "largest-topics"));
    print_largest(n_databases > 1 ? "tables in default" : "tables", hf_tool_field(space, "largest-tables"));
    if (n_databases > 1)
        printf("SQL databases: %" PRIu64 "\n", n_databases);
    print_largest("SQL databases", hf_tool_field(space, "largest-sql-databases"));
    for (size_t i = 0; i < hf_tool_count(refusals); i++)
        printf("warning: %s\n", (const char *)hf_tool_bytes(hf_tool_at(refusals, i)).ptr);
    if (hf_tool_count(refusals) == 0)
        return;
    print_free(hf_tool_field(space, "free-in-tables"), "of the tables are free pages, which VACUUM releases");
    print_free(hf_tool_field(space, "free-in-database"),
               "of the database file are free, and `holdfast compact` returns them to the file system");
}

static void put_largest(struct hf_buf *out, const char *member, const redisReply *list)
{
    hf_buf_printf(out, ",\"%s\":[", member);
    for (size_t i = 0; i < hf_tool_count(list); i++) {
        const redisReply *pair = hf_tool_at(list, i);

        hf_buf_printf(out, "%s{\"name\":", i != 0 ? "," : "");
        hf_json_string(out, hf_tool_bytes(hf_tool_at(pair, 0)), HF_JSON_TOOL);
        hf_buf_printf(out, ",\"bytes\":%" PRIu64 "}", number_of(hf_tool_at(pair, 1)));
    }
    hf_buf_put_u8(out, ']');
}

void hf_space_print_json(struct hf_buf *out, const redisReply *space)
{
    const redisReply *refusals = space != NULL ? hf_tool_field(space, "refusals") : NULL;

    if (refusals == NULL) {
        hf_buf_printf(out, "null");
        return;
    }
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        hf_buf_printf(out, "%s\"%s_bytes\":%" PRIu64, i == 0 ? "{" : ",", kinds[i],
                      number_of(hf_tool_field(space, kinds[i])));
    hf_buf_printf(out, ",\"free_in_tables_bytes\":%" PRIu64 ",\"free_in_database_bytes\":%" PRIu64,
                  number_of(hf_tool_field(space, "free-in-tables")),
                  number_of(hf_tool_field(space, "free-in-database")));
    put_largest(out, "largest_topics", hf_tool_field(space, "largest-topics"));
    put_largest(out, "largest_tables", hf_tool_field(space, "largest-tables"));
    hf_buf_printf(out, ",\"sql_databases\":%" PRIu64, number_of(hf_tool_field(space, "sql-databases")));
    put_largest(out, "largest_sql_databases", hf_tool_field(space, "largest-sql-databases"));
    hf_buf_printf(out, ",\"refusals\":[");
    for (size_t i = 0; i < hf_tool_count(refusals); i++) {
        hf_buf_printf(out, "%s", i != 0 ? "," : "");
        hf_json_string(out, hf_tool_bytes(hf_tool_at(refusals, i)), HF_JSON_TOOL);
    }
    hf_buf_printf(out, "]}");
}
