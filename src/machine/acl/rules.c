/* rules.c: compiles the rules of a selector into a set of commands, using the command table of this release. */
#include "acl/internal.h"

#include "base/assert.h"
#include "base/mem.h"

#include <pthread.h>

#define SET_WORDS (ACL_COMMANDS_MAX / 64)

/* Derived from the command table once, because a node compiles the rules of all users when it starts. */
static struct {
    uint64_t all[SET_WORDS], of_category[HF_CATEGORIES][SET_WORDS];
    struct alias {
        uint16_t id, origin; /* stands_for */
        bool is_same_op;     /* so it must not evade a rule against its origin */
    } aliases[ACL_COMMANDS_MAX];
    uint32_t n_aliases;
} sets;

static void add_to(uint64_t *set, uint16_t id)
{
    set[id / 64] |= UINT64_C(1) << (id % 64);
}

static bool is_in(const uint64_t *set, uint16_t id)
{
    return set[id / 64] >> (id % 64) & 1;
}

/* A container that is in a category takes its subcommands with it. */
static void derive_sets(void)
{
    HF_ASSERT(hf_command_count() <= ACL_COMMANDS_MAX);
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);

        add_to(sets.all, id);
        if (row->stands_for != NULL) {
            const struct hf_command *origin = hf_command_find_full(hf_slice_str(row->stands_for));

            sets.aliases[sets.n_aliases++] = (struct alias){id, origin->id, row->op != 0 && row->op == origin->op};
        }
        for (unsigned i = 0; i < HF_CATEGORIES; i++) {
            if (!(row->categories >> i & 1))
                continue;
            add_to(sets.of_category[i], id);
            for (const struct hf_command *sub = row->subcommands; sub != NULL && sub->name != NULL; sub++)
                add_to(sets.of_category[i], sub->id);
        }
    }
}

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

static void change_category(struct acl_selector *s, uint32_t category, bool is_allowed)
{
    const uint64_t *set;

    if (category == 0)
        return;
    set = sets.of_category[__builtin_ctz(category)];
    for (unsigned i = 0; i < SET_WORDS; i++)
        s->commands[i] = is_allowed ? s->commands[i] | set[i] : s->commands[i] & ~set[i];
    for (uint32_t i = s->n_firsts; i-- > 0;)
        if (is_in(set, s->firsts[i].id))
            s->firsts[i] = s->firsts[--s->n_firsts];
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

void acl_selector_compile(struct acl_selector *s)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, derive_sets);
    memset(s->commands, s->begins_with_all ? 0xff : 0, sizeof s->commands);
    s->n_firsts = 0;
    for (uint32_t i = 0; i < s->rules.n; i++)
        apply_rule(s, acl_slice(&s->rules.at[i]));
    for (uint32_t i = 0; i < sets.n_aliases; i++)
        if (is_in(s->commands, sets.aliases[i].origin) || sets.aliases[i].is_same_op)
            set_bit(s, sets.aliases[i].id, is_in(s->commands, sets.aliases[i].origin));
    s->has_all_commands = true;
    for (unsigned i = 0; i < SET_WORDS; i++)
        s->has_all_commands = s->has_all_commands && (sets.all[i] & ~s->commands[i]) == 0;
}
