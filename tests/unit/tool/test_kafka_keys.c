/* test_kafka_keys.c: the comparison of last values, in memory and through temporary files. */
#include "import/kafka_keys.h"

#include <check.h>
#include <errno.h>

#define KEYS    1000u
#define RECORDS 3
#define SOURCE  KAFKA_IN_SOURCE
#define COPY    KAFKA_IN_COPY
#define BOTH    (SOURCE | COPY)

/* Each history is that of all keys of one partition. */
static const struct {
    struct {
        uint16_t sides;
        const char *value;
    } records[RECORDS];
    uint16_t reported_side;
} histories[] = {
    {{{SOURCE, "a"}, {COPY, "b"}, {BOTH, "c"}}, 0},
    {{{SOURCE, "a"}, {SOURCE, NULL}}, 0},
    {{{COPY, "a"}, {COPY, NULL}}, 0},
    {{{COPY, "a"}, {SOURCE | KAFKA_LATER, "b"}}, 0},
    {{{SOURCE, "a"}, {COPY | KAFKA_LATER, NULL}}, 0},
    {{{COPY, "a"}}, COPY},
    {{{COPY, ""}}, COPY},
    {{{BOTH, "a"}, {SOURCE, NULL}}, SOURCE},
    {{{BOTH, "a"}, {COPY, "b"}}, COPY},
    {{{SOURCE, "a"}, {SOURCE | KAFKA_LATER, "b"}}, SOURCE},
};
#define HISTORIES (sizeof histories / sizeof histories[0])

static void add_all(struct kafka_keys *k)
{
    for (int64_t i = 0; i < RECORDS; i++) {
        for (size_t h = 0; h < HISTORIES; h++) {
            const char *value = histories[h].records[i].value;
            uint16_t sides = histories[h].records[i].sides;

            for (uint32_t key = 0; key < KEYS && sides != 0; key++)
                kafka_keys_add(k, (struct kafka_key_place){i * KEYS + key, 7, (uint16_t)h, sides},
                               hf_slice(&key, sizeof key), value ? hf_slice_str(value) : hf_slice(NULL, 0));
        }
    }
    ck_assert_uint_le(k->table.n, k->n_max);
}

static void count(void *data, struct kafka_key_place last)
{
    ((unsigned *)data)[last.partition]++;
    ck_assert(last.topic == 7 && last.sides == histories[last.partition].reported_side);
}

/* No files, one level of them, and two. */
static const size_t limits[] = {KEYS * HISTORIES, 1000, 160};

START_TEST(test_the_result_is_independent_of_the_memory)
{
    struct kafka_keys k = {.folder = "/tmp", .n_max = limits[_i]};
    unsigned counts[HISTORIES] = {0};

    add_all(&k);
    ck_assert_int_eq(kafka_keys_finish(&k, count, counts), 0);
    for (size_t h = 0; h < HISTORIES; h++)
        ck_assert_uint_eq(counts[h], histories[h].reported_side != 0 ? KEYS : 0);
}
END_TEST

START_TEST(test_an_unusable_directory_is_an_error)
{
    struct kafka_keys k = {.folder = "/dev/null", .n_max = 10};

    add_all(&k);
    ck_assert_int_eq(kafka_keys_finish(&k, NULL, NULL), ENOTDIR);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("kafka keys");
    TCase *tcase = tcase_create("kafka keys");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, test_the_result_is_independent_of_the_memory, 0, sizeof limits / sizeof limits[0]);
    tcase_add_test(tcase, test_an_unusable_directory_is_an_error);
    suite_add_tcase(suite, tcase);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? 0 : 1;
}
