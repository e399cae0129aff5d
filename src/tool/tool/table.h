/* table.h: aligns the tables that the tool prints for people. */
#ifndef HF_TOOL_TABLE_H
#define HF_TOOL_TABLE_H

#include "base/buf.h"

/* Appends the table to `out`, and frees `text`. Each row of `text` ends with a newline, and tabs separate its cells, so
 * a user's text must be added with hf_tool_put_printable. The first row has the titles. A title that begins with '>'
 * aligns its column to the right, and spaces in a title set a minimum width. Cells without a title are not aligned. */
void hf_table_put(struct hf_buf *out, struct hf_buf *text);
/* The same on standard output. */
void hf_table_print(struct hf_buf *text);

#endif
