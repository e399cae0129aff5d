/* discard.h: the part of `holdfast recover` that decides whether the end of the journal may be discarded, and saves it.
 * The functions return 0, or an hf_err with a reason in node.why. */
#ifndef HF_DATA_DISCARD_H
#define HF_DATA_DISCARD_H

#include "replay/stopped.h"

struct hf_discard {
    uint64_t index; /* in: of the first entry to discard; 0 = none */
    bool is_saved;  /* by a run that did not finish; the journal may no longer have the entries */
    struct hf_stopped node;
};

/* Changes nothing. A recovery without an index must call these functions too (R392). */
HF_MUST_CHECK int hf_discard_check(struct hf_discard *d, struct hf_fs *fs, const char *dir,
                                   const struct hf_offline_summary *summary);
/* After the check, with the directory still locked: saves the entries, and records the index for a repeated run. */
HF_MUST_CHECK int hf_discard_begin(struct hf_discard *d);
/* After the recovery has finished. */
HF_MUST_CHECK int hf_discard_end(struct hf_discard *d);
/* The file with the entries. The caller frees the path. */
char *hf_discard_path(const struct hf_discard *d);

#endif
