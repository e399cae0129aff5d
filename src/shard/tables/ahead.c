/* ahead.c: sends the new pages of a large transaction in entries of their own, so that no entry is large and other
 * commands pass between them. The transaction's command makes them visible. A series has a random id, so the pages of
 * an abandoned one never become part of the file. */
#include "base/mem.h"
#include "tables/writer.h"

#define PART_PAGES         256u
#define PARTS_PROPOSED_MAX 2u

static void on_part(struct hf_propose_req *proposal, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_sql_writer *s = proposal->data;
    struct hf_slice inner;

    hf_free(proposal);
    s->sender.n_proposed--;
    if (fate != HF_FATE_APPLIED || hf_sql_fate_of(reply, &inner) != HF_SQL_APPLIED)
        hf_sql_writer_break(s);
    hf_sql_writer_wake(s);
}

static void read_part(struct hf_job *job)
{
    struct hf_sql_writer *s = job->data;
    struct hf_pages_sender *sender = &s->sender;

    sender->pages.len = 0;
    sender->error = hf_engine_read_ahead(s->job.engine, sender->number, sender->first, sender->n, &sender->pages);
    if (sender->error == 0)
        hf_sql_plan_ahead(
            &sender->plan, sender->before,
            &(struct hf_pages_ahead){.id = sender->id, .first = sender->first, .pages = hf_buf_slice(&sender->pages)});
}

static void on_read(struct hf_job *job)
{
    struct hf_sql_writer *s = job->data;

    s->is_busy = false;
    hf_sql_writer_return_thread(s);
    hf_sql_writer_wake(s);
}

static bool propose_part(struct hf_sql_writer *s, struct hf_write *w)
{
    struct hf_propose_req *proposal = hf_calloc(1, sizeof *proposal);

    proposal->data = s;
    proposal->cb = on_part;
    if (hf_dispatch_propose_sql(w->req, proposal, &s->sender.plan) != 0) {
        hf_free(proposal);
        return false;
    }
    s->sender.n_proposed++;
    hf_counter_add(s->all->ahead_total, s->sender.n);
    return true;
}

bool hf_ahead_send(struct hf_sql_writer *s, struct hf_write *w)
{
    const struct hf_write_result *result = &w->request.result;
    struct hf_pages_sender *sender = &s->sender;

    /* The series continues the file, which an earlier write may still change. */
    if (s->is_busy || s->n_proposed != 0)
        return false;
    if (sender->error != 0) {
        hf_sql_writer_fail(s, w, sender->error);
        return false;
    }
    if (sender->plan.payload.len != 0 && (sender->n_proposed == PARTS_PROPOSED_MAX || !propose_part(s, w)))
        return false;
    if (sender->n_read == result->n_ahead)
        return sender->n_proposed == 0;
    if (hf_sql_writer_take_thread(s) != 0)
        return false;
    sender->number = result->number;
    sender->id = w->request.ahead_id;
    sender->first = result->first_ahead + sender->n_read;
    sender->n = result->n_ahead - sender->n_read < PART_PAGES ? result->n_ahead - sender->n_read : PART_PAGES;
    sender->before = result->before;
    sender->n_read += sender->n;
    sender->job = (struct hf_job){.data = s, .run = read_part, .done = on_read};
    s->is_busy = true;
    s->pulse_ms = hf_sql_writer_now_ms(s);
    s->all->parts.env->executor_submit(s->all->parts.env, s->thread, &sender->job);
    return false;
}

void hf_ahead_reset(struct hf_sql_writer *s)
{
    hf_buf_free(&s->sender.pages);
    hf_plan_free(&s->sender.plan);
    s->sender = (struct hf_pages_sender){0};
}
