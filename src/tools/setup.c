/* setup.c: `holdfast setup`: from the addresses of some machines to a cluster. Takes the command line apart, or asks,
 * and tells what to type next. See setup.h. */
#include "tools/setup.h"

#include "base/buf.h"
#include "tools/issuer.h"
#include "tools/offline.h"
#include "tools/tools.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#define DIR_DEFAULT    "holdfast-setup"
#define PORT           7379
#define PEER_PORT      17379
#define HTTP_PORT      8379
#define PASSWORD_BYTES 16 /* random ones, of a password that is made here */
#define SEPARATORS     ", \t\r\n"
#define HOST_LETTERS   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

static void print_help(void)
{
    printf(
        "usage: holdfast setup [NAME=]ADDRESS ... [--out DIR]\n\n"
        "Writes settings, certificates and the commands for a new cluster on these machines, three or five as a rule,\n"
        "and prints what to type next. An address is that of IPv4 or IPv6, or the name of a host, by which the other\n"
        "machines and the clients reach it. Without any it asks. It never writes over a file.\n\n"
        "      --out DIR               where it writes (" DIR_DEFAULT ")\n"
        "      --add                   the machines join the cluster that DIR has\n"
        "      --package FILE          a .deb that the commands install as well\n"
        "      --password TEXT         for clients; without it one is made, which is in DIR/password\n"
        "      --no-password           clients need none: whoever reaches the machines reaches the data\n"
        "      --tls                   clients connect with TLS (nodes always do)\n"
        "      --port N                for clients (%d)\n"
        "      --peer-port N           for the other nodes (%d)\n"
        "      --http-port N           for metrics and health checks (%d)\n",
        PORT, PEER_PORT, HTTP_PORT);
}

/* What the user wrote beside what is in struct hf_setup. */
struct call {
    const char *dir, *password;
    bool is_adding, is_open;
};

/* ---- machines ------------------------------------------------------------------------------------------- */

static bool refuse(const char *word, size_t n, const char *why)
{
    fprintf(stderr, "holdfast: '%.*s': %s\n", (int)n, word, why);
    return false;
}

/* Others cannot reach a machine there. */
static bool is_of_one_machine(const char *host)
{
    struct in_addr four;
    struct in6_addr six;

    if (inet_pton(AF_INET, host, &four) == 1)
        return ntohl(four.s_addr) >> 24 == 127 || four.s_addr == 0;
    if (inet_pton(AF_INET6, host, &six) == 1)
        return IN6_IS_ADDR_LOOPBACK(&six) || IN6_IS_ADDR_UNSPECIFIED(&six);
    return strcasecmp(host, "localhost") == 0;
}

/* [NAME=]HOST, with or without brackets around the host. */
static bool add_machine(struct hf_setup *s, const char *word, size_t n, bool is_joining)
{
    struct hf_setup_machine *m = &s->machines[s->n];
    const char *equals = memchr(word, '=', n), *host = equals ? equals + 1 : word;
    size_t len = n - (size_t)(host - word);

    if (s->n == HF_SETUP_MACHINES_MAX)
        return refuse(word, n, "a cluster has at most 16 machines");
    *m = (struct hf_setup_machine){.is_joining = is_joining};
    if (equals && !hf_member_name_is_good(hf_slice(word, (size_t)(equals - word))))
        return refuse(word, n, "the name of a node has letters, digits, '.', '_' and '-'");
    if (equals)
        snprintf(m->name, sizeof m->name, "%.*s", (int)(equals - word), word);
    else
        snprintf(m->name, sizeof m->name, "node%u", s->n + 1);
    if (len > 2 && host[0] == '[' && host[len - 1] == ']') {
        host++;
        len -= 2;
    }
    if (len == 0 || len > HF_SETUP_HOST_BYTES || !hf_is_host(hf_slice(host, len)) || *host == '-')
        return refuse(word, n, "a machine is named by its address or the name of its host");
    snprintf(m->host, sizeof m->host, "%.*s", (int)len, host);
    if (!hf_setup_is_address(m->host) && m->host[strspn(m->host, HOST_LETTERS)])
        return refuse(word, n, "a machine is named by its address or the name of its host; --port sets the port");
    if (is_of_one_machine(m->host))
        return refuse(word, n, "other machines cannot connect there; `holdfast dev` runs a cluster on one machine");
    for (uint32_t i = 0; i < s->n; i++) {
        if (strcasecmp(s->machines[i].host, m->host) == 0)
            return refuse(word, n, "this machine is there twice");
        if (strcmp(s->machines[i].name, m->name) == 0)
            return refuse(word, n, "another machine has this name");
    }
    s->n++;
    return true;
}

static bool add_machines(struct hf_setup *s, const char *list, bool is_joining)
{
    for (const char *p = list + strspn(list, SEPARATORS); *p; p += strspn(p, SEPARATORS)) {
        size_t n = strcspn(p, SEPARATORS);

        if (!add_machine(s, p, n, is_joining))
            return false;
        p += n;
    }
    return true;
}

static bool ask_for_machines(struct hf_setup *s, bool is_joining)
{
    char line[4096];

    if (!isatty(STDIN_FILENO)) {
        fprintf(stderr, "usage: holdfast setup ADDRESS ADDRESS ADDRESS [--out DIR] (see --help)\n");
        return false;
    }
    printf("Addresses of the machines, with blanks between them: ");
    fflush(stdout);
    return fgets(line, sizeof line, stdin) && add_machines(s, line, is_joining);
}

/* Whether this program runs on that machine: then nothing has to be copied. */
static bool is_here(const char *host)
{
    struct addrinfo hints = {.ai_socktype = SOCK_DGRAM}, *found = NULL;
    bool is_ours = false;

    if (getaddrinfo(host, NULL, &hints, &found) != 0)
        return false;
    for (const struct addrinfo *a = found; a && !is_ours; a = a->ai_next) {
        int fd = socket(a->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

        is_ours = fd >= 0 && bind(fd, a->ai_addr, a->ai_addrlen) == 0; /* the kernel allows it for own addresses only */
        if (fd >= 0)
            close(fd);
    }
    freeaddrinfo(found);
    return is_ours;
}

/* ---- the password ------------------------------------------------------------------------------------------ */

static bool choose_password(struct hf_setup *s, const struct call *c)
{
    uint8_t bytes[PASSWORD_BYTES];

    if (c->is_open)
        return true;
    if (c->password) {
        bool ok = *c->password && strlen(c->password) <= HF_SETUP_PASSWORD_BYTES;

        for (const char *p = c->password; *p && ok; p++)
            ok = (uint8_t)*p >= ' ' && *p != 0x7f;
        if (!ok) {
            fprintf(stderr, "holdfast: --password takes up to %d characters in one line; --no-password is for none\n",
                    HF_SETUP_PASSWORD_BYTES);
            return false;
        }
        snprintf(s->password, sizeof s->password, "%s", c->password);
        return true;
    }
    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes) {
        fprintf(stderr, "holdfast: the kernel gives no random bytes\n");
        return false;
    }
    for (size_t i = 0; i < sizeof bytes; i++)
        snprintf(s->password + 2 * i, 3, "%02x", bytes[i]);
    return true;
}

/* ---- what to type next --------------------------------------------------------------------------------------- */

static void put_path(struct hf_buf *out, const struct hf_setup *s, const char *name)
{
    char path[HF_SETUP_DIR_BYTES + HF_MEMBER_NAME_BYTES + 32];

    snprintf(path, sizeof path, "%s/%s", s->dir, name);
    hf_tool_print_word(out, path);
}

static void put_install(struct hf_buf *out, const struct hf_setup *s, const struct hf_setup_machine *m)
{
    char install[HF_MEMBER_NAME_BYTES + 16];

    hf_buf_printf(out, "  ");
    snprintf(install, sizeof install, "%s/install", m->name);
    if (is_here(m->host)) {
        hf_buf_printf(out, "sh ");
        put_path(out, s, install);
    } else {
        hf_buf_printf(out, "scp -qr ");
        put_path(out, s, m->name);
        hf_buf_printf(out, strchr(m->host, ':') ? " '[%s]:'" : " %s:", m->host);
        hf_buf_printf(out, " && ssh -t %s sh %s", m->host, install);
    }
    hf_buf_put_u8(out, '\n');
}

static void print_next(const struct hf_setup *s, const struct call *c)
{
    struct hf_buf out = {0};

    if (!c->is_adding) {
        put_path(&out, s, "ca.key");
        hf_buf_printf(&out, " decides who may be a node: keep it, and keep it off the machines.\n\n");
    }
    hf_buf_printf(&out, "Install and start the %s:\n", c->is_adding ? "new nodes" : "nodes");
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->machines[i].is_written)
            put_install(&out, s, &s->machines[i]);
    hf_buf_printf(&out, c->is_adding ? "\nThen look at them:\n" : "\nThen write:\n");
    hf_buf_printf(&out, "  export HOLDFAST_SERVER=");
    for (uint32_t i = 0; i < s->n; i++) {
        char address[HF_SETUP_HOST_BYTES + 16];

        hf_setup_print_address(address, sizeof address, s->machines[i].host, s->port);
        hf_buf_printf(&out, "%s%s", i > 0 ? "," : "", address);
    }
    hf_buf_put_u8(&out, '\n');
    if (*s->password) {
        hf_buf_printf(&out, "  export HOLDFAST_PASSWORD=$(cat ");
        put_path(&out, s, "password");
        hf_buf_printf(&out, ")\n");
    }
    if (s->has_tls) {
        hf_buf_printf(&out, "  export HOLDFAST_TLS=yes HOLDFAST_CACERT=");
        put_path(&out, s, "ca.crt");
        hf_buf_put_u8(&out, '\n');
    }
    hf_buf_printf(&out, c->is_adding ? "  holdfast status\n" : "  holdfast cli SET greeting hello\n");
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

/* ---- the command line ------------------------------------------------------------------------------------------ */

static int take_option(struct hf_setup *s, struct call *c, int argc, char **argv, int *i)
{
    static const char *const names[] = {"--port", "--peer-port", "--http-port"};
    uint64_t *const ports[] = {&s->port, &s->peer_port, &s->http_port};
    int taken = hf_tool_value(argc, argv, i, "--out", &c->dir);

    if (taken == 0)
        taken = hf_tool_value(argc, argv, i, "--package", &s->package);
    if (taken == 0)
        taken = hf_tool_value(argc, argv, i, "--password", &c->password);
    for (size_t k = 0; k < sizeof names / sizeof names[0] && taken == 0; k++)
        taken = hf_tool_number(argc, argv, i, names[k], 1, UINT16_MAX, ports[k]);
    if (taken != 0)
        return taken;
    if (strcmp(argv[*i], "--add") == 0)
        c->is_adding = true;
    else if (strcmp(argv[*i], "--no-password") == 0)
        c->is_open = true;
    else if (strcmp(argv[*i], "--tls") == 0)
        s->has_tls = true;
    else
        return 0;
    return 1;
}

/* What can be wrong before anything is asked or written. */
static int check(struct hf_setup *s, const struct call *c)
{
    size_t n = strlen(c->dir);

    while (n > 1 && c->dir[n - 1] == '/')
        n--;
    if (n == 0 || n > HF_SETUP_DIR_BYTES) {
        fprintf(stderr, "holdfast: --out needs a directory\n");
        return HF_TOOL_USAGE;
    }
    snprintf(s->dir, sizeof s->dir, "%.*s", (int)n, c->dir);
    if (c->is_adding && (c->is_open || c->password || s->has_tls || s->port || s->peer_port || s->http_port)) {
        fprintf(stderr, "holdfast: with --add, ports, password and TLS are those of the cluster\n");
        return HF_TOOL_USAGE;
    }
    if (c->is_open && c->password) {
        fprintf(stderr, "holdfast: --password and --no-password exclude each other\n");
        return HF_TOOL_USAGE;
    }
    if (s->package && access(s->package, R_OK) != 0) {
        fprintf(stderr, "holdfast: cannot read the package %s\n", s->package);
        return HF_TOOL_FAILED;
    }
    if (!c->is_adding && hf_setup_is_there(s)) {
        fprintf(stderr, "holdfast: %s has a cluster: --add adds machines to it, and --out names another directory\n",
                s->dir);
        return HF_TOOL_FAILED;
    }
    return HF_TOOL_OK;
}

static int run(struct hf_setup *s, const struct call *c, int argc, char **argv)
{
    uint32_t n_before;
    int code = check(s, c);

    if (code != HF_TOOL_OK)
        return code;
    if (c->is_adding && !hf_setup_load(s))
        return HF_TOOL_FAILED;
    s->port = s->port ? s->port : PORT;
    s->peer_port = s->peer_port ? s->peer_port : PEER_PORT;
    s->http_port = s->http_port ? s->http_port : HTTP_PORT;
    if (s->port == s->peer_port || s->port == s->http_port || s->peer_port == s->http_port) {
        fprintf(stderr, "holdfast: clients, nodes and HTTP need ports of their own\n");
        return HF_TOOL_USAGE;
    }
    n_before = s->n;
    for (int i = 1; i < argc; i++)
        if (argv[i] && !add_machines(s, argv[i], c->is_adding))
            return HF_TOOL_USAGE;
    if ((s->n == n_before && !ask_for_machines(s, c->is_adding)) || s->n == n_before)
        return HF_TOOL_USAGE;
    if ((!c->is_adding && !choose_password(s, c)) || !hf_setup_write(s))
        return HF_TOOL_FAILED;
    print_next(s, c);
    if (s->n % 2 == 0)
        fprintf(stderr, "\nholdfast: %u machines survive the loss of as many as %u do: an odd number is better\n", s->n,
                s->n - 1);
    return HF_TOOL_OK;
}

int hf_tool_setup(struct hf_tool *tool, int argc, char **argv)
{
    static struct hf_setup setup;
    struct call call = {.dir = DIR_DEFAULT};
    int code;

    (void)tool;
    setup = (struct hf_setup){0};
    for (int i = 1; i < argc; i++) {
        int first = i, taken = take_option(&setup, &call, argc, argv, &i);

        if (taken < 0)
            return HF_TOOL_USAGE;
        if (taken == 0 && argv[i][0] == '-')
            return hf_tool_unknown(argc, argv, i, "setup", print_help);
        for (; taken > 0 && first <= i; first++)
            argv[first] = NULL; /* what is left are machines */
    }
    code = run(&setup, &call, argc, argv);
    explicit_bzero(setup.password, sizeof setup.password);
    return code;
}
