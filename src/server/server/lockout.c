/* lockout.c: see lockout.h. Passwords, users and tenants are in the state, and the database of a running node must not
 * be opened, so the check asks that node. It sends no secret. */
#include "server/lockout.h"

#include "base/address.h"
#include "datadir/identity.h"
#include "entry/level.h"
#include "tls/probe.h"

#include <stdio.h>
#include <string.h>

#define ANSWER_S 3u

#define SET_PASSWORD "Give the clients a password, and set it with CONFIG SET cluster-requirepass"
#define STRANGERS    "that connect from other machines without a password or a certificate"

enum root { ROOT_UNKNOWN, ROOT_OPEN, ROOT_CLOSED }; /* closed: `default` has a password */

struct finding {
    bool has_answered;
    bool is_open; /* other machines can connect without a password or a certificate, as any user */
    bool has_tenants;
    enum root root;
};

/* ---- the running node ---- */

/* The settings may be meant for another machine, which must not be asked. */
static bool is_own_address(const char *address)
{
    char any_port[HF_CONFIG_LISTEN_BYTES];
    struct hf_listen_sockets sockets;

    hf_address_with_port(any_port, sizeof any_port, address, 0);
    if (hf_listen_open(any_port, 1, &sockets) != 0)
        return false;
    for (size_t i = 0; i < sockets.n; i++)
        hf_listen_close(sockets.fd[i]);
    return true;
}

/* Returns all that node `index` of `processes` sends at this port, as a string in `out`. */
static const char *ask(const struct hf_config *c, const char *listen, unsigned index, bool is_tls, const char *request,
                       struct hf_buf *out)
{
    char address[HF_CONFIG_LISTEN_BYTES];
    bool has_client_file = *c->tls_client_cert_file != 0;
    struct hf_probe probe = {.address = address,
                             .limit_s = ANSWER_S,
                             .is_tls = is_tls,
                             .cert_file = has_client_file ? c->tls_client_cert_file : c->tls_cert_file,
                             .key_file = has_client_file ? c->tls_client_key_file : c->tls_key_file,
                             .key_password = has_client_file ? c->tls_client_key_pass : c->tls_key_pass};

    if (hf_address_port(listen) <= 0 || !is_own_address(listen))
        return "";
    hf_address_with_port(address, sizeof address, hf_address_is_any(listen) ? "127.0.0.1" : listen,
                         (unsigned)hf_address_port(listen) + index);
    out->len = 0;
    hf_probe_send(&probe, request, out);
    hf_buf_put_u8(out, 0);
    return (const char *)out->data;
}

static enum root ask_root(const struct hf_config *c, unsigned index, struct hf_buf *scratch)
{
    char address[HF_CONFIG_LISTEN_BYTES];
    const char *reply;
    bool is_tls;

    hf_config_plain_address(c, address, sizeof address);
    is_tls = hf_address_port(address) <= 0;
    if (is_tls)
        hf_config_tls_address(c, address, sizeof address);
    reply = ask(c, address, index, is_tls, "ACL WHOAMI\r\nQUIT\r\n", scratch);
    if (strstr(reply, "\r\ndefault\r\n") || strstr(reply, "-NOPERM User default "))
        return ROOT_OPEN;
    return strstr(reply, "-NOAUTH ") ? ROOT_CLOSED : ROOT_UNKNOWN;
}

/* An idle node does not know the users. One that has protected mode lacks the gauge of open ports. */
static struct finding ask_node(const struct hf_config *c, unsigned index)
{
    struct hf_buf scratch = {0};
    const char *metrics = ask(c, c->http_listen, index, c->http_tls, "GET /metrics HTTP/1.0\r\n\r\n", &scratch);
    struct finding f = {.has_answered = strstr(metrics, "\nholdfast_idle 0") != NULL};

    if (strstr(metrics, "\nholdfast_client_ports_open ")) {
        f.is_open = strstr(metrics, "\nholdfast_client_ports_open 1") != NULL;
        f.has_tenants = strstr(metrics, "\nholdfast_tenants ") && !strstr(metrics, "\nholdfast_tenants 0");
        f.root = ask_root(c, index, &scratch);
    }
    hf_buf_free(&scratch);
    return f;
}

/* ---- the verdict ---- */

/* Whoever has set protected-mode knows its effect. */
static bool becomes_protected(const struct hf_config *c)
{
    return hf_config_is_default(c, "protected-mode") && hf_config_is_exposed(c, true);
}

/* Returns who would be refused and the remedies, or NULL. */
static const char *find_lockout(const struct hf_config *c, const struct finding *f, bool gets_password)
{
    bool is_refused = f->is_open && becomes_protected(c);

    if (is_refused && f->root == ROOT_CLOSED)
        return "the users with the rule nopass (see ACL LIST) " STRANGERS ". Give them passwords with ACL SETUSER. Or "
               "add the setting protected-mode no if everyone who can reach the ports is trusted, or protected-mode "
               "yes if these users connect only to a loopback address";
    if (gets_password)
        return NULL;
    if (f->has_tenants && (is_refused || (f->root == ROOT_OPEN && hf_config_is_exposed(c, false))))
        return "clients that connect from other machines as the user default without a password, even with "
               "protected-mode no or a certificate, because the cluster has tenants. " SET_PASSWORD;
    if (is_refused)
        return "clients " STRANGERS ". " SET_PASSWORD ". Or add the setting protected-mode no if everyone who can "
               "reach the ports is trusted";
    return NULL;
}

/* Protected mode came with the release of that level. */
static bool is_before_upgrade(const struct hf_config *c, struct hf_fs *fs)
{
    struct hf_identity id;
    char why[256];

    return hf_identity_load(fs, c->dir, &id, why, sizeof why) == 0 && id.level != 0 && id.level < HF_LEVEL_ONE_PASSWORD;
}

static void warn(const struct hf_config *c, const struct finding *all, bool is_upgrade)
{
    bool has_password = hf_config_wants_password(c) || all->root == ROOT_CLOSED;

    if (!has_password && !all->has_answered && becomes_protected(c))
        fprintf(stderr, "holdfastd: warning: no running node can be asked whether the cluster has a password. If it "
                        "has none, clients " STRANGERS " are refused: set a password, or protected-mode no\n");
    if (!has_password && all->root == ROOT_UNKNOWN && hf_config_is_exposed(c, false) &&
        (all->has_tenants || (is_upgrade && !all->has_answered)))
        fprintf(stderr, "holdfastd: warning: if the cluster has tenants, other machines cannot connect as the user "
                        "default without a password, even with protected-mode no or a certificate\n");
    if (is_upgrade && *c->http_listen && (has_password || all->root == ROOT_UNKNOWN))
        fprintf(stderr,
                "holdfastd: warning: %s the cluster has a password, Prometheus needs a login for the series with names "
                "of tenants, users, databases, topics and groups (docs/operate/monitoring.md)\n",
                has_password ? "because" : "if");
}

bool hf_lockout_check(const struct hf_config *c, struct hf_fs *fs, char *why, size_t why_size)
{
    bool is_upgrade = is_before_upgrade(c, fs);
    unsigned n = c->process < 0 ? (unsigned)c->processes : 1;
    struct finding all = {0};

    if (!is_upgrade && !hf_config_is_exposed(c, false))
        return true;
    for (unsigned i = 0; i < n; i++) {
        struct finding f = ask_node(c, i);
        /* A password that the first node already has may be its own, from CONFIG SET. */
        const char *lockout = find_lockout(c, &f, hf_config_wants_password(c) && all.root != ROOT_CLOSED);

        if (lockout != NULL) {
            snprintf(why, why_size, "after a restart, this release would refuse %s (docs/operate/upgrading.md)",
                     lockout);
            return false;
        }
        all.has_answered |= f.has_answered;
        all.has_tenants |= f.has_tenants;
        all.root = f.root > all.root ? f.root : all.root;
    }
    warn(c, &all, is_upgrade);
    return true;
}
