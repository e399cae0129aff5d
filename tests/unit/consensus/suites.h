/* suites.h: the unit tests of src/raft/consensus and src/raft/members, one suite per file, run by main.c. */
#ifndef HF_TEST_CONSENSUS_SUITES_H
#define HF_TEST_CONSENSUS_SUITES_H

#include <check.h>

Suite *codec_suite(void);
Suite *commit_suite(void);
Suite *configuration_suite(void);
Suite *idle_suite(void);
Suite *invariants_suite(void);
Suite *lag_suite(void);
Suite *lease_suite(void);
Suite *member_suite(void);
Suite *mistakes_suite(void);
Suite *operate_suite(void);
Suite *readindex_suite(void);
Suite *review_suite(void);
Suite *rules_suite(void);
Suite *pressure_suite(void);
Suite *trouble_suite(void);

#endif
