/* internal.h: what the files of this folder share.
 *
 *   load.c     the samplers and the periods
 *   share.c    divides a sample among the names that its command uses
 *   table.c    keeps the busiest names
 *   report.c   the replies and the metrics */
#ifndef HF_LOAD_INTERNAL_H
#define HF_LOAD_INTERNAL_H

#include "acl/tenants.h"
#include "base/util.h"
#include "load/load.h"

#define LOAD_ROWS           256u /* of a table */
#define LOAD_NAME_BYTES_MAX 512u /* longer names are not counted */

enum load_kind { LOAD_USERS, LOAD_DATABASES, LOAD_TOPICS, LOAD_KEYS, LOAD_TENANTS, LOAD_KINDS };

struct load_sums {
    double of[HF_QUANTITIES];
    double writes; /* a part of the requests */
};

struct load_row {
    struct hf_slice name;
    struct hf_slice tenant; /* of a SQL database, topic or key; empty in the root */
    unsigned database;      /* of a key */
    struct load_sums sums;
};

struct load_table {
    double totals[HF_QUANTITIES];
    uint64_t hashes[LOAD_ROWS];              /* 0 = the row is free */
    double bounds[LOAD_ROWS][HF_QUANTITIES]; /* the sums of all names that have had the row */
    struct load_row rows[LOAD_ROWS];
    uint8_t names[LOAD_ROWS][LOAD_NAME_BYTES_MAX];
    uint8_t tenants[LOAD_ROWS][HF_TENANT_NAME_MAX];
};

struct load_period {
    uint64_t began_ms, n_commands;
    struct load_table tables[LOAD_KINDS];
};

struct load_sampler {
    uint64_t interval; /* the mean amount between two samples */
    uint64_t gap;      /* the amount for which the next sample stands */
    uint64_t seen;     /* in this second */
    uint32_t n_samples;
};

struct hf_load {
    struct hf_load_meter meter;
    struct hf_env *env;
    struct hf_prng prng;
    uint64_t seed; /* of the hashes, so that clients cannot choose names that displace a given one */
    const struct hf_command *produce, *fetch;
    struct load_sampler samplers[HF_QUANTITIES];
    struct load_period *now, *before, periods[2];
};

/* share.c. `sums` has the amounts for which the sample stands. */
void load_share(struct hf_load *load, const struct hf_metered *what, struct load_sums sums);

/* table.c */
void load_sums_add(struct load_sums *to, const struct load_sums *from);
/* Copies the names. */
void load_table_add(struct load_table *t, uint64_t seed, const struct load_row *row);
void load_table_clear(struct load_table *t);
/* Lists the names of two tables that have the same seed, and returns their number. The rows borrow the names. */
uint32_t load_table_join(const struct load_table *a, const struct load_table *b, struct load_row out[2 * LOAD_ROWS]);

#endif
