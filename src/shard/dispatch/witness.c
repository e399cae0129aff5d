/* witness.c: keeps the recent marks of other shards' calls with their replies, and answers inquiries about them
 * (inquire.c). Every member does so, because it may be the next leader. It reports only on committed entries, so an
 * answer is true whatever its role is. While a member's disk is low, the calls of the shard's own members count as
 * well, because that member may receive no entries.
 *
 * Invariant: the chunks have every mark of another shard's call in the entries after witness.after and before the first
 * pending one. An answer covers only that range, because the asker sends a write again if it has no mark there.
 * Whatever loses a mark therefore advances witness.after: a skipped or unreadable entry, a state that is not trusted,
 * and the limits on age and size. A reply may be dropped without that, since its mark alone makes the write UNKNOWN. */
#include "base/mem.h"
#include "dispatch/internal.h"

#define KEPT_BYTES_MAX  (16u << 20)
#define REPLY_BYTES_MAX (256u << 10)
/* In addition to unknown-timeout: for the time that a call is in flight, and the age of the index at its sending. */
#define KEPT_MS 10000u
/* Records are searched and dropped in chunks of about this size, or of this period. */
#define CHUNK_BYTES (256u << 10)
#define CHUNK_MS    1000u

struct chunk {
    struct hf_list_node in_list;
    struct hf_buf records; /* as in an answer (struct hf_record_head) */
    uint64_t last_index, opened_ms;
};

/* A marked entry that is being applied. */
struct pending {
    struct hf_list_node in_list;
    struct hf_dispatcher *d;
    struct hf_log_entry *entry;
    uint64_t previous_term;
    bool is_for_members;
    void (*cb)(struct hf_state_entry *req); /* of the request that it has intercepted, or NULL if it uses `own` */
    void *data;
    struct hf_state_entry own;
    uint64_t accounts[];
};

static struct chunk *first_chunk(const struct hf_dispatcher *d)
{
    return HF_LIST_FIRST(struct chunk, &d->witness.chunks, in_list);
}

void hf_witness_forget(struct hf_dispatcher *d, uint64_t index)
{
    struct chunk *c;

    if (index > d->witness.after) /* a missing mark proves nothing up to here (R995) */
        d->witness.after = index;
    while ((c = first_chunk(d)) != NULL && c->last_index <= index) {
        hf_list_remove(&d->witness.chunks, &c->in_list);
        d->witness.bytes -= c->records.len;
        hf_buf_free(&c->records);
        hf_free(c);
    }
    HF_ASSERT(c != NULL || d->witness.bytes == 0);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;
    uint64_t now_ms = d->env->boot_ms(d->env);
    const struct chunk *c;

    while ((c = first_chunk(d)) != NULL && now_ms - c->opened_ms >= KEPT_MS + d->config.unknown_timeout_ms)
        hf_witness_forget(d, c->last_index);
    if (c != NULL)
        d->env->timer_start(d->env, timer, CHUNK_MS);
}

static struct chunk *open_chunk(struct hf_dispatcher *d)
{
    struct chunk *c = HF_LIST_LAST(struct chunk, &d->witness.chunks, in_list);
    uint64_t now_ms = d->env->boot_ms(d->env);

    if (c != NULL && c->records.len < CHUNK_BYTES && now_ms - c->opened_ms < CHUNK_MS)
        return c;
    if (c == NULL) {
        d->witness.timer.data = d;
        d->witness.timer.cb = on_timer;
        d->env->timer_start(d->env, &d->witness.timer, CHUNK_MS);
    }
    c = hf_calloc(1, sizeof *c);
    c->opened_ms = now_ms;
    hf_list_append(&d->witness.chunks, &c->in_list);
    return c;
}

static bool next_kept(struct hf_marks_reader *r, bool is_for_members)
{
    while (hf_marks_next(r))
        if (is_for_members || (r->mark.stream & HF_PROXY_OTHER_SHARD))
            return true;
    return false;
}

/* Appends the record of the current run. Beyond len_max it omits the replies, so that a large entry keeps its marks. */
static void put_run(struct hf_buf *out, uint64_t index, const struct hf_marks_reader *r,
                    const struct hf_apply_result *result, size_t len_max)
{
    size_t start = out->len;
    struct hf_record_head *head = (void *)hf_buf_append(out, sizeof *head + sizeof(struct hf_run_head));
    struct hf_run_head *run = (void *)(head + 1);

    HF_ASSERT(r->position + r->count <= result->n); /* hf_marks_next and keep have checked it */
    hf_store_u64(head->index, index);
    hf_store_u64(head->stream, r->mark.stream);
    hf_store_u64(run->number, r->mark.number);
    run->kind = (uint8_t)r->mark.kind;
    hf_store_u32(run->carried_bytes, (uint32_t)r->mark.reply.len);
    hf_buf_put(out, r->mark.reply.ptr, r->mark.reply.len);
    for (uint32_t i = 0; i < r->count; i++) {
        struct hf_slice reply = hf_apply_result_at(result, r->position + i);

        if (reply.len > REPLY_BYTES_MAX || out->len > len_max)
            reply.len = 0;
        hf_buf_put_u32(out, (uint32_t)reply.len);
        hf_buf_put(out, reply.ptr, reply.len);
    }
    head = (void *)(out->data + start); /* the buffer may have moved */
    hf_store_u32(head->run_bytes, (uint32_t)(out->len - start - sizeof *head));
}

static void keep(const struct pending *p, const struct hf_state_entry *apply)
{
    struct hf_dispatcher *d = p->d;
    const struct hf_log_entry *e = p->entry;
    struct hf_marks_reader r = hf_marks_reader(hf_slice(e->data, e->len));
    struct chunk *c;
    size_t len;

    if (apply->is_failed || apply->result.n != r.n_commands) /* the state has skipped it, so it has no replies */
        hf_witness_forget(d, e->index);
    if (e->index <= d->witness.after)
        return;
    c = open_chunk(d);
    HF_ASSERT(c->last_index <
              e->index); /* after a repair, the entries that are delivered again precede witness.after */
    len = c->records.len;
    while (next_kept(&r, p->is_for_members))
        put_run(&c->records, e->index, &r, &apply->result, KEPT_BYTES_MAX / 2);
    c->last_index = e->index;
    d->witness.bytes += c->records.len - len;
    while (d->witness.bytes > KEPT_BYTES_MAX)
        hf_witness_forget(d, first_chunk(d)->last_index);
}

static void on_applied(struct hf_state_entry *apply)
{
    struct pending *p = apply->data;

    keep(p, apply);
    hf_list_remove(&p->d->witness.pending, &p->in_list);
    hf_log_entry_unref(p->entry);
    apply->cb = p->cb;
    apply->data = p->data;
    if (apply == &p->own)
        hf_apply_result_free(&apply->result);
    else
        apply->cb(apply);
    hf_free(p);
}

/* An entry with such marks is pending until it is applied, because its records need the replies. */
struct hf_state_entry *hf_witness_entry(struct hf_dispatcher *d, struct hf_log_entry *e, struct hf_state_entry *apply,
                                        uint64_t *accounts)
{
    uint64_t previous_term = d->witness.term;
    struct hf_marks_reader r;
    struct pending *p;

    HF_ASSERT(e->index == d->watch.index && !d->watch.is_distrusted);
    d->witness.term = e->term;
    if (e->type != HF_ENTRY_COMMAND)
        return apply;
    r = hf_marks_reader(hf_slice(e->data, e->len));
    if (!next_kept(&r, d->witness.is_for_members)) {
        if (r.in.failed) /* the unreadable part may have a mark */
            hf_witness_forget(d, e->index);
        return apply;
    }
    p = hf_malloc(sizeof *p + (apply ? 0 : r.n_commands * sizeof *p->accounts));
    *p = (struct pending){.d = d,
                          .entry = hf_log_entry_ref(e),
                          .previous_term = previous_term,
                          .is_for_members = d->witness.is_for_members};
    if (apply == NULL) {
        apply = &p->own;
        accounts = p->accounts;
        hf_watch_want_none(d, apply, accounts, r.n_commands);
    }
    do {
        for (uint32_t i = 0; accounts != NULL && i < r.count; i++)
            accounts[r.position + i] = 0; /* the reply is wanted, on the account of the node */
    } while (next_kept(&r, p->is_for_members));
    if (r.in.failed)
        hf_witness_forget(d, e->index);
    p->cb = apply->cb;
    p->data = apply->data;
    apply->cb = on_applied;
    apply->data = p;
    hf_list_append(&d->witness.pending, &p->in_list);
    return apply;
}

static void select_records(const struct chunk *c, uint64_t stream_id, uint64_t after, struct hf_buf *out)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(&c->records)); hf_reader_left(&in) != 0;) {
        const struct hf_record_head *head = (const void *)hf_reader_take(&in, sizeof *head);

        HF_ASSERT(head != NULL); /* put_run has written it */
        (void)hf_reader_take(&in, hf_load_u32(head->run_bytes));
        if (hf_load_u64(head->index) > after && hf_load_u64(head->stream) == stream_id)
            hf_buf_put(out, head, sizeof *head + hf_load_u32(head->run_bytes));
    }
}

void hf_witness_answer(void *state, uint64_t sequence, uint64_t after, uint64_t stream_id)
{
    const struct hf_lane *asker = state;
    const struct hf_dispatcher *d = asker->d;
    /* The answer ends before the first entry whose marks are not recorded yet (R996). */
    const struct pending *p = HF_LIST_FIRST(struct pending, &d->witness.pending, in_list);
    bool is_foreign = stream_id & HF_PROXY_OTHER_SHARD;
    uint64_t begin =
        is_foreign || d->witness.after > d->witness.members_after ? d->witness.after : d->witness.members_after;
    struct hf_answer_head head;
    struct hf_buf out = {0};

    /* A gap makes the asker's writes UNKNOWN for good, whereas it repeats an inquiry that is refused. So only the
     * leader reports a gap: a former one that has restarted lacks the marks that its successor may have. */
    if ((is_foreign && !d->is_sharded) || d->watch.is_distrusted || (after < begin && !hf_dispatch_leads(d))) {
        hf_proxy_refuse(asker->remote, sequence);
        return;
    }
    if (after < begin)
        after = begin;
    hf_store_u64(head.after, after);
    hf_store_u64(head.index, p ? p->entry->index - 1 : d->watch.index);
    hf_store_u64(head.term, p ? p->previous_term : d->witness.term);
    hf_buf_put(&out, &head, sizeof head);
    HF_LIST_EACH (const struct chunk, c, &d->witness.chunks, in_list)
        if (c->last_index > after)
            select_records(c, stream_id, after, &out);
    hf_proxy_answer(asker->remote, sequence, 0, &out);
    hf_buf_free(&out);
}
