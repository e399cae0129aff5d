/* kafka_move.c: the steps of a move from Kafka: one copy, --follow and --cut-over. See kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"
#include "follow/cut.h"

#include <inttypes.h>

#define FOLLOW_PAUSE_MS 500u
#define CAUGHT_UP_MS    5000u  /* a round that copies for longer leaves a lag that would delay a cut-over */
#define OUTAGE_MS       3000u  /* a shorter one is not reported */
#define QUIET_MS        1000u  /* for which the source must not change before a cut-over */
#define CUT_OVER_MS     60000u /* a stopped Kafka Streams application stays in its group for 45 s */
#define JSON_MS         1000u
#define CUT_PAUSE_MS    100u

static bool is_copied(const struct kafka_topic *t)
{
    for (const struct kafka_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
        if (!p->is_known || p->copy.end != p->source.end)
            return false;
    return !t->is_skipped;
}

static void fail_for_transaction(struct kafka_move *m, const char *text)
{
    (void)kafka_fail(m, NULL, "%s, so the later records are not copied; commit or abort it, and run the command again",
                     text);
}

/* The cluster is read before the source. Otherwise another process could copy more in between, and the copy would seem
 * to be ahead of the source. */
static void copy_round(struct kafka_move *m)
{
    bool is_listed = kafka_list_topics(m);

    /* The source may have been shut down after a cut-over, which the former list still detects. */
    if (!kafka_continues(m) || !kafka_look_up(m) || !kafka_claim_topics(m) || !is_listed)
        return;
    if (!kafka_read_settings(m) || !kafka_read_ranges(m))
        return;
    kafka_skip_opened(m);
    if (!m->options->follows && !m->options->cuts_over &&
        !kafka_await_transactions(m, m->im.tool->timeout_ms, fail_for_transaction))
        return;
    if (!kafka_define_topics(m))
        return;
    do
        kafka_copy_records(m);
    while (kafka_resolve_doubts(m));
    kafka_settle_differences(m);
    kafka_copy_offsets(m);
    if (m->options->follows)
        kafka_watch_transactions(m, m->has_caught_up ? m->im.tool->timeout_ms : kafka_patience_ms(m));
    else if (*m->busy == 0 && (!m->options->cuts_over || kafka_read_ranges(m)))
        kafka_find_transactions(m);
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        if (is_copied(t))
            t->copied_ms = hf_tool_now_ms();
    m->is_first = false;
    m->compares_all = m->compares_all && m->is_incomplete;
}

static void print_counts(const struct kafka_move *m, const char *stage)
{
    if (m->im.tool->style == HF_TOOL_JSON)
        printf("{\"stage\":\"%s\",\"topics\":%zu,\"records\":%" PRIu64 ",\"group_offsets\":%" PRIu64 ",\"lag\":%" PRIu64
               ",\"failed\":%" PRIu64 "}\n",
               stage, m->n_topics, m->im.counts[IMPORT_RECORDS], m->n_offsets, m->lag, m->n_failures);
    else
        printf("%zu topic%s, %" PRIu64 " record%s and %" PRIu64 " group offset%s imported\n", m->n_topics,
               kafka_plural(m->n_topics), KAFKA_COUNT(m->im.counts[IMPORT_RECORDS]), KAFKA_COUNT(m->n_offsets));
    fflush(stdout);
}

static int fail_closed(struct kafka_move *m, const char *text)
{
    hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED, "%s, so the topics still reject records",
                      hf_tool_is_stopped() ? "stopped" : text);
    return m->im.exit;
}

static int fail_if_ended(struct kafka_move *m)
{
    hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED, "another process has ended the move");
    return m->im.exit;
}

static int copy_once(struct kafka_move *m)
{
    if (!kafka_repeat(m, copy_round))
        return fail_closed(m, "the copy is incomplete");
    if (m->has_ended)
        return fail_if_ended(m);
    if (*m->busy && !kafka_lose(m, "the source is in use (%s), and later changes are not copied", m->busy))
        return fail_closed(m, "the copy is incomplete");
    m->lag = 0;
    if (kafka_open_topics(m))
        print_counts(m, "done");
    return m->im.exit;
}

/* ---- --follow -------------------------------------------------------------------------------------------- */

static int follow(struct kafka_move *m)
{
    uint64_t complete_ms = hf_tool_now_ms(), shown_ms = 0;
    bool is_reported = false;

    m->im.tool->client.patience_ms = UINT32_MAX;
    do {
        uint64_t began_ms = hf_tool_now_ms(), now_ms;

        kafka_run_round(m, copy_round);
        now_ms = hf_tool_now_ms();
        if (m->has_ended || !kafka_continues(m))
            break;
        if (!m->is_incomplete) {
            if (is_reported)
                hf_tool_error("the source is available again");
            is_reported = false;
            complete_ms = now_ms;
        } else if (*m->why && !is_reported && now_ms - complete_ms >= OUTAGE_MS) {
            hf_tool_fail_once(&(int){HF_TOOL_OK}, HF_TOOL_FAILED, "%s; trying again", m->why);
            is_reported = true;
        }
        if (!m->has_caught_up && !m->is_incomplete && m->n_failures == 0 && !kafka_has_old_transactions(m) &&
            (m->lag == 0 || now_ms - began_ms < CAUGHT_UP_MS)) {
            hf_tool_error("the cluster has caught up; --verify and --cut-over can be used while this command runs");
            m->has_caught_up = true;
        }
        if (m->im.tool->style == HF_TOOL_JSON && now_ms - shown_ms >= JSON_MS) {
            print_counts(m, m->has_caught_up ? "following" : "loading");
            shown_ms = now_ms;
        }
    } while (kafka_pause(m, FOLLOW_PAUSE_MS));
    if (m->has_ended)
        hf_tool_error("the topics accept records now, so the move has ended");
    return hf_tool_is_stopped() ? HF_TOOL_OK : m->im.exit;
}

/* ---- --cut-over ------------------------------------------------------------------------------------------ */

/* Kafka cannot pause writes, so this copies until the source has been at rest between two complete rounds. */
static bool await_rest(struct kafka_move *m)
{
    uint64_t changed_ms = hf_tool_now_ms();
    uint64_t end_ms = changed_ms + (m->im.tool->is_timeout_given ? m->im.tool->timeout_ms : CUT_OVER_MS);

    while (kafka_pause(m, CUT_PAUSE_MS)) {
        uint64_t began_ms = hf_tool_now_ms();
        const char *why;

        kafka_run_round(m, copy_round);
        why = *m->busy ? m->busy : *m->why ? m->why : "another client is changing the topics";
        if (m->has_ended || m->n_failures != 0 || !kafka_continues(m))
            return false;
        if (!*m->busy && !m->is_incomplete) {
            if (began_ms - changed_ms >= QUIET_MS)
                return true;
            continue;
        }
        changed_ms = hf_tool_now_ms();
        if (changed_ms >= end_ms)
            return hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED,
                                     "no cut-over: %s; stop the producers and consumers, and run the command again",
                                     why);
        if (*m->busy && !m->im.plan->is_quiet)
            kafka_warn(m, "waiting, because %s", m->busy);
    }
    return false;
}

static int cut_over(struct kafka_move *m)
{
    if (!kafka_repeat(m, copy_round) || m->has_ended || !await_rest(m))
        return m->has_ended ? fail_if_ended(m) : fail_closed(m, "the copy is incomplete");
    if (!kafka_open_topics(m))
        return m->im.exit;
    if (m->im.tool->style == HF_TOOL_JSON)
        print_counts(m, "done");
    else
        printf("Switch the applications to Holdfast now. The cluster has every record and offset of the source.\n"
               "%s still accepts records, which are no longer copied.\n",
               m->servers);
    fflush(stdout);
    return !m->options->then || follow_run_command(m->options->then) ? HF_TOOL_OK
                                                                     : hf_tool_fail(HF_TOOL_FAILED, FOLLOW_THEN_FAILED);
}

/* ---- the command ----------------------------------------------------------------------------------------- */

static int run_step(struct kafka_move *m, const char *url)
{
    const struct import_live *o = m->options;

    if (!kafka_parse_url(m, url))
        return m->im.exit;
    if (o->compression && m->codec < 0)
        return hf_tool_fail(HF_TOOL_USAGE, "--compression takes none, gzip, snappy, lz4 or zstd");
    if (!hf_tool_default_server(m->im.tool))
        return HF_TOOL_USAGE;
    if (!o->checks && !hf_tool_open(m->im.tool))
        return HF_TOOL_NO_SERVER;
    hf_tool_catch_signals();
    if (o->abandons)
        return kafka_abandon(m);
    if (!kafka_connect(m))
        return m->im.exit;
    if (o->checks)
        return kafka_check(m);
    if (o->verifies)
        return kafka_verify(m);
    if (o->follows)
        return follow(m);
    return o->cuts_over ? cut_over(m) : copy_once(m);
}

int import_kafka_run(struct hf_tool *tool, const struct import_live *live, const struct import_plan *plan,
                     const char *url)
{
    struct kafka_move *m = hf_calloc(1, sizeof *m);
    int code;

    m->im = (struct import){.tool = tool, .plan = plan};
    m->options = live;
    m->codec = live->compression ? kafka_codec_of(W(live->compression)) : -1;
    m->is_first = m->compares_all = true;
    pthread_mutex_init(&m->lock, NULL);
    code = run_step(m, url);
    kafka_close(m);
    kafka_free_topics(m);
    pthread_mutex_destroy(&m->lock);
    hf_tool_request_free(&m->im.request);
    hf_buf_free(&m->noted);
    hf_free(m);
    return code;
}
