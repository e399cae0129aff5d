/* survey.c: a leader's description of its shard. HF_COMMAND_SURVEY is a linearizable read, so only the current leader
 * replies. Its hook keeps the request while the members are asked, and then replaces the reply.
 *
 * The argument is u8 survey_flags, followed by the u64 ids of the learners that must commit. Later releases may append
 * fields to the reply. */
#include "base/mem.h"
#include "consensus/zones.h"
#include "datadir/configuration.h"
#include "datadir/identity.h"
#include "map/choice.h"
#include "split/internal.h"

#include <stdio.h>

/* How long the members have to reply. */
#define REPLY_MS   1000u
#define COMMIT_MS  20000u
#define SILENCE_MS 2000u /* a member that has been silent for longer is not connected */
#define LAG_MAX_MS 1000u /* of a member that has caught up */

/* A survey whose members are being asked. */
struct poll {
    struct hf_list_node in_polls;
    struct hf_splitter *s;
    struct hf_dispatch_req *req;
    struct hf_timer timer;
    uint64_t number;
    unsigned flags;
    uint32_t awaited, lagging; /* a bit for each member */
    struct survey survey;
};

/* ---- encoding ------------------------------------------------------------------------------------ */

static void put_member(struct hf_buf *out, const struct survey_member *m)
{
    hf_map_step_put_node(out, &m->node);
    hf_buf_put_slice(out, hf_slice_str(m->client_address));
    hf_buf_put_u8(out, (uint8_t)m->flags);
    hf_buf_put_u32(out, m->level);
    hf_buf_put_u64(out, (uint64_t)m->free_bytes);
    hf_buf_put_u64(out, m->copy_done);
    hf_buf_put_u64(out, m->copy_bytes);
}

static void read_member(struct hf_reader *in, struct survey_member *m)
{
    hf_map_step_read_node(in, &m->node);
    hf_map_step_read_text(in, m->client_address, sizeof m->client_address);
    m->flags = hf_read_u8(in);
    m->level = hf_read_u32(in);
    m->free_bytes = (int64_t)hf_read_u64(in);
    m->copy_done = hf_read_u64(in);
    m->copy_bytes = hf_read_u64(in);
}

static void put_idle(struct hf_buf *out, const struct hf_idle_node *node)
{
    hf_buf_put_slice(out, hf_slice_str(node->name));
    hf_buf_put_slice(out, hf_slice_str(node->machine));
    hf_buf_put_slice(out, hf_slice_str(node->zone));
    hf_buf_put_slice(out, hf_slice_str(node->address));
    hf_buf_put_u64(out, node->store_id);
    hf_buf_put_u32(out, node->level);
    hf_buf_put_u64(out, (uint64_t)node->free_bytes);
}

bool survey_next_idle(struct hf_reader *in, struct hf_idle_node *out)
{
    hf_map_step_read_text(in, out->name, sizeof out->name);
    hf_map_step_read_text(in, out->machine, sizeof out->machine);
    hf_map_step_read_text(in, out->zone, sizeof out->zone);
    hf_map_step_read_text(in, out->address, sizeof out->address);
    out->store_id = hf_read_u64(in);
    out->level = hf_read_u32(in);
    out->free_bytes = (int64_t)hf_read_u64(in);
    return !in->failed;
}

bool survey_fits_topics(struct hf_slice idle_topics, const struct hf_idle_node *idle, uint64_t bytes)
{
    for (struct hf_reader in = hf_reader(idle_topics); !in.failed;) {
        uint64_t store_id = hf_read_u64(&in), free_bytes = hf_read_u64(&in);

        if (store_id == idle->store_id && free_bytes != 0)
            return free_bytes >= bytes;
    }
    return true;
}

static void encode(const struct survey *v, struct hf_reply *reply)
{
    const uint64_t numbers[] = {v->leader,         v->id_max,           v->keys,  v->databases,
                                v->bytes,          v->writes,           v->reads, v->common_position,
                                v->free_bytes_min, (uint64_t)v->time_ms};
    struct hf_buf out = {0};

    hf_buf_put(&out, v->incarnation, sizeof v->incarnation);
    hf_buf_put_u32(&out, v->level);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        hf_buf_put_u64(&out, numbers[i]);
    hf_buf_put_u32(&out, v->n_members);
    for (uint32_t i = 0; i < v->n_members; i++)
        put_member(&out, &v->members[i]);
    hf_buf_put_slice(&out, v->settings);
    hf_buf_put_u8(&out, v->knows_all_idle);
    hf_buf_put_slice(&out, v->idle);
    hf_buf_put_u64(&out, v->topics_bytes);
    hf_buf_put_slice(&out, v->idle_topics);
    for (uint32_t i = 0; i < v->n_members; i++)
        hf_buf_put_u64(&out, v->members[i].reads);
    hf_reply_bulk(reply, hf_buf_slice(&out));
    hf_buf_free(&out);
}

bool survey_decode(struct hf_slice reply, struct survey *out)
{
    uint64_t *const numbers[] = {&out->leader,    &out->id_max,          &out->keys,
                                 &out->databases, &out->bytes,           &out->writes,
                                 &out->reads,     &out->common_position, &out->free_bytes_min};
    struct hf_reader in = hf_value_reader(reply);

    memset(out, 0, sizeof *out);
    for (size_t i = 0; i < sizeof out->incarnation; i++)
        out->incarnation[i] = hf_read_u8(&in);
    out->level = hf_read_u32(&in);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        *numbers[i] = hf_read_u64(&in);
    out->time_ms = (int64_t)hf_read_u64(&in);
    out->n_members = hf_read_u32(&in);
    if (out->n_members > HF_SHARD_NODES_MAX)
        return false;
    for (uint32_t i = 0; i < out->n_members; i++)
        read_member(&in, &out->members[i]);
    out->settings = hf_read_slice(&in);
    out->knows_all_idle = hf_read_u8(&in) != 0;
    out->idle = hf_read_slice(&in);
    out->topics_bytes = hf_read_u64(&in);
    out->idle_topics = hf_read_slice(&in);
    for (uint32_t i = 0; i < out->n_members && hf_reader_left(&in) != 0; i++) /* release 0.6.0 does not send them */
        out->members[i].reads = hf_read_u64(&in);
    return !in.failed;
}

/* ---- using a survey ------------------------------------------------------------------------------ */

void survey_call(struct hf_lane *lane, unsigned flags, const struct hf_map_shard *learners, struct hf_call **slot,
                 hf_call_cb *cb, void *data)
{
    struct hf_buf argument = {0};

    hf_buf_put_u8(&argument, (uint8_t)flags);
    for (uint32_t i = 0; learners && i < learners->n_nodes; i++)
        hf_buf_put_u64(&argument, learners->nodes[i].id);
    split_call(lane, hf_command_internal(hf_slice_str(HF_COMMAND_SURVEY)), hf_buf_slice(&argument), slot, cb, data);
    hf_buf_free(&argument);
}

const struct survey_member *survey_find(const struct survey *v, struct hf_slice name)
{
    /* A node that has lost its data may be a member twice, and the later one is running. */
    for (uint32_t i = v->n_members; i-- > 0;)
        if (hf_slice_eq(name, hf_slice_str(v->members[i].node.name)))
            return &v->members[i];
    return NULL;
}

void survey_add_idle(struct hf_map_shard *entry, const struct hf_idle_node *idle)
{
    struct hf_map_node *node = &entry->nodes[entry->n_nodes++];

    *node = (struct hf_map_node){.store_id = idle->store_id};
    memcpy(node->name, idle->name, sizeof node->name);
    memcpy(node->machine, idle->machine, sizeof node->machine);
    memcpy(node->zone, idle->zone, sizeof node->zone);
    memcpy(node->address, idle->address, sizeof node->address);
}

/* A member that has not replied keeps the machine that the map has for its name. */
static void complete_node(struct hf_map_node *node, const struct hf_map_shard *old)
{
    for (uint32_t i = 0; old && i < old->n_nodes && !*node->machine; i++) {
        if (strcmp(old->nodes[i].name, node->name) != 0)
            continue;
        memcpy(node->machine, old->nodes[i].machine, sizeof node->machine);
        memcpy(node->zone, old->nodes[i].zone, sizeof node->zone);
    }
    /* A survivor that rejoins after a recovery cannot reply until its machine's certificate is accepted for it. */
    if (!*node->machine && !node->is_voter && old && old->generation != 0)
        hf_guess_machine(node->name, node->machine, sizeof node->machine);
    if (!*node->machine)
        memcpy(node->machine, node->name, sizeof node->machine);
}

void survey_to_entry(const struct survey *v, const struct hf_map_shard *old, const struct hf_cleanup *cleanup,
                     uint32_t shard, struct hf_map_shard *out)
{
    memset(out, 0, sizeof *out);
    memcpy(out->incarnation, v->incarnation, sizeof out->incarnation);
    out->level = v->level;
    out->is_cleaning = old && old->is_cleaning;
    for (const struct survey_member *m = v->members; m < v->members + v->n_members; m++) {
        if (!m->node.is_voter && hf_cleanup_removes(cleanup, shard, m->node.store_id))
            continue;
        out->nodes[out->n_nodes] = m->node;
        complete_node(&out->nodes[out->n_nodes++], old);
    }
    for (uint32_t i = 0; old && i < old->n_nodes && out->n_nodes < HF_SHARD_NODES_MAX; i++) {
        const struct survey_member *joined = survey_find(v, hf_slice_str(old->nodes[i].name));

        if (old->nodes[i].id == 0 && (!joined || hf_cleanup_removes(cleanup, shard, joined->node.store_id)))
            out->nodes[out->n_nodes++] = old->nodes[i];
    }
}

/* ---- what the leader knows ----------------------------------------------------------------------- */

static const struct hf_consensus_member *find_member(const struct hf_consensus_status *status, uint64_t id)
{
    for (uint32_t i = 0; i < status->n_members; i++)
        if (status->members[i].id == id)
            return &status->members[i];
    return NULL;
}

static void describe_link(const struct hf_consensus_member *known, struct survey_member *m)
{
    snprintf(m->node.zone, sizeof m->node.zone, "%s", known->zone);
    snprintf(m->client_address, sizeof m->client_address, "%s",
             hf_endpoints_find(&known->endpoints, HF_PROTOCOL_REDIS));
    m->level = known->level;
    m->flags |= known->is_connected && known->silence_ms <= SILENCE_MS ? MEMBER_CONNECTED : 0;
}

void survey_guess(struct hf_splitter *s, struct survey *out)
{
    struct hf_consensus_status status;

    hf_consensus_status(s->parts.consensus, &status);
    memset(out, 0, sizeof *out);
    out->leader = status.leader_id;
    out->level = hf_state_level(s->parts.state);
    for (const struct hf_consensus_member *known = status.members; known < status.members + status.n_members; known++) {
        struct survey_member *m = &out->members[out->n_members];

        if (strcmp(known->role, "spare") == 0) /* a reserved place */
            continue;
        out->n_members++;
        memcpy(m->node.name, known->name, sizeof m->node.name);
        memcpy(m->node.address, known->address, sizeof m->node.address);
        m->node.id = known->id;
        m->node.is_voter = strcmp(known->role, "voter") == 0;
        m->flags = known->is_spare ? MEMBER_SPARE : 0;
        m->free_bytes = -1;
        describe_link(known, m);
    }
}

static void add_member(struct poll *p, const struct hf_configuration_server *server,
                       const struct hf_consensus_status *status)
{
    const struct hf_consensus_member *known = find_member(status, server->id);
    struct survey_member *m = &p->survey.members[p->survey.n_members];
    char digits[HF_MEMBER_NAME_BYTES + 1];
    struct hf_member parsed;

    if (server->role == HF_CONFIGURATION_SPARE || hf_member_parse(server->id, server->address, &parsed) != 0)
        return;
    snprintf(m->node.name, sizeof m->node.name, "%s", hf_member_name(&parsed, digits));
    memcpy(m->node.address, parsed.address, sizeof m->node.address);
    m->node.id = server->id;
    m->node.store_id = parsed.store_id;
    m->node.is_voter = server->role == HF_CONFIGURATION_VOTER;
    m->flags = parsed.mark != HF_MARK_NONE ? MEMBER_SPARE : 0;
    m->free_bytes = -1;
    if (known)
        describe_link(known, m);
    if (!known || known->lag_ms > LAG_MAX_MS)
        p->lagging |= 1u << p->survey.n_members;
    p->survey.n_members++;
}

/* Takes the reply of the state, and returns its index. */
static uint64_t describe_shard(struct poll *p, struct hf_reader *in)
{
    struct hf_splitter *s = p->s;
    struct survey *v = &p->survey;
    struct hf_configuration configuration;
    struct hf_consensus_status status;
    uint64_t index = hf_read_u64(in);

    hf_consensus_status(s->parts.consensus, &status);
    v->keys = hf_read_u64(in);
    v->databases = hf_read_u64(in);
    v->common_position = hf_read_u64(in);
    v->time_ms = (int64_t)hf_read_u64(in);
    if (hf_configuration_decode(hf_read_slice(in), &configuration) != 0)
        configuration.n = 0;
    for (uint32_t i = 0; i < configuration.n && v->n_members < HF_SHARD_NODES_MAX; i++) {
        add_member(p, &configuration.servers[i], &status);
        if (configuration.servers[i].id > v->id_max)
            v->id_max = configuration.servers[i].id;
    }
    (void)hf_parse_hex(hf_slice_str(status.incarnation), v->incarnation);
    v->leader = status.node_id;
    v->level = hf_state_level(s->parts.state);
    v->bytes = s->parts.copy_bytes(s->parts.data, &v->topics_bytes);
    v->writes = hf_counter_get(s->writes);
    v->reads = hf_counter_get(s->reads);
    v->free_bytes_min = s->parts.free_bytes_min(s->parts.data);
    return index;
}

/* The other settings may be secret. */
static void put_settings_of_map(const struct hf_splitter *s, struct hf_buf *out)
{
    struct hf_slice prefix = hf_slice_str(HF_SETTING_SHARD_PREFIX);
    struct hf_reader in = hf_reader(hf_state_settings(s->parts.state));

    while (!in.failed && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_is(name, HF_SETTING_SHARD_LOCK) ||
            (name.len > prefix.len && hf_slice_eq(hf_slice(name.ptr, prefix.len), prefix))) {
            hf_buf_put_slice(out, name);
            hf_buf_put_slice(out, value);
        }
    }
}

/* ---- asking the members -------------------------------------------------------------------------- */

static void end_poll(struct poll *p)
{
    struct hf_splitter *s = p->s;
    struct hf_buf settings = {0}, idle = {0}, topics = {0};

    if ((p->flags & SURVEY_MAP) && !s->is_stopped) {
        const struct hf_idle_node *node;

        put_settings_of_map(s, &settings);
        for (uint32_t i = 0; (node = hf_members_idle_at(s->parts.consensus, i)) != NULL; i++) {
            put_idle(&idle, node);
            hf_buf_put_u64(&topics, node->store_id);
            hf_buf_put_u64(&topics, node->topics_free_bytes);
        }
        p->survey.idle_topics = hf_buf_slice(&topics);
        p->survey.settings = hf_buf_slice(&settings);
        p->survey.idle = hf_buf_slice(&idle);
        p->survey.knows_all_idle = hf_members_knows_all_idle(s->parts.consensus);
    }
    p->req->reply.buf.len = 0;
    if (s->is_stopped)
        hf_reply_error(&p->req->reply, "TRYAGAIN the leader is stopping");
    else
        encode(&p->survey, &p->req->reply);
    hf_hook_finish(p->req);
    s->env->timer_stop(s->env, &p->timer);
    hf_list_remove(&s->polls, &p->in_polls);
    hf_buf_free(&settings);
    hf_buf_free(&idle);
    hf_buf_free(&topics);
    hf_free(p);
}

static void on_poll_timer(struct hf_timer *timer)
{
    end_poll(timer->data);
}

static void take_reply(struct poll *p, uint32_t i, struct hf_reader *in)
{
    struct survey_member m = p->survey.members[i];

    m.flags |= MEMBER_REPLIED | (hf_read_u8(in) & ~(unsigned)(MEMBER_SPARE | MEMBER_CONNECTED));
    if (p->lagging >> i & 1)
        m.flags &= ~(unsigned)MEMBER_CAUGHT_UP;
    m.free_bytes = (int64_t)hf_read_u64(in);
    m.copy_done = hf_read_u64(in);
    m.copy_bytes = hf_read_u64(in);
    hf_map_step_read_text(in, m.node.machine, sizeof m.node.machine);
    hf_map_step_read_text(in, m.node.zone, sizeof m.node.zone);
    m.reads = hf_reader_left(in) != 0 ? hf_read_u64(in) : 0; /* release 0.6.0 does not send it */
    if (!in->failed)
        p->survey.members[i] = m;
    p->awaited &= ~(1u << i);
    if (p->awaited == 0)
        p->s->env->timer_start(p->s->env, &p->timer, 0);
}

void survey_on_reply(struct hf_splitter *s, uint64_t member, struct hf_reader *in)
{
    uint64_t number = hf_read_u64(in);

    HF_LIST_EACH (struct poll, p, &s->polls, in_polls)
        for (uint32_t i = 0; p->number == number && i < p->survey.n_members; i++)
            if (p->survey.members[i].node.id == member)
                take_reply(p, i, in);
}

static bool is_named(struct hf_reader ids, uint64_t id)
{
    while (!ids.failed)
        if (hf_read_u64(&ids) == id)
            return true;
    return false;
}

static void ask_members(struct poll *p, uint64_t index, struct hf_reader ids)
{
    struct hf_splitter *s = p->s;

    for (uint32_t i = 0; i < p->survey.n_members; i++) {
        const struct survey_member *m = &p->survey.members[i];
        struct question q = {.number = p->number, .cleanup = p->flags & SURVEY_COMPACT ? cleanup_id(s) : 0};

        if (!(m->flags & MEMBER_CONNECTED) || m->level == 0 ||
            ((p->flags & SURVEY_COMMIT) && !is_named(ids, m->node.id)))
            continue;
        q.commit_index = p->flags & SURVEY_COMMIT ? index : 0;
        p->awaited |= 1u << i;
        if (!member_ask(s, m->node.id, &q))
            p->awaited &= ~(1u << i);
    }
    s->env->timer_start(s->env, &p->timer, p->awaited == 0 ? 0 : p->flags & SURVEY_COMMIT ? COMMIT_MS : REPLY_MS);
}

static bool on_read(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = hook->data;
    struct hf_reader in = hf_value_reader(hf_buf_slice(&req->reply.buf)), argument = hf_reader(req->args.at[1]);
    struct poll *p;

    if (in.failed)
        return false;
    if (s->term == 0 || hf_state_shard(s->parts.state) != hf_consensus_shard(s->parts.consensus)) {
        req->reply.buf.len = 0;
        hf_reply_error(&req->reply, "TRYAGAIN the shard is changing its leader");
        return false;
    }
    p = hf_calloc(1, sizeof *p);
    p->s = s;
    p->req = req;
    p->timer = (struct hf_timer){.data = p, .cb = on_poll_timer};
    p->number = ++s->last_question;
    p->flags = hf_read_u8(&argument);
    hf_list_append(&s->polls, &p->in_polls);
    ask_members(p, describe_shard(p, &in), argument);
    return true;
}

void survey_open(struct hf_splitter *s)
{
    s->hook = (struct hf_command_hook){.data = s,
                                       .command = hf_command_internal(hf_slice_str(HF_COMMAND_SURVEY)),
                                       .is_for_leader = true,
                                       .may_keep = true,
                                       .on_reply = on_read};
    hf_dispatcher_add_hook(s->parts.dispatcher, &s->hook);
    s->last_question = hf_prng_next(&s->prng); /* a member may still reply to the previous process */
    s->writes = hf_stats_counter(s->parts.stats, "propose_commands_total", NULL, "");
    s->must_vote = hf_stats_gauge(s->parts.stats, "probe_requires_vote", NULL,
                                  "1 if the last request for /readyz?voter would have failed on an idle node");
    s->reads = hf_stats_counter(s->parts.stats, "state_reads_total", NULL, "");
}

void survey_stop(struct hf_splitter *s)
{
    HF_LIST_EACH_SAFE (struct poll, p, &s->polls, in_polls)
        end_poll(p);
}
