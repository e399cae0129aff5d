/* processes.c: see processes.h. */
#include "config/processes.h"

#include "base/address.h"
#include "base/assert.h"
#include "base/mem.h"
#include "config/table.h"
#include "datadir/identity.h"

#include <stdio.h>

#define PORT_MAX 65535
/* The settings with one address, and tls-port. */
#define RANGES_MAX 32

/* ---- checks ---- */

/* The ports that all nodes together use for one setting. */
struct range {
    const char *setting;
    bool is_listening;
    char address[HF_CONFIG_LISTEN_BYTES]; /* of node 0 */
};

static bool is_own_address(const struct hf_setting *s)
{
    return s->type == LISTEN || (s->type == ADDRESS && s->high == 1);
}

static size_t list_ranges(const struct hf_config *c, struct range out[RANGES_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];
        bool is_tls_port = strcmp(s->name, "tls-port") == 0 && c->tls_port != 0;

        if (!is_own_address(s) && !is_tls_port)
            continue;
        HF_ASSERT(n < RANGES_MAX);
        out[n] = (struct range){.setting = s->name, .is_listening = s->type != ADDRESS};
        if (is_tls_port)
            hf_config_tls_address(c, out[n].address, sizeof out[n].address);
        else
            hf_setting_print(c, s, out[n].address, sizeof out[n].address);
        if (hf_address_port(out[n].address) > 0)
            n++;
    }
    return n;
}

static bool is_same_host(const char *a, const char *b)
{
    return hf_slice_eq(hf_address_host(a), hf_address_host(b));
}

/* Names are not resolved, so a name may be any address of the machine. */
static bool may_be_any_host(const char *address)
{
    return hf_address_is_any(address) || hf_address_is_name(address);
}

static bool overlap(const struct range *a, const struct range *b, int n)
{
    int distance = hf_address_port(a->address) - hf_address_port(b->address);

    if (a->is_listening != b->is_listening || distance <= -n || distance >= n)
        return false;
    return is_same_host(a->address, b->address) ||
           (a->is_listening && (may_be_any_host(a->address) || may_be_any_host(b->address)));
}

static bool check_ports(const struct hf_config *c, char *err, size_t err_size)
{
    struct range ranges[RANGES_MAX];
    size_t n_ranges = list_ranges(c, ranges);
    int n = (int)c->processes;

    for (size_t i = 0; i < n_ranges; i++) {
        int first = hf_address_port(ranges[i].address);

        if (first + n - 1 > PORT_MAX) {
            snprintf(err, err_size, "with processes %d, %s needs the ports %d to %d, but the highest port is %d", n,
                     ranges[i].setting, first, first + n - 1, PORT_MAX);
            return false;
        }
        for (size_t k = 0; k < i; k++) {
            int other = hf_address_port(ranges[k].address);

            if (!overlap(&ranges[i], &ranges[k], n))
                continue;
            snprintf(err, err_size,
                     "with processes %d, the ports of %s (%d to %d) and %s (%d to %d) overlap: node i adds i to every "
                     "port, so they must be at least %d apart",
                     n, ranges[k].setting, other, other + n - 1, ranges[i].setting, first, first + n - 1, n);
            return false;
        }
    }
    return true;
}

/* Finds the next address of `join` or `peers`, and advances *list. */
static bool next_peer(const char **list, char out[HF_CONFIG_LISTEN_BYTES])
{
    size_t n = strcspn(*list, ","), id = strcspn(*list, "="), skip = id < n ? id + 1 : 0;

    snprintf(out, HF_CONFIG_LISTEN_BYTES, "%.*s", (int)(n - skip), *list + skip);
    *list += n + ((*list)[n] == ',');
    return n != 0;
}

/* Several founders may share a host. */
static bool check_founders(const struct hf_config *c, char *err, size_t err_size)
{
    int first = hf_address_port(c->peer_listen), last = first + (int)c->processes - 1;
    char address[HF_CONFIG_LISTEN_BYTES];

    for (const char *list = c->peers; next_peer(&list, address);) {
        int port = hf_address_port(address);

        if (port > first && port <= last && is_same_host(address, c->peer_listen)) {
            snprintf(err, err_size, "with processes %d, the ports of peer-listen (%d to %d) overlap with %s in peers",
                     (int)c->processes, first, last, address);
            return false;
        }
    }
    return true;
}

bool hf_config_is_own_file(const char *path)
{
    return *path && strcmp(path, "stderr") != 0 && strncmp(path, "/proc/", 6) != 0 &&
           (strncmp(path, "/dev/", 5) != 0 || strncmp(path, "/dev/shm/", 9) == 0);
}

bool hf_config_check_processes(const struct hf_config *c, const char *name, char *err, size_t err_size)
{
    unsigned last = (unsigned)c->processes - 1;

    if (last == 0)
        return true;
    if ((size_t)snprintf(NULL, 0, "%s-%u", name, last) > HF_MEMBER_NAME_BYTES)
        snprintf(err, err_size, "with processes %u, the name %s-%u is longer than %u characters", last + 1, name, last,
                 HF_MEMBER_NAME_BYTES);
    else if (snprintf(NULL, 0, "%s/" HF_PROCESS_DIR, c->unixsocket, last) > HF_UNIX_PATH_MAX)
        snprintf(err, err_size,
                 "with processes %u, the path of unixsocket in the subdirectory " HF_PROCESS_DIR
                 " is longer than %d bytes",
                 last + 1, last, HF_UNIX_PATH_MAX);
    else if (hf_address_port(c->peer_listen) == 0)
        snprintf(err, err_size, "with processes %u, peer-listen needs a port other than 0", last + 1);
    else
        return check_ports(c, err, err_size) && check_founders(c, err, err_size);
    return false;
}

/* ---- the settings of one node ---- */

/* Takes ownership of `value`. NULL restores the default. */
static void derive(struct hf_config *c, const char *setting, char *value)
{
    const struct hf_setting *s = hf_setting_find(setting, strlen(setting));
    char why[256];

    if (!hf_setting_assign(c, s, value ? value : s->value, why, sizeof why))
        hf_fatal("cannot apply a derived setting: %s", why);
    hf_config_note_origin(c, s, value ? "derived for processes" : NULL);
    hf_free(value);
}

static void move_file(struct hf_config *c, const char *setting, const char *path, unsigned index)
{
    const char *slash = strrchr(path, '/'), *file = slash ? slash + 1 : path;

    if (hf_config_is_own_file(path))
        derive(c, setting, hf_asprintf("%.*s" HF_PROCESS_DIR "/%s", (int)(file - path), path, index, file));
}

static void move_ports(struct hf_config *c, unsigned index)
{
    char address[HF_CONFIG_LISTEN_BYTES], moved[HF_CONFIG_LISTEN_BYTES];

    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        if (!is_own_address(s))
            continue;
        hf_setting_print(c, s, address, sizeof address);
        if (hf_address_port(address) <= 0)
            continue;
        hf_address_with_port(moved, sizeof moved, address, (unsigned)hf_address_port(address) + index);
        derive(c, s->name, hf_strdup(moved));
    }
    if (c->tls_port != 0)
        derive(c, "tls-port", hf_asprintf("%u", (unsigned)c->tls_port + index));
}

/* Node 0 comes first. The others are needed while it is down or idle. */
static char *join_list(const struct hf_config *c, const char *peer_address)
{
    char first[HF_CONFIG_LISTEN_BYTES], address[HF_CONFIG_LISTEN_BYTES], *text;
    struct hf_buf out = {0};
    unsigned n = 1;

    if (hf_address_is_any(c->peer_listen))
        hf_address_join(first, sizeof first, "127.0.0.1", (unsigned)hf_address_port(c->peer_listen));
    else
        snprintf(first, sizeof first, "%s", c->peer_listen);
    hf_buf_printf(&out, "%s", first);
    for (const char *list = *c->join ? c->join : c->peers; n < HF_MEMBERS_MAX && next_peer(&list, address);) {
        if (strcmp(address, first) != 0 && strcmp(address, peer_address) != 0) {
            hf_buf_printf(&out, ",%s", address);
            n++;
        }
    }
    text = hf_asprintf("%.*s", (int)out.len, (const char *)out.data);
    hf_buf_free(&out);
    return text;
}

void hf_config_become_node(struct hf_config *c, unsigned index, const char *name, const char *peer_address)
{
    static const char *const of_node_0[] = {"id", "peers", "join-as-learner", "replaces", "rescue-password"};

    if (!*c->machine)
        derive(c, "machine", hf_strdup(name));
    if (index == 0)
        return;
    derive(c, "name", hf_asprintf("%s-%u", name, index));
    derive(c, "join", join_list(c, peer_address));
    for (size_t i = 0; i < sizeof of_node_0 / sizeof of_node_0[0]; i++)
        derive(c, of_node_0[i], NULL);
    c->is_id_given = false;
    c->id = 0;
    if (!*c->peer_advertise && *peer_address)
        derive(c, "peer-advertise", hf_strdup(peer_address));
    move_ports(c, index);
    derive(c, "dir", hf_asprintf("%s/" HF_PROCESS_DIR, c->dir, index));
    if (*c->topics_dir)
        derive(c, "topics-dir", hf_asprintf("%s/" HF_PROCESS_DIR, c->topics_dir, index));
    move_file(c, "unixsocket", c->unixsocket, index);
    move_file(c, "log-file", c->log_file, index);
    move_file(c, "audit-log", c->audit_log, index);
}
