/* hold.h: recognizes a directory of a cluster that release 0.6.0 still holds at feature level 7 (R800).
 *
 * Release 0.5.0 has that level too, and its directories must rise. The hold stores nothing, but the last leader shows:
 * from 0.6.0 on, the first entry of a term contains a random number instead of zeroes (consensus/lineage.c). */
#ifndef HF_DATADIR_HOLD_H
#define HF_DATADIR_HOLD_H

#include "base/env.h"

/* Returns HF_E_VERSION if the directory is held, or another error if its journal cannot be read. Both set `why`.
 * Blocking. It changes nothing, and reads the journal only at that level. */
HF_MUST_CHECK int hf_hold_check(struct hf_fs *fs, const char *dir, char *why, size_t why_size);

#endif
