/* broadcast.c: CLIENT TRACKING BCAST, which invalidates every changed key that has one of the client's prefixes. The
 * changes of one loop turn become one message per prefix.
 *
 * The prefixes are sorted by name, and each points to the longest other prefix that it begins with. To find the
 * prefixes of a key, take the last prefix that does not sort after the key, follow that chain, and keep those that
 * the key begins with. */
#include "notify/internal.h"

#include "base/mem.h"
#include "value/reply.h"

struct hf_notify_prefix {
    struct hf_notify_prefix *outer; /* NULL: it begins with no other one */
    struct hf_notify_prefix *next_changed;
    struct hf_notify_tracker **clients;
    uint32_t n, cap;
    struct hf_buf changes; /* each as u64 origin, key */
    size_t last_change;    /* where the last one begins */
    uint32_t len;
    uint8_t name[];
};

struct hf_slice hf_notify_prefix_name(const struct hf_notify_prefix *p)
{
    return hf_slice(p->name, p->len);
}

/* The number of prefixes that do not sort after this name. */
static uint32_t count_up_to(const struct hf_notify_broadcast *b, struct hf_slice name)
{
    uint32_t low = 0, high = b->n;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (hf_slice_cmp(hf_notify_prefix_name(b->at[middle]), name) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void link_all(struct hf_notify_broadcast *b)
{
    struct hf_notify_prefix *before = NULL;

    for (uint32_t i = 0; i < b->n; i++) {
        while (before && !hf_has_prefix(hf_notify_prefix_name(b->at[i]), hf_notify_prefix_name(before)))
            before = before->outer;
        b->at[i]->outer = before;
        before = b->at[i];
    }
}

static struct hf_notify_prefix *open_prefix(struct hf_notify_broadcast *b, struct hf_slice name)
{
    uint32_t at = count_up_to(b, name);
    struct hf_notify_prefix *p;

    if (at != 0 && hf_slice_eq(hf_notify_prefix_name(b->at[at - 1]), name))
        return b->at[at - 1];
    if (b->n == b->cap) {
        b->cap = b->cap ? 2 * b->cap : 8;
        b->at = hf_realloc(b->at, b->cap * sizeof(struct hf_notify_prefix *));
    }
    p = hf_calloc(1, sizeof *p + name.len);
    p->len = (uint32_t)name.len;
    if (name.len != 0)
        memcpy(p->name, name.ptr, name.len);
    memmove(b->at + at + 1, b->at + at, (b->n - at) * sizeof(struct hf_notify_prefix *));
    b->at[at] = p;
    b->n++;
    link_all(b);
    return p;
}

static void close_prefix(struct hf_notify_broadcast *b, struct hf_notify_prefix *p)
{
    uint32_t at = count_up_to(b, hf_notify_prefix_name(p)) - 1;
    struct hf_notify_prefix **changed = &b->changed;

    while (*changed && *changed != p)
        changed = &(*changed)->next_changed;
    if (*changed)
        *changed = p->next_changed;
    b->n--;
    memmove(b->at + at, b->at + at + 1, (b->n - at) * sizeof(struct hf_notify_prefix *));
    link_all(b);
    hf_buf_free(&p->changes);
    hf_free(p->clients);
    hf_free(p);
    if (b->n == 0) {
        hf_free(b->at);
        b->at = NULL;
        b->cap = 0;
    }
}

void hf_notify_broadcast_join(struct hf_notify_broadcast *b, struct hf_notify_tracker *t, struct hf_slice prefix)
{
    struct hf_notify_prefix *p = open_prefix(b, prefix);
    uint32_t at = 0;

    while (at < t->n_prefixes && hf_slice_cmp(hf_notify_prefix_name(t->prefixes[at]), prefix) < 0)
        at++;
    if (at < t->n_prefixes && t->prefixes[at] == p)
        return;
    t->prefixes = hf_realloc(t->prefixes, (t->n_prefixes + 1) * sizeof(struct hf_notify_prefix *));
    memmove(t->prefixes + at + 1, t->prefixes + at, (t->n_prefixes - at) * sizeof(struct hf_notify_prefix *));
    t->prefixes[at] = p;
    t->n_prefixes++;
    if (p->n == p->cap) {
        p->cap = p->cap ? 2 * p->cap : 1;
        p->clients = hf_realloc(p->clients, p->cap * sizeof(struct hf_notify_tracker *));
    }
    p->clients[p->n++] = t;
}

void hf_notify_broadcast_leave(struct hf_notify_broadcast *b, struct hf_notify_tracker *t)
{
    for (uint32_t i = 0; i < t->n_prefixes; i++) {
        struct hf_notify_prefix *p = t->prefixes[i];
        uint32_t at = 0;

        while (p->clients[at] != t)
            at++;
        p->clients[at] = p->clients[--p->n];
        if (p->n == 0)
            close_prefix(b, p);
    }
    hf_free(t->prefixes);
    t->prefixes = NULL;
    t->n_prefixes = 0;
}

bool hf_notify_broadcast_reaches(const struct hf_notify_tracker *t, struct hf_slice key)
{
    for (uint32_t i = 0; i < t->n_prefixes; i++)
        if (hf_has_prefix(key, hf_notify_prefix_name(t->prefixes[i])))
            return true;
    return false;
}

void hf_notify_broadcast_note(struct hf_notify_broadcast *b, struct hf_slice key, uint64_t origin)
{
    uint32_t n = count_up_to(b, key);
    struct hf_notify_prefix *p = n != 0 ? b->at[n - 1] : NULL;

    for (; p; p = p->outer) {
        size_t at = p->changes.len, before = p->last_change;

        if (!hf_has_prefix(key, hf_notify_prefix_name(p)))
            continue;
        if (at == 0) {
            p->next_changed = b->changed;
            b->changed = p;
        }
        hf_buf_put_u64(&p->changes, origin);
        hf_buf_put_slice(&p->changes, key);
        /* Consecutive changes of one key, such as increments of a counter, count as one. */
        if (at != 0 && hf_slice_eq(hf_slice(p->changes.data + before, at - before),
                                   hf_slice(p->changes.data + at, p->changes.len - at)))
            p->changes.len = at;
        else
            p->last_change = at;
    }
}

/* The client's user if that may not read every key, else NULL. Such a client must not learn the other keys' names. */
static const struct hf_rights_user *restricted_user(const struct hf_notify_tracker *t)
{
    const struct hf_rights_user *user = t && t->conn ? t->conn->nt->config.front->user(t->conn) : NULL;

    return user && !user->may_all ? user : NULL;
}

/* Lists the changed keys, except those that `t` (if not NULL) ignores or may not read. Returns their number. */
static uint32_t list(struct hf_reply *out, struct hf_slice changes, const struct hf_notify_tracker *t)
{
    const struct hf_rights_user *user = restricted_user(t);
    struct hf_reader in = hf_reader(changes);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    while (hf_reader_left(&in) != 0) {
        uint64_t origin = hf_read_u64(&in);
        struct hf_slice key = hf_read_slice(&in);

        if (t && ((origin != 0 && origin == hf_notify_tracker_ignored(t)) ||
                  (user && !(user->acl && hf_acl_may_read(user->acl, key)))))
            continue;
        hf_reply_bulk(out, key);
        n++;
    }
    hf_reply_end(out, mark, n);
    return n;
}

/* Reverses the list, so that the prefix that changed first is sent first. */
static void turn_around(struct hf_notify_broadcast *b)
{
    struct hf_notify_prefix *p = b->changed, *next;

    for (b->changed = NULL; p; p = next) {
        next = p->next_changed;
        p->next_changed = b->changed;
        b->changed = p;
    }
}

void hf_notify_broadcast_send(struct hf_notify_broadcast *b,
                              void (*cb)(struct hf_notify_tracker *t, struct hf_slice keys))
{
    struct hf_notify_prefix *p;

    turn_around(b);
    while ((p = b->changed) != NULL) {
        struct hf_reply all = {0}, some = {0};
        struct hf_buf changes = p->changes;

        b->changed = p->next_changed;
        memset(&p->changes, 0, sizeof p->changes);
        (void)list(&all, hf_buf_slice(&changes), NULL);
        for (uint32_t i = 0; i < p->n; i++) {
            struct hf_notify_tracker *t = p->clients[i];

            if (t->conn->nt->relayed.is_delivering && !hf_notify_is_ordinary(t->conn))
                continue;
            some.buf.len = 0;
            if (hf_notify_tracker_ignored(t) == 0 && !restricted_user(t))
                cb(t, hf_buf_slice(&all.buf));
            else if (list(&some, hf_buf_slice(&changes), t) != 0)
                cb(t, hf_buf_slice(&some.buf));
        }
        hf_reply_free(&all);
        hf_reply_free(&some);
        hf_buf_free(&changes);
    }
}
