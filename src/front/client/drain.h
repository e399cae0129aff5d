/* drain.h: the phases in which a front sends its clients away before its node is removed. The removal closes the
 * links, and would lose the replies to forwarded writes. */
#ifndef HF_CLIENT_DRAIN_H
#define HF_CLIENT_DRAIN_H

enum hf_drain {
    HF_DRAIN_NONE,
    HF_DRAIN_REDIRECT, /* clients are directed to the leader, if their protocol has a way */
    HF_DRAIN_FINISH,   /* in addition, the requests in flight end, and no others start */
};

/* The first phase lasts this long after a redirection, because a client may have further requests for this node. */
#define HF_DRAIN_QUIET_MS 1000u

#endif
