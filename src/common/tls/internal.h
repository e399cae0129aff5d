/* internal.h: what the files of this folder share.
 *
 *   context.c      certificates, keys and rules, read and checked
 *   pem.c          reads their files
 *   chain.c        the order of a chain, its authority and its dates
 *   certificate.c  what a certificate says
 *   bio.c          where OpenSSL reads and writes: memory
 *   stream.c       the stream on top of another one, after the handshake
 *   handshake.c    the steps up to that, on their thread; who comes in, and how many at a time */
#ifndef HF_TLS_INTERNAL_H
#define HF_TLS_INTERNAL_H

#include "tls/chain.h"
#include "tls/tls.h"

#include <openssl/ssl.h>

/* Plaintext that is handed to the owner, and written, at a time. */
#define HF_TLS_PART_BYTES 65536u
/* Bytes that wait for a step of the handshake; while there are more, no further ones are read. */
#define HF_TLS_WAITING_BYTES 65536u
/* What is longer is not worth being put together with others. */
#define HF_TLS_SMALL_BYTES 16384u
/* So much output waits for the end of the turn. */
#define HF_TLS_OUT_BYTES 262144u
/* Input buffers up to this size are kept by their streams. */
#define HF_TLS_KEPT_BYTES 1024u

struct hf_tls_context {
    SSL_CTX *ssl;
    struct hf_tls_context *outgoing; /* for streams that we open; NULL = this one */
    _Atomic uint32_t shares;
    enum hf_tls_asking asking;
    struct hf_tls_validity validity[HF_TLS_N_DATED];
    struct hf_tls_reach reach;
    char warning[512];
    uint8_t digest[HF_TLS_DIGEST_BYTES];
};

/* The last line of the log about failed handshakes, and how many there were then. */
struct hf_tls_failures {
    uint64_t logged_ms, logged, n;
};

/* Bytes of several streams, one part behind the other. */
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
    bool is_closed;
    BIO_METHOD *bio;
    uint32_t n_streams; /* and one for the owner, until it closes this */
    /* A step of OpenSSL takes half as long behind others of its kind as behind other work, which takes its place in the
     * processor's caches. So in each turn of the loop all that has come is decrypted together and then handed out, and
     * all that is to be said is encrypted together and then written. */
    struct hf_task reader, writer;
    struct hf_tls_stream *ready_first, *ready_last; /* have input */
    struct hf_tls_batch got, said, out;             /* decrypted; to be encrypted; encrypted */
    /* Incoming streams whose handshake is not over; those that we wait for are in a list, the longest first. */
    uint32_t n_unfinished;
    struct hf_tls_stream *silent_first, *silent_last;
    struct hf_tls_failures incoming_failures, outgoing_failures;
    struct hf_counter *failed, *crowded, *finished[2]; /* of TLS 1.2 and 1.3 */
    struct hf_gauge *open[2];
    uint8_t plain[HF_TLS_PART_BYTES]; /* on its way to an owner, who borrows it for the call only */
};

/* Where an SSL object reads and writes. */
struct hf_tls_io {
    const uint8_t *in;
    size_t in_len;
    struct hf_buf *out;
};

enum hf_tls_state {
    HF_TLS_DIALING, /* outgoing: the stream below is not open yet */
    HF_TLS_SHAKING,
    HF_TLS_OPEN,
    HF_TLS_ENDING /* nothing more comes but on_close */
};

struct hf_tls_stream {
    struct hf_stream pub; /* first: the pointer that others hold; events are NULL until the owner knows of it */
    struct hf_tls *tls;
    struct hf_stream *under; /* NULL: gone */
    struct hf_tls_context *cx;
    SSL *ssl; /* NULL before the first step; the thread's while shake->is_working */
    struct hf_tls_io io;
    struct hf_buf in; /* encrypted, not yet given to OpenSSL */
    enum hf_tls_state state;
    int rc;          /* for on_close */
    char *why;       /* likewise; NULL = nothing to say */
    bool is_stopped; /* the owner wants no data */
    bool has_more;   /* that is why some is left, here or in OpenSSL */
    bool has_ended;  /* the other side has said that nothing more comes */
    bool is_counted; /* among those that are open */
    int reason;      /* why OpenSSL had no more input, while that is in `got` */
    bool has_failed; /* it could not encrypt */
    bool is_ready;   /* on the list of those that have input */
    struct hf_tls_stream *ready_prev, *ready_next;
    struct hf_task task;
    struct hf_tls_certificate *certificate;
    struct hf_tls_shake *shake; /* until the handshake is over */
};

enum hf_tls_result { HF_TLS_MORE, HF_TLS_DONE, HF_TLS_FAILED };

/* What belongs to a handshake alone. */
struct hf_tls_shake {
    struct hf_tls_stream *st;
    bool is_incoming;
    struct hf_tls_door *door;          /* that let it in, while it is on the lists */
    struct hf_tls_stream *prev, *next; /* of the door's */
    struct hf_tls_stream *silent_prev, *silent_next;
    uint64_t silent_ms; /* since then, 0 = it is not on that list */
    struct hf_tls_judge judge;
    char *host;
    struct hf_timer deadline;
    struct hf_buf early; /* written by the owner before the stream was open */
    struct hf_job job;
    bool is_working; /* then the rest is the thread's */
    struct hf_buf in, out;
    enum hf_tls_result result;
    char why[256];
};

static inline struct hf_tls_stream *hf_tls_of(struct hf_stream *s)
{
    return (struct hf_tls_stream *)(void *)s;
}

/* bio.c */
BIO_METHOD *hf_tls_bio_method(void); /* NULL: out of memory */
/* Gives an SSL object its place to read and write. */
bool hf_tls_bio_attach(SSL *ssl, BIO_METHOD *method, struct hf_tls_io *io);

/* certificate.c: any thread */
struct hf_tls_certificate *hf_tls_certificate_new(X509 *x); /* one block, for hf_free */
/* The first error that OpenSSL has queued for this thread, in words. */
void hf_tls_last_error(char *out, size_t cap);

/* stream.c */
extern const struct hf_stream_events hf_tls_under_events;
struct hf_tls_stream *hf_tls_stream_new(struct hf_tls *tls, struct hf_tls_context *cx);
/* The tasks of `tls`. */
void hf_tls_read_ready(struct hf_task *task);
void hf_tls_write_out(struct hf_task *task);
/* The handshake is over and the owner knows of the stream: reads what has come behind it. */
void hf_tls_stream_go_on(struct hf_tls_stream *st);
/* Something is wrong: what was written still goes out, on_close says the rest. */
void hf_tls_stream_break(struct hf_tls_stream *st, int rc);
/* The stream below is gone, and no thread works on this one. */
void hf_tls_stream_gone(struct hf_tls_stream *st);
/* The last one to go frees what all share. */
void hf_tls_unshare(struct hf_tls *tls);

/* handshake.c */
void hf_tls_shake_opened(struct hf_tls_stream *st); /* outgoing: the stream below is open */
void hf_tls_shake_input(struct hf_tls_stream *st, const uint8_t *bytes, size_t n);
void hf_tls_shake_failed(struct hf_tls_stream *st, int rc, const char *why);
/* It ends, one way or the other: off all lists. */
void hf_tls_shake_leave(struct hf_tls_stream *st);
void hf_tls_shake_free(struct hf_tls_shake *sh); /* NULL allowed */

#endif
