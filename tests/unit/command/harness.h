/* harness.h: runs one node's commands without network, log or threads. Commands take their real path: resolve, then
 * plan, encode an entry, decode it and apply; or read; or local. */
#ifndef HF_TESTS_COMMAND_HARNESS_H
#define HF_TESTS_COMMAND_HARNESS_H

#include "command/command.h"
#include "command/local_ops.h"
#include "command/operation.h"
#include "command/status.h"
#include "entry/entry.h"

#define HARNESS_CLIENTS 3
#define HARNESS_EPOCH   1700000000000ll /* log time and clock at the start */

struct harness_words {
    struct hf_slice *at; /* each owned */
    uint32_t n;
};

struct harness {
    char dir[64];
    struct hf_stats *stats;
    struct hf_store *store;
    int64_t clock_ms;  /* the leader's clock; log time follows it at each entry */
    int64_t offset_ms; /* wall clock minus clock_ms; entries carry it while it is not 0 */
    uint64_t seed;
    uint64_t realm; /* in which the commands that tenants may use run; 0 = the root */
    struct hf_log_entry **log;
    size_t n_log;
    struct {
        uint32_t reply_sum;
        bool is_swept; /* the replay stops its commands at every step */
    } *results;        /* of each entry */
    struct hf_plan plan;
    bool interrupts_reads; /* each read is first stopped by the meter at every step */
    uint32_t n_ticks;      /* requested by reads */
    struct hf_client clients[HARNESS_CLIENTS];
    struct hf_local_ops ops;
    struct hf_operator_ops operator_ops;
    struct hf_node_status status;
    struct hf_node_peer_status peers[2];
    bool debug_allowed, password_set, stats_reset, is_shut_down, is_slow_forgotten;
    char config[3][2][32];
    bool is_in_multi, is_dirty;
    struct harness_words queued, watched; /* each command after its word count; keys and versions */
    uint32_t n_watched;
    struct harness_words subscriptions[HF_SUBSCRIPTION_KINDS];
    struct harness_words tracked; /* prefixes */
};

void harness_open(struct harness *h);
/* The same with the realm of a tenant. Administration still runs in the root. */
void harness_open_in(struct harness *h, uint64_t realm);
void harness_close(struct harness *h);
/* Run a command as client 0, or as a node if clients cannot send it. The flat reply (empty = none) is valid until the
 * next call. */
struct hf_slice harness_run(struct harness *h, const struct hf_args *args);
/* The part of harness_run that replaces the Redis front: connection commands and the MULTI queue. cmd is NULL for an
 * unknown command. Return true if the command was handled. */
bool harness_multi(struct harness *h, const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *out);
/* Lists of owned words. harness_push appends a copy; harness_clear frees all. */
void harness_push(struct harness_words *w, struct hf_slice word);
void harness_split(struct harness_words *w, const char *line); /* at single spaces, without quotes */
void harness_clear(struct harness_words *w);
void harness_multi_free(struct harness *h);
void harness_listen_init(struct harness *h);
void harness_listen_free(struct harness *h);
/* Run one line in redis-cli syntax. *text receives the reply as redis-cli prints it, NUL-terminated. */
void harness_run_line(struct harness *h, const char *line, struct hf_buf *text);
/* Apply an empty entry at the current clock. */
void harness_tick(struct harness *h);
/* Propose several lines as one entry, all of them writes; replies are dropped. */
void harness_entry(struct harness *h, const char *const *lines, uint32_t n);
/* Replay the log on two other stores, one that produces no replies and one with a small cache, and compare digests and
 * replies. */
void harness_check_replay(struct harness *h);

/* Render a flat reply as redis-cli shows it to a terminal. */
void render_reply(struct hf_buf *out, struct hf_slice flat);

/* Run `line` and compare the text of its reply. */
#define expect(h, line, wanted)                                                                                        \
    do {                                                                                                               \
        struct hf_buf text_ = {0};                                                                                     \
        harness_run_line(h, line, &text_);                                                                             \
        ck_assert_msg(strcmp((char *)text_.data, wanted) == 0, "%s: %s", line, (char *)text_.data);                    \
        hf_buf_free(&text_);                                                                                           \
    } while (0)

#endif
