/* tier.c: the commands of the tier. See tier.h. */
#include "topic/tier.h"

#include "base/mem.h"
#include "command/feed.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "records/tiered.h"
#include "store/realms.h"
#include "topic/handlers.h"
#include "topic/tier_ops.h"

#include <stdio.h>

#define STATE_KEY       hf_slice_str("o!") /* u8 has-tier, u8 has-adopted, the owner */
#define ANCESTORS_KEY   hf_slice_str("o<")
#define OWNER_DIGITS    (HF_TIER_OWNER_BYTES - 1)
#define SEGMENTS_LISTED 1000u

static void copy_text(char *to, size_t cap, struct hf_slice text)
{
    snprintf(to, cap, "%.*s", (int)text.len, text.len != 0 ? (const char *)text.ptr : "");
}

struct hf_tier_state hf_tier_state(struct hf_store *s)
{
    uint64_t realm = hf_store_enter(s, 0);
    unsigned before = hf_broker_enter(s);
    struct hf_tier_state state = {0};
    struct hf_row row;

    if (hf_store_get(s, STATE_KEY, &row) && row.value.len >= 2) {
        state.has_tier = row.value.ptr[0];
        state.has_adopted = row.value.ptr[1];
        copy_text(state.owner, sizeof state.owner, hf_slice(row.value.ptr + 2, row.value.len - 2));
        if (hf_stored_shard(s) != 0 && hf_store_get(s, ANCESTORS_KEY, &row))
            copy_text(state.ancestors, sizeof state.ancestors, row.value);
    }
    hf_store_select(s, before);
    (void)hf_store_enter(s, realm);
    return state;
}

static void put_state(struct hf_apply_ctx *cx, const struct hf_tier_state *state)
{
    uint8_t value[2 + HF_TIER_OWNER_BYTES] = {state->has_tier, state->has_adopted};
    unsigned before = hf_broker_enter(cx->store);
    size_t n = strlen(state->owner);

    memcpy(value + 2, state->owner, n);
    hf_store_put(cx->store, STATE_KEY,
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = cx->revision, .value = hf_slice(value, 2 + n)});
    if (hf_stored_shard(cx->store) != 0)
        hf_store_put(
            cx->store, ANCESTORS_KEY,
            &(struct hf_row){.type = HF_TYPE_STRING, .version = cx->revision, .value = hf_slice_str(state->ancestors)});
    hf_store_select(cx->store, before);
    hf_feed_broker(cx->feed, STATE_KEY);
}

static bool is_named_by(const char *owner, size_t n, const char *object)
{
    return strncmp(object, owner, n) == 0 && object[n] == '/';
}

bool hf_tier_has_written(const struct hf_tier_state *state, const char *owner, const char *object)
{
    size_t n = strcmp(state->owner, owner) == 0 ? strlen(state->ancestors) : 0;

    for (size_t at = 0; at + OWNER_DIGITS <= n; at += OWNER_DIGITS)
        if (is_named_by(state->ancestors + at, OWNER_DIGITS, object))
            return true;
    return is_named_by(owner, strlen(owner), object);
}

bool hf_tier_owns(const struct hf_tier_state *state, const char *owner, const char *object)
{
    return hf_tier_has_written(state, owner, object) || (state->has_adopted && strcmp(state->owner, owner) == 0);
}

static void set_owner(struct hf_tier_state *state, struct hf_slice owner)
{
    if (hf_slice_eq(owner, hf_slice_str(state->owner)))
        return;
    state->has_adopted = false;
    *state->ancestors = '\0';
    copy_text(state->owner, sizeof state->owner, owner);
}

/* ---- shards -------------------------------------------------------------------------------------- */

static struct hf_slice owner_of(const struct hf_map_shard *shard, char out[HF_TIER_OWNER_BYTES])
{
    hf_format_hex(out, shard->incarnation, sizeof shard->incarnation);
    return hf_slice_str(out);
}

/* R306. The objects that are abandoned already remain the parent's to delete. */
void hf_tier_become_child(struct hf_apply_ctx *cx)
{
    struct hf_tier_state state = hf_tier_state(cx->store);
    struct hf_map *map = *state.owner != '\0' ? hf_stored_map(cx->store) : NULL;
    char parent[HF_TIER_OWNER_BYTES];

    if (map != NULL && map->split.is_pending) {
        size_t n;

        set_owner(&state, owner_of(&map->shards[map->split.parent], parent));
        n = strlen(state.ancestors);
        copy_text(state.ancestors + n, sizeof state.ancestors - n, hf_slice_str(parent));
        (void)owner_of(&map->shards[map->n_shards], state.owner);
        put_state(cx, &state);
        hf_abandoned_clear(cx->store, cx->revision);
    }
    hf_free(map);
}

/* R307: the other side of a split would not know the new object, and may need the previous one. An object is named
 * OWNER/TOPIC-PARTITION-... */
static bool may_name(struct hf_store *s, const char *object)
{
    const char *slash = strchr(object, '/');
    unsigned before;
    struct topic t;
    uint32_t index;
    bool is_owned;

    if (hf_store_entered(s) != 0)
        return hf_slot_ownership(s, 0) == HF_OWNED;
    if (!hf_stored_is_sharded(s))
        return true;
    before = hf_broker_enter(s);
    is_owned = slash != NULL && partition_parse_name(s, hf_slice_str(slash + 1), &t, &index) &&
               partition_ownership(s, &t, index) == HF_OWNED;
    hf_store_select(s, before);
    return is_owned;
}

/* The announcement of a restored or recovered shard would undo an earlier adoption. */
static bool is_announced(struct hf_store *s, const struct hf_tier_state *state)
{
    struct hf_map *map = hf_stored_is_sharded(s) ? hf_stored_map(s) : NULL;
    uint32_t shard = hf_stored_shard(s);
    char owner[HF_TIER_OWNER_BYTES];
    bool is_current = map == NULL || (shard < map->n_shards &&
                                      hf_slice_eq(owner_of(&map->shards[shard], owner), hf_slice_str(state->owner)));

    hf_free(map);
    return is_current;
}

/* ---- the leader's commands ----------------------------------------------------------------------- */

static TOPIC_APPLY(apply_announce)
{
    while (has_more(in)) {
        struct hf_tier_state state = hf_tier_state(cx->store);

        set_owner(&state, hf_read_slice(in));
        state.has_tier = hf_read_u8(in) != 0;
        put_state(cx, &state);
    }
    hf_reply_ok(out);
}

static TOPIC_APPLY(apply_name)
{
    while (has_more(in)) {
        uint64_t id = hf_read_u64(in);
        char object[HF_SEGMENT_OBJECT_BYTES];

        copy_text(object, sizeof object, hf_read_slice(in));
        if (may_name(cx->store, object))
            hf_segment_name_object(cx->store, cx->revision, id, object);
    }
    hf_feed_broker(cx->feed, STATE_KEY);
    hf_reply_ok(out);
}

/* Reads a segment's id and object. Returns whether the segment has that object and is in this place. */
static bool read_segment(struct hf_store *s, struct hf_reader *in, enum hf_segment_place place, struct hf_segment *out)
{
    uint64_t id = hf_read_u64(in);
    struct hf_slice object = hf_read_slice(in);

    return hf_segment_get(s, id, out) && out->place == place && hf_slice_eq(object, hf_slice_str(out->object));
}

static TOPIC_APPLY(apply_uploaded)
{
    while (has_more(in)) {
        struct hf_segment file;
        bool is_current = read_segment(cx->store, in, HF_SEGMENT_UPLOADING, &file);
        uint64_t length = hf_read_u64(in);

        if (is_current && length == file.length)
            hf_segment_advance(cx->store, cx->records, cx->revision, file.id, HF_SEGMENT_UPLOADED);
    }
    hf_reply_ok(out);
}

static TOPIC_APPLY(apply_release)
{
    unsigned before = hf_broker_enter(cx->store);

    while (has_more(in)) {
        struct hf_segment file;
        bool is_current = read_segment(cx->store, in, HF_SEGMENT_UPLOADED, &file);
        uint64_t id = hf_read_u64(in), revision = hf_read_u64(in);
        struct topic t;

        if (is_current && topic_get_by_id(cx->store, id, &t) && t.revision == revision) {
            hf_segment_advance(cx->store, cx->records, cx->revision, file.id, HF_SEGMENT_REMOTE);
            topic_report_size(cx, &t);
        }
    }
    hf_store_select(cx->store, before);
    hf_reply_ok(out);
}

static TOPIC_APPLY(apply_forget)
{
    while (has_more(in)) {
        struct hf_abandoned_object object = {.since_ms = hf_payload_int64(in)};

        copy_text(object.name, sizeof object.name, hf_read_slice(in));
        hf_abandoned_remove(cx->store, cx->revision, &object);
    }
    hf_reply_ok(out);
}

/* ---- HF.TIER ------------------------------------------------------------------------------------- */

static TOPIC_APPLY(apply_adopt)
{
    struct hf_tier_state state = hf_tier_state(cx->store);

    (void)in;
    if (!state.has_tier) {
        hf_reply_error(out, "ERR the cluster has no tier: set tier-url on all nodes");
        return;
    }
    if (!is_announced(cx->store, &state)) {
        hf_reply_error(out, "TRYAGAIN nothing was executed: a shard has not recorded its new owner yet");
        return;
    }
    state.has_adopted = true;
    put_state(cx, &state);
    hf_reply_ok(out);
}

static TOPIC_READ(read_status)
{
    struct hf_tier_state state = hf_tier_state(cx->store);

    (void)args;
    hf_reply_map(out, 4);
    hf_reply_bulk_str(out, "configured");
    hf_reply_int(out, state.has_tier);
    hf_reply_bulk_str(out, "owner");
    hf_reply_bulk_str(out, state.owner);
    hf_reply_bulk_str(out, "adopted");
    hf_reply_int(out, state.has_adopted);
    hf_reply_bulk_str(out, "unused-objects");
    hf_reply_int(out, (int64_t)hf_abandoned_count(cx->store));
}

void hf_tier_reply_keys(struct hf_store *s, struct hf_reply *out)
{
    struct hf_tiered_use use;
    uint32_t n = 0;
    size_t mark;

    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "encrypted");
    hf_reply_int(out, hf_tiered_use_at(s, 0, &use));
    hf_reply_bulk_str(out, "keys");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint64_t rank = 0; hf_tiered_use_at(s, rank, &use); rank++) {
        if (use.n_objects + use.n_unused == 0)
            continue;
        hf_reply_map(out, 3);
        hf_reply_bulk_str(out, "id");
        hf_reply_bulk_str(out, use.id);
        hf_reply_bulk_str(out, "objects");
        hf_reply_int(out, (int64_t)use.n_objects);
        hf_reply_bulk_str(out, "unused-objects");
        hf_reply_int(out, (int64_t)use.n_unused);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static TOPIC_READ(read_keys)
{
    (void)args;
    hf_tier_reply_keys(cx->store, out);
}

static void reply_segments(struct hf_store *s, const struct partition *p, int64_t offset, struct hf_reply *out)
{
    static const char *const places[] = {"local", "uploading", "uploaded", "remote"};
    uint64_t first = part_rank(s, PART(p, PART_SEGMENTS), offset);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct hf_segment file;
    struct segment g;
    uint32_t n = 0;

    for (; n < SEGMENTS_LISTED && segment_at(s, p, first + n, &g) && hf_segment_get(s, g.id, &file); n++) {
        hf_reply_map(out, 5);
        hf_reply_bulk_str(out, "id");
        hf_reply_int(out, (int64_t)g.id);
        hf_reply_bulk_str(out, "last-offset");
        hf_reply_int(out, g.last);
        hf_reply_bulk_str(out, "bytes");
        hf_reply_int(out, (int64_t)file.length);
        hf_reply_bulk_str(out, "state");
        hf_reply_bulk_str(out, g.is_closed ? places[file.place] : "open");
        hf_reply_bulk_str(out, "object");
        hf_reply_bulk_str(out, file.object);
    }
    hf_reply_end(out, mark, n);
}

/* HF.TIER SEGMENTS topic partition [offset] */
static TOPIC_READ(read_segments)
{
    unsigned before = hf_broker_enter(cx->store);
    int64_t index, offset = 0;
    struct problem problem;
    struct partition p;
    struct topic t;

    if (args->n > 5)
        hf_reply_error(out, HF_ERR_SYNTAX);
    else if (!hf_arg_int64(args, 3, &index) || (args->n == 5 && (!hf_arg_int64(args, 4, &offset) || offset < 0)))
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    else if (!topic_require(cx->store, args->at[2], &t, &problem) ||
             !partition_require(cx->store, &t, index, &p, &problem))
        topic_reply_problem(out, &problem);
    else
        reply_segments(cx->store, &p, offset, out);
    hf_store_select(cx->store, before);
}

static void visit_segments(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)hf_broker_visit(inside, "topic:", args->at[2], HF_ACCESS_READ);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define PLAN(name, first, format)                                                                                      \
    static TOPIC_PLAN(name)                                                                                            \
    {                                                                                                                  \
        return plan_words(plan, args, first, format);                                                                  \
    }

PLAN(plan_announce, 1, "bf")
PLAN(plan_pairs, 1, "ib")
PLAN(plan_uploaded, 1, "ibi")
PLAN(plan_release, 1, "ibii")
PLAN(plan_adopt, 2, "b")

#define WRITES(op_, flags_, plan_, apply_)                                                                             \
    .op = (op_), .level = HF_LEVEL_TOPICS, .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | (flags_), .plan = (plan_),        \
    .apply = (apply_)
#define READS(read_)                   .level = HF_LEVEL_TOPICS, .flags = HF_CMD_READ, .read = (read_)
#define DOC(complexity, args, summary) HF_DOC(HF_GROUP_TOPIC, "0.3.0", complexity, args, summary)
#define INTERNAL(name_, arity_)        .name = (name_), .arity = (arity_), .doc.group = HF_GROUP_TOPIC

static const struct hf_command subcommands[] = {
    {.name = "hf.tier|status",
     .arity = 2,
     .level = HF_LEVEL_TOPICS,
     .flags = HF_CMD_READ | HF_CMD_EVERY_SHARD,
     .read = read_status,
     DOC("O(1)", "",
         "Returns a map: whether a tier is configured, the owner with which the names of new objects begin, whether "
         "the objects of other owners were adopted, the number of unused objects that remain to be deleted, and "
         "why a recent request of this node to the tier has failed.")},
    {.name = "hf.tier|keys",
     .arity = 2,
     .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI,
     .read = read_keys,
     HF_DOC(HF_GROUP_TOPIC, "0.7.0", "O(N) for N keys", "",
            "Returns a map for this node's shard: whether its tier is encrypted; the ID of each encryption key that "
            "objects need, with the numbers of used and unused objects; the key with which this node would encrypt "
            "(node-key; nil if it uploads nothing); and a key that it lacks (node-error).")},
    {.name = "hf.tier|segments",
     .arity = -4,
     READS(read_segments),
     .visit = visit_segments,
     .placing = &topic_placing_partition,
     DOC("O(N) for N segments returned", "topic:string partition:integer [offset:integer]",
         "Returns a map for each of up to 1000 segments of a partition, from an offset on: id, last offset, bytes, "
         "state (open, local, uploading, uploaded or remote) and the name of its object.")},
    {.name = "hf.tier|adopt",
     .arity = 2,
     .op = OP_TIER_ADOPT,
     .level = HF_LEVEL_TOPICS,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_EVERY_SHARD,
     .plan = plan_adopt,
     .apply = apply_adopt,
     .categories = HF_CATEGORY_ADMIN | HF_CATEGORY_DANGEROUS,
     .audit = {HF_AUDIT_TOPICS, 0, 0, 0, false},
     DOC("O(1)", "",
         "Allows a restored or recovered cluster to delete the objects that its predecessors wrote to the tier. Use "
         "it only if no other cluster needs them.")},
    HF_ROW_HELP("hf.tier", HF_GROUP_TOPIC),
    {.name = NULL},
};

const struct hf_command hf_tier_commands[] = {
    {.name = "hf.tier",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "",
         "Inspects and manages the tier, the object store for old records of topics.")},
    {.name = NULL},
};

const struct hf_command hf_tier_internal_commands[] = {
    {INTERNAL("_tier-announce", 3), WRITES(OP_TIER_ANNOUNCE, 0, plan_announce, apply_announce)},
    {INTERNAL("_tier-name", -3), WRITES(OP_TIER_NAME, HF_CMD_TENANT, plan_pairs, apply_name)},
    {INTERNAL("_tier-uploaded", -4), WRITES(OP_TIER_UPLOADED, HF_CMD_TENANT, plan_uploaded, apply_uploaded)},
    {INTERNAL("_tier-release", -5), WRITES(OP_TIER_RELEASE, HF_CMD_TENANT, plan_release, apply_release)},
    {INTERNAL("_tier-forget", -3), WRITES(OP_TIER_FORGET, 0, plan_pairs, apply_forget)},
    {.name = NULL},
};
