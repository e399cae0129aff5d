/* config.h: the settings of the server. One table (table.c) defines --help, the sample file,
 * docs/reference/configuration.md, CONFIG GET and SET, and the values in this struct. The sources are, in order of
 * precedence: the replicated state (cluster settings), DIR/settings (changes at run time), the command line (--SETTING
 * VALUE), the file (--config FILE, see file.c), the environment (HOLDFAST_SETTING) and the default.
 *
 * DIR/settings is text followed by a checksum (hf_fs_write_small). Its first line is "holdfast-settings 1". A line
 * `name value` follows for each setting that CONFIG SET has changed, in the order of the table. In a value, a newline
 * is written as \n and a backslash as \\. */
#ifndef HF_CONFIG_CONFIG_H
#define HF_CONFIG_CONFIG_H

#include "base/buf.h"
#include "base/err.h"
#include "base/fs.h"
#include "base/sql_limits.h"
#include "defaults/defaults.h"

#include <stdint.h>

/* Subscribers have separate output limits. A limit of 0 is disabled. */
enum hf_client_kind { HF_CLIENT_NORMAL, HF_CLIENT_PUBSUB, HF_CLIENT_KINDS };

struct hf_output_limit {
    uint64_t hard_bytes, soft_bytes, soft_s;
};

#define HF_CONFIG_AUTO UINT64_MAX

struct hf_config {
    /* identity and addresses */
    uint64_t id;      /* 0 = assigned by the cluster (with --join) or read from the data directory */
    bool is_id_given; /* the id is not the default */
    char *name, *join, *replaces, *peer_advertise, *zone, *leader_zones, *machine, *drill;
    bool join_as_learner;
    uint64_t processes, memory_shares;
    bool is_processes_given; /* the nodes run under a supervisor */
    int process;             /* --process: which of these nodes this is; -1 = not given */
    char *cluster_listen, *cluster_advertise, *sentinel_listen, *sentinel_advertise, *sentinel_name;
    char *kafka_listen, *kafka_advertise, *kafka_second_listen, *kafka_second_advertise;
    char *unixsocket, *unixsocketperm;
    char *listen, *advertise, *peer_listen, *http_listen, *peers, *cluster_id, *dir, *guard_file;
    /* between nodes */
    char *peer_secret, *peer_secret_former; /* read from the file, if there is one; "" = none */
    char *peer_secret_file, *peer_auth;
    char *tls_replication, *tls_peer_domain;
    /* logging */
    char *log_level, *log_format, *log_file, *audit_log, *aclfile;
    bool audit_connections;
    char *otlp_endpoint, *otlp_headers;
    uint64_t trace_one_in;
    /* clients */
    char *requirepass;       /* accepted by this node besides the passwords of the state; "" once that has it */
    char *given_requirepass; /* from the startup sources; set by hf_config_load_settings */
    char *rescue_password;
    bool protected_mode;
    char *cluster_requirepass; /* "#" and a SHA-256, from the replicated state; "" = none */
    uint64_t maxclients, timeout_s, no_leader_disconnect_s, bulk_bytes_max, args_max, query_bytes_max, pipeline_max;
    char *output_limits; /* for all client classes, in Redis' syntax */
    uint64_t clients_bytes_max;
    uint64_t io_threads;                                  /* HF_CONFIG_AUTO until the server has chosen a number */
    struct hf_output_limit output_limit[HF_CLIENT_KINDS]; /* parsed from output_limits */
    uint64_t watch_history_bytes;
    uint64_t kafka_fetch_session_bytes;
    char *events; /* letters of notify-keyspace-events */
    /* TLS */
    char *tls_listen, *tls_cert_file, *tls_key_file, *tls_key_pass, *tls_client_cert_file, *tls_client_key_file,
        *tls_client_key_pass, *tls_ca_file, *tls_ca_dir, *tls_auth_clients, *tls_auth_user, *tls_protocols,
        *tls_ciphers, *tls_ciphersuites;
    uint64_t tls_port, tls_sessions_max, tls_session_s;
    bool tls_prefers_own_ciphers, tls_keeps_sessions, cluster_tls, kafka_tls, kafka_second_tls, http_tls, ui;
    /* commands */
    uint64_t users_age_s;
    uint64_t no_leader_timeout_ms, read_wait_ms, unknown_timeout_ms, entry_bytes_max, entries_in_flight,
        propose_queue_bytes;
    /* consensus */
    uint64_t election_timeout_ms, heartbeat_ms, lease_ms;
    uint64_t spare_after_s;
    uint64_t journal_segment_bytes, journal_tail_bytes, journal_retain_bytes, journal_max_bytes, snapshot_journal_bytes;
    uint64_t journal_pin_bytes, transfer_rate;
    /* state */
    uint64_t state_memory, commit_interval_ms, commit_bytes_max, page_cache_bytes;
    uint64_t free_disk_min, keys_reserve_bytes, topic_bytes_max, topics_bytes_max, sql_bytes_max;
    uint64_t script_steps, script_memory; /* cluster-wide; scripts read them from the state */
    uint64_t apply_steps;                 /* likewise */
    uint64_t apply_memory;                /* likewise */
    uint64_t topic_block_bytes;           /* cluster-wide; topics read it from the state */
    char *topic_defaults[HF_DEFAULTS];    /* likewise */
    bool kafka_spreads_consumers;
    char *topics_dir, *tier_url;
    char *tier_endpoint, *tier_region, *tier_access_key, *tier_secret_key, *tier_credentials, *tier_ca_file;
    uint64_t tier_grace_s;
    bool enable_debug_command;
    /* SQL */
    char *sql_listen, *sql_begin;
    bool sql_tls;
    struct hf_sql_limits sql;
    char *cross_slot; /* cluster-wide, and read from the state */
    /* eviction: cluster-wide, and read from the state */
    char *maxmemory_policy;
    char *shard_rules;
    uint64_t maxmemory, maxmemory_samples, lfu_log_factor, lfu_decay_min;
    /* the archive */
    char *archive; /* cluster-wide, like the next line; the archiver reads them from the state */
    uint64_t archive_interval_ms, archive_base_interval_s, archive_retention_s, archive_min_replay;
    char *archive_endpoint, *archive_region, *archive_access_key, *archive_secret_key, *archive_credentials,
        *archive_ca_file, *archive_key_file;
    /* integrity */
    bool auto_compact, auto_repair;
    uint64_t auto_repair_limit;
    uint64_t scrub_period_s, scrub_rate;
    /* sources */
    char *config_file;         /* "" or the absolute path */
    struct hf_buf users;       /* the file's "user NAME RULE..." lines; empty lines preserve the line numbers */
    struct hf_config_run *run; /* private: changes at run time, and Redis' parameters without effect */
};

enum hf_config_want {
    HF_CONFIG_RUN,
    HF_CONFIG_CHECK,        /* --check: print the parsed settings */
    HF_CONFIG_HELP,         /* --help */
    HF_CONFIG_HELP_ALL,     /* --help-all */
    HF_CONFIG_VERSION,      /* --version */
    HF_CONFIG_PRINT_CONFIG, /* --print-config: the sample file */
    HF_CONFIG_PRINT_DOCS,   /* --print-docs: docs/reference/configuration.md */
};

/* Loads *out from all sources. On failure, `err` contains a message for the operator that names the flag, the variable,
 * or the file and line. It lists all invalid lines of the file, as far as they fit. */
#define HF_CONFIG_ERROR_BYTES (64u << 10)
HF_MUST_CHECK int hf_config_load(struct hf_config *out, int argc, char **argv, enum hf_config_want *want, char *err,
                                 size_t err_size);
void hf_config_free(struct hf_config *c);

/* For --check: the settings that were given and their sources, without secrets. */
void hf_config_report(const struct hf_config *c, struct hf_buf *out);
/* For --help: the settings that a first cluster needs. For --help-all: every setting that has a flag. */
void hf_config_help(struct hf_buf *out, bool is_all);
void hf_config_sample(struct hf_buf *out);
void hf_config_markdown(struct hf_buf *out);

/* The client addresses without and with TLS; "" = none. */
#define HF_CONFIG_LISTEN_BYTES 320
void hf_config_plain_address(const struct hf_config *c, char *out, size_t cap);
void hf_config_tls_address(const struct hf_config *c, char *out, size_t cap);
/* Whether any port uses TLS. */
bool hf_config_wants_tls(const struct hf_config *c);
/* Whether this node setting was neither given at startup nor changed with CONFIG SET. */
bool hf_config_is_default(const struct hf_config *c, const char *name);
/* Whether the address that this node advertises to clients is that of its TLS port. */
bool hf_config_advertises_tls(const struct hf_config *c);

/* Whether other machines can reach a port for clients. With `is_unverified`, one that requires a certificate does not
 * count. */
bool hf_config_is_exposed(const struct hf_config *c, bool is_unverified);

/* ---- passwords ---- */

bool hf_config_wants_password(const struct hf_config *c);
/* Whether this is the node's or the cluster's password. If none is required, any password is accepted. */
bool hf_config_takes_password(const struct hf_config *c, struct hf_slice password);
/* Clears requirepass. With `forgets`, also drops a value that CONFIG SET has stored, and returns true if the file
 * "settings" then has to be written. */
bool hf_config_retire_password(struct hf_config *c, bool forgets);

/* ---- at run time ------------ */

/* Loads the file "settings" in c->dir, if it exists. It overrides the startup sources, and each conflict with a given
 * value is logged. On failure, `err` names the file and the remedy. */
HF_MUST_CHECK int hf_config_load_settings(struct hf_config *c, struct hf_fs *fs, char *err, size_t err_size);

/* Returns "" or a warning about a maxmemory setting that this node has stored or was given, but that has no effect
 * because it was never set for the cluster. */
const char *hf_config_unset_warning(const struct hf_config *c);

/* CONFIG GET: calls cb for every name that matches the glob, including Redis' names for our settings. */
void hf_config_get(const struct hf_config *c, struct hf_slice pattern,
                   void (*cb)(void *arg, const char *name, const char *value), void *arg);
/* CONFIG SET, step 1: validates n pairs without changing anything, and sets is_cluster[i] for cluster settings. On
 * failure, `err` is the error reply without "ERR ". */
bool hf_config_check(const struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                     bool *is_cluster, char *err, size_t err_size);
/* Produces the value to replicate for a validated cluster setting: the value itself, or the hash of a secret. */
void hf_config_replicated_value(struct hf_slice name, struct hf_slice value, struct hf_buf *out);
/* Step 2, for node settings: appends the new content of the file "settings" to *out, or returns false with a reason.
 * The values do not take effect yet, because a value in effect must survive a crash. */
bool hf_config_settings_with(const struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values,
                             uint32_t n, struct hf_buf *out, char *err, size_t err_size);
/* Step 3: writes the file. Thread-safe; blocks on the disk. */
HF_MUST_CHECK int hf_config_write_settings(struct hf_fs *fs, const char *dir, struct hf_slice text);
/* Step 4: puts the values into effect. */
void hf_config_set_local(struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values, uint32_t n);
/* Applies the replicated value of a cluster setting. An empty value restores the one that this node was started
 * with. */
bool hf_config_set_cluster(struct hf_config *c, struct hf_slice name, struct hf_slice value, char *err,
                           size_t err_size);
/* Returns the value of one of hf_defaults with which this node was started, or NULL if it was not given. */
const char *hf_config_startup_value(const struct hf_config *c, const struct hf_default *d);
/* The heartbeat interval to use. Cluster settings arrive one at a time, so heartbeat and election-timeout can be
 * inconsistent for a moment. */
uint64_t hf_config_heartbeat_ms(const struct hf_config *c);

#endif
