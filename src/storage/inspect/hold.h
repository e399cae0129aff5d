/* hold.h: the connections that hold.c, scrub.c and blocks.c share. inspect.h declares the rest of hold.c. */
#ifndef HF_INSPECT_HOLD_H
#define HF_INSPECT_HOLD_H

#include "disk/file.h"
#include "inspect/inspect.h"

/* Both open r->path; close r->db even after an error. The first connects to a live database, and never checkpoints by
 * itself. The second reads the database of a node that did not stop cleanly, with its WAL. */
int hold_connect(struct refusal *r, const char *vfs_name, int flags);
int inspect_open_with_wal(struct refusal *r);

/* The connection whose read transaction is the hold. */
struct refusal hold_connection(const struct hf_store_hold *h, char *why, size_t why_size);
/* Lets checkpoints write the main file again. That connection remains open. */
void hold_end_transaction(struct hf_store_hold *h);
/* Ends the hold; from now on h reads the closed file at path. After an error only closing is allowed. */
int hold_switch_to_file(struct hf_store_hold *h, const char *path, char *why, size_t why_size);

#endif
