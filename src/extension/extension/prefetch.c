/* prefetch.c: read-ahead. See prefetch.h. */
#include "extension/prefetch.h"

#include "base/util.h"

#define CHILDREN_MAX (PAGE_BYTES / 6) /* a cell has at least an offset and a child */
#define GAP_MIN      2

static bool is_interior(const uint8_t *page)
{
    return page[0] == TREE_TABLE_INTERIOR || page[0] == TREE_INDEX_INTERIOR;
}

static void move_to_front(struct prefetch *p, size_t i)
{
    struct prefetch_parent parent = p->parents[i];

    memmove(p->parents + 1, p->parents, i * sizeof parent);
    p->parents[0] = parent;
}

void prefetch_note(struct prefetch *p, uint32_t number, const uint8_t *page)
{
    size_t i = 0;

    if (!is_interior(number == 1 ? page + HEADER_BYTES : page))
        return;
    while (i < PREFETCH_PARENTS - 1 && p->parents[i].number != number)
        i++;
    p->parents[i] = (struct prefetch_parent){.number = number};
    move_to_front(p, i);
}

/* Returns their number, which is 0 unless the page is a cached interior page. */
static uint32_t list_children(const struct cache_view *view, uint32_t number, uint32_t children[CHILDREN_MAX])
{
    uint8_t page[PAGE_BYTES];
    const uint8_t *tree = number == 1 ? page + HEADER_BYTES : page;
    uint32_t n;

    if (!cache_get(view, number, page) || !is_interior(tree))
        return 0;
    n = format_u16(tree + TREE_CELLS);
    if (n >= CHILDREN_MAX)
        return 0;
    for (uint32_t i = 0; i < n; i++) {
        uint32_t cell = format_u16(tree + TREE_INTERIOR_BYTES + 2 * i);

        children[i] = cell <= PAGE_BYTES - 4 ? format_u32(page + cell) : 0;
    }
    children[n] = format_u32(tree + TREE_LAST_CHILD);
    return n + 1;
}

/* Returns 1 or -1 if a miss continues the run in that direction, and otherwise 0. Cached pages cause gaps. */
static int direction_of(const struct prefetch_run *run, int64_t at)
{
    int64_t gap = GAP_MIN + run->window;

    if (run->window == 0 || at > run->high + gap || at < run->low - gap)
        return 0;
    return (at > run->high) - (at < run->low);
}

static void move_window(struct prefetch_run *run, int64_t at, int direction)
{
    run->window = direction != 0 ? (uint32_t)hf_min_u64(2 * run->window, PREFETCH_PAGES_MAX) : 1;
    run->low = direction < 0 ? at - run->window + 1 : at;
    run->high = run->low + run->window - 1;
}

static void add(struct prefetch_plan *plan, const struct cache_view *view, int64_t number)
{
    struct hf_wire_range *last = &plan->ranges[plan->n_ranges - 1];

    if (number < 1 || number > hf_wire_version_pages(&view->version) || number == plan->ranges[0].first ||
        plan->n_pages == PREFETCH_PAGES_MAX || cache_get(view, (uint32_t)number, NULL))
        return;
    if (number == (int64_t)last->first + last->count)
        last->count++;
    else
        plan->ranges[plan->n_ranges++] = (struct hf_wire_range){(uint32_t)number, 1};
    plan->n_pages++;
}

/* Returns false if the page is not a child of parents[i]. */
static bool add_siblings(struct prefetch *p, size_t i, const struct cache_view *view, struct prefetch_plan *plan)
{
    uint32_t children[CHILDREN_MAX], n = list_children(view, p->parents[i].number, children), at = 0;
    struct prefetch_run *run = &p->parents[0].run;
    int direction;

    while (at < n && children[at] != plan->ranges[0].first)
        at++;
    if (at == n)
        return false;
    move_to_front(p, i);
    direction = direction_of(run, at);
    if (run->window == 0 && p->carried_window != 0 && (at == 0 || at == n - 1)) {
        direction = at == 0 ? 1 : -1;
        run->window = p->carried_window;
        p->carried_window = 0;
    }
    move_window(run, at, direction);
    if ((direction > 0 && run->high >= n - 1) || (direction < 0 && run->low <= 0))
        p->carried_window = run->window;
    for (int64_t k = run->low > 0 ? run->low : 0; k <= run->high && k < n; k++)
        add(plan, view, children[k]);
    return true;
}

static void add_neighbours(struct prefetch *p, const struct cache_view *view, struct prefetch_plan *plan)
{
    uint32_t number = plan->ranges[0].first;
    struct prefetch_run *run = NULL;

    for (size_t i = 0; i < PREFETCH_STREAMS && run == NULL; i++)
        if (direction_of(&p->streams[i], number) != 0)
            run = &p->streams[i];
    if (run == NULL)
        run = &p->streams[p->next_stream++ % PREFETCH_STREAMS];
    move_window(run, number, direction_of(run, number));
    for (int64_t k = run->low; k <= run->high; k++)
        add(plan, view, k);
}

void prefetch_choose(struct prefetch *p, const struct cache_view *view, uint32_t number, struct prefetch_plan *plan)
{
    plan->ranges[0] = (struct hf_wire_range){number, 1};
    plan->n_ranges = plan->n_pages = 1;
    for (size_t i = 0; i < PREFETCH_PARENTS && p->parents[i].number != 0; i++)
        if (add_siblings(p, i, view, plan))
            return;
    add_neighbours(p, view, plan);
}
