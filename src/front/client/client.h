/* client.h: what the connections of all protocols have in common: ports with and without TLS, the limits on their
 * number and memory, ids, login, permission checks, ACL LOG and the audit log.
 *
 * A front listens through hf_clients_listen, or creates connections without a socket. It embeds a struct hf_client and
 * a struct hf_login in each connection, translates each request into a command of the table, and calls these in order:
 *
 *   hf_login_must_wait   whether the leader has to be asked about the users first
 *   hf_login_admit       whether the request is within its user's rate limits
 *   hf_login_refusal     whether this node knows enough to admit the command
 *   hf_login_is_needed   whether the client still has to authenticate
 *   hf_login_enter       whether the connection is within the limits on connections
 *   hf_login_may_run     whether its user has the permission
 *   hf_login_audit       when the reply is known
 *
 * Nothing here reads from a stream or knows a wire format. Loop thread only. */
#ifndef HF_CLIENT_CLIENT_H
#define HF_CLIENT_CLIENT_H

#include "acl/rights.h"
#include "acl/tenants.h"
#include "audit/audit.h"
#include "base/env.h"
#include "base/holders.h"
#include "base/list.h"
#include "base/shares.h"
#include "base/stats.h"
#include "command/local_ops.h"
#include "common/common.h"

/* The time that a client has to authenticate. */
#define HF_LOGIN_TIMEOUT_MS 60000u

/* Connections beyond clients_max, for administrators. As many again can be in the process of closing. */
#define HF_CLIENTS_RESERVED 16u
/* The time that a connection beyond clients_max has to get a place by logging in. */
#define HF_CLIENTS_TRIAL_MS 5000u
#define HF_CLIENTS_FULL     "max number of clients reached"

/* As hf_clients_config.refusal, this error also answers INFO and similar commands. */
extern const char hf_clients_no_rights[];

/* ---- all clients of a node ------------------------------------------------------------------------ */

/* Work in progress after ACL SETUSER. The front sets both members, and clears cb if its client leaves. */
struct hf_verifiers_wait {
    void (*cb)(void *data, bool is_stored);
    void *data;
};

/* Where a connection counts. One that is being closed has no place. */
enum hf_login_place { HF_PLACE_NONE, HF_PLACE_POOL, HF_PLACE_TRIAL, HF_PLACE_RESERVE, HF_PLACES };

struct hf_clients_config {
    uint32_t clients_max;
    uint32_t spare_descriptors;       /* for connections on trial, besides twice HF_CLIENTS_RESERVED */
    uint64_t memory_bytes_max;        /* of all accounts; 0 = no limit */
    struct hf_reply_pool *reply_pool; /* is told their total; may be NULL */
    struct hf_holders *holders;       /* borrowed; may be NULL */
    bool is_held;                     /* clients may connect, but fronts must not run their commands yet */
    bool is_unconfirmed;              /* no leader has reported yet whether clients need a password */
    bool is_protected;                /* protected-mode */
    bool admits_others;               /* a port accepts other machines without a password, unless there are tenants */
    bool is_certificate_login;        /* the common name of a client's certificate logs it in as that user */
    const char *refusal;              /* static error text for all commands except INFO and similar ones; NULL = none */
    struct hf_rights *rights;         /* borrowed. NULL: the only user is `default`, which may do everything */
    struct hf_certificates *certificates; /* borrowed; needed for ports with TLS */
    struct hf_io *io;                     /* borrowed; the I/O threads, or NULL */
    /* Set by a front with a login by challenge. Other fronts call it with the words of an ACL SETUSER that has
     * succeeded. Unless it returns NULL, they hold the reply until the new passwords work for such a login. */
    struct hf_verifiers_wait *(*make_verifiers)(void *data, uint64_t account, const struct hf_args *args);
    void *verifiers_data;
};

struct hf_clients {
    struct hf_clients_config config; /* may be changed at any time, except for the pointers */
    uint32_t n_connected;
    struct hf_counter *output_limit; /* connections closed for the size of their buffers */
    /* private */
    struct hf_env *env;
    const struct hf_local_ops *node;
    struct hf_port *ports;
    struct {
        struct hf_list accounts, waiting;
        size_t bytes;         /* of all accounts */
        struct hf_tally held; /* by owner, at the last survey */
        size_t passing_bytes; /* the part of that which will be free soon */
        uint64_t top;         /* the largest holder */
        uint64_t surveyed_ms;
        struct hf_timer poll;
        struct hf_gauge *gauge;
        struct hf_counter *waits, *refusals;
    } pool; /* account.c */
    struct hf_secure_thread *secure_threads;
    uint32_t n_open;           /* includes connections that are being closed, because they still hold a descriptor */
    uint32_t n_reserved;       /* those of them beyond clients_max */
    uint32_t n_administrators; /* in HF_PLACE_RESERVE */
    struct hf_list places[HF_PLACES]; /* of struct hf_login, oldest first */
    struct hf_tally holders;          /* the connections in HF_PLACE_POOL, by hf_tenants_account */
    uint64_t next_warning_ms;         /* about these limits */
    uint64_t next_id;
    bool has_node_id;          /* next_id includes it */
    uint64_t news_index;       /* the log index that the leader's latest reply to a news query reflects */
    uint64_t revocation_index; /* of the last revocation of a password that the leader has reported */
    struct {
        struct hf_common_progress source, own; /* of shard 0 and of this node, as last read */
        bool has_source;                       /* shard 0 has answered the last query */
        uint64_t expires_ms;                   /* of that result */
    } common;
    struct hf_refused_entry *refused; /* ACL LOG, newest first */
    uint64_t next_refused_id;
    struct hf_counter *accepted, *rejected, *evicted, *timed_out;
    struct hf_gauge *connected, *throttled;
    struct hf_histogram *throttle_us;
    struct {
        void (*on_usage)(void *data); /* NULL = there is one shard */
        void *data;
        struct hf_list unreported; /* of throttle queues */
    } sharing;                     /* rates.c */
};

/* `node` supplies the status, the settings and the passwords of the settings. It and `stats` are borrowed. */
struct hf_clients *hf_clients_open(struct hf_env *env, const struct hf_clients_config *config,
                                   const struct hf_local_ops *node, struct hf_stats *stats);
/* All connections must have been freed. Accepts NULL. */
void hf_clients_close(struct hf_clients *clients);

struct hf_port_config {
    const char *address; /* host:port */
    bool is_tls;
    bool has_reserve;        /* administrators may exceed clients_max */
    const char *plain_reply; /* static text for a client that connects to a TLS port without TLS; NULL = none */
    const char *full_reply;  /* static text for a client that exceeds clients_max; NULL = none */
    /* Called for each connection within the limit, after the TLS handshake. Must set s->events and s->data. */
    void (*on_accept)(void *data, struct hf_stream *s);
    void *data;
};

/* Returns the errors of hf_env.listen, such as HF_E_ADDRINUSE. */
HF_MUST_CHECK int hf_clients_listen(struct hf_clients *clients, const struct hf_port_config *config);
/* Closes all ports and ends unfinished handshakes. Established connections are not affected. */
void hf_clients_stop_accepting(struct hf_clients *clients);
/* For connections that do not come through a port: reports whether another can be opened, at least on trial. If not, it
 * counts a rejection. */
bool hf_clients_has_room(struct hf_clients *clients);
/* Returns by how many connections such trials can exceed clients_max. */
uint32_t hf_clients_overflow(const struct hf_clients *clients);

/* Reports whether a client has shut down its sending side or is gone, although its stream is not being read. */
bool hf_clients_has_hung_up(struct hf_stream *s);

/* Reports whether a new connection has to authenticate. */
bool hf_clients_need_login(const struct hf_clients *clients);
/* Reports whether a client with this address is subject to protected mode. */
bool hf_clients_is_remote(const char *address);
/* Reports whether `default` has no password although there are tenants, so that protected mode cannot be disabled. */
bool hf_clients_guard_root(const struct hf_clients *clients);
bool hf_clients_has_user(const struct hf_clients *clients, struct hf_slice name);

/* ACL LOG, newest entry first. cb returns false to stop. */
void hf_clients_refused_visit(const struct hf_clients *clients, bool (*cb)(void *arg, const struct hf_refused *refused),
                              void *arg);
void hf_clients_refused_clear(struct hf_clients *clients);

/* ---- memory --------------------------------------------------------------------------------------- */

struct hf_account;
struct hf_login;

/* These may be called during the update of any account. They must not open, close or update one. */
struct hf_account_ops {
    const char *protocol; /* for the log */
    /* Returns the memory of all input and output, which includes `reserved`. */
    size_t (*measure)(struct hf_account *a);
    /* Closes the connection soon and discards its buffers. Called at most once. */
    void (*evict)(struct hf_account *a);
    const struct hf_rights_user *(*user)(struct hf_account *a); /* hf_login_user; may be NULL */
    bool (*is_busy)(struct hf_account *a);                      /* it waits only for the node; may be NULL */
    /* Ends HF_ROOM_WAIT, or a wait of the holder. It must only schedule the repetition of the call. */
    void (*resume)(struct hf_account *a);
};

enum hf_room { HF_ROOM_GRANTED, HF_ROOM_WAIT, HF_ROOM_FULL, HF_ROOM_TOO_LARGE };

#define HF_ROOM_FULL_TEXT      "the buffers of this user fill maxmemory-clients; the request was not executed"
#define HF_ROOM_TOO_LARGE_TEXT "the request needs more memory than maxmemory-clients allows; it was not executed"

/* The buffers of one connection. Its owner is the tenant, or else the user; all clients without a login have the same
 * one. While all accounts together exceed memory_bytes_max, the largest account of the largest owner is evicted.
 *
 * Everything else that a connection keeps counts for its holder. The front must do the connection's work with that
 * payer, give the holder to its route, and ask hf_holder_may_read before it takes a request. */
struct hf_account {
    struct hf_holder holder;
    bool is_evicted;
    size_t reserved; /* for the request that is arriving. The front clears it when that has arrived */
    size_t wanted;   /* by a call of hf_account_reserve that has yet to be repeated; otherwise 0 */
    /* private */
    enum hf_room room; /* the decision about `wanted` */
    uint64_t since_ms; /* when it began to wait, or got its reservation */
    size_t growth;     /* during hf_account_make_room */
    struct hf_clients *clients;
    const struct hf_account_ops *ops;
    const char *address;
    struct hf_list_node in_clients, in_waiting;
};

/* `ops` and `address` are borrowed. */
void hf_account_open(struct hf_account *a, struct hf_clients *clients, const struct hf_account_ops *ops,
                     const char *address);
/* Call it after the buffers have grown. It may evict any account, including this one. */
void hf_account_update(struct hf_account *a);
/* The same once a second, and the same without evicting. */
void hf_account_tick(struct hf_account *a);
void hf_account_measure(struct hf_account *a);
/* Call it before the buffers grow by much. It may evict other accounts, and returns HF_ROOM_FULL in place of evicting
 * this one. It never returns HF_ROOM_WAIT. */
enum hf_room hf_account_make_room(struct hf_account *a, size_t growth);
/* Raises `reserved` to `bytes` in that way, but the largest owner first waits for a while if memory is short. After
 * HF_ROOM_WAIT, the front stops reading and repeats the call until it has another result. */
enum hf_room hf_account_reserve(struct hf_account *a, size_t bytes);
static inline bool hf_account_is_waiting(const struct hf_account *a)
{
    return a->room == HF_ROOM_WAIT;
}
/* Reports whether the connection should let its requests in flight finish before it starts more. Ask only if they have
 * more than HF_ACCOUNT_PRESSED_BYTES. */
#define HF_ACCOUNT_PRESSED_BYTES (64u << 10)
bool hf_account_is_pressed(struct hf_account *a);
/* Such an account should be updated when it may have shrunk, because large replies wait for the total to fall. */
static inline bool hf_account_was_large(const struct hf_account *a)
{
    return a->holder.known_bytes > HF_ACCOUNT_PRESSED_BYTES;
}
void hf_account_close(struct hf_account *a);

/* ---- one connection ------------------------------------------------------------------------------- */

/* What a client would lose with its connection, in rising order. */
enum hf_client_use {
    HF_USE_IDLE,
    HF_USE_STATE,  /* subscriptions or an open transaction */
    HF_USE_REQUEST /* a request in flight, or its reply */
};

enum hf_login_query { HF_QUERY_NEWS, HF_QUERY_SOURCE_PROGRESS, HF_QUERY_OWN_PROGRESS, HF_QUERY_WAIT };

/* The identity of a connection. The user's name and `authenticated` are in *client. */
struct hf_login {
    struct hf_rights_user *user;             /* held; NULL if hf_clients_config.rights is */
    bool must_have_password;                 /* set by the front: users without a password may not log in */
    bool is_remote, has_certificate;         /* a front that knows more than the stream sets them, and then resets */
    void (*on_admitted)(struct hf_login *l); /* set by the front; see hf_login_admit */
    /* Set by the front, which must only schedule the closing. Unless client->killed is set, the connection was on
     * trial, and may be sent HF_CLIENTS_FULL. */
    void (*on_excess)(struct hf_login *l);
    enum hf_client_use (*use_of)(struct hf_login *l); /* set by the front */
    bool has_entered;                                 /* hf_login_enter need not be called */
    /* Set by a front that serves tenants, before hf_login_open; without it, their users cannot log in. Each function
     * that logs in or resets can change client->realm, and the front then ends whatever the connection has in the old
     * realm. The callback reports that the realm was dropped or replaced. It must only schedule the closing. */
    void (*on_realm_end)(struct hf_login *l);
    void (*on_realm_change)(struct hf_login *l); /* optional; called after client->realm has changed */
    bool is_for_operators;                       /* set by the front: only HF.TENANT USE enters a realm */
    const char *denial; /* the error for the last login, if it has failed although the password may be right */
    bool is_in_doubt;   /* this node may lack the user or password of the last login, so its failure is temporary */
    bool is_challenged; /* set by the front: is_in_doubt remains as it was for the challenge of this login */
    /* private */
    const char *certificate_denial; /* the same for the user of its certificate; no command is admitted */
    struct hf_list_node in_tenant;
    bool is_counted;  /* in user->n_connections */
    bool is_reserved; /* in clients->n_reserved */
    enum hf_login_place place;
    struct hf_list_node in_place;
    uint64_t account;
    struct {
        struct hf_throttle_queue *queue; /* NULL: no request is waiting */
        struct hf_list_node in_queue;
        uint64_t bytes, since_ms;
        bool is_over; /* the request has been counted, and has yet to be presented again */
    } wait;
    struct hf_clients *clients;
    struct hf_client *client;
    uint64_t rights_seen;          /* user->changed at the last hf_login_has_changed */
    const struct hf_args *allowed; /* the command that has just passed the permission check; only compared */
    struct {
        enum hf_login_query query; /* the last one */
        uint32_t asked;            /* bits of all */
        uint64_t index;            /* of the first reply to HF_QUERY_NEWS; 0 = none */
        uint64_t deadline_ms;      /* how long the node waits for the users of that index */
        uint64_t awaited_index;    /* of HF_QUERY_WAIT */
        bool is_continued;         /* the command will be presented again */
    } news;                        /* the queries for the next command */
    uint64_t anonymous_since_ms;   /* 0 = the client did not need to authenticate at the last check */
    bool is_implicit;              /* `default` needed no password at the last login or reset */
    bool is_proven;                /* the user is logged in by a password that it requires, or by its certificate */
    char *unconfirmed_hash;        /* of a password of `default` that was accepted with is_unconfirmed; or NULL */
    bool has_named_tenant;         /* in a login, so it cannot become `default` without a password */
    bool is_certificate_open;      /* the certificate names no user known here, but the leader may know one */
};

/* Registers a connection: fills in its id, addresses, times and certificate, and logs it in as hf_login_reset does.
 * `l` must be zeroed. The stream must live until hf_login_free. */
void hf_login_open(struct hf_login *l, struct hf_clients *clients, struct hf_client *client, struct hf_stream *s);
/* The connection is being closed and no longer counts as connected. */
void hf_login_leave(struct hf_login *l);
/* Its stream is gone. Also frees the names in the hf_client. */
void hf_login_free(struct hf_login *l);

/* Makes the connection one of `default`, or of the user that its certificate names. */
void hf_login_reset(struct hf_login *l);
/* Resets a connection of `default` after the node has learned whether a password is needed. Returns false, and does
 * nothing, for the connection of another user, and for one whose password is still valid. */
bool hf_login_readmit(struct hf_login *l);
/* Switches to this user if the password is right. A failure is recorded in ACL LOG. */
bool hf_login_with_password(struct hf_login *l, struct hf_slice name, struct hf_slice password);
/* The same after a challenge, in which the client has proved that it knows the password with this hash (hf_acl_hash).
 * An empty hash means that it has failed to. */
bool hf_login_with_proof(struct hf_login *l, struct hf_slice name, struct hf_slice hash);
/* HF.TENANT USE. name.ptr NULL = the root; realm 0 = the live one. Returns NULL, or a static error. */
const char *hf_login_use(struct hf_login *l, struct hf_slice name, uint64_t realm);
/* Reports whether a login could change client->realm, so that it must wait for earlier replies (R596). */
bool hf_login_may_change_realm(const struct hf_login *l);
/* Returns the number of this node's connections in the same realm, which must not be the root. */
uint32_t hf_login_count_realm(const struct hf_login *l);
/* With must_have_password: reports whether the client is logged in as a user that has none. */
bool hf_login_lacks_password(const struct hf_login *l);

/* Returns the static error of protected mode, or NULL if that does not refuse this connection. */
const char *hf_login_protection(const struct hf_login *l);
static inline bool hf_login_is_needed(const struct hf_login *l)
{
    if (!l->client->authenticated && (l->has_named_tenant || hf_clients_need_login(l->clients)))
        return true;
    return l->is_remote && !l->is_proven && hf_login_protection(l) != NULL;
}
/* Returns NULL before the login, so that strangers do not count as the user `default`. */
static inline const struct hf_rights_user *hf_login_user(const struct hf_login *l)
{
    return hf_login_is_needed(l) ? NULL : l->user;
}
/* Call about once a second; it also enforces the limits on connections. Reports whether the client must be closed,
 * because it has exceeded HF_LOGIN_TIMEOUT_MS or protected mode has ended its login. */
bool hf_login_is_overdue(struct hf_login *l, uint64_t now_ms);
/* Reports whether the user has been changed or deleted since the last call. */
bool hf_login_has_changed(struct hf_login *l);

/* Returns true if the outcome of this command depends on users that may not have reached this node. The front then
 * submits the news query, passes its reply to hf_login_on_news, and presents the same command again when all earlier
 * replies have arrived. is_redirected: the front will send the client to another node instead of running it. */
bool hf_login_must_wait(struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                        bool is_redirected);
struct hf_login_words {
    struct hf_slice at[3];
    char numbers[2][24];
};
struct hf_dispatch_req;
/* Makes `req` the news query, a read without a user, whose words are stored in `w`. Returns true if it must run in
 * shard 0. */
bool hf_login_query(const struct hf_login *l, struct hf_login_words *w, struct hf_dispatch_req *req);
void hf_login_on_news(struct hf_login *l, struct hf_slice flat);
/* Returns the error for a command that this node does not know enough to admit, else NULL. */
const char *hf_login_refusal(const struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                             bool is_redirected);
/* Checks the user's permissions. If it returns false, `reply` contains the error and the refusal has been logged. */
bool hf_login_may_run(struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                      struct hf_reply *reply);
/* Logs a refusal that the front has determined itself. */
void hf_login_note_refusal(const struct hf_login *l, const struct hf_acl_refusal *refusal);
/* Logs a refusal if this flat reply, which comes from a script or another node, is one. */
void hf_login_note_reply(struct hf_login *l, const struct hf_command *command, struct hf_slice flat);

/* ---- limits on connections ------------------------------------------------------------------------ */

/* Counts the connection for its user. Call it after a login and before any other request. Returns NULL, or a static
 * message without an error code, which the front sends before it closes the connection. `command` is NULL for a client
 * that cannot use the reserve. */
const char *hf_login_enter(struct hf_login *l, const struct hf_command *command);
/* Ends that at once, for a connection that is about to be closed. */
void hf_login_uncount(struct hf_login *l);

/* ---- rate limits ---------------------------------------------------------------------------------- */

enum hf_traffic {
    HF_TRAFFIC_DATA,
    HF_TRAFFIC_URGENT,  /* counts as data but never waits, because other users wait for it */
    HF_TRAFFIC_CONTROL, /* heartbeats and locks: an allowance of requests that data cannot use up. Bytes do not count */
    HF_TRAFFIC_FREE,
};

/* A front need not call the functions below while this is false. */
static inline bool hf_login_is_limited(const struct hf_login *l)
{
    return l->user != NULL &&
           (l->user->is_limited || (l->user->tenant != NULL && l->user->tenant->busy_until_ns != 0)) &&
           l->client->authenticated;
}
/* Counts a request and returns true, or returns false if it has to wait. In that case on_admitted is called later, and
 * the front presents the same request again. The callback must only schedule that. */
bool hf_login_admit(struct hf_login *l, enum hf_traffic traffic, uint64_t bytes);
static inline bool hf_login_is_throttled(const struct hf_login *l)
{
    return l->wait.queue != NULL;
}
void hf_login_count_reply(struct hf_login *l, enum hf_traffic traffic, uint64_t bytes);
/* Returns the time until the user's allowance has room for another request of this kind. */
uint64_t hf_login_throttle_ms(struct hf_login *l, enum hf_traffic traffic);
/* Counts work that a request has done on the loop thread. A tenant that exceeds its share of that thread waits. */
void hf_login_count_time(struct hf_login *l, uint64_t ns);
/* Reports whether work that could not wait has taken the tenant far beyond that share. */
bool hf_login_is_far_over_time(const struct hf_login *l);

/* ---- the audit log -------------------------------------------------------------------------------- */

/* Reports whether the audit log wants this command, or may want a command nested in it. */
static inline bool hf_login_is_audited(const struct hf_command *command)
{
    return hf_audit_wants(command->audit.kind) || (command->flags & HF_CMD_WRAPS) != 0;
}
/* Writes a command to the audit log if its row asks for that. `answer` is its flat reply, empty if the client left
 * before it arrived. index and term identify the log entry that it made; 0 = none known. */
void hf_login_audit(const struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                    struct hf_slice answer, uint64_t index, uint64_t term);

#endif
