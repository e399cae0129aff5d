/* random.c: HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. All elements are equally likely. */
#include "types/collection.h"
#include "types/sample.h"

#include "command/args.h"

struct draw {
    struct hf_read_ctx *cx;
    struct hf_slice key;
    struct hf_prng prng;
    uint64_t n_items; /* ranks, those of dead items included */
    hf_show_item show;
    uint32_t level;
    struct hf_reply *out;
    size_t start;
    uint32_t n; /* elements shown */
};

/* False: the item at this rank is dead. */
static bool show_item(struct draw *d, uint64_t rank)
{
    struct hf_item item;

    if (!hf_store_item_at(d->cx->store, d->key, rank, &item) || hf_read_is_due(d->cx, item.expires_at_ms))
        return false;
    hf_reply_bulk(d->out, item.name);
    if (d->show)
        d->show(d->out, &item, d->level);
    d->n++;
    return true;
}

static bool must_stop(struct draw *d)
{
    return d->cx->needs_tick || hf_read_is_too_long(d->cx, d->out, d->start);
}

/* Each item as likely as any other, each time: of a random order of all ranks the first one that is alive. */
static void draw_again(struct draw *d, uint64_t count)
{
    bool is_shown = d->n_items != 0;

    for (uint64_t i = 0; i < count && is_shown && !must_stop(d); i++) {
        struct hf_sample sample = {.prng = &d->prng, .n = d->n_items};
        uint64_t rank;

        is_shown = false;
        while (!is_shown && !must_stop(d) && hf_sample_next(&sample, &rank))
            is_shown = show_item(d, rank);
        hf_sample_free(&sample);
    }
}

/* Each item at most once, and each set of them as likely as any other. */
static void draw_once(struct draw *d, uint64_t count)
{
    struct hf_sample sample = {.prng = &d->prng, .n = d->n_items};
    uint64_t rank;

    while (d->n < count && !must_stop(d) && hf_sample_next(&sample, &rank))
        (void)show_item(d, rank);
    hf_sample_free(&sample);
}

static void read_one(struct draw *d)
{
    draw_again(d, 1);
    if (d->n == 0)
        hf_reply_null(d->out);
}

static bool parse_count(const struct hf_args *args, struct hf_reply *out, const char *option, int64_t *count,
                        bool *has_option)
{
    if (!hf_arg_int64(args, 2, count)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return false;
    }
    *has_option = option && args->n == 4 && hf_arg_is(args, 3, option);
    if (args->n > 3 && !*has_option) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return false;
    }
    if (*count < -(int64_t)HF_RANDOM_COUNT_MAX) {
        hf_reply_errorf(out, "ERR value is out of range: at most %u elements that may repeat", HF_RANDOM_COUNT_MAX);
        return false;
    }
    return true;
}

void hf_read_random_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                          const char *option, hf_show_item show)
{
    struct draw d = {.cx = cx, .key = args->at[1], .out = out, .start = out->buf.len};
    int64_t count = 1;
    bool is_there, has_option = false;
    size_t mark;

    if (args->n > 2 && !parse_count(args, out, option, &count, &has_option))
        return;
    if (!hf_items_may_read(cx, type, d.key, out, &is_there))
        return;
    d.level = hf_store_level(cx->store);
    d.show = has_option ? show : NULL;
    d.n_items = is_there ? hf_store_items(cx->store, d.key) : 0;
    hf_prng_seed(&d.prng, cx->seed);
    if (args->n == 2) {
        read_one(&d);
        return;
    }
    mark = hf_reply_begin(out, d.show ? HF_REPLY_PAIRS : HF_REPLY_ARRAY);
    if (count < 0)
        draw_again(&d, (uint64_t)-count);
    else
        draw_once(&d, (uint64_t)count);
    hf_reply_end(out, mark, d.n);
}
