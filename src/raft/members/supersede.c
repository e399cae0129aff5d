/* supersede.c: tells the former members of a recovered cluster about the recovery (R960 to R962).
 *
 * Former members keep dialing the addresses that they know, and the refusal tells them. Any node may have such an
 * address by then, so members send each other their list of ancestors. consensus/stop.c keeps the report, and passes it
 * to the former members that cannot reach the recovered cluster. Only a node whose incarnation is in that list is told,
 * so a drill or an unrelated cluster never stops a live one. */
#include "members/internal.h"

#include "datadir/ancestors.h"
#include "members/refusals.h"

#include <inttypes.h>
#include <stdio.h>

int hf_members_open_ancestors(struct hf_consensus *c, char *why, size_t why_size)
{
    return hf_ancestors_load(c->env->fs, c->dir, &c->identity, &c->membership->succession.ancestors, why, why_size);
}

const char *hf_members_refusal_prefix(const struct hf_consensus *c, const struct hf_hello *theirs,
                                      char out[HF_REFUSAL_PREFIX_BYTES])
{
    snprintf(out, HF_REFUSAL_PREFIX_BYTES, HF_REFUSAL_SUPERSEDED, hf_load_u64(c->identity.incarnation));
    return hf_ancestors_have(&c->membership->succession.ancestors, theirs->incarnation) ? out : "";
}

void hf_members_send_ancestors(const struct hf_consensus *c, struct hf_link *link)
{
    const struct hf_buf *list = &c->membership->succession.ancestors;

    if (link && list->len > HF_ANCESTORS_START &&
        hf_link_send(link, HF_MSG_ANCESTORS, true,
                     &(struct hf_slice){list->data + HF_ANCESTORS_START, list->len - HF_ANCESTORS_START},
                     1) == HF_E_BUSY)
        hf_link_close(link); /* the next link begins with the list */
}

void hf_members_on_ancestors(struct hf_consensus *c, struct hf_slice payload)
{
    struct hf_buf *list = &c->membership->succession.ancestors;
    bool is_news = false;

    if (!hf_consensus_was_member(c) || list->len == 0 || payload.len % HF_ANCESTOR_BYTES != 0)
        return;
    for (size_t at = 0; at < payload.len && list->len < HF_ANCESTORS_BYTES_MAX; at += HF_ANCESTOR_BYTES)
        is_news |= hf_ancestors_add(list, payload.ptr + at);
    if (!is_news)
        return;
    hf_consensus_save_file(c, HF_ANCESTORS_NAME, hf_buf_slice(list), NULL);
    for (uint32_t i = 0; i < c->n_others; i++)
        hf_members_send_ancestors(c, hf_peers_link(c->peers, c->others[i].id, HF_CHANNEL_RAFT));
}

void hf_members_check_succession(struct hf_consensus *c)
{
    const struct hf_succession *s = &c->membership->succession;

    if (hf_ancestors_have(&s->ancestors, c->identity.incarnation)) /* that is how release 0.6.0 has stored a report */
        (void)hf_consensus_hears_of_recovery(c, c->config.node_id, "superseded: ");
    if (hf_consensus_is_superseded(c) && hf_gauge_get(s->gauge) == 0)
        HF_LOG_ERROR("consensus", HF_SUPERSEDED_TEXT, "%s", "");
    hf_gauge_set(s->gauge, hf_consensus_is_superseded(c));
}

uint64_t hf_members_last_ancestor(const struct hf_consensus *c)
{
    const struct hf_buf *list = &c->membership->succession.ancestors;

    return list->len > HF_ANCESTORS_START ? hf_load_u64(list->data + list->len - HF_ANCESTOR_BYTES) : 0;
}

const char *hf_members_recovery_warning(const struct hf_consensus *c)
{
    return c->membership->choosing.is_waiting ? c->membership->damage.cause : NULL;
}
