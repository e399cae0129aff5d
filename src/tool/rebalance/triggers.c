/* triggers.c: see triggers.h. It takes the words of a command from a call of json_array or from a JSON text. Each part
 * of a word that is not a literal becomes a question mark, and is assumed to contain no hash tag. */
#include "rebalance/triggers.h"

#include "base/util.h"
#include "command/placed.h"
#include "local/local.h"
#include "map/breakage.h"
#include "pipeline/ddl.h"
#include "tool/client.h"

#define PAGE_DATABASES 256
#define WORDS_MAX      128u /* that are examined of one command */
#define UNSURE         (HF_BREAKS_ALWAYS | HF_BREAKS_PERHAPS)
#define QUERY          "SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' AND instr(lower(sql), 'hf_commands')"

struct exam {
    struct hf_tool *tool;
    rebalance_trigger_cb *cb;
    void *data;
    struct hf_slice database, trigger;
    struct hf_buf topic; /* the last one that was described */
    struct hf_definition definition;
    bool is_unsure; /* about the current command */
};

static void report(const struct exam *x, unsigned kind, struct hf_slice detail)
{
    struct hf_buf text = {0};

    hf_buf_printf(&text, "%.*s.%.*s: ", (int)x->database.len, (const char *)x->database.ptr, (int)x->trigger.len,
                  (const char *)x->trigger.ptr);
    hf_buf_put(&text, detail.ptr, detail.len);
    x->cb(x->data, kind, hf_buf_slice(&text));
    hf_buf_free(&text);
}

/* Returns NULL if there is no reply. */
static redisReply *call(const struct exam *x, const struct hf_slice *words, size_t n)
{
    struct hf_tool_request r = {0};

    hf_tool_add(&r, words, n);
    (void)hf_tool_send(x->tool, &r, HF_TOOL_ALWAYS);
    return hf_tool_take_reply(&r);
}

static struct hf_definition describe_topic(void *data, struct hf_slice name)
{
    struct exam *x = data;

    if (!hf_slice_eq(name, hf_buf_slice(&x->topic))) {
        redisReply *reply = call(x, WORDS(W("HF.TOPIC"), W("DESCRIBE"), name));

        x->definition = (struct hf_definition){0};
        if (hf_tool_count(reply) != 0) {
            const char *tag = hf_tool_text(hf_tool_field(reply, "settings"), "placement.tag");
            uint32_t n_partitions = (uint32_t)hf_tool_uint(reply, "partitions");

            x->definition =
                (struct hf_definition){n_partitions != 0, hf_hash_slot(*tag ? W(tag) : name), n_partitions, *tag != 0};
        }
        x->topic.len = 0;
        hf_buf_put(&x->topic, name.ptr, name.len);
        freeReplyObject(reply);
    }
    x->is_unsure |= x->definition.id == 0;
    return x->definition;
}

/* The columns after `words` may supply further arguments. */
static const struct hf_command *resolve(struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row;

    while ((row = hf_command_resolve(args, &none)) == NULL && args->n < WORDS_MAX)
        args->at[args->n++] = W("?");
    return row;
}

static bool has_computed_tag(struct hf_slice key)
{
    const uint8_t *mark = key.len != 0 ? memchr(key.ptr, '?', key.len) : NULL;

    return mark != NULL &&
           (key.len == 1 || (hf_has_hash_tag(key) && !hf_has_hash_tag(hf_slice(key.ptr, (size_t)(mark - key.ptr)))));
}

static void examine_command(struct exam *x, struct hf_args *args)
{
    const struct hf_command *row = resolve(args);
    struct hf_definitions definitions = {x, describe_topic};
    struct hf_buf text = {0};
    unsigned kind = 0;

    x->is_unsure = row == NULL;
    for (uint32_t at = 0; row && hf_command_next_key(row, args, &at);)
        x->is_unsure |= has_computed_tag(args->at[at]);
    for (unsigned u = 0; row && u < HF_UNTAGGED_CHOICES; u++) {
        int32_t slot = hf_effective_slot((int32_t)hf_hash_slot(x->database), (enum hf_untagged)u);

        if (hf_command_leaves_slot(row, args, &definitions, slot, (enum hf_untagged)u))
            kind |= 1u << u;
    }
    if (x->is_unsure) {
        report(x, UNSURE, W("a command, key or topic is computed or unknown"));
    } else if (kind != 0) {
        hf_command_explain_slot(row, args, &definitions, hf_breaks_choice(kind), &text);
        report(x, kind, hf_buf_slice(&text));
    }
    hf_buf_free(&text);
}

/* Removes an element from a list whose literals have this quote. Returns false if it was the last. */
static bool take_word(struct hf_slice *list, uint8_t quote, struct hf_buf *out)
{
    unsigned depth = 0;

    for (struct hf_slice token; (token = hf_sql_token(list)).len != 0;) {
        uint8_t first = token.ptr[0];

        if (depth == 0 && (first == ',' || first == ')' || first == ']'))
            return first == ',';
        if (depth == 0 && first == quote)
            hf_ddl_unquote(token, out);
        else if (depth == 0 && first >= '0' && first <= '9')
            hf_buf_put(out, token.ptr, token.len);
        else if (first != '|' && (out->len == 0 || out->data[out->len - 1] != '?'))
            hf_buf_put_u8(out, '?');
        depth += first == '(';
        depth -= first == ')';
    }
    return false;
}

static void examine_list(struct exam *x, struct hf_slice *list, uint8_t quote)
{
    struct hf_buf texts[WORDS_MAX] = {0};
    struct hf_slice words[WORDS_MAX];
    struct hf_args args = {.at = words};

    for (bool has_more = true; has_more && args.n < WORDS_MAX; args.n++) {
        has_more = take_word(list, quote, &texts[args.n]);
        words[args.n] = texts[args.n].len != 0 ? hf_buf_slice(&texts[args.n]) : W("");
    }
    examine_command(x, &args);
    for (uint32_t i = 0; i < WORDS_MAX; i++)
        hf_buf_free(&texts[i]);
}

/* Removes the rest of an INSERT into hf_commands. */
static void examine_insert(struct exam *x, struct hf_slice *sql)
{
    bool has_list = false;

    for (struct hf_slice token; (token = hf_sql_token(sql)).len != 0 && token.ptr[0] != ';';) {
        if (hf_slice_is(token, "json_array") && hf_slice_is(hf_sql_token(sql), "(")) {
            examine_list(x, sql, '\'');
            has_list = true;
        } else if (token.len > 4 && token.ptr[0] == '\'' && token.ptr[1] == '[' && token.ptr[token.len - 2] == ']') {
            struct hf_slice list = hf_slice(token.ptr + 2, token.len - 3);

            examine_list(x, &list, '"');
            has_list = true;
        }
    }
    if (!has_list)
        report(x, UNSURE, W("its commands are computed"));
}

static void examine_trigger(struct exam *x, struct hf_slice sql)
{
    struct hf_buf table = {0};

    for (struct hf_slice token; (token = hf_sql_token(&sql)).len != 0;) {
        if (!hf_slice_is(token, "into") || (token = hf_sql_token(&sql)).len == 0)
            continue;
        table.len = 0;
        hf_ddl_unquote(token, &table);
        if (hf_slice_is(hf_buf_slice(&table), "hf_commands"))
            examine_insert(x, &sql);
    }
    hf_buf_free(&table);
}

static bool check_reply(struct exam *x, struct hf_slice database, const redisReply *reply)
{
    x->database = database;
    x->trigger = W("*");
    if (hf_tool_count(reply) == 0)
        report(x, UNSURE, reply ? hf_tool_bytes(reply) : W(x->tool->client.why));
    return hf_tool_count(reply) != 0;
}

static void examine_databases(struct exam *x, const redisReply *list)
{
    struct hf_tool_request r = {0};

    for (size_t i = 0; i < hf_tool_count(list); i++)
        hf_tool_add(&r, WORDS(W("SQL.QUERY"), W("DATABASE"), W(hf_tool_text(hf_tool_at(list, i), "name")), W(QUERY)));
    if (hf_tool_pending(&r) != 0)
        (void)hf_tool_send(x->tool, &r, HF_TOOL_ALWAYS);
    for (size_t i = 0; i < r.n_replies; i++) {
        const redisReply *rows;

        if (!check_reply(x, W(hf_tool_text(hf_tool_at(list, i), "name")), r.replies[i]))
            continue;
        rows = hf_tool_field(r.replies[i], "rows");
        for (size_t k = 0; k < hf_tool_count(rows); k++) {
            x->trigger = hf_tool_bytes(hf_tool_at(hf_tool_at(rows, k), 0));
            examine_trigger(x, hf_tool_bytes(hf_tool_at(hf_tool_at(rows, k), 1)));
        }
    }
    hf_tool_request_free(&r);
}

void rebalance_examine_triggers(struct hf_tool *tool, rebalance_trigger_cb *cb, void *data)
{
    struct exam x = {.tool = tool, .cb = cb, .data = data};
    struct hf_slice after = W("");
    redisReply *page = NULL;

    hf_commands_init();
    do {
        redisReply *next =
            call(&x, WORDS(W("SQL.DATABASE"), W("LIST"), W("AFTER"), after, W("COUNT"), NUMBER(PAGE_DATABASES)));

        freeReplyObject(page);
        page = next;
        if (check_reply(&x, W("*"), page))
            examine_databases(&x, hf_tool_at(page, 1));
        after = hf_tool_bytes(hf_tool_at(page, 0));
    } while (after.len != 0);
    freeReplyObject(page);
    hf_buf_free(&x.topic);
}
