/* heap_shim.c: preloaded into a node, it publishes the allocated KiB as the name of a thread, "heap=N". Resident memory
 * also includes what the allocator keeps, which hides small leaks. */
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

static void *publish(void *unused)
{
    for (;; sleep(2)) {
        struct mallinfo2 heap = mallinfo2();
        char name[16];

        snprintf(name, sizeof name, "heap=%u", (unsigned)((heap.uordblks + heap.hblkhd) >> 10));
        pthread_setname_np(pthread_self(), name);
    }
    return unused;
}

__attribute__((constructor)) static void start(void)
{
    sigset_t all, before;
    pthread_t thread;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_create(&thread, NULL, publish, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}
