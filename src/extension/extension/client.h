/* client.h: what all parts of the client (wire.h) use: failures, the clock and the mutex. From the top, the parts are
 * wire, session, request, dial, pool, cluster, channel and secure. */
#ifndef HF_EXTENSION_CLIENT_H
#define HF_EXTENSION_CLIENT_H

#include "extension/wire.h"
#include "reach/reach.h"

#include <pthread.h>

struct failure {
    enum hf_wire_result result;
    bool is_timeout;
    char why[HF_WIRE_WHY_BYTES];
};

/* The arguments may include f->why. */
void failure_set(struct failure *f, enum hf_wire_result result, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
#define FAIL(...)      (failure_set(__VA_ARGS__), false)
#define FAIL_MEMORY(f) FAIL(f, HF_WIRE_NO_MEMORY, "out of memory")
/* The result that corresponds to an error of the server. */
enum hf_wire_result failure_classify(const char *error);

/* A monotonic clock. */
uint64_t client_now_us(void);
static inline uint64_t client_now_ms(void)
{
    return client_now_us() / 1000;
}

/* Waits for the events of a descriptor, which may be -1. Returns false at this time, or after an interrupt. */
bool client_wait(int fd, int events, uint64_t until_us, const struct hf_reach_interrupt *interrupt);

/* Protects the clusters, logins, sessions and channels of the process. Nothing waits for the network under it, except
 * at exit. */
extern pthread_mutex_t client_mutex;
void client_lock(void);
void client_unlock(void);

#endif
