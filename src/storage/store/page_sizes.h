/* page_sizes.h: reports which named SQL databases of the root have changed their size, to one consumer. Any thread. */
#ifndef HF_STORE_PAGE_SIZES_H
#define HF_STORE_PAGE_SIZES_H

#include "store/pages.h"

/* Appends the names, encoded by hf_buf_put_slice, of those that were created, dropped, resized or limited since the
 * last call, or written near their limit. They may repeat. Returns false if any other may have changed too. */
bool hf_pages_take_resized(struct hf_pages *p, struct hf_buf *names);

#endif
