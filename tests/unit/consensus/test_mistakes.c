/* test_mistakes.c: what operators ask for by mistake: names that nobody has, directories and addresses of others. */
#include "group.h"
#include "suites.h"

/* A misspelt name must cost nobody his place, nor give the cluster one voter more. */
START_TEST(test_replacing_needs_a_member_and_a_learner)
{
    struct group g;
    struct asked a;
    struct hf_consensus_status st;

    members_open(&g, 590);
    leader(&g, 5000);
    for (unsigned by = 0; by < LISTED; by++) {
        ck_assert_int_ne(ask(&g, by, HF_MEMBER_REPLACE, "1", "2", &a), 0);
        ck_assert_msg(strstr(a.text, "2 is a voter already") != NULL, "%s", a.text);
        ck_assert_int_ne(ask(&g, by, HF_MEMBER_REPLACE, "nobody", "2", &a), 0);
        ck_assert_msg(strstr(a.text, "no member called nobody") != NULL, "%s", a.text);
    }
    ck_assert(has_role(&g, 1, "voter"));

    ck_assert_int_eq(open_member(&g, 3, "n1:1,n2:1,n3:1", "nobody"), 0);
    run(&g, 5000);
    ck_assert(!has_role(&g, 4, "voter") && !has_role(&g, 4, "standby"));
    hf_consensus_status(g.m[3].c, &st);
    ck_assert_msg(strstr(st.problem, "no member called nobody") != NULL, "%s", st.problem);
    /* Started again it is what it is started as: here a learner in nobody's place. */
    stop(&g, 3, false);
    g.places[3].is_learner = true;
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, 4, "standby", 10000));
    run(&g, 5000);
    ck_assert(has_role(&g, 4, "standby"));
    for (unsigned by = 0; by <= LISTED; by++) {
        ck_assert_int_ne(ask(&g, by, HF_MEMBER_REPLACE, "nobody", "node-d", &a), 0);
        ck_assert_msg(strstr(a.text, "no member called nobody") != NULL, "%s", a.text);
    }
    ck_assert(has_role(&g, 4, "standby"));
    /* One that was removed by hand is known by its id. */
    ck_assert_int_eq(ask(&g, 0, HF_MEMBER_REMOVE, "3", "", &a), 0);
    ck_assert_msg(ask(&g, 0, HF_MEMBER_REPLACE, "3", "node-d", &a) == 0, "%s", a.text);
    ck_assert(has_role(&g, 4, "voter"));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A node of a cluster that was lost is repaired and joins the restored one: there its old id is another's. */
START_TEST(test_repaired_node_in_another_cluster_replaces_nobody)
{
    struct group g;
    struct hf_identity id;

    members_open(&g, (uint64_t)_i + 593);
    leader(&g, 5000);
    start(&g, 3, "nowhere:1");
    run(&g, 100); /* it has written what it writes */
    ck_assert_int_eq(hf_identity_load(member_fs(&g.m[3]), "/n4", &id, g.m[3].why, sizeof g.m[3].why), 0);
    if (_i == 0)
        memset(id.cluster_id, 0xee, sizeof id.cluster_id);
    else
        memcpy(id.cluster_id, g.m[0].c->identity.cluster_id, sizeof id.cluster_id);
    snprintf(id.replaces, sizeof id.replaces, "2");
    snprintf(id.members[0].address, sizeof id.members[0].address, "n1:1");
    id.n_members = 1;
    ck_assert_int_eq(hf_identity_save(member_fs(&g.m[3]), "/n4", &id), 0);
    stop(&g, 3, false);
    if (_i == 1) /* a member that is running is never replaced (R74) */
        stop(&g, 1, false);
    start(&g, 3, "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    run(&g, 3000);
    ck_assert_int_eq(has_role(&g, 2, "voter"), _i == 0);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Somebody's port for clients, or nobody at all: it says so itself, where operators look. */
START_TEST(test_joining_by_the_wrong_address_is_told)
{
    struct group g;
    struct hf_consensus_status st;

    members_open(&g, 592);
    leader(&g, 5000);
    start(&g, 3, "nowhere:1");
    run(&g, 5000);
    hf_consensus_status(g.m[3].c, &st);
    ck_assert_msg(strstr(st.problem, "cannot join by way of nowhere:1: ") != NULL, "%s", st.problem);
    ck_assert_ptr_nonnull(strstr(st.problem, "--peer-listen"));
    stop(&g, 3, false);
    start(&g, 3, "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    hf_consensus_status(g.m[3].c, &st);
    ck_assert_str_eq(st.problem, "");
    group_close(&g);
}
END_TEST

/* A directory is not taken over by a node that is started on it with another name. */
START_TEST(test_named_node_on_the_directory_of_another)
{
    struct group g;
    unsigned other;

    members_open(&g, 595);
    other = (leader(&g, 5000)->number + 1) % LISTED;
    stop(&g, other, false);
    ck_assert_int_eq(open_member(&g, other, "n1:1,n2:1,n3:1", ""), HF_E_FOREIGN);
    ck_assert_msg(strstr(g.m[other].why, "belongs to the node called") != NULL, "%s", g.m[other].why);
    stop(&g, other, false);
    start(&g, other, NULL);
    write_some(&g, 20);
    run(&g, 2000);
    check_equal(&g);
    group_close(&g);
}
END_TEST

Suite *mistakes_suite(void)
{
    Suite *s = suite_create("mistakes");
    TCase *t = tcase_create("mistakes");

    tcase_set_timeout(t, 240);
    tcase_add_test(t, test_replacing_needs_a_member_and_a_learner);
    tcase_add_loop_test(t, test_repaired_node_in_another_cluster_replaces_nobody, 0, 2);
    tcase_add_test(t, test_joining_by_the_wrong_address_is_told);
    tcase_add_test(t, test_named_node_on_the_directory_of_another);
    suite_add_tcase(s, t);
    return s;
}
