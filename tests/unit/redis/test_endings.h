/* test_endings.h: the cases of test_endings.c, run by test_net.c. */
#ifndef HF_TEST_NET_ENDINGS_H
#define HF_TEST_NET_ENDINGS_H

#include <check.h>

void test_endings_add(TCase *t);

#endif
