/* migration.h: reads migration files, and converts each to a pipeline that applies and records it atomically. */
#ifndef HF_DATABASE_MIGRATION_H
#define HF_DATABASE_MIGRATION_H

#include "base/buf.h"

#define MIGRATIONS_TABLE "holdfast_migrations"

struct migration {
    char *name;
    char checksum[17];      /* of the statements, so line endings and the comments between statements do not count */
    bool is_forward;        /* it says so, whatever its name */
    struct hf_buf pipeline; /* see migration_put_pipeline */
    struct hf_buf lines;    /* for each step, the line of its statement as u32, or 0 */
    uint32_t record_step;   /* violates a constraint if the database already has the migration */
    uint32_t check_step;    /* violates one if the migration has broken foreign keys; 0 = there is no such step */
    uint32_t lost_step; /* returns the table and the name of each lost trigger, which fails the next step; likewise */
    uint32_t triggers_step; /* returns the list of triggers before the migration; likewise */
    uint32_t replay_step;   /* the first one that needs this list after the migration; likewise */
};

/* Zero it, and set the options. */
struct migrations {
    bool only_records; /* the pipelines omit the statements of the files */
    struct migration *at;
    size_t n;
};

/* Appends a file, or the files of a directory. Prints an error and returns false on failure. */
bool migrations_add(struct migrations *all, const char *path);
/* Call it after the last one. Likewise fails if there is no migration, or if one may revert another. */
bool migrations_check(const struct migrations *all);
void migrations_free(struct migrations *all);

/* Appends the pipeline for SQL.RUN. `triggers` is the expected result of triggers_step, or empty for no triggers. If it
 * is wrong, the step after that one violates a constraint, before any statement of the file has run. */
void migration_put_pipeline(const struct migration *m, struct hf_slice triggers, struct hf_buf *out);

#endif
