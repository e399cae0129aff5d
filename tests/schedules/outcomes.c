/* outcomes.c: see outcomes.h. */
#include "outcomes.h"

#include "base/stats.h"

#include <stdio.h>
#include <string.h>

#define HEARTBEAT_BYTES_MAX 60u

static struct {
    uint64_t heir; /* 0 = any node may campaign */
    unsigned starved, window;
    bool is_deaf;
} plot;

static enum story_fate judge(void *data, const struct story_message *m)
{
    (void)data;
    if (m->type == HF_MSG_REQUEST_VOTE)
        return plot.heir == 0 || m->from == plot.heir ? STORY_PASS : STORY_DROP;
    if (m->type == HF_MSG_APPEND_ENTRIES_RESULT)
        return m->to == 1 && plot.is_deaf ? STORY_DROP : STORY_PASS;
    if (m->type == HF_MSG_APPEND_ENTRIES && m->from == 1 && m->payload.len > HEARTBEAT_BYTES_MAX)
        return plot.starved >> (m->to - 1) & 1 ? STORY_DROP : STORY_PASS;
    return STORY_PASS;
}

static void tune(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    (void)n;
    c->election_timeout_ms = OUTCOMES_ELECTION_MS;
}

static void sizes(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->proposer.entries_in_flight = plot.window;
    c->proposer.unknown_timeout_ms = c->dispatch.no_leader_timeout_ms = OUTCOMES_UNKNOWN_MS;
}

struct sim *outcomes_new(uint64_t seed, unsigned window)
{
    struct sim *s = story_new(seed);

    memset(&plot, 0, sizeof plot);
    plot.window = window;
    s->tune = tune;
    s->sizes = sizes;
    hf_sim_world_rules(s->world)->refuses = true;
    hf_sim_world_rules(s->world)->cut_timeout_ms = STORY_UNTIL_MS;
    return s;
}

void outcomes_prepare(struct sim *s, unsigned at)
{
    if (story_leader(s, NULL, OUTCOMES_SOON_MS) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    story_run(s, 1100);
    story_judge(judge, NULL);
    plot.heir = 1;
    story_connect(s, 0, &s->nodes[at]);
    story_connect(s, 1, &s->nodes[0]);
}

struct sim *outcomes_of(uint64_t seed, unsigned at)
{
    struct sim *s = outcomes_new(seed, 4);

    story_begin(s, 3, 3);
    outcomes_prepare(s, at);
    ck_assert_uint_eq(hf_state_level(hf_replica_state(s->nodes[at].node)), HF_LEVEL_MAX);
    ck_assert_str_eq(story_ask(s, 0, "INCR n"), "1");
    story_run(s, 200);
    return s;
}

void outcomes_starve(unsigned nodes)
{
    plot.starved = nodes;
}

void outcomes_deafen(bool is_deaf)
{
    plot.is_deaf = is_deaf;
}

void outcomes_drop_replies(const struct node *n)
{
    story_mute(1, n->id, true);
}

void outcomes_drop_calls(const struct node *n)
{
    story_mute(n->id, 1, true);
}

static void close_stream(struct node *n)
{
    struct hf_link *link = hf_consensus_proxy_link(story_member(n), 1);

    if (link)
        hf_link_close(link);
}

void outcomes_break(struct sim *s, struct node *n)
{
    uint64_t deadline_ms = hf_sim_now_ms(s) + OUTCOMES_SOON_MS;

    close_stream(n);
    story_mute(n->id, 1, false); /* the node may use the new stream at once */
    while (hf_consensus_proxy_link(story_member(n), 1) == NULL) {
        ck_assert_msg(hf_sim_now_ms(s) < deadline_ms, "no new stream");
        story_step(s);
    }
    story_mute(1, n->id, false);
}

void outcomes_depose(struct sim *s, enum outcomes_fault fault, struct node *heir)
{
    struct node *old = &s->nodes[0];

    if (fault == OUTCOMES_KILL)
        story_crash(s, old);
    else if (fault == OUTCOMES_FREEZE)
        story_pause(s, old);
    else
        story_isolate(s, old);
    plot.heir = heir->id;
    ck_assert_ptr_eq(story_leader(s, old, 5 * OUTCOMES_ELECTION_MS), heir);
    plot.heir = plot.starved = 0;
    plot.is_deaf = false;
}

void outcomes_lose(struct sim *s, struct node *n, bool is_killed)
{
    if (is_killed)
        outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    else
        outcomes_break(s, n);
}

void outcomes_send(struct sim *s, unsigned client, const char *text, struct story_answer *a)
{
    story_send(s, client, text, a);
    story_run(s, OUTCOMES_TRIP_MS);
}

uint64_t outcomes_last(const struct node *n)
{
    return hf_journal_next_index(story_member(n)->journal) - 1;
}

uint64_t outcomes_counter(const struct node *n, const char *name)
{
    return hf_counter_get(hf_stats_counter(n->stats, name, NULL, ""));
}

bool outcomes_gets(struct sim *s, const struct story_answer *a, const char *expected)
{
    size_t len = strlen(expected);
    bool is_code = len > 2 && strspn(expected, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == len;

    for (unsigned ms = 0; ms < OUTCOMES_SOON_MS && !a->is_done; ms++)
        story_run(s, 1);
    return strncmp(a->text, expected, len) == 0 && (a->text[len] == 0 || (is_code && a->text[len] == ' '));
}

void outcomes_expect_unknown(struct sim *s, const struct node *n, const struct story_answer *a, const char *cause)
{
    char labels[32];

    outcomes_expect(s, a, "UNKNOWN");
    snprintf(labels, sizeof labels, "cause=\"%s\"", cause);
    ck_assert_uint_eq(hf_counter_get(hf_stats_counter(n->stats, "unknown_replies_total", labels, "")), 1);
}

void outcomes_end(struct sim *s, const char *read, const char *expected)
{
    story_judge(NULL, NULL);
    story_heal_links(s);
    if (s->nodes[0].resume_at_ms != 0)
        story_resume(&s->nodes[0]);
    for (unsigned i = 1; i < s->n; i++) {
        story_mute(1, i + 1, false);
        story_mute(i + 1, 1, false);
        if (hf_sim_is_up(&s->nodes[i]) && story_muted() != 0)
            close_stream(&s->nodes[i]);
    }
    story_run(s, 1000);
    ck_assert_str_eq(story_ask_at(s, story_leader(s, NULL, OUTCOMES_SOON_MS), read), expected);
    story_end(s);
}
