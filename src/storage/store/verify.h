/* verify.h: the parts of verify.c that the rest of src/storage/store uses. */
#ifndef HF_STORE_VERIFY_H
#define HF_STORE_VERIFY_H

#include "store/internal.h"

/* Opens r->path, which has no WAL, without locks and for reading only. r->db must be closed, also after an error. */
int store_open_closed(struct refusal *r, const char *vfs);
/* What the file states about itself. *info must be freed, also after an error. */
int store_read_info(const struct refusal *r, struct hf_store_info *info);
/* Recomputes digest, counters, trees and indexes from the rows, and compares them with table meta. r->db is in a read
 * transaction, or its file does not change. */
int store_verify_rows(const struct refusal *r);

#endif
