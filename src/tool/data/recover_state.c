/* recover_state.c: converts an earlier state into that of a recovered shard. See recover_shard.h. */
#include "data/recover_shard.h"

#include "base/mem.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "data/sharded.h"
#include "entry/entry.h"
#include "placement/fork.h"
#include "replay/applier.h"
#include "replay/replay.h"
#include "transaction/ops.h"

#include <inttypes.h>

/* Clusters with the same --peers or --cluster-id have the same id. */
static bool precedes(const struct hf_map_shard *then, const struct hf_map_shard *now)
{
    return then->generation < now->generation ||
           memcmp(then->incarnation, now->incarnation, sizeof now->incarnation) == 0;
}

static int check_source(struct hf_store *s, const struct hf_map *own, const struct hf_map *map, uint32_t shard,
                        char *why)
{
    struct hf_slots slots;

    hf_map_slots_of(map, shard, &slots);
    if (hf_map_is_sharded(own) && !precedes(&own->shards[0], &map->shards[0]))
        snprintf(why, HF_WHY_BYTES, "the source is from another cluster with the same id");
    else if (hf_sharded_check_slots(s, &slots, why, HF_WHY_BYTES) != 0)
        snprintf(why, HF_WHY_BYTES, "the source has shard %" PRIu32 ", which lacks the slots of shard %" PRIu32,
                 hf_stored_shard(s), shard);
    else
        return 0;
    return HF_E_INVALID;
}

/* R482: the transactions that are open in an ancestor have ended without an event for this shard. */
static int become_shard(struct applier *a, uint32_t shard, uint32_t level)
{
    const struct hf_store_meta *meta = hf_store_meta(a->store);
    const uint8_t no_gap[8] = {0};
    struct hf_entry_writer w = {0};
    struct hf_log_entry *e;
    uint8_t number[4];
    int rc;

    hf_entry_begin(&w);
    hf_store_u32(number, level > HF_LEVEL_SHARDS ? level : HF_LEVEL_SHARDS);
    (void)hf_entry_add(&w, HF_OP_LEVEL, hf_slice(number, sizeof number));
    if (!hf_stored_is_sharded(a->store) || hf_stored_shard(a->store) != shard)
        (void)hf_entry_add(&w, HF_OP_RESTORED, hf_slice(no_gap, sizeof no_gap));
    hf_store_u32(number, shard);
    if (hf_stored_shard(a->store) != shard)
        (void)hf_entry_add(&w, HF_OP_FORK, hf_slice(number, sizeof number));
    e = hf_entry_finish(&w, 0, meta->log_time_ms, 0);
    e->index = meta->applied_index + 1;
    e->term = meta->applied_term != 0 ? meta->applied_term : 1;
    rc = applier_apply(a, e, HF_ENTRY_COMMANDS_MAX, &(struct hf_apply_notes){0});
    hf_log_entry_unref(e);
    hf_entry_writer_free(&w);
    return rc;
}

static bool are_equal(const struct hf_map *a, const struct hf_map *b)
{
    struct hf_buf x = {0}, y = {0};
    bool is_equal = hf_map_encode(a, &x) && hf_map_encode(b, &y) && hf_slice_eq(hf_buf_slice(&x), hf_buf_slice(&y));

    hf_buf_free(&x);
    hf_buf_free(&y);
    return is_equal;
}

/* With the same version, HF.SHARD MAP may have further addresses. */
static bool is_outdated(const struct hf_map *own, const struct hf_map *map)
{
    return !hf_map_is_sharded(own) || own->shards[0].generation < map->shards[0].generation ||
           own->version < map->version || (own->version == map->version && !are_equal(own, map));
}

/* Gives the state the current map. Old changes of the common log would mix two versions of it, so the state also gets
 * another running hash, which makes shard 0 send an image (R481). */
static void put_map(struct hf_store *s, const struct hf_map *map, uint32_t shard)
{
    struct hf_buf settings = {0};
    char text[24];

    (void)hf_map_encode(map, &settings); /* it was decoded */
    for (struct hf_reader in = hf_reader(hf_buf_slice(&settings)); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);

        hf_store_setting_put(s, name, hf_read_slice(&in));
    }
    hf_buf_free(&settings);
    snprintf(text, sizeof text, "%" PRIu32, shard);
    hf_store_setting_put(s, hf_slice_str(HF_SETTING_OWN_SHARD), hf_slice_str(text));
    hf_common_detach(s);
}

static bool put_mark(struct hf_store *s, const struct hf_recovery *mark)
{
    struct hf_buf text = {0};

    if (!hf_common_begin_recovery(s, mark->incarnation, mark->n_shards))
        return false;
    hf_recovery_format(mark, &text); /* its generation may be higher than the next */
    hf_store_setting_put(s, hf_slice_str(HF_SETTING_RECOVERY), hf_buf_slice(&text));
    hf_buf_free(&text);
    return true;
}

static int convert(struct applier *a, const struct hf_map *map, uint32_t shard, const struct hf_recovery *mark)
{
    struct hf_store *s = a->store;
    struct hf_map *own = hf_stored_map(s);
    bool is_empty = hf_store_meta(s)->applied_index == 0, needs_map = is_outdated(own, map), has_room;
    int rc = check_source(s, own, map, shard, a->why);

    hf_free(own);
    if (rc == 0)
        rc = become_shard(a, shard, map->shards[shard].level);
    if (rc != 0)
        return rc;
    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, hf_store_meta(s)->applied_term,
                   hf_store_meta(s)->log_time_ms);
    if (needs_map)
        put_map(s, map, shard);
    if (is_empty) /* an empty shard has no passwords until the image arrives (R483) */
        (void)hf_store_user_put(s, hf_slice_str("default"), hf_slice_str("off resetchannels -@all"));
    has_room = put_mark(s, mark);
    hf_store_end(s, hf_slice(mark->incarnation, sizeof mark->incarnation));
    if (!has_room)
        snprintf(a->why, HF_WHY_BYTES, "the state has too many settings");
    return has_room ? applier_commit(a) : HF_E_INVALID;
}

int hf_recover_state(const char *database, struct hf_fs *fs, const char *topics_dir, const struct hf_map *map,
                     uint32_t shard, const struct hf_recovery *mark, char *why)
{
    struct applier a;
    int rc = applier_open(&a, database, fs, topics_dir, (uint64_t)HF_REPLAY_MEMORY_MB << 20, why);

    if (rc == 0)
        rc = convert(&a, map, shard, mark);
    applier_close(&a);
    return rc;
}
