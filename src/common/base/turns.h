/* turns.h: threads that use one thing in turns, first come, first served: a thread that gives its turn back and wants
 * another one goes behind those that wait. */
#ifndef HF_BASE_TURNS_H
#define HF_BASE_TURNS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct hf_turns {
    pthread_mutex_t lock;
    pthread_cond_t cond;
    _Atomic uint64_t next; /* ticket of who comes next */
    uint64_t now;          /* whose turn it is */
};

void hf_turns_init(struct hf_turns *t);
void hf_turns_free(struct hf_turns *t);
/* Waits for its turn. */
void hf_turns_take(struct hf_turns *t);
void hf_turns_give(struct hf_turns *t);
/* In its turn: gives it to another thread, waits until one has taken it, and then for the next turn of its own. */
void hf_turns_give_to_another(struct hf_turns *t);
/* In its turn, and cheap: does another thread wait? */
static inline bool hf_turns_is_wanted(struct hf_turns *t)
{
    return atomic_load_explicit(&t->next, memory_order_relaxed) != t->now + 1;
}

#endif
