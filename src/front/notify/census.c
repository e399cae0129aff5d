/* census.c: nodes send each other their subscriber counts directly, outside the log. PUBSUB uses these
 * estimates when the state cannot answer: while it has no level yet, and while there is no leader.
 * Changes are sent after a few milliseconds; a node that has reconnected receives all counts. */
#include "notify/internal.h"

#include "base/mem.h"
#include "command/subscription.h"

#define GATHER_MS 5u

static struct hf_notify_node *find_node(struct hf_notify *nt, uint64_t id, bool may_add)
{
    struct hf_notify_node *free_one = NULL;

    for (uint32_t i = 0; i < HF_NOTIFY_NODES_MAX; i++) {
        if (nt->nodes[i].id == id)
            return &nt->nodes[i];
        if (nt->nodes[i].id == 0 && free_one == NULL)
            free_one = &nt->nodes[i];
    }
    if (!may_add || !free_one)
        return NULL;
    *free_one = (struct hf_notify_node){.id = id, .lacks_all = true};
    return free_one;
}

/* ---- sending ------------------------------------------------------------------------------------- */

void hf_notify_census_note(struct hf_notify *nt, struct hf_notify_topic *t)
{
    if (!t->is_unsent) {
        t->is_unsent = true;
        t->next_unsent = nt->topics.unsent;
        nt->topics.unsent = t;
    }
    if (!hf_timer_is_active(&nt->census_timer))
        nt->config.env->timer_start(nt->config.env, &nt->census_timer, GATHER_MS);
}

static void put_topic_of_ours(void *data, struct hf_notify_topic *t)
{
    if (t->n_counted != 0)
        hf_notify_topic_put(data, t);
}

static void send_counts(struct hf_notify *nt, struct hf_notify_node *node, const struct hf_buf *changes)
{
    struct hf_buf all = {0};

    if (node->lacks_all) {
        hf_buf_put_u8(&all, HF_TOLD_ALL_COUNTS);
        hf_notify_topics_visit(nt, put_topic_of_ours, &all);
        node->lacks_all = !hf_dispatcher_tell(nt->config.dispatcher, node->id, hf_buf_slice(&all));
        hf_buf_free(&all);
    } else if (changes->len > 1) {
        node->lacks_all = !hf_dispatcher_tell(nt->config.dispatcher, node->id, hf_buf_slice(changes));
    }
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_notify *nt = timer->data;
    struct hf_buf changes = {0};
    struct hf_notify_topic *t;

    hf_buf_put_u8(&changes, HF_TOLD_CHANGED_COUNTS);
    for (t = nt->topics.unsent; t; t = t->next_unsent)
        hf_notify_topic_put(&changes, t);
    for (uint32_t i = 0; i < HF_NOTIFY_NODES_MAX; i++)
        if (nt->nodes[i].id != 0)
            send_counts(nt, &nt->nodes[i], &changes);
    hf_buf_free(&changes);
    while ((t = nt->topics.unsent) != NULL) {
        nt->topics.unsent = t->next_unsent;
        t->is_unsent = false;
        hf_notify_topic_release(nt, t);
    }
}

/* ---- receiving ----------------------------------------------------------------------------------- */

struct forgetting {
    struct hf_notify *nt;
    uint32_t node;
};

static void forget(void *data, struct hf_notify_topic *t)
{
    const struct forgetting *f = data;

    t->elsewhere[f->node] = 0;
    hf_notify_topic_release(f->nt, t);
}

static void forget_node(struct hf_notify *nt, const struct hf_notify_node *node)
{
    struct forgetting f = {nt, (uint32_t)(node - nt->nodes)};

    hf_notify_topics_visit(nt, forget, &f);
}

void hf_notify_census_receive(void *data, uint64_t id, struct hf_slice bytes)
{
    struct hf_notify *nt = data;
    struct hf_reader in = hf_reader(bytes);
    uint8_t told = hf_read_u8(&in);
    struct hf_notify_node *node = told <= HF_TOLD_ALL_COUNTS ? find_node(nt, id, true) : NULL;

    if (!node || nt->is_closing)
        return;
    if (told == HF_TOLD_ALL_COUNTS)
        forget_node(nt, node);
    while (hf_reader_left(&in) != 0) {
        uint8_t kind = hf_read_u8(&in);
        uint32_t n = hf_read_u32(&in);
        struct hf_slice name = hf_read_slice(&in);
        struct hf_notify_topic *t;

        if (in.failed || !hf_subscription_is_told((enum hf_subscription)kind))
            return;
        t = hf_notify_topic_open(nt, (enum hf_subscription)kind, name);
        if (t->n == 0)
            hf_payer_take_over(HF_PAYER_NODE, t);
        t->elsewhere[node - nt->nodes] = n;
        hf_notify_topic_release(nt, t);
    }
}

/* ---- the other nodes ----------------------------------------------------------------------------- */

/* Forgets the counts of nodes that are no longer connected, and sends all counts to new ones. */
void hf_notify_census_tick(struct hf_notify *nt)
{
    uint64_t ids[HF_NOTIFY_NODES_MAX];
    uint32_t n = hf_dispatcher_linked_nodes(nt->config.dispatcher, ids, HF_NOTIFY_NODES_MAX);
    bool lacks_any = false;

    for (uint32_t i = 0; i < HF_NOTIFY_NODES_MAX; i++) {
        struct hf_notify_node *node = &nt->nodes[i];
        uint32_t k = 0;

        while (k < n && ids[k] != node->id)
            k++;
        if (node->id == 0 || k < n)
            continue;
        forget_node(nt, node);
        *node = (struct hf_notify_node){0};
    }
    for (uint32_t k = 0; k < n; k++) {
        const struct hf_notify_node *node = find_node(nt, ids[k], true);

        lacks_any |= node && node->lacks_all;
    }
    if (lacks_any && !hf_timer_is_active(&nt->census_timer))
        nt->config.env->timer_start(nt->config.env, &nt->census_timer, 0);
}

void hf_notify_census_open(struct hf_notify *nt)
{
    nt->census_timer.data = nt;
    nt->census_timer.cb = on_timer;
}
