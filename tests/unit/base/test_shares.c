/* test_shares.c: the tally, and the order of the fair queue. */
#include "test_base.h"

#include "base/shares.h"

static struct hf_fair_node nodes[6];

static const char *order_of(const struct hf_fair_queue *q)
{
    static char text[8];
    size_t n = 0;

    for (const struct hf_fair_node *node = hf_fair_first(q); node != NULL; node = hf_fair_next(node))
        text[n++] = (char)('0' + (node - nodes));
    text[n] = '\0';
    return text;
}

START_TEST(test_users_take_turns)
{
    struct hf_fair_queue q = {0};
    struct hf_tally held = {0};

    for (uint64_t i = 0; i < 5; i++)
        hf_fair_append(&q, i % 3, &nodes[i]);
    hf_fair_prepend(&q, 2, &nodes[5]);
    ck_assert_str_eq(order_of(&q), "031452");
    hf_fair_end_turn(&q, 0);
    hf_fair_end_turn(&q, 7);
    ck_assert_str_eq(order_of(&q), "145203");
    for (uint64_t user = 0; user < 3; user++)
        hf_tally_add(&held, user, user == 1 ? 5 : 2);
    ck_assert(held.total == 9 && hf_tally_largest(&held, 0) == 5 && hf_tally_largest(&held, 1) == 2);
    ck_assert_uint_eq(hf_tally_top(&held), 1);
    hf_fair_prefer_least(&q, &held);
    ck_assert_str_eq(order_of(&q), "521403");
    hf_tally_add(&held, 0, -2);
    ck_assert(held.users.n == 2 && hf_tally_of(&held, 0) == 0);
    hf_fair_prefer_least(&q, &held);
    ck_assert_str_eq(order_of(&q), "035214");
    for (size_t i = 0; i < 6; i++)
        hf_fair_remove(&q, &nodes[i]);
    ck_assert_str_eq(order_of(&q), "");
    hf_fair_free(&q);
    hf_tally_clear(&held);
}
END_TEST

START_TEST(test_a_ranked_tally_knows_its_top)
{
    struct hf_tally held = {.is_ranked = true};

    for (uint64_t i = 1; i < 200; i++) {
        uint64_t user = i * i % 23;

        hf_tally_add(&held, user, i % 5 == 0 ? -(int64_t)hf_tally_of(&held, user) : (int64_t)(i % 7 + 1));
        ck_assert_uint_eq(hf_tally_of(&held, hf_tally_top(&held)), hf_tally_largest(&held, UINT64_MAX));
    }
    hf_tally_clear(&held);
}
END_TEST

TCase *shares_case(void)
{
    TCase *tc = tcase_create("shares");

    tcase_add_test(tc, test_users_take_turns);
    tcase_add_test(tc, test_a_ranked_tally_knows_its_top);
    return tc;
}
