/* terminal.c: prompts, wrapped text and shell quoting for output that a person reads. See tools.h. */
#include "tool/tools.h"

#include "base/text.h"

#include <string.h>
#include <unistd.h>

bool hf_tool_read_answer(struct hf_buf *line)
{
    struct hf_text_stream in = {.fd = STDIN_FILENO};
    char why[256];
    int taken = hf_text_stream_next(&in, line, why, sizeof why);

    if (taken < 0)
        hf_tool_error("%s", why);
    hf_buf_put_u8(line, 0);
    return taken > 0;
}

bool hf_tool_confirm(const char *question, const char *word)
{
    struct hf_buf line = {0};
    bool is_confirmed;

    if (!isatty(STDIN_FILENO))
        return hf_tool_fail(false, "cannot ask for confirmation without a terminal; use --yes to proceed");
    fprintf(stderr, "%s ", question);
    fflush(stderr);
    is_confirmed = hf_tool_read_answer(&line) && strcmp((const char *)line.data, word) == 0;
    hf_buf_free(&line);
    if (!is_confirmed)
        hf_tool_error("the confirmation does not match; nothing was changed");
    return is_confirmed;
}

void hf_tool_print_word(struct hf_buf *out, const char *word)
{
    if (*word &&
        word[strspn(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%+=:,./_-[]")] == 0) {
        hf_buf_put(out, word, strlen(word));
        return;
    }
    hf_buf_put_u8(out, '\'');
    for (const char *p = word; *p; p++) {
        if (*p == '\'')
            hf_buf_printf(out, "'\\''");
        else
            hf_buf_put_u8(out, (uint8_t)*p);
    }
    hf_buf_put_u8(out, '\'');
}

#define LINE_MAX_CHARS 100

void hf_tool_print_wrapped(FILE *to, const char *text)
{
    size_t column = 0;

    while (*text) {
        size_t n = strcspn(text, " ");

        if (column > 0 && column + 1 + n > LINE_MAX_CHARS) {
            fputc('\n', to);
            column = 0;
        }
        fprintf(to, "%s%.*s", column > 0 ? " " : "", (int)n, text);
        column += n + (column > 0);
        text += n;
        text += strspn(text, " ");
    }
    fputc('\n', to);
}
