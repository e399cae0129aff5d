/* test_listen.h: the cases of test_listen.c, run by test_net.c. */
#ifndef HF_TEST_NET_LISTEN_H
#define HF_TEST_NET_LISTEN_H

#include <check.h>

void test_listen_add(TCase *t);

#endif
