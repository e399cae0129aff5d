/* site.c: see site.h. A client of the page comes over a pair of sockets, as others come over the network, so that all
 * that holds for clients holds for it: passwords, rights, limits, the audit log. */
#include "server/site.h"

#include "base/assert.h"
#include "base/mem.h"
#include "redis/net.h"
#include "uv/uv_env.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

struct hf_site {
    struct hf_env *env;
    const struct hf_config *config;
    struct hf_net *net; /* NULL: closed */
    struct hf_ui *ui;
    struct hf_ui_rules rules;
};

struct arrival {
    struct hf_site *site;
    int fd;
    bool is_near;
    char address[HF_ADMIN_ADDRESS_BYTES];
};

static void on_arrival(void *arg)
{
    struct arrival *a = arg;
    struct hf_site *site = a->site;
    struct hf_net_arrival how = {.address = a->address,
                                 .own_address = site->config->http_listen,
                                 .program = "holdfast-ui",
                                 .must_have_password = !a->is_near};

    if (site->net != NULL)
        hf_net_take(site->net, hf_uv_adopt(site->env, a->fd, &hf_stream_ignored, NULL), &how);
    else
        close(a->fd);
    hf_free(a);
}

static void take(void *data, int fd, const char *address, bool is_near)
{
    struct hf_site *site = data;
    struct arrival *a = hf_calloc(1, sizeof *a);

    a->site = site;
    a->fd = fd;
    a->is_near = is_near;
    snprintf(a->address, sizeof a->address, "%s", address);
    hf_uv_call(site->env, on_arrival, a);
}

static void fill_random(void *data, uint8_t *out, size_t n)
{
    (void)data;
    HF_ASSERT(n <= 256); /* so much comes whole */
    if (getrandom(out, n, 0) != (ssize_t)n)
        hf_fatal("the kernel gives no random bytes");
}

static void put_name(struct hf_ui_rules *rules, unsigned at, const char *address)
{
    uint16_t port;

    if (!hf_address_split(address, rules->names[at], &port))
        rules->names[at][0] = 0;
}

static struct hf_ui_rules find_rules(const struct hf_config *c)
{
    bool is_cluster_plain = *c->cluster_listen && !c->cluster_tls;
    struct hf_ui_rules rules;
    char plain[HF_CONFIG_LISTEN_BYTES];

    memset(&rules, 0, sizeof rules);
    hf_config_plain_address(c, plain, sizeof plain);
    rules.is_on = c->ui;
    rules.needs_tls = !*plain && !is_cluster_plain;
    rules.needs_certificate = rules.needs_tls && strcmp(c->tls_auth_clients, "yes") == 0;
    put_name(&rules, 0, c->http_listen);
    put_name(&rules, 1, c->advertise);
    put_name(&rules, 2, c->listen);
    put_name(&rules, 3, c->peer_advertise);
    return rules;
}

int hf_site_open(struct hf_env *env, const struct hf_config *config, struct hf_net *net, struct hf_site **out)
{
    struct hf_site *site = hf_calloc(1, sizeof *site);
    struct hf_ui_node node = {.data = site, .take = take, .fill_random = fill_random};
    int rc;

    site->env = env;
    site->config = config;
    site->net = net;
    site->rules = find_rules(config);
    rc = hf_ui_open(&node, &site->rules, &site->ui);
    if (rc < 0)
        hf_free(site);
    else
        *out = site;
    return rc;
}

const struct hf_admin_site *hf_site_pages(const struct hf_site *site)
{
    return hf_ui_site(site->ui);
}

void hf_site_look(struct hf_site *site)
{
    struct hf_ui_rules rules;

    if (site == NULL)
        return;
    rules = find_rules(site->config);
    if (memcmp(&rules, &site->rules, sizeof rules) == 0)
        return;
    site->rules = rules;
    hf_ui_set_rules(site->ui, &rules);
}

void hf_site_end(struct hf_site *site)
{
    if (site != NULL)
        site->net = NULL;
}

void hf_site_stop(struct hf_site *site)
{
    if (site != NULL)
        hf_ui_stop(site->ui);
}

void hf_site_close(struct hf_site *site)
{
    if (site == NULL)
        return;
    hf_ui_close(site->ui);
    hf_free(site);
}
