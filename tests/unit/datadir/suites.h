/* suites.h: the unit tests of src/raft/datadir, one suite per file, run by main.c. */
#ifndef HF_TEST_DATADIR_SUITES_H
#define HF_TEST_DATADIR_SUITES_H

#include <check.h>

Suite *convert_suite(void);
Suite *identity_suite(void);
Suite *offline_suite(void);
Suite *repairs_suite(void);

#endif
