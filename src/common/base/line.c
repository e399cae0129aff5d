/* line.c: see line.h. */
#include "base/line.h"

#include <stdint.h>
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

/* Length of the valid UTF-8 sequence at p, or 0. *code: its code point. */
static size_t utf8_len(const unsigned char *p, size_t left, uint32_t *code)
{
    static const struct {
        unsigned char mask, lead;
        uint32_t least;
    } forms[] = {{0xe0, 0xc0, 0x80}, {0xf0, 0xe0, 0x800}, {0xf8, 0xf0, 0x10000}};

    *code = p[0];
    if (p[0] < 0x80)
        return 1;
    for (size_t n = 2; n <= 4; n++) {
        uint32_t c;

        if ((p[0] & forms[n - 2].mask) != forms[n - 2].lead)
            continue;
        if (n > left)
            return 0;
        c = p[0] & (unsigned char)~forms[n - 2].mask;
        for (size_t i = 1; i < n; i++) {
            if ((p[i] & 0xc0) != 0x80)
                return 0;
            c = c << 6 | (p[i] & 0x3f);
        }
        if (c < forms[n - 2].least || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff))
            return 0;
        *code = c;
        return n;
    }
    return 0;
}

/* The C1 controls, the line and paragraph separators, and the characters with the Unicode property Bidi_Control. */
static bool is_wide_control(uint32_t c)
{
    return (c >= 0x80 && c <= 0x9f) || c == 0x061c || c == 0x200e || c == 0x200f || (c >= 0x2028 && c <= 0x202e) ||
           (c >= 0x2066 && c <= 0x2069);
}

void hf_line_put_escaped(struct hf_line *l, const char *s, size_t n, bool json)
{
    const unsigned char *p = (const unsigned char *)s;

    for (size_t i = 0; i < n;) {
        uint32_t code;
        size_t len = utf8_len(p + i, n - i, &code);
        char esc[12];

        if (len == 0) {
            snprintf(esc, sizeof(esc), json ? "\\ufffd" : "\\x%02x", p[i]);
            hf_line_put_str(l, esc);
            i++;
        } else if (p[i] < 0x20 || p[i] == 0x7f) {
            snprintf(esc, sizeof(esc), json ? "\\u%04x" : "\\x%02x", p[i]);
            hf_line_put_str(l, esc);
            i++;
        } else if (is_wide_control(code)) {
            snprintf(esc, sizeof(esc), "\\u%04x", (unsigned)code);
            hf_line_put_str(l, esc);
            i += len;
        } else if (json && (p[i] == '"' || p[i] == '\\')) {
            esc[0] = '\\';
            esc[1] = (char)p[i];
            hf_line_put(l, esc, 2);
            i++;
        } else {
            hf_line_put(l, s + i, len);
            i += len;
        }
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
