/* bench.c: measures the speed of the simulator. A fault-free cluster with the server's default sizes runs the whole
 * stack from dispatch to SQLite, while clients of every node send SET and GET at a constant rate. Replies and the log
 * are not audited. The measure is this process's CPU time, so other load on the machine does not affect it. */
#include "base/assert.h"
#include "base/mem.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#define LANES      48u
#define BENCH_KEYS 1000u
#define MIB        (UINT64_C(1) << 20)

struct bench {
    struct sim *s;
    struct hf_lane *lanes[LANES];
    char keys[BENCH_KEYS][8];
    uint64_t answered, failed, sent;
};

/* hf_dispatch_req carries no pointer for its owner: it is found by what it is part of. */
struct bench_request {
    struct hf_dispatch_req req; /* first: the lane frees the block */
    struct bench *b;
    struct hf_slice words[3];
};

static void set_sizes(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->consensus.journal_segment_bytes = MIB;
    c->consensus.journal_tail_bytes = MIB;
    c->consensus.journal_retain_bytes = 4 * MIB;
    c->consensus.journal_max_bytes = 1024 * MIB;
    c->consensus.snapshot_journal_bytes = 64 * MIB;
    c->state.store.memory_max = 32 * MIB;
    c->state.store.page_cache_bytes = 16 * MIB;
    c->state.commit_interval_ms = 1000;
    c->state.commit_bytes_max = 32 * MIB;
    c->proposer.entry_bytes_max = MIB / 4;
    c->proposer.queue_bytes_max = 64 * MIB;
    c->state.queue_bytes_max = 64 * MIB;
    c->dispatch.lane_queue_max = 1024;
}

static void on_answer(struct hf_dispatch_req *req)
{
    struct bench_request *r = (struct bench_request *)(void *)req;

    r->b->answered++;
    r->b->failed += hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_ERROR;
    hf_sim_release_request(req);
}

static void send_one(struct bench *b, const struct hf_command *set, const struct hf_command *get, bool is_write)
{
    struct bench_request *r = hf_calloc(1, sizeof *r);
    const char *key = b->keys[hf_prng_below(&b->s->prng, BENCH_KEYS)];

    r->b = b;
    r->words[0] = hf_slice_str(is_write ? "SET" : "GET");
    r->words[1] = r->words[2] = hf_slice_str(key);
    r->req.args.at = r->words;
    r->req.args.n = is_write ? 3 : 2;
    r->req.command = is_write ? set : get;
    r->req.cb = on_answer;
    hf_lane_submit(b->lanes[b->sent++ % LANES], &r->req);
}

static double cpu_s(void)
{
    struct rusage u;

    getrusage(RUSAGE_SELF, &u);
    return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
           (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1000000;
}

static const struct hf_command *find(const char *name)
{
    struct hf_slice words[3] = {hf_slice_str(name), hf_slice_str("k"), hf_slice_str("v")};
    struct hf_args args = {.at = words, .n = strcmp(name, "SET") == 0 ? 3 : 2};
    struct hf_reply err = {0};
    const struct hf_command *c = hf_command_resolve(&args, &err);

    HF_ASSERT(c != NULL);
    return c;
}

bool hf_sim_bench(const struct hf_sim_bench *what)
{
    struct bench b = {0};
    const struct hf_command *set = find("SET"), *get = find("GET");
    uint64_t started_ms, due = 0;
    double used;
    bool ok;

    for (unsigned i = 0; i < BENCH_KEYS; i++)
        snprintf(b.keys[i], sizeof b.keys[i], "key%u", i);
    b.s = hf_sim_new(1);
    b.s->sizes = set_sizes;
    hf_sim_audit_deafen();
    hf_sim_logs_watch(NULL);
    hf_sim_begin(b.s, what->nodes, what->nodes);
    hf_sim_run_for(b.s, 4000);
    for (unsigned i = 0; i < LANES; i++)
        b.lanes[i] = hf_lane_open(hf_replica_dispatcher(b.s->nodes[i % what->nodes].node));
    started_ms = hf_sim_now_ms(b.s);
    used = cpu_s();
    for (uint64_t ms = 5; ms <= what->seconds * 1000; ms += 5) {
        for (; due < what->rate * ms / 1000; due++)
            send_one(&b, set, get, due % 100 < what->writes);
        hf_sim_world_run_until(b.s->world, started_ms + ms);
    }
    hf_sim_world_run_until(b.s->world, hf_sim_now_ms(b.s) + 1000);
    used = cpu_s() - used;
    for (unsigned i = 0; i < LANES; i++)
        hf_lane_close(b.lanes[i], hf_sim_release_request);
    printf("%u nodes, %" PRIu64 " commands in %u virtual seconds (%u %% writes), %" PRIu64 " answered, %" PRIu64
           " failed\n%.3f s of processor time: %.0f virtual seconds a second\n",
           what->nodes, b.sent, what->seconds, what->writes, b.answered, b.failed, used, what->seconds / used);
    ok = b.answered == b.sent && b.failed == 0;
    hf_sim_free(b.s);
    return ok;
}
