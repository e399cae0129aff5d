/* space.c: the leader refuses writes for which there is no disk space. shard/quota decides; without it, only a low disk
 * counts. */
#include "dispatch/internal.h"

void hf_dispatcher_set_full_node(struct hf_dispatcher *d, uint64_t node_id)
{
    d->full_node_id = node_id;
}

enum hf_space_lack hf_dispatcher_lack(const struct hf_dispatcher *d, uint64_t realm)
{
    if (d->space.find_lack != NULL)
        return d->space.find_lack(d->space.data, realm);
    return d->full_node_id != 0 ? HF_LACKS_DISK : HF_LACKS_NOTHING;
}

void hf_dispatcher_set_space_guard(struct hf_dispatcher *d, const struct hf_space_guard *guard)
{
    d->space = *guard;
}

const struct hf_sql_room *hf_dispatcher_sql_room(const struct hf_dispatcher *d)
{
    return d->space.sql_room != NULL && d->space.sql_room->pages_max != 0 ? d->space.sql_room : NULL;
}

bool hf_dispatch_may_see_all(const struct hf_dispatch_req *req)
{
    return req->context.carrier.realm == 0 && (req->user == NULL || req->user->may_all);
}

void hf_dispatch_refuse_for_disk(struct hf_dispatch_req *req)
{
    const struct hf_dispatcher *d = req->lane->d;

    if (d->space.refuse_for_disk != NULL) {
        d->space.refuse_for_disk(d->space.data, req);
        return;
    }
    req->detail = d->full_node_id;
    hf_dispatch_set_cause(req, HF_CAUSE_DISK_FULL);
}

enum hf_space_verdict hf_dispatch_check_space(struct hf_dispatch_req *req)
{
    const struct hf_dispatcher *d = req->lane->d;

    if (d->space.check != NULL)
        return d->space.check(d->space.data, req, req->started_ns);
    if (d->full_node_id == 0 || !hf_command_may_grow(req->command, &req->args))
        return HF_SPACE_ADMIT;
    hf_dispatch_refuse_for_disk(req);
    return HF_SPACE_REFUSE;
}
