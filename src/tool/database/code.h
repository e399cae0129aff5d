/* code.h: `holdfast database code`, which shows the versions of a database's functions, and returns to an earlier one.
 * Each function returns the exit code, and has printed any error. */
#ifndef HF_DATABASE_CODE_H
#define HF_DATABASE_CODE_H

#include "tool/tools.h"

int database_list_code(struct hf_tool *tool, const char *database);
/* `version` is a number or "current". */
int database_show_code(struct hf_tool *tool, const char *database, const char *version);
int database_deploy_again(struct hf_tool *tool, const char *database, uint64_t version);

#endif
