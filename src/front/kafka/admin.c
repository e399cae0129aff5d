/* admin.c: runs an administrative request (admin.h). Targets that are invalid, repeated or not permitted get their
 * errors at once, and the others become one command for each type of resource. With several shards, groups need one
 * for each slot. The request's timeout is not used: the command is complete on a majority when it returns. */
#include "kafka/admin.h"

#include "base/util.h"
#include "group/group.h"
#include "kafka/rights.h"
#include "topic/topic.h"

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

static bool handles(const struct admin_plan *plan, const struct admin_target *target)
{
    return plan->resource == 0 || (int)plan->resource == target->resource;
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

static void read_value(struct hf_kafka_call *call, const struct admin_target *result, struct admin_setting *s)
{
    enum admin_source own = result->resource == ADMIN_GROUP ? ADMIN_SET_FOR_GROUP : ADMIN_SET_FOR_TOPIC;
    int64_t origin;

    s->name = hf_kafka_read_bytes(call);
    s->value = hf_kafka_read_bytes(call);
    origin = hf_kafka_read_int(call);
    s->is_default = origin == HF_ORIGIN_BUILT_IN;
    s->source = (int8_t)(origin == HF_ORIGIN_TOPIC     ? own
                         : origin == HF_ORIGIN_CLUSTER ? ADMIN_SET_FOR_CLUSTER
                         : origin == HF_ORIGIN_STARTUP ? ADMIN_SET_FOR_BROKER
                                                       : ADMIN_DEFAULT);
}

void admin_read_settings(struct hf_kafka_call *call, struct admin_target *result)
{
    HF_KAFKA_MAKE_LIST(call, result->settings, hf_kafka_read_array(call));
    for (struct admin_setting *s = result->settings.at; s < result->settings.at + result->settings.n; s++) {
        bool has_synonyms = hf_kafka_read_array(call) > 5;

        read_value(call, result, s);
        s->type = (int8_t)hf_kafka_read_int(call);
        s->help = hf_kafka_read_bytes(call);
        if (has_synonyms)
            HF_KAFKA_MAKE_LIST(call, s->synonyms, hf_kafka_read_array(call));
        for (uint32_t i = 0; i < s->synonyms.n; i++) {
            (void)hf_kafka_read_array(call);
            read_value(call, result, &s->synonyms.at[i]);
        }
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

        *result = (struct admin_target){.name = wanted->name,
                                        .id = wanted->id,
                                        .resource = wanted->resource,
                                        .n_partitions = -1,
                                        .n_replicas = -1,
                                        .is_open = true};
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
    case HF_KAFKA_GROUP_AUTHORIZATION_FAILED:
    case HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED:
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

/* The words of the public command, as far as the audit log shows them: the target, or the settings of CONFIG SET.
 * The settings of a group appear as the one setting group:NAME. */
static struct hf_args audited_words(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    uint32_t n = wanted->resource == ADMIN_BROKER  ? 2 + 2 * wanted->settings.n
                 : wanted->resource == ADMIN_GROUP ? 4
                                                   : 3;
    struct hf_slice *words = hf_kafka_alloc(call, n, sizeof *words);

    for (uint32_t i = 2; i < n; i += 2)
        words[i] = wanted->resource == ADMIN_BROKER ? wanted->settings.at[i / 2 - 1].name : wanted->name;
    if (wanted->resource == ADMIN_GROUP)
        words[2] = hf_kafka_printf(call, "group:%.*s", (int)wanted->name.len, (const char *)wanted->name.ptr);
    return (struct hf_args){words, n};
}

static void audit(struct hf_kafka_call *call)
{
    const struct admin_message *response = call->response;
    const struct admin_plan *plan = call->data;

    if (plan == NULL ||
        !hf_audit_wants(plan->resource == ADMIN_BROKER || plan->resource == ADMIN_GROUP ? HF_AUDIT_SETTINGS
                                                                                        : HF_AUDIT_TOPICS))
        return;
    for (uint32_t i = response->from; i < response->until; i++) {
        const struct admin_target *result = results_of(call) + i;
        struct hf_reply reply = {0};
        struct hf_args words;

        if (!result->is_submitted || !handles(plan, result))
            continue;
        words = audited_words(call, wanted_for(call, result));
        if (error_word(result) != NULL)
            hf_reply_error(&reply, error_word(result));
        else
            hf_reply_ok(&reply);
        hf_login_audit(&call->session->login, hf_command_find_full(hf_slice_str(plan->permission)), &words,
                       hf_buf_slice(&reply.buf), call->req.entry, call->req.term);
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

static void submit(struct hf_kafka_call *call);

static void next_plan(struct hf_kafka_call *call)
{
    struct admin_message *response = call->response;
    struct admin_plan *plan = call->data;

    if (plan->next != NULL) {
        *plan = *plan->next;
        response->until = 0;
        submit(call);
        return;
    }
    for (struct admin_target *result = results_of(call); result < end_of(call); result++)
        if (result->is_open)
            admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "This type of resource has no settings.");
    hf_kafka_respond(call);
}

static void finish(struct hf_kafka_call *call)
{
    const struct admin_message *response = call->response;
    const struct admin_plan *plan = call->data;

    (void)hf_kafka_read_array(call);
    for (uint32_t i = response->from; i < response->until; i++) {
        struct admin_target *result = results_of(call) + i;

        if (result->is_open && handles(plan, result)) {
            plan->read(call, wanted_for(call, result), result);
            result->is_open = false;
        }
    }
    audit(call);
    submit(call);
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

static void check_rights(struct hf_kafka_call *call, const struct admin_plan *plan, struct admin_target *result)
{
    unsigned access = plan->only_reads ? HF_ACCESS_READ : HF_ACCESS_READ | HF_ACCESS_WRITE;

    if (plan->resource == ADMIN_GROUP) {
        if (!hf_kafka_may(call, plan->command, "group:", result->name, access))
            admin_refuse(result, HF_KAFKA_GROUP_AUTHORIZATION_FAILED, "The user has no permission for this group.");
    } else if (plan->resource != ADMIN_BROKER) {
        if (!hf_kafka_may(call, plan->command, "topic:", result->name, access))
            admin_refuse(result, HF_KAFKA_TOPIC_AUTHORIZATION_FAILED, "The user has no permission for this topic.");
    } else if (call->session->realm != 0) {
        admin_refuse(result, HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED,
                     "A tenant has no access to the settings of brokers.");
    } else if (!hf_kafka_may_run(call, plan->permission)) {
        admin_refuse(result, HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED,
                     plan->only_reads ? "The user has no permission for CONFIG GET."
                                      : "The user has no permission for CONFIG SET.");
    }
}

static void submit(struct hf_kafka_call *call)
{
    const struct admin_plan *plan = call->data;
    const struct admin_message *request = call->request;
    struct admin_message *response = call->response;
    bool needs_one_slot = plan->resource == ADMIN_GROUP && hf_kafka_map(call) != NULL;
    const struct admin_target *first = NULL;

    for (response->from = response->until; response->until < count_of(call); response->until++) {
        struct admin_target *result = results_of(call) + response->until;

        if (!handles(plan, result))
            continue;
        if (needs_one_slot && first != NULL && hf_group_slot(result->name) != hf_group_slot(first->name))
            break;
        if (result->is_open && plan->check != NULL)
            plan->check(call, wanted_for(call, result), result);
        if (result->is_open)
            check_rights(call, plan, result);
        if (!result->is_open)
            continue;
        if (first == NULL) {
            first = result;
            hf_kafka_word_str(call, plan->command);
            if (plan->can_validate)
                hf_kafka_word_int(call, request->only_validates);
        }
        plan->put(call, wanted_for(call, result));
        result->is_submitted = !plan->only_reads && !request->only_validates;
    }
    call->on_abandon = audit;
    if (first != NULL)
        hf_kafka_submit(call, finish);
    else
        next_plan(call);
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
