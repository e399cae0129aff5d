/* lend.c: answers the requests of other members for lists and for blocks, in order on each link. Blocks are read like
 * those of a fetch, so they are checked, damage is reported, and a block that has just left the disk comes from the
 * tier. The rate limit is that of the copies. */
#include "snapshot/internal.h"

#include "base/log.h"

#include <inttypes.h>

#define WAITING_MAX (4 * HF_COPY_PAGE_BLOCKS) /* a member has two fills, and may have just restarted both */
#define BATCH_MAX   64u                       /* blocks in one read, unless HF_COPY_READ_BYTES_MAX come first */
#define DRAIN_MS    5u

struct wish {
    uint64_t request;
    bool is_list;
    struct hf_block block;
    uint64_t last_segment;
};

struct lender {
    struct lender *next;
    struct hf_snapshots *s;
    struct hf_link *link; /* NULL: it is not in the list, and is freed when its work ends */
    struct hf_buf wishes; /* struct wish; those before `first` are answered */
    size_t first;
    bool is_working;
    uint64_t served_ms; /* for hf_source_may_send */
    /* a list */
    struct hf_job job;
    char *live;
    struct hf_block_list list;
    bool is_listed;
    /* blocks */
    struct hf_records_read read;
    struct hf_block blocks[BATCH_MAX];
    bool is_readable[BATCH_MAX];
    uint32_t n_read, n_sent;
    size_t start, sent; /* of the block being sent: its offset in read.bytes, and how much of it is sent */
};

static size_t count_wishes(const struct lender *l)
{
    return l->wishes.len / sizeof(struct wish) - l->first;
}

static struct wish wish_at(const struct lender *l, size_t i)
{
    struct wish w;

    memcpy(&w, l->wishes.data + (l->first + i) * sizeof(w), sizeof(w));
    return w;
}

static void free_lender(struct lender *l)
{
    hf_buf_free(&l->wishes);
    hf_buf_free(&l->read.bytes);
    hf_block_list_free(&l->list);
    hf_free(l->live);
    hf_free(l);
}

/* Returns false if the link has gone meanwhile. */
static bool end_work(struct lender *l)
{
    l->is_working = false;
    if (l->link == NULL) {
        free_lender(l);
        return false;
    }
    hf_snapshots_poke(l->s);
    return true;
}

/* ---- lists --------------------------------------------------------------------------------------- */

static void list_run(struct hf_job *job)
{
    struct lender *l = job->data;
    char why[256];

    l->is_listed = l->live != NULL && hf_block_list_live(&l->list, l->live, l->s->config.vfs, why, sizeof(why)) == 0;
}

static void list_done(struct hf_job *job)
{
    struct lender *l = job->data;
    struct hf_transfer_wire w = {.type = HF_TRANSFER_BLOCKS, .page = HF_TRANSFER_UNREADABLE};
    struct hf_buf references = {0};

    if (!end_work(l) || l->s->is_closing)
        return;
    w.offer = wish_at(l, 0).request;
    l->first++;
    if (l->is_listed) {
        for (uint32_t i = 0; i < l->list.n; i++)
            hf_block_put(&references, &l->list.blocks[i]);
        w.page = l->list.is_last ? HF_TRANSFER_LAST : HF_TRANSFER_MORE;
        w.block = (struct hf_block){.segment = l->list.segment, .position = l->list.position};
        w.last_segment = l->list.last_segment;
        w.bytes = hf_buf_slice(&references);
    }
    hf_block_list_free(&l->list);
    if (hf_snapshots_say(l->link, &w) != 0)
        hf_link_close(l->link);
    hf_buf_free(&references);
}

static void start_list(struct lender *l, const struct wish *wish)
{
    struct hf_snapshots *s = l->s;
    const char *live = s->events.live_path(s->events.data);

    hf_free(l->live);
    l->live = live != NULL ? hf_strdup(live) : NULL;
    l->list = (struct hf_block_list){.n_max = HF_COPY_PAGE_BLOCKS,
                                     .segment = wish->block.segment,
                                     .position = wish->block.position,
                                     .last_segment = wish->last_segment};
    l->is_working = true;
    l->job = (struct hf_job){.data = l, .run = list_run, .done = list_done};
    hf_worker_submit(s->env, &s->worker, &l->job);
}

/* ---- blocks -------------------------------------------------------------------------------------- */

static void on_read(struct hf_records_read *read)
{
    struct lender *l = read->data;

    if (!end_work(l))
        return;
    for (uint32_t i = 0; i < read->n; i++)
        l->is_readable[i] = read->errors[i] == 0;
    l->n_read = read->n;
}

static void start_read(struct lender *l)
{
    uint64_t bytes = 0;
    uint32_t n = 0;

    for (; n < BATCH_MAX && n < count_wishes(l) && !wish_at(l, n).is_list && bytes < HF_COPY_READ_BYTES_MAX; n++) {
        l->blocks[n] = wish_at(l, n).block;
        bytes += l->blocks[n].length;
    }
    l->read = (struct hf_records_read){.data = l, .blocks = l->blocks, .n = n, .cb = on_read};
    l->is_working = true;
    hf_records_read(l->s->config.records, &l->read);
}

/* Returns false if the link or the rate limit allows nothing now. */
static bool send_piece(struct lender *l)
{
    struct hf_snapshots *s = l->s;
    size_t length = l->blocks[l->n_sent].length, left = l->is_readable[l->n_sent] ? length - l->sent : 0;
    struct hf_transfer_wire w = {.type = HF_TRANSFER_BYTES, .offer = wish_at(l, 0).request};

    if (left != 0)
        w.bytes = hf_slice(l->read.bytes.data + l->start + l->sent,
                           left < s->config.chunk_bytes ? left : (size_t)s->config.chunk_bytes);
    if (!hf_source_may_send(s, hf_link_node_id(l->link), &l->served_ms))
        return false;
    if (hf_link_queued(l->link) > HF_COPY_QUEUE_BYTES_MAX || hf_snapshots_say(l->link, &w) != 0) {
        hf_snapshots_poke_in(s, DRAIN_MS);
        return false;
    }
    if (s->config.rate_bytes != 0)
        s->tokens -= (int64_t)w.bytes.len;
    s->is_lenders_turn = false;
    hf_counter_add(s->stats.sent_bytes, w.bytes.len);
    l->sent += w.bytes.len;
    if (w.bytes.len == left) {
        l->start += length;
        l->sent = 0;
        l->n_sent++;
        l->first++;
    }
    return true;
}

static void serve(struct lender *l)
{
    struct wish next;

    while (l->n_sent < l->n_read) {
        if (!send_piece(l))
            return;
    }
    hf_buf_free(&l->read.bytes);
    l->n_read = l->n_sent = 0;
    l->start = 0;
    if (l->first >= count_wishes(l)) {
        hf_buf_consume(&l->wishes, l->first * sizeof(next));
        l->first = 0;
    }
    if (count_wishes(l) == 0)
        return;
    next = wish_at(l, 0);
    if (next.is_list)
        start_list(l, &next);
    else
        start_read(l);
}

/* Under a rate limit the order rotates, so that no member takes all tokens. */
void hf_lend_work(struct hf_snapshots *s)
{
    struct lender *first = s->lenders, *last = NULL;
    int64_t tokens = s->tokens;

    for (struct lender *l = first; l != NULL; l = l->next) {
        if (!l->is_working)
            serve(l);
        last = l;
    }
    if (first == last || s->tokens == tokens)
        return;
    s->lenders = first->next;
    first->next = NULL;
    last->next = first;
}

/* ---- links --------------------------------------------------------------------------------------- */

void hf_lend_message(struct hf_snapshots *s, struct hf_link *link, const struct hf_transfer_wire *w)
{
    struct wish wish = {.request = w->offer,
                        .is_list = w->type == HF_TRANSFER_LIST,
                        .block = w->block,
                        .last_segment = w->last_segment};
    struct lender *l = s->lenders;

    while (l != NULL && l->link != link)
        l = l->next;
    if (s->config.records == NULL || (l != NULL && count_wishes(l) >= WAITING_MAX)) {
        HF_LOG_WARN(HF_COPY_LOG, "unexpected message", "member=%" PRIu64 " what=\"request\"", hf_link_node_id(link));
        hf_link_close(link);
        return;
    }
    if (l == NULL) {
        l = hf_calloc(1, sizeof(*l));
        l->s = s;
        l->link = link;
        l->next = s->lenders;
        s->lenders = l;
    }
    hf_buf_put(&l->wishes, &wish, sizeof(wish));
    hf_snapshots_poke(s);
}

void hf_lend_link_down(struct hf_snapshots *s, struct hf_link *link)
{
    struct lender **at = &s->lenders, *l;

    while ((l = *at) != NULL) {
        if (link != NULL && l->link != link) {
            at = &l->next;
            continue;
        }
        *at = l->next;
        l->link = NULL;
        if (!l->is_working)
            free_lender(l);
    }
}
