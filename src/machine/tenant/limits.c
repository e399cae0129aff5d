/* limits.c: the limits of a tenant as arguments, in payloads and in replies. */
#include "command/budget.h"
#include "command/limit.h"
#include "tenant/internal.h"

#include <inttypes.h>

#define BYTES_MAX (UINT64_C(1) << 53)
#define COUNT_MAX 1000000u

enum {
    MAX_BYTES,
    EVICTION,
    MAX_CONNECTIONS,
    REQUEST_RATE,
    BYTE_RATE,
    FIRST_COUNT,
    MAX_STEPS = FIRST_COUNT + HF_COUNTS
};
static_assert(MAX_STEPS + 1 == TENANT_LIMITS, "each limit has a position");

/* The positions are stored. */
static const char *const limit_names[] = {
    "max-bytes",  "eviction",   "max-connections", "request-rate", "byte-rate", "max-partitions",
    "max-groups", "max-leases", "max-sessions",    "max-steps",    NULL};

static uint64_t lowest(unsigned limit)
{
    return limit == MAX_STEPS ? HF_STEPS_MIN : limit >= FIRST_COUNT ? 1 : 0;
}

static uint64_t highest(unsigned limit)
{
    if (limit == EVICTION)
        return HF_POLICY_VOLATILE_TTL;
    if (limit == MAX_BYTES)
        return BYTES_MAX;
    if (limit == MAX_STEPS)
        return HF_STEPS_MAX;
    return limit < FIRST_COUNT ? HF_ACL_RATE_MAX : COUNT_MAX;
}

/* Returns the position of the final NULL if the word is not among the names. */
static unsigned position_of(struct hf_slice word, const char *const *names)
{
    unsigned i = 0;

    while (names[i] != NULL && !hf_slice_is(word, names[i]))
        i++;
    return i;
}

/* Returns UINT64_MAX if the word is malformed. */
static uint64_t parse_value(unsigned limit, struct hf_slice word)
{
    char text[32] = "";
    uint64_t bytes;
    int64_t n;

    if (limit == EVICTION)
        return position_of(word, hf_policy_names);
    if (hf_parse_int64(word, &n))
        return (uint64_t)n;
    if ((limit != MAX_BYTES && limit != BYTE_RATE) || word.len == 0 || word.len >= sizeof text)
        return UINT64_MAX;
    memcpy(text, word.ptr, word.len);
    return strlen(text) == word.len && hf_parse_bytes(text, &bytes) ? bytes : UINT64_MAX;
}

static int refuse_value(struct hf_plan *plan, unsigned limit)
{
    if (limit == EVICTION)
        return hf_plan_refuse(plan,
                              "ERR eviction must be a value of maxmemory-policy, such as noeviction or allkeys-lru");
    hf_reply_errorf(&plan->refusal, "ERR %s must be %sbetween %" PRIu64 " and %" PRIu64, limit_names[limit],
                    limit == MAX_STEPS ? "0 or " : "", lowest(limit), highest(limit));
    return -1;
}

int tenant_plan_limits(struct hf_plan *plan, const struct hf_args *args, uint32_t first)
{
    unsigned seen = 0;

    for (uint32_t i = first; i < args->n; i += 2) {
        unsigned limit = position_of(args->at[i], limit_names);
        uint64_t value;

        if (limit == TENANT_LIMITS || i + 1 == args->n || (seen >> limit & 1))
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        seen |= 1u << limit;
        value = parse_value(limit, args->at[i + 1]);
        if ((value < lowest(limit) && (limit != MAX_STEPS || value != 0)) || value > highest(limit))
            return refuse_value(plan, limit);
        if (limit == MAX_STEPS)
            hf_plan_needs(plan, HF_LEVEL_WORK);
        hf_buf_put_u8(&plan->payload, (uint8_t)limit);
        hf_buf_put_u64(&plan->payload, value);
    }
    return 0;
}

struct hf_tenant_limit hf_tenant_limit_read(struct hf_reader *in)
{
    unsigned limit = hf_read_u8(in);
    uint64_t value = hf_read_u64(in);

    if (limit < TENANT_LIMITS && value <= highest(limit))
        return (struct hf_tenant_limit){limit, limit_names[limit], value,
                                        limit == EVICTION ? hf_policy_names[value] : NULL};
    in->failed = true;
    return (struct hf_tenant_limit){.name = ""};
}

void tenant_read_limits(struct hf_reader *in, struct hf_tenant *t)
{
    struct hf_tenant_limits *l = &t->record.limits;
    uint64_t *const fields[FIRST_COUNT] = {&l->max_bytes, NULL, &l->rates.connections, &l->rates.requests,
                                           &l->rates.bytes};

    while (!in->failed && hf_reader_left(in) != 0) {
        struct hf_tenant_limit limit = hf_tenant_limit_read(in);

        if (limit.position == MAX_STEPS)
            t->max_steps = limit.value;
        else if (limit.position >= FIRST_COUNT)
            t->counts[limit.position - FIRST_COUNT] = (uint32_t)limit.value;
        else if (limit.position == EVICTION)
            l->eviction = (uint8_t)limit.value;
        else
            *fields[limit.position] = limit.value;
    }
}

/* A session can store the reply, so it has the fields that all nodes know. */
uint32_t tenant_count_shown(struct hf_store *s)
{
    return hf_store_level(s) >= HF_LEVEL_WORK ? TENANT_LIMITS : MAX_STEPS;
}

void tenant_show_limits(const struct hf_tenant *t, uint32_t n, struct hf_reply *out)
{
    const struct hf_tenant_limits *l = &t->record.limits;
    const uint64_t values[FIRST_COUNT] = {l->max_bytes, 0, l->rates.connections, l->rates.requests, l->rates.bytes};

    for (unsigned limit = 0; limit < n; limit++) {
        hf_reply_bulk_str(out, limit_names[limit]);
        if (limit == EVICTION)
            hf_reply_bulk_str(out, hf_policy_names[l->eviction <= highest(limit) ? l->eviction : 0]);
        else if (limit == MAX_STEPS)
            hf_reply_int(out, (int64_t)t->max_steps);
        else
            hf_reply_int(out, (int64_t)(limit < FIRST_COUNT ? values[limit] : t->counts[limit - FIRST_COUNT]));
    }
}
