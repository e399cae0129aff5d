/* test_mesh.c: a node of shard 0 and its links to shard 1, on virtual time. The test plays the other nodes. */
#include "base/mem.h"
#include "base/util.h"
#include "command/feed.h"
#include "dispatch/outage.h"
#include "members/refusals.h"
#include "mesh/internal.h"
#include "placement/step.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#define N_NODES  3
#define N_TIMERS 8

struct hf_link {
    struct hf_hello hello;
    void *data;
    bool is_dialed, is_up, is_closed;
    uint64_t heard_ms;
    size_t queued;
    uint32_t n_sent[MESSAGE_OPINION + 1];
};

struct hf_shard_dial {
    bool is_open;
    struct hf_link link;
};

static struct {
    struct hf_env env;
    uint64_t now_ms;
    struct hf_timer *timers[N_TIMERS];
    struct hf_stats *stats;
    struct hf_map *map;
    struct hf_mesh *mesh;
    struct hf_shard_events events;
    struct hf_hello self;
    struct hf_shard_dial dials[N_NODES + 1]; /* by member id */
    struct hf_foreign_shard *shard;
    uint64_t awaited; /* the member that has unanswered commands */
    uint32_t n_commands, n_published;
    uint32_t n_records, n_gaps;
    uint64_t requested_after; /* by the last request for a feed */
    struct hf_call_spec call; /* the last one */
    bool has_heard_of_recovery;
} w;

/* ---- neighbors ----------------------------------------------------------------------------------- */

#define UNUSED __attribute__((unused))

static uint64_t boot_ms(struct hf_env *env UNUSED)
{
    return w.now_ms;
}
static void ignore_task(struct hf_env *env UNUSED, struct hf_task *task UNUSED)
{
}

static uint64_t boot_ns(struct hf_env *env)
{
    return boot_ms(env) * 1000000;
}

static void timer_stop(struct hf_env *env UNUSED, struct hf_timer *timer)
{
    if (timer->heap_pos != 0)
        w.timers[timer->heap_pos - 1] = NULL;
    timer->heap_pos = 0;
}

static void timer_start(struct hf_env *env, struct hf_timer *timer, uint64_t delay_ms)
{
    uint32_t i = 0;

    timer_stop(env, timer);
    while (i < N_TIMERS - 1 && w.timers[i] != NULL)
        i++;
    ck_assert_ptr_null(w.timers[i]);
    w.timers[i] = timer;
    timer->heap_pos = i + 1;
    timer->due_ms = w.now_ms + delay_ms;
}

struct hf_peers *hf_consensus_peers(struct hf_consensus *c UNUSED)
{
    return (void *)&w;
}
uint32_t hf_consensus_shard(const struct hf_consensus *c UNUSED)
{
    return 0;
}
bool hf_consensus_hears_of_recovery(struct hf_consensus *c UNUSED, uint64_t from UNUSED, const char *why UNUSED)
{
    return w.has_heard_of_recovery = true;
}
uint64_t hf_members_last_ancestor(const struct hf_consensus *c UNUSED)
{
    return 0;
}
void hf_dispatcher_set_lost(struct hf_dispatcher *d UNUSED, uint64_t lost_ns UNUSED)
{
}
bool hf_dispatcher_is_down(const struct hf_dispatcher *d UNUSED)
{
    return false;
}
bool hf_consensus_hears_leader(const struct hf_consensus *c UNUSED)
{
    return true;
}
enum hf_role hf_consensus_role(const struct hf_consensus *c UNUSED)
{
    return HF_ROLE_FOLLOWER;
}
uint64_t hf_consensus_term(const struct hf_consensus *c UNUSED)
{
    return 1;
}
uint64_t hf_consensus_own_term_index(const struct hf_consensus *c UNUSED)
{
    return 0;
}
void hf_consensus_status(const struct hf_consensus *c UNUSED, struct hf_consensus_status *out)
{
    memset(out, 0, sizeof *out);
}
const char *hf_endpoints_find(const struct hf_endpoints *list UNUSED, uint8_t protocol UNUSED)
{
    return "";
}
struct hf_slice hf_state_settings(const struct hf_state *st UNUSED)
{
    return hf_slice_str("");
}
const struct hf_map *hf_state_map(const struct hf_state *st UNUSED)
{
    return w.map;
}
uint64_t hf_state_applied_index(const struct hf_state *st UNUSED)
{
    return 0;
}
uint32_t hf_state_level(const struct hf_state *st UNUSED)
{
    return HF_LEVEL_MAX;
}

struct hf_dispatcher *hf_dispatcher_open_foreign(struct hf_dispatcher *home UNUSED, struct hf_foreign_shard *shard)
{
    w.shard = shard;
    return (void *)&w;
}

bool hf_dispatcher_awaits(const struct hf_dispatcher *d UNUSED, uint64_t member)
{
    return member == w.awaited;
}
void hf_dispatcher_on_role(struct hf_dispatcher *d UNUSED)
{
}
void hf_dispatcher_on_other_log(struct hf_dispatcher *d UNUSED)
{
}
void hf_dispatcher_stop(struct hf_dispatcher *d UNUSED)
{
}
void hf_dispatcher_close(struct hf_dispatcher *d UNUSED)
{
}
void hf_call_cancel(struct hf_call **slot)
{
    *slot = NULL;
}
struct hf_slice hf_settings_find(struct hf_slice settings UNUSED, const char *name UNUSED)
{
    return hf_slice_str("");
}
struct hf_lane *hf_lane_open(struct hf_dispatcher *d UNUSED)
{
    return NULL;
}
void *hf_lane_call(struct hf_lane *lane UNUSED, struct hf_call **slot UNUSED, const struct hf_call_spec *spec)
{
    w.call = *spec;
    return NULL;
}
void hf_dispatcher_add_listener(struct hf_dispatcher *d UNUSED, struct hf_feed_listener *listener UNUSED)
{
}
void hf_dispatcher_remove_listener(struct hf_dispatcher *d UNUSED, struct hf_feed_listener *listener UNUSED)
{
}
uint64_t hf_dispatcher_set_wants(struct hf_dispatcher *d UNUSED, struct hf_feed_listener *listener UNUSED,
                                 unsigned wants UNUSED)
{
    return 0;
}
void hf_proxy_on_link_up(struct hf_proxy *p UNUSED, struct hf_link *link UNUSED)
{
}
void hf_proxy_on_link_down(struct hf_proxy *p UNUSED, struct hf_link *link UNUSED)
{
}
void hf_proxy_on_message(struct hf_proxy *p UNUSED, struct hf_link *link UNUSED, uint8_t type UNUSED,
                         struct hf_slice payload UNUSED)
{
    w.n_commands++;
}

void hf_peers_serve_shards(struct hf_peers *p UNUSED, const struct hf_shard_events *events)
{
    w.events = *events;
}
void hf_peers_set_shard(struct hf_peers *p UNUSED, uint32_t shard UNUSED, uint32_t generation)
{
    w.self.generation = generation;
}
const struct hf_hello *hf_peers_self(const struct hf_peers *p UNUSED)
{
    return &w.self;
}

static struct hf_hello hello_of(uint32_t shard, uint64_t id, uint8_t incarnation, uint32_t generation)
{
    return (struct hf_hello){
        .shard = shard, .node_id = id, .store_id = id, .incarnation = {incarnation}, .generation = generation};
}

/* The port is the member's id. */
struct hf_shard_dial *hf_shard_dial_open(struct hf_peers *p UNUSED, const char *address, void *data)
{
    uint64_t id = strtoull(strchr(address, ':') + 1, NULL, 10);
    struct hf_shard_dial *dial = &w.dials[id];

    ck_assert(!dial->is_open);
    *dial = (struct hf_shard_dial){true, {.hello = hello_of(1, id, 1, 1), .data = data, .is_dialed = true}};
    return dial;
}

void hf_shard_dial_close(struct hf_shard_dial *dial)
{
    *dial = (struct hf_shard_dial){0};
}
void hf_shard_dial_hurry(struct hf_shard_dial *dial UNUSED)
{
}
uint64_t hf_link_silence_ms(const struct hf_link *link)
{
    return w.now_ms - link->heard_ms;
}
const struct hf_hello *hf_link_hello(const struct hf_link *link)
{
    return &link->hello;
}
bool hf_link_is_dialed(const struct hf_link *link)
{
    return link->is_dialed;
}
bool hf_link_certifies(const struct hf_link *link UNUSED, const char *name UNUSED, const char *machine UNUSED)
{
    return true;
}
size_t hf_link_queued(const struct hf_link *link)
{
    return link->queued;
}
void *hf_link_data(const struct hf_link *link)
{
    return link->data;
}
void hf_link_set_data(struct hf_link *link, void *data)
{
    link->data = data;
}
void hf_link_close(struct hf_link *link)
{
    link->is_closed = true;
}

int hf_link_send(struct hf_link *link, uint8_t type, bool urgent UNUSED, const struct hf_slice *parts, size_t n UNUSED)
{
    if (type == MESSAGE_FOLLOW)
        w.requested_after = hf_load_u64(parts[0].ptr + 8);
    link->n_sent[type]++;
    return 0;
}

int hf_link_send_loan(struct hf_link *link UNUSED, uint8_t type UNUSED, struct hf_slice head UNUSED,
                      const struct hf_link_loan *loan UNUSED)
{
    return HF_E_BUSY;
}

/* ---- the other nodes ----------------------------------------------------------------------------- */

static void pass(uint64_t ms)
{
    for (; ms > 0; ms--) {
        w.now_ms++;
        for (uint32_t i = 0; i < N_TIMERS; i++) {
            struct hf_timer *timer = w.timers[i];

            if (timer == NULL || timer->due_ms > w.now_ms)
                continue;
            timer_stop(&w.env, timer);
            timer->cb(timer);
        }
    }
}

static bool connects(struct hf_link *link)
{
    char why[256];

    link->heard_ms = w.now_ms;
    link->is_up = w.events.on_hello(w.events.data, link, why, sizeof why);
    if (link->is_up)
        w.events.on_link_up(w.events.data, link);
    return link->is_up;
}

/* Frees the bytes. */
static void receive(struct hf_link *link, enum message type, struct hf_buf *bytes)
{
    link->heard_ms = w.now_ms;
    w.events.on_message(w.events.data, link, (uint8_t)type, hf_buf_slice(bytes));
    hf_buf_free(bytes);
}

static struct hf_buf encode_view(uint64_t leader, uint64_t term)
{
    struct hf_view view = {.leader = leader, .term = term, .n_members = N_NODES};
    struct hf_buf bytes = {0};

    for (unsigned i = 0; i < N_NODES; i++) {
        view.members[i].id = i + 1;
        view.members[i].is_voter = true;
        snprintf(view.members[i].address, sizeof view.members[i].address, "host:%u", i + 1);
    }
    hf_view_encode(&view, &bytes);
    return bytes;
}

static void report(uint64_t member, uint64_t leader, uint64_t term)
{
    struct hf_buf bytes = encode_view(leader, term);
    struct hf_link *link = &w.dials[member].link;

    ck_assert(w.dials[member].is_open);
    ck_assert(link->is_up || connects(link));
    receive(link, MESSAGE_VIEW, &bytes);
}

static unsigned n_dials(void)
{
    unsigned n = 0;

    for (unsigned id = 1; id <= N_NODES; id++)
        n += w.dials[id].is_open;
    return n;
}

static void on_published(void *data UNUSED, struct hf_slice channel UNUSED, struct hf_slice message UNUSED)
{
    w.n_published++;
}

static void setup(void)
{
    memset(&w, 0, sizeof w);
    w.env = (struct hf_env){.boot_ms = boot_ms,
                            .boot_ns = boot_ns,
                            .timer_start = timer_start,
                            .timer_stop = timer_stop,
                            .post = ignore_task,
                            .unpost = ignore_task};
    w.now_ms = 1000;
    w.stats = hf_stats_new();
    w.map = hf_map_new();
    w.map->version = 5;
    hf_slots_add(&w.map->split.slots, 7);
    w.map->split.is_pending = true;
    w.map->shards[1].incarnation[0] = 1;
    w.map->shards[1].generation = 1;
    w.map->shards[1].n_nodes = N_NODES;
    for (unsigned i = 0; i < N_NODES; i++) {
        struct hf_map_node *n = &w.map->shards[1].nodes[i];

        n->id = n->store_id = i + 1;
        n->is_voter = true;
        snprintf(n->name, sizeof n->name, "n%u", i + 1);
        snprintf(n->address, sizeof n->address, "host:%u", i + 1);
    }
    w.map = hf_map_finish_split(w.map);
    w.mesh = hf_mesh_open(&(struct hf_mesh_parts){.env = &w.env, .stats = w.stats});
    hf_mesh_start(w.mesh);
    hf_mesh_set_subscriber(w.mesh, on_published, NULL);
    ck_assert_ptr_nonnull(hf_mesh_dispatcher(w.mesh, 1));
}

static void teardown(void)
{
    hf_mesh_stop(w.mesh);
    hf_mesh_close(w.mesh);
    for (uint32_t i = 0; i < N_TIMERS; i++)
        ck_assert_ptr_null(w.timers[i]);
    hf_free(w.map);
    hf_stats_free(w.stats);
}

/* ---- tests --------------------------------------------------------------------------------------- */

START_TEST(one_idle_link_remains)
{
    ck_assert_uint_eq(n_dials(), N_NODES);
    report(1, 2, 4);
    ck_assert(w.shard->leader == 2 && !hf_mesh_reaches_leader(w.mesh, 1));
    report(2, 2, 4);
    ck_assert(hf_mesh_reaches_leader(w.mesh, 1) && n_dials() == 1);
    for (int i = 0; i < 4; i++) {
        pass(3000);
        w.dials[2].link.heard_ms = w.now_ms; /* a keepalive */
    }
    ck_assert(n_dials() == 1 && w.dials[2].link.n_sent[MESSAGE_PING] == 0);
    pass(7000);
    ck_assert_msg(w.shard->lost_ns != 0, "a leader without keepalives is lost, even if nothing uses it");
}
END_TEST

START_TEST(a_frozen_leader_is_left)
{
    report(2, 2, 4);
    w.shard->on_use(w.shard);
    w.awaited = 2;
    pass(400);
    ck_assert(!hf_mesh_reaches_leader(w.mesh, 1) && n_dials() == N_NODES);
    report(1, 2, 4);
    ck_assert_msg(w.shard->leader == 2, "its commands are not given up while its followers still follow it");
    report(1, 3, 5);
    report(3, 3, 5);
    ck_assert(w.shard->leader == 3 && w.shard->term == 5 && hf_mesh_reaches_leader(w.mesh, 1));
    receive(&w.dials[2].link, MESSAGE_PONG, &(struct hf_buf){0});
    ck_assert_msg(w.shard->leader == 3, "a former leader that wakes up is not believed");
    ck_assert(w.dials[2].is_open && !w.dials[1].is_open);
    w.awaited = 0;
    pass(200);
    ck_assert_uint_eq(n_dials(), 1);
}
END_TEST

START_TEST(only_the_current_incarnation_gets_commands)
{
    struct hf_link old = {.hello = hello_of(1, 1, 1, 1)}, recovered = {.hello = hello_of(1, 1, 2, 2)};
    struct hf_link canceled = {.hello = hello_of(1, 1, 9, 1)}, child = {.hello = hello_of(2, 1, 3, 0)};

    w.dials[3].link.hello = canceled.hello;
    ck_assert(!connects(&w.dials[3].link));
    w.dials[3].link.hello = hello_of(2, 3, 1, 1);
    ck_assert_msg(!connects(&w.dials[3].link), "ids repeat between shards");
    w.dials[3].link.hello = hello_of(1, 3, 1, 1);
    w.dials[3].link.hello.store_id++;
    ck_assert_msg(!connects(&w.dials[3].link), "a second copy of a restored shard");
    ck_assert(connects(&canceled) && canceled.n_sent[MESSAGE_STAMP] == 1);
    receive(&canceled, MESSAGE_PROXY, &(struct hf_buf){0});
    ck_assert(canceled.is_closed && w.n_commands == 0);
    ck_assert_msg(connects(&child), "this node's map may be older");
    receive(&child, MESSAGE_PROXY, &(struct hf_buf){0});
    ck_assert_uint_eq(w.n_commands, 1);

    report(2, 2, 40);
    ck_assert(connects(&old) && connects(&recovered));
    ck_assert(old.is_closed && w.dials[2].link.is_closed && !recovered.is_closed);
    w.events.on_link_down(w.events.data, &w.dials[2].link);
    w.dials[2].link.is_up = false;
    ck_assert(!connects(&w.dials[2].link) && !connects(&(struct hf_link){.hello = old.hello}));
    hf_mesh_on_setting(w.mesh, hf_slice_str(HF_SETTING_MAP), hf_slice_str(""));
    ck_assert_msg(!connects(&w.dials[2].link), "a map with the lower generation changes nothing");
    w.dials[1].link.hello = recovered.hello;
    report(1, 1, 3);
    ck_assert(w.shard->leader == 1 && w.shard->term == 3);
    ck_assert(connects(&(struct hf_link){.hello = hello_of(0, 1, 0, 0)}) == false);
    w.events.on_link_down(w.events.data, &old);
    w.events.on_link_down(w.events.data, &recovered);
    w.events.on_link_down(w.events.data, &canceled);
    w.events.on_link_down(w.events.data, &child);
}
END_TEST

/* R487. The other side has refused this node's hello, so the link never comes up. */
START_TEST(a_hello_alone_displaces_no_shard)
{
    struct hf_link remnant = {.hello = hello_of(1, 1, 2, 2)};
    char why[256];

    report(2, 2, 4);
    ck_assert(w.events.on_hello(w.events.data, &remnant, why, sizeof why));
    ck_assert(!w.dials[2].link.is_closed && hf_mesh_reaches_leader(w.mesh, 1));
}
END_TEST

/* R960. Node 2 of shard 1 was dialed, and its incarnation begins with the byte 1. */
START_TEST(a_remnant_cannot_report_a_recovery)
{
    static const char refusal[] = "superseded: by 9: according to #0000000000000001 #0000000000000000";
    struct hf_link accepted = {0};

    w.events.on_refused(w.events.data, &w.dials[2].link, "superseded: by 9: according to #0000000000000002");
    w.events.on_refused(w.events.data, &accepted, refusal);
    ck_assert(!w.has_heard_of_recovery);
    w.events.on_refused(w.events.data, &w.dials[2].link, refusal);
    ck_assert(w.has_heard_of_recovery);
}
END_TEST

static void offer_map(struct hf_link *link, uint64_t version)
{
    struct hf_buf bytes = {0};

    hf_buf_put_u32(&bytes, 0);
    hf_buf_put_u64(&bytes, version);
    receive(link, MESSAGE_STAMP, &bytes);
}

static struct hf_buf encode_map(uint64_t version)
{
    struct hf_map *map = hf_map_copy(w.map);
    struct hf_buf bytes = {0};

    map->version = version;
    ck_assert(hf_map_encode(map, &bytes));
    hf_free(map);
    return bytes;
}

START_TEST(a_newer_map_is_requested_from_one_node_at_a_time)
{
    struct hf_link *first = &w.dials[1].link, *second = &w.dials[2].link;
    struct hf_buf bytes;

    report(1, 0, 4);
    report(2, 0, 4);
    offer_map(first, 9);
    pass(400);
    offer_map(second, 9);
    ck_assert(first->n_sent[MESSAGE_WANT] == 1 && second->n_sent[MESSAGE_WANT] == 0);
    pass(700);
    ck_assert_uint_eq(second->n_sent[MESSAGE_WANT], 1);
    bytes = encode_map(9);
    receive(second, MESSAGE_MAP, &bytes);
    bytes = encode_map(8);
    receive(first, MESSAGE_MAP, &bytes);
    hf_mesh_on_setting(w.mesh, hf_slice_str(HF_SETTING_MAP), hf_slice_str(""));
    ck_assert_uint_eq(hf_mesh_map(w.mesh)->version, 9);
}
END_TEST

static struct hf_buf encode_message(uint64_t term, uint64_t number)
{
    struct hf_buf bytes = {0};

    hf_buf_put_u64(&bytes, term);
    hf_buf_put_u64(&bytes, number);
    hf_buf_put_slice(&bytes, hf_slice_str("news"));
    hf_buf_put_slice(&bytes, hf_slice_str("text"));
    return bytes;
}

START_TEST(a_repeated_message_is_dropped)
{
    static const uint64_t sent[][2] = {{4, 1}, {4, 2}, {4, 1}, {4, 2}, {5, 1}, {4, 3}};

    report(2, 2, 4);
    for (size_t i = 0; i < sizeof sent / sizeof *sent; i++) {
        struct hf_buf bytes = encode_message(sent[i][0], sent[i][1]);

        receive(&w.dials[2].link, MESSAGE_PUBLISHED, &bytes);
    }
    ck_assert_uint_eq(w.n_published, 3);
}
END_TEST

static void on_records(void *data UNUSED, struct hf_slice records)
{
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    while (hf_feed_next(&in, &index, &r))
        w.n_records++;
}

static void on_confirmed(void *data UNUSED, uint32_t shard UNUSED, unsigned missed)
{
    w.n_gaps += missed != 0;
}

/* Answers a request with one record, followed by a truncated one. */
static void feed_with(uint64_t member, uint64_t number, uint8_t flags)
{
    struct hf_buf bytes = {0};

    hf_buf_put_u64(&bytes, number);
    hf_buf_put_u64(&bytes, 100);
    hf_buf_put_u8(&bytes, flags);
    hf_buf_put_u8(&bytes, HF_FEED_REPORTERS);
    hf_buf_put_u8(&bytes, HF_FEED_KEY);
    receive(&w.dials[member].link, MESSAGE_FEED, &bytes);
}

static void feed(uint64_t member, uint64_t number)
{
    feed_with(member, number, 0);
}

static void request_feed(uint64_t leader)
{
    static const struct hf_follower follower = {NULL, on_records, on_confirmed};

    report(leader, leader, 4);
    hf_mesh_follow(w.mesh, &follower, HF_FEED_KEYS);
    ck_assert(hf_mesh_awaits_feeds(w.mesh));
}

static void follow(uint64_t leader)
{
    request_feed(leader);
    feed(leader, w.mesh->following.number);
    ck_assert(!hf_mesh_awaits_feeds(w.mesh));
    ck_assert_uint_eq(w.n_records, 1);
}

/* R521 */
START_TEST(a_confirmation_after_the_reply_is_a_gap)
{
    request_feed(2);
    pass(HF_FOLLOW_HOLD_MS);
    ck_assert(!hf_mesh_awaits_feeds(w.mesh));
    feed(2, w.mesh->following.number);
    ck_assert_uint_eq(w.n_gaps, 1);
}
END_TEST

/* R520 */
START_TEST(a_feed_resumes_at_its_last_index_or_has_a_gap)
{
    follow(2);
    report(2, 2, 5);
    hf_follow_update(w.mesh);
    ck_assert_uint_eq(w.requested_after, 100);
    feed_with(2, w.mesh->following.number, FEED_GAP);
    ck_assert_uint_eq(w.n_gaps, 1);
}
END_TEST

START_TEST(a_feed_continues_only_in_its_incarnation)
{
    static const uint8_t recovered[16] = {9, 9};

    follow(2);
    report(2, 2, 5);
    hf_follow_update(w.mesh);
    feed(2, w.mesh->following.number - 1); /* the new stream repeats these records */
    feed(2, w.mesh->following.number);
    ck_assert_uint_eq(w.n_records, 2);
    ck_assert_uint_eq(w.n_gaps, 0);

    hf_other_set_incarnation(w.mesh->others[1], recovered, 1);
    report(2, 2, 6);
    hf_follow_update(w.mesh);
    feed(2, w.mesh->following.number);
    ck_assert_uint_eq(w.n_gaps, 1);
}
END_TEST

START_TEST(only_a_read_proves_that_a_feed_is_complete)
{
    struct hf_dispatch_req read = {0};

    follow(2);
    pass(1000);
    hf_mesh_follow_tick(w.mesh);
    feed(2, w.mesh->following.number); /* a deposed leader can send this */
    ck_assert_uint_eq(hf_mesh_feed_lag_ms(w.mesh, 1), 1000);
    pass(10);
    hf_buf_put_u8(&read.reply.buf, HF_REPLY_NULL);
    w.call.cb(w.call.data, &read);
    hf_buf_free(&read.reply.buf);
    feed(2, w.mesh->following.number - 1);
    ck_assert_uint_eq(hf_mesh_feed_lag_ms(w.mesh, 1), 1010);
    feed(2, w.mesh->following.number);
    ck_assert_uint_eq(hf_mesh_feed_lag_ms(w.mesh, 1), 10);
}
END_TEST

/* ---- realms -------------------------------------------------------------------------------------- */

#define REALM (HF_KEY_SLOTS + 7u)

static void on_realm_record(struct hf_realm_feed *f, const struct hf_feed_record *r)
{
    ck_assert_uint_eq(r->realm, f->realm);
    w.n_records++;
}
static void on_realm_past(struct hf_realm_feed *f UNUSED, uint64_t after UNUSED)
{
}
static void on_realm_event(struct hf_realm_feed *f UNUSED)
{
}
static void on_realm_gap(struct hf_realm_feed *f UNUSED)
{
    w.n_gaps++;
}

/* A FEED with the realm's status and one message. `heir` is the first byte of an incarnation, or 0. */
static struct hf_buf encode_realm_feed(uint64_t confirmed, uint8_t heir)
{
    struct hf_feed feed = {.wants = HF_FEED_MESSAGES, .index = 100, .realm = REALM};
    struct hf_buf bytes = {0}, section = {0};
    uint8_t incarnation[16] = {heir};

    hf_feed_message(&feed, hf_slice_str("channel"), hf_slice_str("text"), false);
    hf_buf_put_u64(&section, 1);
    hf_buf_put_u8(&section, heir != 0 ? ITEM_UNSERVED : ITEM_SERVED);
    hf_buf_put_u64(&section, REALM);
    hf_buf_put_u64(&section, confirmed);
    hf_buf_put_slice(&section, hf_slice(incarnation, heir != 0 ? sizeof incarnation : 0));
    hf_buf_put_u8(&section, ITEM_RECORD);
    hf_buf_put_u64(&section, REALM);
    hf_buf_put_u64(&section, feed.index);
    hf_buf_put_slice(&section, hf_buf_slice(&feed.records));
    hf_buf_put_u64(&bytes, w.mesh->following.number);
    hf_buf_put_u64(&bytes, feed.index);
    hf_buf_put_u8(&bytes, FEED_HAS_REALMS);
    hf_buf_put_slice(&bytes, hf_buf_slice(&section));
    hf_buf_free(&section);
    hf_buf_free(&feed.records);
    return bytes;
}

static void feed_realm(uint64_t confirmed, uint8_t heir)
{
    struct hf_buf bytes = encode_realm_feed(confirmed, heir);

    receive(&w.dials[2].link, MESSAGE_FEED, &bytes);
}

static void follow_realm(struct hf_realm_feed *f)
{
    static const struct hf_realm_feed_events events = {on_realm_record, on_realm_past,  on_realm_record, on_realm_event,
                                                       on_realm_event,  on_realm_event, on_realm_gap};

    report(2, 2, 4);
    hf_realm_feed_open(w.mesh, f, REALM, &events);
    hf_realm_feed_want(f, HF_FEED_MESSAGES);
    feed_realm(0, 0);
    ck_assert(hf_realm_feed_is_awaited(f));
    feed_realm(f->raised, 0);
    ck_assert(!hf_realm_feed_is_awaited(f));
    ck_assert_uint_eq(w.n_records, 2);
}

/* R607 */
START_TEST(a_late_confirmation_is_a_gap_for_a_realm)
{
    struct hf_realm_feed f;

    follow_realm(&f);
    hf_realm_feed_want(&f, HF_FEED_MESSAGES | HF_FEED_KEYS);
    w.now_ms += HF_REALM_HOLD_MS;
    ck_assert(!hf_realm_feed_is_awaited(&f));
    ck_assert_uint_eq(w.n_gaps, 0);
    feed_realm(f.raised, 0);
    ck_assert_uint_eq(w.n_gaps, 1);
    hf_realm_feed_close(&f);
}
END_TEST

/* R608: the feed has reached no split, a canceled one, or the one that finishes. */
START_TEST(a_realm_continues_only_from_its_fork)
{
    struct hf_realm_feed f;

    follow_realm(&f);
    feed_realm(0, (uint8_t)_i);
    hf_mesh_other(w.mesh, 2)->incarnation[0] = 2;
    w.mesh->map->owners[7] = 2;
    hf_follow_update(w.mesh);
    ck_assert_uint_eq(f.shard, 2);
    ck_assert_uint_eq(w.n_gaps, _i != 2);
    feed_realm(0, 0);
    ck_assert_uint_eq(w.n_records, 3);
    hf_realm_feed_close(&f);
}
END_TEST

START_TEST(a_recovery_is_a_gap_for_a_realm)
{
    static const uint8_t recovered[16] = {9, 9};
    struct hf_realm_feed f;

    follow_realm(&f);
    hf_other_set_incarnation(w.mesh->others[1], recovered, 1);
    report(2, 2, 6);
    hf_follow_update(w.mesh);
    feed_realm(0, 0);
    feed_realm(0, 0);
    ck_assert_uint_eq(w.n_gaps, 1);
    hf_realm_feed_close(&f);
}
END_TEST

/* Returns the size of a section in which a realm has n messages of 64 KiB, and passes it to the follower. */
static size_t relay_messages(struct contact *guest, uint64_t realm, unsigned n)
{
    static const uint8_t text[64 << 10] = {0};
    struct hf_feed feed = {.wants = HF_FEED_MESSAGES, .index = 100, .realm = realm};
    struct hf_buf section = {0};
    size_t size;

    for (unsigned i = 0; i < n; i++)
        hf_feed_message(&feed, hf_slice_str("channel"), hf_slice(text, sizeof text), false);
    hf_guest_realms_begin(w.mesh, guest, 0, &section);
    hf_guest_realms_select(guest, hf_buf_slice(&feed.records), &section);
    hf_realms_receive(w.mesh->others[1], hf_buf_slice(&section), false);
    size = section.len;
    hf_buf_free(&section);
    hf_buf_free(&feed.records);
    return size;
}

/* R610 */
START_TEST(a_flood_is_a_gap_only_for_its_realm)
{
    struct contact guest = {.link = &w.dials[1].link};
    struct hf_buf list = {0};
    struct hf_realm_feed f;

    follow_realm(&f);
    for (uint64_t realm = REALM; realm <= REALM + 1; realm++) {
        hf_buf_put_u64(&list, realm);
        hf_buf_put_u64(&list, 0);
        hf_buf_put_u8(&list, HF_FEED_MESSAGES);
    }
    hf_guest_realms_change(&guest.realms, hf_buf_slice(&list));
    hf_guest_realms_on_sent(&guest.realms);
    guest.link->queued = QUEUED_BYTES_MAX - (2 << 20);
    ck_assert_uint_lt(relay_messages(&guest, REALM, 40), 2 << 20);
    ck_assert_uint_lt(relay_messages(&guest, REALM, 40), 100);
    ck_assert_uint_gt(relay_messages(&guest, REALM + 1, 8), 8 << 16);
    ck_assert_uint_eq(w.n_gaps, 2);
    guest.link->queued = 0;
    ck_assert_uint_gt(relay_messages(&guest, REALM, 40), 40 << 16);
    ck_assert_uint_eq(w.n_gaps, 2);
    hf_guest_realms_free(&guest.realms);
    hf_realm_feed_close(&f);
    hf_buf_free(&list);
}
END_TEST

START_TEST(damaged_messages_of_realms_are_harmless)
{
    struct guest_realms guest = {0};
    struct hf_realm_feed f;
    struct hf_prng prng;

    hf_prng_seed(&prng, 72);
    follow_realm(&f);
    for (unsigned i = 0; i < 5000; i++) {
        struct hf_buf bytes = encode_realm_feed(i, i % 2);
        size_t at = hf_prng_below(&prng, bytes.len);

        bytes.data[at] = (uint8_t)hf_prng_next(&prng);
        hf_guest_realms_change(&guest, hf_slice(bytes.data, hf_prng_below(&prng, bytes.len)));
        receive(&w.dials[2].link, MESSAGE_FEED, &bytes);
    }
    hf_guest_realms_free(&guest);
    hf_realm_feed_close(&f);
}
END_TEST

START_TEST(damaged_messages_are_harmless)
{
    struct hf_link *link = &w.dials[1].link;
    struct hf_prng prng;

    hf_prng_seed(&prng, 58);
    w.awaited = 1; /* keeps the link */
    report(1, 1, 4);
    for (unsigned i = 0; i < 1000; i++) {
        enum message type = (enum message)(MESSAGE_VIEW + hf_prng_below(&prng, MESSAGE_PUBLISHED));
        struct hf_buf bytes = type == MESSAGE_MAP    ? encode_map(1)
                              : type == MESSAGE_VIEW ? encode_view(1, 4)
                                                     : encode_message(4, i);
        size_t at = hf_prng_below(&prng, bytes.len);

        if (hf_prng_below(&prng, 2) == 0)
            bytes.len = at;
        else if (type != MESSAGE_VIEW || bytes.data[at] < ' ') /* the ports must remain ids */
            bytes.data[at] = (uint8_t)hf_prng_below(&prng, ' ');
        receive(link, type, &bytes);
        ck_assert_uint_le(hf_mesh_view(w.mesh, 1)->n_members, HF_SHARD_NODES_MAX);
        report(1, 1, 4);
    }
    ck_assert(link->is_closed);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("mesh");
    TCase *t = tcase_create("mesh");
    SRunner *r;
    int failed;

    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, one_idle_link_remains);
    tcase_add_test(t, a_frozen_leader_is_left);
    tcase_add_test(t, only_the_current_incarnation_gets_commands);
    tcase_add_test(t, a_hello_alone_displaces_no_shard);
    tcase_add_test(t, a_remnant_cannot_report_a_recovery);
    tcase_add_test(t, a_newer_map_is_requested_from_one_node_at_a_time);
    tcase_add_test(t, a_repeated_message_is_dropped);
    tcase_add_test(t, a_confirmation_after_the_reply_is_a_gap);
    tcase_add_test(t, a_feed_resumes_at_its_last_index_or_has_a_gap);
    tcase_add_test(t, a_feed_continues_only_in_its_incarnation);
    tcase_add_loop_test(t, a_realm_continues_only_from_its_fork, 0, 3);
    tcase_add_test(t, a_late_confirmation_is_a_gap_for_a_realm);
    tcase_add_test(t, a_recovery_is_a_gap_for_a_realm);
    tcase_add_test(t, a_flood_is_a_gap_only_for_its_realm);
    tcase_add_test(t, damaged_messages_of_realms_are_harmless);
    tcase_add_test(t, only_a_read_proves_that_a_feed_is_complete);
    tcase_add_test(t, damaged_messages_are_harmless);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
