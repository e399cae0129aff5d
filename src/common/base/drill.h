/* drill.h: cuts a process off from the cluster whose data directory it has a copy of. The copy has that cluster's ids,
 * addresses and objects, so the checks are where the process dials, greets a peer, and opens an object store. */
#ifndef HF_BASE_DRILL_H
#define HF_BASE_DRILL_H

#include "base/fs.h"

#define HF_DRILL_MARK          "drill.mark"
#define HF_DRILL_LOG_PREFIX    "drill:" /* before the name of a copy, which is that of its original */
#define HF_DRILL_ADDRESS_BYTES 272u

/* Makes this process a node of a drill; call it before any node is opened. `pairs` is "ORIGINAL=COPY,...", where each
 * peer address stands for n_ports consecutive ones. Returns NULL, or what is wrong. */
const char *hf_drill_begin(const char *pairs, unsigned n_ports);
bool hf_drill_is_on(void);
/* Returns the address to dial instead of this one, or NULL if it is outside the drill. It is `address` itself for a
 * node of the drill, and in a process that is not one. */
const char *hf_drill_redirect(const char *address, char buffer[HF_DRILL_ADDRESS_BYTES]);
/* Whether the directory, or the parent of a directory node-N, contains the file HF_DRILL_MARK. Blocks. */
bool hf_drill_is_copy(struct hf_fs *fs, const char *dir);

#endif
