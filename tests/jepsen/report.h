/* report.h: declarations private to the report files.
 *
 *     report.c          the page and its tables
 *     report_time.c     faults, replies, latency and rate on one time axis
 *     report_anomaly.c  the operations that show an anomaly
 *     report_json.c     the same data without drawings */
#ifndef HF_JEPSEN_REPORT_H
#define HF_JEPSEN_REPORT_H

#include "jepsen/run.h"

#define HJ_WIDTH 1120.0 /* width of a drawing, in its own units; the font size is 11 or 12 */

void hj_put_escaped(struct hf_buf *out, const char *text, size_t len);
void hj_put_timeline(const struct hj_outcome_of_run *r, struct hf_buf *out);
void hj_put_anomaly(const struct hj_history *h, const struct hj_anomaly *a, struct hf_buf *out);
/* "valid", "invalid", "undecided". */
const char *hj_result_word(enum hj_result result);

#endif
