/* sidefiles.h: the layout of the files of consensus/sidefile.c, which the offline tools read too. Each begins with its
 * owner. Messages between members contain positions and reports in the same form. Integers are little-endian. */
#ifndef HF_DATADIR_SIDEFILES_H
#define HF_DATADIR_SIDEFILES_H

#include <stdint.h>

#define HF_SIDE_BYTES_MAX (64u << 10)
#define HF_CONFLICT_NAME  "conflict"   /* one struct hf_stored_conflict */
#define HF_STOPS_NAME     "write-stop" /* any number of struct hf_stored_stop, as in HF_MSG_STOPS */

struct hf_side_owner {
    uint8_t incarnation[16], store_id[8];
};
struct hf_stored_position {
    uint8_t index[8], term[8], hash[8];
};
struct hf_stored_conflict {
    uint8_t applied_index[8];
    struct hf_stored_position entry; /* that the leader lacks */
};

/* Release 0.6.0 writes only the first two, and takes every other value for HF_STOP_LIFTED. */
enum hf_stop_state { HF_STOP_ACTIVE = 0, HF_STOP_LIFTED = 1, HF_STOP_NEEDS_FENCE = 2 };
struct hf_stored_stop {
    uint8_t member[8];
    struct hf_stored_position entry; /* term 0 = the report of a recovery */
    uint8_t state;                   /* enum hf_stop_state */
};

#endif
