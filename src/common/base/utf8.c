/* utf8.c: see utf8.h. */
#include "base/utf8.h"

size_t hf_utf8_decode(struct hf_slice text, uint32_t *code)
{
    static const uint32_t least[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    uint32_t c = *code = text.ptr[0];
    size_t n = c < 0xe0 ? 2 : c < 0xf0 ? 3 : 4;

    if (c < 0x80)
        return 1;
    if (c < 0xc0 || c >= 0xf8 || n > text.len)
        return 0;
    c &= 0x7fu >> n;
    for (size_t i = 1; i < n; i++) {
        if ((text.ptr[i] & 0xc0) != 0x80)
            return 0;
        c = c << 6 | (text.ptr[i] & 0x3f);
    }
    if (c < least[n] || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff))
        return 0;
    *code = c;
    return n;
}

size_t hf_utf8_valid_len(struct hf_slice text)
{
    size_t at = 0, n;
    uint32_t code;

    while (at < text.len && (n = hf_utf8_decode(hf_slice(text.ptr + at, text.len - at), &code)) != 0)
        at += n;
    return at;
}

bool hf_utf8_is_control(uint32_t c)
{
    return c < 0x20 || (c >= 0x7f && c <= 0x9f) || c == 0x061c || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}
