/* list.c: `holdfast tenant list`. See internal.h. */
#include "tenants/internal.h"

#include "acl/tenant_record.h"
#include "base/json.h"
#include "base/mem.h"
#include "command/realm.h"
#include "tool/shards.h"

#include <stdlib.h>

#define LOAD_FIELD "load-us" /* microseconds of work in each second */

struct line {
    char name[HF_TENANT_NAME_MAX + 1];
    uint64_t load_us, bytes;
    size_t start, end; /* in `text` */
};

struct listing {
    bool is_json;
    int width; /* of the names */
    struct hf_buf lines, text;
};

static void put_object(struct hf_buf *out, const redisReply *map)
{
    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        hf_buf_put_u8(out, i == 0 ? '{' : ',');
        hf_json_string(out, hf_tool_bytes(map->element[i]), HF_JSON_TOOL);
        hf_buf_put_u8(out, ':');
        hf_tool_print_reply(out, map->element[i + 1], HF_TOOL_JSON);
        out->len--; /* its newline */
    }
    hf_buf_put_u8(out, '}');
}

static bool has_number(const redisReply *map, const char *name)
{
    const redisReply *field = hf_tool_field(map, name);

    return field && field->type == REDIS_REPLY_INTEGER;
}

static void put_size(struct hf_buf *out, bool is_known, uint64_t bytes)
{
    char text[32] = "-";

    if (is_known)
        hf_tool_format_bytes(text, sizeof text, bytes);
    hf_buf_printf(out, "  %9s", text);
}

static void put_unless_usual(struct hf_buf *out, const redisReply *map, const char *name, const char *usual)
{
    const char *text = hf_tool_text(map, name);

    if (*text && strcmp(text, usual) != 0) {
        hf_buf_printf(out, "  %s=", name);
        hf_tool_put_printable(out, W(text));
    }
}

static void put_columns(struct hf_buf *out, const redisReply *map)
{
    char load[32] = "-", keys[24] = "-";

    if (has_number(map, LOAD_FIELD))
        snprintf(load, sizeof load, "%.1f%%", (double)hf_tool_uint(map, LOAD_FIELD) / 1e4);
    if (has_number(map, "keys"))
        snprintf(keys, sizeof keys, "%" PRIu64, hf_tool_uint(map, "keys"));
    hf_buf_printf(out, "  %5" PRIu64 "  %6s  %10s", hf_tool_uint(map, "shard"), load, keys);
    put_size(out, has_number(map, "bytes"), hf_tool_uint(map, "bytes"));
    put_size(out, hf_tool_uint(map, "max-bytes") != 0, hf_tool_uint(map, "max-bytes"));
    put_unless_usual(out, map, "eviction", "noeviction");
    for (int i = LIMIT_BYTES + 1; i < LIMITS; i++) {
        uint64_t value = hf_tool_uint(map, tenant_limit_names[i]);

        if (value != (i < LIMIT_PARTITIONS ? 0 : HF_REALM_COUNT_DEFAULT))
            hf_buf_printf(out, "  %s=%" PRIu64, tenant_limit_names[i], value);
    }
    put_unless_usual(out, map, "state", "live");
    if (hf_tool_uint(map, "staged") != 0 && has_number(map, "staged-bytes"))
        hf_buf_printf(out, "  staged-bytes=%" PRIu64, hf_tool_uint(map, "staged-bytes"));
}

static void add_line(void *data, const char *name, const redisReply *map)
{
    struct listing *l = data;
    struct line line = {
        .load_us = hf_tool_uint(map, LOAD_FIELD), .bytes = hf_tool_uint(map, "bytes"), .start = l->text.len};
    int len = snprintf(line.name, sizeof line.name, "%s", name);

    (l->is_json ? put_object : put_columns)(&l->text, map);
    line.end = l->text.len;
    hf_buf_put(&l->lines, &line, sizeof line);
    l->width = len > l->width ? len : l->width;
}

static int compare_lines(const void *left, const void *right)
{
    const struct line *a = left, *b = right;

    if (a->load_us != b->load_us)
        return a->load_us > b->load_us ? -1 : 1;
    if (a->bytes != b->bytes)
        return a->bytes > b->bytes ? -1 : 1;
    return strcmp(a->name, b->name);
}

static void print_listing(const struct listing *l)
{
    struct line *lines = (void *)l->lines.data;
    size_t n = l->lines.len / sizeof *lines;

    if (n != 0)
        qsort(lines, n, sizeof *lines, compare_lines);
    if (l->is_json)
        printf("[");
    else
        printf("%-*s  %5s  %6s  %10s  %9s  %9s  %s\n", l->width, "NAME", "SHARD", "LOAD", "KEYS", "SIZE", "MAX-BYTES",
               "OTHER");
    for (size_t i = 0; i < n; i++) {
        const char *text = (const char *)l->text.data + lines[i].start;
        int len = (int)(lines[i].end - lines[i].start);

        if (l->is_json)
            printf("%s%.*s", i == 0 ? "" : ",", len, text);
        else
            printf("%-*s%.*s\n", l->width, lines[i].name, len, text);
    }
    if (l->is_json)
        printf("]\n");
}

static bool lacks_shard(struct hf_tool *tool)
{
    struct hf_listing *shards = hf_tool_has_shards(tool) ? hf_listing_ask(tool->link) : NULL;
    bool lacks = false;

    for (uint32_t i = 0; shards && i < shards->n_shards; i++)
        if (shards->shards[i].state == HF_LISTED_UNREACHABLE)
            lacks = hf_tool_fail(true, "warning: shard %" PRIu32 " is unreachable, so sizes and loads are omitted", i);
    hf_free(shards);
    return lacks;
}

int tenant_list(struct tenant_call *c)
{
    struct listing l = {.is_json = c->tool->style == HF_TOOL_JSON, .width = (int)strlen("NAME")};
    int code;

    if (!hf_tool_open(c->tool))
        return HF_TOOL_NO_SERVER;
    code = hf_tool_list_tenants(c->tool, c->name ? c->name : "*", lacks_shard(c->tool), add_line, &l);
    if (code == HF_TOOL_OK)
        print_listing(&l);
    hf_buf_free(&l.lines);
    hf_buf_free(&l.text);
    return code;
}
