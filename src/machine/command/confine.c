/* confine.c: see confine.h. */
#include "command/confine.h"

#include "command/placed.h"
#include "command/stored_map.h"
#include "map/breakage.h"
#include "store/realms.h"

#define ORIGIN_BYTES_MAX 64u /* in an example */

static void begin(struct hf_confinement *c, enum hf_crossing what, struct hf_slice origin)
{
    c->what = what;
    c->origin = origin;
    c->is_enforced = hf_stored_has_shard_rules(c->store, &c->untagged);
    c->is_sharded = c->is_enforced && hf_stored_is_sharded(c->store);
    c->watched = c->is_sharded ? 1u << c->untagged : HF_BREAKS_ALWAYS;
    if (hf_store_entered(c->store) != 0)
        c->watched = 0;
}

void hf_confine_script(struct hf_confinement *c, const struct hf_slice *keys, uint32_t n_keys)
{
    begin(c, HF_CROSSING_SCRIPT, n_keys != 0 ? keys[0] : hf_slice_str("none"));
    for (unsigned u = 0; u < HF_UNTAGGED_CHOICES; u++) {
        c->slots[u] = n_keys == 0 && u == HF_UNTAGGED_TOGETHER ? 0 : HF_SLOT_NONE;
        for (uint32_t i = 0; (c->watched >> u & 1) && i < n_keys && c->slots[u] != HF_SLOT_SEVERAL; i++)
            c->slots[u] = hf_slot_join(c->slots[u], (int32_t)hf_key_slot(keys[i], (enum hf_untagged)u));
    }
    c->slot = c->slots[c->untagged];
}

void hf_confine_rows(struct hf_confinement *c, struct hf_slice database)
{
    int32_t slot = (int32_t)hf_hash_slot(database);

    begin(c, HF_CROSSING_TRIGGER, database);
    for (unsigned u = 0; u < HF_UNTAGGED_CHOICES; u++)
        c->slots[u] = hf_effective_slot(slot, (enum hf_untagged)u);
    c->slot = c->slots[c->untagged];
}

static bool leaves(const struct hf_confinement *c, const struct hf_command *cmd, const struct hf_args *args,
                   enum hf_untagged untagged)
{
    struct hf_definitions definitions;

    /* Most commands have just one key. */
    if (cmd->keys.first == 1 && args->n > 1 && !hf_command_may_cross_slots(cmd) && !cmd->slot && !cmd->placing &&
        !(cmd->flags & (HF_CMD_COMMON | HF_CMD_EVERY_SHARD)))
        return (int32_t)hf_key_slot(args->at[1], untagged) != c->slots[untagged];
    definitions = hf_stored_definitions(c->store);
    return hf_command_leaves_slot(cmd, args, &definitions, c->slots[untagged], untagged);
}

/* Only one node does this, so it must not use the store, which meters its work. */
static void record(const struct hf_confinement *c, const struct hf_command *cmd, const struct hf_args *args,
                   unsigned kind)
{
    const char *name = c->what == HF_CROSSING_SCRIPT ? "script" : "trigger";
    struct hf_slice user = c->user.len != 0 ? c->user : hf_slice_str("default");
    struct hf_examples *examples = hf_monitor_examples();
    struct hf_buf text = {0};

    if (kind >> c->untagged & 1)
        hf_monitor_count_crossing(c->what);
    if (c->is_sharded || examples == NULL || hf_examples_count(examples, name, kind, user))
        return;
    if (cmd->placing) {
        hf_buf_printf(&text, "topic ");
        hf_buf_put(&text, args->at[cmd->placing->name_at].ptr, args->at[cmd->placing->name_at].len);
    } else {
        hf_command_explain_slot(cmd, args, NULL, hf_breaks_choice(kind), &text);
    }
    hf_buf_printf(&text, " (%s: ", c->what == HF_CROSSING_SCRIPT ? "declared" : "database");
    hf_buf_put(&text, c->origin.ptr, c->origin.len < ORIGIN_BYTES_MAX ? c->origin.len : ORIGIN_BYTES_MAX);
    hf_buf_put_u8(&text, ')');
    hf_examples_note(examples, name, kind, user, hf_buf_slice(&text));
    hf_buf_free(&text);
}

void hf_confinement_check(struct hf_confinement *c, const struct hf_command *cmd, const struct hf_args *args)
{
    unsigned kind = 0;

    for (unsigned u = 0; u < HF_UNTAGGED_CHOICES; u++) {
        if (!(c->watched >> u & 1) || !leaves(c, cmd, args, (enum hf_untagged)u))
            continue;
        c->watched &= ~(1u << u);
        c->has_failed |= c->is_enforced && u == c->untagged;
        if (c->slots[u] != HF_SLOT_SEVERAL) /* otherwise the router has recorded its command */
            kind |= 1u << u;
    }
    if (kind != 0 && c->is_heard)
        record(c, cmd, args, kind);
}
