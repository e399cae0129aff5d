/* admin.h: the HTTP port of a node: the pages of pages.h, and the site below /ui, which the caller supplies. It has a
 * thread with an event loop of its own, the HTTP thread, so /healthz is answered at once even if the node's loop is
 * blocked, and however many requests are waiting or connections are idle. */
#ifndef HF_HTTP_ADMIN_H
#define HF_HTTP_ADMIN_H

#include "base/buf.h"
#include "base/env.h"

struct hf_admin;
struct hf_node_status;
struct hf_stats;
struct hf_tls_context;

/* ---- the site below /ui ----------------------------------------------------------------------------- */

#define HF_ADMIN_ADDRESS_BYTES 80u

/* A request for the site. The strings are valid until it is answered; a missing header is NULL. */
struct hf_admin_request {
    struct hf_admin_request *next;                               /* for the site's use */
    const char *url;                                             /* begins with /ui */
    enum { HF_ADMIN_GET, HF_ADMIN_POST, HF_ADMIN_OTHER } method; /* GET includes HEAD */
    const char *host, *origin, *authorization, *content_type, *if_none_match;
    bool is_encrypted;                    /* it came over HTTPS */
    bool is_forwarded;                    /* a header indicates a proxy, so `address` is not the browser's */
    char address[HF_ADMIN_ADDRESS_BYTES]; /* "host:port" of the other end */
    struct hf_slice body;
    bool is_too_long; /* the body exceeded the limit and has been dropped */
};

struct hf_admin_header {
    const char *name, *value;
};

struct hf_admin_answer {
    unsigned code;
    const char *type;                      /* NULL: the response has no body */
    const char *etag;                      /* NULL: the response must not be cached */
    const struct hf_admin_header *headers; /* static, terminated by a row without a name; may be NULL */
    struct hf_buf body;                    /* moved */
    /* Called on the HTTP thread when the response has been sent or its connection has ended. May be NULL. */
    void (*on_end)(void *data);
    void *data;
};

struct hf_admin_site {
    void *data;
    /* Returns the limit on the body once the headers have arrived. HTTP thread. */
    size_t (*body_bytes_max)(void *data, const struct hf_admin_request *r);
    /* Must lead to exactly one hf_admin_answer, now or later. HTTP thread. */
    void (*ask)(void *data, struct hf_admin_request *r);
};

/* Any thread. `r` is invalid afterwards, except for hf_admin_abort. */
void hf_admin_answer(struct hf_admin_request *r, struct hf_admin_answer *answer);
/* Ends the connection of a request. Any thread, until on_end of its answer returns. It must still be answered. */
void hf_admin_abort(struct hf_admin_request *r);

/* ---- life ------------------------------------------------------------------------------------------- */

/* The limit on connections, which is reduced if the limit on open files is low. Beyond three quarters of it, a new
 * connection closes the one that has been idle longest. Half of it may wait for the node's loop. */
#define HF_ADMIN_CONNECTIONS_MAX 64u

/* What a request for /metrics receives. */
enum hf_admin_access {
    HF_ADMIN_NO_NAMES, /* the series that names.h leaves */
    HF_ADMIN_NAMES,    /* all series */
    /* The others are errors. */
    HF_ADMIN_WRONG_LOGIN,
    HF_ADMIN_DENIED,
    HF_ADMIN_NEEDS_TLS,
    HF_ADMIN_TOO_MANY_LOGINS
};

/* The pointers are borrowed. */
struct hf_admin_config {
    const char *address;        /* "host:port" */
    struct hf_tls_context *tls; /* NULL: no encryption. The port takes a reference of its own */
    struct hf_env *loop;        /* of the node, from uv/uv_env.h */
    struct hf_stats *stats;
    struct hf_node_status *(*status)(void *data); /* called on `loop`; returns one allocated block */
    void (*measure)(void *data);                  /* called on `loop` before /metrics is generated; may be NULL */
    /* Called on `loop`. The request has only its address, host, authorization, is_encrypted and is_forwarded.
     * NULL: no request sees names. */
    enum hf_admin_access (*access)(void *data, const struct hf_admin_request *r);
    void *data;
    const struct hf_admin_site *site; /* may be NULL */
};

/* An error is described in `why`. */
HF_MUST_CHECK int hf_admin_open(const struct hf_admin_config *config, struct hf_admin **out, char *why,
                                size_t why_size);
/* Replaces the context for new connections of an encrypted port. Any thread. */
void hf_admin_use(struct hf_admin *a, struct hf_tls_context *cx);
/* Call it when the node's loop has ended for good. Requests that wait for a page receive 503. The site must have
 * answered its requests, and must answer new ones at once. Accepts NULL. */
void hf_admin_close(struct hf_admin *a);

#endif
