/* test_rdb.c: dumps made by Redis decode to their original values, and other input is rejected. The dumps are in the
 * corpus of tests/fuzz; tests/cluster/commands_dump.py generates them. */
#include "base/mem.h"
#include "rdb/rdb.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

static const struct hf_rdb_limits limits = {.items_max = 1000, .bytes_max = 100000};

static struct hf_buf read_dump(const char *name)
{
    struct hf_buf b = {0};
    char path[512];
    FILE *f;

    snprintf(path, sizeof path, "%s/%s", HF_CORPUS_DIR, name);
    f = fopen(path, "rb");
    ck_assert_msg(f != NULL, "%s is missing", path);
    b.len = fread(hf_buf_reserve(&b, 1 << 16), 1, 1 << 16, f);
    fclose(f);
    return b;
}

/* Long texts are shown by their first byte and their length. */
static void show_text(struct hf_buf *out, struct hf_slice text)
{
    if (text.len > 40)
        hf_buf_printf(out, "%c*%zu", text.ptr[0], text.len);
    else
        hf_buf_printf(out, "'%.*s'", (int)text.len, (const char *)text.ptr);
}

static bool show_item(void *data, const struct hf_rdb_item *item)
{
    struct hf_buf *out = data;

    hf_buf_put_u8(out, ' ');
    if (item->name.ptr)
        show_text(out, item->name);
    if (item->value.ptr) {
        hf_buf_printf(out, item->name.ptr ? "=" : "");
        show_text(out, item->value);
    }
    if (item->score != 0)
        hf_buf_printf(out, "=%g", item->score);
    if (item->expires_at_ms != 0)
        hf_buf_printf(out, "@%lld", (long long)item->expires_at_ms);
    return true;
}

static bool show_part(void *data, const struct hf_rdb_stream_part *part)
{
    static const char *const names[] = {"entry", "facts", "group", "consumer", "pending", "memory", "seen"};
    struct hf_reader words = hf_reader(part->words);
    struct hf_buf *out = data;

    hf_buf_printf(out, " %s", names[part->what]);
    for (uint32_t i = 0; i < part->n_words; i++) {
        hf_buf_put_u8(out, ' ');
        show_text(out, hf_read_slice(&words));
    }
    if (part->what == HF_RDB_STREAM_CONSUMER)
        hf_buf_printf(out, " has %d", (int)part->entries);
    else if (part->what != HF_RDB_STREAM_MEMORY)
        hf_buf_printf(out, " %d-%d", (int)part->id.ms, (int)part->id.seq);
    if (part->what == HF_RDB_STREAM_FACTS)
        hf_buf_printf(out, " deleted %d-%d", (int)part->deleted.ms, (int)part->deleted.seq);
    if (part->what == HF_RDB_STREAM_FACTS || part->what == HF_RDB_STREAM_GROUP || part->what == HF_RDB_STREAM_MEMORY)
        hf_buf_printf(out, " %d of %d", (int)part->entries, (int)part->count);
    if (part->what == HF_RDB_STREAM_PENDING)
        hf_buf_printf(out, " x%d", (int)part->count);
    hf_buf_printf(out, ";");
    return true;
}

static void check_dump(const char *name, const char *wanted)
{
    struct hf_buf dump = read_dump(name), text = {0};
    struct hf_rdb_content content;
    enum hf_rdb_result result;
    struct hf_slice value;

    ck_assert_msg(hf_rdb_unseal(hf_buf_slice(&dump), &value), "%s: version or checksum", name);
    if (hf_rdb_kind(value.ptr[0]) == HF_RDB_STREAM)
        result = hf_rdb_read_stream(value.ptr[0], hf_slice(value.ptr + 1, value.len - 1), &limits, show_part, &text);
    else
        result = hf_rdb_read(value, &limits, show_item, &text, &content);
    ck_assert_msg(result == HF_RDB_OK, "%s: result %d", name, result);
    hf_buf_put_u8(&text, 0);
    ck_assert_msg(strcmp((char *)text.data + 1, wanted) == 0, "%s: %s", name, (char *)text.data + 1);
    hf_buf_free(&text);
    hf_buf_free(&dump);
}

#define LIST   "'a' '' '12' '13' '-1' '300' '-70000' '5000000' '-3000000000' '99999999999999' l*300 'z'"
#define SCORES "'c'=-3 'a'=1 'b'=2.5 'd'=1e+100"
#define FIELDS "'name'='ada' 'visits'='17' 'empty'='' '5'=l*100"

#define STREAM(deleted, added, read)                                                                                   \
    "entry 'a' 'one' 5-1; entry 'b' '3' 7-1; facts 8-0 deleted " deleted " 2 of " added "; group 'g' 7-1 0 of " read   \
    "; consumer 'ann' has 1; pending 'ann' 7-1 x2;"

static const struct {
    const char *name, *content;
} dumps[] = {
    {"old-string", "'hello'"},
    {"old-string-empty", "''"},
    {"old-string-int8", "'-10'"},
    {"old-string-int16", "'-300'"},
    {"old-string-int32", "'70000'"},
    {"old-string-packed", "a*507"},
    {"old-list", LIST},
    {"old-set", "'a' '7' 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx'"},
    {"old-zset-text", "'a'=1.5 'b'=inf 'c'=-inf"},
    {"old-hash", FIELDS},
    {"old-zset", "'a'=0.1 'b'=-2"},
    {"old-hash-zipmap", "'a'='1' 'b'=x*300"},
    {"old-list-ziplist", LIST},
    {"old-set-intset-2", "'-7' '3' '300'"},
    {"old-set-intset-4", "'3' '70000'"},
    {"old-set-intset-8", "'0' '1099511627776'"},
    {"old-zset-ziplist", SCORES},
    {"old-hash-ziplist", FIELDS},
    {"old-list-quicklist", LIST " a*60 '2'"},
    {"old-hash-listpack", FIELDS},
    {"old-zset-listpack", SCORES},
    {"old-list-quicklist-2", LIST " l*300"},
    {"old-set-listpack", "'a' '-4096' '4095' 'b'"},
    {"old-hash-expiry", "'a'='1' 'b'='2'@4000000000000 'c'='3'@4000000000007"},
    {"old-hash-expiry-listpack", "'b'='2'@4000000000000 'a'='1'"},
    {"old-hash-names-listpack", "'city'='rome' 'name'='ada'"},
    {"old-hash-names-strings", "'city'='rome' 'name'='ada'"},
    {"old-stream", STREAM("0-0", "2", "-1")},
    {"old-stream-2", STREAM("6-1", "4", "3")},
    {"old-stream-3", STREAM("6-1", "4", "3")},
    {"redis-7-stream", "entry 'a' '1' 1-1; entry 'a' '2' 2-1; facts 2-1 deleted 0-0 2 of 2; group 'g' 2-1 0 of 2; "
                       "consumer 'c' has 2; pending 'c' 1-1 x1; pending 'c' 2-1 x1;"},
    {"redis-8-stream", "entry 'a' '1' 1-1; entry 'a' '2' 2-1; facts 2-1 deleted 0-0 2 of 2; group 'g' 2-1 1 of 2; "
                       "consumer 'c' has 1; pending '' 1-1 x1; pending 'c' 2-1 x1; memory 100 of 0;"},
    {"redis-7-string", "x*101"},
    {"redis-7-number", "'-12'"},
    {"redis-7-list", LIST},
    {"redis-7-list-plain", "p*10000"},
    {"redis-7-set-numbers", "'1' '2' '70000'"},
    {"redis-7-zset", "'c'=-inf 'b'=0.1 'a'=1 'd'=1e+300"},
    {"redis-7-hash", "'5'=l*100 'empty'='' 'name'='ada' 'visits'='17'"},
    {"redis-8-string", "x*101"},
    {"redis-8-list", LIST},
    {"redis-8-list-plain", "p*10000"},
    {"redis-8-set-numbers", "'1' '2' '70000'"},
    {"redis-8-zset", "'c'=-inf 'b'=0.1 'a'=1 'd'=1e+300"},
    {"redis-8-hash", "'5'=l*100 'empty'='' 'name'='ada' 'visits'='17'"},
    {"redis-8-hash-expiry", "'a'='1'@4000000000123 'b'='2'"},
};
#define N_DUMPS (sizeof dumps / sizeof dumps[0])

START_TEST(test_every_form_reads_as_what_redis_held)
{
    check_dump(dumps[_i].name, dumps[_i].content);
}
END_TEST

/* Cut short anywhere, or with a byte changed, a dump is refused, or it is another value; and nothing is read beyond it
 * (the sanitizer would tell). The checksum, which would find all of it, is left out. */
START_TEST(test_damaged_dumps_do_no_harm)
{
    struct hf_buf dump = read_dump(dumps[_i].name);
    size_t len = dump.len - HF_RDB_SEAL_BYTES;
    struct hf_rdb_content content;
    struct hf_slice value;

    dump.data[len / 2] ^= 1;
    ck_assert(!hf_rdb_unseal(hf_buf_slice(&dump), &value));
    dump.data[len / 2] ^= 1;
    for (size_t n = 0; n < len; n += len < 1000 ? 1 : 97) {
        uint8_t *part = hf_memdup(dump.data, n ? n : 1);

        ck_assert_int_eq(hf_rdb_read(hf_slice(part, n), &limits, NULL, NULL, &content), HF_RDB_DAMAGED);
        hf_free(part);
        for (unsigned bit = 0; bit < 8; bit++) {
            part = hf_memdup(dump.data, len);
            part[n] ^= (uint8_t)(1u << bit);
            (void)hf_rdb_read(hf_slice(part, len), &limits, NULL, NULL, &content);
            hf_free(part);
        }
    }
    hf_buf_free(&dump);
}
END_TEST

START_TEST(test_the_checksum_is_that_of_redis)
{
    uint8_t bytes[5000]; /* long input takes another path */

    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i % 251);
    ck_assert(hf_rdb_crc64(0, bytes, sizeof bytes) == UINT64_C(0x6c4c2253343fec2));
    ck_assert(hf_rdb_crc64(7, NULL, 0) == 7);
    ck_assert(hf_rdb_crc64(0, "123456789", 9) == UINT64_C(0xe9c6d914c4b8d9ca));
    ck_assert(hf_rdb_crc64(hf_rdb_crc64(0, "1234", 4), "56789", 5) == UINT64_C(0xe9c6d914c4b8d9ca));
}
END_TEST

/* "\xc3", 3 packed bytes, 256 MiB. */
START_TEST(test_memory_follows_the_bytes_not_what_they_promise)
{
    static const uint8_t promise[] = {0, 0xc3, 3, 0x80, 0x10, 0, 0, 0, 0xe0, 0xff, 0};
    static const uint8_t many[] = {2, 0x81, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 'a'};
    struct hf_rdb_limits large = {.items_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct hf_rdb_content content;

    ck_assert_int_eq(hf_rdb_read(hf_slice(promise, sizeof promise), &large, NULL, NULL, &content), HF_RDB_DAMAGED);
    ck_assert_int_eq(hf_rdb_read(hf_slice(many, sizeof many), &large, NULL, NULL, &content), HF_RDB_DAMAGED);
}
END_TEST

START_TEST(test_limits_hold_for_what_is_unpacked)
{
    struct hf_buf dump = read_dump("old-string-packed");
    struct hf_rdb_limits few = {.items_max = 1, .bytes_max = 506};
    struct hf_rdb_content content;
    struct hf_slice value;

    ck_assert(hf_rdb_unseal(hf_buf_slice(&dump), &value));
    ck_assert_int_eq(hf_rdb_read(value, &few, NULL, NULL, &content), HF_RDB_TOO_LARGE);
    few.bytes_max = 507;
    ck_assert_int_eq(hf_rdb_read(value, &few, NULL, NULL, &content), HF_RDB_OK);
    few.items_max = 0;
    ck_assert_int_eq(hf_rdb_read(value, &few, NULL, NULL, &content), HF_RDB_TOO_LARGE);
    hf_buf_free(&dump);
}
END_TEST

START_TEST(test_other_kinds_are_named)
{
    static const uint8_t module[] = {7, 0};
    struct hf_rdb_content content;

    ck_assert_int_eq(hf_rdb_read(hf_slice(module, 2), &limits, NULL, NULL, &content), HF_RDB_UNSUPPORTED);
    ck_assert_str_eq(hf_rdb_kind_name(content.kind), "a value of a module");
}
END_TEST

/* ---- files ----------------------------------------------------------------------------------------------- */

static void walk(const char *name, const char *wanted)
{
    struct hf_buf bytes = read_dump(name), room = {0}, text = {0};
    struct hf_rdb_record record;
    struct hf_rdb_file file;
    enum hf_rdb_found found;

    ck_assert(hf_rdb_file_open(&file, hf_buf_slice(&bytes)));
    while ((found = hf_rdb_file_next(&file, &room, &record)) == HF_RDB_KEY || found == HF_RDB_FUNCTIONS) {
        if (found == HF_RDB_FUNCTIONS) {
            hf_buf_printf(&text, "functions\n");
            continue;
        }
        hf_buf_printf(&text, "%d ", (int)record.database);
        show_text(&text, record.key);
        hf_buf_printf(&text, " %s", hf_rdb_kind_name(record.kind));
        if (record.expires_at_ms != 0)
            hf_buf_printf(&text, " until %lld", (long long)record.expires_at_ms);
        hf_buf_printf(&text, "\n");
    }
    hf_buf_put_u8(&text, 0);
    ck_assert_int_eq(found, HF_RDB_END);
    ck_assert(hf_rdb_file_sum_is_right(&file, hf_buf_slice(&bytes)));
    ck_assert_uint_eq(hf_reader_left(&file.in), 0);
    ck_assert_str_eq((char *)text.data, wanted);
    hf_rdb_file_close(&file);
    hf_buf_free(&text);
    hf_buf_free(&room);
    hf_buf_free(&bytes);
}

START_TEST(test_files_are_walked_past_what_is_not_read)
{
    walk("redis-7.rdb", "functions\n"
                        "0 'expiring' a string until 4000000000000\n"
                        "0 'kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk' a string\n"
                        "0 'hash' a hash\n"
                        "0 'stream' a stream\n"
                        "3 'last' a string\n");
    walk("redis-8.rdb", "functions\n"
                        "0 'array' an array\n"
                        "0 'expiring' a string until 4000000000000\n"
                        "0 'hash' a hash\n"
                        "0 'kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk' a string\n"
                        "0 'stream' a stream\n"
                        "3 'last' a string\n");
}
END_TEST

/* ---- streams --------------------------------------------------------------------------------------------- */

static bool copy_part(void *data, const struct hf_rdb_stream_part *part)
{
    hf_rdb_stream_put(data, part);
    return true;
}

/* Of many entries, in several packs, some of which have other fields than the first; numbers and texts of all sizes. */
static void put_many(struct hf_rdb_stream_writer *w, struct hf_buf *text)
{
    static const char *const names[] = {"name", "17", "-4097", "8388608", "99999999999999"};
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_ENTRY, .id = {.ms = UINT64_C(1) << 40}};
    struct hf_buf words = {0}, value = {0};

    for (uint32_t i = 0; i < 350; i++) {
        part.id.ms += i % 3;
        part.id.seq = i % 3 != 0 ? i : part.id.seq + 1;
        part.n_words = i % 10 == 7 ? 4 : 2;
        words.len = value.len = 0;
        for (uint32_t n = 0; n < i * i / 20; n++)
            hf_buf_put_u8(&value, 'v');
        for (uint32_t n = 0; n < part.n_words; n += 2) {
            hf_buf_put_slice(&words, hf_slice_str(names[i % 50 == 3 ? 1 + i / 50 % 4 : n]));
            hf_buf_put_slice(&words, n == 0 ? hf_buf_slice(&value) : hf_slice_str(names[i % 5]));
        }
        part.words = hf_buf_slice(&words);
        hf_rdb_stream_put(w, &part);
        show_part(text, &part);
    }
    part = (struct hf_rdb_stream_part){
        .what = HF_RDB_STREAM_FACTS, .id = part.id, .entries = 350, .count = 400, .deleted = {5, 6}};
    hf_rdb_stream_put(w, &part);
    show_part(text, &part);
    hf_buf_free(&words);
    hf_buf_free(&value);
}

START_TEST(test_what_is_written_of_a_stream_reads_the_same)
{
    struct hf_rdb_limits large = {.items_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct hf_buf dump = {0}, again = {0}, texts[3] = {{0}};
    struct hf_rdb_stream_writer *w = hf_rdb_stream_begin(&dump, HF_RDB_STREAM_PLAIN);

    put_many(w, &texts[0]);
    hf_rdb_stream_end(w);
    ck_assert_int_eq(
        hf_rdb_read_stream(dump.data[0], hf_slice(dump.data + 1, dump.len - 1), &large, show_part, &texts[1]),
        HF_RDB_OK);
    w = hf_rdb_stream_begin(&again, HF_RDB_STREAM_PLAIN);
    ck_assert_int_eq(hf_rdb_read_stream(dump.data[0], hf_slice(dump.data + 1, dump.len - 1), &large, copy_part, w),
                     HF_RDB_OK);
    hf_rdb_stream_end(w);
    ck_assert(hf_slice_eq(hf_buf_slice(&texts[0]), hf_buf_slice(&texts[1])));
    ck_assert(hf_slice_eq(hf_buf_slice(&dump), hf_buf_slice(&again)));
    for (int i = 0; i < 3; i++)
        hf_buf_free(&texts[i]);
    hf_buf_free(&dump);
    hf_buf_free(&again);
}
END_TEST

START_TEST(test_streams_that_contradict_themselves_are_damaged)
{
    static const struct {
        const char *what;
        size_t at;
        uint8_t was, is;
    } changes[] = {
        {"two entries of one id", 0x41, 2, 0},
        {"another number of entries", 0x4f, 2, 3},
        {"an entry behind the last id", 0x50, 8, 6},
        {"fewer entries were added than there are", 0x56, 4, 1},
        {"a consumer has what is not pending", 0x8c, 7, 6},
    };
    struct hf_rdb_content content;

    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        struct hf_buf dump = read_dump("old-stream-2");

        ck_assert_uint_eq(dump.data[changes[i].at], changes[i].was);
        dump.data[changes[i].at] = changes[i].is;
        ck_assert_msg(hf_rdb_read(hf_slice(dump.data, dump.len - HF_RDB_SEAL_BYTES), &limits, NULL, NULL, &content) ==
                          HF_RDB_DAMAGED,
                      "%s", changes[i].what);
        hf_buf_free(&dump);
    }
}
END_TEST

static enum hf_rdb_result read_twins(enum hf_rdb_stream_what twin, const char *second)
{
    struct hf_buf dump = {0}, words[2] = {{0}};
    struct hf_rdb_stream_writer *w = hf_rdb_stream_begin(&dump, HF_RDB_STREAM_REMEMBERS);
    struct hf_rdb_content content;
    enum hf_rdb_result result;

    for (int i = 0; i < 2; i++) {
        if (twin == HF_RDB_STREAM_SEEN)
            hf_buf_put_slice(&words[i], hf_slice_str("producer"));
        hf_buf_put_slice(&words[i], hf_slice_str(i == 0 ? "a" : second));
    }
    for (enum hf_rdb_stream_what what = HF_RDB_STREAM_FACTS; what <= HF_RDB_STREAM_SEEN; what++) {
        struct hf_rdb_stream_part part = {.what = what, .words = hf_buf_slice(&words[0])};

        if (what == HF_RDB_STREAM_PENDING)
            continue;
        hf_rdb_stream_put(w, &part);
        part.words = hf_buf_slice(&words[1]);
        if (what == twin)
            hf_rdb_stream_put(w, &part);
    }
    hf_rdb_stream_end(w);
    result = hf_rdb_read(hf_buf_slice(&dump), &limits, NULL, NULL, &content);
    hf_buf_free(&dump);
    hf_buf_free(&words[0]);
    hf_buf_free(&words[1]);
    return result;
}

START_TEST(test_nothing_in_a_stream_has_the_name_of_another)
{
    static const enum hf_rdb_stream_what named[] = {HF_RDB_STREAM_GROUP, HF_RDB_STREAM_CONSUMER, HF_RDB_STREAM_SEEN};

    ck_assert_int_eq(read_twins(named[_i], "b"), HF_RDB_OK);
    ck_assert_int_eq(read_twins(named[_i], "a"), HF_RDB_DAMAGED);
}
END_TEST

/* A pack names a long field once, which many entries have. */
START_TEST(test_limits_hold_for_fields_that_entries_share)
{
    struct hf_rdb_limits few = {.items_max = 1000, .bytes_max = 40000};
    struct hf_buf dump = {0}, words = {0};
    struct hf_rdb_stream_writer *w = hf_rdb_stream_begin(&dump, HF_RDB_STREAM_PLAIN);
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_ENTRY, .n_words = 2};
    uint8_t name[1000] = {0};
    struct hf_rdb_content content;

    hf_buf_put_slice(&words, hf_slice(name, sizeof name));
    hf_buf_put_slice(&words, hf_slice_str("1"));
    part.words = hf_buf_slice(&words);
    for (part.id.ms = 1; part.id.ms <= 50; part.id.ms++)
        hf_rdb_stream_put(w, &part);
    part.what = HF_RDB_STREAM_FACTS;
    part.entries = part.count = 50;
    hf_rdb_stream_put(w, &part);
    hf_rdb_stream_end(w);
    ck_assert_uint_lt(dump.len, 2000);
    ck_assert_int_eq(hf_rdb_read(hf_buf_slice(&dump), &few, NULL, NULL, &content), HF_RDB_TOO_LARGE);
    ck_assert_int_eq(hf_rdb_read(hf_buf_slice(&dump), &limits, NULL, NULL, &content), HF_RDB_OK);
    hf_buf_free(&dump);
    hf_buf_free(&words);
}
END_TEST

/* A hash that shares the names of its fields with others holds them when it is taken out of the file. */
START_TEST(test_names_that_hashes_share_are_added)
{
    static const char bytes[] = "REDIS0015\xf2\x07\x02\x04"
                                "city\x04"
                                "name\x20\x01"
                                "a\x07\x04"
                                "rome\x03"
                                "ada\x1e\x01"
                                "b\x14\x14\0\0\0\x03\0\x07\x01\x84"
                                "oslo\x05\x83"
                                "eva\x04\xff\xff\0\0\0\0\0\0\0\0";
    struct hf_slice file_bytes = hf_slice(bytes, sizeof bytes - 1);
    struct hf_buf room = {0}, text = {0};
    struct hf_rdb_content content;
    struct hf_rdb_record record;
    struct hf_rdb_file file;

    ck_assert(hf_rdb_file_open(&file, file_bytes));
    while (hf_rdb_file_next(&file, &room, &record) == HF_RDB_KEY) {
        hf_buf_put(&text, record.key.ptr, record.key.len);
        ck_assert_int_eq(hf_rdb_read_record(&record, &limits, show_item, &text, &content), HF_RDB_OK);
        hf_buf_put_u8(&text, '\n');
    }
    ck_assert(hf_rdb_file_sum_is_right(&file, file_bytes));
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((char *)text.data, "a 'city'='rome' 'name'='ada'\nb 'city'='oslo' 'name'='eva'\n");
    hf_rdb_file_close(&file);
    hf_buf_free(&text);
    hf_buf_free(&room);
}
END_TEST

/* ---- Valkey, and the sizes of listpack entries ------------------------------------------------------------ */

static const struct hf_rdb_limits legacy = {.items_max = 1000, .bytes_max = 100000, .is_legacy = true};

START_TEST(test_a_file_of_valkey_is_read)
{
    struct hf_buf bytes = read_dump("valkey-9.rdb"), room = {0}, text = {0};
    struct hf_rdb_content content;
    struct hf_rdb_record record;
    struct hf_rdb_file file;
    int64_t n = -1;

    ck_assert(hf_rdb_file_open(&file, hf_buf_slice(&bytes)));
    while (hf_rdb_file_next(&file, &room, &record) == HF_RDB_KEY) {
        ck_assert_int_eq(hf_rdb_read_record(&record, &limits, show_item, &text, &content), HF_RDB_OK);
        ck_assert_int_eq(hf_rdb_read_record(&record, &legacy, NULL, NULL, &content),
                         record.type == 22 ? HF_RDB_UNSUPPORTED : HF_RDB_OK);
    }
    ck_assert(hf_rdb_file_sum_is_right(&file, hf_buf_slice(&bytes)));
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((char *)text.data, " 'seat'='12' 'code'='x7'@4102444800000");
    ck_assert(hf_rdb_file_find_number(hf_buf_slice(&bytes), "redis-bits", &n) && n == 64);
    ck_assert(!hf_rdb_file_find_number(hf_buf_slice(&bytes), "repl-stream-db", &n));
    hf_rdb_file_close(&file);
    hf_buf_free(&bytes);
    hf_buf_free(&text);
    hf_buf_free(&room);
}
END_TEST

START_TEST(test_types_that_redis_and_valkey_assign_differently_are_not_confused)
{
    static const char *const files[] = {"REDIS0012\x16\x01k\x01", "VALKEY082\x18\x01k\x01", "VALKEY080\xf3\x01k\x01"};
    struct hf_buf room = {0};
    struct hf_rdb_record record;
    struct hf_rdb_file file;

    ck_assert(hf_rdb_file_open(&file, hf_slice_str(files[_i])));
    ck_assert_int_eq(hf_rdb_file_next(&file, &room, &record), HF_RDB_NEWER);
    ck_assert(!hf_rdb_file_open(&file, hf_slice_str("REDIS0080")));
    ck_assert(!hf_rdb_file_open(&file, hf_slice_str("VALKEY012")));
}
END_TEST

START_TEST(test_both_sizes_of_an_entry_of_16383_bytes_are_read)
{
    static const struct {
        const char *size;
        uint32_t n;
        enum hf_rdb_result result, legacy;
    } forms[] = {
        {"\x00\xff\xff", 3, HF_RDB_OK, HF_RDB_OK},
        {"\x7f\xff", 2, HF_RDB_OK, HF_RDB_DAMAGED},
        {"\x7e\xff", 2, HF_RDB_DAMAGED, HF_RDB_DAMAGED},
    };
    uint32_t len = 16378, bytes = 6 + 5 + len + forms[_i].n + 2 + 1;
    struct hf_rdb_content content;
    struct hf_buf set = {0};

    hf_buf_put(&set, (uint8_t[]){20, 0x80, 0, 0, (uint8_t)(bytes >> 8), (uint8_t)bytes}, 6);
    hf_buf_put_u32(&set, bytes);
    hf_buf_put_u16(&set, 2);
    hf_buf_put_u8(&set, 0xf0);
    hf_buf_put_u32(&set, len);
    hf_buf_printf(&set, "%*s", (int)len, "");
    hf_buf_put(&set, forms[_i].size, forms[_i].n);
    hf_buf_put(&set, "\x07\x01\xff", 3);
    ck_assert_int_eq(hf_rdb_read(hf_buf_slice(&set), &legacy, NULL, NULL, &content), forms[_i].legacy);
    ck_assert_int_eq(hf_rdb_read(hf_buf_slice(&set), &limits, NULL, NULL, &content), forms[_i].result);
    ck_assert(forms[_i].result != HF_RDB_OK || content.items == 2);
    hf_buf_free(&set);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rdb");
    TCase *tests = tcase_create("rdb");
    SRunner *runner;
    int failed;

    tcase_add_loop_test(tests, test_every_form_reads_as_what_redis_held, 0, N_DUMPS);
    tcase_add_loop_test(tests, test_damaged_dumps_do_no_harm, 0, N_DUMPS);
    tcase_add_test(tests, test_the_checksum_is_that_of_redis);
    tcase_add_test(tests, test_memory_follows_the_bytes_not_what_they_promise);
    tcase_add_test(tests, test_limits_hold_for_what_is_unpacked);
    tcase_add_test(tests, test_other_kinds_are_named);
    tcase_add_test(tests, test_what_is_written_of_a_stream_reads_the_same);
    tcase_add_test(tests, test_streams_that_contradict_themselves_are_damaged);
    tcase_add_loop_test(tests, test_nothing_in_a_stream_has_the_name_of_another, 0, 3);
    tcase_add_test(tests, test_limits_hold_for_fields_that_entries_share);
    tcase_add_test(tests, test_files_are_walked_past_what_is_not_read);
    tcase_add_test(tests, test_names_that_hashes_share_are_added);
    tcase_add_test(tests, test_a_file_of_valkey_is_read);
    tcase_add_loop_test(tests, test_types_that_redis_and_valkey_assign_differently_are_not_confused, 0, 3);
    tcase_add_loop_test(tests, test_both_sizes_of_an_entry_of_16383_bytes_are_read, 0, 3);
    suite_add_tcase(suite, tests);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
