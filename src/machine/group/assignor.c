/* assignor.c: the uniform and range assignors.
 *
 * Topics with the same subscribers form a pool, whose partitions are interchangeable. The uniform assignor first
 * decides how many partitions of each pool a member receives, and only then which ones, so that each moves at most
 * once. With equal subscriptions there is a single pool. */
#include "group/assignor.h"

#include "base/mem.h"

#include <stdlib.h>

/* Balancing visits all shares in each round. It may use ROUNDS_MIN rounds, and more within VISITS_MAX. */
#define ROUNDS_MIN 10u
#define VISITS_MAX 1000000u

/* A subscriber's part of a pool. */
struct share {
    uint32_t member;
    uint32_t held;  /* partitions in the previous assignment */
    uint32_t count; /* partitions in the new one */
};

struct pool {
    struct share *shares; /* in the order of the members */
    uint32_t n_shares;
    uint32_t first_topic, last_topic;
    uint32_t n_partitions;
};

struct plan {
    const struct group_assignor_topic *topics;
    uint32_t n_members;
    uint32_t *next_topic; /* of each topic, in its pool; UINT32_MAX at the end */
    struct pool *pools;
    uint32_t n_pools;
    uint32_t *loads;    /* of each member: the sum of its counts */
    uint32_t *share_of; /* of each member, in the pool that was last selected */
};

static const char *const names[] = {[GROUP_ASSIGNOR_UNIFORM] = "uniform", [GROUP_ASSIGNOR_RANGE] = "range"};

bool group_assignor_find(struct hf_slice name, enum group_assignor *assignor)
{
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (hf_slice_eq(name, hf_slice_str(names[i]))) {
            *assignor = (enum group_assignor)i;
            return true;
        }
    }
    return false;
}

const char *group_assignor_name(enum group_assignor assignor)
{
    return names[assignor];
}

/* ---- pools --------------------------------------------------------------------------------------- */

/* A set of subscribers: those of `parent`, and the sorted members from `begin` up to `end`. Set 0 is empty. */
struct subscribers {
    uint32_t parent, begin, end;
    uint32_t n_members;
    uint32_t child; /* the last set that was derived from it, or 0 */
    uint32_t pool;  /* its index + 1, or 0 */
};

static int compare_members(const void *left, const void *right)
{
    const struct group_assignor_member *a = *(const struct group_assignor_member *const *)left;
    const struct group_assignor_member *b = *(const struct group_assignor_member *const *)right;
    int order = (a->instance.len == 0) - (b->instance.len == 0);

    if (order == 0)
        order = hf_slice_cmp(a->instance, b->instance);
    if (order == 0)
        order = hf_slice_cmp(a->id, b->id);
    return order != 0 ? order : (a > b) - (a < b);
}

static bool same_subscription(const struct group_assignor_member *a, const struct group_assignor_member *b)
{
    return a->n_topics == b->n_topics && (a->n_topics == 0 || a->topics == b->topics ||
                                          memcmp(a->topics, b->topics, a->n_topics * sizeof *a->topics) == 0);
}

/* Returns the sets, and stores the set of each topic in `set_of`, which must be zeroed. */
static struct subscribers *find_subscribers(const struct group_assignor_member *const *sorted, uint32_t n_members,
                                            uint32_t *set_of)
{
    uint32_t n_sets = 1, capacity = 64;
    struct subscribers *sets = hf_calloc(capacity, sizeof *sets);

    for (uint32_t begin = 0, end = 0; begin < n_members; begin = end) {
        const struct group_assignor_member *m = sorted[begin];
        uint32_t first_new = n_sets;

        while (end < n_members && same_subscription(m, sorted[end]))
            end++;
        for (uint32_t i = 0; i < m->n_topics; i++) {
            uint32_t old = set_of[m->topics[i]];

            if (sets[old].child < first_new) {
                if (n_sets == capacity) {
                    capacity *= 2;
                    sets = hf_realloc(sets, capacity * sizeof *sets);
                }
                sets[n_sets] = (struct subscribers){
                    .parent = old, .begin = begin, .end = end, .n_members = sets[old].n_members + end - begin};
                sets[old].child = n_sets++;
            }
            set_of[m->topics[i]] = sets[old].child;
        }
    }
    return sets;
}

static void find_pools(struct plan *p, uint32_t n_topics, const struct group_assignor_member *members)
{
    const struct group_assignor_member **sorted = hf_calloc(p->n_members, sizeof(struct group_assignor_member *));
    uint32_t *set_of = hf_calloc(n_topics, sizeof *set_of);
    struct subscribers *sets;

    for (uint32_t i = 0; i < p->n_members; i++)
        sorted[i] = &members[i];
    qsort(sorted, p->n_members, sizeof(struct group_assignor_member *), compare_members);
    sets = find_subscribers(sorted, p->n_members, set_of);
    for (uint32_t t = 0; t < n_topics; t++) {
        struct subscribers *set = &sets[set_of[t]];
        struct pool *pool = &p->pools[set->pool != 0 ? set->pool - 1 : p->n_pools];

        if (set->pool == 0) {
            uint32_t n = set->n_members;

            set->pool = ++p->n_pools;
            *pool = (struct pool){.shares = hf_calloc(n, sizeof(struct share)), .n_shares = n, .first_topic = t};
            for (const struct subscribers *s = set; s != sets; s = &sets[s->parent]) {
                for (uint32_t i = s->end; i > s->begin; i--)
                    pool->shares[--n].member = (uint32_t)(sorted[i - 1] - members);
            }
        } else {
            p->next_topic[pool->last_topic] = t;
        }
        p->next_topic[t] = UINT32_MAX;
        pool->last_topic = t;
        pool->n_partitions += p->topics[t].n_partitions;
    }
    hf_free(sets);
    hf_free(set_of);
    hf_free(sorted);
}

/* ---- range --------------------------------------------------------------------------------------- */

static void assign_ranges(const struct plan *p, const struct pool *pool)
{
    for (uint32_t t = pool->first_topic; t != UINT32_MAX; t = p->next_topic[t]) {
        uint32_t n = p->topics[t].n_partitions, at = 0;

        for (uint32_t i = 0; i < pool->n_shares && at < n; i++) {
            for (uint32_t left = n / pool->n_shares + (i < n % pool->n_shares); left > 0; left--)
                p->topics[t].owners[at++] = pool->shares[i].member;
        }
        while (at < n)
            p->topics[t].owners[at++] = GROUP_NO_OWNER;
    }
}

/* ---- uniform: how many partitions ---------------------------------------------------------------- */

static void select_pool(struct plan *p, const struct pool *pool)
{
    for (uint32_t i = 0; i < pool->n_shares; i++)
        p->share_of[pool->shares[i].member] = i;
}

/* Counts the partitions whose owners still subscribe, and removes the other owners. */
static void count_held(struct plan *p, struct pool *pool)
{
    select_pool(p, pool);
    for (uint32_t t = pool->first_topic; t != UINT32_MAX; t = p->next_topic[t]) {
        for (uint32_t i = 0; i < p->topics[t].n_partitions; i++) {
            uint32_t owner = p->topics[t].owners[i];
            uint32_t at = owner < p->n_members ? p->share_of[owner] : UINT32_MAX;

            if (at < pool->n_shares && pool->shares[at].member == owner) {
                pool->shares[at].held++;
                pool->shares[at].count++;
                p->loads[owner]++;
            } else {
                p->topics[t].owners[i] = GROUP_NO_OWNER;
            }
        }
    }
}

/* The number of partitions that raises every subscriber to this load. */
static uint64_t shortfall(const struct plan *p, const struct pool *pool, uint32_t level)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < pool->n_shares; i++) {
        uint32_t load = p->loads[pool->shares[i].member];

        n += load < level ? level - load : 0;
    }
    return n;
}

static uint32_t lowest_load(const struct plan *p, const struct pool *pool)
{
    uint32_t lowest = UINT32_MAX;

    for (uint32_t i = 0; i < pool->n_shares; i++) {
        if (p->loads[pool->shares[i].member] < lowest)
            lowest = p->loads[pool->shares[i].member];
    }
    return lowest;
}

static void add(struct plan *p, struct share *s, uint32_t n)
{
    s->count += n;
    p->loads[s->member] += n;
}

/* Gives n more partitions to the subscribers with the lowest loads. Among equals, it prefers those that can keep one.
 */
static void fill(struct plan *p, struct pool *pool, uint32_t n)
{
    uint32_t level = lowest_load(p, pool), highest = level + n;

    while (level < highest) {
        uint32_t middle = highest - (highest - level) / 2;

        if (shortfall(p, pool, middle) <= n)
            level = middle;
        else
            highest = middle - 1;
    }
    n -= (uint32_t)shortfall(p, pool, level);
    for (uint32_t i = 0; i < pool->n_shares; i++) {
        struct share *s = &pool->shares[i];

        if (p->loads[s->member] < level)
            add(p, s, level - p->loads[s->member]);
    }
    for (int is_second = 0; is_second < 2; is_second++) {
        for (uint32_t i = 0; i < pool->n_shares && n > 0; i++) {
            struct share *s = &pool->shares[i];

            if (p->loads[s->member] == level && (is_second || s->count < s->held)) {
                add(p, s, 1);
                n--;
            }
        }
    }
}

/* Divides a pool anew if an owner has at least two partitions more than a subscriber. That lowers the sum of the
 * squares of the loads, so the rounds end. Returns whether it did. */
static bool balance(struct plan *p, struct pool *pool)
{
    uint32_t lowest = lowest_load(p, pool);
    bool is_uneven = false;

    for (uint32_t i = 0; i < pool->n_shares && !is_uneven; i++)
        is_uneven = pool->shares[i].count != 0 && p->loads[pool->shares[i].member] - lowest >= 2;
    if (!is_uneven)
        return false;
    for (uint32_t i = 0; i < pool->n_shares; i++) {
        p->loads[pool->shares[i].member] -= pool->shares[i].count;
        pool->shares[i].count = 0;
    }
    fill(p, pool, pool->n_partitions);
    return true;
}

/* ---- uniform: which partitions ------------------------------------------------------------------- */

/* Takes the surplus from each owner at regular intervals, so that it comes from all of the owner's topics. */
static void release_surplus(struct plan *p, const struct pool *pool)
{
    uint32_t *credits = hf_calloc(pool->n_shares, sizeof *credits);

    select_pool(p, pool);
    for (uint32_t t = pool->first_topic; t != UINT32_MAX; t = p->next_topic[t]) {
        for (uint32_t i = 0; i < p->topics[t].n_partitions; i++) {
            uint32_t *owner = &p->topics[t].owners[i];

            if (*owner == GROUP_NO_OWNER)
                continue;
            uint32_t at = p->share_of[*owner];
            const struct share *s = &pool->shares[at];

            credits[at] += s->held > s->count ? s->held - s->count : 0;
            if (credits[at] >= s->held) {
                credits[at] -= s->held;
                *owner = GROUP_NO_OWNER;
            }
        }
    }
    hf_free(credits);
}

/* Deals the free partitions in turns, which spreads each topic over the members. Destroys the shares. */
static void deal(const struct plan *p, struct pool *pool)
{
    uint32_t n_waiting = 0, n_next = 0, turn = 0;

    for (uint32_t i = 0; i < pool->n_shares; i++) {
        if (pool->shares[i].held < pool->shares[i].count)
            pool->shares[n_waiting++] = pool->shares[i];
    }
    for (uint32_t t = pool->first_topic; t != UINT32_MAX; t = p->next_topic[t]) {
        for (uint32_t i = 0; i < p->topics[t].n_partitions && n_waiting > 0; i++) {
            if (p->topics[t].owners[i] != GROUP_NO_OWNER)
                continue;
            struct share s = pool->shares[turn++];

            p->topics[t].owners[i] = s.member;
            if (++s.held < s.count)
                pool->shares[n_next++] = s;
            if (turn == n_waiting) {
                n_waiting = n_next;
                n_next = turn = 0;
            }
        }
    }
}

/* Pools with few subscribers come first, because the others can even out the result. */
static int compare_pools(const void *left, const void *right)
{
    const struct pool *a = left, *b = right;

    if (a->n_shares != b->n_shares)
        return a->n_shares < b->n_shares ? -1 : 1;
    return (a->first_topic > b->first_topic) - (a->first_topic < b->first_topic);
}

static void assign_uniformly(struct plan *p)
{
    uint64_t n_shares = 0;
    bool has_changed = true;

    p->loads = hf_calloc(p->n_members, sizeof *p->loads);
    p->share_of = hf_calloc(p->n_members, sizeof *p->share_of);
    qsort(p->pools, p->n_pools, sizeof *p->pools, compare_pools);
    for (uint32_t i = 0; i < p->n_pools; i++)
        count_held(p, &p->pools[i]);
    for (uint32_t i = 0; i < p->n_pools; i++) {
        struct pool *pool = &p->pools[i];
        uint32_t n_free = pool->n_partitions;

        for (uint32_t j = 0; j < pool->n_shares; j++)
            n_free -= pool->shares[j].held;
        if (pool->n_shares != 0 && n_free != 0)
            fill(p, pool, n_free);
        n_shares += pool->n_shares;
    }
    for (uint64_t round = 0; has_changed && (round < ROUNDS_MIN || round * n_shares < VISITS_MAX); round++) {
        has_changed = false;
        for (uint32_t i = 0; i < p->n_pools; i++)
            has_changed |= balance(p, &p->pools[i]);
    }
    for (uint32_t i = 0; i < p->n_pools; i++) {
        release_surplus(p, &p->pools[i]);
        deal(p, &p->pools[i]);
    }
    hf_free(p->share_of);
    hf_free(p->loads);
}

void group_assign(enum group_assignor assignor, const struct group_assignor_topic *topics, uint32_t n_topics,
                  const struct group_assignor_member *members, uint32_t n_members)
{
    struct plan p = {.topics = topics, .n_members = n_members};

    p.next_topic = hf_calloc(n_topics, sizeof *p.next_topic);
    p.pools = hf_calloc(n_topics, sizeof *p.pools);
    find_pools(&p, n_topics, members);
    if (assignor == GROUP_ASSIGNOR_UNIFORM) {
        assign_uniformly(&p);
    } else {
        for (uint32_t i = 0; i < p.n_pools; i++)
            assign_ranges(&p, &p.pools[i]);
    }
    for (uint32_t i = 0; i < p.n_pools; i++)
        hf_free(p.pools[i].shares);
    hf_free(p.pools);
    hf_free(p.next_topic);
}
