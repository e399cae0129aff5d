/* carry.c: decides the settings of a machine. See setup.h.
 *
 * The folders are the only record of settings that were given with an option or added by hand. Such an edit is found by
 * comparing a folder's file with the settings that would be generated for its machine. */
#include "base/address.h"
#include "base/mem.h"
#include "setup/issuer.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define WHY_BYTES 4096

bool hf_setup_is_identity(const char *name)
{
    static const char *const names[] = {"id", "name", "peers", "join", "replaces"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* ---- generated settings -------------------------------------------------------------------------------- */

static void put(struct hf_setup_settings *out, const char *name, const char *value)
{
    char why[256];

    if (!hf_config_visit_value(name, value, hf_setup_put_line, out, why, sizeof why))
        hf_tool_error("warning: %s", why);
}

static void put_number(struct hf_setup_settings *out, const char *name, uint32_t number)
{
    char digits[16];

    snprintf(digits, sizeof digits, "%u", number);
    put(out, name, digits);
}

static void put_address(struct hf_setup_settings *out, const char *name, const char *host, uint64_t port)
{
    char address[HF_SETUP_ADDRESS_BYTES];

    hf_address_join(address, sizeof address, host, (unsigned)port);
    put(out, name, address);
}

/* A machine may resolve its own name to an address that others cannot reach (127.0.1.1 on Debian). It therefore listens
 * on all addresses, and advertises the name. */
static void put_listen(struct hf_setup_settings *out, const char *name, const char *advertise, const char *host,
                       uint64_t port)
{
    put_address(out, name, hf_setup_is_address(host) ? host : "*", port);
    if (advertise && !hf_setup_is_address(host))
        put_address(out, advertise, host, port);
}

/* The machines that form the cluster, or those through which the node joins it. */
static void put_peers(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_setup_settings *out)
{
    char address[HF_SETUP_ADDRESS_BYTES];
    struct hf_buf list = {0};

    for (uint32_t i = 0, n = 0; i < s->n && n < HF_MEMBERS_MAX; i++) {
        const struct hf_setup_machine *other = &s->machines[i];

        /* After a restore, any other machine could still be a member of the former cluster. The restored node names
         * itself, so that it does not start an empty cluster after the loss of its disk. */
        if (m->is_joining && !other->is_written && !(i == 0 && hf_setup_restores_on(s, other)))
            continue;
        hf_address_join(address, sizeof address, other->host, (unsigned)s->peer_port);
        if (n++ > 0)
            hf_buf_put_u8(&list, ',');
        if (!m->is_joining)
            hf_buf_printf(&list, "%u=", other->id);
        hf_buf_printf(&list, "%s", address);
    }
    hf_buf_put_u8(&list, 0);
    put(out, m->is_joining ? "join" : "peers", (const char *)list.data);
    hf_buf_free(&list);
}

static void put_identity(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_setup_settings *out)
{
    char name[HF_MEMBER_NAME_BYTES + 1];

    hf_setup_node_name(m, name);
    if (!m->is_joining)
        put_number(out, "id", m->id);
    if (m->is_joining || strcmp(m->name, name) == 0) /* otherwise its id is its name */
        put(out, "name", name);
    put_peers(s, m, out);
    /* The votes may have moved since the folders were written. A learner that names no member to replace takes over the
     * role of a stopped one with its name. */
    if (s->task == HF_SETUP_REPLACE && s->has_learners)
        put(out, HF_SETUP_LEARNER, "yes");
    else if (s->task == HF_SETUP_REPLACE && m->id != 0) /* if that id is gone, its name selects the member */
        put_number(out, "replaces", m->id);
    else if (s->task == HF_SETUP_REPLACE && s->processes == 0) /* otherwise the former node may have been idle */
        put(out, "replaces", m->name);
}

static void put_ports(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_setup_settings *out)
{
    put_listen(out, "peer-listen", "peer-advertise", m->host, s->peer_port);
    if (s->has_tls) {
        put_listen(out, "listen", NULL, m->host, 0); /* no port without TLS */
        put_listen(out, "tls-listen", NULL, m->host, s->port);
        put_address(out, "advertise", m->host, s->port);
        put(out, "tls-auth-clients", "no");
        put(out, "http-tls", "yes");
    } else {
        put_listen(out, "listen", "advertise", m->host, s->port);
    }
    put_listen(out, "http-listen", NULL, m->host, s->http_port);
    if (s->cluster_port != 0)
        put_listen(out, "cluster-listen", NULL, m->host, s->cluster_port);
    if (s->cluster_port != 0 && s->has_tls)
        put(out, "cluster-tls", "yes");
    if (s->kafka_port != 0)
        put_listen(out, "kafka-listen", NULL, m->host, s->kafka_port);
    if (s->kafka_port != 0 && s->has_tls)
        put(out, "kafka-tls", "yes");
    if (s->sql_port != 0)
        put_listen(out, "sql-listen", NULL, m->host, s->sql_port);
    if (s->sql_port != 0 && s->has_tls)
        put(out, "sql-tls", "yes");
    put(out, "tls-ca-cert-file", HF_SERVICE_CERTIFICATES "/ca.crt");
    put(out, "tls-cert-file", HF_SERVICE_CERTIFICATES "/node.crt");
    put(out, "tls-key-file", HF_SERVICE_CERTIFICATES "/node.key");
    put(out, "tls-replication", "yes");
}

/* ---- edits --------------------------------------------------------------------------------------------- */

static void find_edits(const struct hf_setup_settings *base, const struct hf_setup_settings *edited,
                       struct hf_setup_settings *out)
{
    for (const struct hf_setup_setting *x = edited->first; x; x = x->next)
        if (!hf_setup_is_identity(x->name) && !hf_setup_is_same(x, hf_setup_find(base, x->name)))
            hf_setup_put(out, x);
    for (const struct hf_setup_setting *x = base->first; x; x = x->next)
        if (!hf_setup_is_identity(x->name) && !hf_setup_find(edited, x->name))
            hf_setup_put(out, &(struct hf_setup_setting){.name = x->name});
}

static bool attach_files(const char *folder, struct hf_setup_settings *edits, char *why, size_t why_size)
{
    int rc = 0;

    for (struct hf_setup_setting *x = edits->first; x && (rc == 0 || rc == HF_E_NOENT); x = x->next) {
        char *path = hf_setup_file_name(x) ? hf_asprintf("%s/%s", folder, hf_setup_file_name(x)) : NULL;

        rc = path ? hf_setup_attach(x, path, why, why_size) : 0;
        hf_free(path);
    }
    return rc == 0 || rc == HF_E_NOENT;
}

static bool read_folder(struct hf_setup *s, const struct hf_setup_machine *m, char *why, size_t why_size)
{
    char *folder = hf_asprintf("%s/%s", s->dir, m->name), *path = hf_asprintf("%s/holdfast.conf", folder);
    struct hf_setup_settings base = {0}, edited = {0};
    int rc = hf_setup_read_settings(path, &edited, why, why_size);

    /* An editor or a shell may have truncated it, and a copy would then listen nowhere. */
    if (rc == 0 && !hf_setup_find(&edited, "peer-listen")) {
        snprintf(why, why_size, "%s lacks peer-listen: restore that file, or delete it", path);
        rc = HF_E_INVALID;
    }
    if (rc == 0) {
        struct hf_setup_known *k = &s->known[s->n_known++];

        k->machine = *m;
        put_ports(s, m, &base);
        if (s->has_learners && hf_setup_find(&edited, HF_SETUP_LEARNER)) /* the role is not inherited */
            put(&base, HF_SETUP_LEARNER, "yes");
        find_edits(&base, &edited, &k->edits);
        rc = attach_files(folder, &k->edits, why, why_size) ? 0 : HF_E_INVALID;
    }
    hf_setup_free_settings(&base);
    hf_setup_free_settings(&edited);
    hf_free(folder);
    hf_free(path);
    return rc == 0 || rc == HF_E_NOENT;
}

/* Blanks around the password are part of it only if all machines have them too, as after --password. */
static bool is_password_in_use(const struct hf_setup *s)
{
    for (uint32_t i = 0; i < s->n_known; i++) {
        const struct hf_setup_setting *x = hf_setup_find(&s->known[i].edits, "requirepass");

        if (!x || !x->value || strcmp(x->value, s->password) != 0)
            return false;
    }
    return s->n_known != 0;
}

bool hf_setup_read_known(struct hf_setup *s)
{
    char why[WHY_BYTES];

    for (uint32_t i = 0; i < s->n; i++)
        if (!read_folder(s, &s->machines[i], why, sizeof why))
            return hf_tool_fail(false, "%s", why);
    if (!is_password_in_use(s))
        hf_setup_trim_password(s->password);
    if (s->n_known == 0)
        hf_buf_printf(&s->warnings, "holdfast: warning: %s has no machine's holdfast.conf, so no settings were kept\n",
                      s->dir);
    return true;
}

static bool has_host(const char *address, const char *host)
{
    char own[HF_HOST_MAX];
    uint16_t port;

    return hf_address_split(address, own, &port) && strcasecmp(own, host) == 0;
}

/* Copies the edits of a known machine, and replaces its address with that of m. */
static void move_edits(const struct hf_setup_known *k, const struct hf_setup_machine *m, struct hf_setup_settings *out)
{
    for (const struct hf_setup_setting *x = k->edits.first; x; x = x->next) {
        hf_setup_put(out, x);
        if (!x->text || !x->is_address || !has_host(x->value, k->machine.host))
            continue;
        if (x->is_listen)
            put_listen(out, x->name, NULL, m->host, (uint64_t)hf_address_port(x->value));
        else
            put_address(out, x->name, m->host, (uint64_t)hf_address_port(x->value));
    }
}

static bool has_same_file(const struct hf_setup_setting *a, const struct hf_setup_setting *b)
{
    return a->has_file && b->has_file && hf_slice_eq(hf_buf_slice(&a->file), hf_buf_slice(&b->file));
}

/* Whether the value is an address that may belong to another machine. */
static bool is_elsewhere(const struct hf_setup_setting *x, const struct hf_setup_machine *m)
{
    return x->text && x->is_address && *x->value && !has_host(x->value, m->host) && !hf_address_is_any(x->value) &&
           !hf_address_is_loopback(x->value);
}

/* Takes a setting if most machines have it and none has another value. A minority may lack it because an earlier
 * release did not copy it. */
static void take_if_common(struct hf_setup *s, const struct hf_setup_machine *m, const struct hf_setup_settings *lists,
                           const struct hf_setup_setting *x, struct hf_setup_settings *out)
{
    uint32_t n_same = 0, n_other = 0, n_same_file = 0;

    for (uint32_t i = 0; i < s->n_known; i++) {
        const struct hf_setup_setting *y = hf_setup_find(&lists[i], x->name);

        n_same += y && hf_setup_is_same(x, y);
        n_other += y && !hf_setup_is_same(x, y);
        n_same_file += y && has_same_file(x, y);
    }
    if (n_other == 0 && 2 * n_same > s->n_known && !(n_same == 1 && is_elsewhere(x, m)))
        hf_setup_put(out, x)->has_file = n_same_file == n_same;
    else if (!hf_setup_find(&s->given, x->name) && !(*s->password && strcmp(x->name, "requirepass") == 0))
        hf_buf_printf(&s->warnings,
                      "holdfast: warning: %s was not copied, because it differs between the machines: check "
                      "%s/%s/holdfast.conf\n",
                      x->name, s->dir, m->name);
}

static void find_common_edits(struct hf_setup *s, const struct hf_setup_machine *m, struct hf_setup_settings *out)
{
    struct hf_setup_settings lists[HF_SETUP_MACHINES_MAX] = {{0}}, all = {0};

    for (uint32_t i = 0; i < s->n_known; i++) {
        move_edits(&s->known[i], m, &lists[i]);
        move_edits(&s->known[i], m, &all);
    }
    for (const struct hf_setup_setting *x = all.first; x; x = x->next)
        take_if_common(s, m, lists, x, out);
    for (uint32_t i = 0; i < s->n_known; i++)
        hf_setup_free_settings(&lists[i]);
    hf_setup_free_settings(&all);
}

/* The machine at the same address, or else the one that m replaces. */
static const struct hf_setup_known *predecessor(const struct hf_setup *s, const struct hf_setup_machine *m)
{
    for (uint32_t i = 0; i < s->n_known; i++)
        if (strcasecmp(s->known[i].machine.host, m->host) == 0)
            return &s->known[i];
    for (uint32_t i = 0; i < s->n_known; i++)
        if (strcmp(s->known[i].machine.name, m->name) == 0)
            return &s->known[i];
    return NULL;
}

static void warn_of_files(struct hf_setup *s, const struct hf_setup_machine *m, const struct hf_setup_settings *edits)
{
    for (const struct hf_setup_setting *x = edits->first; x; x = x->next) {
        bool is_read = strstr(x->name, "-credentials") || (strstr(x->name, "file") && strcmp(x->name, "log-file") != 0);

        if (x->text && is_read && *x->value == '/' && !x->has_file)
            hf_buf_printf(&s->warnings, "holdfast: warning: %s needs the file %s (%s): copy it to that machine first\n",
                          m->host, x->value, x->name);
    }
}

/* The advertised addresses, and the collector of traces, are production's. */
static void isolate(const struct hf_setup_machine *m, struct hf_setup_settings *settings)
{
    for (const struct hf_setup_setting *x = settings->first; x; x = x->next) {
        if (strstr(x->name, "advertise") || strstr(x->name, "otlp-"))
            hf_setup_put(settings, &(struct hf_setup_setting){.name = x->name});
        else if (x->text && x->is_listen && *x->value && !hf_address_is_loopback(x->value))
            put_address(settings, x->name, m->host, (uint64_t)hf_address_port(x->value));
    }
}

void hf_setup_settings_of(struct hf_setup *s, const struct hf_setup_machine *m, const char *domain,
                          struct hf_setup_settings *out, struct hf_setup_settings *former)
{
    const struct hf_setup_known *k = predecessor(s, m);
    struct hf_setup_settings edits = {0};

    if (s->names_zones)
        put(&s->given, "zone", m->name);
    if (k) {
        move_edits(k, m, &edits);
        put_ports(s, &k->machine, former);
    } else {
        find_common_edits(s, m, &edits);
    }
    for (const struct hf_setup_setting *x = s->given.first; x; x = x->next)
        hf_setup_put(&edits, x);
    if (!k || strcasecmp(k->machine.host, m->host) != 0)
        warn_of_files(s, m, &edits);

    out->heading =
        hf_asprintf("# %s at %s. All settings: man holdfast.conf, or holdfastd --print-config", m->name, m->host);
    put_identity(s, m, out);
    put_ports(s, m, out);
    for (const struct hf_setup_setting *x = edits.first; x; x = x->next)
        hf_setup_put(out, x);
    if (*s->password) /* older folders may have an earlier one */
        put(out, "requirepass", s->password);
    else if (!hf_setup_find(out, "protected-mode")) /* --no-password asks for an open cluster */
        put(out, "protected-mode", "no");
    if (strcmp(domain, HF_DOMAIN_DEFAULT) != 0)
        put(out, "tls-peer-domain", domain);
    if (s->task == HF_SETUP_DRILL)
        isolate(m, out);
    hf_setup_free_settings(&edits);
}

/* ---- on a machine -------------------------------------------------------------------------------------- */

static void merge_edit(const struct hf_setup_settings *base, const struct hf_setup_setting *x,
                       struct hf_setup_settings *next)
{
    const struct hf_setup_setting *y = hf_setup_find(next, x->name);

    if (hf_setup_is_same(x, y))
        return;
    if (hf_setup_is_same(y, hf_setup_find(base, x->name))) {
        hf_setup_put(next, x);
        hf_tool_error("%s is kept as it was on this machine", x->name);
    } else {
        hf_tool_error("warning: %s replaces the value that was set on this machine", x->name);
    }
}

int hf_setup_merge(const char *base_path, const char *present_path, const char *next_path)
{
    struct hf_setup_settings base = {0}, present = {0}, next = {0}, edits = {0};
    struct hf_buf text = {0};
    char why[WHY_BYTES];
    int code = HF_TOOL_OK;

    if (hf_setup_read_settings(next_path, &next, why, sizeof why) != 0)
        code = hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    else if (strcmp(next_path, "holdfast.conf") == 0 && hf_file_exists("install") && !hf_setup_keep_newer())
        code = HF_TOOL_FAILED;
    else if (hf_setup_read_settings(base_path, &base, why, sizeof why) != 0 ||
             hf_setup_read_settings(present_path, &present, why, sizeof why) != 0)
        hf_tool_error("warning: no settings of this machine are kept: %s", why);
    else if (hf_setup_find(&present, "peer-listen")) /* otherwise the node was not using them */
        find_edits(&base, &present, &edits);
    for (const struct hf_setup_setting *x = edits.first; x; x = x->next)
        merge_edit(&base, x, &next);
    hf_setup_print_settings(&next, &text);
    if (code == HF_TOOL_OK && (fwrite(text.data, 1, text.len, stdout) != text.len || fflush(stdout) != 0))
        code = hf_tool_fail(HF_TOOL_FAILED, "cannot write the settings");
    hf_buf_free(&text);
    hf_setup_free_settings(&base);
    hf_setup_free_settings(&present);
    hf_setup_free_settings(&next);
    hf_setup_free_settings(&edits);
    return code;
}
