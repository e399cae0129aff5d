/* costs.c: estimates how long the state thread will need for a command; see turns.h. Commands are similar if they have
 * the same user, name and script, and about the same size. A cache of a fixed size has their recent times. */
#include "base/mem.h"
#include "base/util.h"
#include "command/nest.h"
#include "command/variable.h"
#include "dispatch/internal.h"

#define SET_BITS 11u
#define WAYS     4u
/* A mean covers about this time or this number of runs. A single longer run replaces it. */
#define MEAN_NS   (20 * MS_NS)
#define MEAN_RUNS 1024u
/* A transaction with more commands is variable, even if each of them is fast. */
#define FEW_COMMANDS 16u
/* After this time without such a command, few may be in flight again. */
#define IDLE_NS (10000 * MS_NS)

static uint64_t mix(uint64_t key, uint64_t n)
{
    return ((key ^ key >> 32) + n + 1) * UINT64_C(0x9e3779b97f4a7c15);
}

enum flow_kind hf_costs_kind(const struct hf_command *row)
{
    switch (row->op) {
    case HF_OP_LOCK:
    case HF_OP_UNLOCK:
    case HF_OP_LEASE_GRANT:
    case HF_OP_LEASE_KEEPALIVE:
    case HF_OP_SESSION_OPEN:
    case HF_OP_SESSION_KEEPALIVE:
        return FLOW_CONTROL;
    default:
        break;
    }
    if (row->flags & (HF_CMD_ADMIN | HF_CMD_RIGHTS) || (row->op >= HF_OP_FIRST_GROUP && row->op < HF_OP_FIRST_SQL))
        return FLOW_CONTROL;
    return row->doc.group == HF_GROUP_TOPIC && row->flags & HF_CMD_DENYOOM ? FLOW_RECORDS : FLOW_KEYS;
}

struct contents {
    struct hf_dispatch_req *req;
    uint32_t n_commands;
};

static bool add_command(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct contents *contents = data;
    struct hf_dispatch_req *req = contents->req;
    uint64_t script = 0;

    if (row->flags & HF_CMD_SQL)
        req->turn.has_sql = true;
    req->turn.is_variable |= ++contents->n_commands > FEW_COMMANDS;
    if (!hf_command_is_variable(row))
        return false;
    if (row->doc.group == HF_GROUP_SCRIPTING && args->n > 1)
        script = hf_crc32c(0, args->at[1].ptr, args->at[1].len);
    req->turn.key = mix(req->turn.key, script << 16 | row->id);
    req->turn.is_variable = true;
    return false;
}

uint64_t hf_costs_sized(uint64_t key, uint64_t bytes)
{
    return mix(key, (unsigned)__builtin_clzll(bytes | 0xff) / 2);
}

void hf_costs_classify(struct hf_dispatch_req *req, const struct sharer *s)
{
    const struct hf_command *row = req->command;
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < req->args.n; i++)
        bytes += HF_DISPATCH_WORD_BYTES + req->args.at[i].len;
    req->turn.bytes = bytes;
    req->turn.key = hf_costs_sized(s->link.hash + ((uint64_t)row->id << 24 | (uint64_t)row->op << 8), bytes);
    req->turn.is_variable = req->turn.has_sql = false;
    if (row->flags & HF_CMD_WRAPS)
        (void)hf_nested_find(row, &req->args, add_command, &(struct contents){.req = req});
    else if (row->doc.group != HF_GROUP_STRING)
        (void)add_command(&(struct contents){.req = req}, row, &req->args);
}

struct hf_cost *hf_costs_find(struct turns *t, uint64_t key)
{
    struct hf_cost *set, *oldest;

    if (t->costs == NULL)
        t->costs = hf_calloc(WAYS << SET_BITS, sizeof *t->costs);
    oldest = set = t->costs + (key >> (64 - SET_BITS)) * WAYS;
    for (struct hf_cost *c = set; c < set + WAYS; c++) {
        if (c->key == key) {
            if (t->now_ns - c->used_ns > IDLE_NS)
                c->n_trusted = 0;
            c->used_ns = t->now_ns;
            return c;
        }
        if (c->used_ns < oldest->used_ns)
            oldest = c;
    }
    *oldest = (struct hf_cost){.key = key, .used_ns = t->now_ns};
    return oldest;
}

struct hf_cost *hf_costs_of_new(struct turns *t, const struct sharer *s)
{
    return hf_costs_find(t, mix(s->link.hash, UINT32_MAX));
}

void hf_costs_add(struct hf_cost *c, uint64_t took_ns)
{
    if (took_ns > MEAN_NS) {
        c->sum_ns = c->n_summed = 0;
    } else if (c->sum_ns > MEAN_NS || c->n_summed >= MEAN_RUNS) {
        c->n_summed = (c->n_summed + 1) / 2;
        c->sum_ns = c->mean_ns * c->n_summed;
    }
    c->sum_ns += took_ns;
    c->mean_ns = c->sum_ns / ++c->n_summed;
    c->n_runs += c->n_runs < UINT32_MAX;
}
