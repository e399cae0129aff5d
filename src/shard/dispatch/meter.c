/* meter.c: see meter.h. */
#include "dispatch/meter.h"

#include "dispatch/internal.h"

void hf_dispatcher_set_meter(struct hf_dispatcher *d, struct hf_load_meter *meter)
{
    d->meter = meter;
}

static inline bool is_due(const struct hf_dispatch_req *req, uint64_t requests, uint64_t bytes, uint64_t ns)
{
    struct hf_load_meter *meter = req->lane->d->home->meter;

    return meter != NULL && req->user != NULL && hf_meter_take(meter, requests, bytes, ns);
}

static void sample(const struct hf_dispatch_req *req, struct hf_metered *what)
{
    struct hf_load_meter *meter = req->lane->d->home->meter;

    what->user = req->user;
    what->command = req->command;
    what->args = &req->args;
    what->realm = req->context.carrier.realm;
    what->database = req->context.carrier.database;
    meter->on_sample(meter, what);
}

void hf_dispatch_meter_request(const struct hf_dispatch_req *req)
{
    uint64_t bytes = hf_meter_bytes(&req->args) + req->reply.buf.len;

    if (is_due(req, 1, bytes, 0))
        sample(req, &(struct hf_metered){.amounts = {1, bytes, 0}, .reply = hf_dispatch_reply(req)});
}

void hf_dispatch_meter_time(const struct hf_dispatch_req *req, uint64_t ns)
{
    /* The commands of another node itself arrive as those of `default`. */
    if (req->command->id == UINT16_MAX && req->command->visit == NULL && req->command->stands_for == NULL)
        return;
    if (is_due(req, 0, 0, ns))
        sample(req, &(struct hf_metered){.amounts = {0, 0, ns}});
}

void hf_dispatch_meter_sql(const struct hf_dispatch_req *req, uint64_t ns, uint64_t log_bytes)
{
    if (is_due(req, 0, log_bytes, ns))
        sample(req, &(struct hf_metered){.amounts = {0, log_bytes, ns}, .is_sql = true});
}

void hf_dispatch_meter_rows(const struct hf_dispatch_req *req, struct hf_slice rows)
{
    if (is_due(req, 0, rows.len, 0))
        sample(req, &(struct hf_metered){.amounts = {0, rows.len, 0}, .rows = rows});
}
