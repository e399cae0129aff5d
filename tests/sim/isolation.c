/* isolation.c: the last phase of a seed with several shards. One shard is in trouble, and clients on all nodes that
 * still reach the others check that:
 *
 * - Commands for the other shards succeed within BOUND_MS, from the first moment.
 * - Once the shard counts as down, its commands fail within BOUND_MS too, because a connection's replies keep their
 * order.
 * - A command that was sent to it at the first moment has ended by then.
 * - It serves again within RETURN_MS after the trouble has ended. */
#include "group/group.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define BOUND_MS 1500u /* half of the nodes' no-leader-timeout */
/* A node notices the silence of an idle link within 7.2 s, and then waits no-leader-timeout. Its clock may be slow. */
#define DOWN_MS      11000u
#define TROUBLE_MS   12000u
#define RETURN_MS    8000u
#define PAUSE_MS     400u
#define SLOW_SYNC_MS 2000u
#define TAG_BYTES    16

enum trouble { TROUBLE_DEAD, TROUBLE_MINORITY, TROUBLE_FROZEN, TROUBLE_CUT, TROUBLE_SLOW, TROUBLES };

static const char *const trouble_names[TROUBLES] = {"dead", "without a majority", "frozen", "cut off", "slow"};

struct trial {
    struct sim *s;
    enum trouble trouble;
    uint32_t sick, n_shards;
    unsigned nodes; /* bits of those in trouble */
    char tags[SHARDS_MAX][TAG_BYTES];
};

static void find_tags(struct trial *t, const struct hf_map *map)
{
    for (uint32_t i = 0, n = 0; n < map->n_shards; i++) {
        char tag[TAG_BYTES], *known;

        snprintf(tag, sizeof tag, "{%" PRIu32 "}", i);
        known = t->tags[map->owners[hf_group_slot(hf_slice_str(tag))]];
        n += *known == '\0';
        snprintf(known, TAG_BYTES, "%s", tag);
    }
}

/* A follower or learner survives TROUBLE_MINORITY, if the shard has one. */
static void choose_nodes(struct trial *t)
{
    const struct shard *sh = hf_sim_shard(t->s, t->sick);
    const struct node *leader = hf_sim_leader_of(t->s, sh);
    bool spares_one = t->trouble == TROUBLE_MINORITY;

    for (const struct node *n = t->s->nodes; n < t->s->nodes + t->s->n_all; n++) {
        if (!hf_sim_is_up(n) || n->shard != sh)
            continue;
        if (spares_one && n != leader)
            spares_one = false;
        else
            t->nodes |= 1u << n->number;
    }
}

static void set_node(const struct trial *t, struct node *n, bool is_sick)
{
    struct sim *s = t->s;

    if (t->trouble == TROUBLE_SLOW) {
        hf_sim_node_slow(n->fake, is_sick ? SLOW_SYNC_MS : 0);
    } else if (t->trouble == TROUBLE_FROZEN) {
        (is_sick ? hf_sim_node_pause : hf_sim_node_resume)(n->fake);
        n->resume_at_ms = is_sick ? UINT64_MAX : 0;
    } else if (t->trouble == TROUBLE_CUT) {
        for (unsigned i = 0; i < s->n_all; i++) {
            hf_sim_world_block(s->world, n->number, i, is_sick && !(t->nodes >> i & 1));
            hf_sim_world_block(s->world, i, n->number, is_sick && !(t->nodes >> i & 1));
        }
    } else if (is_sick) {
        hf_sim_stop(s, n, true);
    } else {
        hf_sim_start(s, n);
    }
}

static void set_trouble(const struct trial *t, bool is_sick)
{
    hf_sim_trace(t->s, "shard %u is %s%s", t->sick, is_sick ? "" : "no longer ", trouble_names[t->trouble]);
    for (unsigned i = 0; i < t->s->n_all; i++)
        if (t->nodes >> i & 1)
            set_node(t, &t->s->nodes[i], is_sick);
}

static void on_reply(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)reply;
    if (answer != (enum answer)r->args[0])
        hf_sim_complain(s, "%s of shard %" PRIu64 " at node %u has the outcome %d instead of %d", r->bytes, r->args[1],
                        r->client->at + 1, (int)answer, (int)r->args[0]);
}

static void use_shard(const struct trial *t, uint32_t shard, enum answer expected)
{
    struct hf_sim_text texts[2] = {0};

    hf_sim_add(&texts[0], "SET %sisolated %" PRIu64, t->tags[shard], ++t->s->next_value);
    hf_sim_add(&texts[1], "GET %sisolated", t->tags[shard]);
    for (unsigned i = 0; i < 2; i++) {
        struct request *r = hf_sim_send(t->s, &t->s->visitor, texts[i].s, HF_READ_LINEARIZABLE, 0, on_reply);

        r->args[0] = expected;
        r->args[1] = shard;
    }
}

static void await_replies(const struct trial *t)
{
    struct sim *s = t->s;
    const struct client *c = &s->visitor;

    for (uint64_t end_ms = hf_sim_now_ms(s) + BOUND_MS; c->n_busy != 0 && !hf_sim_is_over(s);) {
        if (hf_sim_now_ms(s) >= end_ms)
            hf_sim_complain(s, "shard %u is %s, and a connection to node %u waits more than %u ms for shard %" PRIu64,
                            t->sick, trouble_names[t->trouble], c->at + 1, BOUND_MS, c->busy[0]->args[1]);
        hf_sim_run_for(s, TURN_MS);
    }
}

/* Connects to a node that serves clients of the other shards. */
static bool visit(const struct trial *t, struct node *n)
{
    return !hf_sim_is_over(t->s) && hf_sim_is_up(n) && n->id != 0 && n->standing == STANDING_MEMBER && !n->is_ghost &&
           (!(t->nodes >> n->number & 1) || t->trouble == TROUBLE_SLOW) && hf_sim_connect(&t->s->visitor, n);
}

static void on_early_reply(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)answer;
    (void)reply;
    if (hf_sim_now_ms(s) - r->started_ms > DOWN_MS)
        hf_sim_complain(s, "a command for a shard without a leader has waited more than %u ms", DOWN_MS);
}

static void send_early(const struct trial *t)
{
    struct sim *s = t->s;
    struct node *n = hf_sim_leader_of(s, hf_sim_shard(s, (t->sick + 1) % t->n_shards));
    struct hf_sim_text text = {0};

    hf_sim_add(&text, "SET %searly 1", t->tags[t->sick]);
    if (n && t->trouble != TROUBLE_SLOW && hf_sim_connect(&s->clients[0], n))
        hf_sim_send(s, &s->clients[0], text.s, HF_READ_LINEARIZABLE, 0, on_early_reply);
}

static void check_trouble(const struct trial *t)
{
    struct sim *s = t->s;
    uint64_t began_ms = hf_sim_now_ms(s);

    for (unsigned round = 0; hf_sim_now_ms(s) < began_ms + TROUBLE_MS && !hf_sim_is_over(s); round++) {
        for (struct node *n = s->nodes; n < s->nodes + s->n_all; n++) {
            if (!visit(t, n))
                continue;
            if (t->trouble != TROUBLE_SLOW && hf_sim_now_ms(s) >= began_ms + DOWN_MS)
                use_shard(t, t->sick, ANSWER_NONE);
            use_shard(t, (t->sick + 1 + round % (t->n_shards - 1)) % t->n_shards, ANSWER_GIVEN);
            await_replies(t);
        }
        hf_sim_run_for(s, PAUSE_MS);
    }
}

void hf_sim_check_isolation(struct sim *s)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);
    struct trial t = {.s = s, .trouble = (enum trouble)(s->seed % TROUBLES)};

    if (!map || map->n_shards < 2)
        return;
    t.n_shards = map->n_shards;
    t.sick = (uint32_t)(s->seed / TROUBLES % t.n_shards);
    find_tags(&t, map);
    choose_nodes(&t);
    hf_sim_world_rules(s->world)->cut_timeout_ms = 2 * TROUBLE_MS; /* the nodes must notice a cut themselves */
    set_trouble(&t, true);
    send_early(&t);
    check_trouble(&t);
    if (hf_sim_is_over(s))
        return;
    set_trouble(&t, false);
    t.nodes = 0;
    hf_sim_run_for(s, RETURN_MS);
    for (struct node *n = s->nodes; n < s->nodes + s->n_all; n++) {
        if (visit(&t, n))
            use_shard(&t, t.sick, ANSWER_GIVEN);
        await_replies(&t);
    }
}
