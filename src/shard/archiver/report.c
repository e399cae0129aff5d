/* report.c: see report.h. */
#include "archiver/report.h"

#include <stddef.h>
#include <stdio.h>

#define COUNT(fields) (sizeof(fields) / sizeof((fields)[0]))

#define AT(field) offsetof(struct report, field)
static const size_t report_fields[] = {
    AT(applied_index),   AT(point_id),       AT(point_index),    AT(has_base), AT(run_index),
    AT(oldest_index),    AT(archived_index), AT(archived_ms),    AT(base_ms),  AT(pending_bytes),
    AT(bases_requested), AT(bases_ended),    AT(is_log_failing), AT(gap_ms),   AT(n_lost),
};
#undef AT
#define AT(field) offsetof(struct hf_archiver_summary, field)
static const size_t summary_fields[] = {
    AT(generation),  AT(term),      AT(serial),          AT(point_index), AT(point_ms),
    AT(complete_ms), AT(oldest_ms), AT(bases_requested), AT(bases_ended), AT(n_shards),
};
#undef AT
#define AT(field) offsetof(struct hf_archiver_shard, field)
static const size_t shard_fields[] = {AT(condition), AT(kept_index), AT(archived_ms),  AT(base_ms),
                                      AT(gap_ms),    AT(n_lost),     AT(pending_bytes)};

static void put_fields(struct hf_buf *out, const void *from, const size_t *fields, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        uint64_t value;

        memcpy(&value, (const char *)from + fields[i], sizeof value);
        hf_buf_put_u64(out, value);
    }
}

static void read_fields(struct hf_reader *in, void *to, const size_t *fields, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        uint64_t value = hf_read_u64(in);

        memcpy((char *)to + fields[i], &value, sizeof value);
    }
}

static void read_text(struct hf_reader *in, char *to, size_t size)
{
    struct hf_slice text = hf_read_slice(in);

    snprintf(to, size, "%.*s", (int)(text.len < size ? text.len : size), text.len ? (const char *)text.ptr : "");
}

static bool read_history(struct hf_reader *in, char out[HF_ARCHIVE_HISTORY_SIZE])
{
    read_text(in, out, HF_ARCHIVE_HISTORY_SIZE);
    return !in->failed && hf_archive_is_history(hf_slice_str(out));
}

void archiver_report_put(struct hf_buf *out, const struct report *r)
{
    put_fields(out, r, report_fields, COUNT(report_fields));
    hf_buf_put_slice(out, hf_slice_str(r->error));
    hf_buf_put_slice(out, hf_slice_str(r->history));
    hf_buf_put_u64(out, r->replay_bytes);
}

bool archiver_report_read(struct hf_reader *in, struct report *out)
{
    read_fields(in, out, report_fields, COUNT(report_fields));
    read_text(in, out->error, sizeof out->error);
    if (!read_history(in, out->history))
        return false;
    out->replay_bytes = hf_read_u64(in);
    return !in->failed;
}

void archiver_summary_put(struct hf_buf *out, const struct hf_archiver_summary *s)
{
    put_fields(out, s, summary_fields, COUNT(summary_fields));
    hf_buf_put_slice(out, hf_slice_str(s->obstacle));
    hf_buf_put_slice(out, hf_slice_str(s->error));
    for (uint64_t i = 0; i < s->n_shards; i++) {
        put_fields(out, &s->shards[i], shard_fields, COUNT(shard_fields));
        hf_buf_put_slice(out, hf_slice_str(s->shards[i].history));
    }
    for (uint64_t i = 0; i < s->n_shards; i++)
        hf_buf_put_u64(out, s->shards[i].replay_bytes);
}

bool archiver_summary_read(struct hf_reader *in, struct hf_archiver_summary *out)
{
    memset(out, 0, sizeof *out);
    read_fields(in, out, summary_fields, COUNT(summary_fields));
    read_text(in, out->obstacle, sizeof out->obstacle);
    read_text(in, out->error, sizeof out->error);
    if (out->n_shards > HF_ARCHIVE_SHARDS_MAX)
        return false;
    for (struct hf_archiver_shard *s = out->shards; s < out->shards + out->n_shards; s++) {
        read_fields(in, s, shard_fields, COUNT(shard_fields));
        if (!read_history(in, s->history) || s->condition >= HF_ARCHIVER_CONDITIONS)
            return false;
    }
    for (uint64_t i = 0; i < out->n_shards; i++)
        out->shards[i].replay_bytes = hf_read_u64(in);
    return !in->failed;
}
