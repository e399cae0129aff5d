/* sql.c: see sql.h. */
#include "sql.h"

#include <inttypes.h>
#include <stdio.h>

struct sim *sql_story(uint64_t seed, struct node **leader)
{
    struct sim *s = story_new(seed);

    s->has_no_model = true;
    story_begin(s, 3, 3);
    *leader = story_leader(s, NULL, 1000);
    for (unsigned i = 0; i < CLIENTS; i++)
        story_connect(s, i, *leader);
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k PRIMARY KEY, v)"), "OK");
    return s;
}

static void print_step(struct hf_step_result *step, struct hf_buf *out)
{
    if (step->status == HF_STEP_FAILED)
        hf_buf_put(out, step->code.ptr, step->code.len);
    else if (step->column_count == 0)
        hf_buf_printf(out, "OK");
    for (uint64_t i = 0; step->status == HF_STEP_OK && i < step->row_count * step->column_count; i++) {
        struct hf_sql_value value = hf_sql_value_read(&step->rows);

        if (i != 0)
            hf_buf_put_u8(out, ' ');
        if (value.type == HF_SQL_INTEGER)
            hf_buf_printf(out, "%" PRId64, value.integer);
        else
            hf_buf_put(out, value.bytes.ptr, value.bytes.len);
    }
}

static void on_answer(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct story_answer *a = (struct story_answer *)(uintptr_t)r->args[2];
    struct hf_slice flat = hf_buf_slice(&r->req.reply.buf);
    struct hf_step_result step;
    struct hf_results results;
    struct hf_buf text = {0};

    (void)s;
    (void)reply;
    if (hf_sim_sql_results(flat, &results)) {
        r->client->sql.stream = results.stream;
        while (hf_result_next(&results.steps, &step) && step.status != HF_STEP_SKIPPED) {
            text.len = 0;
            print_step(&step, &text);
        }
    } else if (flat.len > 5) {
        hf_buf_put(&text, flat.ptr + 5, flat.len - 5);
    }
    hf_buf_put_u8(&text, 0);
    a->is_done = true;
    a->answer = answer;
    snprintf(a->text, sizeof a->text, "%s", (const char *)text.data);
    hf_buf_free(&text);
}

void sql_send(struct sim *s, unsigned client, const char *text, struct story_answer *a)
{
    struct client *c = &s->clients[client];

    *a = (struct story_answer){0};
    hf_sim_send_sql(s, c, &c->sql.stream, text, HF_READ_LINEARIZABLE, 0, on_answer)->args[2] = (uintptr_t)a;
}

const char *sql_ask(struct sim *s, unsigned client, const char *text)
{
    static struct story_answer a;

    sql_send(s, client, text, &a);
    story_await(s, &a, 10000);
    return a.text;
}

void sql_expect_keys(struct sim *s, const char *keys)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        if (!hf_sim_is_up(&s->nodes[i]))
            continue;
        story_connect(s, CLIENTS - 1, &s->nodes[i]);
        ck_assert_str_eq(sql_ask(s, CLIENTS - 1, "PRAGMA integrity_check"), "ok");
        ck_assert_str_eq(sql_ask(s, CLIENTS - 1, "SELECT k FROM t ORDER BY k"), keys);
    }
}
