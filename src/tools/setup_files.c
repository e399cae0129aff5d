/* setup_files.c: writes the folders of the machines, and remembers the cluster for a later call. See setup.h. */
#include "base/err.h"
#include "base/util.h"
#include "tools/issuer.h"
#include "tools/setup.h"
#include "tools/tools.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define SAVED         "setup.conf"
#define PATH_BYTES    (HF_SETUP_DIR_BYTES + HF_MEMBER_NAME_BYTES + 64)
#define ADDRESS_BYTES (HF_SETUP_HOST_BYTES + 16)
#define LINE_BYTES    (HF_SETUP_HOST_BYTES + HF_MEMBER_NAME_BYTES + 32)

/* The exact commands for a machine: this, a line with where its node will answer, and the rest. What a user wrote is in
 * the files beside it, but for the host, in which no letter means anything to a shell. */
static const char install_head[] =
    "#!/bin/sh\n"
    "# Makes this machine a node of the cluster: puts the settings and certificates beside this file in place and\n"
    "# starts the service. Written by holdfast setup. It may be run again.\n"
    "set -eu\n"
    "[ \"$(id -u)\" = 0 ] || exec sudo sh \"$0\" \"$@\"\n"
    "cd \"$(dirname \"$0\")\"\n"
    "settings=" HF_SETUP_SETTINGS " certificates=" HF_SETUP_CERTIFICATES " data=" HF_SETUP_DATA "\n";
static const char install_rest[] =
    "now=$(date +%Y%m%d-%H%M%S)\n"
    "\n"
    "say() {\n"
    "    echo \"$(hostname): $*\"\n"
    "}\n"
    "fail() {\n"
    "    say \"$@\" >&2\n"
    "    exit 1\n"
    "}\n"
    "\n"
    "for package in ./*.deb; do\n"
    "    [ ! -e \"$package\" ] || apt-get install -y \"$package\"\n"
    "done\n"
    "if ! command -v holdfastd >/dev/null || ! getent passwd holdfast >/dev/null; then\n"
    "    fail \"the package holdfast is not installed here\"\n"
    "fi\n"
    "systemctl stop holdfast\n"
    "\n"
    "# Without settings the service is a cluster of its own, which cannot become a part of another one.\n"
    "if [ -e \"$data/identity\" ]; then\n"
    "    state=$(holdfast inspect --json --dir \"$data\") || fail \"$data has no sound data of a node: see above\"\n"
    "    case $state in\n"
    "    *'\"keys\":0,'*'\"members\":[{\"id\":1,\"name\":\"1\",\"address\":\"127.0.0.1:'*)\n"
    "        mkdir \"$data/unused.$now\" # in it: a disk may be mounted there\n"
    "        find \"$data\" -mindepth 1 -maxdepth 1 ! -name 'unused.*' ! -name lost+found \\\n"
    "            -exec mv -t \"$data/unused.$now\" {} +\n"
    "        say \"the empty cluster that this machine had is in $data/unused.$now\"\n"
    "        ;;\n"
    "    *'\"members\":[{\"id\":1,\"name\":\"1\",\"address\":\"127.0.0.1:'*)\n"
    "        systemctl start holdfast\n"
    "        fail \"this machine has a cluster of its own with keys in it. Back it up (holdfast backup), stop it\" \\\n"
    "            \"(systemctl stop holdfast) and move $data away; then run this again\"\n"
    "        ;;\n"
    "    esac\n"
    "fi\n"
    "\n"
    "if grep -qsvE '^(#|quoting |$)' \"$settings\" && ! cmp -s holdfast.conf \"$settings\"; then\n"
    "    cp -p \"$settings\" \"$settings.$now\"\n"
    "    say \"the settings that were here are in $settings.$now\"\n"
    "fi\n"
    "install -d -o root -g holdfast -m 750 \"$certificates\"\n"
    "install -o root -g holdfast -m 644 ca.crt node.crt \"$certificates\"\n"
    "install -o holdfast -g holdfast -m 600 node.key \"$certificates\"\n"
    "install -o root -g root -m 600 holdfast.conf \"$settings\"\n"
    "holdfastd --check \"$settings\" >/dev/null || fail \"the server does not take $settings: see above\"\n"
    "systemctl enable --quiet holdfast\n"
    "systemctl restart holdfast\n"
    "\n"
    "# It is up when it can be connected to: only 3 means that it cannot. It answers when the cluster has a leader.\n"
    "tries=0 code=3\n"
    "while [ $code = 3 ]; do\n"
    "    code=0\n"
    "    HOLDFAST_TLS=$tls holdfast cli --insecure --timeout 300 --server \"$node\" PING >/dev/null 2>&1 || code=$?\n"
    "    systemctl is-active --quiet holdfast || fail \"the node has ended; journalctl -u holdfast tells why\"\n"
    "    tries=$((tries + 1))\n"
    "    [ $tries -lt 300 ] || fail \"the node does not come up; journalctl -u holdfast shows its log\"\n"
    "    [ $code != 3 ] || sleep 0.1\n"
    "done\n"
    "say \"the node is started; journalctl -u holdfast shows its log\"\n"
    "\n"
    "# A copy of the key is not left lying about.\n"
    "if [ ! -e ../" SAVED " ]; then\n"
    "    rm -f ca.crt node.crt node.key holdfast.conf install ./*.deb\n"
    "    rmdir \"$(pwd)\" 2>/dev/null || true\n"
    "fi\n";

/* ---- addresses ----------------------------------------------------------------------------------------- */

bool hf_setup_is_address(const char *host)
{
    uint8_t bytes[16];

    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

void hf_setup_print_address(char *out, size_t size, const char *host, uint64_t port)
{
    snprintf(out, size, strchr(host, ':') ? "[%s]:%" PRIu64 : "%s:%" PRIu64, host, port);
}

/* A setting with this machine's address. Behind a name are perhaps addresses that only the machine itself knows by it
 * (127.0.1.1 on Debian): there it listens on all that it has, and others are told the name. */
static void put_listen(struct hf_buf *out, const char *setting, const char *advertise, const char *host, uint64_t port)
{
    char address[ADDRESS_BYTES];

    hf_setup_print_address(address, sizeof address, host, port);
    if (hf_setup_is_address(host))
        hf_buf_printf(out, "%s %s\n", setting, address);
    else
        hf_buf_printf(out, "%s *:%" PRIu64 "\n", setting, port);
    if (advertise && !hf_setup_is_address(host))
        hf_buf_printf(out, "%s %s\n", advertise, address);
}

/* ---- the settings of a node ---------------------------------------------------------------------------- */

/* As redis.conf has it. */
static void put_quoted(struct hf_buf *out, const char *text)
{
    hf_buf_put_u8(out, '"');
    for (; *text; text++) {
        if (*text == '"' || *text == '\\')
            hf_buf_put_u8(out, '\\');
        hf_buf_put_u8(out, (uint8_t)*text);
    }
    hf_buf_put_u8(out, '"');
}

/* Who forms the cluster, or by whom the node joins it. */
static void put_peers(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_buf *out)
{
    const char *between = m->is_joining ? "join " : "peers ";
    char address[ADDRESS_BYTES];

    for (uint32_t i = 0; i < s->n; i++) {
        const struct hf_setup_machine *other = &s->machines[i];

        if (m->is_joining ? !other->is_written : other->is_joining)
            continue;
        hf_setup_print_address(address, sizeof address, other->host, s->peer_port);
        if (m->is_joining)
            hf_buf_printf(out, "%s%s", between, address);
        else
            hf_buf_printf(out, "%s%u=%s", between, i + 1, address);
        between = ",";
    }
    hf_buf_put_u8(out, '\n');
}

static void print_settings(const struct hf_setup *s, uint32_t i, const char *domain, struct hf_buf *out)
{
    const struct hf_setup_machine *m = &s->machines[i];
    char folder[16];

    hf_buf_printf(out, "# %s at %s. All settings: man holdfast.conf, or holdfastd --print-config\nquoting redis\n",
                  m->name, m->host);
    snprintf(folder, sizeof folder, "node%u", i + 1);
    if (!m->is_joining)
        hf_buf_printf(out, "id %u\n", i + 1);
    if (m->is_joining || strcmp(m->name, folder) != 0) /* else its number is its name */
        hf_buf_printf(out, "name %s\n", m->name);
    put_peers(s, m, out);
    put_listen(out, "peer-listen", "peer-advertise", m->host, s->peer_port);
    if (s->has_tls) {
        char address[ADDRESS_BYTES];

        put_listen(out, "listen", NULL, m->host, 0); /* nobody connects without */
        put_listen(out, "tls-listen", NULL, m->host, s->port);
        hf_setup_print_address(address, sizeof address, m->host, s->port);
        hf_buf_printf(out, "advertise %s\ntls-auth-clients no\nhttp-tls yes\n", address);
    } else {
        put_listen(out, "listen", "advertise", m->host, s->port);
    }
    put_listen(out, "http-listen", NULL, m->host, s->http_port);
    if (*s->password) {
        hf_buf_printf(out, "requirepass ");
        put_quoted(out, s->password);
        hf_buf_put_u8(out, '\n');
    }
    hf_buf_printf(out, "tls-ca-cert-file " HF_SETUP_CERTIFICATES "/ca.crt\n"
                       "tls-cert-file " HF_SETUP_CERTIFICATES "/node.crt\n"
                       "tls-key-file " HF_SETUP_CERTIFICATES "/node.key\n"
                       "tls-replication yes\n");
    if (strcmp(domain, HF_DOMAIN_DEFAULT) != 0)
        hf_buf_printf(out, "tls-peer-domain %s\n", domain);
}

/* ---- folders --------------------------------------------------------------------------------------------- */

static void remove_folder(const struct hf_setup *s, const struct hf_setup_machine *m)
{
    static const char *const files[] = {"ca.crt", "node.crt", "node.key", "holdfast.conf", "install", "holdfast.deb"};
    char path[PATH_BYTES];

    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        snprintf(path, sizeof path, "%s/%s/%s", s->dir, m->name, files[i]);
        (void)unlink(path);
    }
    snprintf(path, sizeof path, "%s/%s", s->dir, m->name);
    (void)rmdir(path);
}

static bool copy_package(const char *from, const char *to, char *why, size_t why_size)
{
    int in = open(from, O_RDONLY | O_CLOEXEC), out = -1;
    struct stat st;
    bool ok = in >= 0 && fstat(in, &st) == 0;

    if (ok) {
        out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
        ok = out >= 0;
    }
    for (off_t left = ok ? st.st_size : 0; ok && left > 0;) {
        ssize_t n = sendfile(out, in, NULL, (size_t)left);

        ok = n > 0;
        left -= n;
    }
    if (!ok)
        snprintf(why, why_size, "cannot copy %s to %s: %s", from, to, hf_strerror(hf_err_from_errno(errno)));
    if (in >= 0)
        close(in);
    if (out >= 0 && close(out) != 0)
        ok = false;
    return ok;
}

static bool write_folder(const struct hf_setup *s, uint32_t i, const struct hf_issuer *issuer, char *why,
                         size_t why_size)
{
    const struct hf_setup_machine *m = &s->machines[i];
    struct hf_buf settings = {0}, script = {0};
    char folder[PATH_BYTES], path[PATH_BYTES + 32], id[16], address[ADDRESS_BYTES];
    bool ok;

    snprintf(folder, sizeof folder, "%s/%s", s->dir, m->name);
    print_settings(s, i, issuer->domain, &settings);
    hf_setup_print_address(address, sizeof address, hf_setup_is_address(m->host) ? m->host : "127.0.0.1", s->port);
    hf_buf_put(&script, install_head, sizeof install_head - 1);
    hf_buf_printf(&script, "node='%s' tls=%s\n", address, s->has_tls ? "yes" : "no");
    hf_buf_put(&script, install_rest, sizeof install_rest - 1);
    /* Nodes know each other by number while they form the cluster, and by name one that joins it. */
    snprintf(id, sizeof id, "%u", i + 1);
    ok = hf_issuer_certify(issuer, folder, m->is_joining ? m->name : id, m->host, why, why_size);
    snprintf(path, sizeof path, "%s/holdfast.conf", folder);
    ok = ok && hf_write_new_file(path, 0600, &settings, why, why_size);
    snprintf(path, sizeof path, "%s/install", folder);
    ok = ok && hf_write_new_file(path, 0755, &script, why, why_size);
    snprintf(path, sizeof path, "%s/holdfast.deb", folder);
    ok = ok && (!s->package || copy_package(s->package, path, why, why_size));
    explicit_bzero(settings.data, settings.len);
    hf_buf_free(&settings);
    hf_buf_free(&script);
    return ok;
}

/* ---- what a later call reads ------------------------------------------------------------------------------- */

static bool save(const struct hf_setup *s, char *why, size_t why_size)
{
    char path[PATH_BYTES], part[PATH_BYTES];
    struct hf_buf text = {0};
    bool ok;

    hf_buf_printf(&text, "# The cluster as holdfast setup wrote it: it reads this when a machine is added.\n");
    hf_buf_printf(&text, "port %" PRIu64 "\npeer-port %" PRIu64 "\nhttp-port %" PRIu64 "\ntls %s\n", s->port,
                  s->peer_port, s->http_port, s->has_tls ? "yes" : "no");
    for (uint32_t i = 0; i < s->n; i++)
        hf_buf_printf(&text, "%s %s %s\n", s->machines[i].is_joining ? "joined" : "formed", s->machines[i].name,
                      s->machines[i].host);
    snprintf(path, sizeof path, "%s/" SAVED, s->dir);
    snprintf(part, sizeof part, "%s/" SAVED ".new", s->dir);
    (void)unlink(part);
    ok = hf_write_new_file(part, 0644, &text, why, why_size);
    if (ok && rename(part, path) != 0) {
        snprintf(why, why_size, "cannot write %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
        ok = false;
    }
    hf_buf_free(&text);
    return ok;
}

static bool take_line(struct hf_setup *s, char *line)
{
    char *rest = line, *word = strtok_r(line, " ", &rest), *value = strtok_r(NULL, " ", &rest);
    struct hf_setup_machine *m = &s->machines[s->n];
    uint64_t *number = NULL;
    int64_t n;

    if (!word || *word == '#')
        return true;
    if (!value)
        return false;
    if (strcmp(word, "port") == 0)
        number = &s->port;
    else if (strcmp(word, "peer-port") == 0)
        number = &s->peer_port;
    else if (strcmp(word, "http-port") == 0)
        number = &s->http_port;
    if (number) {
        if (!hf_parse_int64(hf_slice_str(value), &n) || n < 1 || n > UINT16_MAX)
            return false;
        *number = (uint64_t)n;
        return true;
    }
    if (strcmp(word, "tls") == 0) {
        s->has_tls = strcmp(value, "yes") == 0;
        return true;
    }
    if ((strcmp(word, "formed") != 0 && strcmp(word, "joined") != 0) || s->n == HF_SETUP_MACHINES_MAX || !rest ||
        strlen(rest) > HF_SETUP_HOST_BYTES || !hf_is_host(hf_slice_str(rest)) ||
        !hf_member_name_is_good(hf_slice_str(value)))
        return false;
    *m = (struct hf_setup_machine){.is_joining = *word == 'j', .is_written = true};
    snprintf(m->name, sizeof m->name, "%s", value);
    snprintf(m->host, sizeof m->host, "%s", rest);
    s->n++;
    return true;
}

/* A line of a file, without its end; "" when there is none. */
static void read_line(const char *path, char *out, size_t size)
{
    FILE *f = fopen(path, "re");

    if (!f || !fgets(out, (int)size, f))
        *out = 0;
    out[strcspn(out, "\r\n")] = 0;
    if (f)
        fclose(f);
}

bool hf_setup_is_there(const struct hf_setup *s)
{
    char path[PATH_BYTES];

    snprintf(path, sizeof path, "%s/" SAVED, s->dir);
    return hf_file_exists(path);
}

bool hf_setup_load(struct hf_setup *s)
{
    char path[PATH_BYTES], line[LINE_BYTES];
    bool ok = true;
    FILE *f;

    snprintf(path, sizeof path, "%s/password", s->dir);
    read_line(path, s->password, sizeof s->password);
    snprintf(path, sizeof path, "%s/" SAVED, s->dir);
    f = fopen(path, "re");
    if (!f) {
        fprintf(stderr, "holdfast: %s has no cluster of holdfast setup: cannot read %s: %s\n", s->dir, path,
                hf_strerror(hf_err_from_errno(errno)));
        return false;
    }
    while (ok && fgets(line, sizeof line, f)) {
        line[strcspn(line, "\r\n")] = 0;
        ok = take_line(s, line);
    }
    fclose(f);
    if (!ok || s->n == 0 || s->port == 0 || s->peer_port == 0 || s->http_port == 0) {
        fprintf(stderr, "holdfast: %s is damaged\n", path);
        return false;
    }
    return true;
}

bool hf_setup_write(struct hf_setup *s)
{
    bool is_new = !hf_setup_is_there(s), ok = true;
    char path[PATH_BYTES], why[HF_ISSUER_PATH_BYTES + 256] = "";
    struct hf_buf password = {0};
    struct hf_issuer issuer;
    uint32_t i;

    for (i = 0; i < s->n; i++) { /* before anything is written */
        snprintf(path, sizeof path, "%s/%s", s->dir, s->machines[i].name);
        if (!s->machines[i].is_written && hf_file_exists(path)) {
            fprintf(stderr, "holdfast: %s exists; nothing was written\n", path);
            return false;
        }
    }
    if (!hf_issuer_open(&issuer, s->dir, NULL, HF_CERTIFICATE_DAYS_DEFAULT, why, sizeof why)) {
        fprintf(stderr, "holdfast: %s\n", why);
        return false;
    }
    snprintf(path, sizeof path, "%s/password", s->dir);
    if (is_new && *s->password) {
        hf_buf_printf(&password, "%s\n", s->password);
        ok = hf_write_new_file(path, 0600, &password, why, sizeof why);
        hf_buf_free(&password);
    }
    for (i = 0; i < s->n && ok; i++)
        ok = s->machines[i].is_written || write_folder(s, i, &issuer, why, sizeof why);
    hf_issuer_close(&issuer);
    ok = ok && save(s, why, sizeof why);
    if (!ok) {
        fprintf(stderr, "holdfast: %s\n", why);
        while (i-- > 0)
            if (!s->machines[i].is_written)
                remove_folder(s, &s->machines[i]);
    }
    return ok;
}
