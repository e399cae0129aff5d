/* trace.h: where the time of sampled commands goes, as spans for OpenTelemetry. Every node tells the spans that it has
 * seen, and they meet at the collector (OTLP over HTTP, JSON).
 *
 * A trace is a number of 56 bits, drawn by the node of the client. It goes to the leader with the command, and from
 * there to all nodes as the nonce of the log entry, whose other values never look like one. Ids of spans follow from
 * the number, so that nobody has to tell them.
 *
 * Like the log this belongs to the process. Loop thread only; off, which costs one comparison, until it is open. */
#ifndef HF_TRACE_TRACE_H
#define HF_TRACE_TRACE_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"
#include "entry/entry.h"

#include <stdbool.h>
#include <stdint.h>

/* Private: commands until the next one is sampled, 0 = off. */
extern uint64_t hf_trace_countdown;
uint64_t hf_trace_draw(void);

/* Of a command that comes from a client; 0 = not sampled. */
static inline uint64_t hf_trace_begin(void)
{
    return hf_trace_countdown != 0 && --hf_trace_countdown == 0 ? hf_trace_draw() : 0;
}

/* What a command goes through. The span of the whole command is the parent of all others. */
enum hf_trace_stage {
    HF_TRACE_COMMAND = 0, /* at the node of the client: from its arrival to the answer */
    HF_TRACE_FORWARD,     /* the same node: the leader was asked to run it */
    HF_TRACE_GATHER,      /* the leader: until its entry was closed */
    HF_TRACE_COMMIT,      /* the leader: until a majority had the entry */
    HF_TRACE_JOURNAL,     /* each node: until the entry was on its disk */
    HF_TRACE_APPLY,       /* each node: from the commit until the state had it */
    HF_TRACE_CONFIRM,     /* a read: until the leadership was confirmed, and this node was up to date */
    HF_TRACE_READ,        /* a read: the state's answer */
};

struct hf_trace_span {
    uint64_t trace; /* 0: nothing happens */
    enum hf_trace_stage stage;
    uint64_t start_ns, end_ns; /* boot_ns of the env */
    uint64_t index;            /* of the entry; 0 = none */
    const char *name;          /* of the command, with HF_TRACE_COMMAND; static text */
    const char *error;         /* its first word, likewise; NULL = none */
};
/* Copied. When too many wait they are dropped and counted. */
void hf_trace_tell(const struct hf_trace_span *span);

/* ---- the nonce of an entry ------------------------------------------------------------------------- */

/* trace 0: a value from the random number that is no trace. Never 0. */
static inline uint64_t hf_trace_nonce(uint64_t trace, uint64_t random)
{
    return trace != 0 ? trace : random | UINT64_C(1) << 63;
}
/* Entries from this index on are new. Those before it are only applied again after a start, and their time was told. */
void hf_trace_entries_from(uint64_t index);
/* The trace of an entry; 0 = none, or this node tells of none. */
uint64_t hf_trace_of_entry(const struct hf_log_entry *e);

/* ---- life: main's ---------------------------------------------------------------------------------- */

struct hf_trace_config {
    const char *endpoint;      /* "http://host:4318", or with the whole path; "" = off */
    const char *headers;       /* "NAME=VALUE,NAME=VALUE", percent-encoded, for each request */
    uint64_t one_in;           /* one of so many commands is sampled */
    uint64_t seed;             /* random, another one each time that a node starts */
    uint64_t (*wall_ns)(void); /* since 1970; any thread */
};
/* Once. Strings are copied. Errors come with `why`. */
HF_MUST_CHECK int hf_trace_open(struct hf_env *env, const struct hf_trace_config *config, struct hf_stats *stats,
                                char *why, size_t why_size);
/* Before the env is closed: sends what it has, which takes at most a few seconds. */
void hf_trace_close(void);

#endif
