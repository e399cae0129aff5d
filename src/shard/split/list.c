/* list.c: the replies of HF.SHARD LIST and CHECK. */
#include "base/mem.h"
#include "map/breakage.h"
#include "split/internal.h"

#include <stdio.h>

static void put_number(struct hf_reply *out, const char *name, uint64_t n)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)n);
}

static void put_text(struct hf_reply *out, const char *name, const char *text)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk_str(out, text);
}

static void put_optional(struct hf_reply *out, const char *name, struct hf_slice text)
{
    hf_reply_bulk_str(out, name);
    if (text.len != 0)
        hf_reply_bulk(out, text);
    else
        hf_reply_null(out);
}

static void put_slots(struct hf_reply *out, const struct hf_slots *slots)
{
    struct hf_buf text = {0};

    hf_slots_format(slots, &text);
    hf_reply_bulk_str(out, "slots");
    hf_reply_bulk(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static void put_names(struct hf_reply *out, const char *name, const char *list)
{
    uint32_t n = 0;
    size_t mark;

    hf_reply_bulk_str(out, name);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (; *list; n++) {
        size_t len = strcspn(list, ",");

        hf_reply_bulk(out, hf_slice(list, len));
        list += len + (list[len] == ',');
    }
    hf_reply_end(out, mark, n);
}

/* SPLIT accepts a learner only after its leader has reported it. */
static bool is_reported(const struct hf_map *map, uint32_t shard, const struct hf_map_node *node)
{
    for (uint32_t i = 0; i < map->shards[shard].n_nodes; i++)
        if (map->shards[shard].nodes[i].id == node->id)
            return true;
    return map->version == 0;
}

static void put_node(struct hf_reply *out, const struct hf_map *map, uint32_t shard, const struct hf_map_node *node,
                     const struct survey *v)
{
    static const struct survey_member unknown = {.free_bytes = -1};
    const struct survey_member *m = &unknown;

    for (uint32_t i = 0; i < v->n_members; i++)
        if (v->members[i].node.id == node->id)
            m = &v->members[i];
    hf_reply_map(out, 16);
    put_text(out, "name", node->name);
    put_number(out, "number", node->id != 0 ? hf_node_number(shard, node->id) : 0);
    put_text(out, "machine", node->machine);
    put_text(out, "zone", node->zone);
    put_text(out, "address", m->client_address);
    put_text(out, "peer-address", node->address);
    put_text(out, "role",
             node->id == 0             ? "assigned"
             : node->is_voter          ? "voter"
             : m->flags & MEMBER_SPARE ? "spare"
                                       : "learner");
    put_number(out, "connected", (m->flags & MEMBER_CONNECTED) != 0);
    put_number(out, "ready",
               (m->flags & MEMBER_READY) == MEMBER_READY && (node->is_voter || is_reported(map, shard, node)));
    put_number(out, "level", m->level);
    put_number(out, "free-bytes", (uint64_t)m->free_bytes);
    put_number(out, "copy-done", m->copy_done);
    put_number(out, "copy-bytes", m->copy_bytes);
    put_number(out, "must-vote", (m->flags & MEMBER_MUST_VOTE) != 0);
    put_number(out, "heard", (m->flags & (MEMBER_CONNECTED | MEMBER_HEARD)) != 0);
    put_number(out, "reads", m->reads);
}

static const char *state_of(const struct view *view, const struct hf_map *map, uint32_t id)
{
    if (view->surveys[id] == NULL)
        return "unreachable";
    if (map->split.is_pending && map->split.parent == id)
        return "splitting";
    return map->shards[id].is_cleaning ? "cleaning" : "serving";
}

/* The members of a shard that is busy with one entry answer no survey, but `holdfast status` can still ask them. */
static void guess_addresses(const struct hf_view *known, struct survey *out)
{
    for (uint32_t i = 0; known->reporter != 0 && i < known->n_members; i++) {
        struct survey_member *m = &out->members[out->n_members++];

        *m = (struct survey_member){.node.id = known->members[i].id, .free_bytes = -1};
        m->flags = known->members[i].is_connected ? MEMBER_HEARD : 0;
        snprintf(m->client_address, sizeof m->client_address, "%s", known->members[i].client_address);
    }
}

static void put_shard(struct hf_splitter *s, const struct view *view, const struct hf_map *map, uint32_t id,
                      struct hf_reply *out)
{
    const struct survey *v = view->surveys[id], *first = view->surveys[0];
    struct hf_map_shard entry = map->shards[id];
    struct survey guess = {0};
    struct hf_slots slots;
    const char *leader = "";

    if (v == NULL && id == hf_mesh_shard(s->parts.mesh))
        survey_guess(s, &guess);
    else if (v == NULL)
        guess_addresses(hf_mesh_view(s->parts.mesh, id), &guess);
    if (v != NULL || view->map == NULL)
        survey_to_entry(v ? v : &guess, &map->shards[id], &view->cleanup, id, &entry);
    for (uint32_t i = 0; v && i < v->n_members; i++)
        if (v->members[i].node.id == v->leader)
            leader = v->members[i].node.name;
    if (v == NULL || first == NULL || first->common_position < v->common_position)
        first = v ? v : &guess;
    v = v ? v : &guess;
    hf_map_slots_of(map, id, &slots);
    hf_reply_map(out, 16);
    put_number(out, "id", id);
    put_slots(out, &slots);
    put_text(out, "state", state_of(view, map, id));
    put_optional(out, "leader", hf_slice_str(leader));
    put_optional(out, "preferred", hf_slice_str(map->shards[id].preferred));
    put_names(out, "machines", map->shards[id].machines);
    put_number(out, "staged-voters", map->shards[id].staged_voters);
    put_names(out, "staged", map->shards[id].staged);
    put_number(out, "level", entry.level);
    put_number(out, "keys", v->keys);
    put_number(out, "databases", v->databases);
    put_number(out, "bytes", v->bytes);
    put_number(out, "writes", v->writes);
    put_number(out, "reads", v->reads);
    put_number(out, "common-lag", first->common_position - v->common_position);
    hf_reply_bulk_str(out, "nodes");
    hf_reply_array(out, entry.n_nodes);
    for (uint32_t i = 0; i < entry.n_nodes; i++)
        put_node(out, map, id, &entry.nodes[i], v);
}

static void put_split(const struct hf_map *map, struct hf_reply *out)
{
    const struct hf_map_shard *child = &map->shards[map->n_shards];

    hf_reply_bulk_str(out, "split");
    if (!map->split.is_pending) {
        hf_reply_null(out);
        return;
    }
    hf_reply_map(out, 4);
    put_number(out, "parent", map->split.parent);
    put_number(out, "child", map->n_shards);
    put_slots(out, &map->split.slots);
    hf_reply_bulk_str(out, "nodes");
    hf_reply_array(out, child->n_nodes);
    for (uint32_t i = 0; i < child->n_nodes; i++)
        hf_reply_bulk_str(out, child->nodes[i].name);
}

/* A node is not listed while the map still has it as a member, or has assigned it. */
static bool is_free(const struct hf_map *map, const struct hf_idle_node *node)
{
    uint32_t shard;
    const struct hf_map_node *known = hf_map_find_node(map, hf_slice_str(node->name), &shard);

    return known == NULL || (known->id == 0 && known->store_id != node->store_id);
}

static void put_idle_nodes(const struct hf_map *map, struct hf_slice list, struct hf_reply *out)
{
    struct hf_reader in = hf_reader(list);
    struct hf_idle_node node;
    uint32_t n = 0;
    size_t mark;

    hf_reply_bulk_str(out, "idle");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    while (survey_next_idle(&in, &node)) {
        if (!is_free(map, &node))
            continue;
        n++;
        hf_reply_map(out, 6);
        put_text(out, "name", node.name);
        put_text(out, "machine", node.machine);
        put_text(out, "zone", node.zone);
        put_text(out, "peer-address", node.address);
        put_number(out, "level", node.level);
        put_number(out, "free-bytes", (uint64_t)node.free_bytes);
    }
    hf_reply_end(out, mark, n);
}

static void put_spares(struct hf_slice settings, struct hf_reply *out)
{
    struct hf_slice list = hf_settings_find(settings, HF_SETTING_SPARES);
    char *text = hf_asprintf("%.*s", (int)list.len, list.len != 0 ? (const char *)list.ptr : "");

    put_names(out, "spares", text);
    hf_free(text);
}

void list_reply(struct hf_splitter *s, const struct view *view, struct hf_reply *out)
{
    struct hf_map *single = view->map ? NULL : hf_map_new();
    const struct hf_map *map = view->map ? view->map : single;
    const struct survey *first = view->surveys[0];
    struct hf_slice owner = {0};

    if (first &&
        hf_shard_lock_parse(hf_settings_find(first->settings, HF_SETTING_SHARD_LOCK), &owner) <= first->time_ms)
        owner.len = 0;
    hf_reply_map(out, 8);
    put_number(out, "version", map->version);
    put_optional(out, "operator", owner);
    put_split(map, out);
    hf_reply_bulk_str(out, "shards");
    hf_reply_array(out, map->n_shards);
    for (uint32_t id = 0; id < map->n_shards; id++)
        put_shard(s, view, map, id, out);
    put_idle_nodes(map, first ? first->idle : hf_slice(NULL, 0), out);
    put_number(out, "idle-complete", first && first->knows_all_idle);
    put_text(out, "untagged", hf_untagged_name(map->untagged));
    put_spares(first ? first->settings : hf_state_settings(s->parts.state), out);
    hf_free(single);
}

void check_reply(struct hf_splitter *s, struct hf_reply *out)
{
    uint32_t n;
    struct hf_example_row *rows = hf_examples_list(hf_stats_examples(s->parts.stats), &n);

    hf_reply_array(out, n);
    for (const struct hf_example_row *row = rows; row < rows + n; row++) {
        hf_reply_map(out, 8);
        put_text(out, "command", row->name);
        put_number(out, "count", row->count);
        put_number(out, "last-time", row->last_s);
        put_number(out, "fails-spread", (row->kind & HF_BREAKS_SPREAD) != 0);
        put_number(out, "fails-together", (row->kind & HF_BREAKS_TOGETHER) != 0);
        put_number(out, "divisible", (row->kind & HF_BREAKS_UNLESS_DIVIDED) != 0);
        put_number(out, "warning", (row->kind & HF_BREAKS_PERHAPS) != 0);
        hf_reply_bulk_str(out, "examples");
        hf_reply_array(out, row->n_users);
        for (uint32_t i = 0; i < row->n_users; i++) {
            hf_reply_map(out, 2);
            put_text(out, "user", row->of[i].user);
            put_text(out, "text", row->of[i].text);
        }
    }
    hf_free(rows);
}
