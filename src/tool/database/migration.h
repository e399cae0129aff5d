/* migration.h: reads migration files and code, and converts them to pipelines that apply and record them atomically. */
#ifndef HF_DATABASE_MIGRATION_H
#define HF_DATABASE_MIGRATION_H

#include "base/buf.h"

#define MIGRATIONS_TABLE "holdfast_migrations"

/* A file of statements, or the code. The numbers of steps begin at its own first one. */
struct migration {
    char *name;
    char checksum[17];    /* of the statements, so line endings and the comments between statements do not count */
    bool is_forward;      /* it says so, whatever its name */
    bool drops_tables;    /* with the actions of foreign keys */
    bool needs_keys;      /* it depends on the enforcement of foreign keys */
    struct hf_buf steps;  /* without conditions */
    struct hf_buf lines;  /* for each step, the line of its statement as u32, or 0 */
    uint32_t record_step; /* violates a constraint if the database already has the migration; 0 for the code */
    uint32_t check_step;  /* violates one if the migration has broken foreign keys; 0 = there is no such step */
    uint32_t lost_step;   /* returns the table and the name of each lost trigger, which fails the next step; likewise */
    uint32_t triggers_step; /* returns the list of triggers before the migration; likewise */
    uint32_t replay_step;   /* the first one that needs this list after the migration; likewise */
};

/* Zero it, and set the options. */
struct migrations {
    bool only_records; /* the pipelines omit the statements of the files */
    struct migration *at;
    size_t n;
    struct hf_buf source; /* of any code, which is the last of `at` */
};

/* Appends a file, or the files of a directory. Prints an error and returns false on failure. */
bool migrations_add(struct migrations *all, const char *path);
/* Call it after the last one. Likewise fails if there is no migration, or if one may revert another. */
bool migrations_check(const struct migrations *all);
/* Call it after that. The label is NULL for the name of the file. Fails like migrations_add. */
bool migrations_add_code(struct migrations *all, const char *path, const char *label);
void migrations_free(struct migrations *all);

/* A migration in a transaction. */
struct migration_part {
    const struct migration *m;
    /* The expected result of triggers_step, or empty for no triggers. If it is wrong, the step after that one violates
     * a constraint, before any statement of the file has run. */
    struct hf_slice triggers;
    uint32_t first; /* the number of its first step in the pipeline; set by migration_put_pipeline */
};

/* Appends the pipeline for SQL.RUN that applies the parts in one transaction, and returns the number of its steps. If
 * one part has a check_step, foreign keys are off, so no other may have needs_keys. */
uint32_t migration_put_pipeline(struct migration_part *parts, size_t n, struct hf_buf *out);

#endif
