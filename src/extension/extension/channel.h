/* channel.h: one connection to a node, on which commands are pipelined. One thread uses it at a time. Its messages do
 * not name the node. */
#ifndef HF_EXTENSION_CHANNEL_H
#define HF_EXTENSION_CHANNEL_H

#include "extension/answer.h"
#include "extension/bytes.h"
#include "extension/secure.h"

struct words {
    const struct hf_slice *at;
    size_t n;
};

/* These are valid until the end of the enclosing block. */
#define W(text)    hf_slice_str(text)
#define NUMBER(n)  channel_number((char[24]){0}, (int64_t)(n))
#define VERSION(v) hf_slice((v)->bytes, HF_WIRE_VERSION_BYTES)
#define WORDS(...)                                                                                                     \
    ((struct words){(struct hf_slice[]){__VA_ARGS__},                                                                  \
                    sizeof((struct hf_slice[]){__VA_ARGS__}) / sizeof(struct hf_slice)})
struct hf_slice channel_number(char text[24], int64_t n);

/* The memory of a reply. Zero it before use. */
struct received {
    struct bytes input, values;
    const struct hf_answer *answer;
};

/* Returns the text of an error, and NULL for another reply. */
const char *received_error(const struct received *r);
void received_free(struct received *r);

/* A buffer above this size is freed between transactions. */
#define CHANNEL_KEPT_BYTES (64u << 10)

/* Initialize it with {.fd = -1}. */
struct channel {
    int fd;         /* changes only under client_mutex, so that fork() finds every socket */
    uint64_t inode; /* identifies the socket */
    struct ssl_st *ssl;
    struct bytes in, out;
    size_t n_sent;
    struct hf_answer_scan scan;
    uint32_t n_posted;                          /* replies that will be discarded */
    bool was_refused;                           /* one of them was an error */
    bool has_lost_lock;                         /* one of them said that another connection has had the writer */
    uint64_t active_ms;                         /* when bytes were last transferred */
    const struct hf_reach_interrupt *interrupt; /* ends a wait like its time limit; may be NULL */
};

struct channel_limits {
    uint64_t name_ms, connect_ms, reply_ms;
};

bool channel_connect(struct channel *c, const char *address, struct secure_context *tls, struct channel_limits limits,
                     struct failure *f);
/* False if the program has closed the descriptor, whose number may now belong to one of its files. Call it before each
 * use (R718). */
bool channel_is_ours(const struct channel *c);
/* These two need client_mutex, and send nothing. The first closes only the socket. */
void channel_disconnect(struct channel *c);
void channel_free(struct channel *c);
void channel_trim(struct channel *c);

/* Append a command. The reply to a posted one is discarded; no other reply may be outstanding then. */
void channel_queue(struct channel *c, struct words command);
void channel_post(struct channel *c, struct words command);

enum channel_state { CHANNEL_DONE, CHANNEL_WAITING, CHANNEL_BROKEN };

/* Sends the commands, and waits until this time for the next reply. Without `into`, it waits for the posted ones. */
enum channel_state channel_receive(struct channel *c, struct received *into, uint64_t until_us, struct failure *f);
/* The same, but the end of the time is a failure. */
bool channel_await(struct channel *c, struct received *into, uint64_t limit_ms, struct failure *f);
/* Continues with the posted commands, without waiting. Returns false if the connection has ended. */
bool channel_check(struct channel *c);

#endif
