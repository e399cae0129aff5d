/* meter.c: implements meter.h. All amounts are part of the replicated semantics. They must not use the cache, the shape
 * of a tree or the size of a structure.
 *
 * A key is counted once in an entry, at its largest. A change of an item is counted with a whole leaf, unless it is
 * next to an earlier change, and the leaves of a collection together with at most its size. */
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

#define KEPT_VALUE_BYTES 1300u /* a longer string can be ROW_BARE */
#define LEAF_BYTES       4096u
#define ITEM_BYTES       24u
#define INLINE_BYTES_MAX 1000u /* a longer item has its own row ... */
#define OWN_ROW_BYTES    256u  /* ... with this overhead */
#define RECENT_RANKS     4u
#define SLOTS_MIN        256u
#define CHARGE_MAX       (UINT64_C(1) << 41) /* above every limit, and far from an overflow */

struct metered_key {
    uint64_t hash;
    uint64_t epoch;      /* the slot is empty unless this is the meter's */
    uint64_t tree_bytes; /* of the collection as it was at first, and not counted yet */
    uint32_t row_bytes;  /* counted */
    uint32_t n_ranks;    /* 0 = tree_bytes is not set */
    uint32_t ranks[RECENT_RANKS];
};

/* ---- the keys of an entry ------------------------------------------------------------------------ */

static struct metered_key *find_slot(const struct meter *m, uint64_t hash)
{
    uint32_t i = (uint32_t)(hash >> 32) & (m->n_slots - 1);

    while (m->keys[i].epoch == m->epoch && m->keys[i].hash != hash)
        i = (i + 1) & (m->n_slots - 1);
    return &m->keys[i];
}

static void grow(struct meter *m)
{
    struct meter old = *m;

    m->n_slots = old.n_slots != 0 ? 2 * old.n_slots : SLOTS_MIN;
    m->keys = hf_calloc(m->n_slots, sizeof m->keys[0]);
    m->epoch += m->epoch == 0;
    for (uint32_t i = 0; i < old.n_slots; i++)
        if (old.keys[i].epoch == m->epoch)
            *find_slot(m, old.keys[i].hash) = old.keys[i];
    hf_free(old.keys);
}

static struct metered_key *key_of(struct meter *m, const struct row *r)
{
    struct metered_key *k;

    if (m->n_keys >= m->n_slots / 4 * 3)
        grow(m);
    k = find_slot(m, r->hash);
    if (k->epoch != m->epoch) {
        *k = (struct metered_key){.hash = r->hash, .epoch = m->epoch};
        m->n_keys++;
        m->now.bytes += METERED_KEY_BYTES + 3 * (uint64_t)row_key_len(r); /* in the row, the stub and the feed */
    }
    return k;
}

void meter_forget_keys(struct meter *m)
{
    m->epoch++;
    m->n_keys = 0;
    if (m->n_slots > 16 * SLOTS_MIN) {
        hf_free(m->keys);
        m->keys = NULL;
        m->n_slots = 0;
    }
}

void meter_forget_tree(struct meter *m, uint64_t hash)
{
    if (m->n_keys != 0)
        find_slot(m, hash)->n_ranks = 0;
}

void meter_free(struct meter *m)
{
    hf_free(m->keys);
    hf_buf_free(&m->scripts);
}

/* ---- counting ------------------------------------------------------------------------------------ */

static uint64_t tree_bytes_of(const struct row *root, struct item_sum *sum)
{
    *sum = (struct item_sum){0};
    if (root->value_len >= SUM_BYTES)
        sum_read(row_value(root).ptr, sum);
    return (sum->bytes + sum->count * ITEM_BYTES) * (row_type(root) == HF_TYPE_ZSET ? 2 : 1);
}

void meter_count_row(struct meter *m, const struct row *r, enum metered_change change)
{
    struct metered_key *k = key_of(m, r);
    uint64_t bytes = r->value_len;
    struct item_sum sum;

    if (change == METERED_DELETION)
        return;
    if (type_has_items(row_type(r)))
        bytes = hf_min_u64(tree_bytes_of(r, &sum), LEAF_BYTES);
    else if (change == METERED_EXPIRY && (r->form == ROW_BARE || bytes > KEPT_VALUE_BYTES))
        bytes = KEPT_VALUE_BYTES;
    if (bytes > k->row_bytes) {
        m->now.bytes += bytes - k->row_bytes;
        k->row_bytes = (uint32_t)bytes;
    }
}
static_assert(RUN_ROW_MAX == KEPT_VALUE_BYTES, "the count must not depend on whether a row is bare");

/* Returns the size of the leaves that a change at this rank adds to those of the recent changes. */
static uint64_t reach_rank(struct metered_key *k, uint32_t rank, uint64_t item_bytes)
{
    for (uint32_t i = 0; i < k->n_ranks && i < RECENT_RANKS; i++) {
        uint64_t distance = rank > k->ranks[i] ? rank - k->ranks[i] : k->ranks[i] - rank;

        if (distance * item_bytes < LEAF_BYTES) {
            k->ranks[i] = rank;
            return distance > 1 ? (distance - 1) * item_bytes : 0;
        }
    }
    k->ranks[k->n_ranks++ % RECENT_RANKS] = rank;
    return LEAF_BYTES;
}

void meter_count_leaf(struct meter *m, const struct row *root, uint64_t rank, uint64_t rewritten_bytes)
{
    struct metered_key *k = key_of(m, root);
    struct item_sum sum;
    uint64_t tree_bytes = tree_bytes_of(root, &sum), bytes = rewritten_bytes;

    if (k->n_ranks == 0) {
        k->tree_bytes = tree_bytes;
        k->ranks[k->n_ranks++] = (uint32_t)rank;
        bytes += 2 * (uint64_t)LEAF_BYTES; /* with the path to it */
    } else if (rank == METERED_ANY_RANK) {
        bytes += LEAF_BYTES;
    } else {
        bytes += reach_rank(k, (uint32_t)rank, hf_min_u64(sum.longest, INLINE_BYTES_MAX) + ITEM_BYTES);
    }
    bytes = hf_min_u64(bytes, k->tree_bytes);
    k->tree_bytes -= bytes;
    m->now.bytes += bytes;
}

void meter_count_item(struct meter *m, const struct path *p, const struct hf_item *item)
{
    const struct row *root = p->at[0].row;
    uint64_t old = p->is_found ? ITEM_BYTES + (uint64_t)p->item.name_len + p->item.value_len : 0;
    uint64_t new = item ? ITEM_BYTES + item->name.len + item->value.len : 0, rank = METERED_ANY_RANK;

    if (node_order(step_body(&p->at[p->n - 1])) != ORDER_NAMES)
        rank = tree_rank(p);
    meter_count_leaf(m, root, rank, hf_min_u64(old, new));
    if (new > old) /* leaves are two thirds full */
        m->now.bytes += new - old + hf_min_u64((new - old) / 2, OWN_ROW_BYTES);
}

void meter_count_leaves(struct meter *m, const struct row *root, uint64_t n)
{
    meter_count_leaf(m, root, METERED_ANY_RANK, n * LEAF_BYTES);
}

void meter_count_copy(struct meter *m, const struct row *root)
{
    struct item_sum sum;
    uint64_t bytes = tree_bytes_of(root, &sum);

    m->now.bytes += bytes + hf_min_u64(bytes / 2, sum.count * OWN_ROW_BYTES);
}

/* ---- the limit ----------------------------------------------------------------------------------- */

static uint64_t steps_so_far(const struct hf_store *s)
{
    const struct hf_meter *m = &s->meter.now;

    if (m->is_exceeded)
        return m->steps;
    return meter_is_spent(s) ? m->limit_steps + 1 : m->steps + (s->work.steps - s->meter.began);
}

/* The steps are checked between the leaves of a visit, which differ between nodes. So that the outcome does not, the
 * steps take precedence over the memory, and their count ends with the first excess (R820). */
bool hf_store_fits(struct hf_store *s, uint64_t bytes)
{
    struct hf_meter *m = &s->meter.now;
    bool is_over = meter_is_spent(s) || (m->limit_bytes != 0 && m->bytes + bytes > m->limit_bytes);

    /* The broker's code expects the rows that it has just written, so its writes are stopped after their end. */
    if (is_over && s->err == 0 && (s->number != HF_DATABASE_BROKER || !s->in_entry)) {
        m->steps = steps_so_far(s);
        m->is_exceeded = true;
        s->err = METER_ERROR;
    }
    return !m->is_exceeded;
}

bool hf_store_has_slack(const struct hf_store *s, uint64_t bytes)
{
    const struct hf_meter *m = &s->meter.now;

    return s->err == 0 && (m->limit_bytes == 0 || m->bytes + bytes < m->limit_bytes / 4) &&
           (m->limit_steps == 0 || steps_so_far(s) < m->limit_steps / 4);
}

bool hf_store_charge(struct hf_store *s, uint64_t steps)
{
    store_charge(s, hf_min_u64(steps, CHARGE_MAX));
    if (!meter_is_spent(s))
        return true;
    (void)hf_store_fits(s, 0);
    return false;
}

uint64_t hf_store_steps_left(const struct hf_store *s)
{
    if (s->work.end == 0)
        return UINT64_MAX;
    return meter_is_spent(s) ? 0 : s->work.end - 1 - s->work.steps;
}

uint64_t hf_store_meter_limit(const struct hf_store *s)
{
    return s->meter.now.limit_bytes;
}

/* Each record ends with its own offset, so that they can be read backwards. */
void meter_save_script(struct hf_store *s, struct hf_slice name)
{
    struct hf_buf *to = &s->meter.scripts;
    struct hf_slice text = hf_slice("", 0);
    size_t start = to->len;

    if (!meter_is_on(s) || !s->cache.undo.is_open || s->err != 0)
        return;
    hf_buf_put_u8(to, scripts_get(s, name, &text));
    hf_buf_put_slice(to, name);
    hf_buf_put_slice(to, text);
    hf_buf_put_u64(to, start);
    s->meter.now.bytes += to->len - start;
}

static void put_back_scripts(struct hf_store *s)
{
    const struct hf_buf *from = &s->meter.scripts;

    for (size_t end = from->len; end != 0;) {
        size_t start = hf_load_u64(from->data + end - sizeof(uint64_t));
        struct hf_reader in = hf_reader(hf_slice(from->data + start, end - start));
        bool was_there = hf_read_u8(&in) != 0;
        struct hf_slice name = hf_read_slice(&in);

        if (was_there)
            (void)scripts_put(s, name, hf_read_slice(&in));
        else
            (void)scripts_delete(s, name);
        end = start;
    }
}

struct hf_meter hf_store_swap_meter(struct hf_store *s, struct hf_meter next)
{
    struct hf_meter old = s->meter.now;

    old.steps = steps_so_far(s);
    if (old.limit_steps != 0 && next.limit_steps != 0)
        next.steps = old.steps;
    meter_lift(s);
    s->meter.now = next;
    s->meter.began = s->work.steps;
    s->work.end = next.limit_steps != 0 ? s->work.steps + next.limit_steps + 1 - next.steps : 0;
    /* Otherwise the enclosing request is the one that counts, or a read that may be tried again. */
    if (old.is_exceeded && !hf_meter_is_over_steps(&next) && s->in_entry)
        hf_counter_add(hf_meter_is_over_steps(&old) ? s->stats.over_steps : s->stats.over_budget, 1);
    if (next.limit_bytes == 0 && s->meter.scripts.len != 0) {
        if (old.is_exceeded)
            put_back_scripts(s);
        hf_buf_free(&s->meter.scripts);
    }
    return old;
}
