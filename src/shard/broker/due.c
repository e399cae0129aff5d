/* due.c: the duties whose visits return commands. A round is one step, and ends when all its commands have. A visit
 * that returns a command also requests the next visit, so a command that fails is repeated. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "broker/internal.h"
#include "group/visit.h"
#include "transaction/transaction.h"
#include "value/read.h"

#define RETRY_MS     500u
#define NUMBER_BYTES 21u

static void end_part(void *data, bool has_succeeded)
{
    struct hf_due *due = data;

    due->has_failed |= !has_succeeded;
    if (--due->n_parts == 0)
        hf_duty_done(&due->duty, due->has_failed ? RETRY_MS : hf_duty_next_step_ms(&due->duty));
}

static void on_command(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    end_part(data, outcome == HF_OUTCOME_REPLIED && hf_reply_first_tag(reply) != HF_REPLY_ERROR);
}

static void call_next(struct hf_due *due, uint64_t realm, struct hf_reader *in)
{
    struct hf_args words = {.n = hf_take_array(in)};
    char *numbers = hf_calloc(words.n + 1, NUMBER_BYTES);

    words.at = hf_calloc(words.n + 1, sizeof *words.at);
    for (uint32_t i = 0; i < words.n; i++) {
        char *text = numbers + (size_t)i * NUMBER_BYTES;

        if (hf_reply_first_tag(hf_slice(in->p, hf_reader_left(in))) == HF_REPLY_INT)
            words.at[i] = hf_slice(text, hf_format_int64(text, hf_take_int(in)));
        else
            words.at[i] = hf_take_bulk(in);
    }
    HF_ASSERT(!in->failed && words.n != 0);
    due->n_parts++;
    hf_duty_call(&due->duty, realm, &words, on_command, due);
    hf_free(words.at);
    hf_free(numbers);
}

static void on_visited(void *data, const struct hf_subject *subject, struct hf_slice commands)
{
    for (struct hf_reader in = hf_reader(commands); hf_reader_left(&in) != 0;)
        call_next(data, subject->realm, &in);
}

static void run(struct hf_duty *duty)
{
    struct hf_due *due = duty->data;

    due->n_parts = 1;
    due->has_failed = false;
    hf_duty_step(duty);
}

#define AGENDA(name_, list_, visit_)                                                                                   \
    {.name = (name_), .list = (list_), .visit = (visit_), .on_visited = on_visited, .on_stepped = end_part}

static const struct row {
    const char *kinds;
    uint64_t settle_ms;
    struct hf_agenda_type agenda;
} rows[HF_DUES] = {
    {"tp", 1000, AGENDA("retention", hf_topic_list, hf_topic_visit_retention)},
    {"gmt", 20, AGENDA("groups", hf_group_list, hf_group_visit_timeouts)},
    {"x", 250, AGENDA("transactions", NULL, hf_transaction_visit)},
};

void hf_dues_open(struct hf_broker *b)
{
    for (uint32_t i = 0; i < HF_DUES; i++) {
        struct hf_due *due = &b->dues[i];

        due->duty = (struct hf_duty){
            .data = due, .kinds = rows[i].kinds, .settle_ms = rows[i].settle_ms, .type = &rows[i].agenda, .run = run};
        hf_broker_add_duty(b, &due->duty);
    }
}
