/* admission.c: holds back the clients of a node that has just started until it knows whether they need a password.
 *
 * The node's own state may be outdated, so it waits for a leader's confirmation. If none arrives in PASSWORD_WAIT_MS,
 * clients are served according to the node's own state, or refused if that state cannot contain the users. */
#include "server/server.h"

#include "base/log.h"

#define PASSWORD_WAIT_MS 2000u

static void admit(struct hf_server *s, const char *refusal)
{
    s->clients->config.is_held = false;
    s->clients->config.refusal = refusal;
    hf_net_admit(s->net);
    if (s->kafka != NULL)
        hf_kafka_admit_clients(s->kafka);
}

void hf_server_confirm_passwords(void *data)
{
    struct hf_server *s = data;

    s->env->timer_stop(s->env, &s->password_timer);
    if (!s->net || s->is_stopping)
        return;
    s->clients->config.is_unconfirmed = false;
    admit(s, NULL);
}

/* The error for all commands if the node cannot know the users and passwords of its cluster, else NULL. */
static const char *find_refusal(const struct hf_server *s)
{
    struct hf_state *state = hf_replica_state(s->node);
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    if (st.node_id == 0)
        return "LOADING This node has not joined its cluster yet and does not know whether clients need a password; "
               "the "
               "command was not executed";
    if (hf_state_is_suspended(state) && hf_state_reported_index(state) == 0)
        return hf_clients_no_rights;
    if (s->begins_with_users && !hf_rights_has_users(hf_replica_rights(s->node)))
        return "LOADING This node does not know the users of its cluster yet; the command was not executed";
    return NULL;
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_server *s = timer->data;

    if (s->is_stopping)
        return;
    HF_LOG_WARN("main", "no leader has reported whether clients need a password; requiring one if this node has one",
                "is_wanted=%d", hf_clients_need_login(s->clients));
    admit(s, find_refusal(s));
}

void hf_server_await_passwords(struct hf_server *s)
{
    s->password_timer = (struct hf_timer){.data = s, .cb = on_timer};
    s->env->timer_start(s->env, &s->password_timer, PASSWORD_WAIT_MS);
}
