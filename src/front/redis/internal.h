/* internal.h: the structures shared by the files of this folder.
 *
 * net.c         ports, the tick, and hf_local_ops for LOCAL commands
 * conn.c        one connection: admission of commands, back-pressure, output, closing
 * wire.c        its codec, which parses and encodes on an I/O thread or inline (wire.h)
 * message.c     large messages that subscribers share
 * request.c     commands in flight: their memory, and the order of replies
 * multi.c       MULTI, EXEC, DISCARD, WATCH and UNWATCH
 * session.c     connections inside the process, without RESP (session.h)
 * login.c       news queries, and connections whose user has changed
 * taken.c       elements removed for a client that may not receive the reply
 * leader.c      redirects clients of the cluster port, and publishes Sentinel events
 * leaderless.c  closes the connections that need a leader when this node has none
 * sync.c        sends an RDB file in reply to SYNC
 * monitor.c     MONITOR
 * slowlog.c     the slow log
 * oversize.c    logs commands refused for their size
 *
 * In each loop turn, on_message submits commands, and replies from the routes are moved to the output block of their
 * connection as far as their order allows. One task then visits the marked connections to write, resume
 * reading or close. Those that exceed its stint are postponed, and their owners take turns. Connections are closed only
 * by that task, by the stream itself and by hf_net_close; a command can cause the latter, which sets is_closing. A
 * connection is freed only in or after its stream's on_close, so no other code has to expect it to disappear. */
#ifndef HF_REDIS_INTERNAL_H
#define HF_REDIS_INTERNAL_H

#include "acl/tenants.h"
#include "command/local_ops.h"
#include "command/metrics.h"
#include "notify/notify.h"
#include "redis/net.h"
#include "redis/wire.h"

/* Limit on the copies of arguments that one connection has in flight. A single command may be larger. */
#define HF_NET_IN_FLIGHT_BYTES (16u << 20)
/* So little input or output is counted in maxmemory-clients only once a second. */
#define HF_NET_UNCOUNTED_BYTES 4096u
/* Commands that a connection may have in flight before the size of its replies is known. After a smaller reply, the
 * expected size falls by 1/HF_NET_ANSWER_DECAY of the difference. */
#define HF_NET_FIRST_COMMANDS 16u
#define HF_NET_ANSWER_DECAY   8u

/* Limits before authentication. As in Redis, the words per command and bytes per word suffice for HELLO with all
 * options. Reading pauses above the limit on unread output. */
#define HF_NET_STRANGER_WORDS        10u
#define HF_NET_STRANGER_WORD_BYTES   (16u << 10)
#define HF_NET_STRANGER_OUTPUT_BYTES (16u << 10)
/* A client that has shut down its sending side still receives its replies, unless it reads nothing for this long. */
#define HF_NET_LAST_ANSWERS_MS 60000u
/* A client that has stopped sending has probably gone, so an SQL query of it is interrupted after this time. */
#define HF_NET_LAST_QUERY_MS 1000u
/* Time for the client's host to acknowledge a reply that contains removed elements (taken.c). */
#define HF_NET_CONFIRMED_MS 10000u
/* A client is closed if it pauses this long inside a command that was refused for its size, or if a refused line
 * continues for this long, because it is evidently not sending a command. */
#define HF_NET_SKIP_MS 5000u
/* Clients that speak another protocol are logged at most once in this interval. */
#define HF_NET_FOREIGN_LOG_MS 60000u

/* A transaction has at most HF_TXN_COMMANDS_MAX commands, whose words total at most this many bytes; a single
 * command may be larger. All its words, including those of WATCH, also count against limits.args_max and
 * query_bytes_max like the words of one command. */
#define HF_NET_MULTI_BYTES_MAX (64u << 20)
/* Keys that a connection may watch. */
#define HF_NET_WATCH_KEYS_MAX  4096u
#define HF_NET_WATCH_BYTES_MAX (4u << 20)

/* Freed requests of this size, which fits the words of most commands, are kept for reuse. Larger ones are allocated
 * individually. */
#define HF_NET_REQUEST_BYTES (sizeof(struct hf_net_request) + 256)
#ifdef __SANITIZE_ADDRESS__
#define HF_NET_FREE_REQUESTS_MAX 0u /* reuse would hide errors from the sanitizer */
#else
#define HF_NET_FREE_REQUESTS_MAX 4096u
#endif

/* Replies are encoded in parts of this size, each after the kernel has accepted the previous one, so that a long
 * reply neither blocks the loop nor is in memory twice. */
#define HF_NET_PART_BYTES   (256u << 10)
#define HF_NET_PARTS_A_TURN 4u /* parts per loop turn; the next turn may be a millisecond away */

#define HF_NET_OVERSIZE_KINDS 17u

/* The watched keys and queued commands of a transaction (multi.c). */
struct hf_net_txn;

/* A push message of at least this size is not copied for each subscriber (message.c). */
#define HF_NET_SHARED_BYTES_MIN (16u << 10)
/* Its parts are shorter than those of replies, because each subscriber needs a copy of one. */
#define HF_NET_SHARED_PART_BYTES (60u << 10)
/* The streams of evicted clients keep their output until the next loop turn. Above this total, parts wait for that. */
#define HF_NET_EVICTED_BYTES_MAX (1u << 20)
struct hf_net_share;

/* A command whose reply has not been written yet. The same block continues with the words of the command and, unless
 * they are stored elsewhere, their bytes. */
struct hf_net_request {
    struct hf_dispatch_req req; /* must be first: the route frees the block if the client disconnects */
    struct hf_net_conn *conn;
    struct hf_net_request *next, *next_parked;
    struct hf_net_txn *txn;              /* EXEC: owns the bytes of the words; otherwise NULL */
    uint8_t *input;                      /* a large command: the owned input buffer with its words; else NULL */
    struct hf_net_share *share;          /* a large push message, in place of req.reply; else NULL */
    size_t bytes, input_bytes;           /* of the block, and of that input */
    size_t in_flight_bytes;              /* the block and the memory that it owns */
    int protocol;                        /* in effect when the command was read */
    uint32_t watch_era;                  /* WATCH: the connection's era when it was read; otherwise 0 */
    struct hf_notify_reading *reading;   /* the keys on which the reply depends; NULL if they are not tracked */
    size_t reply_at, reply_left;         /* bytes of the reply that the codec may encode, and may not encode yet */
    uint64_t awaited_change;             /* see hf_notify_is_confirmed */
    struct hf_verifiers_wait *verifiers; /* the reply waits for them; usually NULL */
    bool is_done;                        /* req.reply is complete and waits for the earlier replies */
    bool is_parked;                      /* the route has answered, but queued deliveries come first */
    bool is_finishing;                   /* except that the LOCAL commands of EXEC are running */
    bool is_muted;
    bool wants_index;
    bool is_own;         /* submitted by the node, not by the client */
    bool is_for_shard_0; /* whatever its slot is */
    struct hf_buf spare; /* the memory of an earlier reply; must be last, because it survives the reuse of the block */
};

struct hf_net_conn {
    struct hf_client client;
    struct hf_login login;
    struct hf_account account;
    struct hf_net *net;
    struct hf_stream *stream;
    struct hf_net_session *session;     /* NULL: the client speaks RESP */
    struct hf_route *route;             /* NULL until the first command that needs it */
    struct hf_net_block *in;            /* commands that have not run yet; usually NULL */
    struct hf_net_block *out;           /* to be sent to the codec in this turn; may be NULL or empty */
    struct hf_resp_limits codec_limits; /* as last sent to the codec */
    struct hf_net_request *head, *tail;
    struct hf_net_request *last_push;            /* NULL, or a request up to which all are done */
    struct hf_net_request *parked, *last_parked; /* they count as in flight */
    uint32_t in_flight;                          /* requests submitted to the route and not yet answered */
    size_t in_flight_bytes;                      /* their blocks */
    uint64_t answer_bytes;                       /* expected size of a reply, based on recent ones */
    size_t held_bytes;                           /* replies that are not yet encoded, and their blocks */
    size_t shared_bytes;        /* the part of held_bytes that counts in the account of another subscriber */
    size_t converted_bytes;     /* kept by the owner of the session */
    struct hf_net_txn *txn;     /* NULL: not in MULTI, and nothing watched */
    struct hf_net_taken *taken; /* newest first */
    struct hf_net_sync *sync;   /* the reply to SYNC is under way; no further command runs */
    struct hf_notify_conn notify;
    uint32_t watch_era;           /* incremented when the watched keys are discarded; never 0 */
    uint64_t active_ms;           /* last time bytes were received or sent */
    bool needs_leader;            /* its latest data command needed a leader */
    bool uses_other_shards;       /* a command has been routed to one */
    bool is_stopped;              /* reading is paused by back-pressure */
    bool waits_for_empty;         /* the first command in `in` waits for all earlier replies */
    bool waits_for_exec;          /* an EXEC in flight has LOCAL commands, which must run before any later one */
    bool is_over_limit;           /* has too much unread output and will be closed */
    bool has_ended;               /* the client has shut down its sending side, but may still read */
    bool is_skipping, skips_line; /* the parser's state after the last block */
    bool is_input_ignored;        /* HF_NET_OUTPUT_IGNORE has been sent */
    bool is_paced;                /* see hf_net_session_config */
    bool is_urgent;               /* see hf_net_session_set_urgent */
    bool is_redirected, is_held;  /* see drain.c */
    bool has_sql_writer;          /* its last SQL.RUN has left a write transaction open */
    bool must_check_channels;     /* see hf_net_login_check_channels */
    bool is_taking;               /* the commands of `in` are running */
    bool is_yielding;             /* its next command waits for its turn in net->postponed */
    bool is_closing;
    bool is_dirty;             /* in net->dirty or net->postponed */
    bool is_gone;              /* its stream has closed, and it remains until its subscriptions have ended */
    bool is_monitor;           /* it counts in net->n_monitors */
    uint64_t refused_ms;       /* when the command that is being skipped was refused */
    uint64_t lasting_since_ms; /* since when unread output exceeds output_lasting_bytes; 0 = it does not */
    uint64_t progress;         /* commands run plus bytes sent; see HF_NET_LAST_ANSWERS_MS */
    uint64_t progress_ms;      /* when that last changed */
    struct hf_list_node in_conns, in_dirty;
    struct hf_fair_node in_postponed;
    uint64_t owner; /* with in_postponed */
};

struct hf_net_local_data {
    const struct hf_local_ops *node;
    struct hf_net *net;
};

struct hf_net_slowlog {
    int64_t slower_than_us; /* negative: the slow log is off */
    uint32_t n_max, n;
    uint64_t next_id;
    struct hf_list entries; /* newest first */
    struct hf_tally realms; /* their numbers of entries */
};

struct hf_net {
    struct hf_env *env;
    struct hf_net_config config;
    struct hf_dispatcher *dispatcher;
    struct hf_router *router;
    struct hf_local_ops ops; /* the node's functions, plus those about connections */
    struct hf_net_local_data ops_data;
    struct hf_resp_limits lowered_limits;
    struct hf_stats *stats;
    struct hf_clients *clients;
    struct hf_task task;
    uint64_t task_ms; /* when it last ran */
    struct hf_timer tick, next_turn;
    struct hf_list conns; /* all that are not closing */
    uint32_t n_monitors;
    struct hf_list dirty;
    struct hf_fair_queue postponed; /* marked connections for later loop turns */
    uint64_t local_ns;              /* the time of LOCAL commands since next_turn has fired */
    uint32_t n_dirty, n_parts;
    uint32_t n_streams; /* connections whose stream has not closed yet */
    uint64_t commands_at_tick;
    struct hf_net_message *last_message; /* NULL after its last subscriber has it */
    size_t evicted_bytes;                /* see HF_NET_EVICTED_BYTES_MAX */
    struct hf_net_request *free_requests;
    uint32_t n_free_requests;
    struct hf_command_stats *command_stats;   /* by command id, looked up at first use */
    const struct hf_command *exec, *versions; /* the rows that EXEC and WATCH become */
    const struct hf_command *sync, *info;
    struct hf_net_sync *syncs; /* also those whose client has left */
    bool is_closing;
    void (*done)(void *data);
    void *done_data;
    struct hf_counter *input_bytes, *output_bytes, *commands, *errors, *protocol_errors, *foreign;
    uint64_t tls_logged_ms; /* when TLS on a plain port was last logged; 0 = never */
    struct hf_net_oversize {
        uint64_t logged_ms, n_unlogged;
    } oversize[HF_NET_OVERSIZE_KINDS];
    uint64_t foreign_logged_ms, foreign_logged; /* when other protocols were last logged, and `foreign` then */
    struct hf_error_stats error_words;
    bool have_rights_changed;
    enum hf_drain drain;
    uint64_t redirected_until_ms;
    struct hf_net_slowlog slowlog;
    struct hf_notify *notify;
    const struct hf_cluster_view *cluster; /* NULL unless there are several shards */
    struct {
        bool is_stale;     /* the next two members must be recomputed */
        bool is_here;      /* this node serves the clients of the cluster port */
        char address[256]; /* otherwise they are redirected here; "" = no node is known */
        uint64_t looked_ms;
        uint64_t lost_ms;     /* when this node lost its leader; 0 = it has one */
        uint64_t isolated_ms; /* likewise, but 0 while the node serves only other shards */
        uint32_t n_closed;    /* connections closed for that reason and not logged yet */
        struct hf_timer timer;
    } leader;
    struct hf_gauge *commands_per_second;
};

/* net.c */
struct hf_command_stats *hf_net_command_stats(struct hf_net *net, const struct hf_command *command);
void hf_net_stream_gone(struct hf_net *net);

/* conn.c */
/* `session` is NULL for a client that speaks RESP. Without has_realms, it stays in the root. */
struct hf_net_conn *hf_net_conn_accept(struct hf_net *net, struct hf_stream *s, struct hf_net_session *session,
                                       bool has_realms);
/* Runs a command of a session. Returns false if it must be presented again when reading is resumed. */
bool hf_net_conn_take(struct hf_net_conn *c, const struct hf_args *args);
/* For sessions. The codec counts the output of other connections, and hf_net_conn_update_totals fetches that count. */
void hf_net_conn_count_output(struct hf_net_conn *c, size_t bytes);
void hf_net_conn_update_totals(struct hf_net_conn *c);
/* Counts a reply in the byte-rate of a user for which hf_login_is_limited is true. */
void hf_net_conn_count_reply(struct hf_net_conn *c, const struct hf_command *command, const struct hf_reply *reply);
/* Queues a copy of these bytes, to be sent unchanged. */
void hf_net_conn_put_raw(struct hf_net_conn *c, struct hf_slice bytes);
void hf_net_conn_close(struct hf_net_conn *c, bool flush);
/* Schedules hf_net_conn_attend for the end of this loop turn. */
void hf_net_conn_mark(struct hf_net_conn *c);
/* Schedules it for a later loop turn, in the turn of its tenant or user. */
void hf_net_conn_postpone(struct hf_net_conn *c);
/* Passes c->out to the codec. */
void hf_net_conn_write(struct hf_net_conn *c);
/* Called once a second. Closes the connection if it has exceeded a time limit. */
void hf_net_conn_tick(struct hf_net_conn *c, uint64_t now_ms);
/* Writes output, resumes reading or closes the connection, as necessary. */
void hf_net_conn_attend(struct hf_net_conn *c, struct hf_stint *stint);
/* Bytes of input that have not become commands yet. */
size_t hf_net_conn_input_bytes(const struct hf_net_conn *c);
/* The limit on hf_net_conn_unread. */
uint64_t hf_net_conn_output_max(const struct hf_net_conn *c);
/* Bytes of output that the client has not read yet, in all buffers of this process. */
size_t hf_net_conn_unread(const struct hf_net_conn *c);
/* The part of them that is in c->out. */
static inline size_t hf_net_conn_unsent(const struct hf_net_conn *c)
{
    return c->out != NULL ? c->out->message.bytes : 0;
}

/* Runs a LOCAL command immediately; `reply` may remain empty. */
enum hf_outcome hf_net_conn_run_local(struct hf_net_conn *c, const struct hf_command *command,
                                      const struct hf_args *args, struct hf_reply *reply);
/* Returns the connection's route, which is opened on first use. */
struct hf_route *hf_net_conn_route(struct hf_net_conn *c);

/* drain.c */
/* Call for the reply to each command with HF_CMD_SQL. */
void hf_net_drain_note_sql(struct hf_net_conn *c, const struct hf_dispatch_req *req);
/* Call for each command during a drain. Returns true if it must not start. */
bool hf_net_drain_holds(struct hf_net_conn *c, const struct hf_command *command, bool is_sent_away);

/* leader.c */
void hf_net_leader_open(struct hf_net *net);
/* Replaces the reply with the redirection to the shard that owns the slot. */
void hf_net_send_to_owner(struct hf_net *net, uint32_t slot, struct hf_reply *out);
/* Notifies Sentinel clients if the leader has changed. */
void hf_net_leader_look(struct hf_net *net);
/* Reports whether this command on the cluster port must currently be redirected to another node. */
bool hf_net_is_sent_away(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args);
/* Writes the error for such a command. */
void hf_net_send_away(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      struct hf_reply *out);

/* leaderless.c */
/* A command of the client has been submitted. */
void hf_net_leaderless_note(struct hf_net_conn *c, const struct hf_dispatch_req *req);
/* A command of this client has ended. */
void hf_net_leaderless_reply(struct hf_net_conn *c, const struct hf_dispatch_req *req);
void hf_net_leaderless_tick(struct hf_net *net, uint64_t now_ms);

/* monitor.c */
/* Adds the connection to net->monitors or removes it, according to client.is_monitor. */
void hf_net_monitor_update(struct hf_net_conn *c);
bool hf_net_monitor_is_allowed(const struct hf_net_conn *c);
/* Sends a command of this client to net->monitors. */
void hf_net_monitor_report(struct hf_net_conn *c, unsigned database, const struct hf_command *command,
                           const struct hf_args *args);

/* message.c */
/* Returns the connection's share of a message with these bytes. Its length must be added to c->held_bytes. */
struct hf_net_share *hf_net_share_open(struct hf_net_conn *c, struct hf_slice flat);
/* Appends the next part of the message to c->out. Returns false if more parts follow. */
bool hf_net_share_put(struct hf_net_share *share, int protocol, size_t bytes_max);
void hf_net_share_close(struct hf_net_share *share);

/* oversize.c */
/* Called for each error reply. Logs it if it is a refusal for size. */
void hf_net_oversize_note(struct hf_net_conn *c, struct hf_slice text);

/* taken.c */
/* The reply to a request with req.taken has been encoded. */
void hf_net_taken_note(struct hf_net_request *request);
/* Checks whether the client's host has acknowledged these replies. */
void hf_net_taken_look(struct hf_net_conn *c);
/* Settles the remaining replies as delivered or lost. */
void hf_net_taken_end(struct hf_net_conn *c, bool has_arrived);

/* slowlog.c */
/* Rereads the settings of the slow log. */
void hf_net_slowlog_look(struct hf_net *net);
/* Records a completed command if it was slow. */
void hf_net_slowlog_note(struct hf_net_conn *c, const struct hf_args *words, uint64_t duration_us);
/* Likewise for the first unanswered request of a client that leaves, if it is SQL. */
void hf_net_slowlog_note_abandoned(struct hf_net_conn *c);
void hf_net_slowlog_visit(struct hf_net *net, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg);
void hf_net_slowlog_clear(struct hf_net *net);

/* statements.c: for SQL.RUN, returns true and the words with its statements in place of the pipeline. The caller frees
 * out->at. */
bool hf_net_show_statements(const struct hf_args *args, struct hf_args *out);

/* sync.c */
/* Runs SYNC, when all earlier replies are encoded. Sets c->sync, or writes an error. */
void hf_net_sync_start(struct hf_net_conn *c, struct hf_reply *error);
/* With c->sync: after output was written, once a second, and when the connection closes. */
void hf_net_sync_attend(struct hf_net_conn *c);
void hf_net_sync_tick(struct hf_net_conn *c);
void hf_net_sync_leave(struct hf_net_conn *c);
/* After all connections were closed. */
void hf_net_syncs_close(struct hf_net *net);

/* session.c */
/* Moves a reply to the owner of the session, unless it is empty or a push message. */
void hf_net_session_deliver(struct hf_net_session *s, struct hf_buf *flat, enum hf_outcome outcome);

/* request.c */
/* Allocates a request with room for n_words words and n_bytes bytes. The caller fills in the words (req.args.at). */
struct hf_net_request *hf_net_request_new(struct hf_net_conn *c, const struct hf_command *command, uint32_t n_words,
                                          size_t n_bytes);
/* Allocates a request with a copy of these words and the client's context. Large words in c->in are not copied; the
 * request takes over their buffer instead. */
struct hf_net_request *hf_net_request_copy(struct hf_net_conn *c, const struct hf_command *command,
                                           const struct hf_args *args);
/* A database number as text, in static storage. */
struct hf_slice hf_net_database_word(unsigned database);
/* The user name that the log must record for this command; empty if there is none. Only scripts and commands that
 * may contain scripts need it. */
struct hf_slice hf_net_carried_user(const struct hf_net_conn *c, const struct hf_command *command);
/* Submits the request to the route. Its reply is sent in request order. */
void hf_net_request_submit(struct hf_net_conn *c, struct hf_net_request *request, bool is_muted);
/* Queues a reply that is already complete, after those of all earlier requests. Takes the memory of `reply`. */
void hf_net_request_answer(struct hf_net_conn *c, struct hf_reply *reply, enum hf_outcome outcome, bool is_muted);
/* Queues a copy of a push message, ahead of the first request whose reply has not arrived. */
void hf_net_request_push(struct hf_net_conn *c, struct hf_slice flat);
/* Continues with the parked replies. It may close the connection. */
void hf_net_requests_resume(struct hf_net_conn *c, struct hf_stint *stint);
/* Reports whether the connection may receive output that it has not requested. */
static inline bool hf_net_is_notified(const struct hf_net_conn *c)
{
    return c->notify.tracker != NULL || c->notify.n_subscriptions != 0 || c->is_monitor;
}
/* Reports whether the first reply can be sent. */
static inline bool hf_net_has_answer(const struct hf_net_conn *c)
{
    return c->head != NULL && c->head->is_done && !c->head->is_finishing && c->head->verifiers == NULL &&
           (c->head->awaited_change == 0 || hf_notify_is_confirmed(c->notify.nt, c->head->awaited_change));
}
/* The size of the parts of that reply. */
static inline size_t hf_net_part_bytes(const struct hf_net_conn *c)
{
    return c->head->share != NULL ? HF_NET_SHARED_PART_BYTES : HF_NET_PART_BYTES;
}
/* Moves the replies that can be sent to c->out, up to the limit of one part; with is_all, without that limit. */
void hf_net_requests_encode(struct hf_net_conn *c, bool is_all);
/* Frees the push messages of a connection that is about to be closed. May be called from any callback. */
void hf_net_requests_shed(struct hf_net_conn *c);
/* Discards all requests and closes the route, which frees those in flight. */
void hf_net_requests_drop(struct hf_net_conn *c);
void hf_net_requests_free_spare(struct hf_net *net);

/* login.c */
void hf_net_login_open(struct hf_net *net);
/* Submits the news query for which hf_login_must_wait has asked. */
void hf_net_login_ask_leader(struct hf_net_conn *c);
/* Calls hf_login_enter. If that refuses the connection, replaces the reply with the error and returns true. */
bool hf_net_login_is_excess(struct hf_net_conn *c, const struct hf_command *command, struct hf_reply *reply);
void hf_net_login_on_excess(struct hf_login *l);
enum hf_client_use hf_net_login_use_of(struct hf_login *l);
void hf_net_login_on_realm_change(struct hf_login *l);
void hf_net_login_on_realm_end(struct hf_login *l);
/* Returns the request that INFO becomes in a realm. */
struct hf_net_request *hf_net_login_info(struct hf_net_conn *c, const struct hf_args *args);
/* Appends the client's address for MONITOR and the slow log. In a realm, "TENANT@" precedes it. */
void hf_net_login_put_address(const struct hf_net_conn *c, struct hf_buf *out);
/* Closes the connections that a change of users no longer allows. */
void hf_net_login_look(struct hf_net *net);
/* Subscriptions are checked only before the connection's next output, or else one change of a user would visit those of
 * all its connections at once. Returns false if the connection must not be written to. */
bool hf_net_login_check_channels(struct hf_net_conn *c);

/* multi.c */
/* Reports whether this command must wait for the reply to an earlier WATCH. */
bool hf_net_multi_must_wait(const struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args);
/* A command was refused before it could run or be queued, so its transaction will not be executed. `row` is NULL for
 * an unknown command. If the command is EXEC, the error is rewritten as that of EXEC. */
void hf_net_multi_refused(struct hf_net_conn *c, const struct hf_command *row, struct hf_reply *error);
/* Returns true if the connection is in MULTI and the command is not one that runs immediately there. `reply` then
 * contains QUEUED or an error. */
bool hf_net_multi_queue(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                        struct hf_reply *reply);
/* Executes MULTI, EXEC, DISCARD, WATCH or UNWATCH. Returns true if the reply will come from the route, or false if it
 * is in `reply`. */
bool hf_net_multi_run(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      bool is_muted, struct hf_reply *reply);
/* Raises a read level as far as necessary: a read after WATCH must be no older than the watched versions. */
enum hf_read_level hf_net_multi_level(const struct hf_net_conn *c, enum hf_read_level level);
/* Converts the route's reply to WATCH or EXEC into the client's reply. For EXEC this runs the LOCAL commands of the
 * transaction. Returns false if one of them has closed the connection and thereby freed the request. */
bool hf_net_multi_answered(struct hf_net_conn *c, struct hf_net_request *request);
/* Writes the commands of an EXEC request to the audit log, each with its part of the reply. */
void hf_net_multi_audit(const struct hf_net_request *request, struct hf_slice answer);
/* Passes the queued commands to hf_net_monitor_report, unless the transaction has been aborted. */
void hf_net_multi_report(struct hf_net_conn *c);
/* Discards the transaction and the watched keys. */
void hf_net_multi_forget(struct hf_net_conn *c);
void hf_net_txn_free(struct hf_net_txn *txn);

#endif
