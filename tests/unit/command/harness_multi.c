/* harness_multi.c: a simplified version of the Redis front's connection commands, without its limits: the MULTI queue,
 * WATCH versions and HF.READ. */
#include "harness.h"

#include "local/client.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/hidden.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>

void harness_push(struct harness_words *w, struct hf_slice word)
{
    if ((w->n & (w->n - 1)) == 0) /* 0 and each power of two */
        w->at = hf_realloc(w->at, (w->n == 0 ? 1 : 2 * (size_t)w->n) * sizeof(w->at[0]));
    w->at[w->n++] = hf_slice(hf_memdup(word.ptr, word.len), word.len);
}

void harness_split(struct harness_words *w, const char *line)
{
    while (*line != '\0') {
        size_t n = strcspn(line, " ");

        harness_push(w, hf_slice(line, n));
        line += n + (line[n] == ' ');
    }
}

static void push_number(struct harness_words *w, uint64_t v)
{
    char text[24];

    harness_push(w, hf_slice(text, (size_t)snprintf(text, sizeof(text), "%" PRIu64, v)));
}

void harness_clear(struct harness_words *w)
{
    for (uint32_t i = 0; i < w->n; i++)
        hf_free((void *)(uintptr_t)w->at[i].ptr);
    hf_free(w->at);
    *w = (struct harness_words){0};
}

void harness_multi_free(struct harness *h)
{
    harness_clear(&h->queued);
    harness_clear(&h->watched);
    h->is_in_multi = h->is_dirty = false;
    h->n_watched = 0;
}

static void watch(struct harness *h, const struct hf_args *args, struct hf_reply *out)
{
    struct harness_words words = {0};
    struct hf_reader in;

    harness_push(&words, hf_slice_str(HF_COMMAND_VERSIONS));
    for (uint32_t i = 1; i < args->n; i++)
        harness_push(&words, args->at[i]);
    in = hf_reader(harness_run(h, &(struct hf_args){words.at, words.n}));
    ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_ARRAY);
    ck_assert_uint_eq(hf_read_u32(&in), words.n - 1);
    for (uint32_t i = 1; i < words.n; i++) {
        ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_INT);
        harness_push(&h->watched, words.at[i]);
        push_number(&h->watched, hf_read_u64(&in));
        h->n_watched++;
    }
    ck_assert(hf_reader_done(&in));
    harness_clear(&words);
    out->buf.len = 0;
    hf_reply_ok(out);
}

static void exec(struct harness *h)
{
    struct harness_words words = {0};

    harness_push(&words, hf_slice_str(HF_COMMAND_EXEC));
    push_number(&words, h->n_watched);
    for (uint32_t i = 0; i < h->watched.n; i++)
        harness_push(&words, h->watched.at[i]);
    for (uint32_t i = 0; i < h->queued.n; i++)
        harness_push(&words, h->queued.at[i]);
    harness_multi_free(h);
    (void)harness_run(h, &(struct hf_args){words.at, words.n});
    harness_clear(&words);
}

static void queue(struct harness *h, const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *out)
{
    if (cmd->special == HF_SPECIAL_MULTI || cmd->special == HF_SPECIAL_WATCH) {
        hf_reply_errorf(out, "ERR %s inside MULTI", cmd->name);
    } else if (!hf_command_may_queue(cmd, args, out)) {
        h->is_dirty = true;
    } else {
        ck_assert_msg(!(cmd->flags & HF_CMD_LOCAL), "the harness runs no LOCAL command behind EXEC");
        push_number(&h->queued, args->n);
        for (uint32_t i = 0; i < args->n; i++)
            harness_push(&h->queued, args->at[i]);
        hf_reply_status(out, "QUEUED");
    }
}

static void run_unwrapped(struct harness *h, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_command *inner;
    enum hf_read_level level;
    uint64_t bound_ms;
    uint32_t skip;

    if (hf_command_unwrap_read(args, &level, &bound_ms, &inner, &skip, out) == 0)
        (void)harness_run(h, &(struct hf_args){args->at + skip, args->n - skip});
}

static void run_import(struct harness *h, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_args words;

    if (hf_client_import(&h->clients[0], args, &words, out)) {
        (void)harness_run(h, &words);
        hf_free(words.at);
    } else {
        h->is_dirty = h->is_in_multi;
    }
}

static bool is_running_exec(const struct hf_command *cmd)
{
    return cmd->id == UINT16_MAX;
}

bool harness_multi(struct harness *h, const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *out)
{
    if (cmd == NULL) {
        h->is_dirty = h->is_in_multi;
        return true;
    }
    if (cmd->special == HF_SPECIAL_IMPORT) {
        run_import(h, args, out);
        return true;
    }
    if (h->is_in_multi && cmd->special != HF_SPECIAL_EXEC && cmd->special != HF_SPECIAL_DISCARD &&
        !is_running_exec(cmd)) {
        queue(h, cmd, args, out);
        return true;
    }
    switch (cmd->special) {
    case HF_SPECIAL_MULTI:
        h->is_in_multi = true;
        hf_reply_ok(out);
        return true;
    case HF_SPECIAL_EXEC:
        if (!h->is_in_multi) {
            hf_reply_error(out, "ERR EXEC without MULTI");
        } else if (h->is_dirty) {
            harness_multi_free(h);
            hf_reply_error(out, "EXECABORT Transaction discarded because of previous errors.");
        } else {
            exec(h);
        }
        return true;
    case HF_SPECIAL_DISCARD:
        if (h->is_in_multi)
            hf_reply_ok(out);
        else
            hf_reply_error(out, "ERR DISCARD without MULTI");
        harness_multi_free(h);
        return true;
    case HF_SPECIAL_UNWATCH:
        harness_multi_free(h);
        hf_reply_ok(out);
        return true;
    case HF_SPECIAL_WATCH:
        watch(h, args, out);
        return true;
    case HF_SPECIAL_READ:
        run_unwrapped(h, args, out);
        return true;
    case HF_SPECIAL_IMPORT:
    case HF_SPECIAL_NONE:
    case HF_SPECIAL_PUBLISH:
    case HF_SPECIAL_LISTEN:
    case HF_SPECIAL_WAIT:
    case HF_SPECIAL_NODE:
    case HF_SPECIAL_SELECT:
    case HF_SPECIAL_QUIT:
    case HF_SPECIAL_RESET:
        return false;
    }
    HF_UNREACHABLE();
}
