/* test_session.h: the tests of test_session.c. */
#ifndef HF_TEST_NET_SESSION_H
#define HF_TEST_NET_SESSION_H

#include <check.h>

void test_session_add(TCase *t);

#endif
