/* wait_lines.c: the lines in which blocking commands wait, one for each resource, and the choice of the waiters that a
 * change calls. See wait.h. */
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/resource.h"
#include "command/stored_map.h"
#include "dispatch/wait.h"

#include <string.h>

/* In place of a database, for the names of partitions, groups and transactions. */
#define TOPIC_LINES UINT8_MAX

/* In a pattern of call_all. */
#define ANY_REALM    UINT64_MAX
#define ANY_DATABASE UINT32_MAX

/* A call passes so many busy waiters at most. Any of them will pass it on. */
#define BUSY_MAX 8u

/* The scope of a name (R605). */
struct scope {
    uint64_t realm;
    uint32_t database;
    bool is_for_claims;
    struct line *stream; /* for the line of a group, that of its key; otherwise NULL */
};

struct line {
    struct hf_table_link link;
    struct hf_list spots, groups;
    struct hf_list_node in_stream;
    struct line_call *deferred; /* usually NULL */
    struct scope scope;
    enum hf_resource_kind kind;
    size_t name_len;
    uint8_t name[];
};

/* What changes of a resource mean for its waiters. */
struct news {
    uint64_t n;                     /* elements of a list or sorted set */
    uint64_t n_added;               /* entries that a stream has gained */
    bool may_be_ready, may_be_gone; /* some group of a stream */
};

/* The changes of a line's resource for which no waiter has been called yet. */
struct line_call {
    struct hf_chore chore;
    struct line *line;
    struct news news;
};

static struct hf_slice name_of(const struct line *line)
{
    return hf_slice(line->name, line->name_len);
}

static uint32_t hash_of(struct scope scope, struct hf_resource r)
{
    uint32_t number = scope.stream ? (uint32_t)scope.stream->link.hash + scope.is_for_claims
                                   : (uint32_t)scope.realm * (TOPIC_LINES + 1) + scope.database;

    return hf_crc32c(number * HF_RESOURCE_KINDS + r.kind + 1, r.name.ptr, r.name.len);
}

static struct hf_table *table_of(struct hf_dispatcher *d, uint64_t hash)
{
    return &d->lines.tables[hash >> 24];
}

static struct line *find_line(struct hf_dispatcher *d, struct scope scope, struct hf_resource r)
{
    uint32_t hash = hash_of(scope, r);
    struct line *line = hf_table_find(table_of(d, hash), hash);

    while (line && (line->scope.realm != scope.realm || line->scope.database != scope.database ||
                    line->scope.stream != scope.stream || line->scope.is_for_claims != scope.is_for_claims ||
                    line->kind != r.kind || !hf_slice_eq(name_of(line), r.name)))
        line = hf_table_find_next(&line->link);
    return line;
}

static struct line *open_line(struct hf_dispatcher *d, struct scope scope, struct hf_resource r)
{
    struct line *line = find_line(d, scope, r);
    uint32_t hash, former;

    if (line != NULL)
        return line;
    line = hf_calloc(1, sizeof *line + r.name.len);
    line->scope = scope;
    line->kind = r.kind;
    line->name_len = r.name.len;
    if (r.name.len != 0)
        memcpy(line->name, r.name.ptr, r.name.len);
    former = hf_payer_use(HF_PAYER_NODE); /* not the client whose line makes the table grow */
    hash = hash_of(scope, r);
    hf_table_add(table_of(d, hash), &line->link, hash);
    (void)hf_payer_use(former);
    if (scope.stream)
        hf_list_append(&scope.stream->groups, &line->in_stream);
    return line;
}

static bool is_unused(const struct line *line)
{
    return hf_list_is_empty(&line->spots) && hf_list_is_empty(&line->groups);
}

static void close_line(struct hf_dispatcher *d, struct line *line)
{
    if (line->scope.stream)
        hf_list_remove(&line->scope.stream->groups, &line->in_stream);
    if (line->deferred)
        hf_chore_cancel(d, &line->deferred->chore);
    hf_free(line->deferred);
    hf_table_remove(table_of(d, line->link.hash), &line->link);
    hf_free(line);
}

/* Tickets are readings of the cluster's clock, which can lag by some milliseconds on a node. So a new waiter never
 * passes those that are in line already. */
static void get_behind(struct hf_waiter *w, const struct line *line)
{
    const struct spot *last = HF_LIST_LAST(struct spot, &line->spots, in_line);

    if (!w->has_stood && last && last->waiter->ticket > w->ticket)
        w->ticket = last->waiter->ticket;
}

static bool is_later(const struct hf_list_node *node, const struct hf_waiter *w)
{
    const struct spot *spot = HF_CONTAINER_OF(node, struct spot, in_line);

    if (spot->line->scope.is_for_claims && spot->waiter->waits.idle_ms != w->waits.idle_ms)
        return spot->waiter->waits.idle_ms > w->waits.idle_ms;
    return spot->waiter->ticket > w->ticket;
}

/* Inserts spot i after all waiters with the same or a lower ticket. Waiters that return from a former leader arrive in
 * any order, and often have the same keys, so the predecessor in the previous line is tried first. */
static void join_line(struct hf_waiter *w, uint32_t i)
{
    struct line *line = w->spots[i].line;
    struct hf_list_node *prev = line->spots.last;
    const struct spot *before = i != 0 ? HF_LIST_PREV(struct spot, &w->spots[i - 1], in_line) : NULL;

    if (before && before->waiter != w && i < before->waiter->n_spots && before->waiter->spots[i].line == line) {
        struct hf_list_node *guess = &before->waiter->spots[i].in_line;

        if (guess->next && is_later(guess->next, w))
            prev = guess;
    }
    while (prev && is_later(prev, w))
        prev = prev->prev;
    hf_list_insert_after(&line->spots, prev, &w->spots[i].in_line);
}

static struct line *open_line_of(const struct hf_waiter *w, unsigned database, struct hf_slice name)
{
    return open_line(w->d, (struct scope){.realm = w->req->context.carrier.realm, .database = database},
                     (struct hf_resource){HF_RESOURCE_KEY, name});
}

static void add_spot(struct hf_waiter *w, struct line *line)
{
    w->spots[w->n_spots++] = (struct spot){.waiter = w, .line = line};
    get_behind(w, line);
}

/* These lines have a hash for a name, because a request may have a long name and many keys. */
static void add_group_spots(struct hf_waiter *w, bool is_for_claims)
{
    const struct hf_args *args = &w->req->args;
    struct hf_hash128 group = hf_hash128(args->at[w->waits.group].ptr, args->at[w->waits.group].len);

    for (uint32_t i = 0; hf_command_next_key(w->req->command, args, &i);) {
        struct line *stream = open_line_of(w, w->req->context.carrier.database, args->at[i]);
        struct scope scope = {stream->scope.realm, stream->scope.database, is_for_claims, stream};

        add_spot(w, open_line(w->d, scope, (struct hf_resource){HF_RESOURCE_KEY, hf_slice(&group, sizeof group)}));
    }
}

static void take_spots(struct hf_waiter *w)
{
    struct hf_list_node *prev = w->d->waiters.last;

    for (uint32_t i = 0; i < w->n_spots; i++)
        join_line(w, i);
    w->has_stood = true;
    w->is_in_line = true;
    while (prev && HF_CONTAINER_OF(prev, struct hf_waiter, in_waiters)->ticket > w->ticket)
        prev = prev->prev;
    hf_list_insert_after(&w->d->waiters, prev, &w->in_waiters);
}

void hf_waiter_join_lines(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    uint32_t n = 0, former = hf_payer_use(hf_lane_payer(w->req->lane));

    for (uint32_t i = 0; hf_command_next_key(w->req->command, &w->req->args, &i);)
        n++;
    if (w->waits.keys_max != 0 && n > w->waits.keys_max)
        n = w->waits.keys_max;
    w->spots = hf_calloc((w->waits.is_timed ? 2 * n : n) + 1, sizeof w->spots[0]);
    if (w->waits.group != 0)
        add_group_spots(w, false);
    if (w->waits.is_timed)
        add_group_spots(w, true);
    for (uint32_t i = 0; w->n_spots < n && hf_command_next_key(w->req->command, &w->req->args, &i);)
        add_spot(w, open_line_of(w, w->req->context.carrier.database, w->req->args.at[i]));
    take_spots(w);
    (void)hf_payer_use(former);
    hf_gauge_set(d->waiting_gauge, ++d->n_waiting);
    if (d->n_waiting == 1)
        hf_dispatch_update_wants(d);
}

void hf_waiter_join_topic_lines(struct hf_waiter *w, const struct hf_slice *names, uint32_t n)
{
    w->spots = hf_calloc(n + 1, sizeof w->spots[0]);
    for (uint32_t i = 0; i < n; i++)
        add_spot(w, open_line_of(w, TOPIC_LINES, names[i]));
    take_spots(w);
}

static struct hf_waiter *first_in(const struct line *line)
{
    return HF_LIST_FIRST(struct spot, &line->spots, in_line)->waiter;
}

void hf_waiter_leave_lines(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;

    d->env->timer_stop(d->env, &w->timer);
    d->env->timer_stop(d->env, &w->ready_timer);
    hf_chore_cancel(d, &w->chore);
    w->is_swept = false;
    if (!w->is_in_line)
        return;
    for (uint32_t i = 0; i < w->n_spots; i++) {
        struct spot *spot = &w->spots[i];
        struct line *line = spot->line, *stream = line->scope.stream;
        bool was_first = first_in(line) == w;

        hf_list_remove(&line->spots, &spot->in_line);
        if (is_unused(line))
            close_line(d, line);
        else if (stream && was_first)
            hf_waiter_rouse(first_in(line), false);
        if (stream && is_unused(stream))
            close_line(d, stream);
    }
    hf_free(w->spots);
    w->spots = NULL;
    w->n_spots = 0;
    w->is_in_line = false;
    hf_list_remove(&d->waiters, &w->in_waiters);
    if (hf_dispatch_is_of_topics(w->req))
        return;
    hf_gauge_set(d->waiting_gauge, --d->n_waiting);
    if (d->n_waiting == 0)
        hf_dispatch_update_wants(d);
}

/* ---- choosing waiters ---------------------------------------------------------------------------- */

/* What the command waits for. */
static enum hf_type type_for(const struct hf_waiter *w)
{
    enum hf_command_group group = w->req->command->doc.group;

    return group == HF_GROUP_LIST ? HF_TYPE_LIST : group == HF_GROUP_SORTED_SET ? HF_TYPE_ZSET : HF_TYPE_STREAM;
}

/* Passes no idle waiter without calling it, unless the group may be gone. */
static void call_group(const struct line *line, const struct news *news)
{
    uint64_t n_left = line->scope.is_for_claims ? 0 : news->n_added;

    HF_LIST_EACH (struct spot, spot, &line->spots, in_line) {
        struct hf_waiter *w = spot->waiter;
        bool is_call = n_left != 0 && !w->is_called && !w->is_over && w->state != TAKING;

        w->d->chores.stint.items++;
        n_left -= is_call;
        if (is_call || news->may_be_gone || w == first_in(line))
            hf_waiter_rouse(w, is_call);
        if (n_left == 0 && !news->may_be_gone)
            break;
    }
}

/* Calls as many waiters of each type as there are elements, and every XREAD. Without `change`, the key may have any
 * type. */
static void call_line(struct line *line, const struct news *news, const struct hf_change *change)
{
    uint64_t n_lists = news->n, n_sorted_sets = n_lists;

    if (news->may_be_ready || news->may_be_gone)
        HF_LIST_EACH (struct line, group, &line->groups, in_stream)
            call_group(group, news);
    for (struct spot *spot = HF_LIST_FIRST(struct spot, &line->spots, in_line), *next; spot; spot = next) {
        struct hf_waiter *w = spot->waiter;
        uint64_t *n_left = type_for(w) == HF_TYPE_LIST ? &n_lists : &n_sorted_sets;

        next = HF_LIST_NEXT(struct spot, spot, in_line);
        while (next && next->waiter == w) /* it names the key twice, and the call may end it */
            next = HF_LIST_NEXT(struct spot, next, in_line);
        w->d->chores.stint.items++;
        if (change && change->after != type_for(w))
            continue;
        if (!w->waits.is_shared) {
            if (*n_left == 0)
                continue;
            --*n_left;
        }
        spot->is_called = true;
        hf_waiter_call(w);
    }
}

static bool on_line_call(struct hf_chore *chore)
{
    struct line_call *call = HF_CONTAINER_OF(chore, struct line_call, chore);

    call->line->deferred = NULL;
    call_line(call->line, &call->news, NULL);
    hf_free(call);
    return true;
}

/* One entry can change a thousand resources, for each of which thousands wait. */
static void call_or_defer(struct hf_dispatcher *d, struct line *line, struct news news, const struct hf_change *change)
{
    struct line_call *call = line->deferred;

    if (call == NULL) {
        call = hf_malloc(sizeof *call);
        *call = (struct line_call){{.run = on_line_call, .realm = line->scope.realm}, line, {0}};
        if (!hf_chore_defer(d, &call->chore, hf_waiters_account(line->scope.realm), CHORE_ITEMS)) {
            hf_free(call);
            call_line(line, &news, change);
            return;
        }
        line->deferred = call;
    }
    call->news.n = news.n > call->news.n ? news.n : call->news.n;
    call->news.n_added += news.n_added;
    call->news.may_be_ready |= news.may_be_ready;
    call->news.may_be_gone |= news.may_be_gone;
}

static bool is_idle(const struct hf_waiter *w)
{
    return w->state == WAITING || (w->state == DEFERRED && !w->is_called);
}

/* The first other waiter of the same type that is idle. Failing that a busy one, which will try again. */
static struct spot *find_next(const struct hf_waiter *w, const struct line *line)
{
    struct spot *busy = NULL;
    uint32_t n_busy = 0;

    HF_LIST_EACH (struct spot, spot, &line->spots, in_line) {
        if (spot->waiter == w || type_for(spot->waiter) != type_for(w))
            continue;
        if (is_idle(spot->waiter))
            return spot;
        busy = busy ? busy : spot;
        if (++n_busy == BUSY_MAX)
            break;
    }
    return busy;
}

/* A reply names the key first, unless the command waits for one key only. */
static bool has_taken_from(const struct hf_waiter *w, const struct line *line)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&w->req->reply.buf));
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(&in);

    if (tag != HF_REPLY_ARRAY)
        return tag == HF_REPLY_BULK;
    (void)hf_read_u32(&in);
    (void)hf_read_u8(&in);
    return hf_slice_eq(hf_read_slice(&in), name_of(line));
}

void hf_waiter_pass_on(struct hf_waiter *w, void (*wake)(struct hf_waiter *next))
{
    for (uint32_t i = 0; i < w->n_spots && !w->waits.is_shared; i++) {
        const struct spot *own = &w->spots[i];
        bool is_left = w->is_called || (own->is_called && !has_taken_from(w, own->line));
        struct spot *next = is_left ? find_next(w, own->line) : NULL;

        if (next == NULL)
            continue;
        next->is_called = true;
        wake(next->waiter);
    }
}

struct spot *hf_waiter_find_earlier(const struct hf_waiter *w, uint64_t key)
{
    if (key == 0 || key > w->n_spots || (w->waits.is_shared && w->waits.group == 0))
        return NULL;
    HF_LIST_EACH (struct spot, spot, &w->spots[key - 1].line->spots, in_line) {
        if (spot->waiter == w)
            break;
        if (is_idle(spot->waiter) && type_for(spot->waiter) == type_for(w))
            return spot;
    }
    return NULL;
}

bool hf_waiter_claims_first(const struct hf_waiter *w)
{
    for (const struct spot *own = w->spots; own < w->spots + w->n_spots; own++)
        if (own->line->scope.is_for_claims && first_in(own->line) == w)
            return true;
    return false;
}

bool hf_waiter_sweep(struct hf_waiter *w)
{
    bool is_called = w->waits.is_shared;

    w->is_swept = false;
    for (struct spot *own = w->spots; own < w->spots + w->n_spots && !w->waits.is_shared; own++) {
        const struct spot *first = HF_LIST_FIRST(struct spot, &own->line->spots, in_line);

        while (type_for(first->waiter) != type_for(w))
            first = HF_LIST_NEXT(struct spot, first, in_line);
        if (first == own)
            is_called = own->is_called = true;
    }
    return is_called;
}

/* There can be millions of lines, so each waiter looks at its own. */
static void call_all(struct hf_dispatcher *d, struct scope pattern)
{
    HF_LIST_EACH_SAFE (struct hf_waiter, w, &d->waiters, in_waiters) {
        const struct scope *scope = w->n_spots != 0 ? &w->spots[0].line->scope : NULL;

        if (scope == NULL || (pattern.realm != ANY_REALM && scope->realm != pattern.realm) ||
            (pattern.database != ANY_DATABASE && scope->database != pattern.database))
            continue;
        w->is_swept = true;
        hf_waiter_review(w);
    }
}

static struct news news_of(const struct hf_feed_record *r)
{
    const struct hf_change *c = &r->change;
    bool is_stream = c->after == HF_TYPE_STREAM;

    return (struct news){
        .n = c->items,
        .n_added = is_stream && r->op == HF_OP_XADD,
        .may_be_ready = is_stream && r->op != HF_OP_XACK && r->op != HF_OP_XTRIM,
        .may_be_gone = c->has_expired || (c->before == HF_TYPE_STREAM && !is_stream) || r->op == HF_OP_XGROUP_DESTROY,
    };
}

void hf_dispatch_waits_on_feed(struct hf_dispatcher *d, struct hf_slice records)
{
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    while (hf_list_is_empty(&d->waiters) ? hf_feed_next_except_keys(&in, &index, &r) : hf_feed_next(&in, &index, &r)) {
        struct line *line;

        if ((r.kind == HF_FEED_BROKER || r.kind == HF_FEED_GAP) && r.index > d->topic_index)
            d->topic_index = r.index;
        if (hf_list_is_empty(&d->waiters))
            continue;
        /* A change of the map repeats all waiting reads of topics, because their partitions may have left (R308). */
        if (r.kind == HF_FEED_BROKER && hf_slice_eq(r.name, HF_FEED_NAME_MAP)) {
            call_all(d, (struct scope){.realm = ANY_REALM, .database = TOPIC_LINES});
        } else if (r.kind == HF_FEED_BROKER) {
            line = find_line(d, (struct scope){.realm = r.realm, .database = TOPIC_LINES},
                             (struct hf_resource){HF_RESOURCE_KEY, r.name});
            if (line)
                call_or_defer(d, line, (struct news){0}, NULL);
        } else if (r.kind == HF_FEED_GAP)
            call_all(d, (struct scope){.realm = ANY_REALM, .database = ANY_DATABASE});
        else if (r.kind == HF_FEED_KEY && r.change.is_all)
            call_all(d, (struct scope){.realm = r.realm, .database = r.change.database});
        /* What one of a group reads is for nobody else: those that wait would wake each other for ever. */
        if (r.kind != HF_FEED_KEY || r.change.is_all || r.op == HF_OP_XREADGROUP)
            continue;
        line = find_line(d, (struct scope){.realm = r.realm, .database = r.change.database},
                         (struct hf_resource){HF_RESOURCE_KEY, r.change.key});
        if (line)
            call_or_defer(d, line, news_of(&r), &r.change);
    }
}
