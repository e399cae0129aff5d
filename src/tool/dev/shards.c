/* shards.c: the commands of `holdfast dev` for a cluster with several shards. Every node is a process with a number of
 * its own, and a machine is only a value of the setting `machine`. */
#include "dev/dev.h"
#include "tool/tools.h"

#include <stdio.h>
#include <stdlib.h>

static uint32_t count_nodes(const struct hf_dev *d, uint32_t machine)
{
    uint32_t count = 0;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++)
        count += hf_dev_machine(d, n) == machine;
    return count;
}

/* Records the nodes that a machine lacks for one of each shard. */
static bool fill_machine(struct hf_dev *d, uint32_t machine)
{
    for (uint32_t count = count_nodes(d, machine); count < d->shards; count++) {
        if (hf_dev_nodes(d) == HF_DEV_NODES_MAX)
            return hf_dev_fail(d, "a cluster has at most %u nodes, including removed ones", HF_DEV_NODES_MAX);
        d->added++;
        d->machines[hf_dev_nodes(d)] = machine;
    }
    return true;
}

bool hf_dev_plan_shards(struct hf_dev *d, uint32_t shards)
{
    if (shards < d->shards)
        return hf_dev_fail(d, "the cluster in %s has %u shards, which cannot be merged; wipe it first to get %u",
                           d->dir, d->shards, shards);
    if (shards == 1)
        return true;
    d->shards = shards;
    for (uint32_t n = 1, before = hf_dev_nodes(d); n <= before; n++)
        if (hf_dev_machine(d, n) == n && !d->is_learner[n] && !hf_dev_is_removed(d, n) && !fill_machine(d, n))
            return false;
    return true;
}

bool hf_dev_wait_for_all(const struct hf_dev *d)
{
    char why[400];

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        pid_t pid = hf_dev_pid(d, n);

        if (pid != 0 && !hf_dev_is_paused(pid) && !hf_dev_wait_until_caught_up(d, n, why, sizeof why))
            return hf_dev_fail(d, "node %u is not ready (%s); see %s/node%u/log", n, why, d->dir, n);
    }
    return true;
}

bool hf_dev_split(const struct hf_dev *d, uint32_t leader)
{
    const char *password = getenv("HOLDFAST_REQUIREPASS");
    char server[32], shards[16];
    const char *words[] = {"rebalance", "--server", server, "--shards", shards, NULL};

    if (password && *password)
        setenv("HOLDFAST_PASSWORD", password, 1);
    unsetenv("HOLDFAST_TLS"); /* these may be meant for another cluster */
    unsetenv("HOLDFAST_USER");
    snprintf(server, sizeof server, "127.0.0.1:%u", hf_dev_port(d, leader, HF_DEV_CLIENT));
    snprintf(shards, sizeof shards, "%u", d->shards);
    hf_dev_say(d, "rebalancing for %u shards", d->shards);
    return (hf_dev_wait_for_all(d) && hf_dev_run_tool(d, words)) ||
           hf_dev_fail(d, "the cluster is running, but its %u shards are not complete; see holdfast status", d->shards);
}

bool hf_dev_plan_machine(struct hf_dev *d)
{
    return fill_machine(d, hf_dev_nodes(d) + 1);
}

int hf_dev_add_machine(struct hf_dev *d)
{
    uint32_t first = hf_dev_nodes(d) + 1;

    if (!hf_dev_plan_machine(d) || !hf_dev_check_ports(d) || !hf_dev_start_missing(d, first) || !hf_dev_wait_for_all(d))
        return HF_TOOL_FAILED;
    printf("machine node%u has %u idle nodes; holdfast rebalance moves shards to it\n", first, d->shards);
    return HF_TOOL_OK;
}
