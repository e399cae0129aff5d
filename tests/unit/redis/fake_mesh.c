/* fake_mesh.c: the mesh of a cluster with one shard. */
#include "mesh/follow.h"
#include "mesh/realms.h"

void hf_realm_feed_open(struct hf_mesh *m, struct hf_realm_feed *f, uint64_t realm,
                        const struct hf_realm_feed_events *events)
{
    *f = (struct hf_realm_feed){.realm = realm, .is_served = true, .m = m, .events = events};
}

void hf_mesh_set_past(struct hf_mesh *m, hf_realm_past *past, void *data)
{
    (void)m, (void)past, (void)data;
}

void hf_realm_feed_close(struct hf_realm_feed *f)
{
    (void)f;
}

void hf_realm_feed_want(struct hf_realm_feed *f, unsigned wants)
{
    f->wants = wants;
}

void hf_realm_feed_ask_past(struct hf_realm_feed *f)
{
    (void)f;
}

bool hf_realm_feed_is_awaited(struct hf_realm_feed *f)
{
    (void)f;
    return false;
}

uint64_t hf_realm_feed_position(const struct hf_realm_feed *f, uint64_t *middle)
{
    (void)f;
    *middle = 0;
    return 0;
}

const struct hf_map *hf_mesh_map(const struct hf_mesh *m)
{
    (void)m;
    return NULL;
}

uint32_t hf_mesh_shard(const struct hf_mesh *m)
{
    (void)m;
    return 0;
}

struct hf_dispatcher *hf_mesh_dispatcher(struct hf_mesh *m, uint32_t shard)
{
    (void)m, (void)shard;
    return NULL;
}

void hf_mesh_follow(struct hf_mesh *m, const struct hf_follower *follower, unsigned wants)
{
    (void)m, (void)follower, (void)wants;
}

void hf_mesh_follow_tick(struct hf_mesh *m)
{
    (void)m;
}

bool hf_mesh_awaits_feeds(struct hf_mesh *m)
{
    (void)m;
    return false;
}

uint64_t hf_mesh_feed_lag_ms(const struct hf_mesh *m, uint32_t shard)
{
    (void)m, (void)shard;
    return 0;
}

bool hf_mesh_knows_leader(const struct hf_mesh *m, uint32_t shard)
{
    (void)m, (void)shard;
    return false;
}

bool hf_mesh_has_guest(const struct hf_mesh *m, uint64_t number)
{
    (void)m, (void)number;
    return false;
}
