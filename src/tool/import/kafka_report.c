/* kafka_report.c: the outcome of a round, and messages that later rounds do not repeat. See kafka.h. */
#include "import/kafka.h"

#include <poll.h>

#define TEXT_BYTES     2048
#define RETRY_FIRST_MS 50u
#define RETRY_MAX_MS   1000u
#define PAUSE_STEP_MS  50u

#define FORMAT_TEXT(text, format)                                                                                      \
    do {                                                                                                               \
        va_list args;                                                                                                  \
                                                                                                                       \
        va_start(args, format);                                                                                        \
        vsnprintf(text, sizeof(text), format, args);                                                                   \
        va_end(args);                                                                                                  \
    } while (0)

/* The set is a sorted array of checksums. */
static bool find_note(struct kafka_move *m, const char *text, bool adds)
{
    uint64_t sum = hf_rdb_crc64(0, text, strlen(text));
    size_t low = 0, high = m->noted.len / 8;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        uint64_t other = hf_load_u64(m->noted.data + 8 * middle);

        if (other == sum)
            return true;
        if (other < sum)
            low = middle + 1;
        else
            high = middle;
    }
    if (adds) {
        hf_buf_put_u64(&m->noted, 0);
        memmove(m->noted.data + 8 * (low + 1), m->noted.data + 8 * low, m->noted.len - 8 * (low + 1));
        hf_store_u64(m->noted.data + 8 * low, sum);
    }
    return false;
}

bool kafka_note(struct kafka_move *m, const char *format, ...)
{
    char text[TEXT_BYTES];

    FORMAT_TEXT(text, format);
    return find_note(m, text, true);
}

bool kafka_is_noted(struct kafka_move *m, const char *format, ...)
{
    char text[TEXT_BYTES];

    FORMAT_TEXT(text, format);
    return find_note(m, text, false);
}

void kafka_warn(struct kafka_move *m, const char *format, ...)
{
    struct hf_buf line = {0};
    char text[TEXT_BYTES];

    FORMAT_TEXT(text, format);
    if (find_note(m, text, true))
        return;
    hf_tool_put_printable(&line, W(text));
    if (m->on_finding)
        m->on_finding(m, hf_buf_slice(&line));
    else
        hf_tool_error("%.*s", (int)line.len, (const char *)line.data);
    hf_buf_free(&line);
}

bool kafka_fail(struct kafka_move *m, struct kafka_topic *t, const char *format, ...)
{
    char text[TEXT_BYTES];

    FORMAT_TEXT(text, format);
    m->n_failures++;
    m->is_failure = true;
    if (t) {
        t->is_skipped = true;
        kafka_warn(m, "topic %s: %s", t->name, text);
    } else {
        kafka_warn(m, "%s", text);
    }
    m->is_failure = false;
    return false;
}

bool kafka_lose(struct kafka_move *m, const char *format, ...)
{
    char text[TEXT_BYTES];

    FORMAT_TEXT(text, format);
    if (!m->im.plan->allows_loss && !m->options->checks && !m->options->verifies)
        return kafka_fail(m, NULL, "%s; " IMPORT_ALLOW_LOSS, text);
    kafka_warn(m, "%s", text);
    return true;
}

bool kafka_postpone(struct kafka_move *m, const char *format, ...)
{
    if (*m->why == 0)
        FORMAT_TEXT(m->why, format);
    m->is_incomplete = true;
    return false;
}

bool kafka_source_error(struct kafka_move *m, struct kafka_topic *t, const char *what, rd_kafka_resp_err_t error)
{
    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
        error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED ||
        error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        return kafka_fail(m, t, "the source's user may not %s", what);
    if (t)
        return kafka_postpone(m, "topic %s: cannot %s: %s", t->name, what, rd_kafka_err2str(error));
    return kafka_postpone(m, "cannot %s: %s", what, rd_kafka_err2str(error));
}

bool kafka_continues(const struct kafka_move *m)
{
    return m->im.exit == HF_TOOL_OK && !hf_tool_is_stopped();
}

bool kafka_pause(struct kafka_move *m, uint64_t ms)
{
    for (uint64_t end = hf_tool_now_ms() + ms; kafka_continues(m) && hf_tool_now_ms() < end;)
        (void)poll(NULL, 0, PAUSE_STEP_MS);
    return kafka_continues(m);
}

void kafka_run_round(struct kafka_move *m, void (*round)(struct kafka_move *m))
{
    m->is_incomplete = false;
    m->n_failures = m->n_groups = m->n_offsets = 0;
    *m->why = *m->busy = 0;
    /* Errors of connections accumulate in librdkafka until they are polled. */
    (void)rd_kafka_poll(m->client, 0);
    if (m->uncommitted_client)
        (void)rd_kafka_poll(m->uncommitted_client, 0);
    if (m->group_client)
        (void)rd_kafka_poll(m->group_client, 0);
    round(m);
}

bool kafka_repeat(struct kafka_move *m, void (*round)(struct kafka_move *m))
{
    struct hf_backoff backoff = {0};
    uint64_t since_ms = hf_tool_now_ms();

    do {
        uint64_t n_records = m->im.counts[IMPORT_RECORDS];

        kafka_run_round(m, round);
        if (!kafka_continues(m) || !m->is_incomplete)
            break;
        if (backoff.pause_ms == 0 || n_records != m->im.counts[IMPORT_RECORDS])
            since_ms = hf_tool_now_ms();
        if (hf_tool_now_ms() - since_ms >= m->im.tool->timeout_ms)
            return hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED, "%s; run the command again to continue",
                                     *m->why ? m->why : "another client is changing the topics");
    } while (kafka_pause(m, hf_backoff_next(&backoff, RETRY_FIRST_MS, RETRY_MAX_MS)));
    if (hf_tool_is_stopped())
        hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED, IMPORT_STOPPED);
    return m->im.exit == HF_TOOL_OK && m->n_failures == 0;
}
