/* status.c: errors, the status of the archive, and its form as the reply of HF.ARCHIVE STATUS. */
#include "archiver/internal.h"

#include "base/drill.h"
#include "base/log.h"

#include <inttypes.h>
#include <stdio.h>

static const char *const activity_names[ACTIVITIES] = {"log", "base", "prune", "check", "point"};

void archiver_report(struct hf_archiver *a, enum activity activity, const char *why)
{
    const char *name = activity_names[activity];
    char *error = a->errors[activity], labels[32];

    if (!why) {
        if (*error)
            HF_LOG_INFO("archive", "the archive works again", "activity=%s", name);
        *error = 0;
        return;
    }
    snprintf(labels, sizeof labels, "activity=\"%s\"", name);
    hf_counter_add(
        hf_stats_counter(a->parts.stats, "archive_errors_total", labels, "Failed attempts to use the archive"), 1);
    if (strcmp(error, why) != 0)
        HF_LOG_WARN("archive", "the archive cannot be used; retrying", "activity=%s error=\"%s\"", name, why);
    snprintf(error, HF_ARCHIVER_ERROR_BYTES, "%s", why);
}

int64_t archiver_now_ms(const struct hf_archiver *a)
{
    return a->parts.env->wall_ms(a->parts.env) + hf_consensus_clock_offset_ms(a->parts.consensus);
}

void archiver_update_newest(struct hf_archiver *a)
{
    struct hf_archiver_progress *p = &a->progress;
    int64_t retention_ms = (int64_t)a->policy.retention_ms;

    if (a->led_term == 0)
        return;
    if (p->n_bases != 0 && p->base_index + 1 >= p->run_index) {
        p->newest_index = p->archived_index;
        p->newest_ms = p->archived_ms;
    } else if (p->n_bases != 0 && p->newest_index == 0 && p->base_index < p->gap_first_index) {
        p->newest_index = p->gap_first_index - 1;
        p->newest_ms = p->gap_from_ms;
    }
    if (retention_ms != 0 && p->oldest_index > p->gap_last_index && archiver_now_ms(a) - p->gap_to_ms > retention_ms) {
        p->gap_first_index = p->gap_last_index = 0;
        p->gap_from_ms = p->gap_to_ms = 0;
    }
}

static const char *inherited_url(const struct hf_archiver *a)
{
    return a->setting && *a->setting == '\n' && !hf_drill_is_on() ? a->setting + 1 : "";
}

bool hf_archiver_is_foreign(const struct hf_archiver *a)
{
    return *inherited_url(a) || archiver_has_diverged(a);
}

void archiver_own_status(struct hf_archiver *a, struct hf_archiver_status *out)
{
    struct hf_consensus_status status;
    uint64_t from;

    memset(out, 0, sizeof *out);
    snprintf(out->inherited_url, sizeof out->inherited_url, "%s", inherited_url(a));
    if (!*a->policy.url)
        return;
    hf_consensus_status(a->parts.consensus, &status);
    archiver_update_newest(a);
    snprintf(out->url, sizeof out->url, "%s", a->policy.url);
    snprintf(out->endpoint, sizeof out->endpoint, "%s", a->binding.endpoint);
    snprintf(out->history, sizeof out->history, "%s", status.incarnation);
    snprintf(out->key_id, sizeof out->key_id, "%s", a->config.keys ? hf_keys_id(a->config.keys) : "");
    out->progress = a->progress;
    out->findings = a->findings;
    out->outlook = a->outlook;
    out->now_ms = archiver_now_ms(a);
    out->interval_ms = a->policy.interval_ms;
    out->base_interval_ms = a->policy.base_interval_ms;
    from = a->progress.archived_index != 0 ? a->progress.archived_index : a->since_index;
    out->pending_bytes = hf_journal_bytes_after(archiver_journal(a), from);
    for (unsigned i = 0; i < ACTIVITY_CHECK && !*out->error; i++)
        memcpy(out->error, a->errors[i], sizeof out->error);
    out->has_diverged = archiver_has_diverged(a);
    snprintf(out->node_error, sizeof out->node_error, "%s",
             *a->binding.refusal ? a->binding.refusal : a->errors[ACTIVITY_CHECK]);
}

void hf_archiver_status(struct hf_archiver *a, struct hf_archiver_status *out)
{
    const struct hf_archiver_summary *s = &a->summary;
    struct hf_archiver_progress *p = &out->progress;

    archiver_own_status(a, out);
    if (*a->policy.url && archiver_has_shards(a)) {
        out->summary = s;
        p->newest_index = s->point_index;
        p->newest_ms = s->complete_ms;
        p->oldest_ms = s->oldest_ms;
        p->bases_requested = s->bases_requested;
        p->bases_ended = s->bases_ended;
        out->has_diverged |= strstr(s->error, HF_ARCHIVER_DIVERGED) != NULL;
        if (!*out->error)
            memcpy(out->error, s->error, sizeof out->error);
    }
    /* The time of a base is only an upper bound, and can be later than the last upload of the log. */
    if (p->newest_index != 0 && p->oldest_ms > p->newest_ms)
        p->oldest_ms = p->newest_ms;
}

void hf_archiver_format_shard(const struct hf_archiver_shard *shard, struct hf_buf *out)
{
    static const char *const names[HF_ARCHIVER_CONDITIONS] = {"ok",      "unreachable", "recovering",
                                                              "failing", "no-base",     "lagging"};

    hf_buf_printf(out, "history=%s,state=%s,archived_ms=%" PRId64 ",base_ms=%" PRId64 ",pending_bytes=%" PRIu64,
                  shard->history, names[shard->condition], shard->archived_ms, shard->base_ms, shard->pending_bytes);
    hf_buf_printf(out, ",replay_bytes=%" PRIu64, shard->replay_bytes);
}

#define SUMMARY_ROWS 4u

static void put_summary(const struct hf_archiver_summary *s, struct hf_reply *out)
{
    struct hf_buf line = {0};

    hf_reply_bulk_str(out, "shards");
    hf_reply_int(out, (int64_t)s->n_shards);
    hf_reply_bulk_str(out, "point-ms");
    hf_reply_int(out, s->point_ms);
    hf_reply_bulk_str(out, "obstacle");
    hf_reply_bulk_str(out, s->obstacle);
    hf_reply_bulk_str(out, "shard-list");
    hf_reply_array(out, (uint32_t)s->n_shards);
    for (uint64_t i = 0; i < s->n_shards; i++) {
        line.len = 0;
        hf_archiver_format_shard(&s->shards[i], &line);
        hf_reply_bulk(out, hf_buf_slice(&line));
    }
    hf_buf_free(&line);
}

static void put_status(const struct hf_archiver_status *s, struct hf_reply *out)
{
    const struct hf_archiver_progress *p = &s->progress;
    const struct {
        const char *name, *text; /* NULL for a number */
        int64_t number;
    } rows[] = {
        {"archive", s->url, 0},
        {"history", s->history, 0},
        {"key-id", s->key_id, 0},
        {"error", s->error, 0},
        {"node-error", s->node_error, 0},
        {"now-ms", NULL, s->now_ms},
        {"newest-index", NULL, (int64_t)p->newest_index},
        {"newest-ms", NULL, p->newest_ms},
        {"oldest-index", NULL, (int64_t)p->oldest_index},
        {"oldest-ms", NULL, p->oldest_ms},
        {"archived-index", NULL, (int64_t)p->archived_index},
        {"archived-ms", NULL, p->archived_ms},
        {"pending-bytes", NULL, (int64_t)s->pending_bytes},
        {"run-index", NULL, (int64_t)p->run_index},
        {"gap-first-index", NULL, (int64_t)p->gap_first_index},
        {"gap-last-index", NULL, (int64_t)p->gap_last_index},
        {"gap-from-ms", NULL, p->gap_from_ms},
        {"gap-to-ms", NULL, p->gap_to_ms},
        {"bases", NULL, (int64_t)p->n_bases},
        {"base-index", NULL, (int64_t)p->base_index},
        {"base-ms", NULL, p->base_ms},
        {"base-bytes", NULL, (int64_t)p->base_bytes},
        {"base-done-bytes", NULL, (int64_t)p->base_done_bytes},
        {"base-total-bytes", NULL, (int64_t)p->base_total_bytes},
        {"bases-requested", NULL, (int64_t)p->bases_requested},
        {"bases-ended", NULL, (int64_t)p->bases_ended},
        {"interval-ms", NULL, (int64_t)s->interval_ms},
        {"base-interval-ms", NULL, (int64_t)s->base_interval_ms},
        {"endpoint", s->endpoint, 0},
        {"lost-segments", NULL, (int64_t)s->findings.n_lost},
        {"lost-records", s->findings.lost, 0},
        {"diverged", NULL, s->has_diverged},
        {"other-histories", NULL, (int64_t)s->findings.n_others},
        {"other-history-list", s->findings.others, 0},
        {"replay-bytes", NULL, (int64_t)s->outlook.replay_bytes},
        {"replay-limit-bytes", NULL, (int64_t)s->outlook.replay_limit},
    };
    const uint32_t n = sizeof rows / sizeof rows[0];

    hf_reply_map(out, n + (s->summary ? SUMMARY_ROWS : 0));
    for (uint32_t i = 0; i < n; i++) {
        hf_reply_bulk_str(out, rows[i].name);
        if (rows[i].text)
            hf_reply_bulk_str(out, rows[i].text);
        else
            hf_reply_int(out, rows[i].number);
    }
    if (s->summary)
        put_summary(s->summary, out);
}

void archiver_operate_status(void *archiver, struct hf_operation *op)
{
    struct hf_archiver_status status;

    hf_archiver_status(archiver, &status);
    put_status(&status, &op->reply);
    hf_operation_done(op);
}
