/* consensus.c: property tests of src/raft/consensus on random schedules, with one 64-bit seed per round. Members run
 * without SQLite and clients, so a seed takes a few ms and reaches event orders that complete nodes would need days
 * for. The state is a running hash in a small file; a copy of it arrives immediately or never. The properties:
 *
 * - All members deliver the same entry at an index, and a delivered entry is never lost.
 * - A term has one leader.
 * - A read index, on any member, covers everything that any member had delivered when it was requested.
 * - No member leads a later term while another holds a read lease.
 * - A member that learns of its removal is not in the newest committed configuration.
 * - A member fails only because of its disk, and can always restart.
 * - After all faults have ended, all members have all entries.
 *
 * Usage: property_consensus [first seed] [number of seeds] [trace]. A failure reports its seed. */
#include "member.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define N             7
#define INDEXES_MAX   200000u
#define IN_FLIGHT_MAX 8u
#define GONE_MAX      16u
#define TERMS_MAX     20000u
#define CHAOS_MS      15000u
#define SETTLE_MS     90000u

struct reader {
    struct hf_read_index index;
    uint64_t floor;
    bool is_busy;
};

struct asked {
    struct hf_member_request req;
    bool is_busy;
};

/* Where members live, one after the other. */
struct place {
    unsigned life, starts;
    bool is_member, is_joiner, may_fail;
    uint64_t back_at_ms;
    struct reader reader;
    struct asked asked;
};

struct late {
    struct late *next;
    struct hf_link *link;
    uint64_t at_ms;
    uint8_t type;
    bool is_urgent;
    struct hf_buf bytes;
};

/* One round. */
static struct {
    uint64_t seed;
    struct hf_sim_world *w;
    struct hf_prng prng;
    struct member m[N];
    struct place places[N];
    unsigned n; /* that form the cluster */
    bool is_traced, is_calm, has_changes;
    uint32_t lease_ms, election_timeout_ms;
    unsigned rate;                   /* of faults, per 10000 ms */
    unsigned lost, doubled, delayed; /* messages, of 1000 */
    unsigned change_rate;            /* of members: a request in so many turns */
    unsigned commit_rate;            /* of states: one of so many turns */
    uint64_t late_ms;                /* at most */
    struct late *late;
    /* what must hold */
    uint64_t hashes[INDEXES_MAX], last; /* of the state at each index; the greatest that anybody delivered */
    uint64_t leaders[TERMS_MAX];
    uint64_t gone[GONE_MAX]; /* ids whose data directories are gone */
    unsigned n_gone;
    struct member_state newest; /* of the last configuration that was delivered */
} all;

static void trace(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

static void trace(const char *fmt, ...)
{
    va_list ap;

    if (!all.is_traced)
        return;
    printf("%8" PRIu64 " ", hf_sim_world_now_ms(all.w));
    va_start(ap, fmt);
    vprintf(fmt, ap);
    va_end(ap);
    printf("\n");
}

/* What members log goes into the trace. */
void __wrap_hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                         const char *fmt, ...) __attribute__((format(printf, 5, 6)));

void __wrap_hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                         const char *fmt, ...)
{
    char fields[1024];
    va_list ap;

    (void)site;
    if (!all.is_traced || level < HF_LOG_INFO_LEVEL)
        return;
    va_start(ap, fmt);
    vsnprintf(fields, sizeof fields, fmt, ap);
    va_end(ap);
    trace("  %s: %s %s", module, event, fields);
}

static void trace_members(void)
{
    for (unsigned i = 0; i < N; i++) {
        struct member *m = &all.m[i];
        struct hf_consensus_status st;

        if (!m->c)
            continue;
        hf_consensus_status(m->c, &st);
        trace("member %u: id %" PRIu64 " role %d term %" PRIu64 " log %" PRIu64 "-%" PRIu64 " commit %" PRIu64
              " delivered %" PRIu64 " voters %s journal %" PRIu64 " of %" PRIu64 " installing %d %s",
              i + 1, st.node_id, (int)st.role, st.term, st.first_index, st.last_index, st.commit_index,
              st.delivered_index, st.voters, st.journal_bytes, st.journal_bytes_max, st.is_installing, st.problem);
    }
}

static void require(bool holds, const char *law, const struct member *m)
{
    if (holds)
        return;
    printf("seed %" PRIu64 " at %" PRIu64 " ms: member %u: %s %s\n", all.seed, hf_sim_world_now_ms(all.w),
           m ? m->number + 1 : 0, law, m && m->has_failed ? m->why : "");
    trace_members();
    fflush(stdout);
    exit(EXIT_FAILURE);
}

static struct place *place_of(const struct member *m)
{
    return &all.places[m->number];
}

static uint64_t draw(uint64_t below)
{
    return hf_prng_below(&all.prng, below);
}

/* ---- messages ----------------------------------------------------------------------------------------- */

int __real_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n);
int __wrap_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n);
void __real_hf_link_free(struct hf_link *link);
void __wrap_hf_link_free(struct hf_link *link);

/* Levels, removals and requests about members are said once; all else is said again. */
static bool is_repeated(uint8_t type)
{
    return (type >= HF_MSG_APPEND_ENTRIES && type <= HF_MSG_TIMEOUT_NOW) || type == HF_MSG_PING ||
           type == HF_MSG_PONG || type == HF_MSG_STATUS || type == HF_MSG_READ_INDEX || type == HF_MSG_READ_INDEXED;
}

static void keep_for_later(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    struct late *l = hf_calloc(1, sizeof *l);

    l->link = link;
    l->type = type;
    l->is_urgent = urgent;
    l->at_ms = hf_sim_world_now_ms(all.w) + 1 + draw(all.late_ms);
    for (size_t i = 0; i < n; i++)
        hf_buf_put(&l->bytes, parts[i].ptr, parts[i].len);
    l->next = all.late;
    all.late = l;
}

int __wrap_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    uint64_t dice = draw(1000);

    if (all.is_calm || hf_link_channel(link) != HF_CHANNEL_RAFT || !is_repeated(type))
        return __real_hf_link_send(link, type, urgent, parts, n);
    if (dice < all.lost)
        return 0;
    if (dice < all.lost + all.delayed + all.doubled)
        keep_for_later(link, type, urgent, parts, n);
    return dice < all.lost + all.delayed ? 0 : __real_hf_link_send(link, type, urgent, parts, n);
}

/* Those that are due; NULL = of all links, is_lost: those of this one, which is gone. */
static void let_go(const struct hf_link *link, bool is_lost)
{
    struct late **at = &all.late;

    while (*at) {
        struct late *l = *at;
        struct hf_slice bytes = hf_buf_slice(&l->bytes);

        if (is_lost ? link && l->link != link : l->at_ms > hf_sim_world_now_ms(all.w)) {
            at = &l->next;
            continue;
        }
        *at = l->next;
        if (!is_lost)
            (void)!__real_hf_link_send(l->link, l->type, l->is_urgent, &bytes, 1);
        hf_buf_free(&l->bytes);
        hf_free(l);
    }
}

void __wrap_hf_link_free(struct hf_link *link)
{
    let_go(link, true);
    __real_hf_link_free(link);
}

/* ---- a member's state --------------------------------------------------------------------------------- */

static void check_hash(struct member *m)
{
    uint64_t index = m->state.index;

    require(index < INDEXES_MAX, "the log is longer than this test", m);
    require(all.hashes[index] == 0 || all.hashes[index] == m->state.hash, "delivered another entry than others", m);
    all.hashes[index] = m->state.hash;
    if (index > all.last)
        all.last = index;
}

static bool on_commit(void *data, struct hf_log_entry *e)
{
    struct member *m = data;
    require(e->index == m->state.index + 1, "delivered out of order", m);
    (void)member_on_commit(m, e);
    if (e->type == HF_ENTRY_CONFIGURATION && e->index > all.newest.configuration_index)
        all.newest = m->state;
    check_hash(m);
    return true;
}

static void commit_state(struct member *m)
{
    if (member_save_state(m))
        member_tell_durable(m);
}

/* ---- copies ------------------------------------------------------------------------------------------- */

static struct member *find(uint64_t id)
{
    for (unsigned i = 0; i < N; i++)
        if (all.m[i].c && !all.m[i].has_failed && member_id(&all.m[i]) == id)
            return &all.m[i];
    return NULL;
}

/* It reaches the member at once, or not now; and with it, or later, the word to install it. */
static void on_behind(void *data, uint64_t member, uint64_t at_least)
{
    struct member *from = data, *to = find(member);

    if (to && !to->is_paused && from->state.index >= at_least && (all.is_calm || draw(3) != 0))
        member_pass_copy(from, to);
}

static void on_installed(struct member *m)
{
    check_hash(m);
    trace("member %u has a copy of index %" PRIu64, m->number + 1, m->state.index);
}

/* ---- what members say --------------------------------------------------------------------------------- */

static void on_role(void *data, enum hf_role role, uint64_t term, uint64_t leader_id)
{
    struct member *m = data;
    uint64_t self = m->number + 1 + N * (uint64_t)place_of(m)->life;

    (void)leader_id;
    if (role != HF_ROLE_LEADER)
        return;
    require(term < TERMS_MAX, "more terms than this test knows", m);
    require(all.leaders[term] == 0 || all.leaders[term] == self, "leads in a term that has a leader", m);
    all.leaders[term] = self;
    trace("member %u leads in term %" PRIu64, m->number + 1, term);
}

static void on_failed(void *data, int err, const char *why)
{
    struct member *m = data;

    m->has_failed = true;
    snprintf(m->why, sizeof m->why, "%s (%d)", why, err);
    trace("member %u fails: %s", m->number + 1, why);
    require(place_of(m)->may_fail && (err == HF_E_IO || err == HF_E_NOSPC), "failed:", m);
}

static void on_removed(void *data, const char *why)
{
    struct member *m = data;
    const struct raft *r = &m->c->raft;
    struct raft_configuration conf;
    const struct raft_configuration *newest = &conf;
    struct raft_buffer buf = {raft_malloc(all.newest.configuration_len), all.newest.configuration_len};

    memcpy(buf.base, all.newest.configuration, buf.len);
    require(raft_configuration_decode(&buf, &conf) == 0, "a configuration does not decode", m);
    /* It may be the first to deliver its removal: it hears of that before on_commit does. */
    if (r->configuration_committed_index > all.newest.configuration_index)
        newest = &r->configuration_committed;
    for (unsigned i = 0; i < newest->n; i++)
        require(newest->servers[i].id != member_id(m) || newest->servers[i].role == RAFT_SPARE,
                "hears that it was removed", m);
    raft_configuration_close(&conf);
    raft_free(buf.base);
    m->is_removed = true;
    trace("member %u is removed: %s", m->number + 1, why);
}

/* ---- life --------------------------------------------------------------------------------------------- */

/* Whoever may ever live there: those who are members now may be gone when it is let in. */
static void list_others(const struct member *m, char *out, size_t size)
{
    size_t used = 0;

    for (unsigned i = 0; i < N; i++)
        if (&all.m[i] != m && used < size)
            used += (size_t)snprintf(out + used, size - used, "%sn%u:1", used ? "," : "", i + 1);
}

static void start(struct member *m)
{
    struct hf_consensus_events events = member_events(m);
    char name[32], members[128] = "", join[128] = "";
    struct hf_consensus_config config = {.node_id = place_of(m)->is_joiner ? 0 : m->number + 1,
                                         .members = members,
                                         .cluster_id = "",
                                         .join = join,
                                         .name = place_of(m)->is_joiner ? name : "",
                                         .join_as_learner = place_of(m)->is_joiner && place_of(m)->life % 4 == 3,
                                         .election_timeout_ms = all.election_timeout_ms,
                                         .heartbeat_ms = all.election_timeout_ms / 6,
                                         .lease_ms = all.lease_ms,
                                         .message_bytes_max = 8u << 20,
                                         .journal_segment_bytes = 16u << 10,
                                         .journal_tail_bytes = 4096,
                                         .journal_retain_bytes = 16u << 10,
                                         .journal_max_bytes = 32u << 10,
                                         .journal_pin_bytes = 1u << 20,
                                         .snapshot_journal_bytes = 8u << 10};
    size_t used = 0;
    int rc;

    for (unsigned i = 0; i < all.n && !place_of(m)->is_joiner; i++)
        used += (size_t)snprintf(members + used, sizeof members - used, "%s%u=n%u:1", i ? "," : "", i + 1, i + 1);
    if (place_of(m)->is_joiner)
        list_others(m, join, sizeof join);
    member_switch_on(m, all.w);
    hf_sim_node_set_drift(m->fake, (int32_t)draw(3) * 50000 - 50000);
    place_of(m)->may_fail = false;
    config.seed = all.seed * 1000 + 100 * m->number + ++place_of(m)->starts;
    snprintf(name, sizeof name, "n%u-%u", m->number + 1, place_of(m)->life);
    trace("start member %u", m->number + 1);
    events.on_commit = on_commit;
    events.on_role = on_role;
    events.on_behind = on_behind;
    events.on_removed = on_removed;
    events.on_failed = on_failed;
    rc = member_start(m, &config, &events);
    if (rc == HF_E_FOREIGN && strstr(m->why, "was removed")) { /* it wrote that down, and could not say so */
        m->is_removed = true;
        return;
    }
    m->has_failed = rc < 0;
    require(rc == 0, "does not start:", m);
    hf_members_set_level(m->c, HF_LEVEL_MAX);
    if (m->state.index > 0)
        member_tell_durable(m);
}

static void stop(struct member *m, enum member_end how)
{
    if (!m->fake)
        return;
    trace("stop member %u (%d)", m->number + 1, (int)how);
    if (m->is_paused)
        hf_sim_node_resume(m->fake);
    m->is_paused = false;
    member_stop(m, how);
    hf_sim_disk_fail(m->disk, 0, 0, 0, false);
}

static bool is_up(const struct member *m)
{
    return m->c && !m->has_failed && !m->is_paused && !m->is_removed;
}

/* ---- clients ------------------------------------------------------------------------------------------ */

static void on_index(struct hf_read_index *index, int rc)
{
    struct reader *r = index->data;

    r->is_busy = false;
    require(rc != 0 || index->index >= r->floor, "a read index is older than what was delivered before", NULL);
}

static void read_something(struct member *m)
{
    struct reader *r = &place_of(m)->reader;

    if (r->is_busy)
        return;
    *r = (struct reader){.index = {.data = r, .cb = on_index}, .floor = all.last, .is_busy = true};
    hf_consensus_read_index(m->c, &r->index, 500);
}

/* Like the proposer, which has a few entries under way at most. */
static void write_something(struct member *m)
{
    uint32_t len = 8 + (uint32_t)draw(draw(10) ? 100 : 3000);
    struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, len);
    uint64_t index, term;

    if (hf_journal_next_index(m->c->journal) > m->c->commit_index + IN_FLIGHT_MAX) {
        hf_log_entry_unref(e);
        return;
    }
    memset(e->data, 0, len);
    hf_store_u64(e->data, hf_prng_next(&all.prng));
    if (hf_consensus_submit(m->c, e, &index, &term) < 0)
        hf_log_entry_unref(e);
}

static void on_answer(struct hf_member_request *req, int rc, const char *text)
{
    ((struct asked *)req->data)->is_busy = false;
    trace("answer: %d %s", rc, text);
}

static void change_members(struct member *m)
{
    static const int ops[] = {HF_MEMBER_REMOVE, HF_MEMBER_PROMOTE, HF_MEMBER_DEMOTE, HF_MEMBER_TRANSFER,
                              HF_MEMBER_REPLACE};
    const struct member *target = &all.m[draw(N)], *other = &all.m[draw(N)];
    struct asked *a = &place_of(m)->asked;

    if (a->is_busy || !target->c || member_id(target) == 0)
        return;
    *a = (struct asked){.req = {.data = a, .cb = on_answer, .op = ops[draw(5)], .timeout_ms = 3000}, .is_busy = true};
    snprintf(a->req.node, sizeof a->req.node, "%" PRIu64, member_id(target));
    if (all.n_gone > 0 && draw(2)) {
        a->req.op = HF_MEMBER_REMOVE;
        snprintf(a->req.node, sizeof a->req.node, "%" PRIu64, all.gone[draw(all.n_gone)]);
    }
    if (a->req.op == HF_MEMBER_REPLACE && other->c)
        snprintf(a->req.other, sizeof a->req.other, "%" PRIu64, member_id(other));
    trace("member %u is asked for operation %d on %s", m->number + 1, a->req.op, a->req.node);
    hf_members_operate(m->c, &a->req);
}

/* ---- faults ------------------------------------------------------------------------------------------- */

static void take_down(struct member *m, enum member_end how)
{
    stop(m, how);
    place_of(m)->back_at_ms = hf_sim_world_now_ms(all.w) + 10 + draw(draw(3) ? 500 : 4000);
}

static void break_disk(struct member *m)
{
    static const char *const parts[] = {"journal", "CURRENT", "vote", ""};

    place_of(m)->may_fail = true;
    hf_sim_disk_fail_at(hf_sim_node_fs(m->fake), draw(3) ? HF_SIM_SYNC | HF_SIM_WRITE : HF_SIM_META, parts[draw(4)],
                        1 + draw(5), draw(3) ? HF_E_IO : HF_E_NOSPC, draw(8) == 0, hf_prng_next(&all.prng));
}

static bool is_gone(uint64_t id)
{
    for (unsigned i = 0; i < all.n_gone; i++)
        if (all.gone[i] == id)
            return true;
    return false;
}

/* Would the voters that are left be a majority without this one? Who is lost may just be getting a vote. */
static bool does_without(const struct raft_configuration *conf, uint64_t id)
{
    unsigned voters = 0, left = 0;

    for (unsigned i = 0; i < conf->n; i++) {
        bool is_lost = conf->servers[i].id == id || is_gone(conf->servers[i].id);

        voters += is_lost || conf->servers[i].role == RAFT_VOTER;
        left += !is_lost && conf->servers[i].role == RAFT_VOTER;
    }
    return left > voters / 2 || conf->n == 0;
}

/* By every configuration that anybody knows: a disk is lost for good, and the node joins anew. */
static void lose_disk(struct member *m)
{
    uint64_t id = member_id(m);

    if (id == 0 || all.n_gone == GONE_MAX)
        return;
    for (unsigned i = 0; i < N; i++) {
        const struct hf_consensus *c = all.m[i].c;

        if (all.places[i].is_member &&
            (!c || !does_without(&c->raft.configuration, id) || !does_without(&c->raft.configuration_committed, id)))
            return;
    }
    trace("the disk of member %u is lost", m->number + 1);
    stop(m, MEMBER_CRASHED);
    hf_sim_disk_free(m->disk);
    m->disk = NULL;
    all.gone[all.n_gone++] = id;
    place_of(m)->is_joiner = true;
    place_of(m)->life++;
    place_of(m)->back_at_ms = hf_sim_world_now_ms(all.w) + draw(1000);
}

static void do_harm(struct member *m)
{
    unsigned a = (unsigned)draw(N), b = (unsigned)draw(N);
    uint64_t ms;

    switch (draw(all.has_changes ? 14 : 13)) {
    case 0:
    case 1:
        take_down(m, (enum member_end)draw(3));
        break;
    case 2:
        trace("pause member %u", m->number + 1);
        hf_sim_node_pause(m->fake);
        m->is_paused = true;
        place_of(m)->back_at_ms = hf_sim_world_now_ms(all.w) + 10 + draw(draw(3) ? 300 : 4000);
        break;
    case 3:
    case 4:
        trace("cut %u -> %u", a + 1, b + 1);
        hf_sim_world_block(all.w, a, b, true);
        break;
    case 5:
        trace("isolate %u", m->number + 1);
        for (unsigned i = 0; i < N; i++) {
            hf_sim_world_block(all.w, i, m->number, true);
            hf_sim_world_block(all.w, m->number, i, true);
        }
        break;
    case 6:
    case 7:
    case 8:
        trace("links work");
        hf_sim_world_heal(all.w);
        break;
    case 9:
        trace("the journal of member %u hangs", m->number + 1);
        hf_sim_node_hang(m->fake, "hf-journal", hf_sim_world_now_ms(all.w) + 10 + draw(3000));
        break;
    case 10:
        if (hf_consensus_role(m->c) == HF_ROLE_LEADER)
            hf_consensus_transfer(m->c, 0, 500, NULL, NULL);
        break;
    case 11:
        break_disk(m);
        break;
    case 12:
        ms = draw(2) ? 10 + draw(400) : 0;
        trace("a sync of member %u takes %u ms", m->number + 1, (unsigned)ms);
        hf_sim_node_slow(m->fake, ms);
        break;
    case 13:
        lose_disk(m);
        break;
    }
}

/* ---- a round ------------------------------------------------------------------------------------------ */

static void look_after(struct member *m)
{
    uint64_t now = hf_sim_world_now_ms(all.w);

    if (m->has_failed && m->c)
        take_down(m, draw(2) ? MEMBER_ENDED : MEMBER_CRASHED);
    if (m->is_removed) { /* its place is taken by another node, with an empty disk */
        stop(m, MEMBER_CLOSED);
        hf_sim_disk_free(m->disk);
        m->disk = NULL;
        m->is_removed = place_of(m)->is_member = false;
        place_of(m)->life++;
        place_of(m)->back_at_ms = now + 100 + draw(2000);
    }
    if (m->is_paused && (now >= place_of(m)->back_at_ms || all.is_calm)) {
        hf_sim_node_resume(m->fake);
        m->is_paused = false;
    }
    if (!m->c && place_of(m)->is_member && (now >= place_of(m)->back_at_ms || all.is_calm))
        start(m);
    if (!place_of(m)->is_member && all.has_changes && !all.is_calm && now >= place_of(m)->back_at_ms &&
        draw(500) == 0) {
        place_of(m)->is_joiner = place_of(m)->is_member = true;
        start(m);
    }
}

static void check_leases(void)
{
    uint64_t latest = 0;

    for (unsigned i = 0; i < N; i++)
        if (all.m[i].c && hf_consensus_role(all.m[i].c) == HF_ROLE_LEADER && hf_consensus_term(all.m[i].c) > latest)
            latest = hf_consensus_term(all.m[i].c);
    for (unsigned i = 0; i < N; i++)
        require(!all.m[i].c || hf_consensus_term(all.m[i].c) >= latest || !hf_consensus_has_lease(all.m[i].c),
                "has a lease while another leads a later term", &all.m[i]);
}

static void turn(uint64_t ms)
{
    hf_sim_world_run_until(all.w, hf_sim_world_now_ms(all.w) + ms);
    let_go(NULL, false);
    check_leases();
    for (unsigned i = 0; i < N; i++) {
        struct member *m = &all.m[i];

        look_after(m);
        if (!is_up(m))
            continue;
        if (hf_consensus_role(m->c) == HF_ROLE_LEADER)
            for (uint64_t k = draw(3); k > 0; k--)
                write_something(m);
        if (draw(10) == 0)
            read_something(m);
        if (draw(all.commit_rate) == 0)
            commit_state(m);
        if (all.has_changes && !all.is_calm && draw(all.change_rate) == 0)
            change_members(m);
        if (!all.is_calm && draw(10000) < all.rate * ms)
            do_harm(m);
    }
}

/* A leader lets voters go while the others answer. When the disk of one of these was lost a moment before, nobody knew:
 * what is left is no majority, and the cluster must be recovered by hand. That is no fault of its. */
static bool is_quorum_lost(void)
{
    for (unsigned i = 0; i < N; i++) {
        const struct hf_consensus *c = all.m[i].c;
        unsigned voters = 0, left = 0;

        for (unsigned k = 0; c && k < c->raft.configuration.n; k++) {
            const struct raft_server *s = &c->raft.configuration.servers[k];

            voters += s->role == RAFT_VOTER;
            left += s->role == RAFT_VOTER && !is_gone(s->id);
        }
        if (voters != 0 && left <= voters / 2)
            return true;
    }
    return false;
}

static bool is_settled(void)
{
    unsigned n = 0;

    for (unsigned i = 0; i < N; i++) {
        struct member *m = &all.m[i];

        if (!place_of(m)->is_member)
            continue;
        n++;
        if (!is_up(m) || m->state.index < all.last || place_of(m)->reader.is_busy)
            return false;
    }
    return n > 0;
}

static void open_round(uint64_t seed, bool is_traced)
{
    struct hf_sim_rules *r;

    memset(&all, 0, sizeof all);
    all.seed = seed;
    all.is_traced = is_traced;
    hf_prng_seed(&all.prng, seed);
    all.w = hf_sim_world_new(seed ^ 0x5deece66d);
    r = hf_sim_world_rules(all.w);
    r->latency_max_us = r->latency_min_us + draw(draw(4) ? 5000 : 100000);
    r->job_max_us = r->job_min_us + draw(draw(4) ? 2000 : 50000);
    r->cut_timeout_ms = 500 + draw(4000);
    all.n = (unsigned)(1 + 2 * draw(3));
    all.has_changes = all.n == 1 || draw(2);
    all.election_timeout_ms = draw(2) ? 120 : 600;
    all.lease_ms = draw(2) ? 100 + (uint32_t)draw(400) : 0;
    all.rate = 5 + (unsigned)draw(draw(3) ? 60 : 300);
    all.change_rate = draw(2) ? 3000 : 300;
    all.commit_rate = 20 + (unsigned)draw(draw(4) ? 100 : 2000);
    all.late_ms = 1 + draw(draw(2) ? 100 : 5000);
    if (draw(3)) {
        all.lost = (unsigned)draw(200);
        all.delayed = (unsigned)draw(200);
        all.doubled = (unsigned)draw(200);
    }
    all.is_calm = true;
    for (unsigned i = 0; i < N; i++) {
        all.m[i].number = i;
        all.m[i].on_installed = on_installed;
        all.places[i].is_member = i < all.n;
    }
}

static void close_round(void)
{
    for (unsigned i = 0; i < N; i++) {
        stop(&all.m[i], MEMBER_CLOSED);
        hf_sim_disk_free(all.m[i].disk);
    }
    let_go(NULL, true);
    hf_sim_world_free(all.w);
}

/* False: the quorum was lost for good. */
static bool run_round(uint64_t seed, bool is_traced)
{
    uint64_t until;

    open_round(seed, is_traced);
    while (all.last < 5 && hf_sim_world_now_ms(all.w) < SETTLE_MS)
        turn(5);
    require(all.last >= 5, "no cluster forms", NULL);
    all.is_calm = false;
    for (until = hf_sim_world_now_ms(all.w) + CHAOS_MS; hf_sim_world_now_ms(all.w) < until;)
        turn(1 + draw(4));
    trace("all works again");
    all.is_calm = true;
    hf_sim_world_heal(all.w);
    for (unsigned i = 0; i < N; i++)
        if (all.m[i].fake) {
            hf_sim_node_hang(all.m[i].fake, "", 0);
            hf_sim_node_slow(all.m[i].fake, 0);
            hf_sim_disk_fail(hf_sim_node_fs(all.m[i].fake), 0, 0, 0, false);
        }
    /* It goes on writing: progress is owed. Then it stops, and all must have all. */
    until = all.last + 20;
    for (uint64_t end = hf_sim_world_now_ms(all.w) + SETTLE_MS; all.last < until;) {
        if (hf_sim_world_now_ms(all.w) >= end && is_quorum_lost()) {
            close_round();
            return false;
        }
        require(hf_sim_world_now_ms(all.w) < end, "nothing is committed after everything works again", NULL);
        turn(5);
    }
    for (uint64_t end = hf_sim_world_now_ms(all.w) + SETTLE_MS; !is_settled();) {
        require(hf_sim_world_now_ms(all.w) < end, "members stay behind after everything works again", NULL);
        hf_sim_world_run_until(all.w, hf_sim_world_now_ms(all.w) + 20);
        let_go(NULL, false);
        for (unsigned i = 0; i < N; i++) {
            look_after(&all.m[i]);
            if (is_up(&all.m[i]))
                commit_state(&all.m[i]);
        }
    }
    close_round();
    return true;
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1, n = argc > 2 ? strtoull(argv[2], NULL, 10) : 100;
    uint64_t lost = 0;
    bool is_traced = argc > 3;

    hf_log_silence(!is_traced);
    for (uint64_t seed = first; seed < first + n; seed++)
        lost += !run_round(seed, is_traced);
    printf("%" PRIu64 " seeds, in %" PRIu64 " a quorum was lost for good\n", n, lost);
    return EXIT_SUCCESS;
}
