/* returned.c: HF.UPGRADE SCRIPTS, which finds the stored scripts that may return an error. Below HF_LEVEL_WHOLE, that
 * undoes their writes, and their authors may rely on it. The search is textual, so it also reports harmless scripts. */
#include "command/args.h"
#include "command/realm.h"
#include "script/call.h"
#include "script/script.h"
#include "store/realms.h"

#include "base/util.h"

#define STEP_REALMS    1024u
#define STEP_BYTES     (4u << 20)
#define LINE_BYTES_MAX 120u

struct search {
    struct hf_buf tenant;
    struct hf_reply found;
    uint32_t n;
    uint64_t bytes;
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
    s->bytes += code.len;
    for (int64_t number = 1; code.len != 0; number++) {
        const uint8_t *end = memchr(code.ptr, '\n', code.len);
        size_t len = end != NULL ? (size_t)(end - code.ptr) + 1 : code.len;
        struct hf_slice line = hf_slice(code.ptr, len - (end != NULL));

        code = hf_slice(code.ptr + len, code.len - len);
        if (!may_return_error(line))
            continue;
        s->n++;
        hf_reply_array(&s->found, 5);
        hf_reply_bulk(&s->found, hf_buf_slice(&s->tenant));
        hf_reply_bulk_str(&s->found, kind);
        hf_reply_bulk(&s->found, name);
        hf_reply_int(&s->found, number);
        hf_reply_bulk(&s->found, hf_slice(line.ptr, hf_min_u64(line.len, LINE_BYTES_MAX)));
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

static void search_realm(struct search *s, struct hf_store *store, uint64_t realm)
{
    struct hf_realm_note note = {0};
    uint64_t before;

    if (realm != 0 &&
        (hf_store_realm_size(store, realm).script_bytes == 0 || hf_realm_note(store, realm, &note) == HF_REALM_DEAD))
        return;
    s->tenant.len = 0;
    hf_buf_put(&s->tenant, note.tenant.ptr, note.tenant.len);
    before = hf_store_enter(store, realm);
    script_visit_writing(store, search_script, s);
    script_visit_libraries(store, search_library, s);
    (void)hf_store_enter(store, before);
}

void hf_script_read_returning(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct search s = {0};
    uint32_t n_realms = 0;
    int64_t cursor;
    uint64_t realm;

    if (!hf_arg_int64(args, 2, &cursor) || cursor < 0) {
        hf_reply_error(out, "ERR invalid cursor");
        return;
    }
    realm = (uint64_t)cursor;
    do {
        search_realm(&s, cx->store, realm);
        realm = hf_store_realm_next(cx->store, HF_REALMS_ALL, realm);
    } while (realm != 0 && ++n_realms < STEP_REALMS && s.bytes < STEP_BYTES);
    hf_reply_array(out, 2);
    hf_reply_int(out, (int64_t)realm);
    hf_reply_array(out, s.n);
    hf_reply_move(out, &s.found);
    hf_buf_free(&s.tenant);
}
