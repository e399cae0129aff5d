/* test_psync.c: the replies to PSYNC, and the spool that keeps the stream. */
#include "follow/psync.h"
#include "follow/spool.h"

#include <check.h>
#include <stdio.h>
#include <sys/stat.h>

#define ID   "0123456789abcdef0123456789abcdef01234567"
#define MARK "fedcba9876543210fedcba9876543210fedcba98"

static const struct {
    const char *input, *trace;
} replies[] = {
    {"\n\n+FULLRESYNC " ID " 14\r\n\n$5\r\n\nRDB\n*1\r\n", "<full " ID " 14>\nRDB\n<complete>*1\r\n"},
    {"+FULLRESYNC " ID " 0\r\n$EOF:" MARK "\r\nRDBfedcba" MARK "*1", "<full " ID " 0>RDBfedcba<complete>*1"},
    {"+CONTINUE " ID "\r\n\n*1", "<continue " ID ">\n*1"},
    {"+CONTINUE\r\n", "<continue >"},
    {"-NOPERM no\r\n", "<refused NOPERM no>"},
    {"+FULLRESYNC " ID " 1\r\n-ERR BGSAVE failed\r\n", "<full " ID " 1><refused ERR BGSAVE failed>"},
    {"+FULLRESYNC " ID " -1\r\n", "<invalid>"},
    {"+FULLRESYNC 0123 1\r\n", "<invalid>"},
    {"+CONTINUE " ID "8\r\n", "<invalid>"},
    {"+FULLRESYNC " ID " 1\r\n$EOF:short\r\n", "<full " ID " 1><invalid>"},
    {"HTTP/1.1 400 Bad Request\r\n", "<invalid>"},
};

static void trace_event(struct hf_buf *out, const struct follow_psync *p, enum follow_psync_event event,
                        struct hf_slice bytes)
{
    if (event == FOLLOW_PSYNC_FULL)
        hf_buf_printf(out, "<full %s %u>", p->id, (unsigned)p->offset);
    else if (event == FOLLOW_PSYNC_CONTINUE)
        hf_buf_printf(out, "<continue %s>", p->id);
    else if (event == FOLLOW_PSYNC_REFUSED)
        hf_buf_printf(out, "<refused %.*s>", (int)bytes.len, (const char *)bytes.ptr);
    else if (event == FOLLOW_PSYNC_COMPLETE || event == FOLLOW_PSYNC_INVALID)
        hf_buf_printf(out, "<%s>", event == FOLLOW_PSYNC_COMPLETE ? "complete" : "invalid");
    else
        hf_buf_put(out, bytes.ptr, bytes.len);
}

START_TEST(test_replies_in_parts_of_any_size)
{
    struct hf_slice all = hf_slice_str(replies[_i].input);

    for (size_t step = 1; step <= all.len; step++) {
        struct hf_buf input = {0}, trace = {0};
        struct follow_psync psync = {0};

        for (size_t at = 0; at < all.len; at += step) {
            enum follow_psync_event event;
            struct hf_slice bytes = {0};
            struct hf_reader in;

            hf_buf_put(&input, all.ptr + at, all.len - at < step ? all.len - at : step);
            in = hf_reader(hf_buf_slice(&input));
            while ((event = follow_psync_next(&psync, &in, &bytes)) != FOLLOW_PSYNC_MORE)
                trace_event(&trace, &psync, event, bytes);
            hf_buf_consume(&input, input.len - hf_reader_left(&in));
        }
        hf_buf_put_u8(&trace, 0);
        ck_assert_str_eq((char *)trace.data, replies[_i].trace);
        hf_buf_free(&input);
        hf_buf_free(&trace);
    }
}
END_TEST

START_TEST(test_spool_keeps_the_order_and_releases_its_space)
{
    enum { PART = 1 << 20, PARTS = 20 };
    struct hf_buf part = {0}, out = {0};
    struct follow_spool spool;
    struct stat st;

    ck_assert(follow_spool_open(&spool, P_tmpdir));
    for (int i = 0; i <= PARTS; i++) { /* the reader stays one part behind */
        if (i < PARTS)
            ck_assert(follow_spool_put(&spool, hf_slice(memset(hf_buf_reserve(&part, PART), i + 1, PART), PART)));
        out.len = 0;
        if (i > 0) {
            ck_assert_int_eq(follow_spool_take(&spool, &out, PART), PART);
            ck_assert(out.data[0] == i && out.data[PART - 1] == i);
        }
    }
    ck_assert_int_eq(follow_spool_take(&spool, &out, PART), 0);
    ck_assert(fstat(spool.fd, &st) == 0 && st.st_size == 0 && st.st_nlink == 0);
    follow_spool_close(&spool);
    hf_buf_free(&part);
    hf_buf_free(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("psync");
    TCase *tcase = tcase_create("psync");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_loop_test(tcase, test_replies_in_parts_of_any_size, 0, sizeof replies / sizeof replies[0]);
    tcase_add_test(tcase, test_spool_keeps_the_order_and_releases_its_space);
    suite_add_tcase(suite, tcase);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? 0 : 1;
}
