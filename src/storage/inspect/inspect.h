/* inspect.h: access to a state database from outside its store: holds of a live file, and closed files. scrub.h
 * verifies and copies both kinds, and show.h runs SQL queries on a closed file. */
#ifndef HF_INSPECT_INSPECT_H
#define HF_INSPECT_INSPECT_H

#include "store/store.h"

/* A hold keeps the main file of a live database unchanged. No checkpoint writes to the file while the hold is open, and
 * its bytes are a self-contained database with the state of the store's last commit. A hold has its own
 * connections and may be used by any thread, one at a time.
 *
 * Later commits stay in the WAL, which cannot be reset meanwhile, so callers must watch its size and close the hold in
 * time (R14). Closing runs the checkpoint, so that the store does not have to. Opening returns HF_E_AGAIN if another
 * hold or reader prevents it. */
struct hf_store_hold;
HF_MUST_CHECK int hf_store_hold_open(const char *path, const char *vfs, struct hf_store_hold **out, char *why,
                                     size_t why_size);
const struct hf_store_info *hf_store_hold_info(const struct hf_store_hold *h); /* borrowed until close */
/* Reads n bytes, which must lie within file_bytes. Returns HF_E_CORRUPT if the file is shorter. */
HF_MUST_CHECK int hf_store_hold_read(struct hf_store_hold *h, uint64_t offset, void *buf, size_t n);
/* The current size of the WAL file. */
uint64_t hf_store_hold_wal_bytes(struct hf_store_hold *h);
void hf_store_hold_close(struct hf_store_hold *h);

/* Reads the metadata of a closed file without changing it. The file must not have a non-empty WAL. Errors include
 * HF_E_CORRUPT, HF_E_VERSION and HF_E_NOENT, and are described in `why`. */
HF_MUST_CHECK int hf_store_inspect(const char *path, const char *vfs, struct hf_store_info *info, char *why,
                                   size_t why_size);
/* For a restore into a new cluster: replaces the configuration in a closed file, as of its applied index, which is
 * first raised to index_min. Nothing else changes. The change is durable on return. */
HF_MUST_CHECK int hf_store_rebase(const char *path, const char *vfs, struct hf_slice configuration, uint64_t index_min,
                                  char *why, size_t why_size);

#endif
