/* text.h: declarations private to text.c and edn.c. */
#ifndef HF_JEPSEN_TEXT_H
#define HF_JEPSEN_TEXT_H

#include "jepsen/history.h"

struct hj_event {
    int64_t time;
    uint32_t op;
    uint8_t rank; /* tie-break: completions (0) before invocations (1), so that a process never has two in flight */
};
/* Returns all events in time order. The caller frees them. */
struct hj_event *hj_events_of(const struct hj_history *h, uint32_t *n);
const char *hj_outcome_name(unsigned outcome);
/* Appends a number, or nil. */
void hj_put_value(struct hf_buf *out, int64_t v);

#endif
