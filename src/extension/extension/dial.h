/* dial.h: finds a node that works, and logs in. */
#ifndef HF_EXTENSION_DIAL_H
#define HF_EXTENSION_DIAL_H

#include "extension/pool.h"

/* The attempts of one request. */
struct dial {
    struct login *login;
    const struct hf_reach_interrupt *interrupt;
    const char *database;
    uint32_t key; /* see login_key */
    bool wants_leader;
    uint64_t last_socket;
    uint32_t left; /* the node on which the request has last failed, or NODE_NONE */
    uint64_t deadline_ms;
    unsigned n_slow;  /* the searches that were slow; each doubles the time limits */
    bool is_hopeless; /* after a failure: waiting will not help */
};

/* Returns a busy socket, from the pool or a new one. It tries each node at most once, and returns NULL on failure. */
struct pooled *dial_any(struct dial *d, struct failure *f);
/* Whether the node does not even answer on a new connection, and there is another to turn to. */
bool dial_is_frozen(const struct dial *d, uint32_t node, uint64_t limit_ms);

#endif
