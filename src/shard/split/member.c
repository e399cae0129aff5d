/* member.c: the leader's question to each member during a survey, and the member's reply. Either may be lost. */
#include "base/mem.h"
#include "split/internal.h"

/* A member with more than this waiting to be applied has not caught up. */
#define BACKLOG_BYTES_MAX (16u << 20)
/* Requests to commit that follow each other within this time are attempts of one split. */
#define ATTEMPT_MS 60000u
#define GOALS_MAX  3u /* indexes that a learner must commit for one split */
/* A goal that is reached later than this leaves too many newer entries for the restart. */
#define GOAL_AGE_MAX_MS 1000u

static bool is_self(const struct hf_splitter *s, uint64_t member)
{
    return s->term != 0 && member == hf_consensus_leader(s->parts.consensus);
}

/* Frees the message. */
static bool tell(struct hf_splitter *s, uint64_t member, struct hf_buf *message)
{
    bool is_sent = true;

    if (is_self(s, member))
        member_on_told(s, member, hf_buf_slice(message));
    else
        is_sent = hf_dispatcher_tell(s->parts.dispatcher, member, hf_buf_slice(message));
    hf_buf_free(message);
    return is_sent;
}

static struct hf_buf begin_message(uint8_t kind, uint64_t number)
{
    struct hf_buf message = {0};

    hf_buf_put_u8(&message, HF_TOLD_SURVEY);
    hf_buf_put_u8(&message, kind);
    hf_buf_put_u64(&message, number);
    return message;
}

bool member_ask(struct hf_splitter *s, uint64_t member, const struct question *q)
{
    struct hf_buf message = begin_message(TOLD_QUESTION, q->number);

    hf_buf_put_u64(&message, q->commit_index);
    hf_buf_put_u64(&message, q->cleanup);
    return tell(s, member, &message);
}

static unsigned own_flags(const struct hf_splitter *s, const struct hf_node_status *status, const struct question *q)
{
    unsigned flags = 0;

    if ((status->unready & ~(uint32_t)HF_UNREADY_DISK) == 0 &&
        hf_state_queued_bytes(s->parts.state) <= BACKLOG_BYTES_MAX)
        flags |= MEMBER_CAUGHT_UP;
    if (hf_compare_is_confirmed(s->parts.compare))
        flags |= MEMBER_CONFIRMED;
    if (status->unready & HF_UNREADY_DISK)
        flags |= MEMBER_DISK_LOW;
    if (hf_gauge_get(s->must_vote) != 0)
        flags |= MEMBER_MUST_VOTE;
    if (q->cleanup == s->compacted_for && !s->parts.is_compacting(s->parts.data))
        flags |= MEMBER_COMPACTED;
    return flags;
}

static void reply(struct hf_splitter *s, const struct question *q)
{
    struct hf_node_status *status = s->parts.status(s->parts.data);
    struct hf_buf message = begin_message(TOLD_REPLY, q->number);
    struct hf_node_copy_status copy = {0};

    for (uint32_t i = 0; i < status->n_copies; i++)
        if (!status->copies[i].is_sending)
            copy = status->copies[i];
    hf_buf_put_u8(&message, (uint8_t)own_flags(s, status, q));
    hf_buf_put_u64(&message, status->disk_free_bytes != 0 ? status->disk_free_bytes : UINT64_MAX);
    hf_buf_put_u64(&message, copy.done_bytes);
    hf_buf_put_u64(&message, copy.total_bytes);
    hf_buf_put_slice(&message, hf_slice_str(status->machine));
    hf_buf_put_slice(&message, hf_slice_str(status->zone));
    hf_buf_put_u64(&message, hf_counter_get(s->reads));
    hf_free(status);
    (void)tell(s, q->from, &message);
}

static void set_goal(struct hf_splitter *s, uint64_t index)
{
    s->goal_index = index;
    s->goal_ms = s->env->boot_ms(s->env);
    s->n_goals++;
}

void member_on_durable(struct hf_splitter *s, uint64_t index)
{
    struct question q = s->waiting;

    s->durable_index = index;
    if (q.from == 0 || s->is_stopped)
        return;
    if (index >= q.commit_index && s->n_goals < GOALS_MAX && s->env->boot_ms(s->env) - s->goal_ms > GOAL_AGE_MAX_MS) {
        set_goal(s, hf_state_applied_index(s->parts.state));
        q.commit_index = s->waiting.commit_index = s->goal_index;
    }
    if (index < q.commit_index) {
        hf_state_commit(s->parts.state);
        return;
    }
    s->waiting.from = 0;
    reply(s, &q);
}

/* Under constant writes, each commit may take longer than the leader waits. The goal therefore rises only when it is
 * reached, and only a few times. Each of those commits leaves less for the next, and for the restart. */
static uint64_t index_to_commit(struct hf_splitter *s, uint64_t asked_index)
{
    uint64_t now_ms = s->env->boot_ms(s->env);

    if (asked_index == 0)
        return 0;
    if (now_ms - s->attempt_ms > ATTEMPT_MS)
        s->n_goals = 0;
    s->attempt_ms = now_ms;
    if (s->n_goals == 0 || (s->n_goals < GOALS_MAX && s->goal_index <= s->durable_index))
        set_goal(s, asked_index);
    return s->goal_index;
}

static void on_question(struct hf_splitter *s, const struct question *q)
{
    if (q->cleanup != 0 && q->cleanup != s->compacted_for) {
        s->compacted_for = q->cleanup;
        s->parts.compact(s->parts.data);
    }
    if (q->commit_index <= s->durable_index) {
        reply(s, q);
        return;
    }
    if (s->waiting.from != 0) { /* of another split, of which only one can succeed */
        struct question displaced = s->waiting;

        reply(s, &displaced);
    }
    s->waiting = *q;
    hf_state_commit(s->parts.state);
}

void member_on_told(void *data, uint64_t node, struct hf_slice bytes)
{
    struct hf_splitter *s = data;
    struct hf_reader in = hf_reader(bytes);
    struct question q = {.from = node};
    uint8_t kind;

    if (hf_read_u8(&in) != HF_TOLD_SURVEY)
        return;
    kind = hf_read_u8(&in);
    if (kind == TOLD_REPLY)
        survey_on_reply(s, node, &in);
    if (kind != TOLD_QUESTION) /* a later release may add kinds */
        return;
    q.number = hf_read_u64(&in);
    q.commit_index = index_to_commit(s, hf_read_u64(&in));
    q.cleanup = hf_read_u64(&in);
    if (!in.failed)
        on_question(s, &q);
}
