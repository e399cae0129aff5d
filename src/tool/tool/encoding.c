/* encoding.c: determines the encoding of an input text. See input.h. */
#include "tool/input.h"

#include "base/utf8.h"

#include <inttypes.h>

#define PART_BYTES  (1u << 20)
#define ACCENTS_MAX 3u /* in a row, in Western European languages */

/* UTF-16 without a byte order mark has a zero in one of its first two bytes. */
static const char *find_wide_encoding(struct hf_slice text)
{
    const uint8_t *b = text.ptr;

    if (text.len >= 4 && (memcmp(b, "\xff\xfe\0\0", 4) == 0 || memcmp(b, "\0\0\xfe\xff", 4) == 0))
        return b[0] ? "UTF-32LE" : "UTF-32BE";
    if (text.len >= 2 && ((b[0] == 0xff && b[1] == 0xfe) || (b[0] != 0 && b[1] == 0)))
        return "UTF-16LE";
    if (text.len >= 2 && ((b[0] == 0xfe && b[1] == 0xff) || (b[0] == 0 && b[1] != 0)))
        return "UTF-16BE";
    return NULL;
}

static bool find_invalid_utf8(const struct hf_input *in, size_t *at)
{
    struct hf_slice text = in->bytes;
    size_t released = 0;

    for (size_t n = 1; n != 0 && *at < text.len; *at += n) {
        if (!hf_input_may_continue(in))
            return false;
        n = hf_utf8_valid_len(hf_slice(text.ptr + *at, text.len - *at < PART_BYTES ? text.len - *at : PART_BYTES));
        hf_input_release(text, *at + n, &released);
    }
    return true;
}

static bool is_lower_case(struct hf_slice text, size_t at)
{
    return at < text.len && text.ptr[at] >= 'a' && text.ptr[at] <= 'z';
}

/* Other code pages have letters where Windows-1252 has symbols and capitals, and other scripts have whole words above
 * ASCII. A part in UTF-8 would be garbled too. */
static bool is_western(struct hf_slice text, size_t at, size_t n_in_row)
{
    static const char undefined[] = "\x81\x8d\x8f\x90\x9d";
    static const char capitals[] = "\x8a\x8c\x8e\x9f"; /* common small letters in Mac OS Roman */
    static const char inside_words[] = "\x85\x92\x96\x97\x9a\x9c\x9e\xa0\xad\xb4\xb7";
    uint8_t c = text.ptr[at];
    uint32_t code;

    if (n_in_row > ACCENTS_MAX || strchr(undefined, c) || hf_utf8_decode(hf_slice(text.ptr + at, text.len - at), &code))
        return false;
    if (strchr(capitals, c) && at != 0 && is_lower_case(text, at - 1))
        return false;
    return c >= 0xc0 || strchr(inside_words, c) || at == 0 || !is_lower_case(text, at - 1) ||
           !is_lower_case(text, at + 1);
}

static bool is_windows_1252(struct hf_slice text)
{
    size_t n_in_row = 0, released = 0;

    for (size_t at = 0; at < text.len; at++) {
        n_in_row = text.ptr[at] < 0x80 ? 0 : n_in_row + 1;
        if (n_in_row != 0 && !is_western(text, at, n_in_row))
            return false;
        if (at % PART_BYTES == 0)
            hf_input_release(text, at, &released);
    }
    return true;
}

bool hf_input_decode(struct hf_input *in, const char *encoding, bool must_be_valid)
{
    uint64_t line;
    size_t at = 0;

    if (encoding || (encoding = find_wide_encoding(in->bytes)) != NULL)
        return hf_input_convert(in, encoding);
    if (!find_invalid_utf8(in, &at))
        return false;
    if (at == in->bytes.len)
        return true;
    line = hf_input_line_at(in->bytes, at);
    if (!must_be_valid)
        return hf_tool_fail(true,
                            "%s, line %" PRIu64 ": the text is not UTF-8, and its bytes are stored unchanged; "
                            "--encoding NAME converts it",
                            in->name, line);
    if (!is_windows_1252(in->bytes))
        return hf_tool_fail(false,
                            "%s, line %" PRIu64 ": the text is not UTF-8, and does not appear to be Windows-1252; "
                            "specify its encoding, as in --encoding windows-1251; nothing was imported",
                            in->name, line);
    hf_tool_error("%s, line %" PRIu64 ": the text is not UTF-8, and is read as Windows-1252; --encoding NAME selects "
                  "another encoding",
                  in->name, line);
    return hf_input_convert(in, "WINDOWS-1252");
}
