/* lockout.h: the part of --check that predicts which clients this release would refuse, although the node that is
 * running accepts them. */
#ifndef HF_SERVER_LOCKOUT_H
#define HF_SERVER_LOCKOUT_H

#include "base/fs.h"
#include "config/config.h"

/* Returns false, with the remedies in `why`, if a restart would lock clients out. Prints a warning if that is only
 * possible. Blocks for a few seconds for each node that hangs. SIGPIPE must be ignored. */
bool hf_lockout_check(const struct hf_config *c, struct hf_fs *fs, char *why, size_t why_size);

#endif
