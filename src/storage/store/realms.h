/* realms.h: realms, each of which has the data of one tenant. This header extends store.h.
 *
 * A realm has its own 16 numbered databases, its own HF_DATABASE_BROKER and its own scripts. While it is entered, all
 * functions on keys, items and scripts see only those, including hf_store_clear, hf_store_size and hf_store_sample.
 * Realm 0 is the root, which sees no row of another realm. Settings, users, subscribers and SQL pages
 * belong to the whole store, and hf_store_expire and hf_store_take_changes cover all realms.
 *
 * Everything here is replicated, is part of the digest, and is covered by savepoints. Changes are allowed only between
 * begin and end. A function that takes an id may be called in any realm. An idle realm needs no memory. */
#ifndef HF_STORE_REALMS_H
#define HF_STORE_REALMS_H

#include "store/store.h"

/* Enters a realm in O(1), and returns the previous one. The number of the selected database stays. Like that number,
 * the realm is the context of a command: savepoints do not cover it, and a paused read keeps it. The state of the realm
 * is not checked. An absent realm appears empty, and must not be changed. Entries begin and end in the root. */
uint64_t hf_store_enter(struct hf_store *s, uint64_t realm);
uint64_t hf_store_entered(const struct hf_store *s);
/* Like hf_store_expect, for a key of any realm. */
void hf_store_expect_in(struct hf_store *s, uint64_t realm, unsigned database, struct hf_slice key);

/* The stored id of a realm's lease or session has this bit (realm_grants.h). The root's hf_store_clear spares these
 * leases (R572). */
#define HF_LEASE_IN_REALM (UINT64_C(1) << 61)

/* These numbers are stored. */
enum hf_realm_state { HF_REALM_ABSENT = 0, HF_REALM_HIDDEN = 1, HF_REALM_LIVE = 2, HF_REALM_DEAD = 3 };

#define HF_REALM_RECORD_MAX 512u

struct hf_realm {
    uint64_t id; /* 1 to 2^63 - 1 */
    uint16_t slot;
    enum hf_realm_state state;
    struct hf_slice record; /* the owner's; borrowed until the next call on the store */
};

/* Creates an empty realm, or replaces the slot, state and record of an existing one. The record may be the borrowed
 * one. The state must not be HF_REALM_ABSENT, and a dead realm stays dead. */
void hf_store_realm_put(struct hf_store *s, const struct hf_realm *realm);
/* Returns false, with HF_REALM_ABSENT in *out, if there is no such realm. Repeated calls with one id need no lookup. */
bool hf_store_realm_get(struct hf_store *s, uint64_t id, struct hf_realm *out);

/* ---- lists --------------------------------------------------------------------------------------- */

/* The store maintains these lists, so that no duty has to visit all realms. The numbers are stored. */
enum hf_realm_list {
    HF_REALMS_ALL = 0,
    HF_REALMS_HIDDEN = 1,
    HF_REALMS_GARBAGE = 2, /* dead, or with flushed keys that are not deleted yet */
    HF_REALMS_BROKER = 3,  /* with rows in HF_DATABASE_BROKER; scripts do not count */
};
/* Returns the lowest id in the list that is above `after`, or 0, in O(log n). */
uint64_t hf_store_realm_next(struct hf_store *s, enum hf_realm_list list, uint64_t after);
uint64_t hf_store_realm_count(struct hf_store *s, enum hf_realm_list list);

/* ---- sizes --------------------------------------------------------------------------------------- */

/* Data of a realm that is stored outside its rows. */
enum hf_realm_charge { HF_CHARGE_PAGES, HF_CHARGE_RECORDS, HF_CHARGES };

/* Rows are measured as in size.h. These values are exact and equal on all nodes, so results may depend on them. */
struct hf_realm_size {
    uint64_t keys, expiring, key_bytes; /* of the numbered databases */
    uint64_t broker_rows, broker_bytes;
    uint64_t script_bytes;
    uint64_t charged[HF_CHARGES];
    uint64_t bytes;                       /* the sum of all bytes above */
    uint64_t garbage_keys, garbage_bytes; /* flushed, and not deleted yet */
};
/* All zeros for an absent realm. It costs about as much as hf_store_realm_get. */
struct hf_realm_size hf_store_realm_size(struct hf_store *s, uint64_t id);
/* Adds to a charge, which stops at 0. It has no effect on the root or an absent realm. */
void hf_store_realm_charge(struct hf_store *s, uint64_t id, enum hf_realm_charge kind, int64_t bytes);

/* ---- deletion ------------------------------------------------------------------------------------ */

/* Deletes about n_max flushed keys, and records no change. A dead realm appears empty from the first call on, and is
 * absent after the last, so release first what its rows refer to (segments, SQL pages). Returns true if the realm is no
 * longer in HF_REALMS_GARBAGE. */
bool hf_store_realm_delete_some(struct hf_store *s, uint64_t id, uint32_t n_max);

#endif
