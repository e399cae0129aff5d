/* lifetime.c: the handlers that HF.LEASE and HF.SESSION share. */
#include "coord/lifetime.h"

#include "command/args.h"
#include "command/debts.h"
#include "common/common.h"
#include "coord/coord.h"

bool coord_tenant_has_all(struct hf_store *s, enum hf_realm_count count, uint32_t n, struct hf_reply *out)
{
    struct hf_realm_note note;

    if (hf_realm_note(s, hf_store_entered(s), &note) == HF_REALM_ABSENT || n < note.counts[count])
        return false;
    hf_reply_errorf(out, "ERR the tenant has reached its limit of %u %s some, or wait until some expire",
                    note.counts[count], count == HF_COUNT_LEASES ? "leases: revoke" : "sessions: close");
    return true;
}

int coord_plan_id(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t id;

    if (!hf_arg_id(args, 2, &id))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_buf_put_u64(&plan->payload, id);
    return 0;
}

void coord_apply_keepalive(const struct coord_kind *kind, struct hf_apply_ctx *cx, struct hf_reader *in,
                           struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in);
    int64_t ttl_ms;

    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out) || kind->refuses(cx, id, false, out))
        return;
    ttl_ms = kind->restart(cx->store, id, cx->now_ms);
    if (ttl_ms != 0)
        hf_reply_int(out, ttl_ms);
    else
        hf_reply_error(out, kind->err_ended);
}

void coord_apply_end(const struct coord_kind *kind, struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in);
    bool has_ended;

    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out) || kind->refuses(cx, id, true, out))
        return;
    has_ended = kind->end(cx->store, id);
    if (has_ended)
        hf_owner_put(cx, id, hf_slice_str(""));
    /* The shards use it without notifying shard 0. */
    hf_debts_await(cx, kind->unusable_in != NULL ? ~kind->unusable_in(cx->store, id) : HF_DEBTS_EACH);
    hf_reply_int(out, has_ended);
}

void coord_begin_info(const struct hf_read_ctx *cx, struct coord_lifetime life, uint32_t n_more, struct hf_reply *out)
{
    hf_reply_map(out, 3 + n_more);
    hf_reply_bulk_str(out, "id");
    hf_reply_int(out, (int64_t)life.id);
    hf_reply_bulk_str(out, "ttl-ms");
    hf_reply_int(out, life.ttl_ms);
    hf_reply_bulk_str(out, "remaining-ms");
    hf_reply_int(out, hf_read_left_ms(cx, life.expires_at_ms));
}

bool coord_list_add(struct coord_list *list, uint64_t id, int64_t expires_at_ms)
{
    if (hf_read_is_due(list->cx, expires_at_ms))
        return false;
    hf_buf_put_u64(&list->ids, id);
    return list->ids.len / 8 < list->n_max;
}

bool hf_lifetime_parse_list(const struct hf_args *args, uint64_t *from, uint32_t *count, struct hf_reply *err)
{
    int64_t n = COORD_COUNT_DEFAULT;

    *from = 1;
    for (uint32_t i = 2; i < args->n; i += 2) {
        bool has_next = i + 1 < args->n;

        if (hf_arg_is(args, i, "FROM") && has_next) {
            if (!hf_arg_id(args, i + 1, from)) {
                hf_reply_error(err, HF_ERR_NOT_INTEGER);
                return false;
            }
        } else if (hf_arg_is(args, i, "COUNT") && has_next) {
            if (!hf_arg_int64(args, i + 1, &n) || n < 1 || n > COORD_COUNT_MAX) {
                hf_reply_errorf(err, "ERR COUNT is a number from 1 to %u", COORD_COUNT_MAX);
                return false;
            }
        } else {
            hf_reply_error(err, HF_ERR_SYNTAX);
            return false;
        }
    }
    *count = (uint32_t)n;
    return true;
}

void coord_read_list(const struct coord_kind *kind, struct hf_read_ctx *cx, const struct hf_args *args,
                     struct hf_reply *out)
{
    struct coord_list list = {.cx = cx};
    struct hf_caller caller;
    uint32_t n = 0, n_max;
    uint64_t from;
    size_t mark;

    if (!hf_lifetime_parse_list(args, &from, &n_max, out))
        return;
    caller = hf_caller_open(cx->store, cx->user, kind->list_command);
    list.n_max = hf_caller_is_confined(&caller) ? UINT32_MAX : n_max;
    kind->list(cx->store, from, &list);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (size_t at = 0; at < list.ids.len && n < n_max; at += 8) {
        uint64_t id = hf_load_u64(list.ids.data + at);

        if (!hf_caller_is_confined(&caller) || kind->is_listed(&caller, id)) {
            hf_reply_int(out, (int64_t)id);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
    hf_buf_free(&list.ids);
    hf_caller_close(&caller);
}
