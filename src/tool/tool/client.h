/* client.h: the client that all subcommands use. It builds commands, sends them as a pipeline, reports whether they
 * were executed, and moves to the next member of the cluster after a failure. Its state is in `struct hf_tool`, which
 * one thread uses at a time. All calls block. */
#ifndef HF_TOOL_CLIENT_H
#define HF_TOOL_CLIENT_H

#include "base/backoff.h"
#include "tool/tools.h"

#include <stdarg.h>

/* ---- commands ------------------------------------------------------------------------------------------ */

#define W(text) hf_slice_str(text)
/* A number as a word, valid until the end of the enclosing block. */
#define NUMBER(n) hf_tool_number((char[24]){0}, (int64_t)(n))
/* The arguments `words, n` for a list of slices. */
#define WORDS(...) (struct hf_slice[]){__VA_ARGS__}, sizeof((struct hf_slice[]){__VA_ARGS__}) / sizeof(struct hf_slice)
struct hf_slice hf_tool_number(char text[24], int64_t n);

/* Append RESP: the header of an array ('*') or a string ('$'), and one word of a command. */
void hf_tool_put_length(struct hf_buf *out, char kind, size_t n);
void hf_tool_put_word(struct hf_buf *out, struct hf_slice word);

/* Commands that are sent together, and the replies to those that were sent last. Zero it before use. */
struct hf_tool_request {
    struct hf_buf bytes;
    struct hf_buf starts; /* the offset of each command in `bytes`, as u64 */
    redisReply **replies; /* NULL for a command without a final reply */
    bool *is_uncertain;   /* for each command: an attempt without a final reply may have executed it */
    size_t n_replies;
    int exit; /* the exit code that corresponds to the outcome */
};

/* Begins a command of n words. Append them to r->bytes with hf_tool_put_word. */
void hf_tool_begin(struct hf_tool_request *r, size_t n);
void hf_tool_add(struct hf_tool_request *r, const struct hf_slice *words, size_t n);
/* Adds a command in the format of hiredis. */
void hf_tool_add_format(struct hf_tool_request *r, const char *format, va_list args);
/* Count and remove the commands that have not been sent. */
size_t hf_tool_pending(const struct hf_tool_request *r);
void hf_tool_discard(struct hf_tool_request *r);
/* Frees the request except for its first reply, which it returns, and which may be NULL. */
redisReply *hf_tool_take_reply(struct hf_tool_request *r);
void hf_tool_request_free(struct hf_tool_request *r);

/* ---- sending ------------------------------------------------------------------------------------------- */

enum hf_tool_outcome {
    HF_TOOL_ANSWERED,      /* the reply is final; it may be an error */
    HF_TOOL_NOT_EXECUTED,  /* no server was reached, or it returned a transient error */
    HF_TOOL_MAYBE_EXECUTED /* the connection broke, or the server returned UNKNOWN */
};

/* When a command may be sent again. Commands that are repeated may be executed after later ones of their request. */
enum hf_tool_repeat {
    HF_TOOL_NEVER = 0,
    HF_TOOL_IF_NOT_EXECUTED = 1 << 0,
    HF_TOOL_IF_UNCERTAIN = 1 << 1,
    HF_TOOL_ALWAYS = HF_TOOL_IF_NOT_EXECUTED | HF_TOOL_IF_UNCERTAIN, /* for reads, and for idempotent writes */
    HF_TOOL_SAME_CONNECTION = 1 << 2, /* a flag: the request is valid only on the current connection */
};

/* Connects like hf_tool_connect_any, and prepares for failover: it learns the cluster's ID and the other members, and
 * from then on refuses a server with another ID. If the user may not read the ID, only the given servers are used. */
bool hf_tool_open(struct hf_tool *tool);
/* Sends the pending commands, and repeats those without a final reply as `repeat` permits, until the tool's patience
 * ends or a signal stops it. It calls hf_tool_open if the tool has never been connected. Unless all commands are
 * answered, tool->client.why has the cause, or is empty if hf_tool_open has printed it. */
enum hf_tool_outcome hf_tool_send(struct hf_tool *tool, struct hf_tool_request *r, unsigned repeat);
/* hf_tool_send for commands that must all succeed. Returns the exit code, and has printed the first error. */
int hf_tool_ask(struct hf_tool *tool, struct hf_tool_request *r, unsigned repeat);
/* Unless --timeout was given, waits this long for a reply, on the current connection and on later ones. */
void hf_tool_allow_long_replies(struct hf_tool *tool, uint32_t seconds);
/* Makes `copy` a client without a connection that has the options of `tool` and what it has learned. */
void hf_tool_copy(struct hf_tool *copy, const struct hf_tool *tool);
/* The same for another thread, after hf_tool_open. The copy connects to the same server; if that fails, its first
 * request tries the others. */
void hf_tool_copy_for_thread(struct hf_tool *copy, const struct hf_tool *tool, bool reports_outages);
/* Connects `copy`, with the options of `tool`, to this member only. It reconnects only to the same address and cluster,
 * and reports no outage. On failure, copy->client.why has the cause. */
bool hf_tool_open_member(struct hf_tool *copy, const struct hf_tool *tool, const char *address, uint64_t patience_ms);
/* Closes the connection if the server has closed it. No reply may be outstanding. */
void hf_tool_notice_close(struct hf_tool *tool);

/* ---- for callers that read the replies themselves -------------------------------------------------------- */

/* The attempts since the last success. Zero it after each success. */
struct hf_tool_outage {
    uint64_t since_ms;
    struct hf_backoff backoff;
    bool is_reported;
};

/* Classifies a reply from tool->link, where NULL means that the connection broke, and sets tool->client.why. */
enum hf_tool_outcome hf_tool_classify(struct hf_tool *tool, const redisReply *reply);
/* Pauses before another attempt. Returns false if the tool's patience has ended or a signal has stopped it. */
bool hf_tool_pause(struct hf_tool *tool, struct hf_tool_outage *outage);
/* Replaces the connection. It tries each server once, the current one last, and sets tool->client.why on failure. */
bool hf_tool_reconnect(struct hf_tool *tool);

#endif
