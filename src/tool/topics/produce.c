/* produce.c: `holdfast produce`. Records are sent in batches. A batch has one HF.TXN in a session for each of its
 * partitions, which has one slot, and can be sent again after a failover without being appended twice. */
#include "topics/internal.h"

#include "base/mem.h"
#include "base/util.h"

#include <holdfast/errors.h>
#include <inttypes.h>
#include <stdlib.h>

#define BATCH_RECORDS_MAX 500u /* a session stores replies of up to 16 KiB */
#define BATCH_BYTES_SOFT  (512u << 10)
#define SESSION_MS        3600000
#define DESCRIBE_MS       5000 /* new partitions are used after this time */
#define NO_PARTITION      (-1)

struct record {
    size_t at, len; /* its options in the batch */
    uint32_t n_words;
    struct topics_key key;
    int64_t partition;          /* NO_PARTITION = the server chooses */
    bool is_sent;               /* it has a result */
    uint32_t command, position; /* in the last request */
    int64_t offset;
    char *error; /* NULL = none */
};

struct producer {
    struct topics_request request;
    const char *topic, *key, *separator;
    uint64_t partition;
    bool has_tombstones, is_verbose;
    bool is_uncertain; /* an attempt without a reply may have appended the batch */
    struct topics_words headers;
    int64_t session, sequence; /* session 0 = none */
    struct topics_words batch;
    struct record *records; /* BATCH_RECORDS_MAX */
    uint32_t n_partitions;  /* 0 = unknown */
    uint64_t described_ms;  /* 0 = never */
    uint32_t n_batched;
    uint64_t n_done; /* the records before the batch */
};

static void print_help(void)
{
    printf("usage: holdfast produce [options] TOPIC [VALUE]\n\n"
           "Appends VALUE, or else each line of standard input, to a topic as a record. With one shard, the topic is\n"
           "created if it does not exist. A failover causes neither loss nor duplicates. With --json, each line is an\n"
           "object as printed by `holdfast consume --json`; its partition and offset are not used.\n\n"
           "  -k KEY                      the key of all records\n"
           "  -K SEPARATOR                each record is KEY SEPARATOR VALUE; without the separator it has no key\n"
           "  -H NAME=VALUE               add a header to all records; may be repeated\n"
           "      --partition N           append to this partition; by default the key selects it\n"
           "      --tombstones            send an empty value as a tombstone, which deletes its key\n"
           "  -z                          records end with a zero byte instead of a newline\n"
           "      --whole                 all of standard input is one record\n"
           "  -v, --verbose               print the partition and offset of each record\n"
           "%s",
           hf_tool_options_help);
}

/* ---- batches ------------------------------------------------------------------------------------- */

static int open_session(struct producer *p)
{
    struct topics_request *r = &p->request;
    int code;

    topics_add(&r->words, "ssi", "HF.SESSION", "OPEN", (int64_t)SESSION_MS);
    code = topics_send(r, TOPICS_REPEATABLE);
    p->session = topics_int(r->replies[0]);
    return code;
}

static bool have_same_key(const struct record *a, const struct record *b)
{
    return a->key.exists == b->key.exists && a->key.hash == b->key.hash;
}

/* Returns the number of records from `first` on that have the same key. */
static uint32_t run_length(const struct producer *p, uint32_t first)
{
    uint32_t n = 1;

    while (first + n < p->n_batched && have_same_key(&p->records[first], &p->records[first + n]))
        n++;
    return n;
}

/* The topic may be absent, or the user may be allowed only to write it. */
static int count_partitions(struct producer *p)
{
    struct topics_request *r = &p->request;
    int code;

    if (p->described_ms != 0 && hf_tool_now_ms() - p->described_ms < DESCRIBE_MS)
        return HF_TOOL_OK;
    topics_add(&r->words, "sss", "HF.TOPIC", "DESCRIBE", p->topic);
    code = topics_send(r, TOPICS_REPEATABLE | TOPICS_KEEPS_ERRORS);
    p->n_partitions = (uint32_t)topics_int(hf_tool_field(r->replies[0], "partitions"));
    p->described_ms = hf_tool_is_error(r->replies[0], "NOTOPIC") ? 0 : hf_tool_now_ms();
    return code;
}

/* Chooses as the server would, so that a retry reaches the same shard even if the topic has grown. Records without a
 * key join the previous record. */
static int choose_partitions(struct producer *p)
{
    int64_t partition = p->partition != TOPICS_NO_PARTITION ? (int64_t)p->partition : NO_PARTITION;
    int code = partition == NO_PARTITION ? count_partitions(p) : HF_TOOL_OK;
    struct hf_prng prng;

    hf_prng_seed(&prng, (uint64_t)p->session + p->n_done);
    for (uint32_t i = 0; i < p->n_batched; i++) {
        const struct topics_key *key = &p->records[i].key;

        if (p->n_partitions != 0 && (key->exists || i == 0))
            partition = (int64_t)((key->exists ? key->hash : hf_prng_next(&prng)) % p->n_partitions);
        p->records[i].partition = partition;
    }
    return code;
}

/* Adds the transaction for the partition of record `first`. */
static void add_transaction(struct producer *p, uint32_t first, uint32_t end, int64_t acknowledged)
{
    struct topics_request *r = &p->request;
    int64_t partition = p->records[first].partition;
    uint32_t command = (uint32_t)hf_tool_pending(&r->request), n = 0;

    for (uint32_t i = first; i < end; i++) {
        if (!p->records[i].is_sent && p->records[i].partition == partition) {
            p->records[i].command = command;
            p->records[i].position = n++;
        }
    }
    topics_add(&r->words, "siisissi", "HF.ONCE", p->session, ++p->sequence, "ACK", acknowledged, "HF.TXN", "THEN",
               (int64_t)n);
    for (const struct record *record = &p->records[first]; record < p->records + end; record++) {
        if (record->command != command)
            continue;
        topics_add(&r->words, "iss", (int64_t)record->n_words + (partition != NO_PARTITION ? 4 : 2), "HF.PRODUCE",
                   p->topic);
        if (partition != NO_PARTITION)
            topics_add(&r->words, "si", "PARTITION", partition);
        hf_buf_put(&r->words.bytes, p->batch.bytes.data + record->at, record->len);
        r->words.n += record->n_words;
    }
    topics_end_command(r);
}

static void take_result(struct record *record, const redisReply *result)
{
    record->is_sent = true;
    record->partition = topics_int(hf_tool_at(result, 0));
    record->offset = topics_int(hf_tool_at(result, 1));
    record->error = hf_tool_is_error(result, NULL) ? hf_strdup(hf_tool_cause(result)) : NULL;
}

/* Returns the position of the record whose own error has undone its transaction, or -1. */
static long refused_position(const redisReply *reply)
{
    const char *cause = hf_tool_cause(reply);

    return holdfast_error_is(cause, "NOSPACE") || holdfast_error_is(cause, "OOM") ? -1 : hf_tool_failed_position(reply);
}

/* Sends those of these records that have no result. Sets *refusal to the error of a transaction, or to NULL, and
 * *are_undone if records must be sent again without a refused one. */
static int send_once(struct producer *p, uint32_t first, uint32_t end, const redisReply **refusal, bool *are_undone)
{
    struct topics_request *r = &p->request;
    int code = p->session == 0 ? open_session(p) : HF_TOOL_OK;
    int64_t acknowledged = p->sequence + 1;

    *refusal = NULL;
    *are_undone = false;
    if (code != HF_TOOL_OK)
        return code;
    for (uint32_t i = first; i < end; i++)
        p->records[i].command = UINT32_MAX;
    for (uint32_t i = first; i < end; i++)
        if (!p->records[i].is_sent && p->records[i].command == UINT32_MAX)
            add_transaction(p, i, end, acknowledged);
    code = topics_send(r, TOPICS_REPEATABLE | TOPICS_KEEPS_ERRORS);
    for (struct record *record = &p->records[first]; record < p->records + end; record++) {
        const redisReply *reply = record->is_sent ? NULL : r->replies[record->command];

        if (reply && !hf_tool_is_error(reply, NULL)) {
            take_result(record, hf_tool_at(hf_tool_at(reply, 1), record->position));
        } else if (reply && (code != HF_TOOL_OK || refused_position(reply) < 0)) {
            *refusal = reply;
        } else if (reply && refused_position(reply) == (long)record->position) {
            take_result(record, reply);
        } else if (reply) {
            *are_undone = true;
            continue; /* the session has this reply, so no attempt has appended the record */
        }
        p->is_uncertain |= !record->is_sent && r->request.is_uncertain[record->command];
    }
    return code;
}

static int send_records(struct producer *p, uint32_t first, uint32_t end, const redisReply **refusal)
{
    bool are_undone;
    int code;

    do
        code = send_once(p, first, end, refusal, &are_undone);
    while (code == HF_TOOL_OK && are_undone && !*refusal);
    return code;
}

static int send_in_session(struct producer *p, uint32_t first, uint32_t end, const redisReply **refusal)
{
    int code = send_records(p, first, end, refusal);

    if (code != HF_TOOL_OK || p->is_uncertain || !hf_tool_is_error(*refusal, "SESSIONEXPIRED"))
        return code;
    p->session = 0;
    return send_records(p, first, end, refusal);
}

/* If the number of partitions is unknown, different keys may need a round trip each. */
static int send_batch(struct producer *p)
{
    const redisReply *refusal = NULL;
    int code = choose_partitions(p);

    if (code == HF_TOOL_OK)
        code = send_in_session(p, 0, p->n_batched, &refusal);
    if (code == HF_TOOL_OK && !p->is_uncertain && hf_tool_is_error(refusal, "CROSSSLOT")) {
        refusal = NULL;
        for (uint32_t i = 0; i < p->n_batched && code == HF_TOOL_OK && !refusal; i += run_length(p, i))
            code = send_in_session(p, i, i + run_length(p, i), &refusal);
    }
    return code == HF_TOOL_OK ? topics_check(refusal) : code;
}

/* The other records of the batch are appended even if one is refused. */
static int report_results(const struct producer *p)
{
    bool is_json = p->request.tool->style == HF_TOOL_JSON;
    const char *previous = NULL;
    struct hf_buf out = {0};
    uint32_t n_refused = 0;
    int code;

    for (uint32_t i = 0; i < p->n_batched; i++) {
        const struct record *record = &p->records[i];
        long long partition = record->partition, offset = record->offset;

        if (record->error) {
            if (n_refused != i || !previous || strcmp(previous, record->error) != 0)
                hf_tool_error("record %" PRIu64 ": %s", p->n_done + i + 1, record->error);
            previous = record->error;
            n_refused++;
        } else if (p->is_verbose && is_json) {
            hf_buf_printf(&out, "{\"partition\":%lld,\"offset\":%lld}\n", partition, offset);
        } else if (p->is_verbose) {
            hf_buf_printf(&out, "%lld\t%lld\n", partition, offset);
        }
    }
    code = topics_print(&out);
    if (n_refused == 0)
        return code;
    return hf_tool_fail(HF_TOOL_FAILED, "stopped after record %" PRIu64 ": %" PRIu64 " appended, %" PRIu32 " refused",
                        p->n_done + p->n_batched, p->n_done + p->n_batched - n_refused, n_refused);
}

static int flush_batch(struct producer *p)
{
    int code;

    if (p->n_batched == 0)
        return HF_TOOL_OK;
    code = send_batch(p);
    for (uint32_t i = 0; i < p->n_batched; i++) /* the transactions of some partitions may have succeeded */
        p->is_uncertain |= code != HF_TOOL_OK && p->records[i].is_sent;
    if (code == HF_TOOL_OK)
        code = report_results(p);
    else if (p->is_uncertain)
        code = hf_tool_fail(HF_TOOL_NO_ANSWER,
                            "appended %" PRIu64 " records; the next %" PRIu32 " may also have been appended", p->n_done,
                            p->n_batched);
    else if (p->n_done != 0)
        hf_tool_error("appended the first %" PRIu64 " records", p->n_done);
    for (uint32_t i = 0; i < p->n_batched; i++)
        hf_free(p->records[i].error);
    p->n_done += p->n_batched;
    p->batch.bytes.len = p->n_batched = 0;
    return code;
}

/* A session that cannot be closed expires. */
static void close_session(struct producer *p)
{
    if (p->session != 0 && p->request.tool->link)
        freeReplyObject(redisCommand(p->request.tool->link, "HF.SESSION CLOSE %lld", (long long)p->session));
}

/* ---- records ------------------------------------------------------------------------------------- */

static void add_key_and_value(struct producer *p, struct hf_slice text, struct topics_key *key)
{
    size_t separator_len = p->separator ? strlen(p->separator) : 0;
    const uint8_t *at = p->separator ? memmem(text.ptr, text.len, p->separator, separator_len) : NULL;

    if (at) {
        size_t key_len = (size_t)(at - text.ptr);

        topics_add(&p->batch, "s", "KEY");
        topics_word(&p->batch, hf_slice(text.ptr, key_len));
        text = hf_slice(at + separator_len, text.len - key_len - separator_len);
    } else if (p->key) {
        topics_add(&p->batch, "ss", "KEY", p->key);
    }
    if (at || p->key)
        *key = topics_last_key(&p->batch);
    if (text.len == 0 && p->has_tombstones) {
        topics_add(&p->batch, "s", "TOMBSTONE");
    } else {
        topics_add(&p->batch, "s", "VALUE");
        topics_word(&p->batch, text);
    }
}

static int add_record(struct producer *p, struct hf_slice text)
{
    struct record record = {.at = p->batch.bytes.len};
    const char *problem = NULL;
    int code;

    hf_buf_put(&p->batch.bytes, p->headers.bytes.data, p->headers.bytes.len);
    p->batch.n = p->headers.n;
    if (p->request.tool->style == HF_TOOL_JSON)
        problem = topics_add_json_record(&p->batch, text, &record.key);
    else
        add_key_and_value(p, text, &record.key);
    if (problem) {
        code = flush_batch(p);
        if (code != HF_TOOL_OK)
            return code;
        return hf_tool_fail(HF_TOOL_USAGE, "record %" PRIu64 ": %s; only the records before it were appended",
                            p->n_done + 1, problem);
    }
    record.len = p->batch.bytes.len - record.at;
    record.n_words = p->batch.n;
    p->records[p->n_batched] = record;
    return ++p->n_batched == BATCH_RECORDS_MAX || p->batch.bytes.len >= BATCH_BYTES_SOFT ? flush_batch(p) : HF_TOOL_OK;
}

/* A batch is sent as soon as the input pauses. */
static int add_input(struct producer *p, int delimiter)
{
    struct topics_input in = {.delimiter = delimiter};
    enum topics_input_result result;
    struct hf_slice text;
    int code;

    do {
        result = topics_read(&in, p->n_batched == 0, &text);
        code = result == TOPICS_RECORD ? add_record(p, text) : flush_batch(p);
    } while (code == HF_TOOL_OK && (result == TOPICS_RECORD || result == TOPICS_NOT_YET));
    hf_buf_free(&in.bytes);
    return code == HF_TOOL_OK && result == TOPICS_UNREADABLE ? HF_TOOL_USAGE : code;
}

/* ---- the command line ---------------------------------------------------------------------------- */

static bool take_header(const struct hf_option *option, char *text)
{
    const char *equals = strchr(text, '=');

    if (!equals)
        return hf_tool_fail(false, "-H needs NAME=VALUE, not '%s'", text);
    topics_add(option->data, "s", "HEADER");
    topics_word(option->data, hf_slice(text, (size_t)(equals - text)));
    topics_add(option->data, "s", equals + 1);
    return true;
}

static int run(struct producer *p, const char *value, bool has_zeros, bool is_whole)
{
    int code;

    if (!p->topic)
        return hf_tool_fail(HF_TOOL_USAGE, "produce needs a topic (try holdfast produce --help)");
    if (p->separator && (!*p->separator || p->key))
        return hf_tool_fail(HF_TOOL_USAGE, "-K needs a non-empty separator, and cannot be combined with -k");
    if (p->request.tool->style == HF_TOOL_JSON && (p->key || p->separator || p->has_tombstones))
        return hf_tool_fail(HF_TOOL_USAGE, "--json cannot be combined with -k, -K or --tombstones");
    if (has_zeros + is_whole + (value != NULL) > 1)
        return hf_tool_fail(HF_TOOL_USAGE, "-z, --whole and VALUE are mutually exclusive");
    if (!hf_tool_default_server(p->request.tool))
        return HF_TOOL_USAGE;
    code = open_session(p); /* before the user types anything */
    if (code == HF_TOOL_OK)
        code = value ? add_record(p, hf_slice_str(value)) : add_input(p, is_whole ? -1 : has_zeros ? 0 : '\n');
    if (code == HF_TOOL_OK)
        code = flush_batch(p);
    close_session(p);
    return code;
}

int hf_tool_produce(struct hf_tool *tool, int argc, char **argv)
{
    struct producer p = {.request.tool = tool, .partition = TOPICS_NO_PARTITION};
    bool has_zeros = false, is_whole = false;
    const struct hf_option options[] = {
        {"-k", .text = &p.key},
        {"-K", .text = &p.separator},
        {"-H", .needs = "NAME=VALUE", .take = take_header, .data = &p.headers},
        TOPICS_OPTION_PARTITION(&p.partition),
        {"--tombstones", .flag = &p.has_tombstones},
        {"-z", .flag = &has_zeros},
        {"--whole", .flag = &is_whole},
        {"-v", .flag = &p.is_verbose},
        {"--verbose", .flag = &p.is_verbose},
        {0},
    };
    const char *operands[2] = {0};
    int code = HF_TOOL_USAGE;

    if (hf_options_parse(tool, options, argc, argv, print_help, operands, 2, &code)) {
        p.topic = operands[0];
        p.records = hf_calloc(BATCH_RECORDS_MAX, sizeof *p.records);
        code = run(&p, operands[1], has_zeros, is_whole);
    }
    hf_buf_free(&p.headers.bytes);
    hf_free(p.records);
    hf_buf_free(&p.batch.bytes);
    return topics_finish(&p.request, code);
}
