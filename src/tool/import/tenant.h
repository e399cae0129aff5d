/* tenant.h: fills the staged realm of a tenant. Unlike other imports, this one ends at the first object that fails, and
 * saves no position, because a repetition begins with an empty realm. */
#ifndef HF_IMPORT_TENANT_H
#define HF_IMPORT_TENANT_H

#include "replay/moment.h"
#include "replay/replay.h"

struct hf_realm_note;
struct hf_tenant_limits;

/* All zeros select everything. */
struct hf_import_selection {
    struct hf_buf key_patterns, topic_patterns, table_patterns, timer_patterns; /* each as by hf_buf_put_slice */
    uint64_t database;
    const char *sql_database;
    bool has_database, has_keys, has_functions, has_tables;
};
bool hf_import_is_selective(const struct hf_import_selection *s);
/* The `take` of an option whose `data` is one of the buffers above. */
bool hf_import_take_pattern(const struct hf_option *option, char *value);

struct hf_import_tenant {
    const char *name;
    bool exists;
    /* The source is from.archive, or else a moment of the cluster's archive, or else the current state of `other`. */
    struct hf_moment_options from;
    struct hf_replay_options replay;
    const char *other; /* the tenant in the source. Without it and is_root, the source must leave no doubt (R648) */
    bool is_root, allows_loss;
    struct hf_import_selection selection;

    /* Runs when the source is open and verified. It binds the tool to an empty realm, and returns the exit code. The
     * limits and the note are those of the tenant in a cluster's state, and NULL for any other source. */
    int (*stage)(void *data, const struct hf_tenant_limits *limits, const struct hf_realm_note *note);
    void *data;

    /* Set before `stage`. The caller frees the buffer. */
    struct hf_buf users; /* of the tenant in a cluster's state: names and rules, each as by hf_buf_put_slice */
    char events[16];     /* notify-keyspace-events of that tenant, or of an export */

    /* Results. */
    uint64_t n_keys, n_libraries, n_topics, n_records, n_offsets, n_rows, n_timers, sql_bytes;
};

/* Returns the exit code, and has printed any error. */
int hf_import_tenant(struct hf_tool *tool, struct hf_import_tenant *t);
/* Tells the operator how to resume n imported timers, if there are any. `tenant` is NULL for the root. */
void hf_import_report_held(uint64_t n, const char *tenant);

#endif
