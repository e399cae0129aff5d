/* introspect.c: COMMAND and its subcommands, which return the command table in the format of Redis. */
#include "command/args.h"
#include "command/doc.h"
#include "command/redis.h"
#include "local/rows.h"

#include "base/assert.h"
#include "base/util.h"
#include "command/local_ops.h"

#include <stdio.h>

/* ---- words about a row: Redis' own, or derived for commands that only Holdfast has ------------------ */

#define WORDS_MAX 160

static const struct {
    uint32_t flag;
    const char *word;
} flag_words[] = {
    {HF_CMD_WRITE, "write"},     {HF_CMD_DENYOOM, "denyoom"}, {HF_CMD_ADMIN, "admin"}, {HF_CMD_LOADING, "stale"},
    {HF_CMD_LOADING, "loading"}, {HF_CMD_NO_AUTH, "no_auth"}, {HF_CMD_FAST, "fast"},   {HF_CMD_NO_MULTI, "no_multi"},
};

/* Takes the first word off a text of words with a space between them; false at its end. */
static bool next_word(const char **text, struct hf_slice *word)
{
    size_t n = strcspn(*text, " ");

    *word = hf_slice(*text, n);
    *text += n + ((*text)[n] == ' ');
    return n != 0;
}

static void add_word(char words[WORDS_MAX], const char *word)
{
    size_t n = strlen(words);

    HF_ASSERT(n + strlen(word) + 2 <= WORDS_MAX);
    snprintf(words + n, WORDS_MAX - n, "%s%s", n > 0 ? " " : "", word);
}

static void put_words(struct hf_reply *out, const char *words)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_SET);
    struct hf_slice word;
    char text[32];
    uint32_t n = 0;

    for (; next_word(&words, &word); n++) {
        snprintf(text, sizeof(text), "%.*s", (int)word.len, (const char *)word.ptr);
        hf_reply_status(out, text);
    }
    hf_reply_end(out, mark, n);
}

static void put_categories(struct hf_reply *out, uint32_t categories)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_SET);
    char text[32];
    uint32_t n = 0;

    for (unsigned i = 0; i < HF_CATEGORIES; i++) {
        if (!(categories >> i & 1))
            continue;
        snprintf(text, sizeof(text), "@%s", hf_category_name(i));
        hf_reply_status(out, text);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static bool is_readonly(const struct hf_command *row)
{
    return (row->flags & HF_CMD_READ) && !(row->flags & HF_CMD_NOGATE);
}

/* Into `words` unless Redis has some. */
static const char *flags_of(const struct hf_command *row, char words[WORDS_MAX])
{
    const struct hf_redis_row *redis = hf_redis_row_of(row->name);

    if (redis != NULL)
        return redis->flags;
    words[0] = '\0';
    if (is_readonly(row))
        add_word(words, "readonly");
    for (size_t i = 0; i < sizeof(flag_words) / sizeof(flag_words[0]); i++) {
        if (row->flags & flag_words[i].flag)
            add_word(words, flag_words[i].word);
    }
    return words;
}

static const char *group_word(enum hf_command_group group)
{
    switch (group) {
    case HF_GROUP_CONNECTION:
        return "connection";
    case HF_GROUP_GENERIC:
        return "generic";
    case HF_GROUP_STRING:
        return "string";
    case HF_GROUP_HASH:
        return "hash";
    case HF_GROUP_LIST:
        return "list";
    case HF_GROUP_SET:
        return "set";
    case HF_GROUP_SORTED_SET:
        return "sorted-set";
    case HF_GROUP_BITMAP:
        return "bitmap";
    case HF_GROUP_HYPERLOGLOG:
        return "hyperloglog";
    case HF_GROUP_GEO:
        return "geo";
    case HF_GROUP_STREAM:
        return "stream";
    case HF_GROUP_PUBSUB:
        return "pubsub";
    case HF_GROUP_SERVER:
        return "server";
    case HF_GROUP_CLUSTER:
        return "cluster";
    case HF_GROUP_TRANSACTIONS:
        return "transactions";
    case HF_GROUP_SCRIPTING:
        return "scripting";
    case HF_GROUP_HOLDFAST:
    case HF_GROUP_SQL:
        return "holdfast";
    case HF_GROUP_TOPIC:
        return "topic";
    }
    HF_UNREACHABLE();
}

/* Which key it is does not follow from its place (redis.h). */
static bool is_by_word(const char *flags)
{
    return flags[0] == '?' || strncmp(flags, "STORE", 5) == 0;
}

/* The head of one of the two parts of a specification; a map of n pairs follows. */
static void put_part(struct hf_reply *out, const char *part, const char *type, uint32_t n)
{
    hf_reply_bulk_str(out, part);
    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "type");
    hf_reply_bulk_str(out, type);
    hf_reply_bulk_str(out, "spec");
    hf_reply_map(out, n);
}

static void put_figure(struct hf_reply *out, const char *name, int64_t v)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, v);
}

static void put_flags(struct hf_reply *out, const char *flags)
{
    hf_reply_map(out, 3);
    hf_reply_bulk_str(out, "flags");
    put_words(out, flags);
}

/* last: from the first one on, or from the end when negative. limit 2: half of them are keys. */
static void put_range(struct hf_reply *out, int32_t last, int32_t step, int32_t limit)
{
    put_part(out, "find_keys", "range", 3);
    put_figure(out, "lastkey", last);
    put_figure(out, "keystep", step);
    put_figure(out, "limit", limit);
}

static void put_key_spec(struct hf_reply *out, const char *flags, int32_t first, int32_t last, int32_t step)
{
    put_flags(out, flags);
    put_part(out, "begin_search", "index", 1);
    put_figure(out, "index", first);
    put_range(out, last < 0 ? last : last - first, step, 0);
}

static void put_counted_keys(struct hf_reply *out, const char *flags, const struct hf_command *row)
{
    put_flags(out, flags);
    put_part(out, "begin_search", "index", 1);
    put_figure(out, "index", row->keys.count_at);
    put_part(out, "find_keys", "keynum", 3);
    put_figure(out, "keynumidx", 0);
    put_figure(out, "firstkey", 1);
    put_figure(out, "keystep", row->keys.step != 0 ? row->keys.step : 1);
}

static void put_streams(struct hf_reply *out, const char *flags, const struct hf_command *row)
{
    put_flags(out, flags);
    put_part(out, "begin_search", "keyword", 2);
    hf_reply_bulk_str(out, "keyword");
    hf_reply_bulk_str(out, "STREAMS");
    put_figure(out, "startfrom", row->keys.streams_from);
    put_range(out, -1, 1, 2);
}

/* One that begins with "? " or with the word that stands before the key (redis.h). */
static void put_key_by_word(struct hf_reply *out, const struct hf_command *row, const char *text)
{
    size_t n = strcspn(text, " ");

    put_flags(out, text + n + 1);
    if (text[0] == '?') {
        put_part(out, "begin_search", "unknown", 0);
        put_part(out, "find_keys", "unknown", 0);
        return;
    }
    put_part(out, "begin_search", "keyword", 2);
    hf_reply_bulk_str(out, "keyword");
    hf_reply_bulk(out, hf_slice(text, n));
    put_figure(out, "startfrom", row->keys.store_from);
    put_range(out, 0, 1, 0);
}

/* One for all keys, or several where some have a part of their own (COPY). */
static void put_key_specs(struct hf_reply *out, const struct hf_command *row)
{
    const struct hf_redis_row *redis = hf_redis_row_of(row->name);
    const char *const *keys = redis != NULL ? redis->keys : NULL;
    int32_t first = row->keys.first, last = row->keys.last;
    uint32_t n = 1;

    if (!hf_command_has_keys(row)) {
        hf_reply_set(out, 0);
        return;
    }
    while (keys != NULL && n < HF_REDIS_KEYS_MAX && keys[n] != NULL)
        n++;
    hf_reply_set(out, n);
    if (row->keys.streams_from != 0)
        put_streams(out, hf_command_key_flags(row, NULL, 0), row);
    else if (first == 0)
        put_counted_keys(out, hf_command_key_flags(row, NULL, 0), row);
    else
        put_key_spec(out, hf_command_key_flags(row, NULL, 0), first, n > 1 ? first : last, n > 1 ? 1 : row->keys.step);
    for (uint32_t i = 1; i < n; i++) {
        if (is_by_word(keys[i]))
            put_key_by_word(out, row, keys[i]);
        else if (row->keys.count_at != 0)
            put_counted_keys(out, keys[i], row);
        else
            put_key_spec(out, keys[i], first + 1, last < 0 ? last : first + 1, 1);
    }
}

static uint32_t count_rows(const struct hf_command *rows)
{
    uint32_t n = 0;

    while (rows != NULL && rows[n].name != NULL)
        n++;
    return n;
}

static void put_info(struct hf_reply *out, const struct hf_command *row)
{
    uint32_t n = count_rows(row->subcommands);
    char words[WORDS_MAX];

    hf_reply_array(out, 10);
    hf_reply_bulk_str(out, row->name);
    hf_reply_int(out, row->arity);
    put_words(out, flags_of(row, words));
    hf_reply_int(out, row->keys.first);
    hf_reply_int(out, row->keys.last);
    hf_reply_int(out, row->keys.first != 0 ? row->keys.step : 0); /* counted keys: the specs tell */
    put_categories(out, row->categories);
    hf_reply_set(out, 0); /* tips */
    put_key_specs(out, row);
    hf_reply_set(out, n);
    for (uint32_t i = 0; i < n; i++)
        put_info(out, &row->subcommands[i]);
}

/* ---- COMMAND DOCS -------------------------------------------------------------------------------- */

static void put_slice_lower(struct hf_reply *out, struct hf_slice s)
{
    char text[64];
    size_t n = s.len < sizeof(text) ? s.len : sizeof(text);

    for (size_t i = 0; i < n; i++)
        text[i] = (char)(s.ptr[i] >= 'A' && s.ptr[i] <= 'Z' ? s.ptr[i] + ('a' - 'A') : s.ptr[i]);
    hf_reply_bulk(out, hf_slice(text, n));
}

static void put_argument(struct hf_reply *out, const struct hf_doc *doc, uint8_t at);

static void put_children(struct hf_reply *out, const struct hf_doc *doc, uint8_t at)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (uint8_t child = doc->node[at].first_child; child != 0; child = doc->node[child].next, n++)
        put_argument(out, doc, child);
    hf_reply_end(out, mark, n);
}

static void put_argument(struct hf_reply *out, const struct hf_doc *doc, uint8_t at)
{
    const struct hf_doc_node *node = &doc->node[at];
    bool is_group = node->kind == HF_DOC_ONEOF || node->kind == HF_DOC_BLOCK;
    bool is_key = node->kind == HF_DOC_ARGUMENT && hf_slice_is(node->type, "key");
    size_t mark = hf_reply_begin(out, HF_REPLY_MAP);
    uint32_t n = 2;

    hf_reply_bulk_str(out, "name");
    if (node->kind == HF_DOC_ARGUMENT)
        hf_reply_bulk(out, node->name);
    else if (node->token.len != 0)
        put_slice_lower(out, node->token);
    else
        hf_reply_bulk_str(out, node->kind == HF_DOC_ONEOF ? "option" : "block");
    hf_reply_bulk_str(out, "type");
    switch (node->kind) {
    case HF_DOC_ARGUMENT:
        hf_reply_bulk(out, node->type);
        break;
    case HF_DOC_TOKEN:
        hf_reply_bulk_str(out, "pure-token");
        break;
    case HF_DOC_ONEOF:
        hf_reply_bulk_str(out, "oneof");
        break;
    case HF_DOC_BLOCK:
        hf_reply_bulk_str(out, "block");
        break;
    }
    if (!is_group && node->kind == HF_DOC_ARGUMENT) {
        hf_reply_bulk_str(out, "display_text");
        hf_reply_bulk(out, node->name);
        n++;
    }
    if (is_key) {
        hf_reply_bulk_str(out, "key_spec_index");
        hf_reply_int(out, 0);
        n++;
    }
    if (node->token.len != 0) {
        hf_reply_bulk_str(out, "token");
        hf_reply_bulk(out, node->token);
        n++;
    }
    if (node->is_optional || node->is_multiple) {
        hf_reply_bulk_str(out, "flags");
        hf_reply_set(out, (uint32_t)node->is_optional + (uint32_t)node->is_multiple);
        if (node->is_optional)
            hf_reply_status(out, "optional");
        if (node->is_multiple)
            hf_reply_status(out, "multiple");
        n++;
    }
    if (is_group) {
        hf_reply_bulk_str(out, "arguments");
        put_children(out, doc, at);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void put_docs(struct hf_reply *out, const struct hf_command *row)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_MAP);
    uint32_t n = 4, n_sub = count_rows(row->subcommands);
    struct hf_doc doc;

    hf_reply_bulk_str(out, "summary");
    hf_reply_bulk_str(out, row->doc.summary);
    hf_reply_bulk_str(out, "since");
    hf_reply_bulk_str(out, row->doc.since);
    hf_reply_bulk_str(out, "group");
    hf_reply_bulk_str(out, group_word(row->doc.group));
    hf_reply_bulk_str(out, "complexity");
    hf_reply_bulk_str(out, row->doc.complexity);
    if (row->doc.args[0] != '\0') {
        bool is_right = hf_doc_parse(&doc, row->doc.args);

        HF_ASSERT(is_right);
        hf_reply_bulk_str(out, "arguments");
        put_children(out, &doc, 0);
        n++;
    }
    if (n_sub != 0) {
        hf_reply_bulk_str(out, "subcommands");
        hf_reply_map(out, n_sub);
        for (uint32_t i = 0; i < n_sub; i++) {
            hf_reply_bulk_str(out, row->subcommands[i].name);
            put_docs(out, &row->subcommands[i]);
        }
        n++;
    }
    hf_reply_end(out, mark, n);
}

/* ---- handlers ------------------------------------------------------------------------------------ */

static uint32_t count_all(void)
{
    const struct hf_command *const *all = hf_command_all();
    uint32_t n = 0;

    while (all[n] != NULL)
        n++;
    return n;
}

void hf_local_command(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t n = count_all();

    (void)cx;
    (void)args;
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++)
        put_info(out, hf_command_all()[i]);
}

static void local_count(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_int(out, count_all());
}

/* A name can repeat, and each takes kilobytes of the reply. */
#define NAMES_MAX 4096u

static bool has_too_many_names(const struct hf_args *args, struct hf_reply *out)
{
    if (args->n - 2 <= NAMES_MAX)
        return false;
    hf_reply_errorf(out, "ERR at most %u commands can be described at once", NAMES_MAX);
    return true;
}

static void local_info(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    if (args->n == 2) {
        hf_local_command(cx, args, out);
        return;
    }
    if (has_too_many_names(args, out))
        return;
    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++) {
        const struct hf_command *row = hf_command_find_full(args->at[i]);

        if (row != NULL)
            put_info(out, row);
        else
            hf_reply_null_array(out);
    }
}

static void local_docs(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t mark;
    uint32_t n = 0;

    (void)cx;
    if (has_too_many_names(args, out))
        return;
    mark = hf_reply_begin(out, HF_REPLY_MAP);
    if (args->n == 2) {
        for (; hf_command_all()[n] != NULL; n++) {
            hf_reply_bulk_str(out, hf_command_all()[n]->name);
            put_docs(out, hf_command_all()[n]);
        }
    }
    for (uint32_t i = 2; i < args->n; i++) {
        const struct hf_command *row = hf_command_find_full(args->at[i]);

        if (row == NULL)
            continue;
        hf_reply_bulk_str(out, row->name);
        put_docs(out, row);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void local_list(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool by_module = false, by_category = false, by_pattern = false;
    size_t mark;
    uint32_t n = 0;

    (void)cx;
    if (args->n == 5 && hf_arg_is(args, 2, "FILTERBY")) {
        by_module = hf_arg_is(args, 3, "MODULE");
        by_category = hf_arg_is(args, 3, "ACLCAT");
        by_pattern = hf_arg_is(args, 3, "PATTERN");
    }
    if (args->n != 2 && !by_module && !by_category && !by_pattern) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint16_t id = 0; id < hf_command_count() && !by_module; id++) {
        const struct hf_command *row = hf_command_at(id);

        if (by_category && !(row->categories & hf_category_find(args->at[4])))
            continue;
        if (by_pattern && !hf_glob_match(args->at[4], hf_slice_str(row->name), true))
            continue;
        hf_reply_bulk_str(out, row->name);
        n++;
    }
    hf_reply_end(out, mark, n);
}

/* Redis says of the channels of shards that they go by slots, like keys. */
static bool has_keys(const struct hf_command *row)
{
    const struct hf_redis_row *redis = hf_redis_row_of(row->name);

    return hf_command_has_keys(row) &&
           (redis == NULL || redis->keys[0] == NULL || strcmp(redis->keys[0], "not_key") != 0);
}

/* Both forms of GETKEYS. */
/* Of several STORE options only the last one takes effect. */
static bool is_replaced(const struct hf_command *row, const struct hf_args *words, uint32_t at)
{
    if (row->keys.store_from == 0 || at <= (uint32_t)row->keys.store_from || !hf_arg_is(words, at - 1, "STORE"))
        return false;
    for (uint32_t i = at; hf_command_next_key(row, words, &i);)
        if (hf_arg_is(words, i - 1, "STORE"))
            return true;
    return false;
}

static void reply_keys(const struct hf_args *args, struct hf_reply *out, bool with_flags)
{
    static const char unknown[] = "ERR unknown";
    struct hf_args words = {.at = args->at + 2, .n = args->n - 2};
    struct hf_reply err = {0};
    const struct hf_command *row = hf_command_resolve(&words, &err), *named = hf_command_find(words.at[0]);
    size_t mark;
    uint32_t n = 0;

    if (row == NULL && named != NULL && named->subcommands == NULL && !has_keys(named)) {
        hf_reply_free(&err);
        row = named;
    }
    if (row == NULL) {
        /* Flat form of an error: tag, u32 length, text. */
        bool is_unknown = err.buf.len > 5 + sizeof(unknown) && memcmp(err.buf.data + 5, unknown, strlen(unknown)) == 0;

        hf_reply_error(out, is_unknown ? "ERR Invalid command specified"
                                       : "ERR Invalid number of arguments specified for command");
        hf_reply_free(&err);
        return;
    }
    if (!has_keys(row)) {
        hf_reply_error(out, "ERR The command has no key arguments");
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; hf_command_next_key(row, &words, &i);) {
        if (is_replaced(row, &words, i))
            continue;
        if (with_flags)
            hf_reply_array(out, 2);
        hf_reply_bulk(out, words.at[i]);
        if (with_flags)
            put_words(out, hf_command_key_flags(row, &words, n));
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void local_getkeys(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    reply_keys(args, out, false);
}

static void local_getkeysandflags(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    reply_keys(args, out, true);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_subcommands_command[] = {
    {
        .name = "command|count",
        .arity = 2,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_count,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Returns the number of commands.",
                .since = "2.8.13",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "command|info",
        .arity = -2,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_info,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Describes the named commands, or all commands.",
                .since = "2.8.13",
                .complexity = "O(N) for N commands",
                .args = "[command-name:string...]"},
    },
    {
        .name = "command|docs",
        .arity = -2,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_docs,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Returns the documentation of the named commands, or of all commands.",
                .since = "7.0.0",
                .complexity = "O(N) for N commands",
                .args = "[command-name:string...]"},
    },
    {
        .name = "command|list",
        .arity = -2,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_list,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Returns the names of all commands, or of those that match a filter.",
                .since = "7.0.0",
                .complexity = "O(N) for N commands",
                .args = "[FILTERBY (MODULE module-name:string | ACLCAT category:string | PATTERN pattern:pattern)]"},
    },
    {
        .name = "command|getkeys",
        .arity = -3,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_getkeys,
        .secret = {.has_commands = true},
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Extracts the key names from a complete command.",
                .since = "2.8.13",
                .complexity = "O(N) for N arguments",
                .args = "command:string [arg:string...]"},
    },
    {
        .name = "command|getkeysandflags",
        .arity = -3,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_getkeysandflags,
        .secret = {.has_commands = true},
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Extracts the key names and their access flags from a complete command.",
                .since = "7.0.0",
                .complexity = "O(N) for N arguments",
                .args = "command:string [arg:string...]"},
    },
    HF_ROW_HELP("command", HF_GROUP_SERVER),
    {.name = NULL},
};
