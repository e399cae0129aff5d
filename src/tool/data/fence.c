/* fence.c: see fence.h. */
#include "data/fence.h"

#include "entry/entry.h"
#include "inspect/inspect.h"
#include "tool/tools.h"
#include "topic/fence.h"
#include "transaction/ops.h"

#include <inttypes.h>

/* Versions, lock tokens, the ids of sessions and leases, and the positions of watches are derived from the index. The
 * old cluster may have gone on after the newest entry that is known, so the new log begins this much later. Tokens stay
 * below 2^53 for 137 such steps. */
#define INDEX_STEP HF_OFFLINE_INDEX_STEP

_Static_assert(HF_FENCE_GAP_MAX == HF_OFFSET_STEP, "the state accepts every gap that the option does");
_Static_assert(HF_LEVEL_GAPS <= HF_LEVEL_AUTOMATIC, "a restore or a recovery must not finalize an upgrade");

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
}

/* The node applies this entry before any command of a client. It would raise its level too, but later. */
static struct hf_log_entry *make_entry(int64_t log_time_ms, uint64_t n_steps, uint64_t gap)
{
    struct hf_entry_writer w = {0};
    struct hf_log_entry *e;
    uint8_t level[4], steps[8], offsets[8];

    hf_store_u32(level, gap != 0 ? HF_LEVEL_GAPS : HF_LEVEL_RESTORES);
    hf_store_u64(steps, gap != 0 ? 0 : n_steps);
    hf_store_u64(offsets, gap);
    hf_entry_begin(&w);
    (void)hf_entry_add(&w, HF_OP_LEVEL, hf_slice(level, sizeof level));
    (void)hf_entry_add(&w, HF_OP_RESTORED, hf_slice(steps, sizeof steps));
    if (gap != 0)
        (void)hf_entry_add(&w, HF_OP_RESTORED_GAP, hf_slice(offsets, sizeof offsets));
    e = hf_entry_finish(&w, 0, log_time_ms, 0);
    hf_entry_writer_free(&w);
    return e;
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
    if (rc == 0)
        rc = hf_store_rebase(database, NULL, configuration, out->start.index, why, why_size);
    if (rc == 0)
        hf_tool_remove_auxiliary_files(database); /* a database without page checksums keeps DB-synced */
    /* The gap follows the index, so that it too is beyond that of an earlier restore of the same state. */
    if (rc == 0 && info.broker_rows != 0) {
        out->has_gap = !options->keeps_offsets;
        out->start.entry =
            make_entry(info.meta.log_time_ms, out->has_gap ? out->start.index / INDEX_STEP : 0, options->gap);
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
}
