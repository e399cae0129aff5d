/* reply.c: see reply.h. The input is trusted to be RESP3 of this very program, but not to make sense: what does not is
 * BROKEN, and the connection is closed. */
#include "ui/reply.h"

#include "base/assert.h"
#include "base/util.h"
#include "ui/json.h"

#include <inttypes.h>

#define LINE_BYTES_MAX (1u << 20) /* of an error, a status, a number */
#define EXACT_MAX      (INT64_C(1) << 53)

static bool is_aside(const struct hf_ui_reply *r)
{
    for (uint32_t i = 0; i < r->depth; i++)
        if (r->frames[i].is_aside)
            return true;
    return false;
}

/* Nothing is written any more, but the input is read on. */
static bool is_mute(struct hf_ui_reply *r, const struct hf_buf *out)
{
    if (out->len - r->start > HF_UI_REPLY_BYTES_MAX || out->len > HF_UI_REPLIES_BYTES_MAX)
        r->is_too_long = true;
    return r->is_too_long || is_aside(r);
}

/* What stands before a value: it is one of its container. */
static void begin_value(struct hf_ui_reply *r, struct hf_buf *out)
{
    struct hf_ui_frame *f = r->depth != 0 ? &r->frames[r->depth - 1] : NULL;
    bool is_written = !is_mute(r, out);

    if (f == NULL)
        return;
    if (f->n != 0 && is_written)
        hf_buf_put_u8(out, ',');
    if (f->is_map && f->n % 2 == 0 && is_written)
        hf_buf_put_u8(out, '[');
    f->n++;
    f->left--;
}

/* A value has ended, and perhaps all that it stands in. */
static enum hf_ui_progress end_value(struct hf_ui_reply *r, struct hf_buf *out)
{
    while (r->depth != 0) {
        struct hf_ui_frame *f = &r->frames[r->depth - 1];
        bool is_written = !is_mute(r, out);

        if (f->is_map && f->n != 0 && f->n % 2 == 0 && is_written)
            hf_buf_put_u8(out, ']');
        if (f->left != 0)
            return HF_UI_MORE;
        if (is_written)
            hf_buf_printf(out, f->is_map ? "]}" : "]");
        r->depth--;
        if (f->is_aside) {
            r->is_begun = r->depth != 0;
            return HF_UI_MORE;
        }
    }
    if (r->is_too_long) {
        out->len = r->start;
        hf_json_put_error(out, hf_slice_str("ERR the reply is too long for this page; ask for less of it"));
    }
    r->is_begun = false;
    return HF_UI_DONE;
}

static enum hf_ui_progress open_container(struct hf_ui_reply *r, uint64_t n, struct hf_buf *out)
{
    struct hf_ui_frame *f;
    bool is_map = r->tag == '%' || r->tag == '|';

    if (r->depth == HF_UI_DEPTH_MAX)
        return HF_UI_BROKEN;
    if (r->tag != '|' && r->tag != '>')
        begin_value(r, out);
    f = &r->frames[r->depth++];
    *f = (struct hf_ui_frame){.left = is_map ? 2 * n : n, .is_map = is_map, .is_aside = r->tag == '|' || r->tag == '>'};
    if (!is_mute(r, out))
        hf_buf_printf(out, is_map ? "{\"map\":[" : "[");
    return f->left != 0 ? HF_UI_MORE : end_value(r, out);
}

static void put_number(struct hf_buf *out, struct hf_slice digits)
{
    int64_t v;

    if (hf_parse_int64(digits, &v) && v <= EXACT_MAX && v >= -EXACT_MAX) {
        hf_buf_put(out, digits.ptr, digits.len);
        return;
    }
    hf_buf_printf(out, "{\"integer\":");
    hf_json_put_bytes(out, digits);
    hf_buf_put_u8(out, '}');
}

/* The end of a text that was cut may be the begin of a character. */
static void put_cut(struct hf_buf *out, struct hf_slice kept, uint64_t bytes)
{
    size_t n = hf_json_text_len(kept);

    if (kept.len - n < 4)
        kept.len = n;
    hf_buf_printf(out, "{\"cut\":");
    hf_json_put_bytes(out, kept);
    hf_buf_printf(out, ",\"bytes\":%" PRIu64 "}", bytes);
}

static enum hf_ui_progress end_bulk(struct hf_ui_reply *r, struct hf_buf *out)
{
    struct hf_slice text = hf_buf_slice(&r->text);
    uint64_t bytes = r->bulk_bytes;

    r->is_in_bulk = false;
    begin_value(r, out);
    if (r->tag == '=' && text.len >= 4) { /* "txt:" */
        text = hf_slice(text.ptr + 4, text.len - 4);
        bytes -= 4;
    }
    if (!is_mute(r, out)) {
        if (r->tag == '!')
            hf_json_put_error(out, text);
        else if (text.len < bytes)
            put_cut(out, text, bytes);
        else
            hf_json_put_bytes(out, text);
    }
    return end_value(r, out);
}

static enum hf_ui_progress take_scalar(struct hf_ui_reply *r, struct hf_slice line, struct hf_buf *out)
{
    begin_value(r, out);
    if (!is_mute(r, out)) {
        switch (r->tag) {
        case '+':
            hf_json_put_bytes(out, line);
            break;
        case '-':
            hf_json_put_error(out, line);
            break;
        case ':':
        case '(':
            put_number(out, line);
            break;
        case ',':
            hf_buf_printf(out, "{\"double\":");
            hf_json_put_bytes(out, line);
            hf_buf_put_u8(out, '}');
            break;
        case '#':
            hf_buf_printf(out, hf_slice_is(line, "t") ? "true" : "false");
            break;
        default: /* '_', and RESP2's ways to say it */
            hf_buf_printf(out, "null");
            break;
        }
    }
    return end_value(r, out);
}

static enum hf_ui_progress take_line(struct hf_ui_reply *r, struct hf_buf *out)
{
    struct hf_slice line = hf_slice(r->text.data + 1, r->text.len - 3);
    int64_t n;

    r->tag = r->text.data[0];
    if (!r->is_begun) {
        r->is_begun = true;
        r->is_too_long = false;
        r->start = out->len;
        r->is_error = false;
    }
    if (r->depth == 0)
        r->is_error = r->tag == '-' || r->tag == '!';
    if (strchr("+-:(,#_", r->tag) != NULL)
        return take_scalar(r, line, out);
    if (r->tag == 0 || strchr("$=!*%~>|", r->tag) == NULL || !hf_parse_int64(line, &n) || n < -1 || n > UINT32_MAX)
        return HF_UI_BROKEN;
    if (n < 0)
        return take_scalar(r, line, out);
    if (strchr("$=!", r->tag) == NULL)
        return open_container(r, (uint64_t)n, out);
    r->is_in_bulk = true;
    r->bulk_bytes = (uint64_t)n;
    r->bulk_left = (uint64_t)n + 2; /* CR LF */
    return HF_UI_MORE;
}

/* Returns how many of the bytes belong to it. */
static size_t take_bulk(struct hf_ui_reply *r, struct hf_slice bytes)
{
    size_t n = bytes.len < r->bulk_left ? bytes.len : (size_t)r->bulk_left;
    uint64_t text_left = r->bulk_left > 2 ? r->bulk_left - 2 : 0;
    size_t kept = n < text_left ? n : (size_t)text_left;

    if (kept > HF_UI_TEXT_BYTES_MAX - r->text.len)
        kept = HF_UI_TEXT_BYTES_MAX - r->text.len;
    hf_buf_put(&r->text, bytes.ptr, kept);
    r->bulk_left -= n;
    return n;
}

enum hf_ui_progress hf_ui_reply_take(struct hf_ui_reply *r, struct hf_slice bytes, size_t *used, struct hf_buf *out)
{
    enum hf_ui_progress progress = HF_UI_MORE;
    size_t at = 0;

    while (progress == HF_UI_MORE && at < bytes.len) {
        struct hf_slice rest = hf_slice(bytes.ptr + at, bytes.len - at);

        if (r->is_in_bulk) {
            at += take_bulk(r, rest);
            if (r->bulk_left != 0)
                continue;
            progress = end_bulk(r, out);
        } else {
            const uint8_t *end = memchr(rest.ptr, '\n', rest.len);
            size_t n = end != NULL ? (size_t)(end - rest.ptr) + 1 : rest.len;

            if (r->text.len + n > LINE_BYTES_MAX) {
                progress = HF_UI_BROKEN;
                break;
            }
            hf_buf_put(&r->text, rest.ptr, n);
            at += n;
            if (end == NULL)
                continue;
            progress = r->text.len < 3 ? HF_UI_BROKEN : take_line(r, out);
        }
        r->text.len = 0;
    }
    *used = at;
    return progress;
}

void hf_ui_reply_give_up(struct hf_ui_reply *r, struct hf_buf *out)
{
    if (r->is_begun)
        out->len = r->start;
    hf_ui_reply_free(r);
}

void hf_ui_reply_free(struct hf_ui_reply *r)
{
    hf_buf_free(&r->text);
    memset(r, 0, sizeof *r);
}
