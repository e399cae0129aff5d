/* records.h: the segment files of a replay. A base with extents provides only the database, and the log writes only the
 * blocks after it. The other blocks are fetched at the end, for the segments that the state still has and that do not
 * stay in the tier. The functions return 0, or an hf_err with a reason in `why`, which has HF_WHY_BYTES. */
#ifndef HF_REPLAY_RECORDS_H
#define HF_REPLAY_RECORDS_H

#include "replay/folder.h"

struct records;

/* Everything is borrowed. */
struct records *records_open(const struct hf_archive_catalog *catalog, const struct hf_archive_base *base,
                             const struct hf_replay_options *options, struct work_folder *w, char *why);
void records_close(struct records *r); /* NULL allowed */

/* Whether options->tier has an intact object of this segment, which is then REMOTE and needs no file. */
bool records_are_in_tier(struct records *r, struct hf_store *store, uint64_t segment);
/* Completes the files for the committed state, and sets the members of `out` that concern records. */
HF_MUST_CHECK int records_complete(struct records *r, struct hf_store *store, struct hf_replay *out);
/* Reads the extents of the base, whose state the store must have, and passes damage to options->drill. */
HF_MUST_CHECK int records_verify(struct records *r, struct hf_store *store);

#endif
