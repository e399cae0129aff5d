/* meter.h: passes a sample of users' commands to an observer (front/load). Loop thread only.
 *
 * Requests and their bytes count on the client's node, and work on the node that does it, so the sum over all nodes
 * has everything once. Each quantity has its own sampler, so that rare large commands are not missed. */
#ifndef HF_DISPATCH_METER_H
#define HF_DISPATCH_METER_H

#include "dispatch/dispatch.h"

enum hf_quantity { HF_QUANTITY_REQUESTS, HF_QUANTITY_BYTES, HF_QUANTITY_NS, HF_QUANTITIES };

/* All pointers are borrowed for the call. */
struct hf_metered {
    uint64_t amounts[HF_QUANTITIES];
    const struct hf_rights_user *user;
    const struct hf_command *command;
    const struct hf_args *args;
    uint64_t realm;
    unsigned database;
    struct hf_slice reply;
    bool is_sql;          /* the amounts are the work of the command's statements */
    struct hf_slice rows; /* of hf_commands (sql/ops.h); if there are any, the amounts are only their bytes */
};

struct hf_load_meter {
    int64_t left[HF_QUANTITIES]; /* until the next sample */
    /* Called when one of these is not positive any more. It must make all positive. */
    void (*on_sample)(struct hf_load_meter *meter, const struct hf_metered *what);
};

/* Returns true if the caller must call on_sample with these amounts. */
static inline bool hf_meter_take(struct hf_load_meter *meter, uint64_t requests, uint64_t bytes, uint64_t ns)
{
    meter->left[HF_QUANTITY_REQUESTS] -= (int64_t)requests;
    meter->left[HF_QUANTITY_BYTES] -= (int64_t)bytes;
    meter->left[HF_QUANTITY_NS] -= (int64_t)ns;
    return meter->left[HF_QUANTITY_REQUESTS] <= 0 || meter->left[HF_QUANTITY_BYTES] <= 0 ||
           meter->left[HF_QUANTITY_NS] <= 0;
}

static inline uint64_t hf_meter_bytes(const struct hf_args *args)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < args->n; i++)
        bytes += args->at[i].len;
    return bytes;
}

/* The meter is borrowed until hf_dispatcher_close. It also receives the commands for other shards. */
void hf_dispatcher_set_meter(struct hf_dispatcher *d, struct hf_load_meter *meter);

/* The functions below take a command that is still in its lane, and ignore those of the node itself. */

/* The command of a client of this node has ended. */
void hf_dispatch_meter_request(const struct hf_dispatch_req *req);
/* The state has spent this time on the command. */
void hf_dispatch_meter_time(const struct hf_dispatch_req *req, uint64_t ns);
/* Its statements have run for this time, and have produced these bytes for the log. */
void hf_dispatch_meter_sql(const struct hf_dispatch_req *req, uint64_t ns, uint64_t log_bytes);
/* They have inserted these rows into hf_commands. */
void hf_dispatch_meter_rows(const struct hf_dispatch_req *req, struct hf_slice rows);

#endif
