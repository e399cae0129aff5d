/* dialect.c: registers the functions that the library lacks. */
#include "dialect/dialect.h"

#include "dialect/internal.h"

#define RESULT_SUBTYPE 0x001000000 /* SQLITE_RESULT_SUBTYPE, which releases before 3.45 ignore */

static void choose(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    int i = 0;

    if (argc < 2) {
        sqlite3_result_error(context, "wrong number of arguments to function if()", -1);
        return;
    }
    while (i + 1 < argc && sqlite3_value_double(argv[i]) == 0)
        i += 2;
    if (i < argc)
        sqlite3_result_value(context, argv[i + 1 < argc ? i + 1 : i]);
}

static int add_conditionals(sqlite3 *db)
{
    int flags = FUNCTION_FLAGS | SQLITE_SUBTYPE | RESULT_SUBTYPE, rc = SQLITE_OK;

    if (library_release() < 48)
        rc = sqlite3_create_function(db, "if", -1, flags, NULL, choose, NULL, NULL);
    for (int argc = 2; argc <= IIF_ARGUMENTS_MAX && rc == SQLITE_OK; argc++) {
        if (argc == 3 || library_release() >= (argc == 2 ? 48 : 49))
            continue;
        rc = sqlite3_create_function(db, "iif", argc, flags, NULL, choose, NULL, NULL);
        if (rc == SQLITE_OK && library_release() == 48)
            rc = sqlite3_create_function(db, "if", argc, flags, NULL, choose, NULL, NULL);
    }
    return rc;
}

static int add_scalars(sqlite3 *db, struct options *options)
{
    static const struct {
        const char *name;
        int argc;
        unsigned release;
        sql_function call;
    } functions[] = {
        {"unhex", 1, 41, dialect_unhex},
        {"unhex", 2, 41, dialect_unhex},
        {"octet_length", 1, 43, dialect_octet_length},
        {"timediff", 2, 43, dialect_timediff},
        {"concat", -1, 44, dialect_concat},
        {"concat_ws", -1, 44, dialect_concat_ws},
        {"unistr", 1, 50, dialect_unistr},
        {"unistr_quote", 1, 50, dialect_unistr_quote},
    };
    int rc = SQLITE_OK;

    for (size_t i = 0; i < COUNT(functions) && rc == SQLITE_OK; i++)
        if (library_release() < functions[i].release)
            rc = sqlite3_create_function(db, functions[i].name, functions[i].argc, FUNCTION_FLAGS, options,
                                         functions[i].call, NULL, NULL);
    return rc;
}

int hf_dialect_add(sqlite3 *db, void (*poll)(void))
{
    const struct builtin *join = &dialect_builtins[BUILTIN_GROUP_CONCAT];
    struct options *options = sqlite3_malloc(sizeof *options);
    int rc;

    if (options == NULL)
        return SQLITE_NOMEM;
    options->poll = poll;
    /* The options are shared by the functions, and freed with this one when the connection is closed. */
    rc = sqlite3_create_function_v2(db, "regexp", 2, FUNCTION_FLAGS, options, dialect_regexp, NULL, NULL, sqlite3_free);
    if (rc != SQLITE_OK || library_release() >= RELEASE_DATES || !dialect_find_builtins())
        return rc;
    for (struct builtin *b = dialect_builtins; b <= &dialect_builtins[BUILTIN_STRFTIME] && rc == SQLITE_OK; b++)
        rc = sqlite3_create_function(db, b->name, -1, FUNCTION_FLAGS, b, dialect_date, NULL, NULL);
    if (rc == SQLITE_OK && library_release() < 44)
        rc = sqlite3_create_window_function(db, "string_agg", 2, SQLITE_UTF8 | SQLITE_INNOCUOUS, NULL, join->call,
                                            join->final, join->value, join->inverse, NULL);
    if (rc == SQLITE_OK)
        rc = add_scalars(db, options);
    return rc == SQLITE_OK ? add_conditionals(db) : rc;
}
