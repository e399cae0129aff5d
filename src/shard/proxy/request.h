/* request.h: the context in which a command runs. The client's front fills it in, and it accompanies the command
 * through the dispatcher and the proxy. */
#ifndef HF_PROXY_REQUEST_H
#define HF_PROXY_REQUEST_H

#include "command/carrier.h"

/* A zeroed request is that of the user `default` in database 0. All pointers are borrowed. */
struct hf_request {
    struct hf_carrier carrier; /* database, origin, and what else the state machine must know */
    uint32_t n_shards;         /* with HF_SLOT_ALL: the number of shards that the sender knows; otherwise 0 */
    /* The dispatcher sets the remaining fields. */
    struct hf_slice user;              /* between nodes: the name of the user; empty = `default` */
    uint64_t user_index;               /* a node that has applied this index knows the user's permissions */
    uint64_t trace;                    /* trace/trace.h; 0 = not sampled */
    const struct hf_wait_header *wait; /* of a blocking write; otherwise NULL */
};

#endif
