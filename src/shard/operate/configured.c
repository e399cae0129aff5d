/* configured.c: carries the password and the users of this node's configuration into the replicated state.
 *
 * The state decides who can log in, and the configuration only changes it. The file `configured` records what this node
 * was last started with. An unchanged configuration therefore never undoes a command, and a changed one takes effect
 * once, for all nodes (command/configure.h). Little-endian, with the checksum of hf_fs_write_small:
 *
 *   bytes  the hashes of all values that requirepass has had, ending with the last one
 *   bytes  the hash of the last one; "" = none
 *   bytes  the users, from hf_acl_file_read
 *
 * `holdfast setup --restore` leaves an empty file, which installs the password even if the backup has replaced it.
 * While an upgrade is held, password.c and users.c do the work of the previous release, and this file only records. */
#include "operate/internal.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/configure.h"
#include "entry/level.h"

#define FILE_BYTES_MAX (1u << 30)
#define LOOK_MS        20u
#define TRY_AGAIN_MS   200u
#define REFUSED_MS     1000u
#define LINK_WAIT_MS   1000u /* for shard 0, after a start */
#define LEVEL_WAIT_MS  5000u

#define WARNING_PASSWORD                                                                                               \
    "the requirepass in this node's configuration is not a password of the cluster, because the cluster has replaced " \
    "it, or had another before this node joined: correct the configuration, or set it with CONFIG SET requirepass"
#define WARNING_USERS                                                                                                  \
    "the changed users in this node's configuration are not in effect: the log has the reason. Correct them and "      \
    "restart the node"

static const struct hf_acl_user *default_user(const struct hf_operator *o)
{
    return hf_rights_find(o->config.rights, hf_slice_str("default"))->acl;
}

bool hf_operate_has_one_password(const struct hf_operator *o)
{
    return o->config.rights != NULL && hf_rights_passwords(o->config.rights)->state.is_replicated;
}

bool hf_operate_has_node_passwords(const struct hf_operator *o)
{
    return !hf_operate_has_one_password(o) && hf_level_is_served(hf_state_level(o->state));
}

/* ---- the file -------------------------------------------------------------------------------------- */

static bool has_had(const struct configured *c, const char *hash)
{
    for (size_t at = 0; at + HF_ACL_HASH_CHARS <= c->hashes.len; at += HF_ACL_HASH_CHARS)
        if (memcmp(c->hashes.data + at, hash, HF_ACL_HASH_CHARS) == 0)
            return true;
    return false;
}

static void read_record(struct hf_operator *o)
{
    struct configured *c = &o->configured;
    struct hf_slice hashes, last, users;
    struct hf_buf content = {0};
    struct hf_reader in;
    uint8_t *bytes;
    size_t n;

    if (hf_fs_read_small(o->env->fs, c->path, FILE_BYTES_MAX, &bytes, &n) != 0) {
        c->is_forced = hf_fs_read_all(o->env->fs, c->path, 1, &content) == 0 && content.len == 0;
        hf_buf_free(&content);
        return;
    }
    in = hf_reader(hf_slice(bytes, n));
    hashes = hf_read_slice(&in);
    last = hf_read_slice(&in);
    users = hf_read_slice(&in);
    c->has_record = hf_reader_done(&in);
    if (c->has_record) {
        hf_buf_put(&c->hashes, hashes.ptr, hashes.len);
        hf_buf_put(&c->former_users, users.ptr, users.len);
        c->is_password_changed = !hf_slice_eq(last, hf_slice_str(c->hash));
    }
    hf_free(bytes);
}

static void write_record(struct hf_job *job)
{
    struct hf_operator *o = job->data;
    struct configured *c = &o->configured;

    c->rc = hf_fs_write_small(o->env->fs, c->path, c->record.data, c->record.len);
}

static void on_written(struct hf_job *job)
{
    struct hf_operator *o = job->data;
    struct configured *c = &o->configured;

    if (c->rc != 0) /* the next start then reports the same change again, which has no effect */
        HF_LOG_WARN("operate", "cannot record the configured password and users", "file=%s error=\"%s\"", c->path,
                    hf_strerror(c->rc));
    hf_buf_free(&c->record);
    c->is_busy = false;
    hf_operate_configured_look(o);
}

static void record(struct hf_operator *o)
{
    struct configured *c = &o->configured;

    HF_ASSERT(!c->is_busy && c->record.len == 0);
    if (*c->hash && !has_had(c, c->hash))
        hf_buf_put(&c->hashes, c->hash, HF_ACL_HASH_CHARS);
    if (!c->are_users_refused) {
        c->former_users.len = 0;
        hf_buf_put(&c->former_users, c->users.data, c->users.len);
    }
    hf_buf_put_slice(&c->record, hf_buf_slice(&c->hashes));
    hf_buf_put_slice(&c->record, hf_slice_str(c->hash));
    hf_buf_put_slice(&c->record, hf_buf_slice(&c->former_users));
    c->has_record = c->is_busy = true;
    c->is_due = c->is_forced = c->is_password_changed = false;
    c->job = (struct hf_job){.data = o, .run = write_record, .done = on_written};
    hf_worker_submit(o->env, &c->worker, &c->job);
}

/* ---- the change ------------------------------------------------------------------------------------ */

static bool are_users_changed(const struct configured *c)
{
    return !c->are_users_refused && !hf_slice_eq(hf_buf_slice(&c->users), hf_buf_slice(&c->former_users));
}

/* The state forgets old passwords, whereas this node remembers all that it has had. */
static bool has_new_password(const struct hf_operator *o)
{
    const struct configured *c = &o->configured;

    if (!*c->hash || !c->is_password_changed || (o->config.rescue_password != NULL && *o->config.rescue_password))
        return false;
    return c->is_forced || !(has_had(c, c->hash) || hf_acl_user_has_hash(default_user(o), hf_slice_str(c->hash)));
}

struct cursor {
    struct hf_reader in;
    struct hf_slice name, text; /* empty after the last user */
};

static void advance(struct cursor *c)
{
    bool has_more = hf_reader_left(&c->in) != 0;

    c->name = has_more ? hf_read_slice(&c->in) : hf_slice("", 0);
    c->text = has_more ? hf_read_slice(&c->in) : hf_slice("", 0);
}

/* Both lists are sorted by name. */
static void put_differences(const struct hf_operator *o, struct hf_buf *out)
{
    struct cursor old = {.in = hf_reader(hf_buf_slice(&o->configured.former_users))};
    struct cursor new = {.in = hf_reader(hf_buf_slice(&o->configured.users))};

    advance(&old);
    advance(&new);
    while (old.name.len + new.name.len != 0) {
        int order = old.name.len == 0 ? 1 : new.name.len == 0 ? -1 : hf_slice_cmp(old.name, new.name);

        if (order != 0 || !hf_slice_eq(old.text, new.text)) {
            hf_buf_put_slice(out, order <= 0 ? old.name : new.name);
            hf_buf_put_slice(out, order <= 0 ? old.text : hf_slice("", 0));
            hf_buf_put_slice(out, order >= 0 ? new.text : hf_slice("", 0));
        }
        if (order < 0 && hf_rights_find(o->config.rights, old.name) != NULL)
            HF_LOG_WARN("operate", "a user was removed from this node's configuration", "user=%.*s", (int)old.name.len,
                        (const char *)old.name.ptr);
        if (order <= 0)
            advance(&old);
        if (order >= 0)
            advance(&new);
    }
}

static bool is_first_import(const struct configured *c)
{
    return !c->has_record && !c->is_forced;
}

static void on_answer(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;
    struct configured *c = &o->configured;
    bool is_refused = error.len != 0 && hf_operate_is_definite(req->outcome) && !hf_has_prefix_str(error, "TRYAGAIN ");
    /* `default` would have all permissions without the first users, so then nobody is served. */
    bool is_needed = is_first_import(c) && are_users_changed(c) && !hf_rights_has_users(o->config.rights);

    c->is_busy = false;
    if (is_refused && !o->is_refusal_told)
        HF_LOG_WARN("operate",
                    is_needed ? "no client is served, because the cluster refuses the users of the ACL file"
                              : "the cluster refuses the changed users or password of this node's configuration",
                    "reason=\"%.*s\"", (int)error.len, (const char *)error.ptr);
    o->is_refusal_told |= is_refused;
    if (is_refused && !is_needed && are_users_changed(c)) {
        c->are_users_refused = true; /* the password is then sent alone */
    } else if (error.len == 0 || (is_refused && !is_needed)) {
        c->index = req->entry;
        c->is_answered = true;
    }
    o->env->timer_start(o->env, &c->timer,
                        error.len != 0 && !is_refused ? TRY_AGAIN_MS
                        : is_refused && is_needed     ? REFUSED_MS
                                                      : 0);
}

static void submit(struct hf_operator *o)
{
    struct configured *c = &o->configured;
    struct hf_hash128 hash = hf_hash128(c->users.data, c->users.len);
    bool has_users = are_users_changed(c) || c->is_loaded;
    struct hf_consensus_status status;
    struct hf_buf payload = {0};
    uint8_t bytes[16];
    char version[2 * sizeof bytes + 1];

    hf_store_u64(bytes, hash.low64);
    hf_store_u64(bytes + 8, hash.high64);
    hf_format_hex(version, bytes, sizeof bytes);
    /* A new member must not lock out the clients of its cluster. A restored node is alone, and has none yet. */
    hf_consensus_status(o->consensus, &status);
    hf_buf_put_u8(&payload, c->is_forced                             ? HF_CONFIGURE_ALWAYS
                            : c->has_record || status.n_members == 1 ? HF_CONFIGURE_IF_NEW
                                                                     : HF_CONFIGURE_IF_OPEN);
    hf_buf_put_slice(&payload, hf_slice_str(has_new_password(o) ? c->hash : ""));
    hf_buf_put_u8(&payload, is_first_import(c));
    hf_buf_put_slice(&payload, hf_slice_str(has_users ? version : ""));
    if (are_users_changed(c))
        put_differences(o, &payload);
    c->is_busy = true;
    c->is_loaded = false;
    hf_operate_submit(o, (struct hf_slice[]){hf_slice_str(HF_COMMAND_CONFIGURE), hf_buf_slice(&payload)}, 2, on_answer,
                      o);
    hf_buf_free(&payload);
}

static bool has_change(const struct hf_operator *o)
{
    return has_new_password(o) || are_users_changed(&o->configured) || o->configured.is_loaded;
}

/* Called once, when the state has all that this node's configuration will change. */
static void settle(struct hf_operator *o)
{
    struct configured *c = &o->configured;
    bool is_valid = hf_acl_user_has_hash(default_user(o), hf_slice_str(c->hash));

    c->is_settled = true;
    c->is_password_refused = *c->hash && !is_valid && c->is_password_changed;
    if (*c->hash && !is_valid)
        HF_LOG_WARN("operate", WARNING_PASSWORD, "user=default");
    if (!*c->hash && c->is_password_changed && c->has_record && hf_acl_user_needs_password(default_user(o)))
        HF_LOG_WARN("operate",
                    "requirepass was removed from this node's configuration, but the cluster keeps its passwords: "
                    "CONFIG SET requirepass with an empty value removes them",
                    "user=default");
}

/* The configured password guards the node as long as the state may lack it. */
static void retire_password(struct hf_operator *o)
{
    struct configured *c = &o->configured;
    bool is_in_state = c->has_record && !c->is_password_changed && hf_acl_user_needs_password(default_user(o));

    if (!c->is_settled && !is_in_state)
        return;
    c->is_password_refused &= !hf_acl_user_has_hash(default_user(o), hf_slice_str(c->hash));
    o->settings->retire_password(o->settings->data,
                                 c->is_settled && !hf_acl_user_has_hash(default_user(o), hf_slice_str(c->kept_hash)));
    hf_operate_password_look(o);
}

static void look_during_hold(struct hf_operator *o)
{
    struct configured *c = &o->configured;

    if (c->is_forced) {
        c->is_forced = false;
        hf_operate_password_was_set(o);
    }
    if (hf_operate_password_is_pending(o))
        o->env->timer_start(o->env, &c->timer, LOOK_MS);
    else
        record(o);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;
    struct configured *c = &o->configured;
    bool has_one_password = hf_operate_has_one_password(o);

    if (has_one_password)
        retire_password(o);
    if (c->is_busy || !o->is_awaited_known || (!c->is_due && (c->is_settled || !has_one_password)))
        return;
    if (o->awaited_index != 0 || hf_state_reported_index(o->state) < c->index ||
        !(has_one_password || hf_operate_has_node_passwords(o))) {
        o->env->timer_start(o->env, timer, LOOK_MS);
    } else if (!has_one_password) {
        look_during_hold(o);
    } else if (!c->is_answered && has_change(o)) {
        submit(o);
    } else {
        if (!c->is_settled)
            settle(o);
        if (c->is_due)
            record(o);
        retire_password(o);
    }
}

/* ---- for the other files --------------------------------------------------------------------------- */

void hf_operate_configured_look(struct hf_operator *o)
{
    if (o->configured.path != NULL)
        o->env->timer_start(o->env, &o->configured.timer, 0);
}

bool hf_operate_configured_is_pending(const struct hf_operator *o)
{
    const struct configured *c = &o->configured;

    if (c->path == NULL || c->is_settled || hf_operate_has_node_passwords(o))
        return false;
    /* A node that awaits a copy of the state has no level yet. Meanwhile the password guards it. */
    if (!hf_operate_has_one_password(o) && *c->hash && o->env->boot_ms(o->env) >= o->awaited_ms + LEVEL_WAIT_MS)
        return false;
    if (c->users.len != 0 && !hf_rights_has_users(o->config.rights))
        return true;
    if (!(c->is_password_changed && *c->hash) && !are_users_changed(c))
        return false;
    /* Without shard 0 the change cannot be made, and the node serves the users that it knows. */
    return hf_consensus_shard(o->consensus) == 0 || hf_mesh_reaches_leader(o->mesh, 0) ||
           o->env->boot_ms(o->env) < c->opened_ms + LINK_WAIT_MS;
}

void hf_operate_configured_load(struct hf_operator *o, struct hf_slice users)
{
    struct configured *c = &o->configured;

    if (c->path == NULL)
        return;
    c->users.len = c->former_users.len = 0;
    hf_buf_put(&c->users, users.ptr, users.len);
    hf_buf_put(&c->former_users, users.ptr, users.len);
    c->is_loaded = hf_operate_has_one_password(o);
    c->are_users_refused = c->is_answered = false;
    c->is_due = true;
    hf_operate_configured_look(o);
}

const char *hf_operator_warning(const struct hf_operator *o)
{
    return o->configured.is_password_refused ? WARNING_PASSWORD : o->configured.are_users_refused ? WARNING_USERS : "";
}

static void hash_or_empty(const char *password, char out[HF_ACL_HASH_CHARS + 1])
{
    *out = 0;
    if (*password)
        hf_acl_hash(hf_slice_str(password), out);
}

void hf_operate_configured_open(struct hf_operator *o)
{
    struct configured *c = &o->configured;

    c->timer = (struct hf_timer){.data = o, .cb = on_timer};
    if (o->config.password == NULL)
        return;
    HF_ASSERT(o->config.dir != NULL && o->config.rights != NULL && o->settings != NULL);
    c->opened_ms = o->env->boot_ms(o->env);
    c->path = hf_asprintf("%s/configured", o->config.dir);
    c->worker.name = HF_THREAD_FILES;
    hash_or_empty(o->config.password, c->hash);
    hash_or_empty(o->settings->password(o->settings->data), c->kept_hash);
    hf_buf_put(&c->users, o->config.first_users.ptr, o->config.first_users.len);
    c->is_password_changed = true;
    read_record(o);
    c->is_due = !c->has_record || c->is_password_changed || are_users_changed(c);
    hf_operate_configured_look(o);
}

void hf_operate_configured_close(struct hf_operator *o)
{
    struct configured *c = &o->configured;

    hf_worker_close(&c->worker);
    o->env->timer_stop(o->env, &c->timer);
    hf_buf_free(&c->hashes);
    hf_buf_free(&c->users);
    hf_buf_free(&c->former_users);
    hf_free(c->path);
    c->path = NULL;
}
