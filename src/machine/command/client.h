/* client.h: a Redis connection as LOCAL commands see it. */
#ifndef HF_COMMAND_CLIENT_H
#define HF_COMMAND_CLIENT_H

#include "base/buf.h"
#include "command/command.h"
#include "command/subscription.h"

#include <stdint.h>

#define HF_CLIENT_NAME_MAX 256 /* for CLIENT SETNAME, CLIENT SETINFO and HELLO SETNAME */

enum hf_client_reply_mode { HF_CLIENT_REPLY_ON, HF_CLIENT_REPLY_OFF, HF_CLIENT_REPLY_SKIP };

/* If a LOCAL handler leaves its reply empty, none is sent (CLIENT REPLY OFF, SHUTDOWN). */

struct hf_fieldset; /* for HIMPORT; see local/import.c */

/* The options of CLIENT TRACKING. */
enum hf_tracking_flags {
    HF_TRACKING_ON = 1 << 0,
    HF_TRACKING_BCAST = 1 << 1,
    HF_TRACKING_OPTIN = 1 << 2,
    HF_TRACKING_OPTOUT = 1 << 3,
    HF_TRACKING_NOLOOP = 1 << 4,
    HF_TRACKING_CACHING = 1 << 5, /* CLIENT CACHING: the next command is an exception */
    HF_TRACKING_BROKEN = 1 << 6,  /* the client in `redirect` has disconnected */
};
struct hf_tracking {
    uint32_t flags;
    uint64_t redirect; /* id of the client that receives the invalidations; 0 = no redirection */
};
/* Limits per client. */
#define HF_TRACKING_PREFIXES_MAX     1024u
#define HF_TRACKING_PREFIX_BYTES_MAX (1u << 20) /* total length */

/* The part of a connection that LOCAL commands read and change. The front owns it. */
struct hf_client {
    uint64_t id;
    char addr[64], laddr[64];
    char *name, *lib_name, *lib_ver; /* hf_malloc'ed or NULL */
    int protocol;                    /* 2 or 3 */
    struct hf_slice user;            /* name of the current user */
    uint64_t realm;                  /* of its tenant (store/realms.h); 0 = the root */
    struct hf_rights_tenant *tenant; /* acl/tenants.h; held by its login. NULL = the root */
    bool authenticated;
    struct hf_slice certificate_name; /* CN of its certificate, arbitrary bytes; "" = none */
    bool is_certificate_login;        /* the certificate authenticates it as that user, if one exists */
    bool no_evict, no_touch;
    bool close_after_reply;                 /* QUIT, CLIENT KILL of self, protocol errors */
    bool killed;                            /* runs no further command and is closed as soon as possible */
    enum hf_client_reply_mode reply_mode;   /* SKIP: the next command's reply is dropped, then ON */
    uint64_t connected_ms, last_command_ms; /* boot clock */
    const char *last_command;               /* static name or NULL */
    uint64_t heap_bytes;                    /* charged to it (base/payer.h) */
    uint64_t query_bytes, output_bytes, commands, input_total, output_total;
    int fd;
    enum hf_read_level read_level; /* for reads outside HF.READ */
    uint64_t bound_ms;             /* with HF_READ_BOUNDED */
    uint64_t token;                /* log index that its replies reflect; current for FRAMING commands only */
    bool wants_tokens;             /* RESP3: each reply has its log index as an attribute */
    uint8_t database;              /* set by SELECT */
    bool is_sentinel;              /* connected to the Sentinel port */
    bool is_cluster;               /* connected to the cluster port */
    bool is_rdb_only;              /* REPLCONF rdb-only */
    bool wants_only_functions;     /* REPLCONF rdb-filter-only */
    bool is_monitor;               /* between MONITOR and RESET */
    bool is_in_multi;              /* between MULTI and EXEC or DISCARD */
    uint32_t n_queued, n_watched;  /* queued commands, and watched keys */
    uint64_t multi_bytes;          /* memory of both */
    struct hf_fieldset *fieldsets; /* NULL = none */
    uint32_t n_subscriptions[HF_SUBSCRIPTION_KINDS];
    bool is_blocked;             /* waits for a key; current only during hf_local_ops.clients */
    struct hf_tracking tracking; /* flags 0 = off */
};

/* Reports whether the client uses the Unix socket. Its addresses are then "/path:0". */
static inline bool hf_client_is_unix(const struct hf_client *c)
{
    return c->addr[0] == '/';
}

/* Reports whether the client has any subscription or HF.WATCH. */
static inline bool hf_client_listens(const struct hf_client *c)
{
    uint32_t n = 0;

    for (unsigned i = 0; i < HF_SUBSCRIPTION_KINDS; i++)
        n += c->n_subscriptions[i];
    return n != 0;
}

#endif
