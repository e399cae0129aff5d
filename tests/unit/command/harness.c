/* harness.c: see harness.h. */
#include "harness.h"
#include "local/client.h"
#include "local/local.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/budget.h"
#include "command/carrier.h"
#include "command/local_ops.h"
#include "command/nest.h"
#include "command/operation.h"
#include "command/realm.h"
#include "command/status.h"

#include <check.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* ---- the node ------------------------------------------------------------------------------------ */

static void visit_clients(void *data, bool (*cb)(void *arg, struct hf_client *c), void *arg)
{
    struct harness *h = data;

    for (size_t i = 0; i < HARNESS_CLIENTS; i++) {
        if (!cb(arg, &h->clients[i]))
            return;
    }
}

static const struct hf_node_status *get_status(void *data)
{
    return &((struct harness *)data)->status;
}

static void get_config(void *data, struct hf_slice pattern, void (*cb)(void *arg, const char *name, const char *value),
                       void *arg)
{
    struct harness *h = data;

    for (size_t i = 0; i < 3; i++) {
        if (hf_glob_match(pattern, hf_slice_str(h->config[i][0]), true))
            cb(arg, h->config[i][0], h->config[i][1]);
    }
}

static void set_config(void *data, struct hf_operation *op, const struct hf_slice *names, const struct hf_slice *values,
                       uint32_t n)
{
    struct harness *h = data;

    for (uint32_t i = 0; i < n; i++) {
        size_t c = 0;

        while (c < 3 && !hf_slice_is(names[i], h->config[c][0]))
            c++;
        if (c == 3) {
            hf_reply_errorf(&op->reply, "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                            (int)names[i].len, (const char *)names[i].ptr);
            hf_operation_done(op);
            return;
        }
        snprintf(h->config[c][1], sizeof(h->config[c][1]), "%.*s", (int)values[i].len, (const char *)values[i].ptr);
    }
    hf_reply_ok(&op->reply);
    hf_operation_done(op);
}

/* What operators ask for is answered with what it was. */
static void answer_member(void *data, struct hf_operation *op, enum hf_member_op what, struct hf_slice node,
                          struct hf_slice other)
{
    char text[200];

    (void)data;
    snprintf(text, sizeof(text), "OK %d <%.*s> <%.*s>", (int)what, (int)node.len, (const char *)node.ptr,
             (int)other.len, (const char *)other.ptr);
    hf_reply_status(&op->reply, text);
    hf_operation_done(op);
}

static void answer_start(void *data, struct hf_operation *op, bool is_stale, enum hf_backup_records records)
{
    char text[32];

    (void)data;
    snprintf(text, sizeof text, "START%s%s%s", is_stale ? " STALE" : "", records != HF_BACKUP_UNSPECIFIED ? " " : "",
             hf_backup_records_name(records));
    hf_reply_status(&op->reply, text);
    hf_operation_done(op);
}

static void answer_start_tenant(void *data, struct hf_operation *op, struct hf_slice name, bool is_whole)
{
    (void)data;
    hf_reply_bulk(&op->reply, is_whole ? hf_slice_str("whole") : name);
    hf_operation_done(op);
}

static void answer_read(void *data, struct hf_operation *op, uint64_t id, uint64_t offset, uint64_t n)
{
    char text[100];

    (void)data;
    snprintf(text, sizeof(text), "READ %" PRIu64 " %" PRIu64 " %" PRIu64, id, offset, n);
    hf_reply_status(&op->reply, text);
    hf_operation_done(op);
}

static void answer_point(void *data, struct hf_operation *op, enum hf_backup_point_op what, uint64_t id,
                         enum hf_backup_records records, uint64_t without)
{
    (void)data;
    (void)without;
    hf_reply_errorf(&op->reply, "ERR POINT %d %" PRIu64 "%s%s", (int)what, id,
                    records != HF_BACKUP_UNSPECIFIED ? " " : "",
                    records != HF_BACKUP_UNSPECIFIED ? hf_backup_records_name(records) : "");
    hf_operation_done(op);
}

static void answer_shard(void *data, struct hf_operation *op, const struct hf_args *args)
{
    (void)data;
    hf_reply_int(&op->reply, args->n);
    hf_operation_done(op);
}

static void answer_end(void *data, struct hf_operation *op, uint64_t id)
{
    (void)data;
    hf_reply_errorf(&op->reply, "ERR END %" PRIu64, id);
    hf_operation_done(op);
}

static void reset_stats(void *data)
{
    ((struct harness *)data)->stats_reset = true;
    hf_stats_mark(((struct harness *)data)->stats);
}

static bool auth(void *data, struct hf_slice user, struct hf_slice password)
{
    struct harness *h = data;

    return hf_slice_eq(user, hf_slice_str("default")) &&
           (!h->password_set || hf_slice_eq(password, hf_slice_str("secret")));
}

static bool login(void *data, struct hf_client *client, struct hf_slice user, struct hf_slice password)
{
    bool is_right = auth(data, user, password);

    client->authenticated = client->authenticated || is_right;
    return is_right;
}

static bool has_user(void *data, struct hf_slice name)
{
    (void)data;
    return hf_slice_eq(name, hf_slice_str("default"));
}

static bool auth_required(void *data)
{
    return ((struct harness *)data)->password_set;
}

static void shut_down(void *data)
{
    ((struct harness *)data)->is_shut_down = true;
}

static uint32_t replicas_in_sync(void *data)
{
    (void)data;
    return 2;
}

static int64_t wall_ms(void *data)
{
    return ((struct harness *)data)->clock_ms;
}

static uint64_t wall_us(void *data)
{
    return (uint64_t)((struct harness *)data)->clock_ms * 1000 + 42;
}

static bool debug_allowed(void *data)
{
    return ((struct harness *)data)->debug_allowed;
}

#define CACHE_BYTES     (1u << 20)
#define SWEPT_STEPS_MAX 5000u
#define SWEPT_WORK_MAX  20000u /* a command with more is too slow to be repeated for each limit */

static struct hf_store *open_store(const char *dir, const char *name, uint64_t cache_bytes, struct hf_stats *stats)
{
    char path[128], why[256] = "";
    struct hf_store_config config = {.path = path, .memory_max = cache_bytes};
    struct hf_store *s;
    int rc;

    snprintf(path, sizeof(path), "%s/%s.db", dir, name);
    rc = hf_store_open(&config, stats, &s, why, sizeof(why));
    ck_assert_msg(rc == 0, "%s", why);
    return s;
}

/* Two commands until they are forgotten. */
static void visit_slow(void *data, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg)
{
    struct hf_slice words[] = {hf_slice_str("get"), hf_slice_str("a key")};
    struct hf_slow_command c = {
        .id = 8, .at_s = 1700000000, .duration_us = 12345, .words = {words, 2}, .address = hf_slice_str("[::1]:5")};

    for (unsigned i = 0; i < 2 && !((struct harness *)data)->is_slow_forgotten && cb(arg, &c); i++)
        c = (struct hf_slow_command){.id = 7, .words = {words, 1}, .client_name = hf_slice_str("me")};
}

static void tell_history(void *data, uint32_t seconds, struct hf_reply *out)
{
    (void)data;
    hf_reply_errorf(out, "HISTORY %u", seconds);
}

static void tell_hot_keys(void *data, uint32_t n_max, struct hf_reply *out)
{
    (void)data;
    hf_reply_errorf(out, "HOTKEYS %u", n_max);
}

static void forget_slow(void *data)
{
    ((struct harness *)data)->is_slow_forgotten = true;
}

static void answer_ok(void *data, struct hf_operation *op)
{
    (void)data;
    hf_reply_ok(&op->reply);
    hf_operation_done(op);
}

void harness_open(struct harness *h)
{
    harness_open_in(h, 0);
}

void harness_open_in(struct harness *h, uint64_t realm)
{
    memset(h, 0, sizeof(*h));
    h->realm = realm;
    hf_commands_init();
    strcpy(h->dir, "/tmp/hf-command-XXXXXX"); /* fits; and gcc 14 sees ghosts in snprintf here */
    ck_assert_ptr_nonnull(mkdtemp(h->dir));
    h->stats = hf_stats_new();
    h->store = open_store(h->dir, "state-1", CACHE_BYTES, h->stats);
    h->clock_ms = HARNESS_EPOCH;
    h->seed = 7;
    h->ops = (struct hf_local_ops){
        .data = h,
        .clients = visit_clients,
        .slow_commands = visit_slow,
        .history = tell_history,
        .hot_keys = tell_hot_keys,
        .top = tell_hot_keys,
        .forget_slow = forget_slow,
        .status = get_status,
        .config_get = get_config,
        .config_resetstat = reset_stats,
        .auth = auth,
        .login = login,
        .has_user = has_user,
        .auth_required = auth_required,
        .shutdown = shut_down,
        .replicas_in_sync = replicas_in_sync,
        .wall_ms = wall_ms,
        .wall_us = wall_us,
        .debug_allowed = debug_allowed,
    };
    harness_listen_init(h);
    h->operator_ops = (struct hf_operator_ops){
        .data = h,
        .member = answer_member,
        .backup_start = answer_start,
        .backup_start_tenant = answer_start_tenant,
        .backup_read = answer_read,
        .backup_end = answer_end,
        .backup_point = answer_point,
        .shard = answer_shard,
        .config_set = set_config,
        .check_start = answer_ok,
        .check_status = answer_ok,
        .finalize = answer_ok,
        .compact_start = answer_ok,
        .compact_status = answer_ok,
        .archive_status = answer_ok,
        .archive_base = answer_ok,
        .archive_sync = answer_ok,
        .users_load = answer_ok,
        .users_save = answer_ok,
    };
    for (int i = 0; i < HARNESS_CLIENTS; i++) {
        struct hf_client *c = &h->clients[i];

        c->id = 10 + (uint64_t)i;
        snprintf(c->addr, sizeof(c->addr), "10.0.0.%d:5000", i + 1);
        snprintf(c->laddr, sizeof(c->laddr), "10.0.0.9:7379");
        c->protocol = 2;
        c->authenticated = true;
        c->user = hf_slice_str("default");
        c->fd = 20 + i;
        c->connected_ms = 1000;
        c->last_command_ms = 61000 - 30000ull * (uint64_t)i;
        c->last_command = "get";
    }
    snprintf(h->config[0][0], 32, "maxclients");
    snprintf(h->config[0][1], 32, "10000");
    snprintf(h->config[1][0], 32, "maxmemory");
    snprintf(h->config[1][1], 32, "0");
    snprintf(h->config[2][0], 32, "save");
    h->peers[0] = (struct hf_node_peer_status){.id = 2,
                                               .address = "10.0.0.2:17379",
                                               .client_address = "10.0.0.2:7379",
                                               .cluster_address = "10.0.0.2:7879",
                                               .role = "voter",
                                               .is_connected = true,
                                               .match_index = 41,
                                               .lag_entries = 1,
                                               .last_contact_ms = 1500,
                                               .name = "2",
                                               .zone = "",
                                               .level = 2};
    h->peers[1] = (struct hf_node_peer_status){.id = 3,
                                               .zone = "",
                                               .address = "[::1]:17379",
                                               .client_address = "",
                                               .cluster_address = "",
                                               .role = "voter",
                                               .is_connected = false,
                                               .lag_entries = 42,
                                               .last_contact_ms = UINT64_MAX,
                                               .name = "3"};
    h->status = (struct hf_node_status){
        .node_id = 1,
        .cluster_id = "c1",
        .role = "leader",
        .term = 5,
        .leader_id = 1,
        .leader_address = "10.0.0.1:17379",
        .leader_client_address = "10.0.0.1:7379",
        .first_index = 1,
        .last_index = 42,
        .commit_index = 42,
        .applied_index = 42,
        .durable_index = 40,
        .snapshot_index = 30,
        .voters = "1,2,3",
        .n_peers = 2,
        .peers = h->peers,
        .client_port = 7379,
        .peer_port = 17379,
        .http_port = 8379,
        .client_address = "10.0.0.1:7379",
        .cluster_address = "10.0.0.1:7879",
        .sentinel_name = "mymaster",
        .uptime_ms = 90061000,
        .pid = 4711,
        .connected_clients = HARNESS_CLIENTS,
        .maxclients = 10000,
        .rss_bytes = 3 << 20,
        .rss_peak_bytes = 5 << 20,
        .disk_free_bytes = 1 << 30,
        .last_commit_ms = HARNESS_EPOCH,
        .config_file = "",
        .data_dir = "/data",
        .stats = h->stats,
        .problem = "",
        .name = "1",
        .self_role = "voter",
        .zone = "",
        .critical_zone = "",
        .leader_zones = "",
        .preference = "",
        .peer_address = "10.0.0.1:17379",
        .level = 1,
        .level_max = 2,
    };
    harness_tick(h);
}

static void remove_store(const char *dir, const char *name)
{
    static const char *const ends[] = {"", "-wal", "-shm", "-journal", "-synced"};
    char path[160];

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        snprintf(path, sizeof(path), "%s/%s.db%s", dir, name, ends[i]);
        (void)unlink(path);
    }
}

void harness_close(struct harness *h)
{
    hf_store_close(h->store);
    remove_store(h->dir, "state-1");
    (void)rmdir(h->dir);
    hf_stats_free(h->stats);
    hf_plan_free(&h->plan);
    harness_multi_free(h);
    harness_listen_free(h);
    for (size_t i = 0; i < h->n_log; i++)
        hf_log_entry_unref(h->log[i]);
    hf_free(h->log);
    hf_free(h->results);
    for (size_t i = 0; i < HARNESS_CLIENTS; i++) {
        hf_client_drop_fieldsets(&h->clients[i]);
        hf_free(h->clients[i].name);
        hf_free(h->clients[i].lib_name);
        hf_free(h->clients[i].lib_ver);
    }
}

/* ---- entries ------------------------------------------------------------------------------------- */

static void create_realm(struct hf_store *s, uint64_t realm)
{
    struct hf_realm_note note = {.is_complete = true, .tenant = hf_slice_str("golden")};

    for (unsigned i = 0; i < HF_COUNTS; i++)
        note.counts[i] = HF_REALM_COUNT_DEFAULT;
    hf_realm_put(s, realm, HF_REALM_LIVE, &note);
}

/* The limits of steps with which a command is tried. Each call of the store counts at least five steps. 0 = the end. */
static uint64_t next_limit(uint64_t steps)
{
    return steps < SWEPT_STEPS_MAX ? steps + 5 + steps / 16 : 0;
}

/* The meter can stop the store at any call of a handler. Returns true once the command has run to its end. */
static bool apply_until(struct hf_apply_ctx cx, const struct hf_command *cmd, struct hf_reader *in, uint64_t steps,
                        struct hf_reply *out)
{
    struct hf_savepoint saved = hf_apply_save(&cx);
    struct hf_reader rest = *in;

    (void)hf_store_swap_meter(cx.store, (struct hf_meter){.limit_bytes = UINT64_C(1) << 50, .limit_steps = steps});
    cmd->apply(&cx, &rest, out);
    (void)hf_store_fits(cx.store, 0);
    if (hf_store_swap_meter(cx.store, (struct hf_meter){0}).is_exceeded) {
        hf_apply_undo(&cx, &saved);
        out->buf.len = 0;
        return false;
    }
    hf_store_keep(cx.store);
    *in = rest;
    return true;
}

static void apply_interrupted(struct hf_apply_ctx *cx, const struct hf_command *cmd, struct hf_reader *in,
                              struct hf_reply *out)
{
    enum hf_guard guard = hf_guard_of(cmd);
    bool may_be_nested = cmd->op <= HF_OP_MAX && !(cmd->flags & HF_CMD_NO_MULTI) && cmd->id != UINT16_MAX;

    if (guard == HF_GUARD_UNDO || (may_be_nested && guard != HF_GUARD_CARRIER))
        for (uint64_t steps = 1; steps != 0; steps = next_limit(steps))
            if (apply_until(*cx, cmd, in, steps, out))
                return;
    cmd->apply(cx, in, out);
}

/* out: the last reply. Returns a sum over all of them. */
static uint32_t apply_entry(struct hf_store *s, uint64_t realm, const struct hf_log_entry *e, bool is_interrupted,
                            struct hf_reply *out)
{
    uint32_t sum = 0;
    struct hf_slice bytes = hf_slice(e->data, e->len);
    struct hf_entry_reader r;
    struct hf_slice payload;
    uint16_t op;
    int rc = hf_entry_decode(&r, bytes);

    ck_assert_int_eq(rc, 0);
    hf_store_begin(s, e->index, 1, r.header.stamp_ms);
    if (r.header.has_offset)
        hf_store_set_wall_offset(s, r.header.offset_ms);
    if (realm != 0 && e->index == 1) /* without an entry of its own, so that revisions are those of the root */
        create_realm(s, realm);
    hf_store_expire(s, 20);
    for (uint32_t position = 0; hf_entry_next(&r, &op, &payload); position++) {
        const struct hf_command *cmd = hf_command_by_op(op);
        struct hf_apply_ctx cx = {.store = s, .now_ms = hf_store_log_time_ms(s), .revision = e->index << 16 | position};
        struct hf_reader in = hf_reader(payload);

        ck_assert_ptr_nonnull(cmd);
        hf_prng_seed(&cx.prng, r.header.seed + position);
        out->buf.len = 0;
        if (is_interrupted)
            apply_interrupted(&cx, cmd, &in, out);
        else
            cmd->apply(&cx, &in, out);
        ck_assert_msg(hf_reader_done(&in), "%s: its payload", cmd->name);
        sum = hf_crc32c(sum, out->buf.data, out->buf.len);
    }
    hf_store_end(s, bytes);
    return sum;
}

static void append_entry(struct harness *h, struct hf_entry_writer *w, struct hf_reply *out)
{
    uint64_t work = hf_store_work(h->store);
    struct hf_log_entry *e;

    if (h->offset_ms != 0)
        hf_entry_set_offset(w, h->offset_ms);
    e = hf_entry_finish(w, 1, h->clock_ms, h->seed);
    e->index = hf_store_meta(h->store)->applied_index + 1;
    e->term = 1;
    h->log = hf_realloc(h->log, (h->n_log + 1) * sizeof(h->log[0]));
    h->results = hf_realloc(h->results, (h->n_log + 1) * sizeof(h->results[0]));
    hf_entry_writer_free(w);
    h->results[h->n_log].reply_sum = apply_entry(h->store, h->realm, e, false, out);
    h->results[h->n_log].is_swept = hf_store_work(h->store) - work <= SWEPT_WORK_MAX;
    h->log[h->n_log++] = e;
}

void harness_tick(struct harness *h)
{
    struct hf_entry_writer w = {0};
    struct hf_reply out = {0};

    hf_entry_begin(&w);
    append_entry(h, &w, &out);
    hf_reply_free(&out);
}

static void check_replay(struct harness *h, bool is_discarding, uint64_t cache_bytes)
{
    struct hf_stats *stats = hf_stats_new();
    struct hf_store *again = open_store(h->dir, "state-2", cache_bytes, stats);
    struct hf_reply out = {.discard = is_discarding};

    for (size_t i = 0; i < h->n_log; i++) {
        uint32_t sum = apply_entry(again, h->realm, h->log[i], !is_discarding && h->results[i].is_swept, &out);

        /* A node that answers nobody applies the same; one that answers gives the same bytes. */
        ck_assert_uint_eq(sum, is_discarding ? 0 : h->results[i].reply_sum);
    }
    ck_assert_mem_eq(hf_store_meta(again)->digest, hf_store_meta(h->store)->digest, 16);
    ck_assert_mem_eq(hf_store_meta(again)->history, hf_store_meta(h->store)->history, 16);
    ck_assert_uint_eq(hf_store_count(again), hf_store_count(h->store));
    ck_assert(hf_store_digest_is_right(again));
    hf_store_close(again);
    hf_reply_free(&out);
    hf_stats_free(stats);
    remove_store(h->dir, "state-2");
}

void harness_check_replay(struct harness *h)
{
    check_replay(h, true, CACHE_BYTES);
    check_replay(h, false, CACHE_BYTES / 256);
}

/* ---- running a command --------------------------------------------------------------------------- */

static struct hf_reply *reply_of(struct harness *h)
{
    return &h->plan.refusal; /* any buffer that lives until the next call */
}

static void run_read(struct harness *h, const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_read_ctx cx = {
        .store = h->store, .clock_ms = h->clock_ms, .shown_clock_ms = h->clock_ms, .seed = h->seed};

    if (cmd->flags & HF_CMD_NOGATE)
        cx.status = &h->status;
    for (uint64_t steps = 1; steps != 0 && h->interrupts_reads; steps = next_limit(steps)) {
        struct hf_read_ctx copy = cx;

        (void)hf_store_swap_meter(h->store, (struct hf_meter){.limit_steps = steps});
        cmd->read(&copy, args, out);
        out->buf.len = 0;
        if (!hf_store_swap_meter(h->store, (struct hf_meter){0}).is_exceeded)
            break;
    }
    cmd->read(&cx, args, out);
    if (!cx.needs_tick)
        return;
    h->n_ticks++;
    harness_tick(h);
    cx.needs_tick = false;
    out->buf.len = 0;
    cmd->read(&cx, args, out);
    ck_assert_msg(!cx.needs_tick, "%s still wants a tick", cmd->name);
}

static void note_operated(struct hf_operation *op)
{
    ++*(unsigned *)op->data;
}

static void run_operate(struct harness *h, const struct hf_command *cmd, const struct hf_args *args,
                        struct hf_reply *out)
{
    unsigned n_done = 0;
    struct hf_operation op = {.data = &n_done, .cb = note_operated};

    cmd->operate(&op, &h->operator_ops, args);
    ck_assert_uint_eq(n_done, 1);
    hf_buf_put(&out->buf, op.reply.buf.data, op.reply.buf.len);
    hf_reply_free(&op.reply);
}

static struct hf_slice run_row(struct harness *h, const struct hf_command *cmd, const struct hf_args *args)
{
    struct hf_reply *out = reply_of(h);

    if (cmd->flags & HF_CMD_WRITE) {
        struct hf_entry_writer w = {0};
        bool is_added;

        h->plan.cluster_level = hf_store_level(h->store);
        if (hf_command_plan(cmd, &h->plan, args) != 0)
            return hf_buf_slice(&out->buf);
        hf_entry_begin(&w);
        is_added = hf_entry_add(&w, h->plan.op, hf_buf_slice(&h->plan.payload));
        ck_assert(is_added);
        append_entry(h, &w, out);
        ck_assert(hf_reply_is_valid(hf_buf_slice(&out->buf)));
    } else if (cmd->flags & HF_CMD_READ) {
        run_read(h, cmd, args, out);
        ck_assert(hf_reply_is_valid(hf_buf_slice(&out->buf)));
    } else if (cmd->flags & HF_CMD_OPERATE) {
        run_operate(h, cmd, args, out);
        ck_assert(hf_reply_is_valid(hf_buf_slice(&out->buf)));
    } else {
        struct hf_local_ctx cx = {.client = &h->clients[0], .ops = &h->ops};

        cmd->local(&cx, args, out);
        ck_assert(out->buf.len == 0 || hf_reply_is_valid(hf_buf_slice(&out->buf)));
    }
    return hf_buf_slice(&out->buf);
}

static bool needs_realm(const struct harness *h, const struct hf_command *cmd)
{
    if (strcmp(cmd->name, HF_COMMAND_IN_READ) == 0)
        return h->realm != 0;
    return h->realm != 0 && (cmd->flags & (HF_CMD_READ | HF_CMD_WRITE)) &&
           (cmd->flags & (HF_CMD_TENANT | HF_CMD_NOGATE)) == HF_CMD_TENANT;
}

/* Does what the dispatcher does for a tenant's connection. A script's own carrier is kept. */
static struct hf_slice run_in_realm(struct harness *h, const struct hf_command *cmd, const struct hf_args *args)
{
    struct hf_carrier carrier = {0};
    bool has_carrier =
        strncmp(cmd->name, HF_COMMAND_IN, strlen(HF_COMMAND_IN)) == 0 && hf_carrier_parse(args->at[1], &carrier);
    struct harness_words words = {0};
    uint8_t text[HF_CARRIER_BYTES + 256];
    struct hf_slice reply;

    carrier.realm = h->realm;
    harness_push(&words, hf_slice_str(cmd->flags & HF_CMD_READ ? HF_COMMAND_IN_READ : HF_COMMAND_IN));
    harness_push(&words, hf_slice(text, hf_carrier_print(&carrier, text)));
    for (uint32_t i = has_carrier ? 2 : 0; i < args->n; i++)
        harness_push(&words, args->at[i]);
    reply = run_row(h, hf_command_internal(words.at[0]), &(struct hf_args){words.at, words.n});
    harness_clear(&words);
    return reply;
}

struct hf_slice harness_run(struct harness *h, const struct hf_args *args)
{
    struct hf_reply *out = reply_of(h);
    const struct hf_command *cmd;

    out->buf.len = 0;
    cmd = hf_command_resolve(args, out);
    if (cmd == NULL && args->at[0].ptr[0] == '_') {
        cmd = hf_command_internal(args->at[0]);
        if (cmd != NULL && (cmd->arity < 0 ? args->n < (uint32_t)-cmd->arity : args->n != (uint32_t)cmd->arity))
            cmd = NULL;
        out->buf.len = cmd != NULL ? 0 : out->buf.len;
    }
    if (harness_multi(h, cmd, args, out))
        return hf_buf_slice(&out->buf);
    return needs_realm(h, cmd) ? run_in_realm(h, cmd, args) : run_row(h, cmd, args);
}

/* ---- words --------------------------------------------------------------------------------------- */

#define WORDS_MAX 64

struct words {
    struct hf_slice at[WORDS_MAX];
    struct hf_args args;
    struct hf_buf bytes;
};

static uint8_t hex_value(char c)
{
    return (uint8_t)(isdigit((unsigned char)c) ? c - '0' : tolower((unsigned char)c) - 'a' + 10);
}

/* "..." with \n \r \t \\ \" \xHH as redis-cli reads it. */
static const char *parse_quoted(const char *p, struct hf_buf *out)
{
    for (p++; *p != '"'; p++) {
        uint8_t c = (uint8_t)*p;

        ck_assert_msg(*p != '\0', "a quote is not closed");
        if (*p == '\\') {
            p++;
            switch (*p) {
            case 'n':
                c = '\n';
                break;
            case 'r':
                c = '\r';
                break;
            case 't':
                c = '\t';
                break;
            case 'x':
                c = (uint8_t)(hex_value(p[1]) * 16 + hex_value(p[2]));
                p += 2;
                break;
            default:
                c = (uint8_t)*p;
            }
        }
        hf_buf_put_u8(out, c);
    }
    return p + 1;
}

static void split_words(struct words *w, const char *line)
{
    size_t start[WORDS_MAX], n = 0;

    memset(w, 0, sizeof(*w));
    hf_buf_reserve(&w->bytes, 1);
    for (const char *p = line; *p != '\0';) {
        if (*p == ' ') {
            p++;
            continue;
        }
        ck_assert_uint_lt(n, WORDS_MAX);
        start[n++] = w->bytes.len;
        while (*p != '\0' && *p != ' ') {
            if (*p == '"')
                p = parse_quoted(p, &w->bytes);
            else
                hf_buf_put_u8(&w->bytes, (uint8_t)*p++);
        }
    }
    for (size_t i = 0; i < n; i++)
        w->at[i] = hf_slice(w->bytes.data + start[i], (i + 1 < n ? start[i + 1] : w->bytes.len) - start[i]);
    w->args = (struct hf_args){.at = w->at, .n = (uint32_t)n};
}

void harness_run_line(struct harness *h, const char *line, struct hf_buf *text)
{
    struct words w;
    uint32_t n_ticks = h->n_ticks;

    split_words(&w, line);
    text->len = 0;
    render_reply(text, harness_run(h, &w.args));
    if (text->len > 0 && text->data[text->len - 1] == '\n')
        text->len--;
    if (h->n_ticks != n_ticks)
        hf_buf_printf(text, "\n(after a tick)");
    hf_buf_put_u8(text, 0);
    hf_buf_free(&w.bytes);
}

void harness_entry(struct harness *h, const char *const *lines, uint32_t n)
{
    struct hf_entry_writer entry = {0};
    struct hf_reply out = {0};

    hf_entry_begin(&entry);
    for (uint32_t i = 0; i < n; i++) {
        struct words w;
        const struct hf_command *cmd;
        bool is_added;

        split_words(&w, lines[i]);
        cmd = hf_command_resolve(&w.args, &out);
        ck_assert_ptr_nonnull(cmd);
        ck_assert_int_eq(hf_command_plan(cmd, &h->plan, &w.args), 0);
        is_added = hf_entry_add(&entry, h->plan.op, hf_buf_slice(&h->plan.payload));
        ck_assert(is_added);
        hf_buf_free(&w.bytes);
    }
    append_entry(h, &entry, &out);
    hf_reply_free(&out);
}

/* ---- rendering ----------------------------------------------------------------------------------- */

static void render_quoted(struct hf_buf *out, struct hf_slice s)
{
    hf_buf_put_u8(out, '"');
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.ptr[i];

        if (c == '"' || c == '\\')
            hf_buf_printf(out, "\\%c", c);
        else if (c == '\n')
            hf_buf_printf(out, "\\n");
        else if (c == '\r')
            hf_buf_printf(out, "\\r");
        else if (c == '\t')
            hf_buf_printf(out, "\\t");
        else if (isprint(c))
            hf_buf_put_u8(out, c);
        else
            hf_buf_printf(out, "\\x%02x", c);
    }
    hf_buf_printf(out, "\"\n");
}

static void render_value(struct hf_buf *out, struct hf_reader *in, int indent);

static void render_items(struct hf_buf *out, struct hf_reader *in, int indent, char mark)
{
    uint32_t n = hf_read_u32(in);
    int width = snprintf(NULL, 0, "%u", n);

    if (n == 0) {
        hf_buf_printf(out, "(empty %s)\n", mark == '#' ? "hash" : mark == '~' ? "set" : "array");
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        hf_buf_printf(out, "%*s%*u%c ", i == 0 ? 0 : indent, "", width, i + 1, mark);
        render_value(out, in, indent + width + 2);
        if (mark == '#') {
            out->len--;
            hf_buf_printf(out, " => ");
            render_value(out, in, indent + width + 2);
        }
    }
}

static void render_value(struct hf_buf *out, struct hf_reader *in, int indent)
{
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(in);
    struct hf_slice s;

    switch (tag) {
    case HF_REPLY_STATUS:
    case HF_REPLY_VERBATIM:
    case HF_REPLY_BIGNUM:
    case HF_REPLY_DOUBLE:
        s = hf_read_slice(in);
        hf_buf_put(out, s.ptr, s.len);
        hf_buf_put_u8(out, '\n');
        break;
    case HF_REPLY_ERROR:
        s = hf_read_slice(in);
        hf_buf_printf(out, "(error) %.*s\n", (int)s.len, (const char *)s.ptr);
        break;
    case HF_REPLY_BULK:
        render_quoted(out, hf_read_slice(in));
        break;
    case HF_REPLY_INT:
        hf_buf_printf(out, "(integer) %lld\n", (long long)hf_read_u64(in));
        break;
    case HF_REPLY_BOOL:
        hf_buf_printf(out, "(%s)\n", hf_read_u8(in) ? "true" : "false");
        break;
    case HF_REPLY_NULL:
    case HF_REPLY_NULL_ARRAY:
        hf_buf_printf(out, "(nil)\n");
        break;
    case HF_REPLY_ARRAY:
    case HF_REPLY_PUSH:
        render_items(out, in, indent, ')');
        break;
    case HF_REPLY_ROW: /* of a table, which is a map */
        render_value(out, in, indent);
        break;
    case HF_REPLY_SET:
        render_items(out, in, indent, '~');
        break;
    case HF_REPLY_MAP:
    case HF_REPLY_PAIRS:
    case HF_REPLY_TABLE:
        render_items(out, in, indent, '#');
        break;
    case HF_REPLY_ATTRIBUTE:
        ck_abort_msg("no command gives attributes");
    }
}

void render_reply(struct hf_buf *out, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);

    if (flat.len == 0) {
        hf_buf_printf(out, "(no reply)\n");
        return;
    }
    render_value(out, &in, 0);
    ck_assert(hf_reader_done(&in));
}
