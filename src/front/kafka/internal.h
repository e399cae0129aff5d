/* internal.h: the state of the front and of its connections. Handlers see only api.h.
 *
 * front.c   ports, the tick and shutdown
 * wire.c    the codec of a connection: frames, decoding and encoding. Only this file runs on I/O threads
 * conn.c    one connection: the order of calls, back-pressure, timeouts
 * call.c    one call: the ends of its steps
 * shards.c  the members and the changes of other shards
 * tenant.c  the realm and the shard of a tenant
 * rates.c   the rate limits of users, and throttle_time_ms
 * words.c   the words of a command and the values of its reply
 * table.c   the list of APIs, and ApiVersions */
#ifndef HF_KAFKA_INTERNAL_H
#define HF_KAFKA_INTERNAL_H

#include "base/assert.h"
#include "base/codec.h"
#include "base/table.h"
#include "broker/stale.h"
#include "dispatch/chore.h"
#include "kafka/api.h"
#include "kafka/codec.h"
#include "kafka/kafka.h"

#define HF_KAFKA_KEY_FETCH        1
#define HF_KAFKA_KEY_API_VERSIONS 18
/* The requests of a connection that are decoded and not yet answered. */
#define HF_KAFKA_FLIGHTS_MAX 256u

#define HF_KAFKA_REDIRECTIONS_MAX 16u

/* See followers.c. */
struct hf_kafka_followers {
    struct hf_timer check;
    bool is_healthy;                       /* at the last check */
    uint32_t n_failed_checks, n_forwarded; /* in a row */
    uint64_t committed[2];                 /* the commit index at the last two checks, the older one first */
    uint64_t first_forwarded_ms, behind_until_ms;
    uint64_t last_leader; /* the last one that a check has found; 0 = none */
    struct hf_counter *served, *forwarded, *redirected, *returned;
};

/* What followers.c knows of a connection. */
struct hf_kafka_consumer {
    uint64_t last_call; /* the number of the last fetch that could be served by another node */
    uint64_t redirections[HF_KAFKA_REDIRECTIONS_MAX]; /* the positions of the fetches that were redirected */
    uint32_t n_redirections, n_holds;
    uint64_t held_until_ms, forget_at_ms;
    bool is_for_learner; /* the last route */
    bool avoids_learners;
};

/* See shards.c. Times are 0 until the first change. */
struct hf_kafka_shards {
    struct hf_mesh_listener listener;
    uint32_t n_shards;
    bool is_splitting, is_parent; /* any shard has a pending split; this one has */
    uint64_t moved_ms;            /* when a split last began or ended */
    struct hf_slots moving_slots; /* of the last split in which this shard was the parent or the child */
    uint64_t moving_until_ms;     /* UINT64_MAX while that is pending */
    struct {
        uint64_t term, elected_ms; /* the first leader of a shard does not count as elected */
    } leaders[HF_SHARDS_MAX];
};

/* See former.c. */
struct hf_kafka_voter {
    struct hf_list_node in_shard;
    struct hf_kafka_member member;
    uint64_t until_ms; /* UINT64_MAX while it is a connected voter */
    bool is_removed;
};

struct hf_kafka {
    struct hf_kafka_config config;
    struct hf_kafka_session common; /* the members that all sessions share */
    struct hf_router *router;
    struct hf_scram_maker *scram_maker;
    struct hf_fetch_sessions *fetch_sessions;
    uint32_t n_waiting; /* calls in hf_kafka_wait */
    struct hf_kafka_port {
        struct hf_kafka *kafka;
        enum hf_kafka_listener listener;
        struct hf_list voters[HF_SHARDS_MAX];
    } ports[HF_KAFKA_LISTENERS];
    struct hf_list conns; /* newest first */
    uint32_t n_streams;   /* includes connections that are being closed */
    struct hf_timer tick;
    struct hf_kafka_followers followers;
    struct hf_kafka_shards shards;
    uint64_t leaderless_since_ms; /* 0 = there was a leader at the last tick */
    uint64_t next_warning_ms;
    enum hf_drain drain;
    uint64_t redirected_until_ms;
    uint64_t noted_revision; /* the greatest of hf_kafka_note_revision */
    struct hf_task last_task;
    void (*done)(void *data); /* set by hf_kafka_close */
    void *done_data;
    uint64_t stop_deadline_ms;
    struct hf_counter *input_bytes, *output_bytes, *protocol_errors, *stale_requests;
    struct hf_gauge *connected;
    struct hf_kafka_api_stats {
        struct hf_counter *failed;
        struct hf_histogram *duration_us;
    } api_stats[HF_KAFKA_KEY_MAX + 1];
};

struct hf_kafka_conn {
    struct hf_kafka_session session;
    struct hf_kafka *kafka;
    struct hf_list_node in_conns;
    struct hf_stream *stream;
    struct hf_route *route;
    struct hf_account account;
    struct hf_task task;
    struct hf_chore chore; /* the deferred task */
    enum hf_kafka_listener listener;
    struct hf_stale_client stale;
    struct hf_list fetch_sessions;
    struct hf_kafka_consumer consumer;
    uint64_t seen_revision;
    struct hf_kafka_flight *first_waiting, *last_waiting, *first_call, *last_call;
    struct hf_kafka_flight *notice;   /* of a frame that waits for room; usually NULL */
    size_t waiting_bytes, call_bytes; /* of the requests that wait, and of those that have started */
    uint32_t n_flights;               /* in both lists */
    size_t largest_response_bytes;    /* since the output queue was last empty */
    size_t unread_at_tick;
    uint64_t received_at_tick;
    uint64_t active_ms; /* the last input or output */
    bool is_paused, is_closing, has_checked_certificate;
    bool has_woken;      /* some call is woken */
    bool is_bound;       /* session.realm is set */
    bool has_noted;      /* seen_revision is that of a response */
    bool is_settled;     /* it is winding down, and all appends have been answered */
    bool is_dismissed;   /* stale.is_refused is set for another reason than a delay */
    bool expects_leader; /* it has used this node as a leader or coordinator, and has not been redirected since */
};

/* A call with what only the front needs. It is the message of the codec in both directions. */
struct hf_kafka_flight {
    struct hf_kafka_call call;
    struct hf_message message;
    struct hf_kafka_flight *next;
    struct hf_kafka_conn *conn; /* NULL after it has closed */
    enum hf_kafka_flight_state {
        HF_KAFKA_IN_STEP,
        HF_KAFKA_ASKING,    /* the route has the news query */
        HF_KAFKA_SUBMITTED, /* the route has the command */
        HF_KAFKA_WORKING,
        HF_KAFKA_WAITING,
        HF_KAFKA_ANSWERED,
    } state;
    struct hf_kafka_header header;
    const char *problem; /* static; why the frame is not a valid request */
    uint64_t started_ns;
    struct hf_stale_request stale;
    uint64_t throttle_ms; /* when it was admitted */
    uint32_t words_cap, n_repeats;
    uint32_t shard; /* of hf_kafka_choose_shard, if has_shard is set */
    hf_kafka_step *next_step, *work, *admitted;
    struct hf_job job;
    struct hf_timer wait_timer;
    bool is_woken;
    struct hf_kafka_arena kept_arena;   /* of hf_kafka_keep */
    const struct hf_command *candidate; /* of hf_kafka_admit */
    struct hf_args candidate_args;
    struct hf_kafka_news *news;
    struct hf_kafka_kept *replies;
    struct hf_table named; /* for hf_kafka_is_repeated */
    struct hf_slice token;
    bool has_token, has_failed, is_of_node, is_stale, has_shard;
    bool needs_own_log; /* its command has a revision that only the log of this shard is known to have */
    /* Not a call: a large frame of this size has begun. The connection returns the notice when it has room. */
    bool is_notice;
    uint32_t size;
    uint8_t frame[]; /* the request as it arrived, without its length */
};

static inline struct hf_kafka_flight *hf_kafka_flight_in(struct hf_message *m)
{
    return HF_CONTAINER_OF(m, struct hf_kafka_flight, message);
}

static inline struct hf_kafka_flight *hf_kafka_flight_of(struct hf_kafka_call *call)
{
    return (struct hf_kafka_flight *)call;
}

static inline struct hf_kafka_format hf_kafka_format_of(const struct hf_kafka_api *api, int16_t version)
{
    return (struct hf_kafka_format){version, version >= api->first_flexible};
}

static inline int32_t hf_kafka_broker_id(const struct hf_kafka_members *members, uint64_t member)
{
    return (int32_t)hf_node_number(members->shard, member);
}

/* front.c */
void hf_kafka_stream_gone(struct hf_kafka *kafka);
/* Reports whether a warning about a client may be logged now; their rate is limited. */
bool hf_kafka_may_warn(struct hf_kafka *kafka);

/* wire.c */
/* Like hf_codec_attach. */
struct hf_stream *hf_kafka_wire_attach(struct hf_kafka_conn *c, struct hf_stream *s,
                                       const struct hf_stream_events *events);

/* conn.c */
void hf_kafka_conn_accept(struct hf_kafka *kafka, enum hf_kafka_listener listener, struct hf_stream *s);
/* Sends responses and starts calls later in this turn of the loop. */
void hf_kafka_conn_wake(struct hf_kafka_conn *c);
void hf_kafka_conn_tick(struct hf_kafka_conn *c, uint64_t now_ms);
/* The tick of a connection that is to be closed, because the node is stopping or its writes are refused. */
void hf_kafka_conn_wind_down(struct hf_kafka_conn *c);
/* Reports whether its call waits for records or for a group. */
bool hf_kafka_conn_is_blocked(const struct hf_kafka_conn *c);
size_t hf_kafka_conn_input_bytes(const struct hf_kafka_conn *c);
/* Counts and logs a violation of the protocol. The caller closes the connection. */
void hf_kafka_conn_complain(struct hf_kafka_conn *c, const char *problem, int key, int version);
/* Responses that have been written are flushed in any case. Not allowed inside a step. */
void hf_kafka_conn_close(struct hf_kafka_conn *c, bool sends_answered);

/* call.c */
/* Runs the first step. */
void hf_kafka_call_start(struct hf_kafka_flight *f);
/* Counts an answered call, and sets message.bytes to all of its memory. */
void hf_kafka_call_conclude(struct hf_kafka_flight *f);
/* Any thread. */
void hf_kafka_call_free(struct hf_kafka_flight *f);
/* Runs the next step of a call that is woken. */
void hf_kafka_call_resume(struct hf_kafka_flight *f);
/* The connection is closing. Frees the call, unless the route or the worker has it. */
void hf_kafka_call_abandon(struct hf_kafka_flight *f);
/* For hf_route_set_guard. */
enum hf_clearance hf_kafka_call_guard(struct hf_dispatch_req *req);
/* For hf_route_close. */
void hf_kafka_call_release(struct hf_dispatch_req *req);

/* rates.c, for connections for which hf_login_is_limited is true */
/* Like hf_login_admit, for the first request that waits. */
bool hf_kafka_rates_admit(struct hf_kafka_conn *c);
/* Counts the replies of an answered call, and sets the throttle time in its response. */
void hf_kafka_rates_conclude(struct hf_kafka_flight *f, size_t reply_bytes);

/* followers.c */
void hf_kafka_followers_start(struct hf_kafka *kafka);
void hf_kafka_followers_stop(struct hf_kafka *kafka);
/* Counts an answered Fetch. */
void hf_kafka_followers_conclude(struct hf_kafka_flight *flight);

/* drain.c */
/* Call before a handler starts. Returns true if the response must be NOT_COORDINATOR. */
bool hf_kafka_drain_refuses(struct hf_kafka_call *call);
/* Returns true if the caller must send the client to the leader. */
bool hf_kafka_drain_redirects(struct hf_kafka_call *call);

/* former.c */
void hf_kafka_voters_note(struct hf_kafka *kafka, enum hf_kafka_listener listener,
                          const struct hf_kafka_members *members);
void hf_kafka_voters_free(struct hf_kafka *kafka);

/* shards.c */
void hf_kafka_shards_start(struct hf_kafka *kafka);
void hf_kafka_shards_stop(struct hf_kafka *kafka);
/* Lists the members of any shard, with their addresses for the listener of this connection. */
void hf_kafka_members(const struct hf_kafka_conn *c, uint32_t shard, struct hf_kafka_members *out);
/* Passes the members of a shard to hf_kafka_voters_note. */
void hf_kafka_observe_members(struct hf_kafka *kafka, uint32_t shard);
/* Reports whether this node forwards writes, and rebalance is about to remove a voter of its shard. */
bool hf_kafka_may_be_removed(struct hf_kafka_call *call);
/* Sets the fields that depend on the shard to which the command is about to be sent. */
void hf_kafka_shards_describe(const struct hf_kafka_flight *f, const struct hf_dispatch_req *req,
                              struct hf_stale_request *out);

/* words.c */
/* Sets a name that CLIENT LIST shows. Spaces and unprintable bytes are replaced. */
void hf_kafka_label(char **field, struct hf_slice text);

#endif
