/* operate.c: opening and closing the operator, membership and leadership, and the timer of the leader's duties.
 * internal.h lists the other files. */
#include "base/assert.h"
#include "base/mem.h"
#include "command/budget.h"
#include "command/operation.h"
#include "entry/level.h"
#include "map/choice.h"
#include "members/members.h"
#include "operate/internal.h"

#include <stdio.h>
#include <string.h>

#define BACKUPS_MAX       2u
#define BACKUP_IDLE_MS    60000u
#define BACKUP_CHUNK_MAX  (4u << 20)
#define BACKUP_WAIT_MS    10000u
#define MEMBER_TIMEOUT_MS 30000u
#define LEVEL_LOOK_MS     1000u
#define RISE_LOOK_MS      5u /* while clients wait for the level */

static const char closing_text[] = "UNKNOWN outcome: this node is shutting down before the request was answered; it "
                                   "may still be executed; check before retrying";

void hf_operation_fail(struct hf_operation *op, const char *text)
{
    hf_reply_error(&op->reply, text);
    hf_operation_done(op);
}

/* ---- members and leadership ------------------------------------------------------------------------ */

struct member_call {
    struct hf_member_request request; /* consensus' until its cb */
    struct member_call *next;
    struct hf_operator *o;
    struct hf_operation *op;
};

static void remove_call(struct member_call *call)
{
    struct member_call **at = &call->o->members;

    while (*at != call)
        at = &(*at)->next;
    *at = call->next;
}

static void on_member_answer(struct hf_member_request *request, int rc, const char *text)
{
    struct member_call *call = request->data;
    struct hf_operation *op = call->op;

    remove_call(call);
    op->index = request->index;
    op->term = request->term;
    if (rc == 0) {
        char line[512];

        snprintf(line, sizeof line, "%s%s", strncmp(text, "OK", 2) == 0 ? "" : *text ? "OK " : "OK", text);
        hf_reply_status(&op->reply, line);
        hf_operation_done(op);
    } else {
        hf_operation_fail(op, text);
    }
    hf_free(call);
}

static bool take_word(char *out, size_t size, struct hf_slice word)
{
    if (word.len >= size || (word.len > 0 && memchr(word.ptr, 0, word.len) != NULL))
        return false;
    if (word.len > 0)
        memcpy(out, word.ptr, word.len);
    out[word.len] = 0;
    return true;
}

static void operate_member(void *data, struct hf_operation *op, enum hf_member_op what, struct hf_slice node,
                           struct hf_slice other)
{
    struct hf_operator *o = data;
    struct member_call *call = hf_calloc(1, sizeof *call);
    struct hf_member_request *request = &call->request;
    const char *refusal;

    if (!take_word(request->node, sizeof request->node, node) ||
        !take_word(request->other, sizeof request->other, other)) {
        hf_free(call);
        hf_operation_fail(op, "ERR a name or an address is too long, or has a zero byte");
        return;
    }
    call->o = o;
    call->op = op;
    call->next = o->members;
    o->members = call;
    request->data = call;
    request->cb = on_member_answer;
    request->op = (int)what;
    request->timeout_ms = o->config.member_timeout_ms;
    if (request->op != HF_MEMBER_CHOICE)
        hf_members_operate(o->consensus, request);
    else if ((refusal = hf_members_choose(o->consensus, request)) != NULL)
        on_member_answer(request, HF_E_INVALID, refusal);
}

/* ---- duties of the leader -------------------------------------------------------------------------- */

static void on_level_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;
    bool is_served = hf_level_is_served(hf_state_level(o->state));

    if (!o->leads)
        return;
    hf_operate_level_look(o);
    if (is_served || o->is_raising) {
        hf_operate_defaults_record(o);
        hf_operate_budget_record(o);
    }
    if (is_served) {
        hf_operate_password_look(o);
        hf_operate_zones_record(o);
    }
    o->env->timer_start(o->env, timer, is_served ? LEVEL_LOOK_MS : RISE_LOOK_MS);
}

void hf_operator_on_role(void *data, uint64_t led_term)
{
    struct hf_operator *o = data;
    bool leads = led_term != 0;

    if (leads == o->leads)
        return;
    o->leads = leads;
    o->elected_ms = o->env->boot_ms(o->env);
    o->defaults.are_proposed = false;
    if (leads)
        o->env->timer_start(o->env, &o->level_timer, 0);
    else
        o->env->timer_stop(o->env, &o->level_timer);
}

/* ---- life ------------------------------------------------------------------------------------------ */

int hf_operator_open(struct hf_env *env, const struct hf_operator_config *config, struct hf_consensus *consensus,
                     struct hf_proposer *proposer, struct hf_state *state, struct hf_snapshots *snapshots,
                     const struct hf_settings_ops *settings, struct hf_stats *stats, struct hf_operator **out)
{
    struct hf_operator *o = hf_calloc(1, sizeof *o);

    o->env = env;
    o->config = *config;
    if (o->config.backups_max == 0)
        o->config.backups_max = BACKUPS_MAX;
    if (o->config.backup_idle_ms == 0)
        o->config.backup_idle_ms = BACKUP_IDLE_MS;
    if (o->config.backup_chunk_max == 0)
        o->config.backup_chunk_max = BACKUP_CHUNK_MAX;
    if (o->config.backup_wait_ms == 0)
        o->config.backup_wait_ms = BACKUP_WAIT_MS;
    if (o->config.member_timeout_ms == 0)
        o->config.member_timeout_ms = MEMBER_TIMEOUT_MS;
    o->consensus = consensus;
    o->proposer = proposer;
    o->state = state;
    o->snapshots = snapshots;
    o->settings = settings;
    o->level_timer = (struct hf_timer){.data = o, .cb = on_level_timer, .is_lax = true};
    o->ops = (struct hf_operator_ops){.data = o,
                                      .member = operate_member,
                                      .backup_start = hf_operate_backup_start,
                                      .backup_start_rdb = hf_operate_backup_start_rdb,
                                      .backup_start_tenant = hf_operate_backup_start_tenant,
                                      .backup_point = hf_operate_backup_point,
                                      .backup_read = hf_operate_backup_read,
                                      .backup_end = hf_operate_backup_end,
                                      .check_start = hf_operate_check_start,
                                      .check_status = hf_operate_check_status,
                                      .config_set = hf_operate_config_set_pairs,
                                      .users_load = hf_operate_users_load,
                                      .users_save = hf_operate_users_save,
                                      .finalize = hf_operate_finalize};
    o->budget.gauge = hf_stats_gauge(stats, HF_METRIC_BUDGET, NULL, HF_METRIC_BUDGET_HELP);
    o->budget.steps_gauge = hf_stats_gauge(stats, HF_METRIC_STEPS_LIMIT, NULL, HF_METRIC_STEPS_LIMIT_HELP);
    hf_operate_backups_open(o, stats);
    hf_operate_settings_open(o);
    hf_operate_awaited_open(o);
    hf_operate_users_open(o);
    hf_operate_password_open(o);
    hf_operate_configured_open(o);
    *out = o;
    return 0;
}

void hf_operator_close(struct hf_operator *o)
{
    struct member_call *call;

    if (!o)
        return;
    o->env->timer_stop(o->env, &o->level_timer);
    while ((call = o->members) != NULL) {
        o->members = call->next;
        hf_operation_fail(call->op, closing_text);
        hf_free(call);
    }
    if (o->finalizing != NULL)
        hf_operation_fail(o->finalizing, closing_text);
    hf_operate_backups_close(o);
    hf_operate_awaited_close(o);
    hf_operate_settings_close(o);
    hf_operate_users_close(o);
    hf_operate_configured_close(o);
    hf_operate_password_close(o);
    hf_plan_free(&o->plan);
    hf_free(o);
}

const struct hf_operator_ops *hf_operator_ops(struct hf_operator *o)
{
    return &o->ops;
}

void hf_operator_set_dispatcher(struct hf_operator *o, struct hf_dispatcher *d, struct hf_mesh *mesh)
{
    HF_ASSERT(o->lane == NULL);
    o->dispatcher = d;
    o->mesh = mesh;
    o->lane = hf_lane_trust(hf_lane_open(d));
    hf_operate_awaited_ask(o);
}
