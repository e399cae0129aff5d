/* topic.c: `holdfast topic`, which lists, describes and changes topics. */
#include "topics/internal.h"

#define LIST_STEP 256u /* topics that are described in one round trip */

struct call {
    struct topics_request request;
    const char *operands[4]; /* the command first */
    struct topics_words changes;
    bool is_confirmed;
};

static void print_help(void)
{
    printf("usage: holdfast topic [options] COMMAND\n\n"
           "  list                        list the topics with their partitions and size in bytes\n"
           "  describe TOPIC              show the offsets of each partition, and the settings\n"
           "  create TOPIC                create a topic; takes --partitions and --set\n"
           "  alter TOPIC                 add partitions or change settings; takes --partitions, --set and --reset\n"
           "  trim TOPIC PARTITION OFFSET delete the records before an offset, or with `end` all of them\n"
           "  delete TOPIC                delete a topic with its records and committed offsets\n\n"
           "      --partitions N          the number of partitions, which cannot be reduced\n"
           "      --set NAME=VALUE        change a setting, such as retention.ms=3600000; may be repeated\n"
           "      --reset NAME            restore the default of a setting; may be repeated\n"
           "      --yes                   trim or delete without asking\n"
           "%s",
           hf_tool_options_help);
}

/* ---- list, describe ------------------------------------------------------------------------------ */

/* A topic may have been deleted meanwhile, or the user may not be allowed to read it. */
static int add_topics(struct topics_request *r, struct topics_table *table, const redisReply *names, size_t first)
{
    int code;

    for (size_t i = first; i < first + LIST_STEP && i < hf_tool_count(names); i++) {
        topics_add(&r->words, "ss", "HF.TOPIC", "DESCRIBE");
        topics_word(&r->words, topics_bytes(hf_tool_at(names, i)));
        topics_end_command(r);
    }
    code = topics_send(r, TOPICS_REPEATABLE | TOPICS_KEEPS_ERRORS);
    for (uint32_t i = 0; code == HF_TOOL_OK && i < r->request.n_replies; i++) {
        if (hf_tool_is_error(r->replies[i], "NOTOPIC"))
            continue;
        if (!hf_tool_is_error(r->replies[i], "NOPERM"))
            code = topics_check(r->replies[i]);
        topics_cell(table, hf_tool_at(names, first + i));
        topics_cell(table, hf_tool_field(r->replies[i], "partitions"));
        topics_cell(table, hf_tool_field(r->replies[i], "bytes"));
    }
    return code;
}

static int run_list(struct call *c)
{
    static const char *const columns[] = {"name", "partitions", "bytes", NULL};
    struct topics_request *r = &c->request, details = {.tool = r->tool};
    struct topics_table table = {.tool = r->tool, .columns = columns};
    struct hf_buf out = {0};
    int code;

    topics_add(&r->words, "ss", "HF.TOPIC", "LIST");
    code = topics_send(r, TOPICS_REPEATABLE);
    for (size_t i = 0; code == HF_TOOL_OK && i < hf_tool_count(r->replies[0]); i += LIST_STEP)
        code = add_topics(&details, &table, r->replies[0], i);
    if (code == HF_TOOL_OK) {
        topics_put_table(&out, &table);
        code = topics_print(&out);
    }
    hf_buf_free(&table.cells);
    return topics_finish(&details, code);
}

static void add_settings(struct topics_table *table, const redisReply *topic)
{
    const redisReply *settings = hf_tool_field(topic, "settings"), *overrides = hf_tool_field(topic, "overrides");

    for (size_t i = 0; i < hf_tool_count(settings); i += 2) {
        const char *source = "default";

        for (size_t k = 0; k < hf_tool_count(overrides); k++)
            if (hf_slice_eq(topics_bytes(hf_tool_at(overrides, k)), topics_bytes(hf_tool_at(settings, i))))
                source = "topic";
        topics_cell(table, hf_tool_at(settings, i));
        topics_cell(table, hf_tool_at(settings, i + 1));
        topics_cell_text(table, hf_slice_str(source));
    }
}

static int run_describe(struct call *c)
{
    static const char *const fields[] = {"name", "id", "bytes", NULL};
    static const char *const of_partition[] = {"partition", "first", "stable", "end", "bytes", NULL};
    static const char *const with_shards[] = {"partition", "first", "stable", "end", "bytes", "slot", "shard", NULL};
    static const char *const of_setting[] = {"setting", "value", "source", NULL};
    struct topics_request *r = &c->request;
    struct topics_table partitions = {.tool = r->tool, .columns = of_partition},
                        settings = {.tool = r->tool, .columns = of_setting};
    struct hf_buf out = {0};
    int code;

    topics_add(&r->words, "sss", "HF.TOPIC", "DESCRIBE", c->operands[1]);
    topics_end_command(r);
    topics_add(&r->words, "sss", "HF.TOPIC", "OFFSETS", c->operands[1]);
    code = topics_send(r, TOPICS_REPEATABLE);
    if (code != HF_TOOL_OK)
        return code;
    if (hf_tool_field(hf_tool_at(r->replies[1], 0), "shard"))
        partitions.columns = with_shards;
    for (size_t i = 0; i < hf_tool_count(r->replies[1]); i++)
        topics_row(&partitions, hf_tool_at(r->replies[1], i));
    add_settings(&settings, r->replies[0]);
    topics_put_fields(&out, r->tool, r->replies[0], fields);
    topics_put_part(&out, "partitions", &partitions);
    topics_put_part(&out, "settings", &settings);
    return topics_print_parts(&out, r->tool);
}

/* ---- changes ------------------------------------------------------------------------------------- */

static int print_result(const struct topics_request *r)
{
    struct hf_buf out = {0};

    hf_tool_print_reply(&out, r->replies[0], r->tool->style == HF_TOOL_JSON ? HF_TOOL_JSON : HF_TOOL_RAW);
    return topics_print(&out);
}

static int run_change(struct call *c)
{
    struct topics_request *r = &c->request;
    int code;

    if (strcmp(c->operands[0], "alter") == 0 && c->changes.n == 0)
        return hf_tool_fail(HF_TOOL_USAGE, "topic alter needs --partitions, --set or --reset");
    topics_add(&r->words, "sss", "HF.TOPIC", c->operands[0], c->operands[1]);
    hf_buf_put(&r->words.bytes, c->changes.bytes.data, c->changes.bytes.len);
    r->words.n += c->changes.n;
    code = topics_send(r, 0);
    return code == HF_TOOL_OK ? print_result(r) : code;
}

static int run_deletion(struct call *c)
{
    struct topics_request *r = &c->request;
    bool is_trim = c->operands[2] != NULL;
    int code;

    if (!c->is_confirmed && !hf_tool_confirm(is_trim ? "The records cannot be restored. Type the topic's name:"
                                                     : "The topic cannot be restored. Type its name:",
                                             c->operands[1]))
        return HF_TOOL_USAGE;
    topics_add(&r->words, is_trim ? "sssss" : "sss", "HF.TOPIC", c->operands[0], c->operands[1], c->operands[2],
               c->operands[3]);
    code = topics_send(r, 0);
    if (code == HF_TOOL_OK && !is_trim && topics_int(r->replies[0]) == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "there is no topic '%s'", c->operands[1]);
    return code == HF_TOOL_OK ? print_result(r) : code;
}

/* ---- the command line ---------------------------------------------------------------------------- */

static bool take_change(const struct hf_option *option, char *text)
{
    const char *equals = strchr(text, '=');

    if (strcmp(option->name, "--set") != 0) {
        topics_add(option->data, "ss", option->name + 2, text);
    } else if (equals) {
        topics_add(option->data, "s", "SET");
        topics_word(option->data, hf_slice(text, (size_t)(equals - text)));
        topics_add(option->data, "s", equals + 1);
    } else {
        return hf_tool_fail(false, "--set needs NAME=VALUE, not '%s'", text);
    }
    return true;
}

static int run(struct call *c)
{
    static const struct {
        const char *name, *usage;
        int n_operands;
        int (*run)(struct call *c);
    } commands[] = {
        {"list", "", 1, run_list},
        {"describe", " TOPIC", 2, run_describe},
        {"create", " TOPIC [--partitions N] [--set NAME=VALUE]...", 2, run_change},
        {"alter", " TOPIC [--partitions N] [--set NAME=VALUE]... [--reset NAME]...", 2, run_change},
        {"trim", " TOPIC PARTITION OFFSET|end [--yes]", 4, run_deletion},
        {"delete", " TOPIC [--yes]", 2, run_deletion},
    };
    int n = 0;

    while (n < 4 && c->operands[n])
        n++;
    for (size_t i = 0; n > 0 && i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(c->operands[0], commands[i].name) != 0)
            continue;
        if (n == commands[i].n_operands && (c->changes.n == 0 || commands[i].run == run_change))
            return hf_tool_default_server(c->request.tool) ? commands[i].run(c) : HF_TOOL_USAGE;
        fprintf(stderr, "usage: holdfast topic %s%s\n", commands[i].name, commands[i].usage);
        return HF_TOOL_USAGE;
    }
    return HF_OPTIONS_FAIL_SUBCOMMAND("topic", c->operands[0], commands);
}

int hf_tool_topic(struct hf_tool *tool, int argc, char **argv)
{
    struct call c = {.request.tool = tool};
    uint64_t n_partitions;
    const struct hf_option options[] = {
        {"--partitions", .number = &n_partitions, .low = 1, .high = INT32_MAX, .take = take_change, .data = &c.changes},
        {"--set", .needs = "NAME=VALUE", .take = take_change, .data = &c.changes},
        {"--reset", .needs = "the name of a setting", .take = take_change, .data = &c.changes},
        {"--yes", .flag = &c.is_confirmed},
        {0},
    };
    int code = HF_TOOL_USAGE;

    if (hf_options_parse(tool, options, argc, argv, print_help, c.operands, 4, &code))
        code = run(&c);
    hf_buf_free(&c.changes.bytes);
    return topics_finish(&c.request, code);
}
