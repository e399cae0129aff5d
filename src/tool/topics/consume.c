/* consume.c: `holdfast consume`, which prints the records of a topic.
 *
 * A fetch must have one slot if there are several shards, and counts against the first split otherwise. So each fetch
 * reads one partition. To follow several partitions, the tool polls their offsets, because only one fetch can block. */
#include "topics/internal.h"

#include "base/mem.h"
#include "base/util.h"
#include "batch/gaps.h"
#include "tool/times.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

#define FETCH_RECORDS_MAX 5000 /* of each partition */
#define REFRESH_MS        5000 /* --follow looks for new partitions this often */
#define FETCHES_MAX       16   /* in one round trip */
#define POLL_FIRST_MS     2u
#define POLL_MAX_MS       100u
#define PAUSE_MAX_MS      1000u
#define DONE              (-1) /* in place of an exit code: stop with success */

enum start { START_FIRST, START_LAST, START_OFFSET, START_TIME };

struct position {
    int64_t next, end; /* end: as of the start */
    int64_t latest;    /* the end as of the last refresh */
    int64_t committed;
};

struct consumer {
    struct topics_request request;
    const char *topic, *group, *separator;
    uint64_t partition, n_left;
    enum start start;
    int64_t start_at; /* a number of offsets before the end, an offset or a time */
    bool follows, wants_uncommitted, has_zeros, is_verbose, is_terminal;
    struct position *positions;
    size_t n_partitions, turn; /* turn: the partition that is considered next */
    uint64_t n_skips;          /* of records that were deleted before they were read */
    uint64_t refreshed_ms, refresh_took_ms;
    struct hf_backoff poll;
    struct hf_buf out;
};

static void print_help(void)
{
    printf("usage: holdfast consume [options] TOPIC\n\n"
           "Prints the value of each record of a topic on a line, and exits at the end that the topic had at the\n"
           "start. The records of each partition are in order. With --json, each line is an object with partition,\n"
           "offset, timestamp, key, value and headers.\n\n"
           "  -f, --follow                wait for new records instead of exiting\n"
           "      --from first|end|OFFSET where to start in each partition (first)\n"
           "      --last N                start N offsets before the end of each partition\n"
           "      --since TIME            start at the first record with this or a later timestamp\n"
           "      --group NAME            start at the group's offsets, if it has any, and commit after printing\n"
           "      --partition N           read only this partition\n"
           "  -n, --count N               exit after N records\n"
           "      --uncommitted           include the records of open and aborted transactions\n"
           "  -K SEPARATOR                print the key and this separator before the value\n"
           "  -v, --verbose               print the partition, offset and time before each record, with tabs\n"
           "  -z                          end each record with a zero byte instead of a newline\n"
           "%s\n" TOPICS_TIME_HELP,
           hf_tool_options_help);
}

static bool is_selected(const struct consumer *c, size_t partition)
{
    return c->partition == TOPICS_NO_PARTITION || c->partition == partition;
}

static bool blocks(const struct consumer *c)
{
    return c->follows && (c->partition != TOPICS_NO_PARTITION || c->n_partitions == 1);
}

/* ---- positions ----------------------------------------------------------------------------------- */

static int64_t first_of(const redisReply *partitions, size_t i)
{
    return topics_int(hf_tool_field(hf_tool_at(partitions, i), "first"));
}

/* Takes the reply of HF.TOPIC OFFSETS. New partitions start at their first record. */
static void add_partitions(struct consumer *c, const redisReply *partitions)
{
    size_t n = hf_tool_count(partitions);

    c->refreshed_ms = hf_tool_now_ms();
    if (n > c->n_partitions)
        c->positions = hf_realloc(c->positions, n * sizeof *c->positions);
    for (size_t i = 0; i < n; i++) {
        int64_t end = topics_int(hf_tool_field(hf_tool_at(partitions, i), c->wants_uncommitted ? "end" : "stable"));

        if (i == c->n_partitions)
            c->positions[c->n_partitions++] =
                (struct position){.next = first_of(partitions, i), .end = end, .committed = -1};
        c->positions[i].latest = end;
    }
}

/* Retention may delete records before they are read. */
static void skip_deleted(struct consumer *c, const redisReply *partitions)
{
    for (size_t i = 0; i < c->n_partitions; i++) {
        int64_t first = first_of(partitions, i);

        if (!is_selected(c, i) || c->positions[i].next >= first)
            continue;
        hf_tool_error("partition %zu: offsets %" PRId64 " to %" PRId64 " have been deleted", i, c->positions[i].next,
                      first - 1);
        c->positions[i].next = first;
        c->n_skips++;
    }
}

static int refresh(struct consumer *c)
{
    struct topics_request *r = &c->request;
    uint64_t started_ms = hf_tool_now_ms();
    int code;

    topics_add(&r->words, "sss", "HF.TOPIC", "OFFSETS", c->topic);
    code = topics_send(r, TOPICS_REPEATABLE);
    c->refresh_took_ms = hf_tool_now_ms() - started_ms;
    if (code == HF_TOOL_OK) {
        add_partitions(c, r->replies[0]);
        skip_deleted(c, r->replies[0]);
    }
    return code;
}

static void seek_last(struct position *p, const redisReply *partition, int64_t n)
{
    struct hf_buf gaps = {0};
    int64_t offset;

    topics_gaps(partition, &gaps);
    offset = hf_gaps_shift(hf_buf_slice(&gaps), p->end, p->end, -n);
    p->next = offset > p->next ? offset : p->next;
    hf_buf_free(&gaps);
}

/* The request still has the reply of refresh. */
static int seek(struct consumer *c)
{
    struct topics_request *r = &c->request;
    int code = HF_TOOL_OK;

    if (c->start == START_TIME) {
        topics_add(&r->words, "sssi", "HF.TOPIC", "SEEK", c->topic, c->start_at);
        code = topics_send(r, TOPICS_REPEATABLE);
    }
    for (size_t i = 0; i < c->n_partitions && code == HF_TOOL_OK; i++) {
        struct position *p = &c->positions[i];

        if (c->start == START_TIME)
            p->next = topics_int(hf_tool_at(r->replies[0], i));
        else if (c->start == START_OFFSET)
            p->next = c->start_at < p->end ? c->start_at : p->end;
        else if (c->start == START_LAST)
            seek_last(p, hf_tool_at(r->replies[0], i), c->start_at);
    }
    return code;
}

static int resume_group(struct consumer *c)
{
    struct topics_request *r = &c->request;
    int code;

    topics_add(&r->words, "sss", "HF.GROUP", "DESCRIBE", c->group);
    topics_end_command(r);
    topics_add(&r->words, "ssss", "HF.GROUP", "OFFSETS", c->group, c->topic);
    code = topics_send(r, TOPICS_REPEATABLE);
    if (code != HF_TOOL_OK)
        return code;
    if (hf_tool_count(hf_tool_field(r->replies[0], "members")) != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the group has members; stop its consumers first");
    for (size_t i = 0; i < hf_tool_count(r->replies[1]); i++) {
        const redisReply *commit = hf_tool_at(r->replies[1], i);
        uint64_t partition = hf_tool_uint(commit, "partition");
        int64_t offset = topics_int(hf_tool_field(commit, "offset"));

        if (partition < c->n_partitions && offset >= 0)
            c->positions[partition].next = c->positions[partition].committed = offset;
    }
    return HF_TOOL_OK;
}

static int commit(struct consumer *c)
{
    struct topics_request *r = &c->request;

    for (size_t i = 0; c->group && i < c->n_partitions; i++) {
        struct position *p = &c->positions[i];

        if (!is_selected(c, i) || p->committed == p->next)
            continue;
        topics_add(&r->words, "ssssii", "HF.GROUP", "COMMIT", c->group, c->topic, (int64_t)i, p->next);
        topics_end_command(r);
        p->committed = p->next;
    }
    return hf_tool_pending(&r->request) != 0 ? topics_send(r, TOPICS_REPEATABLE) : HF_TOOL_OK;
}

/* ---- records ------------------------------------------------------------------------------------- */

enum { RECORD_OFFSET, RECORD_TIMESTAMP, RECORD_KEY, RECORD_VALUE, RECORD_HEADERS };

static void put_object(struct hf_buf *out, size_t partition, const redisReply *record)
{
    const redisReply *headers = hf_tool_at(record, RECORD_HEADERS);

    hf_buf_printf(out, "{\"partition\":%zu,\"offset\":%" PRId64 ",\"timestamp\":%" PRId64 ",\"key\":", partition,
                  topics_int(hf_tool_at(record, RECORD_OFFSET)), topics_int(hf_tool_at(record, RECORD_TIMESTAMP)));
    topics_put_json(out, topics_bytes(hf_tool_at(record, RECORD_KEY)));
    hf_buf_printf(out, ",\"value\":");
    topics_put_json(out, topics_bytes(hf_tool_at(record, RECORD_VALUE)));
    hf_buf_printf(out, ",\"headers\":[");
    for (size_t i = 0; i < hf_tool_count(headers); i += 2) {
        hf_buf_printf(out, i == 0 ? "[" : ",[");
        topics_put_json(out, topics_bytes(hf_tool_at(headers, i)));
        hf_buf_put_u8(out, ',');
        topics_put_json(out, topics_bytes(hf_tool_at(headers, i + 1)));
        hf_buf_put_u8(out, ']');
    }
    hf_buf_printf(out, "]}");
}

static void put_bytes(struct consumer *c, const redisReply *reply)
{
    struct hf_slice bytes = topics_bytes(reply);

    for (const uint8_t *tab; c->is_terminal && bytes.len != 0 && (tab = memchr(bytes.ptr, '\t', bytes.len));) {
        size_t n = (size_t)(tab - bytes.ptr);

        hf_tool_put_printable(&c->out, hf_slice(bytes.ptr, n));
        hf_buf_put_u8(&c->out, '\t');
        bytes = hf_slice(tab + 1, bytes.len - n - 1);
    }
    if (c->is_terminal)
        hf_tool_put_printable(&c->out, bytes);
    else
        hf_buf_put(&c->out, bytes.ptr, bytes.len);
}

static void put_line(struct consumer *c, size_t partition, const redisReply *record)
{
    char time[HF_TIME_SIZE];

    if (c->is_verbose)
        hf_buf_printf(&c->out, "%zu\t%" PRId64 "\t%s\t", partition, topics_int(hf_tool_at(record, RECORD_OFFSET)),
                      hf_time_format(topics_int(hf_tool_at(record, RECORD_TIMESTAMP)), time));
    if (c->separator) {
        put_bytes(c, hf_tool_at(record, RECORD_KEY));
        hf_buf_put(&c->out, c->separator, strlen(c->separator));
    }
    put_bytes(c, hf_tool_at(record, RECORD_VALUE));
}

/* `fetched` is [partition, next offset, records]. Returns false if it does not advance the position. */
static bool put_partition(struct consumer *c, const redisReply *fetched)
{
    size_t partition = (size_t)topics_int(hf_tool_at(fetched, 0));
    const redisReply *records = hf_tool_at(fetched, 2);
    struct position *p;

    if (partition >= c->n_partitions)
        return false;
    p = &c->positions[partition];
    if (topics_int(hf_tool_at(fetched, 1)) <= p->next)
        return false;
    for (size_t i = 0; i < hf_tool_count(records); i++, c->n_left--) {
        const redisReply *record = hf_tool_at(records, i);

        p->next = topics_int(hf_tool_at(record, RECORD_OFFSET));
        if (c->n_left == 0 || (!c->follows && p->next >= p->end))
            return true;
        if (c->request.tool->style == HF_TOOL_JSON)
            put_object(&c->out, partition, record);
        else
            put_line(c, partition, record);
        hf_buf_put_u8(&c->out, c->has_zeros ? 0 : '\n');
    }
    p->next = topics_int(hf_tool_at(fetched, 1));
    p->latest = p->next > p->latest ? p->next : p->latest;
    return true;
}

/* The server reports a position after the end, unless it is in the gap of a restore. */
static bool is_due(const struct consumer *c, const struct position *p)
{
    return blocks(c) || (c->follows ? p->next != p->latest : p->next < p->end);
}

/* The partitions take turns. Returns false if there is nothing to read. */
static bool add_fetches(struct consumer *c)
{
    struct topics_request *r = &c->request;
    int64_t block_ms = (int64_t)r->tool->timeout_ms / 2 + 1;

    for (size_t k = 0; k < c->n_partitions && hf_tool_pending(&r->request) < FETCHES_MAX; k++) {
        size_t i = c->turn++ % c->n_partitions;

        if (!is_selected(c, i) || !is_due(c, &c->positions[i]))
            continue;
        topics_add(&r->words, "ssiisi", "HF.FETCH", c->topic, (int64_t)i, c->positions[i].next, "COUNT",
                   c->n_left < FETCH_RECORDS_MAX ? (int64_t)c->n_left : (int64_t)FETCH_RECORDS_MAX);
        if (blocks(c))
            topics_add(&r->words, "si", "BLOCK", block_ms < REFRESH_MS ? block_ms : (int64_t)REFRESH_MS);
        if (c->wants_uncommitted)
            topics_add(&r->words, "s", "UNCOMMITTED");
        topics_end_command(r);
    }
    return hf_tool_pending(&r->request) != 0;
}

static int on_error(struct consumer *c, const redisReply *reply)
{
    uint64_t n_skips = c->n_skips;
    char *error;
    int code;

    if (!hf_tool_is_error(reply, "OUTOFRANGE"))
        return topics_check(reply);
    error = hf_strdup(reply->str);
    code = refresh(c);
    if (code == HF_TOOL_OK && c->n_skips == n_skips)
        code = hf_tool_fail(HF_TOOL_FAILED, "%s", error);
    hf_free(error);
    return code;
}

/* The offsets of thousands of partitions take long, and must not keep the cluster busy. */
static int poll_offsets(struct consumer *c)
{
    uint64_t ms = hf_backoff_next(&c->poll, POLL_FIRST_MS, POLL_MAX_MS) + c->refresh_took_ms;

    (void)poll(NULL, 0, (int)(ms < PAUSE_MAX_MS ? ms : PAUSE_MAX_MS));
    return refresh(c);
}

static int fetch(struct consumer *c)
{
    struct topics_request *r = &c->request;
    bool has_advanced = false;
    int code;

    if (c->n_left == 0)
        return DONE;
    if (!add_fetches(c))
        return c->follows ? poll_offsets(c) : DONE;
    code = topics_send(r, TOPICS_REPEATABLE | TOPICS_KEEPS_ERRORS);
    if (code != HF_TOOL_OK)
        return code;
    for (size_t i = 0; i < r->request.n_replies; i++)
        if (hf_tool_is_error(r->replies[i], NULL))
            return on_error(c, r->replies[i]);
    for (size_t i = 0; i < r->request.n_replies; i++)
        has_advanced |= put_partition(c, hf_tool_at(r->replies[i], 0));
    if (!has_advanced && !c->follows)
        return hf_tool_fail(HF_TOOL_FAILED, "the topic ends earlier than before; it may have been created again");
    if (!has_advanced && !blocks(c))
        return poll_offsets(c);
    c->poll = (struct hf_backoff){0};
    if (!topics_flush(&c->out))
        return errno == EPIPE ? DONE : HF_TOOL_FAILED;
    return commit(c);
}

/* `consume --follow | head -1` must end even if no further record arrives. */
static bool is_output_closed(void)
{
    struct pollfd output = {.fd = STDOUT_FILENO};

    return poll(&output, 1, 0) == 1 && (output.revents & (POLLERR | POLLHUP));
}

static int consume(struct consumer *c)
{
    int code = refresh(c);

    if (code == HF_TOOL_OK && c->partition != TOPICS_NO_PARTITION && c->partition >= c->n_partitions)
        return hf_tool_fail(HF_TOOL_FAILED, "the topic has the partitions 0 to %zu", c->n_partitions - 1);
    if (code == HF_TOOL_OK)
        code = seek(c);
    if (code == HF_TOOL_OK && c->group)
        code = resume_group(c);
    if (code == HF_TOOL_OK)
        code = commit(c); /* the next run must not start at a later end */
    while (code == HF_TOOL_OK && !is_output_closed()) {
        code = fetch(c);
        if (code == HF_TOOL_OK && c->follows && hf_tool_now_ms() - c->refreshed_ms >= REFRESH_MS)
            code = refresh(c);
    }
    if (code != DONE && code != HF_TOOL_OK)
        return code;
    return c->n_skips != 0 ? HF_TOOL_FAILED : HF_TOOL_OK;
}

/* ---- the command line ---------------------------------------------------------------------------- */

static bool choose_start(struct consumer *c, const char *from, uint64_t last, const char *since)
{
    if ((from != NULL) + (last != UINT64_MAX) + (since != NULL) > 1)
        return hf_tool_fail(false, "--from, --last and --since are mutually exclusive");
    if (since) {
        c->start = START_TIME;
        return hf_time_option("--since", since, TOPICS_TIME_FLAGS, &c->start_at);
    }
    if (last != UINT64_MAX || (from && strcmp(from, "end") == 0)) {
        c->start = START_LAST;
        c->start_at = from ? 0 : (int64_t)last;
    } else if (from && strcmp(from, "first") != 0 && strcmp(from, "0") != 0) {
        c->start = START_OFFSET;
        if (!hf_parse_int64(hf_slice_str(from), &c->start_at) || c->start_at < 0)
            return hf_tool_fail(false, "--from must be first, end or an offset, not '%s' (--since takes a time)", from);
    }
    return true;
}

int hf_tool_consume(struct hf_tool *tool, int argc, char **argv)
{
    struct consumer c = {.request.tool = tool, .partition = TOPICS_NO_PARTITION, .n_left = UINT64_MAX};
    const char *from = NULL, *since = NULL;
    uint64_t last = UINT64_MAX;
    const struct hf_option options[] = {
        {"-f", .flag = &c.follows},
        {"--follow", .flag = &c.follows},
        {"--from", .text = &from},
        {"--last", .number = &last, .high = INT64_MAX},
        {"--since", .text = &since},
        {"--group", .text = &c.group},
        TOPICS_OPTION_PARTITION(&c.partition),
        {"-n", .number = &c.n_left, .high = INT64_MAX},
        {"--count", .number = &c.n_left, .high = INT64_MAX},
        {"--uncommitted", .flag = &c.wants_uncommitted},
        {"-K", .text = &c.separator},
        {"-v", .flag = &c.is_verbose},
        {"--verbose", .flag = &c.is_verbose},
        {"-z", .flag = &c.has_zeros},
        {0},
    };
    int code = HF_TOOL_USAGE;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &c.topic, 1, &code))
        return code;
    if (!c.topic)
        return hf_tool_fail(HF_TOOL_USAGE, "consume needs a topic (try holdfast consume --help)");
    if (tool->style == HF_TOOL_JSON && c.separator)
        return hf_tool_fail(HF_TOOL_USAGE, "--json cannot be combined with -K");
    if (!choose_start(&c, from, last, since) || !hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    c.is_terminal = isatty(STDOUT_FILENO);
    code = consume(&c);
    hf_free(c.positions);
    hf_buf_free(&c.out);
    return topics_finish(&c.request, code);
}
