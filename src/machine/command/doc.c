/* doc.c: parses the argument notation (doc.h), and generates HELP replies and docs/reference/commands.md. */
#include "command/doc.h"

#include "base/assert.h"
#include "base/util.h"
#include "command/local_ops.h"
#include "command/rows.h"

#include <ctype.h>

/* ---- the notation -------------------------------------------------------------------------------- */

struct parser {
    struct hf_doc *doc;
    const char *p;
    bool failed;
};

static uint8_t parse_alternatives(struct parser *ps, char close);

static uint8_t new_node(struct parser *ps, enum hf_doc_kind kind)
{
    if (ps->doc->n == HF_DOC_NODES_MAX) {
        ps->failed = true;
        return 0;
    }
    ps->doc->node[ps->doc->n].kind = kind;
    return ps->doc->n++;
}

static char peek(struct parser *ps)
{
    while (*ps->p == ' ')
        ps->p++;
    return *ps->p;
}

static bool is_word(char c)
{
    return islower((unsigned char)c) || isupper((unsigned char)c) || isdigit((unsigned char)c) || c == '-' ||
           c == '_' || (c != 0 && strchr("=~*$", c) != NULL);
}

static struct hf_slice take_word(struct parser *ps)
{
    const char *start = ps->p;

    while (is_word(*ps->p))
        ps->p++;
    if (ps->p == start)
        ps->failed = true;
    return hf_slice(start, (size_t)(ps->p - start));
}

static uint8_t parse_item(struct parser *ps)
{
    struct hf_doc_node *node;
    uint8_t n;
    char c = peek(ps);

    if (c == '[' || c == '(') {
        ps->p++;
        n = parse_alternatives(ps, c == '[' ? ']' : ')');
        node = &ps->doc->node[n];
        node->is_optional = node->is_optional || c == '[';
    } else {
        struct hf_slice word = take_word(ps);

        if (*ps->p == ':') {
            n = new_node(ps, HF_DOC_ARGUMENT);
            node = &ps->doc->node[n];
            node->name = word;
            ps->p++;
            node->type = take_word(ps);
        } else {
            c = peek(ps);
            if (c == '(' || islower((unsigned char)c)) {
                n = parse_item(ps);
            } else {
                n = new_node(ps, HF_DOC_TOKEN);
            }
            node = &ps->doc->node[n];
            node->token = word;
        }
    }
    if (strncmp(ps->p, "...", 3) == 0) {
        node->is_multiple = true;
        ps->p += 3;
    }
    return n;
}

/* Links the items up to one of the end characters; returns the first, and how many there are. */
static uint8_t parse_sequence(struct parser *ps, char close, unsigned *n_items)
{
    uint8_t first = 0, last = 0;

    for (*n_items = 0; !ps->failed && peek(ps) != '\0' && *ps->p != '|' && *ps->p != close; ++*n_items) {
        uint8_t n = parse_item(ps);

        if (first == 0)
            first = n;
        else
            ps->doc->node[last].next = n;
        last = n;
    }
    return first;
}

static uint8_t parse_alternatives(struct parser *ps, char close)
{
    uint8_t first = 0, last = 0, n;
    unsigned n_alternatives = 0;

    while (!ps->failed) {
        unsigned n_items;
        uint8_t child = parse_sequence(ps, close, &n_items);

        if (n_items == 0) {
            ps->failed = true;
            break;
        }
        if (n_items > 1) {
            n = new_node(ps, HF_DOC_BLOCK);
            ps->doc->node[n].first_child = child;
            child = n;
        }
        if (first == 0)
            first = child;
        else
            ps->doc->node[last].next = child;
        last = child;
        n_alternatives++;
        if (*ps->p != '|')
            break;
        ps->p++;
    }
    if (*ps->p == close)
        ps->p++;
    else
        ps->failed = true;
    if (n_alternatives == 1)
        return first;
    n = new_node(ps, HF_DOC_ONEOF);
    ps->doc->node[n].first_child = first;
    return n;
}

bool hf_doc_parse(struct hf_doc *doc, const char *text)
{
    struct parser ps = {.doc = doc, .p = text};
    unsigned n_items;

    memset(doc, 0, sizeof(*doc));
    (void)new_node(&ps, HF_DOC_BLOCK);
    doc->node[0].first_child = parse_sequence(&ps, '\0', &n_items);
    return !ps.failed && *ps.p == '\0';
}

void hf_doc_usage(struct hf_buf *out, const char *text)
{
    for (const char *p = text; *p != '\0'; p++) {
        if (*p == ':') {
            while (is_word(p[1]))
                p++;
        } else if (strncmp(p, "...", 3) == 0) {
            hf_buf_printf(out, " ...");
            p += 2;
        } else {
            hf_buf_put_u8(out, (uint8_t)*p);
        }
    }
}

/* ---- HELP ---------------------------------------------------------------------------------------- */

static void put_upper(struct hf_buf *out, const char *name)
{
    for (; *name != '\0'; name++)
        hf_buf_put_u8(out, (uint8_t)(*name == '|' ? ' ' : toupper((unsigned char)*name)));
}

static void reply_line(struct hf_reply *out, struct hf_buf *line)
{
    hf_buf_put_u8(line, 0);
    hf_reply_status(out, (const char *)line->data);
    line->len = 0;
}

void hf_local_help(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_command *container = hf_command_find(args->at[0]);
    struct hf_buf line = {0};
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 1;

    (void)cx;
    HF_ASSERT(container != NULL);
    put_upper(&line, container->name);
    hf_buf_printf(&line, " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
    reply_line(out, &line);
    for (const struct hf_command *sub = container->subcommands; sub->name != NULL; sub++, n += 2) {
        put_upper(&line, strchr(sub->name, '|') + 1);
        if (sub->doc.args[0] != '\0') {
            hf_buf_put_u8(&line, ' ');
            hf_doc_usage(&line, sub->doc.args);
        }
        reply_line(out, &line);
        hf_buf_printf(&line, "    %s", sub->doc.summary);
        reply_line(out, &line);
    }
    hf_reply_end(out, mark, n);
    hf_buf_free(&line);
}

/* ---- docs/reference/commands.md ---------------------------------------------------------------------------- */

static const struct {
    enum hf_command_group group;
    const char *title;
} chapters[] = {
    {HF_GROUP_CONNECTION, "Connection"},
    {HF_GROUP_GENERIC, "Keys"},
    {HF_GROUP_STRING, "Strings"},
    {HF_GROUP_HASH, "Hashes"},
    {HF_GROUP_LIST, "Lists"},
    {HF_GROUP_SET, "Sets"},
    {HF_GROUP_SORTED_SET, "Sorted sets"},
    {HF_GROUP_BITMAP, "Bitmaps"},
    {HF_GROUP_HYPERLOGLOG, "HyperLogLog"},
    {HF_GROUP_GEO, "Geospatial indexes"},
    {HF_GROUP_STREAM, "Streams"},
    {HF_GROUP_PUBSUB, "Publish and subscribe"},
    {HF_GROUP_TRANSACTIONS, "Transactions"},
    {HF_GROUP_SCRIPTING, "Scripts and functions"},
    {HF_GROUP_SQL, "SQL"},
    {HF_GROUP_HOLDFAST, "Holdfast"},
    {HF_GROUP_TOPIC, "Topics"},
    {HF_GROUP_SERVER, "The server"},
    {HF_GROUP_CLUSTER, "Finding the leader"},
};

static const char *kind(const struct hf_command *row)
{
    if (row->flags & HF_CMD_WRITE || row->special == HF_SPECIAL_EXEC || row->special == HF_SPECIAL_IMPORT)
        return "write";
    if (row->special == HF_SPECIAL_READ || row->special == HF_SPECIAL_WATCH ||
        ((row->flags & HF_CMD_READ) && !(row->flags & HF_CMD_NOGATE)))
        return "read";
    return row->flags & HF_CMD_OPERATE ? "cluster" : "node";
}

/* In a table a bar begins the next cell, even within a code span. */
static void put_cell(struct hf_buf *out, struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '|')
            hf_buf_put_u8(out, '\\');
        hf_buf_put_u8(out, text.ptr[i]);
    }
}

static bool is_for_tools(const struct hf_command *row)
{
    static const char *const prefixes[] = {
        "hf.follow|",       "hf.shard|",        "hf.backup|",      "sql.pages|",         "sql.import|",
        "sql.export",       "sql.run",          "hf.tenant|stage", "hf.tenant|complete", "hf.tenant|switch",
        "hf.topic|restore", "hf.topic|replace", "hf.member|choice"};

    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (strncmp(row->name, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

/* Omits an explanation of N and M that the introduction of the page gives. */
static int complexity_len(const char *text)
{
    static const char *const usual[] = {" for M of N fields", " for M * named", " for M * returned",
                                        " for M * removed",   " for M * moved", " for M ids"};
    const char *end = strstr(text, " for ");

    for (size_t i = 0; end != NULL && i < sizeof usual / sizeof usual[0]; i++)
        if (hf_glob_match(hf_slice_str(usual[i]), hf_slice_str(end), false))
            return (int)(end - text);
    return (int)strlen(text);
}

static void put_command(struct hf_buf *out, const struct hf_command *row)
{
    struct hf_buf usage = {0};

    if (row->subcommands != NULL && row->local == NULL)
        return; /* its subcommands say it all */
    if (row->local == hf_local_help)
        return; /* the introduction covers it */
    put_upper(&usage, row->name);
    if (row->doc.args[0] != '\0') {
        hf_buf_put_u8(&usage, ' ');
        hf_doc_usage(&usage, row->doc.args);
    }
    hf_buf_printf(out, "| `");
    put_cell(out, hf_buf_slice(&usage));
    hf_buf_printf(out, "` | %s | ", kind(row));
    put_cell(out, hf_slice_str(row->doc.summary));
    hf_buf_printf(out, " | %.*s | %s |\n", complexity_len(row->doc.complexity), row->doc.complexity, row->doc.since);
    hf_buf_free(&usage);
}

/* Lists the commands of a group, or without a group those of the tools. */
static void put_table(struct hf_buf *out, const enum hf_command_group *group)
{
    hf_buf_printf(out, "| Command | Kind | What it does | Complexity | Since |\n| --- | --- | --- | --- | --- |\n");
    for (const struct hf_command *const *row = hf_command_all(); *row != NULL; row++) {
        if (group && (*row)->doc.group != *group)
            continue;
        if (is_for_tools(*row) == !group)
            put_command(out, *row);
        for (const struct hf_command *sub = (*row)->subcommands; sub != NULL && sub->name != NULL; sub++)
            if (is_for_tools(sub) == !group)
                put_command(out, sub);
    }
}

void hf_command_docs_markdown(struct hf_buf *out)
{
    hf_buf_printf(
        out, "# Commands\n\n"
             "This page is generated from the command table of the server (`src/machine/command`); do not edit it.\n"
             "[redis-compatibility.md](../use/redis-compatibility.md) lists the differences from Redis.\n\n"
             "| Kind | Meaning |\n| --- | --- |\n"
             "| write | goes through the log; the reply means that a majority has stored it |\n"
             "| read | is linearizable, unless the connection or `HF.READ` asks for a lower "
             "[level](../use/consistency.md) |\n"
             "| node | is answered by the node that the client is connected to, and concerns that node |\n"
             "| cluster | is for operators; any node accepts it and replies when it has completed |\n\n"
             "\"Since\" is the version of Redis that introduced the command, or of Holdfast for its own commands.\n"
             "Unless a complexity defines them, N is the number of elements in the key, and M the number that the "
             "command\nnames, returns or removes. "
             "A command with subcommands also has `HELP`, which lists them.\n");
    for (size_t c = 0; c < sizeof(chapters) / sizeof(chapters[0]); c++) {
        hf_buf_printf(out, "\n## %s\n\n", chapters[c].title);
        put_table(out, &chapters[c].group);
    }
    hf_buf_printf(
        out, "\n## Used by the tools\n\n"
             "The `holdfast` tool and the SQLite extension send these commands. Applications do not need them.\n\n");
    put_table(out, NULL);
}
