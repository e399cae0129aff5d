/* test_restore.c: copying a partition with its offsets. */
#include "suites.h"

/* Sets @ to a batch with this base offset. */
static uint8_t *place(int64_t offset, const char *words)
{
    uint8_t *bytes = (uint8_t *)(uintptr_t)batch((struct by){0}, "%s", words).ptr;

    hf_batch_set_base_offset(bytes, offset);
    return bytes;
}

START_TEST(batches_keep_their_offsets)
{
    set_cluster(HF_SETTING_TOPIC_BLOCK_BYTES, "100");
    expect("OK", "HF.TOPIC CREATE t SET max.message.bytes 7");
    expect("11", "HF.TOPIC RESTORE t 0 11");
    place(10, "k=a k=b");
    expect("12", "HF.TOPIC RESTORE t 0 11 @");
    place(20, "k=c");
    expect("21", "HF.TOPIC RESTORE t 0 12 @");
    expect_part("FENCED", "HF.TOPIC RESTORE t 0 12 @");
    expect_part("FENCED", "HF.TOPIC RESTORE t 0 30");
    place(20, "k=c k=d");
    expect_part("FENCED", "HF.TOPIC RESTORE t 0 21 @");
    expect("OK", "HF.TOPIC ALTER t RESET max.message.bytes");
    append("k=e");
    ck_assert_str_eq(records(11, true), "11:k=b 20:k=c 21:k=e");
    ck_assert_str_eq(records(15, true), "20:k=c 21:k=e");
}
END_TEST

START_TEST(bad_batches_are_refused)
{
    expect("OK", "HF.TOPIC CREATE t");
    place(0, "k=a")[HF_BATCH_HEADER_BYTES + 5] ^= 1;
    expect_part("damaged", "HF.TOPIC RESTORE t 0 0 @");
    place(INT64_MAX, "k=a");
    expect_part("in the order", "HF.TOPIC RESTORE t 0 0 @");
    place(0, "k=a");
    expect_part("in the order", "HF.TOPIC RESTORE t 0 1 @");
    expect_part("NOTOPIC", "HF.TOPIC RESTORE t 1 0 @");
    batch((struct by){.producer = 5}, "k=a");
    expect_part("without a producer", "HF.TOPIC RESTORE t 0 0 @");
}
END_TEST

static void append_in_transaction(int64_t producer, int32_t sequence)
{
    enlist(producer, 0);
    batch((struct by){producer, 0, sequence, HF_BATCH_TRANSACTIONAL}, "k=v");
    expect_part("[[0 ", "_produce t 0 1 @");
}

START_TEST(only_committed_batches_are_copied)
{
    int64_t p = new_producer(), q = new_producer(), last;
    struct hf_buf found = {0}, bytes = {0};
    struct hf_topic_info info;
    struct hf_piece piece;
    struct hf_batch b;

    set_cluster(HF_SETTING_TOPIC_BLOCK_BYTES, "300");
    expect("OK", "HF.TOPIC CREATE t");
    append_in_transaction(p, 0);
    append_in_transaction(q, 0); /* 1 */
    end_transaction(p, 0, false);
    end_transaction(q, 0, true);
    append_in_transaction(p, 1); /* 4 */
    end_transaction(p, 0, true);
    append_in_transaction(p, 2);
    end_transaction(p, 0, false);
    append_in_transaction(q, 1); /* stays open */
    append("k=plain");           /* 9 */
    entry_begin();
    ck_assert(hf_topic_find(fx.store, hf_slice_str("t"), &info));
    for (int64_t at = 0; hf_partition_piece(fx.store, info.id, 0, at, &piece, &last); at = last + 1) {
        hf_buf_put(&bytes, piece.batches.ptr, piece.batches.len);
        if (piece.batches.len == 0)
            load_block(&piece.block, &bytes);
    }
    for (struct hf_slice rest = hf_buf_slice(&bytes); hf_batch_next(&rest, &b);)
        if (hf_partition_has_committed(fx.store, info.id, 0, &b))
            hf_buf_put_u8(&found, (uint8_t)('0' + b.base_offset));
    entry_end();
    ck_assert(hf_slice_is(hf_buf_slice(&found), "149"));
    hf_buf_free(&found);
    hf_buf_free(&bytes);
}
END_TEST

void add_restore_tests(TCase *tc)
{
    tcase_add_test(tc, batches_keep_their_offsets);
    tcase_add_test(tc, bad_batches_are_refused);
    tcase_add_test(tc, only_committed_batches_are_copied);
}
