/* test_leader.h: the cases of test_leader.c, run by test_net.c. */
#ifndef HF_TEST_NET_LEADER_H
#define HF_TEST_NET_LEADER_H

#include <check.h>

void test_leader_add(TCase *t);

#endif
