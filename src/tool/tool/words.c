/* words.c: the word lists of `holdfast cli`, and whether a line has a secret one. See cli.h. */
#include "base/words.h"
#include "base/mem.h"
#include "command/secret.h"
#include "tool/cli.h"

#include <string.h>
#include <strings.h>

void hf_cli_words_free(struct hf_cli_words *w)
{
    for (uint32_t i = 0; i < w->n; i++)
        hf_free(w->at[i]);
    hf_free(w->at);
    hf_free(w->len);
    *w = (struct hf_cli_words){0};
}

void hf_cli_words_add(struct hf_cli_words *w, const void *text, size_t n)
{
    if (w->n == w->cap) {
        w->cap = w->cap ? w->cap * 2 : 8;
        w->at = hf_realloc(w->at, w->cap * sizeof *w->at);
        w->len = hf_realloc(w->len, w->cap * sizeof *w->len);
    }
    w->at[w->n] = hf_malloc(n + 1);
    if (n)
        memcpy(w->at[w->n], text, n);
    w->at[w->n][n] = 0;
    w->len[w->n++] = n;
}

bool hf_cli_words_split(struct hf_cli_words *out, struct hf_slice line)
{
    struct hf_buf word = {0};
    enum hf_word found;

    for (; (found = hf_words_next(&line, &word)) == HF_WORD_FOUND; word.len = 0)
        hf_cli_words_add(out, word.data, word.len);
    hf_buf_free(&word);
    return found == HF_WORD_NONE;
}

bool hf_cli_word_is(const struct hf_cli_words *w, uint32_t i, const char *word)
{
    return i < w->n && w->len[i] == strlen(word) && strcasecmp(w->at[i], word) == 0;
}

bool hf_cli_line_has_secret(struct hf_slice line)
{
    struct hf_cli_words w = {0};
    struct hf_slice *words;
    uint32_t at;
    bool has_secret;

    /* The whole line stands for the word that has an unclosed quote. */
    if (!hf_cli_words_split(&w, line))
        hf_cli_words_add(&w, line.ptr, line.len);
    words = hf_calloc((size_t)w.n + 1, sizeof *words);
    for (uint32_t i = 0; i < w.n; i++)
        words[i] = hf_slice(w.at[i], w.len[i]);
    at = w.n > 0 && strspn(w.at[0], "0123456789") == w.len[0]; /* a number before the command repeats it */
    has_secret = hf_command_first_secret(&(struct hf_args){words + at, w.n - at}) < w.n - at;
    hf_free(words);
    hf_cli_words_free(&w);
    return has_secret;
}
