/* setup.h: declarations shared by the files of `holdfast setup`, which describes a cluster on separate machines in a
 * directory. DIR contains the certificate authority (ca.crt, ca.key), the clients' password, a folder for each machine,
 * and setup.conf, which records the cluster for later calls. Single-threaded.
 *
 *   setup.c       the command line, and the changes to the list of machines
 *   saved.c       setup.conf and the password
 *   settings.c    a list of settings, and its file
 *   carry.c       the settings of a machine: those that are generated, and those that it takes over
 *   files.c       the folders of the machines
 *   install.c     the script in each folder
 *   newer.c       keeps that script from installing outdated certificates
 *   renew.c       new certificates, and a new authority, for the running cluster
 *   drill.c       copies of the machines of one site
 *   processes.c   machines that run several nodes
 *   prometheus.c  the scrape job and its user
 *   next.c        the commands that the user runs next */
#ifndef HF_SETUP_SETUP_H
#define HF_SETUP_SETUP_H

#include "base/buf.h"
#include "data/backup_set.h"
#include "datadir/identity.h"
#include "replay/moment.h"
#include "setup/settings.h"

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define HF_SETUP_SAVED          "setup.conf"
#define HF_SETUP_BACKUP         "backup.zst"  /* in the folder of the machine that restores it */
#define HF_SETUP_BACKUP_KEY     "backup.key"  /* next to it, if it is encrypted */
#define HF_SETUP_FORMER         "former.conf" /* what was generated for the node that a machine had before */
#define HF_SETUP_PROMETHEUS     "prometheus.yml"
#define HF_SETUP_SCRAPER        "holdfast-metrics" /* the user of that job */
#define HF_SETUP_LEARNER        "join-as-learner"
#define HF_SETUP_MACHINES_MAX   128u /* with the setting processes; otherwise HF_MEMBERS_MAX */
#define HF_SETUP_VOTERS         3u   /* that holdfast rebalance gives a restored or recovered shard */
#define HF_SETUP_HOST_BYTES     253
#define HF_SETUP_ADDRESS_BYTES  (HF_SETUP_HOST_BYTES + 16)
#define HF_SETUP_PASSWORD_BYTES 128
#define HF_SETUP_DIR_BYTES      900
#define HF_SETUP_PATH_BYTES     (HF_SETUP_DIR_BYTES + HF_MEMBER_NAME_BYTES + 64)

struct hf_issuer;

enum hf_setup_task {
    HF_SETUP_FORM,
    HF_SETUP_ADD,
    HF_SETUP_REPLACE,
    HF_SETUP_REMOVE,
    HF_SETUP_RESTORE,
    HF_SETUP_PROCESSES,
    HF_SETUP_RENEW,
    HF_SETUP_ROTATE,
    HF_SETUP_DRILL
};

struct hf_setup_machine {
    char name[HF_MEMBER_NAME_BYTES + 1], host[HF_SETUP_HOST_BYTES + 1]; /* the host without brackets */
    /* Initial nodes are identified by their id, and joining nodes by their name. */
    bool is_joining;
    uint32_t id;     /* its own, or that of the initial machine that it replaced; 0 = neither */
    bool is_written; /* by an earlier call */
    bool keeps_id;   /* it has replaced an initial machine whose id was its name */
};

/* Writes the name of the machine's first node. A founder with a generated name is known by its id. */
void hf_setup_node_name(const struct hf_setup_machine *m, char out[HF_MEMBER_NAME_BYTES + 1]);

/* A machine of an earlier call whose folder still has its settings. */
struct hf_setup_known {
    struct hf_setup_machine machine;
    struct hf_setup_settings edits; /* how they differ from the generated ones */
};

struct hf_setup {
    enum hf_setup_task task;
    char dir[HF_SETUP_DIR_BYTES + 1];
    struct hf_setup_machine machines[HF_SETUP_MACHINES_MAX];
    uint32_t n;
    struct hf_setup_machine former[HF_SETUP_MACHINES_MAX]; /* the machines that this call removes */
    uint32_t n_former;
    struct hf_setup_known known[HF_SETUP_MACHINES_MAX];
    uint32_t n_known;
    struct hf_setup_settings given;              /* by options, for the folders that this call writes */
    struct hf_setup_settings cluster;            /* likewise, but only CONFIG SET can change them */
    char archive[HF_SETUP_DIR_BYTES + 1];        /* of --archive, in this or an earlier call; "" = none */
    struct hf_buf warnings;                      /* printed last */
    uint64_t port, peer_port, http_port;         /* the same on all machines; 0 = not given */
    uint64_t kafka_port, sql_port, cluster_port; /* 0 = none */
    uint32_t processes; /* that setting, as given or else the highest in a folder; 0 = it is not set */
    bool has_learners;  /* --learners, in this or an earlier call */
    bool names_zones;   /* each new machine is a zone of its own name */
    /* The setting machine of each former machine, separated by commas. */
    char former_machines[HF_SETUP_MACHINES_MAX * (HF_MEMBER_NAME_BYTES + 1)];
    bool has_tls;                               /* clients connect with TLS */
    char password[HF_SETUP_PASSWORD_BYTES + 1]; /* of clients; "" = none */
    const char *package;                        /* a .deb for every machine; NULL = none */
    const char *backup;                         /* HF_SETUP_RESTORE */
    const char *key_file;                       /* of the backup, or NULL */
    struct hf_moment_options moment;            /* `archive` is set if the backup is one; `at` is an absolute time */
    struct hf_fence_options fence;
    uint32_t n_shards; /* of a backup of several, or 0. Shard k is restored on machine k % n */
    char restore_id[HF_RESTORE_ID_DIGITS + 1];
    struct {
        char password[HF_SETUP_PASSWORD_BYTES + 1]; /* "" = the job has no login */
        bool is_new;                                /* DIR does not have it yet */
        bool needs_command;                         /* no line in the settings will create the user */
    } scraper;
};

/* Whether DIR has a cluster already. */
bool hf_setup_is_there(const struct hf_setup *s);
/* Loads the record of an earlier call. Prints an error and returns false on failure. */
bool hf_setup_load(struct hf_setup *s);
/* Records the cluster for the next call. */
bool hf_setup_save(const struct hf_setup *s, char *why, size_t why_size);
/* Reads the password in a file of DIR; a missing file leaves `out` unchanged. Prints an error and returns false on
 * failure. */
bool hf_setup_load_password(const struct hf_setup *s, const char *name, char out[HF_SETUP_PASSWORD_BYTES + 1]);
/* Removes the blanks that an editor may have left around a password. */
void hf_setup_trim_password(char *password);
/* Makes a random one. Prints an error and returns false on failure. */
bool hf_setup_make_password(char out[HF_SETUP_PASSWORD_BYTES + 1]);
/* Atomically writes a file below DIR. */
bool hf_setup_replace_file(const struct hf_setup *s, const char *name, mode_t mode, const struct hf_buf *text,
                           char *why, size_t why_size);
/* Renames the folders of former machines and writes the missing ones, or changes nothing. Prints an error and returns
 * false on failure. */
bool hf_setup_write(struct hf_setup *s);
/* Writes the folder of one machine, or DIR/password. */
bool hf_setup_write_folder(struct hf_setup *s, const struct hf_setup_machine *m, const struct hf_issuer *issuer,
                           char *why, size_t why_size);
bool hf_setup_write_password(const struct hf_setup *s, char *why, size_t why_size);
/* Reads the settings in the folders of the loaded machines. Prints an error and returns false if one is invalid. */
bool hf_setup_read_known(struct hf_setup *s);
/* Fills `out` with the settings of a new machine, and `former` with those for HF_SETUP_FORMER, if any. */
void hf_setup_settings_of(struct hf_setup *s, const struct hf_setup_machine *m, const char *domain,
                          struct hf_setup_settings *out, struct hf_setup_settings *former);
/* --merge: prints the settings of `next`, with the changes that lead from `base` to `present`. Returns the exit code.
 */
int hf_setup_merge(const char *base, const char *present, const char *next);
/* Whether setup alone decides this setting, because it identifies a node or its cluster. */
bool hf_setup_is_identity(const char *name);
/* The setting processes in this list, or 0. */
uint32_t hf_setup_processes(const struct hf_setup_settings *settings);
/* Sets s->processes. Call it before the list of machines is changed. */
void hf_setup_find_processes(struct hf_setup *s);
/* Sets s->former_machines. Call it before their folders are renamed. */
void hf_setup_find_former_machines(struct hf_setup *s);
/* Checks that the nodes of all machines have distinct ports and names. Prints an error and returns false if not. */
bool hf_setup_check_processes(const struct hf_setup *s);
/* HF_SETUP_PROCESSES: changes that setting in the folders of all machines. Prints an error and returns false on
 * failure. */
bool hf_setup_write_processes(struct hf_setup *s);
/* Appends a sentence with the ports that a firewall must admit. */
void hf_setup_print_ports(const struct hf_setup *s, struct hf_buf *out);
/* Fills s->scraper if clients need a password, and gives a new cluster that user. Prints an error and returns false on
 * failure. */
bool hf_setup_choose_scraper(struct hf_setup *s, bool is_new);
/* Appends the step that creates that user, if one is needed. */
void hf_setup_print_scraper(const struct hf_setup *s, struct hf_buf *out);
/* Replaces DIR/prometheus.yml and stores the password of its user, or adds a warning. */
void hf_setup_write_prometheus(struct hf_setup *s);
/* Appends the script that installs a node on this machine. */
void hf_setup_print_install(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_buf *out);
/* Appends the command that runs the script `install` of this folder of DIR on the machine. */
void hf_setup_put_install(struct hf_buf *out, const struct hf_setup *s, const struct hf_setup_machine *m,
                          const char *folder);
/* Creates a folder with a new certificate for the machine. */
bool hf_setup_certify(const struct hf_setup_machine *m, const struct hf_issuer *issuer, const char *folder, char *why,
                      size_t why_size);
/* Deletes a folder of DIR and its files. */
void hf_setup_remove_folder(const struct hf_setup *s, const char *name);
/* HF_SETUP_RENEW and HF_SETUP_ROTATE. Unlike other tasks, they change the machines. Returns the exit code. */
int hf_setup_renew(const struct hf_setup *s, uint32_t days, bool are_clients_ready);
/* HF_SETUP_DRILL: writes DIR/drill~N for these copies, each of which has the name of a loaded machine, and prints the
 * commands to run. Returns the exit code. */
int hf_setup_drill(struct hf_setup *s, const struct hf_setup_machine *copies, uint32_t n);
/* Appends the commands that point the tool at the machines. */
void hf_setup_put_variables(struct hf_buf *out, const struct hf_setup *s);
/* Runs as root in a machine's folder, before its script changes anything. Copies the machine's certificates into the
 * folder if they are newer. Prints an error and returns false if the script must stop. */
bool hf_setup_keep_newer(void);
/* Prints the commands that carry out the task. */
void hf_setup_print_next(const struct hf_setup *s, bool is_authority_new);

/* Whether the backup, or some of its shards, is restored on this machine. */
static inline bool hf_setup_restores_on(const struct hf_setup *s, const struct hf_setup_machine *m)
{
    return s->task == HF_SETUP_RESTORE && (m == s->machines || m - s->machines < s->n_shards);
}
/* Whether this is an IP address or a host name, in which no character is special to a shell. */
bool hf_setup_is_host(const char *host);
/* Whether the host is an IP address rather than a name. */
bool hf_setup_is_address(const char *host);

#endif
