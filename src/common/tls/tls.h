/* tls.h: encryption (TLS 1.2 and 1.3) on top of any hf_stream, for whoever connects: clients, HTTP, other nodes. What
 * comes out is an hf_stream again, which its owner uses like that of TCP.
 *
 * Handshakes run on a thread of their own; afterwards all happens on the loop thread. OpenSSL stays behind this header.
 * Functions are for the loop thread unless said otherwise. */
#ifndef HF_TLS_TLS_H
#define HF_TLS_TLS_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"

struct hf_tls;         /* the thread, and what all streams share */
struct hf_tls_context; /* certificate, key, authorities and rules; does not change any more */

/* A handshake may take so long; beyond so many unfinished ones who has been silent for longest is closed, and when
 * nobody is (we are the slow ones) the new one. */
#define HF_TLS_HANDSHAKE_MS        10000u
#define HF_TLS_UNFINISHED_MAX      1000u
#define HF_TLS_UNFINISHED_QUIET_MS 1000u

/* ---- contexts ------------------------------------------------------------------------------------ */

/* Whether those who connect show a certificate, which one of our authorities must have signed. */
enum hf_tls_asking { HF_TLS_ASKS_NOT, HF_TLS_ASKS, HF_TLS_REQUIRES };

/* NULL and "" both mean: not given. Files are in PEM form. */
struct hf_tls_settings {
    const char *cert_file; /* ours and its intermediates, in any order */
    const char *key_file, *key_pass;
    const char *client_cert_file, *client_key_file, *client_key_pass; /* in their place where we connect; not given:
                                                                       * those there too */
    const char *ca_file, *ca_dir;                                     /* authorities whose certificates are taken */
    enum hf_tls_asking asking;
    const char *protocols;    /* "TLSv1.2 TLSv1.3", in any order; not given = both */
    const char *ciphers;      /* of TLS 1.2, as OpenSSL names them */
    const char *ciphersuites; /* of TLS 1.3 */
    bool prefers_own_ciphers;
    bool keeps_no_sessions;           /* nobody can take up an earlier session: a whole handshake each time */
    uint64_t sessions_max, session_s; /* 0 = OpenSSL's */
    /* Since 1970. Unless it is 0, a damaged file is refused, and so is a chain that is not valid at that time. */
    int64_t now_s;
    /* The context in use, or NULL: a chain that lacks an intermediate does not replace it. */
    const struct hf_tls_context *replaces;
};

/* Reads the files: any thread that may wait for a disk. Errors come with `why`, which names the file and what is wrong
 * with it. The caller has the first share. */
HF_MUST_CHECK int hf_tls_context_new(const struct hf_tls_settings *settings, struct hf_tls_context **out, char *why,
                                     size_t why_size);
/* Any thread. Streams have shares of theirs, so old connections go on when a new context takes over. */
struct hf_tls_context *hf_tls_context_share(struct hf_tls_context *cx);
void hf_tls_context_drop(struct hf_tls_context *cx); /* NULL allowed */
/* Seconds since 1970. */
struct hf_tls_validity {
    int64_t begins_s, ends_s;
};
enum hf_tls_dated {
    HF_TLS_OWN,       /* our certificate, and the intermediates that are presented with it */
    HF_TLS_AUTHORITY, /* all its issuers that are known, and the longest-lived authority of ca_file */
    HF_TLS_N_DATED
};
/* Of the one that expires first; ends_s is INT64_MAX if there is none. */
struct hf_tls_validity hf_tls_context_validity(const struct hf_tls_context *cx, enum hf_tls_dated which);
/* "" or what is irregular about the files, although they can be used. */
const char *hf_tls_context_warning(const struct hf_tls_context *cx);
/* The same when the same files and settings made both. */
#define HF_TLS_DIGEST_BYTES 32
struct hf_slice hf_tls_context_digest(const struct hf_tls_context *cx);

/* ---- the other side's certificate ---------------------------------------------------------------- */

/* Names may contain any byte, also 0: compare them with their length. */
struct hf_tls_certificate {
    struct hf_slice common_name;  /* CN of the subject; empty when it has none or several */
    const struct hf_slice *names; /* alternative names: "DNS:host", "URI:text", "IP:10.0.0.1" */
    uint32_t n_names;
};

/* Whether this side may connect, once an authority of the context is known to have signed its certificate. NULL: it has
 * shown none, which only a context that does not require one lets through. False: why not, for the log. */
struct hf_tls_judge {
    bool (*cb)(void *data, const struct hf_tls_certificate *certificate, char *why, size_t why_size);
    void *data;
};

/* Of a stream of this folder, as long as it lives; NULL: it has shown none. */
const struct hf_tls_certificate *hf_tls_stream_certificate(const struct hf_stream *s);
bool hf_tls_is_stream(const struct hf_stream *s);
/* In on_close: what was wrong with the handshake, or what the other side did not like in it; "" = it ended for another
 * reason. */
const char *hf_tls_stream_why(const struct hf_stream *s);
/* "TLSv1.3", and the cipher as OpenSSL names it. */
const char *hf_tls_stream_version(const struct hf_stream *s);
const char *hf_tls_stream_cipher(const struct hf_stream *s);

/* ---- streams ------------------------------------------------------------------------------------- */

HF_MUST_CHECK int hf_tls_open(struct hf_env *env, struct hf_stats *stats, struct hf_tls **out);
/* Ends unfinished handshakes. Streams that are still there live on; the last one frees what they share. NULL allowed.
 */
void hf_tls_close(struct hf_tls *tls);

/* Where encrypted streams come in. Embedded by its owner, who fills in the first part and zeroes the rest. */
struct hf_tls_door {
    struct hf_tls *tls;
    struct hf_tls_context *context;          /* for those that come from now on; the owner's share */
    struct hf_tls_judge judge;               /* cb NULL: whoever the context lets through may connect */
    const struct hf_listener_events *events; /* on_accept comes after the handshake, under the same rules */
    void *data;
    const char *plain_reply; /* sent unencrypted to a client that does not use TLS; static text, NULL = nothing */
    /* private */
    struct hf_tls_stream *unfinished;
};

/* A TCP stream that has just come (on_accept of a listener), or one of which the owner has read the first bytes
 * already, to see whether it is encrypted (HF_TLS_FIRST_BYTE). It belongs to the door from now on. */
void hf_tls_door_take(struct hf_tls_door *door, struct hf_stream *under, struct hf_slice first);
/* Ends its unfinished handshakes. */
void hf_tls_door_close(struct hf_tls_door *door);
/* Each TLS connection begins with it. */
#define HF_TLS_FIRST_BYTE 0x16

/* As env->connect; on_open comes after the handshake, and timeout_ms holds for connecting, HF_TLS_HANDSHAKE_MS for what
 * follows. The context's authorities must have signed the other side's certificate. host: it must be for this name or
 * address; NULL: for any, and `judge` decides (cb NULL: nobody does). */
HF_MUST_CHECK int hf_tls_connect(struct hf_tls *tls, struct hf_tls_context *cx, const char *address,
                                 uint64_t timeout_ms, const char *host, const struct hf_tls_judge *judge,
                                 const struct hf_stream_events *events, void *data, struct hf_stream **out);

#endif
