/* suites.h: the test suites of src/front/ui. */
#ifndef TESTS_UI_SUITES_H
#define TESTS_UI_SUITES_H

#include <check.h>

void add_json_tests(Suite *s);
void add_guard_tests(Suite *s);

#endif
