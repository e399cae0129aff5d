/* test_kafka.c: the codec of Kafka's protocol, and the message tables of all APIs. */
#include "base/util.h"
#include "kafka/api.h"
#include "kafka/codec.h"
#include "kafka/fetch_session.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#define BYTES(literal) hf_slice(literal, sizeof(literal) - 1)

static struct hf_kafka_arena arena;
static struct hf_buf out;

static void free_memory(void)
{
    hf_kafka_arena_free(&arena);
    hf_buf_free(&out);
}

/* ---- the codec ------------------------------------------------------------------------------------ */

struct part {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int16_t) numbers;
};
HF_KAFKA_SCHEMA(part_schema, struct part,
                HF_KAFKA_FIELD(struct part, name, HF_V_ALL, .nullable = HF_V_FROM(1)),
                HF_KAFKA_LIST(struct part, numbers, HF_V_ALL));

struct whole {
    int32_t epoch;
    HF_KAFKA_ARRAY_OF(struct part) parts;
    struct hf_slice data;
    int8_t extra;
};
HF_KAFKA_SCHEMA(whole_schema, struct whole,
                HF_KAFKA_FIELD(struct whole, epoch, HF_V_FROM(1), .preset = -1),
                HF_KAFKA_ARRAY(struct whole, parts, HF_V_ALL, part_schema, .nullable = HF_V_FROM(1)),
                HF_KAFKA_BYTES(struct whole, data, HF_V_ALL),
                HF_KAFKA_FIELD(struct whole, extra, HF_V_FROM(2), .tag = HF_KAFKA_TAG(3), .preset = 9));

static struct hf_kafka_format format_of(int version)
{
    return (struct hf_kafka_format){(int16_t)version, version >= 2};
}

static struct whole *decode(int version, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);

    return hf_kafka_decode(&whole_schema, format_of(version), &in, &arena);
}

static struct hf_slice encode(int version, const struct whole *w)
{
    out.len = 0;
    hf_kafka_encode(&whole_schema, format_of(version), w, &out);
    return hf_buf_slice(&out);
}

static struct hf_slice sample(int version)
{
    return version == 0   ? BYTES("\0\0\0\1\0\2pq\0\0\0\2\0\1\xff\xfe\0\0\0\3xyz")
           : version == 1 ? BYTES("\0\0\1\2\0\0\0\1\0\2pq\0\0\0\2\0\1\xff\xfe\0\0\0\3xyz")
                          : BYTES("\0\0\1\2\2\3pq\3\0\1\xff\xfe\0\4xyz\1\3\1\5");
}

START_TEST(each_version_has_its_own_fields_and_lengths)
{
    const struct whole *w = decode(_i, sample(_i));

    ck_assert_ptr_nonnull(w);
    ck_assert_int_eq(w->epoch, _i >= 1 ? 258 : -1);
    ck_assert_int_eq(w->extra, _i >= 2 ? 5 : 9);
    ck_assert(w->parts.n == 1 && hf_slice_eq(w->parts.at[0].name, BYTES("pq")) && hf_slice_eq(w->data, BYTES("xyz")));
    ck_assert(w->parts.at[0].numbers.n == 2 && w->parts.at[0].numbers.at[1] == -2);
    ck_assert(hf_slice_eq(encode(_i, w), sample(_i)));
}
END_TEST

START_TEST(a_truncated_message_is_refused)
{
    for (size_t len = 0; len < sample(_i).len; len++)
        ck_assert_ptr_null(decode(_i, hf_slice(sample(_i).ptr, len)));
}
END_TEST

START_TEST(null_differs_from_empty_only_where_the_version_allows_it)
{
    struct whole none = {.extra = 9};

    ck_assert_ptr_null(decode(0, BYTES("\xff\xff\xff\xff\0\0\0\0")));
    ck_assert_ptr_null(decode(1, BYTES("\0\0\0\0\xff\xff\xff\xff\0\0\0\0"))->parts.at);
    ck_assert_ptr_nonnull(decode(1, BYTES("\0\0\0\0\0\0\0\0\0\0\0\0"))->parts.at);
    ck_assert_ptr_null(decode(2, BYTES("\0\0\0\0\2\0\1\0\1\0"))->parts.at[0].name.ptr);
    ck_assert_ptr_nonnull(decode(2, BYTES("\0\0\0\0\2\1\1\0\1\0"))->parts.at[0].name.ptr);
    ck_assert(hf_slice_eq(encode(0, &none), BYTES("\0\0\0\0\0\0\0\0")));
    ck_assert(hf_slice_eq(encode(2, &none), BYTES("\0\0\0\0\0\1\0")));
}
END_TEST

START_TEST(unknown_tags_and_bytes_after_the_message_are_ignored)
{
    const struct whole *w = decode(2, BYTES("\0\0\0\0\1\1\3\1\2ab\3\1\7\x80\1\0rest"));

    ck_assert_ptr_nonnull(w);
    ck_assert_int_eq(w->extra, 7);
    ck_assert_ptr_null(decode(2, BYTES("\0\0\0\0\1\1\1\3\0")));
}
END_TEST

START_TEST(counts_are_checked_before_memory_is_allocated)
{
    ck_assert_ptr_null(decode(0, BYTES("\x7f\xff\xff\xff\0\0\0\0")));
    ck_assert_ptr_null(decode(2, BYTES("\0\0\0\0\xff\xff\xff\xff\x0f\1\0")));
    ck_assert_ptr_null(decode(2, BYTES("\0\0\0\0\x81\x80\x80\x80\x10\1\0")));
    ck_assert_uint_lt(arena.bytes, 2000);
}
END_TEST

START_TEST(the_elements_of_all_arrays_share_one_limit)
{
    struct part part = {.numbers.n = HF_KAFKA_ELEMENTS_MAX - 1};
    struct whole w = {.parts = {&part, 1}};

    part.numbers.at = hf_kafka_arena_alloc(&arena, HF_KAFKA_ELEMENTS_MAX, sizeof(int16_t));
    ck_assert_ptr_nonnull(decode(0, encode(0, &w)));
    part.numbers.n++;
    ck_assert_ptr_null(decode(0, encode(0, &w)));
}
END_TEST

START_TEST(a_long_string_is_truncated_and_long_bytes_are_not)
{
    struct hf_slice text = hf_slice(hf_kafka_arena_alloc(&arena, 70000, 1), 70000);
    struct part part = {.name = text};
    const struct whole *w = decode(_i, encode(_i, &(struct whole){.parts = {&part, 1}, .data = text}));

    ck_assert_ptr_nonnull(w);
    ck_assert(w->parts.at[0].name.len == HF_KAFKA_STRING_BYTES_MAX && w->data.len == text.len);
}
END_TEST

/* ---- the tables ----------------------------------------------------------------------------------- */

static void put_layout(const struct hf_kafka_schema *schema, struct hf_kafka_format format)
{
    for (const struct hf_kafka_field *f = schema->fields; f < schema->fields + schema->n_fields; f++) {
        if (f->tag != 0 || !hf_kafka_is_in(f->versions, format))
            continue;
        if (hf_kafka_is_in(f->nullable, format))
            hf_buf_put_u8(&out, '~');
        if (f->type == HF_KAFKA_TYPE_STRUCT) {
            hf_buf_put_u8(&out, '[');
            put_layout(f->schema, format);
            hf_buf_put_u8(&out, ']');
        } else {
            hf_buf_printf(&out, f->is_array ? "{%c}" : "%c", "?bhiqusy"[f->type]);
        }
    }
}

static unsigned differs(const struct hf_kafka_api *api, struct hf_kafka_format format,
                        const struct hf_kafka_schema *schema, const char *expected)
{
    out.len = 0;
    put_layout(schema, format);
    if (out.len == 0)
        hf_buf_put_u8(&out, '-');
    if (hf_slice_eq(hf_buf_slice(&out), hf_slice_str(expected)))
        return 0;
    fprintf(stderr, "%s %d: the %s is %.*s instead of %s\n", api->name, format.version,
            schema == api->request ? "request" : "response", (int)out.len, (const char *)out.data, expected);
    return 1;
}

static int next_number(char **rest)
{
    return (int)strtol(strtok_r(NULL, " ", rest), NULL, 10);
}

/* Adds the versions of a line to covered[key]. Returns the number of differences. */
static unsigned check_line(char *line, uint32_t *covered)
{
    char *rest;
    const char *name = strtok_r(line, " ", &rest);
    int key = next_number(&rest), first = next_number(&rest), last = next_number(&rest);
    bool is_flexible = next_number(&rest) != 0;
    const char *request = strtok_r(NULL, " ", &rest), *response = strtok_r(NULL, "\n", &rest);
    const struct hf_kafka_api *api = hf_kafka_api_find((int16_t)key);
    unsigned n = 0;

    for (int version = first; api != NULL && version <= last; version++) {
        struct hf_kafka_format format = {(int16_t)version, is_flexible};

        ck_assert_str_eq(api->name, name);
        ck_assert_msg((version >= api->first_flexible) == is_flexible, "%s %d: first_flexible", name, version);
        n += differs(api, format, api->request, request) + differs(api, format, api->response, response);
        covered[key] |= 1u << version;
    }
    return n;
}

START_TEST(every_version_of_every_api_has_the_fields_that_kafka_defines)
{
    FILE *file = fopen(HF_GOLDEN_DIR "/layouts.txt", "r");
    uint32_t covered[HF_KAFKA_KEY_MAX + 1] = {0};
    unsigned n_differences = 0;
    char line[256];

    ck_assert_ptr_nonnull(file);
    while (fgets(line, sizeof line, file) != NULL)
        if (line[0] != '#')
            n_differences += check_line(line, covered);
    fclose(file);
    ck_assert_uint_eq(n_differences, 0);
    for (int16_t key = 0; key <= HF_KAFKA_KEY_MAX; key++) {
        const struct hf_kafka_api *api = hf_kafka_api_find(key);

        ck_assert_msg(api == NULL || covered[key] == HF_V(api->version_min, api->version_max), "versions of %d", key);
    }
}
END_TEST

START_TEST(the_apis_for_tenants_are_listed)
{
    FILE *file = fopen(HF_GOLDEN_DIR "/tenant.txt", "r");
    char line[256], wanted[256];

    ck_assert(file != NULL && fgets(line, sizeof line, file) != NULL && line[0] == '#');
    for (int16_t key = 0; key <= HF_KAFKA_KEY_MAX; key++) {
        const struct hf_kafka_api *api = hf_kafka_api_find(key);

        if (api == NULL)
            continue;
        snprintf(wanted, sizeof wanted, "%s %d %s\n", api->name, key, api->flags & HF_KAFKA_TENANT ? "yes" : "no");
        ck_assert_pstr_eq(fgets(line, sizeof line, file), wanted);
    }
    ck_assert_ptr_null(fgets(line, sizeof line, file));
    fclose(file);
}
END_TEST

START_TEST(session_numbers_wrap)
{
    ck_assert_int_eq(hf_fetch_session_next(0), 1);
    ck_assert_int_eq(hf_fetch_session_next(INT32_MAX - 1), INT32_MAX);
    ck_assert_int_eq(hf_fetch_session_next(INT32_MAX), 1);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("kafka");
    TCase *t = tcase_create("kafka");
    SRunner *r;
    int failed;

    tcase_add_checked_fixture(t, NULL, free_memory);
    tcase_add_loop_test(t, each_version_has_its_own_fields_and_lengths, 0, 3);
    tcase_add_loop_test(t, a_truncated_message_is_refused, 0, 3);
    tcase_add_test(t, null_differs_from_empty_only_where_the_version_allows_it);
    tcase_add_test(t, unknown_tags_and_bytes_after_the_message_are_ignored);
    tcase_add_test(t, counts_are_checked_before_memory_is_allocated);
    tcase_add_test(t, the_elements_of_all_arrays_share_one_limit);
    tcase_add_loop_test(t, a_long_string_is_truncated_and_long_bytes_are_not, 0, 3);
    tcase_add_test(t, every_version_of_every_api_has_the_fields_that_kafka_defines);
    tcase_add_test(t, the_apis_for_tenants_are_listed);
    tcase_add_test(t, session_numbers_wrap);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
