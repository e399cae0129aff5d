/* suites.h: the cases of this program. */
#ifndef HF_TESTS_ACL_SUITES_H
#define HF_TESTS_ACL_SUITES_H

#include <check.h>

TCase *case_golden(void);
TCase *case_inside(void);
TCase *case_rights(void);

#endif
