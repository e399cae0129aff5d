/* zones.c: the zone of each member. A member's own report takes precedence over the record in the state. */
#include "consensus/zones.h"
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

const char *hf_consensus_zone(const struct hf_consensus *c, uint64_t id)
{
    const char *last_reported = ""; /* of a member that was lost before the leader had recorded its zone */

    if (id == c->config.node_id)
        return c->config.zone;
    for (uint32_t i = 0; i < c->n_others; i++) {
        if (c->others[i].id == id && c->others[i].level != 0)
            return c->others[i].placement.zone;
        if (c->others[i].id == id)
            last_reported = c->others[i].placement.zone;
    }
    for (uint32_t i = 0; i < c->zones.n_recorded; i++)
        if (c->zones.recorded[i].id == id)
            return c->zones.recorded[i].zone;
    return last_reported;
}

const char *hf_consensus_critical_zone(const struct hf_consensus *c)
{
    const struct raft_configuration *conf = &c->raft.configuration;
    uint32_t n_voters = c->is_raft_open ? hf_consensus_voters(c) : 0;

    for (unsigned i = 0; i < conf->n && n_voters != 0; i++) {
        const char *zone = hf_consensus_zone(c, conf->servers[i].id);
        uint32_t n_left = 0;

        if (!*zone)
            continue;
        for (const struct raft_server *s = conf->servers; s < conf->servers + conf->n; s++)
            n_left += s->role == RAFT_VOTER && strcmp(hf_consensus_zone(c, s->id), zone) != 0;
        if (n_left <= n_voters / 2)
            return zone;
    }
    return "";
}

bool hf_consensus_put_zones(const struct hf_consensus *c, struct hf_buf *out)
{
    const struct hf_zones *z = &c->zones;
    bool differs = false;
    uint32_t n = 0;

    for (unsigned i = 0; i < c->raft.configuration.n && n < HF_MEMBERS_MAX; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        const char *zone = hf_consensus_zone(c, s->id);

        if (s->role == RAFT_SPARE || !*zone)
            continue;
        hf_buf_printf(out, "%s%" PRIu64 "=%s", n ? "," : "", (uint64_t)s->id, zone);
        differs |= n >= z->n_recorded || z->recorded[n].id != s->id || strcmp(z->recorded[n].zone, zone) != 0;
        n++;
    }
    return differs || n != z->n_recorded;
}

bool hf_zone_copy(char out[HF_ZONE_BYTES], struct hf_slice name)
{
    bool is_good = hf_member_name_is_good(name);

    snprintf(out, HF_ZONE_BYTES, "%.*s", is_good ? (int)name.len : 0, is_good ? (const char *)name.ptr : "");
    return is_good;
}

struct hf_slice hf_zone_take_item(struct hf_slice *list, char separator)
{
    const uint8_t *end = list->len != 0 ? memchr(list->ptr, separator, list->len) : NULL;
    struct hf_slice item = hf_slice(list->ptr, end ? (size_t)(end - list->ptr) : list->len);

    *list = end ? hf_slice(end + 1, list->len - item.len - 1) : hf_slice(NULL, 0);
    return item;
}

void hf_consensus_set_recorded_zones(struct hf_consensus *c, struct hf_slice text)
{
    struct hf_zones *z = &c->zones;

    for (z->n_recorded = 0; text.len != 0 && z->n_recorded < HF_MEMBERS_MAX;) {
        struct hf_slice item = hf_zone_take_item(&text, ','), digits = hf_zone_take_item(&item, '=');
        int64_t id;

        if (hf_parse_int64(digits, &id) && hf_zone_copy(z->recorded[z->n_recorded].zone, item))
            z->recorded[z->n_recorded++].id = (uint64_t)id;
    }
}
