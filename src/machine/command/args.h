/* args.h: helpers for plan, read and apply handlers: parsing arguments, refusing a plan, decoding a payload, and the
 * rules for expiry times. */
#ifndef HF_COMMAND_ARGS_H
#define HF_COMMAND_ARGS_H

#include "command/command.h"

/* Maximum length of a string value. This is part of the replicated semantics and therefore not a setting. */
#define HF_STRING_BYTES_MAX (512ull << 20)
#define HF_ERR_STRING_SIZE  "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
#define HF_ERR_OFFSET       "ERR offset is out of range"
#define HF_ERR_OVERFLOW     "ERR increment or decrement would overflow"

/* Bounds on the lifetime of sessions, leases and locks and on the name of a lock's owner; constants for the same
 * reason. A payload outside these bounds is malformed. */
#define HF_SESSION_TTL_MS_MIN     1000
#define HF_SESSION_TTL_MS_DEFAULT 3600000
#define HF_SESSION_TTL_MS_MAX     (30ll * 24 * 3600000)
#define HF_LEASE_TTL_MS_MIN       1
#define HF_LEASE_TTL_MS_MAX       (30ll * 24 * 3600000) /* also for locks */
#define HF_LOCK_OWNER_BYTES_MAX   1024u

/* The error of a string command on a lock, and of any command that would replace a lock or change its version or
 * expiry. */
#define HF_ERR_IS_LOCK                                                                                                 \
    "WRONGTYPE The key holds a lock: HF.LOCK changes its end, HF.UNLOCK releases it, DEL takes it away from its "      \
    "holder"
#define HF_ERR_LEASE_EXPIRED "LEASEEXPIRED there is no such lease, or it has ended: nothing was done"

/* Parses argument i as a strict decimal integer. Requires i < args->n. */
bool hf_arg_int64(const struct hf_args *args, uint32_t i, int64_t *out);
/* Parses argument i as a SCAN cursor: an unsigned 64-bit decimal. Requires i < args->n. */
bool hf_arg_cursor(const struct hf_args *args, uint32_t i, uint64_t *out);
#define HF_ERR_CURSOR "ERR invalid cursor"
/* Reports whether argument i exists and equals this word, ignoring case. */
bool hf_arg_is(const struct hf_args *args, uint32_t i, const char *word);
/* Returns 1 if argument i is the word `on`, 0 if it is `off`, and -1 otherwise. */
int hf_arg_switch(const struct hf_args *args, uint32_t i, const char *on, const char *off);

/* Parses a read level at argument `at`, followed by milliseconds for BOUNDED. Sets *next to the following argument.
 * Returns NULL or an error message. */
const char *hf_arg_read_level(const struct hf_args *args, uint32_t at, enum hf_read_level *level, uint64_t *bound_ms,
                              uint32_t *next);
const char *hf_read_level_word(enum hf_read_level level);

/* Returns the name that TYPE reports; "none" for HF_TYPE_NONE. */
const char *hf_type_name(enum hf_type type);

/* Parses argument i as a session or lease id, a lock token or a sequence number: 1 to 2^63 - 1. Requires i <
 * args->n. */
bool hf_arg_id(const struct hf_args *args, uint32_t i, uint64_t *out);

/* Sets the refusal and returns non-zero, for use in `return hf_plan_refuse(...)`. */
int hf_plan_refuse(struct hf_plan *plan, const char *text);
/* Refuses with "ERR wrong number of arguments for 'x' command", where x is the command being planned. */
int hf_plan_refuse_arity(struct hf_plan *plan);
/* Refuses with "ERR invalid expire time in 'x' command". */
int hf_plan_refuse_expire(struct hf_plan *plan);

static inline void hf_plan_put_bytes(struct hf_plan *plan, struct hf_slice s)
{
    hf_buf_put_slice(&plan->payload, s);
}

static inline void hf_plan_put_int64(struct hf_plan *plan, int64_t v)
{
    hf_buf_put_u64(&plan->payload, (uint64_t)v);
}

/* The unit in which the client specified an expiry. */
struct hf_expiry_unit {
    const char *word; /* EX PX EXAT PXAT */
    bool is_seconds;
    bool is_absolute;
};
/* Returns the unit that argument i names, or NULL. */
const struct hf_expiry_unit *hf_arg_expiry_unit(const struct hf_args *args, uint32_t i);
/* Converts argument i to milliseconds. The value must be positive and, if relative, must not overflow when added to any
 * log time before the year 10000. Returns 0, or refuses the plan with the Redis error. */
int hf_plan_expiry(struct hf_plan *plan, const struct hf_args *args, uint32_t i, const struct hf_expiry_unit *unit,
                   int64_t *ms);
/* The same for the EXPIRE family, where zero and negative values are allowed and delete the key. */
int hf_plan_expiry_signed(struct hf_plan *plan, const struct hf_args *args, uint32_t i, bool is_seconds,
                          bool is_absolute, int64_t *ms);

/* Parses argument i as a time to live in milliseconds within these bounds. Returns 0, or refuses the plan. */
int hf_plan_ttl(struct hf_plan *plan, const struct hf_args *args, uint32_t i, int64_t min, int64_t max, int64_t *ms);

/* Reports whether hf_expire_flags allow a change from `old` to `expiry`, both log times. No expiry (old = 0) counts as
 * infinite: GT always fails and LT always succeeds. */
bool hf_expiry_may_change(unsigned flags, int64_t old, int64_t expiry);

/* Returns now + relative, saturating at INT64_MAX. */
int64_t hf_expiry_from_now(int64_t now_ms, int64_t relative_ms);
/* Convert between wall-clock time and log time, using the offset recorded in the log. The log time is never 0. */
int64_t hf_expiry_from_wall(struct hf_store *s, int64_t wall_ms);
int64_t hf_expiry_to_wall(struct hf_store *s, int64_t expires_at_ms);

/* Call after reading the last field of a payload. A payload that does not match its op is damaged or comes from an
 * incompatible node; this node then stops before any of it takes effect. */
void hf_apply_payload_end(const struct hf_reader *in, const char *command);

/* Reports whether an object (key, lease or session) that is live by log time has expired by the leader's clock. If so,
 * a tick is requested and the reply is discarded. */
bool hf_read_is_due(struct hf_read_ctx *cx, int64_t expires_at_ms);
/* Returns the remaining time, at least 0, by log time or the leader's clock, whichever is later. */
int64_t hf_read_left_ms(const struct hf_read_ctx *cx, int64_t expires_at_ms);
/* Call before each value of a multi-value reply. Reports whether `out` has grown by more than cx->bytes_max since
 * `start`, or its claim was refused, in which case the handler must return. */
bool hf_read_is_too_long(struct hf_read_ctx *cx, struct hf_reply *out, size_t start);
/* Appends n bytes of a string (store/long.h), which are read directly into the reply. */
void hf_reply_string(struct hf_reply *out, struct hf_store *s, const struct hf_string *string, uint64_t from,
                     uint64_t n);
/* Declares that the handler is done with the store and has about n_steps of work left (comparisons, reply elements). It
 * must not use the store afterwards; cx->store becomes NULL unless the read is part of a write. If the result is false,
 * the handler must return at once, and its reply is discarded. */
bool hf_read_has_all(struct hf_read_ctx *cx, uint64_t n_steps);

/* Returns the steps for sorting n elements that have so many bytes together. */
static inline uint64_t hf_sort_steps(uint64_t n, uint64_t bytes)
{
    return (2 * n + bytes / 128) * (uint64_t)(64 - __builtin_clzll(n | 1));
}
/* Like hf_glob_match, and counts the work, which can be the product of both lengths. It may be called during a visit.
 */
bool hf_match_counted(struct hf_store *s, struct hf_slice pattern, struct hf_slice text, bool nocase);

/* A lock token or lease id is the revision of the granting command, and all commands of a transaction share one
 * revision (R1). Each revision can therefore be claimed only once; returns false if it already was. */
bool hf_apply_give_revision(struct hf_apply_ctx *cx);
#define HF_ERR_REVISION_GIVEN "ERR a transaction can grant one lock or lease only"

/* For plan handlers: declares that these arguments need a higher feature level than the command's row. */
static inline void hf_plan_needs(struct hf_plan *plan, uint32_t level)
{
    if (plan->level < level)
        plan->level = level;
}

/* For plan handlers: reports whether a check or encoding that was corrected at this level applies. It always applies to
 * a plan of the leader, since no other node repeats it. A script plans on every node, and all nodes must agree with the
 * oldest release. */
static inline bool hf_plan_is_at(const struct hf_plan *plan, uint32_t level)
{
    return plan->level_max == 0 || plan->level_max >= level;
}

/* Reads an i64 from a payload. */
static inline int64_t hf_payload_int64(struct hf_reader *in)
{
    return (int64_t)hf_read_u64(in);
}

#endif
