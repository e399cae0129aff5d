/* self.c: this node's identity: loading DIR/identity, checking it against the settings, and changing it.
 *
 * The loop thread never waits for the disk. To change the identity, modify `identity_next` and call
 * hf_members_save_identity; a thread writes the file. Only when it is durable does it become `identity`, on which the
 * node acts, and the steps that waited for it run (follow_up). So a node that others count as a member is still one
 * after a crash, and a removed node never starts again (R19). Changes made during a write are combined into the next
 * write. */
#include "base/crashpoint.h"
#include "datadir/hold.h"
#include "entry/level.h"
#include "members/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- loading -------------------------------------------------------------------------------------------- */

static bool is_named(const struct hf_consensus *c, const char *name)
{
    char digits[24];

    if (c->identity.name[0])
        return strcmp(c->identity.name, name) == 0;
    snprintf(digits, sizeof digits, "%" PRIu64, c->identity.node_id);
    return strcmp(digits, name) == 0;
}

static bool is_there(const struct hf_consensus *c, const char *name)
{
    struct hf_file *file;
    char *path = hf_asprintf("%s/%s", c->dir, name);
    int rc = c->env->fs->open(c->env->fs, path, HF_FS_READ, &file);

    hf_free(path);
    if (rc == 0)
        c->env->fs->close(c->env->fs, file);
    return rc == 0;
}

/* Copies the settings for joining into the identity. */
static void read_wishes(const struct hf_consensus *c, struct hf_identity *id)
{
    id->wants_vote = !c->config.join_as_learner;
    snprintf(id->replaces, sizeof id->replaces, "%s", c->replaces);
    snprintf(id->name, sizeof id->name, "%s", c->name);
    /* With TLS, a node can join only under the name in its certificate. A node that formed a cluster with these
     * settings has its id there, which becomes its name, as in a repair. */
    if (!*c->name && c->config.node_id != 0 && c->config.encryption.tls && !c->config.encryption.is_optional)
        snprintf(id->name, sizeof id->name, "%" PRIu64, c->config.node_id);
}

/* Initializes a new directory. The node will form a cluster with the listed members, or ask to join one. */
static int new_identity(struct hf_consensus *c, const struct hf_member *members, uint32_t n,
                        const uint8_t cluster_id[16], char *why, size_t why_size)
{
    int rc;

    if (is_there(c, "restore.db")) {
        snprintf(why, why_size,
                 "%s contains restore.db from an interrupted restore: run holdfast restore into it again, or delete "
                 "the directory",
                 c->dir);
        return HF_E_AGAIN;
    }
    if (is_there(c, "CURRENT") || is_there(c, "journal/vote")) { /* identity is written before anything else */
        snprintf(why, why_size,
                 "%s/identity is missing, although other files of a node exist: put it back as it was, or rebuild this "
                 "node from the other members: holdfast repair --dir %s --from-peers --name NAME --join HOST:PORT",
                 c->dir, c->dir);
        return HF_E_CORRUPT;
    }
    memset(&c->identity, 0, sizeof c->identity);
    do
        c->identity.store_id = hf_prng_next(&c->prng);
    while (c->identity.store_id == 0);
    if (*c->join) {
        c->identity.is_joining = true;
        read_wishes(c, &c->identity);
    } else {
        c->identity.node_id = c->config.node_id;
        memcpy(c->identity.cluster_id, cluster_id, 16);
        c->identity.n_members = n;
        memcpy(c->identity.members, members, n * sizeof *members);
    }
    if (!*c->join && *c->name && !is_named(c, c->name))
        snprintf(c->identity.name, sizeof c->identity.name, "%s", c->name);
    rc = hf_identity_save(c->env->fs, c->dir, &c->identity);
    if (rc < 0)
        snprintf(why, why_size, "cannot write %s/identity: %s", c->dir, hf_strerror(rc));
    return rc;
}

/* A node that has not been admitted yet follows its current settings: its name may have been refused as taken. A
 * repaired node already knows members, and keeps its stored name and role. */
static int correct_wishes(struct hf_consensus *c, char *why, size_t why_size)
{
    struct hf_identity id = c->identity;
    int rc;

    if (!*c->join || !id.is_joining || id.node_id != 0 || id.n_members != 0)
        return 0;
    read_wishes(c, &id);
    if (id.wants_vote == c->identity.wants_vote && strcmp(id.replaces, c->identity.replaces) == 0 &&
        strcmp(id.name, c->identity.name) == 0)
        return 0;
    c->identity = id;
    rc = hf_identity_save(c->env->fs, c->dir, &c->identity);
    if (rc < 0)
        snprintf(why, why_size, "cannot write %s/identity: %s", c->dir, hf_strerror(rc));
    return rc;
}

static bool has_member(const struct hf_member *members, uint32_t n, uint64_t id)
{
    for (uint32_t i = 0; i < n; i++)
        if (members[i].id == id)
            return true;
    return false;
}

int hf_members_open_identity(struct hf_consensus *c, char *why, size_t why_size)
{
    const struct hf_member *members = c->membership->listed;
    uint32_t n = c->membership->n_listed;
    uint8_t cluster_id[16];
    char digits[24];
    const char *name;
    int rc;

    hf_cluster_id(c->cluster_word, members, n, cluster_id);
    rc = hf_identity_load(c->env->fs, c->dir, &c->identity, why, why_size);
    if (rc < 0 && rc != HF_E_NOENT)
        return rc;
    if ((rc == HF_E_NOENT || (!c->identity.is_joining && !c->identity.is_formed)) && !*c->join &&
        !has_member(members, n, c->config.node_id)) {
        snprintf(why, why_size, "node %" PRIu64 " (--id) is not in the list of members (--peers)", c->config.node_id);
        return HF_E_INVALID;
    }
    if (c->config.no_forming && n == 1 && !*c->join &&
        (rc == HF_E_NOENT ? !is_there(c, "CURRENT") : !c->identity.is_joining && !c->identity.is_formed)) {
        snprintf(why, why_size, "%s", c->config.no_forming);
        return HF_E_FOREIGN;
    }
    if (rc == HF_E_NOENT)
        return new_identity(c, members, n, cluster_id, why, why_size);
    rc = hf_members_check_duplicate(c, why, why_size);
    if (rc == 0)
        rc = hf_members_check_clone(c, why, why_size);
    /* The start reports a damaged journal itself. */
    if (rc == 0 && hf_hold_check(c->env->fs, c->dir, why, why_size) == HF_E_VERSION)
        rc = HF_E_FOREIGN;
    if (rc == 0)
        rc = correct_wishes(c, why, why_size);
    if (rc < 0)
        return rc;
    if (c->identity.is_removed) {
        snprintf(why, why_size,
                 "%s belongs to node %" PRIu64
                 ", which was removed from its cluster: to bring it back as a new member, "
                 "run holdfast repair --dir %s --from-peers and start it again, or give it another --dir",
                 c->dir, c->identity.node_id, c->dir);
        return HF_E_FOREIGN;
    }
    /* A joined node has its id from the cluster. A repaired node keeps its name, or has its old id as its name. */
    snprintf(digits, sizeof digits, "%" PRIu64, c->config.node_id);
    if (c->config.node_id != 0 && c->identity.node_id != c->config.node_id && !is_named(c, digits) && !*c->join &&
        !(*c->name && is_named(c, c->name) && !has_member(members, n, c->identity.node_id))) {
        snprintf(why, why_size,
                 "%s belongs to node %" PRIu64 ", but this node was started as %" PRIu64 ": start it with --id %" PRIu64
                 " or give it another --dir",
                 c->dir, c->identity.node_id, c->config.node_id, c->identity.node_id);
        return HF_E_FOREIGN;
    }
    /* A node without a name may be given one together with its id, which has no effect. */
    if (*c->name && !is_named(c, c->name) && (c->identity.name[0] || c->identity.node_id != c->config.node_id)) {
        snprintf(digits, sizeof digits, "%" PRIu64, c->identity.node_id);
        name = c->identity.name[0] ? c->identity.name : digits;
        snprintf(
            why, why_size,
            "%s belongs to the node called %s, but this node was started as %s: start it with --name %s or give it "
            "another --dir",
            c->dir, name, c->name, name);
        return HF_E_FOREIGN;
    }
    if (memcmp(c->identity.cluster_id, cluster_id, sizeof cluster_id) != 0 &&
        ((!c->identity.is_formed && !c->identity.is_joining) ||
         (c->cluster_word[0] && (c->identity.is_formed || c->identity.node_id != 0)))) {
        snprintf(why, why_size,
                 "%s belongs to another cluster (the --cluster-id or the --peers it was started with differ): start it "
                 "as before, or give it another --dir",
                 c->dir);
        return HF_E_FOREIGN;
    }
    return 0;
}

/* ---- saving --------------------------------------------------------------------------------------------- */

static void write_identity(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_crash_point("identity-before-save");
    c->membership->saving.rc = hf_identity_save(c->env->fs, c->dir, &c->membership->saving.identity);
    if (c->membership->saving.rc == 0)
        hf_crash_point("identity-saved");
}

static void follow_up(struct hf_consensus *c, const struct hf_identity *was)
{
    const struct hf_identity *is = &c->identity;

    hf_members_level_saved(c);
    if (is->is_removed && !was->is_removed)
        hf_members_removal_saved(c);
    else if (is->node_id != 0 && was->node_id == 0)
        hf_members_joined(c);
    else if (was->is_joining && !is->is_joining)
        hf_members_ask_for_vote_soon(c);
    else if (is->is_formed && !was->is_formed)
        hf_members_formed(c);
    else if (!is->is_formed && !is->is_joining)
        hf_members_try_form(c);
}

static void on_written(struct hf_job *job);

static void begin_saving(struct hf_consensus *c)
{
    c->membership->saving.is_running = true;
    c->membership->saving.is_stale = false;
    c->membership->saving.identity = c->membership->identity_next;
    c->membership->saving.job = (struct hf_job){.data = c, .run = write_identity, .done = on_written};
    c->env->executor_submit(c->env, c->meta_executor, &c->membership->saving.job);
}

static void on_written(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    struct hf_identity was = c->identity;

    c->membership->saving.is_running = false;
    if (c->is_closing || c->has_failed)
        return;
    if (c->membership->saving.rc < 0) {
        hf_consensus_fail(c, c->membership->saving.rc, "cannot write %s/identity: %s", c->dir,
                          hf_strerror(c->membership->saving.rc));
        return;
    }
    c->identity = c->membership->saving.identity;
    if (c->membership->saving.is_stale && !c->membership->leaving.is_active)
        begin_saving(c);
    follow_up(c, &was);
}

void hf_members_save_identity(struct hf_consensus *c)
{
    if (c->membership->claim.is_lost || c->membership->claim.is_granted) /* R74: claim.c writes the next one */
        return;
    if (c->membership->leaving.is_active)
        return;
    if (c->membership->saving.is_running)
        c->membership->saving.is_stale = true;
    else
        begin_saving(c);
}

/* The level is stored before it is used: a release that does not know it must refuse the directory. */
void hf_members_set_level(struct hf_consensus *c, uint32_t level)
{
    c->membership->level_next = level;
    if (hf_level_is_served(level) && c->membership->identity_next.level < level) {
        c->membership->identity_next.level = level;
        hf_members_save_identity(c);
    }
    hf_members_level_saved(c);
}

void hf_members_fail(struct hf_consensus *c, int err, const char *why)
{
    hf_consensus_fail(c, err, "%s", why);
}

uint64_t hf_members_change_index(const struct hf_consensus *c)
{
    uint64_t uncommitted = c->raft.configuration_uncommitted_index;
    uint64_t index = uncommitted != 0 ? uncommitted : c->raft.configuration_committed_index;

    return index > 1 ? index : 0; /* the first entry lists the founders */
}

void hf_members_level_saved(struct hf_consensus *c)
{
    if (c->identity.level != c->membership->identity_next.level || c->level == c->membership->level_next)
        return;
    c->level = c->membership->level_next;
    if (!c->is_closing)
        c->env->post(c->env, &c->membership->request_task); /* requests wait for the floor */
}
