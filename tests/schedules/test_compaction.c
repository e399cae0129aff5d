/* test_compaction.c: compaction, with concurrent commands and a power loss at each step (R62). */
#include "story.h"
#include "suites.h"

#include "replica/compaction.h"

#include <string.h>

static bool is_at_step(const struct node *n, const char *step)
{
    return strcmp(hf_state_rewrite_status(hf_replica_state(n->node)).step, step) == 0;
}

static bool is_idle(struct sim *s, void *node)
{
    (void)s;
    return is_at_step(node, "idle");
}

static void write_keys(struct sim *s, const char *name)
{
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_str_eq(story_askf(s, 0, "SET %s%u %s", name, i, name), "OK");
        hf_state_commit(hf_replica_state(s->nodes[0].node));
        story_run(s, 200);
    }
}

static void check_keys(struct sim *s, const char *name)
{
    for (unsigned i = 0; i < 5; i++)
        ck_assert_str_eq(story_askf(s, 0, "GET %s%u", name, i), name);
}

/* The thread that has the next step hangs. A single node goes on serving, and commits nothing to the old file that the
 * new one lacks. */
START_TEST(test_r62_what_is_written_during_a_rewrite_is_in_the_new_file)
{
    static const char *const steps[][2] = {
        {"copying", "hf-writer"}, {"verifying", "hf-rewrite"}, {"switching", "hf-meta"}, {"removing", "hf-writer"}};
    struct sim *s = story_of(1, 6200 + (uint64_t)_i);
    struct node *n = &s->nodes[0];
    uint64_t file_number = hf_consensus_file_number(story_member(n));

    story_connect(s, 0, n);
    write_keys(s, "before");
    hf_state_rewrite(hf_replica_state(n->node));
    while (!is_at_step(n, steps[_i][0]))
        ck_assert(story_step(s));
    story_hang(s, n, steps[_i][1], 4000);
    write_keys(s, "during");
    check_keys(s, "before");
    ck_assert(is_at_step(n, steps[_i][0]));
    story_wait(s, is_idle, n, 5000, "end of the rewrite");
    ck_assert_uint_eq(hf_consensus_file_number(story_member(n)), file_number + 1);
    write_keys(s, "after");
    story_crash(s, n);
    story_start(s, n);
    story_connect(s, 0, story_leader(s, NULL, 5000));
    check_keys(s, "before");
    check_keys(s, "during");
    check_keys(s, "after");
    story_end(s);
}
END_TEST

/* On a single node, where no other member can make up for a loss. */
START_TEST(test_r62_power_loss_at_each_step_of_a_compaction)
{
    bool has_ended = false;

    for (unsigned n_events = 0; !has_ended; n_events++) {
        struct sim *s = story_of(1, 6210 + n_events);
        struct node *n = &s->nodes[0];
        uint64_t file_number = hf_consensus_file_number(story_member(n));

        story_connect(s, 0, n);
        write_keys(s, "key");
        (void)hf_compaction_start(hf_replica_compaction(n->node));
        for (unsigned i = 0; i < n_events; i++)
            ck_assert(story_step(s));
        has_ended = hf_consensus_file_number(story_member(n)) > file_number && is_at_step(n, "idle");
        story_crash(s, n);
        story_start(s, n);
        story_connect(s, 0, story_leader(s, NULL, 5000));
        check_keys(s, "key");
        file_number = hf_consensus_file_number(story_member(n));
        (void)hf_compaction_start(hf_replica_compaction(n->node));
        story_run(s, 2000);
        ck_assert_uint_eq(hf_consensus_file_number(story_member(n)), file_number + 1);
        story_end(s);
    }
}
END_TEST

/* The connection to the new file may be open already. The simulator aborts if the loop thread closes it. The
 * rewrite starts again while the repaired node catches up, and must not mark its file as an unconfirmed copy. */
START_TEST(test_damage_is_found_at_each_step_of_the_switch)
{
    bool has_ended = false;

    for (unsigned n_events = 0; !has_ended; n_events++) {
        struct sim *s = story_of(3, 6205);
        struct node *n = story_other(s, story_leader_now(s), NULL);
        struct hf_integrity *integrity = hf_replica_integrity(n->node);

        s->heals = true;
        hf_replica_set_repair_policy(n->node, (struct hf_repair_policy){.is_enabled = true});
        story_run(s, 3000); /* the databases get their checksums */
        hf_state_rewrite(hf_replica_state(n->node));
        while (!is_at_step(n, "switching"))
            ck_assert(story_step(s));
        for (unsigned i = 0; i < n_events; i++)
            ck_assert(story_step(s));
        has_ended = !is_at_step(n, "switching");
        hf_integrity_report(integrity, HF_FAULT_STATE, 0, "a page fails its checksum");
        ck_assert(hf_integrity_is_state_bad(integrity));
        story_until(s, 100, !hf_integrity_is_state_bad(integrity));
        story_end(s);
    }
}
END_TEST

START_TEST(test_damage_is_found_before_the_new_file_is_renamed)
{
    struct sim *s = story_of(3, 6206);
    struct node *n = story_other(s, story_leader_now(s), NULL);
    struct hf_integrity *integrity = hf_replica_integrity(n->node);

    s->heals = true;
    hf_replica_set_repair_policy(n->node, (struct hf_repair_policy){.is_enabled = true});
    story_run(s, 3000); /* the databases get their checksums */
    story_hang(s, n, "hf-meta", 1000);
    hf_state_rewrite(hf_replica_state(n->node));
    story_until(s, 1, story_member(n)->switching.is_active);
    hf_integrity_report(integrity, HF_FAULT_STATE, 0, "a page fails its checksum");
    story_until(s, 100, !hf_integrity_is_state_bad(integrity));
    story_end(s);
}
END_TEST

TCase *compaction_cases(void)
{
    TCase *tc = tcase_create("compaction");

    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, test_r62_what_is_written_during_a_rewrite_is_in_the_new_file, 0, 4);
    tcase_add_test(tc, test_r62_power_loss_at_each_step_of_a_compaction);
    tcase_add_test(tc, test_damage_is_found_at_each_step_of_the_switch);
    tcase_add_test(tc, test_damage_is_found_before_the_new_file_is_renamed);
    return tc;
}
