/* due.c: the duties that the state machine defines with a `_*-due` row (broker.h). A round ends when all its commands
 * have. If one of them fails, the next round starts from the beginning. */
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "broker/internal.h"
#include "value/read.h"

#define RETRY_MS     500u
#define NUMBER_BYTES 21u

static const struct row {
    const char *name, *kinds;
    uint64_t settle_ms;
    /* After a sweep of several rounds. _topic-due repeats such a sweep at this interval in any case, so appends cause
     * no further visits of all partitions. */
    uint64_t long_settle_ms;
} rows[HF_DUES] = {{"_topic-due", "tp", 1000, 5000}, {"_group-due", "g", 20, 20}, {"_txn-due", "x", 250, 250}};

static void choose_settle_time(struct hf_due *due, bool has_several_rounds)
{
    for (const struct row *row = rows; row < rows + HF_DUES; row++)
        if (row->name == due->name)
            due->duty.settle_ms = has_several_rounds ? row->long_settle_ms : row->settle_ms;
}

static void on_command(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct hf_due *due = data;

    if (outcome != HF_OUTCOME_REPLIED || hf_reply_first_tag(reply) == HF_REPLY_ERROR) {
        due->cursor.len = 0;
        due->again_ms = RETRY_MS;
    }
    if (--due->n_commands == 0)
        hf_duty_done(&due->duty, due->again_ms);
}

static void call_next(struct hf_due *due, struct hf_reader *in)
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
    in->failed |= words.n == 0 || hf_command_resolve_internal(&words) == NULL;
    if (!in->failed) {
        due->n_commands++;
        hf_duty_call(&due->duty, &words, on_command, due);
    }
    hf_free(words.at);
    hf_free(numbers);
}

static void on_list(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct hf_due *due = data;
    struct hf_reader in = hf_reader(reply);
    struct hf_slice cursor;
    int64_t again_ms;

    hf_take_tuple(&in, 3);
    again_ms = hf_take_int(&in);
    cursor = hf_take_bulk(&in);
    choose_settle_time(due, due->cursor.len != 0 || cursor.len != 0);
    due->cursor.len = 0;
    hf_buf_put(&due->cursor, cursor.ptr, cursor.len);
    due->again_ms = again_ms < 0 ? HF_DUTY_IDLE : (uint64_t)again_ms;
    for (uint32_t n = hf_take_array(&in); n > 0 && !in.failed; n--)
        call_next(due, &in);
    if (in.failed) {
        if (outcome == HF_OUTCOME_REPLIED)
            HF_LOG_ERROR("broker", "a command returned an unexpected reply", "command=%s", due->name);
        due->again_ms = RETRY_MS;
    }
    if (due->n_commands == 0)
        hf_duty_done(&due->duty, due->again_ms);
}

static void run(struct hf_duty *duty)
{
    struct hf_due *due = duty->data;
    char now[NUMBER_BYTES];
    struct hf_slice words[] = {hf_slice_str(due->name), hf_slice(now, hf_format_int64(now, hf_duty_now_ms(duty))),
                               due->is_new_term ? hf_slice_str("") : hf_buf_slice(&due->cursor)};

    due->is_new_term = false;
    hf_duty_call(duty, &(struct hf_args){words, 3}, on_list, due);
}

static void on_lead(struct hf_duty *duty, uint64_t term)
{
    struct hf_due *due = duty->data;

    (void)term;
    due->is_new_term = true;
}

void hf_dues_open(struct hf_broker *b)
{
    for (uint32_t i = 0; i < HF_DUES; i++) {
        struct hf_due *due = &b->dues[i];

        due->name = rows[i].name;
        due->duty = (struct hf_duty){
            .data = due, .kinds = rows[i].kinds, .settle_ms = rows[i].settle_ms, .run = run, .on_lead = on_lead};
        if (hf_command_internal(hf_slice_str(due->name)))
            hf_broker_add_duty(b, &due->duty);
    }
}

void hf_dues_close(struct hf_broker *b)
{
    for (uint32_t i = 0; i < HF_DUES; i++)
        hf_buf_free(&b->dues[i].cursor);
}
