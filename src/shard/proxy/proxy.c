/* proxy.c: the streams between nodes over which commands are forwarded; see proxy.h.
 *
 * A message of the PROXY channel (type 1, the only one) is a sequence of records, so that the commands of one loop turn
 * share a frame. A record is a u32 length of the rest, a u8 kind, and the following fields, all little-endian:
 *
 *   1 CALL           u64 connection, u64 sequence, u64 term, u32 n >= 1, then n words (wire.h): u32 length, bytes
 *   2 REPLY          u64 connection, u64 sequence, u8 fate (1 answered, 2 refused), flat reply
 *   3 END            u64 connection
 *   4 CALL_INDEXED   as CALL, and the connection gets REPLY_INDEXED from now on
 *   5 REPLY_INDEXED  u64 connection, u64 sequence, u8 fate, u64 log index that the reply reflects, flat reply
 *   6 NAME           u64 random name of the stream, not 0; the leader marks all later calls
 *
 * `connection` is the client's number on the calling node. `sequence` identifies the call in the life of a process, and
 * increases on a stream. Its low CELL_BITS are the call's position in the caller's table, so a reply matches exactly
 * one call or none. In the latter case the call was given up, or the peer is faulty and the stream is closed.
 *
 * A stream carries at most WINDOW_BYTES of unanswered commands (hf_queue_takes); beyond that, clients wait on the
 * calling node. The answering node closes a stream that has more than REMOTES_MAX clients or SERVED_MAX unanswered
 * commands, or whose unread replies exceed REPLIES_BYTES_HIGH for REPLIES_STALL_MS, or REPLIES_BYTES_MAX at all. */
#include "proxy/proxy.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/table.h"
#include "base/util.h"
#include "proxy/wire.h"
#include "resp/resp.h"

#include <inttypes.h>

#define MESSAGE_RECORDS 1u
#define NO_CONNECTION   0u /* for calls that belong to no client */

enum record_kind {
    RECORD_CALL = 1,
    RECORD_REPLY = 2,
    RECORD_END = 3,
    RECORD_CALL_INDEXED = 4,
    RECORD_REPLY_INDEXED = 5,
    RECORD_NAME = 6,
};

#define RECORD_HEADER_BYTES 5u
#define CALL_HEADER_BYTES   28u
#define REPLY_HEADER_BYTES  17u

#define CELL_BITS          HF_PROXY_CELL_BITS
#define CELLS_MAX          (1u << CELL_BITS)
#define WINDOW_BYTES       (32u << 20)
#define RESERVE_BYTES      (32u << 20) /* beyond the window, for light calls */
#define REMOTES_MAX        (256u << 10)
#define BANNED_MAX         (64u << 10) /* streams in one term */
#define SERVED_MAX         (1u << 20)
#define REPLIES_BYTES_HIGH (32u << 20)
#define REPLIES_STALL_MS   10000u
#define REPLIES_BYTES_MAX  (1u << 30)
#define RECORD_BYTES_MAX   (UINT32_C(1) << 30)
/* Records are collected up to this size; a larger one travels in a message of its own. */
#define MESSAGE_BYTES (64u << 10)
/* A stream takes this many numbers at a time, so that the calls to other shards do not interrupt its runs of marks. */
#define NUMBERS_TAKEN 1024u
/* A link whose queue was full is tried again after this long. */
#define RETRY_MS 5u

/* One link and what goes over it, in both directions. */
struct hf_proxy_stream {
    struct hf_table_link by_link; /* a leader may have a stream from every node of every shard */
    struct hf_list_node in_proxy, in_unflushed;
    struct hf_proxy *p;
    struct hf_link *link;
    bool is_doomed; /* closed by us; its end is still to be told */
    /* calling */
    struct hf_list unanswered;    /* calls, in the order of their sending */
    struct hf_proxy_call *unsent; /* the first one whose record waits in `calls` */
    struct hf_buf calls;
    size_t window_bytes;
    uint64_t id;                /* its name; 0 = none */
    uint64_t number;            /* of its last call */
    uint64_t given_up_sequence; /* the highest */
    /* answering */
    uint64_t peer_id;
    struct hf_buf replies;
    uint64_t answered_bytes; /* all that `replies` has ever had */
    struct hf_buf claims;    /* struct kept_claim, in the order of their replies */
    uint64_t stalled_ms;     /* since when `replies` is above REPLIES_BYTES_HIGH without progress, 0 = it is not */
    struct hf_table remotes;
    uint32_t n_served;
};

struct kept_claim {
    struct hf_claim claim;
    uint64_t answered_bytes; /* at the end of its reply */
};

struct hf_proxy_remote {
    struct hf_table_link link; /* the hash is the connection number: these are consecutive */
    struct hf_proxy_stream *stream;
    uint64_t last_sequence;
    uint32_t n_served; /* commands without an answer */
    bool wants_index;
    void *state;
};

struct cell {
    struct hf_proxy_call *call; /* NULL = free */
    uint32_t next_free;
};

struct hf_proxy {
    struct hf_env *env;
    struct hf_resp_limits limits;
    struct hf_proxy_handler handler;
    bool has_handler;
    struct hf_list streams, unflushed;
    struct hf_table streams_by_link;
    struct cell *cells;
    uint32_t n_cells, first_free; /* UINT32_MAX = none free */
    uint64_t numbers_taken;       /* in units of NUMBERS_TAKEN */
    struct hf_prng prng;
    struct hf_buf banned; /* u64 names of streams */
    uint64_t banned_term;
    struct hf_buf prefix; /* encoded words before the arguments of the call being sent */
    uint32_t n_prefix;
    struct hf_slice *words; /* of the command being handed over */
    uint32_t words_cap;
    bool is_record_alone; /* in its message */
    struct hf_task flush_task;
    struct hf_timer retry_timer;
    struct hf_counter *calls_total, *lost_total, *refused_total, *served_total;
};

/* ---- streams ------------------------------------------------------------------------------------------ */

/* Reversible, so that equal hashes mean the same link. */
static uint64_t hash_of(const struct hf_link *link)
{
    uint64_t n = (uint64_t)(uintptr_t)link * UINT64_C(0x9e3779b97f4a7c15);

    return n ^ n >> 32;
}

static struct hf_proxy_stream *find_stream(struct hf_proxy *p, const struct hf_link *link)
{
    return hf_table_find(&p->streams_by_link, hash_of(link));
}

static void flush_later(struct hf_proxy_stream *s)
{
    if (!hf_list_holds(&s->p->unflushed, &s->in_unflushed))
        hf_list_append(&s->p->unflushed, &s->in_unflushed);
    s->p->env->post(s->p->env, &s->p->flush_task);
}

/* After this the stream may be gone. */
static void doom(struct hf_proxy_stream *s, const char *why)
{
    if (s->is_doomed)
        return;
    s->is_doomed = true;
    HF_LOG_WARN("proxy", "closed a stream", "peer=%" PRIu64 " reason=\"%s\"", hf_link_node_id(s->link), why);
    hf_link_close(s->link);
}

static void put_record(struct hf_buf *out, enum record_kind kind, size_t body)
{
    hf_buf_put_u32(out, (uint32_t)(body + 1));
    hf_buf_put_u8(out, (uint8_t)kind);
}

static size_t record_size(const uint8_t *record)
{
    return 4 + (size_t)hf_load_u32(record);
}

static bool is_call(uint8_t kind)
{
    return kind == RECORD_CALL || kind == RECORD_CALL_INDEXED;
}

static bool is_reply(uint8_t kind)
{
    return kind == RECORD_REPLY || kind == RECORD_REPLY_INDEXED;
}

/* A reply's record without the `len` bytes of the reply. index NULL: a plain REPLY. */
static void put_reply_head(struct hf_buf *out, uint64_t connection, uint64_t sequence, enum hf_proxy_fate fate,
                           const uint64_t *index, size_t len)
{
    if (index)
        put_record(out, RECORD_REPLY_INDEXED, REPLY_HEADER_BYTES + 8 + len);
    else
        put_record(out, RECORD_REPLY, REPLY_HEADER_BYTES + len);
    hf_buf_put_u64(out, connection);
    hf_buf_put_u64(out, sequence);
    hf_buf_put_u8(out, (uint8_t)fate);
    if (index)
        hf_buf_put_u64(out, *index);
}

static void mark_sent(struct hf_proxy_stream *s, uint32_t n_calls)
{
    for (; n_calls > 0; n_calls--) {
        HF_ASSERT(s->unsent != NULL);
        s->unsent->is_sent = true;
        s->unsent = HF_LIST_NEXT(struct hf_proxy_call, s->unsent, in_stream);
    }
}

/* An answer that no message can carry: say so instead. The command may have had its effect. */
static int send_too_large(struct hf_proxy_stream *s, const uint8_t *record)
{
    struct hf_reply reply = {0};
    struct hf_buf out = {0};
    struct hf_slice part;
    int rc;

    hf_cause_format(HF_CAUSE_REPLY_TOO_LARGE, 0, &reply);
    put_reply_head(&out, hf_load_u64(record + RECORD_HEADER_BYTES), hf_load_u64(record + RECORD_HEADER_BYTES + 8),
                   HF_PROXY_ANSWERED, NULL, reply.buf.len);
    hf_buf_move(&out, &reply.buf);
    part = hf_buf_slice(&out);
    rc = hf_link_send(s->link, MESSAGE_RECORDS, false, &part, 1);
    hf_buf_free(&out);
    hf_reply_free(&reply);
    return rc;
}

/* Send a large record from where it is. The link keeps the buffer, and `out` gets a new one with the records behind. */
static int lend_record(struct hf_proxy_stream *s, struct hf_buf *out, struct hf_slice record)
{
    struct hf_link_loan loan = {.bytes = record, .release = hf_free, .data = out->data};
    const uint8_t *end = record.ptr + record.len;
    struct hf_buf rest = {0};
    int rc = hf_link_send_loan(s->link, MESSAGE_RECORDS, hf_slice(NULL, 0), &loan);

    if (rc == 0) {
        hf_buf_put(&rest, end, (size_t)(out->data + out->len - end));
        *out = rest;
    }
    return rc;
}

/* Send what was collected, in messages of whole records; what the link does not take stays. */
static int send_records(struct hf_proxy_stream *s, struct hf_buf *out)
{
    size_t at = 0;
    int rc = 0;

    while (at < out->len) {
        size_t end = at;
        uint32_t n_calls = 0, n = 0;
        struct hf_slice part;

        do {
            size_t size = record_size(out->data + end);

            if (n > 0 && end - at + size > MESSAGE_BYTES)
                break;
            if (is_call(out->data[end + 4]))
                n_calls++;
            end += size;
            n++;
        } while (end < out->len);
        part = hf_slice(out->data + at, end - at);
        if (part.len > HF_BUF_LARGE_BYTES && part.len > out->len - end) {
            rc = lend_record(s, out, part);
            end = rc == 0 ? 0 : end;
        } else {
            rc = hf_link_send(s->link, MESSAGE_RECORDS, false, &part, 1);
        }
        if (rc == HF_E_LIMIT && n == 1 && is_reply(out->data[at + 4]))
            rc = send_too_large(s, out->data + at);
        if (rc < 0)
            break;
        mark_sent(s, n_calls);
        at = end;
    }
    hf_buf_consume(out, at);
    return rc;
}

/* A single large reply, such as that of a script, may have to wait for the one before it. Closing the stream would make
 * all commands on it UNKNOWN. */
static bool are_replies_stalled(struct hf_proxy_stream *s, bool has_sent)
{
    uint64_t now_ms;

    if (s->replies.len <= REPLIES_BYTES_HIGH) {
        s->stalled_ms = 0;
        return false;
    }
    now_ms = s->p->env->boot_ms(s->p->env);
    if (has_sent || s->stalled_ms == 0)
        s->stalled_ms = now_ms;
    return s->replies.len > REPLIES_BYTES_MAX || now_ms - s->stalled_ms >= REPLIES_STALL_MS;
}

/* Releases the claims of all replies except those in the last unsent_bytes. */
static void release_claims(struct hf_proxy_stream *s, uint64_t unsent_bytes)
{
    struct kept_claim *kept = (void *)s->claims.data;
    size_t n = 0;

    while (n < s->claims.len / sizeof *kept && kept[n].answered_bytes + unsent_bytes <= s->answered_bytes)
        hf_claim_release(&kept[n++].claim);
    hf_buf_consume(&s->claims, n * sizeof *kept);
}

static void flush_stream(struct hf_proxy_stream *s)
{
    struct hf_proxy *p = s->p;
    size_t replies_len = s->replies.len;
    int rc = 0, rc2 = 0;

    if (s->is_doomed)
        return;
    if (s->calls.len > 0)
        rc = send_records(s, &s->calls);
    if (s->replies.len > 0)
        rc2 = send_records(s, &s->replies);
    if (s->claims.len != 0)
        release_claims(s, s->replies.len + hf_link_queued(s->link));
    if (s->replies.len == 0 && s->replies.cap > REPLIES_BYTES_HIGH)
        hf_buf_free(&s->replies);
    if (s->calls.len == 0 && s->replies.len == 0 && s->claims.len == 0)
        hf_list_remove(&p->unflushed, &s->in_unflushed);
    if (are_replies_stalled(s, s->replies.len < replies_len)) {
        doom(s, "the other side does not read its replies");
        return;
    }
    if ((rc == HF_E_BUSY || rc2 == HF_E_BUSY || s->claims.len != 0) && !hf_timer_is_active(&p->retry_timer))
        p->env->timer_start(p->env, &p->retry_timer, RETRY_MS);
    /* HF_E_CLOSED: the end of the link is about to be told. Anything else is no way to go on. */
    if ((rc < 0 && rc != HF_E_BUSY && rc != HF_E_CLOSED) || (rc2 < 0 && rc2 != HF_E_BUSY && rc2 != HF_E_CLOSED))
        doom(s, "a message cannot be sent");
}

static void flush_all(struct hf_proxy *p)
{
    HF_LIST_EACH_SAFE (struct hf_proxy_stream, s, &p->unflushed, in_unflushed)
        flush_stream(s);
}

static void on_flush(struct hf_task *task)
{
    flush_all(task->data);
}

static void on_retry(struct hf_timer *timer)
{
    flush_all(timer->data);
}

/* ---- calling ------------------------------------------------------------------------------------------ */

static bool take_cell(struct hf_proxy *p, uint32_t *out)
{
    uint32_t cell = p->first_free;

    if (cell == UINT32_MAX) {
        uint32_t n = p->n_cells ? p->n_cells * 2 : 64;

        if (p->n_cells == CELLS_MAX)
            return false;
        p->cells = hf_realloc(p->cells, n * sizeof *p->cells);
        for (uint32_t i = n; i > p->n_cells; i--) {
            p->cells[i - 1].call = NULL;
            p->cells[i - 1].next_free = p->first_free;
            p->first_free = i - 1;
        }
        p->n_cells = n;
        cell = p->first_free;
    }
    p->first_free = p->cells[cell].next_free;
    *out = cell;
    return true;
}

static void put_call(struct hf_buf *out, uint64_t term, const struct hf_proxy_call *call, const struct hf_args *args)
{
    const struct hf_proxy *p = call->stream->p;

    put_record(out, call->wants_index ? RECORD_CALL_INDEXED : RECORD_CALL, call->bytes - RECORD_HEADER_BYTES);
    hf_buf_put_u64(out, call->connection);
    hf_buf_put_u64(out, call->sequence);
    hf_buf_put_u64(out, term);
    hf_buf_put_u32(out, p->n_prefix + args->n);
    hf_buf_put(out, p->prefix.data, p->prefix.len);
    for (uint32_t i = 0; i < args->n; i++)
        hf_buf_put_slice(out, args->at[i]);
}

/* On its own at once, so that a command which no message can carry is known to be one here and now. */
static int send_alone(struct hf_proxy_stream *s, uint64_t term, struct hf_proxy_call *call, const struct hf_args *args)
{
    struct hf_link_loan loan = {.release = hf_free};
    int rc = s->calls.len > 0 ? send_records(s, &s->calls) : 0;

    if (rc < 0)
        return rc;
    put_call(&call->memory, term, call, args);
    loan.bytes = hf_buf_slice(&call->memory);
    loan.data = call->memory.data;
    rc = hf_link_send_loan(s->link, MESSAGE_RECORDS, hf_slice(NULL, 0), &loan);
    if (rc == 0)
        call->memory = (struct hf_buf){0};
    return rc;
}

static bool has_room(const struct hf_proxy_stream *s, uint64_t bytes, bool is_light)
{
    return hf_queue_takes(s->window_bytes, bytes, WINDOW_BYTES) ||
           (is_light && s->window_bytes + bytes <= WINDOW_BYTES + RESERVE_BYTES);
}

static int queue_call(struct hf_proxy *p, struct hf_link *link, enum hf_wire_kind kind, uint64_t connection,
                      uint64_t term, const struct hf_args *args, struct hf_proxy_call *call)
{
    struct hf_proxy_stream *s = find_stream(p, link);
    uint64_t bytes = RECORD_HEADER_BYTES + CALL_HEADER_BYTES + p->prefix.len;
    uint32_t cell;

    HF_ASSERT(p->n_prefix + args->n > 0);
    if (s == NULL || s->is_doomed)
        return HF_E_CLOSED;
    for (uint32_t i = 0; i < args->n; i++)
        bytes += 4 + (uint64_t)args->at[i].len;
    if (bytes > RECORD_BYTES_MAX)
        return HF_E_LIMIT;
    /* The window may be full of the blocked commands that only such a message ends. */
    if (kind != HF_WIRE_LEAVE && kind != HF_WIRE_ABANDON && kind != HF_WIRE_FENCE && kind != HF_WIRE_INQUIRY &&
        !has_room(s, bytes, call->is_light))
        return HF_E_BUSY;
    if (!take_cell(p, &cell))
        return HF_E_BUSY;
    if (call->wants_mark && s->id == 0) {
        /* The low bits keep the name from being 0, and tell the members whether to record its marks (witness.c). */
        s->id = hf_prng_next(&p->prng) << 2 | (hf_link_node_id(link) == 0 ? HF_PROXY_OTHER_SHARD : 1);
        put_record(&s->calls, RECORD_NAME, sizeof s->id);
        hf_buf_put_u64(&s->calls, s->id);
    }
    call->stream_id = s->id;
    call->connection = connection;
    if (s->number % NUMBERS_TAKEN == 0)
        s->number = p->numbers_taken++ * NUMBERS_TAKEN;
    call->sequence = (++s->number << CELL_BITS) | cell;
    call->stream = s;
    call->bytes = (size_t)bytes;
    call->is_sent = false;
    if (bytes <= MESSAGE_BYTES) {
        put_call(&s->calls, term, call, args);
        flush_later(s);
    } else {
        int rc = send_alone(s, term, call, args);

        if (rc < 0) {
            p->cells[cell].next_free = p->first_free;
            p->first_free = cell;
            if (s->calls.len > 0)
                flush_later(s);
            return rc;
        }
        call->is_sent = true;
    }
    p->cells[cell].call = call;
    hf_list_append(&s->unanswered, &call->in_stream);
    if (!call->is_sent && s->unsent == NULL)
        s->unsent = call;
    s->window_bytes += call->bytes;
    hf_counter_add(p->calls_total, 1);
    return 0;
}

static int send_call(struct hf_proxy *p, struct hf_link *link, enum hf_wire_kind kind, uint64_t connection,
                     uint64_t term, const struct hf_args *args, struct hf_proxy_call *call)
{
    int rc;

    p->n_prefix = hf_wire_put_prefix(&p->prefix, kind, call->request, call->is_write);
    call->request = NULL;
    rc = queue_call(p, link, kind, connection, term, args, call);
    hf_buf_free(&call->memory);
    return rc;
}

int hf_proxy_send(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term,
                  const struct hf_args *args, struct hf_proxy_call *call)
{
    return send_call(p, link, HF_WIRE_COMMAND, connection, term, args, call);
}

int hf_proxy_ask(struct hf_proxy *p, struct hf_link *link, const struct hf_args *args, struct hf_proxy_call *call)
{
    return send_call(p, link, HF_WIRE_ASK, NO_CONNECTION, 0, args, call);
}

static int send_about(struct hf_proxy *p, struct hf_link *link, enum hf_wire_kind kind, uint64_t term,
                      uint64_t stream_id, struct hf_proxy_call *call)
{
    uint8_t name[sizeof stream_id];
    struct hf_slice word = hf_slice(name, sizeof name);

    hf_store_u64(name, stream_id);
    return send_call(p, link, kind, NO_CONNECTION, term, &(struct hf_args){&word, 1}, call);
}

int hf_proxy_fence(struct hf_proxy *p, struct hf_link *link, uint64_t term, uint64_t stream_id,
                   struct hf_proxy_call *call)
{
    return send_about(p, link, HF_WIRE_FENCE, term, stream_id, call);
}

int hf_proxy_inquire(struct hf_proxy *p, struct hf_link *link, uint64_t after, uint64_t stream_id,
                     struct hf_proxy_call *call)
{
    return send_about(p, link, HF_WIRE_INQUIRY, after, stream_id, call);
}

static void on_message_done(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply)
{
    (void)fate;
    (void)reply;
    hf_free(call);
}

static bool send_message(struct hf_proxy *p, struct hf_link *link, enum hf_wire_kind kind, uint64_t connection,
                         uint64_t term, const struct hf_args *args)
{
    struct hf_proxy_call *call = hf_calloc(1, sizeof *call);

    call->cb = on_message_done;
    if (send_call(p, link, kind, connection, term, args, call) == 0)
        return true;
    hf_free(call);
    return false;
}

bool hf_proxy_leave(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term)
{
    return send_message(p, link, HF_WIRE_LEAVE, connection, term, &(struct hf_args){0});
}

bool hf_proxy_abandon(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term)
{
    return send_message(p, link, HF_WIRE_ABANDON, connection, term, &(struct hf_args){0});
}

bool hf_proxy_tell(struct hf_proxy *p, struct hf_link *link, struct hf_slice bytes)
{
    return send_message(p, link, HF_WIRE_TELL, NO_CONNECTION, 0, &(struct hf_args){&bytes, 1});
}

bool hf_proxy_has_room(struct hf_proxy *p, const struct hf_link *link, uint64_t bytes, bool is_light)
{
    const struct hf_proxy_stream *s = find_stream(p, link);

    return s != NULL && has_room(s, bytes, is_light);
}

void hf_proxy_end(struct hf_proxy *p, struct hf_link *link, uint64_t connection)
{
    struct hf_proxy_stream *s = find_stream(p, link);

    if (s == NULL || s->is_doomed)
        return;
    put_record(&s->calls, RECORD_END, 8);
    hf_buf_put_u64(&s->calls, connection);
    flush_later(s);
}

/* Take a call out of everything and tell its owner. */
static void finish_call(struct hf_proxy *p, struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply)
{
    struct hf_proxy_stream *s = call->stream;
    uint32_t cell = (uint32_t)(call->sequence & (CELLS_MAX - 1));

    HF_ASSERT(p->cells[cell].call == call);
    p->cells[cell].call = NULL;
    p->cells[cell].next_free = p->first_free;
    p->first_free = cell;
    if (s->unsent == call)
        s->unsent = HF_LIST_NEXT(struct hf_proxy_call, call, in_stream);
    hf_list_remove(&s->unanswered, &call->in_stream);
    HF_ASSERT(s->window_bytes >= call->bytes);
    s->window_bytes -= call->bytes;
    call->stream = NULL;
    call->cb(call, fate, reply);
}

void hf_proxy_give_up(struct hf_proxy_call *call)
{
    struct hf_proxy_stream *s = call->stream;

    HF_ASSERT(call->is_sent);
    if (s->given_up_sequence < call->sequence)
        s->given_up_sequence = call->sequence;
    hf_counter_add(s->p->lost_total, 1);
    finish_call(s->p, call, HF_PROXY_LOST, hf_slice(NULL, 0));
}

static void lose_calls(struct hf_proxy *p, struct hf_proxy_stream *s)
{
    struct hf_proxy_call *call;

    while ((call = HF_LIST_FIRST(struct hf_proxy_call, &s->unanswered, in_stream)) != NULL) {
        hf_counter_add(call->is_sent ? p->lost_total : p->refused_total, 1);
        finish_call(p, call, call->is_sent ? HF_PROXY_LOST : HF_PROXY_REFUSED, hf_slice(NULL, 0));
    }
}

/* NULL, or why the stream cannot be believed. */
static const char *take_reply(struct hf_proxy_stream *s, struct hf_reader *in, bool has_index)
{
    struct hf_proxy *p = s->p;
    uint64_t connection = hf_read_u64(in), sequence = hf_read_u64(in);
    uint8_t fate = hf_read_u8(in);
    uint64_t index = has_index ? hf_read_u64(in) : 0;
    uint32_t cell = (uint32_t)(sequence & (CELLS_MAX - 1));
    struct hf_proxy_call *call;
    struct hf_slice reply;

    if (in->failed || (fate != HF_PROXY_ANSWERED && fate != HF_PROXY_REFUSED))
        return "a malformed reply";
    call = cell < p->n_cells ? p->cells[cell].call : NULL;
    /* A leader that was frozen may still answer a call that was given up (R985). */
    if (call == NULL || call->sequence != sequence || call->connection != connection || call->stream != s ||
        !call->is_sent)
        return sequence != 0 && sequence <= s->given_up_sequence ? NULL : "an unexpected reply";
    if (fate == HF_PROXY_REFUSED)
        hf_counter_add(p->refused_total, 1);
    reply = hf_read_bytes(in, hf_reader_left(in));
    call->index = index;
    call->outcome = hf_wire_outcome(reply);
    call->message = reply.len > HF_BUF_LARGE_BYTES && p->is_record_alone ? hf_link_message_block(s->link) : NULL;
    finish_call(p, call, (enum hf_proxy_fate)fate, reply);
    return NULL;
}

void hf_proxy_take_reply(struct hf_proxy_call *call, struct hf_slice reply, struct hf_buf *out)
{
    if (call->message == NULL) {
        hf_buf_put(out, reply.ptr, reply.len);
        return;
    }
    hf_buf_consume(call->message, call->message->len - reply.len);
    hf_buf_move(out, call->message);
}

/* ---- answering ---------------------------------------------------------------------------------------- */

static struct hf_proxy_remote *open_remote(struct hf_proxy_stream *s, uint64_t connection)
{
    struct hf_proxy_remote *r = hf_calloc(1, sizeof *r);

    r->stream = s;
    hf_table_add(&s->remotes, &r->link, connection);
    r->state = s->p->handler.open(s->p->handler.data, r);
    return r;
}

static void close_remote(struct hf_proxy_stream *s, struct hf_proxy_remote *r)
{
    hf_table_remove(&s->remotes, &r->link);
    HF_ASSERT(s->n_served >= r->n_served);
    s->n_served -= r->n_served;
    s->p->handler.close(r->state);
    hf_free(r);
}

static void close_remotes(struct hf_proxy_stream *s)
{
    for (struct hf_proxy_remote *r = hf_table_first(&s->remotes), *next; r; r = next) {
        next = hf_table_next(&s->remotes, &r->link);
        close_remote(s, r);
    }
}

static void answer(struct hf_proxy_remote *r, uint64_t sequence, enum hf_proxy_fate fate, uint64_t index,
                   struct hf_buf *reply)
{
    struct hf_proxy_stream *s = r->stream;

    HF_ASSERT(r->n_served > 0);
    r->n_served--;
    s->n_served--;
    if (s->is_doomed)
        return;
    if (reply->len > RECORD_BYTES_MAX)
        reply->len = 0; /* not a valid value, so the other side makes it UNKNOWN */
    s->answered_bytes -= s->replies.len;
    put_reply_head(&s->replies, r->link.hash, sequence, fate, r->wants_index ? &index : NULL, reply->len);
    hf_buf_move(&s->replies, reply);
    s->answered_bytes += s->replies.len;
    flush_later(s);
}

void hf_proxy_keep_claim(struct hf_proxy_remote *remote, struct hf_claim *claim)
{
    struct kept_claim kept = {*claim, remote->stream->answered_bytes};

    hf_buf_put(&remote->stream->claims, &kept, sizeof kept);
    *claim = (struct hf_claim){0};
}

void hf_proxy_answer(struct hf_proxy_remote *remote, uint64_t sequence, uint64_t index, struct hf_buf *reply)
{
    answer(remote, sequence, HF_PROXY_ANSWERED, index, reply);
}

bool hf_proxy_is_from_other_shard(const struct hf_proxy_remote *remote)
{
    return hf_link_node_id(remote->stream->link) == 0;
}

uint64_t hf_proxy_stream_id(const struct hf_proxy_remote *remote)
{
    return remote->stream->peer_id;
}

static bool is_banned(const struct hf_proxy *p, uint64_t stream_id)
{
    for (size_t at = 0; at < p->banned.len; at += sizeof stream_id)
        if (hf_load_u64(p->banned.data + at) == stream_id)
            return true;
    return false;
}

/* The stream may not have arrived yet, so ending it is not enough: its name stays banned for the term (R979). */
bool hf_proxy_ban(struct hf_proxy_remote *asker, uint64_t stream_id, uint64_t term)
{
    struct hf_proxy *p = asker->stream->p;

    if (term != p->banned_term) /* the calls of earlier terms are refused anyway */
        p->banned.len = 0;
    p->banned_term = term;
    if (stream_id == 0 || stream_id == asker->stream->peer_id || p->banned.len == BANNED_MAX * sizeof stream_id)
        return false;
    if (!is_banned(p, stream_id))
        hf_buf_put_u64(&p->banned, stream_id);
    HF_LIST_EACH_SAFE (struct hf_proxy_stream, s, &p->streams, in_proxy)
        if (s->peer_id == stream_id)
            doom(s, "its node has replaced it");
    return true;
}

bool hf_proxy_take_words(struct hf_proxy_remote *remote, struct hf_buf *out)
{
    struct hf_buf *block = remote->stream->p->is_record_alone ? hf_link_message_block(remote->stream->link) : NULL;

    if (block == NULL || block->len <= HF_BUF_LARGE_BYTES)
        return false;
    *out = *block;
    *block = (struct hf_buf){0};
    return true;
}

void hf_proxy_refuse(struct hf_proxy_remote *remote, uint64_t sequence)
{
    answer(remote, sequence, HF_PROXY_REFUSED, 0, &(struct hf_buf){0});
}

static void handle_call(struct hf_proxy_remote *r, uint64_t sequence, uint64_t term, struct hf_args args)
{
    const struct hf_proxy_handler *handler = &r->stream->p->handler;
    struct hf_request request;
    struct hf_wait_header wait;
    struct hf_reply ok = {0};

    switch (hf_wire_take_prefix(&args, &request, &wait)) {
    case HF_WIRE_COMMAND:
        handler->command(r->state, sequence, term, &request, &args);
        return;
    case HF_WIRE_ASK:
        handler->ask(r->state, sequence, &request, &args);
        return;
    case HF_WIRE_INQUIRY:
        if (handler->inquiry)
            handler->inquiry(r->state, sequence, term, hf_load_u64(args.at[0].ptr));
        else
            hf_proxy_refuse(r, sequence);
        return;
    case HF_WIRE_FENCE:
        if (handler->fence)
            handler->fence(r->state, sequence, term, hf_load_u64(args.at[0].ptr));
        else
            hf_proxy_refuse(r, sequence);
        return;
    case HF_WIRE_LEAVE:
        handler->leave(r->state);
        break;
    case HF_WIRE_ABANDON:
        if (handler->abandon)
            handler->abandon(r->state);
        break;
    case HF_WIRE_TELL:
        handler->tell(r->state, hf_link_node_id(r->stream->link), args.at[0]);
        break;
    }
    hf_reply_ok(&ok);
    hf_proxy_answer(r, sequence, 0, &ok.buf);
    hf_reply_free(&ok);
}

static const char *take_call(struct hf_proxy_stream *s, struct hf_reader *in, bool wants_index)
{
    struct hf_proxy *p = s->p;
    uint64_t connection = hf_read_u64(in), sequence = hf_read_u64(in), term = hf_read_u64(in), bytes = 0;
    uint32_t n = hf_read_u32(in);
    struct hf_proxy_remote *r;

    /* Every word has at least its length: what cannot fit is refused before anything is allocated for it. */
    if (in->failed || n == 0 || n > hf_reader_left(in) / 4 || n > p->limits.args_max)
        return "a malformed command, or one with too many words";
    if (n > p->words_cap) {
        p->words_cap = n;
        p->words = hf_realloc(p->words, n * sizeof *p->words);
    }
    for (uint32_t i = 0; i < n; i++) {
        p->words[i] = hf_read_slice(in);
        bytes += p->words[i].len;
        if (p->words[i].len > p->limits.bulk_bytes_max)
            return "an argument that exceeds the size limit";
    }
    if (!hf_reader_done(in))
        return "a malformed command";
    if (bytes > p->limits.query_bytes_max)
        return "a command that exceeds the size limit";
    r = hf_table_find(&s->remotes, connection);
    if (r == NULL) {
        if (s->remotes.n >= REMOTES_MAX)
            return "too many clients on one stream";
        r = open_remote(s, connection);
    }
    if (sequence <= r->last_sequence)
        return "a command out of order";
    if (s->n_served >= SERVED_MAX)
        return "too many commands without a reply";
    r->last_sequence = sequence;
    r->wants_index = wants_index;
    r->n_served++;
    s->n_served++;
    hf_counter_add(p->served_total, 1);
    handle_call(r, sequence, term, (struct hf_args){p->words, n});
    return NULL;
}

/* An END for a client that is not known is normal: its stream was a former one. */
static const char *take_end(struct hf_proxy_stream *s, struct hf_reader *in)
{
    uint64_t connection = hf_read_u64(in);
    struct hf_proxy_remote *r = hf_table_find(&s->remotes, connection);

    if (!hf_reader_done(in))
        return "a malformed end of a client";
    if (r)
        close_remote(s, r);
    return NULL;
}

static const char *take_name(struct hf_proxy_stream *s, struct hf_reader *in)
{
    uint64_t id = hf_read_u64(in);

    if (!hf_reader_done(in) || id == 0 || s->peer_id != 0)
        return "a malformed or repeated name";
    if (is_banned(s->p, id)) /* its fence has overtaken it (R979) */
        return "its node has replaced it";
    s->peer_id = id;
    return NULL;
}

/* ---- events ------------------------------------------------------------------------------------------- */

void hf_proxy_on_message(struct hf_proxy *p, struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    struct hf_proxy_stream *s = find_stream(p, link);
    struct hf_reader in = hf_reader(payload);
    const char *why = NULL;
    uint8_t kind;

    if (s == NULL || s->is_doomed)
        return;
    if (type != MESSAGE_RECORDS || payload.len == 0)
        why = "an unknown message";
    while (why == NULL && hf_reader_left(&in) > 0) {
        struct hf_reader record = hf_reader(hf_read_slice(&in));

        if (in.failed) {
            why = "a malformed message";
            break;
        }
        p->is_record_alone = record_size(payload.ptr) == payload.len;
        switch (kind = hf_read_u8(&record)) {
        case RECORD_CALL:
        case RECORD_CALL_INDEXED:
            why = p->has_handler ? take_call(s, &record, kind == RECORD_CALL_INDEXED)
                                 : "a command, although this node accepts none";
            break;
        case RECORD_REPLY:
        case RECORD_REPLY_INDEXED:
            why = take_reply(s, &record, kind == RECORD_REPLY_INDEXED);
            break;
        case RECORD_NAME:
            why = take_name(s, &record);
            break;
        case RECORD_END:
            why = take_end(s, &record);
            break;
        default:
            why = "an unknown record";
            break;
        }
        if (s->is_doomed)
            return;
    }
    if (why)
        doom(s, why);
}

void hf_proxy_on_link_up(struct hf_proxy *p, struct hf_link *link)
{
    struct hf_proxy_stream *s = hf_calloc(1, sizeof *s);

    HF_ASSERT(find_stream(p, link) == NULL);
    s->p = p;
    s->link = link;
    hf_list_prepend(&p->streams, &s->in_proxy);
    hf_table_add(&p->streams_by_link, &s->by_link, hash_of(link));
}

static void end_stream(struct hf_proxy *p, struct hf_proxy_stream *s)
{
    s->is_doomed = true;
    hf_list_remove(&p->streams, &s->in_proxy);
    hf_table_remove(&p->streams_by_link, &s->by_link);
    if (hf_list_holds(&p->unflushed, &s->in_unflushed))
        hf_list_remove(&p->unflushed, &s->in_unflushed);
    lose_calls(p, s);
    close_remotes(s);
    hf_buf_free(&s->calls);
    hf_buf_free(&s->replies);
    release_claims(s, 0);
    hf_buf_free(&s->claims);
    hf_table_free(&s->remotes);
    hf_free(s);
}

void hf_proxy_on_link_down(struct hf_proxy *p, struct hf_link *link)
{
    struct hf_proxy_stream *s = find_stream(p, link);

    if (s)
        end_stream(p, s);
}

/* ---- life --------------------------------------------------------------------------------------------- */

int hf_proxy_open(struct hf_env *env, const struct hf_resp_limits *limits, struct hf_stats *stats,
                  struct hf_proxy **out)
{
    struct hf_proxy *p = hf_calloc(1, sizeof *p);

    p->env = env;
    p->limits = *limits;
    p->first_free = UINT32_MAX;
    p->flush_task.data = p->retry_timer.data = p;
    p->flush_task.cb = on_flush;
    p->retry_timer.cb = on_retry;
    p->calls_total = hf_stats_counter(stats, "proxy_calls_total", NULL, "Commands forwarded to the leader");
    p->lost_total = hf_stats_counter(stats, "proxy_calls_lost_total", NULL,
                                     "Forwarded commands whose stream was lost before their reply");
    p->refused_total =
        hf_stats_counter(stats, "proxy_calls_refused_total", NULL,
                         "Forwarded commands that were returned because the other node was not the leader");
    p->served_total = hf_stats_counter(stats, "proxy_served_total", NULL, "Commands that arrived from other nodes");
    *out = p;
    return 0;
}

void hf_proxy_set_seed(struct hf_proxy *p, uint64_t seed)
{
    hf_prng_seed(&p->prng, seed);
}

void hf_proxy_set_handler(struct hf_proxy *p, const struct hf_proxy_handler *handler)
{
    HF_ASSERT(!p->has_handler);
    p->handler = *handler;
    p->has_handler = true;
}

void hf_proxy_close(struct hf_proxy *p)
{
    if (!p)
        return;
    p->env->unpost(p->env, &p->flush_task);
    p->env->timer_stop(p->env, &p->retry_timer);
    while (!hf_list_is_empty(&p->streams))
        end_stream(p, HF_LIST_FIRST(struct hf_proxy_stream, &p->streams, in_proxy));
    p->env->unpost(p->env, &p->flush_task);
    hf_table_free(&p->streams_by_link);
    hf_free(p->cells);
    hf_buf_free(&p->prefix);
    hf_buf_free(&p->banned);
    hf_free(p->words);
    hf_free(p);
}
