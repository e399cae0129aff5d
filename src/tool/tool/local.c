/* local.c: finds the node that the service runs on this machine, and the credentials for it, in the node's own
 * settings. See tools.h. */
#include "tool/local.h"

#include "base/address.h"
#include "base/log.h"
#include "base/mem.h"
#include "tool/tools.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WHY_BYTES 1024

/* Reads the file as the service does: without the caller's variables. */
static bool load_file(struct hf_config *c, const char *path, char *why, size_t why_size)
{
    static char program[] = "holdfastd", dir[] = "--dir=" HF_SERVICE_DATA;
    char *words[] = {program, hf_asprintf("--config=%s", path), dir}, *no_variables[] = {NULL}, **variables = environ;
    enum hf_config_want want;
    bool ok;

    environ = no_variables;
    ok = hf_config_load(c, 3, words, &want, why, why_size) == 0;
    environ = variables;
    hf_free(words[1]);
    return ok;
}

/* Includes the changes of CONFIG SET. */
static bool load_settings(struct hf_config *c, char *why, size_t why_size)
{
    bool ok = load_file(c, HF_SERVICE_SETTINGS, why, why_size);
    struct hf_fs fs;

    hf_log_silence(true);
    hf_uv_fs_init(&fs);
    if (ok && access(HF_SERVICE_DATA "/settings", R_OK) == 0 && hf_config_load_settings(c, &fs, why, why_size) != 0) {
        hf_config_free(c);
        ok = false;
    }
    hf_log_silence(false);
    return ok;
}

const struct hf_config *hf_tool_local_settings(void)
{
    static struct hf_config config;
    static bool is_loaded;
    const char *named = getenv("HOLDFAST_CONFIG"), *path = named && *named ? named : HF_SERVICE_SETTINGS;
    char why[WHY_BYTES];

    if (!is_loaded && access(path, R_OK) == 0)
        is_loaded = load_file(&config, path, why, sizeof why);
    return is_loaded ? &config : NULL;
}

/* Whether a node that listens on this address is reached at the default one. */
static bool includes_default(const char *listen)
{
    return strcmp(listen, HF_TOOL_SERVER_DEFAULT) == 0 || strcmp(listen, "localhost:" HF_TOOL_PORT_DEFAULT) == 0 ||
           (hf_address_is_any(listen) && hf_address_port(listen) == hf_address_port(HF_TOOL_SERVER_DEFAULT));
}

static void choose_server(struct hf_tool *tool, const struct hf_config *c, const char *listen)
{
    const char *server = listen;

    if (includes_default(listen))
        server = HF_TOOL_SERVER_DEFAULT;
    else if (hf_address_is_any(listen))
        server = NULL;
    /* A certificate of another authority has the node's public name, but no loopback address. */
    if (tool->local.has_tls && hf_address_is_any(listen) && hf_address_port(c->advertise) == hf_address_port(listen))
        server = c->advertise;
    if (server)
        snprintf(tool->servers[0], sizeof tool->servers[0], "%.270s", server);
    else
        snprintf(tool->servers[0], sizeof tool->servers[0], HF_TOOL_HOST_DEFAULT ":%d", hf_address_port(listen));
}

/* Fills in what neither an option nor a variable has given. */
static void adopt_credentials(struct hf_tool *tool, const struct hf_config *c)
{
    bool has_client_file = *c->tls_client_cert_file != 0;
    const char *key = has_client_file ? c->tls_client_key_file : c->tls_key_file;

    if (!tool->password && !tool->user && *c->requirepass) {
        tool->password = c->requirepass;
        tool->local.has_password = true;
    }
    if (!tool->is_secure)
        return;
    if (!tool->ca_file && access(c->tls_ca_file, R_OK) == 0) {
        tool->ca_file = c->tls_ca_file;
        tool->local.has_authority = true;
    }
    if (!tool->cert_file && strcmp(c->tls_auth_clients, "yes") == 0 && access(key, R_OK) == 0) {
        tool->cert_file = has_client_file ? c->tls_client_cert_file : c->tls_cert_file;
        tool->key_file = key;
        tool->local.key_password = has_client_file ? c->tls_client_key_pass : c->tls_key_pass;
        tool->local.has_certificate = true;
    }
}

void hf_tool_use_local_node(struct hf_tool *tool)
{
    static struct hf_config config; /* the tool points into it */
    char plain[HF_CONFIG_LISTEN_BYTES], secure[HF_CONFIG_LISTEN_BYTES], why[WHY_BYTES];
    bool is_denied = access(HF_SERVICE_SETTINGS, R_OK) != 0, is_secure = tool->is_secure;
    const char *listen;

    if (is_denied && errno != EACCES)
        return;
    if (is_denied || !load_settings(&config, why, sizeof why)) {
        if (!hf_tool_is_default_in_use(tool, 0))
            hf_tool_error("cannot look up the node of this machine: %s",
                          is_denied ? "no permission to read " HF_SERVICE_SETTINGS "; use sudo, or --server" : why);
        return;
    }
    hf_config_plain_address(&config, plain, sizeof plain);
    hf_config_tls_address(&config, secure, sizeof secure);
    /* The other members are reached at their advertised addresses, and all connections are of one kind. */
    if (!tool->is_tls_given)
        is_secure =
            *secure &&
            (!*plain || (hf_address_port(config.advertise) == hf_address_port(secure) && !includes_default(plain)));
    listen = (is_secure && *secure) || !*plain ? secure : plain;
    if (hf_address_port(listen) <= 0)
        return;
    /* A command for a cluster of `holdfast dev` must never reach the service instead. */
    if (!includes_default(plain) && !includes_default(secure) &&
        hf_tool_is_default_in_use(tool, hf_address_port(listen))) {
        hf_tool_error("using the cluster at %s, not the node of %s at %s", HF_TOOL_SERVER_DEFAULT, HF_SERVICE_SETTINGS,
                      listen);
        return;
    }
    tool->local.has_tls = is_secure && !tool->is_secure;
    tool->is_secure = is_secure;
    choose_server(tool, &config, listen);
    adopt_credentials(tool, &config);
}

bool hf_tool_has_local_credentials(const struct hf_tool *tool)
{
    return tool->local.has_password || tool->local.has_authority || tool->local.has_certificate;
}

void hf_tool_change_server(struct hf_tool *tool, const char *server)
{
    snprintf(tool->servers[0], sizeof tool->servers[0], "%s", server);
    tool->n_servers = 1;
    tool->is_default = false;
    tool->client.n_learned = tool->client.current = 0;
    tool->client.cluster[0] = 0;
    if (tool->local.has_password)
        tool->password = NULL;
    if (tool->local.has_tls)
        tool->is_secure = false;
    if (tool->local.has_authority)
        tool->ca_file = NULL;
    if (tool->local.has_certificate)
        tool->cert_file = tool->key_file = NULL;
    tool->local = (struct hf_tool_local){0};
}
