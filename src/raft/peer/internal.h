/* internal.h: links and the table they live in, shared by link.c, handshake.c and peer.c and by nobody else.
 *
 * A link's states:
 *
 *   CONNECTING  dialed, the stream is not open yet
 *   HELLO       we wait for the other side's hello (dialed: ours is sent; accepted: a stranger, small buffers)
 *   PROVING     both hellos were said, and both sides know a secret: we wait for their proof of it
 *   ANSWERED    accepted: their hello was judged good and ours is sent; their first frame makes the link
 *   UP          on_link_up was called; carries messages
 *   DEAD        off the stream, waits for the reaper to call on_link_down (if it was up) and to free it
 *
 * Nothing is called back from inside a seam function: whatever ends a link there leaves the event to the reaper, a
 * task that runs later in the same loop turn. */
#ifndef HF_PEER_INTERNAL_H
#define HF_PEER_INTERNAL_H

#include "base/util.h"
#include "peer/frame.h"
#include "peer/peer.h"
#include "peer/proof.h"

/* Ordinary messages wait in the link's own queue while the stream has this much: what is in the stream can no longer
 * be overtaken. */
#define HF_LINK_WINDOW_BYTES (1u << 20)
#define HF_LINK_URGENT_MAX   (16u << 10)
/* What may be in the stream and the output buffer when an urgent message is added: the window, the frame that went
 * over it, and as much again for urgent messages. Not part of queue_bytes_max. */
#define HF_LINK_URGENT_QUEUE_MAX  (2 * (HF_LINK_WINDOW_BYTES + HF_PEER_FRAME_BYTES))
#define HF_LINK_OUT_KEEP_BYTES    (1u << 20) /* an output buffer larger than this is given back after the flush */
#define HF_LINK_DIAL_PROVEN_MS    1000u      /* a link that lived this long starts the back-off afresh */
#define HF_PEER_STRANGER_LOG_MS   1000u      /* one line about strangers in this time */
#define HF_PEER_STRANGER_AGAIN_MS 60000u     /* and one about the same stranger in this */
#define HF_PEER_STRANGERS_TOLD    32u
#define HF_PEER_REASONS_TOLD      8u
/* STATE and JOIN: a dialed link that ended before any answer is tried again after refused_redial_ms, then ever later
 * up to this: a node of the first release does not know these channels and hangs up. */
#define HF_LINK_UNANSWERED_MAX_MS 15000u
/* A dial by name that has taken this long is given up for the address that the member itself comes from. */
#define HF_LINK_NAME_MS_MAX 1500u
#define HF_PEER_LOG_MODULE  "peer"

enum link_state { LINK_CONNECTING = 1, LINK_HELLO, LINK_PROVING, LINK_ANSWERED, LINK_UP, LINK_DEAD };

struct hf_queued { /* an ordinary message, not or partly sent */
    struct hf_queued *next;
    uint8_t type;
    size_t sent, len; /* of `bytes` and the loan together */
    struct hf_link_loan loan;
    uint8_t bytes[];
};

struct dial;

struct hf_link {
    struct hf_peers *p;
    struct hf_link *next, *previous; /* in peers->links or peers->dead */
    struct hf_stream *stream;        /* NULL when DEAD */
    enum link_state state;
    bool is_dialed;
    bool was_up;        /* on_link_down is owed */
    bool was_plain;     /* then: it was not encrypted */
    bool was_refused;   /* dialed: redial slowly */
    bool is_moving;     /* it ends to come back encrypted */
    bool has_input;     /* something has come */
    bool is_unanswered; /* dialed: it ended while we waited for the hello */
    struct dial *dial;
    uint64_t node_id; /* dialed: whom we mean; accepted: who it says it is; 0 before the hello, JOIN: perhaps always */
    enum hf_channel channel;
    struct hf_hello theirs; /* once it was said */
    struct hf_buf hellos;   /* both, for the proofs */
    const char *secret;     /* that it has proved to know; NULL = none */
    void *data;
    struct hf_timer timer; /* handshake deadline, then keepalive; CONNECTING: give up the name for the origin */
    uint64_t heard_ms, up_ms, ticked_ms;
    bool has_sent; /* since the last tick */
    /* input */
    struct hf_frame_reader reader;
    /* output */
    struct hf_task flush;
    uint16_t sequence;
    struct hf_buf out; /* whole frames, written at the end of the turn */
    struct hf_queued *queue_head, *queue_tail;
    size_t queue_bytes; /* of all queued messages, less what was sent of them */
};

struct dial { /* one a member and channel, and that of JOIN */
    struct hf_peers *p;
    struct member *member; /* NULL: JOIN */
    enum hf_channel channel;
    struct hf_link *link; /* NULL while waiting to redial */
    struct hf_timer timer;
    uint64_t backoff_ms, unanswered_ms;
    uint32_t told[HF_PEER_REASONS_TOLD], n_told; /* why it failed: one log line an outage for each reason */
    bool goes_to_origin;                         /* the next attempt, see member.origin */
    bool is_encrypted;                           /* it too, where that is optional; see choose_encryption */
    bool was_asked, is_unfit;
    char why[160]; /* the last try made no link, or lost it */
};

struct member {
    struct member *next;
    uint64_t id;
    char *address;
    /* Where its own dials come from, with the port of its address: a way there while name servers are away, or when the
     * address means every machine itself. "" when they have not come yet, or the address needs no help. */
    char origin[128];
    uint64_t heard_ms; /* of links that are gone, 0 = never */
    bool wants_state;
    bool is_warned; /* of its address, see warn_of_loopback */
    struct dial dials[HF_CHANNELS];
};

struct stranger {      /* one that the log told of */
    uint32_t key;      /* its host, and why it did not become a link */
    uint32_t n_untold; /* times since then */
    uint64_t told_ms;  /* 0 = free place */
};

struct channel_stats {
    struct hf_counter *messages_sent, *messages_received, *bytes_sent, *bytes_received, *dropped, *refused;
    struct hf_gauge *links;
};

struct hf_peers {
    struct hf_env *env;
    struct hf_peers_config config; /* listen_address is NULL here: nobody needs it after open */
    struct hf_peers_events events;
    struct hf_secrets secrets;
    struct hf_peers_encryption encryption; /* tls NULL = none; domain and the share of the context are ours */
    struct hf_tls_door door;
    struct hf_listener *listener;
    struct hf_prng prng;
    struct member *members;
    char *join_address; /* NULL = no JOIN link is wanted */
    struct dial join;
    struct hf_link *links; /* all but the dead */
    struct hf_link *dead;
    uint32_t n_strangers; /* accepted links in HELLO or ANSWERED */
    uint64_t stranger_logged_ms;
    struct stranger strangers[HF_PEER_STRANGERS_TOLD];
    struct hf_task reaper;
    struct channel_stats stats[HF_CHANNELS];
    struct hf_counter *strangers_rejected;
    struct hf_gauge *plain_links;
    bool is_warned; /* of this node's own address */
};

/* ---- link.c -------------------------------------------------------------------------------------- */

struct hf_link *hf_link_new(struct hf_peers *p, bool is_dialed);
/* Frees a link that is on no list and off its stream. */
void hf_link_free(struct hf_link *link);
extern const struct hf_stream_events hf_link_stream_events;
/* An accepted stream is there: start the handshake clock. */
void hf_link_accepted(struct hf_link *link, struct hf_stream *s);
/* Take the link off its stream; flush: bytes already written still go out. */
void hf_link_detach(struct hf_link *link, bool flush);
void hf_link_flush(struct hf_link *link);
/* A frame of the link's own, with the preface before it when it is the first thing we say. */
void hf_link_send_own(struct hf_link *link, uint8_t type, struct hf_slice payload);
/* The longest message of its channel. */
uint64_t hf_link_message_bytes_max(const struct hf_link *link);

/* ---- handshake.c --------------------------------------------------------------------------------- */

void hf_link_send_hello(struct hf_link *link);
/* A message on a link that is not up. False: it is up now, and the message is for it. */
bool hf_link_greet(struct hf_link *link, const struct hf_frame_message *m);
void hf_link_was_refused(struct hf_link *link, struct hf_slice text);

/* ---- encrypted.c --------------------------------------------------------------------------------- */

/* Encrypted streams that have come are told to `events`, with p. */
void hf_peers_encrypt(struct hf_peers *p, const struct hf_peers_encryption *e, const struct hf_listener_events *events);
void hf_peers_end_encryption(struct hf_peers *p);
int hf_link_connect(struct hf_link *link, const char *address, bool is_encrypted);
/* The first bytes of an accepted stream. True: they begin an encrypted one, and this link is gone. */
bool hf_link_becomes_encrypted(struct hf_link *link, struct hf_slice first);
/* How the reason begins when it does not. */
#define HF_NOT_CERTIFIED "the certificate is "
/* Of an encrypted link: whether the other side's certificate names this node of this cluster; 0 = any node. Else why.
 */
bool hf_link_is_certified(const struct hf_link *link, uint64_t node_id, char *why, size_t why_size);

/* ---- strangers.c --------------------------------------------------------------------------------- */

/* An accepted stream ended before it was a link: whether the log is to tell of it; n_untold: how often the same
 * happened without a line since the last one. name: "host:port". */
bool hf_peers_tells_stranger(struct hf_peers *p, const char *name, const char *why, uint32_t *n_untold);

/* ---- peer.c -------------------------------------------------------------------------------------- */

/* End a link in any state; `why` is logged once. Safe anywhere, also twice. */
void hf_peers_end_link(struct hf_link *link, bool flush, const char *why);
/* End an accepted link that never was one, without a word; it is off its stream. */
void hf_peers_forget_link(struct hf_link *link);
/* The same, and on_link_down (if owed) comes before it returns. Only where events may be called. */
void hf_peers_retire_link(struct hf_link *link, const char *why);
/* A member's link to us came up: dial it now where that waits. */
void hf_peers_redial_soon(const struct hf_link *link);
/* The accepted link of the same node and channel that is up, other than this one. */
struct hf_link *hf_peers_older_link(const struct hf_link *link);
/* Accepted JOIN links whose hello was judged good. */
uint32_t hf_peers_count_joining(const struct hf_peers *p);
/* A stranger said a hello that was good, or went away. */
void hf_peers_stranger_done(struct hf_peers *p);

#endif
