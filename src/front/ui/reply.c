/* reply.c: see reply.h. */
#include "ui/reply.h"

#include "base/utf8.h"
#include "base/util.h"
#include "ui/json.h"
#include "value/reply.h"

#include <inttypes.h>

/* JavaScript represents integers up to this magnitude exactly. */
#define EXACT_MAX (INT64_C(1) << 53)

struct writer {
    struct hf_reader in;
    struct hf_buf *out;
    size_t end; /* the limit on out->len */
    bool is_too_long;
};

static void put_value(struct writer *w, unsigned depth);

static void put_tagged(struct hf_buf *out, const char *tag, struct hf_slice text)
{
    hf_buf_printf(out, "{\"%s\":", tag);
    hf_json_put_bytes(out, text);
    hf_buf_put_u8(out, '}');
}

static void put_integer(struct hf_buf *out, int64_t v)
{
    hf_buf_printf(out, v <= EXACT_MAX && v >= -EXACT_MAX ? "%" PRId64 : "{\"integer\":\"%" PRId64 "\"}", v);
}

static void put_text(struct hf_buf *out, struct hf_slice text)
{
    struct hf_slice kept = hf_slice(text.ptr, HF_UI_TEXT_BYTES_MAX);
    size_t valid;

    if (text.len <= HF_UI_TEXT_BYTES_MAX) {
        hf_json_put_bytes(out, text);
        return;
    }
    valid = hf_utf8_valid_len(kept);
    if (kept.len - valid < 4) /* the cut may have split a character */
        kept.len = valid;
    hf_buf_printf(out, "{\"cut\":");
    hf_json_put_bytes(out, kept);
    hf_buf_printf(out, ",\"bytes\":%zu}", text.len);
}

/* An array of n values, or of n arrays of two values each. */
static void put_array(struct writer *w, uint32_t n, bool are_pairs, unsigned depth)
{
    hf_buf_put_u8(w->out, '[');
    for (uint32_t i = 0; i < n && !w->is_too_long; i++) {
        if (i != 0)
            hf_buf_put_u8(w->out, ',');
        if (are_pairs)
            put_array(w, 2, false, depth);
        else
            put_value(w, depth + 1);
    }
    w->is_too_long |= w->out->len > w->end;
    hf_buf_put_u8(w->out, ']');
}

static void put_value(struct writer *w, unsigned depth)
{
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(&w->in);
    struct hf_buf *out = w->out;
    struct hf_slice text;
    int64_t v;

    w->is_too_long |= out->len > w->end || depth > HF_UI_DEPTH_MAX;
    if (w->is_too_long)
        return;
    switch (tag) {
    case HF_REPLY_STATUS:
    case HF_REPLY_BULK:
    case HF_REPLY_VERBATIM:
        put_text(out, hf_read_slice(&w->in));
        break;
    case HF_REPLY_ERROR:
        text = hf_read_slice(&w->in);
        hf_json_put_error(out, hf_slice(text.ptr, text.len < HF_UI_TEXT_BYTES_MAX ? text.len : HF_UI_TEXT_BYTES_MAX));
        break;
    case HF_REPLY_INT:
        put_integer(out, (int64_t)hf_read_u64(&w->in));
        break;
    case HF_REPLY_BIGNUM:
    case HF_REPLY_DOUBLE:
        text = hf_read_slice(&w->in);
        if (text.len > HF_UI_TEXT_BYTES_MAX) /* a script can return any text as a big number */
            w->is_too_long = true;
        else if (tag == HF_REPLY_BIGNUM && hf_parse_int64(text, &v))
            put_integer(out, v);
        else
            put_tagged(out, tag == HF_REPLY_DOUBLE ? "double" : "integer", text);
        break;
    case HF_REPLY_BOOL:
        hf_buf_printf(out, hf_read_u8(&w->in) ? "true" : "false");
        break;
    case HF_REPLY_NULL:
    case HF_REPLY_NULL_ARRAY:
        hf_buf_printf(out, "null");
        break;
    case HF_REPLY_ARRAY:
    case HF_REPLY_SET:
    case HF_REPLY_PUSH:
    case HF_REPLY_PAIRS:
        put_array(w, hf_read_u32(&w->in), tag == HF_REPLY_PAIRS, depth);
        break;
    case HF_REPLY_ROW:
        put_array(w, 2, false, depth);
        break;
    case HF_REPLY_MAP:
    case HF_REPLY_TABLE:
        hf_buf_printf(out, "{\"map\":");
        put_array(w, hf_read_u32(&w->in), tag == HF_REPLY_MAP, depth);
        hf_buf_put_u8(out, '}');
        break;
    case HF_REPLY_ATTRIBUTE:
        hf_reply_skip(&w->in, 2 * (uint64_t)hf_read_u32(&w->in));
        put_value(w, depth + 1);
        break;
    }
}

bool hf_ui_put_reply(struct hf_buf *out, struct hf_slice flat)
{
    size_t start = out->len, end = start + HF_UI_REPLY_BYTES_MAX;
    struct writer w = {hf_reader(flat), out, end < HF_UI_REPLIES_BYTES_MAX ? end : HF_UI_REPLIES_BYTES_MAX, false};

    put_value(&w, 0);
    if (w.is_too_long)
        out->len = start;
    return !w.is_too_long;
}
