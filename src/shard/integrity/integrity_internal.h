/* integrity_internal.h: shared by integrity.c and describe.c. */
#ifndef HF_INTEGRITY_INTEGRITY_INTERNAL_H
#define HF_INTEGRITY_INTEGRITY_INTERNAL_H

#include "integrity/integrity.h"

struct hf_condition {
    struct hf_fault fault;
    char action[HF_FAULT_TEXT_BYTES];
};

struct hf_integrity {
    struct hf_env *env;
    struct hf_integrity_events events;
    struct hf_condition state, journal;
    struct hf_fault last;
    struct hf_repairs *repairs; /* NULL until hf_integrity_use_repairs */
    struct hf_gauge *present[HF_FAULT_KINDS], *from_gauge, *to_gauge, *resolved_gauge;
    struct hf_counter *found[HF_FAULT_KINDS], *repaired[HF_REPAIR_KINDS];
};

#endif
