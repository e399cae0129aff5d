/* table.c: see table.h. */
#include "tool/table.h"

#include "base/assert.h"

#include <stdio.h>

#define COLUMNS_MAX 16
#define WIDTH_MAX   80 /* a longer cell does not widen its column */

struct column {
    int width;
    bool is_right;
};

/* Measures the columns if `out` is NULL. */
static void visit_cells(struct hf_buf *out, const char *cell, struct column *columns)
{
    for (size_t i = 0, row = 0, len; *cell; cell += len + 1) {
        struct column unaligned = {0},
                      *c = i < COLUMNS_MAX && (row == 0 || columns[i].width) ? &columns[i] : &unaligned;
        int width = 0, padding;

        if (row == 0 && *cell == '>') {
            c->is_right = true;
            cell++;
        }
        for (len = 0; cell[len] != '\t' && cell[len] != '\n'; len++)
            width += (cell[len] & 0xc0) != 0x80;
        if (width > c->width && width <= WIDTH_MAX)
            c->width = width;
        padding = width < c->width ? c->width - width : 0;
        if (out)
            hf_buf_printf(out, "%*s%.*s%*s", c->is_right ? padding : 0, "", (int)len, cell,
                          cell[len] == '\n' ? 0 : 2 + (c->is_right ? 0 : padding), cell[len] == '\n' ? "\n" : "");
        row += cell[len] == '\n';
        i = cell[len] == '\n' ? 0 : i + 1;
    }
}

void hf_table_put(struct hf_buf *out, struct hf_buf *text)
{
    struct column columns[COLUMNS_MAX] = {0};

    HF_ASSERT(text->len != 0 && text->data[text->len - 1] == '\n' && !memchr(text->data, 0, text->len));
    hf_buf_put_u8(text, 0);
    visit_cells(NULL, (const char *)text->data, columns);
    visit_cells(out, (const char *)text->data, columns);
    hf_buf_free(text);
}

void hf_table_print(struct hf_buf *text)
{
    struct hf_buf out = {0};

    hf_table_put(&out, text);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}
