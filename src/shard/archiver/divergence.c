/* divergence.c: remembers and explains that the history has writes which this cluster lacks, because its disks were
 * reverted, or it is a copy. upload.c finds that out by comparing the archive with the journal. Once the journal is
 * cut, such a history would look like one with a gap, and be continued and pruned. A replicated setting therefore
 * keeps the evidence (R941):
 *
 *   archive.witness   HISTORY, CRC-32C of the URL, INDEX, TERM, HASH
 *
 * With index 0, the history is known to have diverged. Otherwise this is the first write after a start, which no leader
 * has been able to compare yet. The setting is deleted when a leader writes to the archive. */
#include "archiver/internal.h"

#include "base/util.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define UNVERIFIED_MS   60000u /* a shorter outage of the store adds no entry to the log */
#define URL_SHOWN_BYTES 160u   /* so that the explanation fits an error */
#define URL_PLAIN       "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/:._-"
#define OWNER_BYTES     48

/* The setting is inherited by other histories, and outlasts a change of the archive. */
static size_t format_owner(const struct hf_archiver *a, char out[OWNER_BYTES])
{
    struct hf_consensus_status status;

    hf_consensus_status(a->parts.consensus, &status);
    return (size_t)snprintf(out, OWNER_BYTES, "%s %" PRIu32, status.incarnation,
                            hf_crc32c(0, a->policy.url, strlen(a->policy.url)));
}

static bool read_witness(const struct hf_archiver *a, struct hf_archive_mark *out)
{
    char owner[OWNER_BYTES], *at = a->divergence.setting;
    size_t n = at ? format_owner(a, owner) : 0;

    if (!at || strncmp(at, owner, n) != 0 || at[n] != ' ')
        return false;
    out->index = strtoull(at + n, &at, 10);
    out->term = strtoull(at, &at, 10);
    out->hash = strtoull(at, &at, 10);
    return true;
}

bool archiver_has_diverged(const struct hf_archiver *a)
{
    struct hf_archive_mark mark;

    return a->divergence.is_found || (read_witness(a, &mark) && mark.index == 0);
}

struct hf_archive_mark archiver_witness(const struct hf_archiver *a)
{
    struct hf_archive_mark mark;

    if (read_witness(a, &mark))
        return mark;
    if (a->progress.archived_index < a->divergence.first_write.index)
        return a->divergence.first_write;
    return (struct hf_archive_mark){0};
}

void archiver_divergence_on_commit(struct hf_archiver *a, const struct hf_log_entry *e)
{
    struct divergence *d = &a->divergence;

    if (e->type == HF_ENTRY_COMMAND && d->first_write.index == 0 && e->index > d->start_index)
        d->first_write = hf_archive_mark_of(e);
}

static void on_fenced(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct divergence *d = req->data;

    d->is_fencing = false;
    d->is_fenced = fate == HF_FATE_APPLIED && hf_reply_first_tag(reply) != HF_REPLY_ERROR;
}

/* Clients may have seen the numbers of the archive. The witness is stored afterwards, so that this happens once, and a
 * copy that keeps writing cannot disturb the consumers of this cluster again. */
void archiver_divergence_found(struct hf_archiver *a, uint64_t index)
{
    struct divergence *d = &a->divergence;
    struct hf_archive_mark stored;

    d->is_fenced = (d->is_fenced && d->is_found) || hf_state_level(a->parts.state) < HF_LEVEL_HISTORIES ||
                   (read_witness(a, &stored) && stored.index == 0);
    d->is_found = true;
    if (d->is_fenced || d->is_fencing)
        return;
    d->fence = (struct hf_propose_req){.data = d, .cb = on_fenced};
    d->is_fencing = hf_dispatcher_leave_history(a->parts.dispatcher, &d->fence, 0, index) == 0;
}

void archiver_divergence_tick(struct hf_archiver *a)
{
    struct hf_archive_mark stored, mark = {0};
    bool is_stored = read_witness(a, &stored), is_due;
    char owner[OWNER_BYTES], value[OWNER_BYTES + 64];

    if (a->led_term == 0 || !a->upload || a->parting_until_ms != 0)
        return;
    if (!archiver_upload_is_failing(a->upload)) {
        if (is_stored && archiver_upload_index(a->upload) != 0)
            archiver_propose_setting(a, SETTING_WITNESS, "");
        return;
    }
    if (a->divergence.is_found) {
        is_due = a->divergence.is_fenced && (!is_stored || stored.index != 0);
    } else {
        mark = archiver_witness(a);
        is_due = !is_stored && mark.index != 0 && a->progress.archived_index == 0 &&
                 (mark.index < hf_journal_first_index(archiver_journal(a)) ||
                  archiver_boot_ms(a) >= a->role_ms + UNVERIFIED_MS);
    }
    if (!is_due)
        return;
    (void)format_owner(a, owner);
    snprintf(value, sizeof value, "%s %" PRIu64 " %" PRIu64 " %" PRIu64, owner, mark.index, mark.term, mark.hash);
    archiver_propose_setting(a, SETTING_WITNESS, value);
}

void archiver_explain_divergence(const struct hf_archiver *a, const struct target *t, const struct hf_archive_log *last,
                                 char out[HF_ARCHIVER_ERROR_BYTES])
{
    size_t n = strlen(t->url);
    bool is_plain = n <= URL_SHOWN_BYTES && strspn(t->url, URL_PLAIN) == n;
    const char *url = is_plain ? t->url : "ARCHIVE", *slash = is_plain && t->url[n - 1] == '/' ? "" : "/";
    time_t seconds = (time_t)(last->last_ms / 1000);
    char when[32] = "", stamp[32] = "";
    struct hf_archive_shard shard;
    struct tm tm;

    archiver_describe_shard(a, &shard);
    if (gmtime_r(&seconds, &tm)) {
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
        strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", &tm);
    }
    snprintf(out, HF_ARCHIVER_ERROR_BYTES,
             HF_ARCHIVER_DIVERGED ", up to %s (index %" PRIu64 "): its disks were reverted, or another cluster writes "
                                  "to the history. New writes are not archived. `holdfast restore %.160s%s%s --dir "
                                  "NEW-DIR%s` restores the archived state. To keep this cluster's state and archive it "
                                  "separately, run `holdfast cli CONFIG SET archive %.160s%s" HF_ARCHIVE_SEQUEL "%s`",
             when, last->last_index, url, slash, *shard.cluster ? shard.cluster : t->archive.history,
             t->archive.keys ? " --key-file FILE" : "", url, slash, stamp);
}

bool archiver_is_sequel(struct hf_archiver *a, const char *url)
{
    size_t n = strlen(a->policy.url);
    struct hf_archiver_status status;

    hf_archiver_status(a, &status);
    n -= n > 0 && a->policy.url[n - 1] == '/';
    return status.has_diverged && strncmp(url, a->policy.url, n) == 0 &&
           strncmp(url + n, "/" HF_ARCHIVE_SEQUEL, strlen("/" HF_ARCHIVE_SEQUEL)) == 0;
}
