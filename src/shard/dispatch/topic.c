/* topic.c: what the commands of HF_GROUP_TOPIC need from the dispatcher, apart from waiting (wait_topic.c). */
#include "acl/tenants.h"
#include "base/assert.h"
#include "dispatch/internal.h"

void hf_dispatcher_add_hook(struct hf_dispatcher *d, struct hf_command_hook *hook)
{
    hook->next = d->hooks;
    d->hooks = hook;
}

struct hf_command_hook *hf_dispatch_hook(const struct hf_dispatch_req *req)
{
    bool may_have = hf_dispatch_is_of_topics(req) || (req->command->flags & HF_CMD_NOGATE) ||
                    (req->command->doc.group == HF_GROUP_SQL && !(req->command->flags & HF_CMD_SQL));
    struct hf_command_hook *hook = may_have ? req->lane->d->hooks : NULL;

    while (hook && hook->command != req->command)
        hook = hook->next;
    return hook;
}

bool hf_dispatch_call_hook(struct hf_dispatch_req *req)
{
    struct hf_command_hook *hook = hf_dispatch_hook(req);
    bool keeps = hook && hook->on_reply(hook, req);

    HF_ASSERT(!keeps || hook->may_keep);
    return keeps;
}

uint64_t hf_hook_account(const struct hf_dispatch_req *req)
{
    return hf_tenants_account(req->user);
}

void hf_hook_on_close(struct hf_dispatch_req *req, struct hf_task *task)
{
    req->lane->on_close = task;
}

void hf_hook_finish(struct hf_dispatch_req *req)
{
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}
