/* commands.c: the commands of the SQL shell that begin with a dot. They follow those of the sqlite3 shell, and may be
 * abbreviated. See internal.h. */
#include "shell/internal.h"

#include "shell/csv_import.h"

#include <strings.h>

#define NOT_INTERNAL " AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'"

/* Prints the single column of a query, whatever the output format is. */
static void list(struct shell *sh, const char *sql, const char *pattern, enum hf_print_mode mode)
{
    struct hf_printer *chosen = sh->printer, plain = {.mode = mode, .is_terminal = chosen->is_terminal};
    const struct hf_sql_value value = {.type = HF_SQL_TEXT, .bytes = hf_slice_str(pattern ? pattern : "%")};
    struct hf_buf args = {0};

    hf_sql_arg_put(&args, hf_slice_str(""), &value);
    sh->printer = &plain;
    shell_add(sh, hf_slice_str(sql), hf_buf_slice(&args), HF_STATEMENT_READ);
    sh->printer = chosen;
    hf_printer_free(&plain);
    hf_buf_free(&args);
}

/* Each of these returns false if its argument, which may be NULL, is invalid. */

static bool list_tables(struct shell *sh, const char *pattern)
{
    list(sh,
         "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') AND name LIKE ?" NOT_INTERNAL " ORDER BY name",
         pattern, HF_PRINT_LIST);
    return true;
}

static bool list_indexes(struct shell *sh, const char *pattern)
{
    list(sh, "SELECT name FROM sqlite_schema WHERE type = 'index' AND tbl_name LIKE ? ORDER BY name", pattern,
         HF_PRINT_LIST);
    return true;
}

static bool list_schema(struct shell *sh, const char *pattern)
{
    list(
        sh,
        "SELECT sql || ';' FROM sqlite_schema WHERE sql IS NOT NULL AND (tbl_name LIKE ?1 OR name LIKE ?1)" NOT_INTERNAL
        " ORDER BY rowid",
        pattern, HF_PRINT_TEXT);
    return true;
}

static void print_database(void *data, const struct hf_tool_sql_database *database)
{
    (void)data;
    printf("%s\n", database->name);
}

/* The listing may move to another node, which would lose a transaction. */
static bool is_outside_transaction(struct shell *sh, const char *command)
{
    if (sh->session.stream.transaction != HF_SQL_AUTOCOMMIT)
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line, "%s is not allowed inside a transaction", command);
    return sh->session.stream.transaction == HF_SQL_AUTOCOMMIT;
}

static bool list_databases(struct shell *sh, const char *pattern)
{
    struct hf_tool *tool = sh->session.tool;
    int code = is_outside_transaction(sh, ".databases")
                   ? hf_tool_list_sql_databases(tool, pattern ? pattern : "*", print_database, NULL)
                   : HF_TOOL_OK;

    if (code != HF_TOOL_OK)
        shell_fail(sh, code, sh->input->line, "%s", tool->client.why);
    return true;
}

static bool can_open(struct shell *sh, const char *name)
{
    struct hf_tool *tool = sh->session.tool;
    struct hf_tool_request r = {0};
    int code = HF_TOOL_OK;

    hf_tool_add_sql(&r, name, WORDS(W("SQL.QUERY"), W("SELECT 1")));
    if (hf_tool_send(tool, &r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        shell_fail(sh, code = HF_TOOL_NO_SERVER, sh->input->line, "%s", tool->client.why);
    else if (hf_tool_is_error(r.replies[0], NULL))
        shell_fail(sh, code = HF_TOOL_FAILED, sh->input->line, "%s", r.replies[0]->str);
    hf_tool_request_free(&r);
    return code == HF_TOOL_OK;
}

static bool use_database(struct shell *sh, const char *name)
{
    struct session *s = &sh->session;

    if (!name) {
        printf("%s\n", s->tool->sql_database ? s->tool->sql_database : "default");
    } else if (is_outside_transaction(sh, ".use") && can_open(sh, name)) {
        snprintf(s->database, sizeof s->database, "%s", name);
        s->tool->sql_database = s->database;
        s->stream = (struct hf_sql_stream){0};
    } else {
        sh->is_stopping = true; /* even with .bail off, or the next statements would run in the wrong database */
    }
    return true;
}

static bool set_flag(bool *flag, const char *word)
{
    bool is_on = word && strcasecmp(word, "on") == 0;

    if (!is_on && (!word || strcasecmp(word, "off") != 0))
        return false;
    *flag = is_on;
    return true;
}

static bool set_bail(struct shell *sh, const char *word)
{
    return set_flag(&sh->bails, word);
}

static bool set_changes(struct shell *sh, const char *word)
{
    return set_flag(&sh->shows_changes, word);
}

static bool set_headers(struct shell *sh, const char *word)
{
    return set_flag(&sh->printer->has_header, word);
}

static bool set_timer(struct shell *sh, const char *word)
{
    return set_flag(&sh->shows_time, word);
}

static bool set_mode(struct shell *sh, const char *word)
{
    static const struct {
        const char *name;
        enum hf_print_mode mode;
        char separator;
    } modes[] = {{"tabs", HF_PRINT_LIST, '\t'}, {"table", HF_PRINT_TABLE, 0}, {"list", HF_PRINT_LIST, 0},
                 {"csv", HF_PRINT_CSV, 0},      {"json", HF_PRINT_JSON, 0},   {"column", HF_PRINT_TABLE, 0},
                 {"box", HF_PRINT_TABLE, 0}};
    struct hf_printer *p = sh->printer;

    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        if (word && strcasecmp(word, modes[i].name) == 0) {
            p->mode = modes[i].mode;
            p->separator = modes[i].separator;
            return true;
        }
        if (!word && modes[i].mode == p->mode && (!modes[i].separator || modes[i].separator == p->separator)) {
            printf("current output mode: %s\n", modes[i].name);
            return true;
        }
    }
    return false;
}

static bool set_separator(struct shell *sh, const char *word)
{
    uint8_t separator = word ? csv_parse_separator(word) : 0;

    if (separator)
        sh->printer->separator = (char)separator;
    return separator != 0;
}

static bool read_file(struct shell *sh, const char *path)
{
    if (path)
        shell_read_file(sh, path);
    return path != NULL;
}

static bool quit(struct shell *sh, const char *none)
{
    if (!none)
        sh->is_stopping = sh->is_quitting = true;
    return !none;
}

static bool help(struct shell *sh, const char *topic)
{
    (void)sh;
    if (topic && strcasecmp(topic + (*topic == '.'), "import") == 0)
        shell_print_import_help();
    else
        hf_shell_print_commands();
    return true;
}

static const struct command {
    const char *name, *argument;
    const char *summary;                                 /* NULL = an alias, which is not listed */
    bool (*run)(struct shell *sh, const char *argument); /* NULL for .import, which has several */
} commands[] = {
    {".tables", "[PATTERN]", "list the tables and views; PATTERN is as for LIKE", list_tables},
    {".schema", "[PATTERN]", "print the CREATE statements", list_schema},
    {".indexes", "[TABLE]", "list the indexes", list_indexes},
    {".indices", "[TABLE]", NULL, list_indexes},
    {".databases", "[GLOB]", "list the databases of the cluster", list_databases},
    {".use", "[NAME]", "switch to another database, or print the current one", use_database},
    {".mode", "table|list|tabs|csv|json", "set the output format", set_mode},
    {".separator", "CHARACTER", "set the separator of list, csv and .import", set_separator},
    {".help", "", "list these commands", help},
    {".headers", "on|off", "print the column names in the formats list and csv", set_headers},
    {".read", "FILE", "run the statements in FILE", read_file},
    {".import", "[OPTIONS] FILE TABLE", "load CSV or TSV into TABLE; .help import lists the options", NULL},
    {".bail", "on|off", "stop after a failed statement (on)", set_bail},
    {".timer", "on|off", "print the time of each statement", set_timer},
    {".changes", "on|off", "print the number of rows that each statement changed", set_changes},
    {".quit", "", "exit, as do .exit and Ctrl-D", quit},
    {".exit", "", NULL, quit},
};
#define N_COMMANDS (sizeof commands / sizeof commands[0])

void hf_shell_print_commands(void)
{
    for (const struct command *c = commands; c < commands + N_COMMANDS; c++)
        if (c->summary)
            printf("  %s %-*s%s\n", c->name, 31 - (int)strlen(c->name), c->argument, c->summary);
}

static const struct command *find_command(const char *word)
{
    for (size_t i = 0; i < N_COMMANDS && word[1]; i++)
        if (strncasecmp(commands[i].name, word, strlen(word)) == 0)
            return &commands[i];
    return NULL;
}

/* Whether the final semicolon is that of ".separator ;". */
static bool is_separator_argument(struct hf_slice line)
{
    return line.len > 5 && line.ptr[line.len - 1] == ';' && line.ptr[line.len - 2] == ' ' &&
           strncasecmp((const char *)line.ptr, ".se", 3) == 0 && memchr(line.ptr, ' ', line.len - 2) == NULL;
}

void shell_run_command(struct shell *sh, struct hf_slice line)
{
    struct hf_cli_words w = {0};
    const struct command *c;

    while (line.len > 1 && strchr("; \t\r\n", line.ptr[line.len - 1]) && !is_separator_argument(line))
        line.len--;
    if (!hf_cli_words_split(&w, line))
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line, "a quote is not closed, or is not followed by a space");
    else if (hf_cli_word_is(&w, 0, ".dump") || hf_cli_word_is(&w, 0, ".backup") || hf_cli_word_is(&w, 0, ".restore"))
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line,
                   "%s is not supported: holdfast export and holdfast import copy SQLite files", w.at[0]);
    else if ((c = find_command(w.at[0])) == NULL)
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line, "unknown command %s (try .help)", w.at[0]);
    else if (!c->run)
        shell_import(sh, &w);
    else if (w.n > 2 || !c->run(sh, w.n > 1 ? w.at[1] : NULL))
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line, "usage: %s %s", c->name, c->argument);
    fflush(stdout);
    hf_cli_words_free(&w);
}
