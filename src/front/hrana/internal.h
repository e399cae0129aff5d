/* internal.h: the state of this folder on the loop thread. HTTP and JSON are in call.h.
 *
 * hrana.c    the port and the life of the front
 * conn.c     connections: back-pressure, timeouts and background jobs
 * serve.c    the stages of a request: login, token, SQL.RUN
 * download.c the stages of GET /dump
 * session.c  the clients inside the process that run the commands
 *
 * Each connection has a session. A session whose request leaves a transaction open is parked under a ticket, and the
 * request that presents the ticket takes it, on whichever connection it arrives. A session can thus outlive its
 * connection, so each is a holder (base/holders.h). They have the same owner, and only the connection waits. */
#ifndef HF_HRANA_INTERNAL_H
#define HF_HRANA_INTERNAL_H

#include "base/list.h"
#include "base/table.h"
#include "base/worker.h"
#include "command/client.h"
#include "hrana/call.h"
#include "hrana/hrana.h"
#include "redis/session.h"

#define HF_HRANA_ADDRESS_BYTES 64

struct hf_hrana {
    struct hf_hrana_config config;
    struct hf_list conns;
    uint32_t conn_count;
    struct hf_table parked;
    struct hf_worker worker;
    uint64_t token; /* the greatest log index that a response has reflected */
    struct hf_counter *requests, *refused;
    struct hf_timer tick;
    struct hf_task end;
    void (*done)(void *data); /* not NULL: closing */
    void *done_data;
};

struct hf_hrana_session {
    struct hf_table_link link; /* while it is parked; the hash is ticket[0] */
    struct hf_hrana *front;
    struct hf_net_session *net;
    struct hf_hrana_conn *conn; /* NULL: parked */
    struct hf_buf identity;     /* of the request with which it has logged in; empty = none */
    uint64_t users_era;         /* when it was opened or has logged in */
    bool has_tried_password, is_browser;
    bool is_forwarded; /* by a proxy */
    char address[HF_HRANA_ADDRESS_BYTES];
    uint64_t ticket[2];
    struct hf_timer expiry;
};

/* A request is in memory twice: as the body and the pipeline, and then as the pipeline and the command. */
#define HF_HRANA_COPIES 2u

typedef void hf_hrana_stage(struct hf_hrana_conn *c);

struct hf_hrana_conn {
    struct hf_hrana *front;
    struct hf_list_node in_front;
    struct hf_stream *stream;             /* NULL: closed while a job runs */
    struct hf_hrana_session *own, *taken; /* either may be NULL */
    enum {
        HF_HRANA_READING, /* the codec has the call */
        HF_HRANA_WAITING, /* with a request, for the client to read the previous response */
        HF_HRANA_SERVING,
        HF_HRANA_WRITING,  /* a large response, in parts */
        HF_HRANA_DUMPING,  /* waits for the client to read a part of a dump */
        HF_HRANA_FLUSHING, /* the last response */
        HF_HRANA_LINGERING,
        HF_HRANA_CLOSED
    } state;
    bool is_last; /* the connection ends after the response */
    uint64_t active_ms;
    size_t pending_at_tick; /* bytes of incomplete input and unsent output */
    struct hf_task task;
    struct hf_timer next_turn;
    struct hf_account account;
    struct hf_rights_user *owner; /* held; it remains after its session has been parked */
    bool lacks_memory;            /* its request waits for the holder */
    size_t call_bytes;            /* the memory of the call when the loop last had it */
    char address[HF_HRANA_ADDRESS_BYTES];

    /* the request */
    struct hf_hrana_call *call; /* NULL while the codec has it */
    bool is_complete, is_in_transaction;
    struct hf_buf identity;
    uint64_t renewed_ms; /* of the transaction of a dump */

    /* its current command or job */
    hf_hrana_stage *then;
    struct hf_hrana_session *runner; /* of the command; NULL when it has its reply */
    struct hf_slice words[4];
    uint32_t word_count;
    bool is_sent, has_job;
    enum hf_outcome outcome; /* of the command, with its reply */
    struct hf_buf scratch;
    struct hf_job job;
    void (*work)(struct hf_hrana_call *call);
};

/* hrana.c */
void hf_hrana_conn_gone(struct hf_hrana *h);

/* conn.c */
void hf_hrana_conn_accept(struct hf_hrana *h, struct hf_stream *s);
void hf_hrana_conn_tick(struct hf_hrana_conn *c, uint64_t now_ms);
/* Closes the connection now if it is idle, and otherwise after its response. */
void hf_hrana_conn_end(struct hf_hrana_conn *c);
/* Its memory now belongs to the user of this session, or to nobody if that is NULL. */
void hf_hrana_conn_set_owner(struct hf_hrana_conn *c, const struct hf_hrana_session *s);
/* Continues with the body of a request whose head has been accepted. */
void hf_hrana_conn_read_body(struct hf_hrana_conn *c);
/* Runs `work` on the worker, and then `then`, unless the connection has closed meanwhile. */
void hf_hrana_conn_work(struct hf_hrana_conn *c, void (*work)(struct hf_hrana_call *call), hf_hrana_stage *then);
/* The buffers of the call have changed. No job may be running. */
void hf_hrana_conn_count_memory(struct hf_hrana_conn *c);
/* Like hf_hrana_conn_respond, but the worker prints the reply. */
void hf_hrana_conn_print(struct hf_hrana_conn *c);
/* Sends the response and ends the request. If the call has no body yet, the codec prints its reply. */
void hf_hrana_conn_respond(struct hf_hrana_conn *c);
void hf_hrana_conn_refuse(struct hf_hrana_conn *c, unsigned status, const char *code, const char *message);

/* serve.c */
/* Continues with a call that has arrived from the codec. */
void hf_hrana_serve(struct hf_hrana_conn *c);

/* download.c */
/* Begins the response to GET /dump, after the login. */
void hf_hrana_download_begin(struct hf_hrana_conn *c);
/* In the state HF_HRANA_DUMPING: the client has read the output, or next_turn has expired. */
void hf_hrana_download_continue(struct hf_hrana_conn *c);

/* session.c */
/* Increases when a user or a password changes. */
uint64_t hf_hrana_users_era(const struct hf_hrana *h);
/* Replaces c->own. Leaves it NULL if the node has too many clients or is stopping. */
void hf_hrana_session_open(struct hf_hrana_conn *c, bool is_browser);
/* Rolls back its transaction and interrupts its query. Accepts NULL. */
void hf_hrana_session_close(struct hf_hrana_session *s);
/* Runs c->words. `then` is called later, with a flat reply in c->call->reply, and c->outcome. */
void hf_hrana_session_run(struct hf_hrana_session *s, uint32_t word_count, hf_hrana_stage *then);
/* Likewise runs the pipeline of the call, in its database and at its read level. */
void hf_hrana_session_run_sql(struct hf_hrana_session *s, hf_hrana_stage *then);
/* Raises the tokens of the port and of the call to that of the session, which may be NULL. */
void hf_hrana_session_note_token(struct hf_hrana_conn *c, const struct hf_hrana_session *s);
void hf_hrana_session_park(struct hf_hrana_session *s, uint64_t ticket[2]);
/* Sets c->taken, unless the ticket is unknown or was issued to another identity. */
bool hf_hrana_session_take(struct hf_hrana_conn *c, const uint64_t ticket[2]);
/* The transaction of c->taken has ended. */
void hf_hrana_session_release(struct hf_hrana_conn *c);
bool hf_hrana_session_has_identity(const struct hf_hrana_session *s, struct hf_slice identity);

#endif
