/* sql.c: the command line of `holdfast sql`, and its queries on a backup, an archive or a database file.
 * inspect/show.h describes the tables and how the file is read. shell/shell.h runs statements on a cluster. */
#include "data/state_file.h"

#include "base/mem.h"
#include "base/text.h"
#include "shell/shell.h"
#include "tool/sql_database.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SQL_BYTES_MAX 1000000u /* SQLite's own limit */

static const char list_tables[] =
    "SELECT t.name || '(' || group_concat(c.name, ', ') || ')' AS tables FROM sqlite_temp_schema AS t, "
    "pragma_table_info(t.name) AS c GROUP BY t.rowid UNION ALL SELECT 'tables.' || name FROM pragma_table_list WHERE "
    "schema = 'tables' AND "
    "type != 'shadow' AND name NOT GLOB 'sqlite_*'";

static void print_help(void)
{
    printf("usage: holdfast sql [options] ['STATEMENT; ...']\n"
           "       holdfast sql FILE|ARCHIVE ['SELECT ...'] [options]\n\n"
           "The first form runs SQL on the tables of the cluster. Without statements, it starts a shell with a\n"
           "history in ~/.holdfast_sql_history or $HOLDFAST_SQL_HISTORY. If standard input is not a terminal, it\n"
           "runs the statements from there, up to the first error. These commands are also accepted:\n\n");
    hf_shell_print_commands();
    printf("\n"
           "The second form queries FILE, which is a backup or the database (state-N.db) of a stopped node, or a\n"
           "moment of ARCHIVE. Neither is modified. Without a statement, it reads statements from standard input,\n"
           "or lists the tables on a terminal. Besides your own tables, which are also available as tables.NAME,\n"
           "it shows the keys:\n\n"
           "  keys(key, type, elements, size, version, expires_at, lease)\n"
           "  strings(key, value)\n"
           "  hashes(key, field, value, expires_at)\n"
           "  lists(key, position, value)\n"
           "  sets(key, member)\n"
           "  sorted_sets(key, member, score)\n"
           "  streams(key, id, position, field, value)\n"
           "  stream_groups(key, name, last_id, entries_read)\n"
           "  stream_consumers(key, group_name, name, pending, seen_at, active_at)\n"
           "  stream_pending(key, group_name, id, consumer, delivered_at, deliveries)\n"
           "  locks(key, owner, token, expires_at)\n\n"
           "Each table has an additional last column with the database number of the key. Times are milliseconds\n"
           "since 1970; NULL means never. Expired data is not shown. A query with key = '...' stays fast in a\n"
           "large file. The physical tables of the file are main.keys, main.meta and others. With --tenant, all\n"
           "tables show that tenant instead of the root, without its locks and its keys that have a lease.\n\n"
           "      --sql-database NAME     use this SQL database instead of `default`\n"
           "      --table                 print aligned columns (default for the cluster on a terminal)\n"
           "      --list                  separate values with | (default otherwise)\n"
           "      --header                print the column names first\n"
           "      --csv                   separate values with commas instead of |; text that a spreadsheet would\n"
           "                              run as a formula is prefixed with ', and a BLOB is x'00ff'; import reverses "
           "both\n"
           "      --raw                   print bytes unescaped, even with --csv or on a terminal\n"
           "      --json                  print an array of objects; binary values appear as {\"hex\":\"00ff\"}\n"
           "      --level LEVEL           read level on the cluster, as for HF.CONSISTENCY: \"bounded 500\"\n"
           "      --tmp DIR               directory for unpacking a backup (default: next to it), for replaying an\n"
           "                              archive (default: $TMPDIR or /var/tmp), and for sorting\n"
           "      --quiet                 do not show progress\n\n");
    hf_tool_print_archive_help();
    printf("Options for the cluster:\n%s\n"
           "Exit status: 0 success; 1 the input cannot be read, or a statement failed; 2 invalid usage; 3 no server\n"
           "reached (the statement was not executed); 4 the statement may have been executed.\n",
           hf_tool_options_help);
}

/* All of standard input; NULL after an error message. */
static char *read_statements(void)
{
    struct hf_buf sql = {0};
    char why[128];

    if (hf_text_read_fd(STDIN_FILENO, SQL_BYTES_MAX, &sql, why, sizeof why) == 0)
        return (char *)sql.data;
    hf_tool_error("cannot read the statements: %s", why);
    hf_buf_free(&sql);
    return NULL;
}

static int query_file(struct hf_printer *p, const struct hf_state_input *in, const char *sql)
{
    const struct hf_show_rows rows = hf_printer_rows(p);
    struct hf_show *show = NULL;
    char why[1024] = "", *input = NULL;
    int rc = HF_E_INVALID, code;

    if (!sql && isatty(STDIN_FILENO) == 1)
        sql = list_tables;
    else if (!sql)
        sql = input = read_statements();
    code = sql ? hf_tool_open_state(in, &show) : HF_TOOL_FAILED;
    if (show) {
        signal(SIGPIPE, SIG_DFL); /* whoever reads has seen enough: that is the end, without a word */
        rc = hf_show_run(show, sql, &rows, why, sizeof why);
        if (rc != 0 && rc != HF_E_CANCELED && hf_printer_flush(p)) /* else it was said */
            hf_tool_error("%s", why);
    }
    hf_show_close(show);
    hf_free(input);
    return code == HF_TOOL_OK && rc != 0 ? HF_TOOL_FAILED : code;
}

/* Whether the only operand is meant for the cluster. A mistyped file name must still be reported as a missing file. */
static bool is_statement(const char *operand)
{
    static const char *const words[] = {"analyze", "reindex", "vacuum", "begin", "commit", "rollback"};

    if (access(operand, F_OK) == 0 || hf_source_is_archive(operand))
        return false;
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (hf_slice_is(hf_slice_str(operand), words[i]))
            return true;
    return strpbrk(operand, " \t\n;(") || (operand[0] == '.' && !strpbrk(operand + 1, "./"));
}

static int query_cluster(struct hf_tool *tool, struct hf_printer *p, const struct hf_state_input *in, const char *level,
                         const char *text)
{
    if (hf_moment_is_given(&in->from) || in->from.history || in->from.shard || in->from.key_file || in->from.endpoint ||
        in->replay.tmp)
        return hf_tool_fail(HF_TOOL_USAGE, "these options need a FILE or an ARCHIVE (try holdfast sql --help)");
    return hf_tool_default_server(tool) ? hf_shell_run(tool, p, level, text) : HF_TOOL_USAGE;
}

static enum hf_print_mode mode_of(enum hf_tool_style style, bool prefers_table)
{
    if (style == HF_TOOL_JSON || style == HF_TOOL_CSV)
        return style == HF_TOOL_JSON ? HF_PRINT_JSON : HF_PRINT_CSV;
    return style == HF_TOOL_READABLE || (style == HF_TOOL_AUTO && prefers_table) ? HF_PRINT_TABLE : HF_PRINT_LIST;
}

int hf_tool_sql(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_printer p = {.is_terminal = isatty(STDOUT_FILENO) == 1};
    struct hf_state_input in = {.needs_tables = true};
    const char *words[2] = {0}, *level = NULL;
    uint32_t n = 0;
    int code;
    const struct hf_option options[] = {
        HF_STATE_INPUT_OPTIONS(&in),
        {"--header", .flag = &p.has_header},
        {"--csv", .style = HF_TOOL_CSV},
        {"--table", .style = HF_TOOL_READABLE},
        {"--list", .style = HF_TOOL_RAW},
        {"--level", .text = &level},
        {"--raw", .flag = &p.is_raw},
        HF_SQL_DATABASE_OPTION(tool),
        {0},
    };

    for (int i = 1; (i = hf_options_read(tool, options, argc, argv, i)) != argc; i++) {
        if (i < 0)
            return HF_TOOL_USAGE;
        if (strcmp(argv[i], "-header") == 0) /* the spellings of the sqlite3 shell */
            p.has_header = true;
        else if (strcmp(argv[i], "-csv") == 0)
            tool->style = HF_TOOL_CSV;
        else if (strcmp(argv[i], "-json") == 0)
            tool->style = HF_TOOL_JSON;
        else if (argv[i][0] == '-' && !(n < 2 && strpbrk(argv[i], " \n"))) /* a statement may begin with a comment */
            return hf_options_unknown(argc, argv, i, print_help);
        else if (n == 2) {
            return hf_tool_fail(HF_TOOL_USAGE, "too many arguments: enclose the statements in quotes");
        } else
            words[n++] = argv[i];
    }
    if (n == 0 || (n == 1 && is_statement(words[0]))) {
        p.mode = mode_of(tool->style, p.is_terminal && !p.is_raw);
        code = query_cluster(tool, &p, &in, level, words[0]);
    } else if (level) {
        hf_tool_error("--level applies to the cluster, not to a FILE or an ARCHIVE");
        code = HF_TOOL_USAGE;
    } else {
        p.mode = mode_of(tool->style, false);
        in.from.archive = words[0];
        in.sql_database = tool->sql_database;
        in.tenant = tool->tenant;
        in.located = in.tenant ? in.tenant : in.sql_database;
        code = query_file(&p, &in, words[1]);
    }
    hf_printer_free(&p);
    return code;
}
