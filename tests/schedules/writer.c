/* writer.c: see writer.h. */
#include "writer.h"

#define WRITER  "hf-writer"
#define WAIT_MS 5000u

static void never_freeze(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->state.commit_interval_ms = 3600000;
    c->state.commit_log_bytes_max = 0;
    c->state.store.memory_max = 16u << 20;
    /* These defaults are far above a case: a start goes by the journal, and each lookup asks the database. */
    c->state.store.redo_rows_min = c->state.store.filter_rows_min = 0;
}

struct sim *writer_story_new(uint64_t seed)
{
    struct sim *s = story_new(seed);

    s->sizes = never_freeze;
    return s;
}

struct sim *writer_story(uint64_t seed)
{
    struct sim *s = writer_story_new(seed);

    story_begin(s, 3, 3);
    if (story_leader_now(s) != &s->nodes[1])
        story_hand_over(s, &s->nodes[1]);
    story_connect(s, 0, &s->nodes[1]);
    return s;
}

struct hf_store *store_of(const struct node *n)
{
    return hf_replica_state(n->node)->store;
}

const struct commits *commits_of(const struct node *n)
{
    return &hf_replica_state(n->node)->commits;
}

int64_t writer_query(const struct node *n, const char *sql)
{
    int64_t number = 0;

    ck_assert_int_eq(disk_query_int(store_of(n)->c.db, sql, &number), SQLITE_OK);
    return number;
}

static bool has_caught_up(struct sim *s, void *data)
{
    const struct node *n = data, *l = story_leader_now(s);

    return l && hf_state_applied_index(hf_replica_state(n->node)) >= story_member(l)->commit_index;
}

void writer_catch_up(struct sim *s, struct node *n)
{
    story_wait(s, has_caught_up, n, WAIT_MS, "node that has caught up");
}

static bool is_waiting_or_done(struct sim *s, void *data)
{
    const struct node *n = data;
    const struct commits *c = commits_of(n);

    (void)s;
    return !c->is_maintaining && (!c->is_writing || (c->is_job_out && hf_sim_node_ration_left(n->fake) == 0));
}

static bool is_writing(struct sim *s, void *data)
{
    (void)s;
    return commits_of(data)->is_writing;
}

void writer_freeze(struct sim *s, struct node *n)
{
    writer_catch_up(s, n);
    ck_assert(!commits_of(n)->is_writing);
    hf_sim_node_ration(n->fake, WRITER, 0);
    hf_state_commit(hf_replica_state(n->node));
    story_wait(s, is_writing, n, WAIT_MS, "frozen generation");
}

bool writer_step(struct sim *s, struct node *n)
{
    if (!commits_of(n)->is_writing)
        return false;
    hf_sim_node_ration(n->fake, WRITER, 1);
    story_wait(s, is_waiting_or_done, n, WAIT_MS, "step of the writer");
    return commits_of(n)->is_writing;
}

bool writer_steps(struct sim *s, struct node *n, unsigned n_steps)
{
    bool is_at_work = true;

    for (unsigned i = 0; i < n_steps && is_at_work; i++)
        is_at_work = writer_step(s, n);
    return is_at_work;
}

void writer_let_go(struct node *n)
{
    hf_sim_node_ration(n->fake, WRITER, UINT64_MAX);
}

void writer_finish(struct sim *s, struct node *n)
{
    writer_let_go(n);
    story_wait(s, is_waiting_or_done, n, WAIT_MS, "end of the writer's work");
}

void writer_write_all(struct sim *s, struct node *n)
{
    writer_finish(s, n);
    writer_catch_up(s, n);
    while (!hf_store_is_durable(store_of(n))) {
        writer_freeze(s, n);
        writer_finish(s, n);
    }
}

void writer_restart_cold(struct sim *s, struct node *n)
{
    writer_write_all(s, n);
    hf_sim_stop(s, n, false);
    story_start(s, n);
    writer_catch_up(s, n);
}

void writer_verify(struct sim *s, struct node *n)
{
    writer_write_all(s, n);
    ck_assert_msg(hf_store_digest_is_right(store_of(n)), "the database of node %u is not right", n->number + 1);
    hf_store_rest(store_of(n));
}
