/* rules.c: compiles the rules of a selector into a set of commands, using the command table of this release. */
#include "acl/internal.h"

#include "base/assert.h"
#include "base/mem.h"

static void set_bit(struct acl_selector *s, uint16_t id, bool is_allowed)
{
    uint64_t bit = UINT64_C(1) << (id % 64);

    if (is_allowed)
        s->commands[id / 64] |= bit;
    else
        s->commands[id / 64] &= ~bit;
}

/* What is said of a command holds for it with all first arguments. */
static void change(struct acl_selector *s, const struct hf_command *row, bool is_allowed)
{
    set_bit(s, row->id, is_allowed);
    for (uint32_t i = s->n_firsts; i-- > 0;)
        if (s->firsts[i].id == row->id)
            s->firsts[i] = s->firsts[--s->n_firsts];
}

static void change_with_subcommands(struct acl_selector *s, const struct hf_command *row, bool is_allowed)
{
    change(s, row, is_allowed);
    for (const struct hf_command *sub = row->subcommands; sub != NULL && sub->name != NULL; sub++)
        change(s, sub, is_allowed);
}

/* A container that is in a category takes its subcommands with it. */
static void change_category(struct acl_selector *s, uint32_t category, bool is_allowed)
{
    for (uint16_t id = 0; id < hf_command_count() && category != 0; id++) {
        const struct hf_command *row = hf_command_at(id);

        if (row->categories & category)
            change_with_subcommands(s, row, is_allowed);
    }
}

static void add_first(struct acl_selector *s, const struct hf_command *row, struct hf_slice arg)
{
    s->firsts = hf_realloc(s->firsts, (s->n_firsts + 1) * sizeof s->firsts[0]);
    s->firsts[s->n_firsts++] = (struct acl_first){.id = row->id, .arg = arg};
}

static void apply_rule(struct acl_selector *s, struct hf_slice rule)
{
    bool is_allowed = rule.ptr[0] == '+';
    struct hf_slice name = hf_slice(rule.ptr + 1, rule.len - 1);
    const uint8_t *bar = memchr(name.ptr, '|', name.len);
    const struct hf_command *row;

    if (name.ptr[0] == '@') {
        change_category(s, hf_category_find(hf_slice(name.ptr + 1, name.len - 1)), is_allowed);
        return;
    }
    row = hf_command_find_full(name);
    if (row != NULL) {
        change_with_subcommands(s, row, is_allowed);
        return;
    }
    /* Not a subcommand: a first argument. Or what another release knows, which grants nothing here. */
    row = bar != NULL && is_allowed ? hf_command_find(hf_slice(name.ptr, (size_t)(bar - name.ptr))) : NULL;
    if (row != NULL && row->subcommands == NULL)
        add_first(s, row, hf_slice(bar + 1, (size_t)(name.ptr + name.len - bar) - 1));
}

static bool has_bit(const struct acl_selector *s, uint16_t id)
{
    return s->commands[id / 64] >> (id % 64) & 1;
}

void acl_selector_compile(struct acl_selector *s)
{
    HF_ASSERT(hf_command_count() <= ACL_COMMANDS_MAX);
    memset(s->commands, s->begins_with_all ? 0xff : 0, sizeof s->commands);
    s->n_firsts = 0;
    for (uint32_t i = 0; i < s->rules.n; i++)
        apply_rule(s, acl_slice(&s->rules.at[i]));
    s->has_all_commands = true;
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const char *origin = hf_command_at(id)->stands_for;

        if (origin != NULL && has_bit(s, hf_command_find_full(hf_slice_str(origin))->id))
            set_bit(s, id, true);
        s->has_all_commands = s->has_all_commands && has_bit(s, id);
    }
}
