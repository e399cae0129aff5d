/* triggers.h: the parts of `holdfast database` that concern the notices of lost triggers. */
#ifndef HF_DATABASE_TRIGGERS_H
#define HF_DATABASE_TRIGGERS_H

#include "tool/tools.h"

/* These list and dismiss the notices of lost triggers, and return the exit code. A NULL trigger means all. */
int database_notices(struct hf_tool *tool, bool selects_tenants, const char *pattern);
int database_dismiss(struct hf_tool *tool, bool selects_tenants, const char *pattern, const char *trigger);

#endif
