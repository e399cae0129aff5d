/* suites.h: the test cases of test_topic. */
#ifndef HF_TESTS_TOPIC_SUITES_H
#define HF_TESTS_TOPIC_SUITES_H

#include "fixture.h"

void add_admin_tests(TCase *tc);
void add_append_tests(TCase *tc);
void add_fetch_tests(TCase *tc);
void add_realm_tests(TCase *tc);
void add_restore_tests(TCase *tc);
void add_retention_tests(TCase *tc);

#endif
