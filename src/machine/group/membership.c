/* membership.c: the requests of members: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. */
#include "group/handlers.h"

#include "group/consumer.h"
#include "group/rebalance.h"
#include "topic/realm.h"

static void reply_wait(const struct group *g, struct hf_reply *out)
{
    struct group_text name;

    hf_reply_push(out, 1);
    hf_reply_bulk(out, group_key(g, "g", &name));
}

/* ---- JoinGroup ----------------------------------------------------------------------------------- */

struct join {
    struct hf_slice member, instance, client, host, type, protocols;
    int64_t gather_ms, flags, session_ms, rebalance_ms;
    uint32_t n_protocols;
};

static void reply_not_joined(struct hf_reply *out, int error, struct hf_slice member, int32_t generation)
{
    hf_reply_array(out, 8);
    hf_reply_int(out, error);
    hf_reply_bulk(out, member);
    hf_reply_int(out, generation);
    for (int i = 0; i < 3; i++)
        hf_reply_bulk_str(out, "");
    hf_reply_int(out, 0);
    hf_reply_array(out, 0);
}

/* If the next rebalance has begun, a newcomer may lack the protocol. The leader's assignment is then refused anyway. */
static void reply_members(const struct group *g, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (struct group_members it = {0}; !out->discard && group_members_next(g, &it);) {
        struct hf_slice id = group_text(&it.m.id), metadata;

        if (!group_protocols_find(group_extra_get(g, GROUP_PROTOCOLS, id), group_text(&g->protocol), &metadata))
            continue;
        hf_reply_array(out, 3);
        hf_reply_bulk(out, id);
        hf_reply_bulk(out, group_text(&it.m.instance));
        hf_reply_bulk(out, metadata);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void reply_joined(const struct group *g, struct hf_slice member, struct hf_slice leader, bool skips,
                         struct hf_reply *out)
{
    struct group_text protocol = g->protocol;

    hf_reply_array(out, 8);
    hf_reply_int(out, HF_KAFKA_NONE);
    hf_reply_bulk(out, member);
    hf_reply_int(out, g->is_consumer ? migrate_generation(g, member, &protocol) : g->generation);
    hf_reply_bulk(out, group_text(&g->type));
    hf_reply_bulk(out, group_text(&protocol));
    hf_reply_bulk(out, leader);
    hf_reply_int(out, skips);
    if (hf_slice_eq(member, leader))
        reply_members(g, out);
    else
        hf_reply_array(out, 0);
}

static enum hf_kafka_error check_request(const struct group *g, const struct join *j)
{
    struct hf_reader in = hf_reader(j->protocols);

    if (!group_name_is_valid(g->name))
        return HF_KAFKA_INVALID_GROUP_ID;
    if (j->session_ms < HF_GROUP_SESSION_MS_MIN || j->session_ms > HF_GROUP_SESSION_MS_MAX)
        return HF_KAFKA_INVALID_SESSION_TIMEOUT;
    if (j->type.len == 0 || j->n_protocols == 0)
        return HF_KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    if (!group_text_is_valid(j->instance) || !group_text_is_valid(j->type) || j->n_protocols > HF_GROUP_PROTOCOLS_MAX)
        return HF_KAFKA_INVALID_REQUEST;
    for (uint32_t i = 0; i < j->n_protocols; i++) {
        if (!group_text_is_valid(hf_read_slice(&in)))
            return HF_KAFKA_INVALID_REQUEST;
        (void)hf_read_slice(&in);
    }
    return HF_KAFKA_NONE;
}

/* Finds the member that is joining, or the previous holder of its instance id. A newcomer is invited and has no id. */
static enum hf_kafka_error identify(const struct group *g, const struct join *j, struct group_member *m)
{
    struct group_text holder;

    *m = (struct group_member){.is_invited = true};
    if (j->member.len != 0 && j->instance.len != 0)
        return group_find_member(g, j->member, j->instance, m);
    if (j->member.len != 0)
        return group_member_get(g, j->member, m) ? HF_KAFKA_NONE : HF_KAFKA_UNKNOWN_MEMBER_ID;
    if (j->instance.len != 0) {
        group_text_set(&holder, group_extra_get(g, GROUP_HOLDER, j->instance));
        if (group_member_get(g, group_text(&holder), m))
            return HF_KAFKA_NONE;
    }
    return group_has_room(g) ? HF_KAFKA_NONE : HF_KAFKA_GROUP_MAX_SIZE_REACHED;
}

static enum hf_kafka_error check_protocols(const struct group *g, const struct join *j, const struct group_member *m)
{
    struct hf_slice id = group_text(&m->id);

    if (g->n_members != 0 && (!hf_slice_eq(j->type, group_text(&g->type)) || !group_accepts(g, id, j->protocols)))
        return HF_KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    return group_may_replace(g, group_extra_get(g, GROUP_PROTOCOLS, id).len, j->protocols.len)
               ? HF_KAFKA_NONE
               : HF_KAFKA_GROUP_MAX_SIZE_REACHED;
}

static void admit(struct group *g, const struct join *j, struct group_member *m)
{
    bool is_first = g->state == GROUP_EMPTY;

    m->is_invited = false;
    group_text_set(&m->instance, j->instance);
    if (j->instance.len != 0)
        group_extra_put(g, GROUP_HOLDER, j->instance, group_text(&m->id));
    if (is_first) {
        g->is_consumer = false;
        group_text_set(&g->type, j->type);
        g->leader = m->id;
    }
    g->n_members++;
    group_prepare(g);
    if ((is_first || g->gather_ms != 0) && j->gather_ms > 0)
        g->gather_ms = g->cx->now_ms + j->gather_ms;
}

/* Gives a static member that has restarted a new id, which fences the previous process. */
static void replace_id(struct group *g, struct group_member *m)
{
    struct hf_slice none = hf_slice(NULL, 0), assignment;
    struct group_text old = m->id;
    struct hf_buf copy = {0};

    group_make_id(g->cx, group_text(&m->instance), &m->id);
    assignment = group_extra_get(g, GROUP_ASSIGNMENT, group_text(&old));
    hf_buf_put(&copy, assignment.ptr, assignment.len);
    group_extra_put(g, GROUP_ASSIGNMENT, group_text(&old), none);
    group_extra_put(g, GROUP_ASSIGNMENT, group_text(&m->id), hf_buf_slice(&copy));
    hf_buf_free(&copy);
    group_set_protocols(g, group_text(&old), none);
    group_member_del(g, group_text(&old));
    group_extra_put(g, GROUP_HOLDER, group_text(&m->instance), group_text(&m->id));
    if (hf_slice_eq(group_text(&g->leader), group_text(&old)))
        g->leader = m->id;
    g->has_news = true;
}

static bool keeps_protocol(const struct group *g)
{
    struct group_text chosen;

    group_choose_protocol(g, &chosen);
    return hf_slice_eq(group_text(&chosen), group_text(&g->protocol));
}

static void await_generation(struct group *g, struct group_member *m, struct hf_reply *out)
{
    int32_t generation = group_next_generation(g);

    group_prepare(g);
    g->n_joined += m->joined != generation;
    m->joined = generation;
    group_member_put(g, m);
    group_try_complete(g);
    if (g->state == GROUP_PREPARING)
        reply_not_joined(out, HF_GROUP_WAIT, group_text(&m->id), generation);
    else
        reply_joined(g, group_text(&m->id), group_text(&g->leader), false, out);
}

static void join(struct group *g, const struct join *j, struct group_member *m, struct hf_reply *out)
{
    bool is_replacing = !m->is_invited && j->member.len == 0;
    bool is_same = hf_slice_eq(group_extra_get(g, GROUP_PROTOCOLS, group_text(&m->id)), j->protocols);
    bool is_leader = hf_slice_eq(group_text(&g->leader), group_text(&m->id));
    struct group_text previous_leader = g->leader;

    g->is_changed = true;
    if (g->rebalance_ms < m->rebalance_ms)
        g->rebalance_ms = m->rebalance_ms;
    if (m->is_invited)
        admit(g, j, m);
    else if (is_replacing)
        replace_id(g, m);
    group_set_protocols(g, group_text(&m->id), j->protocols);
    group_member_put(g, m);
    if (is_replacing && g->state == GROUP_STABLE && keeps_protocol(g)) {
        /* A leader that cannot skip the assignment must not learn that it leads. */
        bool skips = is_leader && (j->flags & HF_GROUP_JOIN_MAY_SKIP);

        reply_joined(g, group_text(&m->id), group_text(skips ? &g->leader : &previous_leader), skips, out);
    } else if (is_same && !is_replacing && (g->state == GROUP_COMPLETING || (g->state == GROUP_STABLE && !is_leader))) {
        /* The member has missed the response. The leader of a stable group joins to request a rebalance. */
        reply_joined(g, group_text(&m->id), group_text(&g->leader), false, out);
    } else {
        await_generation(g, m, out);
    }
}

static bool has_consumers(const struct group *g)
{
    return g->is_consumer && g->n_members != 0;
}

static void join_consumers(struct group *g, const struct join *j, struct group_member *m, struct hf_reply *out)
{
    if (m->is_invited)
        group_text_set(&m->instance, j->instance);
    migrate_join(g, m, !m->is_invited && j->member.len == 0, j->protocols);
    reply_joined(g, group_text(&m->id), hf_slice(NULL, 0), false, out);
}

static void handle_join(struct group *g, const struct join *j, struct hf_reply *out)
{
    enum hf_kafka_error error = check_request(g, j);
    struct group_member m;

    if (error == HF_KAFKA_NONE)
        error = identify(g, j, &m);
    if (error == HF_KAFKA_NONE)
        error = check_protocols(g, j, &m);
    if (error == HF_KAFKA_NONE && has_consumers(g))
        error = migrate_check_join(g, &m, j->member.len == 0, j->protocols);
    if (error == HF_KAFKA_NONE && has_consumers(g) && (j->flags & HF_GROUP_JOIN_IS_DENIED))
        error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    if (error == HF_KAFKA_NONE)
        error = group_create(g);
    if (error != HF_KAFKA_NONE) {
        reply_not_joined(out, error, j->member, -1);
        return;
    }
    m.session_ms = (int32_t)j->session_ms;
    m.rebalance_ms = (int32_t)(j->rebalance_ms < 0 ? j->session_ms : j->rebalance_ms);
    group_text_set(&m.client, group_text_prefix(j->client, HF_GROUP_NAME_MAX));
    group_text_set(&m.host, j->host);
    if (m.id.len == 0)
        group_make_id(g->cx, j->instance.len != 0 ? j->instance : j->client, &m.id);
    if (j->member.len == 0 && j->instance.len == 0 && (j->flags & HF_GROUP_JOIN_NEEDS_ID)) {
        group_member_put(g, &m);
        g->has_news |= g->state == GROUP_EMPTY;
        reply_not_joined(out, HF_KAFKA_MEMBER_ID_REQUIRED, group_text(&m.id), -1);
    } else if (has_consumers(g)) {
        join_consumers(g, j, &m, out);
    } else {
        join(g, j, &m, out);
    }
}

void group_apply_join(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name;
    struct group g;
    struct join j;

    if (!group_payload_is(in, "i" GROUP_SHAPE_JOIN))
        return;
    j.gather_ms = hf_payload_int64(in);
    name = hf_read_slice(in);
    j.member = hf_read_slice(in);
    j.instance = hf_read_slice(in);
    j.client = hf_read_slice(in);
    j.host = hf_read_slice(in);
    j.type = hf_read_slice(in);
    j.flags = hf_payload_int64(in);
    j.session_ms = hf_payload_int64(in);
    j.rebalance_ms = hf_payload_int64(in);
    j.n_protocols = hf_read_u32(in);
    j.protocols = hf_read_bytes(in, hf_reader_left(in));
    group_open(&g, cx, name);
    handle_join(&g, &j, out);
    group_close(&g);
}

void group_read_joined(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_group_sender sender = group_sender_of_words(args);
    enum hf_kafka_error error;
    struct group_member m;
    struct group g;

    group_open_to_read(&g, cx->store, sender.group);
    error = group_find_member(&g, sender.member, sender.instance, &m);
    if (error != HF_KAFKA_NONE)
        reply_not_joined(out, error, sender.member, -1);
    else if (g.is_consumer || sender.generation != group_next_generation(&g))
        reply_joined(&g, sender.member, group_text(&g.leader), false, out);
    else if (cx->may_wait)
        reply_wait(&g, out);
    else
        reply_not_joined(out, HF_KAFKA_COORDINATOR_NOT_AVAILABLE, sender.member, -1);
    group_close(&g);
}

/* ---- SyncGroup ----------------------------------------------------------------------------------- */

static void reply_synced(const struct group *g, int error, struct hf_slice member, struct hf_reply *out)
{
    struct hf_slice none = hf_slice(NULL, 0);
    struct group_text protocol = g->protocol;

    if (g->is_consumer)
        (void)migrate_generation(g, member, &protocol);
    hf_reply_array(out, 4);
    hf_reply_int(out, error);
    hf_reply_bulk(out, error != 0 ? none : group_text(&g->type));
    hf_reply_bulk(out, error != 0 ? none : group_text(&protocol));
    hf_reply_bulk(out, error != 0 ? none : group_extra_get(g, GROUP_ASSIGNMENT, member));
}

static int sync_result(const struct group *g)
{
    if (g->state == GROUP_COMPLETING)
        return HF_GROUP_WAIT;
    return g->state == GROUP_STABLE ? HF_KAFKA_NONE : HF_KAFKA_REBALANCE_IN_PROGRESS;
}

static bool differs(struct hf_slice given, const struct group_text *actual)
{
    return given.len != 0 && !hf_slice_eq(given, group_text(actual));
}

static void assign(struct group *g, struct hf_slice assignments)
{
    struct hf_reader in = hf_reader(assignments);
    struct group_member m;

    for (uint32_t n = hf_read_u32(&in); n > 0; n--) {
        struct hf_slice id = hf_read_slice(&in);
        struct hf_slice assignment = hf_read_slice(&in);

        if (group_member_get(g, id, &m) && !m.is_invited)
            group_extra_put(g, GROUP_ASSIGNMENT, id, assignment);
    }
    group_stabilize(g);
}

/* The last classic member that syncs may change the group back to the classic protocol. */
static void sync_consumer(struct group *g, const struct hf_group_sender *sender, struct hf_reply *out)
{
    struct group_member m;
    enum hf_kafka_error error = group_find_member(g, sender->member, sender->instance, &m);

    if (error == HF_KAFKA_NONE)
        error = migrate_sync(g, &m, sender->generation);
    reply_synced(g, error, sender->member, out);
    group_try_complete(g);
}

void group_apply_sync(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice type, protocol, assignments;
    struct hf_group_sender sender;
    enum hf_kafka_error error;
    struct group_member m;
    struct group g;

    if (!group_payload_is(in, GROUP_SHAPE_SYNC))
        return;
    sender = group_sender_of_payload(in);
    type = hf_read_slice(in);
    protocol = hf_read_slice(in);
    assignments = hf_read_bytes(in, hf_reader_left(in));
    group_open(&g, cx, sender.group);
    if (g.is_consumer) {
        sync_consumer(&g, &sender, out);
        group_close(&g);
        return;
    }
    error = group_find_sender(&g, &sender, &m);
    if (error == HF_KAFKA_NONE && (differs(type, &g.type) || differs(protocol, &g.protocol)))
        error = HF_KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    if (error == HF_KAFKA_NONE &&
        (assignments.len > HF_GROUP_BYTES_MAX ||
         hf_broker_realm_refuses(g.store, HF_DATA_CLIENTS, (int64_t)assignments.len, &g.tail_bytes)))
        error = HF_KAFKA_MESSAGE_TOO_LARGE;
    if (error == HF_KAFKA_NONE) {
        m.synced = g.generation;
        group_member_put(&g, &m);
        if (g.state == GROUP_COMPLETING && hf_slice_eq(sender.member, group_text(&g.leader)))
            assign(&g, assignments);
    }
    reply_synced(&g, error != HF_KAFKA_NONE ? (int)error : sync_result(&g), sender.member, out);
    group_close(&g);
}

void group_read_synced(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_group_sender sender = group_sender_of_words(args);
    struct group_member m;
    struct group g;
    int error;

    group_open_to_read(&g, cx->store, sender.group);
    error = group_find_member(&g, sender.member, sender.instance, &m);
    if (error == HF_KAFKA_NONE)
        error = sender.generation == g.generation && !g.is_consumer ? sync_result(&g) : HF_KAFKA_REBALANCE_IN_PROGRESS;
    if (error == HF_GROUP_WAIT && cx->may_wait)
        reply_wait(&g, out);
    else
        reply_synced(&g, error == HF_GROUP_WAIT ? HF_KAFKA_COORDINATOR_NOT_AVAILABLE : error, sender.member, out);
    group_close(&g);
}

/* ---- Heartbeat and LeaveGroup -------------------------------------------------------------------- */

void group_read_heartbeat(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_group_sender sender = group_sender_of_words(args);
    enum hf_kafka_error error;
    struct group_member m;
    struct group g;

    group_open_to_read(&g, cx->store, sender.group);
    error =
        g.is_consumer ? group_find_member(&g, sender.member, sender.instance, &m) : group_find_sender(&g, &sender, &m);
    if (error == HF_KAFKA_NONE && g.is_consumer)
        error = migrate_heartbeat(&g, sender.member, sender.generation);
    hf_reply_int(out, error == HF_KAFKA_NONE && g.state == GROUP_PREPARING ? HF_KAFKA_REBALANCE_IN_PROGRESS : error);
    group_close(&g);
}

/* An administrator names a static member by its instance id alone. */
static enum hf_kafka_error leave(struct group *g, struct hf_slice id, struct hf_slice instance)
{
    struct group_text holder;
    struct group_member m;

    if (instance.len != 0) {
        group_text_set(&holder, group_extra_get(g, GROUP_HOLDER, instance));
        if (holder.len != 0 && differs(id, &holder))
            return HF_KAFKA_FENCED_INSTANCE_ID;
        id = group_text(&holder);
    }
    if (!group_member_get(g, id, &m))
        return HF_KAFKA_UNKNOWN_MEMBER_ID;
    group_remove(g, &m);
    return HF_KAFKA_NONE;
}

void group_apply_leave(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct group g;
    uint32_t n;

    if (!group_payload_is(in, GROUP_SHAPE_LEAVE))
        return;
    group_open(&g, cx, hf_read_slice(in));
    n = hf_read_u32(in);
    hf_reply_array(out, 2);
    hf_reply_int(out, group_name_is_valid(g.name) ? HF_KAFKA_NONE : HF_KAFKA_INVALID_GROUP_ID);
    hf_reply_array(out, n);
    for (; n > 0; n--) {
        struct hf_slice id = hf_read_slice(in);

        hf_reply_int(out, leave(&g, id, hf_read_slice(in)));
    }
    group_try_complete(&g);
    group_close(&g);
}
