/* heal.h: the repair of a damaged or outvoted state. The node stops using the state, transfers leadership, fetches a
 * copy from another member, and applies its own journal from there. The healer also provides such copies to other
 * members. Loop thread only. */
#ifndef HF_INTEGRITY_HEAL_H
#define HF_INTEGRITY_HEAL_H

#include "acl/rights.h"
#include "apply/apply.h"
#include "consensus/consensus.h"
#include "datadir/repairs.h"
#include "integrity/compare.h"
#include "integrity/integrity.h"
#include "snapshot/snapshot.h"

struct hf_healer;

/* The types of its messages on the RAFT channel. */
#define HF_MSG_HEAL   32u
#define HF_MSG_RIGHTS 33u

/* All parts are borrowed for the life of the healer. */
struct hf_healer_parts {
    const char *dir;
    struct hf_integrity *integrity;
    struct hf_compare *compare;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_snapshots *snapshots;
    struct hf_rights *rights;
    struct hf_repairs *repairs;
    const struct hf_repair_policy *policy;
};

struct hf_healer_events {
    void *data;
    /* hf_healer_is_serving has changed. */
    void (*on_serving)(void *data);
    /* Entries are not being applied, so subscribed clients miss changes. Repeated every second. */
    void (*on_gap)(void *data);
    /* The database at `path` is the current one: swap the state, then call hf_healer_on_swapped. */
    void (*on_placed)(void *data, const char *path);
    /* No member has a usable state: the node must stop. */
    void (*on_failed)(void *data, int err, const char *why);
};

/* Opens the state like hf_state_open. If it is damaged, older than the start of the journal, or was found wrong by an
 * earlier process, the fault is reported and the state is opened suspended; *meta then has the marker's index. */
HF_MUST_CHECK int hf_heal_open_state(struct hf_env *env, const struct hf_healer_parts *parts,
                                     const struct hf_state_config *config, const struct hf_state_events *events,
                                     struct hf_stats *stats, struct hf_state **out, struct hf_store_meta *meta,
                                     char *why, size_t why_size);

/* Call before consensus starts, which deletes replaced databases. */
struct hf_healer *hf_healer_open(struct hf_env *env, const struct hf_healer_parts *parts,
                                 const struct hf_healer_events *events);
/* Call after consensus has started. HF_E_CORRUPT with `why`: the state is unusable, and there is no other member. */
HF_MUST_CHECK int hf_healer_start(struct hf_healer *h, char *why, size_t why_size);
/* Close the healer before all its parts; it does nothing afterwards. Then free it. Both functions accept NULL. */
void hf_healer_close(struct hf_healer *h);
void hf_healer_free(struct hf_healer *h);

/* False from the fault until the new state has caught up. During that time no command may be answered from the state,
 * or proposed. */
bool hf_healer_is_serving(const struct hf_healer *h);

/* integrity.on_change, and state.on_damaged after that was reported */
void hf_healer_on_fault(struct hf_healer *h);
/* consensus.on_note */
void hf_healer_on_message(struct hf_healer *h, uint64_t member, uint8_t type, struct hf_slice payload);
/* snapshots.on_send_failed */
void hf_healer_on_send_failed(struct hf_healer *h, uint64_t member, const char *why);
/* snapshots.may_receive, unless consensus has refused. has_room: the disk has space for the copy. False with `why`. */
bool hf_healer_may_receive(struct hf_healer *h, uint64_t member, const struct hf_snapshot_info *info, bool has_room,
                           char *why, size_t why_size);
/* snapshots.next_lender */
uint64_t hf_healer_next_lender(struct hf_healer *h, uint64_t member);
/* consensus.take_copy. False for a few seconds at most, while a disputed state is being written. */
bool hf_healer_may_install(struct hf_healer *h);
/* Call first when a swap has ended. Returns true if an install has replaced a disputed database (R69): the healer then
 * sets that aside, and calls hf_consensus_installed. */
bool hf_healer_keep_disputed(struct hf_healer *h);
/* A swap has ended, possibly by failing and leaving the state suspended. Returns true if on_placed requested it. */
bool hf_healer_on_swapped(struct hf_healer *h);
/* state.on_durable */
void hf_healer_on_durable(void *data, uint64_t index);

#endif
