/* admission.c: the limits on the number of connections: maxclients, the reserve beyond it, and the
 * max-connections of users and tenants.
 *
 * maxclients is a pool with an account for each tenant, for each other user, and for the clients that have yet to log
 * in. The user of a new connection is unknown, so one that finds the pool full is accepted on trial. After its login it
 * uses the reserve, takes the place of a connection of the largest account, or is refused. If too many are on trial, a
 * new one displaces the oldest; silent clients therefore cannot keep anyone out. */
#include "client/internal.h"

#include "base/log.h"
#include "base/mem.h"

#include <stdlib.h>

#define WARNING_MS 60000u

static bool is_full(const struct hf_clients *clients)
{
    return clients->n_open - clients->n_reserved >= clients->config.clients_max;
}

/* Otherwise all clients are `default`, and only an administrator can pass a trial. */
static bool is_shared(const struct hf_clients *clients)
{
    return clients->config.rights != NULL && hf_rights_count(clients->config.rights) > 1;
}

/* The number of connections beyond the pool at which displacing begins. As many again can be closing. */
static uint32_t trials_max(const struct hf_clients *clients)
{
    return HF_CLIENTS_RESERVED + (is_shared(clients) ? clients->config.spare_descriptors / 2 : 0);
}

uint32_t hf_clients_overflow(const struct hf_clients *clients)
{
    return is_shared(clients) ? 2 * trials_max(clients) : 0;
}

/* A trial is in vain if no account has a second connection to lose. */
bool hf_clients_has_room(struct hf_clients *clients)
{
    bool has_room = !is_full(clients) || (clients->holders.total > clients->holders.users.n &&
                                          clients->n_reserved < hf_clients_overflow(clients));

    if (!has_room)
        hf_counter_add(clients->rejected, 1);
    return has_room;
}

bool client_has_reserve(const struct hf_clients *clients)
{
    return clients->config.rights != NULL && clients->n_administrators < HF_CLIENTS_RESERVED &&
           clients->n_reserved < 2 * HF_CLIENTS_RESERVED;
}

/* ---- places --------------------------------------------------------------------------------------- */

static void count_place(struct hf_login *l, int n)
{
    if (l->place == HF_PLACE_POOL)
        hf_tally_add(&l->clients->holders, l->account, n);
    else if (l->place == HF_PLACE_RESERVE)
        l->clients->n_administrators += (uint32_t)n;
}

void client_move(struct hf_login *l, enum hf_login_place place)
{
    count_place(l, -1);
    if (l->place != HF_PLACE_NONE)
        hf_list_remove(&l->clients->places[l->place], &l->in_place);
    l->place = place;
    if (place != HF_PLACE_NONE)
        hf_list_append(&l->clients->places[place], &l->in_place);
    count_place(l, 1);
}

static void update_account(struct hf_login *l)
{
    uint64_t account = hf_tenants_account(hf_login_is_needed(l) ? NULL : l->user);

    if (account == l->account)
        return;
    count_place(l, -1);
    l->account = account;
    count_place(l, 1);
}

static void set_reserved(struct hf_login *l, bool is_reserved)
{
    l->clients->n_reserved += (uint32_t)is_reserved - (uint32_t)l->is_reserved;
    l->is_reserved = is_reserved;
}

static void join_pool(struct hf_login *l)
{
    set_reserved(l, false);
    client_move(l, HF_PLACE_POOL);
}

static const char *refuse(struct hf_login *l, const char *message)
{
    client_move(l, HF_PLACE_NONE);
    hf_counter_add(l->clients->rejected, 1);
    return message;
}

static void displace(struct hf_login *l)
{
    (void)refuse(l, NULL);
    l->on_excess(l);
}

void client_count_open(struct hf_login *l)
{
    struct hf_clients *clients = l->clients;
    struct hf_login *oldest = HF_LIST_FIRST(struct hf_login, &clients->places[HF_PLACE_TRIAL], in_place);
    bool is_beyond = is_full(clients);

    if (is_beyond && oldest != NULL && clients->n_reserved >= trials_max(clients))
        displace(oldest);
    clients->n_open++;
    set_reserved(l, is_beyond);
    update_account(l);
    client_move(l, is_beyond ? HF_PLACE_TRIAL : HF_PLACE_POOL);
}

/* Makes it an ordinary connection if there is room now. */
static void leave_reserve(struct hf_login *l)
{
    if (l->is_reserved && l->place != HF_PLACE_NONE && !is_full(l->clients))
        join_pool(l);
}

/* ---- closing established connections -------------------------------------------------------------- */

/* Neither Kafka's protocol nor a connection without a request has an error, so only the log can explain it. */
static void warn(struct hf_login *l, const char *message)
{
    uint64_t now_ms = l->clients->env->boot_ms(l->clients->env);

    if (now_ms < l->clients->next_warning_ms)
        return;
    l->clients->next_warning_ms = now_ms + WARNING_MS;
    HF_LOG_WARN("net", message, "user=%.*s addr=%s", (int)l->user->name_len, (const char *)l->user->name,
                l->client->addr);
}

static void evict(struct hf_login *l, const char *message)
{
    warn(l, message);
    hf_counter_add(l->clients->evicted, 1);
    client_move(l, HF_PLACE_NONE);
    hf_login_uncount(l);
    l->client->killed = true;
    l->on_excess(l);
}

/* The one with the lowest value is closed first. The value is copied, because I/O threads can change it. */
struct candidate {
    struct hf_login *login;
    uint64_t value;
};

static struct candidate rate(struct hf_login *l)
{
    return (struct candidate){l, (uint64_t)l->use_of(l) << 56 | l->client->last_command_ms};
}

/* R860. The accounts must differ by two, or two equal ones would close each other's connections in turn. The closed
 * connection counts beyond the pool until its descriptor is free. */
static bool take_place(struct hf_login *l)
{
    struct hf_clients *clients = l->clients;
    struct candidate idlest = {NULL, UINT64_MAX};
    uint64_t top;

    if (!is_shared(clients) || hf_login_is_needed(l) ||
        hf_tally_largest(&clients->holders, l->account) <= hf_tally_of(&clients->holders, l->account) + 1)
        return false;
    top = hf_tally_top(&clients->holders);
    HF_LIST_EACH (struct hf_login, other, &clients->places[HF_PLACE_POOL], in_place)
        if (other->account == top && rate(other).value < idlest.value)
            idlest = rate(other);
    HF_ASSERT(idlest.login != NULL);
    evict(idlest.login, "client closed: maxclients is reached, and its tenant or user has the most connections");
    set_reserved(idlest.login, true);
    join_pool(l);
    return true;
}

/* These two include the connection, whether it is counted yet or not. */
static bool is_above_user(const struct hf_login *l)
{
    return l->user->rates.connections != 0 && l->user->n_connections + !l->is_counted > l->user->rates.connections;
}

static bool is_above_limits(const struct hf_login *l)
{
    const struct hf_rights_tenant *t = l->user->tenant;

    return is_above_user(l) || (t != NULL && t->limits.rates.connections != 0 &&
                                t->n_connections + !l->is_counted > t->limits.rates.connections);
}

static int compare_values(const void *a, const void *b)
{
    uint64_t x = ((const struct candidate *)a)->value, y = ((const struct candidate *)b)->value;

    return (x > y) - (x < y);
}

/* Enforces lowered limits. Those of users come first, because what they close also counts for their tenants. */
static void close_excess(struct hf_clients *clients)
{
    struct candidate *all = hf_calloc(clients->n_open, sizeof *all);
    size_t n = 0;

    for (unsigned place = 0; place < HF_PLACES; place++)
        HF_LIST_EACH (struct hf_login, l, &clients->places[place], in_place)
            if (l->is_counted && is_above_limits(l))
                all[n++] = rate(l);
    qsort(all, n, sizeof *all, compare_values);
    for (size_t i = 0; i < n; i++)
        if (is_above_user(all[i].login))
            evict(all[i].login, "client closed: the max-connections of its user was lowered");
    for (size_t i = 0; i < n; i++)
        if (all[i].login->is_counted && is_above_limits(all[i].login))
            evict(all[i].login, "client closed: the max-connections of its tenant was lowered");
    hf_free(all);
}

void client_check_place(struct hf_login *l, uint64_t now_ms)
{
    update_account(l);
    leave_reserve(l);
    if (l->is_counted && is_above_limits(l))
        close_excess(l->clients);
    if (l->place == HF_PLACE_TRIAL && now_ms >= l->client->connected_ms + HF_CLIENTS_TRIAL_MS &&
        !(l->is_counted && take_place(l)))
        displace(l);
}

/* ---- entering ------------------------------------------------------------------------------------- */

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

    if (command == NULL || l->client->is_sentinel || hf_login_is_needed(l) || !l->user->is_administrator ||
        (is_default && uses_data(command)))
        return false;
    if (l->place == HF_PLACE_RESERVE || (is_default && !(command->categories & HF_CATEGORY_ADMIN)))
        return true;
    if (l->clients->n_administrators == HF_CLIENTS_RESERVED)
        return false;
    client_move(l, HF_PLACE_RESERVE);
    return true;
}

static const char *refuse_user(struct hf_login *l, bool is_tenant)
{
    warn(l, is_tenant ? "client closed: its tenant has reached max-connections"
                      : "client closed: its user has reached max-connections");
    return refuse(l, is_tenant ? HF_CLIENTS_FULL " for this tenant (max-connections)"
                               : HF_CLIENTS_FULL " for this user (max-connections)");
}

static const char *count_for_user(struct hf_login *l)
{
    if (!l->is_counted) {
        if (is_above_limits(l))
            return refuse_user(l, !is_above_user(l));
        l->user->n_connections++;
        if (l->user->tenant != NULL)
            l->user->tenant->n_connections++;
    }
    l->is_counted = true;
    l->has_entered = !l->is_reserved;
    return NULL;
}

const char *hf_login_enter(struct hf_login *l, const struct hf_command *command)
{
    struct hf_rights_user *user = l->user;

    update_account(l);
    /* HELLO can precede the login. */
    if (user == NULL || (command != NULL && (command->flags & HF_CMD_NO_AUTH) &&
                         (hf_login_is_needed(l) || (l->is_implicit && hf_rights_is_default(user)))))
        return NULL;
    if (l->place == HF_PLACE_NONE)
        return HF_CLIENTS_FULL;
    leave_reserve(l);
    if (l->is_reserved && !may_use_reserve(l, command) && (is_above_limits(l) || !take_place(l)))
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
