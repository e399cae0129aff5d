/* test_base.h: one case for each file of src/common/base. */
#ifndef HF_TEST_BASE_H
#define HF_TEST_BASE_H

#include <check.h>

TCase *address_case(void);
TCase *backoff_case(void);
TCase *buf_case(void);
TCase *cadence_case(void);
TCase *crashpoint_case(void);
TCase *errors_case(void);
TCase *fs_case(void);
TCase *heap_case(void);
TCase *holders_case(void);
TCase *shares_case(void);
TCase *json_case(void);
TCase *list_case(void);
TCase *log_case(void);
TCase *open_case(void);
TCase *stats_case(void);
TCase *table_case(void);
TCase *text_case(void);
TCase *timer_case(void);
TCase *util_case(void);
TCase *words_case(void);
TCase *worker_case(void);

#endif
