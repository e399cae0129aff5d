/* visits.h: visits all subjects of a store at once, as the scan of an agenda does in steps. */
#ifndef HF_TESTS_VISITS_H
#define HF_TESTS_VISITS_H

#include "topic/topic.h"
#include "topic/visit.h"

static inline void queue_subject(struct hf_visit *v, struct hf_subject subject, int64_t due_ms)
{
    if (due_ms > v->now_ms)
        return;
    hf_buf_put_u8(v->data, (uint8_t)subject.kind);
    hf_buf_put_u32(v->data, subject.partition);
    hf_buf_put_slice(v->data, subject.name);
}

/* Appends the results to `out`. Returns the time of the next visit, or -1. */
static inline int64_t visit_all(struct hf_store *s, int64_t now_ms, hf_visit_list_cb *list, hf_visit_cb *visit,
                                struct hf_reply *out)
{
    struct hf_buf queue = {0};
    struct hf_visit v = {
        .store = s, .now_ms = now_ms, .data = &queue, .due_ms = HF_VISIT_NEVER, .out = out, .add = queue_subject};
    unsigned before = hf_broker_enter(s);

    queue_subject(&v, (struct hf_subject){.kind = HF_SUBJECT_REALM}, now_ms);
    for (uint64_t cursor = list(&v, 0); cursor != 0;)
        cursor = list(&v, cursor);
    while (queue.len != 0) {
        struct hf_buf current = queue;

        queue = (struct hf_buf){0};
        for (struct hf_reader in = hf_reader(hf_buf_slice(&current)); hf_reader_left(&in) != 0;) {
            v.subject.kind = (enum hf_subject_kind)hf_read_u8(&in);
            v.subject.partition = hf_read_u32(&in);
            v.subject.name = hf_read_slice(&in);
            visit(&v);
        }
        hf_buf_free(&current);
    }
    hf_store_select(s, before);
    return v.due_ms != HF_VISIT_NEVER ? v.due_ms : -1;
}

#endif
