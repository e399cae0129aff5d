/* repairs.h: DIR/repairs, the record of a node's automatic repairs, and the rule that limits them. No repair deletes
 * the file, so a disk that fails repeatedly is recognized across restarts and changes of the node's id. */
#ifndef HF_DATADIR_REPAIRS_H
#define HF_DATADIR_REPAIRS_H

#include "base/fs.h"

#include <stdint.h>

/* The highest value of auto-repair-limit, and the number of repair times that the record keeps. */
#define HF_REPAIRS_LIMIT_MAX    100u
#define HF_REPAIRS_PERIOD_MS    INT64_C(86400000)
#define HF_REPAIRS_REASON_BYTES 512u

enum hf_repair_kind {
    HF_REPAIR_STATE,  /* the database was replaced by a copy */
    HF_REPAIR_REJOIN, /* the node joined again with a new id */
    HF_REPAIR_KINDS
};

/* The settings auto-repair and auto-repair-limit. All zero: no automatic repair. */
struct hf_repair_policy {
    bool is_enabled;
    uint32_t limit; /* repairs in HF_REPAIRS_PERIOD_MS, 0 = unlimited */
};

struct hf_repairs {
    uint64_t counts[HF_REPAIR_KINDS];
    uint32_t n_times;
    int64_t times_ms[HF_REPAIRS_LIMIT_MAX]; /* wall clock, the latest first */
    enum hf_repair_kind last_kind;          /* this and the following fields are valid if n_times > 0 */
    char last_reason[HF_REPAIRS_REASON_BYTES];
    struct hf_repair_detail {
        bool was_outvoted;
        uint64_t from_index, to_index; /* of possibly wrong replies */
    } last_detail;                     /* hf_repairs_add resets it */
};

/* A missing or damaged file yields an empty record, because it must not prevent the repair of other files. Both
 * functions block; any thread. */
void hf_repairs_load(struct hf_fs *fs, const char *dir, struct hf_repairs *out);
HF_MUST_CHECK int hf_repairs_save(struct hf_fs *fs, const char *dir, const struct hf_repairs *repairs);

/* Whether a repair may begin now. If not, `why` receives a clause for the operator. The result changes with time and
 * with the settings, so the caller should retry. */
bool hf_repairs_allow(const struct hf_repairs *repairs, const struct hf_repair_policy *policy, int64_t wall_ms,
                      char *why, size_t why_size);
/* Counts a repair. Save the record before the repair changes anything, so that a crash does not reset the limit. */
void hf_repairs_add(struct hf_repairs *repairs, enum hf_repair_kind kind, int64_t wall_ms, const char *reason);

#endif
