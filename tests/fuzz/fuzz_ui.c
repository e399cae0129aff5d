/* fuzz_ui.c: what a browser sends is read or refused; any bytes get to it and back unchanged; and replies become JSON,
 * the same however they are cut into pieces. The input is used in all three ways. */
#include "fuzz.h"

#include "base/assert.h"
#include "resp/resp.h"
#include "ui/json.h"
#include "ui/reply.h"

#include <jansson.h>

#define COMMANDS_MAX 100u

static void keep_last_word(void *data, const struct hf_args *words)
{
    struct hf_buf *last = data;

    HF_ASSERT(words->n != 0);
    last->len = 0;
    hf_buf_put(last, words->at[words->n - 1].ptr, words->at[words->n - 1].len);
}

static void read_as_request(struct hf_slice body)
{
    struct hf_json_login login;
    struct hf_buf last = {0};

    if (hf_json_read_login(body, &login) == NULL)
        hf_json_free_login(&login);
    if (hf_json_read_commands(body, COMMANDS_MAX, keep_last_word, &last) != NULL)
        HF_ASSERT(last.len == 0);
    hf_buf_free(&last);
}

static void send_there_and_back(struct hf_slice bytes)
{
    struct hf_buf body = {0}, back = {0};
    const char *wrong;

    hf_buf_printf(&body, "{\"commands\":[[");
    hf_json_put_bytes(&body, bytes);
    hf_buf_printf(&body, "]]}");
    wrong = hf_json_read_commands(hf_buf_slice(&body), COMMANDS_MAX, keep_last_word, &back);
    HF_ASSERT(wrong == NULL && hf_slice_eq(hf_buf_slice(&back), bytes));
    hf_buf_free(&body);
    hf_buf_free(&back);
}

/* Appends an array of the replies that are whole, which ends with a null. */
static void translate(struct hf_slice wire, size_t piece_bytes, struct hf_buf *out)
{
    struct hf_ui_reply reply = {0};
    enum hf_ui_progress progress = HF_UI_MORE;

    hf_buf_put_u8(out, '[');
    for (size_t at = 0, used = 0; at < wire.len && progress != HF_UI_BROKEN; at += used) {
        size_t n = wire.len - at < piece_bytes ? wire.len - at : piece_bytes;

        progress = hf_ui_reply_take(&reply, hf_slice(wire.ptr + at, n), &used, out);
        if (progress == HF_UI_DONE)
            hf_buf_put_u8(out, ',');
    }
    hf_ui_reply_give_up(&reply, out);
    hf_buf_printf(out, "null]");
}

static void read_as_replies(struct hf_slice wire)
{
    struct hf_buf at_once = {0}, in_pieces = {0};
    json_t *replies;

    translate(wire, SIZE_MAX, &at_once);
    translate(wire, 1, &in_pieces);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&at_once), hf_buf_slice(&in_pieces)));
    replies = json_loadb((const char *)at_once.data, at_once.len, JSON_ALLOW_NUL, NULL);
    HF_ASSERT(replies != NULL);
    json_decref(replies);
    hf_buf_free(&at_once);
    hf_buf_free(&in_pieces);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_slice input = hf_slice(data, size);

    read_as_request(input);
    send_there_and_back(input);
    read_as_replies(input);
    return 0;
}
