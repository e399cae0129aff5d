/* table.c: the table of all settings, and the Redis parameters that are accepted without effect. See config.h. */
#include "config/table.h"
#include "config/processes.h"
#include "consensus/consensus.h"
#include "datadir/repairs.h"

#include <stddef.h>

#define AT(field) offsetof(struct hf_config, field)
#define KB        UINT64_C(1024)
#define MB        (KB * 1024)
#define GB        (MB * 1024)

#define TOPIC_ROW(name, id, value, section, help)                                                                      \
    {name, TOPIC, AT(topic_defaults[HF_DEFAULT_##id]), value, HF_DEFAULT_##id, 0, CLUSTER, NULL, NULL, section, help}
#define NO_LIMIT "9223372036854775807"

/* The tier and the archive have the same settings for S3. */
/* clang-format off */
#define STORE_ROWS(store)                                                                                              \
    {#store "-endpoint", URL, AT(store##_endpoint), "", 0, 0, FIXED, NULL, NULL, NULL,                                 \
     "URL of the S3-compatible service of an s3:// " #store ", such as https://HOST:PORT; empty = Amazon S3"},         \
    {#store "-region", WORD, AT(store##_region), "us-east-1", 0, 64, FIXED, NULL, NULL, NULL,                          \
     "region of the " #store "'s bucket"},                                                                             \
    {#store "-access-key", TEXT, AT(store##_access_key), "", 0, 0, FIXED, NULL, NULL, NULL,                            \
     "permanent access key for the " #store "'s bucket; empty = see " #store "-credentials"},                          \
    {#store "-secret-key", SECRET, AT(store##_secret_key), "", 0, 0, FIXED, NULL, NULL, NULL,                          \
     "secret key that belongs to " #store "-access-key"},                                                              \
    {#store "-credentials", TEXT, AT(store##_credentials), "", 0, 0, FIXED, NULL, NULL, NULL,                          \
     "source of renewable keys for the " #store "'s bucket: instance, container, web-identity, the absolute path of "  \
     "a file, or none; empty = the source that the AWS_* variables select, if any"},                                   \
    {#store "-ca-file", TEXT, AT(store##_ca_file), "", 0, 0, FIXED, NULL, NULL, NULL,                                  \
     "PEM file with the authorities that are trusted for the " #store "'s service; empty = those of the system"}
/* clang-format on */

const struct hf_setting hf_settings_table[] = {
    {"id", NUMBER, AT(id), "1", 1, 1000000, FIXED, NULL, NULL, "Identity and addresses",
     "numeric id of this node in the cluster, permanently tied to its data directory; with --join, the cluster assigns "
     "it"},
    {"name", WORD, AT(name), "", 0, 64, FIXED, NULL, NULL, NULL,
     "label of this node for operators, tied to its data directory: letters, digits, '.', '_', '-'; empty = its id"},
    {"zone", WORD, AT(zone), "", 0, HF_ZONE_BYTES - 1, FIXED, NULL, NULL, NULL,
     "failure domain of this node, such as an availability zone or a rack; empty = none. See docs/operate/zones.md"},
    {"machine", WORD, AT(machine), "", 0, 64, FIXED, NULL, NULL, NULL,
     "the machine that this node shares with others; a new node with this setting is idle until a shard needs it"},
    {"processes", NUMBER, AT(processes), "1", 1, HF_PROCESSES_MAX, FIXED, NULL, NULL, NULL,
     "number of nodes on this machine, for shards; if it is set, a supervisor runs them, and node i adds i to every "
     "port. See docs/operate/processes.md"},
    {"listen", LISTEN, AT(listen), "127.0.0.1:7379", 1, 0, FIXED, NULL, NULL, NULL,
     "host:port for clients; * means all addresses, 0.0.0.0 all IPv4 addresses, and a name all of its addresses"},
    {"advertise", ADDRESS, AT(advertise), "", 0, 1, FIXED, NULL, NULL, NULL,
     "host:port at which clients reach this node, if it differs from listen"},
    {"unixsocket", TEXT, AT(unixsocket), "", 0, 0, FIXED, NULL, NULL, NULL,
     "absolute path of a Unix socket for clients, which log in as on listen but never use TLS; empty = none"},
    {"unixsocketperm", TEXT, AT(unixsocketperm), "700", 1, 0, FIXED, NULL, NULL, NULL,
     "permissions of unixsocket in octal; clients need write permission. 0 = as the umask allows"},
    {"cluster-listen", LISTEN, AT(cluster_listen), "", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port for Redis Cluster clients, which connect to the leader directly; empty = none"},
    {"cluster-advertise", ADDRESS, AT(cluster_advertise), "", 0, 1, FIXED, NULL, NULL, NULL,
     "host:port at which Redis Cluster clients reach this node; empty = the host of advertise with the port of "
     "cluster-listen"},
    {"sentinel-listen", LISTEN, AT(sentinel_listen), "", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port that acts only as a Redis Sentinel, as StackExchange.Redis requires; empty = none. It uses TLS if the "
     "advertised client address does"},
    {"sentinel-advertise", ADDRESS, AT(sentinel_advertise), "", 0, 1, FIXED, NULL, NULL, NULL,
     "host:port at which clients reach the Sentinel port; empty = the host of advertise with the port of "
     "sentinel-listen"},
    {"sentinel-name", WORD, AT(sentinel_name), "mymaster", 0, 64, FIXED, NULL, NULL, NULL,
     "master name under which Redis Sentinel clients look up the leader; must be the same on all nodes"},
    {"kafka-listen", LISTEN, AT(kafka_listen), "", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port for Kafka clients; empty = none"},
    {"kafka-advertise", ADDRESS, AT(kafka_advertise), "", 0, 1, LIVE, NULL, NULL, NULL,
     "host:port at which Kafka clients reach this node; empty = the host of advertise with the port of kafka-listen"},
    {"kafka-second-listen", LISTEN, AT(kafka_second_listen), "", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port for Kafka clients in another network, such as outside a container network; empty = none"},
    {"kafka-second-advertise", ADDRESS, AT(kafka_second_advertise), "", 0, 1, LIVE, NULL, NULL, NULL,
     "host:port at which the clients of kafka-second-listen reach this node; empty = the host of advertise with the "
     "port of kafka-second-listen"},
    {"sql-listen", LISTEN, AT(sql_listen), "", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port for libSQL clients (Hrana over HTTP); empty = none"},
    {"peer-listen", LISTEN, AT(peer_listen), "127.0.0.1:17379", 1, 0, FIXED, NULL, NULL, NULL,
     "host:port for the other nodes, as listed in peers; wildcards work as in listen"},
    {"http-listen", LISTEN, AT(http_listen), "127.0.0.1:8379", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port of /ui, /metrics, /healthz, /readyz, /leader, /status; empty = none"},
    {"ui", FLAG, AT(ui), "yes", 0, 0, LIVE, NULL, NULL, NULL,
     "whether users can log in to the web page at /ui on http-listen"},
    {"peers", MEMBERS, AT(peers), "", 0, 0, FIXED, NULL, NULL, NULL,
     "all nodes of a new cluster, \"1=host:port,2=host:port,3=host:port\"; empty = this node alone"},
    {"peer-advertise", ADDRESS, AT(peer_advertise), "", 0, 1, FIXED, NULL, NULL, NULL,
     "host:port at which the other nodes reach this one, if it differs from peer-listen; may change at every start"},
    {"join", ADDRESS, AT(join), "", 0, 16, FIXED, NULL, NULL, NULL,
     "peer addresses of a cluster to join, \"host:port,host:port\"; ignored once the node has joined"},
    {"join-as-learner", FLAG, AT(join_as_learner), "no", 0, 0, FIXED, NULL, NULL, NULL,
     "whether to join as a learner, which replicates the data but does not vote"},
    {"drill", TEXT, AT(drill), "", 0, 0, FIXED, NULL, NULL, NULL,
     "peer addresses of copied machines, \"ORIGINAL=COPY,...\"; the node then reaches only these copies, has no "
     "archive, and only reads the tier. See docs/operate/second-site.md"},
    {"replaces", WORD, AT(replaces), "", 0, 64, FIXED, NULL, NULL, NULL,
     "member (name or id) that this node replaces when it joins; that member is then removed"},
    {"cluster-id", TEXT, AT(cluster_id), "", 0, 0, FIXED, NULL, NULL, NULL,
     "the name of the cluster; nodes of other clusters are rejected. Empty = derived from peers"},
    {"dir", TEXT, AT(dir), "./holdfast-data", 1, 0, FIXED, NULL, NULL, NULL,
     "data directory of this node; created if missing"},
    {"guard-file", TEXT, AT(guard_file), "", 0, 0, FIXED, NULL, NULL, NULL,
     "file outside dir that records that this node has had data, so that an empty dir forms no new cluster; empty = "
     "DIR.guard, which is written only if files vanish while the node runs"},
    {"peer-secret", SECRET, AT(peer_secret), "", 0, 0, FIXED, NULL, NULL, "Authentication between nodes",
     "secret of at least 16 characters that all nodes share; only nodes that prove that they know it may connect. See "
     "docs/operate/tls.md"},
    {"peer-secret-former", SECRET, AT(peer_secret_former), "", 0, 0, FIXED, NULL, NULL, NULL,
     "the previous secret, which is also accepted while the nodes are switched to a new one"},
    {"peer-secret-file", TEXT, AT(peer_secret_file), "", 0, 0, FIXED, NULL, NULL, NULL,
     "file with the secret, and optionally the previous one on a second line; replaces the two settings above"},
    {"peer-auth", CHOICE, AT(peer_auth), "required", 0, 0, FIXED, NULL, "required|optional|none", NULL,
     "optional also accepts nodes without a secret, for introducing a secret or TLS in a running cluster; none "
     "requires no proof from any node"},
    {"tls-replication", CHOICE, AT(tls_replication), "no", 0, 0, FIXED, "tls-replication", "yes|no|optional", NULL,
     "whether links between nodes use TLS, with tls-cert-file and tls-ca-cert-file; optional = only with nodes that "
     "support it, for introducing TLS in a running cluster"},
    {"tls-peer-domain", TEXT, AT(tls_peer_domain), "holdfast", 1, 0, FIXED, NULL, NULL, NULL,
     "a node's certificate must be valid for the DNS name NODE.DOMAIN, where NODE is its name or id; clusters that "
     "share a certificate authority need different domains"},
    {"log-level", CHOICE, AT(log_level), "info", 0, 0, LIVE, "loglevel", "debug|info|warn|error", "Logging",
     "lowest level that is logged"},
    {"log-format", CHOICE, AT(log_format), "text", 0, 0, FIXED, NULL, "text|json", NULL, "format of the log"},
    {"log-file", TEXT, AT(log_file), "", 0, 0, FIXED, "logfile", NULL, NULL,
     "file to append the log to, reopened on SIGHUP; empty = stderr"},
    {"audit-log", TEXT, AT(audit_log), "", 0, 0, FIXED, NULL, NULL, NULL,
     "file for the audit log, reopened on SIGHUP, or stderr; empty = none. See docs/operate/audit.md"},
    {"audit-connections", FLAG, AT(audit_connections), "no", 0, 0, FIXED, NULL, NULL, NULL,
     "whether the audit log also records client connections and disconnections"},
    {"otlp-endpoint", URL, AT(otlp_endpoint), "", 0, 0, FIXED, NULL, NULL, "Traces",
     "URL of an OpenTelemetry collector that receives command traces over HTTP, such as http://host:4318; empty = "
     "none. See docs/operate/monitoring.md"},
    {"otlp-headers", SECRET, AT(otlp_headers), "", 0, 0, FIXED, NULL, NULL, NULL,
     "HTTP headers for the collector, \"NAME=VALUE,NAME=VALUE\", percent-encoded"},
    {"trace-one-in", NUMBER, AT(trace_one_in), "1000", 1, 1000000000, FIXED, NULL, NULL, NULL,
     "trace one in this many commands"},
    {"requirepass", SECRET, AT(requirepass), "", 0, 0, LIVE, "requirepass", NULL, "Clients",
     "password of the user default on all nodes; empty = none. A changed value replaces the "
     "cluster's passwords when the node starts. See docs/operate/security.md"},
    {"protected-mode", FLAG, AT(protected_mode), "yes", 0, 0, LIVE, "protected-mode", NULL, NULL,
     "whether a client that has neither a password nor a certificate can connect only to a loopback address"},
    {"aclfile", TEXT, AT(aclfile), "", 0, 0, FIXED, "aclfile", NULL, NULL,
     "file with users, for ACL LOAD and ACL SAVE; its changed lines take effect on all nodes when this one starts"},
    {"rescue-password", SECRET, AT(rescue_password), "", 0, 0, FIXED, NULL, NULL, NULL,
     "for one start after a lockout: gives the user default all permissions again, with this password"},
    {"cluster-requirepass", SECRET, AT(cluster_requirepass), "", 0, 0, REPLICATED, NULL, NULL, NULL,
     "for CONFIG SET, the same as requirepass"},
    {"maxclients", NUMBER, AT(maxclients), "10000", 1, 1000000, LIVE, "maxclients", NULL, NULL,
     "maximum number of client connections; administrators can open 16 more"},
    {"timeout", SECONDS, AT(timeout_s), "0", 0, 31536000, LIVE, "timeout", NULL, NULL,
     "disconnect clients that are idle for this many seconds; 0 = never"},
    {"proto-max-bulk-len", BYTES, AT(bulk_bytes_max), "512mb", KB, 512 * MB, LIVE, "proto-max-bulk-len", NULL, NULL,
     "maximum size of an argument"},
    {"max-args", NUMBER, AT(args_max), "1048576", 16, 16777216, LIVE, NULL, NULL, NULL,
     "maximum number of arguments of a command"},
    {"client-query-buffer-limit", BYTES, AT(query_bytes_max), "1gb", MB, 4 * GB, LIVE, "client-query-buffer-limit",
     NULL, NULL, "maximum size of a command with all its arguments"},
    {"client-output-buffer-limit", LIMITS, AT(output_limits), "normal 1gb 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60",
     MB, 4 * GB, LIVE, "client-output-buffer-limit", NULL, NULL,
     "disconnect clients whose unread replies exceed these limits: CLASS HARD SOFT SECONDS, 0 = no limit. The class "
     "slave has no effect; a size alone is the hard limit for normal"},
    {"maxmemory-clients", BYTES, AT(clients_bytes_max), "1gb", 0, 1024 * GB, LIVE, "maxmemory-clients", NULL, NULL,
     "total memory for the requests and replies of clients on all ports; at this limit, the tenant or user with the "
     "largest buffers waits or is disconnected. Unless this is set, it is a quarter of the memory of the machine or "
     "container. Values below 128kb count as 128kb, and 0 = no limit"},
    {"kafka-fetch-session-memory", BYTES, AT(kafka_fetch_session_bytes), "64mb", 0, 1024 * GB, LIVE, NULL, NULL, NULL,
     "total memory for the fetch sessions of Kafka consumers, about 250 bytes for each partition of a consumer; "
     "0 = no sessions. Unless this is set, it is at most 1/64 of the node's memory"},
    {"notify-keyspace-events", EVENTS, AT(events), "", 0, 0, CLUSTER, "notify-keyspace-events", NULL, NULL,
     "keyspace events to publish, in Redis' notation: K or E for the channels, and g$lshzxtn or A for the events; "
     "empty = none"},
    {"watch-history", BYTES, AT(watch_history_bytes), "32mb", 0, 16 * GB, FIXED, NULL, NULL, NULL,
     "memory for the backlog of recent key changes, from which HF.WATCH clients resume after a disconnection; 0 "
     "disables HF.WATCH and makes writes slightly cheaper. Unless this is set, it is at most 1/64 of the node's "
     "memory"},
    {"max-pipeline", NUMBER, AT(pipeline_max), "1024", 1, 1048576, FIXED, NULL, NULL, NULL,
     "maximum number of commands of one connection that are processed at a time; the others wait"},
    {"io-threads", THREADS, AT(io_threads), "auto", 0, 128, FIXED, "io-threads", NULL, NULL,
     "number of threads for the sockets, TLS and parsing of clients; 0 or 1 = none, the main thread does that work; "
     "auto = none with fewer than 4 usable cores, otherwise half of the cores and at most 8"},
    {"tls-port", NUMBER, AT(tls_port), "0", 0, 65535, FIXED, "tls-port", NULL, "TLS",
     "port for TLS clients, on the host of listen; 0 = none. If it is set, port 0 in listen disables unencrypted "
     "connections"},
    {"tls-listen", LISTEN, AT(tls_listen), "", 0, 0, FIXED, NULL, NULL, NULL,
     "host:port for TLS clients, instead of the host of listen with tls-port"},
    {"cluster-tls", FLAG, AT(cluster_tls), "no", 0, 0, FIXED, NULL, NULL, NULL, "whether cluster-listen uses TLS"},
    {"kafka-tls", FLAG, AT(kafka_tls), "no", 0, 0, FIXED, NULL, NULL, NULL, "whether kafka-listen uses TLS"},
    {"kafka-second-tls", FLAG, AT(kafka_second_tls), "no", 0, 0, FIXED, NULL, NULL, NULL,
     "whether kafka-second-listen uses TLS"},
    {"sql-tls", FLAG, AT(sql_tls), "no", 0, 0, FIXED, NULL, NULL, NULL, "whether sql-listen uses HTTPS"},
    {"http-tls", FLAG, AT(http_tls), "no", 0, 0, FIXED, NULL, NULL, NULL, "whether http-listen uses HTTPS"},
    {"tls-cert-file", TEXT, AT(tls_cert_file), "", 0, 0, LIVE, "tls-cert-file", NULL, NULL,
     "PEM file with the certificate of this node and its intermediates; checked for changes every minute and on "
     "SIGHUP"},
    {"tls-key-file", TEXT, AT(tls_key_file), "", 0, 0, LIVE, "tls-key-file", NULL, NULL,
     "private key for tls-cert-file"},
    {"tls-key-file-pass", SECRET, AT(tls_key_pass), "", 0, 0, LIVE, "tls-key-file-pass", NULL, NULL,
     "password of tls-key-file; empty = none"},
    {"tls-client-cert-file", TEXT, AT(tls_client_cert_file), "", 0, 0, LIVE, "tls-client-cert-file", NULL, NULL,
     "certificate that this node presents when it connects to other nodes (tls-replication); empty = tls-cert-file"},
    {"tls-client-key-file", TEXT, AT(tls_client_key_file), "", 0, 0, LIVE, "tls-client-key-file", NULL, NULL,
     "private key for tls-client-cert-file"},
    {"tls-client-key-file-pass", SECRET, AT(tls_client_key_pass), "", 0, 0, LIVE, "tls-client-key-file-pass", NULL,
     NULL, "password of tls-client-key-file; empty = none"},
    {"tls-ca-cert-file", TEXT, AT(tls_ca_file), "", 0, 0, LIVE, "tls-ca-cert-file", NULL, NULL,
     "certificates of the authorities that are trusted to sign client certificates"},
    {"tls-ca-cert-dir", TEXT, AT(tls_ca_dir), "", 0, 0, LIVE, "tls-ca-cert-dir", NULL, NULL,
     "directory of such certificates, prepared with `openssl rehash`"},
    {"tls-auth-clients", CHOICE, AT(tls_auth_clients), "yes", 0, 0, LIVE, "tls-auth-clients", "yes|no|optional", NULL,
     "whether clients must present a certificate; optional = they need not, but one that they present must be valid. "
     "HTTP never requests one"},
    {"tls-auth-clients-user", CHOICE, AT(tls_auth_user), "off", 0, 0, LIVE, "tls-auth-clients-user", "off|CN", NULL,
     "CN = log a client in as the user named by the common name of its certificate"},
    {"tls-protocols", TEXT, AT(tls_protocols), "", 0, 0, LIVE, "tls-protocols", NULL, NULL,
     "TLSv1.2, TLSv1.3 or \"TLSv1.2 TLSv1.3\"; empty = both"},
    {"tls-ciphers", TEXT, AT(tls_ciphers), "", 0, 0, LIVE, "tls-ciphers", NULL, NULL,
     "ciphers for TLS 1.2, in the syntax of `openssl ciphers`; empty = OpenSSL's default"},
    {"tls-ciphersuites", TEXT, AT(tls_ciphersuites), "", 0, 0, LIVE, "tls-ciphersuites", NULL, NULL,
     "cipher suites for TLS 1.3, separated by colons; empty = OpenSSL's default"},
    {"tls-prefer-server-ciphers", FLAG, AT(tls_prefers_own_ciphers), "no", 0, 0, LIVE, "tls-prefer-server-ciphers",
     NULL, NULL, "whether the node's order of ciphers takes precedence over the client's"},
    {"tls-session-caching", FLAG, AT(tls_keeps_sessions), "yes", 0, 0, LIVE, "tls-session-caching", NULL, NULL,
     "lets clients resume TLS sessions"},
    {"tls-session-cache-size", NUMBER, AT(tls_sessions_max), "20480", 0, 1000000000, LIVE, "tls-session-cache-size",
     NULL, NULL, "maximum number of cached TLS 1.2 sessions; 0 = 20480. Other sessions are stored by the clients"},
    {"tls-session-cache-timeout", SECONDS, AT(tls_session_s), "300", 0, 604800, LIVE, "tls-session-cache-timeout", NULL,
     NULL, "how long a TLS session can be resumed; 0 = 300"},
    {"no-leader-timeout", MILLIS, AT(no_leader_timeout_ms), "5000", 0, 3600000, FIXED, NULL, NULL, "Commands",
     "how long a command waits for a leader before it fails with NOLEADER"},
    {"no-leader-disconnect", SECONDS, AT(no_leader_disconnect_s), "10", 0, 31536000, LIVE, NULL, NULL, NULL,
     "after this many seconds without a leader, close the connections that need one, so that their clients try another "
     "node; 0 = never"},
    {"read-wait", MILLIS, AT(read_wait_ms), "100", 0, 60000, FIXED, NULL, NULL, NULL,
     "how long a read waits for this node to catch up before it is forwarded to the leader"},
    {"users-age", SECONDS, AT(users_age_s), "60", 0, 31536000, FIXED, NULL, NULL, NULL,
     "with users or a password: how long an isolated node keeps serving stale reads, although it cannot learn of "
     "revoked permissions; 0 = no limit"},
    {"unknown-timeout", MILLIS, AT(unknown_timeout_ms), "5000", 100, 3600000, FIXED, NULL, NULL, NULL,
     "how long a write may stay uncommitted before the client gets UNKNOWN, plus one second for each 8 MB of pending "
     "writes"},
    {"entries-in-flight", NUMBER, AT(entries_in_flight), "0", 0, 256, FIXED, NULL, NULL, NULL,
     "maximum number of uncommitted log entries; further commands are batched for the next entry. 0 = from 4 to 60, "
     "according to the time that a commit takes"},
    {"election-timeout", MILLIS, AT(election_timeout_ms), "600", 100, 60000, CLUSTER, NULL, NULL, "Consensus",
     "how long a leader may be silent; followers elect another a sixth later, or with signs of overload after twice "
     "this value"},
    {"heartbeat", MILLIS, AT(heartbeat_ms), "100", 10, 10000, CLUSTER, NULL, NULL, NULL,
     "interval between messages of an idle leader; at most a quarter of election-timeout"},
    {"leader-zones", WORDS, AT(leader_zones), "", 0, HF_LEADER_ZONES_MAX, REPLICATED, NULL, NULL, NULL,
     "zones that should have the leader, in order of preference and separated by commas; empty = any zone"},
    {"spare-after", SECONDS, AT(spare_after_s), "0", 0, 31536000, REPLICATED, NULL, NULL, NULL,
     "how long a voter must be silent before a spare replaces it; see docs/operate/operations.md. 0 = never"},
    {"lease-ms", MILLIS, AT(lease_ms), "0", 0, HF_LEASE_MAX_MS, LIVE, NULL, NULL, NULL,
     "length of read leases, which save a round trip for each read; see docs/use/consistency.md. 0 = no leases"},
    {"journal-retain-bytes", BYTES, AT(journal_retain_bytes), "32mb", 64 * KB, 64 * GB, CLUSTER, NULL, NULL, NULL,
     "amount of journal that is always kept, for members that lag slightly"},
    {"journal-max-bytes", BYTES, AT(journal_max_bytes), "1gb", MB, 1024 * GB, CLUSTER, NULL, NULL, NULL,
     "maximum size of the journal, which grows while a voter lags"},
    {"journal-pin", BYTES, AT(journal_pin_bytes), "1gb", MB, 1024 * GB, FIXED, NULL, NULL, NULL,
     "how far the journal may exceed journal-max-bytes while a member receives a copy of the data"},
    {"transfer-rate", BYTES, AT(transfer_rate), "0", 0, 1024 * GB, CLUSTER, NULL, NULL, NULL,
     "maximum rate at which copies of the data are sent to other members, in bytes per second; 0 = unlimited. "
     "A voter that the majority needs is served first; writes wait for its copy, so a low rate can delay them"},
    {"state-memory", BYTES, AT(state_memory), "0", 0, 1024 * GB, FIXED, NULL, NULL, "State",
     "memory for cached keys and for changes that are not yet in the database; 0 = an eighth of the memory of the "
     "machine or container, at least 64mb, divided among its nodes. See docs/operate/operations.md"},
    {"state-memory-shares", NUMBER, AT(memory_shares), "1", 1, 1024, FIXED, NULL, NULL, NULL,
     "number of nodes on this machine that divide the default state-memory, if there are more than processes"},
    {"commit-interval", MILLIS, AT(commit_interval_ms), "1000", 10, 60000, CLUSTER, NULL, NULL, NULL,
     "time between commits of the database; it grows when commits are slow and shrinks under heavy writes. The journal "
     "protects the changes in between"},
    {"min-free-disk", BYTES, AT(free_disk_min), "256mb", 0, 1024 * GB, CLUSTER, NULL, NULL, NULL,
     "minimum free disk space; a member with less stops following, or if the majority needs it, writes that add data "
     "fail with NOSPACE. 0 = no limit"},
    {"disk-reserve-for-keys", BYTES, AT(keys_reserve_bytes), "0", 0, 16384 * GB, CLUSTER, NULL, NULL, NULL,
     "free disk space above min-free-disk that only keys may use; unless a majority has it, topics and SQL tables stop "
     "growing. 0 = none"},
    {"auto-compact", FLAG, AT(auto_compact), "yes", 0, 0, CLUSTER, NULL, NULL, NULL,
     "whether the database shrinks automatically when more than half of its file is free; see also holdfast compact"},
    {"shard-rules", CHOICE, AT(shard_rules), "off", 0, 0, REPLICATED, NULL, "off|spread|together", NULL,
     "makes a cluster with one shard refuse what would fail after a split with this value of --untagged; see "
     "docs/operate/first-split.md"},
    {"apply-memory", BYTES, AT(apply_memory), "0", 0, 1024 * GB, REPLICATED, NULL, NULL, NULL,
     "memory for applying one request; a request that needs more has no effect. 0 = a third of the memory that the "
     "smallest member of the shard has beyond its state-memory"},
    {"apply-steps", NUMBER, AT(apply_steps), "0", 5000000, UINT64_C(1000000000000), REPLICATED, NULL, NULL, NULL,
     "work for one request, in steps of about 10 ns, outside tenants and in those without max-steps; a request that "
     "takes more has no effect. 0 = 100000000 in tenants, and no limit outside"},
    {"script-steps", NUMBER, AT(script_steps), "500000000", 10000, UINT64_C(1000000000000), REPLICATED, NULL, NULL,
     NULL,
     "amount of work after which a script is aborted and rolled back. A step is one Lua instruction or about 10 ns of "
     "other work, so the default is about five seconds, during which other commands wait"},
    {"script-memory", BYTES, AT(script_memory), "512mb", 16 * MB, GB, REPLICATED, NULL, NULL, NULL,
     "separate limit for each of a script's Lua memory, writes and reply"},
    {"cross-slot", CHOICE, AT(cross_slot), "refuse", 0, 0, REPLICATED, NULL, "refuse|parts", NULL,
     "with several shards, whether MGET, MSET, DEL, UNLINK, EXISTS and TOUCH of several slots fail, or run in parts "
     "that are not atomic together; see docs/use/shards.md"},
    {"enable-debug-command", FLAG, AT(enable_debug_command), "no", 0, 0, FIXED, "enable-debug-command", NULL, NULL,
     "allows the DEBUG command, for tests"},
    {"maxmemory", BYTES, AT(maxmemory), "0", 0, INT64_MAX, REPLICATED, "maxmemory", NULL, "Eviction",
     "limit on the size of keys and values, which are on disk; it does not limit the memory of a node. 0 = no limit. "
     "See docs/use/caching.md"},
    {"maxmemory-policy", CHOICE, AT(maxmemory_policy), "noeviction", 0, 0, REPLICATED, "maxmemory-policy",
     "volatile-lru|volatile-lfu|volatile-random|volatile-ttl|allkeys-lru|allkeys-lfu|allkeys-random|noeviction", NULL,
     "which keys are evicted above maxmemory; with noeviction, writes that add data fail with OOM"},
    {"maxmemory-samples", NUMBER, AT(maxmemory_samples), "5", 1, 64, REPLICATED, "maxmemory-samples", NULL, NULL,
     "number of keys that are examined for each evicted key; a larger number is more accurate but slower"},
    {"lfu-log-factor", NUMBER, AT(lfu_log_factor), "10", 0, INT32_MAX, REPLICATED, "lfu-log-factor", NULL, NULL,
     "how slowly the logarithmic use counter of a key rises under an LFU policy"},
    {"lfu-decay-time", NUMBER, AT(lfu_decay_min), "1", 0, INT32_MAX, REPLICATED, "lfu-decay-time", NULL, NULL,
     "minutes without use after which that counter falls by one; 0 = never"},
    {"sql-statement-timeout", MILLIS, AT(sql.statement_ms), "30000", 1, 86400000, CLUSTER, NULL, NULL, "SQL",
     "how long an SQL statement may run before it is interrupted and rolled back. See docs/use/sql.md"},
    {"sql-begin", CHOICE, AT(sql_begin), "immediate", 0, 0, CLUSTER, NULL, "immediate|deferred", NULL,
     "whether a plain BEGIN takes the writer at once, or at its first write, which can then fail with SQLITE_BUSY. See "
     "docs/use/sql-transactions.md"},
    {"sql-transaction-timeout", MILLIS, AT(sql.transaction_ms), "60000", 1, 86400000, CLUSTER, NULL, NULL, NULL,
     "how long an SQL transaction may stay open; one that writes is rolled back only if another write waits"},
    {"sql-idle-timeout", MILLIS, AT(sql.idle_ms), "5000", 1, 86400000, CLUSTER, NULL, NULL, NULL,
     "how long an open SQL transaction may wait for its client's next request before it is rolled back; one that "
     "has only read releases the writer instead"},
    {"sql-queue-timeout", MILLIS, AT(sql.queue_ms), "60000", 1, 86400000, CLUSTER, NULL, NULL, NULL,
     "how long an SQL request may wait for the writer or for a reader before it fails without having run"},
    {"sql-memory", BYTES, AT(sql.memory_bytes), "512mb", 8 * MB, 64 * GB, CLUSTER, NULL, NULL, NULL,
     "memory that SQLite may allocate for one statement"},
    {"sql-total-memory", BYTES, AT(sql.total_bytes), "0", 0, 1024 * GB, LIVE, NULL, NULL, NULL,
     "memory for all SQL statements that run on this node, with their results; at this limit, statements wait. 0 = "
     "half of the memory of the machine or container"},
    {"sql-result-bytes", BYTES, AT(sql.result_bytes), "128mb", KB, 512 * MB, CLUSTER, NULL, NULL, NULL,
     "maximum size of the results of one SQL request"},
    {"sql-transaction-bytes", BYTES, AT(sql.transaction_bytes), "256mb", 64 * KB, 512 * MB, CLUSTER, NULL, NULL, NULL,
     "maximum size of the changes of one SQL transaction that cannot be sent ahead in new or free pages"},
    {"sql-temp-bytes", BYTES, AT(sql.temporary_bytes), "256gb", MB, 16384 * GB, CLUSTER, NULL, NULL, NULL,
     "maximum size of the temporary files of one SQL statement or transaction, for sorting and for new pages"},
    {"sql-max-bytes", BYTES, AT(sql_bytes_max), "0", 0, INT64_MAX, CLUSTER, NULL, NULL, NULL,
     "maximum total size of the SQL databases, with all tables and indexes. 0 = no limit"},
    {"sql-readers", NUMBER, AT(sql.readers), "8", 2, HF_SQL_READERS_MAX, LIVE, NULL, NULL, NULL,
     "maximum number of threads that run SQL queries on this node; they start when they are needed"},
    TOPIC_ROW("topic-auto-create", AUTO_CREATE, "yes", "Topics",
              "whether a missing topic is created when a producer uses it"),
    TOPIC_ROW("topic-partitions", PARTITIONS, "1", NULL, "default number of partitions of a new topic"),
    TOPIC_ROW("topic-cleanup-policy", CLEANUP, "delete", NULL, "default cleanup.policy of a new topic"),
    TOPIC_ROW("topic-retention-ms", RETENTION_MS, "604800000", NULL,
              "default retention.ms of topics; -1 = no limit. An existing topic keeps at least what it inherited"),
    TOPIC_ROW("topic-retention-bytes", RETENTION_BYTES, "-1", NULL,
              "default retention.bytes of topics; -1 = no limit. An existing topic keeps at least what it inherited"),
    TOPIC_ROW("topic-segment-ms", SEGMENT_MS, "604800000", NULL, "default segment.ms of a new topic"),
    TOPIC_ROW("topic-segment-bytes", SEGMENT_BYTES, "134217728", NULL, "default segment.bytes of a new topic"),
    TOPIC_ROW("topic-max-message-bytes", BATCH_BYTES, "1048588", NULL, "default max.message.bytes of a new topic"),
    TOPIC_ROW("topic-message-timestamp-type", TIMESTAMP_TYPE, "CreateTime", NULL,
              "default message.timestamp.type of a new topic"),
    TOPIC_ROW("topic-message-timestamp-before-max-ms", TIMESTAMP_BEFORE, NO_LIMIT, NULL,
              "default message.timestamp.before.max.ms of a new topic"),
    TOPIC_ROW("topic-message-timestamp-after-max-ms", TIMESTAMP_AFTER, NO_LIMIT, NULL,
              "default message.timestamp.after.max.ms of a new topic"),
    TOPIC_ROW("topic-min-cleanable-dirty-ratio", DIRTY_RATIO, "0.5", NULL,
              "default min.cleanable.dirty.ratio of a new topic"),
    TOPIC_ROW("topic-min-compaction-lag-ms", COMPACTION_LAG_MIN, "0", NULL,
              "default min.compaction.lag.ms of a new topic"),
    TOPIC_ROW("topic-max-compaction-lag-ms", COMPACTION_LAG_MAX, NO_LIMIT, NULL,
              "default max.compaction.lag.ms of a new topic"),
    TOPIC_ROW("topic-delete-retention-ms", TOMBSTONE_MS, "86400000", NULL,
              "default delete.retention.ms of a new topic"),
    TOPIC_ROW("topic-local-retention-ms", LOCAL_RETENTION_MS, "-2", NULL, "default local.retention.ms of a new topic"),
    TOPIC_ROW("topic-local-retention-bytes", LOCAL_RETENTION_BYTES, "-2", NULL,
              "default local.retention.bytes of a new topic"),
    TOPIC_ROW("topic-transaction-max-timeout-ms", TRANSACTION_TIMEOUT, "3600000", NULL,
              "longest transaction.timeout.ms that a Kafka producer may request"),
    TOPIC_ROW("topic-offsets-retention", OFFSETS_RETENTION, "604800000", NULL,
              "milliseconds for which a consumer group without members keeps its offsets, checked hourly; 0 = forever"),
    TOPIC_ROW("topic-group-session-timeout-ms", GROUP_SESSION_MS, "45000", NULL,
              "default session timeout of a group with group.protocol=consumer"),
    TOPIC_ROW("topic-group-heartbeat-interval-ms", GROUP_INTERVAL_MS, "5000", NULL,
              "default heartbeat interval of such a group; at most half of its session timeout is used"),
    {"topic-max-bytes", BYTES, AT(topic_bytes_max), "0", 0, INT64_MAX, CLUSTER, NULL, NULL, NULL,
     "size of a topic on each node at which appends to it are refused; records that are only in the tier do not count. "
     "0 = no limit"},
    {"topic-total-max-bytes", BYTES, AT(topics_bytes_max), "0", 0, INT64_MAX, CLUSTER, NULL, NULL, NULL,
     "like topic-max-bytes, for all topics together"},
    {"kafka-spread-consumers", FLAG, AT(kafka_spreads_consumers), "no", 0, 0, CLUSTER, NULL, NULL, NULL,
     "whether Kafka consumers without client.rack are spread over the nodes; see docs/use/follower-fetching.md"},
    {"topics-dir", TEXT, AT(topics_dir), "", 0, 0, FIXED, NULL, NULL, NULL,
     "directory for this node's segment files, preferably on a disk of its own; empty = topics in dir. See "
     "docs/operate/topics.md"},
    {"tier-url", URL, AT(tier_url), "", 0, 0, FIXED, NULL, NULL, NULL,
     "object store for old segments, the same for all nodes: s3://BUCKET/PREFIX, https://HOST/BUCKET/PREFIX, or the "
     "absolute path of a shared directory; empty = none. See docs/operate/object-storage.md"},
    STORE_ROWS(tier),
    {"tier-grace", SECONDS, AT(tier_grace_s), "604800", 0, 3153600000, CLUSTER, NULL, NULL, NULL,
     "time for which an object stays in the tier after its records are deleted, for backups with --records local"},
    {"archive", URL, AT(archive), "", 0, 0, REPLICATED, NULL, NULL, "Archive",
     "destination of the continuous backup: s3://BUCKET/PREFIX, or the absolute path of a directory that all nodes "
     "share; empty = none. See docs/operate/archive.md"},
    {"archive-interval", MILLIS, AT(archive_interval_ms), "5000", 10, 3600000, REPLICATED, NULL, NULL, NULL,
     "longest time for which a committed write waits before its upload to the archive begins"},
    {"archive-base-interval", SECONDS, AT(archive_base_interval_s), "86400", 1, 31536000, REPLICATED, NULL, NULL, NULL,
     "time from one base backup in the archive to the next"},
    {"archive-retention", SECONDS, AT(archive_retention_s), "604800", 0, 3153600000, REPLICATED, NULL, NULL, NULL,
     "time for which every moment remains restorable; older objects are deleted from the archive. 0 = unlimited"},
    {"archive-min-replay", BYTES, AT(archive_min_replay), "1gb", 64 * KB, 1024 * GB, FIXED, NULL, NULL, NULL,
     "the leader starts a base backup when the log after the last one exceeds this size and four times that backup"},
    STORE_ROWS(archive),
    {"archive-key-file", TEXT, AT(archive_key_file), "", 0, 0, FIXED, NULL, NULL, NULL,
     "file with the keys that encrypt the archive and the tier, the same on all nodes; it is read at startup. "
     "Empty = no encryption"},
    {"auto-repair", FLAG, AT(auto_repair), "yes", 0, 0, LIVE, NULL, NULL, "Integrity",
     "whether this node replaces damaged or lost data with a copy from the other members; see "
     "docs/operate/integrity.md"},
    {"auto-repair-limit", NUMBER, AT(auto_repair_limit), "3", 0, HF_REPAIRS_LIMIT_MAX, LIVE, NULL, NULL, NULL,
     "maximum number of automatic repairs of this node in 24 hours; further damage is only reported. 0 = no limit"},
    {"scrub-period", SECONDS, AT(scrub_period_s), "86400", 0, 31536000, CLUSTER, NULL, NULL, NULL,
     "time from the start of one scrub to the next; a scrub verifies all data on this node's disk. 0 = only by "
     "holdfast check"},
    {"scrub-rate", BYTES, AT(scrub_rate), "32mb", 0, 1024 * GB, CLUSTER, NULL, NULL, NULL,
     "bytes per second that a scrub reads, unless the write-ahead log grows quickly meanwhile; 0 = unlimited"},
    {"entry-bytes", BYTES, AT(entry_bytes_max), "256kb", KB, 64 * MB, FIXED, NULL, NULL, "Tuning",
     "size of a log entry at which a new one is started"},
    {"propose-queue-bytes", BYTES, AT(propose_queue_bytes), "128mb", MB, 4 * GB, FIXED, NULL, NULL, NULL,
     "memory for commands that wait to be written; clients wait when it is full. Unless this is set, it is at most "
     "1/32 of the node's memory"},
    {"journal-segment-bytes", BYTES, AT(journal_segment_bytes), "16mb", 64 * KB, GB, FIXED, NULL, NULL, NULL,
     "size of a journal file"},
    {"journal-tail-bytes", BYTES, AT(journal_tail_bytes), "8mb", 64 * KB, GB, FIXED, NULL, NULL, NULL,
     "memory for the newest log entries"},
    {"snapshot-journal-bytes", BYTES, AT(snapshot_journal_bytes), "16mb", 64 * KB, 64 * GB, CLUSTER, NULL, NULL, NULL,
     "how much the journal grows before it is truncated"},
    {"commit-bytes", BYTES, AT(commit_bytes_max), "0", 0, 1024 * GB, FIXED, NULL, NULL, NULL,
     "amount of pending changes that triggers an early commit; 0 = about a third of state-memory, and at most 300mb "
     "unless that is set"},
    {"store-page-cache-bytes", BYTES, AT(page_cache_bytes), "16mb", 256 * KB, 1024 * GB, FIXED, NULL, NULL, NULL,
     "size of each of the two page caches of the database, for reading and for writing. Unless this is set, each has "
     "at most a quarter of state-memory"},
    {"topic-block-bytes", BYTES, AT(topic_block_bytes), "256kb", KB, 16 * MB, REPLICATED, NULL, NULL, NULL,
     "amount of new records at which a partition moves them from the database to its segment file"},
};
const size_t hf_n_settings = sizeof hf_settings_table / sizeof hf_settings_table[0];
