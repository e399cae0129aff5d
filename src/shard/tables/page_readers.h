/* page_readers.h: runs SQL.PAGES BEGIN, READ and END on this node, and keeps the snapshot of each lane. Loop thread
 * only. The functions have the contracts of those in readers.h. */
#ifndef HF_TABLES_PAGE_READERS_H
#define HF_TABLES_PAGE_READERS_H

#include "tables/tables.h"

/* Snapshots on one node. That of a reconstructed version counts once more for each unit of its memory. */
#define HF_PAGE_SNAPSHOTS_MAX       2048u
#define HF_PAGE_SNAPSHOT_UNIT_BYTES (32u << 10)

struct hf_page_readers;

/* The limits are borrowed, and may change at any time. */
struct hf_page_readers *hf_page_readers_open(const struct hf_tables_parts *parts, const struct hf_sql_limits *limits);
/* The lane has no other command in flight. The request may end before this function returns. */
void hf_page_readers_read(struct hf_page_readers *r, struct hf_dispatch_req *req);
void hf_page_readers_leave(struct hf_page_readers *r, const struct hf_lane *lane);
void hf_page_readers_stop(struct hf_page_readers *r);
void hf_page_readers_close(struct hf_page_readers *r);

#endif
