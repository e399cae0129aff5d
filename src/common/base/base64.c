/* base64.c: see base64.h. */
#include "base/base64.h"

#include <ctype.h>
#include <openssl/evp.h>

void hf_base64_encode(struct hf_buf *out, struct hf_slice bytes, bool is_padded)
{
    int n = EVP_EncodeBlock(hf_buf_reserve(out, (bytes.len + 2) / 3 * 4 + 1), bytes.ptr, (int)bytes.len);

    out->len += is_padded ? (size_t)n : (bytes.len * 4 + 2) / 3;
}

static int digit_value(int c)
{
    if (isalpha(c))
        return isupper(c) ? c - 'A' : c - 'a' + 26;
    return isdigit(c) ? c - '0' + 52 : c == '+' ? 62 : c == '/' ? 63 : -1;
}

/* EVP_DecodeBlock would require padding, and accept it anywhere. */
bool hf_base64_decode(struct hf_buf *out, struct hf_slice text)
{
    uint8_t *p = hf_buf_reserve(out, text.len / 4 * 3 + 2);
    unsigned bits = 0, count = 0;

    for (int i = 0; i < 2 && text.len != 0 && text.ptr[text.len - 1] == '='; i++)
        text.len--;
    for (size_t i = 0; i < text.len; i++) {
        int value = digit_value(text.ptr[i]);

        if (value < 0)
            return false;
        bits = (bits & 0xff) << 6 | (unsigned)value;
        count += 6;
        if (count >= 8) {
            count -= 8;
            *p++ = (uint8_t)(bits >> count);
        }
    }
    out->len = (size_t)(p - out->data);
    return text.len % 4 != 1;
}
