/* table.c: see table.h. Of the `cap` allocated buckets, those from n_buckets on are not in use yet: their items are
 * still in the bucket cap / 2 positions lower. */
#include "base/table.h"

#include "base/assert.h"
#include "base/loopwork.h"
#include "base/mem.h"

static size_t bucket_of(const struct hf_table *t, uint64_t hash)
{
    size_t i = (size_t)hash & (t->cap - 1);

    hf_loopwork_count(1);
    return i < t->n_buckets ? i : i - t->cap / 2;
}

static struct hf_table_link *first_with(struct hf_table_link *link, uint64_t hash)
{
    while (link && link->hash != hash)
        link = link->next;
    return link;
}

void *hf_table_find(const struct hf_table *t, uint64_t hash)
{
    return t->n != 0 ? first_with(t->buckets[bucket_of(t, hash)], hash) : NULL;
}

void *hf_table_find_next(const struct hf_table_link *link)
{
    hf_loopwork_count(1);
    return first_with(link->next, link->hash);
}

static void push(struct hf_table *t, struct hf_table_link *link)
{
    struct hf_table_link **head = &t->buckets[bucket_of(t, link->hash)];

    link->next = *head;
    *head = link;
}

#define FIRST_BUCKETS 4u /* that the first allocation has room for; many tables stay so small */

static void add_bucket(struct hf_table *t)
{
    size_t added = t->n_buckets++;
    struct hf_table_link *link, *next;

    if (added == t->cap) {
        t->cap = t->cap ? t->cap * 2 : 1;
        if (t->cap == 1 || t->cap > FIRST_BUCKETS)
            t->buckets =
                hf_realloc(t->buckets, (t->cap == 1 ? FIRST_BUCKETS : t->cap) * sizeof(struct hf_table_link *));
    }
    t->buckets[added] = NULL;
    link = t->buckets[added - t->cap / 2];
    t->buckets[added - t->cap / 2] = NULL;
    for (; link; link = next) {
        next = link->next;
        push(t, link);
    }
}

void hf_table_add(struct hf_table *t, struct hf_table_link *link, uint64_t hash)
{
    if (t->n++ == t->n_buckets)
        add_bucket(t);
    link->hash = hash;
    push(t, link);
}

void hf_table_remove(struct hf_table *t, struct hf_table_link *link)
{
    struct hf_table_link **at = &t->buckets[bucket_of(t, link->hash)];

    for (; *at != link; at = &(*at)->next)
        HF_ASSERT(*at);
    *at = link->next;
    t->n--;
}

static struct hf_table_link *first_from(const struct hf_table *t, size_t bucket)
{
    for (; bucket < t->n_buckets; bucket++) {
        hf_loopwork_count(1);
        if (t->buckets[bucket])
            return t->buckets[bucket];
    }
    return NULL;
}

void *hf_table_first(const struct hf_table *t)
{
    return t->n != 0 ? first_from(t, 0) : NULL;
}

void *hf_table_next(const struct hf_table *t, const struct hf_table_link *link)
{
    hf_loopwork_count(1);
    return link->next ? link->next : first_from(t, bucket_of(t, link->hash) + 1);
}

void hf_table_free(struct hf_table *t)
{
    hf_free(t->buckets);
    *t = (struct hf_table){0};
}
