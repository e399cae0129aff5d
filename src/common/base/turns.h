/* turns.h: a fair lock. Threads get their turns in order of arrival, so a thread that releases the lock and requests it
 * again queues after those that are already waiting. */
#ifndef HF_BASE_TURNS_H
#define HF_BASE_TURNS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

struct hf_turns {
    pthread_mutex_t lock;
    pthread_cond_t cond;
    _Atomic uint64_t next; /* the next ticket to issue */
    uint64_t now;          /* the ticket that holds the lock */
};

void hf_turns_init(struct hf_turns *t);
void hf_turns_free(struct hf_turns *t);
/* Blocks until it is the caller's turn. */
void hf_turns_take(struct hf_turns *t);
void hf_turns_give(struct hf_turns *t);
/* Releases the lock, waits until another thread has taken it, and then acquires it again. */
void hf_turns_give_to_another(struct hf_turns *t);
/* Whether another thread is waiting. This is cheap; the caller must hold the lock. */
static inline bool hf_turns_is_wanted(struct hf_turns *t)
{
    return atomic_load_explicit(&t->next, memory_order_relaxed) != t->now + 1;
}

#endif
