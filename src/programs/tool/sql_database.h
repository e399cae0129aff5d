/* sql_database.h: the option --sql-database, and commands for the database that it selects. */
#ifndef HF_TOOL_SQL_DATABASE_H
#define HF_TOOL_SQL_DATABASE_H

#include "tool/client.h"
#include "tool/options.h"

/* Sets tool->sql_database. */
#define HF_SQL_DATABASE_OPTION(tool)                                                                                   \
    {                                                                                                                  \
        "--sql-database", .needs = "the name of a SQL database", .text = &(tool)->sql_database,                        \
                          .take = hf_tool_take_sql_database                                                            \
    }
bool hf_tool_take_sql_database(const struct hf_option *option, char *name);
/* Prints an error and returns false if no database can have this name. */
bool hf_tool_check_sql_database(const char *name);

/* Whether `database` is neither NULL nor "default". */
bool hf_tool_is_named_database(const char *database);
/* Adds SQL.EXEC, SQL.QUERY or SQL.RUN for a database. The default one is not named, because release 0.3.0 has no
 * other. */
void hf_tool_add_sql(struct hf_tool_request *r, const char *database, const struct hf_slice *words, size_t n);

#endif
