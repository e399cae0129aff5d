/* line.c: see line.h. */
#include "base/line.h"

#include "base/json.h"
#include "base/utf8.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

void hf_line_put(struct hf_line *l, const char *p, size_t n)
{
    if (l->is_cut || l->len + n > sizeof(l->text) - HF_LINE_ROOM) {
        l->is_cut = true;
        return;
    }
    memcpy(l->text + l->len, p, n);
    l->len += n;
}

void hf_line_put_str(struct hf_line *l, const char *s)
{
    hf_line_put(l, s, strlen(s));
}

void hf_line_put_escaped(struct hf_line *l, const char *s, size_t n, bool json)
{
    for (struct hf_slice text = hf_slice(s, n); text.len != 0;) {
        char escape[HF_JSON_ESCAPE_BYTES];
        uint32_t code;
        size_t len = hf_utf8_decode(text, &code);
        struct hf_slice form = hf_json_escape_next(&text, HF_JSON_SERVER, escape);

        if (!json && (code == '"' || code == '\\')) {
            form = hf_slice(text.ptr - 1, 1);
        } else if (!json && len <= 1 && form.len != 1) {
            snprintf(escape, sizeof escape, "\\x%02x", (uint8_t)code);
            form = hf_slice_str(escape);
        }
        hf_line_put(l, (const char *)form.ptr, form.len);
    }
}

void hf_line_put_member(struct hf_line *l, const char *name, const char *value)
{
    hf_line_put_str(l, ",\"");
    hf_line_put_str(l, name);
    hf_line_put_str(l, "\":\"");
    hf_line_put_escaped(l, value, strlen(value), true);
    hf_line_put_str(l, "\"");
}

void hf_line_put_time(struct hf_line *l)
{
    struct timespec now;
    struct tm tm;
    char text[40];
    size_t n;

    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &tm);
    n = strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(text + n, sizeof(text) - n, ".%03dZ", (int)(now.tv_nsec / 1000000));
    hf_line_put_str(l, text);
}
