/* integrity.h: the condition of this node's data. Every detector reports here. The repair reads it, and so does
 * everything that an operator sees: log, metrics, INFO and /readyz. The state and the journal can each have a fault at
 * the same time, and are repaired independently. Loop thread only. */
#ifndef HF_INTEGRITY_INTEGRITY_H
#define HF_INTEGRITY_INTEGRITY_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"
#include "datadir/repairs.h"

#include <stdint.h>

struct hf_integrity;

/* Faults of the state in ascending order of severity, then the fault of the journal. The numbers are on the wire. */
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
    /* Replies computed at these log indexes, inclusive, may have been wrong. Both are 0 if none was. */
    uint64_t from_index, to_index;
    int64_t found_ms, ended_ms; /* wall clock; ended_ms is 0 while the fault lasts */
    char why[HF_FAULT_TEXT_BYTES];
};

struct hf_integrity_events {
    void *data;
    /* Returns the highest index at which this node has computed replies. */
    uint64_t (*applied_index)(void *data);
    /* The kind of the fault has changed, possibly to HF_FAULT_NONE. Called from inside report and clear, so that a node
     * can stop serving before its next reply. May be NULL. */
    void (*on_change)(void *data);
};

struct hf_integrity *hf_integrity_open(struct hf_env *env, const struct hf_integrity_events *events,
                                       struct hf_stats *stats);
void hf_integrity_close(struct hf_integrity *g);

/* Publishes the counts in the node's record of repairs, and takes the last fault from it. The record is borrowed. */
void hf_integrity_use_repairs(struct hf_integrity *g, struct hf_repairs *repairs);

/* Call if the last repair in that record is unfinished, so that its fault is the current one and not the last one. */
void hf_integrity_forget_last(struct hf_integrity *g);

/* Records and logs a fault. from_index is the first index at which a reply may have been wrong: 0 if none was (a
 * checksum stopped the read), or 1 if it is unknown. The range ends at the applied index. While a fault lasts, another
 * report widens the range, and replaces kind and reason if it is more severe. */
void hf_integrity_report(struct hf_integrity *g, enum hf_fault_kind kind, uint64_t from_index, const char *why);
/* The same with the end of the range, for a fault that an earlier process has found. */
void hf_integrity_report_range(struct hf_integrity *g, enum hf_fault_kind kind, uint64_t from_index, uint64_t to_index,
                               const char *why);
/* Sets the text that says what the repair is doing, or why there is none and what the operator should do. It is logged
 * when it changes, and reset when the kind changes. */
void hf_integrity_set_action(struct hf_integrity *g, const char *text);
void hf_integrity_set_journal_action(struct hf_integrity *g, const char *text);
/* Adds a repair of the state's current fault to the record of repairs, which the caller saves. */
void hf_integrity_count_repair(struct hf_integrity *g);
/* Ends the state's fault, if any, and makes it the last fault. A fault of the journal lasts until the process ends. */
void hf_integrity_clear(struct hf_integrity *g);

/* Never NULL; the kind is HF_FAULT_NONE if there is none. The first returns the fault of the state if there is one, and
 * otherwise that of the journal. */
const struct hf_fault *hf_integrity_fault(struct hf_integrity *g);
const struct hf_fault *hf_integrity_journal_fault(const struct hf_integrity *g);
const struct hf_fault *hf_integrity_last(const struct hf_integrity *g);
/* Whether the state is damaged or outvoted: the node must not answer from it or copy it. */
bool hf_integrity_is_state_bad(const struct hf_integrity *g);

#define HF_FAULT_SUMMARY_BYTES (4 * HF_FAULT_TEXT_BYTES + 320)
/* Writes the current faults with their ranges and actions as one line. Returns false, and writes nothing, if there is
 * none. */
bool hf_integrity_describe(struct hf_integrity *g, char out[HF_FAULT_SUMMARY_BYTES]);
/* Appends its lines of INFO. */
void hf_integrity_put_info(struct hf_integrity *g, struct hf_buf *out);

static inline bool hf_fault_spoils_state(enum hf_fault_kind kind)
{
    return kind == HF_FAULT_OUTVOTED || kind == HF_FAULT_STATE;
}

/* "ok", "undecided", "outvoted", "state-damaged" or "journal-damaged". */
const char *hf_fault_name(enum hf_fault_kind kind);

#endif
