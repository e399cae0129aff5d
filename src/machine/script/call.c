/* call.c: executes the commands that a script calls. See call.h.
 *
 * They run like the commands of a transaction: with the revision and the time of the entry, and with random numbers
 * derived from its seed. They are planned here, because the leader cannot know them in advance. All inputs of planning
 * are the same on every node: the arguments, the database and the cluster's feature level. */
#include "script/call.h"
#include "command/confine.h"
#include "command/realm_limit.h"
#include "command/shortage.h"

#include "acl/caller.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/notices.h"
#include "base/util.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/carrier.h"
#include "command/emptying.h"
#include "command/feed.h"
#include "command/limit.h"
#include "command/monitor.h"
#include "command/nest.h"
#include "command/ops.h"
#include "script/memory.h"
#include "store/meter.h"
#include "store/pause.h"
#include "store/size.h"
#include "value/claim.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>

#define ERR_READ_ONLY "ERR Write commands are not allowed from read-only scripts."
#define ERR_SLOT      "CROSSSLOT Script attempted to access keys that do not hash to the slot of its declared keys"
/* Memory that a write occupies beyond its arguments, for each step that the store counts: rows, and their copies for
 * the undo log. */
#define WRITTEN_BYTES_A_STEP 2u
#define WORD_BYTES_A_STEP    32u /* of a command, which is checked, planned and fed */
/* The data that a script may add on a low disk. Part of the replicated semantics. */
#define SHORTAGE_BYTES_MAX (16u << 10)
/* The steps that an entry spends on scripts that do not finish, before it refuses further calls. Likewise. */
#define RUNAWAY_STEPS_MAX 500000000u

struct world {
    struct hf_store *store;
    struct hf_apply_ctx *apply; /* NULL: a read */
    struct hf_read_ctx *read;
    const struct hf_claim *claim; /* of a read outside entries, or NULL */
    struct hf_apply_ctx *sharing; /* the request whose scripts share their steps, or NULL */
    struct hf_prng prng;
    struct hf_plan plan;
    uint32_t level;
    bool is_read_only, is_in_entry;
    bool is_full;           /* its first write must not add data */
    unsigned shortage;      /* enum hf_shortage_flags */
    uint64_t added_bytes;   /* of the commands that added data despite the shortage */
    size_t reply_bytes_max; /* of one command */
    struct hf_monitored monitored;
    struct hf_slice user_name;
    struct script_user *user; /* whose rights it has; NULL: all */
    struct hf_confinement confinement;
    bool has_less_memory;   /* than script-memory, because of apply-memory */
    uint64_t counted_steps; /* of the run's steps, those that the store's meter has counted */
    bool has_budget;        /* the request has a limit of steps, which replaces the older limits on its scripts */
    uint64_t free_work;     /* of checking the slot, which earlier releases do not count */
};

/* ---- commands -------------------------------------------------------------------------------------- */

static void read_time(struct world *w, struct hf_reply *out)
{
    int64_t now_ms = hf_store_log_time_ms(w->store), wall_ms;
    char text[24];

    if (w->read && w->read->shown_clock_ms > now_ms)
        now_ms = w->read->shown_clock_ms;
    wall_ms = hf_expiry_to_wall(w->store, now_ms);
    hf_reply_array(out, 2);
    hf_reply_bulk(out, hf_slice(text, hf_format_int64(text, wall_ms / 1000)));
    hf_reply_bulk(out, hf_slice(text, hf_format_int64(text, wall_ms % 1000 * 1000)));
}

static void select_database(struct world *w, const struct hf_args *words, struct hf_reply *out)
{
    int64_t n;

    if (!hf_arg_int64(words, 1, &n)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    } else if (n < 0 || n >= HF_DATABASES_MAX) {
        hf_reply_error(out, HF_ERR_DATABASE);
    } else if (w->apply == NULL || !hf_emptying_refuses(w->apply, (unsigned)n, out)) {
        hf_store_select(w->store, (unsigned)n);
        hf_reply_ok(out);
    }
}

/* Of the commands that are about a connection or a node, those that a script can mean. */
static bool run_local(struct world *w, const struct hf_command *row, const struct hf_args *words, struct hf_reply *out)
{
    struct hf_slice name = hf_slice_str(row->name);

    if (hf_slice_is(name, "time"))
        read_time(w, out);
    else if (hf_slice_is(name, "select"))
        select_database(w, words, out);
    else if (hf_slice_is(name, "ping") && words->n == 1)
        hf_reply_status(out, "PONG");
    else if (hf_slice_is(name, "ping") || hf_slice_is(name, "echo"))
        hf_reply_bulk(out, words->at[1]);
    else
        return false;
    return true;
}

static const struct hf_command *resolve(const struct world *w, const struct hf_args *words, struct hf_reply *out)
{
    struct hf_reply problem = {0};
    const struct hf_command *row = script_resolve(words, w->level, &problem);
    struct hf_slice text = hf_buf_slice(&problem.buf);

    if (!row)
        hf_reply_error(out, text.len && memmem(text.ptr, text.len, "wrong number", 12)
                                ? "ERR Wrong number of args calling Redis command from script"
                                : "ERR Unknown Redis command called from script");
    hf_reply_free(&problem);
    return row;
}

static bool is_allowed(const struct hf_command *row)
{
    return !(row->flags & (HF_CMD_NO_MULTI | HF_CMD_NOGATE | HF_CMD_LOCAL | HF_CMD_OPERATE | HF_CMD_WRAPS)) &&
           row->special != HF_SPECIAL_LISTEN && row->doc.group != HF_GROUP_SCRIPTING &&
           (row->flags & (HF_CMD_READ | HF_CMD_WRITE)) &&
           !(row->op >= HF_OP_SESSION_OPEN && row->op <= HF_OP_SESSION_CLOSE);
}

static void run_read(struct world *w, const struct hf_command *row, const struct hf_args *words, struct hf_reply *out)
{
    struct hf_read_ctx cx = {.store = w->store,
                             .seed = hf_prng_next(&w->prng),
                             .bytes_max = w->reply_bytes_max,
                             .is_in_entry = w->apply != NULL,
                             .is_in_script = true,
                             .user = w->user_name};

    if (w->read) {
        cx.clock_ms = w->read->clock_ms;
        cx.shown_clock_ms = w->read->shown_clock_ms;
        cx.is_in_entry = w->read->is_in_entry;
        cx.is_passive = w->read->is_passive;
        hf_reads_note(w->read->reads, row, words);
    } else if (w->apply) {
        hf_reads_note(w->apply->reads, row, words);
    }
    row->read(&cx, words, out);
    if (w->read) {
        w->read->needs_tick = w->read->needs_tick || cx.needs_tick;
        w->read->hits += cx.hits;
        w->read->misses += cx.misses;
    }
    if (cx.is_too_long || hf_reply_is_refused(out)) {
        out->buf.len = 0;
        hf_reply_errorf(out, "ERR the answer is longer than %zu bytes", w->reply_bytes_max);
    }
}

static void run_write(struct world *w, const struct hf_command *row, const struct hf_args *words, struct hf_reply *out)
{
    uint32_t topic_slot = w->apply->topic_slot;
    struct hf_reader in;

    w->plan.database = (uint8_t)hf_store_selected(w->store);
    w->plan.realm = hf_store_entered(w->store);
    w->plan.level_max = w->level;
    if (hf_command_plan(row, &w->plan, words) != 0) {
        hf_buf_put(&out->buf, w->plan.refusal.buf.data, w->plan.refusal.buf.len);
        return;
    }
    if (w->plan.level > w->level) {
        hf_reply_errorf(out, "ERR '%s' needs feature level %u, and this cluster has %u", row->name, w->plan.level,
                        w->level);
        return;
    }
    in = hf_reader(hf_buf_slice(&w->plan.payload));
    w->apply->topic_slot = w->confinement.slot >= 0 ? (uint32_t)w->confinement.slot + 1 : 0;
    row->apply(w->apply, &in, out);
    w->apply->topic_slot = topic_slot;
    hf_apply_payload_end(&in, row->name);
    hf_feed_changes(w->apply->feed, w->store, row->op, hf_buf_slice(&w->plan.payload));
}

static void note_write(struct script_call *call, const struct hf_args *words, uint64_t steps)
{
    call->has_written = true;
    call->written_bytes += WRITTEN_BYTES_A_STEP * steps;
    for (uint32_t i = 0; i < words->n; i++)
        call->written_bytes += words->at[i].len;
}

/* On a low disk, a script that has consumed something may record a little, as the scripts of job queues do. */
static bool lacks_space(const struct script_call *call, const struct hf_command *row, const struct hf_args *words)
{
    struct world *w = call->data;
    enum hf_need need = w->shortage & HF_SHORTAGE_LOW ? hf_row_need(row, words) : HF_NEED_NONE;

    if (need == HF_NEED_NONE || w->shortage & HF_SHORTAGE_CRITICAL)
        return need != HF_NEED_NONE;
    for (uint32_t i = 0; i < words->n; i++)
        w->added_bytes += words->at[i].len;
    return w->added_bytes > SHORTAGE_BYTES_MAX || (need == HF_NEED_DATA && !call->has_written);
}

/* With several shards, the first command for another slot fails, as do all later ones and the script (R234). */
static bool has_failed_for_slot(const struct world *w)
{
    return w->confinement.has_failed;
}

static bool may_use_slot(struct world *w, const struct hf_command *row, const struct hf_args *words)
{
    uint64_t before = hf_store_work(w->store);

    hf_confinement_check(&w->confinement, row, words);
    w->free_work += hf_store_work(w->store) - before;
    return !has_failed_for_slot(w);
}

static bool adds_keys(const struct world *w, const struct hf_command *row, const struct hf_args *words)
{
    return hf_row_growth(row) != HF_GROWTH_NONE &&
           (hf_store_entered(w->store) == 0 || hf_row_need(row, words) == HF_NEED_DATA);
}

static void run_any(struct script_call *call, const struct hf_args *words, struct hf_reply *out)
{
    struct world *w = call->data;
    const struct hf_command *row = resolve(w, words, out);

    if (!row || !script_may_call(w->user, w->user_name, row, words, out) || run_local(w, row, words, out))
        return;
    if (row->flags & HF_CMD_SQL) {
        hf_reply_error(out, "ERR SQL is not allowed from script; use MULTI or HF.TXN, or the table hf_commands");
    } else if (!is_allowed(row) || (row->local && w->level < row->level)) { /* PUBSUB was LOCAL below its level */
        hf_reply_error(out, "ERR This Redis command is not allowed from script");
    } else if (hf_realm_forbids(w->store, row)) {
        hf_realm_refuse_row(row, out);
    } else if (row->level > w->level) {
        hf_reply_errorf(out, "ERR '%s' needs feature level %u, and this cluster has %u", row->name, row->level,
                        w->level);
    } else if (!may_use_slot(w, row, words)) {
        hf_reply_error(out, ERR_SLOT);
    } else if (w->user != NULL && hf_lease_refuses_script(w->store, w->user_name, row, words, out)) {
        return;
    } else if (row->flags & HF_CMD_READ) {
        run_read(w, row, words, out);
    } else if (w->is_read_only || !w->apply) {
        if (!w->is_read_only)
            w->read->needs_write = true;
        hf_reply_error(out, ERR_READ_ONLY);
    } else if (w->is_full && !call->has_written && adds_keys(w, row, words)) {
        hf_reply_error(out, hf_store_entered(w->store) != 0 ? HF_ERR_REALM_FULL : HF_ERR_OOM);
        w->apply->is_refused = true;
    } else if (lacks_space(call, row, words)) {
        hf_reply_error(out, HF_ERR_SHORTAGE);
        w->apply->is_refused = true;
    } else {
        uint64_t before = hf_store_work(w->store);

        if (hf_is_own_write(row))
            w->apply->own_revision = w->apply->revision;
        run_write(w, row, words, out);
        if (hf_reply_first_tag(hf_buf_slice(&out->buf)) != HF_REPLY_ERROR)
            note_write(call, words, hf_store_work(w->store) - before);
    }
}

static uint64_t run_command(struct script_call *call, const struct hf_args *words, struct hf_reply *out)
{
    struct world *w = call->data;
    uint64_t before = hf_store_work(w->store), steps, bytes = 0;

    for (uint32_t i = 0; i < words->n; i++)
        bytes += words->at[i].len + HF_BYTES_A_STEP;
    w->free_work = 0;
    if (hf_store_charge(w->store, bytes / WORD_BYTES_A_STEP))
        run_any(call, words, out);
    else
        hf_reply_error(out, HF_ERR_STEPS);
    steps = hf_store_work(w->store) - before - w->free_work;
    w->counted_steps += steps;
    return steps;
}

/* Passes the steps of Lua to the meter of the request. */
static bool charge_steps(struct world *w, uint64_t steps)
{
    uint64_t more = steps - hf_min_u64(steps, w->counted_steps);

    w->counted_steps += more;
    return hf_store_charge(w->store, more);
}

static bool may_run(struct script_call *call, const struct hf_command *row, const struct hf_args *words)
{
    const struct world *w = call->data;
    struct hf_reply refusal = {.discard = true};

    /* Release 0.5.0 had no SENTINEL in realms. A script cannot call it, and must get the same result in every release.
     */
    if ((row->flags & HF_CMD_ANY_USER) && hf_store_entered(w->store) != 0)
        return false;
    return !hf_realm_forbids(w->store, row) && script_may_call(w->user, w->user_name, row, words, &refusal);
}

static bool may_go_on(struct script_call *call)
{
    struct world *w = call->data;

    return hf_monitored_poll(&w->monitored) && charge_steps(w, call->steps) &&
           (w->claim == NULL || w->claim->wanted_bytes == 0) &&
           (w->is_in_entry ? hf_store_fits(w->store, 0)
                           : hf_store_may_go_on(w->store) && !w->read->needs_tick && !w->read->needs_write);
}

static void log_text(struct script_call *call, enum script_level level, struct hf_slice text)
{
    static const enum hf_log_level levels[] = {HF_LOG_DEBUG_LEVEL, HF_LOG_DEBUG_LEVEL, HF_LOG_INFO_LEVEL,
                                               HF_LOG_WARN_LEVEL};

    HF_LOG_AT(levels[level], "script", "script.log", "%s: %.*s", call->name, (int)text.len, (const char *)text.ptr);
}

/* ---- runs ------------------------------------------------------------------------------------------ */

static uint64_t find_number(struct hf_store *store, const char *setting, int64_t if_none)
{
    struct hf_slice text;
    int64_t n;

    return (uint64_t)(hf_store_setting_get(store, hf_slice_str(setting), &text) && hf_parse_int64(text, &n) ? n
                                                                                                            : if_none);
}

/* What the cluster has; at least what it takes to have scripts in the log. */
static uint32_t find_level(struct hf_store *store)
{
    return (uint32_t)find_number(store, "level", HF_LEVEL_SCRIPTS);
}

static_assert(HF_LEVEL_LONG_SCRIPTS == HF_LEVEL_CORRECTIONS, "one flag selects the limits and the behaviour");

bool script_is_legacy(struct hf_store *store)
{
    return hf_store_level(store) < HF_LEVEL_LONG_SCRIPTS;
}

static void set_level(struct script_code *code, struct hf_store *store, uint32_t level)
{
    code->realm = hf_store_entered(store);
    code->is_legacy = level < HF_LEVEL_LONG_SCRIPTS;
    code->has_json_arrays = level >= HF_LEVEL_REDIS_8;
    code->counts_collector = level >= HF_LEVEL_COLLECTOR && !hf_budget_is_waived(store);
    code->counts_chains = level >= HF_LEVEL_WORK &&
                          (!hf_store_setting_get(store, hf_slice_str(HF_SETTING_STEPS_WAIVED), &(struct hf_slice){0}) ||
                           hf_budget_steps(store, code->realm) != 0);
}

void script_set_level(struct script_code *code, struct hf_store *store)
{
    set_level(code, store, hf_store_level(store));
}

static uint64_t find_memory(struct hf_store *store)
{
    struct hf_slice value;
    char text[32];
    uint64_t bytes;

    if (!hf_store_setting_get(store, hf_slice_str("config.script-memory"), &value))
        return SCRIPT_MEMORY_DEFAULT;
    snprintf(text, sizeof text, "%.*s", (int)value.len, (const char *)value.ptr);
    return hf_parse_bytes(text, &bytes) && bytes >= SCRIPT_MEMORY_MIN && bytes <= SCRIPT_MEMORY_MAX
               ? bytes
               : SCRIPT_MEMORY_DEFAULT;
}

/* For a script without a meter of steps: below HF_LEVEL_WORK, under a waiver, or in a read that pauses. */
static uint64_t tenant_steps(const struct world *w)
{
    uint64_t steps = w->is_in_entry ? 0 : hf_budget_steps(w->store, hf_store_entered(w->store));

    return steps != 0 ? steps : SCRIPT_TENANT_STEPS;
}

/* Such a script has the limit of a write. If it exceeds that, it becomes one, so that the error is the same. */
static bool is_guess(const struct world *w)
{
    return w->apply == NULL && w->read->is_guess;
}

static void set_limits(struct world *w, struct script_call *call)
{
    bool is_legacy = call->code->is_legacy;
    /* Half of it, because the heap may grow to four times its limit (memory.h). */
    uint64_t budget_bytes = (hf_store_meter_limit(w->store) + 1) / 2;

    call->steps_max =
        find_number(w->store, "config.script-steps", is_legacy ? SCRIPT_LEGACY_STEPS : SCRIPT_STEPS_DEFAULT);
    call->memory_max = is_legacy ? SCRIPT_LEGACY_MEMORY : find_memory(w->store);
    call->has_tenants_steps = !w->has_budget && call->code->realm != 0 && tenant_steps(w) <= call->steps_max;
    if (w->has_budget)
        call->steps_max = hf_min_u64(call->steps_max, hf_store_steps_left(w->store));
    else if (call->has_tenants_steps)
        call->steps_max = tenant_steps(w);
    if (is_guess(w)) {
        uint64_t as_write = hf_budget_steps(w->store, hf_store_entered(w->store));

        call->steps_max = as_write != 0 ? hf_min_u64(call->steps_max, as_write) : call->steps_max;
    }
    if (call->code->realm != 0)
        call->memory_max = hf_min_u64(call->memory_max, SCRIPT_TENANT_MEMORY);
    w->has_less_memory = budget_bytes != 0 && budget_bytes < call->memory_max;
    if (w->has_less_memory)
        call->memory_max = budget_bytes > SCRIPT_MEMORY_MIN ? budget_bytes : SCRIPT_MEMORY_MIN;
    w->reply_bytes_max = is_legacy ? HF_NEST_REPLY_BYTES_MAX : call->memory_max;
}

static bool has_exceeded(const struct script_call *call, const char *limit)
{
    return call->exceeded != NULL && strcmp(call->exceeded, limit) == 0;
}

static uint64_t hash_name(const struct hf_store *s, const struct script_request *r)
{
    return hf_hash64(r->name, strlen(r->name), hf_store_entered(s));
}

static void note_runaway(struct world *w, const struct script_request *r, const struct script_call *call)
{
    if (!w->apply || w->has_budget || w->level < HF_LEVEL_BUDGET || call->steps <= call->steps_max)
        return;
    w->apply->runaway.steps += call->steps_max;
    w->apply->runaway.revision = w->apply->revision;
    w->apply->runaway.name_hash = hash_name(w->store, r);
}

/* The leader admits few calls of a slow script at a time, but it cannot foresee that a fast one begins to loop, and it
 * cannot divide a transaction. */
static bool follows_runaway(const struct hf_apply_ctx *cx, const struct script_request *r)
{
    return cx->runaway.steps >= RUNAWAY_STEPS_MAX &&
           (cx->runaway.revision == cx->revision || cx->runaway.name_hash == hash_name(cx->store, r));
}

/* Like script_run, with the steps that the request's earlier scripts have left: in rows of hf_commands (R464), and in a
 * realm. */
static bool run_with_rest(struct hf_apply_ctx *cx, struct script_call *call, struct hf_reply *out)
{
    uint64_t steps_max = call->steps_max, used = cx->sql_rows.revision == cx->revision ? cx->sql_rows.steps : 0;
    size_t start = out->buf.len;

    if (used < steps_max) {
        bool is_answered;

        call->steps_max = steps_max - used;
        is_answered = script_run(call, true, out);
        call->steps_max = steps_max;
        cx->sql_rows.revision = cx->revision;
        cx->sql_rows.steps = used + (call->is_code_right ? call->loading_steps : 0) + call->steps;
        if (!has_exceeded(call, "script-steps") || (used == 0 && !cx->sql_rows.are_running))
            return is_answered;
    }
    call->exceeded = "script-steps";
    call->steps = steps_max + 1; /* the request counts as one script that did not finish */
    out->buf.len = start;
    hf_reply_errorf(out, "ERR the scripts of this request together take more than the %" PRIu64 " steps that %s",
                    steps_max, call->code->realm != 0 ? "a tenant may use" : "the setting script-steps allows");
    return false;
}

/* Clients and nodes send a command again after these errors. The list is part of the replicated semantics. */
static bool invites_retry(struct hf_slice flat)
{
    static const char *const codes[] = {"TRYAGAIN", "NOLEADER", "OVERLOADED", "LOADING", "MISROUTED"};
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text, code;

    (void)hf_read_u8(&in);
    text = hf_read_slice(&in);
    (void)script_next_word(&text, &code);
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (hf_slice_eq(code, hf_slice_str(codes[i])))
            return true;
    return false;
}

/* Programs for Redis rely on the writes of a script that returns an error, such as the count of a failed login. After a
 * refusal for lack of space, the error is probably that refusal, which promises that nothing has happened. */
static bool keeps_writes(const struct world *w, const struct script_call *call, struct hf_slice error)
{
    return w->apply && w->level >= HF_LEVEL_WHOLE && call->has_returned && call->has_written &&
           !hf_has_own_write(w->apply) && !w->apply->is_refused && !invites_retry(error);
}

/* Returns false if the script's writes must be undone. is_heard: somebody waits for the answer here; so this is the
 * node whose log gets what the script says. */
static bool run(struct world *w, const struct script_request *r, uint64_t seed, bool is_heard, bool *is_code_right,
                struct hf_reply *out)
{
    struct script_code code = r->code;
    unsigned database = hf_store_selected(w->store);
    struct script_call call = {.code = &code,
                               .function = r->function,
                               .name = r->name,
                               .keys = r->keys,
                               .args = r->args,
                               .n_keys = r->n_keys,
                               .n_args = r->n_args,
                               .now_ms = hf_store_log_time_ms(w->store),
                               .seed = seed,
                               .data = w,
                               .run = run_command,
                               .may_run = may_run,
                               .may_go_on = may_go_on,
                               .log = is_heard ? log_text : NULL};
    size_t start = out->buf.len;
    bool is_answered;

    call.level = w->level = find_level(w->store);
    set_level(&code, w->store, w->level);
    w->is_in_entry = w->apply || w->read->is_in_entry;
    w->has_budget = w->is_in_entry && hf_store_steps_left(w->store) != UINT64_MAX;
    set_limits(w, &call);
    hf_prng_seed(&w->prng, seed);
    w->is_read_only = r->is_read_only;
    w->user_name = w->apply ? w->apply->user : w->read->user;
    w->user = script_hold_user(w->store, w->user_name);
    w->confinement = (struct hf_confinement){.store = w->store, .user = w->user_name, .is_heard = is_heard};
    hf_confine_script(&w->confinement, r->keys, r->n_keys);
    hf_monitored_begin(&w->monitored, w->store, r->name);
    if (w->sharing && !w->has_budget)
        is_answered = run_with_rest(w->sharing, &call, out);
    else
        is_answered = script_run(&call, w->is_in_entry, out);
    is_answered = is_answered || keeps_writes(w, &call, hf_slice(out->buf.data + start, out->buf.len - start));
    /* The meter of a read may only have ended its trial. */
    if ((!charge_steps(w, call.steps) || !hf_store_charge(w->store, call.loading_steps)) && w->is_in_entry)
        call.exceeded = "apply-steps";
    if (w->apply && w->has_budget && call.is_code_right)
        w->apply->budget.loading_steps += call.loading_steps;
    if (w->has_less_memory && has_exceeded(&call, "script-memory")) {
        call.exceeded = "apply-memory";
        (void)hf_store_fits(w->store, hf_store_meter_limit(w->store) + 1);
    }
    if (is_guess(w) && call.steps > call.steps_max)
        w->read->needs_write = true;
    note_runaway(w, r, &call);
    if (call.has_long_number)
        hf_notice("These scripts pass fractions to commands, which will receive 19.99 instead of 19.989999999999998. "
                  "Where that names a key or a member, use string.format('%.17g', n).",
                  hf_store_entered(w->store), "%s %s", r->function != NULL ? "function" : "script", r->name);
    hf_monitored_end(&w->monitored, call.steps, call.exceeded);
    if (has_failed_for_slot(w)) { /* also if the script has caught the error */
        out->buf.len = start;
        hf_reply_error(out, ERR_SLOT);
        is_answered = false;
    }
    script_drop_user(w->user);
    hf_store_select(w->store, database);
    hf_plan_free(&w->plan);
    *is_code_right = call.is_code_right;
    return is_answered;
}

bool script_apply(struct hf_apply_ctx *cx, const struct script_request *request, struct hf_reply *out)
{
    struct world w = {.store = cx->store, .apply = cx};
    struct hf_savepoint saved;
    struct hf_reply own = {0}; /* also where nobody waits for it: whether it is an error decides what stays */
    bool is_heard = hf_apply_is_heard(cx, out) && !cx->sql_rows.are_silent, is_code_right;

    if (cx->budget.steps == 0 && follows_runaway(cx, request)) {
        hf_reply_error(out, "TRYAGAIN the script was not run, because an earlier call has exceeded script-steps");
        cx->is_refused = true;
        return false;
    }
    w.shortage = hf_shortage_get(cx->store).flags;
    if (request->allows_oom && !(w.shortage & HF_SHORTAGE_DIVIDED && hf_store_entered(cx->store) != 0))
        w.shortage = 0; /* but a tenant must not take the room of the others */
    w.is_full = hf_store_is_full(cx->store) && !request->allows_oom && !request->is_read_only;
    if (w.is_full && request->has_flags && hf_store_entered(cx->store) == 0) {
        hf_reply_error(out, HF_ERR_OOM);
        cx->is_refused = true;
        return false;
    }
    if (cx->sql_rows.are_running || hf_store_entered(cx->store) != 0)
        w.sharing = cx;
    saved = hf_apply_save(cx);
    if (run(&w, request, hf_prng_next(&cx->prng), is_heard, &is_code_right, &own) && hf_store_fits(cx->store, 0)) {
        hf_apply_keep(cx);
    } else {
        hf_apply_undo(cx, &saved);
    }
    hf_reply_move(out, &own);
    return is_code_right;
}

void script_read(struct hf_read_ctx *cx, const struct script_request *request, struct hf_reply *out)
{
    struct world w = {.store = cx->store, .read = cx};
    struct hf_claim *claim = out->claim;
    bool is_heard = true, is_code_right;

    /* A tenant's read-only scripts share the steps of their request, so that many of them cannot stall the shard
     * (R588). */
    if (cx->is_in_entry && hf_store_entered(cx->store) != 0) {
        const struct hf_nested_read *nested = HF_CONTAINER_OF(cx, struct hf_nested_read, cx);

        HF_ASSERT(!cx->is_in_script);
        w.sharing = nested->request;
        is_heard = nested->is_heard;
    }
    w.claim = out->claim = cx->is_in_entry ? NULL : claim; /* its steps must be equal on all nodes */
    (void)run(&w, request, cx->seed, is_heard, &is_code_right, out);
    out->claim = claim;
}

/* ---- words ----------------------------------------------------------------------------------------- */

bool script_first_line(struct hf_slice all, struct hf_slice *words, struct hf_slice *text)
{
    const uint8_t *end;

    *text = all;
    *words = hf_slice(NULL, 0);
    if (all.len < 2 || all.ptr[0] != '#' || all.ptr[1] != '!')
        return true;
    end = memchr(all.ptr, '\n', all.len);
    if (!end)
        return false;
    *words = hf_slice(all.ptr + 2, (size_t)(end - all.ptr) - 2);
    *text = hf_slice(end, all.len - (size_t)(end - all.ptr));
    return true;
}

static bool is_space(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

bool script_next_word(struct hf_slice *words, struct hf_slice *word)
{
    size_t from = 0, to;

    if (words->len == 0) { /* it may be NULL */
        *word = *words;
        return false;
    }
    while (from < words->len && is_space(words->ptr[from]))
        from++;
    for (to = from; to < words->len && !is_space(words->ptr[to]);)
        to++;
    *word = hf_slice(words->ptr + from, to - from);
    *words = hf_slice(words->ptr + to, words->len - to);
    return word->len != 0;
}

static EVP_MD *sha1;

static void fetch_sha1(void)
{
    sha1 = EVP_MD_fetch(NULL, "SHA1", NULL);
}

/* With EVP_sha1(), each call would search for the algorithm, which takes longer than hashing a short script. */
void script_hash(struct hf_slice text, uint8_t id[SCRIPT_ID_BYTES])
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, fetch_sha1);
    if (sha1 == NULL || EVP_Digest(text.ptr, text.len, id, NULL, sha1, NULL) != 1)
        hf_fatal("SHA-1, which names scripts, is not available in this system's libcrypto");
}

const char *script_split(const struct hf_args *args, uint32_t at, struct script_request *out)
{
    int64_t n;

    if (!hf_arg_int64(args, at, &n))
        return HF_ERR_NOT_INTEGER;
    if (n < 0)
        return "ERR Number of keys can't be negative";
    if (n > args->n - at - 1)
        return "ERR Number of keys can't be greater than number of args";
    out->keys = args->at + at + 1;
    out->n_keys = (uint32_t)n;
    out->args = out->keys + n;
    out->n_args = args->n - at - 1 - out->n_keys;
    return NULL;
}

void script_put_words(struct hf_buf *to, const struct hf_slice *words, uint32_t n)
{
    hf_buf_put_u32(to, n);
    for (uint32_t i = 0; i < n; i++)
        hf_buf_put_slice(to, words[i]);
}

struct hf_slice *script_read_words(struct hf_reader *in, uint32_t *n)
{
    struct hf_slice *words;

    *n = hf_read_u32(in);
    if (*n > hf_reader_left(in) / 4) {
        in->failed = true;
        *n = 0;
    }
    words = hf_malloc((*n + 1) * sizeof *words);
    for (uint32_t i = 0; i < *n; i++)
        words[i] = hf_read_slice(in);
    return words;
}
