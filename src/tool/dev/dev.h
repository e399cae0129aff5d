/* dev.h: declarations shared by the files of `holdfast dev`, which runs a cluster on the loopback interface. The
 * directory DIR contains cluster.conf, which records the ports, and DIR/nodeN with the data, log and pid of each node.
 * Clusters created by deploy/cluster in earlier releases have the same layout. Single-threaded; all calls block. */
#ifndef HF_DEV_DEV_H
#define HF_DEV_DEV_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define HF_DEV_NODES_MAX    100u /* including removed ones; each kind of port has a range of this size */
#define HF_DEV_PORT_DEFAULT 7379u
#define HF_DEV_PATH_BYTES   4096
#define HF_DEV_DELAY_MS_MAX 1000u
#define HF_DEV_SHARDS_MAX   16u

struct hf_dev {
    const char *called;                       /* the name of this program in messages */
    char server[HF_DEV_PATH_BYTES];           /* the path of holdfastd */
    char dir[HF_DEV_PATH_BYTES];              /* absolute, without links */
    int64_t base_port;                        /* the client port of node 1; -1 = not known yet */
    int64_t peer_port;                        /* the peer port of node 1; -1 = not chosen yet */
    uint32_t formed, added;                   /* the numbers of initial and of added nodes; 0 = no cluster */
    bool is_learner[HF_DEV_NODES_MAX + 1];    /* by node: it was added with --learner */
    uint32_t delays_ms[HF_DEV_NODES_MAX + 1]; /* by node: its --delay; 0 = none */
    uint32_t shards;                          /* of --shards; 0 = one, and no node has a machine */
    uint32_t machines[HF_DEV_NODES_MAX + 1];  /* by node: the first node of its machine; 0 = it has no such setting */
    bool has_free_ports;                      /* created with --free-ports */
    uint32_t blocks[HF_DEV_NODES_MAX + 1];    /* by node, with --free-ports: its first port; 0 = not chosen yet */
    bool wants_json;                          /* stdout has only the final status */
};

static inline uint32_t hf_dev_nodes(const struct hf_dev *d)
{
    return d->formed + d->added;
}

/* The first node of the machine of node n. */
static inline uint32_t hf_dev_machine(const struct hf_dev *d, uint32_t n)
{
    return d->machines[n] != 0 ? d->machines[n] : n;
}

/* A founder is known by its number, and any other node as "node" and its number. */
static inline const char *hf_dev_name_prefix(const struct hf_dev *d, uint32_t n)
{
    return n <= d->formed ? "" : "node";
}

/* Prints the message on stderr after the name of the program, and returns false. */
bool hf_dev_fail(const struct hf_dev *d, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Prints a line of progress on stdout, unless JSON is wanted. */
void hf_dev_say(const struct hf_dev *d, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* ---- saved.c: the directory -------------------------------------------------------------------------- */

/* Sets d->dir from the path that the user gave, which need not exist. */
bool hf_dev_find_dir(struct hf_dev *d, const char *path);
/* Loads cluster.conf. A missing file is not an error; `formed` then stays 0. */
bool hf_dev_load(struct hf_dev *d);
bool hf_dev_save(const struct hf_dev *d);
/* Serializes commands that make changes, by locking DIR/.lock until the process exits. */
bool hf_dev_lock(const struct hf_dev *d);
/* If there is no cluster, removes the files that a failed command has created, and DIR too if it is then empty. */
void hf_dev_leave(const struct hf_dev *d);
/* Creates a directory and its missing parents. */
bool hf_dev_make_dir(const struct hf_dev *d, const char *path);
/* Deletes a directory recursively. A missing one is not an error. */
bool hf_dev_delete_dir(const struct hf_dev *d, const char *path);

/* ---- port.c ------------------------------------------------------------------------------------------ */

enum hf_dev_port {
    HF_DEV_CLIENT,
    HF_DEV_TLS,
    HF_DEV_CLUSTER,
    HF_DEV_HTTP,
    HF_DEV_KAFKA,
    HF_DEV_SQL,
    HF_DEV_RELAY,
    HF_DEV_PEER,
    HF_DEV_PORT_KINDS
};
uint32_t hf_dev_port(const struct hf_dev *d, uint32_t n, enum hf_dev_port kind);
/* Checks that the ports of all nodes are in range, and chooses those that are not chosen yet. */
bool hf_dev_check_ports(struct hf_dev *d);
/* For a new cluster without --base-port: chooses the default ports or, if they are in use, the next free ones, and
 * reports that. */
void hf_dev_choose_base_port(struct hf_dev *d, uint32_t nodes);
/* Whether a server could listen on this port. */
bool hf_dev_is_port_free(uint32_t port);
/* Whether the ports of node n are free. Those for Kafka and SQL clients are required only with --free-ports. */
bool hf_dev_check_free(const struct hf_dev *d, uint32_t n);
/* Finds the directory of a running local cluster that uses this port; 0 matches any port. */
bool hf_dev_find_other(uint32_t port, char *out, size_t size);

/* ---- reserve.c --------------------------------------------------------------------------------------- */

/* Chooses ports for each node that has none. They stay reserved if this process saves the cluster. */
bool hf_dev_reserve_ports(struct hf_dev *d);
/* Call it before deleting cluster.conf. */
void hf_dev_release_ports(const struct hf_dev *d);

/* ---- process.c: the processes of the nodes ----------------------------------------------------------- */

/* Sets d->server to $HOLDFASTD, or to holdfastd next to this program. hf_dev_need_server checks that it exists. */
void hf_dev_find_server(struct hf_dev *d);
bool hf_dev_need_server(const struct hf_dev *d);
/* Reads the start of a small file as a C string. Returns its length, or 0 if the file cannot be read. */
size_t hf_dev_read(const char *path, char *out, size_t size);
/* Returns 0 if node n is not running. */
pid_t hf_dev_pid(const struct hf_dev *d, uint32_t n);
bool hf_dev_is_alive(pid_t pid);
bool hf_dev_is_paused(pid_t pid);
/* Whether node n is running and listens on an optional port: HF_DEV_KAFKA or HF_DEV_SQL. */
bool hf_dev_serves(const struct hf_dev *d, uint32_t n, enum hf_dev_port kind);
/* Whether the server binary has been rebuilt since this process started. */
bool hf_dev_is_outdated(const struct hf_dev *d, pid_t pid);
/* Whether node n was removed from the cluster (holdfast member remove). It has then stopped and will not start
 * again. */
bool hf_dev_is_removed(const struct hf_dev *d, uint32_t n);
/* Starts node n in its own session, so that it outlives the terminal. */
bool hf_dev_launch(const struct hf_dev *d, uint32_t n);
void hf_dev_forget_pid(const struct hf_dev *d, uint32_t n);
/* Requests a clean shutdown, even of a paused node. */
void hf_dev_stop(pid_t pid);
bool hf_dev_wait_until_gone(pid_t pid, uint32_t seconds);
/* Prints the last log lines of a node that has exited on stderr. */
void hf_dev_print_last_words(const struct hf_dev *d, uint32_t n);
/* Runs `holdfast WORDS...`, discarding its output but not its errors. `words` ends with NULL. */
bool hf_dev_run_tool(const struct hf_dev *d, const char *const *words);

/* ---- delay.c ----------------------------------------------------------------------------------------- */

/* Starts the relay for node n. Returns a descriptor for the node to inherit, or -1 after printing an error. The relay
 * ends when the last copy of that descriptor is closed. */
int hf_dev_start_relay(const struct hf_dev *d, uint32_t n);

/* ---- ask.c: the status of the nodes ------------------------------------------------------------------ */

struct hf_dev_info {
    char role[32], term[24], commit[24], applied[24], shard[8], problem[256];
    bool is_ready, is_idle;
};
/* Returns false if node n does not report its status. A wrong password is reported on stderr once. */
bool hf_dev_ask(const struct hf_dev *d, uint32_t n, struct hf_dev_info *out);
/* Waits until node n answers. Prints an error and returns false on failure. */
bool hf_dev_wait_for_node(const struct hf_dev *d, uint32_t n);
/* Returns the number of the leader once it answers a read. Returns 0 after a minute, without printing an error. */
uint32_t hf_dev_wait_for_leader(const struct hf_dev *d);
/* Returns the leader of shard 0. Waits a few seconds for an election if a node runs, and then returns 0. */
uint32_t hf_dev_find_first_leader(const struct hf_dev *d);
/* Waits until node n is ready and has applied everything that the leader had committed when the node returned, or
 * until the cluster lists it as idle. */
bool hf_dev_wait_until_caught_up(const struct hf_dev *d, uint32_t n, char *why, size_t why_size);
/* Waits until node n is a member with this role: "voter" or "learner". */
bool hf_dev_wait_for_role(const struct hf_dev *d, uint32_t n, const char *role);
/* Waits until node n is at the newest feature level that it supports. */
bool hf_dev_wait_for_level(const struct hf_dev *d, uint32_t n);
/* Sleeps between two polls. */
void hf_dev_wait_a_moment(void);

/* ---- the commands, which return exit codes --------------------------------------------------------------- */

/* run.c */
/* Saves the cluster, and starts those of its nodes from `first` on that are not running. */
bool hf_dev_start_missing(const struct hf_dev *d, uint32_t first);
int hf_dev_up(struct hf_dev *d, bool is_new, bool splits);
int hf_dev_down(const struct hf_dev *d);
int hf_dev_wipe(const struct hf_dev *d);
int hf_dev_kill(const struct hf_dev *d, uint32_t n);
int hf_dev_pause(const struct hf_dev *d, uint32_t n);
int hf_dev_resume(const struct hf_dev *d, uint32_t n);
int hf_dev_start(const struct hf_dev *d, uint32_t n);
int hf_dev_restart(const struct hf_dev *d, uint32_t n);
int hf_dev_logs(const struct hf_dev *d, uint32_t n, bool follow);
/* status.c */
int hf_dev_status(const struct hf_dev *d);
/* change.c */
int hf_dev_add(struct hf_dev *d, bool is_learner, uint32_t delay_ms);
/* Options for `holdfast restore`; NULL = not given. */
struct hf_dev_source {
    const char *key_file, *history, *at, *index, *before;
    char point_history[33], point_index[32]; /* for hf_dev_count_shards */
};
/* Returns the number of shards in a backup or an archive, or 0 after printing an error. For several shards of an
 * archive, it changes *source to name their restore point. */
uint32_t hf_dev_count_shards(const struct hf_dev *d, const char *file, struct hf_dev_source *source);
int hf_dev_restore(struct hf_dev *d, const char *file, uint32_t shards, const struct hf_dev_source *source);
int hf_dev_rolling_restart(const struct hf_dev *d);
/* shards.c */
/* Adds the nodes for this number of shards to *d, without starting them. */
bool hf_dev_plan_shards(struct hf_dev *d, uint32_t shards);
/* Waits until every running node has caught up or is idle. Prints an error on failure. */
bool hf_dev_wait_for_all(const struct hf_dev *d);
/* Runs holdfast rebalance for d->shards. */
bool hf_dev_split(const struct hf_dev *d, uint32_t leader);
/* Records the nodes of another machine in *d, without starting them. */
bool hf_dev_plan_machine(struct hf_dev *d);
int hf_dev_add_machine(struct hf_dev *d);

#endif
