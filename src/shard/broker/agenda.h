/* agenda.h: decides which subjects (topic/visit.h) are visited, so that quiet ones cost no time. A subject is visited
 * in a scan, after its owner has noted a change, and at the time that its last visit has requested. It needs memory
 * only while it has such a time or a value. The owner chooses the clock. Loop thread only. */
#ifndef HF_BROKER_AGENDA_H
#define HF_BROKER_AGENDA_H

#include "apply/apply.h"
#include "topic/visit.h"

struct hf_agenda;

/* What the owner keeps for a subject; all zero = nothing. */
union hf_agenda_value {
    uint64_t number;
    void *ptr;
};

enum hf_agenda_realms { HF_AGENDA_LIVE, HF_AGENDA_LIVE_AND_HIDDEN, HF_AGENDA_ROOT };

struct hf_agenda_type {
    const char *name;             /* for the metric */
    enum hf_agenda_realms realms; /* a subject in another realm has an empty result */
    /* On the state thread. A scan visits each realm, and the subjects that `list` adds unless it is NULL. */
    hf_visit_list_cb *list;
    hf_visit_cb *visit;
    /* On the loop. The result is what the visit has written to `out`. The first and the last may be NULL. */
    void (*on_visited)(void *data, const struct hf_subject *subject, struct hf_slice result);
    void (*on_stepped)(void *data, bool is_valid);
    void (*free_value)(void *ptr); /* in hf_agenda_clear */
};

struct hf_agenda *hf_agenda_open(const struct hf_agenda_type *type, void *data, struct hf_state *state,
                                 struct hf_stats *stats, uint64_t seed);
/* The counter of a type with this name. */
struct hf_counter *hf_agenda_visits(struct hf_stats *stats, const char *name);
/* Call it after the state is closed. Accepts NULL. */
void hf_agenda_close(struct hf_agenda *a);
/* Forgets everything. A step in progress becomes invalid. */
void hf_agenda_clear(struct hf_agenda *a);

/* Requests a visit at this time or earlier. HF_SUBJECT_EVERYTHING in the root requests a scan. */
void hf_agenda_note(struct hf_agenda *a, const struct hf_subject *subject, int64_t due_ms);
/* Requests a visit of all subjects that exist or have a value, in all realms. Each step advances it a little. */
void hf_agenda_scan(struct hf_agenda *a);
bool hf_agenda_is_scanning(const struct hf_agenda *a);
/* Return the time of the next visit outside a scan, and that of one subject; or HF_VISIT_NEVER. */
int64_t hf_agenda_next_ms(const struct hf_agenda *a);
int64_t hf_agenda_due_ms(const struct hf_agenda *a, const struct hf_subject *subject);

union hf_agenda_value hf_agenda_get(const struct hf_agenda *a, const struct hf_subject *subject);
void hf_agenda_set(struct hf_agenda *a, const struct hf_subject *subject, union hf_agenda_value value);

/* Visits a bounded number of the subjects that are due, the earliest first, in one read of this node's state. After it
 * has returned, on_visited is called for each, and then on_stepped. If the read fails, they remain due. Steps must not
 * overlap. */
void hf_agenda_step(struct hf_agenda *a, int64_t now_ms);
/* In those callbacks: the log index of the state that was read. */
uint64_t hf_agenda_index(const struct hf_agenda *a);

#endif
