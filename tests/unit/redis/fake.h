/* fake.h: a test environment for src/front/redis. The test controls time, loop turns, the kernel's socket buffers, and
 * when the dispatcher replies. It has its own small command table (fake_commands.c). */
#ifndef HF_TEST_NET_FAKE_H
#define HF_TEST_NET_FAKE_H

#include "command/local_ops.h"
#include "command/status.h"
#include "redis/net.h"

struct fake;

/* The test's end of a connection. */
struct fake_client {
    struct hf_stream stream;
    struct fake *fake;
    struct fake_client *next;
    struct hf_buf unread;   /* sent by the test while the server was not reading */
    struct hf_buf queue;    /* written by the server, not yet accepted by the kernel */
    struct hf_buf received; /* accepted by the kernel */
    size_t window;          /* bytes that the kernel will still accept; initially SIZE_MAX */
    size_t unconfirmed;     /* accepted, but not acknowledged by the client's machine */
    unsigned reads_at_look; /* the client reads all output when the server has checked the queue so often; 0 = never */
    unsigned n_writes;
    bool is_stopped, wants_drain, is_closing, is_flushing, is_closed, has_ended, is_end_told;
};

struct fake {
    struct hf_env env;
    struct hf_net_config config;
    struct hf_local_ops ops;
    struct hf_stats *stats;
    struct hf_clients *all; /* open from fake_new on */
    struct hf_net *net;
    uint64_t now_ms;
    bool needs_auth, is_net_closed;
    unsigned n_released; /* requests taken over by closed lanes and released */
    size_t lane_max;
    uint64_t version;               /* of every key */
    const char *broken;             /* if not NULL, the dispatcher's reply to every command */
    enum hf_outcome outcome;        /* with `broken` */
    bool loses_answers;             /* array replies lack their last element */
    uint64_t index;                 /* of the last reply */
    unsigned n_arrived, n_returned; /* elements popped by TAKE */
    uint64_t fed;                   /* index of the last entry of the feed */
    uint64_t origin;                /* origin of the feed's changes */
    uint64_t applied;               /* by the node; UINT64_MAX = everything */
    const char *tracked_max;        /* tracking-table-max-keys */
    struct hf_node_status status;
    struct hf_node_peer_status peers[2];
    /* private */
    struct hf_timer_heap timers;
    struct hf_task *tasks;
    const struct hf_listener_events *listener, *cluster_listener;
    void *listener_data, *cluster_listener_data;
    bool is_listening;
    struct fake_client *clients;
    struct fake_pending {
        struct hf_dispatch_req *req;
        struct hf_lane *lane;
    } *pending; /* submitted and not answered, all lanes, oldest first */
    unsigned n_pending, pending_cap;
    struct fake_orphan {
        struct hf_dispatch_req *req;
        void (*release)(struct hf_dispatch_req *req);
    } orphans[64];
    unsigned n_orphans;
    struct hf_feed_listener feed;
};

/* Set config, needs_auth and lane_max after fake_new and before opening. */
struct fake *fake_new(void);
void fake_open(struct fake *f);
/* Closes the server if it is still open, checks for leaks, and frees everything. */
void fake_free(struct fake *f);

struct fake_client *fake_connect(struct fake *f);
/* Connects to the cluster port (hf_net_listen). */
struct fake_client *fake_connect_cluster(struct fake *f);
/* Sends bytes from the client. They arrive now, or when the server resumes reading. */
void fake_send_bytes(struct fake_client *c, const void *bytes, size_t n);
void fake_send(struct fake_client *c, const char *text);
void fake_hang_up(struct fake_client *c);
/* Breaks the connection. */
void fake_break(struct fake_client *c);
/* Closes the client's sending side. The server sees that after it has read all earlier input. */
void fake_end(struct fake_client *c);
/* Lets the client read n more bytes (SIZE_MAX: everything from now on). */
void fake_read_on(struct fake_client *c, size_t n);
/* One loop turn: input that was held back, tasks, drains, closes. */
void fake_turn(struct fake *f);
void fake_advance(struct fake *f, uint64_t ms);

/* Returns the number of commands pending in the dispatcher. */
unsigned fake_pending(const struct fake *f);
void fake_answer(struct fake *f, unsigned position); /* 0 = the oldest */
void fake_answer_all(struct fake *f);
const struct hf_dispatch_req *fake_req(const struct fake *f, unsigned position);
/* Compares the space-separated words of that command with `text`. */
void fake_expect_words(const struct fake *f, unsigned position, const char *text);

/* Feeds the changes of the entry at `index`: space-separated keys of strings. "*" means the whole database; "!" means
 * that the entries up to this one were skipped. */
void fake_feed(struct fake *f, uint64_t index, const char *keys);
/* The same for a published message. */
void fake_publish(struct fake *f, uint64_t index, const char *channel, const char *message);

/* Returns the memory used by the newest client's transaction. */
uint64_t fake_multi_bytes(const struct fake *f);

/* Compares what the client has received with `text`, and discards it. */
void fake_expect(struct fake_client *c, const char *text);

/* Writes the reply of a READ or WRITE command of the fake table to out. */
void fake_run_command(const struct fake *f, const struct hf_args *args, struct hf_reply *out);

#endif
