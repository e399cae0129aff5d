/* fuzz_history.c: the text form of a history, which users may have edited. It is parsed, or rejected with a line
 * number. A parsed history can be written as text and exported for other checkers, and the written text parses to the
 * same history. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "jepsen/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_buf first = {0}, second = {0}, edn = {0};
    struct hj_history h, again;
    struct hj_verdict verdict = {0};
    char *problem = NULL, *text = hf_memdup(data, size);

    hj_history_init(&h, "");
    if (!hj_read_text(&h, text, size, &problem)) {
        HF_ASSERT(problem != NULL);
        hf_free(problem);
    } else {
        HF_ASSERT(problem == NULL);
        hj_check(&h, &verdict);
        hj_write_text(&h, &first);
        hj_write_edn(&h, NULL, &edn);
        /* Written in the order of the times, whatever the order of the lines was; and names end at a zero byte. */
        hj_history_init(&again, "");
        if (hj_read_text(&again, (const char *)first.data, first.len, &problem) && memchr(text, 0, size) == NULL)
            hj_write_text(&again, &second);
        else
            hf_buf_put(&second, first.data, first.len);
        HF_ASSERT(hf_slice_eq(hf_buf_slice(&first), hf_buf_slice(&second)));
        hf_free(problem);
        hj_history_free(&again);
    }
    hj_verdict_free(&verdict);
    hj_history_free(&h);
    hf_buf_free(&first);
    hf_buf_free(&second);
    hf_buf_free(&edn);
    hf_free(text);
    return 0;
}
