/* backlog.c: recent key changes in log order, so that a watch can resume after an interruption. The root and
 * each realm have a backlog, which consists of blocks. When all together reach the limit, the largest loses its oldest
 * block (R858).
 *
 * A block is a sequence of entries: u64 index, u32 length, then that many bytes of changes. A change is u8 database,
 * u8 type (NONE: the key was deleted), u8 is_all, bytes key. */
#include "notify/internal.h"

#include "base/mem.h"
#include "base/util.h"

/* A block is about a quarter of its backlog, within these limits. */
#define BLOCK_BYTES_MIN 128u
#define BLOCK_BYTES_MAX (128u << 10)
/* One realm has a backlog for this much of the limit, so that the empty ones of dropped tenants do not accumulate. */
#define BYTES_PER_REALM 512u
/* In an account. After a split, this node's feed still has changes of realms that have moved, with other indexes. */
#define RELAYED      (UINT64_C(1) << 63)
#define ENTRY_HEADER (sizeof(uint64_t) + sizeof(uint32_t))

struct hf_notify_block {
    struct hf_notify_block *next;
    uint64_t last; /* index */
    size_t len, size;
    uint8_t bytes[];
};

static struct hf_notify_backlog *find(const struct hf_notify_history *all, uint64_t account)
{
    return hf_table_find(&all->backlogs, hf_realm_feed_hash(account));
}

static void attach(struct hf_notify_backlog *h, struct hf_notify_history *all, uint64_t account)
{
    *h = (struct hf_notify_backlog){.history = all, .account = account, .after = all->empty.after};
    hf_table_add(&all->backlogs, &h->link, hf_realm_feed_hash(account));
}

void hf_notify_backlog_open(struct hf_notify_backlog *h, struct hf_notify_history *all, uint64_t realm)
{
    attach(h, all, realm != 0 ? realm | RELAYED : 0);
}

void hf_notify_backlog_close(struct hf_notify_backlog *h)
{
    hf_notify_backlog_free(h);
    hf_table_remove(&h->history->backlogs, &h->link);
    if (h->history->backlogs.n == 0)
        hf_table_free(&h->history->backlogs);
}

static void count_block(struct hf_notify_backlog *h, size_t size, int64_t sign)
{
    h->bytes += (size_t)sign * size;
    hf_tally_add(&h->history->held, h->account, sign * (int64_t)(sizeof(struct hf_notify_block) + size));
}

static void free_oldest(struct hf_notify_backlog *h)
{
    struct hf_notify_block *b = h->first;

    h->first = b->next;
    if (h->first == NULL)
        h->last = NULL;
    count_block(h, b->size, -1);
    hf_free(b);
}

void hf_notify_backlog_free(struct hf_notify_backlog *h)
{
    while (h->first != NULL)
        free_oldest(h);
}

void hf_notify_backlog_restart(struct hf_notify_backlog *h, uint64_t index)
{
    hf_notify_backlog_free(h);
    h->after = index;
}

/* Returns NULL if the new block alone would be the largest backlog, and still does not fit. */
static struct hf_notify_block *make_room(struct hf_notify_backlog *h, size_t n)
{
    struct hf_notify_history *all = h->history;
    struct hf_notify_block *b = h->last;
    size_t size = hf_min_u64(BLOCK_BYTES_MIN + h->bytes / 4, BLOCK_BYTES_MAX);

    if (b != NULL && b->size - b->len >= n)
        return b;
    size = n > size ? n : size;
    count_block(h, size, 1);
    while (all->held.total > all->bytes_max) {
        struct hf_notify_backlog *largest = find(all, hf_tally_top(&all->held));

        if (largest->first == NULL) {
            count_block(h, size, -1);
            return NULL;
        }
        largest->after = largest->first->last;
        largest->has_dropped = true;
        free_oldest(largest);
    }
    b = hf_malloc(sizeof *b + size);
    hf_payer_take_over(HF_PAYER_NODE, b);
    *b = (struct hf_notify_block){.size = size};
    *(h->last != NULL ? &h->last->next : &h->first) = b;
    h->last = b;
    return b;
}

void hf_notify_backlog_add(struct hf_notify_backlog *h, uint64_t index, struct hf_slice changes)
{
    size_t n = ENTRY_HEADER + changes.len;
    struct hf_notify_block *b = changes.len <= UINT32_MAX ? make_room(h, n) : NULL;

    if (b == NULL) {
        hf_notify_backlog_restart(h, index);
        h->has_dropped = true;
        return;
    }
    hf_store_u64(b->bytes + b->len, index);
    hf_store_u32(b->bytes + b->len + sizeof(uint64_t), (uint32_t)changes.len);
    memcpy(b->bytes + b->len + ENTRY_HEADER, changes.ptr, changes.len);
    b->len += n;
    b->last = index;
}

void hf_notify_backlog_visit(const struct hf_notify_backlog *h, uint64_t after, uint64_t until,
                             void (*cb)(void *data, uint64_t index, struct hf_slice changes), void *data)
{
    for (const struct hf_notify_block *b = h->first; b != NULL; b = b->next) {
        struct hf_reader in = hf_reader(hf_slice(b->bytes, b->len));

        while (b->last > after && hf_reader_left(&in) != 0) {
            uint64_t index = hf_read_u64(&in);
            struct hf_slice changes = hf_read_slice(&in);

            if (index > until)
                return;
            if (index > after)
                cb(data, index, changes);
        }
    }
}

uint64_t hf_notify_backlog_next(const struct hf_notify_backlog *h, uint64_t after)
{
    const struct hf_notify_block *b = after >= h->after ? h->first : NULL;

    while (b != NULL && b->last <= after)
        b = b->next;
    return b != NULL ? b->last : 0;
}

uint64_t hf_notify_backlog_newest(const struct hf_notify_backlog *h, size_t bytes)
{
    uint64_t index = h->after;
    size_t left = h->bytes;

    for (const struct hf_notify_block *b = h->first; b != NULL && left > bytes; b = b->next) {
        left -= b->size;
        index = b->last;
    }
    return index;
}

/* ---- the realms of this shard -------------------------------------------------------------------- */

/* Nothing tells this realm from those without changes any longer. */
static void forget_least_recent(struct hf_notify_history *all)
{
    struct hf_notify_backlog *h = HF_LIST_FIRST(struct hf_notify_backlog, &all->recent, in_recent);
    uint64_t last = hf_notify_backlog_newest(h, 0);

    if (last > all->empty.after)
        all->empty.after = last;
    hf_list_remove(&all->recent, &h->in_recent);
    all->n_recent--;
    hf_notify_backlog_close(h);
    hf_free(h);
}

void hf_notify_history_restart(struct hf_notify_history *all, uint64_t index)
{
    while (all->n_recent != 0)
        forget_least_recent(all);
    all->empty.after = index;
}

void hf_notify_history_add(struct hf_notify_history *all, uint64_t realm, uint64_t index, struct hf_slice changes)
{
    struct hf_notify_backlog *h = find(all, realm);

    if (h != NULL) {
        hf_list_remove(&all->recent, &h->in_recent);
    } else {
        h = hf_malloc(sizeof *h);
        attach(h, all, realm);
        if (all->n_recent > all->bytes_max / BYTES_PER_REALM)
            forget_least_recent(all);
        all->n_recent++;
    }
    hf_list_append(&all->recent, &h->in_recent);
    if (index > h->after)
        hf_notify_backlog_add(h, index, changes);
}

const struct hf_notify_backlog *hf_notify_history_of(const struct hf_notify_history *all, uint64_t realm)
{
    const struct hf_notify_backlog *h = find(all, realm);

    return h != NULL ? h : &all->empty;
}

const struct hf_notify_backlog *hf_notify_backlog_of(const struct hf_notify *nt)
{
    return hf_notify_is_relayed(nt) ? &nt->backlog : hf_notify_history_of(&nt->root->history, nt->realm.feed.realm);
}
