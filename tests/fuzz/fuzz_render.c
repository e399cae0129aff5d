/* fuzz_render.c: a u16 op and its payload, for the renderer of `holdfast log`. Every input produces words or none, and
 * each quoted word reads back as the same bytes. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/words.h"
#include "local/local.h"
#include "replay/render.h"

static void check_words(void *data, const struct hf_rendered *c)
{
    struct hf_buf quoted = {0}, read = {0};

    (void)data;
    HF_ASSERT(c->words.n > 0);
    for (uint32_t i = 0; i < c->words.n; i++) {
        struct hf_slice rest;

        quoted.len = read.len = 0;
        hf_render_quote(&quoted, c->words.at[i], SIZE_MAX);
        for (size_t k = 0; k < quoted.len; k++)
            HF_ASSERT(quoted.data[k] >= ' ' && quoted.data[k] != 0x7f);
        rest = hf_buf_slice(&quoted);
        HF_ASSERT(hf_words_next(&rest, &read) == HF_WORD_FOUND && rest.len == 0);
        HF_ASSERT(hf_slice_eq(hf_buf_slice(&read), c->words.at[i]));
        hf_render_quote(&quoted, c->words.at[i], 2);
    }
    hf_buf_free(&quoted);
    hf_buf_free(&read);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_renderer *r;

    if (size < 2)
        return 0;
    hf_commands_init();
    r = hf_renderer_new();
    hf_render(r, hf_load_u16(data), hf_slice(data + 2, size - 2), check_words, NULL);
    hf_renderer_free(r);
    return 0;
}
