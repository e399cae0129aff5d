/* refusals.c: see refusals.h. */
#include "peer/refusals.h"

#include "peer/internal.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Longer than any pause between two attempts, so a refusal disappears only when it has stopped. */
#define SHOWN_MS 20000u
#define USUAL_MS 60000u

/* While members change, nodes dial an address that has another node by now. That is reported only if it lasts, and not
 * at all for a repaired node, whose former id remains a member until the copy of the state is complete. */
static bool is_routine(const struct refusal *r)
{
    static const char *const brief[] = {"node * belongs to another *shard*",
                                        "removed *",
                                        "*is no member*",
                                        "this node is idle",
                                        "* is not a member *",
                                        "node * data directory, *",
                                        "* is not another shard"};
    const char *why = strstr(r->why, ": ");

    for (size_t i = 0; why != NULL && i < sizeof brief / sizeof brief[0]; i++)
        if (fnmatch(brief[i], why + 2, 0) == 0)
            return r->until_ms - SHOWN_MS - r->since_ms < USUAL_MS;
    return fnmatch("*expected node *, but this is node *", r->why, 0) == 0 ||
           fnmatch("* is this node itself", r->why, 0) == 0;
}

void hf_peers_note_refusal(struct hf_peers *p, const char *address, bool is_dialed, uint64_t node_id, const char *why)
{
    struct refusal *slot = &p->refusals[0];
    uint64_t now = p->env->boot_ms(p->env), since_ms = now;

    for (struct refusal *r = p->refusals; r < p->refusals + HF_PEER_REFUSALS_MAX; r++) {
        if (r->is_dialed == is_dialed && strncmp(r->address, address, sizeof(r->address) - 1) == 0) {
            since_ms = r->until_ms > now ? r->since_ms : now;
            slot = r;
            break;
        }
        if (r->until_ms < slot->until_ms)
            slot = r;
    }
    *slot =
        (struct refusal){.is_dialed = is_dialed, .node_id = node_id, .since_ms = since_ms, .until_ms = now + SHOWN_MS};
    snprintf(slot->address, sizeof(slot->address), "%s", address);
    snprintf(slot->why, sizeof(slot->why), "%s", why);
}

void hf_peers_forget_refusals(struct hf_peers *p, const char *address)
{
    for (struct refusal *r = p->refusals; r < p->refusals + HF_PEER_REFUSALS_MAX; r++)
        if (strncmp(r->address, address, sizeof(r->address) - 1) == 0)
            r->until_ms = 0;
}

static void describe(const struct hf_peers *p, const struct refusal *r, struct hf_buf *out)
{
    const struct hf_peers_encryption *e = &p->encryption;
    const char *name = r->node_id != 0 && e->name_of != NULL ? e->name_of(e->data, r->node_id) : NULL;

    hf_buf_printf(out, "no link %s ", r->is_dialed ? "to" : "from");
    if (name != NULL && *name != '\0')
        hf_buf_printf(out, "node %s at ", name);
    else if (r->node_id != 0)
        hf_buf_printf(out, "node %" PRIu64 " at ", r->node_id);
    hf_buf_printf(out, "%s: %s", r->address, r->why);
    for (size_t i = 0; i < out->len; i++) /* a stranger may have chosen the address and the reason */
        if (out->data[i] < ' ' || out->data[i] > '~')
            out->data[i] = '?';
}

void hf_peers_list_refusals(const struct hf_peers *p, char *out, size_t cap)
{
    struct hf_buf text = {0};
    size_t len = 0;

    for (unsigned i = 0, n = 0; p != NULL && i < HF_PEER_REFUSALS_MAX; i++) {
        if (p->refusals[i].until_ms <= p->env->boot_ms(p->env) || is_routine(&p->refusals[i]))
            continue;
        text.len = 0;
        describe(p, &p->refusals[i], &text);
        if (len + text.len + sizeof("raft_refusal99:\r\n") <= cap)
            len += (size_t)snprintf(out + len, cap - len, "raft_refusal%u:%.*s\r\n", n++, (int)text.len,
                                    (const char *)text.data);
    }
    out[len] = '\0';
    hf_buf_free(&text);
}
