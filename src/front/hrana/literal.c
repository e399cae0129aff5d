/* literal.c: see literal.h. */
#include "hrana/literal.h"

#include "base/utf8.h"
#include "base/util.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define PIECE_BYTES (16u << 10)

static void put(struct hf_buf *out, const char *text)
{
    hf_buf_put(out, text, strlen(text));
}

static void put_escaped(struct hf_buf *out, struct hf_slice text, uint8_t quote)
{
    uint8_t *p = hf_buf_reserve(out, 2 * text.len);

    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == quote)
            *p++ = quote;
        *p++ = text.ptr[i];
    }
    out->len = (size_t)(p - out->data);
}

void hf_literal_put_name(struct hf_buf *out, struct hf_slice name)
{
    hf_buf_put_u8(out, '"');
    put_escaped(out, name, '"');
    hf_buf_put_u8(out, '"');
}

/* SQLite does not always round a decimal number correctly, so the digits must not be near the midpoint of two doubles.
 * 15 digits are used if they are that close to the number, and otherwise 19. */
static void put_decimal(struct hf_buf *out, double number)
{
    char digits[40];
    long double error;

    snprintf(digits, sizeof digits, "%.15g", number);
    error = strtold(digits, NULL) - number;
    if (LDBL_MANT_DIG == DBL_MANT_DIG || (double)(number + error * 1.125L) != number)
        snprintf(digits, sizeof digits, "%.19g", number);
    put(out, digits);
    put(out, strpbrk(digits, ".e") == NULL ? ".0" : "");
}

/* SQLite's error grows with the exponent, whereas scaling by a power of two is exact. */
static void put_float(struct hf_buf *out, double number)
{
    const double scale = 0x1p62, limit = 1e60;
    bool is_large = fabs(number) > limit;
    unsigned n = 0;

    if (!isfinite(number)) {
        put(out, isnan(number) ? "NULL" : number < 0 ? "-9e999" : "9e999");
        return;
    }
    for (; fabs(number) > limit || (number != 0 && fabs(number) < 1 / limit); n++)
        number = is_large ? number / scale : number * scale;
    put_decimal(out, number);
    while (n-- > 0)
        put(out, is_large ? "*(1<<62)" : "/(1<<62)");
}

/* A zero byte would end the statement, the shell drops a CR before a line feed, and other controls act on a terminal.
 */
static bool is_printable(struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] < ' ' && text.ptr[i] != '\n' && text.ptr[i] != '\t')
            return false;
    return hf_utf8_valid_len(text) == text.len;
}

void hf_literal_begin(struct hf_literal *literal, struct hf_buf *out, struct hf_sql_value value)
{
    *literal = (struct hf_literal){0};
    if (value.type == HF_SQL_NULL) {
        put(out, "NULL");
    } else if (value.type == HF_SQL_INTEGER) {
        char *digits = (char *)hf_buf_reserve(out, 21);

        out->len += hf_format_int64(digits, value.integer);
    } else if (value.type == HF_SQL_FLOAT) {
        put_float(out, value.real);
    } else if (value.type == HF_SQL_BLOB) {
        put(out, "X'");
        *literal = (struct hf_literal){value.bytes, true, "'"};
    } else if (is_printable(value.bytes)) {
        put(out, "'");
        *literal = (struct hf_literal){value.bytes, false, "'"};
    } else {
        put(out, "CAST(X'");
        *literal = (struct hf_literal){value.bytes, true, "' AS TEXT)"};
    }
}

void hf_literal_continue(struct hf_literal *literal, struct hf_buf *out)
{
    struct hf_slice piece = literal->rest;

    piece.len = piece.len < PIECE_BYTES ? piece.len : PIECE_BYTES;
    if (literal->is_hex) {
        hf_format_hex((char *)hf_buf_reserve(out, 2 * piece.len + 1), piece.ptr, piece.len);
        out->len += 2 * piece.len;
    } else {
        put_escaped(out, piece, '\'');
    }
    if (piece.len < literal->rest.len) {
        literal->rest = hf_slice(piece.ptr + piece.len, literal->rest.len - piece.len);
        return;
    }
    put(out, literal->end);
    literal->end = NULL;
}

void hf_literal_put(struct hf_buf *out, struct hf_sql_value value)
{
    struct hf_literal literal;

    for (hf_literal_begin(&literal, out, value); literal.end != NULL;)
        hf_literal_continue(&literal, out);
}
