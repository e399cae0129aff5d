/* config.h: every setting of the server, declared once. One table (table.c) gives --help, the sample file,
 * docs/reference/configuration.md, CONFIG GET/SET and this struct's values. A setting comes from, strongest first: the
 * replicated state (settings of the cluster), DIR/settings (changed while the node ran), the command line (--SETTING
 * VALUE), the file (--config FILE, see file.c), the environment (HOLDFAST_SETTING), the default.
 *
 * DIR/settings is text with a checksum behind it (hf_fs_write_small): first "holdfast-settings 1", then a line `name
 * value` for each setting that CONFIG SET changed, in the order of the table; in the value a line break is written \n
 * and a backslash \\. */
#ifndef HF_CONFIG_CONFIG_H
#define HF_CONFIG_CONFIG_H

#include "base/buf.h"
#include "base/err.h"
#include "base/fs.h"

#include <stdbool.h>
#include <stdint.h>

/* 0 = no limit. */
/* Clients that listen to channels have limits of their own. */
enum hf_client_kind { HF_CLIENT_NORMAL, HF_CLIENT_PUBSUB, HF_CLIENT_KINDS };

struct hf_output_limit {
    uint64_t hard_bytes, soft_bytes, soft_s;
};

struct hf_config {
    /* identity and addresses */
    uint64_t id;      /* 0: the cluster gives it (with --join), or it stands in the data directory */
    bool is_id_given; /* it does not come from the default */
    char *name, *join, *replaces, *peer_advertise;
    bool join_as_learner;
    char *cluster_listen, *cluster_advertise, *sentinel_listen, *sentinel_advertise, *sentinel_name;
    char *listen, *advertise, *peer_listen, *http_listen, *peers, *cluster_id, *dir;
    /* between nodes */
    char *peer_secret, *peer_secret_former; /* from the file, if there is one; "" = none */
    char *peer_secret_file, *peer_auth;
    char *tls_replication, *tls_peer_domain;
    /* logging */
    char *log_level, *log_format, *log_file, *audit_log, *aclfile;
    bool audit_connections;
    char *otlp_endpoint, *otlp_headers;
    uint64_t trace_one_in;
    /* clients */
    char *requirepass; /* of this node alone */
    char *rescue_password;
    char *cluster_requirepass; /* of all: "#" and its SHA-256, set by the replicated state; "" = none */
    uint64_t maxclients, timeout_s, no_leader_disconnect_s, bulk_bytes_max, args_max, query_bytes_max, pipeline_max;
    char *output_limits; /* of all classes of clients, in Redis' form */
    uint64_t clients_bytes_max;
    struct hf_output_limit output_limit[HF_CLIENT_KINDS]; /* from it */
    uint64_t watch_history_bytes;
    char *events; /* letters of notify-keyspace-events */
    /* TLS */
    char *tls_listen, *tls_cert_file, *tls_key_file, *tls_key_pass, *tls_client_cert_file, *tls_client_key_file,
        *tls_client_key_pass, *tls_ca_file, *tls_ca_dir, *tls_auth_clients, *tls_auth_user, *tls_protocols,
        *tls_ciphers, *tls_ciphersuites;
    uint64_t tls_port, tls_sessions_max, tls_session_s;
    bool tls_prefers_own_ciphers, tls_keeps_sessions, cluster_tls, http_tls, ui;
    /* commands */
    uint64_t users_age_s;
    uint64_t no_leader_timeout_ms, read_wait_ms, unknown_timeout_ms, entry_bytes_max, entries_in_flight,
        propose_queue_bytes;
    /* consensus */
    uint64_t election_timeout_ms, heartbeat_ms, lease_ms;
    uint64_t journal_segment_bytes, journal_tail_bytes, journal_retain_bytes, journal_max_bytes, snapshot_journal_bytes;
    uint64_t journal_pin_bytes, transfer_rate;
    /* state */
    uint64_t state_memory, commit_interval_ms, commit_bytes_max, cache_bytes, dirty_bytes, page_cache_bytes;
    uint64_t free_disk_min;
    uint64_t script_steps, script_memory; /* of all nodes; scripts read them in the state */
    bool enable_debug_command;
    /* integrity */
    bool auto_compact, auto_repair;
    uint64_t auto_repair_limit;
    uint64_t scrub_period_s, scrub_rate;
    /* where it came from */
    char *config_file;         /* "" or the absolute path */
    struct hf_buf users;       /* its lines "user NAME RULE...", each at its own place among empty lines */
    struct hf_config_run *run; /* what was changed while the node ran, and Redis' parameters without effect; private */
};

enum hf_config_want {
    HF_CONFIG_RUN,
    HF_CONFIG_CHECK,        /* --check: say what was understood */
    HF_CONFIG_HELP,         /* --help */
    HF_CONFIG_VERSION,      /* --version */
    HF_CONFIG_PRINT_CONFIG, /* --print-config: the sample file */
    HF_CONFIG_PRINT_DOCS,   /* --print-docs: docs/reference/configuration.md */
};

/* Fill *out from everything. On error a message for the operator in err names the place (flag, file:line, variable).
 * It has a line for each wrong line of the file, as far as they fit. */
#define HF_CONFIG_ERROR_BYTES (64u << 10)
HF_MUST_CHECK int hf_config_load(struct hf_config *out, int argc, char **argv, enum hf_config_want *want, char *err,
                                 size_t err_size);
void hf_config_free(struct hf_config *c);

/* --check: the settings that were given, and by whom; no passwords. */
void hf_config_report(const struct hf_config *c, struct hf_buf *out);
void hf_config_help(struct hf_buf *out);
void hf_config_sample(struct hf_buf *out);
void hf_config_markdown(struct hf_buf *out);

/* Where clients connect without and with TLS, "" = nowhere. */
#define HF_CONFIG_LISTEN_BYTES 320
void hf_config_plain_address(const struct hf_config *c, char *out, size_t cap);
void hf_config_tls_address(const struct hf_config *c, char *out, size_t cap);
/* Some port speaks TLS. */
bool hf_config_wants_tls(const struct hf_config *c);
/* Whether this setting of the node was neither given at the start nor changed with CONFIG SET. */
bool hf_config_is_default(const struct hf_config *c, const char *name);
/* Whether the address that this node advertises to clients is that of its TLS port. */
bool hf_config_advertises_tls(const struct hf_config *c);

/* ---- passwords ---- */

bool hf_config_wants_password(const struct hf_config *c);
/* The node's or the cluster's; any when none is wanted. */
bool hf_config_takes_password(const struct hf_config *c, struct hf_slice password);

/* ---- while the node runs ---- */

/* Take in c->dir's file "settings", if there is one: it wins over all other sources, with a line in the log where it
 * differs from one that was given. On error err names the file and says what to do. */
HF_MUST_CHECK int hf_config_load_settings(struct hf_config *c, struct hf_fs *fs, char *err, size_t err_size);

/* CONFIG GET: every name (ours, and Redis' names for the same thing) that matches the glob. */
void hf_config_get(const struct hf_config *c, struct hf_slice pattern,
                   void (*cb)(void *arg, const char *name, const char *value), void *arg);
/* CONFIG SET, first step: may these n pairs be set? Changes nothing; is_cluster[i] tells whose each is. False: err is
 * the text of the error reply without "ERR ". */
bool hf_config_check(const struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                     bool *is_cluster, char *err, size_t err_size);
/* What the log holds for a checked pair of the cluster: the value, or what stands for a secret. Returns the feature
 * level that this needs. */
uint32_t hf_config_replicated_value(struct hf_slice name, struct hf_slice value, struct hf_buf *out);
/* Second step, for pairs of this node: appends to *out what the file "settings" says when they are set. False with a
 * reason. Nothing changes yet: what runs must not be lost with the process. */
bool hf_config_settings_with(const struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values,
                             uint32_t n, struct hf_buf *out, char *err, size_t err_size);
/* Third step: the file says that. Waits for the disk; any thread. */
HF_MUST_CHECK int hf_config_write_settings(struct hf_fs *fs, const char *dir, struct hf_slice text);
/* Fourth step: they have these values. */
void hf_config_set_local(struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values, uint32_t n);
/* A setting of the cluster has this value in the replicated state; "" = none: what this node was started with holds. */
bool hf_config_set_cluster(struct hf_config *c, struct hf_slice name, struct hf_slice value, char *err,
                           size_t err_size);
/* The heartbeat to run with: settings of the cluster come one by one, so for a moment two may not fit each other. */
uint64_t hf_config_heartbeat_ms(const struct hf_config *c);

#endif
