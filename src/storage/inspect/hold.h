/* hold.h: the parts of hold.c that scrub.c uses. inspect.h declares the others. */
#ifndef HF_INSPECT_HOLD_H
#define HF_INSPECT_HOLD_H

#include "disk/file.h"
#include "inspect/inspect.h"

/* The connection whose read transaction is the hold. */
struct refusal hold_connection(const struct hf_store_hold *h, char *why, size_t why_size);
/* Ends the hold; from now on h reads the closed file at path. After an error only closing is allowed. */
int hold_switch_to_file(struct hf_store_hold *h, const char *path, char *why, size_t why_size);

#endif
