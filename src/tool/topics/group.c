/* group.c: `holdfast group`, which shows consumer groups and their lag, and resets their offsets. */
#include "topics/internal.h"

#include "base/util.h"
#include "batch/gaps.h"
#include "tool/times.h"

#include <holdfast/errors.h>
#include <stdlib.h>

enum target { TO_FIRST, TO_END, TO_OFFSET, BY_SHIFT, TO_TIME };

struct call {
    struct topics_request request;
    const char *operands[3]; /* the command, the group and the topic */
    const char *to, *shift, *since;
    uint64_t partition;
    bool is_dry;
    enum target target;
    int64_t number;  /* the offset, the shift or the time */
    redisReply *old; /* the offsets before a reset */
};

static void print_help(void)
{
    printf(
        "usage: holdfast group [options] COMMAND\n\n"
        "  list [PREFIX]               list the groups with their state, members and total lag\n"
        "  describe GROUP              show a group, its members with their partitions, and its offsets\n"
        "  lag GROUP [TOPIC]           show the committed offset, the end and the lag of each partition\n"
        "  reset GROUP TOPIC           move the offsets, as given by --to, --shift or --since, and show the old ones\n"
        "  delete GROUP [TOPIC]        delete a group, or only its offsets in a topic\n\n"
        "A group must have no members for reset and delete.\n\n"
        "      --to first|end|OFFSET   the new offset, limited to the range of each partition\n"
        "      --shift N               move by N offsets; a negative number moves back\n"
        "      --since TIME            move to the first record with this or a later timestamp\n"
        "      --partition N           reset only this partition\n"
        "      --dry-run               show the result of a reset, and change nothing\n"
        "%s\n" TOPICS_TIME_HELP,
        hf_tool_options_help);
}

static int fail_absent(const struct call *c)
{
    return hf_tool_fail(HF_TOOL_FAILED, "there is no group '%s'", c->operands[1]);
}

/* ---- list, lag, describe ------------------------------------------------------------------------- */

static const char *const offset_columns[] = {"topic", "partition", "offset", "end", "lag", NULL};

static struct topics_table table_of(const struct call *c, const char *const *columns, const redisReply *maps)
{
    struct topics_table table = {.tool = c->request.tool, .columns = columns};

    for (size_t i = 0; i < hf_tool_count(maps); i++)
        topics_row(&table, hf_tool_at(maps, i));
    return table;
}

static int print_table(struct topics_table table)
{
    struct hf_buf out = {0};

    topics_put_table(&out, &table);
    return topics_print(&out);
}

static int run_list(struct call *c)
{
    static const char *const columns[] = {"name", "state", "members", "lag", NULL};
    struct topics_request *r = &c->request;
    int code;

    topics_add(&r->words, c->operands[1] ? "sss" : "ss", "HF.GROUP", "LIST", c->operands[1]);
    code = topics_send(r, TOPICS_REPEATABLE);
    return code == HF_TOOL_OK ? print_table(table_of(c, columns, r->replies[0])) : code;
}

/* The replies are the group and its offsets. `wants_all` adds the partitions without a commit. */
static int ask_group(struct call *c, bool wants_all)
{
    struct topics_request *r = &c->request;
    const char *topic = c->operands[2];
    int code;

    topics_add(&r->words, "sss", "HF.GROUP", "DESCRIBE", c->operands[1]);
    topics_end_command(r);
    topics_add(&r->words, topic ? "ssss" : "sss", "HF.GROUP", "OFFSETS", c->operands[1], topic);
    if (wants_all)
        topics_add(&r->words, topic ? "s" : "ss", topic ? "ALL" : "*", "ALL");
    code = topics_send(r, TOPICS_REPEATABLE | TOPICS_KEEPS_ERRORS);
    if (code == HF_TOOL_OK && wants_all && hf_tool_is_error(r->replies[1], "ERR"))
        return ask_group(c, false); /* release 0.6.0 lacks the option */
    for (size_t i = 0; i < 2 && code == HF_TOOL_OK; i++)
        code = topics_check(r->replies[i]);
    return code == HF_TOOL_OK && hf_tool_count(r->replies[0]) == 0 ? fail_absent(c) : code;
}

static int run_lag(struct call *c)
{
    int code = ask_group(c, true);

    return code == HF_TOOL_OK ? print_table(table_of(c, offset_columns, c->request.replies[1])) : code;
}

static int compare_numbers(const void *left, const void *right)
{
    int64_t a = topics_int(*(redisReply *const *)left), b = topics_int(*(redisReply *const *)right);

    return (a > b) - (a < b);
}

/* The assignment becomes text such as "orders:0,2 payments:1". */
static void add_member(struct topics_table *table, const redisReply *member)
{
    const redisReply *assignment = hf_tool_field(member, "assignment");
    struct hf_buf text = {0};

    for (const char *const *column = table->columns; column[1]; column++)
        topics_cell(table, hf_tool_field(member, *column));
    for (size_t i = 0; i < hf_tool_count(assignment); i += 2) {
        struct hf_slice topic = topics_bytes(hf_tool_at(assignment, i));
        const redisReply *partitions = hf_tool_at(assignment, i + 1);

        if (hf_tool_count(partitions) > 1)
            qsort(partitions->element, partitions->elements, sizeof(redisReply *), compare_numbers);
        hf_buf_put(&text, " ", i != 0);
        hf_buf_put(&text, topic.ptr, topic.len);
        for (size_t k = 0; k < hf_tool_count(partitions); k++)
            hf_buf_printf(&text, "%c%lld", k == 0 ? ':' : ',', (long long)topics_int(hf_tool_at(partitions, k)));
    }
    topics_cell_text(table, text.len != 0 ? hf_buf_slice(&text) : hf_slice_str(""));
    hf_buf_free(&text);
}

static int run_describe(struct call *c)
{
    static const char *const fields[] = {"name", "state", "generation", "protocol", "lag", NULL};
    static const char *const of_member[] = {"id", "instance", "host", "assignment", NULL};
    struct topics_request *r = &c->request;
    struct topics_table members = {.tool = r->tool, .columns = of_member}, offsets;
    struct hf_buf out = {0};
    const redisReply *list;
    int code = ask_group(c, true);

    if (code != HF_TOOL_OK)
        return code;
    list = hf_tool_field(r->replies[0], "members");
    for (size_t i = 0; i < hf_tool_count(list); i++)
        add_member(&members, hf_tool_at(list, i));
    offsets = table_of(c, offset_columns, r->replies[1]);
    topics_put_fields(&out, r->tool, r->replies[0], fields);
    topics_put_part(&out, "members", &members);
    topics_put_part(&out, "offsets", &offsets);
    return topics_print_parts(&out, r->tool);
}

/* ---- reset, delete ------------------------------------------------------------------------------- */

static void begin_reset(struct topics_words *w, const struct call *c, uint64_t partition)
{
    topics_add(w, "ssss", "HF.GROUP", "RESET", c->operands[1], c->operands[2]);
    if (partition != TOPICS_NO_PARTITION)
        topics_add(w, "si", "PARTITION", (int64_t)partition);
}

/* One transaction moves the offsets of all partitions. */
static int move_offsets(struct call *c, const redisReply *offsets, bool commits)
{
    struct topics_request *r = &c->request;
    struct topics_words command = {0};
    size_t n = hf_tool_count(offsets);

    topics_add(&r->words, "ssi", "HF.TXN", "THEN", (int64_t)n);
    for (size_t i = 0; i < n; i++) {
        topics_add(&command, "ssss", "HF.GROUP", commits ? "COMMIT" : "RESET", c->operands[1], c->operands[2]);
        if (commits)
            topics_add(&command, "ii", (int64_t)i, topics_int(hf_tool_at(offsets, i)));
        else
            topics_add(&command, "sisi", "PARTITION", (int64_t)i, "OFFSET", topics_int(hf_tool_at(offsets, i)));
        topics_nest(&r->words, &command);
    }
    hf_buf_free(&command.bytes);
    return topics_send(r, TOPICS_KEEPS_ERRORS);
}

/* Inside a transaction, RESET needs the partitions in the slot of the group, and COMMIT does not. */
static int reset_to_time(struct call *c)
{
    struct topics_request *r = &c->request;
    redisReply *offsets;
    int code;

    topics_add(&r->words, "sssi", "HF.TOPIC", "SEEK", c->operands[2], c->number);
    code = topics_send(r, TOPICS_REPEATABLE);
    if (code != HF_TOOL_OK)
        return code;
    if (c->partition != TOPICS_NO_PARTITION) {
        begin_reset(&r->words, c, c->partition);
        topics_add(&r->words, "si", "OFFSET", topics_int(hf_tool_at(r->replies[0], c->partition)));
        return topics_send(r, 0);
    }
    offsets = hf_tool_take_reply(&r->request);
    code = move_offsets(c, offsets, false);
    if (code == HF_TOOL_OK && hf_tool_is_error(r->replies[0], NULL) &&
        holdfast_error_is(hf_tool_cause(r->replies[0]), "CROSSSLOT"))
        code = move_offsets(c, offsets, true);
    freeReplyObject(offsets);
    if (code == HF_TOOL_OK)
        code = topics_check(r->replies[0]);
    return code == HF_TOOL_OK ? topics_check(hf_tool_at(hf_tool_at(r->replies[0], 1), 0)) : code;
}

static int reset_to_offset(struct call *c)
{
    static const char *const words[] = {"FIRST", "END", "OFFSET", "SHIFT"};
    struct topics_request *r = &c->request;

    begin_reset(&r->words, c, c->partition);
    topics_add(&r->words, c->target >= TO_OFFSET ? "si" : "s", words[c->target], c->number);
    return topics_send(r, 0);
}

static int parse_target(struct call *c)
{
    c->target = c->since ? TO_TIME : c->shift ? BY_SHIFT : TO_OFFSET;
    if (c->since)
        return hf_time_option("--since", c->since, TOPICS_TIME_FLAGS, &c->number) ? HF_TOOL_OK : HF_TOOL_USAGE;
    if (c->shift && !hf_parse_int64(hf_slice_str(c->shift + (c->shift[0] == '+')), &c->number))
        return hf_tool_fail(HF_TOOL_USAGE, "--shift must be a number, not '%s'", c->shift);
    if (c->to && (strcmp(c->to, "first") == 0 || strcmp(c->to, "end") == 0))
        c->target = c->to[0] == 'f' ? TO_FIRST : TO_END;
    else if (c->to && (!hf_parse_int64(hf_slice_str(c->to), &c->number) || c->number < 0))
        return hf_tool_fail(HF_TOOL_USAGE, "--to must be first, end or an offset, not '%s'", c->to);
    return HF_TOOL_OK;
}

static const char *const reset_columns[] = {"topic", "partition", "offset", "end", "lag", "old", NULL};

static int64_t int_field(const redisReply *map, const char *name)
{
    return topics_int(hf_tool_field(map, name));
}

/* Returns the row of a partition before the reset, or NULL. The rows are sorted. */
static const redisReply *old_row(const struct call *c, int64_t partition)
{
    size_t low = 0, high = hf_tool_count(c->old);

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int64_t found = int_field(hf_tool_at(c->old, middle), "partition");

        if (found == partition)
            return hf_tool_at(c->old, middle);
        if (found < partition)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static void add_reset_row(struct topics_table *table, const struct call *c, const redisReply *row)
{
    const redisReply *old = old_row(c, int_field(row, "partition"));

    for (const char *const *column = offset_columns; *column; column++)
        topics_cell_field(table, row, *column);
    topics_cell(table, old ? hf_tool_field(old, "offset") : NULL);
}

/* Follows HF.GROUP RESET. `number` is that of the call, or the offset of its time. */
static void add_predicted_row(struct topics_table *table, const struct call *c, const redisReply *range, int64_t number)
{
    int64_t partition = int_field(range, "partition"), first = int_field(range, "first"), end = int_field(range, "end");
    int64_t offset = c->target == TO_FIRST ? first : c->target == TO_END ? end : number;
    const redisReply *old = old_row(c, partition);
    struct hf_buf gaps = {0};

    topics_gaps(range, &gaps);
    if (c->target == BY_SHIFT)
        offset = hf_gaps_shift(hf_buf_slice(&gaps), end, old ? int_field(old, "offset") : first, number);
    offset = offset < first ? first : offset > end ? end : offset;
    topics_cell_text(table, hf_slice_str(c->operands[2]));
    topics_cell_int(table, partition);
    topics_cell_int(table, offset);
    topics_cell_int(table, end);
    topics_cell_int(table, hf_gaps_distance(hf_buf_slice(&gaps), offset, end));
    hf_buf_free(&gaps);
    topics_cell(table, old ? hf_tool_field(old, "offset") : NULL);
}

static int predict_reset(struct call *c)
{
    struct topics_request *r = &c->request;
    struct topics_table table = {.tool = r->tool, .columns = reset_columns};
    int code;

    topics_add(&r->words, "sss", "HF.TOPIC", "OFFSETS", c->operands[2]);
    topics_end_command(r);
    topics_add(&r->words, "sss", "HF.GROUP", "DESCRIBE", c->operands[1]);
    topics_end_command(r);
    if (c->target == TO_TIME)
        topics_add(&r->words, "sssi", "HF.TOPIC", "SEEK", c->operands[2], c->number);
    code = topics_send(r, TOPICS_REPEATABLE);
    if (code != HF_TOOL_OK)
        return code;
    if (c->partition != TOPICS_NO_PARTITION && c->partition >= hf_tool_count(r->replies[0]))
        return hf_tool_fail(HF_TOOL_FAILED, "NOTOPIC there is no such topic or partition");
    for (size_t i = 0; i < hf_tool_count(r->replies[0]); i++) {
        if (c->partition == TOPICS_NO_PARTITION || c->partition == i)
            add_predicted_row(&table, c, hf_tool_at(r->replies[0], i),
                              c->target == TO_TIME ? topics_int(hf_tool_at(r->replies[2], i)) : c->number);
        else if (old_row(c, (int64_t)i))
            add_reset_row(&table, c, old_row(c, (int64_t)i));
    }
    code = print_table(table);
    if (hf_tool_count(r->replies[1]) != 0 && hf_tool_count(hf_tool_field(r->replies[1], "members")) != 0)
        hf_tool_error("the group has members; stop its consumers before the reset");
    hf_tool_error("nothing was changed (--dry-run)");
    return code;
}

static int reset(struct call *c)
{
    struct topics_table table = {.tool = c->request.tool, .columns = reset_columns};
    int code = c->target == TO_TIME ? reset_to_time(c) : reset_to_offset(c);

    if (code == HF_TOOL_OK)
        code = ask_group(c, false);
    if (code != HF_TOOL_OK)
        return code;
    for (size_t i = 0; i < hf_tool_count(c->request.replies[1]); i++)
        add_reset_row(&table, c, hf_tool_at(c->request.replies[1], i));
    return print_table(table);
}

static int run_reset(struct call *c)
{
    struct topics_request *r = &c->request;
    int code = parse_target(c);

    if (code != HF_TOOL_OK)
        return code;
    topics_add(&r->words, "ssss", "HF.GROUP", "OFFSETS", c->operands[1], c->operands[2]);
    code = topics_send(r, TOPICS_REPEATABLE);
    if (code != HF_TOOL_OK)
        return code;
    c->old = hf_tool_take_reply(&r->request);
    code = c->is_dry ? predict_reset(c) : reset(c);
    freeReplyObject(c->old);
    return code;
}

static int run_delete(struct call *c)
{
    struct topics_request *r = &c->request;
    struct hf_buf out = {0};
    int code;

    topics_add(&r->words, c->operands[2] ? "sssss" : "sss", "HF.GROUP", "DELETE", c->operands[1], "TOPIC",
               c->operands[2]);
    code = topics_send(r, 0);
    if (code != HF_TOOL_OK)
        return code;
    if (!c->operands[2] && topics_int(r->replies[0]) == 0)
        return fail_absent(c);
    hf_tool_print_reply(&out, r->replies[0], HF_TOOL_RAW);
    return topics_print(&out);
}

/* ---- the command line ---------------------------------------------------------------------------- */

static int run(struct call *c)
{
    static const struct {
        const char *name, *usage;
        int n_min, n_max;
        int (*run)(struct call *c);
    } commands[] = {
        {"list", "[PREFIX]", 1, 2, run_list},
        {"describe", "GROUP", 2, 2, run_describe},
        {"lag", "GROUP [TOPIC]", 2, 3, run_lag},
        {"reset", "GROUP TOPIC [--partition N] [--dry-run] --to first|end|OFFSET | --shift N | --since TIME", 3, 3,
         run_reset},
        {"delete", "GROUP [TOPIC]", 2, 3, run_delete},
    };
    int n = 0, n_targets = (c->to != NULL) + (c->shift != NULL) + (c->since != NULL);

    while (n < 3 && c->operands[n])
        n++;
    for (size_t i = 0; n > 0 && i < sizeof commands / sizeof commands[0]; i++) {
        bool is_reset = commands[i].run == run_reset;

        if (strcmp(c->operands[0], commands[i].name) != 0)
            continue;
        if (n >= commands[i].n_min && n <= commands[i].n_max && n_targets == is_reset &&
            (is_reset || (c->partition == TOPICS_NO_PARTITION && !c->is_dry)))
            return hf_tool_default_server(c->request.tool) ? commands[i].run(c) : HF_TOOL_USAGE;
        fprintf(stderr, "usage: holdfast group %s %s\n", commands[i].name, commands[i].usage);
        return HF_TOOL_USAGE;
    }
    return HF_OPTIONS_FAIL_SUBCOMMAND("group", c->operands[0], commands);
}

int hf_tool_group(struct hf_tool *tool, int argc, char **argv)
{
    struct call c = {.request.tool = tool, .partition = TOPICS_NO_PARTITION};
    const struct hf_option options[] = {
        {"--to", .text = &c.to},          {"--shift", .text = &c.shift},         {"--since", .text = &c.since},
        {"--dry-run", .flag = &c.is_dry}, TOPICS_OPTION_PARTITION(&c.partition), {0},
    };
    int code = HF_TOOL_USAGE;

    if (hf_options_parse(tool, options, argc, argv, print_help, c.operands, 3, &code))
        code = run(&c);
    return topics_finish(&c.request, code);
}
