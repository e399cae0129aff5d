/* options.c: the option parser (see options.h) and the options that all client subcommands share. The short ones have
 * the same meaning as in redis-cli. */
#include "tool/options.h"

#include "base/address.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/percent.h"
#include "base/secret.h"
#include "base/util.h"
#include "reach/reach.h"
#include "tool/arguments.h"
#include "tool/tenants.h"

#include <ctype.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define OPTIONS_MAX     96  /* of one subcommand, including the common ones */
#define FIRST_LONG_CODE 256 /* getopt_long returns the letter of a short option */

const char hf_tool_options_help[] =
    "      --server HOST:PORT      node to connect to (or HOLDFAST_SERVER). Repeat it or use commas to try several\n"
    "                              in turn. Default: " HF_TOOL_SERVER_DEFAULT " or another local node of its cluster;\n"
    "                              otherwise the node in " HF_SERVICE_SETTINGS ", with its password and certificates\n"
    "      --server /PATH          the same for a node's Unix socket, which never uses TLS\n"
    "  -h HOST, -p PORT            the same for one node; either may be omitted\n"
    "  -a, --password TEXT         password for AUTH (or HOLDFAST_PASSWORD, REDISCLI_AUTH, HOLDFAST_REQUIREPASS)\n"
    "      --user NAME, --askpass  user name for AUTH (or HOLDFAST_USER); prompt for the password\n"
    "  -u redis://USER:PASSWORD@HOST:PORT   all of the above as a URI; rediss:// uses TLS\n"
    "      --tenant NAME           as an administrator, work in this tenant; for the subcommands that access data\n"
    "      --tls                   connect with TLS (or HOLDFAST_TLS=yes)\n"
    "      --cacert FILE           trusted CA certificates (or HOLDFAST_CACERT); default: those of the system\n"
    "      --cert FILE, --key FILE client certificate and key (or HOLDFAST_CERT, HOLDFAST_KEY)\n"
    "      --sni NAME              name in the server's certificate (or HOLDFAST_SNI); default: the host\n"
    "      --insecure              do not verify the server's certificate\n"
    "      --timeout MS            maximum wait for a reply (30000)\n"
    "      --json                  print JSON\n"
    "      --help                  print this help, as does -h alone\n";

static bool add_servers(struct hf_tool *tool, const char *list, const char *origin)
{
    char why[HF_WHY_BYTES];

    return hf_reach_add_servers(tool->servers, &tool->n_servers, list, origin, why, sizeof why) ||
           hf_tool_fail(false, "%s", why);
}

static bool is_port(const char *text)
{
    int64_t port;

    return hf_parse_int64(hf_slice_str(text), &port) && port >= 1 && port <= 65535;
}

/* ---- redis://user:password@host:port/0 --------------------------------------------------------------------- */

bool hf_options_take_url(struct hf_tool *tool, char *uri, const char *what)
{
    char *slashes = strstr(uri, "://"), *at, *colon, *path, *host;
    static const char *const schemes[] = {"redis:", "valkey:", "rediss:", "valkeys:"}; /* the last two with TLS */
    int scheme = 0;

    while (scheme < 4 && strncasecmp(uri, schemes[scheme], strlen(schemes[scheme])) != 0)
        scheme++;
    tool->is_secure |= scheme == 2 || scheme == 3;
    host = slashes ? slashes + 3 : uri;
    path = strchr(host, '/');
    if (!slashes || scheme == 4 || (path && path[1] && strcmp(path, "/0") != 0))
        return hf_tool_fail(false, "%s must be redis://[[USER]:PASSWORD@]HOST[:PORT][/0], not '%s'", what,
                            hf_url_has_secret(hf_slice_str(uri)) ? HF_REDACTED : uri);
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
        if (!hf_percent_decode(host) || (colon && !hf_percent_decode(colon + 1)))
            return hf_tool_fail(false, "%s has a '%%' that is not followed by two hexadecimal digits", what);
        host = at + 1;
    }
    colon = strrchr(host, ':');
    if (colon && !strchr(colon, ']')) {
        *colon = 0;
        tool->port = colon + 1;
    }
    tool->host = *host ? host : HF_TOOL_HOST_DEFAULT;
    if (colon && tool->port == colon + 1 && !is_port(tool->port))
        return hf_tool_fail(false, "%s must end with a port from 1 to 65535, not '%s'", what, tool->port);
    return true;
}

void hf_options_conceal_unknown(char *text)
{
    if (*text == '-' && strchr(text, '='))
        hf_conceal(strchr(text, '=') + 1);
}

static bool take_uri(const struct hf_option *option, char *uri)
{
    return hf_options_take_url(option->data, uri, option->name);
}

/* ---- the common options ------------------------------------------------------------------------------------- */

static bool take_host(const struct hf_option *option, char *host)
{
    if (host[0] == '-' || !host[0])
        hf_tool_error("-h needs %s", option->needs);
    else if (hf_reach_is_server(host) && !strchr(strchr(host, ':') + 1, ':'))
        hf_tool_error("-h takes only a host, not '%s': specify the port with -p", host);
    else
        return true;
    return false;
}

static bool take_port(const struct hf_option *option, char *port)
{
    if (!is_port(port))
        hf_tool_error("%s must be a port from 1 to 65535, not '%s'", option->name, port);
    return is_port(port);
}

static bool take_servers(const struct hf_option *option, char *list)
{
    return add_servers(option->data, list, option->name);
}

static bool take_tenant(const struct hf_option *option, char *name) // NOLINT(readability-non-const-parameter)
{
    const struct hf_tool *tool = option->data;

    return !(tool->root_only && hf_tool_refuses_tenant(tool, tool->root_only)) && hf_tool_check_tenant(name);
}

static bool take_tls(const struct hf_option *option, char *none)
{
    (void)none;
    ((struct hf_tool *)option->data)->is_tls_given = true;
    return true;
}

/* ---- parsing ------------------------------------------------------------------------------------------------ */

struct syntax {
    struct hf_option rows[OPTIONS_MAX];
    int codes[OPTIONS_MAX]; /* what getopt_long returns for each row */
    int n, n_long;
    struct option longs[OPTIONS_MAX + 1];
    char shorts[2 * OPTIONS_MAX + 3];
};

static bool has_value(const struct hf_option *o)
{
    return o->needs || o->text || o->number;
}

static void add_options(struct syntax *s, const struct hf_option *table)
{
    for (const struct hf_option *o = table; o && o->name; o++) {
        bool is_long = o->name[1] == '-';
        int code = is_long ? FIRST_LONG_CODE + s->n : o->name[1];
        size_t used = strlen(s->shorts);

        HF_ASSERT(s->n < OPTIONS_MAX);
        s->rows[s->n] = *o;
        s->codes[s->n++] = code;
        if (is_long)
            s->longs[s->n_long++] = (struct option){o->name + 2, has_value(o), NULL, code};
        else
            snprintf(s->shorts + used, sizeof s->shorts - used, "%c%s", code, has_value(o) ? ":" : "");
    }
}

static void add_common_options(struct syntax *s, struct hf_tool *tool)
{
    const struct hf_option options[] = {
        {"--server", .needs = "a value", .take = take_servers, .data = tool},
        {"-h", .needs = "the name of a host (--help prints help)", .text = &tool->host, .take = take_host},
        {"-p", .text = &tool->port, .take = take_port},
        {"-u", .needs = "a value", .take = take_uri, .data = tool},
        {"-a", .text = &tool->password, .is_secret = true},
        {"--password", .text = &tool->password, .is_secret = true},
        {"--pass", .text = &tool->password, .is_secret = true},
        {"--user", .text = &tool->user},
        {"--tenant", .needs = "the name of a tenant", .text = &tool->tenant, .take = take_tenant, .data = tool},
        {"--askpass", .flag = &tool->is_asking_password},
        {.name = "--no-auth-warning"}, /* there is no warning */
        {"--tls", .flag = &tool->is_secure, .take = take_tls, .data = tool},
        {"--cacert", .text = &tool->ca_file},
        {"--cert", .text = &tool->cert_file},
        {"--key", .text = &tool->key_file},
        {"--sni", .text = &tool->sni},
        {"--insecure", .flag = &tool->is_insecure},
        {"--timeout", .number = &tool->timeout_ms, .low = 1, .high = HF_REACH_TIMEOUT_MS_MAX,
         .flag = &tool->is_timeout_given},
        {"--json", .style = HF_TOOL_JSON},
        {0},
    };

    add_options(s, options);
}

/* getopt_long also accepts abbreviations and joined short options. They are refused here, because they would turn a
 * mistake such as -askpass into a valid option, and because each new option could make them ambiguous. */
static const struct hf_option *find_option(const struct syntax *s, int code, const char *arg)
{
    size_t n = code >= FIRST_LONG_CODE ? strcspn(arg, "=") : strlen(arg);

    for (int k = 0; k < s->n; k++)
        if (s->codes[k] == code && strlen(s->rows[k].name) == n)
            return &s->rows[k];
    return NULL;
}

static bool apply(struct hf_tool *tool, const struct hf_option *o, char *value)
{
    int64_t n;

    if (o->is_secret)
        hf_arguments_conceal(value);
    if (o->text)
        *o->text = value;
    if (o->number) {
        if (!hf_parse_int64(hf_slice_str(value), &n) || n < 0 || (uint64_t)n < o->low || (uint64_t)n > o->high)
            return hf_tool_fail(false, "%s must be a number from %" PRIu64 " to %" PRIu64 ", not '%s'", o->name, o->low,
                                o->high, value);
        *o->number = (uint64_t)n;
    }
    if (o->flag)
        *o->flag = true;
    if (tool && o->style != HF_TOOL_AUTO)
        tool->style = o->style;
    return !o->take || o->take(o, value);
}

bool hf_options_is_help(int argc, char **argv, int i)
{
    return strcmp(argv[i], "--help") == 0 || (strcmp(argv[i], "-h") == 0 && argc == 2);
}

int hf_options_read(struct hf_tool *tool, const struct hf_option *table, int argc, char **argv, int i)
{
    struct syntax s = {.shorts = "+:"}; /* stop at an operand, and print no errors */
    int skipped = i - 1;

    add_options(&s, table);
    if (tool)
        add_common_options(&s, tool);
    for (optind = 0; i < argc && !hf_options_is_help(argc, argv, i); i = skipped + optind) {
        int code = getopt_long(argc - skipped, argv + skipped, s.shorts, s.longs, NULL);
        const struct hf_option *o = find_option(&s, code == ':' ? optopt : code, argv[i]);

        if (!o)
            break;
        if (code == ':')
            hf_tool_error("%s needs %s", o->name, o->needs ? o->needs : "a value");
        if (code == ':' || !apply(tool, o, optarg))
            return -1;
    }
    return i;
}

int hf_options_unknown(int argc, char **argv, int i, void (*help)(void))
{
    if (hf_options_is_help(argc, argv, i)) {
        help();
        return HF_TOOL_OK;
    }
    hf_options_conceal_unknown(argv[i]);
    return hf_tool_fail(HF_TOOL_USAGE, "%s does not accept '%s' (try holdfast %s --help)", argv[0], argv[i], argv[0]);
}

bool hf_options_parse(struct hf_tool *tool, const struct hf_option *table, int argc, char **argv, void (*help)(void),
                      const char **operands, int n_max, int *code)
{
    for (int i = 1, n = 0; (i = hf_options_read(tool, table, argc, argv, i)) != argc; i++) {
        if (i < 0 || (argv[i][0] == '-' && argv[i][1] != 0) || n == n_max) {
            *code = i < 0 ? HF_TOOL_USAGE : hf_options_unknown(argc, argv, i, help);
            return false;
        }
        operands[n++] = argv[i];
    }
    return true;
}

/* ---- subcommands -------------------------------------------------------------------------------------------- */

/* Whether at most n edits turn the word into the name. An edit adds, removes or replaces a letter, or swaps two. */
static bool is_near(const char *word, const char *name, int n)
{
    for (; *word && tolower((unsigned char)*word) == *name; word++)
        name++;
    if (n == 0 || !*word || !*name)
        return strlen(word) + strlen(name) <= (size_t)n;
    return is_near(word + 1, name, n - 1) || is_near(word, name + 1, n - 1) || is_near(word + 1, name + 1, n - 1) ||
           (word[0] == name[1] && word[1] == name[0] && is_near(word + 2, name + 2, n - 1));
}

static const char *name_at(const void *rows, size_t row_size, size_t i)
{
    return *(const char *const *)((const char *)rows + i * row_size);
}

/* Suggests the subcommands that begin with the word, or else the nearest ones. A short word is near too many names, so
 * it is allowed one edit for every three letters, and at most two. */
int hf_options_fail_subcommand(const char *parent, const char *word, const void *rows, size_t row_size, size_t n_rows)
{
    struct hf_buf hint = {0};
    size_t len = word ? strlen(word) : 0;

    for (int n = 0; word && n <= 2 && 3 * (size_t)n <= len && hint.len == 0; n++) {
        for (size_t i = 0; i < n_rows; i++) {
            const char *name = name_at(rows, row_size, i);

            if (is_near(word, name, n) || (len >= 3 && strncmp(word, name, len) == 0))
                hf_buf_printf(&hint, "%s '%s'", hint.len ? " or" : "; did you mean", name);
        }
    }
    if (hint.len > 0) {
        hf_buf_put_u8(&hint, '?');
    } else if (parent) {
        hf_buf_printf(&hint, "; %s takes", parent);
        for (size_t i = 0; i < n_rows; i++)
            hf_buf_printf(&hint, "%s %s", i == 0 ? "" : i + 1 < n_rows ? "," : " or", name_at(rows, row_size, i));
    }
    hf_buf_printf(&hint, parent ? " (try holdfast %s --help)" : " (try --help)", parent);
    if (word)
        hf_tool_error("unknown subcommand '%s'%.*s", word, (int)hint.len, (const char *)hint.data);
    else
        hf_tool_error("a subcommand is missing%.*s", (int)hint.len, (const char *)hint.data);
    hf_buf_free(&hint);
    return HF_TOOL_USAGE;
}

/* ---- defaults ----------------------------------------------------------------------------------------------- */

void hf_tool_read_variables(struct hf_tool *tool)
{
    struct hf_reach_variables v = hf_reach_read_variables();

    tool->user = v.user;
    tool->password = v.password;
    tool->is_secure = hf_reach_is_yes(v.tls);
    tool->is_tls_given = v.tls != NULL;
    tool->ca_file = v.ca_file;
    tool->cert_file = v.cert_file;
    tool->key_file = v.key_file;
    tool->sni = v.sni;
}

bool hf_tool_default_server(struct hf_tool *tool)
{
    struct hf_reach_variables v = hf_reach_read_variables();

    if (tool->is_asking_password)
        tool->password = getpass("Password: ");
    if (!tool->password && !tool->user) /* in a container, the server's variable is the only one */
        tool->password = hf_reach_variable("HOLDFAST_REQUIREPASS");
    /* Without a login, the commands of a tenant's user would run as `default`, outside the tenant. */
    if (v.user && tool->user == v.user && strcmp(v.user, "default") != 0 && !(tool->password && *tool->password))
        return hf_tool_fail(false, "HOLDFAST_USER is set without a password; set HOLDFAST_PASSWORD, or use --askpass");
    if (tool->host || tool->port) {
        int64_t port = 0;

        (void)hf_parse_int64(hf_slice_str(tool->port ? tool->port : HF_TOOL_PORT_DEFAULT), &port);
        /* Before those of --server, so that each option counts. */
        if (tool->n_servers == HF_TOOL_SERVERS_MAX)
            tool->n_servers--;
        memmove(tool->servers[1], tool->servers[0], tool->n_servers++ * sizeof tool->servers[0]);
        hf_address_join(tool->servers[0], sizeof tool->servers[0], tool->host ? tool->host : HF_TOOL_HOST_DEFAULT,
                        (unsigned)port);
        tool->host = tool->port = NULL;
    }
    if (tool->n_servers > 0)
        return true;
    if (v.servers)
        return add_servers(tool, v.servers, "HOLDFAST_SERVER");
    snprintf(tool->servers[tool->n_servers++], HF_TOOL_SERVER_SIZE, "%s", HF_TOOL_SERVER_DEFAULT);
    tool->is_default = true;
    hf_tool_use_local_node(tool);
    return true;
}
