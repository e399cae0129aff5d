/* request.h: a handle, and how its requests are sent and repeated. */
#ifndef HF_EXTENSION_REQUEST_H
#define HF_EXTENSION_REQUEST_H

#include "extension/pool.h"

struct hf_wire {
    struct login *login;
    char database[POOL_DATABASE_SIZE];
    uint32_t key; /* see login_key */
    struct level level;
    uint32_t timeout_ms;
    hf_wire_patience_fn *patience;
    struct hf_reach_interrupt interrupt; /* its data is also that of `patience` */
    /* The transaction. It can outlive its socket. */
    bool has_snapshot, has_lock;
    struct hf_wire_version version;
    uint32_t n_parts;
    uint32_t pages_cap;    /* of the last lock */
    uint64_t generation;   /* see pool_generation */
    struct pooled *socket; /* may be NULL */
    uint64_t parked;       /* the ID of that socket, until `patience` returns; 0 = it is not running */
    uint64_t last_socket;
    uint64_t read_socket; /* that of its last BEGIN; 0 = none */
    /* The results of the last call. */
    struct received reply;
    struct bytes room;
    struct failure failure;
};

struct request {
    struct words begin; /* a BEGIN that precedes the command; either may be empty */
    struct level level; /* for that */
    struct words command;
    uint32_t wait_ms; /* for which the node may hold the command */
    uint32_t step_us; /* the last result of the handle's patience; 0 = it is not consulted */
    bool is_large;    /* one attempt may take the whole timeout */
    bool is_single;   /* it is not repeated */
    bool is_bound;    /* valid only on the handle's socket */
    /* Only for a commit: whether an error also decides the earlier attempts, or shows that nothing will. */
    bool (*is_final)(const char *error);
    /* Set by request_run. */
    uint64_t begun_on; /* the socket on which BEGIN has succeeded, and is not sent again */
    bool is_in_doubt;  /* an attempt without a final reply may have been executed */
    const char *error; /* the reply that has ended the request, or NULL */
};

/* Every call begins and ends with these. The socket returns to the pool unless the handle has a transaction. */
void request_enter(struct hf_wire *w);
void request_leave(struct hf_wire *w);
/* Takes an idle socket unless the handle has one, and sends nothing. Returns false if there is none. */
bool request_borrow(struct hf_wire *w);
/* Closes the socket, if there is one. */
void request_disconnect(struct hf_wire *w);

/* On success, the handle has a socket, and w->reply is the last reply, which is not an error. */
bool request_run(struct hf_wire *w, struct request *r);
/* Sets r->step_us from the handle's patience. Returns false if the socket has been closed meanwhile. */
bool request_consult(struct hf_wire *w, struct request *r);
/* Sets w->failure if the result is true. */
bool request_is_interrupted(struct hf_wire *w);
/* Refuses w->reply, and returns false. */
bool request_reject(struct hf_wire *w);

#endif
