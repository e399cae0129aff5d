/* shares.h: the means to divide a resource among users: a tally of what each one holds, and a queue in which they take
 * turns. A user is any number. The caller serializes all calls. */
#ifndef HF_BASE_SHARES_H
#define HF_BASE_SHARES_H

#include "base/heap.h"
#include "base/list.h"
#include "base/table.h"

/* A zeroed tally is empty, and an empty one owns no memory. users.n counts the users that hold anything. */
struct hf_tally {
    struct hf_table users;
    uint64_t total;
    bool is_ranked; /* set it while the tally is empty, if hf_tally_top is frequent and there may be many users */
    struct hf_heap ranks;
};

/* A user's amount must not become negative. */
void hf_tally_add(struct hf_tally *t, uint64_t user, int64_t amount);
uint64_t hf_tally_of(const struct hf_tally *t, uint64_t user);
/* Returns the largest amount of a user other than `except`, or 0. It visits all users. */
uint64_t hf_tally_largest(const struct hf_tally *t, uint64_t except);
/* Returns the user that holds the most. The tally must not be empty. Unless it is ranked, this visits all users. */
uint64_t hf_tally_top(const struct hf_tally *t);
void hf_tally_clear(struct hf_tally *t);

/* The items of one user are adjacent, and the users are in the order of their turns. A zeroed queue is empty. */
struct hf_fair_queue {
    struct hf_table users;
    struct hf_list turns;
    struct hf_tally lead_ns; /* by how much time each user is ahead of the others */
};

/* A member of an item. It is zeroed while the item is in no queue. */
struct hf_fair_node {
    struct hf_list_node in_user;
    struct hf_fair_user *user;
};

#define HF_FAIR_ITEM(type, node, member) HF_LIST_ITEM(type, (struct hf_list_node *)(node), member)

/* Add an item after or before the user's others. A user that has none gets the last or the first turn. */
void hf_fair_append(struct hf_fair_queue *q, uint64_t user, struct hf_fair_node *node);
void hf_fair_prepend(struct hf_fair_queue *q, uint64_t user, struct hf_fair_node *node);
void hf_fair_remove(struct hf_fair_queue *q, struct hf_fair_node *node);
/* Iteration; NULL at the end. */
struct hf_fair_node *hf_fair_first(const struct hf_fair_queue *q);
struct hf_fair_node *hf_fair_next(const struct hf_fair_node *node);
struct hf_fair_node *hf_fair_next_user(const struct hf_fair_node *node); /* the first item of the next user */
/* Moves the user's items, if there are any, to the end. */
void hf_fair_end_turn(struct hf_fair_queue *q, uint64_t user);
/* Moves the first of the users that hold the least to the front. */
void hf_fair_prefer_least(struct hf_fair_queue *q, const struct hf_tally *held);
/* Turns by time, for items of different sizes. hf_fair_choose returns the first item of the user that has had the least
 * time, or NULL. hf_fair_charge reports the time of an item that has left the queue. An idle user saves no credit, and
 * an empty queue forgets all charges. The users must be limited in number, because a new one goes first. */
struct hf_fair_node *hf_fair_choose(struct hf_fair_queue *q);
void hf_fair_charge(struct hf_fair_queue *q, uint64_t user, uint64_t ns);
/* The queue must be empty. */
void hf_fair_free(struct hf_fair_queue *q);

#endif
