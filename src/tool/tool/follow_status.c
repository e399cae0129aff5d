/* follow_status.c: see follow_status.h. */
#include "tool/follow_status.h"

#include "tool/info.h"

#include <inttypes.h>
#include <stdlib.h>

#define SILENCE_MS 15000u /* a tool that follows writes its position every second */

struct followed {
    char line[512];
    const char *phase, *name;
    uint64_t offset, lag_bytes, idle_ms;
};

static uint64_t number_after(const char *line, const char *label)
{
    const char *at = strstr(line, label);

    return at ? strtoull(at + strlen(label), NULL, 10) : 0;
}

static bool read_source(const redisReply *info, uint32_t i, struct followed *f)
{
    char field[32];
    const char *name;

    if (!info)
        return false;
    snprintf(field, sizeof field, "followed%" PRIu32, i);
    hf_info_text(info, field, f->line, sizeof f->line);
    name = strstr(f->line, ",name=");
    if (!name || strncmp(f->line, "phase=", strlen("phase=")) != 0)
        return false;
    f->name = name + strlen(",name=");
    f->offset = number_after(f->line, ",offset=");
    f->lag_bytes = number_after(f->line, ",lag_bytes=");
    f->idle_ms = number_after(f->line, ",idle_ms=");
    f->phase = f->line + strlen("phase=");
    f->line[strcspn(f->line, ",")] = 0;
    return true;
}

void hf_follow_print_summary(const redisReply *info)
{
    bool is_silent = false;
    struct followed f;
    uint32_t i;

    for (i = 0; read_source(info, i, &f); i++) {
        char lag[32];

        hf_tool_format_bytes(lag, sizeof lag, f.lag_bytes);
        printf("following %s: %s, lag %s, updated %" PRIu64 " s ago\n", f.name, f.phase, lag, f.idle_ms / 1000);
        is_silent = is_silent || f.idle_ms >= SILENCE_MS || strcmp(f.phase, "stopped") == 0;
    }
    if (i != 0)
        printf("expired keys are hidden, but not deleted until the move ends\n");
    if (is_silent)
        printf("warning: the move is not advancing; run the import again, or end it with `holdfast import "
               "--abandon`\n");
}

json_t *hf_follow_json(const redisReply *info)
{
    json_t *list = json_array();
    struct followed f;

    for (uint32_t i = 0; read_source(info, i, &f); i++)
        json_array_append_new(list,
                              HF_JSON_OBJECT(JSON("offset", f.offset), JSON("lag_bytes", f.lag_bytes),
                                             JSON("idle_ms", f.idle_ms), JSON("name", f.name), JSON("phase", f.phase)));
    return list;
}
