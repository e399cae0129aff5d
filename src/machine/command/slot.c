/* slot.c: see slot.h and placed.h. */
#include "command/slot.h"

#include "command/nest.h"
#include "command/ops.h"
#include "command/placed.h"
#include "command/realm.h"
#include "command/stored_map.h"

#include <string.h>

/* Planning refuses deeper commands. The wrappers of a whole request do not count towards its limit. */
#define DEPTH_MAX (HF_NEST_DEPTH_MAX + 4)

/* A claim has the slot plus 1 in these low bits, and the digest between them and HF_CLAIM_MARK. */
#define CLAIM_SLOT_BITS 15u

#define SHOWN_BYTES_MAX 64u /* of a name in an explanation */

/* Of a command and all its nested ones. */
struct findings {
    const struct hf_definitions *definitions; /* NULL = no topic exists */
    struct hf_choice choice;
    struct hf_slice name; /* of the last topic */
    struct hf_definition definition;
    uint64_t digest;
    enum hf_untagged untagged;
    int32_t explained_slot;
    struct hf_buf *explanation; /* NULL = not wanted */
    bool visits_all;            /* also the parts after a second slot */
    bool has_topics, is_undecided, has_key_slot, has_once;
};

struct search {
    int32_t slot;
    uint32_t depth;
    struct findings *findings;
};

int32_t hf_slot_join(int32_t a, int32_t b)
{
    if (a == HF_SLOT_ONE_SHARD || b == HF_SLOT_ONE_SHARD)
        return HF_SLOT_ONE_SHARD;
    if (a == HF_SLOT_ALL || b == HF_SLOT_ALL) /* the whole would have to be atomic */
        return HF_SLOT_SEVERAL;
    if (a == HF_SLOT_NONE || b == HF_SLOT_NONE)
        return a == HF_SLOT_NONE ? b : a;
    return a == b ? a : HF_SLOT_SEVERAL;
}

int32_t hf_prefix_slot(struct hf_slice prefix)
{
    return hf_has_hash_tag(prefix) ? (int32_t)hf_hash_slot(prefix) : HF_SLOT_SEVERAL;
}

static void explain(struct findings *t, int32_t slot, const char *kind, struct hf_slice name)
{
    if (slot == HF_SLOT_NONE || slot == t->explained_slot)
        return;
    hf_buf_printf(t->explanation, "%s%s", t->explained_slot != HF_SLOT_NONE ? " and " : "", kind);
    hf_buf_put(t->explanation, name.ptr, name.len < SHOWN_BYTES_MAX ? name.len : SHOWN_BYTES_MAX);
    t->explained_slot = slot;
}

/* Returns the slot, which the command has for another reason than a key or a topic. */
static int32_t own_slot(const struct hf_command *cmd, int32_t slot, struct findings *t)
{
    if (t->explanation)
        explain(t, slot, "command ", hf_slice_str(cmd->name));
    return slot;
}

static bool add(struct search *s, int32_t slot)
{
    s->slot = hf_slot_join(s->slot, slot);
    return s->slot >= HF_SLOT_NONE || s->findings->visits_all;
}

static bool add_key(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    struct search *s = data;
    enum hf_untagged untagged = s->findings->untagged;
    int32_t slot = is_prefix ? hf_effective_slot(hf_prefix_slot(key), untagged) : (int32_t)hf_key_slot(key, untagged);

    (void)access;
    s->findings->has_key_slot = true;
    if (s->findings->explanation)
        explain(s->findings, slot, is_prefix ? "prefix " : "key ", key);
    return add(s, slot);
}

static int32_t slot_at(const struct hf_command *cmd, const struct hf_args *args, uint32_t depth, struct findings *t);

static bool add_command(void *data, const struct hf_args *words)
{
    struct search *s = data;
    struct hf_reply none = {.discard = true};
    const struct hf_command *row;
    int32_t slot;

    if (words->n == 0 || s->depth == DEPTH_MAX)
        return true;
    row = hf_command_resolve_internal(words);
    if (row == NULL)
        row = hf_command_resolve(words, &none);
    if (row == NULL)
        return true;
    slot = slot_at(row, words, s->depth + 1, s->findings);
    s->findings->has_key_slot |= slot >= 0 && row->doc.group != HF_GROUP_TOPIC && !(row->flags & HF_CMD_WRAPS);
    return add(s, slot);
}

static int32_t keys_slot_at(const struct hf_command *cmd, const struct hf_args *args, uint32_t depth,
                            struct findings *t)
{
    struct search s = {cmd->flags & HF_CMD_COMMON ? own_slot(cmd, 0, t) : HF_SLOT_NONE, depth, t};

    for (uint32_t at = 0; hf_command_next_key(cmd, args, &at);)
        if (!add_key(&s, args->at[at], false, 0))
            return s.slot;
    /* What the rows of topics visit are names of permissions. */
    if (cmd->visit != NULL && cmd->doc.group != HF_GROUP_TOPIC && cmd->special != HF_SPECIAL_NODE)
        cmd->visit(args, &(struct hf_inside){.data = &s, .on_command = add_command, .on_key = add_key});
    /* A script that declares no keys can use those without a tag. */
    if (s.slot == HF_SLOT_NONE && t->untagged == HF_UNTAGGED_TOGETHER && cmd->doc.group == HF_GROUP_SCRIPTING &&
        hf_command_has_keys(cmd))
        return own_slot(cmd, 0, t);
    return s.slot;
}

/* The size of a tagged topic does not affect its slot. */
static uint64_t add_to_digest(uint64_t digest, struct hf_definition d)
{
    uint64_t parts[] = {d.id, (uint64_t)d.slot << 32 | (d.is_tagged ? 0 : d.n_partitions)};

    for (size_t i = 0; i < 2; i++) {
        digest = (digest + parts[i] + 1) * UINT64_C(0x9e3779b97f4a7c15);
        digest ^= digest >> 29;
    }
    return digest;
}

static int32_t topic_slot(const struct hf_command *cmd, const struct hf_args *args, struct findings *t)
{
    struct hf_slice name = args->at[cmd->placing->name_at];
    int32_t own = cmd->slot ? hf_effective_slot(cmd->slot(args), t->untagged) : HF_SLOT_NONE, slot;

    if (t->definitions != NULL && (!t->has_topics || !hf_slice_eq(name, t->name))) {
        t->name = name;
        t->definition = t->definitions->get(t->definitions->data, name);
        t->digest = add_to_digest(t->digest, t->definition);
    }
    t->has_topics = true;
    if (t->definition.id == 0)
        return own;
    slot = cmd->placing->slot(args, &t->definition, t->choice);
    if (t->definition.is_tagged)
        slot = hf_effective_slot(slot, t->untagged);
    if (t->explanation)
        explain(t, slot, "topic ", name);
    t->is_undecided |= slot == HF_SLOT_NONE;
    return own == HF_SLOT_NONE ? slot : hf_slot_join(own, slot);
}

/* A command with several slots began before the first split. Every shard has its result, and one owns the key. */
static int32_t slot_of_give_back(const struct hf_args *args, enum hf_untagged untagged)
{
    uint32_t skipped = args->n > 4 && hf_slice_is(args->at[2], HF_COMMAND_IN) ? 4 : 2;
    struct hf_args words = {.at = args->at + skipped, .n = args->n - skipped};
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = hf_command_resolve(&words, &none);
    int32_t slot = row != NULL && row->waits != NULL ? hf_command_slot(row, &words, untagged) : HF_SLOT_NONE;
    struct hf_carrier carrier;

    if (skipped == 4 && hf_carrier_parse(args->at[3], &carrier) && carrier.realm != 0)
        return (int32_t)hf_realm_slot(carrier.realm);
    return slot == HF_SLOT_SEVERAL ? HF_SLOT_ALL : slot;
}

static int32_t slot_at(const struct hf_command *cmd, const struct hf_args *args, uint32_t depth, struct findings *t)
{
    int32_t slot;

    if (cmd->flags & HF_CMD_ONE_SHARD)
        return own_slot(cmd, HF_SLOT_ONE_SHARD, t);
    if (cmd->flags & HF_CMD_EVERY_SHARD)
        return own_slot(cmd, HF_SLOT_ALL, t);
    if (cmd->placing)
        return topic_slot(cmd, args, t);
    if (cmd->op == HF_OP_GIVE_BACK)
        return slot_of_give_back(args, t->untagged);
    if (cmd->slot && (slot = cmd->slot(args)) != HF_SLOT_OF_KEYS)
        return own_slot(cmd, hf_effective_slot(slot, t->untagged), t);
    t->has_once |= cmd->op == HF_OP_ONCE;
    return keys_slot_at(cmd, args, depth, t);
}

/* A retry of HF.ONCE must reach the shard that has the reply, whichever node it is sent to. */
static int32_t final_slot(int32_t slot, const struct findings *t)
{
    return slot == HF_SLOT_NONE && t->has_once ? 0 : slot;
}

int32_t hf_command_slot(const struct hf_command *cmd, const struct hf_args *args, enum hf_untagged untagged)
{
    struct findings t = {.untagged = untagged};
    int32_t slot = slot_at(cmd, args, 0, &t);

    return t.has_topics && slot >= HF_SLOT_NONE ? HF_SLOT_TOPICS : final_slot(slot, &t);
}

bool hf_command_has_key_slot(const struct hf_command *cmd, const struct hf_args *args)
{
    struct findings t = {0};
    int32_t slot = slot_at(cmd, args, 0, &t);

    return t.has_key_slot || (slot >= 0 && cmd->doc.group != HF_GROUP_TOPIC && !(cmd->flags & HF_CMD_WRAPS));
}

/* ---- topics -------------------------------------------------------------------------------------- */

/* R511: the slot also depends on the choice for untagged keys. */
static uint64_t make_claim(int32_t slot, uint64_t digest, enum hf_untagged untagged)
{
    digest += untagged;
    return HF_CLAIM_MARK | ((digest << CLAIM_SLOT_BITS | (uint32_t)(slot + 1)) & (HF_CLAIM_MARK - 1));
}

int32_t hf_claim_slot(uint64_t claim)
{
    uint32_t n = (uint32_t)claim & ((1u << CLAIM_SLOT_BITS) - 1);

    return n <= HF_KEY_SLOTS ? (int32_t)n - 1 : HF_SLOT_NONE;
}

/* A record that may go to any partition follows the other parts of the command, so it needs a second pass. */
struct hf_placed hf_command_place(const struct hf_command *cmd, const struct hf_args *args,
                                  const struct hf_definitions *definitions, struct hf_choice choice,
                                  enum hf_untagged untagged)
{
    struct findings t = {.definitions = definitions, .choice = {choice.slot, 0}, .untagged = untagged};
    int32_t slot = slot_at(cmd, args, 0, &t);

    if (t.is_undecided && slot >= HF_SLOT_NONE) {
        t = (struct findings){
            .definitions = definitions, .choice = {slot >= 0 ? slot : choice.slot, choice.seed}, .untagged = untagged};
        slot = slot_at(cmd, args, 0, &t);
    }
    slot = final_slot(slot, &t);
    return (struct hf_placed){slot, slot >= HF_SLOT_NONE ? make_claim(slot, t.digest, untagged) : 0};
}

static struct hf_definition put_name(void *data, struct hf_slice name)
{
    hf_buf_put_slice(data, name);
    return (struct hf_definition){0};
}

void hf_command_list_topics(const struct hf_command *cmd, const struct hf_args *args, struct hf_buf *names)
{
    struct hf_definitions definitions = {names, put_name};
    struct findings t = {.definitions = &definitions, .visits_all = true};

    (void)slot_at(cmd, args, 0, &t);
}

/* This folder does not know the rows of topics. */
static struct hf_definition find_stored(void *data, struct hf_slice name)
{
    return hf_command_find(hf_slice_str("hf.produce"))->placing->find(data, name);
}

struct hf_definitions hf_stored_definitions(struct hf_store *s)
{
    return (struct hf_definitions){s, find_stored};
}

bool hf_claim_is_stale(struct hf_store *s, uint64_t claim, struct hf_slice names)
{
    uint64_t digest = 0;

    if (!hf_stored_is_sharded(s))
        return false;
    for (struct hf_reader in = hf_reader(names); hf_reader_left(&in) != 0 && !in.failed;)
        digest = add_to_digest(digest, find_stored(s, hf_read_slice(&in)));
    return claim != make_claim(hf_claim_slot(claim), digest, hf_stored_untagged(s));
}

bool hf_command_leaves_slot(const struct hf_command *cmd, const struct hf_args *args,
                            const struct hf_definitions *definitions, int32_t slot, enum hf_untagged untagged)
{
    int32_t used = hf_command_place(cmd, args, definitions, (struct hf_choice){slot, 1}, untagged).slot;

    return used != HF_SLOT_NONE && (used < 0 || used != slot);
}

void hf_command_explain_slot(const struct hf_command *cmd, const struct hf_args *args,
                             const struct hf_definitions *definitions, enum hf_untagged untagged, struct hf_buf *out)
{
    struct findings t = {.definitions = definitions,
                         .choice = {HF_SLOT_NONE, 1},
                         .untagged = untagged,
                         .explained_slot = HF_SLOT_NONE,
                         .explanation = out};

    (void)slot_at(cmd, args, 0, &t);
}
