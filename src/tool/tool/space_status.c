/* space_status.c: see space_status.h. */
#include "tool/space_status.h"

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
    print_largest("tenants", hf_tool_field(space, "largest-tenants"));
    for (size_t i = 0; i < hf_tool_count(refusals); i++)
        printf("warning: %s\n", (const char *)hf_tool_bytes(hf_tool_at(refusals, i)).ptr);
    if (hf_tool_count(refusals) == 0)
        return;
    print_free(hf_tool_field(space, "free-in-tables"), "of the tables are free pages, which VACUUM releases");
    print_free(hf_tool_field(space, "free-in-database"),
               "of the database file are free, and `holdfast compact` returns them to the file system");
}

static json_t *largest_json(const redisReply *space, const char *name)
{
    const redisReply *pairs = hf_tool_field(space, name);
    json_t *list = json_array();

    for (size_t i = 0; i < hf_tool_count(pairs); i++)
        json_array_append_new(list, HF_JSON_OBJECT(JSON("name", hf_tool_bytes(hf_tool_at(pairs->element[i], 0))),
                                                   JSON("bytes", number_of(hf_tool_at(pairs->element[i], 1)))));
    return list;
}

json_t *hf_space_json(const redisReply *space)
{
    const redisReply *refusals = space != NULL ? hf_tool_field(space, "refusals") : NULL;
    json_t *json, *list;
    char name[64];

    if (refusals == NULL)
        return json_null();
    json = json_object();
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        snprintf(name, sizeof name, "%s_bytes", kinds[i]);
        HF_JSON_ADD(json, JSON(name, number_of(hf_tool_field(space, kinds[i]))));
    }
    list = json_array();
    for (size_t i = 0; i < hf_tool_count(refusals); i++)
        json_array_append_new(list, hf_json_bytes(hf_tool_bytes(hf_tool_at(refusals, i))));
    return HF_JSON_ADD(json, JSON("free_in_tables_bytes", number_of(hf_tool_field(space, "free-in-tables"))),
                       JSON("free_in_database_bytes", number_of(hf_tool_field(space, "free-in-database"))),
                       JSON("largest_topics", largest_json(space, "largest-topics")),
                       JSON("largest_tables", largest_json(space, "largest-tables")),
                       JSON("sql_databases", number_of(hf_tool_field(space, "sql-databases"))),
                       JSON("largest_sql_databases", largest_json(space, "largest-sql-databases")),
                       JSON("largest_tenants", largest_json(space, "largest-tenants")), JSON("refusals", list));
}
