/* test_queue.h: the cases of test_queue.c, run by test_net.c. */
#ifndef HF_TEST_NET_QUEUE_H
#define HF_TEST_NET_QUEUE_H

#include <check.h>

void test_queue_add(TCase *t);

#endif
