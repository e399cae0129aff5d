/* roster.c: the idle nodes that the leader of shard 0 knows. */
#include "members/idle.h"

const struct hf_idle_node *hf_members_idle_at(const struct hf_consensus *c, uint32_t i)
{
    (void)c;
    (void)i;
    return NULL;
}

const struct hf_idle_node *hf_members_find_idle(const struct hf_consensus *c, struct hf_slice name)
{
    (void)c;
    (void)name;
    return NULL;
}

bool hf_members_knows_all_idle(const struct hf_consensus *c)
{
    (void)c;
    return true;
}
