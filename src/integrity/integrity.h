/* integrity.h: the condition of this node's data. Every detector reports here, and the repair and everything that an
 * operator sees (log, metrics, INFO, /readyz) read from here. Loop thread only. */
#ifndef HF_INTEGRITY_INTEGRITY_H
#define HF_INTEGRITY_INTEGRITY_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"

#include <stdbool.h>
#include <stdint.h>

struct hf_integrity;

/* In ascending order of severity. The numbers are sent to other members. */
enum hf_fault_kind {
    HF_FAULT_NONE = 0,
    HF_FAULT_UNDECIDED = 1, /* digests differ and no majority agrees: the node keeps serving, nothing is replaced */
    HF_FAULT_OUTVOTED = 2,  /* a majority of the voters agrees on another digest */
    HF_FAULT_STATE = 3,     /* the database is damaged */
    HF_FAULT_JOURNAL = 4,   /* the journal is damaged or lost */
    HF_FAULT_KINDS
};

#define HF_FAULT_TEXT_BYTES 512

struct hf_fault {
    enum hf_fault_kind kind;
    /* Answers computed at these log indexes, both included, may have been wrong. Both are 0 if none was. */
    uint64_t from_index, to_index;
    int64_t found_ms, ended_ms; /* wall clock; ended_ms is 0 while the fault lasts */
    char why[HF_FAULT_TEXT_BYTES];
};

struct hf_integrity_events {
    void *data;
    /* The highest index from which this node has answered. */
    uint64_t (*applied_index)(void *data);
    /* The kind of the fault has changed, also to HF_FAULT_NONE. Called from inside report and clear, so that a node
     * can stop serving before it answers again. May be NULL. */
    void (*on_change)(void *data);
};

struct hf_integrity *hf_integrity_open(struct hf_env *env, const struct hf_integrity_events *events,
                                       struct hf_stats *stats);
void hf_integrity_close(struct hf_integrity *g);

/* Records and logs a fault. from_index is the first index at which an answer may have been wrong: 0 if none was (a
 * checksum stopped the read), 1 if it is not known. The range ends at the applied index. While a fault lasts, another
 * report widens the range, and replaces kind and reason if it is more severe. */
void hf_integrity_report(struct hf_integrity *g, enum hf_fault_kind kind, uint64_t from_index, const char *why);
/* What the repair is doing, or why there is none and what the operator should do. Logged when it changes, and reset
 * when the kind changes. */
void hf_integrity_set_action(struct hf_integrity *g, const char *text);
/* The fault has ended, and becomes the last fault. Does nothing on a healthy node. */
void hf_integrity_clear(struct hf_integrity *g);
/* Sets the last fault to one that an earlier process repaired. */
void hf_integrity_set_last(struct hf_integrity *g, const struct hf_fault *fault);

/* Never NULL; the kind is HF_FAULT_NONE if there is none. */
const struct hf_fault *hf_integrity_fault(struct hf_integrity *g);
const struct hf_fault *hf_integrity_last(const struct hf_integrity *g);
const char *hf_integrity_action(const struct hf_integrity *g);
/* Whether the state is damaged or outvoted: the node must not answer from it or copy it. */
bool hf_integrity_is_state_bad(const struct hf_integrity *g);

#define HF_FAULT_SUMMARY_BYTES (2 * HF_FAULT_TEXT_BYTES + 160)
/* The present fault with its range and the action, as one line. False, and nothing is written, if there is none. */
bool hf_integrity_describe(struct hf_integrity *g, char out[HF_FAULT_SUMMARY_BYTES]);
/* Appends its lines of INFO. */
void hf_integrity_put_info(struct hf_integrity *g, struct hf_buf *out);

/* "ok", "undecided", "outvoted", "state-damaged" or "journal-damaged". */
const char *hf_fault_name(enum hf_fault_kind kind);

#endif
