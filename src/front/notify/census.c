/* census.c: nodes send each other their subscriber counts directly, outside the log. PUBLISH and PUBSUB use these
 * estimates when the state cannot answer: below HF_LEVEL_SUBSCRIBERS, and PUBSUB also while there is no leader. Changes
 * are sent after a few milliseconds, and all counts to a node that has come back. */
#include "redis/internal.h"

#include "base/mem.h"
#include "command/subscription.h"

#define GATHER_MS 5u

static struct hf_net_node *find_node(struct hf_net *net, uint64_t id, bool may_add)
{
    struct hf_net_node *free_one = NULL;

    for (uint32_t i = 0; i < HF_NET_NODES_MAX; i++) {
        if (net->nodes[i].id == id)
            return &net->nodes[i];
        if (net->nodes[i].id == 0 && free_one == NULL)
            free_one = &net->nodes[i];
    }
    if (!may_add || !free_one)
        return NULL;
    *free_one = (struct hf_net_node){.id = id, .lacks_all = true};
    return free_one;
}

/* ---- telling ------------------------------------------------------------------------------------- */

void hf_net_census_note(struct hf_net *net, struct hf_net_topic *t)
{
    if (!t->is_untold) {
        t->is_untold = true;
        t->next_untold = net->topics.untold;
        net->topics.untold = t;
    }
    if (!hf_timer_is_active(&net->census_timer))
        net->env->timer_start(net->env, &net->census_timer, GATHER_MS);
}

static void put_topic_of_ours(void *data, struct hf_net_topic *t)
{
    if (t->n_counted != 0)
        hf_net_topic_put(data, t);
}

static void tell(struct hf_net *net, struct hf_net_node *node, const struct hf_buf *changes)
{
    struct hf_buf all = {0};

    if (node->lacks_all) {
        hf_buf_put_u8(&all, 1);
        hf_net_topics_visit(net, put_topic_of_ours, &all);
        node->lacks_all = !hf_dispatcher_tell(net->dispatcher, node->id, hf_buf_slice(&all));
        hf_buf_free(&all);
    } else if (changes->len > 1) {
        node->lacks_all = !hf_dispatcher_tell(net->dispatcher, node->id, hf_buf_slice(changes));
    }
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_net *net = timer->data;
    struct hf_buf changes = {0};
    struct hf_net_topic *t;

    hf_buf_put_u8(&changes, 0);
    for (t = net->topics.untold; t; t = t->next_untold)
        hf_net_topic_put(&changes, t);
    for (uint32_t i = 0; i < HF_NET_NODES_MAX; i++)
        if (net->nodes[i].id != 0)
            tell(net, &net->nodes[i], &changes);
    hf_buf_free(&changes);
    while ((t = net->topics.untold) != NULL) {
        net->topics.untold = t->next_untold;
        t->is_untold = false;
        hf_net_topic_release(net, t);
    }
}

/* ---- hearing ------------------------------------------------------------------------------------- */

struct forgetting {
    struct hf_net *net;
    uint32_t node;
};

static void forget(void *data, struct hf_net_topic *t)
{
    const struct forgetting *f = data;

    t->elsewhere[f->node] = 0;
    hf_net_topic_release(f->net, t);
}

static void forget_node(struct hf_net *net, const struct hf_net_node *node)
{
    struct forgetting f = {net, (uint32_t)(node - net->nodes)};

    hf_net_topics_visit(net, forget, &f);
}

void hf_net_census_told(void *data, uint64_t id, struct hf_slice bytes)
{
    struct hf_net *net = data;
    struct hf_net_node *node = find_node(net, id, true);
    struct hf_reader in = hf_reader(bytes);

    if (!node || net->is_closing)
        return;
    if (hf_read_u8(&in) != 0)
        forget_node(net, node);
    while (hf_reader_left(&in) != 0) {
        uint8_t kind = hf_read_u8(&in);
        uint32_t n = hf_read_u32(&in);
        struct hf_slice name = hf_read_slice(&in);
        struct hf_net_topic *t;

        if (in.failed || !hf_subscription_is_told((enum hf_subscription)kind))
            return;
        t = hf_net_topic_open(net, (enum hf_subscription)kind, name);
        t->elsewhere[node - net->nodes] = n;
        hf_net_topic_release(net, t);
    }
}

/* ---- the other nodes ----------------------------------------------------------------------------- */

/* Once a second: those that are gone have no clients, and those that are new are told everything. */
void hf_net_census_tick(struct hf_net *net)
{
    uint64_t ids[HF_NET_NODES_MAX];
    uint32_t n = hf_dispatcher_linked_nodes(net->dispatcher, ids, HF_NET_NODES_MAX);
    bool lacks_any = false;

    for (uint32_t i = 0; i < HF_NET_NODES_MAX; i++) {
        struct hf_net_node *node = &net->nodes[i];
        uint32_t k = 0;

        while (k < n && ids[k] != node->id)
            k++;
        if (node->id == 0 || k < n)
            continue;
        forget_node(net, node);
        *node = (struct hf_net_node){0};
    }
    for (uint32_t k = 0; k < n; k++) {
        const struct hf_net_node *node = find_node(net, ids[k], true);

        lacks_any |= node && node->lacks_all;
    }
    if (lacks_any && !hf_timer_is_active(&net->census_timer))
        net->env->timer_start(net->env, &net->census_timer, 0);
}

void hf_net_census_open(struct hf_net *net)
{
    net->census_timer.data = net;
    net->census_timer.cb = on_timer;
}
