/* test_survey.c: damaged replies to a survey are refused, or yield values that are safe to use. */
#include "base/mem.h"
#include "split/internal.h"

#include <check.h>
#include <stdio.h>

#define SEEDS 3000u

static void put_survey(struct hf_buf *out, uint32_t n_members)
{
    static const uint8_t zeros[16 + 4 + 10 * 8];
    struct hf_buf idle = {0};

    hf_buf_put(out, zeros, sizeof zeros);
    hf_buf_put_u32(out, n_members);
    for (uint32_t i = 0; i < n_members; i++) {
        struct hf_map_node node = {.id = i + 1, .store_id = i + 100, .address = "host:17379"};

        snprintf(node.name, sizeof node.name, "n%u", i);
        hf_map_step_put_node(out, &node);
        hf_buf_put_slice(out, hf_slice_str("host:7379"));
        hf_buf_put(out, zeros, 1 + 4 + 3 * 8);
    }
    hf_buf_put_slice(out, hf_slice("", 0));
    hf_buf_put_u8(out, 1);
    for (unsigned i = 0; i < 4; i++)
        hf_buf_put_slice(&idle, hf_slice_str("idle"));
    hf_buf_put(&idle, zeros, 8 + 4 + 8);
    hf_buf_put_slice(out, hf_buf_slice(&idle));
    hf_buf_put_u64(out, 0);
    hf_buf_put_slice(out, hf_slice("", 0));
    hf_buf_free(&idle);
}

static void check_text(const char *text, size_t size)
{
    ck_assert(memchr(text, 0, size) != NULL && strpbrk(text, " \r\n") == NULL);
}

/* Returns the number of idle nodes, or -1 if the reply is refused. */
static int decode_and_use(struct hf_slice bytes)
{
    static const struct hf_cleanup no_cleanup;
    static struct hf_map_shard old = {.n_nodes = 2, .nodes = {{.name = "n0", .machine = "a"}, {.name = "assigned"}}};
    static struct hf_map_shard entry;
    static struct survey v;
    struct hf_buf reply = {0};
    struct hf_idle_node idle;
    int n_idle = -1;
    uint8_t *exact; /* so that ASan detects a read beyond the end */

    hf_buf_put_u8(&reply, HF_REPLY_BULK);
    hf_buf_put_slice(&reply, bytes);
    exact = memcpy(hf_malloc(reply.len), reply.data, reply.len);
    if (survey_decode(hf_slice(exact, reply.len), &v)) {
        struct hf_reader in = hf_reader(v.idle);

        survey_to_entry(&v, &old, &no_cleanup, 0, &entry);
        ck_assert(entry.n_nodes >= v.n_members && entry.n_nodes <= HF_SHARD_NODES_MAX);
        for (const struct hf_map_node *node = entry.nodes; node < entry.nodes + v.n_members; node++) {
            ck_assert(*node->name && *node->machine);
            check_text(node->name, sizeof node->name);
            check_text(node->machine, sizeof node->machine);
            check_text(node->address, sizeof node->address);
        }
        for (n_idle = 0; survey_next_idle(&in, &idle); n_idle++) {
            check_text(idle.name, sizeof idle.name);
            check_text(idle.address, sizeof idle.address);
        }
    }
    hf_free(exact);
    hf_buf_free(&reply);
    return n_idle;
}

START_TEST(a_survey_must_be_complete_and_may_be_longer)
{
    struct hf_buf bytes = {0};

    put_survey(&bytes, HF_SHARD_NODES_MAX);
    for (size_t len = 0; len < bytes.len; len++)
        ck_assert_int_eq(decode_and_use(hf_slice(bytes.data, len)), -1);
    ck_assert_int_eq(decode_and_use(hf_buf_slice(&bytes)), 1);
    hf_buf_put_u64(&bytes, 7);
    ck_assert_int_eq(decode_and_use(hf_buf_slice(&bytes)), 1);
    bytes.len = 0;
    put_survey(&bytes, HF_SHARD_NODES_MAX + 1);
    ck_assert_int_eq(decode_and_use(hf_buf_slice(&bytes)), -1);
    hf_buf_free(&bytes);
}
END_TEST

START_TEST(garbage_is_refused_or_harmless)
{
    struct hf_buf bytes = {0};
    unsigned n_refused = 0;

    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct hf_prng rng;

        hf_prng_seed(&rng, seed);
        bytes.len = 0;
        put_survey(&bytes, (uint32_t)hf_prng_below(&rng, HF_SHARD_NODES_MAX + 1));
        for (uint64_t n = 1 + hf_prng_below(&rng, 4); n != 0; n--) {
            uint64_t at = hf_prng_below(&rng, bytes.len);

            bytes.data[at] = (uint8_t)hf_prng_below(&rng, seed % 2 ? 256 : 34);
        }
        n_refused += decode_and_use(hf_buf_slice(&bytes)) < 0;
    }
    ck_assert(n_refused > SEEDS / 10 && n_refused < SEEDS - SEEDS / 10);
    hf_buf_free(&bytes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("survey");
    SRunner *runner = srunner_create(suite);
    TCase *c = tcase_create("survey");
    int failed;

    tcase_add_test(c, a_survey_must_be_complete_and_may_be_longer);
    tcase_add_test(c, garbage_is_refused_or_harmless);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
