/* group.c: see group.h. */
#include "group.h"

#include <stdlib.h>

/* ---- what members say --------------------------------------------------------------------------------- */

static void check_hash(struct member *m)
{
    struct group *g = m->group;
    uint64_t index = m->state.index;

    if (index > g->delivered)
        g->delivered = index;
    if (index >= HASHES_MAX)
        return;
    ck_assert_msg(g->hashes[index] == 0 || g->hashes[index] == m->state.hash,
                  "entry %" PRIu64 " is another one at member %u", index, m->number + 1);
    g->hashes[index] = m->state.hash;
}

static bool on_commit(void *data, struct hf_log_entry *e)
{
    struct member *m = data;
    bool goes_on;

    ck_assert_uint_eq(e->index, m->state.index + 1);
    if (e->type == HF_ENTRY_COMMAND && e->len >= sizeof(uint64_t))
        memcpy(&place_of(m)->last_value, e->data, sizeof(uint64_t));
    goes_on = member_on_commit(m, e);
    check_hash(m);
    return goes_on;
}

static void on_failed(void *data, int err, const char *why)
{
    struct member *m = data;

    member_on_failed(m, err, why);
    ck_assert_msg(m->group->may_fail, "member %u failed: %s", m->number + 1, m->why);
    ck_assert_int_lt(err, 0);
    ck_assert_str_ne(why, "");
    hf_sim_node_halt(m->fake);
}

static void on_behind(void *data, uint64_t member, uint64_t at_least)
{
    struct member *from = data;
    struct group *g = from->group;

    place_of(from)->behind = member;
    place_of(from)->at_least = at_least;
    if (g->holds_copies || from->state.index < at_least)
        return;
    for (unsigned i = 0; i < GROUP_MAX; i++)
        if (g->m[i].c && !g->m[i].has_failed && id_of(&g->m[i]) == member)
            member_pass_copy(from, &g->m[i]);
}

static void on_caught_up(void *data, uint64_t member)
{
    struct member *m = data;

    if (member == 0 || member == place_of(m)->behind)
        place_of(m)->behind = 0;
    hf_consensus_pin(m->c, 0);
}

static int64_t log_clock_ms(void *data)
{
    return place_of(data)->log_clock_ms;
}

/* ---- a member ----------------------------------------------------------------------------------------- */

struct place *place_of(const struct member *m)
{
    return &m->group->places[m->number];
}

uint64_t id_of(const struct member *m)
{
    return m->c ? member_id(m) : m->number + 1;
}

uint64_t count_of(struct member *m, const char *counter)
{
    return hf_counter_get(hf_stats_counter(m->stats, counter, NULL, ""));
}

int open_member(struct group *g, unsigned i, const char *join, const char *replaces)
{
    struct member *m = &g->m[i];
    struct place *p = &g->places[i];
    struct hf_consensus_events events;
    struct hf_consensus_config config = g->config;
    char name[16], listed[128] = "";
    size_t used = 0;
    int rc;

    for (unsigned k = 0; k < g->n; k++)
        used += (size_t)snprintf(listed + used, sizeof listed - used, "%s%u=n%u:1", k ? "," : "", k + 1, k + 1);
    snprintf(name, sizeof name, "node-%c", 'a' + (int)i);
    config.node_id = join ? 0 : i + 1;
    config.members = join ? "" : g->listed ? g->listed : listed;
    config.name = join ? name : "";
    config.join = join;
    config.join_as_learner = p->is_learner;
    config.replaces = replaces;
    config.peer_address = p->peer_address;
    config.listen_address = p->listen;
    config.seed = 100 * i + ++g->starts;
    p->behind = p->at_least = 0;
    if (!m->fake)
        member_switch_on(m, g->w);
    events = member_events(m);
    events.on_commit = on_commit;
    events.on_behind = on_behind;
    events.on_caught_up = on_caught_up;
    events.on_failed = on_failed;
    events.log_clock_ms = log_clock_ms;
    rc = member_start(m, &config, &events);
    if (rc < 0 && g->may_fail) {
        m->has_failed = true;
    } else if (rc < 0) {
        hf_members_close(m->c);
        m->c = NULL;
    } else if (!g->is_new) {
        hf_members_set_level(m->c, HF_LEVEL_MAX);
    }
    return rc;
}

void start(struct group *g, unsigned i, const char *join)
{
    int rc = open_member(g, i, join, "");

    ck_assert_msg(rc == 0, "member %u does not start: %s", i + 1, g->m[i].why);
}

void stop(struct group *g, unsigned i, bool is_crash)
{
    struct member *m = &g->m[i];

    if (!is_crash && g->saves_at_stop && m->c)
        (void)member_save_state(m);
    member_stop(m, is_crash ? MEMBER_CRASHED : m->has_failed ? MEMBER_ENDED : MEMBER_CLOSED);
}

void end_process(struct group *g, unsigned i)
{
    member_stop(&g->m[i], MEMBER_ENDED);
}

void wipe(struct group *g, unsigned i)
{
    stop(g, i, true);
    hf_sim_disk_free(g->m[i].disk);
    g->m[i].disk = NULL;
}

void crash(struct group *g, unsigned i)
{
    stop(g, i, true);
    start(g, i, NULL);
}

/* ---- a cluster ---------------------------------------------------------------------------------------- */

void group_new(struct group *g, unsigned n, uint64_t seed)
{
    memset(g, 0, sizeof *g);
    hf_log_silence(getenv("HF_TEST_LOG") == NULL);
    g->w = hf_sim_world_new(seed);
    g->n = n;
    g->holds_copies = g->holds_commits = true;
    g->config = (struct hf_consensus_config){.cluster_id = "",
                                             .election_timeout_ms = 600,
                                             .heartbeat_ms = 100,
                                             .message_bytes_max = 8u << 20,
                                             .journal_segment_bytes = 16u << 10,
                                             .journal_tail_bytes = 4096,
                                             .journal_retain_bytes = 16u << 10,
                                             .journal_max_bytes = 4u << 20,
                                             .snapshot_journal_bytes = 16u << 10};
    for (unsigned i = 0; i < GROUP_MAX; i++) {
        g->m[i].group = g;
        g->m[i].number = i;
        g->m[i].on_installed = check_hash;
    }
}

void group_start(struct group *g)
{
    for (unsigned i = 0; i < g->n; i++)
        start(g, i, NULL);
}

struct member *group_open(struct group *g, unsigned n, uint32_t lease_ms, uint32_t election_timeout_ms, uint64_t seed)
{
    struct member *l;

    group_new(g, n, seed);
    g->config.lease_ms = lease_ms;
    g->config.election_timeout_ms = election_timeout_ms;
    g->config.heartbeat_ms = election_timeout_ms / 6;
    group_start(g);
    l = ready_leader(g, NULL, 10000);
    run(g, 1500); /* levels are known, everybody has quiet behind it */
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    return l;
}

void use_small_journals(struct group *g)
{
    g->config.journal_max_bytes = 32u << 10;
    g->config.journal_pin_bytes = 1u << 20;
    g->config.snapshot_journal_bytes = 8u << 10;
}

void members_open(struct group *g, uint64_t seed)
{
    group_new(g, LISTED, seed);
    use_small_journals(g);
    g->config.endpoints = (struct hf_endpoints){1, {{HF_PROTOCOL_REDIS, "0.0.0.0:9"}}};
    g->holds_copies = g->holds_commits = false;
    group_start(g);
}

void group_close(struct group *g)
{
    for (unsigned i = 0; i < GROUP_MAX; i++) {
        stop(g, i, false);
        hf_sim_disk_free(g->m[i].disk);
    }
    hf_sim_world_free(g->w);
}

/* ---- what happens ------------------------------------------------------------------------------------- */

static void commit_states(struct group *g)
{
    for (unsigned i = 0; i < GROUP_MAX; i++)
        if (g->m[i].c && !g->m[i].has_failed && member_save_state(&g->m[i]))
            member_tell_durable(&g->m[i]);
}

void run(struct group *g, uint64_t ms)
{
    uint64_t now = hf_sim_world_now_ms(g->w), until = now + ms;

    for (; now < until && !g->holds_commits; now = hf_sim_world_now_ms(g->w)) {
        hf_sim_world_run_until(g->w, until - now < 10 ? until : now + 10);
        if (hf_sim_world_now_ms(g->w) < g->committed_ms + COMMITS)
            continue;
        g->committed_ms = hf_sim_world_now_ms(g->w);
        commit_states(g);
    }
    hf_sim_world_run_until(g->w, until);
}

static struct member *find_leader(struct group *g, uint64_t within_ms)
{
    struct member *found = NULL;

    for (uint64_t t = 0; t < within_ms && !found; t += 10) {
        if (t > 0)
            run(g, 10);
        for (unsigned i = 0; i < GROUP_MAX; i++)
            if (g->m[i].c && hf_consensus_role(g->m[i].c) == HF_ROLE_LEADER &&
                (!found || hf_consensus_term(found->c) < hf_consensus_term(g->m[i].c)))
                found = &g->m[i];
    }
    return found;
}

struct member *leader(struct group *g, uint64_t within_ms)
{
    struct member *l = find_leader(g, within_ms);

    ck_assert_msg(l != NULL, "nobody leads");
    return l;
}

struct member *ready_leader(struct group *g, const struct member *but, uint64_t within_ms)
{
    for (uint64_t t = 0; t <= within_ms; t++) {
        for (unsigned i = 0; i < GROUP_MAX; i++) {
            struct member *m = &g->m[i];

            if (m != but && m->c && hf_consensus_role(m->c) == HF_ROLE_LEADER && m->c->own_term_index != 0 &&
                m->state.index >= m->c->own_term_index)
                return m;
        }
        run(g, 1);
    }
    ck_abort_msg("no leader");
    return NULL;
}

void make_leader(struct group *g, unsigned i)
{
    for (unsigned k = 0; k < 5; k++) {
        struct member *l = leader(g, 5000);

        if (l->number == i)
            return;
        hf_consensus_transfer(l->c, id_of(&g->m[i]), 1000, NULL, NULL);
        run(g, 1500);
    }
    ck_abort_msg("member %u does not lead", i + 1);
}

uint64_t submit(struct member *m, uint8_t fill, uint32_t len)
{
    struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, len);
    uint64_t index, term;

    memset(e->data, fill, len);
    if (hf_consensus_submit(m->c, e, &index, &term) == 0)
        return index;
    hf_log_entry_unref(e);
    return 0;
}

uint64_t must_submit(struct member *m)
{
    uint64_t index = submit(m, 0, 32);

    ck_assert_uint_ne(index, 0);
    return index;
}

void write_some(struct group *g, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        submit(leader(g, 5000), (uint8_t)i, 100);
        if (i % 8 == 7)
            run(g, 5);
    }
    run(g, 50);
}

void cut(struct group *g, unsigned a, unsigned b)
{
    hf_sim_world_block(g->w, a, b, true);
    hf_sim_world_block(g->w, b, a, true);
}

void cut_off(struct group *g, unsigned who, unsigned but)
{
    for (unsigned i = 0; i < GROUP_MAX; i++)
        if (i != who && i != but)
            cut(g, who, i);
}

void hand_in(struct member *to, uint64_t from, const struct raft_message *m)
{
    struct hf_buf buf = {0};

    hf_codec_put_message(&buf, m);
    hf_consensus_dispatch(to->c, from, (uint8_t)m->type, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

static void on_gate(struct hf_gate *gate, int rc)
{
    struct gate *w = (struct gate *)(void *)gate;
    struct group *g = gate->data;

    ck_assert(!w->is_done);
    w->rc = rc;
    w->order = ++g->n_gates;
    w->is_done = true;
}

void open_gate(struct member *m, struct gate *w)
{
    memset(w, 0, sizeof *w);
    w->gate.data = m->group;
    w->gate.cb = on_gate;
    w->is_open = true;
    hf_consensus_gate(m->c, &w->gate);
    ck_assert(!w->is_done);
}

void read_for(struct group *g, struct member *m, uint64_t ms)
{
    struct gate *w = m ? &place_of(m)->reader : NULL;

    for (uint64_t i = 0; i < ms; i++) {
        if (w && (!w->is_open || w->is_done))
            open_gate(m, w);
        run(g, 1);
        check_leases(g);
    }
}

/* ---- changes of the members --------------------------------------------------------------------------- */

void configure(struct member *leader, const char *voters, const char *learners)
{
    struct raft_configuration conf;
    struct raft_buffer buf;
    struct hf_log_entry *e;
    uint64_t index, term;

    raft_configuration_init(&conf);
    for (unsigned i = 0; i < GROUP_MAX; i++) {
        struct hf_member member = {.id = i + 1};
        char text[HF_MEMBER_TEXT_BYTES];
        bool is_voter = strchr(voters, (int)('1' + i)) != NULL;

        if (!is_voter && !strchr(learners, (int)('1' + i)))
            continue;
        snprintf(member.address, sizeof member.address, "n%u:1", i + 1);
        if (leader->group->m[i].c)
            member.store_id = leader->group->m[i].c->identity.store_id;
        hf_member_format(&member, text, sizeof text);
        ck_assert_int_eq(raft_configuration_add(&conf, i + 1, text, is_voter ? RAFT_VOTER : RAFT_STANDBY), 0);
    }
    ck_assert_int_eq(raft_configuration_encode(&conf, &buf), 0);
    raft_configuration_close(&conf);
    e = hf_log_entry_new(HF_ENTRY_CONFIGURATION, 0, 0, (uint32_t)buf.len);
    memcpy(e->data, buf.base, buf.len);
    raft_free(buf.base);
    ck_assert_int_eq(hf_consensus_submit_entry(leader->c, e, &index, &term), 0);
}

static void on_answer(struct hf_member_request *req, int rc, const char *text)
{
    struct asked *a = req->data;

    a->rc = rc;
    a->is_done = true;
    snprintf(a->text, sizeof a->text, "%s", text);
}

void begin_change(struct member *by, int op, const char *node, const char *other, struct asked *a)
{
    memset(a, 0, sizeof *a);
    a->req = (struct hf_member_request){.data = a, .cb = on_answer, .op = op, .timeout_ms = 5000};
    snprintf(a->req.node, sizeof a->req.node, "%s", node);
    snprintf(a->req.other, sizeof a->req.other, "%s", other);
    hf_members_operate(by->c, &a->req);
}

int ask(struct group *g, unsigned by, int op, const char *node, const char *other, struct asked *a)
{
    begin_change(&g->m[by], op, node, other, a);
    ck_assert(!a->is_done);
    for (uint64_t t = 0; t < 30000 && !a->is_done; t += 10)
        run(g, 10);
    ck_assert_msg(a->is_done, "no answer");
    return a->rc;
}

const struct hf_consensus_member *status_of(struct member *m, uint64_t id, struct hf_consensus_status *st)
{
    hf_consensus_status(m->c, st);
    for (uint32_t i = 0; i < st->n_members; i++)
        if (st->members[i].id == id)
            return &st->members[i];
    return NULL;
}

const char *role_of(struct member *m, uint64_t id)
{
    struct hf_consensus_status st;
    const struct hf_consensus_member *found = status_of(m, id, &st);

    return found ? found->role : "none";
}

bool has_role(struct group *g, uint64_t id, const char *role)
{
    struct member *l = find_leader(g, 5000);

    return l && strcmp(role_of(l, id), role) == 0;
}

bool wait_role(struct group *g, uint64_t id, const char *role, uint64_t within_ms)
{
    for (uint64_t t = 0; t < within_ms; t += 50) {
        if (has_role(g, id, role))
            return true;
        run(g, 50);
    }
    return false;
}

/* ---- what must hold ----------------------------------------------------------------------------------- */

void check_equal(struct group *g)
{
    struct member *first = NULL;

    run(g, 4000);
    for (unsigned i = 0; i < GROUP_MAX; i++) {
        struct member *m = &g->m[i];

        if (!m->c || m->is_removed)
            continue;
        ck_assert_msg(!m->has_failed, "member %u: %s", i + 1, m->why);
        if (!first)
            first = m;
        ck_assert_uint_eq(m->state.index, first->state.index);
        ck_assert_uint_eq(m->state.hash, first->state.hash);
    }
}

static bool is_bound(struct group *g, uint64_t id)
{
    const struct member *m = &g->m[id - 1];

    /* Who is down is quiet after its start. */
    return !m->c || hf_consensus_now(m->c) < hf_consensus_bound_until_ms(m->c);
}

void check_leases(struct group *g)
{
    for (unsigned i = 0; i < GROUP_MAX; i++) {
        struct hf_consensus *c = g->m[i].c;
        unsigned n = 0, bound = 0;

        if (!c || !hf_consensus_has_lease(c))
            continue;
        for (unsigned k = 0; k < GROUP_MAX; k++)
            ck_assert_msg(!g->m[k].c || hf_consensus_role(g->m[k].c) != HF_ROLE_LEADER ||
                              hf_consensus_term(g->m[k].c) <= hf_consensus_term(c),
                          "node %u leads although node %u has a lease", k + 1, i + 1);
        for (unsigned k = 0; k < c->raft.configuration.n; k++) {
            const struct raft_server *s = &c->raft.configuration.servers[k];

            if (s->role != RAFT_VOTER)
                continue;
            n++;
            bound += s->id == i + 1 || is_bound(g, s->id);
        }
        ck_assert_msg(bound > n / 2, "node %u has a lease, and %u of %u voters are bound", i + 1, bound, n);
    }
}
