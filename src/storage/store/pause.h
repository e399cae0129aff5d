/* pause.h: long reads that pause for other work. This header extends store.h.
 *
 * During such a read, store functions call may_go_on periodically, at points where no borrowed data is in use. The
 * callback may pause, so that other reads and entries use the store. The store records what the read has seen, and
 * reports on resuming whether any of it has changed. If nothing has, the whole result is consistent with the state at
 * the last pause. A scan of all keys instead sees the state at its start, whatever is written.
 *
 * If may_go_on returns false, the read is aborted: from then on nothing is found or visited, and its result must be
 * discarded.
 *
 * A brief read can run on a thread that must not wait. It is also aborted if it needs SQLite or a row of more than
 * HF_BRIEF_ROW_BYTES, or meets damage. If it ends with is_over, no statistic and no use of a key has counted it. */
#ifndef HF_STORE_PAUSE_H
#define HF_STORE_PAUSE_H

#include "store/store.h"

#define HF_BRIEF_ROW_BYTES (16u << 10)

struct hf_pauses {
    bool (*may_go_on)(struct hf_pauses *p);
    bool is_over;  /* may_go_on has returned false */
    bool is_brief; /* requires a store without an error */
    /* Private to the store. */
    bool has_notes;
    unsigned database;
    struct hf_notes *notes;
};

/* Applies to all reads until hf_store_end_pauses. Without has_notes they can only be aborted, not paused. */
void hf_store_begin_pauses(struct hf_store *s, struct hf_pauses *p, bool has_notes);
void hf_store_end_pauses(struct hf_store *s, struct hf_pauses *p);
/* Within may_go_on: others may use the store between these two calls. hf_store_resume returns false if something that
 * was read has changed. */
void hf_store_pause(struct hf_store *s, struct hf_pauses *p);
HF_MUST_CHECK bool hf_store_resume(struct hf_store *s, struct hf_pauses *p);
/* Between two commands of an entry: until hf_store_step_in, the store behaves as between entries, so that a read
 * changes nothing. The read sees the earlier commands, and cannot pause. */
struct hf_store_place {
    unsigned number, selected;
};
struct hf_store_place hf_store_step_out(struct hf_store *s);
void hf_store_step_in(struct hf_store *s, struct hf_store_place place);
/* For reads that compute for a long time between store calls. Returns false if the read must end. */
bool hf_store_may_go_on(struct hf_store *s);

#endif
