/* hold_cursor.h: saves the cursors of expiry.c during a hold, so that a start does not read the root's overdue rows
 * again (R775). Private to src/storage. */
#ifndef HF_STORE_HOLD_CURSOR_H
#define HF_STORE_HOLD_CURSOR_H

#include "store/internal.h"

/* The id of a row in table `sizes`. Its `bytes` is a log time before which no key or item of a realm expires. */
#define SQL_HOLD_CURSOR_ID "16"
static_assert(HF_DATABASE_BROKER == 16, "the id is the place of the realms");

void expiry_freeze_cursor(struct hf_store *s);
/* Call it after expiry_init, when the settings and the sums are loaded. */
int expiry_load_cursor(const struct refusal *r, struct hf_store *s);

#endif
