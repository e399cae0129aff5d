/* test_rights.c: permission checks at the point where a command takes effect (R47). */
#include "story.h"
#include "suites.h"

#include "replica/replica.h"

#include <string.h>

/* Client 0 is of user `u`, who may do everything; client 1 changes that. */
static struct node *story_of_a_user(struct sim *s)
{
    struct node *l = story_leader(s, NULL, 1000);

    story_connect(s, 0, l);
    story_connect(s, 1, l);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    s->clients[0].user = "u";
    ck_assert_str_eq(story_ask(s, 0, "SET k before"), "OK");
    return l;
}

static bool is_refused(const struct story_answer *a)
{
    return strncmp(a->text, "NOPERM ", 7) == 0;
}

/* The disks are slow, so the revocation is not committed yet when the next write comes. */
START_TEST(test_r47_a_write_behind_a_revocation_is_refused)
{
    struct sim *s = story_of(3, 4701);
    struct node *l = story_of_a_user(s), *at[2] = {l, story_other(s, l, NULL)};

    for (unsigned i = 0; i < 2; i++) {
        struct story_answer change, write, read;

        ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u +@all"), "OK");
        story_connect(s, 0, at[i]);
        for (unsigned k = 0; k < 3; k++)
            story_hang(s, &s->nodes[k], "hf-journal", 30);
        story_send(s, 1, "ACL SETUSER u -@all", &change);
        story_run(s, 2); /* a follower's command comes later than that */
        story_send(s, 0, "SET k after", &write);
        story_await(s, &write, 2000);
        ck_assert(change.is_done);
        ck_assert_msg(is_refused(&write), "%s", write.text);
        story_send(s, 0, "GET k", &read);
        story_await(s, &read, 2000);
        ck_assert_msg(is_refused(&read), "%s", read.text);
        ck_assert_str_eq(story_ask(s, 1, "GET k"), "before");
    }
    story_end(s);
}
END_TEST

/* The next leader has the revocation in its log, and its state thread hangs: it does not know of it yet. */
START_TEST(test_r47_a_new_leader_knows_the_revocation_before_it_writes)
{
    struct sim *s = story_of(3, 4702);
    struct node *l = story_of_a_user(s), *next = story_other(s, l, NULL);
    struct story_answer write;

    story_hang(s, next, "hf-state", 4000);
    story_cut(s, l, story_other(s, l, next)); /* only `next` can take its place */
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u -@all"), "OK");
    story_crash(s, l);
    ck_assert_ptr_eq(story_leader(s, l, 3000), next);
    story_connect(s, 0, next);
    story_send(s, 0, "SET k after", &write);
    story_await(s, &write, 6000);
    ck_assert_msg(is_refused(&write), "%s", write.text);
    ck_assert_str_eq(story_ask_at(s, next, "GET k"), "before");
    story_end(s);
}
END_TEST

/* A node that lags reads for a client that it takes for allowed. By the time it has what the read must see, it knows
 * better. */
START_TEST(test_r47_a_read_behind_a_revocation_is_refused)
{
    struct sim *s = story_of(3, 4703);
    struct node *l = story_of_a_user(s), *f = story_other(s, l, NULL);
    struct story_answer read;

    story_connect(s, 0, f);
    story_hang(s, f, "hf-state", 60);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u -@all"), "OK");
    story_send(s, 0, "GET k", &read);
    story_await(s, &read, 2000);
    ck_assert_msg(is_refused(&read), "%s", read.text);
    story_end(s);
}
END_TEST

/* A user is made, and its first command comes by way of a follower that has heard of it before the leader has. */
START_TEST(test_r47_a_leader_that_lags_waits_until_it_knows_the_user)
{
    struct sim *s = story_of(3, 4704);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    struct story_answer change, write;

    story_connect(s, 0, f);
    story_connect(s, 1, l);
    s->clients[0].user = "new";
    ck_assert_str_eq(story_ask(s, 1, "SET k before"), "OK"); /* from here on it lets changes through at once */
    story_hang(s, l, "hf-state", 100);
    story_send(s, 1, "ACL SETUSER new on nopass allkeys +@all", &change);
    while (hf_rights_find(hf_replica_rights(f->node), hf_slice_str("new")) == NULL)
        story_run(s, 1);
    ck_assert(hf_rights_find(hf_replica_rights(l->node), hf_slice_str("new")) == NULL);
    story_send(s, 0, "SET k v", &write);
    story_await(s, &write, 2000);
    ck_assert_str_eq(write.text, "OK");
    story_end(s);
}
END_TEST

/* The leader receives both commands before it applies the first. The user writes before the second is committed. */
START_TEST(test_r598_a_write_behind_the_revocation_of_a_new_user_is_refused)
{
    struct sim *s = story_of(3, 59801);
    struct node *l = story_of_a_user(s);
    struct story_answer creation, revocation, write;

    story_connect(s, 2, l);
    story_hang(s, l, "hf-state", 100);
    story_send(s, 1, "ACL SETUSER new on nopass allkeys +@all", &creation);
    story_run(s, 50);
    for (unsigned k = 0; k < 3; k++)
        story_hang(s, &s->nodes[k], "hf-journal", 150);
    story_send(s, 2, "ACL SETUSER new -@all", &revocation);
    story_run(s, 2);
    ck_assert(!creation.is_done);
    story_await(s, &creation, 2000);
    ck_assert(!revocation.is_done);
    s->clients[0].user = "new";
    story_send(s, 0, "SET k after", &write);
    story_await(s, &write, 2000);
    ck_assert(revocation.is_done);
    ck_assert_msg(is_refused(&write), "%s", write.text);
    ck_assert_str_eq(story_ask(s, 1, "GET k"), "before");
    story_end(s);
}
END_TEST

/* Who was cut off goes on with old data for a while, and stops before what it knows of its users is too old. */
START_TEST(test_r47_a_node_that_is_cut_off_does_not_trust_its_users_for_long)
{
    struct sim *s = story_of(3, 4705);
    struct node *l = story_of_a_user(s), *f = story_other(s, l, NULL);
    struct story_answer read;

    story_connect(s, 0, f);
    ck_assert_str_eq(story_ask(s, 0, "GET k"), "before");
    story_isolate(s, f);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u -@all"), "OK");
    story_run(s, 1000);
    story_send_at(s, 0, "GET k", HF_READ_EVENTUAL, 0, &read);
    story_await(s, &read, 100);
    ck_assert_str_eq(read.text, "before");
    story_run(s, 5000);
    story_send_at(s, 0, "GET k", HF_READ_EVENTUAL, 0, &read);
    story_await(s, &read, 20000);
    ck_assert_msg(strncmp(read.text, "NOLEADER", 8) == 0, "%s", read.text);
    story_end(s);
}
END_TEST

TCase *rights_cases(void)
{
    TCase *tc = tcase_create("rights");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_r47_a_write_behind_a_revocation_is_refused);
    tcase_add_test(tc, test_r47_a_new_leader_knows_the_revocation_before_it_writes);
    tcase_add_test(tc, test_r47_a_read_behind_a_revocation_is_refused);
    tcase_add_test(tc, test_r47_a_leader_that_lags_waits_until_it_knows_the_user);
    tcase_add_test(tc, test_r598_a_write_behind_the_revocation_of_a_new_user_is_refused);
    tcase_add_test(tc, test_r47_a_node_that_is_cut_off_does_not_trust_its_users_for_long);
    return tc;
}
