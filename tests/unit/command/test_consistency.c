/* test_consistency.c: the information on read levels that command rows give to the Redis front and to dispatch.
 * Client-visible behaviour is in tests/golden/command/consistency.txt. */
#include "local/local.h"
#include "suites.h"

#include "command/client.h"
#include "harness.h"

static int unwrap(const char *const *words, uint32_t n, enum hf_read_level *level, uint64_t *bound_ms,
                  const char **inner, uint32_t *skip)
{
    struct hf_slice at[16];
    const struct hf_command *row = NULL;
    struct hf_reply err = {0};
    int rc;

    for (uint32_t i = 0; i < n; i++)
        at[i] = hf_slice_str(words[i]);
    rc = hf_command_unwrap_read(&(struct hf_args){at, n}, level, bound_ms, &row, skip, &err);
    ck_assert((rc != 0) == (err.buf.len != 0));
    ck_assert_int_eq(hf_reply_first_tag(hf_buf_slice(&err.buf)), rc != 0 ? HF_REPLY_ERROR : 0);
    *inner = row != NULL ? row->name : NULL;
    hf_reply_free(&err);
    return rc;
}

#define UNWRAP(...)                                                                                                    \
    unwrap((const char *const[]){__VA_ARGS__}, sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *), &level,    \
           &bound_ms, &inner, &skip)

START_TEST(test_unwrap_tells_level_bound_and_command)
{
    enum hf_read_level level = HF_READ_LINEARIZABLE;
    uint64_t bound_ms = 1;
    const char *inner;
    uint32_t skip;

    hf_commands_init();
    ck_assert_int_eq(UNWRAP("HF.READ", "session", "GET", "k"), 0);
    ck_assert_int_eq(level, HF_READ_SESSION);
    ck_assert_uint_eq(bound_ms, 0);
    ck_assert_uint_eq(skip, 2);
    ck_assert_str_eq(inner, "get");
    ck_assert_int_eq(UNWRAP("hf.read", "Bounded", "250", "OBJECT", "ENCODING", "k"), 0);
    ck_assert_int_eq(level, HF_READ_BOUNDED);
    ck_assert_uint_eq(bound_ms, 250);
    ck_assert_uint_eq(skip, 3);
    ck_assert_str_eq(inner, "object|encoding");
    ck_assert_int_eq(UNWRAP("HF.READ", "EVENTUAL", "DBSIZE"), 0);
    ck_assert_int_eq(level, HF_READ_EVENTUAL);
    ck_assert_uint_eq(bound_ms, 0);
    ck_assert_int_eq(UNWRAP("HF.READ", "linearizable", "DBSIZE"), 0);
    ck_assert_int_eq(level, HF_READ_LINEARIZABLE);
    ck_assert_int_ne(UNWRAP("HF.READ", "session"), 0);
    ck_assert_int_ne(UNWRAP("HF.READ", "session", "INFO"), 0);
    ck_assert_int_ne(UNWRAP("HF.READ", "session", "SET", "k", "v"), 0);
    ck_assert_int_ne(UNWRAP("HF.READ", "session", "HF.READ", "session", "GET", "k"), 0);
    ck_assert_int_ne(UNWRAP("HF.READ", "session", "_versions", "k"), 0);
}
END_TEST

/* Every read of the keys has a level, and nothing else has. */
START_TEST(test_unwrap_takes_every_read_and_nothing_else)
{
    hf_commands_init();
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);
        const char *bar = strchr(row->name, '|');
        struct hf_slice at[16] = {hf_slice_str("HF.READ"), hf_slice_str("eventual")};
        struct hf_args args = {at, 2 + (uint32_t)(row->arity < 0 ? -row->arity : row->arity)}, words;
        const struct hf_command *inner;
        enum hf_read_level level;
        uint64_t bound_ms;
        uint32_t skip;
        struct hf_reply err = {0};
        bool is_read = row->read != NULL && row->seems_to_read == NULL &&
                       !(row->flags & (HF_CMD_NOGATE | HF_CMD_MAY_READ)) && row->special != HF_SPECIAL_LISTEN;

        if (row->subcommands != NULL)
            continue;
        ck_assert_uint_le(args.n, sizeof at / sizeof *at);
        for (uint32_t i = 2; i < args.n; i++)
            at[i] = hf_slice_str("1");
        words = (struct hf_args){at + 2, args.n - 2};
        is_read = is_read && (row->only_reads == NULL || row->only_reads(&words));
        at[2] = hf_slice(row->name, bar != NULL ? (size_t)(bar - row->name) : strlen(row->name));
        if (bar != NULL)
            at[3] = hf_slice_str(bar + 1);
        ck_assert_msg((hf_command_unwrap_read(&args, &level, &bound_ms, &inner, &skip, &err) == 0) == is_read, "%s",
                      row->name);
        ck_assert_msg(!is_read || inner->id == row->id, "%s", row->name);
        hf_reply_free(&err);
    }
}
END_TEST

static void run(struct harness *h, const char *line)
{
    struct hf_buf text = {0};

    harness_run_line(h, line, &text);
    ck_assert_msg(strncmp((char *)text.data, "(error)", 7) != 0, "%s: %s", line, (char *)text.data);
    hf_buf_free(&text);
}

START_TEST(test_level_belongs_to_the_connection)
{
    struct harness h;
    struct hf_client *c = &h.clients[0];

    harness_open(&h);
    ck_assert_int_eq(c->read_level, HF_READ_LINEARIZABLE);
    run(&h, "HF.CONSISTENCY bounded 70");
    ck_assert_int_eq(c->read_level, HF_READ_BOUNDED);
    ck_assert_uint_eq(c->bound_ms, 70);
    ck_assert_int_eq(h.clients[1].read_level, HF_READ_LINEARIZABLE);
    run(&h, "HF.READ session DBSIZE");
    ck_assert_int_eq(c->read_level, HF_READ_BOUNDED);
    run(&h, "READONLY");
    ck_assert_int_eq(c->read_level, HF_READ_SESSION);
    ck_assert_uint_eq(c->bound_ms, 0);
    run(&h, "HF.CONSISTENCY eventual");
    run(&h, "READWRITE");
    ck_assert_int_eq(c->read_level, HF_READ_LINEARIZABLE);
    harness_close(&h);
}
END_TEST

/* HELLO changes the protocol and nothing of this; RESET brings back the beginning. */
START_TEST(test_reset_forgets_level_and_tokens_and_hello_does_not)
{
    struct harness h;
    struct hf_client *c = &h.clients[0];

    harness_open(&h);
    run(&h, "HELLO 3");
    run(&h, "HF.CONSISTENCY bounded 70");
    run(&h, "HF.TOKEN ON");
    ck_assert(c->wants_tokens);
    run(&h, "HELLO 2");
    run(&h, "HELLO 3");
    ck_assert(c->wants_tokens);
    ck_assert_int_eq(c->read_level, HF_READ_BOUNDED);
    ck_assert_uint_eq(c->bound_ms, 70);
    run(&h, "RESET");
    ck_assert(!c->wants_tokens);
    ck_assert_int_eq(c->read_level, HF_READ_LINEARIZABLE);
    ck_assert_uint_eq(c->bound_ms, 0);
    harness_close(&h);
}
END_TEST

START_TEST(test_token_is_the_one_that_net_knows)
{
    struct harness h;

    harness_open(&h);
    h.clients[0].token = 1042;
    expect(&h, "HF.TOKEN", "(integer) 1042");
    /* only once the answers before are out, or it would be one that they do not reflect yet */
    ck_assert(hf_command_find(hf_slice_str("hf.token"))->flags & HF_CMD_FRAMING);
    harness_close(&h);
}
END_TEST

Suite *suite_consistency(void)
{
    Suite *s = suite_create("consistency");
    TCase *tc = tcase_create("consistency");

    tcase_add_test(tc, test_unwrap_tells_level_bound_and_command);
    tcase_add_test(tc, test_unwrap_takes_every_read_and_nothing_else);
    tcase_add_test(tc, test_level_belongs_to_the_connection);
    tcase_add_test(tc, test_reset_forgets_level_and_tokens_and_hello_does_not);
    tcase_add_test(tc, test_token_is_the_one_that_net_knows);
    suite_add_tcase(s, tc);
    return s;
}
