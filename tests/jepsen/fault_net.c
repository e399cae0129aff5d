/* fault_net.c: temporary bandwidth limits, delay and packet loss, at one node or at all. With namespaces, the kernel's
 * traffic control (tc) provides them. If it cannot delay or drop packets, links are instead cut for a few milliseconds
 * at a time, which drops the packets in transit. Relays can delay and limit bandwidth; TCP hides loss from them. */
#include "jepsen/faults.h"

#include <stdio.h>
#include <string.h>

/* Bursts of loss: all links of the nodes, again and again, for moments. */
static void lose_in_bursts(struct hj_faults *f, unsigned nodes, int64_t until)
{
    struct hj_cluster *c = f->cluster;

    while (hj_now() < until && !hj_interrupted) {
        for (unsigned a = 0; a < c->n; a++)
            for (unsigned b = 0; b < c->n; b++)
                c->cut[a][b] = a != b && ((nodes >> a & 1) || (nodes >> b & 1)) && hj_dice(f, 2);
        hj_cluster_links(c);
        hj_wait_ms(f, 5 + (int64_t)hj_dice(f, 40));
        memset(c->cut, 0, sizeof c->cut);
        hj_cluster_links(c);
        hj_wait_ms(f, 20 + (int64_t)hj_dice(f, 200));
    }
}

void hj_net_fault(struct hj_faults *f, unsigned depth)
{
    struct hj_cluster *c = f->cluster;
    enum hj_quality how = (enum hj_quality)hj_dice(f, 3);
    static const char *const names[] = {"slow", "late", "lossy"};
    static const unsigned amounts[3][3] = {{200, 1000, 8000}, {15, 60, 250}, {2, 8, 20}};
    unsigned amount = amounts[how][hj_dice(f, 3)], nodes;
    char chosen[128], text[256];
    bool in_bursts = false;
    int64_t ms = hj_a_while(f);

    nodes = hj_choose_some(f, chosen, sizeof chosen);
    if (c->mode == HJ_MODE_RELAY && how == HJ_QUALITY_LOSS)
        how = HJ_QUALITY_DELAY;
    for (unsigned i = 0; i < c->n; i++) {
        if (!(nodes >> i & 1))
            continue;
        if (c->mode == HJ_MODE_NETWORK)
            in_bursts |= !hj_network_degrade(c, i, how, amount);
        else
            hj_relays_degrade(c, i, how == HJ_QUALITY_DELAY ? amount : 0, amount,
                              how == HJ_QUALITY_SLOW ? amount / 8 : 0);
    }
    if (in_bursts)
        snprintf(text, sizeof text, "%s loses packets in bursts", chosen);
    else
        snprintf(text, sizeof text, "%s %s (%u %s)", chosen, names[how], amount,
                 how == HJ_QUALITY_SLOW    ? "kbit/s"
                 : how == HJ_QUALITY_DELAY ? "ms"
                                           : "%");
    hj_load_note(f->load, HJ_NOTE_BEGIN, "net", text);
    if (in_bursts)
        lose_in_bursts(f, nodes, hj_now() + ms * HJ_MS);
    else
        hj_last_for(f, HJ_F_NET, ms, depth);
    for (unsigned i = 0; i < c->n; i++) {
        if (!(nodes >> i & 1))
            continue;
        if (c->mode == HJ_MODE_NETWORK)
            hj_network_restore(c, i);
        else
            hj_relays_degrade(c, i, 0, 0, 0);
    }
    hj_load_note(f->load, HJ_NOTE_END, "net", text);
}
