/* change.c: applies the steps that change the map. A step was planned from an earlier map, so everything that the state
 * can show is checked here. A refused step changes nothing. */
#include "base/assert.h"
#include "base/build_options.h"
#include "base/mem.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "map/invariants.h"
#include "placement/internal.h"
#include "placement/spares.h"
#include "store/hold.h"
#include "transaction/shards.h"

#include <inttypes.h>
#include <stdio.h>

#define SHOWN_BYTES_MAX 64
#define SHOWN(text)                                                                                                    \
    (int)((text).len < SHOWN_BYTES_MAX ? (text).len : SHOWN_BYTES_MAX), (text).len ? (const char *)(text).ptr : ""
#define REFUSE(out, ...) (hf_reply_errorf((out), __VA_ARGS__), false)

#define ERR_TOO_LONG                                                                                                   \
    "ERR the map has no room for this change: the slot ranges of all shards, and the nodes of each shard, are "        \
    "limited "                                                                                                         \
    "to 4096 bytes of text"

/* A step in progress. */
struct change {
    struct hf_apply_ctx *cx;
    const struct hf_map_step *step;
    struct hf_map *map; /* a copy, or NULL */
    struct hf_reply *out;
};

static struct hf_slice setting_of(struct hf_store *s, const char *name)
{
    struct hf_slice value;

    return hf_store_setting_get(s, hf_slice_str(name), &value) ? value : hf_slice("", 0);
}

static void put_setting(struct hf_apply_ctx *cx, const char *name, struct hf_slice value)
{
    if (hf_slice_eq(setting_of(cx->store, name), value))
        return;
    hf_store_setting_put(cx->store, hf_slice_str(name), value);
    cx->are_settings_changed = true;
}

static void check_step(const struct change *c)
{
    struct hf_map *before = hf_stored_map(c->cx->store);
    const char *broken = before ? hf_map_broken_step(before, c->map) : NULL;

    if (broken)
        hf_assert_failed(__FILE__, __LINE__, broken);
    hf_free(before);
}

static bool save(struct change *c)
{
    if (HF_CHECK_INVARIANTS)
        check_step(c);
    return hf_stored_map_put(c->cx, c->map) || REFUSE(c->out, ERR_TOO_LONG);
}

static struct hf_map_node *find_in(struct hf_map_shard *shard, struct hf_slice name)
{
    for (uint32_t i = 0; i < shard->n_nodes; i++)
        if (hf_slice_eq(name, hf_slice_str(shard->nodes[i].name)))
            return &shard->nodes[i];
    return NULL;
}

static void drop_lost_preference(struct hf_map_shard *shard)
{
    if (find_in(shard, hf_slice_str(shard->preferred)) == NULL)
        *shard->preferred = 0;
}

static void remove_node(struct hf_map_shard *shard, struct hf_map_node *node)
{
    memmove(node, node + 1, (size_t)(shard->nodes + --shard->n_nodes - node) * sizeof *node);
    drop_lost_preference(shard);
}

bool hf_map_step_check_shard(const struct hf_map *m, uint32_t shard, struct hf_reply *err)
{
    if (shard < (m ? m->n_shards : 1))
        return true;
    if (m && shard < hf_map_n_listed(m))
        return REFUSE(err, "TRYAGAIN the split that creates shard %" PRIu32 " is in progress", shard);
    return REFUSE(err, "ERR there is no shard %" PRIu32 "; see HF.SHARD LIST", shard);
}

/* ---- nodes --------------------------------------------------------------------------------------- */

/* Shard 0 has this many nodes of the step's entry. */
static void create_map(struct change *c, uint32_t n_nodes)
{
    c->map = hf_map_new();
    c->map->shards[0] = c->step->entry;
    c->map->shards[0].n_nodes = n_nodes;
}

static bool assign(struct change *c)
{
    const struct hf_map_step *step = c->step;
    const struct hf_map_node *node, *known;
    struct hf_map_shard *shard;
    uint32_t its_shard;

    if (step->entry.n_nodes == 0 || (c->map == NULL && step->entry.n_nodes == 1))
        return REFUSE(c->out, "ERR the assignment lacks its nodes");
    node = &step->entry.nodes[step->entry.n_nodes - 1];
    if (!hf_map_step_check_shard(c->map, step->shard, c->out))
        return false;
    if (c->map == NULL)
        create_map(c, step->entry.n_nodes - 1);
    shard = &c->map->shards[step->shard];
    known = hf_map_find_node(c->map, hf_slice_str(node->name), &its_shard);
    if (known && its_shard == step->shard && known->store_id == node->store_id)
        return true;
    if (known && (known->id != 0 || its_shard != step->shard))
        return REFUSE(c->out, "ERR shard %" PRIu32 " already has a node called %s", its_shard, node->name);
    if (c->map->split.is_pending && c->map->split.parent == step->shard)
        return REFUSE(c->out, "TRYAGAIN shard %" PRIu32 " is being split", step->shard);
    if (!known && shard->n_nodes == HF_SHARD_NODES_MAX)
        return REFUSE(c->out, "ERR a shard has at most %u nodes", HF_SHARD_NODES_MAX);
    shard->nodes[known ? (uint32_t)(known - shard->nodes) : shard->n_nodes++] = *node;
    return save(c);
}

static bool unassign(struct change *c)
{
    struct hf_slice name = c->step->text;
    uint32_t id;
    const struct hf_map_node *node = c->map ? hf_map_find_node(c->map, name, &id) : NULL;

    if (node == NULL)
        return REFUSE(c->out, "ERR no node called '%.*s' is assigned; see HF.SHARD LIST", SHOWN(name));
    if (node->id != 0)
        return REFUSE(c->out, "ERR %s has joined shard %" PRIu32 "; remove it with HF.MEMBER REMOVE", node->name, id);
    remove_node(&c->map->shards[id], find_in(&c->map->shards[id], name));
    return save(c);
}

static void take_members(struct hf_map_shard *shard, const struct hf_map_shard *now)
{
    memcpy(shard->incarnation, now->incarnation, sizeof now->incarnation);
    shard->level = now->level;
    shard->n_nodes = now->n_nodes;
    memcpy(shard->nodes, now->nodes, sizeof now->nodes);
    drop_lost_preference(shard);
}

static bool is_same_incarnation(const struct hf_map_shard *a, const struct hf_map_shard *b)
{
    return memcmp(a->incarnation, b->incarnation, sizeof a->incarnation) == 0;
}

static bool report(struct change *c)
{
    const struct hf_map_shard *now = &c->step->entry;
    struct hf_map_shard *shard;
    bool is_cleaning = false;
    uint32_t other;

    shard = c->map && c->step->shard < c->map->n_shards ? &c->map->shards[c->step->shard] : NULL;
    /* An outdated report is ignored, and so is one from the former members of a recovered shard (R265). */
    if (!shard || hf_report_base(shard, setting_of(c->cx->store, HF_SETTING_CLEANUP)) != c->step->number ||
        (c->step->shard != 0 && !is_same_incarnation(shard, now))) {
        hf_reply_int(c->out, 0);
        return false;
    }
    if (shard->n_nodes == 0 && hf_map_find_node(c->map, hf_slice_str(now->nodes[0].name), &other))
        return REFUSE(c->out, "ERR shard %" PRIu32 " already has a node called %s: restore with another --name", other,
                      now->nodes[0].name);
    if (!is_same_incarnation(shard, now)) /* a cluster with one shard was recovered or restored */
        shard->generation++;
    shard->is_cleaning = shard->is_cleaning && now->is_cleaning;
    take_members(shard, now);
    if (!save(c))
        return false;
    for (uint32_t id = 0; id < c->map->n_shards; id++)
        is_cleaning = is_cleaning || c->map->shards[id].is_cleaning;
    if (!is_cleaning)
        put_setting(c->cx, HF_SETTING_CLEANUP, hf_slice_str(""));
    hf_reply_int(c->out, 1);
    return false;
}

static bool set_text(struct change *c, char *field, size_t size, bool is_changed)
{
    struct hf_slice text = c->step->text;

    if (!is_changed && hf_slice_eq(text, hf_slice_str(field)))
        return true;
    if (text.len >= size)
        return REFUSE(c->out, ERR_TOO_LONG);
    snprintf(field, size, "%.*s", (int)text.len, text.len != 0 ? (const char *)text.ptr : "");
    return save(c);
}

/* PREFER, PIN and STAGE. */
static bool set_option(struct change *c, enum hf_placement_op op)
{
    const struct hf_map_step *step = c->step;
    struct hf_map_shard *shard;

    if (!hf_map_step_check_shard(c->map, step->shard, c->out))
        return false;
    if (c->map == NULL && step->text.len == 0)
        return true;
    if (c->map == NULL && step->entry.n_nodes == 0)
        return REFUSE(c->out, "ERR the cluster has no map until HF.SHARD ASSIGN has assigned a node");
    if (c->map == NULL)
        create_map(c, step->entry.n_nodes);
    shard = &c->map->shards[step->shard];
    if (op == HF_OP_SHARD_PIN)
        return set_text(c, shard->machines, sizeof shard->machines, false);
    if (op == HF_OP_SHARD_STAGE) {
        bool is_changed = shard->staged_voters != step->number;

        if (step->number > HF_SHARD_NODES_MAX)
            return REFUSE(c->out, "ERR a shard has at most %u nodes", HF_SHARD_NODES_MAX);
        shard->staged_voters = (uint32_t)step->number;
        return set_text(c, shard->staged, sizeof shard->staged, is_changed);
    }
    if (step->text.len != 0 && find_in(shard, step->text) == NULL)
        return REFUSE(c->out, "ERR shard %" PRIu32 " has no node called '%.*s'", step->shard, SHOWN(step->text));
    return set_text(c, shard->preferred, sizeof shard->preferred, false);
}

/* ---- spare machines ------------------------------------------------------------------------------ */

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)name;
    (void)value;
    ++*(uint32_t *)data;
}

/* The same step may create the two settings of a map. */
static bool check_room(struct change *c, const char *name, const struct hf_buf *value)
{
    uint32_t n = 2;

    if (value->len != 0 && setting_of(c->cx->store, name).len == 0)
        hf_store_setting_visit(c->cx->store, count_setting, &n);
    return (n < HF_SETTINGS_MAX && value->len <= HF_SETTING_VALUE_MAX) ||
           REFUSE(c->out, "ERR the cluster's settings have no room for more spares");
}

static bool set_spare(struct change *c)
{
    struct hf_buf list = {0};
    bool ok;

    hf_placement_edit_list(setting_of(c->cx->store, HF_SETTING_SPARES), c->step->text, c->step->number != 0, &list);
    ok = check_room(c, HF_SETTING_SPARES, &list);
    if (ok)
        put_setting(c->cx, HF_SETTING_SPARES, hf_buf_slice(&list));
    hf_buf_free(&list);
    return ok;
}

/* One op assigns and records the recruit, so that the next leader neither assigns a second one nor takes it for a
 * user's learner. */
static bool recruit(struct change *c)
{
    struct hf_slice old = setting_of(c->cx->store, HF_SETTING_RECRUITS);
    const struct hf_map_step *step = c->step;
    struct hf_buf all = {0};
    bool ok;

    if (hf_recruit_find(old, step->shard).store_id != step->number)
        return REFUSE(c->out, "TRYAGAIN the replacement in shard %" PRIu32 " has changed", step->shard);
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++) {
        struct hf_recruit one = hf_recruit_find(id == step->shard ? step->text : old, id);

        hf_recruit_put(&all, id, &one);
    }
    ok = check_room(c, HF_SETTING_RECRUITS, &all) && (step->text.len == 0 || assign(c));
    if (ok)
        put_setting(c->cx, HF_SETTING_RECRUITS, hf_buf_slice(&all));
    hf_buf_free(&all);
    return ok;
}

/* ---- splits -------------------------------------------------------------------------------------- */

static bool choose_untagged(struct change *c)
{
    enum hf_untagged untagged;

    if (!hf_untagged_parse(c->step->text, &untagged))
        return REFUSE(c->out, "ERR the choice for untagged keys is SPREAD or TOGETHER");
    if (untagged == hf_map_untagged(c->map))
        return true;
    if (hf_map_is_sharded(c->map))
        return REFUSE(c->out, "ERR the choice for untagged keys cannot change after the first split has begun");
    if (c->map == NULL && c->step->entry.n_nodes == 0)
        return REFUSE(c->out, "ERR the step lacks the nodes of shard 0");
    if (c->map == NULL)
        create_map(c, c->step->entry.n_nodes);
    c->map->untagged = untagged;
    return save(c);
}

static bool check_slots(const struct hf_map *m, uint32_t parent, const struct hf_slots *slots, struct hf_reply *err)
{
    bool keeps_one = false;

    if (hf_slots_have(slots, 0))
        return REFUSE(err, "ERR slot 0 always belongs to shard 0");
    /* A command may combine untagged keys with the database `default`, so they must stay in one shard (R510). */
    if (hf_map_untagged(m) == HF_UNTAGGED_TOGETHER && hf_slots_have(slots, HF_DEFAULT_SLOT))
        return REFUSE(err, "ERR slot %u, that of the tag default, stays with the untagged keys in shard 0",
                      HF_DEFAULT_SLOT);
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++) {
        uint32_t owner = m ? m->owners[slot] : 0;

        if (hf_slots_have(slots, slot) && owner != parent)
            return REFUSE(err, "ERR slot %" PRIu32 " belongs to shard %" PRIu32, slot, owner);
        keeps_one = keeps_one || (owner == parent && !hf_slots_have(slots, slot));
    }
    return keeps_one || REFUSE(err, "ERR shard %" PRIu32 " must keep at least one slot", parent);
}

bool hf_map_step_check_split(const struct hf_map *m, uint32_t parent, struct hf_slice text, struct hf_slots *slots,
                             struct hf_reply *err)
{
    if (!hf_map_step_check_shard(m, parent, err))
        return false;
    if (!hf_slots_parse(text, slots))
        return REFUSE(err, HF_ERR_SLOTS);
    if (!check_slots(m, parent, slots, err))
        return false;
    if (m == NULL)
        return REFUSE(err, "ERR the nodes of the new shard must first be assigned with HF.SHARD ASSIGN");
    if (m->n_shards == HF_SHARDS_MAX)
        return REFUSE(err, "ERR a cluster has at most %u shards", HF_SHARDS_MAX);
    if (m->split.is_pending)
        return REFUSE(err, "TRYAGAIN a split of shard %" PRIu32 " is in progress", m->split.parent);
    for (uint32_t id = 0; id < m->n_shards; id++)
        if (m->shards[id].is_cleaning)
            return REFUSE(err, "TRYAGAIN shard %" PRIu32 " is still cleaning up after a split", id);
    return true;
}

/* A follower of Redis may have started since the split was planned. Both check in apply, so the later one fails. */
static bool check_features(struct hf_store *s, struct hf_reply *err)
{
    if (hf_store_is_expiry_held(s))
        return REFUSE(err, "ERR a cluster that follows a Redis server cannot be split; finish the move first");
    return true;
}

static bool check_nodes(struct hf_map_shard *parent, const struct hf_map_step *step, struct hf_reply *err)
{
    const struct hf_map_shard *child = &step->entry;
    uint32_t n_voters = 0;

    for (uint32_t i = 0; i < child->n_nodes; i++) {
        const struct hf_map_node *node = &child->nodes[i], *known = find_in(parent, hf_slice_str(node->name));

        for (uint32_t k = 0; k < i; k++)
            if (strcmp(child->nodes[k].name, node->name) == 0)
                return REFUSE(err, "ERR the node %s is named twice", node->name);
        if (!known || known->id == 0 || known->id != node->id || known->store_id != node->store_id || known->is_voter)
            return REFUSE(err, "TRYAGAIN the map does not list %s as a learner of shard %" PRIu32 " yet", node->name,
                          step->shard);
    }
    for (const struct hf_map_node *node = parent->nodes; node < parent->nodes + parent->n_nodes; node++) {
        if (node->id >= HF_SHARD_IDS)
            return REFUSE(err, "ERR member %s has the id %" PRIu64 ", but with several shards all ids must be below %u",
                          node->name, node->id, HF_SHARD_IDS);
        n_voters += node->is_voter;
    }
    if (child->n_nodes < n_voters || child->n_nodes == 0)
        return REFUSE(err, "ERR shard %" PRIu32 " has %" PRIu32 " voters, so the new shard needs as many nodes",
                      step->shard, n_voters);
    return true;
}

/* Neither `finish` nor a later version may fail for lack of room. */
static bool has_room_to_finish(const struct hf_map *m)
{
    struct hf_map *later = hf_map_copy(m);
    struct hf_buf text = {0};
    bool has_room;

    later->version = INT64_MAX;
    has_room = hf_map_encode(later, &text);
    later = hf_map_finish_split(later);
    has_room = has_room && hf_map_encode(later, &text);
    hf_buf_free(&text);
    hf_free(later);
    return has_room;
}

/* Returns the id of the shard or pending child with the step's incarnation, or HF_SHARD_NONE. */
static uint32_t find_child(const struct change *c)
{
    for (uint32_t id = 1; c->map && id < hf_map_n_listed(c->map); id++)
        if (memcmp(c->map->shards[id].incarnation, c->step->entry.incarnation, sizeof c->step->entry.incarnation) == 0)
            return id;
    return HF_SHARD_NONE;
}

static bool begin_split(struct change *c)
{
    const struct hf_map_step *step = c->step;
    struct hf_map_shard *child;
    struct hf_slots slots;

    if (!hf_map_step_check_split(c->map, step->shard, step->text, &slots, c->out) ||
        !check_features(c->cx->store, c->out) || !check_nodes(&c->map->shards[step->shard], step, c->out))
        return false;
    c->map->split.is_pending = true;
    c->map->split.parent = step->shard;
    c->map->split.slots = slots;
    child = &c->map->shards[c->map->n_shards];
    *child = step->entry;
    child->is_cleaning = false;
    for (uint32_t i = 0; i < child->n_nodes; i++)
        child->nodes[i].is_voter = true;
    if (!has_room_to_finish(c->map))
        return REFUSE(c->out, ERR_TOO_LONG);
    if (!save(c))
        return false;
    if (c->map->n_shards == 1)
        hf_transaction_begin_sharding(c->cx);
    return true;
}

static bool split(struct change *c)
{
    if (find_child(c) != HF_SHARD_NONE || begin_split(c))
        hf_reply_int(c->out, find_child(c));
    return false;
}

static bool end_split(struct change *c, bool finishes)
{
    struct hf_map_shard *parent = &c->map->shards[c->map->split.parent], *child = &c->map->shards[c->map->n_shards];
    struct hf_cleanup cleanup = {.parent = c->map->split.parent};
    struct hf_buf text = {0};
    struct hf_slots slots;

    for (const struct hf_map_node *node = child->nodes; node < child->nodes + child->n_nodes; node++) {
        struct hf_map_node *learner = find_in(parent, hf_slice_str(node->name));

        cleanup.leaving[cleanup.n_leaving++] = node->store_id;
        if (learner)
            remove_node(parent, learner);
    }
    parent->is_cleaning = child->is_cleaning = true;
    if (finishes) {
        hf_map_slots_of(c->map, cleanup.parent, &slots);
        cleanup.n_slots = hf_slots_count(&slots);
        c->map = hf_map_finish_split(c->map);
    } else {
        memset(&c->map->split, 0, sizeof c->map->split);
    }
    if (!save(c))
        return false;
    placement_put_cleanup(&text, &cleanup);
    put_setting(c->cx, HF_SETTING_CLEANUP, hf_buf_slice(&text));
    hf_buf_free(&text);
    return true;
}

/* R210: the first decision is final, and a canceled incarnation is never found again. */
static bool decide(struct change *c, bool finishes)
{
    uint32_t id = find_child(c);

    if (id == HF_SHARD_NONE || id < c->map->n_shards || end_split(c, finishes))
        hf_reply_int(c->out, id != HF_SHARD_NONE && id < c->map->n_shards);
    return false;
}

/* ---- recoveries ---------------------------------------------------------------------------------- */

/* The survivor may have missed a split, and still have the data of the child. */
static bool save_recovered(struct change *c)
{
    struct hf_map_shard *shard = &c->map->shards[c->step->shard];
    struct hf_cleanup cleanup = {.n_slots = HF_KEY_SLOTS, .parent = c->step->shard};
    struct hf_buf text = {0};

    shard->generation = (uint32_t)c->step->number;
    shard->is_cleaning = shard->is_cleaning || c->map->n_shards > 1;
    take_members(shard, &c->step->entry);
    if (!save(c))
        return false;
    placement_put_cleanup(&text, &cleanup);
    if (shard->is_cleaning && setting_of(c->cx->store, HF_SETTING_CLEANUP).len == 0)
        put_setting(c->cx, HF_SETTING_CLEANUP, hf_buf_slice(&text));
    hf_buf_free(&text);
    return true;
}

static bool recover_shard_0(struct change *c)
{
    uint64_t version = c->map ? c->map->version : 0;
    struct hf_buf events = {0};

    if (hf_common_recovery(c->cx->store).generation == 0)
        return true;
    if (!hf_common_adopt(c->cx, c->step->text, c->out))
        return false;
    hf_free(c->map);
    c->map = hf_stored_map(c->cx->store);
    if (c->map && c->map->version < version) /* the survivor's map was never committed */
        c->map->version = version;
    if (c->map && !save_recovered(c))
        return false;
    hf_common_image_events(c->step->text, &events);
    hf_transaction_recover_coordinator(c->cx, hf_buf_slice(&events));
    hf_buf_free(&events);
    hf_common_end_recovery(c->cx);
    return true;
}

static bool recover_other(struct change *c)
{
    const struct hf_map_step *step = c->step;

    if (hf_common_recovery(c->cx->store).generation != 0)
        return REFUSE(c->out, HF_ERR_RECOVERING);
    if (!hf_map_step_check_shard(c->map, step->shard, c->out))
        return false;
    if (is_same_incarnation(&c->map->shards[step->shard], &step->entry))
        return true;
    if (step->number <= c->map->shards[step->shard].generation) /* a second survivor must not take over (R265) */
        return REFUSE(c->out, "ERR shard %" PRIu32 " was already recovered from another node", step->shard);
    if (!save_recovered(c))
        return false;
    hf_transaction_recover_shard(c->cx, step->shard);
    return true;
}

static bool recover(struct change *c)
{
    if (c->step->number - 1 >= UINT32_MAX)
        return REFUSE(c->out, "ERR the generation is out of range");
    if (c->step->shard == 0 ? recover_shard_0(c) : recover_other(c))
        hf_reply_int(c->out, 1);
    return false;
}

/* ---- the lock ------------------------------------------------------------------------------------ */

static void change_lock(struct hf_apply_ctx *cx, bool takes, const struct hf_map_step *step, struct hf_reply *out)
{
    struct hf_slice owner;
    bool is_held = hf_shard_lock_parse(setting_of(cx->store, HF_SETTING_SHARD_LOCK), &owner) > cx->now_ms;
    bool is_own = is_held && hf_slice_eq(owner, step->text);
    struct hf_buf value = {0};

    if (takes && (step->text.len - 1 >= HF_SHARD_OWNER_BYTES_MAX || step->number - 1 >= HF_SHARD_LOCK_TTL_MS_MAX)) {
        hf_reply_errorf(out, "ERR the owner must have 1 to %u bytes, and the time to live 1 to %d milliseconds",
                        HF_SHARD_OWNER_BYTES_MAX, HF_SHARD_LOCK_TTL_MS_MAX);
        return;
    }
    if (takes) {
        hf_buf_printf(&value, "%" PRId64 " ", cx->now_ms + (int64_t)step->number);
        hf_buf_put(&value, step->text.ptr, step->text.len);
    }
    if (is_own || !is_held)
        put_setting(cx, HF_SETTING_SHARD_LOCK, hf_buf_slice(&value));
    hf_reply_int(out, is_own || (takes && !is_held));
    hf_buf_free(&value);
}

/* ---- applying ------------------------------------------------------------------------------------ */

/* Each of the functions returns true for the reply OK, and otherwise has appended its own. */
static bool change_map(struct change *c, enum hf_placement_op op)
{
    switch (op) {
    case HF_OP_SHARD_ASSIGN:
        return assign(c);
    case HF_OP_SHARD_UNASSIGN:
        return unassign(c);
    case HF_OP_SHARD_UNTAGGED:
        return choose_untagged(c);
    case HF_OP_SHARD_SPLIT:
        return split(c);
    case HF_OP_SHARD_FINISH:
    case HF_OP_SHARD_CANCEL:
        return decide(c, op == HF_OP_SHARD_FINISH);
    case HF_OP_SHARD_REPORT:
        return report(c);
    case HF_OP_SHARD_PREFER:
    case HF_OP_SHARD_PIN:
    case HF_OP_SHARD_STAGE:
        return set_option(c, op);
    case HF_OP_SHARD_LOCK:
    case HF_OP_SHARD_UNLOCK:
        change_lock(c->cx, op == HF_OP_SHARD_LOCK, c->step, c->out);
        return false;
    case HF_OP_SHARD_RECOVER:
        return recover(c);
    case HF_OP_SHARD_SPARE:
        return set_spare(c);
    case HF_OP_SHARD_RECRUIT:
        return recruit(c);
    case HF_OP_SHARD_DROP:
        break;
    }
    HF_UNREACHABLE();
}

void placement_apply_step(struct hf_apply_ctx *cx, enum hf_placement_op op, const struct hf_map_step *step,
                          struct hf_reply *out)
{
    struct change c = {cx, step, NULL, out};

    if (hf_stored_shard(cx->store) != 0) { /* a child inherits the map, but must not act as a second shard 0 (R211) */
        hf_reply_error(out, "ERR only shard 0 changes the map");
        return;
    }
    c.map = hf_stored_map(cx->store);
    if (change_map(&c, op))
        hf_reply_ok(out);
    hf_free(c.map);
}
