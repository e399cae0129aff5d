/* local_ops.h: the interface between LOCAL commands and the node that runs them. */
#ifndef HF_COMMAND_LOCAL_OPS_H
#define HF_COMMAND_LOCAL_OPS_H

#include "command/client.h"
#include "command/command.h"

#include <stdint.h>

/* An entry of the slow log. */
struct hf_slow_command {
    uint64_t id;  /* increasing */
    int64_t at_s; /* Unix time */
    uint64_t duration_us;
    struct hf_args words; /* long ones are truncated */
    struct hf_slice address, client_name;
    uint64_t realm; /* of the tenant to which its user belongs; 0 = the root */
};

/* An entry of ACL LOG: one denial, or several equal ones. */
struct hf_refused {
    uint64_t id; /* increasing */
    uint64_t count;
    const char *reason;  /* "auth", "command", "key", "channel" */
    const char *context; /* "toplevel", "multi", "lua" */
    struct hf_slice object, user;
    struct hf_slice client_info;    /* the most recent client, in the format of CLIENT LIST */
    int64_t created_ms, updated_ms; /* wall clock */
};

struct hf_cluster_view;

/* The services that the node and the front provide to LOCAL commands and INFO. `data` is passed to each function.
 * Loop thread only. */
struct hf_local_ops {
    void *data;
    /* Visits the slow log, newest entry first, until cb returns false; and clears it. */
    void (*slow_commands)(void *data, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg);
    void (*forget_slow)(void *data);
    /* Writes the field `sql` of HF.TOP. It may be NULL. */
    void (*top_sql)(void *data, uint32_t n_max, struct hf_reply *out);
    /* Write the complete replies to HF.HISTORY, HF.HOTKEYS and HF.TOP. */
    void (*history)(void *data, uint32_t seconds, struct hf_reply *out);
    void (*hot_keys)(void *data, uint32_t n_max, struct hf_reply *out);
    void (*top)(void *data, uint32_t n_max, struct hf_reply *out);
    /* Visits and clears ACL LOG, like the slow log. */
    void (*refused)(void *data, bool (*cb)(void *arg, const struct hf_refused *refused), void *arg);
    void (*forget_refused)(void *data);
    /* Visits the client connections of this node until cb returns false. */
    void (*clients)(void *data, bool (*cb)(void *arg, struct hf_client *c), void *arg);
    /* Change and list a client's subscriptions. subscribe returns false if it has too many. */
    bool (*subscribe)(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name);
    void (*unsubscribe)(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name);
    void (*subscriptions)(void *data, struct hf_client *client, enum hf_subscription kind,
                          void (*cb)(void *arg, struct hf_slice name), void *arg);
    /* The number of subscribers, and the names that have any: on this node if is_own, otherwise in the cluster as
     * far as this node knows. */
    uint64_t (*subscribers)(void *data, bool is_own, enum hf_subscription kind, struct hf_slice name);
    void (*channels)(void *data, bool is_own, enum hf_subscription kind, void (*cb)(void *arg, struct hf_slice name),
                     void *arg);
    /* Ends the client's blocking command. Returns false if it has none. */
    bool (*unblock)(void *data, uint64_t client_id, bool is_error);
    /* Sets the options of CLIENT TRACKING and adds these prefixes. Flags of 0 turn tracking off. */
    void (*track)(void *data, struct hf_client *client, const struct hf_tracking *how, const struct hf_args *prefixes);
    void (*tracked_prefixes)(void *data, struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix),
                             void *arg);
    /* Returns the current status (command/status.h), valid until the next call. */
    const struct hf_node_status *(*status)(void *data);
    /* Returns what this node knows of all shards, valid until the next loop turn; NULL unless the cluster is sharded.
     */
    const struct hf_cluster_view *(*cluster)(void *data);
    /* Visits the settings whose names match a glob pattern. */
    void (*config_get)(void *data, struct hf_slice pattern, void (*cb)(void *arg, const char *name, const char *value),
                       void *arg);
    void (*config_resetstat)(void *data);
    /* Checks a login against the node's settings. If no password is set, the user "default" is accepted. */
    bool (*auth)(void *data, struct hf_slice user, struct hf_slice password);
    bool (*auth_required)(void *data);
    /* Authenticates the client as this user. Returns false if the user or password is wrong. */
    bool (*login)(void *data, struct hf_client *client, struct hf_slice user, struct hf_slice password);
    /* HF.TENANT USE. name.ptr NULL = the root; realm 0 = the live one. Returns NULL, or a static error. */
    const char *(*use_tenant)(void *data, struct hf_client *client, struct hf_slice name, uint64_t realm);
    bool (*has_user)(void *data, struct hf_slice name);
    /* Stops this node in an orderly way (SHUTDOWN), transferring leadership first. */
    void (*shutdown)(void *data);
    /* The number of followers known to have all committed entries (WAIT). */
    uint32_t (*replicas_in_sync)(void *data);
    int64_t (*wall_ms)(void *data);
    uint64_t (*wall_us)(void *data);
    bool (*debug_allowed)(void *data);
};

struct hf_local_ctx {
    struct hf_client *client;
    const struct hf_local_ops *ops;
};

#endif
