/* words.c: a line taken apart into words, with the quotes of redis-cli. See cli.h. */
#include "base/mem.h"
#include "tool/cli.h"

#include <ctype.h>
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

static int hex_value(uint8_t c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (uint8_t)tolower(c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* What stands behind a backslash inside double quotes; moves *p past it. p < end. */
static uint8_t unescape(const uint8_t **p, const uint8_t *end)
{
    static const char letters[] = "nrtba", meanings[] = "\n\r\t\b\a";
    const uint8_t *s = *p;
    const char *found;

    if (end - s >= 3 && s[0] == 'x' && hex_value(s[1]) >= 0 && hex_value(s[2]) >= 0) {
        *p += 3;
        return (uint8_t)(hex_value(s[1]) * 16 + hex_value(s[2]));
    }
    *p += 1;
    found = s[0] ? strchr(letters, s[0]) : NULL;
    return found ? (uint8_t)meanings[found - letters] : s[0];
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* Appends what stands between quotes; *p is behind the opening one. False: no quote closes it, or text follows. */
static bool take_quoted(struct hf_buf *word, const uint8_t **p, const uint8_t *end, uint8_t quote)
{
    const uint8_t *s = *p;

    while (s < end && *s != quote) {
        if (*s == '\\' && end - s >= 2 && (quote == '"' || s[1] == '\'')) {
            s++;
            hf_buf_put_u8(word, quote == '"' ? unescape(&s, end) : *s++);
        } else {
            hf_buf_put_u8(word, *s++);
        }
    }
    if (s == end)
        return false;
    *p = ++s;
    return s == end || is_blank(*s);
}

bool hf_cli_words_split(struct hf_cli_words *out, struct hf_slice line)
{
    const uint8_t *p = line.ptr, *end = p ? p + line.len : p;
    struct hf_buf word = {0};
    bool ok = true;

    while (ok) {
        while (p < end && is_blank(*p))
            p++;
        if (p == end)
            break;
        word.len = 0;
        while (ok && p < end && !is_blank(*p)) {
            uint8_t c = *p++;

            if (c == '"' || c == '\'')
                ok = take_quoted(&word, &p, end, c);
            else
                hf_buf_put_u8(&word, c);
        }
        if (ok)
            hf_cli_words_add(out, word.data, word.len);
    }
    hf_buf_free(&word);
    return ok;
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
