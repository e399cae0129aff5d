/* internal.h: declarations shared by the files of `holdfast tenant`. A function that returns an int returns the exit
 * code, and has printed any error. A valid name needs no escapes in any output. */
#ifndef HF_TENANTS_INTERNAL_H
#define HF_TENANTS_INTERNAL_H

#include "import/tenant.h"
#include "tool/json.h"
#include "tool/tenants.h"

#include <inttypes.h>
#include <string.h>

enum tenant_limit {
    LIMIT_BYTES,
    LIMIT_CONNECTIONS,
    LIMIT_REQUEST_RATE,
    LIMIT_BYTE_RATE,
    LIMIT_STEPS,
    LIMIT_PARTITIONS,
    LIMIT_GROUPS,
    LIMIT_LEASES,
    LIMIT_SESSIONS,
    LIMITS
};
/* Their names in the arguments and replies of HF.TENANT. */
extern const char *const tenant_limit_names[LIMITS];

struct tenant_limits {
    uint64_t values[LIMITS];
    bool is_given[LIMITS];
    const char *eviction; /* NULL = not given */
};

#define TENANT_PASSWORD_BYTES 16u /* of a generated password, which has twice as many digits */

struct tenant_call {
    struct hf_tool *tool;
    const char *name; /* for `list`: the pattern, or NULL */
    const char *password, *out;
    bool is_confirmed, replaces_file;
    struct tenant_limits limits;
    struct hf_import_tenant import;
    char generated[2 * TENANT_PASSWORD_BYTES + 1];
};

/* ---- change.c -------------------------------------------------------------------------------------------- */

/* Sends a command until it is answered. An integer reply is stored in *result, which may be NULL. */
int tenant_ask(struct hf_tool *tool, uint64_t *result, const struct hf_slice *words, size_t n);

struct tenant_state {
    uint64_t realm, staged, max_bytes; /* 0 = none */
};
/* The first asks only shard 0, and the second only the shard of the tenant. */
int tenant_look_up(struct hf_tool *tool, const char *name, struct tenant_state *out);
int tenant_measure(struct hf_tool *tool, const char *name, uint64_t *bytes);
/* Waits until the shard of the tenant no longer serves this realm. Returns false if that is not confirmed in time. */
bool tenant_await_end_of_realm(struct hf_tool *tool, const char *name, uint64_t realm);
size_t tenant_count_limits(const struct tenant_limits *limits);
/* Creates a hidden realm, and gives c->limits to a new tenant. */
int tenant_stage(const struct tenant_call *c, bool is_oversized, uint64_t *realm);

int tenant_create_empty(struct tenant_call *c);
int tenant_limit(struct tenant_call *c);
int tenant_drop(struct tenant_call *c);

/* ---- list.c ---------------------------------------------------------------------------------------------- */

int tenant_list(struct tenant_call *c);

/* ---- login.c --------------------------------------------------------------------------------------------- */

int tenant_generate_password(char out[2 * TENANT_PASSWORD_BYTES + 1]);
/* Generates c->password unless it is set. */
int tenant_choose_password(struct tenant_call *c);
bool tenant_accepts_password(const struct tenant_call *c);
/* Reports whether the caller cannot log in without c->password, or does so with the same one. */
bool tenant_password_is_callers(const struct tenant_call *c);
/* Adds the addresses and the login to `json`, or prints them if it is NULL. */
void tenant_report_login(const struct tenant_call *c, json_t *json);
/* For a creation with an unknown outcome: reports a generated password, which would otherwise be lost. */
void tenant_report_password(const struct tenant_call *c);
/* Gets a setting of the connected node, or "" if it cannot be read. */
void tenant_get_setting(struct hf_tool *tool, const char *name, char out[HF_TOOL_SERVER_SIZE]);

/* ---- users.c --------------------------------------------------------------------------------------------- */

/* While a dropped tenant is staged: creates its users, except the one that has its name. */
int tenant_restore_other_users(const struct tenant_call *c);
/* Appends the rules of that one, unless they are those of a new tenant's user. */
void tenant_find_rules(const struct tenant_call *c, struct hf_buf *out);
/* After the switch has created the tenant: sets notify-keyspace-events, and then any such rules with c->password. */
int tenant_settle(const struct tenant_call *c, struct hf_slice rules);

/* ---- replace.c ------------------------------------------------------------------------------------------- */

int tenant_copy(struct tenant_call *c);
int tenant_import(struct tenant_call *c);
int tenant_restore(struct tenant_call *c);

#endif
