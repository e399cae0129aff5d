/* words.c: the word lists of `holdfast cli`, and the detection of commands that contain a password. See cli.h. */
#include "base/words.h"
#include "base/mem.h"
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

/* Does this word stand behind the first `from`? */
static bool has_word(const struct hf_cli_words *w, uint32_t from, const char *word)
{
    for (uint32_t i = from; i < w->n; i++)
        if (hf_cli_word_is(w, i, word))
            return true;
    return false;
}

bool hf_cli_words_have_secret(const struct hf_cli_words *w)
{
    /* A number before the command repeats it. */
    uint32_t at = w->n > 0 && strspn(w->at[0], "0123456789") == w->len[0];

    if (hf_cli_word_is(w, at, "auth"))
        return true;
    if (hf_cli_word_is(w, at, "hello") || hf_cli_word_is(w, at, "migrate"))
        return has_word(w, at + 1, "auth") || has_word(w, at + 1, "auth2");
    if (hf_cli_word_is(w, at, "acl"))
        return hf_cli_word_is(w, at + 1, "setuser");
    if (!hf_cli_word_is(w, at, "config") || !hf_cli_word_is(w, at + 1, "set"))
        return false;
    for (uint32_t i = at + 2; i < w->n; i += 2) /* requirepass, cluster-requirepass, masterauth, tls-key-file-pass */
        if (strcasestr(w->at[i], "pass") || strcasestr(w->at[i], "auth"))
            return true;
    return false;
}
