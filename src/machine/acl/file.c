/* file.c: parses ACL files in the Redis format: one line "user NAME RULE..." per user. Comments are allowed. */
#include "acl/internal.h"

#include "base/mem.h"
#include "base/text.h"
#include "store/users.h"

#include <stdlib.h>

struct entry {
    struct hf_slice name; /* in the file */
    struct hf_buf text;
    uint32_t line;
};

struct file {
    struct entry *at;
    uint32_t n, cap;
    struct hf_slice *words; /* of a line */
    uint32_t words_cap;
};

static bool refuse(struct hf_buf *error, uint32_t line, const char *problem, struct hf_slice about)
{
    hf_buf_printf(error, "line %u: %s", line, problem);
    if (about.len != 0)
        hf_buf_printf(error, " '%.*s'", (int)(about.len < 128 ? about.len : 128), (const char *)about.ptr);
    return false;
}

static uint32_t split(struct file *f, struct hf_slice line)
{
    struct hf_slice word;
    uint32_t n = 0;

    while (acl_next_word(&line, &word)) {
        if (n == f->words_cap) {
            f->words_cap = f->words_cap ? 2 * f->words_cap : 16;
            f->words = hf_realloc(f->words, f->words_cap * sizeof f->words[0]);
        }
        f->words[n++] = word;
    }
    return n;
}

static bool read_line(struct file *f, struct hf_slice text, uint32_t line, struct hf_buf *error)
{
    uint32_t n = split(f, text);
    struct hf_buf problem = {0};
    struct hf_acl_user *u;
    struct entry *e;
    bool is_right;

    if (n == 0 || f->words[0].ptr[0] == '#')
        return true;
    if (n < 2 || !hf_slice_eq(f->words[0], hf_slice_str("user")))
        return refuse(error, line, "it does not begin with 'user' and a name", hf_slice(NULL, 0));
    if (f->words[1].len > HF_ACL_NAME_MAX)
        return refuse(error, line, "this name is too long:", f->words[1]);
    u = hf_acl_user_new();
    is_right = hf_acl_user_change(u, f->words + 2, n - 2, &problem);
    if (is_right) {
        if (f->n == f->cap) {
            f->cap = f->cap ? 2 * f->cap : 16;
            f->at = hf_realloc(f->at, f->cap * sizeof f->at[0]);
        }
        e = &f->at[f->n++];
        *e = (struct entry){.name = f->words[1], .line = line};
        hf_acl_user_describe(u, &e->text);
    } else {
        hf_buf_printf(error, "line %u: ", line);
        hf_buf_put(error, problem.data, problem.len);
    }
    hf_buf_free(&problem);
    hf_acl_user_free(u);
    return is_right;
}

static int compare(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = hf_slice_cmp(x->name, y->name);

    return order != 0 ? order : (x->line > y->line) - (x->line < y->line);
}

static bool put_all(struct file *f, struct hf_buf *users, struct hf_buf *error)
{
    if (f->n > HF_MANY_USERS_MAX + 1) { /* ACL SAVE also writes a `default` that is not stored */
        hf_buf_printf(error, "line %u: the limit is %u users", f->at[HF_MANY_USERS_MAX].line, HF_MANY_USERS_MAX);
        return false;
    }
    if (f->n != 0)
        qsort(f->at, f->n, sizeof f->at[0], compare);
    for (uint32_t i = 0; i < f->n; i++) {
        if (i != 0 && hf_slice_eq(f->at[i].name, f->at[i - 1].name)) {
            (void)refuse(error, f->at[i].line, "Duplicate user", f->at[i].name);
            hf_buf_printf(error, " found");
            return false;
        }
        hf_buf_put_slice(users, f->at[i].name);
        hf_buf_put_slice(users, hf_buf_slice(&f->at[i].text));
        if (users->len > HF_MANY_USERS_BYTES_MAX)
            return refuse(error, f->at[i].line, "the total length of all rules exceeds the limit", hf_slice(NULL, 0));
    }
    return true;
}

bool hf_acl_file_read(struct hf_slice text, struct hf_buf *users, struct hf_buf *error)
{
    struct file f = {0};
    struct hf_buf decoded = {0};
    char why[128];
    /* ACL SAVE writes names and patterns as they are. */
    bool is_right = hf_text_decode(text, true, &decoded, why, sizeof why) == 0;
    struct hf_text_cursor lines = {.rest = (char *)decoded.data};
    const char *line;

    if (!is_right)
        hf_buf_printf(error, "%s", why);
    while (is_right && (line = hf_text_next_line(&lines)) != NULL)
        is_right = read_line(&f, hf_slice_str(line), lines.number, error);
    is_right = is_right && put_all(&f, users, error);
    for (uint32_t i = 0; i < f.n; i++)
        hf_buf_free(&f.at[i].text);
    hf_free(f.at);
    hf_free(f.words);
    hf_buf_free(&decoded);
    return is_right;
}

struct hf_acl_user *hf_acl_default_among(struct hf_slice users)
{
    struct hf_reader in = hf_reader(users);

    while (hf_reader_left(&in) != 0 && !in.failed) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in);

        if (hf_slice_eq(name, hf_slice_str("default")))
            return hf_acl_user_parse(text);
    }
    return hf_acl_user_default();
}
