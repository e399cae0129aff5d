/* lone.h: decides whether a request that belongs to no connection may run a command. It uses the users that this node
 * has, asks no leader and takes no place in maxclients, so it also answers while the cluster or the node is in trouble.
 * Logins and refusals reach ACL LOG and the audit log like those of connections. Loop thread only. */
#ifndef HF_CLIENT_LONE_H
#define HF_CLIENT_LONE_H

#include "client/client.h"

struct hf_lone_request {
    const char *address, *own_address; /* host:port of the client, and of the port to which it has connected */
    struct hf_slice user, password;    /* user.ptr NULL = it has no login */
    bool must_have_password;           /* users without a password do not count */
    struct hf_args words;              /* of a valid command */
};

enum hf_lone_verdict {
    HF_LONE_ALLOWED,
    HF_LONE_UNIDENTIFIED, /* it needs a login and has none, or this node cannot check one now */
    HF_LONE_WRONG_LOGIN,
    HF_LONE_IN_DOUBT, /* the login has failed, but this node may lack its user or password */
    HF_LONE_DENIED    /* the login is right, but its user belongs to a tenant or lacks the permission */
};

enum hf_lone_verdict hf_lone_judge(struct hf_clients *clients, const struct hf_lone_request *r);

#endif
