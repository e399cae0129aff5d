/* test_inside.c: every key of every command is checked, both in the arguments of each command in the table and in
 * nested commands. */
#include "suites.h"

#include "acl/acl.h"
#include "command/doc.h"

#include <stdio.h>

#define WORDS_MAX 64

struct line {
    char text[WORDS_MAX][32];
    struct hf_slice at[WORDS_MAX];
    uint32_t n, n_keys;
    uint32_t keys[WORDS_MAX];
    unsigned variant; /* which one of several arguments */
};

static void put(struct line *l, struct hf_slice word)
{
    ck_assert_uint_lt(l->n, WORDS_MAX);
    l->at[l->n] = hf_slice(l->text[l->n], (size_t)snprintf(l->text[l->n], sizeof l->text[0], "%.*s", (int)word.len,
                                                           (const char *)word.ptr));
    l->n++;
}

static void put_argument(struct line *l, const struct hf_doc_node *node)
{
    char key[16];

    if (hf_slice_is(node->type, "key")) {
        snprintf(key, sizeof key, "k%u", l->n_keys);
        l->keys[l->n_keys++] = l->n;
        put(l, hf_slice_str(key));
    } else if (hf_slice_is(node->name, "numkeys")) {
        put(l, hf_slice_str("2")); /* what may be repeated is there twice */
    } else {
        put(l, hf_slice_str("1"));
    }
}

static void put_node(struct line *l, const struct hf_doc *doc, uint8_t at, bool is_once)
{
    const struct hf_doc_node *node = &doc->node[at];
    unsigned n = 0;

    /* "GET a GET b", but "STREAMS a b". */
    if (node->token.len != 0 && !(is_once && hf_slice_is(node->token, "STREAMS")))
        put(l, node->token);
    for (uint8_t child = node->first_child; child != 0; child = doc->node[child].next)
        n++;
    switch (node->kind) {
    case HF_DOC_ARGUMENT:
        put_argument(l, node);
        break;
    case HF_DOC_TOKEN:
        break;
    case HF_DOC_ONEOF:
        n = l->variant % n;
        for (uint8_t child = node->first_child; child != 0; child = doc->node[child].next)
            if (n-- == 0)
                put_node(l, doc, child, false);
        break;
    case HF_DOC_BLOCK:
        for (uint8_t child = node->first_child; child != 0; child = doc->node[child].next)
            put_node(l, doc, child, false);
        break;
    }
    if (node->is_multiple && !is_once)
        put_node(l, doc, at, true);
}

static void check_line(struct line *l)
{
    struct hf_args args = {.at = l->at, .n = l->n};
    struct hf_reply error = {0};
    const struct hf_command *row = hf_command_resolve(&args, &error);
    struct hf_acl_refusal refusal;

    ck_assert_msg(row != NULL, "%s %s", l->text[0], l->text[1]);
    for (uint32_t forbidden = 0; forbidden <= l->n_keys; forbidden++) {
        struct hf_acl_user *u = hf_acl_user_new();
        struct hf_slice words[WORDS_MAX + 1] = {hf_slice_str("+@all")};
        char patterns[WORDS_MAX][40];
        uint32_t n = 1;

        for (uint32_t i = 0; i < l->n_keys; i++) {
            snprintf(patterns[i], sizeof patterns[i], "~%s", l->text[l->keys[i]]);
            if (i != forbidden)
                words[n++] = hf_slice_str(patterns[i]);
        }
        ck_assert(hf_acl_user_change(u, words, n, NULL));
        if (forbidden == l->n_keys) {
            /* HF.WATCH with PREFIX asks for more than the key. */
            ck_assert_msg(row->special == HF_SPECIAL_LISTEN || hf_acl_check(u, row, &args, &refusal) == HF_ACL_ALLOWED,
                          "%s: %.*s", row->name, (int)refusal.object.len, (const char *)refusal.object.ptr);
        } else {
            ck_assert_msg(hf_acl_check(u, row, &args, &refusal) == HF_ACL_KEY, "%s with key %u of %u (%u words)",
                          row->name, forbidden + 1, l->n_keys, l->n);
            ck_assert_msg(hf_slice_eq(refusal.object, l->at[l->keys[forbidden]]), "%s: %.*s in place of %s", row->name,
                          (int)refusal.object.len, (const char *)refusal.object.ptr, l->text[l->keys[forbidden]]);
        }
        hf_acl_user_free(u);
    }
}

START_TEST(test_no_command_hides_a_key)
{
    static struct hf_doc doc;
    unsigned n_checked = 0;

    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);

        if (row->subcommands != NULL || strstr(row->doc.args, ":key") == NULL || row->flags & HF_CMD_WRAPS ||
            strcmp(row->name, "hf.unwatch") == 0) /* who stops listening needs no right */
            continue;
        ck_assert(hf_doc_parse(&doc, row->doc.args));
        for (unsigned variant = 0; variant < 4; variant++) {
            struct line l = {.variant = variant};
            const char *bar = strchr(row->name, '|');

            put(&l, hf_slice(row->name, bar != NULL ? (size_t)(bar - row->name) : strlen(row->name)));
            if (bar != NULL)
                put(&l, hf_slice_str(bar + 1));
            for (uint8_t child = doc.node[0].first_child; child != 0; child = doc.node[child].next)
                put_node(&l, &doc, child, false);
            ck_assert_uint_gt(l.n_keys, 0);
            check_line(&l);
        }
        n_checked++;
    }
    ck_assert_uint_gt(n_checked, 150);
}
END_TEST

/* ---- commands inside others ------------------------------------------------------------------------ */

#define FINE NULL
static const struct {
    const char *words, *command, *refused;
} inside[] = {
    {"+@all ~a", "HF.ONCE 1 1 SET a 1", FINE},
    {"+@all ~a", "HF.ONCE 1 1 ACK 1 SET b 1", "b"},
    {"+@all -set ~a", "HF.ONCE 1 1 SET a 1", "set"},
    {"+@all -hf.once ~a", "HF.ONCE 1 1 SET a 1", "hf.once"},
    {"+@all ~a ~l", "HF.FENCED l 1 SET a 1", FINE},
    {"+@all ~a", "HF.FENCED l 1 SET a 1", "l"},
    {"+@all ~l", "HF.FENCED l 1 SET a 1", "a"},
    {"+@all ~a ~b", "HF.TXN IF 2 EXISTS a VALUE b = x THEN 1 2 GET a ELSE 1 3 SET b 1", FINE},
    {"+@all ~a", "HF.TXN IF 2 EXISTS a VALUE b = x THEN 1 2 GET a", "b"},
    {"+@all ~a %W~b", "HF.TXN IF 2 EXISTS a VALUE b = x THEN 1 2 GET a", "b"},
    {"+@all ~a", "HF.TXN THEN 1 2 GET a ELSE 1 3 SET b 1", "b"},
    {"+@all ~a", "HF.TXN THEN 2 2 GET a 7 HF.FENCED a 1 HF.TXN THEN 0 x 1 2 GET b", FINE}, /* refused by plan */
    {"+@all ~a", "HF.TXN THEN 2 2 GET a 9 HF.FENCED a 1 HF.TXN THEN 1 2 GET b", "b"},
    {"+@all ~a", "HF.READ eventual GET a", FINE},
    {"+@all ~a", "HF.READ bounded 5 GET b", "b"},
    {"+@all ~a", "HF.WATCH a", FINE},
    {"+@all ~a", "HF.WATCH a PREFIX", "a"},
    {"+@all ~a*", "HF.WATCH a PREFIX", FINE},
    {"+@all ~l", "SORT l BY w_* GET #", "w_"},
    {"+@all ~l ~w_*", "SORT l BY w_* GET #", FINE},
    {"+@all ~l ~w_*", "SORT l BY w_* GET h_*->f LIMIT 0 1", "h_"},
    {"+@all ~l", "SORT l BY nosort LIMIT 0 1 STORE d", "d"},
    {"+@all ~l", "SORT_RO l GET h_*", "h_"},
    {"+@all ~a", "_exec 1 a 5 2 GET a 3 SET a 1", FINE},
    {"+@all ~a", "_exec 1 b 5 2 GET a 3 SET a 1", "b"},
    {"+@all ~a", "_exec 0 2 GET a 3 SET b 1", "b"},
    {"-@all +get ~a", "_exec 0 2 GET a 3 SET a 1", "set"},
    {"+@all ~a", "_in 3 SET a 1", FINE},
    {"+@all ~a", "_in 3 SET b 1", "b"},
    {"+@all ~a", "_in 3 _exec 0 3 SET b 1", "b"},
    {"+@all ~a", "_in-read 3 GET b", "b"},
    {"+@all ~a", "_wait h BLPOP b 0", "b"},
    {"+@all ~a", "_wait h _in 3 BLPOP a b 0", "b"},
    {"+@all ~a", "_versions a b", "b"},
    {"+@all %W~a", "_versions a", FINE},
    {"", "_setting a b", FINE},
};

START_TEST(test_commands_inside_others_are_checked)
{
    struct hf_acl_user *u = hf_acl_user_new();
    struct hf_acl_refusal refusal = {0};
    struct hf_reply error = {0};
    struct line rules = {0}, line = {0};
    struct hf_args args = {.at = line.at};
    const struct hf_command *row;

    for (unsigned i = 0; i < 2; i++) {
        for (const char *p = i == 0 ? inside[_i].words : inside[_i].command; *p != '\0'; p += *p == ' ') {
            put(i == 0 ? &rules : &line, hf_slice(p, strcspn(p, " ")));
            p += strcspn(p, " ");
        }
    }
    args.n = line.n;
    ck_assert(hf_acl_user_change(u, rules.at, rules.n, NULL));
    row = hf_command_resolve_internal(&args);
    row = row != NULL ? row : hf_command_resolve(&args, &error);
    ck_assert_ptr_nonnull(row);
    if (hf_acl_check(u, row, &args, &refusal) == HF_ACL_ALLOWED)
        ck_assert_msg(inside[_i].refused == FINE, "%s is allowed with %s", inside[_i].command, inside[_i].words);
    else
        ck_assert_msg(inside[_i].refused != FINE && hf_slice_eq(refusal.object, hf_slice_str(inside[_i].refused)),
                      "%s with %s: %.*s is refused", inside[_i].command, inside[_i].words, (int)refusal.object.len,
                      (const char *)refusal.object.ptr);
    hf_acl_user_free(u);
}
END_TEST

TCase *case_inside(void)
{
    TCase *tc = tcase_create("inside");

    tcase_add_test(tc, test_no_command_hides_a_key);
    tcase_add_loop_test(tc, test_commands_inside_others_are_checked, 0, sizeof inside / sizeof inside[0]);
    return tc;
}
