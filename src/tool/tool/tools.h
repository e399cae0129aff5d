/* tools.h: declarations shared by the subcommands of `holdfast`: the common settings, the connection to the first
 * server that answers, and output. Single-threaded; all calls block. */
#ifndef HF_TOOL_TOOLS_H
#define HF_TOOL_TOOLS_H

#include "base/buf.h"
#include "reach/reach.h"

#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>

#define HF_TOOL_SERVERS_MAX    HF_REACH_SERVERS_MAX
#define HF_TOOL_SERVER_SIZE    HF_REACH_SERVER_SIZE
#define HF_TOOL_HOST_DEFAULT   HF_REACH_HOST_DEFAULT
#define HF_TOOL_PORT_DEFAULT   HF_REACH_PORT_DEFAULT
#define HF_TOOL_SERVER_DEFAULT HF_REACH_SERVER_DEFAULT
#define HF_TOOL_TIMEOUT_MS     HF_REACH_TIMEOUT_MS
#define HF_WHY_BYTES           2048

/* The files of an installed node; see deploy/holdfast.service. */
#define HF_SERVICE_SETTINGS     "/etc/holdfast.conf"
#define HF_SERVICE_CERTIFICATES "/etc/holdfast"
#define HF_SERVICE_DATA         "/var/lib/holdfast"

/* Exit codes of every subcommand. */
enum hf_tool_exit {
    HF_TOOL_OK = 0,
    HF_TOOL_FAILED = 1,    /* an error reply, an unhealthy cluster (status), or an invalid or unwritable file */
    HF_TOOL_USAGE = 2,     /* the command line is invalid */
    HF_TOOL_NO_SERVER = 3, /* no server could be reached; nothing happened */
    HF_TOOL_NO_ANSWER = 4, /* the connection broke after a command was sent; it may have been executed */
};

enum hf_tool_style {
    HF_TOOL_AUTO, /* readable on a terminal, raw elsewhere */
    HF_TOOL_READABLE,
    HF_TOOL_RAW,
    HF_TOOL_JSON,
    HF_TOOL_CSV,
};

/* Which fields of the tool come from the settings of this machine's node. */
struct hf_tool_local {
    bool has_password, has_tls, has_authority, has_certificate;
    const char *key_password; /* with has_certificate, else NULL */
};

/* The state of the client; see client.h. */
struct hf_tool_client {
    /* Set by the caller. */
    uint64_t database;     /* in which requests run */
    uint64_t patience_ms;  /* how long the cluster may be unavailable; 0 = timeout_ms */
    bool is_pinned;        /* use only the given servers, and no other members */
    bool is_quiet;         /* do not report an outage */
    bool checks_cluster;   /* compare the cluster's ID on each connection; hf_tool_open sets this */
    bool takes_any_server; /* do not check the release: the subcommand works with any server of the Redis protocol */
    /* Runs on each new connection, unless it is NULL. It refuses the connection by filling `why` and returning false.
     */
    bool (*prepare)(void *data);
    void *data;
    const volatile sig_atomic_t *interrupted; /* may be NULL; while it is set, nothing is sent */
    /* Set by the client. */
    uint64_t selected;                /* the connection's database; a caller that sends SELECT updates it */
    volatile sig_atomic_t is_waiting; /* for a reply; a signal handler may then shut down the connection's socket */
    char why[HF_WHY_BYTES / 2];       /* the cause of the last failure */
    char cluster[64];                 /* its ID; "" = unknown */
    uint32_t n_learned;               /* members that follow the given servers in `servers` */
    uint32_t current;                 /* the index of the server that was tried last */
    bool has_connected;
    bool keeps_server;     /* the next connection tries the current server first */
    uint32_t long_reply_s; /* see hf_tool_allow_long_replies */
};

struct hf_tool {
    char servers[HF_TOOL_SERVERS_MAX][HF_TOOL_SERVER_SIZE]; /* "host:port", as given */
    uint32_t n_servers;
    bool is_default;             /* no server was given; servers holds the local node or HF_TOOL_SERVER_DEFAULT */
    const char *host, *port;     /* -h and -p, until hf_tool_default_server combines them; NULL = not given */
    const char *user;            /* NULL = the default user */
    const char *password;        /* NULL = none */
    bool is_asking_password;     /* --askpass: prompt after all options are parsed */
    bool is_secure, is_insecure; /* use TLS; do not verify the certificate */
    bool is_tls_given;           /* an option or a variable has set is_secure */
    const char *ca_file, *cert_file, *key_file, *sni; /* for TLS; NULL = not given */
    struct hf_tool_local local;
    enum hf_tool_style style;
    uint64_t timeout_ms; /* for one reply; the default is HF_TOOL_TIMEOUT_MS */
    bool is_timeout_given;
    const char *tenant;                  /* --tenant, to which every connection is bound; NULL = the root */
    uint64_t realm;                      /* a staged realm of that tenant; 0 = the live one */
    const char *root_only;               /* the subcommand, if it refuses --tenant */
    const char *sql_database;            /* --sql-database; NULL = not given */
    redisContext *link;                  /* NULL = not connected */
    const char *link_server;             /* the address of `link`; stays valid */
    char neighbour[HF_TOOL_SERVER_SIZE]; /* the node used instead of the default one; "" = none */
    struct hf_tool_client client;
};

/* A subcommand: argv[0] is its name. Returns the exit code. */
int hf_tool_cli(struct hf_tool *tool, int argc, char **argv);
int hf_tool_status(struct hf_tool *tool, int argc, char **argv);
int hf_tool_top(struct hf_tool *tool, int argc, char **argv);
int hf_tool_database(struct hf_tool *tool, int argc, char **argv);
int hf_tool_tenant(struct hf_tool *tool, int argc, char **argv);
int hf_tool_timer(struct hf_tool *tool, int argc, char **argv);
int hf_tool_topic(struct hf_tool *tool, int argc, char **argv);
int hf_tool_produce(struct hf_tool *tool, int argc, char **argv);
int hf_tool_consume(struct hf_tool *tool, int argc, char **argv);
int hf_tool_group(struct hf_tool *tool, int argc, char **argv);
int hf_tool_bench(struct hf_tool *tool, int argc, char **argv);
int hf_tool_member(struct hf_tool *tool, int argc, char **argv);
int hf_tool_transfer(struct hf_tool *tool, int argc, char **argv);
int hf_tool_upgrade(struct hf_tool *tool, int argc, char **argv);
int hf_tool_rebalance(struct hf_tool *tool, int argc, char **argv);
int hf_tool_shard(struct hf_tool *tool, int argc, char **argv);
int hf_tool_backup(struct hf_tool *tool, int argc, char **argv);
int hf_tool_log(struct hf_tool *tool, int argc, char **argv);
int hf_tool_archive(struct hf_tool *tool, int argc, char **argv);
int hf_tool_compact(struct hf_tool *tool, int argc, char **argv);
int hf_tool_check(struct hf_tool *tool, int argc, char **argv);
int hf_tool_restore(struct hf_tool *tool, int argc, char **argv);
int hf_tool_import(struct hf_tool *tool, int argc, char **argv);
int hf_tool_sql(struct hf_tool *tool, int argc, char **argv);
int hf_tool_export(struct hf_tool *tool, int argc, char **argv);
int hf_tool_inspect(struct hf_tool *tool, int argc, char **argv);
int hf_tool_recover(struct hf_tool *tool, int argc, char **argv);
int hf_tool_repair(struct hf_tool *tool, int argc, char **argv);
int hf_tool_certificates(struct hf_tool *tool, int argc, char **argv);
int hf_tool_dev(struct hf_tool *tool, int argc, char **argv);
int hf_tool_setup(struct hf_tool *tool, int argc, char **argv);

/* Call this after parsing the options. It chooses the servers if none was given, and prompts for the password with
 * --askpass. Prints an error and returns false if HOLDFAST_SERVER is invalid. */
bool hf_tool_default_server(struct hf_tool *tool);
/* Replaces the default server with the node described in HF_SERVICE_SETTINGS, and uses its password and certificates
 * unless the user gave others. Has no effect if the file cannot be read or another cluster is running at the default
 * address. */
void hf_tool_use_local_node(struct hf_tool *tool);
/* Whether credentials of the local node are in use. They may be sent only to that node and the members that it
 * reports. */
bool hf_tool_has_local_credentials(const struct hf_tool *tool);
/* Returns false, and fills `why`, if the password would reach a program on this machine that nobody has specified: the
 * loopback address that a node on another machine advertises is not that node's. */
bool hf_tool_may_log_in(const struct hf_tool *tool, const char *server, char *why, size_t why_size);
/* Makes `server` the only server and drops the credentials of the local node. */
void hf_tool_change_server(struct hf_tool *tool, const char *server);

/* Loads the login and the TLS settings from the environment. */
void hf_tool_read_variables(struct hf_tool *tool);
/* Connects to one server, sends AUTH if there is a password, and binds the connection to tool->tenant. On failure,
 * returns NULL and fills `why`. */
redisContext *hf_tool_connect(const struct hf_tool *tool, const char *server, uint64_t timeout_ms, char *why,
                              size_t why_size);
/* Connects to the first of tool->servers that answers or, if no server was given, to a neighbour. It refuses a
 * release before HF_REACH_RELEASE_MIN. On failure, prints one error for each server and returns false. */
bool hf_tool_connect_any(struct hf_tool *tool);
/* For use when the default node does not answer: connects to another local node of the same cluster, stores its address
 * in tool->neighbour and reports it on stderr. Returns NULL if there is none. */
redisContext *hf_tool_find_neighbour(struct hf_tool *tool);
/* Whether a server listens at the default address, or a neighbour answers for it. `service_port` is that of
 * the node in HF_SERVICE_SETTINGS, or 0. Prints nothing. */
bool hf_tool_is_default_in_use(const struct hf_tool *tool, int service_port);
/* Describes why a command got no reply. */
const char *hf_tool_trouble(const redisContext *link);
/* Checks that the server responds. If it does not, hf_tool_trouble returns the reason. */
bool hf_tool_is_alive(const struct hf_tool *tool, redisContext *link);
/* Returns how long to wait for a server when another one may be available. */
uint64_t hf_tool_probe_ms(const struct hf_tool *tool);
/* Runs a command on the first server that answers and prints the reply. Returns the exit code. */
int hf_tool_run(struct hf_tool *tool, int n, const char **words);
/* Returns the value for this name in a map, which RESP2 sends as an array, or NULL if there is none. */
const redisReply *hf_tool_field(const redisReply *map, const char *name);
/* The same as text or as a number; "" or 0 if the name is absent. */
const char *hf_tool_text(const redisReply *map, const char *name);
uint64_t hf_tool_uint(const redisReply *map, const char *name);
/* These return an empty value if the reply, which may be NULL, has another form. */
size_t hf_tool_count(const redisReply *array);
const redisReply *hf_tool_at(const redisReply *array, size_t i);
struct hf_slice hf_tool_bytes(const redisReply *reply); /* of a string, a status or an error */
/* Connects if necessary, and returns the reply to HF.MEMBER LIST, an array. Otherwise it prints an error, sets *code
 * and returns NULL. */
redisReply *hf_tool_list_members(struct hf_tool *tool, int *code);
void hf_tool_disconnect(struct hf_tool *tool);

/* Appends a reply and a newline. The style must not be HF_TOOL_AUTO. In JSON, a byte that is not valid UTF-8 becomes
 * the character with the same number. */
void hf_tool_print_reply(struct hf_buf *out, const redisReply *reply, enum hf_tool_style style);
/* Appends a raw reply, with `between` separating the elements of an array and `behind` after the last. */
void hf_tool_print_raw(struct hf_buf *out, const redisReply *reply, const char *between, const char *behind);
void hf_tool_print_quoted(struct hf_buf *out, const char *text, size_t n);

/* ---- errors -------------------------------------------------------------------------------------------- */

/* Prints "holdfast: ", the message and a newline on stderr. Warnings and notices use it too. */
void hf_tool_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* The same, as an expression with the value `result`. It is a macro so that analyzers see that value. */
#define hf_tool_fail(result, ...) (hf_tool_error(__VA_ARGS__), (result))
/* Records that the tool works on a drill, whose nodes have the names of production's. From then on, errors and notes
 * begin with the prefix, which is otherwise empty. */
void hf_tool_enter_drill(void);
const char *hf_tool_drill_prefix(void);
/* Like hf_tool_error, for a message that quotes a server or a file: it passes through hf_tool_put_printable. */
void hf_tool_printable_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* If *exit is HF_TOOL_OK, sets it to `code` and calls hf_tool_printable_error. Returns false. */
bool hf_tool_fail_once(int *exit, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Appends text for a terminal: the bytes of control characters, and those that are not UTF-8, become \xNN. */
void hf_tool_put_printable(struct hf_buf *out, struct hf_slice text);
/* Whether the reply, which may be NULL, is an error that begins with the word or words in `code`. NULL matches any
 * error. */
bool hf_tool_is_error(const redisReply *reply, const char *code);
/* Returns the text of an error; for an undone transaction, that of its failed command. */
const char *hf_tool_cause(const redisReply *error);
/* Returns the position of that command, from 0, or -1 for any other error. */
long hf_tool_failed_position(const redisReply *error);

/* ---- the terminal -------------------------------------------------------------------------------------- */

/* Reads one line from standard input as a C string. Returns false if there is none. */
bool hf_tool_read_answer(struct hf_buf *line);
/* Prints the question and returns whether the answer is `word`. Without a terminal, it reports that --yes is required
 * and returns false. */
bool hf_tool_confirm(const char *question, const char *word);
/* Prints the text in lines of at most 100 characters. */
void hf_tool_print_wrapped(FILE *to, const char *text);
/* Appends a word, quoted for a shell if necessary. */
void hf_tool_print_word(struct hf_buf *out, const char *word);

/* ---- progress ------------------------------------------------------------------------------------------ */

/* The progress of work with a known size, shown on stderr: a bar on a terminal, and otherwise a line every few
 * seconds. */
struct hf_tool_progress {
    const char *what; /* "backing up" */
    uint64_t total;
    bool is_bytes;
    const char *unit; /* otherwise; hf_tool_progress_begin sets "rows" */
    bool is_quiet;
    bool is_terminal;
    uint64_t began_ms, shown_ms, done;
};
void hf_tool_progress_begin(struct hf_tool_progress *p, const char *what, uint64_t total, bool is_bytes, bool is_quiet);
void hf_tool_progress_step(struct hf_tool_progress *p, uint64_t done);
/* Ends the line of a bar. */
void hf_tool_progress_end(struct hf_tool_progress *p);
/* Formats a size such as "12.3 MB". */
void hf_tool_format_bytes(char *out, size_t cap, uint64_t bytes);
uint64_t hf_tool_now_ms(void);
/* Makes SIGINT, SIGTERM and SIGHUP set a flag, which long operations poll so that they can clean up. */
void hf_tool_catch_signals(void);
bool hf_tool_is_stopped(void);
/* Whether a new file may get this name. If not, prints the reason. */
bool hf_tool_may_write(const char *path, bool replace);
/* Durably renames `part`, which is open as fd and synced, to `path`. Without `replace`, an existing file of that name
 * is an error, and `part` is kept. */
int hf_tool_give_name(const char *part, int fd, const char *path, bool replace, char *why, size_t why_size);
/* Returns the directory for temporary files: `given` unless it is NULL or empty, or else $TMPDIR, /var/tmp or /tmp. */
const char *hf_tool_tmp_dir(const char *given);
/* Deletes a database that only this tool uses, together with SQLite's auxiliary files. */
void hf_tool_remove_database(const char *path);
void hf_tool_remove_auxiliary_files(const char *path);

#endif
