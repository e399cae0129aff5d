/* port.c: assigns the ports of a `holdfast dev` cluster and detects conflicts. */
#include "base/mem.h"
#include "dev/dev.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define BASE_PORTS 10u /* that are tried when none was asked for */

uint32_t hf_dev_port(const struct hf_dev *d, uint32_t n, enum hf_dev_port kind)
{
    static const uint32_t shifts[] = {[HF_DEV_CLIENT] = 0,  [HF_DEV_TLS] = 250,    [HF_DEV_CLUSTER] = 500,
                                      [HF_DEV_HTTP] = 1000, [HF_DEV_KAFKA] = 2000, [HF_DEV_SQL] = 3000,
                                      [HF_DEV_RELAY] = 750};

    if (d->has_free_ports)
        return d->blocks[n] + (uint32_t)kind;
    if (kind == HF_DEV_PEER)
        return (uint32_t)d->peer_port + n - 1;
    return (uint32_t)d->base_port + shifts[kind] + n - 1;
}

/* Where the kernel gives none of them to an outgoing connection, which would keep a node from starting as long as it
 * lasts, and a minute longer. */
static int64_t choose_peer_port(int64_t base)
{
    static const int64_t shifts[] = {10000, 4000, -1000, -10000, -20000, -30000};
    int64_t low = 32768, high = 60999;
    char line[64] = "", *end;
    FILE *f = fopen("/proc/sys/net/ipv4/ip_local_port_range", "re");

    if (f) {
        if (fgets(line, sizeof line, f)) {
            low = strtol(line, &end, 10);
            high = strtol(end, NULL, 10);
        }
        fclose(f);
    }
    for (size_t i = 0; i < sizeof shifts / sizeof shifts[0]; i++) {
        int64_t first = base + shifts[i], last = first + HF_DEV_NODES_MAX - 1;

        if (first >= 1024 && last <= UINT16_MAX && (last < low || first > high))
            return first;
    }
    return base + 10000; /* nearly all ports are for outgoing connections here: as good as any */
}

bool hf_dev_check_ports(struct hf_dev *d)
{
    int64_t nodes = hf_dev_nodes(d);

    if (d->has_free_ports)
        return hf_dev_reserve_ports(d);
    if (d->base_port < 1 || d->base_port + 10000 + nodes - 1 > UINT16_MAX)
        return hf_dev_fail(
            d, "base port %" PRId64 " is out of range: with %" PRId64 " nodes it must be between 1 and %" PRId64,
            d->base_port, nodes, UINT16_MAX + 1 - 10000 - nodes);
    if (d->peer_port < 0)
        d->peer_port = choose_peer_port(d->base_port);
    return true;
}

/* ---- who has them -------------------------------------------------------------------------------------- */

/* The directory of the cluster whose node has this command line and listens on `port` of the loopback; 0 = on any. */
static bool take_dir(const char *words, size_t len, uint32_t port, char *out, size_t size)
{
    char address[32];
    const char *dir = NULL, *end = words + len;
    bool is_it = port == 0;

    snprintf(address, sizeof address, "127.0.0.1:%u", port);
    for (const char *word = words; word < end; word += strlen(word) + 1) {
        const char *value = word + strlen(word) + 1;
        size_t n = strlen(word);

        if (value >= end)
            break;
        is_it = is_it || (n > 6 && strcmp(word + n - 6, "listen") == 0 && strcmp(value, address) == 0);
        if (strcmp(word, "--dir") == 0)
            dir = value;
    }
    if (!is_it || !dir || *dir != '/' || !strstr(dir, "/node"))
        return false;
    snprintf(out, size, "%.*s", (int)(strrchr(dir, '/') - dir), dir);
    return true;
}

/* Such a process, for example in a container, has its own loopback interface. */
static bool has_other_network(const char *pid)
{
    struct stat own, other;
    char path[300];

    snprintf(path, sizeof path, "/proc/%s/ns/net", pid);
    return stat("/proc/self/ns/net", &own) == 0 && stat(path, &other) == 0 && own.st_ino != other.st_ino;
}

bool hf_dev_find_other(uint32_t port, char *out, size_t size)
{
    size_t words_size = (size_t)1 << 17;
    char *words = hf_malloc(words_size), path[300];
    DIR *proc = opendir("/proc");
    bool is_found = false;

    for (const struct dirent *e; proc && !is_found && (e = readdir(proc));) {
        size_t len;

        if (!isdigit((unsigned char)e->d_name[0]) || has_other_network(e->d_name))
            continue;
        snprintf(path, sizeof path, "/proc/%s/cmdline", e->d_name);
        len = hf_dev_read(path, words, words_size);
        is_found = len > 0 && strstr(words, "holdfastd") && take_dir(words, len, port, out, size);
    }
    if (proc)
        closedir(proc);
    hf_free(words);
    return is_found;
}

/* The server itself reports any obstacle other than another listener. */
bool hf_dev_is_port_free(uint32_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), yes = 1;
    bool is_free;

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (fd < 0)
        return true;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    is_free =
        (bind(fd, (const struct sockaddr *)&address, sizeof address) == 0 && listen(fd, 1) == 0) || errno != EADDRINUSE;
    close(fd);
    return is_free;
}

/* A port of node n that somebody else has; 0 = none. */
static uint32_t find_taken(const struct hf_dev *d, uint32_t n)
{
    static const enum hf_dev_port kinds[] = {HF_DEV_CLIENT, HF_DEV_CLUSTER, HF_DEV_PEER,
                                             HF_DEV_HTTP,   HF_DEV_KAFKA,   HF_DEV_SQL};

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        bool is_optional = !d->has_free_ports && (kinds[i] == HF_DEV_KAFKA || kinds[i] == HF_DEV_SQL);

        if (!is_optional && !hf_dev_is_port_free(hf_dev_port(d, n, kinds[i])))
            return hf_dev_port(d, n, kinds[i]);
    }
    return 0;
}

bool hf_dev_check_free(const struct hf_dev *d, uint32_t n)
{
    char other[HF_DEV_PATH_BYTES];
    uint32_t port = find_taken(d, n);

    if (port == 0)
        return true;
    if (d->has_free_ports)
        return hf_dev_fail(d, "node %u cannot start: port %u is in use by another program", n, port);
    if (hf_dev_find_other(port, other, sizeof other))
        return hf_dev_fail(d,
                           "node %u cannot start: port %u is in use by the cluster in %s (select that cluster with "
                           "--dir, or other ports with --base-port P)",
                           n, port, other);
    return hf_dev_fail(d, "node %u cannot start: port %u is in use by another program (use --base-port)", n, port);
}

void hf_dev_choose_base_port(struct hf_dev *d, uint32_t nodes)
{
    char other[HF_DEV_PATH_BYTES];
    uint32_t first = 0;

    for (uint32_t i = 0; i < BASE_PORTS; i++) {
        uint32_t taken = 0;

        d->base_port = HF_DEV_PORT_DEFAULT + i * HF_DEV_NODES_MAX;
        d->peer_port = choose_peer_port(d->base_port);
        for (uint32_t n = 1; n <= nodes && taken == 0; n++)
            taken = find_taken(d, n);
        if (i == 0)
            first = taken;
        if (taken != 0)
            continue;
        if (first != 0 && hf_dev_find_other(first, other, sizeof other))
            hf_dev_say(d, "port %u is in use by the cluster in %s: using other ports", first, other);
        else if (first != 0)
            hf_dev_say(d, "port %u is in use by another program: using other ports", first);
        return;
    }
    d->base_port = HF_DEV_PORT_DEFAULT; /* the start will say what is wrong with it */
}
