/* file.c: parses the file given with --config. A line is `SETTING VALUE`, split into words as in redis.conf
 * (base/words.h). A line that starts with # is a comment.
 *
 * The line `quoting redis` has no effect. The package and `holdfast setup` have written it into configurations. */
#include "base/mem.h"
#include "base/text.h"
#include "base/words.h"
#include "config/lines.h"
#include "config/table.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX  (4u << 20)
#define LAST_LINE_BYTES 40u /* of a report: how many lines it leaves out */
#define BLANKS          " \t\r\n"

/* ---- lines -------------------------------------------------------------------------------------------- */

struct reading {
    struct hf_config *config;
    const char *path;
    unsigned line;
    unsigned n_user_lines;  /* of config->users */
    hf_config_visit *visit; /* if set, it receives the lines instead of `config` */
    void *data;
};

bool hf_config_visit_value(const char *name, const char *value, hf_config_visit *visit, void *data, char *err,
                           size_t err_size)
{
    int64_t unit;
    const struct hf_setting *s = hf_setting_find_any(name, strlen(name), &unit);
    struct hf_default_text converted;
    struct hf_buf text = {0};
    uint64_t number;

    if (!s)
        snprintf(err, err_size, "unknown setting '%.60s'", name);
    if (!s || !(s->type == TOPIC ? hf_setting_convert(s, unit, value, &converted, err, err_size)
                                 : hf_setting_check(s, value, &number, err, err_size)))
        return false;
    name = unit != 1 ? name : s->name; /* a line keeps its unit, which determines its precedence */
    hf_setting_quote(value, &text);
    hf_buf_put_u8(&text, 0);
    const char *quote = s->type == SECRET && *text.data != '"' ? "\"" : "";
    char *line = hf_asprintf("%s %s%s%s", name, quote, (const char *)text.data, quote);

    visit(data, &(struct hf_config_line){.name = name,
                                         .value = value,
                                         .text = line,
                                         .is_listen = s->type == LISTEN,
                                         .is_address = s->type == LISTEN || s->type == ADDRESS,
                                         .is_secret = hf_setting_is_secret(s, hf_slice_str(value)),
                                         .is_additive = s->type == LIMITS,
                                         .is_replicated = s->scope == REPLICATED});
    hf_free(line);
    hf_buf_free(&text);
    return true;
}

static void visit_line(const struct reading *r, const char *name, const char *text)
{
    if (r->visit)
        r->visit(r->data, &(struct hf_config_line){.name = name, .value = "", .text = text, .is_additive = true});
}

/* `rest` must be the end of a C string. */
static bool has_more(struct hf_slice rest)
{
    return strspn((const char *)rest.ptr, BLANKS) < rest.len;
}

/* All words behind the name, as the value: one, or several with blanks between for a setting that takes a list. */
static bool read_value(const struct hf_setting *s, const char *text, struct hf_buf *value, char *err, size_t err_size)
{
    struct hf_slice rest = hf_slice_str(text);
    enum hf_word word = hf_words_next(&rest, value);

    while (word == HF_WORD_FOUND && s->type == LIMITS && has_more(rest)) {
        hf_buf_put_u8(value, ' ');
        word = hf_words_next(&rest, value);
    }
    if (word == HF_WORD_NONE)
        snprintf(err, err_size, "%s has no value: write %s \"\" for an empty one", s->name, s->name);
    else if (word == HF_WORD_UNCLOSED)
        snprintf(err, err_size, "%s: a closing quote is missing", s->name);
    else if (word == HF_WORD_GLUED)
        snprintf(err, err_size, "%s: a space is required after the closing quote", s->name);
    else if (has_more(rest))
        snprintf(
            err, err_size,
            "%s: text follows the %s: a comment needs a line of its own, and a value with spaces needs double quotes",
            s->name, *text == '"' || *text == '\'' ? "closing quote" : "value");
    else if (value->len > 0 && memchr(value->data, 0, value->len))
        snprintf(err, err_size, "%s: the value contains a zero byte", s->name);
    else {
        hf_buf_put_u8(value, 0);
        return true;
    }
    return false;
}

static bool load_value(struct reading *r, const char *name, const char *text, char *err, size_t err_size)
{
    int64_t unit;
    const struct hf_setting *s = hf_setting_find_any(name, strlen(name), &unit);
    struct hf_buf value = {0};
    bool ok = read_value(s, text, &value, err, err_size);
    char origin[PATH_MAX + 16];

    if (ok && r->visit && s->scope != REPLICATED) {
        ok = hf_config_visit_value(name, (const char *)value.data, r->visit, r->data, err, err_size);
    } else if (ok) {
        snprintf(origin, sizeof origin, "%s:%u", r->path, r->line);
        ok = hf_setting_give(r->config, s, unit, (const char *)value.data, origin, err, err_size);
    }
    hf_buf_free(&value);
    return ok;
}

/* As the lines of an ACL file, which has no quotes: a password with a blank would become another one. */
static bool load_user(struct reading *r, struct hf_slice text, char *err, size_t err_size)
{
    struct hf_buf *out = &r->config->users;
    enum hf_word word;

    for (; r->n_user_lines + 1 < r->line; r->n_user_lines++)
        hf_buf_put_u8(out, '\n');
    hf_buf_printf(out, "user");
    do {
        size_t from = out->len + 1;

        hf_buf_put_u8(out, ' ');
        word = hf_words_next(&text, out);
        for (size_t i = from; word == HF_WORD_FOUND && i < out->len && out->data[from] != '('; i++) {
            if (isspace(out->data[i]) || out->data[i] == 0) {
                snprintf(err, err_size,
                         "user: a name or a rule cannot contain spaces: specify such a password as # followed by its "
                         "SHA-256");
                return false;
            }
        }
    } while (word == HF_WORD_FOUND);
    hf_buf_put_u8(out, '\n');
    r->n_user_lines++;
    if (word != HF_WORD_NONE)
        snprintf(err, err_size, "user: a closing quote is missing, or is not followed by a space");
    return word == HF_WORD_NONE;
}

static bool load_quoting(const char *text, char *err, size_t err_size)
{
    if (strcmp(text, "redis") != 0) {
        snprintf(err, err_size, "quoting must be redis");
        return false;
    }
    return true;
}

/* Without its line end. */
static bool load_line(struct reading *r, const char *line, char *err, size_t err_size)
{
    struct hf_buf name = {0};
    struct hf_slice text = hf_slice_str(line);
    const char *rest, *word;
    int64_t unit;
    size_t n;
    bool ok = false;

    if (*line == '#') {
        visit_line(r, NULL, line);
        return true;
    }
    if (hf_words_next(&text, &name) != HF_WORD_FOUND)
        name.len = 0;
    hf_buf_put_u8(&name, 0);
    word = (const char *)name.data;
    rest = (const char *)text.ptr + strspn((const char *)text.ptr, BLANKS);
    n = strspn(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-.");
    if (!hf_default_find(hf_slice(word, n), &unit))
        n = strcspn(word, ".") < n ? strcspn(word, ".") : n;
    if (hf_setting_find_any(word, strlen(word), &unit))
        ok = load_value(r, word, rest, err, err_size);
    else if (strcasecmp(word, "user") == 0)
        ok = load_user(r, hf_slice_str(rest), err, err_size);
    else if (strcasecmp(word, "quoting") == 0)
        ok = load_quoting(rest, err, err_size);
    else if (word[n] && hf_setting_find_any(word, n, &unit)) /* what follows may be a password */
        snprintf(err, err_size, "%.*s must be followed by a space and its value, not by '=' or another separator",
                 (int)n, word);
    else if (word[n] & 0x80)
        snprintf(err, err_size, "unknown setting '%.*s...', which contains a non-ASCII character",
                 (int)(n < 60 ? n : 60), word);
    else if (hf_redis_advice(word) != NULL)
        snprintf(err, err_size, "unknown setting '%.60s': %s", word, hf_redis_advice(word));
    else
        snprintf(err, err_size, "unknown setting '%.60s'", word);
    if (ok && strcasecmp(word, "user") == 0)
        visit_line(r, "user", line);
    hf_buf_free(&name);
    return ok;
}

/* ---- the file ----------------------------------------------------------------------------------------- */

/* All wrong lines are reported at once: a redis.conf has dozens. The first is always there, if need be cut off. */
static bool load_lines(struct reading *r, struct hf_text_cursor lines, char *err, size_t err_size)
{
    struct hf_buf report = {0};
    unsigned n_left_out = 0;
    const char *line;
    char why[768];
    bool ok = true;

    while ((line = hf_text_next_line(&lines)) != NULL) {
        size_t before = report.len;

        r->line = lines.number;
        if (load_line(r, line, why, sizeof why))
            continue;
        hf_buf_printf(&report, "%s%s:%u: %s", ok ? "" : "\n", r->path, r->line, why);
        if (!ok && (n_left_out != 0 || report.len + LAST_LINE_BYTES > err_size)) {
            report.len = before;
            n_left_out++;
        }
        ok = false;
    }
    if (n_left_out != 0)
        hf_buf_printf(&report, "\nfurther invalid lines: %u", n_left_out);
    if (!ok)
        snprintf(err, err_size, "%.*s", (int)report.len, (const char *)report.data);
    hf_buf_free(&report);
    return ok;
}

bool hf_config_visit_text(char *text, const char *path, hf_config_visit *visit, void *data, char *err, size_t err_size)
{
    struct hf_config scratch = {0};
    struct reading r = {.config = &scratch, .path = path, .visit = visit, .data = data};
    bool ok = load_lines(&r, (struct hf_text_cursor){.rest = text}, err, err_size);

    hf_buf_free(&scratch.users);
    return ok;
}

bool hf_config_load_file(struct hf_config *c, const char *path, char *err, size_t err_size)
{
    struct reading r = {.config = c, .path = path};
    char why[128], full[PATH_MAX];
    struct hf_buf text = {0};
    bool ok = hf_text_read(path, FILE_BYTES_MAX, &text, why, sizeof why) == 0;

    if (ok)
        ok = load_lines(&r, (struct hf_text_cursor){.rest = (char *)text.data}, err, err_size);
    else
        snprintf(err, err_size, "cannot read the configuration file %s: %s", path, why);
    hf_buf_free(&text);
    hf_free(c->config_file);
    c->config_file = hf_strdup(realpath(path, full) ? full : path);
    return ok;
}
