/* link.h: one connection of `holdfast bench` and the requests under way on it. run.c decides what is sent
 * when. */
#ifndef HF_BENCH_LINK_H
#define HF_BENCH_LINK_H

#include "bench/bench.h"
#include "tool/secure.h"

struct hf_bench_sent {
    uint64_t due;
    uint32_t kind; /* of the load */
};

struct hf_bench_link {
    int fd;   /* -1 = none */
    SSL *ssl; /* NULL: without TLS */
    struct hf_secure_wire wire;
    bool is_to_write; /* something is in wire.out */
    struct hf_bench_link *next_to_write;
    uint32_t server;
    uint32_t greetings_left; /* answers until requests may be sent */
    struct hf_bench_session session;
    struct hf_bench_sent *sent; /* requests under way, in a ring of plan->pipeline */
    uint32_t first, n;
    uint32_t replies; /* to the first one, so far */
    struct hf_bench_answer answer;
    uint64_t heard_ns; /* the last sign of progress; without a connection: when to try again */
    struct hf_buf out;
    size_t out_at;
    bool is_waiting_to_write;
    struct hf_bench_link *next_with_room; /* open loop */
    bool has_room;                        /* is in that list */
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
    /* with TLS: all that was read is decrypted together, and written together: caches */
    struct hf_bench_link *to_write;
    uint32_t n_with_room, n_ready;
    int epoll, timer;
    uint64_t now, begun, end, connected_ns; /* begun 0: still connecting; end: nothing is due from then on */
    uint64_t counted_from;                  /* what was due before belongs to the warm-up */
    uint64_t idle_ns;                       /* waited for answers or for the next request */
    bool has_session;                       /* some requests need one */
    bool is_counting, is_over;              /* the clock runs; nothing more is sent */
    uint64_t sent, n_counted, under_way, timer_at;
    char trouble[256]; /* why the last connection failed */
    uint8_t *buf;
};

static inline bool hf_bench_link_is_ready(const struct hf_bench_link *c)
{
    return c->fd >= 0 && c->greetings_left == 0;
}

/* Begins to connect. What the server has to hear first is queued; greetings_left counts its answers. */
void hf_bench_link_open(struct hf_bench_run *run, struct hf_bench_link *c);
/* Ends the connection, with the reason; the requests under way may or may not have happened. Another server's turn is
 * next. */
void hf_bench_link_drop(struct hf_bench_run *run, struct hf_bench_link *c, const char *why);
void hf_bench_link_drop_by_errno(struct hf_bench_run *run, struct hf_bench_link *c);
/* The oldest request is over; error NULL: with success. */
void hf_bench_link_end_request(struct hf_bench_run *run, struct hf_bench_link *c, const char *error);
/* Sends c->out, as much as the kernel takes; with TLS hf_bench_links_write does so, for all connections. May drop it.
 */
void hf_bench_link_flush(struct hf_bench_run *run, struct hf_bench_link *c);
void hf_bench_links_write(struct hf_bench_run *run);
/* With TLS: takes what has come, still encrypted. May drop the connection. */
void hf_bench_link_read(struct hf_bench_run *run, struct hf_bench_link *c);

#endif
