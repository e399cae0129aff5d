/* shards.h: helpers for stories with several shards. Clients use routes, so story_ask and the like work for any key on
 * any node. The checks of sim/ownership.c apply as well, and story_end waits for the decision of a split and for the
 * cleanup. story_leader, story_hand_over and story_compare_digests concern shard 0.
 *
 * Node i is s->nodes[i], and has the name "m" with i + 1. */
#ifndef HF_SCHEDULES_SHARDS_H
#define HF_SCHEDULES_SHARDS_H

#include "story.h"

/* Tags by their slots. With story_split, STORY_UPPER moves {a} and {d} to the child, and the parent keeps {b} and {c}.
 *
 *   {b} 3300   {c} 7365   {d} 11298   {a} 15495 */
#define STORY_UPPER "8192-16383"

#define story_assert_begins(text, start)                                                                               \
    do {                                                                                                               \
        const char *whole_ = (text);                                                                                   \
        ck_assert_msg(strncmp(whole_, start, strlen(start)) == 0, "%s", whole_);                                       \
    } while (0)

/* Like story_begin, but the nodes from n to n_all - 1 start as idle. */
void story_begin_idle(struct sim *s, unsigned n, unsigned n_all);
/* Returns a cluster of two shards with `voters` nodes each, in which shard 1 has STORY_UPPER, and n_idle idle nodes.
 * The nodes are numbered in that order. */
struct sim *story_of_two(unsigned voters, unsigned n_idle, uint64_t seed);

/* Sends a command to shard 0 until the reply does not begin with TRYAGAIN, and returns that reply. It uses the client
 * of story_ask_at. */
__attribute__((format(printf, 2, 3))) const char *story_insist(struct sim *s, const char *format, ...);
/* Assigns n idle nodes, from number `first` on, and waits until they are learners that have caught up. */
void story_assign(struct sim *s, uint32_t shard, unsigned first, unsigned n);

enum story_step {
    STORY_LOGGED,   /* a node of shard 0 has applied `split` */
    STORY_APPLIED,  /* a node of the parent has applied it. In shard 0 this is the same step */
    STORY_FORKED,   /* the running nodes of the child have restarted in it, and none has reported yet */
    STORY_DECIDED,  /* a node of shard 0 has applied `finish` or `cancel` */
    STORY_RESUMED,  /* a node of the shard that owns the slots now has applied that */
    STORY_COMPLETE, /* the cleanup has ended, or the nodes of a canceled child are idle */
};
/* Splits a shard with the learners of story_assign, and returns directly after the event that reaches `step`. */
void story_split(struct sim *s, uint32_t parent, const char *slots, unsigned first, unsigned n, enum story_step step);
/* Continues that split. It fails the case unless the step is reached within a minute. */
void story_continue(struct sim *s, enum story_step step);

/* Waits for a leader of this shard that has committed an entry. */
struct node *story_leader_of(struct sim *s, uint32_t shard);
/* The same for the shard that owns this slot in the newest map of shard 0. */
struct node *story_leader_of_slot(struct sim *s, uint32_t slot);
/* Cuts every link between the nodes that are in these shards now. After STORY_FORKED, cutting the child from shard 0
 * holds back its report. story_heal_links ends it. */
void story_cut_shards(struct sim *s, uint32_t a, uint32_t b);
/* The newest map of a shard, or NULL. */
const struct hf_map *story_map(struct sim *s, uint32_t shard);

#endif
