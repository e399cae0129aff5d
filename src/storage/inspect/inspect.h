/* inspect.h: access to a state database from outside its store: holds of a live file, and closed files. scrub.h
 * verifies and copies both kinds, and show.h runs SQL queries on a closed file. */
#ifndef HF_INSPECT_INSPECT_H
#define HF_INSPECT_INSPECT_H

#include "store/store.h"

/* The main file of a database that a running store writes, held still: as long as it is open no checkpoint changes that
 * file, and its bytes are those of one plain file that anyone can open, the state of the store's last commit (R28).
 * It has connections of its own. Any thread, one at a time. What the store commits meanwhile stays in the WAL, which
 * cannot start again from its beginning: callers look at its size and let go in time (R14). Closing then brings the
 * WAL into the database, so that this does not hold up the store. HF_E_AGAIN: not now (another hold, or someone else's
 * reader, is in the way). */
struct hf_store_hold;
HF_MUST_CHECK int hf_store_hold_open(const char *path, const char *vfs, struct hf_store_hold **out, char *why,
                                     size_t why_size);
const struct hf_store_info *hf_store_hold_info(const struct hf_store_hold *h); /* borrowed until close */
/* n bytes that all lie within file_bytes. HF_E_CORRUPT: the file is shorter. */
HF_MUST_CHECK int hf_store_hold_read(struct hf_store_hold *h, uint64_t offset, void *buf, size_t n);
/* Size of the WAL's file now. */
uint64_t hf_store_hold_wal_bytes(struct hf_store_hold *h);
void hf_store_hold_close(struct hf_store_hold *h);

/* Reads what a database file that nobody has open says about itself (nothing is changed, no -wal may stand beside it
 * unless it is empty). HF_E_CORRUPT, HF_E_VERSION, HF_E_NOENT... with `why`. */
HF_MUST_CHECK int hf_store_inspect(const char *path, const char *vfs, struct hf_store_info *info, char *why,
                                   size_t why_size);
/* Restore into a new cluster: the database at rest gets another configuration, as of its applied index; everything
 * else stays. Durable on return. */
HF_MUST_CHECK int hf_store_rebase(const char *path, const char *vfs, struct hf_slice configuration, char *why,
                                  size_t why_size);

#endif
