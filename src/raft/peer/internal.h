/* internal.h: links and the table of members, shared by the files of peer.
 *
 * The states of a link are:
 *
 *   CONNECTING  dialed; the stream is not open yet
 *   HELLO       waiting for the other side's hello (dialed: ours is sent; accepted: a stranger, with small buffers)
 *   PROVING     hellos are exchanged and both sides know a secret; waiting for the other side's proof
 *   ANSWERED    accepted: its hello was approved and ours is sent; its first frame brings the link up
 *   UP          on_link_up was called; the link carries messages
 *   DEAD        detached from its stream; the reaper will call on_link_down, if it was up, and free it
 *
 * The functions of peer.h never call back. If one of them ends a link, it leaves the event to the reaper, a task that
 * runs later in the same loop turn. */
#ifndef HF_PEER_INTERNAL_H
#define HF_PEER_INTERNAL_H

#include "base/util.h"
#include "peer/frame.h"
#include "peer/peer.h"
#include "peer/proof.h"
#include "peer/shards.h"

/* Ordinary messages wait in the link's own queue while the stream has this much, because bytes in the stream can no
 * longer be overtaken. */
#define HF_LINK_WINDOW_BYTES (1u << 20)
#define HF_LINK_URGENT_MAX   (16u << 10)
/* The limit on stream and output buffer for adding an urgent message: the window, the frame that exceeded it, and as
 * much again for urgent messages. Separate from queue_bytes_max. */
#define HF_LINK_URGENT_QUEUE_MAX  (2 * (HF_LINK_WINDOW_BYTES + HF_PEER_FRAME_BYTES))
#define HF_LINK_OUT_KEEP_BYTES    (1u << 20) /* a larger output buffer is freed after the flush */
#define HF_LINK_DIAL_PROVEN_MS    1000u      /* a link that lasted this long resets the back-off */
#define HF_PEER_STRANGER_LOG_MS   1000u      /* at most one log line about strangers in this period */
#define HF_PEER_STRANGER_AGAIN_MS 60000u     /* and one about the same stranger in this period */
#define HF_PEER_STRANGERS_TOLD    32u
#define HF_PEER_REASONS_TOLD      8u
#define HF_PEER_REFUSALS_MAX      32u
/* After this time, a dial by name is abandoned in favor of the address from which the member connects to us. */
#define HF_LINK_NAME_MS_MAX 1500u
/* See hf_peers_probe. The first attempts follow each other at doubling intervals, because the kernel may close the
 * listener of a dying process after its connections. A closed port is then tried at the longest interval. */
#define HF_PEER_PROBES_HURRIED 6u
#define HF_PEER_PROBE_MS       20u
#define HF_PEER_LOG_MODULE     "peer"

enum link_state { LINK_CONNECTING = 1, LINK_HELLO, LINK_PROVING, LINK_ANSWERED, LINK_UP, LINK_DEAD };

struct hf_queued { /* an ordinary message that is not completely sent */
    struct hf_queued *next;
    uint8_t type;
    size_t sent, len; /* of `bytes` and the loan together */
    struct hf_link_loan loan;
    uint8_t bytes[];
};

struct contest {                               /* with another process that presents the same directory; see clones.c */
    uint64_t asked_ms, seen_ms;                /* its first and its latest hello; 0 = none */
    uint64_t outlived, tenure_ms, answered_ms; /* from the last ALIVE */
};

struct dial;

struct hf_link {
    struct hf_peers *p;
    struct hf_link *next, *previous; /* in peers->links or peers->dead */
    struct hf_stream *stream;        /* NULL when DEAD */
    enum link_state state;
    bool is_dialed;
    bool was_up;         /* on_link_down must still be called */
    bool was_plain;      /* it was up without encryption */
    bool was_refused;    /* dialed: redial slowly */
    bool has_tls_failed; /* either side has refused the TLS handshake */
    bool was_formed;     /* as in our hello */
    bool is_moving;      /* it ends in order to be redialed with TLS */
    bool has_input;      /* bytes have arrived */
    bool is_port_closed; /* dialed: the host refused the connection */
    struct dial *dial;
    uint64_t node_id; /* dialed: the target; accepted: the id in its hello. 0 before that, and possibly on JOIN */
    enum hf_channel channel;
    struct hf_hello theirs; /* valid once received */
    struct hf_buf hellos;   /* both, for the proofs */
    const char *secret;     /* the one that the other side has proved; NULL = none */
    struct contest contest;
    void *data;
    struct hf_timer timer; /* handshake deadline, then keepalive; in CONNECTING, HF_LINK_NAME_MS_MAX */
    uint64_t heard_ms, up_ms, ticked_ms;
    bool has_sent; /* since the last tick */
    /* input */
    struct hf_frame_reader reader;
    /* output */
    struct hf_task flush;
    uint16_t sequence;
    struct hf_buf out; /* whole frames, written at the end of the turn */
    struct hf_queued *queue_head, *queue_tail;
    size_t queue_bytes; /* unsent bytes of all queued messages */
    bool is_exempt;     /* see hf_link_exempt */
};

struct dial { /* one per member and channel, one for JOIN, and one in each hf_shard_dial */
    struct hf_peers *p;
    struct member *member; /* NULL: JOIN or SHARD */
    enum hf_channel channel;
    struct hf_link *link; /* NULL while waiting to redial */
    struct hf_timer timer;
    uint64_t backoff_ms;
    uint32_t told[HF_PEER_REASONS_TOLD], n_told; /* reasons already logged in this outage */
    bool goes_to_origin;                         /* for the next attempt; see member.origin */
    bool is_encrypted;                           /* likewise, if TLS is optional; see choose_encryption */
    bool was_asked, is_unfit;
    bool is_unwelcome;                   /* the last attempt was refused in the handshake */
    bool is_port_closed;                 /* the last attempt was refused by the host, and none has connected since */
    uint64_t probe_until_ms, hurried_ms; /* see hf_peers_probe; when n_hurried was last reset */
    uint32_t n_hurried;
    char why[160]; /* why the last attempt failed, or its link ended */
};

struct hf_shard_dial {
    struct dial dial;
    char *address;
    void *data;
};

struct member {
    struct member *next;
    uint64_t id;
    char *address;
    /* The host from which it connects to us, with the port of its address. Used while name servers are unavailable, or
     * if its address is local to every machine. "" until it has connected, or if the address is fine. */
    char origin[128];
    uint64_t heard_ms; /* last input on links that have ended; 0 = never */
    bool wants_state;
    bool is_warned; /* about its address; see warn_of_loopback */
    struct dial dials[HF_CHANNELS];
};

struct stranger {       /* a rejected connection that was logged */
    uint32_t key;       /* hash of its host and the reason */
    uint32_t n_untold;  /* repetitions since then */
    uint64_t logged_ms; /* 0 = unused */
};

struct refusal {
    bool is_dialed;
    uint64_t node_id;  /* the member that was dialed, or 0 */
    uint64_t since_ms; /* the first of its repetitions */
    uint64_t until_ms; /* when it is no longer reported */
    char address[128], why[HF_REFUSE_BYTES_MAX + 64];
};

struct channel_stats {
    struct hf_counter *messages_sent, *messages_received, *bytes_sent, *bytes_received, *dropped, *refused;
    struct hf_gauge *links;
};

struct hf_peers {
    struct hf_env *env;
    struct hf_peers_config config; /* listen_address is NULL, since only open needs it */
    struct hf_peers_events events;
    struct hf_shard_events shard_events; /* zero = such links are refused */
    hf_disowned_cb *on_disowned;         /* or NULL */
    struct hf_secrets secrets;
    struct hf_peers_encryption encryption; /* tls NULL = none; we own domain and a reference to the context */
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
    struct refusal refusals[HF_PEER_REFUSALS_MAX];
    struct hf_task reaper;
    struct channel_stats stats[HF_CHANNELS];
    struct hf_counter *strangers_rejected;
    struct hf_gauge *plain_links;
    bool is_warned;                            /* about this node's own address */
    uint64_t tenure_began_ms, tenure_heard_ms; /* the first and the last input from a member; 0 = none */
    char clone_warning[256];
    uint64_t clone_ms, clone_logged_ms;
    struct hf_counter *clones_refused;
};

/* Whether the id in the link's hello is that of a member of this node's shard. */
static inline bool hf_link_is_of_member(const struct hf_link *link)
{
    return link->channel != HF_CHANNEL_JOIN && link->channel != HF_CHANNEL_SHARD;
}

/* The factor for keepalive_ms and silence_max_ms. */
static inline uint64_t hf_link_patience(const struct hf_link *link)
{
    return link->channel == HF_CHANNEL_SHARD ? HF_PEER_SHARD_PATIENCE : 1;
}

/* ---- link.c -------------------------------------------------------------------------------------- */

struct hf_link *hf_link_new(struct hf_peers *p, bool is_dialed);
/* Frees a link that is on no list and has no stream. */
void hf_link_free(struct hf_link *link);
extern const struct hf_stream_events hf_link_stream_events;
/* Attaches an accepted stream and starts the handshake timer. */
void hf_link_accepted(struct hf_link *link, struct hf_stream *s);
/* Detaches the link from its stream. With `flush`, bytes already written are still sent. */
void hf_link_detach(struct hf_link *link, bool flush);
void hf_link_flush(struct hf_link *link);
/* Sends a handshake or keepalive frame, preceded by the preface if it is the first frame. */
void hf_link_send_own(struct hf_link *link, uint8_t type, struct hf_slice payload);
/* The message size limit of the link's channel. */
uint64_t hf_link_message_bytes_max(const struct hf_link *link);

/* ---- handshake.c --------------------------------------------------------------------------------- */

void hf_link_send_hello(struct hf_link *link);
/* Handles a message on a link that is not up. Returns false if the link has just come up and must process the message
 * itself. */
bool hf_link_greet(struct hf_link *link, const struct hf_frame_message *m);
void hf_link_was_refused(struct hf_link *link, struct hf_slice text);

/* ---- clones.c ------------------------------------------------------------------------------------ */

#define HF_TWO_PROCESSES "another process runs with a copy of the same data directory"
/* Examines an authenticated hello. Returns the reason to refuse it, or NULL. The link may have ended then. */
const char *hf_link_contest(struct hf_link *link);
/* Handles CHALLENGE and ALIVE. */
void hf_link_take_challenge(struct hf_link *link, const struct hf_frame_message *m);
/* Call after input. */
void hf_link_extend_tenure(const struct hf_link *link);
uint64_t hf_peers_tenure_ms(const struct hf_peers *p);

/* ---- encrypted.c --------------------------------------------------------------------------------- */

/* Enables TLS. Accepted encrypted streams are passed to `events`, with p as data. */
void hf_peers_encrypt(struct hf_peers *p, const struct hf_peers_encryption *e, const struct hf_listener_events *events);
void hf_peers_end_encryption(struct hf_peers *p);
int hf_link_connect(struct hf_link *link, const char *address, bool is_encrypted);
/* Examines the first bytes of an accepted stream. Returns true if they begin a TLS handshake; the link is gone then. */
bool hf_link_becomes_encrypted(struct hf_link *link, struct hf_slice first);
/* The prefix of the reasons that hf_link_is_certified gives. */
#define HF_NOT_CERTIFIED "the certificate is "
/* Whether the certificate of an encrypted link names this node of this cluster (0 = any node). If not, sets `why`. */
bool hf_link_is_certified(const struct hf_link *link, uint64_t node_id, char *why, size_t why_size);

/* ---- refusals.c ---------------------------------------------------------------------------------- */

/* Replaces the refusal with this address and direction, or else the oldest. */
void hf_peers_note_refusal(struct hf_peers *p, const char *address, bool is_dialed, uint64_t node_id, const char *why);
void hf_peers_forget_refusals(struct hf_peers *p, const char *address);

/* ---- strangers.c --------------------------------------------------------------------------------- */

/* Whether to log an accepted stream that ended before it became a link. `name` is "host:port". *n_untold receives the
 * number of identical cases since the last log line. */
bool hf_peers_tells_stranger(struct hf_peers *p, const char *name, const char *why, uint32_t *n_untold);

/* ---- peer.c -------------------------------------------------------------------------------------- */

/* Ends a link in any state, and logs `why` once. May be called anywhere, and more than once. */
void hf_peers_end_link(struct hf_link *link, bool flush, const char *why);
/* The address that was dialed, or else the one in the other side's hello; "" if there is none. */
const char *hf_link_address(const struct hf_link *link);
/* Silently ends an accepted link that never came up and is already detached from its stream. */
void hf_peers_forget_link(struct hf_link *link);
/* Like hf_peers_end_link, but calls any pending on_link_down before it returns. Only where events may be called. */
void hf_peers_retire_link(struct hf_link *link, const char *why);
/* A member has connected to us, so pending redials to it are made now. */
void hf_peers_redial_soon(const struct hf_link *link);
/* Returns another accepted link that is up for the same node and channel. */
struct hf_link *hf_peers_older_link(const struct hf_link *link);
/* Counts the accepted JOIN links whose hello was approved. The owner limits those that have data itself. */
uint32_t hf_peers_count_joining(const struct hf_peers *p);
/* A stranger has completed its handshake or disconnected. */
void hf_peers_stranger_done(struct hf_peers *p);

#endif
