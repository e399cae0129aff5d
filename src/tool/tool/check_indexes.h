/* check_indexes.h: the part of `holdfast check` that compares the indexes of SQL databases with their tables. */
#ifndef HF_TOOL_CHECK_INDEXES_H
#define HF_TOOL_CHECK_INDEXES_H

#include "tool/json.h"
#include "tool/tools.h"

/* Appends a line to `faults` for each table that has a fault or cannot be checked, and an object to the array `json`
 * unless it is NULL. If permissions or limits prevent the comparison, it only prints a warning. */
void hf_tool_check_indexes(struct hf_tool *tool, bool is_quiet, struct hf_buf *faults, json_t *json);

#endif
