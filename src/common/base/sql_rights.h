/* sql_rights.h: a user's permissions on SQL tables, in a form that any thread may consult. acl/rights.h creates them,
 * and engine/guard.h enforces them. */
#ifndef HF_BASE_SQL_RIGHTS_H
#define HF_BASE_SQL_RIGHTS_H

#include <stdint.h>

enum hf_sql_access {
    HF_SQL_ACCESS_READ,
    HF_SQL_ACCESS_WRITE,
    HF_SQL_ACCESS_SCHEMA,
    HF_SQL_ACCESS_READING_CALL, /* for these two, the name is that of a function */
    HF_SQL_ACCESS_WRITING_CALL,
    HF_SQL_ACCESS_ALL, /* the first three for every table; the name is empty */
};

/* Immutable. Zeroed rights allow everything. */
struct hf_sql_rights {
    bool (*allows)(const struct hf_sql_rights *rights, const char *table, enum hf_sql_access access);
    void *user;
    uint64_t id; /* differs between rights that differ; 0 if `allows` is NULL */
    /* Reports whether another user may change the schema of `name`, but not that of `table`. May be NULL. */
    bool (*is_claimed)(const struct hf_sql_rights *rights, const char *name, const char *table);
    void *others;
    uint64_t max_steps; /* of the user's tenant; 0 = the default */
};

#endif
