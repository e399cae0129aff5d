/* tools.h: what the subcommands of `holdfast` share: the options every one takes, a connection to the first server
 * that answers, and the printing of replies. One thread; everything blocks. */
#ifndef HF_TOOL_TOOLS_H
#define HF_TOOL_TOOLS_H

#include "base/buf.h"

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define HF_TOOL_SERVERS_MAX    64
#define HF_TOOL_SERVER_SIZE    272 /* the longest name of a host, its port and what is around them */
#define HF_TOOL_HOST_DEFAULT   "127.0.0.1"
#define HF_TOOL_PORT_DEFAULT   "7379"
#define HF_TOOL_SERVER_DEFAULT HF_TOOL_HOST_DEFAULT ":" HF_TOOL_PORT_DEFAULT
#define HF_TOOL_NEEDS_TLS      "requires TLS" /* in the error that a TLS port returns to a client without TLS */
#define HF_TOOL_TIMEOUT_MS     30000u
#define HF_WHY_BYTES           2048

/* Where an installed node has its files: see deploy/holdfast.service. */
#define HF_SERVICE_SETTINGS     "/etc/holdfast.conf"
#define HF_SERVICE_CERTIFICATES "/etc/holdfast"
#define HF_SERVICE_DATA         "/var/lib/holdfast"

/* Exit codes of every subcommand. */
enum hf_tool_exit {
    HF_TOOL_OK = 0,
    HF_TOOL_FAILED = 1,    /* the server answered with an error; the cluster is not whole (status); a file or directory
                            * is not what it should be, or could not be written */
    HF_TOOL_USAGE = 2,     /* the command line makes no sense */
    HF_TOOL_NO_SERVER = 3, /* no server could be reached; nothing happened */
    HF_TOOL_NO_ANSWER = 4, /* the connection broke after a command was sent: it may have happened */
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

struct hf_tool {
    char servers[HF_TOOL_SERVERS_MAX][HF_TOOL_SERVER_SIZE]; /* "host:port", as given */
    uint32_t n_servers;
    bool is_default;             /* nobody named a server: servers holds the local node or HF_TOOL_SERVER_DEFAULT */
    const char *host, *port;     /* -h and -p until hf_tool_default_server makes a server of them; NULL = not given */
    const char *user;            /* NULL = the default user */
    const char *password;        /* NULL = none */
    bool is_asking_password;     /* --askpass: on the terminal, when all options are taken */
    bool is_secure, is_insecure; /* with TLS; whoever answers is believed */
    bool is_tls_given;           /* an option or a variable has set is_secure */
    const char *ca_file, *cert_file, *key_file, *sni; /* for TLS; NULL = not given */
    struct hf_tool_local local;
    enum hf_tool_style style;
    uint64_t timeout_ms; /* for one answer; HF_TOOL_TIMEOUT_MS unless told otherwise */
    bool is_timeout_given;
    redisContext *link;                  /* NULL = not connected */
    const char *link_server;             /* whom link reaches; stays valid */
    char neighbour[HF_TOOL_SERVER_SIZE]; /* the node that was found in place of the default one; "" = none */
};

/* A subcommand: argv[0] is its name. Returns the exit code. */
int hf_tool_cli(struct hf_tool *tool, int argc, char **argv);
int hf_tool_status(struct hf_tool *tool, int argc, char **argv);
int hf_tool_bench(struct hf_tool *tool, int argc, char **argv);
int hf_tool_member(struct hf_tool *tool, int argc, char **argv);
int hf_tool_transfer(struct hf_tool *tool, int argc, char **argv);
int hf_tool_backup(struct hf_tool *tool, int argc, char **argv);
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

/* After all options: the servers to ask when none was given, and the password when it is to be asked for. False: said
 * on stderr what is wrong with HOLDFAST_SERVER. */
bool hf_tool_default_server(struct hf_tool *tool);
/* For a tool with the default server: uses the node of HF_SERVICE_SETTINGS instead, with the password and certificates
 * from there unless the user gave others. Nothing changes if the file cannot be read, or if another cluster is running
 * at the default address. */
void hf_tool_use_local_node(struct hf_tool *tool);
/* These are for the local node and the members that it names, and for no other server. */
bool hf_tool_has_local_credentials(const struct hf_tool *tool);
/* The user has named a server later: it becomes the only one, and the local node's credentials are dropped. */
void hf_tool_change_server(struct hf_tool *tool, const char *server);
/* Take "HOST:PORT" apart. False: it is not of that form. */
bool hf_tool_split_server(const char *server, char *host, size_t host_size, int *port);

/* Fills in what the environment says about TLS. */
void hf_tool_secure_defaults(struct hf_tool *tool);
/* Connect to one server, with AUTH if there is a password; NULL with a reason in why. */
redisContext *hf_tool_connect(const struct hf_tool *tool, const char *server, uint64_t timeout_ms, char *why,
                              size_t why_size);
/* Connect to the first of tool->servers that answers or, when nobody named one, to a neighbour. False: said why on
 * stderr, a line for each. */
bool hf_tool_connect_any(struct hf_tool *tool);
/* The default node does not answer: the connection to another node of the same cluster on this machine, whose address
 * is then in tool->neighbour, said on stderr; NULL when there is none. */
redisContext *hf_tool_find_neighbour(struct hf_tool *tool);
/* Whether a server listens at the default address, or a neighbour answers for it. Prints nothing. */
bool hf_tool_is_default_in_use(const struct hf_tool *tool);
/* Why a command got no answer. */
const char *hf_tool_trouble(const redisContext *link);
/* Asks for a sign of life. False: hf_tool_trouble has the reason. */
bool hf_tool_is_alive(const struct hf_tool *tool, redisContext *link);
/* Run a command on the first server that answers and print its answer. Returns the exit code. */
int hf_tool_run(struct hf_tool *tool, int n, const char **words);
/* The element behind this name in a map, which RESP2 gives as an array; NULL when there is none. */
const redisReply *hf_tool_field(const redisReply *map, const char *name);
/* As text, "" when absent; as number, 0 when absent. */
const char *hf_tool_text(const redisReply *map, const char *name);
uint64_t hf_tool_uint(const redisReply *map, const char *name);
void hf_tool_disconnect(struct hf_tool *tool);

/* Append a reply with its line end. style is not AUTO. RESP has bytes, JSON has characters: a byte that is not part of
 * valid UTF-8 is written as the character of the same number. */
void hf_tool_print_reply(struct hf_buf *out, const redisReply *reply, enum hf_tool_style style);
/* Raw, with other texts than line ends between the elements of an array and behind the whole. */
void hf_tool_print_raw(struct hf_buf *out, const redisReply *reply, const char *between, const char *behind);
void hf_tool_print_quoted(struct hf_buf *out, const char *text, size_t n);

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

/* Work whose size is known, shown on stderr: a bar that moves on a terminal, a line every few seconds elsewhere. */
struct hf_tool_progress {
    const char *what; /* "backing up" */
    uint64_t total;
    bool is_bytes; /* else rows */
    bool is_quiet;
    bool is_terminal;
    uint64_t began_ms, shown_ms, done;
};
void hf_tool_progress_begin(struct hf_tool_progress *p, const char *what, uint64_t total, bool is_bytes, bool is_quiet);
void hf_tool_progress_step(struct hf_tool_progress *p, uint64_t done);
/* Ends the line of a bar. */
void hf_tool_progress_end(struct hf_tool_progress *p);
/* "12.3 MB". */
void hf_tool_format_bytes(char *out, size_t cap, uint64_t bytes);
uint64_t hf_tool_now_ms(void);
/* From here on INT, TERM and HUP only set a mark: long work looks at it and cleans up. */
void hf_tool_catch_signals(void);
bool hf_tool_is_stopped(void);
/* Whether a new file may get this name; else it was said on stderr why not. */
bool hf_tool_may_write(const char *path, bool replace);
/* The file `part`, which is open as fd and synced, gets its final name, durably. Without `replace` an existing file of
 * that name is an error, and `part` stays. */
int hf_tool_give_name(const char *part, int fd, const char *path, bool replace, char *why, size_t why_size);
/* A database file that only this tool uses, and what SQLite may have put beside it. */
void hf_tool_remove_database(const char *path);

#endif
