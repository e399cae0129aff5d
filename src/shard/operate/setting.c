/* setting.c: CONFIG SET, and the effect of replicated settings when this node applies them.
 *
 * All pairs are checked first. A change then has these steps:
 *
 *   probing   a new archive is tested from this node
 *   keeping   the settings of this node are written to its data directory and take effect, together
 *   writing   the cluster settings are submitted in order, one write each, and can fail like any client's write
 *   waiting   the leader has applied them. The reply waits until this node has too, so that CONFIG GET shows them, but
 *             at most for APPLY_WAIT_MS
 *
 * Nothing is rolled back. A change that fails after a part has taken effect returns UNKNOWN and reports that part. */
#include "acl/tenants.h"
#include "base/event_letters.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/hidden.h"
#include "command/operation.h"
#include "command/status.h"
#include "command/tenant_events.h"
#include "dispatch/dispatch.h"
#include "operate/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PREFIX_BYTES  (sizeof HF_SETTING_CONFIG - 1)
#define APPLY_WAIT_MS 1000u
#define WAIT_LOOK_MS  20u
#define ERR_CLOSING   "UNKNOWN outcome: this node is shutting down; settings of the cluster may have been changed"
#define ERR_REVOKED                                                                                                    \
    "UNKNOWN outcome: requirepass is set, but the password is revoked; repeat this when there is a leader"
#define ERR_FINALIZED  "UNKNOWN outcome: the upgrade was finalized while requirepass was being set; repeat the command"
#define ERR_NO_SETTING "ERR settings of this node cannot be changed while it runs"
/* Concurrent changes of one tenant on this node. They share a lane with those of operators. */
#define TENANT_CHANGES_MAX 32u

struct change {
    struct change *next;
    struct hf_operator *o;
    struct hf_operation *op;
    uint64_t realm;         /* unless 0, the only pair is the setting of this tenant */
    char **names, **values; /* of the cluster */
    uint32_t n, n_written;
    uint32_t n_local;       /* pairs of this node, 0 before they are kept */
    struct hf_slice *local; /* the names of those pairs, and from n_pairs on their values; borrowed from the command */
    uint32_t n_keeping, n_pairs;
    bool is_waiting;
    bool replaces_passwords; /* cluster-requirepass stands for ACL SETUSER */
    bool sets_password;      /* it has the requirepass of this node, during a hold */
    uint64_t deadline_ms;
};

static void finish_change(struct change *c)
{
    struct change **at = &c->o->changes;
    struct hf_operation *op = c->op;

    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    for (uint32_t i = 0; i < c->n; i++) {
        hf_free(c->names[i]);
        hf_free(c->values[i]);
    }
    hf_free(c->names);
    hf_free(c->values);
    hf_free(c->local);
    hf_free(c);
    hf_operation_done(op);
}

/* text: the whole error of what failed. What took effect before makes the outcome one that must be looked at. */
static void fail_change(struct change *c, const char *text, size_t len)
{
    uint32_t n_done = c->n_local + c->n_written;

    if (n_done == 0)
        hf_reply_errorf(&c->op->reply, "%.*s", (int)len, text);
    else
        hf_reply_errorf(&c->op->reply, "UNKNOWN outcome: the first %" PRIu32 " settings were changed, then: %.*s",
                        n_done, (int)len, text);
    finish_change(c);
}

/* ---- waiting for the own state --------------------------------------------------------------------- */

static struct known_setting **known_place(struct hf_operator *o, const char *name)
{
    struct known_setting **at = &o->known;

    while (*at && strcmp((*at)->name, name) != 0)
        at = &(*at)->next;
    return at;
}

struct hf_slice hf_operate_known_value(struct hf_operator *o, const char *name)
{
    struct known_setting *k = *known_place(o, name);

    return hf_slice_str(k ? k->value : "");
}

static const struct hf_rights_tenant *find_tenant(const struct hf_operator *o, uint64_t realm)
{
    return realm != 0 && o->config.rights ? hf_tenants_of_realm(o->config.rights, realm) : NULL;
}

static bool is_password(const struct change *c, uint32_t i)
{
    return c->replaces_passwords && strcmp(c->names[i], "cluster-requirepass") == 0;
}

static bool is_applied(const struct change *c)
{
    const struct hf_rights_tenant *tenant = find_tenant(c->o, c->realm);

    if (c->realm != 0)
        return tenant == NULL || strcmp(tenant->limits.events, c->values[0]) == 0;
    for (uint32_t i = 0; i < c->n; i++) {
        if (is_password(c, i) ? hf_state_reported_index(c->o->state) < c->op->index
                              : !hf_slice_eq(hf_operate_known_value(c->o, c->names[i]), hf_slice_str(c->values[i])))
            return false;
    }
    return !c->sets_password || !hf_operate_password_is_pending(c->o);
}

static void look_at_waiting(struct hf_operator *o)
{
    uint64_t now_ms = o->env->boot_ms(o->env);
    bool are_any = false;
    struct change *next;

    for (struct change *c = o->changes; c; c = next) {
        next = c->next;
        if (!c->is_waiting)
            continue;
        if (now_ms < c->deadline_ms && !is_applied(c)) {
            are_any = true;
            continue;
        }
        if (c->sets_password && hf_operate_has_one_password(o))
            hf_reply_error(&c->op->reply, ERR_FINALIZED);
        else if (c->sets_password && o->config.rights && hf_rights_passwords(o->config.rights)->is_own_revoked)
            hf_reply_error(&c->op->reply, ERR_REVOKED);
        else
            hf_reply_ok(&c->op->reply);
        finish_change(c);
    }
    if (are_any && !hf_timer_is_active(&o->change_timer))
        o->env->timer_start(o->env, &o->change_timer, WAIT_LOOK_MS);
}

static void on_change_timer(struct hf_timer *timer)
{
    look_at_waiting(timer->data);
}

static void begin_waiting(struct change *c)
{
    c->is_waiting = true;
    c->deadline_ms = c->o->env->boot_ms(c->o->env) + APPLY_WAIT_MS;
    look_at_waiting(c->o);
}

/* ---- writing --------------------------------------------------------------------------------------- */

static hf_operate_cb on_written;

/* value: '#' and a hash, or "" for no password. */
static void write_password(struct change *c, const char *value)
{
    struct hf_slice words[] = {hf_slice_str("acl"), hf_slice_str("setuser"), hf_slice_str("default"),
                               hf_slice_str("resetpass"), hf_slice_str(*value ? value : "nopass")};

    hf_operate_submit(c->o, words, 5, on_written, c);
}

static void write_next(struct change *c)
{
    char name[HF_SETTING_NAME_MAX + 1];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), {0}, hf_slice_str(c->values[c->n_written])};

    if (is_password(c, c->n_written)) {
        write_password(c, c->values[c->n_written]);
        return;
    }
    snprintf(name, sizeof name, HF_SETTING_CONFIG "%s", c->names[c->n_written]);
    words[1] = hf_slice_str(name);
    hf_operate_submit(c->o, words, 3, on_written, c);
}

static void write_for_tenant(struct change *c)
{
    char realm[24], letters[HF_EVENTS_BYTES];
    struct hf_slice words[] = {
        hf_slice_str(HF_COMMAND_TENANT_EVENTS), hf_tenants_name(find_tenant(c->o, c->realm)), {0}, {0}};

    snprintf(realm, sizeof realm, "%" PRIu64, c->realm);
    words[2] = hf_slice_str(realm);
    if (hf_events_read(c->values[0], letters, sizeof letters)) {
        hf_free(c->values[0]);
        c->values[0] = hf_strdup(letters);
    }
    words[3] = hf_slice_str(c->values[0]);
    hf_operate_submit(c->o, words, 4, on_written, c);
}

static void on_written(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct change *c = data;

    if (req->entry != 0) {
        c->op->index = req->entry;
        c->op->term = req->term;
    }
    if (error.len != 0)
        fail_change(c, (const char *)error.ptr, error.len);
    else if (++c->n_written < c->n)
        write_next(c);
    else
        begin_waiting(c);
}

/* ---- CONFIG SET ------------------------------------------------------------------------------------ */

static char *copy_lower(struct hf_slice s)
{
    char *out = hf_malloc(s.len + 1);

    for (size_t i = 0; i < s.len; i++)
        out[i] = (char)(s.ptr[i] >= 'A' && s.ptr[i] <= 'Z' ? s.ptr[i] + ('a' - 'A') : s.ptr[i]);
    out[s.len] = 0;
    return out;
}

static char *copy_text(struct hf_slice s)
{
    char *out = hf_malloc(s.len + 1);

    if (s.len > 0)
        memcpy(out, s.ptr, s.len);
    out[s.len] = 0;
    return out;
}

/* The value as the log holds it, in new memory. */
static char *replicated_value(struct hf_operator *o, struct hf_slice name, struct hf_slice value)
{
    struct hf_buf out = {0};

    o->settings->replicated(o->settings->data, name, value, &out);
    hf_buf_put_u8(&out, 0);
    return (char *)out.data;
}

/* Whether the cluster settings among the pairs can be written. If not, the reply has the error. */
static bool may_write(struct hf_operator *o, const struct hf_slice *names, const struct hf_slice *values,
                      const bool *is_cluster, uint32_t n, struct hf_reply *reply)
{
    for (uint32_t i = 0; i < n; i++) {
        if (!is_cluster[i])
            continue;
        if (names[i].len + PREFIX_BYTES > HF_SETTING_NAME_MAX || o->lane == NULL) {
            hf_reply_error(reply, "ERR CONFIG SET failed - this node does not accept cluster settings");
            return false;
        }
        if (hf_slice_is(names[i], "shard-rules") && !hf_slice_is(values[i], "off") &&
            hf_map_is_sharded(hf_state_map(o->state))) {
            hf_reply_error(reply, "ERR CONFIG SET failed - shard-rules applies only to a cluster with one shard");
            return false;
        }
    }
    return true;
}

static void on_kept(void *arg, const char *why)
{
    struct change *c = arg;
    char text[600];

    if (why) {
        snprintf(text, sizeof text, "ERR %s", why);
        fail_change(c, text, strlen(text));
        return;
    }
    c->n_local = c->n_keeping;
    if (c->sets_password)
        hf_operate_password_was_set(c->o);
    if (c->n > 0)
        write_next(c);
    else
        begin_waiting(c);
}

static void bind_archive(struct change *c)
{
    const struct hf_operator_config *config = &c->o->config;

    for (uint32_t i = 0; config->archive_setting && i < c->n; i++) {
        char *url = c->values[i];

        if (strcmp(c->names[i], "archive") == 0 && *url) {
            c->values[i] = config->archive_setting(config->probe_data, url);
            hf_free(url);
        }
    }
}

static void on_probed(void *arg, const char *why)
{
    struct change *c = arg;
    const struct hf_settings_ops *settings = c->o->settings;
    char text[600];

    if (why) {
        snprintf(text, sizeof text, "ERR CONFIG SET failed (possibly related to argument 'archive') - %s", why);
        fail_change(c, text, strlen(text));
        return;
    }
    bind_archive(c);
    if (c->n_keeping > 0)
        settings->keep(settings->data, c->local, c->local + c->n_pairs, c->n_keeping, on_kept, c);
    else
        on_kept(c, NULL);
}

static void set_pairs(struct hf_operator *o, struct hf_operation *op, const struct hf_slice *names,
                      const struct hf_slice *values, const bool *is_cluster, uint32_t n)
{
    struct change *c = hf_calloc(1, sizeof *c);
    const char *archive = "";

    c->o = o;
    c->op = op;
    c->realm = hf_operation_realm(op);
    c->next = o->changes;
    o->changes = c;
    c->n_pairs = n;
    c->replaces_passwords = hf_operate_has_one_password(o);
    c->local = hf_calloc(2 * (size_t)n + 1, sizeof *c->local);
    c->names = hf_calloc(n, sizeof *c->names);
    c->values = hf_calloc(n, sizeof *c->values);
    for (uint32_t i = 0; i < n; i++) {
        if (is_cluster[i]) {
            c->names[c->n] = copy_lower(names[i]);
            c->values[c->n++] = replicated_value(o, names[i], values[i]);
            if (hf_slice_is(names[i], "archive"))
                archive = c->values[c->n - 1];
        } else {
            c->sets_password = c->sets_password || hf_slice_is(names[i], "requirepass");
            c->local[c->n_keeping] = names[i];
            c->local[n + c->n_keeping++] = values[i];
        }
    }
    if (c->realm != 0)
        write_for_tenant(c);
    else if (*archive && o->config.probe_archive)
        o->config.probe_archive(o->config.probe_data, archive, on_probed, c);
    else
        on_probed(c, NULL);
}

static const char *find_refusal(const struct hf_operator *o, uint64_t realm, const struct hf_slice *names, uint32_t n)
{
    uint32_t n_changes = 0;

    if (o->settings == NULL)
        return ERR_NO_SETTING;
    if (realm == 0)
        return NULL;
    if (n != 1 || !hf_slice_is(names[0], "notify-keyspace-events"))
        return "NOPERM a tenant can set only notify-keyspace-events";
    if (find_tenant(o, realm) == NULL)
        return "ERR CONFIG SET failed - this realm is not the live one of a tenant";
    for (const struct change *c = o->changes; c; c = c->next)
        n_changes += c->realm == realm;
    return n_changes >= TENANT_CHANGES_MAX ? "TRYAGAIN this tenant has too many CONFIG SET commands in progress" : NULL;
}

/* requirepass is another name of cluster-requirepass, except while an upgrade is held. An empty state does not show
 * which of the two applies, so there the command fails as one for the cluster does. */
static void translate_password(const struct hf_operator *o, struct hf_slice *name)
{
    if (o->config.rights != NULL && hf_slice_is(*name, "requirepass") && !hf_operate_has_node_passwords(o))
        *name = hf_slice_str("cluster-requirepass");
}

void hf_operate_config_set_pairs(void *data, struct hf_operation *op, const struct hf_slice *given_names,
                                 const struct hf_slice *given_values, uint32_t n)
{
    struct hf_operator *o = data;
    const char *refusal = find_refusal(o, hf_operation_realm(op), given_names, n);
    struct hf_slice *names, *values;
    struct hf_default_text *texts;
    bool *is_cluster, is_valid = true;
    char err[512] = "";

    if (refusal != NULL) {
        hf_operation_fail(op, refusal);
        return;
    }
    is_cluster = hf_calloc((size_t)n + 1, sizeof *is_cluster);
    texts = hf_calloc((size_t)n + 1, sizeof *texts);
    names = hf_calloc(2 * (size_t)n + 1, sizeof *names);
    values = names + n;
    for (uint32_t i = 0; i < n && is_valid; i++) {
        names[i] = given_names[i];
        values[i] = given_values[i];
        translate_password(o, &names[i]);
        is_valid = hf_operate_defaults_translate(&names[i], &values[i], &texts[i], err, sizeof err);
    }
    if (!is_valid || !o->settings->check(o->settings->data, names, values, n, is_cluster, err, sizeof err)) {
        hf_reply_errorf(&op->reply, "ERR %s", err);
        hf_operation_done(op);
    } else if (!may_write(o, names, values, is_cluster, n, &op->reply)) {
        hf_operation_done(op);
    } else {
        set_pairs(o, op, names, values, is_cluster, n);
    }
    hf_free(names);
    hf_free(texts);
    hf_free(is_cluster);
}

/* ---- applied --------------------------------------------------------------------------------------- */

static void remember(struct hf_operator *o, struct hf_slice name, struct hf_slice value)
{
    char *own = copy_text(name);
    struct known_setting **at = known_place(o, own), *k = *at;

    if (value.len == 0) {
        if (k) {
            *at = k->next;
            hf_free(k->name);
            hf_free(k->value);
            hf_free(k);
        }
        hf_free(own);
    } else if (k) {
        hf_free(own);
        hf_free(k->value);
        k->value = copy_text(value);
    } else {
        k = *at = hf_calloc(1, sizeof *k);
        k->name = own;
        k->value = copy_text(value);
    }
}

static bool cut_prefix(struct hf_slice *name, const char *prefix)
{
    size_t n = strlen(prefix);

    if (name->len <= n || !hf_has_prefix_str(*name, prefix))
        return false;
    *name = hf_slice(name->ptr + n, name->len - n);
    return true;
}

/* The value that was set at run time, or else the one with which a leader was started (defaults.c). */
static struct hf_slice effective_value(struct hf_operator *o, struct hf_slice name)
{
    char text[sizeof HF_DEFAULT_STARTUP + HF_SETTING_NAME_MAX];
    struct hf_slice value;

    snprintf(text, sizeof text, HF_DEFAULT_STARTUP "%.*s", (int)name.len, (const char *)name.ptr);
    value = hf_operate_known_value(o, text + strlen(HF_DEFAULT_STARTUP));
    return value.len != 0 ? value : hf_operate_known_value(o, text);
}

void hf_operator_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_operator *o = data;
    struct hf_slice stored = name;
    char err[256] = "";

    hf_operate_password_on_setting(o, name, value);
    hf_operate_zones_on_setting(o, name, value);
    hf_operate_budget_on_setting(o, name, value);
    if (cut_prefix(&name, HF_SETTING_CONFIG))
        remember(o, name, value);
    else if (cut_prefix(&name, HF_DEFAULT_STARTUP))
        remember(o, stored, value);
    else
        return;
    value = effective_value(o, name);
    if (hf_slice_is(name, "archive")) /* further lines are the archiver's */
        value.len = strcspn((const char *)value.ptr, "\n");
    if (o->settings && !hf_operate_is_overruled(o, name) &&
        !o->settings->set(o->settings->data, name, value, err, sizeof err))
        HF_LOG_WARN("operate", "a cluster setting is not understood by this release and is ignored",
                    "name=%.*s reason=\"%s\"", (int)name.len, (const char *)name.ptr, err);
    look_at_waiting(o);
}

/* ---- life ------------------------------------------------------------------------------------------ */

void hf_operate_settings_open(struct hf_operator *o)
{
    o->change_timer = (struct hf_timer){.data = o, .cb = on_change_timer};
}

void hf_operate_settings_close(struct hf_operator *o)
{
    struct known_setting *k;
    struct change *c;

    o->env->timer_stop(o->env, &o->change_timer);
    if (o->lane)
        hf_lane_close(o->lane, NULL);
    if (o->common_lane)
        hf_lane_close(o->common_lane, NULL);
    while ((c = o->changes) != NULL) {
        hf_reply_error(&c->op->reply, ERR_CLOSING);
        finish_change(c);
    }
    while ((k = o->known) != NULL) {
        o->known = k->next;
        hf_free(k->name);
        hf_free(k->value);
        hf_free(k);
    }
}
