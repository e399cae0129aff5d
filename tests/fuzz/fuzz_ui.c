/* fuzz_ui.c: uses the input in three ways. A browser's request must be parsed or rejected, arbitrary bytes must survive
 * the round trip to the browser, and a flat reply must become valid JSON. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "ui/json.h"
#include "ui/reply.h"
#include "value/value.h"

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
    struct hf_json_tenant tenant = {0};
    struct hf_buf last = {0};

    if (hf_json_read_login(body, &login) == NULL)
        hf_json_free_login(&login);
    if (hf_json_read_commands(body, COMMANDS_MAX, &tenant, keep_last_word, &last) != NULL)
        HF_ASSERT(last.len == 0);
    hf_free(tenant.name);
    hf_buf_free(&last);
}

static void send_there_and_back(struct hf_slice bytes)
{
    struct hf_buf body = {0}, back = {0};
    const char *wrong;

    hf_buf_printf(&body, "{\"commands\":[[");
    hf_json_put_bytes(&body, bytes);
    hf_buf_printf(&body, "]]}");
    wrong =
        hf_json_read_commands(hf_buf_slice(&body), COMMANDS_MAX, &(struct hf_json_tenant){0}, keep_last_word, &back);
    HF_ASSERT(wrong == NULL && hf_slice_eq(hf_buf_slice(&back), bytes));
    hf_buf_free(&body);
    hf_buf_free(&back);
}

static void read_as_reply(struct hf_slice flat)
{
    struct hf_buf out = {0};

    if (hf_reply_is_valid(flat) && hf_ui_put_reply(&out, flat)) {
        json_t *reply = json_loadb((const char *)out.data, out.len, JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);

        HF_ASSERT(reply != NULL);
        json_decref(reply);
    }
    hf_buf_free(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_slice input = hf_slice(data, size);

    read_as_request(input);
    send_there_and_back(input);
    read_as_reply(input);
    return 0;
}
