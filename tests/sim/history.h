/* history.h: the operations of clients on one key, and a check of their linearizability. */
#ifndef HF_SIM_HISTORY_H
#define HF_SIM_HISTORY_H

#include <stdint.h>

#define HF_HISTORY_OPS_MAX 64

enum hf_history_kind {
    HF_HISTORY_READ,   /* returned `value` (0 = absent) */
    HF_HISTORY_WRITE,  /* wrote `value` */
    HF_HISTORY_ADD,    /* added 1; `value` is the result, if answered */
    HF_HISTORY_SWAP,   /* wrote `value` if the key held `expected`; did_swap is valid if answered */
    HF_HISTORY_EXPIRE, /* not from a client: `expected` expires at some time, unless it is replaced first */
};

struct hf_history_op {
    enum hf_history_kind kind;
    uint64_t value, expected;
    uint64_t invoked;   /* on any monotonic clock */
    uint64_t completed; /* UINT64_MAX: outcome unknown, it may take effect at any later time or never */
    uint32_t after;     /* 1 + the previous operation on the same connection; 0 = none */
    bool did_swap;
};

struct hf_history {
    struct hf_history_op ops[HF_HISTORY_OPS_MAX];
    uint32_t n;
};

/* Returns true if the history is linearizable for an initially absent value (0), with the commands of each connection
 * in order. Uses Wing and Gong's search with Lowe's cache of visited (done set, value) pairs. A history contains
 * neither failed operations nor reads of unknown outcome. */
bool hf_history_is_linearizable(const struct hf_history *h);

#endif
