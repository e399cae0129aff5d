/* rights.c: see rights.h. */
#include "kafka/rights.h"

#include "acl/kafka.h"
#include "base/assert.h"

#define RECORDED_MAX 100u /* refusals of one request; recording all could stall the loop for seconds */

static bool may_all(const struct hf_login *login)
{
    return login->user == NULL || login->user->may_all;
}

static bool check(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name,
                  unsigned access, bool is_recorded)
{
    const struct hf_login *login = &call->session->login;
    const struct hf_command *row;
    struct hf_acl_refusal refusal;
    struct hf_buf key = {0};
    bool is_allowed;

    if (may_all(login))
        return true;
    row = hf_command_internal(hf_slice_str(command));
    if (row == NULL)
        row = hf_command_find_full(hf_slice_str(command));
    HF_ASSERT(row != NULL);
    hf_buf_put(&key, prefix, strlen(prefix));
    hf_buf_put(&key, name.ptr, name.len);
    is_allowed = hf_acl_check_key(login->user->acl, row, hf_buf_slice(&key), access, &refusal) == HF_ACL_ALLOWED;
    if (!is_allowed && is_recorded && call->n_refusals++ < RECORDED_MAX)
        hf_login_note_refusal(login, &refusal);
    hf_buf_free(&key);
    return is_allowed;
}

bool hf_kafka_may(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name,
                  unsigned access)
{
    return check(call, command, prefix, name, access, true);
}

bool hf_kafka_seems_allowed(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name,
                            unsigned access)
{
    return check(call, command, prefix, name, access, false);
}

bool hf_kafka_sees(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name)
{
    return check(call, command, prefix, name, HF_KAFKA_DESCRIBE, false);
}

bool hf_kafka_may_run(struct hf_kafka_call *call, const char *command)
{
    struct hf_slice name = hf_slice_str(command);
    struct hf_reply ignored = {.discard = true};

    if (call->session->realm != 0) /* these commands concern the cluster */
        return false;
    if (!may_all(&call->session->login) && hf_acl_allows_call(call->session->login.user->acl, call->api->name))
        return true;
    return hf_login_may_run(&call->session->login, hf_command_find_full(name), &(struct hf_args){&name, 1}, &ignored);
}

/* A login has to wait for the same. */
void hf_kafka_refresh_rights(struct hf_kafka_call *call, hf_kafka_step *next)
{
    struct hf_slice *words = hf_kafka_alloc(call, 2, sizeof *words);

    words[0] = words[1] = hf_slice_str("auth");
    hf_kafka_admit(call, hf_command_find(words[0]), (struct hf_args){words, 2}, next);
}

/* ---- authorized operations ------------------------------------------------------------------------ */

/* Kafka's numbers, as bits. */
enum {
    READ = 1 << 3,
    WRITE = 1 << 4,
    CREATE = 1 << 5,
    DELETE = 1 << 6,
    ALTER = 1 << 7,
    DESCRIBE = 1 << 8,
    DESCRIBE_CONFIGS = 1 << 10,
    ALTER_CONFIGS = 1 << 11,
    IDEMPOTENT_WRITE = 1 << 12,
};

struct operation {
    int32_t bits;
    unsigned access;
    const char *command;
};

static int32_t allowed_of(struct hf_kafka_call *call, const struct operation *o, const char *prefix,
                          struct hf_slice name)
{
    int32_t bits = 0;

    for (; o->command != NULL; o++)
        if (check(call, o->command, prefix, name, o->access, false))
            bits |= o->bits;
    return bits;
}

int32_t hf_kafka_topic_operations(struct hf_kafka_call *call, struct hf_slice name)
{
    static const struct operation operations[] = {
        {READ, HF_ACCESS_READ, "hf.fetch"},
        {WRITE, HF_ACCESS_WRITE, "hf.produce"},
        {CREATE, HF_ACCESS_READ | HF_ACCESS_WRITE, "hf.topic|create"},
        {DELETE, HF_ACCESS_READ | HF_ACCESS_WRITE, "hf.topic|delete"},
        {ALTER, HF_ACCESS_READ | HF_ACCESS_WRITE, "_topic-grow"},
        {ALTER_CONFIGS, HF_ACCESS_READ | HF_ACCESS_WRITE, "_topic-alter"},
        {DESCRIBE, HF_KAFKA_DESCRIBE, "_metadata"},
        {DESCRIBE_CONFIGS, HF_ACCESS_READ, "hf.topic|describe"},
        {0},
    };

    return allowed_of(call, operations, "topic:", name);
}

int32_t hf_kafka_group_operations(struct hf_kafka_call *call, struct hf_slice name)
{
    static const struct operation operations[] = {
        {READ, HF_ACCESS_WRITE, "hf.group|commit"},
        {DELETE, HF_ACCESS_WRITE, "hf.group|delete"},
        {DESCRIBE, HF_ACCESS_READ, "hf.group|describe"},
        {0},
    };

    return allowed_of(call, operations, "group:", name);
}

static bool holds(const struct hf_kafka_call *call, const char *command)
{
    const struct hf_login *login = &call->session->login;
    struct hf_slice name = hf_slice_str(command);

    if (call->session->realm != 0 && !(hf_command_internal(name)->flags & HF_CMD_TENANT))
        return false;
    return may_all(login) || hf_rights_allow(login->user, hf_command_internal(name), &(struct hf_args){&name, 1}, NULL);
}

int32_t hf_kafka_cluster_operations(struct hf_kafka_call *call)
{
    return DESCRIBE | (holds(call, "_broker-settings") ? DESCRIBE_CONFIGS : 0) |
           (holds(call, "_broker-alter") ? ALTER_CONFIGS : 0) | (holds(call, "_producer-init") ? IDEMPOTENT_WRITE : 0) |
           (hf_kafka_topic_operations(call, hf_slice_str("*")) & CREATE);
}
