/* scatter.h: a scan for callers that load or change the keys that they find. This header extends store.h.
 *
 * Each section of the cache's table is in scan order (cache.c). In a very large state, rows that enter it in that order
 * form a long run of occupied cells. This scan divides the order into small parts, and spreads consecutive ones. */
#ifndef HF_STORE_SCATTER_H
#define HF_STORE_SCATTER_H

#include "store/store.h"

/* Like hf_store_scan, but it may visit fewer than `count` rows, and has other cursors. */
uint64_t hf_store_scan_scattered(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data);

#endif
