/* network.c: a private network. The harness enters a new network namespace that contains a bridge. Each node gets a
 * namespace with one end of a veth pair; the other end is a port of the bridge:
 *
 *     harness 10.231.0.254 -- bridge hf0 -- port n1 == eth0 10.231.0.1 in the namespace of node 1
 *                                        -- port n2 == eth0 10.231.0.2 ...
 *
 * The namespaces are anonymous and live only as long as their processes and descriptors, so nothing is left behind
 * however the harness ends, and nothing outside is changed. Neighbour entries are static. A link is cut by giving the
 * sender an unused hardware address for the receiver. Packets then vanish silently in that direction only, without a
 * packet filter. Without root, the harness also tries a user namespace. */
#include "jepsen/run.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static bool write_text(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool ok = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text);

    if (fd >= 0)
        close(fd);
    return ok;
}

static bool enter_namespace(void)
{
    char map[64];
    unsigned uid = geteuid(), gid = getegid();

    if (uid == 0 && unshare(CLONE_NEWNET | CLONE_NEWNS) == 0)
        return true;
    if (unshare(CLONE_NEWUSER | CLONE_NEWNET | CLONE_NEWNS) != 0)
        return false;
    snprintf(map, sizeof map, "0 %u 1\n", uid);
    write_text("/proc/self/setgroups", "deny");
    if (!write_text("/proc/self/uid_map", map))
        return false;
    snprintf(map, sizeof map, "0 %u 1\n", gid);
    return write_text("/proc/self/gid_map", map);
}

/* A new network namespace that is held by a descriptor. */
static int new_namespace(void)
{
    int ready[2], fd = -1, status;
    char path[64], byte;
    pid_t pid;

    if (pipe2(ready, O_CLOEXEC) != 0)
        return -1;
    pid = fork();
    if (pid == 0) {
        close(ready[0]);
        if (unshare(CLONE_NEWNET) == 0 && write(ready[1], "x", 1) == 1)
            pause();
        _exit(1);
    }
    close(ready[1]);
    if (pid > 0 && read(ready[0], &byte, 1) == 1) {
        snprintf(path, sizeof path, "/proc/%d/ns/net", (int)pid);
        fd = open(path, O_RDONLY | O_CLOEXEC);
    }
    close(ready[0]);
    if (pid > 0) {
        kill(pid, SIGKILL);
        while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
            continue;
    }
    return fd;
}

static bool ip(int netns, const char *script)
{
    static const char *const argv[] = {"ip", "-batch", "-", NULL};

    return hj_run(netns, argv, script);
}

static bool add_node(struct hj_cluster *c, struct hj_node *node)
{
    unsigned i = node->number;
    char path[64];
    struct hf_buf script = {0};
    bool ok;

    node->netns = new_namespace();
    if (node->netns < 0)
        return false;
    /* The pair is made here, one end goes over by the descriptor's path. */
    snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), node->netns);
    hf_buf_printf(&script,
                  "link add n%u type veth peer name p%u address 02:48:46:00:00:%02x\n"
                  "link set n%u master hf0 up\n"
                  "link set p%u netns %s name eth0\n",
                  i, i, i, i, i, path);
    hf_buf_put_u8(&script, 0);
    ok = ip(-1, (char *)script.data);
    script.len = 0;
    hf_buf_printf(&script, "link set lo up\nlink set eth0 up\naddr add 10.231.0.%u/24 dev eth0\n", i);
    for (unsigned j = 1; j <= c->n; j++)
        if (j != i)
            hf_buf_printf(&script, "neigh replace 10.231.0.%u lladdr 02:48:46:00:00:%02x dev eth0 nud permanent\n", j,
                          j);
    hf_buf_put_u8(&script, 0);
    ok = ok && ip(node->netns, (char *)script.data);
    hf_buf_free(&script);
    return ok;
}

/* A new namespace has it down, and relays may have to do in this one if the rest cannot be made. */
static void raise_loopback(void)
{
    struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return;
    ioctl(fd, SIOCSIFFLAGS, &request);
    close(fd);
}

static void forget_nodes(struct hj_cluster *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        if (c->nodes[i].netns >= 0)
            close(c->nodes[i].netns);
        c->nodes[i].netns = -1;
    }
}

bool hj_network_open(struct hj_cluster *c)
{
    if (!enter_namespace())
        return false;
    raise_loopback();
    if (!ip(-1, "link add hf0 type bridge\nlink set hf0 up\naddr add 10.231.0.254/24 dev hf0\n"))
        return false;
    for (unsigned i = 0; i < c->n; i++) {
        struct hj_node *node = &c->nodes[i];

        if (!add_node(c, node)) {
            forget_nodes(c);
            return false;
        }
        snprintf(node->host, sizeof node->host, "10.231.0.%u", node->number);
        node->port = 7379;
        node->peer_port = 17379;
        node->kafka_port = 9379;
        node->cluster_port = 6379;
    }
    return true;
}

void hj_network_link(struct hj_cluster *c, unsigned from, unsigned to, bool cut)
{
    char script[128];

    snprintf(script, sizeof script, "neigh replace 10.231.0.%u lladdr 02:48:46:%s:00:%02x dev eth0 nud permanent\n",
             c->nodes[to].number, cut ? "ff" : "00", c->nodes[to].number);
    ip(c->nodes[from].netns, script);
}

/* Of what a node sends, on its own end of the pair: never on lo, nor on anything outside. */
static bool tc(struct hj_cluster *c, unsigned node, const char *verb, const char *const *words)
{
    const char *argv[24] = {"tc", "qdisc", verb, "dev", "eth0", "root"};
    unsigned n = 6;

    for (unsigned i = 0; words && words[i] && n < 23; i++)
        argv[n++] = words[i];
    return hj_run_quietly(c->nodes[node].netns, argv);
}

bool hj_network_degrade(struct hj_cluster *c, unsigned node, enum hj_quality how, unsigned amount)
{
    char first[32], second[32], third[32];

    switch (how) {
    case HJ_QUALITY_SLOW: {
        const char *const words[] = {"tbf", "rate", first, "burst", "16kb", "latency", "2s", NULL};

        snprintf(first, sizeof first, "%ukbit", amount);
        return tc(c, node, "replace", words);
    }
    case HJ_QUALITY_DELAY: {
        const char *const words[] = {"netem", "delay", first, second, "25%", NULL};

        snprintf(first, sizeof first, "%ums", amount);
        snprintf(second, sizeof second, "%ums", amount / 2);
        return tc(c, node, "replace", words);
    }
    case HJ_QUALITY_LOSS: {
        const char *const words[] = {"netem", "delay",     "5ms",  "5ms",     "loss", first,
                                     "25%",   "duplicate", second, "reorder", third,  NULL};

        snprintf(first, sizeof first, "%u%%", amount);
        snprintf(second, sizeof second, "%u%%", amount / 4 + 1);
        snprintf(third, sizeof third, "%u%%", amount);
        return tc(c, node, "replace", words);
    }
    }
    return false;
}

void hj_network_restore(struct hj_cluster *c, unsigned node)
{
    tc(c, node, "del", NULL);
}
