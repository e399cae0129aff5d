/* session.h: the session in which a login's commits run exactly once. All handles of the login share it. It is opened
 * at the first write, replaced when it could expire during a commit, and closed at exit. */
#ifndef HF_EXTENSION_SESSION_H
#define HF_EXTENSION_SESSION_H

#include "extension/request.h"

/* The identity of one commit. */
struct ticket {
    struct ticket *next;
    uint64_t session, seq, ack;
    uint64_t taken_ms;
};

enum ticket_fate {
    TICKET_UNANSWERED,
    TICKET_ANSWERED, /* which has renewed the session */
    TICKET_INVALID,  /* the session cannot be used any more */
};

/* Ensures that there is a session for the next `needed_ms`. Fills `ticket` unless it is NULL; it must be returned. */
bool session_take(struct hf_wire *w, uint64_t needed_ms, struct ticket *ticket);
void session_return(struct hf_wire *w, const struct ticket *ticket, enum ticket_fate fate);
/* Call it at the end of a write transaction. */
void session_rest(struct hf_wire *w);
/* Makes exit() close the sessions and stop the pool's thread. Call it once a socket exists, so that this happens before
 * OpenSSL's own exit handler frees what the thread uses. */
void session_prepare_exit(void);

#endif
