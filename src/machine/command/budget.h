/* budget.h: apply-memory, the limit on the memory for applying one request. All of this is part of the replicated
 * semantics from HF_LEVEL_BUDGET on.
 *
 * A request has a weight, which estimates its memory from its payload alone. The leader limits the weights in an entry.
 * Most requests cannot need much more than their weight, and simply run. The others run under a savepoint and the
 * store's meter (store/meter.h), and are undone if they exceed the budget.
 *
 * From HF_LEVEL_WORK on, that meter also limits the work of a request: to apply-steps, or to the max-steps of its
 * tenant. A request with such a limit runs under the meter unless its payload shows that it takes little work.
 *
 * Deletions, administrative commands and most requests of Kafka run without the meter. Their plan has a demand instead,
 * which follows from the number and the length of their arguments. A plan whose demand exceeds the limits does not
 * enter the log (dispatch/demand.c). That is not replicated, so it holds at every feature level. */
#ifndef HF_COMMAND_BUDGET_H
#define HF_COMMAND_BUDGET_H

#include "command/command.h"
#include "command/ops.h"
#include "store/meter.h"

#define HF_SETTING_BUDGET         "config.apply-memory"
#define HF_SETTING_BUDGET_DEFAULT "apply.default-bytes" /* the leader's record for the members of its shard */
#define HF_METRIC_BUDGET          "apply_memory_limit_bytes"
#define HF_METRIC_BUDGET_HELP     "The value of apply-memory that is in effect in this shard; 0 = none yet"
#define HF_ERR_BUDGET             "ERR the request needs more memory than apply-memory allows"

#define HF_SETTING_STEPS           "config.apply-steps"
#define HF_SETTING_STEPS_WAIVED    "apply.steps-waived" /* an upgraded cluster, until HF_LEVEL_NO_WAIVERS */
#define HF_METRIC_STEPS_LIMIT      "apply_steps_limit"
#define HF_METRIC_STEPS_LIMIT_HELP "The limit on the work of a request for tenants without max-steps; 0 = none"
#define HF_ERR_STEPS               "ERR the request takes more steps than "

#define HF_STEPS_OF_TENANTS 100000000u /* the default: about a second */
#define HF_STEPS_MIN        5000000u
#define HF_STEPS_MAX        UINT64_C(1000000000000)

/* The default that releases 0.5.0 and 0.6.0 have recorded in an upgraded cluster: no limit. */
#define HF_BUDGET_WAIVED "none"

#define HF_ENTRY_WEIGHT_MAX (32u << 20) /* unless the entry has only one request */
#define HF_DEMAND_BYTES_MIN (4u << 20)  /* passes under any limit, so that a low one can be raised again */

struct hf_weight {
    uint64_t bytes;
    uint64_t realm;  /* set by a row's `weigh` if the command enters a realm itself */
    uint32_t depth;  /* private */
    bool is_open;    /* the memory depends on the data, so `bytes` is only a guess */
    bool scans;      /* the memory does not, but the work does */
    bool is_carrier; /* set by a row's `weigh`, for HF_GUARD_CARRIER */
    bool is_exempt;  /* set by a row's `weigh` for the leader's own work, which is never refused */
};

/* How a request that is not part of another one is kept within the budget. */
enum hf_guard {
    HF_GUARD_UNDO,    /* by a savepoint, if its weight is open or large */
    HF_GUARD_SCRIPT,  /* likewise, but it has a savepoint of its own */
    HF_GUARD_SIZE,    /* it cannot be undone, and is refused beforehand if its payload exceeds the budget */
    HF_GUARD_STEPS,   /* it frees memory, so it has a savepoint only for a limit of steps */
    HF_GUARD_NONE,    /* applying never refuses it */
    HF_GUARD_CARRIER, /* the commands inside it are the requests */
};

#define HF_ROW_WEIGHT 256u

/* Whether this payload of SET leaves the old value unread. Its weight is then HF_ROW_WEIGHT and its length. */
static inline bool hf_set_is_blind(struct hf_slice payload)
{
    return payload.len >= 2 && !(hf_load_u16(payload.ptr) & (HF_SET_GET | HF_SET_IFDEQ | HF_SET_IFDNE));
}

/* Adds the weight of a planned command, which may be malformed. Any thread. */
void hf_weigh(struct hf_weight *w, uint16_t op, struct hf_slice payload);
/* The same for the next `command` (nest.h). */
void hf_weigh_nested(struct hf_weight *w, struct hf_reader *in);
/* A `weigh` for commands that store their payload and little else. */
void hf_weigh_payload(struct hf_weight *w, struct hf_reader *in);
/* A `weigh` for short commands that may store much. */
void hf_weigh_copy(struct hf_weight *w, struct hf_reader *in);
enum hf_guard hf_guard_of(const struct hf_command *row);
/* Reports whether clients can send this WRITE row, and no meter stops it. */
bool hf_row_has_demand(const struct hf_command *row);
/* n_words includes the name. */
struct hf_demand hf_demand_of(const struct hf_command *row, uint64_t n_words, uint64_t payload_bytes);

/* The settings, for the loop thread; 0 = not set. */
struct hf_budget_settings {
    uint64_t set_bytes, default_bytes;
    uint64_t bytes; /* in effect */
    bool is_waived; /* the default is HF_BUDGET_WAIVED */
    uint64_t set_steps, level;
    bool has_steps, are_steps_waived; /* these settings exist */
    uint64_t steps;                   /* in effect for tenants without max-steps */
};
/* Call with each change of a replicated setting. */
void hf_budget_follow(struct hf_budget_settings *s, struct hf_slice name, struct hf_slice value);
/* The budget for the next entry. */
struct hf_budget hf_budget_of(struct hf_store *s);
bool hf_budget_is_waived(struct hf_store *s);
/* Gives an upgraded cluster the limits of a new one. The leader then records the default of apply-memory. */
void hf_budget_end_waivers(struct hf_store *s);
/* Call after the last request of the entry. */
void hf_budget_end(struct hf_budget *b);
/* Returns the limit on the steps of a request in this realm, which may be the root; 0 = none. */
uint64_t hf_budget_steps(struct hf_store *s, uint64_t realm);
/* Appends the error for a request that has exceeded that limit. The store must not be stopped by its meter. */
void hf_reply_over_steps(struct hf_store *s, uint64_t realm, const char *prefix, struct hf_reply *out);
/* Reports whether a client waits for this reply on this node. */
static inline bool hf_apply_is_heard(const struct hf_apply_ctx *cx, const struct hf_reply *out)
{
    return !out->discard && !cx->budget.is_unheard;
}
/* Calls row->apply. Unless the command is part of a request, it is one: if it exceeds the budget, it has no effect, its
 * reply is an error, and cx->is_refused is set. */
void hf_apply_request(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in,
                      struct hf_reply *out);
/* The context of a READ that is nested in a write: one with is_in_entry, and without is_in_script. */
struct hf_nested_read {
    struct hf_read_ctx cx;
    struct hf_apply_ctx *request;
    bool is_heard; /* its reply is used on this node */
};
/* Calls row->read within an entry. It changes nothing and may run on one node only, so its memory has a meter of its
 * own, and exceeding that only replaces its reply. With a limit of steps, it runs on all nodes, and its steps are those
 * of the request. */
void hf_apply_metered_read(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_read_ctx *read,
                           const struct hf_args *words, struct hf_reply *out);
void hf_reply_read_over_budget(struct hf_reply *out, uint64_t budget_bytes);

#endif
