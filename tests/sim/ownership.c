/* ownership.c: the checks that span shards. After each entry that a node applies, they look at its map and at its
 * common state.
 *
 * - No slot is served by two shards at any moment, and in the end each slot is served by one.
 * - The nodes of a child fork at the entry that made the split pending in its parent.
 * - The common state is equal at equal positions of the common log, and in the end all shards have the same position.
 * - After the cleanup, a node has only the keys, SQL databases and partitions of its shard's slots.
 * - After random faults, every node can write to every shard.
 *
 * audit.c checks each reply and each logged command against the maps that are recorded here. */
#include "apply/internal.h"
#include "base/mem.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "sim/sim.h"
#include "store/pages.h"
#include "topic/place.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdio.h>

#define DIGEST_EVERY 16u /* entries, at which the common state is compared although the position has not changed */

static struct sim *watched; /* --wrap passes no context */

void hf_sim_ownership_watch(struct sim *s)
{
    watched = s;
}

/* ---- maps --------------------------------------------------------------------------------------------- */

const struct shard_map *hf_sim_map_at(const struct shard *sh, uint64_t index)
{
    for (; sh; sh = sh->parent) {
        for (const struct shard_map *m = sh->maps; m; m = m->older)
            if (m->index <= index)
                return m;
        if (index > sh->fork_index)
            index = sh->fork_index;
    }
    return NULL;
}

const struct hf_map *hf_sim_map(const struct shard *sh)
{
    const struct shard_map *m = hf_sim_map_at(sh, UINT64_MAX);

    return m ? m->map : NULL;
}

bool hf_sim_serves(const struct shard *sh, uint32_t slot, uint64_t index)
{
    const struct shard_map *m = hf_sim_map_at(sh, index);

    return m ? m->map->owners[slot] == sh->id && !hf_map_is_waiting(m->map, slot) : sh->id == 0;
}

struct shard *hf_sim_owner(const struct sim *s, uint32_t slot)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        if (hf_sim_serves(s->shards[i], slot, UINT64_MAX))
            return s->shards[i];
    return NULL;
}

void hf_sim_check_served(struct sim *s, const struct request *r, uint32_t slot)
{
    uint64_t index = r->req.index, before = index - (r->req.command->flags & HF_CMD_WRITE ? 1 : 0);

    if (index != 0 && !hf_sim_serves(r->shard, slot, index) && !hf_sim_serves(r->shard, slot, before))
        hf_sim_complain(s, "shard %u answers %s at index %" PRIu64 ", where it does not serve slot %u", r->shard->id,
                        r->bytes, index, slot);
}

static void check_owners(struct sim *s, const struct shard *changed)
{
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++) {
        if (!hf_sim_serves(changed, slot, UINT64_MAX))
            continue;
        for (unsigned i = 0; i < s->n_shards; i++)
            if (s->shards[i] != changed && hf_sim_serves(s->shards[i], slot, UINT64_MAX))
                hf_sim_complain(s, "shards %u and %u both serve slot %u", changed->id, s->shards[i]->id, slot);
    }
}

static void count_decision(struct sim *s, const struct hf_map *before, const struct hf_map *now)
{
    if (before && before->split.is_pending && !now->split.is_pending)
        s->tally[now->n_shards > before->n_shards ? TALLY_SPLIT : TALLY_CANCEL]++;
}

static void note_map(struct sim *s, struct shard *sh, struct hf_store *store, uint64_t index)
{
    const struct hf_map *before = hf_sim_map(sh);
    struct hf_map *map = hf_stored_map(store);
    struct shard_map *m;

    if (!map || (before && before->version == map->version)) {
        hf_free(map);
        return;
    }
    hf_sim_trace(s, "shard %u has map %" PRIu64 " at index %" PRIu64 ": %u shards%s", sh->id, map->version, index,
                 map->n_shards, map->split.is_pending ? ", splitting" : "");
    if (before && map->version < before->version)
        hf_sim_complain(s, "the map of shard %u goes back to version %" PRIu64, sh->id, map->version);
    if (sh->id == 0)
        count_decision(s, before, map);
    m = hf_malloc(sizeof *m);
    *m = (struct shard_map){sh->maps, index, hf_common_head(store).position, map};
    sh->maps = m;
    s->was_sharded |= hf_map_is_sharded(map);
    check_owners(s, sh);
}

static bool has_child(const struct shard_map *m, const struct shard *child)
{
    return m && m->map->split.is_pending && m->map->n_shards == child->id &&
           m->map->split.parent == child->parent->id &&
           memcmp(m->map->shards[child->id].incarnation, child->incarnation, sizeof child->incarnation) == 0;
}

void hf_sim_check_fork(struct sim *s, const struct shard *child)
{
    if (!has_child(hf_sim_map_at(child->parent, child->fork_index), child) ||
        has_child(hf_sim_map_at(child->parent, child->fork_index - 1), child))
        hf_sim_complain(s, "shard %u forks after entry %" PRIu64 ", which is not that of its split", child->id,
                        child->fork_index);
}

/* ---- the common state --------------------------------------------------------------------------------- */

uint64_t hf_sim_position_at(const struct shard *sh, uint64_t index)
{
    return hf_load_u64(sh->positions.data + 8 * (index - sh->fork_index));
}

static void compare_common(struct sim *s, const struct node *n, struct hf_store *store, uint64_t origin)
{
    uint64_t position, digest = hf_common_digest(store, &position) | 1, known;
    struct hf_buf *all = &s->common_digests;

    if (hf_store_error(store, NULL) != 0)
        return;
    while (all->len <= origin * sizeof digest)
        hf_buf_put_u64(all, 0);
    known = hf_load_u64(all->data + origin * sizeof digest);
    if (known != 0 && known != digest)
        hf_sim_complain(s, "node %u of shard %u has another common state at position %" PRIu64 " than another node had",
                        n->number + 1, n->shard->id, position);
    hf_store_u64(all->data + origin * sizeof digest, digest);
}

static void look_at(struct sim *s, struct node *n, struct hf_store *store, bool are_settings_changed)
{
    uint64_t index = hf_store_meta(store)->applied_index + 1;
    struct shard *sh = hf_sim_shard_at(n->shard, index);
    struct hf_common_head head = hf_common_head(store);

    if (index > sh->applied && are_settings_changed)
        note_map(s, sh, store, index);
    if (hf_store_error(store, NULL) != 0)
        return;
    if (index > sh->applied) {
        sh->applied = index;
        sh->position = head.position;
        hf_store_u64(hf_sim_element(&sh->positions, index - sh->fork_index), head.position);
    }
    if (head.position != 0 && n->integrity.harm != HARM_LOST &&
        (head.position != n->position || index % DIGEST_EVERY == 0))
        compare_common(s, n, store, head.index);
    n->position = head.position;
}

void __real_hf_common_end_entry(struct hf_common_capture *c, struct hf_store *store, bool are_settings_changed,
                                struct hf_feed *feed);
void __wrap_hf_common_end_entry(struct hf_common_capture *c, struct hf_store *store, bool are_settings_changed,
                                struct hf_feed *feed);

void __wrap_hf_common_end_entry(struct hf_common_capture *c, struct hf_store *store, bool are_settings_changed,
                                struct hf_feed *feed)
{
    __real_hf_common_end_entry(c, store, are_settings_changed, feed);
    for (unsigned i = 0; watched && i < watched->n_all && hf_store_error(store, NULL) == 0; i++) {
        struct node *n = &watched->nodes[i];
        const struct hf_state *state = n->node ? hf_replica_state(n->node) : NULL;

        if (state && state->store == store)
            look_at(watched, n, store, are_settings_changed);
    }
}

/* ---- the end ------------------------------------------------------------------------------------------ */

bool hf_sim_shards_settled(struct sim *s, char *why, size_t why_size)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);

    if (map && map->split.is_pending) {
        snprintf(why, why_size, "the split of shard %u is not decided", map->split.parent);
        return false;
    }
    for (unsigned i = 0; i < s->n_shards && map; i++) {
        const struct shard *sh = s->shards[i];
        bool is_listed = sh->id < map->n_shards && hf_sim_shard(s, sh->id) == sh;

        if (!is_listed && hf_sim_has_nodes(s, sh))
            snprintf(why, why_size, "shard %u is canceled, and still has nodes", sh->id);
        else if (is_listed && !hf_sim_has_nodes(s, sh))
            snprintf(why, why_size, "shard %u has no nodes", sh->id);
        else if (is_listed && map->shards[sh->id].is_cleaning)
            snprintf(why, why_size, "shard %u is still cleaning", sh->id);
        else if (is_listed && sh->position != s->shards[0]->position)
            snprintf(why, why_size, "shard %u has the common log up to %" PRIu64 " of %" PRIu64, sh->id, sh->position,
                     s->shards[0]->position);
        else
            continue;
        return false;
    }
    return true;
}

static bool check_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct node *n = data;

    (void)row;
    if (!hf_sim_serves(n->shard, hf_hash_slot(key), UINT64_MAX))
        hf_sim_complain(n->sim, "node %u of shard %u still has the key %.*s", n->number + 1, n->shard->id, (int)key.len,
                        (const char *)key.ptr);
    return true;
}

static bool check_database(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct node *n = data;

    if (!hf_sim_serves(n->shard, hf_hash_slot(name), UINT64_MAX) &&
        (!hf_pages_is_default(name) || info->state.n_pages != 0))
        hf_sim_complain(n->sim, "node %u of shard %u still has the SQL database %.*s", n->number + 1, n->shard->id,
                        (int)name.len, (const char *)name.ptr);
    return true;
}

/* The key of each row of a partition is p, a letter, the id of its topic and its number. */
static bool collect_partition(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    if (key.len == 14 && key.ptr[0] == 'p')
        hf_buf_put(data, key.ptr + 2, key.len - 2);
    return true;
}

static void check_partitions(struct node *n, struct hf_store *store)
{
    struct hf_buf rows = {0}, name = {0};
    uint64_t cursor = 0;

    do {
        cursor = hf_store_scan(store, cursor, KEYS, collect_partition, &rows);
    } while (cursor != 0);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&rows)); hf_reader_left(&in) != 0;) {
        uint64_t topic = hf_read_u64(&in);
        uint32_t partition = hf_read_u32(&in);
        struct hf_placement placement;

        if (!hf_topic_name_of(store, topic, &name) || !hf_topic_placement(store, hf_buf_slice(&name), &placement) ||
            !hf_sim_serves(n->shard, hf_placement_slot(&placement, partition), UINT64_MAX))
            hf_sim_complain(n->sim, "node %u of shard %u still has partition %u of topic %" PRIu64, n->number + 1,
                            n->shard->id, partition, topic);
    }
    hf_buf_free(&rows);
    hf_buf_free(&name);
}

static void check_data(struct node *n)
{
    struct hf_store *store = hf_replica_state(n->node)->store;
    unsigned selected = hf_store_selected(store);
    uint64_t cursor = 0;

    hf_store_select(store, 0);
    do {
        cursor = hf_store_scan(store, cursor, KEYS, check_key, n);
    } while (cursor != 0);
    hf_store_select(store, HF_DATABASE_BROKER);
    check_partitions(n, store);
    hf_store_select(store, selected);
    hf_store_pages_visit(store, hf_slice_str(""), check_database, n);
}

static void on_written(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)reply;
    if (answer != ANSWER_GIVEN)
        hf_sim_complain(s, "a write to shard %u fails at node %u of a quiet cluster", (unsigned)r->args[0],
                        r->client->at + 1);
}

static void write_to(struct sim *s, struct client *c, const struct shard *sh)
{
    for (unsigned tag = 0; tag < HF_KEY_SLOTS; tag++) {
        char text[32];
        int len = snprintf(text, sizeof text, "INCR {%u}w", tag);

        if (!hf_sim_serves(sh, hf_hash_slot(hf_slice(text, (size_t)len)), UINT64_MAX))
            continue;
        hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_written)->args[0] = sh->id;
        hf_sim_await(s, c);
        return;
    }
}

static void check_service(struct sim *s, struct node *n)
{
    for (unsigned i = 0; i < s->n_shards && n->id != 0 && hf_sim_connect(&s->visitor, n); i++)
        write_to(s, &s->visitor, s->shards[i]);
    hf_sim_abandon(&s->visitor);
}

void hf_sim_check_ownership(struct sim *s)
{
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++)
        if (!hf_sim_owner(s, slot))
            hf_sim_complain(s, "no shard serves slot %u", slot);
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node)
            check_data(&s->nodes[i]);
    for (unsigned i = 0; i < s->n_all && s->faults & FAULT_SHARDS && !s->is_broken; i++)
        check_service(s, &s->nodes[i]);
}
