/* errors.c: prints the tool's errors, and recognizes those of a server. See tools.h. */
#include "tool/tools.h"

#include "base/utf8.h"
#include "command/nest.h"
#include "tool/arguments.h"

#include <holdfast/errors.h>
#include <stdarg.h>
#include <stdlib.h>

static void (*filter)(char *text);
static bool is_drill;

void hf_tool_enter_drill(void)
{
    is_drill = true;
}

const char *hf_tool_drill_prefix(void)
{
    return is_drill ? "drill: " : "";
}

void hf_tool_filter_errors(void (*cb)(char *text))
{
    filter = cb;
}

void hf_tool_error(const char *format, ...)
{
    va_list args;
    char *text;
    int n;

    va_start(args, format);
    n = vasprintf(&text, format, args);
    va_end(args);
    if (n >= 0 && filter)
        filter(text);
    fprintf(stderr, "holdfast: %s%s\n", hf_tool_drill_prefix(), n >= 0 ? text : "out of memory");
    if (n >= 0)
        free(text);
}

void hf_tool_put_printable(struct hf_buf *out, struct hf_slice text)
{
    for (size_t at = 0, n; at < text.len; at += n) {
        uint32_t code;

        n = hf_utf8_decode(hf_slice(text.ptr + at, text.len - at), &code);
        if (n != 0 && !hf_utf8_is_control(code)) {
            hf_buf_put(out, text.ptr + at, n);
        } else {
            hf_buf_printf(out, "\\x%02x", text.ptr[at]);
            n = 1;
        }
    }
}

void hf_tool_printable_error(const char *format, ...)
{
    char text[HF_WHY_BYTES];
    struct hf_buf line = {0};
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    hf_tool_put_printable(&line, hf_slice_str(text));
    hf_tool_error("%.*s", (int)line.len, (const char *)line.data);
    hf_buf_free(&line);
}

bool hf_tool_fail_once(int *exit, int code, const char *format, ...)
{
    char text[HF_WHY_BYTES];
    va_list args;

    if (*exit != HF_TOOL_OK)
        return false;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    hf_tool_printable_error("%s", text);
    *exit = code;
    return false;
}

const char *hf_tool_cause(const redisReply *error)
{
    static const char failed[] = ") failed: ";
    const char *at =
        strncmp(error->str, HF_ERR_ATOMIC_START, strlen(HF_ERR_ATOMIC_START)) == 0 ? strstr(error->str, failed) : NULL;

    return at ? at + strlen(failed) : error->str;
}

long hf_tool_failed_position(const redisReply *error)
{
    return hf_tool_cause(error) == error->str ? -1 : strtol(error->str + strlen(HF_ERR_ATOMIC_START), NULL, 10) - 1;
}

bool hf_tool_is_error(const redisReply *reply, const char *code)
{
    return reply && reply->type == REDIS_REPLY_ERROR && (!code || holdfast_error_is(reply->str, code));
}
