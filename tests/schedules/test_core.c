/* test_core.c: defects of libraft 0.22.1 that would cause harm if src/raft/consensus did not compensate for them. */
#include "story.h"
#include "suites.h"

#include <stdio.h>
#include <string.h>

static enum story_fate drop_entries_too(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_APPEND_ENTRIES ? STORY_DROP : STORY_PASS;
}

/* What the stack holds is what an uninitialised field says: an index that the leader has. */
static __attribute__((noinline)) void leave_on_the_stack(uint64_t value)
{
    volatile uint64_t words[2048];

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        words[i] = value;
}

/* A leader was elected again while its word to install a copy, of its earlier reign, was on its way to a follower. The
 * core answers such a one without saying how far the follower's log goes (the field is not set), and not as refused:
 * garbage there would count as acknowledged entries, and commit what only the leader has. */
START_TEST(test_answer_to_an_install_of_an_older_term_acknowledges_nothing)
{
    struct sim *s = story_of(3, 9001);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    struct hf_consensus *c = story_member(l);
    struct raft_buffer conf;
    struct hf_buf bytes = {0};
    struct story_answer w;
    uint64_t before;

    story_hand_over(s, f);
    story_hand_over(s, l);
    story_connect(s, 0, l);
    ck_assert_str_eq(story_ask(s, 0, "SET k 0"), "OK");
    story_run(s, 100);
    before = c->commit_index;
    story_judge(drop_entries_too, NULL);
    story_send(s, 0, "SET k 1", &w);
    story_run(s, 50);
    ck_assert_uint_gt(hf_journal_next_index(c->journal), before + 1);
    ck_assert_int_eq(raft_configuration_encode(&c->raft.configuration, &conf), 0);
    hf_codec_put_install(&bytes, hf_consensus_term(c) - 2, before, hf_consensus_term(c) - 2, 1,
                         hf_slice(conf.base, conf.len));
    raft_free(conf.base);
    leave_on_the_stack(before + 1);
    hf_consensus_dispatch(story_member(f), c->config.node_id, HF_MSG_INSTALL_SNAPSHOT, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
    story_run(s, 50);
    ck_assert_ptr_eq(story_leader_now(s), l);
    ck_assert_uint_eq(c->commit_index, before);
    ck_assert(!w.is_done);
    story_judge(NULL, NULL);
    story_await(s, &w, 5000);
    story_end(s);
}
END_TEST

struct heard {
    uint64_t from;
    unsigned n;
    struct raft_append_entries_result first;
};

static enum story_fate hear_results(void *data, const struct story_message *m)
{
    struct heard *h = data;
    struct raft_message in;
    struct hf_log_entry **entries = NULL;

    memset(&in, 0, sizeof in);
    if (m->from == h->from && m->type == HF_MSG_APPEND_ENTRIES_RESULT &&
        hf_codec_decode(m->type, m->payload, &in, &entries) == 0 && h->n++ == 0)
        h->first = in.append_entries_result;
    return m->type == HF_MSG_APPEND_ENTRIES || m->type == HF_MSG_APPEND_ENTRIES_RESULT ? STORY_DROP : STORY_PASS;
}

/* A leader that did not hear that a member has a copy of the state sends it entries from before. The core refuses what
 * follows a place that its log has no more, and the leader would go back one entry a refusal. */
START_TEST(test_entries_from_before_a_copy_are_not_refused)
{
    struct sim *s = story_new(9002);
    struct raft_message old = {.type = RAFT_APPEND_ENTRIES};
    struct heard h = {0};
    struct node *l, *f;

    s->journal_max = 8u << 10;
    story_begin(s, 3, 3);
    l = story_leader(s, NULL, 6000);
    f = story_other(s, l, NULL);
    story_connect(s, 0, l);
    story_fill(s, "r", 100, 10);
    ck_assert_uint_gt(story_member(f)->raft.trail.offset, 2);
    h.from = f->id;
    story_judge(hear_results, &h);
    story_run(s, 10);
    h.n = 0;
    old.append_entries.version = 0;
    old.append_entries.term = hf_consensus_term(story_member(l));
    old.append_entries.prev_log_index = 2;
    old.append_entries.prev_log_term = 1;
    story_hand_in(f, l->id, &old);
    story_run(s, 20);
    ck_assert_uint_gt(h.n, 0);
    ck_assert_uint_eq(h.first.rejected, 0);
    ck_assert_uint_ge(h.first.last_log_index, 100);
    story_judge(NULL, NULL);
    story_end(s);
}
END_TEST

static enum story_fate count_appends(void *data, const struct story_message *m)
{
    *(unsigned *)data += m->type == HF_MSG_APPEND_ENTRIES;
    return STORY_PASS;
}

/* The core tells of a commit with the next entry or heartbeat only. Two entries follow each other here: the others hear
 * of the first commit by the second entry, and of the second by a message of its own. */
START_TEST(test_a_commit_is_told_at_once_and_only_once)
{
    struct sim *s = story_of(3, 77);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    struct story_answer a[13];
    unsigned n_appends = 0;

    for (unsigned i = 0; i < CLIENTS; i++) {
        story_connect(s, i, l);
        ck_assert_str_eq(story_ask(s, i, "SET k 1"), "OK");
    }
    story_run(s, 20);
    story_judge(count_appends, &n_appends);
    for (unsigned i = 0; i < 12; i++)
        story_send(s, i % CLIENTS, "SET k 1", &a[i]);
    while (n_appends == 0)
        ck_assert(story_step(s));
    story_send(s, CLIENTS - 1, "SET k 2", &a[12]);
    story_await(s, &a[12], 1000);
    story_run(s, 20);
    ck_assert_uint_eq(story_member(f)->commit_index, hf_consensus_last_index(story_member(l)));
    ck_assert_uint_eq(n_appends, 2 * 3);
    story_judge(NULL, NULL);
    story_end(s);
}
END_TEST

TCase *core_cases(void)
{
    TCase *t = tcase_create("core");

    tcase_set_timeout(t, 240);
    tcase_add_test(t, test_answer_to_an_install_of_an_older_term_acknowledges_nothing);
    tcase_add_test(t, test_entries_from_before_a_copy_are_not_refused);
    tcase_add_test(t, test_a_commit_is_told_at_once_and_only_once);
    return t;
}
