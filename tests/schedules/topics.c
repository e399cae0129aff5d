/* topics.c: see topics.h. */
#include "topics.h"

#include "base/mem.h"
#include "batch/batch.h"
#include "command/hidden.h"
#include "sim/kafka.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define ASK_MS      10000u
#define VALUE_BYTES 200u
#define BATCH_BYTES (16u << 10)
#define READER      (CLIENTS - 1)

static struct topics_answer last;
static uint8_t batch[BATCH_BYTES];
static size_t batch_len;

/* ---- a cluster ---------------------------------------------------------------------------------------- */

static bool has_level(struct sim *s, void *data)
{
    (void)data;
    for (unsigned i = 0; i < s->n; i++)
        if (hf_state_level(hf_replica_state(s->nodes[i].node)) < HF_LEVEL_FLOOR)
            return false;
    return true;
}

void topics_set(struct sim *s, const char *name, const char *value)
{
    ck_assert_str_eq(topics_ask(s, 0, HF_COMMAND_SETTING " config.%s %s", name, value), "OK");
}

static void prepare(struct sim *s)
{
    char bytes[16];

    story_wait(s, has_level, NULL, ASK_MS, "feature level of topics");
    story_connect(s, 0, story_leader(s, NULL, ASK_MS));
    snprintf(bytes, sizeof bytes, "%u", TOPICS_BLOCK_BYTES);
    topics_set(s, "topic-block-bytes", bytes);
}

void topics_begin(struct sim *s, unsigned n, unsigned n_all)
{
    s->has_no_model = true;
    story_begin(s, n, n_all);
    prepare(s);
}

void topics_begin_idle(struct sim *s, unsigned n, unsigned n_all)
{
    s->has_no_model = true;
    story_begin_idle(s, n, n_all);
    prepare(s);
}

struct sim *topics_of_two(unsigned voters, unsigned n_idle, uint64_t seed)
{
    struct sim *s = story_new(seed);

    topics_begin_idle(s, voters, 2 * voters + n_idle);
    story_assign(s, 0, voters, voters);
    story_split(s, 0, STORY_UPPER, voters, voters, STORY_COMPLETE);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 2);
    return s;
}

struct node *topics_leader(struct sim *s, const char *topic, uint32_t partition)
{
    return story_leader_of_slot(s, hf_sim_partition_slot(topic, partition));
}

struct sim *topics_of(unsigned n, uint64_t seed)
{
    struct sim *s = story_new(seed);

    topics_begin(s, n, n);
    return s;
}

/* ---- commands ----------------------------------------------------------------------------------------- */

static void put_bytes(struct hf_buf *out, struct hf_slice bytes)
{
    if (bytes.len == 0)
        hf_buf_printf(out, "''");
    for (size_t i = 0; i < bytes.len; i++)
        hf_buf_printf(out, bytes.ptr[i] >= ' ' && bytes.ptr[i] <= '~' ? "%c" : "\\x%02x", bytes.ptr[i]);
}

static void put_value(struct hf_buf *out, struct hf_reader *in)
{
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(in);

    if (tag == HF_REPLY_INT) {
        hf_buf_printf(out, "%" PRId64, (int64_t)hf_read_u64(in));
    } else if (tag == HF_REPLY_BOOL) {
        hf_buf_printf(out, "%u", hf_read_u8(in));
    } else if (tag == HF_REPLY_NULL || tag == HF_REPLY_NULL_ARRAY) {
        hf_buf_printf(out, "(nil)");
    } else if (tag == HF_REPLY_ARRAY || tag == HF_REPLY_SET || tag == HF_REPLY_MAP || tag == HF_REPLY_PAIRS ||
               tag == HF_REPLY_TABLE || tag == HF_REPLY_ROW) {
        uint32_t n = tag == HF_REPLY_ROW ? 2 : hf_read_u32(in) * (tag == HF_REPLY_MAP || tag == HF_REPLY_PAIRS ? 2 : 1);

        hf_buf_put_u8(out, '[');
        for (uint32_t i = 0; i < n && !in->failed; i++) {
            if (i > 0)
                hf_buf_put_u8(out, ' ');
            put_value(out, in);
        }
        hf_buf_put_u8(out, ']');
    } else {
        put_bytes(out, hf_read_slice(in));
    }
}

static void on_answer(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct topics_answer *a = (struct topics_answer *)(uintptr_t)r->args[2];
    struct hf_slice flat = hf_buf_slice(&r->req.reply.buf);
    struct hf_reader in = hf_reader(flat);
    struct hf_buf text = {0};

    (void)s;
    (void)reply;
    a->is_done = true;
    a->answer = answer;
    if (flat.len == 0)
        return;
    a->flat_len = flat.len < sizeof a->flat ? flat.len : sizeof a->flat;
    memcpy(a->flat, flat.ptr, a->flat_len);
    put_value(&text, &in);
    snprintf(a->text, sizeof a->text, "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

static void send_at(struct sim *s, unsigned client, struct topics_answer *a, const struct hf_args *words,
                    enum hf_read_level level)
{
    a->is_done = false;
    a->text[0] = 0;
    a->flat_len = 0;
    hf_sim_send_words(s, &s->clients[client], words, level, 0, on_answer)->args[2] = (uintptr_t)a;
}

void topics_send_words(struct sim *s, unsigned client, struct topics_answer *a, const struct hf_args *words)
{
    send_at(s, client, a, words, HF_READ_LINEARIZABLE);
}

__attribute__((format(printf, 4, 0))) static void send_text(struct sim *s, unsigned client, struct topics_answer *a,
                                                            const char *format, va_list args)
{
    struct hf_slice words[WORDS_MAX];
    char text[4096];
    uint32_t n;

    ck_assert_int_lt(vsnprintf(text, sizeof text, format, args), sizeof text);
    n = hf_sim_split(text, words);
    for (uint32_t i = 0; i < n; i++) {
        if (hf_slice_is(words[i], "''"))
            words[i].len = 0;
        else if (hf_slice_is(words[i], "@"))
            words[i] = hf_slice(batch, batch_len);
    }
    topics_send_words(s, client, a, &(struct hf_args){words, n});
}

void topics_send(struct sim *s, unsigned client, struct topics_answer *a, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    send_text(s, client, a, format, args);
    va_end(args);
}

static bool is_answered(struct sim *s, void *data)
{
    (void)s;
    return ((struct topics_answer *)data)->is_done;
}

const char *topics_await(struct sim *s, struct topics_answer *a, uint64_t within_ms)
{
    story_wait(s, is_answered, a, within_ms, "answer");
    return a->text;
}

const char *topics_ask(struct sim *s, unsigned client, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    send_text(s, client, &last, format, args);
    va_end(args);
    return topics_await(s, &last, ASK_MS);
}

const char *topics_ask_at(struct sim *s, struct node *n, const char *format, ...)
{
    va_list args;

    story_connect(s, READER, n);
    va_start(args, format);
    send_text(s, READER, &last, format, args);
    va_end(args);
    return topics_await(s, &last, ASK_MS);
}

const struct topics_answer *topics_last(void)
{
    return &last;
}

/* ---- records ------------------------------------------------------------------------------------------ */

struct hf_slice topics_batch(const struct topics_producer *by, const char *records)
{
    struct hf_slice words[WORDS_MAX], built;
    uint32_t n = hf_sim_split(records, words);
    struct hf_batch_writer writer;
    struct hf_buf out = {0};

    hf_batch_begin(&writer, &out);
    for (uint32_t i = 0; i < n; i++) {
        const uint8_t *sign = memchr(words[i].ptr, '=', words[i].len);
        struct hf_slice key = {0}, value = words[i];

        if (sign) {
            key = hf_slice(value.ptr, (size_t)(sign - value.ptr));
            value = key.len + 1 == value.len ? hf_slice(NULL, 0) : hf_slice(sign + 1, value.len - key.len - 1);
        }
        hf_batch_add(&writer, 1000, key, value, NULL, 0);
    }
    if (by && by->id != 0) {
        writer.header.producer_id = by->id;
        writer.header.producer_epoch = by->epoch;
        writer.header.base_sequence = by->sequence;
        writer.header.attributes |= by->is_transactional ? HF_BATCH_TRANSACTIONAL : 0;
    }
    built = hf_batch_finish(&writer);
    ck_assert_uint_le(built.len, sizeof batch);
    batch_len = built.len;
    memcpy(batch, built.ptr, built.len);
    hf_buf_free(&out);
    return hf_slice(batch, batch_len);
}

static void make_value(char out[VALUE_BYTES + 1], unsigned offset)
{
    memset(out, 'v', VALUE_BYTES);
    out[snprintf(out, VALUE_BYTES, "record-%u", offset)] = '-';
    out[VALUE_BYTES] = 0;
}

void topics_fill_partition(struct sim *s, const char *topic, uint32_t partition, unsigned first, unsigned n)
{
    char value[VALUE_BYTES + 1], expected[32];

    for (unsigned offset = first; offset < first + n; offset++) {
        make_value(value, offset);
        snprintf(expected, sizeof expected, "[%u %u]", partition, offset);
        ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE %s PARTITION %u VALUE %s", topic, partition, value), expected);
    }
}

void topics_check_partition(struct sim *s, struct node *n, const char *topic, uint32_t partition, unsigned first,
                            unsigned count)
{
    char value[VALUE_BYTES + 1], text[TEXT_MAX];
    struct hf_slice words[WORDS_MAX] = {{0}};

    story_connect(s, READER, n);
    for (unsigned offset = first; offset < first + count; offset++) {
        make_value(value, offset);
        snprintf(text, sizeof text, "HF.FETCH %s %u %u COUNT 1", topic, partition, offset);
        send_at(s, READER, &last, &(struct hf_args){words, hf_sim_split(text, words)}, HF_READ_EVENTUAL);
        ck_assert_msg(strstr(topics_await(s, &last, ASK_MS), value), "offset %u on node %u: %.200s", offset,
                      n->number + 1, last.text);
    }
}

void topics_fill(struct sim *s, const char *topic, unsigned first, unsigned n)
{
    topics_fill_partition(s, topic, 0, first, n);
}

void topics_check(struct sim *s, struct node *n, const char *topic, unsigned first, unsigned count)
{
    topics_check_partition(s, n, topic, 0, first, count);
}

static void add_value(void *data, const struct hf_record *record)
{
    struct hf_buf *values = data;

    if (values->len != 0)
        hf_buf_put_u8(values, ' ');
    put_bytes(values, record->value);
}

const char *topics_values(struct sim *s, struct node *n, const char *topic, uint32_t partition, bool is_committed)
{
    static char text[sizeof last.text];
    struct hf_sim_fetched f = {0};
    struct hf_buf values = {0};

    for (int64_t from = 0, before = -1; from != before;) {
        before = from;
        topics_ask_at(s, n, "_fetch %d 0 0 %u %s %u %" PRId64 " %u", is_committed, BATCH_BYTES, topic, partition, from,
                      BATCH_BYTES);
        ck_assert_msg(hf_sim_parse_fetched(hf_slice(last.flat, last.flat_len), &f), "%.200s", last.text);
        from = from < f.first ? f.first : hf_sim_visit_fetched(&f, from, add_value, &values);
    }
    if (f.error != 0)
        snprintf(text, sizeof text, "error %" PRId64, f.error);
    else
        snprintf(text, sizeof text, "%.*s", (int)values.len, values.len != 0 ? (const char *)values.data : "");
    hf_buf_free(&values);
    return text;
}
