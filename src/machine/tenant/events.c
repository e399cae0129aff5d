/* events.c: see command/tenant_events.h. The client's node has validated the letters. */
#include "acl/tenant_record.h"
#include "command/realm.h"
#include "tenant/internal.h"

#include <string.h>

int tenant_plan_events(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t realm;

    if (!hf_arg_int64(args, 2, &realm) || realm < 1 || args->at[3].len >= sizeof((struct hf_tenant_limits *)0)->events)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, realm);
    hf_plan_put_bytes(plan, args->at[3]);
    return 0;
}

void tenant_apply_events(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);
    uint64_t realm = hf_read_u64(in);
    struct hf_slice letters = hf_read_slice(in);
    struct hf_tenant_record record;
    bool is_same;

    in->failed = in->failed || letters.len >= sizeof record.limits.events;
    if (!hf_reader_done(in))
        return;
    if (!hf_tenant_record_get(cx->store, name, &record) || record.realm != realm) {
        hf_reply_error(out, HF_ERR_REALM_DEAD);
        return;
    }
    is_same = hf_slice_eq(letters, hf_slice_str(record.limits.events));
    memset(record.limits.events, 0, sizeof record.limits.events);
    if (letters.len != 0)
        memcpy(record.limits.events, letters.ptr, letters.len);
    if (is_same || hf_tenant_record_put(cx, name, &record))
        hf_reply_ok(out);
    else
        hf_reply_error(out, "ERR CONFIG SET failed - the users and tenants have reached their total size limit");
}
