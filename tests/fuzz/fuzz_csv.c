/* fuzz_csv.c: a CSV file. The first byte selects the options, and whether the table exists. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "shell/csv.h"

#include <strings.h>

static void check_names(const struct csv_file *f)
{
    for (uint32_t i = 0; i < f->width && i < 50; i++)
        for (uint32_t k = 0; k < i; k++)
            HF_ASSERT(*f->columns[i].name && strcasecmp(f->columns[i].name, f->columns[k].name) != 0);
}

/* The second pass returns the rows of the first, and each value of a new table has the type of its column. */
static void check_values(struct csv_file *f)
{
    struct hf_buf args = {0};
    enum csv_found found;
    uint64_t n = 0;

    for (csv_rewind(f); (found = csv_next_values(f, &args)) == CSV_ROW; args.len = 0, n++) {
        struct hf_reader in = hf_reader(hf_buf_slice(&args));
        struct hf_sql_value value;
        struct hf_slice name;

        for (const struct csv_column *c = f->columns; c < f->columns + f->width; c++) {
            if (!c->is_loaded)
                continue;
            HF_ASSERT(hf_sql_arg_next(&in, &name, &value));
            HF_ASSERT(f->targets || value.type == HF_SQL_NULL || value.type == HF_SQL_BLOB || value.type == c->type ||
                      (value.type == HF_SQL_INTEGER && c->type == HF_SQL_FLOAT));
        }
        HF_ASSERT(hf_reader_done(&in));
    }
    HF_ASSERT(found == CSV_END && n == f->n_rows);
    hf_buf_free(&args);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char id[] = "id", name[] = "name", price[] = "price", total[] = "total", any[] = "any";
    static const struct csv_target targets[] = {{id, CSV_INTEGER, false, false},
                                                {name, CSV_TEXT, true, false},
                                                {price, CSV_REAL, false, false},
                                                {total, CSV_NUMERIC, false, true},
                                                {any, CSV_ANY, false, false}};
    enum csv_found found = CSV_ERROR;
    struct csv_file *f;

    if (size == 0)
        return 0;
    f = hf_calloc(1, sizeof *f);
    f->targets = data[0] & 1 ? targets : NULL;
    f->n_targets = f->targets ? sizeof targets / sizeof targets[0] : 0;
    f->options = (struct csv_options){.has_header = (data[0] & 6) == 2,
                                      .lacks_header = (data[0] & 6) == 4,
                                      .fills = data[0] & 8,
                                      .decimal = data[0] & 16 ? ',' : 0,
                                      .lacks_quotes = data[0] & 32,
                                      .has_skip = data[0] & 128,
                                      .skip = data[0] >> 7};
    if (csv_open(f, hf_slice(data + 1, size - 1))) {
        check_names(f);
        while ((found = csv_check_row(f)) == CSV_ROW)
            continue;
    }
    if (found == CSV_END && csv_choose_types(f))
        check_values(f);
    else
        HF_ASSERT(strncmp(f->why, "line ", 5) == 0);
    csv_close(f);
    hf_free(f);
    return 0;
}
