/* watch.c: looks in the committed entries for the marks of this node's forwarded calls, and keeps the replies that
 * applying them produces as spares. It does so for every call, because an entry may be applied before the loss of its
 * reply is known. resolve.c uses the findings. A read has no mark, but can no longer be repeated once a later write of
 * its lane has one. Its spare is therefore made just before that write.
 *
 * Invariant: HF_FINDING_NOTHING means that no entry since the sending of a call has had an effect for it. Every
 * delivered entry passes hf_dispatcher_watch, and a call has a gap for good once an entry is skipped or unreadable, or
 * its marked entry yields no reply that can be trusted. */
#include "base/mem.h"
#include "dispatch/internal.h"

/* The replies of one entry. Their claims last until the last of its calls has ended. */
struct hf_spares {
    struct hf_state_entry apply;
    struct hf_dispatcher *d;
    struct hf_log_entry *entry; /* held if a mark carries a reply */
    struct hf_state_read **reads_end;
    uint64_t index;
    uint32_t n_commands, n_calls;
    bool is_applied;
    uint64_t accounts[];
};

/* It has a copy of the words, because the leader's reply may end the call at any time. */
struct spare_read {
    struct hf_state_read read; /* first: the block is freed by it */
    struct hf_claim claim;
    struct hf_slice words[];
};

static void free_if_unused(struct hf_spares *s)
{
    if (s->n_calls != 0 || !s->is_applied)
        return;
    for (struct hf_state_read *read; (read = s->apply.reads) != NULL; hf_free(read)) {
        s->apply.reads = read->next;
        hf_reply_free(&read->reply);
        hf_claim_release(read->claim);
    }
    hf_log_entry_unref(s->entry);
    hf_apply_result_free(&s->apply.result);
    hf_free(s);
}

static void drop_spare(struct hf_watch *w)
{
    if (w->spares == NULL)
        return;
    HF_ASSERT(w->spares->n_calls != 0);
    w->spares->n_calls--;
    free_if_unused(w->spares);
    w->spares = NULL;
}

void hf_watch_begin(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    HF_ASSERT(req->op.call.wants_mark && req->op.call.stream_id != 0);
    req->op.watch =
        (struct hf_watch){.seen_index = d->foreign ? d->foreign->index : hf_consensus_told_index(d->consensus)};
    hf_table_add(&d->watch.by_number, &req->op.watch.link, hf_proxy_number(req->op.call.sequence));
    hf_list_append(&d->watch.calls, &req->op.watch.in_list);
    if (!d->foreign && hf_inline_is_possible(req))
        hf_list_append(&req->lane->unplaced, &req->op.watch.in_unplaced);
}

void hf_watch_end(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    drop_spare(&req->op.watch);
    hf_table_remove(&d->watch.by_number, &req->op.watch.link);
    hf_list_remove(&d->watch.calls, &req->op.watch.in_list);
    if (hf_list_holds(&req->lane->unplaced, &req->op.watch.in_unplaced))
        hf_list_remove(&req->lane->unplaced, &req->op.watch.in_unplaced);
}

void hf_watch_skip(struct hf_dispatcher *d, uint64_t index)
{
    hf_witness_forget(d, index > d->watch.index ? index : d->watch.index);
    d->watch.index = index;
    HF_LIST_EACH (struct hf_watch, w, &d->watch.calls, in_list)
        w->has_gap = true; /* its mark may be in an entry that this node will never see (R981) */
    hf_resolve_wake(d);
}

/* A state that was found wrong may have computed wrong replies before. Their calls have run, so they get a gap. */
void hf_dispatcher_distrust_state(struct hf_dispatcher *d, bool is_distrusted)
{
    d->watch.is_distrusted = is_distrusted;
    if (!is_distrusted)
        return;
    hf_witness_forget(d, d->watch.index);
    HF_LIST_EACH (struct hf_watch, w, &d->watch.calls, in_list) {
        w->has_gap |= w->spares != NULL;
        drop_spare(w);
    }
    hf_resolve_wake(d);
}

static void on_applied(struct hf_state_entry *apply)
{
    struct hf_spares *s = apply->data;

    HF_ASSERT(!s->is_applied);
    s->is_applied = true;
    if (s->n_calls != 0)
        hf_resolve_wake(s->d);
    free_if_unused(s);
}

void hf_watch_want_none(const struct hf_dispatcher *d, struct hf_state_entry *apply, uint64_t *accounts, uint32_t n)
{
    apply->wants_replies = true;
    apply->result = (struct hf_apply_result){.pool = d->config.reply_pool, .accounts = accounts, .is_spare = true};
    for (uint32_t i = 0; i < n; i++)
        accounts[i] = HF_APPLY_UNWANTED;
}

static struct hf_spares *new_spares(struct hf_dispatcher *d, uint64_t index, uint32_t n_commands)
{
    struct hf_spares *s = hf_malloc(sizeof *s + n_commands * sizeof *s->accounts);

    *s = (struct hf_spares){.d = d, .reads_end = &s->apply.reads, .index = index, .n_commands = n_commands};
    s->apply = (struct hf_state_entry){.data = s, .cb = on_applied};
    hf_watch_want_none(d, &s->apply, s->accounts, n_commands);
    return s;
}

static bool is_opaque(const struct hf_dispatcher *d, enum hf_mark_kind kind)
{
    return kind != HF_MARK_PLAIN && (kind != HF_MARK_CARRIED || !d->home->sql.resolve);
}

static void add_read(struct hf_spares *s, struct hf_dispatch_req *req, uint32_t position)
{
    struct hf_state_read read = {.account = req->turn.flow->sharer->link.hash,
                                 .seed = hf_prng_next(&s->d->prng),
                                 .position = position,
                                 .is_spare = true,
                                 .is_failed = true};
    struct spare_read *r;
    uint8_t *at;

    hf_dispatch_wrap_read(req, &read);
    r = hf_malloc(sizeof *r + read.args.n * sizeof *r->words + hf_meter_bytes(&read.args));
    at = (uint8_t *)(r->words + read.args.n);
    for (uint32_t i = 0; i < read.args.n; i++)
        r->words[i] = hf_dispatch_copy(&at, read.args.at[i]);
    read.args.at = r->words;
    read.claim = &r->claim;
    r->read = read;
    r->claim = (struct hf_claim){
        .pool = s->d->config.reply_pool, .account = read.account, .cannot_wait = true, .is_spare = true};
    req->op.watch.read = *s->reads_end = &r->read;
    req->op.watch.spares = s;
    s->reads_end = &r->read.next;
    s->n_calls++;
}

/* Places the unanswered reads that precede a marked write. After a gap, an earlier write may already follow them. */
static void place_reads(struct hf_spares *s, const struct hf_dispatch_req *write, uint32_t position)
{
    struct hf_list *unplaced = &write->lane->unplaced;
    struct hf_dispatch_req *req;

    while ((req = HF_LIST_FIRST(struct hf_dispatch_req, unplaced, op.watch.in_unplaced)) && req->seq < write->seq) {
        hf_list_remove(unplaced, &req->op.watch.in_unplaced);
        req->op.watch.has_gap |= s == NULL;
        if (!req->op.watch.has_gap)
            add_read(s, req, position);
    }
}

void hf_watch_adopt(struct hf_dispatch_req *req, uint64_t index, const struct hf_mark *mark, struct hf_slice reply)
{
    struct hf_watch *w = &req->op.watch;
    struct hf_apply_result *result;

    place_reads(NULL, req, 0); /* the state that preceded the write is not here */
    drop_spare(w);
    w->is_opaque |= is_opaque(req->lane->d, mark->kind) || !hf_reply_is_valid(reply);
    if (w->is_opaque)
        return;
    w->spares = hf_malloc(sizeof *w->spares);
    *w->spares = (struct hf_spares){.index = index, .n_commands = 1, .n_calls = 1, .is_applied = true};
    result = &w->spares->apply.result;
    *result = (struct hf_apply_result){.end = hf_malloc(sizeof *result->end), .n = 1};
    *result->end = (uint32_t)reply.len;
    hf_buf_put(&result->replies.buf, reply.ptr, reply.len);
    hf_buf_put(&result->replies.buf, mark->reply.ptr, mark->reply.len);
    w->position = 0;
    w->carried = hf_slice(mark->kind == HF_MARK_CARRIED ? result->replies.buf.data + reply.len : NULL, mark->reply.len);
}

/* Returns the request for the spare replies, or NULL if none is needed or possible. A later mark of a call replaces the
 * spare of an earlier one, because a call is proposed again only if that had no effect. */
static struct hf_spares *read_marks(struct hf_dispatcher *d, struct hf_log_entry *e, bool may_keep)
{
    struct hf_marks_reader r = hf_marks_reader(hf_slice(e->data, e->len));
    struct hf_spares *s = NULL;

    while (hf_marks_next(&r)) {
        for (uint32_t i = 0; i < r.count; i++) {
            struct hf_watch *w = hf_table_find(&d->watch.by_number, r.mark.number + i);
            const struct hf_dispatch_req *req = w ? HF_CONTAINER_OF(w, struct hf_dispatch_req, op.watch) : NULL;

            if (req == NULL || req->op.call.stream_id != r.mark.stream) /* numbers repeat after a restart (R984) */
                continue;
            if (e->index <= w->seen_index) /* an inquiry has reported it, and perhaps a later mark of the call */
                continue;
            drop_spare(w);
            w->is_opaque |= is_opaque(d, r.mark.kind);
            w->has_gap |= !may_keep;
            if (may_keep && s == NULL)
                s = new_spares(d, e->index, r.n_commands);
            place_reads(s, req, r.position + i);
            if (w->is_opaque || !may_keep)
                continue;
            w->spares = s;
            w->position = r.position + i;
            w->carried = r.mark.reply;
            s->accounts[w->position] = req->turn.flow->sharer->link.hash;
            s->n_calls++;
            if (w->carried.ptr != NULL && s->entry == NULL)
                s->entry = hf_log_entry_ref(e);
        }
    }
    if (r.in.failed)
        hf_watch_skip(d, e->index);
    return s;
}

static inline struct hf_state_entry *witness(struct hf_dispatcher *d, struct hf_log_entry *e,
                                             struct hf_state_entry *apply, uint64_t *accounts)
{
    d->witness.is_for_members = hf_consensus_has_low_member(d->consensus);
    if (!d->witness.is_for_members && e->index > d->witness.members_after)
        d->witness.members_after = e->index;
    if ((d->is_sharded || d->witness.is_for_members) && !d->watch.is_distrusted)
        return hf_witness_entry(d, e, apply, accounts);
    if (e->index > d->witness.after)
        d->witness.after = e->index;
    return apply;
}

struct hf_state_entry *hf_dispatcher_watch(struct hf_dispatcher *d, struct hf_log_entry *e,
                                           struct hf_state_entry *claimed)
{
    struct hf_spares *s = NULL;

    if (e->index != ++d->watch.index)
        hf_watch_skip(d, e->index);
    if (hf_list_is_empty(&d->watch.calls))
        return witness(d, e, claimed, NULL);
    if (e->type == HF_ENTRY_COMMAND)
        s = read_marks(d, e, claimed == NULL && !d->watch.is_distrusted);
    d->watch.term = e->term;
    /* An entry of a later term closes calls. They are in the order of their terms, so the first one tells. */
    d->watch.is_resolving |= HF_LIST_FIRST(struct hf_dispatch_req, &d->watch.calls, op.watch.in_list)->term < e->term;
    hf_resolve_wake(d);
    return s ? witness(d, e, &s->apply, s->accounts) : witness(d, e, claimed, NULL);
}

static enum hf_finding read_spare(const struct hf_dispatcher *d, const struct hf_watch *w, struct hf_buf *out)
{
    struct hf_slice reply =
        w->read ? hf_buf_slice(&w->read->reply.buf) : hf_apply_result_at(&w->spares->apply.result, w->position);

    if (w->read != NULL && (w->read->is_failed || w->read->claim->wanted_bytes != 0))
        return HF_FINDING_DOUBT;
    if (w->carried.ptr != NULL)
        return d->home->sql.resolve(reply, w->carried, out);
    if (out != NULL)
        hf_buf_put(out, reply.ptr, reply.len);
    return HF_FINDING_REPLY;
}

enum hf_finding hf_watch_find(struct hf_dispatch_req *req, struct hf_buf *out)
{
    const struct hf_dispatcher *d = req->lane->d;
    struct hf_watch *w = &req->op.watch;
    const struct hf_spares *s = w->spares;
    enum hf_finding finding = HF_FINDING_NOTHING;

    if (s != NULL && !s->is_applied)
        return HF_FINDING_APPLYING;
    if (s != NULL && (s->apply.is_failed || s->apply.result.n != s->n_commands)) /* the state has skipped it (R982) */
        w->has_gap = true;
    else if (s != NULL)
        finding = read_spare(d, w, out);
    if (finding == HF_FINDING_REPLY)
        req->op.call.index = s->index;
    if (finding != HF_FINDING_NOTHING)
        return finding;
    return w->is_opaque || w->has_gap ? HF_FINDING_DOUBT : HF_FINDING_NOTHING;
}
