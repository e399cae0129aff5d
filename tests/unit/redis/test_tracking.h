/* test_tracking.h: the cases of test_tracking.c, run by test_net.c. */
#ifndef HF_TEST_NET_TRACKING_H
#define HF_TEST_NET_TRACKING_H

#include <check.h>

void test_tracking_add(TCase *t);

#endif
