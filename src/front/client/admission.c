/* admission.c: the limits on the number of connections: maxclients, the reserve beyond it, and the
 * max-connections of users and tenants.
 *
 * The user of a new connection is unknown, so one that exceeds maxclients is accepted on trial. If the reserve is full,
 * it displaces the oldest one on trial; silent clients therefore cannot keep an administrator out. */
#include "client/internal.h"

#include "base/log.h"

#define WARNING_MS 60000u

static bool is_full(const struct hf_clients *clients)
{
    return clients->n_open - clients->n_reserved >= clients->config.clients_max;
}

bool hf_clients_has_room(struct hf_clients *clients)
{
    if (is_full(clients))
        hf_counter_add(clients->rejected, 1);
    return !is_full(clients);
}

void client_end_trial(struct hf_login *l)
{
    if (l->is_on_trial)
        hf_list_remove(&l->clients->on_trial, &l->in_trial);
    l->is_on_trial = false;
}

static const char *refuse(struct hf_login *l, const char *message)
{
    client_end_trial(l);
    hf_counter_add(l->clients->rejected, 1);
    return message;
}

static void displace(struct hf_login *l)
{
    (void)refuse(l, NULL);
    l->on_excess(l);
}

bool client_make_reserve(struct hf_clients *clients)
{
    if (!is_full(clients) || clients->config.rights == NULL)
        return false;
    if (clients->n_reserved < HF_CLIENTS_RESERVED)
        return true;
    if (clients->n_reserved == 2 * HF_CLIENTS_RESERVED || hf_list_is_empty(&clients->on_trial))
        return false;
    displace(HF_LIST_FIRST(struct hf_login, &clients->on_trial, in_trial));
    return true;
}

void client_count_open(struct hf_login *l)
{
    l->is_reserved = l->is_on_trial = is_full(l->clients);
    if (l->is_on_trial)
        hf_list_append(&l->clients->on_trial, &l->in_trial);
    l->clients->n_reserved += l->is_reserved;
    l->clients->n_open++;
}

/* Makes it an ordinary connection if there is room now. */
static void leave_reserve(struct hf_login *l)
{
    if (!l->is_reserved || is_full(l->clients))
        return;
    client_end_trial(l);
    l->is_reserved = false;
    l->clients->n_reserved--;
}

void client_check_trial(struct hf_login *l, uint64_t now_ms)
{
    leave_reserve(l);
    if (l->is_on_trial && now_ms >= l->client->connected_ms + HF_CLIENTS_TRIAL_MS)
        displace(l);
}

static bool uses_data(const struct hf_command *command)
{
    return command->channels != HF_CHANNELS_NONE ||
           ((command->flags & (HF_CMD_READ | HF_CMD_WRITE)) && !(command->flags & (HF_CMD_ADMIN | HF_CMD_NOGATE)));
}

/* Applications often use `default`, so that user counts as an administrator only by its commands. Client libraries send
 * PING and INFO when they connect. */
static bool may_use_reserve(struct hf_login *l, const struct hf_command *command)
{
    bool is_default = hf_rights_is_default(l->user);

    if (hf_login_is_needed(l) || !l->user->is_administrator || (is_default && uses_data(command)))
        return false;
    if (!is_default || (command->categories & HF_CATEGORY_ADMIN))
        client_end_trial(l);
    return true;
}

/* Kafka's protocol has no error for this, so only the log can explain it. */
static const char *refuse_user(struct hf_login *l, bool is_tenant)
{
    uint64_t now_ms = l->clients->env->boot_ms(l->clients->env);

    if (now_ms >= l->clients->next_warning_ms) {
        l->clients->next_warning_ms = now_ms + WARNING_MS;
        HF_LOG_WARN("net",
                    is_tenant ? "client closed: its tenant has reached max-connections"
                              : "client closed: its user has reached max-connections",
                    "user=%.*s addr=%s", (int)l->user->name_len, (const char *)l->user->name, l->client->addr);
    }
    return refuse(l, is_tenant ? HF_CLIENTS_FULL " for this tenant (max-connections)"
                               : HF_CLIENTS_FULL " for this user (max-connections)");
}

static const char *count_for_user(struct hf_login *l)
{
    struct hf_rights_user *user = l->user;
    struct hf_rights_tenant *t = user->tenant;

    if (!l->is_counted) {
        if (user->rates.connections != 0 && user->n_connections >= user->rates.connections)
            return refuse_user(l, false);
        if (t != NULL && t->limits.rates.connections != 0 && t->n_connections >= t->limits.rates.connections)
            return refuse_user(l, true);
        user->n_connections++;
        if (t != NULL)
            t->n_connections++;
    }
    l->is_counted = true;
    l->has_entered = !l->is_reserved;
    return NULL;
}

const char *hf_login_enter(struct hf_login *l, const struct hf_command *command)
{
    struct hf_rights_user *user = l->user;

    /* HELLO can precede the login. */
    if (user == NULL || (command != NULL && (command->flags & HF_CMD_NO_AUTH) &&
                         (hf_login_is_needed(l) || (l->is_implicit && hf_rights_is_default(user)))))
        return NULL;
    leave_reserve(l);
    if (l->is_reserved && (command == NULL || !may_use_reserve(l, command)))
        return refuse(l, HF_CLIENTS_FULL);
    return hf_login_is_needed(l) ? NULL : count_for_user(l);
}

void hf_login_uncount(struct hf_login *l)
{
    if (l->is_counted)
        l->user->n_connections--;
    if (l->is_counted && l->user->tenant != NULL)
        l->user->tenant->n_connections--;
    l->is_counted = l->has_entered = false;
}
