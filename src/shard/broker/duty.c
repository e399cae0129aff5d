/* duty.c: schedules the rounds of the leader's duties, and runs their commands. A duty has a lane only while it has
 * commands, and its next round waits for them, so all commands of a lane belong to one term. */
#include "base/assert.h"
#include "base/mem.h"
#include "broker/internal.h"
#include "command/feed.h"
#include "command/stored_map.h"

#define SCAN_PAUSE_MS 5u /* between the steps of a scan */
#define STEP_MS_MIN   10 /* subjects that become due within this time share a step */

/* The data of a command in flight. */
struct call {
    struct hf_duty_state *state;
    struct call *next;
    hf_duty_cb *cb;
    void *data;
};

struct hf_duty_state {
    struct hf_duty *duty;
    struct hf_broker *broker;
    struct hf_duty_state *next;
    struct hf_timer timer;
    uint64_t due_ms; /* of the next round, on the boot clock; HF_DUTY_IDLE = none */
    uint32_t kinds;  /* kind_bit */
    struct hf_agenda *agenda;
    int64_t settled_ms; /* the log time at which the latest changes are visited */
    bool is_in_round;
    uint64_t round_term;
    struct hf_lane *lane;
    struct call *calls, *last_call;
};

/* ---- rounds -------------------------------------------------------------------------------------- */

static void schedule(struct hf_duty_state *s)
{
    struct hf_env *env = s->broker->parts.env;
    uint64_t now = env->boot_ms(env);

    if (s->due_ms == HF_DUTY_IDLE || s->is_in_round || s->calls)
        env->timer_stop(env, &s->timer);
    else
        env->timer_start(env, &s->timer, s->due_ms > now ? s->due_ms - now : 0);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_duty_state *s = timer->data;

    s->due_ms = HF_DUTY_IDLE;
    s->settled_ms = 0;
    s->is_in_round = true;
    s->round_term = s->broker->term;
    s->duty->run(s->duty);
}

void hf_duty_wake(struct hf_duty *duty, uint64_t within_ms)
{
    struct hf_duty_state *s = duty->state;
    uint64_t now;

    if (s == NULL || s->broker->term == 0)
        return;
    now = s->broker->parts.env->boot_ms(s->broker->parts.env);
    if (within_ms >= HF_DUTY_IDLE - now || now + within_ms >= s->due_ms)
        return;
    s->due_ms = now + within_ms;
    schedule(s);
}

void hf_duty_done(struct hf_duty *duty, uint64_t again_ms)
{
    if (duty->state == NULL)
        return;
    duty->state->is_in_round = false;
    hf_duty_wake(duty, again_ms);
    schedule(duty->state);
}

int64_t hf_duty_now_ms(const struct hf_duty *duty)
{
    return duty->state ? hf_propose_clock_ms(duty->state->broker->parts.proposer) : 0;
}

void hf_duty_step(struct hf_duty *duty)
{
    hf_agenda_step(duty->agenda, hf_duty_now_ms(duty));
}

uint64_t hf_duty_next_step_ms(const struct hf_duty *duty)
{
    int64_t next_ms = hf_agenda_next_ms(duty->agenda), now_ms = hf_duty_now_ms(duty);

    if (next_ms <= now_ms)
        return 0;
    if (hf_agenda_is_scanning(duty->agenda))
        return SCAN_PAUSE_MS;
    if (next_ms == HF_VISIT_NEVER)
        return HF_DUTY_IDLE;
    return next_ms - now_ms > STEP_MS_MIN ? (uint64_t)(next_ms - now_ms) : STEP_MS_MIN;
}

static void report_term(struct hf_duty_state *s)
{
    s->settled_ms = 0;
    if (s->agenda != NULL) {
        hf_agenda_clear(s->agenda);
        hf_agenda_scan(s->agenda);
    }
    s->due_ms = s->broker->term != 0 ? 0 : HF_DUTY_IDLE;
    schedule(s);
    if (s->duty->on_lead)
        s->duty->on_lead(s->duty, s->broker->term);
}

void hf_broker_on_role(void *data, uint64_t led_term)
{
    struct hf_broker *b = data;

    if (b->is_stopped)
        return;
    hf_stale_on_role(b);
    if (b->term == led_term)
        return;
    b->term = led_term;
    for (struct hf_duty_state *s = b->duties; s; s = s->next)
        report_term(s);
}

/* ---- changes ------------------------------------------------------------------------------------- */

static uint32_t kind_bit(uint8_t kind)
{
    return kind >= 'a' && kind <= 'z' ? 1u << (kind - 'a') : 0;
}

static void note_in(struct hf_duty_state *s, struct hf_subject subject, int64_t now_ms)
{
    if (s->settled_ms <= now_ms) {
        s->settled_ms = now_ms + (int64_t)s->duty->settle_ms;
        hf_duty_wake(s->duty, s->duty->settle_ms + 1); /* the two clocks tick at different instants */
    }
    if (s->duty->widen != NULL)
        s->duty->widen(&subject);
    hf_agenda_note(s->agenda, &subject, s->settled_ms);
}

static void note_change(struct hf_broker *b, uint64_t realm, struct hf_slice name)
{
    struct hf_subject subject = hf_subject_of_feed(realm, name);
    uint32_t kinds = subject.kind == HF_SUBJECT_EVERYTHING ? UINT32_MAX : kind_bit(name.ptr[0]);
    int64_t now_ms = hf_propose_clock_ms(b->parts.proposer);

    for (struct hf_duty_state *s = b->duties; s; s = s->next) {
        if ((s->kinds & kinds) != 0 && s->agenda != NULL)
            note_in(s, subject, now_ms);
        else if ((s->kinds & kinds) != 0)
            hf_duty_wake(s->duty, s->duty->settle_ms);
    }
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_broker *b = data;
    struct hf_reader in = hf_reader(records);
    uint64_t index = 0, last_realm = 0;
    struct hf_slice last = {0};
    struct hf_feed_record r;

    while (b->term != 0 && hf_feed_next_except_keys(&in, &index, &r)) {
        if (r.kind == HF_FEED_GAP)
            note_change(b, 0, HF_FEED_NAME_MAP);
        if (r.kind != HF_FEED_BROKER || r.name.len == 0 || (r.realm == last_realm && hf_slice_eq(r.name, last)))
            continue;
        last = r.name;
        last_realm = r.realm;
        note_change(b, r.realm, r.name);
    }
}

/* A visit depends on the default retentions and on the shard that has this state, so quiet topics need a new scan. */
void hf_broker_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_broker *b = data;

    (void)value;
    if (b->term != 0 &&
        (hf_glob_match(hf_slice_str("*topic-*retention*"), name, false) || hf_slice_is(name, HF_SETTING_OWN_SHARD)))
        note_change(b, 0, HF_FEED_NAME_MAP);
}

/* ---- commands ------------------------------------------------------------------------------------ */

static void on_reply(void *data, struct hf_dispatch_req *req)
{
    struct call *call = data, **at = &call->state->calls, *previous = NULL;
    struct hf_duty_state *s = call->state;

    for (; *at != call; at = &previous->next) /* one that is refused may end before earlier ones */
        previous = *at;
    *at = call->next;
    if (s->last_call == call)
        s->last_call = previous;
    if (call->cb)
        call->cb(call->data, req->outcome, hf_dispatch_reply(req));
    if (s->calls == NULL) {
        hf_lane_close(s->lane, NULL);
        s->lane = NULL;
        schedule(s);
    }
}

void hf_duty_call(struct hf_duty *duty, uint64_t realm, const struct hf_args *words, hf_duty_cb *cb, void *data)
{
    struct hf_duty_state *s = duty->state;
    struct hf_call_spec spec = {.command = hf_command_resolve_internal(words),
                                .words = *words,
                                .level = HF_READ_EVENTUAL,
                                .realm = realm,
                                .cb = on_reply,
                                .data = &(struct call){.state = s, .cb = cb, .data = data},
                                .data_size = sizeof(struct call)};
    struct call *call;

    if (s == NULL)
        return;
    HF_ASSERT(spec.command != NULL);
    if (s->lane == NULL)
        s->lane = hf_lane_open_as_leader(s->broker->parts.dispatcher, s->round_term);
    call = hf_lane_call(s->lane, NULL, &spec);
    *(s->last_call ? &s->last_call->next : &s->calls) = call;
    s->last_call = call;
}

/* ---- life ---------------------------------------------------------------------------------------- */

void hf_broker_add_duty(struct hf_broker *b, struct hf_duty *duty)
{
    struct hf_duty_state *s = hf_calloc(1, sizeof *s);

    *s = (struct hf_duty_state){
        .duty = duty, .broker = b, .next = b->duties, .timer = {.data = s, .cb = on_timer}, .due_ms = HF_DUTY_IDLE};
    for (const char *kind = duty->kinds; *kind != '\0'; kind++)
        s->kinds |= kind_bit((uint8_t)*kind);
    if (duty->type != NULL)
        duty->agenda = s->agenda =
            hf_agenda_open(duty->type, duty->data, b->parts.state, b->parts.stats, b->parts.env->boot_ns(b->parts.env));
    b->duties = duty->state = s;
    if (b->term != 0)
        report_term(s);
}

void hf_duties_open(struct hf_broker *b)
{
    b->listener = (struct hf_feed_listener){.data = b, .on_feed = on_feed};
    hf_dispatcher_add_listener(b->parts.dispatcher, &b->listener);
}

static void stop(struct hf_duty_state *s, bool has_led)
{
    struct hf_reply error = {0};

    s->broker->parts.env->timer_stop(s->broker->parts.env, &s->timer);
    if (s->agenda != NULL)
        hf_agenda_clear(s->agenda);
    if (has_led && s->duty->on_lead)
        s->duty->on_lead(s->duty, 0);
    hf_cause_format(HF_CAUSE_NOT_COMMITTED, 0, &error);
    for (const struct call *call = s->calls; call; call = call->next)
        if (call->cb)
            call->cb(call->data, HF_OUTCOME_UNKNOWN, hf_buf_slice(&error.buf));
    hf_reply_free(&error);
    if (s->lane)
        hf_lane_close(s->lane, NULL);
}

void hf_duties_stop(struct hf_broker *b)
{
    bool has_led = b->term != 0;

    b->term = 0;
    hf_dispatcher_remove_listener(b->parts.dispatcher, &b->listener);
    for (struct hf_duty_state *s = b->duties; s; s = s->next)
        s->duty->state = NULL;
    for (struct hf_duty_state *s = b->duties; s; s = s->next)
        stop(s, has_led);
}

void hf_duties_close(struct hf_broker *b)
{
    while (b->duties) {
        struct hf_duty_state *s = b->duties;

        b->duties = s->next;
        hf_agenda_close(s->agenda);
        hf_free(s);
    }
}
