/* repairs.c: see repairs.h. DIR/repairs is replaced as a whole and has a checksum (hf_fs_write_small). Little-endian:
 *
 *   u32  magic 0x50524648 ("HFRP")
 *   u64  repairs of the state, u64 rejoins
 *   u8   kind of the last repair
 *   u32  length, the reason for the last repair
 *   u32  count, then an i64 wall clock time for each, the latest first
 *   u8   1 if the state was outvoted before the last repair, u64 first and u64 last index of possibly wrong replies
 *
 * Further bytes are ignored, so that a later release can add fields. */
#include "datadir/repairs.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MAGIC     0x50524648u
#define BYTES_MAX (64u << 10)

static bool decode(struct hf_slice bytes, struct hf_repairs *out)
{
    struct hf_reader in = hf_reader(bytes);
    struct hf_slice reason;
    uint8_t kind;

    if (hf_read_u32(&in) != MAGIC)
        return false;
    out->counts[HF_REPAIR_STATE] = hf_read_u64(&in);
    out->counts[HF_REPAIR_REJOIN] = hf_read_u64(&in);
    kind = hf_read_u8(&in);
    reason = hf_read_slice(&in);
    out->n_times = hf_read_u32(&in);
    if (in.failed || kind >= HF_REPAIR_KINDS || reason.len >= sizeof out->last_reason ||
        out->n_times > HF_REPAIRS_LIMIT_MAX)
        return false;
    out->last_kind = (enum hf_repair_kind)kind;
    if (reason.len > 0)
        memcpy(out->last_reason, reason.ptr, reason.len);
    for (uint32_t i = 0; i < out->n_times; i++)
        out->times_ms[i] = (int64_t)hf_read_u64(&in);
    out->last_detail.was_outvoted = hf_read_u8(&in) != 0;
    out->last_detail.from_index = hf_read_u64(&in);
    out->last_detail.to_index = hf_read_u64(&in);
    return !in.failed;
}

void hf_repairs_load(struct hf_fs *fs, const char *dir, struct hf_repairs *out)
{
    char *path = hf_asprintf("%s/repairs", dir);
    uint8_t *bytes = NULL;
    size_t n = 0;

    memset(out, 0, sizeof *out);
    if (hf_fs_read_small(fs, path, BYTES_MAX, &bytes, &n) == 0 && !decode(hf_slice(bytes, n), out))
        memset(out, 0, sizeof *out);
    hf_free(bytes);
    hf_free(path);
}

int hf_repairs_save(struct hf_fs *fs, const char *dir, const struct hf_repairs *repairs)
{
    char *path = hf_asprintf("%s/repairs", dir);
    struct hf_buf b = {0};
    int rc;

    hf_buf_put_u32(&b, MAGIC);
    hf_buf_put_u64(&b, repairs->counts[HF_REPAIR_STATE]);
    hf_buf_put_u64(&b, repairs->counts[HF_REPAIR_REJOIN]);
    hf_buf_put_u8(&b, (uint8_t)repairs->last_kind);
    hf_buf_put_slice(&b, hf_slice_str(repairs->last_reason));
    hf_buf_put_u32(&b, repairs->n_times);
    for (uint32_t i = 0; i < repairs->n_times; i++)
        hf_buf_put_u64(&b, (uint64_t)repairs->times_ms[i]);
    hf_buf_put_u8(&b, repairs->last_detail.was_outvoted);
    hf_buf_put_u64(&b, repairs->last_detail.from_index);
    hf_buf_put_u64(&b, repairs->last_detail.to_index);
    rc = hf_fs_write_small(fs, path, b.data, b.len);
    hf_buf_free(&b);
    hf_free(path);
    return rc;
}

/* A time in the future counts for one period too: a clock that is set back neither lifts the limit nor extends it
 * indefinitely. */
static uint32_t count_recent(const struct hf_repairs *repairs, int64_t wall_ms)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < repairs->n_times; i++)
        n += repairs->times_ms[i] > wall_ms - HF_REPAIRS_PERIOD_MS &&
             repairs->times_ms[i] < wall_ms + HF_REPAIRS_PERIOD_MS;
    return n;
}

bool hf_repairs_allow(const struct hf_repairs *repairs, const struct hf_repair_policy *policy, int64_t wall_ms,
                      char *why, size_t why_size)
{
    uint32_t recent = count_recent(repairs, wall_ms);

    if (!policy->is_enabled) {
        snprintf(why, why_size, "auto-repair is off");
        return false;
    }
    if (policy->limit != 0 && recent >= policy->limit) {
        snprintf(why, why_size,
                 "this node has reached auto-repair-limit with %" PRIu32
                 " %s in 24 hours: check its disk and memory, or raise the limit",
                 recent, recent == 1 ? "repair" : "repairs");
        return false;
    }
    return true;
}

void hf_repairs_add(struct hf_repairs *repairs, enum hf_repair_kind kind, int64_t wall_ms, const char *reason)
{
    if (repairs->n_times < HF_REPAIRS_LIMIT_MAX)
        repairs->n_times++;
    memmove(repairs->times_ms + 1, repairs->times_ms, (repairs->n_times - 1) * sizeof repairs->times_ms[0]);
    repairs->times_ms[0] = wall_ms;
    repairs->counts[kind]++;
    repairs->last_kind = kind;
    repairs->last_detail = (struct hf_repair_detail){0};
    snprintf(repairs->last_reason, sizeof repairs->last_reason, "%s", reason);
}
