/* returned.c: finds the stored scripts that may return an error. Below HF_LEVEL_WHOLE, that undoes their writes, and
 * their authors may rely on it. The search is textual, so it also reports harmless scripts. */
#include "script/call.h"
#include "script/script.h"
#include "store/realms.h"

#include "base/util.h"

#include <stdio.h>

#define LINE_BYTES_MAX 120u

struct search {
    struct hf_notice notice;
    hf_notice_cb *cb;
    void *data;
};

static const uint8_t *find(struct hf_slice text, const char *word)
{
    return memmem(text.ptr, text.len, word, strlen(word));
}

/* An error value comes from one of these. As the argument of error(), it is raised instead. */
static bool may_return_error(struct hf_slice line)
{
    static const char *const sources[] = {"error_reply", "pcall", "err=", "err =", "'err'", "\"err\""};
    const uint8_t *raised = find(line, "error(");

    if (raised != NULL && find(line, "return") == NULL)
        line.len = (size_t)(raised - line.ptr);
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++)
        if (find(line, sources[i]) != NULL)
            return true;
    return false;
}

static void search_code(struct search *s, const char *kind, struct hf_slice name, struct hf_slice code)
{
    for (size_t number = 1; code.len != 0; number++) {
        const uint8_t *end = memchr(code.ptr, '\n', code.len);
        size_t len = end != NULL ? (size_t)(end - code.ptr) + 1 : code.len;
        struct hf_slice line = hf_slice(code.ptr, len - (end != NULL));

        code = hf_slice(code.ptr + len, code.len - len);
        if (!may_return_error(line))
            continue;
        snprintf(s->notice.subject, sizeof s->notice.subject, "%s %.*s, line %zu: %.*s", kind, (int)name.len, name.ptr,
                 number, (int)hf_min_u64(line.len, LINE_BYTES_MAX), line.ptr);
        s->cb(s->data, &s->notice);
        return;
    }
}

static bool search_script(void *data, struct hf_slice sha, struct hf_slice source)
{
    search_code(data, "script", sha, source);
    return true;
}

static bool search_library(void *data, struct hf_slice name, struct hf_slice source)
{
    search_code(data, "library", name, source);
    return true;
}

void hf_script_visit_returning(struct hf_store *store, hf_notice_cb *cb, void *data)
{
    struct search s = {{.advice = "These scripts may return an error, which will keep their writes. Where they must be "
                                  "undone, raise the error: error(redis.error_reply(...)).",
                        .realm = hf_store_entered(store)},
                       cb,
                       data};

    script_visit_writing(store, search_script, &s);
    script_visit_libraries(store, search_library, &s);
}
