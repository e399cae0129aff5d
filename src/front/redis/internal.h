/* internal.h: the structures shared by the files of this folder.
 *
 * net.c   the ports, the once-a-second look round, what LOCAL commands may ask
 * conn.c  one connection: input to commands, back-pressure, output, the end
 * request.c  one command in flight: its memory, and the order of the answers
 * slowlog.c the commands that took long
 * hot.c     the keys that clients use most
 * session.c connections inside the process, without RESP (session.h)
 * taken.c   what was taken away for a client that may not get it
 * leader.c who leads: clients of the cluster port are sent there, and those of Sentinel told
 * leaderless.c closes the connections that need a leader when this node has none
 * oversize.c logs refusals for size
 * login.c news queries, and connections whose user has changed
 * multi.c MULTI, EXEC, DISCARD, WATCH, UNWATCH: what a connection has gathered for a transaction
 *
 * What one loop turn does: on_data parses and submits; answers come (from the lane) and are encoded into the output
 * of their connection as far as the order allows; then one task goes over the connections that have something to do
 * and writes, takes up stopped reading again, or closes. Connections are closed only there, by the stream itself and
 * by hf_net_close (which a command may cause: then is_closing says so); the memory of one lives until its stream's
 * on_close, so no code above has to expect its connection to vanish. */
#ifndef HF_REDIS_INTERNAL_H
#define HF_REDIS_INTERNAL_H

#include "command/local_ops.h"
#include "command/metrics.h"
#include "notify/notify.h"
#include "redis/net.h"
#include "resp/resp.h"

/* Commands of one connection that are in flight hold copies of their arguments: at most this many bytes (one command
 * may always be in flight, however large). */
#define HF_NET_IN_FLIGHT_BYTES (16u << 20)
/* Commands that a connection may have under way before its first answers tell how large they are;
 * HF_NET_ANSWER_DECAY: how slowly the expectation follows smaller ones. */
#define HF_NET_FIRST_COMMANDS 16u
#define HF_NET_ANSWER_DECAY   8u

/* A client that has yet to say AUTH: as in Redis, words of one command and bytes of one word, enough for HELLO with all
 * it takes; answers that it has not read, above which nothing more is read from it. */
#define HF_NET_STRANGER_WORDS        10u
#define HF_NET_STRANGER_WORD_BYTES   (16u << 10)
#define HF_NET_STRANGER_OUTPUT_BYTES (16u << 10)
/* A client that sends nothing more gets the answers to what it sent; closed when it took none of them for so long. */
#define HF_NET_LAST_ANSWERS_MS 60000u
/* So long a client's machine has to confirm an answer that took something away for it. */
#define HF_NET_CONFIRMED_MS 10000u
/* A client is closed if it pauses for so long inside a command that was refused for its size, or if a refused line goes
 * on for so long: it is not sending a command. */
#define HF_NET_SKIP_MS 5000u
/* The default of proto-max-bulk-len up to release 0.2.0. */
#define HF_NET_OLD_BULK_BYTES (64u << 20)
/* Clients that speak another protocol: one log line for all of so long. */
#define HF_NET_FOREIGN_LOG_MS 60000u

/* A transaction between MULTI and EXEC: at most HF_TXN_COMMANDS_MAX commands, and bytes of their words (one command may
 * always be queued, however large). Its words in all, with those of WATCH, stay within limits.args_max and
 * query_bytes_max like those of any command. */
#define HF_NET_MULTI_BYTES_MAX (64u << 20)
/* Keys that a connection may watch. */
#define HF_NET_WATCH_KEYS_MAX  4096u
#define HF_NET_WATCH_BYTES_MAX (4u << 20)

/* Freed requests kept for reuse, all of one size: room for the words of most commands. One that needs more gets a block
 * of its own. */
#define HF_NET_REQUEST_BYTES (sizeof(struct hf_net_request) + 256)
#ifdef __SANITIZE_ADDRESS__
#define HF_NET_FREE_REQUESTS_MAX 0u /* let the sanitizer see each life of a request */
#else
#define HF_NET_FREE_REQUESTS_MAX 4096u
#endif

/* Input and output buffers kept for reuse. */
#define HF_NET_SPARE_BUFS      256u
#define HF_NET_SPARE_BUF_BYTES (16u << 10)
/* Answers are encoded so many bytes at a time, and no more before the kernel has taken them: a long one neither holds
 * up the loop nor stands in memory twice. */
#define HF_NET_PART_BYTES   (256u << 10)
#define HF_NET_PARTS_A_TURN 4u /* of the loop: the next one may be a millisecond away */

#define HF_NET_OVERSIZE_KINDS 16u

/* What a connection has gathered for a transaction: multi.c's. */
struct hf_net_txn;

/* One command whose answer has not been written yet, in the order of the requests. Followed in the same block by the
 * words of the command and, unless they are kept elsewhere, their bytes. */
struct hf_net_request {
    struct hf_dispatch_req req; /* first: the lane takes the block over when the client goes */
    struct hf_net_conn *conn;
    struct hf_net_request *next;
    struct hf_net_txn *txn;            /* EXEC: owns the bytes of the words. NULL for all others */
    uint8_t *input;                    /* a large command: the input that has its words, owned. NULL for all others */
    size_t bytes, input_bytes;         /* of the block, and of that input */
    size_t in_flight_bytes;            /* the block, and what it owns */
    int protocol;                      /* in force when the command was read */
    uint32_t watch_era;                /* WATCH: the connection's when it was read, else 0 */
    struct hf_notify_reading *reading; /* the keys that the answer is about; NULL: the client does not track them */
    struct hf_resp_place place;        /* how much of the answer is encoded */
    uint64_t awaited_change;           /* see hf_notify_is_confirmed */
    bool is_done;                      /* req.reply is the answer, waiting for those before it */
    bool is_muted;
    bool wants_index;
    bool is_own; /* the node asks, not the client */
};

struct hf_net_conn {
    struct hf_client client;
    struct hf_login login;
    struct hf_net *net;
    struct hf_stream *stream;
    struct hf_net_session *session; /* NULL: the client speaks RESP */
    struct hf_lane *lane;           /* NULL until the first command that needs it: an idle client has none */
    struct hf_resp_parser parser;
    struct hf_buf in;    /* received, not consumed; empty (and no memory) most of the time */
    struct hf_buf out;   /* to be written in this turn */
    bool is_input_given; /* the command that was just run has made the memory of `in` its own */
    struct hf_net_request *head, *tail;
    uint32_t in_flight;         /* requests given to the lane and not answered */
    size_t in_flight_bytes;     /* their blocks */
    uint64_t answer_bytes;      /* expected size of an answer, from the recent ones */
    size_t held_bytes;          /* answers that are not encoded, and their blocks */
    struct hf_net_txn *txn;     /* NULL: not in MULTI, and nothing watched */
    struct hf_net_taken *taken; /* the newest first */
    struct hf_notify_conn notify;
    uint32_t watch_era;   /* a new one begins when watched keys are forgotten; never 0 */
    uint64_t active_ms;   /* last time bytes came or went */
    bool needs_leader;    /* for its latest command about the data */
    bool is_stopped;      /* reading is stopped: back-pressure */
    bool waits_for_empty; /* a FRAMING command stands first in `in` and waits for all earlier answers */
    bool waits_for_exec;  /* an EXEC in flight has LOCAL commands, which must run before any later one */
    bool is_over_limit;   /* does not read its answers: to be closed */
    bool has_ended;       /* the client sends nothing more; it still reads, for all we know */
    bool is_closing;
    bool is_dirty;
    uint64_t refused_ms;       /* when the command that is being skipped was refused */
    uint64_t lasting_since_ms; /* its unread output has been above output_lasting_bytes since then, 0 = it is not */
    uint64_t progress;         /* of a client that sends nothing more, when it was last seen to grow, */
    uint64_t progress_ms;      /* and when that was */
    struct hf_net_conn *dirty_prev, *dirty_next;
    struct hf_net_conn *prev, *next;
};

struct hf_net_local_data {
    const struct hf_local_ops *node;
    struct hf_net *net;
};

struct hf_net_slowlog {
    int64_t slower_than_us; /* < 0: none is kept */
    uint32_t n_max, n;
    uint64_t next_id;
    struct hf_net_slow *newest;
};

struct hf_net {
    struct hf_env *env;
    struct hf_net_config config;
    struct hf_dispatcher *dispatcher;
    struct hf_local_ops ops; /* forwards to the node's, with the `clients` of ours */
    struct hf_net_local_data ops_data;
    struct hf_resp_limits lowered_limits;
    struct hf_stats *stats;
    struct hf_clients *clients;
    struct hf_task task;
    struct hf_timer tick, next_turn;
    struct hf_net_conn *first, *last; /* all that are not closing */
    struct hf_net_conn *dirty_first, *dirty_last;
    uint32_t n_dirty, n_parts;
    size_t held_bytes;  /* of all clients */
    uint32_t n_streams; /* connections whose stream still lives */
    uint64_t commands_at_tick;
    struct hf_net_request *free_requests;
    uint32_t n_free_requests;
    struct hf_buf spare[HF_NET_SPARE_BUFS];
    uint32_t n_spare;
    struct hf_command_stats *command_stats;   /* by command id, looked up at first use */
    const struct hf_command *exec, *versions; /* the rows that EXEC and WATCH become */
    bool is_closing;
    void (*done)(void *data);
    void *done_data;
    struct hf_counter *input_bytes, *output_bytes, *commands, *errors, *output_limit, *protocol_errors, *foreign;
    uint64_t tls_logged_ms; /* the last line about TLS on a port without it, 0 = none */
    struct hf_net_oversize {
        uint64_t logged_ms, n_unlogged;
    } oversize[HF_NET_OVERSIZE_KINDS];
    uint64_t foreign_logged_ms, foreign_logged; /* the last line about them, and their counter then */
    struct hf_error_stats error_words;
    bool have_rights_changed;
    struct hf_net_slowlog slowlog;
    struct hf_net_hot *hot;
    uint32_t hot_skip; /* commands until the next one whose keys are counted */
    struct hf_notify *notify;
    struct {
        bool is_stale;     /* the next two are to be looked at again */
        bool is_here;      /* clients of the cluster port are right at this node */
        char address[256]; /* else they are to go there; "" = to some other node */
        uint64_t looked_ms;
        char told[256];    /* address of the leader that clients of Sentinel know; "" = none yet */
        uint64_t lost_ms;  /* since when this node has no leader, 0 = it has one */
        uint32_t n_closed; /* for that reason, and not logged yet */
        bool may_be_old;   /* a member runs a release below feature level 5 */
        struct hf_timer timer;
    } leader;
    struct hf_gauge *commands_per_second;
};

/* net.c */
struct hf_command_stats *hf_net_command_stats(struct hf_net *net, const struct hf_command *command);
void hf_net_stream_gone(struct hf_net *net);
/* An empty buffer, with memory when one is spare; and back. */
struct hf_buf hf_net_take_buf(struct hf_net *net);
void hf_net_give_buf(struct hf_net *net, struct hf_buf *b);

/* conn.c */
struct hf_net_conn *hf_net_conn_accept(struct hf_net *net, struct hf_stream *s);
/* Runs a command of a session. Returns false if it must be presented again when reading is resumed. */
bool hf_net_conn_take(struct hf_net_conn *c, const struct hf_args *args);
void hf_net_conn_count_output(struct hf_net_conn *c, size_t bytes);
void hf_net_conn_close(struct hf_net_conn *c, bool flush);
/* The connection has something to do at the end of this turn. */
void hf_net_conn_mark(struct hf_net_conn *c);
/* Once a second: closes who waits for nothing, or had its time. */
void hf_net_conn_tick(struct hf_net_conn *c, uint64_t now_ms);
/* Write, take up reading again or close, whatever is due. */
void hf_net_conn_attend(struct hf_net_conn *c);
/* How many those may be. */
uint64_t hf_net_conn_output_max(const struct hf_net_conn *c);
/* Bytes that the client has not read yet, wherever they stand. */
size_t hf_net_conn_unread(const struct hf_net_conn *c);

/* Run a LOCAL command now; `reply` may stay empty. */
void hf_net_conn_run_local(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                           struct hf_reply *reply);
/* The connection's lane, opened at the first use. */
struct hf_lane *hf_net_conn_lane(struct hf_net_conn *c);

/* hot.c */
void hf_net_hot_open(struct hf_net *net, uint64_t seed);
/* Once a second, with the number of commands since then. */
void hf_net_hot_tick(struct hf_net *net, uint64_t n_commands, uint64_t now_ms);
void hf_net_hot_tell(struct hf_net *net, uint32_t n_max, struct hf_reply *out);
void hf_net_hot_count(struct hf_net *net, unsigned database, const struct hf_command *command,
                      const struct hf_args *args);
/* A client may run this, and does: one in so many is looked at. */
static inline void hf_net_hot_note(struct hf_net *net, unsigned database, const struct hf_command *command,
                                   const struct hf_args *args)
{
    if (--net->hot_skip == 0)
        hf_net_hot_count(net, database, command, args);
}

/* leader.c */
void hf_net_leader_open(struct hf_net *net);
/* Tells clients of Sentinel if there is another leader. */
void hf_net_leader_look(struct hf_net *net);
/* Whether this command of a client of the cluster port is for another node, in its present state. */
bool hf_net_is_sent_away(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args);
/* Then this is the error that says to which. */
void hf_net_send_away(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      struct hf_reply *out);

/* leaderless.c */
/* A command of the client has been submitted. */
void hf_net_leaderless_note(struct hf_net_conn *c, const struct hf_dispatch_req *req);
/* A command of this client has ended with this outcome. */
void hf_net_leaderless_error(struct hf_net_conn *c, enum hf_outcome outcome);
void hf_net_leaderless_tick(struct hf_net *net, uint64_t now_ms);

/* oversize.c */
/* The client gets an error with this text: logs it if it is a refusal for size. */
void hf_net_oversize_note(struct hf_net_conn *c, struct hf_slice text);

/* taken.c */
/* The answer of a request with req.taken is written. */
void hf_net_taken_note(struct hf_net_request *request);
/* Whether the client has it by now. */
void hf_net_taken_look(struct hf_net_conn *c);
/* Nothing more will be known. */
void hf_net_taken_end(struct hf_net_conn *c, bool has_arrived);

/* slowlog.c */
/* Its settings may have changed. */
void hf_net_slowlog_look(struct hf_net *net);
/* A command is answered: keeps it if it was slow. */
void hf_net_slowlog_note(struct hf_net_conn *c, const struct hf_args *words, uint64_t duration_us);
void hf_net_slowlog_visit(struct hf_net *net, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg);
void hf_net_slowlog_clear(struct hf_net *net);

/* session.c */
/* Moves a reply to the owner of the session, unless it is empty or a push message. */
void hf_net_session_deliver(struct hf_net_session *s, struct hf_buf *flat);

/* request.c */
/* A request for a command of n words, with room for n_bytes. The caller fills in the words (req.args.at). */
struct hf_net_request *hf_net_request_new(struct hf_net_conn *c, const struct hf_command *command, uint32_t n_words,
                                          size_t n_bytes);
/* A request with a copy of these words, in the client's context. Large words that are in c->in remain there, and the
 * request owns that memory (is_input_given). */
struct hf_net_request *hf_net_request_copy(struct hf_net_conn *c, const struct hf_command *command,
                                           const struct hf_args *args);
/* The number of a database as a word. */
struct hf_slice hf_net_database_word(unsigned database);
/* With whose rights this command is to run, if that must stand in the log: of scripts, and what may hold some. */
struct hf_slice hf_net_carried_user(const struct hf_net_conn *c, const struct hf_command *command);
/* Give the command to the lane; its answer will come in turn. */
void hf_net_request_submit(struct hf_net_conn *c, struct hf_net_request *request, bool is_muted);
/* An answer that is there already: written now if nothing is before it, else kept for its turn. Moves `reply`. */
void hf_net_request_answer(struct hf_net_conn *c, struct hf_reply *reply, int protocol, bool is_muted);
/* A message that answers nothing, at once or behind the answers that are there. Copied. */
void hf_net_request_push(struct hf_net_conn *c, struct hf_slice flat);
/* Reports whether the first answer can be sent. */
static inline bool hf_net_has_answer(const struct hf_net_conn *c)
{
    return c->head != NULL && c->head->is_done &&
           (c->head->awaited_change == 0 || hf_notify_is_confirmed(c->net->notify, c->head->awaited_change));
}
/* Encode what is the client's turn to get, as far as it takes it; is_all: as far as it is there. */
void hf_net_requests_encode(struct hf_net_conn *c, bool is_all);
/* Drop all requests; what is in flight stays with the lane, which is closed. */
void hf_net_requests_drop(struct hf_net_conn *c);
void hf_net_requests_free_spare(struct hf_net *net);

/* login.c */
void hf_net_login_open(struct hf_net *net);
/* Submits the news query for which hf_login_must_wait has asked. */
void hf_net_login_ask_leader(struct hf_net_conn *c);
/* The rights have changed: close who may not stay. */
void hf_net_login_look(struct hf_net *net);

/* multi.c */
/* Whether this command has to wait until a WATCH before it is answered. */
bool hf_net_multi_must_wait(const struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args);
/* A command was refused before it could run or be queued: a transaction that it belongs to will not be executed. `row`
 * may be NULL (unknown command). For EXEC the error becomes EXEC's. */
void hf_net_multi_refused(struct hf_net_conn *c, const struct hf_command *row, struct hf_reply *error);
/* True: MULTI has been sent, and this command is not one that runs at once within it; `reply` holds QUEUED or an error.
 */
bool hf_net_multi_queue(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                        struct hf_reply *reply);
/* Carry out MULTI, EXEC, DISCARD, WATCH or UNWATCH. False: the answer is in `reply`; true: it comes from the lane. */
bool hf_net_multi_run(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      bool is_muted, struct hf_reply *reply);
/* The level of a read that was asked for at this level: what is read after WATCH must be no older than what WATCH saw.
 */
enum hf_read_level hf_net_multi_level(const struct hf_net_conn *c, enum hf_read_level level);
/* The answer to a request of WATCH or EXEC came: make the client's answer of it. EXEC runs the LOCAL commands of the
 * transaction, one of which may close the connection, and with that the request: then false. */
bool hf_net_multi_answered(struct hf_net_conn *c, struct hf_net_request *request);
/* For the audit log: the commands of EXEC's request, each with its part of the answer. */
void hf_net_multi_audit(const struct hf_net_request *request, struct hf_slice answer);
/* Forget the transaction and the watched keys. */
void hf_net_multi_forget(struct hf_net_conn *c);
void hf_net_txn_free(struct hf_net_txn *txn);

#endif
