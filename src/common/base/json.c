/* json.c: see json.h. */
#include "base/json.h"

#include "base/utf8.h"
#include "base/util.h"

#include <stdio.h>

struct hf_slice hf_json_escape_next(struct hf_slice *text, enum hf_json_style style, char escape[HF_JSON_ESCAPE_BYTES])
{
    bool is_tool = style == HF_JSON_TOOL;
    uint32_t c;
    size_t n = hf_utf8_decode(*text, &c);
    struct hf_slice character = hf_slice(text->ptr, n != 0 ? n : 1);

    *text = hf_slice(text->ptr + character.len, text->len - character.len);
    if (c == '"' || c == '\\')
        return hf_slice(c == '"' ? "\\\"" : "\\\\", 2);
    if (is_tool && (c == '\n' || c == '\r' || c == '\t'))
        return hf_slice(c == '\n' ? "\\n" : c == '\r' ? "\\r" : "\\t", 2);
    if (n != 0 && (!hf_utf8_is_control(c) || (is_tool && c > 0xff)))
        return character;
    snprintf(escape, HF_JSON_ESCAPE_BYTES, "\\u%04x", n != 0 ? c & 0xffffu : 0xfffdu);
    return hf_slice_str(escape);
}

void hf_json_string(struct hf_buf *out, struct hf_slice text, enum hf_json_style style)
{
    char escape[HF_JSON_ESCAPE_BYTES];

    if (style == HF_JSON_TOOL && hf_utf8_valid_len(text) != text.len) {
        hf_json_hex(out, text);
        return;
    }
    hf_buf_put_u8(out, '"');
    while (text.len != 0) {
        struct hf_slice part = hf_slice(text.ptr, 0);

        for (const uint8_t *p = text.ptr; part.len < text.len && *p >= ' ' && *p <= '~' && *p != '"' && *p != '\\'; p++)
            part.len++;
        if (part.len != 0)
            text = hf_slice(text.ptr + part.len, text.len - part.len);
        else
            part = hf_json_escape_next(&text, style, escape);
        hf_buf_put(out, part.ptr, part.len);
    }
    hf_buf_put_u8(out, '"');
}

void hf_json_member(struct hf_buf *out, const char *name, const char *text, enum hf_json_style style)
{
    if (out->len == 0 || out->data[out->len - 1] != '{')
        hf_buf_put_u8(out, ',');
    hf_json_string(out, hf_slice_str(name), style);
    hf_buf_put_u8(out, ':');
    hf_json_string(out, hf_slice_str(text), style);
}

void hf_json_hex(struct hf_buf *out, struct hf_slice bytes)
{
    hf_buf_printf(out, "{\"hex\":\"");
    hf_format_hex((char *)hf_buf_reserve(out, 2 * bytes.len + 1), bytes.ptr, bytes.len);
    out->len += 2 * bytes.len;
    hf_buf_printf(out, "\"}");
}
