/* shares.c: see shares.h. */
#include "base/shares.h"

#include "base/mem.h"

/* Leads that differ by less than this for each user count as equal. Otherwise thousands of users with tiny items would
 * all be visited for each item. */
#define VISIT_NS 100u

struct holder {
    struct hf_table_link link;
    uint64_t user, amount;
    uint32_t rank;
};

struct hf_fair_user {
    struct hf_table_link link;
    struct hf_list_node in_turns;
    struct hf_list items; /* never empty */
};

/* A bijection, so equal hashes mean equal users. */
static uint64_t hash_of(uint64_t user)
{
    uint64_t product = user * UINT64_C(0x9e3779b97f4a7c15);

    return product ^ product >> 32;
}

/* ---- the tally ---------------------------------------------------------------------------------------- */

static bool holds_more(const void *a, const void *b)
{
    return ((const struct holder *)a)->amount > ((const struct holder *)b)->amount;
}

static const struct hf_heap_order by_amount = {holds_more, offsetof(struct holder, rank)};

static void rank(struct hf_heap *ranks, struct holder *h)
{
    (h->amount == 0 ? hf_heap_remove : h->rank == 0 ? hf_heap_insert : hf_heap_update)(ranks, &by_amount, h);
    if (ranks->n == 0)
        hf_heap_free(ranks);
}

void hf_tally_add(struct hf_tally *t, uint64_t user, int64_t amount)
{
    struct holder *h;

    if (amount == 0)
        return;
    h = hf_table_find(&t->users, hash_of(user));
    if (h == NULL) {
        h = hf_calloc(1, sizeof *h);
        h->user = user;
        hf_table_add(&t->users, &h->link, hash_of(user));
    }
    HF_ASSERT((int64_t)h->amount + amount >= 0);
    h->amount += (uint64_t)amount;
    t->total += (uint64_t)amount;
    if (t->is_ranked)
        rank(&t->ranks, h);
    if (h->amount != 0)
        return;
    hf_table_remove(&t->users, &h->link);
    hf_free(h);
    if (t->users.n == 0)
        hf_table_free(&t->users);
}

static uint64_t amount_at(const struct hf_tally *t, uint64_t hash)
{
    const struct holder *h = hf_table_find(&t->users, hash);

    return h != NULL ? h->amount : 0;
}

uint64_t hf_tally_of(const struct hf_tally *t, uint64_t user)
{
    return amount_at(t, hash_of(user));
}

uint64_t hf_tally_largest(const struct hf_tally *t, uint64_t except)
{
    uint64_t largest = 0;

    for (const struct holder *h = hf_table_first(&t->users); h != NULL; h = hf_table_next(&t->users, &h->link))
        if (h->amount > largest && h->link.hash != hash_of(except))
            largest = h->amount;
    return largest;
}

uint64_t hf_tally_top(const struct hf_tally *t)
{
    const struct holder *top = t->is_ranked ? hf_heap_first(&t->ranks) : hf_table_first(&t->users);

    HF_ASSERT(top != NULL);
    for (const struct holder *h = top; h != NULL && !t->is_ranked; h = hf_table_next(&t->users, &h->link))
        if (h->amount > top->amount)
            top = h;
    return top->user;
}

void hf_tally_clear(struct hf_tally *t)
{
    for (struct holder *h = hf_table_first(&t->users), *next; h != NULL; h = next) {
        next = hf_table_next(&t->users, &h->link);
        hf_free(h);
    }
    hf_table_free(&t->users);
    hf_heap_free(&t->ranks);
    t->total = 0;
}

/* ---- the queue ---------------------------------------------------------------------------------------- */

static void insert(struct hf_fair_queue *q, uint64_t user, struct hf_fair_node *node, bool is_last)
{
    struct hf_fair_user *u = hf_table_find(&q->users, hash_of(user));

    if (u == NULL) {
        u = hf_malloc(sizeof *u);
        u->items = (struct hf_list){0};
        hf_table_add(&q->users, &u->link, hash_of(user));
        hf_list_insert_after(&q->turns, is_last ? q->turns.last : NULL, &u->in_turns);
    }
    node->user = u;
    hf_list_insert_after(&u->items, is_last ? u->items.last : NULL, &node->in_user);
}

void hf_fair_append(struct hf_fair_queue *q, uint64_t user, struct hf_fair_node *node)
{
    insert(q, user, node, true);
}

void hf_fair_prepend(struct hf_fair_queue *q, uint64_t user, struct hf_fair_node *node)
{
    insert(q, user, node, false);
}

void hf_fair_remove(struct hf_fair_queue *q, struct hf_fair_node *node)
{
    struct hf_fair_user *u = node->user;

    node->user = NULL;
    hf_list_remove(&u->items, &node->in_user);
    if (!hf_list_is_empty(&u->items))
        return;
    hf_list_remove(&q->turns, &u->in_turns);
    hf_table_remove(&q->users, &u->link);
    hf_free(u);
}

static struct hf_fair_node *first_of(const struct hf_fair_user *u)
{
    return u != NULL ? HF_LIST_FIRST(struct hf_fair_node, &u->items, in_user) : NULL;
}

struct hf_fair_node *hf_fair_first(const struct hf_fair_queue *q)
{
    return first_of(HF_LIST_FIRST(struct hf_fair_user, &q->turns, in_turns));
}

struct hf_fair_node *hf_fair_next_user(const struct hf_fair_node *node)
{
    return first_of(HF_LIST_NEXT(struct hf_fair_user, node->user, in_turns));
}

struct hf_fair_node *hf_fair_next(const struct hf_fair_node *node)
{
    struct hf_fair_node *next = HF_LIST_NEXT(struct hf_fair_node, node, in_user);

    return next != NULL ? next : hf_fair_next_user(node);
}

void hf_fair_end_turn(struct hf_fair_queue *q, uint64_t user)
{
    struct hf_fair_user *u = q->users.n > 1 ? hf_table_find(&q->users, hash_of(user)) : NULL;

    if (u == NULL)
        return;
    hf_list_remove(&q->turns, &u->in_turns);
    hf_list_append(&q->turns, &u->in_turns);
}

void hf_fair_prefer_least(struct hf_fair_queue *q, const struct hf_tally *held)
{
    struct hf_fair_user *found = NULL;
    uint64_t least = UINT64_MAX;

    HF_LIST_EACH (struct hf_fair_user, u, &q->turns, in_turns) {
        uint64_t amount = amount_at(held, u->link.hash);

        if (amount < least) {
            least = amount;
            found = u;
        }
        if (least == 0)
            break;
    }
    if (found == NULL)
        return;
    hf_list_remove(&q->turns, &found->in_turns);
    hf_list_prepend(&q->turns, &found->in_turns);
}

struct hf_fair_node *hf_fair_choose(struct hf_fair_queue *q)
{
    struct hf_tally *lead = &q->lead_ns;
    uint64_t ns;

    if (lead->total == 0 || q->users.n == 0)
        return hf_fair_first(q);
    hf_fair_prefer_least(q, lead);
    ns = amount_at(lead, hf_fair_first(q)->user->link.hash);
    if (ns == 0)
        return hf_fair_first(q);
    ns += (uint64_t)VISIT_NS * lead->users.n;
    for (struct holder *h = hf_table_first(&lead->users), *next; h != NULL; h = next) {
        next = hf_table_next(&lead->users, &h->link);
        hf_tally_add(lead, h->user, -(int64_t)(h->amount < ns ? h->amount : ns));
    }
    return hf_fair_first(q);
}

void hf_fair_charge(struct hf_fair_queue *q, uint64_t user, uint64_t ns)
{
    if (q->users.n != 0)
        hf_tally_add(&q->lead_ns, user, (int64_t)ns);
    else if (q->lead_ns.total != 0)
        hf_tally_clear(&q->lead_ns);
}

void hf_fair_free(struct hf_fair_queue *q)
{
    hf_tally_clear(&q->lead_ns);
    HF_ASSERT(q->users.n == 0);
    hf_table_free(&q->users);
}
