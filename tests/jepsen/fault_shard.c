/* fault_shard.c: --shards. `holdfast rebalance` alternately splits a shard and moves a replica, and only moves replicas
 * once all shards exist. Each node is a machine of its own, so --without moves exactly one replica.
 *
 * The nodes wait at a crash point in each step. Meanwhile the tool is killed and started again, and then the leader of
 * shard 0 is killed. The nodes continue at that moment, so the rest of the step coincides with the election.
 *
 * hj_wait_ms calls hj_shards_advance, so that the other faults occur during all this.
 *
 * The steps are: learners catch up (also in a move), the split is logged, the fork, `finish`, and the cleanup. Every
 * third move replaces a node that is down. The faults `member` and `damage` occur between two changes, in one shard.
 *
 * Data that changes together has one hash tag, and that of `ledger` moves in the first split. The clients of `cache`
 * and `news`, and half of those of `append` and `bank`, use the cluster port; `news` uses shard channels. Those of
 * `broker` and `copy` follow Metadata and FindCoordinator, except for one request in ten, and their transactions
 * span shards. */
#include "jepsen/shards.h"

#include "base/mem.h"

#include <hiredis/hiredis.h>
#include <signal.h>
#include <string.h>

#define RERUN_MS        300    /* after a run of the tool that has failed */
#define LOOK_MS         100    /* between two listings */
#define SHORT_LOCK_MS   700    /* the remaining time of a killed tool's lock */
#define LOCK_WAIT_MS    4000   /* for the next run to take the lock, which it defers while a learner is absent */
#define STALL_MS        180000 /* of one step, without other faults; for hangs, not for slow machines */
#define COUNT_MS        10000
#define POINTS_PER_STEP 4u

enum step { LEARNERS = 0, LOGGED, FORK, FINISH, CLEANUP, STEPS };

static const struct {
    const char *name, *points[POINTS_PER_STEP];
} steps[STEPS] = {
    {"learners catch up", {"idle-admitted", "idle-joined"}},
    {"split logged", {"fork-halted"}},
    {"fork", {"fork-marked", "fork-truncated", "fork-appended", "fork-finished"}},
    {"finish", {"split-before-finish"}},
    {"cleanup", {"cleanup-searched", "cleanup-deleted"}},
};

struct hj_shards {
    struct hj_faults *f;
    struct hf_prng rng; /* its own, so that the seed still determines the other faults */
    struct hj_tool tool;
    int64_t until, due, progress;
    bool is_suspended;

    /* the current change */
    enum { NONE = 0, SPLIT, MOVE } change;
    char value[32], text[96];      /* of the tool's option; for the notes */
    struct hj_node *lost;          /* is down until its replica is replaced */
    unsigned voters, first_voters; /* of all shards; of shard 0 */
    const char *points[STEPS];
    enum step step, end;
    int64_t restarted; /* when the tool was killed in this step; 0 = not yet */

    unsigned splits, cancellations, moves, losses, kills[STEPS], move_kills;
    char doubt[160];
};

static unsigned dice(struct hj_shards *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->rng, n);
}

struct hj_shards *hj_shards_open(struct hj_faults *f, int64_t until)
{
    struct hj_shards *s = hf_calloc(1, sizeof *s);

    s->f = f;
    s->until = until;
    s->due = hj_now() + 1000 * HJ_MS; /* the first split needs data */
    hf_prng_seed(&s->rng, f->o->seed + 1);
    return s;
}

static void release_all(struct hj_shards *s)
{
    for (; s->step < s->end; s->step++)
        hj_release(s->f->cluster, s->points[s->step]);
}

void hj_shards_close(struct hj_shards *s)
{
    if (!s)
        return;
    hj_tool_kill(&s->tool);
    release_all(s);
    hf_free(s);
}

/* ---- changes ---- */

/* It would wait for its timeout at a node that is held. */
static void run_tool(struct hj_shards *s)
{
    hj_tool_start(s->f->cluster, &s->tool, s->voters & ~s->f->cluster->held,
                  s->change == SPLIT ? "--shards" : "--without", s->value);
}

/* Half of the time it is the leader of its shard. */
static struct hj_node *choose_voter(struct hj_shards *s, const struct hj_listing *l, unsigned shard)
{
    struct hj_cluster *c = s->f->cluster;
    struct hj_node *node = dice(s, 2) ? hj_shard_leader(c, shard) : NULL;

    while (!node || !(l->voters[shard] >> (node - c->nodes) & 1))
        node = &c->nodes[dice(s, c->n)];
    return node;
}

static void choose_move(struct hj_shards *s, const struct hj_listing *l)
{
    unsigned shard = dice(s, l->n_shards);
    struct hj_node *node = choose_voter(s, l, shard);

    if (s->moves % 3 == 1) {
        s->lost = node;
        hj_node_kill(s->f->cluster, node, SIGKILL);
    }
    snprintf(s->value, sizeof s->value, "%s", node->name);
    snprintf(s->text, sizeof s->text, "shard %u moves from n%u%s", shard, node->number,
             s->lost ? ", which is down" : "");
}

static bool is_complete(const struct hj_shards *s)
{
    return s->change == NONE && s->splits + 1 == s->f->o->shards && s->moves != 0 && hj_now() >= s->until;
}

static void begin_change(struct hj_shards *s)
{
    struct hj_listing l;

    if (is_complete(s) || s->is_suspended || !hj_list_shards(s->f->cluster, &l) || !l.is_settled || !l.idle)
        return;
    s->change = s->splits + 1 < s->f->o->shards && s->splits <= s->moves ? SPLIT : MOVE;
    s->voters = ((1u << s->f->cluster->n) - 1) & ~l.idle;
    s->first_voters = l.voters[0];
    s->step = LEARNERS;
    s->end = s->change == SPLIT ? STEPS : LEARNERS + 1;
    s->restarted = 0;
    s->progress = hj_now();
    for (unsigned i = 0; i < s->end; i++) {
        do
            s->points[i] = steps[i].points[dice(s, POINTS_PER_STEP)];
        while (!s->points[i]);
        hj_hold(s->f->cluster, s->points[i]);
    }
    if (s->change == SPLIT) {
        snprintf(s->value, sizeof s->value, "%u", s->splits + 2);
        snprintf(s->text, sizeof s->text, "shard %u is created", s->splits + 1);
    } else {
        choose_move(s, &l);
    }
    hj_load_note(s->f->load, HJ_NOTE_BEGIN, s->change == SPLIT ? "split" : "move", s->text);
    run_tool(s);
}

static void end_change(struct hj_shards *s)
{
    release_all(s);
    hj_load_note(s->f->load, HJ_NOTE_END, s->change == SPLIT ? "split" : "move", s->text);
    *(s->change == SPLIT ? &s->splits : &s->moves) += 1;
    if (s->lost)
        hj_node_start(s->f->cluster, s->lost);
    s->losses += s->lost != NULL;
    s->lost = NULL;
    s->change = NONE;
    s->progress = hj_now();
    s->due = hj_now() + dice(s, (unsigned)(s->f->o->quiet_s * 1000) + 1) * HJ_MS;
}

/* The lost node returns, because --without refuses a machine that the cluster has already forgotten. */
static void on_failure(struct hj_shards *s)
{
    if (s->lost && s->step == s->end)
        hj_node_start(s->f->cluster, s->lost);
    s->due = hj_now() + RERUN_MS * HJ_MS;
}

/* ---- kills ---- */

/* The new run would wait for 5 s in every step unless the old lock were shortened. `owner` may be NULL. */
static void restart_tool(struct hj_shards *s, const char *owner)
{
    const struct hj_node *leader = owner ? hj_shard_leader(s->f->cluster, 0) : NULL;
    char text[192];

    hj_tool_kill(&s->tool);
    hj_load_note(s->f->load, HJ_NOTE_POINT, "tool", "holdfast rebalance is killed and started again");
    if (leader) {
        snprintf(text, sizeof text, "HF.SHARD LOCK %s %d", owner, SHORT_LOCK_MS);
        hf_free(hj_ask_node(leader, s->f->o->password, 1000, text));
    }
    run_tool(s);
    s->restarted = hj_now();
}

static void kill_leader(struct hj_shards *s, struct hj_node *leader)
{
    struct hj_cluster *c = s->f->cluster;
    char text[128];

    snprintf(text, sizeof text, "n%u (leader) of shard 0; %s, at %s", leader->number, steps[s->step].name,
             s->points[s->step]);
    hj_load_note(s->f->load, HJ_NOTE_BEGIN, "rebalance", text);
    hj_node_kill(c, leader, SIGKILL);
    *(s->change == SPLIT ? &s->kills[s->step] : &s->move_kills) += 1;
    for (unsigned i = s->step + 1; i < s->end; i++) /* see begin_again */
        hj_hold(c, s->points[i]);
    hj_release(c, s->points[s->step++]);
    hj_sleep_until(hj_now() + dice(s, 600) * HJ_MS);
    hj_node_start(c, leader);
    hj_load_note(s->f->load, HJ_NOTE_END, "rebalance", text);
    s->restarted = 0;
    s->progress = hj_now();
}

/* Only leaders reach the cleanup. If shard 0 is the parent, its leader waits there and does not reply, so nothing can
 * be listed, and both are killed together. */
static void strike_cleanup(struct hj_shards *s, unsigned held)
{
    struct hj_cluster *c = s->f->cluster;
    struct hj_node *leader = hj_shard_leader(c, 0);

    for (unsigned i = 0; i < c->n && !leader; i++)
        if ((held & s->first_voters) >> i & 1)
            leader = &c->nodes[i];
    if (!leader || !s->tool.pid)
        return;
    restart_tool(s, NULL);
    kill_leader(s, leader);
}

/* The split was canceled. Its nodes must pass the later points before they can become learners again. */
static void begin_again(struct hj_shards *s)
{
    release_all(s);
    s->step = LEARNERS;
    s->restarted = 0;
    s->cancellations++;
    hj_hold(s->f->cluster, s->points[LEARNERS]);
}

static void strike(struct hj_shards *s)
{
    struct hj_cluster *c = s->f->cluster;
    unsigned held = hj_held(c, s->points[s->step]);
    struct hj_listing l;
    struct hj_node *leader;

    /* Another fault has killed the nodes that waited here, and their next start has not passed this point. */
    if (!held && s->step + 1 < s->end && hj_held(c, s->points[s->step + 1])) {
        hj_release(c, s->points[s->step++]);
        s->restarted = 0;
        return;
    }
    c->held = held;
    if (held && s->step == CLEANUP)
        strike_cleanup(s, held);
    if (!held || s->step >= CLEANUP || !hj_list_shards(c, &l))
        return;
    if (!l.is_splitting && s->step != LEARNERS) {
        begin_again(s);
    } else if (!s->restarted) {
        if (s->tool.pid)
            restart_tool(s, hj_tool_has_lock(&s->tool, &l) ? l.owner : NULL);
    } else if (hj_tool_has_lock(&s->tool, &l) || hj_now() > s->restarted + LOCK_WAIT_MS * HJ_MS) {
        leader = hj_shard_leader(c, 0);
        if (leader)
            kill_leader(s, leader);
    }
}

void hj_shards_advance(struct hj_shards *s)
{
    bool was_running = s->tool.pid != 0;

    if (hj_now() < s->due || hj_interrupted)
        return;
    s->due = hj_now() + LOOK_MS * HJ_MS;
    if (s->change == NONE)
        begin_change(s);
    else if (hj_tool_has_succeeded(s->f->cluster, &s->tool))
        end_change(s);
    else if (was_running && !s->tool.pid)
        on_failure(s);
    else if (!s->tool.pid)
        run_tool(s);
    else if (s->step < s->end)
        strike(s);
    s->f->cluster->held = 0;
    if (s->f->cluster->splits_max <= s->splits) /* a split cannot finish while its learners wait */
        s->f->cluster->splits_max = s->splits + (s->change == SPLIT && s->step != LEARNERS);
}

/* ---- between changes, and at the end ---- */

static bool is_as_requested(const struct hj_cluster *c, const struct hj_listing *l)
{
    unsigned nodes = l->idle;

    for (unsigned k = 0; k < l->n_shards; k++) {
        if ((unsigned)__builtin_popcount(l->voters[k]) != c->o->nodes)
            return false;
        nodes |= l->voters[k];
    }
    return l->is_settled && nodes == (1u << c->n) - 1;
}

/* Returns the number of shards, or 0 after a stall. */
static unsigned settle(struct hj_shards *s)
{
    struct hj_cluster *c = s->f->cluster;
    struct hj_listing l = {0};
    bool is_settled = false;

    s->progress = hj_now();
    while (!hj_interrupted) {
        bool is_idle = s->is_suspended ? s->change == NONE : is_complete(s);

        is_settled = is_idle && hj_list_shards(c, &l) && is_as_requested(c, &l) && l.n_shards == s->splits + 1;
        if (is_settled)
            break;
        if (hj_now() > s->progress + STALL_MS * HJ_MS) {
            hf_buf_printf(&c->troubles, "no progress for %d s %s: %s\n", STALL_MS / 1000,
                          s->change == NONE ? "in settling the shards after this change" : "in this change", s->text);
            hj_tool_quote(c, HJ_REBALANCE_LOG);
            hj_tool_kill(&s->tool);
            release_all(s);
            break;
        }
        hj_wait_ms(s->f, 20);
    }
    for (unsigned i = 0; i < c->n; i++) {
        c->nodes[i].shard = HJ_NO_SHARD;
        for (unsigned k = 0; k < l.n_shards; k++)
            if (l.voters[k] >> i & 1)
                c->nodes[i].shard = k;
    }
    return is_settled ? l.n_shards : 0;
}

bool hj_shards_suspend(struct hj_shards *s)
{
    unsigned n;

    s->is_suspended = true;
    n = settle(s);
    if (n != 0)
        s->f->cluster->shard %= n;
    return n != 0;
}

/* Otherwise the next fault could suspend the changes again before one has begun. */
void hj_shards_resume(struct hj_shards *s)
{
    if (!s->is_suspended)
        return;
    s->is_suspended = false;
    s->due = 0;
    hj_shards_advance(s);
}

void hj_shards_finish(struct hj_shards *s)
{
    s->until = 0;
    (void)settle(s);
}

/* DBSIZE also counts the keys that a cleanup has missed, and KEYS does not. Keys may expire between the two. */
void hj_shards_judge(struct hj_cluster *c)
{
    int64_t until = hj_now() + (int64_t)(c->o->recover_s * 1e9);
    long long stored = -1, owned = -1;

    do {
        const struct hj_node *leader = hj_shard_leader(c, 0);
        redisReply *size = leader ? hj_node_reply(leader, c->o->password, COUNT_MS, "DBSIZE") : NULL;
        redisReply *keys = size ? hj_node_reply(leader, c->o->password, COUNT_MS, "KEYS *") : NULL;

        if (keys && keys->type == REDIS_REPLY_ARRAY && size->type == REDIS_REPLY_INTEGER) {
            stored = size->integer;
            owned = (long long)keys->elements;
        }
        freeReplyObject(size);
        freeReplyObject(keys);
        if (stored >= 0 && stored == owned)
            return;
    } while (hj_now() < until && hj_sleep_until(hj_now() + LOOK_MS * HJ_MS));
    if (stored < 0)
        hf_buf_printf(&c->troubles, "the keys of all shards cannot be counted\n");
    else
        hf_buf_printf(&c->troubles, "after the cleanup, the shards store %lld keys but own %lld\n", stored, owned);
}

/* A new term follows each kill of the leader. */
unsigned hj_shards_elections(const struct hj_shards *s, const char *fault)
{
    unsigned kills = s->move_kills;

    for (unsigned i = 0; i < STEPS; i++)
        kills += s->kills[i];
    if (strcmp(fault, "rebalance") == 0)
        return kills;
    return strcmp(fault, "split") == 0 ? s->kills[LEARNERS] : strcmp(fault, "move") == 0 ? s->move_kills : 0;
}

void hj_shards_describe(const struct hj_shards *s, struct hf_buf *out)
{
    hf_buf_printf(out, "; %u splits, %u moves (%u from a node that was down), %u runs of the tool (%u failed)",
                  s->splits, s->moves, s->losses, s->tool.runs, s->tool.failures);
    if (s->cancellations)
        hf_buf_printf(out, ", %u splits canceled", s->cancellations);
    hf_buf_printf(out, "; the tool and the leader of shard 0 were killed in:");
    for (unsigned i = 0; i < STEPS; i++)
        hf_buf_printf(out, " %s %u,", steps[i].name, s->kills[i]);
    hf_buf_printf(out, " move %u", s->move_kills);
}

const char *hj_shards_doubt(struct hj_shards *s)
{
    for (unsigned i = 0; i < STEPS; i++) {
        if (s->kills[i] != 0)
            continue;
        snprintf(s->doubt, sizeof s->doubt, "nothing was killed in the step \"%s\"%s", steps[i].name,
                 i == LEARNERS ? "; the server must be built with crash_points" : "");
        return s->doubt;
    }
    return NULL;
}
