/* sql_database.h: the option --sql-database, and the commands that name or list SQL databases. */
#ifndef HF_TOOL_SQL_DATABASE_H
#define HF_TOOL_SQL_DATABASE_H

#include "tool/client.h"
#include "tool/options.h"

#define HF_TOOL_SQL_DATABASE_SIZE 129 /* the longest name and a zero byte */

/* Sets tool->sql_database. */
#define HF_SQL_DATABASE_OPTION(tool)                                                                                   \
    {"--sql-database", .needs = "the name of a SQL database", .text = &(tool)->sql_database,                           \
     .take = hf_tool_take_sql_database}
bool hf_tool_take_sql_database(const struct hf_option *option, char *name);
/* Prints an error and returns false if no database can have this name. */
bool hf_tool_check_sql_database(const char *name);

/* Whether `database` is neither NULL nor "default". */
bool hf_tool_is_named_database(const char *database);
/* Adds SQL.EXEC, SQL.QUERY or SQL.RUN for a database. NULL is the default one. */
void hf_tool_add_sql(struct hf_tool_request *r, const char *database, const struct hf_slice *words, size_t n);

struct hf_tool_sql_database {
    const char *name;
    uint64_t bytes, max_bytes;       /* 0 = it has no limit of its own */
    unsigned options;                /* enum hf_pages_option */
    const redisReply *lost_triggers; /* pairs of a table and a trigger, or NULL */
};
typedef void (*hf_tool_sql_database_cb)(void *data, const struct hf_tool_sql_database *database);
/* Visits the databases that match a glob, in the order of their names. The callback may use the tool. Returns the exit
 * code; tool->client.why then has the cause, unless hf_tool_open has printed it. */
int hf_tool_list_sql_databases(struct hf_tool *tool, const char *pattern, hf_tool_sql_database_cb cb, void *data);
/* Binds the tool to a tenant, whose name it borrows, without a new connection. After a failure, the tool is in the
 * root, and tool->client.why has the cause. */
enum hf_tool_entry { HF_TOOL_ENTERED, HF_TOOL_NO_TENANT, HF_TOOL_ENTRY_REFUSED, HF_TOOL_ENTRY_UNANSWERED };
enum hf_tool_entry hf_tool_enter_tenant(struct hf_tool *tool, const char *name);
/* Binds the tool to each tenant that matches, and calls `cb`, until that returns another exit code than HF_TOOL_OK.
 * Returns the exit code; if a tenant cannot be entered, tool->client.why has the cause. */
int hf_tool_visit_tenants(struct hf_tool *tool, const char *pattern, int (*cb)(void *data), void *data);
/* Like hf_tool_list_sql_databases, for the database of each tenant that matches. The tool is bound to that tenant
 * during the callback. */
int hf_tool_list_tenant_databases(struct hf_tool *tool, const char *pattern, hf_tool_sql_database_cb cb, void *data);
/* Returns false, without a message, if the database is absent or the user may not list it. */
bool hf_tool_get_sql_options(struct hf_tool *tool, const char *database, unsigned *options);
/* Writes the up to 4 words of SQL.DATABASE that turn these options on and off, and returns their number. */
size_t hf_tool_sql_option_words(unsigned on, unsigned off, struct hf_slice *words);
/* Runs a subcommand of SQL.DATABASE at most once. Returns the exit code, and has printed any error. */
int hf_tool_change_sql_database(struct hf_tool *tool, const struct hf_slice *words, size_t n);

#endif
