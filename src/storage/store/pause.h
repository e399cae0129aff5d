/* pause.h: reads that take long. Part of store.h's contract, in a file of its own.
 *
 * While a read has pauses, the functions that read ask it now and then whether it may go on, at points where it uses
 * nothing that it has borrowed. There it can let others use the store, and entries be applied: what it has looked at is
 * noted, and when it goes on it hears whether that is still so. As long as it is, all that the read finds is the state
 * as of its last pause, in one piece. (A scan of all keys finds the state as of its begin, whatever is written.)
 *
 * When the answer is no, the read comes to an end: from then on nothing is found and nothing visited, whatever there
 * is, and its result is worth nothing. */
#ifndef HF_STORE_PAUSE_H
#define HF_STORE_PAUSE_H

#include "store/store.h"

struct hf_pauses {
    bool (*may_go_on)(struct hf_pauses *p);
    bool is_over; /* the answer was no */
    /* Private to the store. */
    bool has_notes;
    unsigned database;
    struct hf_notes *notes;
};

/* For the reads that follow, until they have ended. has_notes: there may be pauses; otherwise they can only be told to
 * end. */
void hf_store_begin_pauses(struct hf_store *s, struct hf_pauses *p, bool has_notes);
void hf_store_end_pauses(struct hf_store *s, struct hf_pauses *p);
/* Within may_go_on: others may use the store between the two. False: something that was read has changed since. */
void hf_store_pause(struct hf_store *s, struct hf_pauses *p);
HF_MUST_CHECK bool hf_store_resume(struct hf_store *s, struct hf_pauses *p);
/* For reads that work long between the functions of the store: asks whether they may go on. False: they are to end. */
bool hf_store_may_go_on(struct hf_store *s);

#endif
