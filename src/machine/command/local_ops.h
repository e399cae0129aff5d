/* local_ops.h: the interface between LOCAL commands and the node that runs them. */
#ifndef HF_COMMAND_LOCAL_OPS_H
#define HF_COMMAND_LOCAL_OPS_H

#include "command/client.h"
#include "command/command.h"

#include <stdbool.h>
#include <stdint.h>

/* Of the slow log. */
struct hf_slow_command {
    uint64_t id;  /* counts up */
    int64_t at_s; /* since 1970 */
    uint64_t duration_us;
    struct hf_args words; /* long ones are cut off */
    struct hf_slice address, client_name;
};

/* Of ACL LOG: something that was refused to users, once or several times. */
struct hf_refused {
    uint64_t id; /* counts up */
    uint64_t count;
    const char *reason;  /* "auth", "command", "key", "channel" */
    const char *context; /* "toplevel", "multi", "lua" */
    struct hf_slice object, user;
    struct hf_slice client_info;    /* of the last client, as CLIENT LIST has it */
    int64_t created_ms, updated_ms; /* wall clock */
};

/* What LOCAL commands and INFO may ask of the node and of net. `data` is the provider's. Loop thread. */
struct hf_local_ops {
    void *data;
    /* Visit the slow log, the latest command first; cb returns false to stop. And empty it. */
    void (*slow_commands)(void *data, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg);
    void (*forget_slow)(void *data);
    /* HF.HISTORY of so many seconds, and HF.HOTKEYS: the whole reply. */
    void (*history)(void *data, uint32_t seconds, struct hf_reply *out);
    void (*hot_keys)(void *data, uint32_t n_max, struct hf_reply *out);
    /* The same for ACL LOG. */
    void (*refused)(void *data, bool (*cb)(void *arg, const struct hf_refused *refused), void *arg);
    void (*forget_refused)(void *data);
    /* Visit all client connections of this node; cb returns false to stop. */
    void (*clients)(void *data, bool (*cb)(void *arg, struct hf_client *c), void *arg);
    /* Subscriptions of a client. subscribe: false, it has too many. */
    bool (*subscribe)(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name);
    void (*unsubscribe)(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name);
    void (*subscriptions)(void *data, struct hf_client *client, enum hf_subscription kind,
                          void (*cb)(void *arg, struct hf_slice name), void *arg);
    /* Subscribers of this node or, without is_own, of the cluster as far as is known here; and all names with some. */
    uint64_t (*subscribers)(void *data, bool is_own, enum hf_subscription kind, struct hf_slice name);
    void (*channels)(void *data, bool is_own, enum hf_subscription kind, void (*cb)(void *arg, struct hf_slice name),
                     void *arg);
    /* The command of this client that waits for a key ends; false: there is none. */
    bool (*unblock)(void *data, uint64_t client_id, bool is_error);
    /* CLIENT TRACKING: from now on as this says, with these prefixes besides those that it has; flags 0 ends it. */
    void (*track)(void *data, struct hf_client *client, const struct hf_tracking *how, const struct hf_args *prefixes);
    void (*tracked_prefixes)(void *data, struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix),
                             void *arg);
    /* Fill in a fresh status (see below); valid until the next call. */
    const struct hf_node_status *(*status)(void *data);
    /* Configuration: name/value pairs matching a glob; value of "maxclients" etc. */
    void (*config_get)(void *data, struct hf_slice pattern, void (*cb)(void *arg, const char *name, const char *value),
                       void *arg);
    void (*config_resetstat)(void *data);
    /* True when user/password are right (or no password is set and user is "default"). Of the node: by its settings. */
    bool (*auth)(void *data, struct hf_slice user, struct hf_slice password);
    bool (*auth_required)(void *data);
    /* The client has the rights of this user from now on. False: user or password are wrong. */
    bool (*login)(void *data, struct hf_client *client, struct hf_slice user, struct hf_slice password);
    bool (*has_user)(void *data, struct hf_slice name);
    /* Orderly stop of this node (SHUTDOWN): leadership is handed over first. */
    void (*shutdown)(void *data);
    /* Followers known to hold everything committed (WAIT). */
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
