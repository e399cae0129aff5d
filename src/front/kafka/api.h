/* api.h: the interface between Kafka connections and the handlers of APIs. Loop thread only.
 *
 * A connection decodes a request into a call and passes it to `start` of its API. A handler is a chain of steps. Each
 * step ends with exactly one of the functions under "the end of a step", and must not use the call after it:
 *
 *     static void start(struct hf_kafka_call *call)
 *     {
 *         const struct request *request = call->request;
 *
 *         hf_kafka_word_str(call, "_group-heartbeat");
 *         hf_kafka_word(call, request->group);
 *         hf_kafka_submit(call, finish);
 *     }
 *     static void finish(struct hf_kafka_call *call)
 *     {
 *         struct response *response = call->response;
 *
 *         response->error = (int16_t)hf_kafka_read_int(call);
 *         hf_kafka_respond(call);
 *     }
 *
 * If the connection closes, no further step runs. Everything that a call points to lives as long as the call: the
 * request, its words, the replies of its commands, and memory from hf_kafka_alloc. A response may point into them,
 * and to static data, but to nothing else: it may be encoded on an I/O thread, after the connection has closed.
 *
 * A call starts when all earlier calls of its connection have been answered, as in Kafka; see HF_KAFKA_PIPELINED. */
#ifndef HF_KAFKA_API_H
#define HF_KAFKA_API_H

#include "broker/broker.h"
#include "client/client.h"
#include "kafka/message.h"
#include "map/map.h"
#include "topic/errors.h"
#include "topic/place.h"

struct hf_kafka_call;
typedef void hf_kafka_step(struct hf_kafka_call *call);

/* ---- APIs ----------------------------------------------------------------------------------------- */

enum hf_kafka_api_flags {
    HF_KAFKA_BEFORE_LOGIN = 1 << 0, /* any other request closes a connection that has to authenticate */
    /* May start while earlier calls with this flag wait for the replies of their commands. Commands run in order. */
    HF_KAFKA_PIPELINED = 1 << 1,
    HF_KAFKA_REPEATABLE = 1 << 2, /* its commands are idempotent, and are submitted again after HF_OUTCOME_UNKNOWN */
    HF_KAFKA_GUARDED = 1 << 3,    /* hf_stale_request.is_guarded */
    HF_KAFKA_TENANT = 1 << 4,     /* tenants may use it; other APIs return CLUSTER_AUTHORIZATION_FAILED to them */
};

/* The errors of an API for commands without a result. HF_OUTCOME_TOO_LARGE is always 10. */
struct hf_kafka_errors {
    int16_t unknown;  /* the command may have been executed */
    int16_t not_done; /* no leader, overload, a feature level that is too low, a node that is loading */
    int16_t no_space;
    int16_t denied;
};
#define HF_KAFKA_ERRORS(unknown, not_done, no_space, denied)                                                           \
    {HF_KAFKA_##unknown, HF_KAFKA_##not_done, HF_KAFKA_##no_space, HF_KAFKA_##denied##_AUTHORIZATION_FAILED}
#define HF_KAFKA_ERRORS_OF_PARTITIONS HF_KAFKA_ERRORS(REQUEST_TIMED_OUT, NOT_LEADER_OR_FOLLOWER, STORAGE_ERROR, TOPIC)
#define HF_KAFKA_ERRORS_OF_ADMIN      HF_KAFKA_ERRORS(REQUEST_TIMED_OUT, NOT_CONTROLLER, STORAGE_ERROR, TOPIC)
/* denied: GROUP or TRANSACTIONAL_ID */
#define HF_KAFKA_ERRORS_OF_COORDINATOR(denied)                                                                         \
    HF_KAFKA_ERRORS(COORDINATOR_NOT_AVAILABLE, COORDINATOR_NOT_AVAILABLE, COORDINATOR_NOT_AVAILABLE, denied)

#define HF_KAFKA_NEVER_FLEXIBLE INT16_MAX

/* Each file exports one array of these, which ends with a zeroed row and is listed in table.c. */
struct hf_kafka_api {
    const char *name; /* as in Kafka: "JoinGroup" */
    int16_t key, version_min, version_max, first_flexible;
    const struct hf_kafka_schema *request, *response;
    unsigned flags;
    struct hf_kafka_errors errors;
    hf_kafka_step *start;
    /* Sets this error for everything that the request names, in a response that earlier steps may have begun. May be
     * called instead of `start`. It is not a step: the caller sends the response. The message may be empty. */
    void (*fail)(struct hf_kafka_call *call, int16_t error, struct hf_slice message);
};

/* Returns NULL for an unknown key. */
const struct hf_kafka_api *hf_kafka_api_find(int16_t key);
#define HF_KAFKA_KEY_MAX 75

/* ---- connections and calls ------------------------------------------------------------------------ */

/* What handlers see of a connection. */
struct hf_kafka_session {
    struct hf_env *env;
    struct hf_clients *clients;
    const struct hf_local_ops *node;
    struct hf_stats *stats;
    struct hf_broker *broker;
    struct hf_client client;
    struct hf_login login;
    uint64_t realm; /* in which all its commands run; 0 = the root */
    /* Owned by sasl.c. Both pointers are initially NULL; `sasl` is freed with hf_free. */
    struct hf_kafka_sasl *sasl;
    /* While this is set, a frame is a bare token for this step, in call->body, and has no `api` and `request`. */
    hf_kafka_step *on_token;
    /* Owned by produce.c, initially 0. */
    int16_t produce_error;
    uint64_t produce_error_until;
    uint32_t n_moving; /* calls that follow their partitions to other shards. No call starts meanwhile */
};

struct hf_kafka_call {
    struct hf_kafka_session *session;
    const struct hf_kafka_api *api;
    int16_t version;
    uint64_t number;           /* counts the calls of the connection, from 1 */
    struct hf_slice client_id; /* empty if it is null */
    struct hf_slice body;      /* the encoded request. The call owns these bytes, and a handler may change them */
    void *request;
    void *response;            /* has its preset values */
    void *data;                /* for the handler */
    hf_kafka_step *on_abandon; /* optional; runs if the connection closes while a command is in flight */
    bool is_silent;            /* no response is sent (Produce with acks 0) */
    bool closes;               /* the connection is closed after this call and its response */
    uint32_t n_refusals;       /* owned by rights.c */
    struct hf_kafka_arena arena;
    /* The next command. Handlers may set options, such as `level`, before hf_kafka_submit. */
    struct hf_dispatch_req req;
    struct hf_reader reply; /* of the last command */
};

static inline void *hf_kafka_alloc(struct hf_kafka_call *call, size_t n, size_t size)
{
    return hf_kafka_arena_alloc(&call->arena, n, size);
}
/* Gives an HF_KAFKA_ARRAY_OF structures `count` elements with preset values. The count may be reduced later. */
#define HF_KAFKA_MAKE(call, array, count, schema)                                                                      \
    ((array).n = (uint32_t)(count), (array).at = hf_kafka_arena_structs(&(call)->arena, (array).n, &(schema)))
/* The same for numbers and strings, which are zeroed. */
#define HF_KAFKA_MAKE_LIST(call, array, count)                                                                         \
    ((array).n = (uint32_t)(count), (array).at = hf_kafka_alloc(call, (array).n, sizeof *(array).at))
struct hf_slice hf_kafka_copy(struct hf_kafka_call *call, struct hf_slice bytes);
struct hf_slice hf_kafka_printf(struct hf_kafka_call *call, const char *fmt, ...)
    __attribute__((format(printf, 2, 3), nonnull));

/* Reports whether this call has passed the same name and partition before. A read must answer each only once, or a
 * small request could have a huge response. The name is borrowed. */
bool hf_kafka_is_repeated(struct hf_kafka_call *call, struct hf_slice name, int32_t partition);

/* Reads an error code from the reply of a command. If the node has submitted the command again after an unknown
 * outcome, a refusal says nothing about the earlier attempt, so it becomes the API's error for an unknown outcome. */
int16_t hf_kafka_read_error(struct hf_kafka_call *call);

/* Reports whether the responses to all earlier calls of the connection have been sent. A pipelined call is woken
 * (hf_kafka_wake) when that becomes true. */
bool hf_kafka_is_first(struct hf_kafka_call *call);
/* All later writes of the connection fail as stale requests do, and it is closed after their responses. */
void hf_kafka_refuse_later_writes(struct hf_kafka_call *call);

/* Returns a revision that the log had before the client sent this request: `seen` in transaction/transaction.h. */
uint64_t hf_kafka_seen_revision(struct hf_kafka_call *call);
/* The response reflects this revision, and the client waits for it before it sends another request of its kind. */
void hf_kafka_note_revision(struct hf_kafka_call *call, uint64_t revision);

/* ---- commands ------------------------------------------------------------------------------------- */

/* Append a word to the next command, call->req.args. Bytes are borrowed; numbers are written in decimal. */
void hf_kafka_word(struct hf_kafka_call *call, struct hf_slice word);
void hf_kafka_word_str(struct hf_kafka_call *call, const char *word);
void hf_kafka_word_int(struct hf_kafka_call *call, int64_t value);

/* Read the next value of call->reply. A value of another type sets reply.failed, and all later reads return 0 or
 * nothing. hf_kafka_respond then closes the connection instead of sending the response. */
int64_t hf_kafka_read_int(struct hf_kafka_call *call);           /* INT or BOOL */
struct hf_slice hf_kafka_read_bytes(struct hf_kafka_call *call); /* BULK or STATUS; NULL gives a NULL pointer */
uint32_t hf_kafka_read_array(struct hf_kafka_call *call);        /* elements, or pairs of a MAP; NULL gives 0 */

/* ---- the end of a step ---------------------------------------------------------------------------- */

/* Runs the words as an internal command, or else a public one, as the connection's user. `next` runs if the reply is
 * not an error, and may submit another command. Otherwise the call fails with the error for the outcome, or with
 * INVALID_REQUEST for an error reply of the command itself. */
void hf_kafka_submit(struct hf_kafka_call *call, hf_kafka_step *next);
/* The same without a check of permissions, for a handler that has checked them or will filter the reply. */
void hf_kafka_submit_unchecked(struct hf_kafka_call *call, hf_kafka_step *next);
/* Not a step. The next command, which must have no slot, runs in this shard instead of the node's own. It does not wait
 * for the commands of other calls. It has no effect for a tenant. */
void hf_kafka_choose_shard(struct hf_kafka_call *call, uint32_t shard);
/* Runs `next` when this node knows the users well enough to allow or refuse this command (hf_login_must_wait), which
 * may be before this function returns. Fails the call if it cannot. hf_kafka_submit includes this. */
void hf_kafka_admit(struct hf_kafka_call *call, const struct hf_command *command, struct hf_args args,
                    hf_kafka_step *next);
/* Runs `work` with hf_broker_work and then `next` on the loop. `work` may use the call, but not its session. */
void hf_kafka_work(struct hf_kafka_call *call, hf_kafka_step *work, hf_kafka_step *next);
/* Runs `next` after this time, or soon after hf_kafka_wake; after 0 ms, in this turn of the loop. Frees the replies of
 * the call's commands and what it has allocated since hf_kafka_keep, so that it may wait any number of times. */
void hf_kafka_wait(struct hf_kafka_call *call, uint64_t ms, hf_kafka_step *next);
/* Not a step. A handler calls it once, before its first wait. */
void hf_kafka_keep(struct hf_kafka_call *call);
/* Not a step. Has no effect unless the call is in hf_kafka_wait. */
void hf_kafka_wake(struct hf_kafka_call *call);
/* Sends call->response after those of all earlier calls. */
void hf_kafka_respond(struct hf_kafka_call *call);
/* The same for a bare token. */
void hf_kafka_respond_token(struct hf_kafka_call *call, struct hf_slice token);
/* Calls `fail` of the API and responds. */
void hf_kafka_fail(struct hf_kafka_call *call, int16_t error, const char *message);

/* ---- the cluster ---------------------------------------------------------------------------------- */

struct hf_kafka_broker {
    int32_t id;
    struct hf_slice host;
    int32_t port;
    struct hf_slice rack; /* its zone; a NULL pointer if it has none */
    bool is_serving;      /* it is a connected voter, or is named as a leader */
};

struct hf_kafka_shard {
    int32_t leader;                    /* the broker to name as leader and coordinator; -1 = none */
    HF_KAFKA_ARRAY_OF(int32_t) voters; /* the replicas of its partitions, the leader first */
    HF_KAFKA_ARRAY_OF(int32_t) in_sync;
};

/* The members as the client of a call can reach them. */
struct hf_kafka_cluster {
    struct hf_slice id;
    int32_t self;
    int32_t controller; /* the leader of hf_kafka_controller_shard */
    HF_KAFKA_ARRAY_OF(struct hf_kafka_broker) brokers;
    const struct hf_kafka_shard *own;  /* has no leader and no voters in the child of a pending split */
    const struct hf_kafka_shard *home; /* the same, or the shard of a tenant */
    bool is_of_tenant;
    struct hf_kafka_shard *shards;
    uint32_t n_shards;
    const struct hf_map *map; /* for hf_kafka_shard_of */
};

/* The result belongs to the call. */
struct hf_kafka_cluster *hf_kafka_cluster(struct hf_kafka_call *call);
/* Closes the connection silently if this node cannot list the brokers yet, because the client would forget them. */
void hf_kafka_withhold_partial(struct hf_kafka_call *call, const struct hf_kafka_cluster *cluster);
/* Only in the step that has called hf_kafka_cluster. The parent of a pending split still has the child's slots.
 * A tenant's shard has all slots for it. */
const struct hf_kafka_shard *hf_kafka_shard_of(const struct hf_kafka_cluster *cluster, uint32_t slot);

/* A topic in the reply of _metadata. With an error, it has no partitions. */
struct hf_kafka_topic {
    int16_t error;
    struct hf_slice name, id;
    struct hf_placement placement;
};
void hf_kafka_read_topic(struct hf_kafka_call *call, struct hf_kafka_topic *out);

uint32_t hf_kafka_own_shard(struct hf_kafka_call *call);
/* Returns the newest map that this node knows, or NULL unless it is sharded. It is valid during this step. */
const struct hf_map *hf_kafka_map(struct hf_kafka_call *call);
/* Returns a shard that can read the common state now, preferably the node's own. */
uint32_t hf_kafka_shard_with_leader(struct hf_kafka_call *call);
/* Reports whether a batch that this shard has refused is sent to the owner of its slot, instead of being returned. */
bool hf_kafka_follows_split(struct hf_kafka_call *call, uint32_t slot, bool is_idempotent);

/* ---- tenants -------------------------------------------------------------------------------------- */

/* Binds the connection to the realm of its login, at the first call. Returns false if the login has another by now. */
bool hf_kafka_bind(struct hf_kafka_call *call);
/* Returns the tenant's slot, or in the root this one. */
uint32_t hf_kafka_slot_for(const struct hf_kafka_call *call, uint32_t slot);
/* Returns the shard that defines the client's topics and coordinates its transactions: 0, or that of its tenant. */
uint32_t hf_kafka_controller_shard(struct hf_kafka_call *call);
/* Reports whether the client is a tenant of another shard. Its commands are forwarded unless the handler refuses. */
bool hf_kafka_is_elsewhere(struct hf_kafka_call *call);
/* Like hf_kafka_follows_split, for the slot of a tenant. Returns false in the root. */
bool hf_kafka_follows_tenant(struct hf_kafka_call *call, bool is_idempotent);

#endif
