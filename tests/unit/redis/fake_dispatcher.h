/* fake_dispatcher.h: the fake dispatcher's structure, shared by fake.c and fake_feed.c. */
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
