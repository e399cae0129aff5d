/* import.c: the shell's .import, which takes the arguments of the sqlite3 shell and the options of `holdfast import`.
 * See internal.h. */
#include "shell/internal.h"

#include "base/mem.h"
#include "shell/csv_import.h"

#include <inttypes.h>
#include <strings.h>

#define KEEP_ALIVE_MS 250u

struct request {
    struct session *session;
    uint64_t active_ms; /* when it was last used */
    struct csv_import csv;
    const char *operands[2], *schema, *tmp;
    bool is_csv, is_verbose;
};

void shell_print_import_help(void)
{
    printf("usage: .import [OPTIONS] FILE TABLE\n\n"
           "Loads a CSV or TSV file into TABLE, which is created if it does not exist.\n\n%s"
           "      --csv                   ignore .mode and .separator, and prefer the comma\n"
           "      --tmp DIR               directory for a decompressed or converted copy\n"
           "      -v                      print the number of rows\n",
           csv_import_options_help);
}

/* The sqlite3 shell also accepts a long option with one dash. */
static void add_dashes(struct hf_cli_words *w)
{
    for (uint32_t i = 1; i < w->n; i++) {
        if (w->at[i][0] == '-' && w->at[i][1] != '-' && w->len[i] > 2) {
            char *longer = hf_asprintf("-%s", w->at[i]);

            hf_free(w->at[i]);
            w->at[i] = longer;
            w->len[i]++;
        }
    }
}

static bool parse(struct shell *sh, struct hf_cli_words *w, struct request *r)
{
    const struct hf_option options[] = {
        CSV_IMPORT_OPTIONS(&r->csv),
        {"--colsep", .needs = "a character", .take = csv_take_separator, .data = &r->csv.options.separator},
        {"--csv", .flag = &r->is_csv},
        {"--schema", .text = &r->schema},
        {"--tmp", .text = &r->tmp},
        {"-v", .flag = &r->is_verbose},
        {0},
    };
    const char *error = NULL;
    int n = 0, i = 1;

    add_dashes(w);
    while ((i = hf_options_read(NULL, options, (int)w->n, w->at, i)) >= 0 && i < (int)w->n && n < 2 &&
           w->at[i][0] != '-')
        r->operands[n++] = w->at[i++];
    if (i != (int)w->n || n != 2)
        error = "usage: .import [OPTIONS] FILE TABLE (try .help import)";
    else if (r->schema && strcasecmp(r->schema, "main") != 0)
        error = "the only schema is main";
    else if (r->operands[0][0] == '|' || strncmp(r->operands[0], "<<", 2) == 0)
        error = ".import reads only files; pipe other input into `holdfast import - --table TABLE`";
    else
        error = csv_check_options(&r->csv.options);
    if (error)
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line, "%s", error);
    return !error;
}

/* An open transaction must not reach sql-idle-timeout while the file is read. The import reports any failure. */
static bool keep_alive(void *data)
{
    struct request *r = data;
    struct hf_results results;
    struct hf_buf step = {0};
    char why[256];

    if (r->session->stream.transaction == HF_SQL_OPEN_WRITE && hf_tool_now_ms() - r->active_ms >= KEEP_ALIVE_MS) {
        hf_step_put(&step, &(struct hf_step){.sql = W("SELECT 1")});
        (void)session_run(r->session, hf_buf_slice(&step), true, &results, why, sizeof why);
        hf_buf_free(&step);
        r->active_ms = hf_tool_now_ms();
    }
    return !session_is_interrupted;
}

void shell_import(struct shell *sh, struct hf_cli_words *w)
{
    struct request r = {.session = &sh->session, .active_ms = hf_tool_now_ms(), .csv.options.assumes_data = true};
    struct hf_input in = {.poll = keep_alive, .data = &r};
    struct csv_options *o = &r.csv.options;
    struct sigaction before;
    int code;

    if (!parse(sh, w, &r))
        return;
    if (!o->separator && !r.is_csv)
        o->separator = (uint8_t)sh->printer->separator;
    o->likely_separator = r.is_csv || sh->printer->mode == HF_PRINT_CSV ? ',' : 0;
    r.csv.table = r.operands[1];
    in.tmp = r.tmp;
    session_catch_interrupts(&before);
    code = hf_input_open(&in, r.operands[0]) ? csv_import_run(&r.csv, &sh->session, &in) : HF_TOOL_FAILED;
    sigaction(SIGINT, &before, NULL);
    if (code == HF_TOOL_OK && (r.is_verbose || sh->is_interactive || sh->shows_changes))
        fprintf(stderr, "%" PRIu64 " rows imported\n", r.csv.n_rows);
    if (code != HF_TOOL_OK && sh->input->line != 0)
        shell_fail(sh, code, sh->input->line, ".import failed");
    sh->code = code > sh->code ? code : sh->code;
    sh->is_stopping |= code != HF_TOOL_OK && (sh->bails || code != HF_TOOL_FAILED || session_is_interrupted);
    hf_input_close(&in);
    hf_buf_free(&r.csv.definition);
}
