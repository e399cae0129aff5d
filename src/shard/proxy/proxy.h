/* proxy.h: forwards the commands of this node's clients to the leader over the PROXY channel and returns the replies.
 * On the leader, it passes such commands to a handler. Loop thread only. proxy.c describes the records.
 *
 * All clients share one stream to a node, on which the commands of each client keep their order (R3). Every command
 * carries a connection number and a sequence number, so that no reply can reach another client, and the term for which
 * it is meant, so that no former leader runs it. A command that arrives here is never forwarded again.
 *
 * If the stream breaks after a command was sent, only the log can tell its outcome. For that, a stream has a random
 * name, which the leader records with the numbers of its calls (entry/marks.h). A command that the other node refuses,
 * because it is not the leader of that term, was not executed. */
#ifndef HF_PROXY_PROXY_H
#define HF_PROXY_PROXY_H

#include "base/env.h"
#include "base/list.h"
#include "base/stats.h"
#include "peer/peer.h"
#include "proxy/outcome.h"
#include "proxy/request.h"
#include "resp/resp.h"
#include "value/claim.h"

struct hf_proxy;

/* What became of a call. */
enum hf_proxy_fate {
    HF_PROXY_ANSWERED = 1, /* the reply is a flat value */
    HF_PROXY_REFUSED,      /* the other node is not the leader of that term: not executed */
    HF_PROXY_LOST,         /* the stream broke after sending: may have been executed */
};

/* ---- sending side -------------------------------------------------------------------------------------- */

struct hf_proxy_call {
    void *data;
    void (*cb)(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply);
    const struct hf_request *request; /* in: borrowed until the sending function returns; may be NULL */
    bool is_write;                    /* in */
    bool is_light;           /* in: its sender has little in flight, so it may use the reserve beyond the window */
    bool wants_index;        /* in: the other node should report the index that a reply reflects */
    bool wants_mark;         /* in: the stream is named, so that the leader marks the call */
    struct hf_buf memory;    /* in: an empty buffer for the record of a large command; the sending function frees it */
    enum hf_outcome outcome; /* out, with ANSWERED; the reply contains the error message */
    uint64_t index;          /* out, with ANSWERED: the log index that the reply reflects; 0 = not reported */
    size_t bytes;            /* out: of its record */
    bool is_sent;            /* out: it has left this node */
    uint64_t sequence, stream_id; /* out; the latter is 0 while the stream has no name */
    /* private */
    struct hf_list_node in_stream;
    uint64_t connection;
    struct hf_proxy_stream *stream;
    struct hf_buf *message; /* during cb: the buffer that has only its large reply, or NULL */
};

#define HF_PROXY_OTHER_SHARD 2u /* this bit is in the names of the streams between shards, and in no other */

#define HF_PROXY_CELL_BITS 20u
/* The calls of a process have different numbers, and most of those on a stream are consecutive. */
static inline uint64_t hf_proxy_number(uint64_t sequence)
{
    return sequence >> HF_PROXY_CELL_BITS;
}

/* Inside cb: appends the reply to `out`. A large one is moved, so the slice becomes invalid. */
void hf_proxy_take_reply(struct hf_proxy_call *call, struct hf_slice reply, struct hf_buf *out);

/* Sends a command of the client `connection`, a non-zero number that is unique on this node. args are copied. On
 * success cb is called exactly once, after this function returns; the call is REFUSED if the stream breaks before it
 * has left this node. Errors: HF_E_BUSY (too much is unanswered or unsent; retry after a reply or a short time),
 * HF_E_CLOSED, HF_E_LIMIT (too long for a message). */
HF_MUST_CHECK int hf_proxy_send(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term,
                                const struct hf_args *args, struct hf_proxy_call *call);
/* The same for a command about the other node itself (HF.NODE), which need not be the leader. */
HF_MUST_CHECK int hf_proxy_ask(struct hf_proxy *p, struct hf_link *link, const struct hf_args *args,
                               struct hf_proxy_call *call);
/* Asks the leader of this term to end an earlier stream. The reply is an integer: an index up to which its log has all
 * that the stream will ever propose. */
HF_MUST_CHECK int hf_proxy_fence(struct hf_proxy *p, struct hf_link *link, uint64_t term, uint64_t stream_id,
                                 struct hf_proxy_call *call);
/* Asks a node of another shard for the marks that a stream has after this index. The reply is not a flat value
 * (dispatch/witness.c). */
HF_MUST_CHECK int hf_proxy_inquire(struct hf_proxy *p, struct hf_link *link, uint64_t after, uint64_t stream_id,
                                   struct hf_proxy_call *call);
/* A call that has been sent becomes LOST before this function returns. The stream remains, and ignores the reply. */
void hf_proxy_give_up(struct hf_proxy_call *call);
/* Messages without a reply, which are lost if the stream breaks. All return false if nothing was sent. */
bool hf_proxy_leave(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term);
bool hf_proxy_abandon(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term);
bool hf_proxy_tell(struct hf_proxy *p, struct hf_link *link, struct hf_slice bytes);
/* Reports whether the link's window has room for a command of this size. */
bool hf_proxy_has_room(struct hf_proxy *p, const struct hf_link *link, uint64_t bytes, bool is_light);
/* Closes the client's lane on the other node, because the client has disconnected or uses another leader. All its calls
 * on this link must have been answered. */
void hf_proxy_end(struct hf_proxy *p, struct hf_link *link, uint64_t connection);

/* ---- receiving side ------------------------------------------------------------------------------------ */

/* A client of another node. */
struct hf_proxy_remote;
/* Requests, arguments and bytes are borrowed for the callback. */
struct hf_proxy_handler {
    void *data;
    /* Called before a remote client's first message. Returns the handler's state for that client. */
    void *(*open)(void *data, struct hf_proxy_remote *remote);
    /* The client's next command. Pass the sequence to hf_proxy_answer or hf_proxy_refuse, now or later. */
    void (*command)(void *state, uint64_t sequence, uint64_t term, const struct hf_request *request,
                    const struct hf_args *args);
    /* From hf_proxy_ask; answered like a command. */
    void (*ask)(void *state, uint64_t sequence, const struct hf_request *request, const struct hf_args *args);
    /* From hf_proxy_leave: the client's blocking command must stop waiting. */
    void (*leave)(void *state);
    /* From hf_proxy_abandon: the client has gone, so its commands need not start. All must be answered. May be NULL. */
    void (*abandon)(void *state);
    /* From hf_proxy_tell on this node. */
    void (*tell)(void *state, uint64_t node, struct hf_slice bytes);
    /* From hf_proxy_fence; answered like a command. May be NULL, which refuses it. */
    void (*fence)(void *state, uint64_t sequence, uint64_t term, uint64_t stream_id);
    /* From hf_proxy_inquire; likewise. */
    void (*inquiry)(void *state, uint64_t sequence, uint64_t after, uint64_t stream_id);
    /* The client or its stream is gone, and no more replies may be given. remote is freed afterwards. */
    void (*close)(void *state);
};
bool hf_proxy_is_from_other_shard(const struct hf_proxy_remote *remote);
/* Returns the name of the client's stream, or 0. */
uint64_t hf_proxy_stream_id(const struct hf_proxy_remote *remote);
/* Inside `fence`, on the leader of this term: accepts no more calls from the stream with this name, even if it has not
 * arrived yet. Returns false if that cannot be ensured. */
bool hf_proxy_ban(struct hf_proxy_remote *asker, uint64_t stream_id, uint64_t term);
/* Inside `command` or `ask`: if the arguments are large and alone in their buffer, moves that buffer to *out and
 * returns true. They then remain valid until the caller frees it, which must happen after the callback. */
bool hf_proxy_take_words(struct hf_proxy_remote *remote, struct hf_buf *out);
/* index: the log index that the reply reflects, or 0. An error must be formatted (hf_cause_format). A large reply is
 * moved, not copied; the caller frees whatever remains in the buffer. */
void hf_proxy_answer(struct hf_proxy_remote *remote, uint64_t sequence, uint64_t index, struct hf_buf *reply);
/* Takes over the claim of the last answer, and releases it when that has left this node. */
void hf_proxy_keep_claim(struct hf_proxy_remote *remote, struct hf_claim *claim);
void hf_proxy_refuse(struct hf_proxy_remote *remote, uint64_t sequence);

HF_MUST_CHECK int hf_proxy_open(struct hf_env *env, const struct hf_resp_limits *limits, struct hf_stats *stats,
                                struct hf_proxy **out);
/* For the names of streams. It must differ between nodes, and at each start. */
void hf_proxy_set_seed(struct hf_proxy *p, uint64_t seed);
/* May be called once, before any link is up. */
void hf_proxy_set_handler(struct hf_proxy *p, const struct hf_proxy_handler *handler);
/* Unanswered calls become LOST, or REFUSED if they were not sent yet, and remote clients are closed. The handler must
 * still exist; the links need not. */
void hf_proxy_close(struct hf_proxy *p);

/* Events of consensus, passed on by the replica. */
void hf_proxy_on_link_up(struct hf_proxy *p, struct hf_link *link);
void hf_proxy_on_link_down(struct hf_proxy *p, struct hf_link *link);
void hf_proxy_on_message(struct hf_proxy *p, struct hf_link *link, uint8_t type, struct hf_slice payload);

#endif
