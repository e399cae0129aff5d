/* options.c: the options that all subcommands take. Short ones mean what they mean to redis-cli. See tools.h. */
#include "base/util.h"
#include "tool/tools.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

const char hf_tool_options_help[] =
    "      --server HOST:PORT      a node to ask; several, behind each other or with commas between them, are tried\n"
    "                              in turn (or the environment variable HOLDFAST_SERVER). Without any:\n"
    "                              " HF_TOOL_SERVER_DEFAULT " or another node of its cluster on this machine, else\n"
    "                              the node of " HF_SERVICE_SETTINGS " with its password and certificates\n"
    "  -h HOST, -p PORT            the same for one node; either may be left out\n"
    "  -a, --password TEXT         for AUTH (or the environment variables HOLDFAST_PASSWORD, REDISCLI_AUTH)\n"
    "      --user NAME, --askpass  for AUTH with a user; type the password instead\n"
    "  -u redis://USER:PASSWORD@HOST:PORT   all of this in one; rediss:// is with TLS\n"
    "      --tls                   connect with TLS (or the environment variable HOLDFAST_TLS=yes)\n"
    "      --cacert FILE           certificates that are believed (HOLDFAST_CACERT); without it, the system's\n"
    "      --cert FILE, --key FILE certificate and key to show (HOLDFAST_CERT, HOLDFAST_KEY)\n"
    "      --sni NAME              the name that the server's certificate must have, if it is not that of the server\n"
    "      --insecure              believe any certificate\n"
    "      --timeout MS            longest wait for an answer (30000)\n"
    "      --json                  print JSON\n"
    "      --help                  print this, as does -h alone\n";

bool hf_tool_split_server(const char *server, char *host, size_t host_size, int *port)
{
    const char *colon = strrchr(server, ':');
    size_t n = colon ? (size_t)(colon - server) : 0;
    int64_t value;

    if (!colon || !hf_parse_int64(hf_slice_str(colon + 1), &value) || value < 1 || value > 65535 || n >= host_size)
        return false;
    if (n >= 2 && server[0] == '[' && server[n - 1] == ']') {
        server++;
        n -= 2;
    }
    memcpy(host, server, n);
    host[n] = 0;
    *port = (int)value;
    return n > 0;
}

static bool is_server(const char *server)
{
    char host[HF_TOOL_SERVER_SIZE];
    int port;

    return hf_tool_split_server(server, host, sizeof host, &port);
}

/* Adds the servers of a list with commas or blanks between them. False: said on stderr what is wrong with `origin`. */
static bool add_servers(struct hf_tool *tool, const char *list, const char *origin)
{
    static const char separators[] = ", \t\r\n";
    uint32_t n_before = tool->n_servers;

    for (const char *p = list + strspn(list, separators); *p; p += strspn(p, separators)) {
        size_t n = strcspn(p, separators);
        char *server;

        if (tool->n_servers == HF_TOOL_SERVERS_MAX) {
            fprintf(stderr, "holdfast: at most %d servers\n", HF_TOOL_SERVERS_MAX);
            return false;
        }
        server = tool->servers[tool->n_servers];
        if (n < HF_TOOL_SERVER_SIZE)
            snprintf(server, HF_TOOL_SERVER_SIZE, "%.*s", (int)n, p);
        if (n >= HF_TOOL_SERVER_SIZE || !is_server(server)) {
            fprintf(stderr, "holdfast: %s must be HOST:PORT, not '%.*s'\n", origin, (int)n, p);
            return false;
        }
        tool->n_servers++;
        p += n;
    }
    if (tool->n_servers == n_before)
        fprintf(stderr, "holdfast: %s must be HOST:PORT, not '%s'\n", origin, list);
    return tool->n_servers > n_before;
}

static const char *take_value(int argc, char **argv, int *i)
{
    const char *equals = argv[*i][1] == '-' ? strchr(argv[*i], '=') : NULL;

    if (equals)
        return equals + 1;
    if (*i + 1 < argc)
        return argv[++*i];
    fprintf(stderr, "holdfast: %s needs a value\n", argv[*i]);
    return NULL;
}

static bool is_port(const char *text)
{
    int64_t port;

    return hf_parse_int64(hf_slice_str(text), &port) && port >= 1 && port <= 65535;
}

/* ---- redis://user:password@host:port/0 --------------------------------------------------------------------- */

static int hex_digit(char c)
{
    static const char digits[] = "0123456789abcdef";
    const char *at = c ? strchr(digits, tolower((unsigned char)c)) : NULL;

    return at ? (int)(at - digits) : -1;
}

/* %40 is '@'. In place; false: not of that form. */
static bool decode_percents(char *text)
{
    char *to = text;

    for (const char *p = text; *p; p++) {
        if (*p != '%') {
            *to++ = *p;
            continue;
        }
        if (hex_digit(p[1]) < 0 || hex_digit(p[2]) < 0 || (p[1] == '0' && p[2] == '0'))
            return false;
        *to++ = (char)(hex_digit(p[1]) * 16 + hex_digit(p[2]));
        p += 2;
    }
    *to = 0;
    return true;
}

/* Cuts the address apart where it stands: what tool keeps points into it. */
static bool take_address(struct hf_tool *tool, char *uri)
{
    char *slashes = strstr(uri, "://"), *at, *colon, *path, *host;
    static const char *const schemes[] = {"redis:", "valkey:", "rediss:", "valkeys:"}; /* the last two with TLS */
    int scheme = 0;

    while (scheme < 4 && strncasecmp(uri, schemes[scheme], strlen(schemes[scheme])) != 0)
        scheme++;
    tool->is_secure |= scheme == 2 || scheme == 3;
    host = slashes ? slashes + 3 : uri;
    path = strchr(host, '/');
    if (!slashes || scheme == 4 || (path && path[1] && strcmp(path, "/0") != 0)) {
        fprintf(stderr, "holdfast: -u must be redis://[[USER]:PASSWORD@]HOST[:PORT][/0], not '%s'\n",
                slashes && strchr(host, '@') ? "what was given" : uri);
        return false;
    }
    if (path)
        *path = 0;
    at = strrchr(host, '@');
    if (at) {
        *at = 0;
        colon = strchr(host, ':');
        if (colon) {
            *colon = 0;
            tool->user = *host ? host : NULL;
        }
        tool->password = colon ? colon + 1 : host;
        if (!decode_percents(host) || (colon && !decode_percents(colon + 1))) {
            fprintf(stderr, "holdfast: -u has a '%%' that two hexadecimal digits do not follow\n");
            return false;
        }
        host = at + 1;
    }
    colon = strrchr(host, ':');
    if (colon && !strchr(colon, ']')) {
        *colon = 0;
        tool->port = colon + 1;
    }
    tool->host = *host ? host : HF_TOOL_HOST_DEFAULT;
    if (colon && tool->port == colon + 1 && !is_port(tool->port)) {
        fprintf(stderr, "holdfast: -u must end with a port from 1 to 65535, not '%s'\n", tool->port);
        return false;
    }
    return true;
}

/* ---- the options -------------------------------------------------------------------------------------------- */

/* Is argv[i] this option, "--name", "--name=value" or "-n"? */
static bool is_named(const char *arg, const char *name)
{
    size_t n = strlen(name);

    return strncmp(arg, name, n) == 0 && (arg[n] == 0 || (name[1] == '-' && arg[n] == '='));
}

static int take_host(struct hf_tool *tool, int argc, char **argv, int *i)
{
    if (argc == 2)
        return 0; /* -h alone asks for help */
    if (*i + 1 == argc || argv[*i + 1][0] == '-' || !argv[*i + 1][0]) {
        fprintf(stderr, "holdfast: -h needs the name of a host (--help prints help)\n");
        return -1;
    }
    tool->host = argv[++*i];
    if (is_server(tool->host) && strchr(tool->host, ':') == strrchr(tool->host, ':')) {
        fprintf(stderr, "holdfast: -h takes a host alone, not '%s': the port belongs to -p\n", tool->host);
        return -1;
    }
    return 1;
}

/* Options with a value that is a plain text: where it goes, or NULL. */
static const char **place_of(struct hf_tool *tool, const char *arg)
{
    if (is_named(arg, "-p"))
        return &tool->port;
    if (is_named(arg, "-a") || is_named(arg, "--password") || is_named(arg, "--pass"))
        return &tool->password;
    if (is_named(arg, "--cacert"))
        return &tool->ca_file;
    if (is_named(arg, "--cert"))
        return &tool->cert_file;
    if (is_named(arg, "--key"))
        return &tool->key_file;
    if (is_named(arg, "--sni"))
        return &tool->sni;
    return is_named(arg, "--user") ? &tool->user : NULL;
}

int hf_tool_option(struct hf_tool *tool, int argc, char **argv, int *i)
{
    const char *arg = argv[*i], *value, **place = place_of(tool, arg);
    uint64_t ms = 0;
    int taken;

    if (place) {
        *place = take_value(argc, argv, i);
        if (*place && place == &tool->port && !is_port(*place)) {
            fprintf(stderr, "holdfast: -p must be a port from 1 to 65535, not '%s'\n", *place);
            return -1;
        }
        return *place ? 1 : -1;
    }
    if (strcmp(arg, "-h") == 0)
        return take_host(tool, argc, argv, i);
    if (is_named(arg, "--server")) {
        value = take_value(argc, argv, i);
        return value && add_servers(tool, value, "--server") ? 1 : -1;
    }
    if (strcmp(arg, "-u") == 0) {
        if (!take_value(argc, argv, i))
            return -1;
        return take_address(tool, argv[*i]) ? 1 : -1;
    }
    taken = hf_tool_number(argc, argv, i, "--timeout", 1, 86400000, &ms);
    if (taken > 0) {
        tool->timeout_ms = ms;
        tool->is_timeout_given = true;
    }
    if (taken != 0)
        return taken;
    if (strcmp(arg, "--json") == 0)
        tool->style = HF_TOOL_JSON;
    else if (strcmp(arg, "--tls") == 0)
        tool->is_secure = tool->is_tls_given = true;
    else if (strcmp(arg, "--insecure") == 0)
        tool->is_insecure = true;
    else if (strcmp(arg, "--askpass") == 0)
        tool->is_asking_password = true;
    else if (strcmp(arg, "--no-auth-warning") != 0) /* there is no warning */
        return 0;
    return 1;
}

int hf_tool_value(int argc, char **argv, int *i, const char *name, const char **value)
{
    if (!is_named(argv[*i], name))
        return 0;
    *value = take_value(argc, argv, i);
    return *value ? 1 : -1;
}

int hf_tool_number(int argc, char **argv, int *i, const char *name, uint64_t low, uint64_t high, uint64_t *value)
{
    const char *text;
    int taken = hf_tool_value(argc, argv, i, name, &text);
    int64_t n;

    if (taken <= 0)
        return taken;
    if (!hf_parse_int64(hf_slice_str(text), &n) || n < 0 || (uint64_t)n < low || (uint64_t)n > high) {
        fprintf(stderr, "holdfast: %s must be a number from %" PRIu64 " to %" PRIu64 ", not '%s'\n", name, low, high,
                text);
        return -1;
    }
    *value = (uint64_t)n;
    return 1;
}

int hf_tool_unknown(int argc, char **argv, int i, const char *name, void (*help)(void))
{
    if (strcmp(argv[i], "--help") == 0 || (strcmp(argv[i], "-h") == 0 && argc == 2)) {
        help();
        return HF_TOOL_OK;
    }
    fprintf(stderr, "holdfast: %s takes no '%s' (try holdfast %s --help)\n", name, argv[i], name);
    return HF_TOOL_USAGE;
}

void hf_tool_secure_defaults(struct hf_tool *tool)
{
    const char *tls = getenv("HOLDFAST_TLS");

    tool->is_secure = tls && (strcmp(tls, "yes") == 0 || strcmp(tls, "1") == 0);
    tool->is_tls_given = tls && *tls;
    tool->ca_file = getenv("HOLDFAST_CACERT");
    tool->cert_file = getenv("HOLDFAST_CERT");
    tool->key_file = getenv("HOLDFAST_KEY");
}

bool hf_tool_default_server(struct hf_tool *tool)
{
    const char *list = getenv("HOLDFAST_SERVER");

    if (tool->is_asking_password)
        tool->password = getpass("Password: ");
    if (tool->host || tool->port) {
        const char *host = tool->host ? tool->host : HF_TOOL_HOST_DEFAULT;
        bool is_ipv6 = strchr(host, ':') && host[0] != '[';

        /* Before those of --server, so that each option counts. */
        if (tool->n_servers == HF_TOOL_SERVERS_MAX)
            tool->n_servers--;
        memmove(tool->servers[1], tool->servers[0], tool->n_servers++ * sizeof tool->servers[0]);
        snprintf(tool->servers[0], sizeof tool->servers[0], "%s%.255s%s:%s", is_ipv6 ? "[" : "", host,
                 is_ipv6 ? "]" : "", tool->port ? tool->port : HF_TOOL_PORT_DEFAULT);
        tool->host = tool->port = NULL;
    }
    if (tool->n_servers > 0)
        return true;
    if (list && *list)
        return add_servers(tool, list, "HOLDFAST_SERVER");
    snprintf(tool->servers[tool->n_servers++], HF_TOOL_SERVER_SIZE, "%s", HF_TOOL_SERVER_DEFAULT);
    tool->is_default = true;
    hf_tool_use_local_node(tool);
    return true;
}
