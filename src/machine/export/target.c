/* target.c: the newest RDB format that each release of Redis and Valkey loads. */
#include "export/export.h"

#include "base/util.h"

#include <string.h>
#include <strings.h>

#define VERSION_PARTS    3
#define VERSION_PART_MAX 999

/* Newest first. */
static const struct {
    const char *prefix;
    int64_t major, minor;
    struct hf_export_target target;
} releases[] = {
    {"redis-", 8, 8, {HF_RDB_REDIS_8_8, true}},  {"redis-", 8, 6, {HF_RDB_REDIS_8_6, false}},
    {"redis-", 7, 4, {HF_RDB_REDIS_7_4, false}}, {"redis-", 7, 2, {HF_RDB_REDIS_7_2, false}},
    {"redis-", 7, 0, {HF_RDB_REDIS_7_0, false}}, {"valkey-", 9, 1, {HF_RDB_VALKEY_9, true}},
    {"valkey-", 9, 0, {HF_RDB_VALKEY_9, false}}, {"valkey-", 7, 0, {HF_RDB_REDIS_7_2, false}},
};

static bool parse_version(const char *text, int64_t parts[VERSION_PARTS])
{
    for (unsigned i = 0; i < VERSION_PARTS; i++) {
        size_t n = strcspn(text, ".");

        if (!hf_parse_int64(hf_slice(text, n), &parts[i]) || parts[i] < 0 || parts[i] > VERSION_PART_MAX)
            return false;
        if (text[n] == '\0')
            return true;
        text += n + 1;
    }
    return false;
}

bool hf_export_parse_target(const char *text, struct hf_export_target *out)
{
    for (size_t i = 0; i < sizeof releases / sizeof releases[0]; i++) {
        size_t n = strlen(releases[i].prefix);
        int64_t v[VERSION_PARTS] = {0};

        if (strncasecmp(text, releases[i].prefix, n) == 0 && parse_version(text + n, v) &&
            (v[0] > releases[i].major || (v[0] == releases[i].major && v[1] >= releases[i].minor))) {
            *out = releases[i].target;
            return true;
        }
    }
    return false;
}

void hf_export_reset(struct hf_export *e)
{
    *e = (struct hf_export){
        .target = e->target, .only_functions = e->only_functions, .data = e->data, .write = e->write};
}

bool hf_export_raise_format(struct hf_export *e)
{
    if (e->needed <= e->target.format)
        return false;
    e->target = (struct hf_export_target){e->needed, e->needed == HF_RDB_REDIS_8_8};
    hf_export_reset(e);
    return true;
}
