/* heartbeat.c: see heartbeat.h. Each round reads the groups that have changed, and then expels the silent members. The
 * expulsion names the generation and the member's stamp, so it has no effect on a member that has joined again. */
#include "broker/heartbeat.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/table.h"
#include "broker/agenda.h"
#include "command/realm.h"
#include "group/group.h"
#include "map/map.h"
#include "value/read.h"

#define ROUND_MS     250u /* while there are sessions */
#define SETTLE_MS    50u
#define STALL_MS     1000u /* a longer delay of a round is not counted against the members */
#define NUMBER_BYTES 21
#define ROW_BYTES    64u /* of a session in a reply, roughly */

struct session {
    struct hf_table_link link;
    struct session *next; /* of the group */
    struct watched *group;
    int64_t stamp;
    uint64_t timeout_ms, heard_ms;
    bool is_listed; /* in the latest reply */
    size_t id_len;
    uint8_t id[];
};

struct watched {
    struct hf_table_link link;
    struct session *sessions;
    uint64_t realm;
    int64_t generation;
    uint64_t due_ms; /* no session ends earlier */
    size_t name_len;
    uint8_t name[];
};

struct hf_heartbeats {
    struct hf_duty duty;
    struct hf_command_hook hook, examine_hook;
    struct hf_env *env;
    struct hf_state *state;
    struct hf_table groups, sessions;
    uint64_t seed; /* of both tables */
    const struct hf_command *list;
    struct hf_buf expelling; /* the u64 realm of each command of this round */
    uint64_t checked_ms, expelled_ms;
    uint64_t stalled_ms; /* excluded from the clock */
};

/* A node that has stalled has not read the heartbeats that were sent meanwhile, so its clock stops STALL_MS after a
 * round is due. */
static uint64_t now_ms(const struct hf_heartbeats *h)
{
    uint64_t now = h->env->boot_ms(h->env) - h->stalled_ms, limit = h->checked_ms + ROUND_MS + STALL_MS;

    return now < limit ? now : limit;
}

static struct watched *find_group(const struct hf_heartbeats *h, uint64_t realm, struct hf_slice name)
{
    struct watched *g = hf_table_find(&h->groups, hf_hash64(name.ptr, name.len, h->seed + realm));

    while (g && (g->realm != realm || !hf_slice_eq(hf_slice(g->name, g->name_len), name)))
        g = hf_table_find_next(&g->link);
    return g;
}

static uint64_t hash_of_session(const struct watched *g, struct hf_slice id)
{
    return hf_hash64(id.ptr, id.len, g->link.hash);
}

static struct session *find_session(const struct hf_heartbeats *h, const struct watched *g, struct hf_slice id)
{
    struct session *s = hf_table_find(&h->sessions, hash_of_session(g, id));

    while (s && (s->group != g || !hf_slice_eq(hf_slice(s->id, s->id_len), id)))
        s = hf_table_find_next(&s->link);
    return s;
}

/* Frees the sessions that are not listed, and the group with its last one. */
static void drop_unlisted(struct hf_heartbeats *h, struct watched *g)
{
    for (struct session **at = &g->sessions; *at;) {
        struct session *s = *at;

        if (s->is_listed) {
            s->is_listed = false;
            at = &s->next;
        } else {
            *at = s->next;
            hf_table_remove(&h->sessions, &s->link);
            hf_free(s);
        }
    }
    if (!g->sessions) {
        hf_table_remove(&h->groups, &g->link);
        hf_free(g);
    }
}

static void forget_all(struct hf_heartbeats *h)
{
    for (struct watched *g = hf_table_first(&h->groups), *next; g; g = next) {
        next = hf_table_next(&h->groups, &g->link);
        drop_unlisted(h, g);
    }
    hf_table_free(&h->groups);
    hf_table_free(&h->sessions);
    hf_buf_free(&h->expelling);
}

/* ---- the reply of _group-sessions ---------------------------------------------------------------- */

static void update_session(struct hf_heartbeats *h, struct watched *g, struct hf_reader *in)
{
    struct hf_slice id = hf_take_bulk(in);
    struct session *s = find_session(h, g, id);
    int64_t stamp = hf_take_int(in);

    if (!s) {
        s = hf_calloc(1, sizeof *s + id.len);
        s->group = g;
        s->id_len = id.len;
        memcpy(s->id, id.ptr, id.len);
        s->next = g->sessions;
        g->sessions = s;
        hf_table_add(&h->sessions, &s->link, hash_of_session(g, id));
    }
    if (s->stamp != stamp)
        s->heard_ms = now_ms(h);
    s->stamp = stamp;
    s->timeout_ms = (uint64_t)hf_take_int(in);
    s->is_listed = true;
}

static void update_group(struct hf_heartbeats *h, uint64_t realm, struct hf_reader *in)
{
    struct hf_slice name = hf_take_bulk(in);
    struct watched *g = find_group(h, realm, name);

    if (!g) {
        g = hf_calloc(1, sizeof *g + name.len);
        g->realm = realm;
        g->name_len = name.len;
        memcpy(g->name, name.ptr, name.len);
        hf_table_add(&h->groups, &g->link, hf_hash64(name.ptr, name.len, h->seed + realm));
    }
    g->generation = hf_take_int(in);
    g->due_ms = 0;
    for (uint32_t n = hf_take_array(in); n > 0 && hf_take_array(in) == 3; n--)
        update_session(h, g, in);
    drop_unlisted(h, g);
}

/* ---- rounds -------------------------------------------------------------------------------------- */

static struct hf_slice number_word(char *text, int64_t value)
{
    return hf_slice(text, hf_format_int64(text, value));
}

/* The sessions are forgotten at once. If the command fails, the groups are read again; if it finds another stamp, that
 * change lists the group anew. */
static void on_expelled(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct hf_heartbeats *h = data;

    if (outcome == HF_OUTCOME_REPLIED && hf_reply_first_tag(reply) != HF_REPLY_ERROR)
        return;
    for (struct hf_reader in = hf_reader(hf_buf_slice(&h->expelling)); hf_reader_left(&in) != 0;) {
        struct hf_subject realm = {.realm = hf_read_u64(&in), .kind = HF_SUBJECT_REALM};

        hf_agenda_set(h->duty.agenda, &realm, (union hf_agenda_value){0});
        hf_agenda_note(h->duty.agenda, &realm, 0);
    }
    h->expelling.len = 0;
    hf_duty_wake(&h->duty, ROUND_MS);
}

static void expel_silent(struct hf_heartbeats *h, struct watched *g, uint64_t now)
{
    struct hf_args words = {.n = 3};
    size_t n_silent = 0;
    char *numbers;

    g->due_ms = UINT64_MAX;
    for (struct session *s = g->sessions; s; s = s->next) {
        uint64_t end_ms = s->heard_ms + s->timeout_ms;

        s->is_listed = now < end_ms;
        n_silent += !s->is_listed;
        if (s->is_listed && end_ms < g->due_ms)
            g->due_ms = end_ms;
    }
    if (n_silent != 0) {
        words.at = hf_calloc(3 + 2 * n_silent, sizeof *words.at);
        numbers = hf_calloc(1 + n_silent, NUMBER_BYTES);
        words.at[0] = hf_slice_str("_group-expel");
        words.at[1] = hf_slice(g->name, g->name_len);
        words.at[2] = number_word(numbers, g->generation);
        for (const struct session *s = g->sessions; s; s = s->next) {
            if (s->is_listed)
                continue;
            words.at[words.n] = hf_slice(s->id, s->id_len);
            words.at[words.n + 1] = number_word(numbers + (size_t)(words.n / 2) * NUMBER_BYTES, s->stamp);
            words.n += 2;
        }
        hf_buf_put_u64(&h->expelling, g->realm);
        hf_duty_call(&h->duty, g->realm, &words, on_expelled, h);
        hf_free(numbers);
        hf_free(words.at);
    }
    drop_unlisted(h, g);
}

/* R313: no shard answers the heartbeats of a group that waits for a split. */
static void renew_if_waiting(const struct hf_heartbeats *h, struct watched *g)
{
    const struct hf_map *map = hf_state_map(h->state);

    if (map == NULL || !map->split.is_pending ||
        !hf_map_is_waiting(map,
                           g->realm != 0 ? hf_realm_slot(g->realm) : hf_group_slot(hf_slice(g->name, g->name_len))))
        return;
    for (struct session *s = g->sessions; s; s = s->next)
        s->heard_ms = h->checked_ms;
}

/* The value of a realm in the agenda is the argument `since`. */
static void visit(struct hf_visit *v)
{
    const struct hf_heartbeats *h = v->data;
    char since[NUMBER_BYTES];
    struct hf_slice words[] = {hf_slice_str(h->list->name), number_word(since, (int64_t)v->number)};
    size_t start = v->out->buf.len;

    h->list->read(&(struct hf_read_ctx){.store = v->store}, &(struct hf_args){words, 2}, v->out);
    v->work += (uint32_t)((v->out->buf.len - start) / ROW_BYTES);
}

static void read_clock(struct hf_heartbeats *h)
{
    h->checked_ms = now_ms(h);
    h->stalled_ms = h->env->boot_ms(h->env) - h->checked_ms;
}

static void on_visited(void *data, const struct hf_subject *realm, struct hf_slice reply)
{
    struct hf_heartbeats *h = data;
    struct hf_reader in = hf_reader(reply);

    read_clock(h);
    hf_take_tuple(&in, 3);
    hf_agenda_set(h->duty.agenda, realm, (union hf_agenda_value){.number = (uint64_t)hf_take_int(&in)});
    if (hf_take_int(&in) != 0)
        hf_agenda_note(h->duty.agenda, realm, hf_duty_now_ms(&h->duty));
    for (uint32_t n = hf_take_array(&in); n > 0 && hf_take_array(&in) == 3; n--)
        update_group(h, realm->realm, &in);
}

static void expel_all_silent(struct hf_heartbeats *h)
{
    h->expelled_ms = h->checked_ms;
    h->expelling.len = 0;
    for (struct watched *g = hf_table_first(&h->groups), *next; g; g = next) {
        next = hf_table_next(&h->groups, &g->link);
        renew_if_waiting(h, g);
        if (g->due_ms <= h->checked_ms)
            expel_silent(h, g, h->checked_ms);
    }
}

static void on_stepped(void *data, bool is_valid)
{
    struct hf_heartbeats *h = data;

    if (!is_valid) {
        hf_duty_done(&h->duty, ROUND_MS);
        return;
    }
    read_clock(h);
    if (h->checked_ms >= h->expelled_ms + SETTLE_MS)
        expel_all_silent(h);
    hf_duty_done(&h->duty, hf_min_u64(hf_duty_next_step_ms(&h->duty), h->groups.n != 0 ? ROUND_MS : HF_DUTY_IDLE));
}

static void widen(struct hf_subject *subject)
{
    if (subject->kind == HF_SUBJECT_GROUP)
        *subject = (struct hf_subject){.realm = subject->realm, .kind = HF_SUBJECT_REALM};
}

static void on_lead(struct hf_duty *duty, uint64_t term)
{
    (void)term;
    forget_all(duty->data);
}

static bool on_heartbeat(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_heartbeats *h = hook->data;
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));
    struct watched *g = find_group(h, req->context.carrier.realm, req->args.at[1]);
    struct session *s = g ? find_session(h, g, req->args.at[2]) : NULL;
    int64_t error;

    if (hook == &h->examine_hook)
        (void)hf_take_array(&in);
    error = hf_take_int(&in);
    if (s && !in.failed && (error == HF_KAFKA_NONE || error == HF_KAFKA_REBALANCE_IN_PROGRESS))
        s->heard_ms = now_ms(h);
    return false;
}

struct hf_heartbeats *hf_heartbeats_open(struct hf_broker *b)
{
    static const struct hf_agenda_type type = {
        .name = "sessions", .visit = visit, .on_visited = on_visited, .on_stepped = on_stepped};
    struct hf_heartbeats *h = hf_calloc(1, sizeof *h);

    h->env = hf_broker_parts(b)->env;
    h->state = hf_broker_parts(b)->state;
    h->seed = h->env->boot_ns(h->env);
    h->list = hf_command_internal(hf_slice_str("_group-sessions"));
    h->duty = (struct hf_duty){.data = h,
                               .kinds = "gm",
                               .settle_ms = SETTLE_MS,
                               .type = &type,
                               .widen = widen,
                               .run = hf_duty_step,
                               .on_lead = on_lead};
    h->hook = (struct hf_command_hook){.data = h,
                                       .command = hf_command_internal(hf_slice_str("_group-heartbeat")),
                                       .is_for_leader = true,
                                       .on_reply = on_heartbeat};
    h->examine_hook = h->hook;
    h->examine_hook.command = hf_command_internal(hf_slice_str("_group-examine"));
    if (h->examine_hook.command)
        hf_dispatcher_add_hook(hf_broker_parts(b)->dispatcher, &h->examine_hook);
    if (h->hook.command) {
        hf_broker_add_duty(b, &h->duty);
        hf_dispatcher_add_hook(hf_broker_parts(b)->dispatcher, &h->hook);
    }
    return h;
}

void hf_heartbeats_close(struct hf_heartbeats *h)
{
    if (!h)
        return;
    forget_all(h);
    hf_free(h);
}
