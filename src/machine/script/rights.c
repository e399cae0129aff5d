/* rights.c: checks a script's commands against the rights of its user. The entry names the user and the state defines
 * it, so every node reaches the same decision. */
#include "script/call.h"

#include "acl/acl.h"
#include "base/mem.h"

struct script_user {
    struct hf_buf text; /* as in the state */
    struct hf_acl_user *rights;
    uint32_t level, n_holders;
};

/* The last one: the same one comes again and again. A script that reads may pause in its midst while another one runs,
 * so each holds its own. They never run at the same time. */
static struct script_user *known;

void script_drop_user(struct script_user *user)
{
    if (!user || --user->n_holders != 0)
        return;
    hf_acl_user_free(user->rights);
    hf_buf_free(&user->text);
    hf_free(user);
}

struct script_user *script_hold_user(struct hf_store *store, struct hf_slice name)
{
    struct hf_slice text;

    if (name.len == 0)
        name = hf_slice_str("default");
    if (!hf_store_user_get(store, name, &text)) {
        if (hf_slice_eq(name, hf_slice_str("default")))
            return NULL;
        text = hf_slice_str("off"); /* it was deleted in the meantime */
    }
    if (!known || known->level != hf_store_level(store) || !hf_slice_eq(text, hf_buf_slice(&known->text))) {
        script_drop_user(known);
        known = hf_calloc(1, sizeof *known);
        known->rights = hf_acl_user_parse(text);
        known->level = hf_store_level(store);
        hf_acl_user_set_level(known->rights, known->level);
        known->n_holders = 1;
        hf_buf_put(&known->text, text.ptr, text.len);
    }
    if (hf_acl_user_may_all(known->rights))
        return NULL;
    known->n_holders++;
    return known;
}

bool script_may_call(const struct script_user *user, struct hf_slice name, const struct hf_command *row,
                     const struct hf_args *words, struct hf_reply *out)
{
    struct hf_acl_refusal refusal;
    struct hf_reply text = {0};
    struct hf_reader in;
    struct hf_slice reason;

    if (user == NULL || hf_acl_check(user->rights, row, words, &refusal) == HF_ACL_ALLOWED)
        return true;
    hf_acl_refuse(name.len != 0 ? name : hf_slice_str("default"), &refusal, &text);
    in = hf_reader(hf_buf_slice(&text.buf));
    (void)hf_read_u8(&in);
    reason = hf_read_slice(&in);
    if (reason.len > 7) /* NOPERM and a space */
        reason = hf_slice(reason.ptr + 7, reason.len - 7);
    hf_reply_errorf(out, "NOPERM ACL failure in script: %.*s", (int)reason.len, (const char *)reason.ptr);
    hf_reply_free(&text);
    return false;
}
