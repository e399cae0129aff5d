/* link.h: one connection of `holdfast bench` and its requests in flight. run.c decides what to send and when. */
#ifndef HF_BENCH_LINK_H
#define HF_BENCH_LINK_H

#include "bench/bench.h"
#include "tool/secure.h"

struct hf_bench_sent {
    uint64_t due;
    uint32_t kind;      /* of the load */
    uint32_t n_replies; /* including that of a renewal before it */
};

struct hf_bench_link {
    int fd;   /* -1 = none */
    SSL *ssl; /* NULL: without TLS */
    struct hf_secure_wire wire;
    bool is_to_write; /* wire.out is not empty */
    struct hf_bench_link *next_to_write;
    uint32_t server;
    uint32_t greetings_left; /* replies to await before sending requests */
    struct hf_bench_session session;
    uint64_t renewed_ns;        /* of the session */
    struct hf_bench_sent *sent; /* requests in flight, in a ring of size plan->pipeline */
    uint32_t first, n;
    uint32_t replies; /* received so far for the oldest request */
    struct hf_bench_answer answer;
    uint64_t heard_ns; /* the time of the last progress; if disconnected, of the next attempt */
    struct hf_buf out;
    size_t out_at;
    bool is_waiting_to_write;
    struct hf_bench_link *next_with_room; /* open loop */
    bool has_room;                        /* it is on that list */
};

struct hf_bench_run {
    const struct hf_tool *tool;
    const struct hf_bench_plan *plan;
    const struct hf_bench_servers *servers;
    struct hf_bench_load *load;
    struct hf_bench_result *result;
    struct hf_bench_link *clients;
    struct hf_bench_sent *sent_by_clients;
    struct hf_bench_link *first_with_room, *last_with_room;
    /* With TLS, input is decrypted and output is written in batches, which uses the CPU caches better. */
    struct hf_bench_link *to_write;
    uint32_t n_with_room, n_ready;
    int epoll, timer;
    uint64_t now, begun, end, connected_ns; /* begun is 0 while connecting; no request is due after end */
    uint64_t counted_from;                  /* requests due earlier belong to the warm-up */
    uint64_t idle_ns;                       /* time spent waiting for replies or for the next request */
    bool has_session;                       /* some requests need one */
    bool is_counting, is_over;              /* the measured period has begun; sending has ended */
    uint64_t sent, n_counted, under_way, timer_at;
    char trouble[256]; /* why the last connection failed */
    uint8_t *buf;
};

static inline bool hf_bench_link_is_ready(const struct hf_bench_link *c)
{
    return c->fd >= 0 && c->greetings_left == 0;
}

/* Starts to connect and queues the initial commands. greetings_left counts their replies. */
void hf_bench_link_open(struct hf_bench_run *run, struct hf_bench_link *c);
/* Closes the connection for the given reason. The requests in flight may or may not have been executed. The next
 * attempt uses another server. */
void hf_bench_link_drop(struct hf_bench_run *run, struct hf_bench_link *c, const char *why);
void hf_bench_link_drop_by_errno(struct hf_bench_run *run, struct hf_bench_link *c);
/* Queues a renewal of the session if one is due, and returns whether it did. With several shards, HF.ONCE renews none.
 */
bool hf_bench_link_renew(const struct hf_bench_run *run, struct hf_bench_link *c);
/* Completes the oldest request; `error` is NULL on success. */
void hf_bench_link_end_request(struct hf_bench_run *run, struct hf_bench_link *c, const char *error);
/* Sends as much of c->out as the kernel accepts. With TLS, hf_bench_links_write does that for all connections. May drop
 * the connection. */
void hf_bench_link_flush(struct hf_bench_run *run, struct hf_bench_link *c);
void hf_bench_links_write(struct hf_bench_run *run);
/* With TLS: reads the available input without decrypting it. May drop the connection. */
void hf_bench_link_read(struct hf_bench_run *run, struct hf_bench_link *c);

#endif
