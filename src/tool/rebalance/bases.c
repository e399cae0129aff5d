/* bases.c: the wait for the base backups of new shards. See run.h. */
#include "rebalance/run.h"
#include "tool/archive_status.h"
#include "tool/client.h"
#include "tool/info.h"

#include <inttypes.h>
#include <poll.h>

#define POLL_MS   100
#define NOTICE_MS 2000u /* a shorter wait is not mentioned */

struct finding {
    uint32_t shard;             /* the first one without a base; the number of shards = none */
    char trouble[HF_WHY_BYTES]; /* "" = its base is merely taking time */
};

static void examine(const redisReply *info, uint32_t n_shards, struct finding *f)
{
    struct hf_archive_shard_status shard = {0};

    f->shard = hf_info_number(info, "archive_enabled") != 0 ? 0 : n_shards;
    while (f->shard < n_shards && hf_archive_read_shard(info, f->shard, &shard) && shard.base_ms != 0)
        f->shard++;
    if (strcmp(shard.state, "no-base") != 0)
        snprintf(f->trouble, sizeof f->trouble, "its state is %s", *shard.state ? shard.state : "unknown");
}

/* Returns false if the cluster cannot be asked. */
static bool look(struct hf_tool *tool, uint32_t n_shards, struct finding *f)
{
    struct hf_tool_request r = {0};
    bool ok;

    *f = (struct finding){.shard = n_shards};
    hf_tool_add(&r, WORDS(W("INFO"), W("archive")));
    hf_tool_add(&r, WORDS(W("HF.ARCHIVE"), W("STATUS")));
    ok = hf_tool_send(tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED;
    if (!ok)
        hf_tool_error("the state of the archive is unknown: %s", tool->client.why);
    else if (r.replies[0]->type != REDIS_REPLY_STRING)
        hf_tool_error("warning: the archive, if there is one, may still lack new shards: INFO has failed");
    else
        examine(r.replies[0], n_shards, f);
    if (ok && *hf_tool_text(r.replies[1], "error"))
        snprintf(f->trouble, sizeof f->trouble, "%s", hf_tool_text(r.replies[1], "error"));
    hf_tool_request_free(&r);
    return ok;
}

/* The cluster would make the point within an interval, so a failure does not matter. */
static void make_point(struct hf_tool *tool)
{
    struct hf_tool_request r = {0};

    hf_tool_add(&r, WORDS(W("HF.ARCHIVE"), W("SYNC")));
    (void)hf_tool_send(tool, &r, 0);
    hf_tool_request_free(&r);
}

bool rebalance_await_bases(struct hf_tool *tool, uint32_t n_shards, bool has_changed, uint64_t patience_s)
{
    uint64_t began_ms = hf_tool_now_ms(), fine_ms = began_ms;
    uint32_t mentioned = n_shards;
    struct finding f;

    while (look(tool, n_shards, &f)) {
        uint64_t now_ms = hf_tool_now_ms();

        if (f.shard == n_shards) {
            if (has_changed)
                make_point(tool);
            return true;
        }
        fine_ms = *f.trouble ? fine_ms : now_ms;
        if (now_ms - fine_ms > patience_s * 1000 || hf_tool_is_stopped())
            return hf_tool_fail(false, "shard %" PRIu32 " has no base backup in the archive: %s", f.shard,
                                hf_tool_is_stopped() ? "interrupted" : f.trouble);
        if (f.shard != mentioned && now_ms - began_ms >= NOTICE_MS) {
            fprintf(stderr, "  waiting for the first base backup of shard %" PRIu32 "\n", f.shard);
            mentioned = f.shard;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return false;
}
