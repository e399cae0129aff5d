/* spellings.h: a multiset of function names, which is searched without regard to case. It is a zeroed struct hf_table
 * at first. A name has at most SCRIPT_NAME_MAX bytes. */
#ifndef HF_SCRIPT_SPELLINGS_H
#define HF_SCRIPT_SPELLINGS_H

#include "base/buf.h"
#include "base/table.h"

void spellings_add(struct hf_table *t, struct hf_slice name);
/* Removes any one spelling of the name, and copies it to `out`. Returns false if there is none. */
bool spellings_take(struct hf_table *t, struct hf_slice name, uint8_t *out);
void spellings_free(struct hf_table *t);

/* Converts ASCII letters to lower case. */
void spellings_fold(uint8_t *name, size_t len);

#endif
