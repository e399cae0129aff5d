/* unit.h: histories for tests, written one operation per line. */
#ifndef HF_JEPSEN_UNIT_H
#define HF_JEPSEN_UNIT_H

#include "jepsen/check.h"

#include "base/util.h"

#include <check.h>

/* Builds a history from lines "BEGIN END PROCESS FUNCTION KEY IN... => OUT...", where END is a time, info or fail.
 * Lines "param NAME VALUE" and "note ..." are as in the text form. Free it with hj_history_free. */
void given(struct hj_history *h, const char *workload, const char *lines);
/* Runs the workload's checker. */
void judge(struct hj_history *h, struct hj_verdict *v);
/* Checks the lines and returns the name of the first anomaly, or "". The result is valid until the next call. */
const char *verdict_of(const char *workload, const char *lines);
/* Returns true if the lines contain an anomaly with this name. */
bool finds(const char *workload, const char *lines, const char *name);

void add_history_tests(Suite *s);
void add_register_tests(Suite *s);
void add_append_tests(Suite *s);
void add_session_tests(Suite *s);
void add_small_tests(Suite *s);
void add_stream_tests(Suite *s);
void add_pop_tests(Suite *s);
void add_set_tests(Suite *s);
void add_news_tests(Suite *s);
void add_broker_tests(Suite *s);
void add_copy_tests(Suite *s);
void add_tenants_tests(Suite *s);
void add_calls_tests(Suite *s);
void add_speed_tests(Suite *s);

#endif
