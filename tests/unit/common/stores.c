/* stores.c: see stores.h. */
#include "stores.h"

#include "command/debts.h"
#include "command/feed.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

struct shard shards[N_STORES];
struct hf_apply_result result;

void open_store(struct shard *s)
{
    char why[256];

    ck_assert_msg(hf_store_open(&(struct hf_store_config){.path = s->path, .memory_max = 64 << 20}, NULL, &s->store,
                                why, sizeof why) == 0,
                  "%s", why);
}

void reopen(uint32_t k)
{
    hf_store_close(shards[k].store);
    open_store(&shards[k]);
}

/* ---- running commands ---------------------------------------------------------------------------- */

static const struct hf_command *resolve(const struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = hf_command_resolve_internal(args);

    row = row ? row : hf_command_resolve(args, &none);
    ck_assert_msg(row != NULL, "%.*s", (int)args->at[0].len, (const char *)args->at[0].ptr);
    return row;
}

void apply(uint32_t k, uint16_t op, struct hf_slice payload)
{
    struct hf_entry_writer w = {0};
    struct hf_log_entry *e;
    char why[256];

    hf_entry_begin(&w);
    ck_assert(hf_entry_add(&w, op, payload));
    e = hf_entry_finish(&w, 1, shards[k].now_ms, 1);
    e->index = hf_store_meta(shards[k].store)->applied_index + 1;
    e->term = 1 + shards[k].n_elections;
    for (uint32_t i = 0; i < N_STORES; i++)
        if (shards[i].log == k)
            ck_assert_msg(hf_apply_entry(shards[i].store, e, i == k ? &result : NULL, why, sizeof why) == 0, "%s", why);
    hf_log_entry_unref(e);
    hf_entry_writer_free(&w);
}

struct hf_slice run_args(uint32_t k, const struct hf_args *args)
{
    const struct hf_command *row = resolve(args);
    struct hf_plan plan = {0};

    result.replies.buf.len = 0;
    if (row->flags & HF_CMD_READ)
        row->read(&(struct hf_read_ctx){.store = shards[k].store}, args, &result.replies);
    else if (hf_command_plan(row, &plan, args) == 0)
        apply(k, plan.op, hf_buf_slice(&plan.payload));
    else
        hf_buf_put(&result.replies.buf, plan.refusal.buf.data, plan.refusal.buf.len);
    hf_plan_free(&plan);
    return hf_buf_slice(&result.replies.buf);
}

bool waits_for(uint32_t shard, const struct hf_args *args)
{
    struct hf_store *s = shards[0].store;
    struct hf_common_head head = hf_common_head(s);
    uint64_t index = hf_store_meta(s)->applied_index + 1, bit = UINT64_C(1) << shard;
    struct hf_feed feed = {0};
    struct hf_plan plan = {0};
    struct hf_feed_record r;
    struct hf_debt debt;
    struct hf_reader in;
    bool waits = false;

    ck_assert_int_eq(hf_command_plan(resolve(args), &plan, args), 0);
    in = hf_reader(hf_buf_slice(&plan.payload));
    hf_store_begin(s, index, 1, shards[0].now_ms);
    resolve(args)->apply(&(struct hf_apply_ctx){.store = s, .feed = &feed, .revision = index << 16}, &in,
                         &result.replies);
    hf_store_end(s, hf_slice_str("entry"));
    for (in = hf_reader(hf_buf_slice(&feed.records)); hf_feed_next(&in, &index, &r);)
        if (r.kind == HF_FEED_BROKER && hf_debt_decode(r.name, &debt) && (debt.shards & bit) != 0)
            waits = waits || debt.position > hf_common_position_of(&head, bit);
    hf_buf_free(&feed.records);
    hf_plan_free(&plan);
    return waits;
}

const char *text_of(struct hf_slice flat)
{
    static char text[1024];
    size_t n = 0;

    text[0] = 0;
    for (struct hf_reader in = hf_reader(flat); hf_reader_left(&in) != 0 && n < sizeof text - 300;) {
        uint8_t tag = hf_read_u8(&in);

        if (tag == HF_REPLY_INT) {
            n += (size_t)sprintf(text + n, "%s%" PRId64, n ? " " : "", (int64_t)hf_read_u64(&in));
        } else if (tag == HF_REPLY_NULL) {
            n += (size_t)sprintf(text + n, "%snil", n ? " " : "");
        } else if (tag <= HF_REPLY_BULK) {
            struct hf_slice s = hf_read_slice(&in);

            n += (size_t)sprintf(text + n, "%s%.*s", n ? " " : "", s.len < 250 ? (int)s.len : 250, (const char *)s.ptr);
        } else {
            (void)hf_read_u32(&in);
        }
    }
    return text;
}

const char *run(uint32_t k, const char *format, ...)
{
    struct hf_slice words[WORDS_MAX];
    char line[512], *rest = NULL;
    uint32_t n = 0;
    va_list ap;

    va_start(ap, format);
    vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    for (char *word = strtok_r(line, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        for (char *tab = word; (tab = strchr(tab, '\t')) != NULL;)
            *tab = ' ';
        words[n++] = hf_slice_str(word);
    }
    return text_of(run_args(k, &(struct hf_args){words, n}));
}

int64_t number(const char *text)
{
    int64_t n;

    ck_assert_msg(hf_parse_int64(hf_slice_str(text), &n), "%s", text);
    return n;
}

const char *text_seen(void)
{
    return text_of(hf_buf_slice(&result.replies.buf));
}

void pass_time(uint32_t k, int64_t ms)
{
    shards[k].now_ms += ms;
    (void)run(k, "DEL nothing");
}
