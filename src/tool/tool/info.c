/* info.c: see info.h. */
#include "tool/info.h"

#include "base/util.h"
#include "reach/reach.h"

#include <string.h>

struct hf_slice hf_info_field(const redisReply *info, const char *name)
{
    size_t n = strlen(name);

    for (const char *line = info->str, *next; line; line = next ? next + 1 : NULL) {
        next = strchr(line, '\n');
        if (strncmp(line, name, n) == 0 && line[n] == ':')
            return hf_slice(line + n + 1, strcspn(line + n + 1, "\r\n"));
    }
    return hf_slice("", 0);
}

uint64_t hf_info_number(const redisReply *info, const char *name)
{
    int64_t v = 0;

    return hf_parse_int64(hf_info_field(info, name), &v) && v > 0 ? (uint64_t)v : 0;
}

void hf_info_text(const redisReply *info, const char *name, char *out, size_t cap)
{
    struct hf_slice s = hf_info_field(info, name);

    snprintf(out, cap, "%.*s", (int)s.len, (const char *)s.ptr);
}

bool hf_info_is_of_tenant(const redisReply *info)
{
    return info->type == REDIS_REPLY_STRING && hf_info_field(info, "tenant").len != 0;
}

bool hf_info_check_release(const redisReply *info, const char *server, char *why, size_t why_size)
{
    char release[32];

    hf_info_text(info, "holdfast_version", release, sizeof release);
    if (!*release || strverscmp(release, HF_REACH_RELEASE_MIN) >= 0)
        return true;
    snprintf(why, why_size,
             "%s runs Holdfast %s, which this tool does not support: first upgrade all nodes to " HF_REACH_RELEASE_MIN
             ", and use the tool of their release until then",
             server, release);
    return false;
}

const char *hf_info_problem(const redisReply *info)
{
    if (info->type == REDIS_REPLY_ERROR)
        return info->str;
    return hf_info_is_of_tenant(info) ? "the user belongs to a tenant; log in as an administrator"
                                      : "this server is not holdfastd";
}
