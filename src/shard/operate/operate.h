/* operate.h: administrative requests to a node: membership and leadership (passed to consensus), backups (read from a
 * local copy of the state), settings that change at run time, and raising the cluster's feature level. Implements
 * hf_operator_ops for the OPERATE commands. Loop thread only.
 *
 * A LIVE setting applies to this node alone. It takes effect immediately and is written to DIR/settings, which is read
 * at startup and overrides the file and the command line; the server logs that. A CLUSTER setting is proposed as an
 * entry (op SETTING, name "config.<name>") and takes effect on each node when that node applies it. */
#ifndef HF_OPERATE_OPERATE_H
#define HF_OPERATE_OPERATE_H

#include "acl/rights.h"
#include "apply/apply.h"
#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/operation.h"
#include "consensus/consensus.h"
#include "dispatch/dispatch.h"
#include "integrity/scrub.h"
#include "mesh/mesh.h"
#include "propose/propose.h"
#include "snapshot/snapshot.h"

struct hf_default;
struct hf_operator;

/* Checks and applies settings. The server implements it. */
struct hf_settings_ops {
    void *data;
    /* A cluster setting that must be known before clients are served, or NULL. The operator reads it from the leader,
     * and calls ready once when it is in effect on this node. */
    const char *awaited;
    void (*ready)(void *data);
    /* Checks n names and values without changing anything, and sets is_cluster[i] to the scope of each. If any is
     * invalid, returns false with a reason in the style of Redis ("Unknown option ..."). */
    bool (*check)(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n, bool *is_cluster,
                  char *err, size_t err_size);
    /* Writes the form in which a checked cluster setting is logged: its value, or the substitute for a secret. */
    void (*replicated)(void *data, struct hf_slice name, struct hf_slice value, struct hf_buf *out);
    /* Stores and applies checked settings of this node. cb is called once, possibly before this returns, and before the
     * operator is closed. why is NULL, or the reason why nothing changed. */
    void (*keep)(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                 void (*cb)(void *arg, const char *why), void *arg);
    /* Applies a cluster setting ("" = unset). Returns false with a reason if this release does not understand it. */
    bool (*set)(void *data, struct hf_slice name, struct hf_slice value, char *err, size_t err_size);
    /* The password that this node accepts besides those of the state; "" = none. May be NULL. */
    const char *(*password)(void *data);
    /* Ends that: only the state decides from now on. With `forgets`, it also deletes a value that CONFIG SET has stored
     * on this node. It may be called repeatedly. */
    void (*retire_password)(void *data, bool forgets);
    /* The value of a setting for topics with which this node was started, or NULL. May be NULL. */
    const char *(*startup_value)(void *data, const struct hf_default *d);
};

struct hf_operator_config {
    uint64_t backups_max;           /* open at once (default 2) */
    uint64_t backup_idle_ms;        /* a backup that is not read for this long is closed (default 60 s) */
    uint64_t backup_chunk_max;      /* longest READ (default 4 MiB) */
    uint64_t backup_wait_ms;        /* for a leader, and for this node to catch up (default 10 s) */
    uint64_t member_timeout_ms;     /* default 30 s */
    struct hf_rights *rights;       /* borrowed */
    struct hf_integrity *integrity; /* borrowed */
    struct hf_scrub *scrub;         /* borrowed */
    const char *dir;                /* for the time of the last backup; NULL = it is not stored. Used by open only */
    const char *aclfile;            /* for ACL LOAD and SAVE; NULL or "" = none */
    const char *users_source;       /* the file that first_users come from, for warnings; NULL = none. Borrowed */
    const char *rescue_password;    /* restores all permissions of `default`; NULL or "" = none. Borrowed */
    const char *password;           /* requirepass as configured; NULL = no configuration. Used by open only */
    struct hf_slice first_users;    /* of the configuration, from hf_acl_file_read */
    /* Tests a new value of the setting `archive`, like hf_archiver_probe. May be NULL. */
    void (*probe_archive)(void *data, const char *url, void (*cb)(void *arg, const char *why), void *arg);
    /* Returns its replicated value, like hf_archiver_setting_for. May be NULL. */
    char *(*archive_setting)(void *data, const char *url);
    void *probe_data;
};

/* All arguments are borrowed. If settings is NULL, as in the simulator, CONFIG SET is refused. */
HF_MUST_CHECK int hf_operator_open(struct hf_env *env, const struct hf_operator_config *config,
                                   struct hf_consensus *consensus, struct hf_proposer *proposer, struct hf_state *state,
                                   struct hf_snapshots *snapshots, const struct hf_settings_ops *settings,
                                   struct hf_stats *stats, struct hf_operator **out);
/* Fails the open operations and closes the backups. Call it after closing consensus, state, proposer and snapshots,
 * and before closing the dispatcher. */
void hf_operator_close(struct hf_operator *o);
const struct hf_operator_ops *hf_operator_ops(struct hf_operator *o);

/* Returns a static warning if the cluster has not accepted this node's configured password or users, else "". */
const char *hf_operator_warning(const struct hf_operator *o);

/* Opens the lanes for the operator's own commands. The dispatcher and the mesh are opened and closed after the
 * operator. Until this call, cluster settings are refused. */
void hf_operator_set_dispatcher(struct hf_operator *o, struct hf_dispatcher *d, struct hf_mesh *mesh);

/* The state is durable up to this index. Called at open and for state.on_durable, also after a swap. */
void hf_operator_on_durable(void *data, uint64_t index);

/* `data` is the operator, and led_term is 0 unless this node is the leader. The leader raises the feature level when it
 * can. */
void hf_operator_on_setting(void *data, struct hf_slice name, struct hf_slice value);
void hf_operator_on_role(void *data, uint64_t led_term);

#endif
