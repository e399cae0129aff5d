/* list.h: an intrusive doubly linked list. An item contains one node for each list that it can be in. The caller owns
 * the items.
 *
 *     struct job {
 *         struct hf_list_node in_queue;
 *     };
 *
 *     hf_list_append(&queue, &job->in_queue);
 *     HF_LIST_EACH (struct job, j, &queue, in_queue)
 *         run(j);
 */
#ifndef HF_BASE_LIST_H
#define HF_BASE_LIST_H

#include "base/assert.h"
#include "base/loopwork.h"

#include <stddef.h>

/* A node that is in no list is zeroed. */
struct hf_list_node {
    struct hf_list_node *prev, *next;
};

/* A zeroed list is empty. No node points to the list, so it may be moved by assignment. */
struct hf_list {
    struct hf_list_node *first, *last;
};

static inline bool hf_list_is_empty(const struct hf_list *list)
{
    return list->first == NULL;
}

/* The node must be in this list or in none. */
static inline bool hf_list_holds(const struct hf_list *list, const struct hf_list_node *node)
{
    return node->prev != NULL || list->first == node;
}

/* Inserts `node` after `prev`, or at the front if `prev` is NULL. */
static inline void hf_list_insert_after(struct hf_list *list, struct hf_list_node *prev, struct hf_list_node *node)
{
    struct hf_list_node *next = prev != NULL ? prev->next : list->first;

    hf_loopwork_count(1);
    node->prev = prev;
    node->next = next;
    *(prev != NULL ? &prev->next : &list->first) = node;
    *(next != NULL ? &next->prev : &list->last) = node;
}

static inline void hf_list_prepend(struct hf_list *list, struct hf_list_node *node)
{
    hf_list_insert_after(list, NULL, node);
}

static inline void hf_list_append(struct hf_list *list, struct hf_list_node *node)
{
    hf_list_insert_after(list, list->last, node);
}

/* The node must be in this list. It is zeroed. */
static inline void hf_list_remove(struct hf_list *list, struct hf_list_node *node)
{
    struct hf_list_node *prev = node->prev, *next = node->next;

    hf_loopwork_count(1);
    HF_ASSERT((prev != NULL ? prev->next : list->first) == node);
    HF_ASSERT((next != NULL ? next->prev : list->last) == node);
    *(prev != NULL ? &prev->next : &list->first) = next;
    *(next != NULL ? &next->prev : &list->last) = prev;
    *node = (struct hf_list_node){0};
}

/* Removes the first node and returns it, or returns NULL if the list is empty. */
static inline struct hf_list_node *hf_list_pop(struct hf_list *list)
{
    struct hf_list_node *node = list->first;

    if (node != NULL) {
        list->first = node->next;
        *(node->next != NULL ? &node->next->prev : &list->last) = NULL;
        node->next = NULL;
    }
    return node;
}

static inline void *hf_list_item(struct hf_list_node *node, size_t offset)
{
    hf_loopwork_count(1);
    return node != NULL ? (char *)node - offset : NULL;
}

/* These return an item, or NULL if there is none. `member` is the name of the node in `type`. */
#define HF_LIST_ITEM(type, node, member)  ((type *)hf_list_item((node), offsetof(type, member)))
#define HF_LIST_FIRST(type, list, member) HF_LIST_ITEM(type, (list)->first, member)
#define HF_LIST_LAST(type, list, member)  HF_LIST_ITEM(type, (list)->last, member)
#define HF_LIST_POP(type, list, member)   HF_LIST_ITEM(type, hf_list_pop(list), member)
#define HF_LIST_NEXT(type, item, member)  HF_LIST_ITEM(type, (item)->member.next, member)
#define HF_LIST_PREV(type, item, member)  HF_LIST_ITEM(type, (item)->member.prev, member)

/* NOLINTBEGIN(bugprone-macro-parentheses): a type and a declared name cannot be in parentheses */

/* Declares `item` and visits the items from first to last. The body may add and remove any item except `item`. */
#define HF_LIST_EACH(type, item, list, member)                                                                         \
    for (type *item = HF_LIST_FIRST(type, list, member); item != NULL; item = HF_LIST_NEXT(type, item, member))

/* The same, but the body may remove and free `item`, and must not remove the item after it. */
#define HF_LIST_EACH_SAFE(type, item, list, member)                                                                    \
    for (type *item = HF_LIST_FIRST(type, list, member), *item##_next = NULL;                                          \
         item != NULL && (item##_next = HF_LIST_NEXT(type, item, member), true); item = item##_next)

/* NOLINTEND(bugprone-macro-parentheses) */

#endif
