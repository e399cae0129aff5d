/* category.h: the properties that are derived from a row when the table is built. Private to the folder. */
#ifndef HF_COMMAND_CATEGORY_H
#define HF_COMMAND_CATEGORY_H

#include "command/command.h"

/* category.c: returns the categories of a row. */
uint32_t command_categories(const struct hf_command *row);
/* access.c: sets access and has_variable_access. */
void command_derive_access(struct hf_command *row);

#endif
