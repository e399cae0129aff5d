/* run.h: the runner's parts. The main thread starts the nodes and makes the faults; client threads make the histories.
 *
 *     main.c      options
 *     course.c    a run from beginning to end
 *     verdict.c   what it says of the histories, in lines and as exit code
 *     again.c     histories of earlier runs
 *     cluster.c   nodes of ours (processes), or somebody's cluster (addresses and a hook script)
 *     network.c   a private network with one namespace per node; links are cut per direction
 *     relay.c     the same with relays on loopback, where namespaces are not allowed
 *     disk.c      disks that fail, fill up and lose what was not synced
 *     damage.c    one damaged place in a file
 *     faults.c    what goes wrong, and when; with fault_disk.c, fault_damage.c, fault_net.c, fault_member.c
 *     client.c    connections, and what a reply means for the history
 *     load.c      client threads and their pace
 *     workload.c  what clients ask for; with work_read.c, work_txn.c, work_lock.c, work_log.c,
 *                 work_queue.c, work_pop.c, work_set.c, work_news.c, work_cache.c
 *     report.c    the page, the JSON; see report.h */
#ifndef HF_JEPSEN_RUN_H
#define HF_JEPSEN_RUN_H

#include "jepsen/check.h"

#include "base/util.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/types.h>

#define HJ_NODES_MAX 9u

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
    HJ_W_COUNT,
};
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
    HJ_F_COUNT,
};
extern const char *const hj_fault_names[HJ_F_COUNT];

#define HJ_ACCOUNTS  12u
#define HJ_TOTAL     1200
#define HJ_RECOVER_S 20 /* unless told otherwise */

struct hj_options {
    unsigned workloads, faults; /* bits */
    double seconds, rate, quiet_s /* longest time between faults */;
    unsigned nodes, clients, timeout_ms;
    uint64_t seed;
    const char *level, *level_ms; /* of reads in register and session */
    const char *server, *server_args, *shims /* folder */, *dir, *cluster, *hook, *password;
    double recover_s;
    bool json, keep, use_relay, is_verbose;
    char tag[24]; /* ends the names of keys in a cluster that may have those of an earlier run */
};

/* Nanoseconds since the run began, and sleeping until then; stops early (false) when the run is to end. */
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
    int port, peer_port;
    char *dir, *log, *name, *clock_file;
    int64_t *clock_ns; /* mapped: what the node's wall clock is off by */
    _Atomic pid_t pid; /* 0: not running; relays look at it */
    int netns;
    bool is_paused, is_joined /* came with --join */, is_expected_dead, is_mounted /* its folder */;
    bool is_leaving;      /* somebody was asked to remove it, perhaps in vain */
    const char *crash_at; /* name of a point in the server's code, for its next start; see base/crashpoint.h */
    bool is_armed;        /* it was started with one */
    bool is_hurt;         /* since its start its disk has failed it: it may stop, also a while later */
    bool was_damaged;     /* only then may it report a fault of its data */
    unsigned generation, starts, ends /* by itself */;
};

struct hj_cluster {
    const struct hj_options *o;
    enum hj_mode mode;
    unsigned n;
    struct hj_node nodes[HJ_NODES_MAX];
    char *peers, *dir;
    bool cut[HJ_NODES_MAX][HJ_NODES_MAX]; /* from, to */
    struct hj_relays *relays;
    unsigned crashes;               /* at such points */
    unsigned hook_did, hook_failed; /* which words; see hj_hook_cannot */
    struct hf_buf troubles;         /* lines: nodes that died, complaints in logs, digests that differ */
};

/* A word that the hook never understood, whose faults did not happen therefore; NULL. */
const char *hj_hook_cannot(const struct hj_cluster *c);
/* Before any thread is started. False with a message on stderr. */
bool hj_cluster_open(struct hj_cluster *c, const struct hj_options *o);
void hj_cluster_close(struct hj_cluster *c);
bool hj_node_start(struct hj_cluster *c, struct hj_node *node);
/* With two seeds of three, when there are faults. */
bool hj_has_short_journals(const struct hj_options *o);
void hj_node_kill(struct hj_cluster *c, struct hj_node *node, int signal);
void hj_node_pause(struct hj_cluster *c, struct hj_node *node, bool pause);
void hj_node_clock(struct hj_cluster *c, struct hj_node *node, int64_t offset_ns);
/* Its data goes; it comes back by --join under a new name. */
bool hj_node_rejoin(struct hj_cluster *c, struct hj_node *node);
/* Makes the links as `cut` says. */
void hj_cluster_links(struct hj_cluster *c);
/* Nodes that ended without being told to: a trouble each; they are started again. Who was removed joins anew. */
void hj_cluster_watch(struct hj_cluster *c);
/* All nodes at the same index with the same digest, within the time; else a trouble. Then the logs are read. */
void hj_cluster_judge(struct hj_cluster *c, double seconds);
/* The node that leads, as far as anyone says; NULL. */
struct hj_node *hj_cluster_leader(struct hj_cluster *c);
/* Whether it runs; one that has ended is noticed. False also for a cluster that is not ours. */
bool hj_node_runs(struct hj_cluster *c, const struct hj_node *node);
/* The number that follows `name` in the node's answer to a command; -1 if there is none. */
int64_t hj_node_number(const struct hj_cluster *c, const struct hj_node *node, const char *command, const char *name);
/* The text that the node's present process applies wrongly, if it was built for that (apply/wrong.h). */
void hj_node_wrong_text(const struct hj_node *node, char *text, size_t size);
/* How many faults of its own data the node has logged. */
unsigned hj_node_alarms(const struct hj_node *node);
/* The index that it has applied, -1: it does not tell. */
int64_t hj_node_applied(const struct hj_cluster *c, const struct hj_node *node);
void hj_remove_tree(const char *path);
/* The highest term that anyone knows of; 0: nobody says. */
int64_t hj_cluster_term(struct hj_cluster *c);
/* Runs a program and waits; in this network namespace when netns >= 0, with this text as its input. */
bool hj_run(int netns, const char *const *argv, const char *input);
/* Without what it prints. */
bool hj_run_quietly(int netns, const char *const *argv);

/* ---- network.c, relay.c ---- */

/* Enters a new network namespace with a bridge; false when that is not allowed. */
bool hj_network_open(struct hj_cluster *c);
void hj_network_link(struct hj_cluster *c, unsigned from, unsigned to, bool cut);
bool hj_relays_open(struct hj_cluster *c);
void hj_relays_close(struct hj_cluster *c);
void hj_relays_link(struct hj_cluster *c, unsigned from, unsigned to, bool cut);

/* Networks that are slow or lose packets: what this one can do, and all back to normal (delay_ms 0, kbit 0). */
enum hj_quality {
    HJ_QUALITY_SLOW = 0, /* few bytes a second */
    HJ_QUALITY_DELAY,    /* late and unsteady */
    HJ_QUALITY_LOSS,     /* lost, twice, out of order */
};
bool hj_network_degrade(struct hj_cluster *c, unsigned node, enum hj_quality how, unsigned amount);
void hj_network_restore(struct hj_cluster *c, unsigned node);
void hj_relays_degrade(struct hj_cluster *c, unsigned node, unsigned delay_ms, unsigned jitter_ms,
                       unsigned bytes_per_ms);

/* ---- disk.c ---- */

/* A file system of its own for each node, of limited size; in a mount namespace of ours. False: not allowed. */
bool hj_disks_open(struct hj_cluster *c);
void hj_disk_close(struct hj_node *node);
/* Fills it to the last byte, or makes room again. */
bool hj_disk_fill(struct hj_node *node, bool full);
/* What its calls do from now on (disk_shim.c); NULL: what they should. */
void hj_disk_rule(struct hj_node *node, const char *rule);
/* After its process was killed: what it had not synced is lost, or some of it. How many writes. */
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
    HJ_FATE_REPLY = 0, /* an answer that is no error */
    HJ_FATE_FAILED,    /* surely not done: an error other than UNKNOWN, or never sent */
    HJ_FATE_UNKNOWN,   /* UNKNOWN, no answer, connection broken after sending */
};

struct hj_client {
    const struct hj_cluster *cluster;
    struct hj_recorder *recorder;
    struct hf_prng rng;
    unsigned number, step; /* number of the client, and of all clients: the next process is process + step */
    uint32_t process;
    unsigned node;        /* index of the node it talks to */
    unsigned connections; /* how many there were */
    struct redisContext *conn;
    struct redisReply *reply; /* the last, until the next request */
    char why[128];            /* of FAILED and UNKNOWN */
};

/* One command of n words; NULL len: texts. Connects when needed. */
enum hj_fate hj_ask(struct hj_client *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Words in one text, separated by blanks, several commands separated by newlines, sent together. The fate is that of
 * the last; FAILED when an earlier one was refused and the last too. */
enum hj_fate hj_ask_all(struct hj_client *c, const char *commands);
/* n commands, one a line, sent together, the fate of each by itself, with its number (HJ_NIL: none) and why. */
struct hj_answer {
    enum hj_fate fate;
    int64_t number;
    char why[128];
};
/* One more message or reply on the same connection. */
enum hj_fate hj_next(struct hj_client *c);
void hj_ask_many(struct hj_client *c, const char *commands, unsigned n, struct hj_answer *answers);
bool hj_connect(struct hj_client *c);
void hj_disconnect(struct hj_client *c);
/* Another node, for the next request. */
void hj_move(struct hj_client *c);
/* An answer outside of a client: text of the reply (bulk, status or number; of a map, its numbers as lines
 * NAME:NUMBER), to be freed; NULL. */
char *hj_ask_node(const struct hj_node *node, const char *password, int timeout_ms, const char *command);

/* Members as this node knows them, " name=role name=role", to be freed; NULL. */
char *hj_member_roles(const struct hj_node *node, const char *password);

/* ---- load.c, workload.c ---- */

struct hj_load {
    const struct hj_options *o;
    struct hj_cluster *cluster;
    struct hj_recorder recorders[HJ_W_COUNT];
    struct hj_shared *shared[HJ_W_COUNT];
    pthread_t *threads;
    struct hj_worker *workers;
    unsigned n_threads;
    atomic_bool is_over;
    atomic_ulong answered;
};

void hj_load_init(struct hj_load *l, const struct hj_options *o, struct hj_cluster *cluster);
/* Prepares (bank), then starts the clients. False when preparing failed. */
bool hj_load_start(struct hj_load *l);
void hj_load_stop(struct hj_load *l);
/* The last reads, one client, after the clients stopped. */
void hj_load_finish(struct hj_load *l);
void hj_load_free(struct hj_load *l);
/* The note goes into every history. */
void hj_load_note(struct hj_load *l, enum hj_note_kind kind, const char *fault, const char *text);

struct hj_shared;
struct hj_shared *hj_workload_shared(enum hj_workload w, const struct hj_options *o, struct hj_recorder *recorder);
void hj_workload_free(struct hj_shared *s);
bool hj_workload_prepare(enum hj_workload w, struct hj_shared *s, struct hj_client *c);
/* One operation (lock and once: a few). */
void hj_workload_step(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker);
/* The last reads, as far as they succeed until then. */
void hj_workload_finish(enum hj_workload w, struct hj_shared *s, struct hj_client *c, int64_t until);

/* cache: what a client keeps of its keys, by their slots. */
#define HJ_CACHED 8u
struct hj_cache {
    struct hj_client told; /* is told of changes */
    unsigned connections;  /* of the client, when it began to track */
    char keys[HJ_CACHED][64];
    bool kept[HJ_CACHED], is_asked[HJ_CACHED] /* and nothing was told of it since */;
    int64_t values[HJ_CACHED], versions[HJ_CACHED];
};

/* What a client remembers between its steps. */
struct hj_worker {
    struct hj_load *load;
    enum hj_workload workload;
    unsigned rank; /* among those of its workload, of which there are two at least */
    struct hj_client client;
    int64_t last_value[8];
    int64_t token;            /* session: what it has seen */
    int64_t session, seq;     /* once, stream, queue, list, zset: 0 = none yet */
    int64_t held, held_until; /* lock: token, queue: claim; 0 = none */
    int64_t lease;            /* lock: 0 = none */
    bool is_held_by_lease;
    int64_t element, place; /* queue: what it works on, and where that is */
    struct hj_cache cache;
    char name[64];
    int64_t subscription; /* news: 0 = it publishes */
    unsigned slot, connections /* stream, news: of the client, when its process or subscription began */;
};

/* ---- faults.c ---- */

enum hj_damage {
    HJ_DAMAGE_FILE = 0,
    HJ_DAMAGE_APPLY,
    HJ_DAMAGE_DISK, /* it is empty, or an older copy */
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
    int64_t term;
    unsigned elections[HJ_F_COUNT]; /* faults during which a new term began */
};

/* During how many faults of this kind a new term began. */
unsigned hj_elections(const struct hj_faults *f, const char *fault);
/* Until `until` and each kind has happened, or interrupted; everything is healed at the end. */
void hj_faults_run(struct hj_faults *f, int64_t until);

/* ---- report.c ---- */

struct hj_outcome_of_run {
    const struct hj_options *o;     /* NULL: drawn from files */
    const struct hj_faults *faults; /* likewise */
    const struct hj_history *histories[HJ_W_COUNT];
    struct hj_verdict verdicts[HJ_W_COUNT];
    uint32_t n;
    struct hj_availability availability;
    struct hj_verdict available;
    const char *troubles; /* "" when none */
    const char *setting;  /* how it was run, one line */
    const char *doubt;    /* why it shows less than was asked for; NULL */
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

/* From the histories and the troubles to everything else. */
void hj_judge(struct hj_outcome_of_run *r, double recover_s);
void hj_outcome_free(struct hj_outcome_of_run *r);
/* h may be NULL. */
void hj_print_verdict(FILE *to, const char *name, const struct hj_history *h, const struct hj_verdict *v);
/* The whole verdict, the last line of which says it in one; the exit code. */
int hj_tell(const struct hj_outcome_of_run *r);

/* ---- course.c, again.c: they return the exit code ---- */

int hj_run_course(const struct hj_options *o);
int hj_check_files(int n, char **paths);
/* The report of histories of one run, to stdout. */
int hj_draw_files(int n, char **paths);
/* key may be NULL. */
int hj_print_edn(const char *path, const char *key);

#endif
