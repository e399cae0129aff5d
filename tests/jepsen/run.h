/* run.h: the parts of the runner. The main thread starts the nodes and injects the faults; client threads record the
 * histories.
 *
 *     main.c      options
 *     course.c    the phases of a run
 *     verdict.c   the verdict on the histories, as text and as an exit code
 *     again.c     saved histories
 *     cluster.c   local nodes (processes), or an external cluster (addresses and a hook script)
 *     network.c   a private network with one namespace per node; links are cut per direction
 *     relay.c     the same with relays on loopback, where namespaces are not permitted
 *     disk.c      disks that fail, fill up and lose unsynced data
 *     damage.c    damage to one place in a file
 *     faults.c    the fault schedule; with fault_disk.c, fault_damage.c, fault_net.c, fault_member.c
 *     fault_shard.c  splits and moves, and the kills during them; with shard_tools.c
 *     restore.c   restore points, and the restore of one of them
 *     client.c    connections, and the classification of replies
 *     kafka.c     connections that use Kafka's protocol; with kafka_ops.c
 *     sql.c       SQL transactions
 *     applications.c  processes that use the SQLite extension; see application.h
 *     load.c      client threads and their rate
 *     workload.c  the clients' requests; with work_read.c, work_txn.c, work_lock.c, work_log.c,
 *                 work_queue.c, work_pop.c, work_set.c, work_news.c, work_cache.c, work_broker.c, work_copy.c,
 *                 work_sql.c, work_accounts.c, work_tenants.c, work_calls.c
 *     report.c    the HTML page and the JSON; see report.h */
#ifndef HF_JEPSEN_RUN_H
#define HF_JEPSEN_RUN_H

#include "jepsen/check.h"

#include "base/util.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/types.h>

#define HJ_VOTERS_MAX 9u
#define HJ_NODES_MAX  16u
#define HJ_NO_SHARD   UINT32_MAX
#define HJ_SHARD_TAG  "a" /* its slot moves in the first and the third split */

enum hj_workload {
    HJ_W_REGISTER = 0,
    HJ_W_APPEND,
    HJ_W_BANK,
    HJ_W_SESSION,
    HJ_W_BOUNDED,
    HJ_W_ONCE,
    HJ_W_LOCK,
    HJ_W_STREAM,
    HJ_W_QUEUE,
    HJ_W_SET,
    HJ_W_COUNTER,
    HJ_W_UNIQUE,
    HJ_W_TTL,
    HJ_W_LIST,
    HJ_W_ZSET,
    HJ_W_WAIT,
    HJ_W_GROUP,
    HJ_W_TOPIC,
    HJ_W_NEWS,
    HJ_W_CACHE,
    HJ_W_BROKER,
    HJ_W_SQL,
    HJ_W_LEDGER,
    HJ_W_COPY,
    HJ_W_TENANTS,
    HJ_W_CALLS,
    HJ_W_COUNT,
};
#define HJ_WITH_KAFKA     (1u << HJ_W_BROKER | 1u << HJ_W_COPY)
#define HJ_WITH_EXTENSION (1u << HJ_W_BANK | 1u << HJ_W_SQL | 1u << HJ_W_LEDGER | 1u << HJ_W_TENANTS)
/* The workloads that continue on a restored cluster. */
#define HJ_RESTORABLE                                                                                                  \
    (1u << HJ_W_APPEND | 1u << HJ_W_BANK | 1u << HJ_W_SET | 1u << HJ_W_COUNTER | 1u << HJ_W_SQL | 1u << HJ_W_LEDGER |  \
     1u << HJ_W_COPY)
extern const char *const hj_workload_names[HJ_W_COUNT];

enum hj_fault {
    HJ_F_KILL = 0,
    HJ_F_PAUSE,
    HJ_F_PARTITION,
    HJ_F_CLOCK,
    HJ_F_MEMBER,
    HJ_F_DISK,
    HJ_F_NET,
    HJ_F_DAMAGE,
    HJ_F_CLIENT,
    HJ_F_COUNT,
};
extern const char *const hj_fault_names[HJ_F_COUNT];

#define HJ_ACCOUNTS  12u
#define HJ_TOTAL     1200
#define HJ_RECOVER_S 20 /* default */

enum hj_restore {
    HJ_RESTORE_NONE = 0,
    HJ_RESTORE_ARCHIVE,
    HJ_RESTORE_BACKUP,
};

struct hj_options {
    unsigned workloads, faults; /* bit sets */
    double seconds, rate, quiet_s /* longest time between faults */;
    unsigned nodes /* the voters of each shard */, clients, timeout_ms;
    unsigned shards; /* to create; 0 = the cluster keeps its one shard */
    enum hj_restore restore;
    uint64_t seed;
    const char *level, *level_ms; /* read level of the register and session workloads */
    const char *server, *server_args, *tool, *library, *shims /* directory */, *dir, *cluster, *hook, *password;
    double recover_s;
    bool json, keep, use_relay, is_verbose, uses_extension;
    bool omits_atomic; /* the ledger workload sends its atomic transactions as plain ones */
    char tag[24];      /* key suffix, for a cluster that may contain keys of an earlier run; or a hash tag */
};

/* The time in nanoseconds since the run began, and a sleep until such a time, which returns false if interrupted. */
int64_t hj_now(void);
bool hj_sleep_until(int64_t time);
/* Set by SIGINT and SIGTERM, and when the run is over. */
extern atomic_bool hj_interrupted;

/* ---- cluster.c ---- */

enum hj_mode {
    HJ_MODE_NETWORK = 0, /* namespaces */
    HJ_MODE_RELAY,
    HJ_MODE_FOREIGN,
};

struct hj_node {
    unsigned number;
    char host[64];
    int port, peer_port, kafka_port, cluster_port;
    unsigned shard; /* after the last change; HJ_NO_SHARD if it is idle */
    char *dir, *log, *name, *clock_file;
    int64_t *clock_ns; /* memory-mapped offset of the node's wall clock */
    _Atomic pid_t pid; /* 0: not running; also read by the relays */
    int netns;
    bool is_paused, is_joined /* started with --join */, is_expected_dead, is_mounted /* its directory */;
    bool is_leaving;      /* its removal was requested, perhaps without effect */
    const char *crash_at; /* the crash point for its next start; see base/crashpoint.h */
    bool is_armed;        /* started with a crash point */
    bool is_hurt;         /* its disk has failed since its start, so it may stop, even later */
    bool was_damaged;     /* only then may it report a fault of its data */
    unsigned generation, starts, ends /* unrequested exits */;
};

struct hj_cluster {
    const struct hj_options *o;
    enum hj_mode mode;
    unsigned n;
    struct hj_node nodes[HJ_NODES_MAX];
    char *peers, *dir;
    bool cut[HJ_NODES_MAX][HJ_NODES_MAX]; /* from, to */
    struct hj_relays *relays;
    unsigned shard;                 /* whose leader the faults prefer */
    atomic_uint splits_max;         /* no more splits can have finished */
    unsigned held;                  /* bit set of the nodes that wait at a crash point, and may not reply */
    unsigned crashes;               /* at crash points */
    unsigned hook_did, hook_failed; /* bit sets of hook commands; see hj_hook_cannot */
    struct hf_buf troubles;         /* one per line: dead nodes, errors in logs, differing digests */
};

/* Returns a command that the hook never accepted, so that its faults did not happen, or NULL. */
const char *hj_hook_cannot(const struct hj_cluster *c);
/* Must be called before any thread is started. On failure, prints a message to stderr and returns false. */
bool hj_cluster_open(struct hj_cluster *c, const struct hj_options *o);
/* Kills the nodes of c, and describes in `to` one node for each of n shards at their addresses, without starting them.
 * `to` must be closed even if this fails. */
bool hj_cluster_replace(struct hj_cluster *c, struct hj_cluster *to, const struct hj_options *o, unsigned n);
void hj_cluster_close(struct hj_cluster *c);
bool hj_node_start(struct hj_cluster *c, struct hj_node *node);
/* True for two of three seeds, if faults are enabled. */
bool hj_has_short_journals(const struct hj_options *o);
void hj_node_kill(struct hj_cluster *c, struct hj_node *node, int signal);
void hj_node_pause(struct hj_cluster *c, struct hj_node *node, bool pause);
void hj_node_clock(struct hj_cluster *c, struct hj_node *node, int64_t offset_ns);
/* Deletes the node's data and restarts it with --join under a new name. */
bool hj_node_rejoin(struct hj_cluster *c, struct hj_node *node);
/* Applies `cut` to the links. */
void hj_cluster_links(struct hj_cluster *c);
/* Records a trouble for each node that exited unexpectedly, and restarts it. Removed nodes rejoin. */
void hj_cluster_watch(struct hj_cluster *c);
/* Records a trouble unless the nodes of each shard reach the same index and digest within the time limit. Then scans
 * the logs. */
void hj_cluster_judge(struct hj_cluster *c, double seconds);
/* Return the leader that the nodes report, or NULL: of this shard, and of c->shard. */
struct hj_node *hj_shard_leader(struct hj_cluster *c, unsigned shard);
struct hj_node *hj_cluster_leader(struct hj_cluster *c);
/* Returns true if the node is running, and detects an exit. Always false for an external cluster. */
bool hj_node_runs(struct hj_cluster *c, const struct hj_node *node);
/* Returns the number after `name` in the node's reply to a command, or -1. */
int64_t hj_node_number(const struct hj_cluster *c, const struct hj_node *node, const char *command, const char *name);
/* Formats the text that the node's current process applies incorrectly, if its build supports that (apply/wrong.h). */
void hj_node_wrong_text(const struct hj_node *node, char *text, size_t size);
/* Returns how many faults of its own data the node has logged. */
unsigned hj_node_alarms(const struct hj_node *node);
/* Returns the node's applied index, or -1 if it reports none. */
int64_t hj_node_applied(const struct hj_cluster *c, const struct hj_node *node);
void hj_remove_tree(const char *path);
/* Reads the end of a text file. */
void hj_read_end(const char *path, char *end, size_t size);
/* Returns the highest term that any node reports, or 0. */
int64_t hj_cluster_term(struct hj_cluster *c);
/* Runs a program with `input` on stdin and waits for it. Uses the network namespace netns if that is >= 0. */
bool hj_run(int netns, const char *const *argv, const char *input);
/* The same, discarding its output. */
bool hj_run_quietly(int netns, const char *const *argv);

/* ---- network.c, relay.c ---- */

/* Enters a new network namespace with a bridge. Returns false if that is not permitted. */
bool hj_network_open(struct hj_cluster *c);
void hj_network_link(struct hj_cluster *c, unsigned from, unsigned to, bool cut);
bool hj_relays_open(struct hj_cluster *c);
void hj_relays_close(struct hj_cluster *c);
void hj_relays_link(struct hj_cluster *c, unsigned from, unsigned to, bool cut);

/* Kinds of network degradation. A network may not support all; restoring it removes the delay and the rate limit. */
enum hj_quality {
    HJ_QUALITY_SLOW = 0, /* low bandwidth */
    HJ_QUALITY_DELAY,    /* delay and jitter */
    HJ_QUALITY_LOSS,     /* loss, duplication and reordering */
};
bool hj_network_degrade(struct hj_cluster *c, unsigned node, enum hj_quality how, unsigned amount);
void hj_network_restore(struct hj_cluster *c, unsigned node);
void hj_relays_degrade(struct hj_cluster *c, unsigned node, unsigned delay_ms, unsigned jitter_ms,
                       unsigned bytes_per_ms);

/* ---- disk.c ---- */

/* Mounts a small file system for each node, in a private mount namespace. Returns false if that is not permitted. */
bool hj_disks_open(struct hj_cluster *c);
void hj_disk_close(struct hj_node *node);
/* Fills the disk completely, or frees the space again. */
bool hj_disk_fill(struct hj_node *node, bool full);
/* Sets the rule for the node's disk calls (disk_shim.c); NULL restores normal behaviour. */
void hj_disk_rule(struct hj_node *node, const char *rule);
/* After the process was killed: discards some or all of its unsynced writes, and returns their number. */
unsigned hj_disk_lose(struct hj_node *node, struct hf_prng *rng);

/* ---- recorder: a history under a lock ---- */

struct hj_recorder {
    pthread_mutex_t lock;
    struct hj_history h;
};

/* ---- client.c ---- */

struct redisContext;
struct redisReply;

enum hj_fate {
    HJ_FATE_REPLY = 0, /* a reply that is not an error */
    HJ_FATE_FAILED,    /* certainly not executed: an error other than UNKNOWN, or never sent */
    HJ_FATE_UNKNOWN,   /* UNKNOWN, no reply, or a connection broken after sending */
};

enum hj_stage { HJ_STAGE_IDLE = 0, HJ_STAGE_READING, HJ_STAGE_WRITING, HJ_STAGE_COMMITTING, HJ_STAGES };

/* A client's SQLite connection; see application.h. */
struct hj_sqlite {
    struct hj_application *application; /* NULL if the client does not use the extension */
    struct redisContext *conn;
    struct hf_buf uri;
    unsigned busy_ms;
    bool is_reader;      /* no failed write delays it, or moves it away from an isolated node (R745) */
    enum hj_stage stage; /* of its explicit transaction */
    bool has_failed;     /* its last statement */
    unsigned n_commits[HJ_FATE_UNKNOWN + 1];
    atomic_bool must_commit; /* until it has, it avoids short timeouts and deferred transactions */
};

struct hj_client {
    const struct hj_cluster *cluster;
    struct hj_recorder *recorder;
    struct hf_prng rng;
    unsigned number, step; /* step is the number of clients: the next process is process + step */
    uint32_t process;
    unsigned node;        /* index of the node that it uses */
    unsigned connections; /* number of connections made so far */
    bool uses_cluster_port, is_misplaced /* it has received MOVED, and must try another node */;
    bool is_impatient; /* it always uses a short timeout */
    struct redisContext *conn;
    struct hj_sqlite sqlite;
    struct hj_kafka *kafka;   /* its connections with Kafka's protocol, or NULL; see kafka.h */
    unsigned broker;          /* 1 + the node that receives its next Kafka request; 0 = `node` */
    struct redisReply *reply; /* the last reply, valid until the next request */
    char why[128];            /* the reason for FAILED and UNKNOWN */
};

/* Returns the number of the node that receives the next request. */
static inline unsigned hj_target_of(const struct hj_client *c)
{
    return c->broker ? c->broker : c->node + 1;
}
/* Sends one command and waits for its reply. Connects if necessary. */
enum hj_fate hj_ask(struct hj_client *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Pipelines newline-separated commands of space-separated words. Returns the fate of the last one; FAILED if it and an
 * earlier one were both refused. */
enum hj_fate hj_ask_all(struct hj_client *c, const char *commands);
/* Pipelines the same, and returns the fate of the first command. hj_next reads the other replies. Once the client has
 * no connection, the remaining commands have the fate that was returned last. */
enum hj_fate hj_ask_first(struct hj_client *c, const char *commands);
/* Sends a command, whose words contain no percent sign, with one more binary argument. */
enum hj_fate hj_ask_bytes(struct hj_client *c, const char *command, struct hf_slice argument);
/* The result of one command of hj_ask_many, which pipelines n commands, one per line: its fate, its numeric reply
 * (HJ_NIL: none) and the reason for a failure. */
struct hj_answer {
    enum hj_fate fate;
    int64_t number;
    char why[128];
};
/* Reads one more message or reply from the same connection. */
enum hj_fate hj_next(struct hj_client *c);
void hj_ask_many(struct hj_client *c, const char *commands, unsigned n, struct hj_answer *answers);
/* Returns the timeout for a new connection, in milliseconds. */
unsigned hj_choose_timeout(struct hj_client *c);
bool hj_connect(struct hj_client *c);
/* Also calls hj_kafka_close. */
void hj_disconnect(struct hj_client *c);
void hj_kafka_close(struct hj_client *c);
/* Switches to another node for the next request. */
void hj_move(struct hj_client *c);
/* Sends a command without a client. Returns the reply, or NULL. */
struct redisReply *hj_node_reply(const struct hj_node *node, const char *password, int timeout_ms, const char *command);
/* The same, but it returns the reply as text (a bulk string, status or number; for a map, its numbers
 * as lines NAME:NUMBER), or NULL. The caller frees it. */
char *hj_ask_node(const struct hj_node *node, const char *password, int timeout_ms, const char *command);

/* Returns the members known to this node as " name=role name=role", or NULL. The caller frees it. */
char *hj_member_roles(const struct hj_node *node, const char *password);

/* ---- load.c, workload.c ---- */

struct hj_load {
    const struct hj_options *o;
    struct hj_cluster *cluster;
    struct hj_recorder recorders[HJ_W_COUNT];
    struct hj_shared *shared[HJ_W_COUNT];
    pthread_t *threads;
    struct hj_worker *workers;
    struct hj_application *applications;
    unsigned n_threads, n_applications /* that are running */;
    atomic_bool is_over;
    atomic_ulong answered;
};

void hj_load_init(struct hj_load *l, const struct hj_options *o, struct hj_cluster *cluster);
/* Creates the data that the workloads need. Returns false if that has failed. */
bool hj_load_prepare(struct hj_load *l);
/* In place of that, on a restored cluster: continues the histories of `earlier` (see hj_history_rewind), and reads all
 * their keys. */
void hj_load_resume(struct hj_load *l, const struct hj_load *earlier, int64_t from, int64_t until);
bool hj_load_start(struct hj_load *l);
void hj_load_stop(struct hj_load *l);
/* Performs the final reads with one client, after the others have stopped. */
void hj_load_finish(struct hj_load *l);
void hj_load_free(struct hj_load *l);
/* Adds the note to every history. */
void hj_load_note(struct hj_load *l, enum hj_note_kind kind, const char *fault, const char *text);

struct hj_shared;
struct hj_shared *hj_workload_shared(enum hj_workload w, const struct hj_options *o, struct hj_recorder *recorder);
void hj_workload_free(struct hj_shared *s);
bool hj_workload_prepare(enum hj_workload w, struct hj_shared *s, struct hj_client *c);
/* Performs one operation (a few for lock and once). */
void hj_workload_step(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
/* Performs the final reads, retrying no later than `until`. */
void hj_workload_finish(enum hj_workload w, struct hj_shared *s, struct hj_client *c, int64_t until);

/* Workload cache: the values that a client has cached, by key slot. */
#define HJ_CACHED 8u
struct hj_cache {
    struct hj_client told; /* the connection that receives invalidations */
    unsigned connections;  /* the client's count when tracking began */
    char keys[HJ_CACHED][64];
    bool kept[HJ_CACHED], is_asked[HJ_CACHED] /* and not invalidated since */;
    int64_t values[HJ_CACHED], versions[HJ_CACHED];
};

/* Workloads broker and copy: one instance of a producer. */
#define HJ_PRODUCER_TOPICS 4u
struct hj_producer {
    int64_t instance; /* 0 = it must be initialized */
    int64_t id, txn /* 0 = none is open */;
    int16_t epoch;
    int32_t sequences[HJ_PRODUCER_TOPICS];
    unsigned joined; /* bit set of the transaction's topics and group */
};

/* A client's state between its steps. */
struct hj_worker {
    struct hj_load *load;
    enum hj_workload workload;
    unsigned rank; /* among the workers of its workload, of which there are at least two */
    struct hj_client client;
    int64_t last_value[8];
    int64_t token;            /* session: what it has seen */
    int64_t session, seq;     /* once, stream, queue, list, zset: 0 = none yet */
    int64_t held, held_until; /* lock: token, queue: claim; 0 = none */
    int64_t lease;            /* lock: 0 = none */
    bool is_held_by_lease;
    int64_t element, place; /* queue: the claimed element and its position */
    struct hj_cache cache;
    struct hj_producer idempotent, transactional;
    struct hj_committer {
        int64_t group;     /* 0 = it needs a new one */
        unsigned leader;   /* 1 + the node that has last named itself as the leader; 0 = none */
        unsigned given_up; /* 1 + the node at which the outcome of the last commit is unknown; 0 = none */
    } committer;
    struct hj_copier {
        struct hj_producer producer;
        unsigned partition;
        int64_t next; /* the offset that the group has committed */
    } copier;
    struct hj_login {
        unsigned tenant;
        unsigned connections; /* the client's count at the login; 0 = it has failed */
        int64_t life, realm;
    } login;
    char name[64];
    int64_t subscription; /* news: 0 = it publishes */
    unsigned slot, connections /* stream, news: the client's count when its process or subscription began */;
};

/* ---- faults.c ---- */

enum hj_damage {
    HJ_DAMAGE_FILE = 0,
    HJ_DAMAGE_APPLY,
    HJ_DAMAGE_DISK, /* the disk is empty, or an older copy */
    HJ_DAMAGES,
};

struct hj_faults {
    struct hj_cluster *cluster;
    struct hj_load *load;
    const struct hj_options *o;
    struct hf_prng rng;
    unsigned fired[HJ_F_COUNT];
    unsigned lost_writes, stopped /* by a failing disk */;
    unsigned damaged[HJ_DAMAGES], repaired[HJ_DAMAGES];
    unsigned client_kills, client_pauses, client_disconnections; /* during a transaction */
    struct hj_shards *shards;                                    /* NULL without --shards */
    int64_t term;
    unsigned elections[HJ_F_COUNT]; /* faults during which a new term began */
};

/* Returns the number of faults of this kind during which a new term began. */
unsigned hj_elections(const struct hj_faults *f, const char *fault);
/* Injects faults until `until` has passed and each kind has occurred, or until interrupted. Ends all faults. */
void hj_faults_run(struct hj_faults *f, int64_t until);

/* ---- fault_shard.c ---- */

/* Changes begin until that time has passed, all shards exist, and a replica has moved. */
struct hj_shards *hj_shards_open(struct hj_faults *f, int64_t until);
void hj_shards_close(struct hj_shards *s);
/* Does whatever is due. It must be called often, by the main thread. */
void hj_shards_advance(struct hj_shards *s);
/* Completes the current change, and begins no other until hj_shards_resume. Sets the shard of each node, and replaces
 * the cluster's current shard if that does not exist yet. Records a trouble and returns false after a stall. */
bool hj_shards_suspend(struct hj_shards *s);
void hj_shards_resume(struct hj_shards *s);
/* After the other faults: completes the changes, checks their result, and sets the shard of each node. */
void hj_shards_finish(struct hj_shards *s);
/* After the load: records a trouble if a shard still stores keys of another. */
void hj_shards_judge(struct hj_cluster *c);
/* See hj_elections. */
unsigned hj_shards_elections(const struct hj_shards *s, const char *fault);
void hj_shards_describe(const struct hj_shards *s, struct hf_buf *out);
/* Returns a text that names a step of a split in which nothing was killed, or NULL. */
const char *hj_shards_doubt(struct hj_shards *s);

/* ---- restore.c ---- */

struct hj_restored {
    int64_t from, until; /* the instant of the restored point is between these */
    unsigned n_points;   /* that were made */
};

/* Begins to make restore points. On failure, prints a message and returns NULL. */
struct hj_points *hj_points_open(struct hj_cluster *c);
/* After the faults: waits until a point can be restored, and makes no more. */
void hj_points_finish(struct hj_points *p);
/* Replaces the cluster with `to`, which is restored from a random point and started with these options. Records a
 * trouble if that fails. */
bool hj_points_restore(struct hj_points *p, const struct hj_options *o, struct hj_cluster *to, struct hj_restored *out);
void hj_points_close(struct hj_points *p);

/* ---- report.c ---- */

struct hj_outcome_of_run {
    const struct hj_options *o;     /* NULL if the histories came from files */
    const struct hj_faults *faults; /* likewise */
    const struct hj_history *histories[HJ_W_COUNT];
    struct hj_verdict verdicts[HJ_W_COUNT];
    uint32_t n;
    struct hj_availability availability;
    struct hj_verdict available;
    const char *troubles;                     /* "" when none */
    const char *setting;                      /* a one-line description of the run */
    const char *doubt;                        /* why the run proves less than was requested, or NULL */
    const struct hj_outcome_of_run *restored; /* of the restored cluster, or NULL */
    bool is_valid, is_undecided;
};
void hj_report_html(const struct hj_outcome_of_run *r, struct hf_buf *out);
void hj_report_json(const struct hj_outcome_of_run *r, struct hf_buf *out);

/* ---- verdict.c ---- */

enum {
    HJ_EXIT_VALID = 0,
    HJ_EXIT_INVALID = 1,
    HJ_EXIT_UNDECIDED = 2,
    HJ_EXIT_USE = 64,
    HJ_EXIT_BROKEN = 70,
};

/* Fills in the remaining fields from the histories and the troubles. */
void hj_judge(struct hj_outcome_of_run *r, double recover_s);
void hj_outcome_free(struct hj_outcome_of_run *r);
/* h may be NULL. */
void hj_print_verdict(FILE *to, const char *name, const struct hj_history *h, const struct hj_verdict *v);
/* Prints the verdict, ending with a one-line summary, and returns the exit code. */
int hj_tell(const struct hj_outcome_of_run *r);

/* ---- course.c, again.c: these return the exit code ---- */

int hj_run_course(const struct hj_options *o);
int hj_check_files(int n, char **paths);
/* Writes the report for the saved histories of one run to stdout. */
int hj_draw_files(int n, char **paths);
/* key may be NULL. */
int hj_print_edn(const char *path, const char *key);

#endif
