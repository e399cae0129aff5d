/* fault_member.c: operator actions at bad moments: members are removed and rejoin as new ones, are demoted and
 * promoted, leadership is transferred repeatedly, and an isolated leader is asked to remove all other members. These
 * faults may overlap with others. An unanswered request may have taken effect, or may do so later. A node that exits
 * because it was removed therefore always rejoins (cluster.c), and after the last fault all nodes must become voters
 * again. */
#include "jepsen/faults.h"

#include "base/assert.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

#define SETTLE_MS 60000

enum what {
    REMOVE = 0,
    DEMOTE,
    TRANSFERS,
    ISLAND,
    WHATS,
};

static const char *role_in(const char *list, const char *name)
{
    const char *at = list;
    size_t len = strlen(name);

    while (at && (at = strstr(at, name)) != NULL) {
        if (at > list && at[-1] == ' ' && at[len] == '=')
            return at + len + 1;
        at++;
    }
    return NULL;
}

static const struct hj_node *any_member(struct hj_faults *f)
{
    const struct hj_node *node;

    do
        node = &f->cluster->nodes[hj_dice(f, f->cluster->n)];
    while (!hj_is_member(f->cluster, node));
    return node;
}

/* Some node is asked, until one says that it was done. */
static bool ask_some(struct hj_faults *f, const struct hj_node *but, unsigned tries, const char *command)
{
    for (unsigned i = 0; i < tries && !hj_interrupted; i++) {
        const struct hj_node *through = any_member(f);
        char *answer;

        if (through == but)
            continue;
        answer = hj_ask_node(through, f->o->password, tries > 3 ? 5000 : 1000, command);
        hf_free(answer);
        if (answer)
            return true;
        hj_wait_ms(f, 50);
    }
    return false;
}

/* ---- what they do ---- */

static void remove_one(struct hj_faults *f, struct hj_node *node, unsigned depth)
{
    char command[96];

    node->is_leaving = true;
    snprintf(command, sizeof command, "HF.MEMBER REMOVE %s", node->name);
    if (!ask_some(f, node, depth ? 2 : 8, command))
        return;
    hj_wait_ms(f, (int64_t)hj_dice(f, 800));
    /* It may have stopped by itself, and joined again, meanwhile. */
    if (node->is_leaving)
        hj_node_rejoin(f->cluster, node);
}

static void demote_one(struct hj_faults *f, const struct hj_node *node, unsigned depth)
{
    char command[96];

    snprintf(command, sizeof command, "HF.MEMBER DEMOTE %s", node->name);
    ask_some(f, NULL, depth ? 2 : 8, command);
}

static void transfer(struct hj_faults *f)
{
    for (unsigned left = 3 + (unsigned)hj_dice(f, 8); left > 0 && !hj_interrupted; left--) {
        struct hj_node *leader = hj_cluster_leader(f->cluster);
        char command[96];

        snprintf(command, sizeof command, "HF.TRANSFER %s", any_member(f)->name);
        if (leader)
            hf_free(hj_ask_node(leader, f->o->password, 500, command));
        hj_wait_ms(f, (int64_t)hj_dice(f, 200));
    }
}

/* It cannot do it while it is cut off, and must not have done it afterwards, unless it still leads. */
static void ask_island(struct hj_faults *f, const struct hj_node *leader)
{
    struct hj_cluster *c = f->cluster;

    hj_cut_sides(c, 1u << (leader - c->nodes), true, true);
    hj_cluster_links(c);
    for (unsigned i = 0; i < c->n && !hj_interrupted; i++) {
        char command[96];

        if (&c->nodes[i] == leader || !hj_is_member(c, &c->nodes[i]))
            continue;
        c->nodes[i].is_leaving = true;
        snprintf(command, sizeof command, "HF.MEMBER REMOVE %s", c->nodes[i].name);
        hf_free(hj_ask_node(leader, f->o->password, 100 + (int)hj_dice(f, 300), command));
    }
    hj_wait_ms(f, hj_a_while(f) / 2);
    hj_heal_links(c);
}

void hj_member_fault(struct hj_faults *f, unsigned depth)
{
    static const char *const names[] = {"is removed and joins again", "is demoted and promoted again",
                                        "transfers leadership repeatedly", "is cut off and asked to remove the others"};
    enum what what = hj_dice(f, 2) ? REMOVE : (enum what)hj_dice(f, WHATS);
    bool is_leader;
    struct hj_node *node = hj_choose_member(f, &is_leader);
    char text[128];

    if ((what == ISLAND || what == TRANSFERS) && !is_leader) {
        struct hj_node *leader = hj_cluster_leader(f->cluster);

        is_leader = leader != NULL;
        node = leader ? leader : node;
    }
    /* Partitions on top of each other would heal each other. */
    if (what == ISLAND && (depth || !is_leader || f->cluster->n < 3))
        what = REMOVE;
    snprintf(text, sizeof text, "n%u%s %s", node->number, is_leader ? " (leader)" : "", names[what]);
    hj_load_note(f->load, HJ_NOTE_BEGIN, "member", text);
    switch (what) {
    case REMOVE:
        remove_one(f, node, depth);
        break;
    case DEMOTE:
        demote_one(f, node, depth);
        break;
    case TRANSFERS:
        transfer(f);
        break;
    case ISLAND:
        ask_island(f, node);
        break;
    case WHATS:
        HF_UNREACHABLE();
    }
    /* Another fault may come while the node joins. */
    hj_last_for(f, HJ_F_MEMBER, (int64_t)hj_dice(f, 500), depth);
    hj_load_note(f->load, HJ_NOTE_END, "member", text);
}

/* ---- afterwards ---- */

/* A removal is not in the list while its node drains. The leader refuses other requests meanwhile, even one that would
 * change nothing. */
static bool has_no_pending_change(const struct hj_faults *f, const struct hj_node *leader)
{
    char *command = hf_asprintf("HF.MEMBER PROMOTE %s", leader->name);
    char *answer = hj_ask_node(leader, f->o->password, 2000, command);
    bool is_accepted = answer != NULL;

    hf_free(answer);
    hf_free(command);
    return is_accepted;
}

/* By the list of a leader that has just committed something: what was asked for before is in it, or will never be. NULL
 * when all are, "" when nobody can tell. */
static const char *who_has_no_vote(struct hj_faults *f)
{
    const struct hj_node *leader = hj_write_in_shard(f, "holdfast-jepsen", "settled");
    char *list = leader && has_no_pending_change(f, leader) ? hj_member_roles(leader, f->o->password) : NULL;
    const char *without = list ? NULL : "";

    for (unsigned i = 0; i < f->cluster->n && !without; i++) {
        const char *role = role_in(list, f->cluster->nodes[i].name);

        if (hj_is_member(f->cluster, &f->cluster->nodes[i]) && (!role || strncmp(role, "voter", 5) != 0))
            without = f->cluster->nodes[i].name;
    }
    hf_free(list);
    return without;
}

void hj_settle_members(struct hj_faults *f)
{
    int64_t until = hj_now() + SETTLE_MS * HJ_MS;
    const char *name;

    if (f->cluster->mode == HJ_MODE_FOREIGN || !(hj_possible(f) >> HJ_F_MEMBER & 1))
        return;
    while ((name = who_has_no_vote(f)) != NULL && !hj_interrupted) {
        char assign[96], promote[96];

        if (hj_now() > until) {
            hf_buf_printf(&f->cluster->troubles, "%s did not become a voter within %u s\n", *name ? name : "some node",
                          SETTLE_MS / 1000);
            return;
        }
        /* The node may rejoin during a request, which frees its name. */
        snprintf(assign, sizeof assign, "HF.SHARD ASSIGN %s %u", name, f->cluster->shard);
        snprintf(promote, sizeof promote, "HF.MEMBER PROMOTE %s", name);
        if (*name) {
            if (f->shards) /* a node that joins is idle */
                ask_some(f, NULL, 1, assign);
            /* A joining node requests its own promotion, but a demoted one does not. */
            ask_some(f, NULL, 1, promote);
        }
        hj_wait_ms(f, 100);
    }
}
