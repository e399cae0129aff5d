/* endpoints.c: see endpoints.h. */
#include "members/endpoints.h"

#include "members/internal.h"
#include "peer/announce.h"

static bool is_same(const struct hf_endpoints *a, const struct hf_endpoints *b)
{
    for (unsigned i = 0; i < a->n; i++)
        if (strcmp(a->items[i].address, hf_endpoints_find(b, a->items[i].protocol)) != 0)
            return false;
    return a->n == b->n;
}

void hf_members_set_endpoints(struct hf_consensus *c, const struct hf_endpoints *list)
{
    if (is_same(&c->config.endpoints, list))
        return;
    c->config.endpoints = *list;
    if (c->peers && !c->is_closing && !c->has_failed) {
        struct hf_hello hello = hf_consensus_hello(c);

        hf_peers_announce(c->peers, &hello);
    }
}
