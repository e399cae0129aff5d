/* fake_dispatcher.h: what the dispatcher of fake.c and fake_feed.c is. */
#ifndef HF_TEST_NET_FAKE_DISPATCHER_H
#define HF_TEST_NET_FAKE_DISPATCHER_H

#include "fake.h"

struct hf_dispatcher {
    struct fake fake;
};

struct hf_lane {
    struct fake *fake;
    size_t n;
    uint64_t token;
    void (*on_ready)(void *data);
    void *ready_data;
};

#endif
