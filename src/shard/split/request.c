/* request.c: HF.SHARD, on the node of its client. A request surveys the shards that it concerns, checks what only their
 * leaders know, and submits one step to shard 0, which checks the rest. Nothing has changed until that step. */
#include "base/mem.h"
#include "command/args.h"
#include "command/stored_map.h"
#include "datadir/identity.h"
#include "dispatch/outage.h"
#include "split/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define REQUESTS_MAX    64u
#define SURVEY_MS       2000u
#define COMMIT_MS       25000u /* more than the leader gives the learners */
#define SLOTS_BYTES_MAX (HF_KEY_SLOTS * 12u)

#define SHOWN(text)                                                                                                    \
    (int)((text).len < HF_MEMBER_NAME_BYTES ? (text).len : HF_MEMBER_NAME_BYTES),                                      \
        (text).len ? (const char *)(text).ptr : ""
#define REFUSE(r, ...) (hf_reply_errorf(&(r)->op->reply, __VA_ARGS__), false)

struct request;
/* Continues a request whose surveys have ended. Returns false after it has written the reply. */
typedef bool next_fn(struct request *r);

struct asked {
    struct request *r;
    struct hf_call *call;
    bool was_sent;
};

struct request {
    struct hf_list_node in_requests;
    struct hf_splitter *s;
    struct hf_operation *op;
    struct hf_timer timer;
    next_fn *next;
    bool is_list;
    struct hf_buf first; /* the reply of shard 0, from which its survey borrows */
    struct view view;
    struct asked asked[HF_SHARDS_MAX];
    struct hf_map_step step; /* until it is checked, the nodes of its entry have only their names */
    struct hf_buf text;
    struct hf_call *write;
};

static void cancel_surveys(struct request *r)
{
    r->s->env->timer_stop(r->s->env, &r->timer);
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        hf_call_cancel(&r->asked[id].call);
}

static void end(struct request *r)
{
    cancel_surveys(r);
    hf_call_cancel(&r->write);
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        hf_free(r->view.surveys[id]);
    hf_list_remove(&r->s->requests, &r->in_requests);
    r->s->n_requests--;
    hf_operation_done(r->op);
    hf_free(r->view.map);
    hf_buf_free(&r->first);
    hf_buf_free(&r->text);
    hf_free(r);
}

static void on_written(void *data, struct hf_dispatch_req *req)
{
    struct request *r = data;

    hf_buf_put(&r->op->reply.buf, req->reply.buf.data, req->reply.buf.len);
    r->op->index = req->entry;
    r->op->term = req->term;
    end(r);
}

static bool submit(struct request *r, enum hf_placement_op op)
{
    r->step.text = hf_buf_slice(&r->text);
    split_call_step(r->s, op, &r->step, &r->write, on_written, r);
    return true;
}

/* ---- surveys ------------------------------------------------------------------------------------- */

static void end_surveys(struct hf_timer *timer)
{
    struct request *r = timer->data;

    cancel_surveys(r);
    if (!r->next(r))
        end(r);
}

static void on_survey(void *data, struct hf_dispatch_req *req);

static void ask(struct request *r, uint32_t shard, unsigned flags)
{
    struct asked *a = &r->asked[shard];

    a->r = r;
    a->was_sent = true;
    survey_call(hf_lane_fail_fast(hf_lane_open(hf_mesh_dispatcher(r->s->parts.mesh, shard))),
                flags | (shard == 0 ? SURVEY_MAP : 0), flags & SURVEY_COMMIT ? &r->step.entry : NULL, &a->call,
                on_survey, a);
}

/* Asks the shards that the request concerns, as far as the map has them. Ends the surveys if none is in progress. */
static void ask_more(struct request *r)
{
    bool is_waiting = false;

    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++) {
        bool exists = id < (r->view.map ? r->view.map->n_shards : 1);

        if (exists && !r->asked[id].was_sent && (r->is_list || id == 0 || id == r->step.shard))
            ask(r, id, 0);
        is_waiting = is_waiting || r->asked[id].call != NULL;
    }
    if (!is_waiting)
        end_surveys(&r->timer);
}

static void on_survey(void *data, struct hf_dispatch_req *req)
{
    struct asked *a = data;
    struct request *r = a->r;
    struct survey **v = &r->view.surveys[a - r->asked];
    struct hf_slice reply = hf_dispatch_reply(req);

    if (a == r->asked) {
        r->first.len = 0;
        hf_buf_put(&r->first, reply.ptr, reply.len);
        reply = hf_buf_slice(&r->first);
    }
    *v = hf_malloc(sizeof **v);
    if (!survey_decode(reply, *v)) {
        hf_free(*v);
        *v = NULL;
    } else if (a == r->asked) {
        hf_free(r->view.map);
        r->view.map = hf_map_decode((*v)->settings);
        r->view.cleanup = hf_cleanup_parse(hf_settings_find((*v)->settings, HF_SETTING_CLEANUP));
    }
    ask_more(r);
}

static bool begin_surveys(struct request *r, next_fn *next)
{
    const struct hf_map *map = hf_mesh_map(r->s->parts.mesh);

    r->next = next;
    r->view.map = map ? hf_map_copy(map) : NULL;
    r->view.cleanup = hf_cleanup_parse(split_setting(r->s, HF_SETTING_CLEANUP));
    r->s->env->timer_start(r->s->env, &r->timer, SURVEY_MS);
    ask_more(r);
    return true;
}

static bool check_reachable(struct request *r, uint32_t shard)
{
    return r->view.surveys[shard] != NULL ||
           REFUSE(r, "TRYAGAIN the leader of shard %" PRIu32 " cannot be reached; nothing was changed", shard);
}

static bool check_ids(struct request *r, const struct survey *v)
{
    if (v->id_max >= HF_SHARD_IDS - 1)
        return REFUSE(r, "ERR a member has the id %" PRIu64 ", but with shards all ids must be below %u", v->id_max,
                      HF_SHARD_IDS - 1);
    return true;
}

/* Checks shard 0 and the shard of the step. */
static bool check_shard(struct request *r)
{
    return check_reachable(r, 0) && hf_map_step_check_shard(r->view.map, r->step.shard, &r->op->reply) &&
           check_reachable(r, r->step.shard) && check_ids(r, r->view.surveys[r->step.shard]);
}

static bool reply_list(struct request *r)
{
    list_reply(r->s, &r->view, &r->op->reply);
    return false;
}

/* ---- ASSIGN -------------------------------------------------------------------------------------- */

static bool find_idle(const struct request *r, struct hf_slice name, struct hf_idle_node *out)
{
    struct hf_reader in = hf_reader(r->view.surveys[0]->idle);

    while (survey_next_idle(&in, out))
        if (hf_slice_eq(name, hf_slice_str(out->name)))
            return true;
    return false;
}

/* The name belongs to a member, or to an assignment that this request does not replace. */
static bool reply_known(struct request *r, const struct hf_map_node *known, uint32_t shard, bool is_other_node)
{
    if (is_other_node && known->id != 0)
        return REFUSE(r,
                      "TRYAGAIN shard %" PRIu32 " has another node called %s; unless that was just removed, give the "
                      "idle node another name",
                      shard, known->name);
    if (shard != r->step.shard)
        return REFUSE(r, "ERR %s belongs to shard %" PRIu32, known->name, shard);
    hf_reply_ok(&r->op->reply);
    return false;
}

static bool check_idle(struct request *r, const struct hf_idle_node *idle, const struct survey *v)
{
    uint32_t level = v->level;

    if (idle->level < level)
        return REFUSE(
            r, "ERR %s runs an older release, with feature level %" PRIu32 " instead of %" PRIu32 "; upgrade it first",
            idle->name, idle->level, level);
    if (idle->free_bytes >= 0 && (uint64_t)idle->free_bytes < v->bytes + v->free_bytes_min)
        return REFUSE(r,
                      "ERR the disk of %s has %" PRId64 " bytes free, but the copy of shard %" PRIu32 " needs %" PRIu64
                      " in addition to min-free-disk (%" PRIu64 ")",
                      idle->name, idle->free_bytes, r->step.shard, v->bytes, v->free_bytes_min);
    if (!survey_fits_topics(r->view.surveys[0]->idle_topics, idle, v->topics_bytes + v->free_bytes_min))
        return REFUSE(r,
                      "ERR the topics-dir of %s has too little space: the records of shard %" PRIu32 " need %" PRIu64
                      " bytes in addition to min-free-disk (%" PRIu64 ")",
                      idle->name, r->step.shard, v->topics_bytes, v->free_bytes_min);
    return true;
}

static bool assign(struct request *r)
{
    struct hf_map_shard *entry = &r->step.entry;
    struct hf_slice name = hf_buf_slice(&r->text);
    const struct survey *v = r->view.surveys[r->step.shard];
    const struct survey_member *member;
    const struct hf_map_node *known;
    struct hf_idle_node idle;
    uint32_t shard = r->step.shard;
    bool is_idle;

    if (!check_shard(r))
        return false;
    is_idle = find_idle(r, name, &idle);
    member = survey_find(v, name);
    known = member ? &member->node : r->view.map ? hf_map_find_node(r->view.map, name, &shard) : NULL;
    if (member && hf_cleanup_removes(&r->view.cleanup, shard, member->node.store_id))
        return REFUSE(r, "TRYAGAIN %s is leaving shard %" PRIu32 " after a split", known->name, shard);
    if (known && (!is_idle || known->id != 0 || shard != r->step.shard || known->store_id == idle.store_id))
        return reply_known(r, known, shard, is_idle && known->store_id != idle.store_id);
    if (!is_idle)
        return REFUSE(r, "%s there is no idle node called '%.*s'; see HF.SHARD LIST",
                      r->view.surveys[0]->knows_all_idle ? "ERR" : "TRYAGAIN", SHOWN(name));
    if (!check_idle(r, &idle, v))
        return false;
    if (r->view.map == NULL)
        survey_to_entry(v, NULL, &r->view.cleanup, 0, entry);
    if (entry->n_nodes == HF_SHARD_NODES_MAX)
        return REFUSE(r, "ERR a shard has at most %u nodes", HF_SHARD_NODES_MAX);
    survey_add_idle(entry, &idle);
    return submit(r, HF_OP_SHARD_ASSIGN);
}

/* ---- SPARE --------------------------------------------------------------------------------------- */

static bool spare(struct request *r)
{
    struct hf_slice machine = hf_buf_slice(&r->text);
    const struct survey *v = r->view.surveys[0];
    char name[HF_MAP_NAME_BYTES];
    struct hf_idle_node idle;

    if (!check_shard(r))
        return false;
    snprintf(name, sizeof name, "%.*s", SHOWN(machine));
    if (hf_placement_lists(hf_settings_find(v->settings, HF_SETTING_SPARES), name))
        return submit(r, HF_OP_SHARD_SPARE);
    for (struct hf_reader in = hf_reader(v->idle); survey_next_idle(&in, &idle);)
        if (strcmp(idle.machine, name) == 0)
            return submit(r, HF_OP_SHARD_SPARE);
    return REFUSE(r, "%s there is no idle node on a machine called %s; see HF.SHARD LIST",
                  v->knows_all_idle ? "ERR" : "TRYAGAIN", name);
}

/* ---- STAGE and UNTAGGED -------------------------------------------------------------------------- */

/* The step creates the map if there is none. */
static bool submit_with_members(struct request *r, enum hf_placement_op op)
{
    if (r->view.map == NULL) {
        if (!check_shard(r))
            return false;
        survey_to_entry(r->view.surveys[0], NULL, &r->view.cleanup, 0, &r->step.entry);
    }
    return submit(r, op);
}

static bool stage(struct request *r)
{
    return submit_with_members(r, HF_OP_SHARD_STAGE);
}

static bool choose_untagged(struct request *r)
{
    return submit_with_members(r, HF_OP_SHARD_UNTAGGED);
}

/* ---- SPLIT --------------------------------------------------------------------------------------- */

static bool check_learner(struct request *r, const struct survey_member *m, const char *name)
{
    uint32_t parent = r->step.shard, shard;
    const struct hf_map_node *known = hf_map_find_node(r->view.map, hf_slice_str(name), &shard);

    if (m == NULL && known && shard == parent)
        return REFUSE(r, "TRYAGAIN %s has not joined shard %" PRIu32 " yet", name, parent);
    if (m == NULL || m->node.is_voter || (m->flags & MEMBER_SPARE))
        return REFUSE(r, "ERR %s is not a learner of shard %" PRIu32 "%s", name, parent,
                      m == NULL          ? "; assign it first"
                      : m->node.is_voter ? ", but a voter"
                                         : ", but a spare");
    if (!(m->flags & MEMBER_CONNECTED))
        return REFUSE(r, "TRYAGAIN the learner %s is not connected", name);
    if (!(m->flags & MEMBER_REPLIED))
        return REFUSE(r, "TRYAGAIN the learner %s has not replied, or is still committing its store", name);
    if (!(m->flags & MEMBER_CAUGHT_UP))
        return REFUSE(r, "TRYAGAIN the learner %s has not caught up", name);
    if (!(m->flags & MEMBER_CONFIRMED)) /* R69: the child's nodes can confirm only each other */
        return REFUSE(r, "TRYAGAIN the voters have not confirmed the state of the learner %s yet", name);
    if (m->flags & MEMBER_DISK_LOW)
        return REFUSE(r, "ERR the disk of the learner %s has less than min-free-disk; free some space", name);
    return true;
}

/* Completes the child's entry. */
static bool check_split(struct request *r)
{
    const struct survey *v = r->view.surveys[r->step.shard];
    struct hf_map_shard *child = &r->step.entry;
    struct hf_slots slots;

    if (!check_reachable(r, 0) ||
        !hf_map_step_check_split(r->view.map, r->step.shard, hf_buf_slice(&r->text), &slots, &r->op->reply) ||
        !check_shard(r))
        return false;
    for (struct hf_map_node *node = child->nodes; node < child->nodes + child->n_nodes; node++) {
        const struct survey_member *m = survey_find(v, hf_slice_str(node->name));

        if (!check_learner(r, m, node->name))
            return false;
        *node = m->node;
    }
    child->level = v->level;
    return true;
}

static bool log_split(struct request *r)
{
    if (!check_split(r))
        return false;
    hf_store_u64(r->step.entry.incarnation, hf_prng_next(&r->s->prng));
    hf_store_u64(r->step.entry.incarnation + 8, hf_prng_next(&r->s->prng) ^ (uint64_t)r->s->env->wall_ms(r->s->env));
    return submit(r, HF_OP_SHARD_SPLIT);
}

/* The learners restart after the fork, and clients wait while they apply what they have not committed. */
static bool commit_learners(struct request *r)
{
    if (!check_split(r))
        return false;
    hf_free(r->view.surveys[r->step.shard]);
    r->view.surveys[r->step.shard] = NULL;
    r->next = log_split;
    r->s->env->timer_start(r->s->env, &r->timer, COMMIT_MS);
    ask(r, r->step.shard, SURVEY_COMMIT);
    return true;
}

/* ---- arguments ----------------------------------------------------------------------------------- */

static bool take_shard(struct request *r, const struct hf_args *args, uint32_t at)
{
    int64_t id;

    if (!hf_arg_int64(args, at, &id) || id < 0 || id >= HF_SHARDS_MAX)
        return REFUSE(r, "ERR a shard is a number from 0 to %u", HF_SHARDS_MAX - 1);
    r->step.shard = (uint32_t)id;
    return true;
}

/* Checks the names of nodes or machines from this argument on. */
static bool check_names(struct request *r, const struct hf_args *args, uint32_t first, uint32_t end)
{
    if (end - first > HF_SHARD_NODES_MAX)
        return REFUSE(r, "ERR a shard has at most %u nodes", HF_SHARD_NODES_MAX);
    for (uint32_t i = first; i < end; i++) {
        if (!hf_member_name_is_good(args->at[i]))
            return REFUSE(r, "ERR a name has 1 to 64 letters, digits, '.', '_' or '-'");
        for (uint32_t k = first; k < i; k++)
            if (hf_slice_eq(args->at[k], args->at[i]))
                return REFUSE(r, "ERR %.*s is named twice", SHOWN(args->at[i]));
    }
    return true;
}

/* Makes those names the text of the step. */
static bool take_names(struct request *r, const struct hf_args *args, uint32_t first, uint32_t end)
{
    if (!check_names(r, args, first, end))
        return false;
    for (uint32_t i = first; i < end; i++)
        hf_buf_printf(&r->text, "%s%.*s", i == first ? "" : ",", SHOWN(args->at[i]));
    return true;
}

static bool start_split(struct request *r, const struct hf_args *args)
{
    struct hf_map_shard *child = &r->step.entry;
    struct hf_slots slots;

    if (!take_shard(r, args, 2) || !check_names(r, args, 4, args->n))
        return false;
    if (args->at[3].len > SLOTS_BYTES_MAX || !hf_slots_parse(args->at[3], &slots))
        return REFUSE(r, HF_ERR_SLOTS);
    hf_slots_format(&slots, &r->text);
    for (uint32_t i = 4; i < args->n; i++)
        snprintf(child->nodes[child->n_nodes++].name, HF_MAP_NAME_BYTES, "%.*s", SHOWN(args->at[i]));
    return begin_surveys(r, commit_learners);
}

static bool start_stage(struct request *r, const struct hf_args *args)
{
    int64_t n_voters;

    if (!take_shard(r, args, 2))
        return false;
    if (args->n == 3)
        return submit(r, HF_OP_SHARD_STAGE);
    if (args->n == 4 || !hf_arg_int64(args, 3, &n_voters) || n_voters < 1 || n_voters > HF_SHARD_NODES_MAX)
        return REFUSE(r,
                      "ERR the shard must be followed by a number of voters from 1 to %u and by nodes, or by nothing",
                      HF_SHARD_NODES_MAX);
    r->step.number = (uint64_t)n_voters;
    if (!take_names(r, args, 4, args->n))
        return false;
    return hf_mesh_map(r->s->parts.mesh) ? submit(r, HF_OP_SHARD_STAGE) : begin_surveys(r, stage);
}

static bool start_spare(struct request *r, const struct hf_args *args)
{
    if (args->n > 4 || (args->n == 4 && !hf_arg_is(args, 3, "off")))
        return REFUSE(r, HF_ERR_SYNTAX);
    r->step.number = args->n == 3;
    return take_names(r, args, 2, 3) && begin_surveys(r, spare);
}

static bool start_lock(struct request *r, const struct hf_args *args, enum hf_placement_op op)
{
    int64_t ttl_ms = 0;

    if (args->at[2].len == 0 || args->at[2].len > HF_SHARD_OWNER_BYTES_MAX)
        return REFUSE(r, "ERR the owner must have 1 to %u bytes", HF_SHARD_OWNER_BYTES_MAX);
    if (op == HF_OP_SHARD_LOCK && !hf_arg_int64(args, 3, &ttl_ms))
        return REFUSE(r, HF_ERR_NOT_INTEGER);
    r->step.number = (uint64_t)ttl_ms;
    hf_buf_put(&r->text, args->at[2].ptr, args->at[2].len);
    return submit(r, op);
}

static bool start(struct request *r, const struct hf_args *args)
{
    r->is_list = hf_arg_is(args, 1, "list");
    if (r->is_list)
        return begin_surveys(r, reply_list);
    if (hf_arg_is(args, 1, "map")) {
        recovery_reply_map(r->s, &r->op->reply);
        return false;
    }
    if (hf_arg_is(args, 1, "assign"))
        return take_names(r, args, 2, 3) && take_shard(r, args, 3) && begin_surveys(r, assign);
    if (hf_arg_is(args, 1, "spare"))
        return start_spare(r, args);
    if (hf_arg_is(args, 1, "unassign"))
        return take_names(r, args, 2, 3) && submit(r, HF_OP_SHARD_UNASSIGN);
    if (hf_arg_is(args, 1, "check")) {
        check_reply(r->s, &r->op->reply);
        return false;
    }
    if (hf_arg_is(args, 1, "untagged"))
        return take_names(r, args, 2, 3) && begin_surveys(r, choose_untagged);
    if (hf_arg_is(args, 1, "split"))
        return start_split(r, args);
    if (hf_arg_is(args, 1, "stage"))
        return start_stage(r, args);
    if (hf_arg_is(args, 1, "prefer") && args->n > 4)
        return REFUSE(r, "ERR wrong number of arguments for 'hf.shard|prefer' command");
    if (hf_arg_is(args, 1, "prefer") || hf_arg_is(args, 1, "pin"))
        return take_shard(r, args, 2) && take_names(r, args, 3, args->n) &&
               submit(r, hf_arg_is(args, 1, "pin") ? HF_OP_SHARD_PIN : HF_OP_SHARD_PREFER);
    return start_lock(r, args, hf_arg_is(args, 1, "lock") ? HF_OP_SHARD_LOCK : HF_OP_SHARD_UNLOCK);
}

void request_start(void *data, struct hf_operation *op, const struct hf_args *args)
{
    struct hf_splitter *s = data;
    struct request *r = hf_calloc(1, sizeof *r);

    r->s = s;
    r->op = op;
    r->timer = (struct hf_timer){.data = r, .cb = end_surveys};
    hf_list_append(&s->requests, &r->in_requests);
    if (++s->n_requests > REQUESTS_MAX)
        hf_reply_errorf(&op->reply, "TRYAGAIN this node runs at most %u HF.SHARD commands at a time", REQUESTS_MAX);
    else if (start(r, args))
        return;
    end(r);
}

void request_stop_all(struct hf_splitter *s)
{
    HF_LIST_EACH_SAFE (struct request, r, &s->requests, in_requests) {
        hf_reply_error(&r->op->reply, r->write ? "UNKNOWN this node is stopping; check HF.SHARD LIST before retrying"
                                               : "TRYAGAIN this node is stopping; nothing was changed");
        end(r);
    }
}
