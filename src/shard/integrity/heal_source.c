/* heal_source.c: the messages between healers, and copies for members that request one.
 *
 * A node that is not serving sends a request to every member several times a second, and each member replies. Nothing
 * is sent while all members are healthy. Each message is complete, so losing one is harmless. Little-endian:
 *
 *   u8 1 for an answer, u8 condition, u64 attempt, u64 at_least, u8 transfer, u32 length, the reason for a failure
 *
 * Further bytes are ignored, so that a later release can add fields. */
#include "integrity/heal_internal.h"

#include <stdio.h>

/* Requesting a commit again ends the writer's pauses and adds a generation. Only a long commit justifies that,
 * because the copy must then wait for a long checkpoint, and has a time limit. */
#define COMMIT_AGAIN_MS 10000u

void hf_heal_put(struct hf_buf *out, const struct hf_heal_message *m)
{
    hf_buf_put_u8(out, m->is_answer);
    hf_buf_put_u8(out, (uint8_t)m->condition);
    hf_buf_put_u64(out, m->attempt);
    hf_buf_put_u64(out, m->at_least);
    hf_buf_put_u8(out, (uint8_t)m->transfer);
    hf_buf_put_slice(out, hf_slice_str(m->why));
}

bool hf_heal_decode(struct hf_slice payload, struct hf_heal_message *out)
{
    struct hf_reader in = hf_reader(payload);
    uint8_t kind = hf_read_u8(&in), condition = hf_read_u8(&in), transfer;
    struct hf_slice why;

    memset(out, 0, sizeof *out);
    out->attempt = hf_read_u64(&in);
    out->at_least = hf_read_u64(&in);
    transfer = hf_read_u8(&in);
    why = hf_read_slice(&in);
    if (in.failed || kind > 1 || condition < HF_HEAL_SOUND || condition > HF_HEAL_UNUSABLE ||
        transfer > HF_HEAL_SEND_FAILED || why.len >= sizeof out->why)
        return false;
    out->is_answer = kind == 1;
    out->condition = (enum hf_heal_condition)condition;
    out->transfer = (enum hf_heal_transfer)transfer;
    if (why.len != 0)
        memcpy(out->why, why.ptr, why.len);
    return true;
}

void hf_heal_send(struct hf_healer *h, uint64_t member, const struct hf_heal_message *m)
{
    struct hf_buf b = {0};

    hf_heal_put(&b, m);
    hf_consensus_send_note(h->parts.consensus, member, HF_MSG_HEAL, hf_buf_slice(&b));
    hf_buf_free(&b);
}

static bool is_fresh(const struct hf_healer *h, const struct hf_heal_member *m)
{
    return m->id != 0 && hf_heal_now(h) - m->heard_ms < HF_HEAL_WORD_MS;
}

struct hf_heal_member *hf_heal_member(struct hf_healer *h, uint64_t id)
{
    for (uint32_t i = 0; i < HF_MEMBERS_MAX; i++)
        if (h->members[i].id == id && is_fresh(h, &h->members[i]))
            return &h->members[i];
    return NULL;
}

static void end_request(struct hf_healer *h, struct hf_heal_member *m)
{
    if (m->is_sending)
        hf_snapshots_stop(h->parts.snapshots, m->id);
    m->at_least = m->next_commit_ms = 0;
    m->is_sending = m->has_failed = false;
}

/* Its own place, or that of the member that has been silent for longest. */
static struct hf_heal_member *place_of(struct hf_healer *h, uint64_t id)
{
    struct hf_heal_member *oldest = &h->members[0];

    for (uint32_t i = 0; i < HF_MEMBERS_MAX; i++) {
        if (h->members[i].id == id)
            return &h->members[i];
        if (h->members[i].id == 0 || h->members[i].heard_ms < oldest->heard_ms)
            oldest = &h->members[i];
    }
    end_request(h, oldest);
    *oldest = (struct hf_heal_member){.id = id};
    return oldest;
}

bool hf_heal_tend_transfers(struct hf_healer *h)
{
    bool has_any = false;

    for (uint32_t i = 0; i < HF_MEMBERS_MAX; i++) {
        struct hf_heal_member *m = &h->members[i];

        if (!is_fresh(h, m) || hf_heal_condition(h) != HF_HEAL_SOUND)
            end_request(h, m);
        has_any |= m->at_least != 0;
    }
    return has_any;
}

/* A copy shows the last commit of the database, so that has to be recent enough first. hf_snapshots_send is repeated
 * because a change of the leader ends all transfers. */
static void serve_request(struct hf_healer *h, struct hf_heal_member *m)
{
    if (h->durable_index >= m->at_least) {
        m->is_sending = true;
        hf_snapshots_send(h->parts.snapshots, m->id, m->at_least);
    } else if (hf_state_applied_index(h->parts.state) >= m->at_least && hf_heal_now(h) >= m->next_commit_ms) {
        m->next_commit_ms = hf_heal_now(h) + COMMIT_AGAIN_MS;
        hf_state_commit(h->parts.state);
    }
    if (!hf_timer_is_active(&h->timer))
        h->env->timer_start(h->env, &h->timer, HF_HEAL_TICK_MS);
}

static void answer(struct hf_healer *h, struct hf_heal_member *m, const struct hf_heal_message *request)
{
    struct hf_heal_message out = {.is_answer = true, .condition = hf_heal_condition(h), .attempt = request->attempt};

    if (request->attempt != m->attempt || request->at_least != m->at_least)
        end_request(h, m);
    m->attempt = request->attempt;
    m->at_least = out.condition == HF_HEAL_SOUND ? request->at_least : 0;
    if (m->has_failed) {
        out.transfer = HF_HEAL_SEND_FAILED;
        memcpy(out.why, m->why, sizeof out.why);
    } else if (m->at_least != 0) {
        serve_request(h, m);
        out.transfer = hf_state_applied_index(h->parts.state) >= m->at_least ? HF_HEAL_SENDING : HF_HEAL_NO_TRANSFER;
    }
    hf_heal_send(h, m->id, &out);
}

void hf_healer_on_message(struct hf_healer *h, uint64_t member, uint8_t type, struct hf_slice payload)
{
    struct hf_heal_message in;
    struct hf_heal_member *m;

    if (type == HF_MSG_RIGHTS && !h->is_closed)
        hf_heal_on_rights(h, member, payload);
    if (type != HF_MSG_HEAL || h->is_closed || !hf_heal_decode(payload, &in))
        return;
    m = place_of(h, member);
    m->heard_ms = hf_heal_now(h);
    m->condition = in.condition;
    hf_consensus_note_suspended(h->parts.consensus, member, in.condition >= HF_HEAL_RECOVERING);
    if (h->loan.lender == 0)
        hf_heal_ask_for_rights(h);
    if (in.is_answer)
        hf_heal_on_answer(h, member, &in);
    else
        answer(h, m, &in);
}

void hf_healer_on_send_failed(struct hf_healer *h, uint64_t member, const char *why)
{
    struct hf_heal_member *m = hf_heal_member(h, member);

    if (!m || !m->is_sending)
        return;
    m->is_sending = false;
    m->has_failed = true;
    snprintf(m->why, sizeof m->why, "%s", why);
}

void hf_healer_on_durable(void *data, uint64_t index)
{
    struct hf_healer *h = data;

    h->durable_index = index;
}

uint64_t hf_healer_next_lender(struct hf_healer *h, uint64_t member)
{
    struct hf_consensus_status status;
    uint64_t first = 0, next = 0;

    if (h->is_closed || !h->parts.policy->is_enabled)
        return 0;
    hf_consensus_status(h->parts.consensus, &status);
    for (const struct hf_consensus_member *m = status.members; m < status.members + status.n_members; m++) {
        if (m->id == status.node_id || !m->is_connected)
            continue;
        if (first == 0 || m->id < first)
            first = m->id;
        if (m->id > member && (next == 0 || m->id < next))
            next = m->id;
    }
    return next != 0 ? next : first;
}
