/* fuzz_pattern.c: a topic's name, a line feed, and the pattern of a subscription. */
#include "fuzz.h"

#include "base/assert.h"
#include "group/pattern.h"

/* Returns 1 for a match, 0 for none, and -1 if the pattern is refused. */
static int match(struct hf_slice text, struct hf_slice name)
{
    const char *error;
    struct group_pattern *pattern = group_pattern_compile(text, &error, &(uint64_t){0});
    int result = pattern == NULL ? -1 : group_pattern_matches(pattern, name);

    HF_ASSERT((pattern == NULL) == (error != NULL));
    group_pattern_free(pattern);
    return result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size != 0 ? memchr(data, '\n', size) : NULL;
    struct hf_buf anchored = {0};

    if (end == NULL)
        return 0;
    struct hf_slice name = hf_slice(data, (size_t)(end - data)), text = hf_slice(end + 1, size - name.len - 1);
    int result = match(text, name);

    if (result < 0)
        return 0;
    /* Anchors have no effect on a match of the whole name. */
    hf_buf_printf(&anchored, "^(");
    hf_buf_put(&anchored, text.ptr, text.len);
    hf_buf_printf(&anchored, ")$");
    HF_ASSERT(match(hf_buf_slice(&anchored), name) != !result);
    hf_buf_free(&anchored);
    return 0;
}
