/* reserve.c: --free-ports, which gives each node a block of ports that no other cluster of `holdfast dev` uses.
 *
 * A process examines a block only while it owns the abstract socket of that block, and keeps the socket until it exits.
 * By then, a link in /tmp leads to the cluster.conf that lists the block. The link protects the ports of a stopped
 * node, and becomes void when that file no longer lists them. */
#include "dev/dev.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* Below the usual ports of outgoing connections, and the node ports of Kubernetes. */
#define PORT_FIRST 20000u
#define PORT_END   30000u
#define BLOCK_NAME "holdfast-dev-ports-%u"
#define LINK_BYTES 64
#define CONF_BYTES 8192

/* Not in $TMPDIR, which often differs between test runs. Like the ports and the lock, a link belongs to one network
 * namespace. */
static void name_link(char out[LINK_BYTES], uint32_t first)
{
    struct stat st;
    uintmax_t network = stat("/proc/self/ns/net", &st) == 0 ? st.st_ino : 0;

    snprintf(out, LINK_BYTES, "/tmp/" BLOCK_NAME "-%ju", first, network);
}

/* Returns a descriptor, or -1 if another process has the block. */
static int lock_block(uint32_t first)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    snprintf(address.sun_path + 1, sizeof address.sun_path - 1, BLOCK_NAME, first);
    if (fd >= 0 && bind(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* The link of another user is never followed. */
static bool is_reserved(const char *link, uint32_t first)
{
    char conf[CONF_BYTES], line_end[16];
    struct stat st;

    if (lstat(link, &st) != 0)
        return false;
    snprintf(line_end, sizeof line_end, "=%u\n", first);
    return st.st_uid != geteuid() || (hf_dev_read(link, conf, sizeof conf) > 0 && strstr(conf, line_end));
}

static bool is_available(const struct hf_dev *d, const char *link, uint32_t first)
{
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++)
        if (d->blocks[n] == first)
            return false;
    if (is_reserved(link, first))
        return false;
    for (uint32_t port = first; port < first + HF_DEV_PORT_KINDS; port++)
        if (!hf_dev_is_port_free(port))
            return false;
    return true;
}

static bool reserve_block(const struct hf_dev *d, uint32_t first)
{
    char link[LINK_BYTES], conf[HF_DEV_PATH_BYTES];
    int lock = lock_block(first);

    if (lock < 0)
        return false;
    name_link(link, first);
    if (!is_available(d, link, first)) {
        close(lock);
        return false;
    }
    snprintf(conf, sizeof conf, "%.4000s/cluster.conf", d->dir);
    (void)unlink(link);
    if (symlink(conf, link) != 0)
        hf_dev_fail(d, "warning: cannot create %s, so another cluster can take the ports of a stopped node", link);
    return true;
}

bool hf_dev_reserve_ports(struct hf_dev *d)
{
    uint32_t first = PORT_FIRST;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        for (; d->blocks[n] == 0; first += HF_DEV_PORT_KINDS) {
            if (first + HF_DEV_PORT_KINDS > PORT_END)
                return hf_dev_fail(d, "no ports from %u to %u are free for node %u", PORT_FIRST, PORT_END - 1, n);
            if (reserve_block(d, first))
                d->blocks[n] = first;
        }
    }
    d->base_port = hf_dev_port(d, 1, HF_DEV_CLIENT);
    d->peer_port = hf_dev_port(d, 1, HF_DEV_PEER);
    return true;
}

void hf_dev_release_ports(const struct hf_dev *d)
{
    char conf[HF_DEV_PATH_BYTES];

    snprintf(conf, sizeof conf, "%.4000s/cluster.conf", d->dir);
    for (uint32_t n = 1; d->has_free_ports && n <= hf_dev_nodes(d); n++) {
        char link[LINK_BYTES], target[HF_DEV_PATH_BYTES] = "";

        name_link(link, d->blocks[n]);
        if (readlink(link, target, sizeof target - 1) > 0 && strcmp(target, conf) == 0)
            (void)unlink(link);
    }
}
