/* turns.c: a ticket lock built on a mutex and a condition variable. See turns.h. */
#include "base/turns.h"

void hf_turns_init(struct hf_turns *t)
{
    pthread_mutex_init(&t->lock, NULL);
    pthread_cond_init(&t->cond, NULL);
    atomic_init(&t->next, 0);
    t->now = 0;
}

void hf_turns_free(struct hf_turns *t)
{
    pthread_cond_destroy(&t->cond);
    pthread_mutex_destroy(&t->lock);
}

/* The lock is held. */
static void await_turn(struct hf_turns *t)
{
    uint64_t ticket = atomic_fetch_add_explicit(&t->next, 1, memory_order_relaxed);

    while (t->now != ticket)
        pthread_cond_wait(&t->cond, &t->lock);
}

void hf_turns_take(struct hf_turns *t)
{
    pthread_mutex_lock(&t->lock);
    if (atomic_load_explicit(&t->next, memory_order_relaxed) == t->now)
        pthread_cond_broadcast(&t->cond); /* for who gives its turn to another */
    await_turn(t);
    pthread_mutex_unlock(&t->lock);
}

void hf_turns_give(struct hf_turns *t)
{
    bool is_wanted;

    pthread_mutex_lock(&t->lock);
    t->now++;
    is_wanted = atomic_load_explicit(&t->next, memory_order_relaxed) != t->now;
    pthread_mutex_unlock(&t->lock);
    if (is_wanted)
        pthread_cond_broadcast(&t->cond);
}

void hf_turns_give_to_another(struct hf_turns *t)
{
    uint64_t ticket;

    pthread_mutex_lock(&t->lock);
    ticket = ++t->now; /* the other's turn may be over before this thread wakes */
    pthread_cond_broadcast(&t->cond);
    while (atomic_load_explicit(&t->next, memory_order_relaxed) == ticket)
        pthread_cond_wait(&t->cond, &t->lock);
    await_turn(t);
    pthread_mutex_unlock(&t->lock);
}
