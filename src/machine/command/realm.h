/* realm.h: runs commands in the realm of a tenant (store/realms.h). For the thread that has the store.
 *
 * Only the shard of its slot has a realm. While one is entered, stored_map.h describes a cluster without a map. */
#ifndef HF_COMMAND_REALM_H
#define HF_COMMAND_REALM_H

#include "command/command.h"
#include "map/slots.h"
#include "store/realms.h"

/* An id is a serial number times HF_KEY_SLOTS, plus the hash slot of the tenant's name (R580). Any thread. */
static inline uint32_t hf_realm_slot(uint64_t realm)
{
    return (uint32_t)(realm % HF_KEY_SLOTS);
}

#define HF_ERR_REALM_DEAD       "ERR nothing was executed: the tenant has been dropped or restored"
#define HF_ERR_REALM_PENDING    "TRYAGAIN nothing was executed: this shard has not received the tenant yet"
#define HF_ERR_REALM_SEALED     "TRYAGAIN nothing was executed: the realm is complete, and waits for HF.TENANT SWITCH"
#define HF_ERR_REALM_INCOMPLETE "ERR nothing was executed: a recovery has lost the tenant's import; restore it again"

/* The name of the HF_FEED_BROKER record for new garbage, or a new hidden realm. */
#define HF_FEED_NAME_REALMS hf_slice("#", 1)

/* The numbers are stored. */
enum hf_realm_count { HF_COUNT_PARTITIONS, HF_COUNT_GROUPS, HF_COUNT_LEASES, HF_COUNT_SESSIONS, HF_COUNTS };
#define HF_REALM_COUNT_DEFAULT 1000u

/* The contents of hf_realm.record. The limits are a copy of the tenant's. */
struct hf_realm_note {
    bool is_complete;   /* it needs no import, or that has ended */
    bool is_spoiled;    /* its import may have lost writes, so it cannot be completed */
    bool is_foreign;    /* of a dead realm: another shard continues it, and needs its objects in the tier */
    uint8_t eviction;   /* enum hf_policy */
    uint64_t max_bytes; /* 0 = no limit */
    uint64_t max_steps; /* 0 = the default (budget.h) */
    uint32_t counts[HF_COUNTS];
    int64_t written_ms;     /* of a hidden realm: the log time of its last write, within a minute */
    struct hf_slice tenant; /* its name; borrowed until the next call on the store */
};
/* Returns the state of the realm. *out is zero if it is absent. */
enum hf_realm_state hf_realm_note(struct hf_store *s, uint64_t realm, struct hf_realm_note *out);
void hf_realm_put(struct hf_store *s, uint64_t realm, enum hf_realm_state state, const struct hf_realm_note *note);
/* After a restore or a recovery: spoils the imports that are in progress (R585). */
void hf_realm_spoil_imports(struct hf_store *s);

/* Returns the error for a command in this realm, or NULL if it may run. */
const char *hf_realm_refusal(struct hf_store *s, uint64_t realm, bool writes);

/* Enters a realm from the root for a write, in the store and in the feed. If the realm is not usable, it returns false
 * with the error in `out`. With realm 0, it does nothing. */
bool hf_realm_enter(struct hf_apply_ctx *cx, uint64_t realm, struct hf_reply *out);
/* The same for a realm other than 0. Without `writes`, it also enters one that waits for its switch. */
bool hf_realm_enter_for(struct hf_apply_ctx *cx, uint64_t realm, bool writes, struct hf_reply *out);
/* Returns to the root. */
void hf_realm_leave(struct hf_apply_ctx *cx);

/* Like hf_command_plan for a command inside an `_in` that names only this realm. The command has HF_CMD_TENANT, and
 * contains no other. Any thread. */
int hf_realm_plan(uint64_t realm, const struct hf_command *row, struct hf_plan *plan, const struct hf_args *args);

/* Gives HF_CMD_TENANT to the rows of these arrays, which hf_command_table_init has received, and to their subcommands.
 * NULL ends the list. */
void hf_command_table_allow_tenants(const struct hf_command *const *sources);
/* Appends the error for a command without HF_CMD_TENANT. Any thread. */
void hf_realm_refuse_row(const struct hf_command *row, struct hf_reply *out);
/* Reports whether a realm is entered in which this command must not run (R582). */
static inline bool hf_realm_forbids(const struct hf_store *s, const struct hf_command *row)
{
    return !(row->flags & HF_CMD_TENANT) && hf_store_entered(s) != 0;
}

#endif
