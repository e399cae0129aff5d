/* migrate.h: `holdfast database migrate`, which applies migrations and code to all SQL databases that match a pattern.
 */
#ifndef HF_DATABASE_MIGRATE_H
#define HF_DATABASE_MIGRATE_H

#include "tool/tools.h"

#define MIGRATE_JOBS_DEFAULT 8
#define MIGRATE_JOBS_MAX     64

struct migrate_options {
    uint64_t jobs;        /* databases that are migrated concurrently */
    bool selects_tenants; /* the pattern matches their names */
    const char *code;     /* the file that is deployed in one transaction with the pending migrations, or NULL */
    const char *label;    /* of its version, or NULL */
    bool is_dry, only_records, is_quiet;
};

/* `paths` ends with NULL. Returns the exit code. */
int database_migrate(struct hf_tool *tool, const struct migrate_options *options, const char *pattern,
                     const char *const *paths);

#endif
