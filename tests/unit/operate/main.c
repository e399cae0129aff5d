/* main.c: tests of src/shard/operate with test doubles: consensus and state copies that complete when the test says so,
 * and a lane that records its input. */
#include "doubles.h"
#include "local/local.h"

#include "apply/point.h"
#include "apply/rewrite.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/operation.h"
#include "consensus/zones.h"
#include "dispatch/operation.h"
#include "dispatch/outage.h"
#include "map/map.h"
#include "members/members.h"
#include "operate/operate.h"
#include "proxy/wire.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

static struct test_env te;
static struct hf_stats *stats;
static struct hf_consensus consensus;
static struct hf_state state;
static struct hf_operator *o;
static const struct hf_operator_ops *ops;

/* ---- consensus, state, proposer ------------------------------------------------------------------------ */

static struct hf_member_request *asked[8];
static uint32_t n_asked;

const char *hf_members_choose(struct hf_consensus *c, struct hf_member_request *req)
{
    hf_members_operate(c, req);
    return NULL;
}

void hf_members_operate(struct hf_consensus *c, struct hf_member_request *req)
{
    ck_assert_ptr_eq(c, &consensus);
    asked[n_asked++] = req;
}

static uint64_t applied_index;
static unsigned n_commits;
static uint64_t change_index;

static const char *failure;

void hf_members_fail(struct hf_consensus *c, int err, const char *why)
{
    (void)c;
    ck_assert_int_eq(err, HF_E_VERSION);
    failure = why;
}

uint64_t hf_members_change_index(const struct hf_consensus *c)
{
    (void)c;
    return change_index;
}

/* No member has a zone. */
bool hf_consensus_put_zones(const struct hf_consensus *c, struct hf_buf *out)
{
    (void)c;
    (void)out;
    return false;
}

void hf_consensus_set_recorded_zones(struct hf_consensus *c, struct hf_slice text)
{
    (void)c;
    (void)text;
}

void hf_consensus_set_leader_zones(struct hf_consensus *c, struct hf_slice list)
{
    (void)c;
    (void)list;
}

uint64_t hf_state_applied_index(const struct hf_state *st)
{
    (void)st;
    return applied_index;
}

uint64_t hf_state_reported_index(const struct hf_state *st)
{
    return hf_state_applied_index(st);
}

void hf_state_commit(struct hf_state *st)
{
    (void)st;
    n_commits++;
}

static struct hf_propose_req *proposed;
static uint32_t n_proposed, proposed_level;
static int propose_rc;

int hf_propose(struct hf_proposer *p, struct hf_propose_req *req, struct hf_plan *plan)
{
    (void)p;
    ck_assert_uint_eq(plan->payload.len, 4);
    if (propose_rc != 0)
        return propose_rc;
    proposed = req;
    proposed_level = hf_load_u32(plan->payload.data);
    n_proposed++;
    return 0;
}

static void end_proposal(enum hf_fate fate)
{
    struct hf_propose_req *req = proposed;

    proposed = NULL;
    req->cb(req, fate, hf_slice(NULL, 0));
}

/* ---- lanes --------------------------------------------------------------------------------------------- */

struct hf_lane {
    struct hf_dispatch_req *req; /* the one that waits for its answer */
    uint32_t n;
    bool is_closed;
};
static struct hf_lane the_lane;

struct hf_lane *hf_lane_open(struct hf_dispatcher *d)
{
    (void)d;
    return &the_lane;
}

struct hf_dispatcher *hf_mesh_dispatcher(struct hf_mesh *m, uint32_t shard)
{
    (void)m;
    ck_abort_msg("a single shard needs no dispatcher for shard %u", shard);
    return NULL;
}

struct hf_lane *hf_lane_trust(struct hf_lane *lane)
{
    return lane;
}

struct hf_lane *hf_lane_fail_fast(struct hf_lane *lane)
{
    return lane;
}

uint32_t hf_mesh_shard(const struct hf_mesh *m)
{
    (void)m;
    return 0;
}

const struct hf_view *hf_mesh_view(struct hf_mesh *m, uint32_t shard)
{
    (void)m;
    (void)shard;
    return NULL;
}

bool hf_mesh_reaches_leader(const struct hf_mesh *m, uint32_t shard)
{
    (void)m;
    return shard == 0;
}

uint32_t hf_dispatcher_unready(const struct hf_dispatcher *d)
{
    (void)d;
    return 0;
}

void hf_lane_submit(struct hf_lane *lane, struct hf_dispatch_req *req)
{
    ck_assert(!lane->is_closed);
    ck_assert_ptr_null(lane->req);
    memset(&req->reply, 0, sizeof req->reply);
    lane->req = req;
    lane->n++;
}

void hf_lane_close(struct hf_lane *lane, void (*release)(struct hf_dispatch_req *req))
{
    lane->is_closed = true;
    ck_assert(release == NULL);
    hf_free(lane->req);
    lane->req = NULL;
}

/* The words of what waits in the lane. */
static const char *in_lane(void)
{
    static char line[200];
    const struct hf_args *args;

    if (the_lane.req == NULL)
        return "";
    args = &the_lane.req->args;
    ck_assert_uint_eq(args->n, 3);
    ck_assert_uint_eq(the_lane.req->command->flags, HF_CMD_WRITE);
    snprintf(line, sizeof line, "%.*s %.*s %.*s", (int)args->at[0].len, (const char *)args->at[0].ptr,
             (int)args->at[1].len, (const char *)args->at[1].ptr, (int)args->at[2].len, (const char *)args->at[2].ptr);
    return line;
}

static void answer_lane(const char *error)
{
    struct hf_dispatch_req *req = the_lane.req;

    the_lane.req = NULL;
    if (error)
        hf_reply_error(&req->reply, error);
    else
        hf_reply_ok(&req->reply);
    req->outcome = hf_wire_outcome(hf_buf_slice(&req->reply.buf));
    req->cb(req);
}

/* ---- copies -------------------------------------------------------------------------------------------- */

struct hf_snapshot_reader {
    struct hf_snapshot_info info;
    struct hf_snapshot_read *read;
    bool is_closed;
};
static struct hf_snapshot_reader readers[8];
static struct hf_snapshot_request *copies[8];
static uint32_t n_copies, n_given;

void hf_snapshots_copy(struct hf_snapshots *s, struct hf_snapshot_request *req)
{
    (void)s;
    copies[n_copies++] = req;
}

static const struct hf_snapshot_request *canceled;
static uint64_t current_lane, closed_lanes; /* the second has a bit for each */

bool hf_snapshots_cancel(struct hf_snapshots *s, struct hf_snapshot_request *req)
{
    (void)s;
    canceled = req;
    return true;
}

uint64_t hf_operation_lane(const struct hf_operation *op)
{
    (void)op;
    return current_lane;
}

bool hf_dispatcher_has_lane(const struct hf_dispatcher *d, uint64_t lane)
{
    (void)d;
    return (closed_lanes >> lane & 1) == 0;
}

uint64_t hf_snapshots_free_min(const struct hf_snapshots *s)
{
    (void)s;
    return 0;
}

const char *hf_snapshot_reader_path(const struct hf_snapshot_reader *r)
{
    (void)r;
    return "copy.db";
}

const struct hf_snapshot_info *hf_snapshot_reader_info(const struct hf_snapshot_reader *r)
{
    ck_assert(!r->is_closed);
    return &r->info;
}

struct hf_snapshot_blocks hf_snapshot_reader_blocks(const struct hf_snapshot_reader *r)
{
    (void)r;
    return (struct hf_snapshot_blocks){0};
}

bool hf_snapshot_reader_is_clean(const struct hf_snapshot_reader *r)
{
    return !r->is_closed;
}

void hf_snapshot_reader_read(struct hf_snapshot_reader *r, struct hf_snapshot_read *read)
{
    ck_assert_ptr_null(r->read);
    r->read = read;
}

void hf_snapshot_reader_close(struct hf_snapshot_reader *r)
{
    ck_assert(!r->is_closed);
    ck_assert_ptr_null(r->read);
    r->is_closed = true;
}

static void give_copy(uint32_t i)
{
    struct hf_snapshot_reader *r = &readers[n_given++];

    memset(r, 0, sizeof *r);
    r->info = (struct hf_snapshot_info){.index = 7, .term = 3, .level = 2, .bytes = 100};
    memset(r->info.digest, 0xab, sizeof r->info.digest);
    copies[i]->cb(copies[i], 0, r, NULL);
}

static void give_bytes(struct hf_snapshot_reader *r, int rc, const char *bytes)
{
    struct hf_snapshot_read *read = r->read;

    r->read = NULL;
    read->cb(read, rc, hf_slice_str(bytes));
}

/* ---- restore points, which a cluster with one shard never has ---------------------------------------- */

void hf_state_await_point(struct hf_state *st, uint64_t id)
{
    (void)st;
    (void)id;
}

void hf_state_release_point(struct hf_state *st)
{
    (void)st;
}

enum hf_point_step hf_state_point(const struct hf_state *st, uint64_t *index)
{
    (void)st;
    *index = 0;
    return HF_POINT_NONE;
}

bool hf_snapshots_has_held(const struct hf_snapshots *s, uint64_t index)
{
    (void)s;
    (void)index;
    return false;
}

/* ---- integrity ----------------------------------------------------------------------------------------- */

static struct hf_integrity *integrity;

bool hf_state_has_dead_rows(const struct hf_state *st, int64_t time_ms)
{
    (void)st;
    (void)time_ms;
    return false;
}

static uint64_t answered_index(void *data)
{
    (void)data;
    return applied_index;
}

uint64_t hf_scrub_request(struct hf_scrub *s)
{
    (void)s;
    return 1;
}

struct hf_scrub_status hf_scrub_status(const struct hf_scrub *s)
{
    (void)s;
    return (struct hf_scrub_status){.step = "idle", .detail = ""};
}

const char *hf_scrub_result_name(enum hf_scrub_result result)
{
    (void)result;
    return "none";
}

/* ---- the configuration --------------------------------------------------------------------------------- */

/* "local*" belongs to the node, "cluster*" to the cluster, the value "bad" to nobody. */
static char sets[400];
static const char *refused_value;

static bool check_settings(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                           bool *is_cluster, char *err, size_t err_size)
{
    ck_assert_ptr_eq(data, sets);
    for (uint32_t i = 0; i < n; i++) {
        if (hf_slice_is(values[i], "bad")) {
            snprintf(err, err_size, "bad value");
            return false;
        }
        is_cluster[i] = (names[i].ptr[0] | 0x20) == 'c';
    }
    return true;
}

static void note_setting(struct hf_slice name, struct hf_slice value, const char *mark)
{
    size_t n = strlen(sets);

    snprintf(sets + n, sizeof sets - n, "%.*s=%.*s%s;", (int)name.len, (const char *)name.ptr, (int)value.len,
             value.len ? (const char *)value.ptr : "", mark);
}

static bool set_setting(void *data, struct hf_slice name, struct hf_slice value, char *err, size_t err_size)
{
    (void)data;
    if (refused_value && hf_slice_is(value, refused_value)) {
        snprintf(err, err_size, "refused");
        return false;
    }
    note_setting(name, value, "");
    return true;
}

/* A secret does not go into the log. */
static void replicated_value(void *data, struct hf_slice name, struct hf_slice value, struct hf_buf *out)
{
    bool is_secret = hf_slice_is(value, "secret");

    ck_assert_ptr_eq(data, sets);
    ck_assert_uint_gt(name.len, 0);
    hf_buf_put(out, is_secret ? (const void *)"digest" : value.ptr, is_secret ? 6 : value.len);
}

static unsigned n_ready;

static void count_ready(void *data)
{
    ck_assert_ptr_eq(data, sets);
    n_ready++;
}

/* Held back until a test lets the disk go on. */
static struct {
    bool is_slow;
    void (*cb)(void *arg, const char *why);
    void *arg;
} keeping;

static void keep_settings(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                          void (*cb)(void *arg, const char *why), void *arg)
{
    (void)data;
    for (uint32_t i = 0; i < n; i++) {
        if (refused_value && hf_slice_is(values[i], refused_value)) {
            cb(arg, "refused");
            return;
        }
    }
    for (uint32_t i = 0; i < n; i++)
        note_setting(names[i], values[i], "!");
    keeping.cb = cb;
    keeping.arg = arg;
    if (!keeping.is_slow)
        cb(arg, NULL);
}

static const struct hf_settings_ops settings = {
    .data = sets, .check = check_settings, .replicated = replicated_value, .keep = keep_settings, .set = set_setting};
static const struct hf_settings_ops awaiting = {.data = sets,
                                                .awaited = "cluster-p",
                                                .ready = count_ready,
                                                .check = check_settings,
                                                .replicated = replicated_value,
                                                .keep = keep_settings,
                                                .set = set_setting};

/* ---- the whole ----------------------------------------------------------------------------------------- */

struct request {
    struct hf_dispatch_req req; /* first, for hf_operation_realm */
    struct hf_operation op;
    int calls;
    char text[400];
};

static void on_done(struct hf_operation *op)
{
    struct request *r = op->data;
    struct hf_slice flat = hf_buf_slice(&op->reply.buf);
    bool has_text = hf_reply_first_tag(flat) == HF_REPLY_STATUS || hf_reply_first_tag(flat) == HF_REPLY_ERROR ||
                    hf_reply_first_tag(flat) == HF_REPLY_BULK;

    ck_assert(hf_reply_is_valid(flat));
    r->calls++;
    snprintf(r->text, sizeof r->text, "%.*s", has_text ? (int)flat.len - 5 : 0, (const char *)flat.ptr + 5);
}

static struct hf_operation *fresh(struct request *r)
{
    hf_reply_free(&r->op.reply);
    memset(r, 0, sizeof *r);
    r->op.data = r;
    r->op.cb = on_done;
    return &r->op;
}

static void done(struct request *r, const char *prefix)
{
    ck_assert_int_eq(r->calls, 1);
    ck_assert_msg(strncmp(r->text, prefix, strlen(prefix)) == 0, "%s", r->text);
    fresh(r);
}

static struct request rq[8];
static struct hf_operator_config config;

static void begin_with(const struct hf_settings_ops *s)
{
    test_env_init(&te);
    test_consensus_init(&consensus, &te);
    test_state_init(&state);
    stats = hf_stats_new();
    n_asked = n_copies = n_given = n_proposed = 0;
    consensus.members_level = 0;
    failure = NULL;
    propose_rc = 0;
    proposed = NULL;
    memset(&the_lane, 0, sizeof the_lane);
    sets[0] = 0;
    refused_value = NULL;
    config = (struct hf_operator_config){
        .backups_max = 2, .backup_idle_ms = 1000, .backup_chunk_max = 50, .backup_wait_ms = 3000};
    config.integrity = integrity =
        hf_integrity_open(&te.env, &(struct hf_integrity_events){.applied_index = answered_index}, stats);
    ck_assert_int_eq(hf_operator_open(&te.env, &config, &consensus, NULL, &state, NULL, s, stats, &o), 0);
    ops = hf_operator_ops(o);
    applied_index = change_index = 0;
    n_commits = 0;
    for (int i = 0; i < 8; i++)
        fresh(&rq[i]);
}

static void begin(void)
{
    begin_with(&settings);
    hf_operator_set_dispatcher(o, NULL, NULL);
}

static void end(void)
{
    hf_operator_close(o);
    for (int i = 0; i < 8; i++)
        fresh(&rq[i]);
    test_consensus_free(&consensus);
    hf_integrity_close(integrity);
    hf_stats_free(stats);
    test_env_free(&te);
}

/* START, which hears from the leader that the state here has come far enough. */
static void ask_for_copy(struct request *r)
{
    ops->backup_start(ops->data, fresh(r), false, HF_BACKUP_UNSPECIFIED);
    if (r->calls > 0)
        return;
    test_consensus_answer_index(&consensus, 0, applied_index, 0);
    test_env_pass(&te, 0);
}

/* ---- members ------------------------------------------------------------------------------------------- */

START_TEST(test_member_requests)
{
    begin();
    ops->member(ops->data, fresh(&rq[0]), HF_MEMBER_REPLACE, hf_slice_str("old"), hf_slice_str("new"));
    ops->member(ops->data, fresh(&rq[1]), HF_MEMBER_TRANSFER, hf_slice_str(""), hf_slice_str(""));
    ops->member(ops->data, fresh(&rq[2]), HF_MEMBER_REMOVE, hf_slice_str("3"), hf_slice_str(""));
    ck_assert_uint_eq(n_asked, 3);
    ck_assert_int_eq(asked[0]->op, HF_MEMBER_REPLACE);
    ck_assert_str_eq(asked[0]->node, "old");
    ck_assert_str_eq(asked[0]->other, "new");
    ck_assert_uint_eq(asked[0]->timeout_ms, 30000);
    ck_assert_str_eq(asked[1]->node, "");
    asked[1]->cb(asked[1], 0, "node 2 leads");
    done(&rq[1], "OK node 2 leads");
    asked[0]->cb(asked[0], HF_E_BUSY, "ERR another change is under way");
    done(&rq[0], "ERR another change is under way");
    asked[2]->cb(asked[2], 0, "OK removed");
    done(&rq[2], "OK removed");
    end();
}
END_TEST

START_TEST(test_member_words_have_limits)
{
    char name[66], address[257];

    begin();
    memset(name, 'n', 66);
    memset(address, 'a', 257);
    ops->member(ops->data, fresh(&rq[0]), HF_MEMBER_ADD, hf_slice(name, 64), hf_slice(address, 255));
    ck_assert_uint_eq(n_asked, 1);
    ck_assert_uint_eq(strlen(asked[0]->node), 64);
    ck_assert_uint_eq(strlen(asked[0]->other), 255);
    ops->member(ops->data, fresh(&rq[1]), HF_MEMBER_ADD, hf_slice(name, 65), hf_slice(address, 1));
    done(&rq[1], "ERR ");
    ops->member(ops->data, fresh(&rq[1]), HF_MEMBER_ADD, hf_slice(name, 1), hf_slice(address, 256));
    done(&rq[1], "ERR ");
    ops->member(ops->data, fresh(&rq[1]), HF_MEMBER_ADD, hf_slice("a\0b", 3), hf_slice(address, 1));
    done(&rq[1], "ERR ");
    ck_assert_uint_eq(n_asked, 1);
    asked[0]->cb(asked[0], 0, "");
    ck_assert_str_eq(rq[0].text, "OK");
    done(&rq[0], "OK");
    end();
}
END_TEST

START_TEST(test_close_answers_everybody)
{
    begin();
    ops->member(ops->data, fresh(&rq[0]), HF_MEMBER_REMOVE, hf_slice_str("3"), hf_slice_str(""));
    ask_for_copy(&rq[1]);
    ask_for_copy(&rq[2]);
    give_copy(1);
    ck_assert_int_eq(rq[2].calls, 1);
    ops->config_set(ops->data, fresh(&rq[3]), &(struct hf_slice){(const uint8_t *)"cluster", 7},
                    &(struct hf_slice){(const uint8_t *)"1", 1}, 1);
    ck_assert_str_eq(in_lane(), "_setting config.cluster 1");
    hf_operator_close(o);
    done(&rq[0], "UNKNOWN ");
    done(&rq[1], "NOLEADER ");
    done(&rq[3], "UNKNOWN ");
    ck_assert(readers[0].is_closed);
    ck_assert(the_lane.is_closed);
    for (int i = 0; i < 8; i++)
        fresh(&rq[i]);
    test_consensus_free(&consensus);
    hf_integrity_close(integrity);
    hf_stats_free(stats);
    test_env_free(&te);
}
END_TEST

/* ---- backups ------------------------------------------------------------------------------------------- */

/* The number under "id" of START's map. */
static uint64_t id_of(struct request *r)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&r->op.reply.buf));

    ck_assert_int_eq(r->calls, 1);
    ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_MAP);
    ck_assert_uint_eq(hf_read_u32(&in), 8);
    ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_BULK);
    ck_assert(hf_slice_is(hf_read_slice(&in), "id"));
    ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_INT);
    return hf_read_u64(&in);
}

static bool has_bytes(const struct request *r, const char *bytes)
{
    struct hf_slice flat = hf_buf_slice(&r->op.reply.buf);
    size_t n = strlen(bytes);

    for (size_t i = 0; i + n <= flat.len; i++)
        if (memcmp(flat.ptr + i, bytes, n) == 0)
            return true;
    return false;
}

static uint64_t start_backup(struct request *r)
{
    uint64_t id;

    ask_for_copy(r);
    ck_assert_int_eq(r->calls, 0);
    give_copy(n_copies - 1);
    id = id_of(r);
    ck_assert(has_bytes(r, "abababababababababababababababab"));
    fresh(r);
    return id;
}

START_TEST(test_backup_is_read_and_ended)
{
    uint64_t id;

    begin();
    id = start_backup(&rq[0]);
    ops->backup_read(ops->data, fresh(&rq[0]), id, 50, 50);
    ck_assert_int_eq(rq[0].calls, 0);
    ck_assert_uint_eq(readers[0].read->offset, 50);
    ck_assert_uint_eq(readers[0].read->n, 50);
    give_bytes(&readers[0], 0, "hello");
    done(&rq[0], "hello");
    ops->backup_read(ops->data, fresh(&rq[0]), id, 100, 1); /* the very end: nothing, and no error */
    give_bytes(&readers[0], 0, "");
    done(&rq[0], "");
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 1);
    give_bytes(&readers[0], HF_E_IO, "");
    done(&rq[0], "ERR the copy cannot be read");
    ops->backup_end(ops->data, fresh(&rq[0]), id);
    done(&rq[0], "OK");
    ck_assert(readers[0].is_closed);
    ops->backup_end(ops->data, fresh(&rq[0]), id);
    done(&rq[0], "ERR there is no such backup");
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 1);
    done(&rq[0], "ERR there is no such backup");
    end();
}
END_TEST

/* The copy of an outvoted node has wrong rows, also after the node is repaired. */
START_TEST(test_backup_fails_once_the_node_is_faulty)
{
    uint64_t id;

    begin();
    id = start_backup(&rq[0]);
    hf_integrity_report(integrity, HF_FAULT_OUTVOTED, 1, "test");
    ops->backup_start(ops->data, fresh(&rq[1]), true, HF_BACKUP_UNSPECIFIED);
    done(&rq[1], "ERR the data of this node is damaged");
    hf_integrity_clear(integrity);
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 5);
    give_bytes(&readers[0], 0, "hello");
    done(&rq[0], "ERR the data of this node is damaged");
    end();
}
END_TEST

/* What was applied when it was asked for is in it: the state commits first, and an older copy will not do. */
START_TEST(test_backup_waits_for_the_commit)
{
    begin();
    applied_index = 70;
    hf_operator_on_durable(o, 60);
    ask_for_copy(&rq[0]);
    ck_assert_uint_eq(n_commits, 1);
    ck_assert_uint_eq(n_copies, 0);
    hf_operator_on_durable(o, 69);
    ck_assert_uint_eq(n_copies, 0);
    hf_operator_on_durable(o, 70);
    ck_assert_uint_eq(n_copies, 1);
    ck_assert_uint_eq(copies[0]->at_least, 70);
    give_copy(0);
    ck_assert_int_eq(rq[0].calls, 1);
    end();
}
END_TEST

/* What a follower has not heard of yet was answered OK by the leader. */
START_TEST(test_backup_waits_for_what_the_leader_committed)
{
    begin();
    applied_index = 70;
    hf_operator_on_durable(o, 70);
    ops->backup_start(ops->data, fresh(&rq[0]), false, HF_BACKUP_UNSPECIFIED);
    test_consensus_answer_index(&consensus, 0, 72, 0);
    test_env_pass(&te, 500);
    applied_index = 71;
    test_env_pass(&te, 500);
    ck_assert_uint_eq(n_copies + n_commits, 0);
    applied_index = 75;
    test_env_pass(&te, 20);
    ck_assert_uint_eq(n_commits, 1);
    hf_operator_on_durable(o, 75);
    ck_assert_uint_eq(n_copies, 1);
    ck_assert_uint_eq(copies[0]->at_least, 75);
    give_copy(0);
    ck_assert(has_bytes(&rq[0], "read-index"));
    end();
}
END_TEST

START_TEST(test_backup_without_a_leader_fails_unless_it_may_be_stale)
{
    begin();
    applied_index = 70;
    hf_operator_on_durable(o, 70);
    ops->backup_start(ops->data, fresh(&rq[0]), false, HF_BACKUP_UNSPECIFIED);
    for (int i = 0; i < 4; i++) { /* elections */
        test_consensus_answer_index(&consensus, HF_E_NOT_LEADER, 0, 0);
        ck_assert_ptr_null(consensus.indexes);
        test_env_pass(&te, 20);
    }
    test_consensus_answer_index(&consensus, 0, 70, 0);
    test_env_pass(&te, 0);
    ck_assert_uint_eq(n_copies, 1);
    give_copy(0);
    ck_assert_int_eq(rq[0].calls, 1);
    ops->backup_start(ops->data, fresh(&rq[1]), false, HF_BACKUP_UNSPECIFIED);
    test_env_pass(&te, 3000);
    test_consensus_answer_index(&consensus, HF_E_TIMEOUT, 0, 0);
    test_env_pass(&te, 20);
    done(&rq[1], "NOLEADER ");
    ops->backup_start(ops->data, fresh(&rq[1]), true, HF_BACKUP_UNSPECIFIED);
    ck_assert_uint_eq(n_copies, 2);
    give_copy(1);
    ck_assert_int_eq(rq[1].calls, 1);
    end();
}
END_TEST

START_TEST(test_backup_of_a_node_that_stays_behind_fails)
{
    begin();
    applied_index = 70;
    ops->backup_start(ops->data, fresh(&rq[0]), false, HF_BACKUP_UNSPECIFIED);
    test_consensus_answer_index(&consensus, 0, 1000, 0);
    test_env_pass(&te, 3000);
    done(&rq[0], "ERR this node lags behind the cluster: it is at index 70 and a backup needs 1000");
    ops->backup_start(ops->data, fresh(&rq[0]), false, HF_BACKUP_UNSPECIFIED);
    test_env_pass(&te, 3000);
    test_consensus_answer_index(&consensus, HF_E_TIMEOUT, 0, 0);
    test_env_pass(&te, 20);
    done(&rq[0], "NOLEADER ");
    ck_assert_uint_eq(n_copies, 0);
    end();
}
END_TEST

START_TEST(test_backup_limits)
{
    uint64_t id;

    begin();
    id = start_backup(&rq[0]);
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 51);
    done(&rq[0], "ERR count must be from 1 to 50");
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 0);
    done(&rq[0], "ERR count must be from 1 to 50");
    ops->backup_read(ops->data, fresh(&rq[0]), id, 101, 1);
    done(&rq[0], "ERR offset is beyond");
    ops->backup_read(ops->data, fresh(&rq[0]), UINT64_MAX, 0, 1);
    done(&rq[0], "ERR there is no such backup");
    /* A copy that is being made counts, and is nobody's to read. */
    ask_for_copy(&rq[1]);
    ask_for_copy(&rq[2]);
    done(&rq[2], "ERR 2 backups are open");
    ops->backup_read(ops->data, fresh(&rq[2]), id + 1, 0, 1);
    done(&rq[2], "ERR there is no such backup");
    copies[1]->cb(copies[1], HF_E_NOSPC, NULL, "the disk is full");
    done(&rq[1], "NOSPACE the disk is full");
    ask_for_copy(&rq[1]);
    copies[2]->cb(copies[2], HF_E_IO, NULL, "it broke");
    done(&rq[1], "ERR cannot make a copy of the state: it broke");
    ck_assert_uint_ne(start_backup(&rq[1]), id);
    end();
}
END_TEST

START_TEST(test_backups_of_clients_that_have_gone_give_way)
{
    uint64_t resumed, lost;

    begin();
    resumed = start_backup(&rq[0]);
    lost = start_backup(&rq[0]);
    closed_lanes = 1;
    current_lane = 1;
    ops->backup_read(ops->data, fresh(&rq[0]), resumed, 0, 1);
    give_bytes(&readers[0], 0, "x");
    current_lane = 2;
    ask_for_copy(&rq[1]);
    ck_assert_int_eq(rq[1].calls, 0);
    ops->backup_read(ops->data, fresh(&rq[2]), lost, 0, 1);
    done(&rq[2], "ERR there is no such backup");
    ask_for_copy(&rq[2]);
    done(&rq[2], "ERR 2 backups are open");

    closed_lanes |= 1 << 2; /* while its copy is made */
    current_lane = 3;
    ask_for_copy(&rq[2]);
    done(&rq[1], "ERR the client has disconnected");
    ck_assert_ptr_eq(canceled, copies[2]);
    closed_lanes |= 1 << 3;
    give_copy(3);
    done(&rq[2], "ERR the client has disconnected");
    closed_lanes = current_lane = 0;
    end();
}
END_TEST

/* A connection that was made again asks while the node still reads for the old one. */
START_TEST(test_backup_is_read_one_by_one)
{
    uint64_t id;

    begin();
    id = start_backup(&rq[0]);
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 10);
    ops->backup_read(ops->data, fresh(&rq[1]), id, 10, 10);
    ops->backup_read(ops->data, fresh(&rq[2]), id, 20, 10);
    ck_assert_int_eq(rq[1].calls, 0);
    give_bytes(&readers[0], 0, "first");
    done(&rq[0], "first");
    ck_assert_int_eq(rq[1].calls, 0);
    ops->backup_end(ops->data, fresh(&rq[0]), id);
    done(&rq[0], "OK");
    ck_assert(!readers[0].is_closed); /* not under a read */
    ops->backup_read(ops->data, fresh(&rq[0]), id, 10, 10);
    done(&rq[0], "ERR there is no such backup");
    test_env_pass(&te, 5000); /* and the timer leaves it alone */
    give_bytes(&readers[0], 0, "last");
    done(&rq[1], "last");
    done(&rq[2], "ERR there is no such backup");
    ck_assert(readers[0].is_closed);
    end();
}
END_TEST

/* The time counts from the last use, and does not run while a read is under way. */
START_TEST(test_idle_backup_is_closed)
{
    uint64_t id, other;

    begin();
    id = start_backup(&rq[0]);
    test_env_pass(&te, 600);
    other = start_backup(&rq[0]);
    test_env_pass(&te, 300);
    ops->backup_read(ops->data, fresh(&rq[0]), id, 0, 10);
    test_env_pass(&te, 600);
    ck_assert(!readers[1].is_closed);
    give_bytes(&readers[0], 0, "x");
    test_env_pass(&te, 101); /* the other was used 1001 ms ago */
    ck_assert(readers[1].is_closed);
    ck_assert(!readers[0].is_closed);
    ops->backup_end(ops->data, fresh(&rq[1]), other);
    done(&rq[1], "ERR there is no such backup");
    test_env_pass(&te, 898); /* 999 since its read */
    ck_assert(!readers[0].is_closed);
    test_env_pass(&te, 2);
    ck_assert(readers[0].is_closed);
    end();
}
END_TEST

/* ---- settings ------------------------------------------------------------------------------------------ */

static void config_set(struct request *r, const char *a, const char *av, const char *b, const char *bv)
{
    struct hf_slice names[2] = {hf_slice_str(a), hf_slice_str(b ? b : "")};
    struct hf_slice values[2] = {hf_slice_str(av), hf_slice_str(bv ? bv : "")};

    ops->config_set(ops->data, fresh(r), names, values, b ? 2 : 1);
}

static void told(const char *name, const char *value)
{
    hf_operator_on_setting(o, hf_slice_str(name), hf_slice_str(value));
}

START_TEST(test_local_settings)
{
    begin();
    config_set(&rq[0], "local-a", "1", "local-b", "2");
    done(&rq[0], "OK");
    ck_assert_str_eq(sets, "local-a=1!;local-b=2!;");
    config_set(&rq[0], "local-a", "3", "local-b", "bad");
    done(&rq[0], "ERR bad value");
    ck_assert_str_eq(sets, "local-a=1!;local-b=2!;");
    refused_value = "5"; /* its file cannot be written */
    config_set(&rq[0], "local-a", "5", NULL, NULL);
    done(&rq[0], "ERR refused");
    config_set(&rq[0], "local-a", "4", "local-b", "5");
    done(&rq[0], "ERR refused");
    ck_assert_str_eq(sets, "local-a=1!;local-b=2!;"); /* neither */
    refused_value = NULL;
    keeping.is_slow = true;
    config_set(&rq[0], "local-a", "6", "cluster-b", "7");
    ck_assert_int_eq(rq[0].calls, 0); /* the answer waits for the disk, and the cluster's part too */
    ck_assert_uint_eq(the_lane.n, 0);
    keeping.cb(keeping.arg, NULL);
    ck_assert_str_eq(in_lane(), "_setting config.cluster-b 7");
    answer_lane(NULL);
    told("config.cluster-b", "7");
    done(&rq[0], "OK");
    keeping.is_slow = false;
    end();
}
END_TEST

/* One write each, in order; the answer comes when this node has applied them all. */
START_TEST(test_cluster_settings)
{
    begin();
    config_set(&rq[0], "Cluster-A", "1", "cluster-b", "2");
    ck_assert_str_eq(in_lane(), "_setting config.cluster-a 1");
    ck_assert_str_eq(sets, "");
    answer_lane(NULL);
    ck_assert_str_eq(in_lane(), "_setting config.cluster-b 2");
    told("config.cluster-a", "1");
    ck_assert_str_eq(sets, "cluster-a=1;");
    answer_lane(NULL);
    ck_assert_int_eq(rq[0].calls, 0);
    told("config.other", "x");
    ck_assert_int_eq(rq[0].calls, 0);
    told("config.cluster-b", "2");
    done(&rq[0], "OK");
    ck_assert_str_eq(sets, "cluster-a=1;other=x;cluster-b=2;");
    /* The same once more: it is there already. */
    config_set(&rq[0], "cluster-b", "2", NULL, NULL);
    answer_lane(NULL);
    done(&rq[0], "OK");
    /* A node that does not get to apply it says so after a while all the same. */
    config_set(&rq[0], "cluster-b", "3", NULL, NULL);
    answer_lane(NULL);
    test_env_pass(&te, 990);
    ck_assert_int_eq(rq[0].calls, 0);
    test_env_pass(&te, 30);
    done(&rq[0], "OK");
    end();
}
END_TEST

START_TEST(test_failed_cluster_settings)
{
    begin();
    config_set(&rq[0], "cluster-a", "1", NULL, NULL);
    answer_lane("NOLEADER nobody");
    done(&rq[0], "NOLEADER nobody");
    config_set(&rq[0], "cluster-a", "1", "cluster-b", "2");
    answer_lane(NULL);
    answer_lane("NOLEADER nobody");
    done(&rq[0], "UNKNOWN outcome: the first 1 settings were changed, then: NOLEADER nobody");
    config_set(&rq[0], "cluster-a", "1", "local-b", "2");
    ck_assert_str_eq(sets, "local-b=2!;");
    answer_lane("UNKNOWN outcome");
    done(&rq[0], "UNKNOWN outcome: the first 1 settings were changed, then: UNKNOWN outcome");
    end();
}
END_TEST

START_TEST(test_secrets_stay_out_of_the_log)
{
    begin();
    config_set(&rq[0], "cluster-p", "secret", NULL, NULL);
    ck_assert_str_eq(in_lane(), "_setting config.cluster-p digest");
    answer_lane(NULL);
    told("config.cluster-p", "digest");
    done(&rq[0], "OK");
    config_set(&rq[0], "cluster-p", "", NULL, NULL);
    answer_lane(NULL);
    ck_assert_int_eq(rq[0].calls, 0);
    told("config.cluster-p", "");
    done(&rq[0], "OK");
    end();
}
END_TEST

static void answer_question(uint64_t index, const char *value, const char *error)
{
    struct hf_dispatch_req *req = the_lane.req;

    ck_assert_ptr_nonnull(req);
    ck_assert_uint_eq(req->command->flags, HF_CMD_READ);
    ck_assert(hf_slice_is(req->args.at[1], "config.cluster-p"));
    the_lane.req = NULL;
    if (error) {
        hf_reply_error(&req->reply, error);
    } else {
        hf_reply_array(&req->reply, 2);
        hf_reply_int(&req->reply, (int64_t)index);
        if (value)
            hf_reply_bulk_str(&req->reply, value);
        else
            hf_reply_null(&req->reply);
    }
    req->outcome = hf_wire_outcome(hf_buf_slice(&req->reply.buf));
    req->cb(req);
}

/* The leader is asked until it answers; that holds until the state here has come as far. */
START_TEST(test_awaited_setting_is_asked_of_the_leader)
{
    begin_with(&awaiting);
    n_ready = 0;
    hf_operator_set_dispatcher(o, NULL, NULL);
    told("config.cluster-p", "old");
    answer_question(0, NULL, "NOLEADER no leader");
    ck_assert_uint_eq(n_ready, 0);
    test_env_pass(&te, 50);
    applied_index = 3;
    answer_question(7, "new", NULL);
    ck_assert_uint_eq(n_ready, 1);
    ck_assert_str_eq(sets, "cluster-p=old;cluster-p=new;");
    applied_index = 5;
    told("config.cluster-p", "between");
    test_env_pass(&te, 100);
    told("config.cluster-p", "new");
    applied_index = 7;
    test_env_pass(&te, 100);
    ck_assert_str_eq(sets, "cluster-p=old;cluster-p=new;cluster-p=new;");
    told("config.cluster-p", "");
    ck_assert_str_eq(sets, "cluster-p=old;cluster-p=new;cluster-p=new;cluster-p=;");
    ck_assert_uint_eq(n_ready, 1);
    ck_assert_ptr_null(the_lane.req);
    end();
}
END_TEST

START_TEST(test_no_settings)
{
    begin_with(NULL);
    config_set(&rq[0], "local-a", "1", NULL, NULL);
    done(&rq[0], "ERR ");
    told("config.cluster-a", "1"); /* is not lost on it */
    end();
    begin_with(&settings); /* no dispatcher yet */
    config_set(&rq[0], "cluster-a", "1", NULL, NULL);
    done(&rq[0], "ERR ");
    end();
}
END_TEST

/* Only config.* is ours; what this release cannot use is left alone; a setting that is gone is told as "". */
START_TEST(test_told_settings)
{
    begin();
    told("level", "2");
    told("config.", "2");
    told("confix.a", "2");
    ck_assert_str_eq(sets, "");
    refused_value = "future";
    told("config.a", "future");
    told("config.b", "1");
    told("config.b", "");
    ck_assert_str_eq(sets, "b=1;b=;");
    config_set(&rq[0], "cluster-b", "1", NULL, NULL);
    end();
}
END_TEST

/* ---- the level ----------------------------------------------------------------------------------------- */

START_TEST(test_level_is_raised_by_the_leader)
{
    begin();
    state.level = 1;
    consensus.own_term_index = 2;
    consensus.members_level = HF_LEVEL_FLOOR; /* a founder runs the previous release */
    test_env_pass(&te, 5000);
    ck_assert_uint_eq(n_proposed, 0); /* a follower does not */
    hf_operator_on_role(o, 1);
    ck_assert_uint_eq(n_proposed, 0); /* nor from inside */
    test_env_pass(&te, 1);
    ck_assert_uint_eq(n_proposed, 1);
    ck_assert_uint_eq(proposed_level, HF_LEVEL_FLOOR);
    test_env_pass(&te, 5000);
    ck_assert_uint_eq(n_proposed, 1); /* one at a time */
    end_proposal(HF_FATE_REFUSED);
    test_env_pass(&te, 1000);
    ck_assert_uint_eq(n_proposed, 2);
    state.level = HF_LEVEL_FLOOR;
    end_proposal(HF_FATE_APPLIED);
    test_env_pass(&te, 5000);
    ck_assert_uint_eq(n_proposed, 2);
    end();
}
END_TEST

/* The log has a split, and then the removal of the learners that became the child. They run an older release. */
START_TEST(test_r207_a_new_leader_applies_a_split_before_it_raises_the_level)
{
    struct hf_map *map = hf_calloc(1, sizeof *map + 3 * sizeof map->shards[0]);

    begin();
    map->n_shards = 1;
    state.map = map;
    consensus.members_level = HF_LEVEL_MAX;
    applied_index = 10;
    change_index = 20;
    hf_operator_on_role(o, 1);
    ops->finalize(ops->data, fresh(&rq[0]));
    done(&rq[0], "TRYAGAIN shard 0 is finalized last");
    applied_index = 20;
    ops->finalize(ops->data, fresh(&rq[0]));
    ck_assert_uint_eq(proposed_level, HF_LEVEL_MAX);
    end_proposal(HF_FATE_UNKNOWN);
    end();
    hf_free(map);
}
END_TEST

START_TEST(test_a_new_cluster_waits_briefly_for_its_founders)
{
    begin();
    state.level = 1;
    consensus.own_term_index = 2;
    hf_operator_on_role(o, 1);
    test_env_pass(&te, 990);
    ck_assert_uint_eq(n_proposed, 0);
    propose_rc = HF_E_NOT_LEADER;
    test_env_pass(&te, 3000);
    ck_assert_uint_eq(n_proposed, 0);
    propose_rc = 0;
    test_env_pass(&te, 1000);
    ck_assert_uint_eq(proposed_level, HF_LEVEL_MAX);
    end_proposal(HF_FATE_UNKNOWN);
    hf_operator_on_role(o, 0);
    test_env_pass(&te, 3000);
    ck_assert_uint_eq(n_proposed, 1);
    end();
}
END_TEST

/* ---- the hold of an upgrade ---------------------------------------------------------------------------- */

static void lead_upgraded_members(uint32_t level)
{
    begin();
    state.level = level;
    consensus.own_term_index = 2;
    consensus.members_level = HF_LEVEL_MAX;
    hf_operator_on_role(o, 1);
}

static void finalize(const char *prefix)
{
    ops->finalize(ops->data, fresh(&rq[0]));
    done(&rq[0], prefix);
}

START_TEST(test_r26_the_floor_needs_only_a_majority)
{
    lead_upgraded_members(2 + (uint32_t)_i);
    consensus.members_level = 0;
    test_env_pass(&te, 1);
    ck_assert_uint_eq(proposed_level, HF_LEVEL_FLOOR);
    ck_assert_uint_eq(n_proposed, 1);
    end_proposal(HF_FATE_UNKNOWN);
    end();
}
END_TEST

START_TEST(test_r800_a_leader_does_not_end_the_hold_of_0_6_0)
{
    lead_upgraded_members(HF_LEVEL_AUTOMATIC);
    consensus.members_level = HF_LEVEL_FLOOR;
    test_env_pass(&te, 1);
    ck_assert_uint_eq(n_proposed, 0);
    ck_assert(failure != NULL && strstr(failure, "holdfast upgrade finalize") != NULL);
    end();
}
END_TEST

START_TEST(test_r800_an_upgraded_cluster_stays_at_the_automatic_level)
{
    lead_upgraded_members(HF_LEVEL_SHARDS);
    finalize("TRYAGAIN the feature level is still rising");
    test_env_pass(&te, 1000);
    ck_assert_uint_eq(proposed_level, HF_LEVEL_FLOOR);
    state.level = HF_LEVEL_FLOOR;
    end_proposal(HF_FATE_APPLIED);
    test_env_pass(&te, 60000);
    ck_assert_uint_eq(n_proposed, 1);
    end();
}
END_TEST

START_TEST(test_r800_a_finalized_cluster_keeps_its_level_in_the_next_upgrade)
{
    lead_upgraded_members(HF_LEVEL_MAX - 1);
    test_env_pass(&te, 60000);
    consensus.members_level = HF_LEVEL_MAX - 1;
    finalize("ERR a member of this shard is down or runs an earlier release");
    ck_assert_uint_eq(n_proposed, 0);
    consensus.members_level = HF_LEVEL_MAX;
    ops->finalize(ops->data, fresh(&rq[0]));
    ck_assert_uint_eq(proposed_level, HF_LEVEL_MAX);
    end_proposal(HF_FATE_APPLIED);
    end();
}
END_TEST

START_TEST(test_r801_a_leader_that_replays_its_log_is_not_a_new_cluster)
{
    lead_upgraded_members(1);
    consensus.own_term_index = 100;
    applied_index = 2;
    test_env_pass(&te, 3000);
    ck_assert_uint_eq(n_proposed, 0);
    applied_index = 99; /* none of these entries has raised the level */
    test_env_pass(&te, 1000);
    ck_assert_uint_eq(proposed_level, HF_LEVEL_MAX);
    end_proposal(HF_FATE_UNKNOWN);
    end();
}
END_TEST

START_TEST(test_r802_finalize_needs_every_member_and_has_no_later_effect)
{
    lead_upgraded_members(HF_LEVEL_FLOOR);
    consensus.members_level = 0;
    finalize("ERR a member of this shard is down or runs an earlier release");
    consensus.members_level = HF_LEVEL_FLOOR;
    finalize("ERR a member of this shard is down or runs an earlier release");
    consensus.members_level = HF_LEVEL_MAX;
    propose_rc = HF_E_BUSY;
    finalize("TRYAGAIN the leader is busy");
    propose_rc = 0;
    hf_operator_on_role(o, 0);
    finalize("TRYAGAIN this node does not lead");
    hf_operator_on_role(o, 2);
    test_env_pass(&te, 5000);
    ck_assert_uint_eq(n_proposed, 0);
    end();
}
END_TEST

START_TEST(test_finalize_reports_the_fate_of_its_entry)
{
    static const struct {
        enum hf_fate fate;
        const char *reply; /* an integer has no text */
    } fates[] = {{HF_FATE_REFUSED, "TRYAGAIN"}, {HF_FATE_UNKNOWN, "UNKNOWN"}, {HF_FATE_APPLIED, ""}};

    lead_upgraded_members(HF_LEVEL_FLOOR);
    for (unsigned i = 0; i < sizeof fates / sizeof fates[0]; i++) {
        ops->finalize(ops->data, fresh(&rq[1]));
        ck_assert_int_eq(rq[1].calls, 0);
        ck_assert_uint_eq(proposed_level, HF_LEVEL_MAX);
        finalize("TRYAGAIN the feature level is still rising");
        end_proposal(fates[i].fate);
        ck_assert((*rq[1].text == 0) == (fates[i].fate == HF_FATE_APPLIED));
        done(&rq[1], fates[i].reply);
    }
    state.level = HF_LEVEL_MAX;
    hf_operator_on_role(o, 0);
    ops->finalize(ops->data, fresh(&rq[1]));
    ck_assert_int_eq(hf_reply_first_tag(hf_buf_slice(&rq[1].op.reply.buf)), HF_REPLY_INT);
    ck_assert_uint_eq(n_proposed, 3);
    end();
}
END_TEST

START_TEST(test_r207_shard_0_is_finalized_last)
{
    struct hf_map *map = hf_calloc(1, sizeof *map + 3 * sizeof map->shards[0]);

    lead_upgraded_members(HF_LEVEL_FLOOR);
    map->n_shards = 2;
    map->shards[1].level = HF_LEVEL_FLOOR;
    state.map = map;
    finalize("TRYAGAIN shard 0 is finalized last");
    map->shards[1].level = HF_LEVEL_MAX;
    test_env_pass(&te, 5000);
    ck_assert_uint_eq(n_proposed, 0); /* it does not follow the other shard */
    ops->finalize(ops->data, fresh(&rq[0]));
    ck_assert_uint_eq(proposed_level, HF_LEVEL_MAX);
    end_proposal(HF_FATE_APPLIED);
    end();
    hf_free(map);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("operate");
    TCase *t = tcase_create("operate");
    SRunner *runner;
    int failed;

    hf_log_silence(true);
    hf_commands_init();
    tcase_add_test(t, test_member_requests);
    tcase_add_test(t, test_member_words_have_limits);
    tcase_add_test(t, test_close_answers_everybody);
    tcase_add_test(t, test_backup_is_read_and_ended);
    tcase_add_test(t, test_backup_fails_once_the_node_is_faulty);
    tcase_add_test(t, test_backup_limits);
    tcase_add_test(t, test_backups_of_clients_that_have_gone_give_way);
    tcase_add_test(t, test_backup_waits_for_the_commit);
    tcase_add_test(t, test_backup_waits_for_what_the_leader_committed);
    tcase_add_test(t, test_backup_without_a_leader_fails_unless_it_may_be_stale);
    tcase_add_test(t, test_backup_of_a_node_that_stays_behind_fails);
    tcase_add_test(t, test_backup_is_read_one_by_one);
    tcase_add_test(t, test_idle_backup_is_closed);
    tcase_add_test(t, test_local_settings);
    tcase_add_test(t, test_cluster_settings);
    tcase_add_test(t, test_failed_cluster_settings);
    tcase_add_test(t, test_secrets_stay_out_of_the_log);
    tcase_add_test(t, test_awaited_setting_is_asked_of_the_leader);
    tcase_add_test(t, test_no_settings);
    tcase_add_test(t, test_told_settings);
    tcase_add_test(t, test_level_is_raised_by_the_leader);
    tcase_add_test(t, test_r207_a_new_leader_applies_a_split_before_it_raises_the_level);
    tcase_add_test(t, test_a_new_cluster_waits_briefly_for_its_founders);
    tcase_add_loop_test(t, test_r26_the_floor_needs_only_a_majority, 0, 6);
    tcase_add_test(t, test_r800_a_leader_does_not_end_the_hold_of_0_6_0);
    tcase_add_test(t, test_r800_an_upgraded_cluster_stays_at_the_automatic_level);
    tcase_add_test(t, test_r800_a_finalized_cluster_keeps_its_level_in_the_next_upgrade);
    tcase_add_test(t, test_r801_a_leader_that_replays_its_log_is_not_a_new_cluster);
    tcase_add_test(t, test_r802_finalize_needs_every_member_and_has_no_later_effect);
    tcase_add_test(t, test_finalize_reports_the_fate_of_its_entry);
    tcase_add_test(t, test_r207_shard_0_is_finalized_last);
    suite_add_tcase(s, t);
    runner = srunner_create(s);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
