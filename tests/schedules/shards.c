/* shards.c: see shards.h. */
#include "shards.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define JOIN_MS  20000u
#define STEP_MS  60000u
#define RETRY_MS 50u
#define OPERATOR (CLIENTS - 1)

/* The newest split. */
static struct {
    uint32_t parent, child;
    unsigned first, n;
    uint64_t before, version; /* of the map before it, and of the first one that has it; 0 = none yet */
    struct story_answer answer;
} split;

void story_begin_idle(struct sim *s, unsigned n, unsigned n_all)
{
    s->may_split = true;
    story_begin(s, n, n_all);
    for (unsigned i = n; i < n_all; i++)
        hf_sim_start_idle(s, &s->nodes[i]);
}

struct sim *story_of_two(unsigned voters, unsigned n_idle, uint64_t seed)
{
    struct sim *s = story_new(seed);

    story_begin_idle(s, voters, 2 * voters + n_idle);
    story_assign(s, 0, voters, voters);
    story_split(s, 0, STORY_UPPER, voters, voters, STORY_COMPLETE);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 2);
    return s;
}

const struct hf_map *story_map(struct sim *s, uint32_t shard)
{
    const struct shard *sh = hf_sim_shard(s, shard);

    return sh ? hf_sim_map(sh) : NULL;
}

static bool has_leader(struct sim *s, void *data)
{
    const struct node *l = hf_sim_leader_of(s, hf_sim_shard(s, *(uint32_t *)data));

    return l && hf_sim_is_up(l) && l->consensus->own_term_index != 0 &&
           hf_state_applied_index(hf_replica_state(l->node)) >= l->consensus->own_term_index;
}

struct node *story_leader_of(struct sim *s, uint32_t shard)
{
    story_wait(s, has_leader, &shard, JOIN_MS, "leader");
    return hf_sim_leader_of(s, hf_sim_shard(s, shard));
}

struct node *story_leader_of_slot(struct sim *s, uint32_t slot)
{
    const struct hf_map *map = story_map(s, 0);

    return story_leader_of(s, map ? map->owners[slot] : 0);
}

void story_cut_shards(struct sim *s, uint32_t a, uint32_t b)
{
    for (const struct node *x = s->nodes; x < s->nodes + s->n_all; x++)
        for (const struct node *y = s->nodes; y < s->nodes + s->n_all; y++)
            if (!x->idle && !y->idle && x->shard->id == a && y->shard->id == b)
                story_cut(s, x, y);
}

const char *story_insist(struct sim *s, const char *format, ...)
{
    uint64_t deadline = hf_sim_now_ms(s) + JOIN_MS;
    char text[TEXT_MAX];
    const char *reply;
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    while (strncmp(reply = story_ask_at(s, story_leader_of(s, 0), text), "TRYAGAIN", 8) == 0 &&
           hf_sim_now_ms(s) < deadline)
        story_run(s, RETRY_MS);
    return reply;
}

static bool has_caught_up(struct sim *s, void *data)
{
    const struct node *n = data, *l = hf_sim_leader_of(s, n->shard);

    return n->node && n->view.n > 0 && l &&
           hf_state_applied_index(hf_replica_state(n->node)) == l->consensus->commit_index;
}

void story_assign(struct sim *s, uint32_t shard, unsigned first, unsigned n)
{
    story_run(s, RETRY_MS); /* they ask to join */
    for (unsigned i = first; i < first + n; i++)
        ck_assert_str_eq(story_insist(s, "HF.SHARD ASSIGN %s %u", s->nodes[i].name, shard), "OK");
    for (unsigned i = first; i < first + n; i++)
        story_wait(s, has_caught_up, &s->nodes[i], JOIN_MS, "learner that has caught up");
}

/* ---- the steps of a split ----------------------------------------------------------------------------- */

static bool has_split(struct sim *s, uint32_t shard)
{
    const struct hf_map *map = story_map(s, shard);

    if (split.version == 0 && map && map->split.is_pending && map->version > split.before)
        split.version = map->version;
    return split.version != 0 && map && map->version >= split.version;
}

static bool has_decision(struct sim *s, uint32_t shard)
{
    return has_split(s, shard) && !story_map(s, shard)->split.is_pending;
}

static bool have_forked(const struct sim *s)
{
    for (unsigned i = split.first; i < split.first + split.n; i++)
        if (hf_sim_is_up(&s->nodes[i]) && s->nodes[i].shard->id == split.parent)
            return false;
    return true;
}

static bool has_reached(struct sim *s, enum story_step step)
{
    char why[256];

    if (!has_split(s, 0))
        return false;
    switch (step) {
    case STORY_LOGGED:
        return true;
    case STORY_APPLIED:
        return has_split(s, split.parent);
    case STORY_FORKED:
        return have_forked(s);
    case STORY_DECIDED:
        return has_decision(s, 0);
    case STORY_RESUMED:
        return has_decision(s, 0) &&
               has_decision(s, story_map(s, 0)->n_shards > split.child ? split.child : split.parent);
    case STORY_COMPLETE:
        break;
    }
    return hf_sim_shards_settled(s, why, sizeof why);
}

/* Runs one event, or a turn of the simulator's checks. */
static void run_event(struct sim *s)
{
    if (hf_sim_world_step(s->world, hf_sim_now_ms(s) + TURN_MS)) {
        hf_sim_reap(s);
    } else {
        hf_sim_check_leaders(s);
        hf_sim_watch(s);
    }
    story_run(s, 0);
}

void story_continue(struct sim *s, enum story_step step)
{
    uint64_t deadline = hf_sim_now_ms(s) + STEP_MS;

    while (!has_reached(s, step)) {
        ck_assert_msg(hf_sim_now_ms(s) < deadline, "the split does not reach step %d", (int)step);
        run_event(s);
    }
}

void story_split(struct sim *s, uint32_t parent, const char *slots, unsigned first, unsigned n, enum story_step step)
{
    uint64_t deadline = hf_sim_now_ms(s) + JOIN_MS;
    struct hf_sim_text t = {0};

    split.parent = parent;
    split.child = story_map(s, 0)->n_shards;
    split.first = first;
    split.n = n;
    split.before = story_map(s, 0)->version;
    split.version = 0;
    hf_sim_add(&t, "HF.SHARD SPLIT %u %s", parent, slots);
    for (unsigned i = first; i < first + n; i++)
        hf_sim_add(&t, " %s", s->nodes[i].name);
    for (;;) {
        story_connect(s, OPERATOR, story_leader_of(s, 0));
        story_send(s, OPERATOR, t.s, &split.answer);
        while (!split.answer.is_done && !has_split(s, 0) && hf_sim_now_ms(s) < deadline)
            run_event(s);
        if (has_split(s, 0))
            break;
        ck_assert_msg(strncmp(split.answer.text, "TRYAGAIN", 8) == 0 && hf_sim_now_ms(s) < deadline, "no split: %s",
                      split.answer.text);
        story_run(s, RETRY_MS);
    }
    story_continue(s, step);
}
