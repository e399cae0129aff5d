/* test_transaction.c: the numbers and payloads of the ops of transactions, which are permanent. */
#include "local/local.h"
#include "transaction/transaction.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#define WORDS(...)                                                                                                     \
    (const char *const[])                                                                                              \
    {                                                                                                                  \
        __VA_ARGS__, NULL                                                                                              \
    }

/* Returns the payload in hexadecimal, or "refused". */
static const char *payload_of(const char *const *words)
{
    static char text[512];
    struct hf_slice slices[16] = {0};
    struct hf_args args = {slices, 0};
    struct hf_plan plan = {0};

    for (; words[args.n] != NULL; args.n++)
        slices[args.n] = hf_slice_str(words[args.n]);
    snprintf(text, sizeof text, "refused");
    plan.op = hf_command_internal(slices[0])->op;
    if (hf_command_internal(slices[0])->plan(&plan, &args) == 0)
        for (size_t i = 0; i < plan.payload.len; i++)
            snprintf(text + 2 * i, 3, "%02x", plan.payload.data[i]);
    hf_buf_free(&plan.payload);
    hf_reply_free(&plan.refusal);
    return text;
}

START_TEST(test_ops_keep_their_numbers)
{
    static const char *const names[] = {"_txn-init",    "_txn-add", "_txn-add-group",
                                        "_txn-offsets", "_txn-end", "_txn-expire"};

    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++)
        ck_assert_uint_eq(hf_command_internal(hf_slice_str(names[i]))->op, 215 + i);
}
END_TEST

START_TEST(test_payloads_keep_their_format)
{
    ck_assert_str_eq(payload_of(WORDS("_txn-init", "x", "-1", "-1", "258")),
                     "0100000078ffffffffffffffffffffffffffffffff0201000000000000");
    ck_assert_str_eq(payload_of(WORDS("_txn-add", "x", "1", "2", "t", "3")),
                     "01000000780100000000000000020000000000000001000000740300000000000000");
}
END_TEST

START_TEST(test_malformed_words_are_refused)
{
    ck_assert_str_eq(payload_of(WORDS("_txn-add", "x", "1", "32768")), "refused");
    ck_assert_str_eq(payload_of(WORDS("_txn-add", "x", "1", "2", "t")), "refused");
    ck_assert_str_eq(payload_of(WORDS("_txn-add", "x", "1", "2", "t", "2147483648")), "refused");
    ck_assert_str_eq(payload_of(WORDS("_txn-end", "x", "1", "2", "3", "2")), "refused");
    ck_assert_str_eq(payload_of(WORDS("_txn-init", "x", "one", "2", "3")), "refused");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("transaction");
    TCase *tc = tcase_create("ops");
    SRunner *runner = srunner_create(suite);
    int failed;

    hf_commands_init();
    tcase_add_test(tc, test_ops_keep_their_numbers);
    tcase_add_test(tc, test_payloads_keep_their_format);
    tcase_add_test(tc, test_malformed_words_are_refused);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
