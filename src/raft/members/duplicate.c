/* duplicate.c: stops a second cluster (R485). If all founders lose their disks, they form a cluster with the
 * same id, which serves all slots. The other shards, or the members that have joined a single founder, keep dialing
 * them. A file makes the stop permanent, because those nodes may be unreachable at the next start. */
#include "members/internal.h"

#include "datadir/offline.h"

#include <inttypes.h>
#include <stdio.h>

#define DISOWNED_MS 3000u /* a refusal is repeated every second */
#define YOUNG_MS    600000u
#define REMEDY                                                                                                         \
    "To continue the old cluster, delete the data of the new one (not node-*), and start with join and name, or, if "  \
    "shard 0 has lost all nodes, run holdfast recover --shard 0 --from SOURCE. To keep the new one, stop all old "     \
    "nodes, and delete %s/" HF_DUPLICATE_NAME

bool hf_members_stop_duplicate(struct hf_consensus *c)
{
    struct hf_disowner *d = &c->membership->disowner;

    if (!d->is_stopping && hf_consensus_now(c) < d->until_ms) {
        char *why = hf_asprintf("this node has started a second cluster in an empty directory: shard %" PRIu32
                                " of the old one is running at %s. " REMEDY,
                                d->shard, d->address, c->dir);

        d->is_stopping = true;
        hf_consensus_save_file(c, HF_DUPLICATE_NAME, hf_slice(d->address, strlen(d->address) + 1), why);
        hf_free(why);
    }
    return d->is_stopping;
}

/* A node that has joined has no log before its copy, so it does not know yet. */
static bool has_begun_empty(const struct hf_consensus *c)
{
    uint64_t next = hf_journal_next_index(c->journal);

    return next > 1 && next <= HF_OFFLINE_INDEX_STEP;
}

/* A node that has not formed may be the only one with a new disk, and rejoin its shard. form.c decides that. */
void hf_members_on_disowned(void *data, const struct hf_hello *theirs, bool was_formed)
{
    struct hf_consensus *c = data;
    struct hf_disowner *d = &c->membership->disowner;

    if (c->is_closing || c->has_failed || d->is_stopping || hf_members_has_map(c))
        return;
    d->until_ms = hf_consensus_now(c) + DISOWNED_MS;
    d->shard = theirs->shard;
    memcpy(d->address, theirs->address, sizeof d->address);
    if (was_formed && has_begun_empty(c))
        (void)hf_members_stop_duplicate(c);
}

/* Only a new node without other members stops, so that a forgotten node of a former cluster cannot stop production. */
void hf_members_on_other_incarnation(struct hf_consensus *c, const struct hf_hello *theirs)
{
    uint64_t formed_ms = c->membership->disowner.formed_ms;

    if (c->n_others == 0 && theirs->target_id == c->config.node_id && formed_ms != 0 &&
        hf_consensus_now(c) - formed_ms < YOUNG_MS)
        hf_members_on_disowned(c, theirs, true);
}

int hf_members_check_duplicate(struct hf_consensus *c, char *why, size_t why_size)
{
    char *path = hf_asprintf("%s/" HF_DUPLICATE_NAME, c->dir);
    struct hf_fs *fs = c->env->fs;
    struct hf_file *file;
    bool exists = fs->open(fs, path, HF_FS_READ, &file) == 0;

    if (exists) {
        fs->close(fs, file);
        snprintf(why, why_size,
                 "this node has started a second cluster in an empty directory, while other nodes of the old one were "
                 "running. " REMEDY,
                 c->dir);
    }
    hf_free(path);
    return exists ? HF_E_FOREIGN : 0;
}
