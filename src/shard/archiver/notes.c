/* notes.c: the messages between the members, of type HF_MSG_ARCHIVE. They may be lost. Each begins with u8 kind, u32
 * CRC-32C of the setting `archive` and u64 term, and is ignored unless these match. Later releases may append fields.
 *
 *   PROGRESS  from the leader, each second: the fields of hf_archiver_progress as u64, u64 deputy, u64 its limit, and
 *             the errors of the log, the bases and the pruning as strings
 *   JOURNAL   from a follower, each second: u64 first index of its journal (0 = it cannot use the archive), u64 index
 *             for which it waits
 *   BASE      from a follower: u64 id of a request for a base
 *   ACCEPTED  the reply: u64 that id, u64 the number of the request */
#include "archiver/internal.h"

#include "base/mem.h"
#include "base/util.h"

#include <stddef.h>
#include <stdio.h>

#define SILENCE_MS (3 * TICK_MS)

enum kind { NOTE_PROGRESS = 1, NOTE_JOURNAL, NOTE_BASE, NOTE_ACCEPTED };

#define AT(field) offsetof(struct hf_archiver_progress, field)
static const size_t fields[] = {
    AT(archived_index),  AT(archived_ms),  AT(run_index),    AT(gap_first_index), AT(gap_last_index),
    AT(gap_from_ms),     AT(gap_to_ms),    AT(base_index),   AT(base_bytes),      AT(base_ms),
    AT(n_bases),         AT(oldest_index), AT(oldest_ms),    AT(base_done_bytes), AT(base_total_bytes),
    AT(bases_requested), AT(bases_ended),  AT(newest_index), AT(newest_ms),
};
#define N_FIELDS (sizeof fields / sizeof fields[0])
_Static_assert(sizeof(struct hf_archiver_progress) == N_FIELDS * sizeof(uint64_t), "a field is not sent");

struct base_request {
    struct base_request *next;
    struct hf_operation *op;
    uint64_t id, deadline_ms;
};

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

static void send_progress(struct hf_archiver *a)
{
    struct hf_consensus_status status;
    struct hf_buf note = {0};

    archiver_update_newest(a);
    begin_note(a, NOTE_PROGRESS, &note);
    for (size_t i = 0; i < N_FIELDS; i++) {
        uint64_t value;

        memcpy(&value, (const char *)&a->progress + fields[i], sizeof value);
        hf_buf_put_u64(&note, value);
    }
    hf_buf_put_u64(&note, a->deputy_id);
    hf_buf_put_u64(&note, a->deputy_limit);
    for (unsigned i = 0; i < ACTIVITY_CHECK; i++)
        hf_buf_put_slice(&note, hf_slice_str(a->errors[i]));
    hf_consensus_status(a->parts.consensus, &status);
    for (uint32_t i = 0; i < status.n_members; i++)
        if (status.members[i].id != status.node_id)
            hf_consensus_send_note(a->parts.consensus, status.members[i].id, HF_MSG_ARCHIVE, hf_buf_slice(&note));
    hf_buf_free(&note);
}

static void take_progress(struct hf_archiver *a, struct hf_reader *in)
{
    struct hf_archiver_progress progress = {0};
    struct hf_consensus_status status;
    struct hf_slice errors[ACTIVITY_CHECK];
    uint64_t deputy_id, deputy_limit;

    for (size_t i = 0; i < N_FIELDS; i++) {
        uint64_t value = hf_read_u64(in);

        memcpy((char *)&progress + fields[i], &value, sizeof value);
    }
    deputy_id = hf_read_u64(in);
    deputy_limit = hf_read_u64(in);
    for (unsigned i = 0; i < ACTIVITY_CHECK; i++)
        errors[i] = hf_read_slice(in);
    if (in->failed)
        return;
    hf_consensus_status(a->parts.consensus, &status);
    a->progress = progress;
    a->leader_heard_ms = archiver_boot_ms(a);
    a->deputy_id = deputy_id == status.node_id ? deputy_id : 0;
    a->deputy_limit = deputy_limit;
    for (unsigned i = 0; i < ACTIVITY_CHECK; i++)
        snprintf(a->errors[i], sizeof a->errors[i], "%.*s", (int)errors[i].len,
                 errors[i].len ? (const char *)errors[i].ptr : "");
    archiver_review(a);
}

void archiver_notes_send(struct hf_archiver *a)
{
    uint64_t leader = hf_consensus_leader(a->parts.consensus);

    if (a->led_term != 0)
        send_progress(a);
    else if (leader != 0 && hf_consensus_role(a->parts.consensus) == HF_ROLE_FOLLOWER)
        send_pair(a, leader, NOTE_JOURNAL, *a->errors[ACTIVITY_CHECK] ? 0 : hf_journal_first_index(archiver_journal(a)),
                  a->awaited_index);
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

uint64_t archiver_notes_find_deputy(const struct hf_archiver *a, uint64_t index, bool *is_known)
{
    uint64_t now_ms = archiver_boot_ms(a);

    for (const struct follower *f = a->followers; f < a->followers + FOLLOWERS_MAX; f++)
        if (f->first_index != 0 && f->first_index <= index && now_ms < f->heard_ms + SILENCE_MS)
            return f->id;
    *is_known = now_ms >= a->role_ms + SILENCE_MS;
    return 0;
}

/* ---- requests for a base --------------------------------------------------------------------------- */

static uint64_t accept_request(struct hf_archiver *a)
{
    uint64_t number = ++a->progress.bases_requested;

    archiver_bases_wake(a->bases);
    send_progress(a);
    return number;
}

void archiver_notes_request_base(void *archiver, struct hf_operation *op)
{
    struct hf_archiver *a = archiver;
    uint64_t leader = hf_consensus_leader(a->parts.consensus);
    struct base_request *r;

    if (!*a->policy.url) {
        hf_reply_error(&op->reply, "ERR the cluster has no archive: set it with CONFIG SET archive");
    } else if (a->is_stopped ||
               (a->led_term == 0 && (leader == 0 || hf_consensus_role(a->parts.consensus) != HF_ROLE_FOLLOWER))) {
        hf_reply_error(&op->reply, "NOLEADER no leader is known");
    } else if (a->led_term != 0) {
        hf_reply_int(&op->reply, (int64_t)accept_request(a));
    } else {
        r = hf_malloc(sizeof *r);
        *r = (struct base_request){a->base_requests, op, ++a->n_base_requests, archiver_boot_ms(a) + SILENCE_MS};
        a->base_requests = r;
        send_pair(a, leader, NOTE_BASE, r->id, 0);
        return;
    }
    hf_operation_done(op);
}

/* Number 0 means that the leader has not replied. */
static void end_request(struct base_request **at, uint64_t number)
{
    struct base_request *r = *at;

    *at = r->next;
    if (number != 0)
        hf_reply_int(&r->op->reply, (int64_t)number);
    else
        hf_reply_error(&r->op->reply, "UNKNOWN outcome: the leader has not confirmed the request for a base");
    hf_operation_done(r->op);
    hf_free(r);
}

void archiver_notes_expire(struct hf_archiver *a, bool is_all)
{
    for (struct base_request **at = &a->base_requests; *at;) {
        if (is_all || archiver_boot_ms(a) >= (*at)->deadline_ms)
            end_request(at, 0);
        else
            at = &(*at)->next;
    }
}

static void take_accepted(struct hf_archiver *a, uint64_t id, uint64_t number)
{
    struct base_request **at = &a->base_requests;

    while (*at && (*at)->id != id)
        at = &(*at)->next;
    if (*at)
        end_request(at, number);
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
    else if (kind == NOTE_BASE && a->led_term != 0)
        send_pair(a, member, NOTE_ACCEPTED, first, accept_request(a));
    else if (kind == NOTE_ACCEPTED)
        take_accepted(a, first, second);
}
