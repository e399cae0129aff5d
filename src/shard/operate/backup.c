/* backup.c: HF.BACKUP. START makes or shares a local copy of the state, READ returns chunks of that file, and END
 * releases it.
 *
 * A copy contains every write acknowledged before START, even on a lagging follower: START requests a read index, waits
 * until this node's state has it, and has the state committed to the file from which copies are made. START STALE uses
 * whatever this node has, for when there is no leader.
 *
 * The copy is verified and contains live rows only (snapshot.h). Expired or flushed keys remain as rows until log
 * entries delete them, so START waits a limited time for that.
 *
 * For SYNC, the copy is then converted to an RDB file, and READ returns chunks of that. With TENANT, the copy has only
 * the live data of that tenant.
 *
 * A backup that is not read for backup_idle_ms is closed, so that a client that has gone or forgot END does not fill
 * the disk. Until then, a client whose connection has broken can resume, unless a new backup needs the place. Backup
 * ids start at the wall clock's milliseconds, so that they differ from those of an earlier process. */
#include "acl/tenant_record.h"
#include "apply/rewrite.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/operation.h"
#include "dispatch/operation.h"
#include "export/tenant.h"
#include "map/map.h"
#include "operate/internal.h"
#include "records/tiered.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Between two looks at what a START waits for. */
#define WAIT_LOOK_MS 20u
/* For the deletion of expired and flushed keys. */
#define DEAD_ROWS_WAIT_MS 30000u
#define RECORD_BYTES      8u /* i64 Unix time in seconds */

static const char no_leader_text[] = "NOLEADER No leader can confirm the index that a backup must include; HF.BACKUP "
                                     "START STALE (holdfast backup --stale) copies this node's current state";
static const char sharded_text[] = "ERR this cluster has several shards or is being split, so a copy of one node "
                                   "would lack the data of the others; use holdfast backup --out DIR of this release";
static const char void_text[] = "TRYAGAIN this node has not kept the restore point: it was not prepared, the pause has "
                                "expired, a leader has changed, or the database was compacted";
static const char gone_text[] = "ERR the client has disconnected";
static const char closing_text[] = "NOLEADER This node is shutting down; start the backup again at another node";

/* Of one READ. A client that makes its connection again may ask before the node knows that the old one is gone. */
struct reading {
    struct reading *next;
    struct backup *b;
    struct hf_operation *op;
    struct hf_snapshot_read read;
};

enum backup_step {
    ASKING,       /* the leader, for a read index */
    ASKING_AGAIN, /* soon: there was no answer */
    CATCHING_UP,  /* until the state here is at the read index */
    PURGING,      /* until expired and flushed keys are deleted */
    AT_POINT,     /* instead of those: until the restore point is applied */
    COMMITTING,   /* until that is in the database's file */
    COPYING,
    CONVERTING,
    OPEN
};

struct backup {
    struct backup *next;
    struct hf_operator *o;
    uint64_t id;
    uint64_t lane; /* of the last START or READ */
    enum backup_step step;
    struct hf_read_index question; /* consensus' during ASKING */
    uint64_t started_ms;
    int64_t last_fault_ms; /* the end of the last fault before START */
    int64_t purge_ms;      /* log time: what had expired by then is deleted first */
    bool is_partial;       /* it does not count as the last backup */
    enum hf_backup_records records;
    uint64_t read_index; /* what was committed when START came is at or before it; 0 = STALE */
    uint64_t point;      /* the id of a restore point, or 0 */
    struct hf_snapshot_request request;
    struct hf_extract_spec tenant;     /* of an export; request.part unless the client extracts it */
    struct hf_snapshot_reader *reader; /* from CONVERTING on */
    struct rdb_file *rdb;              /* likewise, with is_rdb */
    bool is_rdb, only_functions;
    struct hf_operation *op;      /* START until the copy is made */
    struct reading *first, *last; /* the first is under way, the others wait for it */
    bool is_ended;
    uint64_t used_ms;
};

static void free_backup(struct backup *b)
{
    struct hf_operator *o = b->o;
    struct backup **at = &o->backups;

    while (*at != b)
        at = &(*at)->next;
    *at = b->next;
    o->n_backups--;
    hf_gauge_set(o->backups_gauge, o->n_backups);
    if (b->rdb)
        rdb_file_close(b->rdb);
    if (b->reader)
        hf_snapshot_reader_close(b->reader);
    hf_free(b);
}

static const char no_such_backup[] =
    "ERR there is no such backup: it was ended, was idle for too long, or belongs to another node";

static struct backup *find_backup(struct hf_operator *o, uint64_t id)
{
    for (struct backup *b = o->backups; b; b = b->next)
        if (b->id == id && b->step == OPEN && !b->is_ended)
            return b;
    return NULL;
}

/* A node that was outvoted has copied wrong rows with right checksums, and its repair does not change that copy. */
static bool refuse_if_faulty(const struct backup *b, struct hf_reply *out)
{
    struct hf_integrity *g = b->o->config.integrity;
    bool is_bad = hf_integrity_is_state_bad(g);
    const struct hf_fault *fault = is_bad ? hf_integrity_fault(g) : hf_integrity_last(g);

    if (!is_bad && (fault->kind == HF_FAULT_UNDECIDED || fault->ended_ms == b->last_fault_ms))
        return false;
    hf_reply_errorf(out, "ERR the data of this node is damaged; take the backup from another member: %s", fault->why);
    return true;
}

/* Of the database and the blocks after it. */
static uint64_t total_bytes(const struct backup *b)
{
    if (b->rdb)
        return rdb_file_bytes(b->rdb);
    return hf_snapshot_reader_info(b->reader)->bytes + hf_snapshot_reader_blocks(b->reader).bytes;
}

static bool is_idle(const struct backup *b)
{
    return b->step == OPEN && !b->first;
}

static bool has_client(const struct backup *b)
{
    return hf_dispatcher_has_lane(b->o->dispatcher, b->lane);
}

static void arm_timer(struct hf_operator *o)
{
    uint64_t now_ms = o->env->boot_ms(o->env), due_ms = UINT64_MAX;

    for (struct backup *b = o->backups; b; b = b->next)
        if (is_idle(b) && b->used_ms + o->config.backup_idle_ms < due_ms)
            due_ms = b->used_ms + o->config.backup_idle_ms;
    if (due_ms == UINT64_MAX)
        o->env->timer_stop(o->env, &o->backup_timer);
    else
        o->env->timer_start(o->env, &o->backup_timer, due_ms > now_ms ? due_ms - now_ms : 0);
}

static void on_backup_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;
    uint64_t now_ms = o->env->boot_ms(o->env);
    struct backup *next;

    for (struct backup *b = o->backups; b; b = next) {
        next = b->next;
        if (!is_idle(b) || now_ms - b->used_ms < o->config.backup_idle_ms)
            continue;
        HF_LOG_WARN("operate", "closing an abandoned backup", "id=%" PRIu64 " silent_ms=%" PRIu64, b->id,
                    now_ms - b->used_ms);
        free_backup(b);
    }
    arm_timer(o);
}

/* ---- start ----------------------------------------------------------------------------------------- */

static void put_number(struct hf_reply *out, const char *name, uint64_t n)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)n);
}

static void on_converted(void *data, int rc, const char *why)
{
    struct backup *b = data;
    struct hf_operation *op = b->op;

    b->op = NULL;
    if (rc != 0) {
        hf_reply_errorf(&op->reply, "%s the RDB file could not be written: %s%s", rc == HF_E_NOSPC ? "NOSPACE" : "ERR",
                        why, rc == HF_E_NOSPC ? "; holdfast export --rdb needs no space on the node" : "");
        free_backup(b);
    } else {
        b->step = OPEN;
        b->used_ms = b->o->env->boot_ms(b->o->env);
        arm_timer(b->o);
        op->index = hf_snapshot_reader_info(b->reader)->index;
        op->term = hf_snapshot_reader_info(b->reader)->term;
        hf_reply_array(&op->reply, 2);
        hf_reply_int(&op->reply, (int64_t)b->id);
        hf_reply_int(&op->reply, (int64_t)total_bytes(b));
        HF_LOG_INFO("operate", "sending an RDB file", "id=%" PRIu64 " index=%" PRIu64 " bytes=%" PRIu64, b->id,
                    op->index, total_bytes(b));
    }
    hf_operation_done(op);
}

static void convert(struct backup *b)
{
    struct rdb_file_request request = {.env = b->o->env,
                                       .workers = &b->o->rdb_workers,
                                       .id = b->id,
                                       .free_bytes_min = hf_snapshots_free_min(b->o->snapshots),
                                       .only_functions = b->only_functions,
                                       .data = b,
                                       .cb = on_converted};

    b->step = CONVERTING;
    if (hf_snapshot_reader_is_clean(b->reader)) {
        request.copy = hf_snapshot_reader_path(b->reader);
        b->rdb = rdb_file_make(&request);
    } else { /* only a full disk causes that */
        on_converted(b, HF_E_NOSPC, hf_strerror(HF_E_NOSPC));
    }
}

/* The client may have gone, or a split may have begun, since START. */
static const char *refusal_of(const struct backup *b, const struct hf_snapshot_reader *reader)
{
    if (!has_client(b))
        return gone_text;
    if (b->tenant.fill != NULL)
        return NULL;
    if (b->point != 0)
        return hf_snapshot_reader_info(reader)->index == b->request.at_least ? NULL : void_text;
    return hf_map_is_sharded(hf_state_map(b->o->state)) ? sharded_text : NULL;
}

static const char *error_prefix(const struct backup *b, int rc)
{
    if (rc == HF_E_NOSPC)
        return "NOSPACE";
    if (rc == HF_E_CORRUPT)
        return "ERR the data of this node is damaged; take the backup from another member:";
    if (b->request.part != NULL)
        return rc == HF_E_AGAIN ? "TRYAGAIN" : "ERR";
    return "ERR cannot make a copy of the state:";
}

static void on_copied(struct hf_snapshot_request *request, int rc, struct hf_snapshot_reader *reader, const char *why)
{
    struct backup *b = request->data;
    struct hf_operator *o = b->o;
    struct hf_operation *op = b->op;
    const struct hf_snapshot_info *info;
    struct hf_snapshot_blocks blocks;
    char digest[2 * sizeof info->digest + 1];

    if (rc == 0 && refusal_of(b, reader) != NULL) {
        hf_reply_error(&op->reply, refusal_of(b, reader));
        b->reader = reader;
        free_backup(b);
        hf_operation_done(op);
        return;
    }
    if (rc == 0 && b->is_rdb) {
        b->reader = reader;
        convert(b);
        return;
    }
    b->op = NULL;
    if (rc != 0) {
        hf_reply_errorf(&op->reply, "%s %s", error_prefix(b, rc), why);
        free_backup(b);
        hf_operation_done(op);
        return;
    }
    b->step = OPEN;
    b->reader = reader;
    blocks = hf_snapshot_reader_blocks(reader);
    b->used_ms = o->env->boot_ms(o->env);
    arm_timer(o);
    info = hf_snapshot_reader_info(reader);
    op->index = info->index;
    op->term = info->term;
    for (size_t i = 0; i < sizeof info->digest; i++)
        snprintf(digest + 2 * i, 3, "%02x", info->digest[i]);
    hf_reply_map(&op->reply, blocks.are_any ? 11 : 8);
    put_number(&op->reply, "id", b->id);
    put_number(&op->reply, "index", info->index);
    put_number(&op->reply, "term", info->term);
    put_number(&op->reply, "bytes", info->bytes);
    hf_reply_bulk_str(&op->reply, "digest");
    hf_reply_bulk_str(&op->reply, digest);
    put_number(&op->reply, "level", info->level);
    put_number(&op->reply, "read-index", b->read_index);
    put_number(&op->reply, "live-only", hf_snapshot_reader_is_clean(reader));
    if (blocks.are_any) {
        hf_reply_bulk_str(&op->reply, "records");
        hf_reply_bulk_str(&op->reply, hf_backup_records_name(b->records));
        put_number(&op->reply, "record-bytes", blocks.bytes);
        put_number(&op->reply, "remote-segments", blocks.n_remote);
    }
    if (!hf_snapshot_reader_is_clean(reader))
        HF_LOG_WARN("operate", "too little free disk space to leave deleted data out of a backup", "id=%" PRIu64,
                    b->id);
    hf_counter_add(o->backups_total, 1);
    HF_LOG_INFO("operate", "backup started", "id=%" PRIu64 " index=%" PRIu64 " bytes=%" PRIu64, b->id, info->index,
                total_bytes(b));
    hf_operation_done(op);
}

/* The state here has all that the copy must have. */
static void go_on(struct hf_operator *o, struct backup *b)
{
    if (o->durable_index < b->request.at_least) {
        b->step = COMMITTING;
        hf_state_commit(o->state);
        return;
    }
    b->step = COPYING;
    hf_snapshots_copy(o->snapshots, &b->request);
}

static void give_up(struct backup *b, const char *text)
{
    struct hf_operation *op = b->op;

    free_backup(b);
    hf_operation_fail(op, text);
}

static void ask_leader(struct backup *b)
{
    struct hf_operator *o = b->o;
    uint64_t spent_ms = o->env->boot_ms(o->env) - b->started_ms;

    b->step = ASKING;
    hf_consensus_read_index(o->consensus, &b->question,
                            spent_ms < o->config.backup_wait_ms ? o->config.backup_wait_ms - spent_ms : 1);
}

static void await_point(struct backup *b)
{
    int rc = hf_operate_point_index(b->o, b->point, &b->request.at_least);

    b->read_index = b->request.at_least;
    if (rc == 0)
        go_on(b->o, b);
    else if (rc != HF_E_AGAIN)
        give_up(b, void_text);
}

/* What waits for a leader or for entries of the log is looked at again and again: both may come at any time. */
static void on_wait_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;
    uint64_t now_ms = o->env->boot_ms(o->env);
    struct backup *next;
    bool is_waiting = false;

    for (struct backup *b = o->backups; b; b = next) {
        bool is_late = now_ms - b->started_ms >= o->config.backup_wait_ms;

        next = b->next;
        if (b->step == CATCHING_UP && hf_state_applied_index(o->state) >= b->read_index) {
            b->step = PURGING;
            b->purge_ms = hf_state_time_ms(o->state);
        }
        if (b->step == AT_POINT) {
            await_point(b);
        } else if (b->step == PURGING && (b->tenant.fill != NULL || !hf_state_has_dead_rows(o->state, b->purge_ms) ||
                                          now_ms - b->started_ms >= DEAD_ROWS_WAIT_MS)) {
            b->request.at_least = hf_state_applied_index(o->state);
            go_on(o, b);
        } else if (b->step == CATCHING_UP && is_late) {
            char text[200];

            snprintf(text, sizeof text,
                     "ERR this node lags behind the cluster: it is at index %" PRIu64 " and a backup needs %" PRIu64
                     "; take it from another node, or wait",
                     hf_state_applied_index(o->state), b->read_index);
            give_up(b, text);
        } else if (b->step == ASKING_AGAIN && is_late) {
            give_up(b, no_leader_text);
        } else if (b->step == ASKING_AGAIN) {
            ask_leader(b);
        }
    }
    for (struct backup *b = o->backups; b; b = b->next)
        is_waiting |= b->step == ASKING_AGAIN || b->step == CATCHING_UP || b->step == PURGING || b->step == AT_POINT;
    if (is_waiting)
        o->env->timer_start(o->env, timer, WAIT_LOOK_MS);
}

static void on_read_index(struct hf_read_index *question, int rc)
{
    struct backup *b = question->data;
    struct hf_operator *o = b->o;

    b->read_index = question->index;
    b->step = rc == 0 ? CATCHING_UP : ASKING_AGAIN;
    /* What is there already needs no waiting; but nothing goes on from inside consensus' callback. */
    if (!hf_timer_is_active(&o->backup_wait_timer) || rc == 0)
        o->env->timer_start(o->env, &o->backup_wait_timer, rc == 0 ? 0 : WAIT_LOOK_MS);
}

/* Nobody can resume a backup whose START has no reply yet. Consensus and the workers cannot be interrupted. */
static void cancel_abandoned(struct hf_operator *o)
{
    struct backup *next;

    for (struct backup *b = o->backups; b; b = next) {
        next = b->next;
        if (b->step != ASKING && b->step < CONVERTING && !has_client(b) &&
            (b->step != COPYING || hf_snapshots_cancel(o->snapshots, &b->request)))
            give_up(b, gone_text);
    }
}

static void end_backup(struct backup *b)
{
    if (b->first)
        b->is_ended = true;
    else
        free_backup(b);
}

/* At the limit, it ends the oldest backup whose client has disconnected. */
static bool make_room(struct hf_operator *o)
{
    struct backup *oldest = NULL;

    cancel_abandoned(o);
    for (struct backup *b = o->backups; b && o->n_backups >= o->config.backups_max; b = b->next)
        if (b->step == OPEN && !b->is_ended && !has_client(b))
            oldest = b;
    if (!oldest)
        return o->n_backups < o->config.backups_max;
    HF_LOG_WARN("operate", "closing an abandoned backup", "id=%" PRIu64 " silent_ms=%" PRIu64, oldest->id,
                o->env->boot_ms(o->env) - oldest->used_ms);
    end_backup(oldest);
    return true;
}

/* Returns NULL if the operation has failed. */
static struct backup *new_backup(struct hf_operator *o, struct hf_operation *op, enum hf_backup_records records,
                                 uint64_t point, bool is_tenant)
{
    struct backup *b;

    if (point == 0 && !is_tenant && hf_map_is_sharded(hf_state_map(o->state))) {
        hf_operation_fail(op, sharded_text);
        return NULL;
    }
    if (!make_room(o)) {
        hf_reply_errorf(&op->reply,
                        "%s %" PRIu32
                        " backups are open on this node, which is the limit: wait until one ends, or use another node",
                        is_tenant ? "TRYAGAIN" : "ERR", o->n_backups);
        hf_operation_done(op);
        return NULL;
    }
    b = hf_calloc(1, sizeof *b);
    b->o = o;
    b->op = op;
    b->lane = hf_operation_lane(op);
    b->id = ++o->last_backup_id;
    b->started_ms = o->env->boot_ms(o->env);
    b->next = o->backups;
    o->backups = b;
    o->n_backups++;
    hf_gauge_set(o->backups_gauge, o->n_backups);
    b->request.data = b;
    b->request.cb = on_copied;
    b->records = records;
    b->point = point;
    b->request.blocks = records == HF_BACKUP_ALL_RECORDS     ? HF_BLOCKS_ALL
                        : records == HF_BACKUP_LOCAL_RECORDS ? HF_BLOCKS_LOCAL
                                                             : HF_BLOCKS_NONE;
    b->question.data = b;
    b->question.cb = on_read_index;
    b->last_fault_ms = hf_integrity_last(o->config.integrity)->ended_ms;
    if (!refuse_if_faulty(b, &op->reply))
        return b;
    free_backup(b);
    hf_operation_done(op);
    return NULL;
}

void hf_operate_backup_start(void *data, struct hf_operation *op, bool is_stale, enum hf_backup_records records)
{
    struct hf_operator *o = data;
    struct backup *b = new_backup(o, op, records, 0, false);

    if (b && is_stale) {
        b->request.at_least = hf_state_applied_index(o->state);
        go_on(o, b);
    } else if (b) {
        ask_leader(b);
    }
}

void hf_operate_backup_start_at(struct hf_operator *o, struct hf_operation *op, uint64_t point,
                                enum hf_backup_records records)
{
    struct backup *b = new_backup(o, op, records, point, false);

    if (!b)
        return;
    b->step = AT_POINT;
    b->is_partial = point == o->point.partial_id;
    o->env->timer_start(o->env, &o->backup_wait_timer, 0);
}

void hf_operate_backup_start_rdb(void *data, struct hf_operation *op, bool only_functions)
{
    struct backup *b = new_backup(data, op, HF_BACKUP_NO_RECORDS, 0, false);

    if (!b)
        return;
    b->is_rdb = true;
    b->only_functions = only_functions;
    ask_leader(b);
}

void hf_operate_backup_start_tenant(void *data, struct hf_operation *op, struct hf_slice name, bool is_whole)
{
    struct backup *b;

    if (!hf_tenant_is_name(name)) {
        hf_operation_fail(op, "ERR invalid tenant name");
        return;
    }
    b = new_backup(data, op, HF_BACKUP_ALL_RECORDS, 0, true);
    if (!b)
        return;
    b->is_partial = true;
    b->tenant.fill = hf_export_tenant;
    memcpy(b->tenant.name, name.ptr, name.len);
    b->request.part = is_whole ? NULL : &b->tenant;
    ask_leader(b);
}

void hf_operator_on_durable(void *data, uint64_t index)
{
    struct hf_operator *o = data;
    struct backup *next;

    o->durable_index = index;
    for (struct backup *b = o->backups; b; b = next) {
        next = b->next;
        if (b->step == COMMITTING)
            go_on(o, b);
    }
}

/* ---- the time of the last backup ------------------------------------------------------------------- */

/* The time is kept in a file of the node, because a backup must not change the state that it copies. */
static int write_record(struct hf_fs *fs, const char *dir, const char *path, int64_t seconds)
{
    uint8_t record[RECORD_BYTES];

    (void)dir;
    hf_store_u64(record, (uint64_t)seconds);
    return hf_fs_write_small(fs, path, record, sizeof record);
}

/* A time in the future means that the clock was wrong, and would silence the alert about missing backups. */
static void open_record(struct hf_operator *o)
{
    uint8_t *record;
    size_t n;

    if (!o->config.dir)
        return;
    hf_saved_open(&o->backup_record, o->env, o->config.dir, "backed-up", write_record);
    if (hf_fs_read_small(o->env->fs, o->backup_record.path, RECORD_BYTES, &record, &n) != 0)
        return;
    if (n == RECORD_BYTES && hf_load_u64(record) <= (uint64_t)o->env->wall_ms(o->env) / 1000)
        o->backup_record.value = (int64_t)hf_load_u64(record);
    hf_gauge_set(o->backup_last, o->backup_record.value);
    hf_free(record);
}

/* ---- read and end ---------------------------------------------------------------------------------- */

static void start_reading(struct backup *b)
{
    if (b->rdb)
        rdb_file_read(b->rdb, &b->first->read);
    else
        hf_snapshot_reader_read(b->reader, &b->first->read);
}

static struct hf_operation *take_reading(struct backup *b)
{
    struct reading *r = b->first;
    struct hf_operation *op = r->op;

    b->first = r->next;
    if (b->first == NULL)
        b->last = NULL;
    hf_free(r);
    return op;
}

static void on_read(struct hf_snapshot_read *read, int rc, struct hf_slice bytes)
{
    struct backup *b = ((struct reading *)read->data)->b;
    struct hf_operator *o = b->o;
    struct hf_operation *op = b->first->op;

    b->used_ms = o->env->boot_ms(o->env);
    if (rc != 0 && !b->rdb && read->offset >= hf_snapshot_reader_info(b->reader)->bytes) {
        hf_reply_errorf(&op->reply, "ERR a block of records cannot be read: %s; see the log of this node",
                        hf_tiered_strerror(rc));
    } else if (rc != 0) {
        hf_reply_errorf(&op->reply, "ERR the copy cannot be read: %s; end this backup and start another",
                        hf_strerror(rc));
    } else if (!refuse_if_faulty(b, &op->reply)) {
        hf_reply_bulk(&op->reply, bytes);
        hf_counter_add(o->backup_bytes, bytes.len);
        if (!b->rdb && !b->is_partial && read->offset + bytes.len == total_bytes(b)) {
            hf_gauge_set(o->backup_last, o->env->wall_ms(o->env) / 1000);
            if (o->config.dir)
                hf_saved_set(&o->backup_record, hf_gauge_get(o->backup_last));
        }
    }
    (void)take_reading(b);
    while (b->is_ended && b->first)
        hf_operation_fail(take_reading(b), no_such_backup);
    if (b->is_ended)
        free_backup(b);
    else if (b->first)
        start_reading(b);
    arm_timer(o);
    hf_operation_done(op);
}

void hf_operate_backup_read(void *data, struct hf_operation *op, uint64_t id, uint64_t offset, uint64_t n)
{
    struct hf_operator *o = data;
    struct backup *b = find_backup(o, id);
    struct reading *r;

    if (b == NULL) {
        hf_operation_fail(op, no_such_backup);
        return;
    }
    if (n == 0 || n > o->config.backup_chunk_max) {
        hf_reply_errorf(&op->reply, "ERR count must be from 1 to %" PRIu64, o->config.backup_chunk_max);
        hf_operation_done(op);
        return;
    }
    if (offset > total_bytes(b)) {
        hf_operation_fail(op, "ERR offset is beyond the end of the copy");
        return;
    }
    b->lane = hf_operation_lane(op);
    r = hf_calloc(1, sizeof *r);
    r->b = b;
    r->op = op;
    r->read = (struct hf_snapshot_read){.data = r, .cb = on_read, .offset = offset, .n = (size_t)n};
    if (b->last)
        b->last->next = r;
    else
        b->first = r;
    b->last = r;
    if (b->first == r)
        start_reading(b);
}

void hf_operate_backup_end(void *data, struct hf_operation *op, uint64_t id)
{
    struct hf_operator *o = data;
    struct backup *b = find_backup(o, id);

    if (b == NULL) {
        hf_operation_fail(op, no_such_backup);
        return;
    }
    end_backup(b);
    arm_timer(o);
    hf_reply_ok(&op->reply);
    hf_operation_done(op);
}

/* ---- life ------------------------------------------------------------------------------------------ */

void hf_operate_backups_open(struct hf_operator *o, struct hf_stats *stats)
{
    o->last_backup_id = (uint64_t)o->env->wall_ms(o->env);
    o->backup_timer = (struct hf_timer){.data = o, .cb = on_backup_timer};
    o->backup_wait_timer = (struct hf_timer){.data = o, .cb = on_wait_timer};
    o->backups_gauge = hf_stats_gauge(stats, "backups_open", NULL, "Backups that clients are reading from this node");
    o->backups_total = hf_stats_counter(stats, "backups_total", NULL, "Backups started on this node");
    o->backup_last =
        hf_stats_gauge(stats, "backup_last_seconds", NULL,
                       "When a client last received a complete backup, by this node's wall clock; 0 = never");
    o->backup_bytes = hf_stats_counter(stats, "backup_bytes_total", NULL, "Bytes of backups sent to clients");
    open_record(o);
}

void hf_operate_backups_close(struct hf_operator *o)
{
    struct backup *b;

    o->env->timer_stop(o->env, &o->backup_timer);
    o->env->timer_stop(o->env, &o->backup_wait_timer);
    while ((b = o->backups) != NULL) {
        struct hf_operation *op = b->op;

        while (b->first)
            hf_operation_fail(take_reading(b), closing_text);
        free_backup(b);
        if (op)
            hf_operation_fail(op, closing_text);
    }
    hf_operate_point_close(o);
    rdb_workers_close(&o->rdb_workers);
    hf_saved_close(&o->backup_record);
}
