/* test_trees.c: collections and long strings in clusters where the trees have a different shape on each node. The
 * rules are in docs/internals/rules.md. */
#include "replica/internal.h"
#include "suites.h"
#include "writer.h"

#include <stdlib.h>
#include <string.h>

#define AT_A_TIME 20u

/* Send this command with so many elements, twenty at a time. Each is made of its number and this suffix. */
static void add_elements(struct sim *s, const char *command, const char *suffix, unsigned n)
{
    for (unsigned from = 0; from < n; from += AT_A_TIME) {
        struct hf_sim_text text = {0};

        hf_sim_add(&text, "%s", command);
        for (unsigned i = from; i < from + AT_A_TIME && i < n; i++)
            hf_sim_add(&text, " e%04u%s", i, suffix);
        story_ask(s, 0, text.s);
    }
}

static int64_t count_nodes(const struct node *n)
{
    return writer_query(n, "SELECT count(*) FROM nodes");
}

/* ---- R35, R36: freeing deleted trees --------------------------------------------------------------- */

/* A field is read and changed, and then its hash is deleted. The power goes after each possible step of the writer: the
 * journal's first entry needs the hash whole, unless its deletion is committed. */
START_TEST(test_s03_a_deleted_hash_is_whole_until_that_is_committed)
{
    struct sim *s = writer_story(300);
    struct node *n = &s->nodes[0];
    bool was_at_work = true;

    for (unsigned n_steps = 0; was_at_work; n_steps++) {
        add_elements(s, "HSET h", " 1", 100);
        writer_write_all(s, n);
        ck_assert_str_eq(story_ask(s, 0, "HINCRBY h e0007 1"), "2");
        ck_assert_str_eq(story_ask(s, 0, "DEL h"), "1");
        writer_freeze(s, n);
        was_at_work = writer_steps(s, n, n_steps);
        story_crash(s, n);
        story_start(s, n);
        writer_verify(s, n);
    }
    story_end(s);
}
END_TEST

/* Between any two commits a large hash is deleted and made again. */
START_TEST(test_s22_commits_free_more_than_they_add)
{
    struct sim *s = writer_story(2200);
    struct node *n = &s->nodes[0];
    int64_t of_one = 0;

    for (unsigned round = 0; round < 10; round++) {
        story_ask(s, 0, "DEL h");
        add_elements(s, "HSET h", " 1", 200);
        writer_freeze(s, n);
        writer_finish(s, n);
        if (round == 0)
            of_one = count_nodes(n);
        ck_assert_int_le(count_nodes(n), 2 * of_one);
    }
    ck_assert_int_gt(of_one, 10);
    story_end(s);
}
END_TEST

/* ---- R56, R26: the shape and the format of a value ------------------------------------------------- */

/* A hash lies in its key's row on one node, and is a tree on the others. Answers about it become stored results. */
START_TEST(test_s09_no_answer_tells_the_shape_of_a_tree)
{
    struct sim *s = writer_story(900);
    unsigned long session = strtoul(story_ask(s, 0, "HF.SESSION OPEN 600000"), NULL, 10);

    add_elements(s, "HSET h", " 1", 100);
    story_compare_digests(s);
    ck_assert_mem_eq(story_askf(s, 0, "HF.ONCE %lu 1 HF.TXN IF 0 THEN 2 3 OBJECT ENCODING h 2 HGETALL h", session),
                     "1 listpack ", 11);
    story_compare_digests(s);
    for (unsigned i = 0; i < s->n; i++) {
        writer_write_all(s, &s->nodes[i]);
        ck_assert_str_eq(story_ask_at(s, &s->nodes[i], "OBJECT ENCODING h"), "listpack");
    }
    ck_assert_int_gt(count_nodes(&s->nodes[0]), count_nodes(&s->nodes[1]));
    ck_assert_int_gt(count_nodes(&s->nodes[1]), 0);
    ck_assert_int_eq(count_nodes(&s->nodes[2]), 0);
    story_end(s);
}
END_TEST

static bool has_upgraded_level(struct sim *s, void *data)
{
    (void)data;
    for (unsigned i = 0; i < s->n; i++)
        if (hf_state_level(hf_replica_state(s->nodes[i].node)) != HF_LEVEL_FLOOR)
            return false;
    return true;
}

/* All nodes have "long" in this form in their databases. */
static void check_form(struct sim *s, enum hf_type type)
{
    for (unsigned i = 0; i < s->n; i++) {
        writer_verify(s, &s->nodes[i]);
        ck_assert_int_eq(writer_query(&s->nodes[i], "SELECT type FROM keys"), type);
    }
}

static void on_proposed(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    (void)req;
    (void)reply;
    ck_assert_int_eq(fate, HF_FATE_APPLIED);
}

/* Writes to the log as an earlier release did. The dispatcher would wait for the floor. */
static void propose(struct node *n, struct hf_propose_req *req, const struct hf_command *row, struct hf_args args)
{
    struct hf_plan plan = {0};

    *req = (struct hf_propose_req){.cb = on_proposed};
    ck_assert_int_eq(hf_command_plan(row, &plan, &args), 0);
    ck_assert_int_eq(hf_propose(n->node->proposer, req, &plan), 0);
    hf_plan_free(&plan);
}

/* A new leader then waits for a while before it raises the level. */
static enum story_fate drop_levels(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_LEVEL ? STORY_DROP : STORY_PASS;
}

/* Release 0.1.0 has stored a long string as one row. It stays so through the upgrade, until it is written again. */
START_TEST(test_s10_a_long_string_changes_its_form_after_the_upgrade)
{
    struct sim *s = writer_story_new(1000);
    struct hf_slice level[] = {hf_slice_str("_level"), hf_slice_str("3")};
    struct hf_slice write[] = {hf_slice_str("setrange"), hf_slice_str("long"), hf_slice_str("70000"),
                               hf_slice_str("x")};
    struct hf_propose_req reqs[2];
    struct node *l;

    s->has_no_model = true;
    story_judge(drop_levels, NULL);
    hf_sim_begin(s, 3, 3);
    l = story_leader(s, NULL, 8000);
    propose(l, &reqs[0], hf_command_internal(level[0]), (struct hf_args){level, 2});
    propose(l, &reqs[1], hf_command_find(write[0]), (struct hf_args){write, 4});
    story_judge(NULL, NULL);
    story_wait(s, has_upgraded_level, NULL, 8000, "level of an upgraded cluster");
    check_form(s, HF_TYPE_STRING);
    ck_assert_str_eq(story_ask_at(s, story_leader(s, NULL, 8000), "APPEND long y"), "70002");
    check_form(s, HF_TYPE_LONG);
    story_compare_digests(s);
    story_end(s);
}
END_TEST

/* ---- R41, R43, R57: work and space ----------------------------------------------------------------- */

/* Nearly all of a long list goes, at a node that has none of it in memory. It reads the ways to both cuts only. */
START_TEST(test_s12_a_range_leaves_the_digest_without_being_read)
{
    struct sim *s = writer_story(1200);
    struct node *n = &s->nodes[0];
    int64_t n_nodes;

    add_elements(s, "RPUSH q", "-of-a-list", 4000);
    writer_restart_cold(s, n);
    n_nodes = count_nodes(n);
    ck_assert_str_eq(story_ask(s, 0, "LTRIM q 2000 2002"), "OK");
    ck_assert_str_eq(story_ask_at(s, n, "LRANGE q 0 -1"), "e2000-of-a-list e2001-of-a-list e2002-of-a-list");
    ck_assert_int_lt((int64_t)hf_counter_get(store_of(n)->stats.misses), n_nodes / 8);
    story_compare_digests(s);
    writer_verify(s, n);
    story_end(s);
}
END_TEST

/* A queue has used so many numbers of nodes that the next ones need more than 24 bits (_i = 0), or more than 32. Those
 * of an old hash stay its own. */
START_TEST(test_s14_a_busy_queue_does_not_use_up_the_numbers)
{
    struct sim *s = writer_story(1400 + (uint64_t)_i);
    struct node *n = &s->nodes[0];
    int64_t edge = INT64_C(1) << (_i == 0 ? 24 : 32);

    add_elements(s, "HSET h", " 1", 100);
    writer_write_all(s, n);
    store_of(n)->next_node = (uint64_t)edge - 10;
    for (unsigned round = 0; round < 4; round++) {
        add_elements(s, "RPUSH q", "-of-a-list", 200);
        story_ask(s, 0, "LPOP q 150");
        writer_restart_cold(s, n);
    }
    ck_assert_int_gt(writer_query(n, "SELECT max(id) FROM nodes"), edge);
    ck_assert_str_eq(story_ask_at(s, n, "LLEN q"), "200");
    writer_verify(s, n);
    story_end(s);
}
END_TEST

/* Short commands make 8 MB twice, which no node could write out in the middle of an entry. The limit of 512 MiB
 * is too large for the simulator's model: test_copies_of_a_transaction_are_limited reaches it with real nodes. */
START_TEST(test_s21_zeros_that_nobody_wrote_take_no_memory)
{
    struct sim *s = writer_story(2100);
    struct node *n = &s->nodes[0];

    ck_assert_str_eq(story_ask(s, 0, "SETRANGE wide 8000000 x"), "8000001");
    ck_assert_str_eq(story_ask(s, 0, "COPY wide copy"), "1");
    ck_assert_str_eq(story_ask_at(s, n, "GETRANGE copy 8000000 8000000"), "x");
    ck_assert_uint_lt(hf_store_changed_bytes(store_of(n)), 64u << 10);
    writer_verify(s, n);
    story_ask(s, 0, "DEL wide copy"); /* more than the end of a story can read */
    story_end(s);
}
END_TEST

TCase *tree_cases(void)
{
    TCase *tc = tcase_create("trees");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_s03_a_deleted_hash_is_whole_until_that_is_committed);
    tcase_add_test(tc, test_s09_no_answer_tells_the_shape_of_a_tree);
    tcase_add_test(tc, test_s10_a_long_string_changes_its_form_after_the_upgrade);
    tcase_add_test(tc, test_s12_a_range_leaves_the_digest_without_being_read);
    tcase_add_loop_test(tc, test_s14_a_busy_queue_does_not_use_up_the_numbers, 0, 2);
    tcase_add_test(tc, test_s21_zeros_that_nobody_wrote_take_no_memory);
    tcase_add_test(tc, test_s22_commits_free_more_than_they_add);
    return tc;
}
