/* walk.c: replies that list a whole collection, or one batch of it for HSCAN, SSCAN and ZSCAN. */
#include "types/collection.h"

#include "command/args.h"

#include "base/util.h"

#include <stdio.h>

struct walk {
    struct hf_read_ctx *cx;
    struct hf_slice pattern;
    bool has_pattern, has_names;
    hf_show_item show;
    uint32_t level;
    struct hf_reply *out;
    size_t start; /* of the reply in out */
    uint32_t n;   /* elements shown */
};

static bool visit_item(void *data, const struct hf_item *item)
{
    struct walk *w = data;

    if (hf_read_is_due(w->cx, item->expires_at_ms) || hf_read_is_too_long(w->cx, w->out, w->start))
        return false;
    if (w->has_pattern && !hf_match_counted(w->cx->store, w->pattern, item->name, false))
        return true;
    if (w->has_names)
        hf_reply_bulk(w->out, item->name);
    if (w->show)
        w->show(w->out, item, w->level);
    w->n++;
    return true;
}

#define ITEM_MANY  1000u
#define ITEM_BYTES 32u /* around a name and a value, or a score */

void hf_expect_items(struct hf_read_ctx *cx, struct hf_slice key, uint64_t n, struct hf_reply *out)
{
    struct hf_items_info info;
    uint64_t bytes;

    if (n < ITEM_MANY || out->discard || !hf_store_items_info(cx->store, key, &info))
        return;
    bytes = info.bytes / info.count * n + n * ITEM_BYTES;
    if (cx->bytes_max == 0 || bytes < cx->bytes_max)
        hf_reply_prepare(out, bytes);
}

void hf_read_all_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                       enum hf_reply_tag tag, bool has_names, hf_show_item show)
{
    struct walk w = {.cx = cx,
                     .out = out,
                     .has_names = has_names,
                     .show = show,
                     .level = hf_store_level(cx->store),
                     .start = out->buf.len};
    bool is_there;
    size_t mark;

    if (!hf_items_may_read(cx, type, args->at[1], out, &is_there))
        return;
    mark = hf_reply_begin(out, tag);
    if (is_there) {
        hf_expect_items(cx, args->at[1], hf_store_items(cx->store, args->at[1]), out);
        hf_store_items_visit(cx->store, args->at[1], 0, UINT64_MAX, visit_item, &w);
    }
    hf_reply_end(out, mark, w.n);
}

/* Options from argument 3 on. False: the reply is an error. */
static bool parse_options(struct walk *w, const struct hf_args *args, struct hf_reply *out, bool may_omit,
                          int64_t *count)
{
    for (uint32_t i = 3; i < args->n; i++) {
        bool has_next = i + 1 < args->n;

        if (hf_arg_is(args, i, "COUNT") && has_next) {
            if (!hf_arg_int64(args, ++i, count)) {
                hf_reply_error(out, HF_ERR_NOT_INTEGER);
                return false;
            }
            if (*count < 1) {
                hf_reply_error(out, HF_ERR_SYNTAX);
                return false;
            }
        } else if (hf_arg_is(args, i, "MATCH") && has_next) {
            w->pattern = args->at[++i];
            w->has_pattern = !(w->pattern.len == 1 && w->pattern.ptr[0] == '*');
        } else if (may_omit && hf_arg_is(args, i, "NOVALUES")) {
            w->show = NULL;
        } else {
            hf_reply_error(out, HF_ERR_SYNTAX);
            return false;
        }
    }
    return true;
}

void hf_scan_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                   hf_show_item show, bool may_omit)
{
    struct hf_reply found = {.claim = out->claim};
    struct walk w = {.cx = cx, .out = &found, .has_names = true, .show = show, .level = hf_store_level(cx->store)};
    int64_t count = 10;
    uint64_t cursor;
    bool is_there;
    size_t mark;
    char text[24];

    if (!hf_arg_cursor(args, 2, &cursor)) {
        hf_reply_error(out, HF_ERR_CURSOR);
        return;
    }
    if (!hf_items_may_read(cx, type, args->at[1], out, &is_there))
        return;
    /* Redis looks at the options only when there is a collection. */
    if (is_there && !parse_options(&w, args, out, may_omit, &count))
        return;
    mark = hf_reply_begin(&found, HF_REPLY_ARRAY);
    cursor = is_there ? hf_store_items_visit(cx->store, args->at[1], cursor, (uint64_t)count, visit_item, &w) : 0;
    hf_reply_end(&found, mark, w.show ? 2 * w.n : w.n);
    hf_reply_array(out, 2);
    snprintf(text, sizeof(text), "%llu", (unsigned long long)cursor);
    hf_reply_bulk_str(out, text);
    hf_reply_move(out, &found);
}
