/* sessions.c: with several shards, only shard 0 can renew a session. The client's node therefore reports the sessions
 * that HF.ONCE and SQL.PAGES use, in batches for which no client waits (R543). As with one shard, a session is renewed
 * at most once in an eighth of its time to live. */
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "coord/once.h"
#include "route/internal.h"
#include "sql/pages.h"
#include "value/read.h"

#define RECENT_MAX        HF_SESSIONS_MAX /* a collision only causes another renewal */
#define BATCH_MAX         4096u
#define PENDING_BYTES_MAX (4u << 20)
#define RETRY_MS          100u

struct recent {
    uint64_t hash;   /* of the session and the user */
    uint64_t due_ms; /* UINT64_MAX while it is pending */
};

struct used_sessions {
    struct hf_router *router;
    struct hf_buf pending; /* as the payload; it begins with the batch in flight */
    struct hf_call *call;
    struct hf_timer timer;
    uint64_t sent_ms;
    struct recent recent[RECENT_MAX];
};

static uint64_t hash_of(uint64_t session, struct hf_slice user)
{
    return hf_hash64(&session, sizeof session, hf_hash64(user.ptr, user.len, 0));
}

static uint64_t take_hash(struct hf_reader *in)
{
    uint64_t session = hf_read_u64(in);

    return hash_of(session, hf_read_slice(in));
}

static void on_reply(void *data, struct hf_dispatch_req *req)
{
    struct used_sessions *u = data;
    struct hf_env *env = u->router->parts.env;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));

    if (hf_take_array(&in) == 0) {
        env->timer_start(env, &u->timer, RETRY_MS);
        return;
    }
    for (struct hf_reader sent = hf_reader(req->args.at[1]); hf_reader_left(&sent) != 0;) {
        uint64_t hash = take_hash(&sent), ttl_ms = (uint64_t)hf_take_count(&in, HF_SESSION_TTL_MS_MAX);

        u->recent[hash % RECENT_MAX] = (struct recent){hash, u->sent_ms + (ttl_ms != 0 ? ttl_ms / 8 : RETRY_MS)};
    }
    hf_buf_consume(&u->pending, req->args.at[1].len);
    if (u->pending.len != 0)
        env->timer_start(env, &u->timer, 0);
}

static void send_batch(struct hf_timer *timer)
{
    struct used_sessions *u = timer->data;
    struct hf_env *env = u->router->parts.env;
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SESSIONS_USED), hf_buf_slice(&u->pending)};
    struct hf_reader in = hf_reader(words[1]);

    for (uint32_t n = 0; n < BATCH_MAX && hf_reader_left(&in) != 0; n++)
        (void)take_hash(&in);
    words[1].len -= hf_reader_left(&in);
    u->sent_ms = env->boot_ms(env);
    hf_lane_call(hf_lane_open(hf_mesh_dispatcher(u->router->parts.mesh, 0)), &u->call,
                 &(struct hf_call_spec){.words = {words, 2}, .cb = on_reply, .data = u});
}

static bool find_session(const struct hf_dispatch_req *req, uint64_t *session, struct hf_slice *user)
{
    struct hf_sql_pages_request request;

    *user = req->context.carrier.user;
    if (req->command->op == HF_OP_ONCE)
        return hf_arg_id(&req->args, 1, session);
    if (!(req->command->flags & HF_CMD_WRITE) || !hf_sql_is_pages(&req->args) ||
        hf_sql_pages_parse(&req->args, &request) != NULL)
        return false;
    if (req->user != NULL)
        *user = hf_rights_name(req->user);
    *session = request.session;
    return request.kind == HF_SQL_PAGES_COMMIT;
}

void route_sessions_note(struct hf_router *r, const struct hf_dispatch_req *req)
{
    struct hf_env *env = r->parts.env;
    struct used_sessions *u = r->sessions;
    uint64_t session, hash;
    struct recent *recent;
    struct hf_slice user;

    if (!find_session(req, &session, &user) || !route_has_shard(r, 0))
        return;
    if (u == NULL) {
        u = r->sessions = hf_calloc(1, sizeof *u);
        u->router = r;
        u->timer = (struct hf_timer){.data = u, .cb = send_batch};
    }
    hash = hash_of(session, user);
    recent = &u->recent[hash % RECENT_MAX];
    if ((recent->hash == hash && env->boot_ms(env) < recent->due_ms) || u->pending.len >= PENDING_BYTES_MAX)
        return;
    *recent = (struct recent){hash, UINT64_MAX};
    if (u->pending.len == 0)
        env->timer_start(env, &u->timer, 0);
    hf_buf_put_u64(&u->pending, session);
    hf_buf_put_slice(&u->pending, user);
}

void route_sessions_stop(struct hf_router *r)
{
    struct used_sessions *u = r->sessions;

    if (u == NULL)
        return;
    r->parts.env->timer_stop(r->parts.env, &u->timer);
    hf_call_cancel(&u->call);
    hf_buf_free(&u->pending);
    hf_free(u);
    r->sessions = NULL;
}
