/* notes.c: the messages between the members, of type HF_MSG_ARCHIVE. They may be lost. Each begins with u8 kind, u32
 * CRC-32C of the setting `archive` and u64 term, and is ignored unless these match. Later releases may append fields.
 *
 *   PROGRESS  from the leader, each second: the fields of hf_archiver_progress as u64, u64 index up to which the
 *             followers should write (0 = none), and the errors of the log, the bases and the pruning as strings.
 *             The fields of hf_archiver_findings follow as u64 and strings.
 *             With several shards, u32 CRC-32C of the whole setting and the summary (report.h) follow
 *   JOURNAL   from a follower, each second: u64 first index of its journal, u64 index for which it waits
 *   REQUEST   from a follower: u64 id, u64 kind
 *   REPLY     u64 that id, u64 result (0 = failure)
 *   OUTLOOK   from the leader, before PROGRESS: the fields of hf_archiver_outlook as u64 */
#include "archiver/internal.h"

#include "base/util.h"

#include <stddef.h>
#include <stdio.h>

#define SILENCE_MS (3 * TICK_MS)

enum kind { NOTE_PROGRESS = 1, NOTE_JOURNAL, NOTE_REQUEST, NOTE_REPLY, NOTE_OUTLOOK };

#define AT(field) offsetof(struct hf_archiver_progress, field)
static const size_t fields[] = {
    AT(archived_index),  AT(archived_ms),  AT(run_index),    AT(gap_first_index), AT(gap_last_index),
    AT(gap_from_ms),     AT(gap_to_ms),    AT(base_index),   AT(base_bytes),      AT(base_ms),
    AT(n_bases),         AT(oldest_index), AT(oldest_ms),    AT(base_done_bytes), AT(base_total_bytes),
    AT(bases_requested), AT(bases_ended),  AT(newest_index), AT(newest_ms),
};
#define N_FIELDS (sizeof fields / sizeof fields[0])
static_assert(sizeof(struct hf_archiver_progress) == N_FIELDS * sizeof(uint64_t), "a field is not sent");

static uint32_t url_hash(const struct hf_archiver *a)
{
    return hf_crc32c(0, a->policy.url, strlen(a->policy.url));
}

static void begin_note(const struct hf_archiver *a, enum kind kind, struct hf_buf *out)
{
    hf_buf_put_u8(out, (uint8_t)kind);
    hf_buf_put_u32(out, url_hash(a));
    hf_buf_put_u64(out, hf_consensus_term(a->parts.consensus));
}

static void send_pair(struct hf_archiver *a, uint64_t member, enum kind kind, uint64_t first, uint64_t second)
{
    struct hf_buf note = {0};

    begin_note(a, kind, &note);
    hf_buf_put_u64(&note, first);
    hf_buf_put_u64(&note, second);
    hf_consensus_send_note(a->parts.consensus, member, HF_MSG_ARCHIVE, hf_buf_slice(&note));
    hf_buf_free(&note);
}

/* ---- progress -------------------------------------------------------------------------------------- */

/* Empties the note. */
static void send_to_all(struct hf_archiver *a, struct hf_buf *note)
{
    struct hf_consensus_status status;

    hf_consensus_status(a->parts.consensus, &status);
    for (uint32_t i = 0; i < status.n_members; i++)
        if (status.members[i].id != status.node_id)
            hf_consensus_send_note(a->parts.consensus, status.members[i].id, HF_MSG_ARCHIVE, hf_buf_slice(note));
    note->len = 0;
}

static void send_progress(struct hf_archiver *a)
{
    struct hf_buf note = {0};

    begin_note(a, NOTE_OUTLOOK, &note);
    hf_buf_put_u64(&note, a->outlook.replay_bytes);
    hf_buf_put_u64(&note, a->outlook.replay_limit);
    hf_buf_put_u64(&note, (uint64_t)a->outlook.rival_ms);
    send_to_all(a, &note);
    archiver_update_newest(a);
    begin_note(a, NOTE_PROGRESS, &note);
    for (size_t i = 0; i < N_FIELDS; i++) {
        uint64_t value;

        memcpy(&value, (const char *)&a->progress + fields[i], sizeof value);
        hf_buf_put_u64(&note, value);
    }
    hf_buf_put_u64(&note, a->delegated_index);
    for (unsigned i = 0; i < ACTIVITY_CHECK; i++)
        hf_buf_put_slice(&note, hf_slice_str(a->errors[i]));
    hf_buf_put_u64(&note, a->findings.n_lost);
    hf_buf_put_slice(&note, hf_slice_str(a->findings.lost));
    hf_buf_put_u64(&note, a->findings.n_others);
    hf_buf_put_slice(&note, hf_slice_str(a->findings.others));
    archiver_shard_put_note(a, &note);
    send_to_all(a, &note);
    hf_buf_free(&note);
}

static void copy_text(char *to, size_t size, struct hf_slice text)
{
    snprintf(to, size, "%.*s", (int)text.len, text.len ? (const char *)text.ptr : "");
}

/* They are empty if the note has ended. */
static void take_findings(struct hf_archiver_findings *f, struct hf_reader *in)
{
    f->n_lost = hf_read_u64(in);
    copy_text(f->lost, sizeof f->lost, hf_read_slice(in));
    f->n_others = hf_read_u64(in);
    f->heads_sum = 0;
    copy_text(f->others, sizeof f->others, hf_read_slice(in));
}

static void take_progress(struct hf_archiver *a, struct hf_reader *in)
{
    struct hf_archiver_progress progress = {0};
    struct hf_slice errors[ACTIVITY_CHECK];
    uint64_t delegated_index;

    for (size_t i = 0; i < N_FIELDS; i++) {
        uint64_t value = hf_read_u64(in);

        memcpy((char *)&progress + fields[i], &value, sizeof value);
    }
    delegated_index = hf_read_u64(in);
    for (unsigned i = 0; i < ACTIVITY_CHECK; i++)
        errors[i] = hf_read_slice(in);
    if (in->failed)
        return;
    a->progress = progress;
    a->leader_heard_ms = archiver_boot_ms(a);
    a->delegated_index = delegated_index;
    for (unsigned i = 0; i < ACTIVITY_CHECK; i++)
        copy_text(a->errors[i], sizeof a->errors[i], errors[i]);
    take_findings(&a->findings, in);
    archiver_shard_take_note(a, in);
    archiver_review(a);
}

void archiver_notes_send(struct hf_archiver *a)
{
    uint64_t leader = archiver_other_leader(a);

    if (a->led_term != 0)
        send_progress(a);
    else if (leader != 0)
        send_pair(a, leader, NOTE_JOURNAL, hf_journal_first_index(archiver_journal(a)), a->awaited_index);
}

/* ---- the followers' journals ----------------------------------------------------------------------- */

static void take_journal(struct hf_archiver *a, uint64_t member, uint64_t first_index, uint64_t awaited_index)
{
    struct follower *place = a->followers;

    for (struct follower *f = a->followers; f < a->followers + FOLLOWERS_MAX && place->id != member; f++)
        if (f->id == member || f->heard_ms < place->heard_ms)
            place = f;
    *place = (struct follower){.id = member, .heard_ms = archiver_boot_ms(a), .first_index = first_index};
    if (awaited_index > a->awaited_index && awaited_index <= hf_consensus_last_index(a->parts.consensus))
        a->awaited_index = awaited_index;
}

bool archiver_notes_may_follower_have(const struct hf_archiver *a, uint64_t index)
{
    uint64_t now_ms = archiver_boot_ms(a);

    for (const struct follower *f = a->followers; f < a->followers + FOLLOWERS_MAX; f++)
        if (f->id != 0 && f->first_index <= index && now_ms < f->heard_ms + SILENCE_MS)
            return true;
    return now_ms < a->role_ms + SILENCE_MS;
}

/* ---- requests -------------------------------------------------------------------------------------- */

void archiver_notes_request(struct hf_archiver *a, uint64_t id, enum request_kind kind)
{
    send_pair(a, archiver_other_leader(a), NOTE_REQUEST, id, kind);
}

void archiver_notes_reply(struct hf_archiver *a, uint64_t member, uint64_t id, uint64_t result)
{
    send_pair(a, member, NOTE_REPLY, id, result);
}

void hf_archiver_on_message(struct hf_archiver *a, uint64_t member, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    uint8_t kind = hf_read_u8(&in);
    uint32_t hash = hf_read_u32(&in);
    uint64_t term = hf_read_u64(&in), first, second;

    if (in.failed || a->is_stopped || !*a->policy.url || hash != url_hash(a) ||
        term != hf_consensus_term(a->parts.consensus))
        return;
    if (kind == NOTE_PROGRESS && a->led_term == 0) {
        take_progress(a, &in);
        return;
    }
    first = hf_read_u64(&in);
    second = hf_read_u64(&in);
    if (in.failed)
        return;
    if (kind == NOTE_JOURNAL && a->led_term != 0)
        take_journal(a, member, first, second);
    else if (kind == NOTE_REQUEST && a->led_term != 0 && (second == REQUEST_BASE || second == REQUEST_SYNC))
        archiver_requests_take(a, member, first, (enum request_kind)second);
    else if (kind == NOTE_OUTLOOK && a->led_term == 0)
        a->outlook = (struct hf_archiver_outlook){first, second, (int64_t)hf_read_u64(&in)};
    else if (kind == NOTE_REPLY)
        archiver_requests_take_reply(a, first, second);
}
