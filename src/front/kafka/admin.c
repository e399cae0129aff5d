/* admin.c: runs an administrative request (admin.h). Targets that are invalid, repeated or not permitted get their
 * errors at once, and the others become one command. The request's timeout is not used: the command is complete on a
 * majority when it returns. */
#include "kafka/admin.h"

#include "base/util.h"
#include "kafka/rights.h"

#include <stdlib.h>

static struct admin_target *results_of(const struct hf_kafka_call *call)
{
    return ((struct admin_message *)call->response)->targets.at;
}

static uint32_t count_of(const struct hf_kafka_call *call)
{
    return ((struct admin_message *)call->response)->targets.n;
}

static struct admin_target *end_of(const struct hf_kafka_call *call)
{
    return results_of(call) + count_of(call);
}

static const struct admin_target *wanted_for(const struct hf_kafka_call *call, const struct admin_target *result)
{
    return ((struct admin_message *)call->request)->targets.at + (result - results_of(call));
}

/* ---- results -------------------------------------------------------------------------------------- */

static void settle(struct admin_target *result, int16_t error, struct hf_slice message)
{
    result->is_open = false;
    result->error = error;
    result->message = message.len != 0 ? message : hf_slice(NULL, 0);
    for (uint32_t i = 0; i < result->partitions.n; i++)
        result->partitions.at[i].error = error;
}

void admin_refuse(struct admin_target *result, int16_t error, const char *message)
{
    settle(result, error, hf_slice_str(message));
}

void admin_put_name(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    hf_kafka_word(call, wanted->name);
}

void admin_read_error(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    int16_t error;

    (void)wanted;
    (void)hf_kafka_read_array(call);
    error = (int16_t)hf_kafka_read_int(call);
    settle(result, error, hf_kafka_read_bytes(call));
}

void admin_read_settings(struct hf_kafka_call *call, struct admin_target *result)
{
    HF_KAFKA_MAKE_LIST(call, result->settings, hf_kafka_read_array(call));
    for (struct admin_setting *s = result->settings.at; s < result->settings.at + result->settings.n; s++) {
        (void)hf_kafka_read_array(call);
        s->name = hf_kafka_read_bytes(call);
        s->value = hf_kafka_read_bytes(call);
        s->is_default = hf_kafka_read_int(call) != 0;
        s->source = s->is_default ? ADMIN_DEFAULT : ADMIN_SET_FOR_TOPIC;
        s->type = (int8_t)hf_kafka_read_int(call);
        s->help = hf_kafka_read_bytes(call);
    }
}

static void list_results(struct hf_kafka_call *call)
{
    struct admin_message *request = call->request, *response = call->response;

    if (request->names.at != NULL) {
        HF_KAFKA_MAKE_LIST(call, request->targets, request->names.n);
        for (uint32_t i = 0; i < request->names.n; i++)
            request->targets.at[i].name = request->names.at[i];
    }
    HF_KAFKA_MAKE_LIST(call, response->targets, request->targets.n);
    for (struct admin_target *result = results_of(call); result < end_of(call); result++) {
        const struct admin_target *wanted = wanted_for(call, result);

        *result = (struct admin_target){
            .name = wanted->name, .resource = wanted->resource, .n_partitions = -1, .n_replicas = -1, .is_open = true};
        HF_KAFKA_MAKE_LIST(call, result->partitions, wanted->partitions.n);
        for (uint32_t i = 0; i < wanted->partitions.n; i++)
            result->partitions.at[i] = (struct admin_partition){.index = wanted->partitions.at[i].index, .offset = -1};
    }
}

/* ---- the audit log -------------------------------------------------------------------------------- */

/* The word that a Redis client would have received, or NULL. A trim counts as done if any partition was trimmed. */
static const char *error_word(const struct admin_target *result)
{
    int16_t error = result->error;

    for (uint32_t i = 0; i < result->partitions.n && (i == 0 || error != HF_KAFKA_NONE); i++)
        error = result->partitions.at[i].error;
    if (result->is_open || error == HF_KAFKA_REQUEST_TIMED_OUT)
        return "UNKNOWN";
    switch (error) {
    case HF_KAFKA_NONE:
        return NULL;
    case HF_KAFKA_TOPIC_AUTHORIZATION_FAILED:
        return "NOPERM";
    case HF_KAFKA_TOPIC_ALREADY_EXISTS:
        return "TOPICEXISTS";
    case HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION:
        return "NOTOPIC";
    case HF_KAFKA_STORAGE_ERROR:
        return "NOSPACE";
    default:
        return "ERR";
    }
}

static void audit(struct hf_kafka_call *call)
{
    const struct admin_plan *plan = call->data;

    if (!hf_audit_wants(HF_AUDIT_TOPICS))
        return;
    for (struct admin_target *result = results_of(call); result < end_of(call); result++) {
        struct hf_slice words[] = {{0}, {0}, result->name};
        struct hf_reply reply = {0};

        if (!result->is_submitted)
            continue;
        if (error_word(result) != NULL)
            hf_reply_error(&reply, error_word(result));
        else
            hf_reply_ok(&reply);
        hf_login_audit(&call->session->login, hf_command_find_full(hf_slice_str(plan->permission)),
                       &(struct hf_args){words, 3}, hf_buf_slice(&reply.buf), call->req.entry, call->req.term);
        hf_reply_free(&reply);
    }
}

/* ---- the steps ------------------------------------------------------------------------------------ */

void admin_fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    if (results_of(call) == NULL)
        list_results(call);
    for (struct admin_target *result = results_of(call); result < end_of(call); result++)
        if (result->is_open)
            settle(result, error, message);
    audit(call);
}

static void finish(struct hf_kafka_call *call)
{
    const struct admin_plan *plan = call->data;

    (void)hf_kafka_read_array(call);
    for (struct admin_target *result = results_of(call); result < end_of(call); result++) {
        if (result->is_open)
            plan->read(call, wanted_for(call, result), result);
        result->is_open = false;
    }
    audit(call);
    hf_kafka_respond(call);
}

static int compare_targets(const void *left, const void *right)
{
    const struct admin_target *a = *(struct admin_target *const *)left, *b = *(struct admin_target *const *)right;

    return a->resource != b->resource ? a->resource - b->resource : hf_slice_cmp(a->name, b->name);
}

static void refuse_repeats(struct hf_kafka_call *call)
{
    struct admin_target **sorted = hf_kafka_alloc(call, count_of(call), sizeof(struct admin_target *));

    for (uint32_t i = 0; i < count_of(call); i++)
        sorted[i] = results_of(call) + i;
    qsort(sorted, count_of(call), sizeof(struct admin_target *), compare_targets);
    for (uint32_t i = 1; i < count_of(call); i++) {
        if (compare_targets(&sorted[i - 1], &sorted[i]) != 0)
            continue;
        admin_refuse(sorted[i - 1], HF_KAFKA_INVALID_REQUEST, "The request names it more than once.");
        admin_refuse(sorted[i], HF_KAFKA_INVALID_REQUEST, "The request names it more than once.");
    }
}

static void submit(struct hf_kafka_call *call)
{
    const struct admin_plan *plan = call->data;
    const struct admin_message *request = call->request;
    unsigned access = plan->only_reads ? HF_ACCESS_READ : HF_ACCESS_READ | HF_ACCESS_WRITE;
    uint32_t n_open = 0;

    hf_kafka_word_str(call, plan->command);
    if (plan->can_validate)
        hf_kafka_word_int(call, request->only_validates);
    for (struct admin_target *result = results_of(call); result < end_of(call); result++) {
        if (result->is_open && plan->check != NULL)
            plan->check(call, wanted_for(call, result), result);
        if (result->is_open && !hf_kafka_may(call, plan->permission, "topic:", result->name, access))
            admin_refuse(result, HF_KAFKA_TOPIC_AUTHORIZATION_FAILED, "The user has no permission for this topic.");
        if (!result->is_open)
            continue;
        plan->put(call, wanted_for(call, result));
        result->is_submitted = !plan->only_reads && !request->only_validates;
        n_open++;
    }
    call->on_abandon = audit;
    if (n_open != 0)
        hf_kafka_submit(call, finish);
    else
        hf_kafka_respond(call);
}

void admin_start(struct hf_kafka_call *call, const struct admin_plan *plan)
{
    call->data = memcpy(hf_kafka_alloc(call, 1, sizeof *plan), plan, sizeof *plan);
    list_results(call);
    if (count_of(call) > ADMIN_TARGETS_MAX) {
        admin_fail(call, HF_KAFKA_POLICY_VIOLATION,
                   hf_kafka_printf(call, "A request can name at most %u topics.", ADMIN_TARGETS_MAX));
        hf_kafka_respond(call);
        return;
    }
    if (!plan->allows_repeats)
        refuse_repeats(call);
    hf_kafka_refresh_rights(call, submit);
}
