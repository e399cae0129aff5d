/* reach.h: how a client reaches a cluster: its variables, addresses and time limits, and the meaning of errors. The
 * tool and the SQLite extension share it, so it needs only the C library, and never ends the process. Any thread. */
#ifndef HF_REACH_REACH_H
#define HF_REACH_REACH_H

#include "base/backoff.h"
#include "base/buf.h"

#include <pthread.h>

#define HF_REACH_SERVERS_MAX    64
#define HF_REACH_SERVER_SIZE    272 /* the longest host name, with brackets and port */
#define HF_REACH_HOST_DEFAULT   "127.0.0.1"
#define HF_REACH_PORT_DEFAULT   "7379"
#define HF_REACH_SERVER_DEFAULT HF_REACH_HOST_DEFAULT ":" HF_REACH_PORT_DEFAULT

#define HF_REACH_RELEASE_MIN "0.6.0" /* of the servers that the tool and the extension accept */

#define HF_REACH_TIMEOUT_MS     30000u
#define HF_REACH_TIMEOUT_MS_MAX 86400000u
#define HF_REACH_CONNECT_MS     2000u /* a failing server must not delay the search for a working one */
#define HF_REACH_NAME_MS        6000u /* enough for the second name server when the first is dead */

/* ---- settings ------------------------------------------------------------------------------------------ */

/* These point into the environment. NULL = not set. */
struct hf_reach_variables {
    const char *servers, *user, *password;
    const char *tls, *ca_file, *cert_file, *key_file, *sni;
};

struct hf_reach_variables hf_reach_read_variables(void);
/* Returns NULL if the variable is not set or is empty. */
const char *hf_reach_variable(const char *name);
/* Whether a value, which may be NULL, turns a switch on. */
bool hf_reach_is_yes(const char *value);

/* Splits "HOST:PORT". Returns false if the host is empty or too long, or the port is not in 1 to 65535. */
bool hf_reach_split_server(const char *server, char *host, size_t host_size, int *port);
/* Whether the text is HOST:PORT, or the path of a Unix socket. */
bool hf_reach_is_server(const char *server);
/* Whether the host has one of the usual spellings of the loopback address. */
bool hf_reach_is_local(const char *server);
/* Whether a client may try an address that the node at `origin` has advertised. The loopback address of another
 * machine would lead to an unrelated program, which would receive the password. */
bool hf_reach_may_try(const char *origin, const char *advertised);
/* Appends the servers of a list with commas or blanks between them. On failure, `why` has an error about `origin`. */
bool hf_reach_add_servers(char servers[][HF_REACH_SERVER_SIZE], uint32_t *n, const char *list, const char *origin,
                          char *why, size_t why_size);
/* Returns the index of the address, or n. */
uint32_t hf_reach_find_server(char servers[][HF_REACH_SERVER_SIZE], uint32_t n, const char *address);

/* ---- connections --------------------------------------------------------------------------------------- */

struct addrinfo;

/* Ends a wait early. It is asked at least this often. */
#define HF_REACH_INTERRUPT_MS 25u
struct hf_reach_interrupt {
    bool (*is_due)(void *data);
    void *data;
};

/* Accepts NULL, and one without a function. */
static inline bool hf_reach_is_interrupted(const struct hf_reach_interrupt *i)
{
    return i != NULL && i->is_due != NULL && i->is_due(i->data);
}

/* Resolves a name within a time limit; the C library would wait half a minute for the name of a dead node. Returns 0,
 * or an error for gai_strerror. */
int hf_reach_look_up(const char *host, uint64_t limit_ms, const struct hf_reach_interrupt *interrupt,
                     struct addrinfo **found);
/* A long SQL statement and a dead machine are both silent. After this call, the kernel detects the latter in about half
 * a minute. */
void hf_reach_keep_alive(int fd);
/* Starts a thread in which all signals are blocked. */
bool hf_reach_start_thread(pthread_t *thread, void *(*run)(void *arg), void *arg);

/* ---- requests ------------------------------------------------------------------------------------------ */

#define HF_REACH_LENGTH_BYTES 32
/* Writes the header of an array ('*') or a string ('$') in RESP, and returns its length. */
size_t hf_reach_put_length(char out[HF_REACH_LENGTH_BYTES], char kind, size_t n);

/* Parts of errors. A node closes the connection after the first three. */
#define HF_REACH_NEEDS_TLS   "requires TLS"
#define HF_REACH_IS_FULL     "max number of clients reached"
#define HF_REACH_IS_REMOTE   "loopback address" /* in each refusal of protected mode */
#define HF_REACH_NO_PASSWORD "without any password configured"

/* Whether another attempt can have a different result. This includes UNKNOWN. */
bool hf_reach_is_transient(const char *error);
/* Records a failed attempt, and returns the pause before the next. */
uint64_t hf_reach_pause_ms(struct hf_backoff *backoff);
/* A node that has not joined a cluster reports zeros as the cluster's ID. */
bool hf_reach_is_cluster_id(const char *id);

#endif
