/* rights.c: see rights.h. */
#include "kafka/rights.h"

#include "base/assert.h"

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
    if (!is_allowed && is_recorded)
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

    return hf_login_may_run(&call->session->login, hf_command_find_full(name), &(struct hf_args){&name, 1}, &ignored);
}

/* A login has to wait for the same. */
void hf_kafka_refresh_rights(struct hf_kafka_call *call, hf_kafka_step *next)
{
    struct hf_slice *words = hf_kafka_alloc(call, 2, sizeof *words);

    words[0] = words[1] = hf_slice_str("auth");
    hf_kafka_admit(call, hf_command_find(words[0]), (struct hf_args){words, 2}, next);
}
