/* internal.h: functions shared by the files of this folder.
 *
 * clients.c       ports, and the life of a connection
 * admission.c     the limits on the number of connections
 * account.c       the limit on the memory of all connections
 * secure.c        TLS of the ports
 * login.c         users, passwords and permission checks
 * lone.c          the same for a request without a connection (lone.h)
 * protect.c       protected mode, and the root beside tenants
 * news.c          whether this node has the current users
 * realm.c         the tenant of a connection
 * throttle.c      the rate limits of users and tenants
 * rates.c         shares these limits between the nodes of several shards (rates.h)
 * refused.c       ACL LOG
 * audit.c         the audit log's lines about clients
 * certificates.c  the node's TLS certificates (certificates.h) */
#ifndef HF_CLIENT_INTERNAL_H
#define HF_CLIENT_INTERNAL_H

#include "acl/tenants.h"
#include "client/client.h"
#include "uv/io.h"

/* secure.c. The data of the layer is a struct hf_secure_port. */
struct hf_secure_port {
    struct hf_clients *clients;
    const char *plain_reply;
    int rc; /* set if TLS could not be started on an I/O thread; the port must then be closed before it accepts */
};
extern const struct hf_io_layer hf_secure_layer;

/* admission.c. The first reports whether an administrator could connect beyond clients_max. */
bool client_has_reserve(const struct hf_clients *clients);
void client_count_open(struct hf_login *l);
void client_check_place(struct hf_login *l, uint64_t now_ms);
void client_move(struct hf_login *l, enum hf_login_place place);

/* news.c. The first chooses the next query, and returns true. The second is for a login that would fail. It returns
 * true after choosing a query, or else leaves the verdict in is_in_doubt. */
bool client_ask(struct hf_login *l, enum hf_login_query query);
bool client_must_confirm(struct hf_login *l);
/* After a news query: reports whether the node has a leader, and has had that leader's entries a moment ago. */
bool client_is_confirmation_near(struct hf_login *l);

/* protect.c. Returns the error if this connection may not be this user without a password, else NULL. */
const char *client_protection(const struct hf_login *l, const struct hf_rights_user *user);
bool client_names_tenant(const struct hf_clients *clients, struct hf_slice user_name);
/* With admits_others: returns the error for a command that would create a tenant beside an open root, else NULL. */
const char *client_first_tenant_denial(const struct hf_clients *clients, const struct hf_command *command);

/* realm.c. The first returns the error if this connection cannot enter the user's realm now, else NULL. */
const char *client_realm_denial(const struct hf_login *l, const struct hf_rights_user *user);
void client_bind(struct hf_login *l, struct hf_rights_tenant *tenant, uint64_t realm);
/* Ends the calls of on_realm_end. */
void client_unlist(struct hf_login *l);
void client_on_tenant(void *data, struct hf_rights_tenant *t, uint64_t old_realm);

/* throttle.c. Withdraws the request that is waiting, if there is one. */
void hf_login_stop_waiting(struct hf_login *l);
/* Appends what the users have used since the last call, or discards it if `usage` is NULL. */
void hf_throttle_collect(struct hf_clients *clients, struct hf_buf *usage);
/* Takes the usage of another node from this node's buckets, and appends what these have left. */
void hf_throttle_charge(struct hf_clients *clients, struct hf_slice usage, struct hf_buf *credits);
/* Lowers this node's buckets to those credits. */
void hf_throttle_settle(struct hf_clients *clients, struct hf_slice credits);

/* refused.c */
void hf_refused_login(const struct hf_login *l, struct hf_slice user);

/* audit.c */
struct hf_audit_client hf_login_audit_client(const struct hf_login *l);
void hf_login_audit_connection(const struct hf_login *l, enum hf_audit_kind kind);
/* is_user: a user of this name exists. is_in: the login has succeeded. */
void hf_login_audit_attempt(const struct hf_login *l, struct hf_slice user, bool is_user, bool is_in);

#endif
