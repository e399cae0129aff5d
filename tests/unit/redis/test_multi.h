/* test_multi.h: the tests of test_multi.c. */
#ifndef HF_TEST_NET_MULTI_H
#define HF_TEST_NET_MULTI_H

#include <check.h>

void test_multi_add(TCase *t);

#endif
