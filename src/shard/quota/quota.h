/* quota.h: keeps one kind of data from using the space of the others. Every node measures its topics and tables, and
 * reports them in HF.SPACE and the metrics. The leader refuses the writes for which a limit or a disk leaves no room.
 * Loop thread only. docs/internals/space.md describes the design. */
#ifndef HF_QUOTA_QUOTA_H
#define HF_QUOTA_QUOTA_H

#include "dispatch/dispatch.h"
#include "route/route.h"
#include "tenant/census.h"

struct hf_quota;

/* The pointers are borrowed. */
struct hf_quota_parts {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_mesh *mesh;
    struct hf_router *router;
    struct hf_evictor *evictor;
    struct hf_rights *rights;
    struct hf_stats *stats;
    uint64_t seed; /* random */
};

/* 0 = no limit. */
struct hf_quota_limits {
    uint64_t topic_bytes, topics_bytes, sql_bytes;
};

/* A disk descends these steps, each an eighth of min-free-disk, from twice that threshold to half of it. */
#define HF_QUOTA_STEPS       13u
#define HF_QUOTA_STEPS_ABOVE 8u /* of them, those above the threshold */

/* For each shortage, a member that reports it; 0 = none. */
struct hf_quota_disks {
    uint64_t low, critical;
    uint64_t topics, tables;             /* the reserve for keys is all that is left for this kind */
    uint64_t fullest, step;              /* the member with the highest step, and that step */
    uint64_t free_bytes_min, keys_bytes; /* min-free-disk and disk-reserve-for-keys */
};

/* The tenants of this node's shard, as a census has found them. They count towards no limit. */
struct hf_quota_tenants {
    uint64_t key_bytes, sql_bytes;
    uint32_t n_largest;
    uint64_t realms[HF_CENSUS_RANKS], bytes[HF_CENSUS_RANKS];
};

/* It is inactive until the first hf_quota_set_limits. */
struct hf_quota *hf_quota_open(const struct hf_quota_parts *parts);
void hf_quota_set_limits(struct hf_quota *q, struct hf_quota_limits limits);
void hf_quota_set_disks(struct hf_quota *q, struct hf_quota_disks disks);
void hf_quota_set_tenants(struct hf_quota *q, const struct hf_quota_tenants *tenants);
/* The sizes in this node's shard, including what the store has not committed. Topics count without the tier, and
 * tables without those of tenants. */
uint64_t hf_quota_topics_bytes(const struct hf_quota *q);
uint64_t hf_quota_tables_bytes(const struct hf_quota *q);
/* The keys and tables of tenants. The figure can be a second old. */
uint64_t hf_quota_tenants_bytes(const struct hf_quota *q);
/* led_term is 0 unless this node is the leader. */
void hf_quota_on_role(void *data, uint64_t led_term);
void hf_quota_on_setting(void *data, struct hf_slice name, struct hf_slice value);
/* Call it after hf_dispatcher_stop and before hf_state_close. Accepts NULL. */
void hf_quota_stop(struct hf_quota *q);
/* Call it after the parts are closed. Accepts NULL. */
void hf_quota_close(struct hf_quota *q);

#endif
