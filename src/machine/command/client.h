/* client.h: a Redis connection as LOCAL commands see it. */
#ifndef HF_COMMAND_CLIENT_H
#define HF_COMMAND_CLIENT_H

#include "base/buf.h"
#include "command/command.h"
#include "command/subscription.h"

#include <stdbool.h>
#include <stdint.h>

#define HF_CLIENT_NAME_MAX 256 /* bytes of a name set by CLIENT SETNAME, SETINFO or HELLO SETNAME */

enum hf_client_reply_mode { HF_CLIENT_REPLY_ON, HF_CLIENT_REPLY_OFF, HF_CLIENT_REPLY_SKIP };

/* A local handler that leaves its reply empty wants none to be sent (CLIENT REPLY OFF, SHUTDOWN). */

struct hf_fieldset; /* of HIMPORT: local/import.c */

/* CLIENT TRACKING: what a client wants to hear of keys whose values it keeps. */
enum hf_tracking_flags {
    HF_TRACKING_ON = 1 << 0,
    HF_TRACKING_BCAST = 1 << 1,
    HF_TRACKING_OPTIN = 1 << 2,
    HF_TRACKING_OPTOUT = 1 << 3,
    HF_TRACKING_NOLOOP = 1 << 4,
    HF_TRACKING_CACHING = 1 << 5, /* CLIENT CACHING: the next command is an exception */
    HF_TRACKING_BROKEN = 1 << 6,  /* `redirect` is gone */
};
struct hf_tracking {
    uint32_t flags;
    uint64_t redirect; /* client that is told in its place, 0 = none */
};
/* Of one client. */
#define HF_TRACKING_PREFIXES_MAX     1024u
#define HF_TRACKING_PREFIX_BYTES_MAX (1u << 20) /* of all */

/* One client connection as LOCAL commands see and change it; net owns it. */
struct hf_client {
    uint64_t id;
    char addr[64], laddr[64];
    char *name, *lib_name, *lib_ver; /* hf_malloc'ed or NULL */
    int protocol;                    /* 2 or 3 */
    struct hf_slice user;            /* name of the user whose rights it has */
    bool authenticated;
    struct hf_slice certificate_name; /* CN of the certificate that it has shown, "" = none. It may have any byte */
    bool is_certificate_login;        /* which logs it in as the user of that name, if there is one */
    bool no_evict, no_touch;
    bool close_after_reply;                 /* QUIT, CLIENT KILL of self, protocol errors */
    bool killed;                            /* to be closed as soon as possible, no further command runs */
    enum hf_client_reply_mode reply_mode;   /* SKIP: the next command's reply is dropped, then ON */
    uint64_t connected_ms, last_command_ms; /* boot clock */
    const char *last_command;               /* static name or NULL */
    uint64_t query_bytes, output_bytes, commands, input_total, output_total;
    int fd;
    enum hf_read_level read_level; /* of its reads, unless HF.READ says otherwise */
    uint64_t bound_ms;             /* with HF_READ_BOUNDED */
    uint64_t token;                /* index that its answers so far reflect; up to date for FRAMING commands only */
    bool is_token_unknown;         /* it lacks answers of a leader of an older release; as up to date as `token` */
    bool wants_tokens;             /* RESP3: each answer carries the index that it reflects, as an attribute */
    uint8_t database;              /* in which its commands run (SELECT) */
    bool is_sentinel;              /* came by the Sentinel port */
    bool is_cluster;               /* came by the cluster port */
    bool is_in_multi;              /* between MULTI and EXEC or DISCARD */
    uint32_t n_queued, n_watched;  /* commands of the transaction so far; keys of WATCH */
    uint64_t multi_bytes;          /* memory of both */
    struct hf_fieldset *fieldsets; /* NULL = none */
    uint32_t n_subscriptions[HF_SUBSCRIPTION_KINDS];
    bool is_blocked;             /* a command of it waits for a key; up to date for hf_local_ops.clients only */
    struct hf_tracking tracking; /* flags 0 = off */
};

/* To channels or to changes of keys. */
static inline bool hf_client_listens(const struct hf_client *c)
{
    uint32_t n = 0;

    for (unsigned i = 0; i < HF_SUBSCRIPTION_KINDS; i++)
        n += c->n_subscriptions[i];
    return n != 0;
}

#endif
