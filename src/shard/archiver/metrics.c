/* metrics.c: see metrics.h. `holdfast status` and the page at /ui show the field archive_warning, so the conditions for
 * a warning are defined only here. */
#include "archiver/metrics.h"

#include <inttypes.h>

#define LAG_MS_MAX     60000    /* in addition to two intervals */
#define GAP_SHOWN_MS   86400000 /* as in the alert HoldfastArchiveGap */
#define RIVAL_SHOWN_MS 600000

static void put_text(struct hf_buf *out, const char *text)
{
    for (; *text; text++)
        hf_buf_put_u8(out, (uint8_t)*text < ' ' || *text == 0x7f ? '?' : (uint8_t)*text);
}

static void put_line(struct hf_buf *out, const char *name, const char *text)
{
    hf_buf_printf(out, "%s:", name);
    put_text(out, text);
    hf_buf_printf(out, "\r\n");
}

static int64_t lag_ms(const struct hf_archiver_status *s)
{
    return s->progress.newest_ms != 0 && s->now_ms > s->progress.newest_ms ? s->now_ms - s->progress.newest_ms : 0;
}

static bool has_rival(const struct hf_archiver_status *s)
{
    return s->findings.n_others != 0 && s->outlook.rival_ms != 0 && s->now_ms - s->outlook.rival_ms < RIVAL_SHOWN_MS;
}

/* Those of this node's shard are reported in detail. Returns the next separator. */
static const char *put_other_shards(struct hf_buf *out, const struct hf_archiver_status *s, const char *separator)
{
    for (uint64_t i = 0; s->summary && i < s->summary->n_shards; i++) {
        const struct hf_archiver_shard *shard = &s->summary->shards[i];

        if (strcmp(shard->history, s->history) == 0)
            continue;
        if (shard->gap_ms != 0 && s->now_ms - shard->gap_ms < GAP_SHOWN_MS) {
            hf_buf_printf(out, "%sthe log of shard %" PRIu64 " has a gap", separator, i);
            separator = "; ";
        }
        if (shard->n_lost != 0) {
            hf_buf_printf(out, "%sthe tier has lost records of shard %" PRIu64, separator, i);
            separator = "; ";
        }
    }
    return separator;
}

static void put_warning(struct hf_buf *out, const struct hf_archiver_status *s)
{
    const struct hf_archiver_progress *p = &s->progress;
    const char *separator = "; ";

    hf_buf_printf(out, "archive_warning:");
    if (s->has_diverged && strstr(s->error, HF_ARCHIVER_DIVERGED))
        separator = "";
    else if (s->has_diverged)
        hf_buf_printf(out, HF_ARCHIVER_DIVERGED);
    else if (p->newest_index == 0 && s->error[0] != 0) /* the archive may have bases that the leader cannot see */
        hf_buf_printf(out, "no restorable moment is known");
    else if (p->newest_index == 0 && s->summary && s->summary->n_shards == 0)
        hf_buf_printf(out, "shard 0 has not reported the restore points yet");
    else if (p->newest_index == 0 && s->summary)
        hf_buf_printf(out, "nothing can be restored until the first restore point is stored");
    else if (p->newest_index == 0)
        hf_buf_printf(out, "nothing can be restored until the first base backup is complete");
    else if (lag_ms(s) > LAG_MS_MAX + 2 * (int64_t)s->interval_ms)
        hf_buf_printf(out, "the writes of the last %" PRId64 " s cannot be restored", lag_ms(s) / 1000);
    else
        separator = "";
    if (*separator && s->summary && *s->summary->obstacle) {
        hf_buf_printf(out, "; the next restore point is delayed: ");
        put_text(out, s->summary->obstacle);
    }
    if (p->gap_last_index != 0 && s->now_ms - p->gap_to_ms < GAP_SHOWN_MS) {
        hf_buf_printf(out, "%sentries %" PRIu64 " to %" PRIu64 " were never archived", separator, p->gap_first_index,
                      p->gap_last_index);
        separator = "; ";
    }
    if (s->findings.lost[0] != 0) {
        hf_buf_printf(out, "%s", separator);
        put_text(out, s->findings.lost);
        separator = "; ";
    }
    if (has_rival(s)) {
        hf_buf_printf(out,
                      "%sanother cluster is writing to this archive; if one was restored from the other, "
                      "both accept writes and grant locks",
                      separator);
        separator = "; ";
    }
    separator = put_other_shards(out, s, separator);
    if (s->error[0] != 0) {
        hf_buf_printf(out, "%s", separator);
        put_text(out, s->error);
    }
    hf_buf_printf(out, "\r\n");
}

static void put_summary(struct hf_buf *out, const struct hf_archiver_summary *s)
{
    hf_buf_printf(out, "archive_shards:%" PRIu64 "\r\narchive_point_time_ms:%" PRId64 "\r\n", s->n_shards, s->point_ms);
    put_line(out, "archive_obstacle", s->obstacle);
    for (uint64_t i = 0; i < s->n_shards; i++) {
        hf_buf_printf(out, "archive_shard%" PRIu64 ":", i);
        hf_archiver_format_shard(&s->shards[i], out);
        hf_buf_printf(out, "\r\n");
    }
}

static int64_t count_unready(const struct hf_archiver_summary *s)
{
    int64_t n = 0;

    for (uint64_t i = 0; s && i < s->n_shards; i++)
        n += s->shards[i].condition != HF_ARCHIVER_READY;
    return n;
}

static void put_info(struct hf_buf *out, const struct hf_archiver_status *s)
{
    const struct hf_archiver_progress *p = &s->progress;
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"newest_index", p->newest_index},
        {"newest_time_ms", (uint64_t)p->newest_ms},
        {"lag_ms", (uint64_t)lag_ms(s)},
        {"oldest_index", p->oldest_index},
        {"oldest_time_ms", (uint64_t)p->oldest_ms},
        {"pending_bytes", s->pending_bytes},
        {"replay_bytes", s->outlook.replay_bytes},
        {"replay_limit_bytes", s->outlook.replay_limit},
        {"bases", p->n_bases},
        {"base_index", p->base_index},
        {"base_time_ms", (uint64_t)p->base_ms},
        {"base_bytes", p->base_bytes},
        {"base_done_bytes", p->base_done_bytes},
        {"base_total_bytes", p->base_total_bytes},
        {"gap_first_index", p->gap_first_index},
        {"gap_last_index", p->gap_last_index},
        {"gap_from_time_ms", (uint64_t)p->gap_from_ms},
        {"gap_to_time_ms", (uint64_t)p->gap_to_ms},
        {"lost_segments", s->findings.n_lost},
        {"other_histories", s->findings.n_others},
        {"other_writer", has_rival(s)},
        {"diverged", s->has_diverged},
    };

    put_line(out, "archive_url", s->url);
    put_line(out, "archive_history", s->history);
    put_line(out, "archive_key_id", s->key_id);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        hf_buf_printf(out, "archive_%s:%" PRIu64 "\r\n", numbers[i].name, numbers[i].value);
    put_line(out, "archive_lost_records", s->findings.lost);
    put_line(out, "archive_other_history_list", s->findings.others);
    put_warning(out, s);
    put_line(out, "archive_node_error", s->node_error);
    if (s->summary)
        put_summary(out, s->summary);
}

static void set_gauges(struct hf_archiver_metrics *m, const struct hf_archiver_status *s)
{
    const struct hf_archiver_progress *p = &s->progress;
    const struct {
        const char *name;
        int64_t value;
        const char *help;
    } gauges[] = {
        {"archive_enabled", s->url[0] != 0, "1 if the cluster has an archive"},
        {"archive_undecided", s->inherited_url[0] != 0, "1 if a restored cluster has yet to set or decline an archive"},
        {"archive_failing", s->error[0] != 0, "1 if the leader's last upload, base backup or pruning has failed"},
        {"archive_diverged", s->has_diverged, "1 if the archive has writes that this cluster lacks"},
        {"archive_unusable", s->node_error[0] != 0, "1 if this node could not use the archive as the leader"},
        {"archive_newest_index", (int64_t)p->newest_index, "The newest log index that can be restored; 0 = none"},
        {"archive_newest_seconds", p->newest_ms / 1000, "The newest time that can be restored; 0 = none"},
        {"archive_oldest_seconds", p->oldest_ms / 1000, "The oldest time that can be restored; 0 = none"},
        {"archive_lag_seconds", lag_ms(s) / 1000, "The age of the newest restorable moment; 0 if there is none"},
        {"archive_pending_bytes", (int64_t)s->pending_bytes, "Bytes of this node's journal that are not archived"},
        {"archive_replay_bytes", (int64_t)s->outlook.replay_bytes, "Bytes of log that a restore of this shard replays"},
        {"archive_last_base_seconds", p->base_ms / 1000, "The time of the newest base backup; 0 = none"},
        {"archive_last_gap_seconds", p->gap_to_ms / 1000, "The end of the last gap in the archived log; 0 = none"},
        {"archive_interval_seconds", (int64_t)s->interval_ms / 1000, "The setting archive-interval"},
        {"archive_base_interval_seconds", (int64_t)s->base_interval_ms / 1000, "The setting archive-base-interval"},
        {"archive_lost_segments", (int64_t)s->findings.n_lost,
         "Segments that the last base backup found lost in the tier"},
        {"archive_other_histories", (int64_t)s->findings.n_others, "Histories of other clusters in the archive"},
        {"archive_other_writer", has_rival(s), "1 if another cluster has written to the archive within 10 minutes"},
        {"archive_last_point_seconds", s->summary ? s->summary->point_ms / 1000 : 0,
         "With several shards, the time of the last restore point; 0 = none"},
        {"archive_unready_shards", count_unready(s->summary), "Shards that delay the next restore point"},
    };

    static_assert(sizeof gauges / sizeof gauges[0] == HF_ARCHIVER_GAUGES, "each gauge needs a place");
    for (size_t i = 0; i < HF_ARCHIVER_GAUGES; i++) {
        if (!m->gauges[i])
            m->gauges[i] = hf_stats_gauge(m->stats, gauges[i].name, NULL, gauges[i].help);
        hf_gauge_set(m->gauges[i], gauges[i].value);
    }
}

void hf_archiver_publish(struct hf_archiver_metrics *m, const struct hf_archiver_status *status, struct hf_buf *info)
{
    set_gauges(m, status);
    hf_buf_printf(info, "archive_enabled:%d\r\n", status->url[0] != 0);
    if (status->url[0] != 0)
        put_info(info, status);
    if (status->inherited_url[0] == 0)
        return;
    put_line(info, "archive_inherited_url", status->inherited_url);
    hf_buf_printf(info, "archive_warning:nothing is archived or moved to the tier since the restore. If this cluster "
                        "replaces the original, run CONFIG SET archive ");
    put_text(info, status->inherited_url);
    hf_buf_printf(info, "; otherwise set another archive, or \"\" for none\r\n");
}
