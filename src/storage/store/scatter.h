/* scatter.h: a scan for callers that load or change the keys that they find. This header extends store.h.
 *
 * The cache's table is in scan order. Rows that enter it in that order form one run of occupied cells, so the time to
 * insert them is quadratic. This scan divides the order into parts, and spreads consecutive parts over the table. */
#ifndef HF_STORE_SCATTER_H
#define HF_STORE_SCATTER_H

#include "store/store.h"

/* Like hf_store_scan, but it may visit fewer than `count` rows, and has other cursors. */
uint64_t hf_store_scan_scattered(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data);

#endif
