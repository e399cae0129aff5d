/* session.h: a client connection inside the process, for fronts that run Redis commands without speaking RESP. It takes
 * the words of a command and returns the flat reply and its outcome. In every other respect it is a connection like one
 * over TCP: it has a lane, a database and a transaction, appears in CLIENT LIST, and is subject to logins, permissions,
 * limits and the audit log. Push messages are dropped. Loop thread only. */
#ifndef HF_REDIS_SESSION_H
#define HF_REDIS_SESSION_H

#include "command/command.h"
#include "dispatch/dispatch.h"
#include "value/value.h"

struct hf_client;
struct hf_net;
struct hf_net_session;
struct hf_tls_certificate;

/* The texts are copied. */
struct hf_net_session_config {
    const char *address, *own_address; /* host:port of the client, and of the port to which it has connected */
    const char *program;               /* lib-name in CLIENT LIST */
    bool must_have_password;           /* users without a password may not log in */
    bool is_forwarded;                 /* by a proxy, so the client may be on another machine */
    bool serves_tenants;               /* their users may log in */
    bool is_consumed_at_once;          /* the owner limits its replies itself, without hf_net_session_consumed */
    bool is_paced;                     /* the owner asks hf_holder_may_read before it takes a request */
    const struct hf_tls_certificate *certificate; /* that the client has presented; may be NULL */
};

struct hf_net_session_events {
    /* The next reply in the order of the commands; the callee owns the buffer. May come from inside
     * hf_net_session_run, and must not call any function of this header that changes the session. */
    void (*on_reply)(void *data, struct hf_buf flat, enum hf_outcome outcome);
    /* Commands are accepted again. */
    void (*on_ready)(void *data);
    /* The node has closed the connection. The session must not be used any more. */
    void (*on_close)(void *data);
};

/* Returns NULL if the node has too many clients or is stopping. */
struct hf_net_session *hf_net_session_open(struct hf_net *net, const struct hf_net_session_config *config,
                                           const struct hf_net_session_events *events, void *data);
/* Runs a command of at least one word, which is only borrowed. Returns false if it must be presented again after
 * on_ready. */
bool hf_net_session_run(struct hf_net_session *s, const struct hf_args *args);
/* The caller has freed replies of this total length. Until then they count as output that the client has not read.
 * kept_bytes: the total of what it keeps of replies in another form, which counts only in maxmemory-clients. */
void hf_net_session_consumed(struct hf_net_session *s, size_t bytes, size_t kept_bytes);
/* No callback comes afterwards. Commands that have been accepted still run. */
void hf_net_session_close(struct hf_net_session *s);
/* The same, but as for a broken connection: commands that have not started are dropped. */
void hf_net_session_kill(struct hf_net_session *s);

/* Restarts the idle time of the connection, as a command would. */
void hf_net_session_touch(struct hf_net_session *s);
/* While this is set, commands count in the rate limits of the user, but do not wait for them. */
void hf_net_session_set_urgent(struct hf_net_session *s, bool is_urgent);
/* As HF.CONSISTENCY and HF.TOKEN, but without a command. */
void hf_net_session_set_level(struct hf_net_session *s, enum hf_read_level level, uint64_t bound_ms);
uint64_t hf_net_session_token(const struct hf_net_session *s);
const struct hf_client *hf_net_session_client(const struct hf_net_session *s);
const struct hf_login *hf_net_session_login(const struct hf_net_session *s);
uint32_t hf_net_session_payer(const struct hf_net_session *s); /* base/payer.h */
/* Reports whether its command cannot start because the node's memory is short. */
bool hf_net_session_is_stalled(const struct hf_net_session *s);
/* The realm to which its login has bound it; 0 = the root. */
uint64_t hf_net_session_realm(const struct hf_net_session *s);
bool hf_net_session_needs_login(const struct hf_net_session *s);
/* Reports whether the user has the permissions for a command, without running it or logging a refusal. For SQL.EXEC and
 * HF.TOPIC CREATE, any table or topic that the user may write to suffices. tenant.ptr is NULL for the root. */
bool hf_net_session_may_try(const struct hf_net_session *s, struct hf_slice tenant, const struct hf_args *args);

/* The HTTP status for a login that has returned an error. */
static inline unsigned hf_net_session_login_status(enum hf_outcome outcome)
{
    return outcome == HF_OUTCOME_NEEDS_LOGIN ? 401 : outcome == HF_OUTCOME_DENIED ? 403 : 503;
}

#endif
