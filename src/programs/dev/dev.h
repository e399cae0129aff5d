/* dev.h: what the files of `holdfast dev` share: a cluster on this machine's loopback. Its directory DIR has the file
 * cluster.conf, which remembers the ports, and DIR/nodeN with the data, the log and the pid of each node. Clusters that
 * deploy/cluster of earlier releases made look the same. One thread; everything blocks. */
#ifndef HF_DEV_DEV_H
#define HF_DEV_DEV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define HF_DEV_NODES_MAX    100u /* also those that were removed: as many ports are kept for each kind of client */
#define HF_DEV_PORT_DEFAULT 7379u
#define HF_DEV_PATH_BYTES   4096

struct hf_dev {
    const char *called;             /* how the user names this program, for messages */
    char server[HF_DEV_PATH_BYTES]; /* the program of a node */
    char dir[HF_DEV_PATH_BYTES];    /* absolute, without links */
    int64_t base_port;              /* of node 1's clients; -1 = not known yet */
    int64_t peer_port;              /* of node 1's peers; -1 = not chosen yet */
    uint32_t formed, added;         /* the first nodes formed the cluster, the others joined it; 0 = there is none */
};

static inline uint32_t hf_dev_nodes(const struct hf_dev *d)
{
    return d->formed + d->added;
}

/* Says it on stderr behind the name of the program. Returns false. */
bool hf_dev_fail(const struct hf_dev *d, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* ---- saved.c: what DIR remembers --------------------------------------------------------------------- */

/* Makes d->dir of a path as the user gave it, of which nothing has to exist. */
bool hf_dev_find_dir(struct hf_dev *d, const char *path);
/* Fills in what cluster.conf says. A file that is missing is no failure: formed stays 0. */
bool hf_dev_load(struct hf_dev *d);
bool hf_dev_save(const struct hf_dev *d);
/* One command that changes something at a time: holds DIR/.lock until this process ends. */
bool hf_dev_lock(const struct hf_dev *d);
/* Where there is no cluster, takes away what a command has made before it could not go on: DIR as well, when it is
 * empty. */
void hf_dev_leave(const struct hf_dev *d);
/* DIR and what is above it. */
bool hf_dev_make_dir(const struct hf_dev *d, const char *path);
/* With all that is in it. A directory that is not there is no failure. */
bool hf_dev_delete_dir(const struct hf_dev *d, const char *path);

/* ---- port.c ------------------------------------------------------------------------------------------ */

enum hf_dev_port { HF_DEV_CLIENT, HF_DEV_TLS, HF_DEV_CLUSTER, HF_DEV_HTTP, HF_DEV_PEER };
uint32_t hf_dev_port(const struct hf_dev *d, uint32_t n, enum hf_dev_port kind);
/* Whether the ports of all nodes fit, with peer ports chosen where there are none. */
bool hf_dev_check_ports(struct hf_dev *d);
/* For a new cluster of which nobody said where: the default ports or, where others have them, the next ones. Says so.
 */
void hf_dev_choose_base_port(struct hf_dev *d, uint32_t nodes);
/* Whether nobody else listens where node n will. */
bool hf_dev_check_free(const struct hf_dev *d, uint32_t n);
/* The directory of a cluster that runs on this machine and has this port; 0 = any. */
bool hf_dev_find_other(uint32_t port, char *out, size_t size);

/* ---- process.c: the processes of the nodes ----------------------------------------------------------- */

/* Takes $HOLDFASTD, or holdfastd beside this program, as d->server. Whether it exists is seen in need_server. */
void hf_dev_find_server(struct hf_dev *d);
bool hf_dev_need_server(const struct hf_dev *d);
/* The first bytes of a small file; their number, 0 when it cannot be read. out ends with a 0. */
size_t hf_dev_read(const char *path, char *out, size_t size);
/* 0 = node n does not run. */
pid_t hf_dev_pid(const struct hf_dev *d, uint32_t n);
bool hf_dev_is_alive(pid_t pid);
bool hf_dev_is_paused(pid_t pid);
/* The server was built anew since this process was started. */
bool hf_dev_is_outdated(const struct hf_dev *d, pid_t pid);
/* Node n was taken out of the cluster (holdfast member remove): it has stopped and will not start again. */
bool hf_dev_is_removed(const struct hf_dev *d, uint32_t n);
/* Starts node n, in a session of its own: it outlives the terminal. */
bool hf_dev_launch(const struct hf_dev *d, uint32_t n);
void hf_dev_forget_pid(const struct hf_dev *d, uint32_t n);
/* Asks for a clean stop, also a node that is paused. */
void hf_dev_stop(pid_t pid);
bool hf_dev_wait_until_gone(pid_t pid, uint32_t seconds);
/* Prints the end of the log of a node that has ended, on stderr. */
void hf_dev_print_last_words(const struct hf_dev *d, uint32_t n);
/* Runs `holdfast WORDS...` without its output; its errors are shown. words end with NULL. */
bool hf_dev_run_tool(const struct hf_dev *d, const char *const *words);

/* ---- ask.c: what the nodes say ----------------------------------------------------------------------- */

struct hf_dev_info {
    char role[32], term[24], commit[24], applied[24], problem[256];
    bool is_ready;
};
/* False: node n gives no such answer; a node that wants another password says so on stderr once. */
bool hf_dev_ask(const struct hf_dev *d, uint32_t n, struct hf_dev_info *out);
/* Waits until node n answers. False: said why on stderr. */
bool hf_dev_wait_for_node(const struct hf_dev *d, uint32_t n);
/* The number of the node that leads and answers a read; 0 = none did within a minute, which is not said. */
uint32_t hf_dev_wait_for_leader(const struct hf_dev *d);
/* Waits until node n is ready and has applied what the leader had committed when it came back. */
bool hf_dev_wait_until_caught_up(const struct hf_dev *d, uint32_t n, char *why, size_t why_size);
bool hf_dev_wait_until_voter(const struct hf_dev *d, uint32_t n);
/* Between two looks. */
void hf_dev_wait_a_moment(void);

/* ---- the commands: exit codes ---------------------------------------------------------------------------- */

/* run.c */
int hf_dev_up(struct hf_dev *d);
int hf_dev_down(const struct hf_dev *d);
int hf_dev_wipe(const struct hf_dev *d);
int hf_dev_status(const struct hf_dev *d);
int hf_dev_kill(const struct hf_dev *d, uint32_t n);
int hf_dev_pause(const struct hf_dev *d, uint32_t n);
int hf_dev_resume(const struct hf_dev *d, uint32_t n);
int hf_dev_start(const struct hf_dev *d, uint32_t n);
int hf_dev_restart(const struct hf_dev *d, uint32_t n);
int hf_dev_logs(const struct hf_dev *d, uint32_t n, bool follow);
/* change.c */
int hf_dev_add(struct hf_dev *d);
int hf_dev_restore(struct hf_dev *d, const char *file);
int hf_dev_rolling_restart(const struct hf_dev *d);

#endif
