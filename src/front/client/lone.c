/* lone.c: see lone.h. */
#include "client/lone.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/status.h"

#include <stdio.h>

static bool may_lack_users(const struct hf_clients *clients)
{
    return clients->config.is_unconfirmed ||
           (clients->node->status(clients->node->data)->unready & (HF_UNREADY_SERVICE | HF_UNREADY_BEHIND)) != 0;
}

static enum hf_lone_verdict judge(struct hf_login *l, const struct hf_lone_request *r)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *command = hf_command_resolve(&r->words, &none);

    HF_ASSERT(command != NULL);
    if (l->clients->config.is_held || hf_login_refusal(l, command, &r->words, false) != NULL)
        return HF_LONE_UNIDENTIFIED;
    if (r->user.ptr == NULL) /* it has attempted nothing, so nothing is logged */
        return hf_login_is_needed(l) || hf_login_lacks_password(l) ||
                       !hf_rights_allow(l->user, command, &r->words, NULL)
                   ? HF_LONE_UNIDENTIFIED
                   : HF_LONE_ALLOWED;
    l->is_in_doubt = may_lack_users(l->clients);
    if (!hf_login_with_password(l, r->user, r->password))
        return l->is_in_doubt ? HF_LONE_IN_DOUBT : l->denial != NULL ? HF_LONE_DENIED : HF_LONE_WRONG_LOGIN;
    if (hf_login_lacks_password(l))
        return HF_LONE_WRONG_LOGIN;
    return hf_login_may_run(l, command, &r->words, &none) ? HF_LONE_ALLOWED : HF_LONE_DENIED;
}

enum hf_lone_verdict hf_lone_judge(struct hf_clients *clients, const struct hf_lone_request *r)
{
    struct hf_client client = {.fd = -1, .last_command = "auth"};
    struct hf_login l = {
        .clients = clients, .client = &client, .must_have_password = r->must_have_password, .is_for_operators = true};
    enum hf_lone_verdict verdict;

    HF_ASSERT(clients->config.rights != NULL);
    client.connected_ms = client.last_command_ms = clients->env->boot_ms(clients->env);
    snprintf(client.addr, sizeof client.addr, "%s", r->address);
    snprintf(client.laddr, sizeof client.laddr, "%s", r->own_address);
    hf_login_reset(&l);
    verdict = judge(&l, r);
    HF_ASSERT(client.tenant == NULL);
    hf_free(l.unconfirmed_hash);
    hf_rights_release(l.user);
    return verdict;
}
