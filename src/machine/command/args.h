/* args.h: what plan, read and apply handlers share: looking at arguments, refusing a plan, decoding a payload,
 * and the rules for expiry times. Pure; for the folders with commands. */
#ifndef HF_COMMAND_ARGS_H
#define HF_COMMAND_ARGS_H

#include "command/command.h"

/* Largest string a key may hold. Part of the replicated semantics, so a constant and not a setting. */
#define HF_STRING_BYTES_MAX (512ull << 20)
#define HF_ERR_STRING_SIZE  "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
#define HF_ERR_OFFSET       "ERR offset is out of range"
#define HF_ERR_OVERFLOW     "ERR increment or decrement would overflow"

/* How long sessions, leases and locks live, and how long the name of a lock's owner is: constants for the same reason.
 * A payload that holds anything else is malformed. */
#define HF_SESSION_TTL_MS_MIN     1000
#define HF_SESSION_TTL_MS_DEFAULT 3600000
#define HF_SESSION_TTL_MS_MAX     (30ll * 24 * 3600000)
#define HF_LEASE_TTL_MS_MIN       1
#define HF_LEASE_TTL_MS_MAX       (30ll * 24 * 3600000) /* locks too */
#define HF_LOCK_OWNER_BYTES_MAX   1024u

/* What a string command says of a key that holds a lock, and a command that would change the version or the end of a
 * lock, or put something else in its place, says of that. */
#define HF_ERR_IS_LOCK                                                                                                 \
    "WRONGTYPE The key holds a lock: HF.LOCK changes its end, HF.UNLOCK releases it, DEL takes it away from its "      \
    "holder"
#define HF_ERR_LEASE_EXPIRED "LEASEEXPIRED there is no such lease, or it has ended: nothing was done"

/* Argument i as strict decimal. i < args->n. */
bool hf_arg_int64(const struct hf_args *args, uint32_t i, int64_t *out);
/* Argument i as the cursor of SCAN and its kin: up to 64 bits in decimal. i < args->n. */
bool hf_arg_cursor(const struct hf_args *args, uint32_t i, uint64_t *out);
#define HF_ERR_CURSOR "ERR invalid cursor"
/* Argument i exists and is this word, in any case. */
bool hf_arg_is(const struct hf_args *args, uint32_t i, const char *word);
/* 1 for yes/on, 0 for no/off as given, -1 for anything else. */
int hf_arg_switch(const struct hf_args *args, uint32_t i, const char *on, const char *off);

/* The level of reads and, for bounded, its milliseconds from argument `at` on; *next is the argument behind them. NULL,
 * or the error. */
const char *hf_arg_read_level(const struct hf_args *args, uint32_t at, enum hf_read_level *level, uint64_t *bound_ms,
                              uint32_t *next);
const char *hf_read_level_word(enum hf_read_level level);

/* As TYPE shows it; "none" for NONE. */
const char *hf_type_name(enum hf_type type);

/* Argument i as the id of a session or lease, a lock's token or a sequence number: 1 to 2^63 - 1. i < args->n. */
bool hf_arg_id(const struct hf_args *args, uint32_t i, uint64_t *out);

/* Set the refusal and return a non-zero code, for `return hf_plan_refuse(...)`. */
int hf_plan_refuse(struct hf_plan *plan, const char *text);
/* "ERR wrong number of arguments for 'x' command", x being the command that is planned. */
int hf_plan_refuse_arity(struct hf_plan *plan);
/* "ERR invalid expire time in 'x' command". */
int hf_plan_refuse_expire(struct hf_plan *plan);

static inline void hf_plan_put_bytes(struct hf_plan *plan, struct hf_slice s)
{
    hf_buf_put_slice(&plan->payload, s);
}

static inline void hf_plan_put_int64(struct hf_plan *plan, int64_t v)
{
    hf_buf_put_u64(&plan->payload, (uint64_t)v);
}

/* How an expiry was written by the client. */
struct hf_expiry_unit {
    const char *word; /* EX PX EXAT PXAT */
    bool is_seconds;
    bool is_absolute;
};
/* The unit named by argument i, NULL when it names none. */
const struct hf_expiry_unit *hf_arg_expiry_unit(const struct hf_args *args, uint32_t i);
/* Turn argument i into milliseconds. The value must be positive, and, when relative, small enough that no log time
 * before the year 10000 overflows with it. 0, or the plan was refused with Redis' words. */
int hf_plan_expiry(struct hf_plan *plan, const struct hf_args *args, uint32_t i, const struct hf_expiry_unit *unit,
                   int64_t *ms);
/* As above for EXPIRE and its kin: zero and negative values are allowed (they delete). */
int hf_plan_expiry_signed(struct hf_plan *plan, const struct hf_args *args, uint32_t i, bool is_seconds,
                          bool is_absolute, int64_t *ms);

/* Argument i as a time to live in milliseconds within these bounds. 0, or the plan was refused. */
int hf_plan_ttl(struct hf_plan *plan, const struct hf_args *args, uint32_t i, int64_t min, int64_t max, int64_t *ms);

/* Whether hf_expire_flags allow this change, from and to a log time. What has no expiry (old 0) counts as expiring
 * never: GT is never met by it, LT always. */
bool hf_expiry_may_change(unsigned flags, int64_t old, int64_t expiry);

/* now + relative, never past INT64_MAX. */
int64_t hf_expiry_from_now(int64_t now_ms, int64_t relative_ms);
/* The log time at which the wall clock will show (or showed) wall_ms, as far as the log knows; never 0. And back. */
int64_t hf_expiry_from_wall(struct hf_store *s, int64_t wall_ms);
int64_t hf_expiry_to_wall(struct hf_store *s, int64_t expires_at_ms);

/* After the last field of a payload was read: a payload that does not fit its op was written by a node of another
 * kind or is damaged, and the node stops before any of it takes effect. */
void hf_apply_payload_end(const struct hf_reader *in, const char *command);

/* For reads of what expires (a key, a lease, a session) and is alive by log time: due by the leader's clock, so that
 * the reply is of no use and a tick is asked for? */
bool hf_read_is_due(struct hf_read_ctx *cx, int64_t expires_at_ms);
/* What is left until then, by log time or the leader's clock, whichever is further on; at least 0. */
int64_t hf_read_left_ms(const struct hf_read_ctx *cx, int64_t expires_at_ms);
/* For replies of many values, asked before each: is what was appended to out from `start` on longer than cx->bytes_max?
 * Then the handler ends. */
bool hf_read_is_too_long(struct hf_read_ctx *cx, const struct hf_reply *out, size_t start);
/* The handler has all that it needs of the store, and works on for about n_steps (comparisons, elements of the reply).
 * From here on it may not use the store any more, and cx->store is NULL, unless it is part of a write. False: it is to
 * return at once, whatever is in its reply. */
bool hf_read_has_all(struct hf_read_ctx *cx, uint64_t n_steps);

/* A token of a lock and the id of a lease is the revision of what grants it, which all commands of one transaction
 * share (R1). So each revision is given away once: false when it has been. */
bool hf_apply_give_revision(struct hf_apply_ctx *cx);
#define HF_ERR_REVISION_GIVEN "ERR a transaction can grant one lock or lease only"

/* From a plan handler: these arguments need a higher feature level than the command's row says. */
static inline void hf_plan_needs(struct hf_plan *plan, uint32_t level)
{
    if (plan->level < level)
        plan->level = level;
}

/* From a plan handler: whether a check or an encoding that was corrected at this level applies. The leader's plan is
 * the only one, so it always does there. A script plans on every node, and all must agree with the oldest release. */
static inline bool hf_plan_is_at(const struct hf_plan *plan, uint32_t level)
{
    return plan->level_max == 0 || plan->level_max >= level;
}

/* i64 of a payload. */
static inline int64_t hf_payload_int64(struct hf_reader *in)
{
    return (int64_t)hf_read_u64(in);
}

#endif
