/* page_recorder.h: how the store fills the history of page_history.h. Private to this folder. */
#ifndef HF_STORE_PAGE_RECORDER_H
#define HF_STORE_PAGE_RECORDER_H

#include "store/page_history.h"

struct page_history *page_history_new(void);
void page_history_free(struct page_history *h);
void page_history_clear(struct page_history *h);
void page_history_forget(struct page_history *h, uint32_t file);

/* The state thread records one change at a time. The change need not be ended, and may be undone afterwards. */

/* Returns false if the file is not watched. */
bool page_history_begin(struct page_history *h, struct hf_pages_version before);
/* Call it before the runs of hf_pages_diff_next are applied to the page. */
void page_history_note(struct page_history *h, uint32_t number, struct hf_slice runs, const uint8_t *page);
void page_history_end(struct page_history *h, struct hf_pages_state after);

#endif
