/* trace.h: OpenTelemetry spans that show where sampled commands spend their time. Each node sends its own spans to the
 * collector (OTLP over HTTP, as JSON), which joins them.
 *
 * A trace is a 56-bit number chosen by the client's node. It travels to the leader with the command, and from there to
 * all nodes as the nonce of the log entry; other nonces never look like a trace. Span ids are derived from that number,
 * so they need not be transmitted.
 *
 * Like the log, tracing is global to the process. Use it on the loop thread only. It is off until it is opened, and
 * then a check costs one comparison. */
#ifndef HF_TRACE_TRACE_H
#define HF_TRACE_TRACE_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"
#include "entry/entry.h"

#include <stdint.h>

/* Private: the number of commands until the next sample; 0 = off. */
extern uint64_t hf_trace_countdown;
uint64_t hf_trace_draw(void);

/* Returns the trace for a new client command, or 0 if the command is not sampled. */
static inline uint64_t hf_trace_begin(void)
{
    return hf_trace_countdown != 0 && --hf_trace_countdown == 0 ? hf_trace_draw() : 0;
}

/* The stages of a command. The span of the whole command is the parent of all others. */
enum hf_trace_stage {
    HF_TRACE_COMMAND = 0, /* the client's node: from arrival to reply */
    HF_TRACE_FORWARD,     /* the client's node: forwarding to the leader */
    HF_TRACE_GATHER,      /* the leader: until the entry is closed */
    HF_TRACE_COMMIT,      /* the leader: until a majority has stored the entry */
    HF_TRACE_JOURNAL,     /* each node: until the entry is on its disk */
    HF_TRACE_APPLY,       /* each node: from the commit until the entry is applied */
    HF_TRACE_CONFIRM,     /* a read: until leadership is confirmed and this node is up to date */
    HF_TRACE_READ,        /* a read: reading the state */
};

struct hf_trace_span {
    uint64_t trace; /* 0 = the span is ignored */
    enum hf_trace_stage stage;
    uint64_t start_ns, end_ns; /* boot_ns of the env */
    uint64_t index;            /* of the entry; 0 = none */
    const char *name;          /* of the command, with HF_TRACE_COMMAND; static text */
    const char *error;         /* first word of the error, also static; NULL = none */
};
/* Queues a copy of the span. If the queue is full, the span is dropped and counted. */
void hf_trace_tell(const struct hf_trace_span *span);

/* ---- the nonce of an entry ------------------------------------------------------------------------- */

/* Returns the nonce for a trace. For trace 0, it derives from `random` a value that is not a trace. The result is never
 * 0. */
static inline uint64_t hf_trace_nonce(uint64_t trace, uint64_t random)
{
    return trace != 0 ? trace : random | UINT64_C(1) << 63;
}
/* Entries from this index on are new. Earlier ones are replayed after a start, and their spans have already been
 * sent. */
void hf_trace_entries_from(uint64_t index);
/* Returns the trace of an entry, or 0 if it has none or this node does not report it. */
uint64_t hf_trace_of_entry(const struct hf_log_entry *e);

/* ---- startup and shutdown -------------------------------------------------------------------------- */

struct hf_trace_config {
    const char *endpoint;      /* "http://host:4318", optionally with the full path; "" = off */
    const char *headers;       /* "NAME=VALUE,NAME=VALUE", percent-encoded, for each request */
    uint64_t one_in;           /* one in this many commands is sampled */
    uint64_t seed;             /* random; different at each start */
    uint64_t (*wall_ns)(void); /* since 1970; must be thread-safe */
};
/* Call it once. Strings are copied. Fills `why` on failure. */
HF_MUST_CHECK int hf_trace_open(struct hf_env *env, const struct hf_trace_config *config, struct hf_stats *stats,
                                char *why, size_t why_size);
/* Sends the remaining spans, which takes a few seconds at most. Call it before closing the env. */
void hf_trace_close(void);

#endif
