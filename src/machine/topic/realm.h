/* realm.h: topics, groups, producers and transactions in the realm of a tenant (store/realms.h).
 *
 * Their rows have the same keys and formats as in the root, and each realm numbers its topics from 1. The root keeps
 * the segment table, the tier's rows, the list of full tails and the list of restores. The functions select
 * HF_DATABASE_BROKER themselves. */
#ifndef HF_TOPIC_REALM_H
#define HF_TOPIC_REALM_H

#include "command/ops.h"
#include "command/realm.h"
#include "topic/topic.h"

/* Appends the u64 id of each segment of the entered realm. */
void hf_broker_list_segments(struct hf_store *s, struct hf_buf *ids);

/* ---- limits, which are part of the replicated semantics ------------------------------------------ */

#define HF_TENANT_MEMBERS_MAX           10000u       /* of all groups together */
#define HF_TENANT_PRODUCERS_MAX         10000u       /* a further one displaces the one that has been idle longest */
#define HF_TENANT_TRANSACTIONAL_IDS_MAX 1000u        /* likewise */
#define HF_TENANT_BROKER_EXCESS_BYTES   (256u << 20) /* below HF_LEVEL_SHARES */
#define HF_TENANT_BROKER_SHORTAGE_BYTES (16u << 20)  /* that groups may use beyond the limit of a low disk */
#define HF_SEGMENT_FILE_BYTES           4096u /* counts for each segment, because a file uses whole disk blocks */

#define HF_TENANT_FULL "the tenant has reached its size limit: delete data, or ask the operator to raise max-bytes"

/* Returns the limit that applies in the entered realm. */
static inline uint32_t hf_broker_limit(struct hf_store *s, uint32_t of_root, uint32_t of_tenant)
{
    return hf_store_entered(s) != 0 ? of_tenant : of_root;
}
/* The same for a limit that operators set for each tenant. It is at most that of the root. */
uint32_t hf_broker_count_max(struct hf_store *s, uint32_t of_root, enum hf_realm_count count);
/* For messages about these limits. */
static inline const char *hf_broker_holder(struct hf_store *s)
{
    return hf_store_entered(s) != 0 ? "tenant" : "cluster";
}
/* Reports whether the entered realm has reached its size limit, so that it accepts no records or partitions. */
bool hf_broker_realm_is_full(struct hf_store *s);
/* Reports whether it exceeds that limit by more than its margin (command/realm_limit.h). */
bool hf_broker_realm_is_overfull(struct hf_store *s);

/* The number of margins that each may use. Consumers can thus still join after offsets have taken all that they may. */
enum hf_broker_data { HF_DATA_OFFSETS = 1, HF_DATA_CLIENTS = 2 };
/* Reports whether the entered realm must refuse a change of groups or transactions that adds this many bytes. They
 * keep working in a full realm, within its margin (R847). If records have overshot the margin, they have one of their
 * own. That needs a visit of all partitions, whose result is kept in *tail_bytes, which the caller sets to -1 once for
 * a request. With 0 there, no partition is visited. */
bool hf_broker_realm_refuses(struct hf_store *s, enum hf_broker_data kind, int64_t added_bytes, int64_t *tail_bytes);

/* ---- restores of the cluster (R627) -------------------------------------------------------------- */

#define HF_OP_REALM_RESTORED (HF_OP_FIRST_TENANT + 22) /* `_realm-restored`; no payload */

/* In the root: records `_restored`, or with n_offsets `_restored-gap`, for all realms. For `_other-history`, the
 * numbers are those of its hf_floor_time, the first one negated. */
void hf_broker_note_restore(struct hf_apply_ctx *cx, int64_t n_steps, int64_t n_offsets);
/* Reports whether the entered realm has yet to apply one of those. */
bool hf_broker_realm_is_behind(struct hf_store *s);
/* Applies them to the entered realm. end_clients ends its transactions and memberships before the gap is set. */
void hf_broker_realm_apply_restores(struct hf_apply_ctx *cx, void (*end_clients)(struct hf_apply_ctx *cx));
/* Runs `_realm-restored` if the entered realm, which is not the root, needs it. */
void hf_broker_realm_catch_up(struct hf_apply_ctx *cx);

/* Like hf_broker_enter, for a write whose result may depend on a restore. */
static inline unsigned hf_broker_enter_to_write(struct hf_apply_ctx *cx)
{
    if (hf_store_entered(cx->store) != 0)
        hf_broker_realm_catch_up(cx);
    return hf_broker_enter(cx->store);
}

/* ---- the end of a realm; these may be called in any realm ---------------------------------------- */

/* When `realm` replaces `old`: all its later batches, also in later topics, get offsets above those of both (R626).
 * `old` may be 0. Dropped tenants of the same name count too. It does nothing if none of them has had a topic. */
void hf_broker_realm_switch(struct hf_apply_ctx *cx, uint64_t old, uint64_t realm);
/* When a live realm ends without a successor: records how far its offsets have reached (R651). */
void hf_broker_realm_drop(struct hf_apply_ctx *cx, uint64_t realm);
/* Drops a bounded number of the segments of a dead or foreign realm. Returns true if none is left, so that its rows may
 * be deleted. With keeps_objects, those in the tier are left to the realm's shard (R305). */
bool hf_broker_realm_release(struct hf_apply_ctx *cx, uint64_t realm, bool keeps_objects);

#endif
