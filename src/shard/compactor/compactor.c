/* compactor.c: see compactor.h. A round is one step of the agenda, and the pass that it has found. Exactly one
 * command, read or job is in progress during a round. */
#include "compactor/compactor.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "base/worker.h"
#include "broker/agenda.h"
#include "compactor/pass.h"
#include "records/tiered.h"
#include "topic/topic.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>

#define SETTLE_MS  1000u
#define RECHECK_MS 250u
/* Blocks that cannot be read would otherwise cause a futile pass after each append. */
#define PAUSE_MS 10000u

struct hf_compactor {
    struct hf_duty duty;
    struct hf_env *env;
    struct hf_records *records;
    struct hf_worker worker; /* decodes, so that fetches do not wait for that */
    struct hf_counter *passes, *old_bytes, *new_bytes;
    uint64_t term, round_term;
    struct hf_subject subject; /* of the pass */
    uint8_t topic[HF_TOPIC_NAME_MAX];
    struct hf_compact_plan plan;
    struct pass *pass;
    struct hf_records_read read;
    struct hf_job job;
};

static void continue_pass(struct hf_compactor *c);

/* ---- rounds -------------------------------------------------------------------------------------- */

/* The value of a partition in the agenda is the end of its pause. */
static void on_visited(void *data, const struct hf_subject *subject, struct hf_slice result)
{
    struct hf_compactor *c = data;
    int64_t paused_until_ms = (int64_t)hf_agenda_get(c->duty.agenda, subject).number;
    struct hf_slice plan = hf_value_bulk(result);

    if (paused_until_ms > hf_duty_now_ms(&c->duty)) {
        hf_agenda_note(c->duty.agenda, subject, paused_until_ms);
        return;
    }
    if (paused_until_ms != 0)
        hf_agenda_set(c->duty.agenda, subject, (union hf_agenda_value){0});
    if (plan.len != sizeof c->plan)
        return;
    c->subject = *subject;
    c->subject.name.ptr = memcpy(c->topic, subject->name.ptr, subject->name.len);
    memcpy(&c->plan, plan.ptr, sizeof c->plan);
    c->pass = pass_new(&c->plan, PASS_KEYS_MAX, c->env->boot_ns(c->env));
}

static void on_stepped(void *data, bool is_valid)
{
    struct hf_compactor *c = data;

    if (c->pass != NULL)
        continue_pass(c);
    else
        hf_duty_done(&c->duty, is_valid ? hf_duty_next_step_ms(&c->duty) : SETTLE_MS);
}

static void run(struct hf_duty *duty)
{
    struct hf_compactor *c = duty->data;

    c->round_term = c->term;
    hf_duty_step(duty);
}

static void on_lead(struct hf_duty *duty, uint64_t term)
{
    ((struct hf_compactor *)duty->data)->term = term;
}

/* ---- passes -------------------------------------------------------------------------------------- */

/* `problem` is NULL unless the pass has failed for a reason that is likely to persist. */
static void end_pass(struct hf_compactor *c, const char *problem)
{
    struct pass_result result = pass_result(c->pass);
    int64_t now_ms = hf_duty_now_ms(&c->duty);

    hf_counter_add(c->passes, result.outcome == PASS_DONE);
    hf_counter_add(c->old_bytes, result.old_bytes);
    hf_counter_add(c->new_bytes, result.new_bytes);
    if (problem != NULL && c->term == c->round_term) {
        HF_LOG_WARN("compactor", "cannot compact a partition",
                    "realm=%" PRIu64 " topic_id=%" PRId64 " partition=%" PRId64 " error=\"%s\"", c->subject.realm,
                    c->plan.topic, c->plan.partition, problem);
        hf_agenda_set(c->duty.agenda, &c->subject, (union hf_agenda_value){.number = (uint64_t)now_ms + PAUSE_MS});
    }
    pass_free(c->pass);
    c->pass = NULL;
    hf_agenda_note(c->duty.agenda, &c->subject, now_ms + (result.outcome == PASS_DONE ? RECHECK_MS : SETTLE_MS));
    hf_duty_done(&c->duty, hf_duty_next_step_ms(&c->duty));
}

static void work(struct hf_job *job)
{
    struct hf_compactor *c = job->data;

    pass_work(c->pass, hf_buf_slice(&c->read.bytes));
    hf_buf_free(&c->read.bytes);
}

static void on_worked(struct hf_job *job)
{
    continue_pass(job->data);
}

static void on_read(struct hf_records_read *read)
{
    struct hf_compactor *c = read->data;
    int err = c->term != c->round_term ? HF_E_CANCELED : read->err;

    if (err == 0) {
        hf_worker_submit(c->env, &c->worker, &c->job);
    } else {
        hf_buf_free(&read->bytes);
        end_pass(c, hf_tiered_strerror(err));
    }
}

static void on_reply(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct hf_compactor *c = data;

    if (outcome != HF_OUTCOME_REPLIED || hf_reply_first_tag(reply) == HF_REPLY_ERROR) {
        char problem[200] = "";

        if (reply.len > 5) /* after the tag and the length */
            snprintf(problem, sizeof problem, "%.*s", (int)(reply.len - 5), (const char *)reply.ptr + 5);
        end_pass(c, problem);
        return;
    }
    c->read = (struct hf_records_read){.data = c, .cb = on_read};
    c->read.n = pass_take_reply(c->pass, reply, &c->read.blocks);
    if (c->read.n != 0 && c->term == c->round_term)
        hf_records_read(c->records, &c->read);
    else
        continue_pass(c);
}

static void continue_pass(struct hf_compactor *c)
{
    struct hf_args command = pass_command(c->pass);

    if (command.n != 0 && c->term == c->round_term)
        hf_duty_call(&c->duty, c->subject.realm, &command, on_reply, c);
    else
        end_pass(c, pass_result(c->pass).outcome == PASS_MALFORMED ? "a batch is malformed" : NULL);
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_compactor *hf_compactor_open(struct hf_broker *broker)
{
    static const struct hf_agenda_type type = {.name = "compaction",
                                               .list = hf_topic_list,
                                               .visit = hf_topic_visit_compaction,
                                               .on_visited = on_visited,
                                               .on_stepped = on_stepped};
    const struct hf_broker_parts *parts = hf_broker_parts(broker);
    struct hf_compactor *c = hf_calloc(1, sizeof *c);

    c->duty = (struct hf_duty){
        .data = c, .kinds = "tp", .settle_ms = SETTLE_MS, .type = &type, .run = run, .on_lead = on_lead};
    c->job = (struct hf_job){.data = c, .run = work, .done = on_worked};
    c->env = parts->env;
    c->worker.name = "hf-cleaner";
    c->records = hf_state_records(parts->state);
    c->passes = hf_stats_counter(parts->stats, "topic_compactions_total", NULL,
                                 "Passes of compaction over a partition that this node has completed as the leader");
    c->old_bytes = hf_stats_counter(parts->stats, "topic_compaction_replaced_bytes_total", NULL,
                                    "Bytes of blocks that this node has replaced by compaction");
    c->new_bytes = hf_stats_counter(parts->stats, "topic_compaction_kept_bytes_total", NULL,
                                    "Bytes that compaction has kept and replicated again");
    hf_broker_add_duty(broker, &c->duty);
    return c;
}

void hf_compactor_close(struct hf_compactor *c)
{
    if (c == NULL)
        return;
    hf_worker_close(&c->worker);
    if (c->pass != NULL)
        pass_free(c->pass);
    hf_free(c);
}
