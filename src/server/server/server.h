/* server.h: the state of the holdfastd process, shared by the files that wire its parts together.
 *
 * main.c       the command line and the log
 * start.c      opens the replica
 * ports.c      opens the client ports and the HTTP port
 * idle.c       the HTTP port of an idle node
 * shards.c     the other shards, for the Redis front and the metrics
 * drain.c      sends the clients away before a removal
 * stop.c       signals, the orderly stop, and the restart
 * settings.c   applies settings that can change at run time
 * admission.c  holds clients back until the node knows whether they need a password
 * status.c     the node's status, and the other information that LOCAL commands need
 *
 * Loop thread only. */
#ifndef HF_SERVER_SERVER_H
#define HF_SERVER_SERVER_H

#include "client/certificates.h"
#include "command/local_ops.h"
#include "config/config.h"
#include "hrana/hrana.h"
#include "kafka/kafka.h"
#include "redis/net.h"
#include "replica/replica.h"
#include "ui/ui.h"

/* Exit codes, as in sysexits.h. */
#define HF_EXIT_FAILED 70 /* the node cannot continue */
#define HF_EXIT_CONFIG 78 /* the settings are wrong; a restart does not help */

struct hf_server {
    struct hf_env *env;
    struct hf_config config;
    struct hf_stats *stats;
    struct hf_reply_pool *reply_pool;
    struct hf_holders holders;
    struct hf_replica *node;
    struct hf_io *io; /* NULL without I/O threads */
    struct hf_clients *clients;
    struct hf_net *net; /* NULL before it is opened and after it is closed */
    struct hf_server_shards *shards;
    struct hf_server_breakage *breakage; /* NULL on an idle node */
    struct hf_rates *rates;
    struct hf_load *load;
    struct hf_kafka *kafka; /* likewise, and without a port for Kafka; it is closed before `net` */
    struct hf_hrana *hrana; /* likewise, and without sql-listen; it is closed after `net` */
    struct hf_admin *admin;
    struct hf_local_ops ops;
    struct hf_settings_ops settings_ops;
    struct hf_keeper *keeper;
    struct hf_certificates *certificates;
    struct hf_object_store *tier; /* NULL = none */
    struct hf_keys *archive_keys; /* NULL = none */
    struct hf_ui *ui;
    struct hf_history *history;
    struct hf_tenant_metrics *tenant_metrics;
    struct hf_stall *stall;
    struct hf_vanished *vanished;
    char no_forming[512];               /* see struct hf_consensus_config */
    struct hf_node_status *last_status; /* lent to a LOCAL command until the next one asks for it */
    struct hf_timer stop_timer, name_timer, removed_timer, password_timer, drain_timer;
    enum hf_drain drain;
    uint64_t drain_began_ms;
    char client_address[HF_CONFIG_LISTEN_BYTES]; /* advertised to the other nodes */
    uint64_t started_ms;
    char **argv;
    bool is_stopping;
    bool is_restarting;     /* the process executes itself again after the stop */
    bool begins_with_users; /* no client is served without the users of the ACL or configuration file */
};

/* start.c. Both return 0 or an exit code, and log the reason for the latter. */
/* Opens the loop and the audit log, and loads the saved settings. Leaves nothing open if it fails. */
int hf_server_prepare(struct hf_server *s);
/* Opens all other parts. hf_server_close is needed even if it fails. */
int hf_server_start(struct hf_server *s);
uint64_t hf_server_random(void);

/* breakage.c. Opening and closing wait for the disk. */
void hf_server_breakage_open(struct hf_server *s);
void hf_server_breakage_close(struct hf_server *s);

/* ports.c. Errors come with `why`. */
HF_MUST_CHECK int hf_server_open_ports(struct hf_server *s, char *why, size_t why_size);

/* idle.c. Replaces hf_server_open_ports on an idle node. */
HF_MUST_CHECK int hf_server_open_idle(struct hf_server *s, char *why, size_t why_size);

/* drain.c: after opening the fronts. */
void hf_server_open_drain(struct hf_server *s);

/* stop.c */
HF_MUST_CHECK int hf_server_watch_signals(struct hf_server *s);
/* Begins an orderly stop, at the end of which the loop returns. */
void hf_server_stop(struct hf_server *s, const char *why);
/* Frees all parts after the loop has returned or the start has failed. Does not return if the stop has timed out. */
void hf_server_close(struct hf_server *s);
[[noreturn]] void hf_server_restart(const struct hf_server *s);
/* Callbacks of hf_replica_config. */
void hf_server_on_removed(void *data, const char *why);
void hf_server_on_failed(void *data, int err, const char *why);
void hf_server_on_restart(void *data, bool has_failed);

/* settings.c */
/* Fills in settings_ops and opens the keeper. */
void hf_server_open_settings(struct hf_server *s);
/* Passes the current settings to all parts that are open. Idempotent. */
void hf_server_apply_settings(struct hf_server *s);
/* The same for `clients` and the fronts alone. */
void hf_server_apply_client_settings(struct hf_server *s);
void hf_server_apply_space_settings(struct hf_server *s);
/* The number of voters in this node's shard; 0 = unknown. */
uint32_t hf_server_voters(void *data);
/* hf_local_ops.config_get. */
void hf_server_get_settings(void *data, struct hf_slice pattern,
                            void (*cb)(void *arg, const char *name, const char *value), void *arg);
/* Raises the limit on open files, or else lowers maxclients to the number of clients that fit. */
void hf_server_fit_clients(struct hf_config *c);
/* These convert the settings for one part each. */
struct hf_certificates_config hf_server_certificates_config(struct hf_server *s);
struct hf_ui_rules hf_server_ui_rules(const struct hf_config *c);
uint64_t hf_server_output_bytes_max(const struct hf_config *c, enum hf_client_kind kind);
struct hf_repair_policy hf_server_repair_policy(const struct hf_config *c);
struct hf_scrub_policy hf_server_scrub_policy(const struct hf_config *c);

/* admission.c */
/* Starts the timer after which clients are admitted without a leader. */
void hf_server_await_passwords(struct hf_server *s);
/* hf_settings_ops.ready: a leader has confirmed the cluster's password, or that there is none. */
void hf_server_confirm_passwords(void *data);

/* status.c */
/* Returns one allocated block, which the caller frees. `data` is the server. */
struct hf_node_status *hf_server_status(void *data);
struct hf_local_ops hf_server_local_ops(struct hf_server *s);

/* shards.c: after opening `net`, and before closing it. */
void hf_server_open_shards(struct hf_server *s);
void hf_server_close_shards(struct hf_server *s);
/* Updates the gauges that describe the shards. */
void hf_server_measure_shards(struct hf_server *s);

#endif
