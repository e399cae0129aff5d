/* test_news.c: tests the pub/sub checker on each named anomaly, and on small random channels in which one subscription
 * loses or reorders a message. */
#include "jepsen/unit/unit.h"

#include <string.h>

/* 7, 8 and 9 are sent one after the other; process 2 listens from the start. */
#define SENT   "2 3 1 publish p 7 => 1\n4 5 1 publish p 8 => 1\n6 7 1 publish p 9 => 1\n"
#define LISTEN "0 1 2 subscribe p 1\n"

START_TEST(test_good_news_pass)
{
    static const char *const all[] = {
        SENT LISTEN "8 9 2 hear p 1 r:p:7,8,9",
        SENT LISTEN "4 5 2 hear p 1 r:p:7\n8 9 2 hear p 1 r:p:8,9",
        /* The last ones are on their way, or the connection broke. */
        SENT LISTEN "8 9 2 hear p 1 r:p:7",
        /* Whoever comes late has missed nothing, and may still hear older ones from a node that is behind. */
        SENT "5 6 2 subscribe p 1\n8 9 2 hear p 1 r:p:9",
        SENT "5 6 2 subscribe p 1\n8 9 2 hear p 1 r:p:7,8,9",
        /* Another subscription hears them again. */
        SENT LISTEN "8 9 2 hear p 1 r:p:7,8,9\n10 11 2 subscribe p 2\n12 13 2 hear p 2 r:p:8,9",
        /* Sent together, in either order; never answered, heard late or not at all. */
        LISTEN "2 9 1 publish p 7 => 1\n2 9 3 publish p 8 => 1\n10 11 2 hear p 1 r:p:8,7",
        LISTEN "2 info 1 publish p 7\n4 5 3 publish p 8 => 1\n10 11 2 hear p 1 r:p:8,7",
        LISTEN "2 info 1 publish p 7\n4 5 3 publish p 8 => 1\n10 11 2 hear p 1 r:p:8",
        /* Channels have nothing to do with each other. */
        SENT LISTEN "4 5 3 publish q 1 => 0\n8 9 2 hear p 1 r:p:7,8,9",
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_msg(verdict_of("news", all[i])[0] == 0, "%zu: %s", i, verdict_of("news", all[i]));
}
END_TEST

START_TEST(test_anomalies_of_news_have_their_names)
{
    static const struct {
        const char *name, *lines;
    } all[] = {
        {"missed message", SENT LISTEN "8 9 2 hear p 1 r:p:7,9"},
        {"missed message", SENT LISTEN "8 9 2 hear p 1 r:p:9"},
        {"missed message", SENT LISTEN "4 5 2 hear p 1 r:p:7\n8 9 2 hear p 1 r:p:9"},
        {"heard twice", SENT LISTEN "8 9 2 hear p 1 r:p:7,8,8"},
        {"heard twice", SENT LISTEN "8 9 2 hear p 1 r:p:7,8\n10 11 2 hear p 1 r:p:7,8,9"},
        {"out of order", SENT LISTEN "8 9 2 hear p 1 r:p:8,7,9"},
        {"garbage message", SENT LISTEN "8 9 2 hear p 1 r:p:7,6"},
        {"aborted message", LISTEN "2 fail 1 publish p 7\n8 9 2 hear p 1 r:p:7"},
        {"from the future", LISTEN "2 3 2 hear p 1 r:p:7\n4 5 1 publish p 7 => 1"},
        /* Nobody knows in which order they were sent, but all must have the same one, and all of them. */
        {"different order", LISTEN "0 1 3 subscribe p 2\n2 9 1 publish p 7 => 1\n2 9 4 publish p 8 => 1\n"
                                   "10 11 2 hear p 1 r:p:8,7\n10 11 3 hear p 2 r:p:7,8"},
        {"different order", LISTEN "0 1 3 subscribe p 2\n0 1 5 subscribe p 3\n2 9 1 publish p 7 => 1\n"
                                   "2 9 4 publish p 8 => 1\n2 9 6 publish p 9 => 1\n10 11 2 hear p 1 r:p:7,8\n"
                                   "10 11 3 hear p 2 r:p:8,9\n10 11 5 hear p 3 r:p:9,7"},
        {"missed message", LISTEN "0 1 3 subscribe p 2\n2 info 1 publish p 7\n2 9 4 publish p 8 => 1\n"
                                  "2 9 5 publish p 9 => 1\n10 11 2 hear p 1 r:p:8,7,9\n10 11 3 hear p 2 r:p:8,9"},
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_msg(finds("news", all[i].lines, all[i].name), "%zu: not found: %s, but %s", i, all[i].name,
                      verdict_of("news", all[i].lines));
}
END_TEST

/* ---- random channels ------------------------------------------------------------------------------------- */

enum { MESSAGES = 8, LISTENERS = 3, ROUNDS = 3000 };

/* Each listener hears a piece of one order; then one of them loses a message from the middle of its piece, or has two
 * the other way round, while another listener has that piece, too. */
START_TEST(test_what_one_listener_lacks_is_found)
{
    struct hf_prng rng;

    hf_prng_seed(&rng, 5);
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint32_t first = (uint32_t)hf_prng_below(&rng, MESSAGES - 3), way = round % 3;
        struct hf_buf lines = {0};
        const char *found;

        /* All are sent at once: nothing but the listeners tells their order. */
        for (int i = 0; i < MESSAGES; i++)
            hf_buf_printf(&lines, "0 %s %d publish p %d%s\n", i % 3 ? "9" : "info", 10 + i, i, i % 3 ? " => 1" : "");
        for (uint32_t who = 0; who < LISTENERS; who++) {
            uint32_t from = who < 2 ? first : (uint32_t)hf_prng_below(&rng, MESSAGES);
            uint32_t end = who < 2 ? first + 3 : from + 1 + (uint32_t)hf_prng_below(&rng, MESSAGES - from);

            hf_buf_printf(&lines, "10 11 %u hear p %u r:p:", who, who);
            for (uint32_t i = from; i < end; i++) {
                uint32_t value = who == 1 && way == 2 && i != first ? 2 * first + 3 - i : i;

                if (who != 1 || way != 1 || i != first + 1)
                    hf_buf_printf(&lines, "%s%u", i == from ? "" : ",", value);
            }
            hf_buf_printf(&lines, "\n");
        }
        hf_buf_put_u8(&lines, 0);
        found = verdict_of("news", (char *)lines.data);
        ck_assert_msg((found[0] == 0) == (way == 0), "round %u: %s\n%s", round, found, (char *)lines.data);
        hf_buf_free(&lines);
    }
}
END_TEST

void add_news_tests(Suite *s)
{
    TCase *t = tcase_create("news");

    tcase_set_timeout(t, 60);
    tcase_add_test(t, test_good_news_pass);
    tcase_add_test(t, test_anomalies_of_news_have_their_names);
    tcase_add_test(t, test_what_one_listener_lacks_is_found);
    suite_add_tcase(s, t);
}
