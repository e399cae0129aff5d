/* test_results.c: results and step counts of scripts, which every build must reproduce (R77).
 *
 * In the golden file, lines that begin with ">" are a script. They are followed by its steps and result at feature
 * level 5, and at level 4. Level 4 runs on the interpreter of the Lua library, so on amd64 it is also the reference for
 * our own; on other processors its lines are not compared. `test_script --rewrite` writes the file anew. */
#include "base/mem.h"
#include "base/util.h"
#include "script/machine.h"
#include "script/script.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#ifndef HF_GOLDEN_FILE
#define HF_GOLDEN_FILE "tests/golden/script/results.txt"
#endif

#ifdef __x86_64__
#define COMPARES_LEVEL_4 true
#else
#define COMPARES_LEVEL_4 false
#endif

#define STEPS_MAX 50000000u
#define ANY_STEPS "-- steps vary" /* in a script whose steps depend on the text of an address */

static bool is_rewriting;

/* Appends "N steps: result" and a zero. The result is a string or an error. */
static void run(struct hf_slice text, bool is_legacy, struct hf_buf *out)
{
    uint32_t id[5] = {hf_crc32c(0, text.ptr, text.len)};
    struct script_code code = {.id = hf_slice(id, sizeof id), .text = text, .is_legacy = is_legacy};
    struct script_call call = {.code = &code, .name = "x", .steps_max = STEPS_MAX, .memory_max = 16u << 20};
    struct hf_reply reply = {0};
    struct hf_reader in;
    struct hf_slice result;
    uint8_t tag;

    (void)script_run(&call, true, &reply);
    in = hf_reader(hf_buf_slice(&reply.buf));
    tag = hf_read_u8(&in);
    ck_assert_msg(tag == HF_REPLY_BULK || tag == HF_REPLY_ERROR, "no string: %.*s", (int)text.len, text.ptr);
    result = hf_read_slice(&in);
    if (memmem(text.ptr, text.len, ANY_STEPS, strlen(ANY_STEPS)))
        hf_buf_printf(out, "some steps: ");
    else
        hf_buf_printf(out, "%" PRIu64 " steps: ", call.steps);
    for (size_t i = 0; i < result.len; i++)
        hf_buf_printf(out, result.ptr[i] >= ' ' && result.ptr[i] <= '~' ? "%c" : "\\%u", result.ptr[i]);
    hf_buf_put_u8(out, 0);
    hf_reply_free(&reply);
}

/* Appends the line for level 5, or for level 4. */
static void put_line(struct hf_slice script, bool is_legacy, struct hf_buf *out)
{
    struct hf_buf now = {0}, legacy = {0};
    const char *result;

    run(script, false, &now);
    if (is_legacy) {
        run(script, true, &legacy);
        result = strchr((char *)legacy.data, ':');
        hf_buf_printf(out, "4: %.*s%s\n", (int)(result - (char *)legacy.data), (char *)legacy.data,
                      strcmp(result, strchr((char *)now.data, ':')) == 0 ? ", same result" : result);
    } else {
        hf_buf_printf(out, "5: %s\n", (char *)now.data);
    }
    hf_buf_free(&now);
    hf_buf_free(&legacy);
}

static void rewrite(struct hf_slice text)
{
    FILE *f = fopen(HF_GOLDEN_FILE, "wb");

    ck_assert_ptr_nonnull(f);
    ck_assert_uint_eq(fwrite(text.ptr, 1, text.len, f), text.len);
    ck_assert_int_eq(fclose(f), 0);
}

START_TEST(test_r77_scripts_give_their_results)
{
    FILE *f = fopen(HF_GOLDEN_FILE, "rb");
    struct hf_buf script = {0}, all = {0};
    unsigned number = 0, n_compared = 0, n_wrong = 0;
    char line[4096];

    ck_assert_ptr_nonnull(f);
    while (fgets(line, sizeof line, f)) {
        size_t start = all.len;

        number++;
        if (line[0] == '5' || (line[0] == '4' && COMPARES_LEVEL_4)) {
            put_line(hf_buf_slice(&script), line[0] == '4', &all);
            n_compared++;
        } else {
            hf_buf_put(&all, line, strlen(line));
        }
        if (line[0] == '>')
            hf_buf_put(&script, line + 1, strlen(line + 1));
        else if (line[0] == '4')
            script.len = 0;
        if (!is_rewriting && !hf_slice_eq(hf_slice(all.data + start, all.len - start), hf_slice_str(line))) {
            fprintf(stderr, "line %u: wanted %sgot %.*s", number, line, (int)(all.len - start), all.data + start);
            n_wrong++;
        }
    }
    fclose(f);
    if (is_rewriting)
        rewrite(hf_buf_slice(&all));
    ck_assert_uint_gt(n_compared, 0);
    ck_assert_uint_eq(n_wrong, 0);
    hf_buf_free(&script);
    hf_buf_free(&all);
}
END_TEST

/* A release with another hash for one of these could not take part in a rolling upgrade. */
START_TEST(test_r77_probes_keep_their_hashes)
{
    uint32_t hashes[16];

    ck_assert_uint_eq(hf_script_probe(hashes, 16), 5);
    ck_assert_uint_eq(hashes[0], 0xb78e0bc0);
    ck_assert_uint_eq(hashes[1], 0x1128cce2);
    ck_assert_uint_eq(hashes[2], 0x25369787);
    ck_assert_uint_eq(hashes[3], 0xa389f4f8);
    /* without and with AddressSanitizer */
    ck_assert_msg(hashes[4] == 0x22305470 || hashes[4] == 0x1f4cedca, "%" PRIu32, hashes[4]);
}
END_TEST

#define LARGE_HEAP "local t = {} for i = 1, 16384 do t[i] = {} end "
#define NO_PAUSE   "collectgarbage('setpause', 0) collectgarbage('setstepmul', 0) collectgarbage() "
#define FEW_STEPS  2000000u

/* Returns the steps of a script, or of the function f of a library; 0 if it fails. */
static uint64_t count_steps(const char *text, bool is_library, bool counts_collector)
{
    uint32_t id[5] = {hf_crc32c(0, text, strlen(text))};
    struct script_code code = {.id = hf_slice(id, sizeof id),
                               .text = hf_slice_str(text),
                               .is_library = is_library,
                               .counts_collector = counts_collector};
    struct script_call call = {.code = &code,
                               .function = is_library ? "f" : NULL,
                               .name = "x",
                               .steps_max = FEW_STEPS,
                               .memory_max = 16u << 20};
    struct hf_reply reply = {0};
    bool is_done = script_run(&call, true, &reply);

    ck_assert(is_done || memmem(reply.buf.data, reply.buf.len, " steps", 6));
    hf_reply_free(&reply);
    return is_done ? call.steps : 0;
}

START_TEST(test_managing_memory_counts_from_level_7)
{
    static const char *const wasteful[] = {
        LARGE_HEAP NO_PAUSE "for i = 1, 300 do local x = {} end",
        LARGE_HEAP NO_PAUSE "string.gsub(string.rep('a', 300), 'a', {})",
        LARGE_HEAP "t.a, t.b, t.c = 1, 2, 3 for i = 1, 4000 do t[-i] = 1 t[-i] = nil end",
    };
    static const char usual[] = LARGE_HEAP "for i = 1, 50000 do local x = {} end";

    for (size_t i = 0; i < sizeof wasteful / sizeof wasteful[0]; i++) {
        ck_assert_uint_gt(count_steps(wasteful[i], false, false), 0);
        ck_assert_uint_eq(count_steps(wasteful[i], false, true), 0);
    }
    ck_assert_uint_gt(count_steps(usual, false, true), 0);
    ck_assert_uint_eq(count_steps(usual, false, true), count_steps(usual, false, false));
}
END_TEST

/* A node that has cached the library before the upgrade must get the same result as one that has not. */
START_TEST(test_a_library_is_loaded_again_at_level_7)
{
    static const char library[] = "local s = string.rep('x', 4e6) " NO_PAUSE "for i = 1, 1000 do local x = {} end "
                                  "redis.register_function('f', function() return #s end)";

    ck_assert_uint_gt(count_steps(library, true, false), 0);
    ck_assert_uint_eq(count_steps(library, true, true), 0);
}
END_TEST

int main(int argc, char **argv)
{
    Suite *suite = suite_create("script");
    TCase *tc = tcase_create("results");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    is_rewriting = argc == 2 && strcmp(argv[1], "--rewrite") == 0;
    tcase_set_timeout(tc, 240);
    tcase_add_test(tc, test_r77_scripts_give_their_results);
    tcase_add_test(tc, test_r77_probes_keep_their_hashes);
    tcase_add_test(tc, test_managing_memory_counts_from_level_7);
    tcase_add_test(tc, test_a_library_is_loaded_again_at_level_7);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
