/* admin.h: the HTTP side of a node: /metrics (Prometheus text), /healthz, /readyz, /leader, /status (JSON), and the
 * site below /ui, which somebody else makes. Serves on threads of its own (libmicrohttpd); the functions in ops are
 * called on those threads and must be safe there: main hands them over to the loop thread and waits. Whoever waits
 * there or keeps a connection open, /healthz is answered at once. */
#ifndef HF_HTTP_ADMIN_H
#define HF_HTTP_ADMIN_H

#include "base/buf.h"
#include "base/err.h"

#include <stdbool.h>

struct hf_admin;

struct hf_admin_ops {
    void *data;
    /* Each fills out and returns true, or returns false when the node does not answer in time. */
    bool (*metrics)(void *data, struct hf_buf *out);
    bool (*status_json)(void *data, struct hf_buf *out);
    /* True when the node serves, perhaps with a warning in out; else a reason there. */
    bool (*is_ready)(void *data, struct hf_buf *out);
    /* The same for a voter, which counts as ready also while disk space is low. */
    bool (*is_ready_voter)(void *data, struct hf_buf *out);
    /* True when the node leads; out: where clients reach the leader, or that there is none; nothing when the node does
     * not answer in time. */
    bool (*leads)(void *data, struct hf_buf *out);
};

/* ---- the site below /ui ----------------------------------------------------------------------------- */

#define HF_ADMIN_ADDRESS_BYTES 80u

/* What a browser asks. Texts are borrowed until the answer; a header that did not come is NULL. */
struct hf_admin_request {
    struct hf_admin_request *next;                               /* for the site's use */
    const char *url;                                             /* begins with /ui */
    enum { HF_ADMIN_GET, HF_ADMIN_POST, HF_ADMIN_OTHER } method; /* GET: HEAD as well */
    const char *host, *origin, *authorization, *content_type, *if_none_match;
    bool is_encrypted;                    /* it came by HTTPS */
    bool is_forwarded;                    /* by a proxy that says so: the address is not that of the browser */
    char address[HF_ADMIN_ADDRESS_BYTES]; /* "host:port" of who has connected */
    struct hf_slice body;
    bool is_too_long; /* the body was; it is empty then */
};

struct hf_admin_header {
    const char *name, *value;
};

struct hf_admin_answer {
    unsigned code;
    const char *type;                      /* NULL: nothing is sent but the headers */
    const char *etag;                      /* NULL: nobody may keep the answer */
    const struct hf_admin_header *headers; /* static, ended by a row without a name; may be NULL */
    struct hf_buf body;                    /* moved */
};

struct hf_admin_site {
    void *data;
    /* The headers have come: how long may the body be? HTTP thread. */
    size_t (*body_bytes_max)(void *data, const struct hf_admin_request *r);
    /* Must be answered, once, now or later. HTTP thread. */
    void (*ask)(void *data, struct hf_admin_request *r);
};

/* Any thread; r is gone afterwards. */
void hf_admin_answer(struct hf_admin_request *r, struct hf_admin_answer *answer);

/* ---- life ------------------------------------------------------------------------------------------- */

/* Connections at once to each address; fewer where few files may be open. One more closes the one that was silent for
 * longest. */
#define HF_ADMIN_CONNECTIONS_MAX 64u

/* address "host:port"; NULL: connections come by hf_admin_take alone. ops and site are borrowed; site NULL: there is
 * none. Errors come with `why`. */
HF_MUST_CHECK int hf_admin_open(const char *address, const struct hf_admin_ops *ops, const struct hf_admin_site *site,
                                struct hf_admin **out, char *why, size_t why_size);
/* A connected socket on which somebody at this address speaks HTTP, which came encrypted; it belongs to the library
 * from now on. Any thread. */
void hf_admin_take(struct hf_admin *a, int fd, const char *address);
/* Waits for requests under way: the site must have answered them, and answer others at once. */
void hf_admin_close(struct hf_admin *a);

#endif
