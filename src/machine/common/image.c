/* image.c: an image is the whole common state of a shard. It replaces the log after a recovery: a recovered shard 0
 * takes that of the most advanced shard, and shard 0 sends its own to a shard whose log it cannot continue. */
#include "common/internal.h"

#include "base/invariant.h"
#include "base/mem.h"
#include "command/args.h"
#include "command/debts.h"
#include "command/feed.h"
#include "command/stored_map.h"
#include "topic/events.h"
#include "topic/fence.h"

#include <inttypes.h>

struct image {
    uint32_t shard;
    uint64_t position, hash;
    uint32_t generation;
    struct hf_slice change, history;
};

static bool read_image(struct hf_slice bytes, struct image *out)
{
    struct hf_reader in = hf_reader(bytes);

    out->shard = hf_read_u32(&in);
    out->position = hf_read_u64(&in);
    out->hash = hf_read_u64(&in);
    out->generation = hf_read_u32(&in);
    out->change = hf_read_slice(&in);
    out->history = hf_read_slice(&in);
    return hf_reader_done(&in) && out->position < INT64_MAX && common_is_valid(out->change) &&
           common_history_is_valid(out->history);
}

static struct hf_common_progress progress_of(struct hf_store *s)
{
    struct hf_common_progress p = {.position = hf_common_head(s).position, .n_shards = 1, .n_listed = 1};
    struct hf_map *map = hf_stored_map(s);

    if (map != NULL)
        p = (struct hf_common_progress){map->shards[0].generation, p.position, map->n_shards, hf_map_n_listed(map)};
    hf_free(map);
    return p;
}

void common_read_progress(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_common_progress p = progress_of(cx->store);
    struct hf_buf bytes = {0};

    (void)args;
    hf_buf_put_u32(&bytes, p.generation);
    hf_buf_put_u64(&bytes, p.position);
    hf_buf_put_u32(&bytes, p.n_shards);
    hf_buf_put_u32(&bytes, p.n_listed);
    hf_reply_bulk(out, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

bool hf_common_progress_decode(struct hf_slice bytes, struct hf_common_progress *out)
{
    struct hf_reader in = hf_reader(bytes);

    out->generation = hf_read_u32(&in);
    out->position = hf_read_u64(&in);
    out->n_shards = hf_read_u32(&in);
    out->n_listed = hf_read_u32(&in);
    return hf_reader_done(&in) && out->n_shards <= out->n_listed && out->n_listed <= HF_SHARDS_MAX;
}

void common_reply_image(struct hf_store *s, uint32_t shard, struct hf_reply *out)
{
    struct hf_common_head head = hf_common_head(s);
    struct hf_buf change = {0}, history = {0}, image = {0};

    common_put_state(s, head.index, &change);
    hf_buf_put_u32(&image, shard);
    hf_buf_put_u64(&image, head.position);
    hf_buf_put_u64(&image, head.hash);
    hf_buf_put_u32(&image, progress_of(s).generation);
    hf_buf_put_slice(&image, hf_buf_slice(&change));
    hf_buf_free(&change);
    if (head.skipped >> shard & 1)
        common_skipped_history(s, shard, &history);
    else
        common_history_read(s, &history);
    hf_buf_put_slice(&image, hf_buf_slice(&history));
    hf_buf_free(&history);
    hf_reply_array(out, 3);
    hf_reply_bulk_str(out, HF_COMMAND_COMMON_REPLACE);
    hf_reply_bulk(out, hf_buf_slice(&image));
    hf_reply_int(out, (int64_t)head.position);
    hf_buf_free(&image);
}

/* Empties the log, which then continues after this position. */
static void restart_log(struct hf_apply_ctx *cx, uint64_t position, uint64_t hash, uint64_t index,
                        struct hf_slice history)
{
    struct hf_common_head head = {.position = position,
                                  .hash = hash,
                                  .index = index,
                                  .trimmed = position,
                                  .trimmed_hash = hash,
                                  .confirmed = position};

    common_drop(cx->store, NULL);
    common_finish(cx->store, &head, position, cx->feed);
    common_history_keep(cx->store, history);
}

/* ---- other shards -------------------------------------------------------------------------------- */

int common_plan_replace(struct hf_plan *plan, const struct hf_args *args)
{
    struct image image;

    if (!read_image(args->at[1], &image))
        return hf_plan_refuse(plan, "ERR the image of the common state is malformed");
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

void common_apply_replace(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_common_progress own = progress_of(cx->store);
    struct image image;

    if (!read_image(hf_read_bytes(in, hf_reader_left(in)), &image)) {
        in->failed = true;
    } else if (image.shard == 0 || image.shard != hf_stored_shard(cx->store) || image.shard >= own.n_listed) {
        hf_reply_errorf(out, "ERR this image of the common state is for shard %" PRIu32, image.shard);
    } else if (!hf_common_is_ahead(
                   &(struct hf_common_progress){.generation = image.generation, .position = image.position},
                   &own)) { /* former members of shard 0 may send an outdated image */
        hf_reply_errorf(out, "ERR shard %" PRIu32 " has a common state that is at least as new as this image",
                        image.shard);
    } else {
        if (common_replace_state(cx, image.change)) {
            common_history_apply(cx, image.history, own.position);
            restart_log(cx, image.position, image.hash, hf_load_u64(image.change.ptr), image.history);
            common_check_recovery(cx);
        }
        common_void_point(cx); /* the image may contain changes from after `resume` (R563) */
        hf_reply_int(out, (int64_t)hf_common_head(cx->store).position);
    }
}

/* ---- the mark of a recovery ---------------------------------------------------------------------- */

bool hf_common_begin_recovery(struct hf_store *s, const uint8_t incarnation[16], uint32_t n_shards)
{
    struct hf_recovery r = {.generation = hf_common_recovery(s).generation, .n_shards = n_shards};
    struct hf_map *map = hf_stored_map(s);
    uint32_t shard = hf_stored_shard(s);
    struct hf_buf text = {0};

    if (map != NULL && shard < map->n_shards && map->shards[shard].generation > r.generation)
        r.generation = map->shards[shard].generation;
    hf_free(map);
    if (!common_has_room_for(s, hf_slice_str(HF_SETTING_RECOVERY)))
        return false;
    r.generation++;
    memcpy(r.incarnation, incarnation, sizeof r.incarnation);
    hf_recovery_format(&r, &text);
    hf_store_setting_put(s, hf_slice_str(HF_SETTING_RECOVERY), hf_buf_slice(&text));
    hf_buf_free(&text);
    if (shard == 0) /* they may have been renewed in the lost part of the log */
        common_hold_grants(s, true);
    return true;
}

void hf_common_detach(struct hf_store *s)
{
    struct hf_common_head head = hf_common_head(s);
    struct hf_buf history = {0};

    common_history_read(s, &history);
    restart_log(&(struct hf_apply_ctx){.store = s}, head.position, head.hash + 1, head.index, hf_buf_slice(&history));
    hf_buf_free(&history);
}

static void delete_mark(struct hf_apply_ctx *cx)
{
    hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_RECOVERY), hf_slice_str(""));
    hf_feed_broker(cx->feed, HF_FEED_NAME_MAP);
    cx->are_settings_changed = true;
    hf_topic_end_recovery(cx);
}

void common_check_recovery(struct hf_apply_ctx *cx)
{
    struct hf_recovery r = hf_common_recovery(cx->store);
    struct hf_map *map = r.generation != 0 ? hf_stored_map(cx->store) : NULL;
    uint32_t shard = hf_stored_shard(cx->store);

    if (map != NULL && shard < map->n_shards &&
        memcmp(map->shards[shard].incarnation, r.incarnation, sizeof r.incarnation) == 0)
        delete_mark(cx);
    hf_free(map);
}

/* ---- shard 0 ------------------------------------------------------------------------------------- */

/* The survivor's log may also end with changes that were never committed, and that no other shard has. */
static bool has_history_of(struct hf_store *s, const struct image *image)
{
    struct hf_common_head head = hf_common_head(s);
    struct common_stored own;

    return image->generation <= progress_of(s).generation &&
           (image->position < head.trimmed ||
            (common_find(s, &head, image->position, &own) && own.hash == image->hash));
}

/* `image` is NULL if the survivor continues its own history. The coordinator keeps no open transaction. */
static void restart_source(struct hf_apply_ctx *cx, uint64_t position, const struct image *image)
{
    uint64_t index = cx->revision >> 16;
    uint8_t abort_all[HF_BROKER_EVENT_BYTES];
    struct hf_buf history = {0};

    if (image != NULL)
        hf_buf_put(&history, image->history.ptr, image->history.len);
    else
        common_history_read(cx->store, &history);
    hf_broker_event_encode(&(struct hf_broker_event){.kind = HF_BROKER_EVENT_ABORT_ALL}, abort_all);
    common_history_add(&history, position, hf_slice(abort_all, sizeof abort_all));
    restart_log(cx, position, index, index, hf_buf_slice(&history));
    hf_debts_recover(cx);
    hf_buf_free(&history);
}

bool hf_common_adopt(struct hf_apply_ctx *cx, struct hf_slice bytes, struct hf_reply *out)
{
    uint64_t index = cx->revision >> 16, position = hf_common_head(cx->store).position;
    struct image image = {0};
    bool is_behind;

    /* A shard 0 that serves must never restart its log. */
    HF_INVARIANT(hf_stored_shard(cx->store) == 0 && hf_common_recovery(cx->store).generation != 0);
    if (bytes.len != 0 && !read_image(bytes, &image)) {
        hf_reply_error(out, "ERR the image of the common state is malformed");
        return false;
    }
    /* The ids of leases and sessions derive from the index, and must not repeat those that other shards know. */
    if (bytes.len != 0 && hf_load_u64(image.change.ptr) >= index) {
        hf_reply_errorf(out,
                        "ERR the lost members of shard 0 have issued higher ids than this node would: stop it, and "
                        "repeat holdfast recover with --min-token %" PRIu64,
                        (hf_load_u64(image.change.ptr) + 1) << 16);
        return false;
    }
    is_behind = bytes.len != 0 && !has_history_of(cx->store, &image);
    if (is_behind && !common_replace_state(cx, image.change)) {
        hf_reply_error(out, "TRYAGAIN the state has no room for the common state yet");
        return false;
    }
    /* R262: no shard has this position, so each receives an image. */
    if (hf_stored_is_sharded(cx->store) || bytes.len != 0)
        restart_source(cx, (position > image.position ? position : image.position) + 1, is_behind ? &image : NULL);
    return true;
}

void hf_common_image_events(struct hf_slice bytes, struct hf_buf *out)
{
    struct image image;

    if (read_image(bytes, &image))
        common_history_events(image.history, 0, out);
}

void hf_common_end_recovery(struct hf_apply_ctx *cx)
{
    common_hold_grants(cx->store, false);
    delete_mark(cx);
}
