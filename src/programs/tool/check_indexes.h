/* check_indexes.h: the part of `holdfast check` that compares the indexes of SQL databases with their tables. */
#ifndef HF_TOOL_CHECK_INDEXES_H
#define HF_TOOL_CHECK_INDEXES_H

#include "tool/tools.h"

/* Appends a line, or a JSON object of a list, for each table that has a fault or cannot be checked. */
void hf_tool_check_indexes(struct hf_tool *tool, struct hf_buf *faults);

#endif
