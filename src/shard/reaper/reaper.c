/* reaper.c: see reaper.h. Each round reads what is due from the applied state, and submits one step. An election, a
 * change of the map and HF_FEED_NAME_REALMS start a round, and so does the end of a step. */
#include "reaper/reaper.h"

#include "base/log.h"
#include "base/mem.h"
#include "command/feed.h"
#include "command/realm.h"
#include "map/recovery.h"
#include "tenant/tenant.h"
#include "value/read.h"

#define RETRY_MS  200u
#define HIDDEN_MS 60000u /* between two rounds while there are only hidden realms */

struct hf_reaper {
    struct hf_reaper_parts parts;
    uint64_t term; /* 0 unless this node is the leader */
    struct hf_feed_listener listener;
    struct hf_timer timer;
    struct hf_state_read read;
    struct hf_realms_due due; /* belongs to the state thread while is_reading */
    struct hf_call *deletion, *drop;
    int64_t cursor;
    bool is_reading, is_outdated, is_stopped;
};

static void wake_in(struct hf_reaper *r, uint64_t delay_ms)
{
    if (r->term != 0)
        r->parts.env->timer_start(r->parts.env, &r->timer, delay_ms);
}

static void on_deleted(void *data, struct hf_dispatch_req *req)
{
    struct hf_reaper *r = data;
    int64_t cursor = hf_value_int(hf_dispatch_reply(req));

    r->cursor = cursor >= 0 ? cursor : r->cursor;
    wake_in(r, cursor >= 0 ? 0 : RETRY_MS);
}

static void delete_some(struct hf_reaper *r)
{
    char digits[24];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_REALMS_DELETE),
                               hf_slice(digits, hf_format_int64(digits, r->cursor))};

    hf_lane_call(hf_lane_open_as_leader(r->parts.dispatcher, r->term), &r->deletion,
                 &(struct hf_call_spec){.words = {words, 2}, .cb = on_deleted, .data = r});
}

static void on_dropped(void *data, struct hf_dispatch_req *req)
{
    (void)data;
    if (hf_value_int(hf_dispatch_reply(req)) == 1)
        HF_LOG_INFO("tenants", "an abandoned import was dropped", "tenant=%.*s", (int)req->args.at[2].len,
                    (const char *)req->args.at[2].ptr);
}

/* R587: shard 0 orders this with HF.TENANT SWITCH. */
static void drop_abandoned(struct hf_reaper *r)
{
    char digits[24];
    struct hf_slice words[] = {hf_slice_str("hf.tenant"), hf_slice_str("drop"), hf_slice_str(r->due.tenant),
                               hf_slice_str("realm"),
                               hf_slice(digits, hf_format_int64(digits, (int64_t)r->due.abandoned))};

    hf_lane_call(
        hf_lane_open(hf_mesh_dispatcher(r->parts.mesh, 0)), &r->drop,
        &(struct hf_call_spec){.command = hf_command_by_op(HF_OP_TENANT_DROP), .words = {words, 5}, .cb = on_dropped});
}

static void read_due(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)out;
    HF_CONTAINER_OF(args, struct hf_reaper, read.args)->due = hf_realms_due(cx->store, cx->clock_ms);
}

static void on_read(struct hf_state_read *read)
{
    struct hf_reaper *r = read->data;

    r->is_reading = false;
    hf_reply_free(&read->reply);
    if (r->term == 0 || read->is_failed) {
        wake_in(r, RETRY_MS);
        return;
    }
    if (r->due.abandoned != 0 && r->drop == NULL)
        drop_abandoned(r);
    if (r->due.can_delete)
        delete_some(r);
    else if (r->is_outdated)
        wake_in(r, 0);
    else if (r->due.has_hidden && !hf_timer_is_active(&r->timer))
        wake_in(r, HIDDEN_MS);
}

static void on_timer(struct hf_timer *timer)
{
    static const struct hf_command row = {.name = "_realms-due", .flags = HF_CMD_READ, .read = read_due};
    struct hf_reaper *r = timer->data;

    r->is_outdated = r->is_reading;
    if (r->is_reading || r->deletion != NULL)
        return;
    r->is_reading = true;
    r->read = (struct hf_state_read){.data = r,
                                     .cb = on_read,
                                     .command = &row,
                                     .clock_ms = hf_propose_clock_ms(r->parts.proposer),
                                     .is_bounded = true};
    hf_state_read(r->parts.state, &r->read);
}

/* ---- events -------------------------------------------------------------------------------------- */

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_reaper *r = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record record;
    uint64_t index = 0;

    while (r->term != 0 && hf_feed_next_except_keys(&in, &index, &record))
        if (record.kind == HF_FEED_GAP ||
            (record.kind == HF_FEED_BROKER && hf_slice_eq(record.name, HF_FEED_NAME_REALMS)))
            wake_in(r, 0);
}

void hf_reaper_on_role(void *data, uint64_t led_term)
{
    struct hf_reaper *r = data;

    if (r->is_stopped || r->term == led_term)
        return;
    r->term = led_term;
    r->parts.env->timer_stop(r->parts.env, &r->timer);
    hf_call_cancel(&r->deletion);
    hf_call_cancel(&r->drop);
    wake_in(r, 0);
}

void hf_reaper_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)value;
    if (hf_slice_is(name, HF_SETTING_MAP) || hf_slice_is(name, HF_SETTING_RECOVERY))
        wake_in(data, 0);
}

struct hf_reaper *hf_reaper_open(const struct hf_reaper_parts *parts)
{
    struct hf_reaper *r = hf_calloc(1, sizeof *r);

    r->parts = *parts;
    r->timer = (struct hf_timer){.data = r, .cb = on_timer};
    r->listener = (struct hf_feed_listener){.data = r, .on_feed = on_feed};
    hf_dispatcher_add_listener(parts->dispatcher, &r->listener);
    return r;
}

void hf_reaper_stop(struct hf_reaper *r)
{
    if (r == NULL)
        return;
    hf_reaper_on_role(r, 0);
    r->is_stopped = true;
    hf_dispatcher_remove_listener(r->parts.dispatcher, &r->listener);
}

void hf_reaper_close(struct hf_reaper *r)
{
    hf_free(r);
}
