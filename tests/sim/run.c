/* run.c: runs one seed. The cluster forms without faults; faults are injected while clients work; all faults end and
 * the cluster must serve again; all nodes must reach the same state; then the histories are checked. The phases are
 * public so that a scripted case can supply the middle one. */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "script/script.h"
#include "sim/faults_revert.h"
#include "sim/sim.h"
#include "snapshot/internal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define FORM_MS          4000u
#define FIRST_SPLIT_MS   6000u  /* until then, the faults wait for a split to begin */
#define TIER_GRACE_MS    20000u /* longer than an upload can be delayed */
#define SEEDS_PER_BROKER 37u    /* one of so many has the workloads that otherwise need shards. It is a prime */
#define SEEDS_PER_APP    9u     /* of so many, one has calls, one timers, and one both */
#define ALONE_MS         5000u  /* clients wait this long for a copy that has the whole transfer-rate */
#define WATCH_MS         50u
#define QUIET_MS         36000u /* a copy that was received and is not asked for any more is kept for half a minute */

/* A process has one at a time. */
static struct sim *running;

void hf_sim_draw_as(struct sim *s, unsigned drawer)
{
    uint64_t x = s->seed * UINT64_C(0x9e3779b97f4a7c15);

    x = (x ^ x >> 29 ^ s->turn) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 31 ^ drawer) * UINT64_C(0x94d049bb133111eb);
    hf_prng_seed(&s->prng, x ^ x >> 30);
}

bool hf_sim_is_over(const struct sim *s)
{
    return s->is_broken || (s->spec.until_ms != 0 && hf_sim_now_ms(s) >= s->spec.until_ms);
}

void hf_sim_complain(struct sim *s, const char *fmt, ...)
{
    va_list ap;

    if (s->is_broken)
        return;
    s->is_broken = true;
    s->complaint_format = fmt;
    va_start(ap, fmt);
    vsnprintf(s->complaint, sizeof s->complaint, fmt, ap);
    va_end(ap);
}

uint64_t hf_sim_now_ms(const struct sim *s)
{
    return hf_sim_world_now_ms(s->world);
}

void hf_sim_trace(const struct sim *s, const char *fmt, ...)
{
    va_list ap;

    if (!s->trace && !s->is_telling)
        return;
    printf("%8" PRIu64 " ", hf_sim_now_ms(s));
    va_start(ap, fmt);
    vprintf(fmt, ap);
    va_end(ap);
    printf("\n");
}

/* What the nodes log goes into the trace, at the time of the world. */
void __real_hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                         const char *fmt, ...);
void __wrap_hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                         const char *fmt, ...) __attribute__((format(printf, 5, 6)));

void __wrap_hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                         const char *fmt, ...)
{
    static const char *const names[] = {"DEBUG", "INFO", "WARN", "ERROR", "FATAL"};
    char fields[1024];
    va_list ap;

    if (!hf_log_wants(level))
        return;
    va_start(ap, fmt);
    vsnprintf(fields, sizeof fields, fmt, ap);
    va_end(ap);
    if (running && running->trace)
        hf_sim_trace(running, "%s %s: %s %s", names[level], module, event, fields);
    else
        __real_hf_log_write(site, level, module, event, "%s", fields);
}

/* ---- a run -------------------------------------------------------------------------------------------- */

static void run_turns(struct sim *s, uint64_t until_ms, bool with_faults)
{
    uint64_t watched_ms = 0;

    while (hf_sim_now_ms(s) < until_ms && !hf_sim_is_over(s)) {
        s->turn++;
        hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + TURN_MS);
        hf_sim_reap(s);
        hf_sim_check_leaders(s);
        hf_sim_check_leases(s);
        hf_sim_check_clock(s);
        hf_sim_unknown_turn(s);
        for (unsigned i = 0; i < s->n_all; i++)
            hf_sim_check_reports(s, &s->nodes[i], false);
        if (hf_sim_now_ms(s) >= watched_ms + WATCH_MS) {
            watched_ms = hf_sim_now_ms(s);
            hf_sim_watch(s);
        }
        if (with_faults && !s->is_broken) {
            hf_sim_fault_turn(s);
            hf_sim_member_turn(s);
            hf_sim_upkeep_turn(s);
            hf_sim_archive_turn(s);
            hf_sim_tier_turn(s);
            hf_sim_upgrade_turn(s);
        }
        hf_sim_operator_turn(s); /* also before the faults, under which few splits can begin */
        hf_sim_clone_turn(s, with_faults);
        for (unsigned i = 0; i < CLIENTS; i++)
            hf_sim_client_turn(s, &s->clients[i]);
        for (unsigned i = 0; i < GROUP_CLIENTS && s->group; i++)
            hf_sim_client_turn(s, &s->consumers[i]);
        hf_sim_kafka_turn(s);
        hf_sim_draw_as(s, DRAW_PROBE);
        if (hf_prng_below(&s->prng, 10) == 0)
            hf_sim_probe(s, &s->nodes[hf_prng_below(&s->prng, s->n_all)]);
    }
}

/* Each run must end with a successful read, and these workloads hardly read. */
static void ensure_reads(struct sim *s)
{
    if (!(s->works & ~(1u << WORK_ONCE | 1u << WORK_LOCK | 1u << WORK_RIGHTS | 1u << WORK_TENANT | 1u << WORK_TIMERS)))
        s->works |= 1u << WORK_READS;
}

/* The registers in most seeds, so that histories are checked that know nothing of the log. */
static void choose_works(struct sim *s)
{
    if (hf_prng_below(&s->prng, 5) != 0)
        s->works |= 1u << WORK_REGISTER;
    for (unsigned w = WORK_READS; w < WORK_GROUP; w++)
        if (hf_prng_below(&s->prng, 3) == 0)
            s->works |= 1u << w;
    ensure_reads(s);
    if (hf_prng_below(&s->prng, 5) == 0)
        s->works |= 1u << WORK_GROUP;
    for (unsigned w = WORK_GROUP + 1; w < WORK_REALM && s->may_split; w++)
        if (hf_prng_below(&s->prng, w == WORK_KAFKA ? 2 : 3) == 0)
            s->works |= 1u << w;
    if (s->seed % SEEDS_PER_BROKER == 0)
        s->works |= 1u << WORK_RETENTION | 1u << WORK_TENANT | 1u << WORK_KAFKA;
    if (s->seed % SEEDS_PER_APP <= 1)
        s->works |= 1u << WORK_CALLS;
    if (s->seed % SEEDS_PER_APP == 1 || s->seed % SEEDS_PER_APP == 2)
        s->works |= 1u << WORK_TIMERS;
}

static struct sim *new_for(const struct hf_sim_spec *spec)
{
    struct sim *s = hf_calloc(1, sizeof *s);

    s->seed = spec->seed;
    s->spec = *spec;
    s->trace = spec->is_traced;
    hf_prng_seed(&s->prng, s->seed);
    s->world = hf_sim_world_new(s->seed ^ 0x5deece66d ^ spec->salt << 48);
    hf_sim_hash_begin(spec->is_hashed);
    hf_sim_vfs_seed(s->seed);
    hf_script_forget_readers();
    for (unsigned i = 0; i < NODES_MAX; i++) {
        s->nodes[i].sim = s;
        s->nodes[i].number = i;
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        s->clients[i].sim = s;
        s->clients[i].number = i;
    }
    for (unsigned i = 0; i < GROUP_CLIENTS; i++) {
        s->consumers[i].sim = s;
        s->consumers[i].number = CLIENTS + 1 + i;
    }
    s->operator.sim = s;
    s->operator.number = CLIENTS + 1 + GROUP_CLIENTS;
    for (unsigned i = 0; i < KAFKA_CLIENTS; i++) {
        s->producers[i].sim = s;
        s->producers[i].number = s->operator.number + 1 + i;
    }
    s->visitor.sim = s;
    s->visitor.number = CLIENTS;
    hf_sim_choose_calm(s);
    hf_sim_shards_begin(s);
    hf_sim_audit_begin(s);
    hf_sim_logs_watch(s);
    hf_sim_unknown_watch(s);
    hf_sim_integrity_begin(s);
    running = s;
    return s;
}

struct sim *hf_sim_new(uint64_t seed)
{
    struct hf_sim_spec spec = {.seed = seed};

    return new_for(&spec);
}

void hf_sim_begin(struct sim *s, unsigned n, unsigned n_all)
{
    HF_ASSERT(n >= 1 && n <= n_all && n_all <= NODES_MAX);
    s->n = n;
    s->n_all = n_all;
    for (unsigned i = 0; i < n_all && s->may_split; i++)
        snprintf(s->nodes[i].name, sizeof s->nodes[i].name, "m%u", i + 1);
    hf_sim_ownership_watch(s->may_split ? s : NULL);
    for (unsigned i = 0; i < n; i++) {
        s->nodes[i].standing = STANDING_MEMBER;
        s->nodes[i].was_voter = true;
        hf_sim_start(s, &s->nodes[i]);
    }
}

/* Returns the number of idle nodes. */
static unsigned choose_shards(struct sim *s, unsigned n)
{
    s->may_split = true;
    return (n == 1 ? 2 : n) + (unsigned)hf_prng_below(&s->prng, n > 3 ? 2 : 4);
}

static void begin_random(struct sim *s)
{
    unsigned n = hf_prng_below(&s->prng, 4) == 0 ? 5 : hf_prng_below(&s->prng, 10) == 0 ? 1 : 3;
    unsigned n_all = n;

    hf_sim_choose_faults(s);
    if (s->faults & FAULT_MEMBERS)
        n_all += n == 1 ? 2 : 1 + (unsigned)hf_prng_below(&s->prng, 2);
    s->faults |= s->spec.with;
    if (s->faults & ~s->spec.without & FAULT_SHARDS && s->seed % 7 == 4)
        s->faults |= FAULT_ARCHIVE;
    if ((s->faults & ~s->spec.without & FAULT_SHARDS || s->seed % SEEDS_PER_BROKER == 0) && s->seed % 7 % 2 == 0)
        s->faults |= FAULT_TIER;
    s->faults &= ~s->spec.without;
    if (s->faults & FAULT_SHARDS)
        n_all = n + choose_shards(s, n);
    s->heals = (s->faults & FAULTS_HEALED) != 0;
    s->knows_harm = s->explains_unknown = true;
    if (s->faults & FAULT_ARCHIVE)
        hf_sim_archive_begin(s);
    if (s->faults & FAULT_TIER)
        hf_sim_tier_begin(s, TIER_GRACE_MS);
    if (s->faults & FAULT_TIER && s->seed % 2 == 1)
        hf_sim_tier_encrypt(s);
    hf_sim_begin(s, n, n_all);
    for (unsigned i = n; i < n_all && s->may_split; i++)
        hf_sim_start_idle(s, &s->nodes[i]);
    choose_works(s);
    if (s->spec.works != 0)
        s->works = s->spec.works;
    ensure_reads(s);
    if (s->works >> WORK_KAFKA & 1)
        hf_sim_kafka_begin(s);
    if (s->works >> WORK_GROUP & 1)
        hf_sim_group_begin(s, (unsigned)hf_prng_below(&s->prng, GROUP_MIXTURES));
}

void hf_sim_run_for(struct sim *s, uint64_t ms)
{
    run_turns(s, hf_sim_now_ms(s) + ms, false);
}

void hf_sim_run_with_faults(struct sim *s, uint64_t ms)
{
    run_turns(s, hf_sim_now_ms(s) + ms, true);
}

static uint64_t received_bytes(const struct node *n)
{
    return hf_counter_get(hf_stats_counter(n->stats, "snapshot_received_bytes_total", NULL, ""));
}

void hf_sim_heal(struct sim *s)
{
    struct hf_sim_rules *r = hf_sim_world_rules(s->world);

    s->is_healing = true;
    hf_sim_world_heal(s->world);
    r->reset_per_million = 0;
    r->slow_job_per_mille = 0;
    r->latency_max_us = 500;
    for (struct node *n = s->nodes; n < s->nodes + s->n_all; n++) {
        if (!n->fake)
            continue;
        hf_sim_node_hang(n->fake, "", 0);
        n->received_before_heal = received_bytes(n);
    }
    if (!s->is_broken)
        hf_sim_fault_turn(s);
    hf_sim_clone_turn(s, false); /* a member that has just started does not hear the original */
    s->heal_ms = hf_sim_now_ms(s);
}

static void check_topics(struct sim *s, struct node *n)
{
    /* A node that the cluster has not admitted has no state. */
    if (hf_state_level(hf_replica_state(n->node)) < HF_LEVEL_FLOOR)
        return;
    hf_sim_check_segments(s, n);
    hf_sim_check_topic(s, n);
    hf_sim_check_retention(s, n);
    hf_sim_check_tenants(s, n);
    if (s->kafka)
        hf_sim_check_kafka(s, n);
}

/* A command may wait for a voter that needs a copy, and SQL has a longer timeout than the clients' patience. */
static bool has_waiting_client(const struct sim *s)
{
    for (const struct client *c = s->clients; c < s->clients + CLIENTS; c++)
        if (c->n_busy != 0 && hf_sim_now_ms(s) - c->busy[0]->started_ms > CLIENT_PATIENCE_MS / 2)
            return true;
    return false;
}

/* Whether a voter has received, since the faults ended, what the whole transfer-rate yields in ALONE_MS. One that
 * shares the rate with learners gets there too late for the clients (R810). */
static bool is_rate_too_low_for_a_voter(const struct sim *s)
{
    for (const struct node *n = s->nodes; n < s->nodes + s->n_all; n++)
        for (unsigned i = 0; n->node && i < n->view.n; i++)
            if (n->view.members[i].id == n->id && n->view.members[i].is_voter &&
                received_bytes(n) - n->received_before_heal >= s->snapshot_rate * ALONE_MS / 1000)
                return true;
    return false;
}

static void lift_transfer_rate(struct sim *s)
{
    s->snapshot_rate = 0;
    for (unsigned i = 0; i < s->n_all; i++)
        if (hf_sim_is_up(&s->nodes[i]))
            hf_snapshots_set_rate(hf_replica_snapshots(s->nodes[i].node), 0);
}

static bool has_copy_for_base(const struct sim *s, uint64_t since_ms)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct hf_snapshots *snapshots = s->nodes[i].node ? hf_replica_snapshots(s->nodes[i].node) : NULL;

        for (const struct copy *c = snapshots ? snapshots->copies : NULL; c; c = c->next)
            if (c->wants.is_clean && hf_snapshots_now(snapshots) - c->started_ms < hf_sim_now_ms(s) - since_ms)
                return true;
    }
    return false;
}

/* A short journal can leave a gap in the archive even in a quiet cluster. The copy for the base that follows is kept
 * for reuse, and so are its segment files. */
static void outlast_late_bases(struct sim *s, uint64_t settled_ms)
{
    uint64_t deadline = hf_sim_now_ms(s) + QUIET_MS;

    if (!s->archive.disk || !(s->faults & FAULT_SHORT))
        return;
    while (!s->is_broken && hf_sim_now_ms(s) < deadline && has_copy_for_base(s, settled_ms))
        hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + 100);
}

void hf_sim_settle(struct sim *s)
{
    uint64_t deadline, settled_index, settled_ms;
    bool is_settled = false;
    char why[800] = "a client waits";

    if (!s->is_healing)
        hf_sim_heal(s);
    if (s->kafka)
        hf_sim_kafka_settle(s);
    s->is_ending = true;
    if (s->group)
        hf_sim_group_settle(s);
    deadline = hf_sim_now_ms(s) + CONVERGE_MS;
    while (!hf_sim_is_over(s) && hf_sim_now_ms(s) < deadline && !is_settled) {
        bool is_idle;

        /* Several learners that share a low rate can need longer than CONVERGE_MS, but no client waits for them. */
        if (s->snapshot_rate != 0 && (hf_sim_now_ms(s) >= deadline - CONVERGE_MS / 2 ||
                                      (has_waiting_client(s) && is_rate_too_low_for_a_voter(s))))
            lift_transfer_rate(s);
        run_turns(s, hf_sim_now_ms(s) + 100, true);
        hf_sim_watch(s);
        is_idle = s->operator.n_busy == 0;
        for (unsigned i = 0; i < CLIENTS; i++)
            is_idle &= s->clients[i].n_busy == 0;
        is_settled = is_idle && hf_sim_shards_settled(s, why, sizeof why) &&
                     hf_sim_members_settled(s, why, sizeof why) && hf_sim_is_whole(s, why, sizeof why);
    }
    if (!hf_sim_is_over(s) && !is_settled)
        hf_sim_complain(s, "not settled within %u ms after everything healed: %s", CONVERGE_MS, why);
    if (hf_sim_is_over(s))
        return;
    hf_sim_trust_all(s);
    settled_index = hf_model_index(s->shards[0]->model);
    settled_ms = hf_sim_now_ms(s);
    hf_sim_world_run_until(s->world, settled_ms + QUIET_MS);
    if (s->may_split)
        hf_sim_check_ownership(s);
    hf_sim_check_archive(s, settled_index);
    hf_sim_check_points(s);
    hf_sim_check_tier(s);
    outlast_late_bases(s, settled_ms);
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        if (s->nodes[i].node) {
            hf_sim_check_reports(s, &s->nodes[i], false);
            hf_sim_check_files(s, &s->nodes[i]);
            hf_sim_probe(s, &s->nodes[i]);
        }
    if (!s->is_broken)
        hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + 1000);
    if (!s->is_broken)
        hf_sim_net_end(s);
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        if (s->nodes[i].node)
            hf_sim_audit_read_all(s, &s->nodes[i]);
    for (unsigned i = 0; i < s->n_all && !s->is_broken && (s->topic.created != 0 || s->kafka); i++)
        if (s->nodes[i].node)
            check_topics(s, &s->nodes[i]);
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        if (s->nodes[i].node)
            hf_sim_check_sql(s, &s->nodes[i]);
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        if (s->nodes[i].node)
            hf_sim_check_apps(s, &s->nodes[i]);
    hf_sim_check_realms(s);
}

static void check_histories(struct sim *s)
{
    static const char *const kind_names[] = {"read", "write", "add", "swap", "expire"};

    for (unsigned k = 0; k < KEYS && !s->is_broken; k++) {
        struct hf_history kept = {.n = 0};
        uint32_t place[HF_HISTORY_OPS_MAX] = {0}; /* 1 + place among the kept */

        for (uint32_t i = 0; i < s->keys[k].n; i++) {
            const struct hf_history_op *op = &s->keys[k].ops[i];

            /* Reads without an answer and operations that did not happen say nothing. */
            if (op->invoked == UINT64_MAX || (op->kind == HF_HISTORY_READ && op->completed == UINT64_MAX))
                continue;
            kept.ops[kept.n] = *op;
            kept.ops[kept.n].after = op->after ? place[op->after - 1] : 0;
            place[i] = ++kept.n;
        }
        if (!hf_history_is_linearizable(&kept)) {
            hf_sim_complain(s, "the history of key k%u is not linearizable", k);
            for (uint32_t i = 0; i < kept.n; i++)
                printf("  %2u %s %" PRIu64 " (expected %" PRIu64 ", swapped %d) invoked %" PRIu64 " completed %" PRId64
                       " after %d\n",
                       i, kind_names[kept.ops[i].kind], kept.ops[i].value, kept.ops[i].expected,
                       (int)kept.ops[i].did_swap, kept.ops[i].invoked, (int64_t)kept.ops[i].completed,
                       (int)kept.ops[i].after - 1);
        }
    }
}

static void stop_all(struct sim *s)
{
    hf_sim_clone_end(s);
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].resume_at_ms) {
            hf_sim_node_resume(s->nodes[i].fake);
            s->nodes[i].resume_at_ms = 0;
        }
    hf_sim_abandon_all(s, NULL);
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].fake)
            hf_sim_stop(s, &s->nodes[i], false);
}

bool hf_sim_verdict(struct sim *s)
{
    if (!s->is_broken)
        check_histories(s);
    if (!s->is_broken)
        hf_sim_check_counters(s);
    if (!s->is_broken)
        hf_sim_audit_log(s);
    if (!s->is_broken)
        hf_sim_check_waits(s);
    if (!s->is_broken)
        hf_sim_check_streams(s);
    stop_all(s);
    if (!s->is_broken && hf_sim_world_left(s->world))
        hf_sim_complain(s, "%s", hf_sim_world_left(s->world));
    return !s->is_broken;
}

void hf_sim_free(struct sim *s)
{
    stop_all(s);
    for (unsigned i = 0; i < s->n_all; i++)
        hf_sim_disk_free(s->nodes[i].disk);
    hf_sim_disk_free(s->archive.disk);
    hf_sim_tier_free(s);
    running = NULL;
    hf_sim_net_free(s);
    hf_sim_world_free(s->world);
    hf_sim_audit_free(s);
    hf_buf_free(&s->waits.elements);
    hf_buf_free(&s->streams.entries);
    hf_sim_topic_free(s);
    hf_sim_group_free(s);
    hf_sim_kafka_free(s);
    hf_sim_realms_free(s);
    hf_sim_apps_free(s);
    hf_buf_free(&s->archive.writes);
    hf_buf_free(&s->sql.fates);
    hf_sim_logs_watch(NULL);
    hf_sim_unknown_watch(NULL);
    hf_sim_shards_free(s);
    hf_sim_integrity_free(s);
    hf_free(s);
}

/* For whoever reads a trace: how the nodes stand. */
static void trace_nodes(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *n = &s->nodes[i];
        struct hf_consensus_status st = {0};
        char members[128] = "";
        size_t used = 0;

        if (!n->node) {
            hf_sim_trace(s, "node %u is %s, standing %d", i + 1, n->idle ? "idle" : "down", (int)n->standing);
            continue;
        }
        hf_consensus_status(hf_replica_consensus(n->node), &st);
        for (uint32_t m = 0; m < st.n_members && used < sizeof members; m++)
            used += (size_t)snprintf(members + used, sizeof members - used, " %" PRIu64 ":%s", st.members[m].id,
                                     st.members[m].role);
        hf_sim_trace(s,
                     "node %u: shard %u id %" PRIu64 " role %d term %" PRIu64 " log %" PRIu64 "-%" PRIu64
                     " commit %" PRIu64 " members%s %s",
                     i + 1, n->shard->id, st.node_id, (int)st.role, st.term, st.first_index, st.last_index,
                     st.commit_index, members, st.problem);
    }
}

/* Heal, then progress is owed within a bound. */
static void serve_again(struct sim *s)
{
    uint64_t acked = s->acked, reads = s->reads;

    hf_sim_heal(s);
    run_turns(s, hf_sim_now_ms(s) + HEAL_MS, true);
    while (!hf_sim_is_over(s) && (s->reads == reads || s->acked == acked) && hf_sim_now_ms(s) < s->heal_ms + SERVE_MS) {
        if (s->snapshot_rate != 0 && hf_sim_now_ms(s) >= s->heal_ms + SERVE_MS / 2 && is_rate_too_low_for_a_voter(s))
            lift_transfer_rate(s);
        run_turns(s, hf_sim_now_ms(s) + 100, true);
    }
    if (!hf_sim_is_over(s) && s->reads == reads)
        hf_sim_complain(s, "no read succeeded within %u ms after everything healed", SERVE_MS);
    if (!hf_sim_is_over(s) && s->acked == acked)
        hf_sim_complain(s, "no write succeeded within %u ms after everything healed", SERVE_MS);
}

void hf_sim_print_tally(const uint64_t tally[TALLIES])
{
    static const char *const names[] = {"processes ended",
                                        "disk errors",
                                        "nodes stopped by them",
                                        "leading with writes",
                                        "not started",
                                        "disks full",
                                        "leading with writes",
                                        "nodes stopped by them",
                                        "files damaged",
                                        "noticed",
                                        "disks slow",
                                        "clones",
                                        "stopped",
                                        "partitions of a shape",
                                        "flapping or swizzled",
                                        "leaders cut from a majority",
                                        "messages lost",
                                        "doubled",
                                        "late",
                                        "bits flipped on the way",
                                        "noticed",
                                        "writes of databases lost",
                                        "wrong applies",
                                        "wrong answers after them",
                                        "states healed",
                                        "nodes rejoined",
                                        "differences without a majority",
                                        "scrubs",
                                        "compactions",
                                        "reads on the loop",
                                        "voters replaced by spares",
                                        "fast elections",
                                        "assignments to consumers",
                                        "former owners fenced",
                                        "splits",
                                        "canceled",
                                        "replicas moved",
                                        "members made idle",
                                        "transactions committed",
                                        "aborted",
                                        "producers fenced",
                                        "requests delayed",
                                        "orders of tenants",
                                        "objects in the tier",
                                        "restore points",
                                        "tenants created",
                                        "restored",
                                        "dropped",
                                        "calls",
                                        "deployments",
                                        "timers fired",
                                        "lost writes resolved",
                                        "unknown: cut off",
                                        "gap",
                                        "stopping",
                                        "opaque",
                                        "no record in another shard",
                                        "several shards"};

    static_assert(sizeof names / sizeof names[0] == TALLIES, "a name each");
    for (unsigned i = 0; i < TALLIES; i++)
        printf("%s%" PRIu64 " %s", i ? ", " : "", tally[i], names[i]);
    printf("\n");
}

static void tell_end(struct sim *s)
{
    printf("seed %" PRIu64 " %s: faults %x, works %x, %u nodes, %" PRIu64 " writes acked, %" PRIu64 " unknown, %" PRIu64
           " failed, %" PRIu64 " reads, %" PRIu64
           " gates by lease, %u crashes, %u pauses, %u partitions, %u hangs, %u copies installed, %u "
           "disks lost, %u joined, %u changes, %u removed\n",
           s->seed, s->is_broken ? "failed" : "ok", s->faults, s->works, s->n_all, s->acked, s->unknown, s->failed,
           s->reads, hf_sim_gates_by_lease(s), s->crashes, s->pauses, s->partitions, s->hangs, s->installs, s->wipes,
           s->joins, s->changes, s->removals);
    hf_sim_print_tally(s->tally);
}

bool hf_sim_run_seed(const struct hf_sim_spec *spec, struct hf_sim_outcome *out)
{
    struct sim *s = new_for(spec);

    memset(out, 0, sizeof *out);
    begin_random(s);
    hf_sim_upgrade_begin(s);
    run_turns(s, FORM_MS, false);
    while (s->may_split && !s->was_sharded && hf_sim_now_ms(s) < FIRST_SPLIT_MS && !hf_sim_is_over(s))
        hf_sim_run_for(s, TURN_MS);
    run_turns(s, FORM_MS + (spec->faults_ms ? spec->faults_ms : FAULT_MS), true);
    if (!hf_sim_is_over(s))
        serve_again(s);
    if (!hf_sim_is_over(s))
        hf_sim_settle(s);
    if (!hf_sim_is_over(s))
        hf_sim_check_isolation(s);
    out->end_ms = hf_sim_now_ms(s);
    s->is_telling = s->trace || spec->until_ms != 0;
    if (s->is_telling)
        trace_nodes(s);
    if (!hf_sim_is_over(s))
        hf_sim_verdict(s);
    if (!hf_sim_is_over(s))
        hf_sim_revert_at_random(s);
    if (s->is_telling)
        tell_end(s);
    out->is_ok = !s->is_broken;
    out->hash = hf_sim_hash();
    out->faults = s->faults;
    memcpy(out->tally, s->tally, sizeof out->tally);
    out->works = s->works;
    snprintf(out->complaint, sizeof out->complaint, "%s", s->complaint);
    snprintf(out->kind, sizeof out->kind, "%s", s->complaint_format ? s->complaint_format : "");
    hf_sim_free(s);
    return out->is_ok;
}
