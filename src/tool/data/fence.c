/* fence.c: see fence.h. */
#include "data/fence.h"

#include "data/segments.h"
#include "entry/entry.h"
#include "inspect/inspect.h"
#include "inspect/show.h"
#include "store/realms.h"
#include "timer/timer.h"
#include "tool/tools.h"
#include "topic/fence.h"
#include "transaction/ops.h"

#include <inttypes.h>
#include <time.h>

/* Versions, lock tokens, the ids of sessions and leases, and the positions of watches are derived from the index. The
 * old cluster may have gone on after the newest entry that is known, so the new log begins this much later. They stay
 * below 2^53 for 137 such steps. */
#define INDEX_STEP HF_OFFLINE_INDEX_STEP
#define ARCHIVE    hf_slice_str("config.archive")

static_assert(HF_FENCE_GAP_MAX == HF_OFFSET_STEP, "the state accepts every gap that the option does");
static_assert(HF_LEVEL_GAPS <= HF_LEVEL_AUTOMATIC, "a restore or a recovery must not finalize an upgrade");

bool hf_fence_check_options(const struct hf_fence_options *options)
{
    if (options->gap != 0 && options->keeps_offsets)
        return hf_tool_fail(false, "--offset-gap contradicts --keep-offsets");
    if (options->gap != 0)
        hf_tool_error("warning: the gap of %" PRIu64 " must exceed the number of offsets that any partition has lost, "
                      "including the gaps of other restores since that moment; otherwise consumers skip new records",
                      options->gap);
    return true;
}

void hf_fence_put_options(const struct hf_fence_options *options, struct hf_buf *out)
{
    if (options->token_min != 0)
        hf_buf_printf(out, " --min-token %" PRIu64, options->token_min);
    if (options->gap != 0)
        hf_buf_printf(out, " --offset-gap %" PRIu64, options->gap);
    if (options->keeps_offsets)
        hf_buf_printf(out, " --keep-offsets");
    if (options->archive != HF_FENCE_SUSPEND_ARCHIVE)
        hf_buf_printf(out, options->archive == HF_FENCE_KEEP_ARCHIVE ? " --keep-archive" : " --no-archive");
}

static void add_other_history(struct hf_entry_writer *w, bool has_topics)
{
    uint8_t payload[4][8] = {{0}};
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    hf_store_u64(payload[2], (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000);
    hf_store_u64(payload[3], has_topics);
    (void)hf_entry_add(w, HF_OP_OTHER_HISTORY, hf_slice(payload, sizeof payload));
}

/* The node applies this entry before any command of a client. It would raise its level too, but later. Returns NULL if
 * the state needs none. */
static struct hf_log_entry *make_entry(const struct hf_store_info *info, const struct hf_fence *fence, uint64_t gap)
{
    bool has_floors = info->level >= HF_LEVEL_HISTORIES, has_default_gap = fence->has_gap && gap == 0;
    struct hf_entry_writer w = {0};
    struct hf_log_entry *e;
    uint8_t level[4], steps[8], offsets[8];

    hf_store_u32(level, gap != 0 ? HF_LEVEL_GAPS : HF_LEVEL_RESTORES);
    /* Without floors, the gap follows the index, so that --min-token moves it too. */
    hf_store_u64(steps, has_default_gap && !has_floors ? fence->start.index / INDEX_STEP : 0);
    hf_store_u64(offsets, gap);
    hf_entry_begin(&w);
    if (info->broker_rows != 0) {
        (void)hf_entry_add(&w, HF_OP_LEVEL, hf_slice(level, sizeof level));
        (void)hf_entry_add(&w, HF_OP_RESTORED, hf_slice(steps, sizeof steps));
        if (gap != 0)
            (void)hf_entry_add(&w, HF_OP_RESTORED_GAP, hf_slice(offsets, sizeof offsets));
    }
    if (has_floors)
        add_other_history(&w, has_default_gap);
    e = w.count != 0 ? hf_entry_finish(&w, 0, info->meta.log_time_ms, 0) : NULL;
    hf_entry_writer_free(&w);
    return e;
}

static int put_archive(void *value, struct hf_apply_ctx *cx)
{
    hf_store_setting_put(cx->store, ARCHIVE, hf_buf_slice(value));
    return 0;
}

/* The first line of the setting is the URL. With an empty one, no release archives, and any CONFIG SET replaces it. */
static int leave_archive(const char *database, bool suspends, bool *is_suspended, char *why, size_t why_size)
{
    struct hf_buf value = {0};
    struct hf_slice old = {0};
    struct hf_show *show;
    uint64_t index;
    int rc = hf_show_open_store(database, HF_LEVEL_MAX, &show, why, why_size);
    bool has_archive;

    if (rc != 0)
        return rc;
    index = hf_store_meta(hf_show_store(show))->applied_index;
    has_archive = hf_store_setting_get(hf_show_store(show), ARCHIVE, &old);
    *is_suspended = has_archive && suspends;
    if (*is_suspended)
        hf_buf_put_u8(&value, '\n');
    for (size_t i = has_archive && old.ptr[0] == '\n'; *is_suspended && i < old.len && old.ptr[i] != '\n'; i++)
        hf_buf_put_u8(&value, old.ptr[i]);
    hf_show_close(show);
    rc = has_archive ? hf_segments_change_state(database, &index, put_archive, &value, why, why_size) : 0;
    hf_buf_free(&value);
    return rc;
}

static int find_timers(const char *database, bool *has_timers, char *why, size_t why_size)
{
    struct hf_show *show;
    struct hf_store *s;
    uint64_t realm = 0;
    int rc = hf_show_open_store(database, HF_LEVEL_MAX, &show, why, why_size);

    if (rc != 0)
        return rc;
    s = hf_show_store(show);
    do {
        (void)hf_store_enter(s, realm);
        *has_timers = hf_timer_queue_next(s, 0) != HF_TIMER_QUEUES;
        (void)hf_store_enter(s, 0);
    } while (!*has_timers && (realm = hf_store_realm_next(s, HF_REALMS_BROKER, realm)) != 0);
    hf_show_close(show);
    return 0;
}

int hf_fence_state(const char *database, const struct hf_fence_options *options, uint64_t last_index,
                   struct hf_slice configuration, struct hf_fence *out, char *why, size_t why_size)
{
    uint64_t token_index = options->token_min >> 16;
    struct hf_store_info info = {0};
    int rc = hf_store_inspect(database, NULL, &info, why, why_size);

    *out = (struct hf_fence){.start.index = (last_index > token_index ? last_index : token_index) + INDEX_STEP,
                             .start.term = info.meta.applied_term,
                             .start.old_index = info.meta.applied_index};
    if (rc == 0 && info.broker_rows != 0)
        rc = find_timers(database, &out->has_timers, why, why_size);
    if (rc == 0 && options->archive != HF_FENCE_KEEP_ARCHIVE)
        rc = leave_archive(database, options->archive == HF_FENCE_SUSPEND_ARCHIVE, &out->is_archive_suspended, why,
                           why_size);
    if (rc == 0)
        rc = hf_store_rebase(database, NULL, configuration, out->start.index, why, why_size);
    if (rc == 0) {
        hf_tool_remove_auxiliary_files(database); /* a database without page checksums keeps DB-synced */
        out->has_gap = info.broker_rows != 0 && !options->keeps_offsets;
        out->start.entry = make_entry(&info, out, options->gap);
    }
    hf_store_info_free(&info);
    return rc;
}

void hf_fence_describe(const struct hf_fence *fence, struct hf_buf *out)
{
    hf_buf_printf(out,
                  "The log continues after index %" PRIu64 ", so new versions and lock tokens are above %" PRIu64 ".",
                  fence->start.index, fence->start.index << 16);
    if (fence->has_gap)
        hf_buf_printf(out, "\nNew records of topics follow a gap in the offsets, so that no consumer skips them.");
    if (fence->has_timers)
        hf_buf_printf(
            out,
            "\nThe timers are held, because they may have fired since. Check them with holdfast timer list --all,\n"
            "and release them with holdfast timer resume --all.");
}

void hf_fence_describe_archive(const struct hf_fence *fence, struct hf_buf *out)
{
    if (fence->is_archive_suspended)
        hf_buf_printf(out, "\n\nThe original had an archive. This cluster uploads nothing, and warns, until you run\n"
                           "  holdfast cli CONFIG SET archive URL    # or '' for none");
}
