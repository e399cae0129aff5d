/* absent.c: see absent.h. */
#include "common/absent.h"

#include "command/args.h"
#include "command/stored_map.h"
#include "common/internal.h"

#include <inttypes.h>

#define SETTING hf_slice_str(HF_SETTING_ABSENT)

static struct hf_slice marks_of(struct hf_store *s)
{
    struct hf_slice value;

    return hf_store_setting_get(s, SETTING, &value) ? value : hf_slice_str("");
}

static uint64_t take_mark(struct hf_reader *in)
{
    uint64_t mark = 0;

    for (uint8_t c = hf_read_u8(in); c >= '0'; c = hf_read_u8(in))
        mark = mark * 10 + (uint64_t)(c - '0');
    return mark;
}

uint64_t hf_absent_decode(struct hf_slice value, uint64_t revision)
{
    struct hf_reader in = hf_reader(value);
    uint64_t shards = 0;

    for (uint32_t shard = 0; shard < HF_SHARDS_MAX && hf_reader_left(&in) != 0; shard++) {
        uint64_t mark = take_mark(&in);

        if (mark != 0 && mark < revision)
            shards |= UINT64_C(1) << shard;
    }
    return shards;
}

uint64_t hf_absent_shards(struct hf_store *s, uint64_t lease)
{
    return hf_absent_decode(marks_of(s), lease);
}

bool hf_absent_defers(struct hf_store *s, uint64_t lease)
{
    uint64_t shards = hf_absent_shards(s, lease);

    return shards != 0 && (shards >> hf_stored_shard(s) & 1);
}

int common_plan_absent(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t shards;

    if (!hf_arg_int64(args, 1, &shards))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_int64(plan, shards);
    return 0;
}

void common_apply_absent(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t shards = hf_read_u64(in);
    struct hf_buf marks = {0};

    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out))
        return;
    if (!common_has_room_for(cx->store, SETTING)) {
        hf_reply_errorf(out, "ERR a cluster can have at most %u settings", HF_SETTINGS_MAX);
        return;
    }
    for (struct hf_reader old = hf_reader(marks_of(cx->store)); shards != 0; shards >>= 1) {
        uint64_t mark = take_mark(&old);

        hf_buf_printf(&marks, "%" PRIu64 " ", !(shards & 1) ? 0 : mark != 0 ? mark : cx->revision);
    }
    hf_store_setting_put(cx->store, SETTING, hf_buf_slice(&marks));
    cx->are_settings_changed = true;
    hf_buf_free(&marks);
    hf_reply_ok(out);
}
