/* scrape.c: see scrape.h. A request sees the names if a client with its address and its login may run HF.TOP METRICS.
 * HF.TOP shows such names too, and has no argument METRICS, so the rule +hf.top|metrics grants nothing else. Earlier
 * releases accept that rule. */
#include "server/scrape.h"

#include "base/base64.h"
#include "client/lone.h"
#include "http/http.h"
#include "ui/guard.h"

#include <string.h>

static bool has_port_for_certificates(const struct hf_config *c)
{
    char tls[HF_CONFIG_LISTEN_BYTES];

    hf_config_tls_address(c, tls, sizeof tls);
    return strcmp(c->tls_auth_clients, "yes") == 0 &&
           (*tls || (*c->cluster_listen && c->cluster_tls) || (*c->kafka_listen && c->kafka_tls) ||
            (*c->kafka_second_listen && c->kafka_second_tls) || (*c->sql_listen && c->sql_tls));
}

/* The HTTP port cannot request a certificate, so a password takes its place. The client of a proxy, and a web site that
 * reaches this port by DNS rebinding, are not near. */
static bool must_have_password(const struct hf_server *s, const struct hf_admin_request *r)
{
    const struct hf_ui_guard *guard = hf_ui_guard(s->ui);

    return guard->rules.needs_certificate ||
           (!hf_ui_guard_is_near(guard, r) && (s->clients->config.is_protected || hf_clients_guard_root(s->clients) ||
                                               has_port_for_certificates(&s->config)));
}

/* The login points into `text`. */
static bool read_login(struct hf_slice credentials, struct hf_buf *text, struct hf_lone_request *out)
{
    if (!hf_base64_decode(text, credentials) || text->len == 0)
        return false;
    out->password = hf_buf_slice(text);
    out->user = hf_http_cut(&out->password, ':');
    return out->user.len < text->len;
}

/* The limit on wrong passwords is that of the page, so that the port has only one. */
static enum hf_admin_access log_in(struct hf_server *s, const struct hf_admin_request *r,
                                   const struct hf_lone_request *request)
{
    struct hf_ui_guard *guard = hf_ui_guard(s->ui);
    enum hf_lone_verdict verdict;

    if (guard->rules.needs_tls && !r->is_encrypted)
        return HF_ADMIN_NEEDS_TLS;
    if (!hf_ui_guard_may_try(guard, r->address, s->env->boot_ms(s->env)))
        return HF_ADMIN_TOO_MANY_LOGINS;
    verdict = hf_lone_judge(s->clients, request);
    if (verdict == HF_LONE_WRONG_LOGIN)
        return HF_ADMIN_WRONG_LOGIN;
    if (verdict != HF_LONE_IN_DOUBT) /* which is no error, because the alerts on a node in trouble need its metrics */
        hf_ui_guard_was_right(guard, r->address);
    return verdict == HF_LONE_ALLOWED  ? HF_ADMIN_NAMES
           : verdict == HF_LONE_DENIED ? HF_ADMIN_DENIED
                                       : HF_ADMIN_NO_NAMES;
}

enum hf_admin_access hf_scrape_access(void *data, const struct hf_admin_request *r)
{
    struct hf_server *s = data;
    struct hf_slice words[] = {hf_slice_str("HF.TOP"), hf_slice_str("METRICS")};
    struct hf_lone_request request = {.address = r->address,
                                      .own_address = s->config.http_listen,
                                      .must_have_password = must_have_password(s, r),
                                      .words = {words, 2}};
    struct hf_slice credentials = hf_slice_str(r->authorization != NULL ? r->authorization : "");
    struct hf_buf login = {0};
    enum hf_admin_access access;

    if (r->authorization == NULL)
        return hf_lone_judge(s->clients, &request) == HF_LONE_ALLOWED ? HF_ADMIN_NAMES : HF_ADMIN_NO_NAMES;
    /* Prometheus in Kubernetes often sends every target a token, so that is no error. But it may also be a tenant's,
     * which must not become `default`. */
    if (!hf_slice_is(hf_http_cut(&credentials, ' '), "Basic"))
        return HF_ADMIN_NO_NAMES;
    access = read_login(credentials, &login, &request) ? log_in(s, r, &request) : HF_ADMIN_WRONG_LOGIN;
    hf_buf_free(&login);
    return access;
}
