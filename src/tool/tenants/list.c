/* list.c: `holdfast tenant list`. See internal.h. */
#include "tenants/internal.h"

#include "acl/tenant_record.h"
#include "base/json.h"
#include "base/mem.h"
#include "command/realm.h"
#include "tool/shards.h"
#include "tool/table.h"
#include "tool/top.h"

#include <stdlib.h>

struct line {
    char name[HF_TENANT_NAME_MAX + 1];
    double share; /* of the load */
    uint64_t bytes;
    size_t start, end; /* in `text` */
};

struct listing {
    bool is_json;
    struct hf_buf lines, text;
    struct hf_tenant_loads *loads; /* NULL = unknown */
};

static void put_object(struct hf_buf *out, const redisReply *map, const struct hf_tenant_load *load)
{
    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        hf_buf_put_u8(out, i == 0 ? '{' : ',');
        hf_json_string(out, hf_tool_bytes(map->element[i]), HF_JSON_TOOL);
        hf_buf_put_u8(out, ':');
        hf_tool_print_reply(out, map->element[i + 1], HF_TOOL_JSON);
        out->len--; /* its newline */
    }
    if (load != NULL)
        hf_buf_printf(out, ",\"load-us\":%.0f,\"load-requests\":%.3f,\"load-bytes\":%.1f", load->busy_us,
                      load->requests, load->bytes);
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
    hf_buf_printf(out, "\t%s", text);
}

static void put_unless_usual(struct hf_buf *out, const redisReply *map, const char *name, const char *usual)
{
    const char *text = hf_tool_text(map, name);

    if (*text && strcmp(text, usual) != 0) {
        hf_buf_printf(out, "\t%s=", name);
        hf_tool_put_printable(out, W(text));
    }
}

static void put_columns(struct hf_buf *out, const redisReply *map, const struct hf_tenant_load *load)
{
    char busy[32] = "-", requests[32] = "-", keys[24] = "-";

    if (load != NULL) {
        snprintf(busy, sizeof busy, "%.1f%%", load->busy_us / 1e4);
        snprintf(requests, sizeof requests, "%.1f", load->requests);
    }
    if (has_number(map, "keys"))
        snprintf(keys, sizeof keys, "%" PRIu64, hf_tool_uint(map, "keys"));
    hf_buf_printf(out, "\t%" PRIu64 "\t%s\t%s", hf_tool_uint(map, "shard"), busy, requests);
    put_size(out, load != NULL, load != NULL ? (uint64_t)load->bytes : 0);
    hf_buf_printf(out, "\t%s", keys);
    put_size(out, has_number(map, "bytes"), hf_tool_uint(map, "bytes"));
    put_size(out, hf_tool_uint(map, "max-bytes") != 0, hf_tool_uint(map, "max-bytes"));
    put_unless_usual(out, map, "eviction", "noeviction");
    for (int i = LIMIT_BYTES + 1; i < LIMITS; i++) {
        uint64_t value = hf_tool_uint(map, tenant_limit_names[i]);

        if (value != (i < LIMIT_PARTITIONS ? 0 : HF_REALM_COUNT_DEFAULT))
            hf_buf_printf(out, "\t%s=%" PRIu64, tenant_limit_names[i], value);
    }
    put_unless_usual(out, map, "state", "live");
    if (hf_tool_uint(map, "staged") != 0 && has_number(map, "staged-bytes"))
        hf_buf_printf(out, "\tstaged-bytes=%" PRIu64, hf_tool_uint(map, "staged-bytes"));
}

static void add_line(void *data, const char *name, const redisReply *map)
{
    struct listing *l = data;
    struct hf_tenant_load load = hf_tenant_loads_find(l->loads, name);
    struct line line = {.share = load.share, .bytes = hf_tool_uint(map, "bytes"), .start = l->text.len};

    snprintf(line.name, sizeof line.name, "%s", name);
    (l->is_json ? put_object : put_columns)(&l->text, map, l->loads != NULL ? &load : NULL);
    line.end = l->text.len;
    hf_buf_put(&l->lines, &line, sizeof line);
}

static int compare_lines(const void *left, const void *right)
{
    const struct line *a = left, *b = right;

    if (a->share > b->share || a->share < b->share)
        return a->share > b->share ? -1 : 1;
    if (a->bytes != b->bytes)
        return a->bytes > b->bytes ? -1 : 1;
    return strcmp(a->name, b->name);
}

static void print_listing(const struct listing *l)
{
    struct line *lines = (void *)l->lines.data;
    size_t n = l->lines.len / sizeof *lines;
    struct hf_buf table = {0};

    if (n != 0)
        qsort(lines, n, sizeof *lines, compare_lines);
    if (l->is_json)
        printf("[");
    else
        hf_buf_printf(&table,
                      "NAME\t>SHARD\t>  LOAD\t>REQUESTS/S\t>  BYTES/S\t>      KEYS\t>     SIZE\t>MAX-BYTES\tOTHER\n");
    for (size_t i = 0; i < n; i++) {
        const char *text = (const char *)l->text.data + lines[i].start;
        int len = (int)(lines[i].end - lines[i].start);

        if (l->is_json)
            printf("%s%.*s", i == 0 ? "" : ",", len, text);
        else
            hf_buf_printf(&table, "%s%.*s\n", lines[i].name, len, text);
    }
    if (l->is_json)
        printf("]\n");
    else
        hf_table_print(&table);
}

static bool lacks_shard(struct hf_tool *tool)
{
    struct hf_listing *shards = hf_tool_has_shards(tool) ? hf_listing_ask(tool->link) : NULL;
    bool lacks = false;

    for (uint32_t i = 0; shards && i < shards->n_shards; i++)
        if (shards->shards[i].state == HF_LISTED_UNREACHABLE)
            lacks = hf_tool_fail(true, "warning: shard %" PRIu32 " is unreachable, so sizes are omitted", i);
    hf_free(shards);
    return lacks;
}

int tenant_list(struct tenant_call *c)
{
    struct listing l = {.is_json = c->tool->style == HF_TOOL_JSON};
    bool is_brief;
    int code;

    if (!hf_tool_open(c->tool))
        return HF_TOOL_NO_SERVER;
    is_brief = lacks_shard(c->tool);
    l.loads = hf_tenant_loads_ask(c->tool);
    code = hf_tool_list_tenants(c->tool, c->name ? c->name : "*", is_brief, add_line, &l);
    if (code == HF_TOOL_OK)
        print_listing(&l);
    hf_tenant_loads_free(l.loads);
    hf_buf_free(&l.lines);
    hf_buf_free(&l.text);
    return code;
}
