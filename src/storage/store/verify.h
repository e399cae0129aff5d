/* verify.h: the parts of verify.c that only src/storage uses. store.h declares the others. */
#ifndef HF_STORE_VERIFY_H
#define HF_STORE_VERIFY_H

#include "disk/file.h"
#include "store/store.h"

/* Reads the metadata of the file. *info must be freed even after an error. */
int store_read_info(const struct refusal *r, struct hf_store_info *info);
/* Recomputes the digest, counters, trees and indexes from the rows, and compares them with table `meta`. r->db must be
 * in a read transaction, or its file must not change. */
int store_verify_rows(const struct refusal *r);
/* hf_store_verify of r->path, for synced_check_wal. */
int store_verify_closed(const struct refusal *r, const char *vfs);

/* open.c: opens a store for reading only, on a connection to a file that does not change. The store takes over r->db,
 * even after an error, and is closed with hf_store_abandon. */
int store_open_closed(const struct refusal *r, struct hf_store **out);
/* For a store that is not changed, and whose keys are each read once: strings then bypass the cache. */
void store_read_once(struct hf_store *s);

#endif
