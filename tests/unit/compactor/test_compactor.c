/* test_compactor.c: passes of compaction on a real store. The topic is "t", and most cases close a segment with each
 * batch. */
#include "unit/topic/fixture.h"

#include "base/mem.h"
#include "compactor/pass.h"
#include "unit/topic/visits.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static int64_t due_ms; /* of the last scan */

/* Returns NULL if the partition needs no pass. */
static struct pass *begin_pass(uint32_t keys_max)
{
    struct hf_compact_plan plan;
    struct hf_slice bytes;

    fx.reply.buf.len = 0;
    due_ms = visit_all(fx.store, fx.now_ms, hf_topic_list, hf_topic_visit_compaction, &fx.reply);
    bytes = hf_value_bulk(hf_buf_slice(&fx.reply.buf));
    if (bytes.len == 0)
        return NULL;
    memcpy(&plan, bytes.ptr, sizeof plan);
    return pass_new(&plan, keys_max, 1);
}

/* Runs one command. Returns false if the pass has ended. */
static bool step(struct pass *p)
{
    struct hf_args command = pass_command(p);
    const struct hf_block *blocks;
    struct hf_buf bytes = {0};
    uint32_t n;

    if (command.n == 0)
        return false;
    n = pass_take_reply(p, run_words(&command), &blocks);
    for (uint32_t i = 0; i < n; i++)
        load_block(&blocks[i], &bytes);
    if (n != 0)
        pass_work(p, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
    return true;
}

static void step_until_write(struct pass *p)
{
    while (hf_slice_is(pass_command(p).at[0], "_compact-blocks"))
        step(p);
}

static struct pass_result finish(struct pass *p)
{
    struct pass_result result;

    while (step(p))
        ;
    result = pass_result(p);
    pass_free(p);
    return result;
}

/* Returns the number of passes. */
static unsigned compact_with(uint32_t keys_max)
{
    unsigned n = 0;

    for (struct pass *p; (p = begin_pass(keys_max)) != NULL; n++) {
        ck_assert_int_eq(finish(p).outcome, PASS_DONE);
        ck_assert_uint_lt(n, 200);
    }
    return n;
}

static unsigned compact(void)
{
    return compact_with(PASS_KEYS_MAX);
}

static void create(const char *settings)
{
    expect("OK",
           "HF.TOPIC CREATE t SET cleanup.policy compact SET segment.bytes 14 SET min.cleanable.dirty.ratio 0 "
           "SET delete.retention.ms 1000 %s",
           settings);
}

static void in_transaction(int64_t producer, int32_t sequence, const char *text)
{
    enlist(producer, 0);
    batch((struct by){producer, 0, sequence, HF_BATCH_TRANSACTIONAL}, "%s", text);
    expect_part("[[0 ", "_produce t 0 1 @");
}

START_TEST(test_the_last_record_of_each_key_stays)
{
    create("");
    batch((struct by){.attributes = (uint16_t)_i}, "a=1 b=1 c=1 a=2");
    run("_produce t 0 1 @");
    append("b=2");
    append("b=3 d=1");
    ck_assert_uint_eq(compact(), 1);
    ck_assert_int_eq(due_ms, -1);
    ck_assert_str_eq(records(0, false), "2:c=1 3:a=2 5:b=3 6:d=1");
    ck_assert_str_eq(records(4, false), "5:b=3 6:d=1");
    append("c=2 a=3");
    ck_assert_uint_eq(compact(), 1);
    ck_assert_str_eq(records(0, false), "5:b=3 6:d=1 7:c=2 8:a=3");
    ck_assert_uint_eq(count_segments(), 2);
    expect("[[partition 0 first 0 stable 9 end 9 bytes 158]]", "HF.TOPIC OFFSETS t");
}
END_TEST

START_TEST(test_tombstones_outlast_what_they_cover)
{
    create("");
    append("a=1 b=1");
    append("a=");
    fx.now_ms += 5000;
    ck_assert_uint_eq(compact(), 1);
    ck_assert_int_eq(due_ms, fx.now_ms + 1000);
    fx.now_ms += 999;
    append("b=");
    ck_assert_uint_eq(compact(), 1);
    ck_assert_str_eq(records(0, false), "2:a= 3:b=");
    fx.now_ms += 1;
    ck_assert_uint_eq(compact(), 1);
    ck_assert_str_eq(records(0, false), "3:b=");
    fx.now_ms += 1000;
    ck_assert_uint_eq(compact(), 1);
    ck_assert_str_eq(records(0, false), ""); /* and an empty batch leads to the end */
    ck_assert_int_eq(due_ms, -1);
}
END_TEST

START_TEST(test_only_committed_records_count)
{
    int64_t p = new_producer(), q = new_producer();

    create("");
    append("a=1 b=1 c=1");
    in_transaction(p, 0, "a=aborted");
    end_transaction(p, 0, false);
    in_transaction(p, 1, "b=2");
    end_transaction(p, 0, true);
    in_transaction(q, 0, "c=open");
    append("b=3");
    compact();
    ck_assert_str_eq(records(0, false), "0:a=1 2:c=1 4:abort 5:b=2 6:commit 7:c=open 8:b=3");
    end_transaction(q, 0, false);
    fx.now_ms += 1000;
    compact();
    ck_assert_str_eq(records(0, false), "0:a=1 2:c=1 8:b=3 9:abort");
    in_transaction(q, 1, "d=1");
    end_transaction(q, 0, true);
    append("e=1");
    for (int i = 0; i < 3; i++, fx.now_ms += 1000)
        compact();
    ck_assert_str_eq(records(0, false), "0:a=1 2:c=1 8:b=3 10:d=1 12:e=1");
    ck_assert_str_eq(records(0, true), "0:a=1 2:c=1 8:b=3 10:d=1 12:e=1");
}
END_TEST

START_TEST(test_ratio_and_lags)
{
    create("SET min.cleanable.dirty.ratio 0.5 SET min.compaction.lag.ms 100 SET max.compaction.lag.ms 5000");
    for (int i = 0; i < 3; i++)
        append("k%d=1", i);
    ck_assert_uint_eq(compact(), 0);
    ck_assert_int_eq(due_ms, fx.now_ms + 100);
    fx.now_ms += 100;
    append("k0=2");
    ck_assert_uint_eq(compact(), 1);
    ck_assert_str_eq(records(0, false), "0:k0=1 1:k1=1 2:k2=1 3:k0=2");
    fx.now_ms += 100;
    ck_assert_uint_eq(compact(), 0);
    ck_assert_int_eq(due_ms, fx.now_ms + 4900);
    fx.now_ms += 4900;
    ck_assert_uint_eq(compact(), 1);
    ck_assert_str_eq(records(0, false), "1:k1=1 2:k2=1 3:k0=2");
}
END_TEST

START_TEST(test_segments_without_a_change_are_not_replicated_again)
{
    struct pass_result result;

    create("");
    append("a=1");
    append("b=1 c=1");
    append("c=2");
    result = finish(begin_pass(PASS_KEYS_MAX));
    ck_assert_uint_eq(result.old_bytes, 79);
    ck_assert_uint_eq(result.new_bytes, 70);
}
END_TEST

START_TEST(test_a_large_segment_is_copied_in_steps_from_its_start)
{
    static uint8_t value[300000];
    struct hf_slice words[] = {hf_slice_str("HF.PRODUCE"), hf_slice_str("t"),     hf_slice_str("KEY"),
                               hf_slice_str(""),           hf_slice_str("VALUE"), hf_slice(value, sizeof value)};
    struct pass_result result;

    create("SET segment.bytes 3000000");
    for (const char *key = "abcdeefghi"; *key != '\0'; key++) {
        words[3] = hf_slice(key, 1);
        run_words(&(struct hf_args){words, 6});
    }
    result = finish(begin_pass(PASS_KEYS_MAX));
    ck_assert_int_eq(result.outcome, PASS_DONE);
    ck_assert_uint_eq(result.old_bytes, 10 * 300073);
    ck_assert_uint_eq(result.new_bytes, 9 * 300073);
    ck_assert_uint_eq(count_segments(), 1);
    expect_part("bytes 2700657", "HF.TOPIC OFFSETS t");
}
END_TEST

START_TEST(test_small_segments_are_merged_but_old_records_still_expire)
{
    create("SET segment.bytes 100000 SET segment.ms 1 SET cleanup.policy compact,delete SET retention.ms 1000");
    for (int i = 0; i < 6; i++) {
        append("k%d=1", i);
        fx.now_ms += 150;
        run_duty();
        compact();
    }
    ck_assert_uint_eq(count_segments(), 1);
    fx.now_ms += 450;
    run_duty();
    expect_part("first 3 ", "HF.TOPIC OFFSETS t");
}
END_TEST

START_TEST(test_more_keys_than_a_pass_can_hold)
{
    create("");
    append("a=1 b=1 c=1 d=1 e=1 a=2 b=2 c=2 d=2");
    ck_assert_uint_eq(compact_with(2), 5);
    ck_assert_str_eq(records(0, false), "4:e=1 5:a=2 6:b=2 7:c=2 8:d=2");
}
END_TEST

START_TEST(test_records_without_a_key_stay)
{
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 14");
    append("x a=1 y a=2");
    ck_assert_uint_eq(compact(), 0);
    expect("OK", "HF.TOPIC ALTER t SET cleanup.policy compact");
    compact();
    ck_assert_str_eq(records(0, false), "0:x 2:y 3:a=2");
}
END_TEST

START_TEST(test_a_step_for_another_state_does_nothing)
{
    static const char *const left[] = {"2:c=1 3:a=2 4:b=2", "3:a=2", "0:a=1 1:b=1 2:c=1 3:a=2",
                                       "0:a=1 1:d=1 2:e=1 3:a=2"};
    struct pass *late;

    create("SET cleanup.policy compact,delete");
    append("a=1 b=1 c=1");
    append("a=2");
    late = begin_pass(PASS_KEYS_MAX);
    step_until_write(late);
    if (_i == 0) {
        append("b=2");
        compact();
    } else if (_i == 1) {
        expect("3", "HF.TOPIC TRIM t 0 3");
    } else if (_i == 2) {
        expect("OK", "HF.TOPIC ALTER t SET min.compaction.lag.ms 1000");
    } else {
        expect("1", "HF.TOPIC DELETE t");
        create("");
        append("a=1 d=1 e=1");
        append("a=2");
    }
    ck_assert_int_eq(finish(late).outcome, PASS_REFUSED);
    ck_assert_str_eq(records(_i == 1 ? 3 : 0, false), left[_i]);
}
END_TEST

/* ---- random histories ---------------------------------------------------------------------------- */

enum { KEYS = 12, OFFSETS_MAX = 2000, PRODUCERS = 2 };

struct model {
    struct hf_prng prng;
    struct logged {
        int key; /* -1 = a marker, or aborted */
        int open_by;
        bool is_tombstone;
    } log[OFFSETS_MAX];
    int first, end;
    int64_t producers[PRODUCERS];
    int32_t sequences[PRODUCERS];
};

static int below(struct model *m, int n)
{
    return (int)hf_prng_below(&m->prng, (uint64_t)n);
}

/* A value is its own offset. */
static void add_batch(struct model *m, int by)
{
    int n = 1 + below(m, 4), len = 0;
    char text[100];

    for (int i = 0; i < n; i++, m->end++) {
        struct logged *r = &m->log[m->end];

        r->key = below(m, KEYS);
        r->is_tombstone = below(m, 5) == 0;
        r->open_by = by;
        len += r->is_tombstone ? sprintf(text + len, "%d= ", r->key) : sprintf(text + len, "%d=%d ", r->key, m->end);
    }
    if (by < 0) {
        append("%s", text);
    } else {
        in_transaction(m->producers[by], m->sequences[by], text);
        m->sequences[by] += n;
    }
}

static void end_open(struct model *m, int by, bool is_commit)
{
    bool has_records = false;

    for (int i = 0; i < m->end; i++) {
        if (m->log[i].open_by == by) {
            m->log[i].open_by = -1;
            m->log[i].key = is_commit ? m->log[i].key : -1;
            has_records = true;
        }
    }
    end_transaction(m->producers[by], 0, is_commit);
    if (has_records)
        m->log[m->end++] = (struct logged){.key = -1, .open_by = -1};
}

/* A consumer sees only committed records, and ends with the last value of each key. Returns the number of records. */
static int check_consumer(const struct model *m)
{
    int seen[KEYS], wanted[KEYS], stable = 0, previous = -1, n = 0;

    for (int i = 0; i < KEYS; i++)
        seen[i] = wanted[i] = -1;
    for (; stable < m->end && m->log[stable].open_by < 0; stable++)
        if (stable >= m->first && m->log[stable].key >= 0)
            wanted[m->log[stable].key] = m->log[stable].is_tombstone ? -1 : stable;
    for (char *at = (char *)records(m->first, true); *at != '\0'; at += *at == ' ', n++) {
        int offset = (int)strtol(at, &at, 10), key = (int)strtol(at + 1, &at, 10);

        seen[key] = *++at != ' ' && *at != '\0' ? (int)strtol(at, &at, 10) : -1;
        ck_assert(offset > previous && offset < stable && key == m->log[offset].key &&
                  seen[key] == (m->log[offset].is_tombstone ? -1 : offset));
        previous = offset;
    }
    ck_assert_mem_eq(seen, wanted, sizeof seen);
    return n;
}

/* Two passes run at once, as those of successive leaders can, and are often abandoned. */
static void advance_pass(struct model *m, struct pass **p)
{
    bool continues = below(m, 12) != 0;

    if (*p == NULL)
        *p = begin_pass(below(m, 2) == 0 ? 5 : PASS_KEYS_MAX);
    for (int n = below(m, 12); *p != NULL && continues && n > 0; n--)
        continues = step(*p);
    if (*p != NULL && !continues) {
        ck_assert_int_ne(pass_result(*p).outcome, PASS_MALFORMED);
        pass_free(*p);
        *p = NULL;
    }
}

START_TEST(test_random_histories)
{
    struct model *m = hf_calloc(1, sizeof *m);
    struct pass *passes[2] = {0};
    int n_live = 0;

    hf_prng_seed(&m->prng, (uint64_t)_i);
    set_cluster("topic-block-bytes", "150");
    create("SET cleanup.policy compact,delete SET retention.ms -1 SET segment.ms 700");
    expect("OK", "HF.TOPIC ALTER t SET segment.bytes %d", (int[]){14, 400, 1500}[_i % 3]);
    for (int i = 0; i < PRODUCERS; i++)
        m->producers[i] = new_producer();
    for (int i = 0; i < 300; i++, fx.now_ms += 50) {
        int action = below(m, 100);

        if (action < 40) {
            add_batch(m, below(m, PRODUCERS + 1) - 1);
        } else if (action < 58) {
            end_open(m, below(m, PRODUCERS), action % 2 == 0);
        } else if (action < 60) {
            m->first += below(m, (m->end - m->first) / 2 + 1);
            run("HF.TOPIC TRIM t 0 %d", m->first);
        } else {
            run_duty();
            advance_pass(m, &passes[action % 2]);
            check_consumer(m);
        }
    }
    for (int i = 0; i < 2; i++) {
        end_open(m, i, true);
        if (passes[i] != NULL)
            finish(passes[i]);
    }
    for (int i = 0; i < 4; i++) {
        fx.now_ms += 1000;
        run_duty();
        compact();
    }
    for (int key = 0; key < KEYS; key++) {
        int i = m->end - 1;

        while (i >= m->first && m->log[i].key != key)
            i--;
        n_live += i >= m->first && !m->log[i].is_tombstone;
    }
    ck_assert_int_eq(check_consumer(m), n_live);
    run("HF.TOPIC TRIM t 0 END");
    expect_part(" bytes 0]", "HF.TOPIC OFFSETS t");
    ck_assert_uint_eq(count_segments(), 0);
    hf_free(m);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("compactor");
    TCase *tc = fixture_case(s, "passes");
    const char *n_seeds = getenv("HF_SEEDS");

    tcase_add_loop_test(tc, test_the_last_record_of_each_key_stays, HF_CODEC_NONE, HF_CODEC_ZSTD + 1);
    tcase_add_test(tc, test_tombstones_outlast_what_they_cover);
    tcase_add_test(tc, test_only_committed_records_count);
    tcase_add_test(tc, test_ratio_and_lags);
    tcase_add_test(tc, test_segments_without_a_change_are_not_replicated_again);
    tcase_add_test(tc, test_a_large_segment_is_copied_in_steps_from_its_start);
    tcase_add_test(tc, test_small_segments_are_merged_but_old_records_still_expire);
    tcase_add_test(tc, test_more_keys_than_a_pass_can_hold);
    tcase_add_test(tc, test_records_without_a_key_stay);
    tcase_add_loop_test(tc, test_a_step_for_another_state_does_nothing, 0, 4);
    tcase_add_loop_test(fixture_case(s, "random"), test_random_histories, 0,
                        n_seeds != NULL ? (int)strtol(n_seeds, NULL, 10) : 6);
    return fixture_run_suite(s);
}
