/* lifetime.h: the handlers that HF.LEASE and HF.SESSION share. Both manage objects that have an id and a time to
 * live, and that end unless they are kept alive. */
#ifndef HF_COORD_LIFETIME_H
#define HF_COORD_LIFETIME_H

#include "acl/caller.h"
#include "command/realm.h"

struct coord_lifetime {
    uint64_t id;
    int64_t ttl_ms, expires_at_ms;
};

struct coord_list {
    struct hf_read_ctx *cx;
    uint32_t n_max;
    struct hf_buf ids; /* each a u64 */
};

/* Access to the leases or the sessions in the store. */
struct coord_kind {
    const char *err_ended;
    /* Restarts the time to live at now_ms and returns it. Returns 0 if the object has ended. */
    int64_t (*restart)(struct hf_store *s, uint64_t id, int64_t now_ms);
    /* Returns false if the object had already ended. */
    bool (*end)(struct hf_store *s, uint64_t id);
    /* Returns the shards, as bits, that cannot use it. NULL = none. */
    uint64_t (*unusable_in)(struct hf_store *s, uint64_t id);
    /* Passes the objects with ids >= from to coord_list_add, in ascending order, until it returns false. */
    void (*list)(struct hf_store *s, uint64_t from, struct coord_list *list);
    const char *list_command;
    bool (*is_listed)(struct hf_caller *c, uint64_t id);
    /* Checks the user's permission to renew or to end the object. Returns true after writing an error. */
    bool (*refuses)(struct hf_apply_ctx *cx, uint64_t id, bool ends, struct hf_reply *out);
};

/* Checks the limit of the entered realm, which has n leases or sessions. Returns true after writing an error. */
bool coord_tenant_has_all(struct hf_store *s, enum hf_realm_count count, uint32_t n, struct hf_reply *out);
/* With a number and "leases" or "sessions". */
#define COORD_ERR_TENANTS_FULL "ERR the tenants of this shard have %u %s: wait until some expire"

/* Plans a subcommand whose first argument is an id. */
int coord_plan_id(struct hf_plan *plan, const struct hf_args *args);
void coord_apply_keepalive(const struct coord_kind *kind, struct hf_apply_ctx *cx, struct hf_reader *in,
                           struct hf_reply *out);
void coord_apply_end(const struct coord_kind *kind, struct hf_apply_ctx *cx, struct hf_reader *in,
                     struct hf_reply *out);
/* LIST [FROM id] [COUNT n]. */
void coord_read_list(const struct coord_kind *kind, struct hf_read_ctx *cx, const struct hf_args *args,
                     struct hf_reply *out);
bool coord_list_add(struct coord_list *list, uint64_t id, int64_t expires_at_ms);
/* Begins the reply of INFO, a map to which the caller appends n_more pairs. */
void coord_begin_info(const struct hf_read_ctx *cx, struct coord_lifetime life, uint32_t n_more, struct hf_reply *out);

/* Bounds of the COUNT argument. */
#define COORD_COUNT_DEFAULT 1000u
#define COORD_COUNT_MAX     65536u

#endif
