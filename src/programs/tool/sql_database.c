/* sql_database.c: see sql_database.h. */
#include "tool/sql_database.h"

#include <string.h>

#define NAME_BYTES_MAX 128
#define ALPHANUMERIC   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

bool hf_tool_check_sql_database(const char *name)
{
    size_t n = strspn(name, ALPHANUMERIC "-_.");

    if (strspn(name, ALPHANUMERIC) > 0 && name[n] == 0 && n <= NAME_BYTES_MAX)
        return true;
    return hf_tool_fail(false,
                        "the name of a SQL database has 1 to %d letters, digits, '-', '_' or '.', and begins with a "
                        "letter or digit",
                        NAME_BYTES_MAX);
}

bool hf_tool_take_sql_database(const struct hf_option *option, char *name) // NOLINT(readability-non-const-parameter)
{
    (void)option;
    return hf_tool_check_sql_database(name);
}

bool hf_tool_is_named_database(const char *database)
{
    return database && strcmp(database, "default") != 0;
}

void hf_tool_add_sql(struct hf_tool_request *r, const char *database, const struct hf_slice *words, size_t n)
{
    bool is_named = hf_tool_is_named_database(database);

    hf_tool_begin(r, is_named ? n + 2 : n);
    hf_tool_put_word(&r->bytes, words[0]);
    if (is_named) {
        hf_tool_put_word(&r->bytes, W("DATABASE"));
        hf_tool_put_word(&r->bytes, W(database));
    }
    for (size_t i = 1; i < n; i++)
        hf_tool_put_word(&r->bytes, words[i]);
}
