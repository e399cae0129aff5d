/* form.c: forming a new cluster (R19).
 *
 * Every node of the static list starts with an empty directory and a random store id, which it announces in its hello.
 * Once all listed members have admitted a node (its dialed links are up), it writes the first entry: the configuration
 * with all addresses and store ids, byte-identical on every node. From then on, every formed member refuses an empty
 * directory under a known node id, so that node can never form a second cluster.
 *
 * The incarnation is a hash of the first entry. Nodes that formed with different store ids, because one was wiped in
 * the meantime, therefore refuse each other. */
#include "members/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* Builds the first entry from the announced store ids. */
static struct hf_log_entry *first_entry(struct hf_consensus *c)
{
    struct raft_configuration conf;
    struct raft_buffer buf;
    struct hf_log_entry *e;
    int rv;

    raft_configuration_init(&conf);
    for (uint32_t i = 0; i < c->identity.n_members; i++) {
        struct hf_member m = c->identity.members[i];
        const struct hf_other *o = hf_consensus_other(c, m.id);
        char text[HF_MEMBER_TEXT_BYTES];

        m.store_id = o ? o->member.store_id : c->identity.store_id;
        hf_member_format(&m, text, sizeof text);
        rv = raft_configuration_add(&conf, m.id, text, RAFT_VOTER);
        HF_ASSERT(rv == 0); /* ids and addresses were checked to be unique */
    }
    rv = raft_configuration_encode(&conf, &buf);
    HF_ASSERT(rv == 0 && buf.len <= UINT32_MAX);
    raft_configuration_close(&conf);
    e = hf_log_entry_new(HF_ENTRY_CONFIGURATION, 1, 1, (uint32_t)buf.len);
    memcpy(e->data, buf.base, buf.len);
    raft_free(buf.base);
    return e;
}

static void hash_entry(const struct hf_log_entry *e, uint8_t out[16])
{
    struct hf_buf text = {0};

    for (uint32_t i = 0; i < e->len; i++)
        hf_buf_printf(&text, "%02x", e->data[i]);
    hf_buf_put_u8(&text, 0);
    hf_cluster_id((const char *)text.data, NULL, 0, out);
    hf_buf_free(&text);
}

static bool members_are_ready(struct hf_consensus *c, const uint8_t incarnation[16])
{
    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct hf_other *o = &c->others[i];

        if (o->has_hello && o->hello_is_formed && memcmp(o->hello_incarnation, incarnation, 16) != 0) {
            snprintf(c->problem, sizeof c->problem,
                     "member %" PRIu64 " has formed the cluster with other data directories: if the cluster never "
                     "served, wipe all directories and start again; otherwise replace this node",
                     o->id);
            return false;
        }
    }
    return true;
}

static void save_incarnation(struct hf_consensus *c, const uint8_t incarnation[16])
{
    if (memcmp(c->membership->identity_next.incarnation, incarnation, 16) == 0)
        return; /* it is being written */
    memcpy(c->membership->identity_next.incarnation, incarnation, 16);
    hf_members_save_identity(c);
}

/* While forming: returns whether a listed member has no link. If so, `problem` names the member and the reason. */
static bool misses_a_member(struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct hf_other *o = &c->others[i];
        const char *why = hf_peers_why(c->peers, o->id);

        if (hf_peers_link(c->peers, o->id, HF_CHANNEL_RAFT))
            continue;
        if (c->config.no_forming && !c->membership->is_shut_out)
            snprintf(c->problem, sizeof c->problem, "%s", c->config.no_forming);
        else if (!c->membership->is_shut_out) /* the refusal is the more useful message */
            snprintf(c->problem, sizeof c->problem,
                     "waiting for member %" PRIu64 " at %.60s%s%s%s: to form the cluster, all listed members must be "
                     "reachable once",
                     o->id, o->member.address, *why ? " (" : "", why, *why ? ")" : "");
        return true;
    }
    return false;
}

void hf_members_look_for_members(struct hf_consensus *c)
{
    if (!c->identity.is_formed && !c->identity.is_joining && !c->is_raft_open && c->is_started && !c->is_held &&
        hf_journal_next_index(c->journal) == 1)
        (void)misses_a_member(c);
}

/* Writes the first entry once all listed members have admitted this node, then starts Raft. Called repeatedly. */
void hf_members_try_form(struct hf_consensus *c)
{
    struct hf_log_entry *e;
    uint8_t incarnation[16];

    if (c->identity.is_formed || c->identity.is_joining || c->is_raft_open || c->is_closing || c->has_failed ||
        !c->is_started || c->is_held)
        return;
    if (hf_journal_next_index(c->journal) == 1) {
        if (misses_a_member(c))
            return;
        if (c->recovered.term == 0) {
            c->recovered.term = 1;
            c->recovered.vote = 0;
            c->is_held = true;
            hf_journal_set_vote(c->journal, 1, 0); /* calls this function again when durable */
            return;
        }
        e = first_entry(c);
        hash_entry(e, incarnation);
        if (!members_are_ready(c, incarnation) || hf_members_stop_duplicate(c)) {
            hf_log_entry_unref(e);
            return;
        }
        if (memcmp(c->identity.incarnation, incarnation, sizeof incarnation) == 0)
            hf_journal_append(c->journal, &e, 1);
        else /* the identity records it first; this function is called again when that is durable */
            save_incarnation(c, incarnation);
        hf_log_entry_unref(e);
        return;
    }
    if (c->durable_index < 1 || c->membership->identity_next.is_formed)
        return;
    c->membership->identity_next.is_formed = true;
    c->membership->disowner.formed_ms = hf_consensus_now(c);
    hf_members_save_identity(c);
}

/* Called when the stored identity shows that this node is a member, so it may vote. */
void hf_members_formed(struct hf_consensus *c)
{
    char why[256];
    int rc;

    c->problem[0] = 0;
    struct hf_hello hello = hf_consensus_hello(c);
    hf_peers_update_self(c->peers, &hello);
    HF_LOG_INFO("consensus", "cluster formed", "members=%" PRIu32 " store=%016" PRIx64, c->identity.n_members,
                c->identity.store_id);
    rc = hf_consensus_begin_raft(c, why, sizeof why);
    if (rc < 0)
        hf_consensus_fail(c, rc, "%s", why);
}
