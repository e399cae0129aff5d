/* password.c: this node's own requirepass, and whether it has been revoked (acl/passwords.h). While an upgrade is held,
 * the node registers its hash, so that ACL commands on any node can list and revoke it, and the leader deletes the
 * registrations of its shard's former members. Afterwards, the password only guards a node that is starting. */
#include "operate/internal.h"

#include "base/log.h"
#include "command/hidden.h"
#include "entry/level.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOK_MS      20u
#define TRY_AGAIN_MS 200u

static struct hf_rights_passwords *passwords_of(const struct hf_operator *o)
{
    return hf_rights_passwords(o->config.rights);
}

static bool is_in_use(const struct hf_operator *o)
{
    return o->settings != NULL && o->settings->password != NULL && o->config.rights != NULL;
}

static uint64_t own_id(const struct hf_operator *o)
{
    struct hf_consensus_status status;

    hf_consensus_status(o->consensus, &status);
    return hf_node_number(hf_consensus_shard(o->consensus), status.node_id);
}

/* CONFIG SET has given the password, and this node's state does not reflect that yet. */
static bool is_newly_set(const struct hf_operator *o)
{
    return o->password.n_setting != 0 || hf_state_reported_index(o->state) < o->password.index;
}

/* The log index from which this node has had its password. If it registered another one earlier, this one dates from
 * its start. Otherwise it may be as old as the node's journal. */
static uint64_t since(const struct hf_operator *o)
{
    bool is_changed = *hf_passwords_of_node(&passwords_of(o)->state, own_id(o)) != 0;

    return is_changed && o->leader_index > o->password.start_index ? o->leader_index : o->password.start_index;
}

static void judge(struct hf_operator *o)
{
    struct hf_rights_passwords *p = passwords_of(o);
    const char *password = o->settings->password(o->settings->data);

    *p->own = 0;
    if (*password)
        hf_acl_hash(hf_slice_str(password), p->own);
    p->is_own_revoked =
        *p->own && !is_newly_set(o) &&
        (hf_passwords_is_revoked(&p->state, p->own) || hf_passwords_missed_reset(&p->state, p->own, since(o)));
}

static bool is_registered(const struct hf_operator *o)
{
    const struct hf_rights_passwords *p = passwords_of(o);
    const char *registered = hf_passwords_of_node(&p->state, own_id(o));

    /* Several shards can have more nodes than there are registrations. Those of other nodes then serve. */
    for (uint32_t i = 0; p->state.n_nodes == HF_PASSWORDS_NODES_MAX && !*registered && i < p->state.n_nodes; i++)
        if (strcmp(p->state.nodes[i].hash, p->own) == 0)
            registered = p->own;
    return !is_newly_set(o) && strcmp(registered, p->own) == 0;
}

static void on_registered(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;

    o->password.n_writing--;
    if (error.len == 0)
        o->password.written_index = req->entry;
    judge(o);
    o->env->timer_start(o->env, &o->password.timer, error.len != 0 ? TRY_AGAIN_MS : 0);
}

/* The registration for CONFIG SET. */
static void on_set(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;

    o->password.n_setting--;
    if (error.len == 0)
        o->password.index = req->entry;
    on_registered(o, req, error);
}

static void submit(struct hf_operator *o, uint64_t id, const char *hash, uint64_t since_index)
{
    char id_text[24], since_text[24];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_NODE_PASSWORD), {0}, hf_slice_str(hash), {0}};

    snprintf(id_text, sizeof id_text, "%" PRIu64, id);
    snprintf(since_text, sizeof since_text, "%" PRIu64, since_index);
    words[1] = hf_slice_str(id_text);
    words[3] = hf_slice_str(since_text);
    o->password.n_writing++;
    hf_operate_submit(o, words, 4, since_index == HF_PASSWORDS_SET_NOW ? on_set : on_registered, o);
}

/* Shard 0 compares this with an index of its own log, so another shard makes that comparison itself. */
static uint64_t since_for_registration(const struct hf_operator *o)
{
    if (hf_consensus_shard(o->consensus) == 0)
        return since(o);
    return since(o) < passwords_of(o)->state.reset_index ? 0 : HF_PASSWORDS_SET_NOW - 1;
}

/* Shard 0 also deletes those of the child of a canceled split. */
static bool is_former(const struct hf_operator *o, const struct hf_consensus_status *status, uint64_t number)
{
    const struct hf_map *map = hf_state_map(o->state);
    uint32_t shard = hf_consensus_shard(o->consensus);

    for (uint32_t i = 0; i < status->n_members; i++)
        if (hf_node_number(shard, status->members[i].id) == number)
            return false;
    if (map == NULL || number / HF_SHARD_IDS == shard)
        return number != own_id(o);
    return shard == 0 && number / HF_SHARD_IDS >= hf_map_n_listed(map);
}

static void delete_former_member(struct hf_operator *o)
{
    const struct hf_passwords *state = &passwords_of(o)->state;
    struct hf_consensus_status status;

    hf_consensus_status(o->consensus, &status);
    for (uint32_t i = 0; i < state->n_nodes; i++) {
        if (is_former(o, &status, state->nodes[i].id)) {
            submit(o, state->nodes[i].id, "", 0);
            return;
        }
    }
}

static void warn_if_revoked(struct hf_operator *o)
{
    const struct hf_rights_user *user = hf_rights_find(o->config.rights, hf_slice_str("default"));
    struct hf_slice password = hf_slice_str(o->settings->password(o->settings->data));
    bool is_refused = hf_rights_is_revoked(o->config.rights, password) &&
                      !(hf_acl_user_needs_password(user->acl) && hf_acl_user_takes(user->acl, password));

    if (is_refused && !o->password.is_warned)
        HF_LOG_WARN("operate",
                    "the requirepass of this node was revoked by ACL SETUSER or ACL LOAD and is not accepted: remove "
                    "it from the configuration, or set a password with CONFIG SET",
                    "user=default");
    o->password.is_warned = is_refused;
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;
    const struct hf_rights_passwords *p = passwords_of(o);

    judge(o);
    if (!o->is_awaited_known || !hf_level_is_served(hf_state_level(o->state)) || p->state.is_replicated ||
        o->password.n_writing != 0)
        return;
    if (o->awaited_index != 0 || hf_state_reported_index(o->state) < o->password.written_index) {
        o->env->timer_start(o->env, timer, LOOK_MS);
        return;
    }
    warn_if_revoked(o);
    if (!is_registered(o))
        submit(o, own_id(o), p->own, since_for_registration(o));
    else if (o->leads)
        delete_former_member(o);
}

void hf_operate_password_look(struct hf_operator *o)
{
    if (!is_in_use(o))
        return;
    judge(o);
    if (!hf_timer_is_active(&o->password.timer))
        o->env->timer_start(o->env, &o->password.timer, 0);
}

void hf_operate_password_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value)
{
    if (is_in_use(o)) {
        struct hf_passwords *p = &passwords_of(o)->state, before = *p;

        hf_passwords_take(p, name, value);
        if (p->changed_index != before.changed_index || strcmp(p->cluster, before.cluster) != 0)
            hf_consensus_announce_users(o->consensus, hf_state_queued_index(o->state));
        hf_operate_configured_look(o);
    }
    hf_operate_password_look(o);
}

/* Only a registration that is submitted at once reinstates a revoked password. A later one could follow a revocation
 * that the client sent after CONFIG SET, and undo it. */
void hf_operate_password_was_set(struct hf_operator *o)
{
    if (!is_in_use(o))
        return;
    judge(o);
    memcpy(o->configured.kept_hash, passwords_of(o)->own, sizeof o->configured.kept_hash);
    o->password.start_index = hf_consensus_last_index(o->consensus);
    if (hf_level_is_served(hf_state_level(o->state)) && hf_consensus_leader(o->consensus) != 0) {
        o->password.n_setting++;
        submit(o, own_id(o), passwords_of(o)->own, HF_PASSWORDS_SET_NOW);
    }
    hf_operate_password_look(o);
}

bool hf_operate_password_is_pending(const struct hf_operator *o)
{
    struct hf_consensus_status status;

    if (!is_in_use(o) || hf_operate_has_one_password(o) || is_registered(o))
        return false;
    hf_consensus_status(o->consensus, &status);
    return status.leader_id != 0 && (hf_consensus_shard(o->consensus) == 0 || hf_mesh_reaches_leader(o->mesh, 0));
}

void hf_operate_password_open(struct hf_operator *o)
{
    o->password.timer = (struct hf_timer){.data = o, .cb = on_timer, .is_lax = true};
    if (is_in_use(o))
        o->password.start_index = hf_consensus_last_index(o->consensus);
    hf_operate_password_look(o);
}

void hf_operate_password_close(struct hf_operator *o)
{
    o->env->timer_stop(o->env, &o->password.timer);
}
