/* reply.c: prints replies in the readable layout of redis-cli, raw, as JSON or as CSV. See tools.h. */
#include "base/json.h"
#include "tool/tools.h"

#include <stdio.h>
#include <string.h>

/* For a spreadsheet, which knows no backslash, a quote would end the cell, and a sign at the start of one would begin a
 * formula. A semicolon separates cells in many locales. */
static void put_quoted(struct hf_buf *out, const char *text, size_t n, bool is_for_cell)
{
    bool is_at_start = is_for_cell && strspn(text, "-0123456789.") != n;

    hf_buf_put_u8(out, '"');
    for (size_t i = 0; i < n; i++) {
        unsigned char c = (unsigned char)text[i];
        const char *escape = strchr("\n\r\t\a\b", c);
        bool is_unsafe = c == '"' ? is_for_cell : is_at_start && strchr("=+-@", c) != NULL;

        if ((c == '"' && !is_unsafe) || c == '\\')
            hf_buf_printf(out, "\\%c", c);
        else if (c != 0 && escape)
            hf_buf_printf(out, "\\%c", "nrtab"[escape - "\n\r\t\a\b"]);
        else if (c >= 32 && c < 127 && !is_unsafe)
            hf_buf_put_u8(out, c);
        else
            hf_buf_printf(out, "\\x%02x", c);
        is_at_start = (is_at_start && c == ' ') || (is_for_cell && c == ';');
    }
    hf_buf_put_u8(out, '"');
}

void hf_tool_print_quoted(struct hf_buf *out, const char *text, size_t n)
{
    put_quoted(out, text, n, false);
}

static void put_readable(struct hf_buf *out, const redisReply *r, unsigned indent)
{
    unsigned width = 1;

    switch (r->type) {
    case REDIS_REPLY_STRING:
        hf_tool_print_quoted(out, r->str, r->len);
        break;
    case REDIS_REPLY_STATUS:
        hf_buf_put(out, r->str, r->len);
        break;
    case REDIS_REPLY_ERROR:
        hf_buf_printf(out, "(error) %.*s", (int)r->len, r->str);
        break;
    case REDIS_REPLY_INTEGER:
        hf_buf_printf(out, "(integer) %lld", r->integer);
        break;
    case REDIS_REPLY_NIL:
        hf_buf_printf(out, "(nil)");
        break;
    case REDIS_REPLY_ARRAY:
        if (r->elements == 0) {
            hf_buf_printf(out, "(empty array)");
            break;
        }
        for (size_t n = r->elements; n >= 10; n /= 10)
            width++;
        for (size_t i = 0; i < r->elements; i++) {
            hf_buf_printf(out, "%*s%*zu) ", i == 0 ? 0 : (int)indent, "", (int)width, i + 1);
            put_readable(out, r->element[i], indent + width + 2);
        }
        return; /* the last element has ended the line */
    default:
        hf_buf_printf(out, "(a reply of unknown type %d)", r->type);
    }
    hf_buf_put_u8(out, '\n');
}

/* An array within an array counts as its elements. */
static void put_raw(struct hf_buf *out, const redisReply *r, const char *between, bool *has_any)
{
    if (r->type == REDIS_REPLY_ARRAY) {
        for (size_t i = 0; i < r->elements; i++)
            put_raw(out, r->element[i], between, has_any);
        return;
    }
    if (*has_any)
        hf_buf_put(out, between, strlen(between));
    *has_any = true;
    if (r->type == REDIS_REPLY_INTEGER)
        hf_buf_printf(out, "%lld", r->integer);
    else if (r->type == REDIS_REPLY_STRING || r->type == REDIS_REPLY_STATUS || r->type == REDIS_REPLY_ERROR)
        hf_buf_put(out, r->str, r->len);
}

void hf_tool_print_raw(struct hf_buf *out, const redisReply *reply, const char *between, const char *behind)
{
    bool has_any = false;

    put_raw(out, reply, between, &has_any);
    if (has_any)
        hf_buf_put(out, behind, strlen(behind));
}

/* As redis-cli: all elements in one row. */
static void put_csv(struct hf_buf *out, const redisReply *r)
{
    switch (r->type) {
    case REDIS_REPLY_ERROR:
        hf_buf_printf(out, "ERROR,");
        put_quoted(out, r->str, r->len, true);
        break;
    case REDIS_REPLY_STRING:
    case REDIS_REPLY_STATUS:
        put_quoted(out, r->str, r->len, true);
        break;
    case REDIS_REPLY_INTEGER:
        hf_buf_printf(out, "%lld", r->integer);
        break;
    case REDIS_REPLY_ARRAY:
        for (size_t i = 0; i < r->elements; i++) {
            if (i)
                hf_buf_put_u8(out, ',');
            put_csv(out, r->element[i]);
        }
        break;
    default:
        hf_buf_printf(out, "NULL");
    }
}

static void put_json(struct hf_buf *out, const redisReply *r)
{
    switch (r->type) {
    case REDIS_REPLY_STRING:
    case REDIS_REPLY_STATUS:
        hf_json_string(out, hf_slice(r->str, r->len), HF_JSON_TOOL);
        break;
    case REDIS_REPLY_ERROR:
        hf_buf_printf(out, "{\"error\":");
        hf_json_string(out, hf_slice(r->str, r->len), HF_JSON_TOOL);
        hf_buf_put_u8(out, '}');
        break;
    case REDIS_REPLY_INTEGER:
        hf_buf_printf(out, "%lld", r->integer);
        break;
    case REDIS_REPLY_ARRAY:
        hf_buf_put_u8(out, '[');
        for (size_t i = 0; i < r->elements; i++) {
            if (i)
                hf_buf_put_u8(out, ',');
            put_json(out, r->element[i]);
        }
        hf_buf_put_u8(out, ']');
        break;
    default:
        hf_buf_printf(out, "null");
    }
}

void hf_tool_print_reply(struct hf_buf *out, const redisReply *reply, enum hf_tool_style style)
{
    switch (style) {
    case HF_TOOL_AUTO:
    case HF_TOOL_READABLE:
        put_readable(out, reply, 0);
        break;
    case HF_TOOL_RAW:
        hf_tool_print_raw(out, reply, "\n", "\n");
        break;
    case HF_TOOL_JSON:
        put_json(out, reply);
        hf_buf_put_u8(out, '\n');
        break;
    case HF_TOOL_CSV:
        put_csv(out, reply);
        hf_buf_put_u8(out, '\n');
        break;
    }
}
