/* test_clones.c: two processes with the same data directory (R917). Nodes 0 and 1 are members, node 2 is the original,
 * and node 3 its clone or its successor. */
#include "harness.h"
#include "suites.h"

#include "peer/clones.h"
#include "peer/shards.h"

#include <string.h>

static struct node *start_as(unsigned number, unsigned as)
{
    struct node *n = boot(number);

    n->config.self.node_id = id_of(as);
    n->config.self.store_id = 1000 + as;
    n->config.process_id = 77 + number;
    open_peers(n);
    return n;
}

static void connect_both(unsigned a, unsigned b)
{
    add(&nodes[a], b);
    add(&nodes[b], a);
}

static void begin(void)
{
    start_as(0, 0);
    start_as(1, 1);
    start_as(2, 2);
    connect_both(0, 2);
    run(3 * SECONDS);
}

static void cut(unsigned a, unsigned b, bool is_cut)
{
    hf_sim_world_block(world, a, b, is_cut);
    hf_sim_world_block(world, b, a, is_cut);
}

static bool is_told(const struct node *n)
{
    return strstr(n->refused_why, HF_PEER_CLONE_REFUSAL) == n->refused_why;
}

START_TEST(test_r917_a_clone_takes_no_link)
{
    struct node *clone;
    int hellos;

    begin();
    hellos = nodes[0].hellos;
    clone = start_as(3, 2);
    add(clone, 0);
    run(20 * SECONDS);
    ck_assert_int_eq(clone->ups, 0);
    ck_assert_int_eq(nodes[2].downs, 0);
    ck_assert_int_eq(nodes[0].hellos, hellos);
    ck_assert(is_told(clone));
    ck_assert_int_eq(nodes[2].refused, 0);
    ck_assert_ptr_nonnull(strstr(hf_peers_clone_warning(nodes[0].p), "on node3 was refused"));
    ck_assert_uint_gt(counter(&nodes[0], "peer_clones_refused_total", NULL), 0);
    stop(clone);
    run(3601 * SECONDS);
    ck_assert_str_eq(hf_peers_clone_warning(nodes[0].p), "");
}
END_TEST

/* The links of the former process stay open, as after a power loss. */
START_TEST(test_r917_a_successor_gets_in_and_is_no_clone)
{
    struct node *successor;

    hf_sim_world_rules(world)->cut_timeout_ms = 60 * SECONDS;
    begin();
    cut(0, 2, true);
    run(_i ? 3 * SECONDS : 0);
    successor = start_as(3, 2);
    add(successor, 0);
    run(_i ? 20 : 2100);
    assert_links(successor, 2);
    ck_assert_int_eq(successor->refused, 0);
    ck_assert_str_eq(hf_peers_clone_warning(nodes[0].p), "");
}
END_TEST

START_TEST(test_r917_a_member_that_met_the_clone_first_returns_to_the_original)
{
    struct node *clone;

    begin();
    clone = start_as(3, 2);
    add(clone, 1);
    run(SECONDS);
    assert_links(clone, 2);
    connect_both(1, 2);
    run(5 * SECONDS);
    assert_links(clone, 0);
    assert_links(&nodes[2], 8);
    ck_assert(is_told(clone));
    ck_assert_int_eq(nodes[2].refused, 0);
    ck_assert_ptr_nonnull(strstr(hf_peers_clone_warning(nodes[1].p), "on node3 was refused"));
}
END_TEST

START_TEST(test_r917_an_older_process_that_was_cut_off_is_the_clone)
{
    struct node *clone = start_as(3, 2);

    cut(0, 3, true);
    add(clone, 0);
    run(60 * SECONDS);
    begin();
    cut(0, 3, false);
    run(5 * SECONDS);
    ck_assert(is_told(clone));
    ck_assert_int_eq(nodes[2].downs, 0);
}
END_TEST

static bool on_shard_hello(void *data, struct hf_link *link, char *why, size_t why_size)
{
    (void)data;
    (void)link;
    snprintf(why, why_size, "unused");
    return true;
}

static void count_link(void *data, struct hf_link *link)
{
    (void)link;
    ++*(int *)data;
}

START_TEST(test_r917_a_clone_takes_no_link_between_shards)
{
    static int n_events[NODES];
    struct hf_shard_dial *dials[NODES];

    for (unsigned i = 1; i < NODES; i++) {
        struct node *n = start_as(i, i == 3 ? 2 : i);

        hf_peers_serve_shards(
            n->p, &(struct hf_shard_events){&n_events[i], on_shard_hello, count_link, count_link, NULL, NULL});
        dials[i] = i > 1 ? hf_shard_dial_open(n->p, address_of(1), n) : NULL;
        run(SECONDS);
    }
    run(20 * SECONDS);
    ck_assert_int_eq(n_events[2], 1);
    ck_assert_int_eq(n_events[3], 0);
    ck_assert_str_ne(hf_peers_clone_warning(nodes[1].p), "");
    hf_shard_dial_close(dials[2]);
    hf_shard_dial_close(dials[3]);
}
END_TEST

Suite *clones_suite(void)
{
    Suite *s = suite_create("clones");
    TCase *tc = tcase_create("clones");

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, test_r917_a_clone_takes_no_link);
    tcase_add_loop_test(tc, test_r917_a_successor_gets_in_and_is_no_clone, 0, 2);
    tcase_add_test(tc, test_r917_a_member_that_met_the_clone_first_returns_to_the_original);
    tcase_add_test(tc, test_r917_an_older_process_that_was_cut_off_is_the_clone);
    tcase_add_test(tc, test_r917_a_clone_takes_no_link_between_shards);
    suite_add_tcase(s, tc);
    return s;
}
