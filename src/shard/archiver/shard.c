/* shard.c: what every node adds to the archive if there are several shards. The leader of shard 0 polls the leaders
 * with a linearizable read, whose hook adds their progress. The poll carries its summary, which the leaders pass on to
 * their followers. */
#include "archiver/shards.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/point.h"
#include "map/recovery.h"

#include <stdio.h>

#define FORWARD_MS 13000u /* longer than the leader of shard 0 keeps a request */

static_assert(HF_ARCHIVE_SHARDS_MAX == HF_SHARDS_MAX && HF_ARCHIVE_SLOTS_BYTES == sizeof(struct hf_slots),
              "the format must fit the map");

/* ---- the place of the history ---------------------------------------------------------------------- */

uint32_t archiver_setting_hash(const struct hf_archiver *a)
{
    return a->setting ? hf_crc32c(0, a->setting, strlen(a->setting)) : 0;
}

void archiver_history_of(const struct hf_map_shard *shard, char out[HF_ARCHIVE_HISTORY_SIZE])
{
    hf_format_hex(out, shard->incarnation, sizeof shard->incarnation);
    out[HF_ARCHIVE_HISTORY_SIZE - 1] = 0;
}

bool archiver_has_shards(const struct hf_archiver *a)
{
    const struct hf_map *map = hf_state_map(a->parts.state);

    return hf_consensus_shard(a->parts.consensus) != 0 || (map && map->n_shards > 1);
}

bool archiver_is_pending_child(const struct hf_archiver *a)
{
    const struct hf_map *map = hf_state_map(a->parts.state);

    return hf_consensus_shard(a->parts.consensus) >= (map ? map->n_shards : 1);
}

static struct hf_slice next_word(struct hf_slice *text)
{
    const uint8_t *space = text->len != 0 ? memchr(text->ptr, ' ', text->len) : NULL;
    struct hf_slice word = space ? hf_slice(text->ptr, (size_t)(space - text->ptr)) : *text;

    *text = space ? hf_slice(space + 1, text->len - word.len - 1) : hf_slice_str("");
    return word;
}

/* The setting may have been inherited from another history. */
static void read_origin(struct hf_slice text, const char *history, struct hf_archive_shard *out)
{
    struct hf_slice parent;
    struct hf_slots slots;
    int64_t index, time_ms;

    if (!hf_slice_is(next_word(&text), history) || !hf_parse_int64(next_word(&text), &index) || index <= 0 ||
        !hf_parse_int64(next_word(&text), &time_ms))
        return;
    parent = next_word(&text);
    if (parent.len == 0) {
        out->whole_index = (uint64_t)index - 1;
        out->whole_ms = time_ms;
    } else if (hf_archive_is_history(parent) && hf_slots_parse(text, &slots)) {
        out->fork_index = (uint64_t)index;
        memcpy(out->parent, parent.ptr, parent.len);
        memcpy(out->slots, &slots, sizeof slots);
    }
}

void archiver_describe_shard(const struct hf_archiver *a, struct hf_archive_shard *out)
{
    const struct hf_map *map = hf_state_map(a->parts.state);
    struct hf_recovery mark = hf_recovery_find(hf_state_settings(a->parts.state));
    struct hf_consensus_status status;
    struct hf_slots slots;

    memset(out, 0, sizeof *out);
    if (!map || archiver_is_pending_child(a))
        return;
    hf_consensus_status(a->parts.consensus, &status);
    out->shard = hf_consensus_shard(a->parts.consensus);
    out->generation = mark.generation != 0 ? mark.generation : map->shards[out->shard].generation;
    hf_map_slots_of(map, (uint32_t)out->shard, &slots);
    memcpy(out->slots, &slots, sizeof slots);
    if (out->shard == 0)
        snprintf(out->cluster, sizeof out->cluster, "%s", status.incarnation);
    else
        archiver_history_of(&map->shards[0], out->cluster);
    for (struct hf_reader in = hf_reader(hf_state_settings(a->parts.state)); hf_reader_left(&in) > 0;) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_is(name, HF_SETTING_ORIGIN))
            read_origin(value, status.incarnation, out);
    }
}

/* A shard prunes only up to its index in the last point before the horizon, so that this point stays restorable
 * (R347). */
void archiver_limit_pruning(const struct hf_archiver *a, struct pruning *p)
{
    const struct hf_map *map = hf_state_map(a->parts.state);
    struct hf_archive_shard own;

    if (!hf_map_is_sharded(map))
        return;
    archiver_describe_shard(a, &own);
    p->is_limited = true;
    p->has_points = own.shard == 0;
    if (own.shard == 0)
        p->kept_index = own.whole_index;
    else if (own.shard < a->summary.n_shards && strcmp(a->summary.shards[own.shard].history, p->archive->history) == 0)
        p->kept_index = a->summary.shards[own.shard].kept_index;
    for (; p->n_siblings < map->n_shards; p->n_siblings++)
        archiver_history_of(&map->shards[p->n_siblings], p->siblings[p->n_siblings]);
}

/* ---- the summary ----------------------------------------------------------------------------------- */

static bool is_later(const struct hf_archiver_summary *s, const struct hf_archiver_summary *than)
{
    if (s->generation != than->generation)
        return s->generation > than->generation;
    return s->term != than->term ? s->term > than->term : s->serial > than->serial;
}

/* Returns whether it is news. The leader of shard 0 maintains its own. */
static bool take_summary(struct hf_archiver *a, struct hf_reader *in)
{
    struct hf_archiver_summary s;

    if (!archiver_summary_read(in, &s) || !is_later(&s, &a->summary) ||
        (a->led_term != 0 && hf_consensus_shard(a->parts.consensus) == 0))
        return false;
    a->summary = s;
    return true;
}

void archiver_shard_put_note(const struct hf_archiver *a, struct hf_buf *note)
{
    if (!archiver_has_shards(a))
        return;
    hf_buf_put_u32(note, archiver_setting_hash(a));
    archiver_summary_put(note, &a->summary);
}

void archiver_shard_take_note(struct hf_archiver *a, struct hf_reader *in)
{
    if (hf_reader_left(in) != 0 && hf_read_u32(in) == archiver_setting_hash(a))
        (void)take_summary(a, in);
}

/* ---- replies to shard 0 ---------------------------------------------------------------------------- */

/* A poll that waits for a round of the upload. */
struct flush {
    struct hf_operation op;
    struct hf_archiver *a;
    struct hf_dispatch_req *req;
    uint32_t setting_hash;
};

static bool refuse(struct hf_dispatch_req *req, const char *error)
{
    req->reply.buf.len = 0;
    hf_reply_error(&req->reply, error);
    return false;
}

/* Replaces the reply of the state. */
static void add_progress(struct hf_archiver *a, struct hf_dispatch_req *req)
{
    const struct hf_archiver_progress *p = &a->progress;
    struct hf_reader in = hf_value_reader(hf_dispatch_reply(req));
    struct hf_archiver_status status;
    struct hf_buf bytes = {0};
    struct report r = {.has_base = archiver_bases_lead_to_end(a->bases),
                       .run_index = p->run_index,
                       .oldest_index = p->oldest_index,
                       .archived_index = p->archived_index,
                       .archived_ms = p->archived_ms,
                       .base_ms = p->base_ms,
                       .gap_ms = p->gap_to_ms,
                       .n_lost = a->findings.n_lost,
                       .bases_requested = p->bases_requested,
                       .bases_ended = p->bases_ended,
                       .is_log_failing = *a->errors[ACTIVITY_LOG] != 0};

    r.applied_index = hf_read_u64(&in);
    r.point_id = hf_read_u64(&in);
    r.point_index = hf_read_u64(&in);
    archiver_own_status(a, &status);
    r.pending_bytes = status.pending_bytes;
    r.replay_bytes = status.outlook.replay_bytes;
    memcpy(r.history, status.history, sizeof r.history);
    memcpy(r.error, status.error, sizeof r.error);
    archiver_report_put(&bytes, &r);
    req->reply.buf.len = 0;
    hf_reply_bulk(&req->reply, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

/* The report shows whether the round has succeeded. */
static void on_flushed(struct hf_operation *op)
{
    struct flush *f = op->data;

    if (f->a->is_stopped || f->setting_hash != archiver_setting_hash(f->a))
        refuse(f->req, "TRYAGAIN its leader or the archive is changing");
    else
        add_progress(f->a, f->req);
    hf_hook_finish(f->req);
    hf_reply_free(&op->reply);
    hf_free(f);
}

static bool on_call(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_archiver *a = hook->data;
    struct hf_reader in = hf_reader(req->args.at[1]);
    uint8_t kind = hf_read_u8(&in);
    struct flush *f;

    if (hf_value_reader(hf_dispatch_reply(req)).failed)
        return false;
    if (a->is_stopped || a->led_term == 0)
        return refuse(req, "TRYAGAIN the shard is changing its leader");
    if (!*a->policy.url)
        return refuse(req, "TRYAGAIN the shard has no archive");
    if (kind == CALL_SYNC_ALL || kind == CALL_BASE_ALL)
        return archiver_points_take(a->points, req, (enum call_kind)kind);
    if (kind < CALL_ASK || kind > CALL_BASE)
        return refuse(req, "ERR the request is unknown to this release");
    if (hf_read_u32(&in) != archiver_setting_hash(a)) /* a point must not span two destinations */
        return refuse(req, "TRYAGAIN the shard has another value of the setting archive");
    if (kind == CALL_BASE)
        archiver_requests_base(a);
    if (take_summary(a, &in) || hf_consensus_shard(a->parts.consensus) == 0)
        archiver_notes_send(a);
    if (kind != CALL_FLUSH) {
        add_progress(a, req);
        return false;
    }
    f = hf_calloc(1, sizeof *f);
    *f = (struct flush){.op = {.data = f, .cb = on_flushed}, .a = a, .req = req};
    f->setting_hash = archiver_setting_hash(a);
    archiver_requests_flush(a, &f->op);
    return true;
}

/* ---- HF.ARCHIVE SYNC and BASE ---------------------------------------------------------------------- */

/* A request of a client, on its way to the leader of shard 0. */
struct forward {
    struct hf_list_node in_forwards;
    struct hf_archiver *a;
    struct hf_operation *op;
    struct hf_call *call;
    enum request_kind kind;
    uint32_t setting_hash;
    uint64_t deadline_ms;
};

static void end_forward(struct forward *f)
{
    hf_call_cancel(&f->call);
    hf_list_remove(&f->a->forwards, &f->in_forwards);
    hf_operation_done(f->op);
    hf_free(f);
}

static void fail_forward(struct forward *f)
{
    hf_reply_error(&f->op->reply,
                   f->kind == REQUEST_BASE
                       ? "UNKNOWN outcome: the leader of shard 0 has not confirmed the request for a base"
                       : "TIMEOUT the leader of shard 0 has not confirmed that the archive is current");
    end_forward(f);
}

static void on_forwarded(void *data, struct hf_dispatch_req *req)
{
    struct forward *f = data;
    struct hf_reader in = hf_value_reader(hf_dispatch_reply(req));
    uint64_t result = hf_read_u64(&in);

    if (hf_value_error(hf_dispatch_reply(req)).len != 0) {
        hf_buf_put(&f->op->reply.buf, req->reply.buf.data, req->reply.buf.len);
    } else if (in.failed || f->setting_hash != archiver_setting_hash(f->a)) {
        fail_forward(f);
        return;
    } else {
        (void)take_summary(f->a, &in); /* so that the status of this node shows the result */
        hf_reply_int(&f->op->reply, (int64_t)result);
    }
    end_forward(f);
}

void archiver_shard_forward(struct hf_archiver *a, struct hf_operation *op, enum request_kind kind)
{
    const uint8_t argument = kind == REQUEST_BASE ? CALL_BASE_ALL : CALL_SYNC_ALL;
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_ARCHIVE_CALL), hf_slice(&argument, 1)};
    struct forward *f = hf_calloc(1, sizeof *f);

    *f = (struct forward){.a = a, .op = op, .kind = kind, .setting_hash = archiver_setting_hash(a)};
    f->deadline_ms = archiver_boot_ms(a) + FORWARD_MS;
    hf_list_append(&a->forwards, &f->in_forwards);
    hf_lane_call(hf_lane_open(hf_mesh_dispatcher(a->parts.mesh, 0)), &f->call,
                 &(struct hf_call_spec){.words = {words, 2}, .cb = on_forwarded, .data = f});
}

static void expire_forwards(struct hf_archiver *a, uint64_t now_ms)
{
    HF_LIST_EACH_SAFE (struct forward, f, &a->forwards, in_forwards)
        if (now_ms >= f->deadline_ms)
            fail_forward(f);
}

/* ---- life ------------------------------------------------------------------------------------------ */

void archiver_shard_open(struct hf_archiver *a)
{
    a->hook = (struct hf_command_hook){.data = a,
                                       .command = hf_command_internal(hf_slice_str(HF_COMMAND_ARCHIVE_CALL)),
                                       .is_for_leader = true,
                                       .may_keep = true,
                                       .on_reply = on_call};
    hf_dispatcher_add_hook(a->parts.dispatcher, &a->hook);
    a->points = archiver_points_open(a);
}

void archiver_shard_review(struct hf_archiver *a)
{
    archiver_points_review(a->points);
}

void archiver_shard_tick(struct hf_archiver *a)
{
    expire_forwards(a, archiver_boot_ms(a));
    archiver_points_tick(a->points);
}

void archiver_shard_forget(struct hf_archiver *a)
{
    /* A shard that misses the change of the setting still compares the serial numbers. */
    a->summary = (struct hf_archiver_summary){.serial = a->summary.serial};
    expire_forwards(a, UINT64_MAX);
    archiver_points_forget(a->points);
}

void archiver_shard_stop(struct hf_archiver *a)
{
    expire_forwards(a, UINT64_MAX);
    archiver_points_stop(a->points);
}
