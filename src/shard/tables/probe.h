/* probe.h: asks the state thread whether a realm is usable, how large its SQL database may be, and which pragmas it
 * remembers. Snapshots of pages show none of this. Loop thread only. */
#ifndef HF_TABLES_PROBE_H
#define HF_TABLES_PROBE_H

#include "dispatch/dispatch.h"
#include "sql/realm.h"

/* Zero it. It must stay valid while it is running, which ends at the latest in hf_state_close. */
struct hf_realm_probe {
    bool is_running;
    /* the result */
    bool is_failed;        /* the state has not answered */
    struct hf_reply error; /* for the client; empty if the realm is usable */
    struct hf_sql_allowance allowance;
    struct hf_buf migrations; /* the records of migrations.h */
    /* private */
    struct hf_state_read read;
    struct hf_slice word;
    uint8_t question[9]; /* u64 realm, u8 writes */
    void (*cb)(void *data);
    void *data;
};

/* Calls cb after the entries that are queued now. The root is always usable, and has neither limit nor pragmas here. */
void hf_realm_probe_start(struct hf_realm_probe *p, struct hf_state *state, uint64_t realm, bool writes,
                          void (*cb)(void *data), void *data);
/* Frees the last result. */
void hf_realm_probe_free(struct hf_realm_probe *p);

/* Returns the tenant that has the request's realm at hf_state_applied_index, or NULL. After a recovery, even that realm
 * may be unusable. */
const struct hf_rights_tenant *hf_tables_live_tenant(const struct hf_dispatch_req *req);

static inline uint64_t hf_tables_realm_of(const struct hf_dispatch_req *req)
{
    return req->context.carrier.realm;
}

#endif
