/* audit.c: the checks of every reply, in all workloads.
 *
 * The audit sees every entry that a node passes to its state and applies it to a model (model.h), so two nodes with
 * different entries at one index are detected at once. Each reply carries the index that it reflects.
 *
 * - Writes: the entry at that index contains the command, once per reply, and the reply equals the model's. The command
 *   follows everything that was committed when it was sent, and keeps the order of its connection. At the end, the log
 *   contains no command that was reported as not executed, and none more often than it was sent.
 * - Reads: the reply equals the model's at that index, at every read level. The index is as recent as the level
 *   requires: for LINEARIZABLE, what any node had when the read was sent; for SESSION, what the connection has seen,
 *   written or waited for; for BOUNDED, what any node had that long before. No read reflects a later write of its own
 *   connection. An inline read may instead equal the model's at a position of that entry, between its connection's
 *   writes.
 * - Tokens: a lane's token is the highest index of its replies.
 *
 * - Shards: a reply is checked in the shard that served its slot at its index, and there must be one. No log contains a
 *   command for a slot that its shard did not serve then. A connection keeps its order within a slot, and session reads
 *   are linearizable except on the cluster port.
 *
 * The model has no topics and no tables. For their commands only the indexes are checked here, and work_topic.c and
 * work_sql.c check the rest. The same holds for functions and timers (work_app.h). */
#include "apply/internal.h"
#include "base/assert.h"
#include "base/mem.h"
#include "command/ops.h"
#include "command/realm.h"
#include "command/slot.h"
#include "sim/sim.h"
#include "sql/sql.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BUCKETS        1024u
#define READ_KEYS_MAX  16u /* of one read at the end */
#define READ_ALL_MAX   24u /* such reads of a node */
#define READ_HASHES    16u /* and so many other collections */
#define APPLIED_ERRORS 17u
#define DRIFT          16u /* part of a bound by which clocks may differ */

/* A command of clients: how often it was sent, and how often that is known not to have done anything. */
struct promise {
    struct promise *next;
    uint64_t sum[2];
    uint64_t sent, refused, logged;
    int32_t slot;
    uint16_t len;
    char text[]; /* words, each ended by NUL */
};

struct hf_audit {
    struct promise *promises[BUCKETS];
    /* Of each pipelined read, at each position of each entry meanwhile: the address of the shard's model and the index
     * as u64, the position as u32, and the reply. */
    struct hf_buf views[CLIENTS][PIPELINE_MAX];
    struct hf_plan plan;
};

/* The linker's --wrap gives no way to hand anything along, and a process runs one seed at a time. */
static struct sim *listening;
static struct hf_prng salts;

int __wrap_RAND_bytes(unsigned char *bytes, int n);

/* The salts of encrypted objects must follow from the seed too. */
int __wrap_RAND_bytes(unsigned char *bytes, int n)
{
    for (int i = 0; i < n; i++)
        bytes[i] = (unsigned char)hf_prng_next(&salts);
    return 1;
}

/* ---- entries ------------------------------------------------------------------------------------------ */

static bool is_modeled(const struct sim *s, const struct request *r);

/* The other clients belong to workloads that do not mix reads and writes of keys. */
static bool has_views(const struct sim *s, const struct client *c)
{
    return c->number < CLIENTS && c == &s->clients[c->number];
}

static void note_views(void *data, struct hf_model *m, uint32_t position)
{
    struct sim *s = data;

    for (const struct client *c = s->clients; c < s->clients + CLIENTS; c++) {
        for (unsigned i = 0; i < c->n_busy && c->n_batch > 1; i++) {
            const struct request *r = c->busy[i];
            struct hf_buf *views = &s->audit->views[c - s->clients][r->place];
            struct hf_reply reply = {0};

            if (r->req.command->flags & HF_CMD_READ && is_modeled(s, r) &&
                hf_model_read(m, hf_model_index(m), &r->req.args, &reply)) {
                hf_buf_put_u64(views, (uintptr_t)m);
                hf_buf_put_u64(views, hf_model_index(m));
                hf_buf_put_u32(views, position);
                hf_buf_put_slice(views, hf_buf_slice(&reply.buf));
            }
            hf_reply_free(&reply);
        }
    }
}

static void hear(struct sim *s, struct shard *sh, struct hf_log_entry *e)
{
    uint64_t newest = hf_model_index(sh->model), now = hf_sim_now_ms(s);
    const char *why = "";

    hf_sim_logs_committed(sh, e);
    if (newest != 0 && e->index <= newest) {
        if (!hf_model_is_same(sh->model, e))
            hf_sim_complain(s, "two nodes have different entries at index %" PRIu64, e->index);
        return;
    }
    if (newest != 0 && e->index != newest + 1) {
        hf_sim_complain(s, "entry %" PRIu64 " is given to a state, and no node had %" PRIu64, e->index, newest + 1);
        return;
    }
    hf_model_on_position(sh->model, note_views, s);
    if (!hf_sim_apply(s, sh, e, &why) && !s->has_no_model)
        hf_sim_complain(s, "entry %" PRIu64 " holds %s", e->index, why);
    if (sh->n_delivered == 0 || sh->delivered[sh->n_delivered - 1].ms != now) {
        if (sh->n_delivered == sh->delivered_cap) {
            sh->delivered_cap = sh->delivered_cap ? 2 * sh->delivered_cap : 1024;
            sh->delivered = hf_realloc(sh->delivered, sh->delivered_cap * sizeof sh->delivered[0]);
        }
        sh->n_delivered++;
    }
    sh->delivered[sh->n_delivered - 1].ms = now;
    sh->delivered[sh->n_delivered - 1].index = e->index;
}

void __real_hf_state_apply(struct hf_state *st, struct hf_state_entry *req);
void __wrap_hf_state_apply(struct hf_state *st, struct hf_state_entry *req);

void __wrap_hf_state_apply(struct hf_state *st, struct hf_state_entry *req)
{
    struct node *n = listening && !listening->is_broken ? hf_sim_node_of(listening, st->env) : NULL;

    if (listening)
        hf_sim_note(req->entry->index, req->entry->data, req->entry->len);
    if (n) { /* a clone is not among the nodes */
        hear(listening, n->shard, req->entry);
        hf_sim_note_delivery(listening, n, req->entry);
    }
    if (listening && req->wants_replies)
        hf_sim_note_entry(listening, st, req);
    __real_hf_state_apply(st, req);
}

/* The newest entry that any node had before this millisecond. */
static uint64_t delivered_before(const struct shard *sh, uint64_t ms)
{
    size_t low = 0, high = sh->n_delivered;

    while (low < high) {
        size_t mid = (low + high) / 2;

        if (sh->delivered[mid].ms < ms)
            low = mid + 1;
        else
            high = mid;
    }
    return low > 0 ? sh->delivered[low - 1].index : 0;
}

/* The newest entry that any node of the shard had when the request was sent. */
static uint64_t delivered_at_start(const struct request *r, const struct shard *sh)
{
    uint64_t index = r->delivered[sh->number];

    if (index != 0 || !sh->parent)
        return index;
    index = delivered_at_start(r, sh->parent);
    return index < sh->fork_index ? index : sh->fork_index;
}

/* ---- what was sent ------------------------------------------------------------------------------------ */

static bool is_modeled(const struct sim *s, const struct request *r)
{
    return !s->has_no_model && !r->is_placed && r->req.command->doc.group != HF_GROUP_TOPIC &&
           r->req.command->doc.group != HF_GROUP_SQL && !(s->may_split && r->slot == HF_SLOT_ALL);
}

/* Its reply may reflect the snapshot of its transaction, however old that is. The workload checks it. */
static bool continues_sql_transaction(const struct request *r)
{
    struct hf_pipeline pipeline;

    return hf_slice_is(r->req.args.at[0], "SQL.RUN") &&
           hf_pipeline_parse(r->req.args.at[r->req.args.n - 1], &pipeline) == NULL &&
           (pipeline.stream.transaction == HF_SQL_OPEN_READ || pipeline.stream.transaction == HF_SQL_OPEN_WRITE);
}

/* Such a request may have no entry. It then has the index of the state that it has read, like a query. */
static bool opens_sql_transaction(const struct request *r, struct hf_slice flat)
{
    struct hf_results results;

    return hf_slice_is(r->req.args.at[0], "SQL.RUN") && hf_sim_sql_results(flat, &results) &&
           results.stream.transaction == HF_SQL_OPEN_WRITE;
}

static struct promise *promise_of(struct hf_audit *a, const uint64_t sum[2])
{
    struct promise *p = a->promises[sum[0] % BUCKETS];

    while (p && (p->sum[0] != sum[0] || p->sum[1] != sum[1]))
        p = p->next;
    return p;
}

static void promise(struct sim *s, struct request *r)
{
    struct hf_audit *a = s->audit;
    const struct hf_slice *last = &r->words[r->req.args.n - 1];
    struct promise *p;

    a->plan.cluster_level = HF_LEVEL_MAX;
    if (hf_command_plan(r->req.command, &a->plan, &r->req.args) != 0) {
        struct hf_reader refusal = hf_reader(hf_buf_slice(&a->plan.refusal.buf));
        struct hf_slice text = (hf_read_u8(&refusal), hf_read_slice(&refusal));

        hf_sim_complain(s, "a client sends what no plan accepts: %.*s", (int)text.len, (const char *)text.ptr);
        return;
    }
    hf_model_sum(a->plan.op, hf_buf_slice(&a->plan.payload), r->sum);
    p = promise_of(a, r->sum);
    if (!p) {
        size_t len = (size_t)((const char *)last->ptr + last->len - r->bytes);

        p = hf_calloc(1, sizeof *p + len);
        memcpy(p->sum, r->sum, sizeof p->sum);
        memcpy(p->text, r->bytes, len);
        p->len = (uint16_t)len;
        p->slot = r->slot;
        p->next = a->promises[r->sum[0] % BUCKETS];
        a->promises[r->sum[0] % BUCKETS] = p;
    }
    p->sent++;
}

void hf_sim_audit_sent(struct sim *s, struct client *c, struct request *r)
{
    const struct hf_map *map = hf_state_map(hf_replica_state(s->nodes[c->at].node));
    bool is_write = (r->req.command->flags & HF_CMD_WRITE) != 0;

    if (!r->is_placed)
        r->slot = s->may_split ? hf_command_slot(r->req.command, &r->req.args, HF_UNTAGGED_SPREAD) : HF_SLOT_NONE;
    r->is_sharded = map && map->n_shards > 1;
    for (unsigned i = 0; i < s->n_shards; i++)
        r->delivered[i] = hf_model_index(s->shards[i]->model);
    r->shard = s->nodes[c->at].shard;
    r->floor = c->floor;
    r->place = c->n_batch++;
    HF_ASSERT(r->place < PIPELINE_MAX);
    c->batch[r->place].index = c->batch[r->place].position = 0;
    c->batch[r->place].first_place = c->batch[r->place].last_place = UINT32_MAX;
    if (has_views(s, c))
        s->audit->views[c - s->clients][r->place].len = 0;
    c->batch[r->place].slot = r->slot;
    c->batch[r->place].is_write = is_write;
    /* HF.WAIT promises its token and no more. */
    c->batch[r->place].is_promising =
        is_write || (r->req.level <= HF_READ_SESSION && r->req.command->special != HF_SPECIAL_WAIT);
    if (is_write && is_modeled(s, r))
        promise(s, r);
}

/* ---- answers ------------------------------------------------------------------------------------------ */

static bool begins(struct hf_slice text, const char *word)
{
    return text.len >= strlen(word) && memcmp(text.ptr, word, strlen(word)) == 0;
}

/* Errors that say nothing about the state: the command did not run, or nobody knows. */
static enum answer judge_error(struct sim *s, struct request *r, struct hf_slice flat)
{
    static const char *const applied[APPLIED_ERRORS] = {"WRONGTYPE",
                                                        "FENCED",
                                                        "EXECABORT Transaction discarded because command 1 (hf.fenced)",
                                                        "LEASEEXPIRED",
                                                        "SESSIONEXPIRED",
                                                        "ONCEMISMATCH",
                                                        "ONCEGONE",
                                                        "ONCEFULL",
                                                        "ONCEDONE",
                                                        "ERR no such key",
                                                        "ERR hash value is not an integer",
                                                        "ERR index out of range",
                                                        "POOR",
                                                        "NOGROUP",
                                                        "BUSYGROUP",
                                                        "ERR value is not an integer",
                                                        "ERR Function not found"};
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text;

    if (r->realm != 0 && hf_sim_is_error(flat, HF_ERR_REALM_DEAD)) /* work_realm.c checks it */
        return ANSWER_NONE;
    if (!is_modeled(s, r) && r->req.outcome == HF_OUTCOME_REPLIED && r->req.index != 0)
        return ANSWER_GIVEN;
    hf_read_u8(&in);
    text = hf_read_slice(&in);
    for (unsigned i = 0; i < APPLIED_ERRORS; i++)
        if (begins(text, applied[i]))
            return ANSWER_GIVEN;
    if (begins(text, "UNKNOWN") && !(r->req.command->flags & HF_CMD_OPERATE))
        hf_sim_explain_unknown(s, r, text);
    if (begins(text, "UNKNOWN") && (r->req.command->flags & HF_CMD_WRITE))
        return ANSWER_UNKNOWN;
    if (begins(text, "ERR") && !s->has_no_model && memmem(text.ptr, text.len, "feature level", 13) == NULL)
        hf_sim_complain(s, "an error that nobody asked for: %.*s", (int)text.len, (const char *)text.ptr);
    if (begins(text, "SQLITE_") && !s->has_no_model)
        hf_sim_check_sql_error(s, r, flat);
    if (begins(text, "CROSSSLOT") && !s->has_no_model && (r->slot != HF_SLOT_SEVERAL || !s->was_sharded))
        hf_sim_complain(s, "%s uses one slot, or there is one shard, and it fails with CROSSSLOT", r->bytes);
    if (begins(text, "MOVED") && !r->req.is_for_cluster)
        hf_sim_complain(s, "%s is not routed: %.*s", r->bytes, (int)text.len, (const char *)text.ptr);
    if (begins(text, "TIMEOUT") && r->req.command->special != HF_SPECIAL_WAIT)
        hf_sim_complain(s, "a command that waits for nothing: %.*s", (int)text.len, (const char *)text.ptr);
    return ANSWER_NONE; /* every other error says that it did not happen */
}

static void complain_of(struct sim *s, const struct request *r, const char *what, uint64_t limit)
{
    static const char *const names[] = {"linearizable", "session", "bounded", "eventual"};
    char text[128] = "";
    size_t used = 0;

    for (uint32_t i = 0; i < r->req.args.n && used + 1 < sizeof text; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%.*s ", (int)r->words[i].len,
                                 (const char *)r->words[i].ptr);
    hf_sim_complain(s, "client %u at node %u: %s(%s): answered at index %" PRIu64 ", %s %" PRIu64, r->client->number,
                    r->client->at + 1, text, r->req.command->flags & HF_CMD_READ ? names[r->req.level] : "a write",
                    r->req.index, what, limit);
}

static void trace_reply(const struct sim *s, const char *label, struct hf_slice flat)
{
    char text[400] = "";

    for (size_t i = 0; i < flat.len && 2 * i + 2 < sizeof text; i++)
        snprintf(text + 2 * i, 3, "%02x", flat.ptr[i]);
    hf_sim_trace(s, "%s: %s", label, text);
}

static struct hf_model_command *find_unclaimed(const struct request *r, uint64_t index, struct hf_slice flat,
                                               bool is_loose)
{
    struct hf_model_command *c = hf_model_commands(r->shard->model, r->sum);

    for (; c; c = c->next)
        if (c->sum[0] == r->sum[0] && c->sum[1] == r->sum[1] && (index == 0 || c->index == index) &&
            c->is_claimed == is_loose && c->is_loose == is_loose && hf_model_equal(flat, hf_buf_slice(&c->reply.buf)))
            break;
    return c;
}

/* Reports whether the command's entry has an equal command. */
static bool has_twin(struct hf_model *model, const struct hf_model_command *c)
{
    for (const struct hf_model_command *other = hf_model_commands(model, c->sum); other; other = other->next)
        if (other != c && other->index == c->index && memcmp(other->sum, c->sum, sizeof c->sum) == 0)
            return true;
    return false;
}

/* The answer belongs to a command of the log that answered so, and no other answer belongs to that one. Who was told no
 * index (by a node that knows of no level yet) has any one of them, until another client proves to have that one.
 * False: the answer is wrong and excused. */
static bool check_write(struct sim *s, struct request *r, struct hf_slice flat)
{
    struct hf_model_command *c = find_unclaimed(r, r->req.index, flat, false);
    struct hf_model_command *other;

    if (!c && r->req.index != 0 && (c = find_unclaimed(r, r->req.index, flat, true)) != NULL) {
        other = find_unclaimed(r, 0, flat, false);
        if (other)
            other->is_claimed = other->is_loose = true;
        else
            c = NULL;
    }
    if (!is_modeled(s, r)) {
        if (hf_sim_is_by_suspect(s, r))
            return false;
    } else if (c) {
        c->is_claimed = true;
        c->is_loose = r->req.index == 0;
        if (!has_twin(r->shard->model, c))
            r->client->batch[r->place].position = 1 + c->position;
        if (hf_sim_is_by_suspect(s, r) &&
            has_twin(r->shard->model, c)) /* a wrong answer can equal the right one of its twin */
            return false;
    } else if (hf_sim_excuse(s, r)) {
        return false;
    } else {
        trace_reply(s, "answered", flat);
        for (c = hf_model_commands(r->shard->model, r->sum); c; c = c->next)
            if (c->index == r->req.index && memcmp(c->sum, r->sum, sizeof c->sum) == 0)
                trace_reply(s, "expected", hf_buf_slice(&c->reply.buf));
        complain_of(s, r, "the log has no such answer that is not another client's; newest entry",
                    hf_model_index(r->shard->model));
    }
    if (r->req.index != 0 && r->req.index + opens_sql_transaction(r, flat) <= delivered_at_start(r, r->shard) &&
        !continues_sql_transaction(r))
        complain_of(s, r, "not after what was committed when it was sent:", delivered_at_start(r, r->shard));
    return true;
}

static enum hf_read_level level_of(const struct request *r)
{
    if (continues_sql_transaction(r))
        return HF_READ_EVENTUAL;
    return r->req.level == HF_READ_SESSION && r->is_sharded && !r->req.is_for_cluster ? HF_READ_LINEARIZABLE
                                                                                      : r->req.level;
}

/* Finds the positions of its entry at which the model has the reply of an inline read. */
static void find_places(const struct sim *s, struct client *c, const struct request *r, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&s->audit->views[c - s->clients][r->place]));

    if (!is_modeled(s, r) || hf_sim_is_by_suspect(s, r))
        c->batch[r->place].first_place = 0;
    while (hf_reader_left(&in) != 0) {
        bool is_of_shard = hf_read_u64(&in) == (uintptr_t)r->shard->model;
        uint64_t index = hf_read_u64(&in);
        uint32_t position = hf_read_u32(&in);

        if (!hf_model_equal(flat, hf_read_slice(&in)) || !is_of_shard || index != r->req.index)
            continue;
        if (c->batch[r->place].first_place > position)
            c->batch[r->place].first_place = position;
        c->batch[r->place].last_place = position;
    }
}

/* False: the answer is wrong and excused. */
static bool check_read(struct sim *s, struct request *r, struct hf_slice flat)
{
    struct hf_reply expected = {0};
    uint64_t index = r->req.index, limit, age_ms;
    bool is_right;

    if (is_modeled(s, r) && !hf_model_read(r->shard->model, index, &r->req.args, &expected))
        complain_of(s, r, "the model does not know it", 0);
    is_right = is_modeled(s, r) ? hf_model_equal(flat, hf_buf_slice(&expected.buf)) : !hf_sim_is_by_suspect(s, r);
    is_right |= r->client->batch[r->place].last_place != UINT32_MAX;
    if (!is_right && is_modeled(s, r) && !hf_sim_excuse(s, r)) {
        trace_reply(s, "answered", flat);
        trace_reply(s, "expected", hf_buf_slice(&expected.buf));
        complain_of(s, r, "something else stood there; newest entry", hf_model_index(r->shard->model));
    }
    hf_reply_free(&expected);
    if (index > hf_model_index(r->shard->model))
        complain_of(s, r, "later than the newest entry", hf_model_index(r->shard->model));
    switch (level_of(r)) {
    case HF_READ_LINEARIZABLE:
        if (index < delivered_at_start(r, r->shard))
            complain_of(s, r, "older than what was committed when it was sent:", delivered_at_start(r, r->shard));
        if (index < r->floor)
            complain_of(s, r, "older than what its connection saw:", r->floor);
        break;
    case HF_READ_SESSION:
        if (index < r->floor)
            complain_of(s, r, "older than what its connection saw:", r->floor);
        break;
    case HF_READ_BOUNDED:
        /* A node measures by its own clock, which may run a little slower than the world's. */
        age_ms = r->req.bound_ms + r->req.bound_ms / DRIFT + 1;
        limit = r->started_ms > age_ms ? delivered_before(r->shard, r->started_ms - age_ms) : 0;
        if (index < limit)
            complain_of(s, r, "older than its bound allows:", limit);
        break;
    case HF_READ_EVENTUAL:
        break;
    }
    return is_right;
}

static void check_wait(struct sim *s, struct request *r, struct hf_slice flat)
{
    uint64_t token = r->args[0];
    struct hf_reader in = hf_reader(flat);

    if (hf_read_u8(&in) != HF_REPLY_INT || hf_read_u64(&in) < token || r->req.index < token)
        complain_of(s, r, "waited for", token);
}

/* Against the other commands that were sent without waiting. */
static void check_order(struct sim *s, struct client *c, struct request *r)
{
    uint64_t index = r->req.index;

    for (unsigned i = 0; i < c->n_batch; i++) {
        unsigned first = i < r->place ? i : r->place, second = i < r->place ? r->place : i;
        uint64_t before = c->batch[first].index, after = c->batch[second].index;

        if (i == r->place || c->batch[i].index == 0 || (s->was_sharded && c->batch[i].slot != r->slot))
            continue;
        if (c->batch[second].is_write && !c->batch[first].is_write &&
            (before > after ||
             (before == after &&
              c->batch[first].first_place >= (c->batch[second].position ? c->batch[second].position : UINT32_MAX))))
            complain_of(s, r, "a read shows a later write of its connection, which is at",
                        i < r->place ? index : after);
        else if (after == before && !c->batch[second].is_write &&
                 c->batch[second].last_place < c->batch[first].position)
            complain_of(s, r, "a read misses an earlier write of its connection at position",
                        c->batch[first].position - 1);
        else if (c->batch[second].is_promising && after < before)
            complain_of(s, r, "not in the order of its connection: another is at", c->batch[i].index);
        else if (after == before && c->batch[second].position != 0 &&
                 c->batch[second].position < c->batch[first].position)
            complain_of(s, r, "not in the order of its connection: another is at position", c->batch[i].position - 1);
    }
}

/* A command without a slot may run in any shard. One with several ran before the first split. */
static bool may_run(const struct shard *sh, int32_t slot, uint64_t index)
{
    const struct shard_map *m = hf_sim_map_at(sh, index);

    if (slot == HF_SLOT_SEVERAL)
        return !m || !hf_map_is_sharded(m->map);
    return slot < 0 || hf_sim_serves(sh, (uint32_t)slot, index);
}

/* A shard checks ownership when it replies, so a read may have run in the child just before `finish`, or in the parent
 * just before `cancel`. Until then the slot has not changed since the fork. */
static bool was_awaited(const struct shard *sh, int32_t slot, uint64_t index)
{
    const struct shard_map *m = hf_sim_map_at(sh, index);

    if (slot == HF_SLOT_SEVERAL) /* the first split was canceled */
        return may_run(sh, slot, UINT64_MAX);
    return slot >= 0 && m && (m->map->n_shards == sh->id || m->map->split.parent == sh->id) &&
           hf_map_is_waiting(m->map, (uint32_t)slot) && hf_sim_serves(sh, (uint32_t)slot, UINT64_MAX);
}

/* Sets r->shard. A slot's indexes rise from a parent to its child, so only one shard has served it at an index. */
static bool find_shard(struct sim *s, struct request *r, bool is_write)
{
    uint64_t index = r->req.index;

    for (unsigned i = 0; i < s->n_shards; i++) {
        struct shard *sh = s->shards[i];
        /* The leader answers a query of a deferred transaction from its snapshot, which is older than the request. */
        bool has_entry = is_write && !(index <= r->delivered[i] && continues_sql_transaction(r));

        if (index > sh->fork_index && index <= hf_model_index(sh->model) &&
            (r->slot == HF_SLOT_NONE
                 ? hf_model_commands(sh->model, r->sum) != NULL
                 : may_run(sh, r->slot, index - has_entry) || (!has_entry && was_awaited(sh, r->slot, index)))) {
            r->shard = sh;
            return true;
        }
    }
    return false;
}

/* Another shard may run a pop, a script or SQL as a read, and the client's node does not learn of that. */
static bool was_read_elsewhere(struct sim *s, struct request *r, struct hf_slice flat)
{
    struct hf_reply expected = {0};
    bool is_read;

    if (r->foreign_index == 0 || !(r->req.command->seems_to_read || r->req.command->flags & HF_CMD_MAY_READ) ||
        !find_shard(s, r, false))
        return false;
    if (hf_slice_is(r->words[0], "SQL.RUN") && !continues_sql_transaction(r) && !hf_sql_seems_to_defer(&r->req.args))
        return false;
    is_read = !is_modeled(s, r) || (hf_model_read(r->shard->model, r->req.index, &r->req.args, &expected) &&
                                    (hf_model_equal(flat, hf_buf_slice(&expected.buf)) ||
                                     (hf_sim_is_by_suspect(s, r) && !find_unclaimed(r, r->req.index, flat, false))));
    hf_reply_free(&expected);
    if (is_read && r->req.command->flags & HF_CMD_MAY_READ) /* or a write without an effect, anywhere in that entry */
        r->client->batch[r->place].first_place = 0;
    return is_read;
}

/* The shard of a command may depend on the definition of its topic. Without one, any shard returns the error. */
static bool may_run_anywhere(const struct sim *s, const struct request *r, struct hf_slice flat)
{
    return r->slot == HF_SLOT_TOPICS || hf_sim_is_error(flat, "NOTOPIC") ||
           (s->has_no_model && r->req.command->doc.group == HF_GROUP_TOPIC);
}

enum answer hf_sim_audit_answer(struct sim *s, struct client *c, struct request *r)
{
    struct hf_slice flat = hf_buf_slice(&r->req.reply.buf);
    uint64_t index = r->req.index;
    bool is_write = r->req.command->flags & HF_CMD_WRITE && !was_read_elsewhere(s, r, flat);

    c->batch[r->place].is_write = is_write; /* FCALL may have been a read */
    if (s->may_split && r->req.command->flags & HF_CMD_OPERATE)
        return ANSWER_GIVEN;
    if (hf_reply_first_tag(flat) == HF_REPLY_ERROR) {
        enum answer answer = judge_error(s, r, flat);

        if (answer == ANSWER_NONE && is_write && is_modeled(s, r))
            promise_of(s->audit, r->sum)->refused++;
        if (answer != ANSWER_GIVEN)
            return answer;
    }
    if (r->req.command->waits &&
        (hf_reply_first_tag(flat) == HF_REPLY_NULL || hf_reply_first_tag(flat) == HF_REPLY_NULL_ARRAY))
        return ANSWER_GIVEN; /* its time was up */

    if (s->was_sharded && hf_slice_is(r->words[0], "_produce"))
        hf_sim_note_write(s, r);
    /* Its index is not that of one log. */
    if (s->was_sharded && (r->slot == HF_SLOT_ALL || (r->slot == HF_SLOT_NONE && !(is_write && is_modeled(s, r)))))
        return ANSWER_GIVEN;
    if (s->was_sharded && may_run_anywhere(s, r, flat))
        return hf_sim_is_by_suspect(s, r) ? ANSWER_UNKNOWN : ANSWER_GIVEN;
    /* An inline read may run within its entry, like a write, and a BEGIN may run after it, like a read. */
    if (s->was_sharded && index != 0 && !find_shard(s, r, is_write) &&
        !((is_write ? opens_sql_transaction(r, flat) : r->req.is_inline) && find_shard(s, r, !is_write)))
        complain_of(s, r, "where no shard served it; slot", (uint64_t)r->slot);
    if (r->shard != s->nodes[c->at].shard)
        r->floor = 0;
    /* A request within an open SQL transaction has no index. */
    if (index == 0 && r->req.command->doc.group != HF_GROUP_SQL)
        complain_of(s, r, "without an index; newest entry", hf_model_index(r->shard->model));
    /* The workloads learn nothing from an answer that is wrong and excused. */
    if (is_write && !check_write(s, r, flat))
        return ANSWER_UNKNOWN;
    if (index == 0) /* no model checks it */
        return hf_sim_is_by_suspect(s, r) ? ANSWER_UNKNOWN : ANSWER_GIVEN;
    if (is_write && r->slot >= 0 && hf_reply_first_tag(flat) != HF_REPLY_ERROR)
        hf_sim_note_write(s, r);
    c->batch[r->place].index = index;
    if (r->req.is_inline && !is_write && has_views(s, c))
        find_places(s, c, r, flat);
    check_order(s, c, r);
    if (r->req.command->special == HF_SPECIAL_WAIT)
        check_wait(s, r, flat);
    else if (!is_write && !check_read(s, r, flat))
        return ANSWER_UNKNOWN;
    if (index > c->floor && r->shard == s->nodes[c->at].shard)
        c->floor = index;
    if (!s->was_sharded && hf_lane_token(c->lane) < c->floor)
        complain_of(s, r, "the token of its connection is", hf_lane_token(c->lane));
    return ANSWER_GIVEN;
}

/* ---- the end ------------------------------------------------------------------------------------------ */

static void on_read_all(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)reply;
    if (answer != ANSWER_GIVEN && !(answer == ANSWER_UNKNOWN && hf_sim_is_by_suspect(s, r)))
        complain_of(s, r, "a read of a quiet cluster has no answer", 0);
}

struct walk {
    struct sim *s;
    struct client *c;
    struct shard *shard;
    char text[TEXT_MAX];
    size_t used;
    unsigned n, n_reads, n_skipped, n_hashes, n_others;
};

static void read_now(struct walk *w, const char *text)
{
    hf_sim_send(w->s, w->c, text, HF_READ_EVENTUAL, 0, on_read_all);
    while (w->c->n_busy > 0 && hf_sim_world_step(w->s->world, hf_sim_now_ms(w->s) + 1000))
        ;
}

static void flush(struct walk *w)
{
    if (w->n > 0) {
        read_now(w, w->text);
        w->n_reads++;
    }
    w->n = 0;
    w->used = (size_t)snprintf(w->text, sizeof w->text, w->n_reads % 2 ? "MGET" : "_versions");
}

/* All that it holds, and when some of it ends. */
static void read_hash(struct walk *w, struct hf_slice key)
{
    char text[96];

    if (w->n_hashes++ >= READ_HASHES)
        return;
    snprintf(text, sizeof text, "HGETALL %.*s", (int)key.len, (const char *)key.ptr);
    read_now(w, text);
    snprintf(text, sizeof text, "HPEXPIRETIME %.*s FIELDS 8 f0 f1 f2 f3 f4 f5 f6 f7", (int)key.len,
             (const char *)key.ptr);
    read_now(w, text);
}

static void read_items(struct walk *w, const char *command, struct hf_slice key, const char *range)
{
    char text[96];

    if (w->n_others++ >= READ_HASHES)
        return;
    snprintf(text, sizeof text, "%s %.*s%s", command, (int)key.len, (const char *)key.ptr, range);
    read_now(w, text);
}

static bool read_key(void *data, struct hf_slice key)
{
    struct walk *w = data;

    if (!hf_sim_serves(w->shard, hf_hash_slot(key), UINT64_MAX) || begins(key, "{T")) /* the keys of tenants */
        return true;
    if (begins(key, REALM_ORDERS))
        return true;
    switch (hf_model_type(w->shard->model, key)) {
    case HF_TYPE_HASH:
        read_hash(w, key);
        break;
    case HF_TYPE_LIST:
        read_items(w, "LRANGE", key, " 0 -1");
        break;
    case HF_TYPE_SET:
        read_items(w, "SMEMBERS", key, "");
        break;
    case HF_TYPE_ZSET:
        read_items(w, "ZRANGE", key, " 0 -1 WITHSCORES");
        break;
    case HF_TYPE_STREAM:
        read_items(w, "XRANGE", key, " - +");
        read_items(w, "XPENDING", key, " g");
        read_items(w, "XPENDING", key, " g - + 1000");
        break;
    default:
        break;
    }
    /* The newest are read all, of the older ones some. */
    if (w->n_reads > READ_ALL_MAX / 2 && w->n_skipped++ % 8 != 0)
        return true;
    w->used +=
        (size_t)snprintf(w->text + w->used, sizeof w->text - w->used, " %.*s", (int)key.len, (const char *)key.ptr);
    if (++w->n == READ_KEYS_MAX || w->s->was_sharded)
        flush(w);
    return w->n_reads < READ_ALL_MAX;
}

void hf_sim_audit_read_all(struct sim *s, struct node *n)
{
    struct walk w = {.s = s, .c = &s->visitor, .shard = n->shard};

    /* It may be one that the cluster does not let in: it has no state. */
    if (hf_state_level(hf_replica_state(n->node)) < HF_LEVEL_FLOOR || s->has_no_model)
        return;
    if (!hf_sim_connect(w.c, n))
        return;
    hf_sim_send(s, w.c, "HF.SESSION LIST", HF_READ_EVENTUAL, 0, on_read_all);
    hf_sim_send(s, w.c, "HF.LEASE LIST", HF_READ_EVENTUAL, 0, on_read_all);
    while (w.c->n_busy > 0 && hf_sim_world_step(s->world, hf_sim_now_ms(s) + 1000))
        ;
    flush(&w);
    hf_model_keys(n->shard->model, read_key, &w);
    flush(&w);
    if (w.c->n_busy > 0)
        hf_sim_complain(s, "node %u does not answer a read of its own state", n->number + 1);
    hf_sim_abandon(w.c);
}

static void put_spaces(struct promise *p)
{
    for (unsigned i = 0; i < p->len; i++)
        if (p->text[i] == 0)
            p->text[i] = ' ';
}

struct log_walk {
    struct sim *s;
    const struct shard *shard;
    uint64_t changed; /* the last entry so far with a command that may change the map */
};

static bool is_refused(const struct hf_model_command *c)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&c->reply.buf));

    return hf_read_u8(&in) == HF_REPLY_ERROR && begins(hf_read_slice(&in), "TRYAGAIN");
}

static bool may_change_map(uint16_t op)
{
    const struct hf_command *row = hf_command_by_op(op);

    return op >= HF_OP_FIRST_COMMON && op < HF_OP_FIRST_TENANT && (!row || row->flags & HF_CMD_RIGHTS);
}

static void count_logged(void *data, const struct hf_model_command *c)
{
    struct log_walk *w = data;
    struct sim *s = w->s;
    struct promise *p = promise_of(s->audit, c->sum);

    if (may_change_map(c->op))
        w->changed = c->index;
    if (p && !may_run(w->shard, p->slot, c->index - (w->changed != c->index))) {
        put_spaces(p);
        hf_sim_complain(s, "entry %" PRIu64 " of shard %u has a command that it must not run: %.*s", c->index,
                        w->shard->id, (int)p->len, p->text);
    }
    if (c->app_slot >= 0 && !may_run(w->shard, c->app_slot, c->index - (w->changed != c->index)))
        hf_sim_complain(s, "entry %" PRIu64 " of shard %u has a timer or a call of slot %d, which it does not serve",
                        c->index, w->shard->id, (int)c->app_slot);
    if (is_refused(c) || c->app_slot >= 0)
        return;
    if (c->op == HF_OP_TAKE || c->op == HF_OP_GIVE_BACK) /* as often as it takes: work_wait.c looks at the outcome */
        return;
    if (!p && w->s->works >> WORK_TENANT & 1 && c->op == HF_OP_EXEC)
        return;
    if (!p && s->realms && (c->op == HF_OP_EXEC || c->op == HF_OP_FLUSHALL))
        return;
    if (p)
        p->logged++;
    else if (c->op != HF_OP_SETTING && c->op != HF_OP_LEVEL && c->op != HF_OP_IN && c->op < HF_OP_FIRST_TOPIC &&
             !s->has_no_model)
        hf_sim_complain(s, "entry %" PRIu64 " holds a command that nobody sent (number %u)", c->index, c->op);
}

static void check_promise(struct sim *s, struct promise *p)
{
    if (p->logged <= p->sent - p->refused)
        return;
    put_spaces(p);
    hf_sim_complain(
        s, "%.*s: sent %" PRIu64 " times, %" PRIu64 " of them called not done, and it is in the log %" PRIu64 " times",
        (int)p->len, p->text, p->sent, p->refused, p->logged);
}

void hf_sim_audit_log(struct sim *s)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        hf_model_visit(s->shards[i]->model, s->shards[i]->fork_index, count_logged,
                       &(struct log_walk){s, s->shards[i], 0});
    for (unsigned i = 0; i < BUCKETS; i++)
        for (struct promise *p = s->audit->promises[i]; p; p = p->next)
            check_promise(s, p);
}

/* A leader makes its clock the cluster's. It may lead for less than a turn, so that is looked at now. */
void __real_hf_consensus_tell_clock(struct hf_consensus *c);
void __wrap_hf_consensus_tell_clock(struct hf_consensus *c);

void __wrap_hf_consensus_tell_clock(struct hf_consensus *c)
{
    if (listening)
        hf_sim_check_clock(listening);
    __real_hf_consensus_tell_clock(c);
}

/* ---- life --------------------------------------------------------------------------------------------- */

void hf_sim_audit_begin(struct sim *s)
{
    s->audit = hf_calloc(1, sizeof *s->audit);
    listening = s;
    hf_prng_seed(&salts, s->seed);
}

void hf_sim_audit_deafen(void)
{
    listening = NULL;
}

void hf_sim_audit_free(struct sim *s)
{
    for (unsigned i = 0; i < BUCKETS; i++)
        for (struct promise *p = s->audit->promises[i], *next; p; p = next) {
            next = p->next;
            hf_free(p);
        }
    for (unsigned i = 0; i < CLIENTS * PIPELINE_MAX; i++)
        hf_buf_free(&s->audit->views[i / PIPELINE_MAX][i % PIPELINE_MAX]);
    listening = NULL;
    hf_plan_free(&s->audit->plan);
    hf_free(s->audit);
}
