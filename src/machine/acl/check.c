/* check.c: permission checks for commands and subscriptions. A selector allows a command only if it allows all of the
 * command's keys and channels. The user needs one such selector. */
#include "acl/internal.h"
#include "acl/tenants.h"

#include "base/assert.h"
#include "base/util.h"
#include "command/subscription.h"
#include "command/timer_ops.h"

/* Of commands inside others, carriers included: plan refuses more. */
#define DEPTH_MAX 8u

/* ---- patterns ------------------------------------------------------------------------------------ */

static bool matches(const struct acl_text *pattern, struct hf_slice text)
{
    if (pattern->is_prefix)
        return text.len + 1 >= pattern->len && memcmp(pattern->ptr, text.ptr, pattern->len - 1) == 0;
    return hf_glob_match(acl_slice(pattern), text, false);
}

/* The pattern's last '*' takes what follows the prefix. */
bool acl_covers(const struct acl_text *pattern, struct hf_slice prefix)
{
    size_t i = 0;
    bool ends_in_star = false, is_in_class = false;

    for (; i < pattern->len; i++) {
        uint8_t c = pattern->ptr[i];

        ends_in_star = c == '*' && !is_in_class;
        if (c == '\\')
            i++;
        else if (c == '[')
            is_in_class = true;
        else if (c == ']')
            is_in_class = false;
    }
    return ends_in_star && matches(pattern, prefix);
}

/* The pattern of PSUBSCRIBE is allowed only if a rule has the same text. */
static bool equals(const struct acl_text *pattern, struct hf_slice text)
{
    return hf_slice_eq(acl_slice(pattern), text);
}

/* test: matches, acl_covers or equals. access: enum hf_access; 0 for kinds that do not distinguish reads from writes.
 */
static bool may_use(const struct acl_selector *s, struct hf_resource resource, unsigned access, acl_test *test)
{
    const struct acl_grant *g = &s->grants[resource.kind];

    if (g->has_all)
        return true;
    for (uint32_t i = 0; i < g->patterns.n; i++)
        if ((g->patterns.at[i].access & access) == access && test(&g->patterns.at[i], resource.name))
            return true;
    return false;
}

static bool may_use_key(const struct acl_selector *s, struct hf_slice key, bool is_prefix, unsigned access)
{
    return may_use(s, (struct hf_resource){HF_RESOURCE_KEY, key}, access, is_prefix ? acl_covers : matches);
}

static bool may_use_object(const struct acl_selector *s, struct hf_slice name, unsigned access, acl_test *test)
{
    const struct acl_grant *g = &s->grants[HF_RESOURCE_KEY];

    if (g->has_all)
        return true;
    for (uint32_t i = 0; i < g->patterns.n; i++)
        if ((g->patterns.at[i].access & access) == access && acl_test_object(&g->patterns.at[i], name, test))
            return true;
    return false;
}

/* Takes the arguments of hf_inside.on_key. */
static bool may_use_visited(const struct acl_selector *s, struct hf_slice name, bool is_prefix, unsigned access)
{
    if (access & HF_ACCESS_KEYSPACE)
        return may_use_key(s, name, is_prefix, access & ~HF_ACCESS_KEYSPACE);
    return may_use_object(s, name, access, is_prefix ? acl_covers : matches);
}

static bool may_use_channel(const struct acl_selector *s, struct hf_slice channel, bool is_pattern)
{
    return may_use(s, (struct hf_resource){HF_RESOURCE_CHANNEL, channel}, 0, is_pattern ? equals : matches);
}

/* ---- commands ------------------------------------------------------------------------------------ */

bool acl_is_same(struct hf_slice a, struct hf_slice b)
{
    uint8_t diff = 0;

    for (size_t i = 0; a.len == b.len && i < a.len; i++) {
        uint8_t c = a.ptr[i] >= 'A' && a.ptr[i] <= 'Z' ? a.ptr[i] | 0x20 : a.ptr[i];

        diff |= c ^ (b.ptr[i] >= 'A' && b.ptr[i] <= 'Z' ? b.ptr[i] | 0x20 : b.ptr[i]);
    }
    return a.len == b.len && diff == 0;
}

static bool may_run(const struct acl_selector *s, const struct hf_command *command, const struct hf_args *args)
{
    if (s->has_all_commands || command->flags & HF_CMD_NO_AUTH || command->id == UINT16_MAX ||
        s->commands[command->id / 64] >> (command->id % 64) & 1)
        return true;
    for (uint32_t i = 0; i < s->n_firsts && args->n > 1; i++)
        if (s->firsts[i].id == command->id && acl_is_same(s->firsts[i].arg, args->at[1]))
            return true;
    return false;
}

/* *at: the argument that is refused. */
static enum hf_acl_verdict check_channels(const struct acl_selector *s, const struct hf_command *command,
                                          const struct hf_args *args, uint32_t *at)
{
    uint32_t end = command->channels == HF_CHANNELS_ONE ? 2 : args->n;

    if (command->channels == HF_CHANNELS_LEFT || s->grants[HF_RESOURCE_CHANNEL].has_all)
        return HF_ACL_ALLOWED;
    for (uint32_t i = 1; i < end && i < args->n; i++) {
        if (!may_use_channel(s, args->at[i], command->channels == HF_CHANNELS_PATTERNS)) {
            *at = i;
            return HF_ACL_CHANNEL;
        }
    }
    return HF_ACL_ALLOWED;
}

struct odd_keys {
    const struct acl_selector *s;
    struct hf_slice refused;
    bool is_refused;
};

static bool check_odd_key(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    struct odd_keys *o = data;

    o->refused = key;
    o->is_refused = !may_use_visited(o->s, key, is_prefix, access);
    return !o->is_refused;
}

/* SQL.PAGES also needs the command for statements of its kind, so that rules such as `+@all -@write` deny it (R694).
 * Returns the row that the selector lacks, or NULL. */
static const struct hf_command *find_missing_sql(const struct acl_selector *s, const struct hf_command *command)
{
    const char *name = command->flags & HF_CMD_WRITE ? "sql.exec" : "sql.query";

    if (!(command->categories & HF_CATEGORY_DANGEROUS) || acl_may_run_named(s, name) ||
        acl_may_run_named(s, "sql.exec"))
        return NULL;
    return hf_command_find(hf_slice_str(name));
}

/* *at: the argument that is refused, 0 = `object` is. */
static enum hf_acl_verdict check_selector(const struct acl_selector *s, const struct hf_command *command,
                                          const struct hf_args *args, uint32_t *at, struct hf_slice *object)
{
    struct odd_keys odd = {.s = s};
    const struct hf_command *missing;

    *at = 0;
    if (!may_run(s, command, args)) {
        *object = hf_slice_str(command->name);
        return HF_ACL_COMMAND;
    }
    if ((command->flags & HF_CMD_SQL) && (missing = find_missing_sql(s, command)) != NULL) {
        *object = hf_slice_str(missing->name);
        return HF_ACL_COMMAND;
    }
    if (command->channels != HF_CHANNELS_NONE)
        return check_channels(s, command, args, at);
    if (s->grants[HF_RESOURCE_KEY].has_all)
        return HF_ACL_ALLOWED;
    for (uint32_t n = 0; hf_command_next_key(command, args, at); n++)
        if (!may_use_key(s, args->at[*at], false, hf_command_access(command, args, n)))
            return HF_ACL_KEY;
    if (command->visit == NULL)
        return HF_ACL_ALLOWED;
    command->visit(args, &(struct hf_inside){.data = &odd, .on_key = check_odd_key});
    *at = 0;
    *object = odd.refused;
    return odd.is_refused ? HF_ACL_KEY : HF_ACL_ALLOWED;
}

/* The command without those that stand inside it. */
static enum hf_acl_verdict check_outer(const struct hf_acl_user *u, const struct hf_command *command,
                                       const struct hf_args *args, struct hf_acl_refusal *refusal)
{
    uint32_t worst_at = 0, at;
    struct hf_slice object = {0};

    refusal->what = HF_ACL_ALLOWED;
    /* Of several refusals Redis tells the one that came furthest. */
    for (uint32_t i = 0; i < u->n; i++) {
        enum hf_acl_verdict verdict = check_selector(&u->selectors[i], command, args, &at, &object);

        if (verdict == HF_ACL_ALLOWED)
            return HF_ACL_ALLOWED;
        if (verdict < refusal->what || (verdict == refusal->what && at <= worst_at))
            continue;
        *refusal = (struct hf_acl_refusal){verdict, command, at != 0 ? args->at[at] : object};
        worst_at = at;
    }
    if (refusal->what == HF_ACL_COMMAND && (command->flags & HF_CMD_SQL))
        refusal->command = hf_command_find_full(refusal->object);
    return refusal->what;
}

/* ---- internal commands that stand for public ones ------------------------------------------------ */

/* One such command serves many topics or groups, so different selectors may allow its keys. key NULL: it has none. */
static enum hf_acl_verdict check_stand_in(const struct hf_acl_user *u, const struct hf_command *command,
                                          const struct hf_slice *key, bool is_prefix, unsigned access,
                                          struct hf_acl_refusal *refusal)
{
    static const struct hf_args no_args;
    const struct hf_command *row =
        command->stands_for ? hf_command_find_full(hf_slice_str(command->stands_for)) : command;

    HF_ASSERT(row != NULL);
    *refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, row, hf_slice_str(row->name)};
    for (uint32_t i = 0; u != NULL && i < u->n; i++) {
        if (!may_run(&u->selectors[i], row, &no_args))
            continue;
        if (key == NULL || may_use_visited(&u->selectors[i], *key, is_prefix, access))
            return refusal->what = HF_ACL_ALLOWED;
        *refusal = (struct hf_acl_refusal){HF_ACL_KEY, row, *key};
    }
    if (!is_prefix && acl_kafka_allows(u, command, key, access & ~HF_ACCESS_KEYSPACE))
        refusal->what = HF_ACL_ALLOWED;
    else if (key != NULL && acl_kafka_allows(u, command, NULL, 0))
        *refusal = (struct hf_acl_refusal){HF_ACL_KEY, row, *key};
    return refusal->what;
}

enum hf_acl_verdict hf_acl_check_key(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice key,
                                     unsigned access, struct hf_acl_refusal *refusal)
{
    return check_stand_in(u, command, &key, false, access, refusal);
}

struct stand_in {
    const struct hf_acl_user *u;
    const struct hf_command *command;
    struct hf_acl_refusal *refusal;
};

static bool check_key_of_stand_in(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    const struct stand_in *s = data;

    return check_stand_in(s->u, s->command, &key, is_prefix, access, s->refusal) == HF_ACL_ALLOWED;
}

static bool is_stand_in(const struct hf_command *command)
{
    return command->id == UINT16_MAX && (command->stands_for != NULL || command->doc.group == HF_GROUP_TOPIC);
}

static enum hf_acl_verdict check_keys_of_stand_in(struct stand_in s, const struct hf_args *args)
{
    if (check_stand_in(s.u, s.command, NULL, false, 0, s.refusal) == HF_ACL_ALLOWED && s.command->visit != NULL)
        s.command->visit(args, &(struct hf_inside){.data = &s, .on_key = check_key_of_stand_in});
    return s.refusal->what;
}

/* ---- nested commands ----------------------------------------------------------------------------- */

struct inner {
    const struct hf_acl_user *u;
    struct hf_acl_refusal *refusal;
    uint32_t depth;
    enum hf_acl_verdict verdict;
};

static enum hf_acl_verdict check(const struct hf_acl_user *u, const struct hf_command *command,
                                 const struct hf_args *args, uint32_t depth, struct hf_acl_refusal *refusal);

static const struct hf_command *resolve_inner(const struct hf_args *words)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = words->n != 0 ? hf_command_resolve_internal(words) : NULL;

    return row == NULL && words->n != 0 ? hf_command_resolve(words, &none) : row;
}

static bool check_inner(void *data, const struct hf_args *words)
{
    struct inner *in = data;
    const struct hf_command *row = resolve_inner(words);

    if (row != NULL) /* else plan refuses it */
        in->verdict = check(in->u, row, words, in->depth + 1, in->refusal);
    return in->verdict == HF_ACL_ALLOWED;
}

static enum hf_acl_verdict check(const struct hf_acl_user *u, const struct hf_command *command,
                                 const struct hf_args *args, uint32_t depth, struct hf_acl_refusal *refusal)
{
    struct inner inner = {.u = u, .refusal = refusal, .depth = depth};

    if (depth > DEPTH_MAX) {
        *refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, command, hf_slice_str(command->name)};
        return HF_ACL_COMMAND;
    }
    if (is_stand_in(command))
        return check_keys_of_stand_in((struct stand_in){u, command, refusal}, args);
    inner.verdict = check_outer(u, command, args, refusal);
    if (inner.verdict == HF_ACL_ALLOWED && command->visit != NULL)
        command->visit(args, &(struct hf_inside){.data = &inner, .on_command = check_inner});
    return inner.verdict;
}

enum hf_acl_verdict hf_acl_check(const struct hf_acl_user *u, const struct hf_command *command,
                                 const struct hf_args *args, struct hf_acl_refusal *refusal)
{
    return check(u, command, args, 0, refusal);
}

bool hf_acl_user_may_all(const struct hf_acl_user *u)
{
    bool may_all = false;

    for (uint32_t i = 0; i < u->n && !may_all; i++) {
        may_all = u->selectors[i].has_all_commands;
        for (unsigned kind = 0; kind < HF_RESOURCE_KINDS; kind++)
            may_all = may_all && u->selectors[i].grants[kind].has_all;
    }
    return may_all;
}

void hf_acl_refuse(struct hf_slice user_name, const struct hf_acl_refusal *refusal, struct hf_reply *out)
{
    switch (refusal->what) {
    case HF_ACL_ALLOWED:
        break;
    case HF_ACL_COMMAND:
        hf_reply_errorf(out, "NOPERM User %.*s has no permissions to run the '%s' command", (int)user_name.len,
                        (const char *)user_name.ptr, refusal->command->name);
        break;
    case HF_ACL_KEY:
        hf_reply_error(out, "NOPERM No permissions to access a key");
        break;
    case HF_ACL_CHANNEL:
        hf_reply_error(out, "NOPERM No permissions to access a channel");
        break;
    }
}

/* ---- commands in a realm ------------------------------------------------------------------------- */

struct in_realm {
    bool is_bound;
    uint32_t depth;
    const struct hf_command *refused;
};

/* Imports, exports and similar commands run in a realm only for an operator. */
static bool is_for_operators(const struct hf_command *row)
{
    return (row->flags & HF_CMD_ADMIN) && (row->doc.group == HF_GROUP_SQL || row->doc.group == HF_GROUP_HOLDFAST);
}

static bool check_inner_in_realm(void *data, const struct hf_args *words);

static bool check_in_realm(struct in_realm *in, const struct hf_command *row, const struct hf_args *args)
{
    if (!(row->flags & HF_CMD_TENANT) || (in->is_bound && is_for_operators(row)) || in->depth > DEPTH_MAX) {
        in->refused = row;
    } else if (row->visit != NULL && !is_stand_in(row)) {
        in->depth++;
        row->visit(args, &(struct hf_inside){.data = in, .on_command = check_inner_in_realm});
        in->depth--;
    }
    return in->refused == NULL;
}

static bool check_inner_in_realm(void *data, const struct hf_args *words)
{
    const struct hf_command *row = resolve_inner(words);

    return row == NULL || check_in_realm(data, row, words);
}

bool acl_suits_realm(const struct hf_command *command, const struct hf_args *args, bool is_bound,
                     struct hf_acl_refusal *refusal)
{
    struct in_realm in = {.is_bound = is_bound};

    if (!check_in_realm(&in, command, args) && refusal != NULL)
        *refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, in.refused, hf_slice_str(in.refused->name)};
    return in.refused == NULL;
}

bool hf_tenants_allow(const struct hf_command *command, const struct hf_args *args, struct hf_acl_refusal *refusal)
{
    return acl_suits_realm(command, args, false, refusal);
}

/* ---- keys that a command does not name ----------------------------------------------------------- */

bool hf_acl_reaches_all(const struct hf_acl_user *u, const struct hf_command *command, const char *prefix)
{
    static const struct hf_args no_args;

    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++)
        if (may_run(s, command, &no_args) &&
            may_use_object(s, hf_slice_str(prefix), acl_access_of(command), acl_covers))
            return true;
    return false;
}

enum hf_acl_verdict hf_acl_check_request(const struct hf_acl_user *u, const struct hf_command *command,
                                         const struct hf_args *args, struct hf_acl_refusal *refusal)
{
    const uint32_t both = HF_CATEGORY_ADMIN | HF_CATEGORY_WRITE;
    enum hf_acl_verdict verdict = check(u, command, args, 0, refusal);
    bool is_topic = command->doc.group == HF_GROUP_TOPIC;

    if (u->tenant != NULL && !acl_suits_realm(command, args, true, refusal))
        return HF_ACL_COMMAND;
    /* It stores a command that runs as any user, and `+hf.timer` must not grant that. */
    if (command->op == HF_OP_TIMER_RESTORE && !hf_acl_user_may_all(u)) {
        *refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, command, hf_slice_str(command->name)};
        return HF_ACL_COMMAND;
    }
    if (verdict != HF_ACL_ALLOWED || (command->categories & both) != both || command->id == UINT16_MAX ||
        (is_topic ? command->visit != NULL : command->doc.group != HF_GROUP_HOLDFAST) ||
        hf_acl_reaches_all(u, command, is_topic ? "topic:" : ""))
        return verdict;
    *refusal = (struct hf_acl_refusal){HF_ACL_KEY, command, hf_slice_str(is_topic ? "topic:*" : "*")};
    return HF_ACL_KEY;
}

bool acl_reaches(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice key, unsigned access,
                 size_t *prefix_len)
{
    static const struct hf_args no_args;

    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++) {
        const struct acl_grant *g = &s->grants[HF_RESOURCE_KEY];

        if (!may_run(s, command, &no_args))
            continue;
        if (g->has_all)
            return true;
        for (uint32_t i = 0; i < g->patterns.n; i++) {
            const struct acl_text *pattern = &g->patterns.at[i];

            if ((pattern->access & access) != access || !matches(pattern, key))
                continue;
            if (pattern->is_prefix)
                *prefix_len = pattern->len - 1;
            return true;
        }
    }
    return false;
}

bool acl_reaches_object(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice name)
{
    static const struct hf_args no_args;

    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++)
        if (may_run(s, command, &no_args) && may_use_object(s, name, 0, matches))
            return true;
    return false;
}

static bool is_special(struct hf_slice pattern, size_t i)
{
    return i < pattern.len && strchr("*?[\\", pattern.ptr[i]) != NULL;
}

static bool may_overlap(const struct acl_text *pattern, struct hf_slice other)
{
    for (size_t i = 0; !is_special(acl_slice(pattern), i) && !is_special(other, i); i++) {
        if (i == pattern->len || i == other.len)
            return pattern->len == other.len;
        if (pattern->ptr[i] != other.ptr[i])
            return false;
    }
    return true;
}

static bool reaches_some(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice pattern)
{
    static const struct hf_args no_args;

    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++)
        if (may_run(s, command, &no_args) &&
            may_use(s, (struct hf_resource){HF_RESOURCE_KEY, pattern}, acl_access_of(command), may_overlap))
            return true;
    return false;
}

bool acl_are_separate(const struct hf_acl_user *owner, const struct hf_acl_user *u, const struct hf_command *command)
{
    bool has_keys = false;

    for (const struct acl_selector *s = owner->selectors; s < owner->selectors + owner->n; s++) {
        const struct acl_grant *g = &s->grants[HF_RESOURCE_KEY];

        if (!acl_may_run_named(s, "hf.lease|attach") && !acl_may_run_named(s, "hf.lock"))
            continue;
        if (g->has_all)
            return false;
        for (uint32_t i = 0; i < g->patterns.n; i++) {
            if (!(g->patterns.at[i].access & HF_ACCESS_WRITE))
                continue;
            if (reaches_some(u, command, acl_slice(&g->patterns.at[i])))
                return false;
            has_keys = true;
        }
    }
    return has_keys;
}

/* ---- SQL tables ---------------------------------------------------------------------------------- */

static bool matches_any_case(const struct acl_text *pattern, struct hf_slice text)
{
    return hf_glob_match(acl_slice(pattern), text, true);
}

/* The same for "{DATABASE}:...". acl_test_object compares the database, except below HF_LEVEL_PREFIXES. There, some
 * head of the pattern must match it exactly, and a star at its end may also continue in the rest. */
static bool matches_in_database(const struct acl_text *pattern, struct hf_slice text)
{
    bool is_match = matches_any_case(pattern, text);
    size_t len;

    if (!is_match || !pattern->is_unconfined)
        return is_match;
    len = (size_t)((const uint8_t *)memchr(text.ptr, '}', text.len) - text.ptr) + 1;
    for (uint32_t n = 1; n <= pattern->len; n++) {
        uint32_t rest = n - (pattern->ptr[n - 1] == '*');

        if (hf_glob_match(hf_slice(pattern->ptr, n), hf_slice(text.ptr, len), false) &&
            hf_glob_match(hf_slice(pattern->ptr + rest, pattern->len - rest), hf_slice(text.ptr + len, text.len - len),
                          true))
            return true;
    }
    return false;
}

bool acl_may_run_named(const struct acl_selector *s, const char *name)
{
    static const struct hf_args no_args;
    const struct hf_command *row = hf_command_find_full(hf_slice_str(name));

    return row != NULL && may_run(s, row, &no_args);
}

static bool may_use_in_database(const struct hf_acl_user *u, struct hf_slice database, const char *kind,
                                const char *name, unsigned access)
{
    bool is_named = database.len != 0 && !hf_slice_eq(database, hf_slice_str("default")), may = false;
    acl_test *test = name == NULL ? acl_covers : is_named ? matches_in_database : matches_any_case;
    struct hf_buf key = {0};

    if (is_named)
        hf_buf_printf(&key, "{%.*s}:", (int)database.len, (const char *)database.ptr);
    hf_buf_printf(&key, "%s:%s", kind, name != NULL ? name : "");
    for (uint32_t i = 0; u != NULL && i < u->n && !may; i++) {
        const struct acl_selector *s = &u->selectors[i];

        may = (acl_may_run_named(s, "sql.exec") || (access == HF_ACCESS_READ && acl_may_run_named(s, "sql.query"))) &&
              may_use_object(s, hf_buf_slice(&key), access, test);
    }
    hf_buf_free(&key);
    return may;
}

bool hf_acl_may_use_table(const struct hf_acl_user *u, struct hf_slice database, const char *table,
                          enum hf_sql_access access)
{
    static const struct {
        const char *kind;
        unsigned access;
    } needs[] = {[HF_SQL_ACCESS_READ] = {"table", HF_ACCESS_READ},
                 [HF_SQL_ACCESS_WRITE] = {"table", HF_ACCESS_WRITE},
                 [HF_SQL_ACCESS_SCHEMA] = {"schema", HF_ACCESS_WRITE},
                 [HF_SQL_ACCESS_READING_CALL] = {"function", HF_ACCESS_READ},
                 [HF_SQL_ACCESS_WRITING_CALL] = {"function", HF_ACCESS_WRITE}};

    if (access == HF_SQL_ACCESS_ALL)
        return may_use_in_database(u, database, "table", NULL, HF_ACCESS_READ | HF_ACCESS_WRITE) &&
               may_use_in_database(u, database, "schema", NULL, HF_ACCESS_WRITE);
    return may_use_in_database(u, database, needs[access].kind, table, needs[access].access);
}

/* ---- some objects of a kind ---------------------------------------------------------------------- */

/* The part of a pattern that can be needed to match the prefix of a kind. */
#define PATTERN_HEAD_MAX 256u

static bool matches_some(const struct acl_text *pattern, struct hf_slice prefix, bool ignores_case)
{
    for (uint32_t n = 1; n <= pattern->len && n <= PATTERN_HEAD_MAX; n++)
        if (prefix.len == 0 || ((n < pattern->len || pattern->ptr[n - 1] == '*') &&
                                hf_glob_match(hf_slice(pattern->ptr, n), prefix, ignores_case)))
            return true;
    return false;
}

bool acl_matches_some(const struct acl_text *pattern, struct hf_slice prefix)
{
    return matches_some(pattern, prefix, false);
}

bool acl_matches_some_in_any_case(const struct acl_text *pattern, struct hf_slice prefix)
{
    return matches_some(pattern, prefix, true);
}

bool acl_may_write_some(const struct hf_acl_user *u, const struct hf_command *command, const char *prefix)
{
    static const struct hf_args no_args;
    acl_test *test = command->doc.group == HF_GROUP_SQL ? acl_matches_some_in_any_case : acl_matches_some;
    struct hf_slice name = hf_slice_str(prefix);

    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++)
        if (may_run(s, command, &no_args) &&
            (strchr(prefix, ':') != NULL
                 ? may_use_object(s, name, HF_ACCESS_WRITE, test)
                 : may_use(s, (struct hf_resource){HF_RESOURCE_KEY, name}, HF_ACCESS_WRITE, test)))
            return true;
    return false;
}

/* ---- subscriptions ------------------------------------------------------------------------------- */

bool hf_acl_may_read(const struct hf_acl_user *u, struct hf_slice key)
{
    for (uint32_t i = 0; i < u->n; i++)
        if (may_use_key(&u->selectors[i], key, false, HF_ACCESS_READ))
            return true;
    return false;
}

bool hf_acl_may_read_object(const struct hf_acl_user *u, struct hf_slice name)
{
    for (uint32_t i = 0; i < u->n; i++)
        if (may_use_object(&u->selectors[i], name, HF_ACCESS_READ, matches))
            return true;
    return false;
}

bool hf_acl_may_listen(const struct hf_acl_user *u, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_slice key = name.len != 0 ? hf_slice(name.ptr + 1, name.len - 1) : name;

    for (uint32_t i = 0; i < u->n; i++) {
        const struct acl_selector *s = &u->selectors[i];
        bool may = false;

        switch (kind) {
        case HF_SUBSCRIPTION_CHANNEL:
        case HF_SUBSCRIPTION_SHARD:
            may = may_use_channel(s, name, false);
            break;
        case HF_SUBSCRIPTION_PATTERN:
            may = may_use_channel(s, name, true);
            break;
        case HF_SUBSCRIPTION_KEY:
        case HF_SUBSCRIPTION_PREFIX:
            may = may_use_key(s, key, kind == HF_SUBSCRIPTION_PREFIX, HF_ACCESS_READ);
            break;
        case HF_SUBSCRIPTION_KINDS:
            break;
        }
        if (may)
            return true;
    }
    return false;
}
