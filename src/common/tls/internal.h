/* internal.h: declarations shared by the files of this folder.
 *
 *   context.c      loads and checks certificates, keys and settings
 *   pem.c          reads PEM files
 *   chain.c        the order, CA and validity of a chain
 *   certificate.c  the names in a certificate
 *   bio.c          the in-memory BIO
 *   stream.c       streams after their handshake
 *   handshake.c    handshakes, their thread, and the limit on unfinished ones */
#ifndef HF_TLS_INTERNAL_H
#define HF_TLS_INTERNAL_H

#include "tls/chain.h"
#include "tls/tls.h"

#include <openssl/ssl.h>
#include <pthread.h>

/* The most plaintext that is delivered to the owner, or written, at a time. */
#define HF_TLS_PART_BYTES 65536u
/* Reading pauses while more input than this waits for a handshake step. */
#define HF_TLS_WAITING_BYTES 65536u
/* Longer writes are not worth batching with others. */
#define HF_TLS_SMALL_BYTES 16384u
/* The most output that is held until the end of the loop turn. */
#define HF_TLS_OUT_BYTES 262144u
/* A stream keeps an input buffer up to this size. */
#define HF_TLS_KEPT_BYTES 1024u

struct hf_tls_context {
    SSL_CTX *ssl;
    struct hf_tls_context *outgoing; /* for outgoing streams; NULL = this context */
    _Atomic uint32_t shares;
    _Atomic bool is_confirmed;
    enum hf_tls_asking asking;
    struct hf_tls_validity validity[HF_TLS_N_DATED];
    struct hf_tls_reach reach;
    char warning[512];
    uint8_t digest[HF_TLS_DIGEST_BYTES];
};

/* The number of failed handshakes, and the time and count of the last log line about them. */
struct hf_tls_failures {
    uint64_t logged_ms, logged, n;
};

/* The state that siblings share. The last one frees it. */
struct hf_tls_family {
    _Atomic uint32_t n_loops, n_unfinished;
    BIO_METHOD *bio;
    struct hf_counter *failed, *crowded, *finished[2]; /* of TLS 1.2 and 1.3 */
    struct hf_gauge *open[2];
    pthread_mutex_t lock; /* guards the failures */
    struct hf_tls_failures incoming_failures, outgoing_failures;
};

/* The bytes of several streams, stored consecutively. */
struct hf_tls_part {
    struct hf_tls_stream *st;
    size_t end;
};
struct hf_tls_batch {
    struct hf_buf bytes;
    struct hf_tls_part *parts;
    uint32_t n, cap;
};

struct hf_tls {
    struct hf_env *env;
    struct hf_executor *executor;
    struct hf_tls_family *family;
    _Atomic bool is_closed; /* the handshake thread also reads it */
    uint32_t n_streams;     /* plus one for the owner until hf_tls_close */
    /* An OpenSSL call takes half as long after similar calls as after other work, which evicts it from the CPU caches.
     * So each loop turn decrypts all input before delivering it, and encrypts all output before writing it. */
    struct hf_task reader, writer;
    struct hf_list ready;               /* streams with input */
    struct hf_tls_batch got, said, out; /* decrypted; to be encrypted; encrypted */
    /* Incoming streams with an unfinished handshake. Those that wait for the other side are listed, longest wait
     * first. */
    uint32_t n_unfinished;
    struct hf_list silent;
    uint8_t plain[HF_TLS_PART_BYTES]; /* lent to an owner for the duration of on_data */
};

/* The input and output of an SSL object. */
struct hf_tls_io {
    const uint8_t *in;
    size_t in_len;
    struct hf_buf *out;
};

enum hf_tls_state {
    HF_TLS_DIALING, /* outgoing: the underlying stream is not open yet */
    HF_TLS_SHAKING,
    HF_TLS_OPEN,
    HF_TLS_ENDING /* only on_close follows */
};

struct hf_tls_stream {
    struct hf_stream pub; /* must be first; events is NULL until the owner knows the stream, under once it has closed */
    struct hf_tls *tls;
    struct hf_tls_context *cx;
    SSL *ssl; /* NULL before the first step; belongs to the thread while shake->is_working */
    struct hf_tls_io io;
    struct hf_buf in; /* encrypted input not yet passed to OpenSSL */
    enum hf_tls_state state;
    int rc;          /* for on_close */
    char *why;       /* for on_close; NULL = no details */
    bool is_stopped; /* the owner has suspended reading */
    bool has_more;   /* as a result, input remains here or in OpenSSL */
    bool has_ended;  /* the other side has finished sending */
    bool is_counted; /* included in the gauge of open streams */
    int reason;      /* why OpenSSL stopped reading, while the plaintext is in `got` */
    bool has_failed; /* encryption failed */
    bool is_ready;   /* on the list of streams with input */
    struct hf_list_node in_ready;
    struct hf_task task;
    struct hf_tls_shake *shake; /* NULL after the handshake */
};

/* One allocation, which includes the names. It refers to nothing else, so it may move to another thread. */
struct hf_tls_facts {
    const char *version; /* static */
    bool has_certificate;
    struct hf_tls_certificate certificate;
};

enum hf_tls_result { HF_TLS_MORE, HF_TLS_DONE, HF_TLS_FAILED };

/* The state that only a handshake needs. */
struct hf_tls_shake {
    struct hf_tls_stream *st;
    bool is_incoming;
    struct hf_tls_door *door; /* the acceptor, while the stream is on the lists */
    struct hf_list_node in_door, in_silent;
    uint64_t silent_ms; /* waiting for the other side since then; 0 = not on that list */
    struct hf_tls_judge judge;
    char *host;
    struct hf_timer deadline;
    struct hf_buf early; /* written by the owner before the stream was open */
    struct hf_job job;
    bool has_ended;  /* the other side has finished sending during a step */
    bool is_working; /* if set, the following members belong to the thread */
    struct hf_buf in, out;
    enum hf_tls_result result;
    struct hf_tls_facts *facts; /* with HF_TLS_DONE */
    char why[256];
};

static inline struct hf_tls_stream *hf_tls_of(struct hf_stream *s)
{
    return (struct hf_tls_stream *)(void *)s;
}

/* bio.c */
BIO_METHOD *hf_tls_bio_method(void); /* NULL: out of memory */
/* Connects an SSL object to `io`. */
bool hf_tls_bio_attach(SSL *ssl, BIO_METHOD *method, struct hf_tls_io *io);

/* certificate.c (thread-safe) */
struct hf_tls_facts *hf_tls_facts_new(const SSL *ssl); /* use hf_free */
/* Returns NULL if there is none, or if facts is NULL. */
const struct hf_tls_certificate *hf_tls_facts_certificate(const struct hf_tls_facts *facts);
/* Writes the message of the first error in this thread's OpenSSL error queue. */
void hf_tls_last_error(char *out, size_t cap);

/* stream.c */
extern const struct hf_stream_events hf_tls_under_events;
struct hf_tls_stream *hf_tls_stream_new(struct hf_tls *tls, struct hf_tls_context *cx);
/* The tasks of `tls`. */
void hf_tls_read_ready(struct hf_task *task);
void hf_tls_write_out(struct hf_task *task);
/* Reads the input that followed the handshake. Called once the owner knows the stream. */
void hf_tls_stream_go_on(struct hf_tls_stream *st);
/* Closes the stream after an error. Pending output is still sent, and on_close reports rc. */
void hf_tls_stream_break(struct hf_tls_stream *st, int rc);
/* Called when the underlying stream has closed and no thread uses this one. */
void hf_tls_stream_gone(struct hf_tls_stream *st);
/* Drops a reference; the last one frees the shared state. */
void hf_tls_unshare(struct hf_tls *tls);

/* handshake.c */
void hf_tls_shake_opened(struct hf_tls_stream *st); /* the underlying outgoing stream has opened */
void hf_tls_shake_input(struct hf_tls_stream *st, const uint8_t *bytes, size_t n);
void hf_tls_shake_failed(struct hf_tls_stream *st, int rc, const char *why);
/* Removes the stream from all lists when its handshake ends, successfully or not. */
void hf_tls_shake_leave(struct hf_tls_stream *st);
void hf_tls_shake_free(struct hf_tls_shake *sh); /* NULL allowed */
void hf_tls_family_leave(struct hf_tls_family *family);

#endif
