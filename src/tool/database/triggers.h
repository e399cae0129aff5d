/* triggers.h: the parts of `holdfast database` that concern triggers, except for migrations. */
#ifndef HF_DATABASE_TRIGGERS_H
#define HF_DATABASE_TRIGGERS_H

#include "tool/tools.h"

/* Warns if a new copy has triggers that use hf_commands. */
void database_warn_of_commands(struct hf_tool *tool, const char *copy, const char *source);

/* These list and dismiss the notices of lost triggers, and return the exit code. A NULL trigger means all. */
int database_notices(struct hf_tool *tool, bool selects_tenants, const char *pattern);
int database_dismiss(struct hf_tool *tool, bool selects_tenants, const char *pattern, const char *trigger);

#endif
