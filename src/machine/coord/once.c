/* once.c: sessions (HF.SESSION) and exactly-once writes (HF.ONCE), following section 6.3 of the Raft dissertation.
 *
 * A session and the replies to its writes are replicated state, so a retried write finds the result of the first
 * attempt on any node and after any failover. All decisions are made during apply, by log time: a session expires at
 * the same log position on all nodes, and nothing is executed in it afterwards (R24). The client numbers its writes
 * from 1 and acknowledges received replies with ACK. Acknowledged replies are deleted, and their numbers are never
 * executed again. A write that is rejected before it is proposed (wrong arguments, no leader, a full disk) does not
 * consume its number, nor does one that is refused during apply (maxmemory in a script or a trigger).
 *
 * A write renews its session, but only if less than 7/8 of the time to live remains, which saves most writes that
 * work. With several shards only shard 0 can renew it, so the client's node reports the use (once.h). */
#include "coord/once.h"

#include "base/hash.h"
#include "command/args.h"
#include "command/carrier.h"
#include "command/debts.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "coord/coord.h"
#include "coord/lifetime.h"
#include "store/realm_grants.h"

#include <inttypes.h>

#define ERR_NO_SESSION "SESSIONEXPIRED there is no such session, or it has ended"

/* Returns true after writing an error. */
static bool is_foreign(struct hf_store *s, struct hf_slice user, const char *command, uint64_t id, struct hf_reply *out)
{
    struct hf_caller caller = hf_caller_open(s, user, command);
    bool may_use = hf_caller_may_use_session(&caller, id);

    hf_caller_close(&caller);
    if (!may_use)
        hf_reply_error(out, HF_ERR_FOREIGN_SESSION);
    return !may_use;
}

/* ---- HF.ONCE: the leader's part ------------------------------------------------------------------ */

/* NULL, or what is wrong with the words before the command. */
static const char *parse_once(const struct hf_args *args, struct hf_once *once, struct hf_args *command)
{
    uint32_t n = 3;

    if (!hf_arg_id(args, 1, &once->session))
        return "ERR the session is not an integer or out of range";
    if (!hf_arg_id(args, 2, &once->seq))
        return "ERR the sequence number is not an integer or out of range";
    once->lowest = 0;
    if (hf_arg_is(args, 3, "ACK")) {
        if (args->n < 5 || !hf_arg_id(args, 4, &once->lowest))
            return "ERR the number after ACK is not an integer or out of range";
        if (once->lowest > once->seq)
            return "ERR the number after ACK is above the sequence number";
        n = 5;
    }
    *command = (struct hf_args){.at = args->at + n, .n = args->n - n};
    return NULL;
}

/* Each word with its length before it (u64, little-endian), so that no two lists of words give the same bytes. A retry
 * through another node must come to the same sum: XXH3 is the same on all machines. */
static void hash_words(const struct hf_args *words, uint64_t hash[2])
{
    struct hf_hasher state;
    struct hf_hash128 h;

    hf_hasher_start(&state, 0);
    for (uint32_t i = 0; i < words->n; i++) {
        uint8_t length[8];

        hf_store_u64(length, words->at[i].len);
        hf_hasher_add(&state, length, sizeof(length));
        hf_hasher_add(&state, words->at[i].ptr, words->at[i].len);
    }
    h = hf_hasher_get128(&state);
    hash[0] = h.low64;
    hash[1] = h.high64;
}

static int plan_once(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_once once;
    struct hf_args command;
    const char *problem = parse_once(args, &once, &command);

    if (problem != NULL)
        return hf_plan_refuse(plan, problem);
    hash_words(&command, once.hash);
    hf_buf_put_u64(&plan->payload, once.session);
    hf_buf_put_u64(&plan->payload, once.seq);
    hf_buf_put_u64(&plan->payload, once.lowest);
    hf_buf_put_u64(&plan->payload, once.hash[0]);
    hf_buf_put_u64(&plan->payload, once.hash[1]);
    return hf_plan_nested(plan, &command, HF_NEST_WRAPPERS, "hf.once");
}

static void visit_once(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_once once;
    struct hf_args command;

    if (parse_once(args, &once, &command) == NULL && inside->on_command)
        (void)inside->on_command(inside->data, &command);
}

/* ---- HF.ONCE: every node's part ------------------------------------------------------------------ */

/* What the client has is forgotten, and the session goes on living. */
static void renew(struct hf_apply_ctx *cx, struct hf_session *session, uint64_t lowest)
{
    bool is_changed = false;

    if (lowest > session->lowest_seq) {
        session->lowest_seq = lowest;
        is_changed = true;
    }
    if (session->expires_at_ms - cx->now_ms < session->ttl_ms - session->ttl_ms / 8 &&
        !hf_stored_is_sharded(cx->store)) {
        session->expires_at_ms = hf_expiry_from_now(cx->now_ms, session->ttl_ms);
        is_changed = true;
    }
    /* There is always room for one that is there. */
    if (is_changed)
        (void)hf_store_session_put(cx->store, session);
}

static void repeat_reply(const struct hf_once *once, const struct hf_session_result *kept, struct hf_reply *out)
{
    if (kept->hash[0] != once->hash[0] || kept->hash[1] != once->hash[1])
        hf_reply_errorf(
            out, "ONCEMISMATCH nothing was executed: another command was sent as number %" PRIu64 " of this session",
            once->seq);
    else if (kept->is_dropped)
        hf_reply_errorf(out,
                        "ONCEDONE number %" PRIu64 " of this session was executed before; its reply was longer than %u "
                        "bytes and was not kept",
                        once->seq, HF_SESSION_RESULT_BYTES_MAX);
    else if (!out->discard)
        hf_buf_put(&out->buf, kept->reply.ptr, kept->reply.len);
}

/* The reply is kept on every node, so also where nobody waits for it. */
static void run_first(struct hf_apply_ctx *cx, const struct hf_once *once, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_reply own = {0};
    struct hf_reply *reply = out->discard ? &own : out;
    struct hf_claim *claim = out->claim;
    size_t start = reply->buf.len;

    cx->is_refused = false;
    out->claim = NULL;
    hf_apply_nested(cx, in, reply);
    out->claim = claim;
    if (!in->failed && (!cx->is_refused || hf_store_level(cx->store) < HF_LEVEL_ATOMIC)) {
        struct hf_session_result result = {
            .seq = once->seq,
            .hash = {once->hash[0], once->hash[1]},
            .reply = hf_slice(reply->buf.data + start, reply->buf.len - start),
        };

        hf_store_session_keep(cx->store, once->session, &result);
    }
    hf_reply_free(&own);
}

bool hf_once_is_first(struct hf_apply_ctx *cx, const struct hf_once *once, struct hf_slice user, struct hf_reply *out)
{
    struct hf_session_result kept;
    struct hf_session session;

    if (!hf_store_session_get(cx->store, once->session, &session)) {
        if (!hf_common_awaits(cx, once->session, out))
            hf_reply_error(out,
                           ERR_NO_SESSION ": nothing was executed now; the outcome of earlier attempts is unknown");
        return false;
    }
    if (is_foreign(cx->store, user, "hf.once", once->session, out))
        return false;
    renew(cx, &session, once->lowest);
    if (once->seq < session.lowest_seq) {
        hf_reply_errorf(out,
                        "ONCEGONE nothing was executed: the replies below number %" PRIu64
                        " of this session were acknowledged and deleted",
                        session.lowest_seq);
    } else if (hf_store_session_result(cx->store, once->session, once->seq, &kept)) {
        repeat_reply(once, &kept, out);
        hf_debts_repeat_once(cx, once->session, once->seq);
    } else if (!hf_store_session_has_room(cx->store, once->session)) {
        hf_reply_error(
            out,
            "ONCEFULL nothing was executed: there is no room for another reply; acknowledge earlier ones with ACK");
    } else {
        return true;
    }
    return false;
}

static void apply_once(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_once once;
    struct hf_reader command;

    once.session = hf_read_u64(in);
    once.seq = hf_read_u64(in);
    once.lowest = hf_read_u64(in);
    once.hash[0] = hf_read_u64(in);
    once.hash[1] = hf_read_u64(in);
    command = *in;
    hf_skip_nested(in);
    if (once.seq == 0 || once.lowest > once.seq)
        in->failed = true;
    if (!hf_reader_done(in) || !hf_once_is_first(cx, &once, cx->user, out))
        return;
    run_first(cx, &once, &command, out);
    hf_debts_keep_once(cx, once.session, once.seq);
    in->failed = command.failed;
}

/* ---- HF.SESSION ---------------------------------------------------------------------------------- */

static int plan_open(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t ttl_ms = HF_SESSION_TTL_MS_DEFAULT;

    if (args->n > 3)
        return hf_plan_refuse_arity(plan);
    if (args->n == 3) {
        int rc = hf_plan_ttl(plan, args, 2, HF_SESSION_TTL_MS_MIN, HF_SESSION_TTL_MS_MAX, &ttl_ms);

        if (rc != 0)
            return rc;
    }
    hf_plan_put_int64(plan, ttl_ms);
    return 0;
}

static void apply_open(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_session session = {.id = cx->revision, .ttl_ms = hf_payload_int64(in)};
    uint32_t n_max = hf_stored_is_sharded(cx->store) ? HF_COMMON_SESSIONS_MAX : HF_SESSIONS_MAX;
    uint32_t n = hf_store_session_count(cx->store);
    bool is_tenant = hf_store_entered(cx->store) != 0;

    if (session.ttl_ms < HF_SESSION_TTL_MS_MIN || session.ttl_ms > HF_SESSION_TTL_MS_MAX)
        in->failed = true;
    if (!hf_reader_done(in) || (cx->user.len != 0 && hf_common_refuses(cx, true, out)) ||
        coord_tenant_has_all(cx->store, HF_COUNT_SESSIONS, n, out))
        return;
    session.expires_at_ms = hf_expiry_from_now(cx->now_ms, session.ttl_ms);
    session.lowest_seq = 1;
    if ((!is_tenant && n >= n_max) || !hf_store_session_put(cx->store, &session)) {
        if (is_tenant)
            hf_reply_errorf(out, COORD_ERR_TENANTS_FULL, HF_REALMS_GRANTS_MAX, "sessions");
        else
            hf_reply_errorf(out, "ERR there are %u sessions: close some, or wait until some expire", n_max);
        return;
    }
    hf_owner_put(cx, session.id, cx->user);
    hf_reply_int(out, (int64_t)session.id);
}

static int64_t restart(struct hf_store *s, uint64_t id, int64_t now_ms)
{
    struct hf_session session;

    if (!hf_store_session_get(s, id, &session))
        return 0;
    session.expires_at_ms = hf_expiry_from_now(now_ms, session.ttl_ms);
    (void)hf_store_session_put(s, &session); /* replacing cannot fail */
    return session.ttl_ms;
}

static bool visit_session(void *list, const struct hf_session *session)
{
    /* The sessions of nodes have the highest ids and are not listed. */
    return session->id < HF_SESSION_OF_NODES && coord_list_add(list, session->id, session->expires_at_ms);
}

static void list_sessions(struct hf_store *s, uint64_t from, struct coord_list *list)
{
    hf_store_session_visit(s, from, visit_session, list);
}

/* A write of HF.SESSION names its user, even `default`, unless it was planned below HF_LEVEL_OWNERS (R422). */
static bool refuses(struct hf_apply_ctx *cx, uint64_t id, bool ends, struct hf_reply *out)
{
    return cx->user.len != 0 &&
           is_foreign(cx->store, cx->user, ends ? "hf.session|close" : "hf.session|keepalive", id, out);
}

static const struct coord_kind sessions = {.err_ended = ERR_NO_SESSION,
                                           .restart = restart,
                                           .end = hf_store_session_close,
                                           .list = list_sessions,
                                           .list_command = "hf.session|list",
                                           .is_listed = hf_caller_may_use_session,
                                           .refuses = refuses};

static void apply_keepalive(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    coord_apply_keepalive(&sessions, cx, in, out);
}

static uint32_t count_uses(struct hf_reader *in)
{
    uint32_t n = 0;

    for (; hf_reader_left(in) != 0 && !in->failed; n++) {
        (void)hf_read_u64(in);
        (void)hf_read_slice(in);
    }
    return n;
}

static int plan_used(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_reader in = hf_reader(args->at[1]);

    if (count_uses(&in) == 0 || in.failed)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

static void apply_used(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_reply none = {.discard = true};
    struct hf_reader uses = *in;
    uint32_t n = count_uses(in);

    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out))
        return;
    hf_reply_array(out, n);
    while (n-- != 0) {
        uint64_t id = hf_read_u64(&uses);
        bool is_refused = is_foreign(cx->store, hf_read_slice(&uses), "hf.once", id, &none);

        hf_reply_int(out, is_refused ? 0 : restart(cx->store, id, cx->now_ms));
    }
}

static void apply_close(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    coord_apply_end(&sessions, cx, in, out);
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    coord_read_list(&sessions, cx, args, out);
}

static void read_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_session session;
    uint64_t id;

    if (!hf_arg_id(args, 2, &id)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (!hf_store_session_get(cx->store, id, &session) || hf_read_is_due(cx, session.expires_at_ms)) {
        hf_reply_null(out);
        return;
    }
    if (is_foreign(cx->store, cx->user, "hf.session|info", id, out))
        return;
    coord_begin_info(cx, (struct coord_lifetime){id, session.ttl_ms, session.expires_at_ms}, 2, out);
    hf_reply_bulk_str(out, "lowest-seq");
    hf_reply_int(out, (int64_t)session.lowest_seq);
    hf_reply_bulk_str(out, "results");
    hf_reply_int(out, session.n_results);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

/* None of them inside another command: the id of a session is a revision, which a transaction has once, and a session
 * must be there when what runs in it is done. */
static const struct hf_command session_subcommands[] = {
    {
        .name = "hf.session|open",
        .categories = HF_CATEGORY_CONNECTION,
        .op = HF_OP_SESSION_OPEN,
        .level = HF_LEVEL_SESSIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST | HF_CMD_NO_MULTI | HF_CMD_COMMON,
        .plan = plan_open,
        .apply = apply_open,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Opens a session for HF.ONCE and returns its id. It ends after ttl-ms without use (1 second "
                           "to 30 days; default 1 hour).",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "[ttl-ms:integer]"},
    },
    {
        .name = "hf.session|keepalive",
        .categories = HF_CATEGORY_CONNECTION,
        .op = HF_OP_SESSION_KEEPALIVE,
        .level = HF_LEVEL_SESSIONS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_NO_MULTI | HF_CMD_COMMON,
        .plan = coord_plan_id,
        .apply = apply_keepalive,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Restarts the time to live of a session and returns it in milliseconds. Returns a "
                           "SESSIONEXPIRED error if it has ended.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "session:integer"},
    },
    {
        .name = "hf.session|close",
        .categories = HF_CATEGORY_CONNECTION,
        .op = HF_OP_SESSION_CLOSE,
        .level = HF_LEVEL_SESSIONS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_NO_MULTI | HF_CMD_COMMON,
        .plan = coord_plan_id,
        .apply = apply_close,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Ends a session and deletes its stored replies. Returns 1, or 0 if it had already ended.",
                .since = "0.1.0",
                .complexity = "O(N) for N replies kept",
                .args = "session:integer"},
    },
    {
        .name = "hf.session|info",
        .categories = HF_CATEGORY_CONNECTION,
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_FAST | HF_CMD_COMMON | HF_CMD_EVERY_SHARD,
        .read = read_info,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map that describes a session (id, ttl-ms, remaining-ms, lowest-seq, results), or "
                           "nil if it has ended.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "session:integer"},
    },
    {
        .name = "hf.session|list",
        .categories = HF_CATEGORY_CONNECTION,
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_COMMON,
        .read = read_list,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Returns up to count ids of sessions (default 1000) in ascending order, starting from an id.",
                .since = "0.1.0",
                .complexity = "O(N) for N ids returned",
                .args = "[FROM session:integer] [COUNT count:integer]"},
    },
    HF_ROW_HELP("hf.session", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_once[] = {
    {
        .name = "hf.session",
        .arity = -2,
        .subcommands = session_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Manages the sessions that HF.ONCE uses.",
                .since = "0.1.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {
        .name = "hf.once",
        .op = HF_OP_ONCE,
        .level = HF_LEVEL_SESSIONS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_WRAPS | HF_CMD_NO_MULTI,
        .plan = plan_once,
        .apply = apply_once,
        .visit = visit_once,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Executes a write as number seq of a session. If that number was executed before, returns "
                           "the earlier reply instead. ACK allows the replies below lowest to be deleted.",
                .since = "0.1.0",
                .complexity = "O(1) and that of the command",
                .args = "session:integer seq:integer [ACK lowest:integer] command:string..."},
    },
    {.name = NULL},
};

const struct hf_command hf_commands_internal_once[] = {
    {.name = HF_COMMAND_SESSIONS_USED,
     .op = HF_OP_SESSIONS_USED,
     .level = HF_LEVEL_RELAY,
     .arity = 2,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI,
     .plan = plan_used,
     .apply = apply_used},
    {.name = NULL},
};
