/* realm_limit.h: applies max-bytes to the keys of a tenant.
 *
 * hf_realm_enter compares the size with the limit once for each request, and records the result with
 * hf_store_set_full. A transaction or a script that begins below the limit therefore runs completely (R657). */
#ifndef HF_COMMAND_REALM_LIMIT_H
#define HF_COMMAND_REALM_LIMIT_H

#include "command/realm.h"
#include "store/size.h"

#define HF_ERR_REALM_FULL "OOM command not allowed when the tenant has reached its max-bytes"

/* Locks, consumers and scripts can add data to a full realm, until it exceeds its limit by one of this many parts, and
 * by these bytes. */
#define HF_REALM_EXCESS_PARTS 8u
#define HF_REALM_EXCESS_BYTES (256u << 10)
/* A full realm caches a new script only while all its scripts have at most these bytes. Workers need some to empty it.
 */
#define HF_REALM_FULL_SCRIPT_BYTES (1u << 20)

static inline uint64_t hf_realm_margin(uint64_t max_bytes)
{
    return max_bytes / HF_REALM_EXCESS_PARTS + HF_REALM_EXCESS_BYTES;
}

static inline bool hf_realm_is_full(const struct hf_store *s)
{
    return hf_store_is_full(s) && hf_store_entered(s) != 0;
}

/* Takes the place of hf_apply_request while hf_realm_is_full. */
void hf_realm_apply_full(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in,
                         struct hf_reply *out);
/* Whether hf_row_need would be HF_NEED_DATA for this planned command on keys (shortage.c). */
bool hf_planned_needs_data(const struct hf_command *row, struct hf_reader payload);

#endif
