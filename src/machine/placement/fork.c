/* fork.c: the command that makes the state of a parent that of its child, and the index at which that may happen. */
#include "placement/fork.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "placement/placement.h"
#include "topic/tier.h"

#include <inttypes.h>
#include <stdio.h>

#define INCARNATION_DIGITS 32u

uint64_t hf_fork_split_index(struct hf_store *s)
{
    struct hf_slice value;
    int64_t index;

    if (!hf_store_setting_get(s, hf_slice_str(HF_SETTING_SPLIT_INDEX), &value) || value.len <= INCARNATION_DIGITS ||
        !hf_parse_int64(hf_slice(value.ptr, value.len - INCARNATION_DIGITS - 1), &index))
        return 0;
    return (uint64_t)index;
}

static void put_incarnation(struct hf_buf *out, const struct hf_map_shard *shard)
{
    char hex[INCARNATION_DIGITS + 1] = "";

    hf_format_hex(hex, shard->incarnation, INCARNATION_DIGITS / 2);
    hf_buf_put(out, hex, INCARNATION_DIGITS);
}

/* Records the pending split for the archive, in shard 0 or in the child. */
static void put_origin(struct hf_store *s, const struct hf_map *map, uint32_t shard)
{
    struct hf_buf text = {0};
    struct hf_slice archive;

    if (!hf_store_setting_get(s, hf_slice_str("config.archive"), &archive))
        return;
    put_incarnation(&text, &map->shards[shard]);
    hf_buf_printf(&text, " %" PRIu64 " %" PRId64, hf_fork_split_index(s),
                  hf_store_meta(s)->log_time_ms + hf_store_wall_offset_ms(s));
    if (shard != 0) {
        hf_buf_put_u8(&text, ' ');
        put_incarnation(&text, &map->shards[map->split.parent]);
        hf_buf_put_u8(&text, ' ');
        hf_slots_format(&map->split.slots, &text);
    }
    hf_store_setting_put(s, hf_slice_str(HF_SETTING_ORIGIN),
                         text.len <= HF_SETTING_VALUE_MAX ? hf_buf_slice(&text) : hf_slice_str(""));
    hf_buf_free(&text);
}

/* One entry can cancel a split and begin the next, so the incarnation identifies it. */
void hf_fork_end_entry(struct hf_store *s, uint64_t index)
{
    struct hf_map *map = hf_stored_is_sharded(s) ? hf_stored_map(s) : NULL;
    char hex[INCARNATION_DIGITS + 1] = "", text[64];
    struct hf_slice name = hf_slice_str(HF_SETTING_SPLIT_INDEX), old;
    bool has_old = hf_store_setting_get(s, name, &old);

    if (map && map->split.is_pending) {
        hf_format_hex(hex, map->shards[map->n_shards].incarnation, INCARNATION_DIGITS / 2);
        snprintf(text, sizeof text, "%" PRIu64 " %s", index, hex);
        if (!has_old || old.len < INCARNATION_DIGITS ||
            memcmp(old.ptr + old.len - INCARNATION_DIGITS, hex, INCARNATION_DIGITS) != 0) {
            hf_store_setting_put(s, name, hf_slice_str(text));
            if (map->n_shards == 1)
                put_origin(s, map, 0);
        }
    } else if (has_old) {
        hf_store_setting_put(s, name, hf_slice_str(""));
        if (!map) /* the first split was canceled */
            hf_store_setting_put(s, hf_slice_str(HF_SETTING_ORIGIN), hf_slice_str(""));
    }
    hf_free(map);
}

static int plan_fork(struct hf_plan *plan, const struct hf_args *args)
{
    (void)args;
    return hf_plan_refuse(plan, "ERR only the nodes of a split make this entry");
}

static void apply_fork(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t shard = hf_read_u32(in);
    struct hf_map *map;

    if (in->failed || shard == 0 || shard >= HF_SHARDS_MAX) {
        in->failed = true;
        return;
    }
    hf_common_become_child(cx, shard);
    map = hf_stored_map(cx->store);
    if (map && map->split.is_pending && map->n_shards == shard)
        put_origin(cx->store, map, shard);
    hf_free(map);
    hf_tier_become_child(cx);
    hf_reply_ok(out);
}

const struct hf_command hf_commands_fork_internal[] = {
    {.name = "_fork",
     .op = HF_OP_FORK,
     .arity = 2,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI,
     .level = HF_LEVEL_SHARDS,
     .plan = plan_fork,
     .apply = apply_fork,
     .doc.group = HF_GROUP_SERVER},
    {.name = NULL},
};
