/* fixture.c: see fixture.h. */
#include "fixture.h"

#include "base/mem.h"
#include "command/realm.h"
#include "local/local.h"
#include "unit/topic/visits.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct fixture fx;

static struct {
    char dir[32];
    struct hf_stats *stats;
    struct hf_buf text, batch, records;
} own;

static void open_fixture(void)
{
    char path[64], why[256] = "";
    int err;

    hf_commands_init();
    strcpy(own.dir, "/tmp/hf-topic-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(own.dir));
    snprintf(path, sizeof path, "%s/state.db", own.dir);
    own.stats = hf_stats_new();
    fx = (struct fixture){.now_ms = EPOCH_MS};
    err = hf_store_open(&(struct hf_store_config){.path = path, .memory_max = 64 << 20}, own.stats, &fx.store, why,
                        sizeof why);
    ck_assert_msg(err == 0, "%s", why);
    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str("level"), hf_slice_str("5"));
    entry_end();
}

static void close_fixture(void)
{
    static const char *const ends[] = {"", "-wal", "-shm", "-synced"};
    char path[64];

    ck_assert_int_eq(hf_store_error(fx.store, NULL), 0);
    hf_store_abandon(fx.store);
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        snprintf(path, sizeof path, "%s/state.db%s", own.dir, ends[i]);
        (void)unlink(path);
    }
    (void)rmdir(own.dir);
    hf_stats_free(own.stats);
    hf_records_changes_free(&fx.files);
    hf_reply_free(&fx.reply);
    hf_buf_free(&fx.feed.records);
    hf_buf_free(&own.text);
    hf_buf_free(&own.batch);
    hf_buf_free(&own.records);
}

TCase *fixture_case(Suite *s, const char *name)
{
    TCase *tc = tcase_create(name);

    tcase_add_checked_fixture(tc, open_fixture, close_fixture);
    tcase_set_timeout(tc, 120);
    suite_add_tcase(s, tc);
    return tc;
}

int fixture_run_suite(Suite *s)
{
    SRunner *runner = srunner_create(s);
    int n_failed;

    srunner_run_all(runner, CK_ENV);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* ---- commands ------------------------------------------------------------------------------------ */

void entry_begin(void)
{
    uint64_t index = hf_store_meta(fx.store)->applied_index + 1;

    hf_store_begin(fx.store, index, 1, fx.now_ms);
    fx.feed.records.len = 0;
    fx.feed.index = index;
    fx.cx = (struct hf_apply_ctx){
        .store = fx.store, .now_ms = fx.now_ms, .revision = index << 16, .feed = &fx.feed, .records = &fx.files};
    hf_prng_seed(&fx.cx.prng, index);
    hf_store_select(fx.store, HF_DATABASE_BROKER);
}

void entry_end(void)
{
    hf_store_select(fx.store, 0);
    hf_realm_leave(&fx.cx);
    hf_topic_end_entry(&fx.cx);
    hf_store_end(fx.store, hf_slice_str("entry"));
}

void set_cluster(const char *name, const char *value)
{
    char key[64];

    snprintf(key, sizeof key, "config.%s", name);
    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str(key), hf_slice_str(value));
    entry_end();
}

static void run_write(const struct hf_command *row, const struct hf_args *words)
{
    struct hf_plan plan = {0};

    if (hf_command_plan(row, &plan, words) != 0) {
        hf_buf_move(&fx.reply.buf, &plan.refusal.buf);
    } else {
        struct hf_reader in = hf_reader(hf_buf_slice(&plan.payload));

        entry_begin();
        hf_store_select(fx.store, 0);
        ck_assert(hf_realm_enter(&fx.cx, fx.realm, &fx.reply));
        hf_command_by_op(plan.op)->apply(&fx.cx, &in, &fx.reply);
        ck_assert(hf_reader_done(&in) && hf_store_selected(fx.store) == 0);
        entry_end();
    }
    hf_plan_free(&plan);
}

static void run_read(const struct hf_command *row, const struct hf_args *words)
{
    (void)hf_store_enter(fx.store, fx.realm);
    row->read(&(struct hf_read_ctx){.store = fx.store, .may_wait = fx.may_wait}, words, &fx.reply);
    (void)hf_store_enter(fx.store, 0);
}

struct hf_slice run_words(const struct hf_args *words)
{
    const struct hf_command *row;

    fx.reply.buf.len = 0;
    row = words->at[0].ptr[0] == '_' ? hf_command_resolve_internal(words) : hf_command_resolve(words, &fx.reply);
    if (row != NULL && (row->flags & HF_CMD_WRITE))
        run_write(row, words);
    else if (row != NULL)
        run_read(row, words);
    ck_assert(hf_reply_is_valid(hf_buf_slice(&fx.reply.buf)) && hf_store_selected(fx.store) == 0);
    return hf_buf_slice(&fx.reply.buf);
}

static void render(struct hf_reader *in, struct hf_buf *to)
{
    uint8_t tag = hf_read_u8(in);

    if (tag == HF_REPLY_INT) {
        hf_buf_printf(to, "%" PRId64, (int64_t)hf_read_u64(in));
    } else if (tag == HF_REPLY_NULL || tag == HF_REPLY_NULL_ARRAY) {
        hf_buf_printf(to, "(nil)");
    } else if (tag == HF_REPLY_ARRAY || tag == HF_REPLY_MAP || tag == HF_REPLY_PUSH) {
        uint32_t n = hf_read_u32(in) * (tag == HF_REPLY_MAP ? 2 : 1);

        hf_buf_printf(to, tag == HF_REPLY_PUSH ? "push[" : "[");
        for (uint32_t i = 0; i < n; i++) {
            hf_buf_put(to, " ", i != 0);
            render(in, to);
        }
        hf_buf_put_u8(to, ']');
    } else {
        struct hf_slice s = hf_read_slice(in);

        hf_buf_put(to, "''", s.len == 0 ? 2 : 0);
        for (size_t i = 0; i < s.len; i++)
            if (s.ptr[i] >= ' ' && s.ptr[i] <= '~')
                hf_buf_put_u8(to, s.ptr[i]);
            else
                hf_buf_printf(to, "\\x%02x", s.ptr[i]);
    }
}

const char *run(const char *format, ...)
{
    struct hf_slice at[64];
    struct hf_args words = {at, 0};
    struct hf_reader in;
    char line[4096], *rest;
    va_list ap;

    va_start(ap, format);
    vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    for (const char *word = strtok_r(line, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest))
        at[words.n++] =
            strcmp(word, "@") == 0 ? hf_buf_slice(&own.batch) : hf_slice_str(strcmp(word, "''") ? word : "");
    in = hf_reader(run_words(&words));
    own.text.len = 0;
    render(&in, &own.text);
    hf_buf_put_u8(&own.text, 0);
    return (const char *)own.text.data;
}

/* ---- producing ----------------------------------------------------------------------------------- */

struct hf_slice batch(struct by by, const char *format, ...)
{
    struct hf_slice none = {0};
    struct hf_batch_writer w;
    char line[4096], *rest;
    va_list ap;

    va_start(ap, format);
    vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    own.batch.len = 0;
    hf_batch_begin(&w, &own.batch);
    for (char *word = strtok_r(line, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        char *time = strchr(word, '@'), *equals = strchr(word, '=');
        const char *value = equals != NULL ? equals + 1 : word;

        if (time != NULL)
            *time++ = '\0';
        hf_batch_add(&w, time != NULL ? strtoll(time, NULL, 10) : 1,
                     equals != NULL ? hf_slice(word, (size_t)(equals - word)) : none,
                     *value != '\0' ? hf_slice_str(value) : none, NULL, 0);
    }
    w.header.attributes = by.attributes;
    if (by.producer != 0) {
        w.header.producer_id = by.producer;
        w.header.producer_epoch = by.epoch;
        w.header.base_sequence = by.sequence;
    }
    return hf_batch_finish(&w);
}

int64_t new_producer(void)
{
    return strtoll(run("_producer-init"), NULL, 10);
}

static uint64_t topic_id(void)
{
    struct hf_topic_info t;

    ck_assert(hf_topic_find(fx.store, hf_slice_str("t"), &t));
    return t.id;
}

void enlist(int64_t producer, int16_t epoch)
{
    entry_begin();
    ck_assert(hf_partition_enlist(&fx.cx, topic_id(), 0, producer, epoch));
    entry_end();
}

void end_transaction(int64_t producer, int16_t epoch, bool is_commit)
{
    entry_begin();
    hf_partition_end(&fx.cx, topic_id(), 0, producer, epoch, is_commit);
    entry_end();
}

/* ---- fetching ------------------------------------------------------------------------------------ */

void load_block(const struct hf_block *block, struct hf_buf *to)
{
    struct hf_block listed;
    uint32_t i = fx.files.n_blocks;

    ck_assert(hf_segment_blocks(fx.store, block->segment, block->position, &listed, 1) == 1 &&
              listed.position == block->position);
    do
        i--;
    while (fx.files.blocks[i].block.segment != block->segment || fx.files.blocks[i].block.position != block->position);
    ck_assert(hf_block_matches(block, hf_buf_slice(&fx.files.blocks[i].bytes)));
    hf_buf_put(to, fx.files.blocks[i].bytes.data, block->length);
}

struct hf_fetched fetched(uint32_t i, struct hf_buf *batches)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&fx.reply.buf));
    struct hf_buf block = {0};
    struct hf_fetched f;
    struct hf_piece piece;
    uint32_t n;

    ck_assert(hf_fetched_begin(&in, &n) && i < n);
    do
        ck_assert(hf_fetched_read(&in, &f));
    while (i-- != 0);
    batches->len = 0;
    for (in = hf_reader(f.pieces); hf_fetched_next(&in, &piece); block.len = 0) {
        struct hf_slice cut;

        if (piece.batches.len == 0)
            load_block(&piece.block, &block);
        cut = hf_fetched_cut(&f, piece.batches.len != 0 ? piece.batches : hf_buf_slice(&block));
        hf_buf_put(batches, cut.ptr, cut.len);
    }
    hf_buf_free(&block);
    return f;
}

/* A transaction of the list is aborted from its first offset to the producer's next abort marker. */
static bool is_skipped(struct hf_buf *aborted, const struct hf_batch *b)
{
    bool skips = (b->attributes & HF_BATCH_CONTROL) != 0;

    for (size_t i = 0; i < aborted->len && (b->attributes & HF_BATCH_TRANSACTIONAL); i += 16) {
        if ((int64_t)hf_load_u64(aborted->data + i) != b->producer_id ||
            (int64_t)hf_load_u64(aborted->data + i + 8) > hf_batch_last_offset(b))
            continue;
        skips = true;
        if (hf_batch_marker(b) == HF_MARKER_ABORT)
            hf_store_u64(aborted->data + i, UINT64_MAX);
    }
    return skips;
}

static void print_batch(const struct hf_batch *b, int64_t from, struct hf_buf *to)
{
    struct hf_batch_reader reader;
    struct hf_buf scratch = {0};
    struct hf_record r;

    ck_assert_int_eq(hf_batch_open(&reader, b, &scratch), HF_BATCH_OK);
    while (hf_batch_read(&reader, &r)) {
        if (r.offset < from)
            continue;
        hf_buf_printf(to, "%s%" PRId64 ":", to->len != 0 ? " " : "", r.offset);
        if (b->attributes & HF_BATCH_CONTROL) {
            hf_buf_printf(to, hf_batch_marker(b) == HF_MARKER_ABORT ? "abort" : "commit");
        } else {
            hf_buf_put(to, r.key.ptr, r.key.len);
            hf_buf_put(to, "=", r.key.ptr != NULL);
            hf_buf_put(to, r.value.ptr, r.value.len);
        }
    }
    ck_assert(!reader.failed);
    hf_buf_free(&scratch);
}

const char *records(int64_t offset, bool is_committed)
{
    struct hf_buf batches = {0}, aborted = {0};
    struct hf_fetched f;

    own.records.len = 0;
    do {
        struct hf_batch b;

        run("_fetch %d 0 0 2000 t 0 %" PRId64 " 2000", is_committed, offset);
        f = fetched(0, &batches);
        ck_assert_int_eq(f.error, HF_KAFKA_NONE);
        ck_assert_msg(batches.len != 0 || offset >= f.until, "a consumer cannot pass offset %" PRId64, offset);
        aborted.len = 0;
        hf_buf_put(&aborted, f.aborted.ptr, f.aborted.len);
        for (struct hf_slice rest = hf_buf_slice(&batches); hf_batch_next(&rest, &b);) {
            if (!is_committed || !is_skipped(&aborted, &b))
                print_batch(&b, offset, &own.records);
            offset = hf_batch_last_offset(&b) + 1;
        }
    } while (offset < f.until);
    hf_buf_free(&batches);
    hf_buf_free(&aborted);
    hf_buf_put_u8(&own.records, 0);
    return (const char *)own.records.data;
}

unsigned count_segments(void)
{
    struct hf_segment g = {0};
    unsigned n = 0;

    while (hf_segment_next(fx.store, g.id + 1, &g))
        n++;
    return n;
}

/* ---- the duty ------------------------------------------------------------------------------------ */

static void run_listed(struct hf_reader *in)
{
    struct hf_args words = {.n = (hf_read_u8(in), hf_read_u32(in))};
    char (*numbers)[24] = hf_calloc(words.n, sizeof *numbers);

    words.at = hf_calloc(words.n, sizeof *words.at);
    for (uint32_t i = 0; i < words.n; i++)
        words.at[i] = hf_read_u8(in) == HF_REPLY_INT
                          ? hf_slice(numbers[i], hf_format_int64(numbers[i], (int64_t)hf_read_u64(in)))
                          : hf_read_slice(in);
    ck_assert_int_eq(run_words(&words).ptr[0], HF_REPLY_STATUS);
    hf_free(words.at);
    hf_free(numbers);
}

int64_t run_duty(void)
{
    struct hf_reply commands = {0};
    uint32_t n_rounds = 0;
    int64_t due_ms;

    do {
        ck_assert_uint_lt(n_rounds++, 100);
        commands.buf.len = 0;
        due_ms = visit_all(fx.store, fx.now_ms, hf_topic_list, hf_topic_visit_retention, &commands);
        for (struct hf_reader in = hf_reader(hf_buf_slice(&commands.buf)); hf_reader_left(&in) != 0;)
            run_listed(&in);
    } while (commands.buf.len != 0);
    hf_reply_free(&commands);
    return due_ms < 0 ? -1 : due_ms - fx.now_ms;
}
